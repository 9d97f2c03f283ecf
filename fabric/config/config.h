/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_CONFIG_H
#define PETAL_FABRIC_CONFIG_CONFIG_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fabric/config/settings.h"
#include "fabric/config/ring_config.h"
#include "topology/member.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: config - read and check the configuration file of a node, petald.conf(5)
 *
 * A node is a running petald with its own directory. The nodes that work together are a cluster. A
 * durable ring is a log of messages on three nodes, the members of the ring. One member, the
 * primary, accepts and hands out messages. The journal is a file on a node's disk, in which the
 * node stores the messages of all its rings. The registry is a small replicated store, in which the
 * nodes keep the list of rings.
 *
 * All nodes of a cluster may have the same file, except for the section [petal]:
 *
 *    [petal]
 *    cluster = demo              petald refuses the nodes of other clusters
 *    node = 1                    the number N of this node's section [node N]
 *    dir = /var/lib/petalith     for the journal, the registry and the socket
 *    key = /etc/petalith.key     a file with the cluster's key: 64 hexadecimal digits, mode 0600
 *                                (or node_key and public_keys, for a key pair of each node)
 *    provider = tcp              the libfabric provider between the nodes
 *    journal_bytes = 80M         the size of the journal
 *    journal_engine = auto       or io_uring, or posix
 *    poll_us = auto              how long to poll for the next event before a sleep
 *    map_backups = yes           no: nodes of one host replicate over the network, too
 *    device = /dev/dax0.0        memory that the hosts share, for replication; needs encrypt = no
 *    device_shares = 16          the device has a share for each node id up to this number
 *    allow_same_host = no        yes: for a trial, nodes of different domains may run on one host
 *    allow_same_domain = yes     without a third domain, two hosts of one domain may keep a ring
 *    allow_memory_journal = no   yes: for a trial, dir may be on tmpfs
 *    group = apps                a Unix group whose members may use this node
 *    huge_pages = require        rings lie only in reserved huge pages
 *    numa_node = 2               the NUMA node for the memory of this node's rings
 *    relay_port = 7611           programs reach other nodes over the provider, by this port
 *    when_out = replace          for new rings: what the ring does when a member stays away
 *    member_out_ms = 30000       how long a member may be away before the ring reacts
 *
 *    [node 1]
 *    name = a
 *    domain = rack-1             a failure domain: nodes that may fail at the same time
 *    fabric = 10.0.0.1:7101      where the node listens for other nodes
 *    registry = 10.0.0.1:7201    where the node's registry listens for other nodes
 *    clients = 10.0.0.1:7301     where the node listens for programs of other hosts
 *    role = server               or client: the node has no vote, and no copy of a ring
 *
 * Several nodes may run on one host, for example one for each disk. These nodes must have the same
 * domain. A ring never has two members in one domain, so it never has two copies on one host.
 *
 * A change of the registry needs more than half of the votes. Up to seven nodes have a vote. If
 * there are three or more domains, no domain has half of the votes, so the registry survives the
 * loss of any one domain.
 *
 * An unknown section or key is an error, and so is a key that appears twice in a section. A line
 * may have at most 4000 characters.
 *
 * Release 0.1.0 accepted some invalid lines, for example a repeated key. A node that has data still
 * accepts these lines with their old meaning, so that an upgrade does not stop the node.
 */

#define PETAL_CONFIG_ERROR_BYTES PETAL_SETTINGS_ERROR_BYTES
/* Room for the longest group name that groupadd(8) allows, and for its final 0. */
#define PETAL_CONFIG_GROUP_BYTES 33u
/*
 * The largest value of the key dial_ms, the time limit for connecting to another node.
 */
#define PETAL_CONFIG_DIAL_MS_MAX 3000

/*
 * The value of poll_us for "auto": petald polls for up to 100 us, and stops as soon as another
 * process wants the CPU.
 */
#define PETAL_CONFIG_POLL_AUTO UINT16_MAX
/* The value of poll_us for "always": petald never sleeps, and keeps its CPU. Since 0.5.0. */
#define PETAL_CONFIG_POLL_ALWAYS (UINT16_MAX - 1)
#define PETAL_CONFIG_POLL_US_MAX 10000

