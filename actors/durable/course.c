/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/durable/course.h"

#include "shm/invariant.h"

/* The pause after a failed try begins here, and grows by a factor of four. */
#define FIRST_PAUSE_NS PETAL_MS(50)
#define LONGEST_PAUSE_NS PETAL_S(30)
#define ROOM_PAUSE_NS PETAL_MS(20)
/* So long a program's request waits for a worker that knows its method. */
#define REQUEST_MS 3000u
#define OFFERS_IN_A_ROW 8u
/* After so many runs that prove nothing, each one counts. */
#define SHARED_MAX 8u

static uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* Tries. */

static uint32_t losses(const struct course *course)
{
	const struct petal_message *taken = course->taken;

	if (taken->ends.returned == UINT16_MAX ||
	    taken->ends.returned > taken->redelivered)
		return (uint32_t)taken->ends.died + taken->ends.late;
	return taken->redelivered - taken->ends.returned;
}

/* The leases that a message may lose before it is a suspect. */
static uint32_t free_losses(const struct course *course)
{
	return (uint32_t)least(2, course->kind->tries - 1);
}

static uint32_t plus_losses(const struct course *course, uint64_t most)
{
	return (uint32_t)least(course->tally.retries +
				       least(losses(course), most),
			       UINT16_MAX);
}

uint32_t course_count(const struct course *course)
{
	uint64_t runs = course->tally.runs;

	/* The present run has not failed. */
	runs -= runs > 0 && course->tally.run == COURSE_RUN_ALONE;
	return plus_losses(course, runs > 0 ? free_losses(course) + runs : 0);
}

uint32_t course_try(const struct course *course)
{
	uint32_t count = course_count(course);
	uint32_t seen = plus_losses(course, free_losses(course));

	return (uint32_t)least(1 + (count > seen ? count : seen),
			       course->kind->tries);
}

static bool is_last_try(const struct course *course)
{
	return course_count(course) + 1 >= course->kind->tries;
}

static bool is_suspect(const struct course *course)
{
	if (course->taken->redelivered == 0 || course->kind->tries == 1)
		return false;
	return (losses(course) >= free_losses(course) &&
		losses(course) > course->tally.cleared) ||
	       (course->reason == DURABLE_WAIT_TIMEOUT && is_last_try(course));
}

bool course_is_recorded(const struct course *course)
{
	return course->kind->tries == 1 || is_suspect(course);
}

uint64_t course_window_ns(const struct course *course)
{
	uint64_t timeout_ns = course->kind->timeout_ns;
	uint32_t shared = course->tally.shared;

	shared -= shared > 0 && course->tally.run == COURSE_RUN_SHARED;
	return least(COURSE_WAIT_NS << 2 * least(shared, SHARED_MAX),
		     timeout_ns > PETAL_KIND_TIMEOUT_NS
			     ? timeout_ns
			     : PETAL_KIND_TIMEOUT_NS);
}

static bool has_waited(const struct course *course)
{
	return course->role == COURSE_REQUEST &&
	       course->tally.waited_ms >= REQUEST_MS;
}

bool course_fails(const struct course *course, int err, bool is_awaited)
{
	return err == STORE_NO_KIND ? is_awaited && has_waited(course)
				    : is_awaited || is_last_try(course);
}

static bool may_share(const struct course *course)
{
	return course->kind->tries > 1 && course->tally.shared < SHARED_MAX;
}

/* Turns the recorded run into one whose loss proves nothing. Returns whether it has. */
static bool share(struct course *course)
{
	struct durable_tally *tally = &course->tally;

	if (tally->run % 2 == 0 || tally->runs == 0 || !may_share(course))
		return false;
	tally->runs--;
	tally->shared++;
	tally->run = COURSE_RUN_SHARED;
	return true;
}

/* The worker has outlived the recorded run, if there is one. Returns whether there is. */
static bool unrecord(struct course *course)
{
	struct durable_tally *tally = &course->tally;

	if (tally->run == COURSE_RUN_ENDED)
		return false;
	--*(tally->run == COURSE_RUN_SHARED ? &tally->shared : &tally->runs);
	tally->run = COURSE_RUN_ENDED;
	if (course->stage >= COURSE_RUNNING)
		tally->cleared = losses(course);
	return true;
}

