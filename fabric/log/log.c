/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/log/log.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "actors/seen.h"
#include "fabric/log/states.h"
#include "shm/crc32c.h"
#include "shm/error.h"
#include "shm/kernel/rotate.h"

#define LOG_MAGIC UINT64_C(0x31676f6c6c617465)
#define LOG_VERSION 9u
#define LOG_VERSION_STATES \
	10u /* earlier releases refuse a log that has an index of states */
#define LENGTH_MAX (PETAL_LOG_RECORD_BYTES_MAX - PETAL_RECORD_HEADER_BYTES)
#define PAGE UINT64_C(4096)
#define NOTES 2u
#define NOTE_BYTES page_up(sizeof(struct petal_log_noted))

/* The geometry in the segment. All offsets are from the body. */
struct log_shared {
	uint64_t magic;
	uint32_t version;
	uint32_t queue_count;
	uint64_t ring;
	uint64_t data_bytes;
	uint32_t epoch;
	uint32_t state_queues;
	uint32_t queue_slots[PETAL_LOG_QUEUES_MAX];
	uint32_t queue_follows[PETAL_LOG_QUEUES_MAX];
};
static_assert(sizeof(struct log_shared) == 232, "layout");

/*
 * Where the parts of the segment begin, from the body. This depends only on the
 * geometry.
 */
struct log_places {
	uint64_t marks, acks, orders, noted, owners, ring, data, bytes;
	uint64_t queues[PETAL_LOG_QUEUES_MAX];
};

static uint32_t version_of(const struct log_shared *shared)
{
	return shared->state_queues != 0 ? LOG_VERSION_STATES : LOG_VERSION;
}

static uint64_t page_up(uint64_t bytes)
{
	return (bytes + PAGE - 1) & ~(PAGE - 1);
}

static struct petal_mpsc_geometry
ring_geometry(const struct petal_log_geometry *geometry)
{
	return (struct petal_mpsc_geometry){
		.data_bytes = geometry->data_bytes,
		.owners = PETAL_LOG_OWNERS,
		.reserve_bytes = PETAL_LOG_RESERVE_BYTES,
		.start_pos = geometry->start_pos,
	};
}

static struct log_places places_of(const struct petal_log_geometry *geometry)
{
	struct petal_mpsc_geometry ring = ring_geometry(geometry);
	struct log_places places = { .marks = PAGE };
	uint64_t at;

	places.acks = places.marks + PAGE;
	places.orders = places.acks + PAGE;
	places.noted = places.orders + PAGE;
	places.owners = places.noted + NOTES * NOTE_BYTES;
	at = places.owners +
	     page_up(PETAL_LOG_OWNERS * sizeof(struct petal_log_owner));
	places.ring = at;
	at += page_up(petal_mpsc_bytes(&ring));
	for (unsigned i = 0; i < geometry->queue_count; i++) {
		places.queues[i] = at;
		at += page_up(
			petal_queue_bytes(geometry->queues[i].slot_count));
	}
	if (petal_states_queues(geometry) != 0)
		at += petal_states_bytes(geometry->data_bytes);
	places.data = at;
	places.bytes = at + geometry->data_bytes;
	return places;
}

/* A queue may follow an existing queue that follows none itself. Neither keeps states. */
static bool follows_well(const struct petal_log_geometry *geometry, unsigned i)
{
	uint32_t follows = geometry->queues[i].follows;

	return follows == 0 || (follows <= geometry->queue_count &&
				geometry->queues[follows - 1].follows == 0 &&
				!geometry->queues[follows - 1].has_state &&
				!geometry->queues[i].has_state);
}

int petal_log_geometry_check(const struct petal_log_geometry *geometry)
{
	uint64_t bytes = geometry->data_bytes;

	if (bytes < PETAL_LOG_DATA_BYTES_MIN ||
	    bytes > PETAL_LOG_DATA_BYTES_MAX || (bytes & (bytes - 1)) != 0 ||
	    geometry->ring == 0 || geometry->epoch == 0 ||
	    geometry->queue_count > PETAL_LOG_QUEUES_MAX)
		return -EINVAL;
	for (unsigned i = 0; i < geometry->queue_count; i++) {
		const struct petal_queue_geometry *queue = &geometry->queues[i];

		if (queue->slot_count < 2 ||
		    queue->slot_count > PETAL_QUEUE_SLOTS_MAX ||
		    (queue->slot_count & (queue->slot_count - 1)) != 0 ||
		    queue->id != i + 1 || queue->lease_ns == 0 ||
		    queue->known_ids > bytes / PETAL_LOG_ID_BYTES ||
		    queue->known_ids > PETAL_SEEN_COUNT_MAX ||
		    !follows_well(geometry, i))
			return -EINVAL;
	}
	return 0;
}

