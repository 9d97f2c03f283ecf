/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_LOG_H
#define PETAL_FABRIC_LOG_LOG_H

#include <assert.h>
#include <stdalign.h>
#include <stdbool.h>
#include <stdint.h>

#include "actors/port.h"
#include "actors/queue.h"
#include "fabric/log/sessions.h"
#include "fabric/ring_log.h"
#include "rings/doorbell.h"
#include "rings/mpsc.h"
#include "rings/record.h"
#include "shm/atomic.h"
#include "shm/segment.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: log - the memory layout of a durable ring, the same on each of its three nodes
 *
 *    segment header   4 KiB
 *    geometry         4 KiB   sizes of the parts, written once; each process uses a private copy
 *    marks            4 KiB   how far the log is accepted, replicated and trimmed
 *    acks             4 KiB   a line of 64 bytes for each member, which that member writes over
 *                             the network
 *    orders           4 KiB   a line of 64 bytes, which the primary writes over the network, and
 *                             what readers need (fabric/log/tail.h)
 *    sessions                 which records of each producer are in the log; two copies,
 *                             written in turn
 *    owners                   for each opening of the ring by a program (an owner): the
 *                             outcomes of its records
 *    mpsc header              tail, head, and the claims of producers
 *    queues                   lease tables: which taker has which message
 *    states                   where the value of each key is; only if a queue keeps states
 *    data                     the records, at the same offsets on every member
 *
 * struct petal_log and struct petal_log_geometry are in fabric/ring_log.h, because programs
 * allocate them as a part of struct petal_ring.
 *
 * A node is a running petald. A durable ring is a log of records on three nodes, the members of the
 * ring. One member, the primary, accepts new records and hands out their messages. The other two
 * members are backups. An epoch is a period in which the ring has the same primary. The lsn is the
 * number of a record in the ring. A position is a place in the ring, as the number of bytes since
 * the ring began. A level says which failures a record survives (enum petal_level).
 *
 * On the primary's host, programs put and take messages directly in this memory. A backup uses only
 * the marks, orders, sessions and data. The replicator is the thread of petald that works on the
 * ring.
 *
 * Records before the position "trim" are not needed any more. Takers, the programs that take
 * messages, can get the messages before "visible". The primary has accepted the records before
 * "accepted". The memory between "head" and "tail" is in use (rings/mpsc.h). For each level, all
 * records before the position "level_pos" have reached the level.
 * fabric/protocol/primary/primary.h has the order of these positions on the primary.
 *
 * Ordering:
 *    [OUTCOME] the replicator stores the outcome of a record, then accepted_sequence (release)
 *              -> its producer loads accepted_sequence (acquire), then the outcome. Without this
 *              order, the producer could read the outcome of an older record
 *    [MARK]    the replicator stores level_pos (release)
 *              -> a waiting program loads level_pos (acquire), then the outcome of its record.
 *              Without this order, the program could see that its record has reached the level,
 *              but not find the record's outcome
 *    [GIVEN]   the replicator puts messages into a queue's lease table, or adds them to the counter
 *              @aside, then stores given_pos (release)
 *              -> a reader that needs all messages loads given_pos (acquire), then the lease table
 *              and the counter. Without this order, the reader could miss messages
 *    [TRIM]    the replicator stores level_pos, then trim_pos (release)
 *              -> a backup loads trim_pos (acquire), then level_pos. Without this order, its cut
 *              could lack the copy of a message that was trimmed (fabric/client/local/cut.h)
 *    [WAKE]    an owner stores what it waits for, then loads level_pos; the replicator stores
 *              level_pos, then loads what the owner waits for. The owner and the replicator each
 *              execute a memory fence between their store and their load. So at least one of them
 *              sees the other's store, and no wake-up is lost: see fabric/log/owner.h
 *
 * The lines of "acks" and "orders" need no memory order, because a reader ignores a line whose
 * checksum is wrong.
 *
 * Crash: if the primary is lost, the next primary fills its own queues from its own copy of the
 * records.
 */

