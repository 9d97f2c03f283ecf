/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A program with bugs, for simulator.sh. A source sends 1,100 numbers, of which the rules drop
 * half. The variable BUG says what the sink does if it misses the numbers 100, 500 and 1000.
 */
#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "actors/causal.h"
#include "topology/sim.h"

#define NUMBERS 1100u

enum { NUMBER = 1 };

static struct petal_sim *sim;
static struct petal_sched *sched;
static const char *bug;
static bool has_got[NUMBERS];
static unsigned runs; /* Each run must begin with 0 here. */

static bool is(const char *name)
{
	return strcmp(bug, name) == 0;
}

static int take(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	uint32_t number = *(const uint32_t *)mail->bytes;
	bool has_missed = number > 1000 && !has_got[100] && !has_got[500] &&
			  !has_got[1000];

	(void)actor, (void)state;
	if (mail->type != NUMBER)
		return 0;
	if (is("noisy") && number < 20)
		return -EIO;
	has_got[number] = true;
	if (!has_missed)
		return 0;
	assert(!is("assert"));
	if (is("signal"))
		raise(SIGTERM);
	if (is("exit"))
		_exit(0);
	if (is("planted") || is("noisy"))
		petal_sim_fail(
			sim,
			"three numbers are missing </text><script>&\033[2J\xff");
	while (is("endless"))
		runs++;
	return is("error") ? -EIO : 0;
}

static int sink_boot(struct petal_sched *own, void *context)
{
	const struct petal_sched_spec spec = { .behave = take };
	struct petal_address address;
	int err = petal_sched_spawn(sched = own, &spec, &address);

	(void)context;
	return err ? err : petal_sched_name(sched, address, "sink");
}

static int group_begin(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	const uint32_t number = 7;

	(void)actor;
	return petal_causal_send(*(struct petal_causal **)state,
				 *(const struct petal_address *)mail->bytes,
				 NUMBER, &number, sizeof(number));
}

/* Sends one message of a causal group, which the sink does not understand. */
static int group_boot(struct petal_sched *own, struct petal_address sink)
{
	static struct petal_causal *causal;
	const struct petal_causal_options options = { .size = sizeof(options),
						      .members = 2,
						      .incarnation = 1,
						      .behave = group_begin,
						      .state =
							      (void *)&causal };
	struct petal_sched_spec spec = { .behave = petal_causal_behave,
					 .first = { NUMBER, sizeof(sink),
						    &sink } };
	struct petal_address address;
	int err = petal_causal_open(own, &options, &causal);

	spec.state = causal;
	if (!err)
		err = petal_causal_meet(causal, 1, sink);
	return err ? err : petal_sched_spawn(own, &spec, &address);
}

static int source_boot(struct petal_sched *own, void *context)
{
	uint32_t count = is("fewer") ? 200 : NUMBERS;
	struct petal_address sink;
	int err = petal_sched_find(own, "sink@b@n2", &sink);

	(void)context;
	if (is("group"))
		return group_boot(own, sink);
	while (is("flood")) {
		const uint32_t number = 0;

		petal_sched_send(own, sink, NUMBER, &number, sizeof(number));
		usleep(100);
	}
	if (is("later"))
		usleep(1);
	if (is("random"))
		usleep((useconds_t)getpid() % 100000);
	for (uint32_t i = 0; i < count && !err; i++) {
		const uint32_t message[] = { i, is("bytes") ? (uint32_t)getpid()
							    : 0 };

		err = petal_sched_send(own, sink, NUMBER, message,
				       sizeof(message));
		usleep(100);
	}
	return err;
}

static void describe(uint32_t type, const void *bytes, uint32_t length,
		     char *text, size_t size)
{
	(void)type, (void)length;
	snprintf(text, size, "<%u>", *(const uint32_t *)bytes);
}

static void scenario(struct petal_sim *own)
{
	sim = own;
	assert(runs++ == 0);
	petal_sim_private(sim, &sched, sizeof(struct petal_sched *));
	petal_sim_label(sim, NUMBER, "a&b");
	petal_sim_describe(sim, describe);
	petal_sim_latency(sim, PETAL_MS(1), 0);
	petal_sim_process(sim, "a@n1", source_boot, NULL);
	petal_sim_process(sim, "b@n2", sink_boot, NULL);
	if (is("outage")) {
		petal_sim_faults(
			sim,
			"cut n1 at 10ms for 5ms; crash b@n2 at 50ms; repeat 1%; reorder 1%");
		petal_sim_run(sim, PETAL_MS(100));
	} else {
		petal_sim_faults(
			sim, is("rule") ? "drop half"
			     : is("typo")
				     ? "drop to sunk@b@n2; repeat; cut n1 at 2s"
				     : "drop 50%");
		petal_sim_run(sim,
			      is("flood") ? PETAL_CLOCK_NEVER : PETAL_S(1));
	}
}

int main(int argc, char **argv)
{
	bug = getenv("BUG");
	return bug ? petal_sim_main(argc, argv, scenario) : 2;
}
