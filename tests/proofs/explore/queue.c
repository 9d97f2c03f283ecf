/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/queue.h"

#include <errno.h>
#include <string.h>

#include "actors/queue/readers.h"
#include "actors/queue/takeover.h"
#include "shm/barrier.h"
#include "tests/proofs/explore/explore.h"

/*
 * Takers are the threads by their index; one thread of a model may be the keeper.
 * Each message has a plain word of its own, which whoever has a lease changes, where
 * the lease cannot end under its hands. An acknowledgement goes to the keeper by a
 * word that orders nothing.
 *
 * Nobody sleeps here, and what the keeper has for itself, the keys, lies with it.
 *
 * In the end each message is settled, or in somebody's hands, or there to be taken:
 * by takers alone, as long as nobody has died.
 */

const char explore_kind[] = "queue";

#define SLOTS_MAX 4u
#define MESSAGES 8u
#define MOMENT \
	UINT64_C(256) /* what deadlines are rounded to; and a short lease */
#define LONG (64 * MOMENT)
#define ORDINAL_SHIFT 56

static _Alignas(64) struct {
	uint8_t queue[1024];
	uint64_t bytes[MESSAGES]; /* of the messages */
	uint64_t of_key;
	struct petal_u64 acks[EXPLORE_THREADS_MAX];
} shared;

static struct {
	struct petal_queue queue;
	_Alignas(64) uint8_t keys[256];
	uint32_t put;
	bool settled[MESSAGES];
	bool held[EXPLORE_THREADS_MAX + 1][MESSAGES];
	uint8_t found[MESSAGES]; /* in the end */
	bool has_delayed;
	bool has_put;
	unsigned occupants; /* that got the queue */
	struct petal_queue_lease lease;
	uint64_t next_ns;
} state;

static void make(uint32_t slots, uint64_t lease_ns)
{
	const struct petal_queue_geometry geometry = {
		.name = "explored",
		.slot_count = slots,
		.lease_ns = lease_ns,
	};

	memset(&shared, 0, sizeof(shared));
	memset(&state, 0, sizeof(state));
	petal_store(&petal_barrier_enrolled, 1, PETAL_RELAXED);
	explore_check(petal_queue_bytes(slots) <= sizeof(shared.queue));
	explore_check(petal_queue_format(shared.queue, &geometry) == 0);
	explore_check(petal_queue_attach(shared.queue, sizeof(shared.queue),
					 &state.queue) == 0);
	explore_check(petal_keys_bytes(slots) <= sizeof(state.keys));
	state.queue.keys = petal_keys_at(state.keys, slots);
}

/* --- the keeper ----------------------------------------------------------- */

static int put_on(const struct petal_queue_terms *terms)
{
	uint32_t id = state.put;
	const struct petal_queue_item item = {
		.lsn = id, .pos = id, .index = id, .offset = id, .length = id
	};
	int err;

	explore_write(&shared.bytes[id], id);
	err = petal_queue_put(&state.queue, &item, terms);
	explore_check(err >= 0 || err == -EAGAIN);
	if (err >= 0)
		state.put++;
	return err;
}

static void put(unsigned count)
{
	for (; count > 0; count--)
		put_on(NULL);
}

static void settle(const struct petal_queue_lease *lease)
{
	if (petal_queue_settle(&state.queue, lease, 0) == 0) {
		explore_check(!state.settled[lease->ordinal]);
		state.settled[lease->ordinal] = true;
	}
}

static unsigned expire(uint64_t now_ns)
{
	return petal_queue_expire(&state.queue, now_ns, &state.next_ns);
}

/* What takers have sent; an acknowledgement that is not there yet is lost. */
static void settle_all(void)
{
	for (unsigned i = 0; i < EXPLORE_THREADS_MAX; i++) {
		uint64_t ack = petal_load(&shared.acks[i], PETAL_RELAXED);
		const struct petal_queue_lease lease = {
			.ordinal = (ack >> ORDINAL_SHIFT) - 1,
			.word = ack & ((UINT64_C(1) << ORDINAL_SHIFT) - 1),
		};

		if (ack != 0)
			settle(&lease);
	}
	petal_queue_collect(&state.queue, UINT64_MAX);
}

