/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/log/states.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/log/txn.h"
#include "shm/crc32c.h"
#include "shm/error.h"

/* A word has the queue in its lowest bits. A position is a multiple of 8. */
#define QUEUE_MASK UINT64_C(31)
#define BUSY QUEUE_MASK
#define EXPIRES UINT64_C(32)
#define POS_SHIFT 3
/* The writer needs some nanoseconds for a slot, unless it has lost its CPU. */
#define TRIES 256u
#define SCAN_SLOTS (UINT64_C(1) << 17)

int petal_states_at(const struct petal_states *states, uint64_t slot,
		    struct petal_state *ret_state)
{
	const struct petal_states_slot *at = &states->slots[slot];

	for (unsigned n = 0; n < TRIES; n++) {
		/* [SLOT] The fields are at least as new as the word. */
		uint64_t word = petal_load(&at->word, PETAL_ACQUIRE(SLOT));
		uint64_t key = petal_load(&at->key, PETAL_RELAXED);
		uint64_t about = petal_load(&at->about, PETAL_RELAXED);

		if (word == 0)
			return -ENOENT;
		/* [SLOT] Newer fields come with another word. */
		petal_fence(PETAL_ACQUIRE(SLOT));
		if (word == BUSY ||
		    petal_load(&at->word, PETAL_RELAXED) != word)
			continue;
		*ret_state = (struct petal_state){
			.key = key,
			.pos = word >> POS_SHIFT & ~UINT64_C(7),
			.length = (uint32_t)about,
			.crc = (uint32_t)(about >> 32),
			.queue = (uint32_t)(word & QUEUE_MASK),
			.expires = (word & EXPIRES) != 0,
		};
		return 0;
	}
	return -EAGAIN;
}

static uint64_t moves_of(const struct petal_states *states)
{
	/* [SLOT] A counted move has reached its new slot. */
	return petal_load(&states->head->moves, PETAL_ACQUIRE(SLOT));
}

int petal_states_find(const struct petal_states *states, uint32_t queue,
		      uint64_t key, uint64_t *ret_slot,
		      struct petal_state *ret_state)
{
	uint64_t home = petal_states_hash(queue, key) >> states->shift;

	for (unsigned n = 0; n < TRIES; n++) {
		uint64_t moves = moves_of(states);
		int err = 0;

		for (uint64_t i = 0; err == 0; i++) {
			if (i == states->slot_count)
				return -EAGAIN;
			*ret_slot = (home + i) & (states->slot_count - 1);
			err = petal_states_at(states, *ret_slot, ret_state);
			if (err == 0 && ret_state->key == key &&
			    ret_state->queue == queue)
				return 0;
		}
		if (err == -EAGAIN || moves_of(states) == moves)
			return err;
	}
	return -EAGAIN;
}

int petal_states_copy(const struct petal_log *log,
		      const struct petal_state *state, void *to)
{
	if (petal_log_run(log, state->pos, state->pos + state->length) !=
	    state->length)
		return -PETAL_ECORRUPT;
	memcpy(to, petal_log_at(log, state->pos), state->length);
	/* [SLOT] The look at the trim comes after the copy. */
	petal_fence(PETAL_ACQUIRE(SLOT));
	if (petal_load(&log->marks->trim_pos, PETAL_RELAXED) >= state->pos)
		return -ESTALE;
	return petal_crc32c(0, to, state->length) == state->crc
		       ? 0
		       : -PETAL_ECORRUPT;
}

/* The smallest hashes that a scan has met, in their order. */
struct found {
	uint64_t *keys;
	uint32_t queue;
	unsigned count, most;
};

static void add_found(struct found *found, uint64_t key, uint64_t hash)
{
	unsigned at = found->count;

	while (at > 0 &&
	       petal_states_hash(found->queue, found->keys[at - 1]) > hash)
		at--;
	if (at == found->most || (at > 0 && found->keys[at - 1] == key))
		return;
	found->count += found->count < found->most;
	memmove(&found->keys[at + 1], &found->keys[at],
		(found->count - 1 - at) * sizeof(key));
	found->keys[at] = key;
}

/* Visits the slots from @at up to an empty one, whose number it returns; or -EAGAIN. */
static int64_t scan_run(const struct petal_states *states, uint64_t at,
			uint64_t least, struct found *found)
{
	for (; at < 2 * states->slot_count; at++) {
		uint64_t slot = at & (states->slot_count - 1), hash;
		struct petal_state state;
		int err = petal_states_at(states, slot, &state);

		if (err != 0)
			return err == -ENOENT ? (int64_t)at : err;
		hash = petal_states_hash(state.queue, state.key);
		/* A run may go on at the beginning of the table. */
		if (state.queue == found->queue && hash >= least &&
		    (hash >> states->shift > slot) == (at != slot))
			add_found(found, state.key, hash);
	}
	return -EAGAIN;
}

