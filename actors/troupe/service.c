/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each request has a place. A line contains all requests that wait for an
 * answer. A request that comes to the head of the line goes to its end again,
 * because each wait has the same length. So the first request is always due
 * next, and one alarm is enough for all. Each message tells one outcome at
 * most. If more requests are due, the alarm comes again.
 *
 * A try is a request of sched.h with all the time that is left. So a replica
 * may still answer while another one works. And if there is no memory for an
 * alarm, the timeout of the try still comes. When a request is over, its other
 * tries are cancelled. The message of a try may be on its way already. Then the
 * place stays in use until the message comes. Otherwise nobody would know that
 * message.
 *
 * If a replica fails with many requests at once, only the first of them counts.
 * For that, each request notes how often the replica had failed when it was
 * asked. A replica that is tested counts as failed until it answers. So it does
 * no harm if the test is cancelled.
 *
 * The client itself may be stopped, by a signal or a CPU quota. Then all
 * replicas seem silent. So each request also comes to the head of the line
 * after half of its time. If the client is late for that, the replica gets that
 * half again, once.
 *
 * Place 0 is no request. It stands for both ends of the line, and is never due.
 *
 * One time-out is enough for a back-off, because Envoy's five would use half of
 * a full budget. A failed replica still gets some requests, because the others
 * would be overloaded without it. A late answer is accepted, or a service a
 * little slower than try_ns would answer nothing. Price: each client finds
 * failed replicas by itself.
 */
#include "actors/service.h"

#include <errno.h>
#include <stdbool.h>
#include <string.h>

#include "actors/keys.h"
#include "actors/sched/private.h"
#include "shm/invariant.h"

/* A message of the client to itself: a request is due. */
#define TYPE_DUE (PETAL_RECORD_TYPE_OURS + 0x110)

struct due {
	const struct petal_service *service;
	uint64_t alarm;
};

struct replica {
	struct petal_address who;
	/* Actor whose end will be reported; 0: none. */
	struct petal_address watched;
	uint64_t open;       /* tries without an answer */
	uint32_t failures;   /* in a row */
	uint64_t backoff_ns; /* after the last failure */
	uint64_t alone_until_ns;
};

struct place {
	uint64_t context;
	uint64_t until_ns;
	uint64_t awaited_ns; /* for petal_sched_until() */
	struct petal_trace cause;
	uint64_t due_ns;
	uint64_t asked; /* a bit for each replica, even if it refused */
	uint32_t older; /* neighbour in the line */
	uint32_t newer; /* the same; or the next free place */
	uint32_t type;
	uint32_t length;
	uint32_t tries;
	uint32_t open;  /* tries from which a message may still come */
	uint32_t first; /* replica that was asked */
	uint32_t last;
	uint32_t failures; /* of the last replica, when it was asked */
	bool was_late;     /* the client was, for half-time */
	bool has_had_half; /* the last replica has had half of its time */
	bool is_over;      /* the outcome is known */
	uint8_t bytes[];
};

/* ---- places in memory ---- */

static uint32_t power_for(uint64_t count)
{
	uint32_t power = 1;

	while (power < count)
		power *= 2;
	return power;
}

static uint64_t place_bytes(const struct petal_service_options *options)
{
	return sizeof(struct place) + (options->request_bytes + 7u) / 8 * 8;
}

static uint32_t keys_for(const struct petal_service_options *options)
{
	return power_for((options->open_max + 1ull) * options->replica_count);
}

static struct replica *replicas_of(const struct petal_service *service)
{
	return (struct replica *)(uintptr_t)(service + 1);
}

static struct place *place_at(const struct petal_service *service, uint32_t at)
{
	struct replica *end =
		replicas_of(service) + service->options.replica_count;

	return (void *)((uint8_t *)end + at * place_bytes(&service->options));
}

/* Finds open tries by the numbers of their requests. */
static struct petal_keys keys_of(const struct petal_service *service)
{
	return petal_keys_at(place_at(service, service->options.open_max + 1),
			     service->key_count);
}

