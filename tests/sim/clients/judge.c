/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Judges what programs are told, and looks at no log. Each try to put a message has a number of its
 * own, which is in the message's bytes. So a delivery proves which call has taken effect.
 */
#include "tests/sim/clients/private.h"

#include <stdarg.h>

#include "fabric/log/hash_slots.h"

/* A client that was silent for so long may be taken for dead. */
#define SILENCE_NS PETAL_S(3)
/* fabric/client.h: a call may end so late. */
#define LATE_NS PETAL_S(4)
/* docs/operating/security.md: a revoked key stops working within this time. */
#define REVOCATION_NS PETAL_S(10)

#define EACH(it)                                  \
	for (struct item *it = first; it != NULL; \
	     it = it->number < items.count ? items.at[it->number] : NULL)

static SIM_LIST(struct item *) items;
static struct item *first;
static SIM_LIST(const char *) broken;
static struct item *last_of_key[QUEUES][SHARD_KEYS];
static uint64_t progress_ns, drained_ns[QUEUES];

bool judge(bool holds, const char *rule, const char *format, ...)
{
	va_list arguments;
	char why[1024];

	if (holds)
		return true;
	for (size_t i = 0; i < broken.count; i++) {
		if (strcmp(broken.at[i], rule) == 0)
			return false;
	}
	*SIM_PUSH(broken) = rule;
	va_start(arguments, format);
	vsnprintf(why, sizeof(why), format, arguments);
	va_end(arguments);
	fprintf(stderr, "seed %" PRIu64 ", %.6f s: %s: %s\n",
		sim_current->options.seed, (double)os_now_ns() / 1e9, rule,
		why);
	return false;
}

bool judge_has_failed(void)
{
	return broken.count > 0;
}

struct item *judge_item(const struct program *p, enum queue queue, uint64_t key,
			uint32_t length)
{
	struct item *item = os_zeros(sizeof(*item));

	*SIM_PUSH(items) = item;
	first = items.at[0];
	*item = (struct item){
		.number = (uint32_t)items.count,
		.length = length,
		.queue = queue,
		.key = key,
		.producer = p->process->pid,
		.has_results = queue == STOCK ||
			       (queue == JOBS && os_dice(4) != 0),
	};
	return item;
}

void judge_body(const struct item *item, uint8_t *ret_bytes)
{
	memset(ret_bytes, (int)(item->number * 7), item->length);
	memcpy(ret_bytes, &item->number, sizeof(item->number));
}

static bool is_before(uint64_t event_ns, uint64_t begun_ns)
{
	return event_ns != 0 && event_ns < begun_ns;
}

/* Calls. */

/* Such a call may find the budget full. The caller checks that a refusal has no effect. */
static bool sets_state(const struct petal_client_call *call)
{
	for (unsigned i = 0; i < call->output_count; i++) {
		if (call->outputs[i].queue & PETAL_STATE_SET)
			return true;
	}
	return false;
}

void judge_call(const struct program *p, const struct petal_client_call *call,
		uint64_t begun_ns)
{
	uint64_t revoked_ns = p->access->revoked_ns;
	int result = call->result;

	judge(result >= 0 || result == -ETIMEDOUT || result == -EAGAIN ||
		      (result == -ESTALE && call->receipt_count > 0) ||
		      (result == -ENOBUFS && sets_state(call)) ||
		      (result == -EACCES && revoked_ns != 0),
	      "error", "a call of %s with verb %d ends with %d: %s", p->name,
	      call->verb, result, petal_client_why(p->client));
	judge(revoked_ns == 0 || result < 0 ||
		      begun_ns < revoked_ns + REVOCATION_NS,
	      "revoked", "%s is served %.1f s after its key was revoked",
	      p->name, (double)(begun_ns - revoked_ns) / 1e9);
	judge(call->verb != PETAL_CLIENT_TAKE || result != 0 ||
		      p->queue != STOCK,
	      "empty", "%s is told that a queue with %u messages is empty",
	      p->name, TOKENS);
	judge(petal_clock_now_ns() <=
		      petal_clock_after_ns(call->deadline_ns,
					   LATE_NS + p->cut_off_ns),
	      "deadline", "a call of %s with verb %d ends %.1f s late", p->name,
	      call->verb,
	      (double)(petal_clock_now_ns() - call->deadline_ns) / 1e9);
	if (call->verb != PETAL_CLIENT_FORWARD)
		return;
	met->unknown_outcomes += result == -ETIMEDOUT;
	met->full_rings += result == -EAGAIN &&
			   petal_client_waits(p->client) == -EAGAIN;
}

bool judge_is_refusal(int result)
{
	return result < 0 && result != -ETIMEDOUT && result != -ENODATA;
}

/* Puts and acknowledgements. */

static void note_done(struct item *item)
{
	if (item->done_ns != 0)
		return;
	item->done_ns = os_now_ns();
	met->client_messages++;
	if (item->queue <= RESULTS)
		progress_ns = os_now_ns();
}

static void check_refusal(const struct item *item)
{
	judge(item->refusal == 0 || item->put_ns == 0, "definite",
	      "message %u exists, and its call has ended with %d", item->number,
	      item->refusal);
}

