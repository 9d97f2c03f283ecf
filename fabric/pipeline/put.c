/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal put: standard input into a queue, a message each line. A full ring is waited for as
 * long as messages are worked on, whatever that takes.
 */
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "actors/trace.h"
#include "fabric/pipeline/call.h"
#include "fabric/pipeline/input.h"
#include "fabric/pipeline/jam.h"
#include "fabric/pipeline/secrets.h"
#include "fabric/pipeline/teller.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/ring.h"
#include "fabric/sender.h"
#include "shm/clock.h"
#include "shm/error.h"

#define SLICE_NS \
	PETAL_S(1) /* of a wait: then we look who works, and at signals */

#define QUIET_MS \
	50 /* between two looks at messages in flight, while no input comes */

struct put {
	struct cli_call call;
	struct petal_sender sender;
	const char
		*dirs[CLI_PLAN_NODES_MAX]; /* which the sender looks at again */
	struct cli_teller teller;
	struct cli_secrets secrets; /* of the queue */
	bool is_unread;             /* some of the input, after an error */
	bool has_grown;             /* the input file, while it was read */
	uint64_t line; /* the first of the input that the sender has not, from 1 on */
	/* When something last went on, or a wait began, and what the queues had done by then. */
	uint64_t moved_ns;
	uint64_t done;
	uint64_t acknowledged;
	struct cli_jam jam;
	uint32_t length_max;       /* of the ring, when it was last open */
	char cause[CLI_WHY_BYTES]; /* of the wait that the command gave up, or "" */
};

/* What a primary has dropped since its epoch began, because its queue knew the ids. */
struct drops {
	json_int_t epoch; /* 0: nobody has told */
	json_int_t count;
	/* The messages that the queue "dead" has got, as this opening of the ring saw them. */
	uint64_t dead, session;
};

static struct put the_put;

/* They belong to what whoever started us is doing; or each begins a trace. */
static void begin_traces(struct cli_call *call)
{
	const char *text = getenv("TRACEPARENT");
	int err = text == NULL ? -EINVAL
			       : petal_trace_parse(text, &call->cause);

	/* Nobody is to trace it. */
	call->traced = err != 1;
	/* 8 bytes come whole: see getrandom(2). */
	if (getrandom(&call->trace_seed, sizeof(call->trace_seed), 0) < 0)
		call->trace_seed = petal_clock_realtime_ns();
}

static void trace_one(struct cli_call *call, struct petal_output *output,
		      struct petal_trace *own)
{
	output->trace = &call->cause;
	if (petal_trace_is_on(&call->cause))
		return;
	petal_trace_begin(call->trace_seed++, petal_clock_realtime_ns(), own);
	output->trace = own;
	output->has_span = true;
}

/* Patience. */

/* Whether messages are worked on: some are done since, or somebody has one. */
static bool is_worked_on(struct put *put)
{
	uint64_t before = put->done, held;

	if (put->sender.attached)
		cli_teller_jam(&put->teller,
			       cli_jam_look(&put->jam, &put->sender.ring));
	return put->sender.attached &&
	       cli_call_work(&put->sender.ring, &put->done, &held) == 0 &&
	       (held > 0 || put->done != before);
}

/* Whether to try again what has failed with @err. */
static bool is_worth_waiting(struct put *put, int err)
{
	uint64_t now_ns = petal_clock_now_ns();

	petal_store(&put->teller.done, put->sender.acknowledged, PETAL_RELAXED);
	petal_store(&put->teller.sent, put->sender.sent, PETAL_RELAXED);
	cli_teller_waits(&put->teller, err == -EAGAIN ? CLI_TELLER_ROOM
				       : err == -ETIMEDOUT
					       ? CLI_TELLER_ANSWER
					       : CLI_TELLER_NOTHING);
	if (err == 0 || put->acknowledged != put->sender.acknowledged ||
	    (err == -EAGAIN && is_worked_on(put)))
		put->moved_ns = now_ns;
	put->acknowledged = put->sender.acknowledged;
	if (err == -EAGAIN || err == -ETIMEDOUT)
		cli_teller_cause(&put->teller, put->cause);
	return (err == -EAGAIN || err == -ETIMEDOUT) &&
	       cli_teller_signal(&put->teller) == 0 &&
	       now_ns < put->moved_ns + CLI_CALL_PATIENCE_NS;
}

