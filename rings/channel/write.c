/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A sender or a publisher appends records to the ring of its seat. It looks at its readers only
 * when it has used up the space that it knows to be free.
 */
#include "rings/channel/private.h"

#include <string.h>

/* A publisher gives up so many bytes of old records more than it needs. */
#define HEAD_STEP UINT64_C(4096)
/* Senders that follow each other in a seat may leave so many rings of unread messages. */
#define INHERITED_MAX 64u
/* Besides its history, a ring holds a claim and padding, and gives up whole records. */
#define HISTORY_SPARE 4u

/* A writer asks for the cache lines so far ahead, which readers had one lap ago. */
#define AHEAD_BYTES 2048u
/* Asking for all lines of longer records gains nothing. */
#define OWNED_BYTES_MAX 4096u

/*
 * Each claim must notice a pause, after which the file may be gone. A clock that has left the cache
 * takes microseconds, so a claim reads the CPU's counter, and the clock follows the message. That
 * works for pauses of a few milliseconds. A writer that spins also learns the counter's rate, and
 * estimates its stamps for pauses up to ESTIMATE_NS.
 *
 * The counter takes up to half of a dense stream's time. So from one sample to the next, a dense
 * sender only compares time(2), which is one load from a page of the kernel. That finds each pause
 * of a second. After a shorter one, stamps are too old until the next sample, which harms only the
 * age in a snapshot. A dense publisher compares the coarse clock, which is in the cache then,
 * because routers and recordings depend on its stamps.
 */
#define ESTIMATE_NS PETAL_MS(400)
#define FRESH_TICKS (UINT32_C(1) << 23)
#define RENEW_TICKS (UINT64_C(1) << 20)

/* GCC would turn __builtin_prefetch() into a prefetch for reading. */
static inline void line_own(const void *address)
{
#if defined(__x86_64__)
	__asm__ volatile("prefetchw (%0)" : : "r"(address));
#else
	__builtin_prefetch(address, 1);
#endif
}

/* ---- time ---- */

#if defined(__x86_64__)

/* An interruption only lowers the measured rate. */
static void clock_open(struct petal_channel *channel)
{
	channel->fresh_ticks = FRESH_TICKS;
	for (int i = 0; i < 3 && channel->spin; i++) {
		uint64_t begin = petal_waiter_ticks(),
			 ns = petal_clock_now_ns(), rate;

		channel_pause(CHANNEL_PAUSE_TICKS);
		ns = petal_clock_now_ns() - ns;
		rate = (ns << CHANNEL_STAMP_TIME) /
		       (petal_waiter_ticks() - begin);
		rate -= rate / 64;
		/* A counter has between 1 and 8 GHz. */
		if (rate <= channel->tick_stamp || rate < 512 || rate > 4096)
			continue;
		channel->tick_stamp = (uint32_t)rate;
		channel->fresh_ticks =
			(uint32_t)((ESTIMATE_NS << CHANNEL_STAMP_TIME) / rate);
	}
}

static inline void clock_read(struct petal_channel *channel)
{
	channel_tick(channel);
	channel->read_stamp = channel->stamp;
	channel->read_ticks = petal_waiter_ticks();
}

static inline bool stamp_is_fresh(const struct petal_channel *channel)
{
	return petal_waiter_ticks() - channel->read_ticks < RENEW_TICKS;
}

/* Return: whether the channel's stamp is good for a message now. */
static inline bool stamp_refresh(struct petal_channel *channel)
{
	uint64_t age = petal_waiter_ticks() - channel->read_ticks, stamp;

	if (likely(age < RENEW_TICKS))
		return true;
	if (unlikely(age >= channel->fresh_ticks))
		return false;
	stamp = channel->read_stamp +
		(age * channel->tick_stamp >> CHANNEL_STAMP_TIME
						      << CHANNEL_STAMP_TIME);
	if ((int64_t)(stamp - channel->stamp) > 0)
		channel->stamp = stamp;
	channel->is_due = true;
	return true;
}

#else

static void clock_open(struct petal_channel *channel)
{
	(void)channel;
}

static inline void clock_read(struct petal_channel *channel)
{
	channel_tick(channel);
}

static inline bool stamp_is_fresh(struct petal_channel *channel)
{
	channel_tick(channel);
	return true;
}

static inline bool stamp_refresh(struct petal_channel *channel)
{
	channel_tick(channel);
	return true;
}

#endif

/* ---- space ---- */

