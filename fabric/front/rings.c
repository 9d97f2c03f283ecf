/* SPDX-License-Identifier: Apache-2.0 */
/* The rings in use. Each has one client, which all connections share. */
#include "fabric/front/rings.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/client/core/held.h"
#include "fabric/client/core/loop.h"
#include "fabric/client/remote/remote.h"
#include "fabric/client/shards/shards.h"
#include "fabric/front/front_private.h"
#include "shm/clock.h"
#include "shm/crc32c.h"

#define IDLE_NS PETAL_S(10)

struct front_ring {
	struct front *front;
	struct petal_client *client;
	char name[32];
	unsigned references;
	uint64_t dropped_ns; /* when the last reference ended */
	LIST_ENTRY(front_ring) link;
	/* The client sets this one. Only a timer closes a ring, so no event of it is left then. */
	struct front_watch signal;
	struct front_timer idle;
	struct remote_route route; /* the client writes it */
	/* The state that the followers know. */
	struct remote_route told_route;
	struct client_ring told;
	struct remote_route epoch_route; /* at the beginning of the epoch */
	uint32_t kept_epoch; /* the epoch before; UINT32_MAX: it had another primary */
	LIST_HEAD(, front_follower) followers;
};

static void ring_close(struct front_ring *ring)
{
	/* The last calls end here, and may drop their references. */
	petal_client_close(ring->client);
	front_timer(ring->front, &ring->idle, PETAL_CLOCK_NEVER);
	front_count(ring->front->counts, FRONT_RINGS_OPEN, -1);
	LIST_REMOVE(ring, link);
	free(ring);
}

static void ring_idle(struct front_timer *timer)
{
	struct front_ring *ring = FRONT_OF(timer, struct front_ring, idle);
	struct front *front = ring->front;

	if (ring->references > 0 ||
	    front->now_ns < ring->dropped_ns + IDLE_NS ||
	    front->now_ns < client_leases_ns(ring->client))
		front_timer(front, timer, front->now_ns + IDLE_NS);
	else
		ring_close(ring);
}

static void tell_of_absence(struct front_ring *ring)
{
	for (struct front_follower *one = LIST_FIRST(&ring->followers); one;
	     one = LIST_NEXT(one, link)) {
		if (one->away)
			one->away(one);
	}
}

static void ring_flushed(void *context)
{
	struct front_ring *ring = context;
	const struct client_ring *facts;

	if (client_map(ring->client) != 0 &&
	    petal_client_waits(ring->client) == -ETIMEDOUT)
		tell_of_absence(ring);
	facts = client_ring(ring->client);
	if (!facts ||
	    (memcmp(facts, &ring->told, sizeof(*facts)) == 0 &&
	     strcmp(ring->route.primary, ring->told_route.primary) == 0))
		return;
	if (facts->epoch != ring->told.epoch) {
		ring->kept_epoch = strcmp(ring->route.primary,
					  ring->epoch_route.primary) == 0
					   ? ring->told.epoch
					   : UINT32_MAX;
		ring->epoch_route = ring->route;
	}
	memcpy(&ring->told, facts, sizeof(*facts));
	ring->told_route = ring->route;
	for (struct front_follower *next, *one = LIST_FIRST(&ring->followers);
	     one; one = next) {
		next = LIST_NEXT(one, link);
		one->changed(one);
	}
}

static void step_clients(struct front_task *task)
{
	struct front *front = FRONT_OF(task, struct front, clients_step);
	bool is_readable = front->are_clients_readable;

	front->are_clients_readable = false;
	client_loop_step(front->clients, is_readable);
}

static void clients_ready(struct front_watch *watch, uint32_t)
{
	struct front *front = FRONT_OF(watch, struct front, clients_watch);

	front->are_clients_readable = true;
	front_soon(front, &front->clients_step);
}

/* A step that is under way serves the client, too. */
static void wake(struct front_ring *ring)
{
	client_wake(ring->client);
	if (!ring->front->clients->is_stepping)
		front_soon(ring->front, &ring->front->clients_step);
}

static void ring_signalled(struct front_watch *watch, uint32_t)
{
	wake(FRONT_OF(watch, struct front_ring, signal));
}

