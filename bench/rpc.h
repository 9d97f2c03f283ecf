/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_RPC_H
#define PETAL_BENCH_RPC_H

#include <stddef.h>

#include "bench/method/options.h"

/**
 * DOC: rpc - the options with which `rpc` hands over to `rpc_hosts`
 */

enum rpc_option {
	RPC_LISTEN,
	RPC_TO,
	RPC_KEY,
	RPC_SIZES,
	RPC_WINDOW,
	RPC_RATE,
	RPC_PROVIDER,
	RPC_CXL,
	RPC_DIR,
	RPC_OPTIONS,
};

static const struct petal_options_extra rpc_options[RPC_OPTIONS + 1] = {
	[RPC_LISTEN] = { "listen", "ADDRESS",
			 "serve --to at HOST[:PORT]; needs PORT (7620) and the next port" },
	[RPC_TO] = { "to", "ADDRESS",
		     "measure between this host and a listener" },
	[RPC_KEY] = { "key", "FILE",
		      "a file of petal router key, for both sides; optional on the loopback" },
	[RPC_SIZES] = { "sizes", "N,N...",
			"bytes each way, 8 to 16777216 (default 64)" },
	[RPC_WINDOW] = { "window", "N",
			 "requests in flight, 1 to 256 (default 1, or 64 with --rate)" },
	[RPC_RATE] = { "rate", "N",
		       "N requests a second, each counted from when it was due" },
	[RPC_PROVIDER] = { "provider", "NAME",
			   "libfabric's provider, such as verbs; adds the RDMA transport" },
	[RPC_CXL] = { "cxl", "DEVICE",
		      "memory that both hosts share; adds the CXL transport; for both sides" },
	[RPC_DIR] = { "dir", "DIR",
		      "the directory of this host's petald, for its levels; needs no --to" },
};

#endif
