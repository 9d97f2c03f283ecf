/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_PRIVATE_H
#define PETAL_ACTORS_DURABLE_PRIVATE_H

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/durable/blocks.h"
#include "actors/durable/course.h"
#include "actors/durable/format.h"
#include "actors/durable/journal.h"
#include "actors/durable/store.h"
#include "actors/durable/watch.h"
#include "shm/atomic.h"
#include "shm/error.h"
#include "shm/mix.h"

/*
 * The parts of durable actors:
 *
 *    format.c    the stored bytes
 *    turn.c      one message: from the stored bytes to its handler, and from the results to outputs
 *    timers.c    the timers of a turn
 *    workflow.c  its workflow; workflow.h has the other parts of that
 *    course.c    the rules for a message in a worker, as a state machine
 *    worker.c    the handlers' step; worker.h has the other parts that drive those rules
 *    tries.c     the record of a message that waits
 *    watch.c     the slot in which a supervisor sees whether the worker hangs
 *    calls.c     send, ask, read and list
 *    deletion.c  the deletion of a kind, with errors for its askers
 *    removal.c   the same for one actor, or for one message
 *    handle.c    the step, and the functions that wait
 *    proxy.c     the actors of a scheduler
 *
 * A store's callbacks only move turns and calls between lists. Handlers and done() run after the
 * store's step.
 */

#define PRINTS(at) __attribute__((format(printf, at, (at) + 1)))
#define DURABLE_TEXT_BYTES 1024u
#define DURABLE_NO_MEMORY "there is no memory for durable actors"

TAILQ_HEAD(turns, turn);

/* A kind that the worker serves. */
struct kind_member {
	struct petal_kind settings;
	struct kind *kind;
	struct kind_member *next;
	struct store_call mark;
	struct store_output served; /* the output of @mark */
	uint64_t mark_ns; /* when @mark is due; PETAL_CLOCK_NEVER: in flight, or stored */
	bool is_marking;
	char name[PETAL_TURN_NAME_MAX + 1];
};

/* The queue of one kind, or of a group of kinds with dotted names. */
struct kind {
	struct kind_member *members;
	/* For the messages of other kinds. It also has the queue's lease and in_flight. */
	struct kind_member stranger;
	char name[STORE_QUEUE_BYTES];
	struct petal_durable *durable;
	struct kind *next;
	struct store_call take, retry;
	bool is_taking;
	bool has_one_try;    /* one of its members has */
	bool has_queue;      /* the ring had a place for it */
	bool is_quick;       /* its last turn was, so its takes ask for runs */
	bool is_take_broken; /* a message of the present take was dropped */
	uint32_t held;       /* actors with turns */
	uint32_t postponed; /* of those, the ones whose only run has found no room */
	uint32_t storing; /* of those, the ones whose commits wait for a shard */
	uint32_t ready;   /* turns */
	struct turn *newest; /* of the present take; NULL: none */
	uint64_t taken_ns;   /* when that take's messages came */
	uint64_t cost_ns;    /* moving average of the handler's time */
	uint64_t pause_ns;   /* no take begins before this time */
};

struct output {
	struct output *next;
	struct store_output store;
	struct petal_trace trace;
	char queue[STORE_QUEUE_BYTES];
	uint8_t bytes[];
};

struct buffer {
	uint8_t *bytes;
	size_t length;
};

/* Whether the program has a turn, from the start of its handler to petal_turn_finish(). */
enum turn_owner {
	TURN_WITH_WORKER,
	TURN_WITH_PROGRAM,
	TURN_CANCELLED, /* the program has been told that it is gone */
};

struct turn {
	struct petal_turn public;
	struct kind *kind;
	struct kind_member *member;

