/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers fabric/registry/registry.h with its voters in this process: what opening
 * refuses, what the calls say, and what a disk that fails does.
 */
#include "tests/unit/fabric/cluster.h"

#include <ctype.h>
#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <glob.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "shm/clock.h"
#include "tests/parallel.h"

struct alone {
	struct cluster *cluster;
	struct petal_registry *registry;
	struct petal_registry_options options;
	char dir[256];
};

static struct alone *alone_new(void)
{
	struct alone *alone = calloc(1, sizeof(*alone));

	assert_non_null(alone);
	alone->cluster = cluster_new(1);
	options_fill(alone->cluster, 0, alone->dir, sizeof(alone->dir),
		     &alone->options);
	return alone;
}

static int setup_alone(void **state)
{
	*state = alone_new();
	return 0;
}

static int teardown_alone(void **state)
{
	struct alone *alone = *state;

	petal_registry_close(alone->registry);
	petal_test_tmpdir_remove(alone->cluster->dir);
	free(alone->cluster);
	free(alone);
	return 0;
}

static struct petal_registry_event event_next(struct petal_registry *registry)
{
	struct pollfd fd = { .fd = petal_registry_fd(registry),
			     .events = POLLIN };
	struct petal_registry_event event;

	while (petal_registry_poll(registry, &event, 1) == 0)
		assert_int_equal(poll(&fd, 1, 60000), 1);
	return event;
}

/* Take events until there is one of this type; the others are let go. */
static struct petal_registry_event
event_await(struct petal_registry *registry,
	    enum petal_registry_event_type type)
{
	struct petal_registry_event event;

	do
		event = event_next(registry);
	while (event.type != type);
	return event;
}

static void alone_start(struct alone *alone)
{
	assert_ok(petal_registry_open(&alone->options, &alone->registry));
	while (petal_registry_leader(alone->registry) == 0)
		event_await(alone->registry, PETAL_REGISTRY_LEADER);
}

static void cas__more_than_the_bound_are_refused_and_none_is_lost(void **state)
{
	struct alone *a = *state;
	bool seen[PETAL_REGISTRY_INFLIGHT_MAX] = { false };
	char key[32];

	alone_start(a);
	for (unsigned i = 0; i < PETAL_REGISTRY_INFLIGHT_MAX; i++) {
		snprintf(key, sizeof(key), "k/%u", i);
		assert_ok(petal_registry_cas(a->registry, key, 0, "v", 1, i));
	}
	assert_outcome(petal_registry_cas(a->registry, "more", 0, "v", 1, 99),
		       -EAGAIN);
	for (unsigned i = 0; i < PETAL_REGISTRY_INFLIGHT_MAX; i++) {
		struct petal_registry_event event =
			event_await(a->registry, PETAL_REGISTRY_APPLIED);

		assert_ok(event.status);
		assert_true(event.cookie < PETAL_REGISTRY_INFLIGHT_MAX);
		assert_false(seen[event.cookie]);
		seen[event.cookie] = true;
		assert_int_equal(event.version, event.cookie + 1);
	}
	assert_ok(petal_registry_cas(a->registry, "more", 0, "v", 1, 99));
	assert_int_equal(
		event_await(a->registry, PETAL_REGISTRY_APPLIED).cookie, 99);
}

static void put_and_wait(struct alone *a, const char *key)
{
	struct petal_registry_event event;
	uint64_t version = 0;

	(void)petal_registry_get(a->registry, key, NULL, 0, NULL, &version);
	assert_ok(petal_registry_cas(a->registry, key, version, "v", 1, 1));
	event = event_await(a->registry, PETAL_REGISTRY_APPLIED);
	assert_ok(event.status);
}

/* Until a registry has applied as many changes as another, without polling. */
static void follow_await(struct petal_registry *registry,
			 struct petal_registry *other)
{
	uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS;
	struct petal_registry_status status, wanted;

	petal_registry_status(other, &wanted);
	do {
		assert_true(petal_clock_now_ns() < until_ns);
		sched_yield();
		petal_registry_status(registry, &status);
	} while (status.revision < wanted.revision);
}

static unsigned changes_count(struct petal_registry *registry, bool *ret_all)
{
	struct petal_registry_event event;
	unsigned count = 0;

	*ret_all = false;
	while (petal_registry_poll(registry, &event, 1) == 1) {
		if (event.type != PETAL_REGISTRY_CHANGED)
			continue;
		count++;
		*ret_all |= event.key[0] == '\0';
	}
	return count;
}

/* Two members in this process: one changes, the other looks on. */
static struct petal_registry *pair_start(struct alone *a, bool stands_by)
{
	struct petal_registry_options options = a->options;
	struct petal_registry_member members[2];
	struct petal_registry *other;
	char dir[300];

