/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_STAGE_H
#define PETAL_FABRIC_DAEMON_SERVE_STAGE_H

#include "fabric/daemon/state.h"

/*
 * The memory into which `petal restore` writes a log, for fabric/replica/admin/import.h. A node has
 * one such stage. It belongs to one connection, and ends with it.
 */

/* "restore-open": answers with the descriptor of new memory. */
void daemon_stage_open(struct daemon *d, struct daemon_client *client,
		       const json_t *request);

/* "restore-step". @ring may be NULL. */
void daemon_stage_step(struct daemon *d, struct daemon_client *client,
		       struct daemon_ring *ring, const json_t *request);

/* "restore-pack": stores the pack that lies behind the log. @ring may be NULL. */
void daemon_stage_pack(struct daemon *d, struct daemon_client *client,
		       const struct daemon_ring *ring, const json_t *request);

/* Frees the stage if it belongs to @client. */
void daemon_stage_close(struct daemon *d, const struct daemon_client *client);

#endif
