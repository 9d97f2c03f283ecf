/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_RING_PRIVATE_H
#define PETAL_FABRIC_RING_PRIVATE_H

#include "fabric/config/yield.h"
#include "fabric/log/poll.h"
#include "fabric/config/config.h"
#include "fabric/ring.h"

/**
 * DOC: ring_private - the functions that the files of a ring share
 *
 *    ring.c        map, claim, publish, wait
 *    held.c        decide whether a record is held before the primary accepts it
 *    take.c        take, forward and release messages, and count them
 *    owner.c       own queues
 *    fate.c        wait until other programs have taken or finished a message
 *    copies.c      copy messages, because a taker may keep them for long
 *    look.c        look for a moment before a sleep
 *
 * fabric/open/ opens rings. It also serves those of other hosts by a client, which in turn uses
 * this folder. So calls reach it only through the table of a far opening.
 */

/*
 * The functions that differ between a ring of this host and a ring of another
 * host. Each entry returns the same as its function of fabric/ring.h.
 *
 * The calls that claim, publish, wait, pass and take are not in this table.
 * They test ring->far themselves, because each message of a local ring would
 * pay for an indirect call.
 */
struct ring_operations {
	void (*close)(struct petal_ring *ring);
	int (*look)(const struct petal_ring *ring);
	void (*signal)(struct petal_ring *ring,
		       const struct petal_ring_ticket *ticket,
		       enum petal_level level);
	int (*outcome)(struct petal_ring *ring, uint64_t session,
		       uint64_t sequence, enum petal_level level,
		       uint64_t deadline_ns, uint64_t *ret_lsn);
	/* Serves petal_ring_await(), and petal_ring_drain() if @lsn is 0. */
	int (*await)(struct petal_ring *ring, uint32_t queue, uint64_t lsn,
		     uint32_t index, enum petal_fate until,
		     uint64_t deadline_ns);
	int (*release)(struct petal_ring *ring,
		       const struct petal_message *message, uint64_t after_ns,
		       int reason);
	int (*extend)(struct petal_ring *ring,
		      const struct petal_message *message, uint64_t for_ns);
	int (*own)(struct petal_ring *ring, uint32_t queue, bool is_evictable);
	int (*depths)(struct petal_ring *ring,
		      struct petal_ring_depths *ret_depths,
		      struct petal_queue_counts *ret_counts);
};

/* This bit of a session marks a far opening. No primary grants so many sessions in one epoch. */
#define RING_FAR_SESSION (UINT64_C(1) << 30)

/* A struct petal_far begins with a pointer to this table. */
struct ring_far_operations {
	struct ring_operations common;
	int (*claim)(struct petal_ring *ring, uint32_t length,
		     uint64_t deadline_ns, void **ret_payload);
	typeof(petal_ring_pass) *pass;
	int (*wait)(struct petal_ring *ring, uint64_t sequence,
		    enum petal_level level, uint64_t deadline_ns,
		    uint64_t *ret_lsn);
	typeof(petal_ring_outcome) *outcome;
	int (*take)(struct petal_ring *ring, uint32_t queue,
		    uint64_t deadline_ns, struct petal_message *ret_message);
	int (*name)(struct petal_ring *ring,
		    const struct petal_message *message,
		    char ret_name[PETAL_RING_NAME_BYTES]);
	/*
	 * Waits until the last record has the level ring->waits_for. If the record still lacks room
	 * at the deadline, it is taken back: -EAGAIN.
	 */
	int (*finish)(struct petal_ring *ring, bool has_inputs,
		      uint64_t deadline_ns, uint64_t *ret_lsn);
	/* Learns the ring's present size and queues, if it answers. */
	void (*refresh)(struct petal_ring *ring);
};

extern const struct ring_operations ring_local_operations;

static inline const struct ring_far_operations *
ring_far(const struct petal_ring *ring)
{
	return *(const struct ring_far_operations *const *)ring->far;
}

static inline const struct ring_operations *
ring_operations(const struct petal_ring *ring)
{
	return ring->far == NULL ? &ring_local_operations
				 : &ring_far(ring)->common;
}

/** petal_ring_occupy() - the function own() of petal_ring_port */
int petal_ring_occupy(struct petal_ring *ring, uint32_t queue);

/** petal_ring_heartbeat() - keep the queues that an opening of this host has occupied */
void petal_ring_heartbeat(struct petal_ring *ring);

/* The next functions are for fabric/client/, which must not wait for petald. */

