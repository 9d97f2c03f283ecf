/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies ids to the end of the log, so that their records can be freed, and
 * reads these copies in the next epoch: see fabric/protocol/queues/dedup_ids.h.
 */
#include "fabric/protocol/queues/private.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "shm/error.h"

#define COPY_BYTES_MAX (32u << 10)
/* If a producer has waited for this time, the ids give way to its record. */
#define STUCK_NS PETAL_S(1)
/* The number of a queue's first id in the kept log. Copies may have earlier ones. */
#define FIRST_NUMBER (UINT64_C(1) << 32)

/* When to copy. */

static uint64_t id_bytes(const struct petal_primary *p)
{
	uint64_t count = 0;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++)
		count += p->retention.known[i] == NULL
				 ? 0
				 : p->retention.known[i]->seen.known;
	return count * sizeof(uint64_t);
}

static uint64_t ring_bytes(const struct petal_primary *p)
{
	return p->retention.shrink.bytes != 0 ? p->retention.shrink.bytes
					      : p->log->geometry.data_bytes;
}

/* Digests give way before any id does. A ring that sizes itself has room for them (size.c). */
static bool copies_digests(const struct petal_primary *p)
{
	return !p->port.ignores_content && id_bytes(p) <= ring_bytes(p) / 32;
}

/* Forgets the oldest ids of the fullest queues, until the others fit into @bytes. */
static bool forget_down(struct petal_primary *p, uint64_t bytes)
{
	uint64_t all = id_bytes(p);

	for (uint64_t left = all; left > bytes; left -= sizeof(uint64_t)) {
		struct petal_known *fullest = NULL;

		for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
			if (p->retention.known[i] != NULL &&
			    (fullest == NULL ||
			     p->retention.known[i]->seen.known >
				     fullest->seen.known))
				fullest = p->retention.known[i];
		}
		if (fullest != NULL)
			petal_known_forget(fullest);
	}
	return all > bytes;
}

/* Whether a producer finds no room, although all that could be freed is free. */
static bool is_stuck(const struct petal_primary *p, uint64_t now_ns)
{
	return p->retention.carry.is_wanted &&
	       p->retention.carry.trim_pos == p->trim_pos &&
	       now_ns >= p->retention.carry.trim_ns + STUCK_NS &&
	       p->trim_pos - p->head.pos < p->log->geometry.data_bytes / 32;
}

/*
 * Whether the oldest ids are worth a copy. A log that has only copies becomes
 * no shorter, but a taker or an expired message gets room only when its message
 * is the oldest.
 */
static bool is_due(const struct petal_primary *p)
{
	uint64_t span = p->accepted.pos - p->trim_pos;
	uint64_t bytes = id_bytes(p) << copies_digests(p);

	if (p->trim_pos < p->retention.carry.compaction.end_pos)
		return true;
	if (p->queues.turn.lsn == 0 && !p->queues.lapse.had_no_room &&
	    p->trim_pos >= p->retention.carry.work_pos)
		return false;
	return petal_carry_is_short(ring_bytes(p), span) ||
	       span > primary_waiting_bytes(p) + bytes + bytes / 2 +
			       ring_bytes(p) / 128;
}

/* The records. */

/* Copies the ids of a queue that keep the log, and some that follow them. */
static int copy(struct petal_primary *p, unsigned i)
{
	struct petal_known *known = p->retention.known[i];
	const bool has_digests = copies_digests(p);
	uint64_t most = ring_bytes(p) / 64;
	const struct petal_memo_head head = primary_memo_head(p);
	const struct petal_known_range range = petal_known_oldest(
		known, (most < COPY_BYTES_MAX ? most : COPY_BYTES_MAX) /
			       (has_digests ? 16 : 8));
	const struct petal_known_copy about = {
		.magic = PETAL_KNOWN_MAGIC,
		.queue = i + 1,
		.back = (uint32_t)range.from,
		.words = petal_known_write(known, range, head.clock_ns, NULL),
	};
	uint32_t digest_words =
		has_digests ? 1 + (uint32_t)(range.to - range.from) : 0;
	uint32_t length = PETAL_RECORD_ENVELOPE_BYTES + sizeof(head) +
			  sizeof(about) + (about.words + digest_words) * 8;
	struct petal_mpsc_claim claim;
	uint8_t *to;
	int err = primary_claim(p, length, p->log->geometry.data_bytes, &claim);

	if (err != 0)
		return err;
	to = (uint8_t *)claim.record + PETAL_RECORD_DURABLE_BYTES;
	to = mempcpy(to, &head, sizeof(head));
	to = mempcpy(to, &about, sizeof(about));
	petal_known_write(known, range, head.clock_ns, to);
	if (has_digests)
		petal_known_write_digests(known, range,
					  to + (size_t)about.words * 8);
	/* Nothing is trimmed until the members have this record: see primary/compaction.h. */
	p->retention.carry.end_pos = claim.end;
	err = primary_publish(p, &claim, PETAL_RECORD_TYPE_MEMO, length);
	if (err != 0)
		return err;
	petal_known_copied(known, range, p->accepted.pos);
	return 0;
}

