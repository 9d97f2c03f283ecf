/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_STORAGE_STOP_TIMEOUT_H
#define PETAL_FABRIC_DAEMON_STORAGE_STOP_TIMEOUT_H

#include "fabric/daemon/state.h"

/**
 * DOC: stop_timeout - waits for the disk at the end, but not for ever
 *
 * On a hung disk, any call may block the loop's thread. So a second thread watches the stop
 * (fabric/replica/loop/stop.h). It writes the log lines about waiting, and ends the process if the
 * limit is reached. For the next petald and for the other nodes, that is the same as a kill.
 */

/* Starts the second thread. Call it before the first step of the stop. */
void daemon_stop_begin(struct daemon *d);

/* Waits until the disk has all records and the note, or the node gives up. */
void daemon_stop_await(struct daemon *d);

/* Ends the second thread. Call it after the last access to the disk. */
void daemon_stop_end(void);

#endif
