/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers what fabric/wire/wire.h makes of the troubles of RDMA adapters, which the provider
 * in tests/liar plays without one.
 */
#define WIRE_PROVIDER "liar"
#define MEMORY_BYTES (UINT64_C(2) << 20)
#include "tests/unit/fabric/wire.h"

#include <limits.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <sys/resource.h>

#include "tests/parallel.h"

/* The provider waits two seconds for it. */
#define SILENT "127.0.0.1:9"

#define ROUNDS 32

/* The memory of both sides once, and the buffers of their connection. */
#define LOCKED_MAX (2 * MEMORY_BYTES + (UINT64_C(7) << 18))

static int play(void **state, const char *trouble)
{
	setenv("PETAL_LIAR", trouble, 1);
	return setup(state);
}

static void open__port_in_use_is_eaddrinuse(void **state)
{
	struct petal_wire *wire;

	(void)state;
	setenv("PETAL_LIAR", "taken", 1);
	assert_outcome(open_wire(1, "127.0.0.1:7", "k", &wire), -EADDRINUSE);
	assert_outcome(open_wire(1, "203.0.113.77:7", "k", &wire),
		       -EADDRNOTAVAIL);
}

static void open__connections_without_write_order_are_refused(void **state)
{
	struct petal_wire *wire;

	(void)state;
	setenv("PETAL_LIAR", "loose", 1);
	assert_outcome(open_wire(1, "127.0.0.1:0", "k", &wire), -ENODATA);
}

static void open__provider_that_listens_elsewhere_is_refused(void **state)
{
	struct petal_wire *wire;

	(void)state;
	setenv("PETAL_LIAR", "astray", 1);
	assert_outcome(open_wire(1, "127.0.0.1:0", "k", &wire), -EADDRNOTAVAIL);
	assert_ok(open_wire(1, "127.0.0.9:0", "k", &wire));
	petal_wire_close(wire);
}

static void open__names_what_an_adapter_lacks(void **state)
{
	struct petal_wire *wire;
	int err;

	(void)state;
	setenv("PETAL_LIAR", "short", 1);
	err = open_wire(1, "127.0.0.1:0", "k", &wire);
	assert_outcome(err, -EMSGSIZE);
	assert_non_null(strstr(petal_wire_strerror(err), "inline"));
	setenv("PETAL_LIAR", "iwarp", 1);
	err = open_wire(1, "127.0.0.1:0", "k", &wire);
	assert_outcome(err, -EPROTONOSUPPORT);
	assert_non_null(strstr(petal_wire_strerror(err), "iWARP"));
}

/* The test's environment may have any of them, so this program runs again without them. */
static void library__sets_no_variable_of_libfabric(void **state)
{
	char path[PATH_MAX] = "", command[PATH_MAX + 128];

	(void)state;
	assert_true(readlink("/proc/self/exe", path, sizeof(path) - 1) > 0);
	snprintf(command, sizeof(command),
		 "env -u FI_MR_CACHE_MONITOR -u FI_OFI_RXM_BUFFER_SIZE "
		 "-u FI_UNIVERSE_SIZE '%s' variables",
		 path);
	assert_ok(system(command));
}

static int check_variables(void)
{
	struct petal_wire *wire;

	if (petal_wire_open(
		    &(struct petal_wire_options){ .provider = "tcp",
						  .listen = "127.0.0.1:0" },
		    &wire) != 0)
		return 2;
	petal_wire_close(wire);
	return getenv("FI_MR_CACHE_MONITOR") || getenv("FI_UNIVERSE_SIZE") ||
	       getenv("FI_OFI_RXM_BUFFER_SIZE");
}

static void program__leaves_opx_and_the_user_their_monitor(void **state)
{
	(void)state;
	unsetenv("FI_MR_CACHE_MONITOR");
	petal_provider_prepare("opx");
	assert_null(getenv("FI_MR_CACHE_MONITOR"));
	petal_provider_prepare("verbs");
	assert_string_equal(getenv("FI_MR_CACHE_MONITOR"), "disabled");
	setenv("FI_MR_CACHE_MONITOR", "memhooks", 1);
	petal_provider_prepare("verbs");
	assert_string_equal(getenv("FI_MR_CACHE_MONITOR"), "memhooks");
}

