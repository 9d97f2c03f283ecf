/* SPDX-License-Identifier: Apache-2.0 */
#include "topology/sim/ring.h"

#include <search.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/durable/claim.h"

#define TEND_NS PETAL_MS(20) /* the least time before a worker is tended */

TAILQ_HEAD(letters, letter);

struct key {
	uint64_t key;
	TAILQ_ENTRY(key) link, ready;
	bool is_ready;
	struct letters letters;
	uint8_t *value;
	uint32_t value_length;
	uint64_t expires_ns;
	uint64_t ordinal; /* for scans */

	/* The lease of the first letter, or its delay. */
	uint64_t lease;            /* 0: none */
	struct sim_handle *holder; /* NULL: none that lives */
	uint64_t until_ns;
	struct petal_end end; /* at that time */
};

struct letter {
	TAILQ_ENTRY(letter) link;
	struct petal_message message;
	struct petal_trace trace;
	uint64_t queued_ns;
	bool is_repeated; /* the ring will refuse its next commit */
	uint8_t bytes[];
};

struct queue {
	struct sim_ring *ring;
	char name[STORE_QUEUE_BYTES]; /* "": it was deleted */
	bool has_state;
	void *tree;
	TAILQ_HEAD(, key) keys, ready;
	struct letters plain;
	uint64_t drain_ns; /* until then, only a deletion gets messages */
};

struct sim_ring {
	const struct sim_world *operations;
	void *world;
	bool repeats;
	struct letter *taken; /* by sim_ring_take() */
	char name[STORE_QUEUE_BYTES];
	struct queue queues[STORE_QUEUES_MAX];
	unsigned queue_count;
	uint64_t serial;
	struct sim_handle *handles;
	struct store_calls
		waiting; /* takes, awaits, drops, and messages for a new kind */
	struct letters delayed;
};

enum stage { SENT, WAITING, ANSWERED };

/* The private part of a call. */
struct errand {
	struct sim_handle *handle;
	uint64_t at_ns; /* when it arrives at the ring, or back at the handle */
	bool is_cancelled;
	int result;
	char why[200];
	size_t count;
	struct store_item *items;
};

struct receipt {
	struct queue *queue;
	uint64_t key, lease;
};

static uint64_t now_of(const struct sim_ring *ring)
{
	return petal_kernel_now_ns(ring->operations->kernel(ring->world));
}

/* A simulation cannot go on without memory. */
static void *must(void *memory)
{
	if (memory == NULL) {
		fputs("petalith: there is no memory for a simulated ring\n",
		      stderr);
		abort();
	}
	return memory;
}

static void *copy_of(const void *bytes, size_t length)
{
	void *copy = must(calloc(1, length + 1));

	return length > 0 ? memcpy(copy, bytes, length) : copy;
}

static void at(struct sim_ring *ring, uint64_t at_ns, petal_kernel_call *call,
	       void *arg, const void *bytes, size_t length)
{
	if (at_ns == PETAL_CLOCK_NEVER)
		return;
	if (petal_kernel_after(ring->operations->kernel(ring->world),
			       at_ns > now_of(ring) ? at_ns - now_of(ring) : 0,
			       call, arg, bytes, length) < 0)
		must(NULL);
	ring->operations->count(ring->world, 1);
}

static void begin_event(struct sim_ring *ring)
{
	ring->operations->count(ring->world, -1);
}

/* The way between a handle and its ring. */

static void on_pump(void *arg, const void *bytes, size_t length);

/* Returns when the next message of a way arrives, which keeps their order. */
static uint64_t travel(struct sim_handle *handle, uint64_t *last_ns)
{
	struct sim_ring *ring = handle->ring;
	uint64_t at_ns = now_of(ring);

	if (ring->operations->latency_ns != NULL)
		at_ns += ring->operations->latency_ns(ring->world,
						      ++ring->serial);
	if (at_ns > *last_ns || *last_ns == now_of(ring)) {
		*last_ns = at_ns;
		at(ring, at_ns, on_pump, handle, NULL, 0);
	}
	return *last_ns;
}

static bool is_cut(const struct sim_handle *handle)
{
	const struct sim_world *operations = handle->ring->operations;

	return operations->is_cut != NULL && operations->is_cut(handle);
}

static void rouse(struct sim_handle *handle)
{
	handle->is_woken = true;
	if (handle->store.notify != NULL)
		handle->store.notify(handle->store.context);
	if (handle->ring->operations->rouse != NULL)
		handle->ring->operations->rouse(handle);
}

static void answer(struct store_call *call, int result)
{
	struct errand *errand = call->own;
	struct sim_handle *handle = errand->handle;

	errand->result = result;
	errand->at_ns = travel(handle, &handle->answered_ns);
	call->stage = ANSWERED;
	TAILQ_INSERT_TAIL(&handle->answered, call, link);
}

