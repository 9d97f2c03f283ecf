/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/proofs/explore/channel_kernel.h"

#include "rings/channel/private.h"
#include "tests/proofs/explore/futex.h"

#define SEATS 4u              /* on each side */
#define LOCKS (4 * SEATS + 1) /* of two files, and of one relay */
#define AREAS 16u
#define PAGE 4096u
#define FIRST_FD 100
#define ARENA_BYTES (2 * CHANNEL_ENTRIES_BYTES)
#define RECORD_BYTES 1024u

struct kernel_shared {
	_Alignas(PAGE) uint8_t file[KERNEL_SHARED_BYTES - PAGE];
	struct petal_u64 futex, locks[LOCKS], pipes[2 * SEATS + 1];
	struct petal_u32 interrupt;
	uint64_t allocations[AREAS], scratch;
	struct petal_u64 results[KERNEL_RESULTS], streams[8];
	/* Only addresses: the rest of the table, at whose end a router keeps its streams. */
	_Alignas(PAGE) uint8_t beyond[sizeof(struct channel_table)];
} kernel_shared;

struct kernel_state {
	struct futex_state futex;
	struct petal_channel *first;
	struct channel_table *second; /* of the file "b" */
	const struct petal_channel *owners[LOCKS];
	uint8_t *areas[AREAS];
	uint32_t area_count;
	uint64_t file_bytes, heap_bytes, now_ns, ticks;
	bool holds_ticks;
	_Alignas(64) uint8_t heap[1 << 20];
} kernel_state;

static_assert(offsetof(struct kernel_shared, beyond) == KERNEL_SHARED_BYTES,
	      "one block");

static bool nap(const struct timespec *until)
{
	if (PETAL_S(until->tv_sec) + (uint64_t)until->tv_nsec >
	    kernel_state.now_ns + PETAL_DOORBELL_NAP_NS)
		return false;
	kernel_state.now_ns += PETAL_DOORBELL_NAP_NS;
	explore_membarrier();
	return true;
}

void kernel_reset(void)
{
	memset(&kernel_shared, 0, KERNEL_SHARED_BYTES);
	memset(&kernel_state, 0, KERNEL_STATE_BYTES);
	kernel_state.file_bytes =
		offsetof(struct channel_table, cursors[SEATS]);
	channel_heard_stamp = 0;
	kernel_state.area_count = 1;
	kernel_state.now_ns = PETAL_S(1);
	kernel_state.futex.is_nap = nap;
	petal_store(&petal_barrier_enrolled, 1, PETAL_RELAXED);
}

void kernel_forbid_naps(void)
{
	kernel_state.futex.is_nap = NULL;
}

void kernel_hold_ticks(void)
{
	kernel_state.holds_ticks = true;
}

void kernel_unreached(void)
{
	explore_fail("a call that this kernel lacks", EXPLORE_HERE);
}

long kernel_ignore(long result, ...)
{
	return result;
}

/* ---- memory ---- */

bool kernel_is_shared(uintptr_t address)
{
	return address - (uintptr_t)&kernel_shared < KERNEL_SHARED_BYTES;
}

uint64_t *kernel_scratch(void)
{
	return &kernel_shared.scratch;
}

struct petal_u64 *kernel_result(uint64_t number)
{
	return &kernel_shared.results[number];
}

void *kernel_word(const void *word)
{
	uintptr_t at =
		(uintptr_t)word - (uintptr_t)&kernel_shared -
		offsetof(struct channel_table, cursors[CHANNEL_SEATS - 4]);

	if (at < sizeof(kernel_shared.streams))
		return (uint8_t *)kernel_shared.streams + at;
	return kernel_state.first && word == &kernel_state.first->is_interrupted
		       ? &kernel_shared.interrupt
		       : (void *)word;
}

void *kernel_allocate(size_t bytes)
{
	uint8_t *memory = kernel_state.heap + kernel_state.heap_bytes;

	kernel_state.heap_bytes += channel_round_up(bytes, 64);
	explore_check(kernel_state.heap_bytes <=
		      (explore_is_running()
			       ? sizeof(kernel_state.heap)
			       : KERNEL_STATE_BYTES -
					 offsetof(struct kernel_state, heap)));
	return memset(memory, 0, bytes);
}

/*
 * In the models, only the first 32 bytes of a record or payload have values, and records are
 * RECORD_BYTES apart. A header, a reference and a payload all have words of 8, 4 and 4 bytes.
 */
