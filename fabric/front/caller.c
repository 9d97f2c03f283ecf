/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/caller.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "fabric/actors.h"
#include "fabric/client/core/private.h"
#include "fabric/front/front.h"
#include "fabric/front/keys.h"
#include "shm/crc32c.h"

#define IDLE_NS PETAL_S(10)
#define SERVED_NS PETAL_S(1)
#define SERVED_KINDS 32u

struct front_caller {
	struct front_callers *callers;
	LIST_ENTRY(front_caller) entry;
	char ring[PETAL_KIND_NAME_MAX + 1];
	struct petal_durable *durable;
	struct front_watch watch;
	struct front_task step;
	struct front_timer idle;
	unsigned holds;
	bool has_succeeded; /* since the ring was last found deleted */
	struct served {
		uint64_t until_ns;
		char kind[PETAL_TURN_NAME_MAX + 1];
	} served[SERVED_KINDS];
};

static void step(struct front_task *task)
{
	/* A handle without kinds reports its errors to its calls. */
	petal_durable_step(FRONT_OF(task, struct front_caller, step)->durable,
			   0);
}

static void caller_ready(struct front_watch *watch, uint32_t)
{
	struct front_caller *caller =
		FRONT_OF(watch, struct front_caller, watch);

	front_soon(caller->callers->front, &caller->step);
}

static void caller_idle(struct front_timer *timer)
{
	struct front_caller *caller =
		FRONT_OF(timer, struct front_caller, idle);

	if (caller->holds > 0)
		return;
	front_count(caller->callers->parts->counts, FRONT_RINGS_OPEN, -1);
	front_unwatch(caller->callers->front, &caller->watch);
	front_cancel(&caller->step);
	petal_durable_close(caller->durable);
	LIST_REMOVE(caller, entry);
	free(caller);
}

static int caller_open(struct front_callers *callers, const char *ring,
		       struct front_caller **ret_caller)
{
	const char *const dir = callers->parts->seed->dir;
	const struct petal_client_options client = { .size = sizeof(client),
						     .flags = CLIENT_FOR_OTHERS,
						     .dirs = &dir,
						     .dir_count = 1 };
	const struct petal_durable_options options = { .size = sizeof(options),
						       .client = &client };
	struct front_caller *caller = calloc(1, sizeof(*caller));
	int err;

	if (caller == NULL)
		return -ENOMEM;
	caller->callers = callers;
	strcpy(caller->ring, ring);
	caller->watch.ready = caller_ready;
	caller->step.run = step;
	caller->idle.fire = caller_idle;
	err = petal_durable_open(ring, &options, &caller->durable);
	if (err == 0)
		err = front_watch(callers->front, &caller->watch,
				  petal_durable_fd(caller->durable), EPOLLIN);
	if (err < 0) {
		petal_durable_close(caller->durable);
		free(caller);
		return err;
	}
	front_count(callers->parts->counts, FRONT_RINGS_OPEN, 1);
	LIST_INSERT_HEAD(&callers->all, caller, entry);
	*ret_caller = caller;
	return 0;
}

int front_caller_hold(struct front_callers *callers, const char *ring,
		      struct front_caller **ret_caller)
{
	struct front_caller *caller = LIST_FIRST(&callers->all);
	int err;

	while (caller != NULL && strcmp(caller->ring, ring) != 0)
		caller = LIST_NEXT(caller, entry);
	if (caller == NULL && (err = caller_open(callers, ring, &caller)) < 0)
		return err;
	caller->holds++;
	*ret_caller = caller;
	return 0;
}

void front_caller_drop(struct front_caller *caller)
{
	struct front *front = caller->callers->front;

	if (--caller->holds == 0)
		front_timer(front, &caller->idle,
			    front_now_ns(front) +
				    (caller->has_succeeded ? IDLE_NS : 0));
}

void front_caller_note(struct front_caller *caller, int result)
{
	caller->has_succeeded = result >= 0 ||
				(caller->has_succeeded && result != -EIDRM);
}

static unsigned place_of(const char *kind)
{
	return petal_crc32c(0, kind, strlen(kind)) % SERVED_KINDS;
}

bool front_caller_is_served(const struct front_caller *caller, const char *kind)
{
	const struct served *served = &caller->served[place_of(kind)];

	return front_now_ns(caller->callers->front) < served->until_ns &&
	       strcmp(served->kind, kind) == 0;
}

void front_caller_note_served(struct front_caller *caller, const char *kind)
{
	struct served *served = &caller->served[place_of(kind)];

	served->until_ns = front_now_ns(caller->callers->front) + SERVED_NS;
	strcpy(served->kind, kind);
}

int front_caller_start(struct front_caller *caller,
		       struct petal_durable_call *call)
{
	int err = petal_durable_start(caller->durable, call);

	if (err < 0)
		call->why = petal_durable_why(caller->durable);
	front_soon(caller->callers->front, &caller->step);
	return err;
}

void front_caller_cancel(struct front_caller *caller,
			 struct petal_durable_call *call)
{
	petal_durable_cancel(caller->durable, call);
	front_soon(caller->callers->front, &caller->step);
}