	members[0] = a->options.members[0];
	members[1].node = members[0].node + 1;
	members[1].stands_by = stands_by;
	snprintf(members[1].address, sizeof(members[1].address), "127.0.0.1:%u",
		 port_find());
	a->options.members = options.members = members;
	a->options.member_count = options.member_count = 2;
	/* On a busy machine the first one stays the leader, too. */
	a->options.election_ms = options.election_ms = 1500;
	options.node = members[1].node;
	snprintf(dir, sizeof(dir), "%s/other", a->cluster->dir);
	options.dir = dir;
	assert_ok(petal_registry_open(&options, &other));
	alone_start(a);
	while (petal_registry_leader(other) == 0)
		event_await(other, PETAL_REGISTRY_LEADER);
	if (petal_registry_leader(a->registry) == options.node) {
		struct petal_registry *leader = other;

		other = a->registry;
		a->registry = leader;
	}
	return other;
}

static void
changed__is_one_event_per_key_and_one_for_all_at_the_bound(void **state)
{
	struct alone *a = *state;
	struct petal_registry *other = pair_start(a, false);
	struct petal_registry_status status;
	char key[32];
	bool all;

	changes_count(other, &all);
	for (unsigned i = 0; i < 10; i++)
		put_and_wait(a, i % 2 ? "odd" : "even");
	follow_await(other, a->registry);
	assert_int_equal(changes_count(other, &all), 2);
	assert_false(all);

	for (unsigned i = 0; i < PETAL_REGISTRY_CHANGED_MAX; i++) {
		snprintf(key, sizeof(key), "k/%u", i);
		put_and_wait(a, key);
	}
	follow_await(other, a->registry);
	assert_int_equal(changes_count(other, &all),
			 PETAL_REGISTRY_CHANGED_MAX);
	assert_false(all);
	for (unsigned i = 0; i <= PETAL_REGISTRY_CHANGED_MAX; i++) {
		snprintf(key, sizeof(key), "k/%u", i);
		put_and_wait(a, key);
	}
	follow_await(other, a->registry);
	assert_int_equal(changes_count(other, &all), 1);
	assert_true(all);
	petal_registry_status(other, &status);
	assert_int_equal(status.changed_overflows, 1);
	petal_registry_close(other);
}

static void standby__has_all_and_decides_nothing(void **state)
{
	struct alone *a = *state;
	struct petal_registry *standby = pair_start(a, true);
	uint32_t leader = petal_registry_leader(a->registry);
	uint64_t until_ns;

	put_and_wait(a, "key");
	follow_await(standby, a->registry);
	assert_ok(petal_registry_get(standby, "key", NULL, 0, NULL, NULL));
	assert_int_equal(petal_registry_leader(standby), leader);
	assert_outcome(petal_registry_cas(standby, "key", 1, "w", 1, 1),
		       -PETAL_ENOTLEADER);

	/* Told that the leader is gone it runs for nothing, nor later. */
	petal_registry_close(a->registry);
	a->registry = NULL;
	petal_registry_miss(standby, leader);
	until_ns =
		petal_clock_now_ns() + PETAL_MS(5 * PETAL_REGISTRY_ELECTION_MS);
	while (petal_clock_now_ns() < until_ns) {
		assert_int_not_equal(petal_registry_leader(standby),
				     a->options.node + 1);
		sched_yield();
	}
	petal_registry_close(standby);
}

static int collect(void *arg, const char *key, const void *value,
		   uint32_t length, uint64_t version)
{
	char *text = arg;

	assert_int_equal(length, 1);
	assert_memory_equal(value, "v", 1);
	assert_true(version > 0);
	strcat(text, key);
	strcat(text, " ");
	return strcmp(key, "ring/9") == 0 ? 9 : 0;
}

/* A limit on the size of files makes each write to the log fail (EFBIG). */
static void disk_fail(bool fail)
{
	struct rlimit limit;

	assert_ok(getrlimit(RLIMIT_FSIZE, &limit));
	limit.rlim_cur = fail ? 0 : limit.rlim_max;
	assert_ok(setrlimit(RLIMIT_FSIZE, &limit));
}

static void put_many(struct alone *a, unsigned count)
{
	char key[32];

	for (unsigned i = 0; i < count; i++) {
		snprintf(key, sizeof(key), "many/%u", i);
		assert_ok(petal_registry_cas(a->registry, key, 0, "v", 1, i));
	}
}

static void close__ends_well_with_changes_under_way(void **state)
{
	struct alone *a = *state;

	for (unsigned i = 0; i < 8; i++) {
		alone_start(a);
		put_many(a, PETAL_REGISTRY_INFLIGHT_MAX);
		petal_registry_close(a->registry);
		a->registry = NULL;
	}
}

/* On a busy machine the registry finds its disk at fault before all are asked for. */
static unsigned put_until_refused(struct alone *a, unsigned count)
{
	unsigned put = 0;
	int err = 0;

	while (put < count && err == 0) {
		err = petal_registry_cas(a->registry, "many", 0, "v", 1, put);
		put += err == 0;
	}
	assert_true(put > 0);
	if (err != 0)
		assert_outcome(err, -PETAL_EDISK);
	return put;
}

