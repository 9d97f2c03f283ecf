/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_BUFFER_H
#define PETAL_ACTORS_SCHED_BUFFER_H

#include <string.h>

#include "actors/loan.h"
#include "actors/sched/private.h"
#include "rings/channel/loans.h"

/**
 * DOC: buffer - the memory of messages that do not lie in their letters
 *
 *    letter, with PETAL_LETTER_LOAN --+
 *    letter, with PETAL_LETTER_LOAN --+--> struct sched_buffer --> the bytes
 *    handle (also such a letter) -----+    counts these users
 *
 * Each of these letters has a struct sched_share instead of a message, and drop_letter() counts it
 * off. So no path on which a letter can end loses a buffer. A struct sched_buffer lies in a letter,
 * too.
 *
 * Threads: the lock of struct sched_loans comes after the locks of a gate.
 *
 * Ordering:
 *    [USERS]  a user counts itself off (release) -> the last one does (acquire): all reads of the
 *             bytes come before their reuse
 */

#pragma GCC visibility push(hidden)

enum buffer_kind : uint8_t {
	BUFFER_SHARED, /* in an arena of the directory */
	BUFFER_PRIVATE, /* on the heap: in a simulation, or a copy that no arena takes */
	BUFFER_INPUT, /* a message of a channel: see input.c */
	BUFFER_LETTER, /* a short copy, in the scheduler's memory and outside the budgets */
};

enum buffer_budget : uint8_t {
	BUDGET_LENT,
	BUDGET_RECEIVED,
	BUDGET_RESERVE, /* from here on: loans beyond BUDGET_LENT, see allowance.c */
	BUDGET_STAGES,
	BUDGET_SOURCES,
	BUDGET_RESCUES,
	BUDGETS,
};

static_assert(BUDGETS == CHANNEL_BUDGETS &&
		      BUDGET_RESERVE == CHANNEL_BUDGETS_FRESH,
	      "the arena counts each budget");

struct sched_usage {
	uint32_t count;
	uint64_t bytes;
};

#define STALL_NS PETAL_MS(400) /* without a buffer that comes back */
#define ANCESTORS_MAX 6u
#define FLOW_NODES 64u

struct sched_buffer {
	uint8_t *bytes;
	struct petal_u32 users;
	struct petal_u32 fates;    /* enum sched_fate */
	struct petal_u32 is_spent; /* the credit of a long copy: see cycle.c */
	enum buffer_kind kind;
	enum buffer_budget budget; /* only if this process has allocated it */
	bool is_scarce; /* it lies in the upper half of its lender's budget, or beyond */
	struct petal_address lender; /* 0: no actor of this process */
	struct petal_u32 *
		unseen; /* counts it until its first receiver comes to it; or NULL */
	uint32_t ancestors
		[ANCESTORS_MAX]; /* the latest first; 0: none. See cycle.c */
	union {
		struct channel_loan *shared;
		struct sched_heap *heap;
		struct petal_letter *letter;
		struct {
			struct petal_address
				owner; /* gets the buffer's letter back */
			struct sched_item *item;
		} input;
	};
};

static_assert(sizeof(struct sched_buffer) <= 128 - sizeof(struct petal_letter),
	      "see sched.h");

struct sched_share {
	struct sched_buffer *buffer;
	uint64_t length;
};

struct sched_loans {
	pthread_mutex_t lock;
	struct channel_loans *store; /* NULL: not open yet */
	char name[48]; /* of its file; "": this process is alone */
	uint64_t budget_bytes;
	bool is_budget_chosen; /* by the program; otherwise it follows the free memory */
	uint64_t spare_bytes; /* that the heap may give before the next look at the free memory */
	struct sched_heap *heaps;
	struct sched_usage on_heap[BUDGETS];
	uint64_t raised_ns; /* when an allowance last grew */
	/* The last buffer that BUDGET_LENT has granted, once it has refused any. */
	uint64_t granted_ns;
	uint32_t granted_length;
	bool has_refused;
	uint64_t shared, copied;
	struct petal_u64 say_ns; /* no stuck keeper is reported before this */
	struct petal_u64
		flows[FLOW_NODES]; /* to which nodes each one has sent loans */
};

