/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/registry/join.h"

#include "fabric/registry/recovery.h"

/*
 * Whether a voter has no more than the first entry, which all members begin
 * with.
 */
static bool has_nothing(const struct registry_report *report)
{
	return report->standing == REGISTRY_EMPTY ||
	       (report->standing == REGISTRY_VOTER &&
		report->term % REGISTRY_ERA_TERMS <= 1 &&
		report->last_index <= 1);
}

enum registry_verdict
registry_join_decide(unsigned voters, const struct registry_report *reports,
		     uint64_t *ret_floor)
{
	unsigned heard = 0, whole = 0, have_more = 0;
	uint64_t term = 0;

	for (unsigned i = 0; i + 1 < voters; i++) {
		const struct registry_report *report = &reports[i];

		heard += report->standing != REGISTRY_SILENT;
		whole += report->standing == REGISTRY_VOTER;
		have_more += report->standing != REGISTRY_SILENT &&
			     !has_nothing(report);
		if (report->term > term)
			term = report->term;
	}
	if (voters == 2 && whole == 1)
		return REGISTRY_BEGIN;
	if (have_more == 0)
		return heard >= registry_join_needed(voters) ? REGISTRY_BEGIN
							     : REGISTRY_WAIT;
	/*
	 * A voter that has lost its log cannot say what was in it. So enough
	 * voters with their logs have to answer. They must also be a majority,
	 * because they have to elect the next leader without us.
	 */
	if (whole < registry_join_needed(voters) || whole < voters / 2 + 1)
		return REGISTRY_WAIT;
	*ret_floor = term + REGISTRY_JOIN_MARGIN;
	return REGISTRY_JOIN;
}

bool registry_join_is_blind(unsigned voters,
			    const struct registry_report *reports)
{
	return voters == 2 && !has_nothing(&reports[0]);
}

enum registry_verdict registry_join_aside(unsigned voters,
					  const struct registry_report *reports,
					  uint64_t *ret_floor)
{
	unsigned majority = voters / 2 + 1, empty = 0, whole = 0;
	uint64_t term = 0;

	for (unsigned i = 0; i < voters; i++) {
		empty += has_nothing(&reports[i]);
		whole += reports[i].standing == REGISTRY_VOTER;
		if (reports[i].term > term)
			term = reports[i].term;
	}
	if (empty >= majority)
		return REGISTRY_BEGIN;
	if (whole < majority)
		return REGISTRY_WAIT;
	*ret_floor = term + REGISTRY_JOIN_MARGIN;
	return REGISTRY_JOIN;
}

uint64_t registry_join_term(uint64_t floor)
{
	return floor > REGISTRY_JOIN_MARGIN ? floor - REGISTRY_JOIN_MARGIN : 1;
}
