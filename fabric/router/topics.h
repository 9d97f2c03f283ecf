/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_TOPICS_H
#define PETAL_ROUTER_TOPICS_H

#include "fabric/router/network.h"

/*
 * Little-endian. The name follows, and then the messages as in a BATCH, or a type. A packed time is
 * in ns, with 6 bits of shift above 10 of mantissa. @stream is a key for this router and name.
 */
struct head {
	uint8_t kind;
	uint8_t name_length;
	uint16_t quiet; /* the packed time since the previous message; 0: not known */
	uint32_t type; /* a hash of its description; 0: none */
	uint64_t stream;
	uint64_t number; /* of the first message, from 0 */
	uint64_t age_ns; /* of the stream. If @quiet is known, the low byte is the publisher */
};

#define TOPICS_HEAD_BYTES (sizeof(struct head) + PETAL_CHANNEL_NAME_MAX)

/*
 * A stream of this router, and its record in ORIGINS_FILE, in host byte order. That file outlives
 * the router. Bits 48 to 63 of a key (the upper half in 0.3.0) come from a CRC-32C of the boot id
 * and the node's name, and bits 1 to 24 from one of that name. A router continues only its own
 * keys.
 */
struct origin {
	uint64_t key, number, begun_ns;
	char name[PETAL_CHANNEL_NAME_MAX + 1];
	uint32_t sent : 24; /* the packed age at the last message */
};

/* Describes the latest message of a publisher. In a file, its type and its bytes follow. */
struct latest_record {
	uint32_t crc; /* of the further fields, and of the message */
	uint32_t way, length, type_length, type_hash;
	uint32_t origin_slot;
	uint64_t sent_ns;
	uint64_t stub, end;   /* where the publisher has put the message */
	struct origin origin; /* with the number of this message */
};

/* ---- topics.c ---- */

/* Writes a head and its name. Return: their length. */
size_t topics_head_put(uint8_t *bytes, enum network_kind kind,
		       const struct origin *origin, uint64_t sent_ns,
		       uint32_t way);
/* Whether the router would continue the stream @key, whose record is in that slot of its file. */
bool topics_continue(struct petal_router *router, uint32_t slot, uint64_t key);

/* ---- latest.c ---- */

/* From here on, the message counts as sent. */
void latest_store(struct petal_router *router, struct latest_record record,
		  const void *type, const void *message);
/* Whether an earlier router has stored this message, and has ended before it could finish it. */
bool latest_has(struct petal_router *router, const struct origin *origin,
		uint32_t way, uint64_t stub, uint64_t end);
/* Raises the number of a stream above those of its stored messages. */
void latest_count(struct petal_router *router, struct origin *origin);
/* Hears a NETWORK_MISSED, or a NETWORK_SUBSCRIBED for a name without an open publisher. */
void latest_hear(struct petal_router *router, const struct head *head,
		 const uint8_t *name);
void latest_chores(struct petal_router *router);
void latest_close(struct router_network *network);

#endif
