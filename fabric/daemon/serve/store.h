/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_STORE_H
#define PETAL_FABRIC_DAEMON_SERVE_STORE_H

#include "fabric/daemon/state.h"

/* Serves store-list, store-swap and store-sync of petald(8). Returns false for another @op. */
bool daemon_store_serve(struct daemon *d, struct daemon_client *client,
			const char *op, const json_t *request);

/* Tells the front of changes. @has_news: the registry has had events. */
void daemon_store_step(struct daemon *d, bool has_news);
void daemon_store_close(struct daemon *d);

#endif
