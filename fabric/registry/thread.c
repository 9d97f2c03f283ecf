/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The loop. After open, C-Raft runs only here.
 *
 * A wake-up gives the queued requests to C-Raft, and their results are noted.
 * watch() runs each time just before the loop sleeps. So it sees each change
 * that a callback has made, and nothing has to be polled. A new leader first
 * sends a barrier. It says that it leads when the barrier is committed.
 *
 * These things can go wrong:
 *
 * - This member loses the leadership. Requests that C-Raft had end with
 *   -PETAL_EUNKNOWN, and all others with -PETAL_ENOTLEADER.
 * - The disk fails, or a command or a snapshot cannot be read. watch() stops
 *   C-Raft. The thread goes on until close, to answer requests. After a failure
 *   of the disk, resume.c starts C-Raft again.
 * - The thread hangs in the disk while the registry is closed. After CLOSE_S
 *   the caller goes on without it.
 *
 * C-Raft is closed first, and answers its requests. Then the transport and the
 * other handles are closed. The loop ends when there are none left. If open
 * fails, the same steps happen in the caller's thread.
 */
#include "fabric/registry/private.h"

#include <errno.h>
#include <string.h>
#include <time.h>

#include "fabric/registry/craft.h"
#include "fabric/registry/generation.h"
#include "shm/clock.h"
#include "shm/error.h"

/* How many seconds close waits for a thread that hangs in its disk. */
#define CLOSE_S 30
/* How long each voter waits for the election of the voter before it. */
#define PATIENCE_MS 50
/*
 * How much later each voter tries again, if the first elections failed because
 * of slow disks.
 */
#define AGAIN_MS 200

/* Requests. */

static void apply_cb(struct raft_apply *apply, int status, void *result)
{
	struct registry_request *request = apply->data;
	struct petal_registry *registry = request->registry;
	struct petal_registry_outcome *outcome = result;

	registry_lock(registry);
	if (status == 0)
		registry_note_done(registry, request, outcome->status,
				   outcome->version);
	else
		registry_note_done(registry, request, -PETAL_EUNKNOWN, 0);
	registry_unlock(registry);
}

/* Returns the error for a request that C-Raft has refused. */
static int refusal(int raft_err)
{
	switch (raft_err) {
	case RAFT_NOTLEADER:
	case RAFT_SHUTDOWN:
	case RAFT_NOSPACE: /* the disks of most members are full */
		return -PETAL_ENOTLEADER;
	case RAFT_NOMEM:
		return -ENOMEM;
	default:
		return -PETAL_EUNKNOWN;
	}
}

static void request_start(struct petal_registry *registry,
			  struct registry_request *request)
{
	int err = RAFT_NOTLEADER;

	request->apply.data = request;
	if (registry->raft_open && !registry->raft_closing &&
	    !registry_recovery_is_due(registry))
		err = raft_apply(&registry->raft, &request->apply,
				 &request->command, 1, apply_cb);
	if (err == 0)
		return;
	raft_free(request->command.base);
	registry_lock(registry);
	registry_note_done(registry, request, refusal(err), 0);
	registry_unlock(registry);
}

/* Gives a request to C-Raft. Returns false if none waits. */
static bool request_pass(struct petal_registry *registry)
{
	struct registry_request *request;

	registry_lock(registry);
	request = registry_request_next(registry);
	registry_unlock(registry);
	if (request != NULL)
		request_start(registry, request);
	return request != NULL;
}

/* A lost leader. */

/* Returns how many voters try before this one if that leader is lost. */
static unsigned rank_without(const struct petal_registry *registry,
			     uint32_t leader)
{
	const struct petal_registry_transport *t = &registry->transport;
	unsigned rank = 0;

	for (unsigned i = 0; i < t->member_count; i++)
		rank += !t->members[i].stands_by &&
			t->members[i].node < registry->node &&
			t->members[i].node != leader;
	return rank;
}

