/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers what fabric/config/config.h promises: a file is read, sizes are sizes, and every
 * mistake in a file has one sentence that names the file and the mistake.
 */
#include "tests/check.h"

#include "fabric/auth/keyring.h"
#include "fabric/config/config.h"
#include "fabric/journal/journal.h"
#include "shm/clock.h"

static const char petal[] = "[petal]\n"
			    "cluster = demo\n"
			    "node = 2\n"
			    "dir = /var/lib/petalith\n"
			    "key = /etc/petalith.key\n";

static const char nodes[] = "[node 1]\n"
			    "name = a\n"
			    "domain = rack-1\n"
			    "fabric = 10.0.0.1:7101\n"
			    "registry = 10.0.0.1:7201\n"
			    "[node 2]\n"
			    "name = b\n"
			    "domain = rack-2\n"
			    "fabric = 10.0.0.2:7101\n"
			    "registry = 10.0.0.2:7201\n"
			    "clients = 10.0.0.2:7301\n";

struct fixture {
	char *dir;
	char *path;
	struct petal_config config;
	char error[PETAL_CONFIG_ERROR_BYTES];
};

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	f->dir = petal_test_tmpdir();
	assert_true(asprintf(&f->path, "%s/petald.conf", f->dir) > 0);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	petal_test_tmpdir_remove(f->dir);
	free(f->path);
	free(f);
	return 0;
}

static int load(struct fixture *f, const char *first, const char *second,
		const char *third)
{
	FILE *file = fopen(f->path, "w");

	assert_non_null(file);
	assert_true(fprintf(file, "%s%s%s", first, second, third) >= 0);
	assert_int_equal(fclose(file), 0);
	return petal_config_load(f->path, &f->config, f->error);
}

static void assert_sentence(struct fixture *f, const char *part)
{
	if (strstr(f->error, part) == NULL)
		fail_msg("'%s' does not say '%s'", f->error, part);
	assert_true(strncmp(f->error, f->path, strlen(f->path)) == 0);
	assert_null(strchr(f->error, '\n'));
}

static void load__encrypts_unless_the_file_says_no(void **state)
{
	static const struct {
		const char *lines;
		enum petal_encrypt encrypt;
	} cases[] = { { "", PETAL_ENCRYPT_YES },
		      { "provider = verbs\n", PETAL_ENCRYPT_YES },
		      { "encrypt = no\n", PETAL_ENCRYPT_NO } };
	static struct petal_keyring_files files;
	struct fixture *f = *state;

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		assert_ok(load(f, petal, cases[i].lines, nodes));
		assert_ok(petal_config_load_keys(f->path, &f->config, &files,
						 f->error));
		assert_int_equal(files.encrypt, cases[i].encrypt);
	}
}

static void load__reads_every_key(void **state)
{
	struct fixture *f = *state;

	assert_ok(load(f, petal,
		       "provider = shm\njournal_bytes = 2G\n"
		       "heartbeat_ms = 20\nsuspect_beats = 5\nstall_ms = 50\n"
		       "dial_ms = 700\n"
		       "election_ms = 60\nallow_same_host = yes\n"
		       "journal_engine = posix\npoll_us = 250\n"
		       "when_out = degrade\nmember_out_ms = 250\n",
		       nodes));
	assert_string_equal(f->error, "");
	assert_string_equal(f->config.cluster, "demo");
	assert_string_equal(f->config.dir, "/var/lib/petalith");
	assert_string_equal(f->config.key, "/etc/petalith.key");
	assert_string_equal(f->config.provider, "shm");
	assert_string_equal(f->config.nodes[0].clients, "");
	assert_string_equal(f->config.nodes[1].clients, "10.0.0.2:7301");
	assert_int_equal(f->config.self, 2);
	assert_int_equal(f->config.journal_bytes, UINT64_C(2) << 30);
	assert_int_equal(f->config.journal_engine, PETAL_JOURNAL_POSIX);
	assert_int_equal(f->config.poll_us, 250);
	assert_int_equal(f->config.heartbeat_ns, PETAL_MS(20));
	assert_int_equal(f->config.suspect_beats, 5);
	assert_int_equal(f->config.dial_timeout_ns, PETAL_MS(700));
	assert_int_equal(f->config.stall_ns, PETAL_MS(50));
	assert_int_equal(f->config.election_ms, 60);
	assert_true(f->config.allow_same_host);
	assert_int_equal(f->config.when_out, PETAL_RING_CONFIG_DEGRADE);
	assert_int_equal(f->config.member_out_ns, PETAL_MS(250));
	assert_int_equal(f->config.node_count, 2);
	assert_string_equal(f->config.nodes[1].member.name, "b");
	assert_string_equal(f->config.nodes[1].member.domain, "rack-2");
	assert_string_equal(f->config.nodes[1].member.address, "10.0.0.2:7101");
	assert_string_equal(f->config.nodes[1].registry, "10.0.0.2:7201");
}

