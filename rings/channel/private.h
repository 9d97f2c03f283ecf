/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_PRIVATE_H
#define PETAL_RINGS_CHANNEL_PRIVATE_H

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/types.h>
#include <time.h>

#include "rings/channel/far.h"
#include "rings/channel/layout.h"
#include "rings/pace.h"
#include "rings/waiter.h"
#include "shm/kernel/sanitizer.h"

/**
 * DOC: channel - the private state of a program at a channel
 *
 * layout.h describes the shared memory. A file calls only files that stand above it here:
 *
 *    refuse.c    the sentence about a failed open
 *    process.c   namespaces, and the PIDs of programs in containers
 *    folder.c    the folder, and the rights of its files
 *    file.c      descriptors and locks of the channel's file
 *    memory.c    areas: their pages, nodes, device and mappings
 *    bell.c      waking other programs
 *    way.c       the areas of a seat, as this program has mapped them
 *    arena.c     buffers for large messages
 *    room.c      the room that subscribers leave in a fixed arena
 *    sibling.c   the header of a file, and the other channels of its folder
 *    reference.c buffers that are named outside their channel
 *    relay.c     the seats that keep forwarded buffers
 *    order.c     the order between the messages of different writers
 *    active.c    the writers that a reader polls
 *    repair.c    seats of dead programs
 *    retire.c    removing a file that nobody needs, and closing sources
 *    patrol.c    the work that is due twice a second
 *    wait.c      waiting, and the samples of time
 *    latest.c    the last value of each key
 *    write.c     senders and publishers
 *    pool.c      receivers of a pool
 *    read.c      receivers and subscribers
 *    forward.c   stages that pass a message on
 *    call.c      callers
 *    serve.c     servers
 *    align.c     copies of payloads that their writers have not aligned
 *    seat.c      taking and leaving a seat
 *    convert.c   the unread messages in a file of release 0.2.0
 *    life.c      creating and finding the file
 *    door.c      names with a node, and what their programs hear from the router
 *    events.c    programs that come and go
 *    set.c       wait sets
 *    open.c      opening and closing
 *    calls.c     the public calls for messages, by role
 *    loans.c     arenas for the loans of actors (loans.h)
 *    look.c      snapshots
 *    explain.c   sentences about errors
 *    far.c       the calls of a router (far.h)
 */

#define likely(condition) __builtin_expect(!!(condition), 1)
#define unlikely(condition) __builtin_expect(!!(condition), 0)
/*
 * These functions lie together, so that a rare message touches one page of code. They need a
 * section of their own, because only some linkers gather .text.hot.
 */
#define CHANNEL_HOT __attribute__((hot, section("petal_hot")))

/* A longer message with an alignment lies in a buffer. */
#define CHANNEL_BOUNCE_BYTES 65536u

/* A buffer of this size begins at a page. */
#define CHANNEL_LARGE_BYTES (UINT64_C(1) << 16)

#define CHANNEL_NONE UINT32_MAX
/* How often a program looks for dead programs, and whether its file is removed. */
#define CHANNEL_PATROL_NS PETAL_MS(500)
/* The longest sleep of a reader whose publisher wakes nobody. */
#define CHANNEL_POLL_NS PETAL_MS(1)
/* How long routers stay away from a file after a local program has asked for that. */
#define CHANNEL_YIELD_NS PETAL_S(1)

enum channel_mode {
	CHANNEL_WRITER, /* a sender or a publisher */
	CHANNEL_RECEIVER,
	CHANNEL_POOLED,
	CHANNEL_SUBSCRIBER,
	CHANNEL_CALLER,
	CHANNEL_SERVER,
	CHANNEL_LOOKER, /* has no seat, and only reads */
	CHANNEL_GONE,   /* the program has left, or this process is its child */
};

/* An area, as far as this process has mapped it. */
struct channel_view {
	uint8_t *base;
	uint64_t offset; /* in the file or the device */
	uint64_t bytes;  /* of the whole area */
	uint64_t mapped;
	uint64_t ready; /* the bytes before this one are checked */
	bool is_read_only;
};

/* How a reader treats a writer: see active.c. */
enum channel_polling {
	CHANNEL_UNLISTED,
	CHANNEL_PARKED,
	CHANNEL_PARKING, /* its bit is clear, and it is polled for one more round */
	CHANNEL_QUIET, /* it has had no message in this round */
	CHANNEL_ACTIVE,
};

/* How a subscriber with PETAL_CHANNEL_LATEST stands to a ring: see latest.c. */
enum channel_catch_up {
	CHANNEL_IN_STEP,
	CHANNEL_LISTING, /* it returns last values before the next record */
	CHANNEL_AHEAD,   /* some of these were newer than the next record */
};

struct channel_aligned {
	void *bytes;
	uint64_t capacity;
};

/* A channel's place in a wait set. */
struct channel_member {
	struct petal_channel_set *set;               /* NULL: none */
	void (*wake)(struct petal_channel *channel); /* NULL: the set polls it */
	void *context;
	uint32_t interests;
	bool has_tried_common; /* the pipe for all subscribers: see bell.c */
	uint64_t reminded; /* the count at which the set last reported an unfinished message */
};

/* A seat with its areas, as this program uses it. */
struct channel_way {
	struct channel_seat *seat;
	uint64_t area_word; /* from which "area" was mapped */
	struct channel_view area;
	uint64_t pos;    /* of the next record; or the next ticket */
	uint64_t number; /* of the next message */
	uint32_t index;
	uint32_t peer;
	/* A subscriber may read in place from this position on. */
	uint64_t safe_pos;
	struct channel_cursor *cursor;
	uint32_t pinned; /* a router: 1 + the entry of the buffer at which it has looked last */
	uint32_t unpinned; /* the same for a buffer that it copies without a pin */
	bool is_started;
	bool is_counting; /* a subscriber knows the number of its next message */
	bool is_lapped;
	bool has_orphans; /* a dead server may have left requests here */
	/* A server's unfinished requests, by slot: ticket << 1 | whether it is answered. */
	uint64_t *held;
	struct channel_view arena;
	struct channel_entry *entries; /* of the arena, always writable */
	enum channel_polling polling;
	bool has_gap; /* a subscriber's next message follows a gap */
	uint64_t live_pos,
		live_number; /* a router: the first record behind a stub's history */
	enum channel_catch_up catch_up;
	struct channel_latest *latest; /* the seat's last values, or NULL */
	uint32_t blocker; /* the seat that has last held this way back */
	struct channel_aligned *aligned; /* CHANNEL_SLOTS copies, or NULL */
};

/* The message that the program has got last. */
struct channel_hand {
	struct channel_way *way; /* NULL: it is finished, or kept */
	uint64_t end;            /* of its record; or its ticket */
	const void *bytes;
	uint32_t length;
	uint32_t entry; /* of its buffer, or CHANNEL_NONE */
	uint32_t seat; /* the seat of a pool in whose hand it is, or CHANNEL_NONE */
};

/* A checked copy of a struct channel_ref. */
struct channel_buffer {
	uint64_t offset;
	uint32_t length;
	uint32_t entry;
};

/* Where a message in a buffer really lies. */
struct channel_place {
	const void *bytes;
	struct petal_channel
		*file; /* the reader's channel, or one of its sources */
	struct channel_way *way; /* of the buffer's writer in that file */
	struct channel_buffer buffer;
	uint32_t relay; /* that keeps the buffer for this reader, or CHANNEL_NONE */
};

/* Where the payload of a writer's next record lies. */
enum channel_space {
	CHANNEL_ANYWHERE,
	CHANNEL_NEW_BUFFER,
	CHANNEL_ACQUIRED_BUFFER,
	CHANNEL_SOURCE, /* another channel; the claim is a proxy */
};

struct channel_claim {
	void *bytes; /* NULL: there is no claim */
	uint32_t length;
	uint32_t padding; /* before its record */
	uint32_t entry;   /* of its buffer, or CHANNEL_NONE */
};

struct channel_wait {
	uint64_t timeout_ns;
	uint64_t deadline_ns; /* 0: the clock was not read yet */
	uint64_t wake_ns;     /* no sleep lasts longer; 0: no limit */
	uint64_t until_ns;    /* end of one sleep */
	uint64_t nap_ns;      /* end of the first sleep after an arm; 0: none */
	uint32_t looks;
	uint32_t seen;
	bool is_armed;
	bool has_slept;
	bool has_patrolled;
	bool leaves_fd; /* the descriptor's bytes are for another call */
	bool is_over;   /* the last look is under way */
};

/* The rights of new files. */
struct channel_rights {
	mode_t mode;
	uid_t uid;
	gid_t gid;
	bool is_private; /* the folder is /dev/shm/petalith.UID */
};

struct petal_channel {
	enum channel_mode mode;
	enum channel_kind kind;
	bool spin;
	bool is_full;    /* the seat says that this writer waits */
	bool is_removed; /* the file has no name any more */
	bool has_orphans;
	bool was_rung;  /* channel_fd_arm() has read a byte */
	bool is_routed; /* a router has opened the channel: see channel_wait() */
	bool is_due;    /* chores should follow this message */
	bool is_held;   /* a look has left a record behind older ones */
	/* The low bits that are zero in a received and in a claimed address; 0: the usual four. */
	uint32_t read_mask;
	uint32_t claim_mask;
	uint32_t index; /* of the seat, or CHANNEL_NONE */
	uint32_t flags;
	struct petal_u32 is_interrupted;
	struct petal_far_host *host; /* an embedded router, or NULL */
	struct channel_table *table;
	struct channel_seat *seat;
	struct channel_bell *bell; /* on which this program sleeps */
	struct channel_way *own;
	struct channel_claim claim;

