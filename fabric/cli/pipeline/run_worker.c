/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal run-worker FILE NAME [SPANS]: one worker of a pipeline, started by petal run. It
 * takes a message, lets the worker's program work on it, and puts what that wrote; or,
 * as a route, hands it on. What it goes by is on the board (board.h); FILE is what people
 * see of it.
 */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "actors/deadletter.h"
#include "actors/route.h"
#include "actors/worker.h"
#include "fabric/cli/pipeline/board.h"
#include "fabric/cli/pipeline/crew.h"
#include "fabric/cli/pipeline/cycle.h"
#include "fabric/cli/pipeline/filter.h"
#include "fabric/cli/pipeline/link.h"
#include "fabric/cli/pipeline/object.h"
#include "fabric/cli/pipeline/plan.h"
#include "fabric/cli/pipeline/pulse.h"
#include "fabric/cli/pipeline/remains.h"
#include "fabric/cli/pipeline/secrets.h"
#include "fabric/cli/pipeline/serving.h"
#include "fabric/cli/pipeline/spans.h"
#include "fabric/program/cli.h"
#include "fabric/program/outlet.h"
#include "fabric/log/txn.h"
#include "shm/clock.h"
#include "shm/error.h"

#define FIND_NS PETAL_MS(500)
#define RUN_NS PETAL_S(1) /* so often we say that we still take messages */
/* A lease outlasts one try, and waiting for room after it. */
#define FORWARD_LEAST_NS PETAL_S(1)
/* Who has a message may be killed, or stopped, for other reasons than that. */
#define VAIN_TIMES 4u
#define OBJECT_NS PETAL_S(4) /* it may just be built anew */
#define PAUSE_NS \
	PETAL_MS(100)  /* between two looks at a full ring, or at signals */
#define PUT_BYTES 256u /* the most that a message needs beside its bytes */
#define BATCH 32u      /* of a program that stays */
#define BATCH_NS PETAL_MS(5) /* so long their acknowledgement may wait */
#define BATCH_BYTES (UINT32_C(1) << 20)
#define SCHEMA_SHOWN 32   /* bytes of one that is refused */
#define PARTS_BYTES 4096u /* what a record needs beside the messages */

struct hand {
	struct cli_link link;
	uint32_t length_max; /* of the ring, when the buffers were made */
	struct cli_board board;
	struct cli_plan plan;
	const char *section; /* the name of the worker */
	const struct petal_pipeline_worker *worker;
	const struct cli_plan_worker *program;
	struct cli_filter filter;
	bool works; /* the filter, on the message that we were given last */
	bool has_doubts; /* a surplus line has come after an answer */
	char name[CLI_FILTER_NAME_BYTES]; /* of the message in work */
	struct cli_object object;         /* in its place */
	struct cli_pulse pulse;
	struct cli_spans spans;
	struct petal_segment seen; /* of all workers: struct petal_secret_seen */
	struct cli_secrets secrets;
	uint32_t seals_bytes; /* the part of the outputs' memory that is for sealing */
	const struct petal_message *taken; /* as it is in the queue */
	struct petal_message message;      /* the same, unsealed */
	uint64_t forward_ns; /* how long its outcome may wait for room */
	/* In a cycle: the bytes that it may put before it looks at the ring's memory again. */
	int64_t credit;
	/* Bit n is for queue n + 1. */
	uint32_t asked; /* it has looked for messages there */
	uint32_t growing; /* the results of its last message from there were larger */
};

static petal_flag stop;

static void on_signal(int number)
{
	(void)number;
	atomic_store_explicit(&stop, true, memory_order_relaxed);
}

static int complain(const struct hand *hand, const char *what, int err)
{
	fprintf(stderr, "petal run: worker '%s': %s: %s\n", hand->worker->name,
		what, petal_strerror(err));
	return 1;
}

/* At most once: a message waits for room before it is worked on, too. */
static void expect(struct hand *hand, uint64_t within_ns)
{
	cli_pulse_expect(&hand->pulse,
			 within_ns +
				 (hand->program->once ? hand->forward_ns : 0));
}

/* What the program wrote. */

static int put_lines(uint32_t queue, const struct cli_filter_output *output,
		     struct petal_outputs *outputs)
{
	const uint8_t *at = output->bytes, *end = at + output->length;
	int err = 0;

