/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The kernel's limits for petald. They are those of the petald that
 * runs, else those of its service, and otherwise those of this process. A
 * router's limit of locked memory is found in the same way.
 */
#include "fabric/cli/doctor/check.h"

#include <inttypes.h>
#include <linux/capability.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/config/locked.h"

#define SERVICE_LOCKED_BYTES (UINT64_C(8) << 20) /* systemd-system.conf(5) */

/* A connection of a router locks 3 MiB, and two routers that dial each other have up to ten. */
#define ROUTER_LOCKED_BYTES (UINT64_C(3) << 20)
#define ROUTER_PEER_CONNECTIONS 10u

/* With 32 descriptors petald starts, and with 24 it does not. */
#define FILES_LEAST 64u
/* Each program that uses the node takes some. */
#define FILES_FEW 1024u

struct limit {
	const char *in_proc;
	const char *in_service;
	const char *of_shell; /* the option of ulimit */
};

static const struct limit locked = { "Max locked memory", "LimitMEMLOCK", "l" };
static const struct limit files = { "Max open files", "LimitNOFILE", "n" };
static const struct limit file_size = { "Max file size", "LimitFSIZE", "f" };

enum kind { SOFT, HARD };

static bool asks_service(const struct doctor_host *host)
{
	return host->service != NULL && host->petald <= 0;
}

/* "SOFT", or "SOFT:HARD", as systemd has it. */
static bool read_service(const struct doctor_host *host,
			 const struct limit *limit, enum kind kind,
			 uint64_t *ret_value)
{
	char value[DOCTOR_TEXT_BYTES], of_all[32];
	const char *hard;

	snprintf(of_all, sizeof(of_all), "Default%s", limit->in_service);
	if (!doctor_setting(host, limit->in_service, value) &&
	    !doctor_setting(host, of_all, value))
		return false;
	hard = strchr(value, ':');
	if (kind == HARD && hard != NULL)
		memmove(value, hard + 1, strlen(hard));
	value[strcspn(value, ":")] = '\0';
	*ret_value = UINT64_MAX;
	return strcmp(value, "infinity") == 0 ||
	       petal_config_bytes(value, ret_value) == 0;
}

static void name_process(const struct doctor_host *host, char name[16])
{
	if (host->petald > 0)
		snprintf(name, 16, "%d", (int)host->petald);
	else
		strcpy(name, "self");
}

/* "Max open files  1024  524288  files" */
static bool read_process(const struct doctor_host *host,
			 const struct limit *limit, enum kind kind,
			 uint64_t *ret_value)
{
	char line[256], process[16], value[2][32];
	size_t length = strlen(limit->in_proc);
	bool found = false;
	FILE *file;

	name_process(host, process);
	file = doctor_open(host, "/proc/%s/limits", process);
	while (file != NULL && !found && fgets(line, sizeof(line), file))
		found = strncmp(line, limit->in_proc, length) == 0 &&
			sscanf(line + length, "%31s %31s", value[0],
			       value[1]) == 2;
	if (file != NULL)
		fclose(file);
	if (!found)
		return false;
	*ret_value = strcmp(value[kind], "unlimited") == 0
			     ? UINT64_MAX
			     : strtoull(value[kind], NULL, 10);
	return true;
}

/* UINT64_MAX: there is no limit, or it cannot be seen. */
static uint64_t read_limit(const struct doctor_host *host,
			   const struct limit *limit, enum kind kind)
{
	uint64_t value;

	if (asks_service(host) ? read_service(host, limit, kind, &value)
			       : read_process(host, limit, kind, &value))
		return value;
	return asks_service(host) && limit == &locked ? SERVICE_LOCKED_BYTES
						      : UINT64_MAX;
}

/* Whether another user runs petald, of whom nothing is known. */
static bool is_hidden(const struct doctor_host *host,
		      struct doctor_finding *finding)
{
	if (host->uid != DOCTOR_USER_UNKNOWN || host->service != NULL)
		return false;
	doctor_say(finding, DOCTOR_HIDDEN,
		   "another user runs petald, whose limits are not known");
	return true;
}

static void mend_limit(const struct doctor_host *host,
		       const struct limit *limit, const char *value,
		       struct doctor_finding *finding)
{
	if (host->service != NULL)
		doctor_mend(finding, "%s=%s below [Service] in %s",
			    limit->in_service,
			    strcmp(value, "unlimited") == 0 ? "infinity"
							    : value,
			    host->service_file);
	else if (host->is_slurm_job && limit == &locked)
		doctor_mend(finding, "LimitMEMLOCK=infinity below [Service] in "
				     "slurmd.service, and restart slurmd");
	else if (doctor_is_container(host) && limit == &locked)
		doctor_mend(finding,
			    "docker run --ulimit memlock=-1, or in Kubernetes "
			    "the capability IPC_LOCK");
	else if (limit == &locked)
		doctor_mend(
			finding,
			"the line 'USER - memlock unlimited' in "
			"/etc/security/limits.conf, and log in again (as root: "
			"ulimit -l unlimited)");
	else
		doctor_mend(finding, "ulimit -%s %s", limit->of_shell, value);
}

/* Whether a list such as "CAP_A CAP_B" or "~CAP_A" has CAP_IPC_LOCK. */
static bool lists_lock(const char *list)
{
	bool is_there = strstr(list, "CAP_IPC_LOCK") != NULL;

	return list[0] == '~' ? !is_there : is_there;
}

