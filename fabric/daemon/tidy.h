/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_TIDY_H
#define PETAL_FABRIC_DAEMON_TIDY_H

#include "fabric/daemon/state.h"

/*
 * Writes the journal into a new file, if it is nearly full and a new file would
 * need less.
 *
 * Return: 1: open the journal again; 0: the old file stays; negative: the start
 * has to end.
 */
int daemon_tidy(struct daemon *d, const struct petal_journal_options *options);
/* The same for a new file of @bytes, which is written in any case. */
int daemon_tidy_resize(struct daemon *d,
		       const struct petal_journal_options *options,
		       uint64_t bytes);

#endif
