/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Open creates a memfd, sizes it, maps it, and lets the kernel allocate every
 * page. Then it writes the header, and seals the memfd. The order matters:
 * - A memfd of huge pages can be created and sized even if none is free. Only
 *   mmap() or the allocation fails then. So open falls back to plain pages
 *   after these two steps.
 * - The mapping comes before the seals, because F_SEAL_FUTURE_WRITE refuses
 *   every later writable mapping.
 * - The header comes before the seals, so that a sealed file always has a
 *   complete header.
 *
 * Files and devices need fewer steps. A device has its memory already, and
 * keeps its old bytes until they are cleared. Neither can be sealed, so the
 * magic is stored last.
 *
 * Attach lets segment_check.c check the descriptor before it maps anything.
 *
 * A new segment is first compared with MemAvailable, because the kernel does
 * not refuse too much memory, but kills a process. Only segments from 2 MiB on
 * use huge pages, because smaller ones would waste a part of their page.
 *
 * F_SEAL_FUTURE_WRITE is an option, because several producers may have to map a
 * ring for writing. F_SEAL_SEAL is always set, or a client could add that seal,
 * and lock out all later writers.
 */
#include "shm/segment.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <linux/memfd.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "shm/atomic.h"
#include "shm/cache.h"
#include "shm/kernel/cgroup.h"
#include "shm/dax.h"
#include "shm/error.h"
#include "shm/kernel/calls.h"
#include "shm/kernel/descriptor.h"
#include "shm/kernel/rotate.h"
#include "shm/numa.h"
#include "shm/segment_check.h"
#include "shm/text.h"

/*
 * The headers of Debian 12 lack this flag. An older kernel answers with
 * -EINVAL.
 */
#ifndef MFD_NOEXEC_SEAL
#define MFD_NOEXEC_SEAL 0x0008U
#endif

#define BODY_BYTES_MAX (INT64_MAX / 2 - SEGMENT_HUGE_1G_BYTES)
#define SEALS (F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL)

static uint64_t page_bytes(enum petal_segment_pages pages)
{
	if (pages == PETAL_SEGMENT_PAGES_HUGE_2M)
		return SEGMENT_HUGE_2M_BYTES;
	if (pages == PETAL_SEGMENT_PAGES_HUGE_1G)
		return SEGMENT_HUGE_1G_BYTES;
	return segment_page_bytes();
}

static bool pages_are_huge(enum petal_segment_pages pages)
{
	return pages == PETAL_SEGMENT_PAGES_HUGE_2M ||
	       pages == PETAL_SEGMENT_PAGES_HUGE_1G;
}

/*
 * Refuses what is plainly too much. Otherwise the kernel would kill a process,
 * and not always the one that asked for the memory. The number is an estimate
 * from before the allocation. If it is not known, the kernel decides.
 */
static uint64_t available_bytes(void)
{
	FILE *file = fopen("/proc/meminfo", "re");
	uint64_t available_kib = 0;
	char line[128];
	bool known = false;

	if (!file)
		return UINT64_MAX;
	while (!known && fgets(line, sizeof(line), file))
		known = sscanf(line, "MemAvailable: %" SCNu64,
			       &available_kib) == 1;
	fclose(file);
	return known ? available_kib * 1024 : UINT64_MAX;
}

static int nodes_suffice(uint64_t nodes, uint64_t bytes)
{
	uint64_t available;
	int outcome = petal_numa_available(nodes, &available);

	if (outcome)
		return outcome;
	return bytes > available ? -ENOMEM : 0;
}

int segment_memory_check(uint64_t nodes, uint64_t bytes)
{
	if (bytes > cgroup_memory_left(""))
		return -ENOMEM;
	if (nodes)
		return nodes_suffice(nodes, bytes);
	return bytes > available_bytes() ? -ENOMEM : 0;
}

uint64_t segment_memory_left(uint64_t nodes)
{
	uint64_t bytes, left = cgroup_memory_left("");

	if (!nodes || petal_numa_available(nodes, &bytes))
		bytes = available_bytes();
	return left < bytes ? left : bytes;
}

