/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_PRIMARY_SHRINK_H
#define PETAL_FABRIC_PROTOCOL_PRIMARY_SHRINK_H

#include <stdint.h>

/**
 * DOC: shrink - prepare a primary's log for a smaller ring
 *
 * A record keeps its position when the ring gets another size. So the kept
 * records must lie close together, and none may cross the end of the smaller
 * memory (petal_recovery_fits()). A single waiting message can prevent both:
 *
 *    [waits][done][done][done][crosses the end][ready]
 *     ^ trim
 *    [ free                                   ][ready][waits][crossed]
 *
 * While a shrink is prepared, the primary carries such messages to the end of
 * the log, even if that wins no room (fabric/protocol/primary/compaction.h). The primary
 * does the same with ids (fabric/protocol/queues/dedup_ids.h).
 *
 * No promise depends on this preparation. Each member checks its own log again
 * when the next epoch begins.
 *
 * The functions do no I/O. Threads: the ring's replicator.
 */

struct petal_primary;

struct petal_shrink {
	uint64_t bytes;      /* the smaller size; 0: no shrink is prepared */
	uint64_t walked_pos; /* the records before it were looked at */
	uint64_t misfit_pos; /* the end of the last record that does not fit */
};

enum petal_shrink_outcome {
	PETAL_SHRINK_FITS,
	PETAL_SHRINK_NOT_YET,  /* the next steps of the primary make room */
	PETAL_SHRINK_TOO_MANY, /* messages need over a quarter of the size */
	PETAL_SHRINK_TOO_LONG, /* a message is too long for the size */
};

/**
 * petal_shrink_look() - prepare a shrink, and say whether the log fits now
 * @bytes: the smaller size, a power of two
 *
 * After PETAL_SHRINK_NOT_YET, step the primary and look again. The preparation
 * goes on until petal_shrink_end(), or until the messages are too many or too
 * long.
 */
enum petal_shrink_outcome petal_shrink_look(struct petal_primary *primary,
					    uint64_t bytes);

/**
 * petal_shrink_least() - the smallest size that can take each message of the histories again
 *
 * A new group needs that for its copies. It could not count on a smaller ring to grow, because any
 * member may lack the memory by then.
 */
uint64_t petal_shrink_least(const struct petal_primary *primary);

void petal_shrink_end(struct petal_primary *primary);

#endif
