/* SPDX-License-Identifier: Apache-2.0 */
/* Embedded routers that find each other from seeds. One thread steps them all. */
#include "tests/check.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/router/topics.h"
#include "rings/channel/private.h"
#include "tests/parallel.h"

#define ROUTERS 4
#define LARGE (1u << 20)

struct fixture {
	char *folder;
	struct petal_router *routers[ROUTERS];
	int errs[ROUTERS];
	uint32_t count;
	struct petal_far_host host;
	bool stalls; /* a router gets no steps once it has a forwarded caller */
};

static const uint8_t key[PETAL_ROUTER_KEY_BYTES] = { 1, 2, 3 };
static uint8_t bytes[LARGE];
static struct fixture f;

static bool is_stalled(const struct petal_router *router)
{
	const struct router_link *link = f.stalls ? router->links : NULL;

	while (link && !link->is_forwarded)
		link = link->next;
	return link != NULL;
}

static void step(void)
{
	struct pollfd fds[ROUTERS];

	for (uint32_t i = 0; i < f.count; i++)
		fds[i] = (struct pollfd){ petal_router_fd(f.routers[i]), POLLIN,
					  0 };
	for (uint32_t i = 0; i < f.count; i++) {
		if (is_stalled(f.routers[i]))
			fds[i].fd = -1;
		else
			f.errs[i] = petal_router_step(f.routers[i], 0);
	}
	poll(fds, f.count, 1);
}

/* A test that hangs here ends by its time limit. */
#define UNTIL(condition)     \
	while (!(condition)) \
	step()

static int host_join(struct petal_far_host *host, struct petal_channel *channel)
{
	(void)host;
	(void)channel;
	return 0;
}

static void host_leave(struct petal_far_host *host,
		       struct petal_channel *channel)
{
	host_join(host, channel);
}

static int host_wait(struct petal_far_host *host, uint64_t timeout_ns)
{
	(void)host;
	(void)timeout_ns;
	step();
	return 0;
}

static void host_push(struct petal_far_host *host, bool is_urgent)
{
	(void)host;
	(void)is_urgent;
}

static int set_up(void **state)
{
	(void)state;
	f = (struct fixture){ .folder = petal_test_tmpdir(),
			      .host = { .join = host_join,
					.leave = host_leave,
					.wait = host_wait,
					.push = host_push } };
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	while (f.count)
		petal_router_close(f.routers[--f.count]);
	petal_test_tmpdir_remove(f.folder);
	return 0;
}

static struct petal_router *start(const char *node, const char *listen,
				  const char *seeds, uint32_t flags)
{
	char folder[300];
	const struct petal_router_options options = { .size = sizeof(options),
						      .flags = flags,
						      .node = node,
						      .listen = listen,
						      .exports = "*",
						      .key = key,
						      .folder = folder,
						      .seeds = seeds };

	snprintf(folder, sizeof(folder), "%s/%u", f.folder, f.count);
	assert_ok(petal_router_open(&options, &f.routers[f.count]));
	return f.routers[f.count++];
}

/* The waits of such a channel step all routers. A seed without neighbours knows no node. */
static struct petal_channel *open_at(const struct petal_router *router,
				     const char *name,
				     enum petal_channel_role role)
{
	struct petal_channel *channel = NULL;
	int err;

	do
		err = petal_far_open_hosted(name, role, NULL, router->folder,
					    &f.host, &channel);
	while (err == -EHOSTUNREACH);
	assert_ok(err);
	return channel;
}

static void put(struct petal_channel *channel, uint32_t number, uint32_t length)
{
	memcpy(bytes, &number, sizeof(number));
	assert_ok(
		petal_channel_send(channel, bytes, length, PETAL_CLOCK_NEVER));
}

static uint32_t take(struct petal_channel *channel, uint64_t *lost)
{
	struct petal_channel_message message;
	uint32_t number;

	assert_ok(petal_channel_next(channel, &message, PETAL_CLOCK_NEVER));
	memcpy(&number, message.bytes, sizeof(number));
	*lost += message.lost;
	return number;
}

