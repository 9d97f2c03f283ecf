/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A ring may have been deleted while this node was away, or the node was
 * replaced in it. Without a check, the node would keep its promises for the
 * ring and its log forever. The log would also keep all space behind it in the
 * journal.
 *
 * But this node's registry may be behind at the start, and lack a ring that
 * exists. So the node asks the registry's leader for a change that changes
 * nothing. Then it waits until its own registry has come as far as the leader's
 * was at that moment. A ring that is missing now was deleted. A ring that does
 * not name this node has replaced it.
 */
#include "fabric/replica/check.h"

#include "fabric/replica/disks.h"
#include "fabric/replica/epochs.h"
#include "fabric/replica/keep.h"
#include "fabric/replica/restore.h"
#include "fabric/replica/slots.h"
#include "fabric/replica/swaps.h"
#include "fabric/replica/tie.h"

static bool is_member(struct replica *d, uint64_t id)
{
	return daemon_tie_of(d, id) == DAEMON_TIE_MEMBER;
}

/*
 * Forgets the promises for deleted rings. There is room for a limited number,
 * and a new ring could get no promise.
 */
static void sweep_promises(struct replica *d)
{
	for (uint32_t i = d->promise.count; i-- > 0;) {
		uint64_t ring = d->promise.rings[i].ring;

		/*
		 * Another node may have told us of a new ring that our registry
		 * lacks.
		 */
		if (daemon_slots_by_id(d, ring) == NULL &&
		    daemon_tie_of(d, ring) == DAEMON_TIE_NONE)
			petal_promise_forget(&d->promise, ring);
	}
}

static void checked(struct replica *d, const struct daemon_swap *swap,
		    int status)
{
	(void)swap;
	d->checked_revision = daemon_swaps_revision(d);
	/*
	 * A voter that has lost its log may have heard an old leader. So the
	 * check is repeated when it has its vote.
	 */
	d->checks_late = status == 0 && d->world.registry.joins(d->registry);
	if (d->checks_late)
		return;
	if (status < 0) {
		daemon_check_begin(d);
		return;
	}
	d->checked = true;
	daemon_epochs_reconcile(d);
	d->is_sweep_due = true;
	daemon_check_step(d);
}

void daemon_check_step(struct replica *d)
{
	if (!d->is_sweep_due || d->is_behind)
		return;
	d->is_sweep_due = false;
	daemon_restore_sweep(d, is_member);
	daemon_keep_sweep(d, is_member);
	sweep_promises(d);
	petal_promise_settle(&d->promise);
}

void daemon_check_begin(struct replica *d)
{
	/*
	 * No key has this version, so the swap conflicts, and changes nothing.
	 */
	daemon_swaps_add(d, DAEMON_SWAP_BARRIER, checked, "barrier", UINT64_MAX,
			 "", 0);
}

void daemon_check_resume(struct replica *d)
{
	if (!d->checks_late || d->world.registry.joins(d->registry))
		return;
	d->checks_late = false;
	daemon_check_begin(d);
}