[[gnu::format(printf, 3, 4)]]
static void refuse(struct store_call *call, int err, const char *format, ...)
{
	struct errand *errand = call->own;
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(errand->why, sizeof(errand->why), format, arguments);
	va_end(arguments);
	answer(call, err);
}

static struct store_item *add_item(struct store_call *call, const void *value,
				   size_t length)
{
	struct errand *errand = call->own;
	struct store_item *item;

	errand->items = must(reallocarray(errand->items, errand->count + 1,
					  sizeof(*errand->items)));
	item = &errand->items[errand->count++];
	*item = (struct store_item){
		.value = value != NULL ? copy_of(value, length) : NULL,
		.value_length = (uint32_t)length,
	};
	return item;
}

/* Queues and keys. */

static struct queue *queue_find(struct sim_ring *ring, const char *name)
{
	for (unsigned i = 0; i < ring->queue_count; i++) {
		if (strcmp(ring->queues[i].name, name) == 0)
			return &ring->queues[i];
	}
	return NULL;
}

static struct queue *queue_add(struct sim_ring *ring, const char *name,
			       bool has_state)
{
	struct queue *queue = has_state ? queue_find(ring, "") : NULL;

	if (queue == NULL)
		queue = &ring->queues[ring->queue_count++];
	queue->ring = ring;
	queue->has_state = has_state;
	queue->drain_ns = 0;
	strcpy(queue->name, name);
	TAILQ_INIT(&queue->keys);
	TAILQ_INIT(&queue->ready);
	TAILQ_INIT(&queue->plain);
	return queue;
}

/* Finds or creates a queue for a call. NULL: the call is refused. */
static struct queue *queue_for(struct sim_ring *ring, struct store_call *call,
			       const char *name, bool has_state)
{
	struct queue *queue = queue_find(ring, name);

	if (queue == NULL && call->verb >= STORE_READ)
		refuse(call, -ENOENT,
		       "the ring '%s' has no actors of the kind '%s'",
		       ring->name, name);
	else if (queue == NULL && ring->queue_count == STORE_QUEUES_MAX &&
		 !(has_state && queue_find(ring, "") != NULL))
		refuse(call, -ENOSPC, STORE_NO_PLACE, name, ring->name,
		       store_remedy(has_state));
	else if (queue == NULL)
		return queue_add(ring, name, has_state);
	else if (queue->has_state != has_state)
		refuse(call, -EINVAL, "the queue '%s' of the ring '%s' %s",
		       name, ring->name,
		       has_state
			       ? "keeps no states, expected another name for the kind"
			       : "belongs to actors, expected a plain queue");
	else
		return queue;
	return NULL;
}

static int compare_keys(const void *a, const void *b)
{
	uint64_t first = *(const uint64_t *)a, second = *(const uint64_t *)b;

	return (first > second) - (first < second);
}

static struct key *key_find(struct queue *queue, uint64_t number)
{
	struct key **found = tfind(&number, &queue->tree, compare_keys);

	return found != NULL ? *found : NULL;
}

static struct key *key_get(struct queue *queue, uint64_t number)
{
	struct key *key = key_find(queue, number);

	if (key != NULL)
		return key;
	key = must(calloc(1, sizeof(*key)));
	key->key = number;
	key->ordinal = ++queue->ring->serial;
	TAILQ_INIT(&key->letters);
	TAILQ_INSERT_TAIL(&queue->keys, key, link);
	must(tsearch(key, &queue->tree, compare_keys));
	return key;
}

static bool is_claim(const struct key *key, struct durable_claim *ret_claim)
{
	return key != NULL && key->value != NULL &&
	       durable_claim_read(key->key, key->value, key->value_length,
				  ret_claim);
}

/* An id and its claim outlast their time while a repetition may wait: see claim.h. */
static bool is_held_id(struct queue *queue, const struct key *key)
{
	struct durable_claim claim;
	const struct key *actor;

	if (!is_claim(key, &claim) &&
	    !is_claim(key_find(queue, durable_claim_key(key->key)), &claim))
		return false;
	queue = queue_find(queue->ring, claim.kind);
	actor = queue != NULL ? key_find(queue, claim.actor) : NULL;
	return actor != NULL && !TAILQ_EMPTY(&actor->letters) &&
	       TAILQ_FIRST(&actor->letters)->queued_ns <= key->expires_ns;
}

static bool has_value(struct queue *queue, const struct key *key)
{
	return key != NULL && key->value != NULL &&
	       (now_of(queue->ring) < key->expires_ns ||
		is_held_id(queue, key));
}

