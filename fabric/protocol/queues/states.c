/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the index of fabric/log/states.h, and the log's values alive.
 *
 * A value holds its record like a waiting message, but has no slot and no hold. The primary counts
 * the live values of each part of the ring, and keeps the log from the oldest part that has any.
 * When the finished records behind that part exceed a slack, the primary reads the part, and copies
 * each value that the index still points to. The slack is four times the size of all values, if
 * the ring has room, so the primary copies one byte for four that programs write. A failover has to
 * read the slack, too, so beyond 32 MiB it is only half their size. The budget has room for that.
 *
 * A program may replace or delete a value while its copy waits to be accepted. The primary then
 * marks the copy as dropped, so the next epoch can replay the log without any comparison. The
 * deletion of an expired value is a record of the primary, too, and is dropped in the same way.
 *
 * Failures:
 *    a value or its record is damaged    a new epoch repairs it from another member
 *    the index has lost an entry         the count of its part stays; a new epoch builds the index
 *    a copy finds no room                the next step tries again
 */
#include "fabric/protocol/queues/private.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "actors/durable/claim.h"
#include "fabric/log/intact.h"
#include "fabric/log/backpressure.h"
#include "fabric/log/states.h"
#include "shm/crc32c.h"
#include "shm/error.h"

/* Limits in 64ths of the ring: see fabric/log/states.h. */
#define GROW_LIMIT 10u /* a ring that sizes itself grows from here on */
#define NEW_LIMIT 11u
#define LONGER_LIMIT 13u
#define ALL_LIMIT 14u
#define LARGE_SHARE 6u /* added to each of them in a large ring */
/* Copies keep the log below the 24 at which producers wait. */
#define SPAN_SHARE 22u

/* The log may begin and end in the same part of the ring. */
#define PARTS (2 * PETAL_PRIMARY_PARTS)
#define ROUND_BYTES (256u << 10)
#define ROUND_SCAN_BYTES (2u << 20)
#define SLACK_TIMES 4u
#define SLACK_BYTES (32u << 20)
#define CROWDED_SLACK_BYTES (16u << 10)
/* When producers have waited so long, they get the slack; and again after the pause. */
#define WANTED_NS PETAL_MS(100)
#define WANTED_PAUSE_NS PETAL_S(1)
#define SWEEP_SLOTS 16384u
#define SWEEP_NS PETAL_MS(500)
/* Eviction takes this much from the lifetime of an actor's id. */
#define EVICTED_NS (DURABLE_ID_NS - DURABLE_ANSWER_NS)
#define EVICTED_PART 16u /* of the evictable ages, in each sweep */
#define RETRY_NS PETAL_MS(10)
/* A lapse time with this bit is the lsn of an older epoch's record, whose date is not known yet. */
#define UNDATED (UINT64_C(1) << 63)

struct primary_states {
	struct petal_states index;
	uint64_t count;
	uint64_t bytes,
		lasting_bytes; /* charges: of all, and of those without an expiry */
	uint64_t answer_bytes; /* charges of long answers */
	uint64_t wanted_bytes; /* what they would be with a refused record */
	uint64_t changed; /* petal_states_bit() of the values that this step has dispatched */

	struct {
		uint32_t count;
		uint64_t pos; /* of the first record with a live value, or earlier */
	} parts[PARTS];
	uint64_t oldest_part; /* no earlier part has a live value */
	/* The log is kept from pos on, and from next_pos on when next_at_pos is visible. */
	uint64_t pos, next_pos, next_at_pos;

	uint64_t wanted_pos; /* the values before it are copied for a waiting producer */
	uint64_t wanted_ns; /* no such pass begins earlier */

	/* The last round of copies. */
	uint64_t scan_pos; /* all live values before it are copied */
	uint64_t begin_pos; /* the log's end before it; later values are newer than its copies */
	uint64_t end_pos; /* of its records; 0: it is over */
	unsigned pending; /* records that are not accepted yet */
	bool is_complete; /* it has read as far as it could */

	uint64_t *lapses_ns; /* for each slot; 0: none */
	uint64_t expiring;   /* values with such a time */
	uint64_t sweep_slot; /* 0: no sweep is under way */
	uint64_t sweep_ns;   /* of its next step */
	uint64_t lapse_ns;   /* the earliest that the next sweep may find */

	/* Lapse times of actors' ids. */
	uint64_t first_id_ns; /* the earliest; PETAL_CLOCK_NEVER: there is no id */
	uint64_t swept_id_ns; /* the same, as far as the present sweep has come */
	uint64_t evict_ns;    /* that sweep evicts the ids up to this one */
	uint64_t evicted;
};

/* The puts of one of the primary's own records. */
struct batch {
	struct petal_output puts[PETAL_TXN_PUTS_MAX];
	unsigned count;
	uint64_t bytes;
};

static uint64_t share(const struct petal_primary *p, unsigned parts)
{
	return p->log->geometry.data_bytes / 64 * parts;
}

static uint64_t budget(const struct petal_primary *p, unsigned limit)
{
	return share(p, p->log->geometry.data_bytes < PETAL_STATES_LARGE_BYTES
				? limit
				: limit + LARGE_SHARE);
}

