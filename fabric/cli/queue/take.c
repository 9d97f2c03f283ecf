/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal take: messages of a queue to standard output, and back from the dead.
 *
 * A message is acknowledged when a terminal has shown it, a file has it on disk, or a program has
 * exited with 0. A pipe proves nothing, because its reader may read everything and then fail.
 */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>

#include "actors/deadletter.h"
#include "actors/durable/format.h"
#include "actors/durable/store.h"
#include "actors/trace.h"
#include "fabric/cli/pipeline/text.h"
#include "fabric/client/core/private.h"
#include "fabric/client/core/tags.h"
#include "fabric/cli/pipeline/call.h"
#include "fabric/cli/queue/renewer.h"
#include "fabric/cli/pipeline/secrets.h"
#include "fabric/cli/pipeline/why.h"
#include "fabric/config/quote.h"
#include "fabric/program/cli.h"
#include "fabric/log/redrive.h"
#include "fabric/log/hash_slots.h"
#include "shm/clock.h"
#include "shm/error.h"

#define BATCH PETAL_CLIENT_RECEIPTS_MAX
#define TAKEN_MAX PETAL_CLIENT_TAKE_MAX
#define ROOM_NS PETAL_S(2) /* a longer wait is told */
#define SOON_NS PETAL_S(1)
#define LOOK_NS PETAL_MS(10)
#define AGAIN_NS PETAL_MS(100) /* between two looks at the depth of a queue */
#define KEEP_NS PETAL_S(60)    /* in such a wait */

#define WITHHELD                                                              \
	"messages are ready, but the primary hands out none while it is cut " \
	"off from the other members"

#define UNLOADED \
	"messages wait on disk, but the primary has not loaded them: see petal status"

#define CROWDED \
	"messages wait on disk or for a slot, perhaps until leased ones are done: see petal status"

#define UNREAD "the ring's primary cannot read the next messages yet"

/* The key of the queue. For the dead, all keys that we may read. */
static struct cli_secrets secrets;

/* A message that its queue's key does not open. */
struct refused {
	const struct petal_client_message *taken;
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

/* Whether the message of a dead letter is for a durable actor. */
static bool has_kind(const struct petal_output *output,
		     struct durable_message *ret_message,
		     char ret_kind[STORE_QUEUE_BYTES])
{
	return durable_message_read(output->bytes, output->length,
				    ret_message) == 0 &&
	       durable_key(ret_message->to, strlen(ret_message->to)) ==
		       output->key &&
	       durable_actor_fault(ret_message->to, ret_kind) == NULL;
}

/* Names and reasons may have any bytes, and the line is for a terminal. */
static void print_name(const char *before, const char *name)
{
	fputs(before, stderr);
	cli_text_print(stderr, name, strlen(name), false);
}

static void print_dead(const struct cli_call *call,
		       const struct petal_deadletter *head,
		       const struct petal_output *output,
		       const struct petal_trace *trace)
{
	time_t seconds = (time_t)(head->time_ns / PETAL_S(1));
	char when[32], others[64] = "", kind[STORE_QUEUE_BYTES];
	struct durable_message message;
	bool is_for_actor = has_kind(output, &message, kind);
	struct tm tm;

	strftime(when, sizeof(when), "%F %T", localtime_r(&seconds, &tm));
	if (head->ends.died > 0 || head->ends.late > 0)
		snprintf(others, sizeof(others),
			 ", %u lost to dead workers, %u to ended leases",
			 head->ends.died, head->ends.late);
	fprintf(stderr, "%s, from %s, %" PRIu32 " %s%s%s", when,
		is_for_actor ? kind
		: head->queue <= call->plan.pipeline.queue_count
			? call->plan.pipeline.queues[head->queue - 1].name
			: "?",
		head->tries, head->tries == 1 ? "try" : "tries", others,
		trace_text(trace, ", trace "));
	print_name(": ", head->reason);
	print_ends(&head->ends);
	if (is_for_actor) {
		print_name("; for ", message.to);
		print_name(" ", message.method);
	}
	fputc('\n', stderr);
}

static void print_message(const struct cli_call *call, FILE *to,
			  const char *name, const struct petal_message *message,
			  const struct petal_output *output)
{
	bool is_terminal = call->is_terminal && to == stdout;
	const char *bytes = output->bytes;
	struct durable_message letter;
	char kind[STORE_QUEUE_BYTES];

	if (call->names)
		fprintf(to, "%s%s%s%s\t", name, trace_text(message->trace, " "),
			secrets.origin.name[0] == '\0' ? "" : " by ",
			secrets.origin.name);
	if (is_terminal && has_kind(output, &letter, kind)) {
		cli_call_print_text(letter.bytes, letter.length);
		return;
	}
	if (is_terminal) {
		cli_call_print_text(bytes, output->length);
		return;
	}
	fwrite(bytes, 1, output->length, to);
	/* A byte more would spoil what is no text. */
	if (call->whole || (output->length > 0 &&
			    (bytes[output->length - 1] == '\n' ||
			     memchr(bytes, '\0', output->length) != NULL)))
		return;
	fputc('\n', to);
}

/* Returns the status of waitpid(), or -errno. */
static int run_program(char **words, FILE *input)
{
	posix_spawn_file_actions_t actions;
	int status, err;
	pid_t pid;

	if (ferror(input) || fseek(input, 0, SEEK_SET) != 0)
		return -errno;
	posix_spawn_file_actions_init(&actions);
	err = posix_spawn_file_actions_adddup2(&actions, fileno(input),
					       STDIN_FILENO);
	if (err == 0)
		err = posix_spawnp(&pid, words[0], &actions, NULL, words,
				   environ);
	posix_spawn_file_actions_destroy(&actions);
	if (err != 0)
		return -err;
	return TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) < 0 ? -errno
								: status;
}

