/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The contents of shards during and after a split: see fabric/protocol/queues/shard.c. The scenes
 * make a program's calls themselves, outside the ledger.
 */
#include <errno.h>

#include "actors/queue/lasting.h"
#include "fabric/config/shape.h"
#include "fabric/log/lease_transfer.h"
#include "fabric/protocol/backlog/private.h"
#include "fabric/ring/private.h"
#include "tests/sim/private.h"
#include "tests/unit/fabric/scene.h"

#define SPLIT "{'op':'ring-split','name':'%s','lane':%u}"
#define RING_BYTES (256u << 10)
#define LENGTH 500u
#define FEW 100u
#define DEEP 1500u /* messages, of three rings */
#define KEYS 40u
#define WORK 1u
#define DELAY_NS PETAL_S(200)
#define PATIENCE_NS PETAL_S(5)

static struct message {
	uint64_t key, stamp;
	bool is_delayed;
	unsigned open; /* a bit for each queue that has yet to hand it out */
} messages[2 * DEEP];
static uint32_t message_count;
static struct sim_shape shape;
static uint64_t begun_ns;

static void begin_on(unsigned nodes, struct sim_shape wanted)
{
	sim = sim_open(&(struct sim_options){ .seed = seed,
					      .nodes = nodes,
					      .has_fronts = true,
					      .spills = true });
	shape = wanted;
	shape.data_bytes = RING_BYTES;
	sim_create(sim, 1, &shape);
	message_count = 0;
	begun_ns = sim_now_ns(sim);
}

static void begin_with(struct sim_shape wanted)
{
	begin_on(3, wanted);
}

/* A shard is named by any of its lanes. */

static struct sim_program *program(unsigned lane)
{
	assert_int_not_equal(sim_shard(sim, RING, lane), SIM_NO_RING);
	return &sim->rings[sim_shard(sim, RING, lane)].programs[0];
}

static struct petal_ring *ring(unsigned lane)
{
	while (sim_program_handle(program(lane)) == NULL)
		sim_run(sim, PETAL_MS(10));
	return &program(lane)->handle;
}

static struct petal_primary *primary(unsigned lane)
{
	const unsigned shard = sim_shard(sim, RING, lane);

	assert_open(sim, shard);
	return &sim_slot(&sim->nodes[sim_primary(sim, shard)],
			 &sim->rings[shard])
			->primary;
}

static struct petal_lanes lanes_of(unsigned lane)
{
	return petal_shape_lanes(sim_config(sim, sim_shard(sim, RING, lane)));
}

/* Returns the @n-th key of the lanes from @first to @end. */
static uint64_t key_in(unsigned first_lane, unsigned end, unsigned n)
{
	for (uint64_t key = 1;; key++) {
		if (petal_lane(key) >= first_lane && petal_lane(key) < end &&
		    n-- == 0)
			return key;
	}
}

/* Returns the primary's outcome, or -EAGAIN if the record has found no room. */
static int pass(unsigned lane, const struct petal_message *input,
		const struct petal_output *output)
{
	uint64_t end_ns = sim_now_ns(sim) + PATIENCE_NS, lsn;
	struct petal_ring_ticket ticket;
	int err;

	do {
		err = petal_ring_pass(ring(lane), input, input != NULL, output,
				      output != NULL, 0, &ticket);
		sim_program_acted(program(lane), true);
		sim_run(sim, err == 0 ? PETAL_US(300) : PETAL_MS(5));
	} while (err == -EAGAIN && sim_now_ns(sim) < end_ns);
	while (err == 0 &&
	       (err = petal_ring_outcome(&program(lane)->handle,
					 ticket.sequence, &lsn)) == 1) {
		err = 0;
		sim_run(sim, PETAL_MS(1));
	}
	return err;
}

static int put(unsigned lane, uint64_t key, bool is_delayed)
{
	uint32_t words[LENGTH / 4] = { message_count };
	int err = pass(lane, NULL,
		       &(struct petal_output){
			       .queue = WORK,
			       .bytes = words,
			       .length = LENGTH,
			       .key = key,
			       .after_ns = is_delayed ? DELAY_NS : 0,
		       });

	assert_in_range(message_count, 0, 2 * DEEP - 1);
	if (err == 0)
		messages[message_count++] = (struct message){
			key,
			petal_primary_stamp(primary(lane),
					    primary(lane)->accepted.lsn),
			is_delayed, 1u << WORK | shape.is_followed << SIM_COPY
		};
	return err;
}

