/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Two routers on the loopback. The near one is embedded in the test, and a thread steps the other.
 * tests/prove/router kills routers, and tests/system/router.py tests the commands.
 */
#include "tests/check.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "actors/sched/gate_layout.h"
#include "fabric/router/private.h"
#include "rings/channel/layout.h"
#include "tests/parallel.h"

#define WAIT_NS PETAL_S(100)

struct fixture {
	char *folder;
	char far_folder[300];
	struct petal_router *near, *far;
	pthread_t thread;
	char said[16384]; /* by the near router */
};

static const uint8_t key[PETAL_ROUTER_KEY_BYTES] = { 1, 2, 3 };

static void *far_run(void *router)
{
	while (petal_router_step(router, PETAL_CLOCK_NEVER) == 0)
		continue;
	return NULL;
}

static void say(void *context, const char *sentence)
{
	struct fixture *f = context;
	size_t used = strlen(f->said);

	snprintf(f->said + used, sizeof(f->said) - used, "%s\n", sentence);
}

static int set_up(void **state, uint32_t flags)
{
	struct petal_router_options options = { .size = sizeof(options),
						.flags = flags,
						.node = "far",
						.listen = "127.0.0.1:0",
						.exports = "*",
						.key = key,
						.patience_ms = 1 };
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	f->folder = petal_test_tmpdir();
	snprintf(f->far_folder, sizeof(f->far_folder), "%s/far", f->folder);
	options.folder = f->far_folder;
	assert_ok(petal_router_open(&options, &f->far));
	options.node = "near";
	options.folder = f->folder;
	options.say = say;
	options.context = f;
	assert_ok(petal_router_open(&options, &f->near));
	assert_ok(petal_router_add_peer(f->near, "far",
					petal_router_address(f->far, 0)));
	assert_ok(pthread_create(&f->thread, NULL, far_run, f->far));
	*state = f;
	return 0;
}

static int with_tls(void **state)
{
	return set_up(state, 0);
}

static int in_clear(void **state)
{
	return set_up(state, PETAL_ROUTER_IN_CLEAR);
}

static int batching(void **state)
{
	return set_up(state, PETAL_ROUTER_BATCH | PETAL_ROUTER_SPIN);
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	petal_router_interrupt(f->far);
	pthread_join(f->thread, NULL);
	petal_router_close(f->near);
	petal_router_close(f->far);
	petal_test_tmpdir_remove(f->folder);
	free(f);
	return 0;
}

static struct petal_channel *near_open(struct fixture *f, const char *name,
				       enum petal_channel_role role,
				       uint32_t flags)
{
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .flags = flags };
	struct petal_channel *channel = NULL;

	assert_ok(petal_router_open_channel(f->near, name, role, &setup,
					    &channel));
	return channel;
}

static struct petal_channel *far_open(struct fixture *f, const char *name,
				      enum petal_channel_role role,
				      uint32_t flags)
{
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .flags = flags,
						   .folder = f->far_folder };
	struct petal_channel *channel = NULL;

	assert_ok(petal_channel_open_with(name, role, &setup, &channel));
	return channel;
}

/* Steps the near router until a condition holds. A test that hangs here ends by its time limit. */
#define UNTIL(f, condition)  \
	while (!(condition)) \
	assert_ok(petal_router_step((f)->near, PETAL_MS(1)))

static void assert_text(const struct petal_channel_message *message,
			const char *text)
{
	assert_int_equal(message->length, strlen(text));
	assert_memory_equal(message->bytes, text, message->length);
}

static void flush__keeps_its_wake_up_through_a_look_for_events(void **state)
{
	struct fixture *f = *state;
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .folder = f->folder };
	struct petal_channel_event event = { .size = sizeof(event) };
	struct pollfd ready = { .events = POLLIN };
	struct petal_channel *sender;
	pthread_t thread;

	assert_ok(pthread_create(&thread, NULL, far_run, f->near));
	assert_ok(petal_channel_open_with("q@far", PETAL_CHANNEL_SEND, &setup,
					  &sender));
	petal_router_interrupt(f->near);
	pthread_join(thread, NULL);
	ready.fd = petal_channel_fd(sender);
	assert_ok(petal_channel_send(sender, "", 0, 0));
	assert_outcome(petal_channel_flush(sender, 0), -ETIMEDOUT);
	UNTIL(f, poll(&ready, 1, 0) == 1);
	assert_outcome(petal_channel_next_event(sender, &event, 0), -ETIMEDOUT);
	assert_int_equal(poll(&ready, 1, 0), 1);
	petal_channel_close(sender);
}

static void *far_caller_run(void *fixture)
{
	struct petal_channel *viewer = far_open(fixture, "feed@near",
						PETAL_CHANNEL_SUBSCRIBE,
						PETAL_CHANNEL_LOSSLESS);
	struct petal_channel *caller =
		far_open(fixture, "large@near", PETAL_CHANNEL_CALL, 0);
	struct petal_channel_message message;
	int err = petal_channel_call(caller, "", 0, WAIT_NS, &message);

	petal_channel_close(caller);
	return err ? NULL : viewer;
}

static void step__polls_a_publisher_that_wakes_nobody(void **state)
{
	struct fixture *f = *state;
	struct petal_channel *feed = far_open(f, "quiet", PETAL_CHANNEL_PUBLISH,
					      PETAL_CHANNEL_NO_WAKE);
	struct petal_channel *viewer =
		near_open(f, "quiet@far", PETAL_CHANNEL_SUBSCRIBE, 0);
	uint64_t end_ns = petal_clock_now_ns() + WAIT_NS / 4;
	struct petal_channel_message message;

	UNTIL(f, petal_channel_peers(feed, 0, 0) == 1);
	/* Without the polls, each message would wait for the router's tick. */
	for (uint64_t i = 0; i < WAIT_NS / ROUTER_TICK_NS; i++) {
		usleep(200);
		assert_ok(petal_channel_send(feed, "news", 4, 0));
		assert_ok(petal_channel_next(viewer, &message, WAIT_NS));
		assert_false(petal_clock_has_come(end_ns));
	}
	petal_channel_close(viewer);
	petal_channel_close(feed);
}

