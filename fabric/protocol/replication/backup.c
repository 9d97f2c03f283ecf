/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/replication/backup.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "fabric/protocol/replication/device.h"
#include "fabric/log/early.h"
#include "fabric/protocol/replication/gate.h"
#include "fabric/protocol/replication/pace.h"
#include "shm/error.h"
#include "shm/invariant.h"

void petal_backup_open(struct petal_backup *b, struct petal_log *log,
		       unsigned self, const struct petal_backup_port *port)
{
	memset(b, 0, sizeof(*b));
	b->log = log;
	b->port = *port;
	b->self = self;
	b->exact = true;
	b->landed = true;
}

/* Copies bytes into the data area, which may continue at its beginning. */
static void put_bytes(struct petal_backup *b, uint64_t pos,
		      const uint8_t *bytes, uint64_t length)
{
	uint64_t run = petal_log_run(b->log, pos, pos + length);

	memcpy(petal_log_at(b->log, pos), bytes, run);
	memcpy(b->log->data, bytes + run, length - run);
}

/*
 * Returns the end of the log before a piece of it. The first record of the
 * piece names that end.
 */
static struct petal_record_cursor
begin_at(const struct petal_record_cursor *from, const void *bytes)
{
	struct petal_record_durable first;
	struct petal_record_cursor cursor = *from;

	memcpy((void *)&first, bytes, sizeof(first));
	cursor.epoch = first.epoch;
	cursor.crc = first.prev_crc;
	return cursor;
}

/*
 * Whether the record is long. Padding never is, because only its header is
 * sent.
 */
static bool is_long(const struct petal_backup *b, uint64_t pos)
{
	struct petal_record *record = (void *)petal_log_at(b->log, pos);

	return petal_load(petal_record_length(record), PETAL_RELAXED) >=
		       PETAL_LOG_LONG_BYTES &&
	       petal_load(petal_record_type(record), PETAL_RELAXED) !=
		       PETAL_RECORD_TYPE_PADDING;
}

/* Checks the next record, as petal_gate_check() does. */
static int check_at(const struct petal_backup *b, uint64_t to_pos,
		    struct petal_record_cursor *next)
{
	uint8_t *bytes = petal_log_at(b->log, next->pos);
	const struct petal_u64 *lsn =
		(void *)(bytes + offsetof(struct petal_record_durable, lsn));

	/* Most looks find an old record, or none. */
	if (petal_load(lsn, PETAL_RELAXED) != next->lsn + 1)
		return 1;
	return petal_gate_check(bytes, petal_log_run(b->log, next->pos, to_pos),
				next);
}

static int check_next(struct petal_backup *b, uint64_t to_pos)
{
	struct petal_record_cursor next = b->cursor;
	const struct petal_record_durable *record =
		(void *)petal_log_at(b->log, next.pos);
	int outcome = !b->landed && is_long(b, next.pos)
			      ? 1
			      : check_at(b, to_pos, &next);

	if (outcome != 0) {
		b->landed = false;
		return outcome;
	}
	petal_sessions_note(&b->sessions, record->session, record->sequence,
			    next.lsn);
	/* A memo of an older epoch, or from the disk, may be of any age. */
	if (record->record.type == PETAL_RECORD_TYPE_MEMO && b->started &&
	    next.epoch == b->log->geometry.epoch && b->port.now_ns != NULL)
		petal_memo_hear(&b->clock, record, next.pos - b->cursor.pos,
				b->port.now_ns(b->port.self));
	b->cursor = next;
	if (record->flags & PETAL_LOG_FLAG_DISK)
		b->hurry_pos = next.pos;
	if (!petal_early_may_be(record))
		b->prompt_pos = next.pos;
	return 0;
}

/* Moves the cursor past valid records, up to a position. Returns how many. */
static unsigned advance(struct petal_backup *b, uint64_t to_pos)
{
	unsigned count = 0;

	while (b->cursor.pos < to_pos && check_next(b, to_pos) == 0)
		count++;
	return count;
}

