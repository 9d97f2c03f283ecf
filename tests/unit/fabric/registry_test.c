/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers fabric/registry/registry.h over real sockets and files: three voters, each in
 * a process of its own on loopback, elect, change keys, lose their leader to
 * SIGKILL, come back from their directories, and refuse strangers. Whatever is
 * waited for is an event, with a minute as its bound.
 *
 * It prints what it measured: commit latency and fail-over. Those numbers are
 * of a shared machine and are not judged.
 *
 * Harder: PETAL_TEST_ROUNDS=50 registry_test kills the leader so many times;
 * under TSan with TSAN_OPTIONS=suppressions=tests/tsan.supp.
 */
#include "tests/unit/fabric/voters.h"

#include <endian.h>
#include <fcntl.h>

#include "fabric/registry/segment.h"
#include "fabric/registry/transport.h"
#include "fabric/auth/seal.h"
#include "tests/parallel.h"

static void three__elect_change_and_all_see_it(void **state)
{
	struct cluster *c = *state;
	unsigned leader = leader_await(c, 0);
	unsigned follower = (leader + 1) % VOTERS;
	struct order seen = { .type = ORDER_SEEN, .key = "ring/1" };
	struct order gone = { .type = ORDER_GONE, .key = "ring/1" };
	struct answer answer = cas(c, leader, "ring/1", 0, "epoch 1");
	uint64_t version = answer.version;

	assert_ok(answer.status);
	assert_true(version > 0);
	for (unsigned i = 0; i < VOTERS; i++) {
		assert_ok(ask(c, i, seen).status);
		assert_key(c, i, "ring/1", version, "epoch 1");
	}

	answer = cas(c, leader, "ring/1", 0, "epoch 2");
	assert_outcome(answer.status, -PETAL_ECONFLICT);
	assert_int_equal(answer.version, version);
	assert_outcome(cas(c, follower, "ring/1", version, "epoch 2").status,
		       -PETAL_ENOTLEADER);
	answer = cas(c, leader, "ring/1", version, "epoch 2");
	assert_ok(answer.status);
	assert_key(c, follower, "ring/1", answer.version, "epoch 2");

	assert_ok(cas(c, leader, "ring/1", answer.version, "").status);
	for (unsigned i = 0; i < VOTERS; i++)
		assert_ok(ask(c, i, gone).status);
	assert_outcome(cas(c, leader, "a b", 0, "x").status, -EINVAL);
	assert_outcome(cas(c, leader, "none", 0, "").status, -EINVAL);
}

static void followers__need_no_heartbeat_for_each_commit(void **state)
{
	enum { HEARTBEAT_MS = 1000, CHANGES = 60 };
	struct cluster *c = *state;
	uint64_t begun_ns;

	for (unsigned i = 0; i < VOTERS; i++) {
		struct petal_registry_options options;
		char dir[256];

		stop(c, i);
		options_fill(c, i, dir, sizeof(dir), &options);
		options.heartbeat_ms = HEARTBEAT_MS;
		start_as(c, i, &options);
	}
	cas_surely(c, "first", "1");
	begun_ns = petal_clock_now_ns();
	for (unsigned n = 0; n < CHANGES; n++) {
		uint64_t version;
		char key[32];

		snprintf(key, sizeof(key), "key/%u", n);
		version = cas_surely(c, key, "1");
		for (unsigned i = 0; i < VOTERS; i++)
			assert_key(c, i, key, version, "1");
	}
	assert_in_range((petal_clock_now_ns() - begun_ns) /
				PETAL_MS(HEARTBEAT_MS),
			0, CHANGES * 3 / 4);
}

static void
killed_leader__is_replaced_and_catches_up_when_it_returns(void **state)
{
	struct cluster *c = *state;
	char key[32];

	cas_surely(c, "before", "1");
	for (unsigned round = 0; round < c->rounds; round++) {
		unsigned old = leader_await(c, 0), new;
		uint64_t killed_ns, version;

		killed_ns = petal_clock_now_ns();
		kill_hard(c, old);
		new = leader_await(c, c->members[old].node);
		assert_int_not_equal(new, old);
		print_message(
			"fail-over: %llu ms\n",
			(unsigned long long)(petal_clock_now_ns() - killed_ns) /
				1000000);
		snprintf(key, sizeof(key), "while/%u", round);
		version = cas_surely(c, key, "dead");

		start(c, old);
		assert_key(c, old, key, version, "dead");
		for (unsigned i = 0; i < VOTERS; i++)
			assert_key(c, i, "before", 1, "1");
	}
}

