/* SPDX-License-Identifier: Apache-2.0 */
/* Extensions and releases, and the tallies that are stored before them. */
#include "actors/durable/worker.h"

/* An extension, a release, or a sign for other workers. */
struct change {
	struct store_call call;
	struct petal_durable *durable;
	struct store_receipt receipt;
	struct store_output sign;
	struct turn_tally stored; /* the sign's bytes, if it has any */
	struct turn *orphan;      /* if the release fails; NULL: none */
};

static void revoke_lease(struct worker *worker,
			 const struct store_receipt *receipt)
{
	struct turn *turn;

	TAILQ_FOREACH(turn, &worker->held, held)
	{
		turn->is_revoked |=
			memcmp(&turn->receipt, receipt, sizeof(*receipt)) == 0;
	}
}

static void on_change(struct store_call *call, int result, const char *why)
{
	struct change *change = STORE_OF(call, struct change, call);

	(void)why;
	if (change->orphan != NULL && result < 0)
		orphans_add(change->orphan);
	else if (change->orphan != NULL)
		turn_free(change->orphan);
	change->durable->worker.releases -= call->verb == STORE_RELEASE;
	if (call->verb == STORE_EXTEND && result == -ESTALE)
		revoke_lease(&change->durable->worker, &change->receipt);
	change->durable->is_due = true;
	free(change);
}

int lease_change(struct turn *turn, enum store_verb verb, uint64_t for_ns,
		 int reason)
{
	struct petal_durable *durable = turn->kind->durable;
	struct change *change = durable->is_closing ? NULL
						    : malloc(sizeof(*change));

	if (change == NULL)
		return -ENOMEM;
	*change = (struct change){
		.call = {
			.verb = verb,
			.for_ns = for_ns,
			.deadline_ns = petal_clock_now_ns() + turn->kind->settings.lease_ns,
			.receipts = &change->receipt,
			.receipt_count = 1,
			.reason = reason,
			.done = on_change,
		},
		.durable = durable,
		.receipt = turn->receipt,
		.orphan = verb == STORE_RELEASE && turn->run != 0 ? turn : NULL,
	};
	durable->worker.releases += verb == STORE_RELEASE;
	/* The lease may outlast a long outage, if it was extended before. */
	if (turn->until_ns > change->call.deadline_ns)
		change->call.deadline_ns = turn->until_ns;
	durable->worker.is_urgent = true;
	durable_start(durable, &change->call);
	return 0;
}

int lease_extend(struct turn *turn, uint64_t now_ns, uint64_t for_ns)
{
	turn->until_ns = now_ns + for_ns + MARGIN_NS;
	return lease_change(turn, STORE_EXTEND, with_margins(for_ns), 0);
}

uint64_t lease_sign_key(const struct turn *turn)
{
	return petal_mix(turn_tally_key(turn) + turn->tally.run) | 1;
}

void lease_leave_sign(const struct turn *turn, uint64_t key,
		      const struct turn_tally *tally, uint64_t for_ns)
{
	struct petal_durable *durable = turn->kind->durable;
	struct change *change = malloc(sizeof(*change));

	if (change == NULL)
		return;
	*change = (struct change){
		.call = {
			.verb = STORE_COMMIT,
			.deadline_ns = turn->until_ns + MARGIN_NS,
			.outputs = &change->sign,
			.output_count = 1,
			.done = on_change,
		},
		.durable = durable,
		.sign = {
			.queue = STORE_ANSWERS,
			.effect = STORE_SET,
			.length = tally != NULL ? sizeof(*tally) : 0,
			.bytes = &change->stored,
			.key = key,
			.expires_ns = for_ns,
		},
	};
	if (tally != NULL)
		change->stored = swapped(*tally);
	durable_start(durable, &change->call);
}

/* The turn must be in none of the lists that use its link. */
static void detach(struct turn *turn)
{
	struct worker *worker = &turn->kind->durable->worker;

	if (worker->suspect == turn)
		process_dismiss_suspect(worker);
	if (worker->counting == turn)
		worker->counting = NULL;
	if (turn->has_begun && --worker->begun == 0)
		process_show_idle(worker);
	turn->has_begun = false;
	turn->is_sent = false;
	TAILQ_REMOVE(&worker->held, turn, held);
	if (turn->postponements > 0)
		turn->kind->postponed--;
	else
		turn->kind->held--;
	turn->postponements = 0;
}

void lease_drop(struct turn *turn)
{
	detach(turn);
	turn_free(turn);
}

void lease_release(struct turn *turn, uint64_t after_ns, int reason)
{
	if (lease_change(turn, STORE_RELEASE, after_ns, reason) == 0 &&
	    turn->run != 0)
		detach(turn);
	else
		lease_drop(turn);
}

