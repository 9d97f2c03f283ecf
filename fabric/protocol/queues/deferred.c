/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/queues/deferred.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "actors/queue/keys.h"
#include "actors/queue/rounds.h"
#include "fabric/log/pack.h"
#include "shm/invariant.h"

int petal_aside_open(struct petal_aside *aside, uint32_t capacity)
{
	void *keys = calloc(1, petal_keys_bytes(capacity));

	*aside = (struct petal_aside){
		.messages = calloc(capacity, sizeof(*aside->messages)),
		.keys = petal_keys_at(keys, capacity),
		.ready.places = calloc(capacity, sizeof(uint32_t)),
		.later.places = calloc(capacity, sizeof(uint32_t)),
		.capacity = capacity,
	};
	if (petal_holds_open(&aside->holds, capacity) == 0 && keys != NULL &&
	    aside->messages != NULL && aside->ready.places != NULL &&
	    aside->later.places != NULL)
		return 0;
	petal_aside_close(aside);
	return -ENOMEM;
}

void petal_aside_close(struct petal_aside *aside)
{
	petal_holds_close(&aside->holds);
	free(aside->messages);
	free(aside->keys.links);
	free(aside->ready.places);
	free(aside->later.places);
	*aside = (struct petal_aside){ 0 };
}

int petal_aside_grow(struct petal_aside *aside)
{
	struct petal_aside more, grown = *aside;

	if (aside->capacity > UINT32_MAX / 2 ||
	    petal_aside_open(&more, 2 * aside->capacity) < 0)
		return -ENOMEM;
	petal_keys_copy(&aside->keys, aside->end, &more.keys);
	grown.messages = memcpy(more.messages, aside->messages,
				aside->end * sizeof(*more.messages));
	grown.holds.slots = memcpy(more.holds.slots, aside->holds.slots,
				   aside->end * sizeof(*more.holds.slots));
	grown.ready.places = memcpy(more.ready.places, aside->ready.places,
				    aside->ready.count * sizeof(uint32_t));
	grown.later.places = memcpy(more.later.places, aside->later.places,
				    aside->later.count * sizeof(uint32_t));
	grown.keys = more.keys;
	grown.capacity = grown.holds.slot_count = more.capacity;
	petal_aside_close(aside);
	*aside = grown;
	return 0;
}

#define RECOUNT_NS UINT64_C(1000000000)
/* A shorter delay would count for much longer than it lasts. */
#define SOON_NS (RECOUNT_NS / 10)
#define SWEEP_NS (RECOUNT_NS / 2)
/* A sweep passes so many messages of a key that stay, because each removal walks through them. */
#define SWEEP_PASSES 256u

/*
 * Returns when the message needs a slot: when it is due, or when it expires
 * before that.
 */
static uint64_t moment_of(const struct petal_aside_message *message)
{
	uint64_t lapse_ns = message->terms.lapse_ns;

	return lapse_ns != 0 && lapse_ns < message->terms.due_ns
		       ? lapse_ns
		       : message->terms.due_ns;
}

static bool is_before(const struct petal_aside *aside,
		      const struct petal_aside_heap *heap, uint32_t a,
		      uint32_t b)
{
	const struct petal_aside_message *x = &aside->messages[a];
	const struct petal_aside_message *y = &aside->messages[b];

	if (heap == &aside->later)
		return moment_of(x) < moment_of(y);
	return x->rank != y->rank ? x->rank < y->rank : x->turn < y->turn;
}

static void heap_put(const struct petal_aside *aside,
		     struct petal_aside_heap *heap, uint32_t place)
{
	uint32_t at = heap->count++;

	heap->bytes += petal_aside_cost(&aside->messages[place].item);
	for (; at > 0 &&
	       is_before(aside, heap, place, heap->places[(at - 1) / 2]);
	     at = (at - 1) / 2)
		heap->places[at] = heap->places[(at - 1) / 2];
	heap->places[at] = place;
}

static uint32_t heap_take(const struct petal_aside *aside,
			  struct petal_aside_heap *heap)
{
	uint32_t top = heap->places[0], last = heap->places[--heap->count];
	uint32_t at = 0, next;

	heap->bytes -= petal_aside_cost(&aside->messages[top].item);
	while ((next = 2 * at + 1) < heap->count) {
		if (next + 1 < heap->count &&
		    is_before(aside, heap, heap->places[next + 1],
			      heap->places[next]))
			next++;
		if (!is_before(aside, heap, heap->places[next], last))
			break;
		heap->places[at] = heap->places[next];
		at = next;
	}
	heap->places[at] = last;
	return top;
}

