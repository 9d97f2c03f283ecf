/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A primary and those who put: what one that dies or stops leaves, and what it
 * is told of its records, and when.
 */
#include "tests/unit/fabric/primary.h"

/* ---- deaths ---- */

static void bury__claim_in_the_middle_becomes_padding(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;
	int64_t lsn;

	put(f, WORK, "before");
	assert_ok(trio_claim(&f->worker, 500, &claim));
	assert_int_equal(put(f, WORK, "behind"), 0); /* not decided */
	trio_rest(&f->t);
	trio_actor_die(&f->worker);
	trio_rest(&f->t);
	lsn = trio_outcome(&f->source, f->source.sequence);
	assert_true(lsn > 0);
	assert_int_equal(f->t.primary.counts.repaired, 1);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
	take(&f->source, WORK, "before");
	take(&f->source, WORK, "behind");
	assert_none(&f->source, WORK);
}

static void bury__what_was_published_counts_and_then_leases_return(void **state)
{
	struct duo *f = *state;
	struct petal_message first;

	put(f, WORK, "acknowledged");
	put(f, WORK, "held");
	trio_rest(&f->t);
	first = take(&f->worker, WORK, "acknowledged");
	take(&f->worker, WORK, "held");
	assert_true(trio_forward(&f->worker, &first, 1, NULL, 0) > 0);
	trio_actor_die(&f->worker);
	trio_rest(&f->t);
	take(&f->source, WORK, "held");
	assert_none(&f->source, WORK);
}

/* Of what one died, that had two in hand, nobody can say. */
static void bury__one_message_in_hand_may_be_the_cause(void **state)
{
	struct duo *f = *state;
	struct petal_message message;

	put(f, WORK, "poison");
	trio_rest(&f->t);
	for (unsigned i = 0; i < 3; i++) {
		message = take(&f->worker, WORK, "poison");
		assert_int_equal(message.redelivered, i);
		assert_int_equal(message.ends.died, i);
		assert_int_equal(message.ends.alone, i < 2 ? i : 1);
		if (i == 1) {
			put(f, WORK + 1, "other");
			trio_rest(&f->t);
			take(&f->worker, WORK + 1, "other");
		}
		trio_actor_die(&f->worker);
		trio_rest(&f->t);
		assert_true(trio_actor_open(&f->t, 2, &f->worker));
	}
}

static void bury__number_is_free_again_with_a_new_session(void **state)
{
	struct duo *f = *state;

	assert_false(trio_actor_open(&f->t, 2, &f->worker));
	trio_actor_die(&f->worker);
	assert_false(trio_actor_open(&f->t, 2, &f->worker));
	trio_rest(&f->t);
	assert_true(trio_actor_open(&f->t, 2, &f->worker));
	assert_int_equal(trio_put(&f->worker, WORK, "fresh", 5), 1);
	trio_step(&f->t);
	assert_true(trio_outcome(&f->worker, 1) > 0);
}

/* It had one message in hand, and owned its queue. */
static void quit__what_was_published_counts_and_nobody_died(void **state)
{
	struct duo *f = *state;
	struct petal_queue_counts counts;
	struct petal_message message;

	put(f, WORK, "acknowledged");
	put(f, WORK, "held");
	trio_rest(&f->t);
	assert_ok(petal_queue_own(&f->worker.log.queues[WORK - 1],
				  f->worker.owner));
	message = take(&f->worker, WORK, "acknowledged");
	take(&f->worker, WORK, "held");
	assert_true(trio_forward(&f->worker, &message, 1, NULL, 0) > 0);
	petal_primary_quit(&f->t.primary, f->worker.owner);
	trio_rest(&f->t);
	message = take(&f->source, WORK, "held");
	assert_int_equal(message.redelivered, 1);
	assert_int_equal(message.ends.died + message.ends.alone, 0);
	assert_none(&f->source, WORK);
	petal_queue_counts(&f->t.log.queues[WORK - 1], &counts);
	assert_int_equal(counts.reclaimed, 0);
	assert_int_equal(counts.done, 1);
	/* Its number is another one's now, whose death counts. */
	petal_log_close(&f->worker.log);
	assert_true(trio_actor_open(&f->t, 2, &f->worker));
	put(f, WORK, "next");
	trio_rest(&f->t);
	take(&f->worker, WORK, "next");
	trio_actor_die(&f->worker);
	trio_rest(&f->t);
	message = take(&f->source, WORK, "next");
	assert_int_equal(message.ends.died, 1);
}

/* What a producer leaves that stops in claim: before its swap, or after it. */
static void stop_in_claim(struct trio_actor *actor, bool swapped)
{
	struct petal_mpsc *ring = &actor->log.ring;
	uint64_t extent = petal_record_extent(200);
	uint64_t tail;

	assert_ok(petal_mpsc_make_room(ring, extent, &tail));
	petal_mpsc_intend(&ring->intents[actor->owner], tail, tail + extent);
	if (swapped)
		petal_store(&ring->shared->tail, tail + extent, PETAL_RELAXED);
}

