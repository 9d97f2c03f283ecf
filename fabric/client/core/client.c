/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The part of a client that all backends share. Its loop (loop.h) flushes it whenever it has new
 * calls, events or timers.
 *
 * A step that may wait polls a ring in shared memory first (polling.h), and meanwhile asks for no
 * signal and sets no timerfd.
 */
#include <errno.h>
#include <jansson.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/client/local/asks.h"
#include "fabric/client/core/confirm.h"
#include "fabric/client/local/cut.h"
#include "fabric/client/core/tags.h"
#include "fabric/client/core/state.h"
#include "fabric/ring/private.h"
#include "fabric/client/remote/remote.h"
#include "fabric/client/shards/shards.h"
#include "fabric/log/hash_slots.h"
#include "fabric/log/stamps.h"
#include "fabric/ring/dial.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define POLL_NS PETAL_MS(1)
/* So long a front looks for a ring that nobody calls. */
#define FOLLOW_NS PETAL_S(60)

/* A client serves a queue if one of so many latest takes was from it. */
#define SERVED_TAKES 1024u

/* A fork raises this count in the child. Unlike getpid(), a look at it needs no system call. */
static unsigned long forks;

static void count_fork(void)
{
	forks++;
}

__attribute__((constructor)) static void watch_forks(void)
{
	pthread_atfork(NULL, NULL, count_fork);
}

/* A child shares the descriptors and the openings of its parent, so it must leave them alone. */
static int refuse_child(struct petal_client *client)
{
	return client_fail(client, -EINVAL,
			   "the client and its messages belong to the parent "
			   "process, expected a new client after a fork");
}

int client_check_open(struct petal_client *client)
{
	if (client->forks != forks)
		return refuse_child(client);
	if (client->backend == NULL)
		return client_fail(
			client, -EINVAL,
			"the client is closed, or could not be opened");
	return 0;
}

/* Timers. */

static void set_timer(struct petal_client *client, struct client_timer *timer,
		      uint64_t at_ns)
{
	client->timers -= timer->net.at_ns != 0;
	client->timers += at_ns != PETAL_CLOCK_NEVER;
	timer->client = client;
	net_timer(&client->loop->timers, &timer->net, at_ns);
}

void client_timer(struct petal_client *client, struct client_timer *timer,
		  uint64_t at_ns)
{
	if (at_ns == PETAL_CLOCK_NEVER && timer->net.at_ns == 0)
		return;
	set_timer(client, timer, at_ns);
	if (!client->loop->is_stepping)
		client_loop_set_clock(client->loop, at_ns);
}

/* Returns false without memory. */
static bool reserve_deadline(struct petal_client *client)
{
	struct client_deadline *deadline;

	if (client->unused != NULL)
		return true;
	deadline = calloc(1, sizeof(*deadline));
	if (deadline == NULL)
		return false;
	deadline->older = client->newest;
	client->newest = client->unused = deadline;
	return true;
}

static struct client_deadline *take_deadline(struct petal_client *client)
{
	struct client_deadline *deadline = client->unused;

	client->unused = deadline->next;
	return deadline;
}

static void return_deadline(struct petal_client *client,
			    struct client_deadline *deadline)
{
	deadline->call = NULL;
	deadline->is_piece = deadline->is_recalled = false;
	deadline->next = client->unused;
	client->unused = deadline;
}

/* The loop. */

struct client_loop *client_loop(const struct petal_client *client)
{
	return client->loop;
}

void client_wake(struct petal_client *client)
{
	client_loop_wake(client->loop, &client->task);
}

void client_follow(struct petal_client *client, void (*flushed)(void *context),
		   void *context)
{
	client->flushed = flushed;
	client->follower = context;
}

int client_watch(struct petal_client *client, struct client_watch *watch,
		 int fd, uint32_t events)
{
	watch->client = client;
	return watch->ready == NULL && client->joined_fd >= 0
		       ? net_watch(&watch->net, client->joined_fd, fd, events,
				   client->joined_data)
		       : client_loop_watch(client->loop, watch, fd, events);
}

void client_unwatch(struct petal_client *client, struct client_watch *watch)
{
	client_loop_unwatch(client->loop, watch);
}

void client_join(struct petal_client *client, int epoll_fd, void *data)
{
	client->joined_fd = epoll_fd;
	client->joined_data = data;
}

int petal_client_fd(const struct petal_client *client)
{
	return client->loop == NULL ? -1 : client->loop->fd;
}

/* The knowledge of a client. */

int client_fail(struct petal_client *client, int err, const char *format, ...)
{
	char why[sizeof(client->why)];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(why, sizeof(why), format, arguments);
	va_end(arguments);
	memcpy(client->why, why, strlen(why) + 1);
	return err;
}

void client_wait_for(struct petal_client *client, int waits, const char *why)
{
	client->waits = waits;
	if (why == NULL)
		return;
	snprintf(client->waits_why, sizeof(client->waits_why), "%s", why);
	client_fail(client, 0, "%s", why);
}

/* Returns the client itself, or an inner one that has a reason to wait. */
static const struct petal_client *waiter_of(const struct petal_client *client)
{
	const struct petal_client *inner =
		client->shards == NULL || client->waits != 0
			? NULL
			: client_shards_waiter(client->shards);

	return inner != NULL ? inner : client;
}

const char *petal_client_why(const struct petal_client *client)
{
	if (client == NULL)
		return "there is no memory for a client";
	client = waiter_of(client);
	return client->calls > 0 && client->waits != 0 ? client->waits_why
						       : client->why;
}

int petal_client_waits(const struct petal_client *client)
{
	return waiter_of(client)->waits;
}

int client_own_waits(const struct petal_client *client)
{
	return client->waits;
}

const struct client_settings *client_settings(const struct petal_client *client)
{
	return &client->settings;
}

bool client_revise_dirs(struct petal_client *client)
{
	return client->ring.id == 0 &&
	       client_settings_revise(client, &client->settings);
}

const struct client_ring *client_ring(const struct petal_client *client)
{
	return client->ring.id == 0 ? NULL : &client->ring;
}

static bool has_reached(const struct petal_client *client)
{
	return client->ring.id != 0 && client->ring.id != CLIENT_RING_BORROWED;
}

/* Shards. */

static bool is_put(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_FORWARD && call->receipt_count == 0;
}

/* Whether a call is meant for the whole ring, and not for the client's own backend. */
static bool is_for_ring(struct petal_client_call *call)
{
	return !client_state(call)->deadline->is_piece &&
	       (call->flags & CLIENT_FOR_HOLDER) == 0 &&
	       call->verb != PETAL_CLIENT_ASK && call->verb != CLIENT_OUTCOME;
}

