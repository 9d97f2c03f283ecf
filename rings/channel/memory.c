/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The memory of a channel. An owner allocates each page of its area before any program uses the
 * page, so that a lack of memory is an error, and never SIGBUS. No mapping ends before the channel
 * is closed, because the program may still have a message in it.
 */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "shm/dax.h"
#include "shm/kernel/calls.h"
#include "shm/numa.h"
#include "shm/segment.h"
#include "shm/segment_check.h"
#include "shm/text.h"

/* The headers of Debian 12 lack this number. */
#ifndef MADV_COLLAPSE
#define MADV_COLLAPSE 25
#endif

#define OFFSET_MAX (UINT64_C(1) << 56)
/* Asking for the free memory takes longer than allocating a few pages. */
#define CHECKED_BYTES (UINT64_C(1) << 20)
/* The kernel refuses a collapse while it moves one of the pages. */
#define COLLAPSE_TRIES 16

struct channel_mapping {
	struct channel_mapping *next;
	void *base;
	uint64_t bytes;
};

/* The first bytes of a device. "PETALCHN" in memory: */
#define DEVICE_MAGIC UINT64_C(0x4e48434c41544550)
struct device_head {
	struct petal_u64 magic;
	struct petal_u64 id;
	char path[2048];
};

static uint64_t plain_page_bytes(void)
{
	return (uint64_t)sysconf(_SC_PAGESIZE);
}

/* ---- mappings ---- */

static int map(struct petal_channel *channel, int fd, uint64_t offset,
	       uint64_t bytes, uint64_t align, uint8_t **ret_base)
{
	int protection = PROT_READ |
			 (channel->mode == CHANNEL_LOOKER ? 0 : PROT_WRITE);
	struct channel_mapping *mapping = malloc(sizeof(*mapping));
	uint8_t *base;
	int err = 0;

	if (!mapping)
		return -ENOMEM;
	/*
	 * Huge pages need aligned addresses, which Linux does not choose on a tmpfs. At least one
	 * page stays free, because Valgrind 3.19 aborts at adjacent mappings of a renamed file.
	 */
	mapping->bytes = bytes + align;
	mapping->base = mmap(NULL, mapping->bytes, PROT_NONE,
			     MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1,
			     0);
	if (mapping->base == MAP_FAILED) {
		free(mapping);
		return -ENOMEM;
	}
	base = (uint8_t *)mapping->base +
	       (-(uintptr_t)mapping->base & (align - 1));
	if (mmap(base, bytes, protection,
		 MAP_SHARED | MAP_FIXED | MAP_NORESERVE, fd,
		 (off_t)offset) == MAP_FAILED) {
		/* -EAGAIN means the limit for locked memory here, and not "try again". */
		err = errno == EAGAIN ? -ENOMEM : -errno;
		munmap(mapping->base, mapping->bytes);
		free(mapping);
		return err;
	}
	mapping->next = channel->mappings;
	channel->mappings = mapping;
	*ret_base = base;
	return 0;
}

static int file_map(struct petal_channel *channel, uint64_t offset,
		    uint64_t bytes, uint64_t align, uint8_t **ret_base)
{
	int fd = channel_file_borrow(channel), err;

	if (fd < 0)
		return fd;
	err = map(channel, fd, offset, bytes, align, ret_base);
	channel_file_return(channel, fd);
	return err;
}

/* Doubles the mapping until it reaches @to, so that a growing arena needs few mappings. */
static int view_map(struct petal_channel *channel, struct channel_view *view,
		    uint64_t to)
{
	uint64_t unit = channel->page_bytes,
		 bytes = view->mapped ? view->mapped : unit;
	int err;

	if (to <= view->mapped)
		return 0;
	while (bytes < to)
		bytes *= 2;
	if (bytes > view->bytes)
		bytes = channel_round_up(view->bytes, unit);
	if (channel->pages == PETAL_CHANNEL_PAGES_DEVICE)
		err = map(channel, channel->device_fd, view->offset, bytes,
			  unit, &view->base);
	else
		err = file_map(channel, view->offset, bytes, unit, &view->base);
	if (!err && view->is_read_only &&
	    mprotect(view->base, bytes, PROT_READ))
		err = -errno;
	if (!err)
		view->mapped = bytes;
	return err;
}

void channel_memory_close(struct petal_channel *channel)
{
	while (channel->mappings) {
		struct channel_mapping *mapping = channel->mappings;

		channel->mappings = mapping->next;
		munmap(mapping->base, mapping->bytes);
		free(mapping);
	}
	channel->table = NULL;
}

