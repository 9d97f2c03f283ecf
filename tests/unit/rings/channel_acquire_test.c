/* SPDX-License-Identifier: Apache-2.0 */
/* Several open loans of one writer, and the address range of an arena. */
#include "tests/unit/rings/channel_steps.h"

static void *acquired(struct petal_channel *channel, uint32_t length,
		      uint64_t number)
{
	void *bytes;

	assert_ok(petal_channel_acquire(channel, length, 0, &bytes));
	memcpy(bytes, &number, sizeof(number));
	memcpy((char *)bytes + length - sizeof(number), &number,
	       sizeof(number));
	return bytes;
}

static void submit__sends_in_any_order_while_the_arena_grows(void **state)
{
	struct petal_channel *sender = as(PETAL_CHANNEL_SEND, 0);
	struct petal_channel *receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	void *frames[8];

	(void)state;
	for (uint64_t i = 0; i < 8; i++)
		frames[i] = acquired(sender, MIB, i);
	for (uint64_t i = 0; i < 8; i++) {
		assert_ok(loan_send(sender, MIB, 100));
		assert_ok(petal_channel_submit(sender, frames[i * 3 % 8], MIB,
					       0));
		assert_int_equal(number_of(next_of(receiver)), 100);
		assert_int_equal(number_of(next_of(receiver)), i * 3 % 8);
	}
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

static void submit__keeps_the_buffer_after_an_error(void **state)
{
	struct petal_channel *sender = as(PETAL_CHANNEL_SEND, 0);
	struct petal_channel *receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	char *frame = acquired(sender, 40, 7);
	uint64_t count = fill(sender, 0);

	(void)state;
	assert_outcome(petal_channel_submit(sender, frame, 41, 0), -EINVAL);
	assert_outcome(petal_channel_submit(sender, frame + 8, 8, 0), -EINVAL);
	assert_outcome(petal_channel_submit(sender, NULL, 0, 0), -EINVAL);
	assert_outcome(petal_channel_submit(receiver, frame, 8, 0), -EINVAL);
	assert_outcome(petal_channel_submit(sender, frame, 8, 0), -ETIMEDOUT);
	while (count--)
		next_of(receiver);
	assert_ok(petal_channel_submit(sender, frame, 8, 0));
	assert_outcome(petal_channel_submit(sender, frame, 8, 0), -EINVAL);
	assert_outcome(petal_channel_discard(sender, frame), -EINVAL);
	assert_int_equal(number_of(next_of(receiver)), 7);
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

static void acquire__never_waits_for_its_own_buffers(void **state)
{
	struct petal_channel *camera =
		with(PETAL_CHANNEL_PUBLISH, SETUP(.flags = PETAL_CHANNEL_FIXED,
						  .arena_bytes = 2 * MIB));
	void *first = acquired(camera, MIB, 1), *third;

	(void)state;
	acquired(camera, MIB, 2);
	assert_outcome(petal_channel_acquire(camera, MIB, PETAL_CHANNEL_FOREVER,
					     &third),
		       -ENOBUFS);
	assert_ok(petal_channel_discard(camera, first));
	assert_ptr_equal(acquired(camera, MIB, 3), first);
	petal_channel_close(camera);
}

static void get_arena__contains_the_buffers_on_both_sides(void **state)
{
	struct petal_channel *sink =
		as(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_FIXED);
	struct petal_channel *plain = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	struct petal_channel *camera =
		with(PETAL_CHANNEL_PUBLISH, SETUP(.flags = PETAL_CHANNEL_FIXED,
						  .arena_bytes = 3 * MIB));
	void *start, *frame;
	const void *seen;
	uint64_t bytes;

	(void)state;
	assert_outcome(petal_channel_get_arena(sink, &start, &bytes), -EINVAL);
	assert_ok(petal_channel_get_arena(camera, &start, &bytes));
	assert_int_equal(bytes, 3 * MIB);
	assert_ptr_equal(acquired(camera, MIB, 1), start);
	frame = acquired(camera, MIB, 2);
	assert_ptr_equal(frame, (char *)start + MIB);
	assert_ok(petal_channel_submit(camera, frame, MIB, 0));
	next_of(plain);
	assert_outcome(petal_channel_get_arena(plain, &start, &bytes), -EINVAL);
	petal_channel_close(plain);
	seen = next_of(sink).bytes;
	assert_ok(petal_channel_get_arena(sink, &start, &bytes));
	assert_int_equal(bytes, 3 * MIB);
	assert_ptr_equal(seen, (char *)start + MIB);
	petal_channel_close(camera);

	camera = as(PETAL_CHANNEL_PUBLISH, 0);
	assert_ok(loan_send(camera, MIB, 3));
	next_of(sink);
	assert_outcome(petal_channel_get_arena(camera, &start, &bytes),
		       -EINVAL);
	assert_outcome(petal_channel_get_arena(sink, &start, &bytes), -EINVAL);
	petal_channel_close(camera);
	petal_channel_close(sink);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			submit__sends_in_any_order_while_the_arena_grows),
		cmocka_unit_test(submit__keeps_the_buffer_after_an_error),
		cmocka_unit_test(acquire__never_waits_for_its_own_buffers),
		cmocka_unit_test(get_arena__contains_the_buffers_on_both_sides),
	};
	char folder[] = "/dev/shm/petal-acquire.XXXXXX";

	if (!mkdtemp(folder) || setenv("PETAL_CHANNEL_DIR", folder, 1))
		return 1;
	return cmocka_run_group_tests(tests, NULL, NULL) || rmdir(folder);
}
