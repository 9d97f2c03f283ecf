/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/replication/repair.h"

#include <errno.h>
#include <string.h>

#include "shm/error.h"

/* Returns the end of the log before a record. The record may not be valid. */
static struct petal_record_cursor before(const struct petal_log *log,
					 uint64_t pos)
{
	struct petal_record_durable header;

	memcpy((void *)&header, petal_log_at(log, pos), sizeof(header));
	return (struct petal_record_cursor){
		.pos = pos,
		.lsn = header.lsn - 1,
		.epoch = header.epoch,
		.crc = header.prev_crc,
	};
}

static bool check_next(const struct petal_log *log,
		       struct petal_record_cursor *at, uint64_t end_pos)
{
	return petal_record_check(petal_log_at(log, at->pos),
				  petal_log_run(log, at->pos, end_pos),
				  at) == 0;
}

static bool is_sane(const struct petal_log *log,
		    const struct petal_mend_want *want)
{
	return want->from_pos < want->end_pos &&
	       want->from_pos % PETAL_RECORD_ALIGN == 0 &&
	       want->end_pos % PETAL_RECORD_ALIGN == 0 &&
	       want->end_pos - want->from_pos <= log->geometry.data_bytes;
}

int petal_mend_find(const struct petal_log *log,
		    const struct petal_record_cursor *end,
		    const struct petal_mend_want *want, uint64_t *ret_pos)
{
	if (!is_sane(log, want) || want->end_pos > end->pos ||
	    want->from_pos + log->geometry.data_bytes < end->pos)
		return -ENOENT;
	for (uint64_t pos = want->end_pos; pos > want->from_pos;) {
		struct petal_record_durable header;
		struct petal_record_cursor at;

		pos -= PETAL_RECORD_ALIGN;
		memcpy((void *)&header, petal_log_at(log, pos), sizeof(header));
		/*
		 * This comparison is cheap. So a payload full of forged headers
		 * does not cost a checksum for each of them.
		 */
		if (header.lsn != want->lsn || header.hdr_crc != want->crc)
			continue;
		at = before(log, pos);
		if (!check_next(log, &at, want->end_pos) ||
		    at.crc != want->crc || at.pos != want->end_pos)
			continue;
		*ret_pos = pos;
		return 0;
	}
	return -ENOENT;
}

/*
 * Walks from the end of the log back, and stops at the first record that is not
 * there. Each record names the checksum by which the previous one is found. So
 * bytes in a payload that only look like a record are never taken for one.
 */
static struct petal_mend_want behind(const struct petal_log *log,
				     uint64_t trim_pos,
				     const struct petal_record_cursor *end)
{
	struct petal_mend_want want = {
		.lsn = end->lsn,
		.crc = end->crc,
		.from_pos = trim_pos,
		.end_pos = end->pos,
	};
	uint64_t pos;

	while (petal_mend_find(log, end, &want, &pos) == 0 && pos > trim_pos) {
		struct petal_record_cursor at = before(log, pos);

		want.lsn = at.lsn;
		want.crc = at.crc;
		want.end_pos = pos;
	}
	return want;
}

/*
 * Walks from the front, too. The last record that fits there is not trusted
 * either. A local process may have forged it, with valid checksums. Only the
 * record after it would show that, by naming another checksum.
 */
int petal_mend_look(const struct petal_log *log, uint64_t trim_pos,
		    const struct petal_record_cursor *end,
		    struct petal_mend_want *ret_want)
{
	uint64_t last_pos = trim_pos, next_pos = trim_pos;
	struct petal_record_cursor at;

	if (trim_pos == end->pos)
		return 0;
	if (trim_pos > end->pos || trim_pos % PETAL_RECORD_ALIGN != 0 ||
	    end->pos % PETAL_RECORD_ALIGN != 0 ||
	    end->pos - trim_pos > log->geometry.data_bytes)
		return -PETAL_ECORRUPT;
	at = before(log, trim_pos);
	while (at.pos < end->pos && check_next(log, &at, end->pos)) {
		last_pos = next_pos;
		next_pos = at.pos;
	}
	if (at.pos == end->pos && at.lsn == end->lsn && at.crc == end->crc)
		return 0;
	*ret_want = behind(log, trim_pos, end);
	if (last_pos < ret_want->end_pos)
		ret_want->from_pos = last_pos;
	return 1;
}

int petal_mend_put(struct petal_log *log, const struct petal_mend_want *want,
		   uint64_t pos, uint64_t offset, const void *bytes,
		   uint64_t length)
{
	uint64_t room;

	if (pos < want->from_pos || pos >= want->end_pos ||
	    pos % PETAL_RECORD_ALIGN != 0)
		return -EINVAL;
	room = want->end_pos - pos;
	if (petal_log_run(log, pos, want->end_pos) != room || offset > room ||
	    length > room - offset)
		return -EINVAL;
	memcpy(petal_log_at(log, pos) + offset, bytes, length);
	return 0;
}
