/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notes each record that any primary accepts, and what a program has meant by it.
 *
 * An epoch continues the log of an earlier one from some record on, so all logs that ever existed
 * form a tree. The end of a log names its path, and so all its records.
 */
#include "tests/sim/private.h"

#include "fabric/log/txn.h"

/* A ring of 64 KiB keeps the ids of its last 6080 bytes. A record and a padding may take half. */
#define NEAR_BYTES 2500u
#define MEMO_RECORDS 200u /* if so many have found room, a memo has, too */

bool sim_ledger_holds(const struct sim_ring *ring, struct sim_spot end,
		      struct sim_spot spot)
{
	while (end.epoch > spot.epoch && end.epoch < ring->epochs.count)
		end = ring->epochs.at[end.epoch].base;
	return spot.lsn == 0 ||
	       (end.epoch == spot.epoch && end.lsn >= spot.lsn);
}

static struct sim_deed *find_deed(const struct sim_ring *ring, uint64_t session,
				  uint64_t sequence)
{
	size_t i = ring->openings.count;

	while (i > 0 && ring->openings.at[i - 1].session != session)
		i--;
	SIM_EXPECT(ring->sim,
		   i > 0 && sequence - 1 < ring->openings.at[i - 1].deeds.count,
		   "r%u accepts a record that nobody has published",
		   ring->index);
	return &ring->openings.at[i - 1].deeds.at[sequence - 1];
}

bool sim_ledger_has(const struct sim_ring *ring, uint32_t epoch,
		    uint64_t session, uint64_t sequence)
{
	struct sim_spot spot = find_deed(ring, session, sequence)->spot;

	return spot.lsn != 0 &&
	       sim_ledger_holds(ring, (struct sim_spot){ epoch, UINT64_MAX },
				spot);
}

static struct sim_deed accept_deed(const struct sim_ring *ring,
				   const struct petal_record_durable *record)
{
	struct sim_deed *deed;

	/* Real clients have a checker of their own. */
	if (record->session == 0 || ring->sim->options.service != NULL ||
	    record->record.type == PETAL_RECORD_TYPE_PADDING)
		return (struct sim_deed){ 0 };
	deed = find_deed(ring, record->session, record->sequence);
	deed->spot = (struct sim_spot){ record->epoch, record->lsn };
	return *deed;
}

static bool is_dropped(const struct petal_record_durable *record)
{
	struct petal_txn txn;

	return record->record.type == PETAL_RECORD_TYPE_TXN &&
	       petal_txn_check(record + 1,
			       record->record.length -
				       PETAL_RECORD_ENVELOPE_BYTES,
			       PETAL_LOG_QUEUES_MAX, &txn) == 0 &&
	       txn.put_count == 1 && txn.puts[0].is_dropped;
}

static void note_deed(struct sim_ring *ring, const struct sim_deed *deed,
		      uint32_t number, struct sim_spot spot, uint64_t end_pos)
{
	struct sim_message *message = &ring->messages.at[number];
	struct sim_spot *last = &message->spots[deed->queue];
	bool is_again = last->lsn != 0 && sim_ledger_holds(ring, spot, *last);

	if (deed->is_repeated) {
		SIM_EXPECT(ring->sim,
			   !is_again || ring->is_tight ||
				   ring->cold_epoch > last->epoch ||
				   end_pos > message->end_pos + NEAR_BYTES,
			   "r%u has forgotten the id of message %u",
			   ring->index, number);
		message->is_doubled = true;
	}
	SIM_EXPECT(ring->sim, !is_again || message->is_doubled,
		   "%s: r%u has two records that %s message %u",
		   deed->queue == 0 ? "I13" : "I14", ring->index,
		   deed->queue == 0 ? "put" : "acknowledge", number);
	*last = spot;
	if (deed->queue == 0) {
		message->end_pos = end_pos;
		ring->last_put = number;
	}
}

/*
 * A delay survives the epoch only if a memo follows its message: see fabric/log/delivery_state.h.
 */