/* After each change of a key: offers its first letter, or frees the key if it is empty. */
static void key_tidy(struct queue *queue, struct key *key)
{
	if (TAILQ_EMPTY(&key->letters) && key->value == NULL) {
		tdelete(key, &queue->tree, compare_keys);
		TAILQ_REMOVE(&queue->keys, key, link);
		free(key);
	} else if (!TAILQ_EMPTY(&key->letters) && key->lease == 0 &&
		   !key->is_ready) {
		key->is_ready = true;
		TAILQ_INSERT_TAIL(&queue->ready, key, ready);
	}
}

static void enqueue(struct queue *queue, struct letter *letter)
{
	struct key *key = key_get(queue, letter->message.key);

	letter->queued_ns = now_of(queue->ring);
	TAILQ_INSERT_TAIL(&key->letters, letter, link);
	key_tidy(queue, key);
}

/* Leases. */

static void serve_waiting(struct sim_ring *ring);

static struct key *leased(const struct receipt *receipt)
{
	struct key *key = key_find(receipt->queue, receipt->key);

	return key != NULL && key->lease == receipt->lease ? key : NULL;
}

static struct receipt receipt_at(const struct store_call *call, uint32_t i)
{
	struct receipt receipt;

	memcpy(&receipt, &call->receipts[i], sizeof(receipt));
	return receipt;
}

static void end_lease(struct queue *queue, struct key *key)
{
	struct petal_message *message = &TAILQ_FIRST(&key->letters)->message;
	struct petal_ends *ends = &message->ends;
	uint16_t *count = key->end.kind == PETAL_END_LATE   ? &ends->late
			  : key->end.kind == PETAL_END_DIED ? &ends->died
							    : &ends->returned;

	message->redelivered++;
	*count += *count < UINT16_MAX;
	memmove(ends->last + 1, ends->last,
		sizeof(ends->last) - sizeof(ends->last[0]));
	ends->last[0] = key->end;
	key->lease = 0;
	key_tidy(queue, key);
}

static void on_lease(void *arg, const void *bytes, size_t length)
{
	struct sim_ring *ring = arg;
	struct receipt receipt;
	struct key *key;

	memcpy(&receipt, bytes, length);
	begin_event(ring);
	key = leased(&receipt);
	if (key == NULL || key->until_ns > now_of(ring))
		return;
	end_lease(receipt.queue, key);
	serve_waiting(ring);
}

static struct receipt hold(struct queue *queue, struct key *key,
			   uint64_t for_ns)
{
	const struct receipt receipt = { queue, key->key, key->lease };

	key->until_ns = petal_clock_after_ns(now_of(queue->ring), for_ns);
	at(queue->ring, key->until_ns, on_lease, queue->ring, &receipt,
	   sizeof(receipt));
	return receipt;
}

static void take(struct queue *queue, struct store_call *call)
{
	struct errand *errand = call->own;
	struct key *key;

	while (errand->count < call->most &&
	       (key = TAILQ_FIRST(&queue->ready)) != NULL) {
		struct letter *letter = TAILQ_FIRST(&key->letters);
		struct store_item *item = add_item(
			call, key->value, key->value ? key->value_length : 0);
		struct receipt receipt;

		TAILQ_REMOVE(&queue->ready, key, ready);
		key->is_ready = false;
		key->lease = ++queue->ring->serial;
		key->holder = errand->handle;
		/* Only the takes of a kind with one try are not early. */
		letter->is_repeated &= call->is_early;
		key->end = (struct petal_end){ .kind = PETAL_END_LATE };
		receipt = hold(queue, key, call->for_ns);
		memcpy(&item->receipt, &receipt, sizeof(receipt));
		item->message = letter->message;
		item->message.bytes =
			copy_of(letter->bytes, letter->message.length);
		if (letter->message.trace != NULL)
			item->message.trace =
				copy_of(&letter->trace, sizeof(letter->trace));
	}
}

static void change(struct sim_ring *ring, struct store_call *call)
{
	const struct receipt receipt = receipt_at(call, 0);
	struct key *key = leased(&receipt);

	if (key == NULL) {
		refuse(call, -ESTALE, "the lease of a message had ended");
		return;
	}
	if (call->verb == STORE_RELEASE) {
		key->lease = ++ring->serial;
		key->holder = NULL;
		key->end = (struct petal_end){ PETAL_END_RETURNED,
					       (int16_t)call->reason };
	}
	hold(receipt.queue, key, call->for_ns);
	answer(call, 0);
}

/* Commits. */

static void on_due(void *arg, const void *bytes, size_t length)
{
	struct queue *queue = arg;
	struct letter *letter;

	memcpy(&letter, bytes, length);
	begin_event(queue->ring);
	TAILQ_REMOVE(&queue->ring->delayed, letter, link);
	if (letter->message.queue == 0)
		free(letter);
	else
		enqueue(queue, letter);
	serve_waiting(queue->ring);
}