/* --- takers --------------------------------------------------------------- */

static bool take_at(uint64_t now_ns, struct petal_queue_lease *ret_lease)
{
	unsigned self = explore_self();
	struct petal_queue_item item;
	uint32_t again;
	int outcome = petal_queue_take(&state.queue, 1 + self, now_ns, &item,
				       ret_lease, &again);
	uint64_t id = ret_lease->ordinal;

	explore_check(outcome == 0 || outcome == 1);
	if (outcome)
		return false;
	/* All of one message, and not of one that came after the lease. */
	explore_check(id < MESSAGES && item.lsn == id && item.pos == id &&
		      item.index == id && item.offset == id &&
		      item.length == id && again < MESSAGES);
	state.held[self][id] = true;
	return true;
}

static bool take(struct petal_queue_lease *ret_lease)
{
	return take_at(0, ret_lease);
}

/* Where the lease cannot end meanwhile. */
static void use(const struct petal_queue_lease *lease)
{
	uint64_t *bytes = &shared.bytes[lease->ordinal];

	explore_check(explore_read(bytes) % MESSAGES == lease->ordinal);
	explore_write(bytes, explore_read(bytes) + MESSAGES);
}

static void give_back(const struct petal_queue_lease *lease)
{
	state.held[explore_self()][lease->ordinal] = false;
	explore_check(petal_queue_release(&state.queue, lease) == 0);
}

static void acknowledge(const struct petal_queue_lease *lease)
{
	petal_store(&shared.acks[explore_self()],
		    lease->word | (lease->ordinal + 1) << ORDINAL_SHIFT,
		    PETAL_RELAXED);
}

/* --- what must hold in the end -------------------------------------------- */

static bool is_held(unsigned id)
{
	for (unsigned i = 0; i < EXPLORE_THREADS_MAX; i++)
		if (state.held[i][id])
			return true;
	return false;
}

/* Whoever comes now finds all that nobody has. */
static void finish(void)
{
	struct petal_queue_lease lease;

	for (unsigned n = 0; n <= MESSAGES && take(&lease); n++)
		state.found[lease.ordinal]++;
	for (unsigned id = 0; id < state.put; id++) {
		explore_check(state.found[id] + state.settled[id] <= 1);
		explore_check(state.found[id] || state.settled[id] ||
			      is_held(id));
	}
}

/* The same, when the keeper has looked once more. */
static void finish_looked(void)
{
	expire(0);
	finish();
}

/* --- put, take, settle, collect ------------------------------------------- */

static void make_two(void)
{
	make(2, LONG);
}

static void keep_3_laps(void)
{
	put(2);
	for (unsigned i = 0; i < 2; i++) {
		settle_all();
		put(1);
	}
}

static void take_and_settle(void)
{
	struct petal_queue_lease lease;

	for (unsigned tries = 0; tries < 2; tries++) {
		if (!take(&lease))
			continue;
		use(&lease);
		acknowledge(&lease);
	}
}

static void take_one(void)
{
	struct petal_queue_lease lease;

	if (take(&lease))
		use(&lease);
}

/* --- release -------------------------------------------------------------- */

static void make_offered(void)
{
	make(4, LONG);
	put(3);
}

static void take_and_return(void)
{
	struct petal_queue_lease lease;

	if (!take(&lease))
		return;
	use(&lease);
	give_back(&lease);
}

/* --- reclaim -------------------------------------------------------------- */

static void bury_0(void)
{
	if (!explore_proved_dead(0))
		return;
	memset(state.held[0], 0, sizeof(state.held[0]));
	petal_queue_reclaim(&state.queue, 1);
}

