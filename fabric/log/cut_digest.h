/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_CUT_DIGEST_H
#define PETAL_FABRIC_LOG_CUT_DIGEST_H

#include "fabric/log/log.h"
#include "shm/mix.h"

/**
 * DOC: cut_digest - one number for the visible state of a ring
 *
 * Within an epoch, a ring's settings are fixed and its log only grows. So the ring, its epoch and
 * its visible position determine a cut (fabric/client/local/cut.h), and each cut states their
 * digest.
 *
 * In its answer to "digests-of", a node lists the digest of each ring of which it could give a cut
 * at that moment. A mirror that finds the digest of its last cut there needs no further one. If a
 * node is silent, deposed or of an earlier release, nothing is found, and the mirror asks the ring.
 */

/* The most digests in one answer, which has to fit into a message between nodes. */
#define PETAL_CUT_DIGEST_PAGE 480u

/* Returns a number from 1 to INT64_MAX. */
static inline uint64_t petal_cut_digest(const struct petal_log *log,
					uint64_t end_pos)
{
	uint64_t epoch =
		petal_mix(petal_mix(log->geometry.ring) + log->geometry.epoch);

	return petal_mix(epoch + end_pos) >> 1 | 1;
}

#endif
