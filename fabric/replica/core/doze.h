/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_DOZE_H
#define PETAL_FABRIC_REPLICA_CORE_DOZE_H

#include "fabric/replica/core/state.h"

/**
 * DOC: doze - members agree that they need not watch the memory of an idle ring
 *
 * Records and acknowledgements are one-sided writes, of which no event tells. So a member watches
 * its memory in each round of the loop. It may stop that only if the other side has promised a
 * message before its next write:
 *
 *    primary                                   backup
 *    all is acknowledged    ---- REST --->     gives the free pages of a sparse ring back
 *    writes nothing         <--- REST ----     stops watching
 *    stops watching
 *                           <--- WAKE ----     before its next line, such as "my disk hangs"
 *    before its next write  ---- WAKE --->     watches until the next REST
 *
 * Always true: the primary writes nothing between its REST and the answer. So the backup may
 * change its free memory then. The end of the connection ends the agreement.
 *
 * Price: the first record after a rest needs one more message to each backup.
 */

/* A ring has to be quiet for so long before its primary sends REST. */
#define DAEMON_DOZE_NS UINT64_C(250000000)

/* Call it before each write to a member. Return: 0; -EAGAIN: a later step has to try again. */
int replica_doze_end(struct daemon_ring *ring, unsigned member);

/* The primary sends REST to each backup that has not agreed yet. */
void replica_doze_ask(struct daemon_ring *ring);

/* Whether a backup has yet to answer a REST. */
bool replica_doze_is_asked(const struct daemon_ring *ring);

/* A backup answers a REST, if it has got one. */
void replica_doze_answer(struct daemon_ring *ring);

/* Whether no other member can write to this slot without a message. */
bool replica_doze_is_agreed(const struct daemon_ring *ring);

/* A message REST or WAKE. Return: false if it cannot be read. */
bool replica_doze_heard(struct replica *d, uint32_t peer, const void *bytes,
			uint32_t length);

#endif
