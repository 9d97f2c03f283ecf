/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/log/owner.h"

#include <string.h>

#include "tests/proofs/explore/explore.h"
#include "tests/proofs/explore/futex.h"

/*
 * A producer that waits for the levels of its record, and the replicator that moves the
 * marks. An eventfd is a number under a lock. A producer that sleeps for ever is a thread
 * that never ends, which the explorer reports.
 */

const char explore_kind[] = "owner";

#define POS UINT64_C(64)
#define PRODUCER 0u

static struct {
	struct petal_log_marks marks;
	struct petal_log_owner owner;
	struct petal_u64 lock; /* of the kernel's queues */
} shared;

static struct {
	struct futex_state futex;
	bool is_signalled; /* the eventfd is readable */
	bool reads;        /* the producer sleeps on it */
} state;

static struct petal_u64 *futex_lock(void)
{
	return &shared.lock;
}

static struct futex_state *futex_state(void)
{
	return &state.futex;
}

static void make(void)
{
	memset(&shared, 0, sizeof(shared));
	memset(&state, 0, sizeof(state));
	petal_store(&petal_barrier_enrolled, 0, PETAL_RELAXED);
	petal_store(&petal_doorbell_recheck, 0, PETAL_RELAXED);
}

static void make_enrolled(void)
{
	make();
	petal_store(&petal_barrier_enrolled, 1, PETAL_RELAXED);
}

/* ---- the eventfd ---- */

static void fd_write(void)
{
	petal_add(&shared.lock, 1, EXPLORE_ACQ_REL);
	state.is_signalled = true;
	if (state.reads)
		explore_unpark(PRODUCER);
	state.reads = false;
}

static void fd_read(void)
{
	petal_add(&shared.lock, 1, EXPLORE_ACQ_REL);
	state.reads = !state.is_signalled;
	if (state.reads)
		explore_park();
	state.is_signalled = false;
}

/* ---- the producer ---- */

static bool has_reached(enum petal_level level, uint64_t pos)
{
	return petal_load(&shared.marks.level_pos[level], PETAL_RELAXED) >= pos;
}

static void ask(enum petal_level level)
{
	if (petal_owner_ask(&shared.owner, &shared.marks, POS, level))
		fd_write();
}

/* It asks once, and trusts the fd. */
static void await_signal(enum petal_level level)
{
	ask(level);
	for (unsigned i = 0; i < 4 && !has_reached(level, POS); i++)
		fd_read();
}

static void wait_for_disk(void)
{
	await_signal(PETAL_LEVEL_DISK2);
}

static void wait_for_memory_then_disk(void)
{
	await_signal(PETAL_LEVEL_MEM2);
	await_signal(PETAL_LEVEL_DISK2);
}

static void change_its_mind(void)
{
	ask(PETAL_LEVEL_MEM2);
	await_signal(PETAL_LEVEL_DISK2);
}

/* As petal_ring_wait() does. */
static void sleep_until(uint64_t pos)
{
	for (unsigned i = 0; i < 4; i++) {
		uint32_t seen =
			petal_owner_arm(&shared.owner, pos, PETAL_LEVEL_MEM2);

		if (has_reached(PETAL_LEVEL_MEM2, pos))
			return;
		state.futex.naps[PRODUCER] = seen & 1;
		petal_doorbell_wait(&shared.owner.bell, seen, 0);
	}
}

static void wait_on_the_bell(void)
{
	sleep_until(POS);
}

/* Two arms for what does not come mark the bell as paid for. */
static void give_up_then_wait(void)
{
	petal_owner_arm(&shared.owner, 9 * POS, PETAL_LEVEL_MEM2);
	petal_owner_arm(&shared.owner, 9 * POS, PETAL_LEVEL_MEM2);
	sleep_until(POS);
}

/* ---- the replicator ---- */

static void reach(enum petal_level level)
{
	petal_store(&shared.marks.level_pos[level], POS, EXPLORE_RELEASE);
	/* As tell_owners() of fabric/protocol/primary/primary.c. */
	petal_owner_look();
	if (petal_log_waited(&shared.marks,
			     petal_load(&shared.owner.wait, PETAL_RELAXED)))
		petal_doorbell_ring(&shared.owner.bell, PETAL_DOORBELL_ALL);
	if (petal_owner_take(&shared.owner, &shared.marks))
		fd_write();
}

static void reach_memory(void)
{
	reach(PETAL_LEVEL_MEM2);
}

static void reach_disk(void)
{
	reach(PETAL_LEVEL_DISK2);
}

static void reach_memory_then_disk(void)
{
	reach(PETAL_LEVEL_MEM2);
	reach(PETAL_LEVEL_DISK2);
}

#define MODEL(...)                              \
	{                                       \
		__VA_ARGS__,                    \
		.shared = &shared,              \
		.shared_bytes = sizeof(shared), \
		.state = &state,                \
		.state_bytes = sizeof(state),   \
		.has_private_words = true,      \
	}

static const struct explore_model signal_once =
	MODEL(.name = "signal", .setup = make,
	      .threads = { wait_for_disk, reach_disk });

static const struct explore_model signal_enrolled =
	MODEL(.name = "signal-enrolled", .setup = make_enrolled,
	      .threads = { wait_for_disk, reach_disk });

static const struct explore_model signal_twice =
	MODEL(.name = "signal-twice", .setup = make,
	      .threads = { wait_for_memory_then_disk, reach_memory_then_disk });

static const struct explore_model signal_replaced =
	MODEL(.name = "signal-replaced", .setup = make,
	      .threads = { change_its_mind, reach_memory_then_disk });

static const struct explore_model bell =
	MODEL(.name = "bell", .setup = make,
	      .threads = { wait_on_the_bell, reach_memory });

static const struct explore_model bell_paid =
	MODEL(.name = "bell-paid", .setup = make_enrolled,
	      .threads = { give_up_then_wait, reach_memory });

const struct explore_model *const explore_models[] = {
	&signal_once, &signal_enrolled, &signal_twice, &signal_replaced,
	&bell,        &bell_paid,       NULL,
};

#define OF_THE_BELL "the doorbell's own order, which explore/doorbell.c shows"
const struct explore_excuse explore_excuses[] = {
	{ "shm/barrier.h", "WAKE", EXPLORE_SEQ_CST, EXPLORE_ACQ_REL,
	  OF_THE_BELL },
	{ "shm/barrier.c", "WAKE", EXPLORE_SEQ_CST, EXPLORE_ACQ_REL,
	  OF_THE_BELL },
	{ "rings/doorbell.c", "SEEN", EXPLORE_ACQUIRE, EXPLORE_RELAXED,
	  OF_THE_BELL },
	{ "rings/doorbell.c", "SEEN", EXPLORE_RELEASE, EXPLORE_RELAXED,
	  OF_THE_BELL },
	{ "rings/doorbell.c", "ARM", EXPLORE_ACQ_REL, EXPLORE_ACQUIRE,
	  OF_THE_BELL },
	{ "rings/doorbell.c", "ARM", EXPLORE_ACQ_REL, EXPLORE_RELEASE,
	  OF_THE_BELL },
	{ "rings/doorbell.c", "ARM", EXPLORE_ACQUIRE, EXPLORE_RELAXED,
	  OF_THE_BELL },
	{ .file = NULL },
};
