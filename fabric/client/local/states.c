/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads states from the primary's memory (fabric/log/states.h), and fires timers.
 *
 * A read is linearizable by two rules. It checks after its look that no other node can be the
 * primary. And it keeps its result until the record that the result depends on is visible.
 *
 * A read that waits for a value is in a hash table. The opening compares that table with the keys
 * that have changed since its last look, and petald signals it only for keys with a wanted bit.
 *
 * A timer is a message without a key, whose bytes begin with its key. So it waits, spills and
 * survives like any delayed message, and blocks nobody. A take that meets it puts the real message
 * in its place. That is a record, so all epochs agree on the order of the key's messages.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/client/local/backend.h"
#include "fabric/client/core/tags.h"
#include "fabric/log/states.h"
#include "fabric/ring/private.h"
#include "shm/clock.h"
#include "shm/error.h"

#define BUCKETS 1024u
#define READ_TRIES 16u
/* A scan ends early when it has so many bytes. */
#define SCAN_BYTES (4u << 20)
/* So long a read may outlast its deadline, to wait for its record's level. */
#define LATE_NS PETAL_S(2)
/* A timer that has found no room comes again after this time. */
#define AGAIN_NS PETAL_MS(5)

struct opening_waiters {
	uint64_t changes; /* that were looked at */
	uint64_t wanted;  /* a bit for each count that is not 0 */
	uint32_t counts[64];
	struct client_list buckets[BUCKETS];
};

struct value {
	struct petal_client_message message;
	alignas(16) uint8_t bytes[];
};

struct opening_values {
	uint64_t cursor;
	unsigned count;
	const struct petal_client_message *messages[];
};

/* Reading. */

static void wait_for(uint64_t *pos, const struct petal_u64 *mark)
{
	uint64_t more = petal_load(mark, PETAL_RELAXED);

	if (more > *pos)
		*pos = more;
}

int opening_read_state(struct opening *opening, uint32_t queue, uint64_t key,
		       size_t offset, void **ret_memory, uint32_t *ret_length,
		       uint64_t *visible_pos)
{
	const struct petal_log *log = &opening->ring.log;
	const struct petal_states states = petal_states_of(log);
	struct petal_state state;
	uint64_t slot;
	int err = -ESTALE;

	for (unsigned n = 0; n < READ_TRIES && err == -ESTALE; n++) {
		uint8_t *memory;

		err = petal_states_find(&states, queue, key, &slot, &state);
		if (err == -ENOENT)
			wait_for(visible_pos, &states.head->deleted_pos);
		if (err < 0)
			return err;
		err = -PETAL_ECORRUPT;
		if (state.length > log->ring.length_max)
			break;
		memory = blocks_get(&opening->blocks, offset + state.length);
		if (memory == NULL)
			return -ENOMEM;
		err = petal_states_copy(log, &state, memory + offset);
		if (err < 0)
			blocks_put(memory);
		else
			*ret_memory = memory;
	}
	/* The next epoch repairs the value, as it does for a message. */
	if (err == -PETAL_ECORRUPT) {
		petal_store(&log->marks->is_damaged, 1, PETAL_RELAXED);
		ring_wake_node(&opening->ring);
	}
	if (err < 0)
		return -EAGAIN;
	if (state.pos > petal_load(&states.head->visible_pos, PETAL_RELAXED))
		wait_for(visible_pos, &states.head->written_pos);
	*ret_length = state.length;
	return 0;
}

static void free_values(struct opening_values *values)
{
	for (unsigned i = 0; values != NULL && i < values->count; i++)
		blocks_put((void *)values->messages[i]);
	blocks_put(values);
}

