/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_STORE_H
#define PETAL_ACTORS_DURABLE_STORE_H

#include <errno.h>
#include <sys/queue.h>

#include "actors/durable.h"
#include "actors/port.h"

/**
 * DOC: store - the port through which durable actors use a ring
 *
 * A store has named queues with leases. A state queue also keeps one value for each key, and hands
 * out one message of a key at a time. fabric/client/api/actors.c is the store of a cluster, and
 * topology/sim/ring.c the one in memory. The calls and their results are those of
 * fabric/client.h, except that a call creates the ring and the queues that it needs. But a message
 * creates no kind: a commit waits for it, or gives STORE_NO_KIND if it has receipts.
 *
 * Always true: callbacks run only inside step() and close(). Commits without receipts reach each
 * queue in the order of their starts. A worker's commits, extensions and releases that have had one
 * step reach the ring without another, because the next handler may keep the thread for long.
 * tests/unit/actors/durable_test.c checks the order, and the calls that get no further step.
 *
 * A ring may have shards. The receipts of one call must then be of one shard, and calls for
 * different shards overtake each other. Each shard has its own STORE_ANSWERS, in which a value
 * lives with the key that a call names as its *home*: usually that of an actor.
 */

#define STORE_QUEUE_BYTES (PETAL_KIND_NAME_MAX + 1)
#define STORE_QUEUES_MAX 24u
#define STORE_RECEIPTS_MAX 64u
#define STORE_OUTPUTS_MAX 256u
#define STORE_SHARDS_MAX 64u

/* The queues of every ring with actors: a state queue without messages, and a plain one. */
#define STORE_ANSWERS "actor-answers"
#define STORE_DEAD "dead"

/* A cluster gives deleted queues names with this prefix. */
#define STORE_UNUSED "unused-queue-"

/* The sentence for -ENOSPC, with the names of the queue and the ring, and store_remedy(). */
#define STORE_NO_PLACE \
	"cannot add '%s', because the ring '%s' has 24 kinds and queues: %s"

#define STORE_NO_KIND (-ESRCH)
#define STORE_NO_WORKER "no worker has ever served the kind '%s'"

static inline const char *store_remedy(bool has_state)
{
	return has_state
		       ? "petal actors --delete removes a kind without actors"
		       : "use one of its plain queues, or send to an actor, because only "
			 "a kind can take the place of a deleted kind";
}

/* A value with at most this lifetime is never refused with -ENOBUFS. */
#define STORE_BRIEF_NS PETAL_S(10)

/* A longer answer that is not brief gets -ENOBUFS much earlier, and so leaves room for ids. */
#define STORE_SHORT_BYTES 1024u

/* The default of a kind. Its queue's lease has two margins more: see course.h. */
#define STORE_LEASE_NS PETAL_S(2)
#define STORE_MARGIN_NS PETAL_MS(100)

/*
 * If neither step() nor alarm() follows a step() within this time, a handler keeps the thread. The
 * store may then end the worker's takes, and give their messages back.
 */
#define STORE_SLOW_NS PETAL_MS(250)

enum store_effect {
	STORE_SEND, /* a message for a state queue */
	STORE_PUT,  /* a message for a plain queue */
	STORE_SET,
	STORE_DELETE,
};

struct store_output {
	const char *queue;
	enum store_effect effect;
	uint32_t length;
	const void *bytes;
	uint64_t key;
	uint64_t after_ns;   /* of STORE_SEND; it does not block the key */
	uint64_t expires_ns; /* of STORE_SET */
	const struct petal_trace
		*trace; /* of a message, with its own span; NULL: none */
};

struct store_receipt {
	uint8_t opaque[48];
};

struct store_item {
	struct petal_message message;
	const void *value; /* of the message's key; NULL: none */
	uint32_t value_length;
	uint8_t shard; /* of the receipt */
	uint64_t purge; /* a number that each purge of the queue changes; 0: there was none */
	struct store_receipt receipt;
};

enum store_verb {
	STORE_TAKE, /* queue, most, for_ns, wants_runs, drains, is_early */
	STORE_COMMIT, /* receipts, outputs, is_early; it sets lsn and index, for the first output */
	STORE_EXTEND,  /* receipts, for_ns */
	STORE_RELEASE, /* receipts, for_ns, reason */
	STORE_GET,     /* queue, key, needs_room */
	STORE_AWAIT,   /* as STORE_GET, but it waits for a value */
	/* These create nothing, and give -ENOENT instead. */
	STORE_READ, /* as STORE_GET */
	STORE_SCAN, /* queue, most; key is a cursor, and is 0 again at the end */
	STORE_QUEUES, /* an item for each state queue, with the name as its value */
	STORE_FATE, /* queue, key, lsn, index; the result is 1 if that message is done */
	/*
	 * Deletes the state queue and its delayed messages, as soon as no message is leased. It
	 * gives -ENOTEMPTY if the queue has values, and STORE_HAS_MESSAGES if other messages wait.
	 * Meanwhile, and for a second afterwards, only takes with @drains get messages. A drop
	 * without @drains gives -ENOTEMPTY for any message, too.
	 */
	STORE_DROP,
	/* Ends the pauses of the queue's messages that were released with STORE_AWAITS_CODE. */
	STORE_RETRY,
};

/* The reason of a release whose message new code may get past. */
#define STORE_AWAITS_CODE (-ENOSYS)

#define STORE_HAS_MESSAGES (-EMLINK)

