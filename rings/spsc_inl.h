/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_SPSC_INL_H
#define PETAL_RINGS_SPSC_INL_H

/* "PETALSPS" and "PETALSPC" in memory */
#define PETAL_SPSC_MAGIC UINT64_C(0x5350534c41544550)
#define PETAL_SPSC_CURSOR_MAGIC UINT64_C(0x4350534c41544550)
#define PETAL_SPSC_LAYOUT 3u
#define PETAL_SPSC_LINE_BYTES 64u
#define PETAL_SPSC_STAMP_BYTES 8u
#define PETAL_SPSC_FAR_STAMP_BYTES 16u /* including the checksum */

/* The words that the consumer writes. */
struct petal_spsc_reader {
	struct petal_u64 head;
	uint8_t reserved0[56];
	struct petal_u64 closed; /* the consumer has closed the ring */
	uint8_t reserved1[56];
};

/*
 * The word tail, which the producer writes, is at least 128 bytes away from the consumer's words,
 * because CPUs often fetch two neighbouring cache lines together.
 */
struct petal_spsc_shared {
	struct petal_u64 magic; /* stored last: see [FORMAT] */
	struct petal_u32 layout;
	struct petal_u32 slot_bytes;
	struct petal_u64 slot_count;
	struct petal_u32 kind;
	struct petal_u32 coherence;
	uint8_t reserved0[32];
	struct petal_u64 closed; /* the producer has closed the ring */
	uint8_t reserved1[56];

	struct petal_u64 tail;
	uint8_t reserved2[120];

	/* unused if the cursor is in separate memory */
	struct petal_spsc_reader reader;
};

/* A cursor in separate memory. */
struct petal_spsc_cursor {
	struct petal_u64 magic;
	struct petal_u32 layout;
	uint8_t reserved[116];
	struct petal_spsc_reader reader;
};

static_assert(offsetof(struct petal_spsc_shared, layout) == 8, "layout");
static_assert(offsetof(struct petal_spsc_shared, slot_bytes) == 12, "layout");
static_assert(offsetof(struct petal_spsc_shared, slot_count) == 16, "layout");
static_assert(offsetof(struct petal_spsc_shared, kind) == 24, "layout");
static_assert(offsetof(struct petal_spsc_shared, coherence) == 28, "layout");
static_assert(offsetof(struct petal_spsc_shared, closed) == 64, "layout");
static_assert(offsetof(struct petal_spsc_shared, tail) == 128, "layout");
static_assert(offsetof(struct petal_spsc_shared, reader) == 256, "layout");
static_assert(sizeof(struct petal_spsc_shared) == 384, "layout");
static_assert(offsetof(struct petal_spsc_reader, closed) == 64, "layout");
static_assert(sizeof(struct petal_spsc_reader) == 128, "layout");
static_assert(offsetof(struct petal_spsc_cursor, layout) == 8, "layout");
static_assert(offsetof(struct petal_spsc_cursor, reader) == 128, "layout");
static_assert(sizeof(struct petal_spsc_cursor) == PETAL_SPSC_CURSOR_BYTES,
	      "layout");

/* ---- slots ---- */

static inline uint8_t *petal_spsc_place(const struct petal_spsc *ring,
					uint64_t pos)
{
	uint64_t index = pos & (ring->slot_count - 1);

	return ring->slots + index * ring->stride_bytes;
}

static inline struct petal_u64 *petal_spsc_stamp(const struct petal_spsc *ring,
						 uint64_t pos)
{
	return (struct petal_u64 *)(void *)petal_spsc_place(ring, pos);
}

static inline void *petal_spsc_slot(const struct petal_spsc *ring,
				    uint64_t index)
{
	return petal_spsc_place(ring, ring->pos + index) + ring->stamp_bytes;
}

static inline void *petal_spsc_slot_after(const struct petal_spsc *ring,
					  void *slot)
{
	uint8_t *next = (uint8_t *)slot + ring->stride_bytes;

	if (next < ring->slots_end)
		return next;
	return ring->slots + ring->stamp_bytes;
}

/* The code for far rings is in spsc_far.c. */

static inline bool petal_spsc_is_far(const struct petal_spsc *ring)
{
	return __builtin_expect(ring->stamp_bytes == PETAL_SPSC_FAR_STAMP_BYTES,
				0);
}

__attribute__((cold)) void petal_spsc_far_publish_n(struct petal_spsc *ring,
						    uint64_t count);

/*
 * In a far ring, returns the number of complete messages that are not released. The function stops
 * counting at the message with the number @index, counted from 0.
 */
__attribute__((cold)) uint64_t petal_spsc_far_known(struct petal_spsc *ring,
						    uint64_t index);

/* Discards the producer's cached copy of head, so that the next load reads the memory. */
__attribute__((cold)) void
petal_spsc_far_refresh_head(const struct petal_spsc *ring);

/* Writes head back to memory, so that the producer can see the new value. */
__attribute__((cold)) void
petal_spsc_far_show_head(const struct petal_spsc *ring);

