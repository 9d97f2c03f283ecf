/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/proofs/channel/party.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "tests/proofs/channel/machine.h"

/* Longer than any run, also in fast time. */
#define REQUEST_NS PETAL_S(1000000)
#define HASTY_NS PETAL_MS(1)
#define HISTORY 3u
#define TAIL_OFFSET 128u
/* More than three subscribers can keep, so that no publisher has to wait. */
#define FIXED_BYTES (4u << 20)

#define TYPE(text)                                   \
	{ .size = sizeof(struct petal_channel_type), \
	  .name = "payload",                         \
	  .schema = (text),                          \
	  .schema_bytes = sizeof(text) - 1 }

const struct petal_channel_type party_types[2] = {
	TYPE("[('note','<u4')]"),
	TYPE("[('note','<u4'),('length','<u4')]"),
};

enum sending { OFFERED, SENT, REFUSED };

/* The low byte of a note's hand. The index of the reader is above it. */
enum hand { FREE, HELD, FINISHING, FINISHED, RETURNED };

struct note {
	uint32_t writer;
	uint32_t number; /* among the messages of its writer, from 1 */
	uint32_t length;
	_Atomic uint32_t hand;
	_Atomic uint8_t sending;
	_Atomic bool is_given_up; /* a request that no server needs to get */
	_Atomic bool is_answered; /* a server has begun to answer it */
	_Atomic bool
		is_dropped; /* a server has begun to finish it without an answer */
	uint64_t deadline_ns;
};

struct book {
	const struct pattern *pattern;
	_Atomic uint32_t party_count, note_count;
	_Atomic uint32_t dead_readers;
	_Atomic uint32_t
		unseen; /* messages that came again, although no party had noted them */
	_Atomic uint64_t again;
	struct party parties[PARTIES_MAX];
	struct note notes[BOOK_NOTES_MAX];
};

const struct pattern patterns[PATTERNS] = {
	[QUEUE] = { "queue", PETAL_CHANNEL_SEND, PETAL_CHANNEL_RECEIVE, 0, 0 },
	[POOL] = { "pool", PETAL_CHANNEL_SEND, PETAL_CHANNEL_RECEIVE, 0,
		   PETAL_CHANNEL_SHARED },
	[LOSSY] = { "lossy", PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SUBSCRIBE, 0,
		    0 },
	[LOSSLESS] = { "lossless", PETAL_CHANNEL_PUBLISH,
		       PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LOSSLESS, 0 },
	[PUBLISHERS] = { "publishers", PETAL_CHANNEL_PUBLISH,
			 PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_SHARED, 0 },
	[LOSSLESS_PUBLISHERS] = { "waiting-publishers", PETAL_CHANNEL_PUBLISH,
				  PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_SHARED,
				  PETAL_CHANNEL_LOSSLESS },
	[SERVICE] = { "service", PETAL_CHANNEL_CALL, PETAL_CHANNEL_SERVE, 0,
		      0 },
	[SERVERS] = { "servers", PETAL_CHANNEL_CALL, PETAL_CHANNEL_SERVE, 0,
		      PETAL_CHANNEL_SHARED },
	[LATEST] = { "latest", PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SUBSCRIBE,
		     0, PETAL_CHANNEL_LATEST },
};

static struct book *book;
static uint64_t scratch[PARTY_HUGE / 8];

#define EXPECT_OK(party, err, call)             \
	EXPECT((err) == 0, "%s: %s (%d)", call, \
	       petal_channel_explain((party)->channel, err), err)

/* ---- payloads: the length and the note, then words that depend on both ---- */

static uint64_t word_of(uint64_t first, bool is_answer, uint32_t index)
{
	return (first * 2 + is_answer) * UINT64_C(0x9e3779b97f4a7c15) + index;
}

static void *payload_fill(void *bytes, uint32_t note, uint32_t length,
			  bool is_answer)
{
	uint64_t *words = bytes, first = (uint64_t)note << 32 | length;

	words[0] = first;
	for (uint32_t i = 1; i < length / 8; i++)
		words[i] = word_of(first, is_answer, i);
	return bytes;
}

