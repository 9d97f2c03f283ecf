/* SPDX-License-Identifier: Apache-2.0 */
/*
 * spread - traffic that is spread over 100 rings
 *
 * The question: does the cost follow the traffic, or the number of rings that have some? A program
 * keeps 64 messages in flight, and puts, takes and acknowledges each one. Its clients share one
 * connection to each front. Like the peers, they use no TLS.
 *
 *    beside    in one ring, while another process passes 1,500 messages a second through 100 others
 *    over      over 100 rings in turn, beside 100 streams of JetStream, Redis and Valkey
 *
 * The measure has a single ring in the place of the 100. All rings have the client's defaults.
 */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "bench/method/note.h"
#include "bench/method/payload.h"
#include "bench/porch.h"
#include "bench/queue.h"
#include "shm/atomic.h"

#define RINGS QUEUE_SPREAD
#define SLOW_PER_S 1500u
/* Longer than a ring stays awake, so that a leg does not meet the rings of the last one. */
#define SETTLE_MS 300

/* Both cases are at mem2. These numbers only choose the systems of a case. */
enum { BESIDE, OVER = PETAL_LEVEL_MEM2 };

struct ring {
	struct load *load;
	struct petal_client *client;
	struct petal_client_call take;
};

/* Ring 0 is the busy one. */
struct load {
	struct ring rings[1 + RINGS];
	int err;
	uint64_t bytes, posted, acked, answered;
};

struct forward {
	struct petal_client_call call;
	struct petal_output output;
	struct petal_receipt room[]; /* the receipts, or the payload */
};

static struct porch porch = { .trio.name = "spread-", .is_plain = true };
static struct load ours;
static unsigned our_rings; /* 0: ring 0 */

/* Shared with the process that sends the slow traffic. */
static struct {
	struct petal_u32 is_ready, rings;
	struct petal_u64 acked;
} *slow;

/* By system: the slow messages that passed during its legs, and the time of these legs. */
static struct {
	uint64_t acked, ns;
} passed[2], at_begin;

static struct trial_system one, many;

/* A load. */

static void note(struct load *load, int err)
{
	if (load->err == 0 && err < 0)
		load->err = err;
}

static void on_forward(struct petal_client_call *call)
{
	struct load *load = call->context;

	note(load, call->result);
	load->acked += call->receipt_count;
	free(call);
}

static struct forward *new_forward(struct load *load, size_t room_bytes)
{
	struct forward *forward = malloc(sizeof(*forward) + room_bytes);

	if (!forward)
		note(load, -ENOMEM);
	else
		forward->call = (struct petal_client_call){
			.size = sizeof(forward->call),
			.verb = PETAL_CLIENT_FORWARD,
			.deadline_ns = PETAL_CLOCK_NEVER,
			.done = on_forward,
			.context = load,
		};
	return forward;
}

static void start(struct ring *ring, struct forward *forward)
{
	int err = petal_client_start(ring->client, &forward->call);

	note(ring->load, err);
	if (err < 0)
		free(forward);
}

static void on_take(struct petal_client_call *take)
{
	struct ring *ring = take->context;
	struct load *load = ring->load;
	struct forward *ack;

	note(load, take->result == 0 ? -EPROTO : take->result);
	if (load->err < 0)
		return;
	ack = new_forward(load, (size_t)take->result * sizeof(*ack->room));
	if (!ack)
		return;
	for (int i = 0; i < take->result; i++) {
		const struct petal_client_message *message = take->messages[i];

		note(load,
		     message->length != load->bytes
			     ? -EPROTO
			     : petal_payload_check(
				       message->bytes, load->bytes,
				       petal_payload_sequence(message->bytes)));
		ack->room[i] = message->receipt;
	}
	ack->call.receipts = ack->room;
	ack->call.receipt_count = (uint32_t)take->result;
	start(ring, ack);
	note(load, petal_client_start(ring->client, take));
}

static void put(struct ring *ring, uint64_t sequence)
{
	struct load *load = ring->load;
	struct forward *forward = new_forward(load, load->bytes);

	if (!forward)
		return;
	petal_payload_fill(forward->room, load->bytes, sequence);
	forward->output =
		(struct petal_output){ .queue = 1,
				       .bytes = forward->room,
				       .length = (uint32_t)load->bytes };
	forward->call.outputs = &forward->output;
	forward->call.output_count = 1;
	start(ring, forward);
	load->posted++;
}

/* Returns false if no call has ended within the time. */
static bool step_all(struct load *load, unsigned timeout_ms)
{
	return petal_client_step(load->rings[0].client,
				 petal_clock_now_ns() + PETAL_MS(timeout_ms)) !=
	       0;
}

/* The rings of a load are its own, because its takes would get the messages of another one. */
static int open_load(struct load *load, const char *prefix)
{
	for (unsigned i = 0; i <= RINGS && load->err == 0; i++) {
		struct ring *ring = &load->rings[i];
		char name[16];

		snprintf(name, sizeof(name), "%s%u", prefix, i);
		ring->load = load;
		ring->take = (struct petal_client_call){
			.size = sizeof(ring->take),
			.verb = PETAL_CLIENT_TAKE,
			.deadline_ns = PETAL_CLOCK_NEVER,
			.done = on_take,
			.context = ring,
			.queue = 1,
			.most = PETAL_CLIENT_RECEIPTS_MAX,
		};
		note(load,
		     i == 0 ? porch_client_of(&porch, name, 0, &ring->client)
			    : petal_client_open_beside(load->rings[0].client,
						       name, 0, &ring->client));
		if (load->err == 0)
			note(load,
			     porch_create(load == &ours ? &porch.trio : NULL,
					  ring->client, 0));
		if (load->err == 0)
			note(load,
			     petal_client_start(ring->client, &ring->take));
	}
	return load->err;
}

