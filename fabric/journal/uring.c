/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The engine on io_uring.
 *
 * A write becomes one entry of the submission queue, and one io_uring_enter()
 * starts it. The kernel signals the eventfd on which the caller sleeps. Reaping
 * reads the completion. Each write has RWF_DSYNC, so its completion also means
 * that it is on the disk.
 *
 * When the engine is opened, it sends an entry without work through the queues.
 * A seccomp profile may allow one system call of io_uring, and forbid another
 * one.
 *
 * With IORING_SETUP_DEFER_TASKRUN, the kernel does its part of a completion
 * only when this thread asks for it. So it never interrupts the event loop. The
 * kernel signals the eventfd before the completion is in the queue.
 * IORING_SETUP_TASKRUN_FLAG shows that to liburing, whose peek then does the
 * rest. With both flags, a thread can sleep in epoll, and finds its completion
 * when it wakes. Linux 6.1 is the first version with both. Tested on Linux
 * 6.18.
 *
 * A single piece is written from a registered buffer. Several pieces are one
 * vectored write, because each write with RWF_DSYNC needs a flush of its own.
 * On a virtio disk, 4 + 64 KiB took 71 us, and 108 us as two writes from
 * registered buffers. Above SPLIT_BYTES the transfer takes longer than the
 * flush, so each piece is written by itself. That took 490 us for 4 KiB + 1
 * MiB, and 529 us as one vectored write.
 *
 * A file system in memory needs no waiting. But io_uring would wake a kernel
 * thread to copy 4 KiB, because such a file cannot say "not now". So the write
 * is done when it is submitted, and its completion is reaped like any other.
 *
 * Failures: the kernel may not take an entry now (-EAGAIN, -EBUSY, -EINTR).
 * Then the entry stays in the queue, the eventfd is signalled, and the next
 * reap tries again, up to REFUSALS_MAX times. After that, or after any other
 * refusal, the engine is broken. All entries that the kernel never took then
 * complete as failed. So no failed write is ever tried again, because the
 * kernel had not seen these. A completion with less than the full length is a
 * failure.
 */

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include <sys/eventfd.h>
#include <sys/uio.h>

#include <liburing.h>

#include "fabric/journal/io.h"

enum {
	/* After so many refusals in a row, the engine gives up. */
	REFUSALS_MAX = 1024,
	/* How many signals may interrupt one wait. */
	INTERRUPTIONS_MAX = 4096,
	SPLIT_BYTES = 512 * 1024,
	/* The most entries of the submission queue for one write. */
	ENTRIES_MAX = 3,
	PIECE_BITS = 2,
};

/* The largest buffer that the kernel can register. */
#define BUFFER_BYTES_MAX (UINT64_C(1) << 30)

static_assert(ENTRIES_MAX <= 1 << PIECE_BITS,
	      "a piece's number fits beside the write's");

struct uring_write {
	bool used;
	int status;
	uint64_t cookie;
	/*
	 * The number of its first entry, counted from the start of the engine.
	 */
	uint64_t first_entry;
	unsigned int entry_count;
	unsigned int entries_left;
	uint64_t entry_bytes[ENTRIES_MAX];
	/*
	 * The kernel reads this array when it takes the entry, which may be
	 * much later.
	 */
	struct iovec pieces[PETAL_JOURNAL_PIECES_MAX];
};

struct petal_journal_io {
	struct io_uring ring;
	int fd;
	int event_fd;
	bool in_memory;
	bool file_fixed;
	bool table;
	bool broken;
	unsigned int refusals;
	uint64_t entries;
	unsigned int buffers_max;
	bool *fixed;
	unsigned int writes_max;
	struct uring_write writes[];
};

/* Sets up the rings, with the best flags that this kernel knows. */
static int ring_init(struct io_uring *ring, unsigned int entries)
{
	static const unsigned int choices[] = {
		IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN |
			IORING_SETUP_TASKRUN_FLAG,
		IORING_SETUP_COOP_TASKRUN | IORING_SETUP_TASKRUN_FLAG,
		0,
	};
	int err = -EINVAL;

	for (size_t i = 0; i < sizeof(choices) / sizeof(choices[0]); i++) {
		err = io_uring_queue_init(entries, ring, choices[i]);
		if (err != -EINVAL)
			break;
	}
	return err;
}

/*
 * Sends one entry through both queues, so that everything that is needed later
 * was tested.
 */