/* Returns 0, also if the key has no value; -EAGAIN; or -ENOMEM. */
static int add_value(struct opening *opening, struct petal_client_call *call,
		     uint64_t key, struct opening_values *values,
		     uint64_t *bytes)
{
	struct value *value;
	uint32_t length;
	void *memory;
	int err = opening_read_state(opening, call->queue, key, sizeof(*value),
				     &memory, &length,
				     &opening_record(call)->ticket.end_pos);

	if (err < 0)
		return err == -ENOENT ? 0 : err;
	value = memory;
	value->message = (struct petal_client_message){
		.size = sizeof(value->message),
		.bytes = "",
		.queue = call->queue,
		.key = key,
		.name = "",
		.state = value->bytes,
		.state_length = length,
	};
	values->messages[values->count++] = &value->message;
	*bytes += length;
	return 0;
}

static int scan(struct opening *opening, struct petal_client_call *call,
		struct opening_values *values)
{
	const struct petal_states states = petal_states_of(&opening->ring.log);
	uint64_t keys[PETAL_CLIENT_TAKE_MAX], bytes = 0;
	int count, err = 0;

	values->cursor = call->cursor;
	count = petal_states_scan(&states, call->queue, &values->cursor,
				  call->most, keys);
	wait_for(&opening_record(call)->ticket.end_pos,
		 &states.head->deleted_pos);
	for (int i = 0; i < count && err == 0; i++) {
		if (bytes >= SCAN_BYTES) {
			values->cursor =
				petal_states_hash(call->queue, keys[i]);
			break;
		}
		if (petal_shard_has_key(&opening->shard, call->queue, keys[i]))
			err = add_value(opening, call, keys[i], values, &bytes);
	}
	return count < 0 ? count : err;
}

/* Sets the call's values, and the position that has to be visible. Returns as add_value(). */
static int look(struct opening *opening, struct petal_client_call *call)
{
	bool is_scan = call->verb == PETAL_CLIENT_SCAN;
	struct opening_values *values =
		blocks_get(&opening->blocks,
			   sizeof(*values) + (is_scan ? call->most : 1) *
						     sizeof(struct value *));
	uint64_t bytes = 0;
	int err;

	if (values == NULL)
		return -ENOMEM;
	values->count = 0;
	/* Nothing of an older epoch counts before this epoch's first record (I7). */
	opening_record(call)->ticket.end_pos = 1;
	err = is_scan ? scan(opening, call, values)
		      : add_value(opening, call, call->key, values, &bytes);
	if (!petal_log_hands_out(&opening->ring.log, petal_clock_now_ns()))
		err = -EAGAIN;
	if (err < 0)
		free_values(values);
	else
		opening_record(call)->values = values;
	return err;
}

void opening_drop_values(struct petal_client_call *call)
{
	free_values(opening_record(call)->values);
	opening_record(call)->values = NULL;
}

void opening_deliver_values(struct opening *opening,
			    struct petal_client_call *call)
{
	struct opening_values *values = opening_record(call)->values;

	if (call->verb == PETAL_CLIENT_SCAN)
		call->cursor = values->cursor;
	call->messages = values->count > 0 ? values->messages : NULL;
	opening_end(opening, call, (int)values->count, NULL);
	free_values(values);
}

/* Waiting for a value. */

static uint64_t hash_of(const struct petal_client_call *call)
{
	return petal_states_hash(call->queue, call->key);
}

static void tell_wanted(struct opening *opening)
{
	struct petal_ring *ring = &opening->ring;
	struct petal_u64 *mark = &ring->log.owners[ring->owner].wanted_keys;

	if (petal_load(mark, PETAL_RELAXED) == opening->waiters->wanted)
		return;
	petal_store(mark, opening->waiters->wanted, PETAL_RELAXED);
	/* [WAKE] Either the next look finds a change, or petald finds the bit. */
	petal_fence(PETAL_SEQ_CST(WAKE));
}

static uint64_t changes_of(const struct opening *opening)
{
	/* [CHANGE] The values and hashes of these changes can be read. */
	return petal_load(&petal_states_of(&opening->ring.log).head->changes,
			  PETAL_ACQUIRE(CHANGE));
}