void petal_aside_sift(struct petal_aside *aside)
{
	uint32_t count = aside->later.count;

	aside->later.count = 0;
	aside->later.bytes = 0;
	for (uint32_t at = 0; at < count; at++) {
		uint32_t place = aside->later.places[at];

		if (!aside->messages[place].leaves)
			heap_put(aside, &aside->later, place);
		aside->messages[place].leaves = false;
	}
}

void petal_aside_purge(struct petal_aside *aside, uint64_t lsn)
{
	for (uint32_t place = 0; place < aside->end; place++) {
		if (aside->messages[place].item.lsn - 1 < lsn)
			aside->messages[place].terms.lapse_ns = 1;
	}
	petal_aside_sift(aside);
}

bool petal_aside_has(const struct petal_aside *aside, uint64_t key)
{
	return aside->count > 0 && key != 0 &&
	       petal_keys_find(&aside->keys, key) != 0;
}

int petal_aside_put(struct petal_aside *aside,
		    const struct petal_queue_item *item,
		    const struct petal_queue_terms *terms, bool is_behind,
		    uint32_t *ret_place)
{
	uint32_t place = aside->free != 0 ? aside->free - 1 : aside->end;

	if (place == aside->capacity)
		return -EAGAIN;
	if (aside->free != 0)
		aside->free = aside->messages[place].item.index;
	else
		aside->end++;
	aside->count++;
	aside->messages[place] = (struct petal_aside_message){ .item = *item };
	if (terms != NULL) {
		aside->messages[place].terms = *terms;
		petal_aside_expect(aside, terms);
	}
	if (terms != NULL && terms->key != 0 &&
	    !petal_keys_add(&aside->keys, place, terms->key))
		is_behind = true;
	if (!is_behind)
		petal_aside_let(aside, place);
	else if (terms != NULL && terms->due_ns > aside->asked_ns + SOON_NS)
		aside->delayed_behind++;
	*ret_place = aside->newest = place;
	return 0;
}

static uint64_t name_at(const struct petal_aside *aside, uint32_t place)
{
	return petal_pack_message(aside->messages[place].item.lsn,
				  aside->messages[place].item.index);
}

void petal_aside_link(struct petal_aside *aside, uint32_t place)
{
	const struct petal_queue_terms *terms = &aside->messages[place].terms;
	uint64_t name = name_at(aside, place);
	uint32_t older, next;

	if (terms->key == 0)
		return;
	older = petal_keys_find(&aside->keys, terms->key);
	if (older != 0 && name_at(aside, older - 1) > name) {
		next = petal_keys_oldest(&aside->keys, terms->key) - 1;
		for (older = 0; name_at(aside, next) < name;
		     petal_keys_next(&aside->keys, next, &next))
			older = next + 1;
	}
	petal_keys_insert(&aside->keys, place, terms->key, older);
	PETAL_INVARIANT("aside.key_stays_in_order",
			!petal_keys_next(&aside->keys, place, &next) ||
				name_at(aside, next) >= name);
	petal_aside_expect(aside, terms);
}

static void put_by_name(struct petal_aside *aside, uint32_t place)
{
	struct petal_aside_message *message = &aside->messages[place];

	message->rank = name_at(aside, place);
	message->turn = 0;
	aside->rank = MAX(aside->rank, message->rank);
	heap_put(aside, &aside->ready, place);
}

/* By its name, a retry would pass the messages from a backlog again and again. */
static void put_due(struct petal_aside *aside, uint32_t place)
{
	if (!aside->is_rationed && aside->messages[place].history.deliveries <
					   PETAL_QUEUE_FIRST_TRIES) {
		put_by_name(aside, place);
		return;
	}
	aside->messages[place].rank = aside->rank;
	aside->messages[place].turn = ++aside->turn;
	heap_put(aside, &aside->ready, place);
}

void petal_aside_let(struct petal_aside *aside, uint32_t place)
{
	struct petal_aside_message *message = &aside->messages[place];

	if (message->terms.due_ns == 0 || message->history.holder != 0) {
		put_by_name(aside, place);
	} else if (message->terms.due_ns == PETAL_ASIDE_AGAIN_NS) {
		message->terms.due_ns = 0;
		put_due(aside, place);
	} else {
		heap_put(aside, &aside->later, place);
	}
}