/* A fourth has no key. The delayed ones block some of the keys. */
static void put_mixture(unsigned count)
{
	for (unsigned n = 0; n < count; n++) {
		const uint64_t dice = petal_mix(seed << 32 | n);
		const uint64_t key = dice % 4 == 0 && !shape.has_state
					     ? 0
					     : 1 + dice / 4 % KEYS;

		assert_ok(put(0, key,
			      (shape.has_state || key % 3 == 0) &&
				      (dice >> 32) % 3 == 0));
	}
}

static bool belongs(const struct message *message, unsigned lane)
{
	return petal_lanes_have(lanes_of(lane),
				message->key == 0 ? 0
						  : petal_lane(message->key));
}

static uint64_t count_open(unsigned lane, uint32_t queue)
{
	uint64_t count = 0;

	for (uint32_t n = 0; n < message_count; n++)
		count += (messages[n].open >> queue & 1) != 0 &&
			 belongs(&messages[n], lane);
	return count;
}

static void assert_counted(unsigned lane, uint32_t queue)
{
	const struct petal_queue *table =
		&primary(lane)->log->queues[queue - 1];
	struct petal_queue_counts all;

	petal_queue_counts(table, &all);
	petal_queue_add_outside(table, &all);
	assert_int_equal(all.ready + all.delayed + all.behind + all.leased,
			 count_open(lane, queue));
	assert_int_equal(all.lapsed, 0);
}

static int take(unsigned lane, uint32_t queue,
		struct petal_message *ret_message)
{
	struct petal_ring *handle = ring(lane);

	return petal_ring_lease(handle, queue, handle->owner, ret_message);
}

/* Checks and acknowledges the next message. Returns false if none comes. */
static bool finish_one(unsigned lane, uint32_t queue)
{
	const uint64_t end_ns = sim_now_ns(sim) + PETAL_S(1);
	struct petal_message taken;
	struct message *message;
	uint32_t number;
	bool is_timer;

	while (take(lane, queue, &taken) != 0) {
		if (sim_now_ns(sim) >= end_ns)
			return false;
		sim_program_acted(program(lane), false);
		sim_run(sim, PETAL_MS(2));
	}
	is_timer = shape.has_state && taken.key == 0;
	memcpy(&number, (const uint8_t *)taken.bytes + 8 * is_timer, 4);
	assert_in_range(number, 0, message_count - 1);
	message = &messages[number];
	assert_true(belongs(message, lane));
	assert_true(message->open >> queue & 1);
	assert_true(!message->is_delayed ||
		    sim_now_ns(sim) >= begun_ns + DELAY_NS);
	assert_int_equal(petal_primary_stamp(primary(lane), taken.lsn),
			 message->stamp);
	for (uint32_t n = 0; taken.key != 0 && n < number; n++)
		assert_false(messages[n].key == taken.key &&
			     (messages[n].open >> queue & 1) != 0 &&
			     !(shape.has_state && messages[n].is_delayed));
	message->open &= ~(1u << queue);
	assert_ok(petal_ring_extend(ring(lane), &taken, PETAL_S(3600)));
	assert_ok(pass(lane, &taken, NULL));
	return true;
}

static void finish_ready(unsigned lane)
{
	for (bool goes_on = true; goes_on;) {
		goes_on = finish_one(lane, WORK);
		goes_on |= shape.is_followed && finish_one(lane, SIM_COPY);
	}
}

static void assert_all_counted(unsigned lane)
{
	assert_counted(lane, WORK);
	if (shape.is_followed)
		assert_counted(lane, SIM_COPY);
}

/* The foreign ones among these keys count until consumers make room for their load. */
static bool has_keys_on_disk(unsigned lane)
{
	return primary(lane)->retention.shelves->key_count > 0;
}