static void bury__claim_without_a_name_becomes_padding(void **state)
{
	struct duo *f = *state;

	stop_in_claim(&f->worker, true);
	assert_int_equal(put(f, WORK, "behind"), 0);
	trio_actor_die(&f->worker);
	trio_rest(&f->t);
	assert_true(trio_outcome(&f->source, f->source.sequence) > 0);
	take(&f->source, WORK, "behind");
}

/* The wish of a dead producer is not that of the next with its number. */
static void bury__number_in_use_again_does_not_answer_for_the_dead(void **state)
{
	struct duo *f = *state;
	struct trio_actor third;

	trio_rest(&f->t);
	stop_in_claim(&f->worker, false);
	trio_actor_die(&f->worker);
	trio_rest(&f->t);
	assert_true(trio_actor_open(&f->t, 2, &f->worker));
	stop_in_claim(&f->source, true);
	trio_actor_die(&f->source);
	assert_true(trio_actor_open(&f->t, 3, &third));
	assert_int_equal(trio_put(&third, WORK, "behind", 6), 1);
	f->t.now_ns += PETAL_S(1);
	trio_rest(&f->t);
	assert_true(trio_outcome(&third, 1) > 0);
	take(&f->worker, WORK, "behind");
	petal_log_close(&third.log);
}

/* A producer that is only slow must not make the node's loop spin. */
static void bury__behind_a_living_claim_waits_without_spinning(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc_claim claim;
	uint64_t next_ns;

	assert_ok(trio_claim(&f->source, 100, &claim));
	assert_true(trio_put(&f->worker, WORK, "last words", 10) > 0);
	trio_actor_die(&f->worker);
	for (unsigned n = 0; n < 4; n++) {
		trio_step(&f->t);
		f->t.now_ns += 10;
	}
	assert_int_equal(f->t.step, 0);
	next_ns = petal_primary_next_ns(&f->t.primary);
	assert_in_range(next_ns, f->t.now_ns, f->t.now_ns + PETAL_MS(20));
	trio_publish(&f->source, &claim, 0, WORK, 100);
	f->t.now_ns = next_ns;
	trio_rest(&f->t);
	assert_false(f->t.primary.replication.owners[2].attached);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

static void stall__is_told_from_when_a_claim_is_in_the_way(void **state)
{
	struct duo *f = *state;
	struct petal_primary *primary = &f->t.primary;
	struct petal_mpsc_claim claim;
	uint64_t since_ns;
	uint32_t owner;

	put(f, 0, "before");
	trio_rest(&f->t);
	assert_int_equal(petal_primary_stalled_ns(primary), PETAL_CLOCK_NEVER);
	assert_ok(trio_claim(&f->source, 100, &claim));
	since_ns = f->t.now_ns;
	trio_step(&f->t);
	f->t.now_ns += PETAL_MS(7);
	trio_step(&f->t);
	assert_int_equal(petal_primary_stalled_ns(primary), since_ns);
	trio_publish(&f->source, &claim, 0, WORK, 100);
	trio_rest(&f->t);
	assert_int_equal(petal_primary_stalled_ns(primary), PETAL_CLOCK_NEVER);

	assert_ok(trio_claim(&f->source, 100, &claim));
	trio_step(&f->t);
	assert_int_equal(petal_primary_stalled_ns(primary), f->t.now_ns);
	petal_primary_depose(primary);
	assert_ok(petal_primary_expel(primary, &owner));
	assert_int_equal(owner, f->source.owner);
	assert_int_equal(petal_mpsc_publish(&f->source.log.ring, &claim),
			 -ESTALE);
}

/* Before a member goes for good, another one must have what counted. */
static void exclude__counts_no_more_and_another_has_to_cover(void **state)
{
	struct duo *f = *state;
	struct petal_primary *primary = &f->t.primary;

	put(f, 0, "before");
	trio_rest(&f->t);
	assert_true(petal_primary_covered(primary));
	f->t.hold[TRIO_WRITE][1] = true;
	put(f, 0, "at the second backup only");
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_MEM2));
	petal_primary_exclude(primary, 2);
	assert_false(petal_primary_covered(primary));
	put(f, 0, "counted by nobody but us");
	trio_rest(&f->t);
	assert_false(reached(f, PETAL_LEVEL_MEM2));
	f->t.hold[TRIO_WRITE][1] = false;
	trio_rest(&f->t);
	assert_true(petal_primary_covered(primary));
	assert_true(reached(f, PETAL_LEVEL_MEM2));
	assert_false(reached(f, PETAL_LEVEL_MEM3));
	petal_primary_admitted(primary, 2);
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_MEM3));
}

/* ---- signals ---- */

