/* SPDX-License-Identifier: Apache-2.0 */
/* Covers the frames of the native protocol, and the front's tables of leases and timers. */
#include "tests/check.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "actors/trace.h"
#include "fabric/front/front_private.h"
#include "fabric/client/remote/frame.h"
#include "fabric/client/core/held.h"
#include "shm/clock.h"
#include "shm/mix.h"

/* Reads a copy of the exact size, so that a sanitizer sees each step beyond it. */
static bool is_call(const void *body, uint32_t length)
{
	void *copy = malloc(length ? length : 1);
	const struct frame frame = { FRAME_CALL, length,
				     memcpy(copy, body, length), 0 };
	struct petal_output *outputs =
		calloc(frame_call_outputs(&frame) + 1, sizeof(*outputs));
	struct petal_client_call call = { 0 };
	bool is_valid = frame_call_read(&frame, &call, outputs) != NULL;

	if (is_valid && call.verb != PETAL_CLIENT_ASK)
		assert_int_equal(frame_call_length(&call), length);
	free(outputs);
	free(copy);
	return is_valid;
}

static void a_call_is_read_whole_or_not_at_all(void **state)
{
	const struct petal_trace trace = { .id = { 1, 2 }, .span = 3 };
	const struct petal_receipt receipt = { { 2, 9 } };
	const struct frame_name name = { { 4, 5 }, 7, 6 };
	const struct petal_output output = { .queue = 0x10001,
					     .length = 5,
					     .bytes = "hello",
					     .after_ns = 8,
					     .trace = &trace };
	const struct petal_client_call call = { .verb = PETAL_CLIENT_FORWARD,
						.receipts = &receipt,
						.receipt_count = 1,
						.outputs = &output,
						.output_count = 1 };
	uint64_t body[64] = { 0 };
	uint32_t length = (uint32_t)frame_call_length(&call);
	const struct frame frame = { FRAME_CALL, length, body, 0 };
	struct petal_client_call read = { 0 };
	struct petal_output got;

	(void)state;
	assert_ptr_equal(
		frame_output_write(frame_call_write(body, &call, 3, 9, &name),
				   &output, NULL),
		(char *)body + length);
	assert_int_equal(frame_call_read(&frame, &read, &got)->tag, 3);
	assert_memory_equal(frame_name_of(&read), &name, sizeof(name));
	assert_memory_equal(read.receipts, &receipt, sizeof(receipt));
	assert_memory_equal(got.trace, &trace, sizeof(trace));
	assert_memory_equal(got.bytes, "hello", 5);
	assert_int_equal(got.after_ns, 8);
	assert_true(got.queue > PETAL_LOG_QUEUES_MAX);
	for (uint32_t other = 0; other < sizeof(body); other++)
		assert_int_equal(is_call(body, other), other == length);
	for (uint32_t bit = 0; bit < 8 * length; bit++) {
		body[bit / 64] ^= UINT64_C(1) << bit % 64;
		is_call(body, length);
		body[bit / 64] ^= UINT64_C(1) << bit % 64;
	}
}

static void a_head_is_judged_before_its_body(void **state)
{
	struct frame_head head = { 72, FRAME_CALL };
	struct frame frame;

	(void)state;
	assert_int_equal(frame_next(&head, 7, 64, &frame), 1);
	assert_int_equal(frame_next(&head, 8, 64, &frame), -EMSGSIZE);
	assert_int_equal(frame_next(&head, 8, 72, &frame), 1);
	head.length = 9;
	assert_int_equal(frame_next(&head, 8, 72, &frame), -EBADMSG);
	head = (struct frame_head){ 0, FRAME_OPEN + 1 };
	assert_int_equal(frame_next(&head, 8, 72, &frame), -EBADMSG);
	head.type = frame_in(FRAME_SLOTS_MAX + 1, FRAME_PING);
	assert_int_equal(frame_next(&head, 8, 72, &frame), -EBADMSG);
	head.type = frame_in(FRAME_SLOTS_MAX, FRAME_PING);
	assert_int_equal(frame_next(&head, 8, 72, &frame), 0);
	assert_true(frame.slot == FRAME_SLOTS_MAX && frame.type == FRAME_PING);
}

static struct petal_receipt receipt_of(uint64_t number)
{
	struct petal_receipt receipt = { { 1 } };
	uint64_t mixed = petal_mix(number);

	memcpy(receipt.opaque + 8, &mixed, sizeof(mixed));
	return receipt;
}

static void leases_are_kept_until_their_end(void **state)
{
	struct client_held leases = { 0 };
	struct petal_receipt receipt;
	bool has[300] = { false };

	(void)state;
	for (uint64_t i = 0; i < 20000; i++) {
		uint64_t n = petal_mix(i) % 300;

		receipt = receipt_of(n);
		assert_int_equal(client_held_remove(&leases, &receipt), has[n]);
		has[n] = !has[n];
		if (has[n])
			client_held_add(&leases,
					&(struct client_lease){ .receipt =
									receipt,
								.until_ns = 10,
								.epoch = 1 },
					0);
	}
	for (uint64_t now_ns = 1000; now_ns < 21000; now_ns++) {
		receipt = receipt_of(now_ns);
		client_held_add(&leases,
				&(struct client_lease){ .receipt = receipt,
							.until_ns = now_ns + 5,
							.epoch = 1 },
				now_ns);
	}
	assert_non_null(client_held_find(&leases, &receipt));
	assert_true(leases.room <= 32);
	free(leases.places);
}

#define TIMERS 500u

static struct {
	struct front *front;
	struct front_timer timers[TIMERS];
	bool is_set[TIMERS];
	unsigned left;
	uint64_t last_ns;
} loop;

static void on_timer(struct front_timer *timer)
{
	size_t n = (size_t)(timer - loop.timers);
	uint64_t at_ns = 1 + petal_mix(n) % 1000;

	assert_true(loop.is_set[n] && at_ns >= loop.last_ns);
	loop.is_set[n] = false;
	loop.last_ns = at_ns;
	if (--loop.left == 0)
		front_stop(loop.front);
}

static void timers_fire_once_and_in_order(void **state)
{
	static struct front_counts counts;
	uint64_t now_ns;

	(void)state;
	assert_int_equal(front_open("", &counts, &loop.front), 0);
	now_ns = front_now_ns(loop.front);
	for (uint64_t i = 0; i < 10 * TIMERS; i++) {
		uint64_t n = petal_mix(i) % TIMERS;

		loop.left -= loop.is_set[n];
		loop.is_set[n] = i % 3 != 0;
		loop.left += loop.is_set[n];
		loop.timers[n].fire = on_timer;
		front_timer(loop.front, &loop.timers[n], now_ns + 1 + i % 7);
		front_timer(loop.front, &loop.timers[n],
			    loop.is_set[n] ? now_ns + 1 + petal_mix(n) % 1000
					   : PETAL_CLOCK_NEVER);
	}
	assert_int_equal(front_run(loop.front, 0), 0);
	assert_null(loop.front->timers);
	front_close(loop.front);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_call_is_read_whole_or_not_at_all),
		cmocka_unit_test(a_head_is_judged_before_its_body),
		cmocka_unit_test(leases_are_kept_until_their_end),
		cmocka_unit_test(timers_fire_once_and_in_order),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
