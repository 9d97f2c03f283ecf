/* SPDX-License-Identifier: Apache-2.0 */
#include "shm/arena.h"

#include <errno.h>
#include <jemalloc/jemalloc.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#include "shm/invariant.h"

/*
 * A loan takes a free entry, and gets memory from a jemalloc arena whose
 * extents come from the range. It writes both into a private note, and
 * registers the buffer in the ledger. When a buffer returns, the ledger says
 * which entry is free. But only the private note, and never a shared word, says
 * what to free.
 *
 * This jemalloc is linked statically and hidden, so it does not replace
 * malloc() in the program. No function in this file calls malloc(). The private
 * data is mapped.
 *
 * jemalloc gets the whole address range at once, because it never accesses the
 * range. Rejected: freeing memory by its extent hooks, which miss an extent
 * that becomes free in pieces.
 *
 * The library has its own jemalloc with hidden symbols, because Debian's shared
 * one would replace the program's malloc(). Its static thread-local storage
 * forbids dlopen().
 */

/* of the range, and of each buffer above LARGE_BYTES */
#define ALIGN_BYTES 4096u
/* the largest page of any supported kernel */
#define GUARD_BYTES 65536u
#define FEED_PARTS 64u
/* the largest size class that jemalloc calls small, if its pages have 4 KiB */
#define LARGE_BYTES (UINT64_C(14) << 10)

/*
 * Settings of the library's jemalloc. It reads the first string before all
 * other settings, and the second one last, after the environment.
 * - The memory is preallocated and shared, so it must not return to the kernel.
 *   Hence freed memory does not decay. It is used again as it is, and merged
 *   when an allocation would fail.
 * - Every allocation names its arena and its cache. The automatic ones serve
 *   only jemalloc's own data.
 */
#define SETTINGS                                                     \
	"narenas:1,tcache:false,dirty_decay_ms:-1,muzzy_decay_ms:0," \
	"oversize_threshold:0,dss:disabled,retain:true,"             \
	"metadata_thp:disabled,background_thread:false,"             \
	"abort_conf:false,junk:false,zero:false,prof:false,"         \
	"stats_print:false,confirm_conf:false,hpa:false"

extern const char *malloc_conf_2_conf_harder;

const char *malloc_conf = SETTINGS;
const char *malloc_conf_2_conf_harder = SETTINGS;

static void say_nothing(void *context, const char *text)
{
	(void)context, (void)text;
}

/*
 * A jemalloc that was built without profiling complains about "prof", and a library never prints.
 * This runs before jemalloc's own constructor.
 */
__attribute__((constructor(101))) static void silence_jemalloc(void)
{
	malloc_message = say_nothing;
}

/*
 * The argument of experimental.arenas_create_ext, which jemalloc's headers
 * lack.
 */
struct arena_config {
	extent_hooks_t *extent_hooks;
	bool metadata_use_hooks;
};

/* A loaned buffer. bytes is 0 if the entry has none. */
struct note {
	uint64_t offset;
	uint64_t bytes;
	uint64_t rounded_bytes;
};

/* An extent of the segment that lies under the range. */
struct backing {
	uint64_t generation; /* 0: it has no memory */
	uint64_t buffers;    /* number of buffers that touch it */
};

/*
 * The addresses of the range, which jemalloc gets from the front. It keeps
 * them, and never returns them here.
 *
 * jemalloc needs addresses that are aligned to its own page, which may be larger than the kernel's.
 * So it sees the range moved down to such an address. It takes only whole pages, so the moved
 * ranges of two arenas do not overlap either.
 */
struct space {
	unsigned char *base;
	unsigned char *moved_base; /* as jemalloc sees it */
	uint64_t bytes;
	uint64_t used_bytes;
};

/* A page that the kernel zeroes in a child (MADV_WIPEONFORK). */
struct guard {
	uint64_t opened_here;
};