/* 0.05, 0.2, 0.8, 3.2, 12.8 and then 30 s. */
static uint64_t growing_pause_ns(uint64_t failures)
{
	return least(FIRST_PAUSE_NS << 2 * least(failures - (failures > 0), 5),
		     LONGEST_PAUSE_NS);
}

/* From 20 ms up to 1.3 s. The ring's count serves, because it may have no room for a record. */
static uint64_t room_pause_ns(const struct course *course)
{
	return ROOM_PAUSE_NS << least(course->taken->ends.returned, 6);
}

/* Stages. */

static unsigned enter(struct course *course, enum course_stage stage,
		      uint64_t due_ns)
{
	course->stage = stage;
	course->due_ns = due_ns;
	if (stage == COURSE_GONE)
		course->renew_ns = PETAL_CLOCK_NEVER;
	return 0;
}

static unsigned await(struct course *course, enum course_stage stage,
		      const struct course_scene *scene)
{
	return enter(course, stage, scene->now_ns + COURSE_WAIT_NS);
}

static unsigned end(struct course *course, unsigned orders)
{
	return enter(course, COURSE_GONE, PETAL_CLOCK_NEVER) | orders;
}

static unsigned finish(struct course *course, int error)
{
	course->error = error;
	return enter(course, COURSE_FINISHED, PETAL_CLOCK_NEVER) | COURSE_SEAL;
}

static void renewed(struct course *course, uint64_t now_ns)
{
	course->renew_ns = now_ns + course_lease_ns(course->kind) / 4;
}

/* After a suspension, the record may belong to another worker. */
static bool has_slept(const struct course *course, uint64_t now_ns)
{
	return now_ns >
	       course->renew_ns + course_lease_ns(course->kind) / 4 * 3;
}

static bool is_confirmed(const struct course *course, uint64_t now_ns)
{
	return now_ns <
	       course->confirmed_ns + course->kind->lease_ns + STORE_MARGIN_NS;
}

/* Gives the message back, after its record if that has changed. */
static unsigned release(struct course *course, uint64_t pause_ns, int reason,
			bool has_news, const struct course_scene *scene)
{
	bool is_late = has_slept(course, scene->now_ns) ||
		       (course->stage < COURSE_RUNNING &&
			course->tally.run != COURSE_RUN_ENDED &&
			!is_confirmed(course, scene->now_ns));

	if (course->is_spent)
		return end(course, COURSE_FORFEIT);
	has_news |= unrecord(course);
	course->pause_ns = pause_ns;
	course->release = reason;
	if (!has_news || is_late)
		return end(course, COURSE_RELEASE);
	if (scene->is_away)
		return end(course, COURSE_NOTE | COURSE_RELEASE);
	return await(course, COURSE_NOTING, scene) | COURSE_NOTE;
}

static unsigned give_back(struct course *course, uint64_t pause_ns,
			  const struct course_scene *scene)
{
	if (course->reason == DURABLE_WAIT_RUNNING)
		course->reason = DURABLE_WAIT_STOP;
	return release(course, pause_ns, -ECANCELED, false, scene);
}

/* The one end of deaths, timeouts and transient errors, which the tally has counted. */
static unsigned try_again(struct course *course, enum durable_wait reason,
			  const struct course_scene *scene)
{
	uint32_t count = course_count(course);
	uint64_t pause_ns = course->pause_ns;
	/* Each start of a worker would otherwise use up a try, or repeat a crash. */
	const bool awaits_code = reason == DURABLE_WAIT_ERROR &&
				 pause_ns == 0 &&
				 course->kind->tries == PETAL_KIND_TRIES;

	course->reason = reason;
	/* The next delivery makes the dead letter, because a late handler still has the outputs. */
	if (count >= course->kind->tries)
		pause_ns = 1;
	else if (pause_ns == 0)
		pause_ns = growing_pause_ns((uint64_t)count +
					    course->tally.shared);
	return release(course, pause_ns,
		       awaits_code ? STORE_AWAITS_CODE : -EAGAIN, true, scene);
}

