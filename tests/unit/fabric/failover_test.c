/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests fabric/protocol/replication/failover.h: who tries when, and that the best log is
 * one that no other answer that counts is better than. All orders of three members
 * and all logs of a few records are tried, not a sample of them.
 */
#include "tests/check.h"

#include "fabric/protocol/replication/failover.h"
#include "shm/clock.h"

static struct petal_record_cursor end_at(uint32_t epoch, uint64_t lsn)
{
	return (struct petal_record_cursor){ .epoch = epoch,
					     .lsn = lsn,
					     .pos = 64 * lsn };
}

static void better__later_epoch_then_later_lsn(void **state)
{
	(void)state;
	for (uint32_t i = 0; i < 9; i++) {
		for (uint32_t j = 0; j < 9; j++) {
			struct petal_record_cursor a = end_at(i / 3, i % 3);
			struct petal_record_cursor b = end_at(j / 3, j % 3);

			assert_int_equal(petal_failover_better(&a, &b), i > j);
		}
	}
}

/* An answer: none; or by no right, no log, a disk or memory; and a log's end. */
struct answer {
	bool given;
	enum petal_failover_voice voice;
	struct petal_record_cursor end;
};

static struct answer answer_of(uint32_t n)
{
	static const enum petal_failover_voice voices[] = {
		PETAL_FAILOVER_NONE,   PETAL_FAILOVER_NONE,
		PETAL_FAILOVER_EMPTY,  PETAL_FAILOVER_DISK,
		PETAL_FAILOVER_MEMORY,
	};
	uint32_t kind = n < 3 ? n : 3 + (n - 3) / 3;

	return (struct answer){ n > 0, voices[kind],
				end_at(1 + n % 3 / 2, 1 + n % 3 % 2) };
}

/* The least voice that is heard; NONE: it is not decided. */
static enum petal_failover_voice least_heard(const struct answer answers[3])
{
	unsigned given = 0, memories = 0, empty = 0;

	for (unsigned i = 0; i < 3; i++) {
		given += answers[i].given;
		memories += answers[i].voice == PETAL_FAILOVER_MEMORY;
		empty += answers[i].voice == PETAL_FAILOVER_EMPTY;
	}
	if (memories < 2 && given < 3)
		return PETAL_FAILOVER_NONE;
	return memories + empty < 2 ? PETAL_FAILOVER_DISK
				    : PETAL_FAILOVER_MEMORY;
}

static void check_best(const struct petal_failover *f,
		       const struct answer answers[3])
{
	enum petal_failover_voice least = least_heard(answers);
	int best = petal_failover_best(f);
	bool any = false;

	for (unsigned i = 0; i < 3 && least != PETAL_FAILOVER_NONE; i++) {
		if (answers[i].voice < least)
			continue;
		any = true;
		assert_true(best >= 0);
		assert_false(petal_failover_better(&answers[i].end,
						   &answers[best].end));
	}
	if (!any) {
		assert_int_equal(best, -EAGAIN);
		return;
	}
	assert_true(answers[best].voice >= least);
	assert_int_equal(petal_failover_may_lack(f),
			 least == PETAL_FAILOVER_DISK);
	/* Of equal ones we take our own. */
	if (answers[f->self].voice >= least &&
	    !petal_failover_better(&answers[best].end, &answers[f->self].end))
		assert_int_equal(best, f->self);
}

/*
 * I10, I5: two memories decide, and none of them is better. With fewer all members
 * have to answer; and with two memories lost disks are heard, too.
 */
static void best__two_memories_or_the_best_of_all_that_is_left(void **state)
{
	(void)state;
	for (uint32_t n = 0; n < 3 * 9 * 9 * 9; n++) {
		struct answer answers[3] = { answer_of(n % 9),
					     answer_of(n / 9 % 9),
					     answer_of(n / 81 % 9) };
		struct petal_failover f;

		petal_failover_open(&f, n / 729);
		petal_failover_fence(&f, 5, 2, PETAL_FAILOVER_MEMORY);
		for (unsigned i = 0; i < 3; i++) {
			if (answers[i].given)
				petal_failover_fenced(&f, i, 5,
						      answers[i].voice,
						      &answers[i].end);
		}
		check_best(&f, answers);
	}
}