static void flush__delivers_what_far_programs_read_from_this_host(void **state)
{
	static uint8_t large[5 << 20];
	struct fixture *f = *state;
	struct petal_channel *server =
		near_open(f, "large", PETAL_CHANNEL_SERVE, 0);
	struct petal_channel *feed =
		near_open(f, "feed", PETAL_CHANNEL_PUBLISH, 0);
	struct petal_channel_message message;
	pthread_t thread;
	void *viewer;

	petal_router_interrupt(f->far);
	pthread_join(f->thread, NULL);
	assert_ok(petal_router_add_peer(f->far, "near",
					petal_router_address(f->near, 0)));
	assert_ok(pthread_create(&f->thread, NULL, far_run, f->far));
	assert_ok(pthread_create(&thread, NULL, far_caller_run, f));
	assert_int_equal(petal_channel_peers(feed, 1, WAIT_NS), 1);
	assert_ok(petal_channel_next(server, &message, WAIT_NS));
	assert_ok(petal_channel_answer(server, large, sizeof(large)));
	assert_ok(petal_channel_flush(server, WAIT_NS));
	pthread_join(thread, &viewer);
	assert_non_null(viewer);
	for (int i = 0; i < 50; i++)
		assert_ok(petal_channel_send(feed, large, i == 1 ? 70000 : 8,
					     WAIT_NS));
	assert_ok(petal_channel_flush(feed, WAIT_NS));
	for (int i = 0; i < 50; i++)
		assert_ok(petal_channel_next(viewer, &message, 0));
	petal_channel_close(viewer);
	petal_channel_close(feed);
	petal_channel_close(server);
}

static void *echo_run(void *server)
{
	struct petal_channel_message request;

	while (petal_channel_next(server, &request, WAIT_NS) == 0) {
		/* The set is usually asleep by the time of the answer. */
		usleep(2000);
		petal_channel_answer(server, request.bytes, request.length);
	}
	return NULL;
}

static void assert_ready(struct petal_channel_set *set,
			 struct petal_channel *channel, const char *text)
{
	struct petal_channel_message message;
	void *ready;
	int err;

	do {
		assert_int_equal(petal_channel_set_wait(set, WAIT_NS, &ready),
				 PETAL_CHANNEL_READABLE);
		err = petal_channel_next(ready, &message, 0);
	} while (err == -ETIMEDOUT);
	assert_ok(err);
	assert_ptr_equal(ready, channel);
	assert_text(&message, text);
}

static void set__runs_the_embedded_router_while_it_waits(void **state)
{
	struct fixture *f = *state;
	struct petal_channel *server =
		far_open(f, "echo", PETAL_CHANNEL_SERVE, 0);
	struct petal_channel *feed =
		far_open(f, "feed", PETAL_CHANNEL_PUBLISH, 0);
	struct petal_channel *caller =
		near_open(f, "echo@far", PETAL_CHANNEL_CALL, 0);
	struct petal_channel *viewer =
		near_open(f, "feed@far", PETAL_CHANNEL_SUBSCRIBE, 0);
	pthread_t thread;

	UNTIL(f, petal_channel_peers(feed, 1, 0) == 1);
	assert_ok(pthread_create(&thread, NULL, echo_run, server));
	for (uint32_t flags = 0; flags <= PETAL_CHANNEL_SPIN; flags++) {
		struct petal_channel_set *set;
		void *ready;
		uint32_t id;

		assert_ok(petal_channel_set_open(flags, &set));
		assert_ok(petal_channel_set_add(
			set, caller, PETAL_CHANNEL_READABLE, caller));
		assert_ok(petal_channel_set_add(
			set, viewer, PETAL_CHANNEL_READABLE, viewer));
		assert_outcome(petal_channel_set_add(
				       set, feed, PETAL_CHANNEL_WRITABLE, feed),
			       -EXDEV);
		for (int i = 0; i < 20; i++) {
			assert_ok(petal_channel_ask(caller, "ping", 4, 0,
						    WAIT_NS, &id));
			assert_ready(set, caller, "ping");
			assert_ok(petal_channel_send(feed, "news", 4, 0));
			assert_ready(set, viewer, "news");
		}
		assert_outcome(petal_channel_set_wait(set, PETAL_MS(5), &ready),
			       -ETIMEDOUT);
		petal_channel_interrupt(viewer);
		assert_outcome(petal_channel_set_wait(set, WAIT_NS, &ready),
			       -EINTR);
		petal_channel_set_close(set);
	}
	petal_channel_interrupt(server);
	pthread_join(thread, NULL);
	petal_channel_close(viewer);
	petal_channel_close(caller);
	petal_channel_close(feed);
	petal_channel_close(server);
}

