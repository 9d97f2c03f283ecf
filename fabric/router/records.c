/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mirrors of queues and broadcasts. The source reads the rings of all writers, which are its ways.
 * The sink takes a seat for each way, so the readers there see as many writers as there are here.
 */
#include "fabric/router/private.h"

#include "fabric/router/fault.h"
#include "rings/channel/type.h"
#include "shm/crc32c.h"
#include "shm/mix.h"

#define WAYS PETAL_CHANNEL_PEERS_MAX
/* Without this limit, a subscriber that may lose messages would get very old ones. */
#define LOSSY_WINDOW (512u << 10)
/* A link delivers in bursts. A lossy subscriber gets so long for one, before it is overrun. */
#define BURST_NS PETAL_MS(50)
/* A subscriber's ring is as large as its publisher's, up to this size. */
#define RING_BYTES_MAX (64u << 20)
#define ARENA_SHIFT 12 /* WAY gives the arena's size in these units */

struct source {
	struct petal_channel *channel;
	uint32_t changes;
	uint32_t count, turn;
	uint8_t ways[WAYS];
	bool is_told[WAYS];
	bool is_absent[WAYS];    /* as the sink has heard */
	uint64_t sittings[WAYS]; /* of the last writers that were present */
	bool has_news; /* there may be ways that the sink does not know */
	bool is_held;  /* a way has waited for another one in this round */
	/* The large message that is under way. */
	bool has_large;
	struct petal_far_record large;
	struct petal_frame piece;
	void *copy; /* of it, if its publisher may overwrite it */
};

struct sink {
	struct petal_channel *seats[WAYS];
	bool is_absent[WAYS];     /* the far writer has left */
	uint16_t histories[WAYS]; /* of the far publishers */
	bool has_gap[WAYS];       /* before the number in its WAY */
	uint64_t older
		[WAYS]; /* messages from that number on that precede the subscriber */
	bool has_begun;  /* a far publisher's message has come */
	uint64_t source; /* the key of way 0, which names the far file */
	uint32_t count;
	uint8_t ways[WAYS];
	struct petal_channel *full; /* the seat that had no space */
	uint64_t overrun_ns; /* from when a slow subscriber loses messages; 0: it keeps up */
	uint32_t done, done_bytes; /* of the batch for which it had no space */
	uint8_t *claim; /* of the message whose pieces arrive; NULL: it is a repetition */
};

static bool is_source(const struct router_mirror *mirror)
{
	return mirror->is_near == (mirror->kind != &router_broadcast);
}

bool records_is_sink(const struct router_mirror *mirror)
{
	return !is_source(mirror);
}

/* ---- the source ---- */

uint64_t records_key(const struct petal_channel *channel, uint32_t way)
{
	return petal_mix(petal_far_id(channel) + way) | 1;
}

static void note_put(struct router_mirror *mirror, uint16_t kind, uint32_t way,
		     uint64_t value)
{
	link_put(mirror->link,
		 &(struct petal_frame){ .type = PETAL_FRAME_NOTE,
					.mirror = mirror->step.id,
					.way = kind,
					.number = way,
					.value = value },
		 true);
}

/* The sink keeps the seat of a writer that has left, but its readers must see it go. */
static void presence_tell(struct router_mirror *mirror, struct source *source,
			  uint32_t way)
{
	uint64_t sitting = petal_far_way_sitting(source->channel, way),
		 last = source->sittings[way];

	if (sitting && sitting == last)
		return;
	if (!source->is_absent[way] && (!sitting || last)) {
		note_put(mirror, ROUTER_NOTE_PRESENCE, way, false);
		source->is_absent[way] = true;
	}
	if (!sitting)
		return;
	if (source->is_absent[way])
		note_put(mirror, ROUTER_NOTE_PRESENCE, way, true);
	source->is_absent[way] = false;
	source->sittings[way] = sitting;
}

