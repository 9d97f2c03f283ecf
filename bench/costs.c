/* SPDX-License-Identifier: Apache-2.0 */
/*
 * costs - the instructions and system calls of a put, beside its time
 *
 * A client of fabric/client.h on the primary's host puts 256 B at mem2, one message at a time.
 *
 *    put      the cluster has one ring
 *    large    the same with 1 MiB, which the client also takes and acknowledges
 *    in-place the same by a loan and a view
 *    idle     beside 15 idle rings
 *    slow     beside 100 rings, each of which gets a record before each 100 ms of puts
 *    memory   as put, but the nodes replicate through memory, and not over the network
 *    lane     the same with a polling primary. Only its looks that find a record are counted
 *
 * Each case runs twice. The first cluster runs as usual, and gives the time and the counts of the
 * kernel. The second one and its client run under callgrind, which tells libfabric's instructions
 * from ours. They share one CPU, do not preempt each other, and poll only in the case lane. So each
 * process works until it sleeps, and the count hardly depends on the machine's speed or load.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bench/method/callgrind.h"
#include "bench/method/median.h"
#include "bench/method/note.h"
#include "bench/method/options.h"
#include "bench/method/row.h"
#include "bench/method/tally.h"
#include "bench/method/steady.h"
#include "bench/method/trio.h"
#include "bench/porch.h"
#include "fabric/program/signals.h"
#include "shm/clock.h"
#include "shm/crc32c.h"
#include "shm/error.h"

#define RING_BYTES (16u << 20)
#define LARGE_BYTES (1u << 20)
#define OTHERS_MAX 100u
#define LEAST_MESSAGES 32u /* of a round whose time is over */
#define SLOW_NS PETAL_MS(100)
#define PATIENCE_NS PETAL_S(180)
#define NOTE_BYTES 640u
/* Heartbeats follow the clock and not the puts, so they are rare. */
#define COUNTED_TIMES \
	"heartbeat_ms = 1000\nsuspect_beats = 60\nstall_ms = 60000\n"

struct work {
	uint32_t bytes;
	uint32_t messages; /* at most; 0: one checksum pass and one copy, as units */
	uint64_t most_ns;
	bool is_in_place;
};

/* Scenes of one kind share their clusters. */
enum kind { NETWORK, MEMORY, LANE, KINDS };

static const struct scene {
	const char *name;
	struct work work;
	unsigned others;
	bool are_slow;
	enum kind kind;
} scenes[] = {
	{ "put", { 256, 200, PATIENCE_NS, false }, 0, false, NETWORK },
	{ "large", { LARGE_BYTES, 4, PATIENCE_NS, false }, 0, false, NETWORK },
	{ "in-place", { LARGE_BYTES, 4, PATIENCE_NS, true }, 0, false, NETWORK },
	{ "idle", { 256, 200, PATIENCE_NS, false }, 15, false, NETWORK },
	{ "slow", { 256, 200, SLOW_NS, false }, OTHERS_MAX, true, NETWORK },
	{ "memory", { 256, 200, PATIENCE_NS, false }, 0, false, MEMORY },
	{ "lane", { 256, 200, PATIENCE_NS, false }, 0, false, LANE },
};

#define SCENES (sizeof(scenes) / sizeof(*scenes))

enum party { CLIENT, PRIMARY, BACKUP, PARTIES };
enum unit { OWN, LIBFABRIC, PASSES, COPIES, CALLS, HARDWARE, UNITS };

static const char *const parties[PARTIES] = { "client", "primary", "backup" };

struct result {
	bool is_wanted;
	struct petal_histogram times;
	/* For a message, by round. */
	double counts[UNITS][PARTIES][PETAL_OPTIONS_ROUNDS_MAX];
	double lane[PETAL_OPTIONS_ROUNDS_MAX],
		lane_level[PETAL_OPTIONS_ROUNDS_MAX];
	unsigned lane_count;
	const char *way;
};

struct cluster {
	struct petal_nest nest;
	struct petal_trio trio;
	/* The first ring is the measured one. */
	struct petal_client *clients[1 + OTHERS_MAX];
	unsigned rings;
	int (*measure)(struct cluster *cluster, unsigned scene, unsigned round);
	/* Only the first cluster: */
	struct petal_tally tallies[2][PARTIES];
	/* Only the second one: */
	struct petal_callgrind callgrind;
	int client_fd;
	double pass,
		copy; /* instructions for a large message's checksum and copy */
};

enum { POLL_US, PROFILES, EXTRAS };

