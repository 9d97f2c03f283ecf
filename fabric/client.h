/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_H
#define PETAL_FABRIC_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "actors/port.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: client - one handle for the queues of a durable ring, from any host
 *
 * A client puts, takes, extends, acknowledges and forwards messages. Its address says where the
 * ring is:
 *
 *    petal://HOST[:PORT],.../RING    at the fronts of these nodes; this host needs no petald
 *    RING@DIR,...                    at the nodes of this host that use these directories
 *    RING                            by $PETAL_DIRS, $PETAL_URL, ./RING.petals or this host's node
 *
 * A front is the process of a node that serves programs of other hosts. A client with directories
 * also uses it if the ring's primary is on another host, or if the ring has no free opening.
 *
 * A client follows failovers and restarts by itself, and its calls wait meanwhile. Each put,
 * acknowledgement and forward takes effect once, through any failover, reconnection or death of a
 * front, because the ring replicates the client's sequence numbers. A definite error, such as
 * -EAGAIN or -ESTALE, means that nothing happened. A ring without its majority reports neither
 * counts nor an empty queue.
 *
 * A message comes with a lease, which is the right to work on the message until a deadline. A
 * receipt names the lease. When the lease ends without an acknowledgement, the queue hands out the
 * message again. The lease of a message with a key lasts through failovers, also while the program
 * computes without a call. Other leases last if the client steps within 10 s, or are detached.
 * docs/reference/guarantees.md lists the failures that end a lease.
 *
 * A queue with "state=yes" also keeps one value for each key. A take returns that state with each
 * message. An output with PETAL_STATE_SET or PETAL_STATE_DELETE (actors/port.h) changes it, in one
 * step with the rest of its forward. Each message of such a queue needs a key, and a delayed one
 * does not block its key before it is due. Since 0.4.0.
 * Once it is due, the next take puts it behind the key's other messages, and an await or a drain
 * counts it as finished. A state with expires_ns is deleted about a second after that time.
 *
 * A ring may have shards, each with its own primary and a part of the keys. The client sends each
 * message to the shard of its key, and follows splits. A queue then has an order only for each key,
 * and neither an owner nor a history: such calls give -EOPNOTSUPP. A take returns messages of one
 * shard. A forward with receipts and outputs is still one step, but a call with only one of these
 * lists is one step for each shard. See docs/operating/shards.md. Since 0.5.0.
 *
 * On the host of the ring's primary, large messages need no copy: see petal_client_loan() and
 * petal_client_take_views(). The same calls work from any other host, with copies.
 *
 * Each operation has two forms. A function such as petal_client_put() waits for the result.
 * petal_client_start() returns at once, so that many calls can be under way.
 *
 * Deadlines are monotonic times: petal_clock_now_ns() plus a duration, or PETAL_CLOCK_NEVER. A take
 * looks at its queue once, even if its deadline has passed. If a front hangs, a call may end up to
 * 4 s late.
 *
 * Polling: on the primary's host, a put at a memory level makes no system call if petald is awake,
 * needs no answer from a backup, and takes less than 20 us. With a number for poll_us in
 * petald.conf(5), any put has 100 us for that, and with "always" 10 ms.
 *
 * A signal handler ends a function that waits. The result is then -EINTR if nothing was done.
 *
 * Threads: only one thread at a time may use a client. With its first keyed message, or ownership
 * with a term above 10 s, a client starts one background thread. That thread blocks all signals,
 * and tells the ring that the program lives.
 *
 * Fork: a child should close the client of its parent. That does not disturb the parent. In the
 * child, each call and each step of that client fails with -EINVAL.
 *
 * Crash: the messages that a program had taken and not acknowledged return to their queues.
 */

struct petal_client;
struct petal_secret; /* fabric/secret.h */
struct petal_secret_seen;

struct petal_client_options {
	size_t size; /* sizeof(struct petal_client_options) */
	/* The client's key, for a front. NULL: $PETAL_KEY_ID and $PETAL_KEY_SECRET. */
	const char *key_id, *key_secret;
	/* The certificates that the client trusts. NULL: $PETAL_CA_FILE, or those of the host. */
	const char *ca_file;
	/* The level that a put or an acknowledgement must reach. 0: the ring's least level. */
	enum petal_level level;
	uint32_t flags;
	/* Directories of nodes, for an address that is only a ring's name. They are copied. */
	const char *const *dirs;
	unsigned dir_count;
};

/*
 * For a client with directories: each call has a record of its own. Messages are put once with or
 * without this flag.
 */
#define PETAL_CLIENT_ONCE 1u
/*
 * Reads return no @time_ns, and come from this host's copy of the ring where it has one. That takes
 * no system call, so a reader can spin with the deadline 0. A backup's copy may lack the newest
 * messages, and then a read can return 0 although a put has been confirmed. Since 0.6.0.
 */
#define PETAL_CLIENT_BARE 2u

