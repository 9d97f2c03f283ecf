/* SPDX-License-Identifier: Apache-2.0 */
/* The slots of native connections: their rings, their frames, and their end. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/client/shards/shards.h"
#include "fabric/front/backup.h"
#include "fabric/front/native_private.h"
#include "shm/clock.h"
#include "shm/error.h"

/* After a slot's end, its forwards go on for so long, because the client may come back. */
#define LINGER_NS PETAL_S(30)
#define REACH_NS PETAL_S(2)
/* A new client of a shard on another node hears so soon of the other shards. */
#define REACH_SHARD_NS PETAL_MS(250)

void native_caller_close(struct native_caller *caller)
{
	struct native *native = caller->native;

	if (caller->key == NULL)
		return;
	front_ring_unfollow(caller->ring, &caller->follower);
	caller->key = NULL;
	caller->link->slots[caller->slot] = NULL;
	native->slot_count--;
	native_calls_cancel(caller, true);
	native_calls_leave(caller);
	front_timer(native->front, &caller->timer,
		    front_now_ns(native->front) + LINGER_NS);
	native_caller_drop(caller);
}

static void say_bye(struct native_link *link, uint32_t slot, int status,
		    const char *why)
{
	if (slot != 0) {
		line_note(&link->line, frame_in(slot, FRAME_BYE), status, 0,
			  why);
		front_soon(link->native->front, &link->flush);
	} else if (status != 0) {
		native_refuse(link, NATIVE_NO_COUNT, status, why);
	} else {
		native_close(link, 0);
	}
}

/* @absence: as in struct native_caller. */
static void end_slot(struct native_caller *caller, int absence, int status,
		     const char *why)
{
	caller->holds++;
	caller->absence = absence;
	native_caller_close(caller);
	say_bye(caller->link, caller->slot, status, why);
	native_caller_drop(caller);
}

static void refuse(struct native_caller *caller, int status, const char *why)
{
	native_calls_cancel(caller, false);
	end_slot(caller, CLIENT_HOLDER_ABSENT, status, why);
}

/* The ring. */

static void tell_ring(struct native_caller *caller)
{
	const struct client_ring *ring =
		client_ring(front_ring_client(caller->ring));
	const json_t *rights = caller->key->rights;
	uint64_t reuses = 0;
	struct frame_ring *to;

	for (uint32_t i = 0; i < ring->queue_count; i++)
		reuses += ring->since_lsn[i];
	/* The numbers of its queues have another meaning now. */
	if (caller->ring_id != 0 && caller->ring_id != ring->id) {
		refuse(caller, -EIDRM,
		       "the ring was deleted, and another ring has its name");
		return;
	}
	/* A call for a removed queue may be on its way: see fabric/client/core/removals.h. */
	if (caller->ring_id != 0 && caller->reuses != reuses) {
		refuse(caller, -EAGAIN,
		       "a new queue has the number of a removed one");
		return;
	}
	native_tell_map(caller);
	caller->ring_id = ring->id;
	caller->reuses = reuses;
	caller->may_put = caller->may_take = 0;
	for (uint32_t i = 0; !caller->key->is_pass && i < ring->queue_count;
	     i++) {
		if (front_rights_allow(rights, FRONT_PUT, caller->name,
				       ring->names[i]))
			caller->may_put |= 1u << i;
		if (front_rights_allow(rights, FRONT_TAKE, caller->name,
				       ring->names[i]))
			caller->may_take |= 1u << i;
	}
	if (!caller->key->is_pass)
		front_answers_follow(&caller->answers, rights, caller->name,
				     ring);
	to = native_frame(caller, FRAME_RING, sizeof(*to));
	if (to)
		frame_ring_write(to, ring, front_ring_primary(caller->ring));
}

static void ring_changed(struct front_follower *follower)
{
	struct native_caller *caller =
		FRONT_OF(follower, struct native_caller, follower);

	front_ring_resume(caller->ring, &caller->leases);
	if (caller->ring_id != 0)
		tell_ring(caller);
}

static void ring_away(struct front_follower *follower)
{
	native_tell_map(FRONT_OF(follower, struct native_caller, follower));
}

static int reach(struct native_caller *caller);

static void reached(struct petal_client_call *call)
{
	struct native_caller *caller =
		FRONT_OF(call, struct native_caller, reach);

	caller->is_reaching = false;
	/* After -EIDRM, only the front has known the deleted ring. */
	if (caller->key == NULL ||
	    (call->result == -EIDRM && caller->ring_id == 0 &&
	     reach(caller) == 0)) {
		native_caller_drop(caller);
		return;
	}
	if (call->result == -ETIMEDOUT)
		native_tell_map(caller);
	if (call->result < 0)
		native_note(caller, FRAME_NO_RING, call->result, 0, call->why);
	else
		tell_ring(caller);
	native_caller_drop(caller);
}

