/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_LAYOUT_H
#define PETAL_RINGS_CHANNEL_LAYOUT_H

#include <assert.h>
#include <stddef.h>
#include <stdint.h>

#include "rings/channel.h"
#include "rings/channel/reference.h"
#include "rings/doorbell.h"
#include "shm/atomic.h"

/**
 * DOC: layout - the shared memory of a channel
 *
 *    byte 0   4096        260 KiB
 *    +--------+-----------+--------------------+------+------+-------+-- --
 *    | shared | 512 seats | cursors, only in a | area | area | area  |
 *    |        |           | broadcast          |      |      |       |
 *    +--------+-----------+--------------------+------+------+-------+-- --
 *    |<------------- the table --------------->|
 *
 * The file is sparse: a seat gets its memory when a program first takes it. Messages lie in areas,
 * which their owners append to the file, or to the DAX device. An area stays with its seat.
 *
 *    owner of the seat     its area                                its arena
 *    sender, publisher     a ring of records                       buffers of messages
 *    receiver of a pool    a copy of the record that it has taken
 *    caller                256 slots for a request and its answer  buffers of requests
 *    server                                                        buffers of answers
 *
 * Ring: a position is the number of a byte since the first message, and never wraps. Records start
 * at multiples of 16, and a padding record fills the end of the ring. The word at which the next
 * record will begin is zero. A ring grows by a copy into a new area, in which all records keep
 * their positions. The old area does not change after that.
 *
 * Last values: a publisher with keys has a third area, a hash table with linear probing. A slot has
 * a key and two copies of its value, so a publisher that dies or is suspended leaves a whole one.
 *
 * Slots: a caller numbers its requests by tickets, from 256 on. Ticket t uses the slot t % 256. If
 * that slot is still in use, the caller skips the ticket, but only if a server has taken the slot's
 * request. So all tickets up to t - 256 are taken or skipped, and a server may jump over them.
 *
 * Locks (F_OFD_SETLK), on bytes of the file. They have nothing to do with the contents of the
 * bytes.
 *    0        Each program of the channel has a read lock. A write lock allows to remove the file.
 *    1        A receiver, publisher or server has a write lock; with PETAL_CHANNEL_SHARED, a read
 *             lock.
 *    2 to 513 The owner of a seat has a write lock. A program that gets this lock has proved that
 *    the
 *             last owner is gone, and may repair the seat. Each repair can be repeated.
 *    1024 on  A program that has mapped this file as a source has a read lock on a byte that stands
 *             for its own channel. So a relay outlasts the removal of its target's file.
 *
 * A seat's lock orders its holder behind the last owner, whose stores it may load relaxed.
 * A release also keeps the compiler from delaying earlier stores, which a kill would then lose.
 *
 * Ordering (shm/atomic.h explains the notation):
 *    [SEATED]  a program changes a seat, and then a bit of it or the word "changes" -> the others
 *              load these words: they see the seat
 *    [AREA]    an owner fills an area, and then stores its address -> the others see its contents
 *    [FILL]    a writer stores the stamp of a record, the tail, or the ticket of a request or of an
 *              answer -> a reader loads that word: it sees the whole message
 *    [DRAIN]   a reader stores that it has finished -> the writer reuses the bytes only after the
 *              reader's last access
 *    [LAP]     a publisher stores head, and then overwrites records <-> a subscriber copies a
 *    record,
 *              and then loads head: if it has read overwritten bytes, it sees the new head
 *    [VALUE]   a publisher clears the count of a value, overwrites it, and stores its new count <->
 *              a subscriber loads the count before and after its copy: the copy is whole, or the
 *              count has changed
 *    [JOIN]    a subscriber sets its bit "present", and then loads a tail <-> a publisher stores
 *    its
 *              tail, and then loads these bits: it overwrites nothing behind the subscriber's start
 *    [PIN]     a reader sets its bit in a buffer, and then loads the token <-> the writer clears
 *    the
 *              token, and then loads the bits: the buffer stays, or the reader leaves it alone.
 *              A subscriber that copies a buffer without a pin loads the token after the copy.
 *              A loan's holder sets its bit, and then raises "moves" <-> the lender loads that word
 *              before and after the bits: it sees a bit, or that the word has changed
 *    [TAKE]    a member of a pool takes a message by a compare-and-swap -> the next one sees the
 *    hand
 *              of the first one
 *    [ACTIVE]  a writer sets its bit "active", and then raises "activity" -> a reader loads that
 *              word: it sees the bit, or the count of the reader that has cleared it again
 *    [WAKE]    a writer loads a bell and its bit "active" after its message, without a fence. So a
 *              reader that has just changed one of them looks again later: see bell.c and active.c
 *    [POLL]    a program sets its bit in a bell, and looks once more <-> another one stores a
 *    message,
 *              and then loads the bits: the message is found, or the named pipe gets a byte
 */