	/* For the worker. */
	TAILQ_ENTRY(turn) link, held;
	struct turns *list; /* that has @link; NULL: none */
	struct course course;
	struct turn *prior, *next; /* in its run; NULL: none */
	enum turn_owner owner;
	unsigned calls; /* in flight, which point to it */
	struct store_receipt receipt;
	struct store_call check;
	uint64_t begin_ns; /* of its handler */
	uint64_t show_ns;  /* when it next tells operators its worker */
	uint64_t over_ns;  /* the end of its timeout, or its cancellation */
	uint64_t since_ns; /* of its record; 0: it has none */
	char *last_error;  /* of that record; NULL: none */
	unsigned refusals; /* by the store */
	unsigned postponements; /* of its commit */
	uint8_t shard;          /* of its receipt */
	uint8_t splits;  /* of the store, when its lease was last confirmed */
	bool is_storing; /* it counts in the kind's @storing */
	bool has_record;
	bool is_checked; /* by the kind's check() */
	bool is_dead;    /* its outputs have a dead letter */
	bool is_unheard; /* it ends a workflow with a rejection that nobody awaits */

	struct petal_message taken;     /* its bytes are in @memory */
	struct durable_message message; /* points there, too */
	uint8_t *memory;
	int fault;                  /* of durable_message_read() */
	bool has_entry;             /* the value is sound, and has the actor */
	struct durable_entry entry; /* in @value */
	struct durable_reader
		others; /* all entries of @value, if any is of another actor */
	bool is_rescheduled; /* the handler has set or cancelled the timer that has fired */
	bool is_saved;          /* by petal_turn_save() */
	struct petal_span span; /* of a message with a trace */

	uint64_t purge; /* as in struct store_item */
	struct buffer state, timers, workflows;
	struct workflow *workflow; /* NULL: none */
	/* The message that gets the answer: @message, or the first one of the workflow. */
	const struct durable_message *asked;
	bool is_muted; /* the handler's messages, timers and deletion are ignored */
	bool is_deferred; /* a later turn answers */
	struct output *outputs, **end, *answer;
	unsigned output_count; /* without @answer */
	size_t output_bytes;
	bool is_deleted;
	bool is_failed;
	enum petal_cause cause; /* of that failure */
	char *details;          /* its type, a 0, and its fields; NULL: none */
	struct petal_failure failure; /* of the reply that the turn has got */
	bool lacks_memory; /* which is not the fault of the message */
	char *text;        /* of the failure; NULL: there was no memory */

	uint32_t value_length;
	uint8_t *value; /* @stored, or a copy of what the turn before it has left */
	uint8_t stored[];
};

/* The workers of a process die together. */
struct process {
	struct petal_u64
		alone_ns; /* until this time, a suspect has the process */
	struct petal_u32 workers, busy; /* all, and those with running turns */
	struct petal_u32 pid;
};

struct worker {
	struct process *process, simulated;
	struct kind *kinds;          /* the one that was slow last comes last */
	struct durable_watch *watch; /* NULL: none */
	struct turns held;           /* all turns */
	struct turns ready, finished, gone;
	unsigned live,
		running;    /* turns that are not gone, and those that run */
	unsigned abandoned; /* turns that are gone, but still with the program */
	unsigned changes;   /* releases and records in flight */
	struct turn *current; /* its handler has the thread; NULL: none */
	struct turn *
		first; /* no other handler begins before this one; NULL: none */
	struct turn *suspect; /* has claimed the process; NULL: none */
	uint64_t alone_ns;    /* the end of that claim */
	uint64_t tick_ns;     /* no turn needs a tick before this time */
	uint64_t flush_ns; /* when the finished turns stop waiting for others */
	uint64_t hung_ns; /* since when the program reports a hang; 0: it does not */
	uint32_t pid;      /* that has joined @process; 0: none */
	bool has_new_kind; /* which @watch does not show yet */
	uint64_t ignored_ns; /* when a cancelled turn makes it hung; 0: there is none */
	struct journals journals;
	/* Set while the store's thread stands in for the program: see store.h. */
	store_starter *stand_in;
	/* For each shard: until this time, no turn with an id begins, and answers are brief. */
	uint64_t crowded_ns[STORE_SHARDS_MAX];
};

