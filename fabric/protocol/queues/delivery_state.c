/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the ring's clock, and writes memos: see fabric/log/delivery_state.h. */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "actors/queue/private.h"
#include "fabric/protocol/queues/copy_dates.h"
#include "fabric/protocol/queues/private.h"
#include "fabric/log/backpressure.h"
#include "shm/clock.h"
#include "shm/invariant.h"
#include "shm/mix.h"

/*
 * The pause between two memos that date a delay or an expiry. After a longer
 * pause, some such memos may follow each other at once.
 */
#define TIMED_NS PETAL_MS(10)
#define BURST_NS PETAL_MS(100)
/*
 * Other messages need a date only for their age. It may be too late by a part
 * of the backlog's age, within these limits.
 */
#define AGE_PART 16
#define AGE_LEAST_NS PETAL_S(1)
#define AGE_MOST_NS PETAL_S(60)
/* The shortest pause between two looks at the tries. */
#define LOOK_NS PETAL_MS(100)
#define JUMP_NS INT64_C(1000000000)
/* A stamp of silence has the ring's clock in quarters of a second, and wraps after 39 hours. */
#define STAMP_SHIFT 28
#define STAMP_IS_SET (UINT32_C(1) << 19)
#define HOLDER_BITS 12
/* Heartbeats and looks come once a second each. */
#define SILENCE_NS PETAL_MS(2500)

/* The ring's clock. */

static uint64_t ring_ns(const struct petal_primary *p, int64_t local_ns)
{
	return (uint64_t)local_ns + (uint64_t)p->queues.memos.clock.offset_ns;
}

static int64_t local_ns(const struct petal_primary *p, uint64_t ring_ns)
{
	return (int64_t)(ring_ns - (uint64_t)p->queues.memos.clock.offset_ns);
}

/*
 * The time of a step is read before the step, and petald may have been stopped
 * in between. With that time, a delay could end too early in the next epoch.
 */
static uint64_t read_clock(struct petal_primary *p)
{
	p->queues.memos.now_ns = p->port.now_ns(p->port.self);
	return p->queues.memos.now_ns;
}

/* Such a restore needs a new memo, or the next primary would count the whole downtime. */
static bool skips_downtime(const struct petal_primary *p)
{
	struct petal_memo_day day = p->port.day(p->port.self);

	return day.early_ns != day.late_ns;
}

static void begin_clock(struct petal_primary *p)
{
	uint64_t now_ns = read_clock(p);
	struct petal_memo_clock *clock = &p->queues.memos.clock;
	const struct petal_memo_head *last = &p->queues.past.last;
	struct petal_memo_day day = p->port.day(p->port.self);
	int64_t least_ns = (int64_t)(last->clock_ns - now_ns);

	if (p->queues.past.last_epoch == 0)
		clock->offset_ns = 0;
	else if (clock->epoch < p->queues.past.last_epoch)
		clock->offset_ns =
			day.early_ns + (int64_t)(last->clock_ns - last->day_ns);
	if (clock->offset_ns < least_ns)
		clock->offset_ns = least_ns;
	PETAL_INVARIANT("memo.clock_never_goes_back",
			ring_ns(p, (int64_t)now_ns) >= last->clock_ns);
	clock->epoch = p->log->geometry.epoch;
	p->queues.memos.day_ns = day.late_ns;
	p->queues.memos.accepted_ns = now_ns;
	if (skips_downtime(p))
		p->queues.memos.due_ns = 0;
}

static bool is_on(const struct petal_primary *p)
{
	return p->port.day != NULL;
}

void primary_memo_begin(struct petal_primary *p)
{
	if (is_on(p) && p->queues.memos.clock.epoch != p->log->geometry.epoch)
		begin_clock(p);
}

int64_t primary_accepted_ns(const struct petal_primary *p, uint64_t lsn)
{
	uint64_t ns;

	if (lsn >= p->first_lsn && p->queues.times != NULL)
		return (int64_t)petal_times_accepted_ns(p->queues.times, lsn);
	if (lsn >= p->first_lsn)
		return (int64_t)p->queues.memos.now_ns;
	return is_on(p) && petal_past_accepted(&p->queues.past, lsn, &ns)
		       ? local_ns(p, ns)
		       : (int64_t)p->queues.since.start_ns;
}

int64_t primary_copied_ns(const struct petal_primary *p,
			  const struct petal_primary_copy *copy)
{
	return is_on(p) && copy->is_dated
		       ? local_ns(p, copy->clock_ns)
		       : primary_accepted_ns(p, copy->record_lsn);
}

