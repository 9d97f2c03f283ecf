/* SPDX-License-Identifier: Apache-2.0 */
/* etcd in a build without gRPC: its rows say what is missing, and the others are measured. */
#include <errno.h>

#include "bench/replicate.h"

static int absent_open(struct trial_system *system, struct petal_nest *nest)
{
	(void)system;
	(void)nest;
	return -ENOENT;
}

struct trial_system replicate_etcd = {
	.impl = "etcd",
	.levels = 1u << REPLICATE_DISK2,
	.peer = true,
	.reason =
		"this build has no libgrpc++-dev; ./dev bench --peers installs it",
	.open = absent_open,
};
