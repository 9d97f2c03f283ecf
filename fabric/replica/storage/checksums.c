/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/storage/checksums.h"

#include <string.h>

#include "shm/crc32c.h"

#define CHECKED_FROM offsetof(struct petal_record_durable, record.length)
#define CHECKED_TO offsetof(struct petal_record_durable, hdr_crc)

static bool is_intact(const struct petal_record_durable *header)
{
	return petal_crc32c(0, (const uint8_t *)header + CHECKED_FROM,
			    CHECKED_TO - CHECKED_FROM) == header->hdr_crc;
}

unsigned
replica_checksums_find(const struct petal_log *log, uint64_t pos,
		       uint64_t end_pos,
		       struct petal_journal_sum ret_sums[DAEMON_SUMS_MAX])
{
	unsigned count = 0;

	while (end_pos - pos > DAEMON_SUMS_LEAST_BYTES &&
	       count < DAEMON_SUMS_MAX) {
		struct petal_record_durable header;
		uint64_t extent;

		memcpy((void *)&header, petal_log_at(log, pos), sizeof(header));
		extent = petal_record_extent(header.record.length);
		if (extent > end_pos - pos)
			break;
		if (header.record.length >= PETAL_RECORD_ENVELOPE_BYTES +
						    DAEMON_SUMS_LEAST_BYTES &&
		    header.record.type != PETAL_RECORD_TYPE_PADDING &&
		    is_intact(&header))
			ret_sums[count++] = (struct petal_journal_sum){
				.pos = pos + sizeof(header),
				.length = header.record.length -
					  PETAL_RECORD_ENVELOPE_BYTES,
				.crc = header.payload_crc,
			};
		pos += extent;
	}
	return count;
}
