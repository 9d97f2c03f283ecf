/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers what is sent over a connection of fabric/wire/wire.h: writes into the memory of a
 * peer, pushes, puts and messages; what is bounded, and what is refused.
 */
#include "tests/unit/fabric/wire.h"

#include <sys/epoll.h>
#include <unistd.h>

/*
 * Writes.
 */

static void write__lands_and_is_reported(void **state)
{
	static const uint64_t lengths[] = {
		1, 7, 64, 256, 4096, 65536, 1000003, MEMORY_BYTES,
	};
	struct fixture *f = *state;

	connect_parties(f);
	for (unsigned i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
		uint64_t length = lengths[i];
		uint64_t offset = (MEMORY_BYTES - length) / 2;
		struct petal_wire_event *event;

		memset(f->b.memory, 0, MEMORY_BYTES);
		fill(f->a.memory, MEMORY_BYTES, i);
		assert_ok(write_to_b(f, MEMORY_BYTES - length, offset, length,
				     i + 100));
		event = expect(&f->a, &f->b, PETAL_WIRE_WROTE);
		assert_ok(event->status);
		assert_int_equal(event->peer, 2);
		assert_int_equal(event->cookie, i + 100);
		assert_memory_equal(f->b.memory + offset,
				    f->a.memory + MEMORY_BYTES - length,
				    length);
		if (offset > 0) {
			assert_int_equal(f->b.memory[offset - 1], 0);
			assert_int_equal(f->b.memory[offset + length], 0);
		}
	}
	expect_quiet(&f->b, &f->a);
}

static void write__with_notify_tells_the_peer(void **state)
{
	struct fixture *f = *state;
	struct petal_wire_event *event;

	connect_parties(f);
	fill(f->a.memory, 4096, 1);
	assert_ok(petal_wire_write(f->a.wire, 2, f->a.region, f->a.memory, 4096,
				   &f->b.key, 512, true,
				   UINT64_C(0xfedcba9876543210), 1));
	event = expect(&f->b, &f->a, PETAL_WIRE_LANDED);
	assert_int_equal(event->peer, 1);
	assert_true(event->data == UINT64_C(0xfedcba9876543210));
	assert_memory_equal(f->b.memory + 512, f->a.memory, 4096);
	assert_ok(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status);
	/* No byte at all, only the number. */
	assert_ok(petal_wire_write(f->a.wire, 2, f->a.region, f->a.memory, 0,
				   &f->b.key, 0, true, 42, 2));
	assert_int_equal(expect(&f->b, &f->a, PETAL_WIRE_LANDED)->data, 42);
	assert_ok(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status);
}

static int push_to_b(struct fixture *f, uint64_t from, uint64_t to,
		     uint64_t length)
{
	const void *local = (void *)((uintptr_t)f->a.memory + from);

	return petal_wire_push(f->a.wire, 2, f->a.region, local, length,
			       &f->b.key, to);
}

/*
 * Makes puts without a poll of a, until b has all of them. A wire over datagrams
 * takes completions from its provider in such calls.
 */
static void put_without_poll(struct fixture *f)
{
	uint64_t end_ns = petal_clock_now_ns() + WAIT_NS;
	unsigned rounds = 0;
	uint32_t last = 0;

	while (rounds < 1000) {
		uint32_t value = last + 1;
		int err = petal_wire_put(f->a.wire, 2, &value, sizeof(value),
					 &f->b.key, 64);

		assert_true(err == 0 || err == -EAGAIN);
		last += err == 0;
		party_poll(&f->b);
		rounds += memcmp(f->b.memory + 64, &last, sizeof(last)) == 0;
		assert_true(petal_clock_now_ns() < end_ns);
	}
}

/* Waits for an event of a, which is polled only if its wire asks for that. */
static void sleep_until_event(struct fixture *f)
{
	struct pollfd wire = { petal_wire_fd(f->a.wire), POLLIN, 0 };
	uint64_t end_ns = petal_clock_now_ns() + WAIT_NS;

	while (f->a.logged == f->a.taken) {
		assert_true(petal_clock_now_ns() < end_ns);
		if (petal_wire_arm(f->a.wire) != 0 || poll(&wire, 1, 1) == 1)
			party_poll(&f->a);
		party_poll(&f->b);
	}
}

