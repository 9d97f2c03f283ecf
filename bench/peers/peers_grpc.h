/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_PEERS_PEERS_GRPC_H
#define PETAL_BENCH_PEERS_PEERS_GRPC_H

#include <stddef.h>

#include "bench/method/contest.h"

#ifdef __cplusplus
extern "C" {
#endif

#define PETAL_PEERS_GRPC 4u
#define PETAL_PEERS_GRPC_NAMES \
	"grpc-tcp", "grpc-unix", "grpc-stream-tcp", "grpc-stream-unix"

/**
 * petal_peers_grpc() - unary calls and a stream of gRPC, over TCP and over a unix socket
 * @contenders: room for PETAL_PEERS_GRPC
 *
 * In a build without gRPC, their rows name the package.
 *
 * Return: how many.
 */
size_t petal_peers_grpc(struct petal_contender *contenders);

#ifdef __cplusplus
}
#endif

#endif
