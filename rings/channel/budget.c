/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How much memory an arena takes by default. All writers of a folder share one tmpfs or one pool of
 * huge pages, and none can make another give memory back. So each takes only a part of what is
 * left, and the next stage of a pipeline still finds room behind a source that runs ahead.
 *
 * Source: Choudhury and Hahne, "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches".
 */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/statfs.h>

#include "shm/segment_check.h"
#include "shm/text.h"

#define PARTS 4u

static int pool_read(uint64_t page_bytes, const char *name, uint64_t *ret_pages)
{
	char path[128], text[32];

	snprintf(path, sizeof(path),
		 "/sys/kernel/mm/hugepages/hugepages-%" PRIu64
		 "kB/%s_hugepages",
		 page_bytes >> 10, name);
	return petal_text_read(AT_FDCWD, path, text, sizeof(text)) == 0 &&
			       sscanf(text, "%" SCNu64, ret_pages) == 1
		       ? 0
		       : -ENOENT;
}

/* UINT64_MAX: unknown, or the kernel may add pages on demand. */
static uint64_t pool_left(uint64_t page_bytes)
{
	uint64_t unused, reserved, on_demand;

	if (pool_read(page_bytes, "free", &unused) ||
	    pool_read(page_bytes, "resv", &reserved) ||
	    pool_read(page_bytes, "nr_overcommit", &on_demand) || on_demand)
		return UINT64_MAX;
	return (unused - MIN(unused, reserved)) * page_bytes;
}

uint64_t channel_budget_measure(const struct petal_channel *channel,
				uint64_t own_bytes)
{
	struct statfs folder;
	uint64_t left;

	if (channel->pages == PETAL_CHANNEL_PAGES_DEVICE)
		return UINT64_MAX;
	left = channel->pages == PETAL_CHANNEL_PAGES_RESERVED
		       ? pool_left(channel->page_bytes)
		       : segment_memory_left(channel->nodes);
	/* A file system without a limit reports no blocks. */
	if (fstatfs(channel->lock_fd, &folder) == 0 && folder.f_blocks)
		left = MIN(left, (uint64_t)folder.f_bavail *
					 (uint64_t)folder.f_bsize);
	return MAX(left / PARTS + own_bytes / PARTS, 1);
}