	while (err == 0 && at < end) {
		const uint8_t *line_end = memchr(at, '\n', (size_t)(end - at));
		uint32_t length = (uint32_t)((line_end ? line_end : end) - at);

		if (length > 0)
			err = petal_outputs_put(outputs, queue, at, length);
		at += length + 1;
	}
	return err;
}

static int put_all(struct hand *hand, struct petal_outputs *outputs)
{
	int err = 0;

	for (unsigned i = 0; err == 0 && i < hand->worker->output_count; i++) {
		const struct cli_filter_output *output =
			&hand->filter.outputs[i];

		if (hand->program->lines)
			err = put_lines(hand->worker->outputs[i], output,
					outputs);
		else if (output->length > 0)
			err = petal_outputs_put(outputs,
						hand->worker->outputs[i],
						output->bytes, output->length);
	}
	return err;
}

/*
 * What does not say when it expires does so as its queue says; and with the message that it
 * comes of, while somebody is to work on it. At the end lie results, which wait.
 */
static void let_expire(const struct hand *hand, struct petal_outputs *outputs,
		       unsigned first)
{
	const struct cli_pipeline *pipeline = &hand->plan.pipeline;

	for (unsigned i = first; i < outputs->count; i++) {
		struct petal_output *output = &outputs->list[i];

		if (output->queue > pipeline->queue_count)
			continue;
		if (output->expires_ns == 0)
			output->expires_ns =
				pipeline->queues[output->queue - 1].expires_ns;
		output->outlives |=
			!petal_graph_stays(CLI_GRAPH(pipeline), output->queue);
	}
}

/*
 * The program may want to know what it has seen before. The environment has these very
 * bytes: setenv() would keep each text for ever.
 */
static void tell(const struct hand *hand, const struct petal_message *message)
{
	static char name[16 + sizeof(hand->name)], try[32];

	snprintf(name, sizeof(name), "PETAL_MESSAGE=%s", hand->name);
	snprintf(try, sizeof(try), "PETAL_TRY=%" PRIu32,
		 message->redelivered + 1);
	putenv(name);
	putenv(try);
}

/* How long somebody waits for what it does, if that has an end. */
static void tell_left(const struct petal_message *message)
{
	static char left[40];
	uint64_t left_ns = petal_message_left_ns(message, petal_clock_now_ns());

	snprintf(left, sizeof(left), "PETAL_LEFT_MS=%" PRIu64,
		 left_ns / PETAL_MS(1));
	if (left_ns == 0)
		unsetenv("PETAL_LEFT_MS");
	else
		putenv(left);
}

static void tell_trace(const struct petal_message *message)
{
	static char trace[12 + PETAL_TRACE_TEXT_BYTES] = "TRACEPARENT=";

	unsetenv("TRACEPARENT");
	if (message->trace == NULL)
		return;
	petal_trace_text(message->trace, strchr(trace, '=') + 1);
	putenv(trace);
}

/* A program that stays has the environment of its first message, so it gets no name. */
static void tell_originator(const struct hand *hand)
{
	static char text[32 + PETAL_SECRET_NAME_BYTES];
	const char *name = hand->secrets.origin.name;

	if (name[0] == '\0' || hand->program->kept) {
		unsetenv("PETAL_ORIGINATOR");
		return;
	}
	snprintf(text, sizeof(text), "PETAL_ORIGINATOR=%s", name);
	putenv(text);
}

/* Sealed as it was, because the dead letters lie where all messages do. */
static int give_up(struct hand *hand, const char *reason,
		   struct petal_outputs *outputs)
{
	const struct petal_message *message = hand->taken;

	cli_secrets_forget(&hand->secrets, message);
	fprintf(stderr,
		"petal run: worker '%s': message %s is given up after %" PRIu32
		" tries: %s\n",
		hand->worker->name, hand->name, message->redelivered + 1,
		reason);
	return petal_deadletter_put(
		outputs, petal_graph_dead(CLI_GRAPH(&hand->plan.pipeline)),
		message, petal_clock_realtime_ns(), reason);
}

/* What stands there may be anything, and is for a terminal. */
static int refuse(struct hand *hand, const struct petal_message *message,
		  struct petal_outputs *outputs)
{
	char reason[PETAL_DEADLETTER_REASON_BYTES];
	const char *schema;
	uint32_t length =
		petal_route_word(message->bytes, message->length, 1, &schema);

	if (cli_plan_key(&hand->plan, message->queue) != NULL)
		return give_up(hand, "its schema is not accepted", outputs);
	snprintf(reason, sizeof(reason), "schema '%.*s' is not accepted",
		 length < SCHEMA_SHOWN ? (int)length : SCHEMA_SHOWN, schema);
	for (char *c = reason; *c != '\0'; c++) {
		if (!isprint((unsigned char)*c))
			*c = '?';
	}
	return give_up(hand, reason, outputs);
}

