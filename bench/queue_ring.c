/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ours with three petald: a queue of a durable ring. A message is put, and
 * acknowledged, when it has reached a level: for the bench of queues two disks. Where the
 * ladder waits for others, there is a worker.
 */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>

#include "bench/method/mem2.h"
#include "actors/batch.h"
#include "bench/ladder.h"
#include "bench/method/payload.h"
#include "bench/method/steady.h"
#include "bench/method/trio.h"
#include "bench/queue.h"
#include "fabric/ring.h"
#include "shm/clock.h"
#include "shm/error.h"

#define RING "queue"
#define DATA_BYTES (UINT64_C(16) << 20)
/* Queues: what we take ourselves, and what the worker does. */
#define OWN 1u
#define WORK 2u

struct ring {
	struct petal_trio trio;
	struct petal_node node;
	struct petal_ring ring;
	bool attached, opened;
	uint64_t bytes;
	uint64_t posted, answered;
	struct petal_ring_ticket tickets[TRIAL_WINDOW_MAX];
	uint8_t *payload;
	enum petal_level level;
	enum petal_fate until;
};

static struct ring by_network;
static struct ring by_memory = { .trio = { .name = "memory-",
					   .by_memory = true } };

static struct ring *of(const struct trial_system *system)
{
	return system->twin ? &by_memory : &by_network;
}

/* Whether a system is @kind, by either way. */
static bool is(const struct trial_system *system,
	       const struct trial_system *kind)
{
	return system == kind || system->twin == kind;
}

static uint64_t soon(void)
{
	return petal_clock_now_ns() + PETAL_S(TRIAL_ANSWER_S);
}

static int open_ring(struct ring *ours)
{
	static const struct petal_node_queue queues[] = {
		{ "own", 4096, PETAL_S(60), 0, 0 },
		{ "work", 4096, PETAL_S(60), 0, 0 },
	};
	int err = petal_node_attach(ours->trio.dirs[0], &ours->node);

	if (err < 0)
		return err;
	ours->attached = true;
	err = petal_mem2_create(&ours->node, RING, DATA_BYTES, queues, 2);
	if (err == 0 || err == -EEXIST)
		err = petal_ring_open(&ours->node, RING, &ours->ring);
	ours->opened = err == 0;
	if (err == 0)
		return 0;
	petal_node_detach(&ours->node);
	ours->attached = false;
	return err;
}

/* What is there, and one acknowledgement for it. */
static int work_once(struct petal_ring *ring)
{
	struct petal_message messages[PETAL_BATCH_MAX];
	struct petal_ring_ticket ticket;
	unsigned count = 0;
	int err = petal_ring_take(ring, WORK, PETAL_CLOCK_NEVER, &messages[0]);

	while (err == 0 && ++count < PETAL_BATCH_MAX)
		err = petal_ring_take(ring, WORK, 0, &messages[count]);
	return err < 0 ? err
		       : petal_ring_pass(ring, messages, count, NULL, 0, soon(),
					 &ticket);
}

static void work(void *arg)
{
	const char *const dirs[] = { arg };
	struct petal_node node;
	struct petal_ring ring;
	int err = petal_ring_find(dirs, 1, RING, soon(), &node, &ring);

	while (err == 0)
		err = work_once(&ring);
	exit(1);
}

static int ring_open(struct trial_system *system, struct petal_nest *nest)
{
	struct ring *ours = of(system);
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);
	int err;

	/* The second one of a ladder has the petald of the first. */
	if (ours->opened) {
		system->first = ours->trio.first;
		system->count = nest->count - ours->trio.first;
		return 0;
	}
	err = petal_trio_start(&ours->trio, nest);
	ours->payload = malloc(TRIAL_BYTES_MAX);
	if (err == 0 && !ours->payload)
		err = -ENOMEM;
	while (err == 0 && open_ring(ours) < 0) {
		poll(NULL, 0, 50);
		if (petal_trio_words(&ours->trio, system->reason,
				     sizeof(system->reason)) < 0)
			err = -ECHILD;
		else if (petal_clock_now_ns() > end_ns)
			err = -ETIMEDOUT;
	}
	if (err == 0)
		err = petal_steady_await(&ours->trio, RING);
	return err < 0 || !is(system, &ladder_put)
		       ? err
		       : petal_nest_fork(nest, work, ours->trio.dirs[0]);
}

static int ring_begin(struct trial_system *system, const struct trial_leg *leg)
{
	struct ring *ours = of(system);

	ours->bytes = leg->bytes;
	ours->until = PETAL_FATE_WAITS;
	ours->level = is(system, &queue_ring) ? PETAL_LEVEL_DISK2
					      : (enum petal_level)leg->level;
	if (!is(system, &queue_ring) && leg->level == LADDER_HELD) {
		ours->level = PETAL_LEVEL_HELD;
	} else if (!is(system, &queue_ring) && leg->level >= LADDER_TAKEN) {
		ours->until = leg->level == LADDER_TAKEN ? PETAL_FATE_TAKEN
							 : PETAL_FATE_DONE;
		ours->level = PETAL_LEVEL_MEM2;
	}
	return 0;
}

