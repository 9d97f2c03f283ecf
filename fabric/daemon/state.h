/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_STATE_H
#define PETAL_FABRIC_DAEMON_STATE_H

#include <pthread.h>
#include <stddef.h>
#include <sys/types.h>

#include "fabric/auth/keyring.h"
#include "fabric/config/reserve.h"
#include "fabric/daemon/host/busy.h"
#include "fabric/daemon/serve/child.h"
#include "fabric/daemon/storage/keeper.h"
#include "fabric/front/seed.h"
#include "fabric/replica/core/state.h"
#include "fabric/router/relay.h"
#include "fabric/auth/seal.h"
#include "shm/peer.h"

/**
 * DOC: daemon - petald: one node in the real world
 *
 * The node itself is a struct replica (fabric/replica/core/state.h). This folder gives it a wire, a
 * registry, a disk, memory and programs, and waits for their events.
 *
 * A file calls only files that stand above it in this list. tests/source/rooms.py checks that, and
 * that the list is complete.
 *
 * host/: resources of the host
 *    logging.c          lines on standard error: what has happened
 *    addresses.c        the addresses of this node, in numbers
 *    notify.c           tells the service manager that the node is ready
 *    watch.c            descriptors that wake the loop
 *    locks.c            the limit for memory that the provider locks
 *    huge.c             the pool of huge pages, if rings must lie there
 *    numa.c             keeps the memory of rings on a NUMA node
 *    busy.c             how much of its time the node works
 *    probe.c            tests the libfabric provider before the start
 *    device.c           maps the device that this host shares with others
 *    preallocation.c    the memory of each ring's next epoch, which threads make ahead
 *
 * storage/: the files of the directory
 *    flush.c            makes a restored directory durable
 *    files.c            the small files of the directory
 *    promise_file.c     opens the file of promises
 *    promise_writer.c   writes the promises in a thread
 *    pack_files.c       writes, reads and deletes packs in threads
 *    keeper.c           the process that holds memory while petald restarts
 *    trail.c            the journal's trail, which that process holds, too
 *    journal.c          opens the journal
 *    stop_timeout.c     ends a stop that a hung disk holds up
 *
 * serve/: programs, fronts and their requests
 *    child.c            keeps a program running
 *    reach.c            moves rings away from a primary that clients cannot reach
 *    front.c            starts the front and the relay, which serve other hosts
 *    view.c             tells the front of other fronts, and whether its client keys are current
 *    vault.c            encrypts the secrets of clients in the registry
 *    store.c            the front's keys of the registry
 *    mirrors.c          the lags that mirrors have reported
 *    gateway.c          the way to primaries on other hosts
 *    tunnel.c           the way to these primaries over the provider of the cluster
 *    refusals.c         log lines about refusals that the wire and the front have counted
 *    keys.c             follows the key files, and revokes keys
 *    status.c           the state of the node as JSON
 *    audit.c            log lines about who has changed what
 *    stage.c            the memory into which petal restore writes a log
 *    serve.c            requests that decide nothing about rings
 *    access.c           which users of this host may connect
 *    socket.c           the socket for processes of this host
 *
 * This folder: the start and the loop
 *    death.c            lets the kernel mark the logs of this node when it dies
 *    mapping.c          a primary maps the logs of the backups on its host
 *    world.c            the table of replica/core/world.h, filled with the real functions
 *    start.c            opens everything, and closes it
 *    main.c             the command line, and the loop
 *
 * The node runs in the loop's thread. C-Raft, host/preallocation.c, files.c,
 * storage/promise_writer.c and storage/stop_timeout.c have threads of their own. The loop sleeps in
 * epoll while there is nothing to do. After records have come, the loop first looks for more: see
 * fabric/replica/loop/polling.h.
 */

/* The file in the node's directory that keeps a damaged journal. */
#define DAEMON_JOURNAL_DAMAGED "journal.damaged"

/* The socket and the process of the client with the same index. */
struct daemon_connection {
	int fd;
	uint64_t mute_ns; /* when it connected; 0: it has sent a request */
	struct petal_peer peer;
	bool lingers; /* the socket has ended, but leases wait for the process */
	char *change; /* of audit.h, until the answer; or NULL */
	json_int_t change_id;
};

/* See files.c. */
struct daemon_files {
	struct daemon_change *changes; /* at most one for each file */
	const char *name; /* of daemon_files_begin(), until its end; or NULL */
	const void *bytes;
	size_t length;
	char jot_path[PATH_MAX + 32];
};

/* The keys of the vault, and the means to make passes, which the fronts accept. */
struct daemon_tokens {
	struct petal_keyring keyring, passes;
	uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES];
	struct petal_seal_clock clock;
};

/* The memory that petald shares with its children. The front maps only the first field. */
struct daemon_shared {
	struct front_shared front;
	int relay_fds[2];
	char relay_address[PETAL_MEMBER_ADDRESS_BYTES];
	char provider[sizeof(((struct petal_config *)0)->provider)];
	struct petal_relay_counts relay;
};

