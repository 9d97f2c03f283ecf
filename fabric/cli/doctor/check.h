/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_DOCTOR_CHECK_H
#define PETAL_FABRIC_CLI_DOCTOR_CHECK_H

#include <dirent.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/stat.h>

#include "fabric/cli/doctor/doctor.h"

/**
 * DOC: check - what the checks are made of
 *
 * A topic is a file with a table of checks, which ends with an empty row. To
 * add a check, add a function and a row. doctor.c lists the tables.
 */

struct doctor_check {
	const char *name; /* a word, for people and for --json */
	void (*look)(const struct doctor_host *host,
		     struct doctor_finding *finding);
	bool needs_config; /* it is not called without one */
};

extern const struct doctor_check doctor_setup[];
extern const struct doctor_check doctor_limits[];
extern const struct doctor_check doctor_kernel[];
extern const struct doctor_check doctor_memory[];
extern const struct doctor_check doctor_logout[];
extern const struct doctor_check doctor_disk[];
extern const struct doctor_check doctor_network[];
extern const struct doctor_check doctor_front[];
extern const struct doctor_check doctor_firewall[];
extern const struct doctor_check doctor_rdma[];
extern const struct doctor_check doctor_router[];
extern const struct doctor_check doctor_cpu[];
extern const struct doctor_check doctor_service[];

/* The memory of a ring that "petal run" makes, unless its file says more. */
#define DOCTOR_RING_BYTES (UINT64_C(16) << 20)

struct doctor_size {
	char text[24];
};

/** doctor_size() - a number of bytes for people, such as "64 KiB" */
struct doctor_size doctor_size(uint64_t bytes);

/** doctor_is_container() - whether this looks like a container */
bool doctor_is_container(const struct doctor_host *host);

/* The three texts of a finding. The state belongs to the first one. */
__attribute__((format(printf, 3, 4))) void
doctor_say(struct doctor_finding *finding, enum doctor_state state,
	   const char *format, ...);
__attribute__((format(printf, 2, 3))) void
doctor_effect(struct doctor_finding *finding, const char *format, ...);
__attribute__((format(printf, 2, 3))) void
doctor_mend(struct doctor_finding *finding, const char *format, ...);

/* Files below host->root, by a path that printf() makes. */
__attribute__((format(printf, 2, 3))) FILE *
doctor_open(const struct doctor_host *host, const char *format, ...);
__attribute__((format(printf, 2, 3))) DIR *
doctor_list(const struct doctor_host *host, const char *format, ...);
/* Returns 0, or -errno. */
__attribute__((format(printf, 3, 4))) int
doctor_stat(const struct doctor_host *host, struct stat *ret_stat,
	    const char *format, ...);
/* The first line, without its end. Returns false if there is none. */
__attribute__((format(printf, 4, 5))) bool
doctor_line(const struct doctor_host *host, char *ret_line, size_t size,
	    const char *format, ...);
/* The first number of a file. */
__attribute__((format(printf, 3, 4))) bool
doctor_number(const struct doctor_host *host, uint64_t *ret_number,
	      const char *format, ...);

/* The next entry of a directory but "." and "..", or NULL. */
const char *doctor_next(DIR *list);

/**
 * doctor_setting() - a setting of petald's service, as systemd.service(5) names it
 *
 * The last line counts, as for systemd.
 *
 * Return: whether the service sets it.
 */
bool doctor_setting(const struct doctor_host *host, const char *key,
		    char ret_value[DOCTOR_TEXT_BYTES]);

/**
 * doctor_service_find() - fill in host->service, host->service_file and host->uid
 * @command: how ExecStart begins after its folder, such as "petald"
 */
void doctor_service_find(struct doctor_host *host, const char *command);

/**
 * doctor_router_read() - fill in has_config, said, addresses and the provider of a router
 * @path: router->file, perhaps below the root
 */
void doctor_router_read(struct doctor_host *router, const char *path);

/** doctor_router_locks() - whether a router uses an RDMA adapter, which locks memory */
bool doctor_router_locks(const struct doctor_host *router);

/** doctor_dax_of_node() - the DAX device whose memory would be this NUMA node, if any */
bool doctor_dax_of_node(const struct doctor_host *host, int node,
			char ret_name[NAME_MAX + 1]);

/** doctor_service_config() - the path behind --config of a service, if any has one */
bool doctor_service_config(const struct doctor_host *host,
			   char ret_path[PATH_MAX]);

/** doctor_names_find() - look up the host names in host->config, and fill in host->bad_name */
void doctor_names_find(struct doctor_host *host);

/** doctor_front_find() - ask petald, and fill in host->front and host->is_journal_full */
void doctor_front_find(struct doctor_host *host);

/** doctor_stat_key() - like doctor_stat(), but follow links, as petald does */
int doctor_stat_key(const struct doctor_host *host, const char *path,
		    struct stat *ret_file);

/**
 * doctor_judge_key() - check a key file without reading it
 *
 * Return: whether @finding now says that the file is at fault, or hidden.
 */
bool doctor_judge_key(const struct doctor_host *host, const char *path,
		      struct doctor_finding *finding);

/** doctor_self() - the configuration's section for this node; never NULL */
const struct petal_config_node *doctor_self(const struct doctor_host *host);

/**
 * doctor_interface() - the interface of this host that has an address
 * @address: as in a configuration, with a port
 *
 * Return: NULL if none has it.
 */
const struct ifaddrs *doctor_interface(const struct doctor_host *host,
				       const char *address);

/** doctor_is_loopback() - whether an address of a configuration is 127.x.x.x or ::1 */
bool doctor_is_loopback(const char *address);

/**
 * doctor_rdma_bare() - an RDMA adapter's interface that has no IP address
 *
 * Return: whether there is one, and no RDMA interface has an address.
 */
bool doctor_rdma_bare(const struct doctor_host *host,
		      char ret_interface[IF_NAMESIZE]);

#endif
