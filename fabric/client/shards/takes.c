/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takes from all shards. A take that waited at every shard could get messages from several, whose
 * leases would then run while the program works on the first. So only *watches* wait, which lease
 * nothing and remain for later takes. A take goes to one shard that is known to have messages, in
 * round-robin order. Takes with the same settings share that knowledge in a *pool*, and each call
 * of a pool to a shard is an *errand*.
 *
 * If a shard is slow to answer, the take tries another. Messages in the late answer are kept for
 * the next take. They are released only if none comes soon, because a release may cost them a try.
 * A lease lasts from the start of the take that delivers it, so an older one is extended first.
 *
 * At its deadline, a take asks every shard again before it reports an empty queue.
 *
 * Quick durable actors would spend most of their time in these round trips. So their pool is
 * *eager*: it prefetches, with a real take at each shard, and keeps the answers for the worker's
 * next takes. When the worker cancels a take or pauses, the pool *rests*: it cancels its errands,
 * and releases the messages that it has kept.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/client/core/confirm.h"
#include "fabric/client/core/copy.h"
#include "fabric/client/shards/private.h"

/* How long a take waits for one shard, in addition to four fast round trips. */
#define PATIENCE_NS PETAL_MS(100)
/* A pool without takes rests after this time. */
#define IDLE_NS PETAL_S(10)
#define EAGER_IDLE_NS PETAL_MS(100)
/* Other programs wait for the messages of a kept answer, so it is released after this time. */
#define KEEP_NS PETAL_MS(500)
#define CREDIT_MAX 256u

enum errand_kind {
	ERRAND_TAKE,  /* answered at once */
	ERRAND_PEEK,  /* a watch that is answered at once */
	ERRAND_WATCH, /* waits for a message */
	ERRAND_AHEAD, /* an eager pool's take, which waits too */
};

/* A pool's knowledge of one shard. */
struct source {
	uint32_t credit; /* takes that may go there; it grows with each full answer */
	uint32_t prompt;   /* takes and peeks in flight */
	uint64_t asked_ns; /* since when one of these is unanswered */
	uint64_t seen; /* the tick of the last errand that has found no message */
	bool has_failed; /* that errand has timed out */
	bool is_waiting; /* has a watch, a take ahead, or the answer to one */
};

struct pool {
	struct client_list link;
	struct client_shards *shards;
	struct petal_client_call model;
	bool is_eager, is_due;
	struct client_list takes;   /* of the program */
	struct client_list errands; /* in flight */
	struct client_list answers; /* errands whose messages are kept */
	unsigned turn;              /* the shard of the last take */
	uint64_t ticks; /* a logical clock, which orders errands and deadlines */
	uint64_t serial;  /* of the newest take */
	uint64_t trip_ns; /* a decaying minimum of the round trips */
	uint64_t used_ns; /* when it last had a take */
	struct client_timer timer;
	struct source sources[PETAL_LANES];
};

struct errand {
	struct petal_client_call call;
	struct client_list link;
	struct pool *pool;
	struct shard *shard;
	enum errand_kind kind;
	bool is_recalled; /* by rest() */
	struct petal_client_call
		*take; /* that waits for this errand alone; or NULL */
	uint64_t tick, since_ns;
	uint64_t serial;           /* of the newest take when it was sent */
	struct client_list copies; /* of a kept answer */
};

/* The words of the client_state of a program's take. */
struct __attribute__((may_alias)) waiter {
	struct pool *pool;
	struct errand *errand; /* NULL: any answer may serve it */
	uint64_t due; /* the tick of its deadline; 0: that has not come */
};

static struct waiter *waiter_of(struct petal_client_call *take)
{
	return (struct waiter *)(void *)client_state(take)->words;
}

static struct errand *errand_at(struct client_list *link)
{
	return CLIENT_OF(link, struct errand, link);
}

static struct pool *pool_at(const struct client_list *link)
{
	return CLIENT_OF(link, struct pool, link);
}

static struct source *source_of(const struct errand *errand)
{
	return &errand->pool->sources[shard_first(errand->shard)];
}

