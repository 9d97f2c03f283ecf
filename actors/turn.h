/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_TURN_H
#define PETAL_ACTORS_TURN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "actors/trace.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: turn - the handler of a durable actor, and what it can do with one message
 *
 * A durable actor is a name, KIND/NAME, with a state in a replicated ring. It exists from its first
 * message, and any worker on any host may run its next turn (actors/durable.h).
 *
 *    state, message ---> handle(turn) ---> new state, answer, messages, timers
 *
 * Always true: the end of the message and all its results are one replicated record, so they take
 * effect once or not at all. The handler itself may run again after a failure, so its effects
 * outside the turn must be idempotent. An actor has one turn at a time, and gets the messages of
 * each sender in order.
 *
 * A turn that only answers stores no new actor. A new actor is stored if its turn changes the
 * initial zeros, calls petal_turn_save(), sets a timer, or sends a message.
 *
 * The functions below only collect the results. If one of them fails, the whole turn fails with its
 * sentence, so a handler need not check them.
 *
 * Threads: one thread at a time may use a turn. Only the thread that uses the turn's handle may
 * call petal_turn_extend() and petal_turn_finish(). Since 0.4.0.
 */

/* The longest texts, without their final 0. None may contain control characters. */
#define PETAL_KIND_NAME_MAX \
	31u /* a kind up to its first dot, which is the name of its queue */
#define PETAL_TURN_NAME_MAX 255u /* KIND/NAME, a method, or a timer */

/* The most messages that one turn sends, asks and puts. */
#define PETAL_TURN_OUTPUTS_MAX 250u

enum petal_cause {
	PETAL_CAUSE_REJECTED, /* on purpose, by petal_turn_fail() */
	PETAL_CAUSE_FAILED,   /* any other error of the handler or the ring */
	PETAL_CAUSE_UNKNOWN, /* no worker knows the method, or accepts its arguments */
};

/* The error of a turn, as its asker gets it in any language. No text is NULL. Since 0.6.0. */
struct petal_failure {
	enum petal_cause cause;
	const char *text;
	const char *type; /* its class, such as "errors.OutOfStock"; "": none */
	const char *fields; /* a JSON object; "": none */
};

/* The library owns this struct. It is valid until the turn is finished. */
struct petal_turn {
	size_t size;
	void *context;     /* of the kind */
	const char *actor; /* KIND/NAME */
	const char *name;  /* NAME */

	/* A copy of the state, aligned for any type. The handler may change it in place. */
	void *state;
	uint32_t state_length;
	uint32_t version; /* of the state */
	bool is_new;      /* the actor has had no state */

	const char *method;
	/* The message, aligned for any type, and followed by a 0 that @length does not count. */
	const void *bytes;
	uint32_t length;
	/* The method as a decimal number, which is how a scheduler's actor sends its type; or 0. */
	uint32_t type;
	const char *from; /* the sending actor; "": a program or a timer */
	uint32_t tries;   /* 1, plus the earlier tries that have failed */
	bool is_ask;      /* the sender waits for an answer */
	bool has_id; /* the answer is kept for an ask that repeats the message, also after a send */

	/* For an answer to petal_turn_ask(). After an error, @bytes is its text. */
	int error; /* 0, or as for petal_durable_ask() */
	uint64_t tag;

	/* Since 0.5.0. */
	const char *timer; /* the name of the timer that has fired; NULL: none */
	/* The turn's span, whose trace its sends, requests and puts join; NULL: none. */
	const struct petal_trace *trace;

	/* Since 0.6.0. */
	const struct petal_failure *failure; /* all of @error; NULL: none */
	uint64_t workflow; /* its id, once the handler has taken a step (step.h); 0: none */
};

/* A handler's result: the turn goes on until petal_turn_finish(). */
#define PETAL_TURN_LATER 1

/**
 * handler: handle one message.
 *
 * Return: one of these:
 *
 *    0                   store the results. An asker without an answer gets an empty one
 *    PETAL_TURN_LATER    petal_turn_finish() will give the result. Other actors go on meanwhile
 *    PETAL_TURN_WAITS    as 0, and the handler goes on when its step has a result: see step.h
 *    -EAGAIN             a transient error: drop the results, and try again after a pause. The text
 *                        of an earlier petal_turn_fail() is the reason that operators see
 *    -ENOSYS             this code does not know the message, so it waits for a worker that does.
 *                        This is no try. Only a program that asks gets an error instead, after
 *                        3 s or more, with the text of petal_turn_fail() if any
 *    -EREMOTEIO          reject the message, as petal_turn_fail() does, and drop the results. A
 *                        caller that still waits gets the error. Otherwise the message becomes a
 *                        dead letter, or goes to another worker if this one is stopping
 *    -EBADMSG            the same, for bytes that no code could accept
 *    another error       as -EAGAIN. But a program that waits for the answer gets the error, as
 *                        after -EREMOTEIO, unless the kind has PETAL_RETRY_ERRORS
 */