static void tell(struct cluster *cluster, enum order_type what, unsigned whom)
{
	struct order order = { .type = what,
			       .version = cluster->members[whom].node };

	for (unsigned i = 0; i < VOTERS; i++)
		if (i != whom)
			ask(cluster, i, order);
}

/* A busy machine may be late now and then, but not each time. */
#define TRIES 4u

/*
 * Returns whether another one, @ret_new, leads long before the others could have noticed
 * by themselves that this one is gone.
 */
static bool replace_at_once(struct cluster *c, unsigned old, unsigned *ret_new)
{
	uint64_t killed_ns = petal_clock_now_ns(), took_ns;

	kill_hard(c, old);
	tell(c, ORDER_MISS, old);
	*ret_new = leader_await(c, c->members[old].node);
	took_ns = petal_clock_now_ns() - killed_ns;
	print_message("fail-over: %llu ms\n",
		      (unsigned long long)took_ns / 1000000);
	return took_ns < PETAL_MS(SLOW_ELECTION_MS) / 2;
}

static void missed_leader__is_replaced_at_once(void **state)
{
	struct cluster *c = *state;
	unsigned old = leader_await(c, 0), new, tries = 1;

	cas_surely(c, "before", "1");
	while (!replace_at_once(c, old, &new) && tries++ < TRIES) {
		start(c, old);
		tell(c, ORDER_MEET, old);
		old = new;
	}
	assert_in_range(tries, 1, TRIES);
	assert_key(c, new, "before", 1, "1");
	start(c, old);

	/* It lives: that costs an election, or nothing. */
	tell(c, ORDER_MISS, new);
	cas_surely(c, "after", "2");
}

/* The votes go to, and come from, processes that were not there before. */
static void missed_leaders__are_replaced_at_once_again_and_again(void **state)
{
	struct cluster *c = *state;
	unsigned old, new = leader_await(c, 0);

	for (unsigned round = 0; round < 3 * c->rounds; round++) {
		unsigned tries = 0;
		bool is_quick;
		char key[32];
		uint64_t version;

		snprintf(key, sizeof(key), "round/%u", round);
		version = cas_surely(c, key, "1");
		for (unsigned i = 0; i < VOTERS; i++)
			assert_key(c, i, key, version, "1");
		do {
			old = new;
			is_quick = replace_at_once(c, old, &new);
			start(c, old);
			tell(c, ORDER_MEET, old);
		} while (!is_quick && ++tries < TRIES);
		assert_true(is_quick);
	}
}

static void killed_under_load__no_answered_change_is_lost(void **state)
{
	struct cluster *c = *state;
	unsigned leader = leader_await(c, 0);
	struct order begin = { .type = ORDER_BEGIN_CAS, .key = "last" };
	uint64_t versions[50];
	char key[32];

	for (unsigned i = 0; i < 50; i++) {
		struct answer answer;

		snprintf(key, sizeof(key), "load/%u", i);
		answer = cas(c, leader, key, 0, "x");
		assert_ok(answer.status);
		versions[i] = answer.version;
	}
	begin.length = 1;
	assert_ok(ask(c, leader, begin).status);
	kill_hard(c, leader);
	leader = leader_await(c, c->members[leader].node);
	/* A leader that says it leads has applied all of it already. */
	for (unsigned i = 0; i < 50; i++) {
		snprintf(key, sizeof(key), "load/%u", i);
		assert_key(c, leader, key, versions[i], "x");
	}
}

