/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/awake.h"

#include <sys/param.h>

#include "fabric/replica/core/slots.h"
#include "shm/clock.h"
#include "shm/invariant.h"

/* A polling loop looks for records in so many sleeping slots at a time. */
#define POLLED_SLOTS 16u

static_assert(DAEMON_SLOTS_MAX % 64 == 0, "each bit has a slot");
static_assert(DAEMON_SLOTS_MAX < UINT16_MAX, "a timer names its slot");

static unsigned slot_of(const struct daemon_ring *ring)
{
	return (unsigned)(ring - ring->daemon->rings);
}

static uint64_t bit_of(unsigned slot)
{
	return UINT64_C(1) << slot % 64;
}

/* Timers: a binary heap of slots, from index 1 on. */

static uint64_t timer_ns(const struct daemon_awake *a, unsigned at)
{
	return a->sleepers[a->timers[at]].until_ns;
}

static void set_timer(struct daemon_awake *a, unsigned at, unsigned slot)
{
	a->timers[at] = (uint16_t)slot;
	a->sleepers[slot].timer = (uint16_t)at;
}

/* Fills the gap at index @at with a slot, and restores the order. */
static void place_timer(struct daemon_awake *a, unsigned at, unsigned slot)
{
	uint64_t until_ns = a->sleepers[slot].until_ns;

	for (; at > 1 && timer_ns(a, at / 2) > until_ns; at /= 2)
		set_timer(a, at, a->timers[at / 2]);
	for (unsigned child = 2 * at; child <= a->timer_count; child = 2 * at) {
		if (child < a->timer_count &&
		    timer_ns(a, child + 1) < timer_ns(a, child))
			child++;
		if (timer_ns(a, child) >= until_ns)
			break;
		set_timer(a, at, a->timers[child]);
		at = child;
	}
	set_timer(a, at, slot);
}

static void end_timer(struct daemon_awake *a, unsigned at)
{
	unsigned last = a->timers[a->timer_count--];

	if (at <= a->timer_count)
		place_timer(a, at, last);
}

uint64_t replica_awake_next_ns(const struct replica *d)
{
	return d->awake.timer_count > 0 ? timer_ns(&d->awake, 1)
					: PETAL_CLOCK_NEVER;
}

/* Waking. */

static void wake(struct replica *d, unsigned slot)
{
	struct daemon_awake *a = &d->awake;
	struct daemon_sleeper *sleeper = &a->sleepers[slot];

	a->skipped[slot / 64] &= ~bit_of(slot);
	if (sleeper->until_ns == 0)
		return;
	a->watched[slot / 64] &= ~bit_of(slot);
	a->refused -= sleeper->is_refused;
	a->disk_waits -= sleeper->awaits_disk;
	if (sleeper->timer != 0)
		end_timer(a, sleeper->timer);
	*sleeper = (struct daemon_sleeper){ 0 };
}

bool replica_awake_sleeps(const struct daemon_ring *ring)
{
	return ring->daemon->awake.sleepers[slot_of(ring)].until_ns != 0;
}

struct daemon_ring *replica_awake_for_positions(struct daemon_ring *ring)
{
	if (ring == NULL || !ring->used)
		return ring;
	wake(ring->daemon, slot_of(ring));
	ring->was_idle = false;
	return ring;
}

struct daemon_ring *replica_awake_for_records(struct daemon_ring *ring)
{
	if (ring != NULL && ring->used)
		ring->has_more = true;
	return replica_awake_for_positions(ring);
}

struct daemon_ring *replica_awake_ring(struct daemon_ring *ring)
{
	if (ring != NULL && ring->used)
		ring->daemon->has_news = true;
	return replica_awake_for_records(ring);
}

struct daemon_ring *replica_awake_find(struct replica *d, uint64_t id)
{
	return replica_awake_ring(replica_slots_by_id(d, id));
}

void replica_awake_all(struct replica *d)
{
	for (unsigned i = 0; i < d->slots_end; i++)
		replica_awake_ring(&d->rings[i]);
}

void replica_awake_due(struct replica *d)
{
	d->awake.count = 0;
	DAEMON_EACH_AWAKE (d, i)
		d->awake.count++;
	while (replica_awake_next_ns(d) <= d->now_ns) {
		unsigned slot = d->awake.timers[1];

		/* A batch that is due needs only the ring's step. */
		d->has_news |=
			replica_awake_next_ns(d) != d->rings[slot].linger_ns &&
			replica_awake_next_ns(d) != d->rings[slot].announce_ns;
		wake(d, slot);
	}
}

bool replica_awake_refused(struct replica *d)
{
	struct daemon_awake *a = &d->awake;
	unsigned batches = d->batches;

	while (a->refused > 0 && batches < PETAL_JOURNAL_INFLIGHT_MAX) {
		if (++a->refused_slot >= d->slots_end)
			a->refused_slot = 0;
		if (!a->sleepers[a->refused_slot].is_refused)
			continue;
		wake(d, a->refused_slot);
		batches++;
	}
	return batches > d->batches;
}

static bool has_changed(const struct daemon_word *word)
{
	return petal_load(word->at, PETAL_RELAXED) != word->seen;
}

bool replica_awake_written(struct replica *d)
{
	bool any = false;

	for (unsigned first = 0; first < d->slots_end; first += 64) {
		for (uint64_t left = d->awake.watched[first / 64]; left != 0;
		     left &= left - 1) {
			unsigned slot = first + (unsigned)__builtin_ctzll(left);
			const struct daemon_word *words =
				d->awake.sleepers[slot].words;

			if (!has_changed(&words[0]) &&
			    !has_changed(&words[1]) &&
			    (words[2].at == NULL || !has_changed(&words[2])))
				continue;
			replica_awake_for_positions(&d->rings[slot]);
			any = true;
		}
	}
	return any;
}

bool replica_awake_published(struct replica *d)
{
	struct daemon_awake *a = &d->awake;

	for (unsigned n = MIN(d->slots_end, POLLED_SLOTS); n > 0; n--) {
		const struct petal_u64 *commit;

		if (++a->polled_slot >= d->slots_end)
			a->polled_slot = 0;
		commit = a->sleepers[a->polled_slot].commit;
		if (commit != NULL && petal_load(commit, PETAL_RELAXED) != 0) {
			replica_awake_for_records(&d->rings[a->polled_slot]);
			return true;
		}
	}
	return false;
}

void replica_awake_skip(struct daemon_ring *ring,
			const struct daemon_sleeper *sleeper)
{
	struct daemon_awake *a = &ring->daemon->awake;
	unsigned slot = slot_of(ring);

	wake(ring->daemon, slot);
	a->skipped[slot / 64] |= bit_of(slot);
	if (sleeper == NULL)
		return;
	PETAL_INVARIANT("idle.sleeper_has_a_deadline",
			sleeper->until_ns != 0 && sleeper->timer == 0);
	a->sleepers[slot] = *sleeper;
	a->refused += sleeper->is_refused;
	a->disk_waits += sleeper->awaits_disk;
	if (sleeper->words[0].at != NULL)
		a->watched[slot / 64] |= bit_of(slot);
	if (sleeper->until_ns != PETAL_CLOCK_NEVER)
		place_timer(a, ++a->timer_count, slot);
}