static bool changes_ring(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_FORWARD ||
	       (call->receipt_count > 0 &&
		(call->verb == PETAL_CLIENT_EXTEND ||
		 call->verb == PETAL_CLIENT_RELEASE));
}

/*
 * Recalls the calls that could wait at shard 0 for something that another shard has. Returns the
 * number of puts in flight.
 */
static uint32_t recall_calls(struct petal_client *client)
{
	/* Shard 0 will refuse these puts, so a cancellation leaves no doubt. */
	bool recalls_puts = !has_reached(client) && client->map > 1;
	uint32_t puts = 0;

	for (struct client_deadline *one = client->newest; one != NULL;
	     one = one->older) {
		struct petal_client_call *call = one->call;

		if (call == NULL || client_state(call)->stage != STARTED ||
		    !is_for_ring(call))
			continue;
		puts += is_put(call);
		if (client_state(call)->is_cancelled ||
		    (is_put(call) ? !recalls_puts || call->output_count == 0
				  : changes_ring(call)))
			continue;
		petal_client_cancel(client, call);
		one->is_recalled = true;
	}
	return puts;
}

uint64_t client_map(const struct petal_client *client)
{
	return client->map;
}

void client_learn_map(struct petal_client *client, uint64_t map)
{
	if (map == 0 || client_is_closing(client))
		return;
	client->map |= map | 1;
	client->routes = client->may_route;
	if (client->routes)
		client->shards = client_shards_learn(
			client, client->shards,
			client->shards == NULL ? recall_calls(client) : 0);
}

void client_hear_map(struct petal_client *client, uint64_t map)
{
	if (client->settings.front != NULL)
		client->map = map;
	else if (client->map != 0 || !has_reached(client))
		client_learn_map(client, map);
}

bool client_is_replaced(const struct petal_client *client)
{
	return client->is_replaced;
}

void client_learn_from(struct petal_client *client,
		       const struct petal_client *inner)
{
	client->is_replaced |= inner->is_replaced;
	if ((inner->map & ~client->map) != 0)
		client_learn_map(client, inner->map);
	if (has_reached(client) || !has_reached(inner) ||
	    inner->ring.queue_count <= client->ring.queue_count)
		return;
	client->ring = inner->ring;
	client->ring.id = CLIENT_RING_BORROWED;
	client->ring.epoch = 0;
}

static void learn_range(struct petal_client *client)
{
	struct petal_lanes lanes;

	for (uint32_t i = 0; i < client->ring.queue_count; i++) {
		if (petal_lanes_read(client->ring.names[i], &lanes))
			client_learn_map(client, petal_lanes_map(lanes));
	}
}

struct client_backend *client_shards(const struct petal_client *client)
{
	return client->shards;
}

int client_reach(struct petal_client *client, const struct client_ring *ring)
{
	bool is_other = has_reached(client) && client->ring.id != ring->id;
	bool is_front = client->settings.front != NULL;
	uint32_t changed;

	if (is_other && !is_front) {
		client->is_replaced = true;
		return -EIDRM;
	}
	changed = client_removals_note(&client->removals, &client->ring, ring,
				       is_front, client->serial);
	client->ring = *ring;
	client->owned &= ~changed;
	if (is_other)
		client->map = 0;
	learn_range(client);
	if (changed != 0)
		client_forget_keys(&client->features, changed);
	return is_other ? -EIDRM : 0;
}

enum client_strays client_strays(const struct petal_client *client,
				 struct petal_client_call *call)
{
	return (client->removals.changed | client->removals.tombstones) == 0
		       ? CLIENT_STRAYS_NONE
		       : client_removals_judge(&client->removals, call);
}

int petal_client_queue(struct petal_client *client, const char *name)
{
	if (client_ring(client) == NULL)
		return client_fail(client, -EAGAIN,
				   "the client has not reached a ring yet");
	for (uint32_t i = 0; i < client->ring.queue_count; i++) {
		struct petal_lanes lanes;

		if (strcmp(client->ring.names[i], name) != 0 ||
		    (client->routes && petal_lanes_read(name, &lanes)) ||
		    (client->removals.tombstones >> i & 1) != 0)
			continue;
		client_removals_find(&client->removals, i, client->serial);
		return (int)i + 1;
	}
	return client_fail(client, -ENOENT, "the ring '%s' has no queue '%s'",
			   client->settings.ring, name);
}

uint64_t petal_client_queue_since(const struct petal_client *client,
				  uint32_t queue)
{
	return queue - 1 < PETAL_LOG_QUEUES_MAX
		       ? client->ring.since_lsn[queue - 1]
		       : 0;
}

const char *petal_client_ring(const struct petal_client *client)
{
	return client->settings.ring;
}

uint32_t petal_client_length_max(const struct petal_client *client)
{
	return client->ring.length_max;
}

bool client_has_calls(const struct petal_client *client)
{
	return client->calls > 0;
}

bool client_is_stepping(const struct petal_client *client)
{
	return client->loop != NULL && client->loop->is_stepping;
}

bool client_is_closing(const struct petal_client *client)
{
	return client->backend == NULL;
}

void client_learn_fronts(struct petal_client *client, char *fronts)
{
	client_heartbeat_lock(client->heartbeat);
	free(client->settings.fronts);
	client->settings.fronts = fronts;
	client_heartbeat_unlock(client->heartbeat);
}

void client_share_trust(struct petal_client *client, struct tls_trust *trust)
{
	client->settings.trust = client->loop->trust = trust;
}

size_t client_forwards(const struct petal_client *client)
{
	return client->forwards;
}

size_t client_releases(const struct petal_client *client)
{
	return client->releases;
}

bool client_is_inherited(const struct petal_client *client)
{
	return client->pid != getpid();
}

bool client_is_in_child(const struct petal_client *client)
{
	return client->forks != forks;
}

struct opening *client_opening(struct petal_client *client)
{
	struct client_backend *backend = client->backend;

	return client_list_is_empty(&client->fresh) && !client->routes &&
			       backend->operations->opening != NULL
		       ? backend->operations->opening(backend)
		       : NULL;
}

struct client_backend *client_backend(const struct petal_client *client)
{
	return client->backend;
}

uint64_t client_leases_ns(const struct petal_client *client)
{
	return client->leases_ns;
}

void client_lease_until(struct petal_client *client, uint64_t until_ns)
{
	if (until_ns > client->leases_ns)
		client->leases_ns = until_ns;
}

