/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_REMOTE_WAY_CHANNEL_H
#define PETAL_BENCH_REMOTE_WAY_CHANNEL_H

#include "bench/remote/way.h"
#include "rings/channel.h"

/**
 * DOC: way_channel - the programs at the ends of a channel, which are the same for all carriers
 */

/** An open of a channel, as petal_channel_open_with(). */
typedef int rpc_channel_opener(const char *name, enum petal_channel_role role,
			       const struct petal_channel_setup *setup,
			       struct petal_channel **ret_channel);

int rpc_channel_serve(struct rpc_end *end, rpc_channel_opener *opener);

/** rpc_channel_connect() - @node: "@NODE", or "" for this host */
int rpc_channel_connect(struct rpc_end *end, rpc_channel_opener *opener,
			const char *node);

int rpc_channel_post(struct rpc_end *end, uint64_t sequence);
int rpc_channel_await(struct rpc_end *end, uint64_t deadline_ns,
		      uint64_t *ret_sequence);

#endif
