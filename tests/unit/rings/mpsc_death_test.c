/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Death in a ring of rings/mpsc.h: at any instruction of a producer, a consumer and
 * a repairer, and of processes that run at full speed.
 *
 * Harder: PETAL_TEST_ROUNDS=5000 rounds of kills (default 200). A failed round prints
 * its seed; PETAL_TEST_SEED=n starts from there.
 */
#include "tests/unit/rings/mpsc.h"

#include <sched.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/wait.h>

/* ---- death at every instruction ---- */

/*
 * Under ThreadSanitizer an access is hundreds of instructions, and there is
 * nothing for it to find in a process of one thread.
 */
#define STEPPED_BY_SANITIZER __has_feature(thread_sanitizer)

typedef void scene(struct fixture *f);

static void child_runs(struct fixture *f, scene *act)
{
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	ptrace(PTRACE_TRACEME, 0, NULL, NULL);
	raise(SIGSTOP);
	act(f);
	_exit(0);
}

/*
 * Let a child act on the ring one instruction at a time. Whenever the ring's
 * bytes have changed, what death would leave there is a copy of them: judge it.
 * Returns how many such moments there were.
 */
static unsigned die_at_every_instruction(struct fixture *f, scene *act,
					 scene *check)
{
	uint8_t *last = malloc(f->bytes);
	struct fixture copy = *f;
	unsigned moments = 0;
	int status = 0;
	pid_t child = fork();

	assert_true(child >= 0);
	if (child == 0)
		child_runs(f, act);
	copy.memory = aligned_alloc(4096, (f->bytes + 4095) & ~UINT64_C(4095));
	assert_non_null(last);
	assert_non_null(copy.memory);
	memset(last, 0xa5, f->bytes);
	while (waitpid(child, &status, 0) == child && WIFSTOPPED(status)) {
		if (memcmp(last, f->memory, f->bytes) != 0) {
			memcpy(last, f->memory, f->bytes);
			memcpy(copy.memory, last, f->bytes);
			copy.ring = view_of(&copy, 0);
			copy.pos = f->pos;
			check(&copy);
			moments++;
		}
		if (ptrace(PTRACE_SINGLESTEP, child, NULL, NULL) != 0) {
			kill(child, SIGKILL);
			waitpid(child, &status, 0);
			petal_test_skip("ptrace is not allowed here");
		}
	}
	assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 0);
	free(copy.memory);
	free(last);
	return moments;
}

static void act_as_producer(struct fixture *f)
{
	struct petal_mpsc ring = view_of(f, 1);
	struct petal_mpsc_claim claim = { 0 };

	/* The second wraps, the third is taken back. */
	for (uint64_t i = 0; i < 2; i++)
		send(&ring, 300, i);
	petal_mpsc_claim(&ring, 100, &claim);
	petal_mpsc_abort(&ring, &claim);
}

/* What was published is there, in order and whole, and nothing else is. */
static void check_producer(struct fixture *f)
{
	struct petal_mpsc_view view;
	uint64_t from = f->pos;
	uint64_t next = 0;
	int repaired = repair(f, 1 << 1 | 1 << 2);

	assert_true(repaired == 0 || repaired == 1);
	assert_received(f, 0, 1);
	while (receive(f, &view) == 0)
		assert_int_equal(judge(&view)->sequence, next++);
	assert_empty(f);
	f->pos = from;
	assert_outcome(repair(f, 1 << 1 | 1 << 2), 0);
	while (receive(f, &view) == 0)
		;
	assert_usable(f);
}

static void producer__may_die_at_every_instruction(void **state)
{
	/* A rival's lost wish at the first position: none, shorter, longer. */
	static const uint32_t rivals[] = { 0, 40, 290, 300, 400, 1000 };

	(void)state;
	if (STEPPED_BY_SANITIZER)
		skip();
	for (unsigned i = 0; i < 6; i++) {
		struct fixture f;
		unsigned moments;

		near_end_init(&f, 576);
		if (rivals[i])
			claim_until(&f, 2, rivals[i], INTENT);
		moments = die_at_every_instruction(&f, act_as_producer,
						   check_producer);
		assert_true(moments > 30);
		check_producer(&f);
		fixture_fini(&f);
	}
}

