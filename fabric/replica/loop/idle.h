/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_LOOP_IDLE_H
#define PETAL_FABRIC_REPLICA_LOOP_IDLE_H

#include "fabric/replica/core/state.h"

/**
 * DOC: idle - decides which rings need no steps
 *
 * A ring sleeps (awake.h) as soon as it only waits, and its last step found nothing to do. It may
 * have waiting messages, and programs may have it open.
 *
 * Always true: a step of a sleeping ring would move nothing. Whatever it waits for wakes it:
 *
 *    a program           rings the bell, which is armed
 *    the journal         reports the end of the batch, or of one that makes way for it
 *    a timer             is the sleeper's deadline: a lease, a delay, a lingering batch
 *    another member      changes a watched word, or sends WAKE after an agreement (doze.h)
 *
 * A primary watches its backups' lines only while they owe it an acknowledgement, so most sleeping
 * primaries cost a round nothing. Any other line only reports the state of a disk, which the
 * primary reads within DAEMON_DOZE_NS. A backup watches two words until the agreement.
 *
 * A take rings no bell, and changes only which messages without a slot come next. So a ring with
 * such messages gets a step for each heartbeat until it rests. A resting primary gets one each
 * second while programs have it open.
 *
 * A ring stays awake while it changes, or waits for something that does not name it, such as space
 * in the wire, in the journal's file or in its own memory. The simulator steps sleeping rings, and
 * fails if that has an effect.
 */

/* Lets rings sleep that only wait. Call it when no task has work left in a round (upkeep.h). */
void replica_idle_step(struct replica *d);

#endif