struct client_features *client_features(struct petal_client *client)
{
	return &client->features;
}

/* Leases. */

bool client_holds(const struct petal_client *client)
{
	return client->held.count > 0 &&
	       client->held.until_ns > petal_clock_now_ns();
}

unsigned client_receipts(const struct petal_client *client,
			 struct petal_receipt to[PETAL_CLIENT_RECEIPTS_MAX])
{
	const struct client_held *held = &client->held;
	uint64_t now_ns = petal_clock_now_ns();
	unsigned count = 0;

	for (uint32_t i = 0;
	     i < held->room && count < PETAL_CLIENT_RECEIPTS_MAX; i++) {
		if (held->places[i].until_ns > now_ns)
			to[count++] = held->places[i].receipt;
	}
	return count;
}

bool client_has_lease(const struct petal_client *client,
		      const struct petal_receipt *receipt)
{
	return client_held_find(&client->held, receipt) != NULL;
}

static void on_resumption(struct petal_client *client,
			  struct client_timer *timer)
{
	(void)timer;
	client_held_resume(&client->held, client, 0);
}

void client_resume(struct petal_client *client, uint64_t at_ns)
{
	if (client->held.count > 0)
		client_timer(client, &client->resumption, at_ns);
}

static void need_heartbeats(struct petal_client *client)
{
	if (client->heartbeat == NULL && client->held.needs_heartbeats &&
	    !client_is_closing(client))
		client->heartbeat = client_heartbeat_open(
			&client->loop->heart, &client->settings, &client->held);
}

int client_open_shard(struct petal_client *outer, unsigned lane,
		      struct petal_client **ret_client)
{
	char name[PETAL_QUEUE_NAME_BYTES];
	int err;

	petal_lanes_name(outer->settings.ring, lane, name);
	err = client_open_second(outer->loop, name, &outer->settings, NULL,
				 ret_client);
	if (err == 0)
		(*ret_client)->outer = outer;
	return err;
}

struct petal_client *client_outer(struct petal_client *client)
{
	return client->outer != NULL ? client->outer : client;
}

uint64_t client_lease_lanes(const struct petal_client *client)
{
	return client->held.lanes;
}

void client_pass_leases(struct petal_client *client, unsigned lane,
			struct petal_client *to)
{
	client_heartbeat_lock(client->heartbeat);
	client_heartbeat_lock(to->heartbeat);
	client_held_pass(&client->held, lane, &to->held, petal_clock_now_ns());
	client_heartbeat_unlock(to->heartbeat);
	client_heartbeat_unlock(client->heartbeat);
	need_heartbeats(to);
	if (has_reached(to))
		client_resume(to, 0);
}

void client_miss_ring(struct petal_client *client)
{
	const struct remote_route *route = client->settings.front;

	client->polling = (struct client_polling){ 0 };
	client_held_miss(&client->held);
	/* The next ring of this name may be another one. */
	if (route != NULL)
		client->map = 0;
	if (client_state(&client->look)->stage != ENDED ||
	    !(route != NULL ? route->is_followed : client_holds(client)))
		return;
	client->look = (struct petal_client_call){
		.size = sizeof(client->look),
		.verb = PETAL_CLIENT_LOOK,
		.flags = CLIENT_FOR_HOLDER,
		.deadline_ns = route != NULL ? petal_clock_now_ns() + FOLLOW_NS
					     : client->held.until_ns,
	};
	client_start(client, &client->look);
}

static void follow_leases(struct petal_client *client,
			  const struct petal_client_call *call, int result)
{
	uint64_t now_ns;

	if (call->verb == PETAL_CLIENT_TAKE && result > 0) {
		now_ns = petal_clock_now_ns();
		for (int i = 0; i < result; i++)
			client_held_take(&client->held, client, call,
					 (unsigned)i, now_ns);
		/* The answer of the former primary has come late. */
		if (client_receipt_epoch(&call->messages[0]->receipt) <
		    client->ring.epoch)
			client_resume(client, 0);
	} else if (call->verb == PETAL_CLIENT_FORWARD ||
		   call->verb == PETAL_CLIENT_RELEASE) {
		client_held_follow(&client->held, client, call, result, 0);
	} else if (call->verb == PETAL_CLIENT_EXTEND &&
		   ((call->flags & CLIENT_FOR_HOLDER) == 0 || result < 0)) {
		client_held_follow(&client->held, client, call, result,
				   petal_clock_now_ns());
	}
}

static uint32_t bit_of(uint32_t queue)
{
	return queue - 1 < PETAL_LOG_QUEUES_MAX ? UINT32_C(1) << (queue - 1)
						: 0;
}

uint32_t *client_round(struct petal_client *client,
		       const struct petal_client_call *call)
{
	return client_is_owners_take(call) && client->settings.front == NULL &&
			       bit_of(call->queue) != 0
		       ? &client->rounds[call->queue - 1]
		       : NULL;
}

/* Lets a take speak for the tenant: see CLIENT_OWN. */
static void begin_as_holder(struct petal_client *client,
			    struct petal_client_call *call)
{
	for (unsigned i = 0;
	     call->verb == PETAL_CLIENT_RELEASE && i < call->receipt_count;
	     i++) {
		if (client_receipt_is_of_queue(&call->receipts[i]))
			client->owned &= ~bit_of(
				petal_receipt_queue(&call->receipts[i]));
	}
	if (call->verb != PETAL_CLIENT_TAKE)
		return;
	if ((client->owned & bit_of(call->queue)) != 0)
		call->flags |= CLIENT_AS_OWNER;
	if ((call->flags & (CLIENT_OWN | CLIENT_AS_OWNER)) != 0)
		call->lsn = client->settings.origin[0] | 1;
}

/*
 * Returns the queues that the client serves, but leaves alone while the forward waits: those of a
 * thread that it blocks, and those from which the client has no take and no other lease.
 */
static uint32_t stalled_by(const struct petal_client *client,
			   const struct petal_client_call *forward, bool blocks)
{
	const struct client_held *held = &client->held;
	uint32_t queues = 0, blocked = 0, inputs = 0;

	for (unsigned i = 0; i < forward->receipt_count; i++)
		inputs |= bit_of(petal_receipt_queue(&forward->receipts[i]));
	for (uint32_t i = 0; i < client->ring.queue_count; i++) {
		if (client->served[i].last == 0 || (inputs >> i & 1) != 0 ||
		    client->takes - client->served[i].last >= SERVED_TAKES)
			continue;
		if (blocks &&
		    pthread_equal(client->served[i].thread, pthread_self()))
			blocked |= bit_of(i + 1);
		else if (client->served[i].waiting == 0)
			queues |= bit_of(i + 1);
	}
	for (uint32_t i = 0; queues != 0 && i < held->room; i++) {
		if (held->places[i].until_ns != 0 &&
		    !client_receipt_is_of_queue(&held->places[i].receipt))
			queues &= ~bit_of(
				petal_receipt_queue(&held->places[i].receipt));
	}
	return queues | blocked;
}