static uint64_t free_huge_bytes(void)
{
	char text[32];
	uint64_t pages;

	if (petal_text_read(AT_FDCWD,
			    "/sys/kernel/mm/hugepages/hugepages-2048kB/"
			    "free_hugepages",
			    text, sizeof(text)) ||
	    sscanf(text, "%" SCNu64, &pages) != 1)
		return 0;
	return pages * SEGMENT_HUGE_2M_BYTES;
}

static uint64_t confined_nodes;

int petal_segment_confine(uint64_t nodes)
{
	/* A cpuset or a seccomp filter may forbid the nodes, so try them. */
	void *page =
		mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	int outcome;

	if (page == MAP_FAILED)
		return -errno;
	outcome = nodes ? petal_numa_bind(page, 1, nodes) : 0;
	munmap(page, 1);
	if (!outcome)
		confined_nodes = nodes;
	return outcome;
}

uint64_t petal_segment_confined(void)
{
	return confined_nodes;
}

/* The count of free huge pages is that of all nodes, so a confined process cannot rely on it. */
static uint64_t usable_huge_bytes(void)
{
	return confined_nodes ? 0 : free_huge_bytes();
}

/* The address space that RLIMIT_AS leaves to this process. */
static uint64_t mappable_bytes(void)
{
	struct rlimit limit;
	uint64_t bytes;
	char text[160];

	if (getrlimit(RLIMIT_AS, &limit) || limit.rlim_cur == RLIM_INFINITY ||
	    petal_text_read(AT_FDCWD, "/proc/self/statm", text, sizeof(text)) ||
	    sscanf(text, "%" SCNu64, &bytes) != 1)
		return UINT64_MAX;
	bytes *= (uint64_t)getpagesize();
	return limit.rlim_cur > bytes ? limit.rlim_cur - bytes : 0;
}

uint64_t petal_segment_room_bytes(void)
{
	uint64_t bytes = available_bytes(), left = cgroup_memory_left("");
	uint64_t huge = usable_huge_bytes(), mappable = mappable_bytes();

	if (confined_nodes && petal_numa_available(confined_nodes, &bytes))
		bytes = 0;
	if (left < bytes)
		bytes = left;
	if (huge > bytes)
		bytes = huge;
	return mappable < bytes ? mappable : bytes;
}

int petal_segment_room(uint64_t bytes)
{
	int outcome = segment_memory_check(confined_nodes, bytes);

	if (bytes > mappable_bytes())
		return -ENOMEM;
	return outcome && usable_huge_bytes() >= bytes ? 0 : outcome;
}

/*
 * Checks the free memory for backings that need all of it at once: a memfd, and
 * a file on a tmpfs.
 */
static int check_memory(const struct petal_segment *segment, uint64_t nodes)
{
	struct statfs filesystem;

	if (pages_are_huge(segment->pages) ||
	    segment->backing == PETAL_SEGMENT_DAX)
		return 0;
	if (segment->backing == PETAL_SEGMENT_FILE &&
	    (fstatfs(segment->fd, &filesystem) ||
	     filesystem.f_type != TMPFS_MAGIC))
		return 0;
	return segment_memory_check(nodes, segment->fixed_bytes);
}

/*
 * For kernels before Linux 5.14. After fallocate(), touching a page cannot
 * fail.
 */
static int allocate_by_touch(const struct petal_segment *segment)
{
	volatile unsigned char *byte = segment->base;
	uint64_t unit = page_bytes(segment->pages);

	if (fallocate(segment->fd, 0, 0, (off_t)segment->fixed_bytes))
		return -errno;
	for (uint64_t at = 0; at < segment->fixed_bytes; at += unit)
		byte[at] = 0;
	return 0;
}

/*
 * The kernel locks a process's mappings while it maps or unmaps pages. So one
 * call takes only so many bytes, and mmap() in another thread hardly waits.
 */
#define STEP_BYTES SEGMENT_HUGE_2M_BYTES

/* As madvise() for the first @bytes of the segment, step by step. */
static int advise(const struct petal_segment *segment, uint64_t bytes,
		  int advice)
{
	uint64_t unit = page_bytes(segment->pages);
	uint64_t step = unit > STEP_BYTES ? unit : STEP_BYTES;

	for (uint64_t at = 0; at < bytes; at += step) {
		if (madvise((unsigned char *)segment->base + at,
			    bytes - at < step ? bytes - at : step, advice))
			return -1;
	}
	return 0;
}

