/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_PACK_WIRE_H
#define PETAL_FABRIC_REPLICA_STORAGE_PACK_WIRE_H

#include <errno.h>

#include "fabric/protocol/backlog/history.h"
#include "fabric/protocol/backlog/peek.h"
#include "fabric/replica/core/state.h"

/**
 * DOC: pack_wire - gets a pack from another node, and answers such requests
 *
 *    -- WANT, up to an offset -->
 *    <-- PIECE PIECE PIECE ... --      or one PIECE without bytes: there is no such pack
 *
 * A node gets one pack at a time from each other node. It asks for at most half of the messages
 * that a connection holds, so that heartbeats pass. It checks the whole pack. If that is damaged,
 * it tells the sender, and asks the next node.
 *
 * A node whose disk hangs answers with one PIECE without bytes, too, but names a length of 1. Like
 * silence, that is no proof that the node lacks the pack.
 *
 * Rejected: one-sided writes, because each pack would need registered memory.
 */

enum daemon_gaps_aim {
	DAEMON_GAPS_NAME,
	DAEMON_GAPS_WARN,
	DAEMON_GAPS_GIVE_UP
};

/* A visit of a history's lost packs: see gaps.h. */
struct daemon_gaps {
	enum daemon_gaps_aim aim;
	uint32_t first, end; /* the present run of them */
	struct petal_history_gap gap;
	struct daemon_gaps_sum {
		uint32_t gaps, queues; /* a count, and a bit for each queue */
		uint64_t messages, first_lsn, last_lsn, from_ns, until_ns;
	} sum;
};

/* A job, and who waits for it. */
struct daemon_task {
	struct daemon_pack_job job;
	/* The task is freed afterwards, with all that it still points to. */
	void (*done)(struct replica *d, struct daemon_task *task);
	struct daemon_task *next;
	uint64_t begun_ns;
	uint64_t ticket;
	uint32_t epoch, node;
	unsigned reader;
	struct daemon_client *client;
	uint32_t client_generation;
	struct petal_peek *peek; /* for peek.c; or NULL */
	union {
		struct {
			struct petal_history_search search;
			struct petal_history_start
				start; /* with a stamp: it is unchecked */
			struct petal_pack_name damaged; /* by the reader's word */
		};
		struct daemon_gaps gaps;
	};
	uint32_t sources[2 * PETAL_LOG_MEMBERS]; /* nodes to ask first, or 0 */
	bool asks_all; /* after the sources, all other nodes */
	uint8_t asked[PETAL_WIRE_PEER_MAX / 8]; /* a bit for each node */
	bool is_unsure; /* one of these may have the pack, but has not sent it */
	bool is_urgent;
	bool is_last; /* a backup needs no further pack */
};

/* The client of a task, ready for the answer to the request in "ticket"; NULL: it is gone. */
static inline struct daemon_client *
replica_task_client(const struct daemon_task *task)
{
	struct daemon_client *client = task->client;

	if (!client->used || client->gone ||
	    client->generation != task->client_generation)
		return NULL;
	client->request_id = (json_int_t)task->ticket;
	return client;
}

/* Whether a read has failed for a reason that says nothing about the file. */
static inline bool
replica_pack_job_lacks_resources(const struct daemon_pack_job *job)
{
	return job->err == -ENOMEM || job->err == -EAGAIN ||
	       job->err == -EMFILE || job->err == -ENFILE;
}

/* Gives a copy of a task to the world. Return: false without memory; then it frees the pack. */
bool replica_pack_run(struct replica *d, const struct daemon_task *task);

/*
 * Fetches job.name from its sources into job.pack, or sets job.err: to -ENOENT if all have said
 * that they lack a good copy, and otherwise to -EBUSY. False: there is no memory.
 */
bool replica_pack_fetch(struct replica *d, const struct daemon_task *task);

/*
 * Sets a task's sources to the backups, the primary, and the former members. If none of them has
 * the pack, the task asks all other nodes, because any of them may once have been a member.
 */
void replica_pack_sources(const struct daemon_ring *ring,
			  struct daemon_task *task);

/* Ends the jobs that the world has finished, and goes on with all transfers. */
void replica_pack_wire_step(struct replica *d);

/* Takes the last pack that another node could not get from this one. False: there is none. */
bool replica_pack_wire_complaint(struct replica *d, uint64_t *ret_ring,
				 struct petal_pack_name *ret_name);

/* A message WANT or PIECE. Return: false if it cannot be read. */
bool replica_pack_wire_heard(struct replica *d, uint32_t peer,
			     const void *bytes, uint32_t length);

void replica_pack_wire_free(struct replica *d);

#endif
