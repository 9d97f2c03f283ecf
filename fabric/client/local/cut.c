/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Answers a look with CLIENT_CUT from the memory of an opening. The primary may reuse that memory
 * at any time, so each record is copied first, and then checked by the log's chain of checksums.
 */
#include "fabric/client/local/cut.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "fabric/client/local/backend.h"
#include "fabric/log/cut_digest.h"
#include "fabric/log/intact.h"
#include "fabric/log/hash_slots.h"
#include "fabric/log/manifest.h"
#include "shm/clock.h"
#include "shm/error.h"

/* A copy grows in steps, because the front has one thread for all its clients. */
#define STEP_BYTES (UINT64_C(4) << 20)
#define STEP_NS PETAL_US(100)
/* A copy that was not read for so long may give way to another one, and later it is freed. */
#define BUSY_NS PETAL_S(5)
#define KEEP_NS PETAL_S(30)

struct cut {
	uint64_t trim_pos, from_pos, end_pos;
	bool continues;
	uint32_t crc; /* of the caller's last record */
	struct petal_pack_list packs;
};

struct opening_copy {
	struct client_timer timer;
	struct opening *opening;
	struct cut cut;
	uint64_t copied_pos;
	uint64_t read_ns;
	uint8_t bytes[]; /* the log from cut.from_pos on */
};

static void read_log(const struct petal_log *log, uint64_t pos, uint64_t end,
		     uint8_t *to)
{
	while (pos < end) {
		uint64_t run = petal_log_run(log, pos, end);

		to = mempcpy(to, petal_log_at(log, pos), run);
		pos += run;
	}
}

static void read_bytes(const struct opening *opening, uint64_t pos,
		       uint64_t length, void *to)
{
	const struct opening_copy *copy = opening->copy;

	if (copy != NULL && pos >= copy->cut.from_pos &&
	    pos + length <= copy->copied_pos)
		memcpy(to, copy->bytes + (pos - copy->cut.from_pos), length);
	else
		read_log(&opening->ring.log, pos, pos + length, to);
}

void opening_drop_copy(struct opening *opening)
{
	if (opening->copy != NULL)
		client_timer(opening->backend.client, &opening->copy->timer,
			     PETAL_CLOCK_NEVER);
	free(opening->copy);
	opening->copy = NULL;
}

static void step_copy(struct petal_client *client, struct client_timer *timer)
{
	struct opening_copy *copy =
		CLIENT_OF(timer, struct opening_copy, timer);
	uint64_t left = copy->cut.end_pos - copy->copied_pos;
	uint64_t length = left < STEP_BYTES ? left : STEP_BYTES;

	if (petal_clock_now_ns() >= copy->read_ns + KEEP_NS) {
		opening_drop_copy(copy->opening);
		return;
	}
	read_log(&copy->opening->ring.log, copy->copied_pos,
		 copy->copied_pos + length,
		 copy->bytes + (copy->copied_pos - copy->cut.from_pos));
	copy->copied_pos += length;
	client_timer(client, timer,
		     length < left ? petal_clock_now_ns() + STEP_NS
				   : copy->read_ns + KEEP_NS);
}

static void begin_copy(struct opening *opening, const struct cut *cut)
{
	uint64_t now_ns = petal_clock_now_ns();

	if (opening->copy != NULL && now_ns < opening->copy->read_ns + BUSY_NS)
		return;
	opening_drop_copy(opening);
	opening->copy =
		malloc(sizeof(*opening->copy) + (cut->end_pos - cut->from_pos));
	if (opening->copy == NULL)
		return;
	*opening->copy = (struct opening_copy){
		.timer.fire = step_copy,
		.opening = opening,
		.cut = *cut,
		.copied_pos = cut->from_pos,
		.read_ns = now_ns,
	};
	step_copy(opening->backend.client, &opening->copy->timer);
}