/* Each shard counts and hands out exactly its own messages, and then its packs go. */
static void assert_divided(void)
{
	sim_run(sim, PETAL_S(5));
	for (unsigned lane = 0; lane < PETAL_LANES; lane = lanes_of(lane).end) {
		if (!has_keys_on_disk(lane))
			assert_all_counted(lane);
		finish_ready(lane);
		assert_all_counted(lane);
	}
	sim_run(sim, DELAY_NS);
	for (unsigned lane = 0; lane < PETAL_LANES; lane = lanes_of(lane).end) {
		finish_ready(lane);
		assert_int_equal(count_open(lane, WORK), 0);
		assert_int_equal(count_open(lane, SIM_COPY), 0);
		assert_counted(lane, WORK);
	}
	sim_run(sim, LONG_NS);
	for (uint32_t node = 1; node <= 3; node++)
		assert_int_equal(sim_pack_bytes(sim, node), 0);
}

static void split(const char *name, unsigned lane)
{
	assert_ok(sim_order(sim, 1, SPLIT, name, lane));
}

static void restart_all(void)
{
	sim_run(sim, PETAL_S(1));
	for (uint32_t node = 1; node <= 3; node++)
		sim_kill(sim, node, SIM_POWER);
	for (uint32_t node = 1; node <= 3; node++)
		sim_start(sim, node);
	for (unsigned lane = 0; lane < PETAL_LANES; lane = lanes_of(lane).end)
		assert_whole(sim, sim_shard(sim, RING, lane));
}

/* Returns the primary's slot while it holds lanes, or NULL. */
static struct daemon_ring *holder(void)
{
	struct daemon_ring *slot =
		sim_slot(&sim->nodes[first], &sim->rings[RING]);

	return slot != NULL && slot->role == DAEMON_PRIMARY &&
			       slot->primary.queues.split.held_end != 0
		       ? slot
		       : NULL;
}

/* Stops a split before its cut: the parent waits for a revision of the registry. */
static void begin_hold(void)
{
	first = sim_member(sim, RING, 0);
	while (sim_ask(sim, first, SPLIT, "r0", 32) == -EAGAIN)
		sim_run(sim, PETAL_MS(10));
	for (unsigned i = 0; holder() == NULL; i++) {
		assert_true(i < 100000);
		sim_run(sim, PETAL_US(20));
	}
	holder()->split.since_version = UINT64_MAX;
	sim_run(sim, PETAL_MS(500));
}

static void end_hold(void)
{
	const uint32_t epoch = config()->epoch;

	assert_non_null(holder());
	assert_int_equal(sim_shard(sim, RING, 32), SIM_NO_RING);
	holder()->split.since_version = 0;
	for (unsigned i = 0; config()->is_splitting; i++) {
		assert_true(i < 600);
		sim_run(sim, PETAL_MS(100));
	}
	assert_int_equal(config()->epoch, epoch);
}

/* Lets several rings of the parent's own messages pass, so that it has to copy what it holds. */
static void churn(void)
{
	const uint64_t pos = primary(0)->accepted.pos;

	finish_ready(0);
	while (primary(0)->trim_pos < pos + RING_BYTES) {
		assert_ok(put(0, key_in(0, 32, KEYS), false));
		assert_true(finish_one(0, WORK));
	}
}

static void shard__refuses_foreign_lanes(void)
{
	const uint64_t foreign = key_in(32, 64, 0);
	const struct petal_output state = { .queue = WORK | PETAL_STATE_SET,
					    .key = foreign };
	struct petal_message taken;

	begin_with((struct sim_shape){ .shards = 2, .has_state = true });
	assert_outcome(put(0, foreign, false), PETAL_LANES_MOVED);
	assert_outcome(put(0, foreign, true), PETAL_LANES_MOVED);
	assert_outcome(pass(0, NULL, &state), PETAL_LANES_MOVED);
	assert_ok(pass(32, NULL, &state));
	assert_ok(put(0, key_in(0, 32, 0), false));
	sim_run(sim, PETAL_MS(10));
	assert_ok(take(0, WORK, &taken));
	assert_outcome(pass(0, &taken, &state), -EXDEV);
}

static void shard__keeps_its_part_of_the_log(void)
{
	begin_with((struct sim_shape){ .slots = 16, .is_followed = true });
	put_mixture(FEW);
	split("r0", 32);
	if (seed % 2 == 0)
		restart_all();
	assert_divided();
}