/*
 * The file begins like a segment (shm/segment.h), so every release finds this number, and those
 * before 0.5.0 refuse it. The second number means the same layout, and an open replaces it.
 */
#define CHANNEL_LAYOUT UINT32_C(0x43480003)
#define CHANNEL_LAYOUT_BEFORE UINT32_C(0x43480002)

#define CHANNEL_SEATS PETAL_CHANNEL_PEERS_MAX
#define CHANNEL_WORDS (CHANNEL_SEATS / 64)
#define CHANNEL_DEVICE_BYTES 64u
#define CHANNEL_TEXT_BYTES 320u
#define CHANNEL_GAPS 11u

enum channel_kind {
	CHANNEL_QUEUE = 1,
	CHANNEL_BROADCAST = 2,
	CHANNEL_REQUESTS = 3,
};

enum channel_side {
	CHANNEL_WRITERS,
	CHANNEL_READERS,
};

#define CHANNEL_LOCK_MEMBER 0u
#define CHANNEL_LOCK_ROLE 1u
#define CHANNEL_LOCK_SEAT(side, index) (2u + CHANNEL_SEATS * (side) + (index))
#define CHANNEL_LOCK_TARGET(id) (1024u + (uint32_t)((id) >> 34))

/* A bit for each seat of one side. */
struct channel_set {
	struct petal_u64 words[CHANNEL_WORDS];
};

/* Wakes programs that sleep on a futex, and those that sleep in epoll. */
struct channel_bell {
	struct petal_doorbell doorbell;
	struct petal_u32
		is_polled; /* ringers must execute a fence, and look at "armed" */
	struct petal_u32 is_pool; /* a message need wake only one sleeper */
	struct channel_set
		armed; /* these seats want a byte in their named pipes */
};

/* Eight buckets for each power of two, up to 2^48 ns. */
#define CHANNEL_BUCKETS 368u

struct channel_shared {
	/* The creator writes these words once. */
	struct petal_u64 magic;
	struct petal_u32 layout;
	struct petal_u32 kind;
	struct petal_u64 id;
	struct petal_u64 page_bytes;
	struct petal_u64 nodes;
	struct petal_u32 pages;
	uint8_t reserved0[20];
	char device[CHANNEL_DEVICE_BYTES];

	struct petal_u32 changes; /* rises when a seat has changed */
	uint8_t reserved1[4];
	struct petal_u64 bytes; /* the largest wishes; 0: none */
	struct petal_u64 arena_bytes;
	struct petal_u64 areas_end;
	struct petal_u64 sittings; /* programs that have ever joined */
	struct petal_u64 types;    /* offset of the area of type.c; 0: none */
	/* Until this time, routers leave the file, so that a local program can replace it. */
	struct petal_u64 yield_ns;
	struct petal_u32
		is_provisional; /* only routers have opened the file: 1, or the value below */
	struct petal_u32 alignment; /* the largest option, less 1; 0: 16 */
	uint8_t reserved2[64];

	struct channel_set made[2]; /* seats that have memory */
	struct channel_set
		present[2]; /* seats whose owners have not left, but may be dead */
	struct channel_set
		lossless; /* subscribers for which all publishers wait */
	uint8_t reserved3[96];

	struct channel_bell news; /* for all readers */
	uint8_t reserved4[16];

	/* The writers that readers poll: see active.c. */
	struct channel_set active;
	struct petal_u32 activity; /* rises when a writer has set its bit */
	struct petal_u32
		parkings; /* rises before and after a reader clears a bit */
	uint8_t reserved7[24];

	struct petal_u64 patrol_ns; /* when a program last looked for dead ones */

	/* Only in the channel of a name with a node: what its router reports. */
	struct petal_u32 far_asked;    /* rises with each open */
	struct petal_u32 far_answered; /* the last of these that has a verdict */
	struct petal_u32 far_errno;    /* 0: the far channel is open */
	struct petal_u32 far_peers;
	char far_text[CHANNEL_TEXT_BYTES];
	struct petal_u64
		born_ns; /* of any channel; 0: release 0.3.0 has created it */
	struct petal_u64
		retained_ns; /* until when a stub stays without programs */
	struct petal_u64
		far_source; /* names the far file of a subscriber; 0: none yet */
	struct petal_u64 far_log; /* the last values of "far_peers" */
	uint8_t reserved5[8];