/* Whether the log of the caller is the beginning of this one, which ends at @last. */
static bool is_continued(const struct opening *opening,
			 const struct petal_client_call *call,
			 const struct petal_record_cursor *last)
{
	struct petal_record_durable next;

	if (call->lsn == 0 || call->lsn % PETAL_RECORD_ALIGN != 0)
		return false;
	if (last != NULL && last->pos == call->lsn)
		return last->crc == call->index;
	read_bytes(opening, call->lsn, sizeof(next), &next);
	return next.prev_crc == call->index && next.lsn != 0;
}

static bool resume_cut(struct opening *opening,
		       const struct petal_client_call *call, struct cut *cut)
{
	struct opening_copy *copy = opening->copy;

	if (copy == NULL || call->for_ns != copy->cut.end_pos ||
	    call->lsn < copy->cut.from_pos || call->lsn >= copy->cut.end_pos ||
	    !is_continued(opening, call, NULL))
		return false;
	copy->read_ns = petal_clock_now_ns();
	*cut = copy->cut;
	cut->from_pos = call->lsn;
	cut->continues = true;
	cut->crc = call->index;
	return true;
}

/* Returns false while the epoch is not open, or another node may be the primary. */
static bool begin_cut(struct opening *opening,
		      const struct petal_client_call *call, struct cut *cut)
{
	const struct petal_log *log = &opening->ring.log;
	struct petal_record_cursor last;

	/* [TRIM] The end is at least as new as the trim. */
	cut->trim_pos = petal_load(&log->marks->trim_pos, PETAL_ACQUIRE(TRIM));
	/* [MARK] The records before the end are complete. */
	cut->end_pos = petal_load(&log->marks->level_pos[PETAL_LEVEL_MEM2],
				  PETAL_ACQUIRE(MARK));
	if (cut->end_pos == 0 ||
	    cut->end_pos - cut->trim_pos > log->geometry.data_bytes ||
	    !petal_log_read_last(log, &last) ||
	    !petal_log_hands_out(log, petal_clock_now_ns()))
		return false;
	cut->continues = call->lsn >= cut->trim_pos &&
			 call->lsn <= cut->end_pos &&
			 is_continued(opening, call, &last);
	cut->from_pos = cut->continues ? call->lsn : cut->trim_pos;
	return true;
}

/* Enters the notes of one of the primary's own records, if it has any. */
static bool enter_notes(const struct petal_log *log, uint64_t pos,
			uint64_t extent, struct petal_pack_list *list)
{
	struct petal_record_durable *record =
		aligned_alloc(PETAL_RECORD_ALIGN, extent);
	struct petal_record_cursor at;
	struct petal_notes notes;
	bool is_valid = record != NULL;

	if (is_valid) {
		read_log(log, pos, pos + extent, (uint8_t *)record);
		memset((void *)record, 0, sizeof(record->record.commit));
		at = client_cut_before(record, pos);
		is_valid = client_cut_next(record, extent, &at) == extent;
	}
	if (is_valid && petal_notes_read(record, record->record.length, &notes))
		is_valid = petal_notes_list(&notes, list);
	free(record);
	return is_valid;
}

/* The ring's head cannot tell this, because it moves only after the records are zeroed. */
static bool may_be_released(const struct petal_log *log, uint64_t pos)
{
	/* [TRIM] The trim is loaded after the records. */
	petal_fence(PETAL_ACQUIRE(TRIM));
	return petal_load(&log->marks->trim_pos, PETAL_RELAXED) > pos;
}

/* Reads the notes of a cut, as a new primary would. Returns false if that was not possible. */
static bool find_packs(const struct opening *opening, struct cut *cut)
{
	const struct petal_log *log = &opening->ring.log;
	struct petal_record_durable head;
	struct petal_record_cursor at = { 0 };

	if (cut->end_pos >= petal_load(&log->marks->shelved_pos, PETAL_RELAXED))
		return true;
	for (uint64_t pos = cut->trim_pos, extent;
	     cut->end_pos - pos >= sizeof(head); pos += extent) {
		read_log(log, pos, pos + sizeof(head), (uint8_t *)&head);
		extent = petal_record_extent(head.record.length);
		if (!petal_intact_header(&head) ||
		    (at.lsn != 0 && head.lsn != at.lsn + 1))
			return false;
		at.lsn = head.lsn;
		if (extent > cut->end_pos - pos)
			break;
		if (head.session == 0 &&
		    head.record.type != PETAL_RECORD_TYPE_PADDING &&
		    !enter_notes(log, pos, extent, &cut->packs))
			return false;
	}
	/* [TRIM] The tail is loaded after the records, because a later lap looks valid, too. */
	petal_fence(PETAL_ACQUIRE(TRIM));
	return petal_mpsc_tail(&log->ring) - cut->trim_pos <=
	       log->geometry.data_bytes;
}