static const char *extra_values[EXTRAS];
static struct result results[SCENES];
static int faults[UNITS]; /* why a unit has no count */
static uint8_t payload[LARGE_BYTES];

static uint64_t soon(void)
{
	return petal_clock_now_ns() + PATIENCE_NS;
}

/* The client. */

static int open_client(const char *dir, unsigned ring, uint64_t deadline_ns,
		       struct petal_client **ret_client)
{
	const struct petal_client_options options = { .size = sizeof(options),
						      .level = PETAL_LEVEL_MEM2,
						      .dirs = &dir,
						      .dir_count = 1 };
	char name[16];

	snprintf(name, sizeof(name), "r%u", ring);
	return petal_client_open(name, &options, deadline_ns, ret_client);
}

static int pass_in_place(struct petal_client *client,
			 struct petal_output output, uint64_t deadline_ns)
{
	const struct petal_client_message *view;
	void *bytes;
	int err = petal_client_loan(client, &output, &bytes);

	if (err < 0)
		return err;
	/* The producer of the other cases does not write its message, either. */
	output.bytes = bytes;
	err = petal_client_put(client, &output, 1, deadline_ns);
	if (err == 0)
		err = petal_client_take_views(client, 1, 1, deadline_ns, &view);
	if (err <= 0)
		return err < 0 ? err : -ETIMEDOUT;
	err = petal_client_ack(client, &view->receipt, 1, deadline_ns);
	petal_client_view_close(view);
	return err;
}

static void do_units(uint32_t bytes)
{
	static uint8_t copy[LARGE_BYTES];

	payload[0] =
		(uint8_t)petal_crc32c(0, memcpy(copy, payload, bytes), bytes);
}

/* Returns the number of messages, or -errno. @times may be NULL. */
static int do_work(struct petal_client *client, const struct work *work,
		   struct petal_histogram *times)
{
	const struct petal_output output = { .queue = 1,
					     .bytes = payload,
					     .length = work->bytes };
	uint64_t start_ns = petal_clock_now_ns(), last_ns = start_ns, now_ns;
	uint32_t done = 0;

	if (work->messages == 0)
		do_units(work->bytes);
	for (; done < work->messages &&
	       (done < LEAST_MESSAGES || last_ns - start_ns < work->most_ns);
	     done++, last_ns = now_ns) {
		int err = work->is_in_place
				  ? pass_in_place(client, output,
						  last_ns + PATIENCE_NS)
				  : petal_client_put(client, &output, 1,
						     last_ns + PATIENCE_NS);

		if (err == 0 && work->bytes == LARGE_BYTES &&
		    !work->is_in_place)
			err = porch_consume(client, last_ns + PATIENCE_NS);
		if (err < 0)
			return err;
		now_ns = petal_clock_now_ns();
		if (times)
			petal_histogram_record(times, now_ns - last_ns);
	}
	return (int)done;
}

/* The program runs itself under callgrind as: costs --client FD DIR */
static int serve(int fd, const char *dir)
{
	struct petal_client *client;
	struct work work;
	int result = open_client(dir, 0, soon(), &client);

	while (result >= 0 && read(fd, &work, sizeof(work)) == sizeof(work)) {
		result = do_work(client, &work, NULL);
		if (write(fd, &result, sizeof(result)) < 0)
			break;
	}
	petal_client_close(client);
	return result < 0;
}

/* Both clusters. */

static bool plays(unsigned s, enum kind kind)
{
	return results[s].is_wanted && scenes[s].kind == kind;
}

static int add_rings(struct cluster *c, unsigned count)
{
	int err = 0;

	while (c->rings < count && err == 0) {
		struct petal_client **client = &c->clients[c->rings];
		uint64_t bytes = c->rings == 0 ? RING_BYTES : 0;

		err = open_client(c->trio.dirs[0], c->rings++, 0, client);
		if (err == 0)
			err = porch_create(&c->trio, *client, bytes);
		if (err < 0 && *client)
			fprintf(stderr, "costs: %s\n",
				petal_client_why(*client));
	}
	return err;
}

static void on_fed(struct petal_client_call *call)
{
	call->context = NULL;
}

