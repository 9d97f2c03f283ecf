/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_API_PUMP_H
#define PETAL_FABRIC_CLIENT_API_PUMP_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: pump - a thread that steps a client while its program computes
 *
 * A call usually leaves with one step. After a failover or a change of the ring, it needs several
 * round trips, and the program may not step again before a lease ends. So if such calls are in
 * flight and the program has not stepped for 20 ms, this thread steps every 5 ms.
 *
 * The program brackets each use of the client with client_pump_enter() and client_pump_leave(),
 * which may nest. The thread starts at the first need, and blocks all signals. A fork waits for
 * the thread's step, so a child can close the client.
 */

/* Set @step and @context, and zero the rest. */
struct client_pump {
	/* Runs in the thread. Returns whether more steps are needed. */
	bool (*step)(void *context);
	void *context;
	uint64_t steps; /* the program counts its own, inside the bracket */

	unsigned depth;
	bool has_thread;
	unsigned long forks; /* at the start of the thread */
	pthread_t thread;
	int bell_fd;
	pthread_mutex_t lock;
	bool is_needed, is_asleep, is_closing;
};

void client_pump_enter(struct client_pump *pump);
/* @is_needed: calls are in flight that must not wait for the program's next step. */
void client_pump_leave(struct client_pump *pump, bool is_needed);
/* Ends the thread, outside any bracket. Later brackets do nothing. */
void client_pump_close(struct client_pump *pump);

#endif
