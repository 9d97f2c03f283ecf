/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The locks of the holders belong to a second descriptor, as in hold.c. So the channel's own patrol
 * respects them, and needs no special case.
 */
#include "rings/channel/loans.h"

#include <fcntl.h>
#include <string.h>

#include "rings/channel/private.h"

static_assert(2 * CHANNEL_HOLDERS == CHANNEL_SEATS, "two pins for each");
static_assert(2 * CHANNEL_BUDGET_BUFFERS == CHANNEL_ENTRIES,
	      "two full budgets fit into an arena");

struct channel_loans {
	struct petal_channel *channel;
	struct petal_channel *locks;
	uint32_t holder;
	uint32_t meetings[CHANNEL_HOLDERS];
	struct channel_loan *loans[CHANNEL_SEATS]; /* by seat, and by entry */
	/* The arena of a seat without an owner has no memory behind "end". */
	struct {
		uint64_t sitting, end;
	} trimmed[CHANNEL_SEATS];
};

static uint32_t flight_of(uint32_t holder)
{
	return CHANNEL_HOLDERS + holder;
}

static int pin_lock(const struct channel_loans *loans, uint32_t pin, short type)
{
	return channel_lock(loans->locks,
			    CHANNEL_LOCK_SEAT(CHANNEL_READERS, pin), type);
}

/* ---- opening ---- */

/* A look at the channel then tells which process has the pin. */
static void pin_describe(const struct petal_channel *channel, uint32_t pin)
{
	struct channel_seat *seat = channel_seat(channel, CHANNEL_READERS, pin);
	const struct channel_seat *own = channel->seat;

	memcpy(seat->program, own->program, sizeof(seat->program));
	memcpy(seat->host, own->host, sizeof(seat->host));
	petal_store(&seat->pid, petal_load(&own->pid, PETAL_RELAXED),
		    PETAL_RELAXED);
	petal_store(&seat->uid, petal_load(&own->uid, PETAL_RELAXED),
		    PETAL_RELAXED);
	petal_store(&seat->pid_space,
		    petal_load(&own->pid_space, PETAL_RELAXED), PETAL_RELAXED);
	petal_store(&seat->joined_ns,
		    petal_load(&own->joined_ns, PETAL_RELAXED), PETAL_RELAXED);
}

/* Call this with the seat's write lock. */
static int pin_take(struct petal_channel *channel, uint32_t pin)
{
	struct channel_shared *shared = channel_shared(channel);
	int err = channel_pin_make(channel, pin);

	if (!err && channel_set_has(&shared->present[CHANNEL_READERS], pin))
		err = channel_repair(channel, CHANNEL_READERS, pin);
	if (err)
		return err;
	pin_describe(channel, pin);
	channel_set_add(&shared->present[CHANNEL_READERS], pin);
	return 0;
}

/* Return: as channel_lock(). */
static int holder_try(struct channel_loans *loans, uint32_t holder)
{
	int err = pin_lock(loans, holder, F_WRLCK);

	if (!err)
		err = pin_lock(loans, flight_of(holder), F_WRLCK);
	if (!err)
		err = pin_take(loans->channel, holder);
	if (!err)
		err = pin_take(loans->channel, flight_of(holder));
	if (!err)
		err = pin_lock(loans, flight_of(holder), F_RDLCK);
	if (err)
		pin_lock(loans, holder, F_UNLCK);
	return err;
}

static int holder_take(struct channel_loans *loans)
{
	for (loans->holder = 0; loans->holder < CHANNEL_HOLDERS;
	     loans->holder++) {
		int err = holder_try(loans, loans->holder);

		if (err != -EAGAIN)
			return err;
	}
	return channel_refuse(-EUSERS,
			      "%u processes use the loans in '%s' already",
			      CHANNEL_HOLDERS, loans->channel->path);
}

/* No record is ever sent, so the ring is the smallest one. */
static struct petal_channel_setup
setup_of(const struct petal_channel_setup *given)
{
	struct petal_channel_setup setup = *given;

	setup.size = sizeof(setup);
	setup.bytes = 4096;
	return setup;
}

int channel_loans_open(const char *name,
		       const struct petal_channel_setup *setup,
		       struct channel_loans **ret_loans)
{
	const struct petal_channel_setup own = setup_of(setup);
	struct channel_loans *loans = calloc(1, sizeof(*loans));
	int err = loans ? petal_channel_open_with(name, PETAL_CHANNEL_SEND,
						  &own, &loans->channel)
			: -ENOMEM;

