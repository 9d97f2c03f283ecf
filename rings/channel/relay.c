/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A relay keeps the buffers that one stage has forwarded from a source channel to a target channel.
 *
 *    source                          target
 *    buffer <-- pin of the relay     record --> proxy, a small buffer of the stage
 *       ^-----------------------------------------+
 *
 * The target treats a proxy as any buffer, so its tokens and pins say who still needs the message.
 * The relay is a reader's seat of the source, which is kept like a router's but is not present. So
 * it has no owner that could die, and no program repairs it.
 *
 * Always true: while a proxy is published and unfinished, its buffer has the relay's pin.
 * tests/unit/rings/channel_forward_test.c checks this.
 *
 * The stage writes the proxy and its token, adds the pin, and then publishes the record. A sweep
 * loads the pins first, and drops each one for which it then finds no unfinished proxy. It needs no
 * state, so any program can repeat it: a reader after its message, the stage, or the source's
 * patrol. Only sweeps take the seat's lock, so a suspended one delays nothing but other sweeps. The
 * stage never adds a pin that is still set, which a sweep might be about to drop.
 */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <stdio.h>

/* After so many sweeps in a row, a program leaves the rest to the next one. */
#define SWEEPS 8

static struct channel_seat *seat_of(const struct petal_channel *source,
				    uint32_t relay)
{
	return channel_seat(source, CHANNEL_READERS, relay);
}

int channel_relay_lock(const struct petal_channel *source, uint32_t relay,
		       short type)
{
	return channel_lock(source, CHANNEL_LOCK_SEAT(CHANNEL_READERS, relay),
			    type);
}

/* Call this with the seat's lock. */
static bool relay_take(struct petal_channel *source, uint32_t relay,
		       const struct petal_channel *target)
{
	struct channel_seat *seat = seat_of(source, relay);

	if (channel_pin_make(source, relay) ||
	    channel_set_has(&channel_shared(source)->present[CHANNEL_READERS],
			    relay) ||
	    petal_load(&seat->hand, PETAL_RELAXED) ||
	    petal_load(&seat->key, PETAL_RELAXED))
		return false;
	snprintf(seat->target_name, sizeof(seat->target_name), "%s",
		 target->name);
	petal_store(&seat->relay.target, target->id, PETAL_RELAXED);
	petal_store(&seat->relay.writer, target->index, PETAL_RELAXED);
	petal_store(&seat->relay.sitting,
		    petal_load(&target->seat->sitting, PETAL_RELAXED),
		    PETAL_RELAXED);
	petal_store(&seat->relay.entries, 0, PETAL_RELAXED);
	petal_store(&seat->kept_ns, UINT64_MAX, PETAL_RELAXED);
	petal_store(&seat->key, CHANNEL_RELAY_KEY, PETAL_RELEASE(SEATED));
	return true;
}

uint32_t channel_relay_open(struct petal_channel *source,
			    const struct petal_channel *target)
{
	uint32_t relay = CHANNEL_RELAYS_END;
	bool is_taken = false;

	/* A program that is about to remove the file must know all relays. */
	if (channel_lock(source, CHANNEL_LOCK_MEMBER, F_RDLCK))
		return CHANNEL_NONE;
	while (!is_taken && relay-- > CHANNEL_RELAYS) {
		if (channel_seat_is_relay(source, relay) ||
		    channel_relay_lock(source, relay, F_WRLCK))
			continue;
		is_taken = relay_take(source, relay, target);
		channel_relay_lock(source, relay, F_UNLCK);
	}
	channel_lock(source, CHANNEL_LOCK_MEMBER, F_UNLCK);
	return is_taken ? relay : CHANNEL_NONE;
}

int channel_relay_close(struct petal_channel *source, uint32_t relay,
			const struct petal_channel *target)
{
	int err = channel_relay_lock(source, relay, F_WRLCK);

	if (err)
		return err;
	if (channel_relay_serves(source, relay, target))
		petal_store(&seat_of(source, relay)->key, 0, PETAL_RELAXED);
	channel_relay_lock(source, relay, F_UNLCK);
	return 0;
}

