/* SPDX-License-Identifier: Apache-2.0 */
/* The files of petal backup, with bad input. system/backups.sh has real clusters. */
#include "tests/check.h"

#include <fcntl.h>
#include <sodium.h>
#include <stdalign.h>
#include <sys/stat.h>

#include "fabric/cli/backup/prune.h"
#include "fabric/client/local/cut.h"

#define RING_BYTES 65536u
#define RECORD_BYTES 128u
#define FILES 4u

/* Four files with two records each. The last one is a point whose trim is in the second one. */
static struct {
	char *folder;
	struct backup_keys keys, stranger;
	struct backup_chain chain;
	struct backup_head heads[FILES + 1];
	bool appends;
	char why[BACKUP_WHY_BYTES];
	alignas(64) uint8_t log[2 * FILES * RECORD_BYTES];
	alignas(64) uint8_t data[RING_BYTES];
} f;

static void ignore(uint64_t bytes)
{
	(void)bytes;
}

static const char *path_of(const char *ring, unsigned number)
{
	static char paths[2][PATH_MAX];
	static unsigned turn;

	snprintf(paths[++turn % 2], PATH_MAX, "%s/%s/%012u.petal", f.folder,
		 ring, number);
	return paths[turn % 2];
}

static void make_keys(struct backup_keys *keys, const char *name)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s.key", f.folder, name);
	assert_ok(petal_seal_key_create(path));
	assert_ok(backup_keys_load(keys, path, NULL, NULL, f.why));
}

static void scan(const struct backup_keys *keys, const char *name)
{
	backup_chain_fini(&f.chain);
	assert_ok(backup_chain_scan(&f.chain, keys, f.folder, name, f.why));
}

static void write_chain(const struct backup_keys *keys, const char *name)
{
	struct petal_record_cursor at = { .epoch = 1 };

	scan(keys, name);
	f.chain.appends = f.appends;
	for (unsigned n = 1; n <= FILES; n++) {
		uint64_t from_pos = at.pos;

		for (unsigned i = 0; i < 2; i++) {
			struct petal_record_durable *record =
				(void *)(f.log + at.pos);

			record->record.length =
				RECORD_BYTES - PETAL_RECORD_HEADER_BYTES;
			randombytes_buf(record + 1,
					RECORD_BYTES - sizeof(*record));
			record->payload_crc = petal_record_payload_crc(
				record, record->record.length);
			petal_record_stamp(record, &at);
		}
		f.heads[n] = (struct backup_head){
			.flags = (n == 1 ? BACKUP_BEGINS : 0) |
				 (n % 2 == 0 ? BACKUP_POINT : 0),
			.time_ms = 1000 * n,
			.trim_pos = n == FILES ? 3 * RECORD_BYTES : 0,
			.from_pos = from_pos,
			.to = at,
		};
		assert_ok(backup_chain_add(&f.chain, &f.heads[n - 1],
					   &f.heads[n], "{}", f.log + from_pos,
					   at.pos - from_pos, NULL, f.why));
	}
}

static int set_up(void **state)
{
	(void)state;
	memset(&f, 0, sizeof(f));
	f.folder = petal_test_tmpdir();
	make_keys(&f.keys, "own");
	make_keys(&f.stranger, "stranger");
	write_chain(&f.keys, "r");
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	backup_chain_fini(&f.chain);
	backup_clock_set(0);
	petal_test_tmpdir_remove(f.folder);
	return 0;
}

static int verify(void)
{
	struct backup_head point;

	scan(&f.keys, "r");
	return backup_chain_verify(&f.chain, ignore, &point, f.why);
}

static int load(uint64_t at_ms)
{
	struct backup_head point;

	scan(&f.keys, "r");
	if (backup_chain_find(&f.chain, at_ms, BACKUP_POINT, &point, f.why) < 0)
		return -1;
	return backup_chain_load(&f.chain, &point, f.data, RING_BYTES, ignore,
				 f.why);
}

static void assert_refused(const char *words)
{
	assert_int_equal(verify(), -1);
	if (strstr(f.why, words) == NULL)
		fail_msg("'%s' lacks '%s'", f.why, words);
	assert_int_equal(load(UINT64_MAX), -1);
	assert_null(strchr(f.why, '\n'));
}

