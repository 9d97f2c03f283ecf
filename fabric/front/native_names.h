/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_NATIVE_NAMES_H
#define PETAL_FABRIC_FRONT_NATIVE_NAMES_H

#include <sys/queue.h>

#include "fabric/client/frame.h"

/*
 * The forwards that this front has begun, by their names (struct frame_name). The table forgets one
 * that has ended when its client's floor has passed it, when its client was silent for
 * NATIVE_NAMES_NS, or, the oldest first, when there are NATIVE_NAMES_MAX.
 */

#define NATIVE_NAMES_NS UINT64_C(600000000000)
#define NATIVE_NAMES_MAX 262144u
#define NATIVE_NAMES_A_CLIENT 32768u
#define NATIVE_NAMES_CHAINS 16384u

struct native_name {
	uint64_t number;
	void *running; /* the caller's call; NULL: it has ended as follows */
	uint64_t lsn;
	uint32_t index;
	int32_t result;
	struct native_origin *origin;
	TAILQ_ENTRY(native_name) link;
};

struct native_names {
	LIST_HEAD(, native_origin) chains[NATIVE_NAMES_CHAINS];
	TAILQ_HEAD(, native_origin) by_use;
	uint64_t seed;
	size_t count; /* of names and origins */
};

/* @names is zeroed. @seed is secret, so that nobody can fill one chain. */
void native_names_init(struct native_names *names, uint64_t seed);
void native_names_fini(struct native_names *names);

/*
 * Finds a name, or adds it with @running.
 * Return: 0: it is new; 1: it was known; -EALREADY: it is below its client's floor; or -ENOMEM.
 */
int native_names_claim(struct native_names *names,
		       const struct frame_name *name, void *running,
		       uint64_t now_ns, struct native_name **ret_name);
/* Lets a call that has done nothing be executed again. */
void native_names_forget(struct native_names *names, struct native_name *name);

#endif
