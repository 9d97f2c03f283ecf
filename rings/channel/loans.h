/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_LOANS_H
#define PETAL_RINGS_CHANNEL_LOANS_H

#include "rings/channel.h"
#include "rings/channel/reference.h"

/**
 * DOC: loans - the arenas of a channel, for buffers whose references travel by other rings
 *
 * The file is that of a queue without messages. Each process is a sender, for the arena of its
 * seat. It is also one of 128 holders, with two seats of readers, and so two pins in each buffer:
 *
 *    pin h          the holder h uses the buffer       the holder has the seat's write lock
 *    pin 128 + h    it has sent a reference, which     the holder and all its receivers have a
 *                   is not accepted yet                read lock
 *
 * A buffer without pins is free. The ordinary repair of a channel clears the pins of a seat whose
 * lock is free. So a dead holder's own buffers come back within a second. Those that it has sent
 * stay until its receivers have read their rings, and have parted from it.
 *
 * A buffer moves in three steps, and always has a pin:
 *  1. The sender calls channel_loan_depart(), and publishes the reference.
 *  2. The receiver calls channel_loans_accept(), and then releases the reference's record.
 *  3. The sender sees that release, and calls channel_loan_arrive().
 *
 * Trust: as for channels. A reference is checked against the file and against the buffer's entry.
 *
 * Threads: one at a time.
 */

#define CHANNEL_HOLDERS 128u
#define CHANNEL_BUDGETS 6u
#define CHANNEL_BUDGETS_FRESH 2u
#define CHANNEL_BUDGET_BUFFERS 512u /* half of an arena's entries */

/* How much of a budget may be lent. Two buffers always fit. */
struct channel_limit {
	uint32_t buffers;
	uint64_t bytes;
};

/* A buffer, as this process knows it. */
struct channel_loan {
	struct channel_loan_ref ref;
	uint32_t holds;
	uint32_t flights; /* references that are not accepted yet */
	bool is_scarce; /* when this process lent it, more than half of its budget was out */
	uint64_t lender; /* for the caller of channel_loans_lend() to set */
};

struct channel_loans;

/* Return: as petal_channel_open_with(). */
int channel_loans_open(const char *name,
		       const struct petal_channel_setup *setup,
		       struct channel_loans **ret_loans);
/* Checks later options against the open file. Return: as petal_channel_open_with(). */
int channel_loans_agree(struct channel_loans *loans,
			const struct petal_channel_setup *setup);
/* Drops all buffers. Those in flight stay for their receivers. */
void channel_loans_close(struct channel_loans *loans);

/* A random number of the file, never 0. */
uint64_t channel_loans_id(const struct channel_loans *loans);
uint32_t channel_loans_holder(const struct channel_loans *loans);
const struct petal_channel *
channel_loans_channel(const struct channel_loans *loans);

/* Keeps what a holder sends from now on, even after its death. Return: 0; < 0: it is gone. */
int channel_loans_meet(struct channel_loans *loans, uint32_t holder);
/* Undoes one meeting, when no further reference of that holder will be accepted. */
void channel_loans_part(struct channel_loans *loans, uint32_t holder);

/* The bytes that this process should lend at most, by the memory that exists: see budget.c. */
uint64_t channel_loans_budget(struct channel_loans *loans);
/*
 * Allocates and holds a buffer. Return: 0; -ENOBUFS: the budget is used up; -EAGAIN: the arena is
 * full; or an error of petal_channel_send().
 */
int channel_loans_lend(struct channel_loans *loans, uint32_t length,
		       uint32_t budget, struct channel_limit limit,
		       struct channel_loan **ret_loan, void **ret_bytes);
/* Holds a buffer that @holder has sent. Return: 0, -PETAL_ECORRUPT, or an error of mmap(2). */
int channel_loans_accept(struct channel_loans *loans, uint32_t holder,
			 const struct channel_loan_ref *ref,
			 struct channel_loan **ret_loan, void **ret_bytes);
void channel_loan_drop(struct channel_loans *loans, struct channel_loan *loan);
void channel_loan_depart(struct channel_loans *loans,
			 struct channel_loan *loan);
void channel_loan_arrive(struct channel_loans *loans,
			 struct channel_loan *loan);

/*
 * The buffers of a budget that have not come back. For the first CHANNEL_BUDGETS_FRESH, the call
 * looks at all buffers. The others are as of the last such look, or of the last refusal.
 */
uint32_t channel_loans_lent(struct channel_loans *loans, uint32_t budget,
			    uint64_t *ret_bytes);
/* The same for one value of the field "lender", as of the last call that was refused. */
uint32_t channel_loans_lent_by(const struct channel_loans *loans,
			       uint64_t lender, uint64_t *ret_bytes);
/* Frees the buffers of dead holders, and unused memory. Call this twice a second. */
void channel_loans_patrol(struct channel_loans *loans);

#endif
