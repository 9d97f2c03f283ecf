/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The folder of a registry, stored by C-Raft 0.15 of Debian 12, opens whole with
 * the C-Raft of this build: a snapshot and the log behind it, once as an end in
 * order left them, and once as kill -9 did.
 *
 *    registry ARCHIVE           opens both folders
 *    registry ARCHIVE record    makes the archive, with this build
 *
 * Its address is a fixed one, because the folder names it: run it by tests/apart.
 */
#include "tests/check.h"

#include <poll.h>

#include "fabric/registry/registry.h"
#include "shm/clock.h"

#define KEYS 50
#define CHANGES 400 /* more than one snapshot, and some entries behind it */

static const struct petal_registry_member member = {
	.node = 1,
	.address = "127.0.0.1:7399",
};

/* Shell commands, in the folder @dir. */
static void run(const char *dir, const char *commands)
{
	char *line;

	assert_true(asprintf(&line, "cd '%s' && %s", dir, commands) > 0);
	assert_int_equal(system(line), 0);
	free(line);
}

static struct petal_registry *open_in(const char *dir, const char *name)
{
	struct petal_registry_options options = {
		.node = 1,
		.members = &member,
		.member_count = 1,
		.cluster = "stored cluster",
		.key = "not so secret, only for a test",
	};
	struct petal_registry *registry;
	struct petal_registry_event event;
	struct pollfd fd = { .events = POLLIN };
	char *path;

	assert_true(asprintf(&path, "%s/%s", dir, name) > 0);
	options.dir = path;
	assert_ok(petal_registry_open(&options, &registry));
	free(path);
	fd.fd = petal_registry_fd(registry);
	while (petal_registry_leader(registry) == 0) {
		assert_int_equal(poll(&fd, 1, 60000), 1);
		petal_registry_poll(registry, &event, 1);
	}
	return registry;
}

/* Change @i sets key @i % KEYS to the number @i. */
static void change(struct petal_registry *registry, uint32_t i)
{
	struct pollfd fd = { .fd = petal_registry_fd(registry),
			     .events = POLLIN };
	struct petal_registry_event event = { 0 };
	uint64_t version = 0;
	char key[16];

	snprintf(key, sizeof(key), "key/%u", i % KEYS);
	(void)petal_registry_get(registry, key, NULL, 0, NULL, &version);
	assert_ok(petal_registry_cas(registry, key, version, &i, sizeof(i), i));
	while (event.type != PETAL_REGISTRY_APPLIED || event.cookie != i)
		if (petal_registry_poll(registry, &event, 1) == 0)
			assert_int_equal(poll(&fd, 1, 60000), 1);
	assert_ok(event.status);
}

static void assert_changes(struct petal_registry *registry, uint32_t count)
{
	for (uint32_t i = count - KEYS; i < count; i++) {
		uint32_t value = 0;
		char key[16];

		snprintf(key, sizeof(key), "key/%u", i % KEYS);
		assert_ok(petal_registry_get(registry, key, &value,
					     sizeof(value), NULL, NULL));
		assert_int_equal(value, i);
	}
}

static void record(const char *dir)
{
	struct petal_registry *registry = open_in(dir, "ended");

	for (uint32_t i = 0; i < CHANGES; i++)
		change(registry, i);
	/* Nothing is under way: this is what a kill would leave. */
	run(dir, "cp -r ended killed");
	petal_registry_close(registry);
	run(dir, "tar --owner=0 --group=0 -cJf archive ended killed");
	run(dir, "cat archive >\"$ARCHIVE\"");
}

static void stored__opens_whole_and_goes_on(void **state)
{
	static const char *const names[] = { "ended", "killed" };
	char *dir = petal_test_tmpdir();

	(void)state;
	run(dir, "tar --no-same-owner -xJf \"$ARCHIVE\"");
	for (unsigned i = 0; i < 2; i++) {
		struct petal_registry *registry = open_in(dir, names[i]);
		struct petal_registry_status status;

		petal_registry_status(registry, &status);
		assert_true(status.snapshots_restored > 0);
		assert_changes(registry, CHANGES);
		change(registry, CHANGES);
		petal_registry_close(registry);
		registry = open_in(dir, names[i]);
		assert_changes(registry, CHANGES + 1);
		petal_registry_close(registry);
	}
	petal_test_tmpdir_remove(dir);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(stored__opens_whole_and_goes_on),
	};

	if (argc < 2)
		return 2;

	setenv("ARCHIVE", argv[1], 1);
	if (argc > 2) {
		char *dir = petal_test_tmpdir();

		record(dir);
		petal_test_tmpdir_remove(dir);
		return 0;
	}
	return cmocka_run_group_tests_name("stored registry", tests, NULL,
					   NULL);
}