/* As it is, with its key. */
static int hand_on(struct hand *hand, const struct petal_message *message,
		   struct petal_outputs *outputs)
{
	uint32_t queue = petal_graph_route(CLI_GRAPH(&hand->plan.pipeline),
					   hand->worker, message->bytes,
					   message->length, message->key);
	int err;

	if (queue == 0)
		return refuse(hand, message, outputs);
	err = petal_outputs_pass(outputs, queue, message->bytes,
				 message->length);
	if (err == 0)
		petal_outputs_last(outputs)->key = message->key;
	return err;
}

static void say_surplus(struct hand *hand)
{
	const char *worker = hand->worker->name;

	if (hand->filter.surplus == CLI_FILTER_SURPLUS_NONE)
		return;
	if (hand->filter.surplus == CLI_FILTER_SURPLUS_EARLY)
		fprintf(stderr,
			"petal run: worker '%s': its program wrote a line "
			"before it read a message, and the line is dropped; "
			"with 'kept = named', standard output is only a log\n",
			worker);
	else
		fprintf(stderr,
			"petal run: worker '%s': its program wrote a surplus "
			"line, and is started again; %s\n",
			worker,
			hand->program->kept == CLI_FILTER_KEPT_NAMED
				? "its last result may be incomplete"
				: "earlier messages may have got wrong "
				  "results, which 'kept = named' prevents");
	hand->has_doubts |= hand->filter.surplus == CLI_FILTER_SURPLUS_LATE;
	hand->filter.surplus = CLI_FILTER_SURPLUS_NONE;
}

/* As cli_filter_wait(); or the program cannot be started here. */
static int run_filter(struct hand *hand, const struct petal_message *message)
{
	uint64_t until_ns = PETAL_CLOCK_NEVER;
	int err = 0;

	if (!hand->works) {
		until_ns = petal_clock_after_ns(petal_clock_now_ns(), BATCH_NS);
		if (hand->program->kept != CLI_FILTER_KEPT_NAMED)
			tell(hand, message);
		if (!hand->program->kept) {
			tell_left(message);
			tell_trace(message);
		}
		err = cli_filter_begin(&hand->filter, hand->name,
				       message->bytes, message->length);
	}
	if (err == 0)
		err = cli_filter_wait(&hand->filter, until_ns);
	hand->works = err == CLI_FILTER_WORKS;
	say_surplus(hand);
	return err;
}

/* Of one try. */
struct failure {
	int err;            /* for who tries it next */
	const char *reason; /* for people */
};

/* The usual causes if a kept program has been silent since its start. */
static const char *advise_kept(const struct cli_filter *filter)
{
	if (filter->has_answered)
		return "";
	return filter->options.kept == CLI_FILTER_KEPT_NAMED
		       ? "; its start counts for this time, and it must "
			 "write each answer to descriptor 3, and flush it"
		       : "; its start counts for this time, and it must flush each answer";
}

/*
 * 0; 1 when it failed, as @ret_failure says; CLI_FILTER_WORKS; or the program cannot be
 * started here.
 */
static int work_on(struct hand *hand, const struct petal_message *message,
		   struct petal_outputs *outputs, struct failure *ret_failure)
{
	int err;

	if (hand->object.handle != NULL) {
		err = cli_object_run(&hand->object, message, outputs);
		*ret_failure = (struct failure){ err, petal_strerror(err) };
		return err < 0;
	}
	err = run_filter(hand, message);
	*ret_failure = err < 0 ? (struct failure){ err, petal_strerror(err) }
			       : (struct failure){ hand->filter.err,
						   hand->filter.reason };
	if (err < 0)
		complain(hand, "cannot start its program", err);
	if (err == 1 && hand->program->kept && hand->filter.err == -ETIMEDOUT)
		fprintf(stderr,
			"petal run: worker '%s': its program took longer than "
			"'timeout_ms', and is started again%s\n",
			hand->worker->name, advise_kept(&hand->filter));
	if (err != 0 || put_all(hand, outputs) == 0)
		return err;
	*ret_failure = (struct failure){
		-EMSGSIZE, "wrote more than 256 messages, or too many bytes"
	};
	return 1;
}

