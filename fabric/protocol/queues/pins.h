/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_QUEUES_PINS_H
#define PETAL_FABRIC_PROTOCOL_QUEUES_PINS_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: pins - the records that the messages of a queue still need
 *
 * A ring frees memory up to the oldest record that a message still needs. Each
 * slot of a queue that has a message has a hold on that message's record. The
 * holds form a few runs, each in the order of the log. So the oldest hold is
 * the first one of some run:
 *
 *    log     [a][b][ ][c][ ][a'][d]       a was carried to a': fabric/protocol/primary/compaction.h
 *
 *    run 0   a' <-> d
 *    run 1   b <-> c
 *
 * Most messages come in the order of the log, and so do copies. So each call
 * takes the same short time, however many holds there are. If a hold is older
 * than the ends of all runs, it begins a new run. If all runs are in use, two
 * runs of similar length are merged first.
 *
 * Threads: the ring's replicator. Crash: the next primary makes its own holds.
 */

#define PETAL_HOLDS_RUNS 8u

struct petal_hold {
	uint64_t pos;   /* the record's position */
	uint32_t bytes; /* of the message, when it is put again; 0: no hold */
	uint32_t run;
	uint32_t older; /* slot of the same run, + 1 */
	uint32_t newer;
	uint32_t behind; /* the caller's: what follows the message */
};

struct petal_holds {
	struct petal_hold *slots;
	uint32_t slot_count;               /* a power of two */
	uint32_t oldest[PETAL_HOLDS_RUNS]; /* slot, + 1 */
	uint32_t newest[PETAL_HOLDS_RUNS];
	uint32_t counts[PETAL_HOLDS_RUNS]; /* holds of each run */
	uint32_t runs;  /* a bit for each run that has holds */
	uint32_t count; /* of all holds */
	uint64_t bytes; /* of all holds */
};

/**
 * petal_holds_open() - make room for the holds of all slots
 *
 * Return: 0, or -ENOMEM.
 */
int petal_holds_open(struct petal_holds *holds, uint32_t slot_count);
void petal_holds_close(struct petal_holds *holds);

/**
 * petal_holds_put() - hold a record for the message of a slot
 * @slot: the slot, or the ordinal of its message; an earlier hold of the slot
 *	ends
 * @bytes: not 0
 */
void petal_holds_put(struct petal_holds *holds, uint64_t slot, uint64_t pos,
		     uint32_t bytes);

/**
 * petal_holds_move() - hold another record for the same message
 */
void petal_holds_move(struct petal_holds *holds, uint64_t slot, uint64_t pos);

/**
 * petal_holds_follow() - note what follows the message of a slot; 0: nothing
 */
void petal_holds_follow(struct petal_holds *holds, uint64_t slot,
			uint32_t behind);

/**
 * petal_holds_end() - end the hold of a slot, if it has one
 *
 * Return: what petal_holds_follow() has noted, or 0.
 */
uint32_t petal_holds_end(struct petal_holds *holds, uint64_t slot);

/**
 * petal_holds_pos() - the oldest record that is held; UINT64_MAX: none
 */
static inline uint64_t petal_holds_pos(const struct petal_holds *holds)
{
	uint64_t pos = UINT64_MAX;

	for (uint32_t left = holds->runs; left != 0; left &= left - 1) {
		uint32_t slot = holds->oldest[__builtin_ctz(left)] - 1;

		if (holds->slots[slot].pos < pos)
			pos = holds->slots[slot].pos;
	}
	return pos;
}

/*
 * A walk over the slots in the order of the log. Any change of the holds makes
 * it invalid.
 */
struct petal_holds_walk {
	uint32_t next[PETAL_HOLDS_RUNS]; /* slot, + 1 */
};

void petal_holds_begin(const struct petal_holds *holds,
		       struct petal_holds_walk *ret_walk);

/**
 * petal_holds_peek() - find the next slot of the walk
 *
 * Return: the position of its record; UINT64_MAX: the walk is at its end.
 */
uint64_t petal_holds_peek(const struct petal_holds *holds,
			  const struct petal_holds_walk *walk,
			  uint32_t *ret_slot);

/**
 * petal_holds_step() - go on behind the slot that petal_holds_peek() has found
 */
void petal_holds_step(const struct petal_holds *holds,
		      struct petal_holds_walk *walk, uint32_t slot);

/**
 * petal_holds_at() - the hold of a slot; 0 bytes: the slot has none
 */
static inline const struct petal_hold *
petal_holds_at(const struct petal_holds *holds, uint64_t slot)
{
	return &holds->slots[slot & (holds->slot_count - 1)];
}

#endif