const struct petal_queue_history *
primary_recall_tries(const struct petal_primary *p, unsigned i,
		     const struct petal_queue_item *item, uint64_t *due_ns)
{
	const struct petal_memo_tries *tries = petal_past_tries(
		&p->queues.past, i + 1, item->lsn, item->index);

	if (!is_on(p) || tries == NULL || tries->history.deliveries == 0)
		return NULL;
	*due_ns = primary_moment(local_ns(p, 0), tries->due_ns);
	return &tries->history;
}

/* Silent holders: see fabric/log/lease_transfer.h. */

static uint32_t stamp_at(const struct petal_primary *p, uint64_t age_ns)
{
	uint64_t ns = ring_ns(p, (int64_t)(p->queues.memos.now_ns - age_ns));

	return (uint32_t)(ns >> STAMP_SHIFT) % STAMP_IS_SET | STAMP_IS_SET;
}

static uint64_t age_ns_of(const struct petal_primary *p, uint32_t stamp)
{
	return (uint64_t)((stamp_at(p, 0) - stamp) % STAMP_IS_SET)
	       << STAMP_SHIFT;
}

uint32_t primary_silence_stamp(const struct petal_primary *p, uint64_t age_ns)
{
	return age_ns < SILENCE_NS || age_ns > INT64_MAX ? 0
							 : stamp_at(p, age_ns);
}

uint32_t primary_silence_suspected(const struct petal_primary *p,
				   uint32_t stamp)
{
	return stamp != 0 && age_ns_of(p, stamp) <= PETAL_LASTING_GRACE_NS
		       ? stamp
		       : 0;
}

uint64_t primary_silence_suspected_ns(const struct petal_primary *p,
				      uint32_t stamp)
{
	uint64_t now_ns = p->queues.memos.now_ns, age_ns = age_ns_of(p, stamp);
	uint64_t tick_ns = UINT64_C(1) << STAMP_SHIFT;

	if (age_ns > PETAL_LASTING_GRACE_NS)
		return now_ns;
	return now_ns - ring_ns(p, (int64_t)now_ns) % tick_ns +
	       ((PETAL_LASTING_GRACE_NS - age_ns) / tick_ns + 1) * tick_ns;
}

uint64_t primary_silence_ns(uint64_t end_ns, uint64_t ahead_ns)
{
	return MAX(petal_clock_after_ns(end_ns, SILENCE_NS), ahead_ns) -
	       ahead_ns;
}

uint64_t primary_silence_left_ns(const struct petal_primary *p, uint32_t stamp,
				 uint64_t grace_ns, uint64_t least_ns)
{
	uint64_t age_ns = stamp == 0 ? 0 : age_ns_of(p, stamp);
	/* A longer silence includes an outage, after which clients need time to come back. */
	uint64_t left_ns = age_ns < grace_ns ? grace_ns - age_ns
			   : age_ns > PETAL_LASTING_GRACE_NS
				   ? age_ns - PETAL_LASTING_GRACE_NS
				   : 0;

	if (left_ns < least_ns)
		left_ns = least_ns;
	return left_ns < grace_ns ? left_ns : grace_ns;
}

/* The secret. A lease without one is of an older node, which gives out receipts without it. */

void primary_recall_secret(struct petal_primary *p,
			   const struct petal_memo *memo)
{
	for (unsigned n = 0; n < memo->head.tries_count; n++) {
		if (memo->tries[n].history.holder == 0)
			continue;
		p->queues.memos.secret = memo->secret;
		if (memo->tries[n].lsn > p->queues.memos.leased_lsn)
			p->queues.memos.leased_lsn = memo->tries[n].lsn;
	}
}

void primary_open_secret(struct petal_primary *p)
{
	struct petal_memo_secret *secret = &p->queues.memos.secret;
	struct petal_log_marks *marks = p->log->marks;

	if (secret->magic != PETAL_MEMO_SECRET_MAGIC) {
		*secret = (struct petal_memo_secret){ 0 };
		for (unsigned n = 0; n < 4 && p->port.tag != NULL; n++)
			secret->key[n / 2] = secret->key[n / 2] << 32 |
					     p->port.tag(p->port.self);
		if (secret->key[0] == 0)
			return;
		secret->magic = PETAL_MEMO_SECRET_MAGIC;
		secret->epoch = p->log->geometry.epoch;
		secret->lsn = p->queues.memos.leased_lsn;
	}
	petal_store(&marks->secret_lsn, secret->lsn, PETAL_RELAXED);
	petal_store(&marks->secret[0], secret->key[0], PETAL_RELAXED);
	petal_store(&marks->secret[1], secret->key[1], PETAL_RELAXED);
	petal_store(&marks->secret_epoch, secret->epoch, PETAL_RELAXED);
}

