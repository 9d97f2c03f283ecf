/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_MPSC_H
#define PETAL_RINGS_MPSC_H

#include <assert.h>
#include <errno.h>
#include <stdbool.h>
#include <stdint.h>

#include "rings/outcome.h"
#include "rings/pace.h"
#include "rings/record.h"
#include "shm/atomic.h"
#include "shm/error.h"
#include "shm/segment.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: mpsc - lock-free queue from many producers to one consumer, for records of any length
 *
 * The producers may be threads of different processes. A producer claims space in the ring, writes
 * its record there, and publishes the record. If a producer dies or is suspended, at whatever
 * instruction, the other producers continue. Another process can then free the space that the dead
 * or suspended producer had claimed.
 *
 *    byte 0        128      256        384      512     1024     4096
 *    +-------------+--------+----------+--------+-------+--------+------------------+
 *    | geometry    | tail,  | head,    | gauge  | fence | unused | intents: 128 B   |
 *    | written once| closed | fence map|        | table |        | for each owner   |
 *    +-------------+--------+----------+--------+-------+--------+------------------+
 *
 *    +--------+--------+---- --+
 *    | record | record |  ...  |   the data, which may lie elsewhere
 *    +--------+--------+---- --+
 *
 * A position is the number of a byte since the creation of the ring, and never wraps. The byte at
 * position pos is data[pos & (data_bytes - 1)]. Producers claim space from the position tail on,
 * and the consumer has released all records before the position head.
 *
 * Each producer has an owner number. One program, the keeper, gives out these numbers, and calls
 * petal_mpsc_repair() and petal_mpsc_fence().
 *
 * Always true:
 *  - head <= consumer's position <= tail <= head + data_bytes
 *  - Every free cache line, from tail to head + data_bytes, begins with 16 zero bytes, unless the
 *    line is in quarantine (see below).
 *
 * How a record is sent:
 *  1. The producer writes into its intent, a note in shared memory, which bytes it is about to
 *     claim.
 *  2. The producer moves tail by one compare-and-swap, and then marks its intent as HELD: the claim
 *     has succeeded.
 *  3. The producer writes the record. The record's commit word (rings/record.h) stays zero.
 *  4. petal_mpsc_publish() changes the commit word, so that the consumer sees the record.
 *
 * A producer has at most one claim at a time, so its intent describes this claim completely. A
 * claim may be a run: several records that become visible to the consumer at once. If a producer is
 * suspended between claim and publish, the consumer has to wait for this producer's record, but
 * other producers can still publish. If a record does not fit before the end of the data, the
 * producer claims the remaining bytes as a padding record.
 *
 * Concurrency ("-": may run at the same time; "X": must not):
 *
 *                          claim/publish  peek/release  repair, fence, adopt  backlog
 *    claim/publish, close       - (1)          -                 -               -
 *    peek/release               -              X (2)             X               -
 *    repair, fence, adopt       -              X                 X               -
 *    backlog, used, head, tail  -              -                 -               -
 *    (1) each thread needs its own owner number and its own struct petal_mpsc
 *    (2) two threads may call peek at the same time, each with its own struct petal_mpsc
 *
 * Ordering (shm/atomic.h explains the notation; claim() is petal_mpsc_claim()):
 *    [CLAIM]    claim() stores the owner's intent, and then moves the tail (acq_rel) -> repair()
 *               loads the tail (acquire), and then the intents: repair() sees the intents of all
 *               owners that have moved the tail
 *    [NAME]     an owner stores the commit word of its claim, and then the intent of its next claim
 *               (release) -> repair() loads the intents (acquire), and then the commit words: if a
 *               claim has no intent any more, repair() finds its commit word
 *    [HELD]     claim() marks the intent as HELD, executes a release fence, and then the producer
 *               writes into the record -> repair() loads a word of the data (acquire), and then the
 *               marks: if this word is payload and not a commit word, repair() sees the mark of the
 *               claim that contains this word
 *    [FILL]     publish() changes the commit word to PUBLISHED (release) -> peek() loads the commit
 *               word (acquire): the consumer sees the whole record or run
 *    [DRAIN]    petal_mpsc_release() zeroes cache lines, and then stores head (release) -> claim()
 *               loads head (acquire): the claimed lines begin with zeros, and the consumer has
 *               finished reading them. The fence table that claim() loads next is at least as new
 *               as head
 *    [FREEING]  petal_mpsc_release() stores the position up to which it will zero, and then zeroes
 *               lines (release) -> after the consumer's death, adopt() loads this position: adopt()
 *               knows which lines the dead consumer may have zeroed
 *    [FENCE]    fence() fills an entry of the fence table, marks the entry as used in the fence map
 *               (release), and then changes the commit word to FENCED (release) -> claim() and
 *               peek() load the map (acquire): claim() and peek() see complete entries
 *    [ACK]      after its last store to a fenced claim, the owner stores its acknowledgement
 *               (release) -> petal_mpsc_release() loads the acknowledgement (acquire), and then
 *               zeroes the claim: the owner does not store to the claim afterwards
 *    [FORMAT]   format() stores the magic last (release) -> attach() loads the magic (acquire): the
 *               ring is complete
 *
 * Crash:
 *  - If a producer dies after it has moved the tail, petal_mpsc_repair() turns the whole claim,
 *    even if it is a run, into one padding record.
 *  - If the consumer dies during a release, some lines may be zeroed although head has not moved.
 *    So the next consumer must first call petal_mpsc_adopt(), which finishes the release.
 *
 * A living producer may hold up the consumer, for example because it is suspended. The keeper must
 * not repair the claim of a living producer, but can take the claim away by petal_mpsc_fence().
 * Until the producer's petal_mpsc_publish() returns -ESTALE, the producer may still write into the
 * claim. So the bytes of the claim, called its extent, go into quarantine: for any number of laps,
 * the consumer skips them, and no producer claims them.
 *
 * The owner acknowledges the fence when petal_mpsc_publish(), petal_mpsc_abort() or
 * petal_mpsc_claim() returns -ESTALE. For a dead owner, the keeper calls petal_mpsc_repair(). After
 * the acknowledgement or the repair, the next petal_mpsc_release() that passes the extent ends the
 * quarantine.
 *
 * During a quarantine, petal_mpsc_claim() returns -EAGAIN if the record is longer than the longest
 * part of the data that contains no extent.
 *
 * Trust: all processes that use a ring must trust each other, because a faulty producer can damage
 * the records of others. But the consumer never reads outside of the ring, because it uses a
 * private copy of the geometry.
 *
 * Sources: Aeron's term log also has one shared tail, and a commit word in each record.
 */

