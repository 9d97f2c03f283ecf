/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal take: messages of a queue to standard output, and back from the dead.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "actors/batch.h"
#include "actors/deadletter.h"
#include "actors/trace.h"
#include "fabric/pipeline/call.h"
#include "fabric/pipeline/secrets.h"
#include "fabric/pipeline/why.h"
#include "fabric/program/cli.h"
#include "fabric/ring.h"
#include "shm/clock.h"
#include "shm/error.h"

#define ROOM_NS PETAL_S(2) /* a longer wait is told */
#define SOON_NS PETAL_S(1)
#define LOOK_NS PETAL_MS(10)
#define AGAIN_NS PETAL_MS(100) /* between two looks at the depth of a queue */
#define KEEP_NS PETAL_S(60)    /* in such a wait */

#define WITHHELD                                                              \
	"messages are ready, but the primary hands out none while it is cut " \
	"off from the other members"

/* The key of the queue. For the dead, all keys that we may read. */
static struct cli_secrets secrets;

/* A message that its queue's key does not open. */
struct refused {
	struct petal_message message;
	int err;
};

/* "", or the message's place in a trace after @before. */
static const char *trace_text(const struct petal_trace *trace,
			      const char *before)
{
	static char text[16 + PETAL_TRACE_TEXT_BYTES];

	text[0] = '\0';
	if (trace != NULL)
		petal_trace_text(trace, stpcpy(text, before));
	return text;
}

static const char *end_text(const struct petal_end *end)
{
	switch ((enum petal_end_kind)end->kind) {
	case PETAL_END_LATE:
		return "too late";
	case PETAL_END_DIED:
		return "died";
	default:
		if (end->reason == -ECHILD || end->reason == ECHILD)
			return "failed";
		return end->reason == 0 ? "given back"
					: petal_error_name(end->reason);
	}
}

/* Prints how the tries before the last one ended, the oldest first. */
static void print_ends(const struct petal_ends *ends)
{
	const char *before = "; before that: ";

	for (unsigned i = PETAL_ENDS_KEPT; i-- > 0;) {
		if (ends->last[i].kind == PETAL_END_NONE)
			continue;
		fprintf(stderr, "%s%s", before, end_text(&ends->last[i]));
		before = ", ";
	}
}

static void print_dead(const struct cli_call *call,
		       const struct petal_deadletter *head,
		       const struct petal_trace *trace)
{
	time_t seconds = (time_t)(head->time_ns / PETAL_S(1));
	char when[32], others[64] = "";
	struct tm tm;

	strftime(when, sizeof(when), "%F %T", localtime_r(&seconds, &tm));
	if (head->ends.died > 0 || head->ends.late > 0)
		snprintf(others, sizeof(others),
			 ", %u lost to dead workers, %u to ended leases",
			 head->ends.died, head->ends.late);
	fprintf(stderr, "%s, from %s, %" PRIu32 " %s%s%s: %s", when,
		head->queue <= call->plan.pipeline.queue_count
			? call->plan.pipeline.queues[head->queue - 1].name
			: "?",
		head->tries, head->tries == 1 ? "try" : "tries", others,
		trace_text(trace, ", trace "), head->reason);
	print_ends(&head->ends);
	fputc('\n', stderr);
}

static void print_message(const struct cli_call *call, const char *name,
			  const struct petal_message *message,
			  const struct petal_output *output)
{
	const char *bytes = output->bytes;

	if (call->names)
		printf("%s%s%s%s\t", name, trace_text(message->trace, " "),
		       secrets.origin.name[0] == '\0' ? "" : " by ",
		       secrets.origin.name);
	fwrite(bytes, 1, output->length, stdout);
	/* A byte more would spoil what is no text. */
	if (call->whole || (output->length > 0 &&
			    (bytes[output->length - 1] == '\n' ||
			     memchr(bytes, '\0', output->length) != NULL)))
		return;
	putchar('\n');
}

