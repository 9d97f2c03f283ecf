/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Wires (fabric/wire/wire.h) and strangers, who are played by bare sockets: who calls
 * without a valid token gets no answer and keeps nobody else out, and who is called
 * and is no wire is given up.
 *
 * Harder: PETAL_TEST_HARDER=10 for a flood ten times as long.
 */
#include "tests/unit/fabric/wire.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include "fabric/auth/seal.h"
#include "fabric/wire/gate.h"
#include "fabric/wire/ofi_rdm.h"
#include "tests/parallel.h"

/* What libfabric's tcp provider puts before the private data. */
#define REQUEST_HEADER_BYTES 32
#define REQUEST_MAX (REQUEST_HEADER_BYTES + 256)

/* The descriptors of one connection: those of ofi_rxm are many. */
#define LINK_FDS (is_rdm() ? 60 : 10)

/* Where the token begins in a request, and where the request ends. */
static size_t token_at(void)
{
	return is_rdm() ? 0 : REQUEST_HEADER_BYTES;
}

static size_t request_bytes(void)
{
	return is_rdm() ? sizeof(struct wire_request)
			: REQUEST_HEADER_BYTES + PETAL_SEAL_TOKEN_BYTES;
}

static int raw_listener(char *ret_address, size_t size)
{
	struct sockaddr_in where = { .sin_family = AF_INET };
	socklen_t length = sizeof(where);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	where.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	assert_true(fd >= 0);
	assert_ok(bind(fd, (struct sockaddr *)&where, sizeof(where)));
	assert_ok(listen(fd, 16));
	assert_ok(getsockname(fd, (struct sockaddr *)&where, &length));
	snprintf(ret_address, size, "127.0.0.1:%u", ntohs(where.sin_port));
	return fd;
}

static void connect__to_one_who_never_answers_times_out(void **state)
{
	struct fixture *f = *state;
	uint64_t start_ns = petal_clock_now_ns();
	char address[80];
	int fd = raw_listener(address, sizeof(address));

	assert_ok(petal_wire_connect(f->b.wire, 1, address));
	assert_outcome(expect(&f->b, NULL, PETAL_WIRE_DOWN)->status,
		       -ETIMEDOUT);
	assert_true(petal_clock_now_ns() - start_ns >= PETAL_WIRE_CONNECT_NS);
	close(fd);
}

/* Accepts the call and gives some answer, as only a holder of the key can. */
static void connect__to_an_impostor_is_down_eauth(void **state)
{
	struct fixture *f = *state;
	uint8_t bytes[REQUEST_MAX] = { 0 };
	char address[80];
	int fd = raw_listener(address, sizeof(address));
	int call;

	assert_ok(petal_wire_connect(f->b.wire, 1, address));
	call = accept(fd, NULL, NULL);
	assert_true(call >= 0);
	expect_quiet(&f->b, NULL);
	assert_int_equal(recv(call, bytes, request_bytes(), MSG_WAITALL),
			 request_bytes());
	/* The request becomes a response with 16 bytes of private data. */
	bytes[1] = 1;
	bytes[3] = 16;
	assert_int_equal(send(call, bytes, REQUEST_HEADER_BYTES + 16, 0),
			 REQUEST_HEADER_BYTES + 16);
	assert_outcome(expect(&f->b, NULL, PETAL_WIRE_DOWN)->status,
		       -PETAL_EAUTH);
	close(call);
	close(fd);
}

static void connect__closed_by_the_other_side_is_down_refused(void **state)
{
	struct fixture *f = *state;
	char address[80];
	int fd = raw_listener(address, sizeof(address));

	for (unsigned i = 0; i < 20; i++) {
		int call;

		assert_ok(petal_wire_connect(f->b.wire, 1, address));
		call = accept(fd, NULL, NULL);
		assert_true(call >= 0);
		step(&f->b, NULL, petal_clock_now_ns());
		close(call);
		assert_outcome(expect(&f->b, NULL, PETAL_WIRE_DOWN)->status,
			       -ECONNREFUSED);
	}
	close(fd);
}

static int raw_call(const struct party *party)
{
	struct sockaddr_in where = { .sin_family = AF_INET };
	const char *colon = strrchr(petal_wire_address(party->wire), ':');
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_true(fd >= 0);
	where.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	where.sin_port = htons((uint16_t)atoi(colon + 1));
	assert_ok(connect(fd, (struct sockaddr *)&where, sizeof(where)));
	return fd;
}