static void disk_error__stops_the_voter_and_says_so(void **state)
{
	struct alone *a = *state;
	struct petal_registry_event event;
	unsigned applied = 0;
	bool failed = false;
	unsigned put;

	alone_start(a);
	put_and_wait(a, "k");
	disk_fail(true);
	put = put_until_refused(a, PETAL_REGISTRY_INFLIGHT_MAX);
	while (!failed || applied < put) {
		event = event_next(a->registry);
		if (event.type == PETAL_REGISTRY_APPLIED) {
			assert_outcome(event.status, -PETAL_EUNKNOWN);
			applied++;
		} else if (event.type == PETAL_REGISTRY_FAILED) {
			assert_outcome(event.status, -PETAL_EDISK);
			failed = true;
		}
	}
	assert_outcome(petal_registry_cas(a->registry, "k", 1, "w", 1, 8),
		       -PETAL_EDISK);
	while (petal_registry_leader(a->registry) != 0)
		event_await(a->registry, PETAL_REGISTRY_LEADER);
	assert_ok(petal_registry_get(a->registry, "k", NULL, 0, NULL, NULL));

	/* What was acknowledged is there when the disk is. */
	petal_registry_close(a->registry);
	disk_fail(false);
	alone_start(a);
	assert_ok(petal_registry_get(a->registry, "k", NULL, 0, NULL, NULL));
}

static uint64_t revision_of(struct petal_registry *registry)
{
	struct petal_registry_status status;

	petal_registry_status(registry, &status);
	return status.revision;
}

/* The log is applied again, also from a snapshot. That must neither undo nor repeat a change. */
static void disk_error__ends_when_the_disk_works_again(void **state)
{
	struct alone *a = *state;

	alone_start(a);
	for (unsigned changes = 3; changes <= 300; changes *= 100) {
		uint64_t revision;

		/* Applied to later keys, the first of these would succeed again. */
		assert_ok(
			petal_registry_cas(a->registry, "gone", 0, "v", 1, 1));
		revision =
			event_await(a->registry, PETAL_REGISTRY_APPLIED).version;
		assert_ok(petal_registry_cas(a->registry, "gone", revision, "",
					     0, 1));
		assert_ok(
			event_await(a->registry, PETAL_REGISTRY_APPLIED).status);
		for (unsigned i = 0; i < changes; i++)
			put_and_wait(a, "k");
		revision = revision_of(a->registry);
		disk_fail(true);
		put_until_refused(a, 1);
		event_await(a->registry, PETAL_REGISTRY_FAILED);
		event_await(a->registry, PETAL_REGISTRY_APPLIED);
		disk_fail(false);
		event_await(a->registry, PETAL_REGISTRY_RESUMED);
		while (petal_registry_leader(a->registry) == 0)
			assert_int_equal(revision_of(a->registry), revision);
		put_and_wait(a, "k");
		assert_int_equal(revision_of(a->registry), revision + 1);
	}
}

static void open__says_that_anything_may_have_changed(void **state)
{
	struct alone *a = *state;

	assert_ok(petal_registry_open(&a->options, &a->registry));
	assert_string_equal(
		event_await(a->registry, PETAL_REGISTRY_CHANGED).key, "");
}

static void each__visits_a_prefix_in_order(void **state)
{
	struct alone *a = *state;
	char text[256] = "";

	alone_start(a);
	put_and_wait(a, "ring/2");
	put_and_wait(a, "rink");
	put_and_wait(a, "ring/10");
	put_and_wait(a, "node/1");
	assert_ok(petal_registry_each(a->registry, "ring/", collect, text));
	assert_string_equal(text, "ring/10 ring/2 ");
	put_and_wait(a, "ring/9");
	text[0] = '\0';
	assert_int_equal(petal_registry_each(a->registry, "", collect, text),
			 9);
	assert_string_equal(text, "node/1 ring/10 ring/2 ring/9 ");
}

static void get__says_what_is_missing_or_too_small(void **state)
{
	struct alone *a = *state;
	uint32_t length = 7;
	char value[8];

	alone_start(a);
	assert_outcome(petal_registry_get(a->registry, "k", value, 8, &length,
					  NULL),
		       -ENOENT);
	assert_int_equal(length, 7);
	put_and_wait(a, "k");
	assert_outcome(petal_registry_get(a->registry, "k", value, 0, NULL,
					  NULL),
		       -EMSGSIZE);
	assert_ok(petal_registry_get(a->registry, "k", NULL, 0, &length, NULL));
	assert_int_equal(length, 1);
}

static void fd__is_readable_while_and_only_while_events_wait(void **state)
{
	struct alone *a = *state;
	struct petal_registry_event event;
	struct pollfd fd;

	alone_start(a);
	fd = (struct pollfd){ .fd = petal_registry_fd(a->registry),
			      .events = POLLIN };
	assert_ok(petal_registry_cas(a->registry, "k", 0, "v", 1, 5));
	while (petal_registry_get(a->registry, "k", NULL, 0, NULL, NULL) != 0)
		assert_int_equal(poll(&fd, 1, 60000), 1);
	/* One at a time: an answer and a change at least. */
	event_await(a->registry, PETAL_REGISTRY_APPLIED);
	assert_int_equal(poll(&fd, 1, 0), 1);
	while (petal_registry_poll(a->registry, &event, 1) == 1)
		assert_int_equal(poll(&fd, 1, 0), 1);
	assert_int_equal(poll(&fd, 1, 0), 0);
}

