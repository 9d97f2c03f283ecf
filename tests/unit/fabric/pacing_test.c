/* SPDX-License-Identifier: Apache-2.0 */
/* A ring runs at the pace of its two fastest members (fabric/replica/balance/pacing.h). */
#include "tests/sim/private.h"

#include <sys/param.h>

#include "fabric/replica/core/slow.h"
#include "tests/sim/history.h"
#include "tests/unit/fabric/scene.h"

#define OUT_NS PETAL_S(5)
#define DETACHED "so the ring goes on without it"
#define REPLACED "which stays slow"
#define HANDED_OVER "gets another primary"

/* Nodes may be silent for a second, so that a slow one stays connected. */
static void begin_with(unsigned nodes, struct sim_shape shape, bool spills)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .nodes = nodes,
					      .spills = spills,
					      .heartbeat_ns = PETAL_MS(200),
					      .failback_ns = PETAL_S(1),
					      .member_out_ns = OUT_NS });
	/* The balancer's surveys would stall both connections of a bad node at once. */
	for (uint32_t node = 1; node <= nodes; node++)
		sim->nodes[node].d->balance.is_off = true;
	shape.message_bytes = 8000;
	sim_create(sim, 1, &shape);
	sim->rings[RING].pace_ns = PETAL_MS(10);
	first = sim_member(sim, RING, 0);
	other = sim_member(sim, RING, 1);
	last = sim_member(sim, RING, 2);
}

static void begin_plain(unsigned nodes, enum petal_level least)
{
	begin_with(nodes,
		   (struct sim_shape){ .least = least,
				       .data_bytes = 128 << 10 },
		   false);
}

static unsigned rate(enum petal_level level, unsigned seconds)
{
	return sim_rate(sim, RING, level, PETAL_S(seconds)) / seconds;
}

static void assert_recovers(enum petal_level level, unsigned before,
			    unsigned seconds)
{
	assert_in_range(rate(level, seconds), before * 8 / 10, UINT32_MAX);
}

static enum daemon_slow_cause cause_at(uint32_t at, uint32_t node)
{
	return replica_slow_cause(sim->nodes[at].d, node);
}

static const struct daemon_lag *lag_of_ring(void)
{
	return &sim_slot(&sim->nodes[first], &sim->rings[RING])->pacing.lag;
}

static void slow_backup__is_named_detached_and_replaced(void)
{
	static const enum daemon_slow_cause causes[] = {
		DAEMON_SLOW_DISK, DAEMON_SLOW_LINK_OR_CPU, DAEMON_SLOW_CPU
	};
	enum petal_level level = seed % 2 ? PETAL_LEVEL_MEM2
					  : PETAL_LEVEL_DISK2;
	unsigned before;

	begin_plain(4, PETAL_LEVEL_MEM2);
	before = rate(level, 1);
	sim_slow(sim, last, SIM_SLOW_DISK + seed % 3);
	rate(level, 3);
	assert_marked(sim, DETACHED);
	for (uint32_t at = 1; at <= 4; at++) {
		if (at != last && seed % 3 != 2)
			assert_int_equal(cause_at(at, last), causes[seed % 3]);
		assert_true(replica_slow_is_shunned(sim->nodes[at].d, last) ||
			    at == last);
	}
	assert_true(is_member(last));
	/* Each trial fills this small ring, and its workers then lose some leases. */
	assert_recovers(level, before, 20);
	assert_marked(sim, REPLACED);
	assert_false(is_member(last));
	assert_whole(sim, RING);
	sim_take(sim, RING);
}

static void ring_without_a_spare__keeps_its_rate_until_the_backup_recovers(void)
{
	unsigned before;

	begin_plain(3, PETAL_LEVEL_MEM2);
	before = rate(PETAL_LEVEL_MEM2, 1);
	sim_slow(sim, last, SIM_SLOW_DISK);
	rate(PETAL_LEVEL_MEM2, 3);
	assert_recovers(PETAL_LEVEL_MEM2, before, 12);
	assert_in_range(sim_marks(sim, DETACHED), 2, 4);
	assert_in_range(lag_of_ring()->detachments, 2, 5);
	sim_slow(sim, last, SIM_SLOW_NOT);
	sim_run(sim, PETAL_S(10));
	assert_true(sim_is_whole(sim, RING));
	sim_run(sim, PETAL_S(10));
	assert_int_equal(cause_at(other, last), DAEMON_SLOW_NOT);
	assert_int_equal(config()->epoch, 1);
	sim_take(sim, RING);
}

