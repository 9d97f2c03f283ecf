/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_HOST_DEVICE_H
#define PETAL_FABRIC_DAEMON_HOST_DEVICE_H

#include "fabric/daemon/state.h"

/*
 * Maps the device that petald.conf names, if there is one, and gives the node its way. The journal
 * has to be open. A failure is logged.
 */
int daemon_device_open(struct daemon *d);

void daemon_device_close(struct daemon *d);

/* The node's share, for the status; NULL: it has no device. */
json_t *daemon_device_json(const struct daemon *d);

#endif
