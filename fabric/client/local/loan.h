/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_LOCAL_LOAN_H
#define PETAL_FABRIC_CLIENT_LOCAL_LOAN_H

#include "fabric/client/local/backend.h"

/**
 * DOC: loan - a message that the program writes into its record
 *
 * A loan is the claim of a record with one put, or else memory from the heap. Backends see an
 * ordinary forward in both cases. When the claim cannot serve, the bytes move to the heap, and the
 * forward goes on from there:
 *
 *                start                  opening_forward()
 *    open ------------------> filled ---------------------> published
 *                               | does not match the claim      | the opening closes
 *                               +--------------> heap <---------+
 *
 * Always true: the opening of an open loan is not closed, because petald would give the claimed
 * memory to other producers while the program writes there.
 *
 * The program writes through a mapping of the ring that only the open loan uses. So private memory
 * can replace that mapping at any time, without harm to the client's other records.
 *
 * Rejected: waiting for room. A loan would then be a call with its own deadline, order and
 * failover, to save a copy while the producer has to wait anyway.
 */

struct client_loan;

/* Returns 1 if the call puts the open loan; 0 if it may run beside it; or -EBUSY. */
int client_loan_check(struct petal_client *client,
		      const struct client_loan *loan,
		      const struct petal_client_call *call);
/* Gives the open loan to that call. */
void client_loan_start(struct petal_client *client,
		       struct petal_client_call *call);
/* Whether the program may be writing into the ring. */
bool client_loan_is_in_ring(struct petal_client *client);

/* Ends the claim of a checked forward, if it has one. False: the call still needs a record. */
bool opening_put_loan(struct opening *opening, struct petal_client_call *call);
/* Moves all loans out of a ring that is about to be unmapped. */
void opening_close_loans(struct opening *opening);

#endif
