/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_ENTITY_H
#define PETAL_ACTORS_ENTITY_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "actors/batch.h"
#include "actors/outputs.h"
#include "actors/port.h"
#include "shm/atomic.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: entity - event sourcing: a state that survives its process, because a queue stores its
 * changes
 *
 *    queue "commands" ---> decide(state) ---> events, and messages for others
 *                             ^                      |
 *                             |                      |  acknowledged and put
 *                           state                    v  in one record
 *                             ^                queue "events"
 *                             |                      |
 *                             +------- apply --------+
 *
 * The caller writes decide(), which returns the events that follow from a command, and apply(),
 * which changes the state by one event. Both queues are in the same ring, which is a replicated
 * log. One record of the ring contains the events, the messages for others and the acknowledgement
 * of the command. The ring stores a record completely, or not at all. So each command takes effect
 * exactly once, even if a process or a node dies.
 *
 * The log: the queue "events" keeps the events of the entity, and only the entity may take from
 * this queue. Another program that needs the events can get them as a projection
 * (actors/projection.h). From time to time, the entity puts a snapshot of its whole state into the
 * log. An event stays in the log until two newer snapshots follow it:
 *
 *    | snapshot 200 | 201 | 202 | ... | snapshot 400 | 401 | 402 |
 *
 * In this example, the entity acknowledges all messages before snapshot 400 when it puts the next
 * snapshot.
 *
 * The version of a state is the number of events that have led to it. petal_entity_at() returns the
 * state of an earlier version, if the log still has the events for it.
 *
 * Room in the ring: a ring frees its room in order, so an old event also keeps the room of all
 * newer messages. Therefore even an idle entity puts a snapshot at least every refresh_ns, so that
 * it can acknowledge old events. All messages that programs put into the ring during 2 * refresh_ns
 * should take less than a quarter of the ring.
 *
 * Slots: a queue hands out only messages that have a slot in its table (actors/queue.h). The queue
 * of events should have PETAL_ENTITY_LOG_MAX slots. The queue of commands should have one slot for
 * each 128 bytes of the ring. With fewer slots, a command that waits for a slot could keep the
 * entity from reading its log.
 *
 * First start: if the log is empty, the entity writes a first record, which contains a snapshot of
 * the initial state. This record needs room, so start the entity before commands fill the ring.
 *
 * Lost events: the queue of events remembers the id of that first snapshot, unless it was created
 * with known_ids = 0. So an entity whose log was taken away or purged does not begin again with the
 * initial state. Its turns fail with -PETAL_EDATALOSS, and the commands stay in their queue.
 *
 * Poison commands: a command that was in the hands of a dying process gets a record of its own.
 * After PETAL_ENTITY_DEATHS such deaths, the entity moves it to the ring's queue "dead"
 * (actors/deadletter.h) without calling decide(). If there is no such queue, the entity delays the
 * command by a minute each time that it comes, and goes on with the others.
 *
 * Upgrades: petal_entity_configure() sets a layout number for the state, and a function that
 * converts the snapshots of earlier layouts. apply() must still know the earlier events.
 *
 * Always true: the state is the result of applying all events to the initial state.
 *
 * Consistency: commands are linearizable, unless a failure destroys messages that the ring has
 * already handed out. To read the current value, send a command to which decide() answers with a
 * message. Any other way to read, such as @state in this process, may return an old value, because
 * another process may have taken over the entity.
 *
 * Size: the state must consist of plain bytes without pointers. The state and the results of a
 * command together must fit into one record. To split a larger state between several entities, use
 * actors/shards.h.
 *
 * Threads: only one thread may use an entity. Any thread may set the flag @stop of
 * petal_entity_run().
 *
 * Crash: to continue, another process can make an entity with the same two queues.
 *
 * Failover: if the entity hangs, a standby can take over after one lease, and the old entity then
 * gets -EPERM. On petal_client_port (fabric/client.h), it follows a new primary by itself. After
 * -PETAL_EUNKNOWN from petal_ring_port, the caller must find the ring again, and make a new entity.
 */

#define PETAL_ENTITY_LOG_MAX 1024u
#define PETAL_ENTITY_BATCH_MAX 63u
#define PETAL_ENTITY_HEAD_BYTES 16u /* before each event and snapshot */
#define PETAL_ENTITY_DEATHS 5u
#define PETAL_ENTITY_LAYOUT_MAX 0xffffffu

/**
 * decide: return the events that follow from a command in the present state.
 * @self: the caller's data that does not belong to the state, such as counters
 *
 * decide() adds events by petal_entity_say(), and other messages by the functions of
 * actors/outputs.h. The entity may call decide() several times for the same command, but puts only
 * the events and messages of one call.
 *
 * Return: 0, or < 0 if the command cannot be handled now. The queue then hands out the command
 * again after retry_ns.
 */
