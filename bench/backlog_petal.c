/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/backlog_petal.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "bench/method/median.h"
#include "bench/method/note.h"
#include "bench/method/payload.h"
#include "bench/method/steady.h"
#include "fabric/node.h"

#define BATCH PETAL_CLIENT_RECEIPTS_MAX
#define CALLS (BACKLOG_WINDOW / BATCH)
#define ACKS_A_TAKE (PETAL_CLIENT_TAKE_MAX / BATCH)

/* A call is free while it has no context. */
struct put {
	struct petal_client_call call;
	struct petal_output outputs[BATCH];
	uint8_t payloads[BATCH][BACKLOG_BYTES];
};

struct ack {
	struct petal_client_call call;
	struct petal_receipt receipts[BATCH];
};

struct pump {
	struct backlog_user *user;
	struct put puts[CALLS];
	struct ack acks[CALLS];
	struct petal_client_call take;
	unsigned calls, ack_calls; /* under way */
	int err;
};

static void note(struct pump *pump, int err)
{
	if (pump->err == 0 && err < 0)
		pump->err = err;
}

static void start(struct pump *pump, struct petal_client_call *call,
		  void (*done)(struct petal_client_call *call))
{
	const struct backlog_user *user = pump->user;
	int err;

	call->size = sizeof(*call);
	call->deadline_ns = petal_clock_now_ns() +
			    (user->patience_ns != 0 ? user->patience_ns
						    : BACKLOG_PATIENCE_NS);
	call->done = done;
	call->context = pump;
	err = petal_client_start(user->client, call);
	note(pump, err);
	pump->calls += err == 0;
}

static struct pump *end(struct petal_client_call *call)
{
	struct pump *pump = call->context;

	call->context = NULL;
	pump->calls--;
	note(pump, call->result);
	return pump;
}

static void on_forward(struct petal_client_call *call)
{
	struct pump *pump = end(call);

	pump->ack_calls -= call->receipt_count > 0;
	if (call->result < 0)
		return;
	pump->user->stored += call->output_count;
	pump->user->acked += call->receipt_count;
}

static void start_put(struct pump *pump, struct put *put, unsigned count)
{
	struct backlog_user *user = pump->user;

	for (unsigned i = 0; i < count; i++) {
		petal_payload_fill(put->payloads[i], BACKLOG_BYTES,
				   user->posted++);
		put->outputs[i] = (struct petal_output){
			.queue = 1,
			.length = BACKLOG_BYTES,
			.bytes = put->payloads[i],
			.key = user->has_keys ? user->posted : 0,
			.after_ns =
				user->delays
					? PETAL_S(3600) +
						  PETAL_MS((uint64_t)random() %
							   (23 * 3600000))
					: 0,
		};
	}
	put->call = (struct petal_client_call){ .verb = PETAL_CLIENT_FORWARD,
						.level = user->level,
						.outputs = put->outputs,
						.output_count = count };
	start(pump, &put->call, on_forward);
}

static void start_ack(struct pump *pump,
		      const struct petal_client_message *const *messages,
		      unsigned count)
{
	struct ack *ack = pump->acks;

	while (ack->call.context != NULL)
		ack++;
	for (unsigned i = 0; i < count; i++) {
		note(pump, messages[i]->length != BACKLOG_BYTES
				   ? -EPROTO
				   : petal_payload_check(messages[i]->bytes,
							 BACKLOG_BYTES,
							 pump->user->taken++));
		ack->receipts[i] = messages[i]->receipt;
	}
	ack->call = (struct petal_client_call){ .verb = PETAL_CLIENT_FORWARD,
						.level = pump->user->level,
						.receipts = ack->receipts,
						.receipt_count = count };
	pump->ack_calls++;
	start(pump, &ack->call, on_forward);
}

static void on_take(struct petal_client_call *call)
{
	struct pump *pump = end(call);

	if (call->result == 0)
		note(pump, -ETIMEDOUT);
	for (int i = 0; i < call->result; i += BATCH)
		start_ack(pump, call->messages + i,
			  MIN(BATCH, (unsigned)(call->result - i)));
}