void *kernel_copy(void *to, const void *from, size_t bytes)
{
	/* The options of a table of last values never change. */
	if ((!kernel_is_shared((uintptr_t)to) &&
	     !kernel_is_shared((uintptr_t)from)) ||
	    bytes == sizeof(struct channel_keys))
		return __builtin_memmove(to, from, bytes);
	if (bytes == PETAL_CHANNEL_KEY_BYTES)
		petal_store((struct petal_u64 *)to,
			    petal_load((const struct petal_u64 *)from,
				       PETAL_RELAXED),
			    PETAL_RELAXED);
	/* A proxy has values up to its name. */
	for (size_t at = 0; at + 16 <= bytes;
	     at += at % 32 && bytes != sizeof(struct channel_proxy)
			   ? RECORD_BYTES - 16
		   : at == 32 ? bytes
			      : 16) {
		const struct channel_ref *source =
			(const void *)((const char *)from + at);
		struct channel_ref *target = (void *)((char *)to + at);

		petal_store(&target->offset,
			    petal_load(&source->offset, PETAL_RELAXED),
			    PETAL_RELAXED);
		petal_store(&target->length,
			    petal_load(&source->length, PETAL_RELAXED),
			    PETAL_RELAXED);
		petal_store(&target->entry,
			    petal_load(&source->entry, PETAL_RELAXED),
			    PETAL_RELAXED);
	}
	return to;
}

/* An offset is the area's number in pages. A type is plain text, and so lies in the heap. */
int channel_area_reserve(struct petal_channel *channel, uint64_t bytes,
			 struct channel_view *ret_view)
{
	uint64_t number = kernel_state.area_count++;

	explore_check(number < AREAS);
	kernel_state.areas[number] =
		bytes < RECORD_BYTES
			? kernel_allocate(bytes)
			: kernel_shared.file + kernel_state.file_bytes;
	kernel_state.file_bytes += bytes > KERNEL_SHARED_BYTES
					   ? ARENA_BYTES
					   : channel_round_up(bytes, PAGE);
	explore_check(kernel_state.file_bytes <= sizeof(kernel_shared.file));
	explore_write(&kernel_shared.allocations[number], 1);
	*ret_view = (struct channel_view){ .offset = number * PAGE,
					   .bytes = bytes };
	return 0;
}

static uint8_t *area_find(uint64_t offset)
{
	explore_check(offset / PAGE < AREAS &&
		      explore_read(&kernel_shared.allocations[offset / PAGE]));
	return kernel_state.areas[offset / PAGE] + offset % PAGE;
}

int channel_view_reach(struct petal_channel *channel, struct channel_view *view,
		       uint64_t from, uint64_t to)
{
	view->base = area_find(view->offset);
	if (to > view->ready)
		view->ready = view->mapped = to;
	return 0;
}

int channel_view_allocate(struct petal_channel *channel,
			  struct channel_view *view, uint64_t from, uint64_t to)
{
	return channel_view_reach(channel, view, from, to);
}

void channel_view_trim(struct petal_channel *channel, struct channel_view *view,
		       uint64_t from)
{
	view->ready = from;
}

int channel_area_fetch(struct petal_channel *channel, uint64_t offset, void *to,
		       uint64_t bytes)
{
	kernel_copy(to, area_find(offset), bytes);
	return 0;
}

int channel_table_allocate(struct petal_channel *channel, void *start,
			   uint64_t bytes)
{
	return 0;
}

/* ---- locks ---- */

/* The models obey the rules for roles and types, so only the locks of seats matter. */
static const struct petal_channel **
lock_enter(const struct petal_channel *channel, uint32_t byte)
{
	uint32_t seat = byte - CHANNEL_LOCK_SEAT(0, 0);
	uint32_t lock = seat % CHANNEL_SEATS * 2 + seat / CHANNEL_SEATS;

	if (seat >= 2 * CHANNEL_SEATS)
		return NULL;
	if (byte ==
	    CHANNEL_LOCK_SEAT(CHANNEL_READERS, CHANNEL_RELAYS_END - 1)) {
		lock = LOCKS - 1;
	} else {
		explore_check(lock < 2 * SEATS);
		lock += channel->table == kernel_state.second ? 2 * SEATS : 0;
	}
	petal_add(&kernel_shared.locks[lock], 1, EXPLORE_ACQ_REL);
	return &kernel_state.owners[lock];
}

int channel_lock(const struct petal_channel *channel, uint32_t byte, short type)
{
	const struct petal_channel **owner = lock_enter(channel, byte);

	if (owner && *owner && *owner != channel)
		return type == F_UNLCK ? 0 : -EAGAIN;
	if (owner)
		*owner = type == F_UNLCK ? NULL : channel;
	return 0;
}

bool channel_is_locked(const struct petal_channel *channel, uint32_t byte)
{
	const struct petal_channel **owner = lock_enter(channel, byte);

	return owner && *owner && *owner != channel;
}

void channel_exit(struct petal_channel *channel)
{
	for (uint32_t i = 0; i < LOCKS - 1; i++) {
		if (kernel_state.owners[i] == channel)
			channel_lock(channel,
				     CHANNEL_LOCK_SEAT(i % 2, i / 2 % SEATS),
				     F_UNLCK);
	}
}

