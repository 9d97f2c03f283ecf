/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A timer is part of its actor's state, and has a token. An alarm is a delayed message with that
 * token. A turn cannot take an alarm back, so an alarm whose timer is gone or has another token is
 * dropped when it arrives.
 *
 * An idle timeout is set again by each message, and would leave an alarm behind each time. So a
 * long timer that is only postponed keeps its alarm, and gets the next one when that has arrived.
 * Only this remainder is calculated from the time of day, because hosts share no other clock.
 */
#include "actors/durable/private.h"

#define LONG_NS PETAL_S(10)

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

void timers_remove(struct turn *turn, const char *name)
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

	timers_remove(turn, timer->name);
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

static int arm(struct turn *turn, struct durable_timer *timer,
	       uint64_t after_ns)
{
	const struct durable_message alarm = {
		.role = DURABLE_ALARM,
		.token = durable_token(turn->kind->durable),
		.to = turn->public.actor,
		.method = timer->name,
	};

	timer->token = alarm.token;
	timer->armed_ns = timer->due_ns;
	return turn_post(turn, &alarm, after_ns);
}

int petal_turn_timer(struct petal_turn *turn, const char *name,
		     uint64_t after_ns, const void *bytes, size_t length)
{
	const char *fault = durable_method_fault(name);
	struct turn *own = turn_of(turn);
	struct durable_timer old, timer = {
		.name = name,
		.due_ns = petal_clock_after_ns(petal_clock_realtime_ns(),
					       after_ns),
		.message = { bytes, length },
	};
	int err = 0;

	if (fault != NULL)
		return turn_spoil(own, -EINVAL,
				  "the name of a timer is wrong, expected %s",
				  fault);
	if (after_ns == PETAL_CLOCK_NEVER) {
		timers_remove(own, name);
		return 0;
	}
	if (after_ns >= LONG_NS && find(own, name, &old) != NULL &&
	    old.armed_ns <= timer.due_ns) {
		timer.token = old.token;
		timer.armed_ns = old.armed_ns;
	} else {
		err = arm(own, &timer, after_ns);
	}
	return err < 0 ? err : replace(own, &timer);
}

enum turn_need timers_ring(struct turn *turn)
{
	struct durable_reader stored = turn->entry.timers;
	uint64_t now_ns = petal_clock_realtime_ns();
	struct durable_timer timer;

	do {
		if (!durable_timer_next(&stored, &timer))
			return TURN_NEEDS_COMMIT;
	} while (timer.token != turn->message.token);
	if (now_ns < timer.armed_ns)
		now_ns = timer.armed_ns;
	if (now_ns < timer.due_ns)
		return arm(turn, &timer, timer.due_ns - now_ns) == 0 &&
				       replace(turn, &timer) == 0 &&
				       turn_seal(turn, 0)
			       ? TURN_NEEDS_COMMIT
			       : TURN_NEEDS_OTHER;
	/* As an ordinary message, it can also be put back from a dead letter. */
	if (!turn_adopt(turn, &(struct durable_message){
				      .role = DURABLE_SEND,
				      .to = turn->public.actor,
				      .method = timer.name,
				      .bytes = timer.message.at,
				      .length = timer.message.left,
			      }))
		return TURN_NEEDS_OTHER;
	turn->fired = timer.name;
	timers_remove(turn, timer.name);
	return TURN_NEEDS_HANDLER;
}