static int allocate(const struct petal_segment *segment)
{
	/*
	 * A device has its memory already. The pages of a file should not
	 * become dirty, so the call allocates only its blocks.
	 */
	if (segment->backing == PETAL_SEGMENT_DAX)
		return 0;
	if (segment->backing == PETAL_SEGMENT_FILE)
		return fallocate(segment->fd, 0, 0, (off_t)segment->fixed_bytes)
			       ? -errno
			       : 0;
	if (advise(segment, segment->fixed_bytes, MADV_POPULATE_WRITE) == 0)
		return 0;
	/*
	 * EFAULT means that no page was free. An access would have ended in
	 * SIGBUS.
	 */
	if (errno == EFAULT)
		return -ENOMEM;
	return errno == EINVAL ? allocate_by_touch(segment) : -errno;
}

static int map(struct petal_segment *segment)
{
	int protection = PROT_READ | (segment->writable ? PROT_WRITE : 0);
	/* The addresses for later extents must not reserve memory yet. */
	int flags = MAP_SHARED | (segment->extent_bytes ? MAP_NORESERVE : 0);
	void *base = mmap(NULL, segment->total_bytes, protection, flags,
			  segment->fd, 0);

	if (base == MAP_FAILED)
		return -errno;
	segment->base = base;
	return 0;
}

static int map_new(struct petal_segment *segment, uint64_t nodes, bool is_plain)
{
	int outcome;

	if (segment->backing != PETAL_SEGMENT_DAX &&
	    ftruncate(segment->fd, (off_t)segment->total_bytes))
		return -errno;
	outcome = map(segment);
	if (!outcome && nodes)
		outcome = petal_numa_bind(segment->base, segment->total_bytes,
					  nodes);
	if (outcome)
		return outcome;
	/*
	 * This is only advice, and kernels ignore it by default for shared
	 * memory. A file does not get it, because a huge page becomes dirty as
	 * a whole. Then extents beside it would get blocks although nobody has
	 * added them.
	 */
	if (segment->backing == PETAL_SEGMENT_MEMFD &&
	    segment->pages == PETAL_SEGMENT_PAGES_PLAIN &&
	    segment->total_bytes >= SEGMENT_HUGE_2M_BYTES)
		madvise(segment->base, segment->total_bytes,
			is_plain ? MADV_NOHUGEPAGE : MADV_HUGEPAGE);
	return allocate(segment);
}

static struct petal_u64 *shared_magic(const struct petal_segment *segment)
{
	return segment->base;
}

/*
 * Zeroes a device, which still has its old contents. The magic is cleared
 * first, and format() stores the new one last. So if this process dies in
 * between, there is no segment.
 */
static int clear_device(const struct petal_segment *segment, bool overwrite)
{
	petal_cache_invalidate(segment->base, PETAL_CACHE_LINE_BYTES);
	if (!overwrite && petal_load(shared_magic(segment), PETAL_RELAXED) ==
				  PETAL_SEGMENT_MAGIC)
		return -EEXIST;
	petal_store(shared_magic(segment), 0, PETAL_RELAXED);
	petal_cache_writeback(segment->base, PETAL_CACHE_LINE_BYTES);
	petal_cache_fence();
	memset((unsigned char *)segment->base + sizeof(uint64_t), 0,
	       segment->total_bytes - sizeof(uint64_t));
	petal_cache_writeback(segment->base, segment->total_bytes);
	petal_cache_fence();
	return 0;
}

static void write_header(const struct petal_segment *segment,
			 const struct petal_segment_header *header)
{
	const size_t magic = sizeof(header->magic);

	memcpy((unsigned char *)segment->base + magic,
	       (const unsigned char *)header + magic, sizeof(*header) - magic);
	if (segment->coherence == PETAL_SEGMENT_NONCOHERENT) {
		petal_cache_writeback(segment->base, sizeof(*header));
		petal_cache_fence();
	}
	/*
	 * [MADE] Release: a process that finds the magic also finds the rest of
	 * the header.
	 */
	petal_store(shared_magic(segment), header->magic, PETAL_RELEASE(MADE));
	if (segment->coherence == PETAL_SEGMENT_NONCOHERENT) {
		petal_cache_writeback(segment->base, sizeof(*header));
		petal_cache_fence();
	}
}

