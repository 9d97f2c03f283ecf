/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_SHARDS_PRIVATE_H
#define PETAL_FABRIC_CLIENT_SHARDS_PRIVATE_H

#include "fabric/client/shards/shards.h"
#include "fabric/log/hash_slots.h"
#include "shm/clock.h"

/* A call waits past its deadline for a shard that has been unreachable for less than this. */
#define SHARDS_GRACE_NS PETAL_S(1)
/* Durable actors take no more from a shard's queue while so many of its messages are finishing. */
#define SHARDS_FINISHING_MAX 1024u

/* Runs for the number of each bit that is set in @bits. */
#define SHARDS_FOR_EACH(bit, bits)                                      \
	for (uint64_t left_ = (bits), bit;                              \
	     left_ != 0 && (bit = (uint64_t)__builtin_ctzll(left_), 1); \
	     left_ &= left_ - 1)

/* Runs for each @link of a list. The body may remove that link. */
#define SHARDS_WALK(link, list)                               \
	for (struct client_list *link = (list)->next, *next_; \
	     link != (list) && (next_ = link->next, true); link = next_)

enum shard_state {
	SHARD_HELD, /* was never reached, or lacks a queue of shard 0: calls wait */
	SHARD_OPEN, /* gets pieces, even while its client reconnects */
	SHARD_REFUSED, /* its last look has failed for good: it gets pieces, which fail too */
};

struct shard {
	struct client_shards *shards;
	struct petal_client *client; /* NULL: it is not opened yet */
	enum shard_state state;
	struct petal_client_call look; /* makes the client connect */
	uint64_t look_ns; /* earliest start of the next look; PETAL_CLOCK_NEVER: one is in flight */
	uint64_t away_ns; /* since when it is held or unreachable; 0: it is not */
	uint64_t stale; /* its lanes before a split, while puts by that map are in flight */
	uint32_t puts; /* in flight */
	/* For each queue, the messages whose forwards are in flight. */
	uint32_t finishing[PETAL_LOG_QUEUES_MAX];
};

struct client_shards {
	struct client_backend backend;
	uint64_t map;
	uint64_t stale;     /* of all shards */
	bool is_due;        /* waiting calls and pools may be able to go on */
	bool has_due_pools; /* takes.c has work */
	unsigned turn;      /* the shard that got the last put without a lane */
	size_t calls;       /* of the program */
	struct client_list waiting; /* calls with unsent parts, oldest first */
	struct client_list pools;   /* of takes.c */
	size_t resting; /* cancelled takes that may still return messages */
	struct client_timer timer;    /* for the next look */
	struct shard at[PETAL_LANES]; /* by their first lanes */
};

/* A call of the program, unless a pool has it. The words of its client_state point to this. */
struct route {
	struct client_shards *shards;
	struct petal_client_call *call;
	struct client_list pieces;
	/* A bit for each output, receipt or shard that still needs a piece. */
	uint64_t unsent[PETAL_CLIENT_OUTPUTS_MAX / 64];
	int err;   /* of a piece */
	char *why; /* for that error; may be NULL */
	uint8_t moved_to; /* the shard to try for all receipts; 0: that of each receipt */
	bool has_effect; /* a piece of a forward has succeeded */
	struct route_place {
		uint64_t lsn;
		uint32_t index;
	} first;         /* of its first output */
	struct sum *sum; /* NULL: the call is not for all shards */
};

struct piece {
	struct petal_client_call call;
	struct client_list link;
	struct route *route; /* NULL: the result is not needed any more */
	struct shard *shard;
	uint8_t lane; /* by which the shard was chosen; for a put, the last of the range */
	uint64_t parts[PETAL_CLIENT_OUTPUTS_MAX /
		       64]; /* the bits of "unsent" that it carries */
	alignas(8) uint8_t
		lists[]; /* its outputs or receipts, unless it has all */
};

static inline struct client_shards *shards_of(struct client_backend *backend)
{
	return CLIENT_OF(backend, struct client_shards, backend);
}

static inline unsigned shard_first(const struct shard *shard)
{
	return (unsigned)(shard - shard->shards->at);
}

/* @queue may come from a damaged receipt. */
static inline uint32_t *shard_finishing(struct shard *shard, uint32_t queue)
{
	return &shard->finishing[(queue - 1) % PETAL_LOG_QUEUES_MAX];
}

static inline struct shard *shard_of(struct client_shards *shards,
				     unsigned lane)
{
	return &shards->at[petal_lanes_find(shards->map, lane).first];
}

/* Returns the first of @among, which is not 0, that comes after @turn in a circle. */
static inline unsigned shards_next(uint64_t among, unsigned turn)
{
	uint64_t later = among & ~(UINT64_MAX >> (PETAL_LANES - 1 - turn));

	return (unsigned)__builtin_ctzll(later != 0 ? later : among);
}

/* Whether "index" names a lane, which is then in @ret_lane. */
static inline bool shards_tag_of(const struct petal_client_call *call,
				 unsigned *ret_lane)
{
	*ret_lane = client_lane_of(call->index);
	return *ret_lane < PETAL_LANES;
}

/* shards.c */

/*
 * Whether calls have to wait for the shard. Only a flush ends that state, and it then serves the
 * waiting calls before any newer one.
 */
bool shard_is_held(struct shard *shard);
/* Returns until when a call past its deadline waits for the shard; 0: the shard is reachable. */
static inline uint64_t shard_grace_ns(const struct shard *shard)
{
	return shard->away_ns == 0 ? 0 : shard->away_ns + SHARDS_GRACE_NS;
}
const char *shard_why(const struct shard *shard);
/* Makes the shard's client connect, unless it has just tried. */
void shard_look(struct shard *shard);
/* Returns 0 or an error, which client_words() explains. */
int shard_start(struct shard *shard, struct petal_client_call *piece);
/* Each done() of a piece begins with this, because the shard may have been split. */
void shard_follow(struct shard *shard);
/* Ends a call of the program. */
void shards_end(struct client_shards *shards, struct petal_client_call *call,
		int result, const char *why);

/* calls.c */

void route_start(struct client_shards *shards, struct petal_client_call *call);
void route_expire(struct petal_client_call *call);
/* Sets "index" for an await, after a forward that began without a map has succeeded at shard 0. */
void route_place(struct client_shards *shards, struct petal_client_call *call);
/* Sends what the waiting calls can send now. */
void route_resume_all(struct client_shards *shards);
/* Returns a copy of the call, with room for its own lists; or NULL after route_fail(). */
struct piece *route_piece(struct route *route, struct shard *shard,
			  size_t list_bytes);
/* Starts the piece, or frees it after route_fail(). */
void route_send(struct piece *piece);
/* Notes an error for the end of the call. */
void route_fail(struct route *route, int err, const char *why);
/* Ends the call, and frees the route. Pieces that are left must not point into the call. */
void route_end(struct route *route, int result, const char *why);

/* all.c */

/* Returns false without memory. */
bool sum_begin(struct route *route);
void sum_send(struct route *route);
/* Notes the result of a piece. Returns true if the other pieces do not matter any more. */
bool sum_add(struct route *route, const struct piece *piece);
/* Ends the call; or returns false, because it needs another round of pieces. */
bool sum_end(struct route *route);
/* Returns whether the call has ended with the answers that it has. */
bool sum_expire(struct route *route);
void sum_free(struct sum *sum);

/* takes.c */

void pools_start(struct client_shards *shards, struct petal_client_call *take);
void pools_expire(struct petal_client_call *take);
/* @all: also those that have no news of their own. */
void pools_flush(struct client_shards *shards, bool all);
void pools_free(struct client_shards *shards);

#endif