static bool leases(const struct errand *errand)
{
	return errand->kind == ERRAND_TAKE || errand->kind == ERRAND_AHEAD;
}

static void wake(struct pool *pool)
{
	pool->is_due = pool->shards->has_due_pools = true;
}

static void unbind(struct petal_client_call *take)
{
	struct waiter *waiter = waiter_of(take);

	if (waiter->errand != NULL)
		waiter->errand->take = NULL;
	waiter->errand = NULL;
}

static void end_take(struct petal_client_call *take, int result,
		     const char *why)
{
	struct pool *pool = waiter_of(take)->pool;

	unbind(take);
	pool->used_ns = petal_clock_now_ns();
	wake(pool);
	shards_end(pool->shards, take, result, why);
}

/* Returns the oldest take that wants messages and waits for no errand of its own, or NULL. */
static struct petal_client_call *free_take(struct pool *pool)
{
	SHARDS_WALK (link, &pool->takes) {
		struct petal_client_call *take = client_call_of(link);

		if (waiter_of(take)->errand == NULL &&
		    !client_state(take)->is_cancelled)
			return take;
	}
	return NULL;
}

/* Returns a take whose deadline has come, and that waits for no errand of its own; or NULL. */
static struct petal_client_call *oldest_due(struct pool *pool)
{
	struct petal_client_call *oldest = NULL;

	SHARDS_WALK (link, &pool->takes) {
		struct petal_client_call *take = client_call_of(link);
		const struct waiter *waiter = waiter_of(take);

		if (waiter->due == 0 || waiter->errand != NULL)
			continue;
		if (client_state(take)->is_cancelled)
			return take;
		if (oldest == NULL || waiter->due < waiter_of(oldest)->due)
			oldest = take;
	}
	return oldest;
}

static void fail_all(struct pool *pool, int err, const char *why)
{
	struct petal_client_call *take;

	while ((take = free_take(pool)) != NULL)
		end_take(take, err, why);
}

/* Answers. */

/* The release must outlast any outage, because the shard's client resumes the lease until then. */
static void release(struct pool *pool,
		    const struct petal_client_message *message)
{
	struct petal_client *client = pool->shards->backend.client;
	uint64_t lease_ns = pool->model.for_ns != 0 ? pool->model.for_ns
						    : PETAL_CLOCK_NEVER;

	if (!client_is_closing(client))
		client_release_later(client, &pool->model, &message->receipt,
				     petal_clock_after_ns(petal_clock_now_ns(),
							  lease_ns));
}

static void drop_answer(struct errand *errand)
{
	SHARDS_WALK (link, &errand->copies)
		release(errand->pool, &client_copy_of(link)->message);
	client_copies_free(&errand->copies);
	source_of(errand)->is_waiting &= errand->kind != ERRAND_AHEAD;
	client_list_remove(&errand->link);
	free(errand);
}

/* Copies an answer for later takes. Returns false if it has released all messages instead. */
static bool keep(struct errand *errand)
{
	const struct petal_client_call *call = &errand->call;
	bool may_keep = !errand->is_recalled;

	for (int i = 0; i < call->result; i++) {
		struct client_copy *copy =
			may_keep ? client_copy_make(call->messages[i]) : NULL;

		may_keep = copy != NULL;
		if (may_keep)
			client_list_move(&errand->copies, &copy->link);
		else
			release(errand->pool, call->messages[i]);
	}
	if (client_list_is_empty(&errand->copies))
		return false;
	errand->since_ns = petal_clock_now_ns();
	source_of(errand)->is_waiting |= errand->kind == ERRAND_AHEAD;
	client_list_move(&errand->pool->answers, &errand->link);
	return true;
}

/* An eager pool needs no check, because only the forward of a present lease has any effect. */
static void hand_out(const struct errand *errand,
		     struct petal_client_call *take, int count)
{
	struct client_state *state = client_state(take);

	state->is_unread = !errand->pool->is_eager &&
			   state->serial > errand->serial;
	end_take(take, count, NULL);
}

