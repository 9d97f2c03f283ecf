/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers fabric/registry/generation.h over real sockets and files: three voters,
 * each in a process of its own, get other members, while some of them are killed,
 * away, or lose their directories. All that was acknowledged stays.
 *
 * Harder: PETAL_TEST_ROUNDS=50 registry_generation_test kills so many more.
 */
#include "tests/unit/fabric/voters.h"

#include "tests/parallel.h"

#include <sys/syscall.h>

#include "fabric/registry/stored.h"

#define NEW VOTERS /* the place of the member that comes later */

/* A voter that is started with this socket reports each new base, and waits for an answer. */
static int base_fd = -1;

int renameat(int from_fd, const char *from, int to_fd, const char *to)
{
	char byte = 0;

	if (base_fd >= 0 && strncmp(to, "base.", 5) == 0 &&
	    (write(base_fd, &byte, 1) != 1 || read(base_fd, &byte, 1) != 1))
		return -1;
	return (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, 0);
}

/* The list of the first members, each in a domain of its own. */
static struct petal_nodes list_of(const struct cluster *c, unsigned count)
{
	struct petal_config config = { .node_count = count };
	struct petal_nodes list;

	for (unsigned i = 0; i < count; i++) {
		struct petal_config_node *node = &config.nodes[i];

		node->member.node = c->members[i].node;
		node->votes = i < VOTERS;
		snprintf(node->member.name, sizeof(node->member.name), "n%u",
			 i);
		snprintf(node->member.domain, sizeof(node->member.domain),
			 "d%u", i);
		snprintf(node->member.address, sizeof(node->member.address),
			 "10.0.0.1:%u", 7101 + i);
		strcpy(node->registry, c->members[i].address);
	}
	petal_nodes_begin(&list, &config);
	return list;
}

static void begin_change(struct cluster *c, unsigned i,
			 const struct petal_nodes *list, uint64_t version)
{
	struct order order = { .type = ORDER_CAS, .version = version };
	char value[PETAL_REGISTRY_VALUE_MAX];
	int length = petal_nodes_encode(list, value);

	assert_in_range(length, 1, VALUE_BYTES);
	strcpy(order.key, PETAL_NODES_KEY);
	memcpy(order.value, value, (size_t)length);
	order.length = (uint32_t)length;
	order_send(c, i, order);
}

/* The present list, as a member knows it. Returns its version; 0: there is none. */
static uint64_t read_list(struct cluster *c, unsigned i,
			  struct petal_nodes *ret_list)
{
	struct order order = { .type = ORDER_LOOK };
	struct answer answer;

	strcpy(order.key, PETAL_NODES_KEY);
	answer = ask(c, i, order);
	if (answer.status != 0)
		return 0;
	assert_ok(petal_nodes_parse(answer.value, answer.length, ret_list));
	return answer.version;
}

/*
 * Through elections, as petald does: a change whose answer is lost is looked up. Returns a
 * member that has the new list.
 */
static unsigned change_surely(struct cluster *c, struct petal_nodes *list)
{
	uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS;

	while (petal_clock_now_ns() < until_ns) {
		unsigned leader = leader_await(c, 0);
		struct petal_nodes present = { .generation = 1 };
		uint64_t version = read_list(c, leader, &present);
		int status;

		if (present.generation >= list->generation)
			return leader;
		begin_change(c, leader, list, version);
		status = answer_read(c, leader).status;
		if (status == 0)
			return leader;
		assert_true(status == -PETAL_ENOTLEADER ||
			    status == -PETAL_EUNKNOWN ||
			    status == -PETAL_ECONFLICT);
	}
	fail_msg("the list cannot be changed");
	return 0;
}

/* Starts a new member, whose file has itself and one of the others. */
static void start_new(struct cluster *c, unsigned i, unsigned other)
{
	struct petal_registry_member members[2] = { c->members[i],
						    c->members[other] };
	struct petal_registry_options options;
	char dir[256];

	options_fill(c, i, dir, sizeof(dir), &options);
	options.members = members;
	options.member_count = 2;
	start_as(c, i, &options);
}

