/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_RPC_CHANNEL_H
#define PETAL_BENCH_RPC_CHANNEL_H

#include "bench/method/contest.h"

#define RPC_CHANNELS 3u

/**
 * rpc_channels() - calls through a channel, in each of its ways to wait
 * @folder: for the channels; lives as long as the contenders
 * @contenders: room for RPC_CHANNELS
 *
 * Return: how many.
 */
size_t rpc_channels(const char *folder, struct petal_contender *contenders);

#endif
