/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loan - what the size of a message to an actor of another process costs
 *
 * The question: an actor asks an actor of another process, and waits for a short answer. The
 * request is a copy of 64 bytes, or a loan of up to 64 MiB. The time includes the loan and its
 * release. It excludes the filling: only the first and the last word are written and checked.
 *
 * A sample is the median of a leg. The legs of all rows alternate.
 */
#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/loan.h"
#include "bench/method/homes.h"
#include "bench/method/options.h"
#include "bench/method/row.h"

#define PATIENCE_NS PETAL_S(30)
#define REQUESTS 5000u

enum { BEGIN = 1, REQUEST, ANSWER };

static struct way {
	const char *impl;
	uint32_t length;
	bool is_loan;
	struct petal_histogram samples;
} ways[] = {
	{ .impl = "petal-copy", .length = 64 },
	{ .impl = "petal-loan", .length = 64, .is_loan = true },
	{ .impl = "petal-loan", .length = 1u << 20, .is_loan = true },
	{ .impl = "petal-loan", .length = 64u << 20, .is_loan = true },
};

#define WAYS (sizeof(ways) / sizeof(*ways))

static struct petal_sched *sched;
static char homes[] = "/tmp/petal-loan-XXXXXX";

static struct {
	struct petal_address server;
	const struct way *way;
	uint64_t done, asked_ns;
	struct petal_histogram answers;
	int err;
	sem_t over;
} leg;

static int serve(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	const uint64_t *words = mail->bytes;
	uint64_t sum = words[0] + words[mail->length / 8 - 1];
	int err = petal_sched_answer(sched, mail->from, mail->request, ANSWER,
				     &sum, sizeof(sum));

	(void)actor, (void)state;
	return err == -EAGAIN ? PETAL_ACTOR_LATER : err;
}

static int ask(void)
{
	uint32_t length = leg.way->length, request;
	uint64_t copy[8] = { 0 }, *words = copy;
	struct petal_loan *loan = NULL;
	int err;

	leg.asked_ns = petal_clock_now_ns();
	err = leg.way->is_loan ? petal_sched_loan(sched, length, &loan) : 0;
	if (err < 0)
		return err;
	if (loan)
		words = petal_loan_bytes(loan);
	words[0] = words[length / 8 - 1] = leg.done;
	err = loan ? petal_sched_ask_loan(sched, leg.server, REQUEST, loan,
					  length, PATIENCE_NS, &request)
		   : petal_sched_ask(sched, leg.server, REQUEST, words, length,
				     PATIENCE_NS, &request);
	petal_sched_release(sched, loan);
	return err;
}

static int hear(const struct petal_mail *mail)
{
	if (mail->type != ANSWER)
		return -ETIMEDOUT;
	petal_histogram_record(&leg.answers,
			       petal_clock_now_ns() - leg.asked_ns);
	return *(const uint64_t *)mail->bytes == 2 * leg.done++ ? 0 : -EBADMSG;
}

static int play(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	int err = mail->is_answer ? hear(mail) : 0;

	(void)actor, (void)state;
	if (err == 0 && leg.done < REQUESTS)
		err = ask();
	if (err == -EAGAIN)
		return mail->is_answer
			       ? petal_sched_forward(
					 sched, petal_sched_self(sched), BEGIN)
			       : PETAL_ACTOR_LATER;
	leg.err = err;
	if (err < 0 || leg.done == REQUESTS)
		sem_post(&leg.over);
	return 0;
}

static int run_leg(struct petal_address player, struct way *way)
{
	int err;

	leg.way = way;
	leg.done = 0;
	petal_histogram_init(&leg.answers);
	err = petal_sched_send(sched, player, BEGIN, NULL, 0);
	while (err == 0 && sem_wait(&leg.over) < 0)
		continue;
	if (err == 0 && leg.err == 0)
		petal_histogram_record(
			&way->samples,
			petal_histogram_quantile(&leg.answers,
						 PETAL_HISTOGRAM_P50));
	return err < 0 ? err : leg.err;
}

static int print(struct petal_row_sink *sink, const struct way *way,
		 unsigned rounds)
{
	uint64_t copy_ns =
		petal_histogram_quantile(&ways[0].samples, PETAL_HISTOGRAM_P50);
	struct petal_row row;
	char note[96] = "";

	petal_row_init(&row, "loan");
	row.question = "ask";
	row.impl = way->impl;
	row.bytes = way->length;
	row.rounds = rounds;
	row.note = note;
	petal_row_take(&row, &way->samples);
	if (row.n == 0)
		snprintf(
			note, sizeof(note),
			"the folder of channels has no room for two such buffers");
	else
		row.msgs_per_s = 1e9 / (double)row.p50_ns;
	if (row.n > 0 && way->is_loan)
		snprintf(note, sizeof(note),
			 "%.2f x the time of a copy of 64 bytes",
			 (double)row.p50_ns / (double)copy_ns);
	return petal_row_print(sink, &row);
}

static int measure(struct petal_row_sink *sink, unsigned rounds)
{
	const struct petal_sched_spec spec = { .behave = play };
	struct petal_address player;
	int err = petal_homes_settle(homes, "caller", &spec, &sched, &player);

	if (err == 0)
		err = petal_homes_find(sched, &leg.server);
	sem_init(&leg.over, 0, 0);
	for (unsigned i = 0; i < WAYS; i++)
		petal_histogram_init(&ways[i].samples);
	for (unsigned i = 0; err == 0 && i < rounds * WAYS; i++) {
		err = run_leg(player, &ways[i % WAYS]);
		err = err == -ENOSPC ? 0 : err;
	}
	for (unsigned i = 0; err == 0 && i < WAYS; i++)
		err = print(sink, &ways[i], rounds);
	return err;
}

/* The server runs until this process closes its end of the pipe, or dies. */
static int run_all(struct petal_row_sink *sink,
		   const struct petal_options *options)
{
	const struct petal_sched_spec spec = { .behave = serve };
	struct petal_address server;
	int ends[2], err;
	pid_t child;
	char byte;

	if (!mkdtemp(homes) || pipe(ends) < 0 || (child = fork()) < 0)
		return -errno;
	close(ends[child == 0]);
	if (child > 0)
		err = measure(sink, options->rounds);
	else if ((err = petal_homes_settle(homes, "server", &spec, &sched,
					   &server)) == 0)
		err = (int)read(ends[0], &byte, 1);
	if (sched != NULL)
		petal_sched_close(sched);
	if (child == 0)
		_exit(err != 0);
	close(ends[1]);
	waitpid(child, NULL, 0);
	rmdir(homes);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 20,
		.quick_rounds = 5,
		.rounds_help = "runs of each row",
	};

	return petal_options_main("loan", &form, argc, argv, run_all);
}
