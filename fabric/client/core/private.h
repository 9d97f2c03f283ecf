/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_PRIVATE_H
#define PETAL_FABRIC_CLIENT_CORE_PRIVATE_H

#include <assert.h>

#include "fabric/client.h"
#include "fabric/client/core/polling.h"
#include "fabric/log/log.h"
#include "fabric/net/events.h"

/**
 * DOC: client_private - what the files of a client share
 *
 * A folder calls only those above it in this list, and reaches the others as backends (struct
 * client_operations).
 *
 *    core/      client.c     calls, their checks and their deadlines; state.h has its fields
 *               loop.c       the descriptor, the timers and the steps, which clients can share
 *               address.c    reads an address and the options
 *               polling.c    how long a step polls before it sleeps
 *               sequence.c   the sequence numbers of forwards
 *               held.c       the leases that the client resumes in a new epoch
 *               heartbeat.c  heartbeats for these leases, with spares.c
 *               confirm.c    checks the leases of an answer that was left unread
 *    remote/    remote.c     the backend for a front, by a slot of a connection (slots.c)
 *    local/     backend.c    the backend for an opening of the ring, with records.c and leases.c
 *               tail.c       the backend for a bare client's reads, from this host's copy
 *               asks.c       the backend for requests to petald, which link.c sends
 *               loan.c       messages that the program writes in the ring
 *               view.c       those that it reads there
 *    route/     route.c      the backend for directories: finds the ring, and passes each call to
 *                            an opening, a front or asks.c
 *    shards/    shards.c     the backend that divides calls among the clients of the shards
 *    api/       open.c       opens a client, chooses its backends, and closes it
 *               wait.c       starts a program's calls with their features (rewrite.h), and waits
 *
 * The exceptions are in tests/source/upward.list. Heartbeats and shards open and close clients of
 * their own; client.c makes the backend for the shards when it gets a map, and asks it why calls
 * wait; and sealing.c checks the messages of each take.
 *
 * No function of a backend blocks. A backend may call client_end() in each of its functions and
 * callbacks. done() runs at once, but the calls that it starts or cancels only reach the backend
 * after the backend has returned.
 */

#define CLIENT_OF(pointer, type, field) \
	((type *)(void *)((char *)(pointer) - offsetof(type, field)))

/* A circular list. A zeroed link is in no list. */
struct __attribute__((may_alias)) client_list {
	struct client_list *next, *previous;
};

static inline void client_list_init(struct client_list *list)
{
	list->next = list->previous = list;
}

static inline bool client_list_is_empty(const struct client_list *list)
{
	return list->next == list;
}

static inline void client_list_remove(struct client_list *link)
{
	if (link->next == NULL)
		return;
	link->next->previous = link->previous;
	link->previous->next = link->next;
	link->next = link->previous = NULL;
}

/* Moves @link out of its list, and in front of @place. A list's own link stands for its end. */
static inline void client_list_move(struct client_list *place,
				    struct client_list *link)
{
	client_list_remove(link);
	link->next = place;
	link->previous = place->previous;
	link->next->previous = link->previous->next = link;
}

/* Moves all links of @list in front of @place. */
static inline void client_list_splice(struct client_list *place,
				      struct client_list *list)
{
	if (client_list_is_empty(list))
		return;
	list->next->previous = place->previous;
	list->previous->next = place;
	place->previous->next = list->next;
	place->previous = list->previous;
	client_list_init(list);
}

struct client_timer {
	/* May be NULL, because a flush follows. */
	void (*fire)(struct petal_client *client, struct client_timer *timer);
	struct petal_client *client; /* set by client_timer() */
	struct net_timer net;
};

/* A descriptor in the client's epoll set. */
struct client_watch {
	/* May be NULL, because a flush follows. */
	void (*ready)(struct petal_client *client, struct client_watch *watch,
		      uint32_t events);
	struct petal_client *client; /* set by client_watch() */
	struct net_watch net;        /* for its epoll set, see client_join() */
};

