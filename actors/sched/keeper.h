/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_KEEPER_H
#define PETAL_ACTORS_SCHED_KEEPER_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/sched/letter.h"
#include "shm/mix.h"

/**
 * DOC: keeper - actors that wait for buffers which they keep themselves
 *
 * A keeper releases each buffer when a confirmation comes: a message of any actor or thread, a
 * timer, or a ready file descriptor. Once it has kept the whole budget, it waits for itself,
 * because the confirmations lie behind its jobs, or find its inbox full.
 *
 * Nothing tells where a confirmation comes from. But each handle knows the type of the message that
 * has taken it. These are the jobs' types. After a stall, messages of all other types count as
 * replies (cycle.c). A wrong guess corrects itself, because that type then gets handles, too. While
 * a known type of confirmations keeps coming, a sender of jobs gets no guesses.
 *
 * A sender in any process has to know whether it may exceed the keeper's inbox. So the keeper
 * publishes a filter of the jobs' types:
 *
 *    bits 0 to 15     a bit for the hash of each type
 *    bits 16 to 22    the hash function's salt, never 0
 *
 * The filter stops all jobs, and sometimes a confirmation. But the salt changes while the keeper
 * waits, and refused senders try again.
 */

#pragma GCC visibility push(hidden)

#define KEEPER_FILTER_BITS 23u
#define KEEPER_HASHES 16u
#define KEEPER_TYPES_MAX 64u

/* The types of the behaving actor's jobs, as of the last keeper_list_jobs(). */
struct keeper_jobs {
	uint32_t kept;  /* handles of its own buffers */
	uint32_t taken; /* of these, by the present message */
	uint32_t count;
	uint32_t types[KEEPER_TYPES_MAX];
	/* The last message that has released an earlier handle, and that handle's type. */
	uint32_t released_at, released_type;
};

struct thread;

static inline uint32_t keeper_bit(uint32_t filter, uint32_t type)
{
	return 1u << petal_mix((uint64_t)(filter >> KEEPER_HASHES) << 32 |
			       type) %
			     KEEPER_HASHES;
}

/* @filter: 0: the actor is no keeper. */
static inline bool keeper_admits(uint32_t filter, uint32_t type)
{
	return filter != 0 && !(filter & keeper_bit(filter, type));
}

/* The behaving actor has got a handle, or is about to release one. */
void keeper_note_handle(struct thread *t, struct petal_letter *handle);
void keeper_note_release(struct thread *t, const struct petal_letter *handle);

/*
 * The behaving actor has waited for @waited_ns, while it has @count buffers out. Decides whether it
 * is a keeper, lists its jobs, and publishes the filter.
 */
void keeper_wait(struct thread *t, uint32_t count, uint64_t waited_ns);

/* Whether the last confirmation since the last stall has probably had this type. */
bool keeper_has_seen(const struct thread *t, uint32_t type);

/* Call this or keeper_wait() before keeper_may_confirm(). */
void keeper_list_jobs(struct thread *t);
bool keeper_may_confirm(const struct thread *t,
			const struct petal_letter *letter);

#pragma GCC visibility pop

#endif