#define PETAL_LOG_MEMBERS 3u
#define PETAL_LOG_OWNERS 96u
#define PETAL_LOG_DATA_BYTES_MIN (UINT64_C(1) << 16)
#define PETAL_LOG_DATA_BYTES_MAX (UINT64_C(1) << 36)
/* The last bytes of free memory in a ring. Only petald may use them, for its own records. */
#define PETAL_LOG_RESERVE_BYTES 4096u
/*
 * A record's flag: the producer will wait for a disk level, so each member writes the record to
 * disk at once.
 */
#define PETAL_LOG_FLAG_DISK UINT32_C(1)
/*
 * A record of at least this size arrives in several writes. A backup checks such a record only
 * after the event PETAL_WIRE_LANDED (fabric/wire/wire.h), which says that the last of these writes
 * has arrived.
 */
#define PETAL_LOG_LONG_BYTES (64u << 10)
/*
 * The longest record that one batch of the journal can hold. In rings below 64 MiB, the longest
 * record is a quarter of the ring.
 */
#define PETAL_LOG_RECORD_BYTES_MAX (UINT64_C(16) << 20)

enum petal_log_state {
	PETAL_LOG_CLOSED = 0,
	PETAL_LOG_OPEN = 1,
	/* The ring's memory was corrupted. */
	PETAL_LOG_HALTED = 2,
};

/* Only the replicator writes these fields, except for the doorbells and the wishes of programs. */
struct petal_log_marks {
	struct petal_u32 state; /* enum petal_log_state */
	/*
	 * The field poll_us of the node's struct petal_config (fabric/config/config.h). The
	 * programs that use the ring poll for the same time. For "always", this is the highest
	 * number, and always_polls is set.
	 */
	struct petal_u32 poll_us;
	struct petal_u64 accepted_lsn; /* lsn of the last accepted record */
	/* The ring does not need records before this position. */
	struct petal_u64 trim_pos;
	/* The number of records that the primary has refused. */
	struct petal_u64 refused;
	/*
	 * While petald runs, it keeps this monotonic time in the future. If the time has passed,
	 * petald is suspended (SIGSTOP) or dead, and another node may be the primary by now. 0: the
	 * ring has just opened.
	 */
	struct petal_u64 alive_ns;
	/*
	 * The lsn of the oldest message that is not done. 0: no message waits, or the ring is not
	 * full.
	 */
	struct petal_u64 foremost_lsn;
	/*
	 * Not 0: the primary accepts no records at the moment, because the epoch is about to end
	 * (fabric/replica/epoch/intake.h).
	 */
	struct petal_u32 is_paused;
	/* Not 0: a producer has found no memory for a new message. */
	struct petal_u32 is_wanted;

	/* For each level: all records before this position have reached the level. */
	alignas(64) struct petal_u64 level_pos[PETAL_LEVEL_COUNT];
	/* The size of the backlog, and how far it is counted: see fabric/log/backpressure.h. */
	struct petal_u64 backlog;
	/* Up to this fill, in bytes, compaction would free little. */
	struct petal_u64 compact_bytes;

	/* Programs sleep on this doorbell while they wait for room, or until messages are done. */
	alignas(64) struct petal_doorbell bell;

	/* Producers ring this doorbell to wake the replicator. */
	alignas(64) struct petal_doorbell node_bell;

	/*
	 * The last record that this member has accepted. The words are its position, its lsn, its
	 * epoch with its CRC, and a checksum of the first three words. If this memory still exists
	 * when petald starts again (fabric/daemon/storage/keeper.h), petald finds here where the
	 * log ends.
	 */
	alignas(64) struct petal_u64 last[4];

	/* For each queue: petald has put all messages before this position into the queue. */
	alignas(64) struct petal_u64 given_pos[PETAL_LOG_QUEUES_MAX];