static int flush(struct put *put)
{
	int err;

	put->moved_ns = petal_clock_now_ns();
	if (put->call.until != NULL)
		cli_teller_waits(&put->teller, CLI_TELLER_OTHERS);
	do
		err = petal_sender_flush(&put->sender);
	while (is_worth_waiting(put, err));
	return err;
}

/*
 * Completes the messages in flight while no input comes, because the ring may not know later
 * whether it has them. Returns 1 while some are left; 0; or an error.
 */
static int look_after(struct put *put)
{
	int left = petal_sender_poll(&put->sender);

	if (left < 0 && left != -EAGAIN && left != -ETIMEDOUT)
		return left;
	/* The wait has no limit, because no line is held up. */
	is_worth_waiting(put, left <= 0                 ? left
			      : put->call.until == NULL ? -ETIMEDOUT
							: 0);
	return left != 0;
}

/* Opening. */

static enum petal_fate until_of(const struct cli_call *call)
{
	if (call->until == NULL)
		return PETAL_FATE_WAITS;
	return strcmp(call->until, "taken") == 0 ? PETAL_FATE_TAKEN
						 : PETAL_FATE_DONE;
}

static bool takes_ids(const struct cli_call *call,
		      const struct petal_ring *ring)
{
	const struct petal_queue_geometry *queue =
		&ring->log.geometry.queues[call->queue - 1];

	if (call->id == 0 || queue->known_ids > 0)
		return true;
	fprintf(stderr,
		"petal put: queue '%s' cannot use --id, because its ring was "
		"created without 'known_ids' in [queue %s]\n",
		queue->name, queue->name);
	return false;
}

/* Finds the queue, and opens its key and the sender. Returns the exit status, and says why. */
static int open_queue(struct put *put)
{
	struct petal_sender_options options = {
		.dirs = put->dirs,
		.dir_count = put->call.plan.dir_count,
		.ring = put->call.plan.ring,
		.level = put->call.level,
		.until = until_of(&put->call),
		.patience_ns = CLI_CALL_PATIENCE_NS,
	};
	struct petal_node node;
	struct petal_ring ring;
	int code = cli_call_find(&put->call, &node, &ring), err;

	if (code != 0)
		return code;
	code = takes_ids(&put->call, &ring) ? 0 : 1;
	err = cli_secrets_open(&put->call.plan, &ring, put->call.queue, NULL,
			       &put->secrets);
	if (err == 0)
		err = cli_secrets_identify(&put->secrets, put->call.sign);
	if (err < 0)
		code = cli_call_complain(
			&put->call, "cannot read the key of the queue", err);
	petal_ring_close(&ring);
	petal_node_detach(&node);
	if (code != 0)
		return code;
	cli_plan_dirs(&put->call.plan, put->dirs);
	err = petal_sender_open(&put->sender, &options);
	put->sender.options.patience_ns = SLICE_NS;
	return err < 0 ? cli_call_refused(&put->call, &put->sender.node, err)
		       : 0;
}

/* Goes on with the new ring of the same name, if no message depends on the deleted one. */
static bool opens_again(struct put *put)
{
	uint64_t count = put->sender.sent;
	int code;

	if (put->sender.acknowledged < count)
		return false;
	fprintf(stderr,
		"petal put: ring '%s' was deleted and created again: the next "
		"messages are for the new ring\n",
		put->call.plan.ring);
	petal_sender_close(&put->sender);
	put->sender = (struct petal_sender){ 0 };
	cli_secrets_close(&put->secrets);
	code = open_queue(put);
	put->sender.sent = put->sender.acknowledged = count;
	return code == 0;
}

/* Putting. */

/* A worker's output, and a dead letter, carry more than the message. */
static uint32_t longest(struct put *put)
{
	uint32_t most;

	if (put->sender.attached)
		put->length_max = petal_ring_length_max(&put->sender.ring);
	most = put->length_max;
	/* The ring may have grown since the room for a seal was made. */
	if (put->secrets.room != NULL && most > put->secrets.room_bytes)
		most = put->secrets.room_bytes;
	return most - 4096 - cli_secrets_bytes(&put->secrets, put->call.queue);
}

static void say_too_long(const struct put *put, uint32_t most)
{
	if (put->call.whole)
		fputs("petal put: the message", stderr);
	else
		fprintf(stderr, "petal put: line %" PRIu64, put->line);
	fprintf(stderr,
		" is longer than %" PRIu32 " bytes, the longest message that "
		"the ring takes\n",
		most);
}