static void put(struct queue *queue, const struct store_output *output)
{
	struct sim_ring *ring = queue->ring;
	struct letter *letter = must(malloc(sizeof(*letter) + output->length));

	letter->message = (struct petal_message){
		.bytes = letter->bytes,
		.length = output->length,
		.queue = (uint32_t)(queue - ring->queues) + 1,
		.lsn = ++ring->serial,
		.key = output->key,
	};
	letter->is_repeated = ring->repeats;
	memcpy(letter->bytes, output->bytes, output->length);
	if (output->trace != NULL) {
		letter->trace = *output->trace;
		letter->message.trace = &letter->trace;
	}
	if (!queue->has_state) {
		TAILQ_INSERT_TAIL(&queue->plain, letter, link);
	} else if (output->after_ns == 0) {
		enqueue(queue, letter);
	} else {
		TAILQ_INSERT_TAIL(&ring->delayed, letter, link);
		at(ring, petal_clock_after_ns(now_of(ring), output->after_ns),
		   on_due, queue, &letter, sizeof(struct letter *));
	}
}

static void set(struct queue *queue, const struct store_output *output)
{
	struct key *key = key_get(queue, output->key);

	free(key->value);
	key->value = output->effect == STORE_SET
			     ? copy_of(output->bytes, output->length)
			     : NULL;
	key->value_length = output->length;
	key->expires_ns = output->expires_ns == 0
				  ? PETAL_CLOCK_NEVER
				  : now_of(queue->ring) + output->expires_ns;
	key_tidy(queue, key);
}

/* Returns the kind that a message of the commit is for, and that no worker has created; or NULL. */
static const char *missing_kind(struct sim_ring *ring,
				const struct store_call *call)
{
	for (uint32_t i = 0; i < call->output_count; i++) {
		if (call->outputs[i].effect == STORE_SEND &&
		    queue_find(ring, call->outputs[i].queue) == NULL)
			return call->outputs[i].queue;
	}
	return NULL;
}

/* Returns whether the receipt is valid, and its message has no second run to come. */
static bool check_lease(const struct receipt *receipt)
{
	struct key *key = leased(receipt);

	if (key == NULL || !TAILQ_FIRST(&key->letters)->is_repeated)
		return key != NULL;
	TAILQ_FIRST(&key->letters)->is_repeated = false;
	key->end = (struct petal_end){ PETAL_END_RETURNED, -ECANCELED };
	end_lease(receipt->queue, key);
	return false;
}

static void commit(struct sim_ring *ring, struct store_call *call)
{
	const char *kind = missing_kind(ring, call);

	if (kind != NULL) {
		refuse(call, call->receipt_count > 0 ? STORE_NO_KIND : -EAGAIN,
		       STORE_NO_WORKER, kind);
		return;
	}
	for (uint32_t i = 0; i < call->output_count; i++) {
		if (queue_for(ring, call, call->outputs[i].queue,
			      call->outputs[i].effect != STORE_PUT) == NULL)
			return;
	}
	for (uint32_t i = 0; i < call->receipt_count; i++) {
		const struct receipt receipt = receipt_at(call, i);

		if (!check_lease(&receipt)) {
			refuse(call, -ESTALE,
			       "the lease of a message had ended");
			return;
		}
	}
	for (uint32_t i = 0; i < call->receipt_count; i++) {
		const struct receipt receipt = receipt_at(call, i);
		struct key *key = leased(&receipt);
		struct letter *letter = TAILQ_FIRST(&key->letters);

		TAILQ_REMOVE(&key->letters, letter, link);
		free(letter);
		key->lease = 0;
		key_tidy(receipt.queue, key);
	}
	call->lsn = ring->serial + 1;
	for (uint32_t i = 0; i < call->output_count; i++) {
		const struct store_output *output = &call->outputs[i];
		struct queue *queue = queue_find(ring, output->queue);

		if (ring->operations->note != NULL)
			ring->operations->note(ring->world, output->length);
		if (output->effect >= STORE_SET)
			set(queue, output);
		else
			put(queue, output);
	}
	answer(call, 0);
}

static void letters_free(struct letters *letters)
{
	for (struct letter *letter = TAILQ_FIRST(letters), *next;
	     letter != NULL; letter = next) {
		next = TAILQ_NEXT(letter, link);
		free(letter);
	}
}

static void key_free(void *memory)
{
	struct key *key = memory;

	letters_free(&key->letters);
	free(key->value);
	free(key);
}

