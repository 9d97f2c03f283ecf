/* SPDX-License-Identifier: Apache-2.0 */
/* The front's loop. The timers form a pairing heap, so setting one needs no memory. */
#include <errno.h>
#include <limits.h>

#include "fabric/front/front_private.h"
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
	struct epoll_event event = { .events = events, .data.ptr = watch };

	if (watch->is_set && watch->fd != fd)
		front_unwatch(front, watch);
	if (watch->is_set && watch->events == events)
		return 0;
	if (epoll_ctl(front->epoll_fd,
		      watch->is_set ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, fd,
		      &event) < 0)
		return -errno;
	watch->fd = fd;
	watch->events = events;
	watch->is_set = true;
	return 0;
}

void front_unwatch(struct front *front, struct front_watch *watch)
{
	if (!watch->is_set)
		return;
	epoll_ctl(front->epoll_fd, EPOLL_CTL_DEL, watch->fd, NULL);
	watch->is_set = false;
	for (int i = front->event_next; i < front->event_count; i++) {
		if (front->events[i].data.ptr == watch)
			front->events[i].data.ptr = NULL;
	}
}

/* Joins two heaps. A first child has its parent as "previous". */
static struct front_timer *meld(struct front_timer *one,
				struct front_timer *other)
{
	struct front_timer *root, *child;

	if (!one || !other)
		return one ? one : other;
	root = other->at_ns < one->at_ns ? other : one;
	child = root == one ? other : one;
	child->next = root->child;
	if (child->next)
		child->next->previous = child;
	child->previous = root;
	root->child = child;
	return root;
}

static struct front_timer *pop_sibling(struct front_timer **list)
{
	struct front_timer *first = *list;

	if (first) {
		*list = first->next;
		first->next = first->previous = NULL;
	}
	return first;
}

static struct front_timer *meld_siblings(struct front_timer *list)
{
	struct front_timer *pairs = NULL, *root = NULL;

	while (list) {
		struct front_timer *pair = pop_sibling(&list);

		pair = meld(pair, pop_sibling(&list));
		pair->next = pairs;
		pairs = pair;
	}
	while (pairs)
		root = meld(root, pop_sibling(&pairs));
	return root;
}

void front_timer(struct front *front, struct front_timer *timer, uint64_t at_ns)
{
	if (timer == front->timers) {
		front->timers = meld_siblings(timer->child);
	} else if (timer->previous) {
		if (timer->previous->child == timer)
			timer->previous->child = timer->next;
		else
			timer->previous->next = timer->next;
		if (timer->next)
			timer->next->previous = timer->previous;
		front->timers =
			meld(front->timers, meld_siblings(timer->child));
	}
	timer->child = timer->next = timer->previous = NULL;
	/* A timer that sets itself again must not keep this round from ending. */
	timer->at_ns = at_ns > front->now_ns ? at_ns : front->now_ns + 1;
	if (at_ns != PETAL_CLOCK_NEVER)
		front->timers = meld(front->timers, timer);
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

int front_run(struct front *front)
{
	for (front->is_stopped = false; !front->is_stopped;) {
		int count = epoll_wait(front->epoll_fd, front->events,
				       FRONT_EVENTS, sleep_ms(front));

		if (count < 0 && errno != EINTR)
			return -errno;
		front->now_ns = petal_clock_now_ns();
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
			struct front_timer *timer = front->timers;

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