/* Return: the note. */
static uint32_t payload_check(const struct party *party,
			      const struct petal_channel_message *message,
			      const char *when)
{
	const uint64_t *words = message->bytes;
	uint64_t first = message->length >= 8 ? words[0] : 0;
	uint32_t note = (uint32_t)(first >> 32);

	EXPECT((uint32_t)first == message->length && note &&
		       note < book->note_count &&
		       (uintptr_t)words % (party->options & PARTY_ALIGNED
						   ? 64
						   : 16) ==
			       0,
	       "%s, a payload of %u bytes begins with %#" PRIx64, when,
	       message->length, first);
	for (uint32_t i = 1; i < message->length / 8; i++)
		EXPECT(words[i] == word_of(first, party->is_writer, i),
		       "%s, message %u of %u bytes is torn at byte %u", when,
		       note, message->length, i * 8);
	return note;
}

static void held_check(const struct party *party, const struct party_held *held)
{
	EXPECT(!held->note || payload_check(party, &held->message,
					    "before its end") == held->note,
	       "another message has replaced message %u before its end",
	       held->note);
}

/* ---- the book ---- */

static bool is_lossless(void)
{
	return (book->pattern->writer_flags | book->pattern->reader_flags) &
	       PETAL_CHANNEL_LOSSLESS;
}

static bool has_keys(void)
{
	return book->pattern == &patterns[LATEST];
}

void book_begin(const struct pattern *pattern)
{
	if (!book)
		book = machine_share(sizeof(*book));
	memset(book->parties, 0, book->party_count * sizeof(struct party));
	memset(book->notes, 0, book->note_count * sizeof(struct note));
	book->pattern = pattern;
	book->party_count = 0;
	book->note_count = 1;
	book->dead_readers = 0;
	book->unseen = 0;
	book->again = 0;
}

uint32_t book_mark(void)
{
	return book->note_count;
}

void book_check(uint32_t first)
{
	bool is_call = book->pattern->writer == PETAL_CHANNEL_CALL;

	if (book->pattern->writer == PETAL_CHANNEL_PUBLISH)
		return;
	for (uint32_t i = first ? first : 1; i < book->note_count; i++) {
		const struct note *note = &book->notes[i];
		uint32_t hand = note->hand;

		if (note->is_given_up ||
		    (is_call && book->parties[note->writer].is_dead) ||
		    note->sending != SENT)
			continue;
		EXPECT((hand & 0xff) == FINISHED ||
			       ((hand & 0xff) == FINISHING &&
				book->parties[hand >> 8].is_dead),
		       "message %u of %u bytes is lost: %s", i, note->length,
		       hand == FREE ? "no reader got it"
				    : "its reader has not finished it");
	}
}

void book_end(struct book_totals *totals)
{
	for (uint32_t i = 0; i < book->party_count; i++) {
		totals->messages += book->parties[i].sent;
		totals->lost += book->parties[i].lost;
	}
	totals->again += book->again;
}

uint32_t book_options(void)
{
	uint32_t options = 0;

	for (uint32_t i = 0; i < book->party_count; i++)
		options |= book->parties[i].options;
	return options;
}

/* ---- opening ---- */

static uint32_t index_of(const struct party *party)
{
	return (uint32_t)(party - book->parties);
}

struct party *party_new(bool is_writer)
{
	struct party *party;

	if (book->party_count == PARTIES_MAX)
		return NULL;
	party = &book->parties[book->party_count++];
	party->is_writer = is_writer;
	party->role = is_writer ? book->pattern->writer : book->pattern->reader;
	return party;
}

static uint32_t flags_of(bool is_writer)
{
	return is_writer ? book->pattern->writer_flags
			 : book->pattern->reader_flags;
}

bool party_is_alone(bool is_writer)
{
	return is_writer == (book->pattern->writer == PETAL_CHANNEL_PUBLISH) &&
	       !(flags_of(is_writer) & PETAL_CHANNEL_SHARED);
}

static void options_apply(struct party *party,
			  struct petal_channel_setup *setup)
{
	if (party->role != PETAL_CHANNEL_SUBSCRIBE || is_lossless() ||
	    has_keys())
		party->options &= ~PARTY_NEWEST;
	if (has_keys()) {
		setup->keys = 8;
		setup->key_bytes = 1;
		setup->value_bytes = PARTY_HUGE;
	}
	if (party->options & PARTY_NEWEST)
		setup->flags |= PETAL_CHANNEL_NEWEST;
	if (party->options & PARTY_STAGE)
		setup->flags |= PETAL_CHANNEL_REFERENCES;
	if (party->options & PARTY_ALIGNED)
		setup->alignment = 64;
	if (party->options & PARTY_HISTORY)
		setup->history = HISTORY;
	if (party->options & PARTY_TYPED) {
		setup->type = &party_types[party->is_writer];
		if (book->pattern->writer == PETAL_CHANNEL_CALL)
			setup->answer_type = &party_types[!party->is_writer];
	}
	if (party->options & PARTY_FIXED) {
		setup->flags |= PETAL_CHANNEL_FIXED;
		setup->arena_bytes = FIXED_BYTES;
	}
	if (party->options & PARTY_TIGHT) {
		setup->flags |= PETAL_CHANNEL_FIXED;
		setup->arena_bytes = 2 * (PARTY_HUGE + 4096);
	}
	if (party->options & PARTY_STRICT)
		setup->flags |= PETAL_CHANNEL_TIMES | PETAL_CHANNEL_LOSSY |
				PETAL_CHANNEL_NO_WAKE;
}

