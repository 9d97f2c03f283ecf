/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A step reads the other board, and changes this side's copy of its own board.
 * show() then writes the whole line, so the other side sees an echo only
 * together with the counters that belong to it.
 *
 * These things may go wrong:
 * - A line arrives half written. Its checksum is wrong, and the next look finds
 *   the whole line.
 * - A side restarts while the other one is stopped in the middle of a message.
 *   The new side writes to no lane before it has the echo.
 * - Two programs are the same side. Each compares its board with what it wrote
 *   last, before it writes again. The one that finds a change stops.
 */
#include "fabric/router/cxl.h"

#include <errno.h>
#include <string.h>

#include "fabric/router/parts.h"
#include "shm/cache.h"
#include "shm/clock.h"
#include "shm/crc32c.h"
#include "shm/error.h"
#include "shm/invariant.h"
#include "shm/mix.h"

#define BOARD_WORDS (sizeof(struct petal_cxl_board) / sizeof(uint64_t))
#define RING_ROOM (PETAL_CXL_PART_BYTES - PETAL_SPSC_CURSOR_BYTES)
#define LENGTH_BYTES ((uint32_t)sizeof(uint32_t))
#define BATCH_SLOTS 8u

/* A sleep that is shorter than this costs more than it saves. */
#define NAP_MIN_NS PETAL_US(10)
#define NAP_MAX_NS PETAL_MS(20)
/* Without a stream, or without the other side, no message can come. */
#define NAP_ALONE_NS PETAL_MS(50)

static size_t least(size_t a, size_t b)
{
	return a < b ? a : b;
}

/* Boards. */

static struct petal_u64 *board_at(const struct petal_cxl *cxl, unsigned side)
{
	return (void *)(cxl->memory + (size_t)side * PETAL_CXL_BOARD_BYTES);
}

static uint32_t board_crc(const struct petal_cxl_board *board)
{
	size_t skipped = offsetof(struct petal_cxl_board, version);

	return petal_crc32c(0, (const uint8_t *)board + skipped,
			    sizeof(*board) - skipped);
}

static struct petal_cxl_board board_load(const struct petal_cxl *cxl,
					 unsigned side)
{
	struct petal_u64 *line = board_at(cxl, side);
	struct petal_cxl_board board;
	uint64_t words[BOARD_WORDS];

	petal_cache_invalidate(line, sizeof(board));
	for (unsigned i = 0; i < BOARD_WORDS; i++)
		words[i] = petal_load(&line[i], PETAL_ACQUIRE(BOARD));
	memcpy(&board, words, sizeof(board));
	return board;
}

static void end_stream(struct petal_cxl_stream *stream, int err)
{
	stream->cxl->streams[stream->lane] = NULL;
	stream->cxl->has_moved = true;
	stream->err = err;
}

static void end_all(struct petal_cxl *cxl, int err)
{
	for (unsigned i = 0; i < PETAL_CXL_LANES; i++) {
		if (cxl->streams[i] != NULL)
			end_stream(cxl->streams[i], err);
	}
	cxl->err = err;
}

/* Stops the side if another program has written to its board. */
static bool keeps_board(struct petal_cxl *cxl)
{
	struct petal_cxl_board found = board_load(cxl, cxl->side);

	if (memcmp(&found, &cxl->shown, sizeof(found)) != 0)
		end_all(cxl, -EBUSY);
	return cxl->err == 0;
}

/* The magic comes first, so a half-written first board is not foreign data. */
static void show(struct petal_cxl *cxl)
{
	struct petal_u64 *line = board_at(cxl, cxl->side);
	uint64_t words[BOARD_WORDS];

	if (!keeps_board(cxl))
		return;
	cxl->own.beat++;
	cxl->own.crc = board_crc(&cxl->own);
	cxl->shown = cxl->own;
	memcpy(words, &cxl->own, sizeof(words));
	for (unsigned i = 0; i < BOARD_WORDS; i++)
		petal_store(&line[i], words[i], PETAL_RELEASE(BOARD));
	petal_cache_writeback(line, sizeof(words));
	petal_cache_fence();
}

/* Starting. */

static uint64_t draw_incarnation(struct petal_cxl *cxl)
{
	cxl->seed += PETAL_MIX_STEP;
	return petal_mix(cxl->seed) | 1;
}