static int try_one(struct put *put, const char *bytes, size_t length)
{
	struct cli_call *call = &put->call;
	const struct petal_pipeline_queue *queue =
		&call->plan.pipeline.queues[call->queue - 1];
	struct petal_output output = {
		.queue = call->queue,
		.length = (uint32_t)length,
		.bytes = bytes,
		.after_ns = call->delay_ms * PETAL_MS(1),
		.expires_ns = call->expire_ms > 0
				      ? call->expire_ms * PETAL_MS(1)
				      : queue->expires_ns,
		.key = call->key,
		.id = call->id,
	};
	struct petal_trace own;
	uint32_t most = longest(put);
	int err;

	if (length > most) {
		say_too_long(put, most);
		return -EMSGSIZE;
	}
	err = cli_secrets_seal(&put->secrets, &output);
	if (err < 0)
		return err;
	if (call->traced)
		trace_one(call, &output, &own);
	/* The input may have been silent for long. */
	put->moved_ns = petal_clock_now_ns();
	if (call->until != NULL &&
	    put->sender.sent - put->sender.acknowledged == PETAL_SENDER_WINDOW)
		cli_teller_waits(&put->teller, CLI_TELLER_OTHERS);
	do
		err = petal_sender_put(&put->sender, &output);
	while (is_worth_waiting(put, err));
	return err;
}

static int put_one(struct put *put, const char *bytes, size_t length)
{
	int err;

	do
		err = try_one(put, bytes, length);
	while (err == -EIDRM && opens_again(put));
	/* Messages of one input are told apart by their place in it. */
	put->call.id += put->call.id != 0;
	return err;
}

static int put_lines(struct put *put, struct cli_input *input)
{
	const char *line;
	size_t length;
	int err;

	while ((err = cli_input_line(input, &line, &length)) > 0) {
		if (err == CLI_INPUT_QUIET) {
			err = look_after(put);
			input->quiet_ms = err == 0 ? -1 : QUIET_MS;
		} else {
			err = length > 0 ? put_one(put, line, length) : 0;
			put->line += err == 0;
			input->quiet_ms = QUIET_MS;
		}
		if (err < 0)
			return err;
		/* After a resize, a line that was cut must not pass as a whole one. */
		input->most = longest(put);
	}
	put->is_unread = err < 0;
	put->has_grown = input->has_grown;
	return err;
}

static int put_whole(struct put *put, struct cli_input *input)
{
	const char *bytes;
	size_t length;
	int err = cli_input_whole(input, &bytes, &length);

	put->is_unread = err < 0;
	return err == 0 ? put_one(put, bytes, length) : err;
}

static int put_all(struct put *put)
{
	struct cli_input input;
	int err;

	cli_input_open(STDIN_FILENO, longest(put), &input);
	input.stop_fd = put->teller.stop_fd;
	input.raw = put->call.raw;
	err = put->call.whole ? put_whole(put, &input) : put_lines(put, &input);
	cli_input_close(&input);
	return err;
}

static void count_dead(struct put *put, struct drops *drops)
{
	uint32_t dead = petal_graph_dead(CLI_GRAPH(&put->call.plan.pipeline));
	uint64_t end_ns = petal_clock_now_ns() + PETAL_MS(500);
	struct petal_queue_counts counts[PETAL_LOG_QUEUES_MAX];
	struct petal_ring *ring = &put->sender.ring;
	struct petal_ring_depths depths;
	int err;

	/* A message is done a moment before its dead letter is in the queue. */
	while ((err = petal_ring_depths(ring, &depths, counts)) == 0 &&
	       put->sender.acknowledged > 0 &&
	       (depths.given >> dead & 1) == 0 && !petal_clock_has_come(end_ns))
		usleep(1000);
	if (err < 0)
		return;
	drops->dead = counts[dead - 1].enqueued;
	drops->session = ring->session;
}

static struct drops read_drops(struct put *put)
{
	struct drops drops = { .epoch = 0 };
	const char *name =
		put->call.plan.pipeline.queues[put->call.queue - 1].name;
	json_t *ring, *queue;
	const char *role;
	size_t i;

