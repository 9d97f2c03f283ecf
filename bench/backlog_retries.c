/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A backlog in which each message fails. A consumer on the nodes' host gives each message back
 * twice, and forwards it to the dead letters at its third try. The rate counts deliveries until the
 * last message is dead, so it includes two delays. The floor forwards at the first try.
 *
 * The program fails if a message comes early, or with a wrong count of tries.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "bench/backlog_petal.h"
#include "bench/method/note.h"
#include "bench/method/payload.h"

#define DEAD_QUEUE 2u
#define BATCH PETAL_CLIENT_RECEIPTS_MAX

static struct leg {
	const char *name;
	unsigned tries;
	uint64_t retry_ns;
	struct backlog_series rates;
} legs[] = {
	{ .name = "first-try", .tries = 1 },
	{ .name = "at-once", .tries = 3 },
	{ .name = "after-50ms", .tries = 3, .retry_ns = PETAL_MS(50) },
	{ .name = "after-200ms", .tries = 3, .retry_ns = PETAL_MS(200) },
	{ .name = "after-1s", .tries = 3, .retry_ns = PETAL_S(1) },
	{ .name = "after-3s", .tries = 3, .retry_ns = PETAL_S(3) },
};

#define LEGS (sizeof(legs) / sizeof(legs[0]))

struct round {
	const struct leg *leg;
	struct backlog_user user;
	uint64_t dead;
	struct fate {
		uint64_t due_ns;
		unsigned tries;
	} *fates; /* by the number of the message */
};

/* Returns the tries of a message with this one, or 0 if it should not have come. */
static unsigned count_try(struct round *round,
			  const struct petal_client_message *message,
			  uint64_t now_ns)
{
	uint64_t number = petal_payload_sequence(message->bytes);
	struct fate *fate;

	if (number >= round->user.stored ||
	    petal_payload_check(message->bytes, BACKLOG_BYTES, number) != 0)
		return 0;
	fate = &round->fates[number];
	if (now_ns < fate->due_ns || message->redelivered != fate->tries) {
		fprintf(stderr,
			"backlog: message %" PRIu64
			" came %s after %u tries, expected %u\n",
			number, now_ns < fate->due_ns ? "early" : "in time",
			message->redelivered, fate->tries);
		return 0;
	}
	fate->due_ns = now_ns + round->leg->retry_ns;
	return ++fate->tries;
}

static int fail_some(struct round *round)
{
	struct petal_client *client = round->user.client;
	uint64_t end_ns = petal_clock_now_ns() + BACKLOG_PATIENCE_NS;
	const struct petal_client_message *messages[BATCH];
	struct petal_receipt again[BATCH], last[BATCH];
	struct petal_output letters[BATCH];
	unsigned again_count = 0, last_count = 0;
	int count = petal_client_take(client, 1, BATCH, end_ns, messages);
	uint64_t now_ns = petal_clock_now_ns();
	int err = count == 0 ? -ETIMEDOUT : MIN(count, 0);

	for (int i = 0; i < count; i++) {
		unsigned tries = count_try(round, messages[i], now_ns);

		if (tries == 0 || tries > round->leg->tries)
			return -EPROTO;
		if (tries < round->leg->tries) {
			again[again_count++] = messages[i]->receipt;
			continue;
		}
		letters[last_count] =
			(struct petal_output){ .queue = DEAD_QUEUE,
					       .length = BACKLOG_BYTES,
					       .bytes = messages[i]->bytes };
		last[last_count++] = messages[i]->receipt;
	}
	if (again_count > 0)
		err = petal_client_release(client, again, again_count,
					   round->leg->retry_ns, end_ns);
	if (err == 0 && last_count > 0)
		err = petal_client_forward(client, last, last_count, letters,
					   last_count, end_ns);
	round->dead += last_count;
	return petal_nest_stopped() ? -EINTR : err;
}

static int run_leg(const struct petal_trio *trio, struct leg *leg,
		   uint64_t count)
{
	struct round round = { .leg = leg,
			       .fates = calloc(count, sizeof(*round.fates)) };
	uint64_t start_ns;
	char ring[32];
	int err = round.fates == NULL ? -ENOMEM : 0;

	snprintf(ring, sizeof(ring), "%s-%u", leg->name, leg->rates.count);
	if (err == 0)
		err = backlog_create(trio, ring, &round.user.client);
	if (err == 0)
		err = backlog_pump(&round.user, count, 0);
	start_ns = petal_clock_now_ns();
	while (err == 0 && round.dead < count)
		err = fail_some(&round);
	backlog_add(&leg->rates,
		    (double)(count * leg->tries) * 1e9 /
			    (double)(petal_clock_now_ns() - start_ns));
	petal_client_close(round.user.client);
	json_decref(
		backlog_ask(trio, 0,
			    json_pack("{s:s, s:b, s:s}", "op", "ring-delete",
				      "discard", 1, "name", ring)));
	free(round.fates);
	return err;
}

static int print_leg(struct petal_row_sink *sink, const struct leg *leg)
{
	char note[96] = "";
	struct petal_row row = backlog_row(
		"retries", leg->name, PETAL_LEVEL_MEM2, leg->rates.count, note);

	row.floor = leg == legs;
	row.msgs_per_s = backlog_median(&leg->rates);
	row.floor_ratio =
		row.floor ? 1
			  : 1 / backlog_compare(&leg->rates, &legs->rates,
						"the rate of first tries", note,
						sizeof(note));
	return petal_row_print(sink, &row);
}

int backlog_retries(struct petal_row_sink *sink,
		    const struct petal_options *options, uint64_t mibs)
{
	static struct petal_trio trio = { .name = "retries-" };
	static struct petal_nest nest;
	int err = petal_nest_open(&nest, options->dir);

	if (err < 0)
		return err;
	err = petal_trio_start(&trio, &nest);
	if (err == 0)
		err = backlog_spill(&trio, true);
	for (unsigned i = 0; i < options->rounds * LEGS && err == 0; i++) {
		struct leg *leg = &legs[i % LEGS];

		petal_note_progress("backlog: retries, %s", leg->name);
		if (petal_options_want(options->only, leg->name) || leg == legs)
			err = run_leg(&trio, leg, mibs * BACKLOG_PER_MIB);
	}
	petal_note_progress_end();
	for (unsigned i = 0; i < LEGS && err == 0; i++) {
		if (legs[i].rates.count > 0)
			err = print_leg(sink, &legs[i]);
	}
	petal_nest_close(&nest);
	return err;
}
