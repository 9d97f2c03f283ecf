/* SPDX-License-Identifier: Apache-2.0 */
/* The pages of sparse rings stay within ring_memory (fabric/replica/storage/pages.h). */
#include "tests/sim/private.h"

#include <sys/param.h>

#include "fabric/replica/storage/pages.h"
#include "tests/unit/fabric/scene.h"

#define RING_BYTES (UINT64_C(8) << 20)
#define BUDGET_BYTES (UINT64_C(1) << 20)
/* One step, and what arrives between two looks. */
#define MOST_BYTES (BUDGET_BYTES + 2 * DAEMON_PAGES_STEP_BYTES)
#define MESSAGES 600u /* each second one has 16 KB */
#define PAGE_BYTES 4096u
#define SHORT "producers of sparse rings wait"

static uint32_t tight;
static uint64_t peak_bytes, look_ns;

/* Only one node has a budget: the primary or a backup. */
static void begin_tight(uint64_t stuck_ns)
{
	sim = sim_open(&(struct sim_options){
		.seed = seed, .journal_bytes = 2 * RING_BYTES + (1u << 20) });
	sim_create(sim, 1,
		   &(struct sim_shape){ .is_sparse = true,
					.data_bytes = RING_BYTES,
					.message_bytes = 16000,
					.has_long_ones = true,
					.stuck_ns = stuck_ns });
	tight = sim_member(sim, RING, (unsigned)(seed % 3));
	sim->nodes[tight].d->budget_bytes = BUDGET_BYTES;
	sim_run(sim, PETAL_S(2));
	peak_bytes = look_ns = 0;
}

/* A page that was given back reads as zeros. */
static uint64_t written_bytes(const struct sim *self)
{
	static const uint8_t zeros[PAGE_BYTES];
	const struct daemon_ring *slot =
		sim_slot(&self->nodes[tight], &self->rings[RING]);
	uint64_t bytes = 0;

	for (uint64_t at = 0; at < RING_BYTES; at += PAGE_BYTES) {
		if (memcmp(slot->log.data + at, zeros, PAGE_BYTES) != 0)
			bytes += PAGE_BYTES;
	}
	return bytes;
}

static bool is_answered(const struct sim *self, unsigned ring)
{
	if (sim_now_ns(self) >= look_ns) {
		look_ns = sim_now_ns(self) + PETAL_MS(200);
		peak_bytes = MAX(peak_bytes, written_bytes(self));
	}
	return sim_unanswered(self, ring) == 0;
}

static void backlog__stops_producers_at_the_budget(void)
{
	begin_tight(0);
	sim_offer(sim, RING, MESSAGES / 2, PETAL_LEVEL_MEM2);
	sim_run(sim, PETAL_S(5));
	assert_in_range(written_bytes(sim), BUDGET_BYTES, MOST_BYTES);
	assert_true(sim_unanswered(sim, RING) > 0);
	assert_marked(sim, SHORT);
	assert_int_equal(sim_take(sim, RING), MESSAGES / 2);
	sim_run(sim, PETAL_S(2));
	assert_false(sim->nodes[tight].d->pages.is_short);
}

/* Messages that wait must not keep the pages of later ones. */
static void busy_ring__goes_on_within_the_budget(void)
{
	begin_tight(PETAL_S(3));
	sim->rings[RING].takes = true;
	sim_offer(sim, RING, MESSAGES, PETAL_LEVEL_MEM2);
	assert_true(sim_await(sim, is_answered, RING));
	/* The results of workers are not limited, and double each step. */
	assert_in_range(MAX(peak_bytes, written_bytes(sim)), 1,
			5 * MOST_BYTES / 2);
	assert_int_equal(sim_take(sim, RING), MESSAGES);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(backlog__stops_producers_at_the_budget),
		SCENE(busy_ring__goes_on_within_the_budget),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
