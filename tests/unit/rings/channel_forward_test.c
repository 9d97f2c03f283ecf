/* SPDX-License-Identifier: Apache-2.0 */
/* Stages that pass buffers from the channel "a" on to "b" and "c". */
#include "tests/unit/rings/channel_steps.h"

#define FRAME (MIB / 4)
#define FRAMES 4u

static char folder[] = "/dev/shm/petal-forward.XXXXXX";

static struct petal_channel *at(const char *name, enum petal_channel_role role,
				uint32_t flags)
{
	struct petal_channel *channel = NULL;

	assert_ok(petal_channel_open_with(name, role,
					  SETUP(.flags = flags,
						.arena_bytes = FRAMES * FRAME),
					  &channel));
	return channel;
}

static struct petal_channel *camera_open(void)
{
	return at("a", PETAL_CHANNEL_SEND, PETAL_CHANNEL_FIXED);
}

static struct petal_channel *sender_open(const char *name)
{
	return at(name, PETAL_CHANNEL_SEND, PETAL_CHANNEL_REFERENCES);
}

static int pass(struct petal_channel *to, struct petal_channel *from)
{
	struct petal_channel_message message = next_of(from);
	int outcome = petal_channel_forward(to, from, &message, 0);

	assert_ok(petal_channel_release(from, 0));
	return outcome;
}

/* Overwrites all free buffers of the camera. Return: their number. */
static uint32_t free_frames(struct petal_channel *camera)
{
	void *frames[FRAMES + 1];
	uint32_t count = 0;

	while (petal_channel_acquire(camera, FRAME, 0, &frames[count]) == 0)
		memset(frames[count++], 0xff, FRAME);
	for (uint32_t i = 0; i < count; i++)
		assert_ok(petal_channel_discard(camera, frames[i]));
	return count;
}

/* Waits until the camera's patrol has got all buffers back. */
static void all_frames_await(struct petal_channel *camera)
{
	void *all;

	assert_ok(petal_channel_loan(camera, FRAMES * FRAME, PATIENCE, &all));
}

static const char *path_of(const char *name)
{
	static char path[64];

	snprintf(path, sizeof(path), "%s/%s", folder, name);
	return path;
}

static void all_close(struct petal_channel *const *channels)
{
	while (*channels)
		petal_channel_close(*channels++);
}

#define CLOSE(...) all_close((struct petal_channel *[]){ __VA_ARGS__, NULL })

