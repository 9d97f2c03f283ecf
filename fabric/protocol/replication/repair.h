/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_REPAIR_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_REPAIR_H

#include <stdint.h>

#include "fabric/log/log.h"
#include "rings/record.h"

/**
 * DOC: repair - find and repair damaged records in the memory of a log
 *
 *    our log     [n-1 ok][ n bad ??????????? ][n+2 ok] ... [end]
 *                                       ^ n+2 names the checksum of n+1, so
 *                                         n+1 is fetched first, and then n
 *    another's   [n-1 ok][ n ok ][ n+1 ok    ][n+2 ok]
 *
 * A member knows how far its log goes, and with which record it ends, without
 * reading it. The records form a chain: each one names the checksum of the
 * previous record's header. So the last record of a damaged stretch is known by
 * its checksum, from the first good record behind it. If another member has an
 * undamaged record with this checksum at the same position, it is the same
 * record, whatever else is in its log. The record arrives in parts, is written
 * into its place, and is then checked there.
 *
 * A log with damaged records counts as long as before, and nothing is dropped
 * because of damage.
 *
 * The bytes of a log are not trusted. A valid record is treated as damaged if
 * the next record does not name it. Bytes from another member are written only
 * where the damage is.
 *
 * The functions do no I/O. Threads: one.
 */

/* A record that is to be fetched, as the record after it describes it. */
struct petal_mend_want {
	uint64_t lsn;
	uint32_t crc; /* of its header */
	uint32_t reserved;
	uint64_t from_pos; /* it begins here or later */
	uint64_t end_pos;  /* it ends here */
};

/**
 * petal_mend_look() - search a log for damage
 * @trim_pos: everything before it is done; a record starts there, or the log
 *	ends
 * @end: the end of the log
 *
 * The search computes the checksum of every record twice, and looks at each
 * line of the log.
 *
 * Return: 0 if the log is undamaged; 1, with the last record of the last
 * damaged stretch; -PETAL_ECORRUPT if the positions make no sense.
 */
int petal_mend_look(const struct petal_log *log, uint64_t trim_pos,
		    const struct petal_record_cursor *end,
		    struct petal_mend_want *ret_want);

/**
 * petal_mend_find() - find a record that another member needs
 * @end: the end of this log
 *
 * The search looks at each line where the record may begin.
 *
 * Return: 0; -ENOENT if the record is not there, or is damaged.
 */
int petal_mend_find(const struct petal_log *log,
		    const struct petal_record_cursor *end,
		    const struct petal_mend_want *want, uint64_t *ret_pos);

/**
 * petal_mend_put() - write a part of the fetched record into its place
 * @pos: the start of the record
 * @offset: the start of the part, from @pos on
 *
 * Return: 0; -EINVAL if the part would be outside the damaged place.
 */
int petal_mend_put(struct petal_log *log, const struct petal_mend_want *want,
		   uint64_t pos, uint64_t offset, const void *bytes,
		   uint64_t length);

#endif