static void point(struct petal_log *log, const struct log_places *places)
{
	uint8_t *body = petal_segment_body(&log->segment);

	log->marks = (void *)(body + places->marks);
	log->acks = (void *)(body + places->acks);
	log->orders = (void *)(body + places->orders);
	log->noted = (void *)(body + places->noted);
	log->owners = (void *)(body + places->owners);
	log->data = body + places->data;
}

static int attach_parts(struct petal_log *log, const struct log_places *places,
			uint32_t owner)
{
	struct petal_mpsc_geometry ring = ring_geometry(&log->geometry);
	uint8_t *body = petal_segment_body(&log->segment);
	int err;

	err = petal_mpsc_attach(body + places->ring, petal_mpsc_bytes(&ring),
				log->data, log->geometry.data_bytes, owner,
				&log->ring);
	/*
	 * petald visits many rings in turn, so it must not wait at one of them.
	 */
	if (err == 0)
		petal_pace_limit(&log->ring.pace, 0);
	if (err == 0 && log->ring.length_max > LENGTH_MAX)
		log->ring.length_max = LENGTH_MAX;
	/*
	 * Otherwise two processes would look for one position at different
	 * places.
	 */
	if (err == 0 && (log->ring.data_bytes != ring.data_bytes ||
			 log->ring.owners != ring.owners))
		err = -PETAL_EGEOMETRY;
	for (unsigned i = 0; err == 0 && i < log->geometry.queue_count; i++) {
		const struct petal_queue_geometry *queue =
			&log->geometry.queues[i];

		err = petal_queue_attach(body + places->queues[i],
					 petal_queue_bytes(queue->slot_count),
					 &log->queues[i]);
		if (err == 0 && log->queues[i].slot_count != queue->slot_count)
			err = -PETAL_EGEOMETRY;
	}
	return err;
}

static int format_parts(struct petal_log *log, const struct log_places *places)
{
	struct petal_mpsc_geometry ring = ring_geometry(&log->geometry);
	uint8_t *body = petal_segment_body(&log->segment);
	struct log_shared *shared = (void *)body;
	int err;

	err = petal_mpsc_format(body + places->ring, &ring);
	for (unsigned i = 0; err == 0 && i < log->geometry.queue_count; i++) {
		shared->queue_slots[i] = log->geometry.queues[i].slot_count;
		shared->queue_follows[i] = log->geometry.queues[i].follows;
		err = petal_queue_format(body + places->queues[i],
					 &log->geometry.queues[i]);
	}
	shared->state_queues = petal_states_queues(&log->geometry);
	shared->version = version_of(shared);
	shared->queue_count = log->geometry.queue_count;
	shared->ring = log->geometry.ring;
	shared->data_bytes = log->geometry.data_bytes;
	shared->epoch = log->geometry.epoch;
	shared->magic = LOG_MAGIC;
	return err;
}

uint64_t petal_log_bytes(const struct petal_log_geometry *geometry)
{
	return places_of(geometry).bytes;
}

/* The data area of a sparse log lies behind the body, in the segment's one extent. */
static uint64_t usable_bytes(const struct petal_segment *segment)
{
	return segment->total_bytes - segment->header_bytes;
}

int petal_log_segment_open(uint64_t bytes, struct petal_segment *ret_segment)
{
	const struct petal_segment_options options = { .name = "petalith-log",
						       .body_bytes = bytes };

	return petal_segment_open(&options, ret_segment);
}

int petal_log_open_in(const struct petal_log_geometry *geometry,
		      const struct petal_segment *segment,
		      struct petal_log *ret_log)
{
	struct petal_log log = { .segment = *segment, .geometry = *geometry };
	struct log_places places;
	int err;

	err = petal_log_geometry_check(geometry);
	if (err < 0)
		return err;
	places = places_of(geometry);
	if (places.bytes > usable_bytes(segment))
		return -EINVAL;
	point(&log, &places);
	err = format_parts(&log, &places);
	if (err == 0)
		err = attach_parts(&log, &places, 0);
	if (err == 0)
		*ret_log = log;
	return err;
}

int petal_log_open(const struct petal_log_geometry *geometry,
		   struct petal_log *ret_log)
{
	struct petal_segment segment;
	int err = petal_log_geometry_check(geometry);

