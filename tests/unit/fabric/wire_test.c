/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connections of fabric/wire/wire.h: opening, connecting, and every way in which a
 * connection ends.
 */
#include "tests/unit/fabric/wire.h"

#include <netinet/in.h>
#include <sys/syscall.h>

/*
 * Opening.
 */

static void open__unknown_provider_is_enodata(void **state)
{
	struct petal_wire_options options = {
		.node = 1,
		.provider = "carrier-pigeon",
		.listen = "127.0.0.1:0",
	};
	struct petal_wire *wire;

	(void)state;
	assert_outcome(petal_wire_open(&options, &wire), -ENODATA);
}

static void open__without_a_provider_takes_what_serves_the_address(void **state)
{
	struct petal_wire_options options = {
		.node = 1,
		.listen = "127.0.0.1:0",
	};
	struct petal_wire *wire;

	(void)state;
	assert_ok(petal_wire_open(&options, &wire));
	assert_non_null(petal_wire_provider(wire));
	petal_wire_close(wire);
}

static void open__bad_address_is_einval(void **state)
{
	static const char *const bad[] = {
		"",
		":",
		"127.0.0.1",
		"127.0.0.1:",
		"127.0.0.1:65536",
		"127.0.0.1:-1",
		"127.0.0.1:1x",
		"127.0.0:1",
		"localhost:7101",
		"::1:7101",
		"[::1:7101",
		"[127.0.0.1]:1",
		"127.0.0.1 :1",
		"127.0.0.1:+1",
		"[]:1",
		"127.0.0.1:99999999999999999999",
	};
	struct petal_wire *wire;

	(void)state;
	for (unsigned i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_outcome(open_wire(1, bad[i], "k", &wire), -EINVAL);
	assert_outcome(open_wire(1, NULL, "k", &wire), -EINVAL);
	assert_outcome(open_wire(256, "127.0.0.1:0", "k", &wire), -EINVAL);
}

static void open__address_of_another_machine_is_eaddrnotavail(void **state)
{
	struct petal_wire *wire;

	(void)state;
	assert_outcome(open_wire(1, "203.0.113.77:0", "k", &wire),
		       -EADDRNOTAVAIL);
}

static void open__port_in_use_is_eaddrinuse(void **state)
{
	struct fixture *f = *state;
	struct petal_wire *wire;

	assert_outcome(open_wire(3, petal_wire_address(f->a.wire), "k", &wire),
		       -EADDRINUSE);
}

static void open__port_can_be_taken_again_after_close(void **state)
{
	struct fixture *f = *state;
	char address[80];

	connect_parties(f);
	snprintf(address, sizeof(address), "%s", petal_wire_address(f->a.wire));
	party_close(&f->a);
	assert_ok(open_wire(1, address, "secret", &f->a.wire));
	assert_string_equal(petal_wire_address(f->a.wire), address);
}

static void open__serves_ipv6(void **state)
{
	struct fixture *f = *state;
	struct petal_wire *wire;
	int err = open_wire(1, "[::1]:0", "secret", &wire);

	if (err == -EADDRNOTAVAIL || err == -EAFNOSUPPORT)
		skip();
	assert_ok(err);
	petal_wire_close(f->a.wire);
	f->a.wire = wire;
	f->a.region = NULL;
	assert_memory_equal(petal_wire_address(wire), "[::1]:", 6);
	/* Without connections, both sides need addresses of one kind. */
	if (is_rdm()) {
		petal_wire_close(f->b.wire);
		f->b.region = NULL;
		assert_ok(open_wire(2, "[::1]:0", "secret", &f->b.wire));
	}
	connect_parties(f);
}

/*
 * Connecting.
 */

static void connect__is_refused_where_it_makes_no_sense(void **state)
{
	struct fixture *f = *state;
	const char *a = petal_wire_address(f->a.wire);

	assert_outcome(petal_wire_connect(f->b.wire, 2, a), -EINVAL);
	assert_outcome(petal_wire_connect(f->b.wire, 256, a), -EINVAL);
	assert_outcome(petal_wire_connect(f->b.wire, 1, "nonsense"), -EINVAL);
	assert_ok(petal_wire_connect(f->b.wire, 1, a));
	assert_outcome(petal_wire_connect(f->b.wire, 1, a), -EALREADY);
	expect(&f->b, &f->a, PETAL_WIRE_UP);
	assert_outcome(petal_wire_connect(f->b.wire, 1, a), -EISCONN);
}

static void connect__to_nobody_is_down_refused(void **state)
{
	struct fixture *f = *state;
	char address[80];

	snprintf(address, sizeof(address), "%s", petal_wire_address(f->a.wire));
	party_close(&f->a);
	for (unsigned i = 0; i < 10; i++) {
		struct petal_wire_event *event;

		assert_ok(petal_wire_connect(f->b.wire, 1, address));
		event = expect(&f->b, NULL, PETAL_WIRE_DOWN);
		assert_int_equal(event->peer, 1);
		assert_outcome(event->status, -ECONNREFUSED);
	}
	expect_quiet(&f->b, NULL);
}

/* The next IPv4 socket that leaves its port to the kernel gets this one; 0: the kernel chooses. */
static uint16_t next_port;

int bind(int fd, __CONST_SOCKADDR_ARG address, socklen_t size)
{
	struct sockaddr_in four;

	if (next_port != 0 && size == sizeof(four)) {
		memcpy(&four, address.__sockaddr__, sizeof(four));
		if (four.sin_family == AF_INET && four.sin_port == 0) {
			four.sin_port = htons(next_port);
			next_port = 0;
			return (int)syscall(SYS_bind, fd, &four, size);
		}
	}
	return (int)syscall(SYS_bind, fd, address.__sockaddr__, size);
}

/* TCP connects a socket to itself if the kernel has given it the port that it calls. */
static void connect__from_the_port_of_a_dead_peer_is_refused(void **state)
{
	struct fixture *f = *state;
	char address[80];

	snprintf(address, sizeof(address), "%s", petal_wire_address(f->a.wire));
	party_close(&f->a);
	next_port = (uint16_t)strtoul(strrchr(address, ':') + 1, NULL, 10);
	assert_ok(petal_wire_connect(f->b.wire, 1, address));
	assert_outcome(expect(&f->b, NULL, PETAL_WIRE_DOWN)->status,
		       -ECONNREFUSED);
	next_port = 0;
	assert_ok(open_wire(1, address, "secret", &f->a.wire));
}

static void connect__with_a_wrong_key_is_refused(void **state)
{
	struct fixture *f = *state;
	struct party *stranger = calloc(1, sizeof(*stranger));

	assert_non_null(stranger);
	assert_ok(open_wire(3, "127.0.0.1:0", "guess", &stranger->wire));
	assert_ok(petal_wire_connect(stranger->wire, 1,
				     petal_wire_address(f->a.wire)));
	assert_outcome(expect(stranger, &f->a, PETAL_WIRE_DOWN)->status,
		       -ECONNREFUSED);
	expect_quiet(&f->a, stranger);
	assert_int_equal(counters(&f->a).refused_token, 1);
	assert_int_equal(counters(&f->a).admitted, 0);
	party_close(stranger);
	free(stranger);
}

/* Node 5 is called at the address of node 1: the token is not for it. */
static void connect__to_another_node_than_meant_is_refused(void **state)
{
	struct fixture *f = *state;

	assert_ok(petal_wire_connect(f->b.wire, 5,
				     petal_wire_address(f->a.wire)));
	assert_outcome(expect(&f->b, &f->a, PETAL_WIRE_DOWN)->status,
		       -ECONNREFUSED);
	assert_int_equal(counters(&f->a).refused_token, 1);
}

static void connect__newer_one_of_a_peer_wins(void **state)
{
	struct fixture *f = *state;
	struct party *again = calloc(1, sizeof(*again));

	assert_non_null(again);
	connect_parties(f);
	assert_ok(write_to_b(f, 0, 0, 64, 7));
	party_open(again, 2);
	assert_ok(petal_wire_connect(again->wire, 1,
				     petal_wire_address(f->a.wire)));
	assert_int_equal(expect(&f->a, again, PETAL_WIRE_WROTE)->cookie, 7);
	assert_outcome(expect(&f->a, again, PETAL_WIRE_DOWN)->status, -ESTALE);
	expect(&f->a, again, PETAL_WIRE_UP);
	expect(again, &f->a, PETAL_WIRE_UP);
	assert_ok(petal_wire_send(f->a.wire, 2, "new", 4));
	expect(again, &f->a, PETAL_WIRE_MESSAGE);
	expect(&f->b, &f->a, PETAL_WIRE_DOWN);
	expect_quiet(&f->a, &f->b);
	assert_int_equal(counters(&f->a).replaced, 1);
	party_close(again);
	free(again);
}

/*
 * The caller answers the events of a poll after that poll. An answer to the
 * older connection must not leave by the newer one. The links take turns in
 * being the first of a poll, so the connection is replaced several times.
 */
static void connect__newer_one_is_not_up_in_the_poll_of_down(void **state)
{
	struct fixture *f = *state;
	struct party *parties = calloc(2, sizeof(*parties));

	assert_non_null(parties);
	connect_parties(f);
	for (unsigned i = 0; i < 8; i++) {
		struct party *again = &parties[i % 2];
		unsigned logged = f->a.logged;

		party_close(again);
		party_open(again, 2);
		assert_ok(petal_wire_connect(again->wire, 1,
					     petal_wire_address(f->a.wire)));
		expect(&f->a, again, PETAL_WIRE_DOWN);
		assert_int_equal(f->a.logged, logged + 1);
		assert_outcome(petal_wire_send(f->a.wire, 2, "old", 4),
			       -ENOTCONN);
		expect(&f->a, again, PETAL_WIRE_UP);
		expect(again, &f->a, PETAL_WIRE_UP);
		if (i % 2 == 1)
			party_poll(&f->a);
	}
	party_close(&parties[0]);
	party_close(&parties[1]);
	free(parties);
}

/*
 * Both call at once, in every order of polling. Each side sees one connection,
 * and the call of the higher id is the one that stands.
 */
static void connect__crossing_calls_become_one_connection(void **state)
{
	struct fixture *f = *state;

	for (unsigned i = 0; i < 60; i++) {
		assert_ok(petal_wire_connect(f->a.wire, 2,
					     petal_wire_address(f->b.wire)));
		assert_ok(petal_wire_connect(f->b.wire, 1,
					     petal_wire_address(f->a.wire)));
		for (unsigned n = 0; n < i % 6; n++)
			party_poll(i & 8 ? &f->a : &f->b);
		for (unsigned n = 0; n < i % 4; n++)
			party_poll(i & 8 ? &f->b : &f->a);
		expect(&f->a, &f->b, PETAL_WIRE_UP);
		expect(&f->b, &f->a, PETAL_WIRE_UP);
		expect_quiet(&f->a, &f->b);
		expect_quiet(&f->b, &f->a);
		assert_ok(petal_wire_send(f->a.wire, 2, "x", 1));
		expect(&f->b, &f->a, PETAL_WIRE_MESSAGE);
		assert_ok(petal_wire_drop(i & 1 ? f->a.wire : f->b.wire,
					  i & 1 ? 2 : 1));
		expect(&f->a, &f->b, PETAL_WIRE_DOWN);
		expect(&f->b, &f->a, PETAL_WIRE_DOWN);
	}
}

/*
 * Ends.
 */

static void drop__reports_each_write_before_down(void **state)
{
	struct fixture *f = *state;
	bool seen[PETAL_WIRE_WRITES_MAX] = { false };

	connect_parties(f);
	/* B does not poll, so most of these cannot be delivered. */
	for (unsigned i = 0; i < PETAL_WIRE_WRITES_MAX; i++)
		assert_ok(write_to_b(f, 0, 0, 1 << 20, i));
	assert_ok(petal_wire_drop(f->a.wire, 2));
	assert_outcome(write_to_b(f, 0, 0, 1, 99), -ENOTCONN);
	assert_outcome(petal_wire_connect(f->a.wire, 2, "127.0.0.1:1"),
		       -EISCONN);
	for (unsigned i = 0; i < PETAL_WIRE_WRITES_MAX; i++) {
		struct petal_wire_event *event =
			expect(&f->a, NULL, PETAL_WIRE_WROTE);

		assert_outcome(event->status, -ECANCELED);
		assert_in_range(event->cookie, 0, PETAL_WIRE_WRITES_MAX - 1);
		assert_false(seen[event->cookie]);
		seen[event->cookie] = true;
	}
	assert_outcome(expect(&f->a, NULL, PETAL_WIRE_DOWN)->status,
		       -ECANCELED);
	assert_outcome(expect(&f->b, NULL, PETAL_WIRE_DOWN)->status,
		       -ECONNRESET);
	expect_quiet(&f->a, &f->b);
}

/* A long write lands in many pieces: the end comes between two of them. */
/* Whether a long write is under way. Sometimes a single poll carries all of it. */
static bool begin_write(struct fixture *f)
{
	memset(f->b.memory, 0, MEMORY_BYTES);
	assert_ok(write_to_b(f, 0, 0, MEMORY_BYTES, 1));
	while (f->b.memory[0] == 0) {
		party_poll(&f->a);
		party_poll(&f->b);
	}
	if (f->b.memory[MEMORY_BYTES - 1] == 0)
		return true;
	assert_ok(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status);
	return false;
}

static void drop__and_unregister_stop_a_write_that_has_begun(void **state)
{
	struct fixture *f = *state;
	uint8_t *before = malloc(MEMORY_BYTES);

	assert_non_null(before);
	connect_parties(f);
	memset(f->a.memory, 0x55, MEMORY_BYTES);
	for (unsigned tries = 1; !begin_write(f); tries++)
		assert_true(tries < 100);
	assert_ok(petal_wire_drop(f->b.wire, 1));
	petal_wire_unregister(f->b.region);
	memcpy(before, f->b.memory, MEMORY_BYTES);
	assert_outcome(expect(&f->b, &f->a, PETAL_WIRE_DOWN)->status,
		       -ECANCELED);
	assert_true(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status < 0);
	expect(&f->a, &f->b, PETAL_WIRE_DOWN);
	/* Nor on the next connection, by the old key. */
	connect_parties(f);
	assert_ok(write_to_b(f, 0, MEMORY_BYTES / 2, 4096, 2));
	assert_true(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status < 0);
	expect(&f->a, &f->b, PETAL_WIRE_DOWN);
	assert_memory_equal(f->b.memory, before, MEMORY_BYTES);
	free(before);
}

static void drop__of_a_call_under_way_is_down(void **state)
{
	struct fixture *f = *state;

	assert_ok(petal_wire_connect(f->b.wire, 1,
				     petal_wire_address(f->a.wire)));
	assert_ok(petal_wire_drop(f->b.wire, 1));
	assert_outcome(expect(&f->b, &f->a, PETAL_WIRE_DOWN)->status,
		       -ECANCELED);
	expect_quiet(&f->b, &f->a);
	while (f->a.taken != f->a.logged)
		f->a.taken++;
	connect_parties(f);
}

/* Takes all events. Returns whether one of them was UP. */
static bool was_up(struct party *party)
{
	struct record *record;
	bool is_up = false;

	while ((record = take(party, NULL, PETAL_MS(20))) != NULL)
		is_up |= record->event.type == PETAL_WIRE_UP;
	return is_up;
}

/* At some of these steps, a provider has unread messages of its own. prove/rdma runs this, too. */
static void drop__is_safe_at_each_step_of_a_call(void **state)
{
	struct fixture *f = *state;
	bool is_up = false;

	for (unsigned steps = 1; !is_up; steps++) {
		assert_true(steps < 64);
		assert_ok(petal_wire_connect(f->b.wire, 1,
					     petal_wire_address(f->a.wire)));
		for (unsigned i = 0; i < steps; i++) {
			party_poll(i % 2 == 0 ? &f->b : &f->a);
			/* ofi_rxm looks at its connections every 10 ms. */
			poll(NULL, 0, 12);
		}
		petal_wire_drop(f->a.wire, 2);
		petal_wire_drop(f->b.wire, 1);
		is_up = was_up(&f->b);
		was_up(&f->a);
	}
}

/* One event at a time: nothing may depend on room for several. */
static void poll__of_one_event_at_a_time_reports_all(void **state)
{
	struct fixture *f = *state;
	unsigned wrote = 0;
	bool down = false;

	connect_parties(f);
	for (unsigned i = 0; i < PETAL_WIRE_WRITES_MAX; i++)
		assert_ok(write_to_b(f, 0, 0, 1 << 20, i));
	party_close(&f->b);
	while (!down) {
		struct petal_wire_event event;

		if (petal_wire_poll(f->a.wire, &event, 1) == 0)
			continue;
		down = event.type == PETAL_WIRE_DOWN;
		wrote += event.type == PETAL_WIRE_WROTE;
	}
	assert_int_equal(wrote, PETAL_WIRE_WRITES_MAX);
	expect_quiet(&f->a, NULL);
}

static void close__of_the_peer_is_down(void **state)
{
	struct fixture *f = *state;
	char address[80];

	snprintf(address, sizeof(address), "%s", petal_wire_address(f->a.wire));
	for (unsigned i = 0; i < 20; i++) {
		connect_parties(f);
		party_close(&f->a);
		assert_outcome(expect(&f->b, NULL, PETAL_WIRE_DOWN)->status,
			       -ECONNRESET);
		party_open(&f->a, 1);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(open__unknown_provider_is_enodata),
		cmocka_unit_test(
			open__without_a_provider_takes_what_serves_the_address),
		cmocka_unit_test(open__bad_address_is_einval),
		cmocka_unit_test(
			open__address_of_another_machine_is_eaddrnotavail),
		wire_unit_test(open__port_in_use_is_eaddrinuse),
		wire_unit_test(open__port_can_be_taken_again_after_close),
		wire_unit_test(open__serves_ipv6),
		wire_unit_test(connect__is_refused_where_it_makes_no_sense),
		wire_unit_test(connect__to_nobody_is_down_refused),
		wire_unit_test(
			connect__from_the_port_of_a_dead_peer_is_refused),
		wire_unit_test(connect__with_a_wrong_key_is_refused),
		wire_unit_test(connect__to_another_node_than_meant_is_refused),
		wire_unit_test(connect__newer_one_of_a_peer_wins),
		wire_unit_test(
			connect__newer_one_is_not_up_in_the_poll_of_down),
		wire_unit_test(connect__crossing_calls_become_one_connection),
		wire_unit_test(drop__reports_each_write_before_down),
		wire_unit_test(
			drop__and_unregister_stop_a_write_that_has_begun),
		wire_unit_test(drop__of_a_call_under_way_is_down),
		wire_unit_test(drop__is_safe_at_each_step_of_a_call),
		wire_unit_test(poll__of_one_event_at_a_time_reports_all),
		wire_unit_test(close__of_the_peer_is_down),
	};

	signals_reset();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