TAILQ_HEAD(requests, request);

struct caller {
	struct requests ended;
	struct requests
		line; /* messages that are not put yet; a shard's first one checks its id */
	uint64_t line_ns; /* no deadline of the line is earlier */
	struct petal_durable_call
		*waited;      /* by petal_durable_run(); NULL: it has ended */
	struct request *kept; /* of the last such call */
	struct sweep
		*unsent[STORE_SHARDS_MAX]; /* answers to delete; NULL: none */
	unsigned unsent_count;
	uint64_t sweep_ns; /* when those have to be sent */
	unsigned sweeps;   /* in flight */
	uint64_t swept_ns; /* until then, the budget may still count the last sweep */
	/* Finds out whether a slow ask lacks a worker for its kind, or for a method. */
	struct petal_durable_call check;
	char unserved[PETAL_TURN_NAME_MAX +
		      1]; /* the kind or the actor; "": none */
	char unserved_why[DURABLE_TEXT_BYTES];
};

struct petal_durable {
	struct store *store;
	struct worker worker;
	struct caller caller;
	struct proxies *proxies; /* NULL: none */
	struct blocks blocks;
	uint64_t random;
	uint64_t key_mask; /* tests clear bits, so that keys collide */
	petal_flag is_stopping;
	bool is_stepping, is_closing;
	bool is_abandoned;
	bool is_due; /* the store has ended a call since the last look at the lists */
	bool is_unsent;   /* a call was started since the store's last step */
	bool has_news;    /* @why is newer than the last step's wait */
	uint64_t next_ns; /* when the next step is due */
	uint64_t goal_ns; /* of petal_durable_advance() */
	uint64_t stop_ns; /* when a stop gives up; 0: none waits for the store */
	int failure;      /* keeps the handle from serving */
	char why[DURABLE_TEXT_BYTES];
};

static inline uint64_t sooner(uint64_t a_ns, uint64_t b_ns)
{
	return a_ns < b_ns ? a_ns : b_ns;
}

/* The virtual time of day begins on 2025-01-01. */
#define DURABLE_FIRST_DAY_NS PETAL_S(1735689600)

static inline bool durable_is_virtual(const struct petal_durable *durable)
{
	return durable->store != NULL && durable->store->now_ns != NULL;
}

static inline uint64_t durable_now_ns(const struct petal_durable *durable)
{
	return durable_is_virtual(durable) ? *durable->store->now_ns
					   : petal_clock_now_ns();
}

static inline uint64_t durable_today_ns(const struct petal_durable *durable)
{
	return durable_is_virtual(durable)
		       ? DURABLE_FIRST_DAY_NS + *durable->store->now_ns
		       : petal_clock_realtime_ns();
}

/* A program's deadline by the handle's clock. */
static inline uint64_t durable_deadline_ns(const struct petal_durable *durable,
					   uint64_t at_ns)
{
	if (!durable_is_virtual(durable) || at_ns == PETAL_CLOCK_NEVER)
		return at_ns;
	return petal_clock_after_ns(*durable->store->now_ns,
				    at_ns - sooner(at_ns,
						   petal_clock_now_ns()));
}

/* Never 0. */
static inline uint64_t durable_token(struct petal_durable *durable)
{
	uint64_t token = petal_mix(durable->random += PETAL_MIX_STEP);

	return token == 0 ? 1 : token;
}

static inline uint64_t durable_key_of(const struct petal_durable *durable,
				      const char *actor)
{
	uint64_t key = durable_key(actor, strlen(actor)) & durable->key_mask;

	return key == 0 ? 1 : key;
}

/* A kind that a worker has served has an empty value under this key, among the answers. */
static inline uint64_t durable_served_key(const char *kind_or_actor)
{
	return durable_key(kind_or_actor, strcspn(kind_or_actor, "/"));
}

/*
 * An actor whose next message no worker knows has that method under this one. If its state is too
 * new, it has a text that is no method.
 */
#define DURABLE_NEWER_VERSION "\x7f"

