/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who is started, ended and started again, in virtual time. In a transcript a line is the
 * time in milliseconds and what was heard: "a" has begun, "a ends" by its own supervisor's
 * word. The last test is of many threads, by the clock.
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many crashes.
 */
#include "tests/unit/actors/troupe.h"

enum { BEGIN = 1, FAIL, STOP, SAY, ANSWER };

static bool curses; /* whoever begins fails */

/* Its state is its name. */
static int play(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	(void)actor;
	switch (mail->type) {
	case BEGIN:
		note(state, "");
		return curses ? -EPROTO : 0;
	case FAIL:
		return -EIO;
	case STOP:
		return PETAL_ACTOR_STOP;
	case SAY:
		note(state, " is there");
		break;
	case PETAL_SCHED_STOPPED:
		note(state, " hears of an end");
		break;
	case PETAL_SCHED_END:
		note(state, " puts its things in order");
		return PETAL_ACTOR_STOP;
	}
	return 0;
}

/* Does not stop when it is asked to. */
static int linger(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	return mail->type == PETAL_SCHED_END ? 0 : play(actor, state, mail);
}

#define PLAYER(text, budget)                             \
	{                                                \
		.name = text, .restart = budget,         \
		.actor = { .behave = play,               \
			   .state = text,                \
			   .state_bytes = sizeof(text),  \
			   .first = { .type = BEGIN } }, \
	}

static const struct petal_troupe_child four[] = {
	PLAYER("a", OFTEN),
	PLAYER("b", OFTEN),
	PLAYER("c", OFTEN),
	PLAYER("d", OFTEN),
};

static void tell(const char *name, uint32_t type)
{
	assert_ok(petal_sched_send(sched, find(name), type, NULL, 0));
}

static void spawn__options_out_of_range_are_refused(void **state)
{
	struct petal_troupe_child bad = four[0];
	struct petal_troupe_options options = troupe_of(&bad, 1);
	struct petal_address address;

	(void)state;
	open_with((struct petal_sched_options){ 0 });
	options.child_count = 0;
	assert_outcome(petal_troupe_spawn(sched, &options, &address), -EINVAL);
	options.child_count = PETAL_TROUPE_CHILDREN_MAX + 1;
	assert_outcome(petal_troupe_spawn(sched, &options, &address), -EINVAL);
	options.child_count = 1;
	bad.troupe = &options;
	assert_outcome(petal_troupe_spawn(sched, &options, &address), -EINVAL);
	bad.troupe = NULL;
	bad.restart.window_ns = 1;
	assert_outcome(petal_troupe_spawn(sched, &options, &address), -EINVAL);
	petal_sched_close(sched);
}

static void one_for_one__the_address_outlives_the_actor(void **state)
{
	struct petal_troupe_options options = troupe_of(four, 4);
	struct petal_address b, before;

	(void)state;
	begin(&options);
	b = find("b");
	before = petal_sched_who(sched, b);
	assert_ok(petal_sched_send(sched, b, FAIL, NULL, 0));
	run_until(50);
	assert_outcome(petal_sched_send(sched, b, SAY, NULL, 0), -EAGAIN);
	run_until(101);
	assert_ok(petal_sched_send(sched, b, SAY, NULL, 0));
	assert_outcome(petal_sched_send(sched, before, SAY, NULL, 0), -ESRCH);
	run_until(200);
	assert_text("[    0] a\n"
		    "[    0] b\n"
		    "[    0] c\n"
		    "[    0] d\n"
		    "[    0] b ends\n"
		    "[  100] b\n"
		    "[  101] b is there\n");
	petal_sched_close(sched);
}

static void supervisor__by_its_name_is_whoever_has_that(void **state)
{
	struct petal_troupe_options options = troupe_of(four, 1);
	struct petal_sched_spec spec = { .behave = play };
	struct petal_address first, second;

	(void)state;
	begin(&options);
	spec.supervisor = find("a");
	assert_ok(petal_sched_spawn(sched, &spec, &first));
	assert_ok(petal_sched_spawn(sched, &spec, &second));
	assert_ok(petal_sched_send(sched, first, STOP, NULL, 0));
	run_until(1);
	tell("a", FAIL);
	run_until(200);
	assert_ok(petal_sched_send(sched, second, STOP, NULL, 0));
	run_until(201);
	assert_text("[    0] a\n"
		    "[    0] a hears of an end\n"
		    "[    1] a ends\n"
		    "[  101] a\n"
		    "[  200] a hears of an end\n");
	petal_sched_close(sched);
}

