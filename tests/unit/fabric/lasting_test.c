/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests leases that go on in later epochs (fabric/log/lease_transfer.h), and queues with many
 * leases or many delayed messages. The purge of a queue has to end all of these.
 */
#include "tests/unit/fabric/heirs.h"

#define DAY_NS PETAL_S(24 * 3600)
#define MEMO_NS PETAL_MS(100)

static void changed(struct fixture *f)
{
	if (petal_lasting_changed(&f->d.worker.log, DUO_WORK))
		rest(f);
}

static struct petal_message take_lasting(struct fixture *f, bool is_detached)
{
	struct trio_actor holder = f->d.worker;
	struct petal_message message;

	holder.owner = petal_lasting_holder(&holder.log, DUO_WORK, holder.owner,
					    is_detached);
	assert_ok(trio_take(&holder, DUO_WORK, &message));
	assert_true(petal_queue_leave(
		queue_of(f),
		&(struct petal_queue_lease){ message.ordinal, message.lease }));
	changed(f);
	return message;
}

static int resume(struct fixture *f, struct trio_actor *actor,
		  struct petal_message *message)
{
	return petal_lasting_resume(&actor->log, actor->owner, f->d.t.now_ns,
				    message);
}

static void extend(struct fixture *f, struct petal_message message,
		   uint64_t for_ns)
{
	assert_ok(resume(f, &f->d.worker, &message));
	assert_ok(petal_queue_extend(
		queue_of(f),
		&(struct petal_queue_lease){ message.ordinal, message.lease },
		f->d.t.now_ns + for_ns));
	changed(f);
}

static int ack(struct fixture *f, struct trio_actor *actor,
	       struct petal_message message)
{
	const struct petal_log_owner *line = &actor->log.owners[actor->owner];
	int64_t err = resume(f, actor, &message);

	if (err == 0) {
		uint64_t sequence = trio_forward(actor, &message, 1, NULL, 0);

		rest(f);
		assert_int_equal(petal_load(&line->accepted_sequence,
					    PETAL_RELAXED),
				 sequence);
		err = (int64_t)petal_load(
			&line->outcomes[sequence % PETAL_LOG_WINDOW].lsn,
			PETAL_RELAXED);
	}
	return err < 0 ? (int)err : 0;
}

static struct petal_queue_counts counts_of(struct fixture *f)
{
	struct petal_queue_counts counts;

	petal_queue_counts(queue_of(f), &counts);
	petal_queue_add_outside(queue_of(f), &counts);
	return counts;
}

static void put_many(struct fixture *f, unsigned count,
		     struct petal_output output)
{
	struct petal_output outputs[100];

	output.queue = DUO_WORK;
	for (unsigned n = 0; n < count; n += 100) {
		for (unsigned i = 0; i < 100; i++)
			outputs[i] = output;
		assert_true(trio_forward(&f->d.source, NULL, 0, outputs, 100) >
			    0);
		rest(f);
	}
}

static void lease__goes_on_through_each_kind_of_epoch(void **state)
{
	struct fixture *f = *state;
	struct petal_message message;

	put(f, (struct petal_output){ .key = 1 });
	put(f, (struct petal_output){ .key = 1 });
	message = take_lasting(f, false);
	extend(f, message, 14 * DAY_NS);
	run(f, MEMO_NS);
	fail_over(f, PETAL_S(1));
	assert_none(f);
	assert_int_equal(counts_of(f).leased, 1);
	plan(f);
	assert_ok(resume(f, &f->d.worker, &message));
	/* The lease is this opening's now. */
	assert_int_equal(ack(f, &f->d.source, message), -ESTALE);
	run(f, PETAL_S(60));
	carry_all(f);
	reboot(f, 13 * DAY_NS);
	assert_none(f);
	assert_ok(ack(f, &f->d.worker, message));
	assert_int_equal(ack(f, &f->d.worker, message), -ESTALE);
	assert_int_equal(take(f).lsn, message.lsn + 1);
}

static void detached_lease__ends_at_its_deadline(void **state)
{
	struct fixture *f = *state;
	struct petal_message message, again;

	put_plain(f);
	message = take_lasting(f, true);
	run(f, MEMO_NS);
	fail_over(f, PETAL_S(1));
	/* The ring frees the record, although no taker has said that it has a copy. */
	carry_all(f);
	extend(f, message, PETAL_S(100));
	run(f, MEMO_NS);
	reboot(f, PETAL_S(20) - MEMO_NS);
	again = take_after(f, PETAL_S(80));
	assert_int_equal(again.redelivered, 1);
	assert_int_equal(again.ends.late, 1);
	assert_int_equal(ack(f, &f->d.worker, message), -ESTALE);
}

