/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers what fabric/registry/registry.h promises when a voter's directory is lost: it has no
 * vote until the others have told it what there is, and then it has one again. Three
 * voters, each in a process of its own.
 */
#include "tests/unit/fabric/voters.h"

#include "tests/parallel.h"

/* A leader would be there after two of these at the latest. */
#define ELECTIONS 6

static void lose_log(struct cluster *c, unsigned i)
{
	char *dir;

	assert_true(asprintf(&dir, "%s/%u", c->dir, i) > 0);
	petal_test_tmpdir_remove(dir);
}

static unsigned awaited(struct cluster *c, unsigned i)
{
	return (unsigned)ask(c, i, (struct order){ .type = ORDER_AWAITED })
		.status;
}

/* It hears the others one after the other. */
static void assert_awaited(struct cluster *c, unsigned i, unsigned count)
{
	struct timespec pause = { .tv_nsec = (long)PETAL_MS(20) };
	uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS;

	while (awaited(c, i) != count) {
		assert_true(petal_clock_now_ns() < until_ns);
		nanosleep(&pause, NULL);
	}
}

static void vote_await(struct cluster *c, unsigned i)
{
	struct timespec pause = { .tv_nsec = (long)PETAL_MS(20) };
	uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS;

	while (ask(c, i, (struct order){ .type = ORDER_JOINS }).status) {
		assert_true(petal_clock_now_ns() < until_ns);
		nanosleep(&pause, NULL);
	}
}

/* Nobody leads, for much longer than an election takes. */
static void assert_no_leader(struct cluster *c, unsigned i)
{
	struct timespec pause = { .tv_nsec = (long)PETAL_MS(20) };
	uint64_t until_ns = petal_clock_now_ns() +
			    ELECTIONS * PETAL_MS(PETAL_REGISTRY_ELECTION_MS);

	while (petal_clock_now_ns() < until_ns) {
		assert_int_equal(counted(c, i).leader, 0);
		nanosleep(&pause, NULL);
	}
}

static void lost_log__elects_nobody_who_lacks_a_change(void **state)
{
	struct cluster *c = *state;
	unsigned leader = leader_await(c, 0);
	unsigned late = (leader + 1) % VOTERS, lost = (leader + 2) % VOTERS;
	uint64_t version;

	cas_surely(c, "early", "1");
	kill_hard(c, late);
	version = cas_surely(c, "last", "2");
	assert_key(c, lost, "last", version, "2");
	kill_hard(c, lost);
	lose_log(c, lost);
	kill_hard(c, leader);

	/* These two are a majority, and know nothing of the last change. */
	start(c, late);
	start(c, lost);
	assert_no_leader(c, late);
	assert_awaited(c, lost, 1);

	start(c, leader);
	leader_await(c, 0);
	for (unsigned i = 0; i < VOTERS; i++)
		assert_key(c, i, "last", version, "2");
}

static void lost_log__comes_back_with_a_vote(void **state)
{
	struct cluster *c = *state;
	uint64_t version = cas_surely(c, "before", "1");

	for (unsigned round = 0; round < c->rounds; round++) {
		unsigned lost = (leader_await(c, 0) + round) % VOTERS;
		unsigned other = (lost + 1) % VOTERS;

		kill_hard(c, lost);
		lose_log(c, lost);
		start(c, lost);
		assert_key(c, lost, "before", version, "1");
		assert_awaited(c, lost, 0);
		vote_await(c, lost);
		/* It is needed for a majority now. */
		kill_hard(c, other);
		leader_await(c, c->members[other].node);
		assert_key(c, lost, "before", version, "1");
		start(c, other);
	}
}

