/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A writer's buffers. The entries in shared memory say where each buffer lies, so the seat's next
 * owner continues with them. Nobody returns a buffer: the writer finds out from cursors, slots and
 * pins that a buffer is free. So no death can lose one.
 *
 * A new buffer takes the lowest gap that fits. Then few pages are in use, and all readers have
 * mapped them already.
 */
#include "rings/channel/private.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "rings/channel/loans.h"
#include "shm/kernel/calls.h"

/* The arena grows in such steps. */
#define LARGE_BYTES CHANNEL_LARGE_BYTES
/* After this much growth, an arena measures its budget again. */
#define MEASURE_BYTES (UINT64_C(1) << 20)
#define TRIM_NS PETAL_S(10)
/* With more buffers than these, a claim does not look at all of them each time. */
#define FEW 16u

struct buffer {
	uint64_t offset;
	uint64_t bytes;
	uint64_t token; /* 0: only pins, or the claim, keep the buffer */
	uint32_t entry;
	uint32_t budget; /* of a loan, plus 1; 0: none */
	/* The address that the program has, perhaps in an earlier mapping; NULL: not acquired. */
	const void *acquired;
	uint32_t acquired_length;
	uint32_t forwarded; /* a proxy: the bytes that it keeps in its source; otherwise 0 */
};

struct channel_arena {
	uint32_t count;
	uint32_t claims; /* since the last look at all buffers */
	uint32_t unread;
	uint32_t retained;
	uint32_t acquired;
	uint64_t unread_bytes;
	uint64_t forwarded_bytes; /* of unread proxies */
	uint64_t floor;           /* this much memory always stays */
	uint64_t peak;    /* end of the highest buffer since the last trim */
	uint64_t trim_ns; /* the next trim */
	uint64_t budget_bytes; /* see budget.c */
	uint64_t measured_bytes; /* the arena's size at that measure; 0: none yet */
	int refusal; /* why the arena could not grow since the last patrol, or 0 */
	uint64_t refused_end; /* the size to which it could not grow */
	struct {
		uint32_t count;
		uint64_t bytes;
	} lent[1 + CHANNEL_BUDGETS]; /* by the field "budget" */
	struct buffer claimed;
	struct buffer buffers[CHANNEL_ENTRIES]; /* by offset */
	uint16_t unused[CHANNEL_ENTRIES]; /* the other entries, as a stack */
};

static struct channel_entry *entry_of(const struct petal_channel *channel,
				      const struct buffer *buffer)
{
	return channel_entry(channel->own, buffer->entry);
}

/* ---- which buffers are free ---- */

enum use {
	FINISHED,
	IN_WORK, /* a reader has taken the message */
	UNREAD,
	RETAINED, /* for late subscribers */
};

static enum use request_use(const struct channel_way *way, uint64_t ticket)
{
	const struct channel_slot *slot = channel_slot(way, ticket);

	if (petal_load(&slot->ticket, PETAL_RELAXED) != ticket ||
	    petal_load(&slot->done, PETAL_ACQUIRE(DRAIN)) == ticket)
		return FINISHED;
	return CHANNEL_TAKE_TICKET(petal_load(channel_take(way, ticket),
					      PETAL_RELAXED)) == ticket
		       ? IN_WORK
		       : UNREAD;
}

static bool answer_is_wanted(struct petal_channel *channel, uint64_t token)
{
	uint32_t index = token % CHANNEL_SEATS;
	uint64_t ticket = token / CHANNEL_SEATS;
	const struct channel_slot *slot;
	struct channel_way *way;

	if (!channel_set_has(&channel_shared(channel)->made[CHANNEL_WRITERS],
			     index))
		return false;
	way = channel_way(channel, CHANNEL_WRITERS, index);
	if (!way || (!way->area.base && channel_way_map(channel, way)))
		return true;
	slot = channel_slot(way, ticket);
	return petal_load(&slot->ticket, PETAL_ACQUIRE(DRAIN)) == ticket &&
	       petal_load(&slot->deadline_ns, PETAL_ACQUIRE(DRAIN)) !=
		       CHANNEL_UNWANTED;
}

/*
 * A publisher retains its history. Without that option it retains what its ring would hold of such
 * messages, which is at most four, and always the last one. It retains no proxy.
 */