static int ring_try(struct io_uring *ring)
{
	struct io_uring_cqe *cqe;
	int err;

	io_uring_prep_nop(io_uring_get_sqe(ring));
	err = io_uring_submit(ring);
	if (err < 0)
		return err;
	err = -EINTR;
	for (int i = 0; err == -EINTR && i < INTERRUPTIONS_MAX; i++)
		err = io_uring_wait_cqe(ring, &cqe);
	if (err)
		return err;
	err = cqe->res;
	io_uring_cqe_seen(ring, cqe);
	return err;
}

static int ring_setup(struct petal_journal_io *io)
{
	int err;

	err = ring_init(&io->ring, io->writes_max * ENTRIES_MAX);
	if (err)
		return err;
	/* A child must not use these queues, or keep them open. */
	io_uring_ring_dontfork(&io->ring);
	err = ring_try(&io->ring);
	if (!err)
		err = io_uring_register_eventfd(&io->ring, io->event_fd);
	if (err)
		io_uring_queue_exit(&io->ring);
	return err;
}

static void io_free(struct petal_journal_io *io)
{
	if (io->event_fd >= 0)
		close(io->event_fd);
	free(io->fixed);
	free(io);
}

static int uring_open(unsigned int writes_max, unsigned int buffers_max,
		      struct petal_journal_io **ret_io)
{
	struct petal_journal_io *io;
	int err;

	io = calloc(1, sizeof(*io) + writes_max * sizeof(io->writes[0]));
	if (!io)
		return -ENOMEM;
	io->writes_max = writes_max;
	io->buffers_max = buffers_max;
	io->fixed = calloc(buffers_max, sizeof(*io->fixed));
	io->event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (!io->fixed)
		err = -ENOMEM;
	else if (io->event_fd < 0)
		err = -errno;
	else
		err = ring_setup(io);
	if (err) {
		io_free(io);
		return err;
	}
	*ret_io = io;
	return 0;
}

static void uring_use(struct petal_journal_io *io, int fd, bool in_memory)
{
	io->fd = fd;
	io->in_memory = in_memory;
	/* Both only save work, so it does not matter if they fail. */
	io->file_fixed = !io_uring_register_files(&io->ring, &io->fd, 1);
	io->table =
		!io_uring_register_buffers_sparse(&io->ring, io->buffers_max);
}

static void uring_close(struct petal_journal_io *io)
{
	/*
	 * The kernel frees a ring some time after its end. Without these calls,
	 * it would keep the file and the data areas until then.
	 */
	if (io->file_fixed)
		io_uring_unregister_files(&io->ring);
	if (io->table)
		io_uring_unregister_buffers(&io->ring);
	io_uring_queue_exit(&io->ring);
	io_free(io);
}

static int uring_fd(const struct petal_journal_io *io)
{
	return io->event_fd;
}

static int table_update(struct petal_journal_io *io, unsigned int buffer,
			const void *base, uint64_t bytes)
{
	struct iovec piece = {
		.iov_base = (void *)(uintptr_t)base,
		.iov_len = bytes,
	};
	__u64 tag = 0;
	int updated;

	updated = io_uring_register_buffers_update_tag(&io->ring, buffer,
						       &piece, &tag, 1);
	return updated == 1 ? 0 : updated < 0 ? updated : -EIO;
}

static int uring_register_buffer(struct petal_journal_io *io,
				 unsigned int buffer, const void *base,
				 uint64_t bytes)
{
	int err;

	if (buffer >= io->buffers_max || io->fixed[buffer])
		return -EINVAL;
	if (!io->table)
		return -EOPNOTSUPP;
	if (bytes > BUFFER_BYTES_MAX)
		return -EFBIG;
	err = table_update(io, buffer, base, bytes);
	io->fixed[buffer] = !err;
	return err;
}

static void uring_unregister_buffer(struct petal_journal_io *io,
				    unsigned int buffer)
{
	if (buffer >= io->buffers_max || !io->fixed[buffer])
		return;
	table_update(io, buffer, NULL, 0);
	io->fixed[buffer] = false;
}

