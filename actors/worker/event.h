/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_WORKER_EVENT_H
#define PETAL_ACTORS_WORKER_EVENT_H

#include <stdint.h>

#include "actors/entity.h"

/**
 * DOC: event - the messages in the log of an entity
 *
 *    byte 0       4      5       8         16
 *    +-------+------+-------+---------+-- --+
 *    | magic | kind | stamp | version | ... |
 *    +-------+------+-------+---------+-- --+
 *
 * An event continues with its bytes, and a snapshot with the state. A head has
 * nothing more. The version of an event or a snapshot is that of the state with
 * it. The version of a head is that of the state after its record:
 *
 *    | head 2 | event 1 | event 2 |   | head 3 | event 3 | snapshot 3 |
 *
 * Only the entity writes these messages. Projections read them, too.
 */

#define PETAL_EVENT_MAGIC 0x746e4550u
/* The id of a log's first snapshot. Rival snapshots differ, so it stands for any content. */
#define PETAL_EVENT_FIRST_ID UINT64_C(0x7473726966746e45)

enum petal_event_kind {
	PETAL_EVENT_HEAD,
	PETAL_EVENT_SAID,
	PETAL_EVENT_SNAPSHOT,
};

struct petal_event {
	uint32_t magic;
	uint32_t kind : 8;
	/* A first record's stamp in its head; the state's layout in a snapshot; or 0. */
	uint32_t stamp : 24;
	uint64_t version;
};

/**
 * petal_event_check() - check that a message is an event, a snapshot or a head
 *
 * Return: 0, or -PETAL_ECORRUPT.
 */
int petal_event_check(const struct petal_message *message);

/**
 * petal_event_of() - read the first 16 bytes of a message that was checked
 */
struct petal_event petal_event_of(const struct petal_message *message);

/**
 * petal_event_load() - copy the state from a snapshot
 *
 * Return: 0; -PETAL_EVERSION: the state has another size.
 */
int petal_event_load(const struct petal_message *snapshot, void *state,
		     uint32_t state_bytes);

/**
 * petal_event_apply() - apply the next message of the log
 * @version: version of @state; only an event raises it
 *
 * Return: 0; -PETAL_EDATALOSS: this is an event, but not the next one.
 */
int petal_event_apply(const struct petal_message *message,
		      petal_entity_apply *apply, void *state,
		      uint64_t *version);

#endif