static void ways_tell(struct router_mirror *mirror, struct source *source)
{
	struct petal_channel_memory memory = { .size = sizeof(memory) };

	petal_channel_get_memory(source->channel, &memory);
	for (uint32_t way = petal_far_way_next(source->channel, 0); way < WAYS;
	     way = petal_far_way_next(source->channel, way + 1)) {
		struct petal_frame frame = {
			.type = PETAL_FRAME_WAY,
			.flags = mirror_lacks_seat(mirror) ? PETAL_FRAME_URGENT
							   : 0,
			.way = (uint16_t)way,
			.total = (uint32_t)memory.bytes,
			.offset = (uint32_t)(memory.arena_bytes >> ARENA_SHIFT)
		};
		int err;

		if (mirror->is_near)
			presence_tell(mirror, source, way);
		if (source->is_told[way])
			continue;
		if (!mirror_may_send(mirror))
			return;
		err = petal_far_way_start(source->channel, way, &frame.number);
		if (err) {
			mirror_fail_by(mirror, source->channel, err);
			return;
		}
		if (mirror->wants_past)
			petal_far_way_rewind(source->channel, way);
		if (petal_far_way_has_gap(source->channel, way))
			note_put(mirror, ROUTER_NOTE_GAP, way, 0);
		if (petal_far_way_older(source->channel, way))
			note_put(mirror, ROUTER_NOTE_OLDER, way,
				 petal_far_way_older(source->channel, way));
		if (!mirror->is_near &&
		    petal_far_way_history(source->channel, way))
			note_put(mirror, ROUTER_NOTE_HISTORY, way,
				 petal_far_way_history(source->channel, way));
		frame.value = records_key(source->channel, way);
		mirror_send(mirror, &frame);
		source->is_told[way] = true;
		source->ways[source->count++] = (uint8_t)way;
	}
	source->has_news = false;
}

static uint64_t value_of(const struct petal_far_record *record)
{
	return (uint64_t)record->past << 32 | record->flags;
}

/* The field @past of a frame's message number @index. */
static uint32_t past_of(const struct petal_frame *frame, uint32_t index)
{
	uint32_t past = (uint32_t)(frame->value >> 32);

	return past > index ? past - index : 0;
}

static void large_send(struct router_mirror *mirror, struct source *source)
{
	struct petal_frame *piece = &source->piece;
	bool is_last = piece->total - piece->offset <= PETAL_MIRROR_PAYLOAD_MAX;

	piece->flags = is_last ? PETAL_FRAME_URGENT : 0;
	mirror_send_piece(mirror, piece,
			  source->copy ? source->copy : source->large.bytes);
	if (!is_last)
		return;
	if (!source->copy)
		petal_far_advance(source->channel, piece->way, &source->large);
	petal_mirror_mark(&mirror->step, piece->way, source->large.end);
	free(source->copy);
	source->copy = NULL;
	source->has_large = false;
	mirror->copy_bytes = 0;
}

static void large_begin(struct router_mirror *mirror, struct source *source,
			uint32_t way, const struct petal_far_record *record)
{
	if (!mirror_admits(mirror, record->length))
		return;
	if (!record->is_stable) {
		source->copy = malloc(record->length);
		if (!source->copy) {
			mirror_fail_by(mirror, source->channel, -ENOMEM);
			return;
		}
		memcpy(source->copy, record->bytes, record->length);
		if (!petal_far_advance(source->channel, way, record)) {
			free(source->copy);
			source->copy = NULL;
			return;
		}
		mirror->copy_bytes = record->length;
		mirror->router->grown += record->length;
	}
	source->has_large = true;
	source->large = *record;
	source->piece = (struct petal_frame){ .way = (uint16_t)way,
					      .number = record->number,
					      .value = value_of(record),
					      .total = record->length };
}

