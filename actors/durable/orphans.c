/* SPDX-License-Identifier: Apache-2.0 */
/* Counted runs that wait for their messages to come back after an outage. */
#include "actors/durable/worker.h"

/* So long a worker waits for its orphan's message. */
#define ORPHAN_NS PETAL_MS(2 * OFFER_MS)

/* Finds out whether the tally of a message still names the run of an orphan. */
struct inquiry {
	struct store_call call;
	struct kind *kind;
	uint32_t run;
	bool is_named;
};

void orphans_remove(struct turn *turn)
{
	TAILQ_REMOVE(&turn->kind->orphans, turn, held);
	turn->kind->orphan_count--;
}

void orphans_trim(struct kind *kind, uint32_t most)
{
	while (kind->orphan_count > most) {
		struct turn *turn = TAILQ_FIRST(&kind->orphans);

		orphans_remove(turn);
		turn_free(turn);
	}
}

static void on_inquiry_item(struct store_call *call,
			    const struct store_item *item)
{
	struct inquiry *inquiry = STORE_OF(call, struct inquiry, call);

	inquiry->is_named = tally_of(item).run == inquiry->run;
}

static void on_inquiry(struct store_call *call, int result, const char *why)
{
	struct inquiry *inquiry = STORE_OF(call, struct inquiry, call);
	struct turn *orphan;

	(void)why;
	TAILQ_FOREACH(orphan, &inquiry->kind->orphans, held)
	{
		if (orphan->run == inquiry->run &&
		    turn_tally_key(orphan) == call->key)
			break;
	}
	if (orphan != NULL && result >= 0 && !inquiry->is_named) {
		orphans_remove(orphan);
		turn_free(orphan);
	}
	inquiry->kind->durable->is_due = true;
	free(inquiry);
}

/* The message may have ended already, also by the orphan's own commit. */
static void inquire(const struct turn *orphan)
{
	struct petal_durable *durable = orphan->kind->durable;
	struct inquiry *inquiry =
		durable->is_closing ? NULL : malloc(sizeof(*inquiry));

	if (inquiry == NULL)
		return;
	*inquiry = (struct inquiry){
		.call = {
			.verb = STORE_GET,
			.queue = STORE_ANSWERS,
			.key = turn_tally_key(orphan),
			.deadline_ns = PETAL_CLOCK_NEVER,
			.each = on_inquiry_item,
			.done = on_inquiry,
		},
		.kind = orphan->kind,
		.run = orphan->run,
	};
	durable_start(durable, &inquiry->call);
}

void orphans_add(struct turn *turn)
{
	struct kind *kind = turn->kind;
	uint32_t runs =
		turn->tally.runs + (!turn->is_counted && !turn->is_shared);

	/* Before the last try, another worker can just run the message again. */
	turn->until_ns = shared_losses(kind) + runs >= kind->settings.tries
				 ? petal_clock_now_ns() + ORPHAN_NS
				 : 0;
	inquire(turn);
	TAILQ_INSERT_TAIL(&kind->orphans, turn, held);
	kind->orphan_count++;
	orphans_trim(kind, kind->settings.in_flight);
}

bool orphans_wait_in(const struct kind *kind)
{
	const struct turn *orphan;

	TAILQ_FOREACH(orphan, &kind->orphans, held)
	{
		if (orphan->until_ns > petal_clock_now_ns())
			return true;
	}
	return false;
}

bool orphans_wait(const struct worker *worker)
{
	const struct kind *kind = worker->kinds;

	while (kind != NULL && !orphans_wait_in(kind))
		kind = kind->next;
	return kind != NULL;
}

struct turn *orphans_find(const struct turn *turn)
{
	struct turn *orphan;

	TAILQ_FOREACH(orphan, &turn->kind->orphans, held)
	{
		if (orphan->run == turn->tally.run &&
		    turn_tally_key(orphan) == turn_tally_key(turn) &&
		    orphan->value_length == turn->value_length &&
		    memcmp(orphan->value, turn->value, turn->value_length) == 0)
			break;
	}
	return orphan;
}
