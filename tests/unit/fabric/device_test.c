/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers fabric/protocol/replication/device.h with the real backup, between two hosts with
 * simulated write-back caches (tests/doubles/cache_double.h).
 *
 * One play is repeated without each write-back, fence and invalidation, and must
 * fail then. In random runs, the caches evict and prefetch lines, the backup
 * stops in the middle of a copy, and the primary's host loses power.
 *
 * Harder: PETAL_TEST_HARDER=100.
 */
#define PETAL_CACHE_HOOKS "tests/doubles/cache_double.h"
#define PETAL_DEVICE_GATES 4u
#define PETAL_DEVICE_STEP_BYTES 4096u

#include "tests/check.h"

#include "fabric/protocol/replication/backup.h"

/* Compiled anew, with the double in place of the instructions. */
#include "fabric/protocol/replication/device.c"

/* Node 1 on side 0 is the primary, and node 2 on side 1 its backup. */
enum { PRIMARY, BACKUP };

#define RING_BYTES PETAL_LOG_DATA_BYTES_MIN
#define SHARE_BYTES (PAGE + 2 * RING_BYTES)
#define DEVICE_BYTES (PETAL_DEVICE_LABELS_BYTES + 2 * SHARE_BYTES)

static struct {
	struct cache_double *link;
	struct petal_device devices[2];
	struct petal_log source, log;
	struct petal_backup backup;
	struct petal_device_extent *extent;
	struct petal_record_cursor end, held;
	uint64_t random;
	unsigned wrong; /* the line of the first thing that went wrong */
	unsigned stop_in; /* the backup stops when so many more lines have arrived */
} play;

#define EXPECT(condition)                                                \
	do {                                                             \
		if (!(condition)) {                                      \
			play.wrong = play.wrong ? play.wrong : __LINE__; \
			return;                                          \
		}                                                        \
	} while (0)

static uint64_t draw(uint64_t below)
{
	return petal_test_random(&play.random) % below;
}

static int owner_of(uint64_t offset)
{
	if (offset < PETAL_DEVICE_LABELS_BYTES)
		return offset / LINE == 1   ? PRIMARY
		       : offset / LINE == 2 ? BACKUP
					    : -1;
	return offset >= PETAL_DEVICE_LABELS_BYTES + SHARE_BYTES;
}

enum region { LABELS, GATES, ENTRIES, EXTENTS, WIPED = 4, OWN = 8 };

static unsigned region_of(uint64_t offset)
{
	uint64_t at = (offset - PETAL_DEVICE_LABELS_BYTES) % SHARE_BYTES;
	unsigned side = play.link->running;
	unsigned own = owner_of(offset) == (int)side ? OWN : 0;

	if (offset < PETAL_DEVICE_LABELS_BYTES)
		return LABELS;
	if (at < PETAL_DEVICE_GATES * LINE)
		return GATES | own;
	if (at < PETAL_DEVICE_TABLES_BYTES)
		return ENTRIES | own;
	return EXTENTS | own | (own && play.extent == NULL ? WIPED : 0);
}

static uint8_t *blank(void)
{
	uint8_t *bytes = aligned_alloc(LINE, DEVICE_BYTES);

	assert_non_null(bytes);
	return memset(bytes, 0, DEVICE_BYTES);
}

static void open_log(struct petal_log *log)
{
	const struct petal_log_geometry geometry = {
		.ring = 1,
		.epoch = 1,
		.data_bytes = RING_BYTES,
	};

	if (log->marks != NULL)
		petal_log_close(log);
	assert_ok(petal_log_open(&geometry, log));
}

static int setup(void **state)
{
	(void)state;
	memset(&play, 0, sizeof(play));
	play.link = cache_double = calloc(1, sizeof(*play.link));
	assert_non_null(play.link);
	play.link->side[0] = blank();
	play.link->side[1] = blank();
	play.link->memory = blank();
	play.link->bytes = DEVICE_BYTES;
	play.link->newest_first = 1;
	play.link->region = region_of;
	play.link->owner = owner_of;
	open_log(&play.source);
	open_log(&play.log);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	assert_int_equal(play.link->overflows, 0);
	petal_log_close(&play.source);
	petal_log_close(&play.log);
	free(play.link->side[0]);
	free(play.link->side[1]);
	free(play.link->memory);
	free(play.link);
	cache_double = NULL;
	return 0;
}