static void act_as_repairer(struct fixture *f)
{
	repair(f, 0x3e);
}

static void check_repairer(struct fixture *f)
{
	assert_true(repair(f, 0x3e) >= 0);
	assert_outcome(repair(f, 0x3e), 0);
	assert_received(f, 0, 1);
	assert_received(f, 0, 2);
	assert_empty(f);
	assert_usable(f);
}

static void repairer__may_die_at_every_instruction(void **state)
{
	struct fixture f;

	(void)state;
	if (STEPPED_BY_SANITIZER)
		skip();
	near_end_init(&f, 256);
	claim_until(&f, 5, 700, INTENT);
	claim_until(&f, 1, 100, SWAPPED);
	claim_until(&f, 2, 300, SWAPPED);
	claim_until(&f, 3, 16, HELD);
	claim_until(&f, 4, 500, FILLED);
	assert_ok(send(&f.ring, 16, 2));
	assert_true(die_at_every_instruction(&f, act_as_repairer,
					     check_repairer) > 10);
	fixture_fini(&f);
}

static void act_as_keeper(struct fixture *f)
{
	uint32_t owner;

	petal_mpsc_fence(&f->ring, f->pos + 64, &owner);
}

/* Its successor fences again, and the owner learns of one of the two. */
static void check_keeper(struct fixture *f)
{
	uint32_t owner = 0;
	uint64_t pos;
	int outcome;

	assert_ok(petal_mpsc_adopt(&f->ring, &pos));
	assert_received(f, 0, 1);
	outcome = petal_mpsc_fence(&f->ring, f->pos, &owner);
	assert_true(outcome == PETAL_RING_EMPTY ||
		    (outcome == 0 && owner == 1));
	assert_received(f, 0, 2);
	go_round(f, 3, 3, 1);
	petal_store(&f->ring.intents[1].acked, UINT64_MAX, PETAL_RELAXED);
	go_round(f, 3, 2, 1);
	assert_usable(f);
}

static void keeper__may_die_at_every_instruction_of_fence(void **state)
{
	struct fixture f;

	(void)state;
	if (STEPPED_BY_SANITIZER)
		skip();
	near_end_init(&f, 1024);
	claim_until(&f, 2, 100, INTENT);
	claim_until(&f, 1, 300, SWAPPED);
	assert_ok(send(&f.ring, 16, 2));
	assert_true(die_at_every_instruction(&f, act_as_keeper, check_keeper) >
		    5);
	fixture_fini(&f);
}

static void act_as_fenced(struct fixture *f)
{
	struct petal_mpsc ring = view_of(f, 1);

	/* As it would go on after its swap. */
	petal_mpsc_pad(&ring, f->pos, f->pos + 512);
	send(&ring, 100, 5);
}

/* Dead or not, told or not: the extent comes back, and nothing else went. */
static void check_fenced(struct fixture *f)
{
	struct petal_mpsc_view view;

	assert_true(repair(f, 1 << 1) >= 0);
	assert_received(f, 0, 2);
	if (receive(f, &view) == 0)
		assert_int_equal(judge(&view)->sequence, 5);
	assert_empty(f);
	go_round(f, 3, 3, 1);
	assert_usable(f);
}

static void fenced__may_die_at_every_instruction_when_it_wakes(void **state)
{
	struct fixture f;
	uint32_t owner;

	(void)state;
	if (STEPPED_BY_SANITIZER)
		skip();
	small_init(&f, DATA_BYTES - 1024);
	claim_until(&f, 1, 496, SWAPPED);
	assert_ok(send(&f.ring, 16, 2));
	assert_ok(petal_mpsc_fence(&f.ring, f.pos, &owner));
	assert_true(die_at_every_instruction(&f, act_as_fenced, check_fenced) >
		    8);
	fixture_fini(&f);
}

static void act_as_consumer(struct fixture *f)
{
	petal_mpsc_release(&f->ring, f->pos + 832);
}

