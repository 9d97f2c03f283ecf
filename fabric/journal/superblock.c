/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/journal/superblock.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "shm/crc32c.h"
#include "shm/error.h"

#define SUPERBLOCK_MAGIC UINT64_C(0x306a6c6174657010)

enum {
	BLOCK = PETAL_JOURNAL_BLOCK_BYTES,
	SUPERBLOCK_AGREE = 2,
};

static uint32_t superblock_crc(const struct superblock *superblock)
{
	return petal_crc32c(0, superblock, offsetof(struct superblock, crc));
}

void petal_journal_superblock_fill(struct superblock *superblock,
				   const uint8_t uuid[16],
				   const struct petal_journal_options *options)
{
	memset(superblock, 0, sizeof(*superblock));
	superblock->magic = SUPERBLOCK_MAGIC;
	superblock->version = PETAL_JOURNAL_VERSION;
	superblock->block_bytes = BLOCK;
	memcpy(superblock->uuid, uuid, sizeof(superblock->uuid));
	memcpy(superblock->cluster, options->cluster,
	       sizeof(superblock->cluster));
	superblock->node = options->node;
	superblock->file_bytes = options->bytes;
	superblock->area_offset = AREA_OFFSET;
	superblock->crc = superblock_crc(superblock);
}

static bool superblock_valid(const struct superblock *superblock)
{
	return superblock->magic == SUPERBLOCK_MAGIC &&
	       superblock->crc == superblock_crc(superblock);
}

void petal_journal_superblock_with_bases(struct superblock *to,
					 const struct superblock *from)
{
	*to = *from;
	to->version = SUPERBLOCK_BASES_VERSION;
	to->crc = superblock_crc(to);
}

/*
 * Finds a copy with SUPERBLOCK_BASES_VERSION that a copy of the version before confirms.
 * A crash has then interrupted the change of the version.
 */
static const struct superblock *changed_find(const struct superblock *copies)
{
	struct superblock changed;

	for (unsigned int i = 0; i < SUPERBLOCK_COPIES; i++) {
		if (!superblock_valid(&copies[i]) ||
		    copies[i].version != PETAL_JOURNAL_VERSION)
			continue;
		petal_journal_superblock_with_bases(&changed, &copies[i]);
		for (unsigned int n = 0; n < SUPERBLOCK_COPIES; n++) {
			if (!memcmp(&copies[n], &changed, sizeof(changed)))
				return &copies[n];
		}
	}
	return NULL;
}

static unsigned int copies_like(const struct superblock *copies,
				const struct superblock *like)
{
	unsigned int count = 0;

	for (unsigned int i = 0; i < SUPERBLOCK_COPIES; i++)
		count += !memcmp(&copies[i], like, sizeof(*like));
	return count;
}

/*
 * Finds the superblock that at least two copies agree on. With two against two,
 * nobody can say which one is right.
 */
static int superblock_elect(const struct superblock *copies,
			    const struct superblock **ret_elected)
{
	const struct superblock *elected = NULL;

	*ret_elected = changed_find(copies);
	if (*ret_elected)
		return 0;
	for (unsigned int i = 0; i < SUPERBLOCK_COPIES; i++) {
		if (!superblock_valid(&copies[i]) ||
		    copies_like(copies, &copies[i]) < SUPERBLOCK_AGREE)
			continue;
		if (elected && memcmp(elected, &copies[i], sizeof(*elected)))
			return -PETAL_ECORRUPT;
		elected = &copies[i];
	}
	if (!elected)
		return -PETAL_ECORRUPT;
	*ret_elected = elected;
	return 0;
}

static int superblock_check(const struct superblock *superblock,
			    const struct petal_journal_options *options,
			    uint64_t file_bytes)
{
	if (superblock->version != PETAL_JOURNAL_VERSION &&
	    superblock->version != SUPERBLOCK_BASES_VERSION)
		return -PETAL_EVERSION;
	if (memcmp(superblock->cluster, options->cluster,
		   sizeof(superblock->cluster)) ||
	    superblock->node != options->node)
		return -PETAL_EAUTH;
	if (superblock->block_bytes != BLOCK ||
	    superblock->area_offset != AREA_OFFSET ||
	    superblock->file_bytes != file_bytes)
		return -PETAL_ECORRUPT;
	return superblock->file_bytes == options->bytes ? 0 : -PETAL_EGEOMETRY;
}

int petal_journal_superblock_check(const struct superblock *copies,
				   const struct petal_journal_options *options,
				   uint64_t file_bytes,
				   const struct superblock **ret_good)
{
	int err = superblock_elect(copies, ret_good);

	return err ? err : superblock_check(*ret_good, options, file_bytes);
}

/* A copy that cannot be read has zeros. Returns the file's size, or an error. */
static int64_t copies_read(const char *dir, struct superblock *copies)
{
	char path[PATH_MAX + 16];
	struct stat file;
	int fd, err = 0;

	memset(copies, 0, SUPERBLOCK_COPIES * sizeof(*copies));
	snprintf(path, sizeof(path), "%s/journal.0", dir);
	fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
	if (fd < 0)
		return -errno;
	if (fstat(fd, &file))
		err = -errno;
	for (unsigned int i = 0; i < SUPERBLOCK_COPIES; i++) {
		if (pread(fd, &copies[i], BLOCK, (off_t)i * BLOCK) != BLOCK)
			memset(&copies[i], 0, BLOCK);
	}
	close(fd);
	return err ? err : file.st_size;
}

int petal_journal_superblock_look(const struct petal_journal_options *options)
{
	struct superblock copies[SUPERBLOCK_COPIES];
	const struct superblock *good;
	int64_t bytes = copies_read(options->dir, copies);

	if (bytes < 0)
		return (int)bytes;
	return petal_journal_superblock_check(copies, options, (uint64_t)bytes,
					      &good);
}

int64_t petal_journal_node(const char *dir)
{
	struct superblock copies[SUPERBLOCK_COPIES];
	const struct superblock *good;
	int64_t err = copies_read(dir, copies);

	if (err >= 0)
		err = superblock_elect(copies, &good);
	return err < 0 ? err : (int64_t)good->node;
}

/* The file system says so from Linux 6.1 on. */
int petal_journal_may_be_direct(int fd)
{
#ifdef STATX_DIOALIGN
	struct statx status;

	if (!statx(fd, "", AT_EMPTY_PATH, STATX_DIOALIGN, &status) &&
	    status.stx_mask & STATX_DIOALIGN)
		return status.stx_dio_offset_align &&
		       status.stx_dio_offset_align <= BLOCK &&
		       status.stx_dio_mem_align <= BLOCK;
#endif
	(void)fd;
	return -ENODATA;
}

bool petal_journal_is_copied_on_write(int fd)
{
	struct statfs system;
	int flags = 0;

	return !fstatfs(fd, &system) && system.f_type == BTRFS_SUPER_MAGIC &&
	       !ioctl(fd, FS_IOC_GETFLAGS, &flags) && !(flags & FS_NOCOW_FL);
}