/* Who leaves is about to be told to end. What is acknowledged already comes to nobody else. */
static bool is_for_others(const struct hand *hand,
			  const struct petal_message *message)
{
	return hand->worker->leaves && !hand->program->once &&
	       petal_graph_stays(CLI_GRAPH(&hand->plan.pipeline),
				 message->queue);
}

/*
 * Whoever runs a command in another process does not die of a message: somebody killed
 * it. So that is not held against the message, but where it was worked on in place.
 */
static unsigned deaths_of(const struct hand *hand,
			  const struct petal_message *message)
{
	return hand->object.handle == NULL ? 0 : message->ends.alone;
}

static int attempt(struct hand *hand, const struct petal_message *message,
		   struct petal_outputs *outputs)
{
	struct petal_outputs_mark mark = petal_outputs_mark(outputs);
	struct failure failure;
	int err = work_on(hand, message, outputs, &failure);

	if (hand->works)
		return PETAL_WORKER_WORKS;
	/* What is acknowledged already would be lost with what this worker lacks. */
	if (err == 0 || (err < 0 && !hand->program->once))
		return err;
	petal_outputs_cut(outputs, mark);
	return message->ends.returned + deaths_of(hand, message) + 1 >=
			       hand->worker->tries
		       ? give_up(hand, failure.reason, outputs)
		       : failure.err;
}

/* Another file of keys or signers may be on its way to this host. All else stays as it is. */
static int refuse_sealed(struct hand *hand, int err,
			 struct petal_outputs *outputs)
{
	return (err == -ENOKEY || err == -EACCES) &&
			       hand->taken->ends.returned + 1u <
				       hand->worker->tries
		       ? err
		       : give_up(hand, petal_secret_reason(err), outputs);
}

/* petal run may have numbered the queues by a deleted ring of this name. */
static void follow_plan(struct hand *hand)
{
	const uint64_t count = hand->board.count;

	cli_board_read(&hand->board, hand->section, &hand->plan);
	if (hand->board.count != count)
		cli_plan_arrange(&hand->plan, hand->link.look.queues,
				 hand->link.look.queue_count);
}

static int handle(struct hand *hand, struct petal_message *message,
		  struct petal_outputs *outputs)
{
	int err;

	expect(hand, hand->worker->timeout_ns + hand->forward_ns);
	if (hand->works)
		return attempt(hand, message, outputs);
	*message = *hand->taken;
	snprintf(hand->name, sizeof(hand->name), "%s",
		 petal_client_port_message(hand->link.client, message)->name);
	if (deaths_of(hand, message) >= hand->worker->tries ||
	    (unsigned)message->ends.died + message->ends.late >=
		    VAIN_TIMES * hand->worker->tries)
		return give_up(hand,
			       "its workers died, or kept it for longer than "
			       "their lease",
			       outputs);
	/* Its last worker was killed, but what that one's program has started was not. */
	if (message->ends.last[0].kind == PETAL_END_DIED &&
	    hand->program->command[0] != '\0')
		cli_remains_end(CLI_REMAINS_DEAD, 0);
	follow_plan(hand);
	err = cli_secrets_unseal(&hand->secrets, message);
	if (err < 0)
		return refuse_sealed(hand, err, outputs);
	if (hand->secrets.room != NULL)
		tell_originator(hand);
	if (hand->worker->accepts[0] != '\0' &&
	    !petal_route_accepts(hand->worker->accepts, message->bytes,
				 message->length))
		return is_for_others(hand, message)
			       ? -EAGAIN
			       : refuse(hand, message, outputs);
	if (hand->worker->is_route)
		return hand_on(hand, message, outputs);
	return attempt(hand, message, outputs);
}

/* Whether one record holds the results. Traces are left out if they do not fit. */
static bool fits_record(const struct hand *hand,
			const struct petal_outputs *outputs, unsigned first)
{
	struct petal_output bare[PETAL_OUTPUTS_MAX];
	unsigned count = outputs->count - first;
	uint32_t bytes;

	for (unsigned i = 0; i < count; i++) {
		bare[i] = outputs->list[first + i];
		bare[i].trace = NULL;
	}
	return petal_txn_bytes(!hand->program->once, bare, count, &bytes) ==
		       0 &&
	       bytes <= hand->link.look.record_max;
}

/* A dead letter has the key in its head, and must not wait behind other letters. */
static void keep_key(const struct hand *hand, struct petal_outputs *outputs,
		     unsigned first)
{
	uint32_t dead = petal_graph_dead(CLI_GRAPH(&hand->plan.pipeline));

	for (unsigned i = first; i < outputs->count; i++) {
		if (outputs->list[i].key == 0 && outputs->list[i].queue != dead)
			outputs->list[i].key = hand->taken->key;
	}
}