static void same_domain__is_allowed_unless_forbidden(void **state)
{
	struct fixture *f = *state;
	bool is_allowed = false;

	assert_ok(load(f, petal, "", nodes));
	assert_ok(petal_config_same_domain(f->path, &is_allowed, f->error));
	assert_true(is_allowed);
	assert_ok(load(f, petal, "allow_same_domain = no\n", nodes));
	assert_ok(petal_config_same_domain(f->path, &is_allowed, f->error));
	assert_false(is_allowed);
	assert_outcome(load(f, petal, "allow_same_domain = never\n", nodes),
		       -EINVAL);
}

static void load__what_is_not_said_has_a_default(void **state)
{
	struct fixture *f = *state;

	assert_ok(load(f, "[petal]\nnode = 1\ndir = d\nkey = k\n", nodes, ""));
	assert_string_equal(f->config.cluster, "petalith");
	assert_string_equal(f->config.provider, "tcp");
	assert_int_equal(f->config.journal_bytes, 80 << 20);
	assert_int_equal(f->config.journal_engine, PETAL_JOURNAL_AUTO);
	assert_int_equal(f->config.poll_us, PETAL_CONFIG_POLL_AUTO);
	assert_false(f->config.allow_same_host);
	assert_int_equal(f->config.when_out, PETAL_RING_CONFIG_REPLACE);
	assert_int_equal(f->config.member_out_ns, PETAL_S(30));
	assert_int_equal(f->config.dial_timeout_ns, PETAL_S(1));
}

/* Nodes that may be slow once they are connected may be as slow to connect. */
static void load__dial_waits_as_long_as_a_node_may_be_silent(void **state)
{
	static const struct {
		const char *lines;
		uint64_t dial_ms;
	} rows[] = {
		{ "heartbeat_ms = 50\nsuspect_beats = 10\n", 1000 },
		{ "heartbeat_ms = 50\nsuspect_beats = 30\n", 1500 },
		{ "heartbeat_ms = 400\n", 2000 },
		{ "suspect_beats = 125\n", 2500 },
		{ "heartbeat_ms = 100\nsuspect_beats = 50\n", 3000 },
		{ "heartbeat_ms = 60000\nsuspect_beats = 1000\n", 3000 },
		{ "dial_ms = 1000\nheartbeat_ms = 400\n", 1000 },
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
		assert_ok(load(f, petal, rows[i].lines, nodes));
		assert_int_equal(f->config.dial_timeout_ns,
				 PETAL_MS(rows[i].dial_ms));
	}
}

static void load__comments_and_blank_lines_say_nothing(void **state)
{
	struct fixture *f = *state;

	assert_ok(load(f, "# a comment\n\n; another\n", petal, nodes));
}

/* inih would read the rest of it as a line of its own. */
static void load__line_that_is_too_long_is_refused_not_cut(void **state)
{
	struct fixture *f = *state;
	char line[4020] = "dir = /";

	memset(line + 7, 'x', 3993);
	line[4000] = '\n';
	assert_ok(load(f, "[petal]\nnode = 1\nkey = k\n", line, nodes));
	assert_int_equal(strlen(f->config.dir), 3994);
	memset(line + 7, 'x', 3994);
	line[4001] = '\n';
	assert_outcome(load(f, "[petal]\nnode = 1\nkey = k\n", line, nodes),
		       -EINVAL);
	assert_sentence(f, ":4: the line is longer than 4000");
}

static void load__file_that_cannot_be_read_says_why(void **state)
{
	struct fixture *f = *state;

	assert_outcome(petal_config_load(f->path, &f->config, f->error),
		       -ENOENT);
	assert_non_null(strstr(f->error, f->path));
	assert_non_null(strstr(f->error, "No such file"));
	assert_outcome(petal_config_load(f->dir, &f->config, f->error),
		       -EISDIR);
	assert_non_null(strstr(f->error, f->dir));
	assert_non_null(strstr(f->error, "directory"));
}