static void make_owned(void)
{
	make(4, LONG);
	put(2);
	explore_check(petal_queue_own(&state.queue, 1) == 0);
}

static void take_both(void)
{
	struct petal_queue_lease lease;

	explore_check(take(&lease));
	explore_check(take(&lease));
}

static void inherit(void)
{
	if (petal_queue_own(&state.queue, 1 + explore_self()) == 0)
		take_both();
}

/* --- takeover ------------------------------------------------------------- */

#define SILENT \
	(2 *   \
	 PETAL_QUEUE_TERM_MIN_NS) /* a time at which the first owner's term is over */

static void make_occupied(void)
{
	make(2, LONG);
	put(1);
	explore_check(petal_queue_occupy(&state.queue, 1, 0) == 0);
}

static int take_as(uint32_t owner, struct petal_queue_lease *ret_lease)
{
	struct petal_queue_item item;
	uint32_t again;

	return petal_queue_take(&state.queue, owner, 0, &item, ret_lease,
				&again);
}

static void take_as_occupant(void)
{
	struct petal_queue_lease lease;

	if (take_as(1, &lease) == 0 &&
	    !petal_queue_stayed_owner(&state.queue, 1))
		petal_queue_release(&state.queue, &lease);
}

static void occupy(void)
{
	int err = petal_queue_occupy(&state.queue, 1 + explore_self(), SILENT);

	explore_check(err == 0 || err == -EBUSY);
	state.occupants += err == 0;
}

/* One of the two has ended the lease of the evicted owner. */
static void finish_evicted(void)
{
	struct petal_queue_counts counts;

	petal_queue_counts(&state.queue, &counts);
	explore_check(state.occupants == 1 && counts.leased == 0);
	explore_check(take_as(2, &state.lease) == 0);
}

static void make_hung(void)
{
	make_occupied();
	explore_check(take_as(1, &state.lease) == 0);
}

static void evict(void)
{
	petal_queue_evict(&state.queue, SILENT);
}

/* For this taker the term is not over, but it finishes an eviction that has begun. */
static void succeed(void)
{
	struct petal_queue_lease lease;

	if (petal_queue_occupy(&state.queue, 2, 0) == 0)
		explore_check(take_as(2, &lease) == 0);
}

/* A new owner does not look silent. */
static void finish_occupied(void)
{
	explore_check(state.occupants == 1);
}

/* --- expire --------------------------------------------------------------- */

static void make_short(void)
{
	make(2, MOMENT);
	put(1);
}

/* Lets the lease of another end, and has the message itself, and what follows. */
static void end_and_go_on(void)
{
	struct petal_queue_lease lease;

	expire(0);
	expire(MOMENT);
	if (!take_at(MOMENT, &lease))
		return;
	settle(&lease);
	petal_queue_collect(&state.queue, UINT64_MAX);
	put(1);
}

static void end_and_put(void)
{
	end_and_go_on();
	put(1);
}

/* The place of the message that somebody may still think to have a lease of. */
static void end_and_put_later(void)
{
	const struct petal_queue_terms terms = { .due_ns = 32 * MOMENT };

	end_and_go_on();
	if (state.settled[0] && state.put == 2)
		explore_check(put_on(&terms) == 1);
}

static void take_slowly(void)
{
	struct petal_queue_lease lease;

	take(&lease);
}

/* Its lease is in force, for who might end it does not look. */
static void end_and_extend(void)
{
	struct petal_queue_lease lease;

	expire(0);
	expire(MOMENT);
	if (take_at(MOMENT, &lease))
		explore_check(petal_queue_extend(&state.queue, &lease, LONG) ==
			      0);
}

/* --- delay ---------------------------------------------------------------- */

static void make_patient(void)
{
	make(2, LONG);
	put(1);
}