#define PETAL_RECEIPT_BYTES 48u

/* The name of a lease. The bytes are opaque, and may be copied. */
struct petal_receipt {
	uint8_t opaque[PETAL_RECEIPT_BYTES];
};

/** petal_receipt_queue() - the number of the queue whose lease a receipt names */
static inline uint32_t petal_receipt_queue(const struct petal_receipt *receipt)
{
	return receipt->opaque[0];
}

/* The longest lists of a call, and the most messages of a take. */
#define PETAL_CLIENT_RECEIPTS_MAX 64u
#define PETAL_CLIENT_OUTPUTS_MAX 256u
#define PETAL_CLIENT_TAKE_MAX 256u

/* A message under a lease. The library owns this struct. */
struct petal_client_message {
	size_t size;
	const void *bytes;
	uint32_t length;
	uint32_t queue;       /* number of the queue, from 1 on */
	uint32_t redelivered; /* how often the message was handed out before */
	uint32_t index;       /* place in its record, from 0 on */
	uint64_t lsn;         /* number of its record in the ring */
	uint64_t key;         /* the key with which it was put; 0: none */
	uint64_t lapse_ns;    /* monotonic time when it expires; 0: never */
	const char *name; /* an idempotency key: see petal_ring_message_name() */
	const struct petal_trace *trace; /* NULL: none */
	struct petal_ends ends;          /* how the earlier leases ended */
	struct petal_receipt receipt;
	/* The verified signer (petal_client_seal()); NULL: none. Since 0.4.0. */
	const char *originator;
	/* The state of the key, in a queue that keeps states; NULL: none. Since 0.4.0. */
	const void *state;
	uint32_t state_length;
	/* After a read: when the queue got the message, in ns since 1970. Since 0.4.0. */
	uint64_t time_ns;
};

enum petal_client_verb {
	/* Acknowledge all receipts and put all outputs, in one step. Either list may be empty. */
	PETAL_CLIENT_FORWARD = 1,
	/* Lease 1 to "most" messages of "queue" for "for_ns"; 0: for the queue's usual time. */
	PETAL_CLIENT_TAKE,
	/* Let the leases of the receipts last "for_ns" from now on. */
	PETAL_CLIENT_EXTEND,
	/*
	 * Give the messages of the receipts back, to be handed out again after "for_ns". Like an
	 * extension, a release also serves the other receipts if one is stale.
	 */
	PETAL_CLIENT_RELEASE,
	/*
	 * Wait until the message "lsn", "index" of "queue" has the fate "until". The result is its
	 * last known fate (actors/queue.h), also at the deadline.
	 */
	PETAL_CLIENT_AWAIT,
	/* Wait until all messages that "queue" has now are acknowledged, or give -ETIMEDOUT. */
	PETAL_CLIENT_DRAIN,
	/*
	 * Answer with JSON: {"ring", "id", "epoch", "data_bytes", "used_bytes", "length_max",
	 * "record_max", "queues": [{"name", "slots", "lease_ns", "known_ids", "follows", "given",
	 * "history", "since_lsn", "behind_delayed", and the fields of struct petal_queue_counts}]}.
	 * The counts include the backlog on disk, and each put that was confirmed before the call,
	 * unless "given" is false: then more may wait, or fewer while a split still rewrites a
	 * backlog on disk. "history" counts the messages in the history, and "behind_delayed" is
	 * the delayed part of "behind". "slotless", "slotless_ready" and "slotless_delayed" are
	 * the parts that wait for a slot. Before 0.5.0, these were named "outside", and were not
	 * in the counts; those keys are now 0. A queue that keeps states also has "state": true,
	 * "states" and "state_bytes". The place of a removed queue has "removed": true, and an
	 * empty name. Unless the ring is far, "lsn" is that of its last record. "degraded_epoch",
	 * "loss_epoch" and "loss_lsn" are as in fabric/ring.h, and are left out while they are 0.
	 *
	 * A ring with shards has their sums, no "lsn", and three more keys: "shards", "sending" for
	 * the messages between them, and "map", which has a bit for the first lane of each.
	 */
	PETAL_CLIENT_LOOK,
	/*
	 * Pass "request" to a node, and answer with its JSON. petald(8) lists the requests. A
	 * refusal is a negative result. -PETAL_EUNKNOWN: the node ended before its answer. A
	 * ring-create with "may_exist" is repeated instead, until the deadline. It fails with
	 * -ENOENT if the ring was created and deleted meanwhile.
	 */
	PETAL_CLIENT_ASK,
	/* As petal_client_own(), with "queue" and "for_ns". Since 0.4.0. */
	PETAL_CLIENT_OWN = PETAL_CLIENT_ASK + 2,
	/* As petal_client_disown(), with "queue". Since 0.4.0. */
	PETAL_CLIENT_DISOWN,
	/*
	 * As petal_client_read(), with "queue" and "most". The position is in "lsn", "index" and
	 * "for_ns", and the call moves it. So the same call can be started again. Since 0.4.0.
	 */
	PETAL_CLIENT_READ,
	/* As petal_client_get(), with "queue", "key" and "until". Since 0.4.0. */
	PETAL_CLIENT_GET = PETAL_CLIENT_DISOWN + 2,
	/*
	 * Read up to "most" states of "queue" from "cursor" on, which is 0 at first. The result is
	 * their number, and may be 0. The call sets the next cursor, which is 0 at the end. A whole
	 * scan returns each key once that exists all the time, also across failovers. Since 0.4.0.
	 */
	PETAL_CLIENT_SCAN,
};

