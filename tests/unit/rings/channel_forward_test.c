/* SPDX-License-Identifier: Apache-2.0 */
/* Stages that pass buffers from the channel "a" on to "b" and "c". */
#include "tests/unit/rings/channel_steps.h"

#include <dirent.h>
#include <ftw.h>
#include <sys/resource.h>

#include "rings/channel_type.h"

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
	/* That count has raised the camera's demand to its whole arena. */
	petal_channel_close(camera);
	camera = camera_open();
	slow = at("b", PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LOSSLESS);
	for (uint64_t i = 0; i < 3; i++) {
		assert_ok(loan_send(camera, FRAME, i));
		assert_outcome(pass(out, in), i < 2 ? 0 : -ETIMEDOUT);
	}
	CLOSE(camera, in, out, slow);
}

/* Each viewer stops at another frame, while the camera always holds @held frames of its own. */
static void viewers_stop(enum petal_channel_role role, uint32_t held)
{
	bool is_queue = role == PETAL_CHANNEL_SEND;
	struct petal_channel *camera = at(
		"a", role,
		PETAL_CHANNEL_FIXED | (is_queue ? 0 : PETAL_CHANNEL_LOSSLESS));
	struct petal_channel *in = at(
		"a", is_queue ? PETAL_CHANNEL_RECEIVE : PETAL_CHANNEL_SUBSCRIBE,
		0);
	struct petal_channel *outs[] = { at("b", PETAL_CHANNEL_PUBLISH, 0),
					 at("c", PETAL_CHANNEL_PUBLISH, 0) };
	struct petal_channel *healthy[] = { at("b", PETAL_CHANNEL_SUBSCRIBE, 0),
					    at("c", PETAL_CHANNEL_SUBSCRIBE,
					       0) };
	struct petal_channel *viewers[FRAMES + 1] = { NULL };
	struct petal_channel_message frames[FRAMES];

	for (uint32_t i = 0; i < held; i++)
		assert_ok(petal_channel_acquire(camera, FRAME, 0,
						&(void *){ NULL }));
	for (uint64_t i = 0; i < 20; i++) {
		if (i < FRAMES)
			viewers[i] = at(i % 2 ? "c" : "b",
					PETAL_CHANNEL_SUBSCRIBE, 0);
		assert_ok(loan_send(camera, FRAME, i));
		assert_outcome(pass(outs[i % 2], in),
			       i + held + 1 < FRAMES ? 0
						     : PETAL_CHANNEL_COPIED);
		assert_int_equal(number_of(next_of(healthy[i % 2])), i);
		assert_empty(healthy[i % 2]);
		if (i < FRAMES)
			frames[i] = next_of(viewers[i]);
	}
	for (uint32_t i = 0; i < FRAMES; i++)
		assert_int_equal(number_of(frames[i]), i);
	all_close(viewers);
	assert_ok(loan_send(camera, FRAME, 20));
	assert_ok(pass(outs[0], in));
	CLOSE(camera, in, outs[0], outs[1], healthy[0], healthy[1]);
}

static void forward__lets_no_lossy_viewer_stall_the_camera(void **state)
{
	(void)state;
	for (uint32_t held = 0; held < 2; held++) {
		viewers_stop(PETAL_CHANNEL_SEND, held);
		viewers_stop(PETAL_CHANNEL_PUBLISH, held);
	}
}