static enum use record_use(const struct petal_channel *channel,
			   const struct buffer *buffer, uint64_t gate)
{
	const struct channel_record *record = channel_record_at(
		channel->own,
		buffer->token - channel_extent(sizeof(struct channel_ref)));
	uint32_t age;

	if (!channel->retains || buffer->token <= channel->head ||
	    buffer->token & CHANNEL_PROXY)
		return buffer->token > gate ? UNREAD : FINISHED;
	age = (uint32_t)channel->count -
	      petal_load(&record->number, PETAL_RELAXED);
	if (age <= channel->history)
		return RETAINED;
	if (buffer->token > gate)
		return UNREAD;
	return age == 1 || (age <= 4 &&
			    age * buffer->bytes <= channel->own->area.bytes)
		       ? RETAINED
		       : FINISHED;
}

static enum use use_of(struct petal_channel *channel,
		       const struct buffer *buffer, uint64_t gate)
{
	if (channel->mode == CHANNEL_WRITER)
		return record_use(channel, buffer, gate);
	if (channel->mode == CHANNEL_CALLER)
		return request_use(channel->own, buffer->token);
	return answer_is_wanted(channel, buffer->token) ? IN_WORK : FINISHED;
}

static void token_clear(struct petal_channel *channel, struct buffer *buffer)
{
	petal_store(&entry_of(channel, buffer)->token, 0, PETAL_SEQ_CST(PIN));
	buffer->token = 0;
}

void channel_entry_pin(struct channel_entry *entry, uint32_t pin)
{
	channel_set_add(&entry->pins, pin);
	petal_add(&entry->moves, 1, PETAL_SEQ_CST(PIN));
}

/* The pins are several words. A new pin in an earlier one may replace a pin in a later one. */
bool channel_entry_is_free(const struct channel_entry *entry)
{
	uint32_t moves = petal_load(&entry->moves, PETAL_SEQ_CST(PIN));

	return channel_set_is_empty(&entry->pins) &&
	       petal_load(&entry->moves, PETAL_RELAXED) == moves;
}

static void collect(struct petal_channel *channel)
{
	struct channel_arena *arena = channel->arena;
	uint64_t gate = 0;
	uint32_t left = 0, unused = CHANNEL_ENTRIES - arena->count;

	if (channel->mode == CHANNEL_WRITER && arena->count)
		gate = channel_gate(channel, channel->index, channel->head,
				    channel->own->pos, true, NULL);
	arena->unread = 0;
	arena->retained = 0;
	arena->unread_bytes = 0;
	arena->forwarded_bytes = 0;
	for (uint32_t i = 0; i < arena->count; i++) {
		struct buffer *buffer = &arena->buffers[i];
		struct channel_entry *entry = entry_of(channel, buffer);
		enum use use = buffer->token ? use_of(channel, buffer, gate)
					     : FINISHED;

		arena->retained += use == RETAINED;
		if (use == UNREAD) {
			arena->unread++;
			arena->unread_bytes += buffer->bytes;
			arena->forwarded_bytes += buffer->forwarded;
		} else if (use == FINISHED && buffer->token) {
			token_clear(channel, buffer);
		}
		if (buffer->token || buffer->acquired ||
		    buffer->entry == channel->claim.entry ||
		    !channel_entry_is_free(entry)) {
			arena->buffers[left++] = *buffer;
			continue;
		}
		if (buffer->budget) {
			arena->lent[buffer->budget].count--;
			arena->lent[buffer->budget].bytes -= buffer->bytes;
		}
		/*
		 * A late reader may pin the entry for a moment, which must not bring the buffer
		 * back.
		 */
		petal_store(&entry->bytes, 0, PETAL_RELEASE(PIN));
		arena->unused[unused++] = (uint16_t)buffer->entry;
	}
	arena->count = left;
	arena->claims = 0;
}

/* Gives up a publisher's oldest message, unless it must wait for a subscriber. */
static bool evict(struct petal_channel *channel)
{
	struct channel_arena *arena = channel->arena;
	struct buffer *oldest = NULL;

	if (!channel->retains)
		return false;
	for (uint32_t i = 0; i < arena->count; i++) {
		struct buffer *buffer = &arena->buffers[i];

		if (buffer->token && (!oldest || buffer->token < oldest->token))
			oldest = buffer;
	}
	if (!oldest ||
	    oldest->token > channel_gate(channel, channel->index, channel->head,
					 channel->own->pos, false, NULL))
		return false;
	if (oldest->token > channel_gate(channel, channel->index, channel->head,
					 channel->own->pos, true, NULL))
		channel_count(&channel->seat->lost, 1);
	token_clear(channel, oldest);
	collect(channel);
	return true;
}

