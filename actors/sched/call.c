/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An ordinary thread asks an actor. For that, it makes another actor, the
 * hearer. The hearer gets the answer, copies it for the thread, and wakes the
 * thread. It also monitors the actor that was asked.
 *
 * The thread's time may be over first. The reply and the struct call belong to
 * the thread, and are gone when it returns. So both sides check under a lock
 * whether the other one is still there: is_over, and the pointer to the call.
 *
 * An ordinary thread gets its answer through a temporary actor, which costs
 * little beside the thread's wake-up.
 *
 * A request's deadline also applies to the requests that follow from it, so no
 * actor works for a client that has stopped waiting. Rejected: a deadline in
 * each call, which programmers would forget. Price: an actor with several open
 * requests must call petal_sched_until().
 */
#include <errno.h>
#include <string.h>

#include "actors/sched/buffer.h"

#define NAP_NS PETAL_US(100) /* until the next try, if there was no room */

struct call {
	struct petal_sched_reply *reply;
	struct petal_loan **loan; /* gets the answer; NULL: the reply does */
	struct petal_doorbell bell;
	int outcome;
	bool is_over;
};

/* State of the actor that hears the answer. */
struct hearer {
	struct petal_sched *sched;
	/* NULL: the thread does not wait any more */
	struct call *call;
	/* ends this actor if the thread gives up */
	struct petal_letter *farewell;
};

static int take_answer(const struct call *call, const struct petal_mail *mail)
{
	struct petal_sched_reply *reply = call->reply;

	if (call->loan != NULL) {
		reply->type = mail->type;
		return sched_keep_answer(sched_thread, mail, call->loan);
	}
	if (mail->length > reply->length_max)
		return -EMSGSIZE;
	if (mail->length > 0)
		memcpy(reply->bytes, mail->bytes, mail->length);
	reply->length = mail->length;
	reply->type = mail->type;
	return 0;
}

/* An actor of a host that cannot be reached may still live. */
static int take_end(const struct petal_mail *mail)
{
	const struct petal_sched_report *report = mail->bytes;

	return is_outside(mail->from) && report->reason == -EHOSTUNREACH &&
			       report->crash.reason != -EHOSTUNREACH
		       ? -EHOSTUNREACH
		       : -ESRCH;
}

static int hear(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	struct hearer *hearer = state;
	pthread_mutex_t *lock = &hearer->sched->calls_lock;
	int outcome = PETAL_ACTOR_STOP;
	struct call *call;

	(void)actor;
	/* Ignore all other messages that an actor may send here. */
	if (!mail->is_answer && mail->type != PETAL_SCHED_STOPPED)
		return 0;
	pthread_mutex_lock(lock);
	call = hearer->call;
	if (call != NULL)
		call->outcome = mail->is_answer ? take_answer(call, mail)
						: take_end(mail);
	if (call != NULL && call->outcome == -EAGAIN) {
		outcome = PETAL_ACTOR_LATER;
	} else if (call != NULL) {
		call->is_over = true;
		petal_doorbell_ring(&call->bell, PETAL_DOORBELL_ALL);
		drop_letter(sched_thread, hearer->farewell);
	}
	pthread_mutex_unlock(lock);
	return outcome;
}

/*
 * The arguments of petal_sched_ask(), but the thread itself watches the
 * deadline.
 */
struct request {
	struct petal_address to;
	uint32_t type;
	uint32_t length;
	const void *bytes;
	uint64_t deadline_ns;
	bool is_loan;
};

/* Letters for the hearer, and for the actor that is asked. */
enum { ASKED, REQUEST, MONITOR, FAREWELL, LETTERS };

static int write_letters(struct thread *t, const struct request *request,
			 struct petal_letter *letters[LETTERS])
{
	const struct petal_address nobody = { 0 };
	int err = sched_write(t, PETAL_SCHED_TIMEOUT, NULL, 0, &letters[ASKED]);

	if (err == 0)
		err = write_content(t, request->type, request->bytes,
				    request->length, request->is_loan,
				    &letters[REQUEST]);
	if (err == 0)
		err = sched_write_watcher(t, nobody, TYPE_MONITOR,
					  &letters[MONITOR]);
	if (err == 0)
		err = sched_write(t, TYPE_KILL, NULL, 0, &letters[FAREWELL]);
	return err;
}

/*
 * Puts monitor and request together. Otherwise the actor could end in between,
 * and its successor would get the request.
 */
static void put_request(struct thread *t, struct cell *cell,
			struct petal_address to, struct petal_letter *monitor,
			struct petal_letter *request)
{
	monitor->flags = request->flags & PETAL_LETTER_THREAD;
	monitor->generation = petal_address_generation(to);
	request->generation = monitor->generation;
	if (petal_inbox_put_two(&cell->inbox, monitor, request))
		ready(t, cell);
}

/*
 * Sends the letters. Until the monitor is sent, nobody knows the hearer, so
 * this thread may change it. If the gate refuses the monitor, no answer can
 * come, and the hearer ends.
 */
static int hand_out(struct thread *t, const struct request *request,
		    struct cell *cell, struct petal_address hearer,
		    struct petal_letter *letters[LETTERS])
{
	struct cell *own = cell_of(t->sched, hearer);
	int err;