/* Where route.c has a call, unless tail.c has it. */
enum client_place {
	CLIENT_WAITS,
	CLIENT_AT_INNER,
	CLIENT_AT_ASKS,
	CLIENT_AT_TAIL
};

/* The private words of a call. */
struct __attribute__((may_alias)) client_state {
	/* For the backend that has the call. client_end() takes it out of its list. */
	struct client_list link;
	struct client_deadline *
		deadline; /* for client.c: these words have no room for a timer */
	uint64_t serial; /* rises with each call of the client */
	/* Not 0: the ring may have this forward as this record (fabric/log/sessions.h). */
	uint64_t session, sequence;
	uint16_t first; /* index of the call's first output in that record */
	uint8_t stage;  /* for client.c */
	bool is_cancelled;
	bool has_own_name : 1;        /* for sequence.c */
	bool is_idempotent : 1;       /* a request that may be repeated */
	unsigned char late_looks : 4; /* for client_await_epoch() */
	bool is_unread : 1;           /* see confirm.h */
	uint8_t late_ticks;           /* likewise */
	/* A front may have got this forward. */
	bool is_doubtful;
	uint8_t place; /* enum client_place */
	/* For sequence.c, through all backends. Zero at first, unless a front has set it. */
	uint64_t name[4];
	uint64_t words[8]; /* for the backend; zero at its start() */
};

static_assert(sizeof(struct client_state) <=
		      sizeof(((struct petal_client_call *)NULL)->private_words),
	      "layout");

static inline struct client_state *client_state(struct petal_client_call *call)
{
	return (struct client_state *)(void *)call->private_words;
}

static inline struct petal_client_call *client_call_of(struct client_list *link)
{
	return CLIENT_OF(link, struct petal_client_call, private_words);
}

/* Returns NULL if the list is empty. */
static inline struct petal_client_call *
client_list_first(const struct client_list *list)
{
	return client_list_is_empty(list) ? NULL : client_call_of(list->next);
}

/*
 * A verb that only route/route.c and a far ring start, and that a front passes on like the others:
 * has the ring the record "for_ns" of the session "lsn"? The result is 1 when the record has
 * reached "level", and "lsn" is then its lsn. 0: the ring will never have it. -ENODATA: the ring
 * has forgotten that. The record 0 of the session before an epoch's first one stands for the whole
 * log, as the primary of that epoch has it. Any other epoch answers -ENODATA.
 */
#define CLIENT_OUTCOME ((enum petal_client_verb)(PETAL_CLIENT_ASK + 1))

/*
 * A flag of the calls that the library makes for the holder of leases (held.h). Such an extension
 * only resumes its lease in the epoch "lsn", and gives -ESRCH in any other. Such a release skips a
 * lease unless it was taken in the present epoch, or "lsn" is that epoch. Such a look only makes
 * the client reach its ring. An extension with "lsn" 0 is a heartbeat (heartbeat.h).
 */
#define CLIENT_FOR_HOLDER 0x80u
/*
 * The "until" of such a release if the holder works on none of its messages any more. It then skips
 * only an ownership, which a client may have taken again at the next primary.
 */
#define CLIENT_ANY_EPOCH 0x58u
/* The "reason" of such a release if the holder may live. Keyed messages then wait for it. */
#define CLIENT_HOLDER_ABSENT (-ENOLINK)
/*
 * The same, if its connection has ended by silence. As the reason of a heartbeat, it reports that
 * the holder's host has been silent for "for_ns"; with 0, that it answers again.
 */
#define CLIENT_HOLDER_SILENT (-EHOSTDOWN)

/*
 * A flag of a take: lease the queue itself for the term "for_ns" (actors/queue/tenancy.h). The
 * result is an empty message, whose receipt can be extended and released; or, finally, -EBUSY.
 * Until that release, client.c sets CLIENT_AS_OWNER in the client's takes from this queue, so that
 * they give -EPERM once the ownership is lost. With both flags, it sets "lsn" to the tenant.
 */