static bool has_only_zeros(const uint8_t *bytes, size_t length)
{
	return bytes[0] == 0 && memcmp(bytes, bytes + 1, length - 1) == 0;
}

/* The other side may start meanwhile, but writes only its board before we have met. */
static bool is_foreign(const struct petal_cxl *cxl)
{
	const uint8_t *rest = cxl->memory + (size_t)2 * PETAL_CXL_BOARD_BYTES;
	size_t rest_bytes = PETAL_CXL_BYTES - (size_t)(rest - cxl->memory);
	bool is_ours = false;

	for (unsigned side = 0; side < 2; side++) {
		struct petal_cxl_board board = board_load(cxl, side);

		if (has_only_zeros((const uint8_t *)&board, sizeof(board)))
			continue;
		/* The first look may have met the other side's first stores. */
		if (board.magic != PETAL_CXL_MAGIC &&
		    board_load(cxl, side).magic != PETAL_CXL_MAGIC)
			return true;
		is_ours = true;
	}
	if (is_ours)
		return false;
	petal_cache_invalidate(rest, rest_bytes);
	return !has_only_zeros(rest, rest_bytes);
}

int petal_cxl_init(struct petal_cxl *cxl, void *memory,
		   const struct petal_cxl_options *options, uint64_t now_ns)
{
	if (petal_cache_check() != 0)
		return -EOPNOTSUPP;
	*cxl = (struct petal_cxl){
		.memory = memory,
		.side = options->side,
		.seed = options->seed,
		.own.magic = PETAL_CXL_MAGIC,
		.own.version = PETAL_CXL_VERSION,
		.own.host = options->host,
		.moved_ns = now_ns,
	};
	if (!options->overwrite && is_foreign(cxl))
		return -ENOTEMPTY;
	cxl->own.incarnation = draw_incarnation(cxl);
	/*
	 * A dead process of this host may have left a newer board in the cache.
	 * The invalidation writes it back.
	 */
	cxl->shown = board_load(cxl, cxl->side);
	if (cxl->shown.magic == PETAL_CXL_MAGIC &&
	    cxl->shown.incarnation != 0 && cxl->shown.host != options->host)
		cxl->watch_ns = now_ns + PETAL_CXL_WATCH_NS;
	return 0;
}

void petal_cxl_fini(struct petal_cxl *cxl)
{
	cxl->own.incarnation = 0;
	if (cxl->err == 0 && cxl->own.beat != 0)
		show(cxl);
	end_all(cxl, -ECANCELED);
}

/* Lanes. */

static uint8_t *cursor_at(const struct petal_cxl *cxl, unsigned side,
			  unsigned lane)
{
	return cxl->memory + PETAL_CXL_LANES_AT +
	       (size_t)(side * PETAL_CXL_LANES + lane) * PETAL_CXL_PART_BYTES;
}

static uint8_t *ring_at(const struct petal_cxl *cxl, unsigned side,
			unsigned lane)
{
	return cursor_at(cxl, side, lane) + PETAL_SPSC_CURSOR_BYTES;
}

static struct petal_spsc_geometry geometry_of(bool is_bulk)
{
	uint32_t stride = is_bulk ? PETAL_CXL_BULK_SLOT_BYTES
				  : PETAL_CXL_SLOT_BYTES;

	return (struct petal_spsc_geometry){
		.slot_count = PETAL_CXL_RING_BYTES / stride,
		.slot_bytes = stride - PETAL_SPSC_FAR_STAMP_BYTES,
		.coherence = PETAL_SEGMENT_NONCOHERENT,
	};
}

/* How far the other side's counter is ahead. */
static int lead_of(const struct petal_cxl *cxl, unsigned lane)
{
	return (int8_t)(cxl->theirs.counters[lane] - cxl->own.counters[lane]);
}

/* The calls cannot fail, because petal_cxl_init() has checked the CPU. */
static void format_part(const struct petal_cxl_stream *stream)
{
	struct petal_spsc_geometry geometry = geometry_of(stream->is_bulk);
	const struct petal_cxl *cxl = stream->cxl;

	/* Both sides have left the lane's last stream. */
	PETAL_INVARIANT("cxl.formats_only_a_free_lane",
			cxl->own.counters[stream->lane] % 2 == 0 &&
				lead_of(cxl, stream->lane) >= 0);
	petal_spsc_format(ring_at(cxl, cxl->side, stream->lane), &geometry);
	petal_spsc_format_cursor(cursor_at(cxl, cxl->side, stream->lane), 0);
}