static void check_consumer_until(struct fixture *f, uint64_t end)
{
	struct petal_mpsc_view view;
	uint64_t again;
	uint64_t next;

	assert_ok(petal_mpsc_adopt(&f->ring, &f->pos));
	assert_ok(petal_mpsc_adopt(&f->ring, &again));
	assert_int_equal(again, f->pos);
	assert_outcome(repair(f, 0), 0);

	/* All or nothing, and in order to the end. */
	assert_ok(receive(f, &view));
	next = judge(&view)->sequence;
	assert_true(next == 1 || next > 100);
	for (next = next == 1 ? 100 : next + 1; next < end; next++)
		assert_received(f, 0, next);
	assert_empty(f);
}

static void check_consumer(struct fixture *f)
{
	check_consumer_until(f, 106);
	assert_usable(f);
}

static void consumer__may_die_at_every_instruction_of_release(void **state)
{
	struct fixture f;

	(void)state;
	if (STEPPED_BY_SANITIZER)
		skip();
	/* A record of one line, and one of twelve up to the end. */
	near_end_init(&f, 768);
	for (uint64_t i = 100; i < 106; i++)
		assert_ok(send(&f.ring, i == 100 ? 700 : 200, i));
	assert_true(die_at_every_instruction(&f, act_as_consumer,
					     check_consumer) > 14);
	fixture_fini(&f);
}

static void check_fenced_consumer(struct fixture *f)
{
	check_consumer_until(f, 106);
	go_round(f, 3, 2, 1);
	petal_store(&f->ring.intents[1].acked, UINT64_MAX, PETAL_RELAXED);
	go_round(f, 3, 2, 1);
	assert_usable(f);
}

/* What a release leaves half done has an extent in it: to keep, to let go. */
static void consumer__may_die_in_a_release_around_a_fence(void **state)
{
	(void)state;
	if (STEPPED_BY_SANITIZER)
		skip();
	for (unsigned told = 0; told < 2; told++) {
		struct fixture f;
		uint32_t owner;

		near_end_init(&f, 768);
		for (uint64_t i = 100; i < 102; i++)
			assert_ok(send(&f.ring, i == 100 ? 100 : 200, i));
		claim_until(&f, 1, 300, SWAPPED);
		for (uint64_t i = 102; i < 106; i++)
			assert_ok(send(&f.ring, 200, i));
		assert_ok(petal_mpsc_fence(&f.ring, f.pos + 448, &owner));
		if (told)
			petal_store(&f.ring.intents[1].acked, UINT64_MAX,
				    PETAL_RELAXED);
		assert_true(die_at_every_instruction(&f, act_as_consumer,
						     check_fenced_consumer) >
			    10);
		fixture_fini(&f);
	}
}

/* ---- death for real ---- */

enum { KILLED = 3, KILL_DATA_BYTES = 16384 };

/* What the children tell beside the ring, each on a line of its own. */
struct report {
	struct petal_u64 published;
	struct petal_u64 stale;
	uint64_t reserved[6];
};

struct arena {
	struct fixture f;
	struct report *reports;
	pid_t children[KILLED];
	uint64_t next[KILLED];
	uint64_t seed;
	uint64_t fenced;
};

/* A run of records, or one. */
static int send_some(struct petal_mpsc *ring, uint32_t length, uint32_t count,
		     uint64_t sequence)
{
	struct petal_mpsc_claim run = { 0 };
	int err = petal_mpsc_claim_run(ring, length, count, &run);

	if (err)
		return err;
	for (uint32_t i = 0; i < count; i++) {
		struct petal_mpsc_claim one = {
			.record = petal_mpsc_claim_at(&run, length, i),
		};

		fill(&one, length, ring->owner, sequence + i);
	}
	return petal_mpsc_publish(ring, &run);
}

static void child_produces(struct arena *arena, uint32_t index)
{
	struct petal_mpsc ring = view_of(&arena->f, index + 1);
	struct report *report = &arena->reports[index];
	uint64_t seed = arena->seed * 2 + index + 1;

	/* Should the test fail, nobody else would end us. */
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	for (uint64_t i = 0;;) {
		uint32_t length = 16 + (uint32_t)(random_next(&seed) % 700);
		uint32_t count = 1 + (uint32_t)(random_next(&seed) % 4);
		int err = send_some(&ring, length, count, i);

		if (err == -EAGAIN) {
			sched_yield();
		} else if (err == -ESTALE) {
			petal_add(&report->stale, 1, PETAL_SEQ_CST(TOLD));
		} else if (err == 0) {
			i += count;
			petal_store(&report->published, i, PETAL_SEQ_CST(TOLD));
		} else {
			_exit(1);
		}
	}
}

