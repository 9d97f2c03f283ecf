/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Works with the two backups: sends them records, reads their acknowledgements,
 * and asks for the vote of one that has come back. Nothing is sent to a backup
 * that is away. If a backup claims nonsense, the caller ends the connection.
 */
#include "fabric/protocol/replication/private.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/protocol/replication/gate.h"
#include "fabric/log/intact.h"
#include "fabric/protocol/replication/window.h"
#include "shm/error.h"

/* The addition holds the header of a message of 256 KiB, which otherwise needs a second write. */
#define WRITE_BYTES_MAX ((UINT64_C(256) << 10) + 4096)

/* A step copies about so much to a passive member, because other rings wait for this thread. */
#define STEP_BYTES (UINT64_C(1) << 20)

/* The next write: its length, and where the log continues after it. */
struct piece {
	uint64_t length;
	uint64_t next_pos;
	uint64_t part_end_pos;
};

/*
 * Returns whole records, or a part of a record that is too long, or everything
 * up to the header of padding. The content of padding is not sent. No checksum
 * covers it, so the backup could not tell whether it has arrived. It could
 * arrive while the backup journals that memory, or a stopped producer could
 * still change it.
 */
static struct piece piece_of(const struct petal_primary *p,
			     const struct petal_primary_member *member,
			     uint64_t limit_pos)
{
	uint64_t pos = member->sent_pos;
	uint64_t end = pos + petal_log_run(p->log, pos, p->accepted.pos);
	uint64_t most = member->copy_bytes != 0 ? member->copy_bytes
						: WRITE_BYTES_MAX;
	struct piece piece = { .next_pos = pos };

	while (piece.next_pos < end && piece.length < most) {
		const struct petal_record_durable *record =
			(void *)petal_log_at(p->log, piece.next_pos);
		uint64_t extent = petal_record_extent(record->record.length);

		if (extent > end - piece.next_pos)
			extent = end - piece.next_pos;
		if (record->record.type == PETAL_RECORD_TYPE_PADDING) {
			piece.length += PETAL_RECORD_DURABLE_BYTES;
			piece.next_pos += extent;
			break;
		}
		if (piece.length > 0 && (piece.next_pos + extent > limit_pos ||
					 piece.length + extent > most))
			break;
		if (extent > WRITE_BYTES_MAX &&
		    (!member->is_passive || member->copy_bytes != 0)) {
			piece.part_end_pos = pos + extent;
			extent = WRITE_BYTES_MAX;
		}
		piece.length += extent;
		piece.next_pos += extent;
	}
	return piece;
}

/*
 * Returns the last position at which a write may begin. On a narrow link, a long write can delay
 * the heartbeats until the connection ends, and would be lost again on each new one. So a retry
 * begins with one record, and then has as many bytes in flight as have arrived.
 */
static uint64_t flight_limit_pos(const struct petal_primary_member *member)
{
	if (!member->is_retry || member->part_end_pos > member->sent_pos)
		return UINT64_MAX;
	return member->memory_pos + (member->memory_pos - member->begun_pos);
}

static struct piece next_piece(const struct petal_primary *p,
			       const struct petal_primary_member *member)
{
	uint64_t pos = member->sent_pos;
	struct piece piece = { .part_end_pos = member->part_end_pos };

	if (member->part_end_pos <= pos)
		return piece_of(p, member, flight_limit_pos(member));
	piece.length = member->part_end_pos - pos;
	if (piece.length > WRITE_BYTES_MAX)
		piece.length = WRITE_BYTES_MAX;
	piece.next_pos = pos + piece.length;
	return piece;
}

/*
 * Whether a write may overwrite what the backup has there, from the last lap.
 * Its journal may still be reading that memory. And if this primary is lost,
 * the backup's log begins where the backup knows it to be trimmed.
 */
static bool may_send(const struct petal_primary *p,
		     const struct petal_primary_member *member,
		     const struct piece *piece)
{
	uint64_t lap = p->log->geometry.data_bytes;

	return piece->next_pos <= member->told_trim_pos + lap &&
	       (member->disk_failed ||
		piece->next_pos <= member->disk_pos + lap);
}

/*
 * Decides which side is told when a write ends. Each report wakes this thread.
 * It is only needed to learn when bytes may be overwritten, and to limit the
 * writes in flight. So there is one report for many writes, and still more
 * often than memory is released. The backup looks at a long record only when it
 * is told of its end.
 */
