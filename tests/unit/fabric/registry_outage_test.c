/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers what fabric/registry/registry.h promises when all voters are killed at once, again and
 * again, while the registry changes: each of them starts again, and all of them have the
 * same keys. Three voters, each in a process of its own.
 *
 *   PETAL_TEST_ROUNDS=N   how often; PETAL_TEST_SEED=N   which kills
 */
#include "tests/unit/fabric/voters.h"

#include <fcntl.h>

#include "tests/parallel.h"

#define CHANGES_MOST 300
#define PAUSE_MS_MOST 100
#define SNAPSHOT_MS 100

/* C-Raft calls this one. A snapshot takes long, as on a slow disk. */
int rename(const char *from, const char *to)
{
	struct timespec pause = { .tv_nsec = (long)PETAL_MS(SNAPSHOT_MS) };

	if (strstr(from, "snapshot") != NULL)
		nanosleep(&pause, NULL);
	return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

static unsigned below(unsigned limit)
{
	return (unsigned)rand() % limit;
}

static void pause_some(unsigned most_ms)
{
	struct timespec pause = { .tv_nsec = (long)PETAL_US(
					  below(most_ms * 1000)) };

	nanosleep(&pause, NULL);
}

/* The others never say that they are killed, as when a host loses its power. */
static void kill_all(struct cluster *c)
{
	for (unsigned i = 0; i < VOTERS; i++)
		kill(c->pid[i], SIGSTOP);
	for (unsigned i = 0; i < VOTERS; i++)
		kill_hard(c, i);
}

static void start_all(struct cluster *c)
{
	unsigned first = below(VOTERS), step = 1 + below(2);

	for (unsigned i = 0; i < VOTERS; i++) {
		start(c, (first + i * step) % VOTERS);
		pause_some(PAUSE_MS_MOST);
	}
}

/* Changes keys at the leader, and returns while that goes on. */
static void begin_changes(struct cluster *c, unsigned leader)
{
	struct order fill = { .type = ORDER_FILL,
			      .count = 1 + below(CHANGES_MOST),
			      .window = 1 + below(FILL_WINDOW) };

	order_send(c, leader, fill);
	pause_some(2 * PAUSE_MS_MOST);
}

static struct answer digest(struct cluster *c, unsigned i)
{
	return ask(c, i, (struct order){ .type = ORDER_DIGEST });
}

/*
 * All have the same keys as soon as they have come equally far. A voter may apply a
 * change between its digest and its revision, so a difference counts only if it stays.
 */
static void assert_same_keys(struct cluster *c)
{
	uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS / 2;
	struct answer all[VOTERS];
	bool same;

	do {
		pause_some(20);
		same = true;
		for (unsigned i = 0; i < VOTERS; i++) {
			all[i] = digest(c, i);
			same &= all[i].counted.revision ==
					all[0].counted.revision &&
				all[i].version == all[0].version;
		}
	} while (!same && petal_clock_now_ns() < until_ns);
	for (unsigned i = 1; i < VOTERS; i++) {
		assert_int_equal(all[i].counted.revision,
				 all[0].counted.revision);
		assert_int_equal(all[i].version, all[0].version);
	}
}

/* Plays each second round, from @first on. */
static void play(struct cluster *c, unsigned first)
{
	unsigned seed = (unsigned)petal_test_setting("PETAL_TEST_SEED", 1);

	for (unsigned round = first; round < 10 * c->rounds; round += 2) {
		srand(seed * 100000 + round);
		begin_changes(c, leader_await(c, 0));
		kill_all(c);
		start_all(c);
		/* The next outages come while logs are still corrected. */
		for (unsigned more = below(4); more > 0; more--) {
			pause_some(4 * PAUSE_MS_MOST);
			kill_all(c);
			start_all(c);
		}
		leader_await(c, 0);
		assert_same_keys(c);
	}
}

static void even_outages__leave_the_same_keys_everywhere(void **state)
{
	play(*state, 0);
}

static void odd_outages__leave_the_same_keys_everywhere(void **state)
{
	play(*state, 1);
}

#define THREE(name) cmocka_unit_test_setup_teardown(name, setup_three, teardown)

int main(void)
{
	struct CMUnitTest tests[] = {
		THREE(even_outages__leave_the_same_keys_everywhere),
		THREE(odd_outages__leave_the_same_keys_everywhere),
	};

	signal(SIGPIPE, SIG_IGN);
	petal_test_split(tests, 2);
	return cmocka_run_group_tests_name("registry_outage", tests, NULL,
					   NULL);
}