static void note_delay(struct sim_ring *ring, struct sim_epoch *epoch,
		       const struct petal_record_durable *record,
		       const struct sim_deed *deed)
{
	uint64_t now_ns = sim_now_ns(ring->sim);
	uint64_t delay_ns =
		deed->queue == 0 && deed->numbers[0] != 0
			? sim_message_delay_ns(ring, deed->numbers[0], SIM_WORK)
			: 0;

	if (record->record.type == PETAL_RECORD_TYPE_MEMO)
		epoch->delayed_ns = 0;
	SIM_EXPECT(ring->sim,
		   epoch->delayed_ns == 0 ||
			   now_ns < epoch->delayed_ns + PETAL_S(1) ||
			   record->lsn < epoch->delayed_lsn + MEMO_RECORDS,
		   "r%u writes no memo for the delay of lsn %" PRIu64,
		   ring->index, epoch->delayed_lsn);
	SIM_EXPECT(ring->sim,
		   delay_ns == 0 ||
			   epoch->slot->primary.queues.memos.accepted_ns >=
				   deed->published_ns +
					   sim_node_of(epoch->slot->daemon)
						   ->clock_ns,
		   "r%u dates the delay of lsn %" PRIu64 " before its put",
		   ring->index, record->lsn);
	if (epoch->delayed_ns == 0 && delay_ns > PETAL_S(3)) {
		epoch->delayed_ns = now_ns;
		epoch->delayed_lsn = record->lsn;
	}
}

static bool is_noted(const struct sim_ring *ring, struct sim_spot spot)
{
	return spot.epoch < ring->epochs.count &&
	       spot.lsn <= ring->epochs.at[spot.epoch].base.lsn +
				   ring->epochs.at[spot.epoch].records.count;
}

struct sim_epoch *sim_ledger_note(struct sim_ring *ring,
				  const struct daemon_ring *slot)
{
	struct sim_epoch *epoch;
	uint64_t pos;

	while (ring->epochs.count <= slot->config.epoch)
		SIM_PUSH(ring->epochs)->is_known = false;
	epoch = &ring->epochs.at[slot->config.epoch];
	SIM_EXPECT(ring->sim, !epoch->is_known || epoch->slot == slot,
		   "I2: epoch %u of r%u has two primaries", slot->config.epoch,
		   ring->index);
	epoch->is_known = true;
	epoch->slot = slot;
	epoch->base = (struct sim_spot){ slot->sealed.epoch, slot->sealed.lsn };
	if (slot->config.is_restoring && !is_noted(ring, epoch->base))
		sim_shards_inherit(ring, slot);
	SIM_EXPECT(
		ring->sim, is_noted(ring, epoch->base),
		"epoch %u of r%u begins with a record that no primary has accepted",
		slot->config.epoch, ring->index);
	pos = epoch->records.count == 0
		      ? slot->sealed.pos
		      : epoch->records.at[epoch->records.count - 1].end_pos;
	while (pos < slot->primary.accepted.pos) {
		const struct petal_record_durable *record =
			(void *)petal_log_at(&slot->log, pos);
		struct sim_record *noted = SIM_PUSH(epoch->records);
		struct sim_spot spot = { record->epoch, record->lsn };

		SIM_EXPECT(ring->sim,
			   spot.epoch == slot->config.epoch &&
				   spot.lsn == epoch->base.lsn +
						       epoch->records.count,
			   "I3: the records of r%u are not numbered in order",
			   ring->index);
		pos += petal_record_extent(record->record.length);
		noted->end_pos = pos;
		noted->stamp =
			petal_stamps_make(slot->primary.queues.split.cut.origin,
					  record->epoch, record->flags);
		sim_packs_note(ring, slot, record);
		noted->deed = accept_deed(ring, record);
		if (noted->deed.queue == 0 && is_dropped(record))
			noted->deed = (struct sim_deed){ 0 };
		note_delay(ring, epoch, record, &noted->deed);
		for (unsigned i = 0; i < 2 && noted->deed.numbers[i] != 0; i++)
			note_deed(ring, &noted->deed, noted->deed.numbers[i],
				  spot, pos);
	}
	return epoch;
}

struct sim_tally *sim_ledger_count(const struct sim_ring *ring,
				   struct sim_spot end)
{
	struct sim_tally *tallies =
		calloc(ring->messages.count, sizeof(*tallies));
	const struct sim_epoch *epoch;