static void
write__that_ends_during_puts_is_reported_before_a_sleep(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	assert_ok(write_to_b(f, 0, 0, 8, 7));
	put_without_poll(f);
	sleep_until_event(f);
	assert_int_equal(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->cookie, 7);
}

/* The poll that reports UP has no room for the message. */
static void send__that_arrives_with_up_is_reported_before_a_sleep(void **state)
{
	uint64_t end_ns = petal_clock_now_ns() + WAIT_NS;
	struct petal_wire_event event;
	struct fixture *f = *state;
	bool is_up = false;

	assert_ok(petal_wire_connect(f->a.wire, 2,
				     petal_wire_address(f->b.wire)));
	while (!is_up || f->b.logged == 0) {
		assert_true(petal_clock_now_ns() < end_ns);
		is_up = is_up || petal_wire_poll(f->a.wire, &event, 1) == 1;
		if (party_poll(&f->b) > 0)
			assert_ok(petal_wire_send(f->b.wire, 1, "x", 1));
		poll(NULL, 0, 1);
	}
	sleep_until_event(f);
	expect(&f->a, &f->b, PETAL_WIRE_MESSAGE);
}

static void push__has_landed_when_a_later_write_is_over(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	petal_wire_peer_polls(f->a.wire,
			      2); /* so verbs reports no LANDED either */
	fill(f->a.memory, MEMORY_BYTES, 1);
	/* Far more than a socket takes at once, in pieces that differ. */
	for (uint64_t at = 0, n = 1; at < MEMORY_BYTES - 1; at += n++) {
		uint64_t left = MEMORY_BYTES - 1 - at;

		while (push_to_b(f, at, at, n < left ? n : left) == -EAGAIN)
			go_on(&f->a, &f->b);
	}
	assert_ok(write_to_b(f, MEMORY_BYTES - 1, MEMORY_BYTES - 1, 1, 7));
	assert_int_equal(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->cookie, 7);
	assert_memory_equal(f->b.memory, f->a.memory, MEMORY_BYTES);
	expect_quiet(&f->a, &f->b);
	expect_quiet(&f->b, &f->a);
}

static void push__has_landed_when_a_later_message_comes(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	for (unsigned i = 1; i <= 100; i++) {
		memset(f->a.memory, (int)i, MEMORY_BYTES);
		assert_ok(push_to_b(f, 0, 0, MEMORY_BYTES));
		assert_ok(petal_wire_put(f->a.wire, 2, &i, sizeof(i), &f->b.key,
					 64));
		assert_ok(petal_wire_send(f->a.wire, 2, &i, sizeof(i)));
		expect(&f->b, &f->a, PETAL_WIRE_MESSAGE);
		assert_int_equal(f->b.memory[0], i);
		assert_int_equal(f->b.memory[64], i);
		assert_int_equal(f->b.memory[MEMORY_BYTES - 1], i);
	}
}

/* Nobody polls but who was woken; what lands while arming counts. */
static bool wakes_for(struct party *party, uint8_t value)
{
	struct pollfd fd = { .fd = petal_wire_fd(party->wire),
			     .events = POLLIN };
	uint64_t end_ns = petal_clock_now_ns() + WAIT_NS;

	while (petal_clock_now_ns() < end_ns) {
		int armed = petal_wire_arm(party->wire);

		if (__atomic_load_n(&party->memory[0], __ATOMIC_RELAXED) ==
		    value)
			return true;
		if (armed == 0 && poll(&fd, 1, (int)(WAIT_NS / 1000000)) != 1)
			return false;
		party_poll(party);
	}
	return false;
}

