/* SPDX-License-Identifier: Apache-2.0 */
/*
 * turns - what a durable actor's turn costs
 *
 * The question: how many messages a second can each change a state of 100 bytes, exactly once and
 * with three copies? The measure is a plain put, take and acknowledgement. In each system, one
 * thread on the primary's host sends the messages and runs their turns.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "bench/cells.h"
#include "bench/method/note.h"
#include "bench/method/payload.h"
#include "bench/queue.h"

struct contender {
	struct trial_system system;
	enum petal_durable_verb verb;
	struct cells cells;
	uint64_t bytes, answered;
};

static uint8_t payload[TRIAL_BYTES_MAX];

static struct contender *of(struct trial_system *system)
{
	return (struct contender *)system;
}

static int turns_open(struct trial_system *system, struct petal_nest *nest)
{
	struct cells *cells = &of(system)->cells;

	if (cells->count == 0)
		cells->count = cells_many();
	if (cells_start(cells, nest) < 0)
		snprintf(system->reason, sizeof(system->reason), "%s",
			 cells->why);
	of(system)->answered = cells->count;
	return cells->err;
}

static int turns_begin(struct trial_system *system, const struct trial_leg *leg)
{
	of(system)->bytes = leg->bytes;
	return 0;
}

static int turns_post(struct trial_system *system, uint64_t sequence)
{
	struct contender *own = of(system);

	petal_payload_fill(payload, own->bytes, sequence);
	return cells_post(&own->cells, own->verb, payload, own->bytes);
}

static int turns_await(struct trial_system *system, unsigned least)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_ANSWER_S);
	struct contender *own = of(system);
	uint64_t before = own->answered;

	while (cells_done(&own->cells) < before + least) {
		if (cells_step(&own->cells) < 0)
			return own->cells.err;
		if (petal_clock_has_come(end_ns))
			return -ETIMEDOUT;
	}
	own->answered = cells_done(&own->cells);
	return (int)(own->answered - before);
}

static void turns_close(struct trial_system *system)
{
	cells_close(&of(system)->cells);
}

static void tell_memory(struct trial_system *system,
			const struct trial_leg *leg, char *note, size_t size)
{
	const struct cells *cells = &of(system)->cells;

	(void)leg;
	petal_note_add(note, size, "; %u actors, with %.2f KiB each on a node",
		       cells->count,
		       1024.0 * (double)petal_trio_memory_mib(&cells->trio) /
			       cells->count);
}

#define OURS .levels = 1u << PETAL_LEVEL_MEM2, .ours = true, TRIAL_CALLS(turns)

static struct contender sends = {
	{ "petal-send", OURS,
	  .remark = "10,000 actors; a message counts when its turn is stored" },
	PETAL_DURABLE_SEND,
	.cells = { .trio.name = "send-", .count = CELLS_FEW },
};

static struct contender asks = {
	{ "petal-ask", OURS,
	  .remark = "10,000 actors; a message counts when its answer is read" },
	PETAL_DURABLE_ASK,
	.cells = { .trio.name = "ask-", .count = CELLS_FEW },
};

static struct contender mapped_asks = {
	{ "petal-ask-memory", OURS, .twin = &asks.system,
	  .remark = "as petal-ask" },
	PETAL_DURABLE_ASK,
	.cells = { .trio = { .name = "memory-", .by_memory = true },
		   .count = CELLS_FEW },
};

static struct contender many = {
	{ "petal-million", OURS, .remark = "as petal-send",
	  .tell = tell_memory },
	PETAL_DURABLE_SEND,
	.cells.trio.name = "many-",
};

static struct trial_system *const systems[] = {
	&queue_ring_local,   &sends.system, &asks.system,
	&mapped_asks.system, &many.system,  &queue_redis_turns,
};

static const struct trial_leg legs[] = {
	{ .question = "w1", .level = PETAL_LEVEL_MEM2, .window = 1 },
	{ .question = "w64", .level = PETAL_LEVEL_MEM2, .window = 64 },
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "turns",
		TRIAL_TABLES,
		.levels = { [PETAL_LEVEL_MEM2] = "mem2" },
		.consumers = 1,
	};

	return trial_main(&trial, argc, argv);
}
