/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_GATEWAY_GATEWAY_H
#define PETAL_FABRIC_GATEWAY_GATEWAY_H

#include <pthread.h>
#include <stdint.h>

#include "fabric/auth/keyring.h"
#include "shm/atomic.h"

/**
 * DOC: gateway - serves the programs of other hosts at the rings of this node
 *
 *    petald --- minder --- door --+-- a process for each client ..... petald.sock,
 *               |          |      +-- ...                             and the
 *               sleeps     listens, checks tokens                     ring's memory
 *
 * All of these are processes of their own. So no byte of a client, and no
 * missing byte, reaches petald's loop. To petald, the process of a client is a
 * program of this host like any other. When the client's connection ends, its
 * process ends, too, and its messages go back. If the door dies, the minder
 * starts another one, and clients connect again. All of these processes end
 * with petald.
 *
 * PETAL_GATEWAY_MINDERS minders are forked at the beginning. One of them works,
 * and when it dies, the next one takes over. petald replaces each minder that
 * has ended. By then it has keys, threads and rings, so it cannot fork. It runs
 * its own program again instead: see petal_gateway_renew(). petald keeps the
 * listening socket, so callers wait meanwhile.
 *
 * If the node has a relay (fabric/router/relay.h), the minder also starts that,
 * and starts it again when it dies. The door then has callers from the relay, too.
 *
 * A caller without a valid token may use one of PETAL_GATEWAY_STRANGERS places,
 * for two seconds at most. If all places are in use, the oldest one is freed
 * for the newest caller. fabric/ring/remote_line.h describes the protocol.
 */

#define PETAL_GATEWAY_STRANGERS 32u
#define PETAL_GATEWAY_STRANGER_NS UINT64_C(2000000000)
/*
 * How many clients of other hosts are served. A ring has as many users, so all
 * of them may be on other hosts. Programs of this host have as many places
 * again.
 */
#define PETAL_GATEWAY_CLIENTS 96u
#define PETAL_GATEWAY_MINDERS 3u
/* The first argument of a program that is to be a minder. */
#define PETAL_GATEWAY_ARGUMENT "--as-gateway"
/* The purpose of the tokens, for petal_seal_key_derive(). */
#define PETAL_GATEWAY_PURPOSE "clients"

struct petal_gateway_options;

/* The counters of the relay. */
struct petal_relay_counts {
	struct petal_u64 starts; /* relays that have begun to listen */
	struct petal_u32
		start_errno;     /* why the last one could not; 0: it could */
	struct petal_u64 turns;  /* of its loop; an idle relay also has some */
	struct petal_u64 stalls; /* relays that a minder has killed */
	/* Streams at this moment: of this host's programs, and of other hosts'. */
	struct petal_u32 called, answered;
	struct petal_u64 refused; /* callers without a valid token */
	/* How often programs have lost a link, or have waited for one in vain. */
	struct petal_u64 failures;
	struct petal_u32 failed_node; /* of the last failure */
	char failure[256]; /* its reason, which may change while petald reads it */
};

/*
 * The main function of a relay. petald's packets come by @calls_fd. Each packet to
 * @door_fd has the socket of a new caller.
 */
typedef int petal_gateway_relay(const struct petal_gateway_options *options,
				int calls_fd, int door_fd,
				struct petal_relay_counts *counts);

struct petal_gateway_options {
	uint32_t node;
	const char *address;
	const char *dir; /* the directory of its petald */
	const struct petal_keyring_files *keys;
	uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES];
	petal_gateway_relay *relay; /* NULL: the node has no relay */
	const char *relay_address;
	const char *provider; /* of the relay */
};

/* Counters in memory that all of these processes share. */
struct petal_gateway_counts {
	struct petal_u64 open;     /* clients at this moment */
	struct petal_u64 admitted; /* callers with a valid token */
	/* Callers without one, or with another version. */
	struct petal_u64 refused;
	/* Callers that sent nothing, took too long, or lost their place. */
	struct petal_u64 silent;
	/* Callers that came when PETAL_GATEWAY_CLIENTS were served. */
	struct petal_u64 full;
	/* Callers with a valid token that came when too many had come before. */
	struct petal_u64 busy;
	struct petal_u64 broken; /* clients that sent nonsense */
	struct petal_u64 doors;  /* doors that were started */
	struct petal_u32 minder; /* the pid of the working minder */
	struct petal_relay_counts relay;
	pthread_mutex_t turn; /* held by the working minder until it dies */
};

struct petal_gateway_minder {
	int pid; /* 0: it has ended */
	int fd;  /* a pidfd, readable when it has ended */
};

struct petal_gateway {
	struct petal_gateway_minder minders[PETAL_GATEWAY_MINDERS];
	struct petal_gateway_counts *counts; /* NULL: the gateway is not open */
	int relay_fd; /* for packets to the relay; -1: there is no relay */
	struct petal_gateway_seed *seed; /* all that a new minder needs */
};

/**
 * petal_gateway_open() - listen, and start the processes
 *
 * The function forks, so call it before this process has secrets or much
 * memory. With a relay, also call it before this process has used libfabric.
 *
 * Return: 0; -EINVAL if the address is not valid; or an error of the kernel.
 */
int petal_gateway_open(const struct petal_gateway_options *options,
		       struct petal_gateway *ret_gateway);

/**
 * petal_gateway_reap() - clean up after a minder that has ended
 *
 * Return: how many minders are left.
 */
unsigned petal_gateway_reap(struct petal_gateway *gateway, unsigned minder);

/**
 * petal_gateway_renew() - replace a minder that petal_gateway_reap() has cleaned up
 *
 * The call runs the program of this process again, with PETAL_GATEWAY_ARGUMENT.
 * Its main() must call petal_gateway_main() first. The minder ends with the
 * calling thread.
 *
 * Return: 0, or an error of the kernel.
 */
int petal_gateway_renew(struct petal_gateway *gateway, unsigned minder);

/**
 * petal_gateway_main() - be a minder, if petal_gateway_renew() has started this program
 * @relay: as in struct petal_gateway_options; used if the gateway has a relay
 *
 * The call returns only if the program has other arguments.
 */
void petal_gateway_main(int argc, char **argv, petal_gateway_relay *relay);

/**
 * petal_gateway_left() - how many minders are left
 */
unsigned petal_gateway_left(const struct petal_gateway *gateway);

/**
 * petal_gateway_close() - end all processes, with all connections
 */
void petal_gateway_close(struct petal_gateway *gateway);

/**
 * petal_gateway_serve() - serve one client, in a process of its own
 * @fd: its connection; the answer to its token was sent
 * @dir: the directory of the ring's petald
 * @ring: the ring's name
 *
 * Return: 0 if the client has left; -PETAL_ECORRUPT if it sent nonsense; or
 * another error.
 */
int petal_gateway_serve(int fd, const char *dir, const char *ring);

#endif
