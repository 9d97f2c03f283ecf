/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Node 4 has replaced this node, which keeps its log until the registry names the disk of node 4.
 * tests/unit/fabric/epochs.h says what is real here.
 */
#include "tests/unit/fabric/epochs.h"

#include "fabric/replica/core/former.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/space.h"

#define NEW 4u

static struct daemon_ring *ring_of(struct fixture *f)
{
	struct daemon_ring *ring = replica_slots_by_id(f->d, RING);

	assert_non_null(ring);
	return ring;
}

static void step(struct fixture *f)
{
	for (unsigned i = 0; i < 3; i++) {
		f->d->now_ns += PETAL_MS(2);
		replica_rings_step(f->d);
	}
}

/* The node hears of the changed value of the ring. */
static void publish(struct fixture *f)
{
	f->lone.rings[0].version = ++f->lone.revision;
	replica_epochs_reconcile(f->d);
	step(f);
}

static void give_place(struct fixture *f, uint32_t node)
{
	f->lone.rings[0].epoch++;
	f->lone.rings[0].primary = 2;
	f->lone.rings[0].recovering = true;
	replica_former_replace(f->d, &f->lone.rings[0], 0, node);
	publish(f);
}

/* The ring has one record on this disk, and then goes on without this node. */
static void leave(struct fixture *f)
{
	lone_answer(f->d);
	say_ring(f, RING, 1, SELF);
	publish(f);
	await_journal(f->d);
	give_place(f, NEW);
	assert_int_equal(ring_of(f)->role, DAEMON_NOT_MEMBER);
}

static void restart(struct fixture *f, bool keeps_memory)
{
	if (!keeps_memory)
		petal_keep_close(&f->d->keep);
	end_life(f);
	if (!keeps_memory)
		petal_keep_end(f->dir);
	begin_life(f);
	assert_int_equal(f->d->resumed, keeps_memory);
	lone_answer(f->d);
	step(f);
}

/* The lsn up to which this node has a log, when it has its place back. */
static uint64_t lsn_after_return(struct fixture *f)
{
	const struct daemon_ring *speaker;

	give_place(f, SELF);
	speaker = replica_epochs_speaker(ring_of(f));
	return speaker == NULL ? 0 : replica_epochs_end(speaker).lsn;
}

static void log__outlasts_later_epochs(void **state)
{
	struct fixture *f = *state;

	leave(f);
	give_place(f, NEW + 1);
	assert_int_equal(lsn_after_return(f), 1);
	assert_string_equal(f->lone.rings[0].incs[0], f->d->inc);
}

static void log__outlasts_petald_with_its_memory(void **state)
{
	struct fixture *f = *state;

	leave(f);
	restart(f, true);
	assert_int_equal(lsn_after_return(f), 1);
	assert_string_equal(f->lone.rings[0].incs[0], f->d->inc);
}

static void log__outlasts_power_cuts(void **state)
{
	struct fixture *f = *state;

	leave(f);
	restart(f, false);
	give_place(f, NEW + 1);
	restart(f, false);
	assert_int_equal(lsn_after_return(f), 1);
	assert_string_equal(f->lone.rings[0].disks[0], f->d->disk);
}

static void assert_dropped(struct fixture *f)
{
	assert_null(ring_of(f)->older);
	assert_null(replica_slots_disk(f->d, RING));
	assert_int_not_equal(petal_promise_silent(&f->d->promise, RING), 0);
}

static void log__goes_only_when_the_new_disk_is_named(void **state)
{
	struct fixture *f = *state;

	leave(f);
	restart(f, false);
	strcpy(f->lone.rings[0].incs[0], "memory");
	publish(f);
	assert_non_null(ring_of(f)->older);
	strcpy(f->lone.rings[0].disks[0], "disk");
	publish(f);
	assert_dropped(f);
}

static void log__goes_if_the_copy_has_ended_meanwhile(void **state)
{
	struct fixture *f = *state;

	leave(f);
	strcpy(f->lone.rings[0].disks[0], "disk");
	f->lone.rings[0].version = ++f->lone.revision;
	restart(f, false);
	assert_dropped(f);
}

static bool is_coming(struct replica *d, const struct petal_ring_config *config)
{
	(void)d, (void)config;
	return true;
}

/* The node starts with the present value, hears of @next, and then that it is a member again. */
static void assert_kept_for_return(struct fixture *f,
				   void (*next)(struct fixture *))
{
	petal_keep_close(&f->d->keep);
	end_life(f);
	petal_keep_end(f->dir);
	begin_life(f);
	f->d->world.memory.is_coming = is_coming;
	next(f);
	say_ring(f, RING, 9, 2);
	publish(f);
	lone_answer(f->d);
	step(f);
	assert_true(f->d->checked);
	assert_int_equal(ring_of(f)->role, DAEMON_NOT_MEMBER);
	assert_int_equal(petal_promise_silent(&f->d->promise, RING), 0);
}

static void name_disk(struct fixture *f)
{
	strcpy(f->lone.rings[0].disks[0], "disk");
	publish(f);
}

static void begin_epoch(struct fixture *f)
{
	f->lone.rings[0].epoch++;
	publish(f);
}

/* A registry that is behind may show that the copy has ended. */
static void log__outlasts_an_old_end_of_the_copy(void **state)
{
	leave(*state);
	assert_kept_for_return(*state, name_disk);
}

static void log__outlasts_old_epochs_without_this_node(void **state)
{
	struct fixture *f = *state;

	leave(f);
	strcpy(f->lone.rings[0].disks[0], "disk");
	f->lone.rings[0].version = ++f->lone.revision;
	assert_kept_for_return(f, begin_epoch);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
		TEST(log__outlasts_later_epochs),
		TEST(log__outlasts_petald_with_its_memory),
		TEST(log__outlasts_power_cuts),
		TEST(log__goes_only_when_the_new_disk_is_named),
		TEST(log__goes_if_the_copy_has_ended_meanwhile),
		TEST(log__outlasts_an_old_end_of_the_copy),
		TEST(log__outlasts_old_epochs_without_this_node),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
