/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A node keeps its log, in memory and on its disk, when a ring has got another size.
 * tests/unit/fabric/epochs.h says what is real here.
 */
#include "tests/unit/fabric/epochs.h"

#include <linux/capability.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#include "fabric/daemon/host/locks.h"
#include "fabric/replica/epoch/capacity.h"
#include "fabric/replica/core/slots.h"

#define LARGE (4 * DATA_BYTES)
#define FEW 5u
#define MANY 70u /* more than a ring of DATA_BYTES can have */

static struct daemon_ring *ring_of(struct fixture *f)
{
	struct daemon_ring *ring = replica_slots_by_id(f->d, RING);

	assert_non_null(ring);
	return ring;
}

static struct daemon_ring *learn(struct fixture *f, uint32_t epoch,
				 uint32_t primary, uint64_t bytes)
{
	say_ring(f, RING, epoch, primary)->data_bytes = bytes;
	replica_epochs_reconcile(f->d);
	return ring_of(f);
}

static void journal_all(struct fixture *f)
{
	struct daemon_ring *ring = ring_of(f);

	do {
		f->d->now_ns += PETAL_MS(2);
		replica_rings_step(f->d);
		if (ring->primary.replication.journal_busy)
			await_journal(f->d);
	} while (ring->primary.replication.disk_pos <
		 ring->primary.accepted.pos);
}

/* Adds records that no backup acknowledges, so all of them are kept. */
static void fill(struct fixture *f, unsigned count)
{
	struct petal_log *log = &ring_of(f)->log;
	struct petal_mpsc_claim claim = { 0 };

	for (unsigned i = 0; i < count; i++) {
		assert_ok(petal_mpsc_claim(&log->ring, 1000, &claim));
		claim.record->type = PETAL_RECORD_TYPE_PADDING;
		assert_ok(petal_mpsc_publish(&log->ring, &claim));
	}
	journal_all(f);
}

/* Returns the end of the log of the first epoch. */
static uint64_t begin_ring(struct fixture *f, uint64_t bytes, unsigned count)
{
	struct daemon_ring *ring = learn(f, 1, SELF, bytes);

	fill(f, count);
	return ring->primary.accepted.lsn;
}

static void cut_power(struct fixture *f)
{
	petal_keep_close(&f->d->keep);
	end_life(f);
	petal_keep_end(f->dir);
	begin_life(f);
	assert_false(f->d->resumed);
}

/* The log that speaks for this node has all records from the first one on. */
static void assert_speaks(struct fixture *f, uint64_t bytes, uint64_t end_lsn)
{
	const struct daemon_ring *speaker = replica_epochs_speaker(ring_of(f));
	struct petal_recovery left;

	assert_non_null(speaker);
	assert_int_equal(speaker->config.data_bytes, bytes);
	assert_ok(replica_epochs_leaves(speaker, &left));
	assert_int_equal(left.base.lsn, 0);
	assert_int_equal(left.end.lsn, end_lsn);
}

static void assert_disk_has_all(struct fixture *f, uint64_t from, uint64_t to)
{
	uint64_t lsn = begin_ring(f, from, FEW);

	assert_ok(replica_epochs_inherit(learn(f, 2, SELF, to)));
	fill(f, FEW);
	cut_power(f);
	assert_speaks(f, to, lsn + 1 + FEW);
}

static void disk__has_the_whole_log_after_a_growth(void **state)
{
	assert_disk_has_all(*state, DATA_BYTES, LARGE);
}

static void disk__has_the_whole_log_after_a_shrink(void **state)
{
	assert_disk_has_all(*state, LARGE, DATA_BYTES);
}

/* The new log begins where the old run ends, and still gets a run of its own. */
static void disk__has_no_run_of_two_sizes(void **state)
{
	struct fixture *f = *state;

	begin_ring(f, DATA_BYTES, 0);
	finish(ring_of(f));
	assert_int_equal(ring_of(f)->primary.trim_pos,
			 f->d->disks[0].runs.end.pos);
	assert_ok(replica_epochs_inherit(learn(f, 2, SELF, LARGE)));
	journal_all(f);
	assert_int_equal(f->d->disks[0].runs.run, 2);
}

static void disk__of_a_lost_primary_speaks_with_its_old_size(void **state)
{
	struct fixture *f = *state;
	uint64_t lsn = begin_ring(f, LARGE, MANY);

	learn(f, 2, SELF, DATA_BYTES);
	cut_power(f);
	assert_int_equal(ring_of(f)->role, DAEMON_LOST);
	assert_speaks(f, LARGE, lsn);
}