/* If a run does not fit into the take, its rest must not reach another take, and is released. */
static void deliver_kept(struct errand *errand, struct petal_client_call *take)
{
	const struct petal_client_message *messages[PETAL_CLIENT_TAKE_MAX];
	struct client_list given;
	unsigned count = 0;

	client_list_init(&given);
	while (!client_list_is_empty(&errand->copies)) {
		struct client_copy *copy = client_copy_of(errand->copies.next);

		if (count < take->most)
			messages[count++] = &copy->message;
		else if (count > 0 && copy->message.key != 0 &&
			 copy->message.key == messages[count - 1]->key)
			release(errand->pool, &copy->message);
		else
			break;
		client_list_move(&given, &copy->link);
	}
	take->messages = messages;
	hand_out(errand, take, (int)count);
	client_copies_free(&given);
}

/* Returns whether the errand keeps messages. */
static bool deliver(struct errand *errand, struct petal_client_call *take)
{
	const struct petal_client_call *call = &errand->call;

	if (take == NULL || !client_list_is_empty(&errand->pool->answers) ||
	    (uint32_t)call->result > take->most)
		return keep(errand);
	take->messages = call->messages;
	hand_out(errand, take, call->result);
	return false;
}

static void note_answer(struct errand *errand)
{
	struct source *source = source_of(errand);
	struct pool *pool = errand->pool;
	int result = errand->call.result;
	uint64_t now_ns = petal_clock_now_ns();

	if (errand->kind == ERRAND_WATCH || errand->kind == ERRAND_AHEAD) {
		source->is_waiting = false;
	} else {
		source->prompt--;
		source->asked_ns = now_ns;
		pool->trip_ns = MIN(now_ns - errand->since_ns,
				    2 * pool->trip_ns + PATIENCE_NS / 16);
	}
	pool->shards->resting -= errand->is_recalled && leases(errand);
	if (result == CLIENT_HAS_MESSAGES)
		source->credit = MAX(source->credit, 1);
	else if (result == (int)errand->call.most)
		source->credit = MIN(source->credit + 2, CREDIT_MAX);
	else if (errand->kind == ERRAND_TAKE)
		source->credit = 0;
	if ((result == 0 || result == -ETIMEDOUT) &&
	    errand->tick > source->seen &&
	    !client_state(&errand->call)->is_cancelled) {
		source->seen = errand->tick;
		source->has_failed = result < 0;
	}
}

static void on_errand(struct petal_client_call *call)
{
	struct errand *errand = CLIENT_OF(call, struct errand, call);
	struct petal_client_call *take = errand->take;
	struct pool *pool = errand->pool;

	shard_follow(errand->shard);
	client_list_remove(&errand->link);
	note_answer(errand);
	wake(pool);
	if (take != NULL)
		unbind(take);
	if (call->result > 0 &&
	    deliver(errand, take != NULL ? take : free_take(pool)))
		return;
	if (call->result < 0 && call->result != CLIENT_HAS_MESSAGES &&
	    call->result != -ETIMEDOUT)
		fail_all(pool, call->result, call->why);
	free(errand);
}

/* Errands. */

/* Returns NULL after the pool's free takes have failed. */
static struct errand *send_errand(struct pool *pool, unsigned first,
				  enum errand_kind kind, uint32_t most)
{
	bool waits = kind == ERRAND_WATCH || kind == ERRAND_AHEAD;
	struct source *source = &pool->sources[first];
	struct errand *errand = malloc(sizeof(*errand));
	int err = -ENOMEM;

	if (errand != NULL) {
		*errand = (struct errand){ .call = pool->model,
					   .pool = pool,
					   .shard = &pool->shards->at[first],
					   .kind = kind,
					   .tick = ++pool->ticks,
					   .serial = pool->serial,
					   .since_ns = petal_clock_now_ns() };
		errand->call.most = most;
		errand->call.deadline_ns = waits ? PETAL_CLOCK_NEVER : 0;
		if (kind == ERRAND_WATCH || kind == ERRAND_PEEK)
			errand->call.until = CLIENT_WATCH;
		err = shard_start(errand->shard, &errand->call);
	}
	if (err < 0) {
		free(errand);
		fail_all(pool, err, NULL);
		return NULL;
	}
	client_list_init(&errand->copies);
	client_list_move(&pool->errands, &errand->link);
	if (waits)
		source->is_waiting = true;
	else if (source->prompt++ == 0)
		source->asked_ns = errand->since_ns;
	return errand;
}