static void open__refuses_options_that_contradict_themselves(void **state)
{
	struct alone *a = *state;
	struct petal_registry_options good = a->options, bad = good;
	struct petal_registry_member voters[8] = { 0 };
	struct petal_registry *none = NULL;

	for (unsigned i = 0; i < 8; i++) {
		voters[i].node = i + 1;
		snprintf(voters[i].address, 64, "127.0.0.1:%u", 21000 + i);
	}
	bad.node = 99;
	assert_outcome(petal_registry_open(&bad, &none), -EINVAL);
	bad = good;
	bad.member_count = 0;
	assert_outcome(petal_registry_open(&bad, &none), -EINVAL);
	bad.members = voters;
	bad.node = 1;
	bad.member_count = 8;
	assert_outcome(petal_registry_open(&bad, &none), -EINVAL);
	bad.member_count = 2;
	voters[1].node = 1;
	assert_outcome(petal_registry_open(&bad, &none), -EINVAL);
	voters[1].node = 2;
	strcpy(voters[1].address, voters[0].address);
	assert_outcome(petal_registry_open(&bad, &none), -EINVAL);
	for (unsigned i = 0; i < 9; i++) {
		static const char *const addresses[] = {
			"",
			"127.0.0.1",
			"127.0.0.1:0",
			"1.2.3.4:x",
			"1.2.3.4:65536",
			"::1:7000",
			"local host:1",
			"[127.0.0.1]:1",
			"1.2.3.4:-1",
		};

		strcpy(voters[1].address, addresses[i]);
		assert_outcome(petal_registry_open(&bad, &none), -EINVAL);
	}
	bad = good;
	bad.heartbeat_ms = bad.election_ms = 50;
	assert_outcome(petal_registry_open(&bad, &none), -EINVAL);
	assert_null(none);
	assert_int_equal(access(a->dir, F_OK), -1);
}

static void open__names_what_is_wrong_with_the_directory(void **state)
{
	struct alone *a = *state;
	struct petal_registry_options options = a->options;
	struct petal_registry *none = NULL;
	struct stat st;
	char path[300];
	int fd;

	options.must_exist = true;
	assert_outcome(petal_registry_open(&options, &none), -ENOENT);
	options.must_exist = false;
	options.dir = "/nowhere/at/all";
	assert_outcome(petal_registry_open(&options, &none), -ENOENT);
	snprintf(path, sizeof(path), "%s/file", a->cluster->dir);
	fd = open(path, O_CREAT | O_WRONLY, 0600);
	assert_true(fd >= 0);
	close(fd);
	options.dir = path;
	assert_outcome(petal_registry_open(&options, &none), -ENOTDIR);
	options.dir = "/proc/self";
	assert_true(petal_registry_open(&options, &none) < 0);
	assert_null(none);

	alone_start(a);
	assert_ok(stat(a->dir, &st));
	assert_int_equal(st.st_mode & 0777, 0700);
	assert_outcome(petal_registry_open(&a->options, &none), -EBUSY);
}

static void open__names_a_port_that_is_taken(void **state)
{
	struct alone *a = *state;
	struct petal_registry *none = NULL;
	struct petal_registry_options options = a->options;
	char path[300];

	alone_start(a);
	snprintf(path, sizeof(path), "%s/second", a->cluster->dir);
	options.dir = path;
	assert_outcome(petal_registry_open(&options, &none), -EADDRINUSE);
	assert_null(none);
	/* And what it left behind is no obstacle. */
	petal_registry_close(a->registry);
	a->registry = NULL;
	assert_ok(petal_registry_open(&options, &a->registry));
}

static void file_write(const char *dir, const char *name, const char *text)
{
	char path[300];
	FILE *file;

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	file = fopen(path, "w");
	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_ok(fclose(file));
}

static void open__refuses_a_directory_of_somebody_else_or_damaged(void **state)
{
	struct alone *a = *state;
	struct petal_registry *none = NULL;
	char log[300], gone[300];

	alone_start(a);
	put_and_wait(a, "k");
	petal_registry_close(a->registry);
	a->registry = NULL;

	a->options.cluster[0] ^= 1;
	assert_outcome(petal_registry_open(&a->options, &none), -EINVAL);
	a->options.cluster[0] ^= 1;

	snprintf(log, sizeof(log), "%s/log", a->dir);
	snprintf(gone, sizeof(gone), "%s/gone", a->dir);
	assert_ok(rename(log, gone));
	assert_outcome(petal_registry_open(&a->options, &none),
		       -PETAL_EDATALOSS);
	assert_ok(mkdir(log, 0700));
	assert_outcome(petal_registry_open(&a->options, &none),
		       -PETAL_EDATALOSS);
	petal_test_tmpdir_remove(strdup(log));
	assert_ok(rename(gone, log));

	file_write(a->dir, "identity",
		   "petalith registry 2\nwhat comes next\n");
	assert_outcome(petal_registry_open(&a->options, &none),
		       -PETAL_EVERSION);
	file_write(a->dir, "identity", "something else, of some length\n");
	assert_outcome(petal_registry_open(&a->options, &none),
		       -PETAL_ECORRUPT);
	snprintf(gone, sizeof(gone), "%s/identity", a->dir);
	assert_ok(unlink(gone));
	assert_outcome(petal_registry_open(&a->options, &none),
		       -PETAL_ECORRUPT);
	assert_null(none);
}

