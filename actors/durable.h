/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_H
#define PETAL_ACTORS_DURABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "actors/step.h"
#include "actors/turn.h"
#include "shm/clock.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: durable - serve durable actors, send to them, and ask them
 *
 * One handle reaches all actors of a ring. petal_durable_open() in fabric/actors.h opens it, and
 * docs/guides/durable-actors.md is the guide. A handle with a kind (petal_durable_add()) is also a
 * worker: it runs turns (actors/turn.h) during each of its steps and waiting calls.
 *
 *    send, ask ---> queue KIND ---> any worker ---> one record: state, answer, messages
 *
 * Always true: each send and each ask takes effect once, through any failover. The messages of one
 * handle to one actor arrive in the order of their calls.
 *
 * Retries: a message with an unknown method is offered again after an eighth of the time that it
 * has waited, and at least every 30 s. A worker that starts tries waiting messages at once, except
 * after a timeout, a death, a chosen pause, or the error of a kind with a limit on tries. After two
 * deaths, a message runs alone in its process, or else gets up to eight more runs. That holds up
 * the process for half a second, and at most two minutes or two of its timeouts.
 *
 * Batches: a busy actor stores up to 64 waiting turns as one record. An ask to an idle ring runs as
 * soon as two nodes have it in memory, and reaches the disks with its turn. Kinds with one try do
 * neither.
 *
 * Each operation has two forms, as in fabric/client.h. petal_durable_ask() waits for its result,
 * and petal_durable_start() returns at once. Deadlines are monotonic times, or PETAL_CLOCK_NEVER.
 *
 * Threads: one thread at a time may use a handle. A handler or a done() may start and cancel calls
 * and finish turns, but must not step, wait or close. A handle that serves has two background
 * threads, which renew its leases and complete its calls while a handler computes. They block all
 * signals, and run none of the program's code. A worker prints a line on stderr for each dead
 * letter. Since 0.4.0.
 */

struct petal_durable;
struct petal_sched;

/**
 * petal_durable_close() - end all calls with -ECANCELED, and free the handle; it may be NULL
 *
 * A worker first stores its finished turns, and gives its other messages back, for a second at
 * most. That uses up no try, even for a turn that has begun. But if its kind has one try, such a
 * turn becomes a dead letter.
 */
void petal_durable_close(struct petal_durable *durable);

/** petal_durable_why() - explain the last error or the present wait, in one sentence */
const char *petal_durable_why(const struct petal_durable *durable);

/**
 * petal_durable_add() - become a worker for a kind of actors
 * @kind: copied
 *
 * If the ring has no place for one of the kinds, a step gives -ENOSPC before any of them is served.
 *
 * Return: 0, -EINVAL, -EEXIST, -ENOMEM, or -ENOSPC for more kinds than a ring can hold.
 */
int petal_durable_add(struct petal_durable *durable,
		      const struct petal_kind *kind);

/**
 * petal_durable_serve() - run turns until petal_durable_stop(), SIGTERM or SIGINT
 *
 * During the call, the library handles those of the two signals that have their default action. A
 * second SIGINT ends the process, and a second SIGTERM changes nothing.
 *
 * Return: 0 when all begun turns are stored; or an error of petal_durable_step().
 */
int petal_durable_serve(struct petal_durable *durable);

/**
 * petal_durable_stop() - begin no more turns, and give waiting messages back to other workers
 *
 * Turns that have begun get their timeouts. If they are not stored 10 s later, the steps give
 * -ETIMEDOUT. Any thread and any signal handler may make this call.
 */
void petal_durable_stop(struct petal_durable *durable);

/**
 * petal_durable_set_hung() - report a hang that the library cannot see
 *
 * A worker counts as hung by itself when a turn is not finished soon after its timeout. This call
 * is for work that has outlived its turn, and may hold a thread or a lock that later turns need.
 * The handle begins no turn until the report is withdrawn, and petal run replaces the process when
 * the running turns have ended. Step after each call.
 */
void petal_durable_set_hung(struct petal_durable *durable, bool is_hung);

/**
 * petal_durable_send() - send a message, and wait until the ring has it
 * @to: KIND/NAME
 *
 * Return: 0, or one of these:
 *
 *    -EINVAL       a name is wrong
 *    -EAGAIN       until the deadline, the ring was full or away, or no worker had created the
 *                  kind. Nothing was sent
 *    -ETIMEDOUT    the outcome was unknown at the deadline
 *    -EDQUOT       the ring's budget has no room for a new actor, or for the call's id
 *    -EEXIST       the call's id was used for another method or message of the actor
 *    -EINTR        a signal handler has ended the wait, and the outcome is unknown
 *    another       an error of petal_client_forward()
 */
