/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/replication/recovery.h"

#include <errno.h>
#include <string.h>

#include "fabric/log/states.h"
#include "rings/record.h"
#include "shm/error.h"

/*
 * Moves the journal's position forward, too. Finished records are not copied,
 * so the journal cannot continue among them.
 */
static void begin_at(struct petal_recovery *r,
		     const struct petal_record_cursor *base)
{
	r->base = *base;
	if (r->journaled_to.pos < base->pos)
		r->journaled_to = *base;
}

int petal_recovery_begin(struct petal_recovery *r, uint64_t trim_pos)
{
	struct petal_record_durable first;
	struct petal_record_cursor at;

	if (trim_pos == r->end.pos) {
		begin_at(r, &r->end);
		return 0;
	}
	if (trim_pos > r->end.pos || trim_pos % PETAL_RECORD_ALIGN != 0 ||
	    r->end.pos - trim_pos > r->log->geometry.data_bytes)
		return -PETAL_ECORRUPT;
	/*
	 * The first record names the record before it, and then is checked like
	 * any other.
	 */
	memcpy((void *)&first, petal_log_at(r->log, trim_pos), sizeof(first));
	at = (struct petal_record_cursor){
		.pos = trim_pos,
		.lsn = first.lsn - 1,
		.epoch = first.epoch,
		.crc = first.prev_crc,
	};
	begin_at(r, &at);
	if (first.lsn == 0 || first.lsn > r->end.lsn ||
	    petal_record_check(petal_log_at(r->log, trim_pos),
			       petal_log_run(r->log, trim_pos, r->end.pos),
			       &at) != 0)
		return -PETAL_ECORRUPT;
	return 0;
}

static int check_next(const struct petal_log *log,
		      struct petal_record_cursor *at, uint64_t end_pos)
{
	return petal_record_check(petal_log_at(log, at->pos),
				  petal_log_run(log, at->pos, end_pos), at);
}

int petal_recovery_check(const struct petal_recovery *r, uint64_t *ret_bad_lsn)
{
	struct petal_record_cursor at = r->base;

	while (at.pos < r->end.pos) {
		if (check_next(r->log, &at, r->end.pos) == 0)
			continue;
		if (ret_bad_lsn != NULL)
			*ret_bad_lsn = at.lsn + 1;
		return -PETAL_ECORRUPT;
	}
	return at.lsn == r->end.lsn && at.crc == r->end.crc ? 0
							    : -PETAL_ECORRUPT;
}

void petal_recovery_sessions(const struct petal_recovery *r,
			     struct petal_sessions *ret_sessions)
{
	struct petal_record_cursor at = r->base;

	if (!r->is_ahead) {
		*ret_sessions = *r->sessions;
		return;
	}
	memset(ret_sessions, 0, sizeof(*ret_sessions));
	while (at.pos < r->end.pos) {
		const struct petal_record_durable *record =
			(void *)petal_log_at(r->log, at.pos);

		if (check_next(r->log, &at, r->end.pos) != 0)
			return;
		petal_sessions_note(ret_sessions, record->session,
				    record->sequence, at.lsn);
	}
}

void petal_recovery_anew(struct petal_recovery *r)
{
	r->journaled_to = r->base;
	r->disk_pos = r->base.pos;
	r->journal_stale = r->journal_busy;
}

void petal_recovery_cut(struct petal_recovery *r,
			const struct petal_record_cursor *sealed)
{
	struct petal_record_cursor at = r->base;

	if (r->log == NULL || r->end.lsn < sealed->lsn)
		return;
	while (at.pos < sealed->pos && check_next(r->log, &at, r->end.pos) == 0)
		;
	if (at.pos != sealed->pos || at.lsn != sealed->lsn ||
	    at.crc != sealed->crc) {
		r->log = NULL;
		return;
	}
	if (r->end.lsn == at.lsn)
		return;
	r->exact = false;
	r->end = at;
	/*
	 * This disk has more than is left, so it begins a new run: see
	 * fabric/protocol/replication/runs.h.
	 */
	if (r->journaled_to.pos > at.pos || r->disk_pos > at.pos)
		petal_recovery_anew(r);
}

uint64_t petal_recovery_misfit(const struct petal_log *log, uint64_t from_pos,
			       uint64_t end_pos, uint64_t bytes)
{
	uint64_t pos = from_pos, misfit_pos = 0;

	while (pos < end_pos) {
		struct petal_record *record = (void *)petal_log_at(log, pos);
		uint64_t extent = petal_record_extent(
			petal_load(petal_record_length(record), PETAL_RELAXED));

		if (extent > petal_recovery_extent_max(bytes) ||
		    extent > bytes - (pos & (bytes - 1)))
			misfit_pos = pos + extent;
		pos += extent;
	}
	return misfit_pos;
}

bool petal_recovery_fits(const struct petal_recovery *r, uint64_t bytes)
{
	return bytes >= r->log->geometry.data_bytes ||
	       (r->end.pos - r->base.pos <= petal_recovery_span_max(bytes) &&
		petal_recovery_misfit(r->log, r->base.pos, r->end.pos, bytes) ==
			0 &&
		petal_states_fit(r->log, r->base.pos, r->end.pos, bytes));
}

/*
 * Copies one record, and moves the cursor behind it. Only the copy is checked,
 * because the source may change at any time.
 */
static int copy_next(const struct petal_recovery *r,
		     struct petal_record_cursor *at, struct petal_log *to)
{
	struct petal_record_cursor again = *at;
	uint8_t *from = petal_log_at(r->log, at->pos);
	struct petal_record *record = (void *)from;
	uint64_t bytes = petal_record_extent(
		petal_load(petal_record_length(record), PETAL_RELAXED));
	uint64_t end_pos = at->pos + bytes;
	struct petal_mpsc_claim claim;
	int err;

	if (bytes < PETAL_RECORD_DURABLE_BYTES ||
	    bytes > petal_log_run(r->log, at->pos, r->end.pos))
		return -PETAL_ECORRUPT;
	err = petal_mpsc_claim(&to->ring,
			       (uint32_t)(bytes - PETAL_RECORD_HEADER_BYTES),
			       &claim);
	if (err < 0 || claim.pos != at->pos || claim.end != end_pos)
		return -PETAL_ECORRUPT;
	/*
	 * The content of padding has no meaning, so only its header is copied.
	 */
	if (record->type == PETAL_RECORD_TYPE_PADDING)
		bytes = PETAL_RECORD_DURABLE_BYTES;
	/*
	 * The commit word has another value in the new log, and publish stores
	 * it.
	 */
	memcpy((uint8_t *)claim.record + sizeof(record->commit),
	       from + sizeof(record->commit), bytes - sizeof(record->commit));
	err = petal_mpsc_publish(&to->ring, &claim);
	if (err < 0 || check_next(to, &again, end_pos) != 0 ||
	    again.pos != end_pos)
		return -PETAL_ECORRUPT;
	*at = again;
	return 0;
}

int petal_recovery_copy(const struct petal_recovery *r, struct petal_log *to)
{
	struct petal_record_cursor at = r->base;
	int err = 0;

	while (err == 0 && at.pos < r->end.pos)
		err = copy_next(r, &at, to);
	if (err == 0 && (at.pos != r->end.pos || at.crc != r->end.crc ||
			 petal_mpsc_tail(&to->ring) != at.pos))
		err = -PETAL_ECORRUPT;
	return err;
}
