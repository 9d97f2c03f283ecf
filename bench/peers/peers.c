/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/peers/peers.h"

#include <errno.h>

#include "bench/method/duplex.h"
#include "bench/peers/peers_grpc.h"

/* NULL where the build has left its file out. */
extern struct petal_duplex petal_duplex_iceoryx __attribute__((weak));
extern struct petal_duplex petal_duplex_ofi __attribute__((weak));
extern struct petal_duplex petal_duplex_ucx __attribute__((weak));
extern struct petal_duplex petal_duplex_zmq __attribute__((weak));

struct peer {
	struct petal_duplex *duplex;
	const char *impl;
	const char *package;
};

static int open_absent(struct petal_contender *contender,
		       const struct petal_contest *contest)
{
	(void)contender;
	(void)contest;
	return -ENOPKG;
}

/* It cannot be opened, and its row says what to install. */
static struct petal_contender absent(const struct peer *peer)
{
	return (struct petal_contender){
		.impl = peer->impl,
		.remark = peer->package,
		.peer = true,
		.open = open_absent,
	};
}

size_t petal_peers(struct petal_contender *contenders)
{
	const struct peer peers[] = {
		{ &petal_duplex_unix, "af_unix", "" },
		{ &petal_duplex_tcp, "tcp", "" },
		{ &petal_duplex_pipe, "pipe", "" },
		{ &petal_duplex_mq, "posix-mq", "" },
		{ &petal_duplex_zmq, "zeromq", "libzmq3-dev" },
		{ &petal_duplex_iceoryx, "iceoryx", "libiceoryx-posh-dev" },
		{ &petal_duplex_ucx, "ucx-shm", "libucx-dev" },
		{ &petal_duplex_ofi, "libfabric-shm", "libfabric-dev" },
	};
	size_t count = sizeof(peers) / sizeof(*peers);

	for (size_t i = 0; i < count; i++)
		contenders[i] =
			peers[i].duplex
				? petal_duplex_contender(peers[i].duplex)
				: absent(&peers[i]);
	return count + petal_peers_grpc(contenders + count);
}
