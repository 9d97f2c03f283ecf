/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_RING_PASS_H
#define PETAL_FABRIC_RING_PASS_H

/**
 * DOC: pass - the room that a ring keeps beyond petal_ring_length_max()
 */

/*
 * How much longer a message may become when it is passed on, or given up. A
 * taker must not have a message that does not fit into a record any more.
 */
#define RING_PASS_BYTES 256u

#endif
