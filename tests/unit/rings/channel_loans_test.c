/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Buffers that move between holders (rings/channel/loans.h). A lender, a forwarder or a receiver is
 * single-stepped, and killed after each of its stores that others can see. So these tests cover a
 * kill at any instruction. Other tests overwrite the shared memory.
 */
#include "tests/check.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "rings/channel/loans.h"
#include "rings/channel/private.h"

#define LENGTH 192u
#define BUDGET (UINT64_C(1) << 20)

static const struct channel_limit limit = { CHANNEL_BUDGET_BUFFERS, BUDGET };

static char *folder;

/* The victim's ring. */
static struct wire {
	uint32_t holder, seat;
	struct channel_loan_ref ref;
	volatile bool is_accepted, is_published;
} * wire;

static struct channel_loans *join(void)
{
	const struct petal_channel_setup setup = { .folder = folder };
	struct channel_loans *loans = NULL;

	assert_ok(channel_loans_open("loans", &setup, &loans));
	return loans;
}

static struct channel_loan *lend(struct channel_loans *loans, uint32_t length,
				 int fill)
{
	struct channel_loan *loan = NULL;
	void *bytes = NULL;

	assert_ok(channel_loans_lend(loans, length, 0, limit, &loan, &bytes));
	memset(bytes, fill, length);
	return loan;
}

static uint32_t lent(struct channel_loans *loans)
{
	uint64_t bytes;

	return channel_loans_lent(loans, 0, &bytes);
}

static struct channel_entry *entry_in(struct channel_loans *loans,
				      uint32_t seat, uint32_t entry)
{
	struct petal_channel *channel =
		(void *)(uintptr_t)channel_loans_channel(loans);
	struct channel_way *way = channel_way(channel, CHANNEL_WRITERS, seat);

	assert_ok(channel_way_map_arena(channel, way));
	return channel_entry(way, entry);
}

/* ---- kills ---- */

/* @given: a buffer of the holder @from; NULL: the victim lends one. */
static _Noreturn void play(const struct channel_loan_ref *given, uint32_t from)
{
	struct channel_loans *loans = join();
	struct channel_loan *loan = NULL;
	void *bytes;

	/* The arenas are mapped before the steps begin, which keeps them few. */
	channel_loan_drop(loans, lend(loans, LENGTH, 0));
	if (given) {
		channel_loans_meet(loans, from);
		channel_loans_accept(loans, from, given, &loan, &bytes);
		channel_loan_drop(loans, loan);
	}
	wire->holder = channel_loans_holder(loans);
	wire->seat = given ? given->seat : channel_loans_channel(loans)->index;
	if (ptrace(PTRACE_TRACEME, 0, NULL, NULL))
		_exit(PETAL_TEST_SKIPPED);
	raise(SIGSTOP);
	if (given)
		channel_loans_accept(loans, from, given, &loan, &bytes);
	else
		loan = lend(loans, LENGTH, 'x');
	wire->is_accepted = true;
	channel_loan_depart(loans, loan);
	wire->ref = loan->ref;
	petal_compiler_fence(PETAL_SEQ_CST(PIN));
	wire->is_published = true;
	channel_loan_drop(loans, loan);
	raise(SIGSTOP);
	_exit(0);
}

/* Steps until the victim has changed what others see so many times. Return: false: it is done. */
static bool step(pid_t victim, const struct channel_entry *entry,
		 unsigned changes)
{
	while (changes > 0) {
		const struct channel_entry before = *entry;
		const struct wire was = *wire;
		int status;

		assert_ok((int)ptrace(PTRACE_SINGLESTEP, victim, NULL, NULL));
		assert_int_equal(waitpid(victim, &status, 0), victim);
		if (WSTOPSIG(status) != SIGTRAP)
			return false;
		changes -= memcmp(&before, entry, sizeof(before)) != 0 ||
			   was.is_accepted != wire->is_accepted ||
			   was.is_published != wire->is_published;
	}
	return true;
}

static void scribble(struct channel_loans *loans)
{
	struct channel_loan *first = lend(loans, LENGTH, '!');

	channel_loan_drop(loans, lend(loans, LENGTH, '!'));
	channel_loan_drop(loans, first);
}

static void assert_filled(const uint8_t *bytes)
{
	for (uint32_t i = 0; i < LENGTH; i++)
		assert_int_equal(bytes[i], 'x');
}