static void detach_for_long(void)
{
	begin_plain(3, PETAL_LEVEL_MEM2);
	sim_slow(sim, last, SIM_SLOW_DISK);
	for (unsigned n = 0; n < 30 && sim_marks(sim, DETACHED) < 3; n++)
		rate(PETAL_LEVEL_MEM2, 1);
	assert_int_equal(sim_marks(sim, DETACHED), 3);
}

static void repaired_backup__returns_within_ten_seconds(void)
{
	unsigned detachments;

	detach_for_long();
	rate(PETAL_LEVEL_MEM2, 10 + (unsigned)seed);
	sim_slow(sim, last, SIM_SLOW_NOT);
	rate(PETAL_LEVEL_MEM2, 10);
	assert_int_not_equal(lag_of_ring()->state, DAEMON_LAG_DETACHED);
	detachments = lag_of_ring()->detachments;
	rate(PETAL_LEVEL_MEM2, 5);
	assert_int_equal(lag_of_ring()->detachments, detachments);
	sim_take(sim, RING);
}

static void detached_backup__returns_when_the_ring_needs_it(void)
{
	uint64_t begun_ns;

	detach_for_long();
	begun_ns = sim_now_ns(sim);
	if (seed % 3 == 0)
		sim_kill(sim, other, SIM_PROCESS);
	sim_offer(sim, RING, 1,
		  seed % 3 == 0   ? PETAL_LEVEL_MEM2
		  : seed % 3 == 1 ? PETAL_LEVEL_MEM3
				  : PETAL_LEVEL_DISK3);
	sim_run(sim, PETAL_S(1));
	assert_int_not_equal(lag_of_ring()->state, DAEMON_LAG_DETACHED);
	sim_put(sim, RING, 0, PETAL_LEVEL_MEM2);
	assert_in_range(sim_now_ns(sim) - begun_ns, 0, PETAL_S(4));
	sim_take(sim, RING);
}

static void detached_backup__still_votes_in_a_failover(void)
{
	detach_for_long();
	sim_kill(sim, first, SIM_DISK);
	assert_open(sim, RING);
	sim_take(sim, RING);
	assert_int_equal(config()->loss.epoch, 0);
}

static void
ring_that_needs_all__keeps_its_slow_backup_until_it_is_replaced(void)
{
	enum petal_level level = seed % 2 ? PETAL_LEVEL_MEM3
					  : PETAL_LEVEL_DISK3;

	begin_plain(4, seed % 3 == 0 ? PETAL_LEVEL_MEM2 : level);
	sim_slow(sim, last, seed % 2 ? SIM_SLOW_LINK : SIM_SLOW_DISK);
	rate(level, 12);
	assert_marked(sim, "holds up the other members");
	assert_int_equal(sim_marks(sim, DETACHED), 0);
	assert_false(is_member(last));
	sim_take(sim, RING);
}

static void ring_that_spills__does_not_wait_for_slow_packs(void)
{
	begin_with(3, (struct sim_shape){ .data_bytes = 128 << 10 }, true);
	sim_delay_packs(sim, last, PETAL_S(2), 0);
	sim_offer(sim, RING, 600, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_S(12));
	assert_marked(sim, DETACHED);
	assert_int_equal(sim_unanswered(sim, RING), 0);
	assert_int_equal(sim_take(sim, RING), 600);
}

/* In some of the rounds, the ring comes to rest more than a quarter full. */
static void backup_that_joins__owes_no_finished_pack(void)
{
	begin_with(3, (struct sim_shape){ .data_bytes = 64 << 10 }, true);
	sim_put(sim, RING, 100, PETAL_LEVEL_MEM2);
	for (unsigned n = 0; n < 30; n++) {
		sim_run(sim, PETAL_MS(500));
		sim_disconnect(sim, last, first);
		sim_run(sim, PETAL_MS(500));
		sim_put(sim, RING, 1, PETAL_LEVEL_MEM2);
		sim_run(sim, PETAL_S(2));
	}
	assert_int_equal(sim_marks(sim, DETACHED), 0);
}

static void bad_primary__hands_its_ring_over(void)
{
	static const enum sim_slow parts[] = { SIM_SLOW_DISK, SIM_SLOW_CPU,
					       SIM_SLOW_PACKETS };
	unsigned before;

	begin_plain(3, PETAL_LEVEL_MEM2);
	before = rate(PETAL_LEVEL_MEM2, 1);
	/* Its programs can follow the ring. */
	sim->nodes[first].d->config.allow_same_host = true;
	sim_slow(sim, first, parts[seed % 3]);
	/* The backups never miss it at the same time. */
	sim_rate(sim, RING, PETAL_LEVEL_MEM2, PETAL_MS(400));
	sim_disconnect(sim, other, first);
	rate(PETAL_LEVEL_MEM2, 8);
	assert_int_equal(sim_marks(sim, HANDED_OVER), 1);
	assert_recovers(PETAL_LEVEL_MEM2, before, 16);
	assert_int_not_equal(config()->primary, first);
	sim_take(sim, RING);
}

