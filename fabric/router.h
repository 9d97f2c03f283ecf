/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_ROUTER_H
#define PETAL_FABRIC_ROUTER_H

#include <stdint.h>

#include "rings/channel.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: router - carries channels between hosts
 *
 *    sender -> orders@n2 -> router ======== link ========> router -> orders -> receiver
 *
 * A program opens the channel NAME@NODE, and the router of its folder carries the messages to the
 * router NODE. Programs that use `petal router` need nothing of this header. A program embeds a
 * router for the least latency. Then the calls of its channels do the router's work:
 *
 *    petal_router_open(&options, &router);
 *    petal_router_open_channel(router, "quotes@n2", PETAL_CHANNEL_CALL, NULL, &channel);
 *    petal_channel_call(channel, "price?", 6, PETAL_S(1), &answer);
 *
 * A folder of channels has at most one router. docs/guides/hosts.md is the manual, and
 * docs/operating/networks.md says how routers find each other from seeds.
 *
 * Addresses: HOST:PORT is TCP, and so is tcp://HOST:PORT. Another prefix chooses another carrier.
 * HOST is a name, an IPv4 address, or an IPv6 address in brackets. The default port is 7601.
 *
 * Remote channels: the first local program decides a channel's kind, type and memory. Unread
 * messages fix the type and memory, and wait in NAME~parked while the name is not a queue. A remote
 * publisher fixes the type when it opens. A request's timeout and cancellation take one trip to
 * reach the server, which may still get the request meanwhile.
 *
 * Bursts: an embedded router enables Nagle's algorithm after 16 sends to one channel under 2 us
 * apart, which can delay a burst's end by one round trip. A wait, a send after a pause, or another
 * channel's frame disables it. Forwarded links and round trips above 250 us never use it.
 *
 * Threads: only one thread at a time may use a router and the channels that it has opened, except
 * for petal_router_interrupt(). A router starts a short thread for each look-up of a host name.
 * Over RDMA, it may also start one for each dial, and for the end of each connection.
 *
 * Process: a router changes no variable of the environment, and no limit. Over RDMA, each
 * connection locks 3 MiB, so the program should raise its RLIMIT_MEMLOCK. For the test providers
 * with ofi_rxm, it must set FI_OFI_RXM_BUFFER_SIZE=1024, FI_UNIVERSE_SIZE=4, FI_OFI_RXM_USE_SRX=1
 * and FI_OFI_RXM_MSG_RX_SIZE=128.
 *
 * Fork: a child must not use its parent's router. Until the child ends or calls execve(2), it keeps
 * the router's folder and connections taken.
 *
 * Crash: a router keeps no message, and its progress lies in the channels. So its successor
 * continues without a loss or a repetition.
 *
 * Routers are new in 0.3.0. Link with `pkg-config --libs petalith-router`.
 */

#define PETAL_ROUTER_PORT 7601u
#define PETAL_ROUTER_KEY_BYTES 32u
#define PETAL_ROUTER_CONNECTIONS_MAX 64u
/* The variable of the environment that gives the option @seeds. */
#define PETAL_ROUTER_SEEDS "PETAL_ROUTER_SEEDS"

/**
 * enum petal_router_flag - bits for the field @flags of struct petal_router_options
 * @PETAL_ROUTER_IN_CLEAR: each link proves the key at the start, but encrypts nothing. Both routers
 *	of a link need this flag.
 * @PETAL_ROUTER_SPIN: petal_router_step() waits in a loop, and never sleeps
 * @PETAL_ROUTER_OVERWRITE: a carrier may overwrite shared memory that has other contents
 * @PETAL_ROUTER_FAULTS: the router's user and root may give it rules by `petal fault`
 * @PETAL_ROUTER_BATCH: messages of embedded channels that follow each other within 50 us share a
 *	system call. The first one leaves at once, and the last ones at the program's next wait,
 *	petal_channel_flush() or petal_router_step(). New in 0.4.0.
 * @PETAL_ROUTER_PREFER_RDMA: links to nodes that the overlay has found use RDMA. Both routers of a
 *	link need this flag, and an address for RDMA in @listen. New in 0.4.0.
 * @PETAL_ROUTER_DIRECT_IN_CLEAR: like PETAL_ROUTER_IN_CLEAR, but only for links over RDMA and CXL.
 *	New in 0.6.0.
 */