static void fenced__answer_to_another_epoch_is_nothing(void **state)
{
	struct petal_record_cursor end = end_at(1, 1);
	struct petal_failover f;

	(void)state;
	petal_failover_open(&f, 0);
	petal_failover_fenced(&f, 0, 5, PETAL_FAILOVER_MEMORY, &end);
	petal_failover_fenced(&f, 1, 5, PETAL_FAILOVER_MEMORY, &end);
	assert_int_equal(petal_failover_best(&f), -EAGAIN);
	petal_failover_fence(&f, 6, 2, PETAL_FAILOVER_MEMORY);
	petal_failover_fenced(&f, 0, 6, PETAL_FAILOVER_MEMORY, &end);
	petal_failover_fenced(&f, 1, 5, PETAL_FAILOVER_MEMORY, &end);
	petal_failover_fenced(&f, 2, 7, PETAL_FAILOVER_MEMORY, &end);
	assert_int_equal(petal_failover_best(&f), -EAGAIN);
	petal_failover_fenced(&f, 2, 6, PETAL_FAILOVER_MEMORY, &end);
	assert_int_equal(petal_failover_best(&f), 0);
	petal_failover_fence(&f, 7, 2, PETAL_FAILOVER_MEMORY);
	assert_int_equal(petal_failover_best(&f), -EAGAIN);
}

/* One that misses the primary may itself be cut off. */
static void may_run__takes_two_that_miss_the_primary(void **state)
{
	struct petal_record_cursor mine = end_at(1, 9), theirs = end_at(1, 3);
	struct petal_failover f;
	uint64_t now_ns = PETAL_S(5);

	(void)state;
	petal_failover_open(&f, 1);
	assert_false(petal_failover_may_run(&f, &mine, now_ns));
	petal_failover_suspect(&f, 4, now_ns);
	assert_false(petal_failover_may_run(&f, &mine, now_ns + PETAL_S(9)));
	petal_failover_heard(&f, 2, 3, PETAL_FAILOVER_MEMORY, &theirs, now_ns);
	assert_false(petal_failover_may_run(&f, &mine, now_ns));
	petal_failover_heard(&f, 2, 4, PETAL_FAILOVER_DISK, &theirs, now_ns);
	assert_false(petal_failover_may_run(&f, &mine, now_ns));
	petal_failover_heard(&f, 2, 4, PETAL_FAILOVER_MEMORY, &theirs, now_ns);
	assert_true(petal_failover_may_run(&f, &mine, now_ns));
	/* What their voice is worth is known later, or changes. */
	petal_failover_weigh(&f, 2, PETAL_FAILOVER_NONE);
	assert_false(petal_failover_may_run(&f, &mine, now_ns));
	petal_failover_weigh(&f, 2, PETAL_FAILOVER_MEMORY);
	assert_true(petal_failover_may_run(&f, &mine, now_ns));
	/* Their suspicion is old, or ours is over. */
	assert_false(petal_failover_may_run(
		&f, &mine, now_ns + PETAL_FAILOVER_FRESH_NS + 1));
	petal_failover_trust(&f);
	assert_false(petal_failover_may_run(&f, &mine, now_ns));
}

/* Exactly one of two that suspect each other goes first, whatever their logs. */
static void may_run__one_goes_first_and_the_other_is_patient(void **state)
{
	uint64_t now_ns = PETAL_S(5);

	(void)state;
	for (uint32_t n = 0; n < 16; n++) {
		struct petal_record_cursor a = end_at(n % 2, n / 2 % 2);
		struct petal_record_cursor b = end_at(n / 4 % 2, n / 8);
		struct petal_failover f, g;
		uint64_t late_ns = now_ns + PETAL_FAILOVER_PATIENCE_NS;

		petal_failover_open(&f, 0);
		petal_failover_open(&g, 2);
		petal_failover_suspect(&f, 1, now_ns);
		petal_failover_suspect(&g, 1, now_ns);
		petal_failover_heard(&f, 2, 1, PETAL_FAILOVER_MEMORY, &b,
				     now_ns);
		petal_failover_heard(&g, 0, 1, PETAL_FAILOVER_MEMORY, &a,
				     now_ns);
		assert_int_equal(petal_failover_may_run(&f, &a, now_ns),
				 !petal_failover_better(&b, &a));
		assert_int_equal(petal_failover_may_run(&f, &a, now_ns),
				 !petal_failover_may_run(&g, &b, now_ns));
		assert_true(petal_failover_may_run(&f, &a, late_ns));
		assert_true(petal_failover_may_run(&g, &b, late_ns));
	}
}

