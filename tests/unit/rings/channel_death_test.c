/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A program that uses rings/channel.h is killed before each store to a shared word, and before and
 * after each system call: while it opens, sends, receives, serves and closes. Whatever it leaves,
 * the next programs go on with it, nothing is lost or doubled, and no file stays.
 *
 * By default some of these moments are tried, others in each run of PETAL_TEST_SEED.
 * PETAL_TEST_HARDER=100 tries all.
 */
#define PETAL_ATOMIC_HOOKS "tests/unit/mortal_store.h"

#include "tests/unit/rings/channel.h"

#include <sys/mman.h>
#include <sys/ptrace.h>

/* So that every store in them is one of those below. */
#include "rings/channel/write.c"

/* Of a scene, unless it is to be harder. */
#define MOMENTS 60u

static bool is_apart;
static uint64_t stores_left;

static void mortal_tick(void)
{
	if (stores_left && --stores_left == 0)
		raise(SIGKILL);
}

/* What the mortal one tells of its life. */
struct diary {
	uint64_t done;   /* messages sent, or received */
	uint64_t stores; /* that were left to it in the end */
};

static struct diary *diary;

typedef void scene(void);

/* ---- killed at a moment ---- */

static void act_and_tell(scene *act)
{
	act();
	diary->stores = stores_left;
	stores_left = 0;
	_exit(0);
}

static pid_t begin(scene *act, uint64_t stores)
{
	pid_t child = fork();

	assert_true(child >= 0);
	if (child != 0)
		return child;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	setenv("CMOCKA_TEST_ABORT", "1", 1);
	stores_left = stores;
	act_and_tell(act);
	_exit(1);
}

static void die_at_store(scene *act, uint64_t store)
{
	reap_killed(begin(act, store));
}

static void traced(scene *act)
{
	ptrace(PTRACE_TRACEME, 0, NULL, NULL);
	raise(SIGSTOP);
	act();
}

static scene *traced_act;

static void traced_run(void)
{
	traced(traced_act);
}

/* Return: how many stops there were; less than @stop if it ended before. */
static uint64_t die_at_call(scene *act, uint64_t stop)
{
	uint64_t stops = 0;
	int status = 0;
	pid_t child;

	traced_act = act;
	child = begin(traced_run, 0);
	while (stops < stop && waitpid(child, &status, 0) == child &&
	       WIFSTOPPED(status)) {
		assert_true(WSTOPSIG(status) == SIGSTOP ||
			    WSTOPSIG(status) == SIGTRAP);
		if (++stops < stop)
			ptrace(PTRACE_SYSCALL, child, NULL, NULL);
	}
	if (stops == stop) {
		kill_one(child);
		return stops;
	}
	assert_int_equal(status, 0);
	return stops;
}

/* ---- scenes: what the mortal one does, and its judge ---- */

static void send_three(void)
{
	struct petal_channel *channel =
		channel_of("t-death", PETAL_CHANNEL_SEND);

	for (diary->done = 0; diary->done < 3; diary->done++)
		number_send(channel, diary->done);
	petal_channel_close(channel);
}