/* ---- pages ---- */

/* The kernel would send SIGXFSZ. */
static int size_check(uint64_t bytes)
{
	struct rlimit limit;

	return getrlimit(RLIMIT_FSIZE, &limit) == 0 && limit.rlim_cur < bytes
		       ? -EFBIG
		       : 0;
}

static int file_allocate(const struct petal_channel *channel, uint64_t offset,
			 uint64_t bytes)
{
	if (size_check(offset + bytes))
		return -EFBIG;
	/* A signal ends the call on a tmpfs, so each call takes only a step. */
	for (uint64_t at = 0, step; at < bytes; at += step) {
		step = bytes - at < CHECKED_BYTES ? bytes - at : CHECKED_BYTES;
		if (fallocate(channel->lock_fd, 0, (off_t)(offset + at),
			      (off_t)step) == 0)
			continue;
		if (errno != EINTR)
			return -errno;
		step = 0;
	}
	return 0;
}

static int collapse(uint8_t *start, uint64_t bytes)
{
	for (int i = 0; i < COLLAPSE_TRIES; i++) {
		if (madvise(start, bytes, MADV_COLLAPSE) == 0)
			return 0;
		if (errno != EAGAIN)
			break;
	}
	return -PETAL_EHUGEPAGES;
}

/* A hugetlbfs follows the NUMA policy of the mapping, so the pages must be allocated through it. */
static int reserved_allocate(const struct petal_channel *channel,
			     uint8_t *start, uint64_t offset, uint64_t bytes)
{
	if (madvise(start, bytes, MADV_POPULATE_WRITE) == 0)
		return 0;
	/* Linux knows this advice since 5.14. */
	if (errno == EINVAL && !channel->nodes &&
	    file_allocate(channel, offset, bytes) == 0)
		return 0;
	return -PETAL_EHUGEPAGES;
}

/* The part of a range that needs new memory. A killed owner leaves its pages behind. */
static uint64_t missing_bytes(const struct petal_channel *channel,
			      uint64_t offset, uint64_t bytes)
{
	off_t hole = lseek(channel->lock_fd, (off_t)offset, SEEK_HOLE);
	uint64_t present = hole < 0 ? 0 : (uint64_t)hole - offset;

	return present < bytes ? bytes - present : 0;
}

static int pages_allocate(struct petal_channel *channel, uint8_t *start,
			  uint64_t offset, uint64_t bytes)
{
	int err = channel->nodes ? petal_numa_bind(start, bytes, channel->nodes)
				 : 0;

	if (err)
		return err;
	if (channel->pages == PETAL_CHANNEL_PAGES_RESERVED)
		return reserved_allocate(channel, start, offset, bytes);
	if (channel->pages != PETAL_CHANNEL_PAGES_DEVICE) {
		if (bytes >= CHECKED_BYTES)
			err = segment_memory_check(
				channel->nodes,
				missing_bytes(channel, offset, bytes));
		if (!err)
			err = file_allocate(channel, offset, bytes);
		if (err)
			return err;
	}
	/* Without this, the first accesses only take longer. */
	madvise(start, bytes, MADV_POPULATE_WRITE);
	return channel->pages == PETAL_CHANNEL_PAGES_TRANSPARENT
		       ? collapse(start, bytes)
		       : 0;
}

static void pages_free(struct petal_channel *channel, uint64_t offset,
		       uint64_t bytes)
{
	if (channel->pages != PETAL_CHANNEL_PAGES_DEVICE)
		fallocate(channel->lock_fd,
			  FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
			  (off_t)offset, (off_t)bytes);
}

int channel_view_allocate(struct petal_channel *channel,
			  struct channel_view *view, uint64_t from, uint64_t to)
{
	int err = view_map(channel, view, to);

	from = channel_round_up(from, channel->page_bytes);
	to = channel_round_up(to, channel->page_bytes);
	if (!err && from < to) {
		err = pages_allocate(channel, view->base + from,
				     view->offset + from, to - from);
		if (err)
			pages_free(channel, view->offset + from, to - from);
	}
	if (!err)
		view->ready = to < view->bytes ? to : view->bytes;
	return err;
}

void channel_view_trim(struct petal_channel *channel, struct channel_view *view,
		       uint64_t from)
{
	pages_free(channel, view->offset + from,
		   channel_round_up(view->bytes, channel->page_bytes) - from);
	view->ready = from;
}

