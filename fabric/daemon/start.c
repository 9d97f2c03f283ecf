/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starts petald in this order: it reads the configuration, opens and reads the
 * journal, joins the registry, and listens for nodes and for processes. The
 * journal's lock shows that no other petald uses the directory. A failure is
 * one sentence on standard error.
 */
#include "fabric/daemon/start.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/config/host.h"
#include "fabric/daemon/serve/access.h"
#include "fabric/daemon/host/device.h"
#include "fabric/daemon/storage/flush.h"
#include "fabric/daemon/storage/files.h"
#include "fabric/daemon/serve/front.h"
#include "fabric/daemon/serve/gateway.h"
#include "fabric/daemon/storage/journal.h"
#include "fabric/daemon/serve/keys.h"
#include "fabric/daemon/host/locks.h"
#include "fabric/daemon/mapping.h"
#include "fabric/daemon/host/numa.h"
#include "fabric/daemon/host/addresses.h"
#include "fabric/daemon/storage/pack_files.h"
#include "fabric/daemon/host/probe.h"
#include "fabric/daemon/storage/promise_file.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/daemon/storage/promise_writer.h"
#include "fabric/daemon/serve/socket.h"
#include "fabric/daemon/host/preallocation.h"
#include "fabric/daemon/storage/stop_timeout.h"
#include "fabric/daemon/storage/trail.h"
#include "fabric/daemon/serve/tunnel.h"
#include "fabric/daemon/host/watch.h"
#include "fabric/daemon/world.h"
#include "fabric/program/provider.h"
#include "fabric/program/service.h"
#include "fabric/registry/reserved.h"
#include "fabric/replica/core/completion.h"
#include "fabric/replica/cluster/join.h"
#include "fabric/replica/cluster/nodes.h"
#include "fabric/replica/cluster/rejoin.h"
#include "fabric/replica/loop/replica.h"
#include "fabric/auth/seal.h"
#include "fabric/wire/service.h"
#include "shm/clock.h"
#include "shm/error.h"

#define BOOT_PATH "/proc/sys/kernel/random/boot_id"
#define FILES_MAX 65536
#define PROGRAMS_LEAST 192u
#define DIR_BYTES_MAX 900
#define RENEW                                                               \
	"if the other nodes run, rename the directory above it, and start " \
	"petald again; they send this node everything"

/*
 * A hash of the host's boot and the cluster. A container has the boot of its
 * host.
 */
static uint64_t hash_host(const struct daemon *d)
{
	uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES];
	uint8_t hash[crypto_generichash_BYTES_MIN];
	int fd = open(BOOT_PATH, O_RDONLY | O_CLOEXEC);
	uint8_t boot[64];
	uint64_t host = 0;
	ssize_t got;

	if (fd < 0)
		return 0;
	got = read(fd, boot, sizeof(boot));
	close(fd);
	if (got <= 0)
		return 0;
	petal_seal_cluster_id(d->node.config.cluster, cluster);
	crypto_generichash(hash, sizeof(hash), boot, (size_t)got, cluster,
			   sizeof(cluster));
	memcpy(&host, hash, sizeof(host));
	return host;
}

static int make_dir(const char *path)
{
	if (mkdir(path, 0700) < 0 && errno != EEXIST)
		return daemon_say_failed("make directory", path, -errno);
	if (access(path, R_OK | W_OK | X_OK) < 0)
		return daemon_say_failed("write into directory", path, -errno);
	return 0;
}

static int open_keep(struct daemon *d, const uint8_t cluster[16])
{
	int err = daemon_trail_connect(d, cluster);

	if (err == -EBUSY && daemon_journal_is_held(d))
		return err;
	if (err == -EBUSY)
		daemon_say(DAEMON_ERROR,
			   "another petald uses '%s', because its "
			   "petal-keeper runs",
			   d->node.config.dir);
	else if (err < 0)
		daemon_say_failed("find or start the petal-keeper of",
				  d->node.config.dir, err);
	return err;
}

static int find_kept(struct daemon *d)
{
	int err = replica_resume(&d->node);

	if (err < 0)
		return daemon_say_failed(
			"use the memory that petal-keeper holds for",
			d->node.config.dir, err);
	daemon_trail_put(d);
	return 0;
}

/*
 * The first question makes libfabric look for every adapter that it knows,
 * which takes 0.1 s. So a thread asks it while the disks are read. The answer
 * is not kept, because open_wire() asks again.
 */
static void *wake_libfabric(void *arg)
{
	const struct daemon *d = arg;

	petal_wire_look(d->node.config.provider);
	return NULL;
}