static void type_check(struct party *party, uint32_t fields)
{
	const struct petal_channel_type *type = NULL;
	int err = petal_channel_get_type(party->channel, false, &type);

	EXPECT_OK(party, err, "get_type");
	EXPECT(type->field_count >= fields &&
		       strcmp(type->fields[0].name, "note") == 0,
	       "the channel has forgotten a field of its type");
}

static void other_type_check(void)
{
	static const struct petal_channel_type other = TYPE("[('note','<f4')]");
	bool is_writer = party_is_alone(false);
	struct petal_channel_setup setup = { .size = sizeof(setup),
					     .flags = flags_of(is_writer),
					     .folder = machine_options.folder,
					     .type = &other };
	struct petal_channel *channel;
	int err = petal_channel_open_with(PARTY_CHANNEL,
					  is_writer ? book->pattern->writer
						    : book->pattern->reader,
					  &setup, &channel);

	EXPECT(err == -EPROTOTYPE, "an open with another type returns %d", err);
}

void party_read_events(struct party *party)
{
	struct petal_channel_event event = { .size = sizeof(event) };
	int err;

	if (!(party->options & PARTY_EVENTS))
		return;
	while ((err = petal_channel_next_event(party->channel, &event, 0)) !=
	       -ETIMEDOUT) {
		bool joins = event.change == PETAL_CHANNEL_JOINED;

		EXPECT_OK(party, err, "next_event");
		party->peers = joins ? party->peers + 1 : party->peers - 1;
		EXPECT(event.peer <= PETAL_CHANNEL_PEERS_MAX &&
			       party->is_joined[event.peer] != joins &&
			       event.peers == party->peers,
		       "an event of seat %u contradicts the earlier ones",
		       event.peer);
		party->is_joined[event.peer] = joins;
	}
}

static void source_open(struct party *party)
{
	const struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.bytes = PARTY_RING_BYTES,
		.arena_bytes = PARTY_ARENA_BYTES,
		.folder = machine_options.folder,
	};
	char name[32];

	snprintf(name, sizeof(name), PARTY_SOURCE ".%u", index_of(party));
	EXPECT(!petal_channel_open_with(name, PETAL_CHANNEL_PUBLISH, &setup,
					&party->camera) &&
		       !petal_channel_open_with(name, PETAL_CHANNEL_SUBSCRIBE,
						&setup, &party->input),
	       "a stage cannot open its source");
}

void party_close_source(struct party *party)
{
	petal_channel_close(party->input);
	petal_channel_close(party->camera);
	party->input = party->camera = NULL;
}

int party_open(struct party *party, uint64_t ring_bytes)
{
	struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.flags = flags_of(party->is_writer),
		.bytes = ring_bytes,
		.arena_bytes = PARTY_ARENA_BYTES,
		.folder = machine_options.folder,
	};
	int err;

	options_apply(party, &setup);
	for (uint32_t i = 0; i < book->party_count; i++)
		party->before[i] = book->parties[i].sent;
	err = petal_channel_open_with(PARTY_CHANNEL, party->role, &setup,
				      &party->channel);
	for (uint32_t i = 0; i < book->party_count; i++)
		party->has_met[i] = book->parties[i].is_open &&
				    !book->parties[i].is_dead;
	party->is_open = !err;
	for (uint32_t i = 0; i < book->party_count; i++)
		party->after[i] = book->parties[i].offered;
	if (err == -ETIMEDOUT ||
	    (err == -PETAL_ETAKEN && party_is_alone(party->is_writer)))
		return err;
	EXPECT_OK(party, err, "open");
	if (party->options & PARTY_STAGE)
		source_open(party);
	if (party->options & PARTY_TYPED)
		type_check(party, 1 + party->is_writer);
	return 0;
}

void party_watch(struct party *party)
{
	int fd = petal_channel_fd(party->channel);

	if (fd == -EOPNOTSUPP)
		return;
	EXPECT_OK(party, fd < 0 ? fd : 0, "fd");
	party->fd = fd;
	party->is_drained = false;
}