static void
leader_without_followers__does_not_answer_that_it_is_done(void **state)
{
	struct cluster *c = *state;
	unsigned leader = leader_await(c, 0);
	struct order begin = { .type = ORDER_BEGIN_CAS, .key = "alone" };
	struct order outcome = { .type = ORDER_OUTCOME };

	for (unsigned i = 0; i < VOTERS; i++)
		if (i != leader)
			kill_hard(c, i);
	begin.length = 1;
	assert_ok(ask(c, leader, begin).status);
	/* It finds out by itself that nobody follows, and lets go. */
	assert_outcome(ask(c, leader, outcome).status, -PETAL_EUNKNOWN);
	assert_outcome(cas(c, leader, "alone", 0, "x").status,
		       -PETAL_ENOTLEADER);
	for (unsigned i = 0; i < VOTERS; i++)
		if (i != leader)
			start(c, i);
	/* It was the only one who had it, and it may come true after all. */
	cas_surely(c, "alone", "x");
}

static void last_of_three__still_reads_what_it_has(void **state)
{
	struct cluster *c = *state;
	unsigned leader = leader_await(c, 0), last = (leader + 1) % VOTERS;
	uint64_t version = cas_surely(c, "ring/1", "epoch 1");

	assert_key(c, last, "ring/1", version, "epoch 1");
	for (unsigned i = 0; i < VOTERS; i++)
		if (i != last)
			kill_hard(c, i);
	assert_ok(ask(c, last, (struct order){ .type = ORDER_ALONE }).status);
	assert_key(c, last, "ring/1", version, "epoch 1");
}

static void restart_of_all__keeps_all_keys(void **state)
{
	struct cluster *c = *state;
	uint64_t a = cas_surely(c, "a", "1"), b = cas_surely(c, "b", "2");

	for (unsigned i = 0; i < VOTERS; i++)
		stop(c, i);
	for (unsigned i = 0; i < VOTERS; i++)
		start(c, i);
	assert_true(cas_surely(c, "c", "3") > b);
	for (unsigned i = 0; i < VOTERS; i++) {
		assert_key(c, i, "a", a, "1");
		assert_key(c, i, "b", b, "2");
	}

	/* And by violence. */
	for (unsigned i = 0; i < VOTERS; i++)
		kill_hard(c, i);
	for (unsigned i = 0; i < VOTERS; i++)
		start(c, i);
	assert_true(cas_surely(c, "d", "4") > b);
	for (unsigned i = 0; i < VOTERS; i++)
		assert_key(c, i, "a", a, "1");
}

/* As when hosts get other addresses, or a pipeline's folder is copied. */
static void restart_elsewhere__keeps_all_keys(void **state)
{
	struct cluster *c = *state;
	uint64_t a = cas_surely(c, "a", "1"), b;

	for (unsigned i = 0; i < VOTERS; i++)
		stop(c, i);
	for (unsigned i = 0; i < VOTERS; i++)
		snprintf(c->members[i].address, sizeof(c->members[i].address),
			 "127.0.0.2:%u", port_find());
	for (unsigned i = 0; i < VOTERS; i++)
		start(c, i);
	b = cas_surely(c, "b", "2");
	for (unsigned i = 0; i < VOTERS; i++) {
		assert_key(c, i, "a", a, "1");
		assert_key(c, i, "b", b, "2");
	}
	/* The leader is lost: the others know each other by the new ones, too. */
	kill_hard(c, leader_await(c, 0));
	assert_true(cas_surely(c, "c", "3") > b);
}

static void snapshots__cut_the_log_and_bring_a_late_voter_up(void **state)
{
	struct cluster *c = *state;
	struct order fill = { .type = ORDER_FILL,
			      .count = 2500,
			      .window = FILL_WINDOW };
	unsigned leader = leader_await(c, 0);
	unsigned late = (leader + 1) % VOTERS;
	struct answer answer;
	uint64_t mark;

	kill_hard(c, late);
	answer = ask(c, leader, fill);
	assert_ok(answer.status);
	print_message("commit, %u under way: p50 %llu us, p99 %llu us\n",
		      FILL_WINDOW, (unsigned long long)answer.p50_ns / 1000,
		      (unsigned long long)answer.p99_ns / 1000);
	assert_true(counted(c, leader).snapshots_taken > 0);
	mark = cas_surely(c, "mark", "m");

	start(c, late);
	assert_key(c, late, "mark", mark, "m");
	assert_true(counted(c, late).snapshots_restored > 0);
	assert_int_equal(counted(c, late).keys, 101);

	for (unsigned i = 0; i < VOTERS; i++)
		stop(c, i);
	for (unsigned i = 0; i < VOTERS; i++)
		start(c, i);
	cas_surely(c, "after", "x");
	for (unsigned i = 0; i < VOTERS; i++) {
		assert_key(c, i, "mark", mark, "m");
		assert_true(counted(c, i).snapshots_restored > 0);
	}
}