	if (put->sender.attached &&
	    put->sender.options.until == PETAL_FATE_DONE)
		count_dead(put, &drops);
	if (put->call.id == 0 || !put->sender.attached)
		return drops;
	ring = cli_ask_ring(&put->sender.node, put->call.plan.ring);
	role = json_string_value(json_object_get(ring, "role"));
	/* Only the primary counts. */
	if (role != NULL && strcmp(role, "primary") == 0)
		drops.epoch =
			json_integer_value(json_object_get(ring, "epoch"));
	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		const char *its =
			json_string_value(json_object_get(queue, "name"));

		if (its != NULL && strcmp(its, name) == 0)
			drops.count = json_integer_value(json_object_get(
				json_object_get(queue, "ids"), "dropped"));
	}
	json_decref(ring);
	return drops;
}

/* A later primary has counted from 0 on. What the one before it had counted is not known. */
static void say_sum(const struct put *put, struct drops before,
		    struct drops now)
{
	bool is_same = now.epoch == before.epoch;
	json_int_t dropped = now.count - (is_same ? before.count : 0);

	fprintf(stderr, "petal put: %" PRIu64 " message%s %s",
		put->sender.acknowledged,
		put->sender.acknowledged == 1 ? "" : "s", put->teller.what);
	if (now.session == before.session && now.dead > before.dead)
		fprintf(stderr,
			"; meanwhile the workers gave up %" PRIu64
			": see the queue 'dead'",
			now.dead - before.dead);
	if (before.epoch != 0 && now.epoch != 0 && dropped > 0)
		fprintf(stderr,
			"; meanwhile the queue dropped %s%" JSON_INTEGER_FORMAT
			" duplicates",
			is_same ? "" : "at least ", dropped);
	fputc('\n', stderr);
}

static void say_failure(const struct put *put, int err, bool is_cut,
			bool is_late)
{
	const char *reason =
		(err == -EAGAIN || err == -ETIMEDOUT) && put->cause[0] != '\0'
			? put->cause
		: err == -EIDRM  ? "the ring was deleted"
		: err != -EAGAIN ? petal_strerror(err)
		: put->jam.ready > 0
			? "the ring is full, and nobody takes messages"
			: "the ring has no room";
	char rest[64] = "the message was not put";

	if (!put->call.whole)
		snprintf(rest, sizeof(rest),
			 "the rest, from line %" PRIu64 " on, was not put",
			 put->line);
	if (is_late)
		fprintf(stderr,
			"petal put: some messages may be missing from the "
			"queue: %s; the last %" PRIu64
			" are not confirmed%s%s\n",
			reason, put->sender.sent - put->sender.acknowledged,
			is_cut ? ", and " : "", is_cut ? rest : "");
	else if (err == -ECANCELED || cli_teller_signal(&put->teller) != 0)
		fprintf(stderr, "petal put: interrupted: %s\n", rest);
	else if (err == -EILSEQ)
		fputs("petal put: the input is in UTF-16, expected UTF-8: convert "
		      "it by iconv -f UTF-16 -t UTF-8, or use --raw or --whole "
		      "for binary data\n",
		      stderr);
	else if (put->is_unread)
		cli_call_complain(&put->call, "cannot read standard input",
				  err);
	else if (err == -EAGAIN)
		fprintf(stderr, "petal put: %s: %s\n", reason, rest);
	else
		fprintf(stderr, "petal put: %s: %s\n", rest, reason);
}

/* What is under way counts, too, also when no more went in. */
static int send(struct put *put)
{
	struct drops before = read_drops(put);
	int err = put_all(put), late = flush(put);
	int signal = cli_teller_signal(&put->teller);
	bool is_cut = err < 0;

	err = is_cut ? err : late;
	cli_teller_close(&put->teller);
	if (put->sender.acknowledged > 0 || !put->is_unread || signal != 0)
		say_sum(put, before, read_drops(put));
	if (put->has_grown)
		fprintf(stderr,
			"petal put: the input file has grown meanwhile: the new "
			"lines, from line %" PRIu64 " on, were not put\n",
			put->line);
	if (err < 0)
		say_failure(put, err, is_cut, late < 0);
	return signal != 0 ? 128 + signal : err < 0 ? 1 : 0;
}