	/* The rest of what a writer's short path needs, in the same cache lines. */
	struct channel_record *quick; /* the next record */
	uintptr_t quick_end;  /* of the addresses that it may fill; 0: none */
	uint32_t quick_bytes; /* the largest extent */
	uint32_t short_span; /* CHANNEL_SHORT_SPAN, or 0 if no send may be short */
	struct petal_u64 *active; /* the word with this writer's bit */
	uint32_t countdown;       /* messages until the next sample */
	uint64_t stamp; /* of a message that is no sample, without flags */
	uint64_t dense_mark; /* while it lasts, a claim needs no other clock; 0: none */
	uint32_t fresh_ticks; /* for so long, a claim need not read the clock */
	uint32_t tick_stamp;  /* a stamp rises by at least so much in a tick */
	uint64_t read_stamp;  /* at read_ticks */
	uint64_t read_ticks;  /* when the writer last read the coarse clock */
	uint64_t count;       /* as in the seat */

	struct channel_hand hand;
	uint64_t hand_stamp; /* of the last message; 0: none yet */
	struct petal_waiter waiter;
	uint64_t budget_ticks; /* the longest spin of the waiter */
	uint32_t sleeps;       /* waits in a row that have ended in a sleep */
	uint32_t idle_rings; /* in a row, with a fence but without a sleeper */
	struct petal_pace pace;

	/* A writer of records. */
	uint64_t head; /* the oldest record that is left, or not finished */
	uint64_t gate; /* no reader needs the records before this position */
	uint64_t slowest_pos; /* all subscribers have come so far */
	uint32_t slowest;
	uint64_t owned_pos; /* the end of the short path when it was last opened */
	uint64_t refused_bytes; /* a size to which the ring could not grow */
	uint32_t wish_changes; /* the word "changes" when no subscriber wanted more */
	uint32_t small_bytes; /* the largest extent of a message in the ring */
	uint32_t history;
	struct channel_keys keys;
	bool wants_flush; /* a flush has timed out */
	bool is_first;    /* the next record gets CHANNEL_FIRST */
	bool wants_space; /* a claim has timed out: the next two fields describe it */
	enum channel_space wanted_space;
	uint32_t wanted_length;
	void *bounce; /* an aligned claim for the record at the start of the ring */

	/* Times; those in shared memory are less by clock_offset_ns. */
	uint64_t clock_offset_ns;
	uint64_t coarse_ns; /* shared time of the present message; 0: not known */
	uint64_t sample_ns;
	uint32_t stride;    /* from one sample to the next */
	uint32_t weight;    /* of the next sample */
	uint64_t patrol_ns; /* the next patrol */
	uint64_t patrol_count;
	uint64_t patrol_round; /* the shared patrol_ns when this round began */
	uint32_t patrol_left; /* at most so many seats; 0: no round is in progress */
	uint32_t patrols;
	uint32_t free_looks; /* empty ones that need not read the clock */
	uint32_t tick_looks; /* those that have read the time looked_ns */
	uint64_t looked_ns;
	uint64_t calm_ns; /* until then, an empty look without a timeout has no chores */

	/* A reader: the writers that may have messages. */
	uint32_t changes_seen;
	uint32_t busy_count;
	uint32_t activity_seen;
	uint32_t parkings_seen;
	uint32_t misses; /* empty visits in this round */
	uint32_t polled_count;
	uint32_t turn;        /* in "polled" */
	uint64_t round_ticks; /* when a way began to park; 0: long ago */
	uint64_t unpark_ns; /* when a reader that never waits polls all writers again */
	uint64_t servers_seen; /* a digest of the servers at the last survey */
	struct channel_way *last; /* of the last message */
	struct channel_way *
		heard; /* a subscriber: the way of "hand", even if that is finished */
	struct channel_way
		*lone; /* the only polled way, if the short path may read it */
	/* A subscriber: the way of the last message, if the next one may take the short path. */
	struct channel_way *steady;
	/* The struct into which a reader converts older JSON, or NULL. */
	const struct petal_channel_type *text_type;
	void *copy; /* of a subscriber's last record */
	uint32_t copy_bytes;
	uint32_t adopted; /* seat of a dead receiver whose lock we have, or CHANNEL_NONE */

	struct channel_arena *arena;
	struct channel_caller *caller;
	struct channel_keeps *keeps;
	struct channel_types *types;
	struct channel_events *events;
	struct channel_member member;
	/* A message that is taken, but whose aligned copy has failed; "bytes" NULL: none. */
	struct petal_channel_message undelivered;
	void *converted; /* space for a struct of "text_type" */
	/* The first message of the last batch. Each later one has a record before its payload. */
	struct {
		const void *bytes;
		uint64_t stamp;
		uint64_t count; /* the field "count" after the batch */
	} batch;
	/* The flags of the other side, and the word "changes" at which they were collected. */
	uint32_t peer_flags;
	uint32_t peer_changes;
	uint32_t learned_fields; /* see type.c; UINT32_MAX: it has declared its own */
	bool is_withdrawing; /* it may have write locks on versions of the type */
	bool is_timed;       /* each message of this writer is a sample */
	struct channel_place
		place; /* of the last buffer that a reader has found */
	struct petal_channel
		*sources; /* the first one; in a source: the next one */
	uint32_t relay; /* in a stage's source: the stage's relay, or CHANNEL_NONE */
	uint32_t uses; /* in a source: kept messages, and a forward in progress */
	bool is_registered; /* in a source: the program has got the range of an arena */
	bool has_same_rights; /* in a stage's source: as the target, at the last check */
	uint64_t rights_ns;  /* in a stage's source: the next check */
	bool has_new_source; /* since the last channel_sources_prune() */
	uint64_t foreign_id; /* of the last source that was not in this folder */
	uint64_t proxy_room; /* bytes of sources that unread proxies may keep */
	/* A publisher: where a record begins, by its position in units of HEAD_STEP of write.c. */
	uint64_t starts[256];
	struct channel_way *polled[CHANNEL_SEATS];
	struct channel_way *busy[CHANNEL_SEATS];
	struct channel_way *ways[2][CHANNEL_SEATS];

	enum petal_channel_role role;
	enum channel_side side;
	bool is_far; /* a program has opened a name with a node */
	bool retains; /* a publisher, also in a stub: old records stay until "head" passes them */
	bool is_resumed;      /* a router has found its kept seat */
	uint64_t key;         /* of the seat that a router wants; 0: any seat */
	uint64_t wish_bytes;  /* the option that counts for the open */
	uint64_t own_bytes;   /* this program's option @bytes */
	uint64_t fixed_bytes; /* the size of a fixed arena, or 0 */
	enum petal_channel_pages pages;
	uint64_t page_bytes;
	uint64_t nodes;
	uint64_t id;
	char device[CHANNEL_DEVICE_BYTES];
	uint64_t device_bytes;
	uint8_t *device_base; /* a looker maps the whole device */
	struct channel_mapping *mappings;
	struct channel_rights rights;
	char *path;
	const char *name; /* the last part of the path */

	/* Descriptors; 0: none. */
	int lock_fd;
	int map_fd;
	int device_fd;
	struct petal_u32 fd;      /* this program's named pipe */
	int fifos[CHANNEL_SEATS]; /* those of the other side */
	int common_fd;            /* the pipe for all subscribers */
	bool has_shown_fd;        /* the program may watch "fd" itself */

	struct petal_channel *next, *previous; /* all that have a lock_fd */
};

/* ---- sets of seats ---- */

static inline bool channel_set_has(const struct channel_set *set,
				   uint32_t index)
{
	return petal_load(&set->words[index / 64], PETAL_SEQ_CST(SEATED)) >>
		       index % 64 &
	       1;
}

/* Return: whether the set had the seat before. */
static inline bool channel_set_add(struct channel_set *set, uint32_t index)
{
	uint64_t bit = UINT64_C(1) << index % 64;

	return petal_or(&set->words[index / 64], bit, PETAL_SEQ_CST(SEATED)) &
	       bit;
}

static inline bool channel_set_drop(struct channel_set *set, uint32_t index)
{
	uint64_t bit = UINT64_C(1) << index % 64;

	return petal_and(&set->words[index / 64], ~bit, PETAL_SEQ_CST(SEATED)) &
	       bit;
}

/* The first seat of the set from @index on; CHANNEL_SEATS: there is none. */
static inline uint32_t channel_set_next(const struct channel_set *set,
					uint32_t index)
{
	for (; index < CHANNEL_SEATS; index = (index | 63) + 1) {
		uint64_t word = petal_load(&set->words[index / 64],
					   PETAL_SEQ_CST(SEATED)) >>
				index % 64;

		if (word)
			return index + (uint32_t)__builtin_ctzll(word);
	}
	return CHANNEL_SEATS;
}

static inline bool channel_set_is_empty(const struct channel_set *set)
{
	return channel_set_next(set, 0) == CHANNEL_SEATS;
}

#define channel_set_for_each(index, set)                \
	for (uint32_t index = channel_set_next(set, 0); \
	     (index) < CHANNEL_SEATS;                   \
	     (index) = channel_set_next(set, (index) + 1))

/* ---- places in the table ---- */

static inline struct channel_shared *
channel_shared(const struct petal_channel *channel)
{
	return &channel->table->shared;
}

