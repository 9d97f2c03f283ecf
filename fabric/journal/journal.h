/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_JOURNAL_JOURNAL_H
#define PETAL_FABRIC_JOURNAL_JOURNAL_H

#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: journal - a write-ahead log on disk, shared by all rings of a node
 *
 * A node is a running petald, Petalith's daemon. A ring is a log of records, which three nodes
 * store. Each of these nodes has the records in memory, in the ring's data area, and on disk, in
 * the node's journal. A position is a place in the ring, as the number of bytes since the ring
 * began. The data area is a circular buffer, so the byte at position p lies at p % data_bytes.
 *
 * The journal is stored in the file journal.0, which has a fixed size and is a circular buffer of
 * batches. A batch contains the records that one ring has accepted since the previous batch of this
 * ring. The journal writes whole pages to disk directly from the ring's data area. The first and
 * the last page of a batch are usually incomplete, so the journal copies them into its own buffers,
 * the bounce blocks. The bounce blocks also contain the batch's header:
 *
 *    the ring's data area, in memory
 *        from_pos                                  to_pos
 *           v                                        v
 *    --+----[##+########+########+########+########+###]----+--
 *      |  head | page   | page   | page   | page   |tail    |   4 KiB each
 *           |                 |                       |
 *           v   copied        v   not copied          v   copied
 *    +-------------------+---------------------------------+
 *    | header head tail 0| page    page     page    page   |   one batch
 *    +-------------------+---------------------------------+
 *      1 to 3 blocks       whole pages, in order of position
 *
 *    the file
 *    0      16K   32K                                            bytes
 *    +------+-----+--------+-- --+-------+-- --+-------+---- ----+
 *    | four | try | batch  | old | batch | ... | batch |  older  |
 *    | super| out | s + 9  | laps|   s   |     | s + 8 |  laps   |
 *    +------+-----+--------+-- --+-------+-- --+-------+---- ----+
 *
 * The journal fills the rest of the bounce blocks with zeros: the "0" in the first picture.
 *
 * The file begins with four copies of the superblock, which identifies the journal. In this
 * example, the file has the batches with the sequence numbers s to s + 9. "Old laps" and "older
 * laps" are batches from earlier passes through the file, which no ring needs any more. "Try out"
 * is the block that petal_journal_open() writes and reads as a test. In the block after it,
 * petal_journal_close() notes the newest durable batch. The two blocks around these are for petald.
 *
 * A batch is durable when this batch and all earlier batches are on disk. The header of a batch
 * says which earlier batch was the last durable one, and which was the oldest that a ring still
 * needed.
 *
 * Always true: the journal overwrites a batch only after a later, durable batch has recorded that
 * no ring needs the old one.
 *
 * When a node starts, it replays the journal: it reads the batches that its rings need. If a batch
 * cannot be read, the replay finds out the reason from the headers of later batches:
 *
 * - No later header says that the batch was durable: a crash has probably interrupted the write.
 *   The replay drops this batch and all later batches, and petal_journal_dropped() names them.
 * - A later header or the last close says that the batch was durable: the disk has damaged the
 *   batch. In this case, the replay fails, and reports the place of the batch.
 * - A later header says that no ring needed the batch any more: the replay ignores the batch.
 *
 * Engines: the journal writes by io_uring. If the kernel refuses io_uring, as in many containers,
 * the journal uses the posix engine: a thread that writes by pwritev() and fdatasync(). Both
 * engines write the same file format, and give the same guarantees.
 *
 * Threads: the caller must make all calls for a journal in the same thread, because io_uring
 * requires that.
 *
 * Fork: a child process must not use the journal, because the child does not have the engine's
 * thread.
 *
 * Ordering: after petal_journal_append(), the caller must not change the appended bytes until
 * petal_journal_poll() has reported the batch. Otherwise the bytes on disk may not match their
 * checksum, and the next replay treats the batch as damaged. petal_journal_stall() ends this duty.
 *    [STEP]   a process stores the offset of a batch in the trail (struct petal_journal_trail),
 *             then the trail's field @newest (release)
 *             -> the next process loads @newest (acquire), then the offsets. Without this order,
 *             the offset of the newest batch could still be that of an older batch
 *
 * Crash: if petal_journal_poll() has reported a batch with status 0, the batch survives a crash of
 * the process and of the machine. If petal_journal_poll() has not reported a batch before a crash,
 * the next replay finds either the whole batch or nothing of it.
 *
 * Failure: when the write of a batch fails, the journal is frozen: it accepts no more batches.
 * petal_journal_poll() reports -PETAL_EDISK for this batch, and for all later batches that were
 * already appended.
 */

struct petal_journal;

enum {
	/** The size of a block in the file, and of a page in a ring's data area. */
	PETAL_JOURNAL_BLOCK_BYTES = 4096,
	/**
	 * The largest number of batches in flight. A batch is in flight from petal_journal_append()
	 * until petal_journal_poll() has reported it.
	 */
	PETAL_JOURNAL_INFLIGHT_MAX = 16,
	/**
	 * The largest number of rings that a journal can have, attached or with batches in the
	 * file.
	 */
	PETAL_JOURNAL_RINGS_MAX = 4096,
	/** The largest number of batches in a file, even if the file has room for more. */
	PETAL_JOURNAL_BATCHES_MAX = 1 << 20,
	/** The format's version, which changes with the layout of the file. */
	PETAL_JOURNAL_VERSION = 2,
	/**
	 * The number of batches in a struct petal_journal_trail.
	 */
	PETAL_JOURNAL_TRAIL_STEPS = 2 * PETAL_JOURNAL_INFLIGHT_MAX,
};

/** Limits of the file's size. */
#define PETAL_JOURNAL_BYTES_MIN (UINT64_C(1) << 20)
#define PETAL_JOURNAL_BYTES_MAX (UINT64_C(1) << 40)

/**
 * struct petal_journal_trail - an index of the newest batches, for a fast replay
 * @uuid: the identity of the journal
 * @newest: the sequence number of the newest batch; 0: the trail is not valid
 * @offsets: the places of the newest batches in the file; 0: not known. The batch with sequence
 *	number n is at the index n % PETAL_JOURNAL_TRAIL_STEPS
 *
 * With a trail, a replay does not need to search the whole file for the newest batches. The caller
 * provides the memory of the trail, filled with zeros before the first use. The trail is useful
 * only if this memory still exists when the next process opens the journal. If the trail does not
 * match the file, the replay ignores the trail.
 */
struct petal_journal_trail {
	uint8_t uuid[16];
	uint64_t newest;
	uint64_t offsets[PETAL_JOURNAL_TRAIL_STEPS];
};

/** enum petal_journal_engine - how the journal writes its file */
enum petal_journal_engine {
	/** @PETAL_JOURNAL_AUTO: io_uring if the kernel allows it, or else posix. */
	PETAL_JOURNAL_AUTO,
	/**
	 * @PETAL_JOURNAL_IO_URING: io_uring. If the kernel refuses io_uring, the journal does not
	 *	open.
	 */
	PETAL_JOURNAL_IO_URING,
	/** @PETAL_JOURNAL_POSIX: pwritev() and fdatasync() in a thread. */
	PETAL_JOURNAL_POSIX,
};

/** The size of the text that petal_journal_open_by() returns in @ret_why. */
#define PETAL_JOURNAL_WHY_BYTES 160

/** struct petal_journal_options - how to open a journal */
struct petal_journal_options {
	/** @dir: an existing directory, in which the file "journal.0" is or will be. */
	const char *dir;
	/** @bytes: the file's size, a multiple of 4 KiB within the limits. */
	uint64_t bytes;
	/**
	 * @cluster: the cluster's id. petal_journal_open() refuses the journal of another cluster.
	 */
	uint8_t cluster[16];
	/** @node: the node's id. petal_journal_open() refuses the journal of another node. */
	uint32_t node;
	/** @direct: bypass the page cache, if the file system allows it. */
	bool direct;
	/**
	 * @trail: the trail, or NULL. The caller must keep this memory until the journal is closed.
	 */
	struct petal_journal_trail *trail;
};

/** struct petal_journal_range - a range of accepted records of one ring */
struct petal_journal_range {
	/** @ring: the number of the ring, from petal_journal_attach(). */
	uint64_t ring;
	/** @from_pos: position of the first byte. */
	uint64_t from_pos;
	/** @to_pos: position after the last byte. */
	uint64_t to_pos;
	/**
	 * @from_lsn: number of the first record. The journal only stores from_lsn, to_lsn,
	 *	trim_pos, whole_pos and epoch. A replay returns these fields to the caller.
	 */
	uint64_t from_lsn;
	/** @to_lsn: number of the last record. */
	uint64_t to_lsn;
	/** @trim_pos: the ring needs no records before this position. */
	uint64_t trim_pos;
	/** @whole_pos: from this position on, this node's copy of the ring has all records. */
	uint64_t whole_pos;
	/**
	 * @data_bytes: the size of the ring's data area. The replay sets this field.
	 *	petal_journal_append() ignores it.
	 */
	uint64_t data_bytes;
	/** @epoch: number of the ring's epoch, a period in which the ring has one primary. */
	uint32_t epoch;
};

/** struct petal_journal_sum - bytes of a range whose checksum the caller has. Since 0.5.0. */
struct petal_journal_sum {
	/** @pos: position of the first byte. */
	uint64_t pos;
	/** @length: bytes; at least 4. */
	uint32_t length;
	/** @crc: their CRC-32C. */
	uint32_t crc;
};

/**
 * struct petal_journal_done - the result of a batch, with the ring, to_pos and to_lsn of its range
 */
struct petal_journal_done {
	uint64_t ring;
	uint64_t to_pos;
	uint64_t to_lsn;
	/** @status: 0: the batch is durable; -PETAL_EDISK: its write has failed. */
	int status;
};

/** struct petal_journal_damage - a durable batch that the replay could not read */
struct petal_journal_damage {
	/** @sequence: the batch's sequence number. */
	uint64_t sequence;
	/** @file_offset: the batch's place in the file; 0: not known. */
	uint64_t file_offset;
	/** @named: the batch's header is valid, so @range names the lost records. */
	bool named;
	/** @range: the lost records; valid only if @named is true. */
	struct petal_journal_range range;
};

/** struct petal_journal_stats - counters and properties of a journal */
struct petal_journal_stats {
	/** @engine: "io_uring" or "posix". */
	const char *engine;
	/** @capacity_bytes: space for batches, of which @used_bytes are in use. */
	uint64_t capacity_bytes;
	uint64_t used_bytes;
	/** @range_bytes_max: the longest range for one append. */
	uint64_t range_bytes_max;
	/**
	 * @live_batches: the number of batches in the file, from the oldest batch that a ring needs
	 *	to the newest batch.
	 */
	uint64_t live_batches;
	/**
	 * @table_batches: the number of entries in the journal's table of batches, which is in
	 *	memory. @table_used entries are in use.
	 */
	uint64_t table_batches;
	uint64_t table_used;
	/**
	 * @oldest_ring: the ring that needs the oldest batch.
	 */
	uint64_t oldest_ring;
	/**
	 * @oldest_to_pos: the position up to which the caller must trim @oldest_ring, so that the
	 *	journal can free the oldest batch.
	 */
	uint64_t oldest_to_pos;
	/**
	 * @batches: batches appended since the journal was opened. @notes: batches without records,
	 *	which the journal adds itself to free space.
	 */
	uint64_t batches;
	uint64_t notes;
	/** @copied_bytes: bytes of records that were copied into bounce blocks. */
	uint64_t copied_bytes;
	/** @direct_bytes: bytes of records that were written directly from the data area. */
	uint64_t direct_bytes;
	/** @padding_bytes: bytes for headers and zeros, and for unused space at the file's end. */
	uint64_t padding_bytes;
	/**
	 * @refused_full: how often petal_journal_append() has failed because the file had no space.
	 */
	uint64_t refused_full;
	/**
	 * @refused_busy: how often petal_journal_append() has failed because too many batches were
	 *	in flight.
	 */
	uint64_t refused_busy;
	/**
	 * @replayed_batches: the number of batches that petal_journal_replay() has passed to
	 *	@visit.
	 */
	uint64_t replayed_batches;
	/** @by_trail: the replay has used the trail, and has not searched the file. */
	bool by_trail;
	/** @is_wrapped: the used space passes the end of the file. Since 0.4.0. */
	bool is_wrapped;
	/**
	 * @dropped_batches: batches that the replay has dropped, because a crash had interrupted
	 *	their write.
	 */
	uint64_t dropped_batches;
	/**
	 * @may_lack: the journal may lack durable batches, because a replay has dropped batches
	 *	that it could not read.
	 */
	bool may_lack;
	/**
	 * @drop_id: with @may_lack, a number that changes whenever a replay drops batches. Since
	 *	0.4.0, in former padding.
	 */
	uint32_t drop_id;
	/** @unreadable_blocks: blocks for which the disk has returned an error. */
	uint64_t unreadable_blocks;
	/**
	 * @superblocks_repaired: damaged copies of the superblock that petal_journal_open() has
	 *	repaired.
	 */
	uint64_t superblocks_repaired;
	/**
	 * @areas: the number of attached data areas. @areas_fixed: the number of these areas that
	 *	are registered with the kernel, for faster writes.
	 */
	uint32_t areas;
	uint32_t areas_fixed;
	/** @bounce_fixed: the bounce blocks are registered with the kernel. */
	bool bounce_fixed;
	/** @direct: the journal uses O_DIRECT. */
	bool direct;
	/** @memory_only: the journal's file system is in memory, so a reboot loses all batches. */
	bool memory_only;
	/** @frozen: a write has failed, with the error @frozen_status. */
	bool frozen;
	int frozen_status;
};

/**
 * petal_journal_open() - open and lock the node's journal, or make one
 * @options: copied
 *
 * If the directory has no journal.0, the call makes a new file and fills it with zeros. So the
 * first call takes as long as the disk needs to write options->bytes. The call never replaces an
 * existing file, even if that file is damaged.
 *
 * If the file system cannot write and read by O_DIRECT, the journal uses the page cache instead,
 * and @direct of petal_journal_stats() is false.
 *
 * Return: 0, or one of these:
 *
 *    -EINVAL               the size is out of range
 *    -ENOENT               the directory does not exist
 *    -EBUSY                another process uses the journal, or the kernel has not finished the
 *                          writes of a process that was killed
 *    -ENOSPC               the disk has no room for the file; the call has removed the incomplete
 *                          file
 *    -EFBIG                the size is above the limit of this process for files (RLIMIT_FSIZE)
 *    -PETAL_EVERSION       the file's format is not PETAL_JOURNAL_VERSION
 *    -PETAL_EAUTH          the file belongs to another cluster or node
 *    -PETAL_EGEOMETRY      the file's size is not options->bytes
 *    -PETAL_ECORRUPT       the file's superblock is damaged
 */
int petal_journal_open(const struct petal_journal_options *options,
		       struct petal_journal **ret_journal);

/**
 * petal_journal_node() - read which node a journal belongs to
 *
 * Return: the node's number, -ENOENT when the directory has no journal, or -PETAL_ECORRUPT when the
 * superblock is damaged.
 */
int64_t petal_journal_node(const char *dir);

/**
 * petal_journal_open_by() - open a journal, and choose the engine
 * @engine: the engine. petal_journal_open() always uses PETAL_JOURNAL_AUTO
 * @ret_why: after a success, the reason for the engine, such as "the kernel allows it"; with
 *           -EOPNOTSUPP, the reason why @engine does not work; otherwise empty
 *
 * Return: the result of petal_journal_open(), or -EOPNOTSUPP when @engine does not work on this
 * machine.
 */
int petal_journal_open_by(const struct petal_journal_options *options,
			  enum petal_journal_engine engine,
			  struct petal_journal **ret_journal,
			  char ret_why[PETAL_JOURNAL_WHY_BYTES]);

/**
 * petal_journal_open_anew() - make a new journal in an empty file, to replace an old journal
 * @journal: the old journal, which the caller must have replayed
 * @options: the options with which @journal was opened, except that the size may differ
 *
 * The new journal has the same uuid, but no batches and no trail. petal_journal_close() removes the
 * new file, unless petal_journal_replace() has replaced the old file by the new one.
 *
 * Return: the result of petal_journal_open().
 */
int petal_journal_open_anew(const struct petal_journal *journal,
			    const struct petal_journal_options *options,
			    enum petal_journal_engine engine,
			    struct petal_journal **ret_anew);

/**
 * petal_journal_replace() - replace the old file by the new file, atomically and durably
 * @anew: the new journal, from petal_journal_open_anew()
 * @ret_replaced: whether the new file has got the name journal.0; also set after an error
 *
 * After this call, the caller must close both journals, the old one first. Then the caller can open
 * the journal again.
 *
 * Crash: after a crash during this call, journal.0 is either the old file or the new file, and
 * complete.
 *
 * Failure: if the call fails and @ret_replaced is false, the caller can still use the old journal.
 * If the call fails and @ret_replaced is true, the caller must write to neither journal, because
 * after a crash journal.0 may be either file.
 */
[[nodiscard]] int petal_journal_replace(struct petal_journal *anew,
					bool *ret_replaced);

/**
 * petal_journal_replay() - read all batches that are needed, to restore the rings
 * @journal: a journal that was just opened. The caller must replay the journal before the first
 *	append
 * @visit: the function that gets each batch: its range, and its to_pos - from_pos bytes, which are
 *	valid only during the call. The bytes are 8-byte aligned if from_pos is a multiple of 8. If
 *	@visit returns a value other than 0, the replay ends
 *
 * @visit gets the batches in the order in which they were appended. @visit may also get batches
 * that the caller had given up by petal_journal_trim() or petal_journal_detach() shortly before the
 * process ended.
 *
 * If the call cannot write to the file, the journal is frozen.
 *
 * Return: one of these:
 *
 *    0                  @visit got all batches
 *    -PETAL_ECORRUPT    a durable batch cannot be read. petal_journal_damage() names this batch.
 *                       @visit may have got batches before the damaged one, but none after it
 *    -EALREADY          the journal was replayed before
 *    -EIO               the file cannot be read
 *    -ENOMEM            no memory is left
 *    another result     @visit has returned it, and ended the replay
 */
typedef int (*petal_journal_visit)(void *arg,
				   const struct petal_journal_range *range,
				   const void *bytes);
[[nodiscard]] int petal_journal_replay(struct petal_journal *journal,
				       petal_journal_visit visit, void *arg);

/**
 * petal_journal_read() - read the durable batches of one ring from a journal that is in use
 * @after_pos: batches that end at or before this position are skipped
 * @visit: as for petal_journal_replay(). It must not call the journal
 *
 * @visit may get trimmed batches, but none from before a petal_journal_detach(). The call blocks
 * while it reads. To read in steps, return a positive value from @visit, and call again with a
 * later @after_pos. A failure does not affect appends. Since 0.4.0.
 *
 * Return: 0; -PETAL_ECORRUPT if a batch cannot be read; -ENOMEM; or the result of @visit.
 */
[[nodiscard]] int petal_journal_read(struct petal_journal *journal,
				     uint64_t ring, uint64_t after_pos,
				     petal_journal_visit visit, void *arg);

/**
 * petal_journal_damage() - find out which durable batch the replay could not read
 *
 * Return: 0, or -ENODATA when the replay found no damage.
 */
int petal_journal_damage(const struct petal_journal *journal,
			 struct petal_journal_damage *ret_damage);

/**
 * petal_journal_dropped() - find out which records the replay has dropped
 * @ret_ranges: the ranges of the dropped batches; valid until the journal is closed
 *
 * Damage in the newest batches looks like an interrupted write, so these records may have been
 * durable. Since 0.4.0.
 *
 * Return: the number of ranges, or -ENODATA when a dropped batch has no readable header.
 */
int petal_journal_dropped(const struct petal_journal *journal,
			  const struct petal_journal_range **ret_ranges);

/**
 * petal_journal_fd() - get a descriptor, to wait for finished batches by poll or epoll
 *
 * After a thread has closed a journal, one later poll() or epoll_wait() of this thread may fail
 * with EINTR.
 *
 * Return: an eventfd, which is readable when petal_journal_poll() may return batches.
 */
int petal_journal_fd(const struct petal_journal *journal);

/**
 * petal_journal_attach() - tell the journal where the data area of a ring is
 * @ring: any number that identifies the ring
 * @data: the data area, aligned to 4 KiB. The caller must keep the area mapped until the ring is
 *	detached or retired
 * @data_bytes: a power of two, at least 4 KiB
 *
 * A second call for the same ring replaces its data area. The ring keeps its batches, so the next
 * batch must begin at the position where the last one ended. To begin again at position 0, the
 * caller must detach the ring first.
 *
 * If the area has at most 32 MiB, and the process may lock that much memory (RLIMIT_MEMLOCK), the
 * call registers the area with the kernel, so that writes need less CPU time.
 *
 * Return: 0, or one of these:
 *
 *    -EINVAL    the area is not aligned, or its size is not valid
 *    -EBUSY     a batch of the ring is in flight
 *    -ENOSPC    the journal already has PETAL_JOURNAL_RINGS_MAX rings
 */
int petal_journal_attach(struct petal_journal *journal, uint64_t ring,
			 const void *data, uint64_t data_bytes);

/**
 * petal_journal_attach_sparse() - petal_journal_attach() for memory whose pages come and go
 *
 * The journal lets the kernel pin no page of this memory. Since 0.3.0.
 */
int petal_journal_attach_sparse(struct petal_journal *journal, uint64_t ring,
				const void *data, uint64_t data_bytes);

/**
 * petal_journal_detach() - forget a ring, and free the space of all its batches
 *
 * This call also works for a ring that the replay has found and that the caller has not attached.
 * To keep the rings for the next start, the caller must not detach them, but only call
 * petal_journal_close().
 *
 * Return: 0, -ENOENT when the journal does not know the ring, or -EBUSY while a batch of the ring
 * is in flight.
 */
int petal_journal_detach(struct petal_journal *journal, uint64_t ring);

/**
 * petal_journal_retire() - stop using a ring's data area, but keep the ring's batches
 *
 * After this call, the caller may unmap the data area.
 *
 * Return: 0, -ENOENT when the journal does not know the ring, or -EBUSY while a batch of the ring
 * is in flight.
 */
int petal_journal_retire(struct petal_journal *journal, uint64_t ring);

/**
 * petal_journal_append() - begin to write one batch
 * @range: the records of the batch. The caller must not change these records until
 *	petal_journal_poll() has reported the batch. The range must have at least one byte, and must
 *	not be longer than the data area or than @range_bytes_max of petal_journal_stats()
 *
 * Return: 0 if petal_journal_poll() will report the batch, or one of these:
 *
 *    -EBUSY                a batch of this ring is in flight
 *    -EAGAIN               the file has no space, or too many batches are in flight. The caller may
 *                          try again after petal_journal_trim(), and after each
 *                          petal_journal_poll()
 *    -ENOENT               the ring is not attached
 *    -EMSGSIZE             the range is too long
 *    -EINVAL               the range is invalid, or the caller has not replayed the journal yet
 *    -PETAL_EDISK          the journal is frozen
 *    -PETAL_ECORRUPT       the replay has found a damaged batch
 */
[[nodiscard]] int petal_journal_append(struct petal_journal *journal,
				       const struct petal_journal_range *range);

/**
 * petal_journal_append_summed() - petal_journal_append() for bytes that have checksums already
 * @sums: parts of @range, in ascending order and without overlap
 * @sum_count: the number of parts; may be 0
 *
 * The journal derives the batch's checksum from @sums, and does not read these parts. The file gets
 * the same bytes as by petal_journal_append(). If a part does not match its checksum, the next
 * replay treats the batch as damaged. Since 0.5.0.
 *
 * Return: the result of petal_journal_append(); -EINVAL also when @sums is invalid.
 */
[[nodiscard]] int petal_journal_append_summed(
	struct petal_journal *journal, const struct petal_journal_range *range,
	const struct petal_journal_sum *sums, unsigned int sum_count);

/**
 * petal_journal_plug() - let the next batches share one write and one flush
 * @is_on: true: appends hold their writes back; false: the held writes start
 *
 * A held batch is in flight like any other. The caller must unplug the journal before it waits for
 * petal_journal_fd(). Since 0.5.0.
 */
void petal_journal_plug(struct petal_journal *journal, bool is_on);

/**
 * petal_journal_poll() - get the batches that are durable, or whose write has failed
 * @done: room for the results, in the order in which the batches were appended
 * @max: the number of results that fit into @done. If the call returns @max results, the caller
 *	must call again before it waits for the descriptor of petal_journal_fd()
 *
 * If the process could not start a thread for the posix engine, this call itself writes the
 * batches, and waits for the disk.
 *
 * Return: the number of batches, 0 to @max.
 */
int petal_journal_poll(struct petal_journal *journal,
		       struct petal_journal_done *done, unsigned int max);

/**
 * petal_journal_progress() - find out whether the disk makes progress
 * @ret_bytes: the size of all writes that have ended, as of the last petal_journal_poll()
 *
 * Since 0.3.0.
 *
 * Return: whether a write is in flight.
 */
bool petal_journal_progress(const struct petal_journal *journal,
			    uint64_t *ret_bytes);

/**
 * petal_journal_stall() - take the data areas back from batches whose writes hang
 *
 * The journal copies the batches in flight. After a success, the caller may change all data areas,
 * and may replace or retire them. If the disk answers again, the journal writes the batches from
 * the copies, and petal_journal_poll() reports them as usual. Until then, the journal is stalled,
 * and petal_journal_append() fails with -EAGAIN or -EBUSY.
 *
 * Since 0.3.0.
 *
 * Return: 0, or -ENOMEM.
 */
int petal_journal_stall(struct petal_journal *journal);

/**
 * petal_journal_is_stalled() - whether batches from before petal_journal_stall() are in flight
 *
 * Since 0.3.0.
 */
bool petal_journal_is_stalled(const struct petal_journal *journal);

/**
 * petal_journal_trim() - tell the journal which batches of a ring are not needed any more
 * @ring: a ring that is attached, or that the replay has found
 * @pos: the ring does not need batches that end at or before this position. A lower value than in
 *	an earlier call has no effect
 *
 * While a ring needs an old batch, the journal cannot free any later batch, not even those of other
 * rings.
 *
 * Return: 0, or -ENOENT when the journal does not know the ring.
 */
int petal_journal_trim(struct petal_journal *journal, uint64_t ring,
		       uint64_t pos);

/**
 * petal_journal_reclaim() - free the space of the batches that no ring needs any more
 *
 * The journal frees such space with its next batch, or when it is nearly full. This call is for a
 * caller that holds its batches back earlier. The space is free after a later petal_journal_poll().
 */
void petal_journal_reclaim(struct petal_journal *journal);

/**
 * petal_journal_uuid() - get the identity of the journal
 * @ret_uuid: a random number, which was chosen when the file was made
 */
void petal_journal_uuid(const struct petal_journal *journal,
			uint8_t ret_uuid[16]);

/** petal_journal_stats() - copy the counters */
void petal_journal_stats(const struct petal_journal *journal,
			 struct petal_journal_stats *ret_stats);

/**
 * petal_journal_close() - wait for the batches in flight, and close the file
 * @journal: may be NULL
 */
void petal_journal_close(struct petal_journal *journal);

#ifdef __cplusplus
}
#endif

#endif
