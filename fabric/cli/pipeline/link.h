/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_LINK_H
#define PETAL_FABRIC_CLI_PIPELINE_LINK_H

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>

#include "fabric/client.h"
#include "fabric/cli/pipeline/plan.h"

/**
 * DOC: link - a client (fabric/client.h) for the ring of a pipeline, and the last look at the ring
 *
 * All commands of a pipeline use their ring through a link, on each kind of host. The client
 * follows failovers and restarts.
 */

#define CLI_LINK_WHY_BYTES 512u

struct cli_look {
	uint64_t epoch, data_bytes, used_bytes;
	uint64_t lsn; /* of the last record; 0: there is none, or it is unknown */
	uint32_t record_max; /* the most bytes for the parts of one record */
	uint64_t map; /* of the ring's shards (fabric/log/hash_slots.h); 0: it has none */
	uint64_t silent; /* those of them that the counts lack */
	uint64_t given; /* bit N: the counts of queue N have all its messages */
	uint64_t done;  /* messages of all queues, ever */
	uint64_t sending; /* messages between shards, which no queue counts yet */
	uint32_t has_states; /* bit N: queue N + 1 keeps a state for each key */
	uint32_t encrypted;  /* the same for queues that are encrypted */
	uint64_t states[PETAL_LOG_QUEUES_MAX];
	uint64_t since_lsn
		[PETAL_LOG_QUEUES_MAX]; /* see petal_client_queue_since() */
	/* The next four are parts of counts. */
	uint64_t outside
		[PETAL_LOG_QUEUES_MAX]; /* messages without a slot, also on disk */
	uint64_t outside_ready[PETAL_LOG_QUEUES_MAX]; /* those that are due */
	/* Those that wait for their keys; 0 also if one is delayed, for which they may wait. */
	uint64_t outside_behind[PETAL_LOG_QUEUES_MAX];
	uint64_t outside_delayed[PETAL_LOG_QUEUES_MAX];
	unsigned queue_count;
	struct petal_queue_geometry queues[PETAL_LOG_QUEUES_MAX];
	struct petal_queue_counts counts[PETAL_LOG_QUEUES_MAX];
};

/* The caller sets the first four fields, and zeroes the others. The struct must not move. */
struct cli_link {
	struct cli_plan *plan;
	uint32_t flags; /* of struct petal_client_options */
	bool is_brief; /* finding needs no counts, so that a closed shard does not delay it */
	bool is_lenient; /* the counts may leave out shards that do not answer */
	struct petal_client *client; /* NULL: the link is closed */
	struct cli_look look;
	const char *missing;          /* a queue that the ring lacks, or NULL */
	char why[CLI_LINK_WHY_BYTES]; /* the client's words for the last failure */
	/* Private. */
	char ring[32];
	struct petal_client_call call;
	bool looks; /* the call is under way */
};

/**
 * cli_link_find() - open the ring, and give the plan's queues their numbers in this ring
 * @deadline_ns: until when to try. The next call continues what this one has begun
 *
 * Return: 0, or one of these:
 *
 *    -ETIMEDOUT         no node has served the ring
 *    -ENOENT            the ring does not exist
 *    -ENODATA           the ring lacks the queue link->missing, which petal run may still add
 *    -EUSERS            the ring has no free opening, and its primary has no front
 *    -ENOTUNIQ          the ring belongs to another pipeline
 *    any other error    the client is refused, for the reason in link->why
 */
int cli_link_find(struct cli_link *link, uint64_t deadline_ns);

/** cli_link_least() - ask for the least level of the link's ring; NONE: no node has answered */
enum petal_level cli_link_least(const struct cli_link *link,
				uint64_t deadline_ns);

/**
 * cli_link_narrow() - let a link that has found its ring address only one shard, until it is closed
 * @lane: the shard's first one
 *
 * Return: 0, or an error of the client.
 */
int cli_link_narrow(struct cli_link *link, unsigned lane);

/** cli_link_say_other() - explain -ENODATA or -ENOTUNIQ on standard error */
void cli_link_say_other(const struct cli_link *link);

/**
 * cli_link_look() - renew link->look
 *
 * Return: 0; -ETIMEDOUT, and the next call waits for the same answer; or an error of the client.
 */
int cli_link_look(struct cli_link *link, uint64_t deadline_ns);

/** cli_link_is_gone() - whether an error says that the ring was deleted */
static inline bool cli_link_is_gone(int err)
{
	return err == -ENOENT || err == -EIDRM;
}

/** cli_link_level() - the level for a call, in which 0 would mean the client's default */
static inline enum petal_level cli_link_level(enum petal_level level)
{
	return level == PETAL_LEVEL_NONE ? PETAL_LEVEL_LOCAL : level;
}

/** cli_link_close() - close the client; the link can find the ring again */
void cli_link_close(struct cli_link *link);

#endif
