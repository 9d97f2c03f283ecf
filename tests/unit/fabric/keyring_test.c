/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The promises of fabric/auth/keyring.h and roster.h: which nodes let each other in, with which
 * keys, and which changes of the files shut a node out.
 */
#include "tests/check.h"

#include <sodium.h>
#include <sys/stat.h>

#include "fabric/auth/keyring.h"

#define NODES 3u
#define NOW_NS UINT64_C(1800000000000000000)
#define HEX "0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f20"

/* The rows of the table in keyring.h. */
enum stage { SHARED, ACCEPTS, CALLS, PAIRS, STAGES };

/* All arrays begin with node 1 at index 1. */
struct fixture {
	char *dir;
	char shared[256], roster[256], secrets[NODES + 1][256];
	struct petal_roster_entry entries[NODES + 1];
	struct petal_keyring rings[NODES + 1];
	struct petal_seal_replay replay;
	uint8_t token[PETAL_SEAL_TOKEN_BYTES];
	char error[PETAL_CONFIG_ERROR_BYTES];
};

static const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES] = { 7 };

static void make_pair(struct fixture *f, uint32_t node)
{
	struct petal_roster_entry *entry = &f->entries[node];

	unlink(f->secrets[node]);
	assert_ok(petal_seal_key_create(f->secrets[node]));
	assert_ok(petal_keyring_entry(f->secrets[node], node, "a b", entry));
	assert_ok(petal_roster_put(f->roster, entry->name, entry));
}

static int load(struct fixture *f, uint32_t node, enum stage stage)
{
	struct petal_keyring_files files = { .key = "" };

	if (stage != PAIRS)
		strcpy(stage == CALLS ? files.old_key : files.key, f->shared);
	if (stage != SHARED) {
		strcpy(files.node_key, f->secrets[node]);
		strcpy(files.public_keys, f->roster);
	}
	return petal_keyring_load(&f->rings[node], &files, node, f->dir,
				  f->error);
}

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	f->dir = petal_test_tmpdir();
	snprintf(f->shared, sizeof(f->shared), "%s/shared", f->dir);
	snprintf(f->roster, sizeof(f->roster), "%s/roster", f->dir);
	assert_ok(petal_seal_key_create(f->shared));
	for (uint32_t node = 1; node <= NODES; node++) {
		snprintf(f->secrets[node], sizeof(f->secrets[node]), "%s/%u",
			 f->dir, node);
		make_pair(f, node);
	}
	for (uint32_t node = 1; node <= NODES; node++)
		assert_ok(load(f, node, PAIRS));
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	petal_test_tmpdir_remove(f->dir);
	free(f);
	return 0;
}

static int check(struct fixture *f, uint32_t to, uint32_t *ret_from)
{
	const struct petal_seal_now now = { NOW_NS, NOW_NS };

	return petal_keyring_token_check(&f->rings[to], cluster, f->token, &now,
					 &f->replay, ret_from);
}

/* Whether the receiver lets the caller in. Then the caller must accept the answer, too. */
static bool connects(struct fixture *f, uint32_t from, uint32_t to)
{
	uint8_t answer[PETAL_SEAL_ANSWER_BYTES];
	uint32_t caller = 0;

	petal_keyring_token_make(&f->rings[from], cluster, to, NOW_NS,
				 f->token);
	if (check(f, to, &caller) != 0)
		return false;
	assert_int_equal(caller, f->rings[from].self);
	petal_keyring_answer_make(&f->rings[to], cluster, to, f->token, answer);
	assert_ok(petal_keyring_answer_check(&f->rings[from], cluster, to,
					     f->token, answer));
	return true;
}

static void write_file(const char *path, const char *text)
{
	FILE *file = fopen(path, "we");

	assert_non_null(file);
	fputs(text, file);
	assert_ok(fclose(file));
	assert_ok(chmod(path, 0644));
}