/* ---- claims ---- */

/* Finds the lowest gap. Return: the index that the buffer gets. */
static uint32_t gap_find(const struct channel_arena *arena, uint32_t mask,
			 struct buffer *buffer)
{
	uint64_t align = buffer->bytes >= LARGE_BYTES ? 4096 : (mask | 63) + 1;
	uint32_t i = 0;

	buffer->offset = CHANNEL_ENTRIES_BYTES;
	for (; i < arena->count &&
	       buffer->offset + buffer->bytes > arena->buffers[i].offset;
	     i++)
		buffer->offset = channel_round_up(
			arena->buffers[i].offset + arena->buffers[i].bytes,
			align);
	return i;
}

static void measure(struct petal_channel *channel)
{
	struct channel_arena *arena = channel->arena;

	arena->measured_bytes = channel->own->arena.ready;
	arena->budget_bytes = channel->fixed_bytes
				      ? UINT64_MAX
				      : channel_budget_measure(
						channel, arena->measured_bytes);
}

uint64_t channel_arena_budget(struct petal_channel *channel)
{
	if (!channel->arena && channel_arena_open(channel, 0))
		return UINT64_MAX;
	if (!channel->arena->measured_bytes)
		measure(channel);
	return channel->arena->budget_bytes;
}

/* A program that has set the option arena_bytes knows its memory. */
static bool may_be_unread(const struct petal_channel *channel, uint64_t bytes)
{
	return bytes <= channel_wish_arena_bytes(channel) &&
	       (bytes <= channel->arena->budget_bytes ||
		petal_load(&channel_shared(channel)->arena_bytes,
			   PETAL_RELAXED));
}

static int grow(struct petal_channel *channel, uint64_t end)
{
	struct channel_view *view = &channel->own->arena;
	struct channel_arena *arena = channel->arena;
	/* Without more memory, a writer waits for its own buffers, if it may wait at all. */
	bool waits = channel->kind == CHANNEL_BROADCAST &&
				     !(channel->flags & PETAL_CHANNEL_LOSSLESS)
			     ? arena->unread + arena->retained
			     : arena->count;

	end = channel_round_up(end, LARGE_BYTES);
	/* A failed allocation may take long, so a waiting writer repeats it seldom. */
	if (!arena->refusal || !waits || end < arena->refused_end) {
		arena->refusal = channel_view_allocate(
			channel, view, view->ready,
			end < view->bytes ? end : view->bytes);
		arena->refused_end = end;
		if (view->ready >= arena->measured_bytes + MEASURE_BYTES)
			measure(channel);
	}
	return arena->refusal && waits ? -EAGAIN : arena->refusal;
}

static int place(struct petal_channel *channel, struct buffer *buffer,
		 bool may_grow)
{
	struct channel_arena *arena = channel->arena;
	const struct channel_view *view = &channel->own->arena;
	uint32_t index;
	uint64_t end;

	if (buffer->forwarded && arena->forwarded_bytes &&
	    arena->forwarded_bytes + buffer->forwarded > channel->proxy_room)
		return -EAGAIN;
	if (arena->count == CHANNEL_ENTRIES ||
	    (!channel->fixed_bytes && arena->unread >= 2 &&
	     !may_be_unread(channel, arena->unread_bytes + buffer->bytes)))
		return -EAGAIN;
	index = gap_find(arena, channel->claim_mask, buffer);
	end = buffer->offset + buffer->bytes;
	if (end > view->ready) {
		int err = may_grow && !channel->fixed_bytes &&
					  end <= view->bytes
				  ? grow(channel, end)
				  : -EAGAIN;

		if (err)
			return err;
	}
	buffer->entry = arena->unused[CHANNEL_ENTRIES - 1 - arena->count];
	memmove(&arena->buffers[index + 1], &arena->buffers[index],
		(arena->count++ - index) * sizeof(*buffer));
	arena->buffers[index] = *buffer;
	if (end > arena->peak)
		arena->peak = end;
	return 0;
}