/* At disk3, so that the nodes have nothing left to do for these records. */
static int feed_others(struct cluster *c)
{
	static const struct petal_output output = { .queue = 1,
						    .bytes = payload,
						    .length = 256 };
	static struct petal_client_call calls[1 + OTHERS_MAX];
	int err = 0;

	for (unsigned i = 1; i < c->rings && err >= 0; i++) {
		calls[i] = (struct petal_client_call){
			.size = sizeof(*calls),
			.verb = PETAL_CLIENT_FORWARD,
			.deadline_ns = soon(),
			.level = PETAL_LEVEL_DISK3,
			.outputs = &output,
			.output_count = 1,
			.done = on_fed,
			.context = c,
		};
		err = petal_client_start(c->clients[i], &calls[i]);
		if (err == 0)
			err = petal_client_step(c->clients[i], 0);
	}
	for (unsigned i = 1; i < c->rings && err >= 0; i++) {
		while (calls[i].context && err >= 0)
			err = petal_client_step(c->clients[i], soon());
		err = err < 0 ? err : calls[i].result;
	}
	return err < 0 ? err : 0;
}

static int play_round(struct cluster *c, unsigned s, unsigned round)
{
	int left, err = scenes[s].are_slow ? feed_others(c) : 0;

	left = err < 0 ? err : c->measure(c, s, round);
	while (left > 0 && scenes[s].work.bytes != LARGE_BYTES) {
		int taken = porch_consume(c->clients[0], soon());

		left = taken < 0 ? taken : left - taken;
	}
	return petal_nest_stopped() ? -EINTR : left < 0 ? left : 0;
}

/* The first round warms up, and is played again. */
static int play(struct cluster *c, unsigned s, unsigned rounds)
{
	int err = play_round(c, s, 0);

	if (c->client_fd < 0)
		petal_histogram_init(&results[s].times);
	for (unsigned round = 0; round < rounds && err == 0; round++)
		err = play_round(c, s, round);
	results[s].way = petal_trio_way(&c->trio);
	return err < 0 ? err : petal_steady_check_way(&c->trio);
}

static pid_t pid_of(const struct cluster *c, enum party party)
{
	if (party != CLIENT)
		return c->nest.children[party - PRIMARY];
	return c->client_fd < 0 ? getpid() : c->nest.children[PETAL_TRIO];
}

static void close_cluster(struct cluster *c, int err)
{
	char words[200];

	if (err < 0 && c->trio.nest &&
	    petal_trio_words(&c->trio, words, sizeof(words)) < 0)
		fprintf(stderr, "costs: %s\n", words);
	while (c->rings > 0)
		petal_client_close(c->clients[--c->rings]);
	if (c->client_fd >= 0)
		close(c->client_fd);
	petal_nest_close(&c->nest);
}

/* The cluster that runs as usual. */

static int measure_usual(struct cluster *c, unsigned s, unsigned round)
{
	uint64_t before[2][PARTIES];
	int done;

	/* The client is last here and first below, so it counts few reads of the counters. */
	for (int p = PARTIES - 1; p >= 0; p--)
		for (unsigned u = 0; u < 2; u++)
			before[u][p] = petal_tally_read(&c->tallies[u][p]);
	done = do_work(c->clients[0], &scenes[s].work, &results[s].times);
	for (unsigned p = 0; p < PARTIES && done > 0; p++)
		for (unsigned u = 0; u < 2; u++)
			results[s].counts[CALLS + u][p][round] =
				(double)(petal_tally_read(&c->tallies[u][p]) -
					 before[u][p]) /
				done;
	return done;
}

static int run_usual(const struct petal_options *options, enum kind kind)
{
	struct cluster c = {
		.trio = { .poll_us = extra_values[POLL_US],
			  .by_memory = kind != NETWORK },
		.measure = measure_usual,
		.client_fd = -1,
	};
	int err = petal_nest_open(&c.nest, options->dir);

	if (err == 0)
		err = petal_trio_start(&c.trio, &c.nest);
	if (err == 0)
		err = add_rings(&c, 1);
	for (enum party p = CLIENT; p < PARTIES && err == 0; p++) {
		c.tallies[1][p].event = PETAL_TALLY_INSTRUCTIONS;
		for (unsigned u = 0; u < 2; u++)
			if (faults[CALLS + u] == 0)
				faults[CALLS + u] = petal_tally_add(
					&c.tallies[u][p], pid_of(&c, p));
	}
	for (unsigned s = 0; s < SCENES && err == 0; s++) {
		if (!plays(s, kind))
			continue;
		petal_note_progress("costs: %s", scenes[s].name);
		err = add_rings(&c, 1 + scenes[s].others);
		if (err == 0)
			err = play(&c, s, options->rounds);
	}
	for (unsigned i = 0; i < 2 * PARTIES; i++)
		petal_tally_close(&c.tallies[i % 2][i / 2]);
	close_cluster(&c, err);
	return err;
}

