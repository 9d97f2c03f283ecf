/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a cluster gets larger or slower with its backlog. Each depth has a new cluster with the
 * default times. The floor is a cluster that does not spill, and whose ring is full.
 *
 *    load      the rate of the fill, and then the memory of the largest petald
 *    failover  kill -9 of the primary, until a message is taken and acknowledged
 *    restart   kill -9 of all nodes and their start, until the same. The page cache stays warm
 *    member    the start of a member with an empty directory, until it has all packs. The floor is
 *              cp of these packs and a flush of the copy, on the same disk
 *    transfer  the same from the arrival of its first pack, so without the making of its journal
 *
 * The program fails if the queue then counts fewer messages than it should have.
 */
#include <errno.h>
#include <inttypes.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/backlog_petal.h"
#include "bench/method/note.h"
#include "bench/method/payload.h"
#include "bench/method/steady.h"

#define RING "deep"
/* Producers that have waited so long get no further. */
#define FULL_NS PETAL_S(1)
#define STUCK_NS PETAL_S(5)

struct depth {
	char name[32];
	uint64_t count; /* messages to put */
	bool is_floor, delays, has_keys;
	struct petal_nest nest;
	struct petal_trio trio;
	struct backlog_user user;
	unsigned primary;              /* from 0 on, at the last look */
	uint64_t messages, disk_bytes; /* the same */
	uint64_t memory_mib;
	struct backlog_series failovers, restarts;
};

static struct depth full;
static struct petal_row_sink *sink;

static uint64_t number(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

static bool says(const json_t *object, const char *key, const char *word)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text != NULL && strcmp(text, word) == 0;
}

/* Whether a node leads the ring, and all members have all records and packs. */
static bool leads_whole(struct depth *depth, unsigned node)
{
	json_t *answer = backlog_ask(&depth->trio, node,
				     json_pack("{s:s}", "op", "rings"));
	const json_t *ring = json_array_get(json_object_get(answer, "rings"),
					    0),
		     *member;
	const json_t *queue =
		json_array_get(json_object_get(ring, "queues"), 0);
	bool is_whole = says(ring, "role", "primary") &&
			says(ring, "state", "open") && queue != NULL;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member)
		is_whole &= (says(member, "state", "in") ||
			     says(member, "state", "self")) &&
			    !says(member, "disk", "catching up") &&
			    !json_is_false(json_object_get(
				    json_object_get(member, "packs"), "whole"));
	if (is_whole) {
		depth->primary = node;
		depth->messages =
			number(queue, "ready") + number(queue, "leased") +
			number(queue, "delayed") + number(queue, "behind");
		depth->disk_bytes =
			number(json_object_get(queue, "on_disk"), "bytes");
	}
	json_decref(answer);
	return is_whole;
}

static int await_whole(struct depth *depth)
{
	uint64_t end_ns = petal_clock_now_ns() + 10 * BACKLOG_PATIENCE_NS;
	int err = 0;

	for (unsigned node = depth->primary;
	     err == 0 && !leads_whole(depth, node);
	     node = (node + 1) % PETAL_TRIO) {
		err = petal_nest_check(&depth->nest, depth->trio.first,
				       PETAL_TRIO);
		if (err == 0)
			err = backlog_pause(end_ns);
	}
	return err;
}

static int settle(struct depth *depth)
{
	int err = await_whole(depth);

	return err < 0 ? err : petal_steady_await(&depth->trio, RING);
}

/* A lease from the memory of a dead primary is stale. */
static int finish_one(struct backlog_user *user)
{
	uint64_t end_ns = petal_clock_now_ns() + BACKLOG_PATIENCE_NS;
	const struct petal_client_message *message;
	int err;

	do {
		err = petal_client_take(user->client, 1, 1, end_ns, &message);
		if (err != 1)
			return err < 0 ? err : -ETIMEDOUT;
		err = petal_payload_check(
			message->bytes, BACKLOG_BYTES,
			petal_payload_sequence(message->bytes));
		if (err == 0)
			err = petal_client_ack(user->client, &message->receipt,
					       1, end_ns);
	} while (err == -ESTALE);
	user->acked += err == 0;
	return err;
}

static int time_outage(struct depth *depth, bool kills_all,
		       struct backlog_series *times)
{
	unsigned first = kills_all ? 1 : depth->primary + 1,
		 last = kills_all ? PETAL_TRIO : first;
	uint64_t start_ns = petal_clock_now_ns();
	int err = 0;

	for (unsigned node = first; node <= last; node++)
		petal_trio_kill(&depth->trio, node);
	for (unsigned node = first; kills_all && err == 0 && node <= last;
	     node++)
		err = petal_trio_restart(&depth->trio, node);
	if (err == 0)
		err = finish_one(&depth->user);
	backlog_add(times, (double)(petal_clock_now_ns() - start_ns));
	if (err == 0 && !kills_all)
		err = petal_trio_restart(&depth->trio, first);
	return err < 0 ? err : settle(depth);
}

