/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/core/loop.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "fabric/net/trust.h"
#include "shm/clock.h"
#include "shm/kernel/descriptor.h"

/* After so many rounds, a step returns, so that the caller's other work gets its turn. */
#define ROUNDS 6u

/* Timers. */

void client_loop_set_clock(struct client_loop *loop, uint64_t at_ns)
{
	struct itimerspec time = { 0 };

	if (at_ns >= loop->clock_ns)
		return;
	loop->clock_ns = at_ns;
	time.it_value = petal_clock_timespec(at_ns == 0 ? 1 : at_ns);
	timerfd_settime(loop->clock.net.fd, TFD_TIMER_ABSTIME, &time, NULL);
}

static void on_clock(struct petal_client *, struct client_watch *watch,
		     uint32_t)
{
	CLIENT_OF(watch, struct client_loop, clock)->clock_ns =
		PETAL_CLOCK_NEVER;
}

static void fire_timers(struct client_loop *loop)
{
	uint64_t now_ns = loop->timers == NULL ? 0 : petal_clock_now_ns();

	while (loop->timers != NULL && loop->timers->at_ns <= now_ns) {
		struct client_timer *timer =
			CLIENT_OF(loop->timers, struct client_timer, net);

		client_timer(timer->client, timer, PETAL_CLOCK_NEVER);
		client_wake(timer->client);
		if (timer->fire != NULL)
			timer->fire(timer->client, timer);
	}
}

/* Descriptors. */

int client_loop_watch(struct client_loop *loop, struct client_watch *watch,
		      int fd, uint32_t events)
{
	bool is_new = !watch->net.is_set;
	int err = net_watch(&watch->net, loop->fd, fd, events, watch);

	loop->watches += is_new && err == 0;
	return err;
}

void client_loop_unwatch(struct client_loop *loop, struct client_watch *watch)
{
	if (!watch->net.is_set)
		return;
	loop->watches -= watch->net.epoll_fd == loop->fd;
	/* A child shares the epoll set with its parent. */
	if (loop->pid != getpid())
		watch->net.epoll_fd = -1;
	net_unwatch(&watch->net, watch, loop->events, loop->event_count);
	if (loop->latest == watch)
		loop->latest = NULL;
}

/* The last sleep may have found the event already. */
static void serve_descriptors(struct client_loop *loop)
{
	if (loop->event_count == 0)
		loop->event_count = epoll_wait(loop->fd, loop->events,
					       CLIENT_LOOP_EVENTS, 0);
	loop->polled_ns = petal_clock_now_ns();
	for (int i = 0; i < loop->event_count; i++) {
		struct client_watch *watch = loop->events[i].data.ptr;

		if (watch == NULL)
			continue;
		if (watch != &loop->clock)
			loop->latest = watch;
		if (watch->client != NULL)
			client_wake(watch->client);
		if (watch->ready != NULL)
			watch->ready(watch->client, watch,
				     loop->events[i].events);
	}
	loop->event_count = 0;
}

/* Steps. */

static void run_tasks(struct client_loop *loop, struct client_list *tasks)
{
	while (!client_list_is_empty(tasks)) {
		struct client_task *task =
			CLIENT_OF(tasks->next, struct client_task, link);

		client_list_remove(&task->link);
		task->round = loop->round;
		task->run(task);
	}
}

void client_loop_send(struct client_loop *loop)
{
	run_tasks(loop, &loop->unsent);
}

static bool has_tasks(const struct client_loop *loop)
{
	return !client_list_is_empty(&loop->due) ||
	       !client_list_is_empty(&loop->unsent);
}

void client_loop_work(struct client_loop *loop, bool polls)
{
	const uint64_t last = ++loop->round + ROUNDS;

	PETAL_INVARIANT("loop.one_step_at_a_time", !loop->is_stepping);
	loop->is_stepping = true;
	if (polls)
		serve_descriptors(loop);
	do {
		run_tasks(loop, &loop->due);
		run_tasks(loop, &loop->unsent);
		loop->round++;
		client_list_splice(&loop->due, &loop->later);
		/* A call that is about to get its result should not expire. */
		if (!has_tasks(loop) || loop->round == last)
			fire_timers(loop);
	} while (loop->round < last && has_tasks(loop));
	loop->is_stepping = false;
}

void client_loop_arm(struct client_loop *loop)
{
	if (has_tasks(loop))
		client_loop_set_clock(loop, 0);
	else if (loop->timers != NULL)
		client_loop_set_clock(loop, loop->timers->at_ns);
}

