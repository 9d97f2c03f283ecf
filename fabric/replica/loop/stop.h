/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_LOOP_STOP_H
#define PETAL_FABRIC_REPLICA_LOOP_STOP_H

#include "fabric/replica/core/state.h"

/**
 * DOC: stop - petald writes all records before it ends, or says what is missing
 *
 *    the disk                            petald
 *    makes progress                      waits, logs that it waits, and asks systemd for more time
 *    has failed, or the journal is full  names the rings that the disk lacks, and ends with 1
 *    makes no progress for 10 s          the same
 *
 * Limit: a log from the keeper is not written before its ring's next epoch is open at this node.
 * Until then a stop leaves that log with the keeper, and does not name it.
 *
 * The waiting is the owner's: see fabric/daemon/storage/stop_timeout.h.
 */

#define DAEMON_STOP_LACKS_BYTES 900u

/* See replica_flush(). Call it after the last acknowledgement. */
bool replica_stop_flush(struct replica *d);

/* Writes "the last 5 KiB of ring 'a', 1 KiB of ring 'b'"; "": the disk lacks nothing. */
void replica_stop_describe(struct replica *d,
			   char text[DAEMON_STOP_LACKS_BYTES]);

/* Logs that the disk lacks these records. It reads only the configuration of @d. */
void replica_stop_say_lacks(const struct replica *d, const char *lacks,
			    const char *why);

#endif
