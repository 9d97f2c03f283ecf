/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_WITNESS_H
#define PETAL_FABRIC_REPLICA_WITNESS_H

#include "fabric/replica/state.h"

/* Reads the marks, or refuses a directory that is an older copy. Logs a failure. */
int daemon_witness_open(struct replica *d);
/* Writes the mark of this start. Call it when the journal and the registry are open. */
void daemon_witness_begin(struct replica *d);
/* Makes marks, writes the file, and shows new marks to the other nodes. */
void daemon_witness_step(struct replica *d);
/*
 * Compares the marks of a peer with ours, in both directions. False: one of the two directories
 * is an older copy, and the log says so.
 *
 * @own, @seen: the peer's marks, and the newest mark that it has seen of this node
 * @lineages: the peer's, or NULL. A directory with a lineage is judged by that instead (rejoin.h).
 */
bool daemon_witness_compare(struct replica *d, uint32_t peer,
			    const struct daemon_marks_own *own,
			    const struct daemon_marks_seen *seen,
			    const struct daemon_lineages *lineages);
/* Writes the marks that were seen last. Return: whether to call it again. */
bool daemon_witness_close(struct replica *d);

#endif