static inline uint64_t durable_waiting_key(const char *actor)
{
	return petal_mix(durable_key(actor, strlen(actor))) | 1;
}

/* A method that an operator has rejected has an empty value under this one. */
static inline uint64_t durable_rejected_key(const char *kind,
					    const char *method)
{
	return petal_mix(petal_mix(durable_served_key(kind)) +
			 durable_key(method, strlen(method))) |
	       1;
}

static inline void durable_start(struct petal_durable *durable,
				 struct store_call *call)
{
	durable->is_unsent = true;
	durable->store->operations->start(durable->store, call);
}

static inline void durable_cancel(struct petal_durable *durable,
				  struct store_call *call)
{
	durable->is_unsent = true;
	durable->store->operations->cancel(durable->store, call);
}

static inline int durable_poll(struct petal_durable *durable,
			       uint64_t deadline_ns)
{
	durable->is_unsent = false;
	return durable->store->operations->step(durable->store, deadline_ns);
}

/* Keeps the sentence for petal_durable_why(), and returns @err. */
PRINTS(3)
static inline int durable_fail(struct petal_durable *durable, int err,
			       const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(durable->why, sizeof(durable->why), format, arguments);
	va_end(arguments);
	durable->has_news = true;
	return err;
}

/* turn.c */

static inline struct turn *turn_of(struct petal_turn *public)
{
	return STORE_OF(public, struct turn, public);
}

/* During a workflow's turn, the public fields show the message that has begun it. */
static inline bool turn_is_ask(const struct turn *turn)
{
	return turn->message.role == DURABLE_ASK ||
	       turn->message.role == DURABLE_CALL;
}

static inline uint64_t turn_record_key(const struct turn *turn)
{
	return durable_tries_key(turn->taken.key, turn->taken.lsn,
				 turn->taken.index);
}

/* Copies the item. NULL: there is no memory. */
struct turn *turn_make(struct kind *kind, const struct store_item *item);
void turn_free(struct turn *turn);

enum turn_need {
	TURN_NEEDS_HANDLER,
	TURN_NEEDS_COMMIT,
	TURN_NEEDS_JOURNAL, /* a further page, after which it is opened again */
	TURN_NEEDS_OTHER, /* a newer worker, or one with memory; the handle has the sentence */
};

/* Whether the output stores or deletes the value of the turn's key. */
static inline bool turn_is_value(const struct turn *turn,
				 const struct store_output *output)
{
	return output->effect >= STORE_SET && output->key == turn->taken.key &&
	       strcmp(output->queue, turn->kind->name) == 0;
}

/* Gives an unopened turn the value that the sealed @prior leaves. Returns false without memory. */
bool turn_inherit(struct turn *turn, const struct turn *prior);
enum turn_need turn_open(struct turn *turn);
/* A little longer than the asker waits. So long an unread answer without an id is kept. */
uint64_t durable_answer_ns(const struct durable_message *asked);
/* Returns the turn whose handler is running in this thread, or NULL. */
const struct turn *turn_of_thread(void);
/* Whether an actor or a program still waits for the answer. */
bool message_is_awaited(const struct petal_durable *durable,
			const struct durable_message *message);
/* Whether a program still waits for the answer. */
bool turn_is_awaited(const struct turn *turn);
/* Asks the kind's check(). */
bool turn_is_known(struct turn *turn);
/* Shows the handler a message. */
void turn_show(struct turn *turn, const struct durable_message *message);
/* Shows it a stored state, after its conversion. Returns as a handler. */
int turn_load(struct turn *turn, uint32_t version, bool is_new,
	      struct durable_reader state);
/* Returns the handler's result. */
int turn_run(struct turn *turn);
/*
 * Completes the outputs. @error: 0, or the asker's error for a failed turn, whose earlier outputs
 * are dropped. Returns false if there is no memory.
 */