/* Returns as opening_cut(). */
static bool wait_or_fail(struct opening *opening,
			 struct petal_client_call *call, const struct cut *cut)
{
	if (may_be_released(&opening->ring.log, cut->trim_pos))
		return false;
	opening_end(opening, call, -PETAL_ECORRUPT,
		    "a record in the primary's memory is damaged");
	return true;
}

static uint64_t room_of(const struct petal_client_call *call)
{
	return (call->most == 0 ? 1 : call->most) * (uint64_t)CLIENT_CUT_UNIT;
}

static json_t *pack_request(const struct opening *opening,
			    const struct petal_client_call *call)
{
	return json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:b}", "op",
			 "pack-read", "name", opening->ring.name, "row",
			 (json_int_t)call->lsn, "number",
			 (json_int_t)call->index, "offset",
			 (json_int_t)(call->for_ns % CLIENT_CUT_LAST / 2),
			 "length", (json_int_t)room_of(call), "reader",
			 (json_int_t)(call->for_ns >> 32), "last",
			 (call->for_ns & CLIENT_CUT_LAST) != 0);
}

void opening_cut_read(struct opening *opening, struct petal_client_call *call,
		      const struct client_answer *answer)
{
	uint8_t *bytes;
	ssize_t length;
	char *text;

	if (answer->err == -PETAL_EDATALOSS) {
		opening_end(opening, call, answer->err,
			    opening->link.node.error);
		return;
	}
	bytes = answer->err < 0 ? NULL : malloc(room_of(call));
	length = bytes == NULL ? -1
			       : pread(answer->fds[0], bytes, room_of(call), 0);
	text = length < 0 ? NULL : malloc(64 + client_cut_room((size_t)length));
	if (text != NULL)
		client_cut_stuff(
			bytes, (size_t)length,
			text + sprintf(text, "{\"bytes\":%jd}\n",
				       (intmax_t)json_integer_value(
					       json_object_get(answer->object,
							       "bytes"))));
	free(bytes);
	call->answer = text;
	opening_end(opening, call, text == NULL ? -ENODATA : 0,
		    text == NULL
			    ? "the primary cannot read a pack of its backlog"
			    : NULL);
	free(text);
}

struct piece {
	uint8_t *bytes;
	uint64_t length;
	uint64_t to_pos;
	bool has_more;
};

/* Whether the header of a record that is longer than a header is the one at @at. */
static bool is_header(const struct petal_record_durable *head,
		      struct petal_record_cursor at)
{
	return petal_record_check(head, sizeof(*head), &at) < 0;
}