static void plug__holds_full_messages_if_they_are_encrypted(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	petal_wire_plug(f->a.wire, true);
	for (unsigned i = 0; i < 3; i++)
		assert_ok(petal_wire_send(f->a.wire, 2, f->a.memory,
					  PETAL_WIRE_MESSAGE_MAX));
	if (is_encrypted())
		expect_quiet(&f->b, NULL);
	petal_wire_plug(f->a.wire, false);
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(
			expect(&f->b, &f->a, PETAL_WIRE_MESSAGE)->length,
			PETAL_WIRE_MESSAGE_MAX);
}

static void push__wakes_a_peer_that_sleeps(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	expect_quiet(&f->a, &f->b);
	expect_quiet(&f->b, &f->a);
	for (unsigned i = 1; i < 200; i++) {
		uint8_t value = (uint8_t)i;

		if (i % 2 == 0) {
			assert_ok(petal_wire_put(f->a.wire, 2, &value, 1,
						 &f->b.key, 0));
		} else {
			f->a.memory[0] = value;
			assert_ok(push_to_b(f, 0, 0, 1));
		}
		assert_true(wakes_for(&f->b, value));
	}
}

/* With verbs, 64 writes with immediate data would use up the receives of b. */
static void put__to_a_peer_that_polls_has_no_event(void **state)
{
	struct fixture *f = *state;
	uint64_t end_ns = petal_clock_now_ns() + WAIT_NS;

	connect_parties(f);
	petal_wire_peer_polls(f->a.wire, 2);
	for (uint8_t value = 1; value < 200; value++) {
		f->a.memory[0] = value;
		while ((value % 2 ? push_to_b(f, 0, 0, 1)
				  : petal_wire_put(f->a.wire, 2, &value, 1,
						   &f->b.key, 0)) == -EAGAIN)
			go_on(&f->a, &f->b);
		while (__atomic_load_n(f->b.memory, __ATOMIC_RELAXED) !=
		       value) {
			assert_true(petal_clock_now_ns() < end_ns);
			party_poll(&f->a);
			party_poll(&f->b);
		}
	}
	expect_quiet(&f->b, &f->a);
}

static void put__limits_the_sleep_until_an_answer_comes(void **state)
{
	struct fixture *f = *state;
	int epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	uint64_t end_ns = petal_clock_now_ns() + WAIT_NS;
	const uint8_t byte = 1;

	if (strcmp(wire_provider(), "tcp") != 0 || is_rdm()) {
		close(epoll_fd);
		skip();
	}
	assert_ok(petal_wire_join(f->a.wire, epoll_fd, 0));
	connect_parties(f);
	/* Only a put that closely follows another one leaves the link unarmed. */
	while (petal_wire_sleep_ns(f->a.wire, 0) == UINT64_MAX) {
		assert_true(petal_clock_now_ns() < end_ns);
		party_poll(&f->b);
		party_poll(&f->a);
		assert_in_range(petal_wire_arm(f->a.wire), 0, 1);
		assert_ok(petal_wire_put(f->a.wire, 2, &byte, 1, &f->b.key, 0));
	}
	assert_true(petal_wire_sleep_ns(f->a.wire, petal_clock_now_ns()) <=
		    PETAL_MS(1));
	assert_ok(petal_wire_put(f->b.wire, 1, &byte, 1, &f->a.key, 0));
	while (f->a.memory[0] != byte) {
		assert_true(petal_clock_now_ns() < end_ns);
		party_poll(&f->b);
		party_poll(&f->a);
	}
	assert_in_range(petal_wire_arm(f->a.wire), 0, 1);
	assert_true(petal_wire_sleep_ns(f->a.wire, 0) == UINT64_MAX);
	party_close(&f->a);
	close(epoll_fd);
}

