/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal put: standard input into a queue, a message each line. A full ring is waited for as
 * long as messages are worked on, whatever that takes.
 */
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <unistd.h>

#include "actors/trace.h"
#include "fabric/cli/pipeline/call.h"
#include "fabric/cli/queue/input.h"
#include "fabric/cli/pipeline/jam.h"
#include "fabric/cli/queue/progress.h"
#include "fabric/cli/pipeline/secrets.h"
#include "fabric/cli/queue/reporter.h"
#include "fabric/cli/queue/window.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define ASK_NS PETAL_S(2)
#define SLICE_NS \
	PETAL_MS(200)         /* of a wait; then the command looks at signals */
#define LOOK_NS PETAL_MS(500) /* between two looks at a full ring */
#define GRACE_NS PETAL_S(1)   /* for the messages under way, after a signal */
/* With --id, the progress is saved after so many messages, or after so long without input. */
#define SAVE_MESSAGES 1024u
#define SAVE_MS 1000
#define AGAIN_US 20000

struct put {
	struct cli_call call;
	struct cli_window window;
	struct cli_teller teller;
	struct cli_secrets secrets; /* of the queue */
	bool is_unread;             /* some of the input, after an error */
	bool has_grown;             /* the input file, while it was read */
	uint64_t line; /* the first of the input that the window has not, from 1 on */
	uint64_t moved_ns; /* when something last went on, or a wait began */
	uint64_t answers;  /* of the window, at that time */
	uint64_t look_ns;  /* when to look at the full ring again */
	uint64_t end_ns; /* after a signal: when to cancel the puts; 0: none has come */
	enum cli_teller_wait wait; /* at the last step */
	struct cli_jam jam;
	struct cli_progress progress; /* with --id */
	uint64_t saved;               /* acknowledged messages that it has */
	uint32_t length_max;          /* of the ring, when it was last open */
};

/* The messages that the queue "dead" has got, as they were counted in an epoch. */
struct dead {
	uint64_t count, epoch;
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

/* Opening. */

static enum petal_fate until_of(const struct cli_call *call)
{
	if (call->until == NULL)
		return PETAL_FATE_WAITS;
	return strcmp(call->until, "taken") == 0 ? PETAL_FATE_TAKEN
						 : PETAL_FATE_DONE;
}

static bool takes_ids(const struct cli_call *call)
{
	const struct petal_queue_geometry *queue =
		&call->link.look.queues[call->queue - 1];

	if (call->id == 0 || queue->known_ids > 0)
		return true;
	fprintf(stderr,
		"petal put: queue '%s' cannot use --id, because its ring was "
		"created without 'known_ids' in [queue %s]\n",
		queue->name, queue->name);
	return false;
}

/* Finds the queue, and opens its key. Returns the exit status, and says why. */
static int open_queue(struct put *put)
{
	int err;

	if (cli_call_find(&put->call) != 0 || !takes_ids(&put->call))
		return 1;
	put->length_max = petal_client_length_max(put->call.link.client);
	err = cli_secrets_open(&put->call.link, put->call.queue, NULL,
			       &put->secrets);
	if (err == 0)
		err = cli_secrets_identify(&put->secrets, put->call.sign);
	return err < 0 ? cli_call_complain(&put->call,
					   "cannot read the key of the queue",
					   err)
		       : 0;
}

/* Goes on with the new ring of the same name. */
static void open_again(struct put *put)
{
	cli_teller_waits(&put->teller, CLI_TELLER_NOTHING);
	cli_link_close(&put->call.link);
	cli_secrets_close(&put->secrets);
	/* The new ring lacks the earlier messages, which a saved progress would claim. */
	if (put->call.id != 0 || open_queue(put) != 0)
		cli_window_fail(&put->window, -EIDRM, NULL);
	else
		fprintf(stderr,
			"petal put: ring '%s' was deleted and created again: the next "
			"messages are for the new ring\n",
			put->call.plan.ring);
	cli_window_repeat(&put->window, put->call.queue);
}

/* Waiting. */

/* Whether messages are worked on: some are done since the last look, or somebody has one. */
static bool is_worked_on(struct put *put, uint64_t now_ns)
{
	const struct cli_look *look = &put->call.link.look;
	uint64_t before = look->done, held = 0;

	if (now_ns < put->look_ns || now_ns < put->moved_ns + SLICE_NS ||
	    cli_link_look(&put->call.link, now_ns + SLICE_NS) < 0)
		return false;
	put->look_ns = now_ns + LOOK_NS;
	cli_teller_jam(&put->teller, cli_jam_look(&put->jam, look));
	for (unsigned i = 0; i < look->queue_count; i++)
		held += look->counts[i].leased + look->counts[i].delayed;
	return held > 0 || look->done != before;
}

static enum cli_teller_wait wait_of(const struct put *put)
{
	int waits;

