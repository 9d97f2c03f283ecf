/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of a build without libnats say what is missing. */
#include <errno.h>

#include "actors/port.h"
#include "bench/backlog.h"
#include "bench/queue.h"
#include "bench/replicate.h"

#define REASON "this build has no libnats-dev; ./dev bench --peers installs it"
#define ABSENT(name, its_levels)                                      \
	{                                                             \
		.impl = (name), .levels = (its_levels), .peer = true, \
		.reason = REASON, .open = absent_open                 \
	}

static int absent_open(struct trial_system *system, struct petal_nest *nest)
{
	(void)system;
	(void)nest;
	return -ENOPKG;
}

struct trial_system queue_nats = ABSENT("nats", 1u << QUEUE_MEMORY);
struct trial_system queue_nats_disk = ABSENT("nats-sync", 1u << QUEUE_DISK);
struct trial_system queue_nats_three =
	ABSENT("nats-r3", 1u << PETAL_LEVEL_MEM2);
struct trial_system queue_nats_spread =
	ABSENT("nats-100", 1u << PETAL_LEVEL_MEM2);
struct trial_system replicate_nats = ABSENT("nats-r3", 1u << REPLICATE_MEM2);
struct backlog_peer backlog_nats = { .system = ABSENT("nats-r3", 0) };