	own->requests = 1;
	letters[ASKED]->request = 1;
	petal_letter_chain(&own->asked, letters[ASKED]);
	letters[REQUEST]->request = 1;
	letters[REQUEST]->from = hearer;
	/* It must not go ahead of the thread's earlier messages. */
	letters[REQUEST]->flags |= sched_thread_bits();
	letters[REQUEST]->deadline_ns = request->deadline_ns;
	letters[MONITOR]->from = hearer;
	if (cell != NULL) {
		put_request(t, cell, request->to, letters[MONITOR],
			    letters[REQUEST]);
		return 0;
	}
	err = sched_gate_watch(t, request->to, letters[MONITOR]);
	if (err == 0) {
		sched_gate_post(t, request->to, letters[REQUEST]);
	} else {
		drop_letter(t, letters[REQUEST]);
		put(t, own, hearer, letters[FAREWELL]);
	}
	return err;
}

static int send_request(struct thread *t, struct request request,
			struct call *call, struct petal_address *ret_hearer)
{
	struct hearer state = { .sched = t->sched, .call = call };
	const struct petal_sched_spec spec = {
		.behave = hear,
		.state = &state,
		.state_bytes = sizeof(state),
		.traps_exits = true,
	};
	struct petal_letter *letters[LETTERS] = { NULL };
	struct cell *cell = reach(t->sched, &request.to);
	int err = sched_may_put(t, request.to, cell, request.type);

	if (err == 0)
		err = write_letters(t, &request, letters);
	state.farewell = letters[FAREWELL];
	if (err == 0)
		err = sched_spawn(t, &spec, ret_hearer);
	if (err == 0)
		return hand_out(t, &request, cell, *ret_hearer, letters);
	drop_letters(t, letters, LETTERS);
	/* When other actors end, there is a place for the hearer. */
	return err == -ENOSPC ? -EAGAIN : err;
}

/*
 * Call this with the lock, and while the call is not over. Then the hearer
 * still lives.
 */
static void withdraw(struct petal_sched *sched, struct petal_address address)
{
	struct cell *cell = cell_of(sched, address);
	struct hearer *hearer = cell->actor.options.state;

	hearer->call = NULL;
	put(&sched->outside, cell, address, hearer->farewell);
}

/*
 * Whether the call is over. Then no actor writes to it any more, and the thread
 * may return.
 */
static bool is_done(struct petal_sched *sched, struct call *call,
		    struct petal_address hearer, bool is_late)
{
	bool is_done;

	pthread_mutex_lock(&sched->calls_lock);
	if (!call->is_over && is_late) {
		withdraw(sched, hearer);
		call->outcome = -ETIMEDOUT;
		call->is_over = true;
	}
	is_done = call->is_over;
	pthread_mutex_unlock(&sched->calls_lock);
	return is_done;
}

static void nap(uint64_t deadline_ns)
{
	uint64_t until_ns = petal_clock_now_ns() + NAP_NS;
	struct timespec until = petal_clock_timespec(
		until_ns < deadline_ns ? until_ns : deadline_ns);

	clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL);
}

static int await_answer(struct petal_sched *sched, struct call *call,
			struct petal_address hearer, uint64_t deadline_ns)
{
	for (;;) {
		uint32_t seen = petal_doorbell_arm(&call->bell);
		bool is_late = petal_clock_now_ns() >= deadline_ns;

		if (is_done(sched, call, hearer, is_late))
			return call->outcome;
		if (is_simulated(sched))
			nap(deadline_ns);
		else
			petal_doorbell_wait(&call->bell, seen,
					    deadline_ns == PETAL_CLOCK_NEVER
						    ? 0
						    : deadline_ns);
	}
}

static int make_call(struct petal_sched *sched, struct request request,
		     struct call call)
{
	uint64_t deadline_ns = request.deadline_ns;
	struct petal_address hearer;
	int err = sched_check(request.type, request.length);
	struct thread *t;

	if (err < 0 || sched_thread != NULL ||
	    (sched->options.threads == 0 && !is_simulated(sched)))
		return err < 0 ? err : -EINVAL;
	for (;;) {
		t = enter(sched);
		err = send_request(t, request, &call, &hearer);
		leave(t);
		if (err != -EAGAIN || petal_clock_now_ns() >= deadline_ns)
			break;
		nap(deadline_ns);
	}
	return err < 0 ? err : await_answer(sched, &call, hearer, deadline_ns);
}

int petal_sched_call(struct petal_sched *sched, struct petal_address to,
		     uint32_t type, const void *bytes, uint32_t length,
		     uint64_t deadline_ns, struct petal_sched_reply *reply)
{
	const struct request request = { to,    type,        length,
					 bytes, deadline_ns, false };

	return make_call(sched, request, (struct call){ .reply = reply });
}

int petal_sched_call_loan(struct petal_sched *sched, struct petal_address to,
			  uint32_t type, const struct petal_loan *loan,
			  uint32_t length, uint64_t deadline_ns,
			  uint32_t *ret_type, struct petal_loan **ret_answer)
{
	struct sched_share share;
	const struct request request = { to,     type,        sizeof(share),
					 &share, deadline_ns, true };
	struct petal_sched_reply reply = { 0 };
	int err = -EINVAL;

	while (sched_thread == NULL) {
		err = sched_share_for(sched, to, loan, length, deadline_ns,
				      &share);
		if (err != -EAGAIN || petal_clock_now_ns() >= deadline_ns)
			break;
	}
	if (err == 0)
		err = make_call(sched, request,
				(struct call){ .reply = &reply,
					       .loan = ret_answer });
	if (err == 0)
		*ret_type = reply.type;
	return err;
}
