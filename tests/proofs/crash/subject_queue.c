/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/proofs/crash/subjects.h"

#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>

#include "actors/queue.h"
#include "shm/atomic.h"

/*
 * Leases over messages that lie beside their queue, as in a ring.
 *
 *    +--------+------+---------------------+---------+---------+--
 *    | office | done | messages, one a slot| table 0 | table 1 | ...
 *    +--------+------+---------------------+---------+---------+--
 *      the log: what is there, and acknowledged
 *
 * Whoever puts, acknowledges or looks for leases that have ended is the keeper
 * for that moment, one at a time. When it dies as that, the next keeper does what
 * the next primary does: it makes another table, of all that the log has and does
 * not acknowledge. Takers find that when they begin again; who was in the middle
 * goes on with the old one, and brings its acknowledgement to the new keeper.
 *
 * Whoever looks at a table says so, as a mapping would, for it is made anew when
 * nobody does.
 *
 * Time passes when somebody finds nothing to take, so that who is stopped for
 * long enough loses its lease, and hears so. One in four messages lapses when nobody has it
 * for a while: then who looks is done with it, as if it had had it.
 *
 * The variant of a shape is how many such moments a lease lasts.
 */

#define MANY 2u
#define MOMENT_NS UINT64_C(256) /* what deadlines are rounded to */
#define DELAY_MOMENTS 3u
#define LAPSE_MOMENTS 4u
#define TRIES 256u /* to become the keeper */
/* One in force, and one for each taker to be behind with; and the next. */
#define TABLES (PARTIES_MAX + 2)

struct office {
	struct petal_u32 keeper; /* name_of() the party; 0: nobody */
	struct petal_u32 table;  /* that is in force */
	struct petal_u64 now_ns;
	uint64_t next;                        /* messages in the log */
	struct petal_u32 looked[PARTIES_MAX]; /* takers, at which table + 1 */
	uint64_t padding[3];
};
static_assert(sizeof(struct office) == 64, "the log begins at a line");

/* What a party has of its own. */
struct view {
	struct petal_queue taken; /* from, as a taker */
	struct petal_queue kept;  /* as the keeper */
};
static_assert(sizeof(struct view) <= sizeof(((struct party *)0)->view), "room");

/* A message in hand. */
struct held {
	struct petal_queue_lease lease;
	uint64_t number;
	const uint8_t *bytes;
	uint64_t id;
};

static uint64_t messages_bytes(const struct shape *shape)
{
	return (shape->count * shape->length_max + 63) / 64 * 64;
}

static uint64_t done_bytes(const struct shape *shape)
{
	return (shape->count * sizeof(uint64_t) + 63) / 64 * 64;
}

static uint64_t table_bytes(const struct shape *shape)
{
	return petal_queue_bytes((uint32_t)shape->count);
}

static uint64_t queue_bytes(const struct shape *shape)
{
	return sizeof(struct office) + done_bytes(shape) +
	       messages_bytes(shape) + TABLES * table_bytes(shape);
}

static uint8_t *table_at(const void *memory, const struct shape *shape,
			 uint32_t number)
{
	return (uint8_t *)(uintptr_t)memory + sizeof(struct office) +
	       done_bytes(shape) + messages_bytes(shape) +
	       number * table_bytes(shape);
}

static int table_format(void *memory, const struct shape *shape,
			uint32_t number)
{
	const struct petal_queue_geometry geometry = {
		.name = "subject",
		.id = 1,
		.slot_count = (uint32_t)shape->count,
		.lease_ns = shape->variant * MOMENT_NS,
	};

	return petal_queue_format(table_at(memory, shape, number), &geometry);
}

static int queue_format(void *memory, const struct shape *shape)
{
	return table_format(memory, shape, 0);
}

static struct view *view_of(struct party *party)
{
	return (struct view *)(void *)party->view;
}

static struct office *office_of(const struct party *party)
{
	return party->memory;
}