/* The oldest ones, at most as many as go into one acknowledgement. */
static int take_some(struct cli_call *call, struct petal_ring *ring,
		     uint64_t wait_ns, struct petal_message *messages,
		     unsigned *ret_count)
{
	/* A letter that goes back has to fit into one record. */
	uint64_t most = call->back                      ? 1
			: call->count < PETAL_BATCH_MAX ? call->count
							: PETAL_BATCH_MAX;
	int err = petal_ring_take(ring, call->queue, wait_ns, &messages[0]);

	for (*ret_count = 0; err == 0;) {
		if (++*ret_count == most)
			return 0;
		err = petal_ring_take(ring, call->queue, 0,
				      &messages[*ret_count]);
	}
	return *ret_count > 0 ? 0 : err;
}

/*
 * A letter that came after the first one went back: a worker may have refused that again. It
 * stays ours until we end, so that we do not meet it twice. With --follow it goes back like all
 * others. Its place in the ring tells, because the clocks of hosts differ.
 */
static bool is_news(const struct cli_call *call,
		    const struct petal_message *letter)
{
	return call->back_lsn != 0 && !call->follow &&
	       letter->lsn > call->back_lsn;
}

/* Waits until an acknowledgement has reached the queue's level. */
static int await_level(const struct cli_call *call, struct petal_ring *ring,
		       const struct petal_ring_ticket *ticket,
		       uint64_t *ret_lsn)
{
	uint64_t begun_ns = petal_clock_now_ns();
	char why[CLI_WHY_BYTES];
	int err = petal_ring_wait(ring, ticket, call->level,
				  begun_ns + CLI_WHY_NS, ret_lsn);

	if (err != -ETIMEDOUT)
		return err;
	cli_why_stalls(&call->plan, false, call->level, why);
	fprintf(stderr, "petal take: waits for its acknowledgement: %s\n", why);
	return petal_ring_wait(ring, ticket, call->level,
			       begun_ns + CLI_CALL_PATIENCE_NS, ret_lsn);
}

/*
 * Acknowledge them, and put those that go back. A ring that is full gives room first to those
 * who work on its oldest messages. Until it is our turn the messages stay ours, for they have
 * been shown. Without --follow we wait no longer than others get something done.
 */
static int settle(struct cli_call *call, struct petal_ring *ring,
		  const struct petal_message *messages, unsigned count,
		  const struct petal_output *outputs, unsigned back)
{
	uint64_t moved_ns = petal_clock_now_ns(), done = 0, before, held;
	struct petal_ring_ticket ticket;
	bool is_said = false;
	uint64_t lsn = 0;
	int err;

	while ((err = petal_ring_pass(ring, messages, count, outputs, back,
				      petal_clock_now_ns() + ROOM_NS,
				      &ticket)) == -EAGAIN) {
		if (!is_said)
			fputs("petal take: waits: the ring is full, and has room "
			      "again when older messages are done\n",
			      stderr);
		before = done;
		if (cli_call_work(ring, &done, &held) == 0 && is_said &&
		    done != before)
			moved_ns = petal_clock_now_ns();
		is_said = true;
		if (!call->follow &&
		    petal_clock_now_ns() >= moved_ns + CLI_CALL_PATIENCE_NS)
			return -EAGAIN;
		for (unsigned i = 0; err == -EAGAIN && i < count; i++)
			err = petal_ring_extend(ring, &messages[i], KEEP_NS) < 0
				      ? -ESTALE
				      : -EAGAIN;
		if (err != -EAGAIN)
			return err;
	}
	if (err == 0)
		err = await_level(call, ring, &ticket, &lsn);
	if (back > 0 && call->back_lsn == 0)
		call->back_lsn = lsn;
	if (err == -PETAL_EUNKNOWN) {
		call->unsure_session = ring->session;
		call->unsure_sequence = ticket.sequence;
		call->unsure_count = count;
	}
	return err;
}

/*
 * The primary was lost before it answered. Acknowledged messages do not come again, so they count.
 * The others come again, and are shown again.
 */
static int count_unsure(struct cli_call *call, struct petal_ring *ring)
{
	int err;

	if (call->unsure_count == 0)
		return 0;
	err = petal_producer_outcome(
		ring, call->unsure_session, call->unsure_sequence, call->level,
		petal_clock_now_ns() + CLI_CALL_PATIENCE_NS, NULL);
	if (err == -PETAL_EUNKNOWN)
		return err;
	if (err == 0 || err == PETAL_RING_DEGRADED)
		call->count -= call->unsure_count;
	call->unsure_count = 0;
	return 0;
}