/* Sends a way's next small messages in one frame. Return: whether the way may have more. */
static bool way_send(struct router_mirror *mirror, struct source *source,
		     uint32_t way)
{
	struct petal_frame frame = { .type = PETAL_FRAME_BATCH,
				     .flags = PETAL_FRAME_URGENT,
				     .way = (uint16_t)way };
	struct petal_far_record record;
	uint8_t *to = NULL;
	uint64_t end = 0;
	int err;

	while ((err = petal_far_peek(source->channel, way, &record)) == 0) {
		/* A writer stores its type before its first message. */
		if (terms_are_stale(mirror)) {
			if (to)
				break;
			terms_send(mirror, false);
		}
		err = petal_far_text_convert(mirror->watch, way, &record);
		/* The next mirror finds out whether the text was overwritten. */
		if (err == -EBADMSG && !record.is_stable)
			err = -EIDRM;
		if (err)
			break;
		if (to && (record.number != frame.number + frame.total ||
			   record.flags != (uint32_t)frame.value ||
			   record.past != past_of(&frame, frame.total) ||
			   (uint64_t)frame.length + record.length >
				   ROUTER_SMALL_BYTES))
			break;
		if (record.length > ROUTER_SMALL_BYTES) {
			large_begin(mirror, source, way, &record);
			break;
		}
		if (!to) {
			to = link_space(mirror->link, ROUTER_SMALL_BYTES + 4);
			frame.number = record.number;
			frame.value = value_of(&record);
		}
		if (!to)
			return false;
		petal_batch_set_length(to + frame.length, record.length);
		memcpy(to + frame.length + 4, record.bytes, record.length);
		if (!petal_far_advance(source->channel, way, &record))
			break;
		frame.length += 4 + record.length;
		frame.total++;
		end = record.end;
	}
	if (frame.total) {
		frame.payload = to;
		mirror_send(mirror, &frame);
		petal_mirror_mark(&mirror->step, way, end);
	}
	source->is_held |= err == -EBUSY;
	if (err && err != -EAGAIN && err != -EBUSY)
		mirror_fail_by(mirror, source->channel, err);
	return err == 0;
}

static bool source_may_send(const struct router_mirror *mirror)
{
	bool is_lossy = !mirror->is_near && !mirror->is_bulk &&
			!(mirror->flags & PETAL_CHANNEL_LOSSLESS);

	/* The credit for a marked frame is sure to come. */
	return mirror_may_send(mirror) &&
	       !(is_lossy && mirror->step.mark_count &&
		 mirror->step.sent - mirror->step.confirmed > LOSSY_WINDOW);
}

static bool source_pump(struct router_mirror *mirror, struct source *source)
{
	uint32_t changes = petal_far_changes(source->channel);
	uint64_t sent = mirror->step.sent;
	bool has_more = false;

	source->is_held = false;
	source->has_news |= changes != source->changes;
	source->changes = changes;
	if (source->has_news && !source->has_large)
		ways_tell(mirror, source);
	for (uint32_t i = 0;
	     i < source->count && !source->has_large && source_may_send(mirror);
	     i++) {
		source->turn = (source->turn + 1) % source->count;
		has_more |=
			way_send(mirror, source, source->ways[source->turn]);
	}
	if (!source->has_large || !mirror_may_send(mirror))
		return has_more ||
		       (source->is_held && sent != mirror->step.sent);
	large_send(mirror, source);
	return true;
}

/* ---- the sink ---- */

static uint32_t node_hash(const struct router_mirror *mirror)
{
	return petal_crc32c(0, mirror->link->node, strlen(mirror->link->node));
}

bool records_lack_past(const struct router_mirror *mirror)
{
	return mirror->kind == &router_publishing &&
	       petal_far_lacks_past(mirror->watch, node_hash(mirror),
				    mirror->key);
}

