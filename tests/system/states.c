/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The calls for states against a real cluster: see states.sh.
 *
 *    states SCENE ADDRESS
 *
 * The ring of the address gets the queues "actors" and "answers", which keep states, and "plain".
 */
#include <errno.h>
#include <jansson.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/client.h"
#include "fabric/client/core/private.h"
#include "fabric/log/lease_transfer.h"
#include "fabric/ring/private.h"
#include "shm/clock.h"

#define ACTORS 1u
#define ANSWERS 2u
#define PLAIN 3u
#define SET(queue) ((queue) | PETAL_STATE_SET)
#define DELETE(queue) ((queue) | PETAL_STATE_DELETE)
#define WAITERS 3000u
#define STATES 40000u
#define TIMERS 60000u

#define EXPECT(value, wanted) expect(__LINE__, #value, (value), (wanted))

static struct petal_client *client;
static const char *address;
static uint8_t filler[3u << 20];

static void expect(int line, const char *text, long value, long wanted)
{
	if (value == wanted)
		return;
	fprintf(stderr, "states.c:%d: %s is %ld, expected %ld (%s)\n", line,
		text, value, wanted, petal_client_why(client));
	exit(1);
}

/* This time only ends a hang. */
static uint64_t patient(void)
{
	return petal_clock_now_ns() + PETAL_S(90);
}

static void create(uint64_t data_bytes)
{
	static const char *const queues[] = { "actors:state=yes",
					      "answers:state=yes", "plain" };
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;

	spec.data_bytes = data_bytes;
	spec.queues = queues;
	spec.queue_count = 3;
	EXPECT(petal_client_create(client, &spec, patient()), 0);
}

static struct petal_output output(uint32_t queue, uint64_t key, uint32_t length)
{
	return (struct petal_output){ .queue = queue,
				      .length = length,
				      .bytes = filler + key % 251,
				      .key = key };
}

static int put(struct petal_output one)
{
	return petal_client_put(client, &one, 1, patient());
}

static long length_of(const struct petal_client_message *message)
{
	if (message->state == NULL)
		return -1;
	EXPECT(memcmp(message->state, filler + message->key % 251,
		      message->state_length),
	       0);
	return message->state_length;
}

/* Returns the length of a key's state, or -1. */
static long get(uint32_t queue, uint64_t key)
{
	const struct petal_client_message *message;
	int found = petal_client_get(client, queue, key, false, patient(),
				     &message);

	EXPECT(found < 0 ? found : 0, 0);
	return found == 0 ? -1 : length_of(message);
}

static const struct petal_client_message *take(void)
{
	const struct petal_client_message *message;

	EXPECT(petal_client_take(client, ACTORS, 1, patient(), &message), 1);
	return message;
}

static long counted(uint32_t queue, const char *name)
{
	struct petal_client_call call = { .size = sizeof(call),
					  .verb = PETAL_CLIENT_LOOK,
					  .deadline_ns = patient() };
	json_t *look, *queues;
	long count;

	EXPECT(petal_client_run(client, &call), 0);
	look = json_loads(call.answer, 0, NULL);
	queues = json_object_get(look, "queues");
	count = json_integer_value(json_object_get(
		queue == 0 ? look : json_array_get(queues, queue - 1), name));
	json_decref(look);
	return count;
}

static void put_many(struct petal_output model, unsigned count)
{
	struct petal_output outputs[200];

	for (unsigned done = 0; done < count; done += 200) {
		for (unsigned i = 0; i < 200; i++) {
			outputs[i] = output(model.queue, model.key + done + i,
					    model.length);
			outputs[i].after_ns = model.after_ns;
		}
		EXPECT(petal_client_put(client, outputs, 200, patient()), 0);
	}
}

static void try_turns(void)
{
	struct petal_output outputs[] = { output(SET(ACTORS), 7, 0),
					  output(PLAIN, 0, 5) };
	const struct petal_client_message *message;
	struct petal_receipt receipt;

	for (unsigned i = 0; i < 3; i++)
		EXPECT(put(output(ACTORS, 7, 10)), 0);
	message = take();
	receipt = message->receipt;
	EXPECT(length_of(message), -1);
	EXPECT(petal_client_forward(client, &receipt, 1, outputs, 2, patient()),
	       0);
	outputs[0].length = 900;
	EXPECT(petal_client_forward(client, &receipt, 1, outputs, 2, patient()),
	       -ESTALE);
	message = take();
	receipt = message->receipt;
	EXPECT(length_of(message), 0);
	EXPECT(petal_client_forward(client, &receipt, 1, outputs, 1, patient()),
	       0);
	EXPECT(counted(ACTORS, "state_bytes"), 900);
	EXPECT(counted(ACTORS, "enqueued"), 3);
	message = take();
	receipt = message->receipt;
	EXPECT(length_of(message), 900);
	outputs[0] = output(DELETE(ACTORS), 7, 0);
	EXPECT(petal_client_forward(client, &receipt, 1, outputs, 1, patient()),
	       0);
	EXPECT(get(ACTORS, 7), -1);
}

