/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Packs the forwards of a round into few records, and waits for their levels.
 *
 * The ring accepts or refuses a record as a whole. So a record has only puts, or only
 * acknowledgements, or one call with both. If a record of several calls is refused, each of them is
 * sent again alone. The calls of a record either all have names, or none has.
 *
 * A full ring may have room only for the acknowledgement of one message
 * (fabric/log/backpressure.h). So each poll tries the held acknowledgements one by one. A held put
 * holds all later puts for its queues, and no others.
 *
 * A step orders calls, and watches their deadlines. A blocking put of one message needs neither
 * while it is the client's only call. So opening_put_at_once() checks and publishes it by the same
 * functions, but outside of the lists. It ends only a success, and leaves all else to steps.
 * Rejected: a call in the lists, because it adds two thirds to the instructions of such a put.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fabric/client/local/loan.h"
#include "fabric/client/core/map.h"
#include "fabric/client/core/removals.h"
#include "fabric/log/early.h"
#include "fabric/log/backpressure.h"
#include "fabric/log/states.h"
#include "fabric/ring/encrypted.h"
#include "fabric/ring/private.h"
#include "fabric/log/txn.h"
#include "shm/clock.h"
#include "shm/error.h"

/* After a failover, the next primary must know the outcome of each record under way. */
#define WINDOW (PETAL_SESSION_WINDOW - 8)
/* The ring keeps a record until its last message is done, so packed records stay short. */
#define PACK_BYTES (PETAL_LOG_LONG_BYTES / 2)
#define PACK_SHARE 128u
#define HELD_TRIES 64u
/* After so long, a front lets other calls pass those that wait for a high level. */
#define STUCK_NS PETAL_MS(500)
/* A refused record stays in the log as padding, so a long one waits longer for its next try. */
#define REFUSED_NS PETAL_MS(10)
#define REFUSED_BYTE_NS 64u

static_assert(PETAL_CLIENT_RECEIPTS_MAX == PETAL_TXN_ACKS_MAX &&
		      PETAL_CLIENT_OUTPUTS_MAX == PETAL_TXN_PUTS_MAX,
	      "a call is one record");

/* The parts of a record. */
struct draft {
	const struct petal_message *inputs;
	const struct petal_output *outputs;
	unsigned input_count, output_count;
	enum petal_level level;
	uint32_t flags;
	const struct petal_dedup_trailer *trailer;
};

/* The calls for one record, with the memory of its parts. */
struct pack {
	struct petal_message inputs[PETAL_TXN_ACKS_MAX];
	struct petal_output outputs[PETAL_TXN_PUTS_MAX];
	unsigned input_count, output_count, call_count;
	uint64_t bytes;
	enum petal_level level;
	uint32_t flags; /* for petal_ring_pass_with() */
	struct {
		struct petal_dedup_trailer head;
		struct petal_dedup_calls at[PETAL_DEDUP_CALLS_MAX];
	} trailer;
};

static uint32_t queues_of(const struct petal_client_call *call)
{
	uint32_t queues = 0;

	for (unsigned i = 0; i < call->output_count; i++) {
		if (call->outputs[i].queue <= PETAL_LOG_QUEUES_MAX)
			queues |= UINT32_C(1) << (call->outputs[i].queue - 1);
	}
	return queues;
}

static bool sets_states(const struct petal_client_call *call)
{
	for (unsigned i = 0; i < call->output_count; i++) {
		if ((call->outputs[i].queue & PETAL_STATE_SET) != 0)
			return true;
	}
	return false;
}

static uint64_t bytes_of(const struct petal_client_call *call)
{
	uint32_t bytes;

	return petal_txn_bytes(call->receipt_count, call->outputs,
			       call->output_count, &bytes) < 0
		       ? UINT32_MAX
		       : bytes;
}

static void refuse_length(struct opening *opening,
			  struct petal_client_call *call)
{
	const struct petal_ring *ring = &opening->ring;
	char why[240];

	snprintf(why, sizeof(why),
		 "the messages of the call are too long: the ring '%s' accepts "
		 "%u bytes at once%s",
		 ring->name, opening_length_max(opening),
		 petal_size_is_cut(&ring->log)
			 ? ", because a member's journal_bytes is below 65M"
			 : "");
	opening_end(opening, call, -EMSGSIZE, why);
}

