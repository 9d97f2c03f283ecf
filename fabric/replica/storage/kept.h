/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_KEPT_H
#define PETAL_FABRIC_REPLICA_STORAGE_KEPT_H

#include <stdint.h>

/* The node's view of the process that holds its memory: see fabric/daemon/storage/keeper.h. */

#define PETAL_KEEP_MAX 3080u
#define PETAL_KEEP_NAME_BYTES 33u

enum petal_keep_flag {
	PETAL_KEEP_WHOLE = 1,   /* all acknowledged records of the ring */
	PETAL_KEEP_PRIMARY = 2, /* a primary has written it */
	PETAL_KEEP_FRESH = 4,   /* it has never been whole */
	PETAL_KEEP_TRAIL = 8,   /* the journal's trail, and no ring's memory */
};

struct petal_keep_item {
	uint64_t id; /* given by petal_keep_put() */
	uint64_t ring;
	uint32_t epoch;
	uint32_t member;
	uint32_t flags;
	uint32_t reserved;
};

struct petal_keep {
	int fd;    /* to the keeper; -1: there is none */
	int pidfd; /* of the keeper */
	int pid;   /* of the keeper, for people */
	uint64_t next_id;
	/* The incarnation of the memory that it holds; "": it holds none. */
	char name[PETAL_KEEP_NAME_BYTES];
	unsigned count; /* number of items that it held at the start */
	struct petal_keep_item items[PETAL_KEEP_MAX];
	int fds[PETAL_KEEP_MAX]; /* of these items; -1: taken */
};

#endif