static const struct petal_device_label usual = { .cluster = 7,
						 .disk = 8,
						 .address = 9 };

static int start_as(unsigned side, struct petal_device_label label,
		    uint64_t share_bytes)
{
	struct petal_device *device = &play.devices[side];

	memset(device, 0, sizeof(*device));
	device->memory = play.link->side[side];
	device->share_bytes = share_bytes;
	device->shares = 2;
	device->self = side + 1;
	return petal_device_init(device, label);
}

static int start(unsigned side)
{
	return start_as(side, usual, SHARE_BYTES);
}

/* The node continues on a host whose cache has zeros from an earlier look. */
static int move(unsigned side)
{
	memset(play.link->side[side], 0, DEVICE_BYTES);
	play.link->pending[side].count = 0;
	return start(side);
}

static int acknowledge_nothing(void *)
{
	return 0;
}

static void join(void)
{
	EXPECT(petal_device_accept(&play.devices[PRIMARY], 2,
				   play.backup.device_gate->token, RING_BYTES,
				   &play.extent) == 0);
	EXPECT(!petal_device_is_open(&play.devices[PRIMARY], play.extent));
	play.end = play.held = play.backup.cursor;
	play.backup.is_passive = true;
	EXPECT(petal_backup_start(&play.backup, &play.end, 0, NULL) == 0);
}

static void leave_extent(void)
{
	play.extent->state = PETAL_DEVICE_LEFT;
	play.extent = NULL;
}

/* Each ring has the same first lsn and position, so old records would continue a new log. */
static void begin_ring(unsigned gate)
{
	const struct petal_backup_port port = { .acknowledge =
							acknowledge_nothing };

	open_log(&play.log);
	petal_backup_open(&play.backup, &play.log, 1, &port);
	play.backup.cursor.epoch = 1;
	play.backup.device_gate =
		petal_device_offer(&play.devices[BACKUP], gate, 1,
				   petal_test_random(&play.random));
	EXPECT(play.backup.device_gate != NULL);
	join();
}

/* Copies a record, or the padding that it needs first, as the primary does. */
static void put(uint32_t payload_bytes)
{
	struct petal_device *device = &play.devices[PRIMARY];
	struct petal_record_cursor copied = play.end;
	uint64_t pos = play.end.pos;
	uint64_t run = petal_log_run(&play.source, pos, UINT64_MAX);
	struct petal_record_durable *record =
		(void *)petal_log_at(&play.source, pos);
	uint32_t length = PETAL_RECORD_ENVELOPE_BYTES + payload_bytes;
	uint64_t bytes = petal_record_extent(length);
	bool is_padding = bytes > run;
	const uint8_t *copy;

	EXPECT(play.extent != NULL);
	if (is_padding) {
		length = (uint32_t)run - PETAL_RECORD_HEADER_BYTES;
		bytes = PETAL_RECORD_DURABLE_BYTES;
	}
	memset((void *)record, 0, bytes);
	record->record.length = length;
	record->record.type = is_padding ? PETAL_RECORD_TYPE_PADDING : 1;
	if (!is_padding) {
		memset((void *)(record + 1), 1 + (int)draw(255), payload_bytes);
		record->payload_crc = petal_record_payload_crc(record, length);
	}
	petal_record_stamp(record, &play.end);
	copy = petal_device_copy(device, play.extent, pos, (void *)record,
				 bytes);
	EXPECT(petal_gate_check(copy, play.end.pos - pos, &copied) == 0);
	if (petal_device_is_open(device, play.extent))
		play.held = play.end;
}