/* Lets no more records count, and gets all behind @end. Returns whether the log needs a scan. */
static bool shut_gates(const struct petal_backup *b,
		       const struct petal_record_cursor *end)
{
	bool needs_scan = petal_gate_shut(b->log);

	if (b->device_gate != NULL) {
		petal_device_shut_gate(b->device_gate);
		petal_device_pull(b->device_gate, b->log, *end, UINT64_MAX,
				  UINT64_MAX);
	}
	return needs_scan;
}

/* I8: finds the final end of the log. Every record that has landed so far counts. */
static void seal(struct petal_backup *b)
{
	b->landed = true;
	if (shut_gates(b, &b->cursor))
		advance(b, b->cursor.pos + b->log->geometry.data_bytes);
	petal_gate_seal(b->log, &b->cursor);
}

/*
 * Clears a range. It may have records of an earlier log, which are valid, too,
 * and would seem to continue the present one.
 */
static void clear_from(struct petal_backup *b, uint64_t pos, uint64_t end)
{
	petal_log_clear(b->log, pos, end);
}

/* The disk has the whole log, up to the cursor. */
static void note_restored(struct petal_backup *b, uint64_t trim_pos)
{
	b->journaled_to = b->cursor;
	b->disk_pos = b->cursor.pos;
	b->trim_pos = trim_pos;
	b->seen_pos = trim_pos;
	b->exact = false;
	petal_log_mark_last(b->log, &b->cursor);
}

void petal_backup_restore_end(struct petal_backup *b,
			      const struct petal_record_cursor *end)
{
	b->cursor = *end;
	note_restored(b, end->pos);
}

int petal_backup_restore(struct petal_backup *b,
			 const struct petal_record_cursor *from,
			 const void *bytes, uint64_t length, uint64_t trim_pos)
{
	struct petal_record_cursor before = b->cursor;
	uint64_t end = from->pos + length;
	bool anew = b->cursor.pos == 0 || from->pos != b->cursor.pos ||
		    from->lsn != b->cursor.lsn;
	unsigned count;

	if (from->epoch > b->log->geometry.epoch ||
	    length < PETAL_RECORD_DURABLE_BYTES ||
	    length > b->log->geometry.data_bytes ||
	    from->pos % PETAL_RECORD_ALIGN != 0 ||
	    (anew && from->pos > trim_pos))
		return -PETAL_ECORRUPT;
	if (anew)
		b->cursor = begin_at(from, bytes);
	b->landed = true;
	put_bytes(b, from->pos, bytes, length);
	count = advance(b, end);
	clear_from(b, b->cursor.pos, end);
	if (anew && count == 0)
		b->cursor = before;
	note_restored(b, trim_pos);
	return b->cursor.pos == end ? 0 : -PETAL_ECORRUPT;
}

/* Where the kept records begin, and how much was acknowledged. */
struct left {
	uint64_t trim_pos;
	uint64_t told_pos;
	uint64_t told_lsn;
};

static bool read_left(const struct petal_backup *b, bool was_primary,
		      struct left *ret_left)
{
	const struct petal_log_marks *marks = b->log->marks;
	struct petal_log_line line;

	if (was_primary) {
		*ret_left = (struct left){
			.trim_pos = petal_load(&marks->trim_pos, PETAL_RELAXED),
			.told_lsn =
				petal_load(&marks->accepted_lsn, PETAL_RELAXED),
		};
		return true;
	}
	if (!petal_log_line_read(&b->log->acks[b->self], &line))
		return false;
	*ret_left = (struct left){
		.trim_pos = line.words[2] & ~PETAL_LOG_ACK_WORDS,
		.told_pos = line.words[0],
	};
	return true;
}

/* The journal begins a new run there: see fabric/protocol/replication/runs.h. */
static void begin_journal(struct petal_backup *b)
{
	b->journaled_to = b->cursor;
	b->disk_pos = b->cursor.pos;
}

