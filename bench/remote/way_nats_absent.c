/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/remote/way.h"

static int lack(struct rpc_end *end)
{
	return rpc_fail(end, RPC_LACKS,
			"the build has no libnats (libnats-dev)");
}

const struct rpc_way rpc_nats = {
	.name = "nats", .peer = true, .serve = lack, .run = lack
};