#define CLIENT_OWN 0x40u
#define CLIENT_AS_OWNER 0x20u
/*
 * The rules of a FIFO queue of SQS, for detached leases. A take gets a batch of each key
 * (actors/queue/batch.h). Other calls refuse a lease whose time is over.
 */
#define CLIENT_FIFO 0x04u
/* The same bit in a put: the deadline ends the call only if the ring certainly lacks it. */
#define CLIENT_CERTAIN CLIENT_FIFO

static inline bool client_wants_certainty(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_FORWARD && call->receipt_count == 0 &&
	       (call->flags & CLIENT_CERTAIN) != 0;
}

/*
 * The rule of a standard queue of SQS, as the "until" of an extension or a release: the
 * receipt of an earlier detached lease changes the present one.
 */
#define CLIENT_ANY_LEASE 0x55u

/*
 * The "until" of a take whose consumer has all its effects in the forward that ends the lease. Such
 * a take does not wait for a note (fabric/log/lease_transfer.h), which saves a round of
 * replication. A failover may then lose a young lease, and the next primary refuses that forward.
 * Such a consumer needs no names for idempotency either, so its messages have none. Their "name" is
 * instead the hexadecimal lsn of the last purge, if their queue keeps states and has had one.
 */
#define CLIENT_NO_NOTE 0x56u

/*
 * Such a take from a state queue has these options in its "index".
 * With the first, it gets runs: several messages of a key in a row, all with the same state. With
 * the second, it accepts messages before their level (fabric/log/early.h).
 */
#define CLIENT_TAKES_RUNS 1u
#define CLIENT_TAKES_EARLY 2u

static inline bool client_takes(const struct petal_client_call *take,
				uint32_t option)
{
	return take->until == CLIENT_NO_NOTE &&
	       (take->flags & (CLIENT_AS_OWNER | CLIENT_FIFO)) == 0 &&
	       (take->index & option) != 0;
}

static inline bool client_takes_runs(const struct petal_client_call *take)
{
	return take->until == PETAL_TAKE_KEY_BATCHES ||
	       client_takes(take, CLIENT_TAKES_RUNS);
}

/* The "until" of a put whose messages may be handed out early. */
#define CLIENT_EARLY 0x59u

/* The "until" of a forward that needs a record of its own, so that its first index is 0. */
#define CLIENT_ALONE 0x63u

/* The "until" of a parcel (fabric/log/outbox.h). It does not wait behind other puts. */
#define CLIENT_PARCEL 0x5fu

/*
 * The "until" of a look that leaves out the shards that do not answer within a second of the
 * others. The answer has their bits of the map in "silent".
 */
#define CLIENT_LOOK_OPEN_SHARDS 0x6cu

/*
 * The delay with which the library releases a message that it could not deliver. Such a consumer
 * counts each release without a delay as a lost lease, and so as a failed try.
 */
static inline uint64_t
client_unseen_delay_ns(const struct petal_client_call *take)
{
	return take->until == CLIENT_NO_NOTE;
}

/*
 * The "until" of a read that gets the open messages (protocol/backlog/peek.h), and not the history.
 */
#define CLIENT_PEEK 0x57u

/*
 * The "until" of a detached take that gets the seized messages of "key" (actors/queue/seizure.h),
 * oldest first. It never waits for one.
 */
#define CLIENT_SEIZED 0x5au

/*
 * An owner's take has its round in "index" (actors/queue/tenancy.h). A front that has lost such a
 * take on its way to the primary answers CLIENT_TAKE_LOST, and the client repeats it.
 */
#define CLIENT_TAKE_LOST (-ECONNRESET)

static inline bool client_is_owners_take(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_TAKE &&
	       (call->flags & (CLIENT_OWN | CLIENT_AS_OWNER)) ==
		       CLIENT_AS_OWNER;
}

/*
 * Until it ends, a forward with receipts and outputs has in "index" the queues that its client
 * serves, but leaves alone while it waits; bit n for queue n + 1. See petal_room_stalls().
 */