/* Finds the end of the log before the first kept record, which names it. */
static bool find_base(struct petal_backup *b, uint64_t trim_pos,
		      const struct petal_record_cursor *last)
{
	struct petal_record_cursor at = { .pos = trim_pos };
	const struct petal_record_durable *first;

	if (trim_pos == last->pos) {
		b->cursor = *last;
		return true;
	}
	if (trim_pos > last->pos || trim_pos % PETAL_RECORD_ALIGN != 0 ||
	    last->pos - trim_pos > b->log->geometry.data_bytes)
		return false;
	first = (const void *)petal_log_at(b->log, trim_pos);
	at.lsn = first->lsn - 1;
	b->cursor = begin_at(&at, first);
	return true;
}

/*
 * Takes over the noted sessions. Their note was written at some record after
 * the base. Earlier records are gone, so the table cannot be made from them.
 */
static void take_noted(struct petal_backup *b, uint64_t last_pos)
{
	struct petal_sessions noted;
	uint64_t pos;

	b->exact = petal_log_noted_sessions(b->log, &pos, &noted) &&
		   pos >= b->cursor.pos && pos <= last_pos;
	if (!b->exact)
		return;
	advance(b, pos);
	b->exact = b->cursor.pos == pos;
	b->sessions = noted;
}

static bool resume_to(struct petal_backup *b, uint64_t trim_pos,
		      const struct petal_record_cursor *last)
{
	if (!find_base(b, trim_pos, last))
		return false;
	begin_journal(b);
	take_noted(b, last->pos);
	advance(b, last->pos);
	return b->cursor.pos == last->pos && b->cursor.lsn == last->lsn &&
	       b->cursor.crc == last->crc;
}

int petal_backup_resume(struct petal_backup *b, bool was_primary)
{
	struct petal_record_cursor last;
	struct left left;

	if (!petal_log_read_last(b->log, &last) ||
	    !read_left(b, was_primary, &left) ||
	    !resume_to(b, left.trim_pos, &last))
		return -PETAL_ECORRUPT;
	seal(b);
	if (b->cursor.pos < left.told_pos || b->cursor.lsn < left.told_lsn)
		return -PETAL_ECORRUPT;
	b->trim_pos = left.trim_pos;
	b->seen_pos = b->cursor.pos;
	b->whole = true;
	b->fenced = true;
	return 0;
}

void petal_backup_seed(struct petal_backup *b, const struct petal_recovery *r)
{
	b->journal_busy = r->journal_busy;
	b->journal_stale = r->journal_stale;
	b->journal_frozen = r->journal_frozen;
	if (r->log == NULL) {
		b->journal_stale = r->journal_busy;
		return;
	}
	b->cursor = r->end;
	b->journaled_to = r->journaled_to;
	b->disk_pos = r->disk_pos;
	petal_renewal_resume(&b->renewal, r->journaled_to.pos, r->disk_pos,
			     r->end.pos);
	b->trim_pos = r->base.pos;
	b->seen_pos = r->end.pos;
	b->exact = r->exact;
	b->sessions = *r->sessions;
	b->clock = r->clock;
	petal_log_mark_last(b->log, &b->cursor);
}

/* Whether the journal has yet to read records that may be trimmed. */
static bool is_renewed(const struct petal_backup *b)
{
	return petal_renewal_goes_on(&b->renewal) && !b->journal_frozen;
}

/* Whether the disk has failed, or has missed records and is catching up. */
static bool is_disk_out(const struct petal_backup *b)
{
	return b->journal_frozen ||
	       (is_renewed(b) && b->disk_pos < b->trim_pos);
}

int petal_backup_start(struct petal_backup *b,
		       const struct petal_record_cursor *start,
		       uint64_t whole_pos,
		       const struct petal_sessions *sessions)
{
	bool goes_on = start->pos == b->cursor.pos &&
		       start->crc == b->cursor.crc;
	bool again = !goes_on && b->cursor.lsn != 0;

	if (again && b->journal_busy && is_renewed(b))
		return -EBUSY;
	if (again)
		clear_from(b, 0, b->log->geometry.data_bytes);
	if (!goes_on) {
		b->journaled_to = *start;
		b->renewal = (struct petal_renewal){ 0 };
		b->disk_pos = start->pos;
		b->trim_pos = start->pos;
		b->seen_pos = start->pos;
		b->journal_stale = b->journal_busy;
		b->whole = false;
		b->remembers = false;
	}
	/*
	 * This table also has records that our log has yet to get. So it is
	 * exact only when the log is whole. A whole log that goes on keeps its
	 * own table, and so its vote: the registry may name it at any time.
	 */
	if (sessions != NULL && !(b->whole && b->exact)) {
		b->sessions = *sessions;
		b->exact = false;
		b->whole = false;
	}
	if (!b->whole)
		b->whole_pos = whole_pos;
	b->cursor = *start;
	petal_log_mark_last(b->log, &b->cursor);
	b->landed = true;
	b->told = false;
	b->started = !again;
	if (b->started)
		petal_gate_open(b->log);
	if (b->started && b->device_gate != NULL)
		petal_device_open_gate(b->device_gate, b->log);
	b->counts.starts += !again;
	return again;
}