static void note_put(struct item *item)
{
	struct item *source = item->source;

	if (item->put_ns == 0)
		item->put_ns = os_now_ns();
	check_refusal(item);
	if (source == NULL)
		return;
	judge(source->result == NULL || source->result == item, "once",
	      "message %u has two results", source->number);
	source->result = item;
	note_done(source);
}

static void note_place(struct item *item, uint64_t lsn, uint32_t index)
{
	uint64_t place = lsn << 16 | (index & 0xffff);

	judge(item->place == 0 || item->place == place, "once",
	      "message %u is at %" PRIu64 ".%" PRIu64 " and at %" PRIu64 ".%u",
	      item->number, item->place >> 16, item->place & 0xffff, lsn,
	      index);
	if (item->place == 0)
		item->placed_ns = os_now_ns();
	item->place = place;
	note_put(item);
}

void judge_put(struct item *item, const struct petal_client_call *call,
	       unsigned output)
{
	item->is_put = call->result == 0;
	/* With shards, a call may have several records, and only a delivery shows the place. */
	if (item->is_put && sharding.is_on)
		note_put(item);
	else if (item->is_put && call->lsn == 0)
		judge(item->acks > 0, "once",
		      "message %u has no lsn, and is not done", item->number);
	else if (item->is_put)
		note_place(item, call->lsn, call->index + output);
	else if (judge_is_refusal(call->result))
		item->refusal = call->result;
	check_refusal(item);
}

void judge_ack(struct item *item, int result)
{
	item->acks -= judge_is_refusal(result);
	if (result != 0)
		return;
	judge(!item->is_acked, "once", "message %u is acknowledged twice",
	      item->number);
	item->is_acked = true;
	note_done(item);
}

/* Leases. */

/* Whether the program may rely on being the only worker of the message's key. */
static bool is_exclusive(const struct program *p, const struct lease *lease)
{
	return lease->item->key != 0 && !lease->is_ending && program_runs(p) &&
	       os_now_ns() < lease->until_ns &&
	       p->cut_off_ns < lease->cut_off_ns + SILENCE_NS;
}

/* As in SQS, a message may come again while later ones of its batch are leased. */
static void check_rivals(const struct program *p, const struct lease *lease)
{
	const struct item *item = lease->item;

	for (const struct program *q = programs; q < programs + PROGRAMS; q++) {
		for (unsigned i = 0; i < q->held_count; i++) {
			const struct item *other = q->held[i].item;

			judge(other->queue != item->queue ||
				      other->key != item->key ||
				      (lease->batch != 0 &&
				       lease->batch == q->held[i].batch) ||
				      (q->held[i].batch != 0 &&
				       item->place < other->place) ||
				      !is_exclusive(q, &q->held[i]),
			      "key",
			      "%s gets message %u, while %s has message %u of that key",
			      p->name, item->number, q->name, other->number);
		}
	}
}

/* Each older message of the key is done, or came earlier in the same batch. */
static void check_turn(struct item *item)
{
	struct item **last = &last_of_key[item->queue][item->key];

	EACH(older)
	{
		if (older->queue == item->queue && older->key == item->key &&
		    older->place != 0 && older->place < item->place)
			judge(older->acks > 0 || (item->batch != 0 &&
						  older->batch == item->batch),
			      "order",
			      "message %u comes before message %u of its key",
			      item->number, older->number);
	}
	if (*last != NULL && *last != item && (*last)->batch == 0)
		judge((*last)->place < item->place, "order",
		      "message %u comes after message %u of its key",
		      item->number, (*last)->number);
	met->batches += *last != NULL && item->batch != 0 &&
			(*last)->batch == item->batch;
	*last = item;
}

static struct item *identify(const struct program *p,
			     const struct petal_client_message *message)
{
	uint8_t bytes[BODY_BYTES_MAX];
	uint32_t number = 0;
	struct item *item;

	if (message->length >= sizeof(number))
		memcpy(&number, message->bytes, sizeof(number));
	SIM_EXPECT(sim_current, number > 0 && number <= items.count,
		   "%s gets a message that nobody has put", p->name);
	item = items.at[number - 1];
	judge_body(item, bytes);
	judge(item->queue == p->queue && item->key == message->key &&
		      item->length == message->length &&
		      memcmp(bytes, message->bytes, item->length) == 0,
	      "bytes", "message %u has changed", number);
	return item;
}

void judge_delivery(const struct program *p, struct lease *lease,
		    const struct petal_client_message *message,
		    uint64_t begun_ns)
{
	struct item *item = lease->item = identify(p, message);

	note_place(item, message->lsn, message->index);
	judge(!is_before(item->done_ns, begun_ns), "once",
	      "%s gets message %u, which is done", p->name, item->number);
	judge(!p->is_owner || judge_waiting(p->queue) == item, "order",
	      "%s owns its queue, and gets message %u too early", p->name,
	      item->number);
	met->redeliveries += item->taken_ns != 0;
	item->taken_ns = os_now_ns();
	item->has_left_batch |= item->batch != 0;
	item->batch = lease->batch;
	if (!is_exclusive(p, lease))
		return;
	check_rivals(p, lease);
	check_turn(item);
}

