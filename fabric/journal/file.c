/* SPDX-License-Identifier: Apache-2.0 */

/*
 * Makes, finds and locks the journal's file. A new file gets its name only when
 * it is complete. Two of its four superblocks have to agree. A test block is
 * written and read before anything depends on the file.
 *
 * The lock belongs to the same open file as the writes. After kill -9 the
 * kernel may need some time to finish its writes. Meanwhile it keeps the file
 * open, and so the lock.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "fabric/journal/bases.h"
#include "fabric/journal/private.h"
#include "shm/crc32c.h"
#include "shm/error.h"

#define FILE_NAME "journal.0"
#define FILE_NAME_NEW "journal.0.new"

enum {
	/* Aligned to one block and not more, like the batches. */
	TRYOUT_OFFSET = 5 * BLOCK,
	OPEN_ATTEMPTS = 8,
};

int petal_journal_file_read(int fd, void *bytes, uint64_t length,
			    uint64_t offset)
{
	ssize_t got = pread(fd, bytes, length, (off_t)offset);

	if (got < 0)
		return -errno;
	return (uint64_t)got == length ? 0 : -EIO;
}

static int file_write(int fd, const void *bytes, uint64_t length,
		      uint64_t offset)
{
	ssize_t put = pwrite(fd, bytes, length, (off_t)offset);

	if (put < 0)
		return -errno;
	return (uint64_t)put == length ? 0 : -EIO;
}

int petal_journal_file_put(struct petal_journal *journal, const void *block,
			   uint64_t offset)
{
	int err = file_write(journal->fd, block, BLOCK, offset);

	return !err && fdatasync(journal->fd) ? -errno : err;
}

/*
 * Goes on without O_DIRECT. Some file systems accept the flag at open, and then
 * refuse to read or write.
 */
static int direct_drop(struct petal_journal *journal)
{
	int flags = fcntl(journal->fd, F_GETFL);

	if (flags < 0 || fcntl(journal->fd, F_SETFL, flags & ~O_DIRECT))
		return -errno;
	journal->direct = false;
	return 0;
}

/*
 * Locks the file. Returns -ESTALE if another process has renamed or removed it
 * meanwhile.
 */
static int file_lock(int dir_fd, int fd, const char *name)
{
	struct stat opened, named;

	if (flock(fd, LOCK_EX | LOCK_NB))
		return errno == EWOULDBLOCK ? -EBUSY : -errno;
	if (fstat(fd, &opened))
		return -errno;
	if (!S_ISREG(opened.st_mode))
		return -PETAL_ECORRUPT;
	if (fstatat(dir_fd, name, &named, AT_SYMLINK_NOFOLLOW))
		return errno == ENOENT ? -ESTALE : -errno;
	return opened.st_dev == named.st_dev && opened.st_ino == named.st_ino
		       ? 0
		       : -ESTALE;
}

static int file_open(struct petal_journal *journal, const char *name, int flags)
{
	int fd, err;

	flags |= O_RDWR | O_CLOEXEC | O_NOFOLLOW;
	fd = openat(journal->dir_fd, name,
		    flags | (journal->direct ? O_DIRECT : 0), 0600);
	if (fd < 0 && errno == EINVAL && journal->direct) {
		journal->direct = false;
		fd = openat(journal->dir_fd, name, flags, 0600);
	}
	if (fd < 0)
		return -errno;
	err = file_lock(journal->dir_fd, fd, name);
	if (err) {
		close(fd);
		return err;
	}
	journal->fd = fd;
	return 0;
}

void petal_journal_file_close(struct petal_journal *journal)
{
	if (journal->fd < 0)
		return;
	if (journal->anew)
		unlinkat(journal->dir_fd, FILE_NAME_NEW, 0);
	/*
	 * After close() the kernel may still keep the file open for io_uring.
	 * So unlock it here.
	 */
	flock(journal->fd, LOCK_UN);
	close(journal->fd);
	journal->fd = -1;
}

static int tryout(int fd, uint8_t *block)
{
	uint8_t pattern[32];
	int err;

	if (getrandom(pattern, sizeof(pattern), 0) != sizeof(pattern))
		return -EIO;
	memset(block, 0, BLOCK);
	memcpy(block, pattern, sizeof(pattern));
	err = file_write(fd, block, BLOCK, TRYOUT_OFFSET);
	if (err)
		return err;
	memset(block, 0, BLOCK);
	err = petal_journal_file_read(fd, block, BLOCK, TRYOUT_OFFSET);
	if (err)
		return err;
	return memcmp(block, pattern, sizeof(pattern)) ? -EIO : 0;
}