/* Decides which messages lie in the ring. A whole history of them must fit. */
static void limits_set(struct petal_channel *channel)
{
	uint64_t ring = channel->own->area.bytes, bytes = ring / 4;

	if (channel->history)
		bytes = (ring - ring / 8) / (channel->history + HISTORY_SPARE);
	if (channel->claim_mask && bytes > CHANNEL_BOUNCE_BYTES)
		bytes = CHANNEL_BOUNCE_BYTES;
	channel->small_bytes = bytes > channel->claim_mask
				       ? (uint32_t)bytes - channel->claim_mask
				       : 0;
	channel->quick_bytes =
		channel->claim_mask || sanitizer_is_on()
			? 0
			: (uint32_t)(bytes < PETAL_FAR_ALL_BYTES
					     ? bytes
					     : PETAL_FAR_ALL_BYTES);
	channel->short_span =
		channel->quick_bytes >= channel_extent(CHANNEL_SHORT_MAX) &&
				!channel->keys.count && !channel->host
			? CHANNEL_SHORT_SPAN
			: 0;
}

static int ring_grow(struct petal_channel *channel, uint64_t bytes)
{
	struct channel_way *own = channel->own;
	struct channel_view view;
	int err = channel_area_make(channel, bytes, &view);

	if (err)
		return err;
	for (uint64_t pos = channel->head, step; pos < own->pos; pos += step) {
		step = channel_to_end(own, pos);
		if (step > own->pos - pos)
			step = own->pos - pos;
		memcpy(view.base + (pos & (bytes - 1)),
		       channel_record_at(own, pos), step);
	}
	channel_area_show(own, &view);
	limits_set(channel);
	return 0;
}

/* How far the slowest subscriber has come. Only if that is before @wanted, the result is exact. */
static uint64_t slowest_pos(struct petal_channel *channel, uint64_t wanted)
{
	const struct channel_set *present =
		&channel_shared(channel)->present[CHANNEL_READERS];
	uint32_t slowest = channel->slowest;

	if (channel->slowest_pos >= wanted)
		return channel->slowest_pos;
	/*
	 * A subscriber that stays behind must not make the publisher look at all of them each
	 * time.
	 */
	if (!channel_set_has(present, slowest) ||
	    petal_load(&channel_cursor(channel, channel->index, slowest)->pos,
		       PETAL_RELAXED) > channel->head)
		channel->slowest_pos = channel_gate(channel, channel->index,
						    channel->head,
						    channel->own->pos, true,
						    &channel->slowest);
	/* A subscriber that is just joining has no position yet. */
	return petal_load(&channel_seat(channel, CHANNEL_READERS,
					channel->slowest)
				   ->is_ready,
			  PETAL_RELAXED)
		       ? channel->slowest_pos
		       : wanted;
}

static uint64_t *start_of(struct petal_channel *channel, uint64_t pos)
{
	return &channel->starts[pos / HEAD_STEP %
				(sizeof(channel->starts) / sizeof(uint64_t))];
}

/*
 * A record about a step behind @wanted, at which the head moved one lap ago. That saves a walk over
 * all records. Return: its position, at most @limit; or the head.
 */
static uint64_t head_jump(struct petal_channel *channel, uint64_t wanted,
			  uint64_t limit)
{
	for (uint64_t pos = wanted; pos <= wanted + 2 * HEAD_STEP;
	     pos += HEAD_STEP) {
		uint64_t start = *start_of(channel, pos);

		if (start - wanted - HEAD_STEP / 2 < HEAD_STEP &&
		    start <= limit)
			return start;
	}
	return channel->head;
}

/* Moves a publisher's head over whole records, to @wanted or a little further. */
static void head_move(struct petal_channel *channel, uint64_t wanted)
{
	const struct channel_way *own = channel->own;
	uint64_t step = own->area.bytes / 8 < HEAD_STEP ? own->area.bytes / 8
							: HEAD_STEP;
	uint64_t head = channel->head, lost = 0,
		 read_pos = channel->kind == CHANNEL_QUEUE
				    ? UINT64_MAX
				    : slowest_pos(channel, wanted + 2 * step);

	*start_of(channel, own->pos) = own->pos;
	/* Only a walk can count losses. */
	if (step == HEAD_STEP && !channel->history)
		head = head_jump(channel, wanted,
				 read_pos < channel->gate ? read_pos
							  : channel->gate);
	if (head != channel->head)
		step = 0;
	while (head < wanted + step && head < channel->gate) {
		const struct channel_record *record =
			channel_record_at(own, head);

		/* The arena counts the losses of buffers. */
		lost += head >= read_pos &&
			!(petal_load(&record->stamp, PETAL_RELAXED) &
			  (CHANNEL_PADDING | CHANNEL_BUFFER));
		head += channel_extent(
			petal_load(&record->length, PETAL_RELAXED));
	}
	channel_count(&channel->seat->lost, lost);
	channel->head = head < channel->gate ? head : channel->gate;
	petal_store(&channel->seat->head, channel->head, PETAL_RELEASE(LAP));
	petal_fence(PETAL_RELEASE(LAP));
}