/* As a worker would. */
static int give_up(struct cli_call *call, struct petal_ring *ring,
		   const struct refused *refused)
{
	static struct petal_outputs outputs;
	const struct petal_message *message = &refused->message;
	const char *reason = petal_secret_reason(refused->err);
	uint32_t bytes = message->length + 2 * PETAL_DEADLETTER_HEAD_BYTES;
	char name[PETAL_RING_NAME_BYTES];
	int err = petal_ring_message_name(ring, message, name);
	void *memory;

	if (err < 0)
		return err;
	memory = malloc(bytes);
	if (memory == NULL)
		return -ENOMEM;
	petal_outputs_init(&outputs, memory, bytes);
	err = petal_deadletter_put(
		&outputs, petal_graph_dead(CLI_GRAPH(&call->plan.pipeline)),
		message, petal_clock_realtime_ns(), reason);
	if (err == 0)
		err = settle(call, ring, message, 1, outputs.list, 1);
	free(memory);
	if (err < 0)
		return err;
	fprintf(stderr,
		"petal take: message %s is given up, and in queue 'dead': %s\n",
		name, reason);
	call->refused = true;
	return err;
}

/* The text of a dead letter, if we have its key. */
static void unseal_letter(const struct petal_deadletter *head,
			  struct petal_output *output)
{
	struct petal_message message = {
		.bytes = output->bytes,
		.length = output->length,
		.queue = head->queue,
	};

	if (cli_secrets_unseal(&secrets, &message) < 0)
		return;
	output->bytes = message.bytes;
	output->length = message.length;
}

/* A sealed message is good only in the queue for which it was sealed. */
static uint32_t queue_again(const struct cli_call *call, uint32_t queue)
{
	return cli_plan_key(&call->plan, queue) != NULL
		       ? queue
		       : petal_graph_again(CLI_GRAPH(&call->plan.pipeline),
					   queue);
}

/* A message that cannot be shown is not removed. */
static int handle(struct cli_call *call, struct petal_ring *ring,
		  struct petal_message *messages, unsigned count)
{
	struct petal_output outputs[PETAL_BATCH_MAX];
	struct refused refused[PETAL_BATCH_MAX];
	unsigned refused_count = 0, kept = 0;
	struct petal_deadletter head;
	unsigned back = 0;
	int err = 0;

	for (unsigned i = 0; i < count; i++) {
		struct petal_output *output = &outputs[back];
		struct petal_message message = messages[i];
		char name[PETAL_RING_NAME_BYTES];
		bool is_letter;

		err = cli_secrets_unseal(&secrets, &message);
		if (err < 0) {
			refused[refused_count++] =
				(struct refused){ message, err };
			continue;
		}
		messages[kept++] = messages[i];
		*output = (struct petal_output){ .bytes = message.bytes,
						 .length = message.length };
		is_letter =
			call->is_dead &&
			petal_deadletter_read(&messages[i], &head, output) == 0;
		if (is_letter && is_news(call, &messages[i]))
			return 0;
		if (is_letter)
			print_dead(call, &head, messages[i].trace);
		else if (call->back)
			return -PETAL_ECORRUPT;
		if (is_letter && !call->back)
			unseal_letter(&head, output);
		output->queue = queue_again(call, output->queue);
		back += call->back;
		if (call->back)
			continue;
		err = petal_ring_message_name(ring, &messages[i], name);
		if (err < 0)
			return err;
		print_message(call, name, &messages[i], output);
	}
	/* An earlier write may have failed, of a message longer than the buffer. */
	if (fflush(stdout) != 0 || ferror(stdout))
		return errno == 0 ? -EIO : -errno;
	if (call->look)
		return 0;
	err = kept == 0 ? 0 : settle(call, ring, messages, kept, outputs, back);
	for (unsigned i = 0; err >= 0 && i < refused_count; i++)
		err = give_up(call, ring, &refused[i]);
	return err;
}

/*
 * Messages that wait behind another of their key, or for a slot, are ready soon after that one
 * is done.
 */