static void way_take(struct router_mirror *mirror, struct sink *sink,
		     const struct petal_frame *frame)
{
	struct petal_channel_setup setup = { .flags = PETAL_CHANNEL_SHARED,
					     .history =
						     mirror->options.history };
	struct petal_channel *seat;

	if (sink->seats[frame->way] || frame->value == 0 ||
	    (frame->number > PETAL_MIRROR_NUMBER_MAX &&
	     frame->number != PETAL_MIRROR_UNKNOWN)) {
		link_refuse(mirror->link, "a damaged announcement of a writer");
		return;
	}
	if (sink->histories[frame->way] > setup.history)
		setup.history = sink->histories[frame->way];
	if (mirror->is_near) {
		setup.bytes = frame->total < RING_BYTES_MAX ? frame->total
							    : RING_BYTES_MAX;
		setup.arena_bytes = (uint64_t)frame->offset << ARENA_SHIFT;
		/* The default is no wish, so the memory of this host limits it. */
		if (setup.arena_bytes == PETAL_CHANNEL_ARENA_BYTES)
			setup.arena_bytes = 0;
	}
	seat = mirror_channel_open(mirror,
				   mirror->is_near ? mirror->kind->near_role
						   : mirror->kind->far_role,
				   &setup, frame->value);
	if (!seat)
		return;
	sink->seats[frame->way] = seat;
	petal_far_set_present(seat, !sink->is_absent[frame->way]);
	sink->ways[sink->count++] = (uint8_t)frame->way;
	if (mirror->kind == &router_publishing)
		petal_far_set_stub(seat, node_hash(mirror), mirror->key);
	if (mirror->is_near && frame->way == 0) {
		sink->source = frame->value;
		petal_far_set_source(seat, sink->source, false);
	}
	if (petal_far_expected(seat) != PETAL_FAR_UNKNOWN)
		return;
	if (sink->has_gap[frame->way])
		petal_far_gap(seat);
	if (mirror->is_near)
		petal_far_set_older(seat, sink->older[frame->way]);
	if (frame->number != PETAL_MIRROR_UNKNOWN)
		petal_far_expect(seat, frame->number);
}

/* The gap of a reboot belongs to the first new message, whichever publisher sends it. */
static void publishing_begin(struct router_mirror *mirror, struct sink *sink,
			     struct petal_channel *seat)
{
	sink->has_begun = true;
	petal_far_follow_stubs(seat, node_hash(mirror), mirror->key);
	for (uint32_t i = 0; i < sink->count; i++)
		petal_far_set_stub(sink->seats[sink->ways[i]],
				   node_hash(mirror), mirror->key);
}

/* Return: whether the seat lacks a frame's message number @index. */
static bool is_new(struct petal_channel *seat, const struct petal_frame *frame,
		   uint32_t index)
{
	uint64_t number = frame->number + index;
	enum petal_mirror_verdict verdict =
		petal_mirror_judge(petal_far_expected(seat), number);

	if (verdict == PETAL_MIRROR_JUMP)
		petal_far_expect(seat, number);
	if (verdict == PETAL_MIRROR_REPEATED)
		return false;
	petal_far_set_past(seat, past_of(frame, index));
	if (frame->value & PETAL_FAR_GAP)
		petal_far_gap(seat);
	return true;
}

static bool sink_fail(struct router_mirror *mirror, struct sink *sink,
		      struct petal_channel *seat, int err)
{
	uint64_t now_ns = mirror->router->now_ns;

	if (err != -ETIMEDOUT) {
		mirror_fail_by(mirror, seat, err);
		return false;
	}
	sink->full = seat;
	if (mirror->is_near && !sink->overrun_ns)
		sink->overrun_ns = now_ns + BURST_NS;
	if (sink->overrun_ns > now_ns)
		router_chores_at(mirror->router, sink->overrun_ns);
	return false;
}

/* Whether the router waits for a subscriber, although its publisher would not. */
static bool is_patient(const struct router_mirror *mirror, struct sink *sink)
{
	if (!mirror->is_near ||
	    petal_far_flags(mirror->watch) & PETAL_CHANNEL_NEWEST ||
	    (sink->overrun_ns && sink->overrun_ns <= mirror->router->now_ns))
		return false;
	if (!bytes_used(&mirror->held))
		sink->overrun_ns = 0;
	return true;
}

static bool batch_take(struct router_mirror *mirror, struct sink *sink,
		       const struct petal_frame *frame)
{
	struct petal_channel *seat = sink->seats[frame->way];

	for (; sink->done < frame->total; sink->done++) {
		const uint8_t *at = frame->payload + sink->done_bytes;
		uint32_t length = petal_batch_length(at);
		int err = !is_new(seat, frame, sink->done) ? 0
			  : mirror->router->has_rules
				  ? faults_send(mirror, seat, at + 4, length)
				  : petal_channel_send(seat, at + 4, length, 0);

		if (err)
			return sink_fail(mirror, sink, seat, err);
		sink->done_bytes += 4 + length;
	}
	sink->done = sink->done_bytes = 0;
	return true;
}

