/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_LOCAL_BACKEND_H
#define PETAL_FABRIC_CLIENT_LOCAL_BACKEND_H

#include "actors/durable/blocks.h"
#include "fabric/client/local/link.h"
#include "fabric/client/core/sequence.h"
#include "fabric/log/outbox.h"
#include "fabric/log/shard.h"
#include "fabric/protocol/primary/size.h"
#include "fabric/ring.h"

/**
 * DOC: backend - the backend that serves all calls of a client by one opening of the ring
 *
 *    backend.c    open, lose and close; outcomes, fates and counts
 *    records.c    forwards: pack them into records, and wait for their levels
 *    divert.c     outputs for other shards
 *    inquiry.c    the outcomes of forwards that may have run before
 *    cut.c        the log, for a backup
 *    leases.c     take, extend and release; receipts
 *    states.c     get and scan; timers
 *    history.c    read
 *
 * petald signals one eventfd when a record has reached its level, or when a queue has a message
 * (fabric/log/wakeups.h), unless the step polls for these (polling.h). A timer looks for all
 * else: for room in a full ring, and for fates.
 */

/**
 * client_opening_open() - make the backend from petald's answer to "ring-open"
 * @link: the connection of the answer. It is closed after the call
 * @lose: as in struct client_way
 *
 * Return: 0, or an error after which link->node.error has a sentence.
 */
int client_opening_open(struct petal_client *client, struct client_link *link,
			struct client_answer *answer,
			void (*lose)(void *context, int err, const char *why),
			void *context, struct client_backend **ret_backend);

/* The rest is for these files. */

struct opening {
	struct client_backend backend;
	struct client_link link;
	struct petal_ring ring;
	struct petal_shard shard;
	uint32_t length_max; /* bytes of a message, before the ring grows */
	struct client_watch signal;
	void (*lose)(void *context, int err, const char *why);
	void *context;
	bool is_lost;
	bool is_stopped; /* the client has said that petald does not answer */

	struct client_timer poll, alive;
	uint64_t pause_ns; /* between polls; grows while nothing happens */
	bool is_due;       /* this flush is a poll */
	bool wants_poll;   /* this flush has found something to poll for */

	/* Forwards that wait for a record: those without outputs, and the others. */
	struct client_list acks, puts;
	/* Forwards that have found no room: those with receipts, and the others. */
	struct client_list held_acks, held_puts;
	uint32_t held_queues; /* a bit for each queue of held_puts */
	/* Calls that wait for a level, in the order of the log. */
	struct client_list levels[PETAL_LEVEL_COUNT];
	/* Earlier calls of a front, which have reached mem2 and have left the window. */
	struct client_list parked[PETAL_LEVEL_COUNT];
	uint32_t used_levels; /* a bit for each level that may have calls in these two */
	/* Since when a level has kept the window full without progress; 0: it has not. */
	uint64_t stuck_ns[PETAL_LEVEL_COUNT];

	struct client_list takes[PETAL_LOG_QUEUES_MAX];
	uint32_t wanted; /* a bit for each queue that may have takes */

	struct client_list reads; /* that have reached the end of their history */
	uint64_t read_pos;        /* they wait until this position is visible */
	struct client_list polled; /* calls that are tried again at each poll */
	struct client_list
		outcomes; /* calls of CLIENT_OUTCOME, before their answers */
	/* The call for which petald was asked, or NULL; and the id of that request, or 0. */
	struct petal_client_call *asker;
	uint64_t asked_id;
	uint64_t disk_end_ns; /* others may replace that request from then on; 0: never */
	struct client_list inquiries; /* named forwards, in their order */
	bool is_inquiring;            /* the last request was for these */

	struct client_list loans;  /* whose bytes are in the ring */
	struct petal_segment lent; /* for open loans; base NULL: unmapped */
	struct client_mapping *mapping; /* for views; NULL: there was none */

	struct opening_copy *copy; /* of a long cut; NULL: none */
	uint64_t next_pause_ns; /* no backup pauses the courier before then */
	struct opening_sources *sources; /* of reads; NULL: there was none */

