/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Routers over RDMA: the choice of the carrier after a seed, and the system calls of a spinning
 * router. tests/doubles/liar.c plays an adapter. One thread steps all routers.
 */
#include "tests/check.h"

#include <poll.h>
#include <sys/epoll.h>

#include "fabric/router/private.h"

#define ROUTERS 3
#define TRIPS 1000u
#define TCP "127.0.0.1:0"
#define BOTH TCP ",rdma://127.0.0.1:0"

static const uint8_t key[PETAL_ROUTER_KEY_BYTES] = { 1, 2, 3 };
static struct {
	char *folder;
	struct petal_router *routers[ROUTERS];
	uint32_t flags;
	struct petal_far_host host;
	uint64_t looks;
} f;

int __real_epoll_wait(int fd, struct epoll_event *events, int max, int ms);
int __wrap_epoll_wait(int fd, struct epoll_event *events, int max, int ms);

/* Counts the calls of the router and of the wire, but not those inside libfabric. */
int __wrap_epoll_wait(int fd, struct epoll_event *events, int max, int ms)
{
	f.looks++;
	return __real_epoll_wait(fd, events, max, ms);
}

static int host_join(struct petal_far_host *host, struct petal_channel *channel)
{
	(void)host;
	(void)channel;
	return 0;
}

static void host_leave(struct petal_far_host *host,
		       struct petal_channel *channel)
{
	host_join(host, channel);
}

static int host_wait(struct petal_far_host *host, uint64_t timeout_ns)
{
	(void)host;
	(void)timeout_ns;
	for (unsigned i = 0; i < ROUTERS; i++) {
		if (f.routers[i])
			assert_ok(petal_router_step(f.routers[i], 0));
	}
	if (!(f.flags & PETAL_ROUTER_SPIN))
		poll(NULL, 0, 1);
	return 0;
}

static void host_push(struct petal_far_host *host, bool is_urgent)
{
	(void)host;
	(void)is_urgent;
}

static int set_up(void **state)
{
	(void)state;
	memset(&f, 0, sizeof(f));
	f.folder = petal_test_tmpdir();
	f.flags = PETAL_ROUTER_PREFER_RDMA;
	f.host = (struct petal_far_host){ .join = host_join,
					  .leave = host_leave,
					  .wait = host_wait,
					  .push = host_push };
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	for (unsigned i = 0; i < ROUTERS; i++)
		petal_router_close(f.routers[i]);
	petal_test_tmpdir_remove(f.folder);
	return 0;
}

/* The router 0 is the seed of the others. */
static struct petal_router *start(unsigned index, const char *listen,
				  const char *provider)
{
	char folder[300], node[8];
	const struct petal_router_options options = {
		.size = sizeof(options),
		.flags = strstr(listen, "rdma") ? f.flags : 0,
		.node = node,
		.listen = listen,
		.exports = "*",
		.key = key,
		.folder = folder,
		.provider = provider,
		.seeds = index ? petal_router_address(f.routers[0], 0) : "",
	};

	snprintf(node, sizeof(node), "n%u", index);
	snprintf(folder, sizeof(folder), "%s/%u", f.folder, index);
	petal_router_close(f.routers[index]);
	assert_ok(petal_router_open(&options, &f.routers[index]));
	return f.routers[index];
}

static struct petal_channel *open_at(unsigned index, const char *name,
				     enum petal_channel_role role)
{
	struct petal_channel *channel;

	assert_ok(petal_far_open_hosted(
		name, role, NULL, f.routers[index]->folder, &f.host, &channel));
	return channel;
}

static void pass(struct petal_channel *sender, struct petal_channel *receiver)
{
	struct petal_channel_message message;

	assert_ok(petal_channel_send(sender, "x", 1, PETAL_CLOCK_NEVER));
	assert_ok(petal_channel_next(receiver, &message, PETAL_CLOCK_NEVER));
}

static const char *carrier_to_n2(void)
{
	return peer_find(f.routers[1], "n2")->lanes[0]->stream->carrier->name;
}

static void expect_carrier(const char *name)
{
	struct petal_channel *receiver = open_at(2, "a", PETAL_CHANNEL_RECEIVE);
	struct petal_channel *sender = open_at(1, "a@n2", PETAL_CHANNEL_SEND);

	pass(sender, receiver);
	assert_string_equal(carrier_to_n2(), name);
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

static void seed__leads_to_rdma_only_if_both_have_it(void **state)
{
	static const struct {
		const char *near, *far, *far_provider, *carrier;
	} cases[] = {
		{ BOTH, BOTH, "tcp", "rdma" },
		{ BOTH, TCP, "tcp", "tcp" },
		{ TCP, BOTH, "tcp", "tcp" },
		{ BOTH, BOTH, "liar", "tcp" },
		{ BOTH, "rdma://127.0.0.1:0", "tcp", "rdma" },
	};

	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		start(0, TCP, NULL);
		start(1, cases[i].near, "tcp");
		start(2, cases[i].far, cases[i].far_provider);
		expect_carrier(cases[i].carrier);
		tear_down(state);
		set_up(state);
	}
}

