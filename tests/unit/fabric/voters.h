/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_FABRIC_VOTERS_H
#define PETAL_TESTS_UNIT_FABRIC_VOTERS_H

/**
 * DOC: voters - of a registry, each in a process of its own, which obeys the test
 *
 * So a test can kill them. An order goes to a voter by a socket, and its answer comes
 * back the same way.
 */

#include "tests/unit/fabric/cluster.h"

#include <poll.h>
#include <signal.h>
#include <sys/wait.h>

#include "fabric/registry/registry.h"
#include "fabric/registry/bar.h"
#include "shm/clock.h"
#include "shm/crc32c.h"

#define SLOW_ELECTION_MS 3000
#define CALM_ELECTION_MS 1500
#define FILL_WINDOW 32
#define VALUE_BYTES 2048

/* Orders to a voter's process, and its answer to each. */

enum order_type {
	ORDER_LEADER, /* Wait for a leader, not @version's node. */
	ORDER_ALONE,  /* Wait until nobody leads. */
	ORDER_CAS,
	ORDER_BEGIN_CAS, /* Answer when it was accepted, not when applied. */
	ORDER_OUTCOME,   /* Of the one begun. */
	ORDER_GET,       /* Wait until the key has at least @version. */
	ORDER_LOOK,      /* The key as it is now. */
	ORDER_GONE,      /* Wait until the key does not exist. */
	ORDER_SEEN,      /* Wait until an event said that the key changed. */
	ORDER_FILL, /* @count changes of fill/0..99, and their latencies. */
	ORDER_STATUS,
	ORDER_DIGEST,  /* Of all keys, with their versions and values. */
	ORDER_MISS,    /* The voter @version seems to be gone. */
	ORDER_MEET,    /* It is back. */
	ORDER_BAR,     /* No message may come from it, or go to it. */
	ORDER_AWAITED, /* How many it has to hear before it may vote. */
	ORDER_JOINS,   /* Has it no vote yet? */
	ORDER_TRUST,   /* It shall begin without hearing them. */
	ORDER_CLOSE,
};

struct order {
	enum order_type type;
	char key[64];
	uint64_t version;
	uint32_t length;
	uint32_t count;
	uint32_t window;
	char value[VALUE_BYTES];
};

struct answer {
	int status;
	uint32_t leader;
	uint64_t version;
	uint32_t length;
	char value[VALUE_BYTES];
	uint64_t p50_ns;
	uint64_t p99_ns;
	struct petal_registry_status counted;
	uint32_t awaited[PETAL_REGISTRY_VOTERS_MAX];
};

/* The voter's process. */

struct voter {
	struct petal_registry *registry;
	char seen[512][64];
	unsigned seen_count;
	uint64_t next_cookie;
	unsigned applied_count;
	struct petal_registry_event applied[FILL_WINDOW];
};

static inline void voter_take_events(struct voter *voter)
{
	struct petal_registry_event events[5];
	int taken = petal_registry_poll(voter->registry, events, 5);

	for (int i = 0; i < taken; i++) {
		if (events[i].type == PETAL_REGISTRY_APPLIED)
			voter->applied[voter->applied_count++ % FILL_WINDOW] =
				events[i];
		if (events[i].type == PETAL_REGISTRY_CHANGED)
			strcpy(voter->seen[voter->seen_count++ % 512],
			       events[i].key);
	}
}

/* Sleep until there are events, and take them; false if time is up. */
static inline bool voter_wait(struct voter *voter, uint64_t until_ns)
{
	struct pollfd fd = { .fd = petal_registry_fd(voter->registry),
			     .events = POLLIN };
	uint64_t now_ns = petal_clock_now_ns();

	if (now_ns >= until_ns ||
	    poll(&fd, 1, (int)((until_ns - now_ns) / 1000000) + 1) <= 0)
		return false;
	voter_take_events(voter);
	return true;
}

static inline bool voter_saw(struct voter *voter, const char *key)
{
	unsigned count = voter->seen_count < 512 ? voter->seen_count : 512;

	for (unsigned i = 0; i < count; i++)
		if (!strcmp(voter->seen[i], key) || voter->seen[i][0] == '\0')
			return true;
	return false;
}

static inline bool voter_met(struct voter *voter, const struct order *order,
			     struct answer *answer)
{
	struct petal_registry *registry = voter->registry;

