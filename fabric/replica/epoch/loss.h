/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_EPOCH_LOSS_H
#define PETAL_FABRIC_REPLICA_EPOCH_LOSS_H

#include "fabric/replica/core/state.h"

/**
 * DOC: loss - a ring's warning that acknowledged records may be missing
 *
 * A recovery that may lose records first marks its epoch provisionally, so that the next candidate
 * knows of the risk. When the epoch has its log, the mark is withdrawn, and a real loss is added.
 *
 * Always true: the warning covers every loss that no operator has confirmed. A confirmed warning
 * stays for programs, which may have slept through the loss, but is no longer a fault.
 */

/* Marks the configuration's epoch provisionally: records from @lsn on may be missing. */
void replica_loss_suspect(struct petal_ring_config *config, uint64_t lsn);
/* Takes that mark back, and leaves the warning as it was before. */
void replica_loss_withdraw(struct petal_ring_config *config);
/* Adds a loss of at most @most records from @lsn on. @most may be PETAL_FAILOVER_UNKNOWN. */
void replica_loss_add(struct petal_ring_config *config, uint64_t lsn,
		      uint64_t most);
/* Whether the ring has a warning that an operator has yet to confirm. */
bool replica_loss_is_unconfirmed(const struct petal_ring_config *config);
/* Whether the ring's warning includes these records. */
bool replica_loss_covers(const struct petal_ring_config *config,
			 uint64_t first_lsn, uint64_t last_lsn);
/* Serves the request "ring-confirm-loss". */
void replica_loss_confirm(struct replica *d, struct daemon_client *client,
			  const char *name, const json_t *request);
/* Adds such a loss to an open ring's value in the registry. @done has to answer the client. */
void replica_loss_warn(struct replica *d, struct daemon_client *client,
		       const struct daemon_ring *ring, uint64_t lsn,
		       uint64_t most,
		       void (*done)(struct replica *,
				    const struct daemon_swap *, int));
/* Answers after that change has failed with @status. */
void replica_loss_refuse(struct replica *d, struct daemon_client *client,
			 int status);
/* Answers "ring-recover" for lost packs, which have @what. */
void replica_loss_answer(struct replica *d, struct daemon_client *client,
			 const char *what, bool is_given_up);
/* Whether this node leads the open ring, and no running member has a pack that a queue needs. */
bool replica_loss_lacks_pack(const struct daemon_ring *ring);
/* Serves "ring-recover" for such a ring. The answer may come later. */
void replica_loss_skip_pack(struct replica *d, struct daemon_client *client,
			    struct daemon_ring *ring, bool accept_loss);
/*
 * Refuses "ring-recover" with the name of a lost pack that its queue has not reached, and so cannot
 * skip yet. Returns false, without an answer, if this node leads no such open ring.
 */
bool replica_loss_name_later_pack(struct replica *d,
				  struct daemon_client *client,
				  const struct daemon_ring *ring);

#define DAEMON_LOSS_RANGE_BYTES 88u

struct daemon_gaps_sum;

/* Names the records of a loss in the words of the ring's warning. Returns @text. */
const char *replica_loss_range(const struct daemon_gaps_sum *sum,
			       char text[DAEMON_LOSS_RANGE_BYTES]);

#endif