#define PETAL_MPSC_OWNERS_MAX 256u
#define PETAL_MPSC_HEADER_BYTES 4096u
#define PETAL_MPSC_NOWHERE UINT64_MAX /* no position */
/* The largest number of extents that can be in quarantine at the same time. */
#define PETAL_MPSC_FENCES_MAX 16u
/*
 * A suggestion for keepers: if the consumer has waited for a claim for longer than this time, call
 * petal_mpsc_fence().
 */
#define PETAL_MPSC_STALL_NS UINT64_C(10000000)

struct petal_mpsc_geometry {
	uint64_t data_bytes; /* a power of two, 4 KiB to 1 TiB */
	uint32_t owners;     /* number of owners, 1 to PETAL_MPSC_OWNERS_MAX */
	/* size of the space that only owner 0 may claim, in bytes; at most data_bytes / 2 - 64 */
	uint32_t reserve_bytes;
	uint64_t start_pos; /* position of the first record; a multiple of 64 */
	enum petal_segment_coherence coherence; /* of the ring's segment */
};

struct petal_mpsc_shared; /* in shared memory: see mpsc_inl.h */
struct petal_mpsc_intent;

/* The data of one thread that uses the ring, in private memory. */
struct petal_mpsc {
	struct petal_mpsc_shared *shared;
	struct petal_mpsc_intent *intents;
	uint8_t *data;
	uint64_t data_bytes;
	uint64_t room_bytes; /* how many bytes may be in use after a claim of this owner */
	/* a claim that ends before this position need not load head */
	uint64_t limit_seen;
	uint64_t tail_seen; /* the tail that the consumer has loaded last */
	uint64_t open_pos; /* position of the open claim, or PETAL_MPSC_NOWHERE */
	uint64_t found;    /* number of records that peek has found */
	uint64_t found_pos;     /* position of the record that was found last */
	struct petal_pace pace; /* pauses between looks (rings/pace.h) */
	uint32_t owners;        /* number of owners of the ring */
	uint32_t owner;         /* number of this owner, from 0 on */
	uint32_t length_max;    /* length of the longest payload, in bytes */
	uint32_t lap_shift;     /* log2 of data_bytes */
};

