/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/net/events.h"

#include <errno.h>
#include <stddef.h>

#include "shm/clock.h"

/* Joins two heaps. A first child has its parent as "previous". */
static struct net_timer *meld(struct net_timer *one, struct net_timer *other)
{
	struct net_timer *root, *child;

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

static struct net_timer *pop_sibling(struct net_timer **list)
{
	struct net_timer *first = *list;

	if (first) {
		*list = first->next;
		first->next = first->previous = NULL;
	}
	return first;
}

static struct net_timer *meld_siblings(struct net_timer *list)
{
	struct net_timer *pairs = NULL, *root = NULL;

	while (list) {
		struct net_timer *pair = pop_sibling(&list);

		pair = meld(pair, pop_sibling(&list));
		pair->next = pairs;
		pairs = pair;
	}
	while (pairs)
		root = meld(root, pop_sibling(&pairs));
	return root;
}

void net_timer(struct net_timer **root, struct net_timer *timer, uint64_t at_ns)
{
	if (timer == *root) {
		*root = meld_siblings(timer->child);
	} else if (timer->previous) {
		if (timer->previous->child == timer)
			timer->previous->child = timer->next;
		else
			timer->previous->next = timer->next;
		if (timer->next)
			timer->next->previous = timer->previous;
		*root = meld(*root, meld_siblings(timer->child));
	}
	*timer = (struct net_timer){ 0 };
	if (at_ns == PETAL_CLOCK_NEVER)
		return;
	timer->at_ns = at_ns == 0 ? 1 : at_ns;
	*root = meld(*root, timer);
}

int net_watch(struct net_watch *watch, int epoll_fd, int fd, uint32_t events,
	      void *data)
{
	struct epoll_event event = { .events = events, .data.ptr = data };

	if (watch->is_set && watch->events == events)
		return 0;
	if (epoll_ctl(epoll_fd, watch->is_set ? EPOLL_CTL_MOD : EPOLL_CTL_ADD,
		      fd, &event) < 0)
		return -errno;
	*watch = (struct net_watch){ fd, epoll_fd, events, true };
	return 0;
}

void net_unwatch(struct net_watch *watch, const void *data,
		 struct epoll_event *events, int count)
{
	if (!watch->is_set)
		return;
	if (watch->epoll_fd >= 0)
		epoll_ctl(watch->epoll_fd, EPOLL_CTL_DEL, watch->fd, NULL);
	watch->is_set = false;
	for (int i = 0; i < count; i++) {
		if (events[i].data.ptr == data)
			events[i].data.ptr = NULL;
	}
}