/* Discards the cached copies of head and tail, so that the next loads read the memory. */
__attribute__((cold)) void
petal_spsc_far_refresh_gauges(const struct petal_spsc *ring);

/* ---- the producer ---- */

/* Number of slots that the producer knows to be free. */
static inline uint64_t petal_spsc_room(const struct petal_spsc *ring)
{
	return ring->slot_count - (ring->pos - ring->head_seen);
}

/*
 * Loads head, to find out which slots are free. If a faulty consumer stores a wrong head, the
 * producer may overwrite unread messages, but no memory outside of the ring.
 */
static inline void petal_spsc_look(struct petal_spsc *ring)
{
	uint64_t head;

	if (petal_spsc_is_far(ring))
		petal_spsc_far_refresh_head(ring);
	/* Acquire: the consumer has finished reading the slots up to this head. */
	head = petal_load(&ring->reader->head, PETAL_ACQUIRE(DRAIN));
	if (ring->pos - head <= ring->slot_count && !ring->closed)
		ring->head_seen = head;
}

static inline uint64_t petal_spsc_claim_n(struct petal_spsc *ring,
					  uint64_t want)
{
	uint64_t room = petal_spsc_room(ring);

	if (room < want) {
		petal_spsc_look(ring);
		room = petal_spsc_room(ring);
	}
	return room < want ? room : want;
}

static inline void *petal_spsc_claim(struct petal_spsc *ring)
{
	return petal_spsc_claim_n(ring, 1) ? petal_spsc_slot(ring, 0) : NULL;
}

/*
 * Writes the stamps of several messages. The function copies the fields of @ring to local
 * variables, because otherwise the compiler would load the fields again after each store to shared
 * memory.
 */
static inline void petal_spsc_stamp_n(const struct petal_spsc *ring,
				      uint64_t count)
{
	uint64_t stride_bytes = ring->stride_bytes;
	uint8_t *start = ring->slots;
	uint8_t *end = ring->slots_end;
	uint64_t pos = ring->pos;
	uint8_t *at = petal_spsc_place(ring, pos);

	for (uint64_t last = pos + count; pos != last; pos++) {
		/* Release: a consumer that loads this stamp sees the complete message. */
		petal_store((struct petal_u64 *)(void *)at, pos + 1,
			    PETAL_RELEASE(FILL));
		at += stride_bytes;
		at = at < end ? at : start;
	}
}

static inline void petal_spsc_publish_n(struct petal_spsc *ring, uint64_t count)
{
	uint64_t tail = ring->pos + count;

	if (ring->stamp_bytes == PETAL_SPSC_STAMP_BYTES) {
		petal_spsc_stamp_n(ring, count);
		petal_store(&ring->shared->tail, tail, PETAL_RELAXED);
	} else if (petal_spsc_is_far(ring)) {
		petal_spsc_far_publish_n(ring, count);
	} else {
		/*
		 * Release: if a consumer sees this tail, all messages before the tail are complete.
		 */
		petal_store(&ring->shared->tail, tail, PETAL_RELEASE(SHOW));
	}
	ring->pos = tail;
}

static inline void petal_spsc_publish(struct petal_spsc *ring)
{
	uint64_t tail = ring->pos + 1;

	if (ring->stamp_bytes != PETAL_SPSC_STAMP_BYTES) {
		petal_spsc_publish_n(ring, 1);
		return;
	}
	/* Release: a consumer that loads this stamp sees the complete message. */
	petal_store(petal_spsc_stamp(ring, ring->pos), tail,
		    PETAL_RELEASE(FILL));
	petal_store(&ring->shared->tail, tail, PETAL_RELAXED);
	ring->pos = tail;
}

/* ---- the consumer ---- */

static inline void petal_spsc_store_head(struct petal_spsc *ring)
{
	ring->head_seen = ring->pos;
	/* Release: the consumer's reads of the slots up to the new head come before this store. */
	petal_store(&ring->reader->head, ring->pos, PETAL_RELEASE(DRAIN));
	if (petal_spsc_is_far(ring))
		petal_spsc_far_show_head(ring);
}

/* Stores head if the consumer has released messages since the last store. */
static inline void petal_spsc_idle(struct petal_spsc *ring)
{
	if (ring->head_seen != ring->pos)
		petal_spsc_store_head(ring);
}

/*
 * Number of messages that the consumer can read. The function loads tail only if the consumer does
 * not know yet that the message with the number @index, counted from 0, has arrived. If a faulty
 * producer stores a wrong tail, the consumer may read old messages again, but no memory outside of
 * the ring.
 */
static inline uint64_t petal_spsc_known(struct petal_spsc *ring, uint64_t index)
{
	uint64_t tail;

	if (ring->tail_seen - ring->pos > index)
		return ring->tail_seen - ring->pos;
	if (petal_spsc_is_far(ring))
		return petal_spsc_far_known(ring, index);
	/* Acquire: the consumer sees all messages before this tail completely. */
	tail = petal_load(&ring->shared->tail, PETAL_ACQUIRE(SHOW));
	if (tail - ring->pos <= ring->slot_count)
		ring->tail_seen = tail;
	return ring->tail_seen - ring->pos;
}

