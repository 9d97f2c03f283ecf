/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_PACK_WIRE_H
#define PETAL_FABRIC_REPLICA_PACK_WIRE_H

#include "fabric/protocol/history.h"
#include "fabric/replica/state.h"

/**
 * DOC: pack_wire - gets a pack from another node, and answers such requests
 *
 *    -- WANT, up to an offset -->
 *    <-- PIECE PIECE PIECE ... --      or one PIECE without bytes: there is no such pack
 *
 * A node gets one pack at a time from each other node. It asks for at most half of the messages
 * that a connection holds, so that heartbeats pass. It checks the whole pack, and otherwise asks
 * the next node.
 *
 * Rejected: one-sided writes, because each pack would need registered memory.
 */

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
	struct petal_history_search search;
	uint32_t sources[2 * PETAL_LOG_MEMBERS]; /* nodes to ask first, or 0 */
	bool asks_all; /* after the sources, all other nodes */
	uint8_t asked[PETAL_WIRE_PEER_MAX / 8]; /* a bit for each node */
	bool is_urgent;
	bool is_last; /* a backup needs no further pack */
};

/* Gives a copy of a task to the world. Return: false without memory; then it frees the pack. */
bool daemon_pack_run(struct replica *d, const struct daemon_task *task);

/* Fetches job.name from its sources into job.pack, or sets job.err. False: there is no memory. */
bool daemon_pack_fetch(struct replica *d, const struct daemon_task *task);

/*
 * Sets a task's sources to the backups, the primary, and the former members. If none of them has
 * the pack, the task asks all other nodes, because any of them may once have been a member.
 */
void daemon_pack_sources(const struct daemon_ring *ring,
			 struct daemon_task *task);

/* Ends the jobs that the world has finished, and goes on with all transfers. */
void daemon_pack_wire_step(struct replica *d);

/* A message WANT or PIECE. Return: false if it cannot be read. */
bool daemon_pack_wire_heard(struct replica *d, uint32_t peer, const void *bytes,
			    uint32_t length);

void daemon_pack_wire_free(struct replica *d);

#endif