#define NBSP "\xc2\xa0"

static void load__each_mistake_has_its_sentence(void **state)
{
	static const struct {
		const char *line; /* in [petal] */
		const char *more; /* after the nodes */
		const char *says;
	} rows[] = {
		{ "colour = red\n", "", "'colour'" },
		{ "nonsense\n", "", "line 6" },
		{ "group =\n", "", "group is ''" },
		{ "group = a\ngroup = b\n", "",
		  "group is 'b', expected it only once" },
		{ "group = a-group-whose-name-is-longer-than-any\n", "",
		  "too long" },
		{ "node = x\n", "", "node is" },
		{ "node = 0\n", "", "1 to 255" },
		{ "cluster = other\n", "",
		  "cluster is 'other', expected it only once" },
		{ "dir = /elsewhere\n", "",
		  "dir is '/elsewhere', expected it only once" },
		{ "provider =\n", "", "provider is ''" },
		{ "provider = a-name-that-no-provider-ever-had-in-this-world\n",
		  "", "too long" },
		{ "journal_bytes = many\n", "", "a size such as 64M" },
		{ "journal_bytes = -1\n", "", "a size such as 64M" },
		{ "journal_bytes = 4K\n", "", "from 1M to 1T" },
		{ "journal_bytes = 2097153\n", "", "a multiple of 4K" },
		{ "journal_engine = uring\n", "", "auto, io_uring or posix" },
		{ "journal_engine =\n", "", "auto, io_uring or posix" },
		{ "poll_us = 10001\n", "", "always, auto, or 0 to 10000" },
		{ "poll_us = -1\n", "", "always, auto, or 0 to 10000" },
		{ "poll_us = automatic\n", "", "always, auto, or 0 to 10000" },
		{ "poll_us =\n", "", "always, auto, or 0 to 10000" },
		{ "allow_same_host = perhaps\n", "", "yes or no" },
		{ "allow_same_host = ye\n", "", "yes or no" },
		{ "journal_byte = 1M\n", "",
		  ":6: a key of [petal] is 'journal_byte', expected "
		  "'journal_bytes'" },
		{ "dial_ms = 50\n; and\ndial_ms = 60\n", "",
		  ":8: dial_ms is '60', expected it only once" },
		{ "dial_ms = 50\nDial_MS = 60\n", "", "it only once" },
		{ "dial_ms = 50\n  70\n", "", ":7: line 7 is neither" },
		{ "old_key = /a" NBSP "\n", "", "line 6 has a no-break space" },
		{ NBSP "dial_ms = 50\n", "", "line 6 has a no-break space" },
		{ "old_key = \xe2\x80\x9c/k\xe2\x80\x9d\n", "",
		  "straight quotes" },
		{ "dial_ms = \"50\n", "", "'\"50', expected a number" },
		{ "dial_ms = \"50\" 60\n", "", "expected a number" },
		{ "dial_ms = 50# quick\n", "", "expected a number" },
		{ "provider = \"\"\n", "", "provider is ''" },
		{ "provider = \033[2Jx\n[petals]\nx = y\n", "", "'petals'" },
		{ "journal_engine = \033[2J\n", "", "'?[2J'" },
		{ "dial_ms = 5 # quick\n", "[node 3]\nname = c # left\n",
		  "dial_ms is '5', expected a number" },
		{ "heartbeat_ms = 0\n", "", "1 to 60000" },
		{ "heartbeat_ms = 60001\n", "", "1 to 60000" },
		{ "heartbeat_ms = 2m\n", "", "1 to 60000" },
		{ "stall_ms = 9\n", "", "10 to 60000" },
		{ "dial_ms = 9\n", "", "10 to 3000" },
		{ "dial_ms = 3001\n", "", "10 to 3000" },
		{ "when_out = never\n", "", "replace, degrade or block" },
		{ "member_out_ms = 99\n", "", "100 to 86400000" },
		{ "keep_memory_ms = 86400001\n", "", "0 to 86400000" },
		{ "suspect_beats = 1\n", "", "2 to 1000" },
		{ "suspect_beats = 1001\n", "", "2 to 1000" },
		{ "election_ms = 99999999999999999999\n", "", "20 to 60000" },
		{ "election_ms = 19\n", "", "20 to 60000" },
		{ "", "[petals]\nx = y\n", "'petals'" },
		{ "", "[node 0]\nname = z\n", "N from 1 to 255" },
		{ "", "[node 256]\nname = z\n", "N from 1 to 255" },
		{ "", "[node x]\nname = z\n", "N from 1 to 255" },
		{ "", "[node -1]\nname = z\n", "N from 1 to 255" },
		{ "", "[node 3]\nport = 7\n", "'port'" },
		{ "", "[node 3]\nname = c\ndomain = d\nfabric = e:1\n",
		  "[node 3] needs" },
		{ "", "[node 3]\nname = c\ndomain = d\nregistry = e:1\n",
		  "[node 3] needs" },
		{ "", "[node 3]\nname = c\nfabric = e:1\nregistry = e:2\n",
		  "[node 3] needs" },
		{ "", "[node 2]\nname = c\n",
		  "name is 'c', expected it only once" },
		{ "",
		  "[node 3]\nname = a\ndomain = d\nfabric = e:1\n"
		  "registry = e:2\n",
		  "same name" },
		{ "",
		  "[node 3]\nname = c\ndomain = d\nfabric = 10.0.0.1:7101\n"
		  "registry = e:2\n",
		  "nodes 1 and 3 have the same fabric address, '10.0.0.1:7101'" },
		{ "",
		  "[node 3]\nname = c\ndomain = d\nfabric = e:1\n"
		  "registry = 10.0.0.1:7201\n",
		  "same registry address" },
		{ "",
		  "[node 3]\nname = c\ndomain = d\nfabric = d b:7101\n"
		  "registry = 10.0.0.3:7201\n",
		  "[node 3] is 'd b:7101'" },
		{ "",
		  "[node 3]\nname = c\ndomain = d\nfabric = 10.0.0.3:7101\n"
		  "registry = d b:7201\n",
		  "[node 3] is 'd b:7201'" },
		{ "", "[node 3]\nname =\n", "name is ''" },
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		char *first;

		assert_true(asprintf(&first, "%s%s", petal, rows[i].line) > 0);
		if (load(f, first, nodes, rows[i].more) != -EINVAL)
			fail_msg("taken: %s%s", rows[i].line, rows[i].more);
		assert_sentence(f, rows[i].says);
		free(first);
	}
}