static void signal__owner_is_told_when_its_level_is_reached(void **state)
{
	struct duo *f = *state;
	struct petal_log_owner *line = &f->t.log.owners[1];

	put(f, WORK, "wait for me");
	petal_store(&line->signal_level, PETAL_LEVEL_MEM3, PETAL_RELAXED);
	petal_store(&line->signal_pos, end_of(f), PETAL_RELAXED);
	f->t.hold[TRIO_ACK][2] = true;
	trio_rest(&f->t);
	assert_int_equal(f->t.signals, 0);
	f->t.hold[TRIO_ACK][2] = false;
	trio_rest(&f->t);
	assert_int_equal(f->t.signals, 1);
	assert_int_equal(petal_load(&line->signal_pos, PETAL_RELAXED), 0);
	put(f, WORK, "and no more");
	trio_rest(&f->t);
	assert_int_equal(f->t.signals, 1);
	petal_store(&line->signal_level, 999, PETAL_RELAXED);
	petal_store(&line->signal_pos, 1, PETAL_RELAXED);
	put(f, WORK, "nonsense");
	trio_rest(&f->t);
	assert_int_equal(f->t.signals, 1);
}

static void signal__taker_is_told_once_of_its_level_and_a_message(void **state)
{
	struct duo *f = *state;
	struct petal_log_owner *line = &f->t.log.owners[1];

	/* The first message is for another queue, so only the level has a signal. */
	for (unsigned i = 1; i <= 2; i++) {
		put(f, i == 1 ? WORK + 1 : WORK, "wait for me");
		petal_store(&line->wants, 1u << (WORK - 1), PETAL_RELAXED);
		petal_store(&line->signal_level, PETAL_LEVEL_MEM2,
			    PETAL_RELAXED);
		petal_store(&line->signal_pos, end_of(f), PETAL_RELAXED);
		trio_rest(&f->t);
		assert_int_equal(f->t.signals, i);
		assert_int_equal(petal_load(&line->signal_pos, PETAL_RELAXED),
				 0);
	}
	assert_int_equal(petal_load(&line->wants, PETAL_RELAXED), 0);
}

static bool rang(struct petal_log_owner *line, uint32_t *seen)
{
	uint32_t before = *seen;

	*seen = petal_load(&line->bell.sequence, PETAL_RELAXED);
	return *seen != before;
}

static void bell__rings_for_the_level_that_its_owner_waits_for(void **state)
{
	struct duo *f = *state;
	struct petal_log_owner *line = &f->t.log.owners[1];
	uint32_t seen = 0;

	put(f, WORK, "wait for me");
	petal_store(&line->wait, petal_log_wait(end_of(f), PETAL_LEVEL_MEM3),
		    PETAL_RELAXED);
	petal_doorbell_arm(&line->bell);
	f->t.hold[TRIO_ACK][2] = true;
	trio_rest(&f->t);
	assert_true(reached(f, PETAL_LEVEL_MEM2));
	assert_false(rang(line, &seen));
	f->t.hold[TRIO_ACK][2] = false;
	trio_rest(&f->t);
	assert_true(rang(line, &seen));
	/* It does not sleep any more. */
	put(f, WORK, "and no more");
	trio_rest(&f->t);
	assert_false(rang(line, &seen));
}

static void bell__rings_for_a_refusal_at_once(void **state)
{
	struct duo *f = *state;
	struct petal_log_owner *line = &f->t.log.owners[1];
	uint32_t seen = 0;

	trio_cut(&f->t, 1);
	trio_cut(&f->t, 2);
	petal_store(&line->wait,
		    petal_log_wait(UINT64_C(1) << 40, PETAL_LEVEL_DISK3),
		    PETAL_RELAXED);
	petal_doorbell_arm(&line->bell);
	assert_true(put(f, 99, "for no queue of ours") < 0);
	assert_true(rang(line, &seen));
}

static void bell__rings_when_nothing_will_come(void **state)
{
	struct duo *f = *state;
	struct petal_log_owner *line = &f->t.log.owners[1];
	uint32_t seen = 0;

	petal_store(&line->wait,
		    petal_log_wait(UINT64_C(1) << 40, PETAL_LEVEL_DISK3),
		    PETAL_RELAXED);
	petal_doorbell_arm(&line->bell);
	petal_primary_depose(&f->t.primary);
	assert_true(rang(line, &seen));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(bury__claim_in_the_middle_becomes_padding),
		TEST(bury__claim_without_a_name_becomes_padding),
		TEST(bury__what_was_published_counts_and_then_leases_return),
		TEST(bury__number_in_use_again_does_not_answer_for_the_dead),
		TEST(bury__one_message_in_hand_may_be_the_cause),
		TEST(quit__what_was_published_counts_and_nobody_died),
		TEST(bury__number_is_free_again_with_a_new_session),
		TEST(bury__behind_a_living_claim_waits_without_spinning),
		TEST(exclude__counts_no_more_and_another_has_to_cover),
		TEST(stall__is_told_from_when_a_claim_is_in_the_way),
		TEST(signal__owner_is_told_when_its_level_is_reached),
		TEST(signal__taker_is_told_once_of_its_level_and_a_message),
		TEST(bell__rings_for_the_level_that_its_owner_waits_for),
		TEST(bell__rings_for_a_refusal_at_once),
		TEST(bell__rings_when_nothing_will_come),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