static uint32_t slot_of(const struct petal_service *service, uint32_t at,
			uint32_t replica)
{
	return at * service->options.replica_count + replica;
}

static void set_defaults(struct petal_service_options *options)
{
	if (options->share == 0)
		options->share = PETAL_SERVICE_SHARE;
	if (options->burst == 0)
		options->burst = PETAL_SERVICE_BURST;
	if (options->backoff_ns == 0)
		options->backoff_ns = options->try_ns;
	if (options->backoff_max_ns == 0)
		options->backoff_max_ns =
			options->backoff_ns * PETAL_SERVICE_BACKOFFS;
}

/* Whether each try has time to begin, and a replica. */
static bool is_sane(const struct petal_service_options *options)
{
	return options->replica_count > 0 &&
	       options->replica_count <= PETAL_SERVICE_REPLICAS_MAX &&
	       options->tries > 0 && options->tries <= options->replica_count &&
	       options->timeout_ns != PETAL_CLOCK_NEVER &&
	       options->try_ns > 0 && options->try_ns <= options->timeout_ns &&
	       (options->timeout_ns - 1) / options->try_ns >=
		       options->tries - 1 &&
	       options->open_max > 0 &&
	       options->open_max <= PETAL_SERVICE_OPEN_MAX &&
	       options->request_bytes <= PETAL_SCHED_LENGTH_MAX;
}

uint64_t petal_service_bytes(const struct petal_service_options *options)
{
	if (!is_sane(options))
		return 0;
	return sizeof(struct petal_service) +
	       options->replica_count * sizeof(struct replica) +
	       (options->open_max + 1ull) * place_bytes(options) +
	       petal_keys_bytes(keys_for(options));
}

static bool is_twice(const struct petal_service_options *options)
{
	for (uint32_t i = 0; i < options->replica_count; i++)
		for (uint32_t j = 0; j < i; j++)
			if (petal_address_equal(options->replicas[i],
						options->replicas[j]))
				return true;
	return false;
}

int petal_service_init(struct petal_service *service, struct petal_sched *sched,
		       const struct petal_service_options *options)
{
	struct petal_service_options all = *options;
	uint64_t bytes = petal_service_bytes(options);
	struct petal_budget budget;

	set_defaults(&all);
	if (bytes == 0 || is_twice(options) ||
	    all.backoff_max_ns < all.backoff_ns ||
	    petal_budget_init(&budget, all.share, all.burst) < 0)
		return -EINVAL;
	memset(service, 0, bytes);
	service->sched = sched;
	service->options = all;
	service->options.replicas = NULL;
	service->budget = budget;
	service->key_count = keys_for(options);
	service->alarm_ns = PETAL_CLOCK_NEVER;
	for (uint32_t i = 0; i < options->replica_count; i++)
		replicas_of(service)[i].who = options->replicas[i];
	for (uint32_t at = 1; at < options->open_max; at++)
		place_at(service, at)->newer = at + 1;
	service->free = 1;
	place_at(service, 0)->due_ns = PETAL_CLOCK_NEVER;
	return 0;
}

/* ---- the line ---- */

static void leave_line(struct petal_service *service, const struct place *place)
{
	place_at(service, place->older)->newer = place->newer;
	place_at(service, place->newer)->older = place->older;
}

/* Inserts a place in front of @newer; 0: at the end. */
static void join_line(struct petal_service *service, uint32_t at,
		      uint32_t newer, uint64_t due_ns)
{
	struct place *place = place_at(service, at);

	place->due_ns = due_ns;
	place->newer = newer;
	place->older = place_at(service, newer)->older;
	place_at(service, place->older)->newer = at;
	place_at(service, newer)->older = at;
}

static uint32_t first_of(const struct petal_service *service)
{
	return place_at(service, 0)->newer;
}

/* When the client looks at a try for the first time. */
static uint64_t half_of(const struct petal_service *service)
{
	return service->options.try_ns / 2;
}

/*
 * Sets an alarm for the first request, unless one comes by then. If there is no
 * memory, the next call tries again.
 */