struct petal_arena {
	extent_hooks_t hooks; /* first, so that the hooks find the arena */
	struct space space;
	struct petal_ledger *ledger;
	struct petal_extents *extents; /* NULL: all memory exists already */
	struct backing *backing;       /* one for each extent of the segment */
	uint64_t base_offset;          /* offset of the range in the segment */
	struct note *notes;
	uint32_t *unused; /* a stack of free entries */
	uint32_t unused_count;
	unsigned index; /* jemalloc's number of the arena */
	unsigned cache; /* jemalloc's number of the cache for small buffers */
	bool made;      /* jemalloc has the arena */
	bool cached;    /* jemalloc has the cache */
	bool clear;
	uint64_t mapped_bytes;
	struct petal_arena_usage usage;
};

static struct guard *guard_of(const struct petal_arena *arena)
{
	return (void *)((uintptr_t)arena - GUARD_BYTES);
}

static bool is_owner(const struct petal_arena *arena)
{
	return guard_of(arena)->opened_here;
}

/*
 * Gives addresses to jemalloc, which never touches them. The memory comes
 * later, from back().
 */
static void *space_take(struct space *space, size_t bytes, size_t alignment)
{
	uintptr_t next = (uintptr_t)space->moved_base + space->used_bytes;
	uint64_t at = space->used_bytes + (-next & (alignment - 1));

	if (at > space->bytes || bytes > space->bytes - at)
		return NULL;
	space->used_bytes = at + bytes;
	return space->moved_base + at;
}

/* Turns an address of jemalloc into the real one. */
static void *space_real(const struct space *space, const void *moved)
{
	return space->base + ((const unsigned char *)moved - space->moved_base);
}

static void *hook_alloc(extent_hooks_t *hooks, void *wanted, size_t bytes,
			size_t alignment, bool *zero, bool *commit,
			unsigned index)
{
	struct petal_arena *arena = (void *)hooks;
	void *extent;

	(void)index;
	if (wanted &&
	    wanted != arena->space.moved_base + arena->space.used_bytes)
		return NULL;
	extent = space_take(&arena->space, bytes, alignment);
	if (!extent)
		return NULL;
	/*
	 * Other processes may have written here, so the memory may not be zero.
	 */
	if (*zero)
		memset(space_real(&arena->space, extent), 0, bytes);
	*commit = true;
	return extent;
}

/*
 * The range is one mapping. So jemalloc may split any extent, and merge any two
 * neighbours. Here false means success.
 */
static bool hook_split(extent_hooks_t *hooks, void *extent, size_t bytes,
		       size_t bytes_a, size_t bytes_b, bool committed,
		       unsigned index)
{
	(void)hooks, (void)extent, (void)bytes, (void)bytes_a, (void)bytes_b;
	(void)committed, (void)index;
	return false;
}

static bool hook_merge(extent_hooks_t *hooks, void *extent_a, size_t bytes_a,
		       void *extent_b, size_t bytes_b, bool committed,
		       unsigned index)
{
	(void)hooks, (void)extent_a, (void)bytes_a, (void)extent_b;
	(void)bytes_b, (void)committed, (void)index;
	return false;
}

/* Sends a command to the jemalloc arena. */
static void command(const struct petal_arena *arena, const char *what)
{
	char name[32];

	snprintf(name, sizeof(name), "arena.%u.%s", arena->index, what);
	mallctl(name, NULL, NULL, NULL, 0);
}

/* Merges free memory. For that, it empties the cache of small buffers first. */
static void join(const struct petal_arena *arena)
{
	unsigned cache = arena->cache;

	mallctl("tcache.flush", NULL, NULL, &cache, sizeof(cache));
	command(arena, "purge");
}

static int make_jemalloc_arena(struct petal_arena *arena)
{
	struct arena_config config = {
		.extent_hooks = &arena->hooks,
		.metadata_use_hooks = false,
	};
	size_t page, bytes = sizeof(page);

	if (mallctl("arenas.page", &page, &bytes, NULL, 0))
		return -ENOMEM;
	arena->space.moved_base =
		arena->space.base - (uintptr_t)arena->space.base % page;
	bytes = sizeof(arena->index);
	arena->hooks.alloc = hook_alloc;
	arena->hooks.split = hook_split;
	arena->hooks.merge = hook_merge;
	if (mallctl("tcache.create", &arena->cache, &bytes, NULL, 0))
		return -ENOMEM;
	arena->cached = true;
	switch (mallctl("experimental.arenas_create_ext", &arena->index, &bytes,
			&config, sizeof(config))) {
	case 0:
		arena->made = true;
		return 0;
	case ENOENT:
	case EINVAL:
		return -ENOSYS;
	default:
		return -ENOMEM;
	}
}

