/* SPDX-License-Identifier: Apache-2.0 */
/* The map and the inner clients. They share the loop of the program's client. */
#include <errno.h>
#include <stdlib.h>

#include "fabric/client/shards/private.h"
#include "shm/invariant.h"

#define LOOK_NS PETAL_S(5)
#define LOOK_PAUSE_NS PETAL_MS(10)
#define REFUSED_PAUSE_NS PETAL_S(1)

static bool is_inner(const struct shard *shard)
{
	return shard_first(shard) != 0 && shard->client != NULL;
}

static void on_flushed(void *context)
{
	struct shard *shard = context;

	shard_follow(shard);
	client_wake(shard->shards->backend.client);
}

static int open_inner(struct shard *shard)
{
	struct petal_client *inner;
	int err = client_open_shard(shard->shards->backend.client,
				    shard_first(shard), &inner);

	if (err < 0)
		return err;
	client_follow(inner, on_flushed, shard);
	shard->client = inner;
	return 0;
}

int shard_start(struct shard *shard, struct petal_client_call *piece)
{
	struct client_shards *shards = shard->shards;
	int err;

	if (client_is_closing(shards->backend.client))
		return -ECANCELED;
	if (client_is_replaced(shards->backend.client))
		return -EIDRM;
	if (shard->client == NULL && (err = open_inner(shard)) < 0)
		return err;
	return client_start_piece(shard->client, piece);
}

/* Until this succeeds, the heartbeats of the old shard's client keep these leases. */
static void pass_moved_leases(struct shard *shard)
{
	struct client_shards *shards = shard->shards;
	unsigned end = petal_lanes_find(shards->map, shard_first(shard)).end;

	if (end == PETAL_LANES || client_is_closing(shards->backend.client))
		return;
	SHARDS_FOR_EACH (lane,
			 client_lease_lanes(shard->client) >> end << end) {
		struct shard *to = shard_of(shards, (unsigned)lane);

		if (to->client != NULL || open_inner(to) == 0)
			client_pass_leases(shard->client, (unsigned)lane,
					   to->client);
	}
}

void shard_follow(struct shard *shard)
{
	if (is_inner(shard))
		client_learn_from(shard->shards->backend.client, shard->client);
	if (shard->client == NULL)
		return;
	PETAL_INVARIANT(
		"shards.split_is_known_before_an_answer",
		(client_map(shard->client) & ~shard->shards->map) == 0 ||
			client_is_closing(shard->shards->backend.client));
	pass_moved_leases(shard);
}

/* A shard's state. */

static bool has_all_queues(const struct shard *shard)
{
	const struct client_ring *ring =
		shard->client == NULL ? NULL : client_ring(shard->client);
	const struct client_ring *all =
		client_ring(shard->shards->backend.client);

	return ring != NULL && ring->id != CLIENT_RING_BORROWED &&
	       all != NULL && ring->queue_count >= all->queue_count;
}

bool shard_is_held(struct shard *shard)
{
	if (shard->state == SHARD_OPEN && !has_all_queues(shard)) {
		shard->state = SHARD_HELD;
		shard->shards->is_due = true;
	}
	return shard->state == SHARD_HELD;
}

const char *shard_why(const struct shard *shard)
{
	return shard->client != NULL && petal_client_waits(shard->client) != 0
		       ? petal_client_why(shard->client)
		       : "a shard of the ring is not ready yet";
}

static bool is_refusal(int result)
{
	return result < 0 && result != -ETIMEDOUT;
}

static void end_look(struct shard *shard, int result)
{
	shard->look.result = result;
	shard->look_ns =
		petal_clock_now_ns() +
		(is_refusal(result) ? REFUSED_PAUSE_NS : LOOK_PAUSE_NS);
	shard->shards->is_due = true;
}

static void on_looked(struct petal_client_call *look)
{
	struct shard *shard = CLIENT_OF(look, struct shard, look);

	shard_follow(shard);
	end_look(shard, look->result);
}

void shard_look(struct shard *shard)
{
	struct client_shards *shards = shard->shards;
	uint64_t now_ns = petal_clock_now_ns();
	uint64_t set_ns = shards->timer.net.at_ns;
	int err;

	if (now_ns < shard->look_ns) {
		if (set_ns == 0 || shard->look_ns < set_ns)
			client_timer(shards->backend.client, &shards->timer,
				     shard->look_ns);
		return;
	}
	shard->look = (struct petal_client_call){
		.size = sizeof(shard->look),
		.verb = PETAL_CLIENT_LOOK,
		.flags = CLIENT_FOR_HOLDER,
		.deadline_ns = now_ns + LOOK_NS,
		.done = on_looked,
	};
	shard->look_ns = PETAL_CLOCK_NEVER;
	err = shard_start(shard, &shard->look);
	if (err < 0)
		end_look(shard, err);
}

static enum shard_state next_state(const struct shard *shard)
{
	if (shard->look_ns == PETAL_CLOCK_NEVER
		    ? shard->state == SHARD_REFUSED
		    : is_refusal(shard->look.result))
		return SHARD_REFUSED;
	return has_all_queues(shard) ? SHARD_OPEN : SHARD_HELD;
}

/* Updates the shard's state. Returns whether calls that have waited for it may go on. */
static bool tend(struct shard *shard, uint64_t now_ns)
{
	const bool was_held = shard->state == SHARD_HELD;
	const bool was_stale = shard->stale != 0;

	if (shard->puts == 0)
		shard->stale = 0;
	shard->state = next_state(shard);
	if (shard->state == SHARD_REFUSED ||
	    (shard->state == SHARD_OPEN &&
	     client_own_waits(shard->client) != -ETIMEDOUT))
		shard->away_ns = 0;
	else if (shard->away_ns == 0)
		shard->away_ns = now_ns;
	/* A client reconnects only while it has calls, and puts without a lane avoid this shard. */
	if ((shard->away_ns != 0 || shard->state == SHARD_REFUSED) &&
	    (shard->shards->calls > 0 || shard->look_ns == 0))
		shard_look(shard);
	return (was_held && shard->state != SHARD_HELD) ||
	       (was_stale && shard->stale == 0);
}