static void set_alarm(struct petal_service *service)
{
	uint64_t due_ns = place_at(service, first_of(service))->due_ns;
	const struct due due = { service, service->alarm + 1 };
	struct thread *t = sched_thread;
	struct petal_letter *letter;
	uint64_t now_ns;

	if (service->alarm_ns <= due_ns ||
	    sched_write(t, TYPE_DUE, &due, sizeof(due), &letter) < 0)
		return;
	now_ns = now_of(t);
	service->alarm = due.alarm;
	service->alarm_ns = due_ns;
	if (due_ns <= now_ns) {
		put(t, own_cell(t), letter->from, letter);
		return;
	}
	letter->deadline_ns = due_ns;
	sched_add_timer(t, letter, now_ns);
}

/* ---- tries ---- */

static void leave_alone(struct replica *replica, uint64_t failed_ns)
{
	replica->alone_until_ns =
		petal_clock_after_ns(failed_ns, replica->backoff_ns);
}

static void bring_back(struct replica *replica)
{
	replica->failures = 0;
	replica->alone_until_ns = 0;
}

/*
 * Counts a failure of the last replica. It should have answered by now, and the
 * client was there to hear it; or it has ended.
 */
static void eject(struct petal_service *service, const struct place *place,
		  uint64_t now_ns)
{
	const struct petal_service_options *options = &service->options;
	struct replica *replica = &replicas_of(service)[place->last];

	if (!place->has_had_half || place->due_ns > now_ns ||
	    replica->failures != place->failures)
		return;
	if (replica->failures++ == 0)
		replica->backoff_ns = options->backoff_ns;
	else if (replica->backoff_ns > options->backoff_max_ns / 2)
		replica->backoff_ns = options->backoff_max_ns;
	else
		replica->backoff_ns *= 2;
	leave_alone(replica, now_ns);
	service->counts.ejected++;
}

/*
 * Whether this request may test a failed replica. If the test fails, it costs a
 * retry, and others must have some left.
 */
static bool may_try_failed(const struct petal_service *service,
			   const struct place *place)
{
	struct petal_budget budget = service->budget;

	return place->tries == 0 && budget.saved >= budget.most / 2 &&
	       petal_budget_spend(&budget);
}

/*
 * Chooses the replica with the fewest open requests, among those that were not
 * asked yet. Return: replica_count: there is none. A replica that has failed
 * counts as very busy, but may still be chosen. Otherwise the others would have
 * all of its work, and might fail next.
 */
static uint32_t choose(const struct petal_service *service,
		       const struct place *place, uint64_t now_ns)
{
	const struct replica *replicas = replicas_of(service);
	uint32_t count = service->options.replica_count, best = count;
	uint64_t over_ns = may_try_failed(service, place) ? now_ns : 0;
	uint64_t fewest = 0, soonest_ns = 0;

	for (uint32_t i = 0; i < count; i++) {
		uint32_t at = (service->turn + i) % count;
		uint64_t alone_ns = replicas[at].alone_until_ns;
		uint64_t open = replicas[at].open;

		if (place->asked >> at & 1)
			continue;
		if (alone_ns <= over_ns)
			alone_ns = 0;
		else
			open = PETAL_SERVICE_ALONE * (open + 1);
		if (best == count || open < fewest ||
		    (open == fewest && alone_ns < soonest_ns)) {
			best = at;
			fewest = open;
			soonest_ns = alone_ns;
		}
	}
	return best;
}

/*
 * Monitors a replica, so that no request waits for one that has ended. Without
 * memory for that, requests wait.
 */
static void watch(struct petal_service *service, struct replica *replica)
{
	struct petal_address who;

	if (replica->watched.word != 0)
		return;
	who = petal_sched_who(service->sched, replica->who);
	/*
	 * This is a name in another process. The end of its actor would come
	 * from another address.
	 */
	if ((who.word & PETAL_ADDRESS_NAME) == 0 &&
	    petal_sched_monitor(service->sched, who) == 0)
		replica->watched = who;
}