static void
send__a_full_channel_stops_its_sender_and_no_other_channel(void **state)
{
	struct fixture *f = *state;
	struct petal_channel *slow =
		near_open(f, "slow@far", PETAL_CHANNEL_SEND, 0);
	struct petal_channel *quick =
		near_open(f, "quick@far", PETAL_CHANNEL_SEND, 0);
	struct petal_channel *receiver =
		far_open(f, "slow", PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel_message message;
	uint32_t words[1024] = { 0 };

	/* Each of the two rings holds 63 of these messages, and a frame has at most 15. */
	for (; words[0] < 100; words[0]++)
		assert_ok(petal_channel_send(slow, words, sizeof(words),
					     WAIT_NS));
	while (petal_channel_send(slow, words, sizeof(words), PETAL_MS(5)) == 0)
		assert_true(++words[0] <= 2 * 63);
	assert_ok(petal_channel_send(quick, "", 0, WAIT_NS));
	assert_ok(petal_channel_flush(quick, WAIT_NS));
	assert_outcome(petal_channel_flush(slow, 0), -ETIMEDOUT);
	for (uint32_t i = 0; i < words[0]; i++) {
		UNTIL(f, petal_channel_next(receiver, &message, 0) == 0);
		assert_int_equal(*(const uint32_t *)message.bytes, i);
	}
	assert_ok(petal_channel_flush(slow, WAIT_NS));
	petal_channel_close(receiver);
	petal_channel_close(quick);
	petal_channel_close(slow);
}

static void
send__channels_with_large_messages_get_connections_of_their_own(void **state)
{
	static uint8_t large[1 << 20];
	struct fixture *f = *state;
	struct petal_channel *senders[] = {
		near_open(f, "a@far", PETAL_CHANNEL_SEND, 0),
		near_open(f, "b@far", PETAL_CHANNEL_SEND, 0)
	};
	uint64_t sent;

	for (int i = 0; i < 2; i++) {
		assert_ok(petal_channel_send(senders[i], large, sizeof(large),
					     WAIT_NS));
		assert_ok(petal_channel_flush(senders[i], WAIT_NS));
		UNTIL(f, f->near->peers->lanes[1 + i] &&
				 f->near->peers->lanes[1 + i]->mirror_count);
	}
	sent = f->near->peers->lanes[0]->sent;
	for (int i = 0; i < 2; i++) {
		assert_ok(petal_channel_send(senders[i], large, sizeof(large),
					     WAIT_NS));
		assert_ok(petal_channel_flush(senders[i], WAIT_NS));
		assert_true(f->near->peers->lanes[1 + i]->sent > sizeof(large));
	}
	assert_true(f->near->peers->lanes[0]->sent - sent < sizeof(large) / 10);
	petal_channel_close(senders[0]);
	petal_channel_close(senders[1]);
}

static void events__show_a_killed_far_sender_that_returns_at_once(void **state)
{
	struct fixture *f = *state;
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .folder = f->folder };
	struct petal_channel_event event = { .size = sizeof(event) };
	struct petal_channel *receiver =
				     far_open(f, "q", PETAL_CHANNEL_RECEIVE, 0),
			     *sender = NULL;
	struct petal_channel_message message;

	for (int i = 0; i < 2; i++) {
		/* These calls do not wait for the router, which so never sees an empty seat. */
		petal_far_abandon(sender);
		assert_ok(petal_far_sit("q@far", PETAL_CHANNEL_SEND, &setup, 0,
					0, &sender));
		assert_ok(petal_channel_send(sender, "", 0, 0));
		f->near->scan_ns = 0;
		UNTIL(f, petal_channel_next(receiver, &message, 0) == 0);
		for (int j = i; j >= 0; j--) {
			assert_ok(
				petal_channel_next_event(receiver, &event, 0));
			assert_int_equal(event.change,
					 j ? PETAL_CHANNEL_LEFT
					   : PETAL_CHANNEL_JOINED);
		}
	}
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

static void *far_viewer_open(void *fixture)
{
	return far_open(fixture, "feed@near", PETAL_CHANNEL_SUBSCRIBE,
			PETAL_CHANNEL_LOSSLESS);
}

static void send__a_first_large_message_needs_no_further_call(void **state)
{
	static uint8_t large[ROUTER_SMALL_BYTES + 1];
	struct fixture *f = *state;
	struct petal_channel *writers[] = {
		near_open(f, "a@far", PETAL_CHANNEL_SEND, 0),
		near_open(f, "feed", PETAL_CHANNEL_PUBLISH, 0)
	};
	void *readers[] = { far_open(f, "a", PETAL_CHANNEL_RECEIVE, 0), NULL };
	struct petal_channel_message message;
	pthread_t thread;

	petal_router_interrupt(f->far);
	pthread_join(f->thread, NULL);
	assert_ok(petal_router_add_peer(f->far, "near",
					petal_router_address(f->near, 0)));
	assert_ok(pthread_create(&f->thread, NULL, far_run, f->far));
	assert_ok(pthread_create(&thread, NULL, far_viewer_open, f));
	UNTIL(f, pthread_tryjoin_np(thread, &readers[1]) == 0);
	for (int i = 0; i < 2; i++)
		assert_int_equal(petal_channel_peers(writers[i], 1, WAIT_NS),
				 1);
	for (int i = 0; i < 8; i++) {
		uint32_t length = i % 4 < 2 ? sizeof(large) : 4;

		assert_ok(petal_channel_send(writers[i % 2], large, length, 0));
		assert_ok(petal_channel_next(readers[i % 2], &message,
					     WAIT_NS / 5));
		assert_int_equal(message.length, length);
	}
	for (int i = 0; i < 2; i++) {
		petal_channel_close(writers[i]);
		petal_channel_close(readers[i]);
	}
}

static void
ask__a_pool_answers_in_any_order_and_gets_no_cancelled_request(void **state)
{
	struct fixture *f = *state;
	struct petal_channel *caller = near_open(f, "quotes@far",
						 PETAL_CHANNEL_CALL, 0),
			     *servers[2];
	struct petal_channel_message requests[2], answer;
	uint32_t ids[3];

	assert_outcome(petal_channel_call(caller, "late", 4, PETAL_MS(5),
					  &answer),
		       -ETIMEDOUT);
	assert_ok(petal_channel_ask(caller, "gone", 4, 0, PETAL_CHANNEL_FOREVER,
				    &ids[2]));
	assert_ok(petal_router_step(f->near, 0));
	assert_ok(petal_channel_cancel(caller, ids[2]));
	/* This answer shows that the far router has heard all that was sent before. */
	assert_ok(petal_router_step(f->near, 0));
	petal_channel_close(near_open(f, "other@far", PETAL_CHANNEL_CALL, 0));
	for (int i = 0; i < 2; i++) {
		servers[i] = far_open(f, "quotes", PETAL_CHANNEL_SERVE,
				      PETAL_CHANNEL_SHARED);
		assert_ok(petal_channel_ask(caller, i ? "two" : "one", 3, 0,
					    WAIT_NS, &ids[i]));
		UNTIL(f, petal_channel_next(servers[i], &requests[i], 0) == 0);
		assert_text(&requests[i], i ? "two" : "one");
	}
	assert_int_equal(petal_channel_peers(caller, 2, WAIT_NS), 2);
	for (int i = 1; i >= 0; i--) {
		assert_ok(petal_channel_answer(servers[i], "42", 2));
		assert_ok(petal_channel_next(caller, &answer, WAIT_NS));
		assert_int_equal(answer.id, ids[i]);
		assert_text(&answer, "42");
		petal_channel_close(servers[i]);
	}
	petal_channel_close(caller);
}

static void answer__of_an_embedded_server_leaves_without_a_wait(void **state)
{
	struct fixture *f = *state;
	struct petal_channel *server = near_open(f, "quotes",
						 PETAL_CHANNEL_SERVE, 0),
			     *caller;
	struct petal_channel_message message;
	uint32_t id;

	/* The near router calls itself. */
	assert_ok(petal_router_add_peer(f->near, "near",
					petal_router_address(f->near, 0)));
	caller = near_open(f, "quotes@near", PETAL_CHANNEL_CALL, 0);
	for (int i = 0; i < 20; i++)
		assert_ok(petal_channel_ask(caller, "?", 1, 0, WAIT_NS, &id));
	for (int i = 0; i < 20; i++) {
		assert_ok(petal_channel_next(server, &message, WAIT_NS));
		assert_ok(petal_channel_answer(server, "42", 2));
	}
	for (const struct router_mirror *mirror = f->near->mirrors; mirror;
	     mirror = mirror->next) {
		if (!mirror->is_near)
			assert_int_equal(mirror->step.sent,
					 20 * (PETAL_MIRROR_HEAD_BYTES + 2));
	}
	for (int i = 0; i < 20; i++)
		assert_ok(petal_channel_next(caller, &message, WAIT_NS));
	petal_channel_close(caller);
	petal_channel_close(server);
}

static void send__wakes_only_its_own_parked_mirror(void **state)
{
	struct fixture *f = *state;
	struct petal_channel *senders[20];
	char name[32];

	for (int i = 0; i < 20; i++) {
		snprintf(name, sizeof(name), "idle%d@far", i);
		senders[i] = near_open(f, name, PETAL_CHANNEL_SEND, 0);
	}
	for (int i = 0; i < 20; i++) {
		struct router_mirror *mirror = f->near->mirrors;
		uint64_t sent;

		while (mirror->key != (petal_far_id(senders[i]) | 1))
			mirror = mirror->next;
		UNTIL(f, mirror->end && mirror->step.sent &&
				 f->near->ready_count == 1);
		sent = mirror->step.sent;
		assert_ok(petal_channel_send(senders[i], "x", 1, 0));
		assert_true(mirror->step.sent > sent);
	}
	for (int i = 0; i < 20; i++)
		petal_channel_close(senders[i]);
}

static void batch__sends_the_first_at_once_and_the_rest_together(void **state)
{
	struct fixture *f = *state;
	struct petal_channel *receiver =
		far_open(f, "a", PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel *sender =
		near_open(f, "a@far", PETAL_CHANNEL_SEND, 0);
	struct petal_channel_message message;

	assert_int_equal(petal_channel_peers(sender, 1, WAIT_NS), 1);
	assert_ok(petal_channel_send(sender, "", 0, 0));
	assert_ok(petal_channel_next(receiver, &message, WAIT_NS));
	for (int i = 0; i < 1000; i++)
		assert_ok(petal_channel_send(sender, &i, sizeof(i), 0));
	assert_ok(petal_channel_flush(sender, WAIT_NS));
	assert_in_range(f->near->mirrors->step.sent, 8000,
			1000 * PETAL_MIRROR_HEAD_BYTES);
	for (int i = 0; i < 1000; i++) {
		assert_ok(petal_channel_next(receiver, &message, 0));
		assert_int_equal(*(const int *)message.bytes, i);
	}
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

static bool has_nagle(const struct router_link *link)
{
	socklen_t bytes = sizeof(int);
	int no_delay = 0;

	assert_ok(getsockopt(link->stream->fd, IPPROTO_TCP, TCP_NODELAY,
			     &no_delay, &bytes));
	return !no_delay;
}

/* A link coalesces only if it knows its round trip. qemu-user returns 4 bytes of TCP_INFO. */
static bool has_tcp_info(const struct router_link *link)
{
	struct tcp_info info;
	socklen_t bytes = sizeof(info);

	assert_ok(getsockopt(link->stream->fd, IPPROTO_TCP, TCP_INFO, &info,
			     &bytes));
	if (bytes < sizeof(info))
		print_message("skipped: TCP_INFO has no round trip here\n");
	return bytes == sizeof(info);
}

/* Sends as if no time had passed since the last send. */
static void dense_send(struct fixture *f, struct petal_channel *sender,
		       int number)
{
	f->near->dense_ns = PETAL_CLOCK_NEVER;
	assert_ok(petal_channel_send(sender, &number, sizeof(number), 0));
}

static void burst__arrives_without_a_later_call(void **state)
{
	struct fixture *f = *state;
	struct petal_channel *receiver =
		far_open(f, "a", PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel *senders[2];
	struct petal_channel_message message;
	int counts[2] = { 0 };

	for (int i = 0; i < 2; i++) {
		senders[i] = near_open(f, "a@far", PETAL_CHANNEL_SEND, 0);
		assert_int_equal(petal_channel_peers(senders[i], 1, WAIT_NS),
				 1);
	}
	/* No credit comes during the burst. */
	petal_router_interrupt(f->far);
	pthread_join(f->thread, NULL);
	for (int i = 0; i < 400; i++)
		dense_send(f, senders[i % 2], i);
	assert_ok(pthread_create(&f->thread, NULL, far_run, f->far));
	assert_true(f->near->mirrors->step.sent >=
		    400 * PETAL_MIRROR_HEAD_BYTES);
	for (int i = 0; i < 400; i++) {
		int number;

		assert_ok(petal_channel_next(receiver, &message, WAIT_NS));
		number = *(const int *)message.bytes;
		assert_int_equal(number / 2, counts[number % 2]++);
	}
	petal_channel_close(senders[0]);
	petal_channel_close(senders[1]);
	petal_channel_close(receiver);
}

static void burst__ends_by_a_pause_a_wait_or_another_channel(void **state)
{
	struct fixture *f = *state;
	struct petal_channel *sender = near_open(f, "a@far", PETAL_CHANNEL_SEND,
						 0),
			     *other = near_open(f, "b@far", PETAL_CHANNEL_SEND,
						0);
	struct petal_channel *receivers[] = {
		far_open(f, "a", PETAL_CHANNEL_RECEIVE, 0),
		far_open(f, "b", PETAL_CHANNEL_RECEIVE, 0),
	};
	const struct router_link *link;
	bool can_coalesce;

	/* Until the other router has answered, the sends would only fill the channel. */
	assert_int_equal(petal_channel_peers(sender, 1, WAIT_NS), 1);
	assert_int_equal(petal_channel_peers(other, 1, WAIT_NS), 1);
	link = f->near->peers->lanes[0];
	can_coalesce = has_tcp_info(link);
	for (int end = 0; can_coalesce && end < 3; end++) {
		dense_send(f, sender, 0);
		assert_false(has_nagle(link));
		while (!has_nagle(link))
			dense_send(f, sender, 0);
		if (end == 0) {
			f->near->dense_ns = 1;
			assert_ok(petal_channel_send(sender, "", 0, 0));
		} else if (end == 1) {
			assert_ok(petal_router_step(f->near, 0));
		} else {
			dense_send(f, other, 0);
		}
		assert_false(has_nagle(link));
	}
	petal_channel_close(other);
	petal_channel_close(sender);
	petal_channel_close(receivers[0]);
	petal_channel_close(receivers[1]);
	if (!can_coalesce)
		skip();
}

static void spin__serves_a_link_outside_epoll_and_puts_it_back(void **state)
{
	struct fixture *f = *state;
	struct petal_channel *publisher = far_open(f, "prices",
						   PETAL_CHANNEL_PUBLISH, 0),
			     *subscriber = near_open(f, "prices@far",
						     PETAL_CHANNEL_SUBSCRIBE,
						     0),
			     *sender;
	struct router_link *link = f->near->peers->lanes[0];
	struct petal_channel_message message;
	struct epoll_event event = { .events = EPOLLIN, .data.ptr = link };

	assert_ok(petal_channel_send(publisher, "1", 1, 0));
	assert_ok(petal_channel_next(subscriber, &message, WAIT_NS));
	link_set_direct(f->near, link);
	assert_ok(petal_channel_send(publisher, "2", 1, 0));
	/* Each step is a whole one. */
	do
		f->near->epoll_ns = 0;
	while (petal_channel_next(subscriber, &message, 0) != 0);
	assert_text(&message, "2");
	/* Another link brings a message. */
	assert_ok(petal_router_add_peer(f->near, "near",
					petal_router_address(f->near, 0)));
	sender = near_open(f, "a@near", PETAL_CHANNEL_SEND, 0);
	assert_ok(petal_channel_send(sender, "", 0, 0));
	assert_ok(petal_channel_flush(sender, WAIT_NS));
	assert_ok(epoll_ctl(f->near->epoll_fd, EPOLL_CTL_MOD, link->stream->fd,
			    &event));
	link_set_direct(f->near, link);
	assert_ok(epoll_ctl(petal_router_fd(f->near), EPOLL_CTL_MOD,
			    link->stream->fd, &event));
	petal_channel_close(sender);
	petal_channel_close(subscriber);
	petal_channel_close(publisher);
}

static void subscribe__replays_by_the_routers_descriptor(void **state)
{
	struct fixture *f = *state;
	struct petal_channel *publisher = far_open(f, "prices",
						   PETAL_CHANNEL_PUBLISH, 0),
			     *subscriber;
	struct pollfd wish = { .fd = petal_router_fd(f->near),
			       .events = POLLIN };
	struct petal_channel_message message;

	assert_ok(petal_channel_send(publisher, "old", 3, 0));
	subscriber = near_open(f, "prices@far", PETAL_CHANNEL_SUBSCRIBE,
			       PETAL_CHANNEL_REPLAY);
	for (int i = 0; i < 2; i++) {
		while (petal_channel_next(subscriber, &message, 0) != 0) {
			assert_int_equal(poll(&wish, 1, -1), 1);
			assert_ok(petal_router_step(f->near, 0));
		}
		assert_text(&message, i ? "new" : "old");
		assert_true(message.lost == 0 && message.peer == 0);
		assert_ok(petal_channel_send(publisher, "new", 3, 0));
	}
	petal_channel_close(subscriber);
	petal_channel_close(publisher);
}

static void
publish__waits_for_a_lost_subscriber_only_for_the_patience(void **state)
{
	static uint8_t bytes[16384];
	struct fixture *f = *state;
	struct petal_channel *publisher =
		far_open(f, "prices", PETAL_CHANNEL_PUBLISH, 0);
	struct petal_channel *subscriber = near_open(f, "prices@far",
						     PETAL_CHANNEL_SUBSCRIBE,
						     PETAL_CHANNEL_LOSSLESS);

	UNTIL(f, petal_channel_peers(publisher, 0, 0) == 1);
	petal_router_close(f->near);
	f->near = NULL;
	for (int i = 0; i < 100; i++)
		assert_ok(petal_channel_send(publisher, bytes, sizeof(bytes),
					     WAIT_NS));
	petal_channel_close(subscriber);
	petal_channel_close(publisher);
}

static void link__a_wrong_frame_gets_a_sentence_and_loses_nothing(void **state)
{
	static const struct {
		struct petal_frame frame;
		const char *words;
	} wrongs[] = {
		{ { .type = 77 }, "received a frame of an unknown type" },
		{ { .type = PETAL_FRAME_NOTE, .length = 400 },
		  "received a frame that is too long" },
		{ { .type = PETAL_FRAME_CREDIT, .number = 5 },
		  "credit for data" },
		{ { .type = PETAL_FRAME_PIECE, .way = 999 },
		  "has not announced" },
		{ { .type = PETAL_FRAME_PIECE,
		    .total = 9,
		    .offset = 5,
		    .length = 4 },
		  "does not follow" },
		{ { .type = PETAL_FRAME_NOTE,
		    .way = ROUTER_NOTE_TERMS,
		    .total = 64,
		    .length = 65 },
		  "damaged options" },
		{ { .type = PETAL_FRAME_WAY }, "damaged announcement" },
		{ { .type = PETAL_FRAME_OPEN, .number = 1, .length = 4 },
		  "damaged request to open" },
	};
	static const uint8_t payload[400] = "../x";
	struct fixture *f = *state;
	struct petal_channel *sender =
		near_open(f, "orders@far", PETAL_CHANNEL_SEND, 0);
	struct petal_channel *receiver =
		far_open(f, "orders", PETAL_CHANNEL_RECEIVE, 0);
	struct petal_channel_message message;

	for (size_t i = 0; i < sizeof(wrongs) / sizeof(wrongs[0]); i++) {
		struct petal_frame frame = wrongs[i].frame;

		assert_ok(petal_channel_send(sender, &i, sizeof(i), WAIT_NS));
		assert_ok(petal_channel_flush(sender, WAIT_NS));
		assert_ok(petal_channel_next(receiver, &message, WAIT_NS));
		assert_int_equal(*(const size_t *)message.bytes, i);
		UNTIL(f, f->near->mirrors->end);
		frame.mirror = f->near->mirrors->step.id +
			       (frame.type == PETAL_FRAME_OPEN);
		frame.payload = payload;
		link_put(f->near->mirrors->link, &frame, true);
		UNTIL(f, strstr(f->said, wrongs[i].words));
	}
	petal_channel_close(receiver);
	petal_channel_close(sender);
}

/* The near router calls itself, and the receiver reads nothing at first. */
static void
memory__past_the_limit_refuses_only_the_largest_channel(void **state)
{
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .bytes = 8 << 20 };
	struct fixture *f = *state;
	struct petal_channel *other = near_open(f, "other@far",
						PETAL_CHANNEL_SEND, 0),
			     *receiver = near_open(f, "heap",
						   PETAL_CHANNEL_RECEIVE, 0),
			     *sender;
	struct petal_channel_message message;
	uint32_t words[7680] = { 0 };

	f->near->memory_max = 6 << 20;
	assert_ok(petal_router_add_peer(f->near, "near",
					petal_router_address(f->near, 0)));
	assert_ok(petal_router_open_channel(
		f->near, "heap@near", PETAL_CHANNEL_SEND, &setup, &sender));
	/* Each message may get a frame of its own, and only so many frames are under way. */
	for (; words[0] < PETAL_MIRROR_MARKS - 16; words[0]++)
		assert_ok(petal_channel_send(sender, words, sizeof(words),
					     WAIT_NS));
	UNTIL(f, strstr(f->said, "holds more than 6 MiB"));
	assert_non_null(strstr(f->said, "most of it for the node 'near'"));
	assert_ok(petal_channel_send(other, "", 0, WAIT_NS));
	assert_ok(petal_channel_flush(other, WAIT_NS));
	assert_null(strstr(f->said, "no link"));
	f->near->memory_max = ROUTER_MEMORY_MAX;
	for (uint32_t i = 0; i < words[0]; i++) {
		assert_ok(petal_channel_next(receiver, &message, WAIT_NS));
		assert_int_equal(*(const uint32_t *)message.bytes, i);
	}
	petal_channel_close(sender);
	petal_channel_close(receiver);
	petal_channel_close(other);
}

/* The near router calls itself, and asks for signs of life without reading the answers. */
static void memory__past_the_limit_ends_only_the_largest_link(void **state)
{
	const struct petal_frame ping = { .type = PETAL_FRAME_PING,
					  .offset = 1 };
	struct fixture *f = *state;
	struct petal_channel *other =
		near_open(f, "other@far", PETAL_CHANNEL_SEND, 0);
	struct router_link *link;

	f->near->memory_max = 6 << 20;
	assert_ok(petal_router_add_peer(f->near, "near",
					petal_router_address(f->near, 0)));
	link = f->near->peers->lanes[0];
	UNTIL(f, link->state == LINK_UP);
	router_unwatch(f->near, link->stream->fd);
	while (!strstr(f->said, "holds more than 6 MiB")) {
		for (int i = 0; i < 1000 && !link_is_full(link); i++)
			link_put(link, &ping, true);
		link->is_stuck = false;
		assert_ok(petal_router_step(f->near, 0));
	}
	assert_ok(petal_channel_send(other, "", 0, WAIT_NS));
	assert_ok(petal_channel_flush(other, WAIT_NS));
	assert_null(strstr(f->said, "no link to the node 'far'"));
	petal_channel_close(other);
}

/* The near router calls itself, and sends a PING without its clock. */
static void link__refuses_a_router_of_an_old_release(void **state)
{
	struct fixture *f = *state;
	struct router_link *link;

	assert_ok(petal_router_add_peer(f->near, "near",
					petal_router_address(f->near, 0)));
	link = f->near->peers->lanes[0];
	UNTIL(f, link->state == LINK_UP);
	link_put(link, &(struct petal_frame){ .type = PETAL_FRAME_PING }, true);
	UNTIL(f, strstr(f->said, "older than 0.5.0: upgrade that router") &&
			 strstr(f->said, "before 0.5.0: upgrade this router"));
}

/* Such a program knocks without a name, and its scheduler greets without GATE_AFAR. */
static void open__refuses_programs_of_an_old_release(void **state)
{
	struct fixture *f = *state;
	const struct gate_far_hello packet = {
		.hello = { .magic = GATE_MAGIC, .layout = GATE_LAYOUT }
	};
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	const struct petal_router_options options = { .size = sizeof(options),
						      .folder = f->folder,
						      .homes = f->folder,
						      .key = key,
						      .say = say,
						      .context = f };
	int fd;

	assert_int_equal(write(f->near->door_fd, "", 1), 1);
	UNTIL(f, strstr(f->said, "a program of a release before 0.5.0"));
	petal_router_close(f->near);
	f->said[0] = '\0';
	assert_ok(petal_router_open(&options, &f->near));
	snprintf(address.sun_path, sizeof(address.sun_path), "%s/" GATE_ROUTER,
		 f->folder);
	fd = gate_dial(&address);
	assert_int_equal(send(fd, &packet, sizeof(packet), 0), sizeof(packet));
	UNTIL(f, strstr(f->said, "a program of a release before 0.5.0"));
	close(fd);
}

static void listen__silent_callers_are_limited_and_harm_no_link(void **state)
{
	struct fixture *f = *state;
	struct petal_channel *sender =
		near_open(f, "orders@far", PETAL_CHANNEL_SEND, 0);
	const struct sockaddr_in address = {
		.sin_family = AF_INET,
		.sin_port = htons((uint16_t)strtoul(
			strchr(petal_router_address(f->near, 0), ':') + 1, NULL,
			10)),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};
	int fds[70];
	char byte;

	for (int i = 0; i < 70; i++) {
		fds[i] = socket(AF_INET, SOCK_STREAM, 0);
		assert_ok(connect(fds[i], (const struct sockaddr *)&address,
				  sizeof(address)));
	}
	UNTIL(f, recv(fds[0], &byte, 1, MSG_DONTWAIT) == 0);
	assert_non_null(strstr(f->said, "refused the caller 127.0.0.1"));
	assert_ok(petal_channel_send(sender, "", 0, WAIT_NS));
	assert_ok(petal_channel_flush(sender, WAIT_NS));
	for (int i = 0; i < 70; i++)
		close(fds[i]);
	petal_channel_close(sender);
}

static void
peek__a_buffer_that_was_left_for_later_does_not_stay_pinned(void **state)
{
	struct fixture *f = *state;
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .folder = f->far_folder,
						   .bytes = 4096 };
	struct petal_channel *publisher, *subscriber;
	struct petal_far_record record;
	uint64_t first;
	void *bytes;

	assert_ok(petal_far_sit("frames", PETAL_CHANNEL_SUBSCRIBE, &setup, 1, 0,
				&subscriber));
	publisher = far_open(f, "frames", PETAL_CHANNEL_PUBLISH, 0);
	assert_ok(petal_far_way_start(subscriber, 0, &first));
	/* A publisher has 1024 buffers, and the small messages overwrite its ring. */
	for (int i = 0; i < 1100; i++) {
		assert_ok(petal_channel_loan(publisher, 8, 0, &bytes));
		petal_channel_publish(publisher);
		while (petal_far_peek(subscriber, 0, &record) == 0 &&
		       !record.is_stable)
			petal_far_advance(subscriber, 0, &record);
		for (int j = 0; j < 8; j++)
			assert_ok(petal_channel_send(publisher, f->said, 1000,
						     0));
	}
	petal_channel_close(publisher);
	petal_channel_close(subscriber);
}

static void open__takes_a_kept_seat_only_if_no_other_is_left(void **state)
{
	struct fixture *f = *state;
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .folder = f->far_folder,
						   .bytes = 4096 };
	struct petal_channel *sender;

	for (uint64_t key_of_seat = 1;
	     key_of_seat <= PETAL_CHANNEL_PEERS_MAX + 1; key_of_seat++) {
		assert_ok(petal_far_sit("orders", PETAL_CHANNEL_SEND, &setup,
					key_of_seat,
					PETAL_S(3600 + key_of_seat), &sender));
		petal_far_expect(sender, 7);
		petal_far_abandon(sender);
	}
	for (uint64_t key_of_seat = 2; key_of_seat > 0; key_of_seat--) {
		assert_ok(petal_far_sit("orders", PETAL_CHANNEL_SEND, &setup,
					key_of_seat, 0, &sender));
		assert_int_equal(petal_far_expected(sender),
				 key_of_seat == 2 ? 7 : PETAL_FAR_UNKNOWN);
		petal_channel_close(sender);
	}
}

/* Otherwise later requests could overtake those that the dead router had taken. */
static void serve__waits_while_a_dead_routers_seat_is_repaired(void **state)
{
	struct fixture *f = *state;
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .folder = f->far_folder };
	const struct flock lock = { .l_type = F_WRLCK,
				    .l_start = CHANNEL_LOCK_SEAT(
					    CHANNEL_READERS, 0),
				    .l_len = 1 };
	struct petal_channel *caller = far_open(f, "quotes", PETAL_CHANNEL_CALL,
						0),
			     *server;
	struct petal_channel_message request;
	char path[sizeof(f->far_folder) + 8];
	uint64_t ticket;
	uint32_t id;
	int fd;

	assert_ok(petal_far_sit("quotes", PETAL_CHANNEL_SERVE, &setup, 0, 0,
				&server));
	assert_ok(petal_channel_ask(caller, "one", 3, 0, WAIT_NS, &id));
	assert_ok(petal_channel_ask(caller, "two", 3, 0, WAIT_NS, &id));
	assert_ok(petal_far_request(server, &request, &ticket));
	petal_far_abandon(server);

	/* The caller's patrol has locked the seat, and is preempted. */
	snprintf(path, sizeof(path), "%s/quotes", f->far_folder);
	fd = open(path, O_RDWR | O_CLOEXEC);
	assert_ok(fcntl(fd, F_OFD_SETLK, &lock));
	assert_outcome(petal_far_sit("quotes", PETAL_CHANNEL_SERVE, &setup, 0,
				     0, &server),
		       -EAGAIN);
	close(fd);
	assert_ok(petal_far_sit("quotes", PETAL_CHANNEL_SERVE, &setup, 0, 0,
				&server));
	assert_ok(petal_far_request(server, &request, &ticket));
	assert_text(&request, "one");
	petal_channel_close(server);
	petal_channel_close(caller);
}