static int run(struct put *put)
{
	static char what[16];
	int code = open_queue(put), err;

	snprintf(what, sizeof(what), "%s%s",
		 put->call.until == NULL ? "at " : "",
		 put->call.until == NULL ? petal_level_name(put->call.level)
					 : put->call.until);
	put->line = 1;
	if (code == 0) {
		err = cli_teller_open(&put->teller, what, &put->call.plan,
				      put->sender.options.level);
		code = err < 0 ? cli_call_complain(&put->call, "cannot start",
						   err)
			       : send(put);
	}
	petal_sender_close(&put->sender);
	return code;
}

/* The command. */

/* Of what is dropped nobody could say what became of the first one. */
static bool until_is_good(const struct cli_call *call)
{
	if (call->until == NULL)
		return true;
	if (strcmp(call->until, "taken") != 0 &&
	    strcmp(call->until, "done") != 0)
		fprintf(stderr,
			"petal put: --until is '%s', expected taken or done\n",
			call->until);
	else if (call->id != 0)
		fputs("petal put: expected --until or --id, but not both, "
		      "because the queue may drop messages with an id\n",
		      stderr);
	else
		return true;
	return false;
}

static bool sign_is_good(const struct cli_call *call)
{
	bool has_signers = cli_plan_signers(&call->plan, call->queue) != NULL;

	if (has_signers == (call->sign != NULL))
		return true;
	fprintf(stderr, "petal put: queue '%s' has %s\n", call->queue_name,
		has_signers ? "signers, expected --sign KEYFILE"
			    : "no signers, expected no --sign");
	return false;
}

static void usage(FILE *to)
{
	fputs("Usage: petal put [--whole | --raw] [--delay MS] [--expire MS] [--key KEY]\n"
	      "                 [--id ID | --until taken|done] [--sign KEYFILE] [--trace]\n"
	      "                 FILE QUEUE\n\n"
	      "Puts each line of standard input that is not empty into a queue, "
	      "as one message.\n\n"
	      "  --whole      put the whole input as one message, and change no byte\n"
	      "  --raw        keep the carriage return of a CRLF, and a byte-order mark\n"
	      "  --delay MS   hand out the messages only after MS milliseconds\n"
	      "  --expire MS  drop each message that no worker has taken within MS milliseconds\n"
	      "  --key KEY    give all messages this key: workers handle messages with the same\n"
	      "               key one at a time, in order\n"
	      "  --id ID      give each message an id, made from ID and the line's number: the\n"
	      "               queue drops messages whose ids it remembers\n"
	      "  --until taken|done\n"
	      "               return only when workers have taken, or finished, all messages\n"
	      "  --sign KEYFILE\n"
	      "               sign the messages with this key, for a queue that has signers\n"
	      "  --trace      begin a trace for each message, or continue the trace in the\n"
	      "               environment variable TRACEPARENT\n",
	      to);
}

int cli_put(int argc, char **argv)
{
	struct cli_call *call = &the_put.call;
	const struct cli_option options[] = {
		{ "whole", .flag = &call->whole },
		{ "raw", .flag = &call->raw },
		{ "delay", .text = &call->given.delay },
		{ "expire", .text = &call->given.expire },
		{ "key", .text = &call->given.key },
		{ "id", .text = &call->given.id },
		{ "until", .text = &call->until },
		{ "sign", .text = &call->sign },
		{ "trace", .flag = &call->traced },
		{ 0 },
	};
	char error[PETAL_SETTINGS_ERROR_BYTES];
	int code = cli_call_read(argc, argv, options, usage, true, call);

	if (code >= 0)
		return code;
	if (call->queue == petal_graph_dead(CLI_GRAPH(&call->plan.pipeline))) {
		fputs("petal put: queue is 'dead', expected one that workers "
		      "take from\n",
		      stderr);
		return 2;
	}
	if (call->expire_ms > 0 && call->expire_ms <= call->delay_ms) {
		fputs("petal put: --expire is over before --delay, so nobody "
		      "would get the messages\n",
		      stderr);
		return 2;
	}
	if (!until_is_good(call) || !sign_is_good(call))
		return 2;
	if (cli_secrets_check(&call->plan, call->queue, error) < 0 ||
	    cli_secrets_check_sign(&call->plan, call->queue, call->sign,
				   error) < 0) {
		fprintf(stderr, "petal put: %s\n", error);
		return 2;
	}
	if (call->traced)
		begin_traces(call);
	code = run(&the_put);
	cli_secrets_close(&the_put.secrets);
	return code;
}
