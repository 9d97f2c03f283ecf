/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_FABRIC_WIRE_H
#define PETAL_TESTS_UNIT_FABRIC_WIRE_H

/**
 * DOC: wire - what the tests of fabric/wire/wire.h share
 *
 * Two wires over 127.0.0.1, each with memory and the events that it has
 * reported. One thread drives both. The provider is that of PETAL_TEST_PROVIDER
 * in the environment, or what a test defines as WIRE_PROVIDER, or else tcp.
 * PETAL_TEST_LISTEN gives another address, because verbs cannot use 127.0.0.1.
 * With PETAL_TEST_ENCRYPT=yes, the wires encrypt.
 */

#include "tests/check.h"

#include <poll.h>
#include <signal.h>
#include <sys/mman.h>

#include "fabric/auth/keyring.h"
#include "fabric/program/provider.h"
#include "fabric/wire/wire.h"
#include "shm/clock.h"

#ifndef WIRE_PROVIDER
#define WIRE_PROVIDER "tcp"
#endif

#ifndef WIRE_GATHERS
#define WIRE_GATHERS(node) false
#endif

#ifndef MEMORY_BYTES
#define MEMORY_BYTES (UINT64_C(4) << 20)
#endif
#define LOG_MAX 1024
#define WAIT_NS PETAL_S(20)

struct record {
	struct petal_wire_event event;
	uint8_t bytes[PETAL_WIRE_MESSAGE_MAX];
};

/* One wire with memory, and the events that it has reported so far. */
struct party {
	struct petal_wire *wire;
	uint8_t *memory;
	struct petal_wire_region *region;
	struct petal_wire_key key;
	struct record log[LOG_MAX];
	unsigned logged;
	unsigned taken;
	unsigned long sleeps;
};

struct fixture {
	struct party a;
	struct party b;
};

static inline const char *wire_provider(void)
{
	const char *asked = getenv("PETAL_TEST_PROVIDER");

	return asked != NULL ? asked : WIRE_PROVIDER;
}

/* Whether the provider has no connections, but reliable datagrams. */
static inline bool is_rdm(void)
{
	const char *told = getenv("PETAL_LIAR");

	return strstr(wire_provider(), "ofi_rxm") != NULL ||
	       (told != NULL &&
		(strcmp(told, "mute") == 0 || strcmp(told, "swaps") == 0));
}

static inline bool is_encrypted(void)
{
	const char *told = getenv("PETAL_TEST_ENCRYPT");

	return told != NULL && strcmp(told, "yes") == 0;
}

static inline int open_wire(uint32_t node, const char *listen, const char *key,
			    struct petal_wire **ret_wire)
{
	struct petal_wire_options options = {
		.node = node,
		.provider = wire_provider(),
		.listen = listen,
		.cluster = "wire test",
	};
	struct petal_keyring keyring;
	int err;

	memcpy(options.key, key, strlen(key));
	err = petal_wire_open(&options, ret_wire);
	if (err == 0 && is_encrypted()) {
		petal_keyring_init(&keyring, node, options.key);
		keyring.encrypt = PETAL_ENCRYPT_YES;
		petal_wire_set_keyring(*ret_wire, &keyring);
	}
	return err;
}

static inline void party_open(struct party *party, uint32_t node)
{
	const char *asked = getenv("PETAL_TEST_LISTEN");

	assert_ok(open_wire(node, asked != NULL ? asked : "127.0.0.1:0",
			    "secret", &party->wire));
	if (WIRE_GATHERS(node))
		petal_wire_gather(party->wire);
	party->memory = mmap(NULL, MEMORY_BYTES, PROT_READ | PROT_WRITE,
			     MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	assert_true(party->memory != MAP_FAILED);
	assert_ok(petal_wire_register(party->wire, party->memory, MEMORY_BYTES,
				      &party->region));
	assert_ok(petal_wire_region_key(party->region, &party->key));
}

static inline void party_close(struct party *party)
{
	petal_wire_close(party->wire);
	if (party->memory != NULL)
		munmap(party->memory, MEMORY_BYTES);
	memset(party, 0, sizeof(*party));
}

static inline int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	party_open(&f->a, 1);
	party_open(&f->b, 2);
	*state = f;
	return 0;
}

static inline int teardown(void **state)
{
	struct fixture *f = *state;

	party_close(&f->a);
	party_close(&f->b);
	free(f);
	return 0;
}

/*
 * Driving.
 */

