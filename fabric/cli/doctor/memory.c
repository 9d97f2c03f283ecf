/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Memory for rings. A ring takes huge pages if enough are free, and ordinary
 * ones otherwise. For a failover, petald needs each ring's memory twice.
 */
#include "fabric/cli/doctor/check.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "fabric/ring/attach.h"
#include "shm/kernel/cgroup.h"

#define LEAST_BYTES (2 * DOCTOR_RING_BYTES)
#define ASK_NS PETAL_S(2)
#define HUGE_BYTES (UINT64_C(2) << 20)
#define HUGE_PATH "/sys/kernel/mm/hugepages/hugepages-2048kB"
#define SHM_LEAST_BYTES (UINT64_C(1) << 20)

/* A number of /proc/meminfo, which is in KiB or counts pages; or 0. */
static uint64_t read_meminfo(const struct doctor_host *host, const char *name)
{
	FILE *file = doctor_open(host, "/proc/meminfo");
	size_t length = strlen(name);
	uint64_t value = 0;
	char line[128];

	while (file != NULL && fgets(line, sizeof(line), file)) {
		if (strncmp(line, name, length) == 0 && line[length] == ':')
			value = strtoull(line + length + 1, NULL, 10);
	}
	if (file != NULL)
		fclose(file);
	return value;
}

/*
 * Whether /proc/meminfo and vm.nr_hugepages mean the pages that rings take. On
 * aarch64 with pages of 64 KiB, they mean pages of 512 MiB.
 */
static bool is_usual_huge(const struct doctor_host *host)
{
	return read_meminfo(host, "Hugepagesize") << 10 == HUGE_BYTES;
}

static uint64_t count_huge(const struct doctor_host *host, bool only_free)
{
	uint64_t pages = 0;

	if (is_usual_huge(host))
		return read_meminfo(host, only_free ? "HugePages_Free"
						    : "HugePages_Total");
	doctor_number(host, &pages, HUGE_PATH "/%s_hugepages",
		      only_free ? "free" : "nr");
	return pages;
}

/* The least that is left, and what limits it. */
struct room {
	uint64_t bytes;
	const char *what;
	const char *command;
};

static void limit_room(struct room *room, uint64_t bytes, const char *what,
		       const char *command)
{
	if (bytes < room->bytes)
		*room = (struct room){ bytes, what, command };
}

static uint64_t left_of_commit(const struct doctor_host *host)
{
	uint64_t mode = 0, limit, used;

	doctor_number(host, &mode, "/proc/sys/vm/overcommit_memory");
	if (mode != 2)
		return UINT64_MAX;
	limit = read_meminfo(host, "CommitLimit");
	used = read_meminfo(host, "Committed_AS");
	return limit > used ? (limit - used) << 10 : 0;
}

static uint64_t service_memory(const struct doctor_host *host)
{
	char value[DOCTOR_TEXT_BYTES];
	uint64_t bytes;

	return doctor_setting(host, "MemoryMax", value) &&
			       petal_config_bytes(value, &bytes) == 0
		       ? bytes
		       : UINT64_MAX;
}

static struct room find_room(const struct doctor_host *host)
{
	uint64_t huge = count_huge(host, true) * HUGE_BYTES;
	uint64_t plain = read_meminfo(host, "MemAvailable") << 10;
	struct room room = { .bytes = UINT64_MAX };

	if (plain != 0)
		limit_room(&room, plain > huge ? plain : huge, "this host",
			   "end other programs, or add memory");
	limit_room(&room, left_of_commit(host), "vm.overcommit_memory=2",
		   "sysctl -w vm.overcommit_memory=0");
	if (host->service != NULL)
		limit_room(&room, service_memory(host),
			   "MemoryMax= of the service",
			   "raise MemoryMax= in the unit");
	else
		limit_room(&room, cgroup_memory_left(host->root),
			   "the control group",
			   "raise its limit (docker run --memory, "
			   "limits.memory of Kubernetes)");
	return room;
}

/* The size of the rings for which the running petald lacks the next memory. */
static int ask_lacking(const struct doctor_host *host, uint64_t *ret_bytes)
{
	json_t *answer = NULL, *ring;
	struct petal_node node;
	uint64_t bytes = 0;
	size_t i;
	int err = petal_node_attach_within(host->config.dir, ASK_NS, &node);

	if (err < 0)
		return err;
	if (petal_ring_list(&node, &answer) < 0)
		answer = NULL;
	petal_node_detach(&node);
	json_array_foreach (json_object_get(answer, "rings"), i, ring) {
		const char *state =
			json_string_value(json_object_get(ring, "next_memory"));

		if (state != NULL && strcmp(state, "lacking") == 0)
			bytes += (uint64_t)json_integer_value(
				json_object_get(ring, "data_bytes"));
	}
	json_decref(answer);
	*ret_bytes = bytes;
	return 0;
}