/*
 * Calls that cross.
 */

static int play_gone(void **state)
{
	return play(state, "gone");
}

static void accept__of_a_caller_that_has_gone_is_no_shortage(void **state)
{
	struct fixture *f = *state;

	assert_ok(petal_wire_connect(f->b.wire, 1,
				     petal_wire_address(f->a.wire)));
	expect(&f->b, &f->a, PETAL_WIRE_DOWN);
	assert_int_equal(counters(&f->a).refused_resources, 0);
	assert_int_equal(counters(&f->a).refused_crossing, 1);
}

/* a calls a listener that never answers, so the call of b finds that call under way. */
static void accept__that_fails_leaves_the_own_call_its_event(void **state)
{
	struct fixture *f = *state;
	struct petal_wire *deaf;

	assert_ok(open_wire(2, "127.0.0.1:0", "secret", &deaf));
	assert_ok(petal_wire_connect(f->a.wire, 2, petal_wire_address(deaf)));
	assert_ok(petal_wire_connect(f->b.wire, 1,
				     petal_wire_address(f->a.wire)));
	expect(&f->b, &f->a, PETAL_WIRE_DOWN);
	petal_wire_close(deaf);
	expect(&f->a, &f->b, PETAL_WIRE_DOWN);
}

/*
 * A host that is off.
 */

static int play_silent(void **state)
{
	return play(state, "silent");
}

static void echo(struct fixture *f)
{
	assert_ok(petal_wire_send(f->a.wire, 2, "ping", 4));
	expect(&f->b, &f->a, PETAL_WIRE_MESSAGE);
	assert_ok(petal_wire_send(f->b.wire, 1, "pong", 4));
	expect(&f->a, &f->b, PETAL_WIRE_MESSAGE);
}

static void expect_down(struct party *party, struct party *other, uint32_t peer,
			int status)
{
	struct petal_wire_event *event = expect(party, other, PETAL_WIRE_DOWN);

	assert_int_equal(event->peer, peer);
	assert_outcome(event->status, status);
}

static void connect__silent_host_holds_nobody_up(void **state)
{
	struct fixture *f = *state;

	connect_parties(f);
	assert_ok(petal_wire_connect(f->a.wire, 3, SILENT));
	assert_ok(petal_wire_connect(f->a.wire, 4, SILENT));
	assert_outcome(petal_wire_connect(f->a.wire, 3, SILENT), -EALREADY);
	for (unsigned i = 0; i < ROUNDS; i++)
		echo(f);
	expect(&f->a, &f->b, PETAL_WIRE_DOWN);
	expect(&f->a, &f->b, PETAL_WIRE_DOWN);
	echo(f);
	expect_quiet(&f->a, &f->b);
}

static void connect__silent_host_is_etimedout(void **state)
{
	struct fixture *f = *state;

	assert_ok(petal_wire_connect(f->a.wire, 3, SILENT));
	expect_down(&f->a, NULL, 3, -ETIMEDOUT);
	assert_ok(petal_wire_connect(f->a.wire, 3, SILENT));
	expect_down(&f->a, NULL, 3, -ETIMEDOUT);
}

static void connect__call_of_the_peer_does_for_one_that_looks(void **state)
{
	struct fixture *f = *state;

	assert_ok(petal_wire_connect(f->b.wire, 1, SILENT));
	assert_ok(petal_wire_connect(f->a.wire, 2,
				     petal_wire_address(f->b.wire)));
	expect(&f->a, &f->b, PETAL_WIRE_UP);
	expect(&f->b, &f->a, PETAL_WIRE_UP);
	echo(f);
}

static void drop__ends_a_call_to_a_silent_host(void **state)
{
	struct fixture *f = *state;

	for (unsigned i = 0; i < ROUNDS; i++) {
		assert_ok(petal_wire_connect(f->a.wire, 3, SILENT));
		assert_ok(petal_wire_drop(f->a.wire, 3));
		expect_down(&f->a, NULL, 3, -ECANCELED);
	}
	/* Its old address is still waited for. */
	assert_ok(petal_wire_connect(f->a.wire, 2,
				     petal_wire_address(f->b.wire)));
	expect(&f->a, &f->b, PETAL_WIRE_UP);
	assert_ok(petal_wire_connect(f->a.wire, 3, SILENT));
	expect_down(&f->a, NULL, 3, -ETIMEDOUT);
}