/* A larger shard has accepted such a send, so this one grows before the courier tries again. */
static void refuse_output(struct opening *opening,
			  struct petal_client_call *call, uint32_t length)
{
	struct petal_ring *ring = &opening->ring;

	if (opening_is_parcel(opening, call)) {
		petal_size_ask(&ring->log,
			       length - petal_ring_length_max(ring));
		ring_wake_node(ring);
	}
	refuse_length(opening, call);
}

static bool is_for_state(const struct opening *opening,
			 const struct petal_output *output)
{
	return petal_output_queue(output) != output->queue ||
	       petal_states_has(&opening->ring.log, output->queue);
}

enum output_fault { NO_FAULT, NEEDS_GROWTH, NO_QUEUE, TOO_LONG, NO_IDS };

static enum output_fault fault_of(const struct opening *opening,
				  const struct petal_client_call *call,
				  const struct petal_output *output)
{
	const struct petal_ring *ring = &opening->ring;
	uint32_t queue = petal_output_queue(output);

	if (!opening_has_queue(opening, queue))
		return NO_QUEUE;
	if ((call->receipt_count == 0 || queue != output->queue) &&
	    output->length > opening->length_max &&
	    output->length > opening_length_max(opening))
		return TOO_LONG;
	if (output->id != 0 &&
	    ring->log.geometry.queues[queue - 1].known_ids == 0)
		return NO_IDS;
	return output->length > opening->length_max ? NEEDS_GROWTH : NO_FAULT;
}

/* Returns false if the output has ended the call. */
static bool check_output(struct opening *opening,
			 struct petal_client_call *call,
			 const struct petal_output *output)
{
	if (is_for_state(opening, output) &&
	    !opening_check_state(opening, call, output))
		return false;
	switch (fault_of(opening, call, output)) {
	case NO_FAULT:
	case NEEDS_GROWTH: /* see hold_long() */
		/* petal_ring_pass_with() checks this, too, but for a whole record. */
		if (opening_is_parcel(opening, call) ||
		    ring_admit(&opening->ring, output->queue, output->bytes,
			       output->length) == 0)
			return true;
		opening_end(opening, call, -ENOKEY, NULL);
		break;
	case NO_QUEUE:
		opening_refuse(opening, call, petal_output_queue(output));
		break;
	case TOO_LONG:
		refuse_output(opening, call, output->length);
		break;
	case NO_IDS:
		opening_end(
			opening, call, -EINVAL,
			"a message has an id, but its queue has no known_ids");
		break;
	}
	return false;
}

bool opening_is_foreign(const struct opening *opening,
			const struct petal_client_call *call)
{
	if (opening->shard.outbox == 0 || call->receipt_count > 0)
		return false;
	for (unsigned i = 0; i < call->output_count; i++) {
		const struct petal_output *output = &call->outputs[i];

		if (!petal_shard_has_key(
			    &opening->shard, petal_output_queue(output),
			    output->key != 0 ? output->key : output->id))
			return true;
	}
	return opening_lacks_lane(opening, call);
}

/*
 * Returns the lane by which an await finds a forward's first message, also after a split. The
 * record of a repeated call may be older than a split that has moved its key.
 */
static uint32_t lane_of_result(const struct opening *opening,
			       const struct petal_client_call *call)
{
	const struct petal_output *first = call->outputs;

	if (opening->shard.outbox == 0 || call->verb != PETAL_CLIENT_FORWARD ||
	    call->output_count == 0)
		return 0;
	if (first->key != 0 &&
	    petal_shard_is_ranged(&opening->shard, petal_output_queue(first)))
		return CLIENT_LANE(petal_lane(first->key));
	return CLIENT_LANE(opening->shard.lanes.first);
}

/* Ends a forward that this opening cannot execute, unless another copy of it has run. */
static void fail(struct opening *opening, struct petal_client_call *call,
		 int err)
{
	client_state(call)->is_doubtful |= err == -EALREADY;
	if (opening_may_have_copy(call))
		opening_inquire(opening, call,
				err == -EALREADY ? -ETIMEDOUT : err);
	else
		opening_end(opening, call, err, NULL);
}