/* Strangers. */

static int stranger_connect(struct cluster *cluster, unsigned i)
{
	struct sockaddr_in address = { .sin_family = AF_INET };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	const char *port = strrchr(cluster->members[i].address, ':') + 1;

	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	address.sin_port = htons((uint16_t)atoi(port));
	assert_ok(connect(fd, (struct sockaddr *)&address, sizeof(address)));
	return fd;
}

/* How many bytes come before the other side closes. */
static size_t stranger_read(int fd)
{
	uint8_t bytes[256];
	size_t total = 0;
	ssize_t got;

	while ((got = recv(fd, bytes, sizeof(bytes), 0)) > 0)
		total += (size_t)got;
	close(fd);
	return total;
}

static void hello_make(struct cluster *cluster, uint32_t from, uint32_t to,
		       const uint8_t key[32], const char *address,
		       uint8_t hello[PETAL_REGISTRY_HELLO_BYTES])
{
	uint8_t derived[PETAL_SEAL_KEY_BYTES];

	(void)cluster;
	memset(hello, 0, PETAL_REGISTRY_HELLO_BYTES);
	memcpy(hello, "PRh\1\1", 5);
	hello[8] = (uint8_t)from;
	hello[12] = (uint8_t)to;
	petal_seal_key_derive(key, "registry", derived);
	petal_seal_token_make(derived, cluster_id, from, to,
			      petal_clock_realtime_ns(), hello + 16);
	strcpy((char *)hello + 64, address);
}

static size_t hello_try(struct cluster *cluster, unsigned i,
			const uint8_t hello[PETAL_REGISTRY_HELLO_BYTES])
{
	int fd = stranger_connect(cluster, i);

	assert_int_equal(send(fd, hello, PETAL_REGISTRY_HELLO_BYTES, 0),
			 PETAL_REGISTRY_HELLO_BYTES);
	return stranger_read(fd);
}

static void stranger__gets_no_byte_and_the_voters_go_on(void **state)
{
	static const uint8_t wrong_key[32] = "another key";
	struct cluster *c = *state;
	uint32_t from = c->members[1].node, to = c->members[0].node;
	const char *address = c->members[1].address;
	uint8_t hello[PETAL_REGISTRY_HELLO_BYTES];
	unsigned random = 12345;

	leader_await(c, 0);
	for (unsigned round = 0; round < 200; round++) {
		for (unsigned i = 0; i < sizeof(hello); i++)
			hello[i] = (uint8_t)((random = random * 1103515245 +
						       12345) >>
					     16);
		if (round % 2)
			memcpy(hello, "PRh\1\1\0\0\0", 8);
		assert_int_equal(hello_try(c, 0, hello), 0);
	}
	hello_make(c, from, to, wrong_key, address, hello);
	assert_int_equal(hello_try(c, 0, hello), 0);
	/* A good token, and all else wrong in its turn. */
	hello_make(c, from, to, cluster_key, "127.0.0.1:1", hello);
	assert_int_equal(hello_try(c, 0, hello), 0);
	hello_make(c, 77, to, cluster_key, address, hello);
	assert_int_equal(hello_try(c, 0, hello), 0);
	hello_make(c, from, 77, cluster_key, address, hello);
	assert_int_equal(hello_try(c, 0, hello), 0);
	hello_make(c, to, to, cluster_key, c->members[0].address, hello);
	assert_int_equal(hello_try(c, 0, hello), 0);
	hello_make(c, from, to, cluster_key, address, hello);
	hello[127] = 1;
	assert_int_equal(hello_try(c, 0, hello), 0);
	/* A voter that was late may have come twice, too. */
	assert_in_range(counted(c, 0).refused, 206, 250);
	cas_surely(c, "still", "alive");
}