/* The cluster under callgrind. */

/* Returns the number of messages, or -errno. Without @work, the client pauses for *@took_ns. */
static int profile(struct cluster *c, const struct work *work,
		   uint64_t *took_ns)
{
	int done = 0,
	    err = petal_callgrind_command(&c->callgrind, PETAL_CALLGRIND_ZERO);
	uint64_t start_ns = petal_clock_now_ns();

	if (err < 0)
		return err;
	if (!work)
		poll(NULL, 0, (int)(*took_ns / PETAL_MS(1)));
	else if (write(c->client_fd, work, sizeof(*work)) < 0 ||
		 read(c->client_fd, &done, sizeof(done)) != sizeof(done))
		return -ECHILD;
	*took_ns = petal_clock_now_ns() - start_ns;
	err = petal_callgrind_command(&c->callgrind, PETAL_CALLGRIND_DUMP);
	return err < 0 ? err : done;
}

/* On a busy machine, the primary may find all records of a profile in the rounds of its loop. */
static void add_lane(struct result *result,
		     const struct petal_instructions *sum)
{
	unsigned at = result->lane_count;

	if (sum->lane_looks == 0 || at == PETAL_OPTIONS_ROUNDS_MAX)
		return;
	result->lane[at] = sum->lane / sum->lane_looks;
	result->lane_level[at] = sum->lane_level / sum->lane_looks;
	result->lane_count++;
}

/* Adds the last profiles to the counts of a round, each instruction with this @weight. */
static int add_profiles(struct cluster *c, unsigned s, unsigned round,
			double weight)
{
	const char *dir = extra_values[PROFILES];

	for (enum party p = CLIENT; p < PARTIES; p++) {
		struct petal_instructions sum;
		char copy[PETAL_NEST_PATH];
		int err;

		snprintf(copy, sizeof(copy), "%s/%s-%s%s.callgrind",
			 dir ? dir : "", scenes[s].name, parties[p],
			 weight < 0 ? "-pause" : "");
		err = petal_callgrind_read(&c->callgrind, pid_of(c, p),
					   dir ? copy : NULL, &sum);
		if (err < 0)
			return err;
		if (p == PRIMARY && scenes[s].kind == LANE)
			add_lane(&results[s], &sum);
		results[s].counts[OWN][p][round] += weight * sum.own;
		results[s].counts[LIBFABRIC][p][round] +=
			weight * sum.libfabric;
		results[s].counts[PASSES][p][round] +=
			weight * sum.checksums / c->pass;
		if (faults[COPIES] == 0)
			results[s].counts[COPIES][p][round] +=
				weight * sum.copies / c->copy;
	}
	return 0;
}

/*
 * Slow rings have work of their own after a record, such as going to rest. A pause that is as long
 * as the puts has that work alone, so it is subtracted.
 */
static int measure_counted(struct cluster *c, unsigned s, unsigned round)
{
	uint64_t took_ns = 0;
	int err, done = profile(c, &scenes[s].work, &took_ns);

	if (done < 0)
		return done;
	for (unsigned i = 0; i < CALLS * PARTIES; i++)
		results[s].counts[i / PARTIES][i % PARTIES][round] = 0;
	err = add_profiles(c, s, round, 1.0 / done);
	if (err < 0 || !scenes[s].are_slow)
		return err < 0 ? err : done;
	err = feed_others(c);
	if (err == 0)
		err = profile(c, NULL, &took_ns);
	if (err == 0)
		err = add_profiles(c, s, round, -1.0 / done);
	return err < 0 ? err : done;
}

static int start_client(struct cluster *c)
{
	char self[PETAL_NEST_PATH], number[16];
	const char *argv[] = { self, "--client", number, c->trio.dirs[0],
			       NULL };
	int ends[2], err;

	if (!petal_nest_find_beside("costs", self))
		return -ENOENT;
	if (socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends) < 0)
		return -errno;
	c->client_fd = ends[0];
	fcntl(ends[0], F_SETFD, FD_CLOEXEC);
	snprintf(number, sizeof(number), "%d", ends[1]);
	err = petal_nest_start(&c->nest, "client", argv, NULL);
	close(ends[1]);
	return err < 0 ? err
		       : petal_callgrind_await(&c->callgrind, PETAL_TRIO + 1);
}

