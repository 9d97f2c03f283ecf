/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A supervisor is an actor, too. It notes what a message tells, and then does
 * all that is due. It ends the children that have to end, and starts the next
 * ones (actors/supervisor/siblings.h says which). Then it waits for more.
 *
 * There may be no memory for what it sends. Then it handles the same message
 * again, later. So it notes each fact once, and what is due stays due until it
 * is done.
 *
 * A crash may damage an actor's state, but not its inbox. Keeping the inbox is
 * optional, because a message may depend on the lost effects of earlier ones.
 * Rejected: sending the messages to the supervisor and back, because new ones
 * would overtake them.
 */
#include "actors/troupe.h"

#include <errno.h>

#include "actors/sched/private.h"
#include "actors/supervisor/siblings.h"
#include "shm/invariant.h"

enum { BEGIN = 1, TICK };

struct child {
	/* first, so that it can be cast to the child */
	struct petal_sibling self;
	/* of the present actor, or the last one */
	struct petal_address address;
	struct petal_address name;
	uint32_t exit; /* TYPE_END or TYPE_KILL, to be sent; or 0 */
};

/* The first message of a supervisor. */
struct beginning {
	const struct petal_troupe_options *options;
	struct petal_address keeper; /* 0: this one is the first of the tree */
};

struct troupe {
	const struct petal_troupe_options *options; /* NULL: it has not begun */
	struct petal_sched *sched;
	struct petal_siblings siblings;
	struct petal_address parent; /* has spawned it; 0: no actor */
	struct petal_address keeper; /* of all names: the first of the tree */
	uint64_t tick_ns;            /* when the next TICK comes */
	bool ends;
	int reason; /* of its end; 0: it was asked to end */
	struct child children[];
};

static_assert(sizeof(struct troupe) + PETAL_TROUPE_CHILDREN_MAX *
					      sizeof(struct child) <=
		      PETAL_SCHED_LENGTH_MAX,
	      "the state of one actor");

static uint64_t now_ns(void)
{
	return now_of(sched_thread);
}

static const struct petal_troupe_child *spec_of(const struct troupe *troupe,
						const struct child *child)
{
	return &troupe->options->children[child - troupe->children];
}

static enum petal_restart_action ask(struct child *child,
				     const struct petal_restart_event *event)
{
	enum petal_restart_action action;

	petal_restart_step(&child->self.restart, now_ns(), event, &action);
	if (action == PETAL_RESTART_TERMINATE)
		child->exit = TYPE_END;
	else if (action == PETAL_RESTART_KILL)
		child->exit = TYPE_KILL;
	return action;
}

/* ---- ends ---- */

/* Asks a marked child to end. To ask again changes nothing. */
static void ask_to_fall(const struct troupe *troupe, struct child *child)
{
	const struct petal_restart_event event = {
		.type = child->self.fall == PETAL_SIBLING_STOP
				? PETAL_RESTART_STOP
				: PETAL_RESTART_RENEW,
		.grace_ns = spec_of(troupe, child)->troupe != NULL
				    ? PETAL_CLOCK_NEVER
				    : troupe->options->grace_ns,
	};

	ask(child, &event);
}

/* Ends the troupe. Only the first reason counts. */
static void go_down(struct troupe *troupe, int reason)
{
	if (!troupe->ends)
		troupe->reason = reason;
	troupe->ends = true;
	petal_siblings_fall(&troupe->siblings, 0, PETAL_SIBLING_STOP, now_ns());
}

static bool is_clean(int reason)
{
	return reason == 0 || reason == -ESHUTDOWN;
}

static void say_end(const struct troupe *troupe, const struct child *child,
		    const struct petal_sched_report *report,
		    enum petal_restart_action action)
{
	const struct petal_troupe_end end = {
		.child = spec_of(troupe, child),
		.report = report,
		.action = action,
	};

	if (troupe->options->say_end != NULL)
		troupe->options->say_end(troupe->options->context, &end);
}

