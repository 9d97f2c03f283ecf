/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of a build without libhiredis say what is missing. */
#include <errno.h>
#include <string.h>

#include "actors/port.h"
#include "bench/peers/redis.h"
#include "bench/queue.h"
#include "bench/replicate.h"

#define REASON \
	"this build has no libhiredis-dev; ./dev bench --peers installs it"
#define ABSENT(name, its_levels)  \
	{ .impl = (name),         \
	  .levels = (its_levels), \
	  .peer = true,           \
	  .reason = REASON,       \
	  .open = absent_open }

static int absent_open(struct trial_system *system, struct petal_nest *nest)
{
	(void)system;
	(void)nest;
	return -ENOPKG;
}

int petal_redis_start(struct trial_system *system, struct petal_nest *nest,
		      unsigned count, unsigned flags, uint16_t *ret_port)
{
	(void)count;
	(void)flags;
	(void)ret_port;
	strcpy(system->reason, REASON);
	return absent_open(system, nest);
}

struct trial_system queue_redis = ABSENT("redis-stream", 1u << QUEUE_MEMORY);
struct trial_system queue_redis_disk =
	ABSENT("redis-stream-aof", 1u << QUEUE_DISK);
struct trial_system queue_redis_three =
	ABSENT("redis-r3", 1u << PETAL_LEVEL_MEM2);
struct trial_system queue_valkey_three =
	ABSENT("valkey-r3", 1u << PETAL_LEVEL_MEM2);
struct trial_system queue_redis_three_disks =
	ABSENT("redis-aof", 1u << PETAL_LEVEL_DISK2);
struct trial_system queue_valkey_three_disks =
	ABSENT("valkey-aof", 1u << PETAL_LEVEL_DISK2);
struct trial_system queue_redis_tls = ABSENT("redis-tls", 1u << QUEUE_WITH_TLS);
struct trial_system queue_valkey_tls =
	ABSENT("valkey-tls", 1u << QUEUE_WITH_TLS);
struct trial_system queue_redis_several =
	ABSENT("redis-20", 1u << QUEUE_OVER_SEVERAL);
struct trial_system queue_valkey_several =
	ABSENT("valkey-20", 1u << QUEUE_OVER_SEVERAL);
struct trial_system queue_redis_spread =
	ABSENT("redis-100", 1u << PETAL_LEVEL_MEM2);
struct trial_system queue_valkey_spread =
	ABSENT("valkey-100", 1u << PETAL_LEVEL_MEM2);
struct trial_system queue_redis_turns =
	ABSENT("redis-script", 1u << PETAL_LEVEL_MEM2);
struct trial_system replicate_redis =
	ABSENT("redis-wait", 1u << REPLICATE_MEM2 | 1u << REPLICATE_MEM3);
struct trial_system replicate_redis_aof =
	ABSENT("redis-aof", 1u << REPLICATE_DISK2 | 1u << REPLICATE_DISK3);
