/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The system calls for bases.0, and the thread of a pass. The lock of journal.0 covers this file.
 *
 * The file is written through the page cache. A process that gets no thread runs the pass itself.
 */

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include <sys/eventfd.h>
#include <sys/stat.h>

#include "fabric/journal/private.h"

#define FILE_NAME "bases.0"
#define FILE_FLAGS (O_RDWR | O_CLOEXEC | O_NOFOLLOW)
/* The file leaves so much of the disk free, for the small files of the node. */
#define LEFT_BYTES (UINT64_C(16) << 20)

struct base_file {
	int fd;
	int event_fd;
	uint64_t bytes;
	bool is_published;
	bool has_thread;
	pthread_t thread;
	sem_t ended;
};

int64_t petal_journal_pool_open(struct petal_journal *journal)
{
	struct base_file *file = calloc(1, sizeof(*file));
	struct stat status;

	if (!file)
		return -ENOMEM;
	journal->bases.file = file;
	sem_init(&file->ended, 0, 0);
	file->event_fd = petal_journal_fd(journal);
	file->fd = openat(journal->dir_fd, FILE_NAME, FILE_FLAGS);
	if (file->fd < 0)
		return errno == ENOENT ? 0 : -errno;
	if (fstat(file->fd, &status) || fsync(file->fd))
		return -errno;
	posix_fadvise(file->fd, 0, 0, POSIX_FADV_DONTNEED);
	file->bytes = (uint64_t)status.st_size;
	petal_journal_file_fill_holes(file->fd);
	return status.st_size;
}

void petal_journal_pool_close(struct petal_journal *journal)
{
	struct base_file *file = journal->bases.file;

	if (!file)
		return;
	if (file->fd >= 0)
		close(file->fd);
	sem_destroy(&file->ended);
	free(file);
}

int petal_journal_pool_resize(struct petal_journal *journal, uint64_t bytes)
{
	struct base_file *file = journal->bases.file;
	int err = petal_journal_file_limit_check(bytes);

	if (err)
		return err;
	if (file->fd < 0) {
		file->fd = openat(journal->dir_fd, FILE_NAME,
				  FILE_FLAGS | O_CREAT, 0600);
		if (file->fd < 0)
			return -errno;
		petal_journal_file_keep_blocks(file->fd);
	}
	if (bytes <= file->bytes)
		err = ftruncate(file->fd, (off_t)bytes) ? -errno : 0;
	else if (petal_journal_disk_lacks(file->fd,
					  bytes - file->bytes + LEFT_BYTES))
		err = -ENOSPC;
	else
		err = -posix_fallocate(file->fd, (off_t)file->bytes,
				       (off_t)(bytes - file->bytes));
	if (!err)
		file->bytes = bytes;
	return err;
}

int petal_journal_pool_read(struct petal_journal *journal, void *bytes,
			    uint64_t length, uint64_t offset)
{
	return petal_journal_file_read(journal->bases.file->fd, bytes, length,
				       offset);
}

int petal_journal_pool_write(struct petal_journal *journal, const void *bytes,
			     uint64_t length, uint64_t offset)
{
	ssize_t put =
		pwrite(journal->bases.file->fd, bytes, length, (off_t)offset);

	if (put < 0)
		return -errno;
	return (uint64_t)put == length
		       ? 0
		       : petal_journal_io_short(journal->bases.file->fd);
}

int petal_journal_pool_flush(struct petal_journal *journal)
{
	struct base_file *file = journal->bases.file;
	int err;

	if (fdatasync(file->fd))
		return -errno;
	posix_fadvise(file->fd, 0, 0, POSIX_FADV_DONTNEED);
	if (file->is_published)
		return 0;
	err = fsync(journal->dir_fd) ? -errno
				     : petal_journal_file_mark_bases(journal);
	file->is_published = !err;
	return err;
}

static void *thread_main(void *arg)
{
	struct petal_journal *journal = arg;
	struct base_file *file = journal->bases.file;

	petal_journal_pass_work(journal);
	sem_post(&file->ended);
	eventfd_write(file->event_fd, 1);
	return NULL;
}

/* The thread has all signals blocked, so that the program's own threads get them. */
void petal_journal_pool_start(struct petal_journal *journal)
{
	struct base_file *file = journal->bases.file;
	sigset_t all, before;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	file->has_thread =
		!pthread_create(&file->thread, NULL, thread_main, journal);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (!file->has_thread)
		thread_main(journal);
}

bool petal_journal_pool_ended(struct petal_journal *journal, bool wait)
{
	struct base_file *file = journal->bases.file;

	if (sem_trywait(&file->ended) && !wait)
		return false;
	if (file->has_thread)
		pthread_join(file->thread, NULL);
	return true;
}