/* A view is right, or says that it may be wrong. */
void judge_view(const struct program *p,
		const struct petal_client_message *view)
{
	met->views += petal_client_view_is_in_ring(view);
	if (petal_client_view_check(view) == 0)
		identify(p, view);
	else
		met->overwritten_views++;
}

void judge_stale(const struct program *p, const struct lease *lease)
{
	met->stale_leases++;
	judge(!is_exclusive(p, lease), "lease",
	      "%s is told that its lease of message %u has ended", p->name,
	      lease->item->number);
}

/* Counts. */

static bool surely_waits(const struct item *item, uint64_t begun_ns)
{
	return is_before(item->put_ns, begun_ns) && item->acks == 0;
}

static unsigned number_of(const json_t *counts, const char *name)
{
	return (unsigned)json_integer_value(json_object_get(counts, name));
}

void judge_count(enum queue queue, const json_t *counts, uint64_t begun_ns)
{
	unsigned told =
		number_of(counts, "ready") + number_of(counts, "leased") +
		number_of(counts, "delayed") + number_of(counts, "behind") +
		number_of(counts, "outside");
	bool is_whole = json_is_true(json_object_get(counts, "given"));
	unsigned least = 0, most = 0;

	EACH(item)
	{
		if (item->queue != queue)
			continue;
		/* A result may still be in an outbox. */
		least += surely_waits(item, begun_ns) &&
			 (!sharding.is_on || item->source == NULL ||
			  is_before(item->placed_ns, begun_ns));
		most += item->refusal == 0 &&
			!is_before(item->done_ns, begun_ns);
	}
	met->counts++;
	judge(is_whole ? least <= told && told <= most
		       : told <= most || sharding_may_count_twice(),
	      "count", "queue %d has %u to %u messages, and counts %u", queue,
	      least, most, told);
}

void judge_awaited(const struct item *item)
{
	met->awaits++;
	judge(item->acks > 0, "await",
	      "message %u is called done, and nobody has acknowledged it",
	      item->number);
}

void judge_drained(enum queue queue, uint64_t begun_ns)
{
	met->drains++;
	drained_ns[queue] = begun_ns;
	EACH(item)
	{
		if (item->queue != queue || !is_before(item->put_ns, begun_ns))
			continue;
		judge(item->acks > 0, "drained",
		      "queue %d is called drained, and nobody has acknowledged message %u",
		      queue, item->number);
		note_done(item);
	}
}

const struct item *judge_waiting(enum queue queue)
{
	EACH(item)
	{
		if (item->queue == queue && item->put_ns != 0 &&
		    item->done_ns == 0)
			return item;
	}
	return NULL;
}

static bool is_in(const struct item *item, uint64_t lanes)
{
	return item->key != 0 && (lanes >> petal_lane(item->key) & 1) != 0;
}

const struct item *judge_waiting_in(uint64_t lanes, uint32_t from)
{
	EACH(item)
	{
		if (item->number >= from && is_in(item, lanes) &&
		    (item->source == NULL || item->put_ns != 0) &&
		    item->done_ns == 0)
			return item;
	}
	return NULL;
}

uint32_t judge_item_count(void)
{
	return (uint32_t)items.count;
}

const struct item *judge_last_item(void)
{
	return items.at[items.count - 1];
}

uint64_t judge_progress_ns(void)
{
	return progress_ns;
}

uint64_t judge_drained_ns(enum queue queue)
{
	return drained_ns[queue];
}

/* With shards, only the messages of one key have an order. The sender of a result is a key, too. */
static bool are_ordered(const struct item *a, const struct item *b)
{
	if (!sharding.is_on)
		return a->producer == b->producer;
	if (a->key == 0 || a->key != b->key || a->queue != b->queue ||
	    a->place == 0 || b->place == 0)
		return false;
	if (a->source == NULL)
		return a->producer == b->producer;
	/* A worker that releases a message but keeps the rest of its batch gives up the order. */
	if (a->producer != b->producer &&
	    (a->source->has_left_batch || b->source->has_left_batch))
		return false;
	return a->source->key != 0 && a->source->key == b->source->key;
}

/* A queue accepts the puts of one client in the order of their calls. */
static void check_sequence(const struct item *item)
{
	for (size_t i = item->number; i < items.count; i++) {
		const struct item *next = items.at[i];

		if (!next->is_put || !are_ordered(item, next))
			continue;
		judge(item->place < next->place, "sequence",
		      "message %u has overtaken message %u of its producer",
		      next->number, item->number);
		return;
	}
}

void judge_end(void)
{
	EACH(item)
	{
		if (item->is_put)
			check_sequence(item);
		if (item->queue == STOCK || item->put_ns == 0)
			continue;
		judge(item->acks > 0, item->taken_ns == 0 ? "lost" : "definite",
		      "message %u is gone without an acknowledgement",
		      item->number);
		judge(!item->has_results || item->result != NULL, "lost",
		      "message %u is gone without its result", item->number);
	}
}
