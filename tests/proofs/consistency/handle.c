/* SPDX-License-Identifier: Apache-2.0 */
/* A producer and a taker that leave all failures to fabric/client.h. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/client.h"
#include "shm/clock.h"
#include "tests/proofs/consistency/client.h"

#define WINDOW 32u
#define LATE_US 1400000 /* the lease is 1 s */
/* Where a receipt has the epoch of its lease: see fabric/client/local/leases.c. */
#define EPOCH_OFFSET 4u

struct push {
	struct petal_client_call call;
	struct petal_output output;
	uint64_t body[CLIENT_WORDS];
	bool is_under_way;
};

static struct petal_client *handle;
static unsigned under_way;

static void note_fault(const char *what, int err)
{
	client_note("X %" PRIu64 " %s:%d:%s", client_wall_ns(), what, err,
		    petal_client_why(handle));
	client_nap(100000);
}

static bool open_handle(void)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.level = client.level,
	};
	char address[512];

	if (strncmp(client.dir, "petal://", strlen("petal://")) == 0)
		snprintf(address, sizeof(address), "%s/%s", client.dir,
			 client.ring_name);
	else
		snprintf(address, sizeof(address), "%s@%s", client.ring_name,
			 client.dir);
	while (petal_client_open(address, &options, PETAL_CLOCK_NEVER,
				 &handle) < 0) {
		petal_client_close(handle);
		if (client_over)
			return false;
		client_nap(100000);
	}
	client.queue = (uint32_t)petal_client_queue(handle, client.queue_name);
	if (client.next_name != NULL)
		client.next =
			(uint32_t)petal_client_queue(handle, client.next_name);
	return true;
}

static void on_pushed(struct petal_client_call *call)
{
	struct push *push = call->context;
	uint64_t uid = push->body[0];

	push->is_under_way = false;
	under_way--;
	if (call->result == 0)
		client_note("A %" PRIu64 " %" PRIu64 " %" PRIu64 " 0 handle",
			    client_wall_ns(), uid, call->lsn);
	else if (call->result == -EAGAIN)
		client_note("R %" PRIu64 " %" PRIu64 " %d handle",
			    client_wall_ns(), uid, call->result);
	else if (call->result == -ETIMEDOUT || call->result == -ENODATA ||
		 call->result == -ECANCELED)
		client_note("U %" PRIu64 " %" PRIu64 " %d handle",
			    client_wall_ns(), uid, call->result);
	else
		note_fault("put", call->result);
}

/* One put in eight has a short deadline. */
static void start_push(struct push *push, uint64_t number)
{
	struct client_body *body = (void *)push->body;

	client_fill(body, client_uid(number), client_key());
	push->output = (struct petal_output){
		.queue = client.queue,
		.length = body->length,
		.bytes = body,
		.key = body->key,
	};
	push->call = (struct petal_client_call){
		.size = sizeof(push->call),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = lrand48() % 8 == 0 ? client_after_ms(100)
						  : PETAL_CLOCK_NEVER,
		.done = on_pushed,
		.context = push,
		.outputs = &push->output,
		.output_count = 1,
	};
	client_note("P %" PRIu64 " %" PRIu64 " %s %d %" PRIu64 " 0",
		    client_wall_ns(), body->uid, client.queue_name,
		    (int)client.level, body->key);
	if (petal_client_start(handle, &push->call) < 0)
		_exit(3);
	push->is_under_way = true;
	under_way++;
}

void client_push(void)
{
	static struct push pushes[WINDOW];
	uint64_t number = 1;

	if (!open_handle())
		return;
	while (!client_over && (!client_calm || under_way > 0)) {
		unsigned burst = lrand48() % 4 == 0 ? 4 : 1;
		uint64_t end_ns = client_after_ms(1000 * burst / client.rate);

		for (; burst > 0 && !client_calm &&
		       !pushes[number % WINDOW].is_under_way;
		     burst--, number++)
			start_push(&pushes[number % WINDOW], number);
		while (petal_client_step(handle, end_ns) > 0)
			;
	}
	petal_client_close(handle);
}

static void note_all(char kind, const struct petal_client_message **messages,
		     int count, const char *end)
{
	for (int i = 0; i < count; i++)
		client_note(
			"%c %" PRIu64 " %" PRIu64 " %s %" PRIu64 " %" PRIu32
			" %d %s",
			kind, client_wall_ns(),
			((const struct client_body *)messages[i]->bytes)->uid,
			client.queue_name, messages[i]->lsn, messages[i]->index,
			(int)getpid(), end);
}

static void note_take(const struct petal_client_message *message,
		      uint64_t begin)
{
	const struct client_body *body = message->bytes;
	uint32_t epoch;

	if (!client_is_whole(body, message->length) ||
	    body->key != message->key)
		note_fault("corrupt", 0);
	memcpy(&epoch, message->receipt.opaque + EPOCH_OFFSET, sizeof(epoch));
	client_note("T %" PRIu64 " %" PRIu64 " %" PRIu64 " %s %" PRIu64
		    " %" PRIu32 " %" PRIu32 " %" PRIu32 " %d 0",
		    begin, client_wall_ns(), body->uid, client.queue_name,
		    message->lsn, message->index, message->redelivered, epoch,
		    (int)getpid());
}

static void finish(const struct petal_client_message **messages, int count)
{
	long dice = client_calm ? 999 : lrand48() % 1000;
	struct petal_receipt receipts[CLIENT_BATCH];
	struct petal_output outputs[CLIENT_BATCH];
	char end[32];
	int err;

	for (int i = 0; i < count; i++) {
		receipts[i] = messages[i]->receipt;
		outputs[i] = (struct petal_output){
			.queue = client.next,
			.length = messages[i]->length,
			.bytes = messages[i]->bytes,
			.key = messages[i]->key,
		};
	}
	if (dice < 3)
		kill(getpid(), SIGKILL);
	if (dice < 20) {
		petal_client_release(handle, receipts, count,
				     dice < 10 ? 0 : PETAL_MS(50),
				     client_after_ms(3000));
		return;
	}
	if (dice < 23)
		petal_client_extend(handle, receipts, count, PETAL_S(3),
				    client_after_ms(3000));
	if (dice < 26)
		client_nap(LATE_US);
	note_all('K', messages, count, "handle");
	err = petal_client_forward(handle, receipts, count, outputs,
				   client.next_name != NULL ? count : 0,
				   client_after_ms(10000));
	if (err == -ETIMEDOUT || err == -ENODATA)
		err = CLIENT_UNKNOWN;
	else if (err < 0 && err != -ESTALE && err != -EAGAIN && err != -EINTR)
		note_fault("forward", err);
	snprintf(end, sizeof(end), "%d handle", err);
	note_all('k', messages, count, end);
}

void client_pull(void)
{
	const struct petal_client_message *messages[CLIENT_BATCH];

	if (!open_handle())
		return;
	while (!client_over) {
		uint64_t begin = client_wall_ns();
		int count =
			petal_client_take(handle, client.queue,
					  lrand48() % 3 == 0 ? CLIENT_BATCH : 1,
					  client_after_ms(500), messages);

		if (count < 0 && count != -EINTR && count != -ETIMEDOUT)
			note_fault("take", count);
		for (int i = 0; i < count; i++)
			note_take(messages[i], begin);
		if (count > 0)
			finish(messages, count);
	}
	petal_client_close(handle);
}