	if (tallies == NULL)
		abort();
	for (; end.epoch != 0; end = epoch->base) {
		epoch = &ring->epochs.at[end.epoch];
		for (uint64_t lsn = epoch->base.lsn; lsn < end.lsn; lsn++) {
			const struct sim_deed *deed =
				&epoch->records.at[lsn - epoch->base.lsn].deed;

			for (unsigned i = 0; i < 2; i++) {
				struct sim_tally *tally =
					&tallies[deed->numbers[i]];

				tally->counts[deed->queue]++;
				tally->places[deed->queue] = 2 * lsn + i;
			}
		}
	}
	return tallies;
}

/* A member may trim what its primary has seen to be done, and a loss may take the proof. */
static void audit_queue(struct sim_ring *ring, uint32_t number, uint32_t queue,
			unsigned given, unsigned done)
{
	SIM_EXPECT(
		ring->sim,
		done == given || (done < given &&
				  (ring->loss_epoch != 0 ||
				   sim_message_expires(ring, number, queue))),
		"queue %u of r%u got message %u %u times, and finished it %u "
		"times",
		queue, ring->index, number, given, done);
}

struct keyed {
	uint64_t key, put_place, done_place;
	uint32_t number;
};

static int compare_keyed(const void *a, const void *b)
{
	const struct keyed *x = a, *y = b;

	if (x->key != y->key)
		return x->key < y->key ? -1 : 1;
	return (x->put_place > y->put_place) - (x->put_place < y->put_place);
}

/* "done" hands out messages with one key in the order in which workers have put them. */
static void audit_order(struct sim_ring *ring, const struct sim_tally *tallies)
{
	struct keyed *list = calloc(ring->messages.count, sizeof(*list));
	size_t count = 0;

	if (list == NULL)
		abort();
	for (uint32_t n = 1; n < ring->messages.count; n++) {
		if (sim_message_key(ring, n) != 0 &&
		    tallies[n].counts[SIM_DONE] == 1 &&
		    !ring->messages.at[n].is_doubled)
			list[count++] =
				(struct keyed){ sim_message_key(ring, n),
						tallies[n].places[SIM_WORK],
						tallies[n].places[SIM_DONE],
						n };
	}
	qsort(list, count, sizeof(*list), compare_keyed);
	for (size_t n = 1; n < count; n++)
		SIM_EXPECT(
			ring->sim,
			list[n - 1].key != list[n].key ||
				list[n - 1].done_place < list[n].done_place,
			"messages %u and %u of r%u have one key, and overtake "
			"each other",
			list[n - 1].number, list[n].number, ring->index);
	free(list);
}

unsigned sim_ledger_audit(struct sim_ring *ring)
{
	const struct sim_epoch *epoch = &ring->epochs.at[ring->epoch];
	struct sim_tally *tallies = sim_ledger_count(
		ring,
		(struct sim_spot){ ring->epoch,
				   epoch->base.lsn + epoch->records.count });
	unsigned total = 0;

	for (uint32_t n = 1; n < ring->messages.count; n++) {
		const struct sim_message *message = &ring->messages.at[n];
		const uint8_t *counts = tallies[n].counts;

		SIM_EXPECT(ring->sim, counts[0] <= 1 || message->is_doubled,
			   "I13: r%u has message %u twice", ring->index, n);
		SIM_EXPECT(ring->sim,
			   counts[0] > 0 || !message->is_answered ||
				   ring->loss_epoch != 0,
			   "I5: r%u has lost message %u", ring->index, n);
		audit_queue(ring, n, SIM_WORK, counts[0], counts[SIM_WORK]);
		audit_queue(ring, n, SIM_DONE, counts[SIM_WORK],
			    counts[SIM_DONE]);
		if (ring->shape.is_followed)
			audit_queue(ring, n, SIM_COPY, counts[0],
				    counts[SIM_COPY]);
		total += counts[0] > 0;
	}
	audit_order(ring, tallies);
	free(tallies);
	return total;
}

void sim_ledger_close(struct sim_ring *ring)
{
	for (size_t i = 0; i < ring->openings.count; i++)
		free(ring->openings.at[i].deeds.at);
	for (size_t i = 0; i < ring->epochs.count; i++)
		free(ring->epochs.at[i].records.at);
	free(ring->openings.at);
	free(ring->epochs.at);
	free(ring->notes.at);
	for (size_t i = 0; i < ring->written.count; i++)
		petal_pack_close(ring->written.at[i].pack);
	free(ring->written.at);
	free(ring->messages.at);
}