/*
 * A get, scan, await, drain or forward without receipts may name a lane in its "index". A shard
 * without that lane refuses the call (fabric/log/shard.h). The result of a shard's forward
 * names a lane, too, by which an await finds its first message.
 */
#define CLIENT_LANE(lane) (((uint32_t)(lane) + 1) << 16)
#define CLIENT_LANE_BITS UINT32_C(0x7f0000)

/* Returns the lane that an index names, or UINT_MAX. */
static inline unsigned client_lane_of(uint32_t index)
{
	return ((index & CLIENT_LANE_BITS) >> 16) - 1;
}

/* The age of an ask that is being repeated, or 0. A front gets it as for_ns. */
uint64_t client_repeated_ns(struct petal_client_call *ask);

/* Returns the client's round for an owner's take; NULL for other calls, and in a front. */
uint32_t *client_round(struct petal_client *client,
		       const struct petal_client_call *call);

static inline bool client_is_heartbeat(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_EXTEND &&
	       (call->flags & CLIENT_FOR_HOLDER) != 0 && call->lsn == 0;
}

static inline bool client_reads_states(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_GET ||
	       call->verb == PETAL_CLIENT_SCAN;
}

/* Whether a call returns messages without leases. */
static inline bool client_only_reads(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_READ || client_reads_states(call);
}

static inline bool client_has_position(const struct petal_client_call *call)
{
	return call->lsn >> 55 == 0 && call->index <= UINT8_MAX &&
	       call->for_ns <= INT64_MAX;
}

#define CLIENT_NO_POSITION \
	"expected the position of a message, a time, or zeros"

/* Moves the position of a read to a message. Beside an lsn, "for_ns" is the record's stamp. */
void client_read_at(struct petal_client_call *call,
		    const struct petal_client_message *message);

/* The position behind a message. The stamp of the next record is not known. */
static inline struct petal_position
client_position_behind(uint64_t lsn, uint32_t index, uint64_t stamp)
{
	if (index == UINT8_MAX)
		return (struct petal_position){ .lsn = lsn + 1 };
	return (struct petal_position){ .lsn = lsn,
					.index = index + 1,
					.time_ns = stamp };
}

/* Moves a read there. */
static inline void client_read_on(struct petal_client_call *call,
				  const struct petal_client_message *message)
{
	struct petal_position behind;

	client_read_at(call, message);
	behind = client_position_behind(call->lsn, call->index, call->for_ns);
	call->lsn = behind.lsn;
	call->index = behind.index;
	call->for_ns = behind.time_ns;
}

bool client_receipt_is_detached(const struct petal_receipt *receipt);
bool client_receipt_is_of_queue(const struct petal_receipt *receipt);
uint64_t client_receipt_ordinal(const struct petal_receipt *receipt);
void client_receipt_name(const struct petal_receipt *receipt, uint64_t *ret_lsn,
			 uint32_t *ret_index);

/* The first lane of the shard that has granted a lease. */
static inline unsigned client_receipt_shard(const struct petal_receipt *receipt)
{
	return ((const uint8_t *)receipt)[3];
}

/* The epoch in which a lease was taken. */
uint32_t client_receipt_epoch(const struct petal_receipt *receipt);

struct client_backend;
struct tls_trust;
struct petal_ring;
struct opening;

struct client_operations {
	/* Takes a call, whose counts and level are checked. Its deadline may have passed. */
	void (*start)(struct client_backend *backend,
		      struct petal_client_call *call);
	/* Sends what was started. Runs in each step, after all starts and callbacks. */
	void (*flush)(struct client_backend *backend);
	/* Whether a flush could end a call. Only reads memory. For client_will_poll(). */
	enum client_sight (*look)(struct client_backend *backend);
	/*
	 * The call is cancelled, or its time is over; flush() has run since its start. Must call
	 * client_end(), client_give_up() or client_postpone().
	 */
	void (*expire)(struct client_backend *backend,
		       struct petal_client_call *call);
	/* May be NULL. Returns the opening that a new forward would reach at once, or NULL. */
	struct opening *(*opening)(struct client_backend *backend);
	/*
	 * For the tail and the shards, which share the ring with the client's own backend: a read,
	 * or a call that began without a map, has got its result.
	 */
	void (*note)(struct client_backend *backend,
		     struct petal_client_call *call, int result);
	/*
	 * Moves all calls that have not ended to @calls, in any order, and frees the backend. NULL
	 * for the tail and the shards: they own calls, so api/open.c closes them in two parts.
	 */
	void (*close)(struct client_backend *backend,
		      struct client_list *calls);
};

