/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_HOST_PROBE_H
#define PETAL_FABRIC_DAEMON_HOST_PROBE_H

#include "fabric/daemon/state.h"

/*
 * Tests whether the provider does what replication needs. Logs a failure in one
 * sentence.
 */
int daemon_probe(struct daemon *d, const uint8_t cluster[16]);
/* Whether the test has shown that completions may count: see fabric/replica/core/completion.h. */
bool daemon_probe_completes(const struct daemon *d);
/* Notes that the test was passed, so that a restart does not repeat it. */
void daemon_probe_note(const struct daemon *d);

#endif