static uint8_t *message_at(const struct party *party, uint64_t number)
{
	return (uint8_t *)party->memory + sizeof(struct office) +
	       done_bytes(party->shape) +
	       number % party->shape->count * party->shape->length_max;
}

/* Of the log: the number + 1 of the message there that was acknowledged last. */
static uint64_t *done_at(const struct party *party, uint64_t number)
{
	return (uint64_t *)(void *)((uint8_t *)party->memory +
				    sizeof(struct office)) +
	       number % party->shape->count;
}

static int attach(const struct party *party, uint32_t number,
		  struct petal_queue *ret_queue)
{
	return petal_queue_attach(table_at(party->memory, party->shape, number),
				  table_bytes(party->shape), ret_queue);
}

/* The table in force; it stays what it is for as long as we say that we look. */
static int look_up(struct party *party)
{
	struct office *office = office_of(party);
	uint32_t number;

	do {
		number = petal_load(&office->table, PETAL_RELAXED);
		petal_swap(&office->looked[party->index], number + 1,
			   PETAL_SEQ_CST(LOOK));
	} while (petal_load(&office->table, PETAL_SEQ_CST(LOOK)) != number);
	return attach(party, number, &view_of(party)->taken);
}

static int queue_join(struct party *party)
{
	return party->role == CONSUMER ? look_up(party) : 0;
}

static uint64_t queue_room(const struct shape *shape)
{
	return shape->count;
}

/* ---- the keeper ---- */

static uint32_t name_of(const struct party *party)
{
	return 1 + party->index + (party->role == CONSUMER ? PARTIES_MAX : 0);
}

/* False: somebody else is, and may be dead. */
static bool keeper_begin(struct party *party)
{
	struct office *office = office_of(party);

	for (unsigned i = 0; i < TRIES; i++) {
		uint32_t nobody = 0;

		if (petal_load(&office->keeper, PETAL_RELAXED) == 0 &&
		    petal_cas(&office->keeper, &nobody, name_of(party),
			      PETAL_ACQUIRE(OFFICE)))
			return attach(party,
				      petal_load(&office->table, PETAL_RELAXED),
				      &view_of(party)->kept) == 0;
		sched_yield();
	}
	return false;
}

static void keeper_end(struct party *party)
{
	petal_store(&office_of(party)->keeper, 0, PETAL_RELEASE(OFFICE));
}

static bool queue_holds_up(const struct party *party)
{
	return petal_load(&office_of(party)->keeper, PETAL_RELAXED) ==
	       name_of(party);
}

static uint64_t time_of(const struct party *party)
{
	return petal_load(&office_of(party)->now_ns, PETAL_RELAXED);
}

static struct petal_queue_item item_of(const struct party *party,
				       uint64_t number)
{
	return (struct petal_queue_item){
		.lsn = number,
		.pos = number,
		.length = party->shape->length_max,
	};
}

static uint32_t table_unused(const struct party *party)
{
	struct office *office = office_of(party);
	uint32_t used = 1u << petal_load(&office->table, PETAL_RELAXED);
	uint32_t number = 0;

	for (unsigned i = 0; i < PARTIES_MAX; i++)
		used |= 1u << petal_load(&office->looked[i],
					 PETAL_SEQ_CST(LOOK)) >>
			1;
	while (used >> number & 1)
		number++;
	return number;
}

/* As the next keeper: a table of what is in the log and not acknowledged there. */
static int succeed(struct party *party)
{
	struct office *office = office_of(party);
	struct petal_queue *kept = &view_of(party)->kept;
	uint64_t count = party->shape->count;
	uint32_t number = table_unused(party);
	int err;

	memset(table_at(party->memory, party->shape, number), 0,
	       table_bytes(party->shape));
	err = table_format(party->memory, party->shape, number);
	if (err == 0)
		err = attach(party, number, kept);
	for (uint64_t i = office->next > count ? office->next - count : 0;
	     i < office->next && err == 0; i++) {
		struct petal_queue_item item = item_of(party, i);

		if (*done_at(party, i) != i + 1)
			err = petal_queue_put(kept, &item, NULL);
	}
	if (err == 0)
		petal_store(&office->table, number, PETAL_SEQ_CST(LOOK));
	return err;
}