/* Results that can never be put would come again for ever, and hold up their queue. */
static int finish(struct hand *hand, struct petal_outputs *outputs,
		  struct petal_outputs_mark mark)
{
	const char *reason = NULL;
	int err;

	let_expire(hand, outputs, mark.count);
	if (!hand->program->drops_key)
		keep_key(hand, outputs, mark.count);
	err = cli_secrets_seal_all(&hand->secrets, outputs, mark.count);
	if (err == -ENOKEY)
		reason =
			"its results need a signature, and the worker lacks 'sign'";
	else if (err < 0)
		reason = "its results are too long to be sealed";
	else if (!fits_record(hand, outputs, mark.count))
		reason = "its results are longer than a record of the ring";
	if (reason == NULL)
		return 0;
	petal_outputs_cut(outputs, mark);
	err = give_up(hand, reason, outputs);
	let_expire(hand, outputs, mark.count);
	return err;
}

static int behave(void *state, const struct petal_message *message,
		  struct petal_outputs *outputs)
{
	struct hand *hand = state;
	struct petal_outputs_mark mark = petal_outputs_mark(outputs);
	uint32_t bit = UINT32_C(1) << (message->queue - 1);
	int64_t put_bytes = 0;
	int err;

	cli_pulse_begin(&hand->pulse);
	hand->taken = message;
	outputs->bytes_limit -= hand->seals_bytes;
	err = handle(hand, &hand->message, outputs);
	outputs->bytes_limit += hand->seals_bytes;
	if (err == 0)
		err = finish(hand, outputs, mark);
	for (unsigned i = mark.count; i < outputs->count; i++)
		put_bytes += (int64_t)outputs->list[i].length + PUT_BYTES;
	hand->credit -= put_bytes;
	hand->growing &= ~bit;
	if (put_bytes > (int64_t)message->length + PUT_BYTES)
		hand->growing |= bit;
	if (err < 0)
		cli_secrets_forget(&hand->secrets, message);
	cli_pulse_end(&hand->pulse, err == 0);
	return err;
}

static void say_span(void *state, uint32_t queue, const struct petal_span *span)
{
	struct hand *hand = state;

	cli_spans_add(&hand->spans, hand->plan.pipeline.queues[queue - 1].name,
		      span);
}

/* The ring. */

static bool is_stopped(void)
{
	return atomic_load_explicit(&stop, memory_order_relaxed);
}

static int refuse_ring(const struct hand *hand, const char *why, int err)
{
	fprintf(stderr, "petal run: worker '%s': cannot use the ring: %s\n",
		hand->worker->name, why);
	return err;
}

/* Waits for any time, while petal run says why. Returns -ETIMEDOUT if the worker is to end. */
static int find(struct hand *hand)
{
	/* Each petald may be stopped, and is asked for the name of the ring. */
	uint64_t most_ns = FIND_NS +
			   4 * hand->plan.dir_count * PETAL_NODE_REQUEST_NS +
			   RUN_NS;
	bool is_said = false;
	int err;

	hand->link.plan = &hand->plan;
	hand->link.is_brief = hand->link.is_lenient = true;
	/* Its results have no lease that would keep them from being put twice. */
	hand->link.flags = hand->program->once ? PETAL_CLIENT_ONCE : 0;
	do {
		if (is_stopped())
			return -ETIMEDOUT;
		cli_pulse_expect(&hand->pulse, most_ns);
		err = cli_link_find(&hand->link,
				    petal_clock_now_ns() + FIND_NS);
		/* petal run has its own opening, so it does not notice this. */
		if (err == -EUSERS && !is_said)
			fprintf(stderr,
				"petal run: worker '%s' waits: %s; more programs need "
				"'clients' in petald.conf(5)\n",
				hand->worker->name, hand->link.why);
		is_said |= err == -EUSERS;
	} while (err == -ETIMEDOUT || err == -ENOENT || err == -EUSERS);
	if (err == -ENODATA || err == -ENOTUNIQ)
		cli_link_say_other(&hand->link);
	else if (err < 0)
		refuse_ring(hand, hand->link.why, err);
	else
		hand->length_max = petal_client_length_max(hand->link.client);
	return err;
}

static unsigned place_of(const struct hand *hand)
{
	return (unsigned)(hand->worker - hand->plan.pipeline.workers);
}