struct petal_config_node {
	/*
	 * The id, the name, the domain, and the address of the key "fabric": see topology/member.h.
	 */
	struct petal_member_node member;
	bool votes; /* this node has a vote in the registry */
	/* The address of the key "registry". */
	char registry[PETAL_MEMBER_ADDRESS_BYTES];
	/*
	 * The address of the key "clients". "": programs of other hosts cannot use the rings of
	 * which this node is the primary.
	 */
	char clients[PETAL_MEMBER_ADDRESS_BYTES];
	/* The key "role" is "client": the node gets no vote and no copy of a ring. Since 0.3.0. */
	bool is_client;
};

/*
 * The values of the keys in petald.conf(5). If the file does not contain heartbeat_ms,
 * suspect_beats or election_ms, the field is 0, and petald uses its default value.
 */
struct petal_config {
	char cluster[64];   /* name of the cluster */
	char dir[PATH_MAX]; /* the node's directory */
	char key[PATH_MAX]; /* path of the file with the cluster's key, or "" */
	char provider[32];  /* name of the libfabric provider */
	uint64_t journal_bytes; /* size of the journal file */
	uint64_t heartbeat_ns;  /* time between two heartbeats */
	/* The key dial_ms: the time limit for connecting to another node. */
	uint64_t dial_timeout_ns;
	uint64_t stall_ns; /* how long a suspended program may block a ring */
	/* How long a member of a ring may be away before the ring reacts. */
	uint64_t member_out_ns;
	/*
	 * How long the memory of this node's rings is kept after petald has ended, so that a
	 * restarted petald can use it; 0: not at all.
	 */
	uint64_t keep_memory_ns;
	/* For new rings: the reaction to a member that is away (fabric/config/ring_config.h). */
	enum petal_ring_config_out when_out;
	/* How long the leader of the registry may be silent before the voters elect another one. */
	unsigned election_ms;
	/* After this number of heartbeats without a message, a node counts as unreachable. */
	unsigned suspect_beats;
	uint32_t self;        /* the key "node": the id of this node */
	bool allow_same_host; /* nodes of different domains may run on one host */
	bool allow_memory_journal; /* a new journal may be on tmpfs */
	uint8_t journal_engine; /* enum petal_journal_engine (fabric/journal/journal.h) */
	bool uses_network; /* map_backups = no */
	/*
	 * How long petald polls for the next event before it sleeps; or PETAL_CONFIG_POLL_AUTO, or
	 * PETAL_CONFIG_POLL_ALWAYS. 0: petald never polls.
	 */
	uint16_t poll_us;
	unsigned node_count; /* number of used entries in nodes */
	struct petal_config_node nodes[PETAL_MEMBER_MAX];
};

/**
 * petal_config_load() - read and check a configuration file
 * @ret_error: after a failure, one sentence that says what is wrong, where, and what was expected.
 *	After a success, "" or a warning about a line that is accepted only because release 0.1.0
 *	accepted it
 *
 * Return: one of these:
 *
 *    0                           the file is valid, and @ret_config is filled
 *    -EINVAL                     the content of the file is wrong
 *    -ENOENT or another error    the file cannot be read
 */
int petal_config_load(const char *path, struct petal_config *ret_config,
		      char ret_error[PETAL_CONFIG_ERROR_BYTES]);

/**
 * petal_config_group() - read the key "group" of a configuration file
 * @ret_group: the name of the Unix group whose members may use this node, or "" if the file does
 *	not have the key
 * @ret_error: after a failure, one sentence
 *
 * The caller must first check the file by petal_config_load(). The name is not a field of struct
 * petal_config, because this struct must keep its size for programs that were compiled with an
 * older release.
 *
 * Return: the result of petal_config_load().
 */
int petal_config_group(const char *path,
		       char ret_group[PETAL_CONFIG_GROUP_BYTES],
		       char ret_error[PETAL_CONFIG_ERROR_BYTES]);