/* So one load sees a pin of a buffer that passes from one relay to the next. */
static_assert(CHANNEL_RELAYS % 64 == 0 &&
		      CHANNEL_RELAYS_END == CHANNEL_RELAYS + 64,
	      "the pins of all relays are one word");

uint32_t channel_relay_find_pinning(struct petal_channel *source,
				    const struct petal_channel *target)
{
	uint64_t relays = 0, pins = 0;

	for (uint32_t i = CHANNEL_RELAYS; i < CHANNEL_RELAYS_END; i++) {
		if (target ? !channel_relay_serves(source, i, target)
			   : !channel_seat_is_relay(source, i))
			continue;
		relays |= UINT64_C(1) << i % 64;
	}
	if (!relays)
		return CHANNEL_NONE;
	channel_set_for_each (i,
			      &channel_shared(source)->made[CHANNEL_WRITERS]) {
		struct channel_way *way =
			channel_way(source, CHANNEL_WRITERS, i);
		int err = way ? channel_way_map_arena(source, way) : -ENOMEM;

		if (err && err != -EAGAIN)
			pins = relays;
		for (uint32_t j = 0; !err && j < CHANNEL_ENTRIES; j++)
			pins |= petal_load(&channel_entry(way, j)
						    ->pins
						    .words[CHANNEL_RELAYS / 64],
					   PETAL_RELAXED) &
				relays;
	}
	return pins ? CHANNEL_RELAYS + (uint32_t)__builtin_ctzll(pins)
		    : CHANNEL_NONE;
}

/* ---- sweeps ---- */

struct sweep {
	struct petal_channel *source;
	struct petal_channel
		*target; /* NULL: it is gone, with all its messages */
	struct channel_way *stage;
	uint32_t relay;
	uint64_t gate; /* the target's readers have come so far */
	uint64_t end; /* a token behind this position will never be published */
};

/* [PIN] A subscriber that comes later finds no token, and leaves the proxy alone. */
static bool is_unfinished(const struct sweep *sweep,
			  struct channel_entry *entry)
{
	uint64_t token = petal_load(&entry->token, PETAL_SEQ_CST(PIN));

	if (token & CHANNEL_PROXY && token <= sweep->gate)
		petal_cas(&entry->token, &token, 0, PETAL_SEQ_CST(PIN));
	else if (token & CHANNEL_PROXY && token <= sweep->end)
		return true;
	return !channel_entry_is_free(entry);
}

static uint32_t entries_used(const struct sweep *sweep)
{
	uint32_t count =
		petal_load(&seat_of(sweep->source, sweep->relay)->relay.entries,
			   PETAL_RELAXED);

	return count < CHANNEL_ENTRIES ? count : CHANNEL_ENTRIES;
}

/* Clears in @drops the entries of a writer's buffers that the target needs. */
static int needed_find(const struct sweep *sweep, uint32_t writer, bool *drops)
{
	for (uint32_t i = 0, count = entries_used(sweep); i < count; i++) {
		struct channel_entry *entry = channel_entry(sweep->stage, i);
		struct channel_proxy proxy;
		int err;

		if (!is_unfinished(sweep, entry) ||
		    petal_load(&entry->bytes, PETAL_RELAXED) != sizeof(proxy))
			continue;
		/* Only a finished proxy can change meanwhile, which at worst keeps a pin. */
		err = channel_proxy_load(
			sweep->target, sweep->stage,
			petal_load(&entry->offset, PETAL_RELAXED), &proxy);
		if (err)
			return err;
		if (proxy.id == sweep->source->id &&
		    proxy.relay == sweep->relay && proxy.ref.seat == writer)
			drops[proxy.ref.entry % CHANNEL_ENTRIES] = false;
	}
	return 0;
}