/* Change one byte of each file of the log that begins with @prefix. */
static unsigned log_damage(struct alone *a, const char *prefix, long at)
{
	char path[600], log[300];
	struct dirent *entry;
	unsigned damaged = 0;
	DIR *dir;

	snprintf(log, sizeof(log), "%s/log", a->dir);
	dir = opendir(log);
	assert_non_null(dir);
	while ((entry = readdir(dir)) != NULL) {
		FILE *file;
		int byte;

		if (strncmp(entry->d_name, prefix, strlen(prefix)) != 0)
			continue;
		snprintf(path, sizeof(path), "%s/%s", log, entry->d_name);
		file = fopen(path, "r+");
		assert_non_null(file);
		assert_ok(fseek(file, at, SEEK_SET));
		byte = fgetc(file);
		assert_ok(fseek(file, at, SEEK_SET));
		assert_int_equal(fputc(byte ^ 1, file), byte ^ 1);
		assert_ok(fclose(file));
		damaged++;
	}
	closedir(dir);
	return damaged;
}

static void open__refuses_a_damaged_log_instead_of_forgetting(void **state)
{
	struct alone *a = *state;

	alone_start(a);
	put_and_wait(a, "k");
	petal_registry_close(a->registry);
	a->registry = NULL;
	/* In the first entry of the segment that has the change. */
	assert_int_equal(log_damage(a, "0000000000000002-", 40), 1);
	assert_outcome(petal_registry_open(&a->options, &a->registry),
		       -PETAL_ECORRUPT);
	assert_null(a->registry);
	/* Refused is not changed: with the byte as it was, all is there. */
	assert_int_equal(log_damage(a, "0000000000000002-", 40), 1);
	alone_start(a);
	assert_ok(petal_registry_get(a->registry, "k", NULL, 0, NULL, NULL));
}

#define OPEN_BYTES 8192 /* of an open file: more than the changes below need */

/* Leaves an open file with three changes, as a kill does. Returns a descriptor of it. */
static int open_file_make(struct alone *a)
{
	char closed[600], path[600], value[1500];
	glob_t found;
	int fd;

	alone_start(a);
	for (char key[] = "a"; key[0] <= 'c'; key[0]++) {
		memset(value, toupper(key[0]), sizeof(value));
		assert_ok(petal_registry_cas(a->registry, key, 0, value,
					     sizeof(value), 0));
		assert_ok(
			event_await(a->registry, PETAL_REGISTRY_APPLIED).status);
	}
	petal_registry_close(a->registry);
	a->registry = NULL;
	snprintf(closed, sizeof(closed), "%s/log/0000000000000002-*", a->dir);
	snprintf(path, sizeof(path), "%s/log/open-1", a->dir);
	assert_ok(glob(closed, 0, NULL, &found));
	assert_ok(rename(found.gl_pathv[0], path));
	globfree(&found);
	fd = open(path, O_RDWR | O_CLOEXEC);
	assert_ok(ftruncate(fd, OPEN_BYTES));
	return fd;
}

/* Returns the first sector that has only bytes of one value. */
static off_t sector_of(int fd, char letter)
{
	char sector[512], wanted[512];

	memset(wanted, letter, sizeof(wanted));
	for (off_t at = 0;; at += 512) {
		assert_int_equal(pread(fd, sector, 512, at), 512);
		if (memcmp(sector, wanted, 512) == 0)
			return at;
	}
}

static void assert_refused_with(struct alone *a, int fd, off_t at,
				const void *bytes, size_t length)
{
	char before[512];

	assert_int_equal(pread(fd, before, length, at), length);
	assert_int_equal(pwrite(fd, bytes, length, at), length);
	assert_outcome(petal_registry_open(&a->options, &a->registry),
		       -PETAL_ECORRUPT);
	assert_int_equal(pwrite(fd, before, length, at), length);
}

/* C-Raft would cut the file there, and say nothing. */
static void open__refuses_a_damaged_open_file(void **state)
{
	static const char zeros[512];
	struct alone *a = *state;
	int fd = open_file_make(a);
	off_t last = sector_of(fd, 'C');

	/* Checksums, counts, heads and data. */
	for (off_t at = 8; at <= last; at += at < 128 ? 8 : 200) {
		char byte;

		assert_int_equal(pread(fd, &byte, 1, at), 1);
		byte ^= 1;
		assert_refused_with(a, fd, at, &byte, 1);
	}
	assert_refused_with(a, fd, last, "c", 1);
	assert_refused_with(a, fd, sector_of(fd, 'B'), zeros, sizeof(zeros));
	close(fd);
	alone_start(a);
	assert_ok(petal_registry_get(a->registry, "c", NULL, 0, NULL, NULL));
}