static uint64_t round_up(uint64_t value, uint64_t unit)
{
	return (value + unit - 1) / unit * unit;
}

/*
 * Gives the whole range to jemalloc, as one free extent. Otherwise jemalloc
 * would ask for many extents, and does not merge those that were never in use.
 * The call touches no memory.
 */
static void feed(struct petal_arena *arena)
{
	int flags = MALLOCX_ARENA(arena->index) | MALLOCX_TCACHE_NONE |
		    MALLOCX_ALIGN(ALIGN_BYTES);
	uint64_t bytes = arena->space.bytes - arena->space.used_bytes;
	void *parts[FEED_PARTS];
	uint32_t count = 0;

	while (count < FEED_PARTS && bytes > LARGE_BYTES) {
		parts[count] = mallocx(bytes, flags);
		if (parts[count])
			count++;
		else
			bytes -= bytes / 8;
	}
	while (count)
		dallocx(parts[--count], flags);
	command(arena, "purge");
}

/*
 * Maps the private data: a guard page, the arena, extents, notes, and the stack
 * of entries.
 */
static struct petal_arena *map_arena(uint32_t entries, uint64_t extents)
{
	uint64_t backing_at = GUARD_BYTES + sizeof(struct petal_arena);
	uint64_t notes_at = backing_at + extents * sizeof(struct backing);
	uint64_t unused_at = notes_at + entries * sizeof(struct note);
	uint64_t bytes = unused_at + entries * sizeof(uint32_t);
	unsigned char *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
				     MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	struct petal_arena *arena;

	if (memory == MAP_FAILED)
		return NULL;
	if (madvise(memory, GUARD_BYTES, MADV_WIPEONFORK)) {
		munmap(memory, bytes);
		return NULL;
	}
	arena = (void *)(memory + GUARD_BYTES);
	arena->mapped_bytes = bytes;
	arena->backing = (void *)(memory + backing_at);
	arena->notes = (void *)(memory + notes_at);
	arena->unused = (void *)(memory + unused_at);
	for (uint32_t i = 0; i < entries; i++)
		arena->unused[i] = entries - 1 - i;
	arena->unused_count = entries;
	guard_of(arena)->opened_here = 1;
	return arena;
}

static void unmap_arena(struct petal_arena *arena)
{
	munmap(guard_of(arena), arena->mapped_bytes);
}

static int check_options(const struct petal_arena_options *options)
{
	const struct petal_ledger *ledger = options->ledger;

	if (!options->base || (uintptr_t)options->base % ALIGN_BYTES ||
	    options->bytes == 0 || options->bytes > ledger->range_bytes ||
	    UINT64_C(1) << ledger->granule_shift >
		    PETAL_ARENA_GRANULE_BYTES_MAX ||
	    !ledger->own)
		return -EINVAL;
	return 0;
}

/*
 * Checks that the range lies inside the segment, and that no extent under it is
 * in use.
 */
static int check_extents(const struct petal_arena_options *options)
{
	const struct petal_extents *extents = options->extents;
	const unsigned char *base = options->base;
	uint64_t at, last;

	if (!extents)
		return 0;
	at = (uintptr_t)base - (uintptr_t)extents->segment.base;
	if (base < (const unsigned char *)extents->segment.base ||
	    at < extents->header_bytes || at >= extents->total_bytes ||
	    options->ledger->range_bytes > extents->total_bytes - at)
		return -EINVAL;
	last = at + options->ledger->range_bytes - 1;
	for (uint64_t i = 0; i < extents->count; i++) {
		struct petal_extent_info info;

		if (petal_extent_look(extents, i, &info))
			break;
		if (info.state != PETAL_EXTENT_FREE && info.offset <= last &&
		    info.offset >> extents->extent_shift >= at >>
			    extents->extent_shift)
			return -EBUSY;
	}
	return 0;
}

