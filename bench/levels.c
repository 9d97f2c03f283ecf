/* SPDX-License-Identifier: Apache-2.0 */
/*
 * levels - what the default level costs a queue
 *
 * The question: how many messages a second can a client put, take and acknowledge at disk2, beside
 * a ring at mem2 on the same nodes? The client reaches both rings through a front, with TLS. A
 * message is in flight from its put until its acknowledgement is confirmed.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "bench/method/median.h"
#include "bench/method/options.h"
#include "bench/method/payload.h"
#include "bench/method/row.h"
#include "bench/method/steady.h"
#include "bench/porch.h"
#include "shm/clock.h"
#include "shm/error.h"

#define BYTES 256u
#define WINDOW_MAX 1024u
#define ROUNDS_MAX 100u
#define PATIENCE_NS PETAL_S(30)

struct put {
	struct petal_client_call call;
	struct petal_output output;
	uint8_t payload[BYTES];
	bool is_busy;
};

struct ack {
	struct petal_client_call call;
	struct petal_receipt receipts[PETAL_CLIENT_RECEIPTS_MAX];
};

static struct side {
	enum petal_level level;
	struct petal_client *client;
	struct petal_client_call take;
	struct put puts[WINDOW_MAX];
	uint64_t begun, stored, done;
	double rates[ROUNDS_MAX];
	int err;
} sides[] = { { .level = PETAL_LEVEL_MEM2 }, { .level = PETAL_LEVEL_DISK2 } };

static void note(struct side *side, int err)
{
	if (side->err == 0 && err < 0)
		side->err = err;
}

static struct petal_client_call
call_of(struct side *side, enum petal_client_verb verb,
	void (*done)(struct petal_client_call *))
{
	return (struct petal_client_call){ .size = sizeof(
						   struct petal_client_call),
					   .verb = verb,
					   .deadline_ns = PETAL_CLOCK_NEVER,
					   .done = done,
					   .context = side };
}

static void on_put(struct petal_client_call *call)
{
	struct side *side = call->context;

	note(side, call->result);
	((struct put *)call)->is_busy = false;
	side->stored++;
}

static void on_ack(struct petal_client_call *call)
{
	struct side *side = call->context;

	note(side, call->result);
	side->done += call->receipt_count;
	free(call);
}

static void on_take(struct petal_client_call *call)
{
	struct side *side = call->context;
	struct ack *ack = call->result > 0 ? malloc(sizeof(*ack)) : NULL;

	if (ack == NULL) {
		note(side, call->result < 0 ? call->result : -ENOMEM);
		return;
	}
	for (int i = 0; i < call->result; i++) {
		const void *bytes = call->messages[i]->bytes;

		note(side, petal_payload_check(bytes, BYTES,
					       petal_payload_sequence(bytes)));
		ack->receipts[i] = call->messages[i]->receipt;
	}
	ack->call = call_of(side, PETAL_CLIENT_FORWARD, on_ack);
	ack->call.receipts = ack->receipts;
	ack->call.receipt_count = (uint32_t)call->result;
	note(side, petal_client_start(side->client, &ack->call));
	note(side, petal_client_start(side->client, call));
}

static void fill_window(struct side *side, unsigned window)
{
	struct put *put;

	while (side->begun - side->done < window &&
	       !(put = &side->puts[side->begun % WINDOW_MAX])->is_busy) {
		petal_payload_fill(put->payload, BYTES, side->begun++);
		put->output = (struct petal_output){ .queue = 1,
						     .length = BYTES,
						     .bytes = put->payload };
		put->call = call_of(side, PETAL_CLIENT_FORWARD, on_put);
		put->call.outputs = &put->output;
		put->call.output_count = 1;
		put->is_busy = true;
		note(side, petal_client_start(side->client, &put->call));
	}
}

/* Returns the rate of one leg, which ends when its last message is done. */
static double run_leg(struct side *side, unsigned window, uint64_t for_ns)
{
	const uint64_t begin_ns = petal_clock_now_ns(), before = side->done;

	do {
		int ended;

		if (petal_clock_now_ns() < begin_ns + for_ns)
			fill_window(side, window);
		if (side->done == side->begun && side->stored == side->begun)
			break;
		ended = petal_client_step(side->client,
					  petal_clock_now_ns() + PATIENCE_NS);
		note(side, ended == 0 ? -ETIMEDOUT : ended);
	} while (side->err == 0);
	return (double)(side->done - before) * 1e9 /
	       (double)(petal_clock_now_ns() - begin_ns);
}