void petal_aside_expect(struct petal_aside *aside,
			const struct petal_queue_terms *terms)
{
	if (terms->key != 0 && terms->lapse_ns != 0 &&
	    (aside->lapse_ns == 0 || terms->lapse_ns < aside->lapse_ns))
		aside->lapse_ns = terms->lapse_ns;
}

uint64_t petal_aside_sweep_ns(const struct petal_aside *aside)
{
	return aside->lapse_ns == 0
		       ? UINT64_MAX
		       : MAX(aside->lapse_ns, aside->swept_ns + SWEEP_NS);
}

bool petal_aside_expire(struct petal_queue_terms *terms,
			const struct petal_queue_history *history,
			uint64_t now_ns)
{
	if (terms->lapse_ns == 0 || terms->lapse_ns > now_ns ||
	    history->holder != 0)
		return false;
	*terms = (struct petal_queue_terms){ .lapse_ns = 1 };
	return true;
}

/* Makes a message that is behind ready, if it has expired. */
static bool sweep_one(struct petal_aside *aside, uint32_t place)
{
	struct petal_aside_message *message = &aside->messages[place];
	uint32_t oldest;

	if (!petal_aside_expire(&message->terms, &message->history,
				aside->swept_ns))
		return false;
	if (petal_keys_remove(&aside->keys, place, &oldest))
		aside->messages[oldest].is_gated |= message->is_gated;
	message->is_gated = false;
	put_by_name(aside, place);
	return true;
}

/* Sweeps the first followers of a hold. */
static void sweep_behind(struct petal_aside *aside, struct petal_holds *holds,
			 uint32_t slot)
{
	uint32_t first, next;

	while ((first = petal_holds_at(holds, slot)->behind) != 0) {
		bool has_next = petal_keys_next(&aside->keys, first - 1, &next);

		if (!sweep_one(aside, first - 1))
			return;
		petal_holds_follow(holds, slot, has_next ? next + 1 : 0);
	}
}

static void sweep_key(struct petal_aside *aside, uint64_t key)
{
	uint32_t at = petal_keys_oldest(&aside->keys, key) - 1, next;

	for (uint32_t passed = 0; passed < SWEEP_PASSES &&
				  petal_keys_next(&aside->keys, at, &next);) {
		if (sweep_one(aside, next))
			continue;
		at = next;
		passed++;
	}
	do
		at = petal_keys_oldest(&aside->keys, key);
	while (at != 0 && aside->messages[at - 1].is_gated &&
	       sweep_one(aside, at - 1));
}

void petal_aside_sweep(struct petal_aside *aside, struct petal_holds *slots,
		       uint64_t now_ns)
{
	aside->swept_ns = now_ns;
	aside->lapse_ns = 0;
	for (uint32_t slot = 0; slot < slots->slot_count; slot++) {
		if (petal_holds_at(slots, slot)->bytes != 0)
			sweep_behind(aside, slots, slot);
	}
	for (uint32_t place = 0; place < aside->end; place++) {
		bool is_newest;
		uint64_t key = petal_keys_of(&aside->keys, place, &is_newest);

		if (key != 0 && is_newest)
			sweep_key(aside, key);
	}
	for (uint32_t place = 0; place < aside->end; place++)
		petal_aside_expect(aside, &aside->messages[place].terms);
}

uint64_t petal_aside_due_bytes(const struct petal_aside *aside, uint64_t now_ns)
{
	uint64_t bytes = 0;

	for (uint32_t at = 0; at < aside->later.count; at++) {
		const struct petal_aside_message *message =
			&aside->messages[aside->later.places[at]];

		if (moment_of(message) <= now_ns)
			bytes += petal_aside_cost(&message->item);
	}
	return bytes;
}

bool petal_aside_promote(struct petal_aside *aside, uint64_t now_ns)
{
	if (aside->later.count == 0 ||
	    moment_of(&aside->messages[aside->later.places[0]]) > now_ns)
		return false;
	put_due(aside, heap_take(aside, &aside->later));
	return true;
}

uint32_t petal_aside_last(struct petal_aside *aside)
{
	struct petal_aside_heap *heap = &aside->ready;
	uint32_t last = heap->count - 1, at = last, place;

	for (uint32_t leaf = heap->count / 2; leaf < last; leaf++) {
		if (is_before(aside, heap, heap->places[at],
			      heap->places[leaf]))
			at = leaf;
	}
	/* The last one changes places with the end of the heap, which may have to rise. */
	place = heap->places[at];
	for (; at > 0 && at != last &&
	       is_before(aside, heap, heap->places[last],
			 heap->places[(at - 1) / 2]);
	     at = (at - 1) / 2)
		heap->places[at] = heap->places[(at - 1) / 2];
	heap->places[at] = heap->places[last];
	return heap->places[last] = place;
}