static void freeze(struct petal_backup *b)
{
	b->journal_frozen = true;
	b->renewal = (struct petal_renewal){ 0 };
}

static void journal(struct petal_backup *b)
{
	struct petal_record_cursor to;
	int err;

	/* The log of an earlier process has no port. */
	if (b->journal_busy || b->journal_frozen || b->port.journal == NULL ||
	    b->journaled_to.pos == b->cursor.pos)
		return;
	to = petal_pace_batch(b->log, &b->journaled_to, &b->cursor,
			      b->batch_bytes);
	err = b->port.journal(b->port.self, &b->journaled_to, &to, b->trim_pos);
	if (err == -EAGAIN || err == -EBUSY)
		return;
	/* The journal may have failed with the batch of another ring. */
	if (err < 0) {
		freeze(b);
		return;
	}
	b->journal_busy = true;
	b->journaled_to = to;
}

bool petal_backup_flush(struct petal_backup *b)
{
	if (b->journal_frozen)
		return false;
	b->hurry_pos = b->cursor.pos;
	journal(b);
	return b->disk_pos >= b->cursor.pos;
}

void petal_backup_journaled(struct petal_backup *b, uint64_t end_pos,
			    int status)
{
	bool stale = b->journal_stale || !b->journal_busy;

	b->journal_busy = false;
	b->journal_stale = false;
	if (status < 0)
		freeze(b);
	if (status < 0 || stale)
		return;
	end_pos = petal_renewal_journaled(&b->renewal, end_pos);
	if (end_pos > b->disk_pos && end_pos <= b->cursor.pos)
		b->disk_pos = end_pos;
}

void petal_backup_unjournal(struct petal_backup *b, bool busy)
{
	struct petal_recovery left;

	b->journal_busy = busy;
	b->journal_stale = busy;
	b->journaled_to = (struct petal_record_cursor){ 0 };
	b->renewal = (struct petal_renewal){ 0 };
	b->disk_pos = b->trim_pos;
	if (petal_backup_leaves(b, &left) < 0) {
		freeze(b);
		return;
	}
	/* A stop may flush this log. The present run stays until the new one has everything. */
	b->journaled_to = left.base;
	if (left.base.pos < b->cursor.pos)
		petal_renewal_begin(&b->renewal, left.base.pos, b->cursor.pos);
}

void petal_backup_thaw(struct petal_backup *b)
{
	struct petal_recovery left;

	if (b->journal_busy || petal_backup_leaves(b, &left) < 0)
		return;
	b->journal_frozen = false;
	if (b->journaled_to.pos >= b->trim_pos && b->disk_pos >= b->trim_pos)
		return;
	b->journaled_to = left.journaled_to;
	petal_renewal_begin(&b->renewal, b->journaled_to.pos, b->cursor.pos);
	/* A run needs a record, and all may be done. */
	if (b->trim_pos == b->cursor.pos)
		b->asks_pos = b->cursor.pos;
}

static uint64_t journal_words(const struct petal_backup *b)
{
	bool asks = !b->journal_frozen && b->asks_pos != 0 &&
		    b->asks_pos == b->cursor.pos;

	return (is_disk_out(b) ? PETAL_LOG_DISK_FAILED : 0) |
	       (asks ? PETAL_LOG_DISK_ASKS : 0);
}

/*
 * Writes our line in this memory. It is sent to the primary, and also tells the
 * next petald that finds this memory.
 */
