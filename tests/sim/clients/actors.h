/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_SIM_CLIENTS_ACTORS_H
#define PETAL_TESTS_SIM_CLIENTS_ACTORS_H

#include "tests/sim/clients/private.h"

/**
 * DOC: actors - durable actors, and what the judge knows of them
 *
 * Each run of a handler has a number, which it writes into the state and into its answer. Its
 * parent is the run whose state it has got. An answer, a read, or a message that the run has sent
 * proves that it has taken effect, and so have its ancestors. These runs must form one chain for
 * each actor. A handler's state proves nothing, because several turns may share a commit.
 */

/* The first actors get all sorts of messages, and the last ones only those of the probe. */
#define ONCE_ACTORS 2u /* the first ones; their kind has one try */
#define LOADED_ACTORS 10u
#define ACTORS 14u
#define BUSY_ACTOR ONCE_ACTORS

#define POISON UINT_MAX

enum flaw { FLAW_TRANSIENT, FLAW_DEATH, FLAW_HANG, FLAWS };

/* A handle, or an actor. */
struct sender {
	uint32_t latest[ACTORS]; /* its highest message that has taken effect */
};

struct message {
	uint32_t number;
	unsigned actor;
	enum { SEND, ASK, LOOKUP, TIMER, REPLY } role;
	bool has_id;
	struct sender *sender;   /* NULL: it has no order */
	struct run *source;      /* that has sent it; NULL: a program */
	struct message *request; /* of a reply */
	uint64_t sent_ns, due_ns;
	uint64_t deadline_ns; /* of a program's first call */
	uint32_t repeated; /* the highest number of any message at its last call */

	/* Its handler's behaviour. */
	uint64_t work_ns;
	enum flaw flaw;
	unsigned failures; /* so many runs have that flaw; POISON: all */
	bool is_rejected;
	unsigned release; /* the first one of the workers that knows its method */

	/* Its fate. */
	unsigned calls; /* that were not refused */
	bool is_accepted, is_replaced;
	bool has_failed;       /* its asker was told so */
	uint64_t timed_out_ns; /* when its asker last gave up; or 0 */
	unsigned runs, failed_runs;
	struct run *last, *effect;
	uint64_t dead_ns; /* the time in its dead letter; 0: it has none */
};

/* One process that serves the actors. */
struct server {
	struct program *program;
	struct os_process *process;
	unsigned release;
	bool is_async; /* its slow turns do not keep the thread */
	bool is_stopping, is_closed;
	bool is_impatient; /* it closes its handle without waiting for the stop */
	bool has_slept;    /* so it may run a message whose lease it has lost */
	bool is_harmed;    /* by a handler that dies or hangs, or by a trial */
	SIM_LIST(struct run *) pending;
};

struct run {
	uint32_t number, depth;
	struct message *message;
	struct server *server;
	struct petal_turn *turn;
	struct run *parent, *child;
	struct message *timer; /* that it has set */
	uint64_t begun_ns, due_ns;
	uint64_t retry_ns; /* the earliest time for the next try */
	uint64_t known_ns; /* since when it is known to have taken effect; 0: it is not */
	bool has_flaw;
	bool is_void; /* it must have no effect */
};

/* The history sets these fields. */
struct plan {
	uint64_t lease_ns, timeout_ns; /* as in struct petal_kind */
	uint32_t tries, in_flight;
	enum petal_retry retry;
	uint32_t dead_letters; /* the number of that queue */
	unsigned release;      /* of the workers that start */
	bool has_versions; /* each release has its own version of the states */
	/* One in so many messages has this property; 0: none. */
	unsigned slow, flaky, harmful, rejected, unknown;
	unsigned poisons; /* that are yet to be sent */
	uint64_t calm_ns; /* since when the cluster has had no fault; 0: it has some */
	uint64_t harm_ns, blackout_ns; /* the last ones */
};

extern struct plan plan;

static inline void server_harm(struct server *server)
{
	server->is_harmed = true;
	plan.harm_ns = os_now_ns();
}

static inline uint64_t plan_lease_ns(void)
{
	return plan.lease_ns != 0 ? plan.lease_ns : PETAL_S(2);
}

static inline uint64_t plan_limit_ns(void)
{
	return plan.timeout_ns != 0 ? plan.timeout_ns : plan.lease_ns;
}

/* actors.c. These programs use ring 0. */
void actors_serve(struct program *p);
void actors_call(struct program *p);
/* Keeps the busy actor's mailbox full. */
void actors_flood(struct program *p);
/* Asks the last actors, each of which must answer within timeout_ns. */
void actors_probe(struct program *p);
/* Asks each actor once, and then reads it. */
void actors_audit(struct program *p);
void actors_take_dead_letters(struct program *p);
/* Lets a program send this message, and no other. */
void actors_send(struct program *p, struct message *message);
/* As SIGTERM. */
void actors_stop(struct server *server);

/* workflows.c */
void workflows_serve(struct program *p);
void workflows_call(struct program *p);
/* Before each history. */
void workflows_forget(void);

/* actors_process.c */
void actors_own_statics(struct os_process *process);
/* Workers report each dead letter on stderr. Only a story shows these lines. */
void actors_mute_log(void);

/* actors_judge.c */
struct message *ledger_add(unsigned actor, struct run *source);
struct message *ledger_message(const void *bytes, size_t length);
struct sender *ledger_sender(unsigned actor);
uint32_t ledger_count(void);
struct run *judge_run(struct server *server, struct petal_turn *turn,
		      struct message *message);
/* The turn has exceeded its timeout, or lost its lease. */
void judge_cancel(struct run *run);
/* @error: 0, and @bytes is the answer; or an error of a call or of a reply. */
void judge_outcome(struct message *message, int error, const void *bytes,
		   size_t length);
/* @length: 0 if the actor has no state. */
void judge_read(unsigned actor, const void *bytes, size_t length,
		uint64_t begun_ns);
void judge_dead_letter(struct message *message, uint64_t time_ns,
		       const char *reason);
/* The first message that has to end, and is not known to have ended; or NULL. */
const struct message *judge_open_message(void);

#endif