static inline struct sched_share share_in(const struct petal_letter *letter)
{
	struct sched_share share;

	memcpy(&share, letter->bytes, sizeof(share));
	return share;
}

/* buffer.c */
/* Call this with the lock. Opens the file with the default options, unless it is open. */
int sched_open_store(struct petal_sched *sched);
/* A buffer without bytes, with one user. NULL: the scheduler's memory is full. */
struct sched_buffer *sched_buffer_new(struct thread *t, enum buffer_kind kind);
/* Frees a buffer that has got no bytes. */
void sched_buffer_free(struct thread *t, struct sched_buffer *buffer);
/* Allocates a buffer with one user. Return: as petal_sched_loan(); -ENOBUFS: one must come back. */
int sched_buffer_open(struct thread *t, uint32_t length,
		      enum buffer_budget budget,
		      struct sched_buffer **ret_buffer);
/* As sched_buffer_open() for a received copy, but on the heap, and beyond the budget. */
int sched_buffer_overdraw(struct thread *t, uint32_t length,
			  struct sched_buffer **ret_buffer);
/* Copies up to PETAL_SCHED_LENGTH_MAX bytes. Return: as sched_buffer_new(). */
struct sched_buffer *sched_buffer_copy(struct thread *t, const void *bytes,
				       uint32_t length);
void sched_buffer_drop(struct thread *t, struct sched_buffer *buffer);
/* Call these with the lock. They count the buffers that have not come back. */
struct sched_usage sched_usage_of_budget(struct sched_loans *loans,
					 enum buffer_budget budget);
struct sched_usage sched_usage_of_lender(const struct sched_loans *loans,
					 struct petal_address lender);
/* Whether received copies have half of their budget. */
bool sched_copies_pile_up(struct petal_sched *sched);
/* The bytes and the length of a letter's message, as a behaviour would get them. */
struct petal_mail sched_message_in(const struct petal_letter *letter);

/* cycle.c */
/* The behaving actor, if any, has got a new buffer. */
void sched_descend(const struct thread *t, struct sched_buffer *buffer);
/* A loan has come from another process. */
void sched_import(const struct thread *t, struct petal_address to,
		  struct petal_letter *letter);
/* Whether the behaving actor's inbox holds up the loans of another process. */
bool sched_is_rationed(const struct thread *t);
/* Whether the actor's loans may lead to loans for another process. */
bool sched_flows_outside(const struct petal_sched *sched,
			 const struct cell *cell);

/* allowance.c */
/*
 * Call this with the lock, when BUDGET_LENT has refused the behaving actor. Return: the budget that
 * it may use instead; BUDGET_LENT: it has to wait.
 */
enum buffer_budget sched_find_allowance(struct thread *t, uint32_t length);
/* Call this with the lock. Whether a stage without buffers would get none of the reserve. */
bool sched_reserve_is_short(struct sched_loans *loans);
/* How long copies must have found BUDGET_RECEIVED full, before one more may exceed it. */
uint64_t sched_copy_wait_ns(struct petal_sched *sched);
/* Whether the behaving actor may get a loan when one of its own buffers comes back. */
bool sched_has_allowance(const struct thread *t);

/* loan.c */
/* As petal_sched_keep(), but the handle belongs to no actor, and needs no budget. */
int sched_keep_answer(struct thread *t, const struct petal_mail *mail,
		      struct petal_loan **ret_loan);
/*
 * Checks a loan for a receiver. An ordinary thread waits here for the other process, for up to a
 * second, and not beyond @deadline_ns.
 */
int sched_share_for(struct petal_sched *sched, struct petal_address to,
		    const struct petal_loan *loan, uint32_t length,
		    uint64_t deadline_ns, struct sched_share *ret_share);

/* gate.c */
/* A hash of an actor that is the same in all processes of the host. 0: it is no actor. */
uint32_t sched_host_id(const struct petal_sched *sched,
		       struct petal_address who);
/* Return: 0; -EINPROGRESS: the other process is being asked; or an error of the send. */
int sched_gate_may_share(struct thread *t, struct petal_address to,
			 const struct sched_share *share);

#pragma GCC visibility pop

#endif
