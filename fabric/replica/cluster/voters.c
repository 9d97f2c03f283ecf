/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/cluster/voters.h"

#include <limits.h>

#include "fabric/config/votes.h"
#include "shm/invariant.h"
#include "topology/place.h"

/* @up: only these voters count; NULL: all */
static unsigned count_voters(const struct petal_nodes *list, const bool *up)
{
	unsigned count = 0;

	for (unsigned i = 0; i < list->count; i++)
		count += list->at[i].votes &&
			 (up == NULL || up[list->at[i].member.node]);
	return count;
}

/* Whether the domain of the node at place @i may have @votes. */
static bool may_have(const struct petal_nodes *list, unsigned i, unsigned votes)
{
	return votes == 1 || 2 * votes < count_voters(list, NULL) ||
	       votes <= petal_votes_in_domain(list->at, list->count, i) ||
	       petal_votes_domains(list->at, list->count) < PETAL_PLACE_MEMBERS;
}

uint32_t replica_voters_replace(struct petal_nodes *list, uint32_t lost,
				const bool up[PETAL_MEMBER_NODE_MAX + 1],
				const bool fit[PETAL_MEMBER_NODE_MAX + 1])
{
	const struct petal_config_node *voter = petal_nodes_find(list, lost);
	unsigned best = 0, least = UINT_MAX;
	struct petal_nodes next = *list;

	/* The new voter may still lack keys, so the others must be a majority without it. */
	if (voter == NULL || !voter->votes || up[lost] ||
	    !petal_nodes_have_majority(list, up))
		return 0;
	next.at[voter - list->at].votes = false;
	for (unsigned i = 0; i < list->count; i++) {
		uint32_t node = list->at[i].member.node;
		unsigned votes =
			petal_votes_in_domain(next.at, next.count, i) + 1;

		if (list->at[i].votes || list->at[i].is_client || !up[node] ||
		    !fit[node])
			continue;
		if (votes < least && may_have(list, i, votes)) {
			least = votes;
			best = i;
		}
	}
	if (least == UINT_MAX)
		return 0;
	next.at[best].votes = true;
	PETAL_INVARIANT("voters.one_more_is_up",
			count_voters(&next, NULL) == count_voters(list, NULL) &&
				count_voters(&next, up) ==
					count_voters(list, up) + 1);
	next.generation++;
	*list = next;
	return list->at[best].member.node;
}