/**
 * petal_config_relay_port() - read the key "relay_port" of a configuration file
 * @ret_port: the port, or 0 if the file does not have the key
 * @ret_error: after a failure, one sentence
 *
 * As for petal_config_group(), the caller must first check the file by petal_config_load().
 *
 * Return: the result of petal_config_load().
 */
int petal_config_relay_port(const char *path, uint16_t *ret_port,
			    char ret_error[PETAL_CONFIG_ERROR_BYTES]);

/**
 * petal_config_ring_memory() - read the key "ring_memory" of a configuration file. Since 0.4.0
 * @ret_bytes: the budget, or 0 if the file does not have the key
 * @ret_error: after a failure, one sentence
 *
 * As for petal_config_group(), the caller must first check the file by petal_config_load().
 *
 * Return: the result of petal_config_load().
 */
int petal_config_ring_memory(const char *path, uint64_t *ret_bytes,
			     char ret_error[PETAL_CONFIG_ERROR_BYTES]);

/**
 * petal_config_failback_ns() - read the key "failback_ms" of a configuration file. Since 0.4.0
 * @ret_ns: the time, or the default if the file does not have the key; 0: no failback
 * @ret_error: after a failure, one sentence
 *
 * As for petal_config_group(), the caller must first check the file by petal_config_load().
 *
 * Return: the result of petal_config_load().
 */
int petal_config_failback_ns(const char *path, uint64_t *ret_ns,
			     char ret_error[PETAL_CONFIG_ERROR_BYTES]);

/**
 * petal_config_huge_pages() - read the key "huge_pages" of a configuration file
 * @ret_is_required: whether its value is "require"
 * @ret_error: after a failure, one sentence
 *
 * As for petal_config_group(), the caller must first check the file by petal_config_load().
 * Since 0.5.0.
 *
 * Return: the result of petal_config_load().
 */
int petal_config_huge_pages(const char *path, bool *ret_is_required,
			    char ret_error[PETAL_CONFIG_ERROR_BYTES]);

/**
 * petal_config_same_domain() - read the key "allow_same_domain" of a configuration file
 * @ret_is_allowed: whether two copies of a ring may share a failure domain while no third domain
 *	is up; true if the file does not have the key
 * @ret_error: after a failure, one sentence
 *
 * As for petal_config_group(), the caller must first check the file by petal_config_load().
 * Since 0.5.0.
 *
 * Return: the result of petal_config_load().
 */
int petal_config_same_domain(const char *path, bool *ret_is_allowed,
			     char ret_error[PETAL_CONFIG_ERROR_BYTES]);

/**
 * petal_config_numa_node() - read the key "numa_node" of a configuration file
 * @ret_node: the number of the NUMA node, or -1 if the file does not have the key
 * @ret_error: after a failure, one sentence
 *
 * As for petal_config_group(), the caller must first check the file by petal_config_load(). The
 * call does not check whether this host has the NUMA node.
 *
 * Return: the result of petal_config_load().
 */
int petal_config_numa_node(const char *path, int *ret_node,
			   char ret_error[PETAL_CONFIG_ERROR_BYTES]);

/**
 * petal_config_hosts() - refuse a configuration that has two domains on one host
 * @path: the name of the configuration file, for the text of the error
 * @ret_error: after a failure, one sentence
 *
 * If two domains were on one host, a failure of this host could destroy two copies of a ring.
 *
 * The call treats two nodes as being on one host if they have the same IP address or host name
 * in the key "fabric", or in the key "registry". All loopback addresses count as equal. The call
 * looks up no name. petal_config_load() does not make this check.
 *
 * Return: one of these:
 *
 *    0          each host is in one domain, or allow_same_host is set
 *    -EINVAL    two domains are on one host
 */
int petal_config_hosts(const struct petal_config *config, const char *path,
		       char ret_error[PETAL_CONFIG_ERROR_BYTES]);

/**
 * petal_config_bytes() - parse a size such as 4096, 64K, 64M or 2G
 *
 * Return: 0, or -EINVAL when the text is not such a size.
 */
int petal_config_bytes(const char *text, uint64_t *ret_bytes);

#ifdef __cplusplus
}
#endif

#endif