/* The front's knowledge may be that of a deleted ring, so each slot looks for itself. */
static int reach(struct native_caller *caller)
{
	bool owes_map = caller->told_map == 0 &&
			client_map(front_ring_client(caller->ring)) != 0 &&
			!front_ring_is_here(caller->ring);
	int err;

	if (caller->is_reaching || caller->name[0] == '\0')
		return -EBADMSG;
	caller->reach = (struct petal_client_call){
		.size = sizeof(caller->reach),
		.verb = PETAL_CLIENT_LOOK,
		.deadline_ns = caller->link->read_ns +
			       (owes_map ? REACH_SHARD_NS : REACH_NS),
		.done = reached,
	};
	err = front_ring_start(caller->ring, &caller->reach);
	if (err == 0) {
		caller->is_reaching = true;
		caller->holds++;
	}
	return err;
}

/* Opening. */

static void lingered(struct front_timer *timer)
{
	native_calls_cancel(FRONT_OF(timer, struct native_caller, timer),
			    false);
}

static bool may_open(struct native_link *link, uint32_t slot, const char *name)
{
	const struct front_parts *parts = link->native->parts;
	const struct front_key *key = link->key;
	char why[FRAME_NOTE_MAX];

	if (key->is_pass || name[0] == '\0' ||
	    front_rights_allow_ring(key->rights, name) ||
	    front_backup_allows(parts->store, key->rights, name))
		return true;
	snprintf(why, sizeof(why),
		 "the key '%s' has no right for the ring '%s'", key->name,
		 name);
	native_note_denial(link, why);
	say_bye(link, slot, -EACCES, why);
	return false;
}

static int claim_slot(struct native_link *link, uint32_t slot)
{
	if (slot > link->slot_end ||
	    (slot < link->slot_room && link->slots[slot] != NULL))
		return -EBADMSG;
	if (slot >= link->slot_room) {
		uint32_t room = 2 * slot + 1;
		struct native_caller **slots = reallocarray(
			link->slots, room, sizeof(struct native_caller *));

		if (!slots)
			return -ENOMEM;
		link->slots = slots;
		while (link->slot_room < room)
			slots[link->slot_room++] = NULL;
	}
	link->slot_end += slot == link->slot_end;
	return 0;
}

int native_slot_open(struct native_link *link, uint32_t slot,
		     const char name[32])
{
	struct native *native = link->native;
	struct native_caller *caller;
	char why[FRAME_NOTE_MAX];
	int err = claim_slot(link, slot);

	if (err < 0 || !may_open(link, slot, name))
		return err;
	caller = calloc(1, sizeof(*caller));
	err = caller ? front_ring(native->front, name, &caller->ring) : -ENOMEM;
	if (err < 0) {
		free(caller);
		snprintf(why, sizeof(why), "cannot open the ring: %s",
			 petal_strerror(err));
		front_count(native->parts->counts,
			    err == -EINVAL ? FRONT_MALFORMED : FRONT_FULL, 1);
		say_bye(link, slot, err, why);
		return 0;
	}
	caller->native = native;
	caller->link = link;
	caller->slot = slot;
	caller->holds = 1;
	caller->key = link->key;
	memcpy(caller->name, name, sizeof(caller->name));
	caller->timer.fire = lingered;
	caller->follower.changed = ring_changed;
	caller->follower.away = ring_away;
	front_ring_follow(caller->ring, &caller->follower);
	LIST_INSERT_HEAD(&link->callers, caller, sibling);
	link->slots[slot] = caller;
	link->holds++;
	native->slot_count++;
	native_charge(caller);
	return 0;
}

/* Frames. */

int native_slot_hear(struct native_caller *caller, const struct frame *frame)
{
	const struct frame_note *note;
	const char *text;
	int err;

	switch (frame->type) {
	case FRAME_CALL:
		/* The drop charges the budget for a call that waits. */
		caller->holds++;
		err = native_call_begin(caller, frame);
		native_caller_drop(caller);
		return err;
	case FRAME_CANCEL:
		note = frame_note_read(frame, &text);
		if (note)
			native_call_cancel(caller, note->value);
		return note ? 0 : -EBADMSG;
	case FRAME_LEAVE:
		if (native_calls_inherit(caller, frame) < 0)
			return -EBADMSG;
		end_slot(caller, 0, 0, "");
		return 0;
	case FRAME_BYE:
		if (caller->slot == 0)
			return -EBADMSG;
		end_slot(caller, CLIENT_HOLDER_ABSENT, 0, "");
		return 0;
	case FRAME_REACH:
		return reach(caller);
	case FRAME_PING:
		native_tell_state(caller);
		return 0;
	default:
		return -EBADMSG;
	}
}