	switch (order->type) {
	case ORDER_LEADER:
		answer->leader = petal_registry_leader(registry);
		return answer->leader != 0 && answer->leader != order->version;
	case ORDER_ALONE:
		return petal_registry_leader(registry) == 0;
	case ORDER_GET:
		answer->status =
			petal_registry_get(registry, order->key, answer->value,
					   sizeof(answer->value),
					   &answer->length, &answer->version);
		return answer->status == 0 && answer->version >= order->version;
	case ORDER_GONE:
		answer->status = 0;
		return petal_registry_get(registry, order->key, NULL, 0, NULL,
					  NULL) == -ENOENT;
	case ORDER_SEEN:
		return voter_saw(voter, order->key);
	default:
		return voter->applied_count > 0;
	}
}

static inline void voter_await(struct voter *voter, const struct order *order,
			       struct answer *answer)
{
	uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS;

	while (!voter_met(voter, order, answer))
		if (!voter_wait(voter, until_ns)) {
			answer->status = -ETIMEDOUT;
			return;
		}
}

static inline int voter_begin(struct voter *voter, const struct order *order)
{
	voter->applied_count = 0;
	return petal_registry_cas(voter->registry, order->key, order->version,
				  order->value, order->length,
				  ++voter->next_cookie);
}

static inline void voter_outcome(struct voter *voter, const struct order *order,
				 struct answer *answer)
{
	voter_await(voter, order, answer);
	if (answer->status < 0)
		return;
	answer->status = voter->applied[0].cookie == voter->next_cookie
				 ? voter->applied[0].status
				 : -EPROTO;
	answer->version = voter->applied[0].version;
}

static inline int by_time(const void *a, const void *b)
{
	const uint64_t *left = a, *right = b;

	return (*left > *right) - (*left < *right);
}

/* Change fill/0, fill/1, ... in turn, so many at once under way. */
static inline int voter_fill(struct voter *voter, const struct order *order,
			     struct answer *answer)
{
	uint64_t *took_ns = calloc(order->count, sizeof(*took_ns));
	uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS;
	unsigned begun = 0, over = 0;
	int err = 0;

	voter->applied_count = 0;
	while (over < order->count && err == 0) {
		uint64_t version = 0;
		char key[32];

		if (begun < order->count && begun - over < order->window) {
			snprintf(key, sizeof(key), "fill/%u", begun % 100);
			(void)petal_registry_get(voter->registry, key, NULL, 0,
						 NULL, &version);
			took_ns[begun] = petal_clock_now_ns();
			err = petal_registry_cas(voter->registry, key, version,
						 order->value, 64, begun);
			begun++;
			continue;
		}
		if (voter->applied_count == 0 && !voter_wait(voter, until_ns))
			err = -ETIMEDOUT;
		for (unsigned i = 0; i < voter->applied_count; i++, over++) {
			struct petal_registry_event *event = &voter->applied[i];

			if (event->status != 0)
				err = event->status;
			took_ns[event->cookie] =
				petal_clock_now_ns() - took_ns[event->cookie];
		}
		voter->applied_count = 0;
	}
	qsort(took_ns, order->count, sizeof(*took_ns), by_time);
	answer->p50_ns = took_ns[order->count / 2];
	answer->p99_ns = took_ns[order->count * 99 / 100];
	free(took_ns);
	return err;
}

static inline int add_to_digest(void *arg, const char *key, const void *value,
				uint32_t length, uint64_t version)
{
	uint64_t *digest = arg;
	uint32_t crc = petal_crc32c((uint32_t)*digest, key, strlen(key));

	crc = petal_crc32c(crc, value, length);
	*digest = petal_crc32c(crc, &version, sizeof(version));
	return 0;
}