/* Writes a block and reads it back, before anything depends on the file. */
static int file_tryout(struct petal_journal *journal)
{
	uint8_t *block = petal_journal_pages_alloc(BLOCK);
	int err;

	if (!block)
		return -ENOMEM;
	if (journal->direct && !petal_journal_may_be_direct(journal->fd))
		err = -EINVAL;
	else
		err = tryout(journal->fd, block);
	if (err == -EINVAL && journal->direct) {
		err = direct_drop(journal);
		if (!err)
			err = tryout(journal->fd, block);
	}
	petal_journal_pages_free(block, BLOCK);
	return err;
}

/*
 * Superblocks.
 */

/*
 * Rewrites bad copies. Otherwise they would go bad one by one, until too few
 * agree.
 */
static int superblock_repair(struct petal_journal *journal,
			     const struct superblock *copies,
			     const struct superblock *good)
{
	int err;

	for (unsigned int i = 0; i < SUPERBLOCK_COPIES; i++) {
		if (!memcmp(&copies[i], good, sizeof(*good)))
			continue;
		err = file_write(journal->fd, good, BLOCK, i * BLOCK);
		if (err)
			return err;
		/* These copies may be good ones of the other version. */
		if (fsync(journal->fd))
			return -errno;
		journal->stats.superblocks_repaired++;
	}
	return fsync(journal->fd) ? -errno : 0;
}

static int superblocks_read(struct petal_journal *journal,
			    struct superblock *copies)
{
	int err;

	/* Each copy is read separately, so that a bad sector costs only one. */
	for (unsigned int i = 0; i < SUPERBLOCK_COPIES; i++) {
		err = petal_journal_file_read(journal->fd, &copies[i], BLOCK,
					      i * BLOCK);
		if (err == -EINVAL && journal->direct) {
			err = direct_drop(journal);
			if (!err)
				err = petal_journal_file_read(journal->fd,
							      &copies[i], BLOCK,
							      i * BLOCK);
		}
		if (err && err != -EIO)
			return err;
		if (err)
			memset(&copies[i], 0, BLOCK);
	}
	return 0;
}

static int file_identify(struct petal_journal *journal,
			 const struct petal_journal_options *options)
{
	const struct superblock *good;
	struct superblock *copies =
		petal_journal_pages_alloc(SUPERBLOCK_COPIES * BLOCK);
	struct stat status;
	int err;

	if (!copies)
		return -ENOMEM;
	if (fstat(journal->fd, &status))
		err = -errno;
	else
		err = superblocks_read(journal, copies);
	if (!err)
		err = petal_journal_superblock_check(
			copies, options, (uint64_t)status.st_size, &good);
	if (!err) {
		memcpy(journal->uuid, good->uuid, sizeof(journal->uuid));
		journal->superblock = *good;
		err = superblock_repair(journal, copies, good);
	}
	petal_journal_pages_free(copies, SUPERBLOCK_COPIES * BLOCK);
	return err;
}

/* Each copy is flushed by itself, so that a crash tears only one. */
int petal_journal_file_mark_bases(struct petal_journal *journal)
{
	struct superblock *copy = petal_journal_pages_alloc(BLOCK);
	int err = copy ? 0 : -ENOMEM;

	if (!err)
		petal_journal_superblock_with_bases(copy, &journal->superblock);
	for (unsigned int i = 0;
	     !err && journal->superblock.version != copy->version &&
	     i < SUPERBLOCK_COPIES;
	     i++) {
		err = file_write(journal->fd, copy, BLOCK, i * BLOCK);
		if (!err && fsync(journal->fd))
			err = -errno;
	}
	petal_journal_pages_free(copy, BLOCK);
	return err;
}

int petal_journal_bases_mark(struct petal_journal *journal)
{
	return petal_journal_file_mark_bases(journal);
}

/* The mark of the last close. Releases before 0.3.0 leave its block alone. */

struct mark {
	uint8_t uuid[16];
	uint64_t sequence;
	uint32_t crc;
};