void opening_forward(struct opening *opening, struct petal_client_call *call)
{
	struct petal_client *client = opening->backend.client;
	bool has_old_tags = opening_has_old_tags(opening, call) ||
			    client_strays(client, call) != CLIENT_STRAYS_NONE;

	for (unsigned i = 0; !has_old_tags && i < call->output_count; i++) {
		if (!check_output(opening, call, &call->outputs[i]))
			return;
	}
	opening_record(call)->was_repeated = call->for_ns != 0;
	/* The table of sessions is not on disk, so only a name outlasts a restart of all nodes. */
	if (client_settings(client)->front == NULL)
		client_name_give(client, call);
	if (has_old_tags)
		fail(opening, call, -ENXIO);
	else if (call->output_count == 0 && call->receipt_count == 0)
		opening_end(opening, call, 0, NULL);
	else if (opening->ring.claimed && opening_put_loan(opening, call))
		return;
	else if (opening_is_named(call) && call->for_ns != 0)
		opening_inquire(opening, call, 0);
	else if (!client_list_is_empty(&opening->inquiries))
		opening_enter(&opening->inquiries, call);
	else
		opening_enter(call->output_count > 0 ? &opening->puts
						     : &opening->acks,
			      call);
}

/* Levels. */

/* Returns the next one in use above @level, or PETAL_LEVEL_COUNT. */
static unsigned next_level(const struct opening *opening, unsigned level)
{
	uint32_t levels = opening->used_levels | UINT32_C(1)
							 << PETAL_LEVEL_COUNT;

	return level + 1 + (unsigned)__builtin_ctz(levels >> (level + 1));
}

/* Returns 0 if the call's record has reached @level; 1 if not yet; or the refusal. */
static int reached(struct opening *opening, struct petal_client_call *call,
		   enum petal_level level, uint64_t *ret_lsn)
{
	const struct petal_ring_ticket *ticket = &opening_record(call)->ticket;
	struct petal_ring *ring = &opening->ring;
	uint64_t pos;
	int err;

	/* [MARK] The outcomes before this position can be read. */
	pos = petal_load(&ring->log.marks->level_pos[ring_awaited(ring, level)],
			 PETAL_ACQUIRE(MARK));
	*ret_lsn = opening_record(call)->lsn;
	err = ticket->sequence == 0
		      ? 0
		      : petal_ring_outcome(ring, ticket->sequence, ret_lsn);
	return err != 0 ? err : pos < ticket->end_pos;
}

/* Whether a call is a producer's put. A parcel has the results of another shard's consumers. */
static bool is_new_work(const struct opening *opening,
			const struct petal_client_call *call)
{
	return call->receipt_count == 0 && !opening_is_parcel(opening, call);
}

static void hold(struct opening *opening, struct petal_client_call *call)
{
	if (is_new_work(opening, call))
		opening->held_queues |= queues_of(call);
	opening_enter(is_new_work(opening, call) ? &opening->held_puts
						 : &opening->held_acks,
		      call);
}

/* The call's states wait until the ring has grown, or other values have expired. */
static void hold_refused(struct opening *opening,
			 struct petal_client_call *call)
{
	client_state(call)->session = 0;
	opening_record(call)->is_refused = true;
	opening_record(call)->retry_ns = petal_clock_now_ns() + REFUSED_NS +
					 REFUSED_BYTE_NS * bytes_of(call);
	hold(opening, call);
}

static void collect_level(struct opening *opening, struct client_list *list,
			  enum petal_level level)
{
	struct client_list *first_put = opening->puts.next;
	struct petal_client_call *call;

	while ((call = client_list_first(list)) != NULL) {
		struct client_state *state = client_state(call);
		uint64_t lsn = 0;
		int err = reached(opening, call, level, &lsn);

		if (err == 1)
			return;
		if (err == 0)
			opening->stuck_ns[level] = 0;
		if (call->verb == PETAL_CLIENT_TAKE ||
		    call->verb == PETAL_CLIENT_EXTEND ||
		    call->verb == PETAL_CLIENT_RELEASE) {
			opening_deliver(opening, call);
			continue;
		}
		if (client_reads_states(call)) {
			opening_deliver_values(opening, call);
			continue;
		}
		if (err == -EAGAIN && sets_states(call)) {
			hold_refused(opening, call);
			continue;
		}
		/* The ring may have executed those calls of the record whose ids were right. */
		state->is_doubtful |= err == -EEXIST &&
				      opening_record(call)->is_packed;
		/* With -EALREADY, the ring has accepted the other puts of the record. */
		if (err < 0 && opening_record(call)->is_packed &&
		    (err != -EALREADY || call->output_count == 0)) {
			opening_record(call)->is_alone = true;
			state->session = 0;
			opening_enter(call->output_count > 0 ? first_put
							     : &opening->acks,
				      call);
			continue;
		}
		call->lsn = lsn;
		if (err < 0) {
			fail(opening, call, err);
			continue;
		}
		call->index = state->first | lane_of_result(opening, call);
		opening_end(opening, call, call->verb == CLIENT_OUTCOME, NULL);
	}
}

