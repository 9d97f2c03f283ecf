/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/balance/lag.h"

#include <string.h>
#include <sys/param.h>

#include "shm/invariant.h"

#define PATIENCE_NS PETAL_S(1)
#define RELAPSE_NS (3 * DAEMON_LAG_SAMPLE_NS)
#define STEP_MOST_NS \
	(4 * DAEMON_LAG_SAMPLE_NS) /* a longer pause is the primary's own */
#define PROBATION_NS PETAL_S(10)
#define PAUSE_LEAST_NS PETAL_S(2)
#define PAUSE_MOST_NS PETAL_S(4)
#define OVERLOAD_NS PETAL_S(30) /* the ring keeps all members for so long */
#define STUCK_RETURNS 2u

static uint64_t pos_of(const struct daemon_lag_member *m, bool with_disk)
{
	return with_disk ? MIN(m->memory_pos, m->disk_pos) : m->memory_pos;
}

/* How far both members other than @i are; 0: one of them is missing. */
static uint64_t others_pos(const struct daemon_lag_sample *s, unsigned i,
			   bool with_disk)
{
	const struct daemon_lag_member *a =
		&s->members[(i + 1) % PETAL_LOG_MEMBERS];
	const struct daemon_lag_member *b =
		&s->members[(i + 2) % PETAL_LOG_MEMBERS];

	return a->is_present && b->is_present
		       ? MIN(pos_of(a, with_disk), pos_of(b, with_disk))
		       : 0;
}

static bool others_keep_up(const struct daemon_lag *lag,
			   const struct daemon_lag_sample *s, unsigned i)
{
	return others_pos(s, i, true) >= MAX(lag->last.accepted_pos, 1);
}

static bool lags(const struct daemon_lag *lag,
		 const struct daemon_lag_sample *s, unsigned i, bool with_disk)
{
	return pos_of(&s->members[i], with_disk) <
	       others_pos(&lag->last, i, with_disk);
}

/* Queues then work in a small part of the ring: see fabric/log/backpressure.h. */
static bool is_crowded(const struct daemon_lag_sample *s)
{
	return s->accepted_pos - s->head_pos >= s->data_bytes / 8 * 3;
}

/* Whether the ring needs the memory that a member at @pos keeps, until it reaches @end_pos. */
static bool is_far_behind(const struct daemon_lag_sample *s, uint64_t pos,
			  uint64_t end_pos)
{
	return end_pos >= pos + s->data_bytes / 8 ||
	       (is_crowded(s) && end_pos > pos);
}

static bool holds_up(const struct daemon_lag *lag,
		     const struct daemon_lag_sample *s, unsigned i)
{
	const struct daemon_lag_member *m = &s->members[i];
	uint64_t pos = others_pos(s, i, true);

	if (!m->is_present || !others_keep_up(lag, s, i))
		return false;
	/* No detachment can show that the others are faster, so they have to be idle. */
	if (!m->is_spare && pos < s->accepted_pos)
		return false;
	/* A backlog takes time to copy, so only finished records count while that goes on. */
	if (m->is_joining && (m->memory_pos >= pos ||
			      m->memory_pos != lag->last.members[i].memory_pos))
		pos = MIN(pos, s->trim_pos);
	else if ((m->owes_pack && lag->last.members[i].owes_pack) ||
		 (s->level != PETAL_LEVEL_NONE &&
		  lags(lag, s, i, s->level == PETAL_LEVEL_DISK3)))
		return true;
	return lags(lag, s, i, true) && is_far_behind(s, pos_of(m, true), pos);
}

static void note_pace(struct daemon_lag *lag, const struct daemon_lag_sample *s,
		      unsigned i, uint64_t step_ns)
{
	const struct daemon_lag_member *m = &s->members[i];
	const struct daemon_lag_member *was = &lag->last.members[i];

	if (lag->scores_ns[i] == 0) {
		lag->paces[i] = (struct daemon_lag_pace){ 0 };
	} else if (m->is_present && m->met_ns == was->met_ns &&
		   was->is_present && pos_of(m, true) >= pos_of(was, true)) {
		lag->paces[i].bytes += pos_of(m, true) - pos_of(was, true);
		lag->paces[i].ns += step_ns;
	}
}