static void announce(void)
{
	petal_store(&play.log.orders->announced_pos, play.end.pos,
		    PETAL_RELAXED);
	petal_backup_step(&play.backup);
	EXPECT(!play.backup.started || play.backup.cursor.crc == play.end.crc);
}

static void clean_up(void)
{
	struct petal_device *device = &play.devices[PRIMARY];

	for (struct petal_device_extent *e = device->first; e; e = e->next) {
		if (e->state == PETAL_DEVICE_LEFT &&
		    !petal_device_is_offered(device, e))
			e->state = PETAL_DEVICE_RELEASED;
	}
	while (petal_device_wipe(device))
		continue;
}

static bool extents_are_zero(void)
{
	const uint8_t *bytes = play.link->memory + PETAL_DEVICE_LABELS_BYTES +
			       PETAL_DEVICE_TABLES_BYTES;
	size_t length = SHARE_BYTES - PETAL_DEVICE_TABLES_BYTES;

	return bytes[0] == 0 && memcmp(bytes, bytes + 1, length - 1) == 0;
}

static struct entry *first_entry(void)
{
	return (void *)(play.link->memory + PETAL_DEVICE_LABELS_BYTES +
			(size_t)PETAL_DEVICE_GATES * LINE);
}

/* The play. */

/* The primary's host may lose its power after any line. */
static void watch_wipe(void)
{
	EXPECT(first_entry()->token != FREED || extents_are_zero());
}

static void play_start(void)
{
	uint8_t *foreign = play.link->memory + DEVICE_BYTES - 1;

	*foreign = 1;
	EXPECT(start(BACKUP) == -ENOTEMPTY);
	*foreign = 0;
	EXPECT(start(BACKUP) == 0);
	EXPECT(petal_device_offer(&play.devices[BACKUP], 0, 1, 5) == NULL);
	EXPECT(start(PRIMARY) == 0);
	begin_ring(0);
}

/* Records of all kinds go round the ring, and the last ones are never announced. */
static void play_laps(void)
{
	while (play.end.pos < 3 * RING_BYTES && !play.wrong) {
		put(draw(8) == 0 ? 9000 : (uint32_t)draw(700));
		EXPECT(play.held.pos == play.end.pos);
		if (draw(3) == 0)
			announce();
	}
	put(300);
	put(0);
	EXPECT(petal_backup_held(&play.backup).crc == play.held.crc);
	petal_backup_stop(&play.backup);
	EXPECT(play.backup.cursor.crc == play.held.crc);
	put(100);
	EXPECT(play.held.pos < play.end.pos);
	EXPECT(play.backup.cursor.crc == play.held.crc);
}

/* Both nodes lose their processes and caches, and the backup's log is kept. */
static void play_restarts(void)
{
	const struct petal_backup_port none = { 0 };

	leave_extent();
	petal_device_withdraw(play.backup.device_gate);
	play.link->arrived = watch_wipe;
	clean_up();
	play.link->arrived = NULL;
	EXPECT(extents_are_zero());
	EXPECT(move(PRIMARY) == 0 && play.devices[PRIMARY].used_bytes == 0);
	begin_ring(1);
	put(100);
	announce();
	put(200);
	EXPECT(play.held.lsn == 2);
	leave_extent();
	EXPECT(move(PRIMARY) == 0);
	clean_up();
	EXPECT(play.devices[PRIMARY].used_bytes == RING_BYTES);
	EXPECT(move(BACKUP) == 0);
	EXPECT(petal_device_recover(&play.devices[BACKUP], &play.log) == 0);
	petal_backup_open(&play.backup, &play.log, 1, &none);
	EXPECT(petal_backup_resume(&play.backup, false) == 0);
	EXPECT(play.backup.cursor.crc == play.held.crc);
	petal_device_begin(&play.devices[BACKUP]);
	clean_up();
	EXPECT(play.devices[PRIMARY].used_bytes == 0 && extents_are_zero());
}