struct petal_mpsc_claim {
	/* the claimed record; for a run: its first record */
	struct petal_record *record;
	uint64_t pos; /* of the record */
	uint64_t end; /* where the next record starts */
};

/**
 * petal_mpsc_bytes() - number of bytes for the header and the intents, without the data
 */
uint64_t petal_mpsc_bytes(const struct petal_mpsc_geometry *geometry);

/**
 * petal_mpsc_format() - create an empty ring
 * @header: petal_mpsc_bytes() bytes of zeroed memory, 64-byte aligned
 * @geometry: sizes of the ring
 *
 * The caller must also zero the data area, which may lie anywhere in shared memory.
 *
 * Return: 0.
 * -EINVAL: the geometry is out of range.
 * -EOPNOTSUPP: hosts share the segment without coherent caches. Use rings/spsc.h or rings/bcast.h
 * instead.
 */
int petal_mpsc_format(void *header, const struct petal_mpsc_geometry *geometry);

/**
 * petal_mpsc_attach() - open an existing ring, as a producer, the consumer or the keeper
 * @header: the ring's header
 * @header_bytes: number of bytes that are mapped at @header
 * @data: the ring's data area
 * @data_bytes: number of bytes that are mapped at @data
 * @owner: the owner number that the keeper has given to this thread. Only one thread at a time may
 *	use an owner number. The consumer and the keeper need an owner number, too. Before the
 *	keeper gives the number to another thread, it must call petal_mpsc_repair() for the previous
 *	thread, even if that thread ended normally. Otherwise an open claim of the previous thread
 *	can never be repaired.
 *
 * Return: 0.
 * -EINVAL: @header contains no mpsc ring; the ring has no owner number @owner; or the memory is not
 * 64-byte aligned.
 * -PETAL_EVERSION: this build does not know the layout version of the ring.
 * -PETAL_EGEOMETRY: the ring is larger than the mapping, or its geometry is out of range.
 */
int petal_mpsc_attach(void *header, uint64_t header_bytes, void *data,
		      uint64_t data_bytes, uint32_t owner,
		      struct petal_mpsc *ret_ring);

/**
 * petal_mpsc_claim() - get free space for one record
 * @length: number of bytes after the 16-byte header; at most a quarter of data_bytes, and less than
 *	4 GiB
 * @ret_claim: the record. The caller sets the record's type, and writes the bytes after the header.
 *
 * Threads: only the thread that has the owner number.
 *
 * Return: 0.
 * -EAGAIN: the ring is full.
 * -EBUSY: the caller has not published or aborted its previous claim.
 * -EMSGSIZE: @length is too large.
 * -EPIPE: the ring is closed.
 * -ESTALE: the keeper has fenced the owner during this call, and nothing was claimed. The caller
 * may call again.
 * -PETAL_ECORRUPT: head and tail contradict each other.
 */
static inline int petal_mpsc_claim(struct petal_mpsc *ring, uint32_t length,
				   struct petal_mpsc_claim *ret_claim);

/**
 * petal_mpsc_claim_within() - claim a record, but only if the ring is not too full
 * @used_max: how many bytes may be in use after the claim, including the new record. Bytes are in
 *	use if they are claimed and not released. If this call must add padding at the end of the
 *	data, this padding does not count.
 *
 * The limit @used_max holds even if many producers claim at the same time. Use the limit for
 * ordinary records, so that some space is left for more important ones.
 *
 * Return: as petal_mpsc_claim(). -EAGAIN can also mean that more than @used_max bytes would be in
 * use.
 */