/* The word behind a record must be free, too, because the writer zeroes it. */
static bool fits(const struct petal_channel *channel, uint64_t end)
{
	return end + sizeof(struct channel_record) - channel->head <=
	       channel->own->area.bytes;
}

/* The size that the ring should have. The wish of a subscriber ends when it leaves. */
static uint64_t ring_wish(struct petal_channel *channel)
{
	const struct channel_shared *shared = channel_shared(channel);
	uint64_t largest = channel_wish_bytes(channel),
		 wish = channel->own->area.bytes;
	uint32_t changes = petal_load(&shared->changes, PETAL_RELAXED);

	if (likely(largest <= wish) || channel->fixed_bytes ||
	    changes == channel->wish_changes)
		return wish;
	if (channel->kind == CHANNEL_QUEUE)
		return largest;
	channel->wish_changes = changes;
	for (enum channel_side side = CHANNEL_WRITERS; side <= CHANNEL_READERS;
	     side++) {
		channel_set_for_each (i, &shared->present[side]) {
			const struct channel_seat *seat =
				channel_seat(channel, side, i);
			uint64_t bytes =
				petal_load(&seat->wish_bytes, PETAL_RELAXED);

			while (wish < bytes && wish < largest)
				wish *= 2;
		}
	}
	return wish;
}

/* Return: whether there is more space now. */
static bool space_find(struct petal_channel *channel, uint64_t end)
{
	const struct channel_way *own = channel->own;
	uint64_t wish = ring_wish(channel);
	uint64_t wanted = end + sizeof(struct channel_record) - own->area.bytes;

	if (unlikely(wish > own->area.bytes &&
		     wish != channel->refused_bytes)) {
		if (ring_grow(channel, wish) == 0)
			return true;
		channel->refused_bytes = wish;
	}
	/* A subscriber that asks for the history starts before the last gate. */
	if (channel->gate < wanted || channel->history)
		channel->gate = channel_gate(channel, channel->index,
					     channel->head, own->pos, false,
					     NULL);
	if (channel->gate < wanted)
		return false;
	if (!channel->retains)
		channel->head = channel->gate;
	else
		head_move(channel, wanted);
	return true;
}

/* Return: the payload of the next record; NULL: the ring is full. */
static inline void *record_claim(struct petal_channel *channel, uint32_t length,
				 uint32_t mask)
{
	const struct channel_way *own = channel->own;
	uint64_t extent = channel_extent(length), padding;

	do {
		padding = -(own->pos + sizeof(struct channel_record)) & mask;
		if (unlikely(padding + extent > channel_to_end(own, own->pos)))
			padding = channel_to_end(own, own->pos);
		if (likely(fits(channel, own->pos + padding + extent))) {
			channel->claim.padding = (uint32_t)padding;
			return channel_record_at(own, own->pos + padding) + 1;
		}
	} while (space_find(channel, own->pos + padding + extent));
	return NULL;
}

static inline int claim_try(struct petal_channel *channel, uint32_t length,
			    enum channel_space space)
{
	channel->quick_end = 0;
	if (unlikely(space != CHANNEL_ANYWHERE ||
		     channel_extent(length) > channel->small_bytes)) {
		if (length > PETAL_CHANNEL_LENGTH_MAX)
			return -EMSGSIZE;
		if (!record_claim(channel, sizeof(struct channel_ref), 0))
			return -EAGAIN;
		if (space == CHANNEL_SOURCE)
			return channel_arena_claim_proxy(channel, length);
		return space == CHANNEL_ACQUIRED_BUFFER
			       ? 0
			       : channel_arena_claim(channel, length);
	}
	channel->claim.bytes =
		record_claim(channel, length, channel->claim_mask);
	/* Readers skip only one padding record, so none can follow that at the end of the ring. */
	if (unlikely((uintptr_t)channel->claim.bytes & channel->claim_mask))
		channel->claim.bytes = channel->bounce;
	channel->claim.length = length;
	return channel->claim.bytes ? 0 : -EAGAIN;
}

static void full_note(struct petal_channel *channel)
{
	channel_full(channel,
		     channel_gate(channel, channel->index, channel->head,
				  channel->own->pos, false, NULL));
}

static __attribute__((noinline)) int claim_wait(struct petal_channel *channel,
						uint32_t length,
						uint64_t timeout_ns,
						enum channel_space space)
{
	struct channel_wait wait = { .timeout_ns = timeout_ns };
	int err;

	do {
		full_note(channel);
		err = channel_wait(channel, &wait);
		if (!err)
			err = claim_try(channel, length, space);
	} while (err == -EAGAIN);
	channel_wait_end(channel, &wait);
	channel->wants_space = err == -ETIMEDOUT;
	channel->wanted_length = length;
	channel->wanted_space = space;
	return err;
}