static void absent_holder__loses_its_lease_after_the_grace_time(void **state)
{
	struct fixture *f = *state;
	struct petal_message message, again;

	put_plain(f);
	message = take_lasting(f, false);
	plan(f);
	run(f, PETAL_LASTING_GRACE_NS - 1);
	assert_none(f);
	run(f, NEAR_NS);
	assert_int_equal(resume(f, &f->d.worker, &message), -ESTALE);
	again = take(f);
	assert_int_equal(again.redelivered, 1);
	assert_int_equal(again.ends.late + again.ends.died, 0);
}

static void plain_and_released_leases__end_with_the_epoch(void **state)
{
	struct fixture *f = *state;
	struct petal_message plain, released;

	put_plain(f);
	put_plain(f);
	plain = take(f);
	released = take_lasting(f, false);
	run(f, MEMO_NS);
	assert_ok(petal_queue_release(
		queue_of(f), &(struct petal_queue_lease){ released.ordinal,
							  released.lease }));
	changed(f);
	run(f, MEMO_NS);
	fail_over(f, PETAL_S(1));
	assert_int_equal(resume(f, &f->d.worker, &plain), -ESTALE);
	assert_int_equal(resume(f, &f->d.worker, &released), -ESTALE);
	assert_int_equal(take(f).lsn, plain.lsn);
	assert_int_equal(take(f).lsn, released.lsn);
}

/* No memo has the first lease, so the second one has the same number of deliveries. */
static void missed_lease__is_not_taken_for_the_next_one(void **state)
{
	struct fixture *f = *state;
	struct petal_message first, second;

	put_plain(f);
	first = take_lasting(f, true);
	fail_over(f, PETAL_S(1));
	second = take_lasting(f, true);
	assert_int_equal(second.redelivered, first.redelivered);
	plan(f);
	assert_int_equal(ack(f, &f->d.worker, first), -ESTALE);
	assert_ok(ack(f, &f->d.worker, second));
}

static void detached_lease__is_revived_until_the_next_take(void **state)
{
	struct fixture *f = *state;
	struct petal_message missed, late;

	put_plain(f);
	put_plain(f);
	missed = take_lasting(f, true);
	fail_over(f, PETAL_S(1));
	assert_int_equal(counts_of(f).ready, 2);
	assert_ok(ack(f, &f->d.source, missed));
	late = take_lasting(f, true);
	run(f, LEASE_NS + NEAR_NS);
	assert_int_equal(counts_of(f).ready, 1);
	assert_ok(resume(f, &f->d.source, &late));
	assert_none(f);
	run(f, PETAL_S(6));
	assert_ok(ack(f, &f->d.source, late));
	assert_int_equal(counts_of(f).done, 2);
}

static void death__ends_only_leases_that_are_not_detached(void **state)
{
	struct fixture *f = *state;
	struct petal_message attached, detached;

	put_plain(f);
	put_plain(f);
	detached = take_lasting(f, true);
	attached = take_lasting(f, false);
	petal_primary_bury(f->p, f->d.worker.owner);
	rest(f);
	reopen(f, &f->d.worker);
	assert_int_equal(take(f).lsn, attached.lsn);
	assert_none(f);
	assert_ok(ack(f, &f->d.source, detached));
}

static void more_slots__allow_more_leases_and_keep_the_others(void **state)
{
	struct fixture *f = *state;
	struct petal_message messages[300];

	put_many(f, 300, (struct petal_output){ 0 });
	for (unsigned n = 0; n < 256; n++)
		messages[n] = take_lasting(f, true);
	assert_none(f);
	f->slots = 512;
	plan(f);
	for (unsigned n = 256; n < 300; n++)
		messages[n] = take_lasting(f, true);
	assert_none(f);
	/* With fewer slots than leases, a lease waits for its slot. */
	f->slots = 256;
	plan(f);
	assert_int_equal(resume(f, &f->d.worker, &messages[299]), -EAGAIN);
	for (unsigned n = 0; n < 300; n++) {
		assert_none(f);
		assert_ok(ack(f, &f->d.worker, messages[n]));
	}
}

