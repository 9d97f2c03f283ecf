/* SPDX-License-Identifier: Apache-2.0 */
/* Actors on simulated hosts: what they see of time, of other hosts and of each kind of fault. */
#include "tests/check.h"

#include <sys/random.h>

#include "actors/troupe.h"
#include "topology/sim.h"

#define STREAM (PETAL_SIM_NO_LOSS | PETAL_SIM_NO_REPEAT | PETAL_SIM_IN_ORDER)

enum { START = 1, ITEM, COUNT, CRASH };

static struct petal_sim *sim;
/* As in a real program, each process has its scheduler in this variable. */
static struct petal_sched *sched;

/* Sends numbered items, and monitors their receiver. */
struct source {
	const char *to;
	uint64_t count, pause_ns;
	uint32_t bytes;
	struct petal_address sink;
	uint64_t sent, refused, ended_ns;
	int err, reason, distance;
};

struct sink {
	uint64_t got, boots;
	uint64_t opens_ns;     /* it takes no item earlier */
	struct source *source; /* another actor of its process */
};

static int later(int err)
{
	return err == -EAGAIN ? PETAL_ACTOR_LATER : err;
}

static int source_open(struct source *self)
{
	self->err = petal_sched_find(sched, self->to, &self->sink);
	if (self->err)
		return self->err == -EAGAIN ? PETAL_ACTOR_LATER : 0;
	self->distance = petal_sched_distance(sched, self->sink);
	assert_ok(petal_sched_monitor(sched, self->sink));
	return petal_sched_after(sched, 0, ITEM, NULL, 0);
}

static int send_items(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	static uint64_t item[PETAL_SCHED_LENGTH_MAX / sizeof(uint64_t)];
	struct source *self = state;

	(void)actor;
	if (mail->type == START)
		return source_open(self);
	if (mail->type == PETAL_SCHED_STOPPED) {
		self->reason =
			((const struct petal_sched_report *)mail->bytes)->reason;
		self->ended_ns = petal_clock_now_ns();
		return PETAL_ACTOR_STOP;
	}
	while (self->sent < self->count) {
		item[0] = self->sent + 1;
		self->err = petal_sched_send(sched, self->sink, ITEM, item,
					     self->bytes ? self->bytes
							 : sizeof(item[0]));
		self->refused += self->err == -EAGAIN;
		if (self->err)
			return later(self->err);
		petal_sim_sent(sim, self->to, ++self->sent);
		if (self->pause_ns)
			return petal_sched_after(sched, self->pause_ns, ITEM,
						 NULL, 0);
	}
	return 0;
}

static int source_boot(struct petal_sched *own, void *context)
{
	const struct petal_sched_spec spec = { .behave = send_items,
					       .state = context,
					       .first.type = START };
	struct petal_address address;

	sched = own;
	return petal_sched_spawn(sched, &spec, &address);
}

static char own_name[64];

static int take_items(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	struct sink *self = state;

	(void)actor;
	if (mail->type == CRASH)
		return -EPROTO;
	if (mail->type == COUNT)
		return petal_sched_answer(sched, mail->from, mail->request,
					  COUNT, &self->got, sizeof(self->got));
	if (petal_clock_now_ns() < self->opens_ns)
		return PETAL_ACTOR_LATER;
	self->got++;
	petal_sim_received(sim, own_name, *(const uint64_t *)mail->bytes);
	return 0;
}

/* A supervisor keeps the sink. */
static int sink_boot(struct petal_sched *own, void *context)
{
	static struct petal_troupe_child children[8];
	static struct petal_troupe_options troupes[8];
	static unsigned used;
	struct sink *self = context;
	unsigned i = used++ % 8;
	struct petal_address address;

	sched = own;
	self->boots++;
	children[i] = (struct petal_troupe_child){
		.name = "sink",
		.actor = { .behave = take_items, .state = self },
		.restart = { .restarts_max = 3, .window_ns = PETAL_S(60) }
	};
	troupes[i] = (struct petal_troupe_options){ .child_count = 1,
						    .children = &children[i] };
	assert_ok(petal_troupe_spawn(sched, &troupes[i], &address));
	assert_ok(petal_sched_wait(sched, PETAL_CLOCK_NEVER));
	assert_ok(petal_sched_find(sched, "sink", &address));
	return self->source ? source_boot(sched, self->source) : 0;
}