static void stages__connect_as_the_table_says(void **state)
{
	static const bool expected[STAGES][STAGES] = {
		[SHARED] = { true, true, true, false },
		[ACCEPTS] = { true, true, true, false },
		[CALLS] = { false, true, true, true },
		[PAIRS] = { false, true, true, true },
	};
	struct fixture *f = *state;

	for (enum stage from = SHARED; from < STAGES; from++) {
		for (enum stage to = SHARED; to < STAGES; to++) {
			assert_ok(load(f, 1, from));
			assert_ok(load(f, 2, to));
			assert_int_equal(connects(f, 1, 2), expected[from][to]);
		}
	}
}

static void key__of_one_node_does_not_pass_for_another(void **state)
{
	struct fixture *f = *state;
	uint8_t answer[PETAL_SEAL_ANSWER_BYTES];

	/* Node 3 calls itself node 1, and tries the public key of node 1 as its own, too. */
	f->rings[3].self = 1;
	assert_false(connects(f, 3, 2));
	memcpy(f->rings[3].public_key, f->entries[1].key, PETAL_SEAL_KEY_BYTES);
	assert_false(connects(f, 3, 2));
	/* It also cannot answer in the place of node 1. */
	petal_keyring_token_make(&f->rings[2], cluster, 1, NOW_NS, f->token);
	petal_keyring_answer_make(&f->rings[3], cluster, 1, f->token, answer);
	assert_outcome(petal_keyring_answer_check(&f->rings[2], cluster, 1,
						  f->token, answer),
		       -PETAL_EAUTH);
}

static void token__is_good_once_unchanged_and_for_one_purpose(void **state)
{
	struct fixture *f = *state;
	uint32_t from;

	assert_ok(load(f, 2, CALLS));
	petal_keyring_token_make(&f->rings[1], cluster, 2, NOW_NS, f->token);
	for (unsigned bit = 0; bit < sizeof(f->token) * 8; bit++) {
		f->token[bit / 8] ^= (uint8_t)(1u << bit % 8);
		assert_outcome(check(f, 2, &from), -PETAL_EAUTH);
		f->token[bit / 8] ^= (uint8_t)(1u << bit % 8);
	}
	assert_outcome(check(f, 3, &from), -PETAL_EAUTH);
	assert_ok(check(f, 2, &from));
	assert_outcome(check(f, 2, &from), -PETAL_EAUTH);
	petal_keyring_narrow(&f->rings[1], "wire");
	petal_keyring_narrow(&f->rings[2], "wire");
	petal_keyring_narrow(&f->rings[3], "registry");
	assert_true(connects(f, 1, 2));
	assert_false(connects(f, 1, 3));
}

static void pair_key__is_what_the_header_says(void **state)
{
	static const uint8_t context[PETAL_SEAL_KEY_BYTES];
	struct fixture *f = *state;
	const uint8_t *one = f->entries[1].key, *two = f->entries[2].key;
	uint8_t input[96], expected[32], key[32];
	bool is_smaller = memcmp(one, two, 32) < 0;

	assert_ok(petal_seal_key_load(f->secrets[2], key));
	assert_ok(crypto_scalarmult(input, key, one));
	memcpy(input + 32, is_smaller ? one : two, 32);
	memcpy(input + 64, is_smaller ? two : one, 32);
	crypto_generichash(expected, 32, input, sizeof(input), context, 32);
	assert_ok(petal_keyring_key(&f->rings[1], 2, key));
	assert_memory_equal(key, expected, sizeof(key));
}

/* With the points 0 and 1, each secret key gives the same result. */
static void public_key__of_small_order_gives_no_pair_key(void **state)
{
	struct fixture *f = *state;
	struct petal_roster_entry weak = { .name = "2" };
	uint8_t key[PETAL_SEAL_KEY_BYTES];

	for (weak.key[0] = 0; weak.key[0] < 2; weak.key[0]++) {
		assert_ok(petal_roster_put(f->roster, "2", &weak));
		assert_ok(load(f, 1, PAIRS));
		assert_outcome(petal_keyring_key(&f->rings[1], 2, key),
			       -ENOKEY);
	}
}

