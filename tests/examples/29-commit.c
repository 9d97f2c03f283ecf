/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Two-phase and three-phase commit, on four simulated hosts. A coordinator asks three participants
 * in each phase. Nobody sends a message twice, and whoever hears nothing decides alone.
 *
 *    cc 29-commit.c $(pkg-config --cflags --libs petalith-sim) -o commit
 *    ./commit 2 --search 3 --diagram
 *    ./commit 3 --search 2
 *
 * The first search finds the 3 ways to lose one COMMIT. The second one finds 15 pairs: a lost
 * message makes the coordinator abort, and a participant who misses that ABORT commits. Both exit
 * with 1, because they have found failures. `./commit 2 --seeds 100` loses messages at random.
 */
#include <stdio.h>
#include <string.h>

#include "topology/sim.h"

#define PARTICIPANTS 3
#define ANSWER_NS PETAL_MS(20)
#define SILENCE_NS PETAL_MS(100)

enum { START = 1, PREPARE, VOTE, PRECOMMIT, READY, COMMIT, ABORT, DONE, TIMER };

static const char *const labels[] = { "",       "START",     "PREPARE",
				      "VOTE",   "PRECOMMIT", "READY",
				      "COMMIT", "ABORT",     "DONE" };
static const char *const names[PARTICIPANTS] = { "vote@p1@n1", "vote@p2@n2",
						 "vote@p3@n3" };
static bool has_three_phases;

/* ---- the actors, which know nothing of the simulator ---- */

struct coordinator {
	struct petal_sched *sched;
	struct petal_address participants[PARTICIPANTS];
	uint32_t phase; /* the type that it has sent last */
	unsigned answers;
};

struct participant {
	struct petal_sched *sched;
	uint32_t phase;
};

static bool is_decided(uint32_t phase)
{
	return phase == COMMIT || phase == ABORT;
}

static int announce(struct coordinator *self, uint32_t phase)
{
	int err = 0;

	self->phase = phase;
	self->answers = 0;
	for (int i = 0; i < PARTICIPANTS && err == 0; i++)
		err = petal_sched_send(self->sched, self->participants[i],
				       phase, NULL, 0);
	return err < 0 ? err
		       : petal_sched_after(self->sched, ANSWER_NS, TIMER,
					   &phase, sizeof(phase));
}

static int coordinate(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	struct coordinator *self = state;

	(void)actor;
	if (mail->type == START)
		return announce(self, PREPARE);
	if (is_decided(self->phase))
		return 0;
	if (mail->type == TIMER)
		return memcmp(mail->bytes, &self->phase, sizeof(self->phase)) ==
				       0
			       ? announce(self, ABORT)
			       : 0;
	if (++self->answers < PARTICIPANTS)
		return 0;
	return announce(self, self->phase == PREPARE && has_three_phases
				      ? PRECOMMIT
				      : COMMIT);
}

static int participate(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	struct participant *self = state;
	uint32_t answer = is_decided(mail->type) ? DONE : mail->type + 1;

	(void)actor;
	if (is_decided(self->phase))
		return 0;
	if (mail->type == START)
		return petal_sched_after(self->sched, SILENCE_NS, TIMER, NULL,
					 0);
	/* After a PRECOMMIT, it knows that all participants have voted yes. */
	if (mail->type == TIMER) {
		self->phase = self->phase == PRECOMMIT ? COMMIT : ABORT;
		return 0;
	}
	self->phase = mail->type;
	return petal_sched_send(self->sched, mail->from, answer, NULL, 0);
}

static int coordinator_boot(struct petal_sched *sched, void *context)
{
	struct coordinator *self = context;
	const struct petal_sched_spec spec = { .behave = coordinate,
					       .state = self,
					       .first.type = START };
	struct petal_address address;
	int err = 0;

	self->sched = sched;
	for (int i = 0; i < PARTICIPANTS && err == 0; i++)
		err = petal_sched_find(sched, names[i], &self->participants[i]);
	return err < 0 ? err : petal_sched_spawn(sched, &spec, &address);
}

static int participant_boot(struct petal_sched *sched, void *context)
{
	struct participant *self = context;
	const struct petal_sched_spec spec = { .behave = participate,
					       .state = self,
					       .first.type = START };
	struct petal_address address;
	int err;

	self->sched = sched;
	err = petal_sched_spawn(sched, &spec, &address);
	return err < 0 ? err : petal_sched_name(sched, address, "vote");
}

/* ---- the test ---- */

static void scenario(struct petal_sim *sim)
{
	static struct participant participants[PARTICIPANTS];
	static struct coordinator coordinator;

	for (uint32_t type = START; type < TIMER; type++)
		petal_sim_label(sim, type, labels[type]);
	petal_sim_process(sim, "boss@n0", coordinator_boot, &coordinator);
	for (int i = 0; i < PARTICIPANTS; i++)
		petal_sim_process(sim, strchr(names[i], '@') + 1,
				  participant_boot, &participants[i]);
	petal_sim_faults(sim, "drop 10%");
	petal_sim_run(sim, 2 * SILENCE_NS);
	for (int i = 0; i < PARTICIPANTS; i++) {
		if (participants[i].phase != coordinator.phase)
			petal_sim_fail(
				sim,
				"the coordinator has decided %s, but p%d has decided %s",
				labels[coordinator.phase], i + 1,
				labels[participants[i].phase]);
	}
}

int main(int argc, char **argv)
{
	if (argc < 2 ||
	    (strcmp(argv[1], "2") != 0 && strcmp(argv[1], "3") != 0)) {
		fprintf(stderr,
			"%s: expected the number of phases, 2 or 3, before the options\n",
			argv[0]);
		return 2;
	}
	has_three_phases = argv[1][0] == '3';
	return petal_sim_main(argc - 1, argv + 1, scenario);
}