static void take_and_delay(void)
{
	struct petal_queue_lease lease;

	if (!take(&lease))
		return;
	use(&lease);
	if (petal_queue_delay(&state.queue, &lease, 4 * MOMENT, -EAGAIN) < 0)
		return;
	state.has_delayed = true;
	state.held[explore_self()][0] = false;
}

static void look_at_0(void)
{
	expire(0);
}

static void look_at_2(void)
{
	expire(2 * MOMENT);
}

/* The keeper looks when it is due, and not much later. */
static void finish_due(void)
{
	uint64_t due_ns = petal_queue_due_ns(&state.queue);

	explore_check(state.has_delayed);
	explore_check(due_ns <= 4 * MOMENT || state.next_ns <= 4 * MOMENT);
	explore_check(expire(4 * MOMENT) == 1);
	finish();
}

/* Who was told that it is delayed need not fear that it comes before. */
static void finish_not_before(void)
{
	struct petal_queue_lease lease;

	if (state.has_delayed)
		explore_check(!take(&lease));
	expire(4 * MOMENT);
	finish();
}

/* What was put for later is there then, and not before. */
static void finish_later(void)
{
	struct petal_queue_lease lease;

	expire(8 * MOMENT);
	expire(16 * MOMENT);
	while (take_at(16 * MOMENT, &lease))
		explore_check(lease.ordinal != 2);
	if (state.put == 3)
		explore_check(expire(32 * MOMENT) > 0);
}

/* --- keys ----------------------------------------------------------------- */

static void make_keyed(void)
{
	const struct petal_queue_terms terms = { .key = 7 };

	make(4, LONG);
	explore_check(put_on(&terms) == 0);
	explore_check(put_on(&terms) == 1);
}

static void take_of_key(void)
{
	struct petal_queue_lease lease;

	if (!take(&lease))
		return;
	explore_write(&shared.of_key, explore_read(&shared.of_key) + 1);
	acknowledge(&lease);
}

static void settle_0(void)
{
	explore_proved_dead(0);
	settle_all();
}

/* --- carry ---------------------------------------------------------------- */

static void make_later(void)
{
	const struct petal_queue_terms terms = { .due_ns = LONG };

	make(4, LONG);
	explore_check(put_on(&terms) == 1);
}

static void carry(void)
{
	const struct petal_queue_terms terms = { .due_ns = LONG,
						 .carried = true };
	struct petal_queue_found found;

	explore_check(petal_queue_next(&state.queue, 0, &found) == 0);
	settle(&found.lease);
	explore_check(put_on(&terms) == 1);
	petal_queue_collect(&state.queue, UINT64_MAX);
}

/* It is one message, and not done, at any time. */
static void count(void)
{
	struct petal_queue_counts counts;

	petal_queue_counts(&state.queue, &counts);
	explore_check(counts.done == 0);
	explore_check(counts.enqueued == 1 || counts.enqueued == 2);
}

/* --- lapse ---------------------------------------------------------------- */

static void make_brief(void)
{
	const struct petal_queue_terms terms = { .lapse_ns = 4 * MOMENT };

	make(2, LONG);
	explore_check(put_on(&terms) == 0);
}

static void take_in_time(void)
{
	struct petal_queue_lease lease;

	if (take_at(4 * MOMENT - 1, &lease))
		use(&lease);
}

static void take_too_late(void)
{
	struct petal_queue_lease lease;

	if (take_at(4 * MOMENT, &lease))
		explore_check(lease.ordinal != 0);
}

/* Its slot is another's then, which lasts. */
static void lapse(void)
{
	struct petal_queue_found found;
	uint64_t next_ns = UINT64_MAX;

	if (petal_queue_lapse(&state.queue, 0, 4 * MOMENT, &found, &next_ns) <
	    0)
		return;
	settle(&found.lease);
	petal_queue_collect(&state.queue, UINT64_MAX);
	put(2);
}

/* Who had it in time has it, or it has lapsed, and only one of these. */
static void finish_lapsed(void)
{
	lapse();
	explore_check(state.settled[0] + is_held(0) == 1);
}