/* The backup's cache still has the records of the last ring at the same address. */
static void play_reuse(void)
{
	begin_ring(1);
	petal_backup_stop(&play.backup);
	EXPECT(play.backup.cursor.lsn == 0);
}

static void play_all(void)
{
	void (*const parts[])(void) = { play_start, play_laps, play_restarts,
					play_reuse };

	for (unsigned i = 0; i < 4 && !play.wrong; i++)
		parts[i]();
}

static void each_flush__is_missed_when_it_is_left_out(void **state)
{
	static const char *const calls[] = { "writeback", "invalidate",
					     "fence" };
	static struct cache_double_site sites[CACHE_DOUBLE_SITES_MAX];
	unsigned site_count, survivors = 0;

	play_all();
	assert_int_equal(play.wrong, 0);
	site_count = play.link->site_count;
	memcpy(sites, play.link->sites, sizeof(sites));
	for (unsigned i = 0; i < site_count; i++) {
		teardown(state);
		setup(state);
		play.link->skip = i + 1;
		play_all();
		print_message("%s:%d %s in region %u: %s (line %u)\n",
			      sites[i].file, sites[i].line,
			      calls[sites[i].call], sites[i].region,
			      play.wrong ? "missed" : "NOT missed", play.wrong);
		survivors += play.wrong == 0;
	}
	assert_true(site_count >= 17);
	assert_int_equal(survivors, 0);
}

/* Random runs. */

/* A line has arrived in the middle of the primary's call. */
static void interrupt(void)
{
	if (play.link->running == PRIMARY && play.stop_in > 0 &&
	    --play.stop_in == 0)
		petal_backup_stop(&play.backup);
}

static void run_session(void)
{
	play.stop_in = 1 + (unsigned)draw(300);
	while (play.backup.started && !play.wrong) {
		for (unsigned i = 0; i < 400; i++)
			cache_double_weather();
		put((uint32_t)draw(1000));
		if (draw(4) == 0)
			announce();
	}
	for (uint64_t late = draw(3); late > 0; late--)
		put((uint32_t)draw(1000));
	EXPECT(play.backup.cursor.pos >= play.held.pos);
	EXPECT(play.backup.cursor.pos <= play.end.pos);
	leave_extent();
}

static void stop__in_the_middle_of_a_copy_finds_all_held_records(void **)
{
	uint64_t rounds = petal_test_rounds(300), torn = 0;

	play.link->weather = 1;
	play.link->arrived = interrupt;
	assert_ok(start(PRIMARY));
	assert_ok(start(BACKUP));
	for (unsigned i = 0; i < rounds && !play.wrong; i++) {
		play.link->newest_first = (int)draw(2);
		begin_ring((unsigned)draw(PETAL_DEVICE_GATES));
		run_session();
		torn += play.backup.cursor.pos == play.held.pos;
		if (draw(4) == 0) {
			memcpy(play.link->side[PRIMARY], play.link->memory,
			       DEVICE_BYTES);
			assert_ok(start(PRIMARY));
		}
		clean_up();
		assert_int_equal(play.devices[PRIMARY].used_bytes, RING_BYTES);
		petal_device_withdraw(play.backup.device_gate);
		clean_up();
	}
	assert_int_equal(play.wrong, 0);
	assert_true(torn > 0 && torn < rounds);
	assert_true(extents_are_zero());
}

/* Refusals. */

static void init__refuses_what_others_have_written(void **)
{
	struct petal_device_label other = usual;

	assert_ok(start(PRIMARY));
	assert_int_equal(start_as(BACKUP, usual, SHARE_BYTES - PAGE),
			 -PETAL_EGEOMETRY);
	other.cluster++;
	assert_int_equal(start_as(BACKUP, other, SHARE_BYTES), -PETAL_ETAKEN);
	assert_false(has_label(&play.devices[PRIMARY], 2));
	/* A node may get a new disk or a new address, but a namesake has both. */
	other = usual;
	other.disk++;
	assert_ok(start_as(PRIMARY, other, SHARE_BYTES));
	other.address++;
	assert_ok(start_as(PRIMARY, other, SHARE_BYTES));
	assert_int_equal(start(PRIMARY), -PETAL_ETAKEN);
	play.link->memory[LINE + 8]++;
	assert_int_equal(start(BACKUP), -PETAL_EVERSION);
	memcpy(play.link->memory, "PETALCXL", 8);
	assert_int_equal(start(BACKUP), -ENOTEMPTY);
}

