/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_PROOFS_CHANNEL_PARTY_H
#define PETAL_TESTS_PROOFS_CHANNEL_PARTY_H

#include <stdbool.h>
#include <stdint.h>

#include "rings/channel.h"
#include "rings/channel_hold.h"
#include "rings/channel_type.h"

/**
 * DOC: party - a program of a channel, whose calls are checked against rings/channel.h
 *
 * All parties keep one book in shared memory, with a note for each message. A party writes into the
 * note before and after each call. So the book knows which calls a dead party may have finished,
 * and which it has finished for sure. A result that the book forbids ends the process by
 * machine_fail(). Each byte of a payload is checked when the message is taken, and again before it
 * is finished.
 *
 * The parties know nothing of the channel's layout.
 */

#define PARTY_CHANNEL "proof"
#define PARTY_SOURCE "source"
#define PARTIES_MAX 128u
#define PARTY_KEPT_MAX 8u
#define PARTY_BATCH 3u
#define PARTY_HOLDS_MAX 4u
#define PARTY_REQUESTS_MAX 64u
#define BOOK_NOTES_MAX (1u << 20)

/* The smallest ring and a small arena, so that a few messages fill them. */
#define PARTY_RING_BYTES 4096u
#define PARTY_ARENA_BYTES 65536u
/* Lengths of messages: two in the ring, and two in buffers. An arena grows for the last one. */
#define PARTY_SMALL 24u
#define PARTY_MEDIUM 904u
#define PARTY_LARGE 5000u
#define PARTY_HUGE 70000u

/** struct pattern - the roles and flags of the programs of a channel */
struct pattern {
	const char *name;
	enum petal_channel_role writer, reader;
	uint32_t writer_flags, reader_flags;
};

enum {
	QUEUE,
	POOL,
	LOSSY,
	LOSSLESS,
	PUBLISHERS,
	LOSSLESS_PUBLISHERS,
	SERVICE,
	SERVERS,
	LATEST, /* the key is the first byte, which depends on the length */
	PATTERNS,
};

extern const struct pattern patterns[PATTERNS];

/** enum party_way - how a writer sends */
enum party_way {
	PARTY_COPY,
	PARTY_CLAIM,
	PARTY_LOAN,
	PARTY_TAIL,    /* the end of a longer loan */
	PARTY_ACQUIRE, /* the second of two open loans */
	PARTY_HASTY,   /* a request whose timeout is a millisecond */
	PARTY_CALL,    /* a request by petal_channel_call() */
};

/** enum party_option - how a party opens the channel; a role ignores those that it lacks */
enum party_option {
	PARTY_ALIGNED = 1 << 0,
	PARTY_HISTORY = 1 << 1,
	PARTY_TYPED = 1 << 2,
	PARTY_FIXED = 1 << 3,
	PARTY_NEWEST = 1 << 4,
	PARTY_EVENTS =
		1 << 5, /* it reads peer events before each send and take */
	PARTY_OPTIONS_END = 1 << 6,
	/* Only scenes ask for the next ones. */
	PARTY_TIGHT = 1 << 6,  /* a fixed arena for two huge messages */
	PARTY_STRICT = 1 << 7, /* it has TIMES, LOSSY and NO_WAKE */
	PARTY_STAGE = 1 << 8,  /* it forwards its large messages */
};

/* The type that programs read, and the longer version that they write. */
extern const struct petal_channel_type party_types[2];

struct party_held {
	uint32_t note; /* 0: none */
	bool is_answered;
	struct petal_channel_message message;
};