enum petal_router_flag {
	PETAL_ROUTER_IN_CLEAR = 1 << 0,
	PETAL_ROUTER_SPIN = 1 << 1,
	PETAL_ROUTER_OVERWRITE = 1 << 2,
	PETAL_ROUTER_FAULTS = 1 << 3,
	PETAL_ROUTER_BATCH = 1 << 4,
	PETAL_ROUTER_PREFER_RDMA = 1 << 5,
	PETAL_ROUTER_DIRECT_IN_CLEAR = 1 << 6,
};

/**
 * struct petal_router_options - options of petal_router_open(); zero means the default
 * @size: sizeof(struct petal_router_options)
 * @flags: enum petal_router_flag
 * @node: this router's name: up to 63 letters, digits, '.', '_' and '-'. NULL: the host's name.
 * @listen: addresses at which other routers reach this one, with commas between them. The port 0
 *	means any free port. NULL: this router only dials.
 * @peers: the nodes that programs may name, such as "n2=10.0.0.2, n3=db.example:7700"
 * @exports: the channels that other routers may open, such as "orders, prices.*". NULL: none.
 * @key_file: the key that all routers share, as `petal router key` makes it. With several keys, one
 *	on each line, the router dials with the first and accepts all.
 * @key: PETAL_ROUTER_KEY_BYTES bytes instead of @key_file
 * @folder: the folder of the channels, as in struct petal_channel_setup
 * @provider: libfabric's provider, for the carrier RDMA
 * @connections: connections to each peer for channels with large messages. 0: 4.
 * @patience_ms: how long publishers wait for a lossless subscriber whose link is broken, or whose
 *	router is dead. 0: 60 s.
 * @say: gets a sentence about each event that an operator should know. It must not call the router.
 * @context: the first argument of @say
 * @homes: the directory of the homes of schedulers (actors/sched.h). Their actors can then find
 *	ACTOR@PROCESS@NODE, and @exports also names processes. Actors wait for a broken link for
 *	@patience_ms, by default 5 s. A thread must call petal_router_step(). NULL: no actors.
 * @seeds: addresses of routers, through which this one finds all other nodes. Each address of a
 *	host name counts. NULL: the variable PETAL_ROUTER_SEEDS of the environment, if it is set.
 * @neighbours: the overlay: "all", "seeds", or a number from "3" to "100". NULL: "all".
 * @advertise: the address at which others dial this router. NULL: the first one of @listen for
 *	TCP, but the loopback comes last. If that is 0.0.0.0, the router takes the address of its
 *	first connection, and another one when the host loses that address.
 */
struct petal_router_options {
	uint32_t size;
	uint32_t flags;
	const char *node;
	const char *listen;
	const char *peers;
	const char *exports;
	const char *key_file;
	const uint8_t *key;
	const char *folder;
	const char *provider;
	uint32_t connections;
	uint32_t patience_ms;
	void (*say)(void *context, const char *sentence);
	void *context;
	const char *homes;
	const char *seeds;
	const char *neighbours;
	const char *advertise;
};

struct petal_router;

/**
 * petal_router_open() - start a router, which works only inside the calls of its program
 * @ret_router: the router, which the caller must close by petal_router_close()
 *
 * The call waits for no peer. After an error, petal_router_explain() says what is wrong.
 *
 * Return: 0.
 * -EINVAL: an option is not valid.
 * -PETAL_ETAKEN: the folder has a router already.
 * -EADDRNOTAVAIL: the host of @advertise has no address.
 * -ENETDOWN: the RDMA adapter or its address is not up. libfabric lists adapters only once, so a
 * later try needs a new process. New in 0.4.0.
 * Other errors come from the key's file, the folder or a carrier.
 */
int petal_router_open(const struct petal_router_options *options,
		      struct petal_router **ret_router);