static void open__drops_an_unfinished_write(void **state)
{
	static const char zeros[512];
	struct alone *a = *state;
	int fd = open_file_make(a);

	assert_int_equal(pwrite(fd, zeros, 512, sector_of(fd, 'C')), 512);
	close(fd);
	alone_start(a);
	assert_ok(petal_registry_get(a->registry, "b", NULL, 0, NULL, NULL));
	assert_outcome(petal_registry_get(a->registry, "c", NULL, 0, NULL,
					  NULL),
		       -ENOENT);
}

/* Runs an election with a second voter, and stops both. */
static void elect(struct alone *a)
{
	struct petal_registry_options options;
	struct petal_registry *other;
	char dir[256];

	options_fill(a->cluster, 1, dir, sizeof(dir), &options);
	assert_ok(petal_registry_open(&options, &other));
	alone_start(a);
	petal_registry_close(a->registry);
	a->registry = NULL;
	petal_registry_close(other);
}

static void assert_flip_refused(struct alone *a, const char *name, long at)
{
	assert_true(log_damage(a, name, at) > 0);
	assert_outcome(petal_registry_open(&a->options, &a->registry),
		       -PETAL_ECORRUPT);
	log_damage(a, name, at);
}

static void open__refuses_a_damaged_term_or_vote(void **state)
{
	struct alone *a = *state;
	char copy[300], aside[300];

	petal_test_tmpdir_remove(a->cluster->dir);
	free(a->cluster);
	a->cluster = cluster_new(2);
	options_fill(a->cluster, 0, a->dir, sizeof(a->dir), &a->options);
	elect(a);
	for (long at = 16; at < 32; at++)
		assert_flip_refused(a, "metadata", at);

	/* The copy is missing after an upgrade, and behind after a power cut or a downgrade. */
	snprintf(copy, sizeof(copy), "%s/log/vote", a->dir);
	snprintf(aside, sizeof(aside), "%s/aside", a->dir);
	assert_ok(rename(copy, aside));
	elect(a);
	assert_ok(rename(aside, copy));
	elect(a);
	assert_int_equal(log_damage(a, "vote", 33), 1);
	elect(a);
	assert_flip_refused(a, "metadata", 24);
}

static void open__refuses_a_log_without_its_vote(void **state)
{
	struct alone *a = *state;
	char path[600];

	close(open_file_make(a));
	for (unsigned i = 1; i <= 2; i++) {
		snprintf(path, sizeof(path), "%s/log/metadata%u", a->dir, i);
		unlink(path);
	}
	assert_outcome(petal_registry_open(&a->options, &a->registry),
		       -PETAL_EDATALOSS);
}

/* C-Raft would read both files, and apply the second one's entries under wrong indexes. */
static void open__refuses_two_files_for_the_same_entries(void **state)
{
	struct alone *a = *state;
	char from[600], to[600];

	alone_start(a);
	put_and_wait(a, "k");
	petal_registry_close(a->registry);
	a->registry = NULL;
	snprintf(from, sizeof(from), "%s/log/%016d-%016d", a->dir, 1, 1);
	snprintf(to, sizeof(to), "%s/log/%016d-%016d", a->dir, 2, 2);
	assert_ok(link(from, to));
	assert_outcome(petal_registry_open(&a->options, &a->registry),
		       -PETAL_ECORRUPT);
	assert_null(a->registry);
	assert_ok(unlink(to));
	alone_start(a);
	assert_ok(petal_registry_get(a->registry, "k", NULL, 0, NULL, NULL));
}

/*
 * Leaves the files as a truncation does before it removes the old file: a second file has the
 * first entry of the old one. @flip changes the last byte of this entry.
 */
static void leave_truncated_copy(struct alone *a, uint8_t flip, char to[600])
{
	enum { LENGTH_AT = 36, DATA_AT = 40 };
	uint8_t bytes[8192];
	uint32_t length;
	glob_t found;
	int fd;

	snprintf(to, 600, "%s/log/%016d-*", a->dir, 2);
	assert_ok(glob(to, 0, NULL, &found));
	fd = open(found.gl_pathv[0], O_RDONLY | O_CLOEXEC);
	globfree(&found);
	assert_true(read(fd, bytes, sizeof(bytes)) > DATA_AT);
	close(fd);
	memcpy(&length, bytes + LENGTH_AT, sizeof(length));
	length = DATA_AT + le32toh(length);
	bytes[length - 1] ^= flip;
	snprintf(to, 600, "%s/log/%016d-%016d", a->dir, 2, 2);
	fd = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	assert_int_equal(write(fd, bytes, length), length);
	close(fd);
}

static void open__takes_back_a_truncation_that_was_killed(void **state)
{
	struct alone *a = *state;
	char copy[600];

	alone_start(a);
	put_and_wait(a, "k");
	put_and_wait(a, "l");
	petal_registry_close(a->registry);
	a->registry = NULL;
	/* A file with another entry is no copy, so nothing is removed. */
	leave_truncated_copy(a, 1, copy);
	assert_outcome(petal_registry_open(&a->options, &a->registry),
		       -PETAL_ECORRUPT);
	assert_ok(unlink(copy));
	leave_truncated_copy(a, 0, copy);
	alone_start(a);
	assert_ok(petal_registry_get(a->registry, "l", NULL, 0, NULL, NULL));
	assert_int_equal(access(copy, F_OK), -1);
}

