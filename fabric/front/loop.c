/* SPDX-License-Identifier: Apache-2.0 */
/* The front's loop. */
#include <errno.h>
#include <limits.h>
#include <sched.h>

#include "fabric/front/front_private.h"
#include "fabric/log/poll.h"
#include "shm/clock.h"

/* Tasks make other tasks due. After so many generations, the descriptors have their turn. */
#define GENERATIONS 8u

int front_loop_init(struct front *front)
{
	front->tasks.next = front->tasks.previous = &front->tasks;
	front->now_ns = petal_clock_now_ns();
	front->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	return front->epoll_fd < 0 ? -errno : 0;
}

uint64_t front_now_ns(const struct front *front)
{
	return front->now_ns;
}

int front_watch(struct front *front, struct front_watch *watch, int fd,
		uint32_t events)
{
	if (watch->net.fd != fd)
		front_unwatch(front, watch);
	return net_watch(&watch->net, front->epoll_fd, fd, events, watch);
}

void front_unwatch(struct front *front, struct front_watch *watch)
{
	net_unwatch(&watch->net, watch, front->events + front->event_next,
		    front->event_count - front->event_next);
}

void front_timer(struct front *front, struct front_timer *timer, uint64_t at_ns)
{
	/* A timer that sets itself again must not keep this round from ending. */
	net_timer(&front->timers, &timer->net,
		  at_ns > front->now_ns ? at_ns : front->now_ns + 1);
}

static void append(struct front_task *head, struct front_task *task)
{
	task->next = head;
	task->previous = head->previous;
	head->previous->next = task;
	head->previous = task;
}

void front_soon(struct front *front, struct front_task *task)
{
	if (!task->next)
		append(&front->tasks, task);
}

void front_cancel(struct front_task *task)
{
	if (!task->next)
		return;
	task->previous->next = task->next;
	task->next->previous = task->previous;
	task->next = task->previous = NULL;
}

static bool has_tasks(const struct front *front)
{
	return front->tasks.next != &front->tasks;
}

static void run_tasks(struct front *front)
{
	for (unsigned i = 0; i < GENERATIONS && has_tasks(front); i++) {
		struct front_task end = { 0 };

		append(&front->tasks, &end);
		while (front->tasks.next != &end) {
			struct front_task *task = front->tasks.next;

			front_cancel(task);
			task->run(task);
		}
		front_cancel(&end);
	}
}

static int sleep_ms(const struct front *front)
{
	uint64_t now_ns, ms;

	if (has_tasks(front))
		return 0;
	if (!front->timers)
		return -1;
	now_ns = petal_clock_now_ns();
	if (front->timers->at_ns <= now_ns)
		return 0;
	ms = (front->timers->at_ns - now_ns - 1) / PETAL_MS(1) + 1;
	return ms < INT_MAX ? (int)ms : INT_MAX;
}

int front_run(struct front *front, uint16_t poll_us)
{
	struct petal_poll poll = { 0 };

	for (front->is_stopped = false; !front->is_stopped;) {
		bool polls = !has_tasks(front) &&
			     petal_poll_goes_on(&poll, poll_us, front->now_ns);
		int count;

		if (polls)
			sched_yield();
		count = epoll_wait(front->epoll_fd, front->events, FRONT_EVENTS,
				   polls ? 0 : sleep_ms(front));
		if (count < 0 && errno != EINTR)
			return -errno;
		front->now_ns = petal_clock_now_ns();
		if (count > 0)
			petal_poll_begin(&poll, poll_us, front->now_ns);
		front->event_next = 0;
		front->event_count = count;
		while (front->event_next < count) {
			struct epoll_event event =
				front->events[front->event_next++];
			struct front_watch *watch = event.data.ptr;

			if (watch)
				watch->ready(watch, event.events);
		}
		while (front->timers && front->timers->at_ns <= front->now_ns) {
			struct front_timer *timer = FRONT_OF(
				front->timers, struct front_timer, net);

			front_timer(front, timer, PETAL_CLOCK_NEVER);
			timer->fire(timer);
		}
		run_tasks(front);
	}
	return 0;
}

void front_stop(struct front *front)
{
	front->is_stopped = true;
}