static uint32_t queue_of(const struct trial_system *system)
{
	struct ring *ours = of(system);

	if (ours->until != PETAL_FATE_WAITS)
		return WORK;
	return is(system, &ladder_put) ? 0 : OWN;
}

static int ring_post(struct trial_system *system, uint64_t sequence)
{
	struct ring *ours = of(system);
	int err;

	petal_payload_fill(ours->payload, ours->bytes, sequence);
	err = petal_ring_publish_until(
		&ours->ring, queue_of(system), ours->payload,
		(uint32_t)ours->bytes, soon(),
		&ours->tickets[ours->posted % TRIAL_WINDOW_MAX]);
	ours->posted += err == 0;
	return err;
}

static int take_one(struct ring *ours, struct petal_message *ret_message)
{
	int err = petal_ring_take(&ours->ring, OWN, soon(), ret_message);

	if (err != 0)
		return err == 1 ? -ETIMEDOUT : err;
	return petal_payload_check(ret_message->bytes, ours->bytes,
				   petal_payload_sequence(ret_message->bytes));
}

static int take_all(struct ring *ours, unsigned count)
{
	struct petal_message messages[TRIAL_WINDOW_MAX];
	int err = 0;

	for (unsigned i = 0; err == 0 && i < count; i++)
		err = take_one(ours, &messages[i]);
	return err < 0 ? err
		       : petal_ring_forward(&ours->ring, messages, count, NULL,
					    0, ours->level, soon());
}

/* The worker takes them in order. */
static int await_worker(struct ring *ours, uint64_t lsn)
{
	int fate = petal_ring_await(&ours->ring, WORK, lsn, 0, ours->until,
				    soon());

	if (fate < 0)
		return fate;
	return fate < (int)ours->until ? -ETIMEDOUT : 0;
}

/* What is put has its level before it counts as that, as with the peers. */
static int ring_await(struct trial_system *system, unsigned least)
{
	struct ring *ours = of(system);
	uint64_t last = ours->answered + least - 1, lsn = 0;
	int err = petal_ring_wait(&ours->ring,
				  &ours->tickets[last % TRIAL_WINDOW_MAX],
				  ours->level, soon(), &lsn);

	if (err == 0 && ours->until != PETAL_FATE_WAITS)
		err = await_worker(ours, lsn);
	else if (err == 0 && !is(system, &ladder_put))
		err = take_all(ours, least);
	if (err < 0)
		return err;
	ours->answered += least;
	return (int)least;
}

static void ring_close(struct trial_system *system)
{
	struct ring *ours = of(system);

	if (ours->opened)
		petal_ring_close(&ours->ring);
	if (ours->attached)
		petal_node_detach(&ours->node);
	ours->opened = ours->attached = false;
	free(ours->payload);
	ours->payload = NULL;
}

struct trial_system queue_ring = {
	.impl = "petal-ring",
	.levels = 1u << QUEUE_DISK,
	.ours = true,
	.remark = "a queue of a durable ring, three petald, disk2",
	TRIAL_CALLS(ring),
};

struct trial_system queue_ring_local = {
	.impl = "petal-local",
	.levels = 1u << PETAL_LEVEL_MEM2 | 1u << PETAL_LEVEL_DISK2,
	.large = true,
	.ours = true,
	.remark = "fabric/ring.h on the primary's host, three petald",
	TRIAL_CALLS(ring),
};

/* Its records are for no queue, but where it waits for the worker. */
struct trial_system ladder_put = {
	.impl = "put",
	.levels = (1u << LADDER_COUNT) - 1,
	.ours = true,
	.remark = "a record in a ring, three petald",
	TRIAL_CALLS(ring),
};

struct trial_system ladder_work = {
	.impl = "put-take-ack",
	.levels = (1u << PETAL_LEVEL_COUNT) - 1,
	.ours = true,
	.remark = "for a queue: also taken, and acknowledged at that level",
	TRIAL_CALLS(ring),
};

struct trial_system queue_ring_memory = {
	.impl = "petal-ring-memory",
	.levels = 1u << QUEUE_DISK,
	.ours = true,
	.twin = &queue_ring,
	.remark = "as petal-ring",
	TRIAL_CALLS(ring),
};

struct trial_system ladder_put_memory = {
	.impl = "put-memory",
	.levels = (1u << LADDER_COUNT) - 1,
	.ours = true,
	.twin = &ladder_put,
	.remark = "as put",
	TRIAL_CALLS(ring),
};

struct trial_system ladder_work_memory = {
	.impl = "put-take-ack-memory",
	.levels = (1u << PETAL_LEVEL_COUNT) - 1,
	.ours = true,
	.twin = &ladder_work,
	.remark = "as put-take-ack",
	TRIAL_CALLS(ring),
};
