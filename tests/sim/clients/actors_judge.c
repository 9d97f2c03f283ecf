/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for durable actors. They see only what handlers, callers and readers are told. */
#include "tests/sim/clients/actors.h"

/* So many tries of a message may be lost for a cause that has nothing to do with it. */
#define SHARED_TRIES 2u
/* A death or a hang may prove nothing so often, because other turns ran beside it. */
#define UNPROVEN_RUNS 8u
/* Young ids and unread answers may take half the budget, and other values the rest. */
#define CROWDING_BYTES (24u << 10)
#define ID_BYTES 384u
#define YOUNG_NS PETAL_S(320)
#define UNREAD_BYTES 128u
#define UNREAD_NS PETAL_S(5)

static SIM_LIST(struct message *) messages;
static SIM_LIST(struct run *) runs;
static struct actor {
	struct run root;
	struct run *last; /* that is known to have taken effect; NULL: the root */
	struct message *timer;
	struct sender sender;
} actors[ACTORS];

struct message *ledger_add(unsigned actor, struct run *source)
{
	struct message *message = os_zeros(sizeof(*message));

	*SIM_PUSH(messages) = message;
	message->number = message->repeated = (uint32_t)messages.count;
	message->actor = actor;
	message->source = source;
	message->sent_ns = os_now_ns();
	return message;
}

static uint32_t read_number(const void *bytes, size_t length, size_t most)
{
	uint32_t number = 0;

	if (length == sizeof(number))
		memcpy(&number, bytes, sizeof(number));
	SIM_EXPECT(sim_current, number > 0 && number <= most,
		   "a program gets bytes that nobody has written");
	return number;
}

struct message *ledger_message(const void *bytes, size_t length)
{
	return messages.at[read_number(bytes, length, messages.count) - 1];
}

struct sender *ledger_sender(unsigned actor)
{
	return &actors[actor].sender;
}

uint32_t ledger_count(void)
{
	return (uint32_t)messages.count;
}

static struct run *run_of(unsigned actor, const void *bytes, size_t length)
{
	struct run *run;

	if (length == 0)
		return &actors[actor].root;
	run = runs.at[read_number(bytes, length, runs.count) - 1];
	SIM_EXPECT(sim_current, run->message->actor == actor,
		   "actor %u has the bytes of another one", actor);
	return run;
}

static bool is_calm_since(uint64_t since_ns)
{
	return plan.calm_ns != 0 && plan.calm_ns <= since_ns;
}

/* Effects. */

static void judge_order(const struct message *message)
{
	uint32_t *latest = &message->sender->latest[message->actor];

	judge(message->repeated >= *latest, "order",
	      "message %u takes effect after message %u of its sender",
	      message->number, *latest);
	if (*latest < message->number)
		*latest = message->number;
}

static void follow_timer(struct actor *actor, const struct run *run)
{
	judge(!run->message->is_replaced, "timer",
	      "timer %u fires, and was replaced", run->message->number);
	if (run->timer == NULL)
		return;
	if (actor->timer != NULL && actor->timer->effect == NULL) {
		actor->timer->is_replaced = true;
		met->replaced_timers++;
	}
	actor->timer = run->timer;
}

static void note_effect(struct run *run)
{
	struct message *message = run->message;
	struct actor *actor;

	if (message == NULL || run->known_ns != 0)
		return;
	note_effect(run->parent);
	actor = &actors[message->actor];
	judge(!run->is_void, "definite",
	      "run %u of message %u has failed, and taken effect", run->number,
	      message->number);
	judge(!message->has_failed && message->dead_ns == 0, "definite",
	      "message %u has ended with an error, and taken effect",
	      message->number);
	judge(message->effect == NULL, "once", "message %u has two effects",
	      message->number);
	judge(run->parent->child == NULL, "fold",
	      "run %u and another one have changed the same state",
	      run->number);
	run->known_ns = os_now_ns();
	message->effect = run->parent->child = actor->last = run;
	if (message->sender != NULL)
		judge_order(message);
	follow_timer(actor, run);
	met->actor_turns++;
	met->long_turns += message->work_ns > plan_lease_ns();
	met->retried_turns += message->failed_runs > 0;
	met->actor_timers += message->role == TIMER;
}

