/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_NATIVE_PRIVATE_H
#define PETAL_FABRIC_FRONT_NATIVE_PRIVATE_H

#include "fabric/client/remote/connection.h"
#include "fabric/front/answers.h"
#include "fabric/front/audit.h"
#include "fabric/front/budget.h"
#include "fabric/front/keys.h"
#include "fabric/front/native.h"
#include "fabric/client/core/held.h"
#include "fabric/front/rings.h"

/* native.c has the connections, native_slots.c their slots, and native_calls.c the calls. */

/* With so many unsent bytes, a connection is not read, and its takes are cut short. */
#define NATIVE_BACKLOG (4u << 20)

#define NATIVE_NO_COUNT FRONT_COUNTS

struct native {
	struct front *front;
	const struct front_parts *parts;
	TAILQ_HEAD(, native_link) open;
	unsigned slot_count; /* of all connections */
	/* An unknown key may be new, so the front catches up with the registry first. */
	uint64_t syncs, synced_ns;
	bool is_syncing;
	struct front_timer sync;
	struct front_timer patrol; /* set while connections are open */
	struct front_audit audit;
	/* The view's list at the last patrol. */
	char fronts[sizeof(((struct front_view *)0)->fronts)];
};

enum native_stage {
	NATIVE_PREAMBLE,
	NATIVE_HELLO,
	NATIVE_KEY, /* it waits for a sync */
	NATIVE_UP,
	NATIVE_CLOSED,
};

/* A connection. The struct stays until its last caller has gone. */
struct native_link {
	struct native *native;
	TAILQ_ENTRY(native_link) sibling;
	enum native_stage stage;
	unsigned holds;
	bool is_loopback, is_throttled;
	struct line line;
	struct front_watch watch;
	struct front_task flush;
	struct front_timer timer; /* ends a slow greeting or frame */
	uint64_t paced; /* line.received when the timer was set for a frame; 0: it is not */
	uint64_t read_ns; /* of the last read */
	uint64_t told_ns; /* of the last sign of life during a long frame */
	uint64_t release_ns; /* after a loss: no lease goes back before this time */

	struct frame_hello hello;
	uint64_t sync; /* the number of the sync for which it waits */
	struct front_key *key;

	LIST_HEAD(, native_caller) callers; /* also closed ones */
	struct native_caller **slots;       /* by number; NULL: it is free */
	uint32_t slot_room, slot_end;       /* no higher number was used */
	/* One account for all slots, so that a client cannot hide its memory in many small ones. */
	struct front_account account;
	size_t caller_bytes;
	unsigned holders; /* callers with leases */
};

/* A slot. The struct stays until its last call has ended. */
struct native_caller {
	struct native *native;
	struct native_link *link;
	LIST_ENTRY(native_caller) sibling;
	uint32_t slot;
	unsigned holds;
	struct front_key *key; /* of the connection; NULL: the slot is closed */
	char name[32];         /* of the ring */
	bool is_reaching;
	bool is_silent;           /* the primary was told so */
	bool takes_views;         /* its last messages were long */
	bool is_holder;           /* as the connection has counted it */
	struct front_timer timer; /* after the end, cancels the last calls */
	uint64_t told_ns;         /* of the last STATE */
	int told_waits;
	uint64_t told_map; /* of the last MAP */

	struct front_ring *ring;
	struct front_follower follower;
	struct petal_client_call reach;
	uint64_t ring_id; /* 0: it has got no RING */
	uint64_t reuses;  /* the sum of since_lsn in that frame */
	/* Bit n: the key has the right for queue n + 1. */
	uint32_t may_put, may_take;
	struct front_answers answers;

	struct native_call **calls; /* by tag */
	uint32_t tags, tag_room;
	uint32_t costs[FRAME_KINDS];
	size_t call_bytes; /* memory of the calls, also of answered ones */
	size_t charged;    /* to the connection */
	struct client_held leases;
	int absence; /* after the end: 0, or a CLIENT_HOLDER_* if the program may still work */
};

/* native.c */

/* Ends the connection and all its slots. @absence: as in struct native_caller. */
void native_close(struct native_link *link, int absence);
/* The same with a sentence, if the socket takes that at once. */
void native_refuse(struct native_link *link, enum front_count count, int status,
		   const char *why);
void native_link_drop(struct native_link *link);
/* Counts and logs a request for which the connection's key has no right. */
void native_note_denial(struct native_link *link, const char *why);
/* Whether the connection's key may have been revoked. */
bool native_is_unconfirmed(const struct native_link *link);

/* native_slots.c. A refusal ends only the slot. Return: 0, or an error that ends the connection. */

int native_slot_open(struct native_link *link, uint32_t slot,
		     const char name[32]);
int native_slot_hear(struct native_caller *caller, const struct frame *frame);
/* Sends nothing. The caller may be closed already. */
void native_caller_close(struct native_caller *caller);

/* native_calls.c */

void native_caller_drop(struct native_caller *caller);
/* Brings the connection's account up to date. */
void native_charge(struct native_caller *caller);
void native_link_charge(struct native_link *link);
/* As line_frame() and line_note(). The frames leave in this round. */
void *native_frame(struct native_caller *caller, enum frame_type type,
		   size_t length);
void native_note(struct native_caller *caller, enum frame_type type, int status,
		 uint32_t value, const char *text);
/* Tells the client of shards that it has not heard of here. */
void native_tell_map(struct native_caller *caller);
void native_tell_state(struct native_caller *caller);

/* Return: 0; -EBADMSG; -ENOBUFS if the call is beyond its window; or -ENOMEM. */
int native_call_begin(struct native_caller *caller, const struct frame *frame);
void native_call_cancel(struct native_caller *caller, uint32_t tag);
/* Cancels all calls, or only those that wait for messages. */
void native_calls_cancel(struct native_caller *caller, bool only_waits);
/* Cancels the calls that wait, because the connection is congested. The client repeats them. */
void native_calls_defer(struct native_caller *caller);
/* Tells the primary for how long the host of the slot's leases has been silent. */
void native_calls_report(struct native_caller *caller, uint64_t silent_ns);
/*
 * Lets the client repeat its takes from the queues in which one of its leases is about to end. A
 * client that is suspended, or whose host is lost, then does not get the same messages again.
 */
void native_calls_challenge(struct native_caller *caller, uint64_t within_ns);
/* Makes all leases of a client that has closed those of its slot. Return: 0 or -EBADMSG. */
int native_calls_inherit(struct native_caller *caller,
			 const struct frame *leave);
/* Gives back the leases of a slot that has ended. */
void native_calls_leave(struct native_caller *caller);

#endif