/* No truncation has announced this gap. */
static void open__refuses_a_gap_instead_of_forgetting(void **state)
{
	struct alone *a = *state;
	char path[600];
	glob_t found;

	for (unsigned i = 0; i < 3; i++) {
		alone_start(a);
		put_and_wait(a, i < 2 ? "k" : "last");
		petal_registry_close(a->registry);
		a->registry = NULL;
	}
	snprintf(path, sizeof(path), "%s/log/0*", a->dir);
	assert_ok(glob(path, 0, NULL, &found));
	assert_true(found.gl_pathc >= 4);
	snprintf(path, sizeof(path), "%s/aside", a->cluster->dir);
	for (size_t i = 0; i < found.gl_pathc - 1; i++) {
		assert_ok(rename(found.gl_pathv[i], path));
		assert_outcome(petal_registry_open(&a->options, &a->registry),
			       -PETAL_ECORRUPT);
		assert_ok(rename(path, found.gl_pathv[i]));
	}
	globfree(&found);
	alone_start(a);
	put_and_wait(a, "k");
	assert_ok(petal_registry_get(a->registry, "last", NULL, 0, NULL, NULL));
}

/* Gives the closed files in a folder a name in another one, by rename() or link(). */
static void name_closed(struct alone *a, const char *from, const char *to,
			int (*name)(const char *, const char *))
{
	char path[600];
	glob_t found;

	snprintf(path, sizeof(path), "%s/%s", a->dir, to);
	assert_true(mkdir(path, 0700) == 0 || errno == EEXIST);
	snprintf(path, sizeof(path), "%s/%s/0*", a->dir, from);
	assert_ok(glob(path, 0, NULL, &found));
	for (size_t i = 0; i < found.gl_pathc; i++) {
		snprintf(path, sizeof(path), "%s/%s%s", a->dir, to,
			 strrchr(found.gl_pathv[i], '/'));
		assert_ok(name(found.gl_pathv[i], path));
	}
	globfree(&found);
}

static void alone_stop(struct alone *a)
{
	petal_registry_close(a->registry);
	a->registry = NULL;
}

static bool has_snapshot(const struct alone *a)
{
	char path[600];
	glob_t found;

	snprintf(path, sizeof(path), "%s/log/snapshot-*[0-9]", a->dir);
	if (glob(path, 0, NULL, &found) != 0)
		return false;
	globfree(&found);
	return true;
}

/* Leaves the files of a member that was killed just after it wrote its leader's snapshot. */
static void leave_log_behind_snapshot(struct alone *a)
{
	alone_start(a);
	put_and_wait(a, "before");
	alone_stop(a);
	name_closed(a, "log", "old", link);
	alone_start(a);
	while (!has_snapshot(a))
		put_and_wait(a, "k");
	alone_stop(a);
	name_closed(a, "log", "new", rename);
	name_closed(a, "old", "log", rename);
}

static void open__takes_a_snapshot_beside_older_and_unused_files(void **state)
{
	struct alone *a = *state;
	char path[600];
	int fd;

	leave_log_behind_snapshot(a);
	snprintf(path, sizeof(path), "%s/log/open-1", a->dir);
	fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	assert_ok(ftruncate(fd, OPEN_BYTES));
	close(fd);
	alone_start(a);
	assert_ok(petal_registry_get(a->registry, "k", NULL, 0, NULL, NULL));
}

/* The log is longer than the snapshot, but comes from an earlier leader. */
static void open__drops_a_log_that_a_snapshot_contradicts(void **state)
{
	struct alone *a = *state;
	char path[600];
	glob_t found;

	alone_start(a);
	while (!has_snapshot(a))
		put_and_wait(a, "k");
	put_and_wait(a, "uncommitted");
	alone_stop(a);
	snprintf(path, sizeof(path), "%s/log/snapshot-*", a->dir);
	assert_ok(glob(path, 0, NULL, &found));
	for (size_t i = 0; i < found.gl_pathc; i++) {
		snprintf(path, sizeof(path), "%s", found.gl_pathv[i]);
		strrchr(path, '/')[strlen("/snapshot-")] = '9';
		assert_ok(rename(found.gl_pathv[i], path));
	}
	globfree(&found);
	alone_start(a);
	put_and_wait(a, "after");
	assert_ok(petal_registry_get(a->registry, "k", NULL, 0, NULL, NULL));
	assert_outcome(petal_registry_get(a->registry, "uncommitted", NULL, 0,
					  NULL, NULL),
		       -ENOENT);
}

/* C-Raft would number the entries of the open file from the end of the older files. */
static void open__keeps_the_entries_after_such_a_snapshot(void **state)
{
	struct alone *a = *state;
	char path[600];
	glob_t found;

	leave_log_behind_snapshot(a);
	alone_start(a);
	put_and_wait(a, "after");
	alone_stop(a);
	/* A second kill leaves the last file open. */
	snprintf(path, sizeof(path), "%s/log/0*", a->dir);
	assert_ok(glob(path, 0, NULL, &found));
	snprintf(path, sizeof(path), "%s/log/open-1", a->dir);
	assert_ok(rename(found.gl_pathv[found.gl_pathc - 1], path));
	globfree(&found);
	assert_ok(truncate(path, OPEN_BYTES));
	alone_start(a);
	assert_ok(
		petal_registry_get(a->registry, "after", NULL, 0, NULL, NULL));
}