static void judge_fresh(unsigned actor, struct run *run, uint64_t begun_ns)
{
	const struct run *known = actors[actor].last;

	while (known != NULL && known->known_ns >= begun_ns)
		known = known->parent;
	judge(known == NULL || run->depth >= known->depth, "lost",
	      "actor %u is back at its state %u", actor, run->depth);
	note_effect(run);
}

void judge_read(unsigned actor, const void *bytes, size_t length,
		uint64_t begun_ns)
{
	judge_fresh(actor, run_of(actor, bytes, length), begun_ns);
}

/* Runs. */

/* Whether a turn with an id may have found no room, in or before the run @last. */
static bool may_lack_room(const struct run *last)
{
	unsigned bytes = 0;
	bool has_id = false;

	for (size_t i = 0; i < messages.count; i++) {
		const struct message *message = messages.at[i];

		if (message->last == NULL)
			continue;
		if (!message->has_id) {
			if (message->timed_out_ns != 0 &&
			    message->timed_out_ns + UNREAD_NS > last->begun_ns)
				bytes += UNREAD_BYTES;
			continue;
		}
		if (message->last->begun_ns + YOUNG_NS > last->begun_ns)
			bytes += ID_BYTES;
		has_id |= message->actor == last->message->actor &&
			  message->last->begun_ns >= last->begun_ns;
	}
	return has_id && bytes >= CROWDING_BYTES;
}

/* Only its own failure, a fault or a full budget lets a message run again. A stop does not. */
static void judge_repetition(const struct server *server,
			     const struct message *message)
{
	const struct run *last = message->last;

	judge(message->actor >= ONCE_ACTORS, "at most once",
	      "message %u has one try, and runs again", message->number);
	if (!is_calm_since(last->begun_ns) || server->has_slept ||
	    may_lack_room(last))
		return;
	judge(last->has_flaw || last->server->is_harmed ||
		      (message->is_rejected && last->server->is_stopping),
	      last->server->is_stopping ? "stop" : "repeat",
	      "message %u runs again, although nothing has happened to %s",
	      message->number, last->server->program->name);
	judge(os_now_ns() + PETAL_MS(1) >= last->retry_ns ||
		      !is_calm_since(message->sent_ns) ||
		      last->server->is_stopping || last->server->is_harmed,
	      "pause", "message %u runs again too early", message->number);
	judge(!is_calm_since(message->sent_ns) ||
		      message->failed_runs <
			      plan.tries + (message->flaw == FLAW_TRANSIENT
						    ? 0
						    : UNPROVEN_RUNS),
	      "poison", "message %u runs again after %u failures",
	      message->number, message->failed_runs);
}

struct run *judge_run(struct server *server, struct petal_turn *turn,
		      struct message *message)
{
	struct run *run = os_zeros(sizeof(*run));

	if (message->source != NULL)
		note_effect(message->source);
	judge(message->source != NULL || message->calls > 0, "definite",
	      "message %u runs, and was refused", message->number);
	judge(os_now_ns() + PETAL_MS(1) >= message->due_ns, "timer",
	      "timer %u fires too early", message->number);
	judge(!plan.has_versions || turn->version <= server->release, "version",
	      "%s gets a state of version %u", server->program->name,
	      turn->version);
	judge(turn->tries <= 1 + message->failed_runs ||
		      !is_calm_since(message->sent_ns) ||
		      plan.harm_ns > plan.calm_ns,
	      "stop", "message %u has try %u after %u failures",
	      message->number, turn->tries, message->failed_runs);
	if (message->last != NULL)
		judge_repetition(server, message);
	*run = (struct run){
		.number = (uint32_t)runs.count + 1,
		.message = message,
		.server = server,
		.turn = turn,
		.parent =
			run_of(message->actor, turn->state, turn->state_length),
		.begun_ns = os_now_ns(),
		.has_flaw = message->failed_runs < message->failures,
	};
	run->depth = run->parent->depth + 1;
	*SIM_PUSH(runs) = message->last = run;
	message->runs++;
	message->failed_runs += run->has_flaw;
	return run;
}

void judge_cancel(struct run *run)
{
	judge(run->has_flaw || run->server->is_harmed ||
		      !is_calm_since(run->begun_ns),
	      "repeat", "run %u is cancelled without a cause", run->number);
	run->is_void = true;
}

/* Ends. */

