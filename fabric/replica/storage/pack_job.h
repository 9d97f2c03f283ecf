/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_PACK_JOB_H
#define PETAL_FABRIC_REPLICA_STORAGE_PACK_JOB_H

#include "fabric/log/pack.h"

/**
 * DOC: pack_job - one access to the node's pack files, which the loop does not wait for
 *
 * The node fills in a job, and does not touch it until the world has given it back. Jobs of one
 * kind run in their order.
 */

/* A survey deletes at most so many files, so that the node can decide again. */
#define DAEMON_PACK_DELETES 256u
#define DAEMON_PACK_RINGS 4096u

enum daemon_pack_op {
	/* Makes @pack durable under @name, as a whole or not at all. It replaces an older file. */
	DAEMON_PACK_STORE,
	/* Sets @pack to at most @length bytes from @offset on. */
	DAEMON_PACK_READ,
	/* Deletes each file of @ring that petal_pack_survey_keeps() refuses. */
	DAEMON_PACK_SURVEY,
	/* Sets @rings and @length to the rings that may have files. */
	DAEMON_PACK_LIST,
};

struct daemon_pack_job {
	enum daemon_pack_op op;
	uint64_t ring;
	struct petal_pack_name name;
	uint32_t offset, length;
	bool may_use_reserve;
	uint32_t yield_bytes; /* a store writes only so much at a time; 0: no limit */
	bool is_fill; /* a store of a missing pack, which may pass other stores */
	/* A read for a program sets @fd, of memory with the bytes, in place of @pack. */
	bool is_for_program;
	/* A survey also reads each head, and counts a file of another length as missing. */
	bool checks;
	/* A survey deletes no pack from this one on; row 0: there is no such limit. */
	struct petal_pack_name pinned;
	/* A survey first links the listed packs that this ring has; 0: none. See split.h. */
	uint64_t parent;
	/* A read also sets @fd, to the file itself. */
	bool wants_fd;
	struct petal_pack *pack;
	struct petal_pack_survey *survey;
	uint64_t *rings; /* room for DAEMON_PACK_RINGS */

	int err;       /* -ENOSPC, -ENOENT, or another error */
	bool has_more; /* a survey has left files to delete */
	bool has_torn; /* a survey has found such a file */
	int fd;
	uint64_t file_bytes; /* after a read for a program */
	uint64_t free_bytes; /* after a survey: what packs may still take */
	struct daemon_pack_job *queued; /* for the world */
};

/* Whether @a comes before @b in a list. */
static inline bool replica_pack_is_before(struct petal_pack_name a,
					  struct petal_pack_name b)
{
	return a.row != b.row ? a.row < b.row : a.number < b.number;
}

#endif