	if (put->window.first == put->window.end ||
	    put->call.link.client == NULL)
		return CLI_TELLER_NOTHING;
	waits = petal_client_waits(put->call.link.client);
	if (waits == -EAGAIN)
		return CLI_TELLER_ROOM;
	return waits < 0 || cli_window_puts(&put->window) ? CLI_TELLER_ANSWER
							  : CLI_TELLER_OTHERS;
}

static bool is_about_disk(const char *why)
{
	return strstr(why, "journal") != NULL ||
	       strstr(why, "disk is full") != NULL;
}

/* The teller knows more than the client about a full ring, but nothing about a journal or disk. */
static void blame(struct put *put, enum cli_teller_wait wait)
{
	const struct petal_client *client = put->call.link.client;
	const char *why = petal_client_why(client);

	if (wait == CLI_TELLER_ROOM)
		cli_teller_blame(&put->teller, is_about_disk(why) ? why : "");
	else if (wait == CLI_TELLER_ANSWER && petal_client_waits(client) < 0)
		cli_teller_blame(&put->teller, why);
}

static void give_up(struct put *put, enum cli_teller_wait wait)
{
	char cause[CLI_WHY_BYTES];

	cli_teller_cause(&put->teller, cause);
	cli_window_fail(&put->window, -ETIMEDOUT,
			cause[0] != '\0'          ? cause
			: wait != CLI_TELLER_ROOM ? "the ring does not answer"
			: put->jam.ready > 0
				? "the ring is full, and nobody takes messages"
				: "the ring has no room");
	/* This ends the waits for workers, too. */
	if (wait == CLI_TELLER_ANSWER && !cli_window_puts(&put->window))
		cli_link_close(&put->call.link);
}

/*
 * Lets the client work, tells for what the messages wait, and ends a wait that is too long. The
 * patience has no effect while @has_time, because no line is held up.
 */
static void step(struct put *put, uint64_t deadline_ns, bool has_time)
{
	struct cli_window *window = &put->window;
	enum cli_teller_wait wait;
	uint64_t now_ns;

	if (cli_window_step(window, deadline_ns))
		open_again(put);
	now_ns = petal_clock_now_ns();
	wait = wait_of(put);
	petal_store(&put->teller.done, window->acknowledged, PETAL_RELAXED);
	petal_store(&put->teller.sent, window->end, PETAL_RELAXED);
	if (put->answers != window->answers)
		cli_teller_waits(&put->teller, CLI_TELLER_NOTHING);
	if (put->answers != window->answers || wait == CLI_TELLER_NOTHING ||
	    wait == CLI_TELLER_OTHERS ||
	    (wait == CLI_TELLER_ROOM && is_worked_on(put, now_ns)) ||
	    (wait == CLI_TELLER_ROOM) != (put->wait == CLI_TELLER_ROOM))
		put->moved_ns = now_ns;
	put->answers = window->answers;
	put->wait = wait;
	cli_teller_waits(&put->teller, has_time && wait == CLI_TELLER_OTHERS
					       ? CLI_TELLER_NOTHING
					       : wait);
	if (cli_plan_is_remote(&put->call.plan))
		blame(put, wait);
	if (put->end_ns == 0 && cli_teller_signal(&put->teller) != 0)
		put->end_ns = now_ns + GRACE_NS;
	if (put->end_ns != 0 && now_ns >= put->end_ns)
		cli_window_fail(window, -ECANCELED, NULL);
	else if (!has_time &&
		 (wait == CLI_TELLER_ROOM
			  ? now_ns - put->moved_ns >=
				    cli_call_patience(&put->call)
			  : !cli_call_outwaits(&put->call, put->moved_ns)))
		give_up(put, wait);
}

/* Waits until at most @most messages are under way. */
static void collect(struct put *put, uint64_t most)
{
	put->moved_ns = petal_clock_now_ns();
	while (put->window.end - put->window.first > most)
		step(put, petal_clock_now_ns() + SLICE_NS, false);
}

static bool is_unsaved(const struct put *put)
{
	return put->call.id != 0 && put->saved < put->window.acknowledged &&
	       put->call.link.client != NULL;
}

/* Repeats a load or a save of the progress, within the patience and until a signal. */
static int insist(struct put *put, bool is_save)
{
	struct cli_progress *progress = &put->progress;
	const uint64_t since_ns = petal_clock_now_ns();
	const uint64_t count = put->window.acknowledged;
	int err;

	PETAL_INVARIANT("progress.saves_only_what_is_on_disk",
			!is_save ||
				(put->window.level >= PETAL_LEVEL_DISK2 &&
				 progress->stored + count <= progress->count));
	while ((err = is_save ? cli_progress_save(progress,
						  progress->stored + count)
			      : cli_progress_load(progress)) == -EAGAIN &&
	       cli_teller_signal(&put->teller) == 0 &&
	       cli_call_outwaits(&put->call, since_ns)) {
		cli_teller_waits(&put->teller, CLI_TELLER_ANSWER);
		usleep(AGAIN_US);
	}
	if (err < 0)
		cli_window_fail(&put->window, err,
				petal_client_why(put->call.link.client));
	else
		put->saved = count;
	return err;
}

/* Serves the client until there is input, a signal, or a failure. */
static int await_input(struct put *put)
{
	struct pollfd fds[] = {
		{ .fd = STDIN_FILENO, .events = POLLIN },
		{ .fd = put->teller.stop_fd, .events = POLLIN },
		{ .events = POLLIN },
	};

	do {
		step(put, 0, true);
		if (put->window.err != 0)
			return put->window.err;
		fds[2].fd = petal_client_fd(put->call.link.client);
		if (put->window.first != put->window.end)
			poll(fds, 3, (int)(SLICE_NS / PETAL_MS(1)));
		else if (poll(fds, 3, is_unsaved(put) ? SAVE_MS : -1) == 0)
			insist(put, true);
	} while (fds[0].revents == 0 && fds[1].revents == 0);
	return 0;
}

/* Putting. */

/* A worker's output, and a dead letter, carry more than the message. */
static uint32_t longest(struct put *put)
{
	uint32_t most;

	if (put->call.link.client != NULL && put->window.err == 0)
		put->length_max =
			petal_client_length_max(put->call.link.client);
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

static int add_one(struct put *put, const char *bytes, size_t length)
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
		/* Messages of one input are told apart by their place in it. */
		.id = call->id == 0 ? 0 : call->id + put->progress.count - 1,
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
	return cli_window_add(&put->window, &output, put->line);
}

/* The queue must still remember the unsaved messages and those in flight. */
static uint64_t save_interval(const struct put *put)
{
	uint32_t known =
		put->call.link.look.queues[put->call.queue - 1].known_ids;

	return put->call.id == 0 ? UINT64_MAX
				 : MAX(MIN(known / 4, SAVE_MESSAGES), 1);
}

static int put_one(struct put *put, const char *bytes, size_t length)
{
	const uint64_t most =
		MIN(save_interval(put), cli_window_room(&put->window));
	int err;

	if (put->window.end - put->window.first >= most)
		collect(put, most - 1);
	if (put->window.err == 0 &&
	    put->window.acknowledged - put->saved >= save_interval(put))
		insist(put, true);
	if (put->window.err < 0)
		return put->window.err;
	if (put->end_ns != 0)
		return -ECANCELED;
	err = put->call.id == 0
		      ? 0
		      : cli_progress_add(&put->progress, bytes, length);
	return err == 0 ? add_one(put, bytes, length) : MIN(err, 0);
}

static int put_lines(struct put *put, struct cli_input *input)
{
	const char *line;
	size_t length;
	int err;

	input->quiet_ms = 0;
	while ((err = cli_input_line(input, &line, &length)) > 0) {
		if (err == CLI_INPUT_QUIET) {
			err = await_input(put);
		} else {
			err = length > 0 ? put_one(put, line, length) : 0;
			put->line += err == 0;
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
	return err == 0 && put->progress.count < put->progress.stored ? -EEXIST
								      : err;
}

static struct dead count_dead(struct put *put)
{
	uint32_t dead = petal_graph_dead(CLI_GRAPH(&put->call.plan.pipeline));
	uint64_t end_ns = petal_clock_now_ns() + PETAL_MS(500);
	struct cli_link *link = &put->call.link;
	int err = 0;

	if (put->window.until != PETAL_FATE_DONE || link->client == NULL ||
	    dead > link->look.queue_count)
		return (struct dead){};
	/* A message is done a moment before its dead letter is in the queue. */
	while (put->window.acknowledged > 0 &&
	       (err = cli_link_look(link, end_ns + CLI_WHY_NS)) == 0 &&
	       (link->look.given >> dead & 1) == 0 &&
	       !petal_clock_has_come(end_ns))
		usleep(1000);
	if (err < 0)
		return (struct dead){};
	return (struct dead){ link->look.counts[dead - 1].enqueued,
			      link->look.epoch };
}

/* The level that a put reaches. From mem2 on, it also waits for the ring's least level. */
static enum petal_level level_reached(const struct cli_call *call)
{
	enum petal_level least =
		call->level < PETAL_LEVEL_MEM2
			? PETAL_LEVEL_NONE
			: cli_link_least(&call->link,
					 petal_clock_now_ns() + ASK_NS);

	return least > call->level ? least : call->level;
}

/* A later primary has counted from 0 on. The count of the one before it is not known. */
static void say_sum(const struct put *put, struct dead before, struct dead now)
{
	fprintf(stderr, "petal put: %" PRIu64 " message%s %s",
		put->window.acknowledged,
		put->window.acknowledged == 1 ? "" : "s", put->teller.what);
	if (put->progress.stored > 0 &&
	    put->progress.count >= put->progress.stored)
		fprintf(stderr, "; an earlier run has put the first %" PRIu64,
			put->progress.stored);
	if (now.epoch == before.epoch && now.count > before.count)
		fprintf(stderr,
			"; meanwhile the workers gave up %" PRIu64
			": see the queue 'dead'",
			now.count - before.count);
	fputc('\n', stderr);
}

static void say_failure(const struct put *put, int err, bool is_cut)
{
	const struct cli_window *window = &put->window;
	const char *reason = window->err == -EIDRM ? "the ring was deleted"
			     : window->err < 0     ? window->why
						   : petal_strerror(err);
	char rest[64] = "the message was not put";

	is_cut |= window->rest_line != 0;
	if (!put->call.whole)
		snprintf(rest, sizeof(rest),
			 "the rest, from line %" PRIu64 " on, was not put",
			 window->rest_line != 0 ? window->rest_line
						: put->line);
	if (window->unsure > 0)
		fprintf(stderr,
			"petal put: some messages may be missing from the "
			"queue: %s; the last %" PRIu64
			" are not confirmed%s%s\n",
			reason, window->unsure, is_cut ? ", and " : "",
			is_cut ? rest : "");
	else if (err == -ECANCELED || cli_teller_signal(&put->teller) != 0)
		fprintf(stderr, "petal put: interrupted: %s\n", rest);
	else if (err == -EILSEQ)
		fputs("petal put: the input is in UTF-16, expected UTF-8: convert "
		      "it by iconv -f UTF-16 -t UTF-8, or use --raw or --whole "
		      "for binary data\n",
		      stderr);
	else if (err == -EPROTO && window->err == 0)
		fputs("petal put: the lines of the input end with a carriage return "
		      "alone, expected LF or CRLF: convert them by tr '\\r' '\\n', or "
		      "use --raw or --whole for binary data\n",
		      stderr);
	else if (err == -EEXIST && window->err == 0)
		fprintf(stderr,
			"petal put: nothing was put, because --id %s was used for another input, "
			"of %" PRIu64
			" messages: repeat that input and --key, or use a new id for the "
			"messages that it lacked\n",
			put->call.given.id, put->progress.stored);
	else if (!is_cut && window->acknowledged == window->end)
		fprintf(stderr,
			"petal put: the ring has not recorded the end of the input, so "
			"repeat the command: %s\n",
			reason);
	else if (put->is_unread)
		cli_call_complain(&put->call, "cannot read standard input",
				  err);
	else if (window->err == -ETIMEDOUT)
		fprintf(stderr, "petal put: %s: %s\n", reason, rest);
	else
		fprintf(stderr, "petal put: %s: %s\n", rest, reason);
}

/* The messages under way are completed, also after an error. */
static int send(struct put *put)
{
	struct dead before = count_dead(put);
	int err = put->call.id == 0 ? 0 : insist(put, false), signal;
	bool is_cut;

	if (err == 0)
		err = put_all(put);
	is_cut = err < 0;
	collect(put, 0);
	if (is_unsaved(put) && put->window.err != -ETIMEDOUT &&
	    insist(put, true) < 0 && !is_cut)
		err = put->window.err;
	signal = cli_teller_signal(&put->teller);
	if (!is_cut && put->window.acknowledged < put->window.end)
		err = put->window.err;
	cli_teller_close(&put->teller);
	if (put->window.acknowledged > 0 ||
	    (!put->is_unread && err != -EEXIST) || signal != 0)
		say_sum(put, before, count_dead(put));
	if (put->has_grown)
		fprintf(stderr,
			"petal put: the input file has grown meanwhile: the new "
			"lines, from line %" PRIu64 " on, were not put\n",
			put->line);
	if (err < 0)
		say_failure(put, err, is_cut);
	return signal != 0 ? 128 + signal : err < 0 ? 1 : 0;
}

static int run(struct put *put)
{
	static char what[16];
	struct cli_call *call = &put->call;
	struct cli_window *window = &put->window;
	int code, err;

	call->link.flags = PETAL_CLIENT_ONCE;
	call->link.is_brief = call->until == NULL;
	/* A saved progress must not outlive its messages. */
	if (call->id != 0 && call->level < PETAL_LEVEL_DISK2)
		call->level = call->level == PETAL_LEVEL_MEM3
				      ? PETAL_LEVEL_DISK3
				      : PETAL_LEVEL_DISK2;
	window->link = &call->link;
	window->until = until_of(call);
	window->level = cli_link_level(call->level);
	/* Below mem2, a lost message could look as if it were done. */
	if (call->until != NULL && window->level == PETAL_LEVEL_LOCAL)
		window->level = PETAL_LEVEL_MEM2;
	put->line = 1;
	code = open_queue(put);
	if (code == 0) {
		put->progress.call = call;
		put->progress.secret = put->secrets.of[call->queue - 1];
		if (call->until != NULL)
			snprintf(what, sizeof(what), "%s", call->until);
		else
			snprintf(what, sizeof(what), "at %s",
				 petal_level_name(level_reached(call)));
		err = cli_teller_open(&put->teller, what, &call->plan,
				      window->level);
		code = err < 0 ? cli_call_complain(call, "cannot start", err)
			       : send(put);
	}
	cli_window_close(window);
	return code;
}

/* The command. */

/* Nobody could tell the fate of the first message whose duplicate was dropped. */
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
	      "                 [--url URL] [--patience SECONDS|forever] FILE QUEUE\n"
	      "       petal put [OPTION]... RING@DIR[,DIR]... QUEUE\n"
	      "       petal put [OPTION]... petal://HOST,HOST/RING QUEUE\n\n"
	      "Puts each line of standard input that is not empty into a queue, "
	      "as one message.\n" CLI_CALL_HELP
	      "  --whole      put the whole input as one message, and change no byte\n"
	      "  --raw        keep the carriage return of a CRLF, and a byte-order mark\n"
	      "  --delay MS   deliver the messages only after MS milliseconds\n"
	      "  --expire MS  drop each message that no worker has taken within MS milliseconds\n"
	      "  --key KEY    give all messages this key: workers handle messages with the same\n"
	      "               key one at a time, in order\n"
	      "  --id ID      name the input: a repeated command puts only what is missing, and\n"
	      "               another input with this ID is refused\n"
	      "  --until taken|done\n"
	      "               return only when workers have taken, or finished, all messages\n"
	      "  --sign KEYFILE\n"
	      "               sign the messages with this key, for a queue that has signers\n"
	      "  --trace      begin a trace for each message, or continue the trace in the\n"
	      "               environment variable TRACEPARENT\n"
	      "  --dir DIR    the nodes of a RING that is only a name\n"
	      "  --url URL    use the nodes at petal://HOST,HOST, whatever FILE says\n"
	      "  --patience SECONDS|forever\n"
	      "               timeout for a ring that is full or does not respond\n",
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
		{ "dir", .text = &call->given.dir },
		{ "url", .text = &call->given.url },
		{ "patience", .text = &call->given.patience },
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