static void narrow_primary__hands_over_all_that_it_has_accepted(void)
{
	enum petal_level level = seed % 2 ? PETAL_LEVEL_MEM2
					  : PETAL_LEVEL_LOCAL;
	unsigned before;

	begin_plain(3, PETAL_LEVEL_MEM2);
	before = rate(level, 1);
	sim->nodes[first].d->config.allow_same_host = true;
	sim_slow(sim, first, SIM_SLOW_UPLINK);
	rate(level, 8);
	assert_int_equal(sim_marks(sim, "the link of this node is slow"), 1);
	assert_marked(sim, "is handed over");
	assert_in_range(replica_slow_shunned_ns(sim->nodes[other].d, first),
			PETAL_S(290), PETAL_S(300));
	assert_recovers(level, before, 16);
	assert_int_not_equal(config()->primary, first);
	sim_take(sim, RING);
}

static void assert_nobody_is_blamed(void)
{
	assert_int_equal(sim_marks(sim, HANDED_OVER), 0);
	assert_false(replica_slow_is_shunned(sim->nodes[other].d, first));
	/* The primary has had a reason to ask. */
	assert_true(sim->nodes[first].d->peers[other].slow.test_ns != 0 ||
		    sim->nodes[first].d->peers[last].slow.test_ns != 0);
}

static void narrow_network__moves_nothing(void)
{
	begin_plain(3, PETAL_LEVEL_MEM2);
	sim->nodes[first].d->config.allow_same_host = true;
	for (uint32_t node = 1; node <= 3; node++)
		sim_slow(sim, node, SIM_SLOW_UPLINK);
	rate(PETAL_LEVEL_MEM2, 60);
	assert_nobody_is_blamed();
}

static void network_that_recovers_during_the_test__moves_nothing(void)
{
	const struct replica *d;

	begin_plain(3, PETAL_LEVEL_MEM2);
	d = sim->nodes[first].d;
	sim->nodes[first].d->config.allow_same_host = true;
	for (uint32_t node = 1; node <= 3; node++)
		sim_slow(sim, node, SIM_SLOW_UPLINK);
	for (unsigned n = 0; n < 1000 && d->peers[other].slow.test_ns == 0 &&
			     d->peers[last].slow.test_ns == 0;
	     n++)
		sim_rate(sim, RING, PETAL_LEVEL_MEM2, PETAL_MS(10));
	for (uint32_t node = 1; node <= 3; node++)
		sim_slow(sim, node, SIM_SLOW_NOT);
	rate(PETAL_LEVEL_MEM2, 4);
	assert_true(d->peers[other].slow.has_passed ||
		    d->peers[last].slow.has_passed);
	assert_nobody_is_blamed();
}

/* The backups have less to do, so they wait too seldom to report that themselves. */
static void starved_primary__stays_if_its_backups_wait_too(void)
{
	begin_plain(3, PETAL_LEVEL_MEM2);
	sim->nodes[first].d->config.allow_same_host = true;
	sim_slow(sim, first, SIM_SLOW_CPU);
	for (unsigned n = 0; n < 2 * 30; n++) {
		sim_suspend(sim, other, n % 2);
		sim_suspend(sim, last, n % 2);
		sim_rate(sim, RING, PETAL_LEVEL_MEM2,
			 PETAL_MS(n % 2 ? 150 : 600));
	}
	assert_nobody_is_blamed();
}

static void overload_of_all__replaces_nobody(void)
{
	begin_plain(5, PETAL_LEVEL_MEM2);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		sim_slow(sim, sim_member(sim, RING, i),
			 SIM_SLOW_DISK + seed % 3);
	rate(PETAL_LEVEL_MEM2, 60);
	assert_true(is_member(first) && is_member(other) && is_member(last));
	assert_int_equal(sim_marks(sim, HANDED_OVER), 0);
}

/* Positions in a ring of 800 bytes, in which the third member is always 400 behind. */
static void sample_saturation(struct daemon_lag *lag, uint64_t bytes)
{
	struct daemon_lag_sample s = lag->last;

	s.now_ns += DAEMON_LAG_SAMPLE_NS;
	s.data_bytes = 800;
	s.accepted_pos = MAX(s.accepted_pos, 1000) + bytes;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		bool is_detached = lag->state == DAEMON_LAG_DETACHED;
		uint64_t pos = s.accepted_pos -
			       (i == (is_detached ? 1u : 2u) ? 400 : 0);

		s.members[i] = (struct daemon_lag_member){
			.is_present = i != 2 || !is_detached,
			.is_spare = i == 2,
			.memory_pos = pos,
			.disk_pos = pos,
		};
	}
	replica_lag_step(lag, &s);
}