static void replayed_hello__is_answered_once(void **state)
{
	struct cluster *c = *state;
	uint8_t hello[PETAL_REGISTRY_HELLO_BYTES], answer[32];
	int fd;

	leader_await(c, 0);
	hello_make(c, c->members[1].node, c->members[0].node, cluster_key,
		   c->members[1].address, hello);
	fd = stranger_connect(c, 0);
	assert_int_equal(send(fd, hello, sizeof(hello), 0), sizeof(hello));
	assert_int_equal(recv(fd, answer, sizeof(answer), 0),
			 PETAL_SEAL_ANSWER_BYTES);
	close(fd);
	assert_int_equal(hello_try(c, 0, hello), 0);
	cas_surely(c, "still", "alive");
}

static void half_open_connections__are_bounded_and_time_out(void **state)
{
	struct cluster *c = *state;
	unsigned old = leader_await(c, 0), other = (old + 1) % VOTERS;
	struct petal_registry_status status;
	int fds[PETAL_REGISTRY_HALF_OPEN_MAX + 10];
	unsigned count = sizeof(fds) / sizeof(fds[0]);

	for (unsigned i = 0; i < count; i++)
		fds[i] = stranger_connect(c, other);
	/* They do not keep a new leader from being elected. */
	kill_hard(c, old);
	leader_await(c, c->members[old].node);
	start(c, old);
	for (unsigned i = 0; i < count; i++)
		assert_int_equal(stranger_read(fds[i]), 0);
	status = counted(c, other);
	assert_true(status.evicted >= 10);
	assert_true(status.timed_out > 0);
	/* A voter that is late may be among them. */
	assert_true(status.evicted + status.timed_out >= count);
	cas_surely(c, "still", "alive");
}

/* Kills a voter that has taken part, and takes its port. No voter may start meanwhile. */
static int take_port(struct cluster *c, unsigned i)
{
	struct sockaddr_in address = { .sin_family = AF_INET };
	const char *port = strrchr(c->members[i].address, ':') + 1;
	int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	uint64_t version = cas_surely(c, "all", "are there");

	assert_key(c, i, "all", version, "are there");
	kill_hard(c, i);
	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	address.sin_port = htons((uint16_t)atoi(port));
	assert_ok(setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){ 1 },
			     sizeof(int)));
	assert_ok(bind(listener, (struct sockaddr *)&address, sizeof(address)));
	assert_ok(listen(listener, 8));
	return listener;
}

static void impostor__who_takes_a_voters_port_gets_a_hello_only(void **state)
{
	struct cluster *c = *state;
	uint8_t bytes[PETAL_REGISTRY_HELLO_BYTES];
	int listener, fd;

	listener = take_port(c, 2);
	fd = accept(listener, NULL, NULL);
	assert_int_equal(recv(fd, bytes, sizeof(bytes), MSG_WAITALL),
			 sizeof(bytes));
	/* Any answer but the right one ends it, with not a byte of the log. */
	assert_int_equal(send(fd, bytes, PETAL_SEAL_ANSWER_BYTES, 0),
			 PETAL_SEAL_ANSWER_BYTES);
	assert_int_equal(stranger_read(fd), 0);
	close(listener);
	assert_true(counted(c, 0).dial_refused + counted(c, 1).dial_refused >
		    0);
	leader_await(c, 0);
	start(c, 2);
	cas_surely(c, "two", "are enough");
}

/* Plays voter 2 towards one who calls it; the connection is C-Raft's then. */
static int stand_in_accept(struct cluster *c, int listener)
{
	uint8_t hello[PETAL_REGISTRY_HELLO_BYTES];
	uint8_t answer[PETAL_SEAL_ANSWER_BYTES];
	uint8_t derived[PETAL_SEAL_KEY_BYTES];
	int fd = accept(listener, NULL, NULL);

	assert_int_equal(recv(fd, hello, sizeof(hello), MSG_WAITALL),
			 sizeof(hello));
	petal_seal_key_derive(cluster_key, "registry", derived);
	petal_seal_answer_make(derived, cluster_id, c->members[2].node,
			       hello + 16, answer);
	assert_int_equal(send(fd, answer, sizeof(answer), 0), sizeof(answer));
	return fd;
}

