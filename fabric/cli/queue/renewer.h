/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_QUEUE_RENEWER_H
#define PETAL_FABRIC_CLI_QUEUE_RENEWER_H

#include "fabric/client.h"

/**
 * DOC: renewer - extends the leases of messages while the command waits for its output
 *
 * A write to a pipe or a terminal may block for any time. A thread of the process then uses the
 * client, so the caller must not use it between the two calls.
 *
 * Threads: one thread makes all calls.
 */

/**
 * cli_renewer_begin() - extend these leases from now on
 * @count: up to PETAL_CLIENT_RECEIPTS_MAX
 *
 * If the thread cannot be started, the leases end as usual.
 */
void cli_renewer_begin(struct petal_client *client,
		       const struct petal_client_message *const *messages,
		       unsigned count, uint64_t lease_ns);

/** cli_renewer_end() - give the client back to the caller; a second call does nothing */
void cli_renewer_end(void);

#endif