static void try_bad_calls(void)
{
	struct petal_output delayed = output(SET(ACTORS), 1, 1);
	const struct petal_client_message *message;

	delayed.after_ns = 1;
	EXPECT(put(delayed), -EINVAL);
	EXPECT(put(output(ACTORS, 0, 1)), -EINVAL);
	EXPECT(put(output(SET(ACTORS), 0, 1)), -EINVAL);
	EXPECT(put(output(SET(PLAIN), 1, 1)), -EINVAL);
	EXPECT(put(output(SET(99), 1, 1)), -EINVAL);
	EXPECT(put(output(DELETE(ACTORS), 1, 1)), -EINVAL);
	EXPECT(put(output(SET(DELETE(ACTORS)), 1, 0)), -EINVAL);
	EXPECT(petal_client_get(client, PLAIN, 1, true, patient(), &message),
	       -EINVAL);
	EXPECT(petal_client_get(client, ANSWERS, 1, true, 0, &message), 0);
}

static void try_timer(void)
{
	struct petal_output timer = output(ACTORS, 8, 11);
	const struct petal_client_message *message;

	timer.after_ns = PETAL_S(3600);
	EXPECT(put(timer), 0);
	timer.length = 12;
	timer.after_ns = PETAL_MS(20);
	EXPECT(put(timer), 0);
	message = take();
	EXPECT(message->length, 12);
	EXPECT((long)message->key, 8);
	EXPECT(memcmp(message->bytes, timer.bytes, 12), 0);
	EXPECT(petal_client_ack(client, &message->receipt, 1, patient()), 0);
}

static void on_answer(struct petal_client_call *call)
{
	EXPECT(call->result, 1);
	EXPECT((long)call->messages[0]->key, (long)call->key);
	EXPECT(length_of(call->messages[0]), 9);
	++*(unsigned *)call->context;
}

static void try_waiters(void)
{
	static struct petal_client_call calls[WAITERS];
	unsigned ended = 0;

	for (unsigned i = 0; i < WAITERS; i++) {
		calls[i] = (struct petal_client_call){
			.size = sizeof(calls[i]),
			.verb = PETAL_CLIENT_GET,
			.deadline_ns = PETAL_CLOCK_NEVER,
			.done = on_answer,
			.context = &ended,
			.queue = ANSWERS,
			.until = PETAL_STATE_EXISTS,
			.key = 100 + i,
		};
		EXPECT(petal_client_start(client, &calls[i]), 0);
	}
	EXPECT(get(ANSWERS, 100), -1);
	EXPECT(ended, 0);
	put_many(output(SET(ANSWERS), 100, 9), WAITERS);
	while (ended < WAITERS)
		EXPECT(petal_client_step(client, patient()) > 0, true);
}

static void play_calls(void)
{
	create(0);
	try_turns();
	try_bad_calls();
	try_timer();
	try_waiters();
	EXPECT(put(output(SET(ACTORS), 9, sizeof(filler) - 256)), 0);
	EXPECT(get(ACTORS, 9), sizeof(filler) - 256);
}

/* A ring of 64 KiB has 11 KiB for new keys, 13 KiB for longer states, and 14 KiB for all values. */
static void play_budget(void)
{
	struct petal_output outputs[2];

	create(64u << 10);
	for (uint64_t key = 1; key <= 88; key++)
		EXPECT(put(output(SET(ACTORS), key, 100)), 0);
	EXPECT(put(output(SET(ACTORS), 89, 1)), -EDQUOT);
	EXPECT(put(output(ACTORS, 89, 1)), -EDQUOT);
	EXPECT(put(output(SET(ACTORS), 88, 4000)), -EDQUOT);
	EXPECT(put(output(SET(ACTORS), 88, 2000)), 0);
	/* The answers have room for eight, so later ones wait until these have expired. */
	for (uint64_t turn = 1; turn <= 400; turn++) {
		EXPECT(put(output(ACTORS, 1 + turn % 5, 700)), 0);
		outputs[0] = output(SET(ACTORS), 1 + turn % 5, turn % 100);
		outputs[1] = output(SET(ANSWERS), turn, 1);
		outputs[1].expires_ns = PETAL_MS(300);
		EXPECT(petal_client_forward(
			       client,
			       &(struct petal_receipt[]){ take()->receipt }[0],
			       1, outputs, turn <= 20 ? 2 : 1, patient()),
		       0);
	}
	EXPECT(get(ANSWERS, 1), -1);
	for (uint64_t key = 6; key < 88; key++)
		EXPECT(get(ACTORS, key), 100);
	EXPECT(put(output(DELETE(ACTORS), 88, 0)), 0);
	EXPECT(put(output(SET(ACTORS), 89, 1)), 0);
}