static void load__gives_the_log_from_the_trim_on(void **state)
{
	const size_t trim = (size_t)3 * RECORD_BYTES;

	(void)state;
	assert_ok(verify());
	assert_ok(load(UINT64_MAX));
	assert_true(sodium_is_zero(f.data, trim));
	assert_memory_equal(f.data + trim, f.log + trim, sizeof(f.log) - trim);
	assert_ok(unlink(path_of("r", 1)));
	assert_ok(verify());
	assert_ok(load(UINT64_MAX));
	assert_int_equal(load(3999), -1);
	assert_ok(unlink(path_of("r", 2)));
	assert_refused("002.petal' is missing");
}

static void find__takes_the_last_point_up_to_a_time(void **state)
{
	static const uint64_t cases[][2] = { { 0, 0 },    { 1999, 0 },
					     { 2000, 2 }, { 3999, 2 },
					     { 4000, 4 }, { 9000, 4 } };
	struct backup_head point;

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		assert_ok(backup_chain_find(&f.chain, cases[i][0], BACKUP_POINT,
					    &point, f.why));
		assert_int_equal(point.number, cases[i][1]);
	}
	/* Later damage does not hide an earlier point, and never passes for it. */
	assert_ok(truncate(path_of("r", 3), 7));
	assert_ok(truncate(path_of("r", 4), 7));
	assert_ok(load(2000));
	assert_int_equal(load(4000), -1);
}

static void file__each_changed_byte_and_each_length_is_refused(void **state)
{
	int fd = open(path_of("r", 3), O_RDWR);
	uint8_t bytes[1024], other;
	ssize_t size = read(fd, bytes, sizeof(bytes));

	(void)state;
	assert_true(size > (ssize_t)sizeof(struct backup_head));
	assert_null(
		memmem(bytes, (size_t)size, f.log + 4 * RECORD_BYTES + 64, 16));
	for (off_t at = 0; at < size; at++) {
		struct backup_head head;
		uint8_t *body;

		other = bytes[at] ^ (uint8_t)(1u << at % 8);
		assert_int_equal(pwrite(fd, &other, 1, at), 1);
		assert_int_equal(backup_chain_read(&f.chain, 3, &head, &body,
						   f.why),
				 -1);
		assert_int_equal(pwrite(fd, bytes + at, 1, at), 1);
	}
	assert_ok(verify());
	assert_ok(ftruncate(fd, size + 1));
	assert_refused("003.petal' is too long");
	for (off_t at = size - 1; at >= 0; at -= 37) {
		assert_ok(ftruncate(fd, at));
		assert_refused("003.petal' is truncated");
	}
	close(fd);
}

static void file__reordered_or_foreign_is_refused(void **state)
{
	char from[PATH_MAX], to[PATH_MAX];

	(void)state;
	assert_ok(renameat2(AT_FDCWD, path_of("r", 2), AT_FDCWD,
			    path_of("r", 3), RENAME_EXCHANGE));
	assert_refused("was renamed");
	assert_ok(renameat2(AT_FDCWD, path_of("r", 2), AT_FDCWD,
			    path_of("r", 3), RENAME_EXCHANGE));
	write_chain(&f.keys, "other");
	assert_ok(rename(path_of("other", 3), path_of("r", 3)));
	assert_refused("belongs to 'other'");
	write_chain(&f.stranger, "theirs");
	assert_ok(rename(path_of("theirs", 3), path_of("r", 3)));
	assert_refused("was signed by the key");

	snprintf(from, sizeof(from), "%s/r", f.folder);
	snprintf(to, sizeof(to), "%s/earlier", f.folder);
	assert_ok(rename(from, to));
	write_chain(&f.keys, "r");
	assert_ok(rename(path_of("earlier", 2), path_of("r", 2)));
	assert_refused("from another backup");
}

static void add__never_replaces_a_file(void **state)
{
	struct backup_head head = { .flags = BACKUP_BEGINS };

	(void)state;
	assert_int_equal(backup_chain_add(&f.chain, &f.heads[2], &head, "",
					  NULL, 0, NULL, f.why),
			 -1);
	assert_ok(verify());
}