static void judge_answer(struct message *message, const void *bytes,
			 size_t length)
{
	struct run *run = run_of(message->actor, bytes, length);

	SIM_EXPECT(sim_current, run->message == message,
		   "message %u gets the answer of another one",
		   message->number);
	if (message->role == LOOKUP)
		judge_fresh(message->actor, run->parent, message->sent_ns);
	else
		note_effect(run);
}

/* Whether the message may have used up its tries. */
static bool may_be_spent(const struct message *message)
{
	const struct run *last = message->last;

	/* An only run is recorded before it begins, so its worker may die in between. */
	if (message->actor < ONCE_ACTORS)
		return !is_calm_since(message->sent_ns) ||
		       plan.harm_ns >= message->sent_ns ||
		       (last != NULL && last->has_flaw);
	return (is_calm_since(message->sent_ns) ? message->failed_runs
						: message->runs) +
		       SHARED_TRIES >=
	       plan.tries;
}

/* Only a program's request gives up on an unknown method. */
static bool may_be_rejected(const struct message *message)
{
	return (message->is_rejected && message->runs > 0) ||
	       (message->release > 0 && message->role == ASK &&
		message->source == NULL);
}

/* A caller that waits gets the failure, so it is no dead letter. */
static bool is_awaited(const struct message *message)
{
	return message->role == ASK &&
	       (message->source != NULL ||
		os_now_ns() + PETAL_MS(1) < message->deadline_ns);
}

static void note_failure(struct message *message)
{
	judge(message->effect == NULL, "definite",
	      "message %u has taken effect, and ends with an error",
	      message->number);
	message->has_failed = true;
}

void judge_outcome(struct message *message, int error, const void *bytes,
		   size_t length)
{
	switch (error) {
	case 0:
		message->is_accepted |= message->role != LOOKUP;
		if (bytes != NULL)
			judge_answer(message, bytes, length);
		break;
	case -EREMOTEIO:
		judge(may_be_rejected(message), "error",
		      "message %u fails without a cause: %.*s", message->number,
		      (int)length, (const char *)bytes);
		note_failure(message);
		break;
	case -EOWNERDEAD:
		message->is_accepted = true;
		judge(message->effect == NULL && may_be_spent(message),
		      "healthy", "message %u is given up after %u runs: %.*s",
		      message->number, message->runs, (int)length,
		      (const char *)bytes);
		note_failure(message);
		break;
	case -EAGAIN:
	case -EDQUOT:
		judge(--message->calls > 0 || message->effect == NULL,
		      "definite", "message %u has taken effect, and is refused",
		      message->number);
		break;
	default:
		judge(error == -ETIMEDOUT || (error == -ENODATA &&
					      !is_calm_since(message->sent_ns)),
		      "error", "the call for message %u ends with %d: %.*s",
		      message->number, error, (int)length, (const char *)bytes);
	}
}

void judge_dead_letter(struct message *message, uint64_t time_ns,
		       const char *reason)
{
	if (message->dead_ns == time_ns)
		return;
	judge(message->dead_ns == 0 && message->effect == NULL, "once",
	      "message %u has ended, and becomes a dead letter",
	      message->number);
	judge((may_be_rejected(message) || may_be_spent(message)) &&
		      !is_awaited(message),
	      "healthy", "message %u is a dead letter after %u runs: %s",
	      message->number, message->runs, reason);
	message->dead_ns = time_ns;
	met->poison_letters += message->failures == POISON;
}

/* A request that has run exists, unless two memories were lost. Its error may be unread. */
static bool must_end(const struct message *message)
{
	if (message->is_replaced || message->role == LOOKUP)
		return false;
	if (message->source != NULL)
		return message->source->known_ns != 0;
	return message->is_accepted ||
	       (message->runs > 0 && message->sent_ns > plan.blackout_ns &&
		message->sent_ns > sim_current->cold_ns &&
		!(message->role == ASK &&
		  (message->is_rejected || message->release > 0 ||
		   may_be_spent(message))));
}

const struct message *judge_open_message(void)
{
	for (size_t i = 0; i < messages.count; i++) {
		const struct message *message = messages.at[i];

		if (message->effect == NULL && message->dead_ns == 0 &&
		    !message->has_failed && must_end(message))
			return message;
	}
	return NULL;
}