static void patience_cb(uv_timer_t *timer)
{
	struct petal_registry *registry = timer->data;
	unsigned rank = rank_without(registry, registry->missed);

	if (registry->raft_open && !registry->raft_closing)
		registry_raft_succeed(registry, registry->missed,
				      (rank + 1) * AGAIN_MS);
}

/*
 * Starts the timer for an election after the loss of a leader. The voters try
 * one after the other, because otherwise they would share the votes.
 */
static void see_who_is_gone(struct petal_registry *registry)
{
	uint32_t gone;

	registry_lock(registry);
	gone = registry->gone;
	registry->gone = 0;
	registry_unlock(registry);
	if (gone == 0 || registry->handles_closing)
		return;
	registry->missed = gone;
	uv_timer_start(&registry->patience, patience_cb,
		       rank_without(registry, gone) * PATIENCE_MS, 0);
}

static void try_links(struct petal_registry *registry)
{
	uint64_t doubted;

	registry_lock(registry);
	doubted = registry->links_doubted;
	registry->links_doubted = 0;
	registry_unlock(registry);
	if (!registry->raft_open || registry->raft_closing)
		return;
	for (unsigned i = 0; i < registry->member_count; i++)
		if (doubted >> i & 1)
			registry_raft_try(registry,
					  &registry->transport.members[i]);
}

static void wake_cb(uv_async_t *async)
{
	try_links(async->data);
	see_who_is_gone(async->data);
	/*
	 * This ends, because there are only so many requests, and each one
	 * waits for a poll before it is used again.
	 */
	while (request_pass(async->data))
		continue;
}

/* Leadership and failure. */

static void raft_closed(struct raft *raft)
{
	struct petal_registry *registry = raft->data;

	registry->raft_open = false;
}

static void raft_stop(struct petal_registry *registry)
{
	if (!registry->raft_open || registry->raft_closing)
		return;
	registry->raft_closing = true;
	raft_close(&registry->raft, raft_closed);
}

static void barrier_cb(struct raft_barrier *barrier, int status)
{
	struct petal_registry *registry = barrier->data;

	registry->barrier_pending = false;
	if (status == 0)
		registry->ready_term = registry->barrier_term;
}

/*
 * Whether this member leads, and knows all committed entries. A new leader may
 * have entries of earlier terms. It cannot know whether they are committed
 * before an entry of its own term is. The barrier is that entry.
 */
static bool leading(struct petal_registry *registry)
{
	struct raft *raft = &registry->raft;

	if (registry->ready_term == raft->current_term)
		return true;
	if (!registry->barrier_pending) {
		registry->barrier.data = registry;
		registry->barrier_term = raft->current_term;
		registry->barrier_index = raft_last_index(raft) + 1;
		memset(registry->followers, 0, sizeof(registry->followers));
		registry->barrier_pending = true;
		/*
		 * If memory was missing, this is tried again in the next turn.
		 */
		if (raft_barrier(raft, &registry->barrier, barrier_cb) != 0)
			registry->barrier_pending = false;
	}
	/* With a single voter the barrier is committed at once. */
	return registry->ready_term == raft->current_term;
}

static uint32_t leader_now(struct petal_registry *registry)
{
	const char *address;
	raft_id id = 0;

	if (!registry->raft_open || registry->raft_closing || registry->sealed)
		return 0;
	if (raft_state(&registry->raft) != RAFT_LEADER) {
		raft_leader(&registry->raft, &id, &address);
		return registry_ticks_miss_leader(registry) ? 0 : (uint32_t)id;
	}
	if (!leading(registry))
		return 0;
	if (!registry_recovery_is_due(registry))
		return registry->node;
	registry_recovery_record(registry);
	return 0;
}

static void handles_close(struct petal_registry *registry)
{
	if (registry->handles_closing)
		return;
	registry->handles_closing = true;
	petal_registry_transport_fini(&registry->transport);
	uv_close((uv_handle_t *)&registry->async, NULL);
	uv_close((uv_handle_t *)&registry->prepare, NULL);
	uv_close((uv_handle_t *)&registry->patience, NULL);
	uv_close((uv_handle_t *)&registry->ticks, NULL);
	uv_close((uv_handle_t *)&registry->ask, NULL);
	uv_close((uv_handle_t *)&registry->again, NULL);
}

