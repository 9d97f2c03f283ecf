/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A timer is part of its actor's state, and has a token. An alarm is a delayed message with that
 * token. A turn cannot take an alarm back, so an alarm whose timer is gone or has another token is
 * dropped when it arrives.
 *
 * An idle timeout is set again by each message, and would leave an alarm behind each time. So a
 * long timer that is only postponed keeps its alarm, and gets the next one when that has arrived.
 * Only this remainder is calculated from the time of day, because hosts share no other clock.
 *
 * A periodic timer gets its next alarm from the commit of its turn, whether that has failed or not.
 *
 * A purge drops the alarms, but leaves the states. So the high bits of a token name the last purge
 * before its alarm, and the actor's next turn arms the timers with other bits again. If an old
 * alarm has survived, it finds a new token.
 */
#include "actors/durable/private.h"

#define LONG_NS PETAL_S(10)
#define PERIOD_MIN_NS PETAL_MS(1)
#define PURGE_BITS (UINT64_MAX << 40)
/* A turn with so many outputs leaves further timers to the next one, so that its commit fits. */
#define REVIVED_MOST 32u

static uint64_t since_purge(const struct turn *turn, uint64_t token)
{
	return turn->purge == 0 ? token
				: (token & ~PURGE_BITS) |
					  (petal_mix(turn->purge) & PURGE_BITS);
}

static bool is_armed(const struct turn *turn, const struct durable_timer *timer)
{
	return timer->token == since_purge(turn, timer->token);
}

/* Returns where the timer begins in the turn's list, or NULL. */
static uint8_t *find(struct turn *turn, const char *name,
		     struct durable_timer *ret_timer)
{
	struct durable_reader rest = { turn->timers.bytes,
				       turn->timers.length };

	for (size_t at = 0; durable_timer_next(&rest, ret_timer);
	     at = turn->timers.length - rest.left) {
		if (strcmp(ret_timer->name, name) == 0)
			return turn->timers.bytes + at;
	}
	return NULL;
}

static void drop(struct turn *turn, const char *name)
{
	struct durable_timer timer;
	uint8_t *at = find(turn, name, &timer);
	size_t length;

	if (at == NULL)
		return;
	length = durable_timer_bytes(&timer);
	turn->timers.length -= length;
	memmove(at, at + length,
		turn->timers.length - (size_t)(at - turn->timers.bytes));
}

/* @timer must not point into the turn's list. */
static int replace(struct turn *turn, const struct durable_timer *timer)
{
	size_t length = durable_timer_bytes(timer);
	uint8_t *list;

	drop(turn, timer->name);
	if (timer->message.left >= DURABLE_LENGTH_MAX ||
	    turn->timers.length + length >= DURABLE_LENGTH_MAX)
		return turn_spoil(
			turn, -EMSGSIZE,
			"the timers of an actor may have less than 16 MiB");
	list = realloc(turn->timers.bytes, turn->timers.length + length);
	if (list == NULL)
		return turn_lack(turn);
	durable_timer_write(timer, list + turn->timers.length);
	turn->timers = (struct buffer){ list, turn->timers.length + length };
	return 0;
}

static struct durable_message alarm_for(struct turn *turn,
					struct durable_timer *timer)
{
	timer->token = since_purge(turn, durable_token(turn->kind->durable));
	timer->armed_ns = timer->due_ns;
	return (struct durable_message){
		.role = DURABLE_ALARM,
		.is_extended = timer->method != NULL,
		.token = timer->token,
		.to = turn->public.actor,
		.method = timer->name,
	};
}

/* Sets a stored timer again. Returns false if there is no memory. */
static bool rearm(struct turn *turn, struct durable_timer *timer,
		  uint64_t after_ns)
{
	const struct durable_message alarm = alarm_for(turn, timer);

	return turn_add_letter(turn, turn->kind->name, &alarm, after_ns) == 0 &&
	       replace(turn, timer) == 0;
}

static int check_text(struct turn *turn, const char *what, const char *text)
{
	const char *fault = durable_method_fault(text);

	return fault == NULL
		       ? 0
		       : turn_spoil(turn, -EINVAL,
				    "the %s of a timer is wrong, expected %s",
				    what, fault);
}