static void look_running(const struct doctor_host *host,
			 struct doctor_finding *finding)
{
	uint64_t bytes = 0;

	if (ask_lacking(host, &bytes) == -ETIMEDOUT) {
		doctor_say(
			finding, DOCTOR_HIDDEN,
			"petald does not say whether its rings have their memory");
		return;
	}
	if (bytes == 0) {
		doctor_say(finding, DOCTOR_IDLE,
			   "petald runs, and its rings have their memory");
		return;
	}
	doctor_say(finding, DOCTOR_WARNING,
		   "petald lacks the memory for a failover of rings of %s",
		   doctor_size(bytes).text);
	doctor_effect(finding, "a failover is slow, or waits for memory");
	doctor_mend(finding, "give petald twice the size of its rings, 1 MiB "
			     "for each queue, and 128 MiB");
}

static void look_memory(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	uint64_t wanted = host->config.journal_bytes / 4;
	struct room room = find_room(host);

	if (host->petald != DOCTOR_PETALD_NONE) {
		look_running(host, finding);
		return;
	}
	if (room.bytes == UINT64_MAX) {
		doctor_say(finding, DOCTOR_HIDDEN, "/proc/meminfo is hidden");
		return;
	}
	if (room.bytes >= LEAST_BYTES && room.bytes >= wanted) {
		doctor_say(finding, DOCTOR_HEALTHY, "%s is left for rings",
			   doctor_size(room.bytes).text);
		return;
	}
	doctor_say(finding,
		   room.bytes < LEAST_BYTES ? DOCTOR_FAULT : DOCTOR_WARNING,
		   "%s leaves %s of memory", room.what,
		   doctor_size(room.bytes).text);
	if (room.bytes < LEAST_BYTES)
		doctor_effect(finding, "petald refuses a ring of %s",
			      doctor_size(DOCTOR_RING_BYTES).text);
	else
		doctor_effect(finding,
			      "petald refuses rings of %s, for which "
			      "journal_bytes has room",
			      doctor_size(wanted).text);
	doctor_mend(finding, "%s", room.command);
}

/* Fills in the names of NUMA nodes with and without huge pages. */
static bool is_uneven(const struct doctor_host *host, unsigned *ret_with,
		      unsigned *ret_without)
{
	unsigned with = 0, without = 0;
	char cpus[64];
	uint64_t pages;

	for (unsigned node = 0;
	     doctor_line(host, cpus, sizeof(cpus),
			 "/sys/devices/system/node/node%u/cpulist", node);
	     node++) {
		/* A node without CPUs is slow memory. */
		if (cpus[0] == '\0' ||
		    !doctor_number(host, &pages,
				   "/sys/devices/system/node/node%u/hugepages/"
				   "hugepages-2048kB/nr_hugepages",
				   node))
			continue;
		if (pages > 0) {
			*ret_with = node;
			with++;
		} else {
			*ret_without = node;
			without++;
		}
	}
	return with > 0 && without > 0;
}

/* With huge_pages = require, petald uses only the pool of its numa_node, if it has one. */
static void look_required_huge(const struct doctor_host *host,
			       struct doctor_finding *finding)
{
	char pool[96] = HUGE_PATH;
	uint64_t pages = 0;

	if (host->numa_node >= 0)
		snprintf(
			pool, sizeof(pool),
			"/sys/devices/system/node/node%d/hugepages/hugepages-2048kB",
			host->numa_node);
	doctor_number(host, &pages, "%s/nr_hugepages", pool);
	if (pages * HUGE_BYTES >= LEAST_BYTES) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "%s are reserved in huge pages",
			   doctor_size(pages * HUGE_BYTES).text);
		return;
	}
	doctor_say(finding, pages == 0 ? DOCTOR_FAULT : DOCTOR_WARNING,
		   "huge_pages is 'require', but %" PRIu64
		   " huge pages of 2 MiB are reserved%s",
		   pages, host->numa_node < 0 ? "" : " on its numa_node");
	doctor_effect(finding, "%s",
		      pages == 0 ? "petald does not start"
				 : "rings may fail to open or to grow");
	doctor_mend(finding, "echo %" PRIu64 " >%s/nr_hugepages",
		    LEAST_BYTES / HUGE_BYTES + 2, pool);
}

static void look_huge(const struct doctor_host *host,
		      struct doctor_finding *finding)
{
	uint64_t all = count_huge(host, false);
	uint64_t free_bytes = count_huge(host, true) * HUGE_BYTES;
	unsigned with = 0, without = 0;