static void lost_log__does_not_wait_for_an_election_timeout(void **state)
{
	struct cluster *c = *state;
	unsigned lost = (leader_await(c, 0) + 1) % VOTERS;
	uint64_t begun_ns;

	cas_surely(c, "before", "1");
	kill_hard(c, lost);
	lose_log(c, lost);
	start(c, lost);
	assert_awaited(c, lost, 0);
	begun_ns = petal_clock_now_ns();
	vote_await(c, lost);
	assert_in_range(petal_clock_now_ns() - begun_ns, 0,
			PETAL_MS(SLOW_ELECTION_MS));
}

/* The next leader, who would give it its vote, cannot come: an operator decides. */
static void lost_log__gets_its_vote_by_word(void **state)
{
	struct cluster *c = *state;
	int status;

	cas_surely(c, "before", "1");
	/* If the node gets its vote before the kill, the situation is set up again. */
	do {
		unsigned leader = leader_await(c, 0);
		unsigned lost = (leader + 1) % VOTERS;
		unsigned other = (leader + 2) % VOTERS;

		kill_hard(c, lost);
		lose_log(c, lost);
		start(c, lost);
		while (awaited(c, lost) != 0)
			;
		kill_hard(c, other);
		status = ask(c, lost, (struct order){ .type = ORDER_TRUST })
				 .status;
		if (status == -EALREADY)
			start(c, other);
	} while (status == -EALREADY);
	assert_ok(status);
	cas_surely(c, "after", "2");
}

/* While it has no vote yet, and again before it has one. */
static void lost_log__survives_kills_while_it_joins(void **state)
{
	struct cluster *c = *state;
	uint64_t version = cas_surely(c, "before", "1");
	unsigned lost = (leader_await(c, 0) + 1) % VOTERS;

	kill_hard(c, lost);
	lose_log(c, lost);
	for (unsigned kill = 0; kill < 5 * c->rounds; kill++) {
		struct timespec pause = { .tv_nsec = (long)PETAL_MS(kill % 10 *
								    25) };

		start(c, lost);
		nanosleep(&pause, NULL);
		kill_hard(c, lost);
	}
	start(c, lost);
	assert_key(c, lost, "before", version, "1");
	vote_await(c, lost);
	kill_hard(c, (lost + 1) % VOTERS);
	leader_await(c, c->members[(lost + 1) % VOTERS].node);
}

/* The caller may have a journal by then, and say that the registry must be there. */
static void lost_log__survives_a_kill_while_it_asks(void **state)
{
	struct cluster *c = *state;
	struct petal_registry *registry = NULL;
	struct petal_registry_options options;
	char dir[256];

	leader_await(c, 0);
	for (unsigned i = 0; i < VOTERS; i++)
		kill_hard(c, i);
	lose_log(c, 1);
	options_fill(c, 1, dir, sizeof(dir), &options);
	options.must_exist = true;
	assert_outcome(petal_registry_open(&options, &registry), -ENOENT);
	options.must_exist = false;
	assert_ok(petal_registry_open(&options, &registry));
	petal_registry_close(registry);
	options.must_exist = true;
	assert_ok(petal_registry_open(&options, &registry));
	petal_registry_close(registry);
}

/* All voters are killed, and only @kept still has its log when they start again. */
static void restart_with_one_log(struct cluster *c, unsigned kept)
{
	for (unsigned i = 0; i < VOTERS; i++)
		kill_hard(c, i);
	for (unsigned i = 0; i < VOTERS; i++)
		if (i != kept)
			lose_log(c, i);
	for (unsigned i = 0; i < VOTERS; i++)
		start(c, i);
}

