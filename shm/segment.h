/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_SHM_SEGMENT_H
#define PETAL_SHM_SEGMENT_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: segment - create, share and map shared memory segments
 *
 *    byte 0        128     4096       header_bytes    fixed_bytes   total_bytes
 *    +-------------+-------+----------+---------------+-------------+
 *    | header      | zero  | table of | body: rings,  | room for    |
 *    | written once|       | extents  | tables, logs  | extents     |
 *    +-------------+-------+----------+---------------+-------------+
 *                          only if it can grow        only if it can grow
 *
 * petal_segment_open() creates and maps a segment, which is a contiguous range
 * of shared memory. Another process gets the segment's descriptor by fork() or
 * SCM_RIGHTS, and maps the segment by petal_segment_attach().
 *
 * Backing:
 *  - A memfd is the default. A memfd has no path, and nobody can change its
 *    size, because the size is sealed. The kernel frees the memory of a memfd
 *    when the last descriptor and the last mapping are closed.
 *  - A file or a DAX device (/dev/daxX.Y) has a path, and keeps its bytes when
 *    all processes have ended. Files and devices cannot be sealed. So a process
 *    that attaches a file or device must trust its owner, and passes the
 *    owner's user ID to petal_segment_attach_owned().
 *
 * Always true, after petal_segment_open() or an attach function has returned a
 * segment:
 *  - At the time when the function returned, every page from byte 0 to
 *    fixed_bytes had memory.
 *  - The sizes in struct petal_segment were checked, and are a private copy,
 *    which no other process can change.
 *
 * Memory: petal_segment_open() allocates every page up to fixed_bytes, so that
 * no later access ends in SIGBUS for lack of memory.
 *
 * Growth: a segment with the option reserve_bytes can grow. The functions of
 * shm/extent.h add memory to the segment, and free it again, while processes
 * use the segment. When the segment grows, all offsets and mappings stay the
 * same. A segment that can grow cannot be write_sealed, so all its users must
 * trust each other.
 *
 * Placement: a memfd can be bound to certain NUMA nodes, or to the slow tier,
 * the nearest NUMA node without CPUs (shm/numa.h). The binding also applies to
 * memory that is added later.
 *
 * Coherence: if several machines share memory by CXL, programs may have to
 * write back and invalidate cache lines themselves (shm/cache.h). In this case,
 * the creator sets the option "coherence" to PETAL_SEGMENT_NONCOHERENT.
 *
 * Trust: a process with a writable descriptor can overwrite any byte at any
 * time, and can free single pages by fallocate(2). A freed page reads as zeros.
 * After a huge page was freed, the next access ends in SIGBUS if no other huge
 * page is free.
 *
 * If the segment is write_sealed, only the creator, and children that inherit
 * its mapping, can ever write to it. No process can free pages of a
 * write_sealed segment, or change its seals later.
 *
 * A process with a read-only descriptor of a memfd can open the memfd again for
 * writing, by /proc/PID/fd, if the process belongs to the creator's user. Only
 * the option write_sealed prevents this.
 *
 * The owner of a file or a device can overwrite its bytes at any time, and can
 * truncate a file, so that a later access may end in SIGBUS.
 *
 * Fork: the child shares the mapping, and parent and child may each close the
 * segment. The child does not own the things that its parent owns inside the
 * segment, such as the end of a ring. Before the child takes anything there for
 * itself, it must get its own identity by petal_peer_self() (shm/peer.h).
 *
 * Threads: any thread may create or attach a segment at any time. Several
 * threads may use the same struct petal_segment at the same time, unless one of
 * them calls petal_segment_close().
 *
 * Crash: if a process dies while it creates a segment in a file or device, the
 * bytes stay there, but no process can attach the unfinished segment. An
 * unfinished file must be removed before a new segment can use the same path.
 * On a device, a new segment can replace the unfinished one at once, even if
 * the option overwrite is not set.
 */

#define PETAL_SEGMENT_LAYOUT 2u
#define PETAL_SEGMENT_HEADER_BYTES UINT64_C(4096)
#define PETAL_SEGMENT_NAME_MAX 200u
#define PETAL_SEGMENT_GENERATION_BYTES 16u
#define PETAL_SEGMENT_EXTENT_BYTES (UINT64_C(2) << 20)
#define PETAL_SEGMENT_EXTENTS_MAX UINT64_C(65536)
/*
 * Size of the table of extents, which follows the header: 64 bytes, and a word
 * for each extent.
 */