static void begin_as_server(struct petal_client *client,
			    struct petal_client_call *call, bool blocks)
{
	if (call->verb == PETAL_CLIENT_TAKE && bit_of(call->queue) != 0) {
		client->served[call->queue - 1].last = ++client->takes;
		client->served[call->queue - 1].waiting++;
		client->served[call->queue - 1].thread = pthread_self();
	} else if (is_put(call)) {
		call->index &= CLIENT_LANE_BITS;
	} else if (call->verb == PETAL_CLIENT_FORWARD) {
		blocks |= (call->flags & PETAL_CLIENT_BLOCKING) != 0;
		call->index = call->output_count > 0
				      ? stalled_by(client, call, blocks)
				      : 0;
	}
}

static bool has_keys(const struct petal_client_call *call, int result)
{
	for (int i = 0; i < result && client_is_usual_take(call); i++) {
		if (call->messages[i]->key != 0)
			return true;
	}
	return false;
}

static void end_as_holder(struct petal_client *client,
			  struct petal_client_call *call, int result)
{
	client_heartbeat_lock(client->heartbeat);
	follow_leases(client, call, result);
	client_heartbeat_unlock(client->heartbeat);
	if (call->verb != PETAL_CLIENT_TAKE)
		return;
	if (result > 0 && (call->flags & CLIENT_OWN) != 0)
		client->owned |= bit_of(call->queue);
	need_heartbeats(client);
	call->flags &= ~CLIENT_AS_OWNER;
}

/* Calls. */

const char *client_words(int err)
{
	switch (err) {
	case -ESTALE:
		return "the lease of a message had ended";
	case -ECANCELED:
		return "the client was closed";
	case -ENODATA:
		return "the ring has forgotten whether it got the messages";
	case -EIDRM:
		return "the ring was deleted, and another ring has its name";
	case -EDQUOT:
		return "the ring's states have used up their budget: "
		       "delete states, or give the ring more memory";
	case -ENOBUFS:
		return "states with an expiry, such as the ids of durable actors, "
		       "fill the ring's budget: wait until they expire, or give "
		       "the ring more memory";
	case -EEXIST:
		return "the id was used for another message: repeat the same bytes "
		       "and key, or use a new id";
	case -ENXIO:
		return "the queue was deleted";
	case -ENOKEY:
		return "the queue is encrypted: give its key file to this client, "
		       "or use a pipeline file that names it";
	case -EXDEV:
		return "a forward changes the state of a key of another shard, "
		       "expected only keys of the shard of its messages";
	case PETAL_LANES_MOVED:
		return "another shard of the ring has this key";
	case -EPERM:
		return "another program is the only taker of this queue";
	default:
		return petal_strerror(err);
	}
}

static void restart(struct petal_client *client, struct client_state *state)
{
	memset(state->words, 0, sizeof(state->words));
	state->place = 0;
	state->stage = FRESH;
	state->serial = ++client->serial;
	client_list_move(&client->fresh, &state->link);
	client_wake(client);
}

/* A take that has lost all its messages begins again. */
static void on_confirmed(struct petal_client *client,
			 struct petal_client_call *take, int count)
{
	struct client_state *state = client_state(take);

	client->awaits_passes = count < 0;
	if (count > 0 && !client_is_closing(client)) {
		client_end(client, take, count, NULL);
		return;
	}
	take->messages = NULL;
	take->flags &= ~CLIENT_AS_OWNER;
	if (count < 0 && !client_is_closing(client) &&
	    (state->is_cancelled ||
	     petal_clock_now_ns() >= take->deadline_ns)) {
		client_end(client, take, state->is_cancelled ? 0 : count,
			   "petald does not answer");
		return;
	}
	if (state->late_ticks >= CLIENT_TICKS_REPEAT &&
	    !client_is_closing(client)) {
		client_give_up(client, take);
		return;
	}
	begin_as_holder(client, take);
	restart(client, state);
}

/* Whether a take has got leases whose heartbeats would end with this host's petald. */
static bool lacks_passes(struct petal_client *client,
			 const struct petal_client_call *call, int result)
{
	if (client->heartbeat == NULL || call->verb != PETAL_CLIENT_TAKE)
		return false;
	for (int i = 0; i < result; i++) {
		const struct client_lease *lease = client_held_find(
			&client->held, &call->messages[i]->receipt);

		if (lease != NULL && lease->vouched_ns != 0)
			return !client_heartbeat_has_passes(client->heartbeat);
	}
	return false;
}

static void route(struct petal_client *client, struct petal_client_call *call)
{
	client_learn_map(client, client->shards == NULL ? client->map : 0);
	client_state(call)->stage = ROUTED;
	if (client->shards == NULL)
		client_end(client, call, -ENOMEM, NULL);
	else
		client->shards->operations->start(client->shards, call);
}

static bool has_foreign_receipt(const struct petal_client_call *call)
{
	for (unsigned i = 0; i < call->receipt_count; i++) {
		if (client_receipt_shard(&call->receipts[i]) != 0)
			return true;
	}
	return false;
}

/* For a call that began without a map: whether shard 0 has not answered for the whole ring. */
static bool is_partial(struct petal_client_call *call, int result)
{
	if (is_put(call))
		return result == PETAL_LANES_MOVED ||
		       (result < 0 &&
			client_state(call)->deadline->is_recalled);
	if (changes_ring(call))
		return result == PETAL_LANES_MOVED ||
		       (result == -ESTALE && has_foreign_receipt(call));
	return call->verb != PETAL_CLIENT_TAKE || result <= 0;
}