/* Sizes a new buffer, and opens the arena. */
static int prepare(struct petal_channel *channel, uint32_t length,
		   struct buffer *ret_buffer)
{
	uint64_t bytes = channel_round_up(length ? length : 1, 64);

	*ret_buffer = (struct buffer){ .bytes = bytes };
	if (length > PETAL_CHANNEL_LENGTH_MAX ||
	    (channel->fixed_bytes && bytes > channel->fixed_bytes) ||
	    bytes > channel_arena_span(channel) - CHANNEL_ENTRIES_BYTES)
		return -EMSGSIZE;
	return channel->arena ? 0 : channel_arena_open(channel, 0);
}

/* Places a buffer without a look at the others, if that look is not due. */
static int place_quickly(struct petal_channel *channel, struct buffer *buffer)
{
	struct channel_arena *arena = channel->arena;

	return arena->count > FEW && ++arena->claims < arena->count / 4
		       ? place(channel, buffer, false)
		       : -EAGAIN;
}

static bool fits(const struct channel_arena *arena, const struct buffer *buffer,
		 struct channel_limit limit)
{
	uint32_t count = arena->lent[buffer->budget].count;

	return count < 2 ||
	       (count < limit.buffers &&
		arena->lent[buffer->budget].bytes + buffer->bytes <=
			limit.bytes);
}

/*
 * A lender may keep other buffers for good. So it waits only for one that would fit alone.
 * Return: -EAGAIN, or why the arena cannot grow so far.
 */
static int wait_or_fail(struct petal_channel *channel,
			const struct buffer *buffer)
{
	struct channel_view *view = &channel->own->arena;
	uint64_t end = CHANNEL_ENTRIES_BYTES + buffer->bytes;
	int err =
		channel->arena->refusal && end > view->ready
			? channel_view_allocate(channel, view, view->ready, end)
			: 0;

	return err ? err : -EAGAIN;
}

int channel_arena_lend(struct petal_channel *channel, uint32_t length,
		       uint32_t budget, struct channel_limit limit,
		       struct channel_buffer *ret_buffer)
{
	struct buffer buffer;
	int err = prepare(channel, length, &buffer);
	struct channel_arena *arena = channel->arena;

	if (err)
		return err;
	buffer.budget = budget + 1;
	if (!fits(arena, &buffer, limit) || place_quickly(channel, &buffer)) {
		collect(channel);
		err = fits(arena, &buffer, limit)
			      ? place(channel, &buffer, true)
			      : -ENOBUFS;
	}
	if (err)
		return err == -EAGAIN ? wait_or_fail(channel, &buffer) : err;
	arena->lent[buffer.budget].count++;
	arena->lent[buffer.budget].bytes += buffer.bytes;
	petal_store(&entry_of(channel, &buffer)->offset, buffer.offset,
		    PETAL_RELAXED);
	petal_store(&entry_of(channel, &buffer)->bytes, buffer.bytes,
		    PETAL_RELAXED);
	*ret_buffer =
		(struct channel_buffer){ buffer.offset, length, buffer.entry };
	return 0;
}

bool channel_arena_is_half_lent(const struct petal_channel *channel,
				uint32_t budget, struct channel_limit limit)
{
	return channel->arena->lent[budget + 1].count > limit.buffers / 2 ||
	       channel->arena->lent[budget + 1].bytes > limit.bytes / 2;
}

uint32_t channel_arena_lent(struct petal_channel *channel, uint32_t budget,
			    uint64_t *ret_bytes)
{
	*ret_bytes = 0;
	if (!channel->arena)
		return 0;
	if (budget < CHANNEL_BUDGETS_FRESH)
		collect(channel);
	*ret_bytes = channel->arena->lent[budget + 1].bytes;
	return channel->arena->lent[budget + 1].count;
}

uint32_t channel_arena_lent_by(const struct petal_channel *channel,
			       const struct channel_loan *loans,
			       uint64_t lender, uint64_t *ret_bytes)
{
	const struct channel_arena *arena = channel->arena;
	uint32_t count = 0;

	*ret_bytes = 0;
	for (uint32_t i = 0; arena && i < arena->count; i++) {
		const struct buffer *buffer = &arena->buffers[i];

		if (buffer->budget && loans[buffer->entry].lender == lender) {
			count++;
			*ret_bytes += buffer->bytes;
		}
	}
	return count;
}

