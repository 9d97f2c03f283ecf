/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Wires of fabric/wire/wire.h in processes of their own (this program, run again), for
 * peers that sleep and peers that are killed.
 *
 * Harder: PETAL_TEST_HARDER=10 for ten times as many rounds.
 */
#include "tests/unit/fabric/wire.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/wait.h>

/*
 * Other processes. The child connects to node 1 and gives it a key; each LANDED
 * is answered by a write of the same number to the key it gets; it sleeps in
 * between, and counts how often.
 */

struct greeting {
	struct petal_wire_key key;
	unsigned long sleeps;
};

static void child_say(struct party *me, unsigned long sleeps)
{
	struct greeting greeting = { .key = me->key, .sleeps = sleeps };

	assert_ok(petal_wire_send(me->wire, 1, &greeting, sizeof(greeting)));
}

static int child(const char *address)
{
	struct party *me = calloc(1, sizeof(*me));
	struct petal_wire_key key = { 0 };

	assert_non_null(me);
	/* A test that died leaves no child behind. */
	alarm(120);
	party_open(me, 2);
	assert_ok(petal_wire_connect(me->wire, 1, address));
	for (;;) {
		struct record *record = take(me, NULL, PETAL_S(100));

		if (record == NULL || record->event.type == PETAL_WIRE_DOWN)
			break;
		if (record->event.type == PETAL_WIRE_UP)
			child_say(me, 0);
		if (record->event.type == PETAL_WIRE_MESSAGE &&
		    record->event.length == sizeof(key))
			memcpy(&key, record->bytes, sizeof(key));
		else if (record->event.type == PETAL_WIRE_MESSAGE)
			child_say(me, me->sleeps);
		if (record->event.type == PETAL_WIRE_LANDED && key.bytes > 0)
			assert_ok(petal_wire_write(
				me->wire, 1, me->region, me->memory, 256, &key,
				0, true, record->event.data, 0));
	}
	party_close(me);
	free(me);
	return 0;
}

/*
 * libfabric takes a good part of a second to look for its providers, so the
 * children that are to be killed are forked from a process that has done it,
 * and that has no wire of its own.
 */
static int nursery(const char *address)
{
	struct petal_wire *wire;
	char order;

	signal(SIGCHLD, SIG_IGN);
	assert_ok(open_wire(2, "127.0.0.1:0", "secret", &wire));
	petal_wire_close(wire);
	while (read(STDIN_FILENO, &order, 1) == 1) {
		pid_t pid = fork();

		if (pid == 0)
			_exit(child(address));
		assert_int_equal(write(STDOUT_FILENO, &pid, sizeof(pid)),
				 sizeof(pid));
	}
	return 0;
}

struct process {
	pid_t pid;
	int orders;
	int answers;
};

static void process_start(const struct party *party, const char *role,
			  struct process *ret_process)
{
	char *arguments[] = { (char *)"wire_process_test", (char *)role,
			      (char *)petal_wire_address(party->wire), NULL };
	int orders[2];
	int answers[2];

	assert_ok(pipe2(orders, O_CLOEXEC));
	assert_ok(pipe2(answers, O_CLOEXEC));
	ret_process->pid = fork();
	assert_true(ret_process->pid >= 0);
	if (ret_process->pid == 0) {
		dup2(orders[0], STDIN_FILENO);
		dup2(answers[1], STDOUT_FILENO);
		close_range(3, ~0U, 0);
		execv("/proc/self/exe", arguments);
		_exit(127);
	}
	close(orders[0]);
	close(answers[1]);
	ret_process->orders = orders[1];
	ret_process->answers = answers[0];
}

static void process_end(struct process *process)
{
	int status;

	close(process->orders);
	close(process->answers);
	assert_int_equal(waitpid(process->pid, &status, 0), process->pid);
	assert_int_equal(status, 0);
}

static pid_t process_child(const struct process *process)
{
	pid_t pid;

	assert_int_equal(write(process->orders, "+", 1), 1);
	assert_int_equal(read(process->answers, &pid, sizeof(pid)),
			 sizeof(pid));
	return pid;
}

static void child_key(struct party *party, struct greeting *ret_greeting)
{
	struct record *record = next(party, NULL);

	assert_int_equal(record->event.type, PETAL_WIRE_MESSAGE);
	assert_int_equal(record->event.length, sizeof(*ret_greeting));
	memcpy(ret_greeting, record->bytes, sizeof(*ret_greeting));
}