/* Attaches to the ring that @writer writes. */
static bool attach(const struct petal_cxl_stream *stream, unsigned writer,
		   struct petal_spsc *ret_ring)
{
	const struct petal_cxl *cxl = stream->cxl;

	if (petal_spsc_attach_apart(ring_at(cxl, writer, stream->lane),
				    RING_ROOM,
				    cursor_at(cxl, !writer, stream->lane),
				    PETAL_SPSC_CURSOR_BYTES,
				    writer == cxl->side ? PETAL_SPSC_PRODUCER
							: PETAL_SPSC_CONSUMER,
				    ret_ring) != 0)
		return false;
	/* The router reads several rings in turn, so none may pause. */
	petal_pace_limit(&ret_ring->pace, 0);
	return true;
}

static bool has_geometry(const struct petal_spsc *ring, bool is_bulk)
{
	struct petal_spsc_geometry geometry = geometry_of(is_bulk);

	return petal_spsc_is_far(ring) && ring->pos == 0 &&
	       ring->slot_count == geometry.slot_count &&
	       ring->slot_bytes == geometry.slot_bytes;
}

/* Moves this side's counter on by one. */
static void advance(struct petal_cxl *cxl, unsigned lane)
{
	cxl->own.counters[lane]++;
	cxl->has_moved = true;
	show(cxl);
}

static void leave_lane(struct petal_cxl_stream *stream, int err)
{
	end_stream(stream, err);
	if (stream->stage != PETAL_CXL_WAITS)
		advance(stream->cxl, stream->lane);
}

/* Call it when both sides have formatted their parts. */
static void open_stream(struct petal_cxl_stream *stream)
{
	unsigned side = stream->cxl->side;

	stream->stage = PETAL_CXL_OPEN;
	stream->cxl->has_moved = true;
	if (!attach(stream, side, &stream->out) ||
	    !attach(stream, !side, &stream->in) ||
	    !has_geometry(&stream->out, stream->is_bulk) ||
	    !has_geometry(&stream->in, stream->is_bulk))
		leave_lane(stream, -PETAL_ECORRUPT);
}

static bool has_met(const struct petal_cxl *cxl)
{
	return cxl->err == 0 && cxl->own.echo != 0 &&
	       cxl->theirs.echo == cxl->own.incarnation;
}

static bool is_other_version(const struct petal_cxl *cxl)
{
	return cxl->theirs.magic != 0 &&
	       cxl->theirs.version != PETAL_CXL_VERSION;
}

static void step_stream(struct petal_cxl_stream *stream, uint64_t now_ns)
{
	struct petal_cxl *cxl = stream->cxl;
	int lead = lead_of(cxl, stream->lane);

	if (stream->stage == PETAL_CXL_OPEN) {
		if (lead != 0 && lead != 1)
			leave_lane(stream, -PETAL_ECORRUPT);
	} else if (stream->stage == PETAL_CXL_RINGS && lead != -1) {
		open_stream(stream);
	} else if (now_ns >= stream->deadline_ns) {
		leave_lane(stream, is_other_version(cxl) ? -PETAL_EVERSION
							 : -ETIMEDOUT);
	} else if (stream->stage == PETAL_CXL_WAITS && has_met(cxl) &&
		   lead == 0) {
		format_part(stream);
		stream->stage = PETAL_CXL_RINGS;
		advance(cxl, stream->lane);
	}
}

/* Steps. */

/* Calls that have not reached a lane yet go on waiting. */
static void start_over(struct petal_cxl *cxl, int err)
{
	for (unsigned i = 0; i < PETAL_CXL_LANES; i++) {
		if (cxl->streams[i] != NULL &&
		    cxl->streams[i]->stage != PETAL_CXL_WAITS)
			end_stream(cxl->streams[i], err);
	}
	memset(cxl->own.counters, 0, sizeof(cxl->own.counters));
	cxl->has_moved = true;
	cxl->beat_ns = 0;
}