	/*
	 * The monotonic time until which no other node can be the primary
	 * (fabric/protocol/replication/leader_lease.h). Takers get messages only until this time,
	 * because later another node may hand out the same messages. 0: the ring has just opened.
	 * This word begins a cache line, because takers read it for each message.
	 */
	alignas(64) struct petal_u64 tenure_ns;
	/* The following marks seldom change. Not 0: the journal of a member is full. */
	struct petal_u32 is_journal_full;
	/* Not 0: takers wait with their results, because the primary frees space in a journal. */
	struct petal_u32 is_compacting;
	/* One bit for each queue that gets no results which are longer than their inputs. */
	struct petal_u32 without_growth;
	/* New messages above this size wait for their ring's turn; 0: none waits. */
	struct petal_u32 long_bytes;
	/* Not 0: a producer waits with such a message. */
	struct petal_u32 is_long_wanted;
	/* The thread of petald. When it dies, the kernel sets PETAL_LOG_PRIMARY_DIED here. */
	struct petal_u32 primary_tid;
	/* For the kernel: see fabric/daemon/death.h. */
	struct petal_u64 primary_link;
	/* Not 0: a taker has found a wrong checksum, so nothing is handed out in this epoch. */
	struct petal_u32 is_damaged;
	/* Not 0: petald never sleeps, and finds a published record without its doorbell. */
	struct petal_u32 always_polls;
	/* A backup's enum petal_gate (fabric/protocol/replication/gate.h). */
	struct petal_u32 gate;
	/*
	 * Not 0: petald spins for this ring's records on this CPU, from 1 on, and needs no other
	 * one.
	 */
	struct petal_u32 lane_cpu;
	/* A program that waits on that CPU writes its number here, so that petald yields. */
	struct petal_u32 crowded_cpu;

	/*
	 * For each queue: the number of waiting messages that have no slot in the lease table yet
	 * (fabric/protocol/queues/deferred.h), also those on disk.
	 */
	alignas(64) struct petal_u32 aside[PETAL_LOG_QUEUES_MAX];
	/*
	 * One bit for each queue, from bit 0 on; set if the queue has few messages. Such a queue
	 * may still get new messages when the other queues have filled the ring
	 * (fabric/log/backpressure.h).
	 */
	struct petal_u32 with_little;
	/*
	 * One bit for each queue, from bit 0 on; set if the queue gets no new messages at the
	 * moment, because its old messages take too much room.
	 */
	struct petal_u32 with_much;
	/*
	 * When the ring is nearly full, takers acknowledge their messages one after the other. This
	 * is the lsn of the message whose turn it is; 0: none.
	 */
	struct petal_u64 granted_lsn;
	/*
	 * The owner that has taken the message whose lsn is foremost_lsn; 0: no owner has taken it,
	 * or the ring is not full.
	 */
	struct petal_u32 foremost_owner;
	/*
	 * Not 0: some takers cannot acknowledge their messages yet, because the ring has no room.
	 */
	struct petal_u32 asked;
	/*
	 * For the sake of the journals, new messages must begin before this position
	 * (fabric/protocol/replication/quota.h); 0: no limit.
	 */
	struct petal_u64 window_pos;

	/* One bit for each queue that has a backlog, or is followed by a queue that has one. */
	alignas(64) struct petal_u32 with_backlog;
	/* Not 0: the ring's reserve is for compaction, and not for the oldest message. */
	struct petal_u32 keeps_reserve;
	/* Not 0: a consumer has found no memory for its record. */
	struct petal_u32 lacks_memory;
	/* For each queue: a bit for each queue whose backlog holds up its consumers' results. */
	struct petal_u32 waits_for[PETAL_LOG_QUEUES_MAX];