static bool has_more(const struct cli_call *call, struct petal_ring *ring)
{
	struct petal_queue_counts counts[PETAL_LOG_QUEUES_MAX] = { 0 };
	struct petal_ring_depths depths;

	return petal_ring_depths(ring, &depths, counts) == 0 &&
	       (counts[call->queue - 1].behind > 0 ||
		(depths.given >> call->queue & 1) == 0);
}

static void say_waits(const struct cli_call *call)
{
	fprintf(stderr, "petal take: waits for messages of queue '%s'\n",
		call->queue_name);
}

/*
 * Waits until there are enough dead letters to show. It takes none meanwhile, because --back and
 * --remove could not get those.
 */
static int await_letters(const struct cli_call *call, struct petal_ring *ring)
{
	const struct timespec pause = petal_clock_timespec(AGAIN_NS);
	uint64_t wanted = call->count == UINT64_MAX ? 1 : call->count;
	struct petal_queue_counts counts[PETAL_LOG_QUEUES_MAX] = { 0 };
	struct petal_ring_depths depths;

	for (uint64_t looks = 0;; looks++) {
		if (petal_ring_look(ring) < 0 ||
		    petal_ring_depths(ring, &depths, counts) < 0)
			return -PETAL_EUNKNOWN;
		if (counts[call->queue - 1].ready >= wanted)
			return 0;
		if (looks == ROOM_NS / AGAIN_NS)
			say_waits(call);
		nanosleep(&pause, NULL);
	}
}

static bool has_ready(const struct cli_call *call, struct petal_ring *ring)
{
	struct petal_queue_counts counts[PETAL_LOG_QUEUES_MAX] = { 0 };
	struct petal_ring_depths depths;

	return petal_ring_depths(ring, &depths, counts) < 0 ||
	       counts[call->queue - 1].ready > 0;
}

/*
 * A primary that is cut off from the other members hands out nothing, but its queue is not empty.
 * Returns as take_some(), or -ENOLINK.
 */
static int take_withheld(struct cli_call *call, struct petal_ring *ring,
			 struct petal_message *messages, unsigned *ret_count)
{
	uint64_t begun_ns = petal_clock_now_ns();
	bool is_said = false;
	int err = 1;

	while (err == 1 && has_ready(call, ring)) {
		uint64_t now_ns = petal_clock_now_ns();

		if (now_ns >= begun_ns + CLI_CALL_PATIENCE_NS)
			return -ENOLINK;
		if (!is_said && now_ns >= begun_ns + ROOM_NS) {
			fputs("petal take: waits: " WITHHELD "\n", stderr);
			is_said = true;
		}
		err = take_some(call, ring, now_ns + AGAIN_NS, messages,
				ret_count);
	}
	return err;
}

/* Messages that were only shown go back when the ring is closed. */
static int take_all(struct cli_call *call, struct petal_ring *ring)
{
	struct petal_message messages[PETAL_BATCH_MAX];
	uint64_t wait_ns = call->follow && !call->look ? PETAL_CLOCK_NEVER : 0;
	uint64_t soon_ns;
	bool is_silent = wait_ns != 0; /* nothing has come yet */
	unsigned count;
	int err = call->follow && call->look ? await_letters(call, ring) : 0;

	soon_ns = petal_clock_now_ns() + SOON_NS;
	while (err >= 0 && err != 1 && call->count > 0) {
		err = take_some(call, ring,
				is_silent ? petal_clock_now_ns() + ROOM_NS
					  : wait_ns,
				messages, &count);
		if (err == 1 && is_silent) {
			say_waits(call);
			err = take_some(call, ring, wait_ns, messages, &count);
		}
		is_silent = false;
		while (err == 1 && petal_clock_now_ns() < soon_ns &&
		       has_more(call, ring))
			err = take_some(call, ring,
					petal_clock_now_ns() + LOOK_NS,
					messages, &count);
		if (err == 1)
			err = take_withheld(call, ring, messages, &count);
		if (err == 0)
			err = handle(call, ring, messages, count);
		soon_ns = petal_clock_now_ns() + SOON_NS;
		call->count -= err >= 0 && err != 1 ? count : 0;
	}
	return err < 0 ? err : 0;
}