/* The request that a real caller would send, but for its token. */
static size_t raw_request(uint8_t *bytes, uint32_t seed, size_t announced)
{
	memset(bytes, 0, REQUEST_HEADER_BYTES);
	bytes[0] = 3;
	bytes[2] = (uint8_t)(announced >> 8);
	bytes[3] = (uint8_t)announced;
	bytes[24] = 1;
	fill(bytes + token_at(), 256, seed);
	memcpy(bytes + token_at(), "PTK1\x02\0\0\0", 8);
	return is_rdm() ? request_bytes() : REQUEST_HEADER_BYTES + announced;
}

/* One of eight kinds of nonsense, whole or cut short. */
static void raw_nonsense(int fd, uint32_t seed)
{
	uint8_t bytes[REQUEST_MAX];
	size_t length;

	switch (seed % 8) {
	case 0:
		return;
	case 1:
		length = 1;
		bytes[0] = 3;
		break;
	case 2:
		raw_request(bytes, seed, 48);
		length = REQUEST_HEADER_BYTES;
		break;
	case 3:
		length = raw_request(bytes, seed, 48);
		break;
	case 4:
		raw_request(bytes, seed, 65535);
		length = REQUEST_HEADER_BYTES + 48;
		break;
	case 5:
		length = raw_request(bytes, seed, 48);
		bytes[seed / 8 % REQUEST_HEADER_BYTES] ^= (uint8_t)seed;
		break;
	case 6:
		length = raw_request(bytes, seed, 0);
		break;
	default:
		length = sizeof(bytes);
		fill(bytes, length, seed);
	}
	assert_int_equal(send(fd, bytes, length, MSG_NOSIGNAL), length);
}

/* Not a byte may come back, whatever was sent. */
static void raw_end(int fd)
{
	uint8_t byte;
	ssize_t got = recv(fd, &byte, 1, MSG_DONTWAIT);

	assert_true(got <= 0);
	close(fd);
}

/* Strangers who are still at the door go with the wire as well. */
static void close__gives_every_descriptor_back(void **state)
{
	struct fixture *f = *state;
	unsigned before = 0;

	for (unsigned i = 0; i < 5; i++) {
		uint8_t bytes[REQUEST_MAX];
		int fds[3];

		for (unsigned n = 0; n < 3; n++)
			fds[n] = raw_call(&f->a);
		raw_request(bytes, i, 48);
		assert_int_equal(send(fds[1], bytes, REQUEST_HEADER_BYTES, 0),
				 REQUEST_HEADER_BYTES);
		connect_parties(f);
		assert_int_equal(send(fds[2], bytes, 80, 0), 80);
		party_close(&f->a);
		party_close(&f->b);
		for (unsigned n = 0; n < 3; n++)
			raw_end(fds[n]);
		if (i == 0)
			before = petal_test_fds();
		assert_int_equal(petal_test_fds(), before);
		party_open(&f->a, 1);
		party_open(&f->b, 2);
	}
}

static void stranger__half_a_request_stops_nobody(void **state)
{
	struct fixture *f = *state;
	uint8_t bytes[REQUEST_MAX];
	int fds[8];

	raw_request(bytes, 1, 48);
	for (unsigned i = 0; i < 8; i++) {
		fds[i] = raw_call(&f->a);
		assert_int_equal(send(fds[i], bytes, REQUEST_HEADER_BYTES, 0),
				 REQUEST_HEADER_BYTES);
	}
	connect_parties(f);
	assert_ok(write_to_b(f, 0, 0, 64, 1));
	assert_ok(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status);
	for (unsigned i = 0; i < 8; i++)
		raw_end(fds[i]);
}

/* What B shows when it calls a node, and gets to a stranger. */
static void overhear(struct fixture *f, uint32_t node, uint8_t *ret_bytes,
		     size_t size)
{
	char address[80];
	int fd = raw_listener(address, sizeof(address));
	int call;

	assert_ok(petal_wire_connect(f->b.wire, node, address));
	call = accept(fd, NULL, NULL);
	assert_true(call >= 0);
	step(&f->b, NULL, 0);
	assert_int_equal(recv(call, ret_bytes, size, MSG_WAITALL), size);
	close(call);
	close(fd);
}

static void stranger__token_of_another_is_worth_nothing(void **state)
{
	struct fixture *f = *state;
	uint8_t bytes[REQUEST_MAX];
	size_t length = request_bytes();
	uint8_t reply;
	int call;

	/* B calls the stranger, meaning node 3, who shows the token to A. */
	overhear(f, 3, bytes, length);
	call = raw_call(&f->a);
	assert_int_equal(send(call, bytes, length, 0), length);
	while (counters(&f->a).refused_token == 0)
		go_on(&f->a, NULL);
	assert_int_equal(recv(call, &reply, 1, 0), 0);
	close(call);
	assert_int_equal(counters(&f->a).admitted, 0);
}

