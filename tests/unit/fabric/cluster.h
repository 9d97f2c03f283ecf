/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_FABRIC_CLUSTER_H
#define PETAL_TESTS_UNIT_FABRIC_CLUSTER_H

/**
 * DOC: cluster - voters of a registry, on loopback, that nobody has started
 *
 * Each has a directory below the cluster's, and a port that is free just now.
 * Who starts a voter, in a process of its own or in this one, is the test's
 * affair.
 */

#include "tests/check.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include "fabric/registry/registry.h"
#include "shm/clock.h"

#define VOTERS 3
#define MEMBERS_MAX 5 /* with those that come later */
#define PATIENCE_NS PETAL_S(60)

static const uint8_t cluster_id[16] = "test cluster 01";
static const uint8_t cluster_key[32] = "not so secret, only for a test";

struct cluster {
	char *dir;
	struct petal_registry_member members[MEMBERS_MAX];
	unsigned count;
	pid_t pid[MEMBERS_MAX];
	int fd[MEMBERS_MAX];
	unsigned rounds;
	unsigned election_ms;
};

/*
 * Whether the port is this process's until it ends, though nobody may listen there for a
 * while: other tests ask here, too, by the same port of another address.
 */
static inline bool port_reserve(uint16_t port)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
				       .sin_port = htons(port) };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK + 8);
	if (bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0)
		return true;
	close(fd);
	return false;
}

/*
 * Below the ports that the kernel hands out to others' connections, and not those of who
 * began just before us: a voter that is killed needs its port again.
 */
static inline uint16_t port_find(void)
{
	static bool is_ours[128];
	static unsigned next;
	struct sockaddr_in address = { .sin_family = AF_INET };

	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	for (unsigned tries = 0; tries < 1000; tries++) {
		unsigned n = next++ % 128;
		uint16_t port =
			(uint16_t)(20000 + (unsigned)getpid() % 78 * 128 + n);
		int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
		int err;

		address.sin_port = htons(port);
		err = bind(fd, (struct sockaddr *)&address, sizeof(address));
		close(fd);
		if (err == 0 && !is_ours[n])
			is_ours[n] = port_reserve(port);
		if (err == 0 && is_ours[n])
			return port;
	}
	fail_msg("no port is free between 20000 and 30000");
	return 0;
}

static inline struct cluster *cluster_new(unsigned count)
{
	struct cluster *cluster = calloc(1, sizeof(*cluster));

	assert_non_null(cluster);
	cluster->dir = petal_test_tmpdir();
	cluster->count = count;
	cluster->rounds = (unsigned)petal_test_setting("PETAL_TEST_ROUNDS", 2);
	for (unsigned i = 0; i < count; i++) {
		/* Not in the order of their ids, which must not matter. */
		cluster->members[i].node = 10 - i;
		snprintf(cluster->members[i].address,
			 sizeof(cluster->members[i].address), "127.0.0.1:%u",
			 port_find());
		cluster->fd[i] = -1;
	}
	return cluster;
}

static inline void options_fill(struct cluster *cluster, unsigned i, char *dir,
				size_t dir_bytes,
				struct petal_registry_options *options)
{
	snprintf(dir, dir_bytes, "%s/%u", cluster->dir, i);
	*options = (struct petal_registry_options){
		.node = cluster->members[i].node,
		.dir = dir,
		.members = cluster->members,
		.member_count = cluster->count,
		.election_ms = cluster->election_ms,
	};
	memcpy(options->cluster, cluster_id, sizeof(cluster_id));
	memcpy(options->key, cluster_key, sizeof(cluster_key));
}

#endif