static inline struct channel_seat *
channel_seat(const struct petal_channel *channel, enum channel_side side,
	     uint32_t index)
{
	return &channel->table->seats[index][side];
}

/* The first 128 subscribers have no neighbour, because CPUs fetch cache lines in pairs. */
static inline struct channel_cursor *
channel_cursor(const struct petal_channel *channel, uint32_t writer,
	       uint32_t reader)
{
	return &channel->table->cursors[writer][reader * 2 % CHANNEL_SEATS +
						reader * 2 / CHANNEL_SEATS];
}

static inline enum channel_side
channel_other_side(const struct petal_channel *channel)
{
	return channel->side == CHANNEL_WRITERS ? CHANNEL_READERS
						: CHANNEL_WRITERS;
}

/* Whether the seat's owner has stored the words behind "described". */
static inline bool channel_seat_is_described(const struct channel_seat *seat)
{
	return petal_load(&seat->described, PETAL_RELAXED) ==
	       petal_load(&seat->sitting, PETAL_RELAXED);
}

static inline uint64_t channel_round_up(uint64_t bytes, uint64_t unit)
{
	return (bytes + unit - 1) & ~(unit - 1);
}

/* Private memory for a payload, for free(). @mask: as the field read_mask. */
static inline void *channel_payload_new(uint32_t mask, uint64_t bytes)
{
	uint64_t alignment = (mask | 15) + 1;

	return aligned_alloc(alignment, channel_round_up(bytes + 1, alignment));
}

/* Takes the page faults of new private memory now. The compiler would drop a memset(). */
static inline void channel_prefault(void *start, size_t bytes)
{
	explicit_bzero(start, bytes);
}

/* Adds to a counter that only this program writes. */
static inline void channel_count(struct petal_u64 *counter, uint64_t more)
{
	petal_store(counter, petal_load(counter, PETAL_RELAXED) + more,
		    PETAL_RELAXED);
}

/* ---- records ---- */

static inline struct channel_record *
channel_record_at(const struct channel_way *way, uint64_t pos)
{
	return (void *)(way->area.base +
			(pos &
			 (way->area.bytes - sizeof(struct channel_record))));
}

static inline uint64_t channel_extent(uint32_t length)
{
	return channel_round_up((uint64_t)length +
					sizeof(struct channel_record),
				sizeof(struct channel_record));
}

static inline uint64_t channel_to_end(const struct channel_way *way,
				      uint64_t pos)
{
	return way->area.bytes - (pos & (way->area.bytes - 1));
}

static inline uint64_t channel_tail_pos(uint64_t tail)
{
	return tail & ~UINT64_C(15);
}

/* A record, with private copies of its checked words. */
struct channel_found {
	uint64_t stamp;
	uint64_t end;
	const void *payload;
	uint32_t length;
	uint32_t number;
};

/*
 * Reads the record at a position, or the one behind a padding record. Return: 0; -EAGAIN: there is
 * none; -PETAL_ECORRUPT: the bytes are no record, perhaps because the writer has overwritten them.
 */
static inline int channel_record_read(const struct channel_way *way,
				      uint64_t pos,
				      struct channel_found *ret_found)
{
	for (int records = 0; records < 2; records++) {
		struct channel_record *record = channel_record_at(way, pos);
		uint64_t stamp =
			petal_load(&record->stamp, PETAL_ACQUIRE(FILL));
		uint32_t length;

		if (stamp == 0)
			return -EAGAIN;
		length = petal_load(&record->length, PETAL_RELAXED);
		if (unlikely(channel_extent(length) > channel_to_end(way, pos)))
			break;
		pos += channel_extent(length);
		if (unlikely(stamp & CHANNEL_PADDING))
			continue;
		if (unlikely(stamp & CHANNEL_BUFFER &&
			     length != sizeof(struct channel_ref)))
			break;
		*ret_found = (struct channel_found){
			.stamp = stamp,
			.end = pos,
			.payload = record + 1,
			.length = length,
			.number = petal_load(&record->number, PETAL_RELAXED),
		};
		return 0;
	}
	return -PETAL_ECORRUPT;
}

/* The same for short paths. Return: whether it is a small message, and neither sample nor first. */
static inline __attribute__((always_inline)) bool
channel_record_read_plain(const struct channel_way *way, uint64_t pos,
			  struct channel_found *ret_found)
{
	uint64_t last = way->area.bytes - sizeof(struct channel_record),
		 at = pos & last;
	const struct channel_record *record = (void *)(way->area.base + at);

	ret_found->stamp = petal_load(&record->stamp, PETAL_ACQUIRE(FILL));
	ret_found->length = petal_load(&record->length, PETAL_RELAXED);
	ret_found->number = petal_load(&record->number, PETAL_RELAXED);
	ret_found->payload = record + 1;
	ret_found->end = pos + channel_extent(ret_found->length);
	return at + ret_found->length <= last &&
	       (ret_found->stamp - CHANNEL_RECORD) %
			       (1u << CHANNEL_STAMP_TIME) ==
		       0;
}

/* The number nearest to @near that ends in these 32 bits. */
static inline uint64_t channel_number_near(uint64_t near, uint32_t low)
{
	return near + (uint64_t)(int64_t)(int32_t)(low - (uint32_t)near);
}

static inline struct channel_slots *channel_slots(const struct channel_way *way)
{
	return (void *)way->area.base;
}

static inline struct channel_slot *channel_slot(const struct channel_way *way,
						uint64_t ticket)
{
	return &channel_slots(way)->slots[ticket % CHANNEL_SLOTS];
}

static inline struct petal_u64 *channel_take(const struct channel_way *way,
					     uint64_t ticket)
{
	return &channel_slots(way)->takes[ticket % CHANNEL_SLOTS];
}

static inline struct channel_entry *channel_entry(const struct channel_way *way,
						  uint32_t entry)
{
	return way->entries + entry;
}

/* The time of the kernel's last tick, which is several times faster to read than the exact time. */
static inline uint64_t channel_coarse_ns(void)
{
	struct timespec tick;

	clock_gettime(CLOCK_MONOTONIC_COARSE, &tick);
	return PETAL_S(tick.tv_sec) + (uint64_t)tick.tv_nsec;
}

/* A jump through the PLT would cost each message of a dense stream. */
#if __has_attribute(noplt)
extern __typeof__(time) time __attribute__((noplt));
#endif

/*
 * A value that changes each second, and is faster to read than any monotonic clock. It is only
 * compared for equality, so a step of the time of day looks like a pause.
 */
static inline time_t channel_second_mark(void)
{
	return time(NULL);
}

/* The mark by which a dense writer notices a pause: see write.c. */
static inline uint64_t channel_time_mark(const struct petal_channel *channel)
{
	return channel->kind == CHANNEL_QUEUE ? (uint64_t)channel_second_mark()
					      : channel_coarse_ns();
}

/* A few microseconds. */
#define CHANNEL_PAUSE_TICKS 16384u
/* About 25 us. A store may stay in the store buffer of another CPU for more than 1 us. */
#define CHANNEL_SETTLE_TICKS 65536u

/* A pause in which the other side cannot go around this ring. */
static inline uint64_t channel_pause_max(const struct channel_way *way)
{
	return way->area.bytes / 16 < CHANNEL_PAUSE_TICKS ? way->area.bytes / 16
							  : CHANNEL_PAUSE_TICKS;
}

static inline void channel_pause(uint64_t ticks)
{
	uint64_t begin = petal_waiter_ticks();

	while (petal_waiter_ticks() - begin < ticks)
		petal_waiter_pause();
}

/* The time from a stamp until the shared time @now_ns; 0 if the stamp is later. */
static inline uint64_t channel_age_ns(uint64_t stamp, uint64_t now_ns)
{
	int64_t age = (int64_t)((now_ns - (stamp >> CHANNEL_STAMP_TIME))
				<< CHANNEL_STAMP_TIME);

	return age < 0 ? 0 : (uint64_t)age >> CHANNEL_STAMP_TIME;
}

/*
 * ThreadSanitizer must see the order of a message at one address, but each open maps the file at
 * another one. A program with ThreadSanitizer takes no short path, so only the long ones show it.
 */
extern const char channel_edges[251];

static inline void channel_edge_begin(const struct petal_channel *channel)
{
	if (unlikely(sanitizer_is_on()))
		sanitizer_release(
			&channel_edges[channel->id % sizeof(channel_edges)]);
}

static inline void channel_edge_end(const struct petal_channel *channel)
{
	if (unlikely(sanitizer_is_on()))
		sanitizer_acquire(
			&channel_edges[channel->id % sizeof(channel_edges)]);
}

/* ---- refuse.c ---- */

#define CHANNEL_SENTENCE_BYTES 512u