static void write_line(struct petal_backup *b)
{
	struct petal_log_line line = { { b->cursor.pos, b->disk_pos,
					 b->trim_pos | journal_words(b) |
						 PETAL_LOG_READS_NAMES } };

	/* A frozen journal may keep the trim of a damaged log as its D. */
	PETAL_INVARIANT("backup.disk_within_memory",
			b->disk_pos <= b->cursor.pos || b->journal_frozen);
	petal_log_line_write(&b->log->acks[b->self], &line);
}

static void acknowledge(struct petal_backup *b)
{
	/*
	 * A change of the disk alone is also sent, because the primary may wait
	 * for it.
	 */
	if (b->told && b->cursor.pos == b->told_memory_pos &&
	    b->disk_pos == b->told_disk_pos &&
	    b->trim_pos == b->told_trim_pos &&
	    journal_words(b) == b->told_words)
		return;
	write_line(b);
	if (b->port.acknowledge(b->port.self) < 0)
		return;
	b->counts.acks++;
	b->told = true;
	b->told_memory_pos = b->cursor.pos;
	b->told_disk_pos = b->disk_pos;
	b->told_trim_pos = b->trim_pos;
	b->told_words = journal_words(b);
}

/*
 * Reads how far the primary has trimmed the log, and returns whether that is
 * new. The position may be beyond our end, and then our whole log is trimmed.
 * The backup must not wait until it has reached that position. The primary
 * sends nothing more than a lap beyond what the backup has acknowledged as
 * trimmed, so both would wait for ever. During a renewal nothing is trimmed,
 * because the journal reads these records.
 */
static bool read_orders(const struct petal_backup *b,
			struct petal_log_line *ret_line)
{
	uint64_t *trim_pos = &ret_line->words[0];

	/* An old line needs no checksum. */
	if (petal_load(&b->log->orders->trim_pos, PETAL_RELAXED) <=
		    b->trim_pos ||
	    is_renewed(b) || !petal_log_line_read(b->log->orders, ret_line) ||
	    *trim_pos % PETAL_RECORD_ALIGN != 0)
		return false;
	if (*trim_pos > b->cursor.pos)
		*trim_pos = b->cursor.pos;
	return *trim_pos > b->trim_pos;
}

/*
 * Notes the sessions for the next petald that finds this memory, because it
 * cannot read trimmed records.
 */
static void note_sessions(struct petal_backup *b)
{
	if (!b->log->outlives)
		return;
	petal_log_note_sessions(b->log, b->cursor.pos, &b->sessions);
	b->noted_pos = b->cursor.pos;
}

static void take_orders(struct petal_backup *b)
{
	struct petal_log_line line;

	if (!read_orders(b, &line))
		return;
	PETAL_INVARIANT("backup.trim_within_memory",
			line.words[0] <= b->cursor.pos);
	PETAL_INVARIANT("renewal.backup_keeps_its_memory", !is_renewed(b));
	if (b->whole && line.words[0] > b->noted_pos)
		note_sessions(b);
	/* If this frees too little, the journal asks again. */
	if (b->trim_pos != line.words[0])
		b->asks_pos = 0;
	b->trim_pos = line.words[0];
	b->seen_pos = line.words[1];
}

static void become_whole(struct petal_backup *b)
{
	if (b->whole || b->cursor.pos < b->whole_pos)
		return;
	b->whole = true;
	b->exact = true;
	note_sessions(b);
	/*
	 * Write this line first. If this process dies after it has told others,
	 * the next one has to find the line in this memory.
	 */
	write_line(b);
	if (b->port.whole != NULL)
		b->port.whole(b->port.self);
}

void petal_backup_begin_new(struct petal_backup *b)
{
	petal_log_mark_last(b->log, &b->cursor);
	become_whole(b);
}

/*
 * The next offer includes the records that have landed. Otherwise the primary would write them
 * again, and damage in its memory could replace bytes that this backup has checked.
 */
void petal_backup_stop(struct petal_backup *b)
{
	if (b->started && !b->fenced) {
		seal(b);
		become_whole(b);
		take_orders(b);
	}
	b->started = false;
}