/*
 * A writer that follows its reader closely around a full ring takes the reader's cache lines away.
 * So it pauses for a few microseconds, which delays no message: the reader has a ring of them.
 */
static void headroom_await(struct petal_channel *channel)
{
	const struct channel_way *own = channel->own;
	uint64_t wanted = own->pos - own->area.bytes + own->area.bytes / 8;

	if (channel->kind != CHANNEL_QUEUE || channel->host ||
	    own->pos < own->area.bytes ||
	    channel_gate(channel, channel->index, channel->head, own->pos,
			 false, NULL) >= wanted)
		return;
	channel_pause(channel_pause_max(own));
}

static bool is_too_long(const struct petal_channel *channel, uint32_t length)
{
	return length > PETAL_FAR_ALL_BYTES && channel->is_far &&
	       strchr(channel->name, '*');
}

static __attribute__((noinline)) int claim_any(struct petal_channel *channel,
					       uint32_t length,
					       uint64_t timeout_ns,
					       enum channel_space space)
{
	int err;

	channel_claim_drop(channel);
	channel->quick_end = 0;
	if (is_too_long(channel, length))
		return -EMSGSIZE;
	if (channel->is_removed)
		return -EIDRM;
	if (timeout_ns &&
	    !fits(channel, channel->own->pos + channel_extent(length)))
		headroom_await(channel);
	err = claim_try(channel, length, space);
	if (unlikely(err == -EAGAIN))
		err = claim_wait(channel, length, timeout_ns, space);
	if (likely(!err))
		channel_not_full(channel);
	else
		channel_chores(channel);
	return err;
}

/* Claims a record if it needs neither a buffer, nor padding, nor a look at the readers. */
static inline bool claim_quick(struct petal_channel *channel, uint32_t length,
			       void **ret_bytes)
{
	uint64_t extent = channel_extent(length);

	if (unlikely(extent > channel->quick_bytes ||
		     (uintptr_t)channel->quick + extent >= channel->quick_end))
		return false;
	channel->claim.length = length;
	*ret_bytes = channel->claim.bytes = channel->quick + 1;
	return true;
}

static __attribute__((noinline, hot)) int
claim(struct petal_channel *channel, uint32_t length, uint64_t timeout_ns,
      void **ret_bytes, enum channel_space space)
{
	int err;

	clock_read(channel);
	if (likely(space == CHANNEL_ANYWHERE &&
		   claim_quick(channel, length, ret_bytes)))
		return 0;
	err = claim_any(channel, length, timeout_ns, space);
	if (!err)
		*ret_bytes = channel->claim.bytes;
	return err;
}

/* The space is claimed first, so that few registers must outlive the call of the clock. */
static __attribute__((noinline)) CHANNEL_HOT int
claim_confirm(struct petal_channel *channel, void **ret_bytes)
{
	if (likely(channel_time_mark(channel) == channel->dense_mark)) {
		*ret_bytes = channel->claim.bytes;
		return 0;
	}
	channel->dense_mark = 0;
	return claim(channel, channel->claim.length, 0, ret_bytes,
		     CHANNEL_ANYWHERE);
}

CHANNEL_HOT int channel_writer_claim(struct petal_channel *channel,
				     uint32_t length, uint64_t timeout_ns,
				     void **ret_bytes)
{
	void *bytes;

	if (channel->dense_mark)
		return likely(claim_quick(channel, length, &bytes))
			       ? claim_confirm(channel, ret_bytes)
			       : claim(channel, length, timeout_ns, ret_bytes,
				       CHANNEL_ANYWHERE);
	/* The lines of the record travel while the CPU reads its counter. */
	line_own(channel->quick);
	line_own((void *)((uintptr_t)channel->quick + 64));
	if (likely(stamp_refresh(channel) &&
		   claim_quick(channel, length, ret_bytes)))
		return 0;
	return claim(channel, length, timeout_ns, ret_bytes, CHANNEL_ANYWHERE);
}

int channel_writer_loan(struct petal_channel *channel, uint32_t length,
			uint64_t timeout_ns, void **ret_bytes)
{
	return claim(channel, length, timeout_ns, ret_bytes,
		     CHANNEL_NEW_BUFFER);
}

int channel_writer_claim_proxy(struct petal_channel *channel, uint32_t length,
			       uint64_t timeout_ns)
{
	void *unused;

	return claim(channel, length, timeout_ns, &unused, CHANNEL_SOURCE);
}