static void ping(struct party *me, const struct greeting *it, uint64_t number)
{
	bool landed = false;
	bool wrote = false;

	assert_ok(petal_wire_write(me->wire, 2, me->region, me->memory, 256,
				   &it->key, 256, true, number, number));
	while (!landed || !wrote) {
		struct petal_wire_event *event = &next(me, NULL)->event;

		if (event->type == PETAL_WIRE_LANDED) {
			assert_int_equal(event->data, number);
			landed = true;
		} else {
			assert_int_equal(event->type, PETAL_WIRE_WROTE);
			assert_ok(event->status);
			wrote = true;
		}
	}
}

static uint64_t cpu_ns(void)
{
	struct rusage usage;

	assert_ok(getrusage(RUSAGE_SELF, &usage));
	return PETAL_S(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
	       PETAL_US(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
}

/*
 * Both sleep in poll() whenever there is nothing to do. A lost wake-up would
 * leave both asleep until the event is missed; a loop that spins would sleep
 * far more often than it has reason to.
 */
static void sleepers__wake_for_each_write_and_for_nothing_else(void **state)
{
	struct fixture *f = *state;
	uint64_t rounds = petal_test_rounds(5000);
	struct greeting greeting;
	struct process process;
	uint64_t idle_ns;

	process_start(&f->a, "child", &process);
	expect(&f->a, NULL, PETAL_WIRE_UP);
	child_key(&f->a, &greeting);
	assert_ok(petal_wire_send(f->a.wire, 2, &f->a.key, sizeof(f->a.key)));
	f->a.sleeps = 0;
	for (uint64_t i = 0; i < rounds; i++)
		ping(&f->a, &greeting, i);
	assert_true(f->a.sleeps <= 6 * rounds);
	assert_ok(petal_wire_send(f->a.wire, 2, "?", 1));
	child_key(&f->a, &greeting);
	assert_true(greeting.sleeps <= 6 * rounds + 100);

	idle_ns = cpu_ns();
	f->a.sleeps = 0;
	assert_null(take(&f->a, NULL, PETAL_MS(500)));
	assert_true(f->a.sleeps <= 3);
	assert_true(cpu_ns() - idle_ns < PETAL_MS(100));

	assert_ok(petal_wire_drop(f->a.wire, 2));
	expect(&f->a, NULL, PETAL_WIRE_DOWN);
	process_end(&process);
}

static void killed_peer__is_down_once_and_can_come_again(void **state)
{
	struct fixture *f = *state;
	uint64_t rounds = petal_test_rounds(100);
	struct process process;
	unsigned fds = 0;

	process_start(&f->a, "nursery", &process);
	for (uint64_t i = 0; i < rounds; i++) {
		struct greeting greeting;
		struct petal_wire_event *event;
		unsigned wrote = 0;
		pid_t pid = process_child(&process);

		expect(&f->a, NULL, PETAL_WIRE_UP);
		child_key(&f->a, &greeting);
		for (unsigned n = 0; n < i % PETAL_WIRE_WRITES_MAX; n++)
			assert_ok(petal_wire_write(
				f->a.wire, 2, f->a.region, f->a.memory, 1 << 20,
				&greeting.key, 0, n & 1, n, n));
		assert_ok(kill(pid, SIGKILL));
		while ((event = &next(&f->a, NULL)->event)->type ==
		       PETAL_WIRE_WROTE)
			wrote++;
		assert_int_equal(wrote, i % PETAL_WIRE_WRITES_MAX);
		assert_int_equal(event->type, PETAL_WIRE_DOWN);
		assert_outcome(event->status, -ECONNRESET);
		party_poll(&f->a);
		if (i == 0)
			fds = petal_test_fds();
	}
	assert_int_equal(petal_test_fds(), fds);
	expect_quiet(&f->a, NULL);
	process_end(&process);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		wire_unit_test(
			sleepers__wake_for_each_write_and_for_nothing_else),
		wire_unit_test(killed_peer__is_down_once_and_can_come_again),
	};

	signals_reset();
	if (argc == 3 && strcmp(argv[1], "child") == 0)
		return child(argv[2]);
	if (argc == 3 && strcmp(argv[1], "nursery") == 0)
		return nursery(argv[2]);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