	/* Not 0: the primary replicates sequence numbers, leases on request, and ownership. */
	alignas(64) struct petal_u32 has_dedup;
	/*
	 * Receipts from this epoch on use the secret (fabric/log/delivery_state.h); 0: none does.
	 */
	struct petal_u32 secret_epoch;
	struct petal_u64 secret[2];
	/* Always 1, because programs of 0.5.0 read it. */
	struct petal_u32 all_have_dedup;
	/* No later message had a lease when the secret was drawn. */
	struct petal_u64 secret_lsn;

	/* Each message before this position has a slot, or cannot get one; 0: not known yet. */
	alignas(64) struct petal_u64 offered_pos;
	/*
	 * A log that ends before this position may need packs (fabric/protocol/backlog/backlog.h).
	 */
	struct petal_u64 shelved_pos;
	/* A bit for each queue that gets more messages as soon as none of its slots is ready. */
	struct petal_u32 with_more;
	/* Not 0: a member's disk has no room for more of the backlog. */
	struct petal_u32 is_disk_full;
	/* A bit for each queue that keeps a history (fabric/protocol/backlog/history.h). */
	struct petal_u32 with_history;
	/* A bit for each of these that gives its messages to no taker. */
	struct petal_u32 without_takers;
	/*
	 * The monotonic time until which a backup pauses the courier (fabric/client/local/cut.h).
	 */
	struct petal_u64 courier_paused_ns;
	/*
	 * The token of a backup's gate on a device (fabric/protocol/replication/device.h); 0: none.
	 */
	struct petal_u64 device_token;
};

/*
 * The acknowledgement of one member. The positions never become lower.
 */
struct petal_log_ack {
	/* The member has all records before this position in memory. */
	alignas(64) struct petal_u64 memory_pos;
	/* The member has all records before this position on disk. */
	struct petal_u64 disk_pos;
	/*
	 * The member does not need records before this position. The lowest bits are flags: see
	 * PETAL_LOG_ACK_WORDS.
	 */
	struct petal_u64 trim_pos;
	struct petal_u64 check; /* checksum of the three fields above */
	/* Not 0: programs read the member's log (fabric/log/tail.h). It is written alone. */
	struct petal_u64 has_readers;
	uint64_t reserved[3];
};

/* The line that the primary writes to a backup, in addition to the records. */
struct petal_log_orders {
	/* The ring does not need records before this position. */
	alignas(64) struct petal_u64 trim_pos;
	/* Takers can get the messages before this position. */
	struct petal_u64 visible_pos;
	/* Bit 0: the primary marks early records (fabric/log/early.h). Since 0.5.0. */
	struct petal_u64 beat;
	struct petal_u64 check; /* checksum of the three fields above */
	/*
	 * A passive backup looks for records before this position. A wrong value only costs time.
	 */
	struct petal_u64 announced_pos;
	uint64_t reserved[3];
};

struct petal_log_outcome {
	/* The lsn of the record; or a negative error, as an int64_t. */
	struct petal_u64 lsn;
};

struct petal_log_owner {
	/*
	 * Written by the replicator: the number of this owner's last record that the primary has
	 * accepted or refused; 0: none.
	 */
	alignas(64) struct petal_u64 accepted_sequence;
	/*
	 * Written by the producer, which gets a signal when the level signal_level has reached this
	 * position (petal_ring_signal()); 0: no signal.
	 */
	struct petal_u64 signal_pos;
	struct petal_u32 signal_level; /* enum petal_level (actors/port.h) */
	/* The queues in which a taker awaits a message by a signal: see fabric/log/wakeups.h. */
	struct petal_u32 wants;
	/*
	 * Written by a taker that finds no room for an acknowledgement: the queue and the slot of
	 * the message; 0: none.
	 */
	struct petal_u64 asked;
	/* Written by the replicator. 1: it looks at the fields wants and is_shared. */
	struct petal_u32 hears_wants;
	/* Written by a front. 1: the owner's death is no fault of its messages. */
	struct petal_u32 is_shared;
	/* Written by a reader that waits for states: see fabric/log/states.h. */
	struct petal_u64 wanted_keys;
	/* The queues in which a waiting take accepts early messages (fabric/log/early.h). */
	struct petal_u32 wants_early;
	uint32_t reserved_words[3];