static int open_wire(struct daemon *d, const uint8_t cluster[16],
		     const struct petal_keyring *keyring)
{
	const char *address = d->own.member.address;
	struct petal_wire_options options = {
		.node = d->node.config.self,
		.provider = d->node.config.provider,
		.listen = address,
	};
	int err;

	memcpy(options.cluster, cluster, sizeof(options.cluster));
	err = petal_wire_start(&options, keyring, &d->node.wire);
	if (err == 0 && keyring->encrypt != PETAL_ENCRYPT_NO &&
	    !petal_wire_can_encrypt(d->node.wire)) {
		d->node.misconfigured = true;
		daemon_say(
			DAEMON_ERROR,
			"the provider '%s' has no connections, so it cannot carry "
			"encrypted records: expected 'encrypt = no' in a trusted "
			"network, or 'provider = tcp'",
			petal_wire_provider(d->node.wire));
		return -EOPNOTSUPP;
	}
	if (err == 0)
		petal_wire_gather(d->node.wire);
	else if (err == -ENODATA)
		daemon_say(DAEMON_ERROR,
			   "libfabric has no provider '%s' for '%s' "
			   "(fi_info lists them)",
			   d->node.config.provider, address);
	else
		daemon_say_failed("listen for nodes at", address, err);
	return err;
}

static void note_transport(struct daemon *d)
{
	struct daemon_transport *own =
		&d->node.peers[d->node.config.self].transport;

	snprintf(own->provider, sizeof(own->provider), "%s",
		 petal_wire_provider(d->node.wire));
	own->encrypt = d->keys.files.encrypt;
}

static int say_registry(const struct daemon *d, const char *dir, int err)
{
	const char *why = replica_join_strerror(err);

	if (err == -EADDRINUSE || err == -EADDRNOTAVAIL)
		return daemon_say_failed("listen for the registry at",
					 d->own.registry, err);
	if (err == -EBUSY)
		why = "another petald holds it";
	else if (err == -EINVAL)
		why = "the cluster was first started with another list of "
		      "nodes, or an address is not valid. If petald.conf has "
		      "not changed, the file 'identity' is damaged: " RENEW;
	else if (err == -PETAL_EVERSION)
		why = "a later release has written its files. If none has run "
		      "here, they are damaged: " RENEW;
	else if (err == -ENOENT)
		why = "this node has run before, and the registry's files are "
		      "gone";
	else if (err == -PETAL_EDATALOSS)
		why = "this node has voted before, and its log is gone: " RENEW;
	else if (err == -PETAL_ECORRUPT)
		why = "its log is damaged: " RENEW;
	daemon_say(DAEMON_ERROR, "cannot join the registry from '%s': %s", dir,
		   why);
	return err;
}

static int open_registry(struct daemon *d, const uint8_t cluster[16],
			 const struct petal_keyring *keyring)
{
	unsigned election_ms = d->node.config.election_ms != 0
				       ? d->node.config.election_ms
				       : PETAL_REGISTRY_ELECTION_MS;
	struct petal_registry_member members[PETAL_MEMBER_MAX];
	char dir[PATH_MAX + 16];
	struct petal_registry_options options = {
		.node = d->node.config.self,
		.dir = dir,
		.members = members,
		.member_count = d->node.config.node_count,
		.election_ms = election_ms,
		.heartbeat_ms = election_ms / 4,
	};
	const struct registry_history history =
		replica_rejoin_history(&d->node);
	const char *spill = getenv("PETAL_SPILL");
	struct petal_journal_stats stats;
	int err;

	/*
	 * A node with records in its journal may have voted. It must not forget
	 * its vote, so its registry has to be there.
	 */
	petal_journal_stats(d->node.journal, &stats);
	options.must_exist = stats.replayed_batches > 0;

	for (unsigned i = 0; i < d->node.config.node_count; i++) {
		const struct petal_config_node *node = &d->node.config.nodes[i];

		members[i].node = node->member.node;
		members[i].stands_by = !node->votes;
		memcpy(members[i].address, node->registry,
		       sizeof(members[i].address));
	}
	snprintf(dir, sizeof(dir), "%s/registry", d->node.config.dir);
	memcpy(options.cluster, cluster, sizeof(options.cluster));
	err = petal_registry_open_reserved(&options, keyring, &d->reserve,
					   &history, &d->node.rejoin.logged,
					   &d->node.registry);
	if (err < 0)
		return say_registry(d, dir, err);
	d->node.spill.is_new = petal_registry_began(d->node.registry) &&
			       (spill == NULL || strcmp(spill, "off") != 0);
	return 0;
}