static enum petal_primary_told
who_is_told(const struct petal_primary *p,
	    const struct petal_primary_member *member,
	    const struct piece *piece)
{
	uint64_t most = p->log->geometry.data_bytes / 128;

	if (most > PETAL_LOG_LONG_BYTES)
		most = PETAL_LOG_LONG_BYTES;
	if (piece->part_end_pos > piece->next_pos)
		return PETAL_TOLD_PRIMARY;
	return piece->next_pos - member->told_pos >= most ||
			       piece->part_end_pos != 0
		       ? PETAL_TOLD_BOTH
		       : PETAL_TOLD_NOBODY;
}

static bool window_is_open(const struct petal_primary *p, unsigned i)
{
	unsigned writes = p->replication.members[i].writes;

	return writes < PETAL_WINDOW_LEAST ||
	       (p->port.carries_more != NULL &&
		p->port.carries_more(p->port.self, i, writes));
}

/* A backup would wait for ever at a damaged record, so the old ones are checked for it. */
static void check_old_records(struct petal_primary *p,
			      const struct petal_primary_member *member,
			      const struct piece *piece)
{
	uint64_t pos = member->sent_pos;

	if (member->part_end_pos > pos)
		return;
	while (pos < piece->next_pos && pos < member->joined_pos) {
		const struct petal_record_durable *record =
			(void *)petal_log_at(p->log, pos);

		if (petal_intact_check(record,
				       petal_log_run(p->log, pos,
						     p->accepted.pos)) != 0) {
			p->damaged = true;
			return;
		}
		pos += petal_record_extent(record->record.length);
	}
}

/* Writes a piece from the log itself. Returns false if it has to wait. */
static bool send_piece(struct petal_primary *p, unsigned i,
		       const struct piece *piece)
{
	struct petal_primary_member *member = &p->replication.members[i];
	enum petal_primary_told told = who_is_told(p, member, piece);

	if (p->port.write(p->port.self, i, member->sent_pos, piece->length,
			  told) < 0)
		return false;
	check_old_records(p, member, piece);
	member->sent_pos = piece->next_pos;
	member->part_end_pos = piece->part_end_pos;
	if (told != PETAL_TOLD_NOBODY) {
		member->told_pos = piece->next_pos;
		member->writes++;
	}
	p->counts.writes++;
	p->counts.write_bytes += piece->length;
	return true;
}

static void send_to(struct petal_primary *p, unsigned i)
{
	struct petal_primary_member *member = &p->replication.members[i];

	while (member->sent_pos < p->accepted.pos && window_is_open(p, i)) {
		struct piece piece = next_piece(p, member);

		if (member->sent_pos > flight_limit_pos(member) ||
		    !may_send(p, member, &piece) || !send_piece(p, i, &piece))
			return;
	}
}

/* Sends a record that is too long for a copy, or a part of it. Only the member can check it. */
static bool send_unchecked(struct petal_primary *p, unsigned i,
			   const struct piece *piece)
{
	struct petal_primary_member *member = &p->replication.members[i];
	bool follows_copies = member->copied.pos == member->sent_pos;

	if (!window_is_open(p, i) || !send_piece(p, i, piece))
		return false;
	member->unchecked_pos = MAX(piece->next_pos, piece->part_end_pos);
	if (follows_copies)
		petal_log_walk(p->log, &member->copied, member->unchecked_pos);
	return true;
}

/*
 * I4: checks a copy as its backup would. After a failure no later copy counts, and the backup would
 * wait at that record for ever. So the next epoch has to repair it.
 */
static void check_copy(struct petal_primary *p,
		       struct petal_primary_member *member,
		       const uint8_t *bytes, uint64_t end_pos)
{
	struct petal_record_cursor *at = &member->copied;
	uint64_t pos = member->sent_pos;

	if (at->pos != pos)
		return;
	while (at->pos < end_pos) {
		if (petal_gate_check(bytes + (at->pos - pos), end_pos - at->pos,
				     at) != 0) {
			p->damaged = true;
			return;
		}
	}
}

/* The last short piece whose check has passed. Both backups usually get the same one. */
struct passed {
	struct petal_record_cursor from, to;
	alignas(PETAL_RECORD_ALIGN) uint8_t bytes[1024];
};

/* Checks a copy, or only compares it with one that has passed, which is quicker. */
static void admit_copy(struct petal_primary *p,
		       struct petal_primary_member *member,
		       const uint8_t *bytes, const struct piece *piece,
		       struct passed *passed)
{
	struct petal_record_cursor *at = &member->copied;