bool party_is_woken(struct party *party, int timeout_ms)
{
	struct pollfd watched = { .fd = party->fd, .events = POLLIN };

	return !party->fd || poll(&watched, 1, timeout_ms) > 0;
}

/* ---- finishing a message ---- */

static void hand_set(struct party *party, const struct party_held *held,
		     enum hand hand)
{
	if (held->note && !party->is_writer &&
	    party->role != PETAL_CHANNEL_SUBSCRIBE)
		book->notes[held->note].hand = index_of(party) << 8 | hand;
}

static bool is_unfinished(const struct party *party,
			  const struct party_held *held)
{
	return held->note &&
	       book->notes[held->note].hand == (index_of(party) << 8 | HELD);
}

/* Runs before a call that finishes a message without an answer. */
static void held_begin(struct party *party, struct party_held *held)
{
	held_check(party, held);
	if (!is_unfinished(party, held))
		return;
	book->notes[held->note].is_dropped = true;
	hand_set(party, held, FINISHING);
}

static void finish_begin(struct party *party, struct party_held *held)
{
	for (unsigned i = 0; held == &party->last && i < PARTY_BATCH - 1; i++)
		held_begin(party, &party->earlier[i]);
	held_begin(party, held);
}

static void earlier_end(struct party *party)
{
	for (unsigned i = 0; i < PARTY_BATCH - 1; i++) {
		hand_set(party, &party->earlier[i], FINISHED);
		party->earlier[i].note = 0;
	}
}

static void finish_end(struct party *party, struct party_held *held)
{
	if (held == &party->last)
		earlier_end(party);
	hand_set(party, held, FINISHED);
	*held = (struct party_held){ 0 };
}

/* ---- taking a message ---- */

/* One reader of a queue or a service gets the message. */
static void take_alone(struct party *party, uint32_t index, bool again)
{
	uint32_t hand = atomic_exchange(&book->notes[index].hand,
					index_of(party) << 8 | HELD);

	book->again += again;
	EXPECT((hand & 0xff) != FINISHED, "finished message %u comes twice",
	       index);
	if (hand == FREE) {
		EXPECT(!again || ++book->unseen <= book->dead_readers,
		       "message %u comes with `again`, but no dead reader had it",
		       index);
		return;
	}
	EXPECT(hand == RETURNED || book->parties[hand >> 8].is_dead,
	       "message %u comes twice, although its reader lives", index);
	EXPECT(again, "message %u comes twice without `again`", index);
}

/* How many messages from before its open a subscriber asks for. */
static uint32_t history_of(const struct party *party, uint32_t writer)
{
	if (!(party->options & PARTY_HISTORY))
		return 0;
	return party->before[writer] < HISTORY ? party->before[writer]
					       : HISTORY;
}

/*
 * Whether the messages between @previous and @note are older than the subscriber, and their
 * publisher did not have to retain them: it has no history, or has a successor.
 */
static bool is_gap_in_history(const struct party *party, uint32_t previous,
			      const struct note *note, uint64_t lost)
{
	const struct note *last = &book->notes[previous];
	const struct party *sender = &book->parties[last->writer];

	return party->options & PARTY_HISTORY && previous && lost &&
	       lost < HISTORY && last->number <= party->after[last->writer] &&
	       note->number <= party->after[note->writer] + 1 &&
	       (sender->is_dead || !(sender->options & PARTY_HISTORY));
}

static void take_broadcast(struct party *party, uint32_t index,
			   const struct petal_channel_message *message)
{
	const struct note *note = &book->notes[index];
	uint32_t writer = note->writer, seen = party->seen[writer];
	uint32_t previous = party->previous[message->peer];
	const struct party *sender = &book->parties[writer];

	EXPECT(note->number >= party->newest[writer],
	       "message %u is not the newest one", index);
	EXPECT(note->number + history_of(party, writer) > party->before[writer],
	       "message %u was published before its subscriber's open", index);
	if (!seen && party->options & sender->options & PARTY_HISTORY &&
	    !(party->options & PARTY_NEWEST))
		EXPECT(note->number == 1 ||
			       note->number + HISTORY - 1 <= sender->offered ||
			       sender->is_dead || !sender->channel,
		       "a late subscriber lacks the history before message %u",
		       index);
	if (is_lossless() &&
	    !is_gap_in_history(party, previous, note, message->lost))
		EXPECT(!message->lost &&
			       note->number <=
				       (seen ? seen : party->after[writer]) + 1,
		       "a lossless subscriber has missed messages before %u: "
		       "number %u follows %u, and `lost` is %" PRIu64,
		       index, note->number, seen ? seen : party->after[writer],
		       message->lost);
	if (previous && book->notes[previous].writer == writer)
		EXPECT(message->lost == note->number - seen - 1,
		       "%u messages are missing before %u, but `lost` is %" PRIu64,
		       note->number - seen - 1, index, message->lost);
	party->previous[message->peer] = index;
	party->lost += message->lost;
}