static int format(struct petal_segment *segment, uint64_t unit)
{
	struct petal_segment_header header = {
		.magic = PETAL_SEGMENT_MAGIC,
		.layout = PETAL_SEGMENT_LAYOUT,
		.header_bytes = (uint32_t)segment->header_bytes,
		.total_bytes = segment->total_bytes,
		.pages = segment->pages,
		.page_bytes = (uint32_t)unit,
		.fixed_bytes = segment->fixed_bytes,
		.extent_bytes = segment->extent_bytes,
		.backing = segment->backing,
		.coherence = segment->coherence,
	};

	/* getrandom(2) returns 16 bytes completely, or not at all. */
	if (getrandom(header.generation, sizeof(header.generation), 0) < 0)
		return -errno;
	memcpy(segment->generation, header.generation,
	       sizeof(segment->generation));
	header.header_crc = segment_header_crc(&header);
	write_header(segment, &header);
	return 0;
}

static int seal(const struct petal_segment *segment, bool write_sealed)
{
	if (segment->backing == PETAL_SEGMENT_DAX)
		return 0;
	if (fchmod(segment->fd, write_sealed ? 0400 : 0600))
		return -errno;
	if (segment->backing == PETAL_SEGMENT_FILE)
		return 0;
	if (fcntl(segment->fd, F_ADD_SEALS,
		  SEALS | (write_sealed ? F_SEAL_FUTURE_WRITE : 0)))
		return -errno;
	return 0;
}

static int make(struct petal_segment *segment,
		const struct petal_segment_options *options, uint64_t nodes,
		uint64_t unit)
{
	int outcome = check_memory(segment, nodes);

	if (!outcome)
		outcome = map_new(segment, nodes,
				  segment->extent_bytes != 0 &&
					  options->huge ==
						  PETAL_SEGMENT_HUGE_OFF);
	if (!outcome && segment->backing == PETAL_SEGMENT_DAX)
		outcome = clear_device(segment, options->overwrite);
	if (!outcome)
		outcome = format(segment, unit);
	if (!outcome)
		outcome = seal(segment, options->write_sealed);
	return outcome;
}

static int memfd_open(const char *name, enum petal_segment_pages pages)
{
	unsigned flags = MFD_CLOEXEC | MFD_ALLOW_SEALING;
	int fd;

	if (pages == PETAL_SEGMENT_PAGES_HUGE_2M)
		flags |= MFD_HUGETLB | MFD_HUGE_2MB;
	if (pages == PETAL_SEGMENT_PAGES_HUGE_1G)
		flags |= MFD_HUGETLB | MFD_HUGE_1GB;
	fd = memfd_create(name, flags | MFD_NOEXEC_SEAL);
	if (fd < 0 && errno == EINVAL)
		fd = memfd_create(name, flags);
	return petal_descriptor_raise(fd);
}

static int file_open(const char *path)
{
	return petal_descriptor_raise(
		open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW,
		     0600));
}

/*
 * Computes all sizes, in whole pages. The options were checked, so that no sum
 * needs more than 63 bits.
 */
static int plan(const struct petal_segment_options *options, uint64_t unit,
		struct petal_segment *segment)
{
	uint64_t extent_bytes = 0;
	uint64_t extents = 0;

	if (options->reserve_bytes > options->body_bytes) {
		extent_bytes = options->extent_bytes;
		if (extent_bytes == 0)
			extent_bytes = PETAL_SEGMENT_EXTENT_BYTES;
		if (options->extent_bytes == 0 && extent_bytes < unit)
			extent_bytes = unit;
		if (extent_bytes % unit)
			return -EINVAL;
		extents = (options->reserve_bytes - options->body_bytes - 1) /
				  extent_bytes +
			  1;
	}
	if (extents > PETAL_SEGMENT_EXTENTS_MAX)
		return -EFBIG;
	segment->header_bytes = segment_header_bytes(extents);
	segment->fixed_bytes = segment_round_up(
		segment->header_bytes + options->body_bytes, unit);
	segment->extent_bytes = extent_bytes;
	segment->total_bytes = segment->fixed_bytes + extents * extent_bytes;
	return 0;
}

