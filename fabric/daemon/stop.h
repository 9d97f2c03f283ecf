/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_STOP_H
#define PETAL_FABRIC_DAEMON_STOP_H

#include "fabric/daemon/state.h"

/**
 * DOC: stop - petald writes all records before it ends, or says what is missing
 *
 *    the disk                            petald
 *    makes progress                      waits, logs that it waits, and asks systemd for more time
 *    has failed, or the journal is full  names the rings that the disk lacks, and ends with 1
 *    makes no progress for 10 s          the same
 *
 * On a hung disk, any call may block the loop's thread. So a second thread watches the stop. It
 * writes the log lines about waiting, and ends the process if the limit is reached. For the next
 * petald and for the other nodes, that is the same as a kill.
 */

/* Starts the second thread. Call it before the first step of the stop. */
void daemon_stop_begin(struct daemon *d);

/*
 * Writes the memory of all rings to the disk. Call it after the last acknowledgement. Sets
 * d->stop_failed if records are missing. A long wait closes the registry.
 */
void daemon_stop_flush(struct daemon *d);

/* Ends the second thread. Call it after the last access to the disk. */
void daemon_stop_end(void);

#endif