/* Starts such a call again with the map. Returns false if its result stands. */
static bool reroute(struct petal_client *client, struct petal_client_call *call,
		    int result)
{
	struct client_state *state = client_state(call);
	struct client_deadline *deadline = state->deadline;

	if (state->stage != STARTED || !is_for_ring(call) ||
	    client_is_closing(client))
		return false;
	if (client->shards != NULL)
		client->shards->operations->note(client->shards, call, result);
	state->is_cancelled &= !deadline->is_recalled;
	if (!is_partial(call, result))
		return false;
	if (call->verb == PETAL_CLIENT_FORWARD) {
		client_name_end(client, call);
		client->forwards--;
		call->index = (uint32_t)deadline->given;
	} else if (call->verb == PETAL_CLIENT_SCAN) {
		call->cursor = deadline->given;
	}
	call->messages = NULL;
	call->answer = NULL;
	client_list_remove(&state->link);
	client_postpone(client, call, PETAL_CLOCK_NEVER);
	deadline->is_recalled = false;
	*state = (struct client_state){ .deadline = deadline,
					.serial = state->serial,
					.is_cancelled = state->is_cancelled };
	route(client, call);
	return true;
}

static bool is_creation(const json_t *request)
{
	const char *op = json_string_value(json_object_get(request, "op"));

	return op != NULL && strcmp(op, "ring-create") == 0;
}

/* A request needs no ring, so it can reach a node before 0.5.0, which ignores "shards". */
static bool has_ignored_shards(const struct petal_client_call *call)
{
	json_t *request = json_loads(call->request, 0, NULL);
	json_t *answer = json_loads(call->answer, 0, NULL);
	bool has = json_integer_value(json_object_get(request, "shards")) > 1 &&
		   is_creation(request) &&
		   json_object_get(answer, "knows_shards") == NULL;

	json_decref(answer);
	json_decref(request);
	return has;
}

void client_read_at(struct petal_client_call *call,
		    const struct petal_client_message *message)
{
	const char *dot = strchr(message->name, '.');

	call->lsn = message->lsn;
	call->index = message->index;
	call->for_ns = dot == NULL ? 0
				   : strtoull(dot + 1, NULL, 10) /
					     PETAL_STAMPS_INDEXES;
}

static void end_read(struct petal_client *client,
		     struct petal_client_call *call, int result)
{
	if (client->tail != NULL)
		client->tail->operations->note(client->tail, call, result);
	/* A program must not come to rely on times that only some reads have. */
	for (int i = 0;
	     (client->settings.flags & PETAL_CLIENT_BARE) != 0 && i < result;
	     i++)
		((struct petal_client_message *)call->messages[i])->time_ns = 0;
	if (result > 0)
		client_read_on(call, call->messages[result - 1]);
}

void client_end(struct petal_client *client, struct petal_client_call *call,
		int result, const char *why)
{
	struct client_state *state = client_state(call);
	bool is_own = (call->flags & CLIENT_FOR_HOLDER) != 0;
	bool needs_confirmation =
		state->is_unread && client->settings.front == NULL &&
		(state->stage == ROUTED || has_keys(call, result));
	bool is_piece = state->deadline->is_piece, needs_passes = false;
	char *counts = NULL;

	if (result == -PETAL_EUNKNOWN && state->is_idempotent &&
	    !state->is_cancelled && !client_is_closing(client) &&
	    petal_clock_now_ns() < call->deadline_ns) {
		client_postpone(client, call, PETAL_CLOCK_NEVER);
		state->deadline->is_repeated = true;
		restart(client, state);
		return;
	}
	if (client->routes && reroute(client, call, result))
		return;
	/* A lease that has moved is out of reach for the client of one shard. */
	if (result == PETAL_LANES_MOVED && call->receipt_count > 0 &&
	    !is_piece && client->settings.front == NULL) {
		result = -ESTALE;
		why = NULL;
	}
	if (call->verb == PETAL_CLIENT_ASK && result >= 0 &&
	    has_ignored_shards(call)) {
		result = -PETAL_EVERSION;
		why = "the ring exists without shards, because " NODE_TOO_OLD;
	}
	if (call->verb == PETAL_CLIENT_LOOK && result >= 0 &&
	    (call->flags & CLIENT_CUT) == 0)
		client_note_look(client, call->answer);
	if (client->settings.front == NULL && state->stage < CONFIRMING) {
		end_as_holder(client, call, result);
		needs_passes = lacks_passes(client, call, result);
	}
	if (call->verb == PETAL_CLIENT_FORWARD)
		client_name_end(client, call);
	client_list_remove(&state->link);
	client_postpone(client, call, PETAL_CLOCK_NEVER);
	if (needs_confirmation || needs_passes) {
		state->is_unread = false;
		state->stage = CONFIRMING;
		if (client_confirm(client, call, (unsigned)result,
				   needs_passes ? client->heartbeat : NULL,
				   on_confirmed))
			return;
		result = -ENOMEM;
		call->messages = NULL;
	}
	client->forwards -= call->verb == PETAL_CLIENT_FORWARD &&
			    state->stage == STARTED;
	if (call->verb == PETAL_CLIENT_TAKE && bit_of(call->queue) != 0 &&
	    client->settings.front == NULL && !is_piece)
		client->served[call->queue - 1].waiting--;
	if (call->verb == PETAL_CLIENT_READ)
		end_read(client, call, result);
	client->loop->ended += !is_own && !is_piece;
	client->polling.has_event = true;
	client->calls--;
	client->releases -= call->verb == PETAL_CLIENT_RELEASE;
	return_deadline(client, state->deadline);
	state->stage = ENDED;
	call->result = result;
	call->why = NULL;
	if (result < 0 && is_piece) {
		call->why = why != NULL ? why : client_words(result);
	} else if (result < 0 && !is_own) {
		client_fail(client, 0, "%s",
			    why != NULL ? why : client_words(result));
		call->why = client->why;
	}
	if (call->verb == PETAL_CLIENT_LOOK && result >= 0 && !is_own &&
	    !is_piece && (call->flags & CLIENT_CUT) == 0 &&
	    client->settings.front == NULL &&
	    (counts = client_counts_add_up(call->answer)) != NULL)
		call->answer = counts;
	if (call->verb == PETAL_CLIENT_TAKE && result > 0 && !is_own &&
	    !is_piece && client->settings.front == NULL)
		client_sealing_check(client, call);
	if (call->done != NULL)
		call->done(call);
	if (counts != NULL)
		free(counts);
}

void client_give_up(struct petal_client *client, struct petal_client_call *call)
{
	const struct client_state *state = client_state(call);
	const char *why = client->waits != 0
				  ? client->waits_why
				  : "no answer came before the deadline";

	/* Only a backend that has looked at the queue may call it empty. */
	if ((call->verb == PETAL_CLIENT_TAKE && state->is_cancelled) ||
	    call->verb == PETAL_CLIENT_AWAIT)
		client_end(client, call, 0, NULL);
	else if (call->verb == PETAL_CLIENT_FORWARD && !state->is_doubtful &&
		 state->session == 0)
		client_end(client, call, -EAGAIN, why);
	else
		client_end(client, call, -ETIMEDOUT, why);
}

