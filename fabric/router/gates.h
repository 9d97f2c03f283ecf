/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_GATES_H
#define PETAL_ROUTER_GATES_H

#include "actors/sched/gate_layout.h"
#include "fabric/router/private.h"
#include "rings/doorbell.h"
#include "shm/peer.h"

/**
 * DOC: gates - actors across hosts
 *
 *    shop <= gate => router n1 ======== link ========> router n2 <= gate => till
 *                 plays "till@n2"                   plays "shop@n1"
 *
 * Each router has a gate (actors/sched/gate_layout.h) to a process of its
 * host. The routers copy the letters and the flags for full inboxes from one
 * gate to the other. The near router is the one whose process has called.
 *
 *    homes.c     the processes of this host, and the life of a gate
 *    letters.c   the frames of a gate
 *
 * A gate outlives its connection, and has no channel. So it is no struct
 * router_mirror. Its frames have the mirror ROUTER_GATE_MIRROR, and its random
 * key as their value. docs/formats.md has the bytes.
 *
 * Always true: a letter stays in the sender's ring until the other router has
 * confirmed it. So that ring limits what a router holds, and a new connection
 * continues with the first letter that the receiver's ring lacks.
 *
 * Back-pressure: the flags travel ahead of each credit. So after an inbox has
 * filled, its senders can add at most the contents of the two rings.
 *
 * Crash: a gate ends with either router, because its counts are private. The
 * schedulers then treat all addresses of that gate as dead.
 */

/* A sender whose ring is full always has more than this unconfirmed. */
#define GATE_CREDIT_BYTES (16u << 10)

enum gate_phase {
	PHASE_CALLED,  /* near: the process has not sent its hello yet */
	PHASE_OPENING, /* near: the far router has not accepted yet */
	PHASE_CALLING, /* far: the process has not answered yet */
	PHASE_OPEN,
	PHASE_OVER, /* it will be freed */
};

/* The payload of OPEN. ACCEPT has only the porter. */
struct gate_open {
	uint64_t porter;
	char from[PETAL_SCHED_NAME_BYTES];
	char to[PETAL_SCHED_NAME_BYTES];
};

struct router_gate {
	struct router_gate *next;
	struct petal_router *router;
	enum gate_phase phase;
	bool is_near;
	uint64_t key;
	char here[PETAL_SCHED_NAME_BYTES], there[PETAL_SCHED_NAME_BYTES];
	char node[ROUTER_NODE_BYTES];
	uint64_t porter, far_porter;

	/* The process. */
	int socket; /* -1: it has ended, but its letters still leave */
	struct petal_peer process;
	struct petal_segment rings, bells;
	struct petal_pipe to, from;
	struct gate_side *ours, *theirs;
	bool is_polled; /* it is of 0.2.0, and cannot wake a router */

	/* The link. */
	struct router_link *link; /* NULL: a pause */
	bool is_joined;           /* both routers know where to continue */
	uint64_t due_ns;          /* the end of the patience */

	/* Letters that leave. */
	uint64_t sent, confirmed;
	uint64_t sent_pos; /* in the ring */
	uint64_t unconfirmed_bytes;
	bool is_end_told;

	/* Letters that arrive. */
	uint64_t received, taken;
	uint64_t owed_bytes; /* taken since the last credit */
	struct router_bytes held;
	bool is_end_heard;
	bool has_flags; /* the other router may have a raised one */
	uint64_t told[GATE_ROWS][GATE_ROW];
};

struct router_gates {
	struct sockaddr_un address; /* of the listener */
	int listener, epoll_fd, wake_fd;
	uint64_t patience_ns;
	uint64_t listen_ns; /* the end of the listener's rest; 0: none */
	struct petal_segment bells;
	struct router_gate *first;
	uint32_t count;
};

/* ---- homes.c ---- */

/* Return: NULL: there is no memory, or there are too many gates. */
struct router_gate *gate_new(struct petal_router *router,
			     enum gate_phase phase);
/* Another gate between the same two living processes, or NULL. */
struct router_gate *gate_twin(const struct router_gate *gate);
/* Calls the process of a far gate, and answers that of a near one. Return: 0 or -errno. */
int gate_greet(struct router_gate *gate);
/* Tells the process and the other router. @reason: -EAGAIN: the caller should try again. */
void gate_end(struct router_gate *gate, int reason);

/* ---- letters.c ---- */

/* Sends OPEN on a new link. */
void gate_ask(struct router_gate *gate, struct router_link *link);
void gate_accept(struct router_gate *gate);
/* Sends CLOSE. */
void gate_refuse(struct router_link *link, uint64_t key, int reason);
/* Moves the letters of an open gate. Return: whether there is more to do at once. */
bool gate_pump(struct router_gate *gate);

#endif