static void member_make(struct cluster *c, unsigned i)
{
	c->members[i] = (struct petal_registry_member){ .node = 20 + i };
	snprintf(c->members[i].address, sizeof(c->members[i].address),
		 "127.0.0.1:%u", port_find());
	c->fd[i] = -1;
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

/* Adds a member, which has all keys at the end, and no vote yet. */
static struct petal_nodes add_new(struct cluster *c)
{
	struct petal_nodes list;

	member_make(c, NEW);
	list = list_of(c, NEW + 1);
	list.generation = 2;
	change_surely(c, &list);
	start_new(c, NEW, 0);
	c->count = NEW + 1;
	vote_await(c, NEW);
	return list;
}

static void change__keeps_keys_and_versions_for_all(void **state)
{
	struct cluster *c = *state;
	uint64_t before = cas_surely(c, "before", "1"), after;

	add_new(c);
	for (unsigned i = 0; i < c->count; i++)
		assert_key(c, i, "before", before, "1");
	after = cas_surely(c, "after", "2");
	assert_true(after > before);
	for (unsigned i = 0; i < c->count; i++)
		assert_key(c, i, "after", after, "2");
	/* And after a restart of all. */
	for (unsigned i = 0; i < c->count; i++)
		kill_hard(c, i);
	for (unsigned i = 0; i < VOTERS; i++)
		start(c, i);
	start_new(c, NEW, 1);
	for (unsigned i = 0; i < c->count; i++) {
		assert_key(c, i, "before", before, "1");
		assert_key(c, i, "after", after, "2");
	}
}

/* Two of the first three and the new one are a majority of four. */
static void new_member__votes_when_a_list_says_so(void **state)
{
	struct cluster *c = *state;
	struct petal_nodes list = add_new(c);
	bool up[PETAL_MEMBER_NODE_MAX + 1];
	unsigned lost;

	memset(up, true, sizeof(up));
	assert_true(petal_nodes_vote(&list, c->members[NEW].node, up));
	change_surely(c, &list);
	cas_surely(c, "before", "1");
	vote_await(c, NEW);
	for (unsigned round = 0; round < c->rounds; round++) {
		char key[32];

		lost = leader_await(c, 0);
		kill_hard(c, lost);
		leader_await(c, c->members[lost].node);
		snprintf(key, sizeof(key), "while/%u", round);
		cas_surely(c, key, "2");
		if (lost == NEW)
			start_new(c, lost, 0);
		else
			start(c, lost);
	}
}

/* It missed two lists, and has the file of the first day. */
static void member_that_was_away__follows(void **state)
{
	struct cluster *c = *state;
	unsigned away = (leader_await(c, 0) + 1) % VOTERS;
	struct petal_nodes list;
	uint64_t version;

	cas_surely(c, "before", "1");
	kill_hard(c, away);
	member_make(c, NEW);
	list = list_of(c, NEW + 1);
	list.generation = 2;
	change_surely(c, &list);
	list.generation = 3;
	change_surely(c, &list);
	version = cas_surely(c, "while", "2");
	start(c, away);
	assert_key(c, away, "while", version, "2");
	/* It is needed for a majority now. */
	kill_hard(c, (away + 1) % VOTERS);
	leader_await(c, c->members[(away + 1) % VOTERS].node);
	cas_surely(c, "after", "3");
	start(c, (away + 1) % VOTERS);
}

static void lost_directory__joins_the_present_generation(void **state)
{
	struct cluster *c = *state;
	uint64_t version = cas_surely(c, "before", "1");
	unsigned lost;
	char *dir;

	add_new(c);
	lost = (leader_await(c, 0) + 1) % VOTERS;
	kill_hard(c, lost);
	assert_true(asprintf(&dir, "%s/%u", c->dir, lost) > 0);
	petal_test_tmpdir_remove(dir);
	start(c, lost);
	assert_key(c, lost, "before", version, "1");
	vote_await(c, lost);
	kill_hard(c, (lost + 1) % VOTERS);
	leader_await(c, c->members[(lost + 1) % VOTERS].node);
	start(c, (lost + 1) % VOTERS);
}

/* The operator accepts the loss while the new directory learns the present generation. */
static void lost_directory__keeps_the_word_of_an_operator(void **state)
{
	struct cluster *c = *state;
	struct petal_nodes list = list_of(c, VOTERS);
	uint64_t version;
	char *dir, byte;
	int fds[2];

	list.generation = 2;
	change_surely(c, &list);
	version = cas_surely(c, "before", "1");
	assert_key(c, 1, "before", version, "1");
	kill_hard(c, 0);
	kill_hard(c, 2);
	assert_true(asprintf(&dir, "%s/0", c->dir) > 0);
	petal_test_tmpdir_remove(dir);
	assert_ok(socketpair(AF_UNIX, SOCK_STREAM, 0, fds));
	base_fd = fds[1];
	start(c, 0);
	base_fd = -1;
	close(fds[1]);
	assert_int_equal(read(fds[0], &byte, 1), 1);
	assert_ok(ask(c, 0, (struct order){ .type = ORDER_TRUST }).status);
	assert_int_equal(write(fds[0], &byte, 1), 1);
	vote_await(c, 0);
	assert_key(c, 0, "before", version, "1");
	close(fds[0]);
}

/* Both have their votes already when they learn the generation, and then its sender fails. */
static void two_lost_directories__wait_for_the_sender_of_the_base(void **state)
{
	struct timespec pause = { .tv_sec = 7 };
	struct cluster *c = *state;
	struct petal_nodes list = list_of(c, VOTERS);
	uint64_t version;
	char *dir, byte;
	int fds[2];

	list.generation = 2;
	change_surely(c, &list);
	version = cas_surely(c, "before", "1");
	assert_key(c, 0, "before", version, "1");
	for (unsigned i = 0; i < VOTERS; i++)
		kill_hard(c, i);
	assert_ok(socketpair(AF_UNIX, SOCK_STREAM, 0, fds));
	base_fd = fds[1];
	for (unsigned i = 1; i < VOTERS; i++) {
		assert_true(asprintf(&dir, "%s/%u", c->dir, i) > 0);
		petal_test_tmpdir_remove(dir);
		start(c, i);
		assert_ok(
			ask(c, i, (struct order){ .type = ORDER_TRUST }).status);
		vote_await(c, i);
		/* Its time does not run while the others start. */
		kill(c->pid[i], SIGSTOP);
	}
	base_fd = -1;
	start(c, 0);
	for (unsigned i = 1; i < VOTERS; i++) {
		kill(c->pid[i], SIGCONT);
		assert_int_equal(read(fds[0], &byte, 1), 1);
	}
	kill_hard(c, 0);
	assert_int_equal(write(fds[0], "go", 2), 2);
	nanosleep(&pause, NULL);
	assert_int_equal(counted(c, 1).leader, 0);
	start(c, 0);
	for (unsigned i = 0; i < VOTERS; i++)
		assert_key(c, i, "before", version, "1");
	close(fds[0]);
	close(fds[1]);
}

/* Its options name only itself, so it begins as a cluster of one. */
static void lost_directory_without_other_members__asks_all(void **state)
{
	struct timespec pause = { .tv_nsec = (long)PETAL_MS(20) };
	uint64_t version, until_ns = petal_clock_now_ns() + PATIENCE_NS;
	struct cluster *c = *state;
	struct petal_nodes list = list_of(c, VOTERS);
	struct petal_registry_options options;
	char dir[256];

	list.generation = 2;
	change_surely(c, &list);
	version = cas_surely(c, "before", "1");
	for (unsigned i = 0; i < VOTERS; i++)
		assert_key(c, i, "before", version, "1");
	kill_hard(c, 0);
	kill_hard(c, 1);
	options_fill(c, 0, dir, sizeof(dir), &options);
	petal_test_tmpdir_remove(strdup(dir));
	options.members = &c->members[0];
	options.member_count = 1;
	start_as(c, 0, &options);
	while (ask(c, 0, (struct order){ .type = ORDER_AWAITED }).status != 1) {
		assert_true(petal_clock_now_ns() < until_ns);
		assert_int_equal(ask(c, 0,
				     (struct order){ .type = ORDER_LOOK,
						     .key = "before" })
					 .status,
				 -ENOENT);
		nanosleep(&pause, NULL);
	}
	start(c, 1);
	vote_await(c, 0);
	assert_key(c, 0, "before", version, "1");
}

/* Its process is gone, and the next one listens elsewhere. */
static void moved_member__is_found_at_its_new_address(void **state)
{
	struct cluster *c = *state;
	unsigned moved = (leader_await(c, 0) + 1) % VOTERS;
	struct petal_nodes list;
	uint64_t version;

	kill_hard(c, moved);
	snprintf(c->members[moved].address, sizeof(c->members[moved].address),
		 "127.0.0.1:%u", port_find());
	list = list_of(c, VOTERS);
	list.generation = 2;
	change_surely(c, &list);
	version = cas_surely(c, "while", "2");
	start(c, moved);
	assert_key(c, moved, "while", version, "2");
}

/* The members have snapshots, which contain the list with the old addresses. */
static void stopped_members__keep_new_addresses(void **state)
{
	struct order fill = { .type = ORDER_FILL, .count = 100, .window = 16 };
	struct cluster *c = *state;
	struct petal_nodes list = list_of(c, VOTERS), found;
	char own[256], link[300];
	uint64_t version;

	list.generation = 2;
	change_surely(c, &list);
	cas_surely(c, "first", "1");
	while (counted(c, 0).snapshots_taken == 0)
		ask(c, leader_await(c, 0), fill);
	version = cas_surely(c, "before", "1");
	for (unsigned i = 0; i < VOTERS; i++)
		assert_key(c, i, "before", version, "1");
	for (unsigned i = 0; i < VOTERS; i++)
		stop(c, i);
	for (unsigned i = 0; i < VOTERS; i++)
		snprintf(c->members[i].address, sizeof(c->members[i].address),
			 "127.0.0.2:%u", port_find());
	list = list_of(c, VOTERS);
	list.generation = 2;
	snprintf(link, sizeof(link), "%s/registry", c->dir);
	for (unsigned i = 0; i < VOTERS; i++) {
		snprintf(own, sizeof(own), "%u", i);
		assert_ok(symlink(own, link));
		assert_ok(petal_stored_write(c->dir, &list));
		assert_ok(unlink(link));
		start(c, i);
	}
	cas_surely(c, "after", "2");
	assert_key(c, 0, "before", version, "1");
	assert_true(counted(c, 0).snapshots_restored > 0);
	read_list(c, 0, &found);
	assert_string_equal(found.at[1].registry, list.at[1].registry);
}

/*
 * A member is killed at some moment of a change, and comes back. Then the change is
 * done, or can be done, and nothing is lost.
 */
static void change__survives_kills_at_any_moment(void **state)
{
	struct cluster *c = *state;
	struct petal_nodes list;

	member_make(c, NEW);
	list = list_of(c, NEW + 1);
	for (unsigned round = 0; round < 8 * c->rounds; round++) {
		struct timespec pause = { .tv_nsec = (long)PETAL_MS(round * 37 %
								    400) };
		struct petal_nodes present = { .generation = 1 };
		unsigned leader, killed;
		uint64_t version;
		char key[32];

		snprintf(key, sizeof(key), "round/%u", round);
		version = cas_surely(c, key, "1");
		leader = leader_await(c, 0);
		killed = (leader + round) % VOTERS;
		list.generation++;
		begin_change(c, leader, &list, read_list(c, leader, &present));
		nanosleep(&pause, NULL);
		kill_hard(c, killed);
		if (killed != leader)
			(void)answer_read(c, leader);
		start(c, killed);
		change_surely(c, &list);
		for (unsigned i = 0; i < VOTERS; i++)
			assert_key(c, i, key, version, "1");
	}
}

/* Takes the vote of member 2. At the end, all members have begun the new log. */
static struct petal_nodes leave_two_voters(struct cluster *c)
{
	struct petal_nodes list = list_of(c, VOTERS);
	uint64_t version;

	list.at[0].votes = false;
	list.generation = 2;
	change_surely(c, &list);
	version = cas_surely(c, "before", "1");
	for (unsigned i = 0; i < VOTERS; i++) {
		assert_key(c, i, "before", version, "1");
		vote_await(c, i);
	}
	return list;
}

/* The follower dies before any member can begin the new log. */
static void third_voter__makes_up_for_one_that_dies_at_once(void **state)
{
	struct cluster *c = *state;
	struct petal_nodes list = leave_two_voters(c);
	unsigned dead;

	list.at[0].votes = true;
	list.generation++;
	dead = change_surely(c, &list) == 0 ? 1 : 0;
	kill_hard(c, dead);
	leader_await(c, c->members[dead].node);
	cas_surely(c, "after", "2");
}

/*
 * One of two voters has lost its directory. So this voter may have voted in the next generation
 * already. It must ask all others first, also after a restart.
 */
static void one_of_two_that_lost_its_directory__asks_in_the_next(void **state)
{
	struct timespec pause = { .tv_nsec = (long)PETAL_MS(20) };
	struct cluster *c = *state;
	struct petal_nodes list = leave_two_voters(c);
	uint64_t version, until_ns = petal_clock_now_ns() + PATIENCE_NS;
	char *dir;

	kill_hard(c, 0);
	assert_true(asprintf(&dir, "%s/0", c->dir) > 0);
	petal_test_tmpdir_remove(dir);
	/* A leader that stays would remember which entries the lost directory had. */
	kill_hard(c, 1);
	start(c, 1);
	start(c, 0);
	vote_await(c, 0);
	kill_hard(c, 0);
	start(c, 0);
	kill_hard(c, 2);
	list.at[0].votes = true;
	list.generation++;
	change_surely(c, &list);
	while (ask(c, 0, (struct order){ .type = ORDER_AWAITED }).status == 0) {
		assert_true(petal_clock_now_ns() < until_ns);
		nanosleep(&pause, NULL);
	}
	start(c, 2);
	version = cas_surely(c, "after", "2");
	assert_key(c, 0, "after", version, "2");
}

/* Member 0 is given up with a later list, and offers its base when it returns. */
static void base_of_a_lost_history__is_ignored(void **state)
{
	struct cluster *c = *state;
	struct timespec pause = { .tv_nsec = (long)PETAL_MS(20) };
	struct petal_nodes list = list_of(c, VOTERS);
	uint64_t version, fetched, until_ns;
	char *dir;

	list.generation = 2;
	change_surely(c, &list);
	assert_key(c, 0, "lost", cas_surely(c, "lost", "1"), "1");
	for (unsigned i = 0; i < VOTERS; i++)
		kill_hard(c, i);
	for (unsigned i = 1; i < VOTERS; i++) {
		assert_true(asprintf(&dir, "%s/%u", c->dir, i) > 0);
		petal_test_tmpdir_remove(dir);
		start(c, i);
		assert_ok(
			ask(c, i, (struct order){ .type = ORDER_TRUST }).status);
	}
	version = cas_surely(c, "kept", "2");
	for (unsigned i = 1; i < VOTERS; i++)
		assert_key(c, i, "kept", version, "2");
	fetched = counted(c, 1).dialled;
	start(c, 0);
	until_ns = petal_clock_now_ns() + PATIENCE_NS;
	while (counted(c, 1).dialled < fetched + 2) {
		assert_true(petal_clock_now_ns() < until_ns);
		nanosleep(&pause, NULL);
	}
	assert_int_equal(read_list(c, 1, &list), 0);
	assert_key(c, 1, "kept", version, "2");
}

#define THREE(name) cmocka_unit_test_setup_teardown(name, setup_three, teardown)

int main(void)
{
	struct CMUnitTest tests[] = {
		THREE(change__keeps_keys_and_versions_for_all),
		THREE(new_member__votes_when_a_list_says_so),
		THREE(member_that_was_away__follows),
		THREE(lost_directory__joins_the_present_generation),
		THREE(lost_directory__keeps_the_word_of_an_operator),
		THREE(two_lost_directories__wait_for_the_sender_of_the_base),
		THREE(lost_directory_without_other_members__asks_all),
		THREE(base_of_a_lost_history__is_ignored),
		THREE(moved_member__is_found_at_its_new_address),
		THREE(stopped_members__keep_new_addresses),
		THREE(change__survives_kills_at_any_moment),
		THREE(third_voter__makes_up_for_one_that_dies_at_once),
		THREE(one_of_two_that_lost_its_directory__asks_in_the_next),
	};

	signal(SIGPIPE, SIG_IGN);
	petal_test_split(tests, 5);
	return cmocka_run_group_tests_name("registry_generation", tests, NULL,
					   NULL);
}