static void leave_word(void *path)
{
	close(open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
}

/* The next process that has the directory finds it. */
static void last_word__is_that_of_a_killed_process(void **state)
{
	struct alone *a = *state;
	char path[PATH_MAX];
	int pid, status;

	snprintf(path, sizeof(path), "%s/word", a->cluster->dir);
	pid = fork();
	if (pid == 0) {
		if (petal_registry_open(&a->options, &a->registry) < 0)
			_exit(1);
		petal_registry_last_word(a->registry, leave_word, path);
		kill(getpid(), SIGKILL);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFSIGNALED(status));
	alone_start(a);
	assert_int_equal(access(path, F_OK), 0);
	/* A process that ends by itself has said all before. */
	petal_registry_last_word(a->registry, leave_word, path);
	unlink(path);
	petal_registry_close(a->registry);
	a->registry = NULL;
	assert_int_equal(access(path, F_OK), -1);
}

static void *adapter, *beside_adapter;

static void leave_word_without_adapter(void *path)
{
	if (msync(adapter, 1, MS_ASYNC) < 0 &&
	    msync(beside_adapter, 1, MS_ASYNC) == 0)
		leave_word(path);
}

static void *map_file(const char *path)
{
	int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	void *at = mmap(NULL, 1, PROT_READ, MAP_SHARED, fd, 0);

	if (at == MAP_FAILED)
		_exit(1);
	close(fd);
	return at;
}

/* A mapping keeps the queue pairs of a killed process alive. Plain files stand in for devices. */
static void last_word__follows_the_end_of_rdma_mappings(void **state)
{
	struct alone *a = *state;
	char path[PATH_MAX];
	int pid, status;

	snprintf(path, sizeof(path), "%s/word", a->cluster->dir);
	pid = fork();
	if (pid == 0) {
		if (unshare(CLONE_NEWNS) < 0 ||
		    mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0 ||
		    mount("tmpfs", "/dev", "tmpfs", 0, NULL) < 0)
			_exit(77);
		mkdir("/dev/infiniband", 0700);
		adapter = map_file("/dev/infiniband/uverbs0");
		beside_adapter = map_file("/dev/infiniband-not");
		if (petal_registry_open(&a->options, &a->registry) < 0)
			_exit(1);
		petal_registry_last_word(a->registry,
					 leave_word_without_adapter, path);
		kill(getpid(), SIGKILL);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	if (WIFEXITED(status) && WEXITSTATUS(status) == 77) {
		print_message("this user cannot make a mount namespace\n");
		skip();
	}
	assert_true(WIFSIGNALED(status));
	alone_start(a);
	assert_int_equal(access(path, F_OK), 0);
}

#define ALONE(name) \
	cmocka_unit_test_setup_teardown(name, setup_alone, teardown_alone)

int main(void)
{
	struct CMUnitTest tests[] = {
		ALONE(open__refuses_options_that_contradict_themselves),
		ALONE(open__names_what_is_wrong_with_the_directory),
		ALONE(open__names_a_port_that_is_taken),
		ALONE(open__refuses_a_directory_of_somebody_else_or_damaged),
		ALONE(open__refuses_a_damaged_log_instead_of_forgetting),
		ALONE(open__refuses_a_damaged_open_file),
		ALONE(open__drops_an_unfinished_write),
		ALONE(open__refuses_a_damaged_term_or_vote),
		ALONE(open__refuses_a_log_without_its_vote),
		ALONE(open__refuses_two_files_for_the_same_entries),
		ALONE(open__takes_back_a_truncation_that_was_killed),
		ALONE(open__refuses_a_gap_instead_of_forgetting),
		ALONE(open__takes_a_snapshot_beside_older_and_unused_files),
		ALONE(open__keeps_the_entries_after_such_a_snapshot),
		ALONE(open__drops_a_log_that_a_snapshot_contradicts),
		ALONE(get__says_what_is_missing_or_too_small),
		ALONE(close__ends_well_with_changes_under_way),
		ALONE(disk_error__stops_the_voter_and_says_so),
		ALONE(disk_error__ends_when_the_disk_works_again),
		ALONE(open__says_that_anything_may_have_changed),
		ALONE(each__visits_a_prefix_in_order),
		ALONE(fd__is_readable_while_and_only_while_events_wait),
		ALONE(cas__more_than_the_bound_are_refused_and_none_is_lost),
		ALONE(changed__is_one_event_per_key_and_one_for_all_at_the_bound),
		ALONE(standby__has_all_and_decides_nothing),
		ALONE(last_word__is_that_of_a_killed_process),
		ALONE(last_word__follows_the_end_of_rdma_mappings),
	};

	signal(SIGPIPE, SIG_IGN);
	/* As petald does: disk_fail() may meet a thread that takes signals. */
	signal(SIGXFSZ, SIG_IGN);
	petal_test_split(tests, 6);
	return cmocka_run_group_tests_name("registry_alone", tests, NULL, NULL);
}