void client_postpone(struct petal_client *client,
		     struct petal_client_call *call, uint64_t at_ns)
{
	client_timer(client, &client_state(call)->deadline->timer, at_ns);
}

bool client_await_epoch(struct petal_client *client,
			struct petal_client_call *call)
{
	struct client_state *state = client_state(call);
	unsigned looks = state->late_looks;

	if ((call->verb != PETAL_CLIENT_TAKE && !client_only_reads(call)) ||
	    state->is_cancelled || looks == 14)
		return false;
	state->late_looks++;
	/* 1, 2, ... 128 ms, and six more times 128 ms. */
	client_postpone(client, call,
			petal_clock_now_ns() +
				(PETAL_MS(1) << (looks < 7 ? looks : 7)));
	return true;
}

static void on_deadline(struct petal_client *client, struct client_timer *timer)
{
	struct petal_client_call *call =
		CLIENT_OF(timer, struct client_deadline, timer)->call;
	const struct client_state *state = client_state(call);
	struct client_backend *backend = state->stage == ROUTED ? client->shards
					 : state->place == CLIENT_AT_TAIL
						 ? client->tail
						 : client->backend;

	/* The doubt may end without an answer, for example in a failover. */
	if (backend == client->backend && client_wants_certainty(call) &&
	    !state->is_cancelled && (state->is_doubtful || state->session != 0))
		client_postpone(client, call,
				petal_clock_now_ns() + PETAL_MS(250));
	else
		backend->operations->expire(backend, call);
}

/* Returns the sentence about a fault of the call, or NULL. */
static const char *fault_of(const struct petal_client *client,
			    const struct petal_client_call *call)
{
	if (call->size < sizeof(*call))
		return "the call's field size is not set";
	if (call->verb < PETAL_CLIENT_FORWARD ||
	    (call->verb > PETAL_CLIENT_DISOWN && !client_only_reads(call)))
		return "the call has an unknown verb";
	if ((call->flags &
	     ~(PETAL_CLIENT_DETACHED | PETAL_CLIENT_BLOCKING |
	       CLIENT_FOR_HOLDER | CLIENT_OWN | CLIENT_AS_OWNER | CLIENT_FIFO |
	       (client_may_have_tags(call) ? CLIENT_TAGGED : 0) |
	       (call->verb == PETAL_CLIENT_TAKE ? PETAL_CLIENT_VIEW : 0) |
	       (call->verb == PETAL_CLIENT_LOOK ? CLIENT_CUT : 0))) != 0)
		return "the call has an unknown flag";
	if ((call->flags & PETAL_CLIENT_BLOCKING) != 0 &&
	    call->verb != PETAL_CLIENT_FORWARD)
		return "PETAL_CLIENT_BLOCKING is only for a forward";
	if ((unsigned)call->level >= PETAL_LEVEL_COUNT)
		return "the call has an unknown level";
	if (call->receipt_count > PETAL_CLIENT_RECEIPTS_MAX)
		return "a call may have at most 64 receipts";
	if (call->output_count > PETAL_CLIENT_OUTPUTS_MAX)
		return "a call may have at most 256 outputs";
	if ((call->receipt_count > 0 && call->receipts == NULL) ||
	    (call->output_count > 0 && call->outputs == NULL))
		return "a list of the call is NULL";
	if (call->verb == PETAL_CLIENT_TAKE && call->most == 0)
		return "a take must ask for at least one message";
	if (call->verb == PETAL_CLIENT_READ && call->most == 0)
		return "a read must ask for at least one message";
	if (call->verb == PETAL_CLIENT_READ && !client_has_position(call))
		return CLIENT_NO_POSITION;
	if (call->verb == PETAL_CLIENT_SCAN && call->most == 0)
		return "a scan must ask for at least one state";
	if (call->verb == PETAL_CLIENT_GET && call->until > PETAL_STATE_ROOM)
		return "a get has an unknown until, expected 0, PETAL_STATE_EXISTS or "
		       "PETAL_STATE_ROOM";
	if (call->verb == PETAL_CLIENT_AWAIT &&
	    (call->lsn == 0 || call->until > PETAL_FATE_DONE))
		return "an await needs the lsn of a message, and a fate";
	if (call->verb == PETAL_CLIENT_ASK)
		return call->request == NULL ? "the call has no request" : NULL;
	return client->settings.ring[0] == '\0'
		       ? "the client's address names no ring"
		       : NULL;
}

/* Whether the request creates a ring unless it exists. */
static bool is_idempotent(const char *text)
{
	json_t *request = json_loads(text, 0, NULL);
	bool is = is_creation(request) &&
		  json_is_true(json_object_get(request, "may_exist"));

	json_decref(request);
	return is;
}

uint64_t client_repeated_ns(struct petal_client_call *ask)
{
	const struct client_deadline *deadline = client_state(ask)->deadline;

	return deadline->is_repeated ? petal_clock_now_ns() - deadline->first_ns
				     : 0;
}

bool client_is_for_primary(const struct petal_client_call *call)
{
	json_t *request = json_loads(call->request, 0, NULL);
	const char *op = json_string_value(json_object_get(request, "op"));
	bool is = op != NULL && strcmp(op, "ring-queue") == 0;

	json_decref(request);
	return is;
}

int client_check(struct petal_client *client,
		 const struct petal_client_call *call)
{
	const char *fault = fault_of(client, call);

	if (client->forks != forks || client->backend == NULL)
		return client_check_open(client);
	if (fault != NULL)
		return client_fail(client, -EINVAL, "%s", fault);
	if (!reserve_deadline(client))
		return client_fail(client, -ENOMEM,
				   "there is no memory for a call");
	return 0;
}

static void set_defaults(const struct petal_client *client,
			 struct petal_client_call *call)
{
	if (call->level == PETAL_LEVEL_NONE)
		call->level = client->settings.level;
	call->messages = NULL;
	call->answer = NULL;
}

void client_begin(struct petal_client *client, struct petal_client_call *call,
		  enum client_caller caller)
{
	const bool is_piece = caller == CLIENT_HAS_PIECE;
	struct client_state *state = client_state(call);
	struct client_state fresh = { .stage = FRESH,
				      .deadline = take_deadline(client) };