/* Notes a sentence about an error for this thread. Return: @err. */
int channel_refuse(int err, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* The sentence about this error; NULL: there is none. */
const char *channel_refusal(int err);

/* Refuses an open beside a running program of an old release. Return: -PETAL_EVERSION. */
int channel_refuse_old(const struct petal_channel *channel);

/* The meaning of an error for a channel, as the end of a sentence. */
const char *channel_error_text(int err);

/* ---- process.c ---- */

/* Number of the PID namespace of this process; 0: not known. */
uint64_t channel_pid_space(void);
uint64_t channel_clock_offset_ns(void);
/* The PID and the user that a process of another namespace has here; 0: it cannot be seen. */
uint32_t channel_pid_find(uint64_t space, uint32_t inner, uint32_t *ret_uid);

/* ---- folder.c ---- */

/* A file's name is longer than NAME@NODE by at most "@subscribe." and 16 digits. */
#define CHANNEL_FILE_MAX (PETAL_CHANNEL_NAME_MAX + 1 + PETAL_FAR_NODE_MAX + 27)

/* Accepts the name of a channel of this host, and that of the file of a name with a node. */
int channel_name_check(const char *name);
/* The folder that @folder means. Return: whether that is the user's private folder. */
bool channel_folder_choose(const char **folder, char fallback[32]);
/*
 * Opens the folder, and sets the channel's path and rights. Return: a descriptor; -EAGAIN: another
 * program has just removed the folder; or another error.
 */
int channel_folder_open(struct petal_channel *channel, const char *folder,
			const char *name, bool may_create);
/* Removes the user's private folder if it is empty. */
void channel_folder_tidy(const struct petal_channel *channel);
/* Gives a new file the rights of its folder. */
int channel_rights_give(const struct petal_channel *channel, int fd);
/* Renames a file, unless the new name exists. */
int channel_rename(int folder, const char *from, const char *to);

/* ---- file.c ---- */

/* A struct without a file; NULL: there is no memory. */
struct petal_channel *channel_new(enum channel_mode mode);
/* Opens the file as the descriptor lock_fd, which no child inherits. */
int channel_file_open(struct petal_channel *channel, int folder,
		      const char *name, int flags);
/* Frees all locks, and closes all descriptors. */
void channel_file_close(struct petal_channel *channel);
/* A descriptor for mmap(), until channel_file_return(). Return: < 0: an error. */
int channel_file_borrow(struct petal_channel *channel);
void channel_file_return(struct petal_channel *channel, int fd);
/* Whether the process has so many free descriptors that a channel may keep this one, too. */
bool channel_fd_is_spare(int fd);
/* Sets a lock without waiting. Return: 0; -EAGAIN: another program has it; or another error. */
int channel_lock(const struct petal_channel *channel, uint32_t byte,
		 short type);
/* Whether another struct petal_channel has a lock on this byte. */
bool channel_is_locked(const struct petal_channel *channel, uint32_t byte);
/* Whether this is a router that must leave the file to a local program. */
bool channel_must_yield(const struct petal_channel *channel);
bool channel_file_is_removed(const struct petal_channel *channel);

/* ---- memory.c ---- */

uint64_t channel_table_bytes(const struct petal_channel *channel);
/* Chooses the memory of a new channel, whose empty file is open. */
int channel_memory_choose(struct petal_channel *channel,
			  const struct petal_channel_setup *setup);
/* Tries whether a new channel can get its memory. */
int channel_memory_try(struct petal_channel *channel);
/* Checks the wishes of a later program, and opens the device. */
int channel_memory_join(struct petal_channel *channel,
			const struct petal_channel_setup *setup);
/* Sizes and maps the table of a new file. */
int channel_table_make(struct petal_channel *channel);
int channel_table_map(struct petal_channel *channel);
int channel_table_allocate(struct petal_channel *channel, void *start,
			   uint64_t bytes);
/* Takes addresses for a new area, but no memory. */
int channel_area_reserve(struct petal_channel *channel, uint64_t bytes,
			 struct channel_view *ret_view);
/* Maps a range of this program's own area, and gives it memory. */
int channel_view_allocate(struct petal_channel *channel,
			  struct channel_view *view, uint64_t from,
			  uint64_t to);
/* Maps a range that another program has allocated. Earlier addresses of the view stay valid. */
int channel_view_reach(struct petal_channel *channel, struct channel_view *view,
		       uint64_t from, uint64_t to);
/* Frees the memory of this program's own area, from a multiple of the page size on. */
void channel_view_trim(struct petal_channel *channel, struct channel_view *view,
		       uint64_t from);
/* Copies bytes of the file, or of an area. Unlike a mapping, this survives a truncated file. */
int channel_file_fetch(const struct petal_channel *channel, uint64_t offset,
		       void *to, uint64_t bytes);
int channel_area_fetch(struct petal_channel *channel, uint64_t offset, void *to,
		       uint64_t bytes);
void channel_memory_close(struct petal_channel *channel);

/* ---- bell.c ---- */

void channel_wake(struct petal_channel *channel, struct channel_bell *bell,
		  bool all);
/* Makes the ringers execute a fence. Return: whether that was news, so the caller looks again. */
bool channel_bell_settle(const struct petal_channel *channel, uint32_t seen);

static inline bool channel_bell_is_wanted(const struct channel_bell *bell)
{
	/* [WAKE] No fence, unless a sleeper has asked for one by is_polled. */
	petal_compiler_fence(PETAL_SEQ_CST(WAKE));
	return (petal_load(&bell->doorbell.armed, PETAL_RELAXED) & 1) |
	       petal_load(&bell->is_polled, PETAL_RELAXED);
}

/* Wakes the programs that wait for a message, for an answer or for space. */
static inline void channel_ring(struct petal_channel *channel,
				struct channel_bell *bell)
{
	if (unlikely(channel_bell_is_wanted(bell) || channel->host))
		channel_wake(channel, bell, false);
}

/* Tells all programs that a seat has changed. */
void channel_announce(struct petal_channel *channel);
int channel_fd_open(struct petal_channel *channel);
/* Prepares a sleep in epoll. The caller must look once more after this call. */
void channel_fd_arm(struct petal_channel *channel);
/* The same, if somebody else reads the descriptor. */
void channel_fd_want(struct petal_channel *channel);
/* Makes this program's descriptor readable, if it has one. */
void channel_fd_poke(const struct petal_channel *channel);
/* Opens a subscriber's common pipe. Return: its descriptor; 0: the own pipe must do. */
int channel_common_open(struct petal_channel *channel);
/* Tells the publishers whether this subscriber watches that pipe. */
void channel_common_listen(struct petal_channel *channel, bool listens);
/* Notes that the owner of a seat has left. */
void channel_fd_forget(struct petal_channel *channel, enum channel_side side,
		       uint32_t index);
/* Opens the named pipe of the first reader now, in case this writer loses its rights later. */
void channel_fd_prepare(struct petal_channel *channel);
void channel_fifos_remove(const struct petal_channel *channel);

/* ---- way.c ---- */

/* The way to a seat that has memory; NULL: this process has no memory. */
struct channel_way *channel_way(struct petal_channel *channel,
				enum channel_side side, uint32_t index);
/* Maps the seat's present area. Return: 0; -EAGAIN: the seat has none; or another error. */
int channel_way_map(struct petal_channel *channel, struct channel_way *way);

static inline bool channel_way_has_moved(const struct channel_way *way)
{
	return petal_load(&way->seat->area, PETAL_RELAXED) != way->area_word;
}

/* Allocates an area of a power of two. Only channel_area_show() gives it to the seat. */
int channel_area_make(struct petal_channel *channel, uint64_t bytes,
		      struct channel_view *ret_view);
void channel_area_show(struct channel_way *way,
		       const struct channel_view *view);
/* The size of the area of an arena. */
uint64_t channel_arena_span(const struct petal_channel *channel);
/* Maps the entries of the seat's arena. Return: as channel_way_map(). */
int channel_way_map_arena(struct petal_channel *channel,
			  struct channel_way *way);
/* Maps all of a fixed arena in advance. After a failure, each message maps its own part. */
void channel_way_map_fixed(struct petal_channel *channel,
			   struct channel_way *way);

void channel_ref_load(const void *ref, struct channel_buffer *ret_buffer);
/* Checks and maps a buffer of the seat's arena. */
int channel_way_buffer(struct petal_channel *channel, struct channel_way *way,
		       const struct channel_buffer *buffer,
		       const void **ret_bytes);
/* The option that counts now. */
uint64_t channel_wish_bytes(const struct petal_channel *channel);
uint64_t channel_wish_arena_bytes(const struct petal_channel *channel);
/* budget.c: the default budget of an arena that has @own_bytes. The call reads several files. */
uint64_t channel_budget_measure(const struct petal_channel *channel,
				uint64_t own_bytes);
/* arena.c: the last such measure. The call opens the arena. UINT64_MAX: there is none. */
uint64_t channel_arena_budget(struct petal_channel *channel);
/*
 * How far the readers have come in a writer's ring, between @oldest and @newest. @all: subscribers
 * count even if the writer need not wait for them. @ret_reader: the slowest subscriber, or NULL.
 */
uint64_t channel_gate(const struct petal_channel *channel, uint32_t writer,
		      uint64_t oldest, uint64_t newest, bool all,
		      uint32_t *ret_reader);
/* The flags that any program on the other side has. Dead programs may count. */
uint32_t channel_peer_flags(struct petal_channel *channel);
void channel_ways_free(struct petal_channel *channel);

static inline bool channel_way_is_lossless(const struct channel_way *way)
{
	return petal_load(&way->seat->flags, PETAL_RELAXED) &
	       PETAL_CHANNEL_LOSSLESS;
}

/* Whether this reader has a publisher that wakes nobody. */
static inline bool channel_must_poll(struct petal_channel *channel)
{
	return channel->mode == CHANNEL_SUBSCRIBER &&
	       channel_peer_flags(channel) & PETAL_CHANNEL_NO_WAKE;
}

/* ---- arena.c ---- */

/* Makes this program's arena, or continues that of the seat, with at least @bytes of memory. */
int channel_arena_open(struct petal_channel *channel, uint64_t bytes);
/* Makes a buffer the channel's claim. Return: 0; -EAGAIN: the arena is full; or another error. */
int channel_arena_claim(struct petal_channel *channel, uint32_t length);
/* The same for the proxy of a message of @length bytes. */
int channel_arena_claim_proxy(struct petal_channel *channel, uint32_t length);
/* Writes the ref of the claimed buffer, which now belongs to the message @token. */
void channel_arena_send(struct petal_channel *channel, uint32_t length,
			uint64_t token, void *ref);
/* Reduces the claim to @bytes if they are an aligned part of its buffer. Return: whether it did. */
bool channel_arena_narrow(struct petal_channel *channel, const void *bytes,
			  uint32_t length);
/* Turns the claimed buffer into one that outlasts other claims. */
void channel_arena_acquire(struct petal_channel *channel);
/* Whether the program has acquired at least @length bytes at this address. */
bool channel_arena_is_acquired(const struct petal_channel *channel,
			       const void *bytes, uint32_t length);
/* Makes such a buffer the claim again. */
void channel_arena_reclaim(struct petal_channel *channel, const void *bytes);
/* Frees such a buffer. */
void channel_arena_discard(struct petal_channel *channel, const void *bytes);
struct channel_limit;
/* Allocates a buffer that only pins keep. Return: as channel_loans_lend(). */
int channel_arena_lend(struct petal_channel *channel, uint32_t length,
		       uint32_t budget, struct channel_limit limit,
		       struct channel_buffer *ret_buffer);
/* As channel_loans_lent(). */
bool channel_arena_is_half_lent(const struct petal_channel *channel,
				uint32_t budget, struct channel_limit limit);
uint32_t channel_arena_lent(struct petal_channel *channel, uint32_t budget,
			    uint64_t *ret_bytes);
/* As channel_loans_lent_by(). @loans: by entry. */
struct channel_loan;
uint32_t channel_arena_lent_by(const struct petal_channel *channel,
			       const struct channel_loan *loans,
			       uint64_t lender, uint64_t *ret_bytes);
/* Adds a pin to a buffer that only another pin keeps, and that may lose that one soon. */
void channel_entry_pin(struct channel_entry *entry, uint32_t pin);
/* Whether a buffer has no pin, even if its pins change meanwhile. */
bool channel_entry_is_free(const struct channel_entry *entry);
/* Whether the arena has grown beyond its first memory. */
bool channel_arena_is_used(const struct petal_channel *channel);
/* Why the arena cannot grow; 0: it can. */
int channel_arena_refusal(const struct petal_channel *channel);
/* Gives back memory that was unused for a while; @now: all unused memory. */
void channel_arena_trim(struct petal_channel *channel, bool now);

static inline void channel_claim_drop(struct petal_channel *channel)
{
	/* A claimed buffer has no token, so it is free after this. */
	channel->claim.entry = CHANNEL_NONE;
	channel->claim.bytes = NULL;
}

/* Whether the program passes the space of its claim, or a part that then becomes the claim. */
static inline bool channel_is_claimed(struct petal_channel *channel,
				      const void *bytes, uint32_t length)
{
	if (!channel->claim.bytes)
		return false;
	return likely(bytes == channel->claim.bytes)
		       ? length <= channel->claim.length
		       : channel_arena_narrow(channel, bytes, length);
}

/* An empty message may have any address. A message may lie in a claim that was dropped. */
static inline void channel_copy(void *to, const void *from, uint32_t length)
{
	if (likely(length))
		memmove(to, from, length);
}

/* Copies a record that its writer may overwrite meanwhile. The caller finds that out afterwards. */
static inline void channel_copy_racy(void *to, const void *from,
				     uint32_t length)
{
	memcpy(to, from, length);
}

/* The short paths copy messages of these lengths by themselves. */
#define CHANNEL_SHORT_MIN 8u
#define CHANNEL_SHORT_MAX 128u
#define CHANNEL_SHORT_SPAN (CHANNEL_SHORT_MAX - CHANNEL_SHORT_MIN + 1)

static inline bool channel_is_short(uint32_t length)
{
	return length - CHANNEL_SHORT_MIN < CHANNEL_SHORT_SPAN;
}

/* Copies the first and the last @count pieces. All loads come first, so the ranges may overlap. */
static inline __attribute__((always_inline)) void
channel_copy_ends(uint8_t *to, const uint8_t *from, size_t length, size_t count)
{
	typedef uint64_t piece __attribute__((vector_size(16)));
	piece first, last;

	memcpy(&first, from, sizeof(piece));
	memcpy(&last, from + length - sizeof(piece), sizeof(piece));
	if (count > 1) {
		piece second, before;

		memcpy(&second, from + 16, sizeof(piece));
		memcpy(&before, from + length - 32, sizeof(piece));
		if (count > 2) {
			piece third, fourth, fifth, sixth;

			memcpy(&third, from + 32, sizeof(piece));
			memcpy(&fourth, from + 48, sizeof(piece));
			memcpy(&fifth, from + length - 64, sizeof(piece));
			memcpy(&sixth, from + length - 48, sizeof(piece));
			memcpy(to + 32, &third, sizeof(piece));
			memcpy(to + 48, &fourth, sizeof(piece));
			memcpy(to + length - 64, &fifth, sizeof(piece));
			memcpy(to + length - 48, &sixth, sizeof(piece));
		}
		memcpy(to + 16, &second, sizeof(piece));
		memcpy(to + length - 32, &before, sizeof(piece));
	}
	memcpy(to, &first, sizeof(piece));
	memcpy(to + length - sizeof(piece), &last, sizeof(piece));
}

/* As channel_copy() for a short message. It calls nothing, so its caller saves no registers. */
static inline __attribute__((always_inline)) void
channel_copy_short(void *to, const void *from, uint32_t length)
{
	uint64_t first, last;

	if (likely(length - 32 <= 32)) {
		channel_copy_ends(to, from, length, 2);
	} else if (length > 64) {
		channel_copy_ends(to, from, length, 4);
	} else if (length >= 16) {
		channel_copy_ends(to, from, length, 1);
	} else {
		memcpy(&first, from, 8);
		memcpy(&last, (const uint8_t *)from + length - 8, 8);
		memcpy(to, &first, 8);
		memcpy((uint8_t *)to + length - 8, &last, 8);
	}
}

/* ---- room.c ---- */

/* Whether a pin on this buffer leaves its writer the room that it needs. */
bool channel_room_fits_demand(const struct petal_channel *channel,
			      const struct channel_way *way,
			      const struct channel_buffer *buffer);
/* The same for the pin of a subscriber, for which a lossless publisher waits anyway. */
bool channel_room_is_left(const struct petal_channel *channel,
			  const struct channel_way *way,
			  const struct channel_buffer *buffer);
/* Whether the copy that a reader has just made without a pin may be torn. */
bool channel_room_is_reused(const struct channel_way *way, uint32_t entry,
			    uint64_t token);

/* ---- sibling.c ---- */

#define CHANNEL_IS_OLD 1 /* the file is of release 0.2.0 */

/* Checks the beginning of the open file. Return: 0; CHANNEL_IS_OLD; or an error. */
int channel_load(struct petal_channel *channel);
/* Maps another channel of the folder. Return: 0; -ENOLINK: it is gone; or another error. */
int channel_sibling_open(struct petal_channel *channel, const char *shared_name,
			 uint64_t id, struct petal_channel **ret_sibling);
void channel_sibling_close(struct petal_channel *sibling);

/* ---- reference.c ---- */

/* As channel_sibling_open(), for a source, which stays open until it is pruned. */
int channel_source_find(struct petal_channel *channel, const char *name,
			uint64_t id, struct petal_channel **ret_source);
/* Gives memory to a reader's seat that serves only as a pin. */
int channel_pin_make(struct petal_channel *channel, uint32_t pin);
/* Maps the entries of a reference for writing, and the buffers of others only for reading. */
int channel_reference_way(struct petal_channel *channel,
			  const struct channel_loan_ref *ref,
			  struct channel_way **ret_way);
/* Checks that @pin keeps the buffer of a reference, and maps it. */
int channel_reference_reach(struct petal_channel *channel,
			    struct channel_way *way,
			    const struct channel_loan_ref *ref, uint32_t pin,
			    const void **ret_bytes);
/* Copies the proxy at this offset of the seat's arena. */
int channel_proxy_load(struct petal_channel *channel, struct channel_way *way,
		       uint64_t offset, struct channel_proxy *ret_proxy);
/* Opens the sources of all unread proxies, so that a reader that leaves can free them. */
void channel_sources_find(struct petal_channel *channel);
/* As channel_way_buffer(), but behind a proxy if there is one. It sets the field "place". */
int channel_payload_reach(struct petal_channel *channel,
			  struct channel_way *way,
			  const struct channel_buffer *buffer,
			  const void **ret_bytes);

static inline bool channel_seat_is_relay(const struct petal_channel *channel,
					 uint32_t index)
{
	return channel_set_has(&channel_shared(channel)->made[CHANNEL_READERS],
			       index) &&
	       petal_load(&channel_seat(channel, CHANNEL_READERS, index)->key,
			  PETAL_RELAXED) == CHANNEL_RELAY_KEY;
}

static inline bool channel_relay_serves(const struct petal_channel *source,
					uint32_t relay,
					const struct petal_channel *target)
{
	return channel_seat_is_relay(source, relay) &&
	       petal_load(&channel_seat(source, CHANNEL_READERS, relay)
				   ->relay.target,
			  PETAL_RELAXED) == target->id;
}

/* ---- relay.c ---- */

/* Takes a seat of the source for the target's writer. Return: the seat, or CHANNEL_NONE. */
uint32_t channel_relay_open(struct petal_channel *source,
			    const struct petal_channel *target);
/* Frees the stage's own relay, which has no pins. Return: as channel_lock(). */
int channel_relay_close(struct petal_channel *source, uint32_t relay,
			const struct petal_channel *target);
/* A relay that may keep a buffer for @target, or for any if that is NULL; or CHANNEL_NONE. */
uint32_t channel_relay_find_pinning(struct petal_channel *source,
				    const struct petal_channel *target);
/* Return: as channel_lock(). */
int channel_relay_lock(const struct petal_channel *source, uint32_t relay,
		       short type);
/*
 * Drops the pins that the target does not need; without a target, all of them. A patrol also frees
 * a relay that has neither pins nor a stage. Call this with the lock.
 */
void channel_relay_sweep(struct petal_channel *source, uint32_t relay,
			 struct petal_channel *target, bool is_patrol);
/* Sweeps, or makes the holder of the lock sweep again. */
void channel_relay_settle(struct petal_channel *source, uint32_t relay,
			  struct petal_channel *target);

/* ---- order.c ---- */

/* Orders this writer's next message behind all that the channel has now. */
void channel_writer_follow(struct petal_channel *channel);
/* Whether another way has a record that must precede this one, which has CHANNEL_FIRST. */
bool channel_way_before(struct petal_channel *channel, struct channel_way *way,
			uint64_t stamp);

/* Gives the turn to the way with the oldest message. Return: false: all ways are empty. */
bool channel_turn_oldest(struct petal_channel *channel);

static inline bool channel_is_held(struct petal_channel *channel,
				   struct channel_way *way, uint64_t stamp)
{
	return unlikely(stamp & CHANNEL_FIRST) &&
	       channel_way_before(channel, way, stamp);
}

/* ---- active.c ---- */

/* Empty visits in a round. That is several for each polled way. */
#define CHANNEL_ROUND (4 * CHANNEL_SEATS)

/*
 * Lists the writers that may have messages. @visit prepares a way. It returns 1 if the way may have
 * messages although its writer has left, otherwise 0 or an error. The caller has acquired @changes.
 */
int channel_survey(struct petal_channel *channel, uint32_t changes,
		   int (*visit)(struct petal_channel *, struct channel_way *));
void channel_unpark_all(struct petal_channel *channel);
void channel_unpark_active(struct petal_channel *channel);
void channel_park(struct petal_channel *channel);

static inline bool channel_has_changes(const struct petal_channel *channel)
{
	return petal_load(&channel_shared(channel)->changes, PETAL_RELAXED) !=
	       channel->changes_seen;
}

static inline bool channel_has_activity(const struct petal_channel *channel)
{
	return petal_load(&channel_shared(channel)->activity, PETAL_RELAXED) !=
	       channel->activity_seen;
}

/* Visits the polled ways in turn, until @take returns something else than -EAGAIN. */
static inline __attribute__((always_inline)) int
channel_poll(struct petal_channel *channel,
	     int (*take)(struct petal_channel *, struct channel_way *,
			 struct petal_channel_message *),
	     struct petal_channel_message *ret_message)
{
	if (unlikely(channel->misses >= CHANNEL_ROUND))
		channel_park(channel);
	if (unlikely(channel_has_activity(channel)))
		channel_unpark_active(channel);
	for (uint32_t i = 0; i < channel->polled_count; i++) {
		uint32_t turn = channel->turn;
		struct channel_way *way = channel->polled[turn];
		int err;

		channel->turn = turn + 1 == channel->polled_count ? 0
								  : turn + 1;
		err = take(channel, way, ret_message);
		if (err != -EAGAIN) {
			way->polling = CHANNEL_ACTIVE;
			channel->last = way;
			/* A visit that takes nothing leaves the way its turn. */
			if (!ret_message)
				channel->turn = turn;
			return err;
		}
		channel->misses++;
	}
	return -EAGAIN;
}

/* Makes all readers look at the words "active" and "parkings". */
static inline void channel_activity_raise(struct channel_shared *shared)
{
	petal_add(&shared->activity, 1, PETAL_RELEASE(ACTIVE));
}

/* Whether readers may have parked this writer. */
static inline bool channel_is_parked(const struct petal_channel *channel)
{
	petal_compiler_fence(PETAL_SEQ_CST(WAKE));
	return !(petal_load(channel->active, PETAL_RELAXED) >>
			 channel->index % 64 &
		 1);
}

/* Whether channel_notify() has work to do, for a writer without an embedded router. */
static inline bool channel_is_awaited(const struct petal_channel *channel)
{
	return channel_is_parked(channel) ||
	       channel_bell_is_wanted(&channel_shared(channel)->news);
}

/* Tells the readers that this writer has published something. */
static inline void channel_notify(struct petal_channel *channel)
{
	struct channel_shared *shared = channel_shared(channel);

	if (unlikely(channel_is_parked(channel))) {
		petal_or(channel->active, UINT64_C(1) << channel->index % 64,
			 PETAL_RELAXED);
		channel_activity_raise(shared);
	}
	channel_ring(channel, &shared->news);
}

/* ---- repair.c ---- */

/* The word "hand" of a pool's member: | end of the record / 16 | sender's seat, 8 bits | state | */
#define CHANNEL_HAND(end, writer, state) \
	((end) << 6 | (uint64_t)(writer) << 2 | (state))
#define CHANNEL_HAND_WRITER(word) ((uint32_t)((word) >> 2 & 255))
#define CHANNEL_HAND_WANTS 1u
#define CHANNEL_HAND_HAS 2u

/* Whether a seat waits for its router, so that nobody else may repair or take it. */
bool channel_seat_is_kept(const struct channel_seat *seat);
/* Frees what a reader's seat holds, but not the seat. */
int channel_reader_repair(struct petal_channel *channel, uint32_t index);
/* Frees a seat whose lock this program has, and whose owner is gone or is this program. */
int channel_repair(struct petal_channel *channel, enum channel_side side,
		   uint32_t index);
/* Return: whether the seat's owner was dead, and the seat is free now. */
bool channel_seat_repair(struct petal_channel *channel, enum channel_side side,
			 uint32_t index);
void channel_repair_dead(struct petal_channel *channel);
/* Sweeps the relays in this channel's file that nobody has swept lately; @all: the others, too. */
void channel_relays_patrol(struct petal_channel *channel, bool all);
/* Gives up the request in a caller's slot. Return: whether no server had taken it. */
bool channel_slot_cancel(struct channel_way *way, uint64_t ticket);

/* ---- retire.c ---- */

/* Whether a queue has messages that no receiver has finished. */
bool channel_has_unread(const struct petal_channel *channel);
/* Whether this name leads to the channel's file. */
bool channel_has_name(const struct petal_channel *channel, int folder,
		      const char *name);
/* Removes the files if the channel has no member and no unread message. Return: whether it did. */
bool channel_retire(struct petal_channel *channel, int folder, const char *name,
		    bool ignores_routers);
/* Gives up the locks, and removes the files if this program was the last one. */
void channel_exit(struct petal_channel *channel);
/* Closes each source that has no member, and no unfinished message of this channel. */
void channel_sources_prune(struct petal_channel *channel);

/* ---- patrol.c ---- */

/* Whether this publisher leaves all patrols to its subscribers. */
bool channel_leaves_patrols(const struct petal_channel *channel);
/* Sets is_removed. */
void channel_removal_check(struct petal_channel *channel);
/* Does the work that is due every CHANNEL_PATROL_NS. */
void channel_patrol(struct petal_channel *channel, uint64_t now_ns);
/* Begins that work, or continues it with one seat, so that the caller can look in between. */
void channel_patrol_step(struct petal_channel *channel, uint64_t now_ns);
void channel_patrol_part(struct petal_channel *channel);

/* Does a bounded part of the patrol if channel_tick() has found it due. */
static inline void channel_chores(struct petal_channel *channel)
{
	if (unlikely(channel->is_due))
		channel_patrol_part(channel);
}

/* ---- wait.c ---- */

/* Waits after a look that found nothing. Return: 0: look again; otherwise the call's error. */
int channel_wait(struct petal_channel *channel, struct channel_wait *wait);

void channel_budget_adapt(struct petal_channel *channel,
			  struct channel_wait *wait);

static inline void channel_wait_end(struct petal_channel *channel,
				    struct channel_wait *wait)
{
	/* Subscribers and pools share a doorbell, so a disarm would silence the others. */
	if (unlikely(wait->is_armed) &&
	    (channel->side == CHANNEL_WRITERS ||
	     (channel->kind != CHANNEL_BROADCAST &&
	      !(channel->flags & PETAL_CHANNEL_SHARED))))
		petal_doorbell_disarm(&channel->bell->doorbell);
	wait->is_armed = false;
	wait->nap_ns = 0;
	if (unlikely(wait->has_slept || channel->sleeps))
		channel_budget_adapt(channel, wait);
	petal_waiter_rest(&channel->waiter);
}

static inline bool channel_is_interrupted(struct petal_channel *channel)
{
	return unlikely(petal_load(&channel->is_interrupted, PETAL_RELAXED)) &&
	       petal_swap(&channel->is_interrupted, 0, PETAL_ACQUIRE(POLL));
}

void channel_tick_note(struct petal_channel *channel, uint64_t now_ns);

/* Reads the coarse clock before a writer claims. */
static inline void channel_tick(struct petal_channel *channel)
{
	uint64_t now_ns = channel_coarse_ns();

	if (now_ns - channel->clock_offset_ns != channel->coarse_ns)
		channel_tick_note(channel, now_ns);
}

/* The members of a busy pool never wait, and must still find a dead one. */
void channel_pool_tick(struct petal_channel *channel);
uint64_t channel_sample(struct petal_channel *channel);

/* The latest stamp that this thread has received from any channel. */
extern thread_local uint64_t channel_heard_stamp
	__attribute__((tls_model("initial-exec")));

static inline void channel_stamp_hear(struct petal_channel *channel,
				      uint64_t stamp)
{
	channel->hand_stamp = stamp;
	if (stamp > channel_heard_stamp)
		channel_heard_stamp = stamp;
}

/*
 * The stamp of a message that is no sample. It follows all that its thread has received, so no
 * effect precedes its cause. A writer's stamp is at most about a second old, so a received one that
 * is much later comes from before the last wrap.
 */
static inline uint64_t channel_stamp_plain(struct petal_channel *channel)
{
	uint64_t heard = channel_heard_stamp;

	if (unlikely(heard >= channel->stamp) &&
	    heard - channel->stamp < PETAL_S(2) << CHANNEL_STAMP_TIME)
		channel->stamp = (heard | ((1u << CHANNEL_STAMP_TIME) - 1)) + 1;
	return channel->stamp;
}

/* The stamp of the next message, without its flags. */
static inline uint64_t channel_stamp(struct petal_channel *channel)
{
	return likely(--channel->countdown) ? channel_stamp_plain(channel)
					    : channel_sample(channel);
}

/* The longest time that counts in a bucket. */
uint64_t channel_bucket_ns(uint32_t bucket);
void channel_sample_add(struct petal_channel *channel, uint64_t stamp);

/*
 * If a message lies in a buffer, makes that buffer its payload. After -ENOLINK, a receiver still
 * takes the message, which nobody can ever read.
 */
static inline int channel_found_payload(struct petal_channel *channel,
					struct channel_way *way,
					struct channel_found *found,
					struct channel_buffer *ret_buffer)
{
	const void *bytes = NULL;
	struct channel_buffer buffer;
	int err;

	ret_buffer->entry = CHANNEL_NONE;
	if (likely(!(found->stamp & CHANNEL_BUFFER)))
		return 0;
	channel_ref_load(found->payload, &buffer);
	err = channel_payload_reach(channel, way, &buffer, &bytes);
	found->payload = bytes;
	found->length = err ? 0 : buffer.length;
	*ret_buffer = buffer;
	return err;
}

/* Gives the program a message that this reader has taken, and counts it. */
static inline void channel_hand_give(struct petal_channel *channel,
				     struct channel_way *way,
				     const struct channel_found *found,
				     uint32_t entry, bool again,
				     struct petal_channel_message *ret_message)
{
	channel->hand = (struct channel_hand){
		.way = way,
		.end = found->end,
		.bytes = found->payload,
		.length = found->length,
		.entry = entry,
		.seat = CHANNEL_NONE,
	};
	channel_stamp_hear(channel, found->stamp);
	*ret_message = (struct petal_channel_message){
		.bytes = found->payload,
		.length = found->length,
		.peer = way->peer,
		.again = again,
		.in_buffer = entry != CHANNEL_NONE,
	};
	petal_store(&channel->seat->count, ++channel->count, PETAL_RELAXED);
}

/* The same, for a message that may be a sample or come again. */
static inline void channel_hand_take(struct petal_channel *channel,
				     struct channel_way *way,
				     const struct channel_found *found,
				     uint32_t entry, bool again,
				     struct petal_channel_message *ret_message)
{
	channel_hand_give(channel, way, found, entry, again, ret_message);
	channel_edge_end(channel);
	if (unlikely(again))
		channel_count(&channel->seat->again, 1);
	else if (unlikely(CHANNEL_STAMP_WEIGHT(found->stamp)))
		channel_sample_add(channel, found->stamp);
}

/* Notes in the seat that this writer finds the channel full, while its readers are at @pos. */
void channel_full(struct petal_channel *channel, uint64_t pos);

static inline void channel_not_full(struct petal_channel *channel)
{
	if (unlikely(channel->is_full))
		petal_store(&channel->seat->full_ns, 0, PETAL_RELAXED);
	channel->is_full = false;
}

/* ---- latest.c ---- */

bool channel_keys_are_valid(const struct channel_keys *keys);
/* Makes or inherits a publisher's table. @last: the record behind the tail, or NULL. */
int channel_latest_open(struct petal_channel *channel,
			struct channel_found *last);
/* Chooses the slot of the next message. Return: 0, -EMSGSIZE, -ENOSPC or -PETAL_ECORRUPT. */
int channel_latest_admit(struct channel_latest *table, const void *bytes,
			 uint32_t length);
/* Stores the admitted message. @count: the ring's messages, including this one. */
void channel_latest_store(struct channel_latest *table,
			  const struct channel_found *message, uint64_t count);
/* Maps a publisher's table. Return: 0; -ENOENT: it has none; or another error. */
int channel_latest_map(struct petal_channel *channel, struct channel_way *way);
#define CHANNEL_START UINT64_MAX
/*
 * Lists the values that stand for the messages from the number @from, or CHANNEL_START, to the
 * way's next one. Return: as channel_latest_map().
 */
int channel_latest_list(struct petal_channel *channel, struct channel_way *way,
			uint64_t from);
/* The longest value, for which the subscriber's copy must have room. */
uint32_t channel_latest_bytes(const struct channel_way *way);
/* The most values and records in a row that can be no news. Nobody rings for those behind them. */
uint64_t channel_latest_steps(const struct channel_way *way);
/* Copies the next listed value. Return: as a look; -EBUSY: it is no news, so try the next one. */
int channel_latest_next(struct petal_channel *channel, struct channel_way *way,
			struct channel_found *ret_value);
/* Whether a returned value has overtaken the way's next record, which then counts as passed. */
bool channel_latest_overtakes(struct channel_way *way,
			      const struct channel_found *record);
/* The losses that the message which the subscriber has just taken reports. */
uint64_t channel_latest_lost(struct channel_way *way);

/* ---- write.c ---- */

int channel_writer_open(struct petal_channel *channel);
/* Leaves numbers out, so that subscribers count them as lost. */
void channel_writer_skip(struct petal_channel *channel, uint64_t count);
int channel_writer_claim(struct petal_channel *channel, uint32_t length,
			 uint64_t timeout_ns, void **ret_bytes);
int channel_writer_loan(struct petal_channel *channel, uint32_t length,
			uint64_t timeout_ns, void **ret_bytes);
int channel_writer_submit(struct petal_channel *channel, const void *bytes,
			  uint32_t length, uint64_t timeout_ns);
int channel_writer_claim_proxy(struct petal_channel *channel, uint32_t length,
			       uint64_t timeout_ns);
/* Publishes the claimed proxy, and gives the source's entry the pin that belongs to it. */
void channel_writer_refer(struct petal_channel *channel, uint32_t length,
			  struct channel_entry *entry, uint32_t pin);
/* Sends the first bytes of the claim. Return: 0, or as channel_latest_admit(). */
int channel_writer_publish(struct petal_channel *channel, uint32_t length);
int channel_writer_send(struct petal_channel *channel, const void *bytes,
			uint32_t length, uint64_t timeout_ns);
int channel_writer_send_batch(struct petal_channel *channel,
			      const struct iovec *messages, uint32_t count,
			      uint64_t timeout_ns);
/* Whether the claim that has timed out should be repeated. Only one call says so. */
bool channel_writer_is_ready(struct petal_channel *channel);

/* ---- pool.c ---- */

int channel_pool_open(struct petal_channel *channel);
/* Gives an unfinished message to a spare seat that has its copy. @end: of a record in a ring. */
void channel_pool_hand_over(struct petal_channel *channel, uint32_t index,
			    uint64_t end);
/* Tells the member that has last taken from this way that it has the message. */
void channel_pool_confirm(struct petal_channel *channel,
			  const struct channel_way *way, uint64_t taken);
/* The next two return as a look does: 0, -EAGAIN or an error. */
int channel_pool_take(struct petal_channel *channel, struct channel_way *way,
		      struct petal_channel_message *ret_message);
int channel_pool_adopt(struct petal_channel *channel,
		       struct petal_channel_message *ret_message);
/* The short path of a take. Return: whether it has got a message. */
bool channel_pool_take_plain(struct petal_channel *channel,
			     struct channel_way *way,
			     struct petal_channel_message *ret_message);
/* Whether a receiver has moved on since the word "taken" was @taken. Orders earlier reads. */
bool channel_pool_is_overtaken(const struct channel_way *way, uint64_t taken);
/* @unpins: false: the pin of this program stays, because it keeps the buffer. */
void channel_pool_finish(struct petal_channel *channel, bool unpins);
/* Leaves the last message in its seat, where the next look for orphans finds it. */
void channel_pool_disown(struct petal_channel *channel);

/* ---- read.c ---- */

/* Whether the last message's ring has text, which stays text, in the record that ends at @end. */
static inline bool channel_heard_text(const struct petal_channel *channel,
				      uint64_t end)
{
	const struct channel_way *way = channel->heard;

	if (channel->converted)
		return false;
	if (channel->role == PETAL_CHANNEL_RECEIVE)
		way = channel->hand.way ? channel->hand.way : channel->last;
	return way && end <= petal_load(&way->seat->text_end, PETAL_RELAXED);
}

int channel_reader_open(struct petal_channel *channel);
/* Whether a gap lies before one of the messages @from to @to. @stamp: that of the last one */
bool channel_reader_has_gap(const struct channel_way *way, uint64_t from,
			    uint64_t to, uint64_t stamp);
/* Loads the end of a writer's records, and puts the number of the next one into the way. */
uint64_t channel_reader_tail(struct channel_way *way);
/* Goes on with the oldest record if the publisher has given up the next one. */
bool channel_reader_is_lapped(struct channel_way *way);
/* Skips all but the last @count records of a publisher. */
void channel_reader_skip(struct petal_channel *channel, struct channel_way *way,
			 uint32_t count);
#define CHANNEL_UNPINNED 1
/*
 * Return: 0; CHANNEL_UNPINNED: the publisher needs the room, so the reader must copy the buffer;
 * -EBUSY: the publisher has given up the buffer; or another error.
 */
int channel_reader_pin(struct petal_channel *channel, struct channel_way *way,
		       struct channel_found *found,
		       struct channel_buffer *ret_buffer);
int channel_reader_next(struct petal_channel *channel,
			struct petal_channel_message *ret_message,
			uint64_t timeout_ns);
/* The same, for a receiver of a pool. */
int channel_pooled_next(struct petal_channel *channel,
			struct petal_channel_message *ret_message,
			uint64_t timeout_ns);
/* The short paths of readers whose field "lone" is set. */
int channel_receiver_next(struct petal_channel *channel,
			  struct petal_channel_message *ret_message,
			  uint64_t timeout_ns);
int channel_subscriber_next(struct petal_channel *channel,
			    struct petal_channel_message *ret_message,
			    uint64_t timeout_ns);
/* Takes up to @count more messages behind the last one. Return: their number. */
uint32_t channel_reader_more(struct petal_channel *channel,
			     struct petal_channel_message *ret_messages,
			     uint32_t count);
/* The stamp of a message, as petal_channel_sent_ns() names it; 0: there is no such message. */
uint64_t channel_reader_stamp(const struct petal_channel *channel,
			      const struct petal_channel_message *message);
/* Whether a look may have a result. The call takes and finishes nothing. */
bool channel_reader_is_ready(struct petal_channel *channel);
/* Where the last message or a kept one lies; NULL: not in a buffer, or there is no such message. */
const struct channel_place *
channel_reader_place(const struct petal_channel *channel,
		     const struct petal_channel_message *message);
int channel_reader_keep(struct petal_channel *channel,
			struct petal_channel_message *message);
int channel_reader_release(struct petal_channel *channel, uint32_t id);
void channel_reader_finish(struct petal_channel *channel);
void channel_reader_free(struct petal_channel *channel);

/* ---- forward.c ---- */

/* @place: of the message; NULL: it lies in no buffer. Return: as petal_channel_forward(). */
int channel_forward(struct petal_channel *to, const struct channel_place *place,
		    const struct petal_channel_message *message,
		    uint64_t timeout_ns);

/* ---- call.c ---- */

int channel_caller_open(struct petal_channel *channel);
/* The id of the request with this ticket. */
uint32_t channel_caller_id(uint64_t ticket);
int channel_caller_claim(struct petal_channel *channel, uint32_t length,
			 uint64_t timeout_ns, bool loan);
int channel_caller_call(struct petal_channel *channel, const void *bytes,
			uint32_t length, uint64_t timeout_ns,
			struct petal_channel_message *ret_answer);
int channel_caller_ask(struct petal_channel *channel, const void *bytes,
		       uint32_t length, uint64_t wait_ns, uint64_t timeout_ns,
		       uint32_t *ret_id);
int channel_caller_next(struct petal_channel *channel,
			struct petal_channel_message *ret_answer,
			uint64_t timeout_ns);

/* As channel_reader_is_ready(). */
bool channel_caller_is_ready(struct petal_channel *channel);
/* No open request ends before this time. */
uint64_t channel_caller_soonest_ns(const struct petal_channel *channel);
int channel_caller_release(struct petal_channel *channel, uint32_t id);
int channel_caller_cancel(struct petal_channel *channel, uint32_t id);

/* ---- serve.c ---- */

int channel_server_open(struct petal_channel *channel);
int channel_server_next(struct petal_channel *channel,
			struct petal_channel_message *ret_request,
			uint64_t timeout_ns);
int channel_server_claim(struct petal_channel *channel, uint32_t length,
			 bool loan);
/* @id 0: the last request. */
int channel_server_answer(struct petal_channel *channel, uint32_t id,
			  const void *bytes, uint32_t length);

/* As channel_reader_is_ready(). */
bool channel_server_is_ready(struct petal_channel *channel);
/* As channel_reader_stamp(). */
uint64_t channel_server_stamp(const struct petal_channel *channel,
			      const struct petal_channel_message *request);
int channel_server_release(struct petal_channel *channel, uint32_t id);
/* Finishes all requests. */
void channel_server_finish(struct petal_channel *channel);

/* ---- align.c ---- */

/* Allocates the copy for the record at the start of a ring in advance. */
int channel_align_prepare(struct petal_channel *channel);
/* Replaces the payload of the last message by a copy, unless it is aligned. */
int channel_align(struct petal_channel *channel,
		  struct petal_channel_message *message);

/* ---- seat.c ---- */

int channel_seat_take(struct petal_channel *channel);
/* Ends the open: from now on, the other side counts this program. */
void channel_seat_show(struct petal_channel *channel);
/* @finishes: the program has done its work on the messages that it has. */
void channel_seat_leave(struct petal_channel *channel, bool finishes);

/* ---- convert.c ---- */

struct petal_segment;
/*
 * Closes the channel's old file, and maps it as a segment, which the caller closes even after an
 * error. Call this with the folder's lock. Return: -PETAL_EVERSION: a program uses the file.
 */
int channel_old_open(struct petal_channel *channel,
		     struct petal_segment *ret_old);
/* Copies the unread messages to the channel's new file, which nobody else knows yet. */
int channel_old_copy(struct petal_channel *channel,
		     const struct petal_segment *old);

/* ---- life.c ---- */

/* Ends a conflict with a file that only lost far writers keep. Return: whether to open again. */
bool channel_forsaken_release(struct petal_channel *channel, int conflict);
/*
 * Finds or creates the file, and becomes a member. Return: 0; -EAGAIN: the file has changed
 * meanwhile, so try again; or another error.
 */
int channel_enter(struct petal_channel *channel, int folder,
		  enum channel_kind kind,
		  const struct petal_channel_setup *setup);

/*
 * A local program decides kind, memory and type, so it replaces a file that only routers have
 * opened. Raises @subscribers to the number of theirs. Return: whether the open should try again.
 */
bool channel_routers_evict(struct petal_channel *channel,
			   uint32_t *subscribers);
/* Unmaps and closes everything, and frees the struct. */
void channel_free(struct petal_channel *channel);

/* A second descriptor of the file, whose locks also exclude the channel's own program. */
int channel_locks_open(const struct petal_channel *channel,
		       struct petal_channel **ret_locks);
/* @locks: may be NULL. */
void channel_locks_close(struct petal_channel *locks);

/* ---- door.c ---- */

/* Gets the file's name for NAME@NODE. It may change the role and the flags. */
int channel_far_file(const char *name, enum petal_channel_role *role,
		     uint32_t flags, char ret_file[CHANNEL_FILE_MAX + 1]);
/* Tells the router of the folder to look at its channels. Return: whether there is a router. */
bool channel_far_knock(const struct petal_channel *channel);
/* Waits for the router's verdict on a channel that was just opened. */
int channel_far_greet(struct petal_channel *channel);
/* Notes the sentence about a wait that was in vain. */
void channel_far_explain(struct petal_channel *channel, int err);

/* Whether the routers have refused the type. While an open is pending, its verdict decides anew. */
static inline bool channel_far_is_refused(const struct petal_channel *channel)
{
	const struct channel_shared *shared = channel_shared(channel);

	return channel->is_far &&
	       petal_load(&shared->far_errno, PETAL_RELAXED) == EPROTOTYPE &&
	       petal_load(&shared->far_answered, PETAL_RELAXED) ==
		       petal_load(&shared->far_asked, PETAL_RELAXED) &&
	       !strchr(channel->name, '*');
}

/* ---- events.c ---- */

/* The programs on the other side of the far channel; 0 while the folder has no router. */
uint32_t channel_far_peers(const struct petal_channel *channel);
/* Return: 0: there is an event; -EAGAIN: there is none; or -ENOMEM. */
int channel_event_find(struct petal_channel *channel);
int channel_event_next(struct petal_channel *channel,
		       struct petal_channel_event *ret_event,
		       uint64_t timeout_ns);

/* ---- open.c ---- */

/* How a router opens a channel. */
struct channel_manner {
	bool is_routed;
	bool is_seatless;
	uint64_t key;
	struct petal_far_host *host;
	const char *folder; /* instead of the option; NULL: the option counts */
};

int channel_open(const char *name, enum petal_channel_role role,
		 const struct petal_channel_setup *given,
		 const struct channel_manner *manner,
		 struct petal_channel **ret_channel);

/* ---- calls.c ---- */

/* The living programs on the other side of this host's channel. */
uint32_t channel_peers_count(const struct petal_channel *channel);
void channel_memory_describe(const struct petal_channel *channel,
			     struct petal_channel_memory *ret_memory);

#endif