static void put__has_taken_a_copy(void **state)
{
	struct fixture *f = *state;
	uint8_t bytes[PETAL_WIRE_PUT_MAX];

	connect_parties(f);
	for (unsigned i = 0; i < MEMORY_BYTES / sizeof(bytes); i++) {
		memset(bytes, (int)(i % 251), sizeof(bytes));
		while (petal_wire_put(f->a.wire, 2, bytes, sizeof(bytes),
				      &f->b.key, i * sizeof(bytes)) == -EAGAIN)
			go_on(&f->a, &f->b);
		memset(bytes, 0xff, sizeof(bytes));
	}
	assert_ok(petal_wire_send(f->a.wire, 2, "x", 1));
	expect(&f->b, &f->a, PETAL_WIRE_MESSAGE);
	for (unsigned i = 0; i < MEMORY_BYTES; i++)
		assert_int_equal(f->b.memory[i], i / sizeof(bytes) % 251);
}

static void put__to_the_same_bytes_lands_last(void **state)
{
	struct fixture *f = *state;
	uint8_t bytes[32];

	connect_parties(f);
	petal_wire_peer_polls(f->a.wire,
			      2); /* so verbs reports no LANDED either */
	for (unsigned i = 1; i <= 40; i++) {
		/* Some pairs of puts have only a part of their bytes in common. */
		uint64_t offset = i % 4 == 0 ? sizeof(bytes) - 1 : 0;

		memset(bytes, (int)i, sizeof(bytes));
		while (petal_wire_put(f->a.wire, 2, bytes, sizeof(bytes),
				      &f->b.key, offset) == -EAGAIN)
			go_on(&f->a, &f->b);
		if (i % 2 != 0)
			continue;
		assert_ok(petal_wire_send(f->a.wire, 2, "x", 1));
		expect(&f->b, &f->a, PETAL_WIRE_MESSAGE);
		assert_memory_equal(f->b.memory + offset, bytes, sizeof(bytes));
	}
}

static void put__lands_in_the_region_of_its_key(void **state)
{
	static uint8_t other[64];
	struct fixture *f = *state;
	struct petal_wire_region *region;
	struct petal_wire_key key;

	assert_ok(
		petal_wire_register(f->b.wire, other, sizeof(other), &region));
	assert_ok(petal_wire_region_key(region, &key));
	connect_parties(f);
	petal_wire_peer_polls(f->a.wire, 2);
	while (petal_wire_put(f->a.wire, 2, "one", 4, &f->b.key, 0) == -EAGAIN)
		go_on(&f->a, &f->b);
	while (petal_wire_put(f->a.wire, 2, "two", 4, &key, 0) == -EAGAIN)
		go_on(&f->a, &f->b);
	assert_ok(petal_wire_send(f->a.wire, 2, "x", 1));
	expect(&f->b, &f->a, PETAL_WIRE_MESSAGE);
	assert_memory_equal(f->b.memory, "one", 4);
	assert_memory_equal(other, "two", 4);
	petal_wire_unregister(region);
}

static void push_and_put__outside_of_a_region_are_einval(void **state)
{
	struct fixture *f = *state;
	uint8_t bytes[PETAL_WIRE_PUT_MAX + 1] = { 0 };

	assert_outcome(push_to_b(f, 0, 0, 1), -ENOTCONN);
	assert_outcome(petal_wire_put(f->a.wire, 2, bytes, 1, &f->b.key, 0),
		       -ENOTCONN);
	connect_parties(f);
	assert_outcome(push_to_b(f, 0, 0, 0), -EINVAL);
	assert_outcome(push_to_b(f, MEMORY_BYTES, 0, 1), -EINVAL);
	assert_outcome(push_to_b(f, 0, 1, MEMORY_BYTES), -EINVAL);
	for (uint32_t length = 0; length <= sizeof(bytes);
	     length += sizeof(bytes))
		assert_outcome(petal_wire_put(f->a.wire, 2, bytes, length,
					      &f->b.key, 0),
			       -EINVAL);
	assert_outcome(petal_wire_put(f->a.wire, 2, bytes, 2, &f->b.key,
				      MEMORY_BYTES - 1),
		       -EINVAL);
	assert_outcome(petal_wire_put(f->a.wire, 2, bytes, 1, &f->b.key,
				      UINT64_MAX),
		       -EINVAL);
}

