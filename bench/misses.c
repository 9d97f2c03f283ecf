/* SPDX-License-Identifier: Apache-2.0 */
/* misses ACTORS MESSAGES: the actors send 8 bytes round, in one thread. valgrind counts it. */
#include <stdlib.h>

#include "actors/sched.h"

struct place {
	struct petal_address next;
	long count;
};

static struct petal_sched *sched;
static struct place *places;
static long left;

static int pass_on(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	struct place *place = state;

	(void)actor;
	place->count++;
	return left-- > 0
		       ? petal_sched_send(sched, place->next, 1, mail->bytes, 8)
		       : 0;
}

int main(int argc, char **argv)
{
	const struct petal_sched_options options = { .threads = 0 };
	long actors = argc > 2 ? atol(argv[1]) : 2, number = 0;
	struct petal_address address, first = { 0 };

	left = argc > 2 ? atol(argv[2]) : 1000;
	places = calloc(actors, sizeof(*places));
	if (!places || petal_sched_open(&options, &sched))
		return 1;
	for (long i = 0; i < actors; i++) {
		const struct petal_sched_spec spec = {
			.behave = pass_on,
			.state = &places[i],
		};

		if (petal_sched_spawn(sched, &spec, &address))
			return 1;
		places[(i + actors - 1) % actors].next = address;
		first = i ? first : address;
	}
	petal_sched_send(sched, first, 1, &number, 8);
	petal_sched_run(sched, 1);
	return 0;
}