/*
 * The "until" of a look that needs only settings. On a ring with shards, the first shard that
 * answers serves it, with its own counts, so a closed shard does not delay it. Since 0.5.0.
 */
#define PETAL_LOOK_ANY_SHARD 0x61u

/* The "until" of a take as petal_client_take_key_batches(). Since 0.6.0. */
#define PETAL_TAKE_KEY_BATCHES 0x62u

/* The "until" of a get that waits for a value. */
#define PETAL_STATE_EXISTS 1u
/* With this one, a missing value gives -ENOBUFS while values with an expiry crowd the budget. */
#define PETAL_STATE_ROOM 2u

/*
 * For a take: the leases outlive their client and failovers, and any client of the ring that has
 * their receipts may use them.
 */
#define PETAL_CLIENT_DETACHED 1u
/*
 * For a forward: this thread does nothing else until the call ends. So the results do not wait for
 * room in a queue that the thread itself takes from. petal_client_run() implies it. Since 0.4.0.
 */
#define PETAL_CLIENT_BLOCKING 2u
/* For a take: the messages are views, as those of petal_client_take_views(). Since 0.5.0. */
#define PETAL_CLIENT_VIEW 0x100u

/*
 * A call under way. The caller owns the struct, and sets the fields that its verb does not use to
 * zero. The struct and all that it points to must stay valid until done() is called.
 */
struct petal_client_call {
	size_t size; /* sizeof(struct petal_client_call) */
	enum petal_client_verb verb;
	uint32_t flags;
	uint64_t deadline_ns;
	/*
	 * Called once, inside a later call for this client. It may start and cancel calls, but must
	 * not step, wait or close.
	 */
	void (*done)(struct petal_client_call *call);
	void *context; /* for the caller */

	const struct petal_receipt *receipts;
	const struct petal_output *outputs;
	uint32_t receipt_count, output_count;
	enum petal_level level; /* 0: as in the options */
	uint32_t queue, most;
	int32_t reason; /* of a release: -errno, or 0 */
	uint64_t for_ns;
	uint32_t until; /* enum petal_fate */
	const char *request;

	/*
	 * The first output of a forward is stored here, and the others have the next indexes. After
	 * a failover, lsn may be 0 if all outputs are done already. Then there is nothing to await.
	 * On a ring with shards, index is opaque, and only the first output can be awaited.
	 */
	uint32_t index;
	union {
		uint64_t lsn;
		uint64_t key;    /* of a get */
		uint64_t cursor; /* of a scan */
	};

	/* 0 or a negative error, as for the functions below. A take gives its count of messages. */
	int result;
	/* These three are valid only inside done(). */
	const struct petal_client_message *const *messages;
	const char *answer;
	const char *why; /* explains a negative result in one sentence */

	uint64_t private_words[20]; /* for the library */
};

/**
 * petal_client_open() - make a client
 * @address: see above. Without a ring, the client can only ask
 * @options: may be NULL
 * @deadline_ns: until when to try. With 0, the call does not wait, and the first calls do
 * @ret_client: also set after a failure, for petal_client_why(); NULL only without memory
 *
 * Return: 0, -EINVAL, -ENOENT (no such ring), -EACCES, -ETIMEDOUT, -ENOMEM, or -PETAL_EVERSION if
 * the node runs a release before 0.5.0.
 */
int petal_client_open(const char *address,
		      const struct petal_client_options *options,
		      uint64_t deadline_ns, struct petal_client **ret_client);

/**
 * petal_client_open_beside() - make a client for another ring of the same cluster. Since 0.6.0
 * @first: gives the new client its hosts or directories, and its options
 * @ring: the ring's name
 *
 * The clients share one connection to each node, one descriptor and one background thread. A step
 * or a wait for one of them serves all, and counts the ended calls of all. So only one thread at a
 * time may use them, and done() must not step, wait or close for any of them. They may be closed
 * in any order. A full or closed ring holds up no other; a long message does while it travels.
 *
 * Return: as petal_client_open(), which also explains the last two arguments.
 */
int petal_client_open_beside(struct petal_client *first, const char *ring,
			     uint64_t deadline_ns,
			     struct petal_client **ret_client);

