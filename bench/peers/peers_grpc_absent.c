/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>

#include "bench/peers/peers_grpc.h"

static int lack(struct petal_contender *contender,
		const struct petal_contest *contest)
{
	(void)contender;
	(void)contest;
	return -ENOPKG;
}

size_t petal_peers_grpc(struct petal_contender *contenders)
{
	static const char *const names[] = { PETAL_PEERS_GRPC_NAMES };

	for (unsigned i = 0; i < PETAL_PEERS_GRPC; i++)
		contenders[i] = (struct petal_contender){
			.impl = names[i],
			.remark = "libgrpc++-dev",
			.peer = true,
			.open = lack,
		};
	return PETAL_PEERS_GRPC;
}
