/* SPDX-License-Identifier: Apache-2.0 */
/*
 * many - what 1,000 queues cost while they are idle, and when nodes fail
 *
 * Each queue has a sparse ring of 4 MiB. Two clusters run at once, with the default times and a
 * journal of 64 MiB: one has all queues, and the other has a single one. A node reserves twice
 * the memory of its rings on its disk, so the three nodes need 25 GiB.
 *
 *    create    makes the queues, 32 at a time
 *    idle      CPU time and memory, after a message of 512 KiB has passed through each queue
 *    open      the same while a program has each queue open
 *    trip      put, take and acknowledge in one queue, while others are created and deleted
 *    death     kill -9 of a node, until all queues are open again
 *    return    its start, until it has all queues again
 *    restart   kill -9 of all nodes and their start, until all have all queues
 *    delete    deletes the queues, 32 at a time
 *
 * From "death" on, a message waits in each queue. The program fails if one of them is lost.
 * With --quick there are 160 queues. With --case patient, a node may be silent for 5 s.
 *
 * With --case automatic, the queues have the client's defaults, and only "create" and "idle" run.
 * These rings size themselves. They are not sparse, so they have all their pages, as they do with
 * a provider that pins memory. One node leads all of them, and one message has passed through each.
 */
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "bench/method/median.h"
#include "bench/method/options.h"
#include "bench/method/row.h"
#include "bench/method/steady.h"
#include "bench/method/trio.h"
#include "fabric/client.h"
#include "fabric/node.h"
#include "fabric/program/signals.h"
#include "shm/clock.h"
#include "shm/histogram.h"

#define QUEUES 1000u
#define QUICK_QUEUES 160u
#define RING_BYTES (4 << 20)
#define LONG_BYTES (512u << 10)
#define PATIENCE_NS PETAL_S(120)
#define SETTLE_MS 1500
#define ROUND_MS 2000
#define TRIPS 200u
#define CHURNS 10u
#define HANDS 32u

struct cluster {
	struct petal_trio trio;
	struct petal_node nodes[PETAL_TRIO]; /* fd -1: it is down */
	unsigned count;
	unsigned most_led; /* by one node, at the last look */
	struct petal_histogram trips;
	double shares[PETAL_OPTIONS_ROUNDS_MAX];
};

static struct petal_nest nest;
static struct cluster one = { .trio.name = "one-", .count = 1 };
static struct cluster many = { .trio.name = "many-" };
static struct petal_client *clients[QUEUES];
static struct petal_row_sink *sink;
static bool is_automatic;

struct name {
	char text[16];
};

static struct name name_of(unsigned queue)
{
	struct name name;

	snprintf(name.text, sizeof(name.text), "q%u", queue);
	return name;
}

static int rest(int ms)
{
	poll(NULL, 0, ms);
	return petal_nest_stopped() ? -EINTR : 0;
}

/* Repeats an attempt, because a node may still be starting, or a ring may get another primary. */
static int insist(int (*attempt)(struct cluster *, unsigned), struct cluster *c,
		  unsigned number)
{
	uint64_t end_ns = petal_clock_now_ns() + PATIENCE_NS;
	int err;

	while ((err = attempt(c, number)) < 0 && err != -ENOMSG &&
	       err != -ENOSPC && petal_clock_now_ns() < end_ns) {
		if (rest(20) < 0)
			return -EINTR;
	}
	return err;
}

static int for_all(int (*attempt)(struct cluster *, unsigned),
		   struct cluster *c)
{
	int err = 0;

	for (unsigned i = 0; i < c->count && err == 0; i++)
		err = petal_nest_stopped() ? -EINTR : insist(attempt, c, i);
	return err;
}

/* Nodes. */

static int attach(struct cluster *c, unsigned node)
{
	return petal_node_attach(c->trio.dirs[node], &c->nodes[node]);
}

static void kill_node(unsigned node)
{
	petal_node_detach(&many.nodes[node]);
	many.nodes[node].fd = -1;
	petal_trio_kill(&many.trio, node + 1);
}

static int start(struct cluster *c, bool is_patient)
{
	int err;

	c->trio.times = is_patient ? NULL : "";
	c->trio.journal_bytes = "64M";
	err = petal_trio_start(&c->trio, &nest);
	for (unsigned i = 0; i < PETAL_TRIO && err == 0; i++)
		err = insist(attach, c, i);
	return err;
}

