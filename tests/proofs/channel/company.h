/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_PROOFS_CHANNEL_COMPANY_H
#define PETAL_TESTS_PROOFS_CHANNEL_COMPANY_H

#include "tests/proofs/channel/party.h"

/**
 * DOC: company - the parties of the judging process, which use a channel after others have failed
 */

/** company_add() - let a party of this process take part in all that follows */
void company_add(struct party *party);

/** company_join() - open the channel with a new party. Return: as party_open(). */
int company_join(bool is_writer);

/** company_has() - whether a party on that side has the channel open */
bool company_has(bool is_writer);

/**
 * company_drain() - take, answer and finish all that the parties can get without waiting
 * @is_woken: fail if a party gets something of which its descriptor has said nothing
 */
void company_drain(bool is_woken);

/** company_settle() - drain the channel for as long as a death may stay unnoticed */
void company_settle(void);

/**
 * company_flow() - send messages of all sizes, until each ring has been round more than once
 * @must: fail unless all these messages are sent and finished
 */
void company_flow(bool must);

/** company_leave() - close all parties */
void company_leave(void);

/**
 * company_judge() - fail unless the channel is as good as new, now that no other process runs
 *
 * New programs can open the channel. Nothing is lost, and each request has its result. The seats
 * and the buffers of the dead are free. When the last party has closed the channel, no file stays.
 */
void company_judge(struct book_totals *totals);

#endif