static void load__what_has_one_meaning_is_taken(void **state)
{
	struct fixture *f = *state;

	assert_ok(load(f, petal,
		       "  journal_bytes = 64 MiB\n\tallow_same_host = Yes\n"
		       "  ; a comment\n\t# another\n",
		       nodes));
	assert_int_equal(f->config.journal_bytes, 64 << 20);
	assert_true(f->config.allow_same_host);
	assert_ok(load(f, petal, "poll_us = 0\n", nodes));
	assert_int_equal(f->config.poll_us, 0);
	assert_ok(load(f, petal, "poll_us = always\n", nodes));
	assert_int_equal(f->config.poll_us, PETAL_CONFIG_POLL_ALWAYS);
	assert_ok(load(f, petal, "poll_us = auto\n", nodes));
	assert_int_equal(f->config.poll_us, PETAL_CONFIG_POLL_AUTO);
	assert_ok(load(f, petal, "allow_same_host = true\n", nodes));
	assert_true(f->config.allow_same_host);
	assert_ok(load(f, petal, "allow_same_host = FALSE\n", nodes));
	assert_false(f->config.allow_same_host);
	assert_ok(load(f, "[petal]\nnode = 1\nkey = k\n",
		       "dir = /srv/disk #1\n", nodes));
	assert_string_equal(f->config.dir, "/srv/disk #1");
}

