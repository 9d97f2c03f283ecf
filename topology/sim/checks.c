/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checkers. That of the register tries the orders of concurrent operations, and remembers the
 * states that have led nowhere: the method of Wing and Gong, with the cache of Lowe.
 */
#include "topology/sim/private.h"

#define STATES_MAX (1u << 22)
#define NONE SIZE_MAX

struct item {
	size_t stream;
	uint64_t id;
	size_t place; /* among the sent or the received items */
	uint64_t arrivals;
};

struct items {
	struct item *at;
	size_t count;
};

struct operation {
	bool is_write;
	uint64_t value;
	size_t begin, end; /* moments; @end may be NONE */
};

struct stream {
	char *name;
	const struct item *last; /* the newest one that has arrived */
};

struct sim_history {
	struct stream *streams;
	size_t stream_count;
	struct items sent, received;
	struct operation *operations;
	size_t operation_count, moments;
};

static struct sim_history *history_of(struct petal_sim *sim)
{
	if (!sim->history)
		sim->history = calloc(1, sizeof(*sim->history));
	return sim->history;
}

void history_free(struct sim_history *history)
{
	if (!history)
		return;
	for (size_t i = 0; i < history->stream_count; i++)
		free(history->streams[i].name);
	free(history->streams);
	free(history->sent.at);
	free(history->received.at);
	free(history->operations);
	free(history);
}

/* ---- streams ---- */

static size_t stream_find(struct sim_history *history, const char *name)
{
	struct stream *streams;
	size_t i = 0;

	for (; i < history->stream_count; i++) {
		if (strcmp(history->streams[i].name, name) == 0)
			return i;
	}
	streams = sim_grow(history->streams, i, sizeof(*streams));
	if (!streams)
		return NONE;
	history->streams = streams;
	streams[i].name = strdup(name);
	return streams[i].name ? history->stream_count++ : NONE;
}

static void item_add(struct petal_sim *sim, bool is_sent, const char *name,
		     uint64_t id)
{
	struct sim_history *history = history_of(sim);
	size_t stream = history ? stream_find(history, name) : NONE;
	struct items *items;
	struct item *at;

	if (stream == NONE) {
		sim_lack(sim);
		return;
	}
	items = is_sent ? &history->sent : &history->received;
	at = sim_grow(items->at, items->count, sizeof(*at));
	if (!at) {
		sim_lack(sim);
		return;
	}
	items->at = at;
	at[items->count] = (struct item){ .stream = stream,
					  .id = id,
					  .place = items->count };
	items->count++;
}

void petal_sim_sent(struct petal_sim *sim, const char *stream, uint64_t id)
{
	item_add(sim, true, stream, id);
}

void petal_sim_received(struct petal_sim *sim, const char *stream, uint64_t id)
{
	item_add(sim, false, stream, id);
}

static int item_compare(const void *first, const void *second)
{
	const struct item *a = first, *b = second;

	if (a->stream != b->stream)
		return a->stream < b->stream ? -1 : 1;
	return (a->id > b->id) - (a->id < b->id);
}

/* Sorts a copy of the sent items, and keeps the first place of each. Return: their number. */
static size_t items_sort(struct item *items, size_t count)
{
	size_t kept = 0;

	qsort(items, count, sizeof(*items), item_compare);
	for (size_t i = 0; i < count; i++) {
		if (!kept || item_compare(&items[kept - 1], &items[i]) != 0)
			items[kept++] = items[i];
		else if (items[i].place < items[kept - 1].place)
			items[kept - 1] = items[i];
	}
	return kept;
}

static void arrival_check(struct petal_sim *sim, unsigned promises,
			  const struct item *got, struct item *item)
{
	struct stream *stream = &sim->history->streams[got->stream];

	if (!item) {
		petal_sim_fail(sim,
			       "the item %" PRIu64
			       " of '%s' has arrived, but nobody has sent it",
			       got->id, stream->name);
	} else if (item->arrivals++) {
		if (promises & PETAL_SIM_NO_REPEAT)
			petal_sim_fail(sim,
				       "the item %" PRIu64
				       " of '%s' has arrived twice",
				       got->id, stream->name);
	} else {
		if (promises & PETAL_SIM_IN_ORDER && stream->last &&
		    stream->last->place > item->place)
			petal_sim_fail(
				sim,
				"the item %" PRIu64
				" of '%s' has overtaken the item %" PRIu64,
				stream->last->id, stream->name, got->id);
		stream->last = item;
	}
}