/* What is heard when some of the four fail at once; each name is a letter. */
static void assert_heard(enum petal_supervisor_strategy strategy,
			 const char *names, const char *expected)
{
	struct petal_troupe_options options = troupe_of(four, 4);

	options.strategy = strategy;
	begin(&options);
	length = 0;
	for (; *names != 0; names++)
		tell((char[]){ *names, 0 }, FAIL);
	run_until(200);
	assert_text(expected);
	petal_sched_close(sched);
}

static void all__go_down_in_reverse_and_come_back_in_order(void **state)
{
	(void)state;
	assert_heard(PETAL_SUPERVISOR_ONE_FOR_ALL, "b",
		     "[    0] b ends\n"
		     "[    0] d ends\n"
		     "[    0] c ends\n"
		     "[    0] a ends\n"
		     "[  100] a\n"
		     "[  100] b\n"
		     "[  100] c\n"
		     "[  100] d\n");
}

static void rest__those_before_go_on(void **state)
{
	(void)state;
	/* One that fails before its turn is no failure of its own. */
	assert_heard(PETAL_SUPERVISOR_REST_FOR_ONE, "cd",
		     "[    0] c ends\n"
		     "[    0] d ends\n"
		     "[  100] c\n"
		     "[  100] d\n");
}

static void policy__says_who_comes_back(void **state)
{
	struct petal_troupe_child children[] = { four[0], four[1], four[2] };
	struct petal_troupe_options options = troupe_of(children, 3);
	struct petal_address b;

	(void)state;
	children[1].restart.policy = PETAL_RESTART_TRANSIENT;
	children[2].restart.policy = PETAL_RESTART_TEMPORARY;
	begin(&options);
	b = find("b");
	length = 0;
	tell("a", STOP);
	tell("b", FAIL);
	tell("c", FAIL);
	run_until(200);
	tell("b", STOP);
	run_until(400);
	assert_text("[    0] a ends\n"
		    "[    0] b ends\n"
		    "[    0] c is over\n"
		    "[  100] a\n"
		    "[  100] b\n"
		    "[  200] b is over\n");
	/* Nobody will have that name. */
	assert_outcome(petal_sched_send(sched, b, SAY, NULL, 0), -ESRCH);
	assert_outcome(petal_sched_find(sched, "c", &b), -ENOENT);
	petal_sched_close(sched);
}

/* ---- budgets, and who hears that they are spent ---- */

static struct petal_sched_report last;

/* Supervises by hand. */
static int hear(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	struct petal_address troupe;

	(void)actor;
	if (mail->type == BEGIN)
		return petal_troupe_spawn(
			sched, *(struct petal_troupe_options **)state, &troupe);
	assert_int_equal(mail->type, PETAL_SCHED_STOPPED);
	memcpy(&last, mail->bytes, sizeof(last));
	return 0;
}

static void spawn_hearer(const struct petal_troupe_options *options)
{
	const struct petal_sched_spec spec = {
		.behave = hear,
		.state = &options,
		.state_bytes = sizeof(options),
		.traps_exits = true,
		.first = { .type = BEGIN },
	};
	struct petal_address address;

	now_ns = 0;
	length = 0;
	last = (struct petal_sched_report){ 0 };
	open_with((struct petal_sched_options){ 0 });
	assert_ok(petal_sched_spawn(sched, &spec, &address));
}

static void
storm__a_child_that_fails_in_its_first_message_is_given_up(void **state)
{
	struct petal_troupe_options options = troupe_of(four, 3);

	(void)state;
	spawn_hearer(&options);
	run_until(0);
	curses = true;
	length = 0;
	tell("b", FAIL);
	run_until(5000);
	curses = false;
	assert_text("[    0] b ends\n"
		    "[  100] b\n"
		    "[  100] b ends\n"
		    "[  300] b\n"
		    "[  300] b ends\n"
		    "[  700] b\n"
		    "[  700] b is given up\n"
		    "[  700] c is over\n"
		    "[  700] a is over\n");
	assert_int_equal(last.reason, -EPROTO);
	/* Its supervisor was at the message that said so. */
	assert_int_equal(last.crash.type, PETAL_SCHED_STOPPED);
	petal_sched_close(sched);
}

static int make_fail(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	(void)mail;
	tell("a", FAIL);
	return 0;
}

