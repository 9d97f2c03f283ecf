/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_PRIMARY_AUDIT_H
#define PETAL_FABRIC_PROTOCOL_PRIMARY_AUDIT_H

#include <stdbool.h>

/**
 * DOC: audit - lets the simulator check that a skipped task had nothing to do
 *
 * The primary and the node each have a table of upkeep tasks, and skip those without work. A wrong
 * guard or deadline would only delay something, which few tests notice. So the simulator lets some
 * skipped tasks run after all, and fails if programs or other nodes could see an effect.
 *
 * petald leaves all fields zero.
 */

struct petal_audit {
	void *self;
	/* Whether the task that is about to be skipped has to run. NULL: never. */
	bool (*begin)(void *self);
	/* It has run. @outcome: not 0 if it has more to do, or has failed */
	void (*end)(void *self, const char *task, int outcome);
};

#endif