/* Whether a worker that closes a cycle must leave the messages of a queue alone: see cycle.h. */
static bool pauses(struct hand *hand, uint32_t queue)
{
	const struct cli_look *look = &hand->link.look;
	int err;

	if (!hand->plan.pipeline.cycles[place_of(hand)] || hand->credit > 0 ||
	    (hand->growing >> (queue - 1) & 1) == 0)
		return false;
	err = cli_link_look(&hand->link, petal_clock_now_ns() + PAUSE_NS);
	if (err < 0)
		return err == -ETIMEDOUT;
	if (cli_cycle_pauses(look->used_bytes, look->data_bytes))
		return true;
	hand->credit = (int64_t)(look->data_bytes / 16 / hand->worker->most);
	return false;
}

static bool feeds(const struct petal_pipeline_worker *worker, uint32_t queue)
{
	for (unsigned i = 0; i < worker->output_count; i++) {
		if (worker->outputs[i] == queue)
			return true;
	}
	return false;
}

/*
 * The client learns from takes which queues its thread serves, and until then lets results wait for
 * room there. So a worker first looks at the queues that it feeds itself.
 */
static bool postpones(struct hand *hand, uint32_t queue)
{
	const struct petal_pipeline_worker *worker = hand->worker;

	for (unsigned i = 0; i < worker->input_count; i++) {
		if ((hand->asked >> (worker->inputs[i] - 1) & 1) == 0 &&
		    feeds(worker, worker->inputs[i]) && !feeds(worker, queue))
			return true;
	}
	hand->asked |= UINT32_C(1) << (queue - 1);
	return false;
}

static int release(void *self, const struct petal_message *message,
		   uint64_t after_ns, int reason)
{
	return petal_client_port.release(((struct hand *)self)->link.client,
					 message, after_ns, reason);
}

/* At most once: until it takes the next message, it works on what no queue shows any more. */
static int take(void *self, uint32_t queue, uint64_t deadline_ns,
		struct petal_message *ret_message)
{
	const struct timespec pause = petal_clock_timespec(PAUSE_NS);
	struct hand *hand = self;
	int err;

	if (hand->program->once)
		cli_board_say_busy(&hand->board, place_of(hand), false);
	if (pauses(hand, queue)) {
		if (deadline_ns != 0)
			nanosleep(&pause, NULL);
		return 1;
	}
	if (postpones(hand, queue))
		return 1;
	err = petal_client_port.take(hand->link.client, queue, deadline_ns,
				     ret_message);
	if (err >= 0 &&
	    petal_client_length_max(hand->link.client) != hand->length_max) {
		if (err == 0)
			release(hand, ret_message, 0, 0);
		return -EREMCHG;
	}
	if (err == 0 && hand->program->once)
		cli_board_say_busy(&hand->board, place_of(hand), true);
	return err;
}

/*
 * The deadline may be days away, so SIGTERM ends the wait, and the messages come again. With
 * at-most-once they would be lost, so the signal has to wait.
 */
static int forward(void *self, const struct petal_message *inputs,
		   unsigned input_count, const struct petal_output *outputs,
		   unsigned output_count, enum petal_level level,
		   uint64_t deadline_ns)
{
	struct hand *hand = self;
	sigset_t term;
	int err;

	sigemptyset(&term);
	sigaddset(&term, SIGTERM);
	if (hand->program->once)
		pthread_sigmask(SIG_BLOCK, &term, NULL);
	else if (is_stopped() &&
		 petal_client_waits(hand->link.client) == -ETIMEDOUT)
		deadline_ns = petal_clock_now_ns() + RUN_NS;
	err = petal_client_port.forward(hand->link.client, inputs, input_count,
					outputs, output_count, level,
					deadline_ns);
	if (hand->program->once)
		pthread_sigmask(SIG_UNBLOCK, &term, NULL);
	return err == -ENODATA ? -PETAL_EUNKNOWN : err;
}

static int take_messages(struct hand *hand, struct petal_worker *worker)
{
	int err = 1;

	while (err == 1) {
		uint64_t lost = worker->counts.lost;

		expect(hand, RUN_NS);
		err = petal_worker_run(worker, &stop,
				       petal_clock_now_ns() + RUN_NS);
		cli_filter_idle(&hand->filter);
		say_surplus(hand);
		lost = worker->counts.lost - lost;
		if (lost > 0)
			fprintf(stderr,
				"petal run: worker '%s': the results of "
				"%" PRIu64 " messages could not be put, and "
				"are lost\n",
				hand->worker->name, lost);
	}
	return err;
}