	if (!err)
		err = channel_locks_open(loans->channel, &loans->locks);
	if (!err)
		err = holder_take(loans);
	if (err)
		channel_loans_close(loans);
	else
		*ret_loans = loans;
	return err;
}

int channel_loans_agree(struct channel_loans *loans,
			const struct petal_channel_setup *setup)
{
	const struct petal_channel_setup own = setup_of(setup);
	struct petal_channel *channel = loans->channel, *other;
	int err = channel_open(channel->name, PETAL_CHANNEL_SEND, &own,
			       &(struct channel_manner){ .is_seatless = true },
			       &other);

	if (err)
		return err;
	if (other->id != channel->id ||
	    (other->fixed_bytes && channel->arena &&
	     other->fixed_bytes != channel->fixed_bytes))
		err = channel_refuse(
			-PETAL_ECONFLICT,
			"this process uses the loans in '%s' already, with other "
			"options: choose the memory first, and alike in all processes",
			channel->path);
	else if (other->fixed_bytes && !channel->arena) {
		channel->fixed_bytes = other->fixed_bytes;
		err = channel_arena_open(channel, 0);
		if (err)
			channel->fixed_bytes = 0;
	}
	petal_channel_close(other);
	return err;
}

void channel_loans_close(struct channel_loans *loans)
{
	if (!loans)
		return;
	channel_locks_close(loans->locks);
	if (loans->channel && loans->channel->mode == CHANNEL_WRITER)
		channel_repair_dead(loans->channel);
	petal_channel_close(loans->channel);
	for (uint32_t i = 0; i < CHANNEL_SEATS; i++)
		free(loans->loans[i]);
	free(loans);
}

uint64_t channel_loans_id(const struct channel_loans *loans)
{
	return loans->channel->id | 1;
}

uint32_t channel_loans_holder(const struct channel_loans *loans)
{
	return loans->holder;
}

const struct petal_channel *
channel_loans_channel(const struct channel_loans *loans)
{
	return loans->channel;
}

int channel_loans_meet(struct channel_loans *loans, uint32_t holder)
{
	int err = holder < CHANNEL_HOLDERS && holder != loans->holder
			  ? pin_lock(loans, flight_of(holder), F_RDLCK)
			  : -PETAL_ECORRUPT;

	if (!err)
		loans->meetings[holder]++;
	return err;
}

void channel_loans_part(struct channel_loans *loans, uint32_t holder)
{
	if (--loans->meetings[holder] > 0)
		return;
	pin_lock(loans, flight_of(holder), F_UNLCK);
	channel_repair_dead(loans->channel);
}

/* ---- buffers ---- */

/* NULL: there is no memory. */
static struct channel_loan *loans_of(struct channel_loans *loans, uint32_t seat)
{
	if (!loans->loans[seat])
		loans->loans[seat] =
			calloc(CHANNEL_ENTRIES, sizeof(struct channel_loan));
	return loans->loans[seat];
}

static struct channel_entry *entry_of(const struct channel_loans *loans,
				      const struct channel_loan_ref *ref)
{
	return channel_entry(loans->channel->ways[CHANNEL_WRITERS][ref->seat],
			     ref->entry);
}

uint64_t channel_loans_budget(struct channel_loans *loans)
{
	return channel_arena_budget(loans->channel);
}

int channel_loans_lend(struct channel_loans *loans, uint32_t length,
		       uint32_t budget, struct channel_limit limit,
		       struct channel_loan **ret_loan, void **ret_bytes)
{
	struct petal_channel *channel = loans->channel;
	struct channel_loan *loan = loans_of(loans, channel->index);
	struct channel_buffer buffer;
	struct channel_entry *entry;
	int err = loan ? channel_arena_lend(channel, length, budget, limit,
					    &buffer)
		       : -ENOMEM;

	if (err)
		return err;
	entry = channel_entry(channel->own, buffer.entry);
	loan += buffer.entry;
	/* Only a faulty program can have cleared the pins of an entry that is still in use. */
	loan->holds++;
	loan->is_scarce = channel_arena_is_half_lent(channel, budget, limit);
	loan->ref = (struct channel_loan_ref){
		.offset = buffer.offset,
		.length = length,
		.number = petal_load(&entry->loans, PETAL_RELAXED) + 1,
		.seat = channel->index,
		.entry = buffer.entry,
	};
	petal_store(&entry->loans, loan->ref.number, PETAL_RELAXED);
	channel_entry_pin(entry, loans->holder);
	*ret_loan = loan;
	*ret_bytes = channel->own->arena.base + buffer.offset;
	return 0;
}

