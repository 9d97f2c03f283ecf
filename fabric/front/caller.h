/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_CALLER_H
#define PETAL_FABRIC_FRONT_CALLER_H

#include <sys/queue.h>

#include "actors/durable.h"

/**
 * DOC: caller - a handle of actors/durable.h for each ring in use, in the front's loop
 *
 * It calls as any program of this node does. The clients of rings.c cannot serve it, because they
 * leave the routing among shards to their users.
 *
 * A caller without holds is closed after 10 s, or at once if none of its calls has succeeded. So a
 * mistyped or deleted ring costs nothing after its request.
 */

struct front_caller;

/* Set the first two fields, and zero the rest. */
struct front_callers {
	struct front *front;
	const struct front_parts *parts;
	LIST_HEAD(, front_caller) all;
};

/* @ring: a valid name. Hold the caller until done(). Return: 0, or an error of the kernel. */
int front_caller_hold(struct front_callers *callers, const char *ring,
		      struct front_caller **ret_caller);
void front_caller_drop(struct front_caller *caller);

/* As petal_durable_start(); the step follows in this round. An error sets call->why. */
int front_caller_start(struct front_caller *caller,
		       struct petal_durable_call *call);
/* The call need not be in flight. */
void front_caller_cancel(struct front_caller *caller,
			 struct petal_durable_call *call);
/* Call it with the result of each call. */
void front_caller_note(struct front_caller *caller, int result);

/* A cache of the kinds that have passed PETAL_DURABLE_CHECK_KIND in the last second. */
bool front_caller_is_served(const struct front_caller *caller,
			    const char *kind);
void front_caller_note_served(struct front_caller *caller, const char *kind);

#endif