static inline unsigned party_poll(struct party *party)
{
	struct petal_wire_event events[8];
	int count = petal_wire_poll(party->wire, events, 8);

	assert_in_range(count, 0, 8);
	for (int i = 0; i < count; i++) {
		struct record *record = &party->log[party->logged % LOG_MAX];

		assert_true(party->logged++ - party->taken < LOG_MAX);
		record->event = events[i];
		if (events[i].type == PETAL_WIRE_MESSAGE)
			memcpy(record->bytes, events[i].bytes,
			       events[i].length);
	}
	return (unsigned)count;
}

/* Poll both; if there is nothing to do, sleep until there is. */
static inline bool step(struct party *one, struct party *other,
			uint64_t deadline_ns)
{
	struct pollfd fds[2] = { { .events = POLLIN }, { .events = POLLIN } };
	unsigned progress = party_poll(one);
	uint64_t now_ns = petal_clock_now_ns();
	unsigned count = 1;

	fds[0].fd = petal_wire_fd(one->wire);
	if (other != NULL && other->wire != NULL) {
		progress += party_poll(other);
		fds[count++].fd = petal_wire_fd(other->wire);
	}
	if (progress > 0)
		return true;
	if (now_ns >= deadline_ns)
		return false;
	for (unsigned i = 0; i < count; i++) {
		int armed = petal_wire_arm(i == 0 ? one->wire : other->wire);

		assert_in_range(armed, 0, 1);
		progress += (unsigned)armed;
	}
	if (progress > 0)
		return true;
	one->sleeps++;
	poll(fds, count, (int)((deadline_ns - now_ns) / 1000000) + 1);
	return true;
}

static inline struct record *take(struct party *party, struct party *other,
				  uint64_t wait_ns)
{
	uint64_t deadline_ns = petal_clock_now_ns() + wait_ns;

	while (party->taken == party->logged)
		if (!step(party, other, deadline_ns))
			return NULL;
	return &party->log[party->taken++ % LOG_MAX];
}

/* While waiting for what is no event: look again after a while. */
static inline void go_on(struct party *party, struct party *other)
{
	step(party, other, petal_clock_now_ns() + PETAL_MS(50));
}

static inline struct record *next(struct party *party, struct party *other)
{
	struct record *record = take(party, other, WAIT_NS);

	if (record == NULL)
		fail_msg("no event came");
	return record;
}

static inline struct petal_wire_event *expect(struct party *party,
					      struct party *other,
					      enum petal_wire_event_type type)
{
	struct petal_wire_event *event = &next(party, other)->event;

	assert_int_equal(event->type, type);
	return event;
}

/* Everything that is under way has arrived, and there was nothing else. */
static inline void expect_quiet(struct party *party, struct party *other)
{
	assert_null(take(party, other, PETAL_MS(20)));
}

static inline void connect_parties(struct fixture *f)
{
	assert_ok(petal_wire_connect(f->b.wire, 1,
				     petal_wire_address(f->a.wire)));
	assert_int_equal(expect(&f->a, &f->b, PETAL_WIRE_UP)->peer, 2);
	assert_int_equal(expect(&f->b, &f->a, PETAL_WIRE_UP)->peer, 1);
}

static inline int write_to_b(struct fixture *f, uint64_t from, uint64_t to,
			     uint64_t length, uint64_t cookie)
{
	/* Not by pointer arithmetic: some of these are meant to be wrong. */
	const void *local = (void *)((uintptr_t)f->a.memory + from);

	return petal_wire_write(f->a.wire, 2, f->a.region, local, length,
				&f->b.key, to, false, 0, cookie);
}

static inline struct petal_wire_counters counters(const struct party *party)
{
	struct petal_wire_counters now;

	petal_wire_counters(party->wire, &now);
	return now;
}

static inline void fill(uint8_t *bytes, uint64_t length, uint32_t seed)
{
	for (uint64_t i = 0; i < length; i++) {
		seed = seed * 1664525 + 1013904223;
		bytes[i] = (uint8_t)(seed >> 24);
	}
}

/*
 * libfabric's dependencies install handlers that hide where we died. The process also gets
 * the variables of our programs.
 */
static inline void signals_reset(void)
{
	for (int number = 1; number < 32; number++)
		signal(number, SIG_DFL);
	petal_provider_prepare("");
}

#define wire_unit_test(name) \
	cmocka_unit_test_setup_teardown(name, setup, teardown)

#endif