/* Reads a message of C-Raft; its type, or 0 at the end of the connection. */
static uint64_t stand_in_read(int fd)
{
	uint64_t head[2];
	uint8_t body[4096];

	if (recv(fd, head, sizeof(head), MSG_WAITALL) != sizeof(head))
		return 0;
	assert_in_range(le64toh(head[1]), 24, sizeof(body));
	assert_int_equal(recv(fd, body, le64toh(head[1]), MSG_WAITALL),
			 le64toh(head[1]));
	return le64toh(head[0]);
}

/*
 * C-Raft 0.15 of Debian 12 takes the first eight bytes for a type, in which later
 * ones have room for a version, too. A cluster may have nodes of both.
 */
static void message__has_a_type_that_all_versions_know(void **state)
{
	enum { APPEND_ENTRIES = 1, TIMEOUT_NOW = 6, CALLS = 16 };
	struct cluster *c = *state;
	struct pollfd fds[1 + CALLS];
	uint64_t type = 0;
	unsigned count = 1;

	fds[0] = (struct pollfd){ take_port(c, 2), POLLIN, 0 };
	/* It ends with the first that may have entries behind it. */
	while (type != APPEND_ENTRIES) {
		assert_true(poll(fds, count, 60000) > 0);
		if (fds[0].revents != 0 && count < 1 + CALLS)
			fds[count++] =
				(struct pollfd){ stand_in_accept(c, fds[0].fd),
						 POLLIN, 0 };
		for (unsigned i = 1; i < count && type != APPEND_ENTRIES; i++) {
			if ((fds[i].revents & POLLIN) == 0)
				continue;
			type = stand_in_read(fds[i].fd);
			assert_in_range(type, 0, TIMEOUT_NOW);
			if (type == 0)
				fds[i].events = 0;
		}
	}
	for (unsigned i = 0; i < count; i++)
		close(fds[i].fd);
}

/* One voter. */

static void one_voter__leads_at_once_and_keeps_its_keys(void **state)
{
	struct cluster *c = *state;
	uint64_t version;

	assert_int_equal(leader_await(c, 0), 0);
	version = cas(c, 0, "k", 0, "v").version;
	assert_int_equal(version, 1);
	stop(c, 0);
	start(c, 0);
	assert_int_equal(leader_await(c, 0), 0);
	assert_key(c, 0, "k", version, "v");
	kill_hard(c, 0);
	start(c, 0);
	assert_int_equal(leader_await(c, 0), 0);
	assert_key(c, 0, "k", version, "v");
}

#define THREE(name) cmocka_unit_test_setup_teardown(name, setup_three, teardown)
#define CALM(name) cmocka_unit_test_setup_teardown(name, setup_calm, teardown)

/* C-Raft sends in the order of the members, so each round begins with a refused message. */
static void barred_first_member__does_not_stop_the_others(void **state)
{
	struct cluster *c = *state;
	unsigned first = 0;
	uint64_t version;

	for (unsigned i = 1; i < VOTERS; i++)
		first = c->members[i].node < c->members[first].node ? i : first;
	version = cas_surely(c, "before", "1");
	for (unsigned i = 0; i < VOTERS; i++)
		assert_key(c, i, "before", version, "1");
	tell(c, ORDER_BAR, first);
	kill_hard(c, first);
	leader_await(c, c->members[first].node);
	version = cas_surely(c, "after", "2");
	for (unsigned i = 1; i < VOTERS; i++)
		assert_key(c, (first + i) % VOTERS, "after", version, "2");
}

static bool keeps_closed_files;

/* Replaces the function of libc, also for C-Raft. The names of closed files begin with zeros. */
__attribute__((visibility("default"))) int unlink(const char *path)
{
	if (!keeps_closed_files || strstr(path, "/00000000") == NULL)
		return unlinkat(AT_FDCWD, path, 0);
	errno = EIO;
	return -1;
}