/* Lets all entries fail that the kernel never took. It is never asked again. */
static void engine_break(struct petal_journal_io *io, int status)
{
	uint64_t taken = io->entries - io_uring_sq_ready(&io->ring);

	io->broken = true;
	for (unsigned int i = 0; i < io->writes_max; i++) {
		struct uring_write *write = &io->writes[i];
		uint64_t end = write->first_entry + write->entry_count;

		if (!write->used || end <= taken)
			continue;
		if (write->first_entry < taken)
			write->entries_left -= (unsigned int)(end - taken);
		else
			write->entries_left -= write->entry_count;
		write->status = status;
	}
	eventfd_write(io->event_fd, 1);
}

/*
 * Gives the queue to the kernel. If some entries are left, the eventfd calls
 * for another try.
 */
static void queue_flush(struct petal_journal_io *io)
{
	int taken;

	if (io->broken || !io_uring_sq_ready(&io->ring))
		return;
	taken = io_uring_submit(&io->ring);
	if (taken > 0)
		io->refusals = 0;
	if (!io_uring_sq_ready(&io->ring))
		return;
	if (taken < 0 && taken != -EAGAIN && taken != -EBUSY &&
	    taken != -EINTR) {
		engine_break(io, taken);
		return;
	}
	if (++io->refusals > REFUSALS_MAX) {
		engine_break(io, taken < 0 ? taken : -EAGAIN);
		return;
	}
	eventfd_write(io->event_fd, 1);
}

static struct uring_write *write_claim(struct petal_journal_io *io)
{
	for (unsigned int i = 0; i < io->writes_max; i++) {
		if (!io->writes[i].used)
			return &io->writes[i];
	}
	abort(); /* the journal never submits more */
}

static void entry_add(struct petal_journal_io *io, struct uring_write *write,
		      struct io_uring_sqe *sqe, uint64_t bytes)
{
	uint64_t index = (uint64_t)(write - io->writes);

	if (io->file_fixed)
		sqe->flags |= IOSQE_FIXED_FILE;
	sqe->rw_flags = RWF_DSYNC;
	io_uring_sqe_set_data64(sqe, index << PIECE_BITS | write->entry_count);
	write->entry_bytes[write->entry_count++] = bytes;
	write->entries_left++;
	io->entries++;
}

static void entries_fixed(struct petal_journal_io *io,
			  struct uring_write *write,
			  const struct petal_journal_write *from)
{
	uint64_t offset = from->offset;
	int fd = io->file_fixed ? 0 : io->fd;

	for (unsigned int i = 0; i < from->piece_count; i++) {
		const struct iovec *piece = &from->pieces[i];
		struct io_uring_sqe *sqe = io_uring_get_sqe(&io->ring);

		io_uring_prep_write_fixed(sqe, fd, piece->iov_base,
					  (unsigned int)piece->iov_len, offset,
					  (int)from->buffers[i]);
		entry_add(io, write, sqe, piece->iov_len);
		offset += piece->iov_len;
	}
}

static void entry_vectored(struct petal_journal_io *io,
			   struct uring_write *write,
			   const struct petal_journal_write *from)
{
	struct io_uring_sqe *sqe = io_uring_get_sqe(&io->ring);
	int fd = io->file_fixed ? 0 : io->fd;
	uint64_t bytes = 0;

	for (unsigned int i = 0; i < from->piece_count; i++) {
		write->pieces[i] = from->pieces[i];
		bytes += from->pieces[i].iov_len;
	}
	io_uring_prep_writev(sqe, fd, write->pieces, from->piece_count,
			     from->offset);
	entry_add(io, write, sqe, bytes);
}

static bool goes_fixed(const struct petal_journal_io *io,
		       const struct petal_journal_write *from)
{
	uint64_t bytes = 0;

	for (unsigned int i = 0; i < from->piece_count; i++) {
		if (!io->fixed[from->buffers[i]])
			return false;
		bytes += from->pieces[i].iov_len;
	}
	return from->piece_count == 1 ||
	       (bytes >= SPLIT_BYTES && from->piece_count <= ENTRIES_MAX);
}

static void write_now(struct petal_journal_io *io, struct uring_write *write,
		      const struct petal_journal_write *from)
{
	uint64_t bytes = 0;
	ssize_t written;

	for (unsigned int i = 0; i < from->piece_count; i++)
		bytes += from->pieces[i].iov_len;
	written = pwritev(io->fd, from->pieces, (int)from->piece_count,
			  (off_t)from->offset);
	if (written < 0)
		write->status = -errno;
	else if ((uint64_t)written != bytes)
		write->status = petal_journal_io_short(io->fd);
	eventfd_write(io->event_fd, 1);
}

