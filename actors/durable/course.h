/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_COURSE_H
#define PETAL_ACTORS_DURABLE_COURSE_H

#include "actors/durable/store.h"
#include "actors/durable/tries.h"

/**
 * DOC: course - the rules for one message in one worker, as a state machine without I/O
 *
 * 1. A lease says only that the worker is alive. It is renewed in every stage, and a separate
 *    timeout bounds the turn.
 * 2. An error goes to a waiting program. Otherwise only a rejection ends a message: any other
 *    failure is tried again after a growing pause, with no last try unless the kind sets one.
 *
 *    take -> (read id, tries) -> (behind) -> ready -(read journal)-> running -> finished -> commit
 *                                              |                      ^   |
 *                       (isolating) -> confirming -> recording -> starting `-> noting -> release
 *
 * Always true: only a message's own failures make it a dead letter. A lost lease proves nothing,
 * because the worker may have died of another message, or was only cut off. So a message that has
 * lost two leases is a suspect. Its next run is recorded before it begins, and has the process to
 * itself. Only a death in such a run counts, and then the first two count as well. A last try after
 * a timeout runs in the same way, because another turn may have blocked the earlier ones.
 *
 * A suspect must not stop the other actors, so it waits for the running turns only for a window of
 * 250 ms, and keeps new ones out for just as long. A run that meets another turn is shared. Its
 * failure is not counted, but makes the next window four times as long, up to a minute or the
 * kind's timeout. The same holds if its worker falls silent instead of dying. After eight such
 * runs, each failure counts.
 *
 * A kind with one try has no second run to find the cause, so each of its runs is recorded.
 *
 * A message that this worker does not know costs no try. The worker first abstains from its kind
 * for a moment, so that a newer worker gets it. If it comes back, it waits for a growing pause.
 *
 * A front returns the messages of a dead client as if it had released them at once. So a worker
 * always releases with a delay, which the ring counts, and each other delivery is a lost lease.
 */

/* So long a message waits in a busy worker before it goes back. It is also the first window. */
#define COURSE_WAIT_NS STORE_SLOW_NS
/* Between the attempts of a call that has failed for a passing reason. */
#define COURSE_AGAIN_NS PETAL_MS(100)
#define COURSE_LEASE_MAX_NS PETAL_S(14 * 86400)

enum course_stage {
	COURSE_TAKEN,
	COURSE_READING_ID, /* an answer under its id shows that it has had its turn */
	COURSE_READING_CLAIM, /* a send must not vanish if its id was used for another method */
	COURSE_READING_TRIES, /* its record, after a redelivery */
	COURSE_BEHIND,        /* an earlier turn of its run is unfinished */
	COURSE_READY,
	COURSE_READING_JOURNAL, /* a page of its workflow */
	COURSE_ISOLATING, /* a suspect waits for the other turns of the process */
	COURSE_CONFIRMING, /* a worker that has slept through its lease must not record a run */
	COURSE_RECORDING,
	COURSE_STARTING, /* no other handler begins before this one */
	COURSE_RUNNING,
	COURSE_READING_REJECTION, /* an operator may have rejected its unknown method */
	COURSE_NOTING,            /* its record is stored before its release */
	COURSE_FINISHED,          /* its outputs are complete */
	COURSE_COMMITTING,
	COURSE_POSTPONED, /* the results of its only run wait for room */
	COURSE_GONE,
};

enum course_event {
	COURSE_ARRIVED,   /* value: whether it has an id */
	COURSE_ANSWERED,  /* value: the result of the stage's call */
	COURSE_UNBLOCKED, /* the turn before it has finished */
	COURSE_OPENED,    /* value: enum course_need */
	COURSE_ISOLATED,  /* the process has no other turn */
	COURSE_JOINED,    /* another turn begins beside this suspect */
	COURSE_BEGUN,
	COURSE_EXTENDED, /* value: the new timeout */
	COURSE_RETURNED, /* value: the handler's result */
	COURSE_SENT,
	COURSE_REFUSED, /* value: 0 to send its commit again, or the store's error */
	COURSE_COMMITTED, /* value: whether it is stored; otherwise its lease is lost */
	COURSE_TICK,
	COURSE_RECALLED, /* by no fault of the message; value: the pause */
	COURSE_CLOSED,   /* its handle */
	COURSE_REVOKED,  /* its lease */
};

