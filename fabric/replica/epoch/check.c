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
#include "fabric/replica/epoch/check.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/config/shape.h"
#include "fabric/replica/storage/disks.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/storage/keep.h"
#include "fabric/replica/storage/restore.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/core/membership.h"

#define LOOK_NS PETAL_MS(100)
#define RESTORES_MAX (DAEMON_SWAPS_MAX / 4) /* in flight */

static bool is_member(struct replica *d, uint64_t id)
{
	return replica_tie_of(d, id) == DAEMON_TIE_MEMBER;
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
		if (replica_slots_by_id(d, ring) == NULL &&
		    replica_tie_of(d, ring) == DAEMON_TIE_NONE)
			petal_promise_forget(&d->promise, ring);
	}
}

static void checked(struct replica *d, const struct daemon_swap *swap,
		    int status)
{
	(void)swap;
	d->checked_revision = replica_swaps_revision(d);
	/*
	 * A voter that has lost its log may have heard an old leader. So the
	 * check is repeated when it has its vote.
	 */
	d->checks_late = status == 0 && d->world.registry.joins(d->registry);
	if (d->checks_late)
		return;
	if (status < 0) {
		replica_check_begin(d);
		return;
	}
	d->checked = true;
	replica_epochs_reconcile(d);
	d->is_sweep_due = true;
	replica_check_step(d);
}

void replica_check_step(struct replica *d)
{
	if (!d->is_sweep_due || d->is_behind)
		return;
	d->is_sweep_due = false;
	replica_restore_sweep(d, is_member);
	replica_keep_sweep(d, is_member);
	sweep_promises(d);
	petal_promise_settle(&d->promise);
}

void replica_check_begin(struct replica *d)
{
	/*
	 * No key has this version, so the swap conflicts, and changes nothing.
	 */
	replica_swaps_add(d, DAEMON_SWAP_BARRIER, checked, "barrier",
			  UINT64_MAX, "", 0);
}

void replica_check_resume(struct replica *d)
{
	if (!d->checks_late || d->world.registry.joins(d->registry))
		return;
	d->checks_late = false;
	replica_check_begin(d);
}

/* Values that a forced recovery has lost. */

static void fill(struct replica *d, uint64_t version);

static void filled(struct replica *d, const struct daemon_swap *swap,
		   int status)
{
	d->ahead.swaps--;
	if (status == 0 && swap->revision < d->ahead.filled_to)
		fill(d, swap->version);
}

/* Raises the registry's revision by one. A conflict only tells the key's present version. */
static void fill(struct replica *d, uint64_t version)
{
	d->ahead.swaps += replica_swaps_add(d, DAEMON_SWAP_PROBE, filled,
					    DAEMON_AHEAD_FILLER_KEY, version,
					    "0", 1) != NULL;
}

static void restored(struct replica *d, const struct daemon_swap *swap,
		     int status)
{
	struct daemon_ahead_value *value = replica_ahead_find(d, swap->ring_id);

	d->ahead.swaps--;
	if (status < 0)
		return;
	if (value != NULL)
		value->was_listed = 1;
	replica_say(d, DAEMON_NOTICE,
		    "ring '%s': the forced recovery of the registry has lost "
		    "its last changes, so this node restores them",
		    swap->key + strlen(PETAL_RING_CONFIG_PREFIX));
}

static void restore(struct replica *d, const struct daemon_ahead_value *value,
		    uint64_t version)
{
	char key[PETAL_REGISTRY_KEY_MAX + 1],
		text[PETAL_REGISTRY_VALUE_MAX + 1];
	const int length =
		snprintf(text, sizeof(text),
			 "%.*s,\"" DAEMON_AHEAD_MARK "\":%" PRIu64 "}",
			 value->length - 1, value->text, value->version);
	struct daemon_swap *swap;

	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s", value->name);
	swap = replica_swaps_add(d, DAEMON_SWAP_VALUE, restored, key, version,
				 text, (uint32_t)length);
	if (swap == NULL)
		return;
	swap->ring_id = value->id;
	d->ahead.swaps++;
}

/* Nodes delete the unfinished child of a split by themselves, even if it was finished since. */
static void note_listing(struct replica *d, struct daemon_ahead_value *value)
{
	struct petal_ring_config config;

	if (!value->was_listed && replica_tie_read(d, value->name, &config) &&
	    config.id == value->id && !petal_shape_is_unborn(&config)) {
		value->was_listed = 1;
		d->ahead.is_dirty = true;
	}
}

void replica_check_ahead(struct replica *d)
{
	struct daemon_ahead *a = &d->ahead;
	const bool may_swap = d->checked && a->swaps == 0 && !d->hang.is_hung;
	uint64_t revision, version;

	if (a->look_ns == 0 || d->now_ns < a->look_ns)
		return;
	revision = replica_swaps_revision(d);
	for (struct daemon_ahead_value *value = replica_ahead_next(d, NULL);
	     value != NULL;) {
		if (revision < value->version) {
			if (replica_ahead_fork(d, value) != 0)
				a->filled_to =
					MAX(a->filled_to, value->version);
		} else if (!replica_ahead_outranks(d, value, &version)) {
			value = replica_ahead_drop(d, value);
			continue;
		} else if (may_swap && a->swaps < RESTORES_MAX &&
			   revision >= a->filled_to) {
			restore(d, value, version);
		}
		note_listing(d, value);
		value = replica_ahead_next(d, value);
	}
	if (may_swap && revision < a->filled_to)
		fill(d, 0);
	replica_ahead_save(d);
	a->look_ns = a->length > 0 || a->is_dirty ? d->now_ns + LOOK_NS : 0;
}
