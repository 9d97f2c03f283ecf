/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_MIRRORS_H
#define PETAL_FABRIC_DAEMON_SERVE_MIRRORS_H

#include "fabric/daemon/state.h"

/* Serve mirror-report and mirror-forget of petald(8). */
void daemon_mirrors_report(struct daemon *d, struct daemon_client *client,
			   const json_t *request);
void daemon_mirrors_forget(struct daemon *d, struct daemon_client *client,
			   const json_t *request);

/* Adds "mirrors" to a status, if the cluster has any. */
void daemon_mirrors_add_json(const struct daemon *d, json_t *status);

/* A positive number that changes with all that a backup lists: see fabric/cli/backup/catalog.h. */
json_int_t daemon_mirrors_list_digest(const struct daemon *d);

/* The answer to "digests-of": see fabric/log/cut_digest.h. */
json_t *daemon_mirrors_digests(struct daemon *d, const json_t *request);

#endif