static bool says(const json_t *object, const char *key, const char *word)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text != NULL && strcmp(text, word) == 0;
}

/* Return: 0 if all rings are open, and have so many members that are in. */
static int are_whole(struct cluster *c, unsigned members)
{
	unsigned whole = 0;

	c->most_led = 0;
	for (unsigned n = 0; n < PETAL_TRIO; n++) {
		json_t *answer, *ring, *member;
		unsigned before = whole;
		size_t i, j;

		if (c->nodes[n].fd < 0 ||
		    petal_ring_list(&c->nodes[n], &answer) < 0)
			continue;
		json_array_foreach (json_object_get(answer, "rings"), i, ring) {
			unsigned in = 0;

			json_array_foreach (json_object_get(ring, "members"), j,
					    member)
				in += says(member, "state", "in") ||
				      says(member, "state", "self");
			whole += says(ring, "role", "primary") &&
				 says(ring, "state", "open") && in == members;
		}
		json_decref(answer);
		if (whole - before > c->most_led)
			c->most_led = whole - before;
	}
	/* Long lists take CPU time from the nodes. */
	return whole == c->count ? 0 : rest(250) < 0 ? -EINTR : -ETIMEDOUT;
}

/* How often the running nodes have missed the heartbeats of another one. */
static uint64_t silences(void)
{
	uint64_t sum = 0;

	for (unsigned n = 0; n < PETAL_TRIO; n++) {
		json_t *request = json_pack("{s:s, s:s}", "op", "status",
					    "only", ""),
		       *answer;

		if (many.nodes[n].fd >= 0 &&
		    petal_node_request(&many.nodes[n], request, NULL, 0,
				       &answer) == 0) {
			sum += (uint64_t)json_integer_value(json_object_get(
				json_object_get(answer, "members"),
				"silences"));
			json_decref(answer);
		}
		json_decref(request);
	}
	return sum;
}

/* The space that the files directly in a node's directory take, at the largest node. */
static uint64_t disk_mib(const struct cluster *c)
{
	uint64_t most = 0;

	for (unsigned n = 0; n < PETAL_TRIO; n++) {
		DIR *dir = opendir(c->trio.dirs[n]);
		const struct dirent *entry;
		uint64_t bytes = 0;
		struct stat status;

		while (dir != NULL && (entry = readdir(dir)) != NULL) {
			if (fstatat(dirfd(dir), entry->d_name, &status, 0) == 0)
				bytes += (uint64_t)status.st_blocks * 512;
		}
		if (dir != NULL)
			closedir(dir);
		most = bytes > most ? bytes : most;
	}
	return most >> 20;
}

/* Queues. */

static json_t *usual_request(unsigned queue)
{
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	json_t *request = NULL;
	char *text;

	spec.level = PETAL_LEVEL_MEM2;
	if (petal_spec_request(&spec, name_of(queue).text, &text) == 0)
		request = json_loads(text, 0, NULL);
	free(text);
	return request;
}

static int create_queue(struct cluster *c, unsigned queue)
{
	json_t *request =
		is_automatic
			? usual_request(queue)
			: json_pack("{s:s, s:s, s:s, s:i, s:b, s:[{s:s, s:I}]}",
				    "op", "ring-create", "level", "mem2",
				    "name", name_of(queue).text, "data_bytes",
				    RING_BYTES, "sparse", 1, "queues", "name",
				    "q", "lease_ns", (json_int_t)PETAL_S(30));
	json_t *answer = NULL;
	int err = petal_node_request(&c->nodes[0], request, NULL, 0, &answer);

	json_decref(request);
	json_decref(answer);
	return err == -EEXIST ? 0 : err;
}

static int delete_queue(struct cluster *c, unsigned queue)
{
	int err = petal_ring_discard(&c->nodes[0], name_of(queue).text);

	return err == -ENOENT ? 0 : err;
}

static int close_queue(unsigned queue, int err)
{
	petal_client_close(clients[queue]);
	clients[queue] = NULL;
	return err;
}