static void note_try(struct petal_service *service, uint32_t at,
		     uint32_t number, uint32_t request, uint64_t now_ns)
{
	struct replica *replica = &replicas_of(service)[number];
	struct place *place = place_at(service, at);
	struct petal_keys keys = keys_of(service);

	petal_keys_add(&keys, slot_of(service, at, number), request);
	if (place->tries++ == 0)
		place->first = number;
	place->last = number;
	place->was_late = false;
	place->has_had_half = false;
	place->failures = replica->failures;
	place->open++;
	replica->open++;
	if (replica->failures > 0)
		leave_alone(replica, now_ns + service->options.try_ns);
	watch(service, replica);
}

static void forget_try(struct petal_service *service, uint32_t at,
		       uint32_t number)
{
	struct petal_keys keys = keys_of(service);
	uint32_t unused;

	petal_keys_remove(&keys, slot_of(service, at, number), &unused);
	place_at(service, at)->open--;
	replicas_of(service)[number].open--;
}

/*
 * An alarm is for no request, and belongs to no trace. So set both for the
 * request that is handled now.
 */
static void go_on_for(const struct petal_service *service, uint64_t awaited_ns,
		      const struct petal_trace *cause)
{
	petal_sched_until(service->sched, awaited_ns);
	petal_sched_trace(service->sched,
			  petal_trace_is_on(cause) ? cause : NULL);
}

/*
 * Asks the first replica that does not refuse. Return: 0,
 * PETAL_SERVICE_NO_REPLICA, or -EAGAIN if the client's scheduler has no memory.
 */
static int ask_another(struct petal_service *service, uint32_t at,
		       uint64_t now_ns, uint64_t timeout_ns)
{
	struct place *place = place_at(service, at);
	uint32_t number, request;

	while ((number = choose(service, place, now_ns)) <
	       service->options.replica_count) {
		int err = sched_try_ask(sched_thread, now_of(sched_thread),
					replicas_of(service)[number].who,
					place->type, place->bytes,
					place->length, timeout_ns, &request);

		if (err == -ENOMEM)
			return -EAGAIN;
		place->asked |= UINT64_C(1) << number;
		service->turn = (number + 1) % service->options.replica_count;
		if (err == 0) {
			note_try(service, at, number, request, now_ns);
			return 0;
		}
		service->counts.refused++;
	}
	return PETAL_SERVICE_NO_REPLICA;
}

/* ---- the end of a request ---- */

static void give_back(struct petal_service *service, uint32_t at)
{
	place_at(service, at)->newer = service->free;
	service->free = at;
}

/*
 * Cancels the other tries. If that fails, the time of a try was over, and its
 * timeout is in the inbox.
 */
static void take_back_tries(struct petal_service *service, uint32_t at)
{
	const struct place *place = place_at(service, at);
	struct petal_keys keys = keys_of(service);
	bool unused;

	for (uint32_t number = 0;
	     place->open > 0 && number < service->options.replica_count;
	     number++) {
		uint64_t request = petal_keys_of(
			&keys, slot_of(service, at, number), &unused);

		if (request != 0 &&
		    petal_sched_cancel(service->sched, (uint32_t)request) == 0)
			forget_try(service, at, number);
	}
}

static void count_outcome(struct petal_service_counts *counts, int outcome)
{
	counts->answered += outcome == PETAL_SERVICE_ANSWERED;
	counts->no_replica += outcome == PETAL_SERVICE_NO_REPLICA;
	counts->no_budget += outcome == PETAL_SERVICE_NO_BUDGET;
	counts->no_time += outcome == PETAL_SERVICE_NO_TIME;
}

static int end(struct petal_service *service, uint32_t at, int outcome,
	       struct petal_service_said *ret_said)
{
	struct place *place = place_at(service, at);

	PETAL_INVARIANT("service.one_outcome_for_each_request",
			!place->is_over);
	count_outcome(&service->counts, outcome);
	ret_said->context = place->context;
	ret_said->awaited_ns = place->awaited_ns;
	ret_said->cause = place->cause;
	leave_line(service, place);
	take_back_tries(service, at);
	place->is_over = true;
	if (place->open == 0)
		give_back(service, at);
	return outcome;
}