/* The signer may be faulty, too. */
static void load__refuses_signed_nonsense(void **state)
{
	const struct backup_head good = {
		.flags = BACKUP_BEGINS | BACKUP_POINT,
		.to = f.heads[FILES].to,
	};

	(void)state;
	for (unsigned fault = 0; fault < 8; fault++) {
		struct petal_record *record = (void *)(f.data + RECORD_BYTES);
		struct backup_head head = good;
		size_t length = sizeof(f.log) - (fault == 1 ? 64 : fault == 2);

		memcpy(f.data, f.log, sizeof(f.log));
		f.data[RECORD_BYTES + 70] ^= fault == 3;
		if (fault == 4)
			record->length = UINT32_MAX;
		head.to.pos += fault == 5 ? 2 * RING_BYTES : 0;
		head.to.crc += fault == 6;
		head.flags |= fault == 7 ? 0x80 : 0;
		assert_ok(backup_chain_add(&f.chain, &f.heads[FILES], &head,
					   "{}", f.data, length, NULL, f.why));
		assert_int_equal(load(UINT64_MAX), fault == 0 ? 0 : -1);
		assert_ok(unlink(path_of("r", FILES + 1)));
	}
}

/* Writes the same chain as a mirror does. Returns the size of its one file. */
static off_t write_mirror(void)
{
	struct stat about;

	for (unsigned n = 1; n <= FILES; n++)
		assert_ok(unlink(path_of("r", n)));
	f.appends = true;
	write_chain(&f.keys, "r");
	assert_int_equal(f.chain.index->count, 1);
	assert_ok(stat(path_of("r", 1), &about));
	return about.st_size;
}

static void add_point(uint64_t time_ms, size_t settings_bytes)
{
	struct backup_head last, head = { .flags = BACKUP_BEGINS | BACKUP_POINT,
					  .time_ms = time_ms };
	char *settings = calloc(1, settings_bytes + 1);

	memset(settings, ' ', settings_bytes);
	assert_ok(backup_chain_last(&f.chain, &last, f.why));
	assert_ok(backup_chain_add(&f.chain, &last, &head, settings, NULL, 0,
				   NULL, f.why));
	free(settings);
}

static uint64_t find(uint64_t at_ms)
{
	struct backup_head point;

	assert_ok(backup_chain_find(&f.chain, at_ms, BACKUP_POINT, &point,
				    f.why));
	return point.number;
}

static void mirror__that_is_killed_in_an_entry_is_continued(void **state)
{
	off_t size = write_mirror(), entry = size / FILES;

	(void)state;
	assert_ok(load(UINT64_MAX));
	for (off_t at = size - 1; at >= size - entry;
	     at -= at > size - entry + 37 ? 37 : 1) {
		assert_ok(truncate(path_of("r", 1), at));
		assert_ok(verify());
		assert_int_equal(f.chain.last, FILES - 1);
		add_point(5000, 2);
		assert_ok(verify());
		assert_int_equal(find(UINT64_MAX), FILES);
		assert_ok(unlink(path_of("r", FILES)));
	}
	scan(&f.keys, "r");
	add_point(5000, 2);
	assert_ok(truncate(path_of("r", 1), size - entry - 1));
	assert_int_equal(verify(), -1);
	assert_non_null(strstr(f.why, "001.petal' is truncated"));
}

static void mirror__damage_is_noticed_and_hides_no_other_entry(void **state)
{
	off_t size = write_mirror(), entry = size / FILES;
	int fd = open(path_of("r", 1), O_RDWR);

	(void)state;
	for (off_t at = 0; at < size; at += at % entry < 48 ? 1 : 29) {
		struct backup_head head;
		uint8_t byte, other, *body;

		assert_int_equal(pread(fd, &byte, 1, at), 1);
		other = byte ^ (uint8_t)(1u << at % 8);
		assert_int_equal(pwrite(fd, &other, 1, at), 1);
		scan(&f.keys, "r");
		assert_int_equal(f.chain.last, FILES);
		for (off_t n = 1; n <= FILES; n++) {
			body = NULL;
			assert_int_equal(backup_chain_read(&f.chain, n, &head,
							   &body, f.why),
					 n == at / entry + 1 ? -1 : 0);
			free(body);
		}
		assert_int_equal(pwrite(fd, &byte, 1, at), 1);
	}
	close(fd);
}

static void mirror__fills_files_which_a_prune_deletes_whole(void **state)
{
	struct backup_pruned pruned;

	(void)state;
	write_mirror();
	for (unsigned n = 5; n <= 13; n++)
		add_point(1000 * n, BACKUP_FILE_BYTES * 3 / 10);
	assert_ok(verify());
	assert_int_equal(f.chain.index->count, 3);
	assert_ok(backup_prune(&f.chain, 9500, ignore, &pruned, f.why));
	assert_int_equal(pruned.files, 1);
	assert_ok(verify());
	assert_int_equal(f.chain.first, 8);
	assert_int_equal(find(9500), 9);
	assert_int_equal(find(12000), 12);
}