static uint64_t charge(uint32_t length, bool expires)
{
	uint64_t bytes = sizeof(struct petal_txn_put) + sizeof(uint64_t) +
			 (expires ? sizeof(uint64_t) : 0) +
			 ((length + UINT64_C(7)) & ~UINT64_C(7));

	return MAX(bytes, PETAL_STATES_CHARGE_MIN);
}

/* For a value with an expiry. */
static bool is_long_answer(const struct petal_primary *p, uint32_t queue,
			   uint32_t length)
{
	return length > PETAL_STATES_SHORT_BYTES &&
	       strcmp(p->log->queues[queue - 1].name, PETAL_STATES_ANSWERS) ==
		       0;
}

/* The charges of the values that expire, without long answers. */
static uint64_t expiring_bytes(const struct primary_states *s)
{
	return s->bytes - s->lasting_bytes - s->answer_bytes;
}

/* An empty value may lie at the end of its record. */
static uint64_t part_of(const struct petal_primary *p, uint64_t value_pos)
{
	return primary_part_of(p, value_pos - 1);
}

static uint64_t part_end_pos(const struct petal_primary *p, uint64_t part)
{
	return (part + 1) * (p->log->geometry.data_bytes / PETAL_PRIMARY_PARTS);
}

int primary_open_states(struct petal_primary *p)
{
	struct primary_states *s;

	if (petal_states_queues(&p->log->geometry) == 0)
		return 0;
	s = p->retention.states = calloc(1, sizeof(*s));
	if (s == NULL)
		return -ENOMEM;
	s->index = petal_states_of(p->log);
	s->sweep_ns = s->lapse_ns = PETAL_CLOCK_NEVER;
	s->first_id_ns = s->swept_id_ns = PETAL_CLOCK_NEVER;
	s->lapses_ns = calloc(s->index.slot_count, sizeof(*s->lapses_ns));
	return s->lapses_ns == NULL ? -ENOMEM : 0;
}

void primary_close_states(struct petal_primary *p)
{
	if (p->retention.states != NULL)
		free(p->retention.states->lapses_ns);
	free(p->retention.states);
	p->retention.states = NULL;
}

uint64_t primary_states_bytes(const struct petal_primary *p)
{
	return p->retention.states == NULL ? 0 : p->retention.states->bytes;
}

uint64_t primary_states_need(const struct petal_primary *p)
{
	uint64_t bytes;

	if (p->retention.states == NULL)
		return 0;
	bytes = MAX(p->retention.states->bytes,
		    p->retention.states->wanted_bytes) *
		64;
	return MIN(bytes / GROW_LIMIT, MAX(bytes / (GROW_LIMIT + LARGE_SHARE),
					   PETAL_STATES_LARGE_BYTES));
}

bool primary_states_expire(const struct petal_primary *p)
{
	return p->retention.states != NULL && p->retention.states->expiring > 0;
}

/* Changing the index. */

static void add_to(struct petal_u64 *count, uint64_t more)
{
	petal_store(count, petal_load(count, PETAL_RELAXED) + more,
		    PETAL_RELAXED);
}

/* @sign: 1, or UINT64_MAX to take the state away */
static void count_state(struct petal_primary *p,
			const struct petal_state *state, uint64_t sign)
{
	struct primary_states *s = p->retention.states;
	uint64_t bytes = sign * charge(state->length, state->expires);

	s->count += sign;
	s->bytes += bytes;
	if (state->expires)
		s->expiring += sign;
	else
		s->lasting_bytes += bytes;
	if (state->expires && is_long_answer(p, state->queue, state->length))
		s->answer_bytes += bytes;
	s->parts[part_of(p, state->pos) % PARTS].count += (uint32_t)sign;
	if (!petal_shard_has_key(&p->queues.shard, state->queue, state->key)) {
		p->queues.split.held_states += sign;
		return;
	}
	add_to(&s->index.head->queues[state->queue - 1].count, sign);
	add_to(&s->index.head->queues[state->queue - 1].bytes,
	       sign * state->length);
}

static void note_lapse(struct primary_states *s, uint64_t lapse_ns)
{
	if (lapse_ns != UINT64_MAX && (lapse_ns & UNDATED) != 0)
		lapse_ns = 1;
	s->lapse_ns = MIN(s->lapse_ns, lapse_ns);
}

static uint64_t value_pos(const struct petal_mpsc_view *view,
			  const struct petal_txn *txn, unsigned n)
{
	return view->pos + PETAL_RECORD_DURABLE_BYTES + txn->puts[n].offset;
}

static int find(const struct petal_primary *p, const struct petal_txn *txn,
		unsigned n, uint64_t *ret_slot, struct petal_state *ret_state)
{
	return petal_states_find(&p->retention.states->index,
				 txn->puts[n].queue, txn->puts[n].terms.key,
				 ret_slot, ret_state);
}

static void prefetch(const struct petal_primary *p, const struct petal_txn *txn)
{
	for (unsigned n = 0; n < txn->put_count; n++) {
		if (txn->puts[n].state != 0)
			petal_states_prefetch(&p->retention.states->index,
					      txn->puts[n].queue,
					      txn->puts[n].terms.key);
	}
}