/* The result of a record that was stored after a split, which may have ended the lease early. */
#define COURSE_AFTER_SPLIT 1

enum course_need {
	COURSE_NEEDS_HANDLER,
	COURSE_NEEDS_COMMIT,
	COURSE_NEEDS_REJECTION,
	COURSE_NEEDS_VERSION,
	COURSE_NEEDS_METHOD,
	COURSE_NEEDS_JOURNAL,
};

/* The driver obeys these in this order, and then starts the call that the new stage awaits. */
enum course_order {
	COURSE_RENEW = 1,
	COURSE_NOTE = 2,    /* store the record */
	COURSE_ABSTAIN = 4, /* take nothing of the kind for a moment */
	COURSE_RELEASE = 8, /* for @pause_ns */
	COURSE_FORFEIT =
		16, /* let the lease end, so that the ring counts it as lost */
	COURSE_SEAL = 32, /* complete the outputs, with @error */
};

/* The worker's situation at an event. */
struct course_scene {
	uint64_t now_ns;
	bool is_stopping;
	bool is_away; /* a handler keeps the thread, so no answer of the store is seen */
	bool is_awaited; /* a program still waits for the answer */
	bool is_crowded; /* the ring has no room for ids */
	bool is_behind;  /* an earlier turn of the run is unfinished */
	bool has_abstained; /* just now, and no other worker has wanted the message */
};

/* The values of the tally's @run. Release 0.4.0 stored any odd number for a recorded run. */
enum { COURSE_RUN_ENDED, COURSE_RUN_ALONE, COURSE_RUN_SHARED };

struct course {
	const struct petal_kind *kind;     /* with all defaults filled in */
	const struct petal_message *taken; /* for the ring's counts */
	enum course_stage stage;
	struct durable_tally tally;
	enum durable_wait reason;
	int error;             /* for the asker */
	uint64_t due_ns;       /* when the stage's time is over */
	uint64_t renew_ns;     /* when the lease is renewed */
	uint64_t confirmed_ns; /* the start of its last confirmation */
	uint64_t pause_ns; /* before the next try; a handler may choose it */
	int release;       /* the reason that the ring keeps */
	enum {
		COURSE_SEND,    /* nobody waits for an error */
		COURSE_CALL,    /* an actor does */
		COURSE_REQUEST, /* a program does */
	} role;
	bool is_repeat;   /* its id has had its turn, so it needs no handler */
	bool has_company; /* the suspect has waited in vain for the other turns */
	bool is_spent;    /* the only run that its kind allows has begun */
};

/** course_step() - apply an event, and return the bits of enum course_order */
unsigned course_step(struct course *course, enum course_event event,
		     int64_t value, const struct course_scene *scene);

/* When the next COURSE_TICK is needed. */
static inline uint64_t course_next_ns(const struct course *course)
{
	return course->due_ns < course->renew_ns ? course->due_ns
						 : course->renew_ns;
}

/* The ring's lease has a margin for each way through the network. */
static inline uint64_t course_lease_ns(const struct petal_kind *kind)
{
	uint64_t lease_ns = kind->lease_ns + 2 * STORE_MARGIN_NS;

	return lease_ns < COURSE_LEASE_MAX_NS ? lease_ns : COURSE_LEASE_MAX_NS;
}

/* The failed tries that count against the message. */
uint32_t course_count(const struct course *course);
/* For the handler: 1, plus the earlier tries that may have run. */
uint32_t course_try(const struct course *course);
/* Whether its next run is recorded before it begins. */
bool course_is_recorded(const struct course *course);
uint64_t course_window_ns(const struct course *course);
/* Whether the ring's lasting refusal of the results ends the message. If not, feed it. */
bool course_fails(const struct course *course, int err, bool is_awaited);

/* The store may accept the same call later. */
static inline bool is_passing(int err)
{
	return err == -EAGAIN || err == -ETIMEDOUT || err == -ENODATA ||
	       err == -ENOMEM || err == -ENOBUFS;
}

#endif