/* Return: the member that holds up the ring, or -1. */
static int score(struct daemon_lag *lag, const struct daemon_lag_sample *s,
		 uint64_t step_ns)
{
	int holder = -1;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint64_t *ns = &lag->scores_ns[i];
		/* A member that stalls for more than a fifth of the time is slow, too. */
		uint64_t less_ns = others_keep_up(lag, s, i) ? step_ns / 4
							     : step_ns;

		note_pace(lag, s, i, step_ns);
		if (holds_up(lag, s, i)) {
			/* The first sample of a delay was too early to show it. */
			*ns += lag->holders >> i & 1 ? step_ns : 2 * step_ns;
			*ns = MIN(*ns, PATIENCE_NS);
			holder = (int)i;
		} else {
			*ns -= MIN(*ns, less_ns);
		}
	}
	lag->holders = holder < 0 ? 0 : 1u << holder;
	return holder;
}

static void detach(struct daemon_lag *lag, const struct daemon_lag_sample *s)
{
	uint64_t due_ns = lag->since_ns + s->out_ns;

	/* A trial is too short to show the member's pace. */
	if (lag->detachments == 0)
		lag->with = lag->paces[lag->member];
	lag->state = DAEMON_LAG_DETACHED;
	lag->until_ns = s->now_ns + (lag->detachments++ == 0 ? PAUSE_LEAST_NS
							     : PAUSE_MOST_NS);
	/* One trial decides on the replacement. */
	if (due_ns > s->now_ns)
		lag->until_ns = MIN(lag->until_ns,
				    MAX(due_ns, s->now_ns + PAUSE_LEAST_NS));
	lag->without = (struct daemon_lag_pace){ 0 };
	lag->strained_ns = 0;
	memset(lag->scores_ns, 0, sizeof(lag->scores_ns));
}

/* A member on trial begins far behind, and stays so while the ring runs at its limit. */
static bool is_catching_up(const struct daemon_lag *lag, unsigned i)
{
	const struct daemon_lag_pace *pace = &lag->paces[i];

	return lag->state == DAEMON_LAG_SLOW && lag->member == i &&
	       lag->detachments > 0 && lag->alone.bytes > 0 &&
	       pace->bytes > 0 &&
	       (double)pace->bytes * (double)lag->alone.ns >=
		       0.8 * (double)lag->alone.bytes * (double)pace->ns;
}

static bool judge(struct daemon_lag *lag, const struct daemon_lag_sample *s,
		  uint64_t step_ns)
{
	int i = score(lag, s, step_ns);
	const struct daemon_lag_member *m = &s->members[MAX(i, 0)];

	if (lag->state == DAEMON_LAG_SLOW && s->now_ns >= lag->until_ns)
		lag->state = DAEMON_LAG_EVEN;
	if (i < 0 || is_catching_up(lag, (unsigned)i) ||
	    lag->scores_ns[i] <
		    (m->is_suspect && m->is_spare ? RELAPSE_NS : PATIENCE_NS) ||
	    (lag->state == DAEMON_LAG_EVEN && s->now_ns < lag->until_ns))
		return false;
	if (lag->state == DAEMON_LAG_EVEN || lag->member != (unsigned)i) {
		lag->since_ns = s->now_ns;
		lag->detachments = 0;
	}
	lag->state = DAEMON_LAG_SLOW;
	lag->member = (unsigned)i;
	lag->is_disk = !lags(lag, s, lag->member, false);
	lag->until_ns = s->now_ns + PROBATION_NS;
	if (m->is_spare)
		detach(lag, s);
	return true;
}

