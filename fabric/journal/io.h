/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_JOURNAL_IO_H
#define PETAL_FABRIC_JOURNAL_IO_H

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>

#include <sys/statvfs.h>
#include <sys/uio.h>

/**
 * DOC: journal_io - the engines that write the journal's bytes to the disk
 *
 * These declarations are private to the journal. An engine is a table of
 * functions. engine.c chooses one when a journal is opened. All engines write
 * the same file.
 *
 * One write has several pieces of memory, which go to consecutive bytes of
 * the file. It is complete when all of them are on the disk. It is also
 * complete when one piece has failed, and the kernel uses none of them any
 * more. Writes complete in any order, and no write is tried again.
 *
 * Threads: one, which has opened the engine.
 *
 * Ordering, between that thread and the one of posix.c:
 *    [FINISH] the engine's thread stores the status of writes, then finished
 *             (release) -> reap loads finished (acquire), then the statuses
 */

/* Each engine defines its own struct. */
struct petal_journal_io;

enum {
	/* A batch has one to three, and plug.c joins the batches in flight. */
	PETAL_JOURNAL_PIECES_MAX = 20,
};

/** struct petal_journal_write - what to write and where */
struct petal_journal_write {
	uint64_t offset;
	/**
	 * @cookie: the completion returns it.
	 */
	uint64_t cookie;
	/**
	 * @pieces: aligned to 4 KiB, in multiples of 4 KiB; unchanged until the
	 *	write is complete.
	 */
	struct iovec pieces[PETAL_JOURNAL_PIECES_MAX];
	/**
	 * @buffers: for each piece, the registered buffer that has it.
	 */
	unsigned int buffers[PETAL_JOURNAL_PIECES_MAX];
	unsigned int piece_count;
};

/**
 * struct petal_journal_written - the result of a write
 */
struct petal_journal_written {
	uint64_t cookie;
	/**
	 * @status: 0, or the error; a short write is -EIO.
	 */
	int status;
};

/** struct petal_journal_io_engine - one way to write */
struct petal_journal_io_engine {
	/** @name: for the statistics. */
	const char *name;

	/**
	 * @open: get from the kernel everything that this engine needs
	 *
	 * @writes_max is the most writes that can be submitted and not yet
	 * reaped. @buffers_max is the most buffers that can be registered.
	 *
	 * Return: 0; or the reason why the engine does not work here.
	 */
	int (*open)(unsigned int writes_max, unsigned int buffers_max,
		    struct petal_journal_io **ret_io);

	/**
	 * @use: set the file; called once, before all functions below
	 *
	 * The caller keeps @fd. If the file is @in_memory, there is no disk to
	 * wait for.
	 */
	void (*use)(struct petal_journal_io *io, int fd, bool in_memory);

	/**
	 * @close: call it after all writes were reaped.
	 */
	void (*close)(struct petal_journal_io *io);

	/**
	 * @fd: an eventfd, which is readable when @reap may find something.
	 */
	int (*fd)(const struct petal_journal_io *io);

	/**
	 * @register_buffer: let the kernel keep some memory mapped
	 *
	 * @buffer is below buffers_max, and not registered. NULL: this engine
	 * does not need it.
	 *
	 * Return: 0; an error if the kernel refuses. Writes from this memory
	 * work all the same.
	 */
	int (*register_buffer)(struct petal_journal_io *io, unsigned int buffer,
			       const void *base, uint64_t bytes);

	/**
	 * @unregister_buffer: undo @register_buffer.
	 */
	void (*unregister_buffer)(struct petal_journal_io *io,
				  unsigned int buffer);

	/**
	 * @submit: start a write; an error comes as a completion.
	 */
	void (*submit)(struct petal_journal_io *io,
		       const struct petal_journal_write *write);

	/**
	 * @reap: collect completions
	 *
	 * @written has room for @max, which is at least writes_max. With @wait
	 * the function sleeps until a write is complete, if there is any.
	 *
	 * Return: their number; 0: none.
	 */
	unsigned int (*reap)(struct petal_journal_io *io,
			     struct petal_journal_written *written,
			     unsigned int max, bool wait);
};

/* uring.c, or no_uring.c in a build without liburing. */
extern const struct petal_journal_io_engine petal_journal_uring;
/* posix.c */
extern const struct petal_journal_io_engine petal_journal_posix;

/* The error of a short write, of which the kernel does not tell the reason. */
static inline int petal_journal_io_short(int fd)
{
	struct statvfs disk;

	return !fstatvfs(fd, &disk) && disk.f_blocks &&
			       disk.f_bavail * disk.f_frsize < 1 << 20
		       ? -ENOSPC
		       : -EIO;
}

#endif