struct client_backend {
	const struct client_operations *operations;
	struct petal_client *client;
};

/* The facts that a backend has learned about the ring. */
struct client_ring {
	uint64_t id;
	uint32_t epoch;
	uint32_t length_max;
	uint32_t queue_count;
	uint64_t lease_ns[PETAL_LOG_QUEUES_MAX];
	char names[PETAL_LOG_QUEUES_MAX][PETAL_QUEUE_NAME_BYTES];
	uint64_t since_lsn[PETAL_LOG_QUEUES_MAX]; /* see fabric/log/lifecycle.h */
};

/* Why a primary hands out nothing: see fabric/protocol/replication/leader_lease.h. */
#define CLIENT_CUT_OFF                                                              \
	"the ring's primary is stopped, or cut off from the other members; or the " \
	"ring's level is mem3 or disk3, and one member is away"

/* Returns the answer to a look as programs get it, for free(); or NULL without memory. */
char *client_counts_add_up(const char *answer);

/* A flag of petal_client_open(): the client uses only the shard of that name (shards.h). */
#define CLIENT_ONE_SHARD (UINT32_C(1) << 29)
/* Another one: the client calls for programs of other hosts, which do not keep a ring in use. */
#define CLIENT_FOR_OTHERS (UINT32_C(1) << 28)

/* The address and the options, with the environment applied. Texts may be NULL. */
struct client_settings {
	char *fronts; /* ",HOST:PORT" for each learned one; under the heartbeat's lock */
	char ring[32]; /* "": none */
	char *hosts; /* "HOST[:PORT],..." of petal://; NULL: there are directories */
	char **dirs;
	unsigned dir_count;
	bool is_fallback; /* the address names no place, and there is no RING.petals yet */
	char *key_id, *key_secret, *ca_file;
	char *cwd; /* at the opening, if a directory is or may become relative */
	struct tls_trust
		*trust; /* the certificates of ca_file, which a loop owns */
	enum petal_level level; /* of calls that state none */
	enum petal_level
		ring_level; /* of a ring that actors create; NONE: petald chooses */
	uint32_t flags;
	uint64_t origin[2]; /* random: tells this client from all others */
	/* Not NULL: the client belongs to a front, which gave this to client_open_shared(). */
	void *front;
};

/* api/open.c */

struct client_loop;
struct client_way;

/* Makes the client of a front. Its death is no fault of its messages. @ring may be "". */
int client_open_shared(struct client_loop *loop, const char *dir,
		       const char *ring, void *front,
		       struct petal_client **ret_client);

/*
 * Makes a second client with the files that @first has found, or returns an error. It must be
 * closed before the first one. With a @way, it uses only that.
 */
int client_open_second(struct client_loop *loop, const char *ring,
		       const struct client_settings *first,
		       const struct client_way *way,
		       struct petal_client **ret_client);

/* client.c */

/* As petal_client_start(), for a call that no feature (rewrite.h) would rewrite. */
int client_start(struct petal_client *client, struct petal_client_call *call);

/* Returns the backend of client_near_open() or client_remote_open(); NULL: the client is closed. */
struct client_backend *client_backend(const struct petal_client *client);

/* Passes the certificates of ca_file to the client's loop. */
void client_share_trust(struct petal_client *client, struct tls_trust *trust);

/* Lets the next round of the client's loop flush it. */
void client_wake(struct petal_client *client);
/* Lets @flushed be called after each such flush. It may start and cancel calls. */
void client_follow(struct petal_client *client, void (*flushed)(void *context),
		   void *context);