static void load__takes_a_line_as_people_type_it(void **state)
{
	static const char *const lines[] = {
		"DIAL_MS = 50\n",
		"dial_ms = \"50\"\n",
		"dial_ms = '50' # it's quick\r\n",
		"dial_ms = 50 # quick\n",
		"dial_ms = 50\njournal_bytes = \"64 MiB\"\n",
		"dial_ms = 50\t#quick, see a/b\n",
		"  Dial_ms=50 ; quick\n",
		("dial_ms =" NBSP " 50" NBSP "# quick\njournal_bytes = 64" NBSP
		 "MiB\n"),
		("\t# quick" NBSP "\n  [PETAL] ; ours\r\n  dial_ms = 50 \r\n"),
		"dial_ms = 50\n[Node 1]\nClients = \"10.0.0.1:7301\"\n",
	};
	static const char *const dirs[][2] = {
		{ "dir = \"/srv/a # b\" # c\n", "/srv/a # b" },
		{ "dir = disk #1\n", "disk #1" },
		{ "dir =" NBSP "/srv/x\n", "/srv/x" },
		{ "dir = /srv/disk #1 # c\n", "/srv/disk #1" },
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		assert_ok(load(f, petal, lines[i], nodes));
		assert_string_equal(f->error, "");
		assert_int_equal(f->config.dial_timeout_ns, PETAL_MS(50));
	}
	assert_ok(load(f, "\xef\xbb\xbf", petal, nodes));
	for (size_t i = 0; i < sizeof(dirs) / sizeof(dirs[0]); i++) {
		assert_ok(load(f, "[petal]\nnode = 1\nkey = k\n", dirs[i][0],
			       nodes));
		assert_string_equal(f->error, "");
		assert_string_equal(f->config.dir, dirs[i][1]);
	}
}

static void load__takes_no_comment_for_a_value(void **state)
{
	assert_outcome(load(*state, "[petal]\nnode = 1\nkey = k\n",
			    "dir = # none\n", nodes),
		       -EINVAL);
}

static void load__warns_of_two_spellings_of_a_domain(void **state)
{
	static const char *const domains[] = { "\"rack-1\"", "rack-1 #top" };
	struct fixture *f = *state;
	char third[128];

	for (size_t i = 0; i < sizeof(domains) / sizeof(domains[0]); i++) {
		snprintf(third, sizeof(third),
			 "[node 3]\nname = c\ndomain = %s\n"
			 "fabric = 10.0.0.3:1\nregistry = 10.0.0.3:2\n",
			 domains[i]);
		assert_ok(load(f, petal, nodes, third));
		assert_string_equal(f->config.nodes[2].member.domain,
				    domains[i]);
		assert_non_null(strstr(f->error, "nodes 1 and 3 count as two"));
	}
}

static void load__quotes_that_had_a_meaning_keep_it(void **state)
{
	static const char text[] =
		"[petal]\nnode = 1\ndir = d\nkey = 'k'\ncluster = \"ours\"\n";
	struct fixture *f = *state;
	char *key;
	FILE *file;

	assert_ok(load(f, text, nodes, ""));
	assert_string_equal(f->config.cluster, "\"ours\"");
	assert_string_equal(f->config.key, "k");
	assert_true(asprintf(&key, "%s/'k'", f->dir) > 0);
	file = fopen(key, "w");
	assert_non_null(file);
	assert_int_equal(fclose(file), 0);
	free(key);
	assert_ok(load(f, text, nodes, ""));
	assert_string_equal(f->config.key, "'k'");
}

/* A node of release 0.1.0 with data: each line was taken, and meant what is expected here. */
static void load__node_with_data_keeps_what_0_1_0_took(void **state)
{
	static const struct {
		const char *line; /* in [petal] */
		const char *warns;
	} rows[] = {
		{ "cluster = ours # old\n", "comment on a line of its own" },
		{ "cluster = ours\t#\n", "comment on a line of its own" },
		{ "cluster = caf\xe9\n", "a text in UTF-8" },
		{ "dial_ms = 50\ndial_ms = 70\n", "expected it only once" },
	};
	struct fixture *f = *state;
	char *journal, *first;
	FILE *file;

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		assert_true(asprintf(&first,
				     "[petal]\nnode = 1\nkey = k\ndir = %s\n%s",
				     f->dir, rows[i].line) > 0);
		assert_true(asprintf(&journal, "%s/journal.0", f->dir) > 0);
		/* Without data nothing can be lost by a refusal. */
		assert_outcome(load(f, first, nodes, ""), -EINVAL);
		assert_sentence(f, rows[i].warns);
		file = fopen(journal, "w");
		assert_non_null(file);
		assert_int_equal(fclose(file), 0);
		assert_ok(load(f, first, nodes, ""));
		assert_sentence(f, rows[i].warns);
		assert_sentence(
			f, ": the line keeps its meaning of release 0.1.0");
		if (strncmp(rows[i].line, "cluster", 7) == 0)
			assert_memory_equal(f->config.cluster,
					    rows[i].line + 10,
					    strlen(rows[i].line) - 11);
		if (strncmp(rows[i].line, "dial", 4) == 0)
			assert_int_equal(f->config.dial_timeout_ns,
					 PETAL_MS(70));
		/* What 0.1.0 refused is refused. */
		assert_outcome(load(f, first, "dir = /elsewhere\n", nodes),
			       -EINVAL);
		assert_int_equal(unlink(journal), 0);
		free(journal);
		free(first);
	}
}

