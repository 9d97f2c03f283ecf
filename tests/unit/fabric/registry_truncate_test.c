/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers fabric/registry/truncate.c: C-Raft never truncates its log while it writes a
 * snapshot, or the other way round.
 */
#include "tests/check.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fabric/registry/craft.h"
#include "fabric/registry/private.h"

#define LAST_INDEX 10

static raft_io_snapshot_put_cb snapshot_done;
static struct raft_io_snapshot_put *snapshot_req;
static struct raft_buffer keys;
static const struct raft_snapshot content = { .bufs = &keys, .n_bufs = 1 };
static int snapshots_heard;
static raft_index applied;
static char *dir;

/* Is called instead of C-Raft's. */
raft_index raft_last_index(struct raft *raft)
{
	(void)raft;
	return LAST_INDEX;
}

raft_index raft_last_applied(struct raft *raft)
{
	(void)raft;
	return applied;
}

static int truncate_now(struct raft_io *io, raft_index index)
{
	(void)io;
	(void)index;
	return 0;
}

static int snapshot_begin(struct raft_io *io, unsigned trailing,
			  struct raft_io_snapshot_put *req,
			  const struct raft_snapshot *snapshot,
			  raft_io_snapshot_put_cb cb)
{
	(void)io;
	(void)snapshot;
	snapshot_done = cb;
	snapshot_req = req;
	return trailing == 0 ? RAFT_NOMEM : 0;
}

static void snapshot_heard(struct raft_io_snapshot_put *req, int status)
{
	assert_int_equal(status, 7);
	assert_ptr_equal(req->data, &snapshots_heard);
	snapshots_heard++;
}

/* Returns the entries "a" and "b" from one file, and "c" and "d" from the next one. */
static int load_two_files(struct raft_io *io, raft_term *term, raft_id *vote,
			  struct raft_snapshot **snapshot, raft_index *start,
			  struct raft_entry *entries[], size_t *count)
{
	(void)io;
	*term = *vote = *start = 1;
	*snapshot = NULL;
	*count = 4;
	*entries = raft_calloc(*count, sizeof(**entries));
	for (size_t i = 0; i < *count; i++) {
		struct raft_entry *entry = &(*entries)[i];

		entry->batch = i % 2 == 0 ? raft_malloc(2) : entry[-1].batch;
		entry->buf.base = (char *)entry->batch + i % 2;
		entry->buf.len = 1;
		memset(entry->buf.base, 'a' + (int)i, 1);
	}
	return 0;
}

static int setup(void **state)
{
	struct petal_registry *registry = calloc(1, sizeof(*registry));

	dir = petal_test_tmpdir();
	registry->dir_fd = open(dir, O_RDONLY | O_CLOEXEC);
	assert_ok(mkdirat(registry->dir_fd, "log", 0700));
	registry->generation = 1;
	registry->last_index = LAST_INDEX;
	registry->io.load = load_two_files;
	registry->io.truncate = truncate_now;
	registry->io.snapshot_put = snapshot_begin;
	registry_truncate_watch(registry);
	*state = registry;
	return 0;
}

static int teardown(void **state)
{
	close(((struct petal_registry *)*state)->dir_fd);
	petal_test_tmpdir_remove(dir);
	free(*state);
	return 0;
}

/* Two entries after @previous, of a leader that has committed up to 20. */
static struct raft_message entries_after(raft_index previous)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES };

	message.append_entries.prev_log_index = previous;
	message.append_entries.leader_commit = 20;
	message.append_entries.n_entries = 2;
	message.append_entries.entries =
		raft_calloc(2, sizeof(struct raft_entry));
	message.append_entries.entries[0].batch = raft_malloc(8);
	message.append_entries.entries[0].term = 3;
	message.append_entries.entries[1] = message.append_entries.entries[0];
	message.append_entries.entries[1].term = 4;
	return message;
}

static void entries_free(struct raft_message *message)
{
	raft_free(message->append_entries.entries[0].batch);
	raft_free(message->append_entries.entries);
}

static struct raft_message leaders_snapshot(void)
{
	struct raft_message message = { .type = RAFT_INSTALL_SNAPSHOT };

	raft_configuration_init(&message.install_snapshot.conf);
	message.install_snapshot.data.base = raft_malloc(8);
	return message;
}

static void begin_snapshot(struct petal_registry *registry,
			   struct raft_io_snapshot_put *req)
{
	req->data = &snapshots_heard;
	assert_int_equal(registry->io.snapshot_put(&registry->io, 64, req,
						   &content, snapshot_heard),
			 0);
}