static bool has_lease(const struct queue *queue)
{
	const struct key *key;

	TAILQ_FOREACH(key, &queue->keys, link)
	{
		if (key->lease != 0 && key->end.kind != PETAL_END_RETURNED)
			return true;
	}
	return false;
}

static bool has_values(const struct queue *queue)
{
	const struct key *key;

	TAILQ_FOREACH(key, &queue->keys, link)
	{
		if (key->value != NULL)
			return true;
	}
	return false;
}

static void on_drained(void *arg, const void *bytes, size_t length)
{
	struct sim_ring *ring = arg;

	(void)bytes, (void)length;
	begin_event(ring);
	serve_waiting(ring);
}

static bool is_draining(struct queue *queue)
{
	const struct store_call *call;
	bool is = now_of(queue->ring) < queue->drain_ns;

	TAILQ_FOREACH(call, &queue->ring->waiting, link)
	{
		is |= call->verb == STORE_DROP &&
		      strcmp(call->queue, queue->name) == 0;
	}
	return is && !has_values(queue);
}

static bool has_letters(const struct queue *queue)
{
	const struct letter *letter;
	bool has = !TAILQ_EMPTY(&queue->keys);

	TAILQ_FOREACH(letter, &queue->ring->delayed, link)
	{
		has |= letter->message.queue == queue - queue->ring->queues + 1;
	}
	return has;
}

static void drop(struct queue *queue, struct store_call *call)
{
	struct sim_ring *ring = queue->ring;
	struct letter *letter;

	if (!call->drains && !has_values(queue) && has_letters(queue)) {
		refuse(call, -ENOTEMPTY,
		       "cannot delete the kind '%s': it still has messages",
		       queue->name);
		return;
	}
	if (!TAILQ_EMPTY(&queue->keys)) {
		queue->drain_ns = now_of(ring) + PETAL_S(1);
		at(ring, queue->drain_ns, on_drained, ring, NULL, 0);
		refuse(call,
		       has_values(queue)  ? -ENOTEMPTY
		       : has_lease(queue) ? -ETIMEDOUT
					  : STORE_HAS_MESSAGES,
		       "cannot delete the kind '%s': it still has %s",
		       queue->name, has_values(queue) ? "states" : "messages");
		return;
	}
	TAILQ_FOREACH(letter, &ring->delayed, link)
	{
		if (letter->message.queue == queue - ring->queues + 1)
			letter->message.queue = 0;
	}
	queue->name[0] = 0;
	answer(call, 0);
}

/* Reads. */

static bool is_done(struct queue *queue, const struct store_call *call)
{
	const struct key *key = key_find(queue, call->key);

	return key == NULL || TAILQ_EMPTY(&key->letters) ||
	       TAILQ_FIRST(&key->letters)->message.lsn > call->lsn;
}

static void scan(struct queue *queue, struct store_call *call)
{
	const struct errand *errand = call->own;
	const struct key *key;

	TAILQ_FOREACH(key, &queue->keys, link)
	{
		if (key->ordinal < call->key || !has_value(queue, key))
			continue;
		if (errand->count == call->most)
			break;
		add_item(call, key->value, key->value_length)->message.key =
			key->key;
	}
	call->key = key != NULL ? key->ordinal : 0;
}

/* Returns false if the call waits on. */
static bool look(struct queue *queue, struct store_call *call)
{
	const struct errand *errand = call->own;
	const struct key *key;
	bool waits = call->verb == STORE_TAKE || call->verb == STORE_AWAIT;

	if (call->verb == STORE_DROP)
		waits = has_lease(queue) && !has_values(queue);
	else if (call->verb == STORE_TAKE && !TAILQ_EMPTY(&queue->ready) &&
		 (call->drains || !is_draining(queue)))
		take(queue, call);
	else if (call->verb == STORE_SCAN)
		scan(queue, call);
	else if (call->verb != STORE_TAKE &&
		 has_value(queue, key = key_find(queue, call->key)))
		add_item(call, key->value, key->value_length);
	return errand->count > 0 || errand->is_cancelled ||
	       now_of(queue->ring) >= call->deadline_ns || !waits;
}

/* @queue: NULL if it was deleted while the call waited */
static void end_look(struct queue *queue, struct store_call *call)
{
	const struct errand *errand = call->own;

	if (call->verb == STORE_DROP && queue != NULL)
		drop(queue, call);
	else
		answer(call, (int)errand->count);
}

static bool awaits_kind(struct sim_ring *ring, const struct store_call *call)
{
	return call->receipt_count == 0 && missing_kind(ring, call) != NULL &&
	       !((const struct errand *)call->own)->is_cancelled &&
	       now_of(ring) < call->deadline_ns;
}