/* Returns 0, -ENOMEM, or -PETAL_ECORRUPT if the record at piece->to_pos is not valid. */
static int read_piece(const struct opening *opening, const struct cut *cut,
		      uint64_t room, struct piece *piece)
{
	struct petal_record_cursor at = { 0 };
	struct petal_record_durable head;

	*piece = (struct piece){ .to_pos = cut->from_pos };
	while (cut->end_pos - piece->to_pos >= sizeof(head)) {
		uint64_t left = cut->end_pos - piece->to_pos, bytes;
		uint8_t *to;

		read_bytes(opening, piece->to_pos, sizeof(head), &head);
		bytes = client_cut_bytes(&head.record);
		if (piece->bytes == NULL) {
			at = client_cut_before(&head, piece->to_pos);
			/* The record of a later lap looks valid, too. */
			if (cut->continues)
				at.crc = cut->crc;
		}
		/* A level may end inside a record, which is then not visible yet. */
		if (petal_record_extent(head.record.length) > left)
			return is_header(&head, at) ? 0 : -PETAL_ECORRUPT;
		if (piece->bytes == NULL) {
			room = room < bytes ? bytes : room < left ? room : left;
			room -= room % PETAL_RECORD_ALIGN;
			piece->bytes = aligned_alloc(PETAL_RECORD_ALIGN, room);
			if (piece->bytes == NULL)
				return -ENOMEM;
		}
		piece->has_more = bytes > room - piece->length;
		if (piece->has_more)
			break;
		to = piece->bytes + piece->length;
		read_bytes(opening, piece->to_pos, bytes, to);
		memset(to, 0, sizeof(head.record.commit));
		if (client_cut_next(to, bytes, &at) != bytes)
			return -PETAL_ECORRUPT;
		piece->length += bytes;
		piece->to_pos = at.pos;
	}
	return 0;
}

static char *make_answer(const struct petal_log *log, const struct cut *cut,
			 const struct piece *piece)
{
	json_t *queues = json_array(), *packs = json_array(), *head;
	char *line, *text = NULL;
	struct petal_lanes lanes;

	for (unsigned i = 0; i < log->geometry.queue_count; i++) {
		const struct petal_queue_geometry q = petal_size_queue(log, i);

		json_array_append_new(
			queues, json_pack("{s:s, s:I, s:I, s:I, s:I, s:o*}",
					  "name", log->queues[i].name, "slots",
					  (json_int_t)q.slot_count, "lease_ns",
					  (json_int_t)q.lease_ns, "known_ids",
					  (json_int_t)q.known_ids, "follows",
					  (json_int_t)q.follows, "state",
					  q.has_state ? json_true() : NULL));
	}
	head = json_pack("{s:I, s:I, s:I, s:b, s:b, s:I, s:o}", "trim",
			 (json_int_t)cut->trim_pos, "from",
			 (json_int_t)cut->from_pos, "end",
			 (json_int_t)cut->end_pos, "continues", cut->continues,
			 "more", piece->has_more, "data_bytes",
			 (json_int_t)log->geometry.data_bytes, "queues",
			 queues);
	if (petal_lanes_of(log->geometry.queues, log->geometry.queue_count,
			   &lanes) != 0)
		json_object_set_new(head, "epoch",
				    json_integer(log->geometry.epoch));
	json_object_set_new(
		head, "digest",
		json_integer((json_int_t)petal_cut_digest(log, cut->end_pos)));
	if (petal_size_full(log) != 0)
		json_object_set_new(
			head, "grows_to",
			json_integer((json_int_t)petal_size_full(log)));
	for (unsigned i = 0; i < cut->packs.count; i++)
		json_array_append_new(
			packs, json_pack("[I, I, I]",
					 (json_int_t)cut->packs.rows[i].row,
					 (json_int_t)cut->packs.rows[i].first,
					 (json_int_t)cut->packs.rows[i].end));
	line = json_array_size(packs) == cut->packs.count &&
			       json_object_set(head, "packs", packs) == 0 &&
			       json_array_size(queues) ==
				       log->geometry.queue_count
		       ? json_dumps(head, JSON_COMPACT)
		       : NULL;
	if (line != NULL)
		text = malloc(strlen(line) + 1 +
			      client_cut_room(piece->length));
	if (text != NULL)
		client_cut_stuff(piece->bytes, piece->length,
				 stpcpy(stpcpy(text, line), "\n"));
	json_decref(packs);
	json_decref(head);
	free(line);
	return text;
}

/* The courier then works for at least a quarter of the time for which it has stood still. */
static void end_pause_at(struct opening *opening, uint64_t until_ns,
			 uint64_t end_ns)
{
	opening->next_pause_ns =
		end_ns + (end_ns + CLIENT_CUT_PAUSE_NS - until_ns) / 4;
}