/* Return: whether the victim was still at work. */
static bool kill_after(bool forwards, unsigned changes)
{
	struct channel_loans *lender = join(), *receiver = join(), *successor;
	struct channel_loan *given = lend(lender, LENGTH, 'x'), *got = NULL;
	struct channel_entry *entry;
	void *bytes = NULL;
	pid_t victim;
	bool was_at_work;
	int status;

	memset(wire, 0, sizeof(*wire));
	channel_loan_depart(lender, given);
	channel_loan_drop(lender, given);
	victim = fork();
	if (victim == 0)
		play(forwards ? &given->ref : NULL,
		     channel_loans_holder(lender));
	assert_int_equal(waitpid(victim, &status, 0), victim);
	if (!WIFSTOPPED(status)) {
		fprintf(stderr, "skipped: this test needs ptrace(2)\n");
		exit(PETAL_TEST_SKIPPED);
	}
	assert_ok(channel_loans_meet(receiver, wire->holder));
	entry = entry_in(receiver, wire->seat, 0);
	was_at_work = step(victim, entry, changes);
	kill(victim, SIGKILL);
	waitpid(victim, NULL, 0);

	/* The open repairs the victim's pins, and takes over its arena. */
	channel_loan_arrive(lender, given);
	successor = join();
	scribble(lender);
	scribble(successor);
	if (wire->is_published) {
		assert_ok(channel_loans_accept(receiver, wire->holder,
					       &wire->ref, &got, &bytes));
		assert_filled(bytes);
	}
	channel_loans_part(receiver, wire->holder);
	scribble(lender);
	scribble(successor);
	if (got) {
		assert_filled(bytes);
		channel_loan_drop(receiver, got);
	}
	assert_true(channel_entry_is_free(entry));
	assert_int_equal(lent(lender), 0);
	channel_loans_close(successor);
	channel_loans_close(receiver);
	channel_loans_close(lender);
	return was_at_work;
}

static void kill_everywhere(bool forwards)
{
	unsigned changes = 0;

	while (kill_after(forwards, changes))
		changes++;
	assert_in_range(changes, 7, 30);
	assert_true(wire->is_published);
}

static void kill__a_lender_loses_no_buffer_and_no_message(void **state)
{
	(void)state;
	kill_everywhere(false);
}

static void kill__nor_does_a_receiver_that_forwards(void **state)
{
	(void)state;
	kill_everywhere(true);
}

static uint64_t file_bytes(const struct channel_loans *loans)
{
	struct stat status;

	assert_ok(stat(channel_loans_channel(loans)->path, &status));
	return (uint64_t)status.st_blocks * 512;
}

static void patrol__frees_the_arena_of_a_lender_that_has_ended(void **state)
{
	struct channel_loans *lender = join(), *receiver = join();
	struct channel_loan *loan = lend(lender, 8u << 20, 'x'), *got = NULL;
	uint32_t holder = channel_loans_holder(lender);
	const struct channel_loan_ref ref = loan->ref;
	struct petal_u64 *round_ns =
		&channel_shared(channel_loans_channel(receiver))->patrol_ns;
	void *bytes = NULL;

	(void)state;
	assert_ok(channel_loans_meet(receiver, holder));
	channel_loan_depart(lender, loan);
	channel_loans_close(lender);
	assert_ok(channel_loans_accept(receiver, holder, &ref, &got, &bytes));
	channel_loans_part(receiver, holder);
	channel_loans_patrol(receiver);
	assert_filled((uint8_t *)bytes + ref.length - LENGTH);
	channel_loan_drop(receiver, got);
	petal_store(round_ns, 0, PETAL_RELAXED);
	channel_loans_patrol(receiver);
	assert_in_range(file_bytes(receiver), 0, 2u << 20);
	channel_loans_close(receiver);
}

/* ---- limits, and hostile bytes ---- */

static void lend__each_budget_has_its_own_limit(void **state)
{
	struct channel_loans *loans = join();
	struct channel_loan *loan = NULL;
	void *bytes;

	(void)state;
	lend(loans, 2 * BUDGET, 0);
	loan = lend(loans, 2 * BUDGET, 0);
	assert_outcome(channel_loans_lend(loans, 1, 0, limit, &loan, &bytes),
		       -ENOBUFS);
	channel_loan_drop(loans, loan);
	lend(loans, 1, 0);
	for (uint32_t i = 0; i <= CHANNEL_BUDGET_BUFFERS; i++)
		assert_outcome(channel_loans_lend(loans, 1, 1, limit, &loan,
						  &bytes),
			       i < CHANNEL_BUDGET_BUFFERS ? 0 : -ENOBUFS);
	channel_loans_close(loans);
}