/* What is at disk2 is on one of any two disks, and on none of one. */
static void may_run_cold__takes_two_disks_and_time_or_three(void **state)
{
	struct petal_record_cursor mine = end_at(1, 9), theirs = end_at(1, 3);
	uint64_t now_ns = PETAL_S(5), late_ns = now_ns + PETAL_FAILOVER_COLD_NS;
	struct petal_failover f;

	(void)state;
	petal_failover_open(&f, 0);
	assert_false(petal_failover_may_run_cold(&f, &mine, 0, late_ns));
	petal_failover_suspect(&f, 4, now_ns);
	assert_false(petal_failover_may_run_cold(&f, &mine, 0, late_ns));
	petal_failover_heard(&f, 1, 4, PETAL_FAILOVER_NONE, &theirs, late_ns);
	petal_failover_heard(&f, 2, 3, PETAL_FAILOVER_DISK, &theirs, late_ns);
	assert_false(petal_failover_may_run_cold(&f, &mine, 0, late_ns));
	petal_failover_heard(&f, 2, 4, PETAL_FAILOVER_DISK, &theirs, late_ns);
	assert_true(petal_failover_may_run_cold(&f, &mine, 0, late_ns));
	assert_false(petal_failover_may_run_cold(&f, &mine, 0, late_ns - 1));
	petal_failover_heard(&f, 1, 4, PETAL_FAILOVER_DISK, &theirs, now_ns);
	petal_failover_heard(&f, 2, 4, PETAL_FAILOVER_DISK, &theirs, now_ns);
	assert_true(petal_failover_may_run_cold(&f, &mine, 0, now_ns));
	/* With memory left nothing is to be had from disks that it lacks. */
	petal_failover_heard(&f, 1, 4, PETAL_FAILOVER_MEMORY, &theirs, now_ns);
	assert_false(petal_failover_may_run_cold(&f, &mine, 1, now_ns));
	assert_false(petal_failover_may_run_cold(&f, &mine, 2, now_ns));
}

static void leeway__is_only_for_members_that_are_up(void **state)
{
	struct petal_record_cursor end = end_at(1, 3);
	uint64_t now_ns = PETAL_S(9);
	struct petal_failover f;

	(void)state;
	petal_failover_open(&f, 1);
	petal_failover_suspect(&f, 4, PETAL_S(1));
	f.leeway_ns = PETAL_S(10);
	petal_failover_heard(&f, 2, 4, PETAL_FAILOVER_DISK, &end, now_ns);
	assert_true(petal_failover_may_run_cold(&f, &end, 0, now_ns));
	/* Member 0 goes first. It is up, and then it misses the primary, too. */
	petal_failover_weigh(&f, 0, PETAL_FAILOVER_DISK);
	assert_false(petal_failover_may_run_cold(&f, &end, 0, now_ns));
	petal_failover_heard(&f, 0, 4, PETAL_FAILOVER_MEMORY, &end, now_ns);
	assert_false(petal_failover_may_run_cold(&f, &end, 0, now_ns));
	assert_false(petal_failover_may_run(&f, &end, now_ns));
	f.leeway_ns = PETAL_S(5);
	assert_true(petal_failover_may_run_cold(&f, &end, 0, now_ns));
	assert_true(petal_failover_may_run(&f, &end, now_ns));
	assert_true(petal_failover_may_run(&f, &end, now_ns + PETAL_MS(500)));
	assert_false(petal_failover_may_run(&f, &end, now_ns + PETAL_S(1)));
}