/* Slots. */

int primary_open_memos(struct petal_primary *p)
{
	p->queues.memos.due_ns = PETAL_CLOCK_NEVER;
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		petal_queue_allow_lasting(&p->log->queues[i]);
		p->queues.memos.slots[i] =
			calloc(p->log->queues[i].slot_count,
			       sizeof(*p->queues.memos.slots[i]));
		if (p->queues.memos.slots[i] == NULL)
			return -ENOMEM;
	}
	return 0;
}

void primary_close_memos(struct petal_primary *p)
{
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		free(p->queues.memos.slots[i]);
		p->queues.memos.slots[i] = NULL;
		petal_delays_close(&p->queues.delays[i]);
		petal_delays_close(&p->queues.copy_delays[i]);
	}
	petal_past_close(&p->queues.past);
}

static struct petal_primary_slot *slot_of(const struct petal_primary *p,
					  unsigned i, uint64_t ordinal)
{
	return &p->queues.memos
			.slots[i][ordinal & (p->log->queues[i].slot_count - 1)];
}

/* As petal_queue_tries(), with the stamp of a silent holder. */
static bool tries_of(const struct petal_primary *p, unsigned i,
		     uint64_t ordinal, struct petal_queue_history *ret_history,
		     uint64_t *ret_due_ns)
{
	const struct petal_primary_slot *slot = slot_of(p, i, ordinal);
	uint32_t stamp = 0;

	static_assert(PETAL_QUEUE_HOLDER >> HOLDER_BITS == 0, "layout");
	if (!petal_queue_tries(&p->log->queues[i], ordinal, ret_history,
			       ret_due_ns))
		return false;
	if (ret_history->holder == 0 ||
	    (ret_history->holder & PETAL_QUEUE_DETACHED) != 0)
		return true;
	if ((ret_history->holder & PETAL_QUEUE_TAKER) == PETAL_QUEUE_ABSENT &&
	    slot->heard_ns != 0)
		stamp = primary_silence_stamp(p, p->queues.memos.now_ns -
							 slot->heard_ns);
	else if (slot->deliveries == ret_history->deliveries)
		stamp = primary_silence_suspected(p, slot->suspected);
	ret_history->holder |= stamp << HOLDER_BITS;
	return true;
}

/*
 * Returns a hash of a message's tries. The name is a part of it, so a new
 * message need not clear its slot.
 */
static uint64_t hash_of(const struct petal_queue_item *item,
			const struct petal_queue_history *history)
{
	return petal_mix(petal_mix(petal_mix(item->lsn << 8 | item->index) +
				   history->deliveries) +
			 history->ends) +
	       history->holder;
}

void primary_memo_slot(struct petal_primary *p, unsigned i, uint64_t ordinal,
		       const struct petal_queue_item *item, uint64_t due_ns,
		       uint64_t ready_ns,
		       const struct petal_queue_history *noted)
{
	struct petal_primary_slot *slot = slot_of(p, i, ordinal);
	uint64_t end_ns;

	slot->noted = noted == NULL ? 0 : hash_of(item, noted);
	slot->ready_ns = due_ns == 0 || due_ns > INT64_MAX
				 ? primary_accepted_ns(p, item->lsn)
				 : (int64_t)due_ns;
	if (ready_ns != 0 && due_ns <= 1)
		slot->ready_ns = local_ns(p, ready_ns);
	slot->dated = due_ns == 0 && ready_ns == 0
			      ? 0
			      : petal_pack_message(item->lsn, item->index);
	if (noted == NULL || noted->holder == 0)
		return;
	end_ns = p->queues.memos.now_ns +
		 primary_silence_left_ns(p, noted->holder >> HOLDER_BITS,
					 PETAL_LASTING_GRACE_NS,
					 PETAL_LASTING_SILENT_NS);
	slot->heard_ns = end_ns - PETAL_LASTING_GRACE_NS;
	if (p->queues.absent_ns == 0 || end_ns < p->queues.absent_ns)
		p->queues.absent_ns = end_ns;
}

