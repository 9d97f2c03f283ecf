/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Signs of life (actors/supervisor.h): children that are silent, slow, or do not
 * answer are found, and no others.
 */
#include "tests/unit/actors/supervisor.h"

#include "tests/parallel.h"

/* A child that says on fd 3 what it does, and gives its signs on fd 4. Of @spec
 * only what is expected of it is read. */
static pid_t start_expecting(struct fixture *f, uint32_t restarts,
			     struct petal_supervisor_spec spec,
			     const char *script, int *ret_read_fd)
{
	spec.name = "a";
	spec.restart = policy(PETAL_RESTART_TRANSIENT, restarts);
	/* A silence of a second is longer, and spends the budget all the same. */
	spec.restart.window_ns = PETAL_MS(900);
	spec.sign_to = 4;
	assert_int_equal(start_piped(f, spec, script, ret_read_fd), 1);
	return expect(f, PETAL_SUPERVISOR_STARTED, "a");
}

static pid_t start_watched(struct fixture *f, uint32_t restarts,
			   uint64_t silence_ns, const char *script,
			   int *ret_read_fd)
{
	return start_expecting(
		f, restarts,
		(struct petal_supervisor_spec){ .silence_ns = silence_ns },
		script, ret_read_fd);
}

#define SIGN "printf '\\1\\0\\0\\0\\0\\0\\0\\0' >&4; "

static void expect_silence(struct fixture *f, pid_t pid)
{
	expect_exit(f, pid, 0, SIGKILL);
	expect_cause(f, PETAL_SUPERVISOR_BY_SILENCE);
}

/* So long nobody who is well is silent, on a busy machine either. */
#define CALM_NS PETAL_S(3)

/* Three looks find a sign, and then it ends of itself. */
static void silence__one_that_gives_signs_is_left_alone(void **state)
{
	struct fixture *f = *state;
	pid_t pid;
	int says;

	pid = start_watched(f, 0, CALM_NS,
			    "for i in $(seq 48); "
			    "do " SIGN "sleep 0.2; done; exit 9",
			    &says);
	expect_exit(f, pid, 9, 0);
	expect_cause(f, PETAL_SUPERVISOR_BY_ITSELF);
	expect(f, PETAL_SUPERVISOR_GAVE_UP, "a");
	close(says);
}

/* A busy machine may be late now and then, but not each time. */
#define TRIES 10u

static uint64_t find_one_frozen(struct fixture *f, pid_t *pid, int says)
{
	const struct petal_supervisor_event *event;
	uint64_t frozen_ns, found_ns;

	assert_string_equal(read_line(says), "signed");
	freeze(f, 1, *pid);
	frozen_ns = petal_clock_now_ns();
	event = next(f);
	found_ns = petal_clock_now_ns();
	assert_int_equal(event->type, PETAL_SUPERVISOR_EXITED);
	assert_int_equal(event->signal, SIGKILL);
	assert_int_equal(event->cause, PETAL_SUPERVISOR_BY_SILENCE);
	*pid = expect(f, PETAL_SUPERVISOR_RESTARTED, "a");
	return found_ns - frozen_ns;
}

static void find_frozen(struct fixture *f, struct petal_supervisor_spec spec,
			const char *script)
{
	unsigned tries = 1;
	pid_t pid;
	int says;

	spec.silence_ns = PETAL_S(1);
	pid = start_expecting(f, TRIES, spec, script, &says);
	while (find_one_frozen(f, &pid, says) > PETAL_S(2) && tries < TRIES)
		tries++;
	assert_in_range(tries, 1, TRIES - 1);
	close(says);
}

static void silence__a_frozen_child_is_found_in_two_intervals(void **state)
{
	find_frozen(*state, (struct petal_supervisor_spec){ .signs_least = 0 },
		    "while :; do " SIGN "echo signed >&3; sleep 0.1; done");
}

/* In the second run, but where we were late, which is no silence of its. */
static void silence__from_the_start_on_spends_the_budget(void **state)
{
	uint64_t started_ns = petal_clock_now_ns();
	const struct petal_supervisor_event *event;
	struct fixture *f = *state;
	unsigned runs = 0;
	pid_t pid;
	int says;

	pid = start_watched(f, 1, PETAL_S(1), "exec sleep 1000", &says);
	do {
		expect_silence(f, pid);
		runs++;
		assert_true(petal_clock_now_ns() - started_ns >=
			    runs * PETAL_S(1));
		event = next(f);
		pid = event->pid;
	} while (event->type == PETAL_SUPERVISOR_RESTARTED && runs < TRIES);
	assert_int_equal(event->type, PETAL_SUPERVISOR_GAVE_UP);
	assert_in_range(runs, 2, TRIES - 1);
	close(says);
}