void opening_collect(struct opening *opening)
{
	for (unsigned i = next_level(opening, PETAL_LEVEL_NONE);
	     i < PETAL_LEVEL_COUNT; i = next_level(opening, i)) {
		if (!client_list_is_empty(&opening->parked[i]))
			collect_level(opening, &opening->parked[i], i);
		if (!client_list_is_empty(&opening->levels[i]))
			collect_level(opening, &opening->levels[i], i);
		if (client_list_is_empty(&opening->parked[i]) &&
		    client_list_is_empty(&opening->levels[i]))
			opening->used_levels &= ~(UINT32_C(1) << i);
	}
}

bool opening_has_outcome(struct opening *opening)
{
	for (unsigned i = next_level(opening, PETAL_LEVEL_NONE);
	     i < PETAL_LEVEL_COUNT; i = next_level(opening, i)) {
		struct petal_client_call *call =
			client_list_first(&opening->levels[i]);
		uint64_t lsn;

		if (call != NULL && reached(opening, call, i, &lsn) != 1)
			return true;
	}
	return false;
}

/* The eventfd serves one level. It gets the lowest, and the others are polled. */
void opening_await(struct opening *opening)
{
	bool has_asked = false;

	for (unsigned i = next_level(opening, PETAL_LEVEL_NONE);
	     i < PETAL_LEVEL_COUNT; i = next_level(opening, i)) {
		struct petal_client_call *call =
			client_list_first(&opening->levels[i]);

		opening->wants_poll |=
			!client_list_is_empty(&opening->parked[i]);
		if (call == NULL || opening_will_poll(opening))
			continue;
		if (has_asked)
			opening->wants_poll = true;
		else
			petal_ring_signal(&opening->ring,
					  &opening_record(call)->ticket, i);
		has_asked = true;
	}
	if (client_list_is_empty(&opening->reads) || opening_will_poll(opening))
		return;
	if (has_asked)
		opening->wants_poll = true;
	else
		petal_ring_signal(&opening->ring,
				  &(struct petal_ring_ticket){
					  .end_pos = opening->read_pos },
				  PETAL_LEVEL_MEM2);
}

/* Sending. */

/*
 * Takes a call of a front out of the window, so that one client's level cannot stop all others.
 * Price: after a failover, the ring may have forgotten the record, and an unnamed call gets
 * -ENODATA.
 */
static bool park(struct opening *opening, struct petal_client_call *call)
{
	uint64_t *stuck_ns = &opening->stuck_ns[call->level], lsn;

	if (client_settings(opening->backend.client)->front == NULL)
		return false;
	opening->wants_poll = true;
	if (*stuck_ns == 0)
		*stuck_ns = petal_clock_now_ns();
	/* A courier loses nothing by that price, so its calls hold up nobody. */
	if ((petal_clock_now_ns() < *stuck_ns + STUCK_NS &&
	     call->verb != PETAL_CLIENT_TAKE &&
	     !opening_is_parcel(opening, call)) ||
	    reached(opening, call, PETAL_LEVEL_MEM2, &lsn) != 0)
		return false;
	opening_record(call)->ticket.sequence = 0;
	opening_record(call)->lsn = lsn;
	opening_park(opening, call);
	return true;
}

bool opening_may_send(struct opening *opening)
{
	for (unsigned i = next_level(opening, PETAL_LEVEL_NONE);
	     i < PETAL_LEVEL_COUNT; i = next_level(opening, i)) {
		struct petal_client_call *call;

		while ((call = client_list_first(&opening->levels[i])) !=
			       NULL &&
		       opening->ring.sequence - opening_record(call)->after >=
			       WINDOW) {
			if (i <= PETAL_LEVEL_MEM2 || !park(opening, call))
				return false;
		}
	}
	return !opening->is_lost && !opening->ring.claimed;
}

/* By how many bytes a call is too long for the ring's present size. */
static uint64_t excess_of(const struct opening *opening,
			  struct petal_client_call *call)
{
	const struct petal_ring *ring = &opening->ring;
	uint64_t most = ring->log.ring.length_max - PETAL_RECORD_ENVELOPE_BYTES;
	uint64_t bytes = bytes_of(call) + PETAL_DEDUP_TRAILER_BYTES(1);
	uint64_t excess = bytes > most ? bytes - most : 0;