static void accept__refuses_a_stale_reference(void **state)
{
	struct channel_loans *lender = join(), *receiver = join();
	uint32_t holder = channel_loans_holder(lender);
	struct channel_loan *loan = lend(lender, LENGTH, 'x'), *got;
	const struct channel_loan_ref old = loan->ref;
	void *bytes;

	(void)state;
	assert_outcome(channel_loans_accept(receiver, holder, &old, &got,
					    &bytes),
		       -PETAL_ECORRUPT);
	channel_loan_drop(lender, loan);
	loan = lend(lender, LENGTH, 'y');
	channel_loan_depart(lender, loan);
	assert_int_equal(loan->ref.entry, old.entry);
	assert_outcome(channel_loans_accept(receiver, holder, &old, &got,
					    &bytes),
		       -PETAL_ECORRUPT);
	channel_loan_arrive(lender, loan);
	channel_loan_drop(lender, loan);
	assert_int_equal(lent(lender), 0);
	channel_loans_close(receiver);
	channel_loans_close(lender);
}

static uint64_t odd_word(uint64_t *seed)
{
	return petal_test_random(seed) >> petal_test_random(seed) % 64;
}

/* The entry agrees with each lie, so only the checks against the file remain. */
static void accept__gives_only_readable_bytes(void **state)
{
	struct channel_loans *lender = join(), *receiver = join();
	struct channel_loans *const both[] = { lender, receiver };
	struct channel_loan *loan = lend(lender, 1u << 20, 'x');
	const struct channel_loan_ref sound = loan->ref;
	struct channel_entry *entry = entry_in(lender, sound.seat, sound.entry);
	uint64_t seed = 1, accepted = 0;

	(void)state;
	channel_loan_depart(lender, loan);
	for (uint64_t n = petal_test_rounds(20000); n > 0; n--) {
		struct channel_loan_ref ref = sound;
		uint64_t which = petal_test_random(&seed) >> 8;
		volatile const uint8_t *at;
		struct channel_loan *got;
		void *bytes;

		ref.offset = which & 1 ? odd_word(&seed) & ~(which & 63)
				       : ref.offset;
		ref.length = which & 2 ? (uint32_t)odd_word(&seed) : ref.length;
		ref.seat = which % 7 ? ref.seat : (uint32_t)odd_word(&seed);
		ref.entry = which % 11 ? ref.entry : (uint32_t)odd_word(&seed);
		petal_store(&entry->offset, ref.offset, PETAL_RELAXED);
		petal_store(&entry->bytes, ref.length, PETAL_RELAXED);
		if (channel_loans_accept(both[n % 2],
					 channel_loans_holder(lender), &ref,
					 &got, &bytes))
			continue;
		at = bytes;
		if (ref.length > 0)
			(void)(at[0] + at[ref.length - 1]);
		channel_loan_drop(both[n % 2], got);
		accepted++;
	}
	assert_in_range(accepted, 1000, petal_test_rounds(19000));
	/* The lender's allocator does not depend on the entries. */
	for (uint64_t i = 0; i < CHANNEL_ENTRIES_BYTES / 8; i++)
		((uint64_t *)(void *)entry_in(lender, sound.seat, 0))[i] =
			odd_word(&seed);
	lend(lender, LENGTH, 'x');
	channel_loans_patrol(receiver);
	channel_loans_close(lender);
	channel_loans_close(receiver);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(kill__a_lender_loses_no_buffer_and_no_message),
		cmocka_unit_test(kill__nor_does_a_receiver_that_forwards),
		cmocka_unit_test(
			patrol__frees_the_arena_of_a_lender_that_has_ended),
		cmocka_unit_test(lend__each_budget_has_its_own_limit),
		cmocka_unit_test(accept__refuses_a_stale_reference),
		cmocka_unit_test(accept__gives_only_readable_bytes),
	};
	int failures;

	wire = mmap(NULL, sizeof(*wire), PROT_READ | PROT_WRITE,
		    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	folder = petal_test_tmpdir();
	failures = cmocka_run_group_tests(tests, NULL, NULL);
	petal_test_tmpdir_remove(folder);
	return failures;
}
