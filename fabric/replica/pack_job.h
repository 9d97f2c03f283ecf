/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_PACK_JOB_H
#define PETAL_FABRIC_REPLICA_PACK_JOB_H

#include "fabric/protocol/pack.h"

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
	struct petal_pack *pack;
	struct petal_pack_survey *survey;
	uint64_t *rings; /* room for DAEMON_PACK_RINGS */

	int err;             /* -ENOSPC, -ENOENT, or another error */
	bool has_more;       /* a survey has left files to delete */
	uint64_t free_bytes; /* after a survey: what packs may still take */
	struct daemon_pack_job *queued; /* for the world */
};

#endif