static int print_times(const struct depth *depth, const char *question,
		       const struct backlog_series *times,
		       const struct backlog_series *floor)
{
	char note[96] = "";
	struct petal_row row = backlog_row(
		question, depth->name, PETAL_LEVEL_MEM2, times->count, note);

	row.floor = depth->is_floor;
	row.p50_ns = (uint64_t)backlog_median(times);
	for (unsigned i = 0; i < times->count; i++)
		row.max_ns = MAX(row.max_ns, (uint64_t)times->values[i]);
	row.floor_ratio = depth->is_floor
				  ? 1
				  : backlog_compare(times, floor, "a full ring",
						    note, sizeof(note));
	return petal_row_print(sink, &row);
}

static int load(struct depth *depth, unsigned rounds)
{
	struct backlog_user *user = &depth->user;
	uint64_t start_ns = petal_clock_now_ns(), took_ns, ready = 0;
	char note[192] = "";
	struct petal_row row =
		backlog_row("load", depth->name, PETAL_LEVEL_MEM2, 1, note);
	int err = 0;

	/* Each outage needs a message that is not delayed. */
	if (depth->delays)
		err = backlog_pump(user, ready = 2 * (uint64_t)rounds, 0);
	user->delays = depth->delays;
	user->has_keys = depth->has_keys;
	user->patience_ns = depth->is_floor ? FULL_NS
			    : depth->delays ? STUCK_NS
					    : 0;
	if (err == 0)
		err = backlog_pump(user, depth->count, 0);
	took_ns = petal_clock_now_ns() - start_ns;
	if ((err == -EAGAIN || err == -ETIMEDOUT) && user->patience_ns != 0 &&
	    user->stored > ready) {
		took_ns -= user->patience_ns;
		err = 0;
	}
	if (err == 0)
		err = settle(depth);
	if (err < 0)
		return err;
	depth->memory_mib = petal_trio_memory_mib(&depth->trio);
	snprintf(note, sizeof(note),
		 "%" PRIu64 " messages; %" PRIu64 " MiB on disk; %" PRIu64
		 " MiB of memory; %.2f x a full ring",
		 user->stored - ready, depth->disk_bytes >> 20,
		 depth->memory_mib,
		 (double)depth->memory_mib / (double)full.memory_mib);
	if (!depth->is_floor && user->stored - ready < depth->count)
		petal_note_add(note, sizeof(note),
			       "; producers wait before %" PRIu64,
			       depth->count);
	row.floor = depth->is_floor;
	row.window = BACKLOG_WINDOW;
	row.msgs_per_s = (double)user->stored * 1e9 / (double)took_ns;
	return petal_row_print(sink, &row);
}

static int run_program(const char *const *argv)
{
	int status = -1;
	pid_t pid;
	int err = posix_spawnp(&pid, argv[0], NULL, NULL, (char *const *)argv,
			       environ);

	if (err != 0)
		return -err;
	return waitpid(pid, &status, 0) == pid && status == 0 ? 0 : -EIO;
}

static int time_copy(struct depth *depth, struct backlog_series *rates)
{
	char from[PETAL_NEST_PATH + 8], to[PETAL_NEST_PATH];
	const char *const flush[] = { "sync", "-f", depth->nest.dir, NULL };
	int err = run_program(flush);
	uint64_t start_ns = petal_clock_now_ns();

	snprintf(from, sizeof(from), "%s/packs",
		 depth->trio.dirs[depth->primary]);
	petal_nest_path(&depth->nest, "copy", to);
	if (err == 0)
		err = run_program((const char *[]){
			"cp", "-r", "--reflink=never", from, to, NULL });
	if (err == 0)
		err = run_program(flush);
	backlog_add(rates, (double)depth->disk_bytes /
				   (double)(petal_clock_now_ns() - start_ns));
	return err < 0 ? err
		       : run_program((const char *[]){ "rm", "-r", to, NULL });
}

/* The first file appears when a pack has arrived, and before it is written. */
static int await_pack(const struct depth *depth, unsigned node)
{
	uint64_t end_ns = petal_clock_now_ns() + BACKLOG_PATIENCE_NS;
	char path[PETAL_NEST_PATH + 8];
	int err = 0;

	snprintf(path, sizeof(path), "%s/packs", depth->trio.dirs[node]);
	while (err == 0 && access(path, F_OK) < 0)
		err = backlog_pause(end_ns);
	return err;
}

static int time_member(struct depth *depth, struct backlog_series *rates,
		       struct backlog_series *transfers)
{
	unsigned node = (depth->primary + 1) % PETAL_TRIO;
	uint64_t start_ns = petal_clock_now_ns(), first_ns;
	int err = 0;

	petal_trio_kill(&depth->trio, node + 1);
	while (err == 0 && leads_whole(depth, depth->primary))
		err = backlog_pause(start_ns + BACKLOG_PATIENCE_NS);
	if (err == 0)
		err = run_program((const char *[]){
			"rm", "-r", depth->trio.dirs[node], NULL });
	start_ns = petal_clock_now_ns();
	if (err == 0)
		err = petal_trio_restart(&depth->trio, node + 1);
	if (err == 0)
		err = await_pack(depth, node);
	first_ns = petal_clock_now_ns();
	if (err == 0)
		err = await_whole(depth);
	backlog_add(transfers,
		    (double)depth->disk_bytes /
			    (double)(petal_clock_now_ns() - first_ns));
	backlog_add(rates, (double)depth->disk_bytes /
				   (double)(petal_clock_now_ns() - start_ns));
	return err < 0 ? err : settle(depth);
}

