/* SPDX-License-Identifier: Apache-2.0 */
/* A member whose loop the test runs, and which has only the disk of C-Raft. */
#ifndef PETAL_TESTS_UNIT_FABRIC_REGISTRY_DISK_H
#define PETAL_TESTS_UNIT_FABRIC_REGISTRY_DISK_H

#include "tests/check.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/registry/craft.h"
#include "fabric/registry/private.h"

#define ENTRY_BYTES 600u
#define WRITES_MAX 16u /* in flight */
#define DIR_BYTES 256u

static char watched[DIR_BYTES]; /* the member's directory */

/* The test defines this. From now on, the entries up to @index must survive a kill. */
static void confirm(raft_index index);

struct member {
	struct petal_registry *registry;
	raft_index last;
	unsigned waits;
	struct raft_io_snapshot_put put;
	struct raft_snapshot snapshot;
	struct raft_buffer keys;
};

/* An entry has its index in each byte. */
static inline void load(struct member *m)
{
	struct raft_io *io = &m->registry->io;
	struct raft_snapshot *snapshot;
	struct raft_entry *entries;
	raft_index first;
	raft_term term;
	raft_id vote;
	size_t count;

	if (io->load(io, &term, &vote, &snapshot, &first, &entries, &count))
		fail_msg("C-Raft refuses %s: %s", watched, io->errmsg);
	for (size_t i = 0; i < count; i++) {
		if (entries[i].type == RAFT_COMMAND)
			assert_int_equal(*(uint8_t *)entries[i].buf.base,
					 (uint8_t)(first + i));
		raft_free(entries[i].batch);
	}
	raft_free(entries);
	m->last = first + count - 1;
	if (snapshot == NULL)
		return;
	raft_configuration_close(&snapshot->configuration);
	raft_free(snapshot->bufs[0].base);
	raft_free(snapshot->bufs);
	raft_free(snapshot);
}

static inline void stop(struct member *m)
{
	registry_loop_close(m->registry);
	close(m->registry->dir_fd);
	free(m->registry);
}

static inline int start(struct member *m)
{
	static const struct petal_registry_member self = {
		.node = 1, .address = "127.0.0.1:1"
	};
	const struct petal_registry_options options = {
		.node = 1, .dir = watched, .members = &self, .member_count = 1
	};
	int err;

	*m = (struct member){ .registry = calloc(1, sizeof(*m->registry)) };
	m->registry->node = m->registry->generation = 1;
	m->registry->event_fd = -1;
	pthread_mutex_init(&m->registry->lock, NULL);
	assert_ok(registry_store_open(m->registry, &options));
	assert_ok(registry_loop_open(m->registry, &options));
	err = registry_raft_begin(m->registry, &options);
	if (err == 0)
		load(m);
	else
		stop(m);
	return err;
}

static inline void run_loop(struct member *m, uv_run_mode mode)
{
	uv_prepare_t *watch = &m->registry->prepare;
	uv_prepare_cb cb = watch->prepare_cb;

	/* It would close a C-Raft that was not started. */
	uv_prepare_stop(watch);
	uv_run(&m->registry->loop, mode);
	uv_prepare_start(watch, cb);
	assert_ok(m->registry->failed);
}

static inline void await(struct member *m)
{
	while (m->waits > 0)
		run_loop(m, UV_RUN_ONCE);
}

static inline void appended(struct raft_io_append *request, int status)
{
	assert_ok(status);
	((struct member *)request->data)->waits--;
}

/* Each entry is a batch. C-Raft joins the batches that wait into one write. */
static inline void begin_append(struct member *m, raft_term term)
{
	static uint8_t bytes[WRITES_MAX][ENTRY_BYTES];
	static struct raft_io_append requests[WRITES_MAX];
	static struct raft_entry entries[WRITES_MAX];
	static unsigned begun;
	struct raft_io *io = &m->registry->io;
	unsigned i = begun++ % WRITES_MAX;

	memset(bytes[i], (int)++m->last, ENTRY_BYTES);
	entries[i] = (struct raft_entry){
		.term = term,
		.type = RAFT_COMMAND,
		.buf = { bytes[i], ENTRY_BYTES },
	};
	requests[i].data = m;
	m->waits++;
	assert_ok(io->append(io, &requests[i], &entries[i], 1, appended));
}

static inline void append(struct member *m, raft_term term, unsigned count)
{
	for (unsigned i = 0; i < count; i++)
		begin_append(m, term);
	await(m);
	confirm(m->last);
}

static inline void truncate_from(struct member *m, raft_index index)
{
	m->last = index - 1;
	confirm(m->last);
	assert_ok(m->registry->io.truncate(&m->registry->io, index));
}

static inline void was_put(struct raft_io_snapshot_put *request, int status)
{
	struct member *m = request->data;

	assert_ok(status);
	raft_configuration_close(&m->snapshot.configuration);
	m->waits--;
}

/* @trailing: 0: the snapshot is a leader's, and replaces the log */
static inline void begin_snapshot(struct member *m, raft_term term,
				  raft_index index, unsigned trailing,
				  struct raft_buffer keys)
{
	m->keys = keys;
	m->put.data = m;
	m->snapshot = (struct raft_snapshot){ .index = index,
					      .term = term,
					      .configuration_index = 1,
					      .bufs = &m->keys,
					      .n_bufs = 1 };
	if (trailing == 0) {
		confirm(m->last < index ? m->last : index);
		m->last = index;
	}
	raft_configuration_init(&m->snapshot.configuration);
	assert_ok(raft_configuration_add(&m->snapshot.configuration, 1,
					 "127.0.0.1:1", RAFT_VOTER));
	m->waits++;
	assert_ok(m->registry->io.snapshot_put(&m->registry->io, trailing,
					       &m->put, &m->snapshot, was_put));
}

static inline void put_snapshot(struct member *m, raft_term term,
				raft_index index, unsigned trailing)
{
	static char keys[8];

	begin_snapshot(m, term, index, trailing,
		       (struct raft_buffer){ keys, sizeof(keys) });
	await(m);
	confirm(m->last);
}

#endif