/* The slow traffic. */

static void send_slowly(void *unused)
{
	static struct load load = { .bytes = 256 };
	uint64_t due_ns = 0;

	(void)unused;
	petal_store(&slow->is_ready, open_load(&load, "slow") == 0,
		    PETAL_RELAXED);
	while (load.err == 0) {
		unsigned rings = petal_load(&slow->rings, PETAL_RELAXED);
		uint64_t now_ns = petal_clock_now_ns();

		if (rings == 0)
			due_ns = now_ns + 1;
		for (; due_ns <= now_ns; due_ns += PETAL_S(1) / SLOW_PER_S)
			put(&load.rings[1 + load.posted % rings],
			    load.posted + 1);
		step_all(&load, rings == 0 ? 20 : 1);
		petal_store(&slow->acked, load.acked, PETAL_RELAXED);
	}
	_exit(1);
}

static int open_slow(struct petal_nest *nest)
{
	int err;

	slow = mmap(NULL, sizeof(*slow), PROT_READ | PROT_WRITE,
		    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (slow == MAP_FAILED)
		return -errno;
	err = petal_nest_fork(nest, send_slowly, NULL);
	while (err == 0 && !petal_load(&slow->is_ready, PETAL_RELAXED)) {
		poll(NULL, 0, 20);
		err = petal_nest_stopped()
			      ? -EINTR
			      : petal_nest_check(nest, nest->count - 1, 1);
	}
	return err;
}

/* The systems. */

static int spread_open(struct trial_system *system, struct petal_nest *nest)
{
	struct rlimit files;
	int err;

	if (system == &many) {
		many.first = one.first;
		many.count = one.count;
		return 0;
	}
	/* Each client has several descriptors. */
	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		setrlimit(RLIMIT_NOFILE, &files);
	}
	err = porch_start(&porch, nest, system->reason, sizeof(system->reason));
	if (err == 0)
		err = open_slow(nest);
	return err < 0 ? err : open_load(&ours, "r");
}

static int spread_begin(struct trial_system *system,
			const struct trial_leg *leg)
{
	unsigned rings = system == &one ? 1 : RINGS;

	ours.bytes = leg->bytes;
	our_rings = leg->level == OVER && system == &many ? RINGS : 0;
	petal_store(&slow->rings, leg->level == BESIDE ? rings : 0,
		    PETAL_RELAXED);
	poll(NULL, 0, SETTLE_MS);
	at_begin.acked = petal_load(&slow->acked, PETAL_RELAXED);
	at_begin.ns = petal_clock_now_ns();
	return 0;
}

static int spread_post(struct trial_system *system, uint64_t sequence)
{
	(void)system;
	put(&ours.rings[our_rings == 0 ? 0 : 1 + ours.posted % our_rings],
	    sequence);
	return ours.err;
}

static int spread_await(struct trial_system *system, unsigned least)
{
	uint64_t before = ours.answered;

	(void)system;
	while (ours.err == 0 && ours.acked < before + least)
		note(&ours,
		     step_all(&ours, TRIAL_ANSWER_S * 1000) ? 0 : -ETIMEDOUT);
	ours.answered = ours.acked;
	return ours.err < 0 ? ours.err : (int)(ours.answered - before);
}

static int spread_end(struct trial_system *system)
{
	if (petal_load(&slow->rings, PETAL_RELAXED) != 0) {
		passed[system == &many].acked +=
			petal_load(&slow->acked, PETAL_RELAXED) -
			at_begin.acked;
		passed[system == &many].ns +=
			petal_clock_now_ns() - at_begin.ns;
	}
	petal_store(&slow->rings, 0, PETAL_RELAXED);
	return petal_nest_check(porch.trio.nest, one.first, one.count);
}

static void spread_tell(struct trial_system *system,
			const struct trial_leg *leg, char *text, size_t size)
{
	if (leg->level == BESIDE)
		petal_note_add(text, size,
			       "; %.0f slow messages passed in a second",
			       (double)passed[system == &many].acked * 1e9 /
				       (double)passed[system == &many].ns);
}

static uint64_t spread_cpu_ns(const struct trial_system *system)
{
	(void)system;
	return porch_cpu_ns(&porch);
}

static void spread_close(struct trial_system *system)
{
	for (unsigned i = 0; system == &one && i <= RINGS; i++)
		petal_client_close(ours.rings[i].client);
}

#define SYSTEM(name, words)                          \
	{                                            \
		.impl = (name),                      \
		.levels = 1u << BESIDE | 1u << OVER, \
		.ours = true,                        \
		.remark = (words),                   \
		TRIAL_CALLS(spread),                 \
		.end = spread_end,                   \
		.tell = spread_tell,                 \
		.more_cpu_ns = spread_cpu_ns,        \
	}

static struct trial_system one = SYSTEM("petal-1", "one ring, by a front");
static struct trial_system many = SYSTEM("petal-100", "100 rings, by a front");

static struct trial_system *const systems[] = { &one, &many, &queue_nats_spread,
						&queue_redis_spread,
						&queue_valkey_spread };

static const struct trial_leg legs[] = {
	{ .question = "beside", .level = BESIDE, .window = 64 },
	{ .question = "over", .level = OVER, .window = 64 },
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "spread",
		TRIAL_TABLES,
		.levels = { [BESIDE] = "mem2", [OVER] = "mem2" },
		.consumers = 1,
		.leg_times = 2,
	};

	return trial_main(&trial, argc, argv);
}
