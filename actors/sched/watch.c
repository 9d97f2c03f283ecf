/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tells others of an actor's end. Each watcher has a letter in the actor's
 * cell. The letter is filled and sent at the end, which needs no memory then.
 * The same letter brings the watch to the actor. If it comes too late, it goes
 * back as it is, and says that the actor had ended.
 *
 * A watcher may end first, and nobody takes its letter back. So each new letter
 * checks two old ones. When their number has grown by half, all old ones were
 * checked.
 *
 * The message about an actor's end is reserved when the monitoring begins, so
 * it comes even if the memory is full. Price: one thread sends all these
 * messages in one turn. No function removes a link, because a message about a
 * crash may already be on its way.
 */
#include <errno.h>
#include <string.h>

#include "actors/sched/private.h"

int sched_write_watcher(struct thread *t, struct petal_address watcher,
			uint32_t type, struct petal_letter **ret_letter)
{
	static const struct petal_sched_report unknown = { .reason = -ESRCH };
	int err = sched_write(t, type, &unknown, sizeof(unknown), ret_letter);

	if (err < 0)
		return err;
	(*ret_letter)->from = watcher;
	(*ret_letter)->flags = PETAL_LETTER_URGENT;
	return 0;
}

void sched_tell(struct thread *t, struct petal_address from,
		struct petal_letter *letter)
{
	struct petal_address to = letter->from;
	struct cell *watcher = reach(t->sched, &to);

	if (watcher == NULL && !is_there(t->sched, to)) {
		drop_letter(t, letter);
		return;
	}
	if (letter->type == TYPE_LINK) {
		letter->type = TYPE_EXIT;
	} else if (letter->type == TYPE_MONITOR) {
		letter->type = PETAL_SCHED_STOPPED;
		/*
		 * The message comes behind those that were sent before the end.
		 */
		letter->flags = 0;
	}
	letter->from = from;
	post(t, watcher, to, letter);
}

static void report(struct thread *t, const struct cell *cell,
		   struct petal_address address, struct petal_letter *letter)
{
	const struct petal_sched_report text = {
		.crash = cell->actor.crash,
		.counts = cell->actor.counts,
		.reason = cell->reason,
	};

	memcpy(letter->bytes, &text, sizeof(text));
	sched_tell(t, address, letter);
}

void sched_tell_crash(struct thread *t, const struct cell *cell)
{
	struct petal_letter *letter;

	if (cell->supervisor.word != 0 &&
	    sched_write_watcher(t, cell->supervisor, PETAL_SCHED_CRASHED,
				&letter) == 0)
		report(t, cell, address_of(t->sched, cell), letter);
}

void sched_tell_end(struct thread *t, struct cell *cell,
		    struct petal_address address)
{
	while (cell->watchers != NULL)
		report(t, cell, address,
		       petal_letter_unchain(&cell->watchers, cell->watchers));
}

/*
 * Whether the watcher can be told. It may also be a name whose next actor has
 * not started yet.
 */
static bool may_hear(struct petal_sched *sched, struct petal_address who)
{
	struct petal_address to = who;

	return reach(sched, &to) != NULL || is_there(sched, who) ||
	       sched_absent(sched, who) == -EAGAIN;
}

void sched_add_watcher(struct thread *t, struct cell *cell,
		       struct petal_letter *watcher)
{
	for (unsigned i = 0; i < 2 && cell->watchers != NULL; i++) {
		struct petal_letter *first = cell->watchers->next;

		if (may_hear(t->sched, first->from))
			cell->watchers = first;
		else
			drop_letter(t, petal_letter_unchain(&cell->watchers,
							    cell->watchers));
	}
	petal_letter_chain(&cell->watchers, watcher);
}

void sched_remove_watcher(struct thread *t, struct cell *cell,
			  const struct petal_letter *watcher)
{
	struct petal_letter *before = cell->watchers;

	if (before == NULL)
		return;
	do {
		const struct petal_letter *letter = before->next;

		if (letter->type == TYPE_MONITOR &&
		    letter->request == watcher->request &&
		    petal_address_equal(letter->from, watcher->from)) {
			drop_letter(t, petal_letter_unchain(&cell->watchers,
							    before));
			return;
		}
		before = before->next;
	} while (before != cell->watchers);
}