typedef int petal_turn_handler(struct petal_turn *turn);

/* Which errors of a handler lead to another try even if a program waits. Since 0.5.0. */
enum petal_retry {
	PETAL_RETRY_TRANSIENT, /* only -EAGAIN */
	PETAL_RETRY_ERRORS,    /* all but -EREMOTEIO */
};

/* The defaults of a kind. A message has no last try. */
#define PETAL_KIND_TIMEOUT_NS UINT64_C(60000000000)
#define PETAL_KIND_TRIES UINT32_MAX

/* A kind of actors. In each field but the first three, 0 means the default. */
struct petal_kind {
	size_t size; /* sizeof(struct petal_kind) */
	/*
	 * The kinds "billing.invoice" and "billing.refund" are a group. They share the queue
	 * "billing", with its workers, lease, in_flight and rights.
	 */
	const char *name;
	petal_turn_handler *handle;
	void *context;
	/* A shorter state is filled up with zeros, so a new actor begins with zeros. */
	uint32_t state_bytes;
	/* A worker never touches a state of a higher version, and leaves its messages to others. */
	uint32_t version;
	/*
	 * Called before handle() for a state of a lower version, which it replaces by
	 * petal_turn_save(). It returns 0 or an error. NULL: handle() gets the old state and
	 * version. The stored state always has the kind's version.
	 */
	petal_turn_handler *convert;
	/*
	 * How long a worker may be silent before others get its messages; default 2 s. The library
	 * renews the lease, also while a handler keeps the thread.
	 */
	uint64_t lease_ns;
	/*
	 * The deaths, timeouts and errors after which a message fails for good. After
	 * a stop, -EAGAIN and -EINTR leave the message to another worker, and do not count.
	 * 1 means at most once: only -ENOSYS allows another run, also after a stop. Each run is
	 * recorded first, which costs two round trips. If its result is lost, it is a dead letter.
	 */
	uint32_t tries;
	uint32_t in_flight; /* the most turns that this worker has at once; default 128 */
	/*
	 * Sees each message, without the state, before its run is recorded. It returns 0, or
	 * -ENOSYS in place of handle(). With one try, a worker that dies while it only looks at an
	 * unknown message then makes no dead letter of it.
	 */
	petal_turn_handler *check;

	/* The rest is there since 0.5.0. */

	/*
	 * The time for a turn, which petal_turn_extend() changes. A turn that exceeds it has no
	 * effect, and costs a try. Default: @lease_ns if that is set, or PETAL_KIND_TIMEOUT_NS.
	 */
	uint64_t timeout_ns;
	enum petal_retry retry;
	/*
	 * Called once, inside a step, for an unfinished turn that has exceeded its timeout or lost
	 * its lease. The program should end that work, and still has to call petal_turn_finish(),
	 * whose result is ignored. A second after the timeout, the worker otherwise counts as hung.
	 */
	void (*cancel)(struct petal_turn *turn);
};

/**
 * petal_turn_save() - replace the state by a copy of @bytes, of any length
 *
 * Return: 0, -EMSGSIZE or -ENOMEM.
 */
int petal_turn_save(struct petal_turn *turn, const void *bytes, size_t length);

/**
 * petal_turn_answer() - set the answer, which is dropped if nobody has asked
 *
 * Return: 0, -EMSGSIZE or -ENOMEM.
 */
int petal_turn_answer(struct petal_turn *turn, const void *bytes,
		      size_t length);