/* Comes before the call's look, so that no later change is missed. */
static int prepare_wait(struct opening *opening)
{
	struct opening_waiters *waiters = opening->waiters;

	if (waiters == NULL) {
		waiters = opening->waiters = calloc(1, sizeof(*waiters));
		if (waiters == NULL)
			return -ENOMEM;
		for (unsigned i = 0; i < BUCKETS; i++)
			client_list_init(&waiters->buckets[i]);
	}
	if (waiters->wanted == 0)
		waiters->changes = changes_of(opening);
	return 0;
}

static void begin_wait(struct opening *opening, struct petal_client_call *call)
{
	struct opening_waiters *waiters = opening->waiters;
	uint64_t hash = hash_of(call);

	opening_record(call)->is_waiting = true;
	waiters->counts[hash % 64]++;
	waiters->wanted |= petal_states_bit(hash);
	opening_enter(&waiters->buckets[hash % BUCKETS], call);
}

static void end_wait(struct opening *opening, struct petal_client_call *call)
{
	struct opening_waiters *waiters = opening->waiters;
	uint64_t hash = hash_of(call);

	opening_record(call)->is_waiting = false;
	if (--waiters->counts[hash % 64] == 0)
		waiters->wanted &= ~petal_states_bit(hash);
}

static uint32_t tag_of(const struct opening *opening, uint32_t queue)
{
	return queue - 1 < PETAL_LOG_QUEUES_MAX ? opening->tags[queue - 1] : 0;
}

bool opening_has_old_tags(const struct opening *opening,
			  const struct petal_client_call *call)
{
	uint32_t sum = 0;

	if ((call->flags & CLIENT_TAGGED) == 0)
		return false;
	if (call->verb != PETAL_CLIENT_FORWARD)
		return (uint32_t)call->reason != tag_of(opening, call->queue);
	for (unsigned i = 0; i < call->output_count; i++)
		sum += tag_of(opening, petal_output_queue(&call->outputs[i]));
	return (uint32_t)call->reason != sum;
}

bool opening_read(struct opening *opening, struct petal_client_call *call)
{
	struct opening_record *record = opening_record(call);
	const struct petal_log *log = &opening->ring.log;
	bool waits = call->verb == PETAL_CLIENT_GET &&
		     call->until == PETAL_STATE_EXISTS && !record->is_late;
	int err;

	if (opening_has_old_tags(opening, call)) {
		opening_end(opening, call, -ENXIO, NULL);
		return true;
	}
	if (!petal_states_has(log, call->queue)) {
		opening_refuse_state(opening, call, call->queue);
		return true;
	}
	err = waits ? prepare_wait(opening) : 0;
	if (err == 0)
		err = look(opening, call);
	if (err == -EAGAIN)
		return false;
	record->after = opening->ring.sequence;
	if (err < 0) {
		opening_end(opening, call, err, NULL);
	} else if (waits && record->values->count == 0) {
		opening_drop_values(call);
		begin_wait(opening, call);
	} else if (call->until == PETAL_STATE_ROOM &&
		   record->values->count == 0 &&
		   petal_load(&petal_states_of(log).head->is_crowded,
			      PETAL_RELAXED) != 0) {
		opening_drop_values(call);
		opening_end(opening, call, -ENOBUFS, NULL);
	} else if (petal_load(&log->marks->level_pos[PETAL_LEVEL_MEM2],
			      PETAL_RELAXED) >= record->ticket.end_pos) {
		opening_deliver_values(opening, call);
	} else {
		opening_enter_level(opening, PETAL_LEVEL_MEM2, call);
	}
	return true;
}

/* Moves the calls of a bucket to @woken: all of them, or those whose hash has these low bits. */
static void wake(struct opening *opening, uint32_t hash, bool all,
		 struct client_list *woken)
{
	struct client_list *bucket = &opening->waiters->buckets[hash % BUCKETS];