/* Whether the ring is still at its limit, at less than twice the detached member's rate. */
static bool is_overloaded(struct daemon_lag *lag,
			  const struct daemon_lag_sample *s, uint64_t step_ns)
{
	struct daemon_lag_pace *pace = &lag->without;
	bool is_over;

	pace->bytes += s->accepted_pos - lag->last.accepted_pos;
	pace->ns += s->now_ns - lag->last.now_ns;
	/* Consumers can crowd a ring, too. Then its members have nothing to do. */
	if (!others_keep_up(lag, s, lag->member) ||
	    is_far_behind(s, others_pos(s, lag->member, true), s->accepted_pos))
		lag->strained_ns += step_ns;
	if (pace->ns < PAUSE_LEAST_NS)
		return false;
	is_over = lag->strained_ns > pace->ns / 2 &&
		  (double)pace->bytes * (double)lag->with.ns <
			  2 * (double)lag->with.bytes * (double)pace->ns;
	lag->alone = *pace;
	*pace = (struct daemon_lag_pace){ 0 };
	lag->strained_ns = 0;
	return is_over;
}

static void step_detached(struct daemon_lag *lag,
			  const struct daemon_lag_sample *s, uint64_t step_ns)
{
	if (is_overloaded(lag, s, step_ns)) {
		lag->state = DAEMON_LAG_EVEN;
		lag->until_ns = s->now_ns + OVERLOAD_NS;
	} else if (s->now_ns >= lag->until_ns ||
		   !s->members[lag->member].is_spare) {
		lag->state = DAEMON_LAG_SLOW;
		lag->until_ns = s->now_ns + PROBATION_NS;
	}
}

/* The highest position in the memory of a backup. */
static uint64_t copied_pos(const struct daemon_lag_sample *s)
{
	return MAX(s->members[(s->self + 1) % PETAL_LOG_MEMBERS].memory_pos,
		   s->members[(s->self + 2) % PETAL_LOG_MEMBERS].memory_pos);
}

static void count_returns(struct daemon_lag *lag,
			  const struct daemon_lag_sample *s)
{
	bool waits = copied_pos(s) < s->accepted_pos &&
		     copied_pos(s) == copied_pos(&lag->last);

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (!waits)
			lag->returns[i] = 0;
		else if (s->members[i].met_ns != lag->last.members[i].met_ns)
			lag->returns[i] += s->members[i].met_ns != 0;
	}
}

static void note_copying(struct daemon_lag *lag,
			 const struct daemon_lag_sample *s)
{
	lag->is_behind = copied_pos(s) < lag->last.accepted_pos;
	lag->copied_bytes = 0;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct daemon_lag_member *m = &s->members[i];
		const struct daemon_lag_member *was = &lag->last.members[i];

		if (i == s->self)
			continue;
		lag->is_behind &= m->is_present;
		if (m->is_present && was->is_present &&
		    m->memory_pos > was->memory_pos)
			lag->copied_bytes += m->memory_pos - was->memory_pos;
	}
}

bool replica_lag_step(struct daemon_lag *lag, const struct daemon_lag_sample *s)
{
	uint64_t step_ns = MIN(s->now_ns - lag->last.now_ns, STEP_MOST_NS);
	bool is_proven = false;

	count_returns(lag, s);
	note_copying(lag, s);
	if (lag->state == DAEMON_LAG_DETACHED)
		step_detached(lag, s, step_ns);
	else
		is_proven = judge(lag, s, step_ns);
	PETAL_INVARIANT("lag.detached_member_is_spare",
			lag->state != DAEMON_LAG_DETACHED ||
				s->members[lag->member].is_spare);
	lag->last = *s;
	return is_proven;
}

bool replica_lag_is_idle(const struct daemon_lag *lag)
{
	const struct daemon_lag_sample *s = &lag->last;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct daemon_lag_member *m = &s->members[i];

		if (lag->scores_ns[i] != 0 || m->owes_pack ||
		    (m->is_present && pos_of(m, true) < s->accepted_pos))
			return false;
	}
	return lag->state == DAEMON_LAG_EVEN &&
	       copied_pos(s) >= s->accepted_pos;
}

bool replica_lag_is_stuck(const struct daemon_lag *lag)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct daemon_lag_member *m = &lag->last.members[i];

		if (i != lag->last.self &&
		    (lag->returns[i] < STUCK_RETURNS || !m->is_present))
			return false;
	}
	return true;
}