/* The one that is not there may have what no other has. */
static void may_run_last__one_memory_waits_for_all_others(void **state)
{
	struct petal_record_cursor end = end_at(1, 3);
	uint64_t now_ns = PETAL_S(5);
	struct petal_failover f;

	(void)state;
	petal_failover_open(&f, 0);
	petal_failover_suspect(&f, 4, now_ns);
	petal_failover_heard(&f, 1, 4, PETAL_FAILOVER_DISK, &end, now_ns);
	assert_false(petal_failover_may_run_last(&f, now_ns));
	petal_failover_heard(&f, 2, 3, PETAL_FAILOVER_NONE, &end, now_ns);
	assert_false(petal_failover_may_run_last(&f, now_ns));
	petal_failover_heard(&f, 2, 4, PETAL_FAILOVER_NONE, &end, now_ns);
	assert_true(petal_failover_may_run_last(&f, now_ns));
	/* Two memories decide by themselves, and who is the better goes first. */
	petal_failover_weigh(&f, 1, PETAL_FAILOVER_MEMORY);
	assert_false(petal_failover_may_run_last(&f, now_ns));
	petal_failover_weigh(&f, 1, PETAL_FAILOVER_DISK);
	now_ns += PETAL_FAILOVER_FRESH_NS + 1;
	assert_false(petal_failover_may_run_last(&f, now_ns));
	/* A member that dropped its log, or never had one, need not say so. */
	petal_failover_weigh(&f, 1, PETAL_FAILOVER_EMPTY);
	petal_failover_weigh(&f, 2, PETAL_FAILOVER_EMPTY);
	assert_true(petal_failover_may_run_last(&f, now_ns));
	petal_failover_trust(&f);
	assert_false(petal_failover_may_run_last(&f, now_ns));
}

/* Its disk was not asked for what others acknowledged meanwhile. */
static void is_late__whose_memory_others_have_outlived(void **state)
{
	struct petal_failover f;

	(void)state;
	petal_failover_open(&f, 0);
	/* A power cut everywhere, and one is long in coming back. */
	petal_failover_note(&f, false, false);
	assert_false(petal_failover_is_late(&f, 1));
	petal_failover_note(&f, false, true);
	petal_failover_note(&f, false, false);
	assert_true(petal_failover_is_late(&f, 0));
	assert_true(petal_failover_is_late(&f, 1));
	assert_false(petal_failover_is_late(&f, 2));
	/* The third may not see the memory that we see. */
	petal_failover_weigh(&f, 1, PETAL_FAILOVER_MEMORY);
	assert_true(petal_failover_is_late(&f, 2));
	petal_failover_weigh(&f, 1, PETAL_FAILOVER_DISK);
	assert_true(petal_failover_is_late(&f, 1));
	/* It has a vote again. */
	petal_failover_note(&f, true, false);
	petal_failover_note(&f, false, false);
	assert_false(petal_failover_is_late(&f, 1));
}

static void may_run_cold__the_best_log_goes_first(void **state)
{
	uint64_t now_ns = PETAL_S(5);

	(void)state;
	for (uint32_t n = 0; n < 64; n++) {
		struct petal_record_cursor ends[3] = {
			end_at(1 + n % 2, n / 2 % 2),
			end_at(1 + n / 4 % 2, n / 8 % 2),
			end_at(1 + n / 16 % 2, n / 32),
		};
		unsigned count = 0, first = 3;

		for (unsigned i = 0; i < 3; i++) {
			struct petal_failover f;

			petal_failover_open(&f, i);
			petal_failover_suspect(&f, 1, now_ns);
			for (unsigned j = 0; j < 3; j++)
				petal_failover_heard(&f, j, 1,
						     PETAL_FAILOVER_DISK,
						     &ends[j], now_ns);
			if (!petal_failover_may_run_cold(&f, &ends[i], 0,
							 now_ns))
				continue;
			count++;
			first = i;
		}
		assert_int_equal(count, 1);
		for (unsigned i = 0; i < 3; i++)
			assert_false(
				petal_failover_better(&ends[i], &ends[first]));
	}
}