int channel_loans_accept(struct channel_loans *loans, uint32_t holder,
			 const struct channel_loan_ref *ref,
			 struct channel_loan **ret_loan, void **ret_bytes)
{
	struct petal_channel *channel = loans->channel;
	const void *bytes = NULL;
	struct channel_loan *loan;
	struct channel_way *way;
	int err = channel_reference_way(channel, ref, &way);

	if (err)
		return err;
	loan = loans_of(loans, ref->seat);
	if (!loan)
		return -ENOMEM;
	loan += ref->entry;
	if (loan->holds++ == 0) {
		loan->ref = *ref;
		channel_entry_pin(entry_of(loans, ref), loans->holder);
	}
	err = loan->ref.number == ref->number && loan->ref.offset == ref->offset
		      ? channel_reference_reach(channel, way, ref,
						flight_of(holder), &bytes)
		      : -PETAL_ECORRUPT;
	if (err) {
		channel_loan_drop(loans, loan);
		return err;
	}
	*ret_loan = loan;
	*ret_bytes = (void *)(uintptr_t)bytes;
	return 0;
}

void channel_loan_drop(struct channel_loans *loans, struct channel_loan *loan)
{
	if (--loan->holds == 0)
		channel_set_drop(&entry_of(loans, &loan->ref)->pins,
				 loans->holder);
}

void channel_loan_depart(struct channel_loans *loans, struct channel_loan *loan)
{
	if (loan->flights++ == 0)
		channel_entry_pin(entry_of(loans, &loan->ref),
				  flight_of(loans->holder));
}

void channel_loan_arrive(struct channel_loans *loans, struct channel_loan *loan)
{
	if (--loan->flights == 0)
		channel_set_drop(&entry_of(loans, &loan->ref)->pins,
				 flight_of(loans->holder));
}

uint32_t channel_loans_lent(struct channel_loans *loans, uint32_t budget,
			    uint64_t *ret_bytes)
{
	return channel_arena_lent(loans->channel, budget, ret_bytes);
}

uint32_t channel_loans_lent_by(const struct channel_loans *loans,
			       uint64_t lender, uint64_t *ret_bytes)
{
	return channel_arena_lent_by(loans->channel,
				     loans->loans[loans->channel->index],
				     lender, ret_bytes);
}

/* ---- the arenas of processes that have ended ---- */

/* The end of the highest buffer that still has a pin. */
static uint64_t pinned_end(const struct channel_way *way)
{
	uint64_t end = CHANNEL_ENTRIES_BYTES;

	for (uint32_t i = 0; i < CHANNEL_ENTRIES; i++) {
		const struct channel_entry *entry = channel_entry(way, i);
		uint64_t offset = petal_load(&entry->offset, PETAL_RELAXED);
		uint64_t bytes = petal_load(&entry->bytes, PETAL_RELAXED);

		if (offset + bytes > end && !channel_entry_is_free(entry))
			end = offset + bytes;
	}
	return end;
}

static void orphan_trim(struct channel_loans *loans, uint32_t seat)
{
	struct petal_channel *channel = loans->channel;
	struct channel_way *way = channel_way(channel, CHANNEL_WRITERS, seat);
	uint32_t byte = CHANNEL_LOCK_SEAT(CHANNEL_WRITERS, seat);
	struct channel_view view;
	uint64_t sitting, end;

	if (!way || channel_way_map_arena(channel, way) ||
	    channel_lock(channel, byte, F_WRLCK))
		return;
	view = way->arena;
	sitting = petal_load(&way->seat->sitting, PETAL_RELAXED);
	end = channel_round_up(pinned_end(way), channel->page_bytes);
	if (end > 0 && end < view.bytes &&
	    (loans->trimmed[seat].sitting != sitting ||
	     loans->trimmed[seat].end > end)) {
		channel_view_trim(channel, &view, end);
		loans->trimmed[seat].sitting = sitting;
		loans->trimmed[seat].end = end;
	}
	channel_lock(channel, byte, F_UNLCK);
}

void channel_loans_patrol(struct channel_loans *loans)
{
	struct petal_channel *channel = loans->channel;
	const struct channel_set *made =
		&channel_shared(channel)->made[CHANNEL_WRITERS];
	uint64_t now_ns = petal_clock_now_ns();

	channel_patrol_step(channel, now_ns);
	/* The processes take turns, so only one of them looks at all seats. */
	if (!channel->patrol_left)
		return;
	channel_patrol(channel, now_ns);
	channel_set_for_each (i, made) {
		if (i != channel->index)
			orphan_trim(loans, i);
	}
}