static void two_lost_logs__wait_for_an_operator(void **state)
{
	struct cluster *c = *state;
	unsigned leader = leader_await(c, 0);
	uint64_t version = cas_surely(c, "before", "1");
	bool is_trusted = false;

	for (unsigned i = 0; i < VOTERS; i++)
		assert_key(c, i, "before", version, "1");
	restart_with_one_log(c, leader);
	assert_no_leader(c, leader);
	for (unsigned i = 0; i < VOTERS; i++) {
		struct order trust = { .type = ORDER_TRUST };
		int status;

		if (!is_trusted)
			assert_awaited(c, i, i == leader ? 0 : 1);
		status = ask(c, i, trust).status;
		/* By the first word there may be a leader, who is quicker than we. */
		if (i == leader || (is_trusted && status == -EALREADY))
			assert_outcome(status, -EALREADY);
		else
			assert_ok(status);
		is_trusted |= i != leader;
	}
	leader_await(c, 0);
	for (unsigned i = 0; i < VOTERS; i++)
		assert_key(c, i, "before", version, "1");
}

static void pause_ms(unsigned ms)
{
	struct timespec pause = { .tv_sec = ms / 1000,
				  .tv_nsec = (long)PETAL_MS(ms % 1000) };

	nanosleep(&pause, NULL);
}

static void give_vote(struct cluster *c, unsigned i)
{
	assert_ok(ask(c, i, (struct order){ .type = ORDER_TRUST }).status);
	vote_await(c, i);
}

static void assert_awaits_only(struct cluster *c, unsigned i, unsigned other)
{
	uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS;

	for (;; pause_ms(20)) {
		struct answer answer =
			ask(c, i, (struct order){ .type = ORDER_AWAITED });

		if (answer.status == 1 &&
		    answer.awaited[0] == c->members[other].node)
			return;
		assert_true(petal_clock_now_ns() < until_ns);
	}
}

static void file_await(struct cluster *c, unsigned i, const char *name)
{
	uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS;
	char path[256];

	snprintf(path, sizeof(path), "%s/%u/%s", c->dir, i, name);
	for (; access(path, F_OK) < 0; pause_ms(20))
		assert_true(petal_clock_now_ns() < until_ns);
}

/* Voters 1 and 2 lose their logs, and hear voter 0 before it is stopped. */
static uint64_t lose_two_and_stop_the_third(struct cluster *c)
{
	uint64_t version = cas_surely(c, "before", "1");

	assert_key(c, 0, "before", version, "1");
	restart_with_one_log(c, 0);
	assert_awaits_only(c, 1, 2);
	assert_awaits_only(c, 2, 1);
	kill(c->pid[0], SIGSTOP);
	assert_int_equal(waitpid(c->pid[0], NULL, WUNTRACED), c->pid[0]);
	return version;
}

static uint64_t trust_two_beside_a_stopped_one(struct cluster *c)
{
	uint64_t version = lose_two_and_stop_the_third(c);

	give_vote(c, 1);
	give_vote(c, 2);
	return version;
}

static void assert_recovered(struct cluster *c, uint64_t version)
{
	for (unsigned i = 0; i < VOTERS; i++) {
		assert_key(c, i, "before", version, "1");
		assert_awaited(c, i, 0);
	}
}

/* Two voters with empty logs are a majority, but must not elect one of them. */
static void two_lost_logs__wait_for_a_slow_third_one(void **state)
{
	struct cluster *c = *state;
	uint64_t version = trust_two_beside_a_stopped_one(c);

	/* A voter that was never heard is given up after 5 s. */
	pause_ms(6500);
	kill(c->pid[0], SIGCONT);
	assert_recovered(c, version);
}

static void two_lost_logs__still_wait_after_a_restart(void **state)
{
	struct cluster *c = *state;
	uint64_t version = lose_two_and_stop_the_third(c);

	/* One restart before the operator's word, and one after it. */
	for (unsigned i = 1; i < VOTERS; i++) {
		file_await(c, i, "survivor");
		kill_hard(c, i);
		start(c, i);
		give_vote(c, i);
	}
	for (unsigned i = 0; i < VOTERS; i++)
		kill_hard(c, i);
	start(c, 1);
	start(c, 2);
	assert_no_leader(c, 1);
	assert_awaits_only(c, 1, 0);
	start(c, 0);
	assert_recovered(c, version);

	/* The wait is over for good. */
	for (unsigned i = 0; i < VOTERS; i++)
		kill_hard(c, i);
	start(c, 1);
	start(c, 2);
	assert_key(c, 1, "before", version, "1");
}

