/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_BACKUP_CATALOG_H
#define PETAL_FABRIC_CLI_BACKUP_CATALOG_H

#include "fabric/cli/backup/chain.h"
#include "fabric/client.h"

/*
 * Asks a cluster, without waiting, for its rings and its queues of SQS. The result has the settings
 * that a cut lacks:
 *
 *    {"orders": {"ring": "orders", "level": S, "when_out": S, "known_ms": N, "sparse": B},
 *     "sqs:jobs": {"ring": "sqs-jobs-5f0c1e7a", ..., "sqs": the value of fabric/front/sqs/queue.h,
 *                  "sqs_keys": [HEX, ...]}}
 *
 * Only an encrypted queue has "sqs_keys", and only if a node has told them.
 */

struct backup_catalog {
	struct petal_client *client; /* without a ring; the caller steps it */
	struct petal_client_call call;
	char *request;
	json_t *partial;
	json_t *rights; /* of the client key, or NULL; the caller releases them */
	json_t *sqs_keys; /* the last that a node has told, or NULL; likewise */
	bool is_asking, has_rings;
	/* After is_asking: the result, which the caller takes; or NULL, an error and why. */
	json_t *result;
	int err;
	char why[BACKUP_WHY_BYTES];
};

void backup_catalog_ask(struct backup_catalog *catalog);

/* Whether the result would have a ring of this name, if the cluster had one. */
bool backup_catalog_covers(const struct backup_catalog *catalog,
			   const char *name);

/* Whether these are the settings of a queue of SQS that may have encrypted messages. */
bool backup_catalog_is_sealed(const json_t *settings);

/* The name of the ring that has the dead letters of a ring with these settings. */
bool backup_catalog_dead(const json_t *settings,
			 char ret_name[BACKUP_NAME_BYTES]);

#endif