	struct opening_waiters
		*waiters; /* gets that wait for a value; NULL: none did */
	uint32_t tags[PETAL_LOG_QUEUES_MAX]; /* see tags.h */
	uint64_t fired_pos; /* the end of the last record that has fired timers */
	struct blocks blocks; /* for the copies of messages and states */
	uint8_t *diverted; /* the bytes of one record's messages for the outbox */
	size_t diverted_room;
};

/* The words of a call that waits for a level. */
struct __attribute__((may_alias)) opening_record {
	/* The sequence is 0 for a record of an earlier opening, and for a parked call. */
	struct petal_ring_ticket ticket;
	union {
		uint64_t lsn; /* of such a record */
		uint64_t unseen_pos; /* of a take or look: petald has yet to offer these messages */
	};
	union {
		uint64_t after; /* the opening's last sequence when the wait began */
		uint64_t answer_ns; /* of a look: it waits no longer for that offer */
		uint64_t retry_ns; /* of a held forward whose states had no room */
		uint64_t polls_ns; /* of a read: it wants no further signal before then */
	};
	bool is_packed; /* the record has other calls, too */
	bool is_alone; /* the ring has refused a record with this call and others */
	bool is_late;    /* its deadline was postponed */
	bool is_waiting; /* a get is among the waiters */
	/* For inquiry.c: */
	bool was_repeated; /* before it came to this opening */
	bool needs_inquiry, is_asked;
	bool is_refused; /* for records.c: retry_ns is set */
	int otherwise; /* the result if the dedup table lacks the call; 0: it is sent */
	uint32_t next; /* its place in the request; or the next receipt to serve */
	/* For leases.c: */
	uint16_t noted; /* receipts */
	union {
		struct opening_taken
			*taken; /* messages that wait for their note */
		struct opening_values
			*values; /* states that wait for their level */
	};
};

static_assert(sizeof(struct opening_record) <=
		      sizeof(((struct client_state *)NULL)->words),
	      "layout");

static inline bool opening_is_named(struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_FORWARD &&
	       frame_is_named(frame_name_of(call));
}

static inline struct opening_record *
opening_record(struct petal_client_call *call)
{
	return (struct opening_record *)(void *)client_state(call)->words;
}

/* Whether the ring may have got a forward by another way, too. */
static inline bool opening_may_have_copy(struct petal_client_call *call)
{
	return opening_is_named(call) && (!client_state(call)->has_own_name ||
					  client_state(call)->is_doubtful);
}

/* A take or a look must not call a queue empty before it has seen all earlier puts. */
void opening_note_visible(const struct opening *opening,
			  struct petal_client_call *call);

static inline void opening_enter(struct client_list *list,
				 struct petal_client_call *call)
{
	client_list_move(list, &client_state(call)->link);
}

static inline void opening_enter_level(struct opening *opening,
				       enum petal_level level,
				       struct petal_client_call *call)
{
	opening->used_levels |= UINT32_C(1) << level;
	opening_enter(&opening->levels[level], call);
}

static inline void opening_park(struct opening *opening,
				struct petal_client_call *call)
{
	opening->used_levels |= UINT32_C(1) << call->level;
	opening_enter(&opening->parked[call->level], call);
}

static inline bool opening_has_queue(const struct opening *opening,
				     uint32_t queue)
{
	return queue - 1 < opening->ring.log.geometry.queue_count;
}

/* Whether a call names a lane in its index, and another shard has that lane. */
static inline bool opening_lacks_lane(const struct opening *opening,
				      const struct petal_client_call *call)
{
	return opening->shard.outbox != 0 &&
	       (call->index & CLIENT_LANE_BITS) != 0 &&
	       !petal_lanes_have(opening->shard.lanes,
				 client_lane_of(call->index));
}

/* Ends a call. The opening's next poll comes soon. */
void opening_end(struct opening *opening, struct petal_client_call *call,
		 int result, const char *why);
