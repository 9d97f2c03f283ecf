/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The memory of the next epoch (fabric/daemon/host/preallocation.h), on a real wire without peers.
 * The test says how much memory the host has, and counts the logs in /proc/self/maps. It can hold
 * the threads back before a call, which then is the real one. epochs.h says what else is real here.
 */
#include "tests/unit/fabric/epochs.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "fabric/daemon/host/preallocation.h"
#include "fabric/log/states.h"
#include "fabric/replica/epoch/capacity.h"
#include "tests/parallel.h"

#define MIB (UINT64_C(1) << 20)
#define LARGE (64 * MIB) /* the loop does not make so much by itself */

static pthread_t loop_thread;
static unsigned loop_makes;     /* logs whose memory the loop has made */
static unsigned loop_registers; /* the same for registrations at the wire */
static struct petal_wire *the_wire;
static atomic_uint thread_makes;
static atomic_bool holds_making, holds_ending;
static uint64_t host_bytes; /* for all logs together */

static uint64_t mapped_bytes(unsigned *ret_count)
{
	FILE *maps = fopen("/proc/self/maps", "re");
	unsigned long from, to;
	uint64_t bytes = 0;
	unsigned count = 0;
	char line[512];

	assert_non_null(maps);
	while (fgets(line, sizeof(line), maps) != NULL) {
		if (strstr(line, "petalith-log") == NULL ||
		    sscanf(line, "%lx-%lx", &from, &to) != 2)
			continue;
		bytes += to - from;
		count++;
	}
	fclose(maps);
	if (ret_count != NULL)
		*ret_count = count;
	return bytes;
}

static unsigned logs(void)
{
	unsigned count;

	mapped_bytes(&count);
	return count;
}

#define WRAP(type, name, arguments)   \
	type __real_##name arguments; \
	type __wrap_##name arguments; \
	type __wrap_##name arguments

WRAP(int, petal_segment_room, (uint64_t bytes))
{
	return mapped_bytes(NULL) + bytes <= host_bytes ? 0 : -ENOMEM;
}

/* Only whole logs count, and not the half pieces, which have an extent. */
WRAP(int, petal_segment_open,
     (const struct petal_segment_options *options, struct petal_segment *ret))
{
	int err = 0;

	if (options->extent_bytes != 0)
		return __real_petal_segment_open(options, ret);
	if (pthread_equal(pthread_self(), loop_thread)) {
		err = __wrap_petal_segment_room(options->body_bytes);
		loop_makes += err == 0;
	} else {
		while (holds_making)
			poll(NULL, 0, 1);
		thread_makes++;
	}
	return err < 0 ? err : __real_petal_segment_open(options, ret);
}

WRAP(void, petal_wire_await_ends, (struct petal_wire * wire))
{
	while (holds_ending)
		poll(NULL, 0, 1);
	__real_petal_wire_await_ends(wire);
}

WRAP(int, petal_wire_register,
     (struct petal_wire * wire, void *base, uint64_t bytes,
      struct petal_wire_region **ret_region))
{
	if (bytes >= MIB && pthread_equal(pthread_self(), loop_thread))
		loop_registers++;
	return __real_petal_wire_register(wire, base, bytes, ret_region);
}

static bool is_coming(struct replica *d, const struct petal_ring_config *config)
{
	return daemon_stock_is_coming(daemon_of(d), config);
}

static int room(const struct replica *d, uint64_t bytes)
{
	return daemon_stock_room(daemon_of(d), bytes);
}

static int setup_stock(void **state)
{
	struct fixture *f;

	setup(state);
	f = *state;
	f->d->wire = the_wire;
	f->d->world.wire.send = petal_wire_send;
	f->d->world.wire.region_key = petal_wire_region_key;
	f->d->world.wire.unregister = petal_wire_unregister;
	f->d->world.memory.is_coming = is_coming;
	f->d->world.memory.take = daemon_stock_take;
	f->d->world.memory.drop = daemon_stock_drop;
	f->d->world.memory.room = room;
	daemon_stock_open(daemon_of(f->d));
	loop_thread = pthread_self();
	loop_makes = 0;
	loop_registers = 0;
	thread_makes = 0;
	host_bytes = 4096 * MIB;
	return 0;
}

static int teardown_stock(void **state)
{
	struct fixture *f = *state;

	holds_making = false;
	holds_ending = false;
	daemon_stock_close(daemon_of(f->d));
	return teardown(state);
}

/* A round of the loop, a tenth of a second later in the node's time. */
static void step(struct replica *d)
{
	d->now_ns += PETAL_MS(100);
	daemon_stock_step(daemon_of(d));
	replica_epochs_reopen(d);
	replica_rings_step(d);
}

#define STEP_UNTIL(d, condition)                                   \
	for (uint64_t end_ns = petal_clock_now_ns() + PETAL_S(60); \
	     step(d), !(condition); poll(NULL, 0, 1))              \
	assert_true(petal_clock_now_ns() < end_ns)