static void enter(struct petal_primary *p, const struct petal_mpsc_view *view,
		  const struct petal_txn *txn, unsigned n, uint64_t slot)
{
	struct primary_states *s = p->retention.states;
	const uint64_t pos = value_pos(view, txn, n), part = part_of(p, pos);
	const struct petal_state state = {
		.key = txn->puts[n].terms.key,
		.pos = pos,
		.length = txn->puts[n].length,
		.crc = petal_crc32c(0, petal_log_at(p->log, pos),
				    txn->puts[n].length),
		.queue = txn->puts[n].queue,
		.expires = txn->puts[n].expires_ns != 0,
	};

	if (s->count == 0)
		s->oldest_part = part;
	if (s->parts[part % PARTS].count == 0)
		s->parts[part % PARTS].pos = view->pos;
	count_state(p, &state, 1);
	petal_store(&s->index.head->written_pos, view->end, PETAL_RELAXED);
	petal_states_set(&s->index, slot, &state);
}

/* Applies a put. Returns 0, or -PETAL_ECORRUPT if the index has no slot or makes no sense. */
static int apply(struct petal_primary *p, const struct petal_mpsc_view *view,
		 const struct petal_txn *txn, unsigned n, uint64_t lapse_ns)
{
	struct primary_states *s = p->retention.states;
	struct petal_state old;
	uint64_t slot;
	int err = find(p, txn, n, &slot, &old);

	if (err == -EAGAIN || (err != 0 && s->count + 1 == s->index.slot_count))
		return -PETAL_ECORRUPT;
	if (err == 0)
		count_state(p, &old, UINT64_MAX);
	if (lapse_ns != 0 || (err == 0 && old.expires))
		s->lapses_ns[slot] = lapse_ns;
	if (lapse_ns != 0)
		note_lapse(s, lapse_ns);
	if (txn->puts[n].state == PETAL_TXN_SETS) {
		enter(p, view, txn, n, slot);
	} else if (err == 0) {
		petal_store(&s->index.head->deleted_pos, view->end,
			    PETAL_RELAXED);
		note_lapse(s,
			   petal_states_remove(&s->index, slot, s->lapses_ns));
	}
	return 0;
}

static uint64_t lapse_after(int64_t since_ns, uint64_t expires_ns)
{
	return MIN(primary_moment(since_ns, expires_ns), UNDATED - 1);
}

/* Returns when a value expires; 0: never. Call it only after the epoch has started. */
static uint64_t lapse_of(struct petal_primary *p, uint64_t slot,
			 const struct petal_state *state)
{
	uint64_t *lapse_ns = &p->retention.states->lapses_ns[slot], expires_ns;

	if (!state->expires)
		return 0;
	if ((*lapse_ns & UNDATED) != 0) {
		memcpy(&expires_ns,
		       petal_log_at(p->log, state->pos - sizeof(expires_ns)),
		       sizeof(expires_ns));
		*lapse_ns = lapse_after(
			primary_accepted_ns(p, *lapse_ns & ~UNDATED),
			expires_ns);
	}
	return *lapse_ns;
}

int primary_recall_states(struct petal_primary *p,
			  const struct petal_mpsc_view *view,
			  const struct petal_txn *txn)
{
	const struct petal_record_durable *record = (void *)view->record;
	int err = 0;

	if (p->retention.states == NULL)
		return 0;
	prefetch(p, txn);
	for (unsigned n = 0; err == 0 && n < txn->put_count; n++) {
		if (txn->puts[n].state != 0 &&
		    (!primary_is_shard(p) ||
		     primary_home_of_key(p, txn->puts[n].queue,
					 txn->puts[n].terms.key) !=
			     PRIMARY_FOREIGN))
			err = apply(p, view, txn, n,
				    txn->puts[n].expires_ns == 0
					    ? 0
					    : UNDATED | record->lsn);
	}
	return err;
}

void primary_drop_held_states(struct petal_primary *p)
{
	struct primary_states *s = p->retention.states;
	uint64_t *slot = &p->queues.split.sweep_slot;
	struct petal_state state;

	/* Other deletions may move an entry behind the sweep, so it may have to go round. */
	for (unsigned n = 0; n < SWEEP_SLOTS && p->queues.split.held_states > 0;
	     n++) {
		if (petal_states_at(&s->index, *slot, &state) != 0 ||
		    petal_shard_has_key(&p->queues.shard, state.queue,
					state.key)) {
			*slot = (*slot + 1) % s->index.slot_count;
			continue;
		}
		count_state(p, &state, UINT64_MAX);
		s->lapses_ns[*slot] = 0;
		note_lapse(s,
			   petal_states_remove(&s->index, *slot, s->lapses_ns));
	}
}

/* Accepting records. */

static bool can_grow(const struct petal_primary *p)
{
	return petal_size_full(p->log) != 0 &&
	       petal_load(&petal_size_marks(p->log)->cannot_grow,
			  PETAL_RELAXED) == PETAL_SIZE_FREE;
}

/* Returns from when on the oldest id of an actor has to give way, or PETAL_CLOCK_NEVER. */
static uint64_t eviction_ns(const struct petal_primary *p)
{
	const struct primary_states *s = p->retention.states;

	if (s->first_id_ns == PETAL_CLOCK_NEVER ||
	    s->bytes + s->answer_bytes <= budget(p, GROW_LIMIT) || can_grow(p))
		return PETAL_CLOCK_NEVER;
	return s->first_id_ns - MIN(s->first_id_ns, EVICTED_NS);
}