/* An access behind the end of a file or a device would end in SIGBUS. */
static int range_check(const struct petal_channel *channel,
		       const struct channel_view *view, uint64_t to)
{
	uint64_t end = channel->device_bytes;
	struct stat status;

	if (channel->pages != PETAL_CHANNEL_PAGES_DEVICE) {
		if (fstat(channel->lock_fd, &status))
			return -errno;
		end = (uint64_t)status.st_size;
	}
	if (view->offset % channel->page_bytes || view->offset > OFFSET_MAX ||
	    to > view->bytes || view->offset + to > end)
		return -PETAL_ECORRUPT;
	return 0;
}

int channel_view_reach(struct petal_channel *channel, struct channel_view *view,
		       uint64_t from, uint64_t to)
{
	uint64_t unit = channel->page_bytes, bytes;
	int err;

	if (to <= view->ready)
		return 0;
	err = range_check(channel, view, to);
	if (!err)
		err = view_map(channel, view, to);
	if (err)
		return err;
	from = (from > view->ready ? from : view->ready) & ~(unit - 1);
	bytes = channel_round_up(to, unit) - from;
	if (madvise(view->base + from, bytes, MADV_POPULATE_READ) &&
	    errno == EFAULT)
		return -PETAL_ECORRUPT;
	/* The pages are huge already. Some kernels map them as such only after this call. */
	if (channel->pages == PETAL_CHANNEL_PAGES_TRANSPARENT)
		collapse(view->base + from, bytes);
	view->ready = to;
	return 0;
}

int channel_area_reserve(struct petal_channel *channel, uint64_t bytes,
			 struct channel_view *ret_view)
{
	struct petal_u64 *end = &channel_shared(channel)->areas_end;
	uint64_t limit = channel->pages == PETAL_CHANNEL_PAGES_DEVICE
				 ? channel->device_bytes
				 : OFFSET_MAX;
	uint64_t span = channel_round_up(bytes, channel->page_bytes);
	uint64_t offset = petal_load(end, PETAL_RELAXED);

	if (offset > limit || span > limit - offset)
		return -ENOSPC;
	offset = petal_add(end, span, PETAL_RELAXED);
	if (offset > limit || span > limit - offset)
		return -ENOSPC;
	if (offset == 0 || offset % channel->page_bytes)
		return -PETAL_ECORRUPT;
	*ret_view = (struct channel_view){ .offset = offset, .bytes = bytes };
	return 0;
}

int channel_file_fetch(const struct petal_channel *channel, uint64_t offset,
		       void *to, uint64_t bytes)
{
	ssize_t length = offset > OFFSET_MAX ? 0
					     : pread(channel->lock_fd, to,
						     bytes, (off_t)offset);

	return length < 0                 ? -errno
	       : (uint64_t)length < bytes ? -PETAL_ECORRUPT
					  : 0;
}

int channel_area_fetch(struct petal_channel *channel, uint64_t offset, void *to,
		       uint64_t bytes)
{
	int err = 0;

	if (channel->pages != PETAL_CHANNEL_PAGES_DEVICE)
		return channel_file_fetch(channel, offset, to, bytes);
	if (offset > channel->device_bytes ||
	    bytes > channel->device_bytes - offset)
		return -PETAL_ECORRUPT;
	if (!channel->device_base)
		err = map(channel, channel->device_fd, 0, channel->device_bytes,
			  channel->page_bytes, &channel->device_base);
	if (!err)
		memcpy(to, channel->device_base + offset, bytes);
	return err;
}

/* ---- the table ---- */

/* Only a hugetlbfs gives the table other pages than plain ones. */
static uint64_t table_page_bytes(const struct petal_channel *channel)
{
	return channel->pages == PETAL_CHANNEL_PAGES_RESERVED
		       ? channel->page_bytes
		       : plain_page_bytes();
}

uint64_t channel_table_bytes(const struct petal_channel *channel)
{
	return channel_round_up(channel->kind == CHANNEL_BROADCAST
					? sizeof(struct channel_table)
					: offsetof(struct channel_table,
						   cursors),
				table_page_bytes(channel));
}

int channel_table_map(struct petal_channel *channel)
{
	uint8_t *base = NULL;
	int err = file_map(channel, 0, channel_table_bytes(channel),
			   table_page_bytes(channel), &base);

	channel->table = (void *)base;
	return err;
}

int channel_table_allocate(struct petal_channel *channel, void *start,
			   uint64_t bytes)
{
	uint64_t unit = table_page_bytes(channel);
	uint8_t *base = (uint8_t *)channel->table;
	uint64_t from = (uint64_t)((uint8_t *)start - base) & ~(unit - 1);
	uint64_t to = channel_round_up(
		(uint64_t)((uint8_t *)start - base) + bytes, unit);
	int err;

	if (channel->pages == PETAL_CHANNEL_PAGES_RESERVED)
		return reserved_allocate(channel, base + from, from, to - from);
	err = file_allocate(channel, from, to - from);
	if (!err)
		madvise(base + from, to - from, MADV_POPULATE_WRITE);
	return err;
}

