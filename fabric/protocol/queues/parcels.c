/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Drops the messages of a parcel that this shard has got before (fabric/log/outbox.h). As for
 * known ids, the decision is written into the record, so no later reader of the log decides again.
 */
#include "fabric/log/outbox.h"
#include "fabric/protocol/queues/private.h"
#include "fabric/log/states.h"
#include "shm/error.h"

struct parcel {
	struct petal_primary *primary;
	const struct petal_mpsc_view *view;
	struct petal_txn *txn;
	uint64_t seen;  /* a bit for each lane that has had its mark */
	uint32_t count; /* of the messages so far */
};

static struct petal_outbox_position position_at(const struct parcel *parcel,
						unsigned put, uint32_t i)
{
	struct petal_outbox_position position;

	memcpy(&position,
	       primary_payload((void *)parcel->view->record) +
		       parcel->txn->puts[put].offset + i * sizeof(position),
	       sizeof(position));
	return position;
}

static void drop(const struct parcel *parcel, unsigned put)
{
	primary_drop_puts(parcel->view, parcel->txn, put, 1);
}

/* A missing mark is below all positions. */
static int read_mark(const struct parcel *parcel, uint64_t key,
		     struct petal_outbox_position *ret_mark)
{
	struct petal_primary *p = parcel->primary;
	const struct petal_states states = petal_states_of(p->log);
	struct petal_state state;
	uint64_t slot;
	int err = petal_states_find(&states, p->queues.shard.outbox, key, &slot,
				    &state);

	*ret_mark = (struct petal_outbox_position){ 0 };
	if (err == -ENOENT)
		return 0;
	if (err == 0 && state.length == sizeof(*ret_mark) &&
	    petal_states_copy(p->log, &state, ret_mark) == 0)
		return 0;
	p->damaged = true;
	return -PETAL_ECORRUPT;
}

/* Judges the mark at *@put and its messages, and moves *@put behind them. */
static int sift_lane(struct parcel *parcel, unsigned *put)
{
	const struct petal_shard *shard = &parcel->primary->queues.shard;
	const struct petal_txn *txn = parcel->txn;
	const unsigned first = *put;
	const uint64_t key = txn->puts[first].terms.key;
	const unsigned lane = key % PETAL_LANES;
	struct petal_outbox_position mark, last = { 0 };
	int err;

	if (txn->puts[first].state != PETAL_TXN_SETS ||
	    txn->puts[first].queue != shard->outbox ||
	    txn->puts[first].length != sizeof(mark) ||
	    txn->puts[first].expires_ns != 0 || !petal_outbox_is_mark(key) ||
	    (parcel->seen >> lane & 1) != 0)
		return -EINVAL;
	if (!petal_lanes_have(shard->lanes, lane))
		return PETAL_LANES_MOVED;
	parcel->seen |= UINT64_C(1) << lane;
	err = read_mark(parcel, key, &mark);
	if (err < 0)
		return err;
	while (++*put < txn->put_count && txn->puts[*put].state == 0) {
		struct petal_outbox_position position;

		if (txn->puts[*put].queue == shard->outbox ||
		    (parcel->count + 1) * sizeof(mark) > txn->puts[0].length)
			return -EINVAL;
		position = position_at(parcel, 0, parcel->count++);
		if (!petal_outbox_is_after(position, last))
			return -EINVAL;
		last = position;
		if (!petal_outbox_is_after(position, mark))
			drop(parcel, *put);
	}
	if (petal_outbox_is_after(position_at(parcel, first, 0), last) ||
	    petal_outbox_is_after(last, position_at(parcel, first, 0)))
		return -EINVAL;
	if (!petal_outbox_is_after(last, mark))
		drop(parcel, first);
	return 0;
}

int primary_sift_parcel(struct petal_primary *p,
			const struct petal_mpsc_view *view,
			struct petal_txn *txn)
{
	struct parcel parcel = { .primary = p, .view = view, .txn = txn };
	int err = 0;

	if (txn->put_count == 0 || txn->puts[0].state == 0 ||
	    txn->puts[0].queue != p->queues.shard.outbox)
		return 0;
	if (txn->puts[0].terms.key != PETAL_OUTBOX_MANIFEST)
		return -EINVAL;
	for (unsigned put = 1; err == 0 && put < txn->put_count;)
		err = sift_lane(&parcel, &put);
	if (err == 0)
		drop(&parcel, 0);
	return err;
}
