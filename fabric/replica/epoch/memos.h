/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_MEMOS_H
#define PETAL_FABRIC_REPLICA_EPOCH_MEMOS_H

#include "fabric/replica/core/state.h"

/**
 * DOC: memos - the clocks and random numbers for memos and stamps
 *
 * The protocol reads no clock. These functions are entries of its ports, and
 * @self is a struct daemon_ring: see fabric/log/delivery_state.h and stamps.h.
 */

struct petal_memo_day replica_memos_day(void *self);
uint64_t replica_memos_now_ns(void *self);
uint32_t replica_memos_tag(void *self);

#endif