static void line__that_is_removed_or_replaced_shuts_the_key_out(void **state)
{
	struct fixture *f = *state;
	struct petal_keyring_pin pin = petal_keyring_pin(&f->rings[1], 3);
	struct petal_keyring old = f->rings[3];

	assert_false(petal_keyring_has_lost(&f->rings[1], &pin));
	assert_ok(petal_roster_put(f->roster, "3", NULL));
	assert_false(connects(f, 3, 1));
	assert_false(connects(f, 1, 3));
	assert_true(petal_keyring_has_lost(&f->rings[1], &pin));
	assert_true(connects(f, 2, 1));
	assert_outcome(load(f, 3, PAIRS), -EKEYREJECTED);
	make_pair(f, 3);
	assert_ok(load(f, 3, PAIRS));
	assert_true(connects(f, 3, 1));
	assert_true(petal_keyring_has_lost(&f->rings[1], &pin));
	f->rings[3] = old;
	assert_false(connects(f, 3, 1));
}

static void key__that_is_revoked_is_out_whatever_the_roster_says(void **state)
{
	struct fixture *f = *state;
	char revoked[300];

	/* A crash has cut a line off, and the roster cannot be used at the moment. */
	snprintf(revoked, sizeof(revoked), "%s/" PETAL_KEYRING_REVOKED, f->dir);
	write_file(revoked, "0123");
	assert_ok(chmod(f->roster, 0666));
	assert_ok(petal_keyring_revoke(f->dir, f->entries[3].key));
	assert_outcome(petal_keyring_follow(&f->rings[1], f->error), -EPERM);
	assert_false(connects(f, 3, 1));
	assert_true(connects(f, 2, 1));
	assert_ok(petal_roster_put(f->roster, "3", &f->entries[3]));
	assert_ok(petal_keyring_follow(&f->rings[1], f->error));
	assert_false(connects(f, 3, 1));
	assert_ok(load(f, 1, PAIRS));
	assert_false(connects(f, 3, 1));
	assert_outcome(load(f, 3, PAIRS), -EKEYREVOKED);
}

static void roster__with_a_mistake_is_refused_and_changes_nothing(void **state)
{
	static const char *const texts[][2] = {
		{ HEX "\n", "line 1 is wrong" },
		{ "# first\n\n1 " HEX "0\n", "line 3 is wrong" },
		{ "1/ " HEX "\n", "line 1 is wrong" },
		{ "1 " HEX "\n1 " HEX "\n", "line 2 begins like" },
		{ "1 " HEX "\r\n2 " HEX, "line 2 has the key" },
		{ "\xff\xfe"
		  "1",
		  "UTF-16" },
		{ "a " HEX "\n", "expected the number" },
		{ "01 " HEX "\n", "expected the number" },
		{ "256 " HEX "\n", "expected the number" },
	};
	struct fixture *f = *state;

	for (unsigned i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		write_file(f->roster, texts[i][0]);
		assert_outcome(load(f, 3, PAIRS), -PETAL_ECORRUPT);
		assert_non_null(strstr(f->error, texts[i][1]));
		assert_null(strstr(f->error, HEX));
		assert_true(connects(f, 1, 2));
	}
	write_file(f->roster, ""); /* as in the middle of a copy */
	assert_true(connects(f, 1, 2));
	assert_ok(unlink(f->roster));
	assert_outcome(load(f, 3, PAIRS), -ENOENT);
	assert_true(connects(f, 1, 2));
}

static void roster__is_the_same_however_it_was_saved(void **state)
{
	/* The text before the first key, between the keys, and behind them. */
	static const char *const forms[][3] = {
		{ "\xef\xbb\xbf"
		  "1 ",
		  " a\r\n\r\n2 ", "\r\n# end\r\n" },
		{ "1 ", " a\r\r2 ", "\r# end" },
	};
	struct fixture *f = *state;
	struct petal_roster roster;
	char text[256], other[] = HEX;

	other[0] = other[0] == 'f' ? 'e' : 'f';
	for (unsigned i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
		snprintf(text, sizeof(text), "%s" HEX "%s%s%s", forms[i][0],
			 forms[i][1], other, forms[i][2]);
		write_file(f->roster, text);
		assert_ok(petal_roster_read(f->roster, &roster, f->error));
		assert_int_equal(roster.count, 2);
		assert_string_equal(roster.entries[0].note, "a");
		assert_ok(petal_roster_put(f->roster, "1", NULL));
		assert_ok(petal_roster_read(f->roster, &roster, f->error));
		assert_int_equal(roster.count, 1);
		assert_string_equal(roster.entries[0].name, "2");
		assert_true(roster.is_whole);
	}
}

