/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_BACKUP_PAUSE_H
#define PETAL_FABRIC_CLI_BACKUP_PAUSE_H

#include "fabric/client.h"

/*
 * Pauses the sends of one shard to the others (fabric/client/local/cut.h). The caller steps the
 * client.
 *
 *    NONE --> BEGINNING --> HOLDS --> ENDING --> HAS_HELD
 *                 '---------------------'------> BROKEN
 */

enum backup_pause_state {
	BACKUP_PAUSE_NONE,
	BACKUP_PAUSE_BEGINNING,
	BACKUP_PAUSE_HOLDS,
	BACKUP_PAUSE_ENDING,
	BACKUP_PAUSE_HAS_HELD,
	BACKUP_PAUSE_BROKEN,
};

struct backup_pause {
	enum backup_pause_state state;
	uint64_t until_ns; /* on the primary's clock */
	uint32_t epoch;
	struct petal_client_call call;
};

static inline bool backup_pause_is_asking(const struct backup_pause *pause)
{
	return pause->state == BACKUP_PAUSE_BEGINNING ||
	       pause->state == BACKUP_PAUSE_ENDING;
}

/* Without a @client, the pause is broken. */
void backup_pause_begin(struct backup_pause *pause,
			struct petal_client *client);

/* Does nothing unless the pause holds. */
void backup_pause_end(struct backup_pause *pause, struct petal_client *client);

#endif