void client_loop_step(struct client_loop *loop, bool is_readable)
{
	client_loop_work(loop, is_readable);
	client_loop_arm(loop);
}

/* Returns the only watch beside the clock, if poll(2) says of it what epoll would; or NULL. */
static struct client_watch *only_watch(const struct client_loop *loop)
{
	struct client_watch *watch = loop->latest;

	static_assert(POLLIN == EPOLLIN && POLLOUT == EPOLLOUT &&
			      POLLERR == EPOLLERR && POLLHUP == EPOLLHUP,
		      "both report the same bits");
	if (loop->watches != 2 || watch == NULL ||
	    (watch->net.events & ~(uint32_t)(EPOLLIN | EPOLLOUT)) != 0)
		return NULL;
	return watch;
}

static enum client_sight see_nothing(void *)
{
	return CLIENT_SEES_NOTHING;
}

/*
 * Unlike epoll_wait(), ppoll() goes on after SIGSTOP and SIGCONT. The epoll set is always polled,
 * and keeps each event that is not served. So a wake-up cannot be lost.
 *
 * A loop with one connection also polls its socket, which saves the look into the epoll set.
 */
static int sleep_for(struct client_loop *loop, const struct timespec *left)
{
	struct client_watch *only = only_watch(loop);
	struct pollfd fds[2] = { { .fd = loop->fd, .events = POLLIN } };

	if (only != NULL)
		fds[1] = (struct pollfd){ only->net.fd, (short)only->net.events,
					  0 };
	if (ppoll(fds, only != NULL ? 2 : 1, left, NULL) < 0)
		return -errno;
	loop->events[0] = (struct epoll_event){
		.events = (uint16_t)fds[1].revents,
		.data.ptr = only,
	};
	loop->event_count = fds[1].revents != 0 &&
			    petal_clock_now_ns() < loop->clock_ns;
	return 1;
}

int client_loop_poll(struct client_loop *loop, uint64_t deadline_ns)
{
	const struct client_wait wait = { .look = see_nothing,
					  .fd = loop->fd,
					  .due_ns = deadline_ns };
	int news;

	if (!client_polling_begin(&loop->polling))
		return 0;
	news = client_polling_wait(&loop->polling, &wait);
	return news < 0 ? news : news != CLIENT_NEWS_NONE;
}

int client_loop_sleep(struct client_loop *loop, uint64_t deadline_ns)
{
	uint64_t now_ns = deadline_ns == 0 ? 0 : petal_clock_now_ns();
	struct timespec left;

	if (now_ns >= deadline_ns)
		return 0;
	left = petal_clock_timespec(deadline_ns - now_ns);
	return sleep_for(loop,
			 deadline_ns == PETAL_CLOCK_NEVER ? nullptr : &left);
}

/* Opening and closing. */

static int open_descriptors(struct client_loop *loop)
{
	loop->fd = petal_descriptor_raise(epoll_create1(EPOLL_CLOEXEC));
	if (loop->fd < 0)
		return loop->fd;
	loop->clock.net.fd = petal_descriptor_raise(
		timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK));
	if (loop->clock.net.fd < 0)
		return loop->clock.net.fd;
	return client_loop_watch(loop, &loop->clock, loop->clock.net.fd,
				 EPOLLIN | EPOLLET);
}

int client_loop_open(struct client_loop **ret_loop)
{
	struct client_loop *loop = malloc(sizeof(*loop));
	int err;

	if (loop == NULL)
		return -ENOMEM;
	*loop = (struct client_loop){
		.references = 1,
		.pid = getpid(),
		.clock = { .ready = on_clock, .net.fd = -1 },
		.clock_ns = PETAL_CLOCK_NEVER,
	};
	client_list_init(&loop->due);
	client_list_init(&loop->later);
	client_list_init(&loop->unsent);
	client_list_init(&loop->dials);
	err = open_descriptors(loop);
	if (err < 0)
		client_loop_drop(loop);
	else
		*ret_loop = loop;
	return err;
}

void client_loop_drop(struct client_loop *loop)
{
	if (--loop->references > 0)
		return;
	client_loop_send(loop);
	PETAL_INVARIANT("loop.outlives_its_parts",
			client_list_is_empty(&loop->dials) &&
				loop->heart == NULL);
	if (loop->clock.net.fd >= 0)
		close(loop->clock.net.fd);
	if (loop->fd >= 0)
		close(loop->fd);
	tls_trust_close(loop->trust);
	free(loop);
}
