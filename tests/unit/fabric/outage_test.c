/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The power goes on all hosts. Any two disks have what was acknowledged at disk2. A new disk has no
 * vote, and one disk goes on only if an operator accepts a loss.
 */
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

static void begin_loaded(void)
{
	begin(3, PETAL_RING_CONFIG_REPLACE, PETAL_LEVEL_MEM2);
	load(PETAL_LEVEL_DISK2);
}

static void power_off(void)
{
	for (uint32_t node = 1; node <= 3; node++)
		sim_kill(sim, node, SIM_POWER);
}

static void start_all_but(uint32_t late)
{
	for (uint32_t node = 1; node <= 3; node++) {
		if (node != late)
			sim_start(sim, node);
	}
}

/* The checker of the simulator misses any record that was acknowledged at disk2. */
static void assert_recovered(void)
{
	assert_true(sim_take(sim, RING) >= 2 * BATCH);
	assert_true(config()->loss.epoch > 1);
}

static void two_intact_disks__are_enough(void)
{
	for (uint32_t late = 1; late <= 3; late++) {
		if (late > 1)
			sim_close(sim);
		begin_loaded();
		power_off();
		start_all_but(late);
		/* A torn batch may have been acknowledged: see doubts_test.c. */
		if (sim_marks(sim, "has dropped its newest batches") > 0)
			sim_start(sim, late);
		assert_recovered();
		sim_start(sim, late);
		assert_whole(sim, RING);
	}
}

/* The cuts hit each part of a recovery. Messages between them let the logs differ. */
static void power__goes_again_and_again(void)
{
	uint64_t dice = seed;

	begin_loaded();
	for (unsigned round = 0; round < 12; round++) {
		power_off();
		start_all_but((uint32_t)(petal_test_random(&dice) % 4));
		sim_offer(sim, RING, 5, PETAL_LEVEL_DISK2);
		sim_run(sim, petal_test_random(&dice) % PETAL_S(4));
	}
	power_off();
	start_all_but(2);
	/* A disk with a torn batch stays in doubt until all three members have met. */
	if (sim->nodes[1].d->doubts.count + sim->nodes[3].d->doubts.count > 0)
		sim_start(sim, 2);
	assert_recovered();
	sim_start(sim, 2);
	assert_whole(sim, RING);
}

static void new_disk__has_no_vote_until_it_is_filled(void)
{
	begin_loaded();
	power_off();
	sim_lose_journal(sim, 3);
	start_all_but(2);
	assert_waits(1, -PETAL_EDATALOSS, "two disks are needed");
	assert_waits(3, -PETAL_EDATALOSS, "goes on with the log of node 1");
	sim_start(sim, 2);
	assert_recovered();
	assert_whole(sim, RING);
	assert_outcome(sim_ask(sim, 1, RECOVER), -EALREADY);
	/* Now it is one of two disks. */
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	power_off();
	start_all_but(1);
	assert_recovered();
}

static void one_disk__waits_for_an_operator(void)
{
	begin_loaded();
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	power_off();
	sim_lose_journal(sim, 2);
	start_all_but(3);
	assert_waits(1, -PETAL_EDATALOSS, "two disks are needed");
	assert_ok(sim_order(sim, 1, ACCEPT_LOSS));
	assert_marked(sim, "an operator accepts the loss");
	assert_open(sim, RING);
	assert_true(config()->loss.epoch > 1);
	assert_int_equal(sim_take(sim, RING), 4 * BATCH);
	sim_start(sim, 3);
	assert_whole(sim, RING);
}

static void stop_all(void)
{
	for (uint32_t node = 1; node <= 3; node++) {
		if (sim_is_up(sim, node))
			assert_int_equal(sim_stop(sim, node), 0);
	}
}

static bool has_recovered_again(const struct sim *self, unsigned before)
{
	return sim_marks(self, "is recovered from disks") > before;
}

static void stops_during_recoveries__report_no_loss(void)
{
	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_MEM2);
	stop_all();
	for (unsigned round = 0; round < 8; round++) {
		unsigned before = sim_marks(sim, "is recovered from disks");

		start_all_but(0);
		assert_true(sim_await(sim, has_recovered_again, before));
		sim_run(sim, round * round * PETAL_US(100));
		stop_all();
	}
	start_all_but(0);
	assert_whole(sim, RING);
	assert_int_equal(sim_marks(sim, "are lost"), 0);
	assert_all_there(1);
}

/* The two others have nothing left of these messages, and must know that they have more. */
static void messages_done_without_a_member__stay_done(void)
{
	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	assert_int_equal(sim_stop(sim, last), 0);
	assert_all_there(1);
	sim_run(sim, PETAL_S(1));
	assert_int_equal(sim_stop(sim, other), 0);
	stop_all();
	start_all_but(0);
	assert_whole(sim, RING);
	assert_marked(sim, "is recovered from disks");
	assert_all_there(1);
}

/* The member that misses messages learns of them from the one that is then lost for good. */
static void accepted_loss__goes_on_with_the_longest_log(void)
{
	char text[64];

	begin(3, PETAL_RING_CONFIG_BLOCK, PETAL_LEVEL_MEM2);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	assert_int_equal(sim_stop(sim, other), 0);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	assert_int_equal(sim_stop(sim, first), 0);
	sim_start(sim, other);
	snprintf(text, sizeof(text), "the ring waits for node %u", first);
	assert_waits(other, -PETAL_EDATALOSS, text);
	sim_kill(sim, last, SIM_PROCESS);
	sim_start(sim, first);
	snprintf(text, sizeof(text), "the log of node %u, up to lsn", first);
	assert_waits(other, -PETAL_EDATALOSS, text);
	assert_ok(sim_order(sim, other, ACCEPT_LOSS));
	assert_open(sim, RING);
	assert_int_equal(sim_primary(sim, RING), first);
	assert_all_there(2);
}

/*
 * A recovery names the memory of node 3, which cannot open the ring. The next petald gets this
 * memory from the keeper. Only its disk has the last batch by then.
 */
static void kept_memory_without_the_ring__speaks_by_its_disk(void)
{
	uint32_t epoch;

	sim = sim_open(&(struct sim_options){ .seed = seed, .keeps = true });
	sim_create(sim, 1, &(struct sim_shape){ 0 });
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK3);
	sim_kill(sim, 2, SIM_POWER);
	sim_put(sim, RING, BATCH, PETAL_LEVEL_DISK2);
	power_off();
	epoch = config()->epoch;
	sim_starve(sim, 3, true);
	start_all_but(0);
	while (config()->epoch == epoch) {
		assert_true(sim_now_ns(sim) < SIM_PATIENCE_NS);
		sim_run(sim, PETAL_US(20));
	}
	assert_marked(sim, "n3: ring 'r0' stays closed here");
	sim_kill(sim, 1, SIM_DISK);
	sim_start(sim, 1);
	sim_starve(sim, 3, false);
	sim_kill(sim, 3, SIM_PROCESS);
	sim_start(sim, 3);
	assert_recovered();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(two_intact_disks__are_enough),
		SCENE(power__goes_again_and_again),
		SCENE(new_disk__has_no_vote_until_it_is_filled),
		SCENE(one_disk__waits_for_an_operator),
		SCENE(stops_during_recoveries__report_no_loss),
		SCENE(messages_done_without_a_member__stay_done),
		SCENE(accepted_loss__goes_on_with_the_longest_log),
		SCENE(kept_memory_without_the_ring__speaks_by_its_disk),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
