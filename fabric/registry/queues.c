/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Passes requests to the loop's thread, and events to the callers. Everything
 * here runs under the lock, and never waits.
 *
 * A compare-and-swap takes a free request, which waits in `queued` for the
 * loop. Its result waits in `done` for a poll. After that poll the request is
 * free again. Changed keys, a new leader and a failure are marks, which a poll
 * turns into events. The first mark makes the descriptor readable, until a poll
 * has taken everything.
 *
 * These things can go wrong:
 *
 * - All requests are in use. The next one is refused with -EAGAIN.
 * - More keys change than there is room for. They become one event without a
 *   key, which means "read all keys", and this is counted.
 * - The leader changes twice between two polls. Only the last leader is
 *   reported.
 * - The registry fails. The first failure is reported once, and refuses all
 *   later requests.
 */
#include "fabric/registry/private.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "shm/error.h"
#include "shm/invariant.h"

static_assert(PETAL_REGISTRY_INFLIGHT_MAX <= UINT8_MAX + 1, "slots are bytes");

static void fifo_push(struct registry_fifo *fifo, unsigned slot)
{
	unsigned at = (fifo->head + fifo->count) % PETAL_REGISTRY_INFLIGHT_MAX;

	/*
	 * There are as many places as requests, and each request is in one
	 * queue at most.
	 */
	PETAL_INVARIANT("registry.queue_is_never_full",
			fifo->count < PETAL_REGISTRY_INFLIGHT_MAX);
	fifo->slots[at] = (uint8_t)slot;
	fifo->count++;
}

static unsigned fifo_pop(struct registry_fifo *fifo)
{
	unsigned slot = fifo->slots[fifo->head];

	fifo->head = (fifo->head + 1) % PETAL_REGISTRY_INFLIGHT_MAX;
	fifo->count--;
	return slot;
}

/* Requests. */

static void request_move(struct registry_request *request,
			 enum registry_request_state from,
			 enum registry_request_state to)
{
	PETAL_INVARIANT("registry.request_is_in_one_place",
			request->state == from);
	request->state = to;
}

static struct registry_request *
request_free_find(struct petal_registry *registry)
{
	for (unsigned i = 0; i < PETAL_REGISTRY_INFLIGHT_MAX; i++)
		if (registry->requests[i].state == REGISTRY_REQUEST_FREE)
			return &registry->requests[i];
	return NULL;
}

/* Queues an encoded command. Called under the lock. */
int registry_request_put(struct petal_registry *registry,
			 struct raft_buffer command, uint64_t cookie)
{
	struct registry_request *request;

	if (registry->failed != 0)
		return registry->failed;
	if (registry->leader != registry->node)
		return -PETAL_ENOTLEADER;
	request = request_free_find(registry);
	if (request == NULL)
		return -EAGAIN;
	request->registry = registry;
	request->command = command;
	request->cookie = cookie;
	request_move(request, REGISTRY_REQUEST_FREE, REGISTRY_REQUEST_QUEUED);
	fifo_push(&registry->queued, (unsigned)(request - registry->requests));
	return 0;
}

struct registry_request *registry_request_next(struct petal_registry *registry)
{
	struct registry_request *request;

	if (registry->queued.count == 0)
		return NULL;
	request = &registry->requests[fifo_pop(&registry->queued)];
	request_move(request, REGISTRY_REQUEST_QUEUED, REGISTRY_REQUEST_RAFT);
	return request;
}

/* Noting events. */

/* Makes the descriptor readable, if it is not. Called under the lock. */
static void signal_events(struct petal_registry *registry)
{
	uint64_t one = 1;

	if (registry->signalled)
		return;
	registry->signalled = true;
	(void)!write(registry->event_fd, &one, sizeof(one));
}

void registry_note_changed(struct petal_registry *registry, const char *key)
{
	if (registry->all_changed)
		return;
	for (unsigned i = 0; i < registry->changed_count; i++)
		if (strcmp(registry->changed[i], key) == 0)
			return;
	if (registry->changed_count == PETAL_REGISTRY_CHANGED_MAX) {
		registry->all_changed = true;
		registry->changed_count = 0;
		registry->changed_overflows++;
	} else {
		memcpy(registry->changed[registry->changed_count++], key,
		       PETAL_REGISTRY_KEY_MAX + 1);
	}
	signal_events(registry);
}

void registry_note_all_changed(struct petal_registry *registry)
{
	registry->all_changed = true;
	registry->changed_count = 0;
	signal_events(registry);
}

void registry_note_leader(struct petal_registry *registry, uint32_t leader)
{
	if (registry->leader == leader)
		return;
	registry->leader = leader;
	registry->leader_changed = true;
	signal_events(registry);
}

void registry_note_failed(struct petal_registry *registry, int failed)
{
	if (registry->failed != 0)
		return;
	registry->failed = failed;
	registry->failed_changed = true;
	signal_events(registry);
}

void registry_note_resumed(struct petal_registry *registry)
{
	registry->failed = 0;
	registry->failed_changed = true;
	signal_events(registry);
}

void registry_note_done(struct petal_registry *registry,
			struct registry_request *request, int status,
			uint64_t version)
{
	request_move(request, REGISTRY_REQUEST_RAFT, REGISTRY_REQUEST_DONE);
	request->status = status;
	request->version = version;
	fifo_push(&registry->done, (unsigned)(request - registry->requests));
	signal_events(registry);
}

/* Polling events. */

static void event_applied(struct petal_registry *registry,
			  struct petal_registry_event *event)
{
	struct registry_request *request =
		&registry->requests[fifo_pop(&registry->done)];

	event->type = PETAL_REGISTRY_APPLIED;
	event->status = request->status;
	event->cookie = request->cookie;
	event->version = request->version;
	request_move(request, REGISTRY_REQUEST_DONE, REGISTRY_REQUEST_FREE);
}

static void event_changed(struct petal_registry *registry,
			  struct petal_registry_event *event)
{
	event->type = PETAL_REGISTRY_CHANGED;
	if (registry->all_changed)
		registry->all_changed = false;
	else
		memcpy(event->key, registry->changed[--registry->changed_count],
		       sizeof(event->key));
}

/* Returns the next event, or false. Called under the lock. */
static bool event_take(struct petal_registry *registry,
		       struct petal_registry_event *event)
{
	*event = (struct petal_registry_event){ 0 };
	if (registry->failed_changed) {
		registry->failed_changed = false;
		event->type = registry->failed != 0 ? PETAL_REGISTRY_FAILED
						    : PETAL_REGISTRY_RESUMED;
		event->status = registry->failed;
	} else if (registry->leader_changed) {
		registry->leader_changed = false;
		event->type = PETAL_REGISTRY_LEADER;
		event->node = registry->leader;
	} else if (registry->done.count > 0) {
		event_applied(registry, event);
	} else if (registry->all_changed || registry->changed_count > 0) {
		event_changed(registry, event);
	} else {
		return false;
	}
	return true;
}

unsigned registry_events_take(struct petal_registry *registry,
			      struct petal_registry_event *events, unsigned max)
{
	unsigned taken = 0;
	uint64_t drained;

	while (taken < max && event_take(registry, &events[taken]))
		taken++;
	/*
	 * All events were taken. So the descriptor is readable again only when
	 * a new one comes.
	 */
	if (taken < max && registry->signalled) {
		registry->signalled = false;
		(void)!read(registry->event_fd, &drained, sizeof(drained));
	}
	return taken;
}