int channel_table_make(struct petal_channel *channel)
{
	int err = size_check(channel_table_bytes(channel));

	if (!err &&
	    ftruncate(channel->lock_fd, (off_t)channel_table_bytes(channel)))
		err = -errno;
	if (!err)
		err = channel_table_map(channel);
	return err ? err
		   : channel_table_allocate(channel, channel->table,
					    sizeof(struct channel_shared));
}

/* ---- a device ---- */

/* The path may come from shared memory, so nothing but a DAX device is ever opened for real. */
static int device_open(struct petal_channel *channel,
		       struct device_head **ret_head)
{
	int fd = open(channel->device, O_PATH | O_CLOEXEC);
	struct petal_dax dax = { 0 };
	int err = fd < 0 ? (errno == ENOENT ? -ENXIO : -errno)
			 : petal_dax_look(fd, &dax);
	uint8_t *base = NULL;

	if (fd >= 0)
		close(fd);
	if (!err)
		err = petal_dax_open(channel->device, &channel->device_fd);
	if (!err)
		err = map(channel, channel->device_fd, 0, dax.align_bytes,
			  dax.align_bytes, &base);
	if (err) {
		channel_refuse(
			err,
			"cannot use '%s' as the DAX device of the channel '%s': %s",
			channel->device, channel->name, petal_strerror(err));
		return err;
	}
	channel->device_bytes = dax.bytes;
	channel->page_bytes = dax.align_bytes;
	*ret_head = (void *)base;
	return 0;
}

static bool device_lock(const struct petal_channel *channel, short type)
{
	struct flock lock = { .l_type = type, .l_len = 1 };

	return fcntl(channel->device_fd, F_OFD_SETLK, &lock) == 0;
}

/* Whether a channel without programs still has unread messages on the device. */
static bool device_is_kept(const struct device_head *head)
{
	char path[sizeof(head->path)];
	struct stat status;
	uint64_t id = 0;
	int fd;

	if (petal_load(&head->magic, PETAL_RELAXED) != DEVICE_MAGIC)
		return false;
	memcpy(path, head->path, sizeof(path));
	path[sizeof(path) - 1] = '\0';
	if (stat(path, &status) || !S_ISREG(status.st_mode))
		return errno == EACCES;
	fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0)
		return errno == EACCES;
	if (pread(fd, &id, sizeof(id), offsetof(struct channel_shared, id)) < 0)
		id = 0;
	close(fd);
	return id == petal_load(&head->id, PETAL_RELAXED);
}

static int device_take(struct petal_channel *channel)
{
	struct device_head *head = NULL;
	int err = device_open(channel, &head);

	if (err)
		return err;
	if (!device_lock(channel, F_WRLCK) || device_is_kept(head))
		return channel_refuse(
			-EBUSY,
			"the channel '%s' cannot have the device '%s', because "
			"the channel '%.200s' uses it",
			channel->name, channel->device, head->path);
	if (petal_load(&head->magic, PETAL_RELAXED) == PETAL_SEGMENT_MAGIC)
		return channel_refuse(
			-EBUSY,
			"the channel '%s' cannot have the device '%s', because it "
			"contains a segment",
			channel->name, channel->device);
	snprintf(head->path, sizeof(head->path), "%s", channel->path);
	petal_store(&head->id, channel->id, PETAL_RELAXED);
	petal_store(&head->magic, DEVICE_MAGIC, PETAL_RELAXED);
	device_lock(channel, F_RDLCK);
	return 0;
}

static int device_join(struct petal_channel *channel)
{
	struct device_head *head = NULL;
	int err = device_open(channel, &head);

	if (err)
		return err;
	if (channel->mode != CHANNEL_LOOKER && !device_lock(channel, F_RDLCK))
		return -EAGAIN;
	if (petal_load(&head->id, PETAL_RELAXED) != channel->id)
		return channel_refuse(
			-PETAL_ECORRUPT,
			"the device '%s' does not contain the messages of the "
			"channel '%s' any more: remove '%s'",
			channel->device, channel->name, channel->path);
	return 0;
}

/* ---- wishes ---- */