/* Tells lossy subscribers and stages how much of a fixed arena they must leave without pins. */
static void demand_note(struct petal_channel *channel, uint32_t length)
{
	struct channel_seat *seat = channel->seat;

	if (length > petal_load(&seat->demand.bytes, PETAL_RELAXED))
		petal_store(&seat->demand.bytes, length, PETAL_RELAXED);
	if (channel->arena->acquired >=
	    petal_load(&seat->demand.count, PETAL_RELAXED))
		petal_store(&seat->demand.count, channel->arena->acquired + 1,
			    PETAL_RELAXED);
}

static int claim(struct petal_channel *channel, uint32_t length,
		 uint32_t forwarded)
{
	struct buffer buffer;
	int err = prepare(channel, length, &buffer);
	struct channel_arena *arena = channel->arena;

	if (err)
		return err;
	buffer.forwarded = forwarded;
	err = place_quickly(channel, &buffer);
	if (err) {
		collect(channel);
		do
			err = place(channel, &buffer, true);
		while (err == -EAGAIN && evict(channel));
	}
	/* No reader can free the buffers that the program holds itself. */
	if (err == -EAGAIN && arena->acquired &&
	    arena->acquired == arena->count)
		return -ENOBUFS;
	if (err)
		return err;
	if (channel->fixed_bytes && channel->mode == CHANNEL_WRITER) {
		demand_note(channel, length);
		/* Subscribers end their search for pins at an entry without an offset. */
		petal_store(&entry_of(channel, &buffer)->offset, buffer.offset,
			    PETAL_RELAXED);
	}
	arena->claimed = buffer;
	channel->claim.bytes = channel->own->arena.base + buffer.offset;
	channel->claim.length = length;
	channel->claim.entry = buffer.entry;
	return 0;
}

int channel_arena_claim(struct petal_channel *channel, uint32_t length)
{
	return claim(channel, length, 0);
}

int channel_arena_claim_proxy(struct petal_channel *channel, uint32_t length)
{
	return claim(channel, sizeof(struct channel_proxy),
		     (uint32_t)channel_round_up(length ? length : 1, 64));
}

bool channel_arena_narrow(struct petal_channel *channel, const void *bytes,
			  uint32_t length)
{
	uintptr_t skipped = (uintptr_t)bytes - (uintptr_t)channel->claim.bytes;

	if (channel->claim.entry == CHANNEL_NONE ||
	    skipped >= channel->claim.length ||
	    length > channel->claim.length - skipped ||
	    skipped & (channel->claim_mask | 63))
		return false;
	channel->claim.bytes = (void *)bytes;
	channel->claim.length = length;
	return true;
}

static int by_offset(const void *one, const void *other)
{
	uint64_t first = ((const struct buffer *)one)->offset;
	uint64_t second = ((const struct buffer *)other)->offset;

	return (first > second) - (first < second);
}

static struct buffer *claimed_find(struct channel_arena *arena)
{
	return bsearch(&arena->claimed, arena->buffers, arena->count,
		       sizeof(struct buffer), by_offset);
}

/* Shared memory knows nothing of an acquired buffer, so it is free after the program's death. */
void channel_arena_acquire(struct petal_channel *channel)
{
	struct buffer *buffer = claimed_find(channel->arena);

	buffer->acquired = channel->claim.bytes;
	buffer->acquired_length = channel->claim.length;
	channel->arena->acquired++;
	channel_claim_drop(channel);
}

static struct buffer *acquired_find(struct channel_arena *arena,
				    const void *bytes)
{
	for (uint32_t i = 0; arena && bytes && i < arena->count; i++) {
		if (arena->buffers[i].acquired == bytes)
			return &arena->buffers[i];
	}
	return NULL;
}

bool channel_arena_is_acquired(const struct petal_channel *channel,
			       const void *bytes, uint32_t length)
{
	const struct buffer *buffer = acquired_find(channel->arena, bytes);

	return buffer && length <= buffer->acquired_length;
}

static const struct buffer *acquired_end(struct channel_arena *arena,
					 const void *bytes)
{
	struct buffer *buffer = acquired_find(arena, bytes);

	buffer->acquired = NULL;
	arena->acquired--;
	return buffer;
}

