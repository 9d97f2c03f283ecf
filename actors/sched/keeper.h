/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_KEEPER_H
#define PETAL_ACTORS_SCHED_KEEPER_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: keeper - actors that wait for buffers which they keep themselves
 *
 * A keeper releases each buffer when a confirmation comes: a message of any actor or thread, a
 * timer, or a ready file descriptor. Once it has kept the whole budget, it waits for itself, because
 * the confirmations lie behind its jobs, or find its inbox full.
 *
 * Nothing tells where a confirmation comes from. But each handle knows the type of the message that
 * has taken it. So after a stall, messages of all other types count as replies (cycle.c).
 *
 * Senders in any process must be able to test a type, so the jobs' types are a small hashed set:
 *
 *    bits 0 and 1    the variant, which chooses the hash function
 *    bits 2 to 17    a bit for each hash value of a job's type
 *
 * A set may wrongly include the type of the confirmations. So each further stall tries the next
 * variant. The odd ones are for confirmations that add buffers: they include only the present
 * message, or all but that if it seems to be a confirmation.
 */

#define KEEPER_VARIANTS 4u
#define KEEPER_JOBS_MASK 0x3ffffu

static inline uint32_t keeper_bit(uint32_t jobs, uint32_t type)
{
	return KEEPER_VARIANTS << type % (16 - jobs % KEEPER_VARIANTS);
}

/* @jobs: 0: the actor is no keeper. */
static inline bool keeper_may_confirm(uint32_t jobs, uint32_t type)
{
	return jobs != 0 && !(jobs & keeper_bit(jobs, type));
}

#endif