/* See front.h. */
struct daemon_front {
	struct daemon_shared *shared; /* NULL: the node has no front */
	struct daemon_child front, relay;
	int calls_fd;  /* for packets to the relay */
	char why[256]; /* the last front has ended */
	uint64_t said_stalls, said_loads, said_refusals, said_moves;
	uint64_t moves_ns; /* no line about failed moves of SQS before */
	uint64_t said_parcels, parcels_ns; /* the same for stuck parcels */
	uint64_t quiet_ns; /* no line about another failed start before */
	uint64_t told_revision; /* of the registry, at the last signal to the front */
	unsigned swaps;         /* of store.c that are under way */
	json_t *postponed; /* requests of store.c that wait for a vault, by the swap's cookie */
};

/* The key files, and what keys.c has last seen in them. */
struct daemon_keys {
	struct petal_keyring_files files;
	uint64_t look_ns;
	uint64_t revoked_version; /* of the registry's key, when it was stored */
	/* Requests whose revoked key is not on the disk yet. */
	struct daemon_revoker {
		struct daemon_client *client;
		uint32_t generation;
		json_int_t request_id;
	} revokers[8];
	unsigned revoker_count;
	bool is_bad; /* a file cannot be used, and the log says so */
	/* For each node: its public key, and whether the log says that it has none. */
	struct petal_keyring_pin pins[PETAL_MEMBER_NODE_MAX + 1];
	bool is_missed[PETAL_MEMBER_NODE_MAX + 1];
};

/* The relay of this node, and what petald has logged about it. */
struct daemon_tunnel {
	char address[PETAL_MEMBER_ADDRESS_BYTES];
	bool said_start; /* that it cannot listen */
	uint64_t restarts, stalls, failures;
	uint64_t quiet_ns;         /* no line about failures before */
	uint64_t restart_quiet_ns; /* no line about a restart before */
};

/* The socket at which a peer leaves its logs: see mapping.h. */
struct daemon_mailbox {
	bool is_open;
	bool has_said; /* why the two nodes use the network, since they connected */
	int fd;
};

/* See host/preallocation.h. */
struct daemon_stock {
	bool is_open;
	struct daemon_piece *pieces;
	uint64_t step_ns;  /* the next look at them */
	uint64_t quiet_ns; /* no piece is made ahead before */
	uint64_t room_ns;  /* the next look at the host's free memory */
	/* While the node has this generation, all rings have their pieces. */
	uint32_t generation;
	uint64_t check_ns; /* they are checked again then */
};

#define DAEMON_VERDICT_BYTES 200u

struct daemon {
	struct replica node;
	struct petal_config_node own; /* its section, with numbers for names */
	gid_t group;
	char verdict[DAEMON_VERDICT_BYTES]; /* a line about completions: see probe.c */
	bool locks_memory;                  /* see petal_wire_locks() */
	/* Why the journal has this engine. */
	char journal_why[PETAL_JOURNAL_WHY_BYTES];
	/* journal_bytes as configured. node.config has the size that the file got. */
	uint64_t journal_wanted_bytes;
	struct {
		bool is_kept, was_kept; /* now, and at the start */
		uint64_t look_ns;
	} damaged;             /* DAEMON_JOURNAL_DAMAGED */
	json_int_t purged_lsn; /* of the last purge that audit.h has logged */
	int epoll_fd;
	int signal_fd;
	int listen_fd;
	int spare_fd;          /* closed when no other descriptor is left */
	unsigned programs_max; /* as many as the descriptors allow */
	unsigned lingering;    /* connections that linger */
	uint64_t linger_ns;    /* the next look at them */
	uint64_t asked_ns;     /* when epoll was last asked */
	struct daemon_busy busy;
	struct daemon_stock stock;
	int device_fd;       /* holds a lock; 0: not open */
	size_t device_bytes; /* of the mapping at node.device */
	struct daemon_mailbox mailboxes[PETAL_WIRE_PEER_MAX];
	struct petal_segment trail; /* of the journal; the keeper has it */
	uint64_t trail_id; /* its id at the keeper; 0: it is not there */
	struct daemon_front front;
	/* Each is NULL until its file needs it. */
	struct daemon_reach *reach;
	struct daemon_sync *sync;
	struct daemon_vaults *vaults;
	struct daemon_tokens tokens;
	struct daemon_keys keys;
	struct daemon_tunnel tunnel;
	uint64_t refusals_ns; /* the next look at the counters of refusals */
	uint64_t refusals[DAEMON_REFUSALS];          /* at the last look */
	uint64_t refused_plaintext, refused_records; /* the same */
	struct daemon_stage *stage; /* NULL: no restore is at work */
	struct daemon_scribe *scribe;
	struct daemon_pack_files *pack_files;
	struct daemon_files files;
	struct petal_reserve reserve;
	struct daemon_connection connections[DAEMON_CLIENTS_MAX];
};

static_assert(offsetof(struct daemon, node) == 0, "see daemon_of()");

static inline struct daemon *daemon_of(const struct replica *node)
{
	return (struct daemon *)node;
}

#endif