static void serve_commits(struct sim_ring *ring)
{
	for (struct store_call *call = TAILQ_FIRST(&ring->waiting), *next;
	     call != NULL; call = next) {
		next = TAILQ_NEXT(call, link);
		if (call->verb != STORE_COMMIT ||
		    is_cut(((struct errand *)call->own)->handle) ||
		    awaits_kind(ring, call))
			continue;
		TAILQ_REMOVE(&ring->waiting, call, link);
		commit(ring, call);
	}
}

static void retry(struct queue *queue, struct store_call *call)
{
	struct key *key;

	TAILQ_FOREACH(key, &queue->keys, link)
	{
		if (key->lease != 0 && key->end.kind == PETAL_END_RETURNED &&
		    key->end.reason == STORE_AWAITS_CODE)
			end_lease(queue, key);
	}
	answer(call, 0);
}

static void serve_waiting(struct sim_ring *ring)
{
	serve_commits(ring);
	for (struct store_call *call = TAILQ_FIRST(&ring->waiting), *next;
	     call != NULL; call = next) {
		const struct errand *errand = call->own;
		struct queue *queue;

		next = TAILQ_NEXT(call, link);
		if (call->verb == STORE_COMMIT)
			continue;
		queue = queue_find(ring, call->queue);
		if (is_cut(errand->handle) ||
		    (queue != NULL && !look(queue, call)))
			continue;
		TAILQ_REMOVE(&ring->waiting, call, link);
		end_look(queue, call);
	}
}

static void execute(struct sim_ring *ring, struct store_call *call)
{
	struct queue *queue;

	if (call->verb == STORE_COMMIT && awaits_kind(ring, call)) {
		call->stage = WAITING;
		TAILQ_INSERT_TAIL(&ring->waiting, call, link);
	} else if (call->verb == STORE_COMMIT) {
		commit(ring, call);
	} else if (call->verb == STORE_EXTEND || call->verb == STORE_RELEASE) {
		change(ring, call);
	} else if (call->verb == STORE_QUEUES) {
		for (queue = ring->queues;
		     queue < ring->queues + ring->queue_count; queue++) {
			if (queue->has_state && queue->name[0] != 0)
				add_item(call, queue->name,
					 strlen(queue->name));
		}
		answer(call, 0);
	} else if ((queue = queue_for(ring, call, call->queue, true)) == NULL) {
		return;
	} else if (call->verb == STORE_RETRY) {
		retry(queue, call);
	} else if (call->verb == STORE_FATE) {
		answer(call, is_done(queue, call));
	} else if (look(queue, call)) {
		end_look(queue, call);
	} else {
		call->stage = WAITING;
		TAILQ_INSERT_TAIL(&ring->waiting, call, link);
	}
}

/* Handles. */

static bool has_arrived(const struct store_call *call, uint64_t now_ns)
{
	return call != NULL && ((struct errand *)call->own)->at_ns <= now_ns;
}

/* During a cut, a call ends at its deadline without the ring's answer. */
static void expire(struct sim_handle *handle, struct store_calls *calls)
{
	for (struct store_call *call = TAILQ_FIRST(calls), *next; call != NULL;
	     call = next) {
		struct errand *errand = call->own;

		next = TAILQ_NEXT(call, link);
		if (errand->handle != handle ||
		    (!errand->is_cancelled &&
		     now_of(handle->ring) < call->deadline_ns))
			continue;
		TAILQ_REMOVE(calls, call, link);
		call->stage = ANSWERED;
		errand->result = -ETIMEDOUT;
		strcpy(errand->why, "the node is cut off from the ring");
		TAILQ_INSERT_TAIL(&handle->arrived, call, link);
	}
}

static void on_pump(void *arg, const void *bytes, size_t length)
{
	struct sim_handle *handle = arg;
	struct sim_ring *ring = handle->ring;
	uint64_t now_ns = now_of(ring);
	struct store_call *call;

	(void)bytes, (void)length;
	begin_event(ring);
	if (handle->durable == NULL)
		return;
	if (is_cut(handle)) {
		expire(handle, &handle->sent);
		expire(handle, &ring->waiting);
		expire(handle, &handle->answered);
	} else {
		while (has_arrived(call = TAILQ_FIRST(&handle->sent), now_ns)) {
			TAILQ_REMOVE(&handle->sent, call, link);
			execute(ring, call);
			/* It may have created a kind, whose earlier messages come first. */
			if (call->verb == STORE_TAKE ||
			    (call->verb == STORE_GET &&
			     strcmp(call->queue, STORE_ANSWERS) != 0))
				serve_commits(ring);
		}
		serve_waiting(ring);
		while (has_arrived(call = TAILQ_FIRST(&handle->answered),
				   now_ns)) {
			TAILQ_REMOVE(&handle->answered, call, link);
			TAILQ_INSERT_TAIL(&handle->arrived, call, link);
		}
	}
	if (!TAILQ_EMPTY(&handle->arrived) || handle->alarm_ns <= now_ns) {
		handle->alarm_ns = PETAL_CLOCK_NEVER;
		rouse(handle);
	}
}