/* A wait that can be made in several parts, while messages are put. */
struct petal_ring_watch {
	uint32_t queue;
	uint32_t index;
	uint64_t lsn; /* of the message */
	/* Wait for all messages that were put before, instead of one. */
	bool all;
	enum petal_fate until;
	uint64_t tail;   /* the ring's end when the wait began */
	uint64_t from;   /* for petal_queue_fate() */
	uint64_t ask_ns; /* do not ask the node again before this time */
	bool is_put_off; /* the node has to be asked at that time */
};

/* With @lsn 0, the wait is for all messages that were put before. Returns 0, or -EINVAL. */
int petal_ring_watch_init(const struct petal_ring *ring, uint32_t queue,
			  uint64_t lsn, uint32_t index, enum petal_fate until,
			  struct petal_ring_watch *ret_watch);

/* Returns the same as petal_ring_await(). */
int petal_ring_watch(struct petal_ring *ring, struct petal_ring_watch *watch,
		     uint64_t deadline_ns);

/*
 * Makes an opening of this host from petald's answer to "ring-open". Always takes the descriptors.
 */
int petal_ring_enter(struct petal_node *node, const char *name,
		     struct json_t *answer, int fds[3],
		     struct petal_ring *ret_ring);

/*
 * Closes a ring of this host without a word. Returns the request "ring-close", or NULL.
 * @is_final: the program will not resume its leases
 */
struct json_t *petal_ring_unmap(struct petal_ring *ring, bool is_final);

/*
 * Takes a message from a ring of this host, without waiting and without a copy. @holder is the
 * owner's number in the lease. Returns as petal_ring_take().
 */
int petal_ring_lease(struct petal_ring *ring, uint32_t queue, uint32_t holder,
		     struct petal_message *ret_message);

/*
 * The same for the next message of a key: see actors/queue/batch.h. May also return -ESTALE. If
 * @older has no lease, the call gets the seized message in its slot: see actors/queue/seizure.h.
 */
int petal_ring_follow(struct petal_ring *ring,
		      const struct petal_message *older,
		      struct petal_message *ret_message);

/*
 * As petal_ring_pass() for a ring of this host, with @trailer_bytes behind the last put.
 * @flags: of the record; 0 or PETAL_EARLY_FLAG
 */
int petal_ring_pass_with(struct petal_ring *ring,
			 const struct petal_message *inputs,
			 unsigned input_count,
			 const struct petal_output *outputs,
			 unsigned output_count, const void *trailer,
			 uint32_t trailer_bytes, uint32_t flags,
			 uint64_t deadline_ns,
			 struct petal_ring_ticket *ret_ticket);

/* As the queue of a claim, for petal_ring_commit(): the caller has written a TXN there. */
#define RING_CLAIM_TXN UINT32_MAX

/* Publishes a note of leases (fabric/log/lease_transfer.h). That of a release has more room. */
int petal_ring_note(struct petal_ring *ring,
		    const struct petal_message *messages, unsigned count,
		    bool is_release, uint64_t silent_ns, uint64_t *ret_end_pos);

/* The entries of ring_local_operations that are not in ring.c. */
int ring_local_await(struct petal_ring *ring, uint32_t queue, uint64_t lsn,
		     uint32_t index, enum petal_fate until,
		     uint64_t deadline_ns);
int ring_local_release(struct petal_ring *ring,
		       const struct petal_message *message, uint64_t after_ns,
		       int reason);
int ring_local_extend(struct petal_ring *ring,
		      const struct petal_message *message, uint64_t for_ns);
int ring_local_own(struct petal_ring *ring, uint32_t queue, bool is_evictable);
int ring_local_depths(struct petal_ring *ring,
		      struct petal_ring_depths *ret_depths,
		      struct petal_queue_counts *ret_counts);

/* Whether this opening has become the owner of a queue. It may have lost the queue since. */
static inline bool ring_has_owned(const struct petal_ring *ring, uint32_t queue)
{
	return (ring->owned >> (queue - 1) & 1) != 0;
}

/* As petal_ring_lease(), for such a queue. */
int ring_lease_as_owner(struct petal_ring *ring, uint32_t queue,
			struct petal_message *ret_message);

/*
 * Whether no planned end of the epoch can lose the published records before
 * @end_pos. The ring must be of this host.
 */
bool ring_is_held(struct petal_ring *ring, uint64_t end_pos);

/* Returns the level for which a call usually waits: see PETAL_LEVEL_HELD. */
static inline enum petal_level ring_level(const struct petal_ring *ring,
					  enum petal_level level)
{
	if (level != PETAL_LEVEL_HELD)
		return level;
	return ring->far == NULL ? PETAL_LEVEL_NONE : PETAL_LEVEL_LOCAL;
}

/*
 * Returns the level that a degraded ring can reach: two members instead of
 * three.
 */