static void watch(uv_prepare_t *prepare)
{
	struct petal_registry *registry = prepare->data;
	uint32_t leader = leader_now(registry);
	bool failed, closing;

	if (leader == registry->node)
		registry_raft_announce(registry);
	registry_raft_tell_failed_sends(registry);
	if (registry->raft_open)
		registry_ticks_look(registry);
	if (registry->raft_open && !registry->raft_closing)
		registry_raft_check_room(registry);
	registry_lock(registry);
	if (registry->raft_open && !registry->raft_closing &&
	    (raft_state(&registry->raft) == RAFT_UNAVAILABLE ||
	     craft_write_failed(&registry->io)))
		registry_note_failed(registry, -PETAL_EDISK);
	failed = registry->failed != 0;
	closing = registry->closing;
	registry_note_leader(registry, failed || closing ? 0 : leader);
	registry_unlock(registry);

	/* Its key is needed again. */
	registry->transport.goes_on |=
		!closing && registry_resume_may_follow(registry->failed);
	if (failed || closing || registry_generation_ends(registry))
		raft_stop(registry);
	if (closing && !registry->raft_open)
		handles_close(registry);
	else if (!closing)
		registry_generation_next(registry);
	if (!closing)
		registry_resume_look(registry);
}

/* The loop. */

int registry_loop_open(struct petal_registry *registry,
		       const struct petal_registry_options *options)
{
	int err = uv_loop_init(&registry->loop);

	if (err != 0)
		return err;
	err = uv_async_init(&registry->loop, &registry->async, wake_cb);
	if (err != 0) {
		uv_loop_close(&registry->loop);
		return err;
	}
	uv_timer_init(&registry->loop, &registry->patience);
	registry->patience.data = registry;
	uv_timer_init(&registry->loop, &registry->again);
	registry->again.data = registry;
	uv_timer_init(&registry->loop, &registry->ticks);
	registry->ticks.data = registry;
	uv_prepare_init(&registry->loop, &registry->prepare);
	uv_prepare_start(&registry->prepare, watch);
	registry->async.data = registry;
	registry->prepare.data = registry;
	petal_registry_transport_init(&registry->transport, &registry->loop,
				      options);
	registry_ask_init(registry);
	registry_generation_init(registry);
	return 0;
}

/*
 * Closes everything that is open, by watch(). The thread has ended, or there
 * was none.
 */
void registry_loop_close(struct petal_registry *registry)
{
	registry->closing = true;
	uv_run(&registry->loop, UV_RUN_DEFAULT);
	if (registry->io_open)
		raft_uv_close(&registry->io);
	registry_generation_close(registry);
	uv_loop_close(&registry->loop);
}

/* The thread. */

static void *thread_main(void *arg)
{
	struct petal_registry *registry = arg;

	uv_run(&registry->loop, UV_RUN_DEFAULT);
	registry_lock(registry);
	registry->ended = true;
	pthread_cond_signal(&registry->ended_cond);
	registry_unlock(registry);
	return NULL;
}

int registry_thread_start(struct petal_registry *registry)
{
	return -pthread_create(&registry->thread, NULL, thread_main, registry);
}

/*
 * Tells the thread to close, and waits for its end. Returns false if it hangs.
 */
bool registry_thread_end(struct petal_registry *registry)
{
	struct timespec deadline =
		petal_clock_timespec(petal_clock_now_ns() + PETAL_S(CLOSE_S));
	bool ended;
	int err = 0;

	registry_lock(registry);
	registry->closing = true;
	uv_async_send(&registry->async);
	while (!registry->ended && err == 0)
		err = pthread_cond_timedwait(&registry->ended_cond,
					     &registry->lock, &deadline);
	ended = registry->ended;
	registry_unlock(registry);
	return ended;
}
