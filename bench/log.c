/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log - from a put to the readers of a replicated log
 *
 * The question: how much later than the end of its put does a reader have a record, and what do
 * readers cost the writer? Three nodes replicate by memory, at mem3.
 *
 *    spinning   one record at a time, to a reader beside the primary or a backup. It runs in the
 *               writer's thread, so that the primary has the second of two CPUs
 *    sleeping   the same after 200 us of silence and to another process, beside a pipe
 *    crowd      puts back to back, without readers, and with 50 of which one is suspended
 */
#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "bench/method/median.h"
#include "bench/method/options.h"
#include "bench/method/row.h"
#include "bench/method/steady.h"
#include "bench/method/trio.h"
#include "fabric/client.h"
#include "shm/clock.h"

#define WORDS 8u
#define CROWD 50u
#define ROUNDS_MAX 100u
#define PATIENCE_NS PETAL_S(30)

enum question { SPINNING, SLEEPING, CROWDED };
enum { PRIMARY, BACKUP, PIPE };

/* The first row of SLEEPING and of CROWDED is the baseline of the others. */
static struct leg {
	enum question question;
	const char *impl;
	unsigned place, readers;
	struct petal_histogram times;
	double rates[ROUNDS_MAX], medians[ROUNDS_MAX], puts[ROUNDS_MAX];
} legs[] = {
	{ .question = SPINNING, "petal-primary", PRIMARY, 1 },
	{ .question = SPINNING, "petal-backup", BACKUP, 1 },
	{ .question = SLEEPING, "pipe", PIPE, 1 },
	{ .question = SLEEPING, "petal-primary", PRIMARY, 1 },
	{ .question = SLEEPING, "petal-backup", BACKUP, 1 },
	{ .question = CROWDED, "petal-alone", BACKUP, 0 },
	{ .question = CROWDED, "petal-50-readers", BACKUP, CROWD },
};

/* The last record that each reader has got, and when. */
static struct seen {
	alignas(64) _Atomic uint64_t number;
	uint64_t at_ns;
} *seen;

static struct petal_trio trio = { .by_memory = true };
static struct petal_client *writer, *reader;
static struct petal_position position;
static uint64_t record[WORDS];
static int bell[2];

/* A client reads the copy of its first node. */
static int attach(unsigned place, struct petal_client **ret_client)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.flags = PETAL_CLIENT_BARE,
		.dirs = (const char *const[]){ trio.dirs[place],
					       trio.dirs[PRIMARY] },
		.dir_count = place == PRIMARY ? 1 : 2,
	};

	return petal_client_open("log", &options, 0, ret_client);
}

static void report(struct seen *mine, uint64_t number)
{
	mine->at_ns = petal_clock_now_ns();
	atomic_store(&mine->number, number);
}

static int read_some(struct seen *mine, uint64_t deadline_ns)
{
	const struct petal_client_message *list[PETAL_CLIENT_TAKE_MAX];
	int count = petal_client_read(reader, 1, &position,
				      PETAL_CLIENT_TAKE_MAX, deadline_ns, list);

	if (count > 0)
		report(mine, *(const uint64_t *)list[count - 1]->bytes);
	return count == -ETIMEDOUT ? 0 : count;
}

static void follow(const struct leg *leg, struct seen *mine)
{
	while (leg->place == PIPE && read(bell[0], record, sizeof(record)) > 0)
		report(mine, record[0]);
	if (attach(leg->place, &reader) < 0)
		return;
	while (read_some(mine, PETAL_CLOCK_NEVER) >= 0)
		continue;
	fprintf(stderr, "log: %s\n", petal_client_why(reader));
}

static int put(const struct leg *leg)
{
	const struct petal_output output = { .queue = 1,
					     .bytes = record,
					     .length = sizeof(record) };

	record[0]++;
	if (leg->place == PIPE)
		return write(bell[1], record, sizeof(record)) < 0 ? -errno : 0;
	return petal_client_put(writer, &output, 1,
				petal_clock_now_ns() + PATIENCE_NS);
}

static int await_readers(const struct leg *leg)
{
	const uint64_t deadline_ns = petal_clock_now_ns() + PATIENCE_NS;

	for (unsigned i = 0; i < leg->readers; i++) {
		while (atomic_load(&seen[i].number) != record[0]) {
			int err = reader != NULL ? read_some(seen, 0) : 0;

			if (err < 0)
				return err;
			if (reader == NULL)
				usleep(200);
			if (petal_clock_now_ns() > deadline_ns)
				return -ETIMEDOUT;
		}
	}
	return 0;
}

static int time_puts(struct leg *leg, unsigned round, uint64_t for_ns)
{
	static struct petal_histogram puts, times;
	const uint64_t begin_ns = petal_clock_now_ns(), first = record[0];
	uint64_t now_ns;
	int err = 0;

	petal_histogram_init(&puts);
	petal_histogram_init(&times);
	while (err == 0 &&
	       (now_ns = petal_clock_now_ns()) < begin_ns + for_ns) {
		uint64_t ns;

		err = put(leg);
		ns = petal_clock_now_ns() - now_ns;
		petal_histogram_record(&puts, ns);
		if (err == 0 && leg->question != CROWDED) {
			err = await_readers(leg);
			ns = seen->at_ns - now_ns;
		}
		petal_histogram_record(&times, ns);
		petal_histogram_record(&leg->times, ns);
	}
	leg->rates[round] = (double)(record[0] - first) * 1e9 /
			    (double)(petal_clock_now_ns() - begin_ns);
	leg->medians[round] = (double)petal_histogram_quantile(&times, 500000);
	leg->puts[round] = (double)petal_histogram_quantile(&puts, 500000);
	return err;
}

