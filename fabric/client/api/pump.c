/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/api/pump.h"

#include <poll.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "shm/kernel/descriptor.h"

#define WATCH_MS 20
#define STEP_MS 5

/* Each thread holds it for reading while it works, and a fork for writing. */
static pthread_rwlock_t fork_lock = PTHREAD_RWLOCK_INITIALIZER;
static unsigned long forks;

static void before_fork(void)
{
	pthread_rwlock_wrlock(&fork_lock);
}

static void in_parent(void)
{
	pthread_rwlock_unlock(&fork_lock);
}

static void in_child(void)
{
	pthread_rwlock_init(&fork_lock, NULL);
	forks++;
}

static void watch_forks(void)
{
	pthread_atfork(before_fork, in_parent, in_child);
}

static bool runs_here(const struct client_pump *pump)
{
	return pump->has_thread && pump->forks == forks;
}

/* Needs the lock. Returns the timeout of the next wait, or 0 at the end. */
static int tick(struct client_pump *pump, uint64_t *seen_steps)
{
	if (pump->is_closing)
		return 0;
	if (pump->steps != *seen_steps) {
		*seen_steps = pump->steps;
		return WATCH_MS;
	}
	if (pump->is_needed)
		pump->is_needed = pump->step(pump->context);
	pump->is_asleep = !pump->is_needed;
	return pump->is_asleep ? -1 : STEP_MS;
}

static void *run(void *context)
{
	struct client_pump *pump = context;
	struct pollfd bell = { .fd = pump->bell_fd, .events = POLLIN };
	uint64_t seen_steps = 0;
	eventfd_t count;

	for (int timeout_ms = WATCH_MS; timeout_ms != 0;) {
		if (poll(&bell, 1, timeout_ms) > 0)
			eventfd_read(bell.fd, &count);
		timeout_ms = WATCH_MS;
		pthread_rwlock_rdlock(&fork_lock);
		/* A waiter would cost the program a system call at each unlock. */
		if (pthread_mutex_trylock(&pump->lock) == 0) {
			timeout_ms = tick(pump, &seen_steps);
			pthread_mutex_unlock(&pump->lock);
		}
		pthread_rwlock_unlock(&fork_lock);
	}
	return NULL;
}

/* After a failure, the next need tries again. */
static void start(struct client_pump *pump)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	sigset_t all, before;

	pump->bell_fd =
		petal_descriptor_raise(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
	if (pump->bell_fd < 0)
		return;
	pthread_once(&once, watch_forks);
	pthread_mutex_init(&pump->lock, NULL);
	pump->forks = forks;
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	pump->has_thread = pthread_create(&pump->thread, NULL, run, pump) == 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (!pump->has_thread)
		close(pump->bell_fd);
}

void client_pump_enter(struct client_pump *pump)
{
	if (pump->depth++ == 0 && runs_here(pump))
		pthread_mutex_lock(&pump->lock);
}

void client_pump_leave(struct client_pump *pump, bool is_needed)
{
	if (--pump->depth > 0)
		return;
	pump->is_needed = is_needed;
	if (!runs_here(pump)) {
		if (is_needed && !pump->has_thread && !pump->is_closing)
			start(pump);
		return;
	}
	if (is_needed && pump->is_asleep) {
		pump->is_asleep = false;
		pump->steps++; /* the program gets the first chance */
		eventfd_write(pump->bell_fd, 1);
	}
	pthread_mutex_unlock(&pump->lock);
}

void client_pump_close(struct client_pump *pump)
{
	client_pump_enter(pump);
	pump->is_closing = true;
	client_pump_leave(pump, false);
	if (runs_here(pump)) {
		eventfd_write(pump->bell_fd, 1);
		pthread_join(pump->thread, NULL);
	}
	if (pump->has_thread)
		close(pump->bell_fd);
	pump->has_thread = false;
}
