/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Actors that do to each other whatever actors can, at random. In the end no request is open,
 * all have ended, and each letter and each place is back. By seeds in virtual time, and on
 * several threads.
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many seeds.
 */
#include "tests/check.h"

#include "actors/sched/private.h"

/* Last, for it has a variable that is named as others' parameters are. */
#include "tests/doubles/one_sched.h"

#define PLAYERS 48u
#define MOVES 10000u
/* Several threads may take the last one, and more. */
#define NO_MOVES 1000u

/* [PLAYER] who is told an address (acquire) sees whom it is of, as spawned (release) */
static struct petal_u64 players[PLAYERS];
static struct petal_u64 moves; /* still to be made, and NO_MOVES */

/* A player's state is its random number. */
static struct petal_address anybody(uint64_t *random)
{
	const struct petal_u64 *player =
		&players[petal_test_random(random) % PLAYERS];

	/* [PLAYER] Acquire: as one hears of it by a message. */
	return (struct petal_address){ petal_load(player,
						  PETAL_ACQUIRE(PLAYER)) };
}

static petal_actor_behave play;

static void add_player(uint64_t *random)
{
	uint64_t own_random = petal_test_random(random);
	const struct petal_sched_spec spec = {
		.behave = play,
		.state = &own_random,
		.state_bytes = sizeof(own_random),
		.deliveries_max = own_random % 3,
		.supervisor = anybody(random),
		.traps_exits = own_random / 4 % 2,
		.linked = own_random / 8 % 4 == 0,
		.first = { .type = 1 },
	};
	struct petal_address address;

	if (petal_sched_spawn(sched, &spec, &address) < 0)
		return;
	/* [PLAYER] Release: the actor. */
	petal_store(&players[petal_test_random(random) % PLAYERS], address.word,
		    PETAL_RELEASE(PLAYER));
}

/* Who finds no room, or nobody, does something else next. */
static int move(uint64_t *random, const struct petal_mail *mail)
{
	uint64_t number = petal_test_random(random);
	uint64_t delay_ns = number / 16 % PETAL_MS(2);
	struct petal_address to = anybody(random);
	static const char bytes[1000];
	uint32_t length = number % sizeof(bytes), request;

	switch (petal_test_random(random) % 16) {
	case 0:
		add_player(random);
		break;
	case 1:
		petal_sched_monitor(sched, to);
		break;
	case 2:
		petal_sched_demonitor(sched, to);
		break;
	case 3:
		return number % 16 == 0 ? petal_sched_link(sched, to) : 0;
	case 4:
		return number % 16 == 0 ? petal_sched_end(sched, to) : 0;
	case 5:
		return number % 32 == 0 ? PETAL_ACTOR_STOP : 0;
	case 6:
		return number % 8 == 0 ? PETAL_ACTOR_LATER : 0;
	case 7:
		petal_sched_after(sched, delay_ns, 1, bytes, length);
		break;
	case 8:
	case 9:
		petal_sched_answer(sched, mail->from, mail->request, 1, bytes,
				   length);
		break;
	case 10:
	case 11:
	case 12:
		petal_sched_ask(sched, to, 1, bytes, length, delay_ns,
				&request);
		break;
	default:
		petal_sched_send(sched, to, 1, bytes, length);
	}
	return 0;
}

static int play(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	uint64_t *random = state, count = 1 + petal_test_random(random) % 5;
	int outcome = 0;

	(void)actor;
	if (mail->type == PETAL_SCHED_END)
		return PETAL_ACTOR_STOP;
	if (petal_load(&moves, PETAL_RELAXED) <= NO_MOVES)
		return 0;
	petal_add(&moves, -1, PETAL_RELAXED);
	for (; count > 0 && outcome == 0; count--)
		outcome = move(random, mail);
	if (outcome == 0 && petal_test_random(random) % 8 == 0)
		petal_sched_forward(sched, anybody(random), 1);
	return outcome;
}

static void rest(void)
{
	uint64_t now_ns = sched->now_ns, next_ns = now_ns;

	if (sched->options.threads > 0) {
		await_quiet();
		return;
	}
	while (next_ns != PETAL_CLOCK_NEVER) {
		now_ns = next_ns > now_ns ? next_ns : now_ns;
		next_ns = petal_sched_run(sched, now_ns);
	}
}

/* @shelf: where it is in a thread. */
static void assert_all_back(const struct petal_letter_pool *pool, size_t shelf)
{
	for (unsigned size = 0; size < PETAL_LETTER_CLASSES; size++) {
		uint64_t bytes = (uint64_t)PETAL_LETTER_BYTES_MIN << size;
		const struct petal_letter *first = pool->full[size];
		uint64_t back = 0;

		for (; first != NULL;
		     first = (void *)(uintptr_t)first->from.word)
			back += first->request;
		for (unsigned i = 0; i <= sched->lines; i++) {
			const struct thread *t = i == sched->lines
							 ? &sched->outside
							 : &sched->threads[i];
			const struct petal_letter_shelf *own =
				(const void *)((const uint8_t *)t + shelf);

			back += own->open[size].count + own->spare[size].count;
		}
		assert_int_equal(back * bytes, pool->out[size]);
	}
}

static void end_all(void)
{
	uint64_t count = sched->cells.slabs.used / CELL_BYTES, living = 0;
	struct petal_address *addresses = calloc(count + 1, sizeof(*addresses));

	assert_non_null(addresses);
	/* The first end wakes the threads, so all cells are read before it. */
	for (uint64_t i = 0; i < count; i++) {
		const struct cell *cell =
			(void *)(sched->cells.slabs.memory + i * CELL_BYTES);

		assert_null(cell->asked);
		if (cell->lives)
			addresses[living++] = address_of(sched, cell);
	}
	for (uint64_t i = 0; i < living; i++)
		petal_sched_end(sched, addresses[i]);
	free(addresses);
	rest();
	assert_int_equal(counts().ended, counts().spawned);
}

static void play_once(unsigned threads, uint64_t seed)
{
	uint64_t random = seed;

	memset(players, 0, sizeof(players));
	petal_store(&moves, NO_MOVES + MOVES, PETAL_RELAXED);
	open_with((struct petal_sched_options){
		.threads = threads,
		.seed = threads > 0 ? 0 : seed,
		.inbox_max = 1 + seed % 32,
		.turn_max = 1 + seed % 7,
	});
	for (unsigned i = 0; i < PLAYERS; i++)
		add_player(&random);
	rest();
	end_all();
	assert_all_back(&sched->letters, offsetof(struct thread, letters));
	assert_all_back(&sched->cells, offsetof(struct thread, cells));
	petal_sched_close(sched);
}

static void seeds__nothing_is_left(void **state)
{
	(void)state;
	for (uint64_t seed = petal_test_rounds(20); seed > 0; seed--)
		play_once(0, seed);
}

static void threads__nothing_is_left(void **state)
{
	(void)state;
	for (uint64_t seed = petal_test_rounds(5); seed > 0; seed--)
		play_once(3, seed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(seeds__nothing_is_left),
		cmocka_unit_test(threads__nothing_is_left),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