static int work(struct hand *hand, struct petal_worker_options *options)
{
	static struct petal_worker worker;
	int err = petal_worker_init(&worker, options);

	if (err == 0)
		err = take_messages(hand, &worker);
	if (err == -EACCES || err == -EPERM)
		return refuse_ring(hand, petal_client_why(hand->link.client),
				   err);
	/* The next process waits for the ring, and has buffers that fit its new size. */
	return err == -EREMCHG || err == -EUSERS || cli_link_is_gone(err) ? 0
									  : err;
}

static int open_object(struct hand *hand)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(100));
	uint64_t end_ns = petal_clock_now_ns() + OBJECT_NS;
	const char *why;
	int err;

	while ((err = cli_object_open(hand->program->object, hand->worker,
				      &hand->object, &why)) < 0 &&
	       petal_clock_now_ns() < end_ns &&
	       !atomic_load_explicit(&stop, memory_order_relaxed)) {
		cli_object_close(&hand->object);
		nanosleep(&pause, NULL);
	}
	if (err < 0)
		fprintf(stderr, "petal run: worker '%s': %s\n",
			hand->worker->name, why);
	return err;
}

static int open_filter(struct hand *hand)
{
	const struct cli_filter_options options = {
		.command = hand->program->command,
		.kept = hand->program->kept,
		.output_count =
			hand->program->kept ? 1 : hand->worker->output_count,
		.bytes_max = hand->length_max - PARTS_BYTES,
		.timeout_ns = hand->worker->timeout_ns,
	};

	cli_remains_watch();
	return cli_filter_open(&options, &hand->filter);
}

static uint64_t forward_ns(const struct hand *hand)
{
	uint64_t least_ns = PETAL_CLOCK_NEVER;

	for (unsigned i = 0; i < hand->worker->input_count; i++) {
		uint32_t queue = hand->worker->inputs[i];
		uint64_t lease_ns =
			hand->plan.pipeline.queues[queue - 1].lease_ns;

		if (lease_ns < least_ns)
			least_ns = lease_ns;
	}
	least_ns = (least_ns - hand->worker->timeout_ns) / 2;
	return least_ns > FORWARD_LEAST_NS ? least_ns : FORWARD_LEAST_NS;
}

static int run(struct hand *hand)
{
	bool is_object = hand->program->object[0] != '\0';
	bool stays = hand->program->command[0] == '\0' || hand->program->kept;
	static const struct petal_port port = { .take = take,
						.forward = forward,
						.release = release };
	struct petal_worker_options options = {
		.port = &port,
		.port_self = hand,
		.behave = behave,
		.state = hand,
		.say_span = hand->spans.fd < 0 ? NULL : say_span,
		.batch = stays ? BATCH : 1,
		.batch_ns = BATCH_NS,
		.fragile = is_object,
		.once = hand->program->once,
		.forward_timeout_ns = hand->forward_ns,
		.retry_ns = hand->worker->retry_ns,
		.outputs_max = hand->program->lines
				       ? PETAL_OUTPUTS_MAX
				       : PETAL_PIPELINE_OUTPUTS_MAX,
	};
	int err = find(hand);

	/* Only now do the queues have the numbers of this ring. */
	options.queue = hand->worker->inputs[0];
	options.level = cli_plan_worker_level(&hand->plan, place_of(hand));
	for (unsigned i = 1; i < hand->worker->input_count; i++)
		options.others[i - 1] = hand->worker->inputs[i];
	for (unsigned i = 0; i < hand->worker->input_count; i++)
		options.shares[i] = hand->worker->input_shares[i];
	if (err < 0)
		return err != -ETIMEDOUT;
	err = cli_secrets_open(&hand->link, CLI_SECRETS_ALL,
			       hand->seen.base == NULL
				       ? NULL
				       : petal_segment_body(&hand->seen),
			       &hand->secrets);
	if (err == 0)
		err = cli_secrets_identify(&hand->secrets, hand->program->sign);
	if (err < 0) {
		cli_secrets_close(&hand->secrets);
		return complain(hand, "cannot read the keys of its queues",
				err);
	}
	hand->seals_bytes = cli_secrets_seals_bytes(&hand->secrets);
	options.output_bytes_max =
		hand->length_max + PARTS_BYTES + hand->seals_bytes;
	options.memory_bytes = options.output_bytes_max + BATCH_BYTES;
	if (options.once) {
		options.memory_bytes += options.output_bytes_max;
	}
	options.memory = malloc(options.memory_bytes);
	err = options.memory == NULL   ? -ENOMEM
	      : hand->worker->is_route ? 0
	      : is_object              ? open_object(hand)
				       : open_filter(hand);
	if (is_object)
		options.outputs_max = hand->object.outputs_max;
	if (err == 0)
		err = work(hand, &options);
	cli_object_close(&hand->object);
	cli_filter_close(&hand->filter);
	cli_secrets_close(&hand->secrets);
	free(options.memory);
	return err < 0 ? complain(hand, "cannot go on", err) : 0;
}