	fresh.deadline->timer.fire = on_deadline;
	fresh.deadline->call = call;
	fresh.deadline->is_piece = is_piece;
	if (client->settings.front != NULL)
		memcpy(fresh.name, state->name, sizeof(fresh.name));
	else if (call->verb == PETAL_CLIENT_ASK)
		fresh.is_idempotent = is_idempotent(call->request);
	if (call->verb == PETAL_CLIENT_ASK) {
		uint64_t age_ns = client->settings.front != NULL ? call->for_ns
								 : 0;

		fresh.deadline->first_ns = petal_clock_now_ns() - age_ns;
		fresh.deadline->is_repeated = age_ns != 0;
	}
	*state = fresh;
	if (client->settings.front == NULL && !is_piece)
		begin_as_server(client, call, caller == CLIENT_BLOCKS);
	if (call->verb == PETAL_CLIENT_FORWARD)
		client_name_begin(call);
	else if (client->settings.front == NULL)
		begin_as_holder(client, call);
	set_defaults(client, call);
	if (call->most > PETAL_CLIENT_TAKE_MAX)
		call->most = PETAL_CLIENT_TAKE_MAX;
	state->serial = ++client->serial;
	client->polling.has_event = true;
	client->calls++;
	client->releases += call->verb == PETAL_CLIENT_RELEASE;
	client_list_move(&client->fresh, &state->link);
	client_wake(client);
}

static int start(struct petal_client *client, struct petal_client_call *call,
		 enum client_caller caller)
{
	int err = client_check(client, call);

	if (err == 0)
		client_begin(client, call, caller);
	return err;
}

int client_start(struct petal_client *client, struct petal_client_call *call)
{
	PETAL_INVARIANT("shards.outer_client_releases",
			client->outer == NULL ||
				call->verb != PETAL_CLIENT_RELEASE);
	return start(client, call, CLIENT_GOES_ON);
}

int client_start_piece(struct petal_client *client,
		       struct petal_client_call *call)
{
	/* Outcomes and reads are the questions of other backends. */
	PETAL_INVARIANT("shards.no_piece_for_a_new_ring",
			!client_outer(client)->is_replaced ||
				call->verb == CLIENT_OUTCOME ||
				call->verb == PETAL_CLIENT_READ);
	return start(client, call, CLIENT_HAS_PIECE);
}

void petal_client_cancel(struct petal_client *client,
			 struct petal_client_call *call)
{
	struct client_state *state = client_state(call);

	if (state->stage == ENDED || client->forks != forks)
		return;
	state->deadline->is_recalled = false;
	if (state->is_cancelled)
		return;
	state->is_cancelled = true;
	if (state->stage == STARTED || state->stage == ROUTED)
		client_postpone(client, call, 0);
}

/* A call without a map is made for all lanes, and may have to begin again (shards.h). */
static void expect_split(struct petal_client_call *call)
{
	struct client_deadline *deadline = client_state(call)->deadline;

	deadline->given = call->verb == PETAL_CLIENT_SCAN ? call->cursor
							  : call->index;
	if (is_put(call) && call->output_count > 0)
		call->index = CLIENT_LANE(PETAL_LANES - 1);
}

/* Gives the backend the calls that were begun before this function. */
static void hand_over(struct petal_client *client)
{
	uint64_t last = client->serial;
	struct petal_client_call *call;

	while ((call = client_list_first(&client->fresh)) != NULL &&
	       client_state(call)->serial <= last) {
		struct client_state *state = client_state(call);
		struct client_backend *backend = client->backend;

		client_list_remove(&state->link);
		if (client->routes && is_for_ring(call)) {
			route(client, call);
			continue;
		}
		if (client->may_route && !client->routes)
			expect_split(call);
		/* Each message that the take would get would have to go back. */
		if (client->awaits_passes && call->verb == PETAL_CLIENT_TAKE &&
		    (call->flags & (PETAL_CLIENT_DETACHED | CLIENT_AS_OWNER)) ==
			    0 &&
		    client_confirm(client, call, 0, client->heartbeat,
				   on_confirmed)) {
			state->stage = CONFIRMING;
			continue;
		}
		state->stage = STARTED;
		client->forwards += call->verb == PETAL_CLIENT_FORWARD;
		client_postpone(client, call,
				state->is_cancelled ? 0 : call->deadline_ns);
		if (call->verb == PETAL_CLIENT_READ && client->tail != NULL)
			backend = client->tail;
		backend->operations->start(backend, call);
	}
}

struct client_backend *client_idle_tail(struct petal_client *client)
{
	return client->tail != NULL && client->calls == 0 &&
			       client->forks == forks &&
			       client->removals.lost == 0 &&
			       !client_holds(client) &&
			       !client->loop->is_stepping
		       ? client->tail
		       : NULL;
}

void client_try(struct petal_client *client)
{
	if (client->calls > 1 || client->resumption.net.at_ns != 0)
		return;
	client->loop->is_stepping = true;
	hand_over(client);
	client->loop->is_stepping = false;
}

struct opening *client_idle_opening(struct petal_client *client,
				    struct petal_client_call *call,
				    uint64_t now_ns)
{
	if (client->calls > 0 || client->waits != 0 ||
	    client->settings.front != NULL ||
	    (client->loop->timers != NULL &&
	     client->loop->timers->at_ns <= now_ns))
		return NULL;
	set_defaults(client, call);
	client_state(call)->stage = ENDED;
	client_state(call)->serial = client->serial + 1;
	call->for_ns = 0;
	return client_opening(client);
}

bool client_spin(struct petal_client *client, const struct petal_ring *ring,
		 const struct client_wait *wait)
{
	client->polling.us = ring_begin_wait(ring, &client->polling.poll);
	client->polling.has_event = true;
	if (!client_polling_begin(&client->polling) ||
	    !client_polling_spin(&client->polling, wait))
		return false;
	client->polling.us = 0;
	return true;
}

void client_adopt(struct petal_client *client, struct petal_client_call *call)
{
	struct client_state *state = client_state(call);

	*state = (struct client_state){ .deadline = take_deadline(client),
					.serial = ++client->serial,
					.stage = STARTED,
					.place = CLIENT_AT_INNER };
	state->deadline->timer.fire = on_deadline;
	state->deadline->call = call;
	if (client->may_route)
		expect_split(call);
	client->calls++;
	client->forwards++;
	client->has_adopted = true;
	/* The step that follows sets the timerfd, if it has to. */
	set_timer(client, &state->deadline->timer, call->deadline_ns);
}