void petal_aside_park_last(struct petal_aside *aside)
{
	uint32_t place = aside->ready.places[--aside->ready.count], oldest;

	aside->ready.bytes -= petal_aside_cost(&aside->messages[place].item);
	petal_keys_remove(&aside->keys, place, &oldest);
}

uint64_t petal_aside_ready_pos(const struct petal_aside *aside)
{
	uint64_t first = UINT64_MAX;

	for (uint32_t i = 0; i < aside->ready.count; i++) {
		uint64_t pos =
			petal_holds_at(&aside->holds, aside->ready.places[i])
				->pos;

		if (pos < first)
			first = pos;
	}
	return first;
}

static bool lacks_ration(const struct petal_aside *aside)
{
	return aside->is_rationed && aside->ration <= 0;
}

bool petal_aside_is_held_back(const struct petal_aside *aside, uint64_t now_ns)
{
	return lacks_ration(aside) && aside->later.count > 0 &&
	       moment_of(&aside->messages[aside->later.places[0]]) <= now_ns;
}

uint32_t petal_aside_overdue(const struct petal_aside *aside, uint64_t now_ns)
{
	uint32_t count = 0;

	if (!petal_aside_is_held_back(aside, now_ns))
		return 0;
	for (uint32_t at = 0; at < aside->later.count; at++)
		count += moment_of(&aside->messages[aside->later.places[at]]) <=
			 now_ns;
	return count;
}

static bool waits_with_key(const struct petal_aside *aside, uint32_t place,
			   uint64_t now_ns)
{
	const struct petal_aside_message *message = &aside->messages[place];

	return message->terms.key != 0 && message->history.holder == 0 &&
	       moment_of(message) > now_ns + SOON_NS;
}

uint32_t petal_aside_delayed_behind(struct petal_aside *aside, uint64_t now_ns)
{
	uint32_t count = 0;

	aside->asked_ns = now_ns;
	if (aside->delayed_behind == 0 || now_ns < aside->recount_ns)
		return aside->delayed_behind;
	for (uint32_t place = 0; place < aside->end; place++)
		count += waits_with_key(aside, place, now_ns);
	for (uint32_t at = 0; at < aside->later.count; at++)
		count -= waits_with_key(aside, aside->later.places[at], now_ns);
	aside->recount_ns = now_ns + RECOUNT_NS;
	return aside->delayed_behind = count;
}

uint64_t petal_aside_due_ns(const struct petal_aside *aside)
{
	return aside->later.count == 0 || lacks_ration(aside)
		       ? UINT64_MAX
		       : moment_of(&aside->messages[aside->later.places[0]]);
}

bool petal_aside_first(struct petal_aside *aside, uint64_t now_ns,
		       uint32_t *ret_place)
{
	while (petal_aside_due_ns(aside) <= now_ns) {
		uint32_t place = heap_take(aside, &aside->later);

		aside->ration -= petal_aside_cost(&aside->messages[place].item);
		put_due(aside, place);
	}
	if (aside->ready.count == 0)
		return false;
	*ret_place = aside->ready.places[0];
	return true;
}

bool petal_aside_take(struct petal_aside *aside, uint32_t *ret_next)
{
	uint32_t place = heap_take(aside, &aside->ready);
	bool has_next = petal_keys_remove(&aside->keys, place, ret_next);

	petal_aside_drop(aside, place);
	return has_next;
}

void petal_aside_drop(struct petal_aside *aside, uint32_t place)
{
	petal_holds_end(&aside->holds, place);
	aside->messages[place] = (struct petal_aside_message){
		.item.index = aside->free,
	};
	aside->free = place + 1;
	aside->count--;
}

bool petal_aside_has_name(const struct petal_aside *aside, uint64_t lsn,
			  uint32_t index)
{
	for (uint32_t place = 0; aside->count > 0 && place < aside->end;
	     place++) {
		const struct petal_queue_item *item =
			&aside->messages[place].item;

		if (index == UINT32_MAX
			    ? item->lsn - 1 < lsn
			    : item->lsn == lsn && item->index == index)
			return true;
	}
	return false;
}