/* The clients share their descriptors with that of queue 0, if it is open. */
static int open_queue(struct cluster *c, unsigned queue)
{
	const char *const dirs[] = { c->trio.dirs[0], c->trio.dirs[1],
				     c->trio.dirs[2] };
	const struct petal_client_options options = { .size = sizeof(options),
						      .dirs = dirs,
						      .dir_count = PETAL_TRIO };
	uint64_t end_ns = petal_clock_now_ns() + PATIENCE_NS;
	int err = clients[0] ? petal_client_open_beside(clients[0],
							name_of(queue).text,
							end_ns, &clients[queue])
			     : petal_client_open(name_of(queue).text, &options,
						 end_ns, &clients[queue]);

	return err < 0 ? close_queue(queue, err) : 0;
}

/* The first bytes of a message are the number of its queue. */
static int put(unsigned queue, uint32_t length, enum petal_level level)
{
	static unsigned bytes[LONG_BYTES / sizeof(unsigned)];
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = petal_clock_now_ns() + PATIENCE_NS,
		.outputs = &(struct petal_output){ .queue = 1,
						   .length = length,
						   .bytes = bytes },
		.output_count = 1,
		.level = level,
	};

	bytes[0] = queue;
	return petal_client_run(clients[queue], &call);
}

/* Return: 0; -ENOMSG if no message comes, or a wrong one; or another error. */
static int take(unsigned queue)
{
	uint64_t end_ns = petal_clock_now_ns() + PATIENCE_NS;
	const struct petal_client_message *message;
	int count = petal_client_take(clients[queue], 1, 1, end_ns, &message);

	if (count < 0)
		return count;
	if (count == 0 || memcmp(message->bytes, &queue, sizeof(queue)) != 0)
		return -ENOMSG;
	return petal_client_ack(clients[queue], &message->receipt, 1, end_ns);
}

static int pass(struct cluster *c, unsigned queue, uint32_t length)
{
	int err = open_queue(c, queue);

	if (err < 0)
		return err;
	err = put(queue, length, PETAL_LEVEL_MEM2);
	return close_queue(queue, err < 0 ? err : take(queue));
}

static int pass_long(struct cluster *c, unsigned queue)
{
	return pass(c, queue, LONG_BYTES);
}

static int pass_short(struct cluster *c, unsigned queue)
{
	return pass(c, queue, sizeof(queue));
}

static int leave_message(struct cluster *c, unsigned queue)
{
	int err = open_queue(c, queue);

	return err < 0 ? err
		       : close_queue(queue, put(queue, 256, PETAL_LEVEL_DISK2));
}

static int find_message(struct cluster *c, unsigned queue)
{
	int err = open_queue(c, queue);

	return err < 0 ? err : close_queue(queue, take(queue));
}

static int trips(struct cluster *c, unsigned queue)
{
	int err = open_queue(c, queue);

	if (err < 0)
		return err;
	for (unsigned i = 0; i < TRIPS && err == 0; i++) {
		uint64_t start_ns = petal_clock_now_ns();

		err = put(queue, 256, PETAL_LEVEL_MEM2);
		if (err == 0)
			err = take(queue);
		petal_histogram_record(&c->trips,
				       petal_clock_now_ns() - start_ns);
	}
	return close_queue(queue, err);
}

/* Rows. */

static struct petal_row row_of(const char *question, const struct cluster *c,
			       const char *note)
{
	struct petal_row row;

	petal_row_init(&row, "many");
	row.question = question;
	row.impl = c == &one ? "one-queue" : "many-queues";
	row.floor = c == &one;
	row.n = c->count;
	row.rounds = 1;
	row.producers = row.consumers = row.window = 0;
	row.note = note;
	return row;
}

static uint64_t cpu_ns(const struct cluster *c)
{
	uint64_t sum_ns = 0;

	for (unsigned n = 0; n < PETAL_TRIO; n++) {
		if (c->nodes[n].fd >= 0)
			sum_ns +=
				petal_nest_cpu_ns(&nest, c->trio.first + n, 1);
	}
	return sum_ns;
}