static void shard__keeps_its_part_of_a_backlog_on_disk(void)
{
	begin_with((struct sim_shape){ .is_followed = seed % 3 == 1 });
	put_mixture(shape.is_followed ? DEEP / 2 : DEEP);
	assert_true(sim_pack_bytes(sim, 1) > RING_BYTES);
	split("r0", 32);
	if (seed % 2 == 0)
		restart_all();
	assert_divided();
}

static void shard__keeps_its_timers_on_disk(void)
{
	begin_with((struct sim_shape){ .has_state = true });
	put_mixture(DEEP);
	assert_true(sim_pack_bytes(sim, 1) > RING_BYTES);
	split("r0", 32);
	assert_divided();
}

static void shard__is_split_again_with_its_backlog(void)
{
	begin_with((struct sim_shape){ 0 });
	put_mixture(DEEP);
	split("r0", 32);
	split("r0.32", 48);
	split("r0", 16);
	restart_all();
	assert_divided();
}

static void child__remembers_its_cut_after_many_rings(void)
{
	const uint64_t key = key_in(32, 64, KEYS);

	begin_with((struct sim_shape){ 0 });
	put_mixture(FEW);
	split("r0", 32);
	finish_ready(32);
	for (unsigned n = 0; n < DEEP; n++) {
		assert_ok(put(32, key, false));
		assert_true(finish_one(32, WORK));
	}
	restart_all();
	assert_int_equal(primary(32)->queues.split.cut.origin, config()->id);
	assert_true(primary(32)->queues.split.cut.lsn >= FEW);
	assert_divided();
}

static void parent__serves_its_lanes_while_it_holds_the_others(void)
{
	begin_with((struct sim_shape){ .has_state = seed % 2 == 0 });
	put_mixture(FEW / 2);
	begin_hold();
	assert_counted(0, WORK);
	churn();
	end_hold();
	assert_divided();
	assert_int_equal(primary(0)->queues.aside[WORK - 1].count, 0);
}

static void parent__holds_what_it_loads_from_disk(void)
{
	begin_with((struct sim_shape){ .has_state = seed % 2 == 0 });
	put_mixture(DEEP);
	begin_hold();
	finish_ready(0);
	assert_true(primary(0)->queues.split.held_bytes[WORK - 1] >
		    RING_BYTES / 8);
	end_hold();
	assert_divided();
}

/* The shard has the states of its own keys up to KEYS, and no others. */
static void assert_states(unsigned lane)
{
	const struct petal_states index = petal_states_of(primary(lane)->log);
	struct petal_state state;
	uint64_t slot, value, count = 0;

	for (uint64_t key = 1; key <= KEYS; key++) {
		int err = petal_states_find(&index, WORK, key, &slot, &state);

		if (!petal_lanes_have(lanes_of(lane), petal_lane(key))) {
			assert_outcome(err, -ENOENT);
			continue;
		}
		assert_ok(err);
		assert_ok(
			petal_states_copy(primary(lane)->log, &state, &value));
		assert_int_equal(value, key);
		count++;
	}
	assert_int_equal(petal_states_count(&index, WORK - 1), count);
}

static void states__go_with_their_lanes(void)
{
	begin_with((struct sim_shape){ .has_state = true });
	for (uint64_t key = 1; key <= KEYS; key++)
		assert_ok(pass(0, NULL,
			       &(struct petal_output){
				       .queue = WORK | PETAL_STATE_SET,
				       .key = key,
				       .bytes = &key,
				       .length = sizeof(key),
				       .expires_ns = key % 2 * PETAL_S(3600),
			       }));
	begin_hold();
	churn();
	end_hold();
	for (unsigned i = 0; i < 2; i++) {
		sim_run(sim, PETAL_MS(100));
		assert_states(0);
		assert_states(32);
		restart_all();
	}
}

static void ids__are_known_in_both_shards(void)
{
	struct petal_output output = { .queue = WORK };
	struct petal_queue_counts before, after;

	begin_with((struct sim_shape){ .known_ids = 64 });
	for (output.id = 1; output.id <= KEYS; output.id++)
		assert_ok(pass(0, NULL, &output));
	split("r0", 32);
	restart_all();
	petal_queue_counts(&primary(32)->log->queues[WORK - 1], &before);
	for (output.id = 1; output.id <= KEYS + 1; output.id++)
		assert_ok(pass(32, NULL, &output));
	sim_run(sim, PETAL_MS(100));
	petal_queue_counts(&primary(32)->log->queues[WORK - 1], &after);
	assert_int_equal(before.ready, 0);
	assert_int_equal(after.ready, 1);
}