	for (unsigned i = 0; call->receipt_count == 0 && i < call->output_count;
	     i++) {
		if (call->outputs[i].length >
		    petal_ring_length_max(ring) + excess)
			excess = call->outputs[i].length -
				 petal_ring_length_max(ring);
	}
	return excess;
}

/* A call that is too long waits until the ring has grown, if it can. */
static void hold_long(struct opening *opening, struct petal_client_call *call)
{
	uint64_t excess = excess_of(opening, call);

	if (opening_more_bytes(opening) == 0 ||
	    excess > opening_more_bytes(opening)) {
		refuse_length(opening, call);
		return;
	}
	if (petal_size_ask(&opening->ring.log, excess > 0 ? excess : 1))
		ring_wake_node(&opening->ring);
	hold(opening, call);
}

static bool is_behind(const struct opening *opening,
		      const struct petal_client_call *call)
{
	return opening->held_queues != 0 && is_new_work(opening, call) &&
	       (queues_of(call) & opening->held_queues) != 0;
}

static bool goes_alone(struct petal_client_call *call)
{
	return opening_record(call)->is_alone || call->until == CLIENT_ALONE ||
	       (call->receipt_count > 0 && call->output_count > 0) ||
	       sets_states(call);
}

static bool fits(const struct opening *opening, const struct pack *pack,
		 struct petal_client_call *call, uint64_t call_bytes)
{
	uint64_t bytes = pack->bytes + call_bytes;

	return opening_is_named(call) == (pack->trailer.head.count > 0) &&
	       !goes_alone(call) && !is_behind(opening, call) &&
	       pack->input_count + call->receipt_count <= PETAL_TXN_ACKS_MAX &&
	       pack->output_count + call->output_count <= PETAL_TXN_PUTS_MAX &&
	       bytes <= PACK_BYTES &&
	       bytes <= opening->ring.log.geometry.data_bytes / PACK_SHARE;
}

static void add_name(struct pack *pack, struct petal_client_call *call)
{
	const struct petal_dedup_calls one = client_name_entry(call);
	struct petal_dedup_calls *end =
		&pack->trailer.at[pack->trailer.head.count];

	if (end > pack->trailer.at && end[-1].producer == one.producer &&
	    end[-1].puts == one.puts &&
	    end[-1].number + end[-1].more + 1 == one.number) {
		end[-1].more++;
		return;
	}
	*end = one;
	pack->trailer.head.count++;
	pack->bytes += sizeof(one);
}

/* A parcel, and a call with receipts and outputs, are alone in their record. */
static int add_to_shard(struct opening *opening, struct pack *pack,
			const struct petal_client_call *call)
{
	int outcome = call->receipt_count == 0
			      ? 0
			      : opening_divert(opening, pack->outputs,
					       call->output_count);

	if (outcome == 1)
		pack->flags |= PETAL_OUTBOX_DIVERTED_FLAG;
	else if (opening_is_parcel(opening, call))
		pack->flags |= PETAL_OUTBOX_PARCEL_FLAG;
	return outcome;
}

/* Returns 0, -EMSGSIZE, -EDQUOT, PETAL_LANES_MOVED, or an error of a lease or a diversion. */
static int add(struct opening *opening, struct pack *pack,
	       struct petal_client_call *call, uint64_t call_bytes)
{
	if (opening_record(call)->is_refused &&
	    petal_clock_now_ns() < opening_record(call)->retry_ns)
		return -EAGAIN;
	opening_record(call)->is_refused = false;
	if (opening_is_foreign(opening, call))
		return PETAL_LANES_MOVED;
	for (unsigned i = 0; call->receipt_count == 0 && i < call->output_count;
	     i++) {
		if (call->outputs[i].length > opening->length_max)
			return -EMSGSIZE;
		if (is_new_work(opening, call) &&
		    opening_lacks_budget(opening, &call->outputs[i]))
			return -EDQUOT;
	}
	for (unsigned i = 0; i < call->receipt_count; i++) {
		int err = opening_lease(opening, call, &call->receipts[i],
					&pack->inputs[pack->input_count + i]);

		if (err < 0)
			return err;
	}
	for (unsigned i = 0; i < call->output_count; i++)
		pack->outputs[pack->output_count + i] = call->outputs[i];
	if (opening->shard.outbox != 0) {
		int err = add_to_shard(opening, pack, call);

		if (err < 0)
			return err;
	}
	pack->input_count += call->receipt_count;
	client_state(call)->first = (uint16_t)pack->output_count;
	pack->output_count += call->output_count;
	pack->bytes += call_bytes;
	pack->call_count++;
	if (call->until != CLIENT_EARLY)
		pack->flags &= ~PETAL_EARLY_FLAG;
	if (opening_is_named(call))
		add_name(pack, call);
	if (call->level > pack->level)
		pack->level = call->level;
	return 0;
}

