/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_BACKLOG_H
#define PETAL_BENCH_BACKLOG_H

#include "bench/method/trial.h"

/**
 * DOC: backlog - a system with three copies on disk, whose consumers come after its producers
 *
 * fill() puts messages and waits for their confirmations. drain() takes, checks and acknowledges
 * them. Both have up to BACKLOG_WINDOW under way, and return 0 or -errno.
 */

#define BACKLOG_BYTES 1024u
#define BACKLOG_WINDOW 1024u

struct backlog_peer {
	struct trial_system system; /* its names, open() and close() */
	int (*fill)(uint64_t count);
	int (*drain)(uint64_t count);
};

extern struct backlog_peer backlog_nats;
extern struct backlog_peer backlog_rabbit;

#endif