/* A wait that costs no try. Its pause is an eighth of the time so far. */
static unsigned wait_on(struct course *course, const struct course_scene *scene)
{
	struct durable_tally *tally = &course->tally;
	uint64_t pause_ns =
		least(FIRST_PAUSE_NS + PETAL_MS((uint64_t)tally->waited_ms) / 8,
		      LONGEST_PAUSE_NS);

	tally->passes += tally->passes < UINT32_MAX;
	tally->waited_ms = (uint32_t)least(
		tally->waited_ms + pause_ns / PETAL_MS(1), UINT32_MAX);
	return release(course, pause_ns, STORE_AWAITS_CODE, true, scene);
}

static unsigned on_error(struct course *course,
			 const struct course_scene *scene)
{
	unrecord(course);
	course->tally.retries++;
	course->reason = DURABLE_WAIT_ERROR;
	return course_count(course) >= course->kind->tries
		       ? finish(course, -EOWNERDEAD)
		       : try_again(course, DURABLE_WAIT_ERROR, scene);
}

static unsigned offer(struct course *course, enum durable_wait reason,
		      const struct course_scene *scene)
{
	unsigned orders;

	course->is_spent = false;
	course->reason = reason;
	if (!scene->has_abstained &&
	    course->taken->ends.returned % OFFERS_IN_A_ROW !=
		    OFFERS_IN_A_ROW - 1)
		return release(course, 1, -EPROTO, false, scene) |
		       COURSE_ABSTAIN;
	if (reason != DURABLE_WAIT_METHOD)
		return wait_on(course, scene);
	orders = unrecord(course) && !has_slept(course, scene->now_ns)
			 ? COURSE_NOTE
			 : 0;
	return orders | await(course, COURSE_READING_REJECTION, scene);
}

static unsigned line_up(struct course *course, const struct course_scene *scene)
{
	return await(course, scene->is_behind ? COURSE_BEHIND : COURSE_READY,
		     scene);
}

static unsigned admit(struct course *course, const struct course_scene *scene)
{
	return course->taken->redelivered == 0
		       ? line_up(course, scene)
		       : await(course, COURSE_READING_TRIES, scene);
}

static unsigned confirm(struct course *course, const struct course_scene *scene)
{
	course->confirmed_ns = scene->now_ns;
	renewed(course, scene->now_ns);
	return await(course, COURSE_CONFIRMING, scene);
}

/* Events. */

/* A record that still shows a run was left by a worker that is lost. */
static unsigned on_tries(struct course *course,
			 const struct course_scene *scene)
{
	if (course->tally.run == COURSE_RUN_ENDED)
		return line_up(course, scene);
	if (course->taken->ends.last[0].kind == PETAL_END_LATE)
		share(course);
	course->tally.run = COURSE_RUN_ENDED;
	course->reason = DURABLE_WAIT_DEATH;
	return course_count(course) >= course->kind->tries
		       ? line_up(course, scene)
		       : try_again(course, DURABLE_WAIT_DEATH, scene);
}

static unsigned on_confirmed(struct course *course,
			     const struct course_scene *scene)
{
	if (course->tally.run != COURSE_RUN_ENDED)
		return await(course, COURSE_STARTING, scene);
	course->tally.runs++;
	course->tally.run = COURSE_RUN_ALONE;
	course->reason = DURABLE_WAIT_RUNNING;
	if (course->has_company)
		share(course);
	return await(course, COURSE_RECORDING, scene) | COURSE_NOTE;
}