	if (piece->length > sizeof(passed->bytes) ||
	    at->pos != member->sent_pos) {
		check_copy(p, member, bytes, piece->next_pos);
	} else if (passed->to.pos == piece->next_pos &&
		   passed->from.pos == at->pos && passed->from.crc == at->crc &&
		   memcmp(bytes, passed->bytes, piece->length) == 0) {
		*at = passed->to;
	} else {
		passed->from = *at;
		check_copy(p, member,
			   memcpy(passed->bytes, bytes, piece->length),
			   piece->next_pos);
		passed->to = *at;
	}
}

static void copy_to(struct petal_primary *p, unsigned i, struct passed *passed)
{
	struct petal_primary_member *member = &p->replication.members[i];
	uint64_t limit_pos = member->sent_pos + STEP_BYTES;

	while (member->sent_pos < p->accepted.pos) {
		struct piece piece = next_piece(p, member);
		const uint8_t *bytes;

		if (!may_send(p, member, &piece))
			return;
		if (member->sent_pos >= limit_pos) {
			p->replication.has_more = true;
			return;
		}
		if (member->copy_bytes != 0 &&
		    (piece.length > member->copy_bytes ||
		     piece.part_end_pos != 0)) {
			if (!send_unchecked(p, i, &piece))
				return;
			continue;
		}
		bytes = p->port.copy(p->port.self, i, member->sent_pos,
				     piece.length);
		if (bytes == NULL)
			return;
		admit_copy(p, member, bytes, &piece, passed);
		member->sent_pos = member->wrote_pos = member->told_pos =
			piece.next_pos;
		p->counts.writes++;
		p->counts.write_bytes += piece.length;
	}
}

static void hold_copies(struct petal_primary *p, unsigned i)
{
	struct petal_primary_member *member = &p->replication.members[i];
	uint64_t pos;

	member->is_landing = false;
	if (!member->attached || member->copied.pos <= member->held_pos ||
	    member->memory_pos < member->unchecked_pos)
		return;
	pos = p->port.landed_pos(p->port.self, i);
	member->is_landing = pos != 0 && member->copied.pos == member->sent_pos;
	member->held_pos = MAX(member->held_pos, MIN(pos, member->copied.pos));
}

void primary_send_all(struct petal_primary *p)
{
	struct passed passed;

	passed.from = passed.to = (struct petal_record_cursor){ 0 };
	p->replication.has_more = false;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&p->replication.members[i];

		if (!member->attached || member->waiting)
			continue;
		if (member->is_passive)
			copy_to(p, i, &passed);
		else
			send_to(p, i);
	}
	/* All copies come first, so that they wait for the memory together. */
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		hold_copies(p, i);
}

/*
 * Whether a backup may be told how far the log is trimmed. If it was away, it
 * may lack copies of carried messages. It has to get these before it trims the
 * originals. But if its memory is full, it has to trim first.
 */
static bool may_trim(const struct petal_primary *p,
		     const struct petal_primary_member *member)
{
	struct piece piece;

	if (member->memory_pos >= p->retention.carry.end_pos)
		return true;
	/* The backup has not said yet how full it is. */
	if (member->disk_pos == 0 && !member->disk_failed)
		return false;
	piece = next_piece(p, member);
	return member->sent_pos < p->accepted.pos &&
	       !may_send(p, member, &piece);
}

void primary_order_members(struct petal_primary *p)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		struct petal_primary_member *member =
			&p->replication.members[i];

		if (!member->attached || !member->order_due ||
		    !may_trim(p, member))
			continue;
		member->order_due = false;
		p->port.order(p->port.self, i);
	}
}

void petal_primary_wrote(struct petal_primary *p, unsigned i, uint64_t end_pos)
{
	struct petal_primary_member *member = &p->replication.members[i];

	if (member->writes > 0)
		member->writes--;
	/* The last write may end before padding that is not sent. */
	if (member->writes == 0)
		end_pos = member->told_pos;
	if (end_pos > member->wrote_pos)
		member->wrote_pos = end_pos;
}

/* Returns the third word of a member's line, as it was at the last look. */
static uint64_t told_words(const struct petal_primary_member *member)
{
	return member->told_trim_pos |
	       (member->disk_failed ? PETAL_LOG_DISK_FAILED : 0) |
	       (member->disk_asks ? PETAL_LOG_DISK_ASKS : 0) |
	       (member->has_spoken ? PETAL_LOG_READS_NAMES : 0);
}