static struct sim_handle *handle_of(struct store *store)
{
	return STORE_OF(store, struct sim_handle, store);
}

static void handle_start(struct store *store, struct store_call *call)
{
	struct sim_handle *handle = handle_of(store);
	struct errand *errand = must(calloc(1, sizeof(*errand)));

	errand->handle = handle;
	errand->at_ns = travel(handle, &handle->sent_ns);
	call->own = errand;
	call->stage = SENT;
	TAILQ_INSERT_TAIL(&handle->sent, call, link);
	at(handle->ring, call->deadline_ns, on_pump, handle, NULL, 0);
}

static void handle_cancel(struct store *store, struct store_call *call)
{
	struct sim_handle *handle = handle_of(store);
	struct errand *errand = call->own;

	if (!errand->is_cancelled)
		at(handle->ring, 0, on_pump, handle, NULL, 0);
	errand->is_cancelled = true;
}

static void handle_unlock(struct store *store);

static void end_takes(struct sim_handle *handle)
{
	struct store_call *call;

	TAILQ_FOREACH(call, &handle->ring->waiting, link)
	{
		if (call->verb == STORE_TAKE && !call->drains &&
		    ((struct errand *)call->own)->handle == handle)
			handle_cancel(&handle->store, call);
	}
}

/* As the thread of a real store, while a handler sleeps. */
static void on_tend(void *arg, const void *bytes, size_t length)
{
	struct sim_handle *handle = arg;
	struct store *store = &handle->store;

	(void)bytes, (void)length;
	begin_event(handle->ring);
	if (handle->durable == NULL || now_of(handle->ring) < handle->tend_ns)
		return;
	handle->tend_ns = PETAL_CLOCK_NEVER;
	if (store->tend != NULL && now_of(handle->ring) >= store->tend_ns) {
		store->tend(store->tended, handle_start);
		end_takes(handle);
		rouse(handle);
	}
	handle_unlock(store);
}

static void handle_unlock(struct store *store)
{
	struct sim_handle *handle = handle_of(store);
	uint64_t at_ns = now_of(handle->ring) + TEND_NS;

	if (store->tend_ns > at_ns)
		at_ns = store->tend_ns;
	if (store->tend != NULL && at_ns < handle->tend_ns) {
		handle->tend_ns = at_ns;
		at(handle->ring, at_ns, on_tend, handle, NULL, 0);
	}
}

static void end_arrived(struct sim_handle *handle)
{
	struct store_call *call;

	while ((call = TAILQ_FIRST(&handle->arrived)) != NULL) {
		struct errand *errand = call->own;

		TAILQ_REMOVE(&handle->arrived, call, link);
		for (size_t i = 0; i < errand->count; i++) {
			if (errand->result >= 0)
				call->each(call, &errand->items[i]);
			free((void *)errand->items[i].value);
			free((void *)errand->items[i].message.bytes);
			free((void *)errand->items[i].message.trace);
		}
		call->done(call, errand->result, errand->why);
		free(errand->items);
		free(errand);
	}
}

static int handle_step(struct store *store, uint64_t deadline_ns)
{
	struct sim_handle *handle = handle_of(store);
	int err;

	handle->is_sleeping = true;
	err = handle->ring->operations->sleep(
		handle, handle->is_woken ? 0 : deadline_ns);
	handle->is_sleeping = false;
	if (err < 0)
		return err;
	handle->is_woken = false;
	end_arrived(handle);
	return 0;
}

static void handle_alarm(struct store *store, uint64_t at_ns)
{
	struct sim_handle *handle = handle_of(store);

	if (at_ns < handle->alarm_ns && store->notify != NULL) {
		handle->alarm_ns = at_ns;
		at(handle->ring, at_ns, on_pump, handle, NULL, 0);
	}
}

static void handle_wake(struct store *store)
{
	rouse(handle_of(store));
}

static const char *handle_waits(struct store *store)
{
	return is_cut((const struct sim_handle *)(const void *)store)
		       ? "the node is cut off from the ring"
		       : NULL;
}

static void return_messages(struct sim_handle *handle)
{
	struct sim_ring *ring = handle->ring;
	struct key *key;

	for (unsigned i = 0; i < ring->queue_count; i++) {
		TAILQ_FOREACH(key, &ring->queues[i].keys, link)
		{
			if (key->lease == 0 || key->holder != handle)
				continue;
			key->end.kind = PETAL_END_DIED;
			end_lease(&ring->queues[i], key);
		}
	}
	serve_waiting(ring);
}