static void snapshot__keeps_overlapping_entries_away(void **state)
{
	struct petal_registry *registry = *state;
	struct raft_io_snapshot_put req;
	struct raft_message message;

	begin_snapshot(registry, &req);
	message = entries_after(LAST_INDEX - 1);
	assert_true(registry_truncate_admits(registry, &message));
	assert_int_equal(message.append_entries.n_entries, 0);
	/* The rest of our log may be another leader's. */
	assert_int_equal(message.append_entries.leader_commit, LAST_INDEX - 1);

	message = entries_after(LAST_INDEX);
	assert_true(registry_truncate_admits(registry, &message));
	assert_int_equal(message.append_entries.n_entries, 2);
	assert_int_equal(message.append_entries.leader_commit, 20);
	entries_free(&message);

	snapshots_heard = 0;
	snapshot_done(snapshot_req, 7);
	assert_int_equal(snapshots_heard, 1);
	message = entries_after(LAST_INDEX - 1);
	assert_true(registry_truncate_admits(registry, &message));
	assert_int_equal(message.append_entries.n_entries, 2);
	entries_free(&message);
}

static void note_status(struct raft_io_snapshot_put *req, int status)
{
	*(int *)req->data = status;
}

static void snapshot__that_does_not_begin_holds_nothing_up(void **state)
{
	struct petal_registry *registry = *state;
	int status = 0;
	struct raft_io_snapshot_put req = { .data = &status };
	struct raft_message message = entries_after(1);

	assert_int_equal(registry->io.snapshot_put(&registry->io, 0, &req,
						   &content, note_status),
			 craft_survives_errors() ? RAFT_NOMEM : 0);
	assert_int_equal(registry->failed != 0, !craft_survives_errors());
	assert_int_equal(status, 0);
	registry_truncate_close(registry);
	assert_int_equal(status, craft_survives_errors() ? 0 : RAFT_CANCELED);
	assert_true(registry_truncate_admits(registry, &message));
	assert_int_equal(message.append_entries.n_entries, 2);
	entries_free(&message);
}

static void truncation__keeps_snapshots_away(void **state)
{
	struct petal_registry *registry = *state;
	struct raft_message message;

	/* It does so before each write, and forgets nothing. */
	if (craft_keeps_to_raft())
		skip();
	assert_false(registry_truncate_is_pending(registry));
	assert_int_equal(registry->io.truncate(&registry->io, 5), 0);
	assert_true(registry_truncate_is_pending(registry));
	message = leaders_snapshot();
	assert_false(registry_truncate_admits(registry, &message));
	registry->truncations_done = registry->truncations;
	message = leaders_snapshot();
	assert_true(registry_truncate_admits(registry, &message));
	raft_configuration_close(&message.install_snapshot.conf);
	raft_free(message.install_snapshot.data.base);
}

static void whole_log__loses_the_applied_entries(void **state)
{
	struct raft_message message = entries_after(0);
	const struct raft_append_entries *append = &message.append_entries;

	assert_true(registry_truncate_admits(*state, &message));
	assert_int_equal(append->n_entries, 2);

	applied = 1;
	assert_true(registry_truncate_admits(*state, &message));
	assert_int_equal(append->prev_log_index, 1);
	assert_int_equal(append->prev_log_term, 3);
	assert_int_equal(append->n_entries, 1);
	assert_int_equal(append->entries[0].term, 4);
	entries_free(&message);

	for (applied = 2; applied <= LAST_INDEX; applied++) {
		message = entries_after(0);
		assert_true(registry_truncate_admits(*state, &message));
		assert_int_equal(append->prev_log_index, 2);
		assert_int_equal(append->prev_log_term, 4);
		assert_int_equal(append->n_entries, 0);
	}
}

static void loaded_entries__can_be_freed_one_by_one(void **state)
{
	struct raft_io *io = &((struct petal_registry *)*state)->io;
	struct raft_snapshot *snapshot;
	struct raft_entry *entries;
	raft_index start;
	raft_term term;
	raft_id vote;
	size_t count;

	assert_int_equal(io->load(io, &term, &vote, &snapshot, &start, &entries,
				  &count),
			 0);
	assert_int_equal(count, 4);
	for (size_t i = 0; i < count; i++) {
		assert_ptr_equal(entries[i].batch, entries[i].buf.base);
		assert_int_equal(entries[i].buf.len, 1);
		assert_memory_equal(entries[i].buf.base, &"abcd"[i], 1);
		raft_free(entries[i].batch);
	}
	raft_free(entries);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	static const struct CMUnitTest tests[] = {
		TEST(snapshot__keeps_overlapping_entries_away),
		TEST(snapshot__that_does_not_begin_holds_nothing_up),
		TEST(truncation__keeps_snapshots_away),
		TEST(whole_log__loses_the_applied_entries),
		TEST(loaded_entries__can_be_freed_one_by_one),
	};

	return cmocka_run_group_tests_name("registry_truncate", tests, NULL,
					   NULL);
}
