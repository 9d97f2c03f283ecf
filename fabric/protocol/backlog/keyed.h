/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_BACKLOG_KEYED_H
#define PETAL_FABRIC_PROTOCOL_BACKLOG_KEYED_H

#include <stdbool.h>
#include <stdint.h>

#include "shm/clock.h"

/**
 * DOC: keyed - the waiting messages of a key, as operators see and repair them
 *
 * The messages of a key wait in this order, and only the first two places are in memory:
 *
 *    slots <-- aside <-- a behind shelf <-- the queue's backlog
 *
 * A delayed message may also be on the later shelf, where a gate stands for it (gates.c).
 *
 * A key is blocked if its first message:
 * - was given back, and waits for its next try;
 * - has had PETAL_QUEUE_FIRST_TRIES leases that ended without an acknowledgement; or
 * - holds up a later one by its delay, or by a lease of PETAL_KEYED_SLOW_NS or more; or
 * - is ready, and the caller says that the queue is unserved.
 *
 * A blocked key is also stuck if its first message has failed, and its tries have filled more than
 * a second or will. A release with -ECANCELED is no failure.
 *
 * A count includes only what is in memory, and says so if there may be more.
 *
 * The functions do no I/O. Queues are numbered from 0 on. Threads: the ring's replicator.
 */

#define PETAL_KEYED_SLOW_NS PETAL_S(10)
/* The duration of a seized lease. */
#define PETAL_KEYED_SEIZURE_NS PETAL_S(10)

struct petal_primary;

enum petal_keyed_state {
	PETAL_KEYED_READY,
	PETAL_KEYED_LEASED,
	PETAL_KEYED_SEIZED,
	PETAL_KEYED_DELAYED,
	PETAL_KEYED_BEHIND,
	PETAL_KEYED_SPILLED, /* only its name is known, and perhaps its due time */
};

struct petal_keyed_message {
	uint64_t name; /* as in a pack; 0: unknown */
	enum petal_keyed_state state;
	const uint8_t *bytes; /* in the log; NULL: spilled, or damaged */
	uint32_t length;
	uint32_t deliveries;
	bool has_failed; /* in one of its last PETAL_ENDS_KEPT leases */
	uint32_t taker; /* of a lease; PETAL_QUEUE_ABSENT: it has yet to return */
	uint64_t age_ns;
	uint64_t leased_ns; /* for so long, at least */
	uint64_t delay_ns;  /* that is left */
};

struct petal_keyed_counts {
	uint64_t count;
	bool is_partial; /* the backlog may have more */
	/* Only for all keys of a queue: the stuck ones, and the age of the oldest lease. */
	uint64_t stuck, leased_ns;
};

struct petal_keyed_page {
	uint64_t after; /* a name, or a key */
	unsigned most;
	unsigned count; /* the result */
};

/* The library exports none of these functions, so petald finds them in primary->keyed. */
struct petal_keyed {
	/* Counts the blocked keys. */
	struct petal_keyed_counts (*count)(struct petal_primary *primary,
					   unsigned queue, uint64_t now_ns,
					   bool is_unserved);
	/* Also lists the next keys that are blocked or have a slow lease, in ascending order. */
	struct petal_keyed_counts (*list)(struct petal_primary *primary,
					  unsigned queue, uint64_t now_ns,
					  bool is_unserved,
					  struct petal_keyed_page *page,
					  uint64_t *ret_keys);
	/*
	 * Describes the next messages of a key, and counts all of them. If its gates may be on
	 * disk, the call begins their lookup, so a later one knows more.
	 */
	struct petal_keyed_counts (*read)(
		struct petal_primary *primary, unsigned queue, uint64_t key,
		uint64_t now_ns, struct petal_keyed_page *page,
		struct petal_keyed_message *ret_messages);
	/*
	 * Brings a key's delayed messages back from disk, and keeps them in memory for a while.
	 * Returns true while the caller has to ask again. Only for a queue with states.
	 */
	bool (*summon)(struct petal_primary *primary, unsigned queue,
		       uint64_t key);
	/* Ends the delay of a key's first message. Returns false if it has none, or has spilled. */
	bool (*retry)(struct petal_primary *primary, unsigned queue,
		      uint64_t key, uint64_t now_ns);
	/* Ends and counts the keys' delays in memory that a release with @reason began. */
	uint64_t (*retry_all)(struct petal_primary *primary, unsigned queue,
			      int reason, uint64_t now_ns);
	/*
	 * Seizes the first messages of a key (actors/queue/seizure.h), and returns their number.
	 * A message without a slot gets one as soon as possible, so the caller asks again.
	 */
	unsigned (*seize)(struct petal_primary *primary, unsigned queue,
			  uint64_t key, uint64_t now_ns, unsigned most);
};

__attribute__((
	visibility("hidden"))) extern const struct petal_keyed petal_keyed;

#endif
