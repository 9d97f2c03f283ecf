/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Histories of durable rings, one after the other.
 *
 *    sim KIND SEED SEEDS STEPS
 *
 * KIND is heirs, world or voters: see the header of that name. Prints a line of
 * JSON. A history that breaks a rule names its seed, step and rule on stderr
 * and ends the program with another exit code; sim KIND SEED 1 STEPS plays that
 * one again. Run by tests/prove/sim.
 */
#include "tests/check.h"

#include <inttypes.h>

#include "tests/sim/heirs.h"
#include "tests/sim/voters.h"
#include "tests/sim/world.h"

struct number {
	const char *name;
	const uint64_t *value;
};

static void print_numbers(const struct number *numbers)
{
	for (; numbers->name != NULL; numbers++)
		printf(", \"%s\": %" PRIu64, numbers->name, *numbers->value);
}

static void play_heirs(uint64_t seed, uint64_t end, unsigned steps)
{
	struct heirs_counts c = { 0 };

	for (; seed < end; seed++)
		heirs_run(seed, steps, &c);
	print_numbers((const struct number[]){
		{ "records", &c.records },
		{ "epochs", &c.epochs },
		{ "crashes", &c.crashes },
		{ "outlived", &c.outlived },
		{ "deposed", &c.deposed },
		{ "resolved", &c.resolved },
		{ "colds", &c.colds },
		{ "bounded", &c.bounded },
		{ "spared", &c.spared },
		{ "lost", &c.lost },
		{ "disks", &c.disks },
		{ "renewals", &c.renewals },
		{ "carried", &c.carried },
		{ "lapsed", &c.lapsed },
		{ "late", &c.late },
		{ "slow_disk", &c.held },
		{ "moved_cuts", &c.moved },
		{ "begun_in_cut", &c.returns },
		{ "emptied_members", &c.emptied },
		{ "unchecked_members", &c.unchecked },
		{ NULL, NULL },
	});
}

static void play_world(uint64_t seed, uint64_t end, unsigned steps)
{
	for (; seed < end; seed++)
		world_run(seed, steps);
}

static void play_voters(uint64_t seed, uint64_t end, unsigned steps)
{
	struct voters_counts c = { 0 };

	for (; seed < end; seed++)
		voters_run(seed, steps, &c);
	print_numbers((const struct number[]){
		{ "leaders", &c.leaders },
		{ "entries", &c.entries },
		{ "emptied_voters", &c.lost_logs },
		{ "joined_voters", &c.joined },
		{ "voters_begun_in_cut", &c.returns },
		{ NULL, NULL },
	});
}

static const struct kind {
	const char *name;
	void (*play)(uint64_t seed, uint64_t end, unsigned steps);
} kinds[] = {
	{ "heirs", play_heirs },
	{ "world", play_world },
	{ "voters", play_voters },
};

int main(int argc, char **argv)
{
	uint64_t seed, seeds, steps;

	if (argc != 5)
		return 2;
	seed = strtoull(argv[2], NULL, 10);
	seeds = strtoull(argv[3], NULL, 10);
	steps = strtoull(argv[4], NULL, 10);
	for (unsigned i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
		if (strcmp(argv[1], kinds[i].name) != 0)
			continue;
		printf("{\"tried\": %" PRIu64 ", \"failed\": 0", seeds * steps);
		kinds[i].play(seed, seed + seeds, (unsigned)steps);
		puts("}");
		return 0;
	}
	return 2;
}