static void crash__names_the_message_and_who_sent_it(void **state)
{
	struct petal_troupe_options options = troupe_of(four, 4);
	struct petal_address culprit;

	(void)state;
	begin(&options);
	culprit = spawn(make_fail, NULL, 0);
	assert_ok(petal_sched_send(sched, culprit, SAY, NULL, 0));
	run_until(1);
	assert_int_equal(heard.reason, -EIO);
	assert_int_equal(heard.crash.type, FAIL);
	assert_true(petal_address_equal(heard.crash.from, culprit));
	petal_sched_close(sched);
}

static void begin__a_name_that_is_taken_ends_the_troupe(void **state)
{
	const struct petal_troupe_child twice[] = { four[0], four[1], four[0] };
	struct petal_troupe_options options = troupe_of(twice, 3);

	(void)state;
	spawn_hearer(&options);
	run_until(0);
	assert_text("[    0] a is given up\n");
	assert_int_equal(last.reason, -EEXIST);
	petal_sched_close(sched);
}

static void nested__a_spent_budget_is_a_failure_of_the_troupe(void **state)
{
	static const struct petal_troupe_child leaves[] = {
		PLAYER("leaf 1", AT_ONCE),
		PLAYER("leaf 2", AT_ONCE),
	};
	struct petal_troupe_options below = troupe_of(leaves, 2);
	const struct petal_troupe_child children[] = {
		four[0],
		{ .name = "below", .troupe = &below, .restart = AT_ONCE },
	};
	struct petal_troupe_options options = troupe_of(children, 2);
	struct petal_address leaf, other;

	(void)state;
	begin(&options);
	leaf = find("leaf 1");
	other = find("leaf 2");
	assert_text("[    0] a\n"
		    "[    0] leaf 1\n"
		    "[    0] leaf 2\n");
	for (unsigned i = 0; i < 4; i++) {
		assert_ok(petal_sched_send(sched, leaf, FAIL, NULL, 0));
		run_until(i);
	}
	assert_text("[    0] leaf 1 ends\n"
		    "[    0] leaf 1\n"
		    "[    0] leaf 1 ends\n"
		    "[    0] leaf 1\n"
		    "[    1] leaf 1 ends\n"
		    "[    1] leaf 1\n"
		    "[    2] leaf 1 is given up\n"
		    "[    2] leaf 2 is over\n"
		    "[    2] below ends\n"
		    "[    2] leaf 1\n"
		    "[    2] leaf 2\n");
	/* The name is of the tree, whatever ends below. */
	assert_true(petal_address_equal(find("leaf 2"), other));
	assert_ok(petal_sched_send(sched, leaf, SAY, NULL, 0));
	run_until(4);
	assert_text("[    3] leaf 1 is there\n");
	petal_sched_close(sched);
}

/* ---- the end ---- */

static void end__the_last_first_and_nobody_is_left(void **state)
{
	static const struct petal_troupe_child leaves[] = {
		PLAYER("leaf 1", AT_ONCE),
		PLAYER("leaf 2", AT_ONCE),
	};
	struct petal_troupe_options below = troupe_of(leaves, 2);
	struct petal_troupe_child children[] = {
		four[0],
		{ .name = "below", .troupe = &below, .restart = AT_ONCE },
		four[1],
		four[2],
	};
	struct petal_troupe_options options = troupe_of(children, 4);
	struct petal_address supervisor;

	(void)state;
	options.grace_ns = PETAL_MS(500);
	children[2].actor.traps_exits = true;
	children[3].actor.traps_exits = true;
	children[3].actor.behave = linger;
	supervisor = begin(&options);
	length = 0;
	assert_ok(petal_sched_end(sched, supervisor));
	run_until(1000);
	assert_text("[  500] c is over\n"
		    "[  500] b puts its things in order\n"
		    "[  500] b is over\n"
		    "[  500] leaf 2 is over\n"
		    "[  500] leaf 1 is over\n"
		    "[  500] below is over\n"
		    "[  500] a is over\n");
	assert_int_equal(counts().ended, counts().spawned);
	petal_sched_close(sched);
}

static void end__while_one_waits_to_be_started_is_for_good(void **state)
{
	struct petal_troupe_options options = troupe_of(four, 2);
	struct petal_address supervisor, a;

	(void)state;
	supervisor = begin(&options);
	a = find("a");
	length = 0;
	tell("a", FAIL);
	run_until(50);
	assert_ok(petal_sched_end(sched, supervisor));
	run_until(1000);
	assert_text("[    0] a ends\n"
		    "[   50] b is over\n");
	assert_int_equal(counts().ended, counts().spawned);
	assert_outcome(petal_sched_send(sched, a, SAY, NULL, 0), -ESRCH);
	/* Whoever has that name now is another. */
	assert_ok(petal_sched_name(sched, spawn(idle, NULL, 0), "a"));
	assert_outcome(petal_sched_send(sched, a, SAY, NULL, 0), -ESRCH);
	petal_sched_close(sched);
}