static bool is(struct replica *d, uint64_t id, const char *state)
{
	return strcmp(daemon_stock_state(replica_slots_by_id(d, id)), state) ==
	       0;
}

/*
 * The registry names this node as a backup of node 2 or 3. The older log is not
 * needed any more, as if the primary had sent all records.
 */
static struct daemon_ring *follow(struct fixture *f, uint64_t id,
				  uint32_t epoch, uint64_t bytes)
{
	say_ring(f, id, epoch, 2 + epoch % 2)->data_bytes = bytes;
	replica_epochs_reconcile(f->d);
	if (replica_slots_by_id(f->d, id) != NULL)
		replica_epochs_drop_older(replica_slots_by_id(f->d, id));
	return replica_slots_by_id(f->d, id);
}

static void epochs__take_their_memory_from_the_stock(void **state)
{
	struct fixture *f = *state;

	follow(f, RING, 1, MIB);
	for (uint32_t epoch = 2; epoch < 5; epoch++) {
		struct daemon_ring *ring;

		STEP_UNTIL(f->d, is(f->d, RING, "ready"));
		assert_int_equal(logs(), 2);
		ring = follow(f, RING, epoch, MIB);
		assert_int_equal(ring->log.geometry.epoch, epoch);
		assert_non_null(ring->data_region);
		assert_int_equal(logs(), 2);
	}
	assert_int_equal(loop_makes, 1);
	assert_int_equal(loop_registers, 1);
	assert_int_equal(thread_makes, 3);
}

static uint64_t allocated_bytes(const struct petal_log *log)
{
	struct stat file;

	assert_ok(fstat(log->segment.fd, &file));
	return 512 * (uint64_t)file.st_blocks;
}

/* The records begin near the end of the ring, so the pages have to wrap around. */
static void ring_with_states__gets_half_its_pages_ahead(void **state)
{
	const uint64_t whole = PETAL_STATES_LARGE_BYTES;
	const uint64_t start_pos = 4 * whole - 21 * MIB;
	struct fixture *f = *state;
	struct petal_ring_config *config = say_ring(f, RING, 1, 2);
	struct daemon_ring *ring;
	struct petal_log program;
	uint64_t before;

	if (getpagesize() != 4096)
		skip();
	config->data_bytes = whole;
	config->queue_count = 1;
	config->queues[0] =
		(struct petal_queue_geometry){ "q", 1, 1, 2, 1, 0, 0 };
	replica_epochs_reconcile(f->d);
	STEP_UNTIL(f->d, is(f->d, RING, "ready"));
	ring = replica_slots_by_id(f->d, RING);
	if (ring->log.segment.pages != PETAL_SEGMENT_PAGES_PLAIN)
		skip();
	assert_in_range(daemon_stock_bytes(daemon_of(f->d)), whole / 2,
			whole / 8 * 5);
	daemon_stock_drop(ring);
	assert_ok(daemon_stock_take(ring, start_pos));
	assert_false(petal_log_is_sparse(&ring->log));
	before = allocated_bytes(&ring->log);
	assert_in_range(before, whole / 2, whole / 8 * 5);
	assert_ok(petal_log_attach(ring->log.segment.fd, 1, &program));
	for (uint64_t pos = start_pos; pos < start_pos + whole / 64 * 30;
	     pos += MIB) {
		memcpy(petal_log_at(&ring->log, pos), &pos, sizeof(pos));
		assert_memory_equal(petal_log_at(&program, pos), &pos,
				    sizeof(pos));
	}
	assert_int_equal(allocated_bytes(&ring->log), before);
	petal_log_close(&program);
	STEP_UNTIL(f->d, is(f->d, RING, "ready"));
	assert_true(allocated_bytes(&ring->log) >=
		    ring->log.segment.total_bytes);
}

static void backup__stays_fenced_while_a_thread_makes_its_memory(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring;

	follow(f, RING, 1, LARGE);
	holds_making = true;
	ring = follow(f, RING, 2, LARGE);
	step(f->d);
	assert_int_equal(ring->config.epoch, 1);
	assert_true(ring->backup.fenced);
	assert_ptr_equal(replica_slots_by_id(f->d, RING), ring);
	holds_making = false;
	STEP_UNTIL(f->d, replica_slots_by_id(f->d, RING)->config.epoch == 2);
	assert_int_equal(loop_makes, 1);
}

static void heir__waits_while_a_thread_makes_its_memory(void **state)
{
	struct fixture *f = *state;
	struct daemon_ring *ring;
	int err;

	say_ring(f, RING, 1, SELF)->data_bytes = LARGE;
	replica_epochs_reconcile(f->d);
	holds_making = true;
	say_ring(f, RING, 2, SELF)->data_bytes = LARGE;
	replica_epochs_reconcile(f->d);
	ring = replica_slots_by_id(f->d, RING);
	assert_outcome(replica_epochs_inherit(ring), -EINPROGRESS);
	assert_int_equal(ring->role, DAEMON_HEIR);
	holds_making = false;
	STEP_UNTIL(f->d, (err = replica_epochs_inherit(ring)) != -EINPROGRESS);
	assert_ok(err);
	assert_int_equal(ring->role, DAEMON_PRIMARY);
	assert_int_equal(loop_makes, 1);
}