/* Returns whether there is more to do at once. */
static bool copy_oldest(struct petal_primary *p)
{
	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		if (p->retention.known[i] == NULL ||
		    petal_known_trim(p->retention.known[i], 0) > p->trim_pos)
			continue;
		if (copy(p, i) == 0)
			return true;
		/* No release will make room, so these ids must go. */
		if (p->trim_pos - p->head.pos >=
		    p->log->geometry.data_bytes / 64)
			return false;
		petal_known_trim(p->retention.known[i], p->trim_pos + 1);
		return true;
	}
	return true;
}

bool primary_carry_ids(struct petal_primary *p, uint64_t now_ns)
{
	uint64_t budget;
	bool must;

	if (p->retention.ids.pos > p->trim_pos)
		return false;
	budget = primary_ids_span(p);
	must = p->trim_pos < p->retention.ids.clear_pos ||
	       p->trim_pos < petal_shrink_clear_pos(p);
	if ((!must && p->accepted.pos - p->trim_pos <= budget &&
	     p->retention.quota.stage < PETAL_QUOTA_CROWDED) ||
	    p->is_paused || primary_carry_is_under_way(p) ||
	    primary_held_pos(p) <= p->trim_pos ||
	    primary_all_given_pos(p) <= p->trim_pos)
		return false;
	if (!must && is_stuck(p, now_ns)) {
		bool has_forgotten = primary_waiting_bytes(p) == 0 &&
				     forget_down(p, budget / 4 * 3);

		p->retention.ids.clear_pos =
			has_forgotten ? p->accepted.pos
				      : p->retention.carry.work_pos;
		must = p->trim_pos < p->retention.ids.clear_pos;
	}
	if (!must && !is_due(p))
		return false;
	forget_down(p, ring_bytes(p) / 8);
	return copy_oldest(p);
}

/* Finds the copies of a record MEMO. Returns their words; NULL: there are none. */
static uint8_t *read_about(const struct petal_primary *p,
			   const struct petal_mpsc_view *view,
			   struct petal_memo_head *ret_head,
			   struct petal_known_copy *ret_about)
{
	uint8_t *at = (uint8_t *)view->record + PETAL_RECORD_DURABLE_BYTES;
	uint32_t length = view->length - PETAL_RECORD_ENVELOPE_BYTES;
	uint32_t before = sizeof(*ret_head) + sizeof(*ret_about);

	if (view->type != PETAL_RECORD_TYPE_MEMO || length < before)
		return NULL;
	memcpy(ret_head, at, sizeof(*ret_head));
	memcpy(ret_about, at + sizeof(*ret_head), sizeof(*ret_about));
	return petal_memo_bytes(ret_head) == sizeof(*ret_head) &&
			       ret_about->magic == PETAL_KNOWN_MAGIC &&
			       ret_about->queue - 1 <
				       p->log->geometry.queue_count &&
			       p->retention.known[ret_about->queue - 1] !=
				       NULL &&
			       ret_about->words <= (length - before) / 8
		       ? at + before
		       : NULL;
}

/* Producers may have added ids since the copy was made, so only now is "back" known. */
void primary_accept_ids(struct petal_primary *p,
			const struct petal_mpsc_view *view)
{
	struct petal_record_durable *record = (void *)view->record;
	struct petal_known_copy about;
	struct petal_memo_head head;
	uint8_t *words = read_about(p, view, &head, &about);

	if (words == NULL)
		return;
	about.back = (uint32_t)p->retention.known[about.queue - 1]->seen.added -
		     about.back;
	memcpy(words - sizeof(about), &about, sizeof(about));
	record->payload_crc = petal_record_payload_crc(record, view->length);
}

/* The next epoch. */

bool primary_has_ids(const struct petal_primary *p,
		     const struct petal_mpsc_view *view)
{
	struct petal_known_copy about;
	struct petal_memo_head head;

	return read_about(p, view, &head, &about) != NULL;
}

struct found {
	uint64_t number;
	uint64_t id;
	uint64_t pos; /* of the last record that has it */
	uint64_t ns;  /* UINT64_MAX: no memo says when it was accepted */
	uint64_t digest;
};

/* The newest ids of a queue. Number n is at n % count. */
struct finds {
	struct found *at;
	uint32_t count;
	uint64_t end;
};

static void enter(struct finds *finds, struct found found)
{
	struct found *place = &finds->at[found.number % finds->count];

	if (place->number == found.number && place->ns < found.ns)
		found.ns = place->ns;
	if (place->number == found.number && found.digest == 0)
		found.digest = place->digest;
	if (place->number <= found.number && found.number < finds->end)
		*place = found;
}

