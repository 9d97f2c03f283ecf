/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In a turn, the worker waits for a message, and calls behave. While there are
 * more messages, and room and time for their results, it does the same with
 * them. Then it forwards everything. If one message takes long, it first
 * forwards what it has. The table in worker.h says what can go wrong.
 *
 * A worker takes one message at a time, so that none waits for it beside an
 * idle worker. A failed message comes back only after a delay, because it is
 * the oldest, and would be taken again at once. Results expire with their
 * message, or a path through five queues could take five times as long as the
 * user waits. Shares count messages, and not their times.
 */
#include "actors/worker.h"

#include <errno.h>
#include <string.h>

#include "actors/route.h"
#include "actors/worker/turns.h"
#include "shm/clock.h"
#include "shm/error.h"

#define OTHERS_NS PETAL_MS(5)
#define TURN_EACH 8u

/* Without shares, the numbers in "waits" say what the worker has done with each queue. */
enum { UNASKED, FED, ASKED };

static_assert(PETAL_WORKER_OTHERS_MAX == 3 &&
		      UINT64_C(1) * PETAL_ROUTE_SHARE_MAX *
				      PETAL_ROUTE_SHARE_MAX *
				      PETAL_ROUTE_SHARE_MAX <
			      UINT32_MAX,
	      "a stride fits");

static uint64_t earlier(uint64_t a_ns, uint64_t b_ns)
{
	return a_ns < b_ns ? a_ns : b_ns;
}

static unsigned count_others(const struct petal_worker_options *options)
{
	unsigned count = 0;

	while (count < PETAL_WORKER_OTHERS_MAX && options->others[count] != 0)
		count++;
	return count;
}

/* Either each queue has a share, or none has. */
static bool has_good_shares(const struct petal_worker_options *options)
{
	unsigned others = count_others(options);

	for (unsigned i = 0; i <= PETAL_WORKER_OTHERS_MAX; i++) {
		bool needs_one = options->shares[0] != 0 && i <= others;

		if ((options->shares[i] != 0) != needs_one ||
		    options->shares[i] > PETAL_ROUTE_SHARE_MAX)
			return false;
	}
	return true;
}

int petal_worker_init(struct petal_worker *worker,
		      const struct petal_worker_options *options)
{
	if (options->port == NULL || options->behave == NULL ||
	    (unsigned)options->level >= PETAL_LEVEL_COUNT ||
	    options->batch == 0 || options->batch > PETAL_BATCH_MAX ||
	    options->forward_timeout_ns == 0 || options->retry_ns == 0 ||
	    options->outputs_max > PETAL_OUTPUTS_MAX ||
	    options->output_bytes_max > options->memory_bytes ||
	    (options->memory == NULL && options->memory_bytes != 0) ||
	    (uintptr_t)options->memory % 8 != 0 || !has_good_shares(options))
		return -EINVAL;
	*worker = (struct petal_worker){ .options = *options };
	/*
	 * A lower level would return before the worker can learn that another
	 * one has the message. It would also lose acknowledgements that only
	 * the primary knows.
	 */
	if (options->once && options->level < PETAL_LEVEL_MEM2)
		worker->options.level = PETAL_LEVEL_MEM2;
	petal_batch_init(&worker->batch, options->memory,
			 options->memory_bytes);
	return 0;
}

static void give_back(struct petal_worker *worker,
		      const struct petal_message *message, uint64_t after_ns,
		      int reason)
{
	/*
	 * If the lease has ended meanwhile, the message has gone back already.
	 */
	worker->options.port->release(worker->options.port_self, message,
				      after_ns, reason);
}

/* ---- taking ---- */

/*
 * The time between two turns of a queue. It has to be proportional to 1 /
 * share. The product of the other shares is, and needs no division.
 */
static uint32_t stride_of(const struct petal_worker_options *options,
			  unsigned at)
{
	uint32_t stride = 1;

	for (unsigned i = 0; i <= PETAL_WORKER_OTHERS_MAX; i++) {
		if (i != at && options->shares[i] != 0)
			stride *= options->shares[i];
	}
	return stride;
}

/* The queue whose turn is next, without those whose bit is set in @asked. */
static unsigned next_by_share(const struct petal_worker *worker,
			      unsigned others, unsigned asked)
{
	uint32_t least = UINT32_MAX;
	unsigned next = 0;

	for (unsigned i = 0; i <= others; i++) {
		if ((asked >> i & 1) != 0 || worker->waits[i] >= least)
			continue;
		least = worker->waits[i];
		next = i;
	}
	return next;
}