static void push_and_put__with_a_wrong_key_end_the_connection(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	memset(f->a.memory, 0x55, 64);
	f->b.key.key ^= 1;
	assert_ok(push_to_b(f, 0, 0, 64));
	expect(&f->a, &f->b, PETAL_WIRE_DOWN);
	expect(&f->b, &f->a, PETAL_WIRE_DOWN);
	f->b.key.key ^= 1;
	connect_parties(f);
	f->b.key.key ^= 1;
	assert_ok(petal_wire_put(f->a.wire, 2, f->a.memory, 64, &f->b.key, 64));
	expect(&f->a, &f->b, PETAL_WIRE_DOWN);
	expect(&f->b, &f->a, PETAL_WIRE_DOWN);
	for (unsigned i = 0; i < 128; i++)
		assert_int_equal(f->b.memory[i], 0);
}

static void write__outside_of_a_region_is_einval(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	assert_outcome(write_to_b(f, 0, 0, 0, 0), -EINVAL);
	assert_outcome(write_to_b(f, 1, 0, MEMORY_BYTES, 0), -EINVAL);
	assert_outcome(write_to_b(f, 0, 1, MEMORY_BYTES, 0), -EINVAL);
	assert_outcome(write_to_b(f, MEMORY_BYTES, 0, 1, 0), -EINVAL);
	assert_outcome(write_to_b(f, (uint64_t)-1, 0, 1, 0), -EINVAL);
	assert_outcome(write_to_b(f, 0, UINT64_MAX, 2, 0), -EINVAL);
	assert_outcome(write_to_b(f, 2, 2, UINT64_MAX, 0), -EINVAL);
	assert_ok(write_to_b(f, MEMORY_BYTES - 1, MEMORY_BYTES - 1, 1, 0));
	assert_ok(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status);
}

static void write__to_nobody_is_enotconn(void **state)
{
	struct fixture *f = *state;

	assert_outcome(write_to_b(f, 0, 0, 1, 0), -ENOTCONN);
	assert_outcome(petal_wire_send(f->a.wire, 2, "x", 1), -ENOTCONN);
	assert_outcome(petal_wire_send(f->a.wire, 256, "x", 1), -ENOTCONN);
	assert_outcome(petal_wire_drop(f->a.wire, 2), -ENOTCONN);
	assert_outcome(petal_wire_drop(f->a.wire, 999), -ENOTCONN);
}

static void write__beyond_the_bound_is_eagain(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	for (unsigned round = 0; round < 3; round++) {
		unsigned count = 0;
		int err;

		while ((err = write_to_b(f, 0, 4096 * count, 4096, count)) == 0)
			count++;
		assert_outcome(err, -EAGAIN);
		/* Encrypted writes go into frames, which allow more. */
		assert_in_range(count, PETAL_WIRE_WRITES_MAX,
				is_encrypted() ? 256 : PETAL_WIRE_WRITES_MAX);
		assert_int_equal(counters(&f->a).busy_writes, round + 1);
		for (unsigned i = 0; i < count; i++) {
			struct petal_wire_event *event =
				expect(&f->a, &f->b, PETAL_WIRE_WROTE);

			assert_ok(event->status);
			assert_int_equal(event->cookie, i);
		}
	}
}

static void write__with_a_wrong_key_fails_and_lands_nowhere(void **state)
{
	struct fixture *f = *state;
	struct petal_wire_event *event;

	connect_parties(f);
	memset(f->a.memory, 0x55, 4096);
	f->b.key.key ^= 1;
	assert_ok(write_to_b(f, 0, 0, 4096, 5));
	event = expect(&f->a, &f->b, PETAL_WIRE_WROTE);
	assert_true(event->status < 0);
	assert_int_equal(event->cookie, 5);
	expect(&f->a, &f->b, PETAL_WIRE_DOWN);
	expect(&f->b, &f->a, PETAL_WIRE_DOWN);
	for (unsigned i = 0; i < 4096; i++)
		assert_int_equal(f->b.memory[i], 0);
}