/* The states need more than the full size of a ring, and the timers more than its memory. */
static void play_fill(void)
{
	struct petal_output timer = output(ACTORS, 1, 300);

	create(0);
	put_many(output(SET(ACTORS), 1, 100), STATES);
	EXPECT(counted(0, "data_bytes"), 32 << 20);
	timer.after_ns = PETAL_S(3600);
	put_many(timer, TIMERS);
}

/* The nodes have no ring_memory left, so the ring stays at 256 KiB. */
static void play_limit(void)
{
	create(0);
	for (uint64_t key = 1; key <= 352; key++)
		EXPECT(put(output(SET(ACTORS), key, 100)), 0);
	EXPECT(put(output(SET(ACTORS), 353, 100)), -EDQUOT);
	EXPECT(put(output(SET(ACTORS), 352, 200)), 0);
}

static void play_check(void)
{
	static bool seen[STATES + 1];
	struct petal_client_call call = { .size = sizeof(call),
					  .verb = PETAL_CLIENT_SCAN,
					  .queue = ACTORS,
					  .most = PETAL_CLIENT_TAKE_MAX };
	const struct petal_client_message *message;
	unsigned count = 0;

	do {
		call.deadline_ns = patient();
		EXPECT(petal_client_run(client, &call) >= 0, true);
		for (int i = 0; i < call.result; i++, count++) {
			uint64_t key = call.messages[i]->key;

			EXPECT(key <= STATES && !seen[key], true);
			EXPECT(length_of(call.messages[i]), 100);
			seen[key] = true;
		}
	} while (call.cursor != 0);
	EXPECT(count, STATES);
	EXPECT(counted(ACTORS, "states"), STATES);
	EXPECT(put(output(ACTORS, 5, 1)), 0);
	message = take();
	EXPECT(length_of(message), 100);
	EXPECT(petal_client_ack(client, &message->receipt, 1, patient()), 0);
	EXPECT(counted(ACTORS, "delayed") + counted(ACTORS, "outside_delayed"),
	       TIMERS);
}

/* A taker that is preempted at one of these points, until its primary has noted all leases. */
static enum { NOWHERE, AFTER_LEASE, BEFORE_EXTENSION, BEFORE_NOTE } preemption;
static pthread_t resizer;
static _Atomic bool is_resized;
static bool was_noted, has_leased;
static const struct petal_ring *leased_from;

static void *resize(void *unused)
{
	static uint64_t data_bytes = 1u << 20;
	struct petal_client *other;
	char request[256];
	struct petal_client_call call = { .size = sizeof(call),
					  .verb = PETAL_CLIENT_ASK,
					  .deadline_ns = patient(),
					  .request = request };

	data_bytes ^= 3u << 20;
	EXPECT(petal_client_open(address, NULL, 0, &other), 0);
	snprintf(request, sizeof(request),
		 "{\"op\":\"ring-resize\",\"name\":\"%s\",\"data_bytes\":%lu}",
		 petal_client_ring(other), (unsigned long)data_bytes);
	for (bool is_done = false; !is_done; usleep(10000)) {
		int err = petal_client_run(other, &call);
		json_t *answer = err == 0 ? json_loads(call.answer, 0, NULL)
					  : NULL;

		EXPECT(err == -EAGAIN ? 0 : err, 0);
		EXPECT(petal_clock_has_come(call.deadline_ns), false);
		is_done = json_is_true(json_object_get(answer, "done"));
		json_decref(answer);
	}
	petal_client_close(other);
	is_resized = true;
	return unused;
}

static bool is_noted(const struct petal_ring *ring)
{
	return petal_load(&ring->log.marks->is_paused, PETAL_RELAXED) ==
	       PETAL_LASTING_NOTED;
}

