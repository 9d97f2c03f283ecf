/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_TRY_H
#define PETAL_ACTORS_SCHED_TRY_H

/* The body of petal_actor_try(), which a scheduler's turn has inline. */

#include "actors/actor.h"

/* Handles any result of the behaviour. Return: as petal_actor_try(). */
__attribute__((visibility("hidden"))) int
actor_conclude(struct petal_actor *actor, const struct petal_mail *mail,
	       int result);

/* As petal_actor_try(), for a message that has tries left. */
static inline int actor_behave(struct petal_actor *actor,
			       const struct petal_mail *mail)
{
	int result;

	/*
	 * A behaviour that was chosen between two messages stays, even after a
	 * crash.
	 */
	actor->options.behave = actor->next;
	result = actor->next(actor, actor->options.state, mail);
	if (__builtin_expect(result != 0 || actor->stopped, 0))
		return actor_conclude(actor, mail, result);
	actor->counts.handled++;
	return 0;
}

#endif
