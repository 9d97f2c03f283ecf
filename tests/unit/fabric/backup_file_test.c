/* SPDX-License-Identifier: Apache-2.0 */
/* The files of petal backup, with bad input. system/backups.sh has real clusters. */
#include "tests/check.h"

#include <fcntl.h>
#include <sodium.h>
#include <stdalign.h>

#include "fabric/cli/backup/chain.h"
#include "fabric/client/cut.h"

#define RING_BYTES 65536u
#define RECORD_BYTES 128u
#define FILES 4u

/* Four files with two records each. The last one is a point whose trim is in the second one. */
static struct {
	char *folder;
	struct backup_keys keys, stranger;
	struct backup_chain chain;
	struct backup_head heads[FILES + 1];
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

static void write_chain(const struct backup_keys *keys, const char *name)
{
	struct petal_record_cursor at = { .epoch = 1 };

	assert_ok(backup_chain_scan(&f.chain, keys, f.folder, name, f.why));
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
	petal_test_tmpdir_remove(f.folder);
	return 0;
}

static int verify(void)
{
	struct backup_head point;

	assert_ok(backup_chain_scan(&f.chain, &f.keys, f.folder, "r", f.why));
	return backup_chain_verify(&f.chain, ignore, &point, f.why);
}

static int load(uint64_t at_ms)
{
	struct backup_head point;

	assert_ok(backup_chain_scan(&f.chain, &f.keys, f.folder, "r", f.why));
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
		head.reserved = fault == 7;
		assert_ok(backup_chain_add(&f.chain, &f.heads[FILES], &head,
					   "{}", f.data, length, NULL, f.why));
		assert_int_equal(load(UINT64_MAX), fault == 0 ? 0 : -1);
		assert_ok(unlink(path_of("r", FILES + 1)));
	}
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
		cmocka_unit_test(stuffing__keeps_any_bytes),
		cmocka_unit_test(texts__of_names_and_times_are_checked),
	};

	return sodium_init() < 0 ? 1
				 : cmocka_run_group_tests(tests, NULL, NULL);
}