static void preempt(const struct petal_ring *ring)
{
	preemption = NOWHERE;
	is_resized = false;
	EXPECT(pthread_create(&resizer, NULL, resize, NULL), 0);
	while (!is_resized && !is_noted(ring))
		usleep(100);
	usleep(300);
	was_noted = is_noted(ring);
}

__typeof__(petal_ring_lease) __real_petal_ring_lease, __wrap_petal_ring_lease;
__typeof__(petal_ring_extend) __real_petal_ring_extend,
	__wrap_petal_ring_extend;
__typeof__(petal_ring_note) __real_petal_ring_note, __wrap_petal_ring_note;

int __wrap_petal_ring_lease(struct petal_ring *ring, uint32_t queue,
			    uint32_t holder, struct petal_message *ret_message)
{
	int err = __real_petal_ring_lease(ring, queue, holder, ret_message);

	has_leased = true;
	leased_from = ring;
	if (err == 0 && preemption == AFTER_LEASE)
		preempt(ring);
	return err;
}

int __wrap_petal_ring_extend(struct petal_ring *ring,
			     const struct petal_message *message,
			     uint64_t for_ns)
{
	if (preemption == BEFORE_EXTENSION)
		preempt(ring);
	return __real_petal_ring_extend(ring, message, for_ns);
}

int __wrap_petal_ring_note(struct petal_ring *ring,
			   const struct petal_message *messages, unsigned count,
			   bool is_release, uint64_t silent_ns,
			   uint64_t *ret_end_pos)
{
	if (preemption == BEFORE_NOTE)
		preempt(ring);
	return __real_petal_ring_note(ring, messages, count, is_release,
				      silent_ns, ret_end_pos);
}

/* A client goes through a front if the primary's node has been slower than the others. */
static void open_in_memory(void)
{
	const struct petal_client_message *message;
	uint64_t end_ns = patient();

	for (has_leased = false; !has_leased;) {
		petal_client_close(client);
		EXPECT(petal_client_open(address, NULL, end_ns, &client), 0);
		EXPECT(petal_client_take(client, PLAIN, 1, 0, &message) <= 0,
		       true);
		EXPECT(petal_clock_has_come(end_ns), false);
	}
}

/* The worker gets no lease that the next epoch knows otherwise, and that costs it no try. */
static void play_preempted(void)
{
	create(1u << 20);
	for (unsigned key = 1; key <= 4; key++) {
		struct petal_client_call call = { .size = sizeof(call),
						  .verb = PETAL_CLIENT_TAKE,
						  .deadline_ns = patient(),
						  .until = CLIENT_NO_NOTE,
						  .for_ns = PETAL_S(1000),
						  .queue = ACTORS,
						  .most = 1 };
		struct petal_receipt receipt;

		EXPECT(put(output(ACTORS, key, 10)), 0);
		open_in_memory();
		preemption = key <= 2 ? AFTER_LEASE : BEFORE_EXTENSION;
		EXPECT(petal_client_run(client, &call), 1);
		EXPECT(preemption, NOWHERE);
		EXPECT(pthread_join(resizer, NULL), 0);
		EXPECT(call.messages[0]->redelivered >= was_noted, true);
		EXPECT(call.messages[0]->ends.returned,
		       call.messages[0]->redelivered);
		receipt = call.messages[0]->receipt;
		EXPECT(petal_client_ack(client, &receipt, 1, patient()), 0);
	}
}

static void keep_receipt(struct petal_client_call *call)
{
	if (call->result > 0)
		*(struct petal_receipt *)call->context =
			call->messages[0]->receipt;
}

/* A take that is cancelled while its epoch ends leaves no lease in the next one. */
static void play_cancelled(void)
{
	create(1u << 20);
	for (unsigned key = 1; key <= 4; key++) {
		struct petal_receipt receipt;
		struct petal_client_call call = { .size = sizeof(call),
						  .verb = PETAL_CLIENT_TAKE,
						  .deadline_ns = patient(),
						  .done = keep_receipt,
						  .context = &receipt,
						  .queue = PLAIN,
						  .most = 1 };
		const struct petal_client_message *message;

		open_in_memory();
		EXPECT(put(output(PLAIN, key, 10)), 0);
		preemption = BEFORE_NOTE;
		EXPECT(petal_client_start(client, &call), 0);
		while (preemption != NOWHERE && client_has_calls(client))
			petal_client_step(client, 0);
		EXPECT(preemption, NOWHERE);
		petal_client_cancel(client, &call);
		while (client_has_calls(client))
			petal_client_step(client, PETAL_CLOCK_NEVER);
		EXPECT(pthread_join(resizer, NULL), 0);
		EXPECT(counted(PLAIN, "leased"), call.result);
		if (call.result == 0) {
			EXPECT(petal_client_take(client, PLAIN, 1, patient(),
						 &message),
			       1);
			receipt = message->receipt;
		}
		EXPECT(petal_client_ack(client, &receipt, 1, patient()), 0);
	}
}