/* From now on, messages to the child's name wait for its successor. */
static void keep_inbox(const struct troupe *troupe, const struct child *child)
{
	if (spec_of(troupe, child)->keeps_inbox && child->name.word != 0)
		sched_lend_name(troupe->sched, child->name,
				sched_successor_of(child->address));
}

/* If there will be no successor, drops the messages that wait for one. */
static int give_inbox_up(const struct troupe *troupe, struct child *child)
{
	int err;

	if (child->self.restart.state != PETAL_RESTART_IS_OVER ||
	    !spec_of(troupe, child)->keeps_inbox || child->address.word == 0)
		return 0;
	err = sched_end_succession(sched_thread, child->address);
	if (err == 0)
		child->address.word = 0;
	return err;
}

/*
 * Gives back the names of a child that will not start again. Do not call this
 * if the whole troupe ends, because it may be started again.
 */
static void give_names_back(const struct troupe *troupe,
			    const struct petal_troupe_child *spec)
{
	const struct petal_troupe_options *below = spec->troupe;

	if (spec->name != NULL)
		sched_give_name_back(troupe->sched, spec->name,
				     petal_sched_self(troupe->sched),
				     troupe->keeper);
	for (uint32_t i = 0; below != NULL && i < below->child_count; i++)
		give_names_back(troupe, &below->children[i]);
}

static void on_ended(struct troupe *troupe, struct child *child,
		     const struct petal_sched_report *report)
{
	const struct petal_restart_event ended = {
		.type = PETAL_RESTART_ENDED,
		.clean = is_clean(report->reason),
	};
	enum petal_sibling_fall fall = child->self.fall;
	enum petal_restart_action action;

	/*
	 * The child has ended before its turn. But it needs the failed child,
	 * so this is no failure of its own.
	 */
	if (fall != PETAL_SIBLING_STANDS)
		ask_to_fall(troupe, child);
	child->self.fall = PETAL_SIBLING_STANDS;
	child->exit = 0;
	action = ask(child, &ended);
	say_end(troupe, child, report, action);
	if (action == PETAL_RESTART_NOTHING)
		keep_inbox(troupe, child);
	if (action == PETAL_RESTART_OVER && !troupe->ends)
		give_names_back(troupe, spec_of(troupe, child));
	else if (action == PETAL_RESTART_GIVE_UP)
		go_down(troupe, ended.clean ? -ECHILD : report->reason);
	else if (action == PETAL_RESTART_NOTHING &&
		 fall == PETAL_SIBLING_STANDS)
		petal_siblings_fall(&troupe->siblings, child->self.id,
				    PETAL_SIBLING_RENEW, now_ns());
}

/*
 * Notes the end of a child once, however often the message comes. No other
 * actor matters, except the one that has spawned the troupe.
 */
static void hear_end(struct troupe *troupe, const struct petal_mail *mail)
{
	const struct petal_sched_report *report = mail->bytes;

	if (petal_address_equal(mail->from, troupe->parent) &&
	    report->reason < 0)
		go_down(troupe, 0);
	for (uint32_t i = 0; i < troupe->options->child_count; i++) {
		struct child *child = &troupe->children[i];

		if (petal_address_equal(mail->from, child->address) &&
		    petal_sibling_lives(&child->self)) {
			on_ended(troupe, child, report);
			return;
		}
	}
}

/* ---- beginnings ---- */

static petal_actor_behave supervise;

static int check(const struct petal_troupe_options *options)
{
	int err = 0;

	if (options->strategy > PETAL_SUPERVISOR_REST_FOR_ONE ||
	    options->child_count < 1 ||
	    options->child_count > PETAL_TROUPE_CHILDREN_MAX)
		return -EINVAL;
	for (uint32_t i = 0; i < options->child_count && err == 0; i++) {
		const struct petal_troupe_child *child = &options->children[i];
		struct petal_restart unused;

		if ((child->actor.behave == NULL) == (child->troupe == NULL) ||
		    (child->keeps_inbox && child->troupe != NULL))
			return -EINVAL;
		err = petal_restart_init(&unused, &child->restart);
	}
	return err;
}