static void unmake(struct petal_segment *segment)
{
	if (segment->base)
		munmap(segment->base, segment->total_bytes);
	close(segment->fd);
}

static int open_memfd(const struct petal_segment_options *options,
		      enum petal_segment_pages pages, uint64_t nodes,
		      struct petal_segment *ret_segment)
{
	struct petal_segment segment = {
		.pages = pages,
		.writable = true,
		.coherence = options->coherence,
	};
	uint64_t unit = page_bytes(pages);
	int outcome = plan(options, unit, &segment);

	if (outcome)
		return outcome;
	segment.fd = memfd_open(options->name, pages);
	if (segment.fd < 0)
		return segment.fd;
	outcome = make(&segment, options, nodes, unit);
	if (outcome)
		unmake(&segment);
	else
		*ret_segment = segment;
	return outcome;
}

static int open_file(const struct petal_segment_options *options,
		     struct petal_segment *ret_segment)
{
	struct petal_segment segment = {
		.pages = PETAL_SEGMENT_PAGES_PLAIN,
		.writable = true,
		.backing = PETAL_SEGMENT_FILE,
		.coherence = options->coherence,
	};
	uint64_t unit = segment_page_bytes();
	int outcome = plan(options, unit, &segment);

	if (outcome)
		return outcome;
	segment.fd = file_open(options->path);
	if (segment.fd < 0)
		return segment.fd;
	outcome = make(&segment, options, 0, unit);
	if (outcome) {
		unlink(options->path);
		unmake(&segment);
		return outcome;
	}
	*ret_segment = segment;
	return 0;
}

static int open_dax(const struct petal_segment_options *options,
		    struct petal_segment *ret_segment)
{
	struct petal_segment segment = {
		.pages = PETAL_SEGMENT_PAGES_DEVICE,
		.writable = true,
		.backing = PETAL_SEGMENT_DAX,
		.coherence = options->coherence,
	};
	struct petal_dax dax;
	int outcome = petal_dax_open(options->path, &segment.fd);

	if (outcome)
		return outcome;
	outcome = petal_dax_look(segment.fd, &dax);
	if (!outcome)
		outcome = plan(options, dax.align_bytes, &segment);
	if (!outcome && segment.total_bytes > dax.bytes)
		outcome = -ENOSPC;
	if (!outcome)
		outcome = make(&segment, options, 0, dax.align_bytes);
	if (outcome)
		unmake(&segment);
	else
		*ret_segment = segment;
	return outcome;
}

static bool grows(const struct petal_segment_options *options)
{
	return options->reserve_bytes > options->body_bytes;
}

static int check_growth(const struct petal_segment_options *options)
{
	uint64_t extent_bytes = options->extent_bytes;

	if (options->reserve_bytes != 0 &&
	    options->reserve_bytes < options->body_bytes)
		return -EINVAL;
	if (options->reserve_bytes > BODY_BYTES_MAX ||
	    extent_bytes > BODY_BYTES_MAX / PETAL_SEGMENT_EXTENTS_MAX)
		return -EFBIG;
	if (extent_bytes & (extent_bytes - 1))
		return -EINVAL;
	if (grows(options) &&
	    (options->write_sealed || options->backing == PETAL_SEGMENT_DAX))
		return -EINVAL;
	return 0;
}

static int check_backing(const struct petal_segment_options *options)
{
	bool named = options->backing != PETAL_SEGMENT_MEMFD;

	if (options->backing > PETAL_SEGMENT_DAX ||
	    named != (options->path != NULL))
		return -EINVAL;
	if (named &&
	    (options->write_sealed || options->huge > PETAL_SEGMENT_HUGE_OFF ||
	     options->place != PETAL_SEGMENT_PLACE_ANY))
		return -EINVAL;
	if (options->overwrite && options->backing != PETAL_SEGMENT_DAX)
		return -EINVAL;
	return 0;
}

static int check_choices(const struct petal_segment_options *options)
{
	bool by_nodes = options->place == PETAL_SEGMENT_PLACE_NODES;

	if (options->huge > PETAL_SEGMENT_HUGE_REQUIRE_1G ||
	    options->place > PETAL_SEGMENT_PLACE_SLOW ||
	    options->coherence > PETAL_SEGMENT_NONCOHERENT ||
	    by_nodes != (options->nodes != 0))
		return -EINVAL;
	if (options->coherence == PETAL_SEGMENT_NONCOHERENT)
		return petal_cache_check();
	return 0;
}

