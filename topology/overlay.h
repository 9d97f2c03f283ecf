/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TOPOLOGY_OVERLAY_H
#define PETAL_TOPOLOGY_OVERLAY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: overlay - choose a node's neighbours, and broadcast to all nodes
 *
 * An overlay is one node's part of a network that grows from seeds. The caller passes events and
 * the time to petal_overlay_step(), and carries out the actions. The overlay does no I/O, reads no
 * clock, and takes its random numbers from a seed. So a router and a simulation run the same code.
 *
 *     START, TICK, SEED,      +----------------------+      SEEK, SEND,
 *     HEARD, FAILED,     ---> | tree: broadcasts     | ---> UP, DOWN,
 *     BROADCAST               | kind: the neighbours |      DELIVER
 *                             +----------------------+
 *
 * The kind chooses the neighbours. The default kind makes a full mesh, a star or partial views, as
 * the option @neighbours says. A program can bring another kind: see struct petal_overlay_kind.
 *
 * The caller owns the connections. It dials when a SEND needs a connection. It keeps and watches
 * the connection with a neighbour from UP to DOWN, and may close any other that is idle. Messages
 * to one peer must arrive in their order. If one may be lost, the caller must report FAILED,
 * or SKIPPED if it has dropped only broadcasts.
 *
 * Always true: for each name, UP and DOWN alternate, and UP comes first. A node delivers the
 * broadcasts of one origin in their order, at most once, and counts those that it skips.
 *
 * Threads: only one thread at a time may use the same overlay.
 */

enum {
	/** Sizes of a name and an address, with the final 0. */
	PETAL_OVERLAY_NAME_BYTES = 32,
	PETAL_OVERLAY_ADDRESS_BYTES = 88,
	/** Largest number of neighbours of one node. */
	PETAL_OVERLAY_NEIGHBOURS_MAX = 1024,
	/** Values of the option @neighbours: a full mesh, and a star around the seeds. */
	PETAL_OVERLAY_ALL = 0,
	PETAL_OVERLAY_SEEDS = 1,
	/** Smallest size of a partial view. */
	PETAL_OVERLAY_NEIGHBOURS_MIN = 3,
	/** Largest number of peers in a message of a kind. */
	PETAL_OVERLAY_PEERS_MAX = 16,
	/** Largest broadcast, in bytes. */
	PETAL_OVERLAY_PAYLOAD_MAX = 1 << 20,
	/** A SEND has at most so many bytes beyond the payload of a broadcast. */
	PETAL_OVERLAY_CONTROL_MAX = 4096,
};

struct petal_overlay;
struct petal_overlay_kind;

/** struct petal_overlay_peer - a node. The texts are printable ASCII without spaces. */
struct petal_overlay_peer {
	/** @incarnation: a number that differs for each start of the node. */
	uint64_t incarnation;
	/** @name: unique in the network, and not empty. */
	char name[PETAL_OVERLAY_NAME_BYTES];
	/** @address: where others dial the node; "": it links only to its seeds. */
	char address[PETAL_OVERLAY_ADDRESS_BYTES];
};

/** struct petal_overlay_message - a message of a kind, which gives the fields their meaning */
struct petal_overlay_message {
	/** @type: 0 to 127. */
	uint8_t type;
	uint8_t flags;
	uint8_t hops;
	/** @count: number of used entries in @peers and @ages. */
	uint8_t count;
	uint64_t number;
	uint8_t ages[PETAL_OVERLAY_PEERS_MAX];
	struct petal_overlay_peer peers[PETAL_OVERLAY_PEERS_MAX];
};

/** enum petal_overlay_event_type - what has happened */
enum petal_overlay_event_type {
	/** This node starts. The caller must pass this event first, and only once. */
	PETAL_OVERLAY_START,
	/** The time of petal_overlay_next_ns() has come. An early TICK does no harm. */
	PETAL_OVERLAY_TICK,
	/** The seed @peer has answered after a SEEK. It may be this node itself. */
	PETAL_OVERLAY_SEED,
	/** @bytes of a SEND have come from @peer. */
	PETAL_OVERLAY_HEARD,
	/** A dial of @peer has failed, or its connection is broken or silent. The name suffices. */
	PETAL_OVERLAY_FAILED,
	/** This node sends @bytes to all nodes. It gets a DELIVER, too. */
	PETAL_OVERLAY_BROADCAST,
	/** The option @neighbours is now @number. */
	PETAL_OVERLAY_NEIGHBOURS,
	/** The option @cycle_ns is now @number. UINT64_MAX stops the periodic work. */
	PETAL_OVERLAY_CYCLE,
	/** The caller has dropped SENDs with a @sequence for the slow @peer, and can send again. */
	PETAL_OVERLAY_SKIPPED,
};