/* As a node whose configuration has another key. It calls from where it listens. */
static void stranger__its_address_is_known(void **state)
{
	struct fixture *f = *state;
	struct petal_wire *b = f->b.wire;

	assert_string_equal(petal_wire_stranger(f->a.wire), "");
	assert_ok(open_wire(2, "127.0.0.2:0", "another key", &f->b.wire));
	petal_wire_close(b);
	f->b.region = NULL;
	assert_ok(petal_wire_connect(f->b.wire, 1,
				     petal_wire_address(f->a.wire)));
	while (counters(&f->a).refused_token == 0)
		go_on(&f->a, &f->b);
	assert_memory_equal(petal_wire_stranger(f->a.wire), "127.0.0.2:", 10);
}

static void stranger__token_of_another_time_is_refused_by_name(void **state)
{
	struct fixture *f = *state;
	uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES] = "wire test";
	uint8_t key[PETAL_SEAL_KEY_BYTES] = "secret";
	uint8_t bytes[REQUEST_MAX];
	size_t length = raw_request(bytes, 1, PETAL_SEAL_TOKEN_BYTES);
	uint8_t reply;
	int call;

	petal_seal_key_derive(key, "wire", key);
	petal_seal_token_make(key, cluster, 2, 1,
			      petal_clock_realtime_ns() - PETAL_S(7200),
			      bytes + token_at());
	call = raw_call(&f->a);
	assert_int_equal(send(call, bytes, length, 0), length);
	while (counters(&f->a).refused_clock == 0)
		go_on(&f->a, NULL);
	assert_int_equal(recv(call, &reply, 1, 0), 0);
	close(call);
	assert_int_equal(counters(&f->a).clock_peer, 2);
	assert_in_range(-counters(&f->a).clock_ahead_ns, PETAL_S(7200),
			PETAL_S(7260));
	assert_int_equal(counters(&f->a).admitted, 0);
	assert_int_equal(counters(&f->a).refused_token, 0);
}

static void stranger__replayed_token_is_refused(void **state)
{
	struct fixture *f = *state;
	uint8_t bytes[REQUEST_MAX];
	size_t length = request_bytes();
	int call;

	/* It is good once. */
	overhear(f, 1, bytes, length);
	for (unsigned i = 0; i < 2; i++) {
		call = raw_call(&f->a);
		assert_int_equal(send(call, bytes, length, 0), length);
		while (counters(&f->a).admitted +
			       counters(&f->a).refused_token <=
		       i)
			go_on(&f->a, NULL);
		close(call);
	}
	assert_int_equal(counters(&f->a).admitted, 1);
	assert_int_equal(counters(&f->a).refused_token, 1);
}

static void stranger__silent_ones_are_bounded_by_count_and_time(void **state)
{
	struct fixture *f = *state;
	struct rlimit limit;
	unsigned before = petal_test_fds();
	enum { CALLS = 300, KEPT = 64 };
	int fds[CALLS];

	assert_ok(getrlimit(RLIMIT_NOFILE, &limit));
	if (limit.rlim_cur < 2 * CALLS + 100)
		skip();
	for (unsigned i = 0; i < CALLS; i++)
		fds[i] = raw_call(&f->a);
	while (counters(&f->a).halfopen_evicted < CALLS - KEPT)
		go_on(&f->a, NULL);
	for (unsigned i = 0; i < 4; i++)
		party_poll(&f->a);
	assert_in_range(petal_test_fds(), before + CALLS,
			before + CALLS + KEPT);
	connect_parties(f);
	while (counters(&f->a).halfopen_expired < KEPT - 1)
		go_on(&f->a, NULL);
	for (unsigned i = 0; i < 4; i++)
		party_poll(&f->a);
	/* What is left is our own ends, and the honest connection. */
	assert_in_range(petal_test_fds(), before + CALLS,
			before + CALLS + LINK_FDS);
	for (unsigned i = 0; i < CALLS; i++)
		raw_end(fds[i]);
	assert_ok(write_to_b(f, 0, 0, 64, 1));
	assert_ok(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status);
}

/*
 * A wire that looks seldom, because its machine is busy, finds a request that has
 * waited for long. The gate cuts callers who said nothing, and not this one.
 */