static int ring_open(struct front *front, const char *name,
		     struct front_ring **ret_ring)
{
	struct front_ring *ring = calloc(1, sizeof(*ring));
	int err;

	if (!ring)
		return -ENOMEM;
	ring->front = front;
	strcpy(ring->name, name);
	ring->signal.ready = ring_signalled;
	ring->idle.fire = ring_idle;
	err = client_open_shared(front->clients, front->dir, name, &ring->route,
				 &ring->client);
	if (err < 0) {
		petal_client_close(ring->client);
		free(ring);
		return err;
	}
	client_join(ring->client, front->epoll_fd, &ring->signal);
	client_follow(ring->client, ring_flushed, ring);
	wake(ring);
	front_timer(front, &ring->idle, front->now_ns + IDLE_NS);
	front_count(front->counts, FRONT_RINGS_OPEN, 1);
	*ret_ring = ring;
	return 0;
}

int front_ring(struct front *front, const char *name,
	       struct front_ring **ret_ring)
{
	size_t length = strlen(name);
	uint32_t chain = petal_crc32c(0, name, length) % FRONT_RING_CHAINS;
	struct front_ring *ring = LIST_FIRST(&front->rings[chain]);

	if (length >= sizeof(ring->name))
		return -EINVAL;
	while (ring && strcmp(ring->name, name) != 0)
		ring = LIST_NEXT(ring, link);
	if (!ring) {
		int err = ring_open(front, name, &ring);

		if (err < 0)
			return err;
		LIST_INSERT_HEAD(&front->rings[chain], ring, link);
	}
	ring->references++;
	*ret_ring = ring;
	return 0;
}

void front_ring_drop(struct front_ring *ring)
{
	ring->references--;
	ring->dropped_ns = ring->front->now_ns;
}

struct petal_client *front_ring_client(const struct front_ring *ring)
{
	return ring->client;
}

const char *front_ring_primary(const struct front_ring *ring)
{
	return ring->route.primary;
}

bool front_ring_is_here(const struct front_ring *ring)
{
	return ring->route.log != NULL;
}

bool front_ring_is_cut_off(const struct front_ring *ring)
{
	return ring->route.log &&
	       !petal_log_hands_out(ring->route.log, ring->front->now_ns);
}

bool front_ring_may_deliver(const struct front_ring *ring)
{
	return ring->route.log &&
	       petal_load(&ring->route.log->marks->courier_paused_ns,
			  PETAL_RELAXED) <= ring->front->now_ns;
}

void front_ring_follow(struct front_ring *ring, struct front_follower *follower)
{
	LIST_INSERT_HEAD(&ring->followers, follower, link);
	ring->route.is_followed = true;
}

void front_ring_unfollow(struct front_ring *ring,
			 struct front_follower *follower)
{
	LIST_REMOVE(follower, link);
	ring->route.is_followed = !LIST_EMPTY(&ring->followers);
}

void front_ring_resume(struct front_ring *ring, struct client_held *held)
{
	wake(ring);
	client_held_resume(held, ring->client, ring->kept_epoch);
}

int front_ring_start(struct front_ring *ring, struct petal_client_call *call)
{
	wake(ring);
	return petal_client_start(ring->client, call);
}

void front_ring_cancel(struct front_ring *ring, struct petal_client_call *call)
{
	wake(ring);
	petal_client_cancel(ring->client, call);
}

int front_rings_open(struct front *front)
{
	int err = client_loop_open(&front->clients);

	if (err < 0)
		return err;
	front->clients_watch.ready = clients_ready;
	front->clients_step.run = step_clients;
	err = front_watch(front, &front->clients_watch, front->clients->fd,
			  EPOLLIN);
	if (err < 0)
		client_loop_drop(front->clients);
	return err;
}

void front_rings_close(struct front *front)
{
	for (unsigned chain = 0; chain < FRONT_RING_CHAINS; chain++) {
		struct front_ring *ring = LIST_FIRST(&front->rings[chain]);

		while (ring) {
			struct front_ring *next = LIST_NEXT(ring, link);

			ring_close(ring);
			ring = next;
		}
	}
	client_loop_drop(front->clients);
}
