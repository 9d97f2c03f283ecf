/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/host/numa.h"

#include <errno.h>
#include <linux/mempolicy.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fabric/config/config.h"
#include "fabric/daemon/host/logging.h"
#include "shm/error.h"
#include "shm/numa.h"
#include "shm/segment.h"

static bool is_slow; /* the NUMA node has no CPUs */

static bool lacks_cpus(int node)
{
	char path[64];
	FILE *list;
	int first;

	snprintf(path, sizeof(path), "/sys/devices/system/node/node%d/cpulist",
		 node);
	list = fopen(path, "re");
	if (list == NULL)
		return false;
	first = fgetc(list);
	fclose(list);
	return first == '\n' || first == EOF;
}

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
	is_slow = lacks_cpus(node);
	return err;
}

void daemon_numa_localize(const struct petal_segment *segment,
			  uint64_t head_bytes)
{
	uint64_t page_bytes = segment->pages == PETAL_SEGMENT_PAGES_PLAIN
				      ? (uint64_t)getpagesize()
				      : UINT64_C(2) << 20;

	if (is_slow)
		syscall(SYS_mbind, segment->base,
			roundup(segment->header_bytes + head_bytes, page_bytes),
			MPOL_LOCAL, NULL, 0UL, MPOL_MF_MOVE);
}

json_t *daemon_numa_log_json(const struct petal_log *log)
{
	uint64_t nodes = petal_segment_confined();
	uint32_t marks, records;

	if (nodes == 0 || petal_numa_where(log->marks, &marks) < 0)
		return NULL;
	/* Asking would allocate a page that a sparse log or a half piece does not have yet. */
	records = (uint32_t)__builtin_ctzll(nodes);
	if (log->segment.pages != PETAL_SEGMENT_PAGES_PLAIN &&
	    petal_numa_where(log->data + log->geometry.data_bytes - 1,
			     &records) < 0)
		return NULL;
	return json_pack("{s:i, s:i}", "marks", (int)marks, "records",
			 (int)records);
}

json_t *daemon_numa_json(void)
{
	uint64_t nodes = petal_segment_confined();

	return nodes == 0 ? NULL : json_integer(__builtin_ctzll(nodes));
}
