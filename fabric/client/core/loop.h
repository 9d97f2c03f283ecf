/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_LOOP_H
#define PETAL_FABRIC_CLIENT_CORE_LOOP_H

#include "fabric/client/core/private.h"
#include "shm/invariant.h"

/**
 * DOC: loop - the descriptor, timers and connections that several clients share
 *
 * A loop serves a program's client, those of its shards, and those that were opened beside it. A
 * front and a heartbeat thread have one loop each. A step has these rounds:
 *
 *    descriptors -> each due client -> each connection with output -> due timers
 *                    ^_______________________________________________________|  while work is left
 *
 * A new call, an event or a timer makes its client due, so a step costs nothing for the others.
 *
 * One heap has all timers, and one timerfd stands for the earliest. The timerfd is only set to an
 * earlier time, because most calls end long before their deadlines.
 *
 * Always true: when a step sleeps or returns, the descriptor becomes readable for all later work.
 * client_loop_check() asserts that for tasks and timers. For the signals of petald, the check is
 * take__does_not_sleep_and_leaves_a_wake_up() of tests/system/polling.c.
 */

#define CLIENT_LOOP_EVENTS 64

/* Set run(), and zero the rest. client_list_remove() of the link cancels a task. */
struct client_task {
	void (*run)(struct client_task *task);
	struct client_list link;
	uint64_t round; /* in which it last ran */
};

struct client_loop {
	unsigned references;
	pid_t pid;
	bool is_stepping;
	unsigned ended; /* calls of the program, in this step */

	uint64_t round;
	/* Tasks: of clients for this round and for the next one, and of connections. */
	struct client_list due, later, unsent;

	struct net_timer *timers;
	struct client_watch clock;
	uint64_t clock_ns; /* when the timerfd fires */

	int fd;
	struct epoll_event events[CLIENT_LOOP_EVENTS];
	int event_count;
	uint64_t polled_ns;
	unsigned watches; /* with the clock */
	struct client_watch
		*latest; /* had the last event, apart from the clock; or NULL */
	struct client_polling polling; /* for the answers of fronts */

	struct client_list dials;   /* of slots.c */
	struct client_heart *heart; /* NULL: no client has needed heartbeats */
	struct tls_trust *trust;    /* NULL: no client has loaded a ca_file */
};

/* Returns 0 or an error of the kernel. The caller has the first reference. */
int client_loop_open(struct client_loop **ret_loop);
void client_loop_drop(struct client_loop *loop);
struct client_loop *client_loop(const struct petal_client *client);

/* Runs a client's task in this round, or in the next one if it has run already. */
static inline void client_loop_wake(struct client_loop *loop,
				    struct client_task *task)
{
	if (task->link.next == NULL)
		client_list_move(loop->is_stepping && task->round == loop->round
					 ? &loop->later
					 : &loop->due,
				 &task->link);
}

/* Runs a connection's task when all clients of the round have added their frames. */
static inline void client_loop_send_soon(struct client_loop *loop,
					 struct client_task *task)
{
	if (task->link.next == NULL)
		client_list_move(&loop->unsent, &task->link);
}

/* Runs those tasks. */
void client_loop_send(struct client_loop *loop);

/* Lets the descriptor become readable at @at_ns, or earlier. */
void client_loop_set_clock(struct client_loop *loop, uint64_t at_ns);

/* As client_watch() and client_unwatch(), for a watch that may belong to no client. */
int client_loop_watch(struct client_loop *loop, struct client_watch *watch,
		      int fd, uint32_t events);
void client_loop_unwatch(struct client_loop *loop, struct client_watch *watch);

/* Runs the rounds of a step. @polls: whether to serve the descriptors first. */
void client_loop_work(struct client_loop *loop, bool polls);
/* Lets the descriptor become readable for the tasks and timers that are left. */
void client_loop_arm(struct client_loop *loop);

/* Call this before a step sleeps or returns. */
static inline void client_loop_check(const struct client_loop *loop)
{
	PETAL_INVARIANT("loop.clock_is_set_for_later_work",
			loop->clock_ns == 0 ||
				(client_list_is_empty(&loop->due) &&
				 client_list_is_empty(&loop->unsent) &&
				 (loop->timers == NULL ||
				  loop->clock_ns <= loop->timers->at_ns)));
}

/* client_loop_work() and client_loop_arm(), for a loop whose owner is no client. */
void client_loop_step(struct client_loop *loop, bool is_readable);

/*
 * Polls the descriptor as the fronts allow. Returns 1 if it has news or the time is over; 0; or
 * -EINTR.
 */
int client_loop_poll(struct client_loop *loop, uint64_t deadline_ns);

/* Waits for the descriptor. Returns 1; 0 if the deadline had passed; or -EINTR. */
int client_loop_sleep(struct client_loop *loop, uint64_t deadline_ns);

#endif