struct petal_record_cursor petal_backup_held(const struct petal_backup *b)
{
	struct petal_record_cursor end;

	if (!b->started || !b->is_passive)
		return b->cursor;
	/* The process was killed while it moved either the mark or the cursor. */
	if (!petal_log_read_last(b->log, &end))
		end = b->cursor;
	shut_gates(b, &end);
	while (check_at(b, UINT64_MAX, &end) == 0)
		continue;
	return end;
}

void petal_backup_fence(struct petal_backup *b)
{
	petal_backup_stop(b);
	b->fenced = true;
	/* I8: copies may also land in a log that has never started. */
	petal_gate_seal(b->log, &b->cursor);
}

int petal_backup_leaves(const struct petal_backup *b,
			struct petal_recovery *ret_recovery)
{
	*ret_recovery = (struct petal_recovery){
		.log = b->log,
		.end = b->cursor,
		.journaled_to = b->journaled_to,
		.disk_pos = b->disk_pos,
		.journal_busy = b->journal_busy,
		.journal_stale = b->journal_stale,
		.journal_frozen = is_disk_out(b),
		.exact = b->exact,
		.is_ahead = !b->exact && b->cursor.pos < b->whole_pos,
		.sessions = &b->sessions,
		.clock = b->clock,
	};
	return petal_recovery_begin(ret_recovery, b->trim_pos);
}

void petal_backup_landed(struct petal_backup *b)
{
	b->landed = true;
}

static uint64_t announced_pos(const struct petal_backup *b)
{
	return petal_load(&b->log->orders->announced_pos, PETAL_RELAXED);
}

bool petal_backup_news(const struct petal_backup *b)
{
	struct petal_record_cursor next = b->cursor;
	struct petal_log_line line;

	if (!b->started)
		return false;
	if (read_orders(b, &line))
		return true;
	if (b->is_passive && announced_pos(b) != b->announced_pos)
		return true;
	if (!petal_backup_expects(b))
		return false;
	/*
	 * Checking a long record costs as much as accepting it, so it is not
	 * done twice.
	 */
	if (is_long(b, next.pos))
		return b->landed;
	return check_at(b, next.pos + b->log->geometry.data_bytes, &next) == 0;
}

/* Takes the next records, and returns how many. */
static unsigned take_records(struct petal_backup *b)
{
	uint64_t end_pos = UINT64_MAX;
	unsigned count = 0;
	int outcome = 0;

	if (b->is_passive) {
		end_pos = announced_pos(b);
		b->landed |= end_pos != b->announced_pos;
		b->announced_pos = end_pos;
		if (b->device_gate != NULL)
			petal_device_pull(b->device_gate, b->log, b->cursor,
					  end_pos, PETAL_BACKUP_STEP_RECORDS);
	}
	while (count < PETAL_BACKUP_STEP_RECORDS && b->cursor.pos < end_pos &&
	       (outcome = check_next(b, UINT64_MAX)) == 0)
		count++;
	b->counts.corrupt += outcome < 0;
	return count;
}

int petal_backup_step(struct petal_backup *b)
{
	uint64_t before = b->cursor.pos;
	unsigned count;

	/* No records come, but the journal may have to write the log again. */
	if (!b->started && petal_renewal_goes_on(&b->renewal))
		journal(b);
	if (!b->started)
		return 0;
	PETAL_INVARIANT("backup.fenced_log_stands_still", !b->fenced);
	count = take_records(b);
	b->counts.records += count;
	b->counts.bytes += b->cursor.pos - before;
	if (count > 0)
		petal_log_mark_last(b->log, &b->cursor);
	become_whole(b);
	take_orders(b);
	/*
	 * Acknowledge the memory before the journal is called, so that memory
	 * levels do not wait for that. If a producer waits for the disk, or the
	 * backup is passive, one line after the call is enough. It also reports
	 * a failure of the journal.
	 */
	if (b->hurry_pos <= b->journaled_to.pos && !b->is_passive)
		acknowledge(b);
	journal(b);
	acknowledge(b);
	return count == PETAL_BACKUP_STEP_RECORDS;
}
