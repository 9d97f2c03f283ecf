/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_DOCTOR_DOCTOR_H
#define PETAL_FABRIC_CLI_DOCTOR_DOCTOR_H

#include <ifaddrs.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fabric/auth/keyring.h"
#include "fabric/config/config.h"

/**
 * DOC: doctor - finds what will make a node of this host fail, and how to mend it
 *
 * A check is a function of a struct doctor_host and writes a struct
 * doctor_finding. It reads files of /proc, /sys and /etc below host->root, so a
 * test gives it a folder with planted faults. No file tells some facts, such as
 * the addresses of interfaces. doctor_host_open() asks the kernel for these,
 * and a test fills in the members itself.
 *
 * A false alarm costs more than a missed fault. So a check that sees too little
 * says DOCTOR_HIDDEN. Nothing is changed, and only the resolver is asked.
 */

#define DOCTOR_FINDINGS_MAX 64u
#define DOCTOR_TEXT_BYTES 640u

/** enum doctor_state - how bad a finding is, the worst first */
enum doctor_state {
	DOCTOR_FAULT,   /* something fails */
	DOCTOR_WARNING, /* something may fail later */
	DOCTOR_ADVICE,  /* messages could be faster */
	DOCTOR_HEALTHY,
	DOCTOR_IDLE,   /* this node does not need what the check is about */
	DOCTOR_HIDDEN, /* this user or this container cannot see enough */
	DOCTOR_STATES,
};

/**
 * struct doctor_finding - the outcome of one check
 * @what: what is so
 * @effect: what follows from a fault, a warning or an advice
 * @command: what mends it: a command, or a line for a file
 */
struct doctor_finding {
	const char *name;
	enum doctor_state state;
	char what[DOCTOR_TEXT_BYTES];
	char effect[DOCTOR_TEXT_BYTES];
	char command[DOCTOR_TEXT_BYTES];
};

/* Instead of the PID of the node's petald. */
#define DOCTOR_PETALD_HIDDEN \
	0 /* it runs in a PID namespace that we cannot see */
#define DOCTOR_PETALD_NONE (-1)   /* it does not run */
#define DOCTOR_PETALD_SECRET (-2) /* this user may not ask */

/* Instead of a user: then nothing that depends on the user raises an alarm. */
#define DOCTOR_USER_UNKNOWN ((uid_t) - 1)

/**
 * struct doctor_host - what the checks look at
 * @root: comes before the path of each file: "", or the folder of a test
 * @file: the path of the configuration; "" if there is none
 * @has_config: whether @config was read without an error
 * @config: with numbers in place of the host names that resolve
 * @written: the section of this node, with its host names
 * @bad_name: the first host name that cannot be used, and why; or ""
 * @is_own_name_bad: that name belongs to this node
 * @keys: the key files of @config
 * @group: the key "group" of @file, or ""
 * @relay_port: the key "relay_port" of @file, or 0
 * @numa_node: the key "numa_node" of @file, or -1
 * @requires_huge: whether @file has "huge_pages = require"
 * @said: the error or warning of petal_config_load()
 * @uid: the user who runs petald, or DOCTOR_USER_UNKNOWN
 * @caller: the user who runs the doctor
 * @channel_dir: PETAL_CHANNEL_DIR of this process's environment, or ""
 * @petald: its PID, or DOCTOR_PETALD_*
 * @front: the object "front" of its status, or NULL
 * @is_journal_full: its status says that the journal takes no new messages
 * @service: the settings of its systemd service, lines KEY=VALUE, or NULL
 * @service_file: the unit's path
 * @interfaces: as getifaddrs() lists them
 * @lacks_call: the name of a system call that petald needs and the kernel
 * refuses; NULL if there is none
 * @fi_provider: FI_PROVIDER of this process's environment, or ""
 * @uring_error: what the kernel answers to io_uring_setup(); 0 if it works
 * @clock_runs_free: nothing synchronises the clock
 * @disk_free: bytes that the node's user may still write into its directory
 * @is_slurm_job: this process runs in a job of Slurm
 * @router: the same host for its router, or NULL if that has no configuration.
 * There, @file, @has_config, @said, @uid, @service, @service_file and the
 * provider in @config describe the router
 * @addresses: in @router, its keys "listen" and "peer" as one list, or NULL
 */
struct doctor_host {
	const char *root;
	char file[PATH_MAX];
	bool has_config;
	struct petal_config config;
	struct petal_config_node written;
	char bad_name[DOCTOR_TEXT_BYTES];
	bool is_own_name_bad;
	struct petal_keyring_files keys;
	char group[PETAL_CONFIG_GROUP_BYTES];
	uint16_t relay_port;
	int numa_node;
	bool requires_huge;
	char said[PETAL_CONFIG_ERROR_BYTES];
	uid_t uid;
	uid_t caller;
	const char *channel_dir;
	pid_t petald;
	struct json_t *front;
	bool is_journal_full;
	char *service;
	char service_file[PATH_MAX];
	struct ifaddrs *interfaces;
	const char *lacks_call;
	const char *fi_provider;
	int uring_error;
	bool clock_runs_free;
	uint64_t disk_free;
	bool is_slurm_job;
	struct doctor_host *router;
	char *addresses;
};

/**
 * doctor_host_open() - gather what the checks need
 * @root: "", or a folder with another /proc, /sys and /etc
 * @file: a petald.conf(5); NULL for the one that the service names, or
 * /etc/petald.conf if it exists
 * @router_file: the configuration of a router. If both files are NULL: the one
 * that the router's service names, if it exists
 */
void doctor_host_open(const char *root, const char *file,
		      const char *router_file, struct doctor_host *ret_host);

void doctor_host_close(struct doctor_host *host);

/**
 * doctor_examine() - make all checks
 *
 * Return: the number of findings, in the order of the checks.
 */
unsigned
doctor_examine(const struct doctor_host *host,
	       struct doctor_finding ret_findings[DOCTOR_FINDINGS_MAX]);

#endif
