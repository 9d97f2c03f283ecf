/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_SERVE_H
#define PETAL_FABRIC_DAEMON_SERVE_SERVE_H

#include "fabric/daemon/state.h"

/* programs.serve and programs.report of fabric/replica/core/world.h */
bool daemon_serve(struct replica *node, struct daemon_client *client,
		  const json_t *request);
json_t *daemon_serve_report(struct replica *node, const json_t *request);

#endif