/* One run gives a sign and fails, the next one is silent. */
static void silence__is_not_broken_by_the_process_before(void **state)
{
	struct fixture *f = *state;
	char script[512];
	char *dir = petal_test_tmpdir();
	uint64_t ended_ns, silent_ns;
	unsigned tries = 0;
	pid_t pid;
	int says;

	snprintf(script, sizeof(script),
		 "rm %s/mark 2>/dev/null && exec sleep 1000; : > %s/mark; " SIGN
		 "exit 1",
		 dir, dir);
	pid = start_watched(f, 2 * TRIES, PETAL_S(1), script, &says);
	do {
		if (tries++ > 0)
			pid = expect(f, PETAL_SUPERVISOR_RESTARTED, "a");
		expect_exit(f, pid, 1, 0);
		ended_ns = petal_clock_now_ns();
		pid = expect(f, PETAL_SUPERVISOR_RESTARTED, "a");
		expect_silence(f, pid);
		silent_ns = petal_clock_now_ns() - ended_ns;
		assert_true(silent_ns >= PETAL_S(1));
	} while (silent_ns > PETAL_S(2) && tries < TRIES);
	assert_true(silent_ns <= PETAL_S(2));
	petal_test_tmpdir_remove(dir);
	close(says);
}

/* It is frozen, so that SIGTERM has to wait for longer than silence_ns. */
static void silence__of_one_that_was_asked_to_end_is_no_failure(void **state)
{
	struct fixture *f = *state;
	struct pollfd wait = { .fd = petal_supervisor_fd(f->supervisor),
			       .events = POLLIN };
	pid_t pid;
	int says;

	pid = start_watched(f, 1, CALM_NS, "exec sleep 1000", &says);
	freeze(f, 1, pid);
	petal_supervisor_stop(f->supervisor, PETAL_S(60));
	assert_int_equal(poll(&wait, 1, 4000), 0);
	assert_ok(petal_supervisor_signal(f->supervisor, 1, SIGCONT));
	expect_exit(f, pid, 0, SIGTERM);
	expect_cause(f, PETAL_SUPERVISOR_BY_STOP);
	expect(f, PETAL_SUPERVISOR_ENDED, "a");
	close(says);
}

static void silence__who_looks_late_looks_again(void **state)
{
	struct fixture *f = *state;
	uint64_t late_ns;
	pid_t pid;
	int says;

	pid = start_watched(f, 1, PETAL_MS(400), "exec sleep 1000", &says);
	spin_until(petal_clock_now_ns() + PETAL_MS(600));
	late_ns = petal_clock_now_ns();
	expect_silence(f, pid);
	assert_true(petal_clock_now_ns() - late_ns >= PETAL_MS(500));
	close(says);
}

/* Until the time has come for the next look, which ends nobody. */
static void look(struct fixture *f)
{
	wait_readable(petal_supervisor_fd(f->supervisor));
	assert_int_equal(
		petal_supervisor_poll(f->supervisor, f->events, EVENTS), 0);
}

/* Returns when it has given one. */
static void ask_for_sign(struct fixture *f, int says)
{
	assert_ok(petal_supervisor_signal(f->supervisor, 1, SIGUSR1));
	assert_string_equal(read_line(says), "signed");
}

#define SIGNS_WHEN_ASKED                                          \
	"trap \"" SIGN "echo signed >&3\" USR1; echo ready >&3; " \
	"while :; do sleep 0.01; done"

/* As when all stood still, and the supervisor is the first to go on. */
static void silence__that_ends_at_the_first_look_is_forgiven(void **state)
{
	struct fixture *f = *state;
	pid_t pid;
	int says;

	pid = start_watched(f, 0, CALM_NS, SIGNS_WHEN_ASKED, &says);
	assert_string_equal(read_line(says), "ready");
	look(f);
	look(f);
	ask_for_sign(f, says);
	look(f);
	assert_ok(petal_supervisor_signal(f->supervisor, 1, SIGKILL));
	expect_exit(f, pid, 0, SIGKILL);
	expect_cause(f, PETAL_SUPERVISOR_BY_ITSELF);
	close(says);
}

/* It gives signs, and so is not silent; but it is to do 1000 messages. */
static void slowness__one_that_only_pretends_to_work_is_found(void **state)
{
	const struct petal_supervisor_spec spec = { .silence_ns = CALM_NS,
						    .signs_least = 1000 };
	struct fixture *f = *state;
	pid_t pid;
	int says;

	pid = start_expecting(f, 1, spec,
			      "for i in $(seq 200); do " SIGN
			      "sleep 0.05; done; exit 9",
			      &says);
	expect_exit(f, pid, 0, SIGKILL);
	expect_cause(f, PETAL_SUPERVISOR_BY_SLOWNESS);
	expect(f, PETAL_SUPERVISOR_RESTARTED, "a");
	close(says);
}