/* The input is a file in memory, so that the program need not read it. */
static bool pass_to_program(const struct cli_call *call, const char *name,
			    const struct petal_message *message,
			    const struct petal_output *output)
{
	FILE *input = fdopen(memfd_create("message", MFD_CLOEXEC), "w+");
	int status = -errno;

	if (input != NULL) {
		print_message(call, input, name, message, output);
		status = run_program(call->program, input);
		fclose(input);
	}
	if (status < 0)
		fprintf(stderr, "petal take: cannot run %s: %s\n",
			PETAL_QUOTED(call->program[0]), petal_strerror(status));
	else if (status > 0)
		fprintf(stderr,
			"petal take: %s has ended with %s %d, so message %s stays in the queue\n",
			PETAL_QUOTED(call->program[0]),
			WIFEXITED(status) ? "status" : "signal",
			WIFEXITED(status) ? WEXITSTATUS(status)
					  : WTERMSIG(status),
			name);
	return status == 0;
}

/* Passes a message to standard output or the program. Returns false after a sentence. */
static bool deliver(const struct cli_call *call, const char *name,
		    const struct petal_message *message,
		    const struct petal_output *output)
{
	struct durable_message letter;
	char kind[STORE_QUEUE_BYTES];

	/* An actor's dead letter is never a line, and only --back can use it. */
	if (!call->whole && call->action != CLI_TAKE_SHOW &&
	    call->target != CLI_TAKE_TO_DEVICE &&
	    !cli_call_is_line(output->bytes, output->length) &&
	    !(call->is_dead && has_kind(output, &letter, kind))) {
		fprintf(stderr,
			"petal take: message %s is not one line of text, and stays in the queue: "
			"use --whole, or --whole -- PROGRAM for all messages\n",
			name);
		return false;
	}
	if (call->program != NULL)
		return pass_to_program(call, name, message, output);
	print_message(call, stdout, name, message, output);
	return true;
}