static void explain__names_the_channel_that_keeps_the_buffers(void **state)
{
	struct petal_channel *camera = camera_open(), *out = sender_open("b");
	struct petal_channel *in = at("a", PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel *sink = at("b", PETAL_CHANNEL_RECEIVE, 0);

	(void)state;
	assert_ok(loan_send(camera, FRAMES * FRAME, 1));
	assert_outcome(loan_send(camera, FRAME, 2), -ETIMEDOUT);
	assert_explains(camera, -ETIMEDOUT, "for the receiver");
	assert_ok(pass(out, in));
	assert_outcome(loan_send(camera, FRAME, 2), -ETIMEDOUT);
	assert_explains(camera, -ETIMEDOUT, "for the readers of 'b'");
	next_of(sink);
	CLOSE(camera, in, out, sink);
}

static uint32_t files_in(const char *path)
{
	DIR *files = opendir(path);
	uint32_t count = 0;

	assert_non_null(files);
	while (readdir(files))
		count++;
	closedir(files);
	return count;
}

/* Forwards one frame from a channel whose programs then close it. */
static void job_run(struct petal_channel *out, const char *name,
		    uint64_t number)
{
	struct petal_channel *camera =
		at(name, PETAL_CHANNEL_SEND, PETAL_CHANNEL_FIXED);
	struct petal_channel *in = at(name, PETAL_CHANNEL_RECEIVE, 0);

	assert_ok(loan_send(camera, FRAME, number));
	assert_ok(pass(out, in));
	CLOSE(camera, in);
}

static void sources__that_come_and_go_leave_nothing(void **state)
{
	struct petal_channel *out = sender_open("b");
	struct petal_channel *sink = at("b", PETAL_CHANNEL_RECEIVE, 0);
	uint32_t fds = files_in("/proc/self/fd"), files = files_in(folder);
	struct petal_channel_message kept;
	char name[16];

	(void)state;
	job_run(out, "a", 1000);
	kept = next_of(sink);
	assert_ok(petal_channel_keep(sink, &kept));
	for (uint32_t i = 0; i < 100; i++) {
		snprintf(name, sizeof(name), "job%u", i);
		job_run(out, name, i);
		assert_int_equal(number_of(next_of(sink)), i);
		assert_ok(petal_channel_release(sink, 0));
		/* Each program has two descriptors for "a", and for the last job. */
		assert_in_range(files_in("/proc/self/fd"), 0, fds + 8);
		/* Only "a" and its named pipe stay. */
		assert_int_equal(files_in(folder), files + 2);
	}
	assert_int_equal(number_of(kept), 1000);
	CLOSE(out, sink);
}

static void source__may_return_as_another_kind_beside_idle_peers(void **state)
{
	struct petal_channel *out = sender_open("b"), *camera;
	struct petal_channel *sink = at("b", PETAL_CHANNEL_RECEIVE, 0);

	(void)state;
	job_run(out, "a", 1);
	assert_int_equal(number_of(next_of(sink)), 1);
	assert_outcome(petal_channel_open("a", PETAL_CHANNEL_PUBLISH, NULL,
					  &camera),
		       -PETAL_EKIND);
	assert_empty(sink);
	CLOSE(at("a", PETAL_CHANNEL_PUBLISH, 0), out, sink);
}

static void patrol__closes_a_source_unless_it_is_registered(void **state)
{
	struct petal_channel *out = sender_open("b");
	struct petal_channel *sink =
		at("b", PETAL_CHANNEL_RECEIVE, PETAL_CHANNEL_FIXED);
	struct petal_channel *camera =
		at("c", PETAL_CHANNEL_SEND, PETAL_CHANNEL_FIXED);
	struct petal_channel *in = at("c", PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel_message registered;
	uint64_t end_ns = petal_clock_now_ns() + PATIENCE;

	(void)state;
	assert_ok(loan_send(camera, FRAME, 1));
	assert_ok(pass(out, in));
	registered = next_of(sink);
	assert_ok(petal_channel_get_arena(sink, &(void *){ NULL },
					  &(uint64_t){ 0 }));
	CLOSE(camera, in);
	assert_empty(sink);
	job_run(out, "a", 2);
	job_run(out, "a", 3);
	petal_channel_close(out);
	next_of(sink);
	next_of(sink);
	assert_ok(access(path_of("a"), F_OK));
	while (access(path_of("a"), F_OK) == 0) {
		assert_true(petal_clock_now_ns() < end_ns);
		assert_outcome(
			petal_channel_next(sink,
					   &(struct petal_channel_message){ 0 },
					   PETAL_MS(50)),
			-ETIMEDOUT);
	}
	assert_int_equal(number_of(registered), 1);
	petal_channel_close(sink);
}

static void forward__refers_between_the_users_of_a_group(void **state)
{
	struct petal_channel *camera, *in, *out;

	(void)state;
	if (geteuid())
		skip();
	for (mode_t mode = 0600; mode <= 0660; mode += 0060) {
		camera = camera_open();
		in = at("a", PETAL_CHANNEL_RECEIVE, 0);
		out = at("b", PETAL_CHANNEL_PUBLISH, 0);
		assert_ok(chown(path_of("b"), 1234, (gid_t)-1));
		assert_ok(chmod(path_of("a"), S_ISVTX | mode));
		assert_ok(chmod(path_of("b"), S_ISVTX | mode));
		assert_ok(loan_send(camera, FRAME, 1));
		assert_outcome(pass(out, in),
			       mode == 0660 ? 0 : PETAL_CHANNEL_COPIED);
		CLOSE(camera, in, out);
	}
}

static void next__loses_no_lossless_message_without_descriptors(void **state)
{
	static const uint32_t flags[][2] = { { 0, PETAL_CHANNEL_LOSSLESS },
					     { PETAL_CHANNEL_LOSSLESS, 0 } };
	struct petal_channel_message message;
	struct rlimit limit;

	(void)state;
	assert_ok(getrlimit(RLIMIT_NOFILE, &limit));
	for (int i = 0; i < 2; i++) {
		struct petal_channel *out =
			at("b", PETAL_CHANNEL_PUBLISH, flags[i][0]);
		struct petal_channel *sink =
			at("b", PETAL_CHANNEL_SUBSCRIBE, flags[i][1]);
		int err;

		job_run(out, "a", 1);
		assert_ok(setrlimit(RLIMIT_NOFILE,
				    &(struct rlimit){ 0, limit.rlim_max }));
		err = petal_channel_next(sink, &message, 0);
		assert_ok(setrlimit(RLIMIT_NOFILE, &limit));
		assert_outcome(err, -EMFILE);
		assert_int_equal(number_of(next_of(sink)), 1);
		CLOSE(out, sink);
	}
}

static struct petal_channel *
typed(const char *name, enum petal_channel_role role, const char *type_name)
{
	const struct petal_channel_type type = { .size = sizeof(type),
						 .name = type_name,
						 .encoding = "protobuf",
						 .schema = "" };
	struct petal_channel *channel = NULL;

	assert_ok(petal_channel_open_with(name, role, SETUP(.type = &type),
					  &channel));
	return channel;
}

static void forward__refuses_another_type(void **state)
{
	struct petal_channel *camera = typed("a", PETAL_CHANNEL_SEND, "Frame");
	struct petal_channel *in = at("a", PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel *same = typed("b", PETAL_CHANNEL_PUBLISH, "Frame");
	struct petal_channel *out = at("c", PETAL_CHANNEL_PUBLISH, 0), *sink;

	(void)state;
	for (uint64_t i = 0; i < 3; i++)
		number_send(camera, i);
	assert_outcome(pass(same, in), PETAL_CHANNEL_COPIED);
	assert_outcome(pass(out, in), PETAL_CHANNEL_COPIED);
	sink = typed("c", PETAL_CHANNEL_SUBSCRIBE, "Spot");
	assert_outcome(pass(out, in), -EPROTOTYPE);
	assert_explains(out, -EPROTOTYPE, "another type");
	assert_empty(sink);
	CLOSE(camera, in, same, out, sink);
}

static uint64_t sent_ns_of(struct petal_channel *channel,
			   const struct petal_channel_message *message)
{
	uint64_t ns = 0;

	assert_ok(petal_channel_sent_ns(channel, message, &ns));
	return ns;
}

static void sent_ns__stays_with_a_kept_message(void **state)
{
	(void)state;
	for (int is_queue = 0; is_queue < 2; is_queue++) {
		struct petal_channel *out = at(
			"a", is_queue ? PETAL_CHANNEL_SEND : PETAL_CHANNEL_CALL,
			PETAL_CHANNEL_TIMES);
		struct petal_channel *in = at("a",
					      is_queue ? PETAL_CHANNEL_RECEIVE
						       : PETAL_CHANNEL_SERVE,
					      0);
		struct petal_channel_message kept, batch[2];
		uint64_t ns;

		for (int i = 0; i < 3; i++)
			assert_ok(is_queue ? petal_channel_send(out, "x", 1, 0)
					   : petal_channel_ask(out, "x", 1, 0,
							       PATIENCE,
							       &kept.id));
		kept = next_of(in);
		ns = sent_ns_of(in, &kept);
		assert_ok(petal_channel_keep(in, &kept));
		assert_int_equal(petal_channel_next_batch(in, batch, 2, 0),
				 1 + is_queue);
		assert_true(sent_ns_of(in, batch) > ns);
		assert_int_equal(sent_ns_of(in, &kept), ns);
		assert_ok(petal_channel_release(in, kept.id));
		assert_outcome(petal_channel_sent_ns(in, &kept, &ns), -EINVAL);
		CLOSE(out, in);
	}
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

static int remove_entry(const char *path, const struct stat *, int,
			struct FTW *)
{
	return remove(path);
}

/* The files of a failed test do not stay for the next one. */
static int folder_is_empty(void **state)
{
	const int err = rmdir(folder);

	(void)state;
	if (err != 0)
		nftw(folder, remove_entry, 4, FTW_DEPTH | FTW_PHYS);
	return mkdir(folder, 0700) || err;
}

#define TEST(name) cmocka_unit_test_teardown(name, folder_is_empty)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(forward__crosses_two_stages_in_the_first_buffer),
		TEST(forward__passes_kept_and_narrowed_messages),
		TEST(forward__copies_what_a_reader_might_not_map),
		TEST(forward__leaves_the_camera_half_of_its_arena),
		TEST(forward__lets_no_lossy_viewer_stall_the_camera),
		TEST(explain__names_the_channel_that_keeps_the_buffers),
		TEST(sources__that_come_and_go_leave_nothing),
		TEST(source__may_return_as_another_kind_beside_idle_peers),
		TEST(patrol__closes_a_source_unless_it_is_registered),
		TEST(forward__refers_between_the_users_of_a_group),
		TEST(next__loses_no_lossless_message_without_descriptors),
		TEST(forward__refuses_another_type),
		TEST(sent_ns__stays_with_a_kept_message),
		TEST(forward__outlives_all_programs_in_a_queue),
		TEST(patrol__frees_what_dead_programs_have_held),
		TEST(removal__of_the_target_frees_after_its_last_reader),
		TEST(removal__of_the_source_is_reported_once),
	};
	int failed;

	if (!mkdtemp(folder) || setenv("PETAL_CHANNEL_DIR", folder, 1))
		return 1;
	failed = cmocka_run_group_tests(tests, NULL, NULL);
	return rmdir(folder) || failed;
}