/* Packs up to @most calls, which then are the first of @list. Ends or holds the unfit ones. */
static void gather(struct opening *opening, struct client_list *list,
		   unsigned most, struct pack *pack)
{
	struct client_list *link = list->next;

	pack->input_count = pack->output_count = pack->call_count = 0;
	pack->bytes = 0;
	pack->trailer.head = (struct petal_dedup_trailer){
		.magic = PETAL_DEDUP_TRAILER_MAGIC
	};
	pack->level = PETAL_LEVEL_LOCAL;
	pack->flags = PETAL_EARLY_FLAG;
	while (link != list && pack->call_count < most) {
		struct petal_client_call *call = client_call_of(link);
		uint64_t bytes = bytes_of(call);
		int err;

		link = link->next;
		if (pack->call_count > 0 && !fits(opening, pack, call, bytes))
			return;
		err = is_behind(opening, call)
			      ? -EAGAIN
			      : add(opening, pack, call, bytes);
		if (err == -EAGAIN)
			hold(opening, call);
		else if (err == -EMSGSIZE)
			hold_long(opening, call);
		else if (err < 0)
			fail(opening, call, err);
		else if (goes_alone(call))
			return;
	}
}

/* Writes a record into the ring. Only the put of a loan is there already. */
static int publish(struct petal_ring *ring, const struct draft *draft,
		   struct petal_ring_ticket *ret_ticket)
{
	const unsigned names = draft->trailer->count;

	/* Parcels come from many shards, so they share the journal's next batch. */
	ring->waits_for = (draft->flags & PETAL_OUTBOX_PARCEL_FLAG) != 0
				  ? PETAL_LEVEL_MEM2
				  : draft->level;
	if (names > 0 || draft->flags != 0)
		return petal_ring_pass_with(
			ring, draft->inputs, draft->input_count, draft->outputs,
			draft->output_count, draft->trailer,
			names > 0 ? PETAL_DEDUP_TRAILER_BYTES(names) : 0,
			draft->flags, 0, ret_ticket);
	if (draft->input_count == 0 && draft->output_count == 1)
		return petal_ring_put(ring, draft->outputs, 0, ret_ticket);
	return petal_ring_pass(ring, draft->inputs, draft->input_count,
			       draft->outputs, draft->output_count, 0,
			       ret_ticket);
}

static int publish_pack(struct petal_ring *ring, const struct pack *pack,
			struct petal_ring_ticket *ret_ticket)
{
	const struct draft draft = {
		.inputs = pack->inputs,
		.outputs = pack->outputs,
		.input_count = pack->input_count,
		.output_count = pack->output_count,
		.level = pack->level,
		.flags = pack->flags,
		.trailer = &pack->trailer.head,
	};

	return publish(ring, &draft, ret_ticket);
}

/* Returns whether a forward that has found no room keeps its client from other queues. */
static bool note_stalls(struct opening *opening, const struct client_list *list,
			const struct pack *pack)
{
	uint32_t queues = client_list_first(list)->index;

	if (queues == 0 || pack->input_count == 0 || pack->output_count == 0)
		return false;
	petal_room_stalls(&opening->ring.log, queues, &pack->inputs[0]);
	return true;
}

static void note_sent(struct opening *opening, struct client_list *list,
		      unsigned count, const struct petal_ring_ticket *ticket)
{
	uint64_t now_ns = opening_is_named(client_call_of(list->next))
				  ? petal_clock_now_ns()
				  : 0;

	for (unsigned i = 0; i < count; i++) {
		struct petal_client_call *call = client_call_of(list->next);

		if (call->for_ns == 0)
			call->for_ns = now_ns;
		client_state(call)->session = opening->ring.session;
		client_state(call)->sequence = ticket->sequence;
		opening_record(call)->ticket = *ticket;
		opening_record(call)->after = ticket->sequence;
		opening_record(call)->is_packed = count > 1;
		opening_enter_level(opening, call->level, call);
	}
}

