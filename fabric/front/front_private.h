/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_FRONT_PRIVATE_H
#define PETAL_FABRIC_FRONT_FRONT_PRIVATE_H

#include <sys/queue.h>

#include "fabric/front/budget.h"
#include "fabric/front/seed.h"

#define FRONT_EVENTS 256
#define FRONT_RING_CHAINS 1024u

struct front {
	int epoll_fd;
	bool is_stopped;
	uint64_t now_ns;
	/* The events of this round. front_unwatch() clears those of its watch. */
	struct epoll_event events[FRONT_EVENTS];
	int event_next, event_count;
	struct net_timer *timers; /* root of a pairing heap */
	struct front_task tasks;  /* head of a circular list */

	struct client_loop *clients; /* of the rings */
	struct front_watch clients_watch;
	bool are_clients_readable; /* in this round */
	struct front_task clients_step;
	LIST_HEAD(, front_ring) rings[FRONT_RING_CHAINS];
	LIST_HEAD(, courier) couriers;
	struct front_budget budget;

	char *dir;
	struct front_counts *counts;
	struct front_watch door, relay;
	struct front_timer door_rest;
	TAILQ_HEAD(, front_stranger) strangers; /* the oldest first */
	unsigned stranger_count;
	struct {
		front_adopt *adopt;
		void *context;
	} servers[FRONT_SPEECHES];
};

int front_loop_init(struct front *front);
int front_rings_open(struct front *front);
void front_rings_close(struct front *front);

#endif