/** petal_turn_answerf() - petal_turn_answer() with a text, formatted as by printf(3) */
int petal_turn_answerf(struct petal_turn *turn, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/**
 * petal_turn_fail() - fail the turn, with a text of up to 1,023 bytes for the asker
 *
 * Return: -EREMOTEIO, which the handler can return.
 */
int petal_turn_fail(struct petal_turn *turn, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/**
 * petal_turn_describe() - add a class and fields to the text of petal_turn_fail()
 * @type, @fields: as in struct petal_failure. Texts beyond 255 and 16,384 bytes are left out
 *
 * Since 0.6.0.
 */
void petal_turn_describe(struct petal_turn *turn, const char *type,
			 const char *fields);

/**
 * petal_turn_send() - send a message to an actor of the same ring
 * @to: KIND/NAME
 *
 * Return: 0, -EINVAL, -EMSGSIZE or -ENOMEM.
 */
int petal_turn_send(struct petal_turn *turn, const char *to, const char *method,
		    const void *bytes, size_t length);

/**
 * petal_turn_ask() - as petal_turn_send(), and get the answer or the error in a later turn
 * @then: the method of that turn
 * @tag: any number, which that turn gets, too
 */
int petal_turn_ask(struct petal_turn *turn, const char *to, const char *method,
		   const void *bytes, size_t length, const char *then,
		   uint64_t tag);

/**
 * petal_turn_put() - put a message into a plain queue of the ring, which is created if necessary
 *
 * The message has the actor's key, so the messages of one actor stay in order.
 *
 * Return: as petal_turn_send().
 */
int petal_turn_put(struct petal_turn *turn, const char *queue,
		   const void *bytes, size_t length);

/**
 * petal_turn_timer() - send this actor a message after a delay
 * @name: the method of the message. The call replaces a timer with the same name
 * @after_ns: PETAL_CLOCK_NEVER cancels the timer
 *
 * Return: as petal_turn_send().
 */
int petal_turn_timer(struct petal_turn *turn, const char *name,
		     uint64_t after_ns, const void *bytes, size_t length);

/**
 * petal_turn_schedule() - set a timer that has a name of its own, or is periodic
 * @name: any text; NULL: @method. The call replaces a timer with the same name
 * @after_ns: the delay until it first fires; PETAL_CLOCK_NEVER cancels the timer
 * @every_ns: the period, at least 1 ms; 0: the timer fires once
 *
 * A series goes on after a failed turn, until it is cancelled or replaced, or the actor is deleted.
 * It keeps its rhythm, and skips the times that it has missed. Since 0.5.0.
 *
 * Return: as petal_turn_send().
 */
int petal_turn_schedule(struct petal_turn *turn, const char *name,
			const char *method, uint64_t after_ns,
			uint64_t every_ns, const void *bytes, size_t length);

/**
 * petal_turn_has_effects() - whether the turn has sent, asked or put a message, or set a timer
 *
 * Such a turn stores its actor. A handler whose new actors are not zeros has to save the state
 * then, and otherwise only if it has changed. Since 0.5.0.
 */
bool petal_turn_has_effects(struct petal_turn *turn);

/**
 * petal_turn_delete() - delete the actor's state and timers at the end of the turn
 *
 * The answer and the messages of the turn still go out. A later message finds a new actor.
 */
void petal_turn_delete(struct petal_turn *turn);

/**
 * petal_turn_retry() - choose the pause before the message's next try
 * @after_ns: the pause; a longer one than 14 days is cut to that
 *
 * Without this call, -EAGAIN pauses for 50 ms, and then four times as long after each try, up to
 * 30 s. Either way the run counts as a try, and the actor's later messages wait. If
 * petal_turn_is_spared(), the run does not count, and only a chosen pause is certain.
 *
 * Return: -EAGAIN, which the handler returns.
 */
int petal_turn_retry(struct petal_turn *turn, uint64_t after_ns);

/**
 * petal_turn_is_spared() - whether a stop would excuse a failure of the turn
 *
 * That is so after petal_durable_stop(), and while petal run prepares the end of the process.
 * -EAGAIN then costs no try, and a sent message whose turn fails runs again later. It is never so
 * for a kind with one try.
 */
bool petal_turn_is_spared(struct petal_turn *turn);

/**
 * petal_turn_extend() - let the turn's timeout end @for_ns from now on
 *
 * The call does not wait for the ring.
 *
 * Return: 0; or -ESTALE if the turn has exceeded its timeout or lost its lease, and has no effect.
 */
int petal_turn_extend(struct petal_turn *turn, uint64_t for_ns);

/**
 * petal_turn_finish() - end a turn whose handler has returned PETAL_TURN_LATER
 * @result: 0 or an error, as for a handler
 *
 * The next petal_durable_step() stores the results. petal_durable_close() frees unfinished turns.
 */
void petal_turn_finish(struct petal_turn *turn, int result);

#ifdef __cplusplus
}
#endif

#endif