static void streams_check(struct petal_sim *sim, unsigned promises)
{
	struct sim_history *history = sim->history;
	struct item *sent = calloc(history->sent.count + 1, sizeof(*sent));
	size_t count;

	if (!sent) {
		sim_lack(sim);
		return;
	}
	for (size_t i = 0; i < history->sent.count; i++)
		sent[i] = history->sent.at[i];
	count = items_sort(sent, history->sent.count);
	for (size_t i = 0; i < history->stream_count; i++)
		history->streams[i].last = NULL;
	for (size_t i = 0; i < history->received.count; i++) {
		const struct item *got = &history->received.at[i];

		arrival_check(sim, promises, got,
			      bsearch(got, sent, count, sizeof(*sent),
				      item_compare));
	}
	for (size_t i = 0; i < count && promises & PETAL_SIM_NO_LOSS; i++) {
		if (!sent[i].arrivals)
			petal_sim_fail(sim,
				       "the item %" PRIu64
				       " of '%s' has never arrived",
				       sent[i].id,
				       history->streams[sent[i].stream].name);
	}
	free(sent);
}

/* ---- the register ---- */

static uint64_t operation_begin(struct petal_sim *sim, bool is_write,
				uint64_t value)
{
	struct sim_history *history = history_of(sim);
	struct operation *at = history ? sim_grow(history->operations,
						  history->operation_count,
						  sizeof(*at))
				       : NULL;

	if (!at) {
		sim_lack(sim);
		return 0;
	}
	history->operations = at;
	at[history->operation_count] =
		(struct operation){ is_write, value, ++history->moments, NONE };
	return ++history->operation_count;
}

uint64_t petal_sim_begin_write(struct petal_sim *sim, uint64_t value)
{
	uint64_t number = operation_begin(sim, true, value);

	petal_sim_note(sim, "#%" PRIu64 " begins to write %" PRIu64, number,
		       value);
	return number;
}

uint64_t petal_sim_begin_read(struct petal_sim *sim)
{
	uint64_t number = operation_begin(sim, false, 0);

	petal_sim_note(sim, "#%" PRIu64 " begins to read", number);
	return number;
}

void petal_sim_end(struct petal_sim *sim, uint64_t number, uint64_t value)
{
	struct sim_history *history = sim->history;
	struct operation *operation;

	if (!history || number - 1 >= history->operation_count ||
	    history->operations[number - 1].end != NONE) {
		sim_misuse(sim, -EINVAL,
			   "petal_sim_end() has got the number %" PRIu64
			   ": expected that of an open operation",
			   number);
		return;
	}
	operation = &history->operations[number - 1];
	operation->end = ++history->moments;
	if (!operation->is_write)
		operation->value = value;
	petal_sim_note(sim, "#%" PRIu64 " has %s %" PRIu64, number,
		       operation->is_write ? "written" : "read",
		       operation->value);
}

/* The starts and ends that have no place in the order yet are a circle, with the head 0. */
struct moment {
	size_t before, next;
	const struct operation *operation;
	/* A start with a place knows the start that got one before it, and the value then. */
	size_t earlier;
	uint64_t value;
};

struct states {
	uint64_t *slots; /* hashes; 0: free */
	size_t count, room;
};

static uint64_t *slot_of(const struct states *states, uint64_t hash)
{
	size_t at = hash % states->room;

	while (states->slots[at] && states->slots[at] != hash)
		at = (at + 1) % states->room;
	return &states->slots[at];
}

/* Return: 1: the state is new; 0: it is known; -ENOMEM. */
static int state_add(struct states *states, uint64_t hash)
{
	uint64_t *slot;

	if (2 * states->count >= states->room) {
		struct states more = { .count = states->count,
				       .room = 2 * states->room + 255 };

		more.slots = states->count < STATES_MAX
				     ? calloc(more.room, sizeof(hash))
				     : NULL;
		if (!more.slots)
			return -ENOMEM;
		for (size_t i = 0; i < states->room; i++) {
			if (states->slots[i])
				*slot_of(&more, states->slots[i]) =
					states->slots[i];
		}
		free(states->slots);
		*states = more;
	}
	slot = slot_of(states, hash | 1);
	if (*slot)
		return 0;
	*slot = hash | 1;
	states->count++;
	return 1;
}