/** struct petal_overlay_event - one event */
struct petal_overlay_event {
	enum petal_overlay_event_type type;
	/** @peer: the other node, as it has described itself on the connection. */
	const struct petal_overlay_peer *peer;
	const void *bytes;
	size_t length;
	uint64_t number;
	/** @message: only for a kind: the checked contents of HEARD. */
	const struct petal_overlay_message *message;
};

/** enum petal_overlay_action_type - what the caller must do */
enum petal_overlay_action_type {
	/** Reach each seed, and report SEED for each that answers or is connected already. */
	PETAL_OVERLAY_SEEK,
	/** Send @bytes to the node with @peer's name. Dial its address if necessary. */
	PETAL_OVERLAY_SEND,
	/** @peer is a neighbour now. Report FAILED when it cannot be reached. */
	PETAL_OVERLAY_UP,
	/** @peer is no longer a neighbour. It may still run, and earlier SENDs should arrive. */
	PETAL_OVERLAY_DOWN,
	/** @bytes are a broadcast of @peer, whose address is left empty. */
	PETAL_OVERLAY_DELIVER,
};

/** struct petal_overlay_action - one action; its pointers are valid during the call of @act */
struct petal_overlay_action {
	enum petal_overlay_action_type type;
	const struct petal_overlay_peer *peer;
	const void *bytes;
	size_t length;
	/** @sequence: for DELIVER, and a SEND of a payload: its number, from 1. Else 0. */
	uint64_t sequence;
	/** @lost: for DELIVER: the origin's broadcasts just before this one that never came. */
	uint64_t lost;
};

/** struct petal_overlay_options - options; 0 in a field selects its default */
struct petal_overlay_options {
	/** @size: sizeof(struct petal_overlay_options). Required. */
	size_t size;
	/** @self: this node. Required. */
	struct petal_overlay_peer self;
	/** @act: carries out an action. Required. */
	void (*act)(void *context, const struct petal_overlay_action *action);
	void *context;
	/** @seed: the start of the random numbers. */
	uint64_t seed;
	/** @neighbours: PETAL_OVERLAY_ALL, PETAL_OVERLAY_SEEDS, or a partial view of 3 to 1024. */
	uint32_t neighbours;
	/** @spares: the size of the passive view, from which lost neighbours are replaced; 30. */
	uint32_t spares;
	/** @cycle_ns: the period of the upkeep, 1 ms to one hour; 1 s. */
	uint64_t cycle_ns;
	/** @keep_bytes: the memory for the broadcasts of the last 30 s; 8 MiB. */
	uint64_t keep_bytes;
	/** @near_ns: a swap for a nearer neighbour must save so much of a round trip; 5 ms. */
	uint64_t near_ns;
	/** @kind: another way to choose neighbours; it must outlive the overlay. */
	const struct petal_overlay_kind *kind;
};

/** struct petal_overlay_counters - totals since petal_overlay_open(); later releases add fields */
struct petal_overlay_counters {
	/** @payloads: SENDs with a broadcast. */
	uint64_t payloads;
	/** @controls: SENDs that announce a broadcast, ask for it, or prune the tree. */
	uint64_t controls;
	/** @upkeep: SENDs of the kind. */
	uint64_t upkeep;
	/** @delivered: DELIVER actions. */
	uint64_t delivered;
	/** @lost: the sum of their @lost. */
	uint64_t lost;
	/** @refused: messages that were not well-formed. */
	uint64_t refused;
	/** @kept_bytes: the present memory for broadcasts. */
	uint64_t kept_bytes;
	/** @known: the present neighbours and spares; 0 with another kind. */
	uint64_t known;
};

/**
 * petal_overlay_open() - make an overlay, before its first event
 * @options: the options, which are copied
 *
 * Return: 0; -EINVAL: an option is missing or out of range; -ENOMEM.
 */