int petal_states_scan(const struct petal_states *states, uint32_t queue,
		      uint64_t *cursor, unsigned most, uint64_t *ret_keys)
{
	struct found found = { ret_keys, queue, 0, most };
	uint64_t at = *cursor >> states->shift, end = at + SCAN_SLOTS;
	unsigned tries = 0;

	while (at < states->slot_count && at < end && found.count < most) {
		uint64_t moves = moves_of(states);
		const unsigned before = found.count;
		/* A key of an earlier run that lies here is new, and may be left out. */
		const uint64_t least = MAX(*cursor, at << states->shift);
		int64_t empty = scan_run(states, at, least, &found);

		/* The run may be shorter now. Keys behind it would make the cursor skip others. */
		while (empty >= 0 && moves_of(states) != moves) {
			if (++tries == TRIES)
				return -EAGAIN;
			found.count = before;
			moves = moves_of(states);
			empty = scan_run(states, at, least, &found);
		}
		if (empty < 0)
			return -EAGAIN;
		at = (uint64_t)empty + 1;
		tries = 0;
	}
	if (found.count == most)
		*cursor = petal_states_hash(queue, ret_keys[most - 1]) + 1;
	else
		*cursor = at < states->slot_count ? at << states->shift : 0;
	return (int)found.count;
}

void petal_states_set(const struct petal_states *states, uint64_t slot,
		      const struct petal_state *state)
{
	struct petal_states_slot *at = &states->slots[slot];

	/* [SLOT] A reader that sees the mark sees the count of an earlier move. */
	petal_store(&at->word, BUSY, PETAL_RELEASE(SLOT));
	/* [SLOT] A reader that sees a new field does not see the old word. */
	petal_fence(PETAL_RELEASE(SLOT));
	petal_store(&at->key, state->key, PETAL_RELAXED);
	petal_store(&at->about, (uint64_t)state->crc << 32 | state->length,
		    PETAL_RELAXED);
	/* [SLOT] The fields and the value's bytes are stored. */
	petal_store(&at->word,
		    state->pos << POS_SHIFT | (state->expires ? EXPIRES : 0) |
			    state->queue,
		    PETAL_RELEASE(SLOT));
}

uint64_t petal_states_remove(const struct petal_states *states, uint64_t slot,
			     uint64_t *notes)
{
	uint64_t mask = states->slot_count - 1, least = UINT64_MAX, at = slot;
	struct petal_u64 *moves = &states->head->moves;
	struct petal_state state;

	for (uint64_t n = 1; n < states->slot_count; n++) {
		uint64_t home;

		at = (at + 1) & mask;
		if (petal_states_at(states, at, &state) != 0)
			break;
		home = petal_states_hash(state.queue, state.key) >>
		       states->shift;
		if (((at - home) & mask) < ((at - slot) & mask))
			continue;
		petal_states_set(states, slot, &state);
		/* [SLOT] The entry is in its new slot. */
		petal_store(moves, petal_load(moves, PETAL_RELAXED) + 1,
			    PETAL_RELEASE(SLOT));
		if (state.expires) {
			notes[slot] = notes[at];
			notes[at] = 0;
			least = notes[slot] < least ? notes[slot] : least;
		}
		slot = at;
	}
	/* [SLOT] A reader that sees the empty slot sees deleted_pos and the moves. */
	petal_store(&states->slots[slot].word, 0, PETAL_RELEASE(SLOT));
	return least;
}

void petal_states_announce(const struct petal_states *states, uint64_t hash)
{
	struct petal_states_head *head = states->head;
	uint64_t changes = petal_load(&head->changes, PETAL_RELAXED);

	petal_store(&head->changed[changes % PETAL_STATES_CHANGES],
		    (uint32_t)hash, PETAL_RELAXED);
	/* [CHANGE] The value and its hash are stored. */
	petal_store(&head->changes, changes + 1, PETAL_RELEASE(CHANGE));
}

bool petal_states_fit(const struct petal_log *log, uint64_t from_pos,
		      uint64_t end_pos, uint64_t bytes)
{
	uint64_t count = 0, extent;
	struct petal_txn txn;

	if (petal_states_queues(&log->geometry) == 0)
		return true;
	for (uint64_t pos = from_pos; pos < end_pos; pos += extent) {
		struct petal_record_durable *record =
			(void *)petal_log_at(log, pos);
		uint32_t length = petal_load(
			petal_record_length(&record->record), PETAL_RELAXED);

		extent = petal_record_extent(length);
		if (record->record.type != PETAL_RECORD_TYPE_TXN ||
		    length < PETAL_RECORD_ENVELOPE_BYTES ||
		    extent > petal_log_run(log, pos, end_pos) ||
		    petal_txn_check(record + 1,
				    length - PETAL_RECORD_ENVELOPE_BYTES,
				    log->geometry.queue_count, &txn) < 0)
			continue;
		for (unsigned n = 0; n < txn.put_count; n++)
			count += txn.puts[n].state == PETAL_TXN_SETS;
	}
	return count < petal_states_slots(bytes) / 8 * 7;
}