static bool piece_take(struct router_mirror *mirror, struct sink *sink,
		       const struct petal_frame *frame)
{
	struct petal_channel *seat = sink->seats[frame->way];

	if (frame->offset == 0) {
		void *claim = NULL;
		int err = is_new(seat, frame, 0)
				  ? petal_channel_claim(seat, frame->total, 0,
							&claim)
				  : 0;

		sink->claim = claim;
		if (err)
			return sink_fail(mirror, sink, seat, err);
	}
	if (!sink->claim)
		return true;
	memcpy(sink->claim + frame->offset, frame->payload, frame->length);
	if (frame->offset + frame->length == frame->total)
		petal_channel_publish(seat);
	return true;
}

/* ---- the kind ---- */

static void records_open(struct router_mirror *mirror)
{
	const struct petal_channel_setup setup = {
		.flags = mirror->flags, .history = mirror->options.history
	};
	struct source *source;

	mirror->end = calloc(1, is_source(mirror) ? sizeof(struct source)
						  : sizeof(struct sink));
	if (!mirror->end)
		mirror_fail_by(mirror, NULL, -ENOMEM);
	if (!mirror->end || !is_source(mirror))
		return;
	source = mirror->end;
	source->has_news = true;
	source->channel =
		mirror->is_near
			? mirror_channel_open(mirror, PETAL_CHANNEL_RECEIVE,
					      NULL, 0)
			: mirror_channel_open(mirror, PETAL_CHANNEL_SUBSCRIBE,
					      &setup, mirror->key);
	if (source->channel && !mirror->is_near)
		petal_far_set_boot(source->channel, mirror->link->boot);
}

static bool records_pump(struct router_mirror *mirror)
{
	return is_source(mirror) && source_pump(mirror, mirror->end);
}

static bool frame_take(struct router_mirror *mirror,
		       const struct petal_frame *frame)
{
	struct sink *sink = mirror->end;

	if (is_source(mirror) || frame->way >= WAYS ||
	    (frame->type != PETAL_FRAME_WAY && !sink->seats[frame->way])) {
		link_refuse(mirror->link,
			    "a message of a writer that it has not announced");
		return false;
	}
	sink->full = NULL;
	if (frame->type == PETAL_FRAME_WAY) {
		way_take(mirror, sink, frame);
		return true;
	}
	if (mirror->kind == &router_publishing && !sink->has_begun)
		publishing_begin(mirror, sink, sink->seats[frame->way]);
	if (sink->source)
		petal_far_set_source(sink->seats[frame->way], sink->source,
				     true);
	petal_far_imitate(sink->seats[frame->way],
			  (uint32_t)frame->value |
				  (is_patient(mirror, sink)
					   ? PETAL_CHANNEL_LOSSLESS
					   : 0));
	return frame->type == PETAL_FRAME_BATCH
		       ? batch_take(mirror, sink, frame)
		       : piece_take(mirror, sink, frame);
}

/* If this channel has a struct, the next mirror tells the source, which converts its text. */
static bool records_take(struct router_mirror *mirror,
			 const struct petal_frame *frame)
{
	const struct petal_channel_type *type;
	bool is_taken = false;
	int err;

	if (!mirror->terms.is_text)
		return frame_take(mirror, frame);
	err = petal_far_text_begin(mirror->watch);
	if (!err && !petal_channel_get_type(mirror->watch, false, &type) &&
	    type->fields)
		err = -EAGAIN;
	if (err)
		mirror_fail_by(mirror, mirror->watch, err);
	else
		is_taken = frame_take(mirror, frame);
	/* A rule may have delayed the text. */
	if (!mirror->router->has_rules)
		petal_far_text_end(mirror->watch);
	return is_taken;
}