/* Begins a troupe, and fails. */
static int abandon(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	struct petal_address troupe;

	(void)actor;
	if (mail->type != BEGIN)
		return -EIO;
	return petal_troupe_spawn(sched, *(struct petal_troupe_options **)state,
				  &troupe);
}

static void end__of_who_has_spawned_it_is_its_end(void **state)
{
	struct petal_troupe_options options = troupe_of(four, 4);
	const struct petal_troupe_options *shared = &options;
	struct petal_address parent;

	(void)state;
	now_ns = 0;
	open_with((struct petal_sched_options){ 0 });
	parent = spawn(abandon, &shared, sizeof(shared));
	assert_ok(petal_sched_send(sched, parent, BEGIN, NULL, 0));
	run_until(1);
	assert_int_equal(counts().spawned, 6);
	assert_ok(petal_sched_send(sched, parent, FAIL, NULL, 0));
	run_until(2);
	assert_int_equal(counts().ended, 6);
	length = 0;
	petal_sched_close(sched);
}

/* Its supervisor hears of its end twice. */
static int link_back(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	if (mail->type == BEGIN)
		assert_ok(petal_sched_link(sched, mail->from));
	return play(actor, state, mail);
}

static void end__is_heard_once_however_often_it_is_told(void **state)
{
	struct petal_troupe_child children[] = { four[0], four[1] };
	struct petal_troupe_options options = troupe_of(children, 2);

	(void)state;
	children[0].actor.behave = link_back;
	begin(&options);
	length = 0;
	tell("a", FAIL);
	run_until(200);
	assert_text("[    0] a ends\n"
		    "[  100] a\n");
	petal_sched_close(sched);
}

/* ---- without memory, and on many threads ---- */

/* Holds all letters there are, for a second; when it first finds none, others share theirs. */
static int hoard(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	unsigned failures = 0;

	(void)actor;
	(void)state;
	while (mail->type == BEGIN && failures < 2)
		failures += petal_sched_after(sched, PETAL_S(1), SAY, NULL, 0) <
			    0;
	return 0;
}

static void memory__that_is_full_only_delays(void **state)
{
	struct petal_troupe_options options = troupe_of(four, 4);
	struct petal_address hoarder, supervisor;

	(void)state;
	now_ns = 0;
	length = 0;
	open_with((struct petal_sched_options){ .memory_bytes = 2 << 20,
						.actors_max = 100 });
	assert_ok(petal_troupe_spawn(sched, &options, &supervisor));
	hoarder = spawn(hoard, NULL, 0);
	run_until(0);
	assert_ok(petal_sched_send(sched, hoarder, BEGIN, NULL, 0));
	assert_ok(petal_sched_end(sched, supervisor));
	run_until(900);
	assert_true(counts().refused > 0);
	run_until(1100);
	assert_int_equal(counts().ended, 5);
	length = 0;
	petal_sched_close(sched);
}

/* As many as there are places for. */
static int fill(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	const struct petal_sched_spec spec = { .behave = idle };
	struct petal_address *newest = state;

	(void)actor;
	(void)mail;
	while (petal_sched_spawn(sched, &spec, newest) == 0)
		;
	return 0;
}

static void places__that_are_all_taken_are_no_failure_of_a_child(void **state)
{
	struct petal_troupe_options options = troupe_of(four, 1);
	struct petal_address newest = { 0 };

	(void)state;
	begin_with(&options, (struct petal_sched_options){ .actors_max = 1 });
	tell("a", FAIL);
	run_until(1);
	assert_ok(petal_sched_send(sched, spawn(fill, &newest, 0), BEGIN, NULL,
				   0));
	run_until(150);
	assert_ok(petal_sched_end(sched, newest));
	run_until(200);
	assert_text("[    0] a\n"
		    "[    0] a ends\n"
		    "[  150] a\n");
	petal_sched_close(sched);
}

/* The second message takes the memory that the first one leaves. */
static void begin_to_hoard(struct petal_address hoarder)
{
	for (unsigned i = 0; i < 2; i++)
		assert_ok(petal_sched_send(sched, hoarder, BEGIN, NULL, 0));
}