/*
 * Finds the extents under a part of the range. Return: false if there are none.
 */
static bool find_backing(const struct petal_arena *arena, uint64_t offset,
			 uint64_t bytes, uint64_t *ret_first,
			 uint64_t *ret_last)
{
	uint64_t first = arena->base_offset + offset;
	uint64_t last = first + bytes - 1;

	if (!arena->extents || last < arena->extents->fixed_bytes)
		return false;
	if (first < arena->extents->fixed_bytes)
		first = arena->extents->fixed_bytes;
	*ret_first = (first - arena->extents->fixed_bytes) >>
		     arena->extents->extent_shift;
	*ret_last = (last - arena->extents->fixed_bytes) >>
		    arena->extents->extent_shift;
	return true;
}

/*
 * Allocates all extents under a buffer. After an error, some may stay
 * allocated.
 */
static int back(struct petal_arena *arena, uint64_t offset, uint64_t bytes)
{
	uint64_t first, last;

	if (!find_backing(arena, offset, bytes, &first, &last))
		return 0;
	for (uint64_t i = first; i <= last; i++) {
		int err = 0;

		if (!arena->backing[i].generation)
			err = petal_extent_add_at(
				arena->extents, i,
				&arena->backing[i].generation);
		if (err)
			return err;
	}
	for (uint64_t i = first; i <= last; i++)
		arena->backing[i].buffers++;
	return 0;
}

static void unback(struct petal_arena *arena, uint64_t offset, uint64_t bytes)
{
	uint64_t first, last;

	if (!find_backing(arena, offset, bytes, &first, &last))
		return;
	for (uint64_t i = first; i <= last; i++)
		arena->backing[i].buffers--;
}

int petal_arena_open(const struct petal_arena_options *options,
		     struct petal_arena **ret_arena)
{
	const struct petal_extents *extents = options->extents;
	struct petal_arena *arena;
	int err = check_options(options);

	if (!err)
		err = check_extents(options);
	if (err)
		return err;
	arena = map_arena(options->ledger->entry_count,
			  extents ? extents->count : 0);
	if (!arena)
		return -ENOMEM;
	arena->extents = options->extents;
	if (extents)
		arena->base_offset = (uintptr_t)options->base -
				     (uintptr_t)extents->segment.base;
	arena->ledger = options->ledger;
	arena->clear = options->clear;
	arena->space.base = options->base;
	arena->space.bytes = options->bytes;
	/* petal_ledger_own() comes last, because it cannot be undone. */
	err = make_jemalloc_arena(arena);
	if (!err)
		err = petal_ledger_own(arena->ledger);
	if (err) {
		petal_arena_close(arena);
		return err;
	}
	feed(arena);
	*ret_arena = arena;
	return 0;
}

static int flags_of(const struct petal_arena *arena, uint64_t bytes)
{
	uint64_t granule = UINT64_C(1) << arena->ledger->granule_shift;
	uint64_t alignment = bytes > LARGE_BYTES ? ALIGN_BYTES : granule;

	return MALLOCX_ARENA(arena->index) | MALLOCX_TCACHE(arena->cache) |
	       MALLOCX_ALIGN(alignment);
}

static uint64_t whole_granules(const struct petal_arena *arena, uint64_t bytes)
{
	return round_up(bytes, UINT64_C(1) << arena->ledger->granule_shift);
}

/* Frees a buffer that has returned. */
static void take_back(struct petal_arena *arena, uint32_t entry)
{
	struct note *note = &arena->notes[entry];

	petal_ledger_retire(arena->ledger, entry);
	dallocx(arena->space.moved_base + note->offset,
		flags_of(arena, note->bytes));
	unback(arena, note->offset, whole_granules(arena, note->bytes));
	arena->usage.loaned_buffers--;
	arena->usage.loaned_bytes -= note->bytes;
	arena->usage.rounded_bytes -= note->rounded_bytes;
	arena->usage.returns++;
	note->bytes = 0;
	arena->unused[arena->unused_count++] = entry;
}