static void accept__needs_the_token_and_room(void **)
{
	struct petal_device *device = &play.devices[PRIMARY];
	struct petal_device_extent *extent, *first;
	uint64_t token;

	play_start();
	first = play.extent;
	token = first->token;
	assert_int_equal(petal_device_accept(device, 2, token, RING_BYTES,
					     &extent),
			 -ENOENT);
	leave_extent();
	assert_int_equal(petal_device_accept(device, 2,
					     token + PETAL_DEVICE_GATES,
					     RING_BYTES, &extent),
			 -ENOENT);
	assert_int_equal(petal_device_accept(device, 2, 0, RING_BYTES, &extent),
			 -ENOENT);
	assert_int_equal(petal_device_accept(device, 3, token, RING_BYTES,
					     &extent),
			 -ENOENT);
	assert_int_equal(petal_device_accept(device, 2, token, 2 * RING_BYTES,
					     &extent),
			 -ENOENT);
	assert_ok(petal_device_accept(device, 2, token, RING_BYTES, &extent));
	assert_ptr_equal(extent, first);
	begin_ring(1);
	token = petal_device_offer(&play.devices[BACKUP], 2, 1, 5)->token;
	assert_int_equal(petal_device_accept(device, 2, token, RING_BYTES,
					     &extent),
			 -ENOSPC);
	/* A primary that still writes keeps the extent of a withdrawn gate. */
	petal_device_withdraw(&play.devices[BACKUP].gates[0]);
	clean_up();
	assert_int_equal(petal_device_accept(device, 2, token, RING_BYTES,
					     &extent),
			 -ENOSPC);
	first->state = PETAL_DEVICE_LEFT;
	clean_up();
	assert_ok(petal_device_accept(device, 2, token, RING_BYTES, &extent));
	assert_int_equal(extent->offset, PETAL_DEVICE_TABLES_BYTES);
	assert_int_equal(play.wrong, 0);
}

static void recover__refuses_a_log_whose_gate_is_gone(void **)
{
	play_start();
	put(100);
	assert_int_equal(petal_device_recover(NULL, &play.log), -ENODEV);
	petal_device_begin(&play.devices[BACKUP]);
	assert_int_equal(petal_device_recover(&play.devices[BACKUP], &play.log),
			 -ENODEV);
	petal_backup_stop(&play.backup);
	assert_ok(petal_device_recover(NULL, &play.log));
}

static void entries__that_are_damaged_lead_nowhere(void **)
{
	struct entry *entry = first_entry();
	const uint64_t offsets[] = { 0, PETAL_DEVICE_TABLES_BYTES + 1,
				     SHARE_BYTES - LINE, -(uint64_t)LINE };

	play_start();
	put(100);
	for (unsigned i = 0; i < 4; i++) {
		entry->offset = offsets[i];
		assert_int_equal(petal_backup_held(&play.backup).lsn, 0);
		assert_null(play.backup.device_gate->extent);
		assert_int_equal(start(PRIMARY), -PETAL_ECORRUPT);
	}
	entry->offset = PETAL_DEVICE_TABLES_BYTES;
	entry[2] = entry[0];
	assert_int_equal(start(PRIMARY), -PETAL_ECORRUPT);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(each_flush__is_missed_when_it_is_left_out),
		TEST(stop__in_the_middle_of_a_copy_finds_all_held_records),
		TEST(init__refuses_what_others_have_written),
		TEST(accept__needs_the_token_and_room),
		TEST(recover__refuses_a_log_whose_gate_is_gone),
		TEST(entries__that_are_damaged_lead_nowhere),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
