/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_HOST_LOCKS_H
#define PETAL_FABRIC_DAEMON_HOST_LOCKS_H

#include "fabric/daemon/state.h"

/* Warns if this process may lock too little memory for its rings. */
void daemon_locks_begin(struct daemon *d);
/*
 * There was no memory for this ring. If the limit for locked memory may be the
 * reason, logs that and returns true.
 */
bool daemon_locks_say(const struct daemon_ring *ring);
/* Whether this process may lock enough memory if its rings grow by @more_bytes. */
bool daemon_locks_allow(const struct daemon *d, uint64_t more_bytes);

#endif