/* ---- requests that are due ---- */

static int retry(struct petal_service *service, uint32_t at, uint64_t now_ns)
{
	const struct petal_budget before = service->budget;
	struct place *place = place_at(service, at);
	int err;

	if (place->until_ns <= now_ns)
		return PETAL_SERVICE_NO_TIME;
	if (place->tries == service->options.tries ||
	    choose(service, place, now_ns) == service->options.replica_count)
		return PETAL_SERVICE_NO_REPLICA;
	if (!petal_budget_spend(&service->budget))
		return PETAL_SERVICE_NO_BUDGET;
	go_on_for(service, place->awaited_ns, &place->cause);
	err = ask_another(service, at, now_ns, place->until_ns - now_ns);
	/* No replica has worked for this retry, so it costs nothing. */
	if (err != 0)
		service->budget = before;
	if (err == PETAL_SERVICE_NO_REPLICA)
		return err;
	service->counts.retries += err == 0;
	leave_line(service, place);
	/* Without memory, the request is due again, but not in this call. */
	join_line(service, at, 0, now_ns + half_of(service) + (err != 0));
	return 0;
}

/* Handles a request after half of the time for its try. */
static void see_to_half(struct petal_service *service, uint32_t at,
			uint64_t now_ns)
{
	uint64_t half_ns = half_of(service);
	struct place *place = place_at(service, at);
	uint64_t late_ns = now_ns - place->due_ns;

	place->has_had_half = place->was_late || late_ns <= half_ns / 2;
	place->was_late = !place->has_had_half;
	leave_line(service, place);
	join_line(service, at, 0,
		  place->was_late
			  ? now_ns + half_ns
			  : place->due_ns + service->options.try_ns - half_ns);
}

static int see_to(struct petal_service *service, uint32_t at, uint64_t now_ns)
{
	const struct place *place = place_at(service, at);

	if (!place->has_had_half) {
		see_to_half(service, at, now_ns);
		return 0;
	}
	eject(service, place, now_ns);
	return retry(service, at, now_ns);
}

static int see_to_due(struct petal_service *service,
		      struct petal_service_said *ret_said)
{
	uint64_t now_ns = now_of(sched_thread);
	uint32_t at = first_of(service);

	while (place_at(service, at)->due_ns <= now_ns) {
		int outcome = see_to(service, at, now_ns);

		if (outcome != 0)
			return end(service, at, outcome, ret_said);
		at = first_of(service);
	}
	return 0;
}

/* A replica has ended. Requests that wait only for that one are due. */
static void hear_end(struct petal_service *service, uint32_t number)
{
	struct petal_keys keys = keys_of(service);
	bool unused;

	replicas_of(service)[number].watched.word = 0;
	for (uint32_t at = 1; at <= service->options.open_max; at++) {
		struct place *place = place_at(service, at);

		if (place->is_over || place->last != number ||
		    petal_keys_of(&keys, slot_of(service, at, number),
				  &unused) == 0)
			continue;
		place->has_had_half = true;
		leave_line(service, place);
		join_line(service, at, first_of(service), 0);
	}
}

/* ---- messages ---- */

static int hear_answer(struct petal_service *service,
		       const struct petal_mail *mail,
		       struct petal_service_said *ret_said)
{
	struct petal_keys keys = keys_of(service);
	uint32_t slot = petal_keys_find(&keys, mail->request);
	uint32_t at = (slot - 1) / service->options.replica_count;
	uint32_t number = (slot - 1) % service->options.replica_count;
	const struct place *place;

	if (slot == 0)
		return PETAL_SERVICE_FOREIGN;
	place = place_at(service, at);
	forget_try(service, at, number);
	if (place->is_over) {
		if (place->open == 0)
			give_back(service, at);
		return 0;
	}
	if (mail->type == PETAL_SCHED_TIMEOUT) {
		eject(service, place, now_of(sched_thread));
		return end(service, at, PETAL_SERVICE_NO_TIME, ret_said);
	}
	if (number == place->last)
		bring_back(&replicas_of(service)[number]);
	service->counts.answered_by_retry += number != place->first;
	return end(service, at, PETAL_SERVICE_ANSWERED, ret_said);
}

