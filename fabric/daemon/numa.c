/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/numa.h"

#include <errno.h>

#include "fabric/config.h"
#include "fabric/daemon/say.h"
#include "shm/error.h"
#include "shm/segment.h"

static const char *say_why(int err)
{
	switch (err) {
	case -ENODEV:
		return "this host has no such NUMA node with memory: expected one "
		       "in /sys/devices/system/node/has_memory";
	case -ENOSYS:
		return "the kernel has no NUMA support";
	case -EINVAL:
		return "the cpuset of petald excludes that NUMA node";
	case -EPERM:
		return "petald may not call mbind(2): a container needs "
		       "CAP_SYS_NICE";
	default:
		return petal_strerror(err);
	}
}

int daemon_numa_find(const char *config_path)
{
	char error[PETAL_CONFIG_ERROR_BYTES];
	int node, err = petal_config_numa_node(config_path, &node, error);

	if (err < 0)
		daemon_say(DAEMON_ERROR, "%s", error);
	if (err < 0 || node < 0)
		return err;
	err = petal_segment_confine(UINT64_C(1) << node);
	if (err < 0)
		daemon_say(DAEMON_ERROR, "%s: numa_node is %d, but %s",
			   config_path, node, say_why(err));
	return err;
}

json_t *daemon_numa_json(void)
{
	uint64_t nodes = petal_segment_confined();

	return nodes == 0 ? NULL : json_integer(__builtin_ctzll(nodes));
}
