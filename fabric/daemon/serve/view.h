/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_VIEW_H
#define PETAL_FABRIC_DAEMON_SERVE_VIEW_H

#include "fabric/daemon/state.h"

/**
 * DOC: view - keeps struct front_view (fabric/front/seed.h) up to date
 *
 * A node that the registry's leader cannot reach misses revocations. So a front accepts client keys
 * only under a lease, which petald renews by a quorum read. It asks the voters for their revision
 * and a digest of their client keys. A voter confirms the front's copy if that has reached its
 * revision, or has its keys. The lease ends 8 s after the question that a majority has confirmed.
 *
 * A read needs no leader and no disk. So clients go on beside a broken link or a hung disk, until a
 * key changes.
 */

void daemon_view_step(struct daemon *d);
/* This node's answer to the question of another one. */
json_t *daemon_view_report(struct daemon *d);
/* @news: see DAEMON_PROXY_OWN. */
void daemon_view_hear(struct daemon *d, const json_t *news);

#endif