#define PETAL_SEGMENT_TABLE_BYTES(count) (UINT64_C(64) + UINT64_C(8) * (count))

/** enum petal_segment_huge - whether a memfd uses huge pages */
enum petal_segment_huge {
	/**
	 * @PETAL_SEGMENT_HUGE_AUTO: huge pages of 2 MiB, if the segment has at
	 *	least 2 MiB and enough huge pages are free; otherwise plain
	 *	pages. A segment that can grow always gets plain pages, because
	 *	there may be too few free huge pages when the segment grows.
	 */
	PETAL_SEGMENT_HUGE_AUTO,
	/** @PETAL_SEGMENT_HUGE_OFF: plain pages. */
	PETAL_SEGMENT_HUGE_OFF,
	/**
	 * @PETAL_SEGMENT_HUGE_REQUIRE: huge pages of 2 MiB; an error if too few
	 *	are free.
	 */
	PETAL_SEGMENT_HUGE_REQUIRE,
	/**
	 * @PETAL_SEGMENT_HUGE_REQUIRE_1G: huge pages of 1 GiB; an error if too
	 *	few are free.
	 */
	PETAL_SEGMENT_HUGE_REQUIRE_1G,
};

/** enum petal_segment_pages - kind of pages; stored in the header */
enum petal_segment_pages {
	/** @PETAL_SEGMENT_PAGES_PLAIN: the machine's ordinary pages. */
	PETAL_SEGMENT_PAGES_PLAIN = 1,
	/** @PETAL_SEGMENT_PAGES_HUGE_2M: reserved pages of 2 MiB. */
	PETAL_SEGMENT_PAGES_HUGE_2M = 2,
	/** @PETAL_SEGMENT_PAGES_HUGE_1G: reserved pages of 1 GiB. */
	PETAL_SEGMENT_PAGES_HUGE_1G = 3,
	/**
	 * @PETAL_SEGMENT_PAGES_DEVICE: pages of a DAX device. Each page is as
	 *	large as the device's alignment.
	 */
	PETAL_SEGMENT_PAGES_DEVICE = 4,
};

/**
 * enum petal_segment_backing - the kind of file to which the memory belongs;
 * stored in the header
 */
enum petal_segment_backing {
	/** @PETAL_SEGMENT_MEMFD: an anonymous file in memory, sealed. */
	PETAL_SEGMENT_MEMFD,
	/** @PETAL_SEGMENT_FILE: a file with a path; cannot be sealed. */
	PETAL_SEGMENT_FILE,
	/** @PETAL_SEGMENT_DAX: a device /dev/daxX.Y; cannot be sealed. */
	PETAL_SEGMENT_DAX,
};

/**
 * enum petal_segment_coherence - how other machines see a store; stored in the
 * header
 */
enum petal_segment_coherence {
	/**
	 * @PETAL_SEGMENT_COHERENT: the hardware makes stores visible to every
	 *	CPU.
	 */
	PETAL_SEGMENT_COHERENT,
	/**
	 * @PETAL_SEGMENT_NONCOHERENT: a store becomes visible when the writer
	 *	has written the cache line back and the reader has invalidated
	 *	its copy (shm/cache.h).
	 */
	PETAL_SEGMENT_NONCOHERENT,
};

/** enum petal_segment_place - NUMA placement of a memfd */
enum petal_segment_place {
	/**
	 * @PETAL_SEGMENT_PLACE_ANY: the kernel chooses the nodes, by the memory
	 *	policy of the process.
	 */
	PETAL_SEGMENT_PLACE_ANY,
	/**
	 * @PETAL_SEGMENT_PLACE_NODES: the memory lies only on the nodes in the
	 *	option @nodes.
	 */
	PETAL_SEGMENT_PLACE_NODES,
	/**
	 * @PETAL_SEGMENT_PLACE_SLOW: the memory lies on the nearest node that
	 *	has no CPUs.
	 */
	PETAL_SEGMENT_PLACE_SLOW,
};