static void note_id(struct primary_states *s, uint64_t lapse_ns)
{
	s->first_id_ns = MIN(s->first_id_ns, lapse_ns);
	s->swept_id_ns = MIN(s->swept_id_ns, lapse_ns);
}

struct petal_primary_actor_ids
petal_primary_actor_ids(const struct petal_primary *p, uint64_t now_ns)
{
	const struct primary_states *s = p->retention.states;
	const uint64_t last_ns = now_ns + DURABLE_ID_NS;

	if (s == NULL)
		return (struct petal_primary_actor_ids){};
	return (struct petal_primary_actor_ids){
		last_ns - MIN(s->first_id_ns, last_ns), s->evicted
	};
}

/* A message of a queue with states has a key, or is a timer. */
static bool is_valid(const struct petal_primary *p, const struct petal_txn *txn,
		     unsigned n)
{
	bool has_states = petal_states_has(p->log, txn->puts[n].queue);
	const struct petal_txn_terms *terms = &txn->puts[n].terms;

	if (!has_states)
		return txn->puts[n].state == 0;
	if (!txn->puts[n].has_terms)
		return false;
	if (txn->puts[n].state != 0)
		return txn->puts[n].id == 0 && !txn->puts[n].is_traced &&
		       (txn->puts[n].state == PETAL_TXN_SETS ||
			txn->puts[n].expires_ns == 0);
	return terms->key != 0
		       ? terms->after_ns == 0
		       : terms->after_ns != 0 &&
				 txn->puts[n].length >= sizeof(terms->key);
}

/* At least what a record adds to the charges. */
struct growth {
	uint64_t all, lasting;
	uint64_t answers; /* long ones that do not expire soon */
	bool adds_key;    /* that does not expire */
	bool lingers;     /* a value expires, but not soon */
};

static struct growth growth_of(const struct petal_primary *p,
			       const struct petal_txn *txn)
{
	struct growth growth = { 0 };

	for (unsigned n = 0; n < txn->put_count; n++) {
		bool expires = txn->puts[n].expires_ns != 0;
		uint64_t bytes = charge(txn->puts[n].length, expires);
		uint64_t had = 0, slot;
		struct petal_state old;

		if (txn->puts[n].state != PETAL_TXN_SETS)
			continue;
		if (find(p, txn, n, &slot, &old) == 0)
			had = charge(old.length, old.expires);
		growth.all += bytes - MIN(had, bytes);
		/* A shard without room for new keys must still accept parcels. */
		if (txn->puts[n].queue == p->queues.shard.outbox)
			continue;
		if (expires) {
			if (txn->puts[n].expires_ns <= PETAL_STATES_BRIEF_NS)
				continue;
			growth.lingers |= bytes > had;
			if (is_long_answer(p, txn->puts[n].queue,
					   txn->puts[n].length))
				growth.answers += bytes - MIN(had, bytes);
			continue;
		}
		had = had != 0 && old.expires ? 0 : had;
		growth.lasting += bytes - MIN(had, bytes);
		growth.adds_key |= had == 0;
	}
	return growth;
}

/* Whether a record would take the room of the values that expire soon. */
static bool takes_reserve(const struct petal_primary *p,
			  const struct growth *growth)
{
	const struct primary_states *s = p->retention.states;
	const uint64_t half = share(p, 1) / 2;

	if (growth->lasting > 0 &&
	    s->bytes + growth->lasting > budget(p, ALL_LIMIT) - half)
		return true;
	if (growth->answers > 0 &&
	    s->bytes + growth->all + s->answer_bytes + growth->answers >
		    budget(p, NEW_LIMIT))
		return true;
	/* A ring that is full of lasting values still has room for a few that linger. */
	return growth->lingers && expiring_bytes(s) > half / 2 * 3 &&
	       s->bytes + growth->all > budget(p, LONGER_LIMIT) - half;
}

static int check_budget(struct petal_primary *p, const struct petal_txn *txn)
{
	struct primary_states *s = p->retention.states;
	const struct growth growth = growth_of(p, txn);
	bool is_over =
		growth.lasting > 0 &&
		s->lasting_bytes + growth.lasting >
			budget(p, growth.adds_key ? NEW_LIMIT : LONGER_LIMIT);

	if (!is_over && takes_reserve(p, &growth) && !can_grow(p))
		return -ENOBUFS;
	if (!is_over &&
	    (growth.all == 0 || s->bytes + growth.all <= budget(p, ALL_LIMIT)))
		return 0;
	s->wanted_bytes = MAX(s->wanted_bytes, s->bytes + growth.all);
	is_over |= s->lasting_bytes + growth.all > budget(p, ALL_LIMIT);
	return is_over && !can_grow(p) ? -EDQUOT : -EAGAIN;
}