static void arena_spawn(struct arena *arena, uint32_t index)
{
	random_next(&arena->seed);
	memset(&arena->reports[index], 0, sizeof(arena->reports[index]));
	arena->next[index] = 0;
	arena->children[index] = fork();
	assert_true(arena->children[index] >= 0);
	if (arena->children[index] == 0)
		child_produces(arena, index);
}

/* Dead is who has been waited for. */
static void arena_kill(struct arena *arena, uint32_t index)
{
	int status;

	assert_ok(kill(arena->children[index], SIGKILL));
	assert_int_equal(waitpid(arena->children[index], &status, 0),
			 arena->children[index]);
	assert_true(WIFSIGNALED(status));
}

/* One look; true if there was a record. */
static bool arena_consume(struct arena *arena)
{
	struct petal_mpsc_view view;
	int outcome = receive(&arena->f, &view);

	assert_true(outcome >= 0);
	if (outcome == 0) {
		const struct payload *payload = judge(&view);

		assert_int_equal(payload->sequence,
				 arena->next[payload->owner - 1]++);
	}
	petal_mpsc_release(&arena->f.ring, arena->f.pos);
	return outcome == 0;
}

static void arena_repair(struct arena *arena, uint64_t dead)
{
	assert_true(repair(&arena->f, dead) >= 0);
}

static void arena_dither(struct arena *arena)
{
	for (uint64_t i = random_next(&arena->seed) % 2000; i > 0; i--)
		petal_compiler_fence(PETAL_SEQ_CST(DITHER));
}

static void arena_consume_some(struct arena *arena, uint64_t records)
{
	while (records > 0) {
		if (arena_consume(arena))
			records--;
		else
			sched_yield();
	}
}

/* Take all that is before a tail, and what the dead one told of. */
static void arena_round(struct arena *arena)
{
	uint32_t victim = (uint32_t)(random_next(&arena->seed) % KILLED);
	uint64_t tail, told, next;

	arena_consume_some(arena, random_next(&arena->seed) % 200);
	arena_dither(arena);
	arena_kill(arena, victim);
	arena_repair(arena, UINT64_C(2) << victim);

	/* All that the dead one published is before this tail. */
	tail = petal_mpsc_tail(&arena->f.ring);
	while (arena->f.pos < tail)
		if (!arena_consume(arena))
			sched_yield();
	told = petal_load(&arena->reports[victim].published,
			  PETAL_SEQ_CST(TOLD));
	next = arena->next[victim];
	assert_true(next >= told && next <= told + 4);
	arena_spawn(arena, victim);
}

