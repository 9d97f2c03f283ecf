/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TOPOLOGY_GATE_H
#define PETAL_TOPOLOGY_GATE_H

#include <stdlib.h>

#include "actors/sched/gate_layout.h"
#include "topology/mirror.h"

/**
 * DOC: gate - the protocol for actors between two routers, as pure steps
 *
 *    shop <= gate => router n1 ======== link ========> router n2 <= gate => till
 *                 plays "till@n2"                   plays "shop@n1"
 *
 * Each router has a gate (actors/sched/gate_layout.h) to a process of its
 * host. The routers copy the letters and the flags for full inboxes from one
 * gate to the other. The near router is the one whose process has called.
 *
 * The steps reach links, processes and the clock only by a struct
 * petal_gate_world. The router (fabric/router/gates.h) and the simulator
 * (topology/sim.h) each have one. This header is not installed.
 *
 * A gate outlives its connection. Its frames (topology/mirror.h) have the mirror GATE_MIRROR, and
 * its random key as their value. Each router numbers its letters from 0, and only the dialler sends
 * OPEN. The schedulers split loans above 65,448 bytes into several letters.
 *
 *    OPEN    @way: 1 continues after a break. @number: the next letter that this router needs.
 *            Payload: the address of the caller's porter in 8 bytes; the names of the calling and
 *            the called process, each in 32 bytes
 *    ACCEPT  @number: as in OPEN. Payload: the address of the called porter
 *    CLOSE   @number: an error. EOWNERDEAD follows the last letter of an ended process
 *    CREDIT  @number: the letters that the receiver's ring has taken. At most 256 KiB more may be
 *            sent, plus the bytes in @total
 *    NOTE    @way: a row of the flags for full inboxes, below 64. Payload: its 8 addresses
 *    BATCH   @number: the first letter. @total: the letters. Payload: for each letter a length and
 *            flags of 4 bytes each, the head of gate_layout.h with the time left as its deadline,
 *            and its bytes
 *
 * A step checks the size, the order and the amount of letters. The receiving scheduler checks their
 * contents, as it does for a process of its own host.
 *
 * Always true: a letter stays in the sender's ring or in its router's spill
 * list until the other router has confirmed it. So these limit what a router
 * holds, and a new connection continues with the first letter that the
 * receiver's ring lacks.
 *
 * Window: one ring for each round trip is too slow for the pieces of long
 * copies. So sent pieces move from the ring to the spill list, as far as the
 * other router's credits allow. The limit follows the round trip, as in FAST
 * TCP: it grows while a round trip is less than a third above the shortest
 * one, and shrinks otherwise. So no long queue forms before the short letters.
 *
 * Back-pressure: the flags travel ahead of each credit. So after an inbox has
 * filled, its senders can add at most the contents of the two rings, and
 * GATE_BATCH_BYTES that were spilled between pieces.
 *
 * Crash: a gate ends with either router, because its counts are private. The
 * schedulers then treat all addresses of that gate as dead.
 */

#define GATE_MIRROR UINT32_MAX
#define GATE_BATCH_BYTES (64u << 10)
/* A sender whose ring is full always has more than this unconfirmed. */
#define GATE_CREDIT_BYTES (16u << 10)
/* A router holds this much beyond a ring. Each CREDIT offers it. */
#define GATE_SPILL_BYTES PETAL_MIRROR_WINDOW
#define GATE_OPENING_NS PETAL_S(5)
#define GATE_PATIENCE_MS 5000u /* the default */

enum gate_phase {
	PHASE_CALLED,  /* near: the process has not sent its hello yet */
	PHASE_OPENING, /* near: the far router has not accepted yet */
	PHASE_CALLING, /* far: the process has not answered yet */
	PHASE_OPEN,
	PHASE_OVER, /* it will be freed */
};

enum gate_room { GATE_LINK_FREE, GATE_LINK_FULL, GATE_LINK_BROKEN };

/* The payload of OPEN. ACCEPT has only the porter. */
struct gate_open {
	uint64_t porter;
	char from[PETAL_SCHED_NAME_BYTES];
	char to[PETAL_SCHED_NAME_BYTES];
};

struct gate_spilled {
	struct gate_spilled *next;
	struct petal_pipe_view view; /* of the bytes that follow */
	bool is_piece;
	uint8_t bytes[];
};

/* Letters that have left the ring, but are not confirmed. They come before those in the ring. */
struct gate_spill {
	struct gate_spilled *first, *last;
	struct gate_spilled *unsent; /* after a break; NULL: all are sent */
	uint32_t bytes;
	uint32_t plain_bytes; /* of the letters that are no pieces */
	uint32_t limit_bytes, offered_bytes;
	bool is_limited; /* the limit has held a piece back in this round trip */
	uint64_t timed; /* the end of the batch whose round trip is being timed; 0: none */
	uint64_t timed_ns, shortest_ns;
	uint32_t late_trips; /* in a row */
};

struct petal_gate;