	struct petal_u64 buckets[CHANNEL_BUCKETS]; /* times in the channel */
	struct petal_u32 patrol_next; /* the seat at which the patrol continues */
	uint8_t reserved6[124];
};

/* The readers' seats that may be relays: holds take later ones without a look at their keys. */
#define CHANNEL_RELAYS 64u
#define CHANNEL_RELAYS_END 128u
#define CHANNEL_RELAY_KEY UINT64_C(0x59414c4552) /* "RELAY" */
#define CHANNEL_NAME_BYTES 104u

/* A seat that pins the buffers that one stage has forwarded: see relay.c. */
struct channel_relay {
	struct petal_u64 target;  /* the id of the stage's channel */
	struct petal_u64 sitting; /* of the stage in that channel */
	struct petal_u64 swept_ns;
	struct petal_u32 writer;  /* the stage's seat in that channel */
	struct petal_u32 entries; /* no later entry has a pin or a proxy */
	struct petal_u32 asked;   /* rises when a sweep is due */
};

/* In a reader's word "flags": it can read forwarded messages in their source. */
#define CHANNEL_FOLLOWS (UINT32_C(1) << 31)
/* The same: it never reads a ring with "is_lossy" in place, so it need not be waited for there. */
#define CHANNEL_YIELDS (UINT32_C(1) << 30)

/* Each block of 128 bytes has other writers, or changes at another rate. */
struct channel_seat {
	union {
		struct channel_bell
			bell; /* for a writer: there is space, or an answer */
		struct channel_relay relay;
	};
	struct petal_u64
		area; /* its offset, plus the logarithm of its size; 0: none */
	struct petal_u64 head; /* a publisher: the oldest record that is left */
	struct petal_u64 arena; /* its offset; 0: none */
	struct petal_u32 flags;
	struct petal_u32 is_ready; /* its owner has finished the open */
	/* A router keeps the seat for a program of another host: see far.h. */
	struct petal_u64 key;     /* of that program; 0: the seat is not kept */
	struct petal_u64 kept_ns; /* until when it is kept without an owner */
	struct petal_u64
		origin; /* a writer: its far number less "count". A caller: next far ticket */
	struct petal_u64
		gap; /* 1 + "count" at the last loss of unknown size; 0: none */
	struct petal_u64
		far_stub; /* a router: hashes of the far node, and its stub or boot */
	struct petal_u64
		past_end; /* a router: "count" behind a restored history; see far.h */

	/* The counters go on when the seat gets a new owner. */
	struct petal_u64
		tail; /* end of the records, plus "count" % 16; may lag by one record */
	struct petal_u64 count;
	struct petal_u64 bytes;
	struct petal_u64 lost;
	struct petal_u64 again;
	struct petal_u64 expired;
	struct petal_u64
		full_ns; /* since when a writer, or a server, finds no room */
	struct petal_u64
		full_pos; /* how far the readers had come at its last try */
	/* A later writer's messages follow the records before this position: see order.c. */
	struct petal_u64 prior;
	/* Equals "sitting", unless the owner was of release 0.3.0, which wrote no later word. */
	struct petal_u64 described;
	struct petal_u64 wish_bytes;  /* the option @bytes */
	struct petal_u64 fixed_bytes; /* of an arena that never changes, or 0 */
	struct petal_u32 history;     /* the option */
	struct petal_u32 is_lossy; /* the ring's first publisher had that flag */
	struct petal_u64 text_begin; /* text before it is no JSON of the struct */
	/* A stub: the word "taken" at its router's last CLOSE, or 0. */
	struct petal_u64 closed;
	union {
		/* A subscriber: equals "sitting" while it watches the common pipe of bell.c. */
		struct petal_u64 listening;
		/* A writer: its longest buffer so far, and the most that it has held at once. */
		struct {
			struct petal_u32 bytes;
			struct petal_u32 count;
		} demand;
	};

	/*
	 * A sender's seat: the receivers have come as far as "taken", and a receiver without a pool
	 * has last begun the record that ends at "hand". A caller's seat: all tickets below "taken"
	 * are taken. The seat of a receiver in a pool: see pool.c for "hand".
	 */
	struct petal_u64 taken;
	union {
		struct petal_u64 hand;
		struct petal_u64
			latest; /* a publisher: offset of its last values; 0: none */
	};
	struct petal_u32
		hand_entry; /* of the buffer in that hand, or UINT32_MAX */
	uint8_t reserved4[4];
	union {
		struct {
			/* A publisher's records up to here precede the struct: see type.c. */
			struct petal_u64 text_end;
			/* The latest values of "gap", unordered, and the largest replaced one. */
			struct petal_u64 gaps[CHANNEL_GAPS];
			struct petal_u64 gap_forgotten;
		};
		char target_name[CHANNEL_NAME_BYTES]; /* of a relay */
	};