static int hear_alarm(struct petal_service *service, const struct due *due,
		      struct petal_service_said *ret_said)
{
	if (due->alarm == service->alarm)
		service->alarm_ns = PETAL_CLOCK_NEVER;
	return see_to_due(service, ret_said);
}

/*
 * The end of a replica is reported to the service once. Other parts of this
 * behaviour may monitor the same actor, and get the other reports.
 */
static int hear_stopped(struct petal_service *service,
			const struct petal_mail *mail)
{
	for (uint32_t i = 0; i < service->options.replica_count; i++) {
		if (!petal_address_equal(replicas_of(service)[i].watched,
					 mail->from))
			continue;
		hear_end(service, i);
		set_alarm(service);
		return 0;
	}
	return PETAL_SERVICE_FOREIGN;
}

int petal_service_step(struct petal_service *service,
		       const struct petal_mail *mail, uint64_t *ret_context)
{
	/*
	 * A message that is tried again comes directly after urgent ones, which
	 * are timeouts. So it is enough to remember the outcome of one timeout
	 * and of one other message.
	 */
	struct petal_service_said *said =
		&service->said[mail->type == PETAL_SCHED_TIMEOUT];
	const struct due *due = mail->bytes;
	struct petal_service_said now = { 0 };

	if (!mail->is_answer && mail->type == PETAL_SCHED_STOPPED)
		return hear_stopped(service, mail);
	if (!mail->is_answer &&
	    (mail->type != TYPE_DUE || due->service != service)) {
		set_alarm(service); /* it may have found no memory */
		return PETAL_SERVICE_FOREIGN;
	}
	/* Numbers of requests have 32 bits, so those of alarms lie above. */
	now.message = mail->is_answer ? mail->request : due->alarm << 32;
	if (now.message != said->message) {
		now.outcome = mail->is_answer ? hear_answer(service, mail, &now)
					      : hear_alarm(service, due, &now);
		if (now.outcome == PETAL_SERVICE_FOREIGN)
			return PETAL_SERVICE_FOREIGN;
		*said = now;
		set_alarm(service);
	}
	if (said->outcome != 0)
		*ret_context = said->context;
	if (!mail->is_answer)
		go_on_for(service, said->awaited_ns, &said->cause);
	return said->outcome;
}

/* The deadline of the behaving actor's last request. */
static uint64_t asked_until_ns(void)
{
	return own_cell(sched_thread)->asked->deadline_ns;
}

int petal_service_ask(struct petal_service *service, uint64_t context,
		      uint32_t type, const void *bytes, uint32_t length)
{
	const struct petal_service_options *options = &service->options;
	const struct petal_trace *cause = petal_sched_cause(service->sched);
	uint32_t at = service->free, next;
	struct place *place;
	uint64_t now_ns;
	int err;

	if (behaving(service->sched) == NULL || type >= PETAL_RECORD_TYPE_OURS)
		return -EINVAL;
	if (length > options->request_bytes)
		return -EMSGSIZE;
	if (at == 0) {
		service->counts.no_room++;
		return -ENOBUFS;
	}
	place = place_at(service, at);
	next = place->newer;
	*place = (struct place){
		.context = context,
		.awaited_ns = sched_thread->awaited_ns,
		.newer = next,
		.type = type,
		.length = length,
	};
	if (cause != NULL)
		place->cause = *cause;
	if (length > 0)
		memcpy(place->bytes, bytes, length);
	now_ns = now_of(sched_thread);
	err = ask_another(service, at, now_ns, options->timeout_ns);
	if (err == -EAGAIN) {
		service->counts.no_room++;
		return err;
	}
	service->counts.requests++;
	if (err != 0) {
		service->counts.no_replica++;
		return PETAL_SERVICE_NO_REPLICA;
	}
	petal_budget_earn(&service->budget);
	service->free = next;
	place->until_ns = asked_until_ns();
	join_line(service, at, 0, now_ns + half_of(service));
	set_alarm(service);
	return 0;
}