bool turn_seal(struct turn *turn, int error);
/* These three change the results, and return false if there is no memory. */
bool turn_reset(struct turn *turn);
bool turn_answer_failure(struct turn *turn, int error);
/* Gives the asker of a workflow an error. @first: its first message; NULL for the turn's own. */
bool turn_abandon(struct turn *turn, const struct durable_message *first,
		  const struct durable_answer *answer);
/* Leaves the answer to a later turn. */
void turn_defer(struct turn *turn);
/* Returns the place for a value of the kind's queue, or NULL. @length 0 deletes the value. */
uint8_t *turn_add_value(struct turn *turn, uint64_t key, size_t length);
/* Whether the handler may add an output of this length. Returns as petal_turn_send(). */
int turn_check_output(struct turn *turn, size_t length);
/*
 * Gives a sealed answer a brief lifetime, unless it is short and has an id. Returns its stored
 * length, or 0 if nothing has changed.
 */
uint32_t turn_hurry(struct turn *turn);
/* Marks the turn as failed, and returns @err. */
int turn_spoil(struct turn *turn, int err, const char *format, ...) PRINTS(3);
/* Returns the stored form of the failure, which a 0 follows, for free(). NULL: no memory. */
uint8_t *turn_failure(const struct turn *turn, size_t *ret_length);
/* As turn_spoil(), for a lack of memory, after which the message goes back. */
int turn_lack(struct turn *turn);
/* Adds a message for an actor. Returns as petal_turn_send(). */
int turn_post(struct turn *turn, const struct durable_message *message,
	      uint64_t after_ns);
/* The same for a message that was checked, and does not count towards the handler's limit. */
int turn_add_letter(struct turn *turn, const char *kind,
		    const struct durable_message *message, uint64_t after_ns);
/*
 * For a message whose id is known: @item is the id's value, or its claim. If that names another
 * call, a send loses its id, and the turn is marked as failed.
 */
void turn_check_id(struct turn *turn, const struct store_item *item);
void turn_check_claim(struct turn *turn, const struct store_item *item);
/* Makes @message that of the turn. Returns false if there is no memory. */
bool turn_adopt(struct turn *turn, const struct durable_message *message);

/* timers.c */

/* Removes the timer that has fired, or sets it for its next time. False: there is no memory. */
bool timers_advance(struct turn *turn);
/* Arms the timers again whose alarms a purge has dropped. False: there is no memory. */
bool timers_revive(struct turn *turn);
/* For an alarm: fires its timer, arms it again, or finds that it has been replaced. */
enum turn_need timers_ring(struct turn *turn);

/* worker.c */

void worker_init(struct worker *worker);
void worker_fini(struct worker *worker);
/* Runs handlers, and starts commits and takes. Returns when it needs the next call. */
uint64_t worker_step(struct petal_durable *durable);
bool worker_is_idle(const struct petal_durable *durable);
bool worker_is_running(const struct petal_durable *durable);
/* Gives back the unfinished turns, or fails those with one try. */
void worker_leave(struct petal_durable *durable);
/* Sets is_closing, after which the worker starts no call. */
void worker_close(struct petal_durable *durable);

/* calls.c */

/* Calls done() for the calls that have ended. Returns when it needs the next call. */
uint64_t caller_step(struct petal_durable *durable);
/* Starts the deletion of the answers that have been read. */
void caller_sweep(struct petal_durable *durable);
/* Frees the deletions that were not started. */
void caller_drop_sweeps(struct caller *caller);
void caller_forget(struct caller *caller);

/* deletion.c */

/* As durable_start() and durable_cancel(), for a STORE_DROP whose queue may have messages. */
void deletion_start(struct petal_durable *durable, struct store_call *call);
void deletion_cancel(struct store_call *call);

/* removal.c */

/* Carries out @order, which has a verb of store.h. @call has its kind, deadline and done(). */
void removal_start(struct petal_durable *durable,
		   const struct petal_durable_call *order,
		   struct store_call *call);

/* proxy.c sets this struct, and petal_durable_close() calls its function at the end. */
struct proxies {
	void (*free)(struct proxies *proxies);
};

#endif