/* Whether a record is for an earlier queue with this number: see lifecycle.h. */
static bool is_inherited(const struct petal_primary *p,
			 const struct petal_mpsc_view *view, uint32_t queue)
{
	const struct petal_record_durable *record = (void *)view->record;

	return record->lsn <= p->queues.lifecycle.at[queue - 1].since_lsn;
}

static int find_in_txn(const struct petal_primary *p,
		       const struct petal_mpsc_view *view, struct finds *finds)
{
	const struct petal_record_durable *record = (void *)view->record;
	uint64_t ns = UINT64_MAX;
	struct petal_txn txn;

	if (primary_read_txn(p, view, &txn) < 0)
		return -PETAL_ECORRUPT;
	petal_past_accepted(&p->queues.past, record->lsn, &ns);
	for (unsigned n = 0; n < txn.put_count; n++) {
		struct finds *its = &finds[txn.puts[n].queue - 1];

		if (its->at != NULL && txn.puts[n].id != 0 &&
		    !txn.puts[n].is_dropped &&
		    !is_inherited(p, view, txn.puts[n].queue))
			enter(its,
			      (struct found){
				      its->end++, txn.puts[n].id, view->pos, ns,
				      primary_digest(p, view, &txn, n) });
	}
	return 0;
}

/* Returns the number of digests behind the words of a copy, which end at @at. */
static uint32_t count_digests(const struct petal_mpsc_view *view,
			      const uint8_t *at)
{
	size_t left = (size_t)(primary_payload((void *)view->record) +
			       view->length - PETAL_RECORD_ENVELOPE_BYTES - at);
	struct petal_known_digests head;

	if (left < sizeof(head))
		return 0;
	memcpy(&head, at, sizeof(head));
	return head.magic == PETAL_KNOWN_DIGESTS_MAGIC && head.count < left / 8
		       ? head.count
		       : 0;
}

static void find_in_memo(const struct petal_primary *p,
			 const struct petal_mpsc_view *view,
			 struct finds *finds)
{
	struct petal_known_run run = { 0 };
	struct found found = { .pos = view->pos };
	struct petal_known_copy about;
	struct petal_memo_head head;
	const uint8_t *words = read_about(p, view, &head, &about), *digests;
	uint32_t digest_count;

	if (words == NULL || finds[about.queue - 1].at == NULL ||
	    is_inherited(p, view, about.queue))
		return;
	digests = words + (size_t)about.words * 8;
	digest_count = count_digests(view, digests);
	finds += about.queue - 1;
	found.number = finds->end - about.back;
	for (uint32_t n = 0; n < about.words; n++, words += 8) {
		if (run.count == 0) {
			memcpy(&run, words, sizeof(run));
			found.ns =
				PETAL_MS(run.age_ms) < head.clock_ns
					? head.clock_ns - PETAL_MS(run.age_ms)
					: 0;
			continue;
		}
		memcpy(&found.id, words, sizeof(found.id));
		found.digest = 0;
		if (digest_count > 0) {
			digests += 8;
			memcpy(&found.digest, digests, sizeof(found.digest));
			digest_count--;
		}
		enter(finds, found);
		found.number++;
		run.count--;
	}
}

/* Fills a table anew, from the last gap on. The ids before a gap had been forgotten. */
static void refill(struct petal_known *known, const struct finds *finds)
{
	uint64_t number = finds->end;

	while (finds->at[(number - 1) % finds->count].number == number - 1)
		number--;
	petal_known_clear(known);
	for (; number < finds->end; number++) {
		const struct found *found = &finds->at[number % finds->count];

		known->now_ns = found->ns;
		petal_known_recall(known, found->id, found->pos);
		petal_known_set_digest(known, found->digest);
	}
	petal_known_recalled(known);
}

int primary_recall_known(struct petal_primary *p, uint64_t from_pos,
			 uint64_t to_pos)
{
	struct finds finds[PETAL_LOG_QUEUES_MAX] = { 0 };
	unsigned count = p->log->geometry.queue_count;
	struct petal_mpsc_view view;
	int err = 0;

	for (unsigned i = 0; i < count; i++) {
		if (p->retention.known[i] == NULL)
			continue;
		finds[i].count = p->retention.known[i]->seen.count;
		finds[i].end = FIRST_NUMBER;
		finds[i].at = calloc(finds[i].count, sizeof(*finds[i].at));
		if (finds[i].at == NULL)
			err = -ENOMEM;
	}
	for (view.end = from_pos; err == 0 && view.end < to_pos;) {
		if (petal_mpsc_peek(&p->log->ring, view.end, &view) != 0)
			err = -PETAL_ECORRUPT;
		else if (view.type == PETAL_RECORD_TYPE_TXN)
			err = find_in_txn(p, &view, finds);
		else
			find_in_memo(p, &view, finds);
	}
	for (unsigned i = 0; i < count; i++) {
		if (err == 0 && finds[i].at != NULL)
			refill(p->retention.known[i], &finds[i]);
		free(finds[i].at);
	}
	return err;
}
