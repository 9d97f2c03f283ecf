/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_CHECK_H
#define PETAL_FABRIC_REPLICA_EPOCH_CHECK_H

#include "fabric/replica/core/state.h"

/*
 * Asks the registry for everything that was there when petald started. When the
 * answer has come, daemon.checked is true.
 */
void replica_check_begin(struct replica *d);

/* Begins a check that was put off, unless the registry still waits for its vote. */
void replica_check_resume(struct replica *d);

/* Ends the check, if it has waited until all rings are open. */
void replica_check_step(struct replica *d);

/* Stores the values of ahead.h, and restores lost ones. d->ahead.look_ns says when it is due. */
void replica_check_ahead(struct replica *d);

#endif
