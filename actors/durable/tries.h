/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_TRIES_H
#define PETAL_ACTORS_DURABLE_TRIES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "actors/turn.h"
#include "shm/mix.h"

/**
 * DOC: tries - the stored record of a message that has to wait
 *
 * A worker stores the record among the answers (STORE_ANSWERS) before it gives the message back,
 * and deletes it with the commit that ends the message. A message that succeeds at once has none.
 * A scan of the answers therefore finds all blocked actors.
 *
 *    tally:36 | 0xd8 "try" | reason:4 | count:4 | limit:4 | pid:4 | index:4 | lsn:8 | key:8 |
 *    since:8 | next:8 | host | actor | method | error
 *
 * Numbers are little-endian, and each text ends with a 0. Release 0.4.0 stored only the tally.
 * Its records are DURABLE_WAIT_UNTOLD, and name no message.
 *
 * The ring enforces the pause, so the record's times only inform. Deleting the record gives the
 * message its tries again, also if its kind has only one.
 */

enum durable_wait {
	DURABLE_WAIT_UNTOLD, /* by a worker of another release */
	DURABLE_WAIT_RUNNING, /* a run was recorded before it began; the actor is not blocked */
	DURABLE_WAIT_ERROR,   /* the handler has failed */
	DURABLE_WAIT_TIMEOUT, /* the turn has exceeded its timeout */
	DURABLE_WAIT_DEATH,   /* its worker has died, or fallen silent */
	/* These cost no try. */
	DURABLE_WAIT_METHOD,  /* no worker knows the method */
	DURABLE_WAIT_VERSION, /* the state or the message needs a newer worker */
	DURABLE_WAIT_ROOM, /* the ring or the worker lacks room for the results */
	DURABLE_WAIT_STOP, /* its worker has given it back; the actor is not blocked */
	DURABLE_WAIT_KIND, /* its turn sends to a kind that no worker has created */
	DURABLE_WAITS,
};

/* The part by which workers decide. */
struct durable_tally {
	uint32_t runs; /* recorded runs, alone in their process, that have not ended */
	uint32_t retries;   /* transient errors and timeouts */
	uint32_t passes;    /* waits for a newer worker */
	uint32_t waited_ms; /* the pauses of those */
	uint32_t cleared; /* the message's lost leases when a recorded run last ended */
	uint32_t run; /* not 0: a recorded run has not ended; see course.h */
	uint32_t sought_ms; /* unused by this release */
	uint32_t shared;    /* as @runs, but their loss proves nothing */
	uint32_t spared;    /* unused by this release */
};

#define DURABLE_TRIES_HOST_MAX 64u
#define DURABLE_TRIES_ERROR_MAX 255u
#define DURABLE_TRIES_HEAD_BYTES 92u
#define DURABLE_TRIES_BYTES_MAX                              \
	(DURABLE_TRIES_HEAD_BYTES + DURABLE_TRIES_HOST_MAX + \
	 2 * PETAL_TURN_NAME_MAX + DURABLE_TRIES_ERROR_MAX + 4)

struct durable_tries {
	struct durable_tally tally;
	enum durable_wait reason;
	uint32_t count, limit; /* the failed tries, and the kind's tries or 0 */
	uint32_t pid;          /* of the worker that wrote the record */
	/* The message, as in struct petal_message. */
	uint32_t index;
	uint64_t lsn, key;
	uint64_t since_ns,
		next_ns; /* times of day: the first record, and the next try */
	/* Never NULL after a read. A write cuts them to their limits. */
	const char *host, *actor, *method, *error;
};

/* The key of a message's record. */
static inline uint64_t durable_tries_key(uint64_t key, uint64_t lsn,
					 uint32_t index)
{
	return petal_mix(petal_mix(key + lsn) + index) | 1;
}

/* While a delivery of that message is in a long turn, this key has the text "PID HOST". */
static inline uint64_t durable_worker_key(uint64_t tries_key,
					  uint32_t deliveries)
{
	return petal_mix(tries_key + deliveries * PETAL_MIX_STEP + 1) | 1;
}

static inline bool durable_wait_blocks(enum durable_wait reason)
{
	return reason != DURABLE_WAIT_RUNNING && reason != DURABLE_WAIT_STOP;
}

/* One word for people and for JSON, such as "timeout". */
const char *durable_wait_name(enum durable_wait reason);

/* @to: room for DURABLE_TRIES_BYTES_MAX. Returns the length. */
uint32_t durable_tries_write(const struct durable_tries *tries, uint8_t *to);

/*
 * Reads the value of @key. The texts point into @bytes, and may contain control characters.
 * Returns whether it is a whole record for that key, which no other answer is. Otherwise only the
 * tally is set, and that makes sense only if @key is known to be a record's.
 */
bool durable_tries_read(uint64_t key, const void *bytes, size_t length,
			struct durable_tries *tries);

#endif
