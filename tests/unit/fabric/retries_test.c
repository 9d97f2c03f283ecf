/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages that keep failing take turns with the others: see actors/queue/rounds.h. The scenes
 * count tries instead of time, so their bounds hold for consumers of any speed.
 * Harder: PETAL_TEST_HARDER=3 for three times as many storms.
 */
#include <errno.h>
#include <sys/param.h>

#include "shm/mix.h"
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define FAILING_MAX 2000u
#define CONSUMERS_MAX 8u
#define GOOD UINT32_MAX
/* Tries for each failing message while a new message waits, and while a whole backlog does. */
#define TRIES_MAX 5u
#define BACKLOG_TRIES_MAX 16u
/* The primary needs this time to replicate a message, or to read it from its disk. */
#define LATENCY_NS PETAL_MS(30)
#define STORMS 36u

enum ending { AT_ONCE, DELAYED, EXPIRED, ENDINGS };

struct storm {
	enum ending ending;
	uint32_t failing;
	uint32_t per_key; /* messages of each failing key; 0: they have no key */
	uint32_t length, consumers, slots;
	uint64_t try_ns, data_bytes;
	bool spills;
	bool in_place; /* consumers have no memory for copies of their messages */
};

struct body {
	uint32_t number; /* of a failing message or key, or GOOD */
	uint32_t place;  /* in its key */
};

static struct storm storm;
static struct sim_program *program;
static uint32_t tries[FAILING_MAX], finished[FAILING_MAX];
static uint32_t all_tries, tried, good_left, left;
static struct petal_message held[CONSUMERS_MAX];
static unsigned held_count;
static bool is_down;

#define EXPECT(condition, what)                                                \
	SIM_EXPECT(                                                            \
		sim, condition,                                                \
		"%s, after %u tries (ending %d, %u failing, %u per key, "      \
		"%u bytes, %u consumers, %u us, %u slots, %u KiB, spills %d)", \
		what, all_tries, storm.ending, storm.failing, storm.per_key,   \
		storm.length, storm.consumers,                                 \
		(unsigned)(storm.try_ns / 1000), storm.slots,                  \
		(unsigned)(storm.data_bytes >> 10), storm.spills)

static struct petal_ring *ring(void)
{
	EXPECT(sim_program_handle(program) != NULL, "the ring is closed");
	return &program->handle;
}

static void work(void);

static void put(struct body body, uint64_t key, uint64_t after_ns)
{
	static struct body bytes[256];
	const struct petal_output output = { .queue = SIM_WORK,
					     .bytes = bytes,
					     .length = storm.length,
					     .key = key,
					     .after_ns = after_ns };
	uint64_t end_ns = sim_now_ns(sim) + PETAL_S(2);
	struct petal_ring_ticket ticket;

	bytes[0] = body;
	while (petal_ring_put(ring(), &output, 0, &ticket) != 0) {
		sim_program_acted(program, false);
		/* Consumers that have begun go on, or the primary would withdraw their messages. */
		if (all_tries > 0)
			work();
		else
			sim_run(sim, PETAL_MS(1));
		EXPECT(sim_now_ns(sim) < end_ns, "a producer waits");
	}
	sim_program_acted(program, true);
	good_left += body.number == GOOD;
	left++;
}

/* Returns false if the ring has no room for the acknowledgement yet. */
static bool finish(const struct petal_message *message, struct body body)
{
	struct petal_ring_ticket ticket;
	int err = petal_ring_pass(ring(), message, 1, NULL, 0, 0, &ticket);

	sim_program_acted(program, err == 0);
	if (err == -EAGAIN)
		return false;
	EXPECT(err == 0, "an acknowledgement is refused");
	EXPECT(body.number == GOOD || body.place == finished[body.number]++,
	       "a key is out of order");
	good_left -= body.number == GOOD;
	left--;
	return true;
}

static bool end_try(const struct petal_message *message)
{
	struct body body;

	memcpy(&body, message->bytes, sizeof(body));
	if (body.number == GOOD || !is_down)
		return finish(message, body);
	all_tries++;
	tried += tries[body.number]++ == 0;
	if (storm.ending == EXPIRED)
		assert_ok(petal_ring_extend(ring(), message, 1));
	else
		assert_ok(petal_ring_release(
			ring(), message,
			storm.ending == DELAYED ? 2 * storm.try_ns : 0, 0));
	return true;
}

/* Each consumer takes one message, and ends its try. */
static void work(void)
{
	unsigned count = 0;

	while (held_count < storm.consumers &&
	       petal_ring_take(ring(), SIM_WORK, 0, &held[held_count]) == 0)
		held_count++;
	sim_program_acted(program, false);
	sim_run(sim, storm.try_ns);
	for (unsigned n = 0; n < held_count; n++) {
		if (!end_try(&held[n]))
			held[count++] = held[n];
	}
	held_count = count;
	EXPECT(sim_now_ns(sim) < PETAL_S(300), "the queue stands still");
}

/* Returns the tries that consumers make while the primary is at work. */
static uint32_t slack(void)
{
	return (uint32_t)(storm.consumers * LATENCY_NS / storm.try_ns);
}

static void count_anew(void)
{
	memset(tries, 0, sizeof(tries));
	all_tries = tried = 0;
}

