/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_NATIVE_PRIVATE_H
#define PETAL_FABRIC_FRONT_NATIVE_PRIVATE_H

#include "fabric/client/line.h"
#include "fabric/front/answers.h"
#include "fabric/front/audit.h"
#include "fabric/front/budget.h"
#include "fabric/front/keys.h"
#include "fabric/front/native.h"
#include "fabric/client/held.h"
#include "fabric/front/rings.h"

/* native.c has the connections, and native_calls.c has their calls. */

/* With so many unsent bytes, a connection is not read, and its takes are cut short. */
#define NATIVE_BACKLOG (4u << 20)

TAILQ_HEAD(native_callers, native_caller);

struct native {
	struct front *front;
	const struct front_parts *parts;
	struct native_callers open;
	unsigned open_count;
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

/* A connection. The struct stays until its last call has ended. */
struct native_caller {
	struct native *native;
	TAILQ_ENTRY(native_caller) link;
	enum native_stage stage;
	unsigned holds;
	bool is_loopback, is_throttled, is_reaching;
	bool is_silent;   /* the primary was told so */
	bool takes_views; /* its last messages were long */
	struct line line;
	struct front_watch watch;
	struct front_task flush;
	/* Ends a slow greeting or frame; after the end, cancels the last calls. */
	struct front_timer timer;
	uint64_t paced; /* line.received when the timer was set for a frame; 0: it is not */
	uint64_t read_ns; /* of the last read */
	uint64_t told_ns; /* of the last STATE */
	int told_waits;
	uint64_t told_map; /* of the last MAP */

	struct frame_hello hello;
	uint64_t sync; /* the number of the sync for which it waits */
	struct front_key *key;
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
	struct front_account account;
	struct client_held leases;
	uint64_t release_ns; /* after a loss: no lease goes back before this time */
	int absence; /* after the end: 0, or a CLIENT_HOLDER_* if the program may still work */
};

void native_caller_drop(struct native_caller *caller);
/* Brings the connection's account up to date. */
void native_charge(struct native_caller *caller);
/* Whether the connection's key may have been revoked. */
bool native_is_unconfirmed(const struct native_caller *caller);
/* Tells the client of shards that it has not heard of here. */
void native_tell_map(struct native_caller *caller);
void native_tell_state(struct native_caller *caller);

/* Return: 0; -EBADMSG; -ENOBUFS if the call is beyond its window; or -ENOMEM. */
int native_call_begin(struct native_caller *caller, const struct frame *frame);
void native_call_cancel(struct native_caller *caller, uint32_t tag);
/* Cancels all calls, or only those that wait for messages. */
void native_calls_cancel(struct native_caller *caller, bool only_waits);
/* Tells the primary for how long the host of the connection's leases has been silent. */
void native_calls_report(struct native_caller *caller, uint64_t silent_ns);
/*
 * Lets the client repeat its takes from the queues in which one of its leases is about to end. A
 * client that is suspended, or whose host is lost, then does not get the same messages again.
 */
void native_calls_challenge(struct native_caller *caller, uint64_t within_ns);
/* Makes all leases of a client that has closed those of its connection. Return: 0 or -EBADMSG. */
int native_calls_inherit(struct native_caller *caller,
			 const struct frame *leave);
/* Gives back the leases of a connection that has ended. */
void native_calls_leave(struct native_caller *caller);

#endif