	/*
	 * The level and the position for which the producer sleeps (petal_log_wait()).
	 */
	alignas(64) struct petal_u64 wait;
	struct petal_doorbell bell;
	uint64_t reserved_line[6];

	/* The outcome of the owner's record n is at the index n % PETAL_LOG_WINDOW. */
	struct petal_log_outcome outcomes[PETAL_LOG_WINDOW];
};

/* A copy of the session table (fabric/log/sessions.h), which a restarted petald reads. */
struct petal_log_noted {
	/* If both copies are valid, the newer one has the higher turn; 0: this copy is empty. */
	uint64_t turn;
	/* The table includes all records before this position. */
	uint64_t pos;
	struct petal_sessions sessions;
	uint64_t check; /* checksum of all fields above */
};

static_assert(2 * PETAL_LOG_OWNERS <= PETAL_SESSIONS_MAX,
	      "a place for each who has the ring open, and had it before");
static_assert(sizeof(struct petal_log_marks) == 960, "layout");
static_assert(sizeof(struct petal_log_ack) == 64, "layout");
static_assert(sizeof(struct petal_log_orders) == 64, "layout");
static_assert(sizeof(struct petal_log_owner) == 128 + 8 * PETAL_LOG_WINDOW,
	      "layout");

/**
 * petal_log_geometry_check() - check that a geometry is valid
 *
 * Return: 0, or -EINVAL when a field is out of range.
 */
int petal_log_geometry_check(const struct petal_log_geometry *geometry);

/**
 * petal_log_bytes() - the size of a log's segment, in bytes
 */
uint64_t petal_log_bytes(const struct petal_log_geometry *geometry);

/**
 * petal_log_open() - make an empty log in a new segment
 *
 * Return: 0, -EINVAL when the geometry is invalid, or an error of petal_segment_open().
 */
int petal_log_open(const struct petal_log_geometry *geometry,
		   struct petal_log *ret_log);

/**
 * petal_log_segment_open() - make the segment for a later log
 * @bytes: petal_log_bytes() of that log, whose data area ends there
 *
 * This takes nearly all the time of petal_log_open(). Since 0.3.0.
 *
 * Return: 0, or an error of petal_segment_open().
 */
int petal_log_segment_open(uint64_t bytes, struct petal_segment *ret_segment);

/**
 * petal_log_open_in() - make an empty log in a segment of petal_log_segment_open()
 * @segment: never used before. After a success, it belongs to the log. Since 0.3.0
 *
 * Return: 0, or -EINVAL when the geometry is invalid, or the segment is too small.
 */
int petal_log_open_in(const struct petal_log_geometry *geometry,
		      const struct petal_segment *segment,
		      struct petal_log *ret_log);

/**
 * petal_log_open_sparse() - make an empty log whose data area gets its pages at their first use
 *
 * The primary gives pages back when it releases their records. Since 0.3.0.
 *
 * Return: the same as petal_log_open().
 */
int petal_log_open_sparse(const struct petal_log_geometry *geometry,
			  struct petal_log *ret_log);

/**
 * petal_log_is_sparse() - whether petal_log_open_sparse() has made the log
 */
static inline bool petal_log_is_sparse(const struct petal_log *log)
{
	return log->segment.extent_bytes != 0;
}

/**
 * petal_log_clear() - set the bytes between two positions to 0
 *
 * A sparse log gives their whole pages back to the kernel. Since 0.3.0.
 */
void petal_log_clear(const struct petal_log *log, uint64_t pos, uint64_t end);

/*
 * A program maps so much of a log at once, and each later page at its first access. Otherwise a
 * failover would take longer with a larger ring.
 */
