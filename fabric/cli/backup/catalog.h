/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_BACKUP_CATALOG_H
#define PETAL_FABRIC_CLI_BACKUP_CATALOG_H

#include "fabric/cli/backup/chain.h"
#include "fabric/client.h"
#include "topology/member.h"

/*
 * Asks a cluster, without waiting, for its rings and its queues of SQS. The result has the settings
 * that a cut lacks:
 *
 *    {"orders": {"ring": "orders", "level": S, "when_out": S, "known_ms": N, "sparse": B},
 *     "sqs:jobs": {"ring": "sqs-jobs-5f0c1e7a", ..., "sqs": the value of fabric/front/sqs/queue.h,
 *                  "sqs_keys": [HEX, ...]}}
 *
 * Only an encrypted queue has "sqs_keys", and only if a node has told them.
 *
 * A node gives a digest of all this except "sqs_keys". If that is unchanged, there is no result.
 * A front filters the list by its own copy of the registry, which may be behind. So a digest counts
 * only when two lists in a row have had it.
 */

struct backup_catalog {
	struct petal_client *client; /* without a ring; the caller steps it */
	struct petal_client_call call;
	char *request;
	json_t *partial;
	json_t *rights; /* of the client key, or NULL; the caller releases them */
	json_t *sqs_keys; /* the last that a node has told, or NULL; likewise */
	bool is_asking, has_rings;
	json_int_t digest,
		new_digest; /* of the last list, and of this one; 0: none */
	bool trusts_digest; /* the caller clears this to get a whole list */
	bool is_same;       /* as the last result; the caller clears it */
	bool leads[PETAL_MEMBER_NODE_MAX + 1]; /* a ring of the list */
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