static struct petal_message lease_upper_key(void)
{
	const uint64_t key = key_in(32, 64, 0);
	struct petal_message taken;

	begin_with((struct sim_shape){ 0 });
	assert_ok(put(0, key, false));
	assert_ok(put(0, key, false));
	sim_run(sim, PETAL_MS(10));
	assert_ok(petal_ring_lease(ring(0), WORK,
				   petal_lasting_holder(&ring(0)->log, WORK,
							ring(0)->owner, false),
				   &taken));
	assert_ok(petal_ring_extend(ring(0), &taken, PETAL_S(3600)));
	petal_lasting_changed(&ring(0)->log, WORK);
	return taken;
}

/* Sends heartbeats to the child for three grace times, and then none. */
static void assert_held_while_alive(const struct petal_message *taken)
{
	const uint64_t end_ns = sim_now_ns(sim) + 3 * PETAL_LASTING_GRACE_NS;

	while (sim_now_ns(sim) < end_ns) {
		struct petal_message message = *taken;

		assert_false(finish_one(32, WORK) || finish_one(0, WORK));
		assert_ok(petal_lasting_vouch(&ring(32)->log, sim_now_ns(sim),
					      &message));
	}
	sim_run(sim, 2 * PETAL_LASTING_GRACE_NS);
	assert_true(finish_one(32, WORK));
	assert_divided();
}

static void moved_lease__lasts_while_its_holder_lives(void)
{
	const struct petal_message taken = lease_upper_key();

	split("r0", 32);
	if (seed % 2 == 0)
		restart_all();
	assert_held_while_alive(&taken);
}

static bool has_cut(void)
{
	const unsigned i = sim_shards_find(sim, "r0.32");
	const struct daemon_ring *child =
		sim_slot(&sim->nodes[first], &sim->rings[i]);

	return child != NULL && child->role == DAEMON_PRIMARY &&
	       child->split.cut_epoch != 0;
}

static void run_to_cut(void)
{
	begin_hold();
	holder()->split.since_version = 0;
	for (unsigned i = 0; !has_cut(); i++) {
		assert_true(i < 100000);
		sim_run(sim, PETAL_US(20));
	}
}

static void moved_lease__outlasts_a_child_that_opens_late(void)
{
	const struct petal_message taken = lease_upper_key();

	run_to_cut();
	holder()->split.since_version = UINT64_MAX;
	sim_run(sim, 2 * PETAL_LASTING_GRACE_NS);
	end_hold();
	assert_held_while_alive(&taken);
}

/* The parent has had the whole cut at disk2 for long, and the registry keeps its majority. */
static void child__opens_only_with_two_disks_of_its_own(void)
{
	begin_on(5, (struct sim_shape){ 0 });
	put_mixture(KEYS);
	run_to_cut();
	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++)
		sim_disk(sim, sim_member(sim, RING, i), SIM_DISK_HUNG);
	sim_run(sim, PETAL_S(1));
	assert_int_equal(sim_shard(sim, RING, 32), SIM_NO_RING);
	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++)
		sim_disk(sim, sim_member(sim, RING, i), SIM_DISK_WELL);
	sim_run(sim, LONG_NS);
	assert_divided();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(shard__refuses_foreign_lanes),
		SCENE(shard__keeps_its_part_of_the_log),
		SCENE(shard__keeps_its_part_of_a_backlog_on_disk),
		SCENE(shard__keeps_its_timers_on_disk),
		SCENE(shard__is_split_again_with_its_backlog),
		SCENE(child__remembers_its_cut_after_many_rings),
		SCENE(parent__serves_its_lanes_while_it_holds_the_others),
		SCENE(parent__holds_what_it_loads_from_disk),
		SCENE(states__go_with_their_lanes),
		SCENE(ids__are_known_in_both_shards),
		SCENE(moved_lease__lasts_while_its_holder_lives),
		SCENE(moved_lease__outlasts_a_child_that_opens_late),
		SCENE(child__opens_only_with_two_disks_of_its_own),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