void channel_arena_reclaim(struct petal_channel *channel, const void *bytes)
{
	const struct buffer *buffer = acquired_end(channel->arena, bytes);

	channel->arena->claimed = *buffer;
	channel->claim.bytes = channel->own->arena.base + buffer->offset;
	channel->claim.length = buffer->acquired_length;
	channel->claim.entry = buffer->entry;
}

void channel_arena_discard(struct petal_channel *channel, const void *bytes)
{
	acquired_end(channel->arena, bytes);
}

void channel_arena_send(struct petal_channel *channel, uint32_t length,
			uint64_t token, void *ref)
{
	struct channel_arena *arena = channel->arena;
	struct buffer *buffer = claimed_find(arena);
	struct channel_entry *entry = entry_of(channel, buffer);
	struct channel_ref *shared = ref;
	uint64_t start = (uint64_t)((uint8_t *)channel->claim.bytes -
				    channel->own->arena.base);

	if (buffer->forwarded) {
		arena->forwarded_bytes += buffer->forwarded;
		start += CHANNEL_PROXY;
		token -= CHANNEL_PROXY;
	} else {
		/* The message may end before its claim does. The space before it stays in use. */
		buffer->bytes = start - buffer->offset +
				channel_round_up(length ? length : 1, 64);
	}
	buffer->token = token;
	/* A server never waits, so the option does not limit its answers. */
	if (channel->mode != CHANNEL_SERVER) {
		arena->unread++;
		arena->unread_bytes += buffer->bytes;
	}
	petal_store(&entry->offset, buffer->offset, PETAL_RELAXED);
	petal_store(&entry->bytes, buffer->bytes, PETAL_RELAXED);
	petal_store(&entry->token, token, PETAL_RELEASE(PIN));
	petal_store(&shared->offset, start, PETAL_RELAXED);
	petal_store(&shared->length, length, PETAL_RELAXED);
	petal_store(&shared->entry, buffer->entry, PETAL_RELAXED);
	channel->claim.entry = CHANNEL_NONE;
}

bool channel_arena_is_used(const struct petal_channel *channel)
{
	return channel->arena &&
	       channel->own->arena.ready >
		       channel_round_up(channel_round_up(channel->arena->floor,
							 LARGE_BYTES),
					channel->page_bytes);
}

int channel_arena_refusal(const struct petal_channel *channel)
{
	return channel->arena ? channel->arena->refusal : 0;
}

/* ---- memory ---- */

static uint64_t used_end(const struct channel_arena *arena)
{
	const struct buffer *last =
		&arena->buffers[arena->count ? arena->count - 1 : 0];

	return arena->count ? last->offset + last->bytes
			    : CHANNEL_ENTRIES_BYTES;
}

void channel_arena_trim(struct petal_channel *channel, bool now)
{
	struct channel_arena *arena = channel->arena;
	struct channel_view *view = &channel->own->arena;
	uint64_t end;

	arena->refusal = 0;
	if (!now &&
	    (channel->fixed_bytes || channel->patrol_ns < arena->trim_ns))
		return;
	if (channel->fixed_bytes) {
		petal_store(&channel->seat->fixed_bytes, 0, PETAL_RELAXED);
		arena->floor = CHANNEL_ENTRIES_BYTES;
	}
	/* The program is leaving. */
	for (uint32_t i = 0; now && i < arena->count; i++)
		arena->buffers[i].acquired = NULL;
	collect(channel);
	end = now ? used_end(arena) : arena->peak;
	end = channel_round_up(end > arena->floor ? end : arena->floor,
			       LARGE_BYTES);
	end = channel_round_up(end, channel->page_bytes);
	if (end < view->ready || (now && end < view->bytes))
		channel_view_trim(channel, view, end);
	arena->peak = used_end(arena);
	arena->trim_ns = channel->patrol_ns + TRIM_NS;
	/* Neighbours may have freed memory. A budget far above the arena's size limits nothing. */
	if (view->ready < arena->measured_bytes)
		arena->measured_bytes = view->ready;
	if (!now && view->ready > arena->budget_bytes / 4)
		measure(channel);
}

/* ---- opening ---- */