static void start_calls(struct pump *pump, uint64_t put_end, uint64_t take_end)
{
	const struct backlog_user *user = pump->user;
	/* A producer that keeps pace with its consumer makes no backlog. */
	uint64_t limit = user->acked < take_end
				 ? MIN(put_end, user->taken + BACKLOG_WINDOW)
				 : put_end;

	for (unsigned i = 0; i < CALLS && user->posted < put_end; i++) {
		unsigned count = (unsigned)MIN(BATCH, put_end - user->posted);

		if (pump->puts[i].call.context == NULL &&
		    user->posted + count <= limit)
			start_put(pump, &pump->puts[i], count);
	}
	if (pump->take.context != NULL || user->taken == take_end ||
	    pump->ack_calls + ACKS_A_TAKE > CALLS)
		return;
	pump->take = (struct petal_client_call){
		.verb = PETAL_CLIENT_TAKE,
		.queue = 1,
		.most = (uint32_t)MIN(PETAL_CLIENT_TAKE_MAX,
				      take_end - user->taken)
	};
	start(pump, &pump->take, on_take);
}

int backlog_pump(struct backlog_user *user, uint64_t puts, uint64_t takes)
{
	uint64_t put_end = user->posted + puts, take_end = user->taken + takes;
	struct pump *pump = calloc(1, sizeof(*pump));
	int err;

	if (pump == NULL)
		return -ENOMEM;
	pump->user = user;
	for (;;) {
		if (petal_nest_stopped())
			note(pump, -EINTR);
		if (pump->err == 0)
			start_calls(pump, put_end, take_end);
		if (pump->calls == 0)
			break;
		petal_client_step(user->client, PETAL_CLOCK_NEVER);
	}
	err = pump->err;
	free(pump);
	return err;
}

int backlog_create(const struct petal_trio *trio, const char *ring,
		   struct petal_client **ret_client)
{
	const char *const dirs[] = { trio->dirs[0], trio->dirs[1],
				     trio->dirs[2] };
	const struct petal_client_options options = { .size = sizeof(options),
						      .dirs = dirs,
						      .dir_count = PETAL_TRIO };
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	int err = petal_client_open(ring, &options, 0, ret_client);

	spec.data_bytes = PETAL_SPEC_DATA_BYTES;
	spec.level = PETAL_LEVEL_MEM2;
	if (err == 0)
		err = petal_client_create(*ret_client, &spec,
					  petal_clock_now_ns() +
						  BACKLOG_PATIENCE_NS);
	return err < 0 ? err : petal_steady_await(trio, ring);
}

json_t *backlog_ask(const struct petal_trio *trio, unsigned node,
		    json_t *request)
{
	struct petal_node attached;
	json_t *answer = NULL;

	if (petal_node_attach(trio->dirs[node], &attached) == 0) {
		if (petal_node_request(&attached, request, NULL, 0, &answer) <
		    0)
			answer = NULL;
		petal_node_detach(&attached);
	}
	json_decref(request);
	return answer;
}

int backlog_pause(uint64_t end_ns)
{
	poll(NULL, 0, 10);
	return petal_nest_stopped()           ? -EINTR
	       : petal_clock_has_come(end_ns) ? -ETIMEDOUT
					      : 0;
}

int backlog_spill(const struct petal_trio *trio, bool is_on)
{
	uint64_t end_ns = petal_clock_now_ns() + BACKLOG_PATIENCE_NS;
	json_t *answer = NULL;
	int err = 0;

	while (err == 0 &&
	       (answer = backlog_ask(trio, 0,
				     json_pack("{s:s, s:b}", "op", "spill",
					       "on", is_on))) == NULL)
		err = backlog_pause(end_ns);
	json_decref(answer);
	return err;
}

double backlog_median(const struct backlog_series *series)
{
	struct backlog_series copy = *series;

	return petal_median(copy.values, copy.count);
}

double backlog_compare(const struct backlog_series *series,
		       const struct backlog_series *other, const char *words,
		       char *note, size_t size)
{
	struct backlog_series ratios = { .count = 0 };
	double median;

	for (unsigned i = 0; i < series->count && i < other->count; i++)
		backlog_add(&ratios, series->values[i] / other->values[i]);
	if (ratios.count == 0)
		return 0;
	median = petal_median(ratios.values, ratios.count);
	petal_note_add(note, size, "%s%.2f (%.2f to %.2f) x %s",
		       note[0] != '\0' ? "; " : "", median, ratios.values[0],
		       ratios.values[ratios.count - 1], words);
	return median;
}

struct petal_row backlog_row(const char *question, const char *impl,
			     enum petal_level level, unsigned rounds,
			     const char *note)
{
	struct petal_row row;

	petal_row_init(&row, "backlog");
	row.question = question;
	row.impl = impl;
	row.level = petal_level_name(level);
	row.bytes = BACKLOG_BYTES;
	row.n = row.rounds = rounds;
	row.note = note;
	return row;
}