int primary_check_states(struct petal_primary *p, const struct petal_txn *txn)
{
	uint64_t most = 0, answers = 0;

	for (unsigned n = 0; n < txn->put_count; n++) {
		if (!is_valid(p, txn, n))
			return -EINVAL;
		if (txn->puts[n].state != PETAL_TXN_SETS)
			continue;
		most += charge(txn->puts[n].length, true);
		if (is_long_answer(p, txn->puts[n].queue, txn->puts[n].length))
			answers += charge(txn->puts[n].length, true);
	}
	if (most == 0)
		return 0;
	prefetch(p, txn);
	if (answers > 0)
		most += p->retention.states->answer_bytes + answers;
	return p->retention.states->bytes + most <= budget(p, NEW_LIMIT)
		       ? 0
		       : check_budget(p, txn);
}

void primary_accept_states(struct petal_primary *p,
			   const struct petal_mpsc_view *view,
			   const struct petal_txn *txn)
{
	for (unsigned n = 0; n < txn->put_count; n++) {
		if (txn->puts[n].state == 0)
			continue;
		p->damaged |= apply(p, view, txn, n,
				    lapse_after((int64_t)p->queues.memos.now_ns,
						txn->puts[n].expires_ns)) < 0;
		if (txn->puts[n].expires_ns == DURABLE_ID_NS &&
		    txn->puts[n].length == sizeof(struct durable_id))
			note_id(p->retention.states,
				p->queues.memos.now_ns + DURABLE_ID_NS);
		if (txn->puts[n].state == PETAL_TXN_SETS)
			petal_states_announce(
				&p->retention.states->index,
				petal_states_hash(txn->puts[n].queue,
						  txn->puts[n].terms.key));
	}
}

void primary_accept_own_states(struct petal_primary *p,
			       const struct petal_mpsc_view *view,
			       const struct petal_txn *txn)
{
	struct petal_record_durable *record = (void *)view->record;
	struct primary_states *s = p->retention.states;

	s->pending -= txn->puts[0].state == PETAL_TXN_SETS;
	prefetch(p, txn);
	for (unsigned n = 0; n < txn->put_count; n++) {
		bool is_copy = txn->puts[n].state == PETAL_TXN_SETS;
		struct petal_state old;
		uint64_t slot;
		int err = find(p, txn, n, &slot, &old);
		uint64_t lapse_ns = err == 0 ? lapse_of(p, slot, &old) : 0;

		p->damaged |= err == -EAGAIN;
		if (err == 0 &&
		    (is_copy ? old.pos <= s->begin_pos
			     : lapse_ns != 0 &&
				       lapse_ns <= p->queues.memos.now_ns))
			apply(p, view, txn, n, is_copy ? lapse_ns : 0);
		else
			record->payload_crc = petal_txn_drop(
				record + 1,
				view->length - PETAL_RECORD_ENVELOPE_BYTES, txn,
				n, record->payload_crc);
	}
}

/* Readers. */

void primary_dispatch_states(struct petal_primary *p,
			     const struct petal_txn *txn)
{
	for (unsigned n = 0; n < txn->put_count; n++) {
		if (txn->puts[n].state == PETAL_TXN_SETS)
			p->retention.states->changed |= petal_states_bit(
				petal_states_hash(txn->puts[n].queue,
						  txn->puts[n].terms.key));
	}
}

bool primary_has_states_for(const struct petal_primary *p, uint32_t owner)
{
	return p->retention.states != NULL &&
	       (p->retention.states->changed &
		petal_load(&p->log->owners[owner].wanted_keys,
			   PETAL_RELAXED)) != 0;
}

void primary_tell_states(struct petal_primary *p)
{
	struct primary_states *s = p->retention.states;
	struct petal_states_head *head;
	bool is_full, is_crowded;

	if (s == NULL)
		return;
	head = s->index.head;
	is_full =
		s->count > s->expiring && !can_grow(p) &&
		s->lasting_bytes + s->lasting_bytes / (s->count - s->expiring) >
			budget(p, NEW_LIMIT);
	/*
	 * Before takes_reserve() applies, so that most accepted work can still be finished.
	 * While there is a stock of ids to evict, new ones wait for the next sweep instead.
	 */
	is_crowded =
		s->bytes > budget(p, NEW_LIMIT) &&
		expiring_bytes(s) > share(p, 1) / 2 && !can_grow(p) &&
		petal_clock_after_ns(eviction_ns(p), PETAL_STATES_BRIEF_NS) >
			p->queues.memos.now_ns;
	s->changed = 0;
	if (petal_load(&head->is_crowded, PETAL_RELAXED) != is_crowded)
		petal_store(&head->is_crowded, is_crowded, PETAL_RELAXED);
	if (petal_load(&head->is_full, PETAL_RELAXED) != is_full)
		petal_store(&head->is_full, is_full, PETAL_RELAXED);
	if (petal_load(&head->visible_pos, PETAL_RELAXED) != p->dispatched_pos)
		petal_store(&head->visible_pos, p->dispatched_pos,
			    PETAL_RELAXED);
}

/* Keeping the log. */

static uint64_t needed_pos(const struct petal_primary *p)
{
	struct primary_states *s = p->retention.states;
	uint64_t last = primary_part_of(p, p->accepted.pos);

	if (s->count == 0)
		return p->accepted.pos;
	while (s->parts[s->oldest_part % PARTS].count == 0 &&
	       s->oldest_part < last)
		s->oldest_part++;
	return s->parts[s->oldest_part % PARTS].pos;
}

