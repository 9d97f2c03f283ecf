/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/cluster/voters.h"

#include <limits.h>

#include "fabric/config/votes.h"
#include "topology/place.h"

/* Whether the domain of the node at place @i may have @votes. */
static bool may_have(const struct petal_nodes *list, unsigned i, unsigned votes)
{
	unsigned all = 0;

	for (unsigned j = 0; j < list->count; j++)
		all += list->at[j].votes;
	return votes == 1 || 2 * votes < all ||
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
	next.generation++;
	*list = next;
	return list->at[best].member.node;
}