	if (host->requires_huge) {
		look_required_huge(host, finding);
		return;
	}
	if (all == 0) {
		doctor_say(finding, DOCTOR_IDLE,
			   "no huge pages of 2 MiB are reserved");
		return;
	}
	if (is_uneven(host, &with, &without)) {
		doctor_say(finding, DOCTOR_ADVICE,
			   "NUMA node %u has huge pages, and node %u has none",
			   with, without);
		doctor_effect(finding,
			      "rings that are made on node %u lie in "
			      "the memory of another one",
			      without);
		doctor_mend(finding,
			    "echo %" PRIu64
			    " >/sys/devices/system/node/node%u/hugepages/"
			    "hugepages-2048kB/nr_hugepages",
			    all, without);
	} else if (host->petald == DOCTOR_PETALD_NONE &&
		   free_bytes < LEAST_BYTES) {
		doctor_say(finding, DOCTOR_ADVICE,
			   "%s are free in huge pages, and a ring of %s takes "
			   "twice its size",
			   doctor_size(free_bytes).text,
			   doctor_size(DOCTOR_RING_BYTES).text);
		doctor_effect(finding, "rings get ordinary pages");
		all += LEAST_BYTES / HUGE_BYTES + 1;
		if (is_usual_huge(host))
			doctor_mend(finding,
				    "sysctl -w vm.nr_hugepages=%" PRIu64, all);
		else
			doctor_mend(finding,
				    "echo %" PRIu64 " >" HUGE_PATH
				    "/nr_hugepages",
				    all);
	} else {
		doctor_say(finding, DOCTOR_HEALTHY, "%s are free in huge pages",
			   doctor_size(free_bytes).text);
	}
}

/* The memory of the NUMA node of the configuration; 0: there is no such node. */
static uint64_t numa_bytes(const struct doctor_host *host)
{
	FILE *file = doctor_open(host,
				 "/sys/devices/system/node/node%d/meminfo",
				 host->numa_node);
	uint64_t kib = 0;
	char line[128];

	while (file != NULL && kib == 0 && fgets(line, sizeof(line), file)) {
		const char *total = strstr(line, "MemTotal:");

		if (total != NULL)
			kib = strtoull(total + strlen("MemTotal:"), NULL, 10);
	}
	if (file != NULL)
		fclose(file);
	return kib << 10;
}

static void look_numa(const struct doctor_host *host,
		      struct doctor_finding *finding)
{
	uint64_t bytes = host->numa_node < 0 ? 0 : numa_bytes(host);
	char dax[NAME_MAX + 1];

	if (host->numa_node < 0) {
		doctor_say(finding, DOCTOR_IDLE,
			   "rings may lie on any NUMA node");
	} else if (bytes > 0) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "rings lie on NUMA node %d, which has %s",
			   host->numa_node, doctor_size(bytes).text);
	} else {
		doctor_say(
			finding, DOCTOR_FAULT,
			"numa_node is %d, but this host has no such NUMA node with memory",
			host->numa_node);
		doctor_effect(finding, "petald does not start");
		if (doctor_dax_of_node(host, host->numa_node, dax))
			doctor_mend(
				finding,
				"daxctl reconfigure-device --mode=system-ram %s, "
				"if no other host maps this memory",
				dax);
		else
			doctor_mend(
				finding,
				"choose a number in /sys/devices/system/node/has_memory");
	}
}

/* Durable rings need nothing there. */
static void look_shm(const struct doctor_host *host,
		     struct doctor_finding *finding)
{
	uint64_t left = 0;
	struct statvfs disk;
	char *path;

	if (asprintf(&path, "%s/dev/shm", host->root) < 0)
		return;
	if (statvfs(path, &disk) == 0)
		left = (uint64_t)disk.f_bavail * disk.f_frsize;
	free(path);
	if (left >= SHM_LEAST_BYTES) {
		doctor_say(finding, DOCTOR_HEALTHY, "/dev/shm has %s free",
			   doctor_size(left).text);
		return;
	}
	doctor_say(finding, DOCTOR_WARNING, "/dev/shm has %s free",
		   doctor_size(left).text);
	doctor_effect(finding, "programs that meet by a name "
			       "(rings/channel.h) cannot make their rings");
	doctor_mend(finding, "%s",
		    doctor_is_container(host)
			    ? "docker run --shm-size=1g"
			    : "remove old files there, or mount -o "
			      "remount,size=1G /dev/shm");
}

const struct doctor_check doctor_memory[] = {
	{ "memory", look_memory, true }, { "huge-pages", look_huge, false },
	{ "numa", look_numa, true },     { "dev-shm", look_shm, false },
	{ NULL, NULL, false },
};
