/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_INTAKE_H
#define PETAL_FABRIC_REPLICA_EPOCH_INTAKE_H

#include "fabric/replica/core/state.h"

/**
 * DOC: intake - accept all held records before a planned end of an epoch
 *
 * A producer is told "held" before the primary has accepted its record (fabric/ring/held.c). The
 * next epoch gets only accepted records. So the primary closes its intake first:
 *
 *    producer                             primary
 *    publishes its record                 sets is_paused in the ring's marks
 *    finds no open claim before it        accepts all records up to the first open claim
 *    finds is_paused unset: held          accepts nothing more
 *
 * Always true: the producer finds the mark, or the primary finds the record ([WAKE] in
 * shm/barrier.h). A producer that finds the mark waits until the primary accepts its record.
 * Checked by tests/system/held.sh.
 */

/* With a ring's name, the key of the registry that reserves this name for a restore. */
#define DAEMON_INTAKE_RESERVED "front/replace/"

/* Whether a restore replaces the ring of this name, so that nobody else may create it. */
bool replica_intake_is_reserved(const struct replica *d, const char *name);

/* Calls petal_primary_step() or petal_primary_lane(), with a log line if the ring halts. */
int replica_intake_run(struct daemon_ring *ring,
		       typeof(petal_primary_step) *step);

/* Accepts all held records, and then no more. A second call does nothing. */
void replica_intake_close(struct daemon_ring *ring);

/* Lets the primary accept records again, unless a restore has reserved the ring's name. */
void replica_intake_open(struct daemon_ring *ring);

/*
 * Closes the intake of an open primary if a restore has reserved the ring's name, because the
 * restore saves the ring and then deletes it. Call it after each change of the registry, and before
 * a program opens the ring, so that no later epoch accepts a put either. admin/reconfigure.c opens
 * the intake when the name is free again.
 */
void replica_intake_follow(struct daemon_ring *ring);

/* Whether a restore has closed the intake, and a backup would get all accepted records. */
bool replica_intake_is_stopped(const struct daemon_ring *ring);

/*
 * Closes the intake of all rings, because petald ends. The next primary of a ring needs the last
 * records, so the caller steps the node and calls again while the result is true.
 *
 * Return: whether the last records of a ring are still on their way to a backup. The result is
 * false one second after the first call, at the latest.
 */
bool replica_intake_end(struct replica *d);

#endif