/* A value keeps its record until a failover cannot lose the record that has replaced it. */
uint64_t primary_trim_states(struct petal_primary *p)
{
	struct primary_states *s = p->retention.states;
	uint64_t visible_pos = primary_visible_pos(p);

	if (s == NULL)
		return UINT64_MAX;
	if (visible_pos >= p->accepted.pos) {
		s->pos = s->next_pos = needed_pos(p);
	} else if (visible_pos >= s->next_at_pos) {
		s->pos = s->next_pos;
		s->next_pos = needed_pos(p);
		s->next_at_pos = p->accepted.pos;
	}
	return s->pos;
}

uint64_t primary_states_pos(const struct petal_primary *p)
{
	return p->retention.states == NULL || p->retention.states->count == 0
		       ? UINT64_MAX
		       : needed_pos(p);
}

static int publish(struct petal_primary *p, struct batch *batch, bool is_copy,
		   uint64_t *ret_end_pos)
{
	struct petal_mpsc_claim claim;
	uint32_t length;
	int err = petal_txn_bytes(0, batch->puts, batch->count, &length);

	length += PETAL_RECORD_ENVELOPE_BYTES;
	if (err == 0)
		err = primary_claim(p, length,
				    is_copy ? p->log->geometry.data_bytes -
						      PETAL_LOG_RESERVE_BYTES
					    : petal_room_fill(p->log, length),
				    &claim);
	if (err != 0)
		return err;
	petal_txn_write((uint8_t *)claim.record + PETAL_RECORD_DURABLE_BYTES,
			NULL, 0, batch->puts, batch->count, 0);
	batch->count = 0;
	batch->bytes = 0;
	*ret_end_pos = claim.end;
	return primary_publish(p, &claim, PETAL_RECORD_TYPE_TXN, length);
}

static bool publish_copies(struct petal_primary *p, struct batch *batch)
{
	if (batch->count == 0)
		return true;
	/* Nothing is trimmed until the members have this record: see primary/compaction.h. */
	if (publish(p, batch, true, &p->retention.carry.end_pos) != 0)
		return false;
	p->retention.states->pending++;
	p->retention.states->end_pos = p->retention.carry.end_pos;
	return true;
}

/* A record of copies has to fit into a ring that is about to shrink, too. */
static uint64_t batch_bytes_max(const struct petal_primary *p)
{
	return MIN(PETAL_LOG_LONG_BYTES / 2,
		   p->retention.shrink.bytes != 0
			   ? p->retention.shrink.bytes / 64
			   : share(p, 1));
}

/* Adds the live values of a record. Returns their bytes, or -1 if the round has to end here. */
static int64_t gather(struct petal_primary *p,
		      const struct petal_mpsc_view *view, struct batch *batch)
{
	uint64_t now_ns = p->queues.memos.now_ns, slot, bytes = 0;
	struct petal_state state;
	struct petal_txn txn;

	if (petal_intact_check((void *)view->record, view->end - view->pos) !=
		    0 ||
	    primary_read_txn(p, view, &txn) < 0) {
		p->damaged = true;
		return -1;
	}
	prefetch(p, &txn);
	for (unsigned n = 0; n < txn.put_count; n++) {
		uint64_t lapse_ns, cost;

		if (txn.puts[n].state != PETAL_TXN_SETS ||
		    find(p, &txn, n, &slot, &state) != 0 ||
		    state.pos != value_pos(view, &txn, n))
			continue;
		cost = charge(txn.puts[n].length, state.expires);
		if ((batch->count == PETAL_TXN_PUTS_MAX ||
		     batch->bytes + cost > batch_bytes_max(p)) &&
		    !publish_copies(p, batch))
			return -1;
		lapse_ns = lapse_of(p, slot, &state);
		batch->puts[batch->count++] = (struct petal_output){
			.queue = state.queue | PETAL_STATE_SET,
			.length = txn.puts[n].length,
			.bytes = petal_log_at(p->log, state.pos),
			.expires_ns = lapse_ns > now_ns ? lapse_ns - now_ns
							: lapse_ns != 0,
			.key = state.key,
		};
		batch->bytes += cost;
		bytes += cost;
	}
	return (int64_t)bytes;
}

static bool may_have_values(const struct petal_primary *p,
			    const struct petal_mpsc_view *view)
{
	uint64_t part = primary_part_of(p, view->pos);

	return view->type == PETAL_RECORD_TYPE_TXN &&
	       (part != primary_part_of(p, view->end - 1) ||
		p->retention.states->parts[part % PARTS].count > 0);
}

/* Copies some of the live values before @limit_pos. Returns whether it has got any further. */
static bool copy_round(struct petal_primary *p, uint64_t limit_pos)
{
	struct primary_states *s = p->retention.states;
	uint64_t from_pos = MAX(s->scan_pos, needed_pos(p)), pos = from_pos;
	uint64_t end_pos = MAX(needed_pos(p) + share(p, 1),
			       part_end_pos(p, s->oldest_part));
	struct petal_mpsc_view view;
	struct batch batch;
	int64_t bytes = 0, more = 0;

	batch.count = 0;
	batch.bytes = 0;
	s->begin_pos = p->accepted.pos;
	end_pos = MIN(MIN(end_pos, limit_pos), pos + ROUND_SCAN_BYTES);
	for (; pos < end_pos && bytes < ROUND_BYTES && more >= 0;
	     pos = view.end) {
		if (petal_mpsc_peek(&p->log->ring, pos, &view) != 0) {
			p->damaged = true;
			return false;
		}
		more = may_have_values(p, &view) ? gather(p, &view, &batch) : 0;
		bytes += more;
	}
	/* After a failure, the next round skips the values that this one has copied. */
	if (more < 0 || !publish_copies(p, &batch))
		pos = from_pos;
	s->scan_pos = pos;
	s->is_complete = pos >= limit_pos;
	if (s->pending == 0)
		s->end_pos = p->accepted.pos;
	return pos > from_pos || s->pending > 0;
}