static inline void voter_obey(struct voter *voter, const struct order *order,
			      struct answer *answer)
{
	switch (order->type) {
	case ORDER_CAS:
		answer->status = voter_begin(voter, order);
		if (answer->status == 0)
			voter_outcome(voter, order, answer);
		break;
	case ORDER_BEGIN_CAS:
		answer->status = voter_begin(voter, order);
		break;
	case ORDER_OUTCOME:
		voter_outcome(voter, order, answer);
		break;
	case ORDER_FILL:
		answer->status = voter_fill(voter, order, answer);
		break;
	case ORDER_LOOK:
		answer->status =
			petal_registry_get(voter->registry, order->key,
					   answer->value, sizeof(answer->value),
					   &answer->length, &answer->version);
		break;
	case ORDER_STATUS:
		petal_registry_status(voter->registry, &answer->counted);
		break;
	case ORDER_DIGEST:
		answer->status = petal_registry_each(
			voter->registry, "", add_to_digest, &answer->version);
		petal_registry_status(voter->registry, &answer->counted);
		break;
	case ORDER_MISS:
		petal_registry_miss(voter->registry, (uint32_t)order->version);
		break;
	case ORDER_BAR:
		petal_registry_bar(voter->registry, (uint32_t)order->version,
				   true);
		break;
	case ORDER_MEET:
		petal_registry_meet(voter->registry, (uint32_t)order->version);
		break;
	case ORDER_AWAITED:
		answer->status = (int)petal_registry_awaited(voter->registry,
							     answer->awaited);
		break;
	case ORDER_JOINS:
		answer->status = petal_registry_joins(voter->registry);
		break;
	case ORDER_TRUST:
		answer->status = petal_registry_begin(voter->registry);
		break;
	case ORDER_CLOSE:
		petal_registry_close(voter->registry);
		voter->registry = NULL;
		break;
	default:
		voter_await(voter, order, answer);
	}
}

static inline void voter_main(const struct petal_registry_options *options,
			      int fd)
{
	static const int faults[] = { SIGSEGV, SIGBUS, SIGFPE, SIGILL };
	static struct voter voter;
	struct answer answer = { 0 };
	struct order order;

	/* cmocka's handlers would go on with the next test in this process. */
	for (unsigned i = 0; i < sizeof(faults) / sizeof(faults[0]); i++)
		signal(faults[i], SIG_DFL);
	answer.status = petal_registry_open(options, &voter.registry);
	if (write(fd, &answer, sizeof(answer)) != sizeof(answer))
		exit(1);
	while (voter.registry != NULL) {
		struct pollfd fds[2] = {
			{ .fd = fd, .events = POLLIN },
			{ .fd = petal_registry_fd(voter.registry),
			  .events = POLLIN },
		};

		if (poll(fds, 2, -1) < 0)
			exit(1);
		if (fds[1].revents)
			voter_take_events(&voter);
		if (!fds[0].revents)
			continue;
		if (read(fd, &order, sizeof(order)) != sizeof(order))
			exit(1);
		memset(&answer, 0, sizeof(answer));
		voter_obey(&voter, &order, &answer);
		if (write(fd, &answer, sizeof(answer)) != sizeof(answer))
			exit(1);
	}
	close(fd);
	exit(0);
}

/* The test's process. */

static inline struct answer answer_read(struct cluster *cluster, unsigned i)
{
	struct answer answer;

	assert_int_equal(read(cluster->fd[i], &answer, sizeof(answer)),
			 sizeof(answer));
	return answer;
}

static inline void order_send(struct cluster *cluster, unsigned i,
			      struct order order)
{
	assert_int_equal(write(cluster->fd[i], &order, sizeof(order)),
			 sizeof(order));
}

static inline struct answer ask(struct cluster *cluster, unsigned i,
				struct order order)
{
	order_send(cluster, i, order);
	return answer_read(cluster, i);
}

static inline void start_as(struct cluster *cluster, unsigned i,
			    const struct petal_registry_options *options)
{
	int fds[2];

	assert_ok(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds));
	fflush(NULL);
	cluster->pid[i] = fork();
	assert_true(cluster->pid[i] >= 0);
	if (cluster->pid[i] == 0) {
		for (unsigned j = 0; j < cluster->count; j++)
			if (cluster->fd[j] >= 0)
				close(cluster->fd[j]);
		close(fds[0]);
		voter_main(options, fds[1]);
	}
	close(fds[1]);
	cluster->fd[i] = fds[0];
	assert_ok(answer_read(cluster, i).status);
}

static inline void start(struct cluster *cluster, unsigned i)
{
	struct petal_registry_options options;
	char dir[256];

	options_fill(cluster, i, dir, sizeof(dir), &options);
	start_as(cluster, i, &options);
}

static inline int reap(struct cluster *cluster, unsigned i)
{
	int status;

	assert_int_equal(waitpid(cluster->pid[i], &status, 0), cluster->pid[i]);
	close(cluster->fd[i]);
	cluster->fd[i] = -1;
	cluster->pid[i] = 0;
	return status;
}