int petal_durable_send(struct petal_durable *durable, const char *to,
		       const char *method, const void *bytes, size_t length,
		       uint64_t deadline_ns);

/**
 * petal_durable_ask() - send a message, and wait for the actor's answer
 * @ret_answer: aligned for any type, followed by a 0, and valid until the next waiting call
 *
 * Return: the length of the answer; an error of petal_durable_send(); or one of these:
 *
 *    -EREMOTEIO     the handler has failed, and petal_durable_why() is its text
 *    -EOWNERDEAD    the message has used up its tries, or an operator has dropped it
 *    -EDQUOT        the ring's budget for states has no room for the actor, or for its answer
 *    -ENODATA       the answer has expired, or the message was deleted with its kind
 *    -ETIMEDOUT     no answer came before the deadline. The message may still take effect
 */
int petal_durable_ask(struct petal_durable *durable, const char *to,
		      const char *method, const void *bytes, size_t length,
		      uint64_t deadline_ns, const void **ret_answer);

enum petal_durable_verb {
	PETAL_DURABLE_SEND = 1,
	PETAL_DURABLE_ASK,
	/* Call each() for the actor "to", without a turn, or give -ENOENT. */
	PETAL_DURABLE_READ,
	/* Call each() for all actors of the kind or group "to", in any order. "": of all kinds. */
	PETAL_DURABLE_LIST,
	/*
	 * Give -ESRCH, and name the other kinds, if no worker has ever served the kind "to". With
	 * KIND/NAME, also give -ENOSYS if no worker knows that actor's next message or version.
	 */
	PETAL_DURABLE_CHECK_KIND,
	/*
	 * Delete the kind "to", so that another kind can have its place. A kind that has actors,
	 * messages or timers gives -ENOTEMPTY. A worker adds it again. In a ring with
	 * shards, the empty kind keeps its place.
	 */
	PETAL_DURABLE_DELETE_KIND,
	/*
	 * Let each message with "method" fail for which a handler of the kind "to" returns -ENOSYS,
	 * so that its actor goes on. Without an asker, it becomes a dead letter. A message that
	 * waits already fails at its next delivery, within 30 s.
	 */
	PETAL_DURABLE_REJECT,
	/* Withdraw such a rejection, which lasts until then. Since 0.5.0. */
	PETAL_DURABLE_UNREJECT,
	/*
	 * As PETAL_DURABLE_DELETE_KIND, but with the kind's messages and timers. Their askers get
	 * -ENODATA. Since 0.6.0.
	 */
	PETAL_DURABLE_DISCARD_KIND,
	/*
	 * A send that cancels the workflows of the actor "to", or only those of "method" unless
	 * that is NULL: the step that each one awaits fails with -ECANCELED. Since 0.6.0.
	 */
	PETAL_DURABLE_CANCEL,
};

/* A stored actor. The library owns this struct. */
struct petal_durable_actor {
	size_t size;
	const char *name; /* KIND/NAME */
	const void *state;
	uint32_t state_length;
	uint32_t version;
	uint32_t timers; /* how many are set */
};

/*
 * A call in flight. The caller owns the struct, and sets unused fields to zero. The struct must
 * stay valid until done() is called. The texts and bytes are copied at the start.
 */
struct petal_durable_call {
	size_t size; /* sizeof(struct petal_durable_call) */
	enum petal_durable_verb verb;
	const char *to, *method;
	const void *bytes;
	size_t length;
	/*
	 * An idempotency id, or NULL. If the actor has had a message with this id within a day, it
	 * does not get this one. An ask gives the first answer for five minutes, and then -ENODATA.
	 * A full ring forgets its oldest ids, and long answers, earlier. If that message had
	 * another method or other bytes, the call gives -EEXIST; a send that the ring had accepted
	 * before that turn becomes a dead letter.
	 */
	const char *id;
	uint64_t deadline_ns;
	/* Called once, inside a later step or waiting call. */
	void (*done)(struct petal_durable_call *call);
	void (*each)(struct petal_durable_call *call,
		     const struct petal_durable_actor *actor);
	void *context; /* for the caller */

	int result; /* 0 or a negative error, as for the functions above */
	/* These three are valid only inside done(). */
	uint32_t answer_length;
	const void *answer;
	const char *why;

	void *private_word; /* for the library */

	/*
	 * The place of a send or an ask in a trace, from petal_trace_begin() or
	 * petal_trace_follow(); NULL: none. A worker appends the span of each such turn to the file
	 * $PETAL_SPANS, if that is set, as petal run --spans does. Since 0.5.0.
	 */
	const struct petal_trace *trace;

	/* The error of an ask's turn, valid as @why is; NULL: another result. Since 0.6.0. */
	const struct petal_failure *failure;
};