/* The copies of the last round are accepted, or have become padding. */
static void end_round(struct petal_primary *p)
{
	struct primary_states *s = p->retention.states;

	s->end_pos = 0;
	if (s->pending > 0) {
		s->pending = 0;
		s->scan_pos = 0;
	} else if (s->count > 0 && needed_pos(p) < s->scan_pos) {
		if (s->scan_pos >= part_end_pos(p, s->oldest_part))
			p->damaged = true;
		else if (s->is_complete)
			s->parts[s->oldest_part % PARTS].pos = s->scan_pos;
	}
}

/* Returns how many bytes of finished records may lie behind the oldest value. */
static uint64_t slack_bytes(const struct petal_primary *p, uint64_t backlog)
{
	uint64_t bytes = p->retention.states->bytes;
	uint64_t room =
		share(p, SPAN_SHARE) - MIN(backlog, share(p, SPAN_SHARE));
	uint64_t slack =
		MIN(MIN(SLACK_TIMES * bytes, MAX(bytes / 2, SLACK_BYTES)) +
			    share(p, 2),
		    MAX(room, share(p, 2)));

	if (p->retention.quota.stage >= PETAL_QUOTA_CROWDED)
		slack = MIN(slack, backlog / 4 + CROWDED_SLACK_BYTES);
	return slack;
}

/* Returns the position up to which values are worth a copy now; 0: none is. */
static uint64_t copy_limit_pos(const struct petal_primary *p)
{
	uint64_t pos = needed_pos(p), backlog = petal_room_backlog(p->log);
	uint64_t limit_pos = MAX(petal_shrink_clear_pos(p),
				 p->retention.carry.compaction.end_pos);

	/* A copy frees nothing while older records are needed. */
	if (pos > p->trim_pos + share(p, 1))
		return 0;
	if (p->accepted.pos - pos > backlog + slack_bytes(p, backlog))
		limit_pos = MAX(limit_pos, p->retention.carry.work_pos);
	limit_pos = MAX(limit_pos, p->retention.carry.short_pos);
	limit_pos = MIN(MAX(limit_pos, p->retention.states->wanted_pos),
			p->dispatched_pos);
	return pos < limit_pos ? limit_pos : 0;
}

/* The slack leaves room only for short messages, so a longer one would wait for ever. */
static void hear_producers(struct petal_primary *p, uint64_t now_ns)
{
	struct primary_states *s = p->retention.states;
	const uint64_t pos = needed_pos(p);

	if (pos < s->wanted_pos)
		s->wanted_ns = now_ns + WANTED_PAUSE_NS;
	else if (!p->retention.carry.is_wanted)
		s->wanted_ns = MAX(s->wanted_ns, now_ns + WANTED_NS);
	else if (now_ns >= s->wanted_ns &&
		 p->accepted.pos - pos >
			 petal_room_backlog(p->log) + share(p, 3))
		s->wanted_pos = p->retention.carry.work_pos;
}

static bool carry(struct petal_primary *p, uint64_t now_ns)
{
	struct primary_states *s = p->retention.states;
	uint64_t limit_pos = 0, before_pos;

	if (s->end_pos > p->accepted.pos)
		return false;
	before_pos = needed_pos(p);
	if (s->end_pos != 0)
		end_round(p);
	hear_producers(p, now_ns);
	if (p->retention.carry.short_pos > p->trim_pos &&
	    MIN(primary_held_pos(p), primary_all_given_pos(p)) <= p->trim_pos)
		p->retention.carry.short_pos = 0;
	if (s->count > 0 && !p->damaged && !primary_carry_is_under_way(p))
		limit_pos = copy_limit_pos(p);
	if (limit_pos != 0 && copy_round(p, limit_pos)) {
		p->retention.carry.compaction.moved_ns = now_ns;
		return true;
	}
	/* An earlier round may have read further than this one has to. */
	if (limit_pos != 0)
		end_round(p);
	return needed_pos(p) > before_pos;
}

/* Expiry. */

uint64_t primary_states_ns(const struct petal_primary *p)
{
	const struct primary_states *s = p->retention.states;

	if (s == NULL || s->expiring == 0 || p->is_paused ||
	    p->dispatched_pos < p->start_pos)
		return PETAL_CLOCK_NEVER;
	if (s->sweep_slot != 0)
		return s->sweep_ns;
	return MAX(s->sweep_ns == PETAL_CLOCK_NEVER ? 0 : s->sweep_ns,
		   MIN(s->lapse_ns, eviction_ns(p)));
}

