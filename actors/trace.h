/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_TRACE_H
#define PETAL_ACTORS_TRACE_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: trace - distributed tracing: which message caused which others, and how long each message
 * took
 *
 *    first message        span 1 |--waits--|--handled--|
 *      caused by span 1     span 2         |--waits----|--handled--|
 *      caused by span 2       span 3               |--waits--|--handled--|
 *                                ^ sent_ns                   ^ begun_ns  ^ ended_ns
 *
 * A trace consists of a first message, and of all messages that follow from it. Each message of a
 * trace has a span, which is the time from its sending to the end of its handling. If an actor or a
 * worker sends messages while it handles a message of a trace, the new messages join the trace
 * automatically. For each message of a trace, the scheduler (actors/sched.h) or the worker
 * (actors/worker.h) calls the program's function say_span() with a struct petal_span.
 *
 * Always true: all messages of a trace have the same id. The parent of a message is the span of the
 * message or of the external request that caused it.
 *
 * The terms are those of OpenTelemetry. petal_trace_parse() reads the header traceparent of W3C
 * Trace Context, so a trace may begin in a web server. petal_trace_text() writes this header, for
 * requests to other systems.
 *
 * Threads: any thread may call these functions.
 */

/**
 * struct petal_trace - a message's place in its trace. In a ring, this struct lies before the bytes
 * of the message
 */
struct petal_trace {
	uint64_t id[2]; /* id of the trace; both 0: no trace */
	/* Id of the span of the message that caused this message; 0: none. */
	uint64_t parent;
	uint64_t span; /* id of this message's own span; not 0 */
	/* When the message was sent, in ns since 1970, by the sender's clock. */
	uint64_t sent_ns;
};

static_assert(sizeof(struct petal_trace) == 40, "layout");

/** struct petal_span - one try of a message: when the message was handled, and with which result */
struct petal_span {
	struct petal_trace trace;
	uint64_t begun_ns; /* in ns since 1970, like ended_ns */
	uint64_t ended_ns;
	int reason;        /* 0: the message is done; < 0: the error */
	uint32_t reserved; /* 0, so that the struct can be sent as a message */
};

/* "00-" 32 digits "-" 16 digits "-01", and a final 0. */
#define PETAL_TRACE_TEXT_BYTES 56u

/**
 * petal_trace_begin() - begin a trace, and make the trace of its first message
 * @seed: a number that is different for each trace, such as a random number, or a counter that
 *	began with a random number
 */
void petal_trace_begin(uint64_t seed, uint64_t now_ns,
		       struct petal_trace *ret_trace);

/**
 * petal_trace_follow() - make the trace of a message that another message has caused
 * @cause: the trace of the message that is the cause
 * @number: a number that is different for each message with the same cause
 *
 * When the caller sends a message again, it must use the same number again, so that the message
 * keeps its span.
 */
void petal_trace_follow(const struct petal_trace *cause, uint64_t number,
			uint64_t now_ns, struct petal_trace *ret_trace);

/**
 * petal_trace_parse() - read the trace of an external request, from W3C's header traceparent
 * @text: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
 * @ret_trace: the trace, which can be the @cause of petal_trace_follow(). Its fields sent_ns and
 *	parent are 0
 *
 * The call also reads later versions of the header, and ignores their additional fields. A trace
 * keeps no flags, so petal_trace_text() always writes version 00 and only the flag "sampled".
 *
 * Return: one of these:
 *
 *    0          the request has a trace
 *    1          the last digit of the text says that the request must not be traced
 *    -EINVAL    the text is invalid
 */
int petal_trace_parse(const char *text, struct petal_trace *ret_trace);

/**
 * petal_trace_text() - write the header traceparent, for a request to an external system
 * @ret_text: room for PETAL_TRACE_TEXT_BYTES
 */
void petal_trace_text(const struct petal_trace *trace, char *ret_text);

/**
 * petal_span_begin() - begin a span, before a message is handled
 * @trace: the trace of the message; copied
 */
void petal_span_begin(const struct petal_trace *trace, uint64_t now_ns,
		      struct petal_span *ret_span);

/**
 * petal_span_end() - end a span
 * @reason: 0: the message is done; < 0: the error
 */
void petal_span_end(struct petal_span *span, int reason, uint64_t now_ns);

/** petal_trace_is_on() - whether a message belongs to a trace */
static inline bool petal_trace_is_on(const struct petal_trace *trace)
{
	return (trace->id[0] | trace->id[1]) != 0;
}

/** petal_trace_now_ns() - the time of day in ns since 1970, for traces only */
uint64_t petal_trace_now_ns(void);

#ifdef __cplusplus
}
#endif

#endif