/* Whether a line repeats what the primary knows. Most do, and need no checksum then. */
static inline bool is_known(const struct petal_primary *p, unsigned i)
{
	const struct petal_primary_member *member = &p->replication.members[i];
	const struct petal_log_ack *line = &p->log->acks[i];

	return petal_load(&line->memory_pos, PETAL_RELAXED) ==
		       member->memory_pos &&
	       petal_load(&line->disk_pos, PETAL_RELAXED) == member->disk_pos &&
	       petal_load(&line->trim_pos, PETAL_RELAXED) == told_words(member);
}

int petal_primary_acked(struct petal_primary *p, unsigned i)
{
	struct petal_primary_member *member = &p->replication.members[i];
	struct petal_log_line line;
	uint64_t memory_pos, disk_pos, trim_pos;

	if (!member->attached ||
	    (member->whole && !member->disk_asks && is_known(p, i)) ||
	    !petal_log_line_read(&p->log->acks[i], &line))
		return 0;
	memory_pos = line.words[0];
	disk_pos = line.words[1];
	/*
	 * The backup may be ahead of sent_pos, by records from an earlier
	 * connection.
	 */
	if (memory_pos > p->accepted.pos || disk_pos > p->accepted.pos)
		return -PETAL_ECORRUPT;
	/*
	 * Until the backup has written its line, the line is still the one of
	 * petal_primary_join(), and does not tell that the log is whole.
	 */
	if (memory_pos > member->memory_pos || disk_pos > 0 ||
	    line.words[2] != 0)
		member->whole |= memory_pos >= member->joined_pos;
	if (memory_pos > member->memory_pos)
		member->memory_pos = memory_pos;
	member->held_pos = MAX(member->held_pos, memory_pos);
	if (disk_pos > member->disk_pos)
		member->disk_pos = disk_pos;
	trim_pos = line.words[2] & ~PETAL_LOG_ACK_WORDS;
	if (trim_pos > member->told_trim_pos)
		member->told_trim_pos = trim_pos;
	/* A late line must not call a disk failed whose journal reads again. */
	member->disk_failed =
		(line.words[2] & PETAL_LOG_DISK_FAILED) &&
		(member->disk_failed || trim_pos == member->told_trim_pos);
	member->disk_asks = line.words[2] & PETAL_LOG_DISK_ASKS;
	member->has_spoken = line.words[2] & PETAL_LOG_READS_NAMES;
	/* Ignore an older request, from before the backup had the last record. */
	if (member->disk_asks && memory_pos == p->accepted.pos)
		petal_primary_refresh(p);
	return 0;
}

bool petal_primary_news(const struct petal_primary *p)
{
	struct petal_log_line line;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&p->replication.members[i];

		if (member->attached && !is_known(p, i) &&
		    petal_log_line_read(&p->log->acks[i], &line) &&
		    (line.words[0] > member->memory_pos ||
		     line.words[1] > member->disk_pos ||
		     line.words[2] > told_words(member)))
			return true;
	}
	return false;
}

/* Whether a log with this end is the beginning of the kept log. */
static bool is_prefix(const struct petal_primary *p,
		      const struct petal_record_cursor *theirs)
{
	struct petal_record_cursor at = p->head;

	if (theirs->lsn < at.lsn || theirs->pos < at.pos ||
	    theirs->pos > p->accepted.pos)
		return false;
	petal_log_walk(p->log, &at, theirs->pos);
	return at.pos == theirs->pos && at.lsn == theirs->lsn &&
	       at.crc == theirs->crc;
}

/*
 * Returns the position that a member has to reach before it counts. If all
 * messages are done, a member with a new or a kept log may have nothing to
 * journal. Its disk would still speak by the older log, which lacks the last
 * records, and does not say that messages are done. So the primary adds one
 * more record.
 */
static uint64_t joined_at(struct petal_primary *p)
{
	return p->trim_pos < p->accepted.pos ? p->accepted.pos
					     : petal_primary_probe(p);
}

void petal_primary_join(struct petal_primary *p, unsigned i,
			const struct petal_record_cursor *theirs, bool voter,
			bool exact, bool whole,
			struct petal_record_cursor *ret_start, bool *ret_exact)
{
	const struct petal_primary_member *was = &p->replication.members[i];
	bool goes_on = is_prefix(p, theirs);
	struct petal_record_cursor start = goes_on ? *theirs : p->head;
	uint64_t joined_pos = joined_at(p);