static int open_side(const struct porch *porch, struct side *side)
{
	const char *ring = petal_level_name(side->level);
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	int err = porch_client_of(porch, ring, 0, &side->client);

	spec.level = side->level;
	if (err == 0)
		err = petal_client_create(side->client, &spec,
					  petal_clock_now_ns() + PATIENCE_NS);
	if (err == 0)
		err = petal_steady_await(&porch->trio, ring);
	side->take = call_of(side, PETAL_CLIENT_TAKE, on_take);
	side->take.queue = 1;
	side->take.most = PETAL_CLIENT_RECEIPTS_MAX;
	return err < 0 ? err : petal_client_start(side->client, &side->take);
}

static int measure(struct petal_row_sink *sink,
		   const struct petal_options *options, unsigned window)
{
	const unsigned rounds = options->rounds < ROUNDS_MAX ? options->rounds
							     : ROUNDS_MAX;
	const uint64_t leg_ns = options->quick ? PETAL_MS(100) : PETAL_S(1);
	double ratios[ROUNDS_MAX], ratio;
	uint64_t before[2];
	char question[16], text[96];
	int err = 0;

	/* The first round lets the rings grow. */
	for (unsigned i = 0; i < 2; i++) {
		run_leg(&sides[i], window, leg_ns);
		before[i] = sides[i].done;
	}
	for (unsigned round = 0; round < rounds; round++) {
		for (unsigned i = 0; i < 2; i++)
			sides[i].rates[round] =
				run_leg(&sides[i], window, leg_ns);
		if (sides[0].err < 0 || sides[1].err < 0)
			return sides[0].err < 0 ? sides[0].err : sides[1].err;
		ratios[round] = sides[1].rates[round] / sides[0].rates[round];
	}
	ratio = petal_median(ratios, rounds);
	snprintf(question, sizeof(question), "w%u", window);
	snprintf(text, sizeof(text), "against mem2: rate x %.2f (%.2f to %.2f)",
		 ratio, ratios[0], ratios[rounds - 1]);
	for (unsigned i = 0; err == 0 && i < 2; i++) {
		struct petal_row row;

		petal_row_init(&row, "levels");
		row.question = question;
		row.impl = "petal-front";
		row.level = petal_level_name(sides[i].level);
		row.bytes = BYTES;
		row.window = window;
		row.rounds = rounds;
		row.n = sides[i].done - before[i];
		row.msgs_per_s = petal_median(sides[i].rates, rounds);
		row.note = i == 0 ? "" : text;
		err = petal_row_print(sink, &row);
	}
	return err;
}

static int run_all(struct petal_row_sink *sink,
		   const struct petal_options *options)
{
	static const unsigned windows[] = { 1, 64, WINDOW_MAX };
	static struct porch porch;
	struct petal_nest nest;
	char reason[256] = "";
	int err = petal_nest_open(&nest, options->dir);

	if (err < 0)
		return err;
	err = porch_start(&porch, &nest, reason, sizeof(reason));
	for (unsigned i = 0; err == 0 && i < 2; i++)
		err = open_side(&porch, &sides[i]);
	for (unsigned i = 0; err == 0 && i < sizeof(windows) / sizeof(*windows);
	     i++)
		err = measure(sink, options, windows[i]);
	if (reason[0] != '\0')
		fprintf(stderr, "levels: %s\n", reason);
	for (unsigned i = 0; i < 2; i++)
		petal_client_close(sides[i].client);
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

	return petal_options_main("levels", &form, argc, argv, run_all);
}