static void hear(struct petal_cxl *cxl, uint64_t now_ns)
{
	struct petal_cxl_board board = board_load(cxl, !cxl->side);
	uint64_t incarnation;

	if (memcmp(&board, &cxl->theirs, sizeof(board)) == 0 ||
	    board.magic != PETAL_CXL_MAGIC || board.crc != board_crc(&board))
		return;
	cxl->has_moved |= board.echo != cxl->theirs.echo;
	cxl->theirs = board;
	cxl->heard_ns = now_ns;
	incarnation = is_other_version(cxl) ? 0 : board.incarnation;
	if (incarnation != cxl->own.echo) {
		start_over(cxl, -ECONNRESET);
		cxl->own.echo = incarnation;
	}
}

int petal_cxl_step(struct petal_cxl *cxl, uint64_t now_ns)
{
	if (cxl->has_moved)
		cxl->moved_ns = now_ns;
	cxl->has_moved = false;
	if (cxl->err != 0)
		return cxl->err;
	if (now_ns < cxl->watch_ns)
		return keeps_board(cxl) ? -EINPROGRESS : cxl->err;
	/* This comes first, because this process may be the one that was stopped. */
	hear(cxl, now_ns);
	if (has_met(cxl) && now_ns >= cxl->heard_ns + PETAL_CXL_SILENCE_NS) {
		start_over(cxl, -ETIMEDOUT);
		cxl->own.incarnation = draw_incarnation(cxl);
	}
	if (now_ns >= cxl->beat_ns) {
		cxl->beat_ns = now_ns + PETAL_CXL_BEAT_NS;
		show(cxl);
	}
	for (unsigned i = 0; i < PETAL_CXL_LANES; i++) {
		if (cxl->streams[i] != NULL) {
			step_stream(cxl->streams[i], now_ns);
		} else if (has_met(cxl) && lead_of(cxl, i) == 2) {
			/* A caller has given up before the answer. */
			cxl->own.counters[i]++;
			advance(cxl, i);
		}
	}
	return cxl->err;
}

uint64_t petal_cxl_nap_ns(const struct petal_cxl *cxl, uint64_t now_ns)
{
	uint64_t nap_ns = (now_ns - cxl->moved_ns) / 8;
	uint64_t most_ns = NAP_ALONE_NS;

	if (cxl->has_moved || now_ns < cxl->moved_ns || nap_ns < NAP_MIN_NS)
		return 0;
	for (unsigned i = 0; i < PETAL_CXL_LANES; i++) {
		if (cxl->streams[i] != NULL && has_met(cxl))
			most_ns = NAP_MAX_NS;
	}
	return nap_ns < most_ns ? nap_ns : most_ns;
}

/* Streams. */

int petal_cxl_dial(struct petal_cxl *cxl, bool is_bulk, uint64_t now_ns,
		   struct petal_cxl_stream *stream)
{
	unsigned lane = PETAL_CXL_LANES;

	if (cxl->err != 0)
		return cxl->err;
	/* The best lane is one that the other side has closed, too. */
	for (unsigned i = cxl->side; i < PETAL_CXL_LANES; i += 2) {
		if (cxl->streams[i] == NULL &&
		    (lane == PETAL_CXL_LANES || lead_of(cxl, lane) != 0))
			lane = i;
	}
	if (lane == PETAL_CXL_LANES)
		return -EMLINK;
	*stream = (struct petal_cxl_stream){
		.cxl = cxl,
		.lane = lane,
		.is_bulk = is_bulk,
		.deadline_ns = now_ns + PETAL_CXL_SILENCE_NS,
	};
	cxl->streams[lane] = stream;
	cxl->has_moved = true;
	return 0;
}

static void answer(struct petal_cxl *cxl, unsigned lane,
		   struct petal_cxl_stream *stream)
{
	struct petal_spsc in;

	*stream = (struct petal_cxl_stream){ .cxl = cxl, .lane = lane };
	cxl->streams[lane] = stream;
	/* The caller's ring tells the size of the slots. */
	petal_spsc_format_cursor(cursor_at(cxl, cxl->side, lane), 0);
	stream->is_bulk = attach(stream, !cxl->side, &in) &&
			  has_geometry(&in, true);
	format_part(stream);
	cxl->own.counters[lane]++;
	open_stream(stream);
	show(cxl);
}

/* Returns the lane of a call; PETAL_CXL_LANES or more: there is none. */
static unsigned find_call(const struct petal_cxl *cxl)
{
	unsigned lane = has_met(cxl) ? !cxl->side : PETAL_CXL_LANES;

	while (lane < PETAL_CXL_LANES &&
	       (cxl->streams[lane] != NULL || lead_of(cxl, lane) != 1))
		lane += 2;
	return lane;
}