/* Otherwise a router spins while it has space neither for a request nor for an answer. */
static void ask__without_space_does_not_wake_its_own_router(void **state)
{
	static uint8_t large[1 << 19];
	struct fixture *f = *state;
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .folder = f->far_folder,
						   .arena_bytes = 1 << 20 };
	struct petal_channel *server, *caller;
	struct petal_channel_message request;
	uint32_t id;
	char byte;
	int fd, err;

	assert_ok(petal_far_sit("quotes", PETAL_CHANNEL_CALL, &setup, 1, 0,
				&caller));
	server = far_open(f, "quotes", PETAL_CHANNEL_SERVE, 0);
	assert_ok(petal_channel_ask(caller, "?", 1, 0, WAIT_NS, &id));
	assert_ok(petal_channel_next(server, &request, 0));
	assert_ok(petal_channel_answer(server, "42", 2));
	fd = petal_channel_fd(caller);
	while (read(fd, &byte, 1) == 1)
		continue;
	do
		err = petal_channel_ask(caller, large, sizeof(large), 0,
					WAIT_NS, &id);
	while (!err);
	assert_outcome(err, -ETIMEDOUT);
	assert_int_equal(read(fd, &byte, 1), -1);
	petal_channel_close(caller);
	petal_channel_close(server);
}