bool channel_writer_is_ready(struct petal_channel *channel)
{
	if (!channel->wants_space || !channel->is_full)
		return false;
	channel->wants_space = !channel->is_removed &&
			       claim_try(channel, channel->wanted_length,
					 channel->wanted_space) == -EAGAIN;
	channel_claim_drop(channel);
	return !channel->wants_space;
}

/* ---- publishing ---- */

static inline void tail_show(struct channel_seat *seat, uint64_t pos,
			     uint64_t count)
{
	petal_store(&seat->count, count, PETAL_RELAXED);
	petal_store(&seat->tail, pos | count % 16, PETAL_RELEASE(FILL));
}

static void tail_store(struct petal_channel *channel)
{
	tail_show(channel->seat, channel->own->pos, channel->count);
}

void channel_writer_skip(struct petal_channel *channel, uint64_t count)
{
	channel->count += count;
	tail_store(channel);
}

/* Each message of a publisher with keys must pass this call last before append(). */
static inline int admit(struct petal_channel *channel, const void *bytes,
			uint32_t length)
{
	return channel->keys.count ? channel_latest_admit(channel->own->latest,
							  bytes, length)
				   : 0;
}

/* Makes the claim a record, but wakes nobody. @source: the entry that gets @pin, or NULL. */
static void append(struct petal_channel *channel, uint32_t length,
		   struct channel_entry *source, uint32_t pin)
{
	struct channel_way *own = channel->own;
	const void *payload = channel->claim.bytes;
	uint32_t padding = channel->claim.padding, stored = length;
	struct channel_record *record =
		channel_record_at(own, own->pos + padding);
	uint64_t stamp = channel_stamp(channel) | CHANNEL_RECORD;
	uint64_t end = own->pos + padding + channel_extent(length);

	if (unlikely(channel->claim.entry != CHANNEL_NONE)) {
		stored = sizeof(struct channel_ref);
		end = own->pos + padding + channel_extent(stored);
		stamp |= CHANNEL_BUFFER;
		channel_arena_send(channel, length, end, record + 1);
		/* [PIN] A sweep that sees this pin also sees the proxy. */
		if (source)
			channel_entry_pin(source, pin);
	} else if (unlikely(channel->claim.bytes != record + 1)) {
		channel_copy(record + 1, channel->claim.bytes, length);
	}
	channel_edge_begin(channel);
	petal_store(&channel_record_at(own, end)->stamp, 0, PETAL_RELAXED);
	petal_store(&record->length, stored, PETAL_RELAXED);
	petal_store(&record->number, (uint32_t)channel->count, PETAL_RELAXED);
	petal_store(&record->stamp, stamp, PETAL_RELEASE(FILL));
	if (unlikely(padding)) {
		record = channel_record_at(own, own->pos);
		petal_store(&record->length,
			    padding - (uint32_t)sizeof(*record), PETAL_RELAXED);
		petal_store(&record->stamp, CHANNEL_PADDING,
			    PETAL_RELEASE(FILL));
	}
	own->pos = end;
	channel->count++;
	channel->claim.bytes = NULL;
	channel_count(&channel->seat->bytes, length);
	if (own->latest)
		channel_latest_store(
			own->latest,
			&(struct channel_found){ .stamp = stamp,
						 .end = end,
						 .payload = payload,
						 .length = length },
			channel->count);
	tail_store(channel);
}

/* Opens the short path, up to the end of the ring or of the space that is known to be free. */
static void quick_open(struct petal_channel *channel)
{
	const struct channel_way *own = channel->own;
	uint64_t left = channel->head + own->area.bytes - own->pos;

	if (left > channel_to_end(own, own->pos))
		left = channel_to_end(own, own->pos);
	channel->claim.padding = 0;
	channel->quick = channel_record_at(own, own->pos);
	channel->quick_end =
		channel->is_removed ? 0 : (uintptr_t)channel->quick + left;
	if (channel->owned_pos == own->pos + left)
		return;
	/* No earlier record has asked for the first lines of new space. */
	channel->owned_pos = own->pos + left;
	for (uint64_t at = 128; at < left && at < AHEAD_BYTES; at += 64)
		line_own((uint8_t *)channel->quick + at);
}

/* Whether the stamp lies in the future, because the counter has jumped. */
static bool stamp_is_ahead(const struct petal_channel *channel)
{
	uint64_t now_ns = petal_clock_now_ns() - channel->clock_offset_ns;

	return channel->stamp - (now_ns << CHANNEL_STAMP_TIME) - 1 <
	       ESTIMATE_NS << CHANNEL_STAMP_TIME;
}