/* Returns when a slot's message became ready, on the ring's clock; 0: it has no such date. */
static uint64_t date_in_slot(const struct petal_primary *p, unsigned i,
			     uint64_t ordinal, uint64_t name)
{
	const struct petal_primary_slot *slot = slot_of(p, i, ordinal);

	return slot->dated == name &&
			       slot->ready_ns <= (int64_t)p->queues.memos.now_ns
		       ? ring_ns(p, slot->ready_ns)
		       : 0;
}

static uint64_t date_aside(const struct petal_primary *p,
			   const struct petal_aside_message *message)
{
	uint64_t due_ns = message->terms.due_ns;

	if (due_ns <= PETAL_ASIDE_AGAIN_NS)
		return message->ready_ns;
	return due_ns <= p->queues.memos.now_ns
		       ? primary_moment(p->queues.memos.clock.offset_ns, due_ns)
		       : 0;
}

bool primary_read_copies_memo(const struct petal_mpsc_view *view,
			      const struct petal_txn *txn,
			      struct petal_memo *ret_memo)
{
	uint32_t last = txn->put_count - 1;
	uint64_t offset = ((uint64_t)txn->puts[last].offset +
			   txn->puts[last].length + 7) &
			  ~UINT64_C(7);
	uint64_t count = 0;

	if (!petal_memo_read(primary_payload((void *)view->record) + offset,
			     view->length - PETAL_RECORD_ENVELOPE_BYTES -
				     offset,
			     ret_memo))
		return false;
	for (unsigned n = 0; n < ret_memo->head.date_count; n++)
		count += ret_memo->dates[n].which >> PETAL_MEMO_COPIES_SHIFT;
	return count == txn->put_count && count == txn->ack_count;
}

void primary_date_copies(const struct petal_primary *p,
			 struct primary_batch *batch)
{
	for (unsigned n = 0; is_on(p) && n < batch->copy_count; n++) {
		struct petal_message *old = &batch->old[n];
		unsigned i = old->queue - 1;
		uint64_t ns;

		if ((old->index & PETAL_HISTORY_COPY) != 0)
			continue;
		if (old->lease == 0)
			ns = date_aside(
				p, &p->queues.aside[i].messages[old->ordinal]);
		else
			ns = date_in_slot(p, i, old->ordinal,
					  petal_pack_message(old->lsn,
							     old->index));
		if (ns != 0)
			old->lease = (ns & ~PRIMARY_DATE_BITS) |
				     (old->lease != 0 ? PRIMARY_DATE_SLOT : 0) |
				     PRIMARY_DATE_TAG;
	}
}

void primary_memo_lifted(struct petal_primary *p, unsigned i, uint64_t ordinal,
			 struct petal_aside_message *message)
{
	message->ready_ns = date_in_slot(
		p, i, ordinal,
		petal_pack_message(message->item.lsn, message->item.index));
	message->lacks_memo =
		message->history.deliveries > 0 &&
		slot_of(p, i, ordinal)->noted !=
			hash_of(&message->item, &message->history);
	if (!message->lacks_memo)
		return;
	p->queues.memos.lifted |= UINT32_C(1) << i;
	p->queues.memos.wants_look = true;
}

uint64_t primary_waited_in_slot_ns(const struct petal_primary *p, unsigned i,
				   uint64_t ordinal, uint64_t now_ns)
{
	const struct petal_primary_slot *slot = slot_of(p, i, ordinal);
	struct petal_queue_found found;

	if (petal_queue_look(&p->log->queues[i], ordinal, &found) != 0 ||
	    (found.item.lsn >= p->first_lsn &&
	     slot->dated !=
		     petal_pack_message(found.item.lsn, found.item.index)) ||
	    slot->ready_ns > (int64_t)now_ns)
		return 0;
	return now_ns - (uint64_t)slot->ready_ns;
}

uint64_t primary_waited_aside_ns(const struct petal_primary *p, unsigned i,
				 uint32_t place, uint64_t now_ns)
{
	const struct petal_aside_message *m =
		&p->queues.aside[i].messages[place];
	uint64_t ns = date_aside(p, m), clock_ns = ring_ns(p, (int64_t)now_ns);

	return ns == 0 || m->history.holder != 0 ? 0
						 : clock_ns - MIN(ns, clock_ns);
}

/* The content of a memo. */

struct petal_memo_head primary_memo_head(const struct petal_primary *p)
{
	const struct petal_primary_memos *memos = &p->queues.memos;

	return (struct petal_memo_head){
		.magic = PETAL_MEMO_MAGIC,
		.clock_ns = ring_ns(p, (int64_t)memos->now_ns),
		.day_ns = memos->now_ns + (uint64_t)memos->day_ns,
	};
}