/* One publisher follows the other, so the notes are in the order of their messages. */
static void take_value(struct party *party, uint32_t index)
{
	uint32_t *value = &party->values[(uint8_t)book->notes[index].length];

	EXPECT(index > *value,
	       "message %u comes twice, or after a later one of its key",
	       index);
	*value = index;
}

/* The file may have been replaced since a publisher left, unless the subscriber has kept it. */
static void values_check(const struct party *party)
{
	for (uint32_t i = 1; i < book->note_count; i++) {
		const struct note *note = &book->notes[i];

		EXPECT(note->sending != SENT ||
			       party->values[(uint8_t)note->length] >= i ||
			       (note->number <= party->after[note->writer] &&
				!party->has_met[note->writer]),
		       "a subscriber lacks message %u, and has no later one of its key",
		       i);
	}
}

static void take(struct party *party,
		 const struct petal_channel_message *message)
{
	uint32_t index = payload_check(party, message, "on arrival");
	const struct note *note = &book->notes[index];

	EXPECT(note->sending != REFUSED && note->length == message->length &&
		       message->peer <= PETAL_CHANNEL_PEERS_MAX,
	       "message %u was not sent like this", index);
	if (book->parties[note->writer].options & PARTY_TYPED)
		type_check(party, 2);
	if (has_keys())
		take_value(party, index);
	else if (party->role == PETAL_CHANNEL_SUBSCRIBE)
		take_broadcast(party, index, message);
	else
		take_alone(party, index, message->again);
	if (!message->again && !has_keys()) {
		EXPECT(note->number > party->seen[note->writer],
		       "message %u comes twice, or after a later one", index);
		for (uint32_t i = 0; i < book->party_count &&
				     party->role != PETAL_CHANNEL_SERVE;
		     i++)
			EXPECT(!party->seen[i] ||
				       book->parties[i].before[note->writer] <
					       note->number,
			       "a writer that opened after message %u has overtaken it",
			       index);
		party->seen[note->writer] = note->number;
	}
	party->taken++;
	party->last = (struct party_held){ .note = index, .message = *message };
}

static void result_take(struct party *party, uint32_t index, int err,
			const struct petal_channel_message *message)
{
	struct note *note = &book->notes[index];

	if (err == -ENODATA) {
		EXPECT(note->is_dropped, "no server has dropped request %u",
		       index);
	} else if (err == -ETIME) {
		EXPECT(petal_clock_now_ns() >= note->deadline_ns,
		       "request %u ends before its timeout", index);
	} else {
		EXPECT_OK(party, err, "the result of a request");
		EXPECT(payload_check(party, message, "on arrival") == index &&
			       note->is_answered,
		       "request %u gets the answer to another one", index);
		party->last = (struct party_held){ .note = index,
						   .message = *message };
	}
}

/* Return: the note of an open request, which is not open any more. */
static uint32_t request_end(struct party *party, uint32_t id)
{
	for (unsigned i = 0; i < party->request_count; i++) {
		uint32_t note = party->requests[i].note;

		if (party->requests[i].id != id)
			continue;
		party->requests[i] = party->requests[--party->request_count];
		return note;
	}
	machine_fail("a result has the id %u of no open request", id);
}

void party_use_set(struct party *party, bool sleeps)
{
	int err = petal_channel_set_open(sleeps ? 0 : PETAL_CHANNEL_SPIN,
					 &party->set);
	void *ready;

	if (!err)
		err = petal_channel_set_add(party->set, party->channel,
					    PETAL_CHANNEL_READABLE, party);
	EXPECT_OK(party, err, "a wait set");
	if (sleeps)
		petal_channel_set_wait(party->set, PETAL_MS(1), &ready);
}