	/* The owner, for people. */
	struct petal_u64
		sitting; /* its number among all programs that have joined */
	struct petal_u64 joined_ns;
	struct petal_u64 count_before;
	struct petal_u64 lost_before;
	struct petal_u64 pid_space;
	struct petal_u32 pid;
	struct petal_u32 uid;
	char program[32];
	char host[32];
	struct petal_u64 past_begin; /* "count" at the start of that history */
	struct petal_u64
		live; /* a stub: "count" behind the messages that precede its subscriber */
};

/* How far one subscriber has come in the ring of one publisher. */
struct channel_cursor {
	struct petal_u64 pos;
	struct petal_u64
		first; /* a router: the number of the message at which it has begun */
	struct petal_u32
		has_gap; /* a router: it may have missed messages before that one */
	uint8_t reserved0[4];
	struct petal_u64
		live; /* a router: the first message since the far subscriber's open */
	uint8_t reserved1[32];
};

struct channel_table {
	struct channel_shared shared;
	struct channel_seat seats[CHANNEL_SEATS][2];
	struct channel_cursor cursors[CHANNEL_SEATS][CHANNEL_SEATS];
};

/* The word "is_provisional" after a far publisher has joined with a type, which then holds. */
#define CHANNEL_FAR_TYPED 2u

/* The word "far_source" after an open without a link. The name of a far file is odd. */
#define CHANNEL_UNLINKED UINT64_C(2)

/* The word "far_log": | six values of 9 bits, the newest last | number of changes, 10 bits | */
#define CHANNEL_LOG_VALUES 6u
#define CHANNEL_LOG_CHANGES 1024u
#define CHANNEL_LOG_ADD(log, value)                   \
	(((log) >> 10 << 9 | ((value) & 511)) << 10 | \
	 ((log) + 1) % CHANNEL_LOG_CHANGES)
#define CHANNEL_LOG_VALUE(log, age) \
	((uint32_t)((log) >> (10 + 9 * (age)) & 511))

/* The word "taken" of a sender: a position, and the seat of a pool's member, from 1. */
#define CHANNEL_TAKEN(pos, taker) ((pos) << 5 | (taker))
#define CHANNEL_TAKEN_POS(word) ((word) >> 9 << 4)
#define CHANNEL_TAKEN_BY(word) ((uint32_t)((word) & 511))

/* A new owner refuses a seat that has come so far: after years at the highest rate. */
#define CHANNEL_POS_MAX (UINT64_C(1) << 58)
#define CHANNEL_TICKET_MAX (UINT64_C(1) << 54)

/* A stamp: | time in ns, 52 bits | weight, 8 bits | flags, 4 bits |. Weight 0: a coarse time. */
#define CHANNEL_STAMP_TIME 12
#define CHANNEL_STAMP_WEIGHT(stamp) ((uint32_t)((stamp) >> 4 & 255))
#define CHANNEL_FLAGS UINT64_C(15)
#define CHANNEL_RECORD UINT64_C(1)
#define CHANNEL_PADDING UINT64_C(2)
#define CHANNEL_BUFFER UINT64_C(4) /* the payload is a struct channel_ref */
#define CHANNEL_FIRST UINT64_C(8)  /* follows the older records of all rings */

struct channel_record {
	struct petal_u64 stamp;
	struct petal_u32 length;
	struct petal_u32 number; /* the low bits of the writer's count */
};

struct channel_ref {
	struct petal_u64 offset; /* in the writer's arena */
	struct petal_u32 length;
	struct petal_u32 entry;
};

/*
 * The buffer of a forwarded message. Its ref has the message's length, and its offset plus
 * CHANNEL_PROXY. Its token is less by as much.
 */
#define CHANNEL_PROXY UINT64_C(1)
struct channel_proxy {
	uint64_t id;                 /* of the source */
	struct channel_loan_ref ref; /* the message is the end of these bytes */
	uint32_t relay;
	uint8_t reserved[52];
	char name[CHANNEL_NAME_BYTES];
};

/* An arena begins with an entry for each buffer. */
#define CHANNEL_ENTRIES 1024u
struct channel_entry {
	/*
	 * The message in the buffer: the end of its record, its ticket, or for an answer
	 * ticket << 8 | the caller's seat. 0: no new reader may use the buffer.
	 */
	struct petal_u64 token;
	struct petal_u64 offset;
	struct petal_u64 bytes;
	/* Only loans.c uses the next two words. */
	struct petal_u32 loans;  /* of this entry, so far */
	struct petal_u32 moves;  /* rises after a pin is added */
	struct channel_set pins; /* readers that use the buffer */
};
#define CHANNEL_ENTRIES_BYTES (CHANNEL_ENTRIES * sizeof(struct channel_entry))