int petal_overlay_open(const struct petal_overlay_options *options,
		       struct petal_overlay **ret_overlay);

/**
 * petal_overlay_inherit() - continue the broadcasts of an earlier overlay of this node
 * @overlay: an overlay that has had no event yet, for example with the node's new address
 * @earlier: an overlay that has started, which the call closes
 *
 * The node and its new neighbours catch up as after a cut. Since 0.4.0.
 */
void petal_overlay_inherit(struct petal_overlay *overlay,
			   struct petal_overlay *earlier);

/** petal_overlay_close() - free an overlay, without any action; @overlay may be NULL */
void petal_overlay_close(struct petal_overlay *overlay);

/**
 * petal_overlay_step() - process one event, and call @act for each action
 * @now_ns: the caller's monotonic time
 *
 * @act may call this function. The overlay then copies the event, and processes it before the outer
 * call returns.
 *
 * Return: 0.
 * -EBADMSG: the bytes of HEARD are no message of an overlay. Nothing has changed.
 * -EINVAL: @peer or @number is not valid.
 * -EMSGSIZE: a broadcast is longer than PETAL_OVERLAY_PAYLOAD_MAX.
 * -ENOMEM: the event is lost. The overlay can go on.
 */
int petal_overlay_step(struct petal_overlay *overlay, uint64_t now_ns,
		       const struct petal_overlay_event *event);

/**
 * petal_overlay_next_ns() - when the next TICK is due; each step may change the time
 *
 * Return: the time; UINT64_MAX: no TICK is needed.
 */
uint64_t petal_overlay_next_ns(const struct petal_overlay *overlay);

/** petal_overlay_count() - the number of neighbours */
uint32_t petal_overlay_count(const struct petal_overlay *overlay);

/**
 * petal_overlay_at() - look up a neighbour by its place, from 0
 *
 * Return: the neighbour, valid until the neighbours change; NULL: there is no such place.
 */
const struct petal_overlay_peer *
petal_overlay_at(const struct petal_overlay *overlay, uint32_t index);

/** petal_overlay_round_trip_ns() - the round trip to the neighbour at @index; 0: unknown */
uint64_t petal_overlay_round_trip_ns(const struct petal_overlay *overlay,
				     uint32_t index);

/** petal_overlay_counters() - the counters, valid as long as @overlay */
const struct petal_overlay_counters *
petal_overlay_counters(const struct petal_overlay *overlay);

/** petal_overlay_options() - the present options, with their defaults filled in */
const struct petal_overlay_options *
petal_overlay_options(const struct petal_overlay *overlay);

/**
 * struct petal_overlay_kind - a way to choose neighbours
 *
 * The step gets every event except BROADCAST, SKIPPED and the messages of the tree. It answers by
 * the five functions below, which only a kind may call. After FAILED, the peer is no neighbour.
 */
struct petal_overlay_kind {
	/** @size: sizeof(struct petal_overlay_kind). */
	size_t size;
	/** @state_bytes: the size of the step's @state, which begins as zeros. */
	size_t state_bytes;
	void (*step)(struct petal_overlay *overlay, void *state,
		     uint64_t now_ns, const struct petal_overlay_event *event);
};

/** petal_overlay_send() - send a message to the kind of the node @to; NULL for both: a SEEK */
void petal_overlay_send(struct petal_overlay *overlay,
			const struct petal_overlay_peer *to,
			const struct petal_overlay_message *message);

/**
 * petal_overlay_link() - make @peer a neighbour, to which this node passes broadcasts
 *
 * Return: whether @peer is a new neighbour. It is not if it is this node, or if there is no room.
 */
bool petal_overlay_link(struct petal_overlay *overlay,
			const struct petal_overlay_peer *peer);

/** petal_overlay_unlink() - remove a neighbour, if @peer is one; the last one takes its place */
void petal_overlay_unlink(struct petal_overlay *overlay,
			  const struct petal_overlay_peer *peer);

/** petal_overlay_wake() - set the time of the kind's next TICK; UINT64_MAX: none */
void petal_overlay_wake(struct petal_overlay *overlay, uint64_t at_ns);

/** petal_overlay_random() - a random number below @bound, which must not be 0 */
uint64_t petal_overlay_random(struct petal_overlay *overlay, uint64_t bound);

#ifdef __cplusplus
}
#endif

#endif