static void close__with_a_call_to_a_silent_host(void **state)
{
	struct fixture *f = *state;

	assert_ok(petal_wire_connect(f->a.wire, 3, SILENT));
	party_close(&f->a);
}

/*
 * A thread that looks for a host is over first, and tells then. Of the next thread the wire
 * sees in between that it is over.
 */
static atomic_flag thread_is_on_time = ATOMIC_FLAG_INIT;
static atomic_flag wire_is_on_time = ATOMIC_FLAG_INIT;
static sem_t is_over, may_tell;

int __real_eventfd_read(int fd, eventfd_t *ret_value);
int __real_eventfd_write(int fd, eventfd_t value);
int __wrap_eventfd_read(int fd, eventfd_t *ret_value);
int __wrap_eventfd_write(int fd, eventfd_t value);

int __wrap_eventfd_write(int fd, eventfd_t value)
{
	if (!atomic_flag_test_and_set(&thread_is_on_time)) {
		sem_post(&is_over);
		sem_wait(&may_tell);
	}
	return __real_eventfd_write(fd, value);
}

int __wrap_eventfd_read(int fd, eventfd_t *ret_value)
{
	int err = __real_eventfd_read(fd, ret_value);

	if (!atomic_flag_test_and_set(&wire_is_on_time)) {
		sem_wait(&is_over);
		sem_post(&may_tell);
	}
	return err;
}

static void let_one_be_late(void)
{
	atomic_flag_clear(&thread_is_on_time);
	atomic_flag_clear(&wire_is_on_time);
}

static void expect_rest(struct party *party, struct party *other)
{
	unsigned long before = party->sleeps;

	assert_null(take(party, other, PETAL_MS(200)));
	assert_in_range(party->sleeps - before, 1, 20);
}

static void connect__wire_rests_after_a_thread_that_tells_late(void **state)
{
	struct fixture *f = *state;

	let_one_be_late();
	connect_parties(f);
	expect_rest(&f->b, &f->a);
}

static void connect__thread_that_tells_late_hides_no_other(void **state)
{
	struct fixture *f = *state;

	let_one_be_late();
	assert_ok(petal_wire_connect(f->b.wire, 3, SILENT));
	connect_parties(f);
	expect_down(&f->b, &f->a, 3, -ETIMEDOUT);
	expect_rest(&f->b, &f->a);
}

/*
 * Memory that has to be locked.
 */

static int play_locks(void **state)
{
	struct rlimit limit;

	assert_ok(getrlimit(RLIMIT_MEMLOCK, &limit));
	if (limit.rlim_max < LOCKED_MAX)
		return 0;
	limit.rlim_cur = LOCKED_MAX;
	assert_ok(setrlimit(RLIMIT_MEMLOCK, &limit));
	return play(state, "locks");
}

static int end_locks(void **state)
{
	return *state == NULL ? 0 : teardown(state);
}

static void expect_written(struct fixture *f, uint64_t from, uint64_t to)
{
	fill(f->a.memory + from, 4096, (uint32_t)from);
	assert_ok(write_to_b(f, from, to, 4096, 7));
	assert_ok(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status);
	assert_memory_equal(f->a.memory + from, f->b.memory + to, 4096);
}

static void region__is_locked_once_for_both_ways(void **state)
{
	struct fixture *f = *state;

	if (f == NULL)
		skip();
	connect_parties(f);
	expect_written(f, 0, MEMORY_BYTES - 4096);
}

static void register__beyond_the_limit_is_enomem(void **state)
{
	struct fixture *f = *state;
	struct petal_wire_region *region;

	if (f == NULL)
		skip();
	assert_outcome(petal_wire_register(f->a.wire, f->a.memory, MEMORY_BYTES,
					   &region),
		       -ENOMEM);
	petal_wire_unregister(f->b.region);
	assert_ok(petal_wire_register(f->a.wire, f->a.memory, MEMORY_BYTES,
				      &region));
}