static int check_options(const struct petal_segment_options *options)
{
	int outcome;

	if (!options->name || !*options->name || options->body_bytes == 0)
		return -EINVAL;
	if (strlen(options->name) > PETAL_SEGMENT_NAME_MAX)
		return -ENAMETOOLONG;
	if (options->body_bytes > BODY_BYTES_MAX)
		return -EFBIG;
	outcome = check_choices(options);
	if (!outcome)
		outcome = check_backing(options);
	if (!outcome)
		outcome = check_growth(options);
	return outcome;
}

static int choose_nodes(const struct petal_segment_options *options,
			uint64_t *ret_nodes)
{
	uint64_t exist;
	int outcome;

	*ret_nodes = options->nodes;
	if (options->place == PETAL_SEGMENT_PLACE_ANY) {
		if (options->backing == PETAL_SEGMENT_MEMFD)
			*ret_nodes = confined_nodes;
		return 0;
	}
	if (options->place == PETAL_SEGMENT_PLACE_SLOW)
		return petal_numa_slow(ret_nodes);
	outcome = petal_numa_nodes(&exist);
	if (outcome)
		return outcome;
	return options->nodes & ~exist ? -ENODEV : 0;
}

/* From 2 MiB on, less than half of the memory in huge pages stays unused. */
static bool huge_is_worth_it(const struct petal_segment_options *options)
{
	return options->huge == PETAL_SEGMENT_HUGE_AUTO && !grows(options) &&
	       options->body_bytes + PETAL_SEGMENT_HEADER_BYTES >=
		       SEGMENT_HUGE_2M_BYTES;
}

static int open_huge(const struct petal_segment_options *options,
		     enum petal_segment_pages pages, uint64_t nodes,
		     struct petal_segment *ret_segment)
{
	int outcome = open_memfd(options, pages, nodes, ret_segment);

	/*
	 * The nodes exist, so -ENODEV means that there are no pages of this
	 * size.
	 */
	return outcome == -ENOMEM || outcome == -ENODEV ? -PETAL_EHUGEPAGES
							: outcome;
}

int petal_segment_open(const struct petal_segment_options *options,
		       struct petal_segment *ret_segment)
{
	uint64_t nodes;
	int outcome = check_options(options);

	if (!outcome)
		outcome = choose_nodes(options, &nodes);
	if (outcome)
		return outcome;
	if (options->backing == PETAL_SEGMENT_FILE)
		return open_file(options, ret_segment);
	if (options->backing == PETAL_SEGMENT_DAX)
		return open_dax(options, ret_segment);
	if (options->huge == PETAL_SEGMENT_HUGE_REQUIRE)
		return open_huge(options, PETAL_SEGMENT_PAGES_HUGE_2M, nodes,
				 ret_segment);
	if (options->huge == PETAL_SEGMENT_HUGE_REQUIRE_1G)
		return open_huge(options, PETAL_SEGMENT_PAGES_HUGE_1G, nodes,
				 ret_segment);
	if (huge_is_worth_it(options) &&
	    open_huge(options, PETAL_SEGMENT_PAGES_HUGE_2M, nodes,
		      ret_segment) == 0)
		return 0;
	/*
	 * The reason of the failure does not matter. If it concerns plain
	 * pages, too, this call reports it.
	 */
	return open_memfd(options, PETAL_SEGMENT_PAGES_PLAIN, nodes,
			  ret_segment);
}

/*
 * Touches pages, so that later first accesses cost nothing. If that fails,
 * those accesses only take longer, so there is no result.
 */
static void prefault(const struct petal_segment *segment, uint64_t bytes)
{
	if (segment->backing != PETAL_SEGMENT_MEMFD)
		return;
	advise(segment,
	       bytes < segment->fixed_bytes ? bytes : segment->fixed_bytes,
	       segment->writable ? MADV_POPULATE_WRITE : MADV_POPULATE_READ);
}

