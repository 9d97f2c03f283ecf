/* SPDX-License-Identifier: Apache-2.0 */
/* Loans in the simulator: through three processes, repeatably, and under rules for faults. */
#include "tests/check.h"

#include "actors/loan.h"
#include "topology/sim.h"

#define FRAMES 30u
#define LENGTH 300000u

enum { START = 1, FRAME };

static struct {
	uint32_t whole, damaged;
	uint32_t times[FRAMES];
	uint64_t begin_ns, first_ns, last_ns;
} seen;

static struct petal_sim *sim;
static uint64_t latency_ns; /* 0: the default */

struct stage {
	struct petal_sched *sched;
	const char *next;
	struct petal_address to;
	uint32_t sent;
};

static int later(int err)
{
	return err == -EAGAIN ? PETAL_ACTOR_LATER : err;
}

static int produce(struct stage *stage)
{
	int err = 0;

	for (; err == 0 && stage->sent < FRAMES; stage->sent += err == 0) {
		struct petal_loan *loan = NULL;

		err = petal_sched_loan(stage->sched, LENGTH, &loan);
		if (err < 0)
			break;
		memset(petal_loan_bytes(loan), (int)stage->sent, LENGTH);
		err = petal_sched_send_loan(stage->sched, stage->to, FRAME,
					    loan, LENGTH);
		petal_sched_release(stage->sched, loan);
	}
	return later(err);
}

static int behave(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	const uint8_t *bytes = mail->bytes;
	struct stage *stage = state;

	(void)actor;
	if (mail->type == START)
		return produce(stage);
	if (stage->next)
		return later(
			petal_sched_forward(stage->sched, stage->to, FRAME));
	assert_int_equal(mail->length, LENGTH);
	seen.last_ns = petal_sim_now_ns(sim);
	if (seen.first_ns == 0)
		seen.first_ns = seen.last_ns;
	if (memcmp(bytes, bytes + 1, LENGTH - 1) != 0) {
		seen.damaged++;
	} else {
		seen.whole++;
		seen.times[bytes[0]]++;
	}
	return 0;
}

static int boot(struct petal_sched *sched, void *next)
{
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .arena_bytes = 20 * LENGTH };
	struct stage stage = { .sched = sched, .next = next };
	const struct petal_sched_spec spec = {
		.behave = behave,
		.state = &stage,
		.state_bytes = sizeof(stage),
		.first.type = next && !strstr(next, "@n2") ? START : 0,
	};
	struct petal_address self;

	assert_ok(petal_sched_loan_memory(sched, &setup));
	while (next && petal_sched_find(sched, next, &stage.to) < 0)
		usleep(1000);
	assert_ok(petal_sched_spawn(sched, &spec, &self));
	return petal_sched_name(sched, self, "stage");
}

static uint64_t run(const char *rules)
{
	static char middle[] = "stage@middle", last[] = "stage@last@n2";
	struct petal_loan_counts counts = { .size = sizeof(counts) };
	uint64_t hash;

	memset(&seen, 0, sizeof(seen));
	assert_ok(petal_sim_open(1, &sim));
	if (latency_ns != 0)
		petal_sim_latency(sim, latency_ns, 0);
	assert_ok(petal_sim_process(sim, "last@n2", boot, NULL));
	assert_ok(petal_sim_process(sim, "middle@n1", boot, last));
	assert_ok(petal_sim_process(sim, "first@n1", boot, middle));
	seen.begin_ns = petal_sim_now_ns(sim);
	if (rules)
		assert_ok(petal_sim_faults(sim, rules));
	assert_ok(petal_sim_run(sim, PETAL_CLOCK_NEVER));
	assert_ok(petal_sched_loan_counts(petal_sim_sched(sim, "first@n1"),
					  &counts));
	assert_int_equal(counts.lent, 0);
	assert_int_equal(counts.copied, FRAMES);
	hash = petal_sim_hash(sim);
	petal_sim_close(sim);
	return hash;
}

static void assert_each_once(void)
{
	for (uint32_t i = 0; i < FRAMES; i++)
		assert_int_equal(seen.times[i], 1);
}

static void loans__pass_three_processes_repeatably(void **state)
{
	uint64_t hash = run(NULL);

	(void)state;
	assert_each_once();
	assert_int_equal(run(NULL), hash);
}

static void rules__act_on_whole_messages(void **state)
{
	(void)state;
	run("drop 50%");
	assert_in_range(seen.whole, 1, FRAMES - 1);
	assert_int_equal(seen.damaged, 0);
	run("damage 50%");
	assert_in_range(seen.damaged, 1, FRAMES - 1);
	assert_int_equal(seen.whole + seen.damaged, FRAMES);
	run("reorder 50%; repeat 50%; delay 0ms to 5ms");
	assert_each_once();
}

/* With one ring for each round trip, these frames would take 0.7 s. */
static void window__fits_a_long_link_and_survives_its_breaks(void **state)
{
	uint64_t unbroken_ns;
	char rule[64];

	(void)state;
	latency_ns = PETAL_MS(10);
	run(NULL);
	assert_each_once();
	unbroken_ns = seen.last_ns - seen.first_ns;
	assert_in_range(unbroken_ns, 1, PETAL_MS(300));
	snprintf(rule, sizeof(rule), "cut n1 n2 at %ums for 100ms",
		 (unsigned)((seen.last_ns - unbroken_ns / 4 - seen.begin_ns) /
			    PETAL_MS(1)));
	run(rule);
	assert_each_once();
	assert_int_equal(seen.damaged, 0);
	assert_true(seen.last_ns - seen.first_ns > unbroken_ns + PETAL_MS(50));
	latency_ns = 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(loans__pass_three_processes_repeatably),
		cmocka_unit_test(rules__act_on_whole_messages),
		cmocka_unit_test(
			window__fits_a_long_link_and_survives_its_breaks),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