#define BOTH(test)                                                  \
	cmocka_unit_test_setup_teardown(test, with_tls, tear_down), \
		cmocka_unit_test_setup_teardown(test, in_clear, tear_down)

int main(void)
{
	struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			answer__of_an_embedded_server_leaves_without_a_wait,
			with_tls, tear_down),
		cmocka_unit_test_setup_teardown(
			peek__a_buffer_that_was_left_for_later_does_not_stay_pinned,
			with_tls, tear_down),
		cmocka_unit_test_setup_teardown(
			open__takes_a_kept_seat_only_if_no_other_is_left,
			with_tls, tear_down),
		cmocka_unit_test_setup_teardown(
			serve__waits_while_a_dead_routers_seat_is_repaired,
			with_tls, tear_down),
		cmocka_unit_test_setup_teardown(
			ask__without_space_does_not_wake_its_own_router,
			with_tls, tear_down),
		cmocka_unit_test_setup_teardown(
			memory__past_the_limit_refuses_only_the_largest_channel,
			in_clear, tear_down),
		cmocka_unit_test_setup_teardown(
			memory__past_the_limit_ends_only_the_largest_link,
			in_clear, tear_down),
		cmocka_unit_test_setup_teardown(
			link__refuses_a_router_of_an_old_release, with_tls,
			tear_down),
		cmocka_unit_test_setup_teardown(
			open__refuses_programs_of_an_old_release, with_tls,
			tear_down),
		cmocka_unit_test_setup_teardown(
			send__wakes_only_its_own_parked_mirror, in_clear,
			tear_down),
		cmocka_unit_test_setup_teardown(
			batch__sends_the_first_at_once_and_the_rest_together,
			batching, tear_down),
		cmocka_unit_test_setup_teardown(
			burst__arrives_without_a_later_call, in_clear,
			tear_down),
		cmocka_unit_test_setup_teardown(
			burst__ends_by_a_pause_a_wait_or_another_channel,
			with_tls, tear_down),
		cmocka_unit_test_setup_teardown(
			spin__serves_a_link_outside_epoll_and_puts_it_back,
			batching, tear_down),
		cmocka_unit_test_setup_teardown(
			set__runs_the_embedded_router_while_it_waits, with_tls,
			tear_down),
		cmocka_unit_test_setup_teardown(
			set__runs_the_embedded_router_while_it_waits, batching,
			tear_down),
		cmocka_unit_test_setup_teardown(
			step__polls_a_publisher_that_wakes_nobody, in_clear,
			tear_down),
		cmocka_unit_test_setup_teardown(
			flush__delivers_what_far_programs_read_from_this_host,
			with_tls, tear_down),
		cmocka_unit_test_setup_teardown(
			flush__delivers_what_far_programs_read_from_this_host,
			batching, tear_down),
		BOTH(flush__keeps_its_wake_up_through_a_look_for_events),
		BOTH(send__a_full_channel_stops_its_sender_and_no_other_channel),
		BOTH(send__channels_with_large_messages_get_connections_of_their_own),
		BOTH(send__a_first_large_message_needs_no_further_call),
		BOTH(events__show_a_killed_far_sender_that_returns_at_once),
		BOTH(link__a_wrong_frame_gets_a_sentence_and_loses_nothing),
		cmocka_unit_test_setup_teardown(
			ask__a_pool_answers_in_any_order_and_gets_no_cancelled_request,
			with_tls, tear_down),
		cmocka_unit_test_setup_teardown(
			subscribe__replays_by_the_routers_descriptor, with_tls,
			tear_down),
		cmocka_unit_test_setup_teardown(
			publish__waits_for_a_lost_subscriber_only_for_the_patience,
			with_tls, tear_down),
		cmocka_unit_test_setup_teardown(
			listen__silent_callers_are_limited_and_harm_no_link,
			with_tls, tear_down),
	};

	petal_test_split(tests, 3);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