static int nodes_choose(const struct petal_channel *channel,
			const struct petal_channel_setup *setup,
			uint64_t *ret_nodes)
{
	uint64_t exist = 0;

	*ret_nodes = setup->nodes;
	if (setup->flags & PETAL_CHANNEL_SLOW_TIER &&
	    petal_numa_slow(ret_nodes))
		return channel_refuse(
			-ENODEV,
			"the channel '%s' cannot lie in a slow tier, because this "
			"machine has no NUMA node without CPUs",
			channel->name);
	if (setup->nodes && (petal_numa_nodes(&exist) || setup->nodes & ~exist))
		return channel_refuse(
			-ENODEV,
			"the channel '%s' cannot lie on NUMA node %d, because "
			"this machine has no such node with memory",
			channel->name, __builtin_ctzll(setup->nodes & ~exist));
	return 0;
}

static uint64_t transparent_page_bytes(void)
{
	char text[32];
	uint64_t bytes = 0;

	if (petal_text_read(AT_FDCWD,
			    "/sys/kernel/mm/transparent_hugepage/hpage_pmd_size",
			    text, sizeof(text)) == 0)
		bytes = strtoull(text, NULL, 10);
	return bytes ? bytes : PETAL_SEGMENT_EXTENT_BYTES;
}

int channel_memory_choose(struct petal_channel *channel,
			  const struct petal_channel_setup *setup)
{
	bool huge = setup->flags & PETAL_CHANNEL_HUGE_PAGES;
	struct statfs system;
	int err = nodes_choose(channel, setup, &channel->nodes);

	if (err)
		return err;
	if (fstatfs(channel->lock_fd, &system))
		return -errno;
	channel->page_bytes = plain_page_bytes();
	if ((uint32_t)system.f_type == HUGETLBFS_MAGIC) {
		if (setup->device)
			return channel_refuse(
				-EINVAL,
				"the channel '%s' has a device, so its folder must not be "
				"on a hugetlbfs",
				channel->name);
		channel->pages = PETAL_CHANNEL_PAGES_RESERVED;
		channel->page_bytes = (uint64_t)system.f_bsize;
	} else if (setup->device) {
		channel->pages = PETAL_CHANNEL_PAGES_DEVICE;
		strcpy(channel->device, setup->device);
		return device_take(channel);
	} else if ((huge || channel->nodes) && system.f_type != TMPFS_MAGIC) {
		return channel_refuse(
			-EOPNOTSUPP,
			"the channel '%s' cannot choose its pages or nodes: "
			"expected a folder on a tmpfs or a hugetlbfs",
			channel->path);
	} else if (huge) {
		channel->pages = PETAL_CHANNEL_PAGES_TRANSPARENT;
		channel->page_bytes = transparent_page_bytes();
	}
	return 0;
}

/* A reader needs no area, so without this try only the first writer would get the error. */
int channel_memory_try(struct petal_channel *channel)
{
	struct channel_view view;
	int err;

	if (channel->pages != PETAL_CHANNEL_PAGES_TRANSPARENT &&
	    !channel->nodes)
		return 0;
	err = channel_area_reserve(channel, channel->page_bytes, &view);
	if (!err)
		err = channel_view_allocate(channel, &view, 0, view.bytes);
	if (!err)
		channel_view_trim(channel, &view, 0);
	return err;
}

static const char *wish_missed(const struct petal_channel *channel,
			       const struct petal_channel_setup *setup,
			       uint64_t nodes)
{
	if (setup->flags & PETAL_CHANNEL_HUGE_PAGES &&
	    channel->page_bytes == plain_page_bytes())
		return "huge pages";
	if (nodes && (!channel->nodes || channel->nodes & ~nodes))
		return "these NUMA nodes";
	if (setup->device && strcmp(setup->device, channel->device) != 0)
		return "this device";
	if (channel->pages == PETAL_CHANNEL_PAGES_DEVICE &&
	    setup->arena_bytes >
		    petal_load(&channel_shared(channel)->arena_bytes,
			       PETAL_RELAXED))
		return "such large arenas";
	return NULL;
}

int channel_memory_join(struct petal_channel *channel,
			const struct petal_channel_setup *setup)
{
	const char *missed;
	uint64_t nodes;
	int err = nodes_choose(channel, setup, &nodes);

	if (err)
		return err;
	missed = wish_missed(channel, setup, nodes);
	if (missed)
		return channel_refuse(
			-PETAL_ECONFLICT,
			"the channel '%s' exists without %s: give the same wish "
			"to the program that opens it first",
			channel->name, missed);
	return channel->pages == PETAL_CHANNEL_PAGES_DEVICE
		       ? device_join(channel)
		       : 0;
}