/** petal_client_close() - end all calls with -ECANCELED, and free the client; it may be NULL */
void petal_client_close(struct petal_client *client);

/** petal_client_why() - explain the last error or the present wait, in one sentence */
const char *petal_client_why(const struct petal_client *client);

/**
 * petal_client_waits() - what keeps the calls under way from their end
 *
 * Return: 0; -EAGAIN if the ring has no room; or -ETIMEDOUT if the client has not reached the ring.
 */
int petal_client_waits(const struct petal_client *client);

/**
 * petal_client_queue() - find the number of a queue by its name
 *
 * After the queue is removed, calls with its number give -ENXIO. That ends only when this function
 * returns the same number for a new queue.
 *
 * Return: the number, 1 or higher; -ENOENT; or -EAGAIN if the client has not reached the ring yet.
 */
int petal_client_queue(struct petal_client *client, const char *name);

/* A number that stands for a removed queue. */
#define PETAL_CLIENT_REMOVED 254u

/**
 * petal_client_queue_since() - tell a queue from others that have had its number
 *
 * An object that outlives later calls of petal_client_queue() can store this value with the number.
 * When the value has changed, it uses PETAL_CLIENT_REMOVED instead. Since 0.5.0.
 *
 * Return: an lsn below those of all the queue's messages; 0 for the first queue with this number.
 */
uint64_t petal_client_queue_since(const struct petal_client *client,
				  uint32_t queue);

/** petal_client_ring() - the name of the ring in the client's address; "": none */
const char *petal_client_ring(const struct petal_client *client);

/** petal_client_length_max() - the greatest length of a message; 0: not known yet */
uint32_t petal_client_length_max(const struct petal_client *client);

/**
 * petal_client_start() - begin a call
 *
 * The next petal_client_step() sends all calls that were begun, together. A queue accepts the
 * outputs of one client in the order of their calls. Only in a full ring, a call with receipts or
 * states may overtake others, or be overtaken.
 *
 * Return: 0, and done() will be called. Otherwise it will not: -EINVAL, -EMSGSIZE, -ENOMEM, -EBUSY
 * (see petal_client_loan()) or -ESTALE (see petal_client_take_views()).
 */
int petal_client_start(struct petal_client *client,
		       struct petal_client_call *call);

/** petal_client_cancel() - move the deadline of a call to now; done() is still called */
void petal_client_cancel(struct petal_client *client,
			 struct petal_client_call *call);

/**
 * petal_client_step() - send what was begun, and call done() for the calls that have ended
 * @deadline_ns: until when to wait if no call has ended; 0: do not wait
 *
 * A wait first polls as poll_us of petald.conf(5) allows, at the node that the client talks to.
 *
 * Return: the number of ended calls, or -EINTR after a signal.
 */
int petal_client_step(struct petal_client *client, uint64_t deadline_ns);

/**
 * petal_client_fd() - get a descriptor for epoll
 *
 * The descriptor is readable when petal_client_step() has work, also for a deadline. It stays the
 * same through failovers. Call petal_client_step() after petal_client_start(), before you sleep.
 */
int petal_client_fd(const struct petal_client *client);

/**
 * petal_client_polls() - whether an event loop should poll the descriptor instead of sleeping
 *
 * Ask before each wait, and use the timeout 0 while the answer is true. The loop then polls as
 * poll_us of petald.conf(5) allows. The call offers the CPU to other threads. Since 0.5.0.
 */
bool petal_client_polls(struct petal_client *client);

/**
 * petal_client_forward() - acknowledge messages and put others, all or nothing
 *
 * A put or an acknowledgement that spans shards is all or nothing only for each shard. Such a put
 * gives -ETIMEDOUT if only some shards have accepted their part. Such an acknowledgement may give
 * -ESTALE although the other shards have acknowledged their messages.
 *
 * Return: 0, or one of these:
 *
 *    -ESTALE       a lease had ended, so nothing was acknowledged or put
 *    -EAGAIN       the ring was full or closed until the deadline, so nothing was done
 *    -ETIMEDOUT    the outcome was unknown at the deadline
 *    -EDQUOT       the ring's states have used up their budget, so nothing was done
 *    -ENOBUFS      the same, until other states have expired
 *    -EEXIST       without receipts: an id belongs to another message, so nothing was done
 *    -ENXIO        a queue was removed
 *    -EMSGSIZE     an output is longer than petal_client_length_max()
 *    -EINVAL       a queue does not exist, or a list is too long
 *    -EXDEV        with outputs, the receipts are of several shards; or a state is of another shard
 *    -EACCES       the client's key lacks the right, or was revoked
 *    -ENOENT       the ring does not exist
 *    -EIDRM        the ring was deleted, and another ring has its name: open a new client
 *    -ENODATA      the ring has forgotten the outcome: see docs/guides/queues.md
 */
