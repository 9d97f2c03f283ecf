/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fabric/wire/wire.h with an adapter that has no connections, and that needs long to
 * close an endpoint. tests/doubles/liar.c plays it: a close waits while a file
 * exists. If a test waits for such a close, the file is gone afterwards.
 */
#define WIRE_PROVIDER "liar"
#include "tests/unit/fabric/wire.h"

#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

static char hold_path[PATH_MAX];

static void hold(void)
{
	int fd = open(hold_path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);

	assert_true(fd >= 0);
	close(fd);
}

/* Fails if the test has waited for a close. */
static void let_go(void)
{
	assert_ok(unlink(hold_path));
}

static void call__that_is_refused_closes_no_endpoint(void **state)
{
	struct fixture *f = *state;
	char address[80];

	strcpy(address, petal_wire_address(f->a.wire));
	party_close(&f->a);
	hold();
	assert_ok(petal_wire_connect(f->b.wire, 1, address));
	assert_outcome(expect(&f->b, NULL, PETAL_WIRE_DOWN)->status,
		       -ECONNREFUSED);
	party_poll(&f->b);
	let_go();
}

static void end__holds_up_no_event_and_no_new_connection(void **state)
{
	struct fixture *f = *state;

	petal_wire_end_aside(f->a.wire);
	petal_wire_end_aside(f->b.wire);
	connect_parties(f);
	hold();
	for (unsigned i = 0; i < 3; i++) {
		assert_ok(write_to_b(f, 0, 0, MEMORY_BYTES, i));
		assert_ok(petal_wire_drop(f->a.wire, 2));
		assert_int_equal(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->cookie,
				 i);
		expect(&f->a, &f->b, PETAL_WIRE_DOWN);
		expect(&f->b, &f->a, PETAL_WIRE_DOWN);
		connect_parties(f);
	}
	fill(f->a.memory, 4096, 1);
	assert_ok(write_to_b(f, 0, 0, 4096, 9));
	assert_ok(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status);
	assert_memory_equal(f->a.memory, f->b.memory, 4096);
	let_go();
}

static atomic_bool was_held;

static void *await_ends(void *wire)
{
	petal_wire_await_ends(wire);
	was_held = access(hold_path, F_OK) == 0;
	return NULL;
}

static void await__returns_only_when_the_endpoint_is_closed(void **state)
{
	struct fixture *f = *state;
	pthread_t thread;

	petal_wire_end_aside(f->a.wire);
	petal_wire_end_aside(f->b.wire);
	connect_parties(f);
	hold();
	assert_ok(petal_wire_drop(f->a.wire, 2));
	assert_ok(pthread_create(&thread, NULL, await_ends, f->a.wire));
	expect(&f->a, &f->b, PETAL_WIRE_DOWN);
	expect(&f->b, &f->a, PETAL_WIRE_DOWN);
	connect_parties(f);
	let_go();
	assert_ok(pthread_join(thread, NULL));
	assert_false(was_held);
}

static void open__passes_over_the_fabric_efa_direct(void **state)
{
	struct petal_wire *wire;

	(void)state;
	setenv("PETAL_LIAR", "direct", 1);
	assert_ok(open_wire(1, "127.0.0.1:0", "k", &wire));
	petal_wire_close(wire);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		wire_unit_test(call__that_is_refused_closes_no_endpoint),
		wire_unit_test(end__holds_up_no_event_and_no_new_connection),
		wire_unit_test(await__returns_only_when_the_endpoint_is_closed),
		cmocka_unit_test(open__passes_over_the_fabric_efa_direct),
	};
	char *dir;
	int failed;

	signals_reset();
	if (argc != 2) {
		fprintf(stderr,
			"wire_close_test: expected the liar's directory\n");
		return 2;
	}
	dir = petal_test_tmpdir();
	snprintf(hold_path, sizeof(hold_path), "%s/hold", dir);
	setenv("FI_PROVIDER_PATH", argv[1], 1);
	setenv("PETAL_LIAR", "mute", 1);
	setenv("PETAL_LIAR_HOLD", hold_path, 1);
	failed = cmocka_run_group_tests(tests, NULL, NULL);
	petal_test_tmpdir_remove(dir);
	return failed;
}
