/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/native_names.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "shm/mix.h"

struct native_origin {
	uint64_t id[2];
	uint64_t floor, used_ns;
	size_t count;
	TAILQ_HEAD(name_list, native_name) names; /* by their numbers */
	LIST_ENTRY(native_origin) chain;
	TAILQ_ENTRY(native_origin) use;
};

void native_names_init(struct native_names *names, uint64_t seed)
{
	TAILQ_INIT(&names->by_use);
	names->seed = seed;
}

void native_names_forget(struct native_names *names, struct native_name *name)
{
	TAILQ_REMOVE(&name->origin->names, name, link);
	name->origin->count--;
	names->count--;
	free(name);
}

/* Forgets the names below @floor that have ended. */
static void forget_below(struct native_names *names,
			 struct native_origin *origin, uint64_t floor)
{
	for (struct native_name *next, *name = TAILQ_FIRST(&origin->names);
	     name && name->number < floor; name = next) {
		next = TAILQ_NEXT(name, link);
		if (!name->running)
			native_names_forget(names, name);
	}
}

static void touch(struct native_names *names, struct native_origin *origin,
		  uint64_t now_ns)
{
	origin->used_ns = now_ns;
	TAILQ_REMOVE(&names->by_use, origin, use);
	TAILQ_INSERT_TAIL(&names->by_use, origin, use);
}

static void forget_client(struct native_names *names,
			  struct native_origin *origin, uint64_t now_ns)
{
	forget_below(names, origin, UINT64_MAX);
	if (origin->count > 0) {
		touch(names, origin, now_ns);
		return;
	}
	LIST_REMOVE(origin, chain);
	TAILQ_REMOVE(&names->by_use, origin, use);
	names->count--;
	free(origin);
}

void native_names_fini(struct native_names *names)
{
	for (struct native_origin *next, *origin = TAILQ_FIRST(&names->by_use);
	     origin; origin = next) {
		struct native_name *name = TAILQ_FIRST(&origin->names);

		while (name) {
			struct native_name *after = TAILQ_NEXT(name, link);

			free(name);
			name = after;
		}
		next = TAILQ_NEXT(origin, use);
		free(origin);
	}
}

static struct native_origin *origin_of(struct native_names *names,
				       const uint64_t id[2])
{
	uint64_t chain = petal_mix(petal_mix(names->seed ^ id[0]) + id[1]) %
			 NATIVE_NAMES_CHAINS;
	struct native_origin *origin = LIST_FIRST(&names->chains[chain]);

	while (origin && memcmp(origin->id, id, sizeof(origin->id)) != 0)
		origin = LIST_NEXT(origin, chain);
	if (origin)
		return origin;
	origin = calloc(1, sizeof(*origin));
	if (!origin)
		return NULL;
	memcpy(origin->id, id, sizeof(origin->id));
	TAILQ_INIT(&origin->names);
	LIST_INSERT_HEAD(&names->chains[chain], origin, chain);
	TAILQ_INSERT_TAIL(&names->by_use, origin, use);
	names->count++;
	return origin;
}

/* A call that waits for room holds the floor. The calls behind it were answered long ago. */
static void forget_half(struct native_names *names,
			struct native_origin *origin)
{
	for (struct native_name *next, *name = TAILQ_FIRST(&origin->names);
	     name && origin->count > NATIVE_NAMES_A_CLIENT / 2; name = next) {
		next = TAILQ_NEXT(name, link);
		if (!name->running)
			native_names_forget(names, name);
	}
}

int native_names_claim(struct native_names *names,
		       const struct frame_name *name, void *running,
		       uint64_t now_ns, struct native_name **ret_name)
{
	struct native_origin *oldest = TAILQ_FIRST(&names->by_use), *origin;
	struct native_name *before, *added;

	if (oldest && (names->count >= NATIVE_NAMES_MAX ||
		       now_ns - oldest->used_ns > NATIVE_NAMES_NS))
		forget_client(names, oldest, now_ns);
	origin = origin_of(names, name->origin);
	if (!origin)
		return -ENOMEM;
	touch(names, origin, now_ns);
	if (name->number < origin->floor || name->number == UINT64_MAX)
		return -EALREADY;
	if (name->floor > origin->floor && name->floor <= name->number) {
		origin->floor = name->floor;
		forget_below(names, origin, origin->floor);
	}
	if (origin->count >= NATIVE_NAMES_A_CLIENT)
		forget_half(names, origin);
	before = TAILQ_LAST(&origin->names, name_list);
	while (before && before->number > name->number)
		before = TAILQ_PREV(before, name_list, link);
	if (before && before->number == name->number) {
		*ret_name = before;
		return 1;
	}
	added = malloc(sizeof(*added));
	if (!added)
		return -ENOMEM;
	*added = (struct native_name){ .number = name->number,
				       .running = running,
				       .origin = origin };
	if (before)
		TAILQ_INSERT_AFTER(&origin->names, before, added, link);
	else
		TAILQ_INSERT_HEAD(&origin->names, added, link);
	origin->count++;
	names->count++;
	*ret_name = added;
	return 0;
}