void opening_adopt(struct opening *opening, struct petal_client_call *call,
		   const struct petal_ring_ticket *ticket)
{
	opening_enter(&opening->puts, call);
	note_sent(opening, &opening->puts, 1, ticket);
}

struct awaited {
	const struct petal_ring *ring;
	const struct petal_u64 *level_pos;
	uint64_t pos;
};

static enum client_sight look_at_level(void *context)
{
	const struct awaited *awaited = context;

	/* [MARK] The outcomes before this position can be read. */
	if (petal_load(awaited->level_pos, PETAL_ACQUIRE(MARK)) >= awaited->pos)
		return CLIENT_SEES_NEWS;
	return ring_has_lane(awaited->ring) ? CLIENT_SEES_LANE
					    : CLIENT_SEES_NOTHING;
}

/* Returns whether the record has been accepted, and has reached the call's level. */
static bool spin_for(struct opening *opening, struct petal_client_call *call,
		     const struct petal_ring_ticket *ticket)
{
	struct petal_ring *ring = &opening->ring;
	struct awaited awaited = {
		ring,
		&ring->log.marks->level_pos[ring_awaited(ring, call->level)],
		ticket->end_pos,
	};

	return client_spin(opening->backend.client, ring,
			   &(struct client_wait){ .look = look_at_level,
						  .context = &awaited,
						  .due_ns = call->deadline_ns,
						  .has_records = true }) &&
	       petal_ring_outcome(ring, ticket->sequence, &call->lsn) == 0;
}

/* A step reports faults, does more for shards and states, and tells why a node is cut off. */
static bool needs_step(const struct opening *opening,
		       struct petal_client_call *call, uint64_t now_ns)
{
	return opening->shard.outbox != 0 ||
	       is_for_state(opening, call->outputs) ||
	       fault_of(opening, call, call->outputs) != NO_FAULT ||
	       !petal_log_hands_out(&opening->ring.log, now_ns) ||
	       client_strays(opening->backend.client, call) !=
		       CLIENT_STRAYS_NONE;
}

static int publish_alone(struct petal_ring *ring,
			 struct petal_client_call *call,
			 struct petal_ring_ticket *ret_ticket)
{
	const struct client_name_trailer trailer = client_name_trailer(call);
	const struct draft draft = {
		.outputs = call->outputs,
		.output_count = 1,
		.level = call->level,
		.trailer = &trailer.head,
	};

	return publish(ring, &draft, ret_ticket);
}

/* With its functions inlined, the compiler drops their branches for other kinds of records. */
[[gnu::flatten]] enum opening_progress
opening_put_at_once(struct opening *opening, struct petal_client_call *call,
		    uint64_t now_ns)
{
	struct petal_client *client = opening->backend.client;
	struct petal_ring_ticket ticket;

	if (needs_step(opening, call, now_ns) ||
	    !client_name_peek(client, call) ||
	    publish_alone(&opening->ring, call, &ticket) < 0)
		return OPENING_UNSENT;
	call->index = 0;
	if (spin_for(opening, call, &ticket)) {
		client_name_skip(client);
		call->result = 0;
		call->why = NULL;
		return OPENING_DONE;
	}
	client_adopt(client, call);
	client_name_give(client, call);
	opening_adopt(opening, call, &ticket);
	return OPENING_IN_FLIGHT;
}

static void note_failure(struct opening *opening,
			 struct petal_client_call *call, int err)
{
	if (err == -EAGAIN)
		hold(opening, call);
	else if (err == -EMSGSIZE)
		hold_long(opening, call);
	else if (err == -PETAL_EUNKNOWN ||
		 (err == -ESTALE && call->receipt_count == 0))
		opening_lose(opening, OPENING_NEW_EPOCH);
	else
		fail(opening, call, err);
}