/**
 * petal_durable_start() - begin a call, which the next step sends
 *
 * A handler's send or ask through any handle is outside its turn's record, so another try repeats
 * it. A process reports the first such call without an id on stderr.
 *
 * Return: 0, and done() will be called; or -EINVAL, -EMSGSIZE or -ENOMEM, and it will not.
 */
int petal_durable_start(struct petal_durable *durable,
			struct petal_durable_call *call);

/** petal_durable_cancel() - move the deadline of a call to now; done() is still called */
void petal_durable_cancel(struct petal_durable *durable,
			  struct petal_durable_call *call);

/**
 * petal_durable_run() - begin any call, and wait for its end
 *
 * The call's done() may be NULL. Its answer stays valid until the next waiting call.
 *
 * Return: call->result.
 */
int petal_durable_run(struct petal_durable *durable,
		      struct petal_durable_call *call);

/* A result of petal_durable_step(): after petal_durable_stop(), all begun turns are stored. */
#define PETAL_DURABLE_STOPPED 1

/**
 * petal_durable_step() - run handlers, store finished turns, send calls, and call done()
 * @deadline_ns: until when to wait if there is nothing to do; 0: do not wait
 *
 * Return: 0; PETAL_DURABLE_STOPPED; -EINTR after a signal; or an error that keeps the handle from
 * serving its kinds, such as -EACCES or -EIDRM. Failovers and outages are no errors.
 */
int petal_durable_step(struct petal_durable *durable, uint64_t deadline_ns);

/**
 * petal_durable_fd() - get a descriptor for epoll, which is readable when a step has work
 *
 * After you have added a kind, started or cancelled a call, or finished a turn outside of a step,
 * step before you sleep.
 */
int petal_durable_fd(const struct petal_durable *durable);

/**
 * petal_durable_polls() - whether an event loop should poll the descriptor instead of sleeping
 *
 * As petal_client_polls(). A step that waits polls by itself. Since 0.5.0.
 */
bool petal_durable_polls(struct petal_durable *durable);

/**
 * petal_durable_advance() - let the virtual time of the address "memory:" pass
 *
 * Timers fire and retries run at their times. Since 0.6.0.
 *
 * Return: 0; PETAL_TURN_LATER if the time has stopped for an unfinished turn, and goes on at a call
 * with @for_ns 0; -EOPNOTSUPP for another address; or an error of petal_durable_step().
 */
int petal_durable_advance(struct petal_durable *durable, uint64_t for_ns);

/**
 * petal_durable_take() - remove the first message of a plain queue of the address "memory:"
 * @queue: one that petal_turn_put() has named, or "dead" (actors/deadletter.h)
 * @ret_bytes: valid until the next such call
 *
 * Since 0.6.0.
 *
 * Return: its length, -ENOENT if there is none, or -EOPNOTSUPP.
 */
int petal_durable_take(struct petal_durable *durable, const char *queue,
		       const void **ret_bytes);

/* The type that reports an error to a scheduler's actor: the highest one that is not reserved. */
#define PETAL_DURABLE_FAILED UINT32_C(0xfffeffff)

/**
 * petal_durable_attach() - let the actors of a scheduler reach durable actors
 *
 * petal_sched_find() then accepts KIND/NAME, and gives an address for petal_sched_send(),
 * petal_sched_ask() and petal_sched_call(). The scheduler steps the handle, and the caller may only
 * close it, after petal_sched_close(). An answer has the type of its request. An error has the type
 * PETAL_DURABLE_FAILED, and its text as bytes. A proxy refuses that type: an ask gets an error, and
 * a send makes the close report -EINVAL.
 *
 * Each name that was found has a proxy, which is an actor of the scheduler. It is freed after its
 * waiting messages, when petal_sched_end() has been called once for each find of the name. The
 * durable actor stays.
 *
 * petal_sched_close() waits until the ring has the sends that the proxies have accepted, and gives
 * up after 10 s without progress. It reports on stderr a wait of 2 s, a loss, and a failed send,
 * unless its sender is an actor that has read the error. petal_sched_close_within() has its own
 * timeout, and returns an error instead. An answer shows that the earlier messages for that actor
 * have arrived, unless they have failed.
 *
 * A proxy serves only its own process: each process attaches its own handle, and finds the name.
 * Another process gets -EXDEV if it searches for a proxy. Its messages to a proxy's address have no
 * effect: its actors get PETAL_DURABLE_FAILED for a send or an ask, petal_sched_call() returns
 * -ESRCH, and a monitor fires at once. A local actor may forward such messages to a proxy.
 *
 * Return: 0, -EEXIST if the scheduler has a handle already, or an error of petal_sched_spawn().
 */
int petal_durable_attach(struct petal_durable *durable,
			 struct petal_sched *sched);

#ifdef __cplusplus
}
#endif

#endif