static void add_tries(const struct petal_primary *p, struct petal_memo *memo,
		      unsigned i, const struct petal_queue_item *item,
		      uint64_t due_ns,
		      const struct petal_queue_history *history)
{
	uint64_t now_ns = p->queues.memos.now_ns;

	/* A past time says since when the message is ready. It may lie before the ring's clock. */
	if (due_ns > now_ns)
		due_ns = petal_clock_after_ns(memo->head.clock_ns,
					      due_ns - now_ns);
	else
		due_ns =
			primary_moment(p->queues.memos.clock.offset_ns, due_ns);
	memo->tries[memo->head.tries_count++] = (struct petal_memo_tries){
		item->lsn, item->index, i + 1, due_ns, *history,
	};
	if (history->holder != 0)
		memo->secret = p->queues.memos.secret;
}

/* In a memo, the mark PETAL_ASIDE_AGAIN_NS would say that the message is ready since the boot. */
static uint64_t due_aside(const struct petal_primary *p,
			  const struct petal_aside_message *message)
{
	int64_t ns;

	if (message->terms.due_ns != PETAL_ASIDE_AGAIN_NS)
		return message->terms.due_ns;
	ns = message->ready_ns != 0 ? local_ns(p, message->ready_ns)
				    : primary_accepted_ns(p, message->item.lsn);
	return (uint64_t)MAX(MIN(ns, (int64_t)p->queues.memos.now_ns), 1);
}

static void add_copy(const struct petal_primary *p, struct petal_memo *memo,
		     const struct petal_message *old)
{
	const struct petal_queue_item item = { .lsn = old->lsn,
					       .index = old->index };
	unsigned i = old->queue - 1;
	struct petal_queue_history history = { 0 };
	uint64_t due_ns = 0;

	if ((old->index & PETAL_HISTORY_COPY) != 0)
		return;
	if (primary_copy_is_aside(old->lease)) {
		history = p->queues.aside[i].messages[old->ordinal].history;
		due_ns = due_aside(p,
				   &p->queues.aside[i].messages[old->ordinal]);
	} else {
		tries_of(p, i, old->ordinal, &history, &due_ns);
	}
	if (history.deliveries > 0)
		add_tries(p, memo, i, &item, due_ns, &history);
}

/*
 * Adds a copy to the last date if they differ by little, because copies must not
 * take more room than the first records did (fabric/log/backpressure.h).
 * @first_ns: when the first copy of the last date was accepted
 */
static void date_copy(const struct petal_primary *p, struct petal_memo *memo,
		      uint64_t lsn, uint64_t *first_ns)
{
	uint64_t ns = ring_ns(p, primary_accepted_ns(p, lsn));
	uint64_t stamp = petal_primary_stamp(p, lsn);
	struct petal_memo_date *date = &memo->dates[memo->head.date_count];

	if (date > memo->dates &&
	    date[-1].which % PETAL_MEMO_ONE_COPY == stamp &&
	    ns >= date[-1].accepted_ns &&
	    ns - *first_ns <=
		    AGE_LEAST_NS + (memo->head.clock_ns - ns) / AGE_PART) {
		date[-1].which += PETAL_MEMO_ONE_COPY;
		date[-1].accepted_ns = ns;
		return;
	}
	*date = (struct petal_memo_date){ PETAL_MEMO_ONE_COPY | stamp, ns };
	*first_ns = ns;
	memo->head.date_count++;
}

uint32_t primary_memo_copies(const struct petal_primary *p,
			     const struct primary_batch *batch,
			     struct petal_memo *ret_memo)
{
	uint64_t first_ns = 0;

	if (!is_on(p) || batch->copy_count == 0)
		return 0;
	ret_memo->head = primary_memo_head(p);
	ret_memo->secret.magic = 0;
	for (unsigned n = 0; n < batch->copy_count; n++) {
		date_copy(p, ret_memo, batch->old[n].lsn, &first_ns);
		add_copy(p, ret_memo, &batch->old[n]);
	}
	return petal_memo_length(ret_memo);
}

/* Records MEMO. */

static void begin_record(const struct petal_primary *p, struct petal_memo *memo)
{
	memo->head = primary_memo_head(p);
	memo->secret.magic = 0;
	memo->dates[memo->head.date_count++] = (struct petal_memo_date){
		p->accepted.lsn,
		ring_ns(p, (int64_t)p->queues.memos.accepted_ns),
	};
}