static void records_note(struct router_mirror *mirror,
			 const struct petal_frame *frame)
{
	const struct source *source = mirror->end;
	struct petal_mirror_mark mark;

	if (frame->type == PETAL_FRAME_NOTE &&
	    frame->way == ROUTER_NOTE_PRESENCE && !is_source(mirror) &&
	    frame->number < WAYS) {
		struct sink *sink = mirror->end;

		sink->is_absent[frame->number] = !frame->value;
		if (sink->seats[frame->number])
			petal_far_set_present(sink->seats[frame->number],
					      frame->value);
	}
	if (frame->type == PETAL_FRAME_NOTE && frame->way == ROUTER_NOTE_GAP &&
	    !is_source(mirror) && frame->number < WAYS)
		((struct sink *)mirror->end)->has_gap[frame->number] = true;
	if (frame->type == PETAL_FRAME_NOTE &&
	    frame->way == ROUTER_NOTE_HISTORY && !is_source(mirror) &&
	    frame->number < WAYS && frame->value <= PETAL_CHANNEL_HISTORY_MAX)
		((struct sink *)mirror->end)->histories[frame->number] =
			(uint16_t)frame->value;
	if (frame->type == PETAL_FRAME_NOTE &&
	    frame->way == ROUTER_NOTE_OLDER && !is_source(mirror) &&
	    frame->number < WAYS)
		((struct sink *)mirror->end)->older[frame->number] =
			frame->value;
	/* Only a source has marks. */
	while (petal_mirror_confirmed(&mirror->step, &mark))
		petal_far_confirm(source->channel, mark.way, mark.end);
}

static void records_arm(struct router_mirror *mirror, bool is_armed)
{
	struct petal_channel *channel =
		is_source(mirror) ? ((struct source *)mirror->end)->channel
				  : ((struct sink *)mirror->end)->full;

	if (channel)
		petal_far_arm(channel, is_armed);
	mirror->task.must_poll =
		channel && petal_channel_fd_timeout_ns(channel) < PETAL_S(1);
}

static void records_tick(struct router_mirror *mirror)
{
	struct sink *sink = mirror->end;

	if (is_source(mirror)) {
		struct source *source = mirror->end;

		mirror_channel_tick(mirror, source->channel);
		source->has_news = true;
		return;
	}
	if (!bytes_used(&mirror->held))
		sink->overrun_ns = 0;
	for (uint32_t i = 0; i < sink->count; i++)
		mirror_channel_tick(mirror, sink->seats[sink->ways[i]]);
}

static void records_close(struct router_mirror *mirror, bool is_final)
{
	const struct sink *sink = mirror->end;
	struct source *source = mirror->end;

	faults_leave(mirror->line);
	if (is_source(mirror)) {
		is_final |= mirror->is_near || (mirror->link->fault &&
						mirror->link->is_superseded);
		if (!is_final && source->channel && mirror->link->boot)
			boots_note(mirror->router, mirror->file,
				   mirror->link->boot);
		mirror_channel_close(mirror, source->channel, is_final);
		free(source->copy);
	} else {
		if (is_final && mirror->kind == &router_publishing)
			petal_far_end_stub(mirror->watch, node_hash(mirror),
					   mirror->key);
		for (uint32_t i = 0; i < sink->count; i++)
			mirror_channel_close(mirror, sink->seats[sink->ways[i]],
					     is_final);
	}
	free(mirror->end);
}

#define RECORDS(near, far)                                                    \
	{                                                                     \
		.near_role = (near), .far_role = (far), .open = records_open, \
		.pump = records_pump, .take = records_take,                   \
		.note = records_note, .arm = records_arm,                     \
		.tick = records_tick, .close = records_close,                 \
	}

const struct router_kind router_queue =
	RECORDS(PETAL_CHANNEL_RECEIVE, PETAL_CHANNEL_SEND);
const struct router_kind router_publishing =
	RECORDS(PETAL_CHANNEL_RECEIVE, PETAL_CHANNEL_PUBLISH);
const struct router_kind router_broadcast =
	RECORDS(PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SUBSCRIBE);