static inline void stop(struct cluster *cluster, unsigned i)
{
	int status;

	assert_ok(
		ask(cluster, i, (struct order){ .type = ORDER_CLOSE }).status);
	status = reap(cluster, i);
	assert_true(WIFEXITED(status));
	assert_int_equal(WEXITSTATUS(status), 0);
}

static inline void kill_hard(struct cluster *cluster, unsigned i)
{
	kill(cluster->pid[i], SIGKILL);
	assert_true(WIFSIGNALED(reap(cluster, i)));
}

static inline int setup_three(void **state)
{
	struct cluster *cluster = cluster_new(VOTERS);

	for (unsigned i = 0; i < cluster->count; i++)
		start(cluster, i);
	*state = cluster;
	return 0;
}

static inline int setup_with(void **state, unsigned election_ms)
{
	struct cluster *cluster = cluster_new(VOTERS);

	cluster->election_ms = election_ms;
	for (unsigned i = 0; i < VOTERS; i++)
		start(cluster, i);
	*state = cluster;
	return 0;
}

static inline int setup_slow(void **state)
{
	return setup_with(state, SLOW_ELECTION_MS);
}

/* For who talks to the leader itself: on a busy machine it stays the leader, too. */
static inline int setup_calm(void **state)
{
	return setup_with(state, CALM_ELECTION_MS);
}

static inline int setup_one(void **state)
{
	*state = cluster_new(1);
	start(*state, 0);
	return 0;
}

static inline int teardown(void **state)
{
	struct cluster *cluster = *state;

	for (unsigned i = 0; i < cluster->count; i++)
		if (cluster->pid[i] > 0)
			stop(cluster, i);
	petal_test_tmpdir_remove(cluster->dir);
	free(cluster);
	return 0;
}

static inline unsigned index_of(struct cluster *cluster, uint32_t node)
{
	for (unsigned i = 0; i < cluster->count; i++)
		if (cluster->members[i].node == node)
			return i;
	fail_msg("node %u is nobody", (unsigned)node);
	return 0;
}

/* Who leads, as the leader itself says; @not_node has just been killed. */
static inline unsigned leader_await(struct cluster *cluster, uint32_t not_node)
{
	uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS;
	unsigned from = 0;

	while (petal_clock_now_ns() < until_ns) {
		struct order order = { .type = ORDER_LEADER,
				       .version = not_node };
		struct answer answer;
		unsigned leader;

		while (cluster->pid[from] <= 0)
			from = (from + 1) % cluster->count;
		answer = ask(cluster, from, order);
		assert_ok(answer.status);
		leader = index_of(cluster, answer.leader);
		if (leader == from)
			return leader;
		/* Believe it only when it says so itself. */
		from = leader;
	}
	fail_msg("no leader");
	return 0;
}

static inline struct answer cas(struct cluster *cluster, unsigned i,
				const char *key, uint64_t version,
				const char *value)
{
	struct order order = { .type = ORDER_CAS, .version = version };

	strcpy(order.key, key);
	strcpy(order.value, value);
	order.length = (uint32_t)strlen(value);
	return ask(cluster, i, order);
}

/* Through elections: what is refused or unknown is looked at and done again. */
static inline uint64_t cas_surely(struct cluster *cluster, const char *key,
				  const char *value)
{
	uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS;

	while (petal_clock_now_ns() < until_ns) {
		unsigned leader = leader_await(cluster, 0);
		struct answer answer = cas(cluster, leader, key, 0, value);

		if (answer.status == 0 ||
		    (answer.status == -PETAL_ECONFLICT && answer.version > 0))
			return answer.version;
		assert_true(answer.status == -PETAL_ENOTLEADER ||
			    answer.status == -PETAL_EUNKNOWN);
	}
	fail_msg("%s cannot be written", key);
	return 0;
}

static inline void assert_key(struct cluster *cluster, unsigned i,
			      const char *key, uint64_t version,
			      const char *value)
{
	struct order order = { .type = ORDER_GET, .version = version };
	struct answer answer;

	strcpy(order.key, key);
	answer = ask(cluster, i, order);
	assert_ok(answer.status);
	assert_int_equal(answer.version, version);
	assert_int_equal(answer.length, strlen(value));
	assert_memory_equal(answer.value, value, answer.length);
}

static inline struct petal_registry_status counted(struct cluster *cluster,
						   unsigned i)
{
	return ask(cluster, i, (struct order){ .type = ORDER_STATUS }).counted;
}

#endif
