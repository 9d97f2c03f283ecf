/* SPDX-License-Identifier: Apache-2.0 */
/* A small form of `petal sim figures`. Planted faults show that the limits can fail. */
#include "tests/check.h"

#include "topology/overlay/figures.h"
#include "topology/overlay/private.h"

enum { NODES = 500 };

enum { NONE = 255 };

/* Two types of messages get lost. In a third type, the byte @at becomes 0. */
static const struct fault {
	const char *name;
	enum figure_case which;
	uint8_t lost[2], damaged, at;
	uint32_t spares;
	unsigned misses; /* a bit for each figure that must miss its limit */
} faults[] = {
	{ "none", FIGURE_IN_TURN, { NONE, NONE }, .damaged = NONE },
	{ "none", FIGURE_AT_ONCE, { NONE, NONE }, .damaged = NONE },
	{ "none", FIGURE_SITES, { NONE, NONE }, .damaged = NONE },
	{ "no shuffle",
	  FIGURE_IN_TURN,
	  { OVERLAY_SHUFFLE, NONE },
	  NONE,
	  .misses = 1 << FIGURE_REACH_80 | 1 << FIGURE_REACH_95 },
	{ "walks of no hops",
	  FIGURE_IN_TURN,
	  { OVERLAY_SWAP, NONE },
	  OVERLAY_WALK,
	  .at = 2,
	  .misses = 1 << FIGURE_CLUSTERING },
	{ "no UNLINK",
	  FIGURE_IN_TURN,
	  { OVERLAY_UNLINK, NONE },
	  NONE,
	  .misses = 1 << FIGURE_PATH | 1 << FIGURE_CUT_OFF },
	{ "no ASK",
	  FIGURE_IN_TURN,
	  { OVERLAY_ASK, NONE },
	  NONE,
	  .misses = 1 << FIGURE_FLOOD },
	{ "no PRUNE",
	  FIGURE_IN_TURN,
	  { OVERLAY_PRUNE, NONE },
	  NONE,
	  .misses = 1 << FIGURE_PAYLOADS },
	{ "no GRAFT",
	  FIGURE_IN_TURN,
	  { OVERLAY_GRAFT, NONE },
	  NONE,
	  .misses = 1 << FIGURE_REACH_20 },
	{ "ten spares",
	  FIGURE_IN_TURN,
	  { NONE, NONE },
	  NONE,
	  .spares = 10,
	  .misses = 1 << FIGURE_REACH_95 },
	{ "no round trips, no GRAFT",
	  FIGURE_SITES,
	  { OVERLAY_PONG, OVERLAY_GRAFT },
	  NONE,
	  .misses = 1 << FIGURE_COST | 1 << FIGURE_REACH_SITES },
};

static const struct fault *fault;

static bool is_lost(const struct petal_overlay_action *action)
{
	uint8_t *bytes = (uint8_t *)action->bytes;

	if (bytes[0] == fault->damaged)
		bytes[fault->at] = 0;
	return bytes[0] == fault->lost[0] || bytes[0] == fault->lost[1];
}

static void only_planted_faults_miss_a_limit(void **state)
{
	(void)state;
	for (fault = faults;
	     fault < faults + sizeof(faults) / sizeof(faults[0]); fault++) {
		struct figure_run run = { .which = fault->which,
					  .nodes = NODES,
					  .seed = 1,
					  .is_lost = is_lost,
					  .spares = fault->spares };
		unsigned misses = 0;

		assert_ok(figure_run(&run));
		for (enum figure i = 0; i < FIGURES; i++) {
			struct figure_limit limit = figure_limit(i, NODES);

			if ((i >= FIGURE_COST) != (run.which == FIGURE_SITES) ||
			    (run.values[i] >= limit.least &&
			     run.values[i] <= limit.most))
				continue;
			print_message("%s: %s: %g\n", fault->name, limit.title,
				      run.values[i]);
			misses |= 1u << i;
		}
		assert_int_equal(fault->misses != 0 ? misses & fault->misses
						    : misses,
				 fault->misses);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(
		only_planted_faults_miss_a_limit) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
