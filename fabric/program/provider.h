/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_PROVIDER_H
#define PETAL_FABRIC_PROGRAM_PROVIDER_H

#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

/**
 * DOC: provider - prepares the process of one of our programs for libfabric
 *
 * Libraries do not use this, because the environment and the limits belong to the program, and MPI
 * or DAOS in the same process would read them. Only ofi_rxm needs these settings.
 */

/**
 * petal_provider_prepare() - set libfabric's variables, and allow as much locked memory as possible
 * @provider: its name; "": the process will use several
 *
 * Call it before the first thread starts. A value that the user has set stays.
 */
static inline void petal_provider_prepare(const char *provider)
{
	struct rlimit limit;

	/*
	 * The wire does not use the registration cache, whose monitor hooks munmap() or starts a
	 * thread. Only these providers may lose the monitor: opx does not start without one.
	 */
	if (strncmp(provider, "verbs", 5) == 0 || strcmp(provider, "efa") == 0)
		setenv("FI_MR_CACHE_MONITOR", "disabled", 0);
	/*
	 * Each endpoint has one peer. ofi_rxm would clear 32 MiB of buffers for it, and size its
	 * queues for hundreds of peers, which soft-RoCE refuses.
	 */
	setenv("FI_OFI_RXM_BUFFER_SIZE", "1024", 0);
	setenv("FI_UNIVERSE_SIZE", "4", 0);
	/*
	 * Without a shared receive queue, verbs;ofi_rxm sends credits when it has connected. If the
	 * connection ends while they are unread, libfabric 1.17 uses freed memory. The wire posts
	 * no receive with ofi_rxm, so that queue can be short.
	 */
	setenv("FI_OFI_RXM_USE_SRX", "1", 0);
	setenv("FI_OFI_RXM_MSG_RX_SIZE", "128", 0);
	if (getrlimit(RLIMIT_MEMLOCK, &limit) == 0) {
		limit.rlim_cur = limit.rlim_max;
		setrlimit(RLIMIT_MEMLOCK, &limit);
	}
}

#endif