/**
 * struct petal_segment_header - the first bytes of a segment
 * @magic: PETAL_SEGMENT_MAGIC, "PETALSEG" in memory; stored last
 * @layout: PETAL_SEGMENT_LAYOUT
 * @header_bytes: offset of the body
 * @total_bytes: size of the segment, and of its memfd or file
 * @pages: enum petal_segment_pages
 * @page_bytes: size of a page
 * @generation: random bytes, different for every segment
 * @fixed_bytes: end of the body; equals @total_bytes if the segment cannot grow
 * @extent_bytes: size of an extent, a power of two; 0: the segment cannot grow
 * @backing: enum petal_segment_backing
 * @coherence: enum petal_segment_coherence
 * @reserved: zero
 * @header_crc: CRC-32C of all bytes before this field
 */
struct petal_segment_header {
	uint64_t magic;
	uint32_t layout;
	uint32_t header_bytes;
	uint64_t total_bytes;
	uint32_t pages;
	uint32_t page_bytes;
	uint8_t generation[PETAL_SEGMENT_GENERATION_BYTES];
	uint64_t fixed_bytes;
	uint64_t extent_bytes;
	uint32_t backing;
	uint32_t coherence;
	uint32_t reserved[13];
	uint32_t header_crc;
};

#define PETAL_SEGMENT_MAGIC UINT64_C(0x4745534c41544550)

static_assert(offsetof(struct petal_segment_header, magic) == 0, "layout");
static_assert(offsetof(struct petal_segment_header, layout) == 8, "layout");
static_assert(offsetof(struct petal_segment_header, header_bytes) == 12,
	      "layout");
static_assert(offsetof(struct petal_segment_header, total_bytes) == 16,
	      "layout");
static_assert(offsetof(struct petal_segment_header, pages) == 24, "layout");
static_assert(offsetof(struct petal_segment_header, page_bytes) == 28,
	      "layout");
static_assert(offsetof(struct petal_segment_header, generation) == 32,
	      "layout");
static_assert(offsetof(struct petal_segment_header, fixed_bytes) == 48,
	      "layout");
static_assert(offsetof(struct petal_segment_header, extent_bytes) == 56,
	      "layout");
static_assert(offsetof(struct petal_segment_header, backing) == 64, "layout");
static_assert(offsetof(struct petal_segment_header, coherence) == 68, "layout");
static_assert(offsetof(struct petal_segment_header, reserved) == 72, "layout");
static_assert(offsetof(struct petal_segment_header, header_crc) == 124,
	      "layout");
static_assert(sizeof(struct petal_segment_header) == 128, "layout");

/**
 * struct petal_segment_options - the segment to create; zero means the default
 * @name: required, 1 to PETAL_SEGMENT_NAME_MAX bytes. /proc/PID/maps shows a
 *	memfd as "memfd:NAME". Several segments may have the same name, because
 *	no process opens a segment by this name.
 * @body_bytes: required, size of the body. petal_segment_open() adds the size
 *	of the header, and rounds the sum up to whole pages.
 * @huge: whether a memfd uses huge pages
 * @write_sealed: only for a memfd: whether to seal the segment against writing.
 *	Then only the creator can write to it, by the mapping that it gets from
 *	petal_segment_open().
 * @backing: memfd, file or device
 * @path: path of the device, or of the file to create; NULL for a memfd. The
 *	file must not exist yet.
 * @overwrite: only for a device: whether to overwrite a segment that the device
 *	already contains
 * @coherence: whether programs must write back and invalidate cache lines
 * @place: NUMA placement of a memfd
 * @nodes: for PETAL_SEGMENT_PLACE_NODES: a set in which bit n stands for node
 *	n; otherwise 0
 * @reserve_bytes: largest total size of the body and the extents; 0 or
 *	@body_bytes: the segment cannot grow
 * @extent_bytes: size of an extent, the unit in which the segment grows: a
 *	power of two, and a multiple of the page size; 0:
 *	PETAL_SEGMENT_EXTENT_BYTES, or one page if a page is larger
 */
struct petal_segment_options {
	const char *name;
	uint64_t body_bytes;
	enum petal_segment_huge huge;
	bool write_sealed;
	enum petal_segment_backing backing;
	const char *path;
	bool overwrite;
	enum petal_segment_coherence coherence;
	enum petal_segment_place place;
	uint64_t nodes;
	uint64_t reserve_bytes;
	uint64_t extent_bytes;
};

