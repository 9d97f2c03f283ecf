/* SPDX-License-Identifier: Apache-2.0 */
/* The step of a handle, and the functions that wait by stepping. */
#include <pthread.h>
#include <signal.h>
#include <sys/random.h>
#include <unistd.h>

#include "actors/durable/private.h"

/* So long a worker that stops tries to store its last turns. */
#define STOP_NS PETAL_S(10)
/* So long a close tries to give the worker's messages back. */
#define LEAVE_NS PETAL_S(1)
/* The end of virtual time, which leaves room for the time of day. */
#define LAST_NS (UINT64_MAX / 2)

int petal_durable_make(struct store *store, int err, const char *why,
		       struct petal_durable **ret_durable)
{
	struct petal_durable *durable = calloc(1, sizeof(*durable));

	*ret_durable = durable;
	if (durable != NULL) {
		worker_init(&durable->worker);
		TAILQ_INIT(&durable->caller.ended);
		TAILQ_INIT(&durable->caller.line);
		durable->key_mask = UINT64_MAX;
		durable->next_ns = PETAL_CLOCK_NEVER;
		if (err == 0 && getrandom(&durable->random,
					  sizeof(durable->random), 0) < 0) {
			err = -errno;
			why = "cannot get random bytes from the kernel";
		}
		if (err == 0) {
			durable->store = store;
			return 0;
		}
		durable->failure = durable_fail(durable, err, "%s", why);
	}
	if (store != NULL)
		store->operations->close(store);
	return durable == NULL ? -ENOMEM : err;
}

static bool has_stopped(const struct petal_durable *durable)
{
	struct store *store = durable->store;

	return durable->is_stopping && worker_is_idle(durable) &&
	       (store->operations->rest == NULL ||
		store->operations->rest(store));
}

/* The ring counts a lease that ends with its client as the death of a worker. */
static void leave(struct petal_durable *durable)
{
	uint64_t end_ns = durable_now_ns(durable) + LEAVE_NS;
	int err = 0;

	durable->is_stopping = durable->is_stepping = true;
	durable->store->notify = NULL;
	durable->store->is_leaving = true;
	worker_leave(durable);
	while (err == 0 || err == -EINTR) {
		worker_step(durable);
		if (has_stopped(durable) || durable_now_ns(durable) >= end_ns)
			return;
		err = durable_poll(durable, end_ns);
	}
}

void petal_durable_close(struct petal_durable *durable)
{
	if (durable == NULL)
		return;
	if (durable->store != NULL && !durable->is_abandoned) {
		caller_sweep(durable);
		if (durable->worker.kinds != NULL)
			leave(durable);
	}
	worker_close(durable);
	durable->is_stepping = true;
	if (durable->is_unsent && !durable->is_abandoned)
		durable_poll(durable, 0);
	if (durable->store != NULL)
		durable->store->operations->close(durable->store);
	durable->store = NULL;
	caller_drop_sweeps(&durable->caller);
	caller_step(durable);
	caller_forget(&durable->caller);
	worker_fini(&durable->worker);
	if (durable->proxies != NULL)
		durable->proxies->free(durable->proxies);
	blocks_fini(&durable->blocks);
	free(durable);
}

void petal_durable_abandon(struct petal_durable *durable)
{
	durable->is_abandoned = true;
	petal_durable_close(durable);
}

const char *petal_durable_why(const struct petal_durable *durable)
{
	const char *waits = NULL;

	if (durable == NULL)
		return DURABLE_NO_MEMORY;
	if (durable->store != NULL && !durable->has_news &&
	    durable->failure == 0)
		waits = durable->store->operations->waits(durable->store);
	return waits != NULL ? waits : durable->why;
}

int petal_durable_fd(const struct petal_durable *durable)
{
	return durable->store != NULL ? durable->store->fd : -1;
}

bool petal_durable_polls(struct petal_durable *durable)
{
	struct store *store = durable->store;

	return store != NULL && !durable->is_stepping &&
	       store->operations->polls != NULL &&
	       store->operations->polls(store);
}

/* Steps. */

static int begin_steps(struct petal_durable *durable)
{
	if (durable->store == NULL && durable->failure < 0)
		return durable->failure;
	if (durable->is_stepping)
		return durable_fail(
			durable, -EINVAL,
			"a handler or done() must not step or wait");
	durable->is_stepping = true;
	return 0;
}

/* A turn that has begun gets its time, also during a stop. Returns when to look again. */
static uint64_t follow_stop(struct petal_durable *durable)
{
	uint64_t now_ns = durable_now_ns(durable);

	if (worker_is_running(durable) || has_stopped(durable)) {
		durable->stop_ns = 0;
		return PETAL_CLOCK_NEVER;
	}
	if (durable->stop_ns == 0)
		durable->stop_ns = now_ns + STOP_NS;
	if (now_ns < durable->stop_ns)
		return durable->stop_ns;
	durable->failure = durable_fail(
		durable, -ETIMEDOUT,
		"the last turns were not stored within 10 s, and may run again");
	return PETAL_CLOCK_NEVER;
}