void lease_keep(struct turn *turn)
{
	struct worker *worker = &turn->kind->durable->worker;

	worker->keep_ns = sooner(worker->keep_ns, renewal_ns(turn));
}

void lease_keep_all(struct worker *worker, uint64_t now_ns)
{
	struct turn *turn;

	worker->keep_ns = PETAL_CLOCK_NEVER;
	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->stage == TURN_RUNNING)
			continue;
		if (renewal_ns(turn) <= now_ns)
			lease_extend(turn, now_ns,
				     turn->kind->settings.lease_ns);
		lease_keep(turn);
	}
}

/* Tallies. */

static void on_note(struct store_call *call, int result, const char *why)
{
	struct note *note = STORE_OF(call, struct note, call);
	struct petal_durable *durable = note->turn->kind->durable;

	/* A full budget must not stop the message. */
	if ((result == -ENOBUFS || result == -EDQUOT) &&
	    note->outputs[0].expires_ns > STORE_BRIEF_NS) {
		note->outputs[0].expires_ns = STORE_BRIEF_NS;
		note->call = (struct store_call){
			.verb = STORE_COMMIT,
			.deadline_ns = PETAL_CLOCK_NEVER,
			.outputs = note->outputs,
			.output_count = 1,
			.done = on_note,
		};
		durable_start(durable, &note->call);
		return;
	}
	durable->is_due = true;
	note->turn->has_tally |= result >= 0;
	note->then(note, result, why);
	free(note);
}

void lease_store_tally(struct turn *turn, struct note sequel)
{
	struct petal_durable *durable = turn->kind->durable;
	bool is_late = durable->is_closing ||
		       petal_clock_now_ns() > turn->until_ns + MARGIN_NS;
	struct note *note = is_late ? NULL : malloc(sizeof(*note));

	sequel.turn = turn;
	if (note == NULL) {
		sequel.then(&sequel, is_late ? -ESTALE : -ENOMEM,
			    DURABLE_NO_MEMORY);
		return;
	}
	*note = sequel;
	note->stored = swapped(turn->tally);
	note->outputs[0] = (struct store_output){
		.queue = STORE_ANSWERS,
		.effect = STORE_SET,
		.length = sizeof(note->stored),
		.bytes = &note->stored,
		.key = turn_tally_key(turn),
		.expires_ns = LEASE_MAX_NS,
	};
	note->outputs[1] = (struct store_output){
		.queue = STORE_ANSWERS,
		.effect = STORE_SET,
		.length = (uint32_t)strlen(turn->public.method),
		.bytes = turn->public.method,
		.key = durable_waiting_key(turn->public.actor),
		.expires_ns = sequel.after_ns < STORE_BRIEF_NS / 2
				      ? STORE_BRIEF_NS
				      : sequel.after_ns + STORE_BRIEF_NS,
	};
	note->call = (struct store_call){
		.verb = STORE_COMMIT,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.outputs = note->outputs,
		.output_count = turn->is_unknown ? 2 : 1,
		.done = on_note,
	};
	turn->stage = TURN_CHECKING;
	lease_keep(turn);
	durable_start(durable, &note->call);
}

bool lease_is_orphaned(struct turn *turn, int result)
{
	if (result != -ESTALE || turn->run == 0)
		return false;
	detach(turn);
	orphans_add(turn);
	return true;
}

void lease_on_noted(const struct note *note, int result, const char *why)
{
	(void)why;
	if (!lease_is_orphaned(note->turn, result))
		lease_release(note->turn, note->after_ns, note->reason);
}

void lease_uncount(struct turn *turn)
{
	if (!turn->is_counted)
		return;
	--*runs_of(turn);
	turn->tally.run = 0;
	turn->is_counted = false;
}

void lease_give_back(struct turn *turn, uint64_t after_ns, int reason)
{
	/* The end of its lease will make it a dead letter. */
	if (turn->is_spent) {
		lease_drop(turn);
		return;
	}
	if (!turn->is_counted && reason != -EAGAIN) {
		lease_release(turn, after_ns, reason);
		return;
	}
	lease_uncount(turn);
	lease_store_tally(turn, (struct note){ .then = lease_on_noted,
					       .after_ns = after_ns,
					       .reason = reason });
}

void lease_start_check(struct turn *turn, struct store_call call)
{
	turn->check = call;
	turn->check.deadline_ns = PETAL_CLOCK_NEVER;
	turn->stage = TURN_CHECKING;
	lease_keep(turn);
	durable_start(turn->kind->durable, &turn->check);
}

bool lease_has_checked(struct turn *turn, int result, const char *why)
{
	turn->kind->durable->is_due = true;
	if (result >= 0)
		return true;
	if (result != -ESTALE)
		durable_fail(turn->kind->durable, 0,
			     "cannot count the tries of a message: %s", why);
	lease_give_back(turn, backoff_ns(turn), -ECANCELED);
	return false;
}