	for (struct client_list *link = bucket->next, *next; link != bucket;
	     link = next) {
		next = link->next;
		if (!all && (uint32_t)hash_of(client_call_of(link)) != hash)
			continue;
		end_wait(opening, client_call_of(link));
		client_list_move(woken, link);
	}
}

static void prefetch(const struct opening *opening,
		     const struct petal_client_call *call)
{
	const struct petal_states states = petal_states_of(&opening->ring.log);

	petal_states_prefetch(&states, call->queue, call->key);
}

bool opening_has_changes(const struct opening *opening)
{
	const struct opening_waiters *waiters = opening->waiters;

	return waiters != NULL && waiters->wanted != 0 &&
	       changes_of(opening) != waiters->changes;
}

void opening_watch_states(struct opening *opening)
{
	struct opening_waiters *waiters = opening->waiters;
	const struct petal_states_head *head;
	struct petal_client_call *call;
	struct client_list woken;
	uint64_t from;

	tell_wanted(opening);
	if (waiters->wanted != 0)
		opening_will_poll(opening);
	from = waiters->changes;
	if (waiters->wanted == 0 || changes_of(opening) == from)
		return;
	head = petal_states_of(&opening->ring.log).head;
	waiters->changes = changes_of(opening);
	client_list_init(&woken);
	for (uint64_t n = from;
	     n != waiters->changes && n - from < PETAL_STATES_CHANGES; n++)
		wake(opening,
		     petal_load(&head->changed[n % PETAL_STATES_CHANGES],
				PETAL_RELAXED),
		     false, &woken);
	/* [CHANGE] The primary may have overwritten hashes that were just read. */
	petal_fence(PETAL_ACQUIRE(CHANGE));
	if (changes_of(opening) - from >= PETAL_STATES_CHANGES / 2) {
		for (uint32_t i = 0; i < BUCKETS; i++)
			wake(opening, i, true, &woken);
	}
	/* Calls that wait again must not make the table look new, or it would skip changes. */
	from = waiters->changes;
	for (struct client_list *link = woken.next; link != &woken;
	     link = link->next)
		prefetch(opening, client_call_of(link));
	while ((call = client_list_first(&woken)) != NULL) {
		if (!opening_read(opening, call))
			opening_enter(&opening->polled, call);
	}
	waiters->changes = from;
}

void opening_expire_read(struct opening *opening,
			 struct petal_client_call *call)
{
	struct opening_record *record = opening_record(call);
	struct petal_client *client = opening->backend.client;
	bool was_waiting = record->is_waiting;

	if (was_waiting) {
		end_wait(opening, call);
		opening_enter(&opening->polled, call);
	}
	if (record->is_late || opening->is_lost ||
	    client_state(call)->is_cancelled) {
		opening_drop_values(call);
		if (!opening->is_lost || !client_await_epoch(client, call))
			client_give_up(client, call);
		return;
	}
	/* One more look tells a missing value from a ring that does not answer. */
	record->is_late = true;
	client_postpone(client, call, petal_clock_now_ns() + LATE_NS);
	if (record->values == NULL)
		opening_read(opening, call);
}

void opening_close_states(struct opening *opening, struct client_list *calls)
{
	for (unsigned i = 0; opening->waiters != NULL && i < BUCKETS; i++)
		client_list_splice(calls, &opening->waiters->buckets[i]);
	free(opening->waiters);
}

/* Writing. */

void opening_refuse_state(struct opening *opening,
			  struct petal_client_call *call, uint32_t queue)
{
	if (!opening_has_queue(opening, queue))
		opening_refuse(opening, call, queue);
	else
		opening_end(
			opening, call, -EINVAL,
			"the queue keeps no states, expected one with state=yes");
}