#define PETAL_LOG_MAPPED_BYTES (UINT64_C(8) << 20)

/**
 * petal_log_attach() - map a log that another process made
 * @fd: the descriptor of the log's segment. The caller keeps the descriptor, and must close it
 * @owner: the number of this opening of the ring, 1 to PETAL_LOG_OWNERS - 1. petald itself uses 0
 *
 * Return: 0; or -EINVAL, -PETAL_EVERSION or -PETAL_EGEOMETRY when the segment is not a complete log
 * of this layout.
 */
int petal_log_attach(int fd, uint32_t owner, struct petal_log *ret_log);

/**
 * petal_log_close() - unmap the log in this process, and close its descriptor
 *
 * Other processes keep their mappings. All pointers into the log become invalid.
 */
void petal_log_close(struct petal_log *log);

/**
 * petal_log_at() - the address of the byte at a position of the log
 */
static inline uint8_t *petal_log_at(const struct petal_log *log, uint64_t pos)
{
	return log->data + (pos & (log->geometry.data_bytes - 1));
}

/**
 * petal_log_is_given() - whether a queue has got all its messages before a position
 * @queue: 1 to queue_count
 */
static inline bool petal_log_is_given(const struct petal_log *log,
				      uint32_t queue, uint64_t pos)
{
	/* [GIVEN] After this load, this thread sees the messages in the queue's lease table. */
	return petal_load(&log->marks->given_pos[queue - 1],
			  PETAL_ACQUIRE(GIVEN)) >= pos;
}

/** The bit in petal_log_marks.primary_tid that says that the primary has died. */
#define PETAL_LOG_PRIMARY_DIED 0x40000000u

/**
 * petal_log_is_orphaned() - whether the primary's petald has died
 *
 * The answer is true before any other node can notice the death.
 */
static inline bool petal_log_is_orphaned(const struct petal_log *log)
{
	return (petal_load(&log->marks->primary_tid, PETAL_RELAXED) &
		PETAL_LOG_PRIMARY_DIED) != 0;
}

/**
 * petal_log_hands_out() - whether this node may hand out messages
 *
 * A primary may hand out messages only while no other node can be the primary: see
 * fabric/protocol/replication/leader_lease.h. A primary with a damaged message waits for the epoch
 * that repairs it.
 */
static inline bool petal_log_hands_out(const struct petal_log *log,
				       uint64_t now_ns)
{
	uint64_t tenure_ns = petal_load(&log->marks->tenure_ns, PETAL_RELAXED);

	return (tenure_ns == 0 || now_ns < tenure_ns) &&
	       !petal_log_is_orphaned(log) &&
	       petal_load(&log->marks->is_damaged, PETAL_RELAXED) == 0;
}

/**
 * petal_log_run() - get the length of a range, up to the end of the data area
 *
 * Return: the number of bytes from @pos to @end; or to the end of the data area, if the range wraps
 * around this end.
 */
static inline uint64_t petal_log_run(const struct petal_log *log, uint64_t pos,
				     uint64_t end)
{
	uint64_t left = log->geometry.data_bytes -
			(pos & (log->geometry.data_bytes - 1));

	return end - pos < left ? end - pos : left;
}

/*
 * The position and the level for which an owner waits are in one word, so that both change at the
 * same moment. The level takes the lowest bits of the word, so the position is rounded down. An
 * owner may therefore be woken too early, but never too late.
 */
static inline uint64_t petal_log_wait(uint64_t pos, enum petal_level level)
{
	return (pos & ~(uint64_t)(PETAL_RECORD_ALIGN - 1)) | (uint64_t)level;
}

static inline bool petal_log_waited(const struct petal_log_marks *marks,
				    uint64_t wait)
{
	uint64_t level = wait & (PETAL_RECORD_ALIGN - 1);

	return level < PETAL_LEVEL_COUNT &&
	       petal_load(&marks->level_pos[level], PETAL_RELAXED) >=
		       wait - level;
}

