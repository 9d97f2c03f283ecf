/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_NETWORK_H
#define PETAL_ROUTER_NETWORK_H

#include "fabric/router/private.h"

/**
 * DOC: network - routers that find each other from seeds
 *
 *    network.c   runs topology/overlay.h on links of the lane ROUTER_LANE_OVERLAY
 *    seeds.c     reaches the seeds
 *    names.c     finds the address of a node, and refuses a second holder of a name
 *    forward.c   joins two links, for a router that cannot listen
 *    topics.c    the channels NAME@*
 *    latest.c    keeps their latest messages, for subscribers that have missed them
 *
 * The overlay knows a router by a random id, and never by its node's name. So a router that starts
 * again is a new member, and two holders of one name can tell each other apart.
 *
 * The overlay's frames (topology/mirror.h) use the lane 65 and the mirror 1, and each router sends
 * OPEN first.
 *
 *    OPEN   @number: the random id, whose 16 hexadecimal digits are the router's name in the
 *           overlay. Payload: its address; none if it only dials
 *    NOTE   @total: a token. The receiver dials the sender on the lane 66, with that token in its
 *           HELLO
 *    PIECE  @total: the payload's length. Payload: a message of topology/overlay/private.h
 *
 * A seed answers such a call back with the caller's name and lane, and the caller with the wanted
 * name, and then forwards all frames between them.
 */

#define NETWORK_SEEDS 16u
#define NETWORK_BUCKETS 256u
#define NETWORK_STARTS 1021u

/*
 * The first byte of a broadcast. Routers ignore unknown or malformed broadcasts.
 *
 * From WHO to TAKEN, byte 1 is 1 if the address is that of a seed which forwards. From byte 8
 * follow, in 8 bytes each: a random key of the sender, its age in ns, and in TAKEN the key of the
 * router that must end. A node's name has 64 bytes from 32, and the sender's address 88 bytes from
 * 96.
 *
 * The other kinds serve NAME@*, and begin with the struct head of topics.h:
 *
 *    MESSAGES    has messages as in a BATCH
 *    TYPE        has the description of the next batch's type
 *    SUBSCRIBED  has no messages. Publishers of that name answer with an empty batch
 *    POSITIONS   is empty batches, one behind the other, each with this kind
 *    MISSED      is like SUBSCRIBED, with the key of the stream in which a subscriber is behind.
 *                Its router answers with an AGAIN for each publisher, in their order
 *    AGAIN       has one message, and then the description of its type. @quiet is the time since
 *                this message
 */
enum network_kind {
	NETWORK_WHO = 1,
	NETWORK_HERE,
	NETWORK_CLAIM,
	NETWORK_TAKEN,
	NETWORK_MESSAGES,
	NETWORK_TYPE,
	NETWORK_SUBSCRIBED,
	NETWORK_POSITIONS,
	NETWORK_MISSED,
	NETWORK_AGAIN,
};

/* How far an address of this router may reach. */
enum network_reach {
	REACH_NONE,
	REACH_HOST,
	REACH_NETWORK,
	REACH_LOOPBACK, /* the router listens only there */
	REACH_FIXED,    /* the options have decided */
};

struct network_seed {
	struct router_place place;
	int lookup; /* of lookup_start(); 0: none */
};

struct router_network {
	struct petal_overlay *overlay; /* NULL: this router's name is taken */
	struct petal_overlay_peer self;
	enum network_reach reach;
	struct sockaddr_storage
		learned; /* the address from a connection, with the port 0 */
	socklen_t learned_bytes; /* 0: there is none */
	uint64_t check_ns;   /* the next look whether the host still has it */
	uint32_t listener;   /* the one whose address the router names */
	uint32_t neighbours; /* the option */
	bool is_started;
	uint64_t opened_ns;

	struct network_seed seeds[NETWORK_SEEDS];
	uint32_t seed_count;
	bool must_seek;
	/* The address of a seed that is this router. */
	char own_seed[ROUTER_ADDRESS_BYTES];
	/* The last sentence about a seed that has failed. */
	char seed_problem[ROUTER_TEXT_BYTES];
	uint64_t seed_said_ns;

	uint64_t id, born_ns; /* the older holder keeps a name */
	uint32_t ties;
	uint64_t answer_ns; /* the earliest time for the next HERE */
	bool is_asked, must_claim, is_refused;

	uint32_t last_token;

	struct topic *topics;
	struct topic *patrol; /* the next one to get its tick */
	uint32_t topic_count;
	/* A cache of the times at which streams have begun, at the latest. */
	struct network_start {
		uint64_t stream, ns;
	} starts[NETWORK_STARTS];
	struct topic *subscribers[NETWORK_BUCKETS]; /* by their names */
	uint8_t *batch;                /* space for one broadcast */
	int origins_fd;                /* see topics.c */
	struct origin *origins;        /* that file, mapped; NULL: not yet */
	struct latest_file *latest;    /* NULL: not read yet */
	uint64_t tell_ns;              /* the next NETWORK_POSITIONS */
	uint64_t sent, received, lost; /* messages of topics */
};

/* ---- network.c ---- */

/* Does nothing in a router whose name is taken. */
void network_step(struct petal_router *router,
		  const struct petal_overlay_event *event);
void network_broadcast(struct petal_router *router, const void *bytes,
		       size_t length);
/* Whether a link leads to a neighbour, and carries what this router sends to it. */
bool network_is_neighbour(const struct router_link *link);
/* Whether the router has a neighbour. */
bool network_is_joined(const struct petal_router *router);
/* Whether the router may still be on its way to its first neighbour. */
bool network_is_young(const struct petal_router *router);
/* Leaves the overlay, and ends its links. */
void network_stop(struct petal_router *router);

/* ---- seeds.c ---- */

int seeds_add(struct router_network *network, const char *list);
void seeds_chores(struct petal_router *router);
/* Hear that the link to a seed has brought its card, or has ended without one. */
void seed_answer(struct router_link *link);
void seed_fail(struct router_link *link);
/* Why the router has no neighbour; "": it has one, or may be the first router. */
const char *seeds_problem(const struct petal_router *router);

/* ---- names.c ---- */

/* Return: 0; -EINVAL: the router prefers RDMA, but has no address to offer. */
int names_check(const struct petal_router *router);
void names_hear(struct petal_router *router, const void *bytes, size_t length);
void names_chores(struct petal_router *router);

/* ---- forward.c ---- */

/* Calls a neighbour back, which has a caller for this router. */
void forward_call(struct router_link *link, uint32_t token);

/* ---- topics.c ---- */

void topics_hear(struct petal_router *router, const uint8_t *bytes,
		 size_t length);
void topics_chores(struct petal_router *router);
void topics_close(struct petal_router *router);

#endif
