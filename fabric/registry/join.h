/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REGISTRY_JOIN_H
#define PETAL_FABRIC_REGISTRY_JOIN_H

#include <stdbool.h>
#include <stdint.h>

#include "fabric/registry/registry.h"

/**
 * DOC: registry_join - decides when a voter without a log may vote
 *
 * An empty directory looks the same in a new cluster and after the loss of a
 * disk. But a voter that lost its log has forgotten how it voted, and which
 * entries it had confirmed. If it voted at once, it could elect a leader that
 * lacks committed entries. So it asks the others first:
 *
 *    all that answer have nothing     --> BEGIN  the cluster is new: begin,
 *                                                with a vote
 *    some have entries                --> JOIN   begin without a vote, until an
 *                                                entry is above the floor
 *    too few have answered            --> WAIT
 *
 * The answers have to include a member of every majority that the lost voter
 * may have belonged to. These are both others of 3 voters, and three others of
 * 5. A JOIN also needs a majority of all voters among them, because they have
 * to elect a leader without us: of 4 all others. If there are two voters, the
 * other one has everything that was ever committed. So our vote can do no harm:
 * BEGIN.
 *
 * The floor is a term above all terms that the others know. The joining voter
 * gets its vote when it has applied an entry of such a term. The leader of that
 * entry was elected without our vote, and after our return. So that leader has
 * everything that was ever committed, and now we have it, too. Before that
 * entry our state may be old, so petald opens no ring by it. To get such an
 * entry, the joining voter shows the floor to the leader, which then steps
 * down.
 *
 * The joining voter stores what the leader sends, and counts for it. But an old
 * leader that was cut off may not know yet that another one has followed,
 * perhaps by the vote that we forgot. We may have confirmed entries to the new
 * leader, so we must not confirm others to the old one. Therefore the log
 * begins with the latest term that the others know, and leaders of earlier
 * terms are refused.
 *
 * The functions do no I/O, and read no clock.
 */

/* A voter's report about itself. */
enum registry_standing {
	REGISTRY_SILENT = 0, /* it has not answered */
	REGISTRY_EMPTY = 1,  /* it has no log, and asks the others, too */
	REGISTRY_VOTER = 2,  /* it has never lost its log */
	REGISTRY_JOINING = 3,
};

struct registry_report {
	uint32_t standing;
	uint32_t generation; /* see generation.h */
	uint64_t term;
	uint64_t last_index;
};

enum registry_verdict {
	REGISTRY_WAIT,
	REGISTRY_BEGIN,
	REGISTRY_JOIN,
};

/*
 * How far the floor is above the known terms. A candidate that reaches none of
 * the others may be some terms ahead. It cannot win so many elections in a row
 * without their notice.
 */
#define REGISTRY_JOIN_MARGIN 64u

/**
 * registry_join_needed() - how many other voters have to answer
 * @voters: the voters of the cluster, including the one that asks
 */
static inline unsigned registry_join_needed(unsigned voters)
{
	unsigned majority = voters / 2 + 1;

	/*
	 * A majority that includes us has majority - 1 others. The answers have
	 * to include one of them.
	 */
	return voters - majority + (voters > 1);
}

/**
 * registry_join_decide() - decide what a voter without a log may do
 * @voters: the voters of the cluster, including the one that asks
 * @reports: the reports of the other voters
 * @ret_floor: the floor; only for a JOIN
 */
enum registry_verdict
registry_join_decide(unsigned voters, const struct registry_report *reports,
		     uint64_t *ret_floor);

/**
 * registry_join_is_blind() - whether a BEGIN leaves a later generation possible
 * @voters: the voters of the cluster, including the one that asks
 * @reports: the reports of the other voters
 *
 * One of two voters begins without a floor, although the other voter has entries. These entries
 * may have ended the generation (generation.h), and the lost directory may have voted in the
 * next one.
 */
bool registry_join_is_blind(unsigned voters,
			    const struct registry_report *reports);

/**
 * registry_join_aside() - decide how a member without a vote begins
 * @voters: the voters of the cluster, none of which asks
 * @reports: the reports of all voters
 * @ret_floor: the floor; only for a JOIN
 *
 * Such a member has forgotten no vote of this generation. But it may get a vote
 * in the next one (generation.h), and may have had it before it lost its log.
 * When it has applied an entry above the floor, there was no next generation
 * before it came.
 */
enum registry_verdict registry_join_aside(unsigned voters,
					  const struct registry_report *reports,
					  uint64_t *ret_floor);

/**
 * registry_join_term() - return the term with which a new log begins
 * @floor: the floor of a JOIN; 0 for a BEGIN
 */
uint64_t registry_join_term(uint64_t floor);

#endif
