/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_HOST_ADDRESSES_H
#define PETAL_FABRIC_DAEMON_HOST_ADDRESSES_H

#include "fabric/daemon/state.h"

/*
 * Fills d->own with the addresses of this node, in numbers. A node cannot listen without them. So
 * the call waits until each name leads to this host, and logs why it waits.
 */
void daemon_own_find(struct daemon *d);

#endif
