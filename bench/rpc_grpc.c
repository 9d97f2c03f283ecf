/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rpc_grpc - only the rows of gRPC from rpc.c, for scripts that call this name
 */
#include "bench/peers/peers_grpc.h"

int main(int argc, char **argv)
{
	struct petal_contender contenders[PETAL_PEERS_GRPC];
	size_t count = petal_peers_grpc(contenders);

	return petal_contest_main("rpc", contenders, count, argc, argv);
}