static void write__past_the_end_of_the_real_region_lands_nowhere(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	memset(f->a.memory, 0x55, 4096);
	/* A lie about the length, as from a peer that is not what it was. */
	f->b.key.bytes += 4096;
	assert_ok(write_to_b(f, 0, MEMORY_BYTES - 64, 128, 5));
	assert_true(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status < 0);
	expect(&f->a, &f->b, PETAL_WIRE_DOWN);
	assert_int_equal(f->b.memory[MEMORY_BYTES - 64], 0);
}

static void write__to_a_closed_region_fails_and_lands_nowhere(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	memset(f->a.memory, 0x55, 64);
	petal_wire_unregister(f->b.region);
	assert_ok(write_to_b(f, 0, 0, 64, 5));
	assert_true(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status < 0);
	expect(&f->a, &f->b, PETAL_WIRE_DOWN);
	assert_int_equal(f->b.memory[0], 0);
}

static void region__keys_are_random_and_asked_for(void **state)
{
	struct fixture *f = *state;
	struct petal_wire_region *region;
	struct petal_wire_key first;
	struct petal_wire_key second;

	assert_outcome(petal_wire_register(f->a.wire, f->a.memory, 0, &region),
		       -EINVAL);
	assert_outcome(petal_wire_register(f->a.wire, f->a.memory, UINT64_MAX,
					   &region),
		       -EINVAL);
	assert_ok(petal_wire_register(f->a.wire, f->a.memory, 64, &region));
	assert_ok(petal_wire_region_key(region, &first));
	assert_ok(petal_wire_region_key(region, &second));
	assert_memory_equal(&first, &second, sizeof(first));
	assert_true(first.key != f->a.key.key);
	assert_int_equal(first.bytes, 64);
	petal_wire_unregister(region);
	petal_wire_unregister(NULL);
}

/*
 * Messages.
 */

static void send__every_length_arrives_in_order(void **state)
{
	struct fixture *f = *state;
	uint8_t bytes[PETAL_WIRE_MESSAGE_MAX];

	connect_parties(f);
	fill(bytes, sizeof(bytes), 9);
	for (uint32_t length = 1; length <= sizeof(bytes); length += 13) {
		struct record *record;

		while (petal_wire_send(f->a.wire, 2, bytes, length) == -EAGAIN)
			party_poll(&f->a);
		record = next(&f->b, &f->a);
		assert_int_equal(record->event.type, PETAL_WIRE_MESSAGE);
		assert_int_equal(record->event.length, length);
		assert_memory_equal(record->bytes, bytes, length);
	}
	assert_outcome(petal_wire_send(f->a.wire, 2, bytes, 0), -EMSGSIZE);
	assert_outcome(petal_wire_send(f->a.wire, 2, bytes, sizeof(bytes) + 1),
		       -EMSGSIZE);
	expect_quiet(&f->a, &f->b);
}

/* The receiver does not poll: the sender is stopped, nothing is lost. */
static void send__to_one_who_does_not_poll_is_bounded(void **state)
{
	struct fixture *f = *state;
	uint8_t bytes[PETAL_WIRE_MESSAGE_MAX];
	unsigned sent = 0;

	connect_parties(f);
	fill(bytes, sizeof(bytes), 9);
	for (unsigned refused = 0; refused < 100;) {
		int err;

		memcpy(bytes, &sent, sizeof(sent));
		err = petal_wire_send(f->a.wire, 2, bytes, sizeof(bytes));
		if (err == 0) {
			sent++;
			refused = 0;
			continue;
		}
		assert_outcome(err, -EAGAIN);
		refused++;
		assert_int_equal(party_poll(&f->a), 0);
	}
	assert_true(sent >= PETAL_WIRE_SENDS_MAX);
	assert_true(counters(&f->a).busy_sends >= 100);
	for (unsigned i = 0; i < sent; i++) {
		struct record *record = next(&f->b, &f->a);

		assert_int_equal(record->event.type, PETAL_WIRE_MESSAGE);
		assert_memory_equal(record->bytes, &i, sizeof(i));
	}
	expect_quiet(&f->b, &f->a);
}