static void forward__crosses_two_stages_in_the_first_buffer(void **state)
{
	struct petal_channel *camera = camera_open();
	struct petal_channel *in = at("a", PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel *out = at("b", PETAL_CHANNEL_PUBLISH, 0);
	struct petal_channel *in2 = at("b", PETAL_CHANNEL_SUBSCRIBE, 0);
	struct petal_channel *out2 = sender_open("c");
	struct petal_channel *sink =
		at("c", PETAL_CHANNEL_RECEIVE, PETAL_CHANNEL_FIXED);

	(void)state;
	for (uint64_t i = 0; i < 3000; i++) {
		struct petal_channel_message message;
		uint64_t bytes;
		uint8_t *frame;
		void *start;

		assert_ok(loan_fill(camera, FRAME, i, (void **)&frame));
		assert_ok(petal_channel_send(camera, frame, FRAME, 0));
		assert_ok(pass(out, in));
		assert_ok(pass(out2, in2));
		if (i < 3)
			assert_int_equal(free_frames(camera), FRAMES - 1);
		message = next_of(sink);
		assert_int_equal(number_of(message), i);
		assert_true(message.in_buffer);
		assert_ok(petal_channel_get_arena(sink, &start, &bytes));
		assert_ptr_equal(start, message.bytes);
		frame[100] = (uint8_t)i;
		assert_int_equal(((const uint8_t *)message.bytes)[100],
				 i % 256);
		assert_empty(sink);
	}
	assert_int_equal(free_frames(camera), FRAMES);
	CLOSE(camera, in, out, in2, out2, sink);
}

static void forward__passes_kept_and_narrowed_messages(void **state)
{
	struct petal_channel *camera = camera_open(), *out = sender_open("b");
	struct petal_channel *in = at("a", PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel *sink =
		at("b", PETAL_CHANNEL_RECEIVE, PETAL_CHANNEL_SHARED);
	struct petal_channel_message kept, got;
	uint64_t *frame;

	(void)state;
	assert_ok(loan_fill(camera, FRAME, 5, (void **)&frame));
	frame[8] = 5;
	assert_ok(petal_channel_send(camera, frame + 8, FRAME - 64, 0));
	kept = next_of(in);
	assert_ok(petal_channel_keep(in, &kept));
	assert_empty(in);
	assert_ok(petal_channel_forward(out, in, &kept, 0));
	assert_outcome(petal_channel_forward(out, in, &kept, 0),
		       PETAL_CHANNEL_COPIED);
	assert_outcome(petal_channel_forward(sink, in, &kept, 0), -EINVAL);
	assert_ok(petal_channel_release(in, kept.id));
	got = next_of(sink);
	assert_ok(petal_channel_keep(sink, &got));
	assert_int_equal(number_of(next_of(sink)), 5);
	assert_int_equal(free_frames(camera), FRAMES - 1);
	assert_int_equal(number_of(got), 5);
	assert_ok(petal_channel_release(sink, got.id));
	assert_int_equal(free_frames(camera), FRAMES);
	CLOSE(sink, out, in, camera);
}

static void forward__copies_what_a_reader_might_not_map(void **state)
{
	struct petal_channel *camera = camera_open();
	struct petal_channel *in = at("a", PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel *sink = at("b", PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel *plain = at("b", PETAL_CHANNEL_SEND, 0);
	struct petal_channel *out = sender_open("b"), *far;
	char other[64];

	(void)state;
	snprintf(other, sizeof(other), "%s", path_of("other"));
	assert_ok(petal_channel_open_with("b", PETAL_CHANNEL_PUBLISH,
					  SETUP(.folder = other), &far));
	for (uint64_t i = 0; i < 3; i++)
		assert_ok(loan_send(camera, FRAME, i));
	number_send(camera, 3);
	assert_outcome(pass(far, in), PETAL_CHANNEL_COPIED);
	assert_outcome(pass(plain, in), PETAL_CHANNEL_COPIED);
	assert_int_equal(number_of(next_of(sink)), 1);
	/* The group could now open the target, but not the source. */
	assert_ok(chmod(path_of("b"), S_ISVTX | 0660));
	assert_outcome(pass(out, in), PETAL_CHANNEL_COPIED);
	assert_outcome(pass(out, in), PETAL_CHANNEL_COPIED);
	assert_int_equal(free_frames(camera), FRAMES);
	assert_int_equal(number_of(next_of(sink)), 2);
	assert_int_equal(number_of(next_of(sink)), 3);
	CLOSE(camera, in, plain, out, far, sink);
	assert_ok(rmdir(other));
}

static void forward__leaves_the_camera_half_of_its_arena(void **state)
{
	struct petal_channel *camera = camera_open();
	struct petal_channel *in = at("a", PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel *out = at("b", PETAL_CHANNEL_PUBLISH, 0);
	struct petal_channel *slow = at("b", PETAL_CHANNEL_SUBSCRIBE, 0);
	struct petal_channel_message message;

	(void)state;
	for (uint64_t i = 0; i < 20; i++) {
		assert_ok(loan_send(camera, FRAME, i));
		assert_ok(pass(out, in));
	}
	assert_int_equal(free_frames(camera), FRAMES / 2);
	message = next_of(slow);
	assert_int_equal(number_of(message), 18);
	assert_int_equal(message.lost, 18);
	petal_channel_close(slow);
	assert_int_equal(free_frames(camera), FRAMES);
	slow = at("b", PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LOSSLESS);
	for (uint64_t i = 0; i < 3; i++) {
		assert_ok(loan_send(camera, FRAME, i));
		assert_outcome(pass(out, in), i < 2 ? 0 : -ETIMEDOUT);
	}
	CLOSE(camera, in, out, slow);
}

static void all_die(uint64_t number)
{
	struct petal_channel *camera = camera_open();

	assert_ok(loan_send(camera, FRAME, number));
	assert_ok(pass(sender_open("b"), at("a", PETAL_CHANNEL_RECEIVE, 0)));
}

static void forward__outlives_all_programs_in_a_queue(void **state)
{
	struct petal_channel *camera, *sink;

	(void)state;
	reap(start(all_die, 7));
	camera = camera_open();
	assert_int_equal(free_frames(camera), FRAMES - 1);
	petal_channel_close(camera);
	sink = at("b", PETAL_CHANNEL_RECEIVE, 0);
	assert_int_equal(number_of(next_of(sink)), 7);
	petal_channel_close(sink);
}

static void stage_and_sink_die(uint64_t unused)
{
	struct petal_channel *sink = at("b", PETAL_CHANNEL_SUBSCRIBE, 0);

	(void)unused;
	assert_ok(pass(at("b", PETAL_CHANNEL_PUBLISH, 0),
		       at("a", PETAL_CHANNEL_RECEIVE, 0)));
	next_of(sink);
}

static void patrol__frees_what_dead_programs_have_held(void **state)
{
	struct petal_channel *camera = camera_open();

	(void)state;
	assert_ok(loan_send(camera, FRAME, 1));
	reap(start(stage_and_sink_die, 0));
	all_frames_await(camera);
	CLOSE(camera, at("b", PETAL_CHANNEL_SUBSCRIBE, 0));
}

static void removal__of_the_target_frees_after_its_last_reader(void **state)
{
	struct petal_channel *camera, *sink;
	struct petal_channel_message message;

	(void)state;
	reap(start(all_die, 1));
	reap(start(all_die, 2));
	sink = at("b", PETAL_CHANNEL_RECEIVE, 0);
	message = next_of(sink);
	assert_ok(unlink(path_of("b")));
	unlink(path_of("b+r0"));
	camera = camera_open();
	assert_int_equal(free_frames(camera), FRAMES - 2);
	assert_outcome(petal_channel_loan(camera, FRAMES * FRAME, PETAL_MS(700),
					  &(void *){ NULL }),
		       -ETIMEDOUT);
	assert_int_equal(free_frames(camera), FRAMES - 2);
	assert_int_equal(number_of(message), 1);
	petal_channel_close(sink);
	assert_int_equal(free_frames(camera), FRAMES);
	petal_channel_close(camera);
}

static void removal__of_the_source_is_reported_once(void **state)
{
	struct petal_channel_message message;
	struct petal_channel *sink;

	(void)state;
	for (uint32_t flags = 0; flags <= PETAL_CHANNEL_SHARED;
	     flags += PETAL_CHANNEL_SHARED) {
		reap(start(all_die, 1));
		assert_ok(unlink(path_of("a")));
		reap(start(all_die, 2));
		sink = at("b", PETAL_CHANNEL_RECEIVE, flags);
		assert_outcome(petal_channel_next(sink, &message, 0), -ENOLINK);
		assert_explains(sink, -ENOLINK, "removed its source");
		assert_int_equal(number_of(next_of(sink)), 2);
		petal_channel_close(sink);
	}
}

static int folder_is_empty(void **state)
{
	(void)state;
	return rmdir(folder) || mkdir(folder, 0700);
}

#define TEST(name) cmocka_unit_test_teardown(name, folder_is_empty)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(forward__crosses_two_stages_in_the_first_buffer),
		TEST(forward__passes_kept_and_narrowed_messages),
		TEST(forward__copies_what_a_reader_might_not_map),
		TEST(forward__leaves_the_camera_half_of_its_arena),
		TEST(forward__outlives_all_programs_in_a_queue),
		TEST(patrol__frees_what_dead_programs_have_held),
		TEST(removal__of_the_target_frees_after_its_last_reader),
		TEST(removal__of_the_source_is_reported_once),
	};

	if (!mkdtemp(folder) || setenv("PETAL_CHANNEL_DIR", folder, 1))
		return 1;
	return cmocka_run_group_tests(tests, NULL, NULL) || rmdir(folder);
}