/* The variable can only turn the way off, so that it never overrides map_backups = no. */
static int read_map_backups(const struct daemon *d, bool *ret_maps)
{
	const char *word = getenv("PETAL_MAP_BACKUPS");

	if (word == NULL || word[0] == '\0')
		word = "yes";
	if (strcmp(word, "yes") != 0 && strcmp(word, "no") != 0) {
		daemon_say(
			DAEMON_ERROR,
			"the variable PETAL_MAP_BACKUPS is '%.40s', expected yes or no",
			word);
		return -EINVAL;
	}
	*ret_maps = !d->node.config.uses_network && strcmp(word, "yes") == 0;
	return 0;
}

/* A program needs three descriptors, and so may a ring. Programs get 3/5 of all. */
static void raise_files(struct daemon *d)
{
	struct rlimit files = { 0 };

	if (getrlimit(RLIMIT_NOFILE, &files) == 0 &&
	    files.rlim_cur < FILES_MAX) {
		files.rlim_cur = files.rlim_max < FILES_MAX ? files.rlim_max
							    : FILES_MAX;
		setrlimit(RLIMIT_NOFILE, &files);
	}
	d->programs_max = files.rlim_cur / 5 < DAEMON_PROGRAMS_MAX
				  ? (unsigned)(files.rlim_cur / 5)
				  : DAEMON_PROGRAMS_MAX;
	if (d->programs_max < PROGRAMS_LEAST)
		d->programs_max = PROGRAMS_LEAST;
}

static void watch_all(struct daemon *d)
{
	daemon_watch(d, d->signal_fd, DAEMON_TAG_SIGNAL, 0);
	petal_wire_join(d->node.wire, d->epoll_fd, DAEMON_TAG_WIRE);
	daemon_watch(d, petal_journal_fd(d->node.journal), DAEMON_TAG_JOURNAL,
		     0);
	daemon_watch(d, petal_registry_fd(d->node.registry),
		     DAEMON_TAG_REGISTRY, 0);
}

/* Opens everything that reads files, while a thread wakes libfabric. */
static int open_disks(struct daemon *d, const uint8_t cluster[16],
		      const struct petal_keyring *keyring)
{
	pthread_t waking;
	int err, alone = pthread_create(&waking, NULL, wake_libfabric, d);

	err = daemon_journal_open(d, cluster);
	if (err == 0)
		err = daemon_device_open(d);
	if (err == 0)
		err = open_registry(d, cluster, keyring);
	/* While a killed petald has the registry's lock, its adapter may write to kept logs. */
	if (err == 0)
		err = find_kept(d);
	if (err == 0)
		err = replica_join(&d->node);
	if (alone == 0)
		pthread_join(waking, NULL);
	return err;
}

static int open_parts(struct daemon *d)
{
	struct petal_keyring keyring;
	uint8_t cluster[16];
	int err;

	petal_seal_cluster_id(d->node.config.cluster, cluster);
	err = daemon_keys_load(d, &keyring);
	if (err < 0)
		return err;
	err = daemon_probe(d, cluster);
	if (err == 0)
		err = make_dir(d->node.config.dir);
	if (err == 0)
		err = daemon_flush_dir(d->node.config.dir);
	if (err == 0) {
		/* Sockets need no blocks, but a full disk may refuse their names. */
		petal_reserve_open(&d->reserve, d->node.config.dir);
		petal_reserve_lend(&d->reserve, PETAL_RESERVE_START_BYTES,
				   false);
	}
	if (err == 0)
		err = replica_rejoin_check_note(&d->node);
	/*
	 * The keeper is a fork, which must have neither the key
	 * nor a copy of much memory.
	 */
	petal_keyring_fini(&keyring);
	if (err == 0)
		err = daemon_front_open(d, cluster);
	if (err == 0)
		err = open_keep(d, cluster);
	if (err == 0)
		err = daemon_keys_load(d, &keyring);
	if (err == 0)
		daemon_gateway_seal(d, cluster, &keyring);
	if (err == 0)
		err = open_disks(d, cluster, &keyring);
	if (err == 0)
		err = open_wire(d, cluster, &keyring);
	petal_keyring_fini(&keyring);
	if (err == 0)
		err = daemon_tunnel_await(d);
	if (err != 0)
		return err;
	note_transport(d);
	if (daemon_probe_completes(d) &&
	    d->keys.files.encrypt == PETAL_ENCRYPT_NO)
		d->node.world.ways[DAEMON_WAY_COMPLETION] =
			&daemon_completion_way;
	daemon_locks_begin(d);
	daemon_stock_open(d);
	err = daemon_socket_open(d);
	if (err < 0)
		return daemon_say_failed("open a socket in", d->node.config.dir,
					 err);
	err = daemon_pack_files_open(d);
	if (err < 0)
		return daemon_say_failed("start", "the jobs for packs", err);
	daemon_probe_note(d);
	petal_reserve_keep(&d->reserve);
	watch_all(d);
	return 0;
}