/*
 * Two verbs of struct petal_durable_call for petal actors, which has had messages of the actor "to"
 * seized (actors/queue/seizure.h). In a cluster, a STORE_TAKE with a key gets these. Both give
 * -ESTALE if that lease has ended.
 */
enum {
	/* Make a dead letter of the first message. */
	DURABLE_DROP_SEIZED = 0x100,
	/*
	 * Delete the actor, which has "length" messages. If fewer are seized, delete all but the
	 * first of these, and give -EINPROGRESS.
	 */
	DURABLE_DELETE_SEIZED,
	/* Two further ones. The first creates the kind of the actor "to", and a missing ring. */
	DURABLE_CREATE_KIND,
	/* As PETAL_DURABLE_CANCEL, but the workflows end without a turn. */
	DURABLE_END_WORKFLOWS,
};

struct store_call {
	enum store_verb verb;
	uint32_t most;
	const char *queue;
	uint64_t key, for_ns, deadline_ns;
	uint64_t home; /* of a call for STORE_ANSWERS without receipts */
	const struct store_receipt *receipts;
	const struct store_output *outputs;
	uint32_t receipt_count, output_count;
	uint64_t lsn;
	uint32_t index;
	int reason;
	unsigned splits; /* after a commit: the store's @splits, with all that the commit has met */
	bool needs_room; /* a missing value gives -ENOBUFS if the budget has no room for ids */
	/*
	 * A take may get a run: up to STORE_RECEIPTS_MAX messages of one key, in a row and in their
	 * order, all with the same value. Other keys come first. If one lease of a run is stale,
	 * another worker may have that message, so the later ones must not be committed.
	 */
	bool wants_runs;
	bool drains; /* the take belongs to a deletion of its queue, and may get runs, too */
	/*
	 * A commit with this flag has a program's asks, which may be handed out as soon as two
	 * nodes have them in memory. A take with it accepts such messages. If a power cut takes one
	 * back, its receipt is stale, and its sender's retry runs as a new one.
	 */
	bool is_early;
	/* Called for each item, before done(). */
	void (*each)(struct store_call *call, const struct store_item *item);
	/* @result: the number of items, or an error that @why explains. */
	void (*done)(struct store_call *call, int result, const char *why);

	/* For the store. */
	TAILQ_ENTRY(store_call) link;
	void *own;
	uint64_t word;
	int stage;
};

TAILQ_HEAD(store_calls, store_call);

struct store;

typedef void store_starter(struct store *store, struct store_call *call);

struct store_operations {
	store_starter *start;
	/* Keep the store's thread out of tend(). They nest. NULL: there is no such thread. */
	void (*lock)(struct store *store);
	void (*unlock)(struct store *store);
	/* Moves the deadline of a call that has not ended to now. */
	void (*cancel)(struct store *store, struct store_call *call);
	/* Returns 0 after any event, or at the deadline; or an error. */
	int (*step)(struct store *store, uint64_t deadline_ns);
	/* As petal_durable_polls(). NULL: never. */
	bool (*polls)(struct store *store);
	/* Asks for a step at this time, through the descriptor or notify(). */
	void (*alarm)(struct store *store, uint64_t at_ns);
	/* Ends the wait of a step, or of the next one. It is async-signal-safe. */
	void (*wake)(struct store *store);
	/* Returns why calls are held up, or NULL. */
	const char *(*waits)(struct store *store);
	/* Returns a number below STORE_SHARDS_MAX. A split changes it. NULL: it is never needed. */
	unsigned (*shard_of)(const struct store *store, uint64_t key);
	/*
	 * Releases the messages that the store has prefetched for later takes. Returns false while
	 * that needs more steps. NULL: it never has any.
	 */
	bool (*rest)(struct store *store);
	/* As petal_durable_take(). NULL: the ring has clients for that. */
	int (*take)(struct store *store, const char *queue,
		    const void **ret_bytes);
	/* Ends all calls with -ECANCELED, and frees the store. */
	void (*close)(struct store *store);
};

struct store {
	const struct store_operations *operations;
	int fd; /* readable when a step has work; -1: the store calls notify() instead */
	void (*notify)(void *context); /* NULL: none */
	void *context;
	/*
	 * If the program is outside the store and its lock at @tend_ns, a handler keeps the thread.
	 * The store then calls tend() in its place, which may only pass calls to @start, and sets
	 * the next time. The store reads @tend_ns at each unlock. NULL: there is nothing to tend.
	 */
	void (*tend)(struct petal_durable *durable, store_starter *start);
	struct petal_durable *tended;
	uint64_t tend_ns;
	/*
	 * A virtual clock, which only a step with a later deadline moves; NULL: the host's. Such a
	 * step ends at the first event.
	 */
	const uint64_t *now_ns;
	bool has_kinds; /* the handle is a worker's, and so may create the ring */
	bool is_leaving; /* a step in a place that must not wait gives -EDEADLK */
	unsigned splits; /* the ring's shards, less one; only step() changes it */
};

static inline unsigned store_shard_of(const struct store *store, uint64_t key)
{
	return store->splits == 0 ? 0 : store->operations->shard_of(store, key);
}

#define STORE_OF(pointer, type, field) \
	((type *)(void *)((char *)(pointer) - offsetof(type, field)))

/**
 * petal_durable_make() - make a handle, which takes over @store, also after a failure
 * @err, @why: 0; or the failure of the store's opening, which the call returns
 */
int petal_durable_make(struct store *store, int err, const char *why,
		       struct petal_durable **ret_durable);

/** petal_durable_abandon() - close the handle of a crashed process, and touch none of its calls */
void petal_durable_abandon(struct petal_durable *durable);

#endif
