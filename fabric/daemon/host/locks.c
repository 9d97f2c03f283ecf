/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The provider locks memory that an adapter reads and writes by itself. The
 * kernel lets a process without CAP_IPC_LOCK lock only RLIMIT_MEMLOCK bytes,
 * often 8 MiB. petald says so when it starts, and again when a ring does not
 * fit.
 */
#include "fabric/daemon/host/locks.h"

#include <inttypes.h>
#include <linux/capability.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fabric/config/locked.h"
#include "fabric/daemon/host/logging.h"

/* For the receives of all connections, if there is no limit. */
#define RECEIVES_BYTES (UINT64_C(128) << 20)
#define REMEDY "(LimitMEMLOCK=infinity, ulimit -l unlimited)"

static bool has_no_limit(void)
{
	struct __user_cap_header_struct head = {
		.version = _LINUX_CAPABILITY_VERSION_3,
	};
	struct __user_cap_data_struct data[_LINUX_CAPABILITY_U32S_3] = { 0 };

	return syscall(SYS_capget, &head, data) == 0 &&
	       (data[CAP_TO_INDEX(CAP_IPC_LOCK)].effective &
		CAP_TO_MASK(CAP_IPC_LOCK)) != 0;
}

/* Returns false if there is no limit. */
static bool find_limit(const struct daemon *d, uint64_t *ret_bytes)
{
	struct rlimit limit;

	if (!d->locks_memory || has_no_limit() ||
	    getrlimit(RLIMIT_MEMLOCK, &limit) < 0 ||
	    limit.rlim_cur == RLIM_INFINITY)
		return false;
	*ret_bytes = limit.rlim_cur;
	return true;
}

static uint64_t needed(const struct daemon *d)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; i < d->node.slots_end; i++) {
		const struct daemon_ring *ring = &d->node.rings[i];

		if (ring->used && !ring->superseded && !ring->closing)
			bytes += ring->config.data_bytes;
	}
	return petal_locked_bytes(d->node.config.node_count, bytes);
}

bool daemon_locks_allow(const struct daemon *d, uint64_t more_bytes)
{
	uint64_t limit;

	return !find_limit(d, &limit) ||
	       (limit >= needed(d) &&
		more_bytes <= (limit - needed(d)) / PETAL_LOCKED_RING_TIMES);
}

void daemon_locks_begin(struct daemon *d)
{
	uint64_t limit;

	d->locks_memory = petal_wire_locks(d->node.wire);
	/* Under a limit, the rings need the memory more than the receives do. */
	if (!find_limit(d, &limit))
		petal_wire_deepen(d->node.wire,
				  (unsigned)(RECEIVES_BYTES /
					     PETAL_WIRE_MESSAGE_MAX /
					     d->node.config.node_count));
	else
		daemon_say(DAEMON_WARNING,
			   "provider '%s' locks memory, and this process may "
			   "lock %" PRIu64 " KiB (RLIMIT_MEMLOCK), expected "
			   "four times the size of all rings and %" PRIu64
			   " KiB " REMEDY,
			   d->node.config.provider, limit >> 10,
			   needed(d) >> 10);
}

bool daemon_locks_say(const struct daemon_ring *ring)
{
	const struct daemon *d = daemon_of(ring->daemon);
	uint64_t limit;

	if (!find_limit(d, &limit))
		return false;
	daemon_say(
		DAEMON_ERROR,
		"cannot open ring '%s': provider '%s' locks memory, and this "
		"process may lock %" PRIu64 " KiB (RLIMIT_MEMLOCK), expected "
		"%" PRIu64 " KiB for all rings " REMEDY,
		ring->config.name, d->node.config.provider, limit >> 10,
		needed(d) >> 10);
	return true;
}