/* Messages and writes both ways, mixed, so that each waits for the other. */
static void send__and_write_mixed_lose_nothing(void **state)
{
	struct fixture *f = *state;
	unsigned received[2] = { 0, 0 };
	unsigned landed[2] = { 0, 0 };
	unsigned wrote[2] = { 0, 0 };
	unsigned sent[2] = { 0, 0 };
	unsigned posted[2] = { 0, 0 };
	const unsigned rounds = 5000;

	connect_parties(f);
	while (received[0] + received[1] + landed[0] + landed[1] + wrote[0] +
		       wrote[1] <
	       6 * rounds) {
		for (unsigned side = 0; side < 2; side++) {
			struct party *me = side ? &f->b : &f->a;
			struct party *you = side ? &f->a : &f->b;
			uint32_t peer = side ? 1 : 2;

			while (sent[side] < rounds &&
			       petal_wire_send(me->wire, peer, &sent[side],
					       sizeof(sent[side])) == 0)
				sent[side]++;
			while (posted[side] < rounds &&
			       petal_wire_write(
				       me->wire, peer, me->region, me->memory,
				       posted[side] % 9000, &you->key, 0, true,
				       posted[side], posted[side]) == 0)
				posted[side]++;
			if (me->taken == me->logged &&
			    you->taken == you->logged)
				go_on(me, you);
			while (me->taken != me->logged) {
				struct record *record =
					&me->log[me->taken++ % LOG_MAX];
				struct petal_wire_event *event = &record->event;

				if (event->type == PETAL_WIRE_MESSAGE) {
					assert_memory_equal(record->bytes,
							    &received[side], 4);
					received[side]++;
				} else if (event->type == PETAL_WIRE_LANDED) {
					assert_int_equal(event->data,
							 landed[side]++);
				} else {
					assert_int_equal(event->type,
							 PETAL_WIRE_WROTE);
					assert_ok(event->status);
					assert_int_equal(event->cookie,
							 wrote[side]++);
				}
			}
		}
	}
	expect_quiet(&f->a, &f->b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		wire_unit_test(write__lands_and_is_reported),
		wire_unit_test(write__with_notify_tells_the_peer),
		wire_unit_test(push__has_landed_when_a_later_write_is_over),
		wire_unit_test(push__has_landed_when_a_later_message_comes),
		wire_unit_test(plug__holds_full_messages_if_they_are_encrypted),
		wire_unit_test(push__wakes_a_peer_that_sleeps),
		wire_unit_test(put__to_a_peer_that_polls_has_no_event),
		wire_unit_test(put__has_taken_a_copy),
		wire_unit_test(put__to_the_same_bytes_lands_last),
		wire_unit_test(put__lands_in_the_region_of_its_key),
		wire_unit_test(put__limits_the_sleep_until_an_answer_comes),
		wire_unit_test(push_and_put__outside_of_a_region_are_einval),
		wire_unit_test(
			push_and_put__with_a_wrong_key_end_the_connection),
		wire_unit_test(write__outside_of_a_region_is_einval),
		wire_unit_test(write__to_nobody_is_enotconn),
		wire_unit_test(write__beyond_the_bound_is_eagain),
		wire_unit_test(write__with_a_wrong_key_fails_and_lands_nowhere),
		wire_unit_test(
			write__past_the_end_of_the_real_region_lands_nowhere),
		wire_unit_test(
			write__to_a_closed_region_fails_and_lands_nowhere),
		wire_unit_test(
			write__that_ends_during_puts_is_reported_before_a_sleep),
		wire_unit_test(
			send__that_arrives_with_up_is_reported_before_a_sleep),
		wire_unit_test(region__keys_are_random_and_asked_for),
		wire_unit_test(send__every_length_arrives_in_order),
		wire_unit_test(send__to_one_who_does_not_poll_is_bounded),
		wire_unit_test(send__and_write_mixed_lose_nothing),
	};

	signals_reset();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
