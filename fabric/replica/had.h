/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_HAD_H
#define PETAL_FABRIC_REPLICA_HAD_H

#include "fabric/replica/state.h"

/*
 * How far this member's memory of a ring had ever come, by the note of the last
 * petald (end.c). That is true until a log of this petald is whole, because
 * this member acknowledges nothing before.
 *
 * Memory order:
 *    [KILLED]  An entry is complete before it names its ring. If petald is
 *              killed, another process reads the table.
 */

/* NULL: nobody knows. */
const struct daemon_had *daemon_had_find(const struct replica *d,
					 uint64_t ring);
/* The ring is new, so no memory had anything of it. */
void daemon_had_nothing(struct replica *d, uint64_t ring);
/* A log of the ring is whole, or the ring is gone. */
void daemon_had_forget(struct replica *d, uint64_t ring);

#endif