static uint32_t mark_crc(const struct mark *mark)
{
	return petal_crc32c(0, mark, offsetof(struct mark, crc));
}

void petal_journal_file_mark(struct petal_journal *journal, uint64_t sequence)
{
	struct mark *mark = petal_journal_pages_alloc(BLOCK);

	if (!mark)
		return;
	memcpy(mark->uuid, journal->uuid, sizeof(mark->uuid));
	mark->sequence = sequence;
	mark->crc = mark_crc(mark);
	/* After a failure, the older mark or none is there, and both are true. */
	if (!file_write(journal->fd, mark, BLOCK, MARK_OFFSET))
		fsync(journal->fd);
	petal_journal_pages_free(mark, BLOCK);
}

uint64_t petal_journal_file_marked(struct petal_journal *journal)
{
	struct mark *mark = petal_journal_pages_alloc(BLOCK);
	uint64_t sequence = 0;

	if (mark &&
	    !petal_journal_file_read(journal->fd, mark, BLOCK, MARK_OFFSET) &&
	    mark->crc == mark_crc(mark) &&
	    !memcmp(mark->uuid, journal->uuid, sizeof(mark->uuid)))
		sequence = mark->sequence;
	petal_journal_pages_free(mark, BLOCK);
	return sequence;
}

/* Making a new file. */

static int file_fill(struct petal_journal *journal,
		     const struct petal_journal_options *options)
{
	uint8_t *chunk = petal_journal_pages_alloc(CHUNK_BYTES);
	uint64_t length;
	int err = 0;

	if (!chunk)
		return -ENOMEM;
	for (uint64_t at = 0; !err && at < options->bytes; at += length) {
		length = min_u64(CHUNK_BYTES, options->bytes - at);
		err = file_write(journal->fd, chunk, length, at);
	}
	petal_journal_superblock_fill((struct superblock *)(void *)chunk,
				      journal->uuid, options);
	memcpy(&journal->superblock, chunk, BLOCK);
	for (unsigned int i = 0; !err && i < SUPERBLOCK_COPIES; i++)
		err = file_write(journal->fd, chunk, BLOCK, i * BLOCK);
	petal_journal_pages_free(chunk, CHUNK_BYTES);
	if (!err && fsync(journal->fd))
		err = -errno;
	return err;
}

/*
 * ext4 takes all free space before fallocate() fails, and other programs would
 * find the disk full. Some file systems do not tell their size.
 */
bool petal_journal_disk_lacks(int fd, uint64_t bytes)
{
	struct statfs disk;

	return !fstatfs(fd, &disk) && disk.f_blocks &&
	       (geteuid() ? disk.f_bavail : disk.f_bfree) *
			       (uint64_t)disk.f_frsize <
		       bytes;
}

void petal_journal_file_fill_holes(int fd)
{
	struct stat file;

	if (!fstat(fd, &file) && file.st_blocks * 512 < file.st_size &&
	    !petal_journal_disk_lacks(
		    fd, (uint64_t)(file.st_size - file.st_blocks * 512)))
		fallocate(fd, 0, 0, file.st_size);
}

/*
 * On btrfs, each write needs new blocks, so a full disk would freeze the
 * journal. Only an empty file can be told to overwrite in place.
 */
void petal_journal_file_keep_blocks(int fd)
{
	int flags = 0;

	if (!petal_journal_is_copied_on_write(fd) ||
	    ioctl(fd, FS_IOC_GETFLAGS, &flags))
		return;
	flags = (flags | FS_NOCOW_FL) & ~(FS_COMPR_FL | FS_NOCOMP_FL);
	ioctl(fd, FS_IOC_SETFLAGS, &flags);
}

static int file_reserve(struct petal_journal *journal, uint64_t bytes)
{
	/* Remove what a crash has left of an earlier try. */
	if (ftruncate(journal->fd, 0))
		return -errno;
	if (petal_journal_disk_lacks(journal->fd, bytes))
		return -ENOSPC;
	petal_journal_file_keep_blocks(journal->fd);
	if (!fallocate(journal->fd, 0, 0, (off_t)bytes))
		return 0;
	/*
	 * If the file system cannot reserve space, writing the zeros shows
	 * whether there is enough.
	 */
	return errno == EOPNOTSUPP ? 0 : -errno;
}