/* Without the keys, the dead still have their reasons, and go back. */
static int open_secrets(struct cli_call *call, const struct petal_ring *ring)
{
	static _Alignas(64) struct petal_secret_seen seen;
	int err;

	if (secrets.room_bytes > 0 || call->back)
		return 0;
	err = cli_secrets_open(&call->plan, ring,
			       call->is_dead ? CLI_SECRETS_ALL : call->queue,
			       call->is_dead ? NULL : &seen, &secrets);
	return call->is_dead ? 0 : err;
}

static int take(struct cli_call *call)
{
	struct petal_node node;
	struct petal_ring ring;
	int err, code;

	do {
		code = cli_call_find(call, &node, &ring);
		if (code != 0)
			return code;
		err = open_secrets(call, &ring);
		if (err == 0)
			err = count_unsure(call, &ring);
		if (err == 0)
			err = take_all(call, &ring);
		petal_ring_close(&ring);
		petal_node_detach(&node);
	} while (err == -PETAL_EUNKNOWN);
	/* cli_end() says so. */
	if (ferror(stdout)) {
		errno = -err;
		return 1;
	}
	if (err == -ENOLINK) {
		fputs("petal take: gives up: " WITHHELD "\n", stderr);
		return 1;
	}
	if (err == -EAGAIN) {
		fputs("petal take: the ring is full, and nobody acknowledges "
		      "its older messages: the messages printed last stay in "
		      "the queue\n",
		      stderr);
		return 1;
	}
	return err < 0 ? cli_call_complain(call, "cannot take", err)
		       : call->refused;
}

static void usage(FILE *to)
{
	fputs("Usage: petal take [--count N | --whole] [--follow] [--names] [--back|--remove]\n"
	      "                  FILE QUEUE\n\n"
	      "Prints the messages of a queue, one on each line, and removes them from the\n"
	      "queue. The queue 'dead' has the messages that the pipeline has given up. These\n"
	      "messages are printed with the reason, and stay in the queue.\n\n"
	      "  --count N   take at most N messages\n"
	      "  --whole     print one message without adding a newline\n"
	      "  --follow    wait for more messages\n"
	      "  --names     print the name, trace and originator of each message before it;\n"
	      "              a message that is handed out again has the same name\n"
	      "  --back      put the messages of 'dead' back into the queues where they failed\n"
	      "  --remove    remove the messages of 'dead'\n",
	      to);
}

int cli_take(int argc, char **argv)
{
	static struct cli_call call;
	const struct cli_option options[] = {
		{ "count", .text = &call.given.count },
		{ "follow", .flag = &call.follow },
		{ "back", .flag = &call.back },
		{ "names", .flag = &call.names },
		{ "whole", .flag = &call.whole },
		{ "remove", .flag = &call.remove },
		{ 0 },
	};
	char error[PETAL_SETTINGS_ERROR_BYTES];
	int code = cli_call_read(argc, argv, options, usage, true, &call);

	if (code >= 0)
		return code;
	if (call.whole && (call.count > 1 || call.names)) {
		fputs("petal take: --whole writes the bytes of one message, "
		      "expected neither --count nor --names\n",
		      stderr);
		return 2;
	}
	if (call.count == 0)
		call.count = call.whole ? 1 : UINT64_MAX;
	call.is_dead = call.queue ==
		       petal_graph_dead(CLI_GRAPH(&call.plan.pipeline));
	if ((call.back || call.remove) &&
	    (!call.is_dead || call.back == call.remove)) {
		fputs("petal take: --back and --remove are for queue 'dead', "
		      "expected only one of them\n",
		      stderr);
		return 2;
	}
	call.look = call.is_dead && !call.back && !call.remove;
	/* For the dead, too, which are then shown as they are. */
	if (cli_secrets_check(&call.plan,
			      call.is_dead ? CLI_SECRETS_ALL : call.queue,
			      error) < 0 &&
	    !call.back) {
		fprintf(stderr, "petal take: %s\n", error);
		if (!call.is_dead)
			return 2;
	}
	code = take(&call);
	cli_secrets_close(&secrets);
	return code;
}
