/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_PROOFS_GATE_MARKER_H
#define PETAL_TESTS_PROOFS_GATE_MARKER_H

/*
 * A message that contains this text stops the primary of that epoch. The place is one of:
 *
 *    accepted    the primary has accepted the record, and has not copied it yet
 *    copied      it has copied the record, and has not looked at a gate yet
 *    held        it has seen that the record has landed behind an open gate, and has not raised
 *                the level yet
 */
#define MARKER_FORMAT "stop epoch %u when %s."

#endif
