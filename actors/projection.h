/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_PROJECTION_H
#define PETAL_ACTORS_PROJECTION_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/entity.h"
#include "actors/port.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: projection - a read model: a second state that is built from the events of an entity
 *
 *    commands --> entity --> queue "events"
 *                              |
 *                              +-- queue "sales", follows it --> projection
 *                              |                                   state: sales by day
 *                              +-- queue "audit", follows it --> projection
 *                                                                  state: as in the entity
 *
 * The second state can have another form than the entity's state (actors/entity.h), for example for
 * reports. The projection may run in any process. A program can delete the projection and build it
 * again while the entity handles commands.
 *
 * Each projection needs a queue of its own, which also gets all events of the entity. To create
 * this queue, name it "sales:follows=events" in struct petal_spec (fabric/client.h).
 *
 * Memory: the events that the projection has read stay in the ring, the log that stores the queues.
 * When these events take more than keep_bytes, the projection acknowledges the oldest of them, up
 * to the next snapshot. A snapshot contains the entity's whole state:
 *
 *    | snapshot 0 | 1 | 2 | ... | snapshot 200 | 201 | ... | 350 |
 *      ^ oldest                                              ^ version
 *
 * In this example, the projection acknowledges everything before snapshot 200.
 *
 * petal_projection_at() returns the state of any version from the oldest snapshot on. A new
 * projection on the same queue also begins at the oldest snapshot.
 *
 * Room in the ring: add keep_bytes to the size of all messages that pass through the ring while the
 * entity puts two snapshots. The ring must be more than four times as large as this sum. Create the
 * projection's queue only when the projection runs, because otherwise the events fill the ring.
 *
 * Slots and leases: the projection's queue should have log_max slots (actors/queue.h), and leases
 * of an hour. On petal_ring_port with a primary on another host, a process can keep at most 4096
 * messages of all queues together.
 *
 * Always true: the state is the result of applying all events up to "version" to the snapshot that
 * was the oldest at the start.
 *
 * Threads: only one thread may use a projection and its port (actors/port.h).
 *
 * Crash: the next projection of the queue reads the kept events again. On petal_client_port, a
 * projection goes on through a failover. On petal_ring_port, the caller must make a new one.
 */

#define PETAL_PROJECTION_LOG_MIN PETAL_ENTITY_LOG_MAX

/**
 * load: make the first state from a snapshot of the entity.
 * @state: memory with undefined contents, all of which load() must write
 * @snapshot: the entity's state. @snapshot may be unaligned, so load() must copy the bytes
 *	before it uses them as a struct
 *
 * If the state also depends on events before the snapshot, the projection must keep all events
 * (keep_bytes).
 *
 * Return: 0, or < 0 if the snapshot is invalid. petal_projection_turn() returns the same error.
 */
typedef int petal_projection_load(void *state, const void *snapshot,
				  uint32_t length);

struct petal_projection_options {
	/* The functions for the queues (actors/port.h), and their argument self. */
	const struct petal_port *port;
	void *port_self;
	/* Number of the projection's queue, from 1 on. No other program may take from it. */
	uint32_t queue;
	/* NULL: the state has the same form as the entity's. */
	petal_projection_load *load;
	petal_entity_apply *apply;
	void *state; /* the caller may read the state between two turns */
	uint32_t state_bytes; /* size of the state */
	/* The largest number of messages to keep, at least PETAL_PROJECTION_LOG_MIN. */
	uint32_t log_max;
	struct petal_message *log; /* memory for log_max messages */
	/*
	 * The largest distance in the ring from the oldest to the newest kept event, in bytes.
	 * UINT64_MAX: the projection keeps all events.
	 */
	uint64_t keep_bytes;
	/* Time limit for an acknowledgement; not 0. */
	uint64_t forward_timeout_ns;
};

struct petal_projection {
	struct petal_projection_options options;
	uint64_t version; /* number of events in the state */
	bool begun;       /* the state is valid */
	/*
	 * The projection keeps the messages of its queue from number oldest to number end - 1.
	 * The leases of these messages may have ended.
	 */
	uint64_t oldest;
	uint64_t end;
};

/**
 * petal_projection_init() - become the owner of the queue
 * @options: copied
 *
 * If the caller has used another projection with the same queue and the same port, it must first
 * call petal_projection_close() for the old projection.
 *
 * Return: 0, -EINVAL when an option is out of range, -EBUSY when the queue has another owner, or
 * another error of the port.
 */
int petal_projection_init(struct petal_projection *projection,
			  const struct petal_projection_options *options);

/**
 * petal_projection_close() - end the leases on the kept events, so that a new projection can read
 *   them
 *
 * The port still owns the queue after the call.
 */
void petal_projection_close(struct petal_projection *projection);

/**
 * petal_projection_turn() - read up to 64 waiting messages, and apply their events
 * @deadline_ns: until when to wait for the first message, in monotonic time
 *
 * After an error, the caller may repeat the call.
 *
 * Return: one of these:
 *
 *    0                   the projection has read at least one message
 *    1                   no message came before the deadline
 *    -PETAL_EDATALOSS    an event is missing
 *    -PETAL_EVERSION     a snapshot has another size than the state
 *    -PETAL_ECORRUPT     a message is invalid
 *    -ENOBUFS            the projection already keeps log_max messages, and could not acknowledge
 *                        any
 *    another error       an error of load() or of the port
 */
int petal_projection_turn(struct petal_projection *projection,
			  uint64_t deadline_ns);

/**
 * petal_projection_at() - get the state of an earlier version
 * @version: the version, which is a number of events
 * @ret_state: memory of state_bytes, which the call may change even if it fails
 *
 * Return: 0, -ENODATA when the events for this version are already acknowledged, or not read yet,
 * or another error of petal_projection_turn().
 */
int petal_projection_at(const struct petal_projection *projection,
			uint64_t version, void *ret_state);

#ifdef __cplusplus
}
#endif

#endif
