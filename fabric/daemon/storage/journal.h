/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_STORAGE_JOURNAL_H
#define PETAL_FABRIC_DAEMON_STORAGE_JOURNAL_H

#include "fabric/daemon/state.h"

/* Opens and reads the journal and the file of promises. Logs a failure. */
int daemon_journal_open(struct daemon *d, const uint8_t cluster[16]);

/* Deletes a damaged journal when no ring can need it any more. */
void daemon_journal_step(struct daemon *d);

/*
 * Whether another petald has this directory. If so, logs which process that is.
 */
bool daemon_journal_is_held(const struct daemon *d);

#endif