static void rest(struct pool *pool)
{
	SHARDS_WALK (link, &pool->errands) {
		struct errand *errand = errand_at(link);

		if (errand->is_recalled)
			continue;
		errand->is_recalled = true;
		pool->shards->resting += leases(errand);
		petal_client_cancel(errand->shard->client, &errand->call);
	}
	SHARDS_WALK (link, &pool->answers) {
		drop_answer(errand_at(link));
	}
}

/*
 * Whether a worker of durable actors must take no more from a shard, because it waits for too many
 * commits there. Such a worker relies on this limit (actors/durable/worker.h).
 */
static bool is_jammed(const struct pool *pool, unsigned first)
{
	return pool->model.until == CLIENT_NO_NOTE &&
	       *shard_finishing(&pool->shards->at[first], pool->model.queue) >=
		       SHARDS_FINISHING_MAX;
}

/* Starts a watch, or a take ahead, at each shard that is not known to have messages. */
static void wait_at_shards(struct pool *pool, uint32_t most)
{
	SHARDS_FOR_EACH (first, pool->shards->map) {
		const struct source *source = &pool->sources[first];

		if (source->is_waiting || source->prompt > 0 ||
		    (source->credit > 0 && !pool->is_eager) ||
		    shard_is_held(&pool->shards->at[first]) ||
		    is_jammed(pool, (unsigned)first))
			continue;
		if (send_errand(pool, (unsigned)first,
				pool->is_eager ? ERRAND_AHEAD : ERRAND_WATCH,
				most) == NULL)
			return;
	}
}

/* Serving takes. A function that returns a time has to run again then. */

static uint64_t serve_kept(struct pool *pool, uint64_t now_ns)
{
	SHARDS_WALK (link, &pool->answers) {
		struct errand *errand = errand_at(link);
		uint64_t end_ns = errand->since_ns + KEEP_NS;
		struct petal_client_call *take;

		while (now_ns < end_ns &&
		       !client_list_is_empty(&errand->copies)) {
			if ((take = free_take(pool)) == NULL)
				return end_ns;
			deliver_kept(errand, take);
		}
		drop_answer(errand);
	}
	return PETAL_CLOCK_NEVER;
}

/* A take of an eager pool has no deadline, so it is due only if it was cancelled. */
static void serve_eager(struct pool *pool)
{
	struct petal_client_call *take = free_take(pool);

	if (take != NULL)
		wait_at_shards(pool, take->most);
	take = oldest_due(pool);
	if (take == NULL)
		return;
	if (free_take(pool) == NULL)
		rest(pool);
	end_take(take, 0, NULL);
}

/* Frees the takes whose shards are slow to answer. */
static uint64_t lose_patience(struct pool *pool, uint64_t now_ns)
{
	uint64_t next_ns = PETAL_CLOCK_NEVER;

	SHARDS_WALK (link, &pool->takes) {
		struct errand *errand = waiter_of(client_call_of(link))->errand;
		uint64_t end_ns;

		if (errand == NULL)
			continue;
		end_ns = errand->since_ns + PATIENCE_NS + 4 * pool->trip_ns;
		if (now_ns < end_ns) {
			next_ns = MIN(next_ns, end_ns);
			continue;
		}
		source_of(errand)->credit = 0;
		unbind(client_call_of(link));
		wake(pool);
	}
	return next_ns;
}

/* Sends the free takes to shards that have messages. */
static void bind_takes(struct pool *pool)
{
	struct petal_client_call *take;
	uint64_t ready = 0;

	SHARDS_FOR_EACH (first, pool->shards->map) {
		if (pool->sources[first].credit > 0 &&
		    !is_jammed(pool, (unsigned)first))
			ready |= UINT64_C(1) << first;
	}
	while (ready != 0 && (take = free_take(pool)) != NULL) {
		struct errand *errand;

		pool->turn = shards_next(ready, pool->turn);
		if (--pool->sources[pool->turn].credit == 0)
			ready &= ~(UINT64_C(1) << pool->turn);
		errand = send_errand(pool, pool->turn, ERRAND_TAKE, take->most);
		if (errand == NULL)
			return;
		errand->take = take;
		waiter_of(take)->errand = errand;
	}
}