/**
 * petal_router_explain() - describe this thread's last error of a call in this header
 *
 * Return: a sentence without a full stop, valid until this thread's next such error.
 */
const char *petal_router_explain(void);

/**
 * petal_router_address() - an address at which the router listens, with the port that it has got
 * @index: the place of the address in the option @listen, from 0
 *
 * Return: a text that is valid until the router is closed; NULL: @index is behind the last one.
 */
const char *petal_router_address(const struct petal_router *router,
				 uint32_t index);

/**
 * petal_router_add_peer() - add a node, as the option @peers does
 *
 * Return: 0; -EINVAL: the name or the address is not valid, or the router has this node already;
 * -ENOMEM.
 */
int petal_router_add_peer(struct petal_router *router, const char *node,
			  const char *address);

/**
 * petal_router_set_neighbours() - change the option @neighbours, while all channels go on
 *
 * Return: 0; -EINVAL: the text is not valid.
 */
int petal_router_set_neighbours(struct petal_router *router,
				const char *neighbours);

/**
 * petal_router_set_exports() - change the option @exports of a running router
 *
 * Other hosts lose the channels and processes that are no longer exported. Their messages wait,
 * and arrive if the channel is exported again. New in 0.4.0.
 *
 * Return: 0; -EINVAL: the list is not valid; -ENOMEM. An error changes nothing.
 */
int petal_router_set_exports(struct petal_router *router, const char *exports);

/**
 * petal_router_set_keys() - read the keys of a running router from a file
 * @key_file: as in struct petal_router_options
 *
 * Connections whose key is no longer in the file end, and are dialled again. New in 0.4.0.
 *
 * Return: 0, or an error from the file, after which the router keeps its keys.
 */
int petal_router_set_keys(struct petal_router *router, const char *key_file);

/**
 * petal_router_open_channel() - open a channel whose calls do the router's work
 * @name: NAME@NODE, NAME@*, or a name of this host, in any role
 * @setup: as for petal_channel_open_with(); the folder is always that of the router
 *
 * A message or an answer leaves in the call that sends it, as far as the link has space. The kernel
 * may hold the end of a dense burst for one round trip, and then sends it without a further call. A
 * request of petal_channel_ask() leaves at the next wait. While four requests of one caller wait
 * for a server, its answers leave together, at its first call after a millisecond. Nothing else
 * moves while the program makes no call, so a sender calls petal_channel_flush() before it ends.
 * The program must use petal_router_fd() instead of petal_channel_fd().
 *
 * Return: as petal_channel_open_with().
 */
int petal_router_open_channel(struct petal_router *router, const char *name,
			      enum petal_channel_role role,
			      const struct petal_channel_setup *setup,
			      struct petal_channel **ret_channel);

/**
 * petal_router_step() - wait for work, and do it
 * @timeout_ns: how long to wait at most; 0: do not wait. The call may return earlier.
 *
 * Return: 0; -EINTR: petal_router_interrupt() was called; -EIDRM: somebody has removed the router's
 * files from its folder; -PETAL_ETAKEN: an older router of the network has this one's name; or an
 * error of epoll_wait(2).
 */
int petal_router_step(struct petal_router *router, uint64_t timeout_ns);

/**
 * petal_router_fd() - a descriptor for epoll, poll and select
 *
 * When the descriptor is readable, the program calls petal_router_step() with a timeout of 0. Then
 * it repeats petal_channel_next() with a timeout of 0 for each channel of
 * petal_router_open_channel(), until the result is -ETIMEDOUT.
 *
 * Return: the descriptor, which petal_router_close() closes.
 */
int petal_router_fd(struct petal_router *router);

/** petal_router_interrupt() - end petal_router_step(), from a signal handler or another thread */
void petal_router_interrupt(struct petal_router *router);

/**
 * petal_router_close() - stop a router
 * @router: the router; NULL: the call does nothing
 *
 * Messages that have not left wait in their channels for the next router. The channels of
 * petal_router_open_channel() stay open.
 */
void petal_router_close(struct petal_router *router);

#ifdef __cplusplus
}
#endif

#endif