static int attach(int fd, bool writable, const uint32_t *owner_uid,
		  uint64_t mapped_bytes, struct petal_segment *ret_segment)
{
	struct petal_segment segment = { 0 };
	int outcome = segment_check(fd, writable, owner_uid, &segment);

	if (outcome)
		return outcome;
	segment.fd = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
	if (segment.fd < 0)
		return -errno;
	outcome = map(&segment);
	if (outcome) {
		close(segment.fd);
		return outcome;
	}
	prefault(&segment, mapped_bytes);
	*ret_segment = segment;
	return 0;
}

int petal_segment_attach(int fd, bool writable,
			 struct petal_segment *ret_segment)
{
	return attach(fd, writable, NULL, UINT64_MAX, ret_segment);
}

int petal_segment_attach_first(int fd, bool writable, uint64_t bytes,
			       struct petal_segment *ret_segment)
{
	return attach(fd, writable, NULL, bytes, ret_segment);
}

int petal_segment_attach_owned(int fd, bool writable, uint32_t owner_uid,
			       struct petal_segment *ret_segment)
{
	return attach(fd, writable, &owner_uid, UINT64_MAX, ret_segment);
}

int petal_segment_attach_path(const char *path, bool writable,
			      uint32_t owner_uid,
			      struct petal_segment *ret_segment)
{
	/*
	 * O_NONBLOCK, because otherwise a FIFO under this name would make
	 * open() wait.
	 */
	int fd = open(path, (writable ? O_RDWR : O_RDONLY) | O_CLOEXEC |
				    O_NOFOLLOW | O_NONBLOCK | O_NOCTTY);
	int outcome;

	if (fd < 0)
		return -errno;
	outcome = attach(fd, writable, &owner_uid, UINT64_MAX, ret_segment);
	close(fd);
	return outcome;
}

void petal_segment_close(struct petal_segment *segment)
{
	if (!segment->base)
		return;
	munmap(segment->base, segment->total_bytes);
	close(segment->fd);
	*segment = (struct petal_segment){ .fd = -1 };
}

void petal_segment_clear(const struct petal_segment *segment, void *at,
			 uint64_t bytes)
{
	uint64_t unit = page_bytes(segment->pages);
	uint64_t head = -(uintptr_t)at & (unit - 1);
	uint64_t whole = bytes > head ? (bytes - head) & ~(unit - 1) : 0;
	unsigned char *pages = (unsigned char *)at + head;

	if (whole == 0 || madvise(pages, whole, MADV_REMOVE) != 0) {
		memset(at, 0, bytes);
		return;
	}
	memset(at, 0, head);
	memset(pages + whole, 0, bytes - head - whole);
}

int petal_segment_rotate(const struct petal_segment *segment, uint64_t bytes,
			 uint64_t by)
{
	int protection = PROT_READ | (segment->writable ? PROT_WRITE : 0);
	int flags = MAP_SHARED | MAP_FIXED | MAP_NORESERVE;
	uint64_t offset = segment->total_bytes - bytes;
	unsigned char *at;

	if (by == 0)
		return 0;
	if (bytes > segment->total_bytes - segment->fixed_bytes ||
	    by >= bytes || (offset | by) % page_bytes(segment->pages) != 0)
		return -EINVAL;
	at = (unsigned char *)segment->base + offset;
	if (mmap(at + by, bytes - by, protection, flags, segment->fd,
		 (off_t)offset) == MAP_FAILED ||
	    mmap(at, by, protection, flags, segment->fd,
		 (off_t)(offset + bytes - by)) == MAP_FAILED)
		return -errno;
	return 0;
}

void *petal_segment_body(const struct petal_segment *segment)
{
	return (unsigned char *)segment->base + segment->header_bytes;
}

uint64_t petal_segment_body_bytes(const struct petal_segment *segment)
{
	return segment->fixed_bytes - segment->header_bytes;
}

const char *petal_segment_pages_name(enum petal_segment_pages pages)
{
	switch (pages) {
	case PETAL_SEGMENT_PAGES_PLAIN:
		return "plain pages";
	case PETAL_SEGMENT_PAGES_HUGE_2M:
		return "huge pages of 2 MiB";
	case PETAL_SEGMENT_PAGES_HUGE_1G:
		return "huge pages of 1 GiB";
	case PETAL_SEGMENT_PAGES_DEVICE:
		return "pages of a device";
	}
	return "unknown pages";
}