static void sent_check(void)
{
	struct petal_channel *receiver, *sender;
	struct petal_channel_message message;
	uint64_t count = 0;

	/* Its seat is the next one's, behind what it has sent. */
	sender = channel_of("t-death", PETAL_CHANNEL_SEND);
	number_send(sender, 77);
	receiver = channel_of("t-death", PETAL_CHANNEL_RECEIVE);
	while (number_next(receiver) == count)
		count++;
	assert_in_range(count, diary->done, diary->done + 1);
	assert_outcome(petal_channel_next(receiver, &message, 0), -ETIMEDOUT);
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

static struct petal_channel *survivor;

static void receive_setup(void)
{
	survivor = channel_of("t-death", PETAL_CHANNEL_SEND);
	for (uint64_t i = 0; i < 4; i++)
		number_send(survivor, i);
}

static void receive_two(void)
{
	struct petal_channel *channel =
		channel_of("t-death", PETAL_CHANNEL_RECEIVE);

	assert_true(petal_channel_fd(channel) > 0);
	for (diary->done = 0; diary->done < 2; diary->done++)
		assert_int_equal(number_next(channel), diary->done);
	petal_channel_close(channel);
}

static void received_check(void)
{
	struct petal_channel *channel =
		channel_of("t-death", PETAL_CHANNEL_RECEIVE);
	struct petal_channel_message message;
	uint64_t first, number;

	assert_ok(petal_channel_next(channel, &message, 0));
	memcpy(&first, message.bytes, sizeof(first));
	/* In hand, told and not finished, or finished. */
	if (message.again)
		assert_in_range(first + 1, diary->done, diary->done + 1);
	else
		assert_int_equal(first, diary->done);
	for (number = first + 1; number < 4; number++)
		assert_int_equal(number_next(channel), number);
	assert_outcome(petal_channel_next(channel, &message, 0), -ETIMEDOUT);
	petal_channel_close(channel);
	petal_channel_close(survivor);
}

static void call_once(void)
{
	struct petal_channel *channel =
		channel_of("t-death", PETAL_CHANNEL_CALL);
	struct petal_channel_message answer;

	assert_outcome(petal_channel_call(channel, "x", 1, 0, &answer),
		       -ETIMEDOUT);
	petal_channel_close(channel);
}

static void serve_setup(void)
{
	survivor = channel_of("t-death", PETAL_CHANNEL_SERVE);
}

static void service_check(void)
{
	struct petal_channel_message message;
	struct petal_channel *caller;
	int err;

	while ((err = petal_channel_next(survivor, &message, 0)) == 0)
		assert_ok(petal_channel_answer(survivor, "y", 1));
	assert_outcome(err, -ETIMEDOUT);
	caller = channel_of("t-death", PETAL_CHANNEL_CALL);
	assert_outcome(petal_channel_call(caller, "z", 1, 0, &message),
		       -ETIMEDOUT);
	petal_channel_close(caller);
	petal_channel_close(survivor);
}

static void publish_three(void)
{
	struct petal_channel *channel =
		channel_of("t-death", PETAL_CHANNEL_PUBLISH);

	for (diary->done = 0; diary->done < 3; diary->done++)
		number_send(channel, diary->done);
	petal_channel_close(channel);
}

static void publish_setup(void)
{
	survivor = channel_of("t-death", PETAL_CHANNEL_SUBSCRIBE);
}

static void published_check(void)
{
	struct petal_channel *publisher =
		channel_of("t-death", PETAL_CHANNEL_PUBLISH);
	uint64_t count = 0;

	number_send(publisher, 77);
	while (number_next(survivor) == count)
		count++;
	assert_in_range(count, diary->done, diary->done + 1);
	petal_channel_close(publisher);
	petal_channel_close(survivor);
}

static void subscribe_once(void)
{
	struct petal_channel *channel =
		channel_of("t-death", PETAL_CHANNEL_SUBSCRIBE);
	struct petal_channel_message message;

	assert_true(petal_channel_fd(channel) > 0);
	assert_outcome(petal_channel_next(channel, &message, 0), -ETIMEDOUT);
	petal_channel_close(channel);
}

static void subscribe_setup(void)
{
	survivor = channel_of("t-death", PETAL_CHANNEL_PUBLISH);
}

/* All seats can be taken, so the dead one has left none behind. */
static void subscribed_check(void)
{
	struct petal_channel *readers[PETAL_CHANNEL_PEERS_MAX];

	for (unsigned i = 0; i < PETAL_CHANNEL_PEERS_MAX; i++)
		readers[i] = channel_of("t-death", PETAL_CHANNEL_SUBSCRIBE);
	number_send(survivor, 5);
	for (unsigned i = 0; i < PETAL_CHANNEL_PEERS_MAX; i++) {
		assert_int_equal(number_next(readers[i]), 5);
		petal_channel_close(readers[i]);
	}
	petal_channel_close(survivor);
}

static void nothing(void)
{
}

/* ---- all moments of a scene ---- */

static void files_check(void)
{
	if (is_apart)
		assert_int_equal(access(user_folder, F_OK), -1);
}

/* Every one, or that many, beginning anywhere. */
static uint64_t stride_of(uint64_t moments)
{
	uint64_t stride = moments / petal_test_rounds(MOMENTS);

	return stride ? stride : 1;
}

static void kill_everywhere(scene *setup, scene *act, scene *check)
{
	uint64_t random = petal_test_setting("PETAL_TEST_SEED", 1);
	uint64_t most = UINT64_C(1) << 40, moments, stride;

	/* A life without a death says how many moments it has. */
	setup();
	reap(begin(act, most));
	moments = most - diary->stores;
	check();
	files_check();
	stride = stride_of(moments);
	for (uint64_t i = 1 + petal_test_random(&random) % stride; i <= moments;
	     i += stride) {
		diary->done = 0;
		setup();
		die_at_store(act, i);
		check();
		files_check();
	}

	setup();
	moments = die_at_call(act, UINT64_MAX);
	check();
	stride = stride_of(moments);
	for (uint64_t i = 2 + petal_test_random(&random) % stride; i <= moments;
	     i += stride) {
		diary->done = 0;
		setup();
		die_at_call(act, i);
		check();
		files_check();
	}
}

static void death__of_a_sender(void **state)
{
	(void)state;
	kill_everywhere(nothing, send_three, sent_check);
}

static void death__of_a_receiver(void **state)
{
	(void)state;
	kill_everywhere(receive_setup, receive_two, received_check);
}

static void death__of_a_caller(void **state)
{
	(void)state;
	kill_everywhere(serve_setup, call_once, service_check);
}

static void death__of_a_publisher(void **state)
{
	(void)state;
	kill_everywhere(publish_setup, publish_three, published_check);
}

static void death__of_a_subscriber(void **state)
{
	(void)state;
	kill_everywhere(subscribe_setup, subscribe_once, subscribed_check);
}

/* ---- a server: its caller waits meanwhile ---- */

static void serve_two(void)
{
	struct petal_channel *channel =
		channel_of("t-death", PETAL_CHANNEL_SERVE);

	for (int i = 0; i < 2; i++) {
		uint64_t number = number_next(channel) + 1;

		assert_ok(
			petal_channel_answer(channel, &number, sizeof(number)));
	}
	petal_channel_close(channel);
}

/* The mortal server, then one for what it has left. */
static void serve_after(uint64_t store)
{
	struct petal_channel *channel;

	die_at_store(serve_two, store);
	channel = channel_of("t-death", PETAL_CHANNEL_SERVE);
	for (;;) {
		uint64_t number = number_next(channel) + 1;

		assert_ok(
			petal_channel_answer(channel, &number, sizeof(number)));
	}
}

static void death__of_a_server(void **state)
{
	uint64_t random = petal_test_setting("PETAL_TEST_SEED", 1);
	struct petal_channel_message answer;
	struct petal_channel *caller;

	(void)state;
	for (uint64_t i = 0; i < petal_test_rounds(MOMENTS); i++) {
		/* Its doorbell's count, too, while it waits. */
		uint64_t store = 1 + petal_test_random(&random) % 150;
		pid_t servers = start(serve_after, store);

		caller = channel_of("t-death", PETAL_CHANNEL_CALL);
		for (uint64_t number = 0; number < 4; number++) {
			uint64_t got;

			assert_ok(petal_channel_call(caller, &number,
						     sizeof(number), PATIENCE,
						     &answer));
			memcpy(&got, answer.bytes, sizeof(got));
			assert_int_equal(got, number + 1);
		}
		kill_one(servers);
		petal_channel_close(caller);
		files_check();
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(death__of_a_sender),
		cmocka_unit_test(death__of_a_receiver),
		cmocka_unit_test(death__of_a_caller),
		cmocka_unit_test(death__of_a_publisher),
		cmocka_unit_test(death__of_a_subscriber),
		cmocka_unit_test(death__of_a_server),
	};

	is_apart = shm_is_ours();
	diary = mmap(NULL, sizeof(*diary), PROT_READ | PROT_WRITE,
		     MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	return cmocka_run_group_tests_name("channel_death", tests, NULL, NULL);
}