/* A write under way reads by the first registration, which therefore stays. */
static void region__that_is_read_from_can_be_opened(void **state)
{
	struct fixture *f = *state;
	struct petal_wire_key key;

	if (f == NULL)
		skip();
	petal_wire_unregister(f->a.region);
	assert_ok(petal_wire_register(f->a.wire, f->a.memory, MEMORY_BYTES / 2,
				      &f->a.region));
	connect_parties(f);
	assert_ok(write_to_b(f, 0, 0, 4096, 7));
	assert_ok(petal_wire_region_key(f->a.region, &key));
	assert_ok(expect(&f->a, &f->b, PETAL_WIRE_WROTE)->status);
	expect_written(f, 4096, 8192);
}

/* Somebody else in the process has locked what there was. */
static void region__that_cannot_be_opened_can_be_later(void **state)
{
	struct fixture *f = *state;
	struct petal_wire_region *region;
	struct petal_wire_key key;
	struct rlimit limit;

	if (f == NULL)
		skip();
	petal_wire_unregister(f->a.region);
	assert_ok(petal_wire_register(f->a.wire, f->a.memory, MEMORY_BYTES,
				      &region));
	f->a.region = region;
	connect_parties(f);
	assert_ok(getrlimit(RLIMIT_MEMLOCK, &limit));
	limit.rlim_cur = MEMORY_BYTES;
	assert_ok(setrlimit(RLIMIT_MEMLOCK, &limit));
	assert_outcome(petal_wire_region_key(region, &key), -ENOMEM);
	assert_outcome(write_to_b(f, 0, 0, 4096, 7), -ENOMEM);
	limit.rlim_cur = LOCKED_MAX;
	assert_ok(setrlimit(RLIMIT_MEMLOCK, &limit));
	assert_ok(petal_wire_region_key(region, &key));
	expect_written(f, 0, 0);
}

#define locks_test(name) \
	cmocka_unit_test_setup_teardown(name, play_locks, end_locks)
#define silent_test(name) \
	cmocka_unit_test_setup_teardown(name, play_silent, teardown)

int main(int argc, char **argv)
{
	struct CMUnitTest tests[] = {
		cmocka_unit_test(open__port_in_use_is_eaddrinuse),
		cmocka_unit_test(
			open__provider_that_listens_elsewhere_is_refused),
		cmocka_unit_test(
			open__connections_without_write_order_are_refused),
		cmocka_unit_test(open__names_what_an_adapter_lacks),
		cmocka_unit_test(library__sets_no_variable_of_libfabric),
		cmocka_unit_test(
			program__leaves_opx_and_the_user_their_monitor),
		silent_test(connect__silent_host_holds_nobody_up),
		silent_test(connect__silent_host_is_etimedout),
		silent_test(connect__call_of_the_peer_does_for_one_that_looks),
		silent_test(drop__ends_a_call_to_a_silent_host),
		silent_test(close__with_a_call_to_a_silent_host),
		silent_test(connect__wire_rests_after_a_thread_that_tells_late),
		silent_test(connect__thread_that_tells_late_hides_no_other),
		cmocka_unit_test_setup_teardown(
			accept__of_a_caller_that_has_gone_is_no_shortage,
			play_gone, teardown),
		cmocka_unit_test_setup_teardown(
			accept__that_fails_leaves_the_own_call_its_event,
			play_gone, teardown),
		locks_test(region__is_locked_once_for_both_ways),
		locks_test(register__beyond_the_limit_is_enomem),
		locks_test(region__that_is_read_from_can_be_opened),
		locks_test(region__that_cannot_be_opened_can_be_later),
	};

	if (argc == 2 && strcmp(argv[1], "variables") == 0)
		return check_variables();
	signals_reset();
	if (argc != 2) {
		fprintf(stderr,
			"wire_adapter_test: expected the liar's directory\n");
		return 2;
	}
	setenv("FI_PROVIDER_PATH", argv[1], 1);
	atomic_flag_test_and_set(&thread_is_on_time);
	atomic_flag_test_and_set(&wire_is_on_time);
	sem_init(&is_over, 0, 0);
	sem_init(&may_tell, 0, 0);
	petal_test_split(tests, 4);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