/* Ends a call with -EINVAL, because the ring has no such queue. */
void opening_refuse(struct opening *opening, struct petal_client_call *call,
		    uint32_t queue);
void opening_lose(struct opening *opening, const char *why);
/* The sentence for the end of an epoch. */
#define OPENING_NEW_EPOCH \
	"the ring is starting, or changing its members, queues or size"
/* Whether no other node can be the primary by now. */
bool opening_is_primary(const struct opening *opening);
/* As client_will_poll(). */
bool opening_will_poll(struct opening *opening);
/* Sends and releases a request that waits for a disk, unless another request is in flight. */
void opening_ask_disk(struct opening *opening, struct petal_client_call *call,
		      json_t *request);

/* records.c */

void opening_forward(struct opening *opening, struct petal_client_call *call);
/* Whether a forward is one without receipts, and needs a lane that another shard has. */
bool opening_is_foreign(const struct opening *opening,
			const struct petal_client_call *call);

static inline bool opening_is_single_put(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_FORWARD && call->flags == 0 &&
	       call->receipt_count == 0 && call->output_count == 1;
}

enum opening_progress { OPENING_UNSENT, OPENING_IN_FLIGHT, OPENING_DONE };

/* Publishes such a put for client_idle_opening(), and awaits it in the busy loop of polling.h. */
enum opening_progress opening_put_at_once(struct opening *opening,
					  struct petal_client_call *call,
					  uint64_t now_ns);
/* Awaits the level of a put that was published alone, while no other put waits for a record. */
void opening_adopt(struct opening *opening, struct petal_client_call *call,
		   const struct petal_ring_ticket *ticket);
/* Ends the calls whose records have reached their levels, also in a lost ring. */
void opening_collect(struct opening *opening);
/* Whether opening_collect() would find one. */
bool opening_has_outcome(struct opening *opening);
void opening_send(struct opening *opening);
/* Whether the window has room for another record. */
bool opening_may_send(struct opening *opening);
/* Asks petald for a signal when the next call can end. */
void opening_await(struct opening *opening);

/* divert.c */

/*
 * Replaces the outputs for foreign lanes by messages of the outbox, which last until the next call.
 * Returns 0 if there are none; 1; -EINVAL; -EMSGSIZE; or -ENOMEM.
 */
int opening_divert(struct opening *opening, struct petal_output *outputs,
		   unsigned count);

static inline bool opening_is_parcel(const struct opening *opening,
				     const struct petal_client_call *call)
{
	return call->until == CLIENT_PARCEL && call->output_count > 0 &&
	       call->outputs[0].queue ==
		       (opening->shard.outbox | PETAL_STATE_SET);
}

/* inquiry.c */

void opening_inquire(struct opening *opening, struct petal_client_call *call,
		     int otherwise);
/* Makes the request for the first calls, and serves its answer. */
json_t *opening_inquiry(struct opening *opening);
void opening_inquired(struct opening *opening, const json_t *answer);
/* Lets the calls go on that wait for no answer any more. */
void opening_pass_inquired(struct opening *opening);

/* cut.c */

/* Serves a look with CLIENT_CUT. Returns false if the call has to be tried again. */
bool opening_cut(struct opening *opening, struct petal_client_call *call);
/* Ends a call with petald's answer to "pack-read". */
void opening_cut_read(struct opening *opening, struct petal_client_call *call,
		      const struct client_answer *answer);
void opening_drop_copy(struct opening *opening);

/* history.c */

/* Serves a read. Returns false if the call has to be polled. */
bool opening_read_history(struct opening *opening,
			  struct petal_client_call *call, bool may_ask);
void opening_history_answered(struct opening *opening,
			      struct petal_client_call *call,
			      struct client_answer *answer);
void opening_expire_history(struct opening *opening,
			    struct petal_client_call *call);
/* Whether the log has grown since the waiting reads have reached its end. */
bool opening_has_records(const struct opening *opening);
void opening_wake_reads(struct opening *opening);
void opening_close_history(struct opening *opening);