static unsigned on_answer(struct course *course, int result,
			  const struct course_scene *scene)
{
	if (course->stage == COURSE_NOTING)
		return end(course, COURSE_RELEASE);
	if (result == -ESTALE)
		return end(course, 0);
	if (result < 0)
		return give_back(course, COURSE_AGAIN_NS, scene);
	switch (course->stage) {
	case COURSE_READING_ID:
		course->is_repeat = result > 0;
		if (course->is_repeat && course->role == COURSE_SEND)
			return await(course, COURSE_READING_CLAIM, scene);
		if (course->is_repeat)
			return line_up(course, scene);
		return scene->is_crowded
			       ? give_back(course, room_pause_ns(course), scene)
			       : admit(course, scene);
	case COURSE_READING_CLAIM:
		return line_up(course, scene);
	case COURSE_READING_TRIES:
		return on_tries(course, scene);
	case COURSE_READING_JOURNAL:
		return result > 0 ? await(course, COURSE_READY, scene)
				  : on_error(course, scene);
	case COURSE_CONFIRMING:
		return on_confirmed(course, scene);
	case COURSE_RECORDING:
		/* A successor could have missed the record only if the lease has ended since. */
		return result != COURSE_AFTER_SPLIT &&
				       is_confirmed(course, scene->now_ns)
			       ? await(course, COURSE_STARTING, scene)
			       : confirm(course, scene);
	case COURSE_READING_REJECTION:
		if (result > 0 || has_waited(course))
			return finish(course, -EREMOTEIO);
		return wait_on(course, scene);
	default:
		return 0;
	}
}

static unsigned on_open(struct course *course, enum course_need need,
			const struct course_scene *scene)
{
	if (need == COURSE_NEEDS_COMMIT)
		return enter(course, COURSE_FINISHED, PETAL_CLOCK_NEVER);
	if (need == COURSE_NEEDS_VERSION)
		return offer(course, DURABLE_WAIT_VERSION, scene);
	if (need == COURSE_NEEDS_REJECTION)
		return finish(course, -EREMOTEIO);
	if (course_count(course) >= course->kind->tries)
		return finish(course, -EOWNERDEAD);
	if (need == COURSE_NEEDS_JOURNAL)
		return await(course, COURSE_READING_JOURNAL, scene);
	if (need == COURSE_NEEDS_METHOD)
		return offer(course, DURABLE_WAIT_METHOD, scene);
	if (is_suspect(course))
		return enter(course, COURSE_ISOLATING,
			     scene->now_ns + course_window_ns(course));
	return course_is_recorded(course)
		       ? confirm(course, scene)
		       : await(course, COURSE_STARTING, scene);
}

static unsigned on_timeout(struct course *course,
			   const struct course_scene *scene)
{
	bool was_alone = course->tally.run == COURSE_RUN_ALONE;
	bool is_proven = was_alone || !is_last_try(course);

	unrecord(course);
	course->pause_ns = 0;
	course->reason = DURABLE_WAIT_TIMEOUT;
	if (is_proven || !may_share(course))
		course->tally.retries++;
	else
		course->tally.shared++;
	if (course->is_spent && !has_slept(course, scene->now_ns))
		return end(course, COURSE_NOTE | COURSE_FORFEIT);
	return try_again(course, DURABLE_WAIT_TIMEOUT, scene);
}

/* A program that stops closes what its handlers need, so the stop may be the cause of an error. */
static bool is_excused(const struct course *course, int result,
		       const struct course_scene *scene)
{
	return scene->is_stopping && !course->is_spent &&
	       (result == -EAGAIN || result == -EINTR ||
		course->role == COURSE_SEND);
}

static unsigned on_result(struct course *course, int result,
			  const struct course_scene *scene)
{
	if (scene->now_ns >= course->due_ns)
		return on_timeout(course, scene);
	if (result == 0)
		return finish(course, 0);
	if (result == -ENOSYS)
		return offer(course, DURABLE_WAIT_METHOD, scene);
	if (result != -EREMOTEIO &&
	    (course->kind->retry == PETAL_RETRY_ERRORS ||
	     !(scene->is_awaited || course->is_spent)))
		result = -EAGAIN;
	if (is_excused(course, result, scene))
		return give_back(course,
				 course->pause_ns + (course->pause_ns == 0),
				 scene);
	return result == -EAGAIN ? on_error(course, scene)
				 : finish(course, -EREMOTEIO);
}

static unsigned on_refusal(struct course *course, int err,
			   const struct course_scene *scene)
{
	if (err == 0)
		return enter(course, COURSE_FINISHED, PETAL_CLOCK_NEVER);
	if (course->is_spent)
		return await(course, COURSE_POSTPONED, scene);
	if (err == STORE_NO_KIND) {
		course->reason = DURABLE_WAIT_KIND;
		return wait_on(course, scene);
	}
	if (!is_passing(err) && !is_last_try(course))
		return on_error(course, scene);
	if (err != -ENOBUFS && err != -ENOMEM)
		return give_back(course, COURSE_AGAIN_NS, scene);
	course->reason = DURABLE_WAIT_ROOM;
	return release(course, room_pause_ns(course), err, true, scene);
}