/* The calls on their way to the ring are lost. */
static void handle_close(struct store *store)
{
	struct sim_handle *handle = handle_of(store);
	struct store_calls *waiting = &handle->ring->waiting;
	struct store_call *call, *next;

	handle->durable = NULL;
	for (call = TAILQ_FIRST(waiting); call != NULL; call = next) {
		next = TAILQ_NEXT(call, link);
		if (((struct errand *)call->own)->handle != handle)
			continue;
		TAILQ_REMOVE(waiting, call, link);
		TAILQ_INSERT_TAIL(&handle->arrived, call, link);
	}
	TAILQ_CONCAT(&handle->arrived, &handle->answered, link);
	TAILQ_CONCAT(&handle->arrived, &handle->sent, link);
	TAILQ_FOREACH(call, &handle->arrived, link)
	{
		struct errand *errand = call->own;

		errand->result = -ECANCELED;
		strcpy(errand->why, "the client was closed");
	}
	end_arrived(handle);
	if (!handle->is_silent && !is_cut(handle))
		return_messages(handle);
	if (handle->ring->operations->close != NULL)
		handle->ring->operations->close(handle);
}

static int handle_take(struct store *store, const char *queue,
		       const void **ret_bytes)
{
	return sim_ring_take(handle_of(store)->ring, queue, SIZE_MAX,
			     ret_bytes);
}

/* Rings. */

struct sim_ring *sim_ring_open(const struct sim_world *operations, void *world,
			       const char *name, bool repeats)
{
	struct sim_ring *ring = must(calloc(1, sizeof(*ring)));

	snprintf(ring->name, sizeof(ring->name), "%s", name);
	ring->operations = operations;
	ring->world = world;
	ring->repeats = repeats;
	TAILQ_INIT(&ring->waiting);
	TAILQ_INIT(&ring->delayed);
	queue_add(ring, STORE_ANSWERS, true);
	queue_add(ring, STORE_DEAD, false);
	return ring;
}

const char *sim_ring_name(const struct sim_ring *ring)
{
	return ring->name;
}

struct sim_handle *sim_ring_handles(const struct sim_ring *ring)
{
	return ring->handles;
}

struct sim_handle *sim_ring_connect(struct sim_ring *ring, void *owner)
{
	static const struct store_operations operations = {
		.start = handle_start,
		.unlock = handle_unlock,
		.cancel = handle_cancel,
		.step = handle_step,
		.alarm = handle_alarm,
		.wake = handle_wake,
		.waits = handle_waits,
		.take = handle_take,
		.close = handle_close,
	};
	struct sim_handle *handle = must(malloc(sizeof(*handle)));

	*handle = (struct sim_handle){
		.store = { .operations = &operations, .fd = -1 },
		.next = ring->handles,
		.ring = ring,
		.owner = owner,
		.sent = TAILQ_HEAD_INITIALIZER(handle->sent),
		.answered = TAILQ_HEAD_INITIALIZER(handle->answered),
		.arrived = TAILQ_HEAD_INITIALIZER(handle->arrived),
		.alarm_ns = PETAL_CLOCK_NEVER,
		.tend_ns = PETAL_CLOCK_NEVER,
	};
	return ring->handles = handle;
}

int sim_ring_take(struct sim_ring *ring, const char *queue, size_t most,
		  const void **ret_bytes)
{
	struct queue *plain = queue_find(ring, queue);
	struct letter *letter = plain != NULL ? TAILQ_FIRST(&plain->plain)
					      : NULL;

	if (letter == NULL)
		return -ENOENT;
	if (letter->message.length > most)
		return -EMSGSIZE;
	TAILQ_REMOVE(&plain->plain, letter, link);
	free(ring->taken);
	ring->taken = letter;
	*ret_bytes = letter->bytes;
	return (int)letter->message.length;
}

void sim_ring_follow_cuts(struct sim_ring *ring)
{
	for (struct sim_handle *handle = ring->handles; handle != NULL;
	     handle = handle->next) {
		if (handle->durable != NULL)
			at(ring, 0, on_pump, handle, NULL, 0);
	}
}

void sim_ring_close(struct sim_ring *ring)
{
	for (struct sim_handle *handle; (handle = ring->handles) != NULL;
	     free(handle)) {
		handle->is_silent = true;
		if (handle->durable != NULL)
			petal_durable_abandon(handle->durable);
		ring->handles = handle->next;
	}
	for (unsigned i = 0; i < ring->queue_count; i++) {
		tdestroy(ring->queues[i].tree, key_free);
		letters_free(&ring->queues[i].plain);
	}
	letters_free(&ring->delayed);
	free(ring->taken);
	free(ring);
}