static void ready_message__passes_270000_delayed_ones(void **state)
{
	struct fixture *f = *state;
	struct petal_queue_counts counts;

	f->data_bytes = 32u << 20;
	plan(f);
	put_many(f, 300, (struct petal_output){ .after_ns = 1, .key = 7 });
	put_many(f, 270000, (struct petal_output){ .after_ns = DAY_NS });
	put(f, (struct petal_output){ .key = 7 });
	put_plain(f);
	run(f, NEAR_NS);
	counts = counts_of(f);
	assert_int_equal(counts.ready, 2);
	assert_int_equal(counts.delayed, 270000);
	assert_int_equal(counts.behind, 300);
	assert_int_equal(take(f).index, 0);
	assert_int_equal(take(f).length, 4);
	assert_none(f);
}

static void purge__ends_messages_in_each_state(void **state)
{
	struct fixture *f = *state;
	struct petal_message leased;
	uint64_t lsn;

	plan(f);
	put_plain(f);
	leased = take_lasting(f, true);
	put_many(f, 300, (struct petal_output){ .after_ns = DAY_NS });
	put_many(f, 300, (struct petal_output){ .key = 1 });
	put_many(f, 500, (struct petal_output){ 0 });
	lsn = f->p->accepted.lsn;
	assert_false(petal_primary_purge(f->p, 0, lsn));
	assert_none(f);
	put(f, (struct petal_output){ .key = 1 });
	run(f, PETAL_S(1));
	assert_true(petal_primary_purge(f->p, 0, lsn));
	assert_int_equal(ack(f, &f->d.worker, leased), -ESTALE);
	plan(f);
	assert_true(take(f).lsn > lsn);
	assert_int_equal(counts_of(f).enqueued, 1);
}

/* Takes a keyed message between two looks of the primary, as an opening does. */
static struct petal_message take_noted(struct fixture *f, uint64_t key)
{
	struct petal_message message;
	struct petal_mpsc_claim claim;

	put(f, (struct petal_output){ .key = key });
	message = take_lasting(f, false);
	assert_ok(
		trio_claim(&f->d.worker, petal_lasting_note_bytes(1), &claim));
	assert_ok(petal_lasting_note(&f->d.worker.log, &claim, &message, 1, 0));
	rest(f);
	return message;
}

static void
noted_lease__survives_a_failover_at_once_with_its_secret(void **state)
{
	struct fixture *f = *state;
	struct petal_message message = take_noted(f, 1);
	const struct petal_memo_secret secret = f->p->queues.memos.secret;

	fail_over(f, PETAL_S(1));
	assert_none(f);
	carry_all(f);
	plan(f);
	assert_int_equal(secret.magic, PETAL_MEMO_SECRET_MAGIC);
	assert_memory_equal(&secret, &f->p->queues.memos.secret,
			    sizeof(secret));
	assert_ok(ack(f, &f->d.worker, message));
}

static void heartbeats__keep_only_their_own_lease(void **state)
{
	struct fixture *f = *state;
	struct petal_message busy = take_noted(f, 1), dead = take_noted(f, 2);

	fail_over(f, PETAL_S(1));
	for (unsigned n = 0; n < 20; n++) {
		run(f, PETAL_S(3));
		assert_ok(petal_lasting_vouch(&f->d.worker.log, f->d.t.now_ns,
					      &busy));
	}
	assert_int_equal(take(f).lsn, dead.lsn);
	run(f, PETAL_LASTING_GRACE_NS - 1);
	assert_none(f);
	run(f, PETAL_S(2));
	assert_int_equal(take(f).lsn, busy.lsn);
}

static void dead_front__leaves_keyed_leases_for_the_grace_time(void **state)
{
	struct fixture *f = *state;
	struct petal_message busy = take_noted(f, 1), dead = take_noted(f, 2);
	struct petal_message plain = take_noted(f, 0);

	petal_store(&f->p->log->owners[f->d.worker.owner].is_shared, 1,
		    PETAL_RELAXED);
	petal_primary_bury(f->p, f->d.worker.owner);
	rest(f);
	reopen(f, &f->d.worker);
	assert_int_equal(take(f).lsn, plain.lsn);
	run(f, PETAL_LASTING_GRACE_NS - 1);
	assert_none(f);
	assert_ok(ack(f, &f->d.source, busy));
	run(f, PETAL_S(2));
	assert_int_equal(take(f).lsn, dead.lsn);
}

static void report(struct fixture *f, struct petal_message message,
		   uint64_t silent_ns)
{
	struct petal_mpsc_claim claim;

	assert_ok(
		trio_claim(&f->d.worker, petal_lasting_note_bytes(1), &claim));
	assert_ok(petal_lasting_note(&f->d.worker.log, &claim, &message, 1,
				     silent_ns));
	rest(f);
}

