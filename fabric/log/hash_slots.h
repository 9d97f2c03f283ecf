/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_HASH_SLOTS_H
#define PETAL_FABRIC_LOG_HASH_SLOTS_H

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "actors/queue/lane.h"
#include "fabric/log/log.h"
#include "shm/mix.h"

/**
 * DOC: hash_slots - how the keys of one ring are divided among its shards
 *
 *    lane    0               16              32                              64
 *            |     bank      |    bank.16    |            bank.32            |
 *
 * A key belongs for ever to one of 64 lanes. A shard is an ordinary ring with a range of lanes, and
 * is named after the first of them. It has one more queue, its *outbox*, whose name states the
 * range: "lanes.16-32". So the registry, the log, clients and backups all know the range, and it
 * changes only with an epoch. A ring without an outbox has all lanes.
 *
 * A split gives the upper part of a range to a new shard, and there are no merges. So the *map* of
 * a ring, a word with a bit for each first lane, only gains bits, and two maps combine by OR. An
 * old map is safe: it leads to a shard that refuses the call, and whose range ends where the next
 * shard begins.
 *
 * Always true:
 * 1. At most one shard accepts records for a lane.
 * 2. All shards of a ring give a queue the same number. Some may lack the newest queues yet.
 * Checked by the model shards.pml, and by the proof sim with shards.
 */

#define PETAL_LANES 64u
/* The longest name of a ring with shards. */
#define PETAL_LANES_RING_MAX (PETAL_QUEUE_NAME_BYTES - 4u)
#define PETAL_LANES_OUTBOX "lanes."
/* A definite refusal: another shard has this lane. Programs never see it. */
#define PETAL_LANES_MOVED (-EREMCHG)

struct petal_lanes {
	uint8_t first, end;
};

#define PETAL_LANES_ALL ((struct petal_lanes){ 0, PETAL_LANES })

static inline bool petal_lanes_have(struct petal_lanes lanes, unsigned lane)
{
	return lane >= lanes.first && lane < lanes.end;
}

/* Reads a number from 0 to 64 without a leading zero. Returns its end, or NULL. */
static inline const char *petal_lanes_number(const char *text,
					     uint8_t *ret_number)
{
	size_t digits = strspn(text, "0123456789");
	unsigned number = 0;

	if (digits == 0 || digits > 2 || (digits == 2 && text[0] == '0'))
		return NULL;
	for (size_t i = 0; i < digits; i++)
		number = 10 * number + (unsigned)(text[i] - '0');
	*ret_number = (uint8_t)number;
	return number <= PETAL_LANES ? text + digits : NULL;
}

/** petal_lanes_read() - whether a queue of this name is an outbox; if so, get its range */
static inline bool petal_lanes_read(const char *queue,
				    struct petal_lanes *ret_lanes)
{
	const size_t prefix = strlen(PETAL_LANES_OUTBOX);
	struct petal_lanes lanes;

	if (strncmp(queue, PETAL_LANES_OUTBOX, prefix) != 0 ||
	    (queue = petal_lanes_number(queue + prefix, &lanes.first)) ==
		    NULL ||
	    *queue != '-' ||
	    (queue = petal_lanes_number(queue + 1, &lanes.end)) == NULL ||
	    *queue != '\0' || lanes.first >= lanes.end)
		return false;
	*ret_lanes = lanes;
	return true;
}

/** petal_lanes_outbox() - the queue that makes a ring a shard. @id: its number, from 1 on */
static inline struct petal_queue_geometry
petal_lanes_outbox(struct petal_lanes lanes, unsigned id)
{
	struct petal_queue_geometry queue = { .id = (uint16_t)id,
					      .has_state = 1,
					      .slot_count = 4096,
					      .lease_ns =
						      UINT64_C(2000000000) };

	snprintf(queue.name, sizeof(queue.name), PETAL_LANES_OUTBOX "%u-%u",
		 lanes.first, lanes.end);
	return queue;
}

/**
 * petal_lanes_of() - get the range of a ring from its queues
 *
 * Return: the number of the outbox; 0: the ring is no shard, and has all lanes.
 */
static inline unsigned petal_lanes_of(const struct petal_queue_geometry *queues,
				      unsigned count,
				      struct petal_lanes *ret_lanes)
{
	*ret_lanes = PETAL_LANES_ALL;
	for (unsigned i = 0; i < count; i++) {
		if (petal_lanes_read(queues[i].name, ret_lanes))
			return i + 1;
	}
	return 0;
}

/** petal_lanes_map() - the part of the map that one shard's range proves */
static inline uint64_t petal_lanes_map(struct petal_lanes lanes)
{
	return 1 | UINT64_C(1) << lanes.first |
	       UINT64_C(1) << lanes.end % PETAL_LANES;
}

/** petal_lanes_find() - the range that has @lane */
static inline struct petal_lanes petal_lanes_find(uint64_t map, unsigned lane)
{
	const uint64_t upto = UINT64_MAX >> (PETAL_LANES - 1 - lane);

	return (struct petal_lanes){
		(uint8_t)(63 - __builtin_clzll((map | 1) & upto)),
		(uint8_t)((map & ~upto) == 0 ? (int)PETAL_LANES
					     : __builtin_ctzll(map & ~upto)),
	};
}

/** petal_lanes_even() - the map of 1 to 64 shards of about the same size */
static inline uint64_t petal_lanes_even(unsigned count)
{
	uint64_t map = 0;

	for (unsigned i = 0; i < count; i++)
		map |= UINT64_C(1) << i * PETAL_LANES / count;
	return map;
}

/** petal_lanes_name() - the name of the shard of @ring that begins at the lane @first */
static inline void petal_lanes_name(const char *ring, unsigned first,
				    char ret_name[PETAL_QUEUE_NAME_BYTES])
{
	if (first == 0)
		snprintf(ret_name, PETAL_QUEUE_NAME_BYTES, "%.31s", ring);
	else
		snprintf(ret_name, PETAL_QUEUE_NAME_BYTES, "%.28s.%u", ring,
			 first % PETAL_LANES);
}

/**
 * petal_lanes_ring() - the ring to which a shard of this name belongs
 *
 * Return: the shard's first lane. 0: @ret_ring is the whole name.
 */
static inline unsigned petal_lanes_ring(const char *name,
					char ret_ring[PETAL_QUEUE_NAME_BYTES])
{
	const char *dot = strchr(name, '.'), *end = NULL;
	uint8_t first = 0;

	snprintf(ret_ring, PETAL_QUEUE_NAME_BYTES, "%.31s", name);
	if (dot != NULL && dot > name && dot - name <= PETAL_LANES_RING_MAX)
		end = petal_lanes_number(dot + 1, &first);
	if (end == NULL || *end != '\0' || first % PETAL_LANES == 0)
		return 0;
	ret_ring[dot - name] = '\0';
	return first;
}

#endif