/* Publishes a memo, and begins the next one. Returns false if there is no room. */
static bool publish(struct petal_primary *p, struct petal_memo *memo)
{
	uint32_t length = PETAL_RECORD_ENVELOPE_BYTES + petal_memo_length(memo);
	/* The ring is about to grow, and its leases must go on. */
	uint64_t fill =
		p->queues.memos.wants_all &&
				(p->retention.size.is_growing ||
				 p->retention.carry.compaction.is_jammed)
			? p->log->geometry.data_bytes
			: petal_room_fill(p->log, length);
	struct petal_record_durable *record;
	struct petal_mpsc_claim claim;

	if (primary_claim(p, length, fill, &claim) != 0)
		return false;
	record = (void *)claim.record;
	petal_memo_write(record + 1, memo);
	if (primary_publish(p, &claim, PETAL_RECORD_TYPE_MEMO, length) != 0)
		return false;
	p->queues.memos.due_ns = PETAL_CLOCK_NEVER;
	p->queues.memos.count++;
	memo->head.tries_count = 0;
	return true;
}

/* The age of a retry begins at the end of its delay. */
static void date_retry(struct petal_primary_slot *slot,
		       const struct petal_queue_item *item, uint64_t due_ns,
		       const struct petal_queue_history *history)
{
	if (due_ns == 0 || due_ns > INT64_MAX || history->holder != 0)
		return;
	slot->ready_ns = (int64_t)due_ns;
	slot->dated = petal_pack_message(item->lsn, item->index);
}

static void mark_noted(struct petal_primary_slot *slot,
		       const struct petal_queue_item *item, uint64_t due_ns,
		       const struct petal_queue_history *history)
{
	slot->noted = hash_of(item, history);
	if (history->holder != 0)
		slot->noted += petal_mix(due_ns);
	date_retry(slot, item, due_ns, history);
}

int primary_accept_note(struct petal_primary *p,
			const struct petal_mpsc_view *view)
{
	struct petal_record_durable *record = (void *)view->record;
	uint32_t length = view->length - PETAL_RECORD_ENVELOPE_BYTES;
	struct petal_queue_history history;
	struct petal_queue_found found;
	struct petal_memo memo;
	unsigned count;
	uint64_t due_ns;

	if (!petal_memo_read(record + 1, length, &memo) ||
	    length != petal_lasting_note_bytes(memo.head.tries_count))
		return -EINVAL;
	count = memo.head.tries_count;
	memo.head = primary_memo_head(p);
	memo.secret.magic = 0;
	for (unsigned n = 0; n < count; n++) {
		uint64_t at = memo.tries[n].due_ns;
		uint32_t stamp = primary_silence_stamp(p, memo.tries[n].lsn);
		unsigned i = memo.tries[n].queue - 1;

		if (i >= p->log->geometry.queue_count)
			continue;
		if (memo.tries[n].index == PETAL_LASTING_TENANT) {
			p->queues.tenants.suspected[i] = stamp;
			continue;
		}
		if (!petal_queue_tries(&p->log->queues[i], at, &history,
				       &due_ns) ||
		    petal_queue_look(&p->log->queues[i], at, &found) == -ENOENT)
			continue;
		slot_of(p, i, at)->suspected = stamp;
		slot_of(p, i, at)->deliveries = history.deliveries;
		if (!tries_of(p, i, at, &history, &due_ns))
			continue;
		add_tries(p, &memo, i, &found.item, due_ns, &history);
		mark_noted(slot_of(p, i, at), &found.item, due_ns, &history);
	}
	memset(record + 1, 0, length);
	petal_memo_write(record + 1, &memo);
	record->payload_crc = petal_record_payload_crc(record, view->length);
	p->queues.memos.count++;
	return 0;
}

/* Tries that are gathered, and the marks to set when they are in the log. */
struct look {
	struct petal_memo memo;
	struct {
		uint64_t *noted; /* of a slot, or NULL */
		uint64_t hash;
		bool *lacks_memo; /* of a message aside, or NULL */
	} marks[PETAL_MEMO_ENTRIES_MAX];
};

static bool publish_look(struct petal_primary *p, struct look *look)
{
	unsigned count = look->memo.head.tries_count;

	if (count > 0 && !publish(p, &look->memo))
		return false;
	for (unsigned n = 0; n < count; n++) {
		if (look->marks[n].noted != NULL)
			*look->marks[n].noted = look->marks[n].hash;
		else
			*look->marks[n].lacks_memo = false;
	}
	return true;
}