/* --- move ----------------------------------------------------------------- */

/* The message lies in the first word, and then in the second. */
static void make_movable(void)
{
	const struct petal_queue_item item = { .lsn = 1 };

	make(2, LONG);
	explore_write(&shared.bytes[0], 7);
	explore_check(petal_queue_put(&state.queue, &item, NULL) == 0);
}

static bool take_and_read(struct petal_queue_lease *ret_lease)
{
	struct petal_queue_item item;
	uint32_t again;

	if (petal_queue_take(&state.queue, 1 + explore_self(), 0, &item,
			     ret_lease, &again) != 0)
		return false;
	explore_check(item.pos < 2);
	explore_check(explore_read(&shared.bytes[item.pos]) == 7);
	return true;
}

static void read_in_place(void)
{
	struct petal_queue_lease lease;

	take_and_read(&lease);
}

static void read_and_leave(void)
{
	struct petal_queue_lease lease;

	if (take_and_read(&lease))
		explore_check(petal_queue_leave(&state.queue, &lease));
}

/* Where nobody reads any more another message lies. */
static void move(void)
{
	explore_write(&shared.bytes[1], 7);
	if (petal_queue_move(&state.queue, 0, 1, 1) == 0)
		explore_write(&shared.bytes[0], 8);
}

static void read_twice(void)
{
	struct petal_queue_lease lease;

	if (take_and_read(&lease))
		explore_check(petal_queue_release(&state.queue, &lease) == 0);
	take_and_read(&lease);
}

static void redirect(void)
{
	struct petal_queue_lease reader;

	explore_write(&shared.bytes[1], 7);
	explore_check(petal_queue_redirect(&state.queue, 0, 1, 1, &reader) ==
		      0);
	if (!petal_queue_is_read(&state.queue, &reader))
		explore_write(&shared.bytes[0], 8);
}

/* --- turn ----------------------------------------------------------------- */

/* A full table: thread 0 has the first message, and the second is done. */
static void make_full(void)
{
	struct petal_queue_lease second;
	struct petal_queue_item item;
	uint32_t again;

	make(2, LONG);
	put(2);
	explore_check(petal_queue_take(&state.queue, 1, 0, &item, &state.lease,
				       &again) == 0);
	explore_check(petal_queue_take(&state.queue, 1, 0, &item, &second,
				       &again) == 0);
	explore_check(petal_queue_settle(&state.queue, &second, 0) == 0);
}

static void return_first(void)
{
	explore_check(petal_queue_release(&state.queue, &state.lease) == 0);
}

static void turn(void)
{
	const struct petal_queue_item item = { .lsn = 2 };

	if (!petal_queue_turn(&state.queue))
		return;
	petal_queue_collect(&state.queue, UINT64_MAX);
	explore_check(petal_queue_put(&state.queue, &item, NULL) == 0);
	state.has_put = true;
}

/* Neither of the two is lost, and one is in hand at most. */
static void take_lsn(void)
{
	struct petal_queue_item item;
	struct petal_queue_lease lease;
	uint32_t again;

	if (petal_queue_take(&state.queue, 1 + explore_self(), 0, &item, &lease,
			     &again) == 0)
		state.found[item.lsn]++;
}

static void count_two(void)
{
	struct petal_queue_counts counts;

	petal_queue_counts(&state.queue, &counts);
	explore_check(counts.enqueued >= 2);
}

static void finish_turned(void)
{
	for (unsigned i = 0; i < 3; i++)
		take_lsn();
	explore_check(state.found[0] == 1 && state.found[1] == 0);
	explore_check(state.found[2] == state.has_put);
}

#define MODEL(...)                                                            \
	{                                                                     \
		__VA_ARGS__, .shared = &shared,                               \
			     .shared_bytes = sizeof(shared), .state = &state, \
			     .state_bytes = sizeof(state),                    \
			     .has_private_words = true,                       \
	}