static uint64_t take_back_if_home(struct petal_arena *arena, uint32_t entry)
{
	if (!arena->notes[entry].bytes ||
	    !petal_ledger_is_home(arena->ledger, entry))
		return 0;
	take_back(arena, entry);
	return 1;
}

static uint64_t collect_announced(struct petal_arena *arena)
{
	uint32_t groups = petal_ledger_groups(arena->ledger);
	uint64_t count = 0;

	if (!petal_ledger_news(arena->ledger))
		return 0;
	for (uint32_t i = 0; i < groups; i++) {
		uint64_t home = petal_ledger_take_home(arena->ledger, i);

		for (; home; home &= home - 1) {
			uint32_t entry =
				64 * i + (uint32_t)__builtin_ctzll(home);

			if (entry < arena->ledger->entry_count)
				count += take_back_if_home(arena, entry);
		}
	}
	return count;
}

static uint64_t collect_all(struct petal_arena *arena)
{
	uint64_t count = 0;

	for (uint32_t i = 0; i < arena->ledger->entry_count; i++)
		count += take_back_if_home(arena, i);
	return count;
}

int petal_arena_collect(struct petal_arena *arena, bool all,
			uint64_t *ret_count)
{
	uint64_t count;

	if (!is_owner(arena))
		return -EPERM;
	count = collect_announced(arena);
	if (all)
		count += collect_all(arena);
	if (ret_count)
		*ret_count = count;
	return 0;
}

static int try_loan(struct petal_arena *arena, uint64_t bytes,
		    void **ret_buffer)
{
	void *buffer;

	if (arena->unused_count == 0)
		return -ENOBUFS;
	/*
	 * A buffer gets whole granules, so that no other buffer lies in its
	 * last one.
	 */
	buffer = mallocx(whole_granules(arena, bytes), flags_of(arena, bytes));
	if (!buffer)
		return -ENOSPC;
	*ret_buffer = buffer;
	return 0;
}

/* Records a buffer in the notes and in the ledger. */
static int enter(struct petal_arena *arena, uint64_t bytes, uint64_t offset,
		 struct petal_ref *ret_ref)
{
	uint32_t entry = arena->unused[arena->unused_count - 1];
	int err =
		petal_ledger_lend(arena->ledger, entry, offset, bytes, ret_ref);

	if (err)
		return err;
	arena->unused_count--;
	arena->notes[entry] = (struct note){
		.offset = offset,
		.bytes = bytes,
		.rounded_bytes = nallocx(whole_granules(arena, bytes),
					 flags_of(arena, bytes)),
	};
	arena->usage.loaned_buffers++;
	arena->usage.loaned_bytes += bytes;
	arena->usage.rounded_bytes += arena->notes[entry].rounded_bytes;
	arena->usage.loans++;
	return 0;
}

/*
 * Zeroes what lies between the end of the buffer and the end of its last
 * granule. With the option clear, it zeroes the buffer, too. So nobody can read
 * earlier contents.
 */
static void wipe(const struct petal_arena *arena, unsigned char *buffer,
		 uint64_t bytes)
{
	uint64_t from = arena->clear ? 0 : bytes;

	memset(buffer + from, 0, whole_granules(arena, bytes) - from);
}

/* Gives a buffer its memory, and an entry. */
static int furnish(struct petal_arena *arena, uint64_t bytes, void *buffer,
		   struct petal_ref *ret_ref)
{
	uint64_t offset =
		(uint64_t)((unsigned char *)buffer - arena->space.base);
	uint64_t touched_bytes = whole_granules(arena, bytes);
	int err;

	PETAL_INVARIANT("arena.buffer_within_range",
			offset + touched_bytes <= arena->space.used_bytes);
	err = back(arena, offset, touched_bytes);
	if (err)
		return err;
	wipe(arena, buffer, bytes);
	err = enter(arena, bytes, offset, ret_ref);
	if (err)
		unback(arena, offset, touched_bytes);
	return err;
}