/* Makes room for one more entry. A memo takes a small part of the ring. */
static bool make_room(struct petal_primary *p, struct look *look)
{
	return (look->memo.head.tries_count < PETAL_MEMO_ENTRIES_MAX &&
		petal_memo_bytes(&look->memo.head) <
			p->log->geometry.data_bytes / 128) ||
	       publish_look(p, look);
}

/*
 * Whether the tries of a slot belong into a memo. Most first leases end with an
 * acknowledgement, so such a lease is noted only if it lasts, or two looks find it.
 */
static bool is_news(const struct petal_primary *p,
		    struct petal_primary_slot *slot,
		    const struct petal_queue_found *found, uint64_t hash,
		    const struct petal_queue_history *history)
{
	if (slot->noted == hash)
		return false;
	if (history->deliveries > 1 || history->holder != 0 ||
	    petal_queue_lease_owner(&found->lease) == 0 ||
	    p->queues.memos.wants_all || slot->noted == ~hash)
		return true;
	slot->noted = ~hash;
	return false;
}

static bool look_at_slots(struct petal_primary *p, unsigned i,
			  struct look *look)
{
	const struct petal_queue *table = &p->log->queues[i];
	uint64_t end = petal_queue_end(table), due_ns, hash;
	struct petal_queue_history history;
	struct petal_queue_found found;

	for (uint64_t at = end - petal_queue_used(table); at < end; at++) {
		struct petal_primary_slot *slot = slot_of(p, i, at);

		if (!tries_of(p, i, at, &history, &due_ns) ||
		    petal_queue_look(table, at, &found) == -ENOENT)
			continue;
		if (slot->generation != generation_of(found.lease.word)) {
			slot->generation = generation_of(found.lease.word);
			slot->leased_ns = p->queues.memos.now_ns;
		}
		hash = hash_of(&found.item, &history);
		if (history.holder != 0)
			hash += petal_mix(due_ns);
		if (!is_news(p, slot, &found, hash, &history))
			continue;
		if (!make_room(p, look))
			return false;
		date_retry(slot, &found.item, due_ns, &history);
		look->marks[look->memo.head.tries_count].noted = &slot->noted;
		look->marks[look->memo.head.tries_count].hash = hash;
		add_tries(p, &look->memo, i, &found.item, due_ns, &history);
	}
	return true;
}

static bool look_aside(struct petal_primary *p, unsigned i, struct look *look)
{
	for (uint32_t place = 0; place < p->queues.aside[i].end; place++) {
		struct petal_aside_message *message =
			&p->queues.aside[i].messages[place];

		if (!message->lacks_memo)
			continue;
		if (!make_room(p, look))
			return false;
		look->marks[look->memo.head.tries_count].noted = NULL;
		look->marks[look->memo.head.tries_count].lacks_memo =
			&message->lacks_memo;
		add_tries(p, &look->memo, i, &message->item,
			  due_aside(p, message), &message->history);
	}
	return true;
}

/* Writes the tries that have changed. Without room, a later look goes on. */
static void look_at_tries(struct petal_primary *p)
{
	struct look look;
	bool fits = true;

	begin_record(p, &look.memo);
	for (unsigned i = 0; fits && i < p->log->geometry.queue_count; i++)
		fits = look_at_slots(p, i, &look) &&
		       ((p->queues.memos.lifted >> i & 1) == 0 ||
			look_aside(p, i, &look));
	if (fits && publish_look(p, &look))
		p->queues.memos.lifted = 0;
	p->queues.memos.wants_look = false;
	p->queues.memos.expired_ns = p->queues.expired_ns;
}

/* When to write. */

static bool any_waits(const struct petal_primary *p)
{
	return primary_held_pos(p) != UINT64_MAX || p->queues.late != 0 ||
	       primary_states_expire(p);
}

static bool any_id_ages(const struct petal_primary *p)
{
	return p->port.known_ns != 0 && p->retention.ids.pos != UINT64_MAX;
}

static void write_by(struct petal_primary *p, uint64_t due_ns)
{
	if (due_ns < p->queues.memos.due_ns)
		p->queues.memos.due_ns = due_ns;
}

static uint64_t age_pause_ns(const struct petal_primary *p)
{
	const struct petal_record_durable *oldest =
		(void *)petal_log_at(p->log, p->trim_pos);
	int64_t pause_ns = ((int64_t)p->queues.memos.now_ns -
			    primary_accepted_ns(p, oldest->lsn)) /
			   AGE_PART;

	if (pause_ns < (int64_t)AGE_LEAST_NS || p->port.known_ns != 0 ||
	    p->retention.history != NULL)
		return AGE_LEAST_NS;
	return pause_ns > (int64_t)AGE_MOST_NS ? AGE_MOST_NS
					       : (uint64_t)pause_ns;
}

