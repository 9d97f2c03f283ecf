/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_BACKUP_H
#define PETAL_FABRIC_FRONT_BACKUP_H

#include "fabric/front/store.h"

/*
 * The right "backup" covers whole rings. A pattern for a queue of SQS covers that queue's
 * ring, whose name only the store knows.
 */

bool front_backup_has_right(const json_t *rights);

bool front_backup_allows(const struct front_store *store, const json_t *rights,
			 const char *ring);

/* Whether a request is one of the two by which a backup lists the rings and the queues of SQS. */
bool front_backup_is_list(const json_t *request);

/* Whether a mirror reports its lag by this request, or learns which rings are unchanged. */
bool front_backup_is_of_mirror(const json_t *request);

/*
 * Keeps only what the key may back up, and adds its patterns as "backup". Returns false if @request
 * is no such list.
 */
bool front_backup_filter(const struct front_store *store, const json_t *rights,
			 const char *request, json_t *answer);

#endif