static void flush(struct client_task *task)
{
	struct petal_client *client =
		CLIENT_OF(task, struct petal_client, task);

	client->has_adopted = false;
	hand_over(client);
	if (client->shards != NULL) {
		client->shards->operations->flush(client->shards);
		hand_over(client);
	}
	client->polling.us = 0;
	if (client->tail != NULL)
		client->tail->operations->flush(client->tail);
	client->backend->operations->flush(client->backend);
	if (client->flushed != NULL)
		client->flushed(client->follower);
	client_list_remove(&task->link);
	if (!client_list_is_empty(&client->fresh) ||
	    (client->shards != NULL &&
	     client->shards->operations->look(client->shards) ==
		     CLIENT_SEES_NEWS))
		client_wake(client);
}

static void work(struct petal_client *client, bool polls)
{
	struct client_loop *loop = client->loop;

	client_wake(client);
	client_loop_work(loop, polls);
	if (client->wake_up != BY_POLLING || !client_list_is_empty(&loop->due))
		client_loop_arm(loop);
}

/* Polling. */

bool client_will_poll(struct petal_client *client,
		      const struct petal_ring *ring)
{
	client->polling.us = ring_begin_wait(ring, &client->polling.poll);
	if (client->wake_up == MAY_POLL && client->loop->ended == 0 &&
	    client_polling_begin(&client->polling))
		client->wake_up = BY_POLLING;
	return client->wake_up == BY_POLLING;
}

void client_skip_polling(struct petal_client *client)
{
	if (client->wake_up == MAY_POLL)
		client->wake_up = BY_DESCRIPTOR;
}

static bool goes_on_polling(struct client_polling *polling)
{
	return client_polling_begin(polling) && client_polling_yield(polling);
}

bool petal_client_polls(struct petal_client *client)
{
	return client->forks == forks && client->backend != NULL &&
	       !client->loop->is_stepping &&
	       (goes_on_polling(&client->polling) ||
		goes_on_polling(&client->loop->polling));
}

static enum client_sight look(void *context)
{
	struct client_backend *backend = context;

	return backend->operations->look(backend);
}

static int poll_ring(struct petal_client *client, uint64_t deadline_ns)
{
	const struct client_loop *loop = client->loop;
	struct client_wait wait = {
		.look = look,
		.context = client->backend,
		.fd = loop->fd,
		.due_ns = deadline_ns,
		.has_records = client->forwards > 0,
	};

	if (loop->ended > 0 || client->polling.us == 0 ||
	    !client_list_is_empty(&loop->due))
		return CLIENT_NEWS_NONE;
	if (loop->timers != NULL && loop->timers->at_ns < deadline_ns)
		wait.due_ns = loop->timers->at_ns;
	return client_polling_wait(&client->polling, &wait);
}

/* Returns as client_step_polling(). */
static int work_and_poll(struct petal_client *client, bool polls,
			 uint64_t deadline_ns)
{
	enum wake_up wake_up;
	int news;

	client->wake_up = deadline_ns != 0 ? MAY_POLL : BY_DESCRIPTOR;
	work(client, polls);
	wake_up = client->wake_up;
	client->wake_up = BY_DESCRIPTOR;
	if (wake_up == MAY_POLL && client->loop->ended == 0)
		return client_loop_poll(client->loop, deadline_ns);
	if (wake_up != BY_POLLING)
		return 0;
	news = poll_ring(client, deadline_ns);
	/* A flush could end calls, and the caller has to learn of the signal first. */
	if (news < 0) {
		client_wake(client);
		client_loop_arm(client->loop);
		return news;
	}
	work(client, news == CLIENT_NEWS_DESCRIPTOR);
	return news != CLIENT_NEWS_NONE;
}

void client_work(struct petal_client *client)
{
	work(client, false);
}

int client_begin_loan(struct petal_client *client)
{
	int err = client_check_open(client);

	if (err == 0 && !client->loop->is_stepping &&
	    !client_list_is_empty(&client->fresh))
		client_work(client);
	return err;
}

/* Just after a poll, new calls go out without another, unless an answer could be left unread. */
static bool polls_first(const struct petal_client *client, uint64_t deadline_ns)
{
	uint64_t now_ns;

	if ((client_list_is_empty(&client->fresh) && !client->has_adopted) ||
	    client->routes || client->loop->references > 1)
		return true;
	/* The only call is new, so no answer is due. A wait for it will poll the descriptors. */
	if (client->calls == 1 && petal_poll_is_on(&client->polling.poll))
		return false;
	now_ns = petal_clock_now_ns();
	return (now_ns >= deadline_ns && client->calls > 1) ||
	       now_ns - client->loop->polled_ns > POLL_NS;
}

static int begin_step(struct petal_client *client)
{
	if (client->forks != forks)
		return refuse_child(client);
	if (client->backend == NULL || client->loop->is_stepping)
		return client_fail(
			client, -EINVAL,
			"the client is not open, or is inside of done()");
	client->loop->ended = 0;
	return 0;
}

int client_step_polling(struct petal_client *client, uint64_t deadline_ns)
{
	int err = begin_step(client);

	if (err < 0)
		return err;
	err = work_and_poll(client, polls_first(client, 0), deadline_ns);
	client_loop_check(client->loop);
	return err;
}

int petal_client_step(struct petal_client *client, uint64_t deadline_ns)
{
	int err = begin_step(client);
	bool polls;

	if (err < 0)
		return err;
	polls = polls_first(client, deadline_ns);
	do {
		err = work_and_poll(client, polls, deadline_ns);
		client_loop_check(client->loop);
		polls = true;
		if (client->loop->ended > 0)
			return (int)client->loop->ended;
		if (err > 0)
			err = petal_clock_now_ns() < deadline_ns;
		else if (err == 0)
			err = client_loop_sleep(client->loop, deadline_ns);
	} while (err > 0);
	return err;
}

/* The memory of a client. api/open.c gives it the rest. */

struct petal_client *client_new(void)
{
	struct petal_client *client = calloc(1, sizeof(*client));

	if (client == NULL)
		return NULL;
	client->task.run = flush;
	client->joined_fd = -1;
	client->pid = getpid();
	client->forks = forks;
	client->resumption.fire = on_resumption;
	client_list_init(&client->fresh);
	client_list_init(&client->features.views);
	return client;
}

void client_free(struct petal_client *client)
{
	free(client->settings.fronts);
	client_settings_free(&client->settings);
	free(client->held.places);
	while (client->unused != NULL)
		free(take_deadline(client));
	free(client);
}