struct petal_gate_world {
	uint64_t (*now_ns)(void);
	/* Space for the payload of the next frame; NULL: the link has broken. */
	uint8_t *(*space)(void *link, size_t length);
	void (*put)(void *link, const struct petal_frame *frame);
	/* Calls the process of a far gate, and answers that of a near one. Return: 0 or -errno. */
	int (*greet)(struct petal_gate *gate);
	/* The process has new letters. */
	void (*wake)(struct petal_gate *gate);
	/* Tells the process why its gate ends. */
	void (*part)(struct petal_gate *gate, int reason);
};

struct petal_gate {
	const struct petal_gate_world *world;
	/*
	 * Takes the place of petal_gate_publish() for each letter that arrives, to inject faults.
	 * After false, each later petal_gate_pump() offers the same letter again. May be NULL.
	 */
	bool (*deliver)(struct petal_gate *gate, uint32_t flags,
			const uint8_t *letter, uint32_t length);
	enum gate_phase phase;
	bool is_near;
	uint64_t key;
	char here[PETAL_SCHED_NAME_BYTES], there[PETAL_SCHED_NAME_BYTES];
	uint64_t porter, far_porter;

	/* The process. */
	bool has_process; /* false: it has ended, but its letters still leave */
	bool is_damaged;  /* its ring cannot be read, so the gate ends */
	struct petal_pipe to, from;
	struct gate_side *ours, *theirs;

	/* The link. */
	void *link;     /* NULL: a pause */
	bool is_joined; /* both routers know where to continue */
	uint64_t patience_ns, due_ns;

	/* Letters that leave. */
	uint64_t sent, confirmed;
	uint64_t released; /* from the ring: confirmed or spilled */
	uint64_t sent_pos; /* in the ring */
	uint64_t unconfirmed_bytes;
	uint64_t pieces_end; /* the number behind the last piece that was sent */
	struct gate_spill spill;
	bool is_end_told;

	/* Letters that arrive. */
	uint64_t received, taken;
	uint64_t owed_bytes; /* taken since the last credit */
	uint8_t *held;
	uint32_t held_at, held_bytes, held_room;
	bool is_end_heard;
	bool has_flags; /* the other router may have a raised one */
	uint64_t told[GATE_ROWS][GATE_ROW];
};

/** petal_gate_init() - begin a gate of zeros, in PHASE_CALLED if it is near, or PHASE_CALLING */
void petal_gate_init(struct petal_gate *gate,
		     const struct petal_gate_world *world, bool is_near,
		     uint64_t patience_ns);

/** petal_gate_fini() - free the letters that the gate has */
static inline void petal_gate_fini(struct petal_gate *gate)
{
	for (struct gate_spilled *letter; (letter = gate->spill.first);
	     free(letter))
		gate->spill.first = letter->next;
	free(gate->held);
}

/** petal_gate_attach() - use the rings that the gate shares with its process; 0 or -errno */
int petal_gate_attach(struct petal_gate *gate,
		      const struct petal_segment *rings);

/** petal_gate_needs_link() - whether the gate waits for petal_gate_ask() */
bool petal_gate_needs_link(const struct petal_gate *gate);

/** petal_gate_ask() - send OPEN on a new link */
void petal_gate_ask(struct petal_gate *gate, void *link);

/** petal_gate_is_new() - whether an OPEN with an unknown key begins a gate; if not, refuse it */
bool petal_gate_is_new(const struct petal_gate_world *world, void *link,
		       const struct petal_frame *frame);

/**
 * petal_gate_call() - call the process of a new far gate
 * @twin: another gate between the same two living processes, or NULL
 * @is_first: the name of this node comes before that of the other one
 */
void petal_gate_call(struct petal_gate *gate, struct petal_gate *twin,
		     bool is_first);

/** petal_gate_accept() - open a far gate whose process has answered */
void petal_gate_accept(struct petal_gate *gate);

/** petal_gate_refuse() - send CLOSE */
void petal_gate_refuse(const struct petal_gate_world *world, void *link,
		       uint64_t key, int reason);

/** petal_gate_hear() - take a frame with the gate's key. Return: what is wrong with it, or NULL */
const char *petal_gate_hear(struct petal_gate *gate, void *link,
			    const struct petal_frame *frame);

/** petal_gate_pump() - move the letters of an open gate. Return: whether more can move at once */
bool petal_gate_pump(struct petal_gate *gate, enum gate_room room);

/**
 * petal_gate_publish() - put a letter into the ring of the process; false: there is no room
 * @letter: a struct gate_head, and the message; not aligned
 */
bool petal_gate_publish(struct petal_gate *gate, uint32_t flags,
			const uint8_t *letter, uint32_t length);

/** petal_gate_lose_link() - pause the gate, and begin its patience */
void petal_gate_lose_link(struct petal_gate *gate);

/** petal_gate_lose_process() - note the end of the process, whose last letters still leave */
void petal_gate_lose_process(struct petal_gate *gate);

/** petal_gate_due_ns() - the time for petal_gate_give_up(), or PETAL_CLOCK_NEVER */
uint64_t petal_gate_due_ns(const struct petal_gate *gate);

/** petal_gate_give_up() - end a gate that has waited too long. Return: the reason */
int petal_gate_give_up(struct petal_gate *gate);

/** petal_gate_end() - tell the process and the other router. -EAGAIN: the caller may try again */
void petal_gate_end(struct petal_gate *gate, int reason);

#endif
