/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers what rings/channel.h has since 0.3.0, and rings/channel_look.h: buffers, several
 * publishers, broadcasts without loss, pools, open requests, sizes, interrupts, and removed files.
 * One thread plays most parties, so that each order of steps is exact.
 */
#include "tests/unit/rings/channel_steps.h"

#include <pthread.h>
#include <sys/resource.h>

/* ---- buffers ---- */

static void send__the_longest_message_passes_a_default_channel(void **state)
{
	struct petal_channel *sender = as(PETAL_CHANNEL_SEND, 0), *receiver;

	(void)state;
	assert_outcome(petal_channel_send(sender, "",
					  PETAL_CHANNEL_LENGTH_MAX + 1, 0),
		       -EMSGSIZE);
	assert_ok(loan_send(sender, PETAL_CHANNEL_LENGTH_MAX, 7));
	petal_channel_close(sender);
	sender = as(PETAL_CHANNEL_SEND, 0);
	assert_ok(loan_send(sender, 8, 8));
	receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	assert_int_equal(number_of(next_of(receiver)), 7);
	assert_int_equal(number_of(next_of(receiver)), 8);
	assert_empty(receiver);
	petal_channel_close(sender);
	assert_true(state_now().used_bytes < 2 * MIB);
	petal_channel_close(receiver);
}