/* Ends a take after its deadline, when each shard has been seen empty, or is unreachable. */
static uint64_t conclude(struct pool *pool, struct petal_client_call *take,
			 uint64_t now_ns)
{
	const struct shard *unknown = NULL;
	uint64_t next_ns = PETAL_CLOCK_NEVER;

	SHARDS_FOR_EACH (first, pool->shards->map) {
		struct shard *shard = &pool->shards->at[first];
		const struct source *source = &pool->sources[first];
		uint64_t end_ns = shard_grace_ns(shard);

		if (source->seen > waiter_of(take)->due) {
			unknown = source->has_failed ? shard : unknown;
			continue;
		}
		if (is_jammed(pool, (unsigned)first)) {
			unknown = shard;
			continue;
		}
		if (source->prompt == 0 && !shard_is_held(shard) &&
		    send_errand(pool, (unsigned)first, ERRAND_PEEK, 1) == NULL)
			return PETAL_CLOCK_NEVER;
		if (end_ns == 0)
			end_ns = SHARDS_GRACE_NS + (source->prompt > 0
							    ? source->asked_ns
							    : now_ns);
		if (now_ns < end_ns)
			next_ns = MIN(next_ns, end_ns);
		else
			unknown = shard;
	}
	if (next_ns == PETAL_CLOCK_NEVER)
		end_take(take, unknown != NULL ? -ETIMEDOUT : 0,
			 unknown != NULL ? shard_why(unknown) : NULL);
	return next_ns;
}

static uint64_t serve(struct pool *pool, uint64_t now_ns)
{
	struct petal_client_call *take;
	uint64_t next_ns = PETAL_CLOCK_NEVER, patience_ns;

	bind_takes(pool);
	while (next_ns == PETAL_CLOCK_NEVER &&
	       (take = oldest_due(pool)) != NULL) {
		if (client_state(take)->is_cancelled)
			end_take(take, 0, NULL);
		else
			next_ns = conclude(pool, take, now_ns);
	}
	if (!client_list_is_empty(&pool->takes))
		wait_at_shards(pool, 1);
	patience_ns = lose_patience(pool, now_ns);
	return MIN(next_ns, patience_ns);
}

/* Pools. */

static void free_pool(struct pool *pool)
{
	client_timer(pool->shards->backend.client, &pool->timer,
		     PETAL_CLOCK_NEVER);
	client_list_remove(&pool->link);
	free(pool);
}

static void flush(struct pool *pool)
{
	uint64_t now_ns = petal_clock_now_ns();
	uint64_t kept_ns = serve_kept(pool, now_ns);
	uint64_t next_ns = PETAL_CLOCK_NEVER;

	if (pool->is_eager)
		serve_eager(pool);
	else
		next_ns = serve(pool, now_ns);
	if (client_list_is_empty(&pool->takes))
		next_ns = pool->used_ns +
			  (pool->is_eager ? EAGER_IDLE_NS : IDLE_NS);
	if (client_list_is_empty(&pool->takes) && now_ns >= next_ns) {
		rest(pool);
		next_ns = PETAL_CLOCK_NEVER;
		if (client_list_is_empty(&pool->errands)) {
			free_pool(pool);
			return;
		}
	}
	client_timer(pool->shards->backend.client, &pool->timer,
		     MIN(next_ns, kept_ns));
}

void pools_flush(struct client_shards *shards, bool all)
{
	shards->has_due_pools = false;
	SHARDS_WALK (link, &shards->pools) {
		struct pool *pool = pool_at(link);

		if (!all && !pool->is_due)
			continue;
		pool->is_due = false;
		flush(pool);
	}
}

static void on_timer(struct petal_client *client, struct client_timer *timer)
{
	(void)client;
	wake(CLIENT_OF(timer, struct pool, timer));
}

static bool is_eager(const struct petal_client_call *take)
{
	return client_takes(take, CLIENT_TAKES_RUNS) &&
	       take->deadline_ns == PETAL_CLOCK_NEVER;
}