	p->queues.memos.members &= ~(1u << i);
	p->replication.members[i] = (struct petal_primary_member){
		.attached = true,
		.waiting = !goes_on && theirs->lsn != 0,
		.voter = voter,
		/*
		 * While the member lacks anything, its older log speaks for it.
		 */
		.whole = p->replication.members[i].whole && voter && goes_on &&
			 exact && whole,
		.sent_pos = start.pos,
		.wrote_pos = start.pos,
		.memory_pos = start.pos,
		.held_pos = start.pos,
		.copied = start,
		.told_pos = start.pos,
		.joined_pos = joined_pos,
		.begun_pos = start.pos,
		.is_retry = start.pos == was->begun_pos &&
			    was->sent_pos > start.pos,
	};
	/*
	 * The old line says nothing about the new connection. The member has
	 * yet to say how far its disk is.
	 */
	petal_log_line_write(&p->log->acks[i],
			     &(struct petal_log_line){ { start.pos, 0, 0 } });
	p->replication.ordered_trim_pos = 0;
	primary_join_shelves(p, i);
	*ret_start = start;
	*ret_exact = voter && goes_on && exact;
}

void petal_primary_use_copies(struct petal_primary *p, unsigned i)
{
	p->replication.members[i].is_passive = true;
	p->replication.members[i].is_retry = false;
}

void petal_primary_leave(struct petal_primary *p, unsigned i)
{
	p->replication.members[i].attached = false;
	p->replication.members[i].asked = false;
	p->replication.members[i].writes = 0;
}

void petal_primary_admitted(struct petal_primary *p, unsigned i)
{
	p->replication.members[i].voter = true;
}

void petal_primary_exclude(struct petal_primary *p, unsigned i)
{
	p->replication.members[i].voter = false;
	/* So that primary_admit_learners() skips it. */
	p->replication.members[i].asked = true;
}

uint64_t petal_primary_probe(struct petal_primary *p)
{
	/* If this fails, claims fill the ring, so more records will come anyway. */
	primary_put(p, PETAL_RECORD_TYPE_PADDING);
	return p->accepted.pos + PETAL_RECORD_ALIGN;
}

bool petal_shelves_lacks(const struct petal_primary *p, unsigned m)
{
	return p->retention.shelves != NULL &&
	       p->retention.shelves->live_count > 0 &&
	       !p->replication.members[m].packs.has_packs;
}

bool petal_primary_covered(const struct petal_primary *p)
{
	const struct petal_u64 *marks = p->log->marks->level_pos;
	uint64_t memory = petal_load(&marks[PETAL_LEVEL_MEM2], PETAL_RELAXED);
	uint64_t disk = petal_load(&marks[PETAL_LEVEL_DISK2], PETAL_RELAXED);

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&p->replication.members[i];

		if (i != p->self && member->attached &&
		    primary_counts(member) && member->held_pos >= memory &&
		    !petal_shelves_lacks(p, i) &&
		    (member->disk_unnamed ? 0 : member->disk_pos) >= disk)
			return true;
	}
	return false;
}

/*
 * Asks the registry for the vote of members that have caught up. A member with
 * a new incarnation has lost the memory for which it once gave
 * acknowledgements. It may vote again when it has everything that was accepted
 * when it joined. That includes all records that are safe only by its earlier
 * acknowledgements.
 */
void primary_admit_learners(struct petal_primary *p)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		struct petal_primary_member *member =
			&p->replication.members[i];

		if (!member->attached || member->voter || member->asked ||
		    !member->whole)
			continue;
		member->asked = true;
		p->port.admit(p->port.self, i);
	}
}

/*
 * Whether a member that is connected lacks the last copies. If it trimmed the
 * old message before it has the new one, and all others were lost, the message
 * would be gone. So the log is not trimmed until then.
 */
bool primary_carry_is_under_way(const struct petal_primary *p)
{
	bool is_there = primary_visible_pos(p) >= p->retention.carry.end_pos;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		is_there &= !p->replication.members[i].attached ||
			    p->replication.members[i].memory_pos >=
				    p->retention.carry.end_pos;
	return !is_there;
}

bool primary_waits_for_members(const struct petal_primary *p)
{
	return primary_carry_is_under_way(p) ||
	       p->dispatched_pos < petal_mpsc_tail(&p->log->ring) ||
	       primary_head_lags(p);
}