static int work(struct petal_durable *durable, uint64_t deadline_ns)
{
	uint64_t next_ns;
	int err;

	durable->has_news = false;
	err = durable_poll(durable, durable->is_due ? 0
						    : sooner(deadline_ns,
							     durable->next_ns));
	if (err == -EDEADLK && durable_is_virtual(durable))
		return durable_fail(
			durable, err,
			"the wait would never end, because no message or timer is left");
	if (err < 0 && err != -EINTR)
		durable->failure = durable_fail(
			durable, err,
			"the handle belongs to the parent process, expected a "
			"new one after a fork");
	caller_step(durable);
	durable->is_due = false;
	next_ns = worker_step(durable);
	if (durable->is_stopping && durable->failure == 0)
		next_ns = sooner(next_ns, follow_stop(durable));
	durable->next_ns = sooner(next_ns, caller_step(durable));
	return err;
}

/*
 * Leaves the calls that it starts to the next round, or to end_steps(). But in virtual time, it
 * does all that needs no time, so that a test can look at the outcome.
 */
static int round_of(struct petal_durable *durable, uint64_t deadline_ns)
{
	int err = work(durable, deadline_ns);

	while (durable_is_virtual(durable) && err == 0 &&
	       durable->failure == 0 && (durable->is_due || durable->is_unsent))
		err = work(durable, 0);
	return err;
}

/* Sends what was started, and lets the descriptor announce the remaining work. */
static void end_steps(struct petal_durable *durable)
{
	if (durable->is_unsent)
		durable_poll(durable, 0);
	durable->store->operations->alarm(
		durable->store,
		durable->is_due || durable->is_unsent ? 0 : durable->next_ns);
	durable->is_stepping = false;
}

int petal_durable_step(struct petal_durable *durable, uint64_t deadline_ns)
{
	int err = begin_steps(durable);

	if (err < 0)
		return err;
	err = round_of(durable, durable_deadline_ns(durable, deadline_ns));
	end_steps(durable);
	if (durable->failure < 0)
		return durable->failure;
	return has_stopped(durable) ? PETAL_DURABLE_STOPPED : err;
}

/* Virtual time. */

int petal_durable_advance(struct petal_durable *durable, uint64_t for_ns)
{
	int err =
		durable->store == NULL || durable_is_virtual(durable)
			? begin_steps(durable)
			: durable_fail(
				  durable, -EOPNOTSUPP,
				  "a cluster's time is real, expected the address 'memory:'");

	if (err < 0)
		return err;
	if (durable->goal_ns < durable_now_ns(durable))
		durable->goal_ns = durable_now_ns(durable);
	durable->goal_ns =
		sooner(petal_clock_after_ns(durable->goal_ns, for_ns), LAST_NS);
	round_of(durable, 0);
	while (durable->failure == 0 && !worker_is_running(durable) &&
	       durable_now_ns(durable) < durable->goal_ns)
		round_of(durable, durable->goal_ns);
	end_steps(durable);
	return durable->failure < 0         ? durable->failure
	       : worker_is_running(durable) ? PETAL_TURN_LATER
					    : 0;
}

int petal_durable_take(struct petal_durable *durable, const char *queue,
		       const void **ret_bytes)
{
	int length;

	if (durable->store == NULL || durable->store->operations->take == NULL)
		return durable_fail(
			durable, -EOPNOTSUPP,
			"a cluster's queues need a client, expected the address 'memory:'");
	length = durable->store->operations->take(durable->store, queue,
						  ret_bytes);
	return length < 0 ? durable_fail(durable, length,
					 "the queue '%.31s' is empty", queue)
			  : length;
}

/* Serving. */

/* A signal stops the first handle that serves. Those of other threads look at the count. */
static struct petal_u64 signals, first;
/* The signals are handled while any handle serves. A child of a fork has none at first. */
static pthread_mutex_t servers_lock = PTHREAD_MUTEX_INITIALIZER;
static unsigned servers;
static struct petal_u32 servers_pid;
static const int numbers[2] = { SIGTERM, SIGINT };

void petal_durable_stop(struct petal_durable *durable)
{
	durable->is_stopping = true;
	if (durable->store != NULL)
		durable->store->operations->wake(durable->store);
}

static void on_signal(int number)
{
	uintptr_t durable = petal_load(&first, PETAL_RELAXED);
	int saved = errno;

	if (petal_load(&servers_pid, PETAL_RELAXED) != (uint32_t)getpid()) {
		signal(number, SIG_DFL);
		raise(number);
		return;
	}
	petal_add(&signals, 1, PETAL_RELAXED);
	if (durable != 0) /* NOLINTNEXTLINE(performance-no-int-to-ptr) */
		petal_durable_stop((struct petal_durable *)durable);
	errno = saved;
}

