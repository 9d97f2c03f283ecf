/* SPDX-License-Identifier: Apache-2.0 */
/* A worker shows its leases to its supervisor (watch.h) and the other workers of its process. */
#include "actors/durable/worker.h"

/*
 * A handler may be slow only once in each process, so one try has to last until it is warm. That is
 * the first try that runs alone, or an earlier one if no other would follow it.
 */
static bool needs_patience(const struct turn *turn)
{
	uint32_t tries = turn->kind->settings.tries;

	return turn->public.tries - turn->tally.retries ==
	       sooner(shared_losses(turn->kind) + 1, tries - (tries > 1));
}

uint64_t status_show_lease(struct worker *worker, uint64_t now_ns)
{
	uint64_t due_ns = PETAL_CLOCK_NEVER, last_ns = worker->hung_ns;
	bool has_finished = false, is_patient = false;
	const struct turn *turn;

	if (worker->watch == NULL && worker->process == &worker->simulated)
		return due_ns;
	if (worker->is_in_handler) {
		due_ns = last_ns = worker->current->until_ns;
		is_patient = needs_patience(worker->current);
	} else {
		TAILQ_FOREACH(turn, &worker->held, held)
		{
			if (turn->stage != TURN_RUNNING) {
				has_finished |= turn->has_begun;
			} else if (turn->until_ns > now_ns) {
				due_ns = sooner(due_ns, turn->until_ns);
				if (turn->until_ns > last_ns)
					last_ns = turn->until_ns;
				is_patient |= needs_patience(turn);
			} else if (worker->hung_ns != 0) {
				is_patient |= needs_patience(turn);
			}
		}
	}
	/* A finished turn keeps the worker busy until its commit, which comes soon. */
	if (due_ns != PETAL_CLOCK_NEVER)
		process_show_busy(worker, now_ns, due_ns);
	else if (has_finished)
		process_show_busy(worker, now_ns, now_ns + MARGIN_NS);
	if (worker->watch != NULL) {
		petal_store(&worker->watch->needs_patience, is_patient,
			    PETAL_RELAXED);
		petal_store(&worker->watch->due_ns, last_ns, PETAL_RELAXED);
	}
	return due_ns;
}

/* Until then, the worker's end would cost a turn that has kept its lease, or an orphan. */
static uint64_t last_lease_ns(const struct worker *worker)
{
	const struct turn *turn;
	uint64_t last_ns = 0;

	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->has_begun && !turn->is_sent &&
		    turn->until_ns > last_ns)
			last_ns = turn->until_ns;
	}
	for (const struct kind *kind = worker->kinds; kind != NULL;
	     kind = kind->next) {
		TAILQ_FOREACH(turn, &kind->orphans, held)
		{
			if (turn->until_ns > last_ns)
				last_ns = turn->until_ns;
		}
	}
	return last_ns;
}

void status_show_begun(const struct worker *worker, const struct turn *turn)
{
	if (worker->watch != NULL &&
	    turn->until_ns > petal_load(&worker->watch->last_ns, PETAL_RELAXED))
		petal_store(&worker->watch->last_ns, turn->until_ns,
			    PETAL_RELAXED);
}

/* The bits also cover the turns that may begin before the next call. */
static uint32_t work_of(const struct petal_durable *durable)
{
	const struct worker *worker = &durable->worker;
	uint32_t work = DURABLE_WORK_BUSY;
	const struct turn *turn;

	if (!stop_has_begun(durable))
		return TAILQ_EMPTY(&worker->held)
			       ? 0
			       : work | DURABLE_WORK_PROTECTED;
	if (worker_is_idle(worker))
		return 0;
	if (worker->hung_ns != 0)
		work |= DURABLE_WORK_HUNG;
	if (stop_runs_protected(worker) || orphans_wait(worker))
		work |= DURABLE_WORK_PROTECTED;
	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->is_provisional || turn->stage == TURN_READY)
			work |= DURABLE_WORK_PROVISIONAL;
		else if (turn->has_begun && turn->stage != TURN_RUNNING &&
			 (!turn->is_sent || turn->run != 0))
			work |= DURABLE_WORK_PROTECTED;
	}
	return work;
}

void status_show_work(const struct petal_durable *durable)
{
	const struct worker *worker = &durable->worker;

	if (worker->watch == NULL)
		return;
	petal_store(&worker->watch->last_ns, last_lease_ns(worker),
		    PETAL_RELAXED);
	petal_store(&worker->watch->work, work_of(durable),
		    PETAL_SEQ_CST(DRAIN));
}

void status_show_kinds(struct worker *worker)
{
	unsigned i = 0;

	if (worker->watch == NULL || !worker->has_new_kind)
		return;
	worker->has_new_kind = false;
	for (const struct kind *kind = worker->kinds;
	     kind != NULL && i < DURABLE_WATCH_KINDS; kind = kind->next)
		petal_store(&worker->watch->kinds[i++],
			    durable_watch_mark(kind->name), PETAL_RELAXED);
}