static void old_memory__stays_until_the_adapter_has_let_go(void **state)
{
	struct fixture *f = *state;

	follow(f, RING, 1, MIB);
	STEP_UNTIL(f->d, is(f->d, RING, "ready"));
	holds_ending = true;
	follow(f, RING, 2, MIB);
	STEP_UNTIL(f->d, f->d->slots_end == 2 && !f->d->rings[0].used);
	for (unsigned i = 0; i < 20; i++) {
		step(f->d);
		poll(NULL, 0, 1);
	}
	/* No third copy is made, and the loop goes on. */
	assert_int_equal(logs(), 2);
	assert_true(is(f->d, RING, "coming"));
	holds_ending = false;
	STEP_UNTIL(f->d, is(f->d, RING, "ready"));
	assert_int_equal(logs(), 2);
}

static void little_memory__is_enough_for_failovers_in_a_row(void **state)
{
	struct fixture *f = *state;

	host_bytes = 2 * LARGE + 8 * MIB;
	assert_int_equal(replica_room_check(f->d, LARGE, 0), 1);
	follow(f, RING, 1, LARGE);
	STEP_UNTIL(f->d, is(f->d, RING, "lacking"));
	assert_int_equal(logs(), 1);
	for (uint32_t epoch = 2; epoch < 5; epoch++) {
		follow(f, RING, epoch, LARGE);
		STEP_UNTIL(f->d,
			   replica_slots_by_id(f->d, RING)->config.epoch ==
				   epoch);
	}
}

static void stock__gives_way_to_a_new_ring(void **state)
{
	struct fixture *f = *state;

	host_bytes = 200 * MIB;
	assert_ok(replica_room_check(f->d, LARGE, 0));
	follow(f, RING, 1, LARGE);
	STEP_UNTIL(f->d, is(f->d, RING, "ready"));
	assert_outcome(replica_room_check(f->d, 256 * MIB, 0), -ENOMEM);
	assert_int_equal(replica_room_check(f->d, 128 * MIB, 0), 1);
	assert_non_null(follow(f, RING + 1, 1, 128 * MIB));
	assert_int_equal(logs(), 2);
}

static void stock__gives_way_to_other_programs_and_comes_back(void **state)
{
	struct fixture *f = *state;

	follow(f, RING, 1, MIB);
	STEP_UNTIL(f->d, is(f->d, RING, "ready"));
	host_bytes = 8 * MIB;
	STEP_UNTIL(f->d, is(f->d, RING, "lacking") && logs() == 1);
	host_bytes = 200 * MIB;
	STEP_UNTIL(f->d, is(f->d, RING, "ready"));
}

static void stock__follows_the_size_and_the_end_of_a_ring(void **state)
{
	struct fixture *f = *state;

	follow(f, RING, 1, MIB);
	STEP_UNTIL(f->d, is(f->d, RING, "ready"));
	assert_int_equal(follow(f, RING, 2, 4 * MIB)->log.geometry.data_bytes,
			 4 * MIB);
	STEP_UNTIL(f->d, is(f->d, RING, "ready") && logs() == 2);
	assert_true(mapped_bytes(NULL) > 8 * MIB);
	/* A node believes in a deletion only after it has checked its registry. */
	f->d->checked = true;
	f->lone.rings[0].id = 0;
	f->lone.revision++;
	replica_epochs_reconcile(f->d);
	STEP_UNTIL(f->d, logs() == 0);
}

/* As with an adapter, threads may register memory at this provider. */
static int open_wire(void **state)
{
	const struct petal_wire_options options = { .node = SELF,
						    .provider = "tcp;ofi_rxm",
						    .listen = "127.0.0.1:0" };

	(void)state;
	assert_ok(petal_wire_open(&options, &the_wire));
	assert_true(petal_wire_shares_regions(the_wire));
	return 0;
}

static int close_wire(void **state)
{
	(void)state;
	petal_wire_close(the_wire);
	return 0;
}

#define TEST(name) \
	cmocka_unit_test_setup_teardown(name, setup_stock, teardown_stock)

int main(void)
{
	struct CMUnitTest tests[] = {
		TEST(epochs__take_their_memory_from_the_stock),
		TEST(ring_with_states__gets_half_its_pages_ahead),
		TEST(backup__stays_fenced_while_a_thread_makes_its_memory),
		TEST(heir__waits_while_a_thread_makes_its_memory),
		TEST(old_memory__stays_until_the_adapter_has_let_go),
		TEST(little_memory__is_enough_for_failovers_in_a_row),
		TEST(stock__gives_way_to_a_new_ring),
		TEST(stock__gives_way_to_other_programs_and_comes_back),
		TEST(stock__follows_the_size_and_the_end_of_a_ring),
	};

	petal_test_split(tests, 3);
	return cmocka_run_group_tests(tests, open_wire, close_wire);
}