/*
 * Takes from one queue, and advances the time to its turn, even if it is empty.
 */
static int take_from(struct petal_worker *worker, unsigned at,
		     uint64_t deadline_ns, struct petal_message *ret_message)
{
	const struct petal_worker_options *options = &worker->options;
	uint32_t passed = worker->waits[at];
	int err = options->port->take(options->port_self,
				      at == 0 ? options->queue
					      : options->others[at - 1],
				      deadline_ns, ret_message);

	if (options->shares[0] == 0) {
		worker->waits[at] = ASKED;
		return err;
	}
	for (unsigned i = 0; i <= PETAL_WORKER_OTHERS_MAX; i++)
		worker->waits[i] -= worker->waits[i] < passed ? worker->waits[i]
							      : passed;
	if (err == 0)
		worker->waits[at] = stride_of(options, at);
	return err;
}

/* The less urgent queues take turns at being asked first, and the most urgent one comes last. */
static unsigned next_by_turn(const struct petal_worker *worker, unsigned others,
			     unsigned asked_count)
{
	uint64_t turn = worker->takes / TURN_EACH - 1 + asked_count;

	return asked_count == others ? 0 : others - (unsigned)(turn % others);
}

/* Takes from the first queue that has a message, without waiting. */
static int take_any(struct petal_worker *worker, unsigned others,
		    struct petal_message *ret_message)
{
	bool by_share = worker->options.shares[0] != 0;
	bool turned = ++worker->takes % TURN_EACH == 0;
	unsigned asked = 0;
	int err = 1;

	for (unsigned i = 1; !by_share && err == 1 && i <= others; i++) {
		if (worker->waits[i] == FED)
			err = take_from(worker, i, 0, ret_message);
	}
	for (unsigned i = 0; err == 1 && i <= others; i++) {
		unsigned at = by_share ? next_by_share(worker, others, asked)
			      : turned ? next_by_turn(worker, others, i)
				       : i;

		err = take_from(worker, at, 0, ret_message);
		asked |= 1u << at;
	}
	return err;
}

/*
 * Waits for a message. The worker sleeps at the first queue, and looks at the
 * others now and then.
 */
static int take(struct petal_worker *worker, uint64_t deadline_ns,
		struct petal_message *ret_message)
{
	unsigned others = count_others(&worker->options);
	uint64_t now_ns = 0;
	int err = 1;

	while (others > 0 && err == 1 && now_ns < deadline_ns) {
		err = take_any(worker, others, ret_message);
		now_ns = petal_clock_now_ns();
		if (err == 1 && now_ns < deadline_ns)
			err = take_from(worker, 0,
					earlier(deadline_ns,
						now_ns + OTHERS_NS),
					ret_message);
	}
	if (others > 0 && deadline_ns == 0)
		return take_any(worker, others, ret_message);
	return others > 0 ? err
			  : take_from(worker, 0, deadline_ns, ret_message);
}

/*
 * ---- traces ----
 *
 * A message without a trace costs only a look at message->trace.
 */

static void say_span(const struct petal_worker *worker,
		     const struct petal_message *message,
		     struct petal_span *span, int reason)
{
	if (message->trace == NULL || worker->options.say_span == NULL)
		return;
	petal_span_end(span, reason, petal_trace_now_ns());
	worker->options.say_span(worker->options.state, message->queue, span);
}

/*
 * Gives the trace to all results without one. The memory of the span is free
 * again after the batch was forwarded.
 */
static void pass_trace(struct petal_worker *worker,
		       const struct petal_span *span)
{
	const struct petal_batch *batch = &worker->batch;
	unsigned n = batch->count;
	unsigned first = n == 0 ? 0 : batch->outputs_end[n - 1];

	worker->spans[n] = *span;
	for (unsigned i = first; i < batch->outputs.count; i++) {
		struct petal_output *output = &worker->batch.outputs.list[i];

		if (output->trace != NULL)
			continue;
		output->trace = &worker->spans[n].trace;
		output->has_span = false;
	}
}

/* ---- forwarding ---- */

static struct petal_batch_way way_of(const struct petal_worker *worker)
{
	const struct petal_worker_options *options = &worker->options;