/*
 * All nodes have the same sections of nodes, so a node that is new to a cluster of release
 * 0.1.0 takes what the others have taken.
 */
static void load__nodes_mean_the_same_without_data(void **state)
{
	static const struct {
		const char *text;
		const char *domain;
		const char *warns;
	} rows[] = {
		{ "domain = rack-1 # left\nfabric = 10.0.0.3:7101\n"
		  "registry = 10.0.0.3:7201\n",
		  "rack-1 # left",
		  ":18: domain is 'rack-1 # left', expected the comment on" },
		{ "domain = rack-1" NBSP "\nfabric = 10.0.0.3:7101\n"
		  "registry = 10.0.0.3:7201\n",
		  "rack-1" NBSP, "line 18 has a no-break space" },
		{ "domain = d\xfc\nfabric = 0.0.0.0:7101\n"
		  "registry = [::]:7201\n",
		  "d\xc3\xbc", "a text in UTF-8" },
		{ "domain = d\nfabric = 0.0.0.0:7101\n"
		  "registry = 10.0.0.3:7201\n",
		  "d",
		  "is '0.0.0.0:7101', expected the address by which other nodes" },
		{ "domain = d\nfabric = 10.0.0.3:7101\n"
		  "registry = [::]:7201\n",
		  "d",
		  "is '[::]:7201', expected the address by which other nodes" },
		{ "domain = d\nfabric = 10.0.0.3:7101\n"
		  "registry = 10.0.0.3:7201\nclients = 0.0.0.0:7301\n",
		  "d", "the address by which other nodes" },
		{ "domain = d\nfabric = 10.0.0.3:7101\n"
		  "registry = 10.0.0.3:7201\nclients = d b:7301\n",
		  "d", "is 'd b:7301', expected one such as" },
	};
	static const char own[] = "[petal]\nnode = 1\nkey = k\ndir = /none\n";
	struct fixture *f = *state;

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		char *more;

		assert_true(asprintf(&more, "  [node 3]\nname = c\n%s",
				     rows[i].text) > 0);
		assert_ok(load(f, own, nodes, more));
		assert_sentence(f, rows[i].warns);
		assert_sentence(
			f, ": the line keeps its meaning of release 0.1.0");
		assert_string_equal(f->config.nodes[2].member.domain,
				    rows[i].domain);
		/* The node's own section is not the others'. */
		assert_outcome(load(f, more, nodes,
				    "[petal]\nnode = 1\nkey = k\ndir = /none\n"
				    "dial_ms = 50\ndial_ms = 60\n"),
			       -EINVAL);
		assert_sentence(f, "dial_ms is '60', expected it only once");
		free(more);
	}
}

static void load__file_in_utf16_is_named(void **state)
{
	static const char text[] = "\xff\xfe[\0p\0e\0t\0a\0l\0]\0\n";
	struct fixture *f = *state;
	FILE *file = fopen(f->path, "w");

	assert_int_equal(fwrite(text, sizeof(text), 1, file), 1);
	assert_int_equal(fclose(file), 0);
	assert_outcome(petal_config_load(f->path, &f->config, f->error),
		       -EINVAL);
	assert_sentence(f, ":1: the file is in UTF-16");
}

static void load__what_is_missing_is_named(void **state)
{
	struct fixture *f = *state;

	assert_outcome(load(f, "", "", ""), -EINVAL);
	assert_sentence(f, "'dir'");
	assert_outcome(load(f, "[petal]\ndir = d\n", nodes, ""), -EINVAL);
	assert_sentence(f, "'key'");
	assert_outcome(load(f, "[petal]\ndir = d\nkey = k\n", nodes, ""),
		       -EINVAL);
	assert_sentence(f, "'node'");
	assert_outcome(load(f, petal, "", ""), -EINVAL);
	assert_sentence(f, "there is no [node N]");
	assert_outcome(load(f, "[petal]\ndir = d\nkey = k\nnode = 9\n", nodes,
			    ""),
		       -EINVAL);
	assert_sentence(f, "there is no [node N]");
}