bool petal_cxl_can_accept(const struct petal_cxl *cxl)
{
	return find_call(cxl) < PETAL_CXL_LANES;
}

int petal_cxl_accept(struct petal_cxl *cxl, struct petal_cxl_stream *stream)
{
	if (!petal_cxl_can_accept(cxl))
		return -EAGAIN;
	answer(cxl, find_call(cxl), stream);
	return 0;
}

static int stream_outcome(const struct petal_cxl_stream *stream)
{
	if (stream->err != 0)
		return stream->err;
	return stream->stage == PETAL_CXL_OPEN ? 0 : -EAGAIN;
}

ssize_t petal_cxl_send(struct petal_cxl_stream *stream,
		       const struct iovec *parts, int count)
{
	struct router_parts from = { parts, parts + count, 0 };
	struct petal_spsc *out = &stream->out;
	int err = stream_outcome(stream);
	uint64_t slots = 0;
	ssize_t done = 0;

	if (err != 0)
		return err;
	if (lead_of(stream->cxl, stream->lane) == 1)
		return -EPIPE;
	/* The other side reads one batch while this side fills the next one. */
	while (from.next != from.end &&
	       petal_spsc_claim_n(out, slots + 1) > slots) {
		uint8_t *slot = petal_spsc_slot(out, slots);
		uint32_t length =
			router_parts_take(&from, slot + LENGTH_BYTES,
					  out->slot_bytes - LENGTH_BYTES);

		memcpy(slot, &length, LENGTH_BYTES);
		done += length;
		slots += length > 0;
		if (slots == BATCH_SLOTS) {
			petal_spsc_publish_n(out, slots);
			slots = 0;
		}
	}
	if (done == 0)
		return -EAGAIN;
	petal_spsc_publish_n(out, slots);
	stream->cxl->has_moved = true;
	return done;
}

/* Says why no message was found. The counter was read before the ring. */
static int why_empty(struct petal_cxl_stream *stream)
{
	if (stream->in.doubts >= PETAL_SPSC_DOUBTS_MAX)
		leave_lane(stream, -PETAL_ECORRUPT);
	if (stream->err != 0)
		return stream->err;
	if (stream->in.doubts == 0)
		return lead_of(stream->cxl, stream->lane) == 1 ? 0 : -EAGAIN;
	/* With naps between the looks, the verdict would take half a minute. */
	stream->cxl->has_moved = true;
	return -EAGAIN;
}

ssize_t petal_cxl_receive(struct petal_cxl_stream *stream, void *bytes,
			  size_t room)
{
	int err = stream_outcome(stream);
	const struct petal_u32 *slot;
	size_t done = 0;

	if (err != 0)
		return err;
	while (done < room && (slot = petal_spsc_peek(&stream->in)) != NULL) {
		uint32_t length = petal_load(slot, PETAL_RELAXED);
		size_t part;

		if (length <= stream->taken_bytes ||
		    length > stream->in.slot_bytes - LENGTH_BYTES) {
			leave_lane(stream, -PETAL_ECORRUPT);
			break;
		}
		part = least(length - stream->taken_bytes, room - done);
		memcpy((uint8_t *)bytes + done,
		       (const uint8_t *)(slot + 1) + stream->taken_bytes, part);
		done += part;
		stream->taken_bytes += (uint32_t)part;
		if (stream->taken_bytes == length) {
			stream->taken_bytes = 0;
			petal_spsc_release(&stream->in);
		}
	}
	if (done == 0)
		return why_empty(stream);
	stream->cxl->has_moved = true;
	return (ssize_t)done;
}

bool petal_cxl_can_receive(struct petal_cxl_stream *stream)
{
	int err = stream_outcome(stream);

	if (err == 0 && petal_spsc_peek(&stream->in) == NULL)
		err = why_empty(stream);
	return err != -EAGAIN;
}

bool petal_cxl_can_send(struct petal_cxl_stream *stream)
{
	int err = stream_outcome(stream);

	if (err != 0)
		return err != -EAGAIN;
	return lead_of(stream->cxl, stream->lane) == 1 ||
	       petal_spsc_claim(&stream->out) != NULL;
}

void petal_cxl_close(struct petal_cxl_stream *stream)
{
	if (stream->err == 0)
		leave_lane(stream, -ECANCELED);
}