/* Only a plan with keys comes with it. */
static int attach_seen(struct hand *hand)
{
	int err = 0;

	for (uint32_t i = 1; i <= hand->plan.pipeline.queue_count; i++) {
		if (cli_plan_key(&hand->plan, i) == NULL)
			continue;
		err = petal_segment_attach(CLI_SECRETS_FD, true, &hand->seen);
		close(CLI_SECRETS_FD);
		break;
	}
	return err;
}

static bool serves(const struct cli_plan *plan, const char *name)
{
	for (unsigned i = 0; i < plan->pipeline.worker_count; i++) {
		if (strcmp(plan->pipeline.workers[i].name, name) == 0)
			return plan->pipeline.serves[i];
	}
	return false;
}

static int run_server(const struct hand *hand)
{
	sigset_t term;
	int err;

	sigemptyset(&term);
	sigaddset(&term, SIGTERM);
	pthread_sigmask(SIG_BLOCK, &term, NULL);
	if (is_stopped())
		return 0;
	err = cli_serving_run(&hand->plan, &hand->board, hand->worker,
			      hand->program->command);
	return err < 0 ? complain(hand, "cannot start its program", err) : err;
}

int cli_run_worker(int argc, char **argv)
{
	static struct hand hand;
	struct sigaction action = { .sa_handler = on_signal };
	char dir[PATH_MAX];
	int err;

	sigaction(SIGTERM, &action, NULL);
	signal(SIGINT, SIG_IGN);
	signal(SIGPIPE, SIG_IGN);
	/* What petal run itself belongs to is not what its messages do. */
	unsetenv("TRACEPARENT");
	unsetenv("PETAL_ORIGINATOR");
	unsetenv("PETAL_MESSAGE");
	unsetenv("PETAL_TRY");
	if (argc != 3 && argc != 4)
		return 2;
	err = cli_board_attach(CLI_BOARD_FD, &hand.board);
	if (err == 0)
		cli_board_read(&hand.board, argv[2], &hand.plan);
	if (err == 0 && !serves(&hand.plan, argv[2])) {
		petal_outlet_open("petal run: a worker");
		err = cli_pulse_start(&hand.pulse);
		if (err == 0)
			err = attach_seen(&hand);
	}
	if (err < 0) {
		fprintf(stderr,
			"petal run: worker '%s': cannot read the pipeline "
			"from petal run: %s\n",
			argv[2], petal_strerror(err));
		return 2;
	}
	for (unsigned i = 0; i < hand.plan.pipeline.worker_count; i++) {
		if (strcmp(hand.plan.pipeline.workers[i].name, argv[2]) != 0)
			continue;
		hand.worker = &hand.plan.pipeline.workers[i];
		err = cli_spans_open(argc == 4 ? argv[3] : NULL,
				     hand.worker->name, &hand.spans);
		if (err < 0)
			complain(&hand, argv[3], err);
		/* A command is looked for where the file is. */
		strcpy(dir, hand.plan.path);
		if (chdir(dirname(dir)) < 0)
			return complain(&hand, hand.plan.path, -errno);
		hand.section = argv[2];
		hand.program = &hand.plan.workers[i];
		if (CPU_COUNT(&hand.program->cpus) > 0 &&
		    sched_setaffinity(0, sizeof(hand.program->cpus),
				      &hand.program->cpus) < 0)
			return complain(&hand,
					"cannot run on the CPUs of "
					"'cpus'",
					-errno);
		if (hand.plan.pipeline.serves[i])
			return run_server(&hand);
		hand.forward_ns = forward_ns(&hand);
		err = run(&hand);
		cli_link_close(&hand.link);
		cli_spans_close(&hand.spans);
		return hand.has_doubts ? CLI_CREW_DOUBTS : err;
	}
	return 2;
}