/* Returns the end of the pause, which never moves; 0: no pause may begin yet. */
static uint64_t pause_courier(struct opening *opening, uint64_t now_ns)
{
	struct petal_u64 *mark = &opening->ring.log.marks->courier_paused_ns;
	uint64_t until_ns = petal_load(mark, PETAL_RELAXED);

	if (until_ns > now_ns)
		return until_ns;
	if (now_ns < opening->next_pause_ns)
		return 0;
	until_ns = now_ns + CLIENT_CUT_PAUSE_NS;
	petal_store(mark, until_ns, PETAL_RELAXED);
	end_pause_at(opening, until_ns, until_ns);
	return until_ns;
}

/* Returns as opening_cut(). */
static bool pause_or_resume(struct opening *opening,
			    struct petal_client_call *call)
{
	const struct petal_log *log = &opening->ring.log;
	uint64_t now_ns = petal_clock_now_ns(), until_ns = call->lsn;
	char text[64];

	if (!petal_log_hands_out(log, now_ns))
		return false;
	if (call->for_ns == CLIENT_CUT_PAUSE) {
		until_ns = pause_courier(opening, now_ns);
		if (until_ns == 0)
			return false;
		snprintf(text, sizeof(text), "{\"until\":%ju,\"epoch\":%ju}",
			 (uintmax_t)until_ns, (uintmax_t)log->geometry.epoch);
	} else {
		bool has_held = call->index == log->geometry.epoch &&
				now_ns < until_ns &&
				petal_cas(&log->marks->courier_paused_ns,
					  &until_ns, 0, PETAL_RELAXED);

		if (has_held)
			end_pause_at(opening, until_ns, now_ns);
		snprintf(text, sizeof(text), "{\"held\":%s}",
			 has_held ? "true" : "false");
	}
	call->answer = text;
	opening_end(opening, call, 0, NULL);
	return true;
}

bool opening_cut(struct opening *opening, struct petal_client_call *call)
{
	const struct petal_log *log = &opening->ring.log;
	uint64_t room = room_of(call);
	bool is_resumed, has_copy;
	struct piece piece;
	struct cut cut = { .crc = call->index };
	char *text = NULL;
	int err;

	if (call->for_ns % 2 == 1) {
		opening_ask_disk(opening, call, pack_request(opening, call));
		return false;
	}
	if (call->for_ns == CLIENT_CUT_PAUSE ||
	    call->for_ns == CLIENT_CUT_RESUME)
		return pause_or_resume(opening, call);
	is_resumed = resume_cut(opening, call, &cut);
	if (!is_resumed && !begin_cut(opening, call, &cut))
		return false;
	if (!is_resumed && !find_packs(opening, &cut))
		return wait_or_fail(opening, call, &cut);
	if (!is_resumed && cut.end_pos - cut.from_pos > room)
		begin_copy(opening, &cut);
	has_copy = opening->copy != NULL;
	err = read_piece(opening, &cut, room, &piece);
	/* [TRIM] The tail is loaded after the records, because a later lap looks valid, too. */
	petal_fence(PETAL_ACQUIRE(TRIM));
	if ((err == -PETAL_ECORRUPT && has_copy) ||
	    ((err == -PETAL_ECORRUPT || !cut.continues) &&
	     petal_mpsc_tail(&log->ring) - cut.from_pos >
		     log->geometry.data_bytes) ||
	    (err == -PETAL_ECORRUPT && may_be_released(log, piece.to_pos))) {
		opening_drop_copy(opening);
		free(piece.bytes);
		return false;
	}
	if (err == 0)
		text = make_answer(log, &cut, &piece);
	free(piece.bytes);
	if (has_copy && !piece.has_more &&
	    opening->copy->cut.end_pos == cut.end_pos)
		opening_drop_copy(opening);
	call->answer = text;
	opening_end(opening, call, err == 0 && text == NULL ? -ENOMEM : err,
		    err == -PETAL_ECORRUPT
			    ? "a record in the primary's memory is damaged"
			    : NULL);
	free(text);
	return true;
}