int petal_client_forward(struct petal_client *client,
			 const struct petal_receipt *receipts,
			 unsigned receipt_count,
			 const struct petal_output *outputs,
			 unsigned output_count, uint64_t deadline_ns);

/** petal_client_put() - petal_client_forward() without receipts */
int petal_client_put(struct petal_client *client,
		     const struct petal_output *outputs, unsigned count,
		     uint64_t deadline_ns);

/** petal_client_ack() - petal_client_forward() without outputs */
int petal_client_ack(struct petal_client *client,
		     const struct petal_receipt *receipts, unsigned count,
		     uint64_t deadline_ns);

/**
 * petal_client_take() - lease 1 to @most messages
 * @ret_messages: room for @most pointers. The messages are valid until the next take
 *
 * Return: the number of messages; 0 if none came before the deadline; -ETIMEDOUT if the client
 * could not find out whether the queue is empty; -EPERM if it has another owner; or another error.
 */
int petal_client_take(struct petal_client *client, uint32_t queue,
		      unsigned most, uint64_t deadline_ns,
		      const struct petal_client_message **ret_messages);

/**
 * petal_client_take_key_batches() - as petal_client_take(), but with batches of keys. Since 0.6.0
 *
 * A plain take returns only the oldest message of each key. This one fills the rest of @most with
 * up to 63 later messages of each key, which follow the oldest one in their order. In a queue with
 * states, they all come with the state that the first one has. In other queues, a batch of more
 * than ten messages takes at most 1/64 of the ring's memory.
 *
 * Each message has a lease of its own, and no other consumer gets a message of the key until the
 * oldest one is acknowledged or returns. To keep the order, finish a key's messages in their order,
 * and release the later ones together with one that fails.
 */
int petal_client_take_key_batches(
	struct petal_client *client, uint32_t queue, unsigned most,
	uint64_t deadline_ns, const struct petal_client_message **ret_messages);

/**
 * petal_client_loan() - get memory in the ring, to write a message without a copy. Since 0.5.0
 * @output: the message's queue, length and options. Its field bytes is ignored
 * @ret_bytes: room for the message, 8-byte aligned. It may contain an earlier message
 *
 * Fill the memory, set output->bytes to it, and put that output alone, by petal_client_put() or any
 * other form of a forward. The loan ends when that call starts: do not touch the memory again, even
 * if the call fails. Until then, the client refuses other forwards and takes with -EBUSY, and its
 * other calls may wait. Before it lends, the function sends the calls that were begun.
 *
 * The function never waits. It lends private memory, which the put copies, unless the ring's
 * primary is on this host and has room now, the queue keeps no states, and the client seals no
 * queue. The put also copies a loan if the call has receipts, or if the output has become shorter
 * or has other options.
 *
 * Fill a loan at once, without waiting for I/O, because the ring accepts no later record of any
 * producer while the loan is open. The program's death ends the loan. If the program stops or takes
 * longer than stall_ms (petald.conf(5)), the ring goes on in a new epoch. The memory stays valid,
 * and the put still succeeds, with a copy.
 *
 * The put takes effect once through any failover, because the client copies the message from the
 * old epoch's memory. It gives -ENODATA if the old primary had already replicated and freed it.
 *
 * Return: 0; -EBUSY if the client has an open loan; -EMSGSIZE; -ENOMEM; or -EINVAL.
 */
int petal_client_loan(struct petal_client *client,
		      const struct petal_output *output, void **ret_bytes);

/** petal_client_drop_loan() - end the open loan without a put, if there is one. Since 0.5.0 */
void petal_client_drop_loan(struct petal_client *client);

struct petal_client_scratch;

/**
 * petal_client_detach_loan() - drop the open loan, but keep its addresses valid. Since 0.5.0
 * @ret_scratch: the memory at these addresses, which may outlive the client
 *
 * This is for bindings that cannot revoke a pointer. The addresses get private memory with
 * unspecified contents, even while another thread writes there. The next loan maps the ring again.
 *
 * Return: 0; -EINVAL if there is no open loan; or -ENOMEM, and the loan stays open.
 */
int petal_client_detach_loan(struct petal_client *client,
			     struct petal_client_scratch **ret_scratch);

/** petal_client_scratch_free() - free the memory of a detached loan, or NULL. Since 0.5.0 */
void petal_client_scratch_free(struct petal_client_scratch *scratch);