/* By its start it has the epoch's whole past, and a later log has more. */
static void has_all__log_of_an_epoch_since_all_had_all(void **state)
{
	struct petal_record_cursor end = end_at(5, 9);

	(void)state;
	assert_true(petal_failover_has_all(&end, 5));
	assert_true(petal_failover_has_all(&end, 1));
	assert_false(petal_failover_has_all(&end, 6));
	assert_false(petal_failover_has_all(&end, 0));
	end = end_at(0, 0);
	assert_false(petal_failover_has_all(&end, 0));
	assert_false(petal_failover_has_all(&end, 1));
}

static void may_run_alone__waits_for_others_and_only_without_them(void **state)
{
	struct petal_record_cursor end = end_at(1, 3);
	uint64_t now_ns = PETAL_S(5), late_ns = now_ns + PETAL_S(30);
	struct petal_failover f;

	(void)state;
	petal_failover_open(&f, 0);
	assert_false(petal_failover_may_run_alone(&f, PETAL_S(30), late_ns));
	petal_failover_suspect(&f, 4, now_ns);
	assert_false(
		petal_failover_may_run_alone(&f, PETAL_S(30), late_ns - 1));
	assert_true(petal_failover_may_run_alone(&f, PETAL_S(30), late_ns));
	/* Of another epoch, or who cannot speak, is no help. */
	petal_failover_heard(&f, 1, 3, PETAL_FAILOVER_MEMORY, &end, late_ns);
	petal_failover_heard(&f, 2, 4, PETAL_FAILOVER_NONE, &end, late_ns);
	assert_true(petal_failover_may_run_alone(&f, PETAL_S(30), late_ns));
	petal_failover_heard(&f, 2, 4, PETAL_FAILOVER_DISK, &end, late_ns);
	assert_false(petal_failover_may_run_alone(&f, PETAL_S(30), late_ns));
	/* It was there, and is no more. */
	late_ns += PETAL_FAILOVER_FRESH_NS + 1;
	assert_true(petal_failover_may_run_alone(&f, PETAL_S(30), late_ns));
	petal_failover_trust(&f);
	assert_false(petal_failover_may_run_alone(&f, PETAL_S(30), late_ns));
}

/* What it said last holds, but not beyond the return of the primary. */
static void mute__until_it_says_otherwise_or_the_primary_is_back(void **state)
{
	struct petal_failover f;

	(void)state;
	petal_failover_open(&f, 0);
	petal_failover_suspect(&f, 4, PETAL_S(5));
	petal_failover_mute(&f, 1, true);
	petal_failover_mute(&f, 2, true);
	petal_failover_mute(&f, 2, false);
	assert_true(f.members[1].mute && !f.members[2].mute);
	petal_failover_trust(&f);
	assert_false(f.members[1].mute);
}

static void best__one_is_enough_when_a_loss_is_accepted(void **state)
{
	struct petal_record_cursor end = end_at(1, 1);
	struct petal_failover f;

	(void)state;
	petal_failover_open(&f, 1);
	petal_failover_fence(&f, 5, 1, PETAL_FAILOVER_MEMORY);
	petal_failover_fenced(&f, 0, 5, PETAL_FAILOVER_NONE, &end);
	assert_int_equal(petal_failover_best(&f), -EAGAIN);
	petal_failover_fenced(&f, 1, 5, PETAL_FAILOVER_MEMORY, &end);
	assert_int_equal(petal_failover_best(&f), 1);
}

/* A record that counts was in two memories. Their ends are known, or not. */
static void lost__is_within_the_second_longest_memory(void **state)
{
	const uint64_t unknown = PETAL_FAILOVER_UNKNOWN;
	const struct {
		uint64_t lsns[3], lacks[3], lost;
	} cases[] = {
		{ { 10, 10, 10 }, { 0, 0, 0 }, 0 },
		{ { 10, 8, 9 }, { 5, 2, 3 }, 2 },
		{ { 10, 8, 9 }, { 5, 2, 1 }, 0 },
		{ { 10, 8, 9 }, { 5, 6, 7 }, 5 },
		/* The third one, which nobody knows of, may have been the longest. */
		{ { 10, 8, 9 }, { 5, 2, unknown }, 5 },
		{ { 10, 8, 9 }, { 0, 2, unknown }, 0 },
		{ { 10, 8, 9 }, { 5, unknown, unknown }, unknown },
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct petal_failover f;

		petal_failover_open(&f, 0);
		petal_failover_fence(&f, 5, 2, PETAL_FAILOVER_DISK);
		for (unsigned n = 0; n < 3; n++) {
			const struct petal_record_cursor end = {
				.epoch = 4, .lsn = cases[i].lsns[n]
			};

			petal_failover_fenced(&f, n, 5, PETAL_FAILOVER_DISK,
					      &end);
			petal_failover_lacks(&f, n, 5, cases[i].lacks[n]);
		}
		assert_int_equal(petal_failover_best(&f), 0);
		assert_int_equal(petal_failover_lost(&f, 0), cases[i].lost);
	}
}