/* The options of a publisher with keys. */
struct channel_keys {
	uint32_t count; /* 0: it has none */
	uint32_t key_bytes;
	uint32_t value_bytes;
};

/* The area of last values: this header, and then a key and two values for each slot. */
struct channel_values {
	struct channel_keys keys;
	uint8_t reserved0[52];
	/* The messages of the ring that it covers. It is void after a publisher without keys. */
	struct petal_u64 count;
	uint8_t reserved1[56];
};

struct channel_key {
	struct petal_u64 is_used;
	struct petal_u64
		words[PETAL_CHANNEL_KEY_BYTES_MAX / 8]; /* padded with zeros */
};

/* The payload follows, padded to a multiple of 8. */
struct channel_value {
	struct petal_u64 count; /* the message's number plus 1; 0: not whole */
	struct petal_u64 stamp;
	struct petal_u64 end; /* of its record */
	struct petal_u32 length;
	uint8_t reserved[4];
};

#define CHANNEL_SLOTS PETAL_CHANNEL_REQUESTS_MAX
/* The deadline of a request whose answer the caller will not read, or not any more. */
#define CHANNEL_UNWANTED UINT64_C(1)
#define CHANNEL_NO_ANSWER 1u
#define CHANNEL_TOO_OLD 2u

struct channel_slot {
	struct petal_u64 ticket;
	struct petal_u64 skipped;
	struct petal_u64 done; /* the last ticket that its taker has finished */
	struct petal_u64 deadline_ns;
	struct petal_u64 stamp;
	struct petal_u32 length;
	uint8_t reserved[4];
	uint8_t request[592];

	struct petal_u64 answered; /* a ticket */
	struct petal_u32 answer_length;
	/* CHANNEL_NO_ANSWER, CHANNEL_TOO_OLD or CHANNEL_BUFFER, and the server's seat << 8 */
	struct petal_u32 answer_kind;
	uint8_t answer[624];
};

/* A word of "takes": a ticket, and the server's seat from 1, or one of the two numbers below. */
#define CHANNEL_TAKE(ticket, taker) ((ticket) << 9 | (taker))
#define CHANNEL_TAKE_TICKET(word) ((word) >> 9)
#define CHANNEL_BY_CALLER 257u
#define CHANNEL_BY_NOBODY 258u /* its server has died */

struct channel_slots {
	/*
	 * The caller seldom reads these words, so a server's compare-and-swap stays in its cache.
	 */
	struct petal_u64 takes[CHANNEL_SLOTS];
	struct channel_slot slots[CHANNEL_SLOTS];
	/* A router: the slot's request with this ticket has that ticket on the other host. */
	struct channel_origin {
		struct petal_u64 ticket;
		struct petal_u64 far_ticket;
	} origins[CHANNEL_SLOTS];
};

static_assert(sizeof(struct channel_bell) == 48, "layout");
static_assert(offsetof(struct channel_shared, changes) == 128, "layout");
static_assert(offsetof(struct channel_shared, made) == 256, "layout");
static_assert(offsetof(struct channel_shared, news) == 512, "layout");
static_assert(offsetof(struct channel_shared, buckets) == 1024, "layout");
static_assert(sizeof(struct channel_shared) == 4096, "layout");
static_assert(offsetof(struct channel_seat, tail) == 128, "layout");
static_assert(offsetof(struct channel_seat, taken) == 256, "layout");
static_assert(offsetof(struct channel_seat, sitting) == 384, "layout");
static_assert(sizeof(struct channel_seat) == 512, "layout");
static_assert(sizeof(struct channel_cursor) == 64, "layout");
static_assert(sizeof(struct channel_record) == 16, "layout");
static_assert(sizeof(struct channel_ref) == 16, "layout");
static_assert(sizeof(struct channel_proxy) == 192, "layout");
static_assert(sizeof(struct channel_entry) == 64, "layout");
static_assert(sizeof(struct channel_values) == 128, "layout");
static_assert(sizeof(struct channel_key) == 40, "layout");
static_assert(sizeof(struct channel_value) == 32, "layout");
static_assert(offsetof(struct channel_slot, request) == 48, "layout");
static_assert(offsetof(struct channel_slot, answered) == 640, "layout");
static_assert(sizeof(struct channel_slot) == 1280, "layout");

#endif