static int hub_boot(struct petal_sched *own, void *context)
{
	(void)own, (void)context;
	return -ENOSPC;
}

static void begin(uint64_t seed)
{
	petal_sim_close(sim);
	assert_ok(petal_sim_open(seed, &sim));
	assert_ok(petal_sim_private(sim, &sched, sizeof(struct petal_sched *)));
}

static int end(void **state)
{
	(void)state;
	petal_sim_close(sim);
	sim = NULL;
	return 0;
}

static struct source source;
static struct sink sink;

/* A source on n1 sends an item each millisecond to a sink on n2. */
static void pair(uint64_t seed, uint64_t count, const char *rules)
{
	begin(seed);
	source = (struct source){ .to = strcpy(own_name, "sink@b@n2"),
				  .count = count,
				  .pause_ns = PETAL_MS(1) };
	sink = (struct sink){ 0 };
	assert_ok(petal_sim_process(sim, "a@n1", source_boot, &source));
	assert_ok(petal_sim_process(sim, "b@n2", sink_boot, &sink));
	assert_ok(petal_sim_faults(sim, rules));
}

static void run(void)
{
	assert_ok(petal_sim_run(sim, PETAL_CLOCK_NEVER));
}

static void assert_failure(const char *part)
{
	const char *why = petal_sim_failure(sim);

	if (!why || !strstr(why, part))
		fail_msg("expected '%s', but got '%s'", part,
			 why ? why : "no failure");
}

static void messages__arrive_once_and_in_order(void **state)
{
	(void)state;
	pair(1, 200, "delay 0ms to 20ms");
	run();
	assert_int_equal(sink.got, 200);
	assert_int_equal(source.distance, PETAL_SCHED_AFAR);
	assert_ok(petal_sim_check(sim, STREAM));
}

static void each_fault__breaks_only_its_promise(void **state)
{
	static const struct {
		const char *rule, *why;
		unsigned broken;
	} cases[] = {
		{ "drop message 7", "item 7 of 'sink@b@n2' has never arrived",
		  PETAL_SIM_NO_LOSS },
		{ "repeat message 7", "item 7 of 'sink@b@n2' has arrived twice",
		  PETAL_SIM_NO_REPEAT },
		{ "reorder by 5ms message 7", "has overtaken the item 7",
		  PETAL_SIM_IN_ORDER },
		{ "drop to sink@b@n2", "item 1 of", PETAL_SIM_NO_LOSS },
		{ "damage 50%", "nobody has sent it", STREAM },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		pair(1, 20, cases[i].rule);
		run();
		if (cases[i].broken != STREAM)
			assert_ok(petal_sim_check(sim,
						  STREAM & ~cases[i].broken));
		assert_outcome(petal_sim_check(sim, cases[i].broken == STREAM
							    ? PETAL_SIM_NO_LOSS
							    : cases[i].broken),
			       -ECANCELED);
		assert_failure(cases[i].why);
	}
}

static void rules__spare_other_actors_and_times(void **state)
{
	(void)state;
	pair(1, 20, "drop to other@b@n2; drop from n2; drop at 1s");
	run();
	assert_int_equal(sink.got, 20);
}

static void wrong_calls__fail_the_run(void **state)
{
	struct petal_sim *second;

	(void)state;
	pair(1, 1, "drop to n3");
	assert_outcome(petal_sim_open(1, &second), -EBUSY);
	assert_outcome(petal_sim_run(sim, PETAL_S(1)), -ECANCELED);
	assert_failure("names 'n3'");
	pair(1, 1, "");
	assert_outcome(petal_sim_faults(sim, "lose 5%"), -EINVAL);
	assert_failure("the rule 'lose 5%'");
	assert_outcome(petal_sim_process(sim, "a@n1", sink_boot, NULL),
		       -EINVAL);
	assert_outcome(petal_sim_process(sim, "a", sink_boot, NULL), -EINVAL);
	assert_outcome(petal_sim_process(sim, "a@b@c", sink_boot, NULL),
		       -EINVAL);
	assert_outcome(petal_sim_private(sim, &sink, sizeof(sink)), -EINVAL);
}

