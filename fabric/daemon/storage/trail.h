/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_STORAGE_TRAIL_H
#define PETAL_FABRIC_DAEMON_STORAGE_TRAIL_H

#include "fabric/daemon/state.h"

/* Connects to the keeper of this directory, or makes one. */
int daemon_trail_connect(struct daemon *d, const uint8_t cluster[16]);
/*
 * The trail to the journal's newest batches, for the call that opens the
 * journal; NULL: there is no keeper.
 */
struct petal_journal_trail *daemon_trail_open(struct daemon *d);

/* Gives the trail to the keeper. Call it after replica_resume(). */
void daemon_trail_put(struct daemon *d);

#endif