static const struct explore_model laps =
	MODEL(.name = "laps", .setup = make_two,
	      .threads = { keep_3_laps, take_and_settle, take_one },
	      .finish = finish);

static const struct explore_model returned =
	MODEL(.name = "release", .setup = make_offered,
	      .threads = { take_and_return, take_one, take_and_return },
	      .finish = finish);

static const struct explore_model taker_dies =
	MODEL(.name = "taker-dies", .setup = make_offered,
	      .threads = { take_and_return, take_one, bury_0 },
	      .finish = finish_looked, .mortal = 1u << 0);

static const struct explore_model owner_dies =
	MODEL(.name = "owner-dies", .setup = make_owned,
	      .threads = { take_both, inherit, bury_0 }, .mortal = 1u << 0);

static const struct explore_model evicted =
	MODEL(.name = "evict", .setup = make_occupied,
	      .threads = { take_as_occupant, occupy },
	      .finish = finish_evicted);

static const struct explore_model succeeded =
	MODEL(.name = "succeed", .setup = make_hung,
	      .threads = { evict, succeed });

static const struct explore_model occupied =
	MODEL(.name = "occupy", .setup = make_two,
	      .threads = { occupy, occupy }, .finish = finish_occupied);

static const struct explore_model ended =
	MODEL(.name = "expire", .setup = make_short,
	      .threads = { take_slowly, end_and_put }, .finish = finish);

static const struct explore_model put_later =
	MODEL(.name = "put-later", .setup = make_short,
	      .threads = { take_slowly, end_and_put_later }, .c20 = true,
	      .finish = finish_later);

static const struct explore_model extended =
	MODEL(.name = "extend", .setup = make_short,
	      .threads = { take_slowly, end_and_extend });

static const struct explore_model delayed =
	MODEL(.name = "delay", .setup = make_patient,
	      .threads = { take_and_delay, look_at_0 }, .finish = finish_due);

static const struct explore_model delayed_longer =
	MODEL(.name = "delay-longer", .setup = make_short,
	      .threads = { take_and_delay, look_at_2 },
	      .finish = finish_not_before);

static const struct explore_model keyed =
	MODEL(.name = "key", .setup = make_keyed,
	      .threads = { take_of_key, take_of_key, settle_0 });

static const struct explore_model carried = MODEL(.name = "carry",
						  .setup = make_later,
						  .threads = { carry, count });

static const struct explore_model lapsed =
	MODEL(.name = "lapse", .setup = make_brief,
	      .threads = { take_in_time, take_too_late, lapse },
	      .finish = finish_lapsed);

static const struct explore_model moved =
	MODEL(.name = "move", .setup = make_movable,
	      .threads = { read_in_place, move });

static const struct explore_model left =
	MODEL(.name = "leave", .setup = make_movable,
	      .threads = { read_and_leave, move });

static const struct explore_model redirected =
	MODEL(.name = "redirect", .setup = make_movable,
	      .threads = { read_twice, redirect });

static const struct explore_model turned =
	MODEL(.name = "turn", .setup = make_full,
	      .threads = { return_first, turn, take_lsn },
	      .finish = finish_turned);

static const struct explore_model counted =
	MODEL(.name = "turn-count", .setup = make_full,
	      .threads = { turn, count_two });

const struct explore_model *const explore_models[] = {
	&carried, &laps,      &returned, &taker_dies, &owner_dies,
	&ended,   &put_later, &extended, &delayed,    &delayed_longer,
	&keyed,   &lapsed,    &moved,    &left,       &redirected,
	&turned,  &counted,   &evicted,  &succeeded,  &occupied,
	NULL,
};

const struct explore_excuse explore_excuses[] = {
	{ "shm/barrier.h", "WAKE", EXPLORE_SEQ_CST, EXPLORE_ACQ_REL,
	  "nobody sleeps here; doorbell.c is about those who do" },
	{ .file = NULL },
};
