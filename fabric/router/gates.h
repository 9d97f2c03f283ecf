/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_GATES_H
#define PETAL_ROUTER_GATES_H

#include "fabric/router/private.h"
#include "rings/doorbell.h"
#include "shm/peer.h"
#include "topology/gate.h"

/**
 * DOC: gates - actors across hosts
 *
 * The steps of topology/gate.h decide about a gate. These files give them
 * sockets, links and the clock:
 *
 *    homes.c     the processes of this host
 *    letters.c   the gates on the links
 *
 * A gate outlives its connection, and has no channel. So it is no struct
 * router_mirror. Its key is random.
 */

struct router_gate {
	struct petal_gate step; /* its link is a struct router_link */
	struct router_gate *next;
	struct petal_router *router;
	char node[ROUTER_NODE_BYTES];

	/* The process. */
	int socket; /* -1: there is none */
	struct petal_peer process;
	struct petal_segment rings, bells;
	struct fault_line *line; /* NULL: no rule has seen its letters */
};

static inline struct router_gate *gate_of(struct petal_gate *step)
{
	return (struct router_gate *)step;
}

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
struct router_gate *gate_new(struct petal_router *router, bool is_near);
/* Another gate between the same two living processes, or NULL. */
struct router_gate *gate_twin(const struct router_gate *gate);
/* As in struct petal_gate_world. */
int gate_greet(struct petal_gate *step);
void gate_part(struct petal_gate *step, int reason);

/* ---- letters.c ---- */

extern const struct petal_gate_world gate_world;

/* Moves the letters of an open gate. Return: whether there is more to do at once. */
bool gate_pump(struct router_gate *gate);

#endif