static void failover__keeps_the_silence_that_a_front_has_reported(void **state)
{
	struct fixture *f = *state;
	struct petal_message back = take_noted(f, 1), dead = take_noted(f, 2);

	report(f, back, PETAL_S(3));
	report(f, dead, PETAL_S(3));
	report(f, back, 0);
	fail_over(f, PETAL_S(1));
	run(f, PETAL_S(5));
	assert_none(f);
	run(f, PETAL_S(2));
	assert_int_equal(take(f).lsn, dead.lsn);
	run(f, PETAL_S(2));
	assert_none(f);
}

static void second_epoch__restarts_no_grace_time(void **state)
{
	struct fixture *f = *state;
	struct petal_message busy = take_noted(f, 1), dead = take_noted(f, 2);

	fail_over(f, PETAL_S(1));
	for (unsigned n = 0; n < 9; n++) {
		run(f, PETAL_S(1));
		assert_ok(petal_lasting_vouch(&f->d.worker.log, f->d.t.now_ns,
					      &busy));
	}
	plan(f);
	run(f, PETAL_LASTING_SILENT_NS - NEAR_NS);
	assert_none(f);
	run(f, 2 * NEAR_NS);
	assert_int_equal(take(f).lsn, dead.lsn);
	run(f, PETAL_S(6));
	assert_none(f);
}

static void
long_outage__gives_a_silent_holder_the_whole_grace_time(void **state)
{
	struct fixture *f = *state;

	report(f, take_noted(f, 1), PETAL_S(3));
	fail_over(f, PETAL_S(30));
	run(f, PETAL_LASTING_GRACE_NS - NEAR_NS);
	assert_none(f);
}

#define TERM_NS PETAL_S(2)

static int apply(struct fixture *f, uint64_t tenant)
{
	return petal_queue_apply(
		queue_of(f), f->d.worker.owner,
		(struct petal_queue_tenancy){ tenant, TERM_NS }, f->d.t.now_ns);
}

static void acquire(struct fixture *f, uint64_t tenant)
{
	assert_int_equal(apply(f, tenant), 1);
	rest(f);
	assert_int_equal(apply(f, tenant), 0);
}

static int renew(struct fixture *f, uint64_t tenant)
{
	return petal_queue_renew(queue_of(f), tenant, f->d.t.now_ns, TERM_NS);
}

static void hung_tenant__is_fenced_after_one_term(void **state)
{
	struct fixture *f = *state;
	struct trio_actor tenant = f->d.worker;
	struct petal_message message;

	put_plain(f);
	acquire(f, 7);
	assert_int_equal(trio_take(&tenant, DUO_WORK, &message), -EPERM);
	tenant.owner |= PETAL_QUEUE_TENANT;
	assert_ok(trio_take(&tenant, DUO_WORK, &message));
	run(f, TERM_NS - 1);
	assert_ok(renew(f, 7));
	run(f, TERM_NS - 1);
	assert_int_equal(apply(f, 8), -EBUSY);
	run(f, 1);
	acquire(f, 8);
	assert_int_equal(renew(f, 7), -ESTALE);
	trio_forward(&f->d.worker, &message, 1, NULL, 0);
	rest(f);
	assert_int_equal(f->p->counts.stale, 1);
	assert_int_equal(counts_of(f).ready, 1);
}

static void tenancy__and_its_end_survive_epochs(void **state)
{
	struct fixture *f = *state;

	acquire(f, 7);
	fail_over(f, PETAL_S(5));
	assert_int_equal(apply(f, 8), -EBUSY);
	carry_all(f);
	put_plain(f);
	reboot(f, DAY_NS);
	assert_ok(renew(f, 7));
	petal_queue_tie(queue_of(f), f->d.source.owner);
	petal_primary_bury(f->p, f->d.source.owner);
	rest(f);
	plan(f);
	assert_int_equal(renew(f, 7), -ESTALE);
	acquire(f, 8);
}

static void dead_tenant__is_replaced_one_term_after_a_failover(void **state)
{
	struct fixture *f = *state;

	acquire(f, 7);
	assert_ok(
		petal_queue_renew(queue_of(f), 7, f->d.t.now_ns, 2 * TERM_NS));
	rest(f);
	fail_over(f, PETAL_S(1));
	run(f, 2 * TERM_NS - NEAR_NS);
	assert_int_equal(apply(f, 8), -EBUSY);
	run(f, 2 * NEAR_NS);
	acquire(f, 8);
}