static inline int petal_mpsc_claim_within(struct petal_mpsc *ring,
					  uint32_t length, uint64_t used_max,
					  struct petal_mpsc_claim *ret_claim);

/**
 * petal_mpsc_claim_run() - get free space for many records by a single claim
 * @length: length of each record
 * @count: number of records, at least 1. All records together may take at most a quarter of
 *	data_bytes.
 *
 * The consumer sees either all of these records or none. If the producer aborts the run, dies or is
 * fenced, the whole run becomes one padding record.
 *
 * Return: as petal_mpsc_claim(). -EINVAL: @count is 0.
 */
static inline int petal_mpsc_claim_run(struct petal_mpsc *ring, uint32_t length,
				       uint32_t count,
				       struct petal_mpsc_claim *ret_claim);

/**
 * petal_mpsc_claim_at() - address of one record of a run
 * @length: length of each record, which the caller has passed to petal_mpsc_claim_run()
 * @index: number of the record in the run, from 0
 */
static inline struct petal_record *
petal_mpsc_claim_at(const struct petal_mpsc_claim *claim, uint32_t length,
		    uint32_t index);

/**
 * petal_mpsc_publish() - show the claimed record or run to the consumer
 *
 * Return: 0.
 * -ESTALE: the keeper has taken the claim away by petal_mpsc_fence(), and the consumer will not see
 * the record. The ring may reuse the claimed bytes after this call, so the caller must not write to
 * them any more.
 */
static inline int petal_mpsc_publish(struct petal_mpsc *ring,
				     const struct petal_mpsc_claim *claim);

/**
 * petal_mpsc_abort() - turn the claimed record or run into padding
 *
 * Return: 0; -ESTALE: as for petal_mpsc_publish().
 */
static inline int petal_mpsc_abort(struct petal_mpsc *ring,
				   const struct petal_mpsc_claim *claim);

/**
 * petal_mpsc_close() - refuse all further claims
 *
 * Any process may close the ring, for example the last producer, or a consumer that ends. Producers
 * can still publish claims that they made before the close. A closed ring cannot be opened again.
 */
void petal_mpsc_close(struct petal_mpsc *ring);

/*
 * A record that petal_mpsc_peek() has found, with private copies of its type and of its checked
 * length.
 */
struct petal_mpsc_view {
	struct petal_record *record;
	uint64_t pos;    /* of the record */
	uint64_t end;    /* where the next record starts */
	uint32_t length; /* number of bytes after the 16-byte header */
	uint32_t type;   /* PETAL_RECORD_TYPE_PADDING: skip this record */
	uint32_t owner;  /* number of the producer */
};

/**
 * petal_mpsc_peek() - get the record at a position
 * @pos: a position between head and tail where a record starts
 *
 * The ring does not store which records the consumer has read, so the consumer must remember its
 * position. After each record, this position is ret_view->end.
 *
 * Return: 0: @ret_view describes the record. Even if the ring is damaged, the record lies
 * completely inside of the data.
 * PETAL_RING_EMPTY: no producer has claimed a record at @pos.
 * PETAL_RING_PENDING: a producer has claimed a record at @pos, but has not published it yet.
 * PETAL_RING_CLOSED: the ring is closed, and no more records will come.
 * -PETAL_ECORRUPT: the bytes at @pos cannot be a record that was written for this position.
 */
static inline int petal_mpsc_peek(struct petal_mpsc *ring, uint64_t pos,
				  struct petal_mpsc_view *ret_view);

/**
 * petal_mpsc_release() - free the space of all records before a position
 * @to_pos: a position between head and the consumer's position, where a record starts. The call
 *	does nothing if @to_pos is not between head and tail, or is not a multiple of 64.
 */
void petal_mpsc_release(struct petal_mpsc *ring, uint64_t to_pos);

/**
 * petal_mpsc_release_by() - petal_mpsc_release(), with a call before producers get the memory
 * @freed: may set the bytes between its two positions to 0, for example by giving their pages to
 *	the kernel. It is not called while the claim of a stopped producer is fenced. Since 0.3.0
 */