/* The map. */

static uint64_t lanes_bits(struct petal_lanes lanes)
{
	return UINT64_MAX >> (PETAL_LANES - (lanes.end - lanes.first))
				     << lanes.first;
}

static void learn(struct client_shards *shards, uint64_t map)
{
	SHARDS_FOR_EACH (first, shards->map) {
		struct shard *shard = &shards->at[first];
		uint64_t lanes = lanes_bits(
			petal_lanes_find(shards->map, (unsigned)first));

		if (shard->puts > 0 && (map & ~shards->map & lanes) != 0)
			shard->stale |= lanes;
		shards->stale |= shard->stale;
	}
	SHARDS_FOR_EACH (first, map & ~shards->map) {
		shards->at[first].away_ns = petal_clock_now_ns();
	}
	shards->map |= map;
	shards->is_due = true;
}

/* The backend. */

static bool is_pooled(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_TAKE &&
	       call->until != CLIENT_SEIZED &&
	       (call->flags & (CLIENT_OWN | CLIENT_AS_OWNER)) == 0;
}

static void shards_start(struct client_backend *backend,
			 struct petal_client_call *call)
{
	struct client_shards *shards = shards_of(backend);

	shards->calls++;
	if (is_pooled(call))
		pools_start(shards, call);
	else
		route_start(shards, call);
}

static void shards_expire(struct client_backend *,
			  struct petal_client_call *call)
{
	if (is_pooled(call))
		pools_expire(call);
	else
		route_expire(call);
}

void shards_end(struct client_shards *shards, struct petal_client_call *call,
		int result, const char *why)
{
	shards->calls--;
	client_end(shards->backend.client, call, result, why);
}

static void shards_flush(struct client_backend *backend)
{
	struct client_shards *shards = shards_of(backend);
	uint64_t now_ns = petal_clock_now_ns(), stale = 0;
	bool has_changed = shards->is_due;

	shards->is_due = false;
	SHARDS_FOR_EACH (first, shards->map) {
		has_changed |= tend(&shards->at[first], now_ns);
		stale |= shards->at[first].stale;
	}
	shards->stale = stale;
	if (has_changed)
		route_resume_all(shards);
	if (has_changed || shards->has_due_pools)
		pools_flush(shards, has_changed);
}

static enum client_sight shards_look(struct client_backend *backend)
{
	struct client_shards *shards = shards_of(backend);

	return shards->is_due || shards->has_due_pools ? CLIENT_SEES_NEWS
						       : CLIENT_SEES_NOTHING;
}

static void shards_note(struct client_backend *backend,
			struct petal_client_call *call, int result)
{
	struct client_shards *shards = shards_of(backend);

	if (call->verb != PETAL_CLIENT_FORWARD)
		return;
	if (call->receipt_count == 0) {
		shards->at[0].puts--;
		shards->is_due = true;
	}
	if (result == 0)
		route_place(shards, call);
}

const struct petal_client *client_shards_waiter(struct client_backend *backend)
{
	struct client_shards *shards = shards_of(backend);

	SHARDS_FOR_EACH (first, shards->calls > 0 ? shards->map : 0) {
		const struct shard *shard = &shards->at[first];

		if (is_inner(shard) && client_has_calls(shard->client) &&
		    petal_client_waits(shard->client) != 0)
			return shard->client;
	}
	return NULL;
}

/* Opening and closing. */

static struct client_backend *open_shards(struct petal_client *client,
					  uint32_t puts)
{
	static const struct client_operations operations = {
		.start = shards_start,
		.flush = shards_flush,
		.look = shards_look,
		.expire = shards_expire,
		.note = shards_note,
	};
	struct client_shards *shards = calloc(1, sizeof(*shards));

	if (shards == NULL)
		return NULL;
	shards->backend = (struct client_backend){ &operations, client };
	shards->at[0].client = client;
	shards->map = 1;
	shards->at[0].state = SHARD_OPEN;
	shards->at[0].puts = puts;
	shards->at[0].away_ns = petal_clock_now_ns();
	/* Short programs would otherwise all put into the same shard. */
	shards->turn =
		(unsigned)(client_settings(client)->origin[0] % PETAL_LANES);
	client_list_init(&shards->waiting);
	client_list_init(&shards->pools);
	for (unsigned i = 0; i < PETAL_LANES; i++)
		shards->at[i].shards = shards;
	return &shards->backend;
}

struct client_backend *client_shards_learn(struct petal_client *client,
					   struct client_backend *backend,
					   uint32_t puts)
{
	if (backend == NULL)
		backend = open_shards(client, puts);
	if (backend != NULL)
		learn(shards_of(backend), client_map(client));
	return backend;
}

void client_shards_close(struct client_backend *backend)
{
	struct client_shards *shards = shards_of(backend);

	for (struct shard *shard = &shards->at[1];
	     shard < shards->at + PETAL_LANES; shard++) {
		petal_client_close(shard->client);
		shard->client = NULL;
	}
}

void client_shards_free(struct client_backend *backend)
{
	struct client_shards *shards = shards_of(backend);
	struct petal_client_call *call;

	while ((call = client_list_first(&shards->waiting)) != NULL)
		route_expire(call);
	pools_free(shards);
	client_timer(shards->backend.client, &shards->timer, PETAL_CLOCK_NEVER);
	free(shards);
}