static int spawn_troupe(struct petal_sched *sched,
			const struct petal_troupe_options *options,
			struct petal_address keeper,
			struct petal_address *ret_address)
{
	const struct beginning beginning = { options, keeper };
	const struct petal_sched_spec spec = {
		.behave = supervise,
		.state_bytes = (uint32_t)(sizeof(struct troupe) +
					  options->child_count *
						  sizeof(struct child)),
		.traps_exits = true,
		.linked = true,
		.first = {
			.type = BEGIN,
			.length = sizeof(beginning),
			.bytes = &beginning,
		},
	};
	int err = check(options);

	return err < 0 ? err : petal_sched_spawn(sched, &spec, ret_address);
}

static int spawn_actor(struct troupe *troupe,
		       const struct petal_troupe_child *spec,
		       struct petal_address *address)
{
	struct petal_sched_spec actor = spec->actor;

	actor.linked = true;
	return spec->keeps_inbox
		       ? sched_spawn_successor(sched_thread, &actor, address)
		       : petal_sched_spawn(troupe->sched, &actor, address);
}

static int spawn(struct troupe *troupe, struct child *child)
{
	const struct petal_troupe_child *spec = spec_of(troupe, child);
	int err = spec->troupe == NULL
			  ? spawn_actor(troupe, spec, &child->address)
			  : spawn_troupe(troupe->sched, spec->troupe,
					 troupe->keeper, &child->address);

	if (err == 0 && child->name.word != 0)
		sched_lend_name(troupe->sched, child->name, child->address);
	return err;
}

/* Makes a child wait for its start, as after a restart of all. */
static int prepare(struct troupe *troupe, struct child *child)
{
	const struct petal_restart_event wait = { .type = PETAL_RESTART_RENEW };
	const struct petal_troupe_child *spec = spec_of(troupe, child);

	child->self.id = (uint32_t)(child - troupe->children) + 1;
	/* These options were checked when the troupe was spawned. */
	petal_restart_init(&child->self.restart, &spec->restart);
	ask(child, &wait);
	return spec->name == NULL
		       ? 0
		       : sched_keep_name(troupe->sched, spec->name,
					 petal_sched_self(troupe->sched),
					 troupe->keeper, &child->name);
}

/* The troupe cannot begin without this child. */
static void fail(struct troupe *troupe, const struct child *child, int err)
{
	const struct petal_sched_report report = { .reason = err };

	say_end(troupe, child, &report, PETAL_RESTART_GIVE_UP);
	go_down(troupe, err);
}

static void begin(struct troupe *troupe, const struct petal_mail *mail)
{
	const struct beginning *beginning = mail->bytes;
	const struct petal_troupe_options *options = beginning->options;

	troupe->options = options;
	troupe->sched = sched_thread->sched;
	troupe->parent = mail->from;
	troupe->keeper = beginning->keeper.word != 0
				 ? beginning->keeper
				 : petal_sched_self(troupe->sched);
	troupe->tick_ns = PETAL_CLOCK_NEVER;
	troupe->siblings = (struct petal_siblings){
		.strategy = options->strategy,
		.count = options->child_count,
		.first = &troupe->children[0].self,
		.step_bytes = sizeof(struct child),
	};
	for (uint32_t i = 0; i < options->child_count && !troupe->ends; i++) {
		int err = prepare(troupe, &troupe->children[i]);

		if (err < 0)
			fail(troupe, &troupe->children[i], err);
	}
}

/* ---- what is due ---- */

/*
 * Starts a child that is due. Return: -EAGAIN: there is no memory or place at
 * the moment. Then the child waits on, and has not failed.
 */
static int start(struct troupe *troupe, struct child *child)
{
	const struct petal_restart_event tick = { .type = PETAL_RESTART_TICK };
	bool is_first = child->address.word == 0;
	const struct petal_sched_report report = {
		.reason = spawn(troupe, child),
	};

	if (report.reason == -EAGAIN || (report.reason == -ENOSPC && !is_first))
		return -EAGAIN;
	if (report.reason < 0 && is_first) {
		fail(troupe, child, report.reason);
		return 0;
	}
	ask(child, &tick);
	if (report.reason < 0)
		on_ended(troupe, child, &report);
	return 0;
}