void petal_mpsc_release_by(struct petal_mpsc *ring, uint64_t to_pos,
			   void (*freed)(void *arg, uint64_t from_pos,
					 uint64_t to_pos),
			   void *arg);

/**
 * petal_mpsc_repair() - turn the open claims of dead owners into padding
 * @from_pos: the consumer's position
 * @dead: bitmap of the dead owners, with PETAL_MPSC_OWNERS_MAX bits. The death of each owner must
 *	be proved.
 *
 * If the calling process dies during the call, another process can repeat it.
 *
 * Return: the number of claims that became padding.
 * -EAGAIN: the call could not repair one claim, because the claim's owner is not known yet. The
 * owner may be a dead one, or a living one that was suspended during petal_mpsc_claim(). The caller
 * must call again when the suspended owner has continued. Before this second call, the caller must
 * not give any owner number in @dead to a new owner.
 * -EINVAL: no record can start at @from_pos.
 * -PETAL_ECORRUPT: the ring contains a claim that belongs to no owner.
 */
int petal_mpsc_repair(struct petal_mpsc *ring, uint64_t from_pos,
		      const uint64_t dead[PETAL_MPSC_OWNERS_MAX / 64]);

/**
 * petal_mpsc_claimant() - find the owner of an open claim, without a change to the ring
 * @pos: the consumer's position
 * @ret_owner: the owner
 *
 * Return: 0.
 * PETAL_RING_EMPTY: there is no open claim at @pos.
 * -EAGAIN: two owners were suspended, or died, while they tried to claim the same bytes. The call
 * cannot find out which of the two has the claim until one of them has continued. If both are dead,
 * call petal_mpsc_repair().
 * -PETAL_ECORRUPT: the claim belongs to no owner.
 */
int petal_mpsc_claimant(struct petal_mpsc *ring, uint64_t pos,
			uint32_t *ret_owner);

/**
 * petal_mpsc_fence() - take an open claim away from a living owner
 * @pos: the consumer's position, where petal_mpsc_peek() has returned PETAL_RING_PENDING for too
 *	long, for example for PETAL_MPSC_STALL_NS
 * @ret_owner: the owner that had the claim
 *
 * Return: 0.
 * PETAL_RING_EMPTY: there is no open claim at @pos any more.
 * -EAGAIN: as for petal_mpsc_claimant().
 * -ENOSPC: PETAL_MPSC_FENCES_MAX extents are in quarantine already.
 * -EINVAL: no record can start at @pos.
 * -PETAL_ECORRUPT: the claim belongs to no owner.
 */
int petal_mpsc_fence(struct petal_mpsc *ring, uint64_t pos,
		     uint32_t *ret_owner);

/**
 * petal_mpsc_adopt() - become the successor of a dead consumer
 * @ret_pos: position of the oldest record that is not released
 *
 * The successor must call this function before its first petal_mpsc_peek(). If the successor also
 * dies during the call, another process can repeat it.
 *
 * Return: 0; -PETAL_ECORRUPT: head and tail contradict each other.
 */
int petal_mpsc_adopt(struct petal_mpsc *ring, uint64_t *ret_pos);

/**
 * petal_mpsc_backlog() - approximate number of bytes that are claimed and not released
 *
 * This function is for monitoring, and does not slow down the producers or the consumer. The result
 * changes only when the consumer releases records, and may be too low.
 */
static inline uint64_t petal_mpsc_backlog(const struct petal_mpsc *ring);

/**
 * petal_mpsc_used() - number of bytes that are claimed and not released now
 *
 * This function reads cache lines that the producers and the consumer often write, so it slows them
 * down.
 */
static inline uint64_t petal_mpsc_used(const struct petal_mpsc *ring);

/*
 * The positions head and tail. A position may already have changed when the caller gets it. If
 * another process is faulty, the result can be any number, so the caller must check it before use.
 */
static inline uint64_t petal_mpsc_head(const struct petal_mpsc *ring);
static inline uint64_t petal_mpsc_tail(const struct petal_mpsc *ring);

#include "rings/mpsc_inl.h"

#ifdef __cplusplus
}
#endif

#endif