static void memory__that_is_full_is_no_failure_of_a_child(void **state)
{
	struct petal_troupe_options options = troupe_of(four, 1);
	struct petal_address hoarder, supervisor;

	(void)state;
	now_ns = 0;
	length = 0;
	open_with((struct petal_sched_options){ .memory_bytes = 2 << 20,
						.actors_max = 100 });
	hoarder = spawn(hoard, NULL, 0);
	begin_to_hoard(hoarder);
	assert_ok(petal_troupe_spawn(sched, &options, &supervisor));
	run_until(1500);
	assert_text("[ 1000] a\n");
	tell("a", FAIL);
	run_until(1550);
	begin_to_hoard(hoarder);
	run_until(3000);
	assert_text("[ 1500] a ends\n"
		    "[ 2550] a\n");
	petal_sched_close(sched);
}

static _Atomic uint64_t begun;

static int count_and_fail(struct petal_actor *actor, void *state,
			  const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	begun += mail->type == BEGIN;
	return mail->type == FAIL ? -EIO : 0;
}

#define MANY 16u

static void write_while_they_fail(enum petal_supervisor_strategy strategy,
				  uint64_t crashes)
{
	static char names[MANY][8];
	struct petal_troupe_child children[MANY];
	const struct petal_troupe_options options = {
		.strategy = strategy,
		.child_count = MANY,
		.children = children,
	};
	struct petal_address address[MANY], supervisor;

	for (unsigned i = 0; i < MANY; i++) {
		snprintf(names[i], sizeof(names[i]), "%u", i);
		children[i] = (struct petal_troupe_child){
			.name = names[i],
			.actor = { .behave = count_and_fail,
				   .first = { .type = BEGIN } },
			/* Forgotten at once. */
			.restart = { .restarts_max = 1, .window_ns = 1 },
		};
	}
	begun = 0;
	open_with((struct petal_sched_options){ .threads = 4 });
	assert_ok(petal_troupe_spawn(sched, &options, &supervisor));
	await_quiet();
	for (unsigned i = 0; i < MANY; i++)
		address[i] = find(names[i]);
	for (uint64_t sent = 0; sent < crashes;) {
		int err = petal_sched_send(sched, address[sent % MANY], FAIL,
					   NULL, 0);

		assert_true(err == 0 || err == -EAGAIN);
		sent += err == 0;
	}
	await_quiet();
	assert_true(begun <= counts().spawned - 1);
	assert_int_equal(counts().spawned - counts().ended, MANY + 1);
	assert_ok(petal_sched_end(sched, supervisor));
	await_quiet();
	assert_int_equal(counts().spawned, counts().ended);
	petal_sched_close(sched);
}

static void restart__goes_on_while_many_write(void **state)
{
	uint64_t crashes = petal_test_rounds(20000);

	(void)state;
	write_while_they_fail(PETAL_SUPERVISOR_ONE_FOR_ONE, crashes);
	write_while_they_fail(PETAL_SUPERVISOR_REST_FOR_ONE, crashes / 10);
	write_while_they_fail(PETAL_SUPERVISOR_ONE_FOR_ALL, crashes / 10);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(spawn__options_out_of_range_are_refused),
		cmocka_unit_test(one_for_one__the_address_outlives_the_actor),
		cmocka_unit_test(supervisor__by_its_name_is_whoever_has_that),
		cmocka_unit_test(
			all__go_down_in_reverse_and_come_back_in_order),
		cmocka_unit_test(rest__those_before_go_on),
		cmocka_unit_test(policy__says_who_comes_back),
		cmocka_unit_test(
			storm__a_child_that_fails_in_its_first_message_is_given_up),
		cmocka_unit_test(crash__names_the_message_and_who_sent_it),
		cmocka_unit_test(begin__a_name_that_is_taken_ends_the_troupe),
		cmocka_unit_test(
			nested__a_spent_budget_is_a_failure_of_the_troupe),
		cmocka_unit_test(end__the_last_first_and_nobody_is_left),
		cmocka_unit_test(
			end__while_one_waits_to_be_started_is_for_good),
		cmocka_unit_test(end__of_who_has_spawned_it_is_its_end),
		cmocka_unit_test(end__is_heard_once_however_often_it_is_told),
		cmocka_unit_test(memory__that_is_full_only_delays),
		cmocka_unit_test(memory__that_is_full_is_no_failure_of_a_child),
		cmocka_unit_test(
			places__that_are_all_taken_are_no_failure_of_a_child),
		cmocka_unit_test(restart__goes_on_while_many_write),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
