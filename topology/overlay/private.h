/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overlay.c  the public calls, and the table of neighbours
 * codec.c    the bytes of messages
 * views.c    the default kind: mesh, star and partial views
 * tree.c     broadcasts
 * sim.c      many overlays in virtual time
 * figures.c  the experiments of `petal sim figures`
 *
 * Numbers are little-endian. A text is one byte with its length, and then its characters.
 *
 *     peer             incarnation 8, name, address
 *     kind's message   type 1 (< 128), flags 1, hops 1, count 1, number 8, count * (age 1, peer)
 *     mark             sequence 8, previous 8, age_ns 8, origin: a peer
 *     PAYLOAD          type 1, mark, the broadcast
 *     HAVE             type 1, one or more marks
 *     GRAFT, PRUNE, GONE   type 1, mark
 */
#ifndef PETAL_TOPOLOGY_OVERLAY_PRIVATE_H
#define PETAL_TOPOLOGY_OVERLAY_PRIVATE_H

#include "shm/clock.h"
#include "topology/overlay.h"

enum overlay_type {
	OVERLAY_JOIN,   /* to a seed */
	OVERLAY_WALK,   /* peers[0] joins; the paper's FORWARDJOIN */
	OVERLAY_ASK,    /* for a link; the paper's NEIGHBOR */
	OVERLAY_SWAP,   /* for a link instead of that with peers[0] */
	OVERLAY_LINKED, /* after a SWAP: peers[0] and peers[1] should link, too */
	OVERLAY_REFUSE,
	OVERLAY_UNLINK,  /* peers[0], if any, has a free place */
	OVERLAY_SHUFFLE, /* a sample of peers[0], on a random walk */
	OVERLAY_SAMPLE,  /* the answer */
	OVERLAY_MEMBERS, /* some nodes of a mesh */
	OVERLAY_PING,
	OVERLAY_PONG,
	OVERLAY_DIGEST, /* number: the sum of the ids of a mesh */

	OVERLAY_PAYLOAD = 128,
	OVERLAY_HAVE, /* the sender has the origin's broadcasts up to sequence */
	OVERLAY_GRAFT, /* send them from sequence on, and all later ones */
	OVERLAY_PRUNE, /* only announce them */
	OVERLAY_GONE,  /* none is kept, up to sequence */
};

enum {
	OVERLAY_PEER_BYTES = sizeof(struct petal_overlay_peer),
	OVERLAY_MARK_BYTES = 24 + OVERLAY_PEER_BYTES,
	/* Offsets in a PAYLOAD or a GRAFT. */
	OVERLAY_PREVIOUS_AT = 9,
	OVERLAY_AGE_AT = 17,
};

struct overlay_mark {
	uint64_t sequence;
	uint64_t previous; /* the last that the sender delivered before it */
	uint64_t age_ns; /* since the origin's first broadcast; GRAFT: of the oldest wanted one */
	struct petal_overlay_peer origin;
};

/* The unread part of a message. */
struct overlay_reader {
	const uint8_t *at, *end;
};

struct overlay_link {
	uint64_t id;
	uint64_t trip_ns; /* 0: not measured */
	uint16_t slot; /* its bit in the tree's sets; stays while the link lives */
	bool is_new;   /* the tree has not yet told it what this node has */
	bool is_guest; /* a leaf of a star, which has this node as a seed */
	bool is_mesh;  /* it wants a full mesh */
	struct petal_overlay_peer peer;
};

struct overlay_set {
	uint64_t words[PETAL_OVERLAY_NEIGHBOURS_MAX / 64];
};

struct overlay_tree {
	struct petal_overlay_peer self; /* the origin of this node's broadcasts */
	bool is_inherited;
	struct overlay_origin *origins; /* the most recently used comes first */
	struct overlay_kept *oldest, *newest;
	uint32_t origin_count;
	uint64_t since_ns; /* this node knows all that it has delivered since then */
	uint64_t announce_ns, graft_ns;
};

struct petal_overlay {
	uint64_t now_ns, wake_ns, random, id;
	struct overlay_link *links;
	uint32_t count, room;
	bool is_stepping;
	struct overlay_later *later, **later_end; /* events from within act() */
	struct overlay_tree tree;
	struct petal_overlay_counters counters;
	struct petal_overlay_options options;
	struct overlay_set slots;
	max_align_t state[];
};

static inline bool overlay_has(const struct overlay_set *set, uint32_t slot)
{
	return set->words[slot / 64] >> slot % 64 & 1;
}

static inline void overlay_put(struct overlay_set *set, uint32_t slot,
			       bool is_in)
{
	set->words[slot / 64] &= ~(UINT64_C(1) << slot % 64);
	set->words[slot / 64] |= (uint64_t)is_in << slot % 64;
}

static inline uint64_t overlay_min(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* A hash of the name. */
uint64_t overlay_id(const struct petal_overlay_peer *peer);
struct overlay_link *overlay_find(struct petal_overlay *o, uint64_t id);
void overlay_act(struct petal_overlay *o, struct petal_overlay_action action);

bool overlay_peer_check(const struct petal_overlay_peer *peer);
/* The writers return the end of their bytes. */
uint8_t *overlay_write_number(uint8_t *at, uint64_t number);
uint8_t *overlay_write_mark(uint8_t *at, const struct overlay_mark *mark);
uint8_t *overlay_write_message(uint8_t *at,
			       const struct petal_overlay_message *message);
bool overlay_read_mark(struct overlay_reader *r, struct overlay_mark *ret_mark);
bool overlay_read_message(struct overlay_reader r,
			  struct petal_overlay_message *ret_message);

extern const struct petal_overlay_kind overlay_views;
size_t overlay_views_bytes(uint32_t spares);

int overlay_tree_broadcast(struct petal_overlay *o, const void *bytes,
			   size_t length);
int overlay_tree_hear(struct petal_overlay *o,
		      const struct petal_overlay_event *event);
void overlay_tree_link(struct petal_overlay *o, struct overlay_link *link);
void overlay_tree_skipped(struct petal_overlay *o,
			  const struct petal_overlay_peer *peer);
void overlay_tree_tick(struct petal_overlay *o);
void overlay_tree_fini(struct petal_overlay *o);

#endif