	return (struct petal_batch_way){
		.port = options->port,
		.self = options->port_self,
		.level = options->level,
		.deadline_ns = petal_clock_after_ns(
			petal_clock_now_ns(), options->forward_timeout_ns),
	};
}

/* Return: an error that ends the run, or 0. */
static int settle(struct petal_worker *worker, unsigned i)
{
	const struct petal_batch *batch = &worker->batch;
	int outcome = batch->outcomes[i];

	switch (outcome) {
	case 0:
		worker->counts.done++;
		worker->counts.outputs +=
			batch->outputs_end[i] -
			(i == 0 ? 0 : batch->outputs_end[i - 1]);
		return 0;
	case -ESTALE:
		worker->counts.stale++;
		return 0;
	case -ETIMEDOUT:
	case -PETAL_EUNKNOWN:
		worker->counts.unknown++;
		return 0;
	case -EAGAIN:
		worker->counts.full++;
		give_back(worker, &batch->messages[i], 0, outcome);
		return 0;
	default:
		worker->counts.refused++;
		give_back(worker, &batch->messages[i], 0, outcome);
		return outcome;
	}
}

/*
 * A port learns from takes which queues a worker serves. Until then, results would wait for room in
 * them. So the worker's first results for such a queue give it the next turn.
 */
static void note_fed(struct petal_worker *worker)
{
	const struct petal_outputs *outputs = &worker->batch.outputs;
	const struct petal_worker_options *options = &worker->options;
	unsigned others = options->shares[0] == 0 ? count_others(options) : 0;

	for (unsigned i = 1; i <= others; i++) {
		for (unsigned n = 0;
		     worker->waits[i] == UNASKED && n < outputs->count; n++) {
			if (outputs->list[n].queue == options->others[i - 1])
				worker->waits[i] = FED;
		}
	}
}

static int forward(struct petal_worker *worker)
{
	const struct petal_batch_way way = way_of(worker);
	int err = 0;

	if (worker->batch.count == 0)
		return 0;
	worker->counts.batches++;
	note_fed(worker);
	petal_batch_forward(&worker->batch, &way);
	for (unsigned i = 0; i < worker->batch.count; i++) {
		int fatal = settle(worker, i);

		say_span(worker, &worker->batch.messages[i], &worker->spans[i],
			 worker->batch.outcomes[i]);
		err = err == 0 ? fatal : err;
	}
	petal_batch_clear(&worker->batch);
	return err;
}

/* ---- working ---- */

/* Makes the results expire with their message. */
static void pass_time(struct petal_worker *worker,
		      const struct petal_message *message)
{
	const struct petal_batch *batch = &worker->batch;
	struct petal_output *output = worker->batch.outputs.list;
	struct petal_output *end = output + batch->outputs.count;
	uint64_t left_ns;

	if (message->lapse_ns == 0)
		return;
	left_ns = petal_message_left_ns(message, petal_clock_now_ns());
	output += batch->count == 0 ? 0 : batch->outputs_end[batch->count - 1];
	for (; output < end; output++) {
		if (output->outlives)
			continue;
		if (output->expires_ns == 0 || output->expires_ns > left_ns)
			output->expires_ns = left_ns;
	}
}

/*
 * Return: an error that ends the run, or 0. @ret_outcome: the last result of
 * behave.
 */
static int behave(struct petal_worker *worker,
		  const struct petal_message *message, int *ret_outcome)
{
	const struct petal_worker_options *options = &worker->options;
	struct petal_outputs *outputs = &worker->batch.outputs;
	struct petal_outputs_mark mark;
	int err = 0;

	do {
		mark = petal_outputs_mark(outputs);
		petal_outputs_allow(outputs, options->outputs_max,
				    options->output_bytes_max);
		*ret_outcome =
			options->behave(options->state, message, outputs);
		if (*ret_outcome != 0)
			petal_outputs_cut(outputs, mark);
		if (*ret_outcome == PETAL_WORKER_WORKS && err == 0)
			err = forward(worker);
	} while (*ret_outcome == PETAL_WORKER_WORKS);
	pass_time(worker, message);
	return err;
}

/*
 * Copies the bytes of a message behind the room for outputs. After the
 * acknowledgement, its bytes may be overwritten at any time, and so may its
 * trace.
 */