bool opening_check_state(struct opening *opening,
			 struct petal_client_call *call,
			 const struct petal_output *output)
{
	uint32_t queue = petal_output_queue(output);
	uint32_t change = output->queue - queue;
	const char *fault = NULL;

	if (!petal_states_has(&opening->ring.log, queue)) {
		opening_refuse_state(opening, call, queue);
		return false;
	}
	if (petal_states_is_unused(opening->ring.log.queues[queue - 1].name)) {
		opening_end(opening, call, -ENXIO, NULL);
		return false;
	}
	if (output->key == 0)
		fault = "an output for a queue with states has no key, expected one that is not 0";
	else if (change != 0 && (output->after_ns != 0 || output->id != 0 ||
				 output->trace != NULL))
		fault = "a state has a delay, an id or a trace, expected none";
	else if ((change & PETAL_STATE_DELETE) != 0 &&
		 (change != PETAL_STATE_DELETE || output->length != 0 ||
		  output->expires_ns != 0))
		fault = "the deletion of a state has a value or an expiry, expected only a key";
	if (fault != NULL)
		opening_end(opening, call, -EINVAL, fault);
	return fault == NULL;
}

bool opening_lacks_budget(const struct opening *opening,
			  const struct petal_output *output)
{
	struct petal_states states;
	struct petal_state state;
	uint64_t slot;

	if (!petal_states_has(&opening->ring.log, output->queue))
		return false;
	states = petal_states_of(&opening->ring.log);
	return petal_load(&states.head->is_full, PETAL_RELAXED) != 0 &&
	       petal_states_find(&states, output->queue, output->key, &slot,
				 &state) == -ENOENT;
}

void opening_count_states(const struct opening *opening, unsigned i,
			  json_t *queue)
{
	const struct petal_states_head *head;

	if (!petal_states_has(&opening->ring.log, i + 1))
		return;
	head = petal_states_of(&opening->ring.log).head;
	json_object_set_new(queue, "state", json_true());
	json_object_set_new(queue, "states",
			    json_integer((json_int_t)petal_load(
				    &head->queues[i].count, PETAL_RELAXED)));
	json_object_set_new(queue, "state_bytes",
			    json_integer((json_int_t)petal_load(
				    &head->queues[i].bytes, PETAL_RELAXED)));
}

/* Timers. */

bool opening_fire(struct opening *opening, struct opening_timers *timers)
{
	struct petal_output outputs[PETAL_CLIENT_RECEIPTS_MAX];
	struct petal_ring *ring = &opening->ring;
	unsigned count = timers->count;
	struct petal_ring_ticket ticket;
	uint64_t now_ns;

	if (count == 0)
		return true;
	now_ns = petal_clock_now_ns();
	timers->count = 0;
	timers->bytes = 0;
	for (unsigned i = 0; i < count; i++) {
		const struct petal_message *timer = &timers->at[i];

		outputs[i] = (struct petal_output){
			.queue = timer->queue,
			.length = timer->length - (uint32_t)sizeof(timer->key),
			.bytes = (const uint8_t *)timer->bytes +
				 sizeof(timer->key),
			.expires_ns = petal_message_left_ns(timer, now_ns),
			.has_span = true,
			.trace = timer->trace,
		};
		memcpy(&outputs[i].key, timer->bytes, sizeof(timer->key));
	}
	ring->waits_for = PETAL_LEVEL_MEM2;
	if (opening_may_send(opening) &&
	    petal_ring_pass(ring, timers->at, count, outputs, count, 0,
			    &ticket) == 0) {
		opening->fired_pos = ticket.end_pos;
		return true;
	}
	for (unsigned i = 0; i < count; i++)
		petal_ring_release(ring, &timers->at[i], AGAIN_NS, 0);
	return false;
}

bool opening_add_timer(struct opening *opening, struct opening_timers *timers,
		       const struct petal_message *timer)
{
	bool has_room = true;

	if (timers->count == PETAL_CLIENT_RECEIPTS_MAX ||
	    timers->bytes + timer->length >
		    opening->ring.log.geometry.data_bytes / 128)
		has_room = opening_fire(opening, timers);
	timers->at[timers->count++] = *timer;
	timers->bytes += timer->length;
	return has_room;
}
