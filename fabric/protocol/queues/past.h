/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_QUEUES_PAST_H
#define PETAL_FABRIC_PROTOCOL_QUEUES_PAST_H

#include "fabric/log/log.h"
#include "fabric/log/delivery_state.h"
#include "fabric/log/stamps.h"

/**
 * DOC: past - what the kept log says about the messages of older epochs
 *
 * A new primary reads the log from its beginning, and enters each record with
 * messages and each memo (fabric/log/delivery_state.h). Then it ends the tables, and
 * looks messages up by their lsn.
 *
 * The functions do no I/O. Threads: the ring's replicator. If all is zero, the
 * tables are empty.
 */

/* A list that grows. Each entry begins with an lsn. */
struct petal_past_list {
	void *at;
	uint32_t count;
	uint32_t room;
};

struct petal_past {
	struct petal_past_list dates;  /* by when records were accepted */
	struct petal_past_list stamps; /* struct petal_stamps_range */
	struct petal_past_list tries;
	/* For each queue: its lasting leases among the tries, from the entry "next" on. */
	struct {
		uint32_t count, next;
	} leases[PETAL_LOG_QUEUES_MAX];
	struct petal_memo_head last; /* of the last memo */
	uint32_t last_epoch;         /* its epoch; 0: there is no memo */
	uint64_t stamp;              /* of the last record that was entered */
	uint32_t ended_dates;        /* their number at petal_past_end() */
	bool has_stamp;
	bool is_short; /* memory was missing */
};

/** petal_past_stamp() - enter the stamp of a record, and of the following ones */
void petal_past_stamp(struct petal_past *past, uint64_t lsn, uint64_t stamp);

/** petal_past_memo() - enter the clock and the tries of a memo */
void petal_past_memo(struct petal_past *past, const struct petal_memo *memo,
		     uint32_t epoch);

/** petal_past_date() - enter that all messages up to @lsn were accepted by @ns */
void petal_past_date(struct petal_past *past, uint64_t lsn, uint64_t ns);

/**
 * petal_past_origin() - enter the stamp and the date of a copy
 * @origin: NULL: a node before 0.3.0 has made the copy
 * @first_lsn: the first record of the kept log. Later records tell their own stamps
 */
void petal_past_origin(struct petal_past *past, uint64_t lsn,
		       const struct petal_memo_date *origin,
		       uint64_t first_lsn);

/**
 * petal_past_end() - sort the tables, after the whole log was entered
 *
 * Return: 0, or -ENOMEM if something could not be entered.
 */
int petal_past_end(struct petal_past *past);

/**
 * petal_past_accepted() - find by when a record was accepted, on the ring's clock
 *
 * Return: whether a memo says so.
 */
bool petal_past_accepted(const struct petal_past *past, uint64_t lsn,
			 uint64_t *ret_ns);

/** petal_past_learn() - enter the date of a message from a pack, unless a close one is known */
void petal_past_learn(struct petal_past *past, uint64_t lsn, uint64_t ns);

/** petal_past_tries() - find the last entry for a message; NULL: there is none */
const struct petal_memo_tries *petal_past_tries(const struct petal_past *past,
						uint32_t queue, uint64_t lsn,
						uint32_t index);

/** petal_past_pass() - stop counting the leases of a queue's messages before this one */
void petal_past_pass(struct petal_past *past, uint32_t queue, uint64_t lsn,
		     uint32_t index);

/** petal_past_forget_tries() - free the tries, when the queues have them all */
void petal_past_forget_tries(struct petal_past *past);

void petal_past_close(struct petal_past *past);

#endif