	if (err == 0)
		err = petal_log_segment_open(petal_log_bytes(geometry),
					     &segment);
	if (err < 0)
		return err;
	err = petal_log_open_in(geometry, &segment, ret_log);
	if (err < 0)
		petal_segment_close(&segment);
	return err;
}

int petal_log_open_sparse(const struct petal_log_geometry *geometry,
			  struct petal_log *ret_log)
{
	struct petal_segment_options options = {
		.name = "petalith-log",
		.huge = PETAL_SEGMENT_HUGE_OFF,
		.extent_bytes = geometry->data_bytes,
	};
	struct petal_segment segment;
	int err = petal_log_geometry_check(geometry);

	if (err < 0)
		return err;
	options.reserve_bytes = petal_log_bytes(geometry);
	options.body_bytes = options.reserve_bytes - geometry->data_bytes;
	err = petal_segment_open(&options, &segment);
	if (err < 0)
		return err;
	err = petal_log_open_in(geometry, &segment, ret_log);
	if (err < 0)
		petal_segment_close(&segment);
	return err;
}

void petal_log_clear(const struct petal_log *log, uint64_t pos, uint64_t end)
{
	while (pos < end) {
		uint64_t run = petal_log_run(log, pos, end);

		if (petal_log_is_sparse(log))
			petal_segment_clear(&log->segment,
					    petal_log_at(log, pos), run);
		else
			memset(petal_log_at(log, pos), 0, run);
		pos += run;
	}
}

/*
 * Reads the geometry of a log that another process wrote. It is copied first,
 * and then checked.
 */
static int read_geometry(const struct petal_segment *segment,
			 struct petal_log_geometry *geometry)
{
	struct log_shared shared;
	uint64_t body_bytes = petal_segment_body_bytes(segment);

	if (body_bytes < sizeof(shared))
		return -EINVAL;
	memcpy(&shared, petal_segment_body(segment), sizeof(shared));
	if (shared.magic != LOG_MAGIC)
		return -EINVAL;
	if (shared.version != version_of(&shared))
		return -PETAL_EVERSION;
	*geometry = (struct petal_log_geometry){
		.ring = shared.ring,
		.data_bytes = shared.data_bytes,
		.epoch = shared.epoch,
		.queue_count = shared.queue_count,
	};
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		geometry->queues[i].id = (uint16_t)(i + 1);
		geometry->queues[i].has_state = shared.state_queues >> i & 1;
		geometry->queues[i].slot_count = shared.queue_slots[i];
		geometry->queues[i].follows = shared.queue_follows[i];
		geometry->queues[i].lease_ns = 1;
	}
	if (petal_log_geometry_check(geometry) < 0 ||
	    places_of(geometry).bytes > usable_bytes(segment))
		return -PETAL_EGEOMETRY;
	return 0;
}

int petal_log_attach(int fd, uint32_t owner, struct petal_log *ret_log)
{
	struct petal_log log = { 0 };
	struct log_places places;
	int err;

	if (owner >= PETAL_LOG_OWNERS)
		return -EINVAL;
	err = petal_segment_attach_first(fd, true, PETAL_LOG_MAPPED_BYTES,
					 &log.segment);
	if (err < 0)
		return err;
	err = read_geometry(&log.segment, &log.geometry);
	if (err == 0) {
		places = places_of(&log.geometry);
		point(&log, &places);
		err = attach_parts(&log, &places, owner);
	}
	if (err == 0)
		err = petal_segment_rotate(&log.segment,
					   log.geometry.data_bytes,
					   petal_states_rotation(&log));
	if (err < 0) {
		petal_segment_close(&log.segment);
		return err;
	}
	for (unsigned i = 0; i < log.geometry.queue_count; i++) {
		struct petal_queue_geometry *queue = &log.geometry.queues[i];

		queue->lease_ns = log.queues[i].lease_ns;
		queue->known_ids = log.queues[i].known_ids;
		memcpy(queue->name, log.queues[i].name, sizeof(queue->name));
	}
	*ret_log = log;
	return 0;
}

void petal_log_close(struct petal_log *log)
{
	petal_segment_close(&log->segment);
	memset(log, 0, sizeof(*log));
}

/* Both kinds of lines begin with three words and their checksum. */
static_assert(offsetof(struct petal_log_ack, memory_pos) == 0, "layout");
static_assert(offsetof(struct petal_log_ack, check) == 24, "layout");
static_assert(offsetof(struct petal_log_orders, trim_pos) == 0, "layout");
static_assert(offsetof(struct petal_log_orders, check) == 24, "layout");

/*
 * The result is never 0. So a line of zeros, which nobody has written, is not
 * valid.
 */