static int arena_make(struct petal_channel *channel)
{
	struct channel_view view;
	int err = channel_area_reserve(channel, channel_arena_span(channel),
				       &view);

	if (!err)
		err = channel_view_allocate(channel, &view, 0,
					    CHANNEL_ENTRIES_BYTES);
	if (err)
		return err;
	memset(view.base, 0, CHANNEL_ENTRIES_BYTES);
	channel->own->arena = view;
	channel->own->entries = (void *)view.base;
	petal_store(&channel->seat->arena, view.offset, PETAL_RELEASE(AREA));
	return 0;
}

/* Lists the buffers that the seat's last owner has left. */
static int buffers_load(struct petal_channel *channel,
			struct channel_arena *arena)
{
	struct channel_view *view = &channel->own->arena;
	uint32_t unused = 0;
	uint64_t end = CHANNEL_ENTRIES_BYTES;
	int err;

	for (uint32_t i = CHANNEL_ENTRIES; i-- > 0;) {
		struct channel_entry *entry = channel_entry(channel->own, i);
		struct buffer buffer = {
			.token = petal_load(&entry->token, PETAL_RELAXED),
			.offset = petal_load(&entry->offset, PETAL_RELAXED),
			.bytes = petal_load(&entry->bytes, PETAL_RELAXED),
			.entry = i,
		};

		/* The last owner died before it published this message. */
		if (channel->mode == CHANNEL_WRITER &&
		    buffer.token > channel->own->pos)
			token_clear(channel, &buffer);
		if (buffer.bytes &&
		    (buffer.token || !channel_entry_is_free(entry))) {
			arena->buffers[arena->count++] = buffer;
			continue;
		}
		petal_store(&entry->bytes, 0, PETAL_RELEASE(PIN));
		arena->unused[unused++] = (uint16_t)i;
	}
	qsort(arena->buffers, arena->count, sizeof(*arena->buffers), by_offset);
	for (uint32_t i = 0; i < arena->count; i++) {
		const struct buffer *buffer = &arena->buffers[i];

		if (buffer->offset < end || buffer->offset > view->bytes ||
		    (buffer->offset | buffer->bytes) % 64 ||
		    buffer->bytes > PETAL_CHANNEL_LENGTH_MAX)
			return -PETAL_ECORRUPT;
		end = buffer->offset + buffer->bytes;
	}
	/* All pages up to the last buffer have memory. */
	err = channel_view_reach(channel, view, end - 1, end);
	for (uint32_t i = 0; i < arena->count && !err; i++) {
		struct buffer *buffer = &arena->buffers[i];
		struct channel_proxy proxy;

		if (channel->mode != CHANNEL_WRITER ||
		    !(buffer->token & CHANNEL_PROXY) ||
		    buffer->bytes != sizeof(proxy))
			continue;
		channel_copy_racy(&proxy, view->base + buffer->offset,
				  sizeof(proxy));
		buffer->forwarded = proxy.ref.length;
	}
	return err;
}

int channel_arena_open(struct petal_channel *channel, uint64_t bytes)
{
	struct channel_view *view = &channel->own->arena;
	struct channel_arena *arena;
	int err = channel_way_map_arena(channel, channel->own);

	if (err == -EAGAIN)
		err = arena_make(channel);
	if (err)
		return err;
	arena = calloc(1, sizeof(*arena));
	if (!arena)
		return -ENOMEM;
	if (channel->fixed_bytes) {
		bytes = channel->fixed_bytes;
		channel_prefault(arena, sizeof(*arena));
	}
	arena->floor = CHANNEL_ENTRIES_BYTES + bytes < view->bytes
			       ? CHANNEL_ENTRIES_BYTES + bytes
			       : view->bytes;
	err = buffers_load(channel, arena);
	if (!err && arena->floor > view->ready)
		err = channel_view_allocate(channel, view, view->ready,
					    arena->floor);
	if (err) {
		free(arena);
		return err;
	}
	/* The pages that the last owner has left are not mapped in this process yet. */
	if (channel->fixed_bytes)
		madvise(view->base, view->ready, MADV_POPULATE_WRITE);
	channel->arena = arena;
	arena->budget_bytes = UINT64_MAX;
	petal_store(&channel->seat->fixed_bytes, channel->fixed_bytes,
		    PETAL_RELAXED);
	arena->peak = used_end(arena);
	return 0;
}