static void disk__of_a_backup_speaks_with_its_old_size(void **state)
{
	struct fixture *f = *state;
	uint64_t lsn = begin_ring(f, LARGE, MANY);

	say_ring(f, RING, 2, 2);
	cut_power(f);
	assert_int_equal(ring_of(f)->role, DAEMON_BACKUP);
	assert_speaks(f, LARGE, lsn);
	/* Its end must not tell the primary that this node has left the epoch. */
	assert_true(ring_of(f)->older->said_closed);
	assert_null(ring_of(f)->older->data_region);
}

static void kept__memory_speaks_with_its_old_size(void **state)
{
	struct fixture *f = *state;
	uint64_t lsn = begin_ring(f, LARGE, MANY);

	say_ring(f, RING, 2, 2);
	end_life(f);
	begin_life(f);
	assert_true(f->d->resumed);
	assert_speaks(f, LARGE, lsn);
}

static void backup__takes_its_log_along_if_it_fits(void **state)
{
	struct fixture *f = *state;
	uint64_t lsn = begin_ring(f, LARGE, FEW);

	assert_int_equal(learn(f, 2, 2, DATA_BYTES)->backup.cursor.lsn, lsn);
}

static void backup__begins_empty_if_its_log_does_not_fit(void **state)
{
	struct fixture *f = *state;
	uint64_t lsn = begin_ring(f, LARGE, MANY);

	assert_int_equal(learn(f, 2, 2, DATA_BYTES)->backup.cursor.lsn, 0);
	assert_speaks(f, LARGE, lsn);
}

/* follow_test.c shows that the heir proposes the old size then. */
static void heir__goes_on_only_with_a_size_that_fits(void **state)
{
	struct fixture *f = *state;
	uint64_t lsn = begin_ring(f, LARGE, MANY);

	assert_outcome(replica_epochs_inherit(learn(f, 2, SELF, DATA_BYTES)),
		       -EMSGSIZE);
	ring_of(f)->reshape.lacks = SELF;
	assert_ok(replica_epochs_inherit(learn(f, 3, SELF, LARGE)));
	assert_int_equal(ring_of(f)->reshape.lacks, SELF);
	journal_all(f);
	cut_power(f);
	assert_speaks(f, LARGE, lsn + 1);
}

static int may_grow(const struct replica *d, uint64_t more_bytes)
{
	return daemon_locks_allow(daemon_of(d), more_bytes) ? 0 : -ENOMEM;
}

static void room__is_refused_if_the_adapter_may_not_lock_it(void **state)
{
	struct __user_cap_header_struct head = { _LINUX_CAPABILITY_VERSION_3,
						 0 };
	struct __user_cap_data_struct caps[_LINUX_CAPABILITY_U32S_3];
	struct fixture *f = *state;
	struct rlimit limit;

	begin_ring(f, DATA_BYTES, FEW);
	assert_ok(syscall(SYS_capget, &head, caps));
	caps[0].effective &= ~CAP_TO_MASK(CAP_IPC_LOCK);
	assert_ok(syscall(SYS_capset, &head, caps));
	assert_ok(getrlimit(RLIMIT_MEMLOCK, &limit));
	if (limit.rlim_cur > 8 << 20)
		limit.rlim_cur = 8 << 20;
	assert_ok(setrlimit(RLIMIT_MEMLOCK, &limit));
	assert_ok(replica_room_check(f->d, 4 << 20, RING));
	f->d->world.memory.may_grow = may_grow;
	daemon_of(f->d)->locks_memory = true;
	assert_outcome(replica_room_check(f->d, 4 << 20, RING), -ENOMEM);
}

static int lack_huge_pages(const struct replica *d, uint64_t more_bytes)
{
	(void)d, (void)more_bytes;
	return -PETAL_EHUGEPAGES;
}

static void room__lacks_huge_pages_only_for_growth(void **state)
{
	struct fixture *f = *state;

	begin_ring(f, LARGE, FEW);
	f->d->world.memory.may_grow = lack_huge_pages;
	assert_outcome(replica_room_check(f->d, 2 * LARGE, RING),
		       -PETAL_EHUGEPAGES);
	assert_ok(replica_slots_have_memory(f->d, LARGE / 2, ring_of(f)));
	assert_ok(replica_slots_have_memory(f->d, 2 * LARGE, NULL));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(disk__has_the_whole_log_after_a_growth),
		TEST(disk__has_the_whole_log_after_a_shrink),
		TEST(disk__has_no_run_of_two_sizes),
		TEST(disk__of_a_lost_primary_speaks_with_its_old_size),
		TEST(disk__of_a_backup_speaks_with_its_old_size),
		TEST(kept__memory_speaks_with_its_old_size),
		TEST(backup__takes_its_log_along_if_it_fits),
		TEST(backup__begins_empty_if_its_log_does_not_fit),
		TEST(heir__goes_on_only_with_a_size_that_fits),
		/* This test is the last one, because it lowers the limits of the process. */
		TEST(room__lacks_huge_pages_only_for_growth),
		TEST(room__is_refused_if_the_adapter_may_not_lock_it),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