static int measure_pass(struct cluster *c)
{
	static const struct work pass = { .bytes = LARGE_BYTES };
	struct petal_instructions sum = { 0 };
	uint64_t took_ns;
	int err = profile(c, &pass, &took_ns);

	if (err == 0)
		err = petal_callgrind_read(&c->callgrind, pid_of(c, CLIENT),
					   NULL, &sum);
	c->pass = sum.checksums;
	c->copy = sum.copies;
	if (c->copy == 0)
		faults[COPIES] = -ENODATA;
	return err < 0 ? err : c->pass > 0 ? 0 : -ENODATA;
}

/* The servers inherit both. */
static int take_turns(void)
{
	const struct sched_param priority = { 0 };
	cpu_set_t one;

	CPU_ZERO(&one);
	CPU_SET(sched_getcpu(), &one);
	if (sched_setaffinity(0, sizeof(one), &one) < 0 ||
	    sched_setscheduler(0, SCHED_BATCH, &priority) < 0)
		return -errno;
	return 0;
}

static int play_counted(struct cluster *c, unsigned s, unsigned rounds)
{
	int err = petal_callgrind_command(&c->callgrind, PETAL_CALLGRIND_OFF);

	petal_note_progress("costs: %s, under callgrind", scenes[s].name);
	if (err == 0)
		err = add_rings(c, 1 + scenes[s].others);
	if (err == 0)
		err = petal_callgrind_command(&c->callgrind,
					      PETAL_CALLGRIND_ON);
	if (err == 0)
		err = measure_pass(c);
	return err < 0 ? err : play(c, s, rounds);
}

static int run_counted(const struct petal_options *options, enum kind kind)
{
	struct cluster c = {
		.trio = { .poll_us = "0",
			  .first_poll_us = kind == LANE ? "1000" : NULL,
			  .times = COUNTED_TIMES,
			  .by_memory = kind != NETWORK },
		.measure = measure_counted,
		.client_fd = -1,
	};
	int err = petal_nest_open(&c.nest, options->dir);

	if (err < 0)
		return err;
	err = petal_callgrind_open(&c.callgrind, &c.nest);
	faults[OWN] = faults[LIBFABRIC] = faults[PASSES] = faults[COPIES] = err;
	if (err == 0)
		err = take_turns();
	if (err == 0)
		err = petal_trio_start(&c.trio, &c.nest);
	if (err == 0)
		err = petal_callgrind_await(&c.callgrind, PETAL_TRIO);
	if (err == 0)
		err = add_rings(&c, 1);
	if (err == 0)
		err = start_client(&c);
	for (unsigned s = 0; s < SCENES && err == 0; s++)
		if (plays(s, kind))
			err = play_counted(&c, s, options->rounds);
	petal_callgrind_close(&c.callgrind);
	close_cluster(&c, err);
	return faults[OWN] == -ENOENT ? 0 : err;
}

/* The rows. */

static double median_of(unsigned s, enum unit unit, enum party party,
			unsigned rounds)
{
	return petal_median(results[s].counts[unit][party], rounds);
}

static void note_unit(char *note, unsigned s, enum unit unit, unsigned rounds)
{
	static const char *const names[UNITS] = {
		[OWN] = "instructions",
		[LIBFABRIC] = "more in libfabric",
		[PASSES] = "checksum passes",
		[COPIES] = "copies",
		[CALLS] = "system calls",
		[HARDWARE] = "all instructions by the CPU's counters",
	};
	int digits = unit >= PASSES && unit <= CALLS ? 2 : 0;

	if (faults[unit] < 0)
		return;
	petal_note_add(note, NOTE_BYTES, "; %s:", names[unit]);
	for (enum party p = CLIENT; p < PARTIES; p++) {
		const double *sorted = results[s].counts[unit][p];

		petal_note_add(note, NOTE_BYTES, "%s %s %.*f",
			       p == CLIENT ? "" : ",", parties[p], digits,
			       median_of(s, unit, p, rounds));
		if (unit == OWN)
			petal_note_add(note, NOTE_BYTES, " (%.0f to %.0f)",
				       sorted[0], sorted[rounds - 1]);
	}
}

static void note_lane(char *note, const char *name, double *counts,
		      unsigned rounds)
{
	/* This call also sorts them. */
	double median = petal_median(counts, rounds);

	petal_note_add(note, NOTE_BYTES,
		       "; the primary's instructions %s: %.0f (%.0f to %.0f)",
		       name, median, counts[0], counts[rounds - 1]);
}

