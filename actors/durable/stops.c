/* SPDX-License-Identifier: Apache-2.0 */
/* Which turns may begin, and which failures count, during a stop or a hang. */
#include "actors/durable/worker.h"

static enum durable_order order_of(const struct petal_durable *durable)
{
	const struct worker *worker = &durable->worker;
	uint32_t order = worker->watch == NULL
				 ? DURABLE_ORDER_NONE
				 : petal_load(&worker->watch->order,
					      PETAL_SEQ_CST(DRAIN));

	if (order > DURABLE_ORDER_ABORT ||
	    (durable->is_stopping && order != DURABLE_ORDER_ABORT))
		return DURABLE_ORDER_DRAIN;
	return order == DURABLE_ORDER_NONE && worker->hung_ns != 0
		       ? DURABLE_ORDER_FINISH
		       : order;
}

bool stop_has_begun(const struct petal_durable *durable)
{
	return order_of(durable) != DURABLE_ORDER_NONE;
}

bool stop_runs_protected(const struct worker *worker)
{
	uint64_t now_ns = petal_clock_now_ns();
	const struct turn *turn;

	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->stage == TURN_RUNNING && !turn->is_provisional &&
		    turn->until_ns > now_ns)
			return true;
	}
	return false;
}

bool stop_is_draining(const struct petal_durable *durable)
{
	enum durable_order order = order_of(durable);

	if (order == DURABLE_ORDER_FINISH)
		return !stop_runs_protected(&durable->worker);
	return order == DURABLE_ORDER_DRAIN || order == DURABLE_ORDER_ABORT;
}

bool stop_allows_provisional(const struct turn *turn)
{
	return turn->public.tries < turn->kind->settings.tries &&
	       !is_suspect(turn);
}

/*
 * A provisional run that fails may leave one more hung call behind. So its message comes back often
 * enough to find a healthy worker, but runs here only after 1, 2, 4, ... releases.
 */
static bool backs_off(const struct turn *turn)
{
	unsigned returned = turn->taken.ends.returned;

	return turn->taken.ends.last[0].reason == -EBUSY &&
	       (returned & (returned - 1)) != 0;
}

static void leave_to_healthy(struct turn *turn)
{
	lease_give_back(turn,
			stop_is_draining(turn->kind->durable)
				? 1
				: offer_spacing_ns(turn, backoff_ns(turn)),
			-EBUSY);
}

bool stop_withhold(struct turn *turn)
{
	if (!stop_has_begun(turn->kind->durable) ||
	    (stop_allows_provisional(turn) && !backs_off(turn)))
		return false;
	leave_to_healthy(turn);
	return true;
}

void stop_settle_provisional(struct petal_durable *durable)
{
	enum durable_order order = order_of(durable);
	struct turn *turn;

	if (!durable->worker.has_provisional ||
	    (order != DURABLE_ORDER_NONE && order != DURABLE_ORDER_ABORT))
		return;
	durable->worker.has_provisional = false;
	TAILQ_FOREACH(turn, &durable->worker.held, held)
	{
		if (order == DURABLE_ORDER_NONE)
			turn->is_provisional = false;
		if (!turn->is_provisional || turn->stage != TURN_RUNNING)
			continue;
		/* The process is killed before the next run begins. */
		lease_change(turn, STORE_RELEASE,
			     DURABLE_WATCH_ABORT_NS + MARGIN_NS, -ECANCELED);
		turn->is_late = true;
	}
}

static bool may_have_caused_hang(const struct turn *turn)
{
	const struct petal_durable *durable = turn->kind->durable;

	return durable->worker.hung_ns != 0 && !turn->is_provisional &&
	       !durable->is_stopping;
}

/* A message that hangs each worker has to become a dead letter in the end. */
bool petal_turn_is_spared(struct petal_turn *turn)
{
	const struct turn *own = turn_of(turn);

	return !own->is_spent && stop_has_begun(own->kind->durable) &&
	       !(may_have_caused_hang(own) &&
		 own->tally.spared >= own->kind->settings.tries);
}

void stop_spare(struct turn *turn, uint64_t pause_ns)
{
	uint64_t after_ns = pause_ns + (pause_ns == 0);

	if (may_have_caused_hang(turn)) {
		turn->tally.spared++;
		lease_uncount(turn);
		lease_store_tally(turn, (struct note){ .then = lease_on_noted,
						       .after_ns = after_ns,
						       .reason = -ECANCELED });
	} else if (turn->is_provisional && pause_ns == 0) {
		leave_to_healthy(turn);
	} else {
		lease_give_back(turn, after_ns, -ECANCELED);
	}
}

void petal_durable_set_hung(struct petal_durable *durable, bool is_hung)
{
	if (is_hung != (durable->worker.hung_ns != 0))
		durable->worker.hung_ns = is_hung ? petal_clock_now_ns() : 0;
	durable->is_due = true;
}

bool stop_has_cut_short(struct turn *turn, int result)
{
	if (!petal_turn_is_spared(&turn->public))
		return false;
	if (result == -EAGAIN || result == -EINTR || result == -ENOSYS)
		return true;
	return (result != 0 || turn->is_failed) && !turn->public.is_ask;
}