static void uring_submit(struct petal_journal_io *io,
			 const struct petal_journal_write *from)
{
	struct uring_write *write = write_claim(io);

	*write = (struct uring_write){
		.used = true,
		.cookie = from->cookie,
		.first_entry = io->entries,
	};
	if (io->broken) {
		write->status = -EIO;
		eventfd_write(io->event_fd, 1);
		return;
	}
	if (io->in_memory) {
		write_now(io, write, from);
		return;
	}
	/* The queue has room for all pieces of all writes. */
	if (goes_fixed(io, from))
		entries_fixed(io, write, from);
	else
		entry_vectored(io, write, from);
	queue_flush(io);
}

static void completion_take(struct petal_journal_io *io,
			    const struct io_uring_cqe *cqe)
{
	uint64_t data = io_uring_cqe_get_data64(cqe);
	struct uring_write *write = &io->writes[data >> PIECE_BITS];
	uint64_t bytes = write->entry_bytes[data & ((1 << PIECE_BITS) - 1)];

	if (cqe->res < 0)
		write->status = cqe->res;
	else if ((uint64_t)cqe->res != bytes && !write->status)
		write->status = petal_journal_io_short(io->fd);
	write->entries_left--;
}

static void completions_take(struct petal_journal_io *io)
{
	struct io_uring_cqe *cqe;

	/* Each entry completes once, so there cannot be more. */
	for (unsigned int i = 0; i < io->writes_max * ENTRIES_MAX &&
				 !io_uring_peek_cqe(&io->ring, &cqe);
	     i++) {
		completion_take(io, cqe);
		io_uring_cqe_seen(&io->ring, cqe);
	}
}

/*
 * If the kernel was interrupted before it did its part, the eventfd calls for
 * another reap.
 */
static void work_left_signal(struct petal_journal_io *io)
{
	unsigned int flags = IO_URING_READ_ONCE(*io->ring.sq.kflags);

	if (flags & (IORING_SQ_TASKRUN | IORING_SQ_CQ_OVERFLOW))
		eventfd_write(io->event_fd, 1);
}

static unsigned int finished_take(struct petal_journal_io *io,
				  struct petal_journal_written *written,
				  unsigned int max)
{
	unsigned int count = 0;

	for (unsigned int i = 0; i < io->writes_max && count < max; i++) {
		struct uring_write *write = &io->writes[i];

		if (!write->used || write->entries_left)
			continue;
		write->used = false;
		written[count].cookie = write->cookie;
		written[count++].status = write->status;
	}
	return count;
}

static bool finished(const struct petal_journal_io *io)
{
	for (unsigned int i = 0; i < io->writes_max; i++) {
		if (io->writes[i].used && !io->writes[i].entries_left)
			return true;
	}
	return false;
}

static bool outstanding(const struct petal_journal_io *io)
{
	for (unsigned int i = 0; i < io->writes_max; i++) {
		if (io->writes[i].used)
			return true;
	}
	return false;
}

static unsigned int uring_reap(struct petal_journal_io *io,
			       struct petal_journal_written *written,
			       unsigned int max, bool wait)
{
	struct io_uring_cqe *cqe;
	unsigned int count;
	eventfd_t signals;

	/*
	 * The kernel signals once more while it does its part of a completion,
	 * so that comes first. The signal is cleared before the last look. A
	 * later completion signals again.
	 */
	completions_take(io);
	eventfd_read(io->event_fd, &signals);
	queue_flush(io);
	completions_take(io);
	work_left_signal(io);
	count = finished_take(io, written, max);
	for (unsigned int i = 0;
	     wait && !count && outstanding(io) && i < INTERRUPTIONS_MAX; i++) {
		queue_flush(io);
		/*
		 * Wait only if the kernel has taken all entries, because others
		 * never complete.
		 */
		if ((io->broken || !io_uring_sq_ready(&io->ring)) &&
		    !finished(io) && io_uring_wait_cqe(&io->ring, &cqe) == 0)
			completions_take(io);
		count = finished_take(io, written, max);
	}
	return count;
}

const struct petal_journal_io_engine petal_journal_uring = {
	.name = "io_uring",
	.open = uring_open,
	.use = uring_use,
	.close = uring_close,
	.fd = uring_fd,
	.register_buffer = uring_register_buffer,
	.unregister_buffer = uring_unregister_buffer,
	.submit = uring_submit,
	.reap = uring_reap,
};
