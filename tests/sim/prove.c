/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Histories, one after the other.
 *
 *    prove-sim KIND SEED SEEDS STEPS
 *
 * KIND is cluster (history.h), balance, world or voters, each with its header. Prints a line of
 * JSON. The first history that breaks a rule names its seed, step and rule on stderr, and ends the
 * program with a failure. prove-sim KIND SEED 1 STEPS plays that one again. Run by tests/prove/sim.
 */
#include "tests/check.h"

#include <inttypes.h>

#include "tests/sim/balance.h"
#include "tests/sim/history.h"
#include "tests/sim/voters.h"
#include "tests/sim/world.h"

static void print_number(const char *name, uint64_t value)
{
	printf(", \"%s\": %" PRIu64, name, value);
}

static void play_cluster(uint64_t seed, uint64_t end, unsigned steps)
{
	struct history_counts c = { 0 };

	for (; seed < end; seed++)
		history_run(seed, steps, &c);
	print_number("tried", c.steps);
	print_number("messages", c.messages);
	print_number("epochs", c.epochs);
	for (unsigned i = 0; history_marks[i].name != NULL; i++)
		print_number(history_marks[i].name, c.marks[i]);
}

static void play_shelves(uint64_t seed, uint64_t end, unsigned steps)
{
	play_cluster(HISTORY_SPILLS + seed, HISTORY_SPILLS + end, steps);
}

static void play_keeps(uint64_t seed, uint64_t end, unsigned steps)
{
	play_cluster(HISTORY_KEEPS + seed, HISTORY_KEEPS + end, steps);
}

static void play_zones(uint64_t seed, uint64_t end, unsigned steps)
{
	play_cluster(HISTORY_ZONES + seed, HISTORY_ZONES + end, steps);
}

/* These histories last for a fixed time. */
static void play_slow(uint64_t seed, uint64_t end, unsigned steps)
{
	struct history_counts c = { 0 };

	(void)steps;
	for (; seed < end; seed++)
		history_run_slow(seed, &c);
	print_number("tried", c.steps);
	print_number("messages", c.messages);
	print_number("epochs", c.epochs);
}

static void play_balance(uint64_t seed, uint64_t end, unsigned steps)
{
	struct balance_counts c = { 0 };

	for (; seed < end; seed++)
		balance_run(seed, steps, &c);
	print_number("tried", c.steps);
	print_number("balanced", c.moves);
	print_number("repeated_bursts", c.bursts);
	print_number("outages_in_moves", c.outages);
}

static void play_world(uint64_t seed, uint64_t end, unsigned steps)
{
	print_number("tried", (end - seed) * steps);
	for (; seed < end; seed++)
		world_run(seed, steps);
}

static void play_voters(uint64_t seed, uint64_t end, unsigned steps)
{
	struct voters_counts c = { 0 };

	print_number("tried", (end - seed) * steps);
	for (; seed < end; seed++)
		voters_run(seed, steps, &c);
	print_number("leaders", c.leaders);
	print_number("entries", c.entries);
	print_number("emptied_voters", c.lost_logs);
	print_number("joined_voters", c.joined);
	print_number("voters_begun_in_cut", c.returns);
}

static const struct kind {
	const char *name;
	void (*play)(uint64_t seed, uint64_t end, unsigned steps);
} kinds[] = {
	{ "cluster", play_cluster }, { "shelves", play_shelves },
	{ "keeps", play_keeps },     { "world", play_world },
	{ "voters", play_voters },   { "zones", play_zones },
	{ "slow", play_slow },       { "balance", play_balance },
};

int main(int argc, char **argv)
{
	for (unsigned i = 0; argc == 5 && i < sizeof(kinds) / sizeof(kinds[0]);
	     i++) {
		uint64_t seed = strtoull(argv[2], NULL, 10);

		if (strcmp(argv[1], kinds[i].name) != 0)
			continue;
		printf("{\"failed\": 0");
		kinds[i].play(seed, seed + strtoull(argv[3], NULL, 10),
			      (unsigned)strtoul(argv[4], NULL, 10));
		puts("}");
		return 0;
	}
	fputs("Usage: prove-sim cluster|shelves|keeps|zones|balance|slow|world|voters "
	      "SEED SEEDS STEPS\n",
	      stderr);
	return 2;
}