const struct client_settings *
client_settings(const struct petal_client *client);

/*
 * A program may start before the first petal run of its directory. Returns true if the client has
 * just exchanged the host's directory for those of that cluster, which are at most CLIENT_OWN_DIRS.
 */
bool client_revise_dirs(struct petal_client *client);
#define CLIENT_OWN_DIRS 3u

/* Returns NULL until a backend has reached the ring. */
const struct client_ring *client_ring(const struct petal_client *client);

/* Notes a ring that the backend has reached. Returns -EIDRM for a new id; in a front only once. */
int client_reach(struct petal_client *client, const struct client_ring *ring);

/* Whether the program may have leases that the client has to resume in the next epoch. */
bool client_holds(const struct petal_client *client);
/* Returns how many of their receipts it has copied. */
unsigned client_receipts(const struct petal_client *client,
			 struct petal_receipt to[PETAL_CLIENT_RECEIPTS_MAX]);
/* Resumes them at @at_ns, in the epoch that the client has reached by then. */
void client_resume(struct petal_client *client, uint64_t at_ns);
/* A backend has lost the ring. A client with leases looks for it, also without calls. */
void client_miss_ring(struct petal_client *client);

/* Sets the result of petal_client_waits(), and its sentence unless @why is NULL. */
void client_wait_for(struct petal_client *client, int waits, const char *why);

/* Ends a call. Set its messages, answer, lsn and index first. @why may be NULL. */
void client_end(struct petal_client *client, struct petal_client_call *call,
		int result, const char *why);

/* Ends a call with the result that its verb has at a deadline. It sees is_doubtful and session. */
void client_give_up(struct petal_client *client,
		    struct petal_client_call *call);

/*
 * For an expired call, while its ring changes its epoch. Rings resize themselves, so a take waits
 * a second for a true answer. Returns whether expire() will come again.
 */
bool client_await_epoch(struct petal_client *client,
			struct petal_client_call *call);

/* Lets expire() come again at @at_ns. */
void client_postpone(struct petal_client *client,
		     struct petal_client_call *call, uint64_t at_ns);

/* Sets or moves a timer, which fires once. PETAL_CLOCK_NEVER stops it. */
void client_timer(struct petal_client *client, struct client_timer *timer,
		  uint64_t at_ns);

/* Watches @fd for @events of epoll, or changes them. Returns 0, or an error of the kernel. */
int client_watch(struct petal_client *client, struct client_watch *watch,
		 int fd, uint32_t events);

/* Call this before you close the descriptor. The watch need not be set. */
void client_unwatch(struct petal_client *client, struct client_watch *watch);

/* Whether this process is a child of the client's. close() must then say nothing to any peer. */
bool client_is_inherited(const struct petal_client *client);

/* The same after fork(3) only, but without a system call. */
bool client_is_in_child(const struct petal_client *client);

/* Returns the opening that a new forward would reach behind all earlier calls, or NULL. */
struct opening *client_opening(struct petal_client *client);

/* Runs the busy loop of polling.h, if the ring allows it. Returns whether there was news. */
bool client_spin(struct petal_client *client, const struct petal_ring *ring,
		 const struct client_wait *wait);
/* Makes the put of an idle client a call in flight, which the opening has got. */
void client_adopt(struct petal_client *client, struct petal_client_call *call);

/* Sends the calls that were begun, unless the client is in a step. Returns 0 or -EINVAL. */
int client_begin_loan(struct petal_client *client);

/* Starts the client's only call without a step. A take may end so, without any system call. */
void client_try(struct petal_client *client);

/*
 * A flush calls this when calls wait for a ring in shared memory. True: the step will poll
 * look(), and flush again before it sleeps or returns. So no signal is needed.
 */
bool client_will_poll(struct petal_client *client,
		      const struct petal_ring *ring);