static void moment_link(struct moment *moments, size_t at, bool is_in)
{
	if (at == NONE)
		return;
	moments[moments[at].before].next = is_in ? at : moments[at].next;
	moments[moments[at].next].before = is_in ? at : moments[at].before;
}

/* Return: 0: there is an order; NONE: too many were tried; or the latest end that has blocked. */
static size_t order_seek(struct moment *moments, struct states *states)
{
	size_t at = moments[0].next, last = 0, blocked = 0;
	uint64_t value = 0, placed = 0;

	while (at) {
		const struct operation *operation = moments[at].operation;
		int is_new = 0;

		if (at == operation->end) {
			blocked = at > blocked ? at : blocked;
			if (!last)
				return blocked;
			at = last;
			moment_link(moments, moments[at].operation->end, true);
			moment_link(moments, at, true);
			placed ^= petal_mix(at);
			value = moments[at].value;
			last = moments[at].earlier;
		} else if (operation->is_write || operation->value == value) {
			is_new = state_add(
				states, petal_mix(placed ^ petal_mix(at)) +
						petal_mix(~operation->value));
		}
		if (is_new < 0)
			return NONE;
		if (is_new) {
			moments[at].value = value;
			moments[at].earlier = last;
			moment_link(moments, at, false);
			moment_link(moments, operation->end, false);
			placed ^= petal_mix(at);
			value = operation->value;
			last = at;
		}
		at = moments[is_new ? 0 : at].next;
	}
	return 0;
}

/* An operation without an end matters only if it is a write that somebody has seen. */
static bool matters(const struct sim_history *history,
		    const struct operation *operation)
{
	if (operation->end != NONE || !operation->is_write)
		return operation->end != NONE;
	for (size_t i = 0; i < history->operation_count; i++) {
		const struct operation *read = &history->operations[i];

		if (!read->is_write && read->end != NONE &&
		    read->value == operation->value)
			return true;
	}
	return false;
}

static void register_check(struct petal_sim *sim)
{
	const struct sim_history *history = sim->history;
	struct moment *moments = calloc(history->moments + 1, sizeof(*moments));
	struct states states = { 0 };
	size_t blocked;

	if (!moments) {
		sim_lack(sim);
		return;
	}
	for (size_t i = 0; i < history->operation_count; i++) {
		const struct operation *operation = &history->operations[i];

		if (matters(history, operation))
			moments[operation->begin].operation = operation;
		if (operation->end != NONE)
			moments[operation->end].operation = operation;
	}
	for (size_t at = 1; at <= history->moments; at++) {
		moments[at].before = moments[0].before;
		if (moments[at].operation)
			moment_link(moments, at, true);
	}
	blocked = order_seek(moments, &states);
	if (blocked == NONE)
		sim_misuse(sim, -ENOMEM,
			   "the register has too many orders to try: "
			   "expected fewer operations at the same time");
	else if (blocked)
		petal_sim_fail(
			sim,
			"the register is not linearizable: no order explains the value %" PRIu64
			" of the operation #%td",
			moments[blocked].operation->value,
			moments[blocked].operation - history->operations + 1);
	free(states.slots);
	free(moments);
}

int petal_sim_check(struct petal_sim *sim, unsigned promises)
{
	const unsigned of_streams = PETAL_SIM_NO_LOSS | PETAL_SIM_NO_REPEAT |
				    PETAL_SIM_IN_ORDER;

	if (!promises || promises & ~(of_streams | PETAL_SIM_LINEARIZABLE))
		sim_misuse(
			sim, -EINVAL,
			"petal_sim_check() has got %#x: expected values of enum petal_sim_promise",
			promises);
	if (sim->history && promises & of_streams)
		streams_check(sim, promises);
	if (sim->history && promises & PETAL_SIM_LINEARIZABLE)
		register_check(sim);
	return petal_sim_failure(sim) ? -ECANCELED : 0;
}