static void shared_scheduler_variable__gets_a_sentence(void **state)
{
	struct source one = { .to = "sink@b@n2" }, two = one;

	(void)state;
	assert_ok(petal_sim_open(1, &sim));
	assert_ok(petal_sim_process(sim, "a@n1", source_boot, &one));
	assert_ok(petal_sim_process(sim, "b@n2", source_boot, &two));
	assert_outcome(petal_sim_run(sim, PETAL_S(1)), -ECANCELED);
	assert_failure("an actor of a@n1 has used the scheduler of b@n2");
}

static void short_cuts__are_pauses(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 20; seed++) {
		char rules[128];

		snprintf(rules, sizeof(rules),
			 "cut n1 n2 at %uus for 4s; cut n2 at 4100ms for 30ms",
			 (unsigned)seed * 700);
		pair(seed, 300, rules);
		run();
		assert_int_equal(sink.got, 300);
		assert_int_equal(source.reason, 0);
		assert_ok(petal_sim_check(sim, STREAM));
	}
}

static void long_cut__ends_after_the_patience(void **state)
{
	(void)state;
	pair(1, 100, "cut n1 at 50ms for 6s");
	run();
	assert_outcome(source.reason, -EHOSTUNREACH);
	assert_int_equal(source.ended_ns, PETAL_MS(5050));
	assert_in_range(sink.got, 1, 49);
}

static void crash__is_reported_and_boots_again(void **state)
{
	(void)state;
	pair(1, 100, "crash b@n2 at 50ms for 1s");
	assert_ok(petal_sim_run(sim, PETAL_MS(500)));
	assert_outcome(source.reason, -EOWNERDEAD);
	assert_int_equal(source.ended_ns, PETAL_MS(51));
	assert_null(petal_sim_sched(sim, "b@n2"));
	run();
	assert_int_equal(sink.boots, 2);
	assert_non_null(petal_sim_sched(sim, "b@n2"));
}

static void crashed_host__loses_its_router_too(void **state)
{
	(void)state;
	/* The new router does not know the gate, and says so as soon as it has a link. */
	pair(1, 100, "crash n2 at 50ms for 1s");
	run();
	assert_outcome(source.reason, -EHOSTUNREACH);
	assert_int_equal(source.ended_ns, PETAL_MS(1052));
	assert_int_equal(sink.boots, 2);
	pair(1, 100, "crash b@n2 at 40ms for 5ms; crash n2 at 42ms for 1h");
	assert_ok(petal_sim_run(sim, PETAL_S(60)));
	assert_null(petal_sim_sched(sim, "b@n2"));
	pair(1, 100, "crash n2 at 50ms for 1h");
	run();
	assert_int_equal(source.ended_ns, PETAL_MS(5050));
	/* The letters on their way are lost with their router. The new one gets a new gate. */
	pair(1, 100, "crash n1 at 50ms");
	run();
	assert_in_range(sink.got, 97, 99);
	assert_ok(petal_sim_check(sim, STREAM & ~PETAL_SIM_NO_LOSS));
}

static void boot__hears_of_the_limit_for_connections(void **state)
{
	(void)state;
	begin(1);
	assert_ok(petal_sim_process(sim, "hub@n0", hub_boot, NULL));
	assert_outcome(petal_sim_run(sim, PETAL_S(1)), -ECANCELED);
	assert_failure("127 connected processes");
}

/* The source's state is its context, so it continues behind its last item. */
static void crashed_sender__loses_no_sent_message(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 20; seed++) {
		char rules[128];

		snprintf(rules, sizeof(rules), "crash a@n1 at %uus for 20ms",
			 (unsigned)seed * 500);
		pair(seed, 30, rules);
		run();
		assert_int_equal(sink.got, 30);
		assert_ok(petal_sim_check(sim, STREAM));
	}
}