static int measure_idle(const char *question, unsigned rounds)
{
	struct cluster *both[] = { &one, &many };
	int err = rest(SETTLE_MS);

	for (unsigned r = 0; r < rounds && err == 0; r++) {
		uint64_t before_ns[] = { cpu_ns(&one), cpu_ns(&many) };
		uint64_t took_ns = petal_clock_now_ns();

		err = rest(ROUND_MS);
		took_ns = petal_clock_now_ns() - took_ns;
		for (unsigned i = 0; i < 2; i++)
			both[i]->shares[r] =
				(double)(cpu_ns(both[i]) - before_ns[i]) /
				(double)took_ns / PETAL_TRIO;
	}
	for (unsigned i = 0; i < 2 && err == 0; i++) {
		double share = petal_median(both[i]->shares, rounds);
		char note[120];
		struct petal_row row = row_of(question, both[i], note);

		snprintf(note, sizeof(note),
			 "%.2f %% of a CPU for a node; %" PRIu64
			 " MiB on the largest node, and %" PRIu64
			 " MiB on its disk",
			 share * 100, petal_trio_memory_mib(&both[i]->trio),
			 disk_mib(both[i]));
		row.rounds = rounds;
		row.cpu_ns_per_msg = share * 1e9;
		row.floor_ratio = share / petal_median(one.shares, rounds);
		err = petal_row_print(sink, &row);
	}
	return err;
}

static int measure_open(unsigned rounds)
{
	int err = for_all(open_queue, &many);

	if (err < 0)
		return err;
	err = measure_idle("open", rounds);
	for (unsigned i = 0; i < many.count; i++)
		close_queue(i, 0);
	return err;
}

/* The nodes open and close the other ring while the trips run. */
static int measure_trips(void)
{
	struct cluster *both[] = { &one, &many };
	int err = 0;

	petal_histogram_init(&one.trips);
	petal_histogram_init(&many.trips);
	for (unsigned i = 0; i < 2 * CHURNS && err == 0; i++) {
		err = insist(trips, &one, 0);
		if (err == 0)
			err = insist(i % 2 == 0 ? create_queue : delete_queue,
				     &many, many.count);
		if (err == 0)
			err = insist(trips, &many, 0);
	}
	for (unsigned i = 0; i < 2 && err == 0; i++) {
		struct petal_row row = row_of(
			"trip", both[i], "put, take and acknowledge at mem2");

		row.bytes = 256;
		petal_row_take(&row, &both[i]->trips);
		err = petal_row_print(sink, &row);
	}
	return err;
}

/* A thread with a connection of its own, which changes a share of the queues. */
struct hand {
	pthread_t thread;
	struct cluster cluster;
	int (*change)(struct cluster *, unsigned);
	unsigned first;
	int err;
};

static void *change_share(void *arg)
{
	struct hand *h = arg;

	h->err = petal_node_attach(many.trio.dirs[0], &h->cluster.nodes[0]);
	if (h->err < 0)
		return NULL;
	for (unsigned i = h->first; i < many.count && h->err == 0; i += HANDS)
		h->err = insist(h->change, &h->cluster, i);
	petal_node_detach(&h->cluster.nodes[0]);
	return NULL;
}

/* Each change waits for a heartbeat of the registry, so many run at once. */
static int change_all(int (*change)(struct cluster *, unsigned))
{
	static struct hand hands[HANDS];
	unsigned count = 0;
	int err = 0;

	while (count < HANDS && err == 0) {
		hands[count].change = change;
		hands[count].first = count;
		err = -pthread_create(&hands[count].thread, NULL, change_share,
				      &hands[count]);
		count += err == 0;
	}
	for (unsigned i = 0; i < count; i++) {
		pthread_join(hands[i].thread, NULL);
		err = err < 0 ? err : hands[i].err;
	}
	return err;
}

static int create_all(void)
{
	int err = change_all(create_queue);

	return err < 0 ? err : insist(are_whole, &many, PETAL_TRIO);
}

static int delete_all(void)
{
	many.most_led = 0;
	return change_all(delete_queue);
}

static int await_two(void)
{
	return insist(are_whole, &many, PETAL_TRIO - 1);
}

static int start_dead(void)
{
	int err = 0;

	for (unsigned n = 0; n < PETAL_TRIO && err == 0; n++) {
		if (many.nodes[n].fd < 0)
			err = petal_trio_restart(&many.trio, n + 1);
	}
	for (unsigned n = 0; n < PETAL_TRIO && err == 0; n++) {
		if (many.nodes[n].fd < 0)
			err = insist(attach, &many, n);
	}
	return err < 0 ? err : insist(are_whole, &many, PETAL_TRIO);
}

