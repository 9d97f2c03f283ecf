/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_STORAGE_REWRITE_H
#define PETAL_FABRIC_REPLICA_STORAGE_REWRITE_H

#include "fabric/replica/core/state.h"

/*
 * Writes the journal into a new file, if journal_bytes has changed. Call it right after
 * replica_restore().
 *
 * @options: those of the open journal. Afterwards they and d->config have the size of the file.
 *
 * Return: 1: open the journal again; 0: the old file stays; negative: the start has to end.
 */
int replica_tidy(struct replica *d, struct petal_journal_options *options);

#endif
