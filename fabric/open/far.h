/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_OPEN_FAR_H
#define PETAL_FABRIC_OPEN_FAR_H

#include <linux/aio_abi.h>

#include "fabric/client/core/private.h"
#include "fabric/ring/private.h"

/**
 * DOC: far - the functions of fabric/ring.h for a ring of another host
 *
 *    far.c            the opening, and the calls that wait for their answer
 *    far_records.c    records under way, their levels, and the completion fd
 *
 * A far opening is a client (fabric/client.h), so it follows failovers by itself. It is lost only
 * if it cannot tell what has become of a record, or if the ring is gone, is split or has lost
 * records.
 *
 * Its records are forwards, which the ring knows by the client's names. So its session is only a
 * label, about which no later opening can ask.
 *
 * Threads: the ring's.
 */

/* A level that some records were not put at. A wait for it then needs a question of its own. */
struct far_level {
	uint64_t below; /* the last such record */
	uint64_t sure;  /* all records up to this one have reached the level */
};

/* It has no pointer to its ring, because programs may move that struct. */
struct petal_far {
	const struct ring_far_operations *operations; /* first: see ring_far() */
	struct petal_client *client;
	uint64_t lost; /* the first record whose outcome stays unknown; 0: the ring is not lost */

	struct petal_client_call look;
	bool is_looking;
	bool has_question; /* a call was begun, which only the next step sends */
	struct json_t
		*news;  /* the look's answer, until the ring's fields have it */
	uint32_t epoch; /* of the last look; 0: look again */
	uint32_t refused_epoch; /* of the last question about a level that got no answer */
	bool is_merged; /* a front of 0.5.0 has put several forwards into one record */

	struct client_list records; /* under way, oldest first */
	unsigned puts;              /* those among them without inputs */
	struct {
		uint64_t sequence, lsn;
		int result;
	} outcomes[PETAL_LOG_WINDOW];
	uint64_t unreported; /* a record of whose late refusal the program has not heard; 0: none */
	struct far_level levels[PETAL_LEVEL_COUNT];
	void *claim;

	uint64_t signal_sequence; /* for the completion fd; 0: nobody waits */
	enum petal_level signal_level;
	aio_context_t watch;
	bool is_watched;
};

/**
 * ring_far_open() - open a ring through the nodes of this host, whose primary is elsewhere
 *
 * Return: 0; -EAGAIN if the ring was not reached in time, or if one of these nodes has become its
 * primary; or another error. node->error has the details.
 */
int ring_far_open(struct petal_node *node, const char *const *dirs,
		  unsigned dir_count, const char *name, uint64_t deadline_ns,
		  struct petal_ring *ret_ring);

/* The entries of struct ring_far_operations that far_records.c has. */
int ring_far_claim(struct petal_ring *ring, uint32_t length,
		   uint64_t deadline_ns, void **ret_payload);
typeof(petal_ring_pass) ring_far_pass;
int ring_far_wait(struct petal_ring *ring, uint64_t sequence,
		  enum petal_level level, uint64_t deadline_ns,
		  uint64_t *ret_lsn);
typeof(petal_ring_outcome) ring_far_outcome;
int ring_far_finish(struct petal_ring *ring, bool has_inputs,
		    uint64_t deadline_ns, uint64_t *ret_lsn);
void ring_far_signal(struct petal_ring *ring,
		     const struct petal_ring_ticket *ticket,
		     enum petal_level level);

/*
 * Steps the client until it has a way to the ring, and so has sent its records again.
 * Returns 0, -ETIMEDOUT, or -PETAL_EUNKNOWN if the ring is lost.
 */
int ring_far_connect(struct petal_ring *ring, uint64_t deadline_ns);

/* Steps the client, and keeps the ring's fields and the completion fd up to date. */
void ring_far_step(struct petal_ring *ring, uint64_t deadline_ns);

/* Returns whether the ring's fields are of the client's epoch. If not, it begins a look. */
bool ring_far_is_current(struct petal_ring *ring);

static inline bool ring_far_needs_three(enum petal_level level)
{
	return level == PETAL_LEVEL_MEM3 || level == PETAL_LEVEL_DISK3;
}

/* Whether only two members may have a record, although a forward ended at this level. */
static inline bool ring_far_is_degraded(struct petal_ring *ring,
					enum petal_level level)
{
	return ring_far_needs_three(level) &&
	       (!ring_far_is_current(ring) || ring->degraded_epoch != 0);
}

static inline int ring_far_lose(struct petal_far *far, uint64_t sequence)
{
	if (far->lost == 0 || sequence < far->lost)
		far->lost = sequence;
	return -PETAL_EUNKNOWN;
}

#endif
