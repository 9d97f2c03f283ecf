/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/method/homes.h"

#include <stdio.h>
#include <unistd.h>

int petal_homes_settle(const char *directory, const char *name,
		       const struct petal_sched_spec *spec,
		       struct petal_sched **ret_sched,
		       struct petal_address *ret_actor)
{
	char home[108];
	const struct petal_sched_options options = { .threads = 1,
						     .home = home };
	int err;

	snprintf(home, sizeof(home), "%s/%s", directory, name);
	err = petal_sched_open(&options, ret_sched);
	if (err == 0)
		err = petal_sched_spawn(*ret_sched, spec, ret_actor);
	return err < 0 ? err : petal_sched_name(*ret_sched, *ret_actor, name);
}

int petal_homes_find(struct petal_sched *sched,
		     struct petal_address *ret_server)
{
	uint64_t until_ns = petal_clock_now_ns() + PETAL_S(30);
	int err;

	while ((err = petal_sched_find(sched, "server@server", ret_server)) <
		       0 &&
	       petal_clock_now_ns() < until_ns)
		usleep(1000);
	return err;
}