/* The content of a struct petal_log_ack or petal_log_orders, without the checksum. */
struct petal_log_line {
	uint64_t words[3]; /* in the order of the structure's fields */
};
/* The size of these words and their checksum. */
#define PETAL_LOG_LINE_BYTES 32u
/* The following flags are in the lowest bits of trim_pos in a struct petal_log_ack. */
/* The member's disk has failed or hangs, so nobody may wait for disk_pos. */
#define PETAL_LOG_DISK_FAILED UINT64_C(1)
/*
 * The member's journal begins a run, and asks the primary for a record: see
 * fabric/protocol/replication/renewal.h.
 */
#define PETAL_LOG_DISK_ASKS UINT64_C(2)
#define PETAL_LOG_DISK_WORDS (PETAL_LOG_DISK_FAILED | PETAL_LOG_DISK_ASKS)
/* A member always sets this bit, so it shows that the member has written its line. */
#define PETAL_LOG_READS_NAMES UINT64_C(4)
#define PETAL_LOG_ACK_WORDS (PETAL_LOG_DISK_WORDS | PETAL_LOG_READS_NAMES)

/**
 * petal_log_line_write() - store words with their checksum, before they are sent to another member
 * @line: a struct petal_log_ack or petal_log_orders
 */
void petal_log_line_write(void *line, const struct petal_log_line *words);

/**
 * petal_log_line_read() - load words that another member has sent
 *
 * Return: whether the checksum is correct. If the checksum is wrong, some of the words have not
 * arrived yet, and the caller must try again later.
 */
bool petal_log_line_read(const void *line, struct petal_log_line *ret_words);

/**
 * petal_log_mark_last() - store which record this member has accepted last
 *
 * The caller must make this call before it tells any other process that the record was accepted.
 * Otherwise a restarted petald would not find a record that it had confirmed.
 */
void petal_log_mark_last(struct petal_log *log,
			 const struct petal_record_cursor *last);

/**
 * petal_log_read_last() - read which record this member has accepted last
 *
 * Return: true, or false when the log's memory contains no valid entry for such a record.
 */
bool petal_log_read_last(const struct petal_log *log,
			 struct petal_record_cursor *ret_last);

/**
 * petal_log_note_sessions() - write a copy of the session table into the log's memory
 * @pos: the table includes all records before this position
 *
 * Crash: if petald ends during this call, the previous copy is still valid.
 */
void petal_log_note_sessions(struct petal_log *log, uint64_t pos,
			     const struct petal_sessions *sessions);

/**
 * petal_log_noted_sessions() - read the newest valid copy of the session table
 *
 * Return: whether a valid copy exists.
 */
bool petal_log_noted_sessions(const struct petal_log *log, uint64_t *ret_pos,
			      struct petal_sessions *ret_sessions);

/**
 * petal_log_walk() - move a cursor forward, record by record
 * @cursor: at the beginning of an accepted record
 * @to_pos: the call moves the cursor to the end of the last record that ends at or before this
 *	position
 */
void petal_log_walk(const struct petal_log *log,
		    struct petal_record_cursor *cursor, uint64_t to_pos);

/**
 * petal_log_batch() - find the end of the next batch for the journal
 * @from: the beginning of the batch
 * @end: the end of the last record that may go into the journal
 *
 * Return: one of these:
 *
 *    @end                        all records fit into one batch
 *    the end of another record   the last record that ends within PETAL_LOG_BATCH_BYTES of @from,
 *                                or the first record if it is longer
 */
struct petal_record_cursor
petal_log_batch(const struct petal_log *log,
		const struct petal_record_cursor *from,
		const struct petal_record_cursor *end);
#define PETAL_LOG_BATCH_BYTES (UINT64_C(4) << 20)

#ifdef __cplusplus
}
#endif

#endif