/* The stage's time is over. */
static unsigned on_due(struct course *course, const struct course_scene *scene)
{
	switch (course->stage) {
	case COURSE_RUNNING:
		return on_timeout(course, scene);
	case COURSE_POSTPONED:
		return enter(course, COURSE_FINISHED, PETAL_CLOCK_NEVER);
	case COURSE_BEHIND:
	case COURSE_READY:
	case COURSE_STARTING:
		return give_back(course, 1, scene);
	case COURSE_ISOLATING:
		if (scene->is_away)
			return give_back(course, 1, scene);
		course->has_company = true;
		return confirm(course, scene);
	default:
		/* A slow store is no reason to give up, but another actor's slow handler is. */
		if (!scene->is_away)
			return await(course, course->stage, scene);
		return course->stage == COURSE_NOTING
			       ? end(course, COURSE_RELEASE)
			       : give_back(course, 1, scene);
	}
}

static unsigned on_tick(struct course *course, const struct course_scene *scene)
{
	unsigned orders =
		scene->now_ns >= course->due_ns ? on_due(course, scene) : 0;

	if (scene->now_ns < course->renew_ns)
		return orders;
	renewed(course, scene->now_ns);
	return orders | COURSE_RENEW;
}

unsigned course_step(struct course *course, enum course_event event,
		     int64_t value, const struct course_scene *scene)
{
	enum course_stage stage = course->stage;

	if (stage == COURSE_GONE)
		return 0;
	switch (event) {
	case COURSE_ARRIVED:
		renewed(course, scene->now_ns);
		return value ? await(course, COURSE_READING_ID, scene)
			     : admit(course, scene);
	case COURSE_ANSWERED:
		return on_answer(course, (int)value, scene);
	case COURSE_UNBLOCKED:
		return stage == COURSE_BEHIND
			       ? enter(course, COURSE_READY, course->due_ns)
			       : 0;
	case COURSE_OPENED:
		return on_open(course, (enum course_need)value, scene);
	case COURSE_ISOLATED:
		return confirm(course, scene);
	case COURSE_JOINED:
		return stage == COURSE_RUNNING && share(course) ? COURSE_NOTE
								: 0;
	case COURSE_BEGUN:
		PETAL_INVARIANT("course.records_before_it_begins",
				course->tally.run != COURSE_RUN_ENDED ||
					!course_is_recorded(course));
		course->is_spent = course->kind->tries == 1;
		return enter(course, COURSE_RUNNING,
			     scene->now_ns + course->kind->timeout_ns +
				     STORE_MARGIN_NS);
	case COURSE_EXTENDED:
		/* The time of a later stage is not the turn's timeout. */
		if (stage > COURSE_RUNNING)
			return 0;
		if (scene->now_ns >= course->due_ns)
			return on_timeout(course, scene);
		return enter(course, COURSE_RUNNING,
			     scene->now_ns + (uint64_t)value + STORE_MARGIN_NS);
	case COURSE_RETURNED:
		return on_result(course, (int)value, scene);
	case COURSE_SENT:
		return enter(course, COURSE_COMMITTING, PETAL_CLOCK_NEVER);
	case COURSE_REFUSED:
		return on_refusal(course, (int)value, scene);
	case COURSE_COMMITTED:
		return end(course, 0);
	case COURSE_TICK:
		return on_tick(course, scene);
	case COURSE_RECALLED:
		return stage == COURSE_NOTING || stage == COURSE_COMMITTING
			       ? 0
			       : give_back(course, (uint64_t)value, scene);
	case COURSE_CLOSED:
		if (stage != COURSE_RUNNING)
			return 0;
		course->reason = DURABLE_WAIT_STOP;
		return course->is_spent ? finish(course, -EOWNERDEAD)
					: give_back(course, 1, scene);
	case COURSE_REVOKED:
		/* A renewal also fails after the turn's own commit. */
		return stage == COURSE_COMMITTING ? 0 : end(course, 0);
	}
	return 0;
}