/* Sends records of up to @most calls each, until @list is empty or the window is full. */
static void send_list(struct opening *opening, struct client_list *list,
		      unsigned most)
{
	struct petal_ring_ticket ticket;
	struct pack pack;
	unsigned count;
	int err;

	if ((client_settings(opening->backend.client)->flags &
	     PETAL_CLIENT_ONCE) != 0)
		most = 1;
	count = most;
	while (!client_list_is_empty(list) && opening_may_send(opening)) {
		gather(opening, list, count, &pack);
		if (pack.call_count == 0)
			return;
		err = publish_pack(&opening->ring, &pack, &ticket);
		if (err == -EAGAIN && note_stalls(opening, list, &pack))
			err = publish_pack(&opening->ring, &pack, &ticket);
		if (err == 0)
			note_sent(opening, list, pack.call_count, &ticket);
		else if (pack.call_count == 1)
			note_failure(opening, client_call_of(list->next), err);
		count = err == 0 ? most : 1;
	}
}

static void retry_held(struct opening *opening)
{
	struct client_list some;

	client_list_init(&some);
	for (unsigned i = 0;
	     i < HELD_TRIES && !client_list_is_empty(&opening->held_acks); i++)
		client_list_move(&some, opening->held_acks.next);
	send_list(opening, &some, 1);
	client_list_splice(opening->held_acks.next, &some);
	client_list_splice(opening->puts.next, &opening->held_puts);
	opening->held_queues = 0;
}

/* petald wakes up after the first put, so it replicates the acknowledgements in the same round. */
static void send_both(struct opening *opening)
{
	struct petal_ring *ring = &opening->ring;
	uint64_t before = ring->sequence, between;

	ring->wakes_later = true;
	if (!client_list_is_empty(&opening->acks))
		send_list(opening, &opening->acks, PETAL_TXN_ACKS_MAX);
	ring->wakes_later = false;
	between = ring->sequence;
	if (!client_list_is_empty(&opening->puts))
		send_list(opening, &opening->puts, PETAL_TXN_PUTS_MAX);
	if (between != before && ring->sequence == between)
		ring_tell_published(ring);
}

static const char *why_full(const struct opening *opening)
{
	const struct petal_ring *ring = &opening->ring;
	struct petal_client_call *call =
		client_list_first(client_list_is_empty(&opening->held_acks)
					  ? &opening->held_puts
					  : &opening->held_acks);
	uint32_t limit = petal_load(&petal_size_marks(&ring->log)->cannot_grow,
				    PETAL_RELAXED);

	if (call == NULL)
		call = client_list_first(&opening->inquiries);
	if (call != NULL &&
	    petal_lifecycle_blockers(&ring->log, queues_of(call)) != 0)
		return "the backlog of the queue, or of one of its groups, is at its "
		       "limit: take waiting messages, or see petal ring limit";
	if (petal_room_is_disk_full(&ring->log))
		return "a node's disk is full: take waiting messages, or free "
		       "space on that disk";
	if (call != NULL && opening_record(call)->is_refused)
		return "the ring's states fill their budget until some expire, or "
		       "the ring grows: give the ring more memory";
	if (petal_load(&petal_size_marks(&ring->log)->is_short_of_pages,
		       PETAL_RELAXED) != 0)
		return "a node has used up its ring_memory: take waiting "
		       "messages, or raise that";
	if (limit == PETAL_SIZE_BUDGET)
		return "the ring is full, and cannot grow because a node has used "
		       "up its ring_memory: take waiting messages, or raise that";
	if (limit == PETAL_SIZE_OTHER)
		return "the ring is full, and cannot grow: the log of its primary says why";
	if (!petal_room_is_journal_full(&ring->log))
		return "the ring is full";
	return "a node's journal is full, which all its rings share: take "
	       "waiting messages, or free space on that disk";
}

void opening_send(struct opening *opening)
{
	struct petal_client *client = opening->backend.client;
	bool is_full;

	if (client_list_is_empty(&opening->held_puts))
		opening->held_queues = 0;
	if (opening->is_due)
		retry_held(opening);
	if (!client_list_is_empty(&opening->inquiries))
		opening_pass_inquired(opening);
	send_both(opening);
	is_full = !client_list_is_empty(&opening->held_acks) ||
		  !client_list_is_empty(&opening->held_puts);
	/* A held call that has expired ends after its inquiry, and still needs the reason. */
	is_full |= client_own_waits(client) == -EAGAIN &&
		   !client_list_is_empty(&opening->inquiries);
	opening->wants_poll |= is_full;
	if (is_full != (client_own_waits(client) == -EAGAIN) ||
	    (is_full &&
	     strcmp(petal_client_why(client), why_full(opening)) != 0))
		client_wait_for(client, is_full ? -EAGAIN : 0,
				is_full ? why_full(opening) : NULL);
}