/* Who had our place before us, and our name, is dead as well. */
static bool keeper_died(const struct party *party,
			const struct casualties *dead, uint32_t keeper)
{
	uint32_t all = dead->producers | dead->consumers << PARTIES_MAX;

	return keeper != 0 &&
	       (keeper == name_of(party) || (all >> (keeper - 1) & 1));
}

static int queue_repair(struct party *party, const struct casualties *dead)
{
	struct petal_u32 *office = &office_of(party)->keeper;
	uint32_t keeper = petal_load(office, PETAL_RELAXED);
	int err = 0;

	if (keeper_died(party, dead, keeper)) {
		if (!petal_cas(office, &keeper, name_of(party),
			       PETAL_ACQUIRE(OFFICE)))
			return ACT_HELD_UP;
		err = succeed(party);
	} else if (!keeper_begin(party)) {
		return ACT_HELD_UP;
	}
	for (uint32_t i = 0; i < PARTIES_MAX && err == 0; i++)
		if (dead->consumers >> i & 1)
			petal_queue_reclaim(&view_of(party)->kept, 1 + i);
	keeper_end(party);
	return err;
}

/* As a primary accepts it: it counts when it is in the log. */
static int settle(struct party *party, const struct held *held)
{
	struct petal_queue *kept = &view_of(party)->kept;
	int err = petal_queue_match(kept, &held->lease, held->number, 0);

	if (err == 0)
		err = petal_queue_settle(kept, &held->lease, 0);
	if (err == 0)
		*(volatile uint64_t *)done_at(party, held->number) =
			held->number + 1;
	return err;
}

/* Whether there was any. */
static bool lapse(struct party *party)
{
	struct petal_queue_found found;
	struct held held = { 0 };
	uint64_t next_ns = UINT64_MAX;

	while (petal_queue_lapse(&view_of(party)->kept, held.lease.ordinal,
				 time_of(party), &found, &next_ns) == 0) {
		held.lease = found.lease;
		held.number = found.item.lsn;
		held.id = message_read(message_at(party, found.item.pos),
				       party->shape->length_max);
		history_add(party->history, EVENT_AGAIN, held.id);
		history_add(party->history, EVENT_FREE, held.id);
		history_add(party->history,
			    settle(party, &held) ? EVENT_LATE : EVENT_DONE,
			    held.id);
		held.lease.ordinal++;
	}
	return held.lease.ordinal > 0;
}

/* Nothing is ready. Whether something may be again: then time has passed. */
static int look(struct party *party)
{
	uint64_t next_ns;
	unsigned returned;
	bool lapsed;

	if (!keeper_begin(party))
		return ACT_HELD_UP;
	petal_store(&office_of(party)->now_ns, time_of(party) + MOMENT_NS,
		    PETAL_RELAXED);
	returned = petal_queue_expire(&view_of(party)->kept, time_of(party),
				      &next_ns);
	lapsed = lapse(party);
	keeper_end(party);
	return returned == 0 && next_ns == UINT64_MAX && !lapsed ? ACT_NOTHING
								 : ACT_HELD_UP;
}

/* ---- the producer ---- */

/* Room is where no message lies that somebody still needs. */
static bool has_room(struct party *party)
{
	uint64_t next = office_of(party)->next;
	uint64_t oldest =
		petal_queue_collect(&view_of(party)->kept, UINT64_MAX);

	return oldest == UINT64_MAX || next - oldest < party->shape->count;
}