static void pass(const struct petal_router *from, const struct petal_router *to)
{
	struct petal_channel *receiver =
		open_at(to, "a", PETAL_CHANNEL_RECEIVE);
	struct petal_channel *sender;
	uint64_t lost = 0;
	char name[80];

	snprintf(name, sizeof(name), "a@%s", to->node);
	sender = open_at(from, name, PETAL_CHANNEL_SEND);
	for (uint32_t i = 0; i < 4; i++)
		put(sender, i, i == 2 ? LARGE : 4);
	for (uint32_t i = 0; i < 4; i++)
		assert_int_equal(take(receiver, &lost), i);
	assert_ok(petal_channel_flush(sender, PETAL_CLOCK_NEVER));
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

static void forward(uint32_t flags)
{
	struct petal_router *seed = start("seed", "127.0.0.1:0", "", flags);
	const char *address = petal_router_address(seed, 0);
	struct petal_router *x = start("x", NULL, address, flags);
	struct petal_router *y = start("y", NULL, address, flags);

	pass(x, y);
	pass(y, x);
	pass(seed, x);
	pass(x, seed);
}

static void forward__routers_that_only_dial_reach_each_other(void **state)
{
	(void)state;
	forward(0);
}

static void forward__works_in_clear(void **state)
{
	(void)state;
	forward(PETAL_ROUTER_IN_CLEAR);
}

static void forward__a_stall_after_the_greeting_loses_no_broadcast(void **state)
{
	struct petal_router *seed = start("seed", "127.0.0.1:0", "", 0);
	const char *address = petal_router_address(seed, 0);
	struct petal_router *x = start("x", NULL, address, 0);
	struct petal_router *y = start("y", NULL, address, 0);
	struct petal_channel *publisher =
		open_at(y, "t", PETAL_CHANNEL_PUBLISH);
	struct petal_channel *subscriber;
	uint64_t lost = 0;

	(void)state;
	pass(x, seed);
	pass(y, seed);
	f.stalls = true;
	subscriber = open_at(x, "t@y", PETAL_CHANNEL_SUBSCRIBE);
	UNTIL(is_stalled(y));
	put(publisher, 0, 4);
	f.stalls = false;
	UNTIL(petal_far_peers_until(publisher, UINT64_MAX) > 0);
	put(publisher, 1, 4);
	assert_int_equal(take(subscriber, &lost), 0);
	petal_channel_close(subscriber);
	petal_channel_close(publisher);
}

static void topic__a_subscriber_counts_what_a_split_has_lost(void **state)
{
	const uint32_t count = 160; /* more than the overlay keeps */
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	struct petal_router *b = start("b", "127.0.0.1:0", "", 0);
	struct petal_channel *far = open_at(b, "t@*", PETAL_CHANNEL_SUBSCRIBE);
	struct petal_channel *other =
		open_at(b, "t2@*", PETAL_CHANNEL_SUBSCRIBE);
	struct petal_channel *near = open_at(a, "t@*", PETAL_CHANNEL_SUBSCRIBE);
	struct petal_channel *publisher =
		open_at(a, "t@*", PETAL_CHANNEL_PUBLISH);
	struct petal_channel_message message;
	uint64_t lost = 0, taken = 0;
	char seeds[100];

	(void)state;
	assert_int_equal(petal_channel_send(publisher, bytes,
					    PETAL_FAR_ALL_BYTES + 1, 0),
			 -EMSGSIZE);
	for (uint32_t i = 0; i < count; i++) {
		put(publisher, i, PETAL_FAR_ALL_BYTES);
		assert_int_equal(take(near, &lost), i);
	}
	assert_int_equal(lost, 0);
	snprintf(seeds, sizeof(seeds), "%s,%s", petal_router_address(a, 0),
		 petal_router_address(b, 0));
	start("bridge", "127.0.0.1:0", seeds, 0);
	UNTIL(network_is_joined(a) && network_is_joined(b));
	put(publisher, count, 4);
	while (lost + taken <= count) {
		uint32_t number = take(far, &lost);

		assert_int_equal(number, lost + taken++);
	}
	assert_in_range(b->network->lost, 1, lost);
	assert_int_equal(petal_channel_next(other, &message, 0), -ETIMEDOUT);
	petal_channel_close(publisher);
	petal_channel_close(near);
	petal_channel_close(other);
	petal_channel_close(far);
}

static struct petal_channel *newest_open(const struct petal_router *router)
{
	const struct petal_channel_setup setup = {
		.size = sizeof(setup), .flags = PETAL_CHANNEL_NEWEST
	};
	struct petal_channel *channel;

	assert_ok(petal_far_open_hosted("t@*", PETAL_CHANNEL_SUBSCRIBE, &setup,
					router->folder, &f.host, &channel));
	return channel;
}

/*
 * Makes the overlay forget all earlier broadcasts, as it does after 30 s. A neighbour may request
 * the filler, so each piece must fit in a frame.
 */
static void overlay_flood(struct petal_router *router)
{
	memset(bytes, 0, PETAL_FAR_ALL_BYTES);
	for (size_t sent = 0; sent < (9u << 20); sent += PETAL_FAR_ALL_BYTES)
		network_broadcast(router, bytes, PETAL_FAR_ALL_BYTES);
}

static void topic__quiet_publishers_outlast_a_long_split(void **state)
{
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	struct petal_router *b = start("b", "127.0.0.1:0", "", 0);
	struct petal_channel *quiet = open_at(a, "t@*", PETAL_CHANNEL_PUBLISH);
	struct petal_channel *busy = open_at(a, "t@*", PETAL_CHANNEL_PUBLISH);
	struct petal_channel *newest = newest_open(b), *late;
	struct petal_channel *plain =
		open_at(b, "t@*", PETAL_CHANNEL_SUBSCRIBE);
	struct petal_channel_message message;
	uint64_t lost = 0;
	char seeds[100];

	(void)state;
	snprintf(seeds, sizeof(seeds), "%s,%s", petal_router_address(a, 0),
		 petal_router_address(b, 0));
	network_choose(a, PETAL_OVERLAY_SEEDS);
	network_choose(b, PETAL_OVERLAY_SEEDS);
	/* The first split precedes any contact. After the last one, a new message comes first. */
	for (uint32_t i = 0; i < 30; i += 10) {
		UNTIL(!network_is_joined(a) && !network_is_joined(b));
		put(quiet, i, 4);
		put(quiet, i + 1, 4);
		assert_ok(petal_channel_flush(quiet, PETAL_CLOCK_NEVER));
		overlay_flood(a);
		overlay_flood(b);
		/* The overlay may drop a new node's first broadcasts. These positions mend that. */
		a->network->tell_ns = a->now_ns + PETAL_S(10);
		network_choose(start("bridge", NULL, seeds, 0),
			       PETAL_OVERLAY_SEEDS);
		UNTIL(petal_overlay_count(f.routers[2]->network->overlay) == 2);
		if (i == 20)
			put(busy, i + 2, 4);
		else
			a->network->tell_ns = 0;
		assert_int_equal(take(newest, &lost), i + 1);
		assert_int_equal(take(i < 20 ? plain : newest, &lost),
				 i < 20 ? i + 1 : i + 2);
		petal_router_close(f.routers[--f.count]);
		/* A gap may stand for the first loss. */
		if (i == 0)
			lost = 0;
	}
	while (take(plain, &lost) != 22)
		lost++;
	assert_int_equal(lost, 2 + 3);
	/* No message comes twice, or from before the open. */
	late = newest_open(a);
	a->network->tell_ns = 0;
	UNTIL(petal_far_has_stream(late, 0, 0));
	put(busy, 30, 4);
	assert_int_equal(take(late, &lost), 30);
	assert_int_equal(petal_channel_next(late, &message, 0), -ETIMEDOUT);
	assert_int_equal(lost, 2 + 3);
	petal_channel_close(late);
	petal_channel_close(plain);
	petal_channel_close(newest);
	petal_channel_close(busy);
	petal_channel_close(quiet);
}

/* Makes the links to a node look slow, but alive. Return: whether one of them lags. */
static bool links_refresh(const struct petal_router *router, const char *node)
{
	bool is_lagging = false;

	for (struct router_link *link = router->links; link;
	     link = link->next) {
		if (strcmp(link->node, node) != 0)
			continue;
		link->heard_ns = router->now_ns;
		is_lagging |= link->gossip.is_lagging;
	}
	return is_lagging;
}

static void topic__a_slow_node_delays_nobody_and_counts_its_losses(void **state)
{
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	struct petal_router *b =
		start("b", NULL, petal_router_address(a, 0), 0);
	struct petal_router *c =
		start("c", NULL, petal_router_address(a, 0), 0);
	struct petal_channel *fast = open_at(b, "t@*", PETAL_CHANNEL_SUBSCRIBE);
	struct petal_channel *slow = open_at(c, "t@*", PETAL_CHANNEL_SUBSCRIBE);
	struct petal_channel *publisher =
		open_at(a, "t@*", PETAL_CHANNEL_PUBLISH);
	struct petal_channel_message message;
	uint64_t lost = 0, taken = 0;
	uint32_t count = 0;

	(void)state;
	UNTIL(petal_overlay_count(a->network->overlay) == 2);
	f.count--;
	/* The node c misses more than the overlay keeps. */
	for (uint32_t missed = 0; missed < 160;
	     missed += links_refresh(a, "c")) {
		put(publisher, count++, PETAL_FAR_ALL_BYTES);
		while (petal_channel_next(fast, &message, 0) != 0)
			links_refresh(a, "c");
		assert_int_equal(message.lost, 0);
	}
	f.count++;
	while (lost + taken < count) {
		uint32_t number = take(slow, &lost);

		assert_int_equal(number, lost + taken++);
	}
	assert_in_range(c->network->lost, 1, lost);
	petal_channel_close(publisher);
	petal_channel_close(slow);
	petal_channel_close(fast);
}

static void
topic__a_delayed_batch_shows_no_loss_from_before_the_open(void **state)
{
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	/* One message of the stream 1, whose age stays 0. */
	uint8_t batch[41] = { NETWORK_MESSAGES, 1, [8] = 1, [32] = 't', 4 };
	struct petal_channel *subscriber;
	uint64_t lost = 0;

	(void)state;
	topics_hear(a, batch, sizeof(batch));
	subscriber = open_at(a, "t@*", PETAL_CHANNEL_SUBSCRIBE);
	batch[16] = batch[37] = 1;
	topics_hear(a, batch, sizeof(batch));
	assert_int_equal(take(subscriber, &lost), 1);
	assert_int_equal(lost, 0);
	petal_channel_close(subscriber);
}

/* The last router publishes one message, and ends. */
static void publish_and_end(uint32_t number, struct petal_channel *subscriber,
			    uint64_t *lost)
{
	struct petal_channel *publisher =
		open_at(f.routers[f.count - 1], "t@*", PETAL_CHANNEL_PUBLISH);

	put(publisher, number, 4);
	assert_ok(petal_channel_flush(publisher, PETAL_CLOCK_NEVER));
	if (subscriber)
		assert_int_equal(take(subscriber, lost), number);
	petal_channel_close(publisher);
	petal_router_close(f.routers[--f.count]);
}

static void topic__a_subscriber_counts_what_ended_with_a_router(void **state)
{
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	const char *seed = petal_router_address(a, 0);
	struct petal_channel *subscriber =
		open_at(a, "t@*", PETAL_CHANNEL_SUBSCRIBE);
	uint64_t lost = 0;

	(void)state;
	start("b", NULL, seed, 0);
	publish_and_end(0, subscriber, &lost);
	start("b", "127.0.0.1:0", "", 0);
	publish_and_end(1, NULL, NULL);
	start("b", "127.0.0.1:0", "", 0);
	publish_and_end(2, NULL, NULL);
	start("b", NULL, seed, 0);
	assert_int_equal(take(subscriber, &lost), 2);
	publish_and_end(3, subscriber, &lost);
	assert_int_equal(lost, 1);
	/* The folder of b holds no numbers for another node. */
	start("b", "127.0.0.1:0", "", 0);
	publish_and_end(4, NULL, NULL);
	start("c", NULL, seed, 0);
	publish_and_end(5, subscriber, &lost);
	assert_int_equal(lost, 1);
	petal_channel_close(subscriber);
}

/* Without that seat, a reboot of the publisher's host would leave no trace. */
static void publisher__has_its_far_seat_when_its_open_ends(void **state)
{
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	struct petal_router *b =
		start("b", NULL, petal_router_address(a, 0), 0);
	struct petal_channel *subscriber =
		open_at(a, "t", PETAL_CHANNEL_SUBSCRIBE);
	struct petal_channel *publisher =
		open_at(b, "t@a", PETAL_CHANNEL_PUBLISH);

	(void)state;
	/* On a loaded machine, the open may end before its link is up. */
	if (!petal_load(&channel_shared(publisher)->far_errno, PETAL_RELAXED))
		assert_int_equal(petal_channel_peers(subscriber, 0, 0), 1);
	petal_channel_close(publisher);
	petal_channel_close(subscriber);
}

/* A load balancer may lead the first dial of a seed back to the dialler. */
static void seed__is_dialled_again_after_it_was_this_router(void **state)
{
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	const char *seed = petal_router_address(a, 0);
	struct petal_router *b = start("b", "127.0.0.1:0", seed, 0);

	(void)state;
	snprintf(b->network->own_seed, sizeof(b->network->own_seed), "%s",
		 seed);
	UNTIL(network_is_joined(b));
}

static struct router_link *neighbour_of(const struct petal_router *router)
{
	struct router_link *link = router->links;

	while (link && !network_is_neighbour(link))
		link = link->next;
	return link;
}

static void topic__a_paused_publisher_sends_into_no_closed_link(void **state)
{
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	struct petal_router *b =
		start("b", NULL, petal_router_address(a, 0), 0);
	struct petal_channel *subscriber =
				     open_at(a, "t@*", PETAL_CHANNEL_SUBSCRIBE),
			     *publisher;
	struct pollfd end = { .events = POLLRDHUP };
	uint64_t lost = 0;

	(void)state;
	UNTIL(neighbour_of(a) && neighbour_of(b));
	assert_ok(petal_router_open_channel(b, "t@*", PETAL_CHANNEL_PUBLISH,
					    NULL, &publisher));
	task_poll(b, (struct router_task *)b->network->topics);
	/* The send is the program's first call after its neighbour has dropped it. */
	tasks_disarm(b);
	b->host.has_rung = false;
	link_fail(neighbour_of(a), -ENOLINK, "it does not answer");
	peers_reap(a);
	end.fd = neighbour_of(b)->stream->fd;
	assert_int_equal(poll(&end, 1, -1), 1);
	put(publisher, 7, 4);
	assert_int_equal(b->network->sent, 0);
	assert_int_equal(take(subscriber, &lost), 7);
	petal_channel_close(publisher);
	petal_channel_close(subscriber);
}

static uint64_t stored_number;

static void origin_read(int signal)
{
	int fd = f.routers[0]->network->origins_fd;

	(void)signal;
	if (lseek(fd, 8, SEEK_SET) < 0 ||
	    read(fd, &stored_number, sizeof(stored_number)) < 0)
		stored_number = 0;
}

/* The signal comes where a kill would hurt: the batch's first message is finished, and unsent. */
static void
topic__a_router_notes_each_number_before_it_finishes_the_message(void **state)
{
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	struct petal_channel *publisher =
		open_at(a, "t@*", PETAL_CHANNEL_PUBLISH);
	int fd = petal_channel_fd(publisher);

	(void)state;
	for (uint32_t i = 0; i < 3; i++)
		put(publisher, i, 4);
	while (read(fd, bytes, 1) == 1)
		continue;
	signal(SIGIO, origin_read);
	assert_ok(fcntl(fd, F_SETOWN, getpid()));
	assert_ok(fcntl(fd, F_SETFL, O_ASYNC | O_NONBLOCK));
	petal_far_arm(publisher, true);
	UNTIL(a->network->sent == 3);
	assert_int_equal(stored_number, 1);
	petal_channel_close(publisher);
}

static void topic__a_stored_message_is_not_sent_twice(void **state)
{
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	struct petal_channel *subscriber =
		open_at(a, "t@*", PETAL_CHANNEL_SUBSCRIBE);
	struct petal_channel *publisher =
		open_at(a, "t@*", PETAL_CHANNEL_PUBLISH);
	uint64_t lost = 0;

	(void)state;
	put(publisher, 0, 4);
	assert_int_equal(take(subscriber, &lost), 0);
	/* The router ends between the store and the steps that finish the message. */
	assert_int_equal(pwrite(a->network->origins_fd, &lost, sizeof(lost), 8),
			 sizeof(lost));
	petal_router_close(f.routers[--f.count]);
	petal_store(&publisher->seat->taken, 0, PETAL_RELAXED);
	start("a", "127.0.0.1:0", "", 0);
	petal_channel_close(
		open_at(f.routers[0], "u@*", PETAL_CHANNEL_SUBSCRIBE));
	put(publisher, 1, 4);
	assert_int_equal(take(subscriber, &lost), 1);
	assert_int_equal(lost, 0);
	petal_channel_close(publisher);
	petal_channel_close(subscriber);
}

static void topic__a_newest_message_outlasts_a_missing_repetition(void **state)
{
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	const char *seed = petal_router_address(a, 0);
	struct petal_channel *newest = newest_open(a);
	uint64_t lost = 0;

	(void)state;
	/* These routers can keep no message. */
	assert_ok(mkdirat(start("b", NULL, seed, 0)->folder_fd,
			  "+router.latest", 0700));
	publish_and_end(0, newest, &lost);
	start("b", "127.0.0.1:0", "", 0);
	publish_and_end(1, NULL, NULL);
	start("b", NULL, seed, 0);
	publish_and_end(2, newest, &lost);
	assert_int_equal(lost, 1);
	petal_channel_close(newest);
}

static void topic__latest_messages_have_a_budget(void **state)
{
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	static const uint8_t message[60000];
	struct stat status;

	(void)state;
	for (unsigned i = 1; i <= 1000; i++) {
		struct latest_record record = { .length = sizeof(message),
						.sent_ns = i };

		snprintf(record.origin.name, sizeof(record.origin.name), "t%u",
			 i);
		latest_store(a, record, NULL, message);
	}
	assert_ok(fstatat(a->folder_fd, "+router.latest", &status, 0));
	assert_in_range(status.st_blocks * 512, sizeof(message), 33 << 20);
}

static void peer__damaged_bytes_harm_nothing(void **state)
{
	struct petal_router *a = start("a", "127.0.0.1:0", "", 0);
	struct petal_router *b =
		start("b", "127.0.0.1:0", petal_router_address(a, 0), 0);
	struct petal_channel *subscriber =
		open_at(a, "t@*", PETAL_CHANNEL_SUBSCRIBE);
	struct petal_channel *publisher =
		open_at(b, "t@*", PETAL_CHANNEL_PUBLISH);
	/* The name "t" has a message of 9 bytes, of which 8 are there. */
	uint8_t batch[45] = { NETWORK_MESSAGES, 1, [8] = 1, [32] = 't', 9 };
	uint8_t notice[200];
	uint64_t lost = 0;

	(void)state;
	UNTIL(neighbour_of(b));
	for (size_t length = 0; length <= sizeof(batch); length++)
		network_broadcast(b, batch, length);
	for (batch[0] = NETWORK_POSITIONS; batch[0] <= NETWORK_AGAIN;
	     batch[0]++)
		for (size_t length = 1; length <= sizeof(batch); length++)
			network_broadcast(b, batch, length);
	memset(notice, 'a', sizeof(notice));
	for (notice[0] = 0; notice[0] <= NETWORK_AGAIN + 1; notice[0]++)
		network_broadcast(b, notice, sizeof(notice));
	link_put(neighbour_of(b),
		 &(struct petal_frame){ .type = PETAL_FRAME_PIECE,
					.mirror = ROUTER_GOSSIP_MIRROR },
		 true);
	UNTIL(!neighbour_of(b));
	UNTIL(neighbour_of(b));
	put(publisher, 7, 4);
	assert_int_equal(take(subscriber, &lost), 7);
	assert_int_equal(lost, 0);
	petal_channel_close(publisher);
	petal_channel_close(subscriber);
}

/* Return: which of two routers with one name is refused. */
static uint32_t rivals(uint64_t lead_ns)
{
	struct petal_router *seed = start("seed", "127.0.0.1:0", "", 0);
	const char *address = petal_router_address(seed, 0);
	struct petal_router *older = start("x", NULL, address, 0);
	struct petal_router *younger = start("x", NULL, address, 0);
	uint32_t loser;

	older->network->born_ns = younger->network->born_ns - lead_ns;
	UNTIL(f.errs[1] || f.errs[2]);
	loser = f.errs[1] ? 1 : 2;
	assert_int_equal(f.errs[loser], -PETAL_ETAKEN);
	UNTIL(petal_overlay_count(seed->network->overlay) == 1);
	pass(seed, f.routers[3 - loser]);
	assert_ok(f.errs[3 - loser]);
	return loser;
}

static void name__stays_with_the_older_router(void **state)
{
	(void)state;
	assert_int_equal(rivals(PETAL_S(3600)), 2);
}

static void name__stays_with_one_of_two_routers_of_one_age(void **state)
{
	(void)state;
	rivals(0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	struct CMUnitTest tests[] = {
		TEST(forward__routers_that_only_dial_reach_each_other),
		TEST(forward__works_in_clear),
		TEST(forward__a_stall_after_the_greeting_loses_no_broadcast),
		TEST(topic__a_subscriber_counts_what_a_split_has_lost),
		TEST(topic__a_subscriber_counts_what_ended_with_a_router),
		TEST(topic__a_slow_node_delays_nobody_and_counts_its_losses),
		TEST(topic__a_delayed_batch_shows_no_loss_from_before_the_open),
		TEST(topic__a_paused_publisher_sends_into_no_closed_link),
		TEST(topic__a_router_notes_each_number_before_it_finishes_the_message),
		TEST(topic__quiet_publishers_outlast_a_long_split),
		TEST(topic__a_stored_message_is_not_sent_twice),
		TEST(topic__a_newest_message_outlasts_a_missing_repetition),
		TEST(publisher__has_its_far_seat_when_its_open_ends),
		TEST(name__stays_with_the_older_router),
		TEST(name__stays_with_one_of_two_routers_of_one_age),
		TEST(seed__is_dialled_again_after_it_was_this_router),
		TEST(topic__latest_messages_have_a_budget),
		TEST(peer__damaged_bytes_harm_nothing),
	};

	petal_test_split(tests, 3);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