static void failed_truncation__stops_the_voter_and_keeps_its_log(void **state)
{
	struct order lost = { .type = ORDER_BEGIN_CAS,
			      .key = "lost",
			      .length = 1 };
	struct cluster *c = *state;
	uint64_t before = cas_surely(c, "before", "1"), after, until_ns;
	unsigned old = leader_await(c, 0);

	for (unsigned i = 0; i < VOTERS; i++)
		assert_key(c, i, "before", before, "1");
	for (unsigned i = 1; i < VOTERS; i++)
		kill_hard(c, (old + i) % VOTERS);
	assert_ok(ask(c, old, lost).status);
	assert_ok(ask(c, old, (struct order){ .type = ORDER_ALONE }).status);
	stop(c, old);
	for (unsigned i = 1; i < VOTERS; i++)
		start(c, (old + i) % VOTERS);
	after = cas_surely(c, "after", "2");

	keeps_closed_files = true;
	start(c, old);
	keeps_closed_files = false;
	until_ns = petal_clock_now_ns() + PATIENCE_NS;
	while (counted(c, old).failed == 0 && petal_clock_now_ns() < until_ns)
		usleep(10000);
	assert_int_equal(counted(c, old).failed, -PETAL_EDISK);
	stop(c, old);

	start(c, old);
	assert_key(c, old, "after", after, "2");
	assert_key(c, old, "before", before, "1");
	lost.type = ORDER_LOOK;
	assert_int_equal(ask(c, old, lost).status, -ENOENT);
}

static void
unclosed_file__fails_a_truncation_and_stays_if_confirmed(void **state)
{
	static const char closed[] = "log/0000000000000001-0000000000000001";
	struct petal_registry_options options;
	char dir[256];
	int fd;

	stop(*state, 0);
	options_fill(*state, 0, dir, sizeof(dir), &options);
	fd = open(dir, O_RDONLY | O_CLOEXEC);
	assert_ok(mkdirat(fd, "cut", 0700));
	assert_ok(linkat(fd, closed, fd, "cut/1-1", 0));
	assert_ok(linkat(fd, closed, fd, "cut/open-2", 0));
	assert_ok(registry_segments_check_cut(fd, "cut", 2));
	assert_ok(linkat(fd, closed, fd, "cut/open-1", 0));
	assert_int_equal(registry_segments_check_cut(fd, "cut", 3),
			 -PETAL_EDISK);
	assert_ok(faccessat(fd, "cut/open-1", F_OK, 0));
	assert_int_equal(registry_segments_check_cut(fd, "cut", 2),
			 -PETAL_EDISK);
	assert_int_equal(faccessat(fd, "cut/open-1", F_OK, 0), -1);
	close(fd);
}

int main(void)
{
	struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			one_voter__leads_at_once_and_keeps_its_keys, setup_one,
			teardown),
		cmocka_unit_test_setup_teardown(
			unclosed_file__fails_a_truncation_and_stays_if_confirmed,
			setup_one, teardown),
		CALM(three__elect_change_and_all_see_it),
		cmocka_unit_test_setup_teardown(
			followers__need_no_heartbeat_for_each_commit,
			setup_slow, teardown),
		THREE(barred_first_member__does_not_stop_the_others),
		CALM(failed_truncation__stops_the_voter_and_keeps_its_log),
		THREE(killed_leader__is_replaced_and_catches_up_when_it_returns),
		cmocka_unit_test_setup_teardown(
			missed_leaders__are_replaced_at_once_again_and_again,
			setup_slow, teardown),
		cmocka_unit_test_setup_teardown(
			missed_leader__is_replaced_at_once, setup_slow,
			teardown),
		CALM(killed_under_load__no_answered_change_is_lost),
		CALM(leader_without_followers__does_not_answer_that_it_is_done),
		THREE(last_of_three__still_reads_what_it_has),
		THREE(restart_of_all__keeps_all_keys),
		THREE(restart_elsewhere__keeps_all_keys),
		CALM(snapshots__cut_the_log_and_bring_a_late_voter_up),
		THREE(stranger__gets_no_byte_and_the_voters_go_on),
		THREE(replayed_hello__is_answered_once),
		THREE(half_open_connections__are_bounded_and_time_out),
		cmocka_unit_test_setup_teardown(
			impostor__who_takes_a_voters_port_gets_a_hello_only,
			setup_three, teardown),
		cmocka_unit_test_setup_teardown(
			message__has_a_type_that_all_versions_know, setup_three,
			teardown),
	};

	signal(SIGPIPE, SIG_IGN);
	petal_test_split(tests, 10);
	return cmocka_run_group_tests_name("registry", tests, NULL, NULL);
}