/* states.c */

/*
 * Copies a key's state behind the first @offset bytes of one of the opening's blocks.
 * Returns 0, -ENOENT, -ENOMEM, or -EAGAIN if the caller has to try again later.
 * @visible_pos: raised to the position that has to be visible before the result is certain
 */
int opening_read_state(struct opening *opening, uint32_t queue, uint64_t key,
		       size_t offset, void **ret_memory, uint32_t *ret_length,
		       uint64_t *visible_pos);
/* Serves a get or a scan. Returns false if the call has to be tried again. */
bool opening_read(struct opening *opening, struct petal_client_call *call);
/* Needs opening->waiters. */
void opening_watch_states(struct opening *opening);
/* Whether states have changed while gets wait. */
bool opening_has_changes(const struct opening *opening);
void opening_deliver_values(struct opening *opening,
			    struct petal_client_call *call);
void opening_drop_values(struct petal_client_call *call);
void opening_expire_read(struct opening *opening,
			 struct petal_client_call *call);
void opening_close_states(struct opening *opening, struct client_list *calls);
/* Ends a call, because its queue keeps no states. */
void opening_refuse_state(struct opening *opening,
			  struct petal_client_call *call, uint32_t queue);
/* Whether a call is meant for a queue that was deleted (tags.h). */
bool opening_has_old_tags(const struct opening *opening,
			  const struct petal_client_call *call);
/* Checks a state, or a message for a queue with states. Returns false if the call has ended. */
bool opening_check_state(struct opening *opening,
			 struct petal_client_call *call,
			 const struct petal_output *output);
/* Whether a message is for a key without a state, while the budget has no room for one. */
bool opening_lacks_budget(const struct opening *opening,
			  const struct petal_output *output);
/* Adds the counts of queue @i (from 0 on) to the answer of a look. */
void opening_count_states(const struct opening *opening, unsigned i,
			  json_t *queue);

/* Due timers that a take has leased. */
struct opening_timers {
	unsigned count;
	uint64_t bytes;
	struct petal_message at[PETAL_CLIENT_RECEIPTS_MAX];
};

/* Both return false if they had to give timers back, because there was no room. */
bool opening_add_timer(struct opening *opening, struct opening_timers *timers,
		       const struct petal_message *timer);
bool opening_fire(struct opening *opening, struct opening_timers *timers);

/* leases.c */

/* Returns 0, -ESTALE, PETAL_LANES_MOVED, or -EAGAIN if a new primary cannot say yet. */
int opening_lease(struct opening *opening, const struct petal_client_call *call,
		  const struct petal_receipt *receipt,
		  struct petal_message *ret_message);
/* Serves an extension or a release. Returns false if the call has to be tried again. */
bool opening_change(struct opening *opening, struct petal_client_call *call);
/* Serves a take at once, or lets it wait. */
void opening_begin_take(struct opening *opening,
			struct petal_client_call *call);
void opening_take(struct opening *opening);
/* Ends a take with CLIENT_WATCH if its queue has a message. Returns whether it has. */
bool opening_ends_watch(struct opening *opening,
			struct petal_client_call *call);
/* Whether a queue with waiting takes has a ready message. */
bool opening_has_message(const struct opening *opening);
/* Serves a take with CLIENT_OWN, or one whose note had no room. Returns as opening_change(). */
bool opening_retake(struct opening *opening, struct petal_client_call *call);
/* Ends a take or an extension whose notes are visible. */
void opening_deliver(struct opening *opening, struct petal_client_call *call);
/* Gives back the messages of a take that will not be delivered, if there are any. */
void opening_untake(struct opening *opening, struct petal_client_call *call);

/* By how many bytes a record may be longer, once the ring has grown for it. */
static inline uint32_t opening_more_bytes(const struct opening *opening)
{
	return petal_size_more(&opening->ring.log);
}

static inline uint32_t opening_length_max(const struct opening *opening)
{
	return opening->length_max + opening_more_bytes(opening);
}

#endif