static bool fits(const struct pool *pool, const struct petal_client_call *take)
{
	const struct petal_client_call *model = &pool->model;

	return model->queue == take->queue && model->flags == take->flags &&
	       model->reason == take->reason && model->for_ns == take->for_ns &&
	       model->until == take->until && model->index == take->index &&
	       pool->is_eager == is_eager(take);
}

/* Returns NULL without memory. */
static struct pool *pool_for(struct client_shards *shards,
			     const struct petal_client_call *take)
{
	struct pool *pool;

	SHARDS_WALK (link, &shards->pools) {
		if (fits(pool_at(link), take))
			return pool_at(link);
	}
	pool = calloc(1, sizeof(*pool));
	if (pool == NULL)
		return NULL;
	pool->shards = shards;
	pool->model = (struct petal_client_call){
		.size = sizeof(pool->model),
		.verb = PETAL_CLIENT_TAKE,
		.flags = take->flags,
		.done = on_errand,
		.queue = take->queue,
		.reason = take->reason,
		.for_ns = take->for_ns,
		.until = take->until,
		.index = take->index,
	};
	pool->is_eager = is_eager(take);
	pool->turn = shards->turn;
	pool->timer.fire = on_timer;
	client_list_init(&pool->takes);
	client_list_init(&pool->errands);
	client_list_init(&pool->answers);
	client_list_move(&shards->pools, &pool->link);
	return pool;
}

void pools_start(struct client_shards *shards, struct petal_client_call *take)
{
	struct pool *pool = pool_for(shards, take);

	if (pool == NULL) {
		shards_end(shards, take, -ENOMEM, NULL);
		return;
	}
	*waiter_of(take) = (struct waiter){ .pool = pool };
	pool->serial = MAX(pool->serial, client_state(take)->serial);
	client_list_move(&pool->takes, &client_state(take)->link);
	wake(pool);
	if (client_state(take)->is_cancelled ||
	    petal_clock_has_come(take->deadline_ns))
		pools_expire(take);
	else if (pool->is_eager)
		wait_at_shards(pool, take->most);
	else
		client_postpone(shards->backend.client, take,
				take->deadline_ns);
}

void pools_expire(struct petal_client_call *take)
{
	struct waiter *waiter = waiter_of(take);

	if (waiter->due == 0)
		waiter->due = ++waiter->pool->ticks;
	if (waiter->errand != NULL && client_state(take)->is_cancelled)
		petal_client_cancel(waiter->errand->shard->client,
				    &waiter->errand->call);
	wake(waiter->pool);
}

void pools_free(struct client_shards *shards)
{
	SHARDS_WALK (link, &shards->pools) {
		struct pool *pool = pool_at(link);
		struct petal_client_call *take;

		while ((take = client_list_first(&pool->takes)) != NULL)
			end_take(take, -ECANCELED, NULL);
		rest(pool);
		free_pool(pool);
	}
}

/* Whether the pool has leased messages, or may do so, although no take waits for them. */
static bool is_ahead(const struct pool *pool)
{
	if (!client_list_is_empty(&pool->takes))
		return false;
	SHARDS_WALK (link, &pool->errands) {
		if (leases(errand_at(link)) && !errand_at(link)->is_recalled)
			return true;
	}
	return !client_list_is_empty(&pool->answers);
}

bool client_takes_ahead(const struct petal_client *client)
{
	if (client_shards(client) == NULL)
		return false;
	SHARDS_WALK (link, &shards_of(client_shards(client))->pools) {
		if (is_ahead(pool_at(link)))
			return true;
	}
	return false;
}

void client_rest_takes(struct petal_client *client)
{
	if (client_shards(client) == NULL)
		return;
	SHARDS_WALK (link, &shards_of(client_shards(client))->pools) {
		if (is_ahead(pool_at(link)))
			rest(pool_at(link));
	}
}

bool client_is_releasing(const struct petal_client *client)
{
	struct client_backend *backend = client_shards(client);

	return client_releases(client) > 0 ||
	       (backend != NULL && shards_of(backend)->resting > 0);
}
