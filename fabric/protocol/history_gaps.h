/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_HISTORY_GAPS_H
#define PETAL_FABRIC_PROTOCOL_HISTORY_GAPS_H

struct petal_primary;

/**
 * petal_history_expect_stubs() - count the messages that stubs stand for, once in this epoch
 *
 * A primary may have died between a stub and its note (history.h). The ring's warning precedes each
 * stub, so the caller only needs this while the ring has one. The count reads each pack's head.
 */
__attribute__((visibility("hidden"))) void
petal_history_expect_stubs(struct petal_primary *primary);

#endif