/* Does everything that can wait until the message has left. */
static __attribute__((noinline, hot)) int
publish_end(struct petal_channel *channel)
{
	channel_notify(channel);
	if (!channel->is_due)
		return 0;
	/* The order of writers needs stamps that precede the end of their send. */
	if (channel->tick_stamp && stamp_is_ahead(channel)) {
		channel->tick_stamp = 0;
		channel->fresh_ticks = FRESH_TICKS;
		while (stamp_is_ahead(channel))
			petal_waiter_pause();
	}
	clock_read(channel);
	channel_chores(channel);
	return 0;
}

static __attribute__((noinline)) int publish_any(struct petal_channel *channel,
						 uint32_t length)
{
	int err = admit(channel, channel->claim.bytes, length);

	if (err)
		return err;
	append(channel, length, NULL, 0);
	quick_open(channel);
	return publish_end(channel);
}

void channel_writer_refer(struct petal_channel *channel, uint32_t length,
			  struct channel_entry *entry, uint32_t pin)
{
	append(channel, length, entry, pin);
	quick_open(channel);
	publish_end(channel);
}

/* Publishes a plain record, which has @left bytes of the short path before it. */
static inline void record_show(struct channel_record *record, uint32_t length,
			       uint64_t number, uint64_t stamp, uint64_t left)
{
	petal_store(&record[channel_extent(length) / sizeof(*record)].stamp, 0,
		    PETAL_RELAXED);
	petal_store(&record->length, length, PETAL_RELAXED);
	petal_store(&record->number, (uint32_t)number, PETAL_RELAXED);
	petal_store(&record->stamp, stamp, PETAL_RELEASE(FILL));
	if (likely(left > AHEAD_BYTES + 128u)) {
		line_own((uint8_t *)record + AHEAD_BYTES);
		line_own((uint8_t *)record + AHEAD_BYTES + 64);
	}
	/* The next records probably have this length, too, and need as many lines. */
	if (unlikely(length > 128) && length <= OWNED_BYTES_MAX &&
	    left > AHEAD_BYTES + 128u + length) {
		for (uint32_t at = 128; at < length + 64; at += 64)
			line_own((uint8_t *)record + AHEAD_BYTES + at);
	}
}

/* Publishes the plain record of the short path, whose payload is written. */
static inline __attribute__((always_inline)) int
publish_plain(struct petal_channel *channel, struct channel_record *record,
	      uint32_t length)
{
	uint64_t extent = channel_extent(length), count = channel->count, pos;
	struct channel_seat *seat;

	record_show(record, length, count,
		    channel_stamp_plain(channel) | CHANNEL_RECORD,
		    channel->quick_end - (uintptr_t)record);
	/* The way lies in another page. An earlier load from it would hold the stamp back. */
	pos = channel->own->pos += extent;
	seat = channel->seat;
	channel->countdown--;
	channel->quick = record + extent / sizeof(*record);
	channel->count = count + 1;
	channel_count(&seat->bytes, length);
	tail_show(seat, pos, count + 1);
	return unlikely(channel->is_due || channel_is_awaited(channel))
		       ? publish_end(channel)
		       : 0;
}

CHANNEL_HOT int channel_writer_publish(struct petal_channel *channel,
				       uint32_t length)
{
	if (unlikely(!channel->quick_end || channel->countdown == 1 ||
		     !channel->short_span))
		return publish_any(channel, length);
	channel->claim.bytes = NULL;
	return publish_plain(channel, channel->quick, length);
}

static __attribute__((noinline)) CHANNEL_HOT int
send_any(struct petal_channel *channel, const void *bytes, uint32_t length,
	 uint64_t timeout_ns)
{
	if (!channel_is_claimed(channel, bytes, length)) {
		void *space = NULL;
		int err = unlikely(channel->keys.count &&
				   length > channel->keys.value_bytes)
				  ? -EMSGSIZE
				  : channel_writer_claim(channel, length,
							 timeout_ns, &space);

		if (err)
			return err;
		channel_copy(space, bytes, length);
		err = channel_writer_publish(channel, length);
		if (unlikely(err))
			channel_claim_drop(channel);
		return err;
	}
	return channel_writer_publish(channel, length);
}

/* The usual send: a short message that needs no search for space, and no sample. */
static inline __attribute__((always_inline)) int
send_short(struct petal_channel *channel, const uint8_t *bytes, uint32_t length,
	   uint64_t timeout_ns)
{
	struct channel_record *record = channel->quick;
	uint8_t *to = (uint8_t *)(record + 1);

	if (length - CHANNEL_SHORT_MIN >= CHANNEL_SHORT_SPAN)
		unreachable();
	if (unlikely((uintptr_t)record + channel_extent(length) >=
			     channel->quick_end ||
		     channel->claim.bytes || channel->countdown == 1))
		return send_any(channel, bytes, length, timeout_ns);
	channel_copy_short(to, bytes, length);
	return publish_plain(channel, record, length);
}