/**
 * struct petal_segment - one mapping of a segment, private to the process
 * @base: address of the header
 * @total_bytes: size of the mapping
 * @fd: descriptor of the memfd, file or device, close-on-exec. The caller may
 *	send @fd to other processes, but must not close @fd.
 * @pages: kind of pages
 * @writable: whether this mapping is writable; otherwise a store to the body
 *	ends in SIGSEGV
 * @generation: random bytes, different for every segment
 * @backing: source of the memory
 * @coherence: whether programs must write back and invalidate cache lines
 * @header_bytes: offset of the body
 * @fixed_bytes: end of the body
 * @extent_bytes: size of an extent; 0: the segment cannot grow
 *
 * The caller must not change these fields. If the struct is zeroed, the segment
 * counts as closed.
 */
struct petal_segment {
	void *base;
	uint64_t total_bytes;
	int fd;
	enum petal_segment_pages pages;
	bool writable;
	uint8_t generation[PETAL_SEGMENT_GENERATION_BYTES];
	enum petal_segment_backing backing;
	enum petal_segment_coherence coherence;
	uint64_t header_bytes;
	uint64_t fixed_bytes;
	uint64_t extent_bytes;
};

/**
 * petal_segment_room() - estimate whether there is memory for a segment
 * @bytes: size of the segment
 *
 * The function compares the size with the free memory of the machine, with
 * the limits of this process's control groups, and with its RLIMIT_AS.
 *
 * Return: 0: there is probably enough memory, in plain pages or in huge pages
 * of 2 MiB; -ENOMEM: there is not.
 */
int petal_segment_room(uint64_t bytes);

/**
 * petal_segment_room_bytes() - the largest size that petal_segment_room() allows
 *
 * Return: bytes; UINT64_MAX if the kernel does not tell.
 */
uint64_t petal_segment_room_bytes(void);

/**
 * petal_segment_confine() - choose the NUMA nodes for this process's further memfds
 * @nodes: a set of nodes (shm/numa.h); 0: any node
 *
 * The choice applies to each memfd that is opened with PETAL_SEGMENT_PLACE_ANY, also to pages
 * that another process touches first. petal_segment_room() then counts only the memory of these
 * nodes. Call the function before other threads use segments. Since 0.3.0.
 *
 * Return: 0.
 * -ENODEV: a node of the set does not exist, or has no memory.
 * -ENOSYS: the kernel has no NUMA support.
 * Other errors come from mbind(2), such as -EINVAL if this process's cpuset lacks the nodes.
 */
int petal_segment_confine(uint64_t nodes);

/** petal_segment_confined() - the set of petal_segment_confine(); 0: any node */
uint64_t petal_segment_confined(void);

/**
 * petal_segment_open() - create a segment and map it for writing
 * @options: the segment to create
 * @ret_segment: the segment; its body is zeroed
 *
 * After an error, the call leaves no new file and no open descriptor behind,
 * and has not changed a device.
 *
 * Return: 0.
 * -EINVAL: a required option is missing, an option has an unknown value, or two
 * options exclude each other. Only a memfd can have huge pages, be bound to
 * NUMA nodes, or be write_sealed. A device cannot grow, and a write_sealed
 * segment cannot grow.
 * -ENAMETOOLONG: @name is too long.
 * -EFBIG: the segment would be larger than a file can be, or would have more
 * than PETAL_SEGMENT_EXTENTS_MAX extents.
 * -ENOMEM: the machine, the control group or the NUMA nodes have not enough
 * free memory.
 * -PETAL_EHUGEPAGES: huge pages are required, and too few are free.
 * -ENODEV: a NUMA node does not exist, or this machine has no slow tier.
 * -ENXIO: the device does not exist.
 * -EMEDIUMTYPE: @path is not a DAX device.
 * -ENOSPC: the device or the file system is too small.
 * -EEXIST: the file exists already, or the device contains a segment and
 * overwrite is not set.
 * -EOPNOTSUPP: the file system cannot allocate the pages of a file in advance;
 * or the option coherence is PETAL_SEGMENT_NONCOHERENT, and this CPU cannot
 * write back cache lines.
 * Other errors come from the kernel.
 */
int petal_segment_open(const struct petal_segment_options *options,
		       struct petal_segment *ret_segment);