static void link__is_plaintext_over_rdma_only_if_told(void **state)
{
	for (unsigned is_told = 0; is_told < 2; is_told++) {
		f.flags |= is_told ? PETAL_ROUTER_DIRECT_IN_CLEAR : 0;
		/* This seed has no flag, so it accepts only TLS. */
		start(0, TCP, NULL);
		start(1, BOTH, "tcp");
		start(2, BOTH, "tcp");
		expect_carrier("rdma");
		assert_int_equal(
			peer_find(f.routers[1], "n2")->lanes[0]->wire.session ==
				NULL,
			is_told);
		tear_down(state);
		set_up(state);
	}
}

/* A listener for RDMA may be meant for one fixed peer in a safe network. */
static void seed__keeps_tcp_unless_both_prefer_rdma(void **state)
{
	for (unsigned prefers = 0; prefers < ROUTERS; prefers++) {
		for (unsigned i = 0; i < ROUTERS; i++) {
			f.flags = i == prefers ? PETAL_ROUTER_PREFER_RDMA : 0;
			start(i, BOTH, "tcp");
		}
		expect_carrier("tcp");
		assert_non_null(
			peer_find(f.routers[1], "n2")->lanes[0]->wire.session);
		tear_down(state);
		set_up(state);
	}
}

static void open__refuses_to_prefer_rdma_without_an_address(void **state)
{
	static const char *const lists[] = { NULL, TCP };
	struct petal_router_options options = {
		.size = sizeof(options),
		.flags = PETAL_ROUTER_PREFER_RDMA,
		.key = key,
		.folder = f.folder,
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
		options.listen = lists[i];
		assert_outcome(petal_router_open(&options, &f.routers[0]),
			       -EINVAL);
		assert_non_null(strstr(petal_router_explain(), "rdma://"));
	}
}

/* First n2 offers a port at which its adapter does not listen. Then it starts again, twice. */
static void seed__leads_to_tcp_only_while_rdma_fails(void **state)
{
	struct petal_channel *sender, *receiver;
	char tcp[ROUTER_ADDRESS_BYTES + 32];
	struct petal_router *far;

	(void)state;
	start(0, TCP, NULL);
	start(1, BOTH, "tcp");
	far = start(2, BOTH, "tcp");
	free(far->addresses[1]);
	far->addresses[1] = strdup("rdma://127.0.0.1:1");
	receiver = open_at(2, "a", PETAL_CHANNEL_RECEIVE);
	sender = open_at(1, "a@n2", PETAL_CHANNEL_SEND);
	pass(sender, receiver);
	assert_string_equal(carrier_to_n2(), "tcp");
	for (unsigned i = 0; i < 2; i++) {
		/* Each start has other ports, so only the overlay finds it. */
		snprintf(tcp, sizeof(tcp), "127.0.0.%u:0,rdma://127.0.0.1:0",
			 2 + i);
		start(2, tcp, "tcp");
		pass(sender, receiver);
		assert_string_equal(carrier_to_n2(), "rdma");
	}
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

/* Each of the two routers and each of their wires may ask epoll once in a millisecond. */
static void spin__asks_epoll_by_the_clock_and_not_for_a_message(void **state)
{
	struct petal_channel *sender, *receiver;
	uint64_t begin_ns;

	(void)state;
	f.flags |= PETAL_ROUTER_SPIN;
	start(0, BOTH, "liar");
	start(1, BOTH, "liar");
	receiver = open_at(0, "a", PETAL_CHANNEL_RECEIVE);
	sender = open_at(1, "a@n0", PETAL_CHANNEL_SEND);
	for (unsigned i = 0; i < 10; i++)
		pass(sender, receiver);
	begin_ns = petal_clock_now_ns();
	f.looks = 0;
	for (unsigned i = 0; i < TRIPS; i++)
		pass(sender, receiver);
	assert_in_range(
		f.looks, 0,
		4 * (1 + (petal_clock_now_ns() - begin_ns) / PETAL_MS(1)));
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(seed__leads_to_rdma_only_if_both_have_it),
		TEST(link__is_plaintext_over_rdma_only_if_told),
		TEST(seed__keeps_tcp_unless_both_prefer_rdma),
		TEST(open__refuses_to_prefer_rdma_without_an_address),
		TEST(seed__leads_to_tcp_only_while_rdma_fails),
		TEST(spin__asks_epoll_by_the_clock_and_not_for_a_message),
	};

	if (argc != 2) {
		fprintf(stderr,
			"router_rdma_test: expected the liar's directory\n");
		return 2;
	}
	setenv("FI_PROVIDER_PATH", argv[1], 1);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
