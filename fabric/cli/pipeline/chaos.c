/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/chaos.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>

#include "fabric/config/settings.h"
#include "shm/clock.h"
#include "shm/duration.h"

#define SECONDS_LEAST 2u
#define SECONDS_MOST 3600u

struct victim {
	struct petal_supervisor *supervisor;
	uint32_t child;
	const char *name;
};

static bool refuse(const char *option, const char *text, const char *noun,
		   uint64_t least, uint64_t most)
{
	fprintf(stderr,
		"petal run: --%s is '%s', expected %s from %" PRIu64
		" to %" PRIu64 "\n",
		option, text, noun, least, most);
	return false;
}

bool cli_chaos_read(struct cli_chaos *chaos, const char *seconds,
		    const char *seed)
{
	uint64_t period_s = 0, number = 0;

	if (seconds != NULL &&
	    !petal_duration_count(seconds, PETAL_S(1), SECONDS_LEAST,
				  SECONDS_MOST, &period_s))
		return refuse("chaos", seconds, "a number of seconds",
			      SECONDS_LEAST, SECONDS_MOST);
	if (seed != NULL &&
	    (petal_settings_parse(seed, UINT32_MAX, &number) != 0 ||
	     number == 0))
		return refuse("seed", seed, "a number", 1, UINT32_MAX);
	chaos->period_ns = PETAL_S(period_s);
	chaos->random = chaos->victim = (unsigned)number;
	return true;
}

/* xorshift64 (Marsaglia, 2003); from 0 on, as without a seed, it begins at 1. */
static uint64_t draw(struct cli_chaos *chaos)
{
	uint64_t x = chaos->random == 0 ? 1 : chaos->random;

	x ^= x << 13;
	x ^= x >> 7;
	x ^= x << 17;
	chaos->random = x;
	return x;
}

/* The @at-th of all who may be killed; false: there are not so many. */
static bool find(const struct cli_petals *petals, const struct cli_crew *crews,
		 unsigned crew_count, unsigned at, struct victim *ret_victim)
{
	if (petals != NULL && at < CLI_PETALS) {
		*ret_victim = (struct victim){ petals->supervisor,
					       petals->at[at].child,
					       petals->at[at].name };
		return true;
	}
	at -= petals == NULL ? 0 : CLI_PETALS;
	for (unsigned i = 0; i < crew_count; i++) {
		const struct cli_crew *crew = &crews[i];

		if (crew->is_spared)
			continue;
		if (at < crew->count) {
			*ret_victim = (struct victim){ crew->supervisor,
						       crew->children[at].id,
						       crew->worker->name };
			return true;
		}
		at -= crew->count;
	}
	return false;
}

void cli_chaos_step(struct cli_chaos *chaos, uint64_t now_ns,
		    const struct cli_petals *petals,
		    const struct cli_crew *crews, unsigned crew_count)
{
	bool is_first = chaos->due_ns == 0;
	struct victim victim;

	if (chaos->period_ns == 0 || now_ns < chaos->due_ns)
		return;
	chaos->due_ns =
		now_ns + chaos->period_ns / 2 + draw(chaos) % chaos->period_ns;
	if (is_first)
		return;
	if (!find(petals, crews, crew_count, chaos->victim++, &victim)) {
		chaos->victim = 1;
		if (!find(petals, crews, crew_count, 0, &victim))
			return;
	}
	if (petal_supervisor_signal(victim.supervisor, victim.child, SIGKILL) ==
	    0)
		fprintf(stderr, "petal run: chaos: '%s' is killed\n",
			victim.name);
}