static void two_lost_logs__give_up_the_third_one_by_word(void **state)
{
	struct cluster *c = *state;
	unsigned leader = leader_await(c, 0);
	struct petal_registry_options options;
	char dir[256];

	/* After a second election the term is at least 3. */
	kill_hard(c, leader);
	leader_await(c, c->members[leader].node);
	start(c, leader);
	lose_two_and_stop_the_third(c);
	kill_hard(c, 0);

	/* Voter 1 begins with term 1. Voter 2 then joins with the term of voter 0. */
	give_vote(c, 1);
	file_await(c, 2, "identity");
	kill_hard(c, 2);
	start(c, 2);
	give_vote(c, 2);
	assert_awaits_only(c, 2, 0);

	/* Voter 2 elects no empty candidate until it has given up voter 0, too. */
	give_vote(c, 1);
	assert_awaited(c, 1, 0);
	kill_hard(c, 1);
	start(c, 1);
	assert_no_leader(c, 1);

	/* It never stands itself, so voter 1 has to learn its term from a refusal. */
	kill_hard(c, 2);
	options_fill(c, 2, dir, sizeof(dir), &options);
	options.election_ms = 2 * PATIENCE_NS / PETAL_MS(1);
	start_as(c, 2, &options);
	give_vote(c, 2);
	cas_surely(c, "after", "2");
	assert_awaited(c, 1, 0);
	assert_awaited(c, 2, 0);
}

/* With these heartbeats, a leader needs more than half a second to send its entries. */
static void two_lost_logs__let_a_slow_leader_finish(void **state)
{
	struct cluster *c = *state;
	uint64_t version = trust_two_beside_a_stopped_one(c);
	struct petal_registry_options options;
	char dir[256];

	kill_hard(c, 0);
	options_fill(c, 0, dir, sizeof(dir), &options);
	options.election_ms = 1800;
	options.heartbeat_ms = 600;
	start_as(c, 0, &options);
	assert_recovered(c, version);
}

static void new_cluster__begins_when_all_three_are_there(void **state)
{
	struct cluster *c = cluster_new(VOTERS);

	*state = c;
	start(c, 0);
	start(c, 1);
	assert_no_leader(c, 0);
	assert_awaited(c, 0, 1);
	start(c, 2);
	leader_await(c, 0);
	for (unsigned i = 0; i < VOTERS; i++)
		assert_awaited(c, i, 0);
}

#define THREE(name) cmocka_unit_test_setup_teardown(name, setup_three, teardown)

int main(void)
{
	struct CMUnitTest tests[] = {
		THREE(lost_log__elects_nobody_who_lacks_a_change),
		THREE(lost_log__comes_back_with_a_vote),
		cmocka_unit_test_setup_teardown(
			lost_log__does_not_wait_for_an_election_timeout,
			setup_slow, teardown),
		THREE(lost_log__gets_its_vote_by_word),
		THREE(lost_log__survives_kills_while_it_joins),
		THREE(lost_log__survives_a_kill_while_it_asks),
		THREE(two_lost_logs__wait_for_an_operator),
		THREE(two_lost_logs__wait_for_a_slow_third_one),
		THREE(two_lost_logs__still_wait_after_a_restart),
		THREE(two_lost_logs__give_up_the_third_one_by_word),
		cmocka_unit_test_setup_teardown(
			two_lost_logs__let_a_slow_leader_finish, setup_calm,
			teardown),
		cmocka_unit_test_teardown(
			new_cluster__begins_when_all_three_are_there, teardown),
	};

	signal(SIGPIPE, SIG_IGN);
	petal_test_split(tests, 12);
	return cmocka_run_group_tests_name("registry_lost", tests, NULL, NULL);
}
