/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_FABRIC_EPOCHS_H
#define PETAL_TESTS_UNIT_FABRIC_EPOCHS_H

/**
 * DOC: epochs - a node that opens the rings of its registry
 *
 * The node runs in the world of lone.h, and the other nodes are away. A node's
 * life ends as that of a process that is killed: it takes nothing back.
 */

#include "tests/check.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fabric/daemon/storage/promise_file.h"
#include "fabric/daemon/storage/trail.h"
#include "fabric/journal/private.h"
#include "fabric/protocol/primary/private.h"
#include "fabric/replica/epoch/check.h"
#include "fabric/replica/storage/disks.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/storage/keep.h"
#include "fabric/replica/loop/replica.h"
#include "fabric/replica/storage/restore.h"
#include "fabric/replica/epoch/rings.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"
#include "shm/clock.h"
#include "tests/unit/fabric/lone.h"

#define SELF 1u
#define RING 7u
#define RINGS LONE_RINGS
#define DATA_BYTES UINT64_C(65536)

struct fixture {
	struct lone lone;
	struct replica *d;
	char *dir;
	unsigned lives;
	bool is_alone; /* no keeper has its memory */
};

/* ---- a node ---- */

static inline void begin_life(struct fixture *f)
{
	const uint8_t cluster[16] = "cluster";
	struct petal_journal_options options = {
		.dir = f->dir,
		.bytes = PETAL_JOURNAL_BYTES_MIN,
		.node = SELF,
	};
	struct replica *d = lone_begin(&f->lone, SELF, f->dir);

	f->d = d;
	d->now_ns = petal_clock_now_ns();
	d->config.keep_memory_ns = f->is_alone ? 0 : PETAL_S(20);
	snprintf(d->inc, sizeof(d->inc), "%032x", ++f->lives);
	snprintf(d->disk, sizeof(d->disk), "%032x", 99);
	assert_ok(daemon_trail_connect(daemon_of(d), cluster));
	assert_ok(petal_journal_open(&options, &d->journal));
	assert_ok(replica_restore_logs(d));
	assert_ok(replica_keep_find(d));
	assert_ok(petal_promise_open(f->dir, &d->promise));
	replica_epochs_reconcile(d);
	replica_check_begin(d);
}

static inline void end_life(struct fixture *f)
{
	struct replica *d = f->d;

	petal_keep_close(&d->keep);
	petal_journal_close(d->journal);
	d->journal = NULL;
	replica_close(d);
	petal_promise_close(&d->promise);
}

static inline int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	f->dir = petal_test_tmpdir();
	begin_life(f);
	/* This node has lived before, but for the tests that say otherwise. */
	petal_promise_settle(&f->d->promise);
	*state = f;
	return 0;
}

static inline int teardown(void **state)
{
	struct fixture *f = *state;
	struct pollfd end = { .fd = dup(f->d->keep.pidfd), .events = POLLIN };

	end_life(f);
	petal_keep_end(f->dir);
	assert_int_equal(poll(&end, 1, 5000), 1);
	close(end.fd);
	petal_test_tmpdir_remove(f->dir);
	free(f);
	return 0;
}

/* The registry has a ring of nodes 1, 2 and 3, or another value of it. */
static inline struct petal_ring_config *
say_ring(struct fixture *f, uint64_t id, uint32_t epoch, uint32_t primary)
{
	struct petal_ring_config *config = f->lone.rings;

	while (config->id != 0 && config->id != id)
		config++;
	*config = (struct petal_ring_config){
		.id = id,
		.version = ++f->lone.revision,
		.epoch = epoch,
		.primary = primary,
		.recovering = epoch > 1,
		.level.least = PETAL_LEVEL_MEM2,
		.members = { SELF, 2, 3 },
		.incs = { "", "b", "c" },
		.disks = { "", "e", "f" },
		.data_bytes = DATA_BYTES,
	};
	snprintf(config->name, sizeof(config->name), "ring-%u", (unsigned)id);
	strcpy(config->incs[0], f->d->inc);
	strcpy(config->disks[0], f->d->disk);
	return config;
}

static inline void await_journal(struct replica *d)
{
	struct pollfd ready = { .fd = petal_journal_fd(d->journal),
				.events = POLLIN };
	struct petal_journal_done done;

	while (petal_journal_poll(d->journal, &done, 1) == 0)
		assert_int_equal(poll(&ready, 1, 5000), 1);
	replica_rings_journaled(d, &done);
}

/* The others say that they have it all. Nothing is sent: there is no wire. */
static inline void acknowledge(struct daemon_ring *ring)
{
	struct petal_primary *p = &ring->primary;
	struct petal_log_line line = { { p->accepted.pos, p->accepted.pos,
					 0 } };

	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++) {
		petal_log_line_write(&ring->log.acks[i], &line);
		assert_ok(petal_primary_acked(p, i));
		p->replication.members[i].waiting = true;
		p->replication.members[i].wrote_pos = p->accepted.pos;
	}
}

/* And so it is done: all but its journal was told. */
static inline void finish(struct daemon_ring *ring)
{
	struct petal_primary *p = &ring->primary;
	struct petal_record_cursor start;
	bool exact;

	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++)
		petal_primary_join(p, i, &p->accepted, true, true, true, &start,
				   &exact);
	acknowledge(ring);
	assert_ok(petal_primary_step(p, ring->daemon->now_ns));
	assert_int_equal(p->trim_pos, p->accepted.pos);
}

#endif