/* It ends well, and that is no clean end; the next one does not end when it is asked to. */
static void slowness__has_a_grace_to_finish_in(void **state)
{
	const struct petal_supervisor_spec spec = { .silence_ns = CALM_NS,
						    .signs_least = 1000 };
	struct fixture *f = *state;
	char script[512];
	char *dir = petal_test_tmpdir();
	pid_t pid;
	int says;

	reopen(f, PETAL_SUPERVISOR_ONE_FOR_ONE, PETAL_S(5));
	/* On a busy machine, the start of a sleep between two signs can look like silence. */
	snprintf(script, sizeof(script),
		 "exec bash <<'END'\n"
		 "test -e %s/mark && trap '' TERM || trap 'exit 0' TERM; "
		 ": > %s/mark; exec 5<> <(:); "
		 "while :; do " SIGN "read -t 0.05 -u 5; done\nEND",
		 dir, dir);
	pid = start_expecting(f, 1, spec, script, &says);
	expect_exit(f, pid, 0, 0);
	expect_cause(f, PETAL_SUPERVISOR_BY_SLOWNESS);
	pid = expect(f, PETAL_SUPERVISOR_RESTARTED, "a");
	expect_exit(f, pid, 0, SIGKILL);
	expect_cause(f, PETAL_SUPERVISOR_BY_SLOWNESS);
	expect(f, PETAL_SUPERVISOR_GAVE_UP, "a");
	petal_test_tmpdir_remove(dir);
	close(says);
}

/* One between any two looks: two in each silence_ns, and never more. */
static void slowness__is_judged_by_the_whole_interval(void **state)
{
	const struct petal_supervisor_spec spec = { .silence_ns = CALM_NS,
						    .signs_least = 2 };
	struct fixture *f = *state;
	pid_t pid;
	int says;

	pid = start_expecting(f, 0, spec, SIGNS_WHEN_ASKED, &says);
	assert_string_equal(read_line(says), "ready");
	for (int i = 0; i < 6; i++) {
		ask_for_sign(f, says);
		look(f);
	}
	assert_ok(petal_supervisor_signal(f->supervisor, 1, SIGKILL));
	expect_exit(f, pid, 0, SIGKILL);
	expect_cause(f, PETAL_SUPERVISOR_BY_ITSELF);
	close(says);
}

static void slowness__a_frozen_child_is_found_in_two_intervals(void **state)
{
	find_frozen(*state, (struct petal_supervisor_spec){ .signs_least = 2 },
		    "while :; do " SIGN "echo signed >&3; sleep 0.1; done");
}

/* It finds its queue empty, many times in silence_ns, and says 1000 at once. */
static void slowness__who_has_nothing_to_do_is_not_slow(void **state)
{
	const struct petal_supervisor_spec spec = { .silence_ns = CALM_NS,
						    .signs_least = 1000 };
	struct fixture *f = *state;
	pid_t pid;
	int says;

	pid = start_expecting(f, 0, spec,
			      "for i in $(seq 36); do "
			      "printf '\\350\\3\\0\\0\\0\\0\\0\\0' >&4; "
			      "sleep 0.2; done; exit 9",
			      &says);
	expect_exit(f, pid, 9, 0);
	expect_cause(f, PETAL_SUPERVISOR_BY_ITSELF);
	close(says);
}

/* Speaks only when it is asked, on fd 5. */
#define ANSWER \
	"until dd bs=8 count=1 <&5 >/dev/null 2>&1; do sleep 0.02; done; " SIGN

static void ping__one_that_answers_is_left_alone(void **state)
{
	const struct petal_supervisor_spec spec = { .silence_ns = CALM_NS,
						    .ping_to = 5 };
	struct fixture *f = *state;
	pid_t pid;
	int says;

	pid = start_expecting(f, 0, spec,
			      "for i in 1 2 3 4 5 6; do " ANSWER "done; exit 9",
			      &says);
	expect_exit(f, pid, 9, 0);
	expect_cause(f, PETAL_SUPERVISOR_BY_ITSELF);
	close(says);
}

static void ping__a_frozen_child_is_found_in_two_intervals(void **state)
{
	find_frozen(*state, (struct petal_supervisor_spec){ .ping_to = 5 },
		    "while :; do " ANSWER "echo signed >&3; done");
}

int main(void)
{
	struct CMUnitTest tests[] = {
		with_supervisor(silence__one_that_gives_signs_is_left_alone),
		with_supervisor(
			silence__a_frozen_child_is_found_in_two_intervals),
		with_supervisor(silence__from_the_start_on_spends_the_budget),
		with_supervisor(silence__is_not_broken_by_the_process_before),
		with_supervisor(
			silence__of_one_that_was_asked_to_end_is_no_failure),
		with_supervisor(silence__who_looks_late_looks_again),
		with_supervisor(
			silence__that_ends_at_the_first_look_is_forgiven),
		with_supervisor(
			slowness__one_that_only_pretends_to_work_is_found),
		with_supervisor(slowness__has_a_grace_to_finish_in),
		with_supervisor(slowness__is_judged_by_the_whole_interval),
		with_supervisor(
			slowness__a_frozen_child_is_found_in_two_intervals),
		with_supervisor(slowness__who_has_nothing_to_do_is_not_slow),
		with_supervisor(ping__one_that_answers_is_left_alone),
		with_supervisor(ping__a_frozen_child_is_found_in_two_intervals),
	};

	petal_test_split(tests, sizeof(tests) / sizeof(*tests));
	return cmocka_run_group_tests(tests, hide_foreign_fds, NULL);
}
