/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Traces say which letter has caused which. A letter that belongs to a trace
 * ends with it. While a thread handles such a letter, it keeps a copy of the
 * trace. All letters that it sends get traces that follow from that copy. For
 * all other letters, the thread checks only one flag.
 *
 * A letter that is sent on may have no room for a trace that its sender has
 * begun meanwhile. Then it is copied into a longer one.
 *
 * Only a message with a trace pays for it: 40 bytes, and clock readings. So the
 * option trace_each chooses some requests at random.
 */
#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "actors/sched/private.h"
#include "shm/mix.h"

int sched_open_traces(struct petal_sched *sched)
{
	sched->outside.traces = sched->options.trace_each != 0;
	sched->trace_seed = sched->options.seed;
	/* getrandom(2) returns 8 bytes completely, or not at all. */
	if (sched->options.threads > 0 &&
	    getrandom(&sched->trace_seed, sizeof(sched->trace_seed), 0) < 0)
		return -errno;
	return 0;
}

static uint64_t time_of_day(const struct thread *t)
{
	return t->sched->options.threads == 0 ? t->sched->now_ns
					      : petal_trace_now_ns();
}

/* A letter from outside may begin a trace. */
static struct petal_trace draw(struct thread *t)
{
	uint64_t number = petal_mix(t->sched->trace_seed + t->traced++);
	struct petal_trace trace = { 0 };

	if (number % t->sched->options.trace_each == 0)
		petal_trace_begin(number, time_of_day(t), &trace);
	return trace;
}

/* The trace of the next letter, which may be none. */
static struct petal_trace next_trace(struct thread *t)
{
	const struct petal_sched *sched = t->sched;
	struct petal_trace trace = { 0 };
	uint64_t number;

	if (t == &sched->outside)
		return draw(t);
	if (!petal_trace_is_on(&t->cause))
		return trace;
	/*
	 * Another thread may handle the same message again, so all threads use
	 * different numbers.
	 */
	number = t->traced++ * sched->lines + (uint64_t)(t - sched->threads);
	petal_trace_follow(&t->cause, sched->trace_seed + number,
			   time_of_day(t), &trace);
	return trace;
}

/* The place of the trace, in a letter that has one. */
static uint8_t *trace_of(struct petal_letter *letter)
{
	return letter->bytes + letter->length - sizeof(struct petal_trace);
}

int sched_write_traced(struct thread *t, uint32_t type, const void *bytes,
		       uint32_t length, struct petal_letter **ret_letter)
{
	const struct petal_trace trace = next_trace(t);

	return petal_trace_is_on(&trace)
		       ? sched_write_with(t, &trace, type, bytes, length,
					  ret_letter)
		       : sched_write(t, type, bytes, length, ret_letter);
}

int sched_trace_letter(struct thread *t, struct petal_letter **letter)
{
	const struct petal_trace trace = next_trace(t);
	struct petal_letter *before = *letter;
	int err;

	if (before->flags & PETAL_LETTER_TRACED) {
		memcpy(trace_of(before), &trace, sizeof(trace));
		return 0;
	}
	if (!petal_trace_is_on(&trace))
		return 0;
	err = sched_write_with(t, &trace, before->type, before->bytes,
			       before->length, letter);
	if (err < 0)
		return err;
	(*letter)->from = before->from;
	(*letter)->deadline_ns = before->deadline_ns;
	(*letter)->request = before->request;
	(*letter)->flags |= before->flags;
	/* The new letter has taken over its loan. */
	drop_plain(t, before);
	return 0;
}

int sched_try_traced(struct thread *t, struct cell *cell,
		     const struct petal_mail *mail)
{
	const struct petal_sched_options *options = &t->sched->options;
	struct petal_mail message = *mail;
	struct petal_sched_span done = {
		.address = address_of(t->sched, cell),
		.type = mail->type,
	};
	int outcome;

	memcpy(&t->cause, trace_of(t->letter), sizeof(t->cause));
	message.length -= (uint32_t)sizeof(t->cause);
	petal_span_begin(&t->cause, time_of_day(t), &done.span);
	t->traces = true;
	outcome = petal_actor_try(&cell->actor, &message);
	/* Otherwise the messages of say_span() would be reported, too. */
	t->cause = (struct petal_trace){ 0 };
	if (options->say_span == NULL || outcome == PETAL_ACTOR_LATER ||
	    !petal_trace_is_on(&done.span.trace))
		return outcome;
	petal_span_end(&done.span,
		       outcome == PETAL_ACTOR_CRASHED ? cell->actor.crash.reason
						      : 0,
		       time_of_day(t));
	options->say_span(options->context, &done);
	return outcome;
}

bool sched_trace_is_sound(struct petal_letter *letter)
{
	struct petal_trace trace;

	if (!(letter->flags & PETAL_LETTER_TRACED))
		return true;
	memcpy(&trace, trace_of(letter), sizeof(trace));
	return trace.span != 0 || !petal_trace_is_on(&trace);
}

int petal_sched_trace(struct petal_sched *sched,
		      const struct petal_trace *cause)
{
	static const struct petal_trace none;
	struct thread *t = behaving(sched);

	if (t == NULL || (cause != NULL && cause->span == 0))
		return -EINVAL;
	t->cause = cause == NULL ? none : *cause;
	t->traces = true;
	return 0;
}

const struct petal_trace *petal_sched_cause(const struct petal_sched *sched)
{
	const struct thread *t = behaving(sched);

	return t != NULL && t->traces && petal_trace_is_on(&t->cause)
		       ? &t->cause
		       : NULL;
}
