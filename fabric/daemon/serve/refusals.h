/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_REFUSALS_H
#define PETAL_FABRIC_DAEMON_SERVE_REFUSALS_H

#include "fabric/daemon/state.h"

/* Logs refusals that others have counted. */
void daemon_refusals_step(struct daemon *d);

#endif