/* A function of its own, so that other writers save no registers for the call of the clock. */
static __attribute__((noinline)) CHANNEL_HOT int
send_dense(struct petal_channel *channel, const void *bytes, uint32_t length,
	   uint64_t timeout_ns)
{
	return likely(channel_time_mark(channel) == channel->dense_mark)
		       ? send_short(channel, bytes, length, timeout_ns)
		       : send_any(channel, bytes, length, timeout_ns);
}

CHANNEL_HOT int channel_writer_send(struct petal_channel *channel,
				    const void *bytes, uint32_t length,
				    uint64_t timeout_ns)
{
	if (unlikely(length - CHANNEL_SHORT_MIN >= channel->short_span))
		return send_any(channel, bytes, length, timeout_ns);
	if (channel->dense_mark)
		return send_dense(channel, bytes, length, timeout_ns);
	/* The lines of the record travel while the CPU reads its counter. */
	line_own(channel->quick);
	line_own((void *)((uintptr_t)channel->quick + 64));
	return likely(stamp_is_fresh(channel))
		       ? send_short(channel, bytes, length, timeout_ns)
		       : send_any(channel, bytes, length, timeout_ns);
}

int channel_writer_submit(struct petal_channel *channel, const void *bytes,
			  uint32_t length, uint64_t timeout_ns)
{
	void *unused;
	int err = channel_arena_is_acquired(channel, bytes, length)
			  ? admit(channel, bytes, length)
			  : -EINVAL;

	if (!err)
		err = claim(channel, length, timeout_ns, &unused,
			    CHANNEL_ACQUIRED_BUFFER);
	if (err)
		return err;
	channel_arena_reclaim(channel, bytes);
	return channel_writer_publish(channel, length);
}

/* ---- batches ---- */

/* A call of memmove() takes longer than the copy of a short message. */
static inline void copy_short(uint8_t *to, const uint8_t *from, size_t length)
{
	if (length < 32 || length > 256) {
		channel_copy(to, from, (uint32_t)length);
		return;
	}
	for (size_t at = 0; at < length - 32; at += 32)
		memcpy(to + at, from + at, 32);
	memcpy(to + length - 32, from + length - 32, 32);
}

/* Appends messages while they are plain, with the state in registers. Return: their number. */
static uint32_t append_run(struct petal_channel *channel,
			   const struct iovec *messages, uint32_t count)
{
	struct channel_seat *seat = channel->seat;
	struct channel_record *record = channel->quick;
	uint64_t stamp = channel_stamp_plain(channel) | CHANNEL_RECORD;
	uint64_t pos = channel->own->pos, number = channel->count, bytes = 0;
	uint64_t most = channel->keys.count ? 0 : channel->quick_bytes,
		 left = channel->quick_end
				? channel->quick_end - (uintptr_t)record
				: 0;
	uint32_t i;

	if (count >= channel->countdown)
		count = channel->countdown - 1;
	for (i = 0; i < count; i++) {
		size_t length = messages[i].iov_len;
		uint64_t extent = channel_extent((uint32_t)length);

		if (unlikely(length > most || extent > most || extent >= left))
			break;
		copy_short((uint8_t *)(record + 1), messages[i].iov_base,
			   length);
		record_show(record, (uint32_t)length, number, stamp, left);
		record += extent / sizeof(*record);
		pos += extent;
		left -= extent;
		bytes += length;
		/* The seat's next owner looks for only one record behind the tail. */
		tail_show(seat, pos, ++number);
	}
	channel->own->pos = pos;
	channel->quick = record;
	channel->count = number;
	channel->countdown -= i;
	channel_count(&seat->bytes, bytes);
	return i;
}

/* The program may wait for space next. Its descriptor is not armed, so it is readable at once. */
static __attribute__((noinline)) void batch_full(struct petal_channel *channel,
						 uint32_t length)
{
	full_note(channel);
	channel->wants_space = true;
	channel->wanted_length = length;
	channel->wanted_space = CHANNEL_ANYWHERE;
	channel_fd_poke(channel);
}

int channel_writer_send_batch(struct petal_channel *channel,
			      const struct iovec *messages, uint32_t count,
			      uint64_t timeout_ns)
{
	uint32_t sent = 0;
	int err = 0;

	channel_claim_drop(channel);
	channel_tick(channel);
	while ((sent += append_run(channel, messages + sent, count - sent)) <
	       count) {
		size_t given = messages[sent].iov_len;
		uint32_t length = given > UINT32_MAX ? UINT32_MAX
						     : (uint32_t)given;

		err = admit(channel, messages[sent].iov_base, length);
		if (err)
			break;
		if (!sent)
			err = claim_any(channel, length, timeout_ns,
					CHANNEL_ANYWHERE);
		else
			err = is_too_long(channel, length)
				      ? -EMSGSIZE
				      : claim_try(channel, length,
						  CHANNEL_ANYWHERE);
		if (err)
			break;
		channel_copy(channel->claim.bytes, messages[sent++].iov_base,
			     length);
		append(channel, length, NULL, 0);
		quick_open(channel);
	}
	if (!sent)
		return err;
	channel_notify(channel);
	if (unlikely(err == -EAGAIN))
		batch_full(channel, (uint32_t)messages[sent].iov_len);
	channel_chores(channel);
	return (int)sent;
}

