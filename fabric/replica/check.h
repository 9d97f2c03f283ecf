/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CHECK_H
#define PETAL_FABRIC_REPLICA_CHECK_H

#include "fabric/replica/state.h"

/*
 * Asks the registry for everything that was there when petald started. When the
 * answer has come, daemon.checked is true.
 */
void daemon_check_begin(struct replica *d);

#endif