/*
 * Replaces the action @from of both signals by @to. A second Ctrl-C ends the process. A second
 * SIGTERM does not, because scripts and service managers send one each for the same stop.
 */
static void swap_actions(void (*from)(int), void (*to)(int))
{
	struct sigaction action = { .sa_handler = to }, old;

	for (unsigned i = 0; i < 2; i++) {
		action.sa_flags = numbers[i] == SIGINT
					  ? (int)(SA_RESETHAND | SA_RESTART)
					  : SA_RESTART;
		if (sigaction(numbers[i], NULL, &old) == 0 &&
		    old.sa_handler == from)
			sigaction(numbers[i], &action, NULL);
	}
}

/* Returns whether a signal wakes this handle. */
static bool add_server(struct petal_durable *durable)
{
	uint32_t pid = (uint32_t)getpid();
	bool is_first;

	pthread_mutex_lock(&servers_lock);
	if (petal_load(&servers_pid, PETAL_RELAXED) != pid)
		servers = 0;
	is_first = servers++ == 0;
	if (is_first) {
		petal_store(&first, (uintptr_t)durable, PETAL_RELAXED);
		petal_store(&servers_pid, pid, PETAL_RELAXED);
		swap_actions(SIG_DFL, on_signal);
	}
	pthread_mutex_unlock(&servers_lock);
	return is_first;
}

static void remove_server(bool is_first)
{
	pthread_mutex_lock(&servers_lock);
	if (--servers == 0)
		swap_actions(on_signal, SIG_DFL);
	if (is_first)
		petal_store(&first, 0, PETAL_RELAXED);
	pthread_mutex_unlock(&servers_lock);
}

static int serve(struct petal_durable *durable, uint64_t look_ns)
{
	uint64_t seen = petal_load(&signals, PETAL_RELAXED);
	bool has_noticed = false; /* the stop */

	while (durable->failure == 0 && !has_stopped(durable)) {
		if (petal_load(&signals, PETAL_RELAXED) != seen)
			petal_durable_stop(durable);
		if (durable->is_stopping && !has_noticed)
			has_noticed = durable->is_due = true;
		round_of(durable,
			 petal_clock_after_ns(petal_clock_now_ns(), look_ns));
	}
	return durable->failure;
}

int petal_durable_serve(struct petal_durable *durable)
{
	int err = begin_steps(durable);
	bool is_first;

	if (err < 0)
		return err;
	if (durable_is_virtual(durable)) {
		round_of(durable, 0);
		err = durable->failure;
	} else if (durable->store->fd < 0) {
		/* A simulated process gets no signals. */
		err = serve(durable, PETAL_CLOCK_NEVER);
	} else {
		is_first = add_server(durable);
		err = serve(durable,
			    is_first ? PETAL_CLOCK_NEVER : PETAL_MS(200));
		remove_server(is_first);
	}
	end_steps(durable);
	return err;
}

/* Calls that wait. */

int petal_durable_run(struct petal_durable *durable,
		      struct petal_durable_call *call)
{
	int err = begin_steps(durable);
	bool has_signal = false;

	if (err < 0)
		return call->result = err;
	err = petal_durable_start(durable, call);
	if (err < 0) {
		durable->is_stepping = false;
		return call->result = err;
	}
	durable->caller.waited = call;
	while (durable->caller.waited != NULL) {
		err = round_of(durable, PETAL_CLOCK_NEVER);
		if (err == -EDEADLK || (err == -EINTR && !has_signal))
			petal_durable_cancel(durable, call);
		has_signal |= err == -EINTR;
	}
	end_steps(durable);
	if (has_signal &&
	    (call->result == -ETIMEDOUT || call->result == -EAGAIN)) {
		call->result = -EINTR;
		call->why = "a signal has ended the wait";
	}
	err = call->result;
	if (err < 0)
		durable_fail(durable, 0, "%s", call->why);
	if (call->done != NULL)
		call->done(call);
	return err;
}

int petal_durable_send(struct petal_durable *durable, const char *to,
		       const char *method, const void *bytes, size_t length,
		       uint64_t deadline_ns)
{
	struct petal_durable_call call = {
		.size = sizeof(call),
		.verb = PETAL_DURABLE_SEND,
		.to = to,
		.method = method,
		.bytes = bytes,
		.length = length,
		.deadline_ns = deadline_ns,
	};

	return petal_durable_run(durable, &call);
}

int petal_durable_ask(struct petal_durable *durable, const char *to,
		      const char *method, const void *bytes, size_t length,
		      uint64_t deadline_ns, const void **ret_answer)
{
	struct petal_durable_call call = {
		.size = sizeof(call),
		.verb = PETAL_DURABLE_ASK,
		.to = to,
		.method = method,
		.bytes = bytes,
		.length = length,
		.deadline_ns = deadline_ns,
	};
	int err = petal_durable_run(durable, &call);

	if (err < 0)
		return err;
	*ret_answer = call.answer;
	return (int)call.answer_length;
}