static void write_note(char *note, unsigned s, unsigned rounds)
{
	snprintf(note, NOTE_BYTES, "poll_us = %s", extra_values[POLL_US]);
	if (results[s].lane_count > 0) {
		note_lane(note, "until the level", results[s].lane_level,
			  results[s].lane_count);
		note_lane(note, "in the lane", results[s].lane,
			  results[s].lane_count);
	} else if (scenes[s].kind == LANE && faults[OWN] == 0) {
		petal_note_add(
			note, NOTE_BYTES,
			"; no count, because no look has found a record");
	}
	/* The other counts of a polling process include its vain looks. */
	for (enum unit unit = scenes[s].kind == LANE ? UNITS : OWN;
	     unit < UNITS; unit++)
		if ((unit != PASSES && unit != COPIES) ||
		    scenes[s].work.bytes == LARGE_BYTES)
			note_unit(note, s, unit, rounds);
	if (faults[OWN] < 0)
		petal_note_add(
			note, NOTE_BYTES,
			"; no count of instructions, which needs valgrind");
	else if (scenes[s].work.bytes == LARGE_BYTES)
		petal_note_add(note, NOTE_BYTES, "; %.1f passes in all",
			       median_of(s, PASSES, CLIENT, rounds) +
				       median_of(s, PASSES, PRIMARY, rounds) +
				       2 * median_of(s, PASSES, BACKUP,
						     rounds));
	else if (scenes[s].others > 0 && results[0].is_wanted)
		petal_note_add(note, NOTE_BYTES,
			       "; primary x %.2f of the case put",
			       median_of(s, OWN, PRIMARY, rounds) /
				       median_of(0, OWN, PRIMARY, rounds));
	if (faults[CALLS] < 0)
		petal_note_add(
			note, NOTE_BYTES,
			"; no count of calls, which needs root and tracefs");
}

static int print(struct petal_row_sink *sink, unsigned s, unsigned rounds)
{
	char note[NOTE_BYTES];
	struct petal_row row;

	write_note(note, s, rounds);
	petal_row_init(&row, "costs");
	row.question = scenes[s].name;
	row.impl = "petal-client";
	row.level = "mem2";
	row.way = results[s].way;
	row.bytes = scenes[s].work.bytes;
	row.rounds = rounds;
	row.note = note;
	petal_row_take(&row, &results[s].times);
	return petal_row_print(sink, &row);
}

static int choose(const char *names)
{
	for (unsigned s = 0; s < SCENES; s++)
		results[s].is_wanted = !names;
	while (names) {
		size_t length = strcspn(names, ",");
		unsigned s = 0;

		while (s < SCENES && (strlen(scenes[s].name) != length ||
				      strncmp(names, scenes[s].name, length)))
			s++;
		if (s == SCENES) {
			fprintf(stderr,
				"costs: there is no case '%.*s', "
				"expected put, large, in-place, idle, slow, memory or lane\n",
				(int)length, names);
			return -EINVAL;
		}
		results[s].is_wanted = true;
		names = names[length] ? names + length + 1 : NULL;
	}
	return 0;
}

static int run(struct petal_row_sink *sink, const struct petal_options *options)
{
	int err = choose(options->question);

	/* The counted clusters come last, because they bind this process. */
	for (unsigned i = 0; i < 2 * KINDS && err == 0; i++) {
		bool is_wanted = false;

		for (unsigned s = 0; s < SCENES; s++)
			is_wanted |= plays(s, i % KINDS);
		if (is_wanted)
			err = (i < KINDS ? run_usual : run_counted)(options,
								    i % KINDS);
	}
	petal_note_progress_end();
	for (unsigned s = 0; s < SCENES && err == 0; s++)
		if (results[s].is_wanted)
			err = print(sink, s, options->rounds);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_extra extras[EXTRAS + 1] = {
		[POLL_US] = { "poll-us", "VALUE",
			      "poll_us for the time and the system calls (default auto)" },
		[PROFILES] = { "profiles", "DIR",
			       "keep callgrind's profiles of each case's last round" },
	};
	static const struct petal_options_form form = {
		.rounds = 9,
		.quick_rounds = 3,
		.stores = true,
		.cases = true,
		.cases_help =
			"only these cases, of put,large,in-place,idle,slow,memory,lane",
		.extras = extras,
		.extra_values = extra_values,
	};

	if (argc == 4 && strcmp(argv[1], "--client") == 0)
		return serve(atoi(argv[2]), argv[3]);
	extra_values[POLL_US] = "auto";
	petal_signals_reset();
	return petal_options_main("costs", &form, argc, argv, run);
}