/* Return: whether a buffer of this writer may still have the relay's pin. */
static bool writer_sweep(const struct sweep *sweep, uint32_t writer)
{
	struct channel_way *way =
		channel_way(sweep->source, CHANNEL_WRITERS, writer);
	int err = way ? channel_way_map_arena(sweep->source, way) : -ENOMEM;
	uint32_t count = entries_used(sweep), pinned = 0, dropped = 0;
	bool drops[CHANNEL_ENTRIES];

	if (err)
		return err != -EAGAIN;
	for (uint32_t i = 0; i < count; i++) {
		drops[i] = channel_set_has(&channel_entry(way, i)->pins,
					   sweep->relay);
		pinned += drops[i];
	}
	if (pinned && sweep->target && needed_find(sweep, writer, drops))
		return true;
	for (uint32_t i = 0; i < count; i++) {
		if (!drops[i])
			continue;
		channel_set_drop(&channel_entry(way, i)->pins, sweep->relay);
		dropped++;
	}
	if (dropped)
		channel_ring(sweep->source, &way->seat->bell);
	return dropped < pinned;
}

/* Finds out how far the stage and its readers have come. Return: whether the stage has ended. */
static bool stage_look(struct sweep *sweep, bool asks_kernel)
{
	const struct channel_relay *relay =
		&seat_of(sweep->source, sweep->relay)->relay;
	struct channel_way *stage = sweep->stage;
	struct channel_found found;
	bool has_ended = asks_kernel &&
			 (!channel_is_locked(sweep->target,
					     CHANNEL_LOCK_SEAT(CHANNEL_WRITERS,
							       stage->index)) ||
			  petal_load(&stage->seat->sitting, PETAL_RELAXED) !=
				  petal_load(&relay->sitting, PETAL_RELAXED)) &&
			 channel_way_map(sweep->target, stage) == 0;
	uint64_t head = petal_load(&stage->seat->head, PETAL_RELAXED);
	uint64_t tail =
		channel_tail_pos(petal_load(&stage->seat->tail, PETAL_RELAXED));

	/* The stage may have died between a record and its tail. */
	if (has_ended && channel_record_read(stage, tail, &found) == 0)
		tail = found.end;
	sweep->end = has_ended ? tail : UINT64_MAX;
	sweep->gate = channel_gate(sweep->target, stage->index, head, tail,
				   true, NULL);
	return has_ended;
}

void channel_relay_sweep(struct petal_channel *source, uint32_t relay,
			 struct petal_channel *target, bool is_patrol)
{
	struct channel_seat *seat = seat_of(source, relay);
	struct sweep sweep = { source, target, .relay = relay };
	bool is_over = true;

	if (target) {
		uint32_t writer =
			petal_load(&seat->relay.writer, PETAL_RELAXED);

		if (writer >= CHANNEL_SEATS ||
		    !channel_set_has(
			    &channel_shared(target)->made[CHANNEL_WRITERS],
			    writer))
			return;
		sweep.stage = channel_way(target, CHANNEL_WRITERS, writer);
		if (!sweep.stage || channel_way_map_arena(target, sweep.stage))
			return;
		is_over = stage_look(&sweep, is_patrol);
	}
	channel_set_for_each (i, &channel_shared(source)->made[CHANNEL_WRITERS])
		is_over &= !writer_sweep(&sweep, i);
	petal_store(&seat->relay.swept_ns,
		    channel_coarse_ns() - source->clock_offset_ns,
		    PETAL_RELAXED);
	if (is_over)
		petal_store(&seat->key, 0, PETAL_RELAXED);
}

/*
 * A program that finds the lock taken leaves its work to the holder, who looks at "asked" again.
 * [DRAIN] A sweep that has seen the request also sees what that program has finished.
 */
void channel_relay_settle(struct petal_channel *source, uint32_t relay,
			  struct petal_channel *target)
{
	struct petal_u32 *asked = &seat_of(source, relay)->relay.asked;
	uint32_t seen;

	petal_add(asked, 1, PETAL_RELEASE(DRAIN));
	for (int i = 0;
	     i < SWEEPS && !channel_relay_lock(source, relay, F_WRLCK); i++) {
		seen = petal_load(asked, PETAL_ACQUIRE(DRAIN));
		if (channel_relay_serves(source, relay, target))
			channel_relay_sweep(source, relay, target, false);
		channel_relay_lock(source, relay, F_UNLCK);
		if (petal_load(asked, PETAL_RELAXED) == seen)
			break;
	}
}