static void begin_storm(void)
{
	sim = sim_open(&(struct sim_options){
		.seed = seed,
		.journal_bytes = MAX(4 * storm.data_bytes, 1u << 20),
		.spills = storm.spills });
	sim_create(sim, 1,
		   &(struct sim_shape){ .data_bytes = storm.data_bytes,
					.slots = storm.slots,
					.result_percent =
						storm.in_place ? 0 : 100 });
	program = &sim->rings[RING].programs[0];
	memset(finished, 0, sizeof(finished));
	good_left = left = held_count = 0;
	is_down = true;
	count_anew();
	for (uint32_t n = 0; n < storm.failing; n++) {
		for (uint32_t place = 0; place < MAX(storm.per_key, 1); place++)
			put((struct body){ n, place },
			    storm.per_key == 0 ? 0 : 1 + n, 0);
	}
}

static void put_good(unsigned n)
{
	put((struct body){ GOOD, 0 }, n % 3 == 1 ? FAILING_MAX + n : 0,
	    n % 3 == 2 ? PETAL_MS(5) : 0);
}

static void play_storm(void)
{
	/* A backlog comes from the disk in parts. */
	uint64_t loads = 4 + (uint64_t)storm.failing * MAX(storm.per_key, 1) *
				     (storm.length + 100) /
				     (storm.data_bytes / 64);

	begin_storm();
	for (unsigned n = 0; n < 3; n++)
		put_good(n);
	while (good_left > 0 || tried < storm.failing) {
		work();
		EXPECT(all_tries <= BACKLOG_TRIES_MAX * storm.failing +
					    loads * slack(),
		       "the backlog waits");
	}
	/* The first tries of a message keep its place. */
	while (all_tries < 4 * storm.failing)
		work();
	for (unsigned n = 0; n < 3; n++) {
		put_good(n);
		count_anew();
		while (good_left > 0) {
			work();
			EXPECT(all_tries <= TRIES_MAX * storm.failing + slack(),
			       "a new message waits");
		}
	}
	count_anew();
	while (tried < storm.failing) {
		work();
		EXPECT(all_tries <= BACKLOG_TRIES_MAX * storm.failing + slack(),
		       "a retry waits");
	}
	is_down = false;
	storm.consumers = CONSUMERS_MAX;
	storm.try_ns = PETAL_MS(1);
	while (left > 0)
		work();
	sim_close(sim);
}

static uint32_t draw(uint64_t *bits, uint32_t count)
{
	*bits = petal_mix(*bits + 1);
	return (uint32_t)(*bits >> 32) % count;
}

static void draw_storm(void)
{
	static const uint32_t failing[] = { 10, 60, 200, 200 };
	static const uint32_t per_key[] = { 0, 1, 3, 10 };
	uint64_t bits = seed, bytes;

	storm.ending = (enum ending)(seed % ENDINGS);
	storm.per_key = per_key[seed / ENDINGS % 4];
	storm.failing = seed % 13 == 0 && storm.per_key < 10
				? FAILING_MAX
				: failing[draw(&bits, 4)];
	storm.length = draw(&bits, 2) == 0 ? 16 : 600;
	storm.consumers = draw(&bits, 2) == 0 ? 1 : CONSUMERS_MAX;
	storm.slots = draw(&bits, 2) == 0 ? 64 : 1024;
	storm.try_ns = storm.failing == FAILING_MAX || draw(&bits, 2) == 0
			       ? PETAL_US(200)
			       : PETAL_S(2) / MAX(storm.failing, 20);
	storm.spills = storm.failing == FAILING_MAX || draw(&bits, 3) != 0;
	/* The oldest message of each key stays in memory. */
	bytes = (uint64_t)storm.failing * (storm.length + 200) *
		(storm.spills ? MIN(storm.per_key, 1) : MAX(storm.per_key, 1));
	for (storm.data_bytes = 256 << 10; storm.data_bytes < 6 * bytes;)
		storm.data_bytes *= 2;
}

static void slow_consumer__gets_past_failing_keys(void **state)
{
	(void)state;
	seed = 1;
	storm = (struct storm){ .ending = DELAYED,
				.failing = 200,
				.per_key = 3,
				.length = 16,
				.consumers = 1,
				.slots = 1024,
				.try_ns = PETAL_MS(8),
				.data_bytes = 1 << 20,
				.spills = true };
	play_storm();
}

static void any_storm__lets_the_others_pass(void **state)
{
	(void)state;
	for (seed = 1; seed <= petal_test_rounds(STORMS); seed++) {
		draw_storm();
		storm.in_place = false;
		play_storm();
	}
}

static void play_seed(uint64_t number, bool in_place)
{
	seed = number;
	draw_storm();
	storm.in_place = in_place;
	play_storm();
}

/* In the first storm, only the last few retries in the table can leave their slots. */
static void busy_retries__keep_neither_slots_nor_memory(void **state)
{
	(void)state;
	play_seed(131, false);
	play_seed(169, false);
	play_seed(189, false);
}

/* Only these consumers can free the ring, and their leases are short. */
static void readers_in_place__get_room_within_their_lease(void **state)
{
	(void)state;
	play_seed(189, true);
}

/* The oldest message is leased again as soon as a lease has ended. */
static void readers_in_place__keep_a_record_only_for_one_lease(void **state)
{
	(void)state;
	play_seed(131, true);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(slow_consumer__gets_past_failing_keys),
		cmocka_unit_test(any_storm__lets_the_others_pass),
		cmocka_unit_test(busy_retries__keep_neither_slots_nor_memory),
		cmocka_unit_test(readers_in_place__get_room_within_their_lease),
		cmocka_unit_test(
			readers_in_place__keep_a_record_only_for_one_lease),
	};

	if (argc > 1)
		cmocka_set_test_filter(argv[1]);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