/**
 * petal_segment_attach() - map a segment whose memfd another process has sent
 * @fd: the memfd. The call duplicates @fd, so the caller must close its own
 *	descriptor.
 * @writable: whether to map the segment for writing
 *
 * The memfd may come from an untrusted process. The call checks the segment
 * before it maps anything, and never makes the kernel allocate memory for the
 * segment.
 *
 * Return: 0.
 * -EBADF: @fd is not open for reading.
 * -EINVAL: @fd is not a segment, because the magic is missing, or @fd is not a
 * file.
 * -EPERM: the size of @fd is not sealed. The size of a file or a device is
 * never sealed, so use petal_segment_attach_owned() for them.
 * -PETAL_EVERSION: this build does not know the layout version of the segment.
 * -PETAL_ECORRUPT: the CRC of the header is wrong, or reserved bytes are not
 * zero.
 * -PETAL_EGEOMETRY: the sizes in the header contradict each other or the size
 * of the file, for example after a truncation.
 * -ENODATA: pages of the body have no memory, because they were never allocated
 * or were freed.
 * -EROFS: @writable is true, but the segment is write_sealed.
 * -EACCES: @writable is true, but @fd is open only for reading.
 * -ENOMEM: this process has no address space or memory left.
 * -EMFILE: this process has no descriptor left.
 */
int petal_segment_attach(int fd, bool writable,
			 struct petal_segment *ret_segment);

/**
 * petal_segment_attach_first() - map a segment, but only its first pages at once
 * @bytes: how much of the segment needs no page faults later
 *
 * The time of petal_segment_attach() grows with the segment's size. The time of
 * this call does not, and the first access to each later page is a page fault.
 * Since 0.3.0.
 *
 * Return: as petal_segment_attach().
 */
int petal_segment_attach_first(int fd, bool writable, uint64_t bytes,
			       struct petal_segment *ret_segment);

/**
 * petal_segment_clear() - set bytes to 0, and give their whole pages back to the kernel
 * @at: an address in an extent of the segment
 *
 * The next access to such a page allocates it again. No device may have pinned the pages.
 * Since 0.3.0.
 */
void petal_segment_clear(const struct petal_segment *segment, void *at,
			 uint64_t bytes);

/**
 * petal_segment_attach_owned() - map the segment of a trusted owner
 * @fd: the file, device or memfd. The call duplicates @fd, so the caller must
 *	close its own descriptor.
 * @writable: whether to map the segment for writing
 * @owner_uid: ID of the user that must own the file or device. The caller must
 *	trust this user, who could truncate the file at any time.
 *
 * The call makes the same checks as petal_segment_attach(), and also checks the
 * owner.
 *
 * Return: as petal_segment_attach(), except -EPERM.
 * -PETAL_EAUTH: another user owns the file or device, or its mode allows the
 * group or others to write.
 */
int petal_segment_attach_owned(int fd, bool writable, uint32_t owner_uid,
			       struct petal_segment *ret_segment);

/**
 * petal_segment_attach_path() - map the segment in a file or device
 * @path: path of the file or device. The path must not be a symbolic link.
 * @writable: whether to map the segment for writing
 * @owner_uid: as for petal_segment_attach_owned()
 *
 * Return: as petal_segment_attach(), except -EPERM.
 * -PETAL_EAUTH: another user owns the file or device, or its mode allows the
 * group or others to write.
 * -ELOOP: @path is a symbolic link.
 * Other errors, such as -ENOENT, come from open(2).
 */
int petal_segment_attach_path(const char *path, bool writable,
			      uint32_t owner_uid,
			      struct petal_segment *ret_segment);

/**
 * petal_segment_close() - unmap a segment and close its descriptor
 * @segment: the segment; if it is already closed, the call does nothing
 *
 * The mappings of other processes stay valid.
 */
void petal_segment_close(struct petal_segment *segment);

/**
 * petal_segment_body() - address of the segment's body in this process
 *
 * Return: an address aligned to 4 KiB; read-only unless @segment->writable.
 */
void *petal_segment_body(const struct petal_segment *segment);

/**
 * petal_segment_body_bytes() - size of the body
 *
 * Return: the number of bytes. The number may be larger than the option
 * body_bytes of the creator, because the segment consists of whole pages.
 */
uint64_t petal_segment_body_bytes(const struct petal_segment *segment);

/**
 * petal_segment_pages_name() - describe the kind of pages in words
 * @pages: the field pages of a struct petal_segment
 *
 * Return: a constant string such as "huge pages of 2 MiB"; never NULL.
 */
const char *petal_segment_pages_name(enum petal_segment_pages pages);

#ifdef __cplusplus
}
#endif

#endif