static void arena_init(struct arena *arena)
{
	const struct petal_mpsc_geometry geometry = {
		.data_bytes = KILL_DATA_BYTES,
		.owners = OWNERS,
	};

	*arena = (struct arena){ .seed = petal_test_setting("PETAL_TEST_SEED",
							    1) };
	fixture_init(&arena->f, &geometry);
	arena->reports = mmap(NULL, 4096, PROT_READ | PROT_WRITE,
			      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	assert_ptr_not_equal(arena->reports, MAP_FAILED);
	for (uint32_t i = 0; i < KILLED; i++)
		arena_spawn(arena, i);
}

static void arena_fini(struct arena *arena)
{
	for (uint32_t i = 0; i < KILLED; i++)
		arena_kill(arena, i);
	arena_repair(arena, 0xe);
	while (arena_consume(arena))
		;
	assert_empty(&arena->f);
	go_round(&arena->f, OWNERS - 1, 2, 1);
	assert_usable(&arena->f);
	munmap(arena->reports, 4096);
	fixture_fini(&arena->f);
}

static void killed_producers__lose_nothing_and_tear_nothing(void **state)
{
	uint64_t rounds = petal_test_setting("PETAL_TEST_ROUNDS", 200);
	struct arena arena;

	(void)state;
	arena_init(&arena);
	for (uint64_t i = 0; i < rounds; i++)
		arena_round(&arena);
	arena_fini(&arena);
}

static void arena_stop(struct arena *arena, uint32_t index)
{
	int status;

	assert_ok(kill(arena->children[index], SIGSTOP));
	assert_int_equal(waitpid(arena->children[index], &status, WUNTRACED),
			 arena->children[index]);
	assert_true(WIFSTOPPED(status));
}

/* Consume; whatever holds us up must be the one that we have stopped. */
static void arena_consume_past(struct arena *arena, uint32_t stopped)
{
	uint64_t records = 100 + random_next(&arena->seed) % 100;

	for (unsigned stalls = 0; records > 0;) {
		uint64_t pos = arena->f.pos;
		uint32_t owner = 0;

		if (arena_consume(arena)) {
			records--;
			stalls = 0;
			continue;
		}
		sched_yield();
		stalls = arena->f.pos == pos ? stalls + 1 : 0;
		/* The others are only slow: they get on if we yield. */
		if (stalls < 20)
			continue;
		if (petal_mpsc_fence(&arena->f.ring, arena->f.pos, &owner) ==
		    0) {
			arena->fenced += owner == stopped + 1;
			stalls = 0;
		}
	}
}

static void stopped_producers__are_fenced_and_told_so(void **state)
{
	uint64_t rounds = petal_test_setting("PETAL_TEST_ROUNDS", 200);
	struct arena arena;

	(void)state;
	arena_init(&arena);
	/* A stop seldom meets a claim: go on until one did. */
	for (uint64_t i = 0; i < rounds || arena.fenced == 0; i++) {
		uint32_t victim = (uint32_t)(random_next(&arena.seed) % KILLED);
		uint64_t stale = petal_load(&arena.reports[victim].stale,
					    PETAL_SEQ_CST(TOLD));
		uint64_t fenced = arena.fenced;

		arena_consume_some(&arena, random_next(&arena.seed) % 50);
		arena_dither(&arena);
		arena_stop(&arena, victim);
		arena_consume_past(&arena, victim);
		assert_ok(kill(arena.children[victim], SIGCONT));
		while (arena.fenced != fenced &&
		       petal_load(&arena.reports[victim].stale,
				  PETAL_SEQ_CST(TOLD)) == stale)
			sched_yield();
	}
	arena_fini(&arena);
}

/* As no caller would: whoever is met in the middle of a claim is fenced. */
static void living_producers__are_told_of_each_fence_once(void **state)
{
	uint64_t records = petal_test_setting("PETAL_TEST_ROUNDS", 200) * 100;
	uint64_t fences[KILLED] = { 0 };
	struct arena arena;

	(void)state;
	arena_init(&arena);
	for (uint64_t count = 0; count < records;) {
		uint32_t owner = 0;

		if (arena_consume(&arena))
			count++;
		else if (random_next(&arena.seed) % 4 == 0 &&
			 petal_mpsc_fence(&arena.f.ring, arena.f.pos, &owner) ==
				 0)
			fences[owner - 1]++;
		else
			sched_yield();
	}
	for (uint32_t i = 0; i < KILLED; i++) {
		uint64_t stale;

		arena_stop(&arena, i);
		stale = petal_load(&arena.reports[i].stale,
				   PETAL_SEQ_CST(TOLD));
		assert_true(stale == fences[i] || stale + 1 == fences[i]);
	}
	arena_fini(&arena);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			killed_producers__lose_nothing_and_tear_nothing),
		cmocka_unit_test(stopped_producers__are_fenced_and_told_so),
		cmocka_unit_test(living_producers__are_told_of_each_fence_once),
		/* Last, for they skip the program where ptrace is forbidden. */
		cmocka_unit_test(producer__may_die_at_every_instruction),
		cmocka_unit_test(repairer__may_die_at_every_instruction),
		cmocka_unit_test(
			consumer__may_die_at_every_instruction_of_release),
		cmocka_unit_test(keeper__may_die_at_every_instruction_of_fence),
		cmocka_unit_test(
			fenced__may_die_at_every_instruction_when_it_wakes),
		cmocka_unit_test(consumer__may_die_in_a_release_around_a_fence),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