static int start_due(struct troupe *troupe)
{
	int err = 0;

	while (err == 0) {
		uint64_t due_ns = PETAL_CLOCK_NEVER;
		struct child *child = (struct child *)petal_siblings_next(
			&troupe->siblings, &due_ns);

		if (due_ns > now_ns())
			break;
		PETAL_INVARIANT("troupe.child_has_one_actor",
				!petal_sibling_lives(&child->self));
		PETAL_INVARIANT("siblings.none_starts_during_a_fall",
				petal_siblings_last(&troupe->siblings) == NULL);
		err = start(troupe, child);
	}
	return err;
}

/* Asks the last marked child to end. The next one follows when it has ended. */
static void end_last(const struct troupe *troupe)
{
	struct petal_sibling *last = petal_siblings_last(&troupe->siblings);

	if (last != NULL)
		ask_to_fall(troupe, (struct child *)last);
}

/*
 * Deals with a child that was asked to end. @next_ns: lowered to the time when
 * there is more to do.
 */
static int see_to(struct child *child, uint64_t *next_ns)
{
	const struct petal_restart_event tick = { .type = PETAL_RESTART_TICK };
	uint64_t due_ns;
	int err = 0;

	ask(child, &tick);
	if (child->exit != 0)
		err = sched_send_exit(sched_thread, child->address,
				      child->exit);
	/* The child may have ended by itself. Then a message will say so. */
	if (err < 0 && err != -ESRCH)
		return err;
	child->exit = 0;
	due_ns = petal_restart_next_ns(&child->self.restart);
	if (due_ns < *next_ns)
		*next_ns = due_ns;
	return 0;
}

static int wake_at(struct troupe *troupe, uint64_t next_ns)
{
	uint64_t now = now_ns();
	int err;

	if (next_ns >= troupe->tick_ns)
		return 0;
	err = petal_sched_after(troupe->sched,
				next_ns > now ? next_ns - now : 0, TICK, NULL,
				0);
	if (err == 0)
		troupe->tick_ns = next_ns;
	return err;
}

static int do_all(struct troupe *troupe)
{
	uint64_t next_ns = PETAL_CLOCK_NEVER;
	int err = 0, started = start_due(troupe);
	uint32_t living = 0;

	end_last(troupe);
	petal_siblings_next(&troupe->siblings, &next_ns);
	for (uint32_t i = 0; i < troupe->options->child_count && err == 0;
	     i++) {
		struct child *child = &troupe->children[i];

		err = give_inbox_up(troupe, child);
		if (!petal_sibling_lives(&child->self))
			continue;
		living++;
		err = see_to(child, &next_ns);
	}
	if (err == 0 && troupe->ends && living == 0)
		return troupe->reason < 0 ? troupe->reason : PETAL_ACTOR_STOP;
	if (err == 0)
		err = started < 0 ? started : wake_at(troupe, next_ns);
	return err == -EAGAIN ? PETAL_ACTOR_LATER : err;
}

static int supervise(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	struct troupe *troupe = state;

	(void)actor;
	if (troupe->options == NULL)
		begin(troupe, mail);
	else if (mail->type == PETAL_SCHED_STOPPED)
		hear_end(troupe, mail);
	else if (mail->type == PETAL_SCHED_END)
		go_down(troupe, 0);
	if (troupe->tick_ns <= now_ns())
		troupe->tick_ns = PETAL_CLOCK_NEVER;
	return do_all(troupe);
}

int petal_troupe_spawn(struct petal_sched *sched,
		       const struct petal_troupe_options *options,
		       struct petal_address *ret_address)
{
	const struct petal_address nobody = { 0 };

	return spawn_troupe(sched, options, nobody, ret_address);
}
