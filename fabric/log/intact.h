/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_INTACT_H
#define PETAL_FABRIC_LOG_INTACT_H

#include <stdbool.h>
#include <stdint.h>

#include "rings/record.h"

/**
 * DOC: intact - whether an accepted record in memory still matches its own checksums
 *
 * A record may wait in the primary's memory for days. All members have the same bytes as long as
 * the checksums match, so a reader checks them before it acts on an old record.
 */

/* petal_record_check(), without a comparison with the previous record. */
static inline int petal_intact_check(const struct petal_record_durable *record,
				     uint64_t bytes_left)
{
	struct petal_record_cursor cursor = { .lsn = record->lsn - 1,
					      .epoch = record->epoch,
					      .crc = record->prev_crc };

	return petal_record_check(record, bytes_left, &cursor);
}

/* Reads only the first 64 bytes, however long the record is. */
static inline bool
petal_intact_header(const struct petal_record_durable *record)
{
	return petal_intact_check(record, PETAL_RECORD_DURABLE_BYTES) != 1;
}

#endif