/* ---- taking over a seat ---- */

static int latest_open(struct petal_channel *channel,
		       struct channel_found *last)
{
	return channel->kind == CHANNEL_BROADCAST
		       ? channel_latest_open(channel, last)
		       : 0;
}

/* The last owner may have died between a record and its tail. */
static int end_find(struct petal_channel *channel)
{
	struct channel_way *own = channel->own;
	struct channel_seat *seat = channel->seat;
	struct channel_found found, *last = NULL;
	uint64_t oldest;
	int err;

	own->pos = channel_tail_pos(petal_load(&seat->tail, PETAL_RELAXED));
	if (channel_record_read(own, own->pos, &found) == 0) {
		last = &found;
		own->pos = found.end;
		channel->count =
			channel_number_near(channel->count, found.number) + 1;
	}
	if (own->pos > CHANNEL_POS_MAX)
		return -PETAL_ECORRUPT;
	err = latest_open(channel, last);
	if (err)
		return err;
	tail_store(channel);
	oldest = own->pos > own->area.bytes ? own->pos - own->area.bytes : 0;
	if (channel->kind == CHANNEL_QUEUE)
		channel->head = channel_gate(channel, channel->index, oldest,
					     own->pos, false, NULL);
	else
		channel->head = channel_tail_pos(
			petal_load(&seat->head, PETAL_RELAXED));
	channel->gate = channel->head;
	/* In a stub, a writer of release 0.3.0 may have overwritten records behind the head. */
	if (channel->retains)
		petal_store(&seat->head, channel->head, PETAL_RELEASE(LAP));
	if (!channel->is_resumed)
		petal_far_set_past(channel, 0);
	return channel->head < oldest || channel->head > own->pos
		       ? -PETAL_ECORRUPT
		       : 0;
}

static int ring_open(struct petal_channel *channel)
{
	struct channel_way *own = channel->own;
	uint64_t wish = channel->wish_bytes;
	int err = channel_way_map(channel, own);
	uint64_t bytes = own->area.bytes;

	/* Each message of the history needs at least the record of a buffer. */
	while (wish < 2 * channel_extent(sizeof(struct channel_ref)) *
			      (channel->history + HISTORY_SPARE))
		wish *= 2;
	if (err == -EAGAIN) {
		err = latest_open(channel, NULL);
		return err ? err : ring_grow(channel, wish);
	}
	if (!err)
		err = end_find(channel);
	if (!err && bytes < wish)
		err = ring_grow(channel, wish);
	/*
	 * The messages of senders that follow each other share a ring, and so keep their order.
	 * Each of these senders should find space. Without memory for that, it waits sooner.
	 */
	else if (!err && channel->kind == CHANNEL_QUEUE &&
		 own->pos - channel->head > bytes / 2 &&
		 bytes < INHERITED_MAX * wish &&
		 bytes < PETAL_CHANNEL_BYTES_MAX)
		ring_grow(channel, 2 * bytes);
	return err;
}

int channel_writer_open(struct petal_channel *channel)
{
	struct petal_far_name far;
	int err;

	channel->retains =
		channel->kind == CHANNEL_BROADCAST ||
		(channel->is_far && petal_far_name_parse(channel->name, &far) &&
		 far.role == PETAL_CHANNEL_PUBLISH && !petal_far_is_all(&far));
	err = ring_open(channel);
	if (err)
		return err;
	limits_set(channel);
	clock_open(channel);
	channel_writer_follow(channel);
	/* A router may have died between a gap and the record behind it. */
	channel->is_first |= petal_load(&channel->seat->gap, PETAL_RELAXED) !=
			     0;
	if (channel->claim_mask) {
		channel->bounce = channel_payload_new(channel->claim_mask,
						      CHANNEL_BOUNCE_BYTES);
		if (!channel->bounce)
			return -ENOMEM;
		memset(channel->bounce, 0, CHANNEL_BOUNCE_BYTES);
	}
	/* The arena may have a buffer whose record was never published. */
	return channel->fixed_bytes ||
			       petal_load(&channel->seat->arena, PETAL_RELAXED)
		       ? channel_arena_open(channel, 0)
		       : 0;
}