bool party_next(struct party *party, uint64_t timeout_ns)
{
	struct petal_channel_message messages[PARTY_BATCH] = { 0 };
	int err, count = 1;
	void *ready;

	party_read_events(party);
	for (uint32_t i = 0;
	     party->options & PARTY_NEWEST && i < book->party_count; i++)
		party->newest[i] = book->parties[i].sent;
	/* A message of which the set says nothing stays unread, and the book finds that. */
	if (party->set && !party->last.note && !party->fd &&
	    petal_channel_set_wait(party->set, 0, &ready) == -ETIMEDOUT) {
		nanosleep(&(struct timespec){ .tv_nsec = timeout_ns ? 1000000
								    : 0 },
			  NULL);
		return false;
	}
	finish_begin(party, &party->last);
	if (party->takes_batches) {
		count = petal_channel_next_batch(party->channel, messages,
						 PARTY_BATCH, timeout_ns);
		err = count < 0 ? count : 0;
	} else {
		err = petal_channel_next(party->channel, messages, timeout_ns);
	}
	finish_end(party, &party->last);
	party->is_drained = err == -ETIMEDOUT && timeout_ns == 0;
	if (err == -ETIMEDOUT)
		return false;
	if (err != -ENODATA && err != -ETIME)
		EXPECT_OK(party, err, "next");
	if (party->is_writer)
		result_take(party, request_end(party, messages->id), err,
			    messages);
	for (int i = 0; i < count && !party->is_writer; i++) {
		if (i > 0)
			party->earlier[i - 1] = party->last;
		take(party, &messages[i]);
	}
	return true;
}

/* ---- sending ---- */

static int ask(struct party *party, uint32_t index, const void *bytes,
	       enum party_way way, uint64_t wait_ns)
{
	uint64_t timeout_ns = way == PARTY_HASTY ? HASTY_NS : REQUEST_NS;
	struct note *note = &book->notes[index];
	uint32_t id;
	int err;

	note->is_given_up = way == PARTY_HASTY;
	note->deadline_ns = petal_clock_now_ns() + timeout_ns;
	err = petal_channel_ask(party->channel, bytes, note->length, wait_ns,
				timeout_ns, &id);
	if (err)
		return err;
	party->requests[party->request_count].id = id;
	party->requests[party->request_count++].note = index;
	return 0;
}

/* After a timeout, a server may have the request or not. */
static void call(struct party *party, uint32_t index, const void *bytes,
		 uint64_t timeout_ns)
{
	struct petal_channel_message answer = { 0 };
	struct note *note = &book->notes[index];
	int err;

	note->is_given_up = true;
	finish_begin(party, &party->last);
	err = petal_channel_call(party->channel, bytes, note->length,
				 timeout_ns, &answer);
	finish_end(party, &party->last);
	if (err != -ETIMEDOUT)
		result_take(party, index, err, &answer);
}

static int submit(struct party *party, uint32_t index, uint64_t timeout_ns)
{
	uint32_t length = book->notes[index].length;
	void *spare, *bytes;
	int err = petal_channel_acquire(party->channel, length, timeout_ns,
					&spare);

	if (err)
		return err;
	err = petal_channel_acquire(party->channel, length, timeout_ns, &bytes);
	if (!err) {
		payload_fill(bytes, index, length, false);
		memset(spare, 0, length);
		err = petal_channel_submit(party->channel, bytes, length,
					   timeout_ns);
		if (err)
			petal_channel_discard(party->channel, bytes);
	}
	petal_channel_discard(party->channel, spare);
	return err;
}

/* The camera reuses each buffer that has come back, so one that comes back too early is torn. */
static int forward(struct party *party, uint32_t index, uint64_t timeout_ns)
{
	uint32_t length = book->notes[index].length;
	struct petal_channel_message message;
	int err;

	EXPECT(!petal_channel_send(party->camera,
				   payload_fill(scratch, index, length, false),
				   length, 0) &&
		       !petal_channel_next(party->input, &message, 0),
	       "a stage gets nothing from its source");
	err = petal_channel_forward(party->channel, party->input, &message,
				    timeout_ns);
	EXPECT(err != PETAL_CHANNEL_COPIED, "message %u is copied", index);
	petal_channel_release(party->input, 0);
	return err;
}