static bool is_claim(const struct petal_primary *p,
		     const struct petal_state *state,
		     struct durable_claim *ret_claim)
{
	return durable_claim_read(state->key, petal_log_at(p->log, state->pos),
				  state->length, ret_claim);
}

/* Whether an expired value is an actor's id, or its claim, and has to stay: see claim.h. */
static bool is_held_id(struct petal_primary *p, const struct petal_state *state,
		       uint64_t lapse_ns)
{
	const struct petal_states *index = &p->retention.states->index;
	struct durable_claim claim;
	struct petal_state other;
	uint64_t slot;

	if (strcmp(p->log->queues[state->queue - 1].name,
		   PETAL_STATES_ANSWERS) != 0)
		return false;
	if (is_claim(p, state, &claim))
		return petal_states_find(index, state->queue, claim.id, &slot,
					 &other) == 0;
	if (petal_states_find(index, state->queue,
			      durable_claim_key(state->key), &slot,
			      &other) != 0 ||
	    !is_claim(p, &other, &claim))
		return false;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		enum primary_home home;

		if (strcmp(p->log->queues[i].name, claim.kind) != 0)
			continue;
		home = primary_home_of_key(p, i + 1, claim.actor);
		return home == PRIMARY_OWN
			       ? primary_has_backlog(p, i, claim.actor,
						     lapse_ns)
			       : home == PRIMARY_HELD;
	}
	return false;
}

/* Returns the lapse time up to which a sweep evicts ids; 0: it evicts none. */
static uint64_t choose_evicted(const struct petal_primary *p, uint64_t now_ns)
{
	const uint64_t first_ns = p->retention.states->first_id_ns;
	const uint64_t last_ns = now_ns + EVICTED_NS;

	if (eviction_ns(p) > now_ns)
		return 0;
	return MIN(first_ns + (last_ns - first_ns) / EVICTED_PART + PETAL_S(1),
		   last_ns);
}

/* Notes a value that is an actor's id. If the id or claim is to be evicted, it expires now. */
static void visit_id(struct petal_primary *p, const struct petal_state *state,
		     uint64_t *lapse_ns, uint64_t now_ns)
{
	struct primary_states *s = p->retention.states;
	const bool is_evicted = *lapse_ns <= s->evict_ns;
	struct durable_claim claim;
	bool is_id;

	if (*lapse_ns <= now_ns ||
	    (!is_evicted && *lapse_ns >= s->swept_id_ns) ||
	    strcmp(p->log->queues[state->queue - 1].name,
		   PETAL_STATES_ANSWERS) != 0)
		return;
	is_id = durable_id_read(petal_log_at(p->log, state->pos),
				state->length) != 0;
	if (is_evicted && (is_id || is_claim(p, state, &claim))) {
		*lapse_ns -= MIN(*lapse_ns - 1, EVICTED_NS);
		s->evicted += is_id;
		note_lapse(s, *lapse_ns);
	} else if (is_id) {
		note_id(s, *lapse_ns);
	}
}

/* Deletes the expired values of the next slots. Returns whether there is more to do at once. */
static bool sweep(struct petal_primary *p, uint64_t now_ns)
{
	struct primary_states *s = p->retention.states;
	uint64_t slot = s->sweep_slot, end_pos;
	uint64_t end = MIN(slot + SWEEP_SLOTS, s->index.slot_count);
	struct petal_state state;
	struct batch batch;

	if (slot == 0) {
		s->lapse_ns = s->swept_id_ns = PETAL_CLOCK_NEVER;
		s->evict_ns = choose_evicted(p, now_ns);
	}
	batch.count = 0;
	for (; slot < end && batch.count < PETAL_TXN_PUTS_MAX; slot++) {
		if (s->lapses_ns[slot] == 0 ||
		    petal_states_at(&s->index, slot, &state) != 0 ||
		    !state.expires)
			continue;
		/* If a deletion is lost, the next sweep finds the value again. */
		note_lapse(s, lapse_of(p, slot, &state));
		visit_id(p, &state, &s->lapses_ns[slot], now_ns);
		if (s->lapses_ns[slot] <= now_ns &&
		    !is_held_id(p, &state, s->lapses_ns[slot]))
			batch.puts[batch.count++] = (struct petal_output){
				.queue = state.queue | PETAL_STATE_DELETE,
				.key = state.key,
			};
	}
	if (batch.count > 0 && publish(p, &batch, false, &end_pos) != 0) {
		petal_store(&p->log->marks->lacks_memory, 1, PETAL_RELAXED);
		s->sweep_ns = now_ns + RETRY_NS;
		return false;
	}
	s->sweep_slot = slot % s->index.slot_count;
	if (s->sweep_slot == 0)
		s->first_id_ns = s->swept_id_ns;
	s->sweep_ns = s->sweep_slot == 0 ? now_ns + SWEEP_NS : now_ns;
	return true;
}

bool primary_states(struct petal_primary *p, uint64_t now_ns)
{
	bool more;

	if (p->retention.states == NULL || p->is_paused ||
	    p->dispatched_pos < p->start_pos)
		return false;
	/* The program asks again if it still waits. */
	if (!can_grow(p))
		p->retention.states->wanted_bytes = 0;
	more = carry(p, now_ns);
	if (now_ns >= primary_states_ns(p))
		more |= sweep(p, now_ns);
	return more;
}
