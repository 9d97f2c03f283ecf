/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/host/huge.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "fabric/config/config.h"
#include "fabric/daemon/host/logging.h"
#include "shm/segment.h"

#define PAGE_BYTES (UINT64_C(2) << 20)

static bool is_required;
static char pool[96]; /* its directory */

static uint64_t count_pages(const char *file_name)
{
	char path[sizeof(pool) + 32], text[32] = "";
	FILE *file;

	snprintf(path, sizeof(path), "%s/%s", pool, file_name);
	file = fopen(path, "re");
	if (file == NULL)
		return 0;
	if (fgets(text, sizeof(text), file) == NULL)
		text[0] = '\0';
	fclose(file);
	return strtoull(text, NULL, 10);
}

int daemon_huge_find(const char *config_path)
{
	uint64_t nodes = petal_segment_confined();
	char error[PETAL_CONFIG_ERROR_BYTES];
	int err = petal_config_huge_pages(config_path, &is_required, error);

	if (err < 0)
		daemon_say(DAEMON_ERROR, "%s", error);
	if (err < 0 || !is_required)
		return err;
	if (nodes == 0)
		snprintf(pool, sizeof(pool),
			 "/sys/kernel/mm/hugepages/hugepages-2048kB");
	else
		snprintf(
			pool, sizeof(pool),
			"/sys/devices/system/node/node%d/hugepages/hugepages-2048kB",
			__builtin_ctzll(nodes));
	/* The memory of the last petald may still have all pages, so the free ones do not count. */
	if (count_pages("nr_hugepages") > 0)
		return 0;
	daemon_say(
		DAEMON_ERROR,
		"%s: huge_pages is 'require', but no huge pages of 2 MiB are "
		"reserved: expected a number above 0 in %s/nr_hugepages",
		config_path, pool);
	return -ENOMEM;
}

bool daemon_huge_is_required(void)
{
	return is_required;
}

uint64_t daemon_huge_free_bytes(void)
{
	return count_pages("free_hugepages") * PAGE_BYTES;
}

uint64_t daemon_huge_bytes(uint64_t log_bytes)
{
	return roundup(PETAL_SEGMENT_HEADER_BYTES + log_bytes, PAGE_BYTES);
}

void daemon_huge_say_lack(const char *ring, uint64_t log_bytes)
{
	daemon_say(
		DAEMON_ERROR,
		"cannot open ring '%s': huge_pages is 'require', and the ring "
		"needs %" PRIu64 " huge pages, while %" PRIu64 " are free: "
		"raise %s/nr_hugepages, or the limit of the control group",
		ring, daemon_huge_bytes(log_bytes) / PAGE_BYTES,
		count_pages("free_hugepages"), pool);
}
