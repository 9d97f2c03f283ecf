/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/remote/way.h"

static int lack(struct rpc_end *end)
{
	return rpc_fail(end, RPC_LACKS,
			"the build has no gRPC (libgrpc++-dev)");
}

const struct rpc_way rpc_grpc = {
	.name = "grpc", .peer = true, .serve = lack, .run = lack
};

const struct rpc_way rpc_grpc_stream = {
	.name = "grpc-stream", .peer = true, .serve = lack, .run = lack
};
