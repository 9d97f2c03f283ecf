/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/reserve.h"

#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "shm/clock.h"

/* Several nodes may share a disk, and a new one has no reserve to begin with. */
#define LEFT_BYTES (UINT64_C(16) << 20)
/* For the directory, and for the file system's own records. */
#define SLACK_BYTES (UINT64_C(64) << 10)
#define GRAIN_BYTES UINT64_C(4096)
/* A writer has created its files by then. */
#define LOAN_NS PETAL_S(3)

static uint64_t free_bytes(int fd)
{
	struct statvfs disk;

	return fstatvfs(fd, &disk) < 0 || disk.f_blocks == 0
		       ? UINT64_MAX
		       : (uint64_t)disk.f_bavail * disk.f_frsize;
}

/* Includes the blocks that ext4 keeps for root, because freed blocks go there first. */
static uint64_t unused_bytes(int fd)
{
	struct statvfs disk;

	return fstatvfs(fd, &disk) < 0 ? 0
				       : (uint64_t)disk.f_bfree * disk.f_frsize;
}

/* A copy of the directory may have made a hole of the file. */
static uint64_t held_bytes(int fd)
{
	struct stat file;

	return fstat(fd, &file) < 0 ? 0
				    : MIN((uint64_t)file.st_size,
					  (uint64_t)file.st_blocks * 512);
}

/* Adds up to @more bytes to the file, and returns how many. Called under the lock. */
static uint64_t grow(int fd, uint64_t more)
{
	uint64_t held = held_bytes(fd);

	more = MIN(more, PETAL_RESERVE_BYTES - MIN(held, PETAL_RESERVE_BYTES));
	more -= more % GRAIN_BYTES;
	if (more == 0 || fallocate(fd, 0, 0, (off_t)(held + more)) < 0)
		return 0;
	return more;
}

/* Returns whether there is nothing left to do. Called under the lock. */
static bool refill(struct petal_reserve *r, bool takes_loans)
{
	uint64_t held = held_bytes(r->fd), room = free_bytes(r->fd);
	uint64_t more = room > LEFT_BYTES ? room - LEFT_BYTES : 0;

	if (takes_loans)
		more = MAX(more, MIN(unused_bytes(r->fd), r->lent_bytes));
	more = grow(r->fd, more);
	r->lent_bytes -= MIN(more, r->lent_bytes);
	return held + more + GRAIN_BYTES > PETAL_RESERVE_BYTES;
}

static void *thread_main(void *arg)
{
	struct petal_reserve *r = arg;

	pthread_mutex_lock(&r->lock);
	while (!r->is_closing) {
		uint64_t now_ns = petal_clock_now_ns();
		struct timespec end = petal_clock_timespec(now_ns + PETAL_S(1));

		if (refill(r, now_ns >= r->asked_ns + LOAN_NS))
			pthread_cond_wait(&r->changed, &r->lock);
		else
			pthread_cond_timedwait(&r->changed, &r->lock, &end);
	}
	pthread_mutex_unlock(&r->lock);
	return NULL;
}

void petal_reserve_open(struct petal_reserve *r, const char *dir)
{
	char path[PATH_MAX + 16];
	pthread_condattr_t monotonic;

	snprintf(path, sizeof(path), "%s/" PETAL_RESERVE_FILE, dir);
	r->fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	r->is_open = r->fd >= 0;
	pthread_mutex_init(&r->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&r->changed, &monotonic);
	pthread_condattr_destroy(&monotonic);
}

void petal_reserve_keep(struct petal_reserve *r)
{
	sigset_t all, before;

	if (!r->is_open)
		return;
	pthread_mutex_lock(&r->lock);
	refill(r, false);
	pthread_mutex_unlock(&r->lock);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	r->has_thread = pthread_create(&r->thread, NULL, thread_main, r) == 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (r->has_thread)
		pthread_setname_np(r->thread, "petal-reserve");
}

struct petal_reserve_loan petal_reserve_lend(struct petal_reserve *r,
					     uint64_t bytes, bool has_failed)
{
	struct petal_reserve_loan loan = { 0 };
	uint64_t held, room;

	if (r == NULL || !r->is_open)
		return loan;
	bytes = roundup(bytes + SLACK_BYTES, GRAIN_BYTES);
	pthread_mutex_lock(&r->lock);
	r->asked_ns = petal_clock_now_ns();
	r->asked_bytes += bytes;
	loan.asked_bytes = r->asked_bytes;
	loan.unused_bytes = r->is_closing ? 0 : unused_bytes(r->fd);
	held = r->is_closing ? 0 : held_bytes(r->fd);
	room = has_failed || held == 0 ? 0 : free_bytes(r->fd);
	bytes = MIN(bytes - MIN(bytes, room), held);
	/* Some file systems reuse the blocks only after a commit. */
	if (bytes > 0 && ftruncate(r->fd, (off_t)(held - bytes)) == 0) {
		fsync(r->fd);
		r->lent_bytes += bytes;
		pthread_cond_signal(&r->changed);
	}
	pthread_mutex_unlock(&r->lock);
	return loan;
}

void petal_reserve_settle(struct petal_reserve *r,
			  struct petal_reserve_loan loan)
{
	uint64_t unused, spared, more = 0;

	if (r == NULL || !r->is_open)
		return;
	pthread_mutex_lock(&r->lock);
	unused = r->is_closing ? 0 : unused_bytes(r->fd);
	spared = loan.unused_bytes + (r->asked_bytes - loan.asked_bytes);
	if (unused > spared)
		more = grow(r->fd, unused - spared);
	r->lent_bytes -= MIN(more, r->lent_bytes);
	pthread_mutex_unlock(&r->lock);
}

/* The lock stays usable, because a writer that hangs in the disk may come back. */
void petal_reserve_close(struct petal_reserve *r)
{
	if (!r->is_open)
		return;
	pthread_mutex_lock(&r->lock);
	r->is_closing = true;
	if (r->has_thread || r->lent_bytes > 0)
		refill(r, true);
	pthread_cond_signal(&r->changed);
	pthread_mutex_unlock(&r->lock);
	if (r->has_thread)
		pthread_join(r->thread, NULL);
	close(r->fd);
}