static void gate__request_that_has_come_is_never_too_late(void **state)
{
	struct epoll_event event = { .events = EPOLLIN };
	struct sockaddr_storage where = { 0 };
	socklen_t size = sizeof(where);
	struct wire_gate gate;
	char address[80], byte = 3;
	int queue = epoll_create1(EPOLL_CLOEXEC);
	int door = raw_listener(address, sizeof(address));
	int call = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int visitor;

	(void)state;
	assert_ok(getsockname(door, (struct sockaddr *)&where, &size));
	assert_ok(connect(call, (struct sockaddr *)&where, size));
	visitor = accept(door, NULL, NULL);
	assert_true(visitor >= 0);
	assert_ok(epoll_ctl(queue, EPOLL_CTL_ADD, door, &event));
	assert_ok(epoll_ctl(queue, EPOLL_CTL_ADD, visitor, &event));
	assert_ok(wire_gate_open(queue, (struct sockaddr *)&where, &gate));
	assert_ok(wire_gate_sweep(&gate, 1));
	assert_int_equal(gate.count, 1);

	assert_int_equal(send(call, &byte, 1, 0), 1);
	assert_ok(wire_gate_sweep(&gate, 1 + WIRE_GATE_NS));
	assert_int_equal(gate.expired, 0);
	assert_int_equal(recv(visitor, &byte, 1, 0), 1);
	assert_ok(wire_gate_sweep(&gate, 1 + WIRE_GATE_NS));
	assert_int_equal(gate.expired, 1);

	wire_gate_close(&gate);
	close(visitor);
	close(call);
	close(door);
	close(queue);
}

/* A flood of nonsense, some of it never closed, while honest peers work. */
static void stranger__flood_does_not_disturb_honest_peers(void **state)
{
	struct fixture *f = *state;
	enum { OPEN = 32 };
	int fds[OPEN];
	uint64_t rounds = petal_test_rounds(5000);
	uint64_t worst_ns = 0;
	unsigned before;

	connect_parties(f);
	before = petal_test_fds();
	for (unsigned i = 0; i < OPEN; i++)
		fds[i] = raw_call(&f->a);
	for (uint64_t i = 0; i < rounds; i++) {
		unsigned slot = i * 7 % OPEN;

		raw_end(fds[slot]);
		fds[slot] = raw_call(&f->a);
		raw_nonsense(fds[slot], (uint32_t)(i * 2654435761u >> 8));
		if (i % 10 == 0) {
			uint64_t start_ns = petal_clock_now_ns();

			assert_ok(write_to_b(f, 0, 0, 256, i));
			assert_int_equal(
				expect(&f->a, &f->b, PETAL_WIRE_WROTE)->cookie,
				i);
			start_ns = petal_clock_now_ns() - start_ns;
			worst_ns = start_ns > worst_ns ? start_ns : worst_ns;
		}
		if (i % 500 == 499) {
			assert_ok(petal_wire_drop(f->b.wire, 1));
			expect(&f->b, &f->a, PETAL_WIRE_DOWN);
			expect(&f->a, &f->b, PETAL_WIRE_DOWN);
			connect_parties(f);
		}
	}
	for (unsigned i = 0; i < OPEN; i++)
		raw_end(fds[i]);
	assert_int_equal(counters(&f->a).admitted, 1 + rounds / 500);
	assert_true(counters(&f->a).refused_token > rounds / 10);
	print_message("worst write among strangers: %.1f ms\n",
		      (double)worst_ns / 1e6);
	expect_quiet(&f->a, &f->b);
	assert_in_range(petal_test_fds(), before - 1, before);
}

int main(void)
{
	struct CMUnitTest tests[] = {
		wire_unit_test(close__gives_every_descriptor_back),
		wire_unit_test(connect__to_one_who_never_answers_times_out),
		wire_unit_test(connect__to_an_impostor_is_down_eauth),
		wire_unit_test(
			connect__closed_by_the_other_side_is_down_refused),
		wire_unit_test(stranger__half_a_request_stops_nobody),
		wire_unit_test(stranger__token_of_another_is_worth_nothing),
		wire_unit_test(stranger__its_address_is_known),
		wire_unit_test(
			stranger__token_of_another_time_is_refused_by_name),
		wire_unit_test(stranger__replayed_token_is_refused),
		wire_unit_test(
			stranger__silent_ones_are_bounded_by_count_and_time),
		cmocka_unit_test(gate__request_that_has_come_is_never_too_late),
		wire_unit_test(stranger__flood_does_not_disturb_honest_peers),
	};

	signals_reset();
	petal_test_split(tests, 3);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