/**
 * petal_client_take_views() - as petal_client_take(), but read the messages in place. Since 0.5.0
 * @ret_messages: views, each of which the caller ends by petal_client_view_close()
 *
 * The bytes of a view are in the ring, read-only and 8-byte aligned. If the ring's primary is on
 * another host, the queue is sealed, or an older view of this client is still open at the same
 * address, they are a copy. They stay mapped until the view is closed, through failovers, resizes
 * and petal_client_close(). So a forgotten view keeps a ring's memory.
 *
 * While a view and its lease last, the ring cannot free the message or any later one. Take copies
 * if the work is slow, or if it waits for puts into the same ring.
 *
 * The ring may overwrite the bytes once the lease has ended, or once a forward with its receipt has
 * started. A lease can end at any time, so a program must survive any bytes, and must not trust
 * what it has read until one of these has succeeded afterwards:
 *
 *  - petal_client_view_check() or petal_client_view_close();
 *  - an acknowledgement or a forward by this client, which has the receipt of the open view, or an
 *    output within its bytes. If they were overwritten, the call does nothing and gives -ESTALE,
 *    and the message of that receipt returns to its queue. This may also hit a retry after -EAGAIN.
 *
 * Return: as petal_client_take().
 */
int petal_client_take_views(struct petal_client *client, uint32_t queue,
			    unsigned most, uint64_t deadline_ns,
			    const struct petal_client_message **ret_messages);

/**
 * petal_client_view_check() - whether all reads of a view so far have seen its message. Since 0.5.0
 *
 * Any thread may call this function. It reads one word, and says nothing about the lease.
 *
 * Return: 0, or -ESTALE if the ring may have overwritten the bytes.
 */
int petal_client_view_check(const struct petal_client_message *view);

/** petal_client_view_is_in_ring() - whether a view is no copy. Since 0.5.0 */
bool petal_client_view_is_in_ring(const struct petal_client_message *view);

/**
 * petal_client_view_close() - free a view, which may be NULL. Its lease goes on. Since 0.5.0
 *
 * For the rule about threads, this is a use of the view's client, even if that is closed.
 *
 * Return: as petal_client_view_check().
 */
int petal_client_view_close(const struct petal_client_message *view);

/**
 * petal_client_get() - read the state of a key, linearizably. Since 0.4.0
 * @waits: if the key has no state, wait for one until the deadline
 * @ret_message: has the fields key, state and state_length. It is valid until the next take or get
 *
 * Return: 1; 0 if the key has no state; -EINVAL if the queue keeps none; -ETIMEDOUT if the client
 * could not find out; or another error.
 */
int petal_client_get(struct petal_client *client, uint32_t queue, uint64_t key,
		     bool waits, uint64_t deadline_ns,
		     const struct petal_client_message **ret_message);

/* A place in the history of a queue. All zeros is its start. Since 0.4.0. */
struct petal_position {
	uint64_t lsn; /* with index: the first message to read, as in its struct */
	uint32_t index;
	uint32_t reserved;
	/*
	 * If lsn is 0: the first message from this time on, in ns since 1970. Otherwise the library
	 * keeps the random part of the name here; with 0, the name is not checked.
	 */
	uint64_t time_ns;
};

/**
 * petal_position_of() - get the position of a message from its name. Since 0.4.0
 *
 * Return: 0, or -EINVAL.
 */
int petal_position_of(const char *name, struct petal_position *ret_position);

/**
 * petal_client_read() - read 1 to @most messages of a history again. Since 0.4.0
 * @queue: a queue that keeps its messages: see petal_client_keep()
 * @position: is moved behind the messages. It stays valid through failovers, and in any client
 * @ret_messages: room for @most pointers. The messages are valid until the next take, get or read
 *
 * The messages come in the order in which the queue has got them, whether they are done or not.
 * They have no lease and no receipt. Like a take, a read looks once even after its deadline.
 *
 * A read that finds nothing moves @position from the start, or from a time that has come, to the
 * end of the history. So later reads fail with -ERANGE instead of skipping what has expired since.
 *
 * Return: the number of messages; 0 if the history had no more until the deadline; or:
 *
 *    -ERANGE       the message at @position has expired, or is not of this history, as after a
 *                  restore. Read from the start, or from a time
 *    -EINVAL       the queue keeps no history
 *    -EIO          no running member has a good copy of the next messages
 *    -EBADMSG      a sealed message was refused; @position is behind it
 *    -ETIMEDOUT    the client could not find out whether there are more messages
 */
int petal_client_read(struct petal_client *client, uint32_t queue,
		      struct petal_position *position, unsigned most,
		      uint64_t deadline_ns,
		      const struct petal_client_message **ret_messages);

/**
 * petal_client_keep() - set for how long a queue keeps its messages. Since 0.4.0
 * @keep: an age such as "7d", a size such as "100G", both as "7d,100G", or "off"
 *
 * A history begins with the next message. A value that would delete kept messages at once must end
 * with ",discard", as in "off,discard" or "1h,discard".
 *
 * Return: 0; -EINVAL; -ENOTEMPTY without ",discard"; -EBUSY if a group still needs the history;
 * -EAGAIN if the change was not complete at the deadline; or another error.
 */
int petal_client_keep(struct petal_client *client, const char *queue,
		      const char *keep, uint64_t deadline_ns);

/**
 * petal_client_add_group() - add a consumer group that begins in a queue's history. Since 0.4.0
 * @group: the name of a new queue, which follows @queue. If it does so already, nothing changes
 *
 * Return: 0; -ERANGE or -EINVAL as for a read; -EEXIST; or as petal_client_keep().
 */