static int print_member(const struct depth *depth, const char *question,
			const struct backlog_series *rates,
			const struct backlog_series *copies)
{
	char note[128] = "";
	struct petal_row row = backlog_row(
		question, depth->name, PETAL_LEVEL_MEM2, rates->count, note);

	snprintf(note, sizeof(note), "%.0f MB/s", backlog_median(rates) * 1e3);
	row.floor_ratio = 1 / backlog_compare(rates, copies, "the rate of cp",
					      note, sizeof(note));
	row.p50_ns =
		(uint64_t)((double)depth->disk_bytes / backlog_median(rates));
	return petal_row_print(sink, &row);
}

static int measure_member(struct depth *depth, unsigned rounds)
{
	struct backlog_series copies = { .count = 0 }, members = { .count = 0 };
	struct backlog_series transfers = { .count = 0 };
	int err = 0;

	for (unsigned i = 0; i < rounds && err == 0; i++) {
		err = time_copy(depth, &copies);
		if (err == 0)
			err = time_member(depth, &members, &transfers);
	}
	if (err == 0)
		err = print_member(depth, "member", &members, &copies);
	return err < 0 ? err
		       : print_member(depth, "transfer", &transfers, &copies);
}

/* A new primary needs a moment to count. */
static int check_count(struct depth *depth)
{
	uint64_t end_ns = petal_clock_now_ns() + BACKLOG_PATIENCE_NS;
	uint64_t expected = depth->user.stored - depth->user.acked;
	int err = 0;

	while (err == 0 && (err = await_whole(depth)) == 0 &&
	       depth->messages < expected)
		err = backlog_pause(end_ns);
	if (err == -ETIMEDOUT)
		fprintf(stderr,
			"backlog: %s has %" PRIu64
			" messages, expected %" PRIu64 "\n",
			depth->name, depth->messages, expected);
	return err;
}

static int measure_open(struct depth *depth, unsigned rounds)
{
	int err = petal_trio_start(&depth->trio, &depth->nest);

	/* A new cluster turns it on by itself, which must not undo our choice. */
	if (err == 0)
		err = backlog_spill(&depth->trio, true);
	if (err == 0 && depth->is_floor)
		err = backlog_spill(&depth->trio, false);
	if (err == 0)
		err = backlog_create(&depth->trio, RING, &depth->user.client);
	if (err == 0)
		err = load(depth, rounds);
	for (unsigned i = 0; i < rounds && err == 0; i++)
		err = time_outage(depth, false, &depth->failovers);
	if (err == 0)
		err = print_times(depth, "failover", &depth->failovers,
				  &full.failovers);
	for (unsigned i = 0; i < rounds && err == 0; i++)
		err = time_outage(depth, true, &depth->restarts);
	if (err == 0)
		err = print_times(depth, "restart", &depth->restarts,
				  &full.restarts);
	if (err == 0 && !depth->delays && depth->disk_bytes > 0)
		err = measure_member(depth, MIN(rounds, 2));
	return err < 0 ? err : check_count(depth);
}

static int measure(struct depth *depth, const struct petal_options *options)
{
	int err = petal_nest_open(&depth->nest, options->dir);
	char words[160];

	if (err < 0)
		return err;
	petal_note_progress("backlog: %s", depth->name);
	depth->trio.times = "";
	err = measure_open(depth, options->rounds);
	petal_note_progress_end();
	if (err == -ECHILD &&
	    petal_trio_words(&depth->trio, words, sizeof(words)) < 0)
		fprintf(stderr, "backlog: %s\n", words);
	petal_client_close(depth->user.client);
	petal_nest_close(&depth->nest);
	return err;
}

int backlog_depths(struct petal_row_sink *to,
		   const struct petal_options *options, const uint64_t *mibs,
		   unsigned count, uint64_t delayed)
{
	static struct depth deep;
	int err;

	sink = to;
	full = (struct depth){ .name = "full-ring",
			       .count = UINT32_MAX,
			       .is_floor = true };
	err = measure(&full, options);
	for (unsigned i = 0; i < count && err == 0; i++) {
		deep = (struct depth){ .count = mibs[i] * BACKLOG_PER_MIB };
		snprintf(deep.name, sizeof(deep.name), "%" PRIu64 "MiB",
			 mibs[i]);
		err = measure(&deep, options);
	}
	if (err < 0 || delayed == 0)
		return err;
	deep = (struct depth){ .name = "delayed",
			       .count = delayed,
			       .delays = true };
	err = measure(&deep, options);
	deep = (struct depth){ .name = "delayed-keys",
			       .count = delayed,
			       .delays = true,
			       .has_keys = true };
	return err < 0 ? err : measure(&deep, options);
}