static struct petal_receipt lease_for_long(struct petal_client *taker)
{
	struct petal_client_call call = { .size = sizeof(call),
					  .verb = PETAL_CLIENT_TAKE,
					  .deadline_ns = patient(),
					  .for_ns = PETAL_S(1000),
					  .queue = PLAIN,
					  .most = 1 };

	EXPECT(petal_client_run(taker, &call), 1);
	return call.messages[0]->receipt;
}

/* Takes the message of a lease that has ended, before the grace time could have ended it. */
static void take_again(void)
{
	const struct petal_client_message *message;
	struct petal_receipt receipt;

	EXPECT(pthread_join(resizer, NULL), 0);
	EXPECT(petal_client_take(client, PLAIN, 1,
				 petal_clock_now_ns() + PETAL_LASTING_GRACE_NS -
					 PETAL_S(2),
				 &message),
	       1);
	receipt = message->receipt;
	EXPECT(petal_client_ack(client, &receipt, 1, patient()), 0);
}

/*
 * The next epoch learns of a release, or a shorter lease, that comes after the last memos. The ring
 * grows and shrinks in turn, and every second pair of messages has a key.
 */
static void play_changed(void)
{
	create(1u << 20);
	for (unsigned round = 0; round < 8; round++) {
		struct petal_receipt receipt;
		struct petal_client_call call = {
			.size = sizeof(call),
			.verb = round < 4 ? PETAL_CLIENT_RELEASE
					  : PETAL_CLIENT_EXTEND,
			.deadline_ns = patient(),
			.for_ns = round < 4 ? 0 : PETAL_MS(200),
			.receipts = &receipt,
			.receipt_count = 1
		};

		open_in_memory();
		EXPECT(put(output(PLAIN, round / 2 % 2, 10)), 0);
		receipt = lease_for_long(client);
		preempt(leased_from);
		EXPECT(petal_client_run(client, &call), 0);
		take_again();
	}
}

/* Returns a process that has a lease through a front. */
static pid_t start_worker(void)
{
	struct petal_client *far;
	char byte = 0;
	int ends[2];
	pid_t pid;

	EXPECT(pipe(ends), 0);
	pid = fork();
	if (pid == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		EXPECT(petal_client_open(petal_client_ring(client), NULL,
					 patient(), &far),
		       0);
		lease_for_long(far);
		EXPECT(write(ends[1], &byte, 1), 1);
		pause();
	}
	close(ends[1]);
	EXPECT(read(ends[0], &byte, 1), 1);
	close(ends[0]);
	return pid;
}

/* A front ends the lease of a worker that dies between two epochs. */
static void play_killed(void)
{
	create(1u << 20);
	for (unsigned round = 0; round < 4; round++) {
		pid_t worker;

		open_in_memory();
		EXPECT(put(output(PLAIN, round / 2 % 2, 10)), 0);
		worker = start_worker();
		preempt(leased_from);
		EXPECT(kill(worker, SIGKILL), 0);
		EXPECT(waitpid(worker, NULL, 0), worker);
		take_again();
	}
}

int main(int argc, char **argv)
{
	static const struct {
		const char *name;
		void (*play)(void);
	} scenes[] = { { "calls", play_calls },
		       { "budget", play_budget },
		       { "preempted", play_preempted },
		       { "cancelled", play_cancelled },
		       { "changed", play_changed },
		       { "killed", play_killed },
		       { "fill", play_fill },
		       { "limit", play_limit },
		       { "check", play_check } };

	for (size_t i = 0; i < sizeof(filler); i++)
		filler[i] = (uint8_t)(i * 131 + i / 256);
	for (size_t i = 0; argc == 3 && i < sizeof(scenes) / sizeof(scenes[0]);
	     i++) {
		if (strcmp(argv[1], scenes[i].name) != 0)
			continue;
		address = argv[2];
		EXPECT(petal_client_open(address, NULL, 0, &client), 0);
		scenes[i].play();
		petal_client_close(client);
		return 0;
	}
	fputs("Usage: states SCENE ADDRESS\n", stderr);
	return 2;
}