static inline enum petal_level ring_awaited(const struct petal_ring *ring,
					    enum petal_level level)
{
	if (ring->degraded_epoch == 0)
		return level;
	if (level == PETAL_LEVEL_MEM3)
		return PETAL_LEVEL_MEM2;
	return level == PETAL_LEVEL_DISK3 ? PETAL_LEVEL_DISK2 : level;
}

static inline void ring_wake_node(const struct petal_ring *ring)
{
	petal_doorbell_ring_fd(&ring->log.marks->node_bell, ring->bell_fd);
}

/* A faulty node may have written any value. */
static inline uint16_t ring_poll_us(const struct petal_ring *ring)
{
	uint32_t us = petal_load(&ring->log.marks->poll_us, PETAL_RELAXED);

	if (us == PETAL_CONFIG_POLL_US_MAX &&
	    petal_load(&ring->log.marks->always_polls, PETAL_RELAXED) != 0)
		return PETAL_CONFIG_POLL_ALWAYS;
	return us == PETAL_CONFIG_POLL_AUTO || us <= PETAL_CONFIG_POLL_US_MAX
		       ? (uint16_t)us
		       : 0;
}

/* Wakes the node for a record that was published, unless it finds records by itself. */
static inline void ring_tell_published(const struct petal_ring *ring)
{
	if (ring_poll_us(ring) != PETAL_CONFIG_POLL_ALWAYS)
		ring_wake_node(ring);
}

/* Whether petald spins for this ring on another CPU. */
static inline bool ring_has_lane(const struct petal_ring *ring)
{
	uint32_t cpu = petal_load(&ring->log.marks->lane_cpu, PETAL_RELAXED);

	return cpu != 0 && cpu != petal_yield_where();
}

/*
 * Returns the poll_us for a wait that begins now. If petald spins on this very CPU, it is told to
 * yield. With auto the program then sleeps, because the kernel then wakes it on an idle CPU.
 */
static inline uint16_t ring_begin_wait(const struct petal_ring *ring,
				       struct petal_poll *poll)
{
	struct petal_log_marks *marks = ring->log.marks;
	uint32_t cpu = petal_load(&marks->lane_cpu, PETAL_RELAXED);
	uint16_t us = ring_poll_us(ring);

	if (cpu != 0 && cpu == petal_yield_where()) {
		petal_store(&marks->crowded_cpu, cpu, PETAL_RELAXED);
		return us == PETAL_CONFIG_POLL_AUTO ? 0 : us;
	}
	poll->has_lane = cpu != 0;
	return us;
}

/*
 * Looks for something before a sleep, for the time that fabric/log/poll.h allows:
 *
 *    ring_look_begin(ring);
 *    while (it is not there && ring_looks(ring, deadline_ns))
 *            look again;
 *
 * Between two looks, other threads may use the CPU, except while petal_poll_spins().
 */
void ring_look_begin(const struct petal_ring *ring);
bool ring_looks(const struct petal_ring *ring, uint64_t deadline_ns);

/*
 * Sleeps on a bell. Returns an error if the ring is lost, or if the time is
 * over. The caller arms the bell first, and then checks its condition again.
 */
int ring_sleep(struct petal_ring *ring, struct petal_doorbell *bell,
	       uint32_t seen, uint64_t deadline_ns);

/*
 * Checks leases before a record acknowledges them. The primary would refuse a
 * record with an ended lease, and its room would be lost. The caller must not
 * wait for room either, because another taker may have the message, and it may
 * be the oldest one. A lease ends at its deadline, even if the primary is
 * stopped and has not ended it yet.
 */
int ring_check_leases(struct petal_ring *ring,
		      const struct petal_message *inputs, unsigned input_count);

/* Prepares for copies of messages. Without this call, takers read in place. */
void ring_copies_open(struct petal_ring *ring);

/* Copies a message that was just taken, if there is memory. */
void ring_copy(struct petal_ring *ring, struct petal_message *message);

void ring_copies_close(struct petal_ring *ring);

/* A record that was verified, or the rest of it. */
struct ring_verified {
	uint64_t from_pos, to_pos;
	uint64_t until_ns;
};

/* For a queue's takes, and for runs. Return: NULL if the ring has no memory for copies. */
struct ring_verified *ring_copies_verified(struct petal_ring *ring,
					   uint32_t queue);
struct ring_verified *ring_copies_verified_in_run(struct petal_ring *ring,
						  uint64_t lsn);

/* Whether a leased message lies in a record whose checksums match. */
bool ring_verify(const struct petal_log *log, struct ring_verified *last,
		 const struct petal_queue_item *item, uint64_t now_ns);

#endif