void primary_memo_puts(struct petal_primary *p)
{
	struct petal_primary_memos *memos = &p->queues.memos;

	if (!is_on(p) || memos->work_pos == memos->seen_pos)
		return;
	memos->seen_pos = memos->work_pos;
	memos->accepted_ns = memos->has_timed ? read_clock(p) : memos->now_ns;
	if (memos->has_timed)
		write_by(p, memos->timed_ns);
	else if (memos->due_ns == PETAL_CLOCK_NEVER)
		write_by(p, memos->now_ns + age_pause_ns(p));
	memos->has_timed = false;
}

/* Returns a bit for each member that has caught up. */
static unsigned caught_up(const struct petal_primary *p)
{
	unsigned members = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (p->replication.members[i].attached &&
		    p->replication.members[i].whole &&
		    p->replication.members[i].memory_pos >=
			    p->replication.members[i].joined_pos)
			members |= 1u << i;
	}
	return members;
}

/*
 * A member that has caught up may have got the memos of this epoch late. So it
 * learns the ring's clock from a new one.
 */
static void note_members(struct petal_primary *p)
{
	unsigned members = caught_up(p);

	if ((members & ~p->queues.memos.members) != 0 &&
	    p->queues.memos.count > 0)
		write_by(p, 0);
	p->queues.memos.members = members;
}

static void note_day(struct petal_primary *p)
{
	int64_t day_ns = p->port.day(p->port.self).late_ns;

	if (llabs(day_ns - p->queues.memos.day_ns) < JUMP_NS)
		return;
	p->queues.memos.day_ns = day_ns;
	write_by(p, 0);
}

/*
 * Whether tries may have changed. Takers count them on a cache line that the
 * primary must not read in each step. So it looks when it has looked at the
 * leases, and while a delay has begun since then.
 */
static bool wants_look(const struct petal_primary *p)
{
	bool wants = p->queues.memos.wants_look ||
		     p->queues.memos.expired_ns != p->queues.expired_ns;

	for (unsigned i = 0; !wants && i < p->log->geometry.queue_count; i++)
		wants = petal_queue_due_ns(&p->log->queues[i]) != UINT64_MAX;
	return wants;
}

static void write_date(struct petal_primary *p)
{
	struct petal_memo memo;

	p->queues.memos.due_ns = PETAL_CLOCK_NEVER;
	if (!any_waits(p) && !any_id_ages(p) &&
	    p->dispatched_pos >= p->queues.memos.work_pos && !skips_downtime(p))
		return;
	if (p->queues.memos.timed_ns + BURST_NS < p->queues.memos.now_ns)
		p->queues.memos.timed_ns = p->queues.memos.now_ns - BURST_NS;
	p->queues.memos.timed_ns += TIMED_NS;
	begin_record(p, &memo);
	if (!publish(p, &memo))
		p->queues.memos.due_ns = p->queues.memos.now_ns + AGE_LEAST_NS;
}

bool primary_memo(struct petal_primary *p)
{
	struct petal_primary_memos *memos = &p->queues.memos;
	uint64_t count = memos->count;

	if (!is_on(p) || p->is_paused)
		return false;
	primary_memo_puts(p);
	if (memos->wants_all || memos->now_ns >= memos->look_ns) {
		memos->look_ns = memos->now_ns + LOOK_NS;
		note_members(p);
		note_day(p);
		if (memos->wants_all || wants_look(p))
			look_at_tries(p);
	}
	if (memos->now_ns >= memos->due_ns ||
	    (memos->wants_all && memos->due_ns != PETAL_CLOCK_NEVER))
		write_date(p);
	memos->wants_all = false;
	return memos->count != count;
}

uint64_t primary_memo_ns(const struct petal_primary *p)
{
	const struct petal_primary_memos *memos = &p->queues.memos;

	if (!is_on(p) || p->is_paused)
		return PETAL_CLOCK_NEVER;
	if (memos->look_ns < memos->due_ns &&
	    ((memos->count > 0 &&
	      (memos->members | 1u << p->self) !=
		      (1u << PETAL_LOG_MEMBERS) - 1 &&
	      (caught_up(p) & ~memos->members) != 0) ||
	     (wants_look(p) && any_waits(p))))
		return memos->look_ns;
	return memos->due_ns;
}

void petal_primary_note_all(struct petal_primary *p)
{
	p->queues.memos.wants_all = true;
}