/* The time begins with the kill of the first @kills nodes. */
static int measure_time(const char *question, unsigned kills, int (*work)(void))
{
	uint64_t before = kills == PETAL_TRIO ? 0 : silences(), after;
	uint64_t start_ns = petal_clock_now_ns(), used_ns;
	char note[120];
	struct petal_row row = row_of(question, &many, note);
	int err;

	for (unsigned n = 0; n < kills; n++)
		kill_node(n);
	used_ns = cpu_ns(&many);
	err = work();
	if (err < 0)
		return err;
	row.p50_ns = row.max_ns = petal_clock_now_ns() - start_ns;
	used_ns = cpu_ns(&many) - used_ns;
	row.cpu_ns_per_msg = (double)used_ns / many.count;
	after = silences();
	snprintf(note, sizeof(note),
		 "%.1f s, and %.1f s of CPU; %" PRIu64 " missed heartbeats",
		 (double)row.p50_ns / 1e9, (double)used_ns / 1e9,
		 after > before ? after - before : 0);
	if (many.most_led > 0)
		snprintf(note + strlen(note), sizeof(note) - strlen(note),
			 "; a node leads at most %u queues", many.most_led);
	return petal_row_print(sink, &row);
}

static int measure_failures(void)
{
	int err = for_all(leave_message, &many);

	if (err == 0)
		err = insist(are_whole, &many, PETAL_TRIO);
	if (err == 0)
		err = rest(SETTLE_MS);
	if (err == 0)
		err = measure_time("death", 1, await_two);
	if (err == 0)
		err = measure_time("return", 0, start_dead);
	if (err == 0)
		err = measure_time("restart", PETAL_TRIO, start_dead);
	return err < 0 ? err : for_all(find_message, &many);
}

static int measure_all(const struct petal_options *options)
{
	bool is_patient = options->question != NULL && !is_automatic;
	int err = start(&one, is_patient);

	if (err == 0)
		err = start(&many, is_patient);
	if (err == 0)
		err = for_all(create_queue, &one);
	if (err == 0)
		err = petal_steady_check_way(&one.trio);
	if (err == 0)
		err = measure_time("create", 0, create_all);
	if (err == 0)
		err = petal_steady_check_way(&many.trio);
	if (err == 0)
		err = for_all(is_automatic ? pass_short : pass_long, &one);
	if (err == 0)
		err = for_all(is_automatic ? pass_short : pass_long, &many);
	if (err == 0)
		err = measure_idle("idle", options->rounds);
	if (is_automatic)
		return err;
	if (err == 0)
		err = measure_open(options->rounds);
	if (err == 0)
		err = measure_trips();
	if (err == 0)
		err = measure_failures();
	return err < 0 ? err : measure_time("delete", 0, delete_all);
}

static int run(struct petal_row_sink *to, const struct petal_options *options)
{
	struct rlimit files;
	char words[160];
	int err;

	is_automatic = options->question != NULL &&
		       strcmp(options->question, "automatic") == 0;
	if (options->question != NULL && !is_automatic &&
	    strcmp(options->question, "patient") != 0) {
		fprintf(stderr,
			"many: --case is '%s', expected 'patient' or 'automatic'\n",
			options->question);
		return -EINVAL;
	}
	/* Each open ring needs three descriptors. */
	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		setrlimit(RLIMIT_NOFILE, &files);
	}
	sink = to;
	many.count = options->quick ? QUICK_QUEUES : QUEUES;
	err = petal_nest_open(&nest, options->dir);
	if (err == 0)
		err = measure_all(options);
	if (err < 0 && many.trio.nest != NULL &&
	    petal_trio_words(&many.trio, words, sizeof(words)) < 0)
		fprintf(stderr, "many: %s\n", words);
	petal_nest_close(&nest);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 3,
		.quick_rounds = 1,
		.rounds_help = "rounds of two idle seconds",
		.stores = true,
		.cases = true,
	};

	petal_signals_reset();
	return petal_options_main("many", &form, argc, argv, run);
}