static int put(struct party *party, uint64_t id)
{
	struct office *office = office_of(party);
	const struct petal_queue_item item = item_of(party, office->next);
	const struct petal_queue_terms brief = {
		.lapse_ns = time_of(party) + LAPSE_MOMENTS * MOMENT_NS,
	};

	message_fill(message_at(party, item.pos), item.length, id);
	*(volatile uint64_t *)&office->next = item.lsn + 1;
	return petal_queue_put(&view_of(party)->kept, &item,
			       item.lsn % 4 == 3 ? &brief : NULL);
}

static int send(struct party *party)
{
	uint64_t id = party_next_id(party);
	int err;

	if (!keeper_begin(party))
		return ACT_HELD_UP;
	if (!has_room(party)) {
		keeper_end(party);
		return ACT_NOTHING;
	}
	history_add(party->history, EVENT_TRY, id);
	err = put(party, id);
	keeper_end(party);
	return party_settled(party, err);
}

/* ---- the consumer ---- */

/* By which a message is put off: its own. */
static int reason_of(uint64_t number)
{
	return -1 - (int)(number % 1000);
}

/* Whether all that it was put off for was this message's. */
static bool has_own_ends(struct party *party,
			 const struct petal_queue_item *item,
			 const struct petal_queue_lease *lease)
{
	struct petal_queue *taken = &view_of(party)->taken;
	struct petal_ends ends = petal_queue_ends(taken, lease->ordinal);

	for (unsigned i = 0; i < PETAL_ENDS_KEPT; i++)
		if (ends.last[i].kind == PETAL_END_RETURNED &&
		    ends.last[i].reason != reason_of(item->lsn))
			/* They may be the next message's, if it is no longer ours. */
			return petal_queue_check(taken, lease) < 0;
	return true;
}

/* From the table in force, if need be with time passing. */
static int take_any(struct party *party, struct petal_queue_item *ret_item,
		    struct petal_queue_lease *ret_lease,
		    uint32_t *ret_redelivered)
{
	int err = look_up(party);

	if (err)
		return err;
	if (petal_queue_take(&view_of(party)->taken, 1 + party->index,
			     time_of(party), ret_item, ret_lease,
			     ret_redelivered))
		return look(party);
	return has_own_ends(party, ret_item, ret_lease) ? ACT_DONE : -EBADMSG;
}

static int take(struct party *party, struct held *ret_held)
{
	struct petal_queue_item item;
	uint32_t redelivered;
	int outcome = take_any(party, &item, &ret_held->lease, &redelivered);

	if (outcome)
		return outcome;
	ret_held->number = item.lsn;
	ret_held->bytes = message_at(party, item.pos);
	ret_held->id = message_read(ret_held->bytes, party->shape->length_max);
	if (ret_held->id)
		history_add(party->history,
			    redelivered ? EVENT_AGAIN : EVENT_GOT,
			    ret_held->id);
	return ACT_DONE;
}

/* What was read under a lease that has ended may be anything. */
static int acknowledge(struct party *party, const struct held *held)
{
	bool same = message_read(held->bytes, party->shape->length_max) ==
		    held->id;
	int err;

	if (held->id)
		history_add(party->history, EVENT_FREE, held->id);
	if (!keeper_begin(party)) {
		/* Nobody heard it, so somebody will have it again. */
		if (held->id)
			history_add(party->history, EVENT_LATE, held->id);
		return ACT_HELD_UP;
	}
	err = settle(party, held);
	if (err == 0 && (!held->id || !same))
		history_add(party->history, EVENT_TORN, held->id);
	if (held->id)
		history_add(party->history, err ? EVENT_LATE : EVENT_DONE,
			    held->id);
	keeper_end(party);
	return party_outcome(err);
}

static int receive(struct party *party)
{
	struct held held;
	int outcome = take(party, &held);

	return outcome ? outcome : acknowledge(party, &held);
}

