/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A causal group of two members, behind the routers n1 and n2 of rules.py. The second router
 * damages each message. The program ends when all have arrived, each with one wrong bit.
 */
#include <stdlib.h>
#include <unistd.h>

#include "actors/causal.h"

#define MESSAGES 20u

enum { BYTE = 1 };

static struct petal_causal *members[2];
static uint32_t heard;

static void must(bool holds)
{
	if (!holds)
		_exit(EXIT_FAILURE);
}

static int speak(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	(void)actor, (void)state;
	for (uint32_t i = 0; i < MESSAGES; i++)
		must(petal_causal_send(
			     members[0],
			     *(const struct petal_address *)mail->bytes, BYTE,
			     "", 1) == 0);
	return 0;
}

static int hear(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	(void)actor, (void)state;
	must(mail->type == BYTE && mail->length == 1 &&
	     __builtin_popcount(*(const uint8_t *)mail->bytes) == 1);
	if (++heard == MESSAGES)
		_exit(EXIT_SUCCESS);
	return 0;
}

static struct petal_sched *member_open(uint32_t self)
{
	const struct petal_sched_options options = {
		.threads = 1, .home = self ? "n2/hearer" : "n1/speaker"
	};
	const struct petal_causal_options group = { .size = sizeof(group),
						    .members = 2,
						    .self = self,
						    .incarnation = 1,
						    .behave = self ? hear
								   : speak };
	struct petal_sched *sched;

	must(petal_sched_open(&options, &sched) == 0);
	must(petal_causal_open(sched, &group, &members[self]) == 0);
	return sched;
}

int main(void)
{
	struct petal_sched *speaker = member_open(0), *hearer = member_open(1);
	struct petal_sched_spec spec = { .behave = petal_causal_behave,
					 .state = members[1] };
	struct petal_address address, far;

	must(petal_sched_spawn(hearer, &spec, &address) == 0);
	must(petal_sched_name(hearer, address, "member") == 0);
	while (petal_sched_find(speaker, "member@hearer@n2", &far))
		usleep(10000);
	must(petal_causal_meet(members[0], 1, far) == 0);
	spec.state = members[0];
	must(petal_sched_spawn(speaker, &spec, &address) == 0);
	must(petal_sched_send(speaker, address, BYTE, &far, sizeof(far)) == 0);
	for (;;)
		pause();
}