static int run_leg(struct leg *leg, unsigned round, uint64_t for_ns)
{
	struct timespec now;
	pid_t pids[CROWD];
	unsigned count = 0;
	int err = 0;

	clock_gettime(CLOCK_REALTIME, &now);
	position = (struct petal_position){ .time_ns = PETAL_S(now.tv_sec) +
						       (uint64_t)now.tv_nsec };
	if (leg->question == SPINNING)
		err = attach(leg->place, &reader);
	for (; leg->question != SPINNING && count < leg->readers; count++) {
		if ((pids[count] = fork()) < 0) {
			err = -errno;
			break;
		}
		if (pids[count] == 0) {
			prctl(PR_SET_PDEATHSIG, SIGKILL);
			follow(leg, &seen[count]);
			_exit(1);
		}
	}
	/* The history gives a reader its first records. */
	for (unsigned i = 0; err == 0 && i < 5; i++) {
		usleep(10000);
		err = put(leg);
		if (err == 0)
			err = await_readers(leg);
	}
	if (count == CROWD)
		kill(pids[0], SIGSTOP);
	if (err == 0)
		err = time_puts(leg, round, for_ns);
	while (count-- > 0) {
		kill(pids[count], SIGKILL);
		waitpid(pids[count], NULL, 0);
	}
	petal_client_close(reader);
	reader = NULL;
	return err;
}

static double ratio_of(const struct leg *leg, const struct leg *base,
		       unsigned round)
{
	if (leg->question == SPINNING)
		return leg->medians[round] / leg->puts[round];
	if (leg->question == SLEEPING)
		return (leg->medians[round] - leg->puts[round]) /
		       base->medians[round];
	return leg->rates[round] / base->rates[round];
}

static int print(struct petal_row_sink *sink, const struct leg *leg,
		 const struct leg *base, unsigned rounds)
{
	static const char *const names[][2] = {
		{ "spinning", "against its put: time" },
		{ "sleeping", "against pipe: time after the put" },
		{ "crowd", "against petal-alone: rate" },
	};
	double ratios[ROUNDS_MAX], rates[ROUNDS_MAX], ratio;
	struct petal_row row;
	char note[96];

	for (unsigned round = 0; round < rounds; round++) {
		ratios[round] = ratio_of(leg, base, round);
		rates[round] = leg->rates[round];
	}
	ratio = petal_median(ratios, rounds);
	snprintf(note, sizeof(note), "%s x %.2f (%.2f to %.2f)",
		 names[leg->question][1], ratio, ratios[0], ratios[rounds - 1]);
	petal_row_init(&row, "log");
	petal_row_take(&row, &leg->times);
	row.question = names[leg->question][0];
	row.impl = leg->impl;
	row.level = leg->place == PIPE ? "none" : "mem3";
	row.wait = leg->question == SPINNING ? "spin" : "sleep";
	row.bytes = sizeof(record);
	row.rounds = rounds;
	row.msgs_per_s = petal_median(rates, rounds);
	row.note = leg == base && leg->question != SPINNING ? "" : note;
	return petal_row_print(sink, &row);
}

static int create(struct petal_nest *nest)
{
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	int err = petal_trio_start(&trio, nest);

	spec.level = PETAL_LEVEL_MEM3;
	spec.data_bytes = 16 << 20;
	spec.queues = (const char *const[]){ "q:keep=64M:takers=no" };
	spec.queue_count = 1;
	if (err == 0)
		err = attach(PRIMARY, &writer);
	if (err == 0)
		err = petal_client_create(writer, &spec,
					  petal_clock_now_ns() + PATIENCE_NS);
	return err < 0 ? err : petal_steady_await(&trio, "log");
}

static int run_all(struct petal_row_sink *sink,
		   const struct petal_options *options)
{
	const unsigned rounds = MIN(options->rounds, ROUNDS_MAX);
	struct leg *const end = legs + sizeof(legs) / sizeof(*legs);
	struct petal_nest nest;
	int err;

	seen = mmap(NULL, CROWD * sizeof(*seen), PROT_READ | PROT_WRITE,
		    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (seen == MAP_FAILED || pipe(bell) != 0)
		return -errno;
	err = petal_nest_open(&nest, options->dir);
	if (err < 0)
		return err;
	err = create(&nest);
	for (struct leg *leg = legs; leg < end; leg++)
		petal_histogram_init(&leg->times);
	for (unsigned round = 0; round < rounds; round++) {
		for (struct leg *leg = legs; err == 0 && leg < end; leg++)
			err = run_leg(leg, round,
				      PETAL_MS(options->quick ? 50 : 300));
	}
	for (struct leg *leg = legs, *base = legs; err == 0 && leg < end;
	     leg++) {
		if (leg->question != base->question)
			base = leg;
		err = print(sink, leg, base, rounds);
	}
	petal_client_close(writer);
	petal_nest_close(&nest);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 10,
		.quick_rounds = 3,
		.stores = true,
	};

	return petal_options_main("log", &form, argc, argv, run_all);
}