static int set(struct turn *turn, struct durable_timer *timer,
	       uint64_t after_ns)
{
	struct durable_message alarm;
	struct durable_timer old;
	int err;

	timer->due_ns = petal_clock_after_ns(
		durable_today_ns(turn->kind->durable), after_ns);
	timer->due_ns += timer->due_ns == 0;
	if (after_ns >= LONG_NS && find(turn, timer->name, &old) != NULL &&
	    is_armed(turn, &old) && old.armed_ns <= timer->due_ns &&
	    (old.method == NULL) == (timer->method == NULL)) {
		timer->token = old.token;
		timer->armed_ns = old.armed_ns;
		return replace(turn, timer);
	}
	alarm = alarm_for(turn, timer);
	err = turn_post(turn, &alarm, after_ns);
	return err < 0 ? err : replace(turn, timer);
}

int petal_turn_schedule(struct petal_turn *turn, const char *name,
			const char *method, uint64_t after_ns,
			uint64_t every_ns, const void *bytes, size_t length)
{
	struct turn *own = turn_of(turn);
	struct durable_timer timer = {
		.name = name != NULL ? name : method,
		.every_ns = every_ns,
		.message = { bytes, length },
	};
	int err = check_text(own, "name", timer.name);

	if (err < 0 || own->is_muted)
		return err;
	if (turn->timer != NULL && strcmp(turn->timer, timer.name) == 0)
		own->is_rescheduled = true;
	if (after_ns == PETAL_CLOCK_NEVER) {
		drop(own, timer.name);
		return 0;
	}
	err = check_text(own, "method", method);
	if (err < 0)
		return err;
	if (every_ns != 0 && every_ns < PERIOD_MIN_NS)
		return turn_spoil(
			own, -EINVAL,
			"the period of the timer '%s' is %u ns, expected at least 1 ms",
			timer.name, (unsigned)every_ns);
	if (every_ns != 0 || strcmp(timer.name, method) != 0)
		timer.method = method;
	return set(own, &timer, after_ns);
}

int petal_turn_timer(struct petal_turn *turn, const char *name,
		     uint64_t after_ns, const void *bytes, size_t length)
{
	return petal_turn_schedule(turn, NULL, name, after_ns, 0, bytes,
				   length);
}

bool timers_advance(struct turn *turn)
{
	struct durable_reader stored = turn->entry.timers;
	uint64_t now_ns = durable_today_ns(turn->kind->durable), after_ns;
	struct durable_timer timer;

	do {
		if (!durable_timer_next(&stored, &timer))
			return true;
	} while (timer.name != turn->public.timer);
	drop(turn, timer.name);
	if (timer.every_ns == 0)
		return true;
	/* The alarm has come, so an earlier time of day is this host's error. */
	if (now_ns < timer.due_ns)
		now_ns = timer.due_ns;
	after_ns = timer.every_ns - (now_ns - timer.due_ns) % timer.every_ns;
	timer.due_ns = petal_clock_after_ns(now_ns, after_ns);
	return after_ns == PETAL_CLOCK_NEVER || rearm(turn, &timer, after_ns);
}

bool timers_revive(struct turn *turn)
{
	struct durable_reader stored = turn->entry.timers;
	struct durable_timer timer, present;

	while (turn->purge != 0 && !turn->is_deleted &&
	       turn->output_count < REVIVED_MOST &&
	       durable_timer_next(&stored, &timer)) {
		uint64_t now_ns;

		if (is_armed(turn, &timer) ||
		    find(turn, timer.name, &present) == NULL ||
		    present.token != timer.token)
			continue;
		now_ns = durable_today_ns(turn->kind->durable);
		if (!rearm(turn, &timer,
			   timer.due_ns - sooner(now_ns, timer.due_ns)))
			return false;
	}
	return true;
}

enum turn_need timers_ring(struct turn *turn)
{
	struct durable_reader stored = turn->entry.timers;
	uint64_t now_ns = durable_today_ns(turn->kind->durable);
	struct durable_timer timer;

	do {
		if (!durable_timer_next(&stored, &timer))
			return TURN_NEEDS_COMMIT;
	} while (timer.token != turn->message.token);
	if (now_ns < timer.armed_ns)
		now_ns = timer.armed_ns;
	if (now_ns < timer.due_ns)
		return rearm(turn, &timer, timer.due_ns - now_ns) &&
				       turn_seal(turn, 0)
			       ? TURN_NEEDS_COMMIT
			       : TURN_NEEDS_OTHER;
	/* As an ordinary message, it can also be put back from a dead letter. */
	if (!turn_adopt(turn,
			&(struct durable_message){
				.role = DURABLE_SEND,
				.to = turn->public.actor,
				.method = timer.method != NULL ? timer.method
							       : timer.name,
				.bytes = timer.message.at,
				.length = timer.message.left,
			}))
		return TURN_NEEDS_OTHER;
	turn->public.timer = timer.name;
	drop(turn, timer.name);
	return TURN_NEEDS_HANDLER;
}