static int copy_in(struct petal_worker *worker, struct petal_message *message)
{
	const struct petal_worker_options *options = &worker->options;
	uint32_t at = options->memory_bytes - message->length;

	if (message->length > options->memory_bytes - options->output_bytes_max)
		return -EMSGSIZE;
	at -= at % 8;
	if (at < options->output_bytes_max)
		return -EMSGSIZE;
	if (message->length > 0)
		message->bytes = memcpy((uint8_t *)options->memory + at,
					message->bytes, message->length);
	return 0;
}

/* Puts the results of a message that is acknowledged already. */
static int put_outputs(struct petal_worker *worker,
		       const struct petal_message *message)
{
	struct petal_batch_way way = way_of(worker);
	struct petal_batch *batch = &worker->batch;
	int err;

	way.is_done = true;
	petal_batch_add(batch, message);
	petal_batch_forward(batch, &way);
	err = batch->outcomes[0];
	worker->counts.lost += err < 0;
	worker->counts.outputs += err < 0 ? 0 : batch->outputs.count;
	petal_batch_clear(batch);
	return err;
}

static int work_once(struct petal_worker *worker, struct petal_message *message,
		     struct petal_span *span)
{
	bool is_traced = message->trace != NULL;
	uint64_t done = worker->counts.done;
	int outcome, err = copy_in(worker, message);

	if (err < 0) {
		worker->counts.refused++;
		give_back(worker, message, 0, err);
		return err;
	}
	message->trace = NULL;
	petal_batch_add(&worker->batch, message);
	err = forward(worker);
	if (is_traced)
		message->trace = &span->trace;
	if (worker->counts.done == done) {
		say_span(worker, message, span, worker->batch.outcomes[0]);
		return err;
	}
	behave(worker, message, &outcome);
	worker->counts.lost += outcome != 0;
	if (is_traced)
		pass_trace(worker, span);
	err = put_outputs(worker, message);
	say_span(worker, message, span, outcome != 0 ? outcome : err);
	return err == -EAGAIN || err == -ETIMEDOUT || err == -PETAL_EUNKNOWN
		       ? 0
		       : err;
}

static int work(struct petal_worker *worker, uint64_t deadline_ns)
{
	const struct petal_worker_options *options = &worker->options;
	struct petal_message message;
	struct petal_span span;
	int err, outcome;

	err = take(worker, deadline_ns, &message);
	if (err != 0)
		return err;
	if (worker->batch.count == 0)
		worker->batch_end_ns = petal_clock_after_ns(
			petal_clock_now_ns(), options->batch_ns);
	worker->counts.taken++;
	worker->counts.redelivered += message.redelivered > 0;
	if (message.trace != NULL)
		petal_span_begin(message.trace, petal_trace_now_ns(), &span);
	if (options->once) {
		worker->batch_end_ns = 0;
		return work_once(worker, &message, &span);
	}
	err = behave(worker, &message, &outcome);
	if (outcome != 0) {
		worker->counts.failed++;
		say_span(worker, &message, &span, outcome);
		give_back(worker, &message, options->retry_ns, outcome);
		return err;
	}
	if (message.trace != NULL)
		pass_trace(worker, &span);
	petal_batch_add(&worker->batch, &message);
	/* This message may have ended the last worker. */
	if (options->fragile && message.redelivered > 0)
		worker->batch_end_ns = 0;
	return err;
}

static bool has_room(const struct petal_worker *worker)
{
	const struct petal_outputs *outputs = &worker->batch.outputs;

	return worker->batch.count < worker->options.batch &&
	       worker->options.outputs_max <=
		       PETAL_OUTPUTS_MAX - outputs->count &&
	       worker->options.output_bytes_max <=
		       outputs->memory_bytes - outputs->used_bytes;
}

int petal_worker_turn(struct petal_worker *worker, uint64_t deadline_ns)
{
	unsigned tries = 1;
	int err, fatal;

	err = work(worker, deadline_ns);
	if (err != 0)
		return err;
	while (err == 0 && tries++ < PETAL_BATCH_MAX && has_room(worker) &&
	       petal_clock_now_ns() < worker->batch_end_ns)
		err = work(worker, 0);
	/* Forward the finished messages, even if no more can be taken. */
	fatal = forward(worker);
	if (fatal < 0)
		return fatal;
	return err < 0 ? err : 0;
}

static int next_turn(void *worker, uint64_t deadline_ns)
{
	return petal_worker_turn(worker, deadline_ns);
}

int petal_worker_run(struct petal_worker *worker, const _Atomic bool *stop,
		     uint64_t deadline_ns)
{
	return petal_turns_run(next_turn, worker, stop, deadline_ns);
}