int petal_client_add_group(struct petal_client *client, const char *queue,
			   const char *group, const struct petal_position *from,
			   uint64_t deadline_ns);

/**
 * petal_client_extend() - let leases last @for_ns from now on
 *
 * Return: 0, -ESTALE if one of the leases had ended, or another negative error.
 */
int petal_client_extend(struct petal_client *client,
			const struct petal_receipt *receipts, unsigned count,
			uint64_t for_ns, uint64_t deadline_ns);

/**
 * petal_client_release() - give messages back unfinished, to be handed out after @after_ns
 *
 * Return: as petal_client_extend(). If a failover or a reconnection interrupts the call, it may
 * return -ESTALE for a lease that it has released itself.
 */
int petal_client_release(struct petal_client *client,
			 const struct petal_receipt *receipts, unsigned count,
			 uint64_t after_ns, uint64_t deadline_ns);

/**
 * petal_client_own() - become the only consumer of a queue
 * @for_ns: the term; 0: the queue's lease, but at least a second
 * @deadline_ns: until when to wait while another program owns the queue, or a message is leased
 *
 * The takes of all other programs then fail with -EPERM. The client renews its ownership four
 * times in each term, but only while it steps or waits in a call. So a program that hangs loses the
 * queue after one term at most, and a pause of up to half a term is safe. An owner that exits frees
 * the queue at once, or within about 10 s if the ring cannot tell that from a broken connection.
 *
 * The end of the ownership fences the owner: its leases end, so that its acknowledgements and
 * forwards fail with -ESTALE. Its takes fail with -EPERM until it owns or disowns the queue.
 *
 * Ownership survives a failover. The owner's leases do not: its messages come again, in order.
 * Since 0.4.0.
 *
 * Return: 0, also for the present owner; -EBUSY at the deadline; or -ETIMEDOUT if the ring did not
 * answer.
 */
int petal_client_own(struct petal_client *client, uint32_t queue,
		     uint64_t for_ns, uint64_t deadline_ns);

/**
 * petal_client_disown() - give up the ownership of a queue, and its leases. Since 0.4.0
 *
 * Return: 0, also if the client was not the owner; or a negative error.
 */
int petal_client_disown(struct petal_client *client, uint32_t queue,
			uint64_t deadline_ns);

/**
 * petal_client_run() - begin any call, and wait for its end
 *
 * The call's done() may be NULL. Its answer and its messages stay valid until the next call.
 *
 * Return: call->result.
 */
int petal_client_run(struct petal_client *client,
		     struct petal_client_call *call);

/* The defaults of every way to create a ring. */
#define PETAL_SPEC_DATA_BYTES \
	(UINT64_C(16) << 20) /* a ring grows to this under load */
#define PETAL_SPEC_SLOTS 4096u
#define PETAL_SPEC_LEASE_NS UINT64_C(60000000000)
#define PETAL_SPEC_IDS_BY_SIZE (UINT64_C(1) << 63)

/** petal_spec_known_ids() - how many ids a queue remembers by default, in a ring of this size */
static inline uint32_t petal_spec_known_ids(uint64_t data_bytes)
{
	return data_bytes >= 1u << 20 ? 16384 : (data_bytes / 64) & 16383;
}

/* The last queue of a new ring, for dead letters (actors/deadletter.h). */
#define PETAL_SPEC_DEAD "dead"
#define PETAL_SPEC_DEAD_SLOTS 16384u
#define PETAL_SPEC_DEAD_LEASE_NS (PETAL_SPEC_LEASE_NS + 1)

#define PETAL_SPEC_EXCLUSIVE 1u /* an existing ring gives -EEXIST */
#define PETAL_SPEC_NO_DEAD 2u   /* the ring gets only the named queues */

/* The settings of a new ring. Initialize them with PETAL_SPEC_DEFAULTS. Since 0.4.0. */
struct petal_spec {
	size_t size; /* sizeof(struct petal_spec) */
	uint64_t data_bytes; /* the ring's memory, a power of two; 0: it follows the work */
	uint64_t slots; /* the most leases of a queue, a power of two */
	uint64_t lease_ns;
	uint64_t known_ids; /* ids that a queue remembers, for deduplication */
	/*
	 * The names of the queues; none: one with the ring's name. A queue may have settings of its
	 * own: "audit:follows=jobs:slots=64:lease_ms=500:known_ids=0", or "accounts:state=yes".
	 * "orders:keep=7d,100G" is as petal_client_keep(), unless the queue has a history already.
	 */
	const char *const *queues;
	uint32_t queue_count;
	/* The ring's least level. 0: disk2 for a new ring, and any level for an existing one. */
	enum petal_level level;
	uint32_t flags;
	/*
	 * Up to 64 shards, each with its own primary, memory and part of the keys. 0 or 1: a plain
	 * ring. An existing ring keeps its number. Since 0.5.0.
	 */
	uint64_t shards;
};

