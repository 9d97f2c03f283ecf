/* SPDX-License-Identifier: Apache-2.0 */
/* Where fabric/replica/core/cas.c sends a swap. This is node 2 of four. */
#include "tests/check.h"

#include "fabric/replica/core/cas.h"
#include "shm/error.h"
#include "tests/unit/fabric/lone.h"

#define SELF 2u
#define OPEN 1 /* the swap has not ended */

static struct lone lone;
static struct replica *d;
static uint64_t ended_revision;
static int ended;
static uint64_t from_cookie = 1;

static void done(struct replica *daemon, const struct daemon_swap *swap,
		 int status)
{
	(void)daemon;
	ended = status;
	ended_revision = swap->revision;
}

/* Returns the swap's cookie. */
static uint64_t submit(enum daemon_swap_kind kind, uint32_t from,
		       uint32_t led_by)
{
	struct daemon_swap *swap;

	d = lone_begin(&lone, SELF, NULL);
	d->peers[led_by].up = true;
	lone.leader = led_by;
	lone.sent_to = 0;
	ended = OPEN;
	swap = replica_swaps_add(d, kind, done, "key", 1, "", 0);
	assert_non_null(swap);
	swap->from_peer = from;
	swap->from_cookie = from_cookie;
	replica_swaps_step(d);
	return swap->cookie;
}

static void forwarded__reaches_a_leader_that_was_added_later(void **state)
{
	uint64_t cookie = submit(DAEMON_SWAP_FORWARDED, 1, 4);

	(void)state;
	assert_int_equal(lone.sent_to, 4);
	assert_int_equal(ended, OPEN);
	replica_swaps_applied(d, 4, cookie, 0, 7, 9);
	assert_int_equal(ended, 0);
	assert_int_equal(ended_revision, 9);
}

static void end_again(struct replica *daemon, const struct daemon_swap *swap,
		      int status)
{
	done(daemon, swap, status);
	replica_swaps_end_again(daemon, swap, status);
}

static void answer__waits_for_room_on_the_wire(void **state)
{
	uint64_t cookie = submit(DAEMON_SWAP_FORWARDED, 1, 4);

	(void)state;
	d->swaps[0].done = end_again;
	replica_swaps_applied(d, 4, cookie, -ENOSPC, 7, 9);
	ended = OPEN;
	lone.sent_to = 0;
	d->now_ns = replica_swaps_next_ns(d);
	replica_swaps_step(d);
	assert_int_equal(ended, -ENOSPC);
	assert_int_equal(ended_revision, 9);
	assert_int_equal(lone.sent_to, 0);
	d->now_ns = d->swaps[0].give_up_ns;
	replica_swaps_step(d);
	assert_false(d->swaps[0].used);
}

static void assert_refused(uint32_t from, uint32_t led_by)
{
	submit(DAEMON_SWAP_FORWARDED, from, led_by);
	assert_int_equal(lone.sent_to, 0);
	assert_int_equal(ended, -PETAL_ENOTLEADER);
}

static void forwarded__never_goes_in_a_circle(void **state)
{
	(void)state;
	assert_refused(3, 3);
	assert_refused(1, 0);
	/* The next node gets this cookie, and does not pass the swap on again. */
	from_cookie = submit(DAEMON_SWAP_FORWARDED, 3, 1);
	assert_int_equal(lone.sent_to, 1);
	assert_refused(3, 1);
	assert_refused(1, 4);
	from_cookie = 1;
}

/* On a hung disk, the node's own registry never gets the leader's revision. */
static void probe__ends_with_the_answer_of_the_leader(void **state)
{
	uint64_t cookie = submit(DAEMON_SWAP_PROBE, 0, 1);

	(void)state;
	replica_swaps_applied(d, 1, cookie, -PETAL_ECONFLICT, 0, 9);
	assert_int_equal(ended, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			forwarded__reaches_a_leader_that_was_added_later),
		cmocka_unit_test(answer__waits_for_room_on_the_wire),
		cmocka_unit_test(forwarded__never_goes_in_a_circle),
		cmocka_unit_test(probe__ends_with_the_answer_of_the_leader),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
