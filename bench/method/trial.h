/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_TRIAL_H
#define PETAL_BENCH_METHOD_TRIAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "bench/method/nest.h"
#include "fabric/cli/report/row.h"
#include "shm/clock.h"

/**
 * DOC: trial - services that take records and answer, measured beside each other
 *
 * A leg is: begin(); post() as many as the window holds; then, until the leg's
 * time is over, await() some and post() as many again; await() the rest; end().
 * Records are answered in the order in which they were posted. The caller is
 * the source, and one thread; all else are processes in the nest.
 *
 * In each round, for each leg, the first system runs, then each other one that
 * can, with the first again after it. A ratio is against the two legs of the first
 * around it: of p50 with one record under way, of the rate with more.
 *
 * After each leg, the nodes of a system must still replicate by their way (steady.h).
 *
 * A leg with a bound asks for the highest rate that keeps it (limit.h). Then records are
 * due at fixed times, and each counts from when it was due. The source sleeps when nothing
 * is, and else awaits half of what is under way before it looks again.
 */

#define TRIAL_SYSTEMS_MAX 16u
#define TRIAL_LEGS_MAX 18u
#define TRIAL_LEVELS_MAX 9u
#define TRIAL_WINDOW_MAX 256u
#define TRIAL_BYTES_MAX (UINT64_C(1) << 20)

/* Long enough for a start on a busy machine. */
#define TRIAL_START_S 60
/* An answer that is this late does not come. */
#define TRIAL_ANSWER_S 10

/**
 * struct trial_leg - what is measured next
 * @question: its name in the rows
 * @level: what an answer promises, by the caller's own numbers
 * @window: records on their way at most; 1 to TRIAL_WINDOW_MAX
 * @bytes: of a record; 0: what the command line says
 * @p99_ns: the bound; 0: none
 * @pause_ns: a sleep before each record, which is not counted; for a window of 1
 * @is_pinned: the caller has the first CPU, and the processes of each system have the
 *	next ones, in their order and in turn. So with fewer CPUs than processes
 *	the same ones share a CPU in each system
 * @is_crowded: two other processes run busy loops
 * @beside: the name of an earlier leg, with which ours are also compared; may be NULL
 */
struct trial_leg {
	const char *question;
	unsigned level;
	unsigned window;
	uint64_t bytes;
	uint64_t p99_ns;
	uint64_t pause_ns;
	bool is_pinned;
	bool is_crowded;
	const char *beside;
};

/* A leg whose pauses outlast the polling of any server. */
#define TRIAL_PAUSED(its_level)        \
	{ .question = PETAL_ROW_PAUSE, \
	  .level = (its_level),        \
	  .window = 1,                 \
	  .pause_ns = PETAL_MS(2) }

/**
 * struct trial_system - one of them
 * @impl: its name in the rows
 * @package: the Debian package it comes from; NULL: none
 * @levels: bit i: it promises level i
 * @window: the only window it serves; 0: any
 * @bytes: the only size it serves; 0: any
 * @large: also takes records of more than 16 KiB
 * @spin: its processes poll
 * @peer: something that a user could take instead of us
 * @floor: what the machine can do at all
 * @ours: its notes compare it with the peers; it must start
 * @only_large: takes no other records
 * @twin: the same system with the other way, with which its notes compare it; may be NULL
 * @remark: begins the notes of its rows
 * @version: written by @open; of what runs
 * @reason: written by a failed @open
 * @first: its first process in the nest, written by the caller
 * @count: how many there are
 * @fault: -errno once it is broken
 * @open: start it; -ENOENT when @package is not installed
 * @begin: the next leg; everything before it was answered
 * @tidy: work before a post that is not part of its time; may be NULL
 * @post: one more record, its payload made from @sequence (payload.h)
 * @await: until at least @least more are answered; returns how many were
 * @end: wait until nothing of the leg is under way any more; may be NULL
 * @rest: leave the CPUs to the others until the next @begin; may be NULL
 * @tell: add to the note of a leg's row; may be NULL
 * @more_cpu_ns: the CPU time of its processes that the nest has not started; may be NULL
 * @close: let go; the processes end with the nest. Also after a failed @open
 */
struct trial_system {
	const char *impl;
	const char *package;
	unsigned levels;
	unsigned window;
	uint64_t bytes;
	bool large;
	bool spin;
	bool peer;
	bool floor;
	bool ours;
	bool only_large;
	const struct trial_system *twin;
	const char *remark;
	char version[96];
	char reason[256];
	unsigned first;
	unsigned count;
	int fault;
	int (*open)(struct trial_system *system, struct petal_nest *nest);
	int (*begin)(struct trial_system *system, const struct trial_leg *leg);
	int (*tidy)(struct trial_system *system);
	int (*post)(struct trial_system *system, uint64_t sequence);
	int (*await)(struct trial_system *system, unsigned least);
	int (*end)(struct trial_system *system);
	void (*rest)(struct trial_system *system);
	void (*tell)(struct trial_system *system, const struct trial_leg *leg,
		     char *note, size_t size);
	uint64_t (*more_cpu_ns)(const struct trial_system *system);
	void (*close)(struct trial_system *system);
};

/* The calls that each system has: NAME_open() and so on. */
#define TRIAL_CALLS(name)                                                \
	.open = name##_open, .begin = name##_begin, .post = name##_post, \
	.await = name##_await, .close = name##_close

/**
 * struct trial - what is asked, and of whom
 * @bench: its name
 * @systems: the first is the measure of the others
 * @stores: bit i: an answer at level i means that something is on disk
 * @consumers: of a record, for the rows
 * @binds: all legs are pinned
 * @leg_times: a leg lasts so many times as long as usual; 0: 1
 * @prepare: runs before any system starts, and says why it has failed; may be NULL
 */
struct trial {
	const char *bench;
	struct trial_system *const *systems;
	unsigned system_count;
	const struct trial_leg *legs;
	unsigned leg_count;
	const char *levels[TRIAL_LEVELS_MAX];
	unsigned stores;
	unsigned consumers;
	bool binds;
	unsigned leg_times;
	int (*prepare)(void);
};

/* The fields for two arrays of the caller, whose names are systems and legs. */
#define TRIAL_TABLES                                                      \
	.systems = systems,                                               \
	.system_count = sizeof(systems) / sizeof(*systems), .legs = legs, \
	.leg_count = sizeof(legs) / sizeof(*legs)

/**
 * trial_main() - read the command line, run all, print the rows
 *
 * Return: the exit code.
 */
int trial_main(const struct trial *trial, int argc, char **argv);

#endif