typedef int petal_entity_decide(void *self, const void *state,
				const struct petal_message *command,
				struct petal_outputs *outputs);

/**
 * apply: change the state by an event.
 *
 * The new state must depend only on the old state and on the event.
 */
typedef void petal_entity_apply(void *state, const void *event,
				uint32_t length);

struct petal_entity_options {
	/* The functions for the queues (actors/port.h), and their argument self. */
	const struct petal_port *port;
	void *port_self;
	petal_entity_decide *decide;
	petal_entity_apply *apply;
	void *self; /* argument of decide(); may be NULL */
	/*
	 * The state, which the caller may read between two calls of petal_entity_turn(). Before
	 * petal_entity_init(), the caller must store the initial state here. The initial state must
	 * be the same at each start.
	 */
	void *state;
	/*
	 * Memory of state_bytes, for a copy of the state without the changes that are not in the
	 * ring yet.
	 */
	void *settled;
	uint32_t state_bytes; /* size of state and of settled */
	/* Numbers of the two queues, from 1 on. No other program may take from these queues. */
	uint32_t commands;
	uint32_t events;
	/* The failures that a record must survive, such as the loss of one node. */
	enum petal_level level;
	/* The largest number of commands in one record, 1 to PETAL_ENTITY_BATCH_MAX. */
	uint32_t batch;
	/*
	 * The entity puts a snapshot when the number of its events and records since the last
	 * snapshot has reached this value; 1 to 200.
	 */
	uint32_t snapshot_events;
	/* The longest time between two snapshots; not 0. */
	uint64_t refresh_ns;
	/* Time limit for writing a record; not 0. */
	uint64_t forward_timeout_ns;
	/* Delay before a failed command is handed out again; not 0. */
	uint64_t retry_ns;
	/* The largest number of events and messages of one command, up to 254. */
	uint32_t outputs_max;
	/*
	 * The most bytes that all events and messages of one command may take together. The size of
	 * each message is rounded up to a multiple of 8, and each event takes
	 * PETAL_ENTITY_HEAD_BYTES more.
	 */
	uint32_t output_bytes_max;
	void *memory; /* memory for outputs, 8-byte aligned */
	/*
	 * Size of @memory; at least output_bytes_max + 2 * PETAL_ENTITY_HEAD_BYTES + state_bytes
	 * (rounded up to a multiple of 8). With more memory, a record can contain the results of
	 * more commands.
	 */
	uint32_t memory_bytes;
};

/**
 * convert: make the state from a snapshot that has an earlier layout, or another size.
 * @self: as for decide()
 * @snapshot: the old state, of @length bytes; may be unaligned
 * @state: memory of state_bytes, filled with zeros
 *
 * Return: 0, or a negative error, which petal_entity_turn() returns.
 */
typedef int petal_entity_convert(void *self, uint32_t layout,
				 const void *snapshot, uint32_t length,
				 void *state);

/* Further settings, for petal_entity_configure(). Since 0.4.0. */
struct petal_entity_settings {
	size_t size; /* sizeof(struct petal_entity_settings) */
	petal_entity_convert *convert; /* may be NULL */
	/* The layout of the state, up to PETAL_ENTITY_LAYOUT_MAX. Each snapshot records it. */
	uint32_t layout;
	/* Deaths after which a command becomes a dead letter; 0: PETAL_ENTITY_DEATHS. */
	uint32_t deaths;
};

struct petal_entity_counts {
	uint64_t taken;  /* commands taken from their queue */
	uint64_t done;   /* acknowledged commands */
	uint64_t events; /* events that this entity has put */
	uint64_t later;  /* commands for which decide() has returned < 0 */
	/* Records that the ring refused, because one of the entity's leases had ended. */
	uint64_t stale;
	uint64_t full;      /* records for which the ring had no room */
	uint64_t unknown;   /* records that may be in the ring or not */
	uint64_t snapshots; /* snapshots that this entity has put */
	uint64_t readings;  /* how often the entity has read the whole log */
};