struct party {
	struct petal_channel
		*channel; /* valid in its own process; NULL: closed */
	struct petal_channel *camera,
		*input; /* the two ends of a stage's source */
	enum petal_channel_role role;
	bool is_writer;
	_Atomic bool is_dead, is_open;
	int fd; /* 0: the party has not asked for its descriptor */
	bool is_drained;
	/* A writer's messages: sure ones, and these plus the one of a call that still runs. */
	_Atomic uint32_t sent, offered;
	struct party_held last, kept[PARTY_KEPT_MAX];
	unsigned kept_count;
	struct party_held earlier[PARTY_BATCH - 1]; /* in the batch of @last */
	_Atomic bool takes_batches;
	struct petal_channel_set *set; /* in which the party waits, or NULL */
	uint32_t options;
	struct petal_channel_holds *holds;
	struct party_hold {
		uint32_t number, notes[PARTY_BATCH];
	} on_hold[PARTY_HOLDS_MAX];
	unsigned hold_count;
	/* According to its events. */
	bool is_joined[PETAL_CHANNEL_PEERS_MAX + 1];
	uint32_t peers;
	uint32_t newest[PARTIES_MAX]; /* @sent of each writer before the last take */
	struct {
		uint32_t id, note;
	} requests[PARTY_REQUESTS_MAX];
	unsigned request_count;
	/* For each writer: @sent before the open, @offered after it, and the last message taken. */
	uint32_t before[PARTIES_MAX], after[PARTIES_MAX], seen[PARTIES_MAX];
	/* For each seat: the note of the last message from it. */
	uint32_t previous[PETAL_CHANNEL_PEERS_MAX + 1];
	uint32_t values[UINT8_MAX +
			1]; /* for each key: the note of the last message */
	bool has_met[PARTIES_MAX]; /* the writers that were still open after its open */
	uint64_t taken, lost;
};

struct book_totals {
	uint64_t messages, again, lost;
};

/** book_begin() - begin an empty book; no party of the previous one may run any more */
void book_begin(const struct pattern *pattern);

/** book_mark() - the number of the next note */
uint32_t book_mark(void);

/** book_check() - fail unless all messages from the note @first on are finished, or may be lost */
void book_check(uint32_t first);

/** book_end() - add the book to @totals */
void book_end(struct book_totals *totals);

/** book_options() - the options that any party has had */
uint32_t book_options(void);

/** party_new() - a party that has not opened the channel yet; NULL: the book is full */
struct party *party_new(bool is_writer);

/** party_is_alone() - whether the pattern allows only one program on this side */
bool party_is_alone(bool is_writer);

/** party_open() - Return: 0, -PETAL_ETAKEN or -ETIMEDOUT, which the caller must judge */
int party_open(struct party *party, uint64_t ring_bytes);

/** party_watch() - ask for the descriptor, if the kernel allows it */
void party_watch(struct party *party);

/** party_is_woken() - wait until the descriptor is readable, for some real milliseconds */
bool party_is_woken(struct party *party, int timeout_ms);

/** party_send() - send a message or a request. Return: false if there was no space in time. */
bool party_send(struct party *party, uint32_t length, enum party_way way,
		uint64_t timeout_ns);

/** party_send_batch() - SEND, PUBLISH: send as many of PARTY_BATCH messages as fit */
void party_send_batch(struct party *party, uint32_t length,
		      uint64_t timeout_ns);

/** party_use_set() - let each later party_next() ask a wait set first, which may be asleep */
void party_use_set(struct party *party, bool sleeps);

/** party_next() - take a message, a request or a result. Return: false if none came in time. */
bool party_next(struct party *party, uint64_t timeout_ns);

/** party_answer() - answer the last request; do nothing unless the party is a server with one */
void party_answer(struct party *party, uint32_t length);

/** party_keep() - keep the last message, if there is one */
void party_keep(struct party *party);

/** party_release() - finish the newest kept message. Return: false if there is none. */
bool party_release(struct party *party, uint32_t answer_length);

/** party_hold() - RECEIVE: put the last message or batch on hold, if there is one */
void party_hold(struct party *party);

/** party_unhold() - finish or return the newest hold. Return: false if there is none. */
bool party_unhold(struct party *party, bool finish);

/** party_read_events() - with PARTY_EVENTS: read and check all peer events */
void party_read_events(struct party *party);

/** party_cancel() - cancel the newest open request, if there is one */
void party_cancel(struct party *party);

/** party_check() - fail if a party that has taken all it can get still lacks something */
void party_check(struct party *party);

/** party_close() - close the channel, if it is open */
void party_close(struct party *party);

/** party_close_source() - close the source of a stage */
void party_close_source(struct party *party);

/** party_doom() - note that a party is about to die */
void party_doom(struct party *party);

#endif