static void count_refusal(struct petal_arena *arena, int err, uint64_t bytes)
{
	uint64_t free_bytes = arena->space.bytes - arena->usage.rounded_bytes;

	arena->usage.refusals++;
	if (err == -ENOSPC && free_bytes >= bytes)
		arena->usage.torn_refusals++;
}

int petal_arena_loan(struct petal_arena *arena, uint64_t bytes,
		     struct petal_ref *ret_ref, void **ret_buffer)
{
	void *buffer;
	int err;

	if (!is_owner(arena))
		return -EPERM;
	if (bytes == 0)
		return -EINVAL;
	if (bytes > arena->space.bytes)
		return -EMSGSIZE;
	collect_announced(arena);
	err = try_loan(arena, bytes, &buffer);
	/*
	 * A holder may have died between its drop and the hint, so check every
	 * buffer.
	 */
	if (err && collect_all(arena))
		err = try_loan(arena, bytes, &buffer);
	/* The free memory may lie in pieces that can be merged. */
	if (err == -ENOSPC) {
		join(arena);
		err = try_loan(arena, bytes, &buffer);
	}
	if (!err) {
		err = furnish(arena, bytes, space_real(&arena->space, buffer),
			      ret_ref);
		if (err)
			dallocx(buffer, flags_of(arena, bytes));
	}
	if (err) {
		count_refusal(arena, err, bytes);
		return err;
	}
	*ret_buffer = space_real(&arena->space, buffer);
	return 0;
}

int petal_arena_drop(struct petal_arena *arena, struct petal_ref ref)
{
	struct petal_ledger_entry *shared;
	uint32_t entry;
	int last;

	if (!is_owner(arena))
		return -EPERM;
	last = petal_ledger_let_go(arena->ledger, ref, &shared);
	if (last < 0)
		return last;
	entry = (uint32_t)(shared - arena->ledger->entries);
	/*
	 * If another holder is still dropping the buffer, its hint will follow.
	 */
	if (last)
		take_back_if_home(arena, entry);
	return 0;
}

int petal_arena_grow(struct petal_arena *arena, uint64_t bytes)
{
	if (!is_owner(arena))
		return -EPERM;
	if (bytes < arena->space.bytes || bytes > arena->ledger->range_bytes)
		return -EINVAL;
	arena->space.bytes = bytes;
	feed(arena);
	return 0;
}

static int give_back(struct petal_arena *arena, uint64_t index)
{
	struct backing *backing = &arena->backing[index];
	uint64_t offset = arena->extents->fixed_bytes +
			  (index << arena->extents->extent_shift);
	int err = petal_extent_retire(arena->extents, offset,
				      backing->generation);

	/*
	 * The ledger shows that nobody holds a buffer there, so the caller can
	 * guarantee it.
	 */
	if (!err)
		err = petal_extent_reclaim(arena->extents, offset,
					   backing->generation, true);
	if (!err)
		backing->generation = 0;
	return err;
}

int petal_arena_shrink(struct petal_arena *arena, uint64_t *ret_bytes)
{
	uint64_t bytes = 0;

	if (!is_owner(arena))
		return -EPERM;
	collect_announced(arena);
	collect_all(arena);
	for (uint64_t i = 0; arena->extents && i < arena->extents->count; i++) {
		int err;

		if (arena->backing[i].buffers || !arena->backing[i].generation)
			continue;
		err = give_back(arena, i);
		if (err)
			return err;
		bytes += UINT64_C(1) << arena->extents->extent_shift;
	}
	if (ret_bytes)
		*ret_bytes = bytes;
	return 0;
}

void petal_arena_usage(const struct petal_arena *arena,
		       struct petal_arena_usage *ret_usage)
{
	*ret_usage = arena->usage;
	ret_usage->range_bytes = arena->space.bytes;
}

void petal_arena_close(struct petal_arena *arena)
{
	/*
	 * These calls free only jemalloc's own data. They do not touch the
	 * range.
	 */
	if (is_owner(arena) && arena->cached)
		mallctl("tcache.destroy", NULL, NULL, &arena->cache,
			sizeof(arena->cache));
	if (is_owner(arena) && arena->made)
		command(arena, "destroy");
	unmap_arena(arena);
}