static inline bool petal_spsc_is_stamped(const struct petal_spsc *ring,
					 uint64_t pos)
{
	/* Acquire: if the stamp is the expected one, the consumer sees the complete message. */
	return petal_load(petal_spsc_stamp(ring, pos), PETAL_ACQUIRE(FILL)) ==
	       pos + 1;
}

static inline bool petal_spsc_is_ready(struct petal_spsc *ring, uint64_t index)
{
	if (ring->stamp_bytes == PETAL_SPSC_STAMP_BYTES)
		return petal_spsc_is_stamped(ring, ring->pos + index);
	return petal_spsc_known(ring, index) > index;
}

/*
 * Number of complete messages in a stamped ring, up to @want, if the first message is complete. The
 * producer writes the stamps in order, so if a message has its stamp, all earlier messages are
 * complete, too.
 */
static inline uint64_t petal_spsc_stamped_n(const struct petal_spsc *ring,
					    uint64_t want)
{
	uint64_t ready = 1;

	if (petal_spsc_is_stamped(ring, ring->pos + want - 1))
		return want;
	while (want - ready > 1) {
		uint64_t middle = ready + (want - ready) / 2;

		if (petal_spsc_is_stamped(ring, ring->pos + middle - 1))
			ready = middle;
		else
			want = middle;
	}
	return ready;
}

static inline uint64_t petal_spsc_peek_n(struct petal_spsc *ring, uint64_t want)
{
	if (want > ring->slot_count)
		want = ring->slot_count;
	if (want == 0)
		return 0;
	if (!petal_spsc_is_ready(ring, 0)) {
		petal_spsc_idle(ring);
		if (!petal_pace_missed(&ring->pace, ring->pos) ||
		    !petal_spsc_is_ready(ring, 0))
			return 0;
	}
	if (ring->stamp_bytes == PETAL_SPSC_STAMP_BYTES)
		return petal_spsc_stamped_n(ring, want);
	if (petal_spsc_is_far(ring))
		petal_spsc_far_known(ring, want - 1);
	if (want > ring->tail_seen - ring->pos)
		want = ring->tail_seen - ring->pos;
	return want;
}

/*
 * Requests the second cache line of the next message in advance, because a message of two lines
 * arrives sooner if the CPU requests both at once. In an indexed ring, the request would take the
 * cache line away from the producer, which may still be writing to this line.
 */
static inline void petal_spsc_await(const struct petal_spsc *ring,
				    uint64_t index)
{
	if (ring->stamp_bytes == PETAL_SPSC_STAMP_BYTES &&
	    ring->stride_bytes > PETAL_SPSC_LINE_BYTES)
		__builtin_prefetch(petal_spsc_place(ring, ring->pos + index) +
				   PETAL_SPSC_LINE_BYTES);
}

static inline const void *petal_spsc_peek_at(struct petal_spsc *ring,
					     uint64_t index)
{
	/* Computed first: after an acquire, the compiler would load the ring's fields again. */
	const void *slot = petal_spsc_slot(ring, index);

	if (__builtin_expect(index < ring->slot_count, 1) &&
	    __builtin_expect(petal_spsc_is_ready(ring, index), 1))
		return slot;
	petal_spsc_await(ring, index);
	petal_spsc_idle(ring);
	if (index < ring->slot_count &&
	    petal_pace_missed(&ring->pace, ring->pos + index) &&
	    petal_spsc_is_ready(ring, index))
		return slot;
	return NULL;
}

static inline const void *petal_spsc_peek(struct petal_spsc *ring)
{
	return petal_spsc_peek_at(ring, 0);
}

static inline void petal_spsc_release_n(struct petal_spsc *ring, uint64_t count)
{
	ring->pos += count;
	if (ring->pos - ring->head_seen >= ring->slot_count / 4)
		petal_spsc_store_head(ring);
}

static inline void petal_spsc_release(struct petal_spsc *ring)
{
	petal_spsc_release_n(ring, 1);
}

/* ---- observers ---- */

static inline uint64_t petal_spsc_backlog(const struct petal_spsc *ring)
{
	uint64_t head;
	uint64_t tail;

	if (petal_spsc_is_far(ring))
		petal_spsc_far_refresh_gauges(ring);
	/*
	 * Acquire: the value of tail that is loaded next is not older than this head, so the result
	 * is not too low.
	 */
	head = petal_load(&ring->reader->head, PETAL_ACQUIRE(DRAIN));
	tail = petal_load(&ring->shared->tail, PETAL_RELAXED);
	/*
	 * The word tail can be less than head, because the producer stores a stamp before it stores
	 * tail. The difference can be more than the size of the ring, because both words may have
	 * changed between the two loads.
	 */
	if ((int64_t)(tail - head) < 0)
		return 0;
	return tail - head < ring->slot_count ? tail - head : ring->slot_count;
}

#endif