static struct petal_message message_of(const struct petal_client_message *taken)
{
	return (struct petal_message){
		.bytes = taken->bytes,
		.length = taken->length,
		.queue = taken->queue,
		.lsn = taken->lsn,
		.index = taken->index,
		.redelivered = taken->redelivered,
		.trace = taken->trace,
		.key = taken->key,
		.lapse_ns = taken->lapse_ns,
		.ends = taken->ends,
	};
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

/* Waiting. */

static bool is_patient(const struct cli_call *call, uint64_t since_ns)
{
	return call->follow ? cli_call_outwaits(call, since_ns)
			    : petal_clock_now_ns() - since_ns <
				      cli_call_patience(call);
}

/*
 * Looks at the ring, and says why that takes long.
 * @since_ns: since when the ring may have been silent
 *
 * Returns 0; -ECONNABORTED after a sentence; or an error of the client.
 */
static int look(struct cli_call *call, uint64_t since_ns)
{
	uint64_t say_ns = since_ns + CLI_WHY_NS;
	char why[CLI_WHY_BYTES], said[CLI_WHY_BYTES] = "";
	int err;

	while ((err = cli_link_look(&call->link, say_ns)) == -ETIMEDOUT) {
		cli_why(&call->plan, call->link.why, why);
		if (!is_patient(call, since_ns)) {
			fprintf(stderr, "petal take: gives up: %s\n", why);
			return -ECONNABORTED;
		}
		if (strcmp(why, said) != 0)
			fprintf(stderr, "petal take: waits: %s\n", why);
		strcpy(said, why);
		say_ns = petal_clock_now_ns() + SOON_NS;
	}
	return err;
}

/* An acknowledgement under way, in one call for each BATCH of receipts. */
struct settling {
	struct petal_client_call calls[TAKEN_MAX / BATCH];
	unsigned open; /* a bit for each call that has not ended */
	bool is_full_said, is_wait_said;
	uint64_t moved_ns; /* when it began, or when others last finished a message */
};

static void has_settled(struct petal_client_call *call)
{
	struct settling *settling = call->context;

	settling->open &= ~(1u << (call - settling->calls));
}

/*
 * A full ring gives room first to the takers of its oldest messages. Until then the messages stay
 * ours, because they were shown. Returns 0 to wait on, or the reason to give up.
 */
static int await_room(struct cli_call *call, struct settling *settling)
{
	uint64_t before = call->link.look.done, now_ns = petal_clock_now_ns();

	if (!settling->is_full_said)
		fputs("petal take: waits: the ring is full, and has room "
		      "again when older messages are done\n",
		      stderr);
	if (cli_link_look(&call->link, now_ns + ROOM_NS) == 0 &&
	    settling->is_full_said && call->link.look.done != before)
		settling->moved_ns = now_ns;
	settling->is_full_said = true;
	if ((!call->follow || call->patience_ns != 0) &&
	    now_ns - settling->moved_ns >= cli_call_patience(call))
		return -EAGAIN;
	/* If a lease has ended, the acknowledgement learns that, too. */
	for (unsigned i = 0; i < TAKEN_MAX / BATCH; i++) {
		if ((settling->open >> i & 1) != 0)
			petal_client_extend(call->link.client,
					    settling->calls[i].receipts,
					    settling->calls[i].receipt_count,
					    KEEP_NS, now_ns + ROOM_NS);
	}
	return 0;
}

static int await_level(struct cli_call *call, struct settling *settling)
{
	char why[CLI_WHY_BYTES];

	if (!settling->is_wait_said) {
		cli_why_stalls(&call->plan, false, call->level, why);
		fprintf(stderr,
			"petal take: waits for its acknowledgement: %s\n",
			why[0] != '\0' ? why
			: petal_client_waits(call->link.client) < 0
				? petal_client_why(call->link.client)
				: "the ring does not answer");
	}
	settling->is_wait_said = true;
	return is_patient(call, settling->moved_ns) ? 0 : -ETIMEDOUT;
}

/* Returns 0, or the reason for which it has cancelled the calls. */
static int await_settling(struct cli_call *call, struct settling *settling)
{
	struct petal_client *client = call->link.client;
	uint64_t next_ns = settling->moved_ns + ROOM_NS;
	int err = 0;

	while (settling->open != 0) {
		petal_client_step(client, next_ns);
		if (settling->open == 0 || !petal_clock_has_come(next_ns))
			continue;
		if (err == 0)
			err = petal_client_waits(client) == -EAGAIN
				      ? await_room(call, settling)
				      : await_level(call, settling);
		for (unsigned i = 0; err < 0 && i < TAKEN_MAX / BATCH; i++) {
			if ((settling->open >> i & 1) != 0)
				petal_client_cancel(client,
						    &settling->calls[i]);
		}
		next_ns = petal_clock_now_ns() + ROOM_NS;
	}
	return err;
}

/*
 * Acknowledges messages, and puts one that goes back.
 * @output: may be NULL; otherwise there is one receipt
 * @kind: NULL; or the name that the queue of the output must have
 */
static int settle(struct cli_call *call, const struct petal_receipt *receipts,
		  unsigned count, const struct petal_output *output,
		  const char *kind)
{
	struct settling settling = { .moved_ns = petal_clock_now_ns() };
	const unsigned calls = (count + BATCH - 1) / BATCH;
	int failure = 0, err;

	for (unsigned i = 0; i < calls; i++) {
		struct petal_client_call *one = &settling.calls[i];

		*one = (struct petal_client_call){
			.size = sizeof(*one),
			.verb = PETAL_CLIENT_FORWARD,
			.flags = kind != NULL ? CLIENT_TAGGED : 0,
			.reason = kind != NULL
					  ? (int)client_tag(output->queue, kind)
					  : 0,
			.deadline_ns = PETAL_CLOCK_NEVER,
			.done = has_settled,
			.context = &settling,
			.receipts = &receipts[i * BATCH],
			.receipt_count = MIN(count - i * BATCH, BATCH),
			.outputs = output,
			.output_count = output != NULL,
			.level = cli_link_level(call->level),
		};
		one->result = petal_client_start(call->link.client, one);
		settling.open |= (unsigned)(one->result == 0) << i;
	}
	err = await_settling(call, &settling);
	for (unsigned i = 0; i < calls; i++) {
		int result = settling.calls[i].result;

		if (result >= 0)
			call->count -= settling.calls[i].receipt_count;
		else if (failure == 0)
			failure = result;
	}
	/* The outcome may be unknown. The messages are done, or come again. */
	if (err == 0 && (failure == -ETIMEDOUT || failure == -ENODATA))
		return -ESTALE;
	if (failure < 0)
		return err < 0 ? err : failure;
	if (output != NULL && call->back_lsn == 0)
		call->back_lsn = settling.calls[0].lsn;
	return 0;
}

/* Taking. */

/* As a worker would. */
static int give_up(struct cli_call *call, const struct refused *refused)
{
	static struct petal_outputs outputs;
	const struct petal_message message = message_of(refused->taken);
	const char *reason = petal_secret_reason(refused->err);
	uint32_t bytes = message.length + 2 * PETAL_DEADLETTER_HEAD_BYTES;
	void *memory = malloc(bytes);
	int err;

	if (memory == NULL)
		return -ENOMEM;
	petal_outputs_init(&outputs, memory, bytes);
	err = petal_deadletter_put(
		&outputs, petal_graph_dead(CLI_GRAPH(&call->plan.pipeline)),
		&message, petal_clock_realtime_ns(), reason);
	if (err == 0)
		err = settle(call, &refused->taken->receipt, 1, outputs.list,
			     NULL);
	free(memory);
	if (err < 0)
		return err;
	fprintf(stderr,
		"petal take: message %s is given up, and in queue 'dead': %s\n",
		refused->taken->name, reason);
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

/* Whether another queue has got the number of a letter's queue. */
static bool is_orphan(const struct cli_call *call,
		      const struct petal_deadletter *head)
{
	return head->queue - 1 < PETAL_LOG_QUEUES_MAX && head->lsn != 0 &&
	       head->lsn <= call->link.look.since_lsn[head->queue - 1];
}

/* Keeps a letter that cannot go back out of the way, until the client is closed. */
static int pass_over(struct cli_call *call, const struct petal_receipt *receipt,
		     const char *kind, int reason)
{
	if (kind != NULL)
		fprintf(stderr,
			"petal take: this message stays in 'dead', because its kind '%s' was "
			"deleted: start a worker for that kind, or use --remove\n",
			kind);
	else
		fprintf(stderr,
			"petal take: this message stays in 'dead', because %s\n",
			reason == -ENOKEY
				? "it is plaintext, and its queue is encrypted"
				: "its queue was deleted");
	call->refused = true;
	call->shown++;
	return petal_client_extend(call->link.client, receipt, 1,
				   PETAL_S(86400), PETAL_CLOCK_NEVER);
}

/* Returns the number of a kind's queue; 0: there is none. */
static uint32_t queue_of_kind(const struct cli_look *seen, const char *kind)
{
	for (unsigned i = 0; i < seen->queue_count; i++) {
		if ((seen->has_states >> i & 1) != 0 &&
		    strcmp(seen->queues[i].name, kind) == 0)
			return i + 1;
	}
	return 0;
}

/* A message for an actor goes by the name of its kind, because another kind may have the number. */
static int put_back(struct cli_call *call, const struct petal_receipt *receipt,
		    struct petal_output *output)
{
	char kind[STORE_QUEUE_BYTES];
	struct durable_message message;
	int err;

	if (!has_kind(output, &message, kind)) {
		/* A queue with states has no groups. */
		if (output->queue - 1 < PETAL_LOG_QUEUES_MAX &&
		    (call->link.look.has_states >> (output->queue - 1) & 1) ==
			    0)
			output->expires_ns = PETAL_COMEBACK_NS;
		err = output->queue == PETAL_CLIENT_REMOVED
			      ? -ENXIO
			      : settle(call, receipt, 1, output, NULL);
		return err == -ENXIO || err == -ENOKEY
			       ? pass_over(call, receipt, NULL, err)
			       : err;
	}
	for (bool has_looked = false;; has_looked = true) {
		output->queue = queue_of_kind(&call->link.look, kind);
		if (output->queue == 0 && has_looked)
			return pass_over(call, receipt, kind, -ENXIO);
		err = output->queue == 0
			      ? -ENXIO
			      : settle(call, receipt, 1, output, kind);
		if (err != -ENXIO ||
		    (err = look(call, petal_clock_now_ns())) < 0)
			return err;
	}
}

/* A message that cannot be delivered stays. Messages that are only shown need no leases. */
static int handle(struct cli_call *call,
		  const struct petal_client_message *const *taken,
		  unsigned count)
{
	struct petal_receipt receipts[TAKEN_MAX];
	struct petal_output outputs[TAKEN_MAX];
	struct refused refused[TAKEN_MAX];
	unsigned refused_count = 0, kept = 0;
	struct petal_deadletter head;
	bool has_failed = false;
	unsigned back = 0;
	int err = 0;

	for (unsigned i = 0; i < count && !has_failed; i++) {
		struct petal_output *output = &outputs[back];
		struct petal_message message = message_of(taken[i]);
		bool is_letter;

		err = cli_secrets_unseal(&secrets, &message);
		if (err < 0) {
			refused[refused_count++] =
				(struct refused){ taken[i], err };
			continue;
		}
		*output = (struct petal_output){ .bytes = message.bytes,
						 .length = message.length };
		is_letter = call->is_dead &&
			    petal_deadletter_read(&message, &head, output) == 0;
		if (is_letter && is_news(call, &message)) {
			call->news += count;
			call->count -= count;
			call->shown += count;
			return 0;
		}
		if (is_letter)
			print_dead(call, &head, output, message.trace);
		else if (call->action == CLI_TAKE_BACK)
			return -PETAL_ECORRUPT;
		if (is_letter && call->action != CLI_TAKE_BACK)
			unseal_letter(&head, output);
		output->queue = is_letter && is_orphan(call, &head)
					? PETAL_CLIENT_REMOVED
					: queue_again(call, output->queue);
		back += call->action == CLI_TAKE_BACK;
		has_failed = call->action != CLI_TAKE_BACK &&
			     !deliver(call, taken[i]->name, &message, output);
		if (!has_failed)
			receipts[kept++] = taken[i]->receipt;
	}
	/* An earlier write may have failed, of a message longer than the buffer. */
	if (fflush(stdout) != 0 || ferror(stdout))
		return errno == 0 ? -EIO : -errno;
	if (call->target == CLI_TAKE_TO_FILE &&
	    call->action == CLI_TAKE_REMOVE && fdatasync(STDOUT_FILENO) < 0 &&
	    errno != EINVAL) {
		cli_call_complain(call, "cannot sync standard output", -errno);
		return -ECONNABORTED;
	}
	cli_renewer_end();
	if (call->action == CLI_TAKE_SHOW) {
		call->count -= count;
		call->shown += count;
		return has_failed ? -ECONNABORTED : 0;
	}
	err = back > 0   ? put_back(call, receipts, outputs)
	      : kept > 0 ? settle(call, receipts, kept, NULL, NULL)
			 : 0;
	for (unsigned i = 0; err >= 0 && i < refused_count; i++)
		err = give_up(call, &refused[i]);
	return has_failed ? -ECONNABORTED : err;
}

/* Handles the oldest messages. Returns 0, 1 if none has come, or an error. */
static int take_some(struct cli_call *call, uint64_t deadline_ns)
{
	const struct petal_client_message *taken[TAKEN_MAX];
	/* A letter that goes back has to fit into one record, and a program may be slow. */
	uint64_t most = call->action == CLI_TAKE_BACK || call->program != NULL
				? 1
				: MIN(call->count, TAKEN_MAX);
	uint64_t begun_ns = petal_clock_now_ns();
	int count = petal_client_take_key_batches(call->link.client,
						  call->queue, (unsigned)most,
						  deadline_ns, taken);
	uint64_t taken_ns = petal_clock_now_ns(), epoch = call->link.look.epoch;
	uint64_t lease_ns = call->link.look.queues[call->queue - 1].lease_ns;
	int err;

	/* The ring cannot say whether the queue is empty, so wait until it can. */
	if (count == -ETIMEDOUT)
		count = look(call, begun_ns);
	if (count <= 0)
		return count == 0 || count == -EINTR ? 1 : count;
	cli_renewer_begin(call->link.client, taken, (unsigned)count, lease_ns);
	err = handle(call, taken, (unsigned)count);
	cli_renewer_end();
	if (err != -ESTALE)
		return err;
	/* After the loss of a primary or a front, the messages come again, and are shown again. */
	if (petal_clock_now_ns() - taken_ns < lease_ns / 2)
		return 0;
	err = look(call, petal_clock_now_ns());
	return err < 0 || call->link.look.epoch != epoch ? err : -ESTALE;
}

static void say_waits(const struct cli_call *call)
{
	fprintf(stderr, "petal take: waits for messages of queue '%s'\n",
		call->queue_name);
}

/* Waits until there are enough dead letters to show. */
static int await_letters(struct cli_call *call)
{
	const struct timespec pause = petal_clock_timespec(AGAIN_NS);
	uint64_t wanted = call->count == UINT64_MAX ? 1 : call->count;

	for (uint64_t looks = 0;; looks++) {
		int err = look(call, petal_clock_now_ns());

		if (err < 0 ||
		    call->link.look.counts[call->queue - 1].ready -
				    call->link.look
					    .outside_ready[call->queue - 1] +
				    call->link.look.outside[call->queue - 1] >=
			    wanted)
			return err;
		if (looks == ROOM_NS / AGAIN_NS)
			say_waits(call);
		nanosleep(&pause, NULL);
	}
}

static int follow(struct cli_call *call)
{
	uint64_t say_ns = petal_clock_now_ns() + ROOM_NS;
	int err = 0;

	while (err >= 0 && call->count > 0) {
		uint64_t begun_ns = petal_clock_now_ns();

		err = take_some(call, begun_ns + SOON_NS);
		if (err != 1) {
			say_ns = PETAL_CLOCK_NEVER;
		} else if (petal_client_waits(call->link.client) ==
			   -ETIMEDOUT) {
			err = look(call, begun_ns);
		} else if (petal_clock_has_come(say_ns)) {
			say_waits(call);
			say_ns = PETAL_CLOCK_NEVER;
		}
	}
	return err < 0 ? err : 0;
}

/* Reads open messages from a position on, and moves it. Returns as petal_client_run(). */
static int peek(const struct cli_call *call, struct petal_position *at,
		uint64_t most, uint64_t deadline_ns,
		struct petal_client_call *ret_read)
{
	int count;

	*ret_read = (struct petal_client_call){ .size = sizeof(*ret_read),
						.verb = PETAL_CLIENT_READ,
						.until = CLIENT_PEEK,
						.deadline_ns = deadline_ns,
						.queue = call->queue,
						.most = (uint32_t)most,
						.lsn = at->lsn,
						.index = at->index,
						.for_ns = at->time_ns };
	count = petal_client_run(call->link.client, ret_read);
	if (count > 0)
		*at = (struct petal_position){ .lsn = ret_read->lsn,
					       .index = ret_read->index,
					       .time_ns = ret_read->for_ns };
	return count;
}

static uint64_t delayed_in(const struct cli_call *call)
{
	return call->link.look.counts[call->queue - 1].delayed;
}

/*
 * Whether the letters from before the first one went back are gone, or may all be held, delayed, or
 * behind such a one. say_unseen() tells of those.
 */
static bool has_only_news(struct cli_call *call)
{
	const struct cli_look *seen = &call->link.look;
	const unsigned i = call->queue - 1;
	uint64_t stuck = MAX(seen->counts[i].leased, call->news) - call->news +
			 delayed_in(call);
	struct petal_position at = { 0 };
	struct petal_client_call read;
	int count;

	if (stuck > 0)
		stuck += seen->counts[i].behind;
	for (uint64_t older = 0; stuck < BATCH && older <= stuck;
	     older += (unsigned)count) {
		count = peek(call, &at, stuck + 1 - older, 0, &read);
		if (count <= 0)
			return count == 0;
		if (read.messages[count - 1]->lsn > call->back_lsn)
			return true;
	}
	return stuck >= BATCH;
}

/* Returns why messages that we have to get have not come; NULL: there are none. */
static const char *why_due(struct cli_call *call)
{
	const struct cli_look *seen = &call->link.look;
	const unsigned i = call->queue - 1;
	/* A leased message blocks its key, but no older letter waits for news. */
	bool has_leases = seen->counts[i].leased > call->news;
	uint64_t due = seen->outside_ready[i] +
		       (has_leases ? 0 : seen->outside_behind[i]);

	if (seen->counts[i].ready > seen->outside_ready[i])
		return WITHHELD;
	if (due == 0 || (call->news > 0 && has_only_news(call)))
		return NULL;
	return seen->counts[i].leased > 0 ? CROWDED : UNLOADED;
}

/*
 * Looks for messages in a queue that has seemed to be empty. Messages that wait behind another of
 * their key, or for a slot, are ready soon. Returns as take_some().
 */
static int take_late(struct cli_call *call)
{
	const struct cli_look *seen = &call->link.look;
	uint64_t begun_ns = 0, epoch = 0, outside = 0;
	bool is_said = false;
	int err = 1;

	while (err == 1 && (err = look(call, petal_clock_now_ns())) == 0) {
		uint64_t now_ns = petal_clock_now_ns();
		const char *why = why_due(call);
		bool has_more = seen->counts[call->queue - 1].behind > 0 ||
				seen->outside_ready[call->queue - 1] > 0 ||
				(seen->given >> call->queue & 1) == 0;

		/* The primary may be dropping expired messages. */
		if (begun_ns == 0 || seen->epoch != epoch ||
		    (why != NULL && seen->outside[call->queue - 1] < outside))
			begun_ns = now_ns;
		outside = seen->outside[call->queue - 1];
		epoch = seen->epoch;
		if (why == NULL && (!has_more || now_ns >= begun_ns + SOON_NS))
			return 1;
		if (why != NULL &&
		    now_ns - begun_ns >= cli_call_patience(call)) {
			fprintf(stderr, "petal take: gives up: %s\n", why);
			return -ECONNABORTED;
		}
		if (why != NULL && !is_said && now_ns >= begun_ns + ROOM_NS) {
			fprintf(stderr, "petal take: waits: %s\n", why);
			is_said = true;
		}
		err = take_some(call,
				now_ns + (why != NULL ? AGAIN_NS : LOOK_NS));
	}
	return err;
}

/* Call this when 'dead' has no more letters for us. */
static void say_unseen(struct cli_call *call)
{
	const struct petal_queue_counts *counts =
		&call->link.look.counts[call->queue - 1];

	if (counts->leased > call->shown) {
		fprintf(stderr,
			"petal take: another program holds %" PRIu64
			" more of 'dead': try again when it has ended\n",
			counts->leased - call->shown);
		call->refused = true;
	}
	if (delayed_in(call) > 0) {
		fprintf(stderr,
			"petal take: leaves %" PRIu64
			" delayed of 'dead': try again when the delay has ended\n",
			delayed_in(call));
		call->refused = true;
	}
}

static int end_early(const struct cli_call *call, const char *why)
{
	fprintf(stderr,
		"petal take: shows only %" PRIu64 " messages of 'dead': %s\n",
		call->shown, why);
	return -ECONNABORTED;
}

/* Shows the next letters. Returns 1 if more may follow, 0 at the end, or an error. */
static int list_some(struct cli_call *call, uint64_t deadline_ns)
{
	struct petal_client_call read;
	int got = peek(call, &call->next, MIN(call->count, BATCH), deadline_ns,
		       &read);
	int count = 0, err;

	while (count < got && read.messages[count]->lsn <= call->last_lsn)
		count++;
	if (count == 0)
		return got == -EINTR ? 1 : MIN(got, 0);
	err = handle(call, read.messages, (unsigned)count);
	return err < 0 ? err : count == got;
}

/*
 * Shows the letters without leasing them. Later ones are left out, so that a listing ends although
 * letters come faster than they are shown.
 */
static int list_letters(struct cli_call *call)
{
	uint64_t since_ns = petal_clock_now_ns();
	bool is_said = false;
	int err = 1;

	if (call->next.lsn == 0) {
		call->last_lsn = call->link.look.lsn != 0 ? call->link.look.lsn
							  : UINT64_MAX;
		call->shown = 0;
	}
	while (call->count > 0 && (err > 0 || err == -ETIMEDOUT)) {
		err = list_some(call,
				err > 0 ? 0 : petal_clock_now_ns() + AGAIN_NS);
		if (err != -ETIMEDOUT) {
			since_ns = petal_clock_now_ns();
			is_said = false;
		} else if (look(call, since_ns) == -ECONNABORTED) {
			return -ECONNABORTED;
		} else if (!is_patient(call, since_ns)) {
			fputs("petal take: gives up: " UNREAD "\n", stderr);
			return -ECONNABORTED;
		} else if (!is_said &&
			   petal_clock_has_come(since_ns + ROOM_NS)) {
			fputs("petal take: waits: " UNREAD "\n", stderr);
			is_said = true;
		}
	}
	/* -EOPNOTSUPP: the ring has just been split. */
	if (ferror(stdout) ||
	    (err != -ERANGE && err != -EIO && err != -EOPNOTSUPP))
		return MIN(err, 0);
	return end_early(call, petal_client_why(call->link.client));
}

static int take_present(struct cli_call *call)
{
	int err = 0;

	if (call->action == CLI_TAKE_SHOW)
		return list_letters(call);
	call->shown = call->news = 0;
	for (uint64_t news = 0; err == 0 && call->count > 0;) {
		err = take_some(call, 0);
		if (err == 1)
			err = take_late(call);
		if (err != 0 || call->news <= 2 * news)
			continue;
		/* Each newer letter stays leased, and would clog the ring. */
		news = call->news;
		err = look(call, petal_clock_now_ns());
		if (err == 0 && has_only_news(call))
			err = 1;
	}
	if (err == 1 && call->is_dead)
		say_unseen(call);
	return err < 0 ? err : 0;
}

/* The map of a look may lack shards, so each one has to say where its lanes end. */
static unsigned end_of_lanes(const struct cli_look *look)
{
	struct petal_lanes lanes = PETAL_LANES_ALL;

	petal_lanes_of(look->queues, look->queue_count, &lanes);
	return lanes.end;
}

/* The rules for dead letters compare places in a ring, so they apply to one shard at a time. */
static int take_shards(struct cli_call *call)
{
	int err = 0;

	while (err == 0 && call->count > 0 && call->lane < PETAL_LANES) {
		err = cli_link_narrow(&call->link, call->lane);
		if (err == 0)
			err = look(call, petal_clock_now_ns());
		if (err == 0)
			err = take_present(call);
		/* A split may have taken letters away meanwhile. */
		if (err == 0)
			err = look(call, petal_clock_now_ns());
		if (err == 0) {
			call->lane = end_of_lanes(&call->link.look);
			call->next = (struct petal_position){ 0 };
			call->back_lsn = 0;
		}
	}
	return err;
}

static int take_all(struct cli_call *call)
{
	int err;

	if (call->follow && call->action != CLI_TAKE_SHOW)
		return follow(call);
	err = call->follow && call->next.lsn == 0 && call->lane == 0
		      ? await_letters(call)
		      : 0;
	if (err < 0)
		return err;
	return call->is_dead && call->link.look.map != 0 ? take_shards(call)
							 : take_present(call);
}

/* Without the keys, the dead still have their reasons, and go back. */
static int open_secrets(struct cli_call *call)
{
	static _Alignas(64) struct petal_secret_seen seen;
	int err;

	if (secrets.room_bytes > 0 || call->action == CLI_TAKE_BACK)
		return 0;
	err = cli_secrets_open(&call->link,
			       call->is_dead ? CLI_SECRETS_ALL : call->queue,
			       call->is_dead ? NULL : &seen, &secrets);
	return call->is_dead ? 0 : err;
}

static int take(struct cli_call *call)
{
	int err;

	call->link.flags = PETAL_CLIENT_ONCE;
	call->link.is_brief = true;
	do {
		err = cli_call_find(call) != 0 ? -ECONNABORTED
					       : open_secrets(call);
		if (err < 0)
			break;
		err = take_all(call);
		/* Another ring of this name has other letters. */
		if (cli_link_is_gone(err) && call->action == CLI_TAKE_SHOW &&
		    call->shown > 0)
			err = end_early(call, "the ring was deleted");
	} while ((cli_link_is_gone(err) || err == -EUSERS) && !ferror(stdout));
	if ((err == -EACCES || err == -EPERM || err == -ENOKEY ||
	     err == -EINVAL) &&
	    !ferror(stdout)) {
		fprintf(stderr, "petal take: cannot take: %s\n",
			petal_client_why(call->link.client));
		err = -ECONNABORTED;
	}
	cli_link_close(&call->link);
	if (err == -ECONNABORTED)
		return 1;
	/* cli_end() says so. */
	if (ferror(stdout)) {
		errno = -err;
		return 1;
	}
	if (err == -EAGAIN) {
		fputs("petal take: the ring is full, and nobody acknowledges "
		      "its older messages: the messages printed last stay in "
		      "the queue\n",
		      stderr);
		return 1;
	}
	if (err == -ESTALE) {
		fputs("petal take: its leases have ended, perhaps while it was "
		      "suspended: the messages printed last stay in the queue\n",
		      stderr);
		return 1;
	}
	return err < 0 ? cli_call_complain(call, "cannot take", err)
		       : call->refused;
}

static void usage(FILE *to)
{
	fputs("Usage: petal take [--count N | --whole] [--follow] [--names] [--back|--remove]\n"
	      "                  [--url URL] [--patience SECONDS|forever] FILE QUEUE\n"
	      "       petal take [OPTION]... FILE QUEUE -- PROGRAM [ARG]...\n"
	      "       petal take [OPTION]... RING@DIR[,DIR]... QUEUE\n"
	      "       petal take [OPTION]... petal://HOST,HOST/RING QUEUE\n\n"
	      "Prints the messages of a queue, one on each line, and removes them from the\n"
	      "queue. A pipe or a socket needs --remove. PROGRAM is run for each message, with\n"
	      "the message as its input, and removes the message by exiting with 0.\n"
	      "The queue 'dead' has the messages that the pipeline has given up. These\n"
	      "messages are printed with the reason, and stay without PROGRAM.\n" CLI_CALL_HELP
	      "  --count N   take at most N messages\n"
	      "  --whole     print one message of any bytes, without adding a newline; with\n"
	      "              PROGRAM, pass each message that way\n"
	      "  --follow    wait for more messages\n"
	      "  --names     print the name, trace and originator of each message before it;\n"
	      "              a redelivered message has the same name\n"
	      "  --back      put the messages of 'dead' back into the queues where they failed\n"
	      "  --remove    remove the messages, even if they are in 'dead' or go into a pipe\n"
	      "  --dir DIR   the nodes of a RING that is only a name\n"
	      "  --url URL   use the nodes at petal://HOST,HOST, whatever FILE says\n"
	      "  --patience SECONDS|forever\n"
	      "              timeout for a ring that is full or does not respond\n",
	      to);
}

/* Returns the number of arguments before "-- PROGRAM". */
static int split_program(int argc, char **argv, struct cli_call *call)
{
	for (int i = 3; i < argc; i++) {
		if (strcmp(argv[i], "--") == 0) {
			call->program = &argv[i + 1];
			/* An ignored SIGCHLD would hide the program's status. */
			signal(SIGCHLD, SIG_DFL);
			return i;
		}
	}
	return argc;
}

static enum cli_take_target find_target(const struct cli_call *call)
{
	struct stat out = { 0 };

	if (call->program != NULL)
		return CLI_TAKE_TO_PROGRAM;
	fstat(STDOUT_FILENO, &out);
	if (S_ISFIFO(out.st_mode) || S_ISSOCK(out.st_mode))
		return CLI_TAKE_TO_PIPE;
	return S_ISCHR(out.st_mode) ? CLI_TAKE_TO_DEVICE : CLI_TAKE_TO_FILE;
}

int cli_take(int argc, char **argv)
{
	static struct cli_call call;
	bool back = false, remove = false;
	const struct cli_option options[] = {
		{ "count", .text = &call.given.count },
		{ "follow", .flag = &call.follow },
		{ "back", .flag = &back },
		{ "names", .flag = &call.names },
		{ "whole", .flag = &call.whole },
		{ "remove", .flag = &remove },
		{ "dir", .text = &call.given.dir },
		{ "url", .text = &call.given.url },
		{ "patience", .text = &call.given.patience },
		{ 0 },
	};
	char error[PETAL_SETTINGS_ERROR_BYTES];
	int code = cli_call_read(split_program(argc, argv, &call), argv,
				 options, usage, true, &call);

	if (code >= 0)
		return code;
	if (call.program != NULL && call.program[0] == NULL) {
		fputs("petal take: expected a program after --\n", stderr);
		return 2;
	}
	if (call.whole &&
	    ((call.count > 1 && call.program == NULL) || call.names)) {
		fputs("petal take: --whole writes the bytes of one message, "
		      "expected neither --count nor --names\n",
		      stderr);
		return 2;
	}
	if (call.count == 0)
		call.count = call.whole && call.program == NULL ? 1
								: UINT64_MAX;
	call.is_dead = call.queue ==
		       petal_graph_dead(CLI_GRAPH(&call.plan.pipeline));
	if (back && (!call.is_dead || remove || call.program != NULL)) {
		fputs("petal take: --back is for queue 'dead', "
		      "expected neither --remove nor a program\n",
		      stderr);
		return 2;
	}
	if (call.is_dead && !remove && call.program == NULL)
		call.action = back ? CLI_TAKE_BACK : CLI_TAKE_SHOW;
	call.target = find_target(&call);
	if (call.target == CLI_TAKE_TO_PIPE && !call.is_dead && !remove) {
		fputs("petal take: messages in a pipe or socket are lost if its reader fails: "
		      "write -- PROGRAM in place of the pipe, or "
		      "-- bash -o pipefail -c 'A | B' for several, or add --remove to remove "
		      "them anyway\n",
		      stderr);
		return 2;
	}
	/* For the dead, too, which are then shown as they are. */
	if (cli_secrets_check(&call.plan,
			      call.is_dead ? CLI_SECRETS_ALL : call.queue,
			      error) < 0 &&
	    !back) {
		fprintf(stderr, "petal take: %s\n", error);
		if (!call.is_dead)
			return 2;
	}
	code = take(&call);
	cli_secrets_close(&secrets);
	return code;
}