#define PETAL_SPEC_DEFAULTS          \
	{ sizeof(struct petal_spec), \
	  0,                         \
	  PETAL_SPEC_SLOTS,          \
	  PETAL_SPEC_LEASE_NS,       \
	  PETAL_SPEC_IDS_BY_SIZE,    \
	  NULL,                      \
	  0,                         \
	  PETAL_LEVEL_NONE,          \
	  0,                         \
	  0 }

/**
 * petal_client_create() - create the client's ring unless it exists, and wait until it is usable
 * @spec: NULL: the defaults
 *
 * Open the client with the deadline 0, because its ring may not exist yet. An existing ring must
 * have the named queues and level, and keeps its other settings. Since 0.4.0.
 *
 * Return: 0; -EINVAL for a wrong setting, or if the existing ring differs; or another error of
 * ring-create in petald(8).
 */
int petal_client_create(struct petal_client *client,
			const struct petal_spec *spec, uint64_t deadline_ns);

/**
 * petal_client_delete() - delete a ring that has no messages, states or history. Since 0.4.0
 * @client: should have an address without a ring, so that it does not keep the ring open
 *
 * Return: 0; -ENOENT; -ENOTEMPTY; -EBUSY while a program of the node has the ring open; or another
 * error of ring-delete in petald(8).
 */
int petal_client_delete(struct petal_client *client, const char *ring,
			uint64_t deadline_ns);

/** petal_client_discard() - as petal_client_delete(), but with all the ring's data. Since 0.6.0 */
int petal_client_discard(struct petal_client *client, const char *ring,
			 uint64_t deadline_ns);

/**
 * petal_spec_request() - make the request with which PETAL_CLIENT_ASK creates a ring
 * @ret_text: the request; a sentence after -EINVAL; NULL after -ENOMEM. The caller frees it
 *
 * This is for event loops, which must not wait in petal_client_create(). Since 0.4.0.
 *
 * Return: 0, -EINVAL or -ENOMEM.
 */
int petal_spec_request(const struct petal_spec *spec, const char *ring,
		       char **ret_text);

/* The files of a sealed queue. `petal key` makes them, and fabric/secret.h describes them. */
struct petal_client_keys {
	size_t size; /* sizeof(struct petal_client_keys) */
	const char *key_file;
	const char *sign_file; /* signs each output; NULL: no signature */
	/* Only messages that one of these has signed are accepted; NULL: no check. */
	const char *signers_file;
};

/**
 * petal_client_seal() - encrypt the messages of a queue end to end
 *
 * All later calls, also those of petal_client_port, seal their outputs for this queue and unseal
 * the messages that they take from it. The message inside a dead letter from this queue is sealed,
 * too. Sealing adds 48 bytes to a message, or 144 with a signature. Since 0.4.0.
 *
 * A take never returns a message that is forged, damaged, replayed or in plaintext. Such a message
 * goes to the queue "dead", or after five tries if only its key or signer is unknown. If the client
 * cannot put it there, it stays in its queue. A take that got nothing else fails with -EBADMSG.
 *
 * From its first sealed message on, the ring records that the queue is encrypted. Puts, takes and
 * reads of a client without the key then fail with -ENOKEY.
 *
 * Return: as petal_client_secret().
 */
int petal_client_seal(struct petal_client *client, uint32_t queue,
		      const struct petal_client_keys *keys);

/**
 * petal_client_secret() - petal_secret_load() for a program that seals its messages by itself
 *
 * Since 0.4.0.
 *
 * Return: 0; an error of petal_secret_load(); or -EAGAIN until a PETAL_CLIENT_LOOK has shown the
 * queue. petal_client_open() with a deadline makes such a call.
 */
int petal_client_secret(struct petal_client *client, uint32_t queue,
			const char *key_file, struct petal_secret_seen *seen,
			struct petal_secret **ret_secret);

/*
 * For workers, clerks, entities and projections (actors/port.h), which then follow failovers by
 * themselves. The argument self of each function is a struct petal_client. A message is valid until
 * the first take after its forward or release. While the ring is away, take() finds no message.
 *
 * own() is petal_client_own(), which a program may call first to choose the term. It waits a
 * quarter of a second for a busy queue, and also returns -EBUSY while the ring is away. If the port
 * loses one queue, it gives up all that it owns, and take() returns -EPERM for each of them until
 * the next own().
 */
extern const struct petal_port petal_client_port;

/**
 * petal_client_port_message() - get the name and the receipt of a message from petal_client_port
 *
 * Return: the message, or NULL if it is no longer valid.
 */
const struct petal_client_message *
petal_client_port_message(const struct petal_client *client,
			  const struct petal_message *message);

#ifdef __cplusplus
}
#endif

#endif
