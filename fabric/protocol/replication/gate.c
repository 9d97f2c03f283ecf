/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/replication/gate.h"

#include <string.h>

void petal_gate_seal(struct petal_log *log,
		     const struct petal_record_cursor *end)
{
	petal_log_mark_last(log, end);
	/* [GATE] A process that dies in between leaves a log that is scanned again. */
	petal_fence(PETAL_SEQ_CST(GATE));
	petal_store(&log->marks->gate, PETAL_GATE_SEALED, PETAL_RELAXED);
}

/*
 * Whether the bytes behind a payload have arrived. No checksum covers them, but the primary sends
 * zeros there. If they arrived later, they would change while the journal writes them. Only the
 * header of padding is sent.
 */
static bool rest_has_landed(const uint8_t *bytes, uint64_t extent)
{
	static const uint8_t zeros[PETAL_RECORD_ALIGN];
	struct petal_record *record = (struct petal_record *)bytes;
	uint64_t used = PETAL_RECORD_HEADER_BYTES +
			(uint64_t)petal_load(petal_record_length(record),
					     PETAL_RELAXED);

	if (petal_load(petal_record_type(record), PETAL_RELAXED) ==
	    PETAL_RECORD_TYPE_PADDING)
		return true;
	return extent - used < sizeof(zeros) &&
	       memcmp(bytes + used, zeros, extent - used) == 0;
}

int petal_gate_check(const uint8_t *bytes, uint64_t bytes_left,
		     struct petal_record_cursor *cursor)
{
	struct petal_record_cursor next = *cursor;
	int outcome = petal_record_check(bytes, bytes_left, &next);

	if (outcome != 0)
		return outcome;
	if (!rest_has_landed(bytes, next.pos - cursor->pos))
		return 1;
	*cursor = next;
	return 0;
}