static int offer(struct party *party, uint32_t index, enum party_way way,
		 uint64_t timeout_ns)
{
	uint32_t length = book->notes[index].length;
	uint32_t offset = way == PARTY_TAIL ? TAIL_OFFSET : 0;
	void *bytes = scratch;
	int err = 0;

	/* A caller has no call for several loans. */
	if (way == PARTY_ACQUIRE && party->role == PETAL_CHANNEL_CALL)
		way = PARTY_LOAN;
	if (way == PARTY_ACQUIRE)
		return submit(party, index, timeout_ns);
	if (party->camera && length == PARTY_LARGE)
		return forward(party, index, timeout_ns);
	if (way == PARTY_CLAIM)
		err = petal_channel_claim(party->channel, length, timeout_ns,
					  &bytes);
	else if (way == PARTY_LOAN || way == PARTY_TAIL)
		err = petal_channel_loan(party->channel, offset + length,
					 timeout_ns, &bytes);
	if (err)
		return err;
	bytes = payload_fill((uint8_t *)bytes + offset, index, length, false);
	if (party->role != PETAL_CHANNEL_CALL)
		return petal_channel_send(party->channel, bytes, length,
					  timeout_ns);
	if (way != PARTY_CALL)
		return ask(party, index, bytes, way, timeout_ns);
	call(party, index, bytes, timeout_ns);
	return 0;
}

bool party_send(struct party *party, uint32_t length, enum party_way way,
		uint64_t timeout_ns)
{
	uint32_t index;
	struct note *note;
	int err;

	if (party->request_count == PARTY_REQUESTS_MAX)
		return false;
	party_read_events(party);
	index = book->note_count++;
	EXPECT(index < BOOK_NOTES_MAX, "the book is full");
	note = &book->notes[index];
	note->writer = index_of(party);
	note->length = length;
	note->number = party->sent + 1;
	party->offered = note->number;
	err = offer(party, index, way, timeout_ns);
	if (err == -ETIMEDOUT) {
		EXPECT(party->role != PETAL_CHANNEL_PUBLISH || is_lossless(),
		       "a publisher waits for a subscriber that may lose messages");
		EXPECT(note->hand == FREE, "refused message %u has arrived",
		       index);
		note->sending = REFUSED;
		party->offered = party->sent;
		return false;
	}
	EXPECT_OK(party, err, "send");
	note->sending = SENT;
	party->sent = note->number;
	return true;
}

void party_send_batch(struct party *party, uint32_t length, uint64_t timeout_ns)
{
	static uint64_t bytes[PARTY_BATCH][PARTY_HUGE / 8];
	uint32_t first = atomic_fetch_add(&book->note_count, PARTY_BATCH);
	struct iovec messages[PARTY_BATCH];
	int sent;

	EXPECT(first + PARTY_BATCH <= BOOK_NOTES_MAX, "the book is full");
	for (uint32_t i = 0; i < PARTY_BATCH; i++) {
		struct note *note = &book->notes[first + i];

		note->writer = index_of(party);
		note->length = length;
		note->number = party->sent + 1 + i;
		messages[i] = (struct iovec){
			payload_fill(bytes[i], first + i, length, false), length
		};
	}
	party->offered = party->sent + PARTY_BATCH;
	sent = petal_channel_send_batch(party->channel, messages, PARTY_BATCH,
					timeout_ns);
	if (sent == -ETIMEDOUT)
		sent = 0;
	EXPECT_OK(party, sent < 0 ? sent : 0, "send_batch");
	for (uint32_t i = 0; i < PARTY_BATCH; i++)
		book->notes[first + i].sending = i < (uint32_t)sent ? SENT
								    : REFUSED;
	party->sent += (uint32_t)sent;
	party->offered = party->sent;
}

void party_cancel(struct party *party)
{
	uint32_t id;
	int err;

	if (!party->request_count)
		return;
	id = party->requests[party->request_count - 1].id;
	book->notes[request_end(party, id)].is_given_up = true;
	err = petal_channel_cancel(party->channel, id);
	EXPECT_OK(party, err, "cancel");
}

/* ---- answering, keeping and closing ---- */

/* A slow caller may hold the whole arena. Then the answer is a short one. */
static void answer(struct party *party, struct party_held *held,
		   uint32_t length)
{
	int err;

	held_check(party, held);
	book->notes[held->note].is_answered = true;
	hand_set(party, held, FINISHING);
	payload_fill(scratch, held->note, length, true);
	err = held == &party->last
		      ? petal_channel_answer(party->channel, scratch, length)
		      : petal_channel_reply(party->channel, held->message.id,
					    scratch, length);
	if (err == -ENOBUFS && length > PARTY_SMALL) {
		answer(party, held, PARTY_SMALL);
		return;
	}
	EXPECT_OK(party, err, "answer");
	hand_set(party, held, FINISHED);
	held->is_answered = true;
}

void party_answer(struct party *party, uint32_t length)
{
	if (party->role == PETAL_CHANNEL_SERVE &&
	    is_unfinished(party, &party->last))
		answer(party, &party->last, length);
}