static void load__too_many_nodes_are_refused(void **state)
{
	struct fixture *f = *state;
	FILE *file = fopen(f->path, "w");

	fputs(petal, file);
	for (unsigned i = 1; i <= 65; i++)
		fprintf(file,
			"[node %u]\nname = n%u\ndomain = d\nfabric = f:%u\n"
			"registry = r:%u\n",
			i, i, i, i);
	fclose(file);
	assert_outcome(petal_config_load(f->path, &f->config, f->error),
		       -EINVAL);
	assert_sentence(f, "at most 64 nodes");
}

static void bytes__table(void **state)
{
	static const struct {
		const char *text;
		int outcome;
		uint64_t value;
	} rows[] = {
		{ "0", 0, 0 },
		{ "4096", 0, 4096 },
		{ "64K", 0, 65536 },
		{ "64M", 0, 64 << 20 },
		{ "2G", 0, UINT64_C(2) << 30 },
		{ "1T", 0, UINT64_C(1) << 40 },
		{ "16777215T", 0, UINT64_C(16777215) << 40 },
		{ "18446744073709551615", 0, UINT64_MAX },
		{ "16777216T", -EINVAL, 0 },
		{ "18446744073709551616", -EINVAL, 0 },
		{ "", -EINVAL, 0 },
		{ "M", -EINVAL, 0 },
		{ "-1", -EINVAL, 0 },
		{ "+1", -EINVAL, 0 },
		{ " 1", -EINVAL, 0 },
		{ "1 M", 0, 1 << 20 },
		{ "64MiB", 0, 64 << 20 },
		{ "64 MiB", 0, 64 << 20 },
		{ "1 KiB", 0, 1024 },
		{ "64 MiBs", -EINVAL, 0 },
		{ "64 ", -EINVAL, 0 },
		{ "64iB", -EINVAL, 0 },
		{ "1 MB", -EINVAL, 0 },
		{ "1MB", -EINVAL, 0 },
		{ "1m", -EINVAL, 0 },
		{ "0x10", -EINVAL, 0 },
		{ "1.5G", -EINVAL, 0 },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		uint64_t value = 0;

		if (petal_config_bytes(rows[i].text, &value) !=
			    rows[i].outcome ||
		    value != rows[i].value)
			fail_msg("'%s'", rows[i].text);
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static int hosts(struct fixture *f, const char *first, const char *second)
{
	char text[1024];

	snprintf(text, sizeof(text),
		 "[node 1]\nname = a\ndomain = rack-1\n"
		 "fabric = %s:7101\nregistry = 10.0.0.1:7201\n"
		 "[node 2]\nname = b\ndomain = rack-2\n"
		 "fabric = %s:7102\nregistry = 10.0.0.2:7202\n",
		 first, second);
	assert_ok(load(f, petal, "", text));
	return petal_config_hosts(&f->config, f->path, f->error);
}

static void hosts__two_nodes_on_one_are_refused(void **state)
{
	static const char *const same[][2] = {
		{ "10.0.0.3", "10.0.0.3" },
		{ "127.0.0.1", "127.0.0.1" },
		{ "127.0.0.1", "127.3.2.1" },
		{ "127.0.0.1", "[::1]" },
		{ "[2001:db8::1]", "[2001:db8:0::0:1]" },
		{ "10.0.0.3", "[::ffff:10.0.0.3]" },
	};
	static const char *const differ[][2] = {
		{ "10.0.0.3", "10.0.0.4" },
		{ "10.0.0.3", "127.0.0.1" },
		{ "[2001:db8::1]", "[2001:db8::2]" },
	};
	struct fixture *f = *state;

	for (unsigned i = 0; i < sizeof(same) / sizeof(same[0]); i++) {
		assert_outcome(hosts(f, same[i][0], same[i][1]), -EINVAL);
		assert_sentence(f, "nodes 1 and 2 are on one host");
	}
	for (unsigned i = 0; i < sizeof(differ) / sizeof(differ[0]); i++)
		assert_ok(hosts(f, differ[i][0], differ[i][1]));
}

static void hosts__one_registry_host_is_refused(void **state)
{
	struct fixture *f = *state;

	assert_ok(load(f, petal, "", nodes));
	assert_ok(petal_config_hosts(&f->config, f->path, f->error));
	strcpy(f->config.nodes[1].registry, "10.0.0.1:7202");
	assert_outcome(petal_config_hosts(&f->config, f->path, f->error),
		       -EINVAL);
	assert_sentence(f, "--allow-same-host");
}

static void hosts__who_shares_a_domain_may_share_a_host(void **state)
{
	struct fixture *f = *state;

	assert_outcome(hosts(f, "10.0.0.3", "10.0.0.3"), -EINVAL);
	strcpy(f->config.nodes[1].member.domain, "rack-1");
	assert_ok(petal_config_hosts(&f->config, f->path, f->error));
}

/* @domains: of node 1, 2 and so on, a letter each. */
static const char *voters(struct fixture *f, const char *domains)
{
	static char text[PETAL_MEMBER_MAX + 1];
	char lines[8192], *end = lines;

	for (unsigned i = 0; domains[i] != '\0'; i++)
		end += sprintf(end,
			       "[node %u]\nname = n%u\ndomain = %c\n"
			       "fabric = 10.0.0.3:%u\nregistry = 10.0.0.3:%u\n",
			       i + 1, i + 1, domains[i], 7101 + i, 7201 + i);
	assert_ok(load(f, petal, "", lines));
	for (unsigned i = 0; i < f->config.node_count; i++)
		text[i] = f->config.nodes[i].votes ? domains[i] : '-';
	text[f->config.node_count] = '\0';
	return text;
}

static void votes__go_round_the_domains_until_seven_are_given(void **state)
{
	struct fixture *f = *state;

	assert_string_equal(voters(f, "abc"), "abc");
	assert_string_equal(voters(f, "aabbccc"), "aabbccc");
	assert_string_equal(voters(f, "aaaabbbbcccc"), "aaa-bb--cc--");
	assert_string_equal(voters(f, "abcdefghij"), "abcdefg---");
	/* No domain has half of them, where that can be. */
	assert_string_equal(voters(f, "aabc"), "a-bc");
	assert_string_equal(voters(f, "aaabbc"), "aa-bbc");
	assert_string_equal(voters(f, "aaab"), "aaab");
}

static void group__is_read_from_a_file_that_was_accepted(void **state)
{
	struct fixture *f = *state;
	char group[PETAL_CONFIG_GROUP_BYTES] = "?";

	assert_ok(load(f, petal, "", nodes));
	assert_ok(petal_config_group(f->path, group, f->error));
	assert_string_equal(group, "");
	assert_ok(load(f, petal, "group = apps\n", nodes));
	assert_ok(petal_config_group(f->path, group, f->error));
	assert_string_equal(group, "apps");
}

static void hosts__may_be_allowed(void **state)
{
	struct fixture *f = *state;

	assert_ok(load(f, petal, "allow_same_host = yes\n", nodes));
	strcpy(f->config.nodes[1].member.address, "10.0.0.1:7102");
	assert_ok(petal_config_hosts(&f->config, f->path, f->error));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(load__reads_every_key),
		TEST(load__encrypts_unless_the_file_says_no),
		TEST(same_domain__is_allowed_unless_forbidden),
		TEST(load__what_is_not_said_has_a_default),
		TEST(load__dial_waits_as_long_as_a_node_may_be_silent),
		TEST(load__comments_and_blank_lines_say_nothing),
		TEST(load__line_that_is_too_long_is_refused_not_cut),
		TEST(load__file_that_cannot_be_read_says_why),
		TEST(load__each_mistake_has_its_sentence),
		TEST(load__what_has_one_meaning_is_taken),
		TEST(load__takes_a_line_as_people_type_it),
		TEST(load__quotes_that_had_a_meaning_keep_it),
		TEST(load__takes_no_comment_for_a_value),
		TEST(load__warns_of_two_spellings_of_a_domain),
		TEST(load__node_with_data_keeps_what_0_1_0_took),
		TEST(load__nodes_mean_the_same_without_data),
		TEST(load__file_in_utf16_is_named),
		TEST(load__what_is_missing_is_named),
		TEST(load__too_many_nodes_are_refused),
		cmocka_unit_test(bytes__table),
		TEST(hosts__two_nodes_on_one_are_refused),
		TEST(hosts__one_registry_host_is_refused),
		TEST(group__is_read_from_a_file_that_was_accepted),
		TEST(hosts__may_be_allowed),
		TEST(hosts__who_shares_a_domain_may_share_a_host),
		TEST(votes__go_round_the_domains_until_seven_are_given),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