static void time__of_a_wrong_clock_is_left_behind(void **state)
{
	const uint64_t future_ms = 1000000000;

	(void)state;
	add_point(future_ms, 2);
	for (unsigned n = 6; n <= 20; n++)
		add_point(1000 * n, 2); /* only the host's clock says so */
	assert_int_equal(find(future_ms - 1), 4);
	backup_clock_set(21000);
	add_point(21000, 2);
	add_point(22000, 2);
	assert_ok(verify());
	assert_int_equal(find(3000), 2);
	assert_int_equal(find(20999), 4);
	assert_int_equal(find(21999), 21);
	assert_int_equal(find(future_ms - 1), 22);
	assert_int_equal(find(future_ms), 20);
}

static void stuffing__keeps_any_bytes(void **state)
{
	uint8_t bytes[800], back[sizeof(bytes) + 8];
	char text[sizeof(back)];
	uint64_t seed = 1;

	(void)state;
	for (size_t length = 0; length <= sizeof(bytes); length++) {
		for (uint64_t rarity = 1; rarity < 100000; rarity *= 15) {
			for (size_t i = 0; i < length; i++)
				bytes[i] = petal_test_random(&seed) % rarity ==
							   0
						   ? 0
						   : 0xff;
			client_cut_stuff(bytes, length, text);
			assert_true(strlen(text) < client_cut_room(length));
			assert_int_equal(client_cut_unstuff(text, strlen(text),
							    back),
					 length);
			assert_memory_equal(back, bytes, length);
		}
	}
	assert_int_equal(client_cut_unstuff("\5abc", 4, back), SIZE_MAX);
}

static void texts__of_names_and_times_are_checked(void **state)
{
	static const char *const bad[] = { "",           "..",
					   "a/b",        "sqs:",
					   "sqs:../a",   "sqs:a.b",
					   "2027-01-31", "2027-01-31T12:00Zx" };
	char text[BACKUP_TIME_BYTES];
	uint64_t ms;

	(void)state;
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		assert_true(i == 6 || !backup_is_name(bad[i]));
		assert_false(backup_time_parse(bad[i], &ms));
	}
	assert_false(backup_time_parse("2027-02-29T12:00Z", &ms));
	assert_false(backup_time_parse("2027-04-31T12:00", &ms));
	assert_true(backup_time_parse("2028-02-29T12:00Z", &ms));
	assert_true(backup_is_name("sqs:a.fifo"));
	assert_true(backup_time_parse("2027-01-31 12:00:01.25Z", &ms));
	assert_string_equal(backup_time_text(ms, text),
			    "2027-01-31T12:00:01.250Z");
	assert_true(backup_time_parse("2027-02-01T08:00:00+09:00", &ms));
	assert_string_equal(backup_time_text(ms, text),
			    "2027-01-31T23:00:00.000Z");
	assert_true(backup_time_parse("2027-01-31T12:00-0330", &ms));
	assert_string_equal(backup_time_text(ms, text),
			    "2027-01-31T15:30:00.000Z");
	assert_false(backup_time_parse("2027-01-31T12:00+25:00", &ms));
	assert_false(backup_time_parse("2027-01-31T12:00+09:00x", &ms));
	assert_false(backup_time_parse("1970-01-01T01:00+09:00", &ms));
}

#define WITH_FILES(test) \
	cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_FILES(load__gives_the_log_from_the_trim_on),
		WITH_FILES(find__takes_the_last_point_up_to_a_time),
		WITH_FILES(file__each_changed_byte_and_each_length_is_refused),
		WITH_FILES(file__reordered_or_foreign_is_refused),
		WITH_FILES(add__never_replaces_a_file),
		WITH_FILES(load__refuses_signed_nonsense),
		WITH_FILES(mirror__that_is_killed_in_an_entry_is_continued),
		WITH_FILES(mirror__damage_is_noticed_and_hides_no_other_entry),
		WITH_FILES(mirror__fills_files_which_a_prune_deletes_whole),
		WITH_FILES(time__of_a_wrong_clock_is_left_behind),
		cmocka_unit_test(stuffing__keeps_any_bytes),
		cmocka_unit_test(texts__of_names_and_times_are_checked),
	};

	return sodium_init() < 0 ? 1
				 : cmocka_run_group_tests(tests, NULL, NULL);
}
