/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_REMOTE_SLOTS_H
#define PETAL_FABRIC_CLIENT_REMOTE_SLOTS_H

#include "fabric/client/remote/dial.h"

/**
 * DOC: slots - one connection to each front for all clients of a loop
 *
 *    client of ring a --- slot 1 --+
 *    client of ring b --- slot 2 --+--> one line --> a front
 *    client of shard c -- slot 3 --+
 *
 * To its owner, a slot is like a connection of its own: see frame.h. The first slot for a host
 * dials it, and the last one hangs up.
 *
 * A client never has two slots of one connection, because it dials a host twice only to reach
 * another front behind that name. A front before 0.6.0 has only one slot.
 *
 * The loop calls the owner's functions, and flushes its client afterwards.
 */

struct slot_line;
struct slot;

struct slot_owner {
	/* The slot has come up, after slot_open() has returned. */
	void (*rise)(struct slot *slot, uint64_t now_ns);
	/* Returns 0, or an error after dial_fail(), which fail() then gets. */
	int (*hear)(struct slot *slot, const struct frame *frame,
		    uint64_t now_ns);
	/* Must call slot_close(). */
	void (*fail)(struct slot *slot, int err);
};

/* Set the first two fields, and zero the rest. */
struct slot {
	const struct slot_owner *owner;
	struct dial_book *book;
	struct slot_line *line; /* NULL: the slot is closed */
	struct client_list link;
	uint32_t number;       /* SLOT_UNNAMED until the front gets it */
	struct dial_peer peer; /* stays valid after the end */
};

#define SLOT_UNNAMED UINT32_MAX

/* The times of a connection, which all its slots share. */
struct slot_signs {
	uint64_t dialed_ns;
	uint64_t alive_ns; /* of the last sign that the front gets what this end sends */
	uint64_t gap_ns; /* the end of the last pause of CLIENT_UNREAD_NS between two reads */
};

/* Returns 0, or an error after dial_fail(). Call slot_close() in each case. */
int slot_open(struct slot *slot, struct dial_host *host);

/*
 * Ends the slot, which may be closed. With @receipts, the program works on no message of the slot
 * any more. With NULL, the leases of keyed messages wait for their holder.
 */
void slot_close(struct slot *slot, const struct petal_receipt *receipts,
		unsigned count);

/* DIAL_NONE for a closed slot. */
enum dial_stage slot_stage(const struct slot *slot);

/* The remaining functions need an open slot. */

struct slot_signs *slot_signs(const struct slot *slot);
/* Reads what has arrived for all slots of the connection. This one may fail meanwhile. */
void slot_receive(struct slot *slot);
/* The connection has been silent for too long, so no further slot will use it. */
void slot_shun(struct slot *slot);

/* As the functions of connection.h, for a slot that is up. The frames leave in this round. */
void *slot_frame(struct slot *slot, enum frame_type type, size_t length);
void slot_fill(struct slot *slot, const struct frame_gap *gap);
void slot_note(struct slot *slot, enum frame_type type, uint32_t value);

#endif