/*
 * Makes the path of the directory absolute, because log lines name it, and are
 * read elsewhere. A path that would be too long for C-Raft stays as it is.
 */
static void name_whole_dir(struct petal_config *config)
{
	char whole[DIR_BYTES_MAX];
	char *here = config->dir[0] == '/' ? NULL : getcwd(NULL, 0);

	if (here != NULL && snprintf(whole, sizeof(whole), "%s/%s", here,
				     config->dir) < (int)sizeof(whole))
		memcpy(config->dir, whole, strlen(whole) + 1);
	free(here);
}

int daemon_start_open(struct daemon *d, const struct daemon_call *call)
{
	char error[PETAL_CONFIG_ERROR_BYTES];
	bool maps_backups = false, shares_domains = true;
	int err;

	d->epoll_fd = d->signal_fd = d->listen_fd = d->spare_fd = -1;
	d->node.promise.fd = -1;
	d->node.keep.fd = d->node.keep.pidfd = -1;
	/* The end needs the table even if the configuration cannot be read. */
	d->node.world = daemon_world;
	err = petal_config_load_keys(call->config, &d->node.config,
				     &d->keys.files, error);
	if (err < 0) {
		d->node.misconfigured = true;
		daemon_say(DAEMON_ERROR, "%s", error);
		return err;
	}
	if (error[0] != '\0')
		daemon_say(DAEMON_WARNING, "%s", error);
	petal_provider_prepare(d->node.config.provider);
	d->node.config.allow_same_host |= call->allow_same_host;
	daemon_own_find(d);
	err = daemon_access_find(d, call->config);
	if (err == 0)
		err = daemon_tunnel_find(d, call->config);
	if (err == 0)
		err = daemon_numa_find(call->config);
	if (err == 0)
		err = daemon_stock_find_budget(d, call->config);
	if (err == 0)
		err = read_map_backups(d, &maps_backups);
	if (err < 0) {
		d->node.misconfigured = true;
		return err;
	}
	name_whole_dir(&d->node.config);
	daemon_say_start("start: version " PETAL_VERSION ", node %" PRIu32
			 " '%s' of cluster '%s', in '%.900s'",
			 d->node.config.self, d->own.member.name,
			 d->node.config.cluster, d->node.config.dir);
	err = petal_config_hosts(&d->node.config, call->config, error);
	if (err == 0)
		err = petal_config_failback_ns(
			call->config, &d->node.failback.wait_ns, error);
	if (err == 0)
		err = petal_config_same_domain(call->config, &shares_domains,
					       error);
	if (err < 0) {
		d->node.misconfigured = true;
		daemon_say(DAEMON_ERROR, "%s", error);
		return err;
	}
	d->node.keeps_domains_apart = !shares_domains;
	d->node.voter_out_ns =
		DAEMON_NODES_VOTER_OUTS * d->node.config.member_out_ns;
	d->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (d->epoll_fd < 0)
		return daemon_say_failed("start", "epoll", -errno);
	d->node.host = hash_host(d);
	raise_files(d);
	err = replica_init(&d->node, &daemon_world);
	if (err < 0)
		return daemon_say_failed("use the nodes of", call->config, err);
	if (maps_backups)
		d->node.world.ways[DAEMON_WAY_MEMORY] = &daemon_mapping_way;
	/*
	 * If a file gets too large, write(2) returns an error. The signal would
	 * end the process.
	 */
	signal(SIGXFSZ, SIG_IGN);
	d->signal_fd = petal_service_open();
	if (d->signal_fd < 0)
		return daemon_say_failed("start", "signalfd", d->signal_fd);
	return open_parts(d);
}

void daemon_start_close(struct daemon *d)
{
	daemon_stop_begin(d);
	daemon_front_close(d);
	daemon_gateway_close(d);
	daemon_socket_close(d);
	daemon_stop_await(d);
	/*
	 * The keeper is left alone before any memory is freed, so it keeps all.
	 */
	petal_keep_close(&d->node.keep);
	petal_registry_close(d->node.registry);
	/* The writer of packs uses the journal. */
	daemon_pack_files_close(d);
	/*
	 * The journal may still read the rings' memory, so it is closed first.
	 */
	petal_journal_close(d->node.journal);
	d->node.journal = NULL;
	daemon_scribe_close(d->scribe);
	daemon_files_close(d);
	petal_reserve_close(&d->reserve);
	daemon_stop_end();
	petal_segment_close(&d->trail);
	replica_close(&d->node);
	daemon_device_close(d);
	daemon_stock_close(d);
	petal_wire_close(d->node.wire);
	petal_promise_close(&d->node.promise);
	if (d->signal_fd >= 0)
		close(d->signal_fd);
	if (d->epoll_fd >= 0)
		close(d->epoll_fd);
}
