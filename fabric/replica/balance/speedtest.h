/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_BALANCE_SPEEDTEST_H
#define PETAL_FABRIC_REPLICA_BALANCE_SPEEDTEST_H

#include "fabric/replica/core/state.h"

/**
 * DOC: speedtest - whether a backup would be a faster primary
 *
 * A primary whose records are late cannot tell its own link or CPU from a slow network, or from an
 * overload of all hosts. So before it hands a ring over, the heir has to show that it is faster:
 *
 *    primary --ASK: bytes--> heir --PIECE--> the other backup
 *            <---PASSED-----      <--GOT----
 *
 * For one second, the heir sends four times as many bytes in each sample (lag.h) as the primary
 * got to all its backups. It fails as soon as a sample is late, or finds bytes unconfirmed. A
 * failure gets no answer. Few pieces are in flight at first, so a narrow link loses little time.
 *
 * Rejected: comparing round trips, because an idle narrow link answers as fast as a wide one. And a
 * handover on trial, because it would move each ring that runs at the limit of its network.
 */

/* Whether @heir has passed a test of this node in the last few seconds. */
static inline bool replica_speedtest_has_passed(const struct replica *d,
						uint32_t heir)
{
	const struct daemon_slow *slow = &d->peers[heir].slow;

	return slow->has_passed && d->now_ns < slow->test_ns;
}

/* Whether this node is sending pieces, and so needs samples. */
static inline bool replica_speedtest_is_running(const struct replica *d)
{
	return d->pacing.test.asker != 0;
}

/*
 * Asks @heir to beat this node's @pace towards @partner, unless it was asked in the last ten
 * seconds. Return: whether it has been asked now.
 */
bool replica_speedtest_ask(struct replica *d, uint32_t heir, uint32_t partner,
			   struct daemon_lag_pace pace);

/* Call it at each sample. */
void replica_speedtest_step(struct replica *d, bool is_late);

/* Takes the message SPEEDTEST. Return: whether it is valid. */
bool replica_speedtest_heard(struct replica *d, uint32_t peer,
			     const void *bytes, uint32_t length);

#endif