static int file_format(struct petal_journal *journal,
		       const struct petal_journal_options *options)
{
	int err;

	if (!journal->anew && getrandom(journal->uuid, sizeof(journal->uuid),
					0) != (ssize_t)sizeof(journal->uuid))
		return -EIO;
	err = file_reserve(journal, options->bytes);
	if (!err)
		err = file_tryout(journal);
	if (!err)
		err = file_fill(journal, options);
	return err;
}

/*
 * Beyond this limit the kernel sends a signal, and a library should not catch
 * signals.
 */
int petal_journal_file_limit_check(uint64_t bytes)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_FSIZE, &limit))
		return -errno;
	return limit.rlim_cur != RLIM_INFINITY && bytes > limit.rlim_cur
		       ? -EFBIG
		       : 0;
}

static int file_rename(struct petal_journal *journal)
{
	return renameat(journal->dir_fd, FILE_NAME_NEW, journal->dir_fd,
			FILE_NAME)
		       ? -errno
		       : 0;
}

/*
 * The directory may be new, too, and its name is durable only when its parent
 * is. A parent that this user cannot read, or that is read-only, is left alone.
 */
static void parent_flush(int dir_fd)
{
	int fd = openat(dir_fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return;
	fsync(fd);
	close(fd);
}

static int file_publish(struct petal_journal *journal)
{
	int err;

	parent_flush(journal->dir_fd);
	err = file_rename(journal);
	if (err)
		return err;
	return fsync(journal->dir_fd) ? -errno : 0;
}

static int file_create(struct petal_journal *journal,
		       const struct petal_journal_options *options)
{
	int err;

	err = file_open(journal, FILE_NAME_NEW, O_CREAT);
	if (err)
		return err;
	/*
	 * Another process made the journal while this one waited for the lock.
	 */
	if (!faccessat(journal->dir_fd, FILE_NAME, F_OK, AT_SYMLINK_NOFOLLOW)) {
		petal_journal_file_close(journal);
		return -ESTALE;
	}
	err = file_format(journal, options);
	if (!err)
		err = file_publish(journal);
	if (err) {
		unlinkat(journal->dir_fd, FILE_NAME_NEW, 0);
		return err;
	}
	journal->fresh = true;
	return 0;
}

/* Makes a file that will replace a journal. The caller has locked that one. */
static int file_create_anew(struct petal_journal *journal,
			    const struct petal_journal_options *options)
{
	int err = file_open(journal, FILE_NAME_NEW, O_CREAT);

	if (!err)
		err = file_format(journal, options);
	journal->fresh = !err;
	return err;
}

int petal_journal_file_replace(struct petal_journal *journal,
			       bool *ret_replaced)
{
	int err = file_rename(journal);

	*ret_replaced = !err;
	if (err)
		return err;
	journal->anew = false;
	return fsync(journal->dir_fd) ? -errno : 0;
}

static int file_find(struct petal_journal *journal,
		     const struct petal_journal_options *options)
{
	int err = -ESTALE;

	for (int i = 0; i < OPEN_ATTEMPTS && err == -ESTALE; i++) {
		err = file_open(journal, FILE_NAME, 0);
		if (!err)
			err = file_identify(journal, options);
		else if (err == -ENOENT)
			err = file_create(journal, options);
	}
	/* A crash may have left a file that should have replaced this one. */
	if (!err && !journal->fresh)
		unlinkat(journal->dir_fd, FILE_NAME_NEW, 0);
	return err == -ESTALE ? -EBUSY : err;
}

static bool file_in_memory(int fd)
{
	struct statfs status;

	return !fstatfs(fd, &status) &&
	       (status.f_type == TMPFS_MAGIC || status.f_type == RAMFS_MAGIC);
}

int petal_journal_file_open(struct petal_journal *journal,
			    const struct petal_journal_options *options)
{
	int err = petal_journal_file_limit_check(options->bytes);

	if (!err && journal->anew)
		err = file_create_anew(journal, options);
	else if (!err)
		err = file_find(journal, options);
	if (!err && !journal->fresh) {
		petal_journal_file_fill_holes(journal->fd);
		err = file_tryout(journal);
	}
	if (!err)
		journal->memory_only = file_in_memory(journal->fd);
	return err;
}