static void slow_receiver__stops_its_sender(void **state)
{
	(void)state;
	pair(1, 3000, "");
	source.pause_ns = 0;
	source.bytes = 1000;
	sink.opens_ns = PETAL_MS(200);
	assert_ok(petal_sim_run(sim, PETAL_MS(199)));
	assert_in_range(source.sent, 1024, 1024 + 512);
	assert_int_not_equal(source.refused, 0);
	run();
	assert_int_equal(sink.got, 3000);
	assert_ok(petal_sim_check(sim, STREAM));
}

static void largest_messages__survive_repetition_and_a_full_ring(void **state)
{
	(void)state;
	pair(1, 40, "repeat; reorder 50%");
	source.pause_ns = 0;
	source.bytes = PETAL_SCHED_LENGTH_MAX;
	run();
	assert_int_equal(sink.got, 80);
}

static void two_callers__keep_one_gate(void **state)
{
	static const char *const names[][4] = {
		{ "a@n1", "b@n2", "sink@a@n1", "sink@b@n2" },
		{ "a@n1", "b@n1", "sink@a", "sink@b" },
	};

	(void)state;
	for (int i = 0; i < 2; i++) {
		struct source sources[] = { { .to = names[i][3], .count = 5 },
					    { .to = names[i][2], .count = 7 } };
		struct sink sinks[] = { { .source = &sources[0] },
					{ .source = &sources[1] } };

		begin(1);
		assert_ok(petal_sim_process(sim, names[i][0], sink_boot,
					    &sinks[0]));
		assert_ok(petal_sim_process(sim, names[i][1], sink_boot,
					    &sinks[1]));
		run();
		assert_int_equal(sinks[0].got, 7);
		assert_int_equal(sinks[1].got, 5);
		assert_int_equal(sources[0].reason | sources[1].reason, 0);
		assert_int_equal(sources[0].distance,
				 i ? PETAL_SCHED_BESIDE : PETAL_SCHED_AFAR);
	}
}

static void find__fails_as_on_real_hosts(void **state)
{
	static const struct {
		const char *name, *rules;
		int err;
	} cases[] = {
		{ "none@b@n2", "", -ENOENT },
		{ "sink@c@n2", "", -ENOENT },
		{ "sink@b", "", -ENOENT },
		{ "sink@b@n3", "", -ENXIO },
		{ "sink@b@n2", "cut n2", -EHOSTUNREACH },
		{ "sink@b@n2", "crash b@n2 for 1s", -ENOENT },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		pair(1, 1, cases[i].rules);
		source.to = cases[i].name;
		run();
		assert_outcome(source.err, cases[i].err);
	}
}

static void scenario__calls_a_supervised_actor_of_another_host(void **state)
{
	uint64_t got = 0;
	struct petal_sched_reply reply = { .bytes = &got,
					   .length_max = sizeof(got) };
	struct petal_address address;
	struct petal_sched *own;

	(void)state;
	pair(1, 3, "");
	run();
	own = petal_sim_sched(sim, "a@n1");
	assert_ok(petal_sched_find(own, "sink@b@n2", &address));
	assert_ptr_equal(sched, own);
	assert_ok(petal_sched_send(own, address, CRASH, NULL, 0));
	sleep(5);
	assert_outcome(source.reason, -EPROTO);
	assert_ok(petal_sched_call(own, address, COUNT, NULL, 0,
				   PETAL_CLOCK_NEVER, &reply));
	assert_int_equal(got, 3);
	assert_ok(petal_sim_faults(sim, "drop from n2"));
	assert_outcome(petal_sched_call(own, address, COUNT, NULL, 0,
					petal_clock_now_ns() + PETAL_MS(50),
					&reply),
		       -ETIMEDOUT);
}

static uint64_t luck_of(uint64_t seed)
{
	uint64_t luck;

	pair(seed, 50, "drop 20%; reorder 20%");
	assert_int_equal(getrandom(&luck, sizeof(luck), 0), sizeof(luck));
	run();
	return luck ^ (uint64_t)random() ^ petal_sim_hash(sim);
}