static void send__waits_until_a_buffer_is_finished(void **state)
{
	struct petal_channel *sender =
		with(PETAL_CHANNEL_SEND, SETUP(.arena_bytes = 3 * MIB));
	struct petal_channel *receiver = as(PETAL_CHANNEL_RECEIVE, 0);

	(void)state;
	for (uint64_t i = 0; i < 3; i++)
		assert_ok(loan_send(sender, MIB, i));
	for (uint64_t i = 0; i < 100; i++) {
		assert_int_equal(number_of(next_of(receiver)), i);
		assert_outcome(loan_send(sender, MIB, 0), -ETIMEDOUT);
		assert_ok(petal_channel_release(receiver, 0));
		assert_ok(loan_send(sender, MIB, i + 3));
	}
	assert_true(state_now().used_bytes < 4 * MIB);
	for (int i = 0; i < 3; i++)
		next_of(receiver);
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

static void send__a_full_file_system_loses_no_buffer(void **state)
{
	struct petal_channel *sender, *receiver;

	(void)state;
	assert_true(shm_mount("size=4m,mode=1777"));
	sender = as(PETAL_CHANNEL_SEND, 0);
	assert_outcome(loan_send(sender, 8 * MIB, 0), -ENOSPC);
	assert_ok(loan_send(sender, 2 * MIB, 1));
	petal_channel_close(sender);
	sender = as(PETAL_CHANNEL_SEND, 0);
	receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	assert_outcome(loan_send(sender, 2 * MIB, 2), -ETIMEDOUT);
	assert_explains(sender, -ETIMEDOUT, "cannot get more memory");
	assert_int_equal(number_of(next_of(receiver)), 1);
	assert_empty(receiver);
	assert_ok(loan_send(sender, 2 * MIB, 2));
	assert_int_equal(number_of(next_of(receiver)), 2);
	petal_channel_close(sender);
	petal_channel_close(receiver);
	assert_int_equal(umount("/dev/shm"), 0);
}

static unsigned loans_until_full(struct petal_channel *sender)
{
	unsigned count = 0;

	while (loan_send(sender, MIB, count) == 0)
		count++;
	return count;
}

static void send__leaves_memory_for_other_writers(void **state)
{
	struct petal_channel *first, *second;

	(void)state;
	assert_true(shm_mount("size=64m,mode=1777"));
	first = as(PETAL_CHANNEL_SEND, 0);
	second = as(PETAL_CHANNEL_SEND, 0);
	assert_in_range(loans_until_full(first), 14, 16);
	assert_in_range(loans_until_full(second), 10, 12);
	petal_channel_close(first);
	petal_channel_close(second);
	assert_int_equal(umount2("/dev/shm", MNT_DETACH), 0);
}

static void publish__all_subscribers_read_one_buffer(void **state)
{
	struct petal_channel *publisher = as(PETAL_CHANNEL_PUBLISH, 0),
			     *subscribers[PETAL_CHANNEL_PEERS_MAX];
	char *bytes;

	(void)state;
	for (uint32_t i = 0; i < PETAL_CHANNEL_PEERS_MAX; i++)
		subscribers[i] = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	assert_ok(petal_channel_loan(publisher, 1, 0, (void **)&bytes));
	petal_channel_publish(publisher);
	for (uint32_t i = 0; i < PETAL_CHANNEL_PEERS_MAX; i++) {
		const volatile char *seen = next_of(subscribers[i]).bytes;

		*bytes = (char)i;
		assert_int_equal(*seen, *bytes);
		petal_channel_close(subscribers[i]);
	}
	petal_channel_close(publisher);
}

static void publish__gives_up_unread_buffers_but_no_kept_one(void **state)
{
	struct petal_channel *publisher =
		with(PETAL_CHANNEL_PUBLISH, SETUP(.arena_bytes = 4 * MIB));
	struct petal_channel *subscriber = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	struct petal_channel_message kept, held, message;

	(void)state;
	assert_ok(loan_send(publisher, MIB, 0));
	assert_ok(loan_send(publisher, MIB, 1));
	kept = next_of(subscriber);
	assert_ok(petal_channel_keep(subscriber, &kept));
	held = next_of(subscriber);
	for (uint64_t i = 2; i < 100; i++)
		assert_ok(loan_send(publisher, MIB, i));
	assert_true(state_now().used_bytes < 7 * MIB);
	assert_int_equal(state_now().lost, 94);
	assert_int_equal(number_of(held), 1);
	message = next_of(subscriber);
	assert_int_equal(number_of(message), 96);
	assert_int_equal(message.lost, 94);
	assert_int_equal(number_of(kept), 0);
	assert_ok(petal_channel_release(subscriber, kept.id));
	assert_outcome(petal_channel_release(subscriber, kept.id), -EINVAL);
	petal_channel_close(subscriber);
	petal_channel_close(publisher);
}

static void keep__copies_a_small_message_and_has_a_limit(void **state)
{
	struct petal_channel *sender =
		with(PETAL_CHANNEL_SEND, SETUP(.bytes = 4096));
	struct petal_channel *receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel_message kept[PETAL_CHANNEL_KEPT_MAX + 1];

	(void)state;
	for (uint64_t i = 0; i <= PETAL_CHANNEL_KEPT_MAX; i++) {
		number_send(sender, i);
		kept[i] = next_of(receiver);
		assert_outcome(petal_channel_keep(receiver, &kept[i]),
			       i < PETAL_CHANNEL_KEPT_MAX ? 0 : -ENOBUFS);
	}
	for (uint64_t i = 0; i <= PETAL_CHANNEL_KEPT_MAX; i++)
		assert_int_equal(number_of(kept[i]), i);
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

/* ---- broadcasts ---- */

static void publish__several_publishers_need_the_flag(void **state)
{
	struct petal_channel *one = as(PETAL_CHANNEL_PUBLISH,
				       PETAL_CHANNEL_SHARED),
			     *other;
	struct petal_channel *subscriber = as(PETAL_CHANNEL_SUBSCRIBE, 0);

	(void)state;
	assert_outcome(petal_channel_open("t", PETAL_CHANNEL_PUBLISH, NULL,
					  &other),
		       -PETAL_ETAKEN);
	assert_explains(NULL, -PETAL_ETAKEN,
			"has a publisher already, 'channel_patterns_test'");
	other = as(PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SHARED);
	for (uint64_t i = 0; i < 4; i++)
		number_send(i < 2 ? one : other, i);
	petal_channel_close(other);
	for (uint64_t i = 0; i < 4; i++) {
		struct petal_channel_message message = next_of(subscriber);

		assert_int_equal(number_of(message), i % 2 * 2 + i / 2);
		assert_int_equal(message.peer, i % 2 + 1);
	}
	petal_channel_close(one);
	petal_channel_close(subscriber);
}

static void publish__waits_if_either_side_asks_for_it(void **state)
{
	(void)state;
	for (int side = 0; side < 2; side++) {
		struct petal_channel *publisher =
			as(PETAL_CHANNEL_PUBLISH,
			   side ? PETAL_CHANNEL_LOSSLESS : 0);
		struct petal_channel *subscriber;
		uint64_t number = 0;

		for (uint64_t i = 0; i < 20000; i++)
			assert_ok(petal_channel_send(publisher, "", 0, 0));
		subscriber = as(PETAL_CHANNEL_SUBSCRIBE,
				side ? 0 : PETAL_CHANNEL_LOSSLESS);
		for (int lap = 0; lap < 3; lap++) {
			uint64_t end = number + fill(publisher, number);

			assert_in_range(end - number, 8000, 8192);
			assert_explains(
				publisher, -ETIMEDOUT,
				"for the subscriber 'channel_patterns_test'");
			assert_true(state_now().held_ns > 0);
			assert_int_equal(state_now().depth, end - number);
			while (number < end)
				assert_int_equal(number_of(next_of(subscriber)),
						 number++);
			assert_empty(subscriber);
			assert_int_equal(state_now().held_ns + state_now().lost,
					 0);
		}
		fill(publisher, 0);
		petal_channel_close(subscriber);
		assert_ok(petal_channel_send(publisher, "", 0, 0));
		petal_channel_close(publisher);
	}
}

static void subscribe__counts_each_lost_message(void **state)
{
	struct petal_channel *publisher = as(PETAL_CHANNEL_PUBLISH, 0),
			     *subscriber;
	struct petal_channel_message message;
	uint64_t unread;

	(void)state;
	for (uint64_t i = 0; i < 37; i++)
		number_send(publisher, 0);
	subscriber = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	for (uint64_t i = 0; i < 100000; i++)
		number_send(publisher, i);
	unread = state_now().lost;
	message = next_of(subscriber);
	assert_int_equal(unread, message.lost);
	assert_in_range(message.lost, 100000 - 8192, 100000 - 8000);
	assert_int_equal(number_of(message), message.lost);
	assert_int_equal(state_now().lost, message.lost);
	petal_channel_close(publisher);
	petal_channel_close(subscriber);
}

static void subscribe_and_hang(uint64_t unused)
{
	struct petal_channel *subscriber =
		as(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LOSSLESS);

	(void)unused;
	/* A child must not keep the seat of its parent alive. */
	if (fork() == 0) {
		alarm(20);
		while (access(user_folder, F_OK) == 0)
			usleep(10000);
		_exit(0);
	}
	number_next(subscriber);
	pause();
}

static void publish__stops_waiting_for_a_dead_subscriber(void **state)
{
	struct petal_channel *publisher = as(PETAL_CHANNEL_PUBLISH, 0);
	pid_t child = start(subscribe_and_hang, 0);

	(void)state;
	assert_int_equal(petal_channel_peers(publisher, 1, PATIENCE), 1);
	number_send(publisher, 0);
	while (state_now().received == 0)
		sched_yield();
	fill(publisher, 1);
	kill_one(child);
	assert_ok(petal_channel_send(publisher, "12345678", 8, PETAL_S(15)));
	petal_channel_close(publisher);
}

/* ---- pools ---- */

static void pool__a_slow_member_holds_nobody_up(void **state)
{
	struct petal_channel *sender = as(PETAL_CHANNEL_SEND, 0), *members[2],
			     *alone;
	struct petal_channel_message slow;

	(void)state;
	number_send(sender, 0);
	for (int i = 0; i < 2; i++)
		members[i] = as(PETAL_CHANNEL_RECEIVE, PETAL_CHANNEL_SHARED);
	assert_outcome(petal_channel_open("t", PETAL_CHANNEL_RECEIVE, NULL,
					  &alone),
		       -PETAL_ETAKEN);
	slow = next_of(members[0]);
	for (uint64_t i = 1; i < 50000; i++) {
		if (i % 100)
			number_send(sender, i);
		else
			assert_ok(loan_send(sender, 4096, i));
		assert_int_equal(number_of(next_of(members[1])), i);
	}
	assert_int_equal(number_of(slow), 0);
	assert_true(state_now().unfinished_ns > 0);
	assert_empty(members[0]);
	for (int i = 0; i < 2; i++)
		petal_channel_close(members[i]);
	petal_channel_close(sender);
}

static void pool__an_unfinished_message_comes_again(void **state)
{
	struct petal_channel *sender = as(PETAL_CHANNEL_SEND, 0), *members[3],
			     *alone;
	struct petal_channel_message message;

	(void)state;
	assert_ok(loan_send(sender, MIB, 5));
	alone = as(PETAL_CHANNEL_RECEIVE, 0);
	assert_false(next_of(alone).again);
	petal_channel_abort(alone);
	for (int i = 0; i < 3; i++)
		members[i] = as(PETAL_CHANNEL_RECEIVE, PETAL_CHANNEL_SHARED);
	for (int i = 0; i < 3; i++) {
		message = next_of(members[i]);
		assert_true(message.again);
		/* This buffer would take the place of one that is not pinned. */
		assert_ok(loan_fill(sender, MIB, 6, &(void *){ NULL }));
		assert_int_equal(number_of(message), 5);
		if (i < 2)
			assert_empty(members[2]);
		petal_channel_abort(members[i]);
	}
	petal_channel_close(sender);
	assert_int_equal(state_now().depth, 1);
	alone = as(PETAL_CHANNEL_RECEIVE, 0);
	message = next_of(alone);
	assert_true(message.again);
	assert_int_equal(number_of(message), 5);
	assert_empty(alone);
	petal_channel_close(alone);
}

/* ---- requests ---- */

static uint32_t ask(struct petal_channel *caller, uint64_t number,
		    uint64_t timeout_ns)
{
	uint32_t id = 0;

	assert_ok(petal_channel_ask(caller, &number, sizeof(number), 0,
				    timeout_ns, &id));
	return id;
}

static void ask__answers_come_in_any_order(void **state)
{
	struct petal_channel *caller = as(PETAL_CHANNEL_CALL, 0),
			     *server = as(PETAL_CHANNEL_SERVE, 0);
	struct petal_channel_message requests[PETAL_CHANNEL_REQUESTS_MAX],
		answer;
	uint32_t ids[PETAL_CHANNEL_REQUESTS_MAX], id;
	void *bytes;

	(void)state;
	for (uint64_t i = 0; i < PETAL_CHANNEL_REQUESTS_MAX; i++) {
		ids[i] = ask(caller, i, PATIENCE);
		requests[i] = next_of(server);
		assert_ok(petal_channel_keep(server, &requests[i]));
	}
	assert_outcome(petal_channel_ask(caller, "", 0, PATIENCE, PATIENCE,
					 &id),
		       -ENOBUFS);
	assert_empty(caller);
	assert_explains(caller, -ETIMEDOUT, "is working on 256 requests");
	assert_true(state_now().unfinished_ns > 0);
	for (uint64_t i = PETAL_CHANNEL_REQUESTS_MAX; i-- > 1;) {
		assert_int_equal(number_of(requests[i]), i);
		assert_ok(loan_fill(server, MIB, i, &bytes));
		assert_ok(petal_channel_reply(server, requests[i].id, bytes,
					      MIB));
		assert_outcome(petal_channel_reply(server, requests[i].id, "",
						   0),
			       -EINVAL);
		answer = next_of(caller);
		assert_int_equal(answer.id, ids[i]);
		assert_int_equal(number_of(answer), i);
	}
	assert_true(state_now().used_bytes < 4 * MIB);
	/* The slot of the first request stays in use, and the others pass it. */
	for (uint64_t i = 0; i < 1000; i++) {
		id = ask(caller, i, PATIENCE);
		assert_int_equal(number_of(next_of(server)), i);
		assert_ok(petal_channel_answer(server, &i, sizeof(i)));
		assert_int_equal(next_of(caller).id, id);
	}
	assert_int_equal(number_of(requests[0]), 0);
	petal_channel_close(server);
	assert_outcome(petal_channel_next(caller, &answer, 0), -ENODATA);
	assert_int_equal(answer.id, ids[0]);
	petal_channel_close(caller);
}

static void ask__no_server_gets_a_request_that_is_over(void **state)
{
	struct petal_channel *caller = as(PETAL_CHANNEL_CALL, 0), *server;
	uint32_t brief = ask(caller, 1, PETAL_MS(1)), unseen;
	struct petal_channel_message message;

	(void)state;
	assert_outcome(petal_channel_next(caller, &message, PATIENCE), -ETIME);
	assert_int_equal(message.id, brief);
	assert_explains(caller, -ETIME, "has no server");
	for (int i = 0; i < 1000; i++)
		assert_ok(
			petal_channel_cancel(caller, ask(caller, 2, PATIENCE)));
	/* This caller does not look at its request again, as if it were suspended. */
	unseen = ask(caller, 3, PETAL_MS(1));
	ask(caller, 4, PATIENCE);
	for (uint64_t until_ns = petal_clock_now_ns() + PETAL_MS(60);
	     !petal_clock_has_come(until_ns);)
		usleep(10000);
	server = as(PETAL_CHANNEL_SERVE, 0);
	assert_int_equal(number_of(next_of(server)), 4);
	assert_outcome(petal_channel_next(caller, &message, 0), -ETIME);
	assert_int_equal(message.id, unseen);
	assert_int_equal(state_now().expired, 1002);
	petal_channel_close(caller);
	petal_channel_close(server);
}

static void serve__a_pool_shares_requests_and_takes_over(void **state)
{
	struct petal_channel *caller = as(PETAL_CHANNEL_CALL, 0), *servers[2];
	struct petal_channel_message message;
	uint32_t id = ask(caller, 1, PATIENCE);

	(void)state;
	ask(caller, 2, PATIENCE);
	for (uint64_t i = 0; i < 2; i++) {
		servers[i] = as(PETAL_CHANNEL_SERVE, PETAL_CHANNEL_SHARED);
		assert_int_equal(number_of(next_of(servers[i])), i + 1);
	}
	assert_empty(servers[1]);
	assert_outcome(petal_channel_next(caller, &message, 0), -ENODATA);
	petal_channel_abort(servers[0]);
	message = next_of(servers[1]);
	assert_true(message.again);
	assert_ok(petal_channel_answer(servers[1], message.bytes,
				       message.length));
	assert_int_equal(next_of(caller).id, id);
	petal_channel_close(servers[1]);
	petal_channel_close(caller);
}

/* ---- sizes and order ---- */

static void open__the_largest_wish_counts_in_each_order(void **state)
{
	struct petal_channel_memory memory = { .size = sizeof(memory) };

	(void)state;
	for (int kind = 0; kind < 2; kind++) {
		struct petal_channel *writer =
			as(kind ? PETAL_CHANNEL_PUBLISH : PETAL_CHANNEL_SEND,
			   PETAL_CHANNEL_LOSSLESS);
		struct petal_channel *reader = as(kind ? PETAL_CHANNEL_SUBSCRIBE
						       : PETAL_CHANNEL_RECEIVE,
						  0);
		struct petal_channel *late;
		uint64_t end;

		for (uint64_t i = 0; i < 10000; i++) {
			number_send(writer, i);
			if (i < 9000)
				next_of(reader);
		}
		late = with(kind ? PETAL_CHANNEL_SUBSCRIBE : PETAL_CHANNEL_SEND,
			    SETUP(.bytes = 3 * MIB));
		assert_ok(petal_channel_get_memory(writer, &memory));
		assert_int_equal(memory.bytes, 4 * MIB);
		end = 10000 + fill(writer, 10000);
		petal_channel_close(late);
		assert_in_range(end - 9000, 4 * MIB / 32 - 10, 4 * MIB / 32);
		for (uint64_t i = 9000; i < end; i++)
			assert_int_equal(number_of(next_of(reader)), i);
		petal_channel_close(writer);
		petal_channel_close(reader);
	}
}

static void send__senders_that_follow_each_other_keep_their_order(void **state)
{
	static char bytes[2000];
	struct petal_channel *channel;

	(void)state;
	for (uint64_t i = 0; i < 300; i++) {
		channel = as(PETAL_CHANNEL_SEND, 0);
		memcpy(bytes, &i, sizeof(i));
		assert_ok(petal_channel_send(channel, bytes, sizeof(bytes), 0));
		petal_channel_close(channel);
	}
	channel = as(PETAL_CHANNEL_RECEIVE, 0);
	for (uint64_t i = 0; i < 300; i++)
		assert_memory_equal(next_of(channel).bytes, &i, sizeof(i));
	petal_channel_close(channel);
}

static void die_in_folder(uint64_t unused)
{
	struct petal_channel *channel;

	(void)unused;
	assert_ok(petal_channel_open_with("dead", PETAL_CHANNEL_SERVE,
					  SETUP(.folder = "/dev/shm/own"),
					  &channel));
}

/* A process that opens and closes one of its own files loses its POSIX locks on that file. */
static void open__sweeps_a_chosen_folder_and_touches_no_other_file(void **state)
{
	struct flock lock = { .l_type = F_WRLCK };
	int fd;

	(void)state;
	reap(start(die_in_folder, 0));
	assert_int_equal(access("/dev/shm/own/dead", F_OK), 0);
	fd = open("/dev/shm/own/data", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	assert_int_equal(fcntl(fd, F_SETLK, &lock), 0);
	petal_channel_close(
		with(PETAL_CHANNEL_SEND, SETUP(.folder = "/dev/shm/own")));
	assert_int_equal(fcntl(fd, F_OFD_GETLK, &lock), 0);
	assert_int_equal(lock.l_type, F_WRLCK);
	close(fd);
	assert_int_equal(unlink("/dev/shm/own/data") | rmdir("/dev/shm/own"),
			 0);
}

/* ---- waits ---- */

static struct petal_channel *waiting;

static void on_signal(int number)
{
	(void)number;
	petal_channel_interrupt(waiting); /* NOLINT: the header allows this */
}

static void *interrupt(void *unused)
{
	usleep(20000);
	petal_channel_interrupt(waiting);
	return unused;
}

static void interrupt__ends_the_wait_of_each_role(void **state)
{
	struct petal_channel_message message;
	pthread_t thread;

	(void)state;
	signal(SIGALRM, on_signal);
	for (int i = 0; i < 12; i++) {
		enum petal_channel_role role = (enum petal_channel_role)(i / 2);
		int err;

		waiting = as(role, i % 2 ? PETAL_CHANNEL_SPIN : 0);
		if (role == PETAL_CHANNEL_SEND)
			fill(waiting, 0);
		if (i % 2)
			assert_int_equal(pthread_create(&thread, NULL,
							interrupt, NULL),
					 0);
		else
			ualarm(20000, 0);
		if (role == PETAL_CHANNEL_SEND)
			err = petal_channel_send(waiting, "12345678", 8,
						 PATIENCE);
		else if (role == PETAL_CHANNEL_PUBLISH)
			err = petal_channel_peers(waiting, 1, PATIENCE);
		else if (role == PETAL_CHANNEL_CALL)
			err = petal_channel_call(waiting, "", 0, PATIENCE,
						 &message);
		else
			err = petal_channel_next(waiting, &message, PATIENCE);
		assert_outcome(err, -EINTR);
		if (i % 2)
			pthread_join(thread, NULL);
		petal_channel_close(waiting);
		if (role == PETAL_CHANNEL_SEND) {
			waiting = as(PETAL_CHANNEL_RECEIVE, 0);
			while (petal_channel_next(waiting, &message, 0) == 0)
				continue;
			petal_channel_close(waiting);
		}
	}
}

static void fd__reports_space_and_answers(void **state)
{
	struct petal_channel *writer = as(PETAL_CHANNEL_SEND, 0),
			     *reader = as(PETAL_CHANNEL_RECEIVE, 0);
	uint64_t count;

	(void)state;
	assert_true(is_readable(writer));
	count = fill(writer, 0);
	assert_false(is_readable(writer));
	while (count--)
		next_of(reader);
	assert_true(is_readable(writer));
	petal_channel_close(writer);
	petal_channel_close(reader);

	writer = as(PETAL_CHANNEL_CALL, 0);
	reader = as(PETAL_CHANNEL_SERVE, 0);
	assert_true(is_readable(writer));
	ask(writer, 1, PATIENCE);
	assert_empty(writer);
	next_of(reader);
	assert_false(is_readable(writer));
	assert_ok(petal_channel_answer(reader, "", 0));
	assert_true(is_readable(writer));
	petal_channel_close(writer);
	petal_channel_close(reader);
}

static void fd__a_sender_without_descriptors_still_wakes(void **state)
{
	struct petal_channel *sender = as(PETAL_CHANNEL_SEND, 0),
			     *receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	struct rlimit limit, none;

	(void)state;
	assert_true(is_readable(receiver));
	assert_empty(receiver);
	assert_false(is_readable(receiver));
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
	none = (struct rlimit){ .rlim_max = limit.rlim_max };
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &none), 0);
	number_send(sender, 1);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
	assert_true(is_readable(receiver));
	next_of(receiver);
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

static void removed__each_role_hears_of_it(void **state)
{
	struct petal_channel *channels[12];
	struct petal_channel_message message;
	char name[16], path[128];

	(void)state;
	for (int i = 0; i < 12; i++) {
		const struct petal_channel_options options = { .spin = i % 2 };

		snprintf(name, sizeof(name), "t%d", i);
		assert_ok(petal_channel_open(name,
					     (enum petal_channel_role)(i / 2),
					     &options, &channels[i]));
		snprintf(path, sizeof(path), "%s/%s", user_folder, name);
		assert_int_equal(unlink(path), 0);
		strcat(path, "+r0");
		unlink(path);
	}
	for (int i = 0; i < 12; i++) {
		int err;

		if (i / 2 == PETAL_CHANNEL_CALL) {
			err = petal_channel_call(channels[i], "", 0, PATIENCE,
						 &message);
		} else if (i / 2 == PETAL_CHANNEL_SEND ||
			   i / 2 == PETAL_CHANNEL_PUBLISH) {
			while ((err = petal_channel_send(channels[i], "", 0,
							 PATIENCE)) == 0)
				usleep(1000);
		} else {
			err = petal_channel_next(channels[i], &message,
						 PATIENCE);
		}
		assert_outcome(err, -EIDRM);
		assert_explains(channels[i], err, "removed its file");
		petal_channel_close(channels[i]);
	}
}

/* ---- snapshots ---- */

static int name_count(void *count, const char *name)
{
	assert_string_equal(name, "t");
	++*(int *)count;
	return 0;
}

static void look__tells_counts_times_and_the_holder(void **state)
{
	struct petal_channel *sender = as(PETAL_CHANNEL_SEND, 0), *receiver;
	struct petal_channel_snapshot *before, *after;
	const struct petal_channel_state *now;
	uint64_t count = fill(sender, 0);
	int names = 0;

	(void)state;
	assert_ok(petal_channel_list(NULL, name_count, &names));
	assert_int_equal(names, 1);
	assert_explains(sender, -ETIMEDOUT, "is full, and has no receiver");
	receiver = as(PETAL_CHANNEL_RECEIVE, 0);
	usleep(20000);
	next_of(receiver);
	assert_ok(petal_channel_look("t", NULL, &before));
	now = petal_channel_snapshot_state(before);
	assert_int_equal(now->sent, count);
	assert_int_equal(now->sent_bytes, 8 * count);
	assert_int_equal(now->received, 1);
	assert_int_equal(now->depth, count - 1);
	assert_true(now->oldest_ns >= PETAL_MS(20) &&
		    now->held_ns >= PETAL_MS(20));
	assert_ptr_equal(now->holder, petal_channel_snapshot_peer(before, 1));
	assert_int_equal(now->holder->pid, getpid());
	assert_int_equal(now->holder->behind, 1);
	assert_true(now->unfinished_ns >= PETAL_MS(20));
	assert_null(petal_channel_snapshot_peer(before, 2));
	assert_in_range(petal_channel_snapshot_quantile(before, NULL, 0.5),
			PETAL_MS(20), PATIENCE);
	assert_int_equal(petal_channel_snapshot_quantile(before, before, 0.5),
			 0);
	for (uint64_t i = 1; i < count; i++)
		next_of(receiver);
	assert_ok(petal_channel_look_own(receiver, &after));
	now = petal_channel_snapshot_state(after);
	assert_int_equal(now->depth + now->held_ns, 0);
	assert_int_equal(now->readers, 1);
	assert_in_range(now->samples, count / 2, count);
	petal_channel_snapshot_free(before);
	petal_channel_snapshot_free(after);
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

#define TEST(name) cmocka_unit_test_teardown(name, nothing_is_left)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(send__the_longest_message_passes_a_default_channel),
		TEST(send__waits_until_a_buffer_is_finished),
		TEST(send__a_full_file_system_loses_no_buffer),
		TEST(send__leaves_memory_for_other_writers),
		TEST(publish__all_subscribers_read_one_buffer),
		TEST(publish__gives_up_unread_buffers_but_no_kept_one),
		TEST(keep__copies_a_small_message_and_has_a_limit),
		TEST(publish__several_publishers_need_the_flag),
		TEST(publish__waits_if_either_side_asks_for_it),
		TEST(subscribe__counts_each_lost_message),
		TEST(publish__stops_waiting_for_a_dead_subscriber),
		TEST(pool__a_slow_member_holds_nobody_up),
		TEST(pool__an_unfinished_message_comes_again),
		TEST(ask__answers_come_in_any_order),
		TEST(ask__no_server_gets_a_request_that_is_over),
		TEST(serve__a_pool_shares_requests_and_takes_over),
		TEST(open__the_largest_wish_counts_in_each_order),
		TEST(send__senders_that_follow_each_other_keep_their_order),
		TEST(open__sweeps_a_chosen_folder_and_touches_no_other_file),
		TEST(interrupt__ends_the_wait_of_each_role),
		TEST(fd__reports_space_and_answers),
		TEST(fd__a_sender_without_descriptors_still_wakes),
		TEST(removed__each_role_hears_of_it),
		TEST(look__tells_counts_times_and_the_holder),
	};

	if (!shm_is_ours() || !shm_mount("size=2g,mode=1777")) {
		printf("skipped: the kernel gives this test no /dev/shm of its own\n");
		return 77;
	}
	return cmocka_run_group_tests_name("channel_patterns", tests, NULL,
					   NULL);
}