/* ---- pipes ---- */

/* A path ends in "+r0", "+w1" and so on, or in "+router". */
int kernel_open(const char *path)
{
	const char *end = strrchr(path, '+');

	return FIRST_FD +
	       (end[3] ? 2 * (int)SEATS : 2 * (end[2] - '0') + (end[1] == 'r'));
}

int kernel_fstat(struct stat *status)
{
	*status = (struct stat){ .st_mode = S_IFIFO, .st_nlink = 1 };
	return 0;
}

ssize_t kernel_read(int fd)
{
	return petal_swap(&kernel_shared.pipes[fd - FIRST_FD], 0,
			  EXPLORE_ACQ_REL)
		       ? 1
		       : -1;
}

ssize_t kernel_write(int fd)
{
	petal_swap(&kernel_shared.pipes[fd - FIRST_FD], 1, EXPLORE_ACQ_REL);
	return 1;
}

/* ---- time ---- */

static struct petal_u64 *futex_lock(void)
{
	return &kernel_shared.futex;
}

static struct futex_state *futex_state(void)
{
	return &kernel_state.futex;
}

int kernel_clock(struct timespec *time)
{
	*time = petal_clock_timespec(++kernel_state.now_ns);
	return 0;
}

uint64_t kernel_ticks(void)
{
	return kernel_state.ticks += kernel_state.holds_ticks ? 0 : 1u << 20;
}

uint64_t petal_waiter_ticks_slow(void)
{
	return kernel_ticks();
}

void petal_waiter_init(struct petal_waiter *waiter, unsigned parties,
		       uint64_t budget_ns)
{
	*waiter = (struct petal_waiter){ 0 };
}

/* ---- the files "a" and "b" ---- */

struct petal_channel *channel_new(enum channel_mode mode)
{
	struct petal_channel *channel = kernel_allocate(sizeof(*channel));

	channel->mode = mode;
	channel->index = channel->adopted = channel->claim.entry = CHANNEL_NONE;
	channel->relay = CHANNEL_NONE;
	if (!kernel_state.first)
		kernel_state.first = channel;
	return channel;
}

int channel_folder_open(struct petal_channel *channel, const char *folder,
			const char *name, bool may_create)
{
	channel->path = strdup(name[0] == 'b' ? "/b" : "/a");
	channel->name = channel->path + 1;
	return FIRST_FD;
}

int channel_enter(struct petal_channel *channel, int folder,
		  enum channel_kind kind,
		  const struct petal_channel_setup *setup)
{
	channel->kind = kind;
	channel->page_bytes = PAGE;
	channel->id = (uint8_t)channel->name[0];
	channel->table = (void *)kernel_shared.file;
	if (channel->id == 'b' && !kernel_state.second) {
		kernel_state.second =
			(void *)(kernel_shared.file + kernel_state.file_bytes);
		kernel_state.file_bytes +=
			offsetof(struct channel_table, cursors[SEATS]);
		petal_store(&kernel_state.second->shared.bytes, setup->bytes,
			    PETAL_RELAXED);
	}
	if (channel->id == 'b')
		channel->table = kernel_state.second;
	if (channel == kernel_state.first)
		petal_store(&channel_shared(channel)->bytes, setup->bytes,
			    PETAL_RELAXED);
	return 0;
}

/* The source is always "a". */
int channel_sibling_open(struct petal_channel *channel, const char *shared_name,
			 uint64_t id, struct petal_channel **ret_sibling)
{
	struct petal_channel *source = channel_new(CHANNEL_SUBSCRIBER);

	explore_check(id == 'a');
	source->side = CHANNEL_READERS;
	channel_folder_open(source, NULL, "a", false);
	*ret_sibling = source;
	return channel_enter(source, FIRST_FD, CHANNEL_QUEUE, NULL);
}

/* The camera never leaves it. */
void channel_sources_prune(struct petal_channel *channel)
{
}

bool channel_file_is_removed(const struct petal_channel *channel)
{
	return false;
}

bool channel_fd_is_spare(int fd)
{
	return true;
}

uint64_t channel_budget_measure(const struct petal_channel *channel,
				uint64_t own_bytes)
{
	return UINT64_MAX;
}

uint64_t channel_pid_space(void)
{
	return 0;
}

uint64_t channel_clock_offset_ns(void)
{
	return 0;
}

void channel_free(struct petal_channel *channel)
{
}

int channel_name_check(const char *name)
{
	return 0;
}

bool petal_far_name_parse(const char *file, struct petal_far_name *ret_name)
{
	return false;
}

bool channel_must_yield(const struct petal_channel *channel)
{
	return false;
}