/* Hold several, and acknowledge the last one first. */
static int receive_many(struct party *party)
{
	struct held held[MANY];
	unsigned count = 0;
	int outcome = ACT_DONE;

	while (count < MANY && outcome == ACT_DONE)
		outcome = take(party, &held[count++]);
	if (outcome)
		count--;
	if (count == 0)
		return outcome;
	for (outcome = ACT_DONE; count > 0; count--) {
		int one = acknowledge(party, &held[count - 1]);

		outcome = one ? one : outcome;
	}
	return outcome;
}

/* The lease is longer by half, if it is still ours. */
static int receive_slowly(struct party *party)
{
	struct held held;
	int outcome = take(party, &held);

	if (outcome)
		return outcome;
	petal_queue_extend(&view_of(party)->taken, &held.lease,
			   time_of(party) +
				   party->shape->variant * MOMENT_NS * 3 / 2);
	return acknowledge(party, &held);
}

static int give_back(struct party *party)
{
	struct petal_queue_lease lease;
	struct petal_queue_item item;
	uint32_t redelivered;
	int outcome = take_any(party, &item, &lease, &redelivered);

	return outcome ? outcome
		       : party_outcome(petal_queue_release(
				 &view_of(party)->taken, &lease));
}

static int put_off(struct party *party)
{
	struct petal_queue_lease lease;
	struct petal_queue_item item;
	uint32_t redelivered;
	int outcome = take_any(party, &item, &lease, &redelivered);

	return outcome ? outcome
		       : party_outcome(petal_queue_delay(
				 &view_of(party)->taken, &lease,
				 time_of(party) + DELAY_MOMENTS * MOMENT_NS,
				 reason_of(item.lsn)));
}

/* ---- at rest ---- */

static int queue_audit(const void *memory, const struct shape *shape,
		       char *ret_why)
{
	const struct office *office = memory;
	struct petal_queue_counts counts;
	struct petal_queue queue;

	if (petal_queue_attach(
		    table_at(memory, shape,
			     petal_load(&office->table, PETAL_RELAXED)),
		    table_bytes(shape), &queue))
		return sprintf(ret_why, "this is no queue any more") > 0;
	petal_queue_counts(&queue, &counts);
	if (counts.enqueued == counts.done && counts.ready == 0 &&
	    counts.leased == 0 && counts.delayed == 0)
		return 0;
	return sprintf(ret_why,
		       "empty, and yet %llu put, %llu done, %llu ready, "
		       "%llu leased, %llu delayed",
		       (unsigned long long)counts.enqueued,
		       (unsigned long long)counts.done,
		       (unsigned long long)counts.ready,
		       (unsigned long long)counts.leased,
		       (unsigned long long)counts.delayed) > 0;
}

static const struct act acts[] = {
	{ "send", PRODUCER, send, false },
	{ "receive", CONSUMER, receive, false },
	{ "receive many", CONSUMER, receive_many, false },
	{ "receive slowly", CONSUMER, receive_slowly, false },
	{ "give back", CONSUMER, give_back, false },
	{ "put off", CONSUMER, put_off, false },
};

static const struct shape shapes[] = {
	{ "4 slots", 4, 24, 0, 2, 2, 8 },
	{ "2 slots, short leases", 2, 16, 0, 1, 3, 2 },
	{ "8 slots", 8, 40, 0, 2, 3, 16 },
	{ "1024 slots of 56 B", 1024, 56, 0, 3, 3, 512 },
	{ "16 slots of 4 KiB", 16, 4096, 0, 2, 2, 128 },
};

const struct subject subject_queue = {
	.name = "queue",
	.shared_queue = true,
	.overtakes = true,
	.repairer = CONSUMER,
	.shapes = shapes,
	.shape_count = sizeof(shapes) / sizeof(shapes[0]),
	.stepped = 3,
	.acts = acts,
	.act_count = sizeof(acts) / sizeof(acts[0]),
	.bytes = queue_bytes,
	.format = queue_format,
	.join = queue_join,
	.repair = queue_repair,
	.holds_up = queue_holds_up,
	.audit = queue_audit,
	.room = queue_room,
};