struct petal_entity {
	struct petal_entity_options options;
	/* Only the entity's thread may read these counts. */
	struct petal_entity_counts counts;
	/* Version of the state, which is the number of its events. */
	uint64_t version;
	uint64_t settled_version; /* version of the copy in settled */
	/* Number of events and records that were put after the last snapshot. */
	uint64_t since_snapshot;
	uint64_t snapshot_ns; /* monotonic time of the last snapshot */
	bool unsure;          /* the entity must read the log again */
	/*
	 * The next record takes only one command, because the last record failed, or because the
	 * next record must also acknowledge old messages.
	 */
	bool careful;
	bool crowded; /* the ring was full, so the entity must free room */
	struct petal_batch batch; /* the next record (actors/batch.h) */
	/* The entity has already read a log that was not empty. */
	bool begun;
	/*
	 * Whether the field head contains a message. Each record of the entity puts a new head, a
	 * message with the version of the state, and acknowledges the previous head.
	 */
	bool has_head;
	/* The entity has not read its first record (see "First start" above) back yet. */
	bool awaits_first;
	/*
	 * A number that identifies the entity's first record; 0: the entity has written no first
	 * record.
	 */
	uint32_t stamp;
	struct petal_message head;
	/*
	 * The messages of the log, ordered by version. The leases of these messages may have ended.
	 */
	struct petal_message log[PETAL_ENTITY_LOG_MAX - 1];
	/* These take the place of a last message, so that the struct has the size of 0.3.0. */
	union {
		struct petal_entity_settings settings;
		struct petal_message reserved;
	};
	unsigned log_count; /* number of messages in log */
};

/**
 * petal_entity_init() - become the owner of the two queues
 * @options: copied
 *
 * The state is valid after the first successful petal_entity_turn(). If the caller has used another
 * entity with the same queues and the same port, the caller must first call petal_entity_close()
 * for the old entity.
 *
 * Return: 0, -EINVAL when an option is out of range, -EBUSY when a queue has another owner, or
 * another error of the port.
 */
int petal_entity_init(struct petal_entity *entity,
		      const struct petal_entity_options *options);

/**
 * petal_entity_configure() - change the settings, after petal_entity_init() and before a turn
 * @settings: copied
 *
 * Since 0.4.0.
 *
 * Return: 0, or -EINVAL when a setting is out of range.
 */
int petal_entity_configure(struct petal_entity *entity,
			   const struct petal_entity_settings *settings);

/**
 * petal_entity_close() - end the entity's leases on the log, so that a new entity can read the log
 *
 * The port still owns the two queues after the call.
 */
void petal_entity_close(struct petal_entity *entity);

/**
 * petal_entity_say() - add an event
 * @bytes: the event; copied
 *
 * Only decide() may call this function.
 *
 * Return: 0, or -ENOSPC when @outputs has no room for the event and its PETAL_ENTITY_HEAD_BYTES.
 */
int petal_entity_say(struct petal_outputs *outputs, const void *bytes,
		     uint32_t length);

/**
 * petal_entity_turn() - handle one batch of commands
 * @deadline_ns: until when to wait for the first command, in monotonic time
 *
 * After an error, the caller may repeat the call.
 *
 * Return: one of these:
 *
 *    0                   the entity has handled at least one command
 *    1                   no command came before the deadline
 *    -PETAL_EDATALOSS    the log lacks an event, or the entity did not get it within
 *                        forward_timeout_ns. The event is lost only if all later calls return this
 *                        error, too, while the ring hands out messages
 *    -PETAL_EVERSION     a snapshot has a later layout; or it has another layout or size than the
 *                        state, and there is no convert()
 *    -PETAL_ECORRUPT     a message of the log is invalid
 *    -ENOBUFS            the log has PETAL_ENTITY_LOG_MAX messages or more
 *    another error       an error of the port
 */
int petal_entity_turn(struct petal_entity *entity, uint64_t deadline_ns);

/**
 * petal_entity_run() - handle batches until the caller stops the entity
 * @stop: when this is true, the entity ends the run after its batch, or within 0.1 s while it
 *	waits. May be NULL
 * @deadline_ns: when to return, in monotonic time; PETAL_CLOCK_NEVER: no deadline
 *
 * Return: 0 when @stop was true, 1 at the deadline, or an error of petal_entity_turn().
 */
int petal_entity_run(struct petal_entity *entity, const petal_flag *stop,
		     uint64_t deadline_ns);

/**
 * petal_entity_at() - get the state of an earlier version
 * @version: the version, which is a number of events, up to entity->version
 * @ret_state: memory of state_bytes for the state
 *
 * Return: one of these:
 *
 *    0                @ret_state has the state
 *    -ENODATA         the log has no events for this version any more, or not yet
 *    -ETIMEDOUT       the entity could not read its last record from the log within
 *                     forward_timeout_ns
 *    another error    an error of petal_entity_turn()
 */
int petal_entity_at(struct petal_entity *entity, uint64_t version,
		    void *ret_state);

#ifdef __cplusplus
}
#endif

#endif