static uint64_t check_of(const struct petal_log_line *words)
{
	return petal_crc32c(0, words->words, sizeof(words->words)) |
	       UINT64_C(1) << 32;
}

void petal_log_line_write(void *line, const struct petal_log_line *words)
{
	struct petal_u64 *at = line;

	for (unsigned i = 0; i < 3; i++)
		petal_store(&at[i], words->words[i], PETAL_RELAXED);
	petal_store(&at[3], check_of(words), PETAL_RELAXED);
}

bool petal_log_line_read(const void *line, struct petal_log_line *ret_words)
{
	const struct petal_u64 *at = line;
	struct petal_log_line words;
	uint64_t check;

	for (unsigned i = 0; i < 3; i++)
		words.words[i] = petal_load(&at[i], PETAL_RELAXED);
	check = petal_load(&at[3], PETAL_RELAXED);
	if (check != check_of(&words))
		return false;
	*ret_words = words;
	return true;
}

void petal_log_mark_last(struct petal_log *log,
			 const struct petal_record_cursor *last)
{
	struct petal_log_line line = {
		{ last->pos, last->lsn,
		  (uint64_t)last->epoch << 32 | last->crc },
	};

	petal_log_line_write(log->marks->last, &line);
}

bool petal_log_read_last(const struct petal_log *log,
			 struct petal_record_cursor *ret_last)
{
	struct petal_log_line line;

	if (!petal_log_line_read(log->marks->last, &line) ||
	    line.words[0] % PETAL_RECORD_ALIGN != 0)
		return false;
	*ret_last = (struct petal_record_cursor){
		.pos = line.words[0],
		.lsn = line.words[1],
		.epoch = (uint32_t)(line.words[2] >> 32),
		.crc = (uint32_t)line.words[2],
	};
	return true;
}

static struct petal_log_noted *note_at(const struct petal_log *log,
				       uint64_t turn)
{
	return (void *)((uint8_t *)log->noted + turn % NOTES * NOTE_BYTES);
}

static uint64_t check_of_note(const struct petal_log_noted *note)
{
	return petal_crc32c(0, note, offsetof(struct petal_log_noted, check)) |
	       UINT64_C(1) << 32;
}

/* Returns a copy of the newest valid note; its turn is 0 if there is none. */
static struct petal_log_noted newest_note(const struct petal_log *log)
{
	struct petal_log_noted newest = { 0 }, note;

	for (unsigned i = 0; i < NOTES; i++) {
		memcpy(&note, note_at(log, i), sizeof(note));
		if (note.check == check_of_note(&note) &&
		    note.turn % NOTES == i && note.turn > newest.turn)
			newest = note;
	}
	return newest;
}

void petal_log_note_sessions(struct petal_log *log, uint64_t pos,
			     const struct petal_sessions *sessions)
{
	struct petal_log_noted note = { .pos = pos, .sessions = *sessions };

	note.turn = ++log->noted_turn;
	note.check = check_of_note(&note);
	memcpy(note_at(log, note.turn), &note, sizeof(note));
}

bool petal_log_noted_sessions(const struct petal_log *log, uint64_t *ret_pos,
			      struct petal_sessions *ret_sessions)
{
	struct petal_log_noted note = newest_note(log);

	if (note.turn == 0 || note.sessions.count > PETAL_SESSIONS_MAX)
		return false;
	*ret_pos = note.pos;
	*ret_sessions = note.sessions;
	return true;
}

void petal_log_walk(const struct petal_log *log,
		    struct petal_record_cursor *cursor, uint64_t to_pos)
{
	while (cursor->pos < to_pos) {
		const struct petal_record_durable *record =
			(void *)petal_log_at(log, cursor->pos);
		uint64_t end = cursor->pos +
			       petal_record_extent(record->record.length);

		if (end > to_pos)
			return;
		cursor->pos = end;
		cursor->lsn = record->lsn;
		cursor->epoch = record->epoch;
		cursor->crc = record->hdr_crc;
	}
}

struct petal_record_cursor
petal_log_batch(const struct petal_log *log,
		const struct petal_record_cursor *from,
		const struct petal_record_cursor *end)
{
	const struct petal_record_durable *first =
		(void *)petal_log_at(log, from->pos);
	struct petal_record_cursor to = *from;
	uint64_t most = petal_record_extent(first->record.length);

	if (most < PETAL_LOG_BATCH_BYTES)
		most = PETAL_LOG_BATCH_BYTES;
	if (end->pos - from->pos <= most)
		return *end;
	petal_log_walk(log, &to, from->pos + most);
	return to;
}