static void silent_tenant__gets_no_new_grace_time_by_failovers(void **state)
{
	struct fixture *f = *state;

	acquire(f, 7);
	assert_ok(petal_queue_renew(queue_of(f), 7, f->d.t.now_ns, DAY_NS));
	report(f,
	       (struct petal_message){ .queue = DUO_WORK,
				       .index = PETAL_LASTING_TENANT },
	       PETAL_S(3));
	fail_over(f, PETAL_S(1));
	run(f, PETAL_S(1));
	plan(f);
	run(f, PETAL_S(4));
	assert_int_equal(apply(f, 8), -EBUSY);
	run(f, PETAL_S(2));
	acquire(f, 8);
}

static void tenant__waits_for_the_leases_of_others(void **state)
{
	struct fixture *f = *state;
	struct petal_message message = take_noted(f, 0);

	assert_int_equal(apply(f, 7), -EBUSY);
	assert_ok(ack(f, &f->d.worker, message));
	acquire(f, 7);
}

static void lease__gets_a_slot_before_older_ready_messages(void **state)
{
	struct fixture *f = *state;
	struct petal_message busy;

	put_many(f, 300, (struct petal_output){ .after_ns = PETAL_S(1) });
	busy = take_noted(f, 1);
	fail_over(f, PETAL_S(2));
	carry_all(f);
	for (unsigned n = 0; n < 10; n++) {
		run(f, PETAL_S(3));
		assert_ok(petal_lasting_vouch(&f->d.worker.log, f->d.t.now_ns,
					      &busy));
	}
	assert_ok(ack(f, &f->d.worker, busy));
	for (unsigned n = 0; n < 300; n++) {
		struct petal_message message = take_lasting(f, false);

		assert_int_equal(message.index, n % 100);
		assert_ok(ack(f, &f->d.worker, message));
	}
}

/* Without its majority, a primary refuses heartbeats and renewals. */
static void lose_majority(struct fixture *f, uint64_t for_ns)
{
	petal_store(&f->p->log->marks->tenure_ns, 1, PETAL_RELAXED);
	run(f, for_ns);
	petal_store(&f->p->log->marks->tenure_ns, UINT64_MAX, PETAL_RELAXED);
	rest(f);
}

static void outage__does_not_count_against_a_worker(void **state)
{
	struct fixture *f = *state;
	struct petal_message busy = take_noted(f, 1), dead = take_noted(f, 2);

	fail_over(f, PETAL_S(1));
	lose_majority(f, PETAL_S(30));
	run(f, PETAL_S(3));
	assert_ok(petal_lasting_vouch(&f->d.worker.log, f->d.t.now_ns, &busy));
	run(f, PETAL_S(3));
	assert_int_equal(take(f).lsn, dead.lsn);
	assert_none(f);
}

static void outage__does_not_count_against_a_tenant(void **state)
{
	struct fixture *f = *state;

	acquire(f, 7);
	lose_majority(f, PETAL_S(30));
	run(f, PETAL_S(3));
	assert_ok(renew(f, 7));
	run(f, TERM_NS);
	acquire(f, 8);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(lease__goes_on_through_each_kind_of_epoch),
		TEST(detached_lease__ends_at_its_deadline),
		TEST(absent_holder__loses_its_lease_after_the_grace_time),
		TEST(plain_and_released_leases__end_with_the_epoch),
		TEST(missed_lease__is_not_taken_for_the_next_one),
		TEST(detached_lease__is_revived_until_the_next_take),
		TEST(death__ends_only_leases_that_are_not_detached),
		TEST(more_slots__allow_more_leases_and_keep_the_others),
		TEST(ready_message__passes_270000_delayed_ones),
		TEST(purge__ends_messages_in_each_state),
		TEST(noted_lease__survives_a_failover_at_once_with_its_secret),
		TEST(heartbeats__keep_only_their_own_lease),
		TEST(failover__keeps_the_silence_that_a_front_has_reported),
		TEST(second_epoch__restarts_no_grace_time),
		TEST(long_outage__gives_a_silent_holder_the_whole_grace_time),
		TEST(silent_tenant__gets_no_new_grace_time_by_failovers),
		TEST(dead_front__leaves_keyed_leases_for_the_grace_time),
		TEST(hung_tenant__is_fenced_after_one_term),
		TEST(tenancy__and_its_end_survive_epochs),
		TEST(dead_tenant__is_replaced_one_term_after_a_failover),
		TEST(tenant__waits_for_the_leases_of_others),
		TEST(lease__gets_a_slot_before_older_ready_messages),
		TEST(outage__does_not_count_against_a_worker),
		TEST(outage__does_not_count_against_a_tenant),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