void sched_send_back(struct thread *t, const struct cell *cell,
		     struct petal_letter *letter)
{
	uint32_t index = petal_address_index(address_of(t->sched, cell));

	sched_note_fate(letter, FATE_UNDELIVERED);
	if (letter->type == TYPE_MONITOR || letter->type == TYPE_LINK)
		sched_tell(t, petal_address_of(index, letter->generation),
			   letter);
	else
		drop_letter(t, letter);
}

int sched_watch(struct thread *t, struct petal_address who,
		struct petal_letter *letter)
{
	struct cell *cell = reach(t->sched, &who);

	if (cell == NULL && is_outside(who))
		return sched_gate_watch(t, who, letter);
	if (cell == NULL)
		sched_tell(t, who, letter);
	else
		put(t, cell, who, letter);
	return 0;
}

int petal_sched_monitor(struct petal_sched *sched, struct petal_address who)
{
	struct thread *t = behaving(sched);
	struct petal_letter *letter;
	int err;

	if (t == NULL)
		return -EINVAL;
	err = sched_write_watcher(t, address_of(sched, own_cell(t)),
				  TYPE_MONITOR, &letter);
	return err == 0 ? sched_watch(t, who, letter) : err;
}

int petal_sched_demonitor(struct petal_sched *sched, struct petal_address who)
{
	struct thread *t = behaving(sched);
	struct cell *cell = reach(sched, &who);
	struct petal_letter *letter;
	int err;

	if (t != NULL && is_outside(who))
		sched_gate_unwatch(t, who);
	if (t == NULL || cell == NULL)
		return t == NULL ? -EINVAL : 0;
	err = sched_write(t, TYPE_DEMONITOR, NULL, 0, &letter);
	if (err == 0) {
		letter->flags = PETAL_LETTER_URGENT;
		put(t, cell, who, letter);
	}
	return err;
}

int sched_write_link(struct thread *t, struct petal_letter **ret_own,
		     struct petal_letter **ret_other)
{
	const struct petal_address nobody = { 0 };
	struct petal_letter *own;
	int err = sched_write_watcher(t, nobody, TYPE_LINK, &own);

	if (err < 0)
		return err;
	err = sched_write_watcher(t, address_of(t->sched, own_cell(t)),
				  TYPE_LINK, ret_other);
	if (err < 0)
		drop_letter(t, own);
	else
		*ret_own = own;
	return err;
}

void sched_keep_link(struct thread *t, struct petal_address who,
		     struct petal_letter *own)
{
	own->from = who;
	own_cell(t)->is_linked = true;
	sched_add_watcher(t, own_cell(t), own);
}

int petal_sched_link(struct petal_sched *sched, struct petal_address who)
{
	struct thread *t = behaving(sched);
	struct petal_letter *own, *other;
	int err;

	if (t == NULL || is_outside(who))
		return t == NULL ? -EINVAL : -EXDEV;
	err = sched_write_link(t, &own, &other);
	if (err < 0)
		return err;
	who = petal_sched_who(sched, who);
	sched_keep_link(t, who, own);
	sched_watch(t, who, other);
	return 0;
}

int sched_send_exit(struct thread *t, struct petal_address who, uint32_t type)
{
	struct cell *cell = reach(t->sched, &who);
	struct petal_letter *letter;
	int err;

	if (cell == NULL && !is_there(t->sched, who))
		return sched_absent(t->sched, who);
	err = sched_write(t, type, NULL, 0, &letter);
	if (err == 0) {
		letter->flags = PETAL_LETTER_URGENT;
		post(t, cell, who, letter);
	}
	return err;
}

int petal_sched_end(struct petal_sched *sched, struct petal_address who)
{
	struct thread *t = enter(sched);
	int err = sched_send_exit(t, who, TYPE_END);

	leave(t);
	return err;
}