static void backup__returns_if_the_others_are_hardly_faster(void **state)
{
	(void)state;
	for (uint64_t bytes = 15; bytes <= 30; bytes += 15) {
		struct daemon_lag lag = { 0 };

		for (unsigned n = 0; n < 40 && lag.state == DAEMON_LAG_EVEN;
		     n++)
			sample_saturation(&lag, 10);
		assert_int_equal(lag.state, DAEMON_LAG_DETACHED);
		while (lag.state == DAEMON_LAG_DETACHED)
			sample_saturation(&lag, bytes);
		assert_int_equal(lag.state, bytes == 15 ? DAEMON_LAG_EVEN
							: DAEMON_LAG_SLOW);
	}
}

/* A backlog drains at the ring's limit, so a backup that is as fast as the others stays behind. */
static void trial__fails_only_below_the_pace_of_the_others(void **state)
{
	(void)state;
	for (uint64_t bytes = 10; bytes <= 30; bytes += 20) {
		struct daemon_lag lag = { 0 };

		while (lag.state == DAEMON_LAG_EVEN)
			sample_saturation(&lag, 10);
		while (lag.state == DAEMON_LAG_DETACHED)
			sample_saturation(&lag, 30);
		for (unsigned n = 0; n < 40 && lag.state == DAEMON_LAG_SLOW;
		     n++)
			sample_saturation(&lag, bytes);
		assert_int_equal(lag.state, bytes == 10 ? DAEMON_LAG_DETACHED
							: DAEMON_LAG_SLOW);
	}
}

/* Consumers keep the ring full and its rate low, and the two other members are up to date. */
static void slow_consumers__do_not_bring_a_backup_back(void **state)
{
	struct daemon_lag lag = { 0 };

	(void)state;
	for (unsigned n = 0; n < 40 && lag.state == DAEMON_LAG_EVEN; n++)
		sample_saturation(&lag, 10);
	assert_int_equal(lag.state, DAEMON_LAG_DETACHED);
	while (lag.state == DAEMON_LAG_DETACHED) {
		struct daemon_lag_sample s = lag.last;

		s.now_ns += DAEMON_LAG_SAMPLE_NS;
		s.accepted_pos += 5;
		s.head_pos = s.trim_pos = s.accepted_pos - 400;
		s.members[2].is_present = false;
		for (unsigned i = 0; i < 2; i++)
			s.members[i].memory_pos = s.members[i].disk_pos =
				s.accepted_pos;
		replica_lag_step(&lag, &s);
	}
	assert_int_equal(lag.state, DAEMON_LAG_SLOW);
}

/* In this history, the whole backlog takes longer than a node waits for a heartbeat. */
static void needed_backup__catches_up_through_a_narrow_link(void **state)
{
	(void)state;
	history_run_slow(444, &(struct history_counts){ 0 });
}

/* In this history, a slow disk finishes a large write during its trial. */
static void short_trial__does_not_make_a_backup_look_fast(void **state)
{
	(void)state;
	history_run_slow(97, &(struct history_counts){ 0 });
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(slow_backup__is_named_detached_and_replaced),
		SCENE(ring_without_a_spare__keeps_its_rate_until_the_backup_recovers),
		SCENE(repaired_backup__returns_within_ten_seconds),
		SCENE(detached_backup__returns_when_the_ring_needs_it),
		SCENE(detached_backup__still_votes_in_a_failover),
		SCENE(ring_that_needs_all__keeps_its_slow_backup_until_it_is_replaced),
		SCENE(ring_that_spills__does_not_wait_for_slow_packs),
		SCENE(backup_that_joins__owes_no_finished_pack),
		SCENE(bad_primary__hands_its_ring_over),
		SCENE(narrow_primary__hands_over_all_that_it_has_accepted),
		SCENE(narrow_network__moves_nothing),
		SCENE(network_that_recovers_during_the_test__moves_nothing),
		SCENE(starved_primary__stays_if_its_backups_wait_too),
		SCENE(overload_of_all__replaces_nobody),
		cmocka_unit_test(
			backup__returns_if_the_others_are_hardly_faster),
		cmocka_unit_test(
			trial__fails_only_below_the_pace_of_the_others),
		cmocka_unit_test(slow_consumers__do_not_bring_a_backup_back),
		cmocka_unit_test(
			needed_backup__catches_up_through_a_narrow_link),
		cmocka_unit_test(short_trial__does_not_make_a_backup_look_fast),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