static bool service_may_lock(const struct doctor_host *host)
{
	char list[DOCTOR_TEXT_BYTES];

	if (doctor_setting(host, "AmbientCapabilities", list) &&
	    lists_lock(list))
		return true;
	return host->uid == 0 &&
	       (!doctor_setting(host, "CapabilityBoundingSet", list) ||
		lists_lock(list));
}

/* In a user namespace of its own a process has all capabilities, and no right. */
static bool process_may_lock(const struct doctor_host *host)
{
	char line[256], process[16];
	uint64_t first = 0, outside = 0, count = 0, capabilities = 0;
	FILE *file;

	name_process(host, process);
	if (doctor_line(host, line, sizeof(line), "/proc/%s/uid_map",
			process) &&
	    sscanf(line, "%" SCNu64 " %" SCNu64 " %" SCNu64, &first, &outside,
		   &count) == 3 &&
	    count < UINT32_MAX)
		return false;
	file = doctor_open(host, "/proc/%s/status", process);
	while (file != NULL && fgets(line, sizeof(line), file))
		sscanf(line, "CapEff: %" SCNx64, &capabilities);
	if (file != NULL)
		fclose(file);
	return (capabilities >> CAP_IPC_LOCK & 1) != 0;
}

/* petald and routers raise their soft limit to the hard one when they start. */
static uint64_t read_locked(const struct doctor_host *host)
{
	if (asks_service(host) ? service_may_lock(host)
			       : process_may_lock(host))
		return UINT64_MAX;
	return read_limit(host, &locked, host->petald > 0 ? SOFT : HARD);
}

static void look_locked(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	const struct petal_config *config = &host->config;
	uint64_t has = read_locked(host);
	uint64_t least =
		petal_locked_bytes(config->node_count, DOCTOR_RING_BYTES);
	/* The journal is meant for rings of a quarter of its size. */
	uint64_t most = petal_locked_bytes(config->node_count,
					   config->journal_bytes / 4);

	if (strcmp(config->provider, "tcp") == 0) {
		doctor_say(finding, DOCTOR_IDLE,
			   "the provider 'tcp' locks no memory");
		return;
	}
	if (is_hidden(host, finding))
		return;
	if (has >= most && has >= least) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "petald may lock the memory of its rings");
		return;
	}
	doctor_say(finding, has < least ? DOCTOR_FAULT : DOCTOR_WARNING,
		   "petald may lock %s of memory, and an adapter needs up to "
		   "%s",
		   doctor_size(has).text,
		   doctor_size(most > least ? most : least).text);
	doctor_effect(finding,
		      "libfabric does not list the provider '%s', or "
		      "petald refuses rings",
		      config->provider);
	mend_limit(host, &locked, "unlimited", finding);
}

static void look_router_locked(const struct doctor_host *host,
			       struct doctor_finding *finding)
{
	uint64_t has, most = ROUTER_PEER_CONNECTIONS * ROUTER_LOCKED_BYTES;

	if (host->router == NULL || !doctor_router_locks(host->router)) {
		doctor_say(finding, DOCTOR_IDLE,
			   "no router uses an RDMA adapter");
		return;
	}
	has = read_locked(host->router);
	if (has >= most) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   has == UINT64_MAX
				   ? "the router may lock any amount of memory"
				   : "the router may lock %s of memory",
			   doctor_size(has).text);
		return;
	}
	doctor_say(
		finding,
		has < ROUTER_LOCKED_BYTES ? DOCTOR_FAULT : DOCTOR_WARNING,
		"the router may lock %s of memory, and needs up to %s for each peer",
		doctor_size(has).text, doctor_size(most).text);
	doctor_effect(finding, "connections over RDMA fail");
	mend_limit(host->router, &locked, "unlimited", finding);
}

static void look_files(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	uint64_t has = read_limit(host, &files, HARD);

	if (is_hidden(host, finding))
		return;
	if (has >= FILES_FEW) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "petald may open %u descriptors or more", FILES_FEW);
		return;
	}
	doctor_say(finding, has < FILES_LEAST ? DOCTOR_FAULT : DOCTOR_WARNING,
		   "petald may open only %" PRIu64 " descriptors", has);
	doctor_effect(finding, "%s",
		      has < FILES_LEAST
			      ? "it cannot start"
			      : "it refuses programs when none is left");
	mend_limit(host, &files, "4096", finding);
}

static void look_file_size(const struct doctor_host *host,
			   struct doctor_finding *finding)
{
	uint64_t has = read_limit(host, &file_size, SOFT);

	if (is_hidden(host, finding))
		return;
	if (has >= host->config.journal_bytes) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "petald may write a file of journal_bytes");
		return;
	}
	doctor_say(finding, DOCTOR_FAULT,
		   "petald may write files of %s, and its journal has %s",
		   doctor_size(has).text,
		   doctor_size(host->config.journal_bytes).text);
	doctor_effect(finding, "petald does not start");
	mend_limit(host, &file_size, "unlimited", finding);
}

const struct doctor_check doctor_limits[] = {
	{ "locked-memory", look_locked, true },
	{ "router-memory", look_router_locked, false },
	{ "descriptors", look_files, false },
	{ "file-size", look_file_size, true },
	{ NULL, NULL, false },
};