static void roster__that_is_half_copied_takes_no_key_away(void **state)
{
	struct fixture *f = *state;
	struct petal_keyring_pin pin = petal_keyring_pin(&f->rings[1], 3);
	FILE *file = fopen(f->roster, "re");
	char text[1024] = "";
	size_t length = fread(text, 1, sizeof(text) - 1, file);

	fclose(file);
	while (length-- > 0) {
		assert_ok(truncate(f->roster, (off_t)length));
		assert_true(connects(f, 3, 1));
		assert_true(connects(f, 1, 2));
		assert_false(petal_keyring_has_lost(&f->rings[1], &pin));
	}
	/* A change of half a file does not make it whole, but a new key counts. */
	make_pair(f, 2);
	assert_ok(load(f, 2, PAIRS));
	assert_true(connects(f, 3, 1));
	assert_memory_equal(petal_keyring_pin(&f->rings[1], 2).key,
			    f->entries[2].key, sizeof(pin.key));
	assert_outcome(petal_keyring_follow(&f->rings[1], f->error),
		       -PETAL_ECORRUPT);
	assert_non_null(strstr(f->error, "'# end' as its last line"));
	strcpy(strstr(text, "\n3 "), "\n# end\r\n\n");
	write_file(f->roster, text);
	assert_ok(petal_keyring_follow(&f->rings[1], f->error));
	assert_true(petal_keyring_has_lost(&f->rings[1], &pin));
	/* Some editors write no newline after the last line. */
	strcpy(strstr(text, "\n2 "), "\n# end");
	pin = petal_keyring_pin(&f->rings[1], 2);
	write_file(f->roster, text);
	assert_ok(petal_keyring_follow(&f->rings[1], f->error));
	assert_true(petal_keyring_has_lost(&f->rings[1], &pin));
}

static void config__names_a_whole_set_of_key_files(void **state)
{
	static const char *const rows[][2] = {
		{ "node_key = n\npublic_keys = p\n", "" },
		{ "key = k\nnode_key = n\npublic_keys = p\n", "" },
		{ "old_key = k\nnode_key = n\npublic_keys = p\n", "" },
		{ "", "lacks 'key'" },
		{ "node_key = n\n", "lacks 'public_keys'" },
		{ "key = k\npublic_keys = p\n", "lacks 'node_key'" },
		{ "old_key = k\n", "lacks 'node_key'" },
		{ "key = k\nold_key = k\nnode_key = n\npublic_keys = p\n",
		  "expected one of them" },
	};
	static struct petal_keyring_files files;
	static struct petal_config config;
	struct fixture *f = *state;
	char text[512];

	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		bool is_good = rows[i][1][0] == '\0';

		snprintf(text, sizeof(text),
			 "[petal]\nnode = 1\ndir = absent\n%s[node 1]\n"
			 "name = a\ndomain = a\nfabric = 10.0.0.1:1\n"
			 "registry = 10.0.0.1:2\n",
			 rows[i][0]);
		write_file(f->roster, text);
		assert_outcome(petal_config_load_keys(f->roster, &config,
						      &files, f->error),
			       is_good ? 0 : -EINVAL);
		assert_non_null(strstr(f->error, rows[i][1]));
		if (is_good)
			assert_string_equal(files.public_keys, "p");
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(stages__connect_as_the_table_says),
		TEST(key__of_one_node_does_not_pass_for_another),
		TEST(token__is_good_once_unchanged_and_for_one_purpose),
		TEST(pair_key__is_what_the_header_says),
		TEST(public_key__of_small_order_gives_no_pair_key),
		TEST(line__that_is_removed_or_replaced_shuts_the_key_out),
		TEST(key__that_is_revoked_is_out_whatever_the_roster_says),
		TEST(roster__is_the_same_however_it_was_saved),
		TEST(roster__that_is_half_copied_takes_no_key_away),
		TEST(roster__with_a_mistake_is_refused_and_changes_nothing),
		TEST(config__names_a_whole_set_of_key_files),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
