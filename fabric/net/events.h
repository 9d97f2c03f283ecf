/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_NET_EVENTS_H
#define PETAL_FABRIC_NET_EVENTS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/epoll.h>

/* The timers and watches of an event loop. Each is a field of its user, and begins as zeros. */

/* The timers form a pairing heap, so setting one needs no memory. Its root is the earliest. */
struct net_timer {
	uint64_t at_ns; /* 0: not set */
	struct net_timer *child, *next, *previous;
};

struct net_watch {
	int fd, epoll_fd;
	uint32_t events;
	bool is_set;
};

/* Sets or moves a timer. PETAL_CLOCK_NEVER stops it. */
void net_timer(struct net_timer **root, struct net_timer *timer,
	       uint64_t at_ns);

/* Watches @fd for @events of epoll, or changes them. Returns 0, or an error of the kernel. */
int net_watch(struct net_watch *watch, int epoll_fd, int fd, uint32_t events,
	      void *data);
/* Also clears @data in the @count events that the loop has not served yet. */
void net_unwatch(struct net_watch *watch, const void *data,
		 struct epoll_event *events, int count);

#endif