static void time_and_luck__are_virtual_while_it_is_open(void **state)
{
	uint64_t real_ns = petal_clock_now_ns();

	assert_int_equal(luck_of(1), luck_of(1));
	assert_int_not_equal(luck_of(1), luck_of(2));
	begin(1);
	sleep(86400);
	assert_int_equal(petal_clock_now_ns(), PETAL_S(86400));
	assert_int_equal(petal_clock_realtime_ns(),
			 PETAL_S(1735689600 + 86400));
	end(state);
	assert_true(petal_clock_now_ns() >= real_ns);
	assert_true(petal_clock_realtime_ns() > PETAL_S(1735689600 + 86400));
}

/* ---- the register ---- */

#define OPERATIONS 6

struct operation {
	bool is_write;
	uint64_t value, number;
	unsigned begin, end; /* 0: never */
};

/* Tries every order. */
static bool has_order(const struct operation *all, unsigned left,
		      uint64_t value)
{
	bool is_done = true;

	for (unsigned i = 0; i < OPERATIONS; i++) {
		bool is_next = left >> i & 1 &&
			       (all[i].is_write || all[i].value == value);

		is_done &= !(left >> i & 1 && all[i].end);
		for (unsigned j = 0; j < OPERATIONS; j++)
			is_next &= !(left >> j & 1 && all[j].end &&
				     all[j].end < all[i].begin);
		if (is_next && has_order(all, left & ~(1u << i), all[i].value))
			return true;
	}
	return is_done;
}

static void register__is_judged_as_by_trying_every_order(void **state)
{
	unsigned verdicts[2] = { 0 };

	(void)state;
	for (uint64_t seed = 0; seed < 2000; seed++) {
		struct operation all[OPERATIONS] = { 0 };
		bool is_sound;

		begin(seed);
		for (unsigned moment = 1; moment <= 16; moment++) {
			struct operation *one =
				&all[petal_sim_random(sim, OPERATIONS)];

			if (!one->begin) {
				one->begin = moment;
				one->is_write = petal_sim_random(sim, 2);
				one->value = petal_sim_random(sim, 3);
				one->number =
					one->is_write
						? petal_sim_begin_write(
							  sim, one->value)
						: petal_sim_begin_read(sim);
			} else if (!one->end) {
				one->end = moment;
				petal_sim_end(sim, one->number, one->value);
			}
		}
		is_sound = has_order(all, (1u << OPERATIONS) - 1, 0);
		assert_outcome(petal_sim_check(sim, PETAL_SIM_LINEARIZABLE),
			       is_sound ? 0 : -ECANCELED);
		verdicts[is_sound]++;
	}
	assert_true(verdicts[false] > 400 && verdicts[true] > 400);
}

static void stale_read__is_named(void **state)
{
	(void)state;
	begin(1);
	for (uint64_t value = 1; value <= 10000; value++)
		petal_sim_end(sim, petal_sim_begin_write(sim, value), 0);
	assert_ok(petal_sim_check(sim, PETAL_SIM_LINEARIZABLE));
	petal_sim_end(sim, petal_sim_begin_read(sim), 9999);
	assert_outcome(petal_sim_check(sim, PETAL_SIM_LINEARIZABLE),
		       -ECANCELED);
	assert_failure("the value 9999 of the operation #10001");
}

#define TEST(name) cmocka_unit_test_teardown(name, end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(messages__arrive_once_and_in_order),
		TEST(each_fault__breaks_only_its_promise),
		TEST(rules__spare_other_actors_and_times),
		TEST(wrong_calls__fail_the_run),
		TEST(shared_scheduler_variable__gets_a_sentence),
		TEST(short_cuts__are_pauses),
		TEST(long_cut__ends_after_the_patience),
		TEST(crash__is_reported_and_boots_again),
		TEST(crashed_host__loses_its_router_too),
		TEST(boot__hears_of_the_limit_for_connections),
		TEST(crashed_sender__loses_no_sent_message),
		TEST(slow_receiver__stops_its_sender),
		TEST(largest_messages__survive_repetition_and_a_full_ring),
		TEST(two_callers__keep_one_gate),
		TEST(find__fails_as_on_real_hosts),
		TEST(scenario__calls_a_supervised_actor_of_another_host),
		TEST(time_and_luck__are_virtual_while_it_is_open),
		TEST(register__is_judged_as_by_trying_every_order),
		TEST(stale_read__is_named),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
