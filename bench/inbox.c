/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inbox - how the time grows with the actors that send to one full inbox
 *
 * The question: 2,000 or 20,000 actors each send 100 messages to one actor, and wait while its
 * inbox is full. Ten times the messages should take about ten times as long.
 *
 * A row's samples are the rounds, which alternate between the two sizes.
 */
#include <errno.h>
#include <stdio.h>

#include "actors/sched.h"
#include "bench/method/options.h"
#include "bench/method/row.h"

#define MESSAGES 100u
#define SIZES 2u

enum { START = 1, DATA };

static const unsigned sizes[SIZES] = { 2000, 20000 };
static struct petal_sched *sched;
static struct petal_address sink;
static uint64_t arrived;

static int take(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	(void)actor, (void)state, (void)mail;
	arrived++;
	return 0;
}

static int flood(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	(void)actor, (void)mail;
	for (unsigned *sent = state; *sent < MESSAGES; ++*sent) {
		int err = petal_sched_send(sched, sink, DATA, NULL, 0);

		if (err < 0)
			return err == -EAGAIN ? PETAL_ACTOR_LATER : err;
	}
	return 0;
}

static int run_once(unsigned threads, unsigned senders,
		    struct petal_histogram *samples)
{
	const struct petal_sched_options options = { .threads = threads };
	const struct petal_sched_spec spec = { .behave = flood,
					       .state_bytes = sizeof(unsigned),
					       .first.type = START };
	struct petal_address sender;
	uint64_t begun_ns;
	int err = petal_sched_open(&options, &sched);

	if (err < 0)
		return err;
	arrived = 0;
	err = petal_sched_spawn(
		sched, &(struct petal_sched_spec){ .behave = take }, &sink);
	begun_ns = petal_clock_now_ns();
	for (unsigned i = 0; err == 0 && i < senders; i++)
		err = petal_sched_spawn(sched, &spec, &sender);
	if (err == 0)
		err = petal_sched_wait(sched, begun_ns + PETAL_S(60));
	petal_histogram_record(samples, petal_clock_now_ns() - begun_ns);
	petal_sched_close(sched);
	return err == 0 && arrived != (uint64_t)senders * MESSAGES ? -EBADMSG
								   : err;
}

static int run_case(struct petal_row_sink *out, unsigned threads,
		    unsigned rounds)
{
	static struct petal_histogram samples[SIZES];
	uint64_t first_ns = 0;
	int err = 0;

	for (unsigned i = 0; i < SIZES; i++)
		petal_histogram_init(&samples[i]);
	for (unsigned i = 0; err == 0 && i < rounds * SIZES; i++)
		err = run_once(threads, sizes[i % SIZES], &samples[i % SIZES]);
	for (unsigned i = 0; err == 0 && i < SIZES; i++) {
		struct petal_row row;
		char note[96] = "";

		petal_row_init(&row, "inbox");
		row.question = threads == 1 ? "1 thread" : "2 threads";
		row.impl = "petal-sched";
		row.producers = sizes[i];
		row.rounds = rounds;
		row.note = note;
		petal_row_take(&row, &samples[i]);
		row.msgs_per_s = 1e9 * sizes[i] * MESSAGES / (double)row.p50_ns;
		if (i == 0)
			first_ns = row.p50_ns;
		else
			snprintf(note, sizeof(note),
				 "%.1f x the time of %u senders",
				 (double)row.p50_ns / (double)first_ns,
				 sizes[0]);
		err = petal_row_print(out, &row);
	}
	return err;
}

static int run_all(struct petal_row_sink *out,
		   const struct petal_options *options)
{
	int err = run_case(out, 1, options->rounds);

	return err < 0 ? err : run_case(out, 2, options->rounds);
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 15,
		.quick_rounds = 3,
		.rounds_help = "runs of each row",
	};

	return petal_options_main("inbox", &form, argc, argv, run_all);
}
