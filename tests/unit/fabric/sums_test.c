/* SPDX-License-Identifier: Apache-2.0 */
/* Which payloads the journal need not read (fabric/replica/storage/checksums.h). */
#include "tests/check.h"

#include "fabric/replica/storage/checksums.h"

#define LONG_BYTES (DAEMON_SUMS_LEAST_BYTES + 5)

static _Alignas(64) uint8_t data[1 << 18];
static struct petal_log ring_log = { .data = data,
				     .geometry.data_bytes = sizeof(data) };

static struct petal_record_durable *put(struct petal_record_cursor *end,
					uint32_t type, uint32_t bytes)
{
	struct petal_record_durable *record =
		(void *)petal_log_at(&ring_log, end->pos);

	record->record.type = type;
	record->record.length = PETAL_RECORD_ENVELOPE_BYTES + bytes;
	memset(record + 1, (int)end->lsn, bytes);
	record->payload_crc =
		petal_record_payload_crc(record, record->record.length);
	petal_record_stamp(record, end);
	return record;
}

static void find__lists_long_payloads_with_intact_headers(void **state)
{
	struct petal_journal_sum sums[DAEMON_SUMS_MAX];
	struct petal_record_durable *first, *second;
	struct petal_record_cursor end = { 0 };

	(void)state;
	put(&end, 1, 64);
	first = put(&end, 1, LONG_BYTES);
	put(&end, PETAL_RECORD_TYPE_PADDING, LONG_BYTES);
	put(&end, 1, DAEMON_SUMS_LEAST_BYTES - 1);
	second = put(&end, 1, LONG_BYTES);
	assert_int_equal(replica_checksums_find(&ring_log, 0, end.pos, sums),
			 2);
	assert_int_equal(sums[0].pos, 192);
	assert_int_equal(sums[0].length, LONG_BYTES);
	assert_int_equal(sums[0].crc, first->payload_crc);
	assert_int_equal(sums[1].crc, second->payload_crc);
	second->payload_crc ^= 1;
	assert_int_equal(replica_checksums_find(&ring_log, 0, end.pos, sums),
			 1);
	first->record.length = UINT32_MAX;
	assert_int_equal(replica_checksums_find(&ring_log, 0, end.pos, sums),
			 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(find__lists_long_payloads_with_intact_headers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