/*
 * A step that polls until @deadline_ns at most, and never sleeps. Returns 1 if polling has found
 * something, so that another step should follow; 0; or an error as petal_client_step().
 */
int client_step_polling(struct petal_client *client, uint64_t deadline_ns);

/* Keeps the present step from polling, because a callback has news for its caller. */
void client_skip_polling(struct petal_client *client);

/*
 * From now on, watches without a ready() go into the caller's epoll set, with @data as data.ptr.
 * The caller answers such an event with client_wake() and a step. That saves the look into the
 * loop's own set, whose descriptor the caller still watches.
 */
void client_join(struct petal_client *client, int epoll_fd, void *data);

bool client_has_calls(const struct petal_client *client);
bool client_is_stepping(const struct petal_client *client);
/* Whether this client has taken the lease, and has not seen its end. */
bool client_has_lease(const struct petal_client *client,
		      const struct petal_receipt *receipt);
bool client_is_closing(const struct petal_client *client);
/* Takes over a new text for settings.fronts. */
void client_learn_fronts(struct petal_client *client, char *fronts);

/* The number of forwards that a backend has got, and that have not ended. */
size_t client_forwards(const struct petal_client *client);

/* The number of releases in flight, including those that the client has started itself. */
size_t client_releases(const struct petal_client *client);

/* The deadline of the last lease that the client has taken or extended as an opening; 0: none. */
uint64_t client_leases_ns(const struct petal_client *client);
void client_lease_until(struct petal_client *client, uint64_t until_ns);

/* Returns the usual sentence for an error. */
const char *client_words(int err);

/* Keeps the sentence for petal_client_why(), and returns @err. */
__attribute__((format(printf, 3, 4))) int
client_fail(struct petal_client *client, int err, const char *format, ...);

/* address.c. Returns 0, -ENOMEM, or -EINVAL after client_fail(). */
int client_settings_read(struct petal_client *client, const char *address,
			 const struct petal_client_options *options,
			 struct client_settings *settings);
int client_ring_name_check(struct petal_client *client, const char *name,
			   size_t length);
bool client_settings_revise(struct petal_client *client,
			    struct client_settings *settings);
/* Returns a path for @dir that is right after chdir(), too. @room has PATH_MAX bytes. */
const char *client_settings_path(const struct client_settings *settings,
				 const char *dir, char *room);
void client_settings_free(struct client_settings *settings);

#define CLIENT_DISCARD \
	",discard" /* the end of a value for petal_client_keep() */

/* keep.c. As petal_client_keep(). @is_default: a queue that has a history keeps its setting. */
int client_keep(struct petal_client *client, const char *queue,
		const char *keep, size_t length, bool is_default,
		uint64_t deadline_ns);

/* route/route.c. Returns 0 or -ENOMEM. */
int client_near_open(struct petal_client *client,
		     struct client_backend **ret_backend);
/* Whether a client of directories lacks a way to the ring, so that calls stay in this process. */
bool client_is_searching(struct petal_client *client);

/* remote.c */

/* The way to one front. The texts are valid only during client_remote_open(). */
struct client_way {
	const char *address;             /* numeric HOST:PORT */
	const char *key_id, *key_secret; /* from petald */
	/* A socket of this node's relay, to use instead of TCP; or -1. A new backend owns it. */
	int relay_fd;
	/*
	 * The backend calls this once, when its connection has failed or ended. It does not
	 * connect again, and keeps its calls until close(). -EPROTONOSUPPORT: the other end is no
	 * front, or this host cannot use TLS.
	 */
	void (*lose)(void *context, int err, const char *why);
	void *context;
	bool is_left; /* route/route.c closes the backend when the ring gets another primary */
};

/*
 * With @way NULL, the backend uses the hosts of the settings, and connects again by itself.
 * petal_client_open() waits for the end of a PETAL_CLIENT_LOOK if there is a ring.
 *
 * Return: 0, or an error after client_wait_for() with a sentence.
 */
int client_remote_open(struct petal_client *client,
		       const struct client_way *way,
		       struct client_backend **ret_backend);

#endif