/* A log of the last epoch has all before; and one of before may lack all of that. */
static void lost__counts_within_an_epoch(void **state)
{
	const struct petal_record_cursor newer = { .epoch = 4, .lsn = 7 },
					 older = { .epoch = 3, .lsn = 9 };
	struct petal_failover f;

	(void)state;
	petal_failover_open(&f, 0);
	petal_failover_fence(&f, 5, 2, PETAL_FAILOVER_DISK);
	petal_failover_fenced(&f, 0, 5, PETAL_FAILOVER_DISK, &newer);
	petal_failover_lacks(&f, 0, 5, 0);
	petal_failover_fenced(&f, 1, 5, PETAL_FAILOVER_DISK, &older);
	assert_int_equal(petal_failover_lost(&f, 0), PETAL_FAILOVER_UNKNOWN);
	petal_failover_lacks(&f, 1, 5, 4);
	assert_int_equal(petal_failover_lost(&f, 0), 0);
}

/* Its primary began on what disks had, and ended before it told what that lacked. */
static void lost__epoch_that_was_never_opened_may_lack_more(void **state)
{
	const struct petal_record_cursor newer = { .epoch = 4, .lsn = 7 },
					 older = { .epoch = 3, .lsn = 9 };
	struct petal_failover f;

	(void)state;
	petal_failover_open(&f, 0);
	petal_failover_fence(&f, 5, 2, PETAL_FAILOVER_DISK);
	petal_failover_fenced(&f, 0, 5, PETAL_FAILOVER_DISK, &newer);
	for (unsigned n = 1; n < 3; n++) {
		petal_failover_fenced(&f, n, 5, PETAL_FAILOVER_DISK, &older);
		petal_failover_lacks(&f, n, 5, 4);
	}
	assert_int_equal(petal_failover_best(&f), 0);
	assert_int_equal(petal_failover_lost(&f, 0), PETAL_FAILOVER_UNKNOWN);
	petal_failover_lacks(&f, 0, 5, 0);
	assert_int_equal(petal_failover_lost(&f, 0), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(better__later_epoch_then_later_lsn),
		cmocka_unit_test(
			best__two_memories_or_the_best_of_all_that_is_left),
		cmocka_unit_test(fenced__answer_to_another_epoch_is_nothing),
		cmocka_unit_test(may_run__takes_two_that_miss_the_primary),
		cmocka_unit_test(
			may_run__one_goes_first_and_the_other_is_patient),
		cmocka_unit_test(
			may_run_cold__takes_two_disks_and_time_or_three),
		cmocka_unit_test(may_run_cold__the_best_log_goes_first),
		cmocka_unit_test(leeway__is_only_for_members_that_are_up),
		cmocka_unit_test(may_run_last__one_memory_waits_for_all_others),
		cmocka_unit_test(is_late__whose_memory_others_have_outlived),
		cmocka_unit_test(has_all__log_of_an_epoch_since_all_had_all),
		cmocka_unit_test(
			may_run_alone__waits_for_others_and_only_without_them),
		cmocka_unit_test(
			mute__until_it_says_otherwise_or_the_primary_is_back),
		cmocka_unit_test(best__one_is_enough_when_a_loss_is_accepted),
		cmocka_unit_test(lost__is_within_the_second_longest_memory),
		cmocka_unit_test(lost__counts_within_an_epoch),
		cmocka_unit_test(
			lost__epoch_that_was_never_opened_may_lack_more),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