void party_keep(struct party *party)
{
	bool confirms = party->role != PETAL_CHANNEL_SERVE;
	struct party_held *last = &party->last;
	int err;

	if (!last->note || last->is_answered ||
	    party->kept_count == PARTY_KEPT_MAX)
		return;
	if (confirms)
		finish_begin(party, last);
	err = petal_channel_keep(party->channel, &last->message);
	EXPECT_OK(party, err, "keep");
	earlier_end(party);
	if (confirms)
		hand_set(party, last, FINISHED);
	party->kept[party->kept_count++] = *last;
	*last = (struct party_held){ 0 };
}

bool party_release(struct party *party, uint32_t answer_length)
{
	struct party_held *held;
	int err;

	if (!party->kept_count)
		return false;
	held = &party->kept[--party->kept_count];
	if (party->role == PETAL_CHANNEL_SERVE && answer_length) {
		answer(party, held, answer_length);
		return true;
	}
	finish_begin(party, held);
	err = petal_channel_release(party->channel, held->message.id);
	EXPECT_OK(party, err, "release");
	finish_end(party, held);
	return true;
}

void party_hold(struct party *party)
{
	struct party_hold *hold = &party->on_hold[party->hold_count];
	int number, err;

	if (party->role != PETAL_CHANNEL_RECEIVE || !party->last.note ||
	    party->hold_count == PARTY_HOLDS_MAX)
		return;
	held_check(party, &party->last);
	number = petal_channel_hold(party->channel, &party->holds);
	err = number < 0 ? number : petal_channel_release(party->channel, 0);
	EXPECT_OK(party, err, "hold");
	hold->number = (uint32_t)number;
	for (unsigned i = 0; i < PARTY_BATCH; i++) {
		struct party_held *held = i ? &party->earlier[i - 1]
					    : &party->last;

		hold->notes[i] = held->note;
		held->note = 0;
	}
	party->hold_count++;
}

static void hold_set(const struct party_hold *hold, uint32_t hand)
{
	for (unsigned i = 0; i < PARTY_BATCH; i++)
		if (hold->notes[i])
			book->notes[hold->notes[i]].hand = hand;
}

bool party_unhold(struct party *party, bool finish)
{
	const struct party_hold *hold;
	int err;

	if (!party->hold_count)
		return false;
	hold = &party->on_hold[--party->hold_count];
	hold_set(hold, finish ? index_of(party) << 8 | FINISHING : RETURNED);
	err = petal_channel_unhold(party->channel, party->holds, hold->number,
				   finish);
	EXPECT_OK(party, err, "unhold");
	if (finish)
		hold_set(hold, index_of(party) << 8 | FINISHED);
	return true;
}

void party_check(struct party *party)
{
	uint64_t least = 0, most = 0, known = party->taken + party->lost;

	EXPECT(party->request_count == 0, "request %u gets no result",
	       party->requests[0].note);
	if (party->options & PARTY_TYPED)
		other_type_check();
	if (party->role != PETAL_CHANNEL_SUBSCRIBE)
		return;
	if (has_keys()) {
		values_check(party);
		return;
	}
	for (uint32_t i = 0; i < book->party_count; i++) {
		const struct party *writer = &book->parties[i];

		if (writer->sent > party->after[i])
			least += writer->sent - party->after[i];
		most += writer->offered - party->before[i] +
			history_of(party, i);
	}
	EXPECT(least <= known && known <= most,
	       "a subscriber got %" PRIu64 " and lost %" PRIu64 " of %" PRIu64
	       " to %" PRIu64 " messages",
	       party->taken, party->lost, least, most);
}

void party_close(struct party *party)
{
	while (party_unhold(party, true))
		continue;
	petal_channel_holds_free(party->holds);
	finish_begin(party, &party->last);
	for (unsigned i = 0; i < party->kept_count; i++)
		finish_begin(party, &party->kept[i]);
	while (party->request_count)
		book->notes[party->requests[--party->request_count].note]
			.is_given_up = true;
	party->is_open = false;
	petal_channel_close(party->channel);
	party_close_source(party);
	petal_channel_set_close(party->set);
	party->set = NULL;
	party->channel = NULL;
	finish_end(party, &party->last);
	while (party->kept_count)
		finish_end(party, &party->kept[--party->kept_count]);
}

void party_doom(struct party *party)
{
	party->is_dead = true;
	if (!party->is_writer)
		book->dead_readers += party->takes_batches ? PARTY_BATCH : 1;
}
