/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_BACKUP_DIGESTS_H
#define PETAL_FABRIC_CLI_BACKUP_DIGESTS_H

#include "fabric/client.h"
#include "fabric/log/cut_digest.h"

/* Asks a node, without waiting, for the digests of its rings: see fabric/log/cut_digest.h. */
struct backup_digests {
	struct petal_client *client; /* without a ring; the caller steps it */
	uint32_t node;
	struct petal_client_call call;
	char request[96];
	uint64_t asked_ns; /* the result is at least so new */
	enum {
		BACKUP_DIGESTS_NONE, /* the caller sets this when it has used the answer */
		BACKUP_DIGESTS_ASKED,
		BACKUP_DIGESTS_ANSWERED, /* after an error, the list may be empty */
	} state;
	size_t count;
	uint64_t list[3 * PETAL_CUT_DIGEST_PAGE]; /* sorted */
};

void backup_digests_ask(struct backup_digests *digests);

bool backup_digests_have(const struct backup_digests *digests, uint64_t digest);

#endif
