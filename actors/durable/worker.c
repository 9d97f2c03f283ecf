/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A take gives messages of different keys. Their turns run one after the other, and share a commit:
 *
 *    take -> (check the id) -> ready -> running -> finished -> commit
 *
 * Always true: only what a message's own handler has done with it makes it a dead letter. So each
 * path that ends a turn without its handler's verdict gives the message back. The exception is a
 * spent turn, whose kind has one try: once its handler has begun, only -ENOSYS lets it run again.
 *
 * Failures:
 * - The store refuses a commit, for example because of one stale lease. Each turn is then sent
 *   alone. That is also safe after an unknown outcome, because a receipt works only once.
 * - A handler is slow. A take gets only about 10 ms of work, and a message that has waited for a
 *   quarter of its lease goes back. The leases of turns that wait for the store are extended, as
 *   are those that may have begun while the program kept the thread.
 * - Ids and unread answers crowd the ring's budget. Messages with ids go back for a while. The
 *   others go on, with answers that expire soon.
 * - A long answer finds no room for its lifetime. It gets a brief one, and its id stays.
 * - Values that expire leave no room for a state. The message goes back, too. But ids stay for
 *   minutes, so an asker without an id soon gets -EDQUOT, as if states had filled the budget.
 *   A spent turn keeps its lease instead, and repeats its commit.
 * - A handler kills or hangs its worker. All messages of that worker then have one more lost lease.
 *   A message with two of them is a suspect, and runs only while the process has no other turn.
 *   So only the cause loses more leases, and becomes a dead letter. After the loss of one worker,
 *   the others go on at full speed.
 * - A message hangs one replacement after the other, and is always the first in its queue. So a new
 *   worker delays a message whose lease has expired, and serves the backlog first. Older workers
 *   do not, because that would prolong the takeover from a lost host.
 * - Asynchronous work hangs, and the program reports it, or another handle of the command hangs.
 *   The worker then begins only provisional turns (watch.h), and only while a protected one runs.
 * - A long turn keeps a suspect from being alone. After one lease, the suspect runs beside it. A
 *   death in such a shared run is not held against the suspect, but doubles its next wait. The
 *   worker begins no turn meanwhile, so the wait finally outlasts the long turns. A shared run that
 *   exceeds its lease does count, if its worker is awake to see that.
 * - A worker that is suspended, cut off or busy loses the lease of whatever its take gets. That
 *   proves nothing. Only the runs of a suspect's handler do, and the store counts them:
 *
 *      read the tally -> ready and alone -> renew the lease -> raise the tally -> running
 *
 *   A kind with one try has no second run to find the cause, so each of its runs is counted.
 * - The ring is away for longer than the lease of a counted run. Only its worker knows that the
 *   handler was not the cause, and keeps the turn as an orphan. So before a lost lease makes a dead
 *   letter, the message is offered to all workers. With its new receipt, the orphan ends as usual.
 *   A counted run that extends its lease may outlast that search, so it leaves a sign of life.
 *   The orphan's worker must not miss it either, so it neither begins a turn nor stops meanwhile.
 * - A handler does not know a message. It waits in its place, and is offered to the other workers,
 *   which may have newer code. Only a program that waits for the answer gets an error instead.
 *   The more messages wait, the longer are their pauses, so their cost has a limit. An ask then
 *   gets few offers in its time, so it goes on waiting while others of its method are accepted.
 * - A handler fails while its worker stops. The stop may be the cause, so the message goes back.
 *
 * The ring's count of releases says nothing about handlers. Their runs are in the message's
 * tally, which is stored before each release that changes it, and read after each redelivery.
 *
 * A handler gets the whole lease of its kind. So the ring's lease is longer by two margins: one for
 * the wait before the handler, after which the lease is renewed, and one for the network.
 *
 * A front returns the messages of a dead client as if it had released them at once. So a worker
 * always releases with a delay, which the ring counts, and each other delivery is a lost lease.
 */
#include <endian.h>

#include "actors/durable/private.h"

#define TRIES 5u
#define IN_FLIGHT 128u
#define LEASE_MIN_NS PETAL_MS(10)
#define LEASE_MAX_NS PETAL_S(14 * 86400)
#define MARGIN_NS STORE_MARGIN_NS
#define CROWDED_NS PETAL_S(1)
#define MARK_NS PETAL_S(1) /* the pause before a mark is repeated */
#define ROOM_TRIES 6u /* of an ask whose state finds no room; about 1.3 s */
#define ROOM_NS \
	PETAL_MS(200) /* between the commits of a spent turn that finds none */
#define TAKE_NS PETAL_MS(10) /* the work of one take */
#define FLUSH_NS PETAL_MS(1) /* so long a finished turn waits for others */
#define PAUSE_NS PETAL_MS(100)
/* A new worker gives the backlog a head start over messages whose leases have expired. */
#define NEW_NS PETAL_S(1)
#define BACKLOG_NS PETAL_MS(250)
#define ABSTAIN_NS PETAL_MS(20)
#define LOOK_NS \
	PETAL_MS(10) /* between looks at the other workers of the process */
/* So long the workers are searched: for one that knows a program's ask, or that has an orphan. */
#define OFFER_MS 3000u
#define ORPHAN_NS   \
	PETAL_MS(   \
		2 * \
		OFFER_MS) /* so long a worker waits for its orphan's message */
/* Between the returns of waiting messages, on average. They come back in groups. */
#define SPACING_NS PETAL_MS(1)
#define SPACING_MAX_NS PETAL_MS(100)
#define GROUP_NS PETAL_MS(50)
/* A message for a later version is passed on so often before it is paced; about 6 s. */
#define FREE_PASSES 10u
#define OFFERS_IN_A_ROW 8u
#define WAITED_MAX_MS 8000u /* an eighth of it is the longest pause */
#define BATCH_BYTES (32u << 10)
#define BATCH_NS \
	PETAL_S(1) /* so long a batch waits for room before it is split */
#define CUT_BYTES 4096u
#define NO_BUDGET \
	"the budget for states is full: delete some, or resize the ring"
#define DOUBLINGS_MAX \
	13u /* of a suspect's wait; LEASE_MAX_NS must not overflow */

struct batch {
	struct store_call call;
	struct petal_durable *durable;
	struct turns turns;
	struct store_receipt receipts[STORE_RECEIPTS_MAX];
	struct store_output outputs[];
};

/* An extension, a release, or a sign for other workers. */
struct change {
	struct store_call call;
	struct petal_durable *durable;
	struct store_receipt receipt;
	struct store_output sign;
	struct turn_tally stored; /* the sign's bytes, if it has any */
	struct turn *orphan;      /* if the release fails; NULL: none */
};

/* Stores a tally. then() follows with its outcome, and gets @after_ns and @reason of a release. */
struct note {
	struct store_call call;
	struct store_output outputs
		[2]; /* the tally, and the method for which the actor waits */
	struct turn_tally stored;
	struct turn *turn;
	void (*then)(const struct note *note, int result, const char *why);
	uint64_t after_ns;
	int reason;
};

/* Finds out whether the tally of a message still names the run of an orphan. */
struct inquiry {
	struct store_call call;
	struct kind *kind;
	uint32_t run;
	bool is_named;
};

static struct process this_process;

/* Counts. */

static uint32_t losses_of(const struct turn *turn)
{
	const struct petal_message *taken = &turn->taken;

	if (taken->ends.returned == UINT16_MAX ||
	    taken->ends.returned > taken->redelivered)
		return (uint32_t)taken->ends.died + taken->ends.late;
	return taken->redelivered - taken->ends.returned;
}

/* The lost leases that a message may have before its runs are counted. */
static uint32_t shared_losses(const struct kind *kind)
{
	return (uint32_t)sooner(2, kind->settings.tries - 1);
}

static bool is_suspect(const struct turn *turn)
{
	return losses_of(turn) >= shared_losses(turn->kind) &&
	       losses_of(turn) > turn->tally.cleared;
}

/* The lost leases that the message may have caused. */
static uint32_t blame_of(const struct turn *turn)
{
	return (uint32_t)sooner(losses_of(turn),
				(uint64_t)shared_losses(turn->kind) +
					turn->tally.runs);
}

/* To or from the stored form. */
static struct turn_tally swapped(struct turn_tally tally)
{
	return (struct turn_tally){
		htole32(tally.runs),      htole32(tally.retries),
		htole32(tally.passes),    htole32(tally.waited_ms),
		htole32(tally.cleared),   htole32(tally.run),
		htole32(tally.sought_ms), htole32(tally.shared),
		htole32(tally.spared)
	};
}

/* Another release may have stored fewer or more fields. */
static struct turn_tally tally_of(const struct store_item *item)
{
	struct turn_tally tally = { 0 };

	if (item->value_length > 0)
		memcpy(&tally, item->value,
		       sooner(item->value_length, sizeof(tally)));
	return swapped(tally);
}

/* 20 ms, 40 ms, and so on, up to 1.3 s. */
static uint64_t backoff_ns(const struct turn *turn)
{
	unsigned returned = turn->taken.ends.returned;

	return PETAL_MS(20) << (returned < 6 ? returned : 6);
}

/* After -EAGAIN. Five tries outlast an outage of four seconds. */
static uint64_t retry_pause_ns(const struct turn *turn)
{
	return turn->retry_ns != 0
		       ? turn->retry_ns
		       : PETAL_MS(50) << 2 * sooner(turn->tally.retries - 1, 4);
}

/* The process. */

/* Whether the suspect of another worker has the process. */
static bool is_held_up(const struct worker *worker, uint64_t now_ns)
{
	uint64_t alone_ns =
		petal_load(&worker->process->alone_ns, PETAL_RELAXED);

	return alone_ns > now_ns && alone_ns != worker->alone_ns;
}

/* Gets or keeps the process for the suspect's lease. A worker that hangs thus loses it. */
static bool claim_process(struct worker *worker, uint64_t now_ns)
{
	uint64_t old_ns = petal_load(&worker->process->alone_ns, PETAL_RELAXED);

	if ((old_ns > now_ns && old_ns != worker->alone_ns) ||
	    !petal_cas(&worker->process->alone_ns, &old_ns,
		       worker->suspect->until_ns, PETAL_RELAXED))
		return false;
	worker->alone_ns = worker->suspect->until_ns;
	return true;
}

static void dismiss_suspect(struct worker *worker)
{
	petal_cas(&worker->process->alone_ns, &worker->alone_ns, 0,
		  PETAL_RELAXED);
	worker->alone_ns = 0;
	worker->suspect = NULL;
}

/* Shows the other workers that a turn runs until then. If all places are taken, they know it. */
static void show_busy(struct worker *worker, uint64_t now_ns, uint64_t until_ns)
{
	if (until_ns == worker->shown_ns)
		return;
	for (unsigned i = 0; i < BUSY_MAX; i++) {
		unsigned place = (worker->place + i) % BUSY_MAX;
		struct petal_u64 *word = &worker->process->busy_ns[place];
		uint64_t old_ns = petal_load(word, PETAL_RELAXED);

		if ((old_ns <= now_ns ||
		     (i == 0 && old_ns == worker->shown_ns)) &&
		    petal_cas(word, &old_ns, until_ns, PETAL_RELAXED)) {
			worker->place = place;
			worker->shown_ns = until_ns;
			return;
		}
	}
}

static void show_idle(struct worker *worker)
{
	petal_cas(&worker->process->busy_ns[worker->place], &worker->shown_ns,
		  0, PETAL_RELAXED);
	worker->shown_ns = 0;
}

static bool is_busy(const struct process *process, uint64_t now_ns)
{
	for (unsigned i = 0; i < BUSY_MAX; i++)
		if (petal_load(&process->busy_ns[i], PETAL_RELAXED) > now_ns)
			return true;
	return false;
}

/* Orphans. */

static void remove_orphan(struct turn *turn)
{
	TAILQ_REMOVE(&turn->kind->orphans, turn, held);
	turn->kind->orphan_count--;
}

static void trim_orphans(struct kind *kind, uint32_t most)
{
	while (kind->orphan_count > most) {
		struct turn *turn = TAILQ_FIRST(&kind->orphans);

		remove_orphan(turn);
		turn_free(turn);
	}
}

static void on_inquiry_item(struct store_call *call,
			    const struct store_item *item)
{
	struct inquiry *inquiry = STORE_OF(call, struct inquiry, call);

	inquiry->is_named = tally_of(item).run == inquiry->run;
}

static void on_inquiry(struct store_call *call, int result, const char *why)
{
	struct inquiry *inquiry = STORE_OF(call, struct inquiry, call);
	struct turn *orphan;

	(void)why;
	TAILQ_FOREACH(orphan, &inquiry->kind->orphans, held)
	{
		if (orphan->run == inquiry->run &&
		    turn_tally_key(orphan) == call->key)
			break;
	}
	if (orphan != NULL && result >= 0 && !inquiry->is_named) {
		remove_orphan(orphan);
		turn_free(orphan);
	}
	inquiry->kind->durable->is_due = true;
	free(inquiry);
}

/* The message may have ended already, also by the orphan's own commit. */
static void inquire(const struct turn *orphan)
{
	struct petal_durable *durable = orphan->kind->durable;
	struct inquiry *inquiry =
		durable->is_closing ? NULL : malloc(sizeof(*inquiry));

	if (inquiry == NULL)
		return;
	*inquiry = (struct inquiry){
		.call = {
			.verb = STORE_GET,
			.queue = STORE_ANSWERS,
			.key = turn_tally_key(orphan),
			.deadline_ns = PETAL_CLOCK_NEVER,
			.each = on_inquiry_item,
			.done = on_inquiry,
		},
		.kind = orphan->kind,
		.run = orphan->run,
	};
	durable_start(durable, &inquiry->call);
}

/* The turn must be detached. Its message may never come back, so the oldest one makes room. */
static void add_orphan(struct turn *turn)
{
	struct kind *kind = turn->kind;
	uint32_t runs =
		turn->tally.runs + (!turn->is_counted && !turn->is_shared);

	/* Before the last try, another worker can just run the message again. */
	turn->until_ns = shared_losses(kind) + runs >= kind->settings.tries
				 ? petal_clock_now_ns() + ORPHAN_NS
				 : 0;
	inquire(turn);
	TAILQ_INSERT_TAIL(&kind->orphans, turn, held);
	kind->orphan_count++;
	trim_orphans(kind, kind->settings.in_flight);
}

static bool awaits_orphan(const struct kind *kind)
{
	const struct turn *orphan;

	TAILQ_FOREACH(orphan, &kind->orphans, held)
	{
		if (orphan->until_ns > petal_clock_now_ns())
			return true;
	}
	return false;
}

static bool awaits_orphans(const struct worker *worker)
{
	const struct kind *kind = worker->kinds;

	while (kind != NULL && !awaits_orphan(kind))
		kind = kind->next;
	return kind != NULL;
}

/* Its results hold only for the value that it has seen. */
static struct turn *find_orphan(const struct turn *turn)
{
	struct turn *orphan;

	TAILQ_FOREACH(orphan, &turn->kind->orphans, held)
	{
		if (orphan->run == turn->tally.run &&
		    turn_tally_key(orphan) == turn_tally_key(turn) &&
		    orphan->value_length == turn->value_length &&
		    memcmp(orphan->value, turn->value, turn->value_length) == 0)
			break;
	}
	return orphan;
}

/* Leases. */

static uint64_t with_margins(uint64_t lease_ns)
{
	return sooner(lease_ns + 2 * MARGIN_NS, LEASE_MAX_NS);
}

static uint64_t renewal_ns(const struct turn *turn)
{
	return turn->until_ns -
	       sooner(turn->until_ns, turn->kind->settings.lease_ns / 4 * 3);
}

/* Whether the turn's handler would get less than its lease. */
static bool is_short(const struct turn *turn, uint64_t now_ns)
{
	return turn->until_ns < now_ns + turn->kind->settings.lease_ns;
}

static void revoke_lease(struct worker *worker,
			 const struct store_receipt *receipt)
{
	struct turn *turn;

	TAILQ_FOREACH(turn, &worker->held, held)
	{
		turn->is_revoked |=
			memcmp(&turn->receipt, receipt, sizeof(*receipt)) == 0;
	}
}

static void on_change(struct store_call *call, int result, const char *why)
{
	struct change *change = STORE_OF(call, struct change, call);

	(void)why;
	if (change->orphan != NULL && result < 0)
		add_orphan(change->orphan);
	else if (change->orphan != NULL)
		turn_free(change->orphan);
	change->durable->worker.releases -= call->verb == STORE_RELEASE;
	if (call->verb == STORE_EXTEND && result == -ESTALE)
		revoke_lease(&change->durable->worker, &change->receipt);
	change->durable->is_due = true;
	free(change);
}

/* Without memory, the lease ends by itself. */
static int change_lease(struct turn *turn, enum store_verb verb,
			uint64_t for_ns, int reason)
{
	struct petal_durable *durable = turn->kind->durable;
	struct change *change = durable->is_closing ? NULL
						    : malloc(sizeof(*change));

	if (change == NULL)
		return -ENOMEM;
	*change = (struct change){
		.call = {
			.verb = verb,
			.for_ns = for_ns,
			.deadline_ns = petal_clock_now_ns() + turn->kind->settings.lease_ns,
			.receipts = &change->receipt,
			.receipt_count = 1,
			.reason = reason,
			.done = on_change,
		},
		.durable = durable,
		.receipt = turn->receipt,
		.orphan = verb == STORE_RELEASE && turn->run != 0 ? turn : NULL,
	};
	durable->worker.releases += verb == STORE_RELEASE;
	/* The lease may outlast a long outage, if it was extended before. */
	if (turn->until_ns > change->call.deadline_ns)
		change->call.deadline_ns = turn->until_ns;
	durable->worker.is_urgent = true;
	durable_start(durable, &change->call);
	return 0;
}

static int extend(struct turn *turn, uint64_t now_ns, uint64_t for_ns)
{
	turn->until_ns = now_ns + for_ns + MARGIN_NS;
	return change_lease(turn, STORE_EXTEND, with_margins(for_ns), 0);
}

static uint64_t sign_key(const struct turn *turn)
{
	return petal_mix(turn_tally_key(turn) + turn->tally.run) | 1;
}

/* Stores @tally, or an empty value. Unlike an extension, it also arrives after an outage. */
static void leave_sign(const struct turn *turn, uint64_t key,
		       const struct turn_tally *tally, uint64_t for_ns)
{
	struct petal_durable *durable = turn->kind->durable;
	struct change *change = malloc(sizeof(*change));

	if (change == NULL)
		return;
	*change = (struct change){
		.call = {
			.verb = STORE_COMMIT,
			.deadline_ns = turn->until_ns + MARGIN_NS,
			.outputs = &change->sign,
			.output_count = 1,
			.done = on_change,
		},
		.durable = durable,
		.sign = {
			.queue = STORE_ANSWERS,
			.effect = STORE_SET,
			.length = tally != NULL ? sizeof(*tally) : 0,
			.bytes = &change->stored,
			.key = key,
			.expires_ns = for_ns,
		},
	};
	if (tally != NULL)
		change->stored = swapped(*tally);
	durable_start(durable, &change->call);
}

/* The turn must be in none of the lists that use its link. */
static void detach(struct turn *turn)
{
	struct worker *worker = &turn->kind->durable->worker;

	if (worker->suspect == turn)
		dismiss_suspect(worker);
	if (worker->counting == turn)
		worker->counting = NULL;
	if (turn->has_begun && --worker->begun == 0)
		show_idle(worker);
	turn->has_begun = false;
	turn->is_sent = false;
	TAILQ_REMOVE(&worker->held, turn, held);
	if (turn->postponements > 0)
		turn->kind->postponed--;
	else
		turn->kind->held--;
	turn->postponements = 0;
}

static void drop(struct turn *turn)
{
	detach(turn);
	turn_free(turn);
}

static void release(struct turn *turn, uint64_t after_ns, int reason)
{
	if (change_lease(turn, STORE_RELEASE, after_ns, reason) == 0 &&
	    turn->run != 0)
		detach(turn);
	else
		drop(turn);
}

static void keep(struct turn *turn)
{
	struct worker *worker = &turn->kind->durable->worker;

	worker->keep_ns = sooner(worker->keep_ns, renewal_ns(turn));
}

/* Only the time of a handler may use up a lease. */
static void keep_leases(struct worker *worker, uint64_t now_ns)
{
	struct turn *turn;

	worker->keep_ns = PETAL_CLOCK_NEVER;
	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->stage == TURN_RUNNING)
			continue;
		if (renewal_ns(turn) <= now_ns)
			extend(turn, now_ns, turn->kind->settings.lease_ns);
		keep(turn);
	}
}

/* Tallies. */

static void on_note(struct store_call *call, int result, const char *why)
{
	struct note *note = STORE_OF(call, struct note, call);
	struct petal_durable *durable = note->turn->kind->durable;

	/* A full budget must not stop the message. */
	if ((result == -ENOBUFS || result == -EDQUOT) &&
	    note->outputs[0].expires_ns > STORE_BRIEF_NS) {
		note->outputs[0].expires_ns = STORE_BRIEF_NS;
		note->call = (struct store_call){
			.verb = STORE_COMMIT,
			.deadline_ns = PETAL_CLOCK_NEVER,
			.outputs = note->outputs,
			.output_count = 1,
			.done = on_note,
		};
		durable_start(durable, &note->call);
		return;
	}
	durable->is_due = true;
	note->turn->has_tally |= result >= 0;
	note->then(note, result, why);
	free(note);
}

/* After the end of the lease, the tally belongs to another worker. */
static void store_tally(struct turn *turn, struct note sequel)
{
	struct petal_durable *durable = turn->kind->durable;
	bool is_late = durable->is_closing ||
		       petal_clock_now_ns() > turn->until_ns + MARGIN_NS;
	struct note *note = is_late ? NULL : malloc(sizeof(*note));

	sequel.turn = turn;
	if (note == NULL) {
		sequel.then(&sequel, is_late ? -ESTALE : -ENOMEM,
			    DURABLE_NO_MEMORY);
		return;
	}
	*note = sequel;
	note->stored = swapped(turn->tally);
	note->outputs[0] = (struct store_output){
		.queue = STORE_ANSWERS,
		.effect = STORE_SET,
		.length = sizeof(note->stored),
		.bytes = &note->stored,
		.key = turn_tally_key(turn),
		.expires_ns = LEASE_MAX_NS,
	};
	note->outputs[1] = (struct store_output){
		.queue = STORE_ANSWERS,
		.effect = STORE_SET,
		.length = (uint32_t)strlen(turn->public.method),
		.bytes = turn->public.method,
		.key = durable_waiting_key(turn->public.actor),
		.expires_ns = sequel.after_ns < STORE_BRIEF_NS / 2
				      ? STORE_BRIEF_NS
				      : sequel.after_ns + STORE_BRIEF_NS,
	};
	note->call = (struct store_call){
		.verb = STORE_COMMIT,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.outputs = note->outputs,
		.output_count = turn->is_unknown ? 2 : 1,
		.done = on_note,
	};
	turn->stage = TURN_CHECKING;
	keep(turn);
	durable_start(durable, &note->call);
}

/* After a late note, a release might still succeed, and leave the run in the tally. */
static bool is_orphaned(struct turn *turn, int result)
{
	if (result != -ESTALE || turn->run == 0)
		return false;
	detach(turn);
	add_orphan(turn);
	return true;
}

static void on_noted(const struct note *note, int result, const char *why)
{
	(void)why;
	if (!is_orphaned(note->turn, result))
		release(note->turn, note->after_ns, note->reason);
}

static uint32_t *runs_of(struct turn *turn)
{
	return turn->is_shared ? &turn->tally.shared : &turn->tally.runs;
}

/* The worker has outlived the run. */
static void uncount(struct turn *turn)
{
	if (!turn->is_counted)
		return;
	--*runs_of(turn);
	turn->tally.run = 0;
	turn->is_counted = false;
}

static void give_back(struct turn *turn, uint64_t after_ns, int reason)
{
	/* The end of its lease will make it a dead letter. */
	if (turn->is_spent) {
		drop(turn);
		return;
	}
	if (!turn->is_counted && reason != -EAGAIN) {
		release(turn, after_ns, reason);
		return;
	}
	uncount(turn);
	store_tally(turn, (struct note){ .then = on_noted,
					 .after_ns = after_ns,
					 .reason = reason });
}

static void start_check(struct turn *turn, struct store_call call)
{
	turn->check = call;
	turn->check.deadline_ns = PETAL_CLOCK_NEVER;
	turn->stage = TURN_CHECKING;
	keep(turn);
	durable_start(turn->kind->durable, &turn->check);
}

/* Returns whether a call for the turn has succeeded. Otherwise the message goes back. */
static bool has_checked(struct turn *turn, int result, const char *why)
{
	turn->kind->durable->is_due = true;
	if (result >= 0)
		return true;
	if (result != -ESTALE)
		durable_fail(turn->kind->durable, 0,
			     "cannot count the tries of a message: %s", why);
	give_back(turn, backoff_ns(turn), -ECANCELED);
	return false;
}

/* Commits. */

static bool is_crowded(struct worker *worker)
{
	if (worker->crowded_ns != 0 &&
	    petal_clock_now_ns() >= worker->crowded_ns)
		worker->crowded_ns = 0;
	return worker->crowded_ns != 0;
}

static void finish(struct turn *turn)
{
	if (is_crowded(&turn->kind->durable->worker))
		turn_hurry(turn);
	turn->stage = TURN_FINISHED;
	TAILQ_INSERT_TAIL(&turn->kind->durable->worker.finished, turn, link);
	keep(turn);
}

static bool seal(struct turn *turn, int error)
{
	if (turn_seal(turn, error))
		return true;
	durable_fail(turn->kind->durable, 0, DURABLE_NO_MEMORY);
	give_back(turn, backoff_ns(turn), -ENOMEM);
	return false;
}

static void commit(struct turns *turns, unsigned most);

static void commit_alone(struct turn *turn)
{
	struct turns one = TAILQ_HEAD_INITIALIZER(one);

	TAILQ_INSERT_TAIL(&one, turn, link);
	commit(&one, 1);
}

static bool is_passing(int err)
{
	return err == -EAGAIN || err == -ETIMEDOUT || err == -ENODATA ||
	       err == -ENOMEM || err == -ENOBUFS;
}

static bool has_waited_for_room(const struct turn *turn)
{
	const struct petal_ends *ends = &turn->taken.ends;

	return turn->public.is_ask && !turn->message.has_id &&
	       !turn->is_failed &&
	       (turn->postponements >= ROOM_TRIES ||
		(ends->returned >= ROOM_TRIES &&
		 ends->last[0].reason == -ENOBUFS));
}

/* Such turns have a limit of their own, so that the other actors go on. */
static bool has_place_to_wait(const struct turn *turn)
{
	return !turn->is_spent || turn->is_failed || turn->postponements > 0 ||
	       turn->kind->postponed < turn->kind->settings.in_flight;
}

static void postpone(struct turn *turn)
{
	struct worker *worker = &turn->kind->durable->worker;

	turn->is_sent = false;
	if (turn->postponements++ == 0) {
		turn->kind->held--;
		turn->kind->postponed++;
	}
	if (TAILQ_EMPTY(&worker->postponed))
		worker->postponed_ns = petal_clock_now_ns() + ROOM_NS;
	TAILQ_INSERT_TAIL(&worker->postponed, turn, link);
}

/* The store has refused one turn. The turn fails, so that its actor goes on. */
static void refuse(struct turn *turn, int err, const char *why)
{
	struct petal_durable *durable = turn->kind->durable;

	if (err == -ENOBUFS) {
		uint32_t hurried_bytes = turn_hurry(turn);

		/* The refusal of a long answer does not show that ids lack room. */
		if (hurried_bytes <= STORE_SHORT_BYTES)
			durable->worker.crowded_ns =
				petal_clock_now_ns() + CROWDED_NS;
		if (hurried_bytes > 0) {
			commit_alone(turn);
			return;
		}
		if (has_waited_for_room(turn) || !has_place_to_wait(turn))
			err = -EDQUOT;
	}
	turn->refusals += !is_passing(err);
	if (turn->refusals == 1 && !is_passing(err)) {
		/* Neither a handler nor a caller hears of this. */
		if (!turn->public.is_ask)
			fprintf(stderr,
				"petal_durable: a turn of a '%s' was refused, and its message is "
				"a dead letter: %s\n",
				turn->kind->name, why);
		/* The store's sentence is too long for a dead letter. */
		turn_spoil(turn, 0, "%s",
			   err == -EDQUOT && !turn->public.is_ask ? NO_BUDGET
								  : why);
		if (seal(turn, err == -EDQUOT ? err : -EREMOTEIO))
			commit_alone(turn);
	} else if (turn->refusals == 2 && !is_passing(err) &&
		   turn->message.role == DURABLE_CALL) {
		/* Not even its error can reach the asker, whose kind may have been deleted. */
		turn->message.role = DURABLE_SEND;
		turn->refusals = 1;
		if (seal(turn, -EOWNERDEAD))
			commit_alone(turn);
	} else if (turn->refusals == 2 && err == -EMSGSIZE &&
		   turn->taken.length > CUT_BYTES) {
		/* Its dead letter is too long. Without its first byte, no worker accepts it. */
		turn->taken.bytes = (const uint8_t *)turn->taken.bytes + 1;
		turn->taken.length = CUT_BYTES;
		if (seal(turn, -EOWNERDEAD))
			commit_alone(turn);
	} else {
		durable_fail(durable, 0, "cannot store a turn: %s", why);
		if (!is_passing(err))
			durable->failure = err;
		if (turn->is_spent && is_passing(err))
			postpone(turn);
		else
			give_back(turn, backoff_ns(turn),
				  err == -ENOBUFS ? err : -ECANCELED);
	}
}

static void on_commit(struct store_call *call, int result, const char *why)
{
	struct batch *batch = STORE_OF(call, struct batch, call);
	struct petal_durable *durable = batch->durable;
	bool is_alone = call->receipt_count == 1;

	durable->is_due = true;
	for (struct turn *turn = TAILQ_FIRST(&batch->turns), *next;
	     turn != NULL; turn = next) {
		next = TAILQ_NEXT(turn, link);
		if (is_alone && is_orphaned(turn, result))
			continue;
		if (result == 0 || durable->is_closing ||
		    (is_alone && result == -ESTALE))
			drop(turn);
		else if (is_alone)
			refuse(turn, result, why);
		else
			commit_alone(turn);
	}
	free(batch);
}

/* Starts one commit with up to @most of the first @turns. */
static void commit(struct turns *turns, unsigned most)
{
	struct turn *turn = TAILQ_FIRST(turns);
	struct petal_durable *durable = turn->kind->durable;
	unsigned count = 1, outputs = turn->output_count;
	size_t bytes = turn->output_bytes;
	struct batch *batch;

	while (count < most && (turn = TAILQ_NEXT(turn, link)) != NULL &&
	       outputs + turn->output_count <= STORE_OUTPUTS_MAX &&
	       (bytes += turn->output_bytes) <= BATCH_BYTES) {
		count++;
		outputs += turn->output_count;
	}
	batch = malloc(sizeof(*batch) + outputs * sizeof(batch->outputs[0]));
	if (batch == NULL) {
		turn = TAILQ_FIRST(turns);
		TAILQ_REMOVE(turns, turn, link);
		give_back(turn, backoff_ns(turn), -ENOMEM);
		return;
	}
	batch->durable = durable;
	batch->call = (struct store_call){
		.verb = STORE_COMMIT,
		.deadline_ns = count == 1 ? PETAL_CLOCK_NEVER
					  : petal_clock_now_ns() + BATCH_NS,
		.receipts = batch->receipts,
		.outputs = batch->outputs,
		.done = on_commit,
	};
	TAILQ_INIT(&batch->turns);
	while (batch->call.receipt_count < count) {
		turn = TAILQ_FIRST(turns);
		TAILQ_REMOVE(turns, turn, link);
		TAILQ_INSERT_TAIL(&batch->turns, turn, link);
		turn->is_sent = true;
		batch->receipts[batch->call.receipt_count++] = turn->receipt;
		for (struct output *output = turn->outputs; output != NULL;
		     output = output->next)
			batch->outputs[batch->call.output_count++] =
				output->store;
	}
	durable_start(durable, &batch->call);
}

static void commit_finished(struct worker *worker)
{
	while (!TAILQ_EMPTY(&worker->finished))
		commit(&worker->finished, STORE_RECEIPTS_MAX);
}

/* Messages for other workers. */

/*
 * Returns @pause_ns, or more if other messages come back until then. Asks have their own line.
 * No handler begins during the count of a run, so such counts get a quarter of the time.
 */
static uint64_t spaced(const struct turn *turn, uint64_t pause_ns)
{
	struct kind *kind = turn->kind;
	uint64_t *last_ns = &kind->offer_ns[turn->message.role == DURABLE_ASK];
	uint64_t now_ns = petal_clock_now_ns();
	uint64_t due_ns;

	*last_ns = (*last_ns > now_ns ? *last_ns : now_ns) +
		   sooner(SPACING_NS + 4 * (turn->counted_ns - turn->count_ns),
			  SPACING_MAX_NS);
	due_ns = *last_ns - *last_ns % GROUP_NS;
	return due_ns > now_ns + pause_ns ? due_ns - now_ns : pause_ns;
}

/* A quick old worker could win each race for such a message, so it takes nothing for a moment. */
static void abstain(struct turn *turn)
{
	uint64_t now_ns = petal_clock_now_ns();

	if (now_ns >= turn->kind->pause_ns)
		turn->kind->pause_ns = now_ns + ABSTAIN_NS;
	release(turn, 1, -EPROTO);
}

/* If no other worker has wanted the message, it comes back, and then waits. */
static bool has_abstained(const struct kind *kind)
{
	uint64_t now_ns = petal_clock_now_ns();

	return now_ns >= kind->pause_ns && now_ns < kind->pause_ns + PAUSE_NS;
}

/* For a message or a state of a later version. */
static void pass_on(struct turn *turn)
{
	uint64_t pause_ns = backoff_ns(turn);

	if (turn->taken.ends.last[0].reason != -EPROTO &&
	    !has_abstained(turn->kind)) {
		abstain(turn);
		return;
	}
	/* The line would also hold up a burst that newer workers are taking. */
	if (turn->taken.ends.returned >= FREE_PASSES)
		pause_ns = spaced(turn, pause_ns);
	release(turn, pause_ns, -ECANCELED);
}

static void on_passed(const struct note *note, int result, const char *why)
{
	struct kind *kind = note->turn->kind;

	(void)why;
	if (is_orphaned(note->turn, result))
		return;
	if (kind->is_taking && !kind->durable->is_closing)
		durable_cancel(kind->durable, &kind->take);
	abstain(note->turn);
}

/*
 * The workers abstain, one after the other, so the message reaches the one that wants it. The pause
 * between such rounds is added to @sum_ms. That for an unknown one grows, unless a program waits.
 */
static void offer(struct turn *turn, uint32_t *sum_ms)
{
	struct note sequel = { .then = on_passed };
	uint64_t pause_ns = 2 * ABSTAIN_NS;

	if (turn->is_unknown && turn->message.role != DURABLE_ASK)
		pause_ns += PETAL_MS(sooner(*sum_ms, WAITED_MAX_MS)) / 8;
	if (turn->is_unknown)
		pause_ns = spaced(turn, pause_ns);
	if (++turn->tally.passes % OFFERS_IN_A_ROW == 0 ||
	    has_abstained(turn->kind)) {
		sequel = (struct note){ .then = on_noted,
					.after_ns = pause_ns,
					.reason = -ECANCELED };
		*sum_ms = (uint32_t)sooner(*sum_ms + pause_ns / PETAL_MS(1),
					   UINT32_MAX);
	}
	uncount(turn);
	store_tally(turn, sequel);
}

/* Messages that have waited may need more than the rejection's minute to come back. */
static void renew_rejection(const struct turn *turn)
{
	struct kind *kind = turn->kind;

	if (turn->tally.passes == 0 || kind->rejection.private_word != NULL)
		return;
	kind->rejection = (struct petal_durable_call){
		.size = sizeof(kind->rejection),
		.verb = PETAL_DURABLE_REJECT,
		.to = kind->name,
		.method = turn->public.method,
		.deadline_ns = petal_clock_now_ns() + STORE_BRIEF_NS,
	};
	petal_durable_start(kind->durable, &kind->rejection);
}

static void on_nothing(struct store_call *call, const struct store_item *item)
{
	(void)call;
	(void)item;
}

static void settle_unknown(struct turn *turn, bool waits)
{
	turn->is_unknown = waits;
	if (waits)
		offer(turn, &turn->tally.waited_ms);
	else if (seal(turn, -EREMOTEIO))
		finish(turn);
}

/* A value shows that another worker knows the method, though perhaps not with these arguments. */
static void judge_ask(struct store_call *call, int result, const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);
	bool has_time = PETAL_MS((uint64_t)turn->tally.waited_ms) <
			durable_answer_ns(&turn->message);

	if (!has_checked(turn, result, why))
		return;
	/* Its asker has given up, and an error under its id would also answer a repetition. */
	if (result > 0 && !has_time && turn->message.has_id &&
	    durable_answer_ns(&turn->message) < DURABLE_ANSWER_NS) {
		turn->message.role = DURABLE_SEND;
		turn->message.has_id = false;
	}
	settle_unknown(turn, result > 0 && has_time);
}

/* A value shows that an operator has rejected the method. */
static void judge_unknown(struct store_call *call, int result, const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);

	if (!has_checked(turn, result, why))
		return;
	if (result > 0)
		renew_rejection(turn);
	if (result > 0 || turn->message.role != DURABLE_ASK ||
	    turn->tally.waited_ms < OFFER_MS) {
		settle_unknown(turn, result == 0);
		return;
	}
	start_check(turn, (struct store_call){
				  .verb = STORE_GET,
				  .queue = STORE_ANSWERS,
				  .key = durable_known_key(turn->kind->name,
							   turn->public.method),
				  .each = on_nothing,
				  .done = judge_ask });
}

static void finish_unknown(struct turn *turn)
{
	if (!turn->is_failed)
		turn_spoil(turn, 0, "no worker knows the method '%s'",
			   turn->public.method);
	start_check(turn, (struct store_call){ .verb = STORE_GET,
					       .queue = STORE_ANSWERS,
					       .key = durable_rejected_key(
						       turn->kind->name,
						       turn->public.method),
					       .each = on_nothing,
					       .done = judge_unknown });
}

/* Stops and hangs. */

static enum durable_order order_of(const struct petal_durable *durable)
{
	const struct worker *worker = &durable->worker;
	uint32_t order = worker->watch == NULL
				 ? DURABLE_ORDER_NONE
				 : petal_load(&worker->watch->order,
					      PETAL_SEQ_CST(DRAIN));

	if (order > DURABLE_ORDER_ABORT ||
	    (durable->is_stopping && order != DURABLE_ORDER_ABORT))
		return DURABLE_ORDER_DRAIN;
	return order == DURABLE_ORDER_NONE && worker->hung_ns != 0
		       ? DURABLE_ORDER_FINISH
		       : order;
}

static bool is_ending(const struct petal_durable *durable)
{
	return order_of(durable) != DURABLE_ORDER_NONE;
}

static bool runs_protected(const struct worker *worker)
{
	uint64_t now_ns = petal_clock_now_ns();
	const struct turn *turn;

	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->stage == TURN_RUNNING && !turn->is_provisional &&
		    turn->until_ns > now_ns)
			return true;
	}
	return false;
}

static bool is_draining(const struct petal_durable *durable)
{
	enum durable_order order = order_of(durable);

	if (order == DURABLE_ORDER_FINISH)
		return !runs_protected(&durable->worker);
	return order == DURABLE_ORDER_DRAIN || order == DURABLE_ORDER_ABORT;
}

/* Whether neither a timeout nor the death of the worker can make this run the message's last. */
static bool can_be_provisional(const struct turn *turn)
{
	return turn->public.tries < turn->kind->settings.tries &&
	       !is_suspect(turn);
}

/*
 * A provisional run that fails may leave one more hung call behind. So its message comes back often
 * enough to find a healthy worker, but runs here only after 1, 2, 4, ... releases.
 */
static bool backs_off(const struct turn *turn)
{
	unsigned returned = turn->taken.ends.returned;

	return turn->taken.ends.last[0].reason == -EBUSY &&
	       (returned & (returned - 1)) != 0;
}

static void leave_to_healthy(struct turn *turn)
{
	give_back(turn,
		  is_draining(turn->kind->durable)
			  ? 1
			  : spaced(turn, backoff_ns(turn)),
		  -EBUSY);
}

/* Returns whether the message has gone back to wait for a healthy worker. */
static bool withhold(struct turn *turn)
{
	if (!is_ending(turn->kind->durable) ||
	    (can_be_provisional(turn) && !backs_off(turn)))
		return false;
	leave_to_healthy(turn);
	return true;
}

/* The end of a hang protects the provisional turns, and an abort ends their leases. */
static void settle_provisional(struct petal_durable *durable)
{
	enum durable_order order = order_of(durable);
	struct turn *turn;

	if (!durable->worker.has_provisional ||
	    (order != DURABLE_ORDER_NONE && order != DURABLE_ORDER_ABORT))
		return;
	durable->worker.has_provisional = false;
	TAILQ_FOREACH(turn, &durable->worker.held, held)
	{
		if (order == DURABLE_ORDER_NONE)
			turn->is_provisional = false;
		if (!turn->is_provisional || turn->stage != TURN_RUNNING)
			continue;
		/* The process is killed before the next run begins. */
		change_lease(turn, STORE_RELEASE,
			     DURABLE_WATCH_ABORT_NS + MARGIN_NS, -ECANCELED);
		turn->is_late = true;
	}
}

static bool may_have_caused_hang(const struct turn *turn)
{
	const struct petal_durable *durable = turn->kind->durable;

	return durable->worker.hung_ns != 0 && !turn->is_provisional &&
	       !durable->is_stopping;
}

/* A message that hangs each worker has to become a dead letter in the end. */
bool petal_turn_is_spared(struct petal_turn *turn)
{
	const struct turn *own = turn_of(turn);

	return !own->is_spent && is_ending(own->kind->durable) &&
	       !(may_have_caused_hang(own) &&
		 own->tally.spared >= own->kind->settings.tries);
}

/* @pause_ns: what the handler has chosen; 0: nothing. */
static void spare(struct turn *turn, uint64_t pause_ns)
{
	uint64_t after_ns = pause_ns + (pause_ns == 0);

	if (may_have_caused_hang(turn)) {
		turn->tally.spared++;
		uncount(turn);
		store_tally(turn, (struct note){ .then = on_noted,
						 .after_ns = after_ns,
						 .reason = -ECANCELED });
	} else if (turn->is_provisional && pause_ns == 0) {
		leave_to_healthy(turn);
	} else {
		give_back(turn, after_ns, -ECANCELED);
	}
}

void petal_durable_set_hung(struct petal_durable *durable, bool is_hung)
{
	if (is_hung != (durable->worker.hung_ns != 0))
		durable->worker.hung_ns = is_hung ? petal_clock_now_ns() : 0;
	durable->is_due = true;
}

/* A program that stops closes what its handlers need. With one try, no run may be repeated. */
static bool is_cut_short(struct turn *turn, int result)
{
	if (!petal_turn_is_spared(&turn->public))
		return false;
	if (result == -EAGAIN || result == -EINTR || result == -ENOSYS)
		return true;
	return (result != 0 || turn->is_failed) && !turn->public.is_ask;
}

static void end_turn(struct petal_turn *turn, int result)
{
	struct turn *own = turn_of(turn);
	const struct petal_kind *kind = &own->kind->settings;
	int error = result != 0 || own->is_failed ? -EREMOTEIO : 0;

	assert(own->stage == TURN_RUNNING);
	own->kind->durable->is_due |= !own->kind->durable->worker.is_in_handler;
	/* The ring may not have ended the lease yet, and would store the handler's error. */
	if (own->is_late) {
		drop(own);
		return;
	}
	if (own->run != 0 && petal_clock_now_ns() > own->until_ns + MARGIN_NS)
		own->run = 0;
	own->is_spent &= result != -ENOSYS;
	if (is_cut_short(own, result)) {
		spare(own, result == -EAGAIN ? own->retry_ns : 0);
		return;
	}
	if (own->lacks_memory && !own->is_spent) {
		durable_fail(own->kind->durable, 0, DURABLE_NO_MEMORY);
		give_back(own, backoff_ns(own), -ENOMEM);
		return;
	}
	/* Perhaps it has waited in vain for another actor of this process. */
	if (own->is_counted)
		own->tally.cleared = losses_of(own);
	if (result == -ENOSYS) {
		finish_unknown(own);
		return;
	}
	if (own->tally.passes > 0 && own->message.role == DURABLE_ASK)
		leave_sign(own, durable_known_key(kind->name, turn->method),
			   NULL, STORE_BRIEF_NS);
	if (result == -EAGAIN && ++own->tally.retries < kind->tries) {
		give_back(own, retry_pause_ns(own), -EAGAIN);
		return;
	}
	if (result == -EAGAIN)
		error = -EOWNERDEAD;
	if (result > 0)
		turn_spoil(
			own, 0,
			"the handler has returned %d, expected 0 or an error",
			result);
	else if (result == -EAGAIN && !own->is_failed)
		turn_spoil(own, 0, "the handler has not finished it in %u %s",
			   kind->tries, kind->tries == 1 ? "try" : "tries");
	else if (result < 0 && !own->is_failed)
		turn_spoil(own, 0, "%s", petal_strerror(result));
	if (seal(own, error))
		finish(own);
}

/* Takes. */

/* After a refusal, or when the kind may have been deleted with its mark. */
static void mark_again(struct kind *kind)
{
	if (kind->mark_ns == PETAL_CLOCK_NEVER)
		kind->mark_ns = petal_clock_now_ns() + MARK_NS;
}

static void on_counted(const struct note *note, int result, const char *why)
{
	struct turn *turn = note->turn;
	struct worker *worker = &turn->kind->durable->worker;

	if (!has_checked(turn, result, why))
		return;
	turn->is_counted = true;
	turn->run = turn->tally.run;
	turn->counted_ns = petal_clock_now_ns();
	/* The ring has been away, and the lease may have ended meanwhile. */
	if (turn->counted_ns - turn->count_ns >
	    with_margins(turn->kind->settings.lease_ns)) {
		give_back(turn, 1, -ECANCELED);
		return;
	}
	turn->stage = TURN_READY;
	if (turn == worker->counting) {
		worker->counting = NULL;
		TAILQ_INSERT_HEAD(&worker->ready, turn, link);
	}
}

static void on_renewed(struct store_call *call, int result, const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);

	if (!has_checked(turn, result, why))
		return;
	if (turn->kind->durable->is_stopping) {
		give_back(turn, 1, -ECANCELED);
		return;
	}
	++*runs_of(turn);
	turn->tally.run = (uint32_t)durable_token(turn->kind->durable) | 1;
	turn->tally.sought_ms = 0;
	store_tally(turn, (struct note){ .then = on_counted });
}

/* Returns whether the count has begun. A worker that has slept through its lease must not count. */
static bool count_run(struct turn *turn, uint64_t now_ns)
{
	uint64_t lease_ns = turn->kind->settings.lease_ns;

	if (!turn_is_known(turn)) {
		turn->tally.cleared = losses_of(turn);
		finish_unknown(turn);
		return false;
	}
	turn->count_ns = now_ns;
	turn->until_ns = now_ns + lease_ns + MARGIN_NS;
	start_check(turn, (struct store_call){ .verb = STORE_EXTEND,
					       .for_ns = with_margins(lease_ns),
					       .receipts = &turn->receipt,
					       .receipt_count = 1,
					       .done = on_renewed });
	return true;
}

/* Gives the lease to the orphan of the message, if any, which repeats its commit or its release. */
static bool resume(struct turn *turn)
{
	struct turn *orphan = turn->tally.run != 0 ? find_orphan(turn) : NULL;

	if (orphan == NULL)
		return false;
	remove_orphan(orphan);
	orphan->receipt = turn->receipt;
	orphan->until_ns = turn->until_ns;
	TAILQ_INSERT_TAIL(&turn->kind->durable->worker.held, orphan, held);
	turn->kind->held++;
	drop(turn);
	if (orphan->is_counted)
		finish(orphan);
	else
		store_tally(orphan, (struct note){ .then = on_noted,
						   .after_ns = 1,
						   .reason = -ECANCELED });
	return true;
}

/* Whether another worker may have an orphan. A death after the run's own loss proves nothing. */
static bool is_sought(const struct turn *turn)
{
	return turn->tally.run != 0 && turn->tally.sought_ms < OFFER_MS &&
	       (turn->taken.ends.last[0].kind != PETAL_END_DIED ||
		losses_of(turn) > blame_of(turn) + turn->tally.shared);
}

/* The search begins again after the last sign of life. */
static void seek(struct store_call *call, int result, const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);

	if (!has_checked(turn, result, why))
		return;
	if (result == 0) {
		offer(turn, &turn->tally.sought_ms);
		return;
	}
	turn->tally.sought_ms = 0;
	store_tally(turn, (struct note){ .then = on_noted,
					 .after_ns = PETAL_S(1),
					 .reason = -ECANCELED });
}

/* How much longer than one lease a suspect waits to be alone. */
static uint64_t patience_ns(const struct turn *turn)
{
	uint64_t doublings = sooner(turn->tally.shared, DOUBLINGS_MAX);

	return turn->kind->settings.lease_ns * ((UINT64_C(1) << doublings) - 1);
}

static void line_up(struct turn *turn)
{
	struct worker *worker = &turn->kind->durable->worker;
	uint32_t blame = blame_of(turn);

	if (resume(turn))
		return;
	turn->public.tries = 1 + blame + turn->tally.retries;
	turn->stage = TURN_READY;
	if (blame >= turn->kind->settings.tries && is_sought(turn)) {
		start_check(turn, (struct store_call){ .verb = STORE_GET,
						       .queue = STORE_ANSWERS,
						       .key = sign_key(turn),
						       .each = on_nothing,
						       .done = seek });
		return;
	}
	if (blame >= turn->kind->settings.tries) {
		turn->public.tries--;
		if (blame == 1)
			turn_spoil(
				turn, 0,
				"its worker died, was cut off, or exceeded its lease");
		else
			turn_spoil(
				turn, 0,
				"%u workers died of it, or exceeded their lease",
				blame);
		if (seal(turn, -EOWNERDEAD))
			finish(turn);
		return;
	}
	/* The delay lets the next take reach the messages behind it. */
	if (awaits_orphans(worker)) {
		give_back(turn, PAUSE_NS, -ECANCELED);
		return;
	}
	if (turn->taken.ends.last[0].kind == PETAL_END_LATE &&
	    petal_clock_now_ns() < turn->kind->new_ns) {
		give_back(turn, BACKLOG_NS, -ECANCELED);
		return;
	}
	if (!is_suspect(turn)) {
		TAILQ_INSERT_TAIL(&worker->ready, turn, link);
		return;
	}
	if (withhold(turn))
		return;
	/* More suspects are likely to follow, so the next takes get one message each. */
	turn->kind->cost_ns = 2 * TAKE_NS;
	if (worker->suspect != NULL) {
		give_back(turn, 1, -ECANCELED);
		return;
	}
	worker->suspect = turn;
	worker->suspect_ns = turn->until_ns + patience_ns(turn);
}

static void on_tally(struct store_call *call, const struct store_item *item)
{
	struct turn *turn = STORE_OF(call, struct turn, check);

	turn->has_tally = true;
	turn->tally = tally_of(item);
}

static void on_tally_read(struct store_call *call, int result, const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);

	if (has_checked(turn, result, why))
		line_up(turn);
}

static void admit(struct turn *turn)
{
	if (turn->taken.redelivered == 0)
		line_up(turn);
	else
		start_check(turn,
			    (struct store_call){ .verb = STORE_GET,
						 .queue = STORE_ANSWERS,
						 .key = turn_tally_key(turn),
						 .each = on_tally,
						 .done = on_tally_read });
}

/* An answer under the message's id shows that an earlier copy has had its turn. */
static void on_check(struct store_call *call, int result, const char *why)
{
	struct turn *turn = STORE_OF(call, struct turn, check);

	turn->kind->durable->is_due = true;
	if (result == 0 && is_crowded(&turn->kind->durable->worker)) {
		give_back(turn, backoff_ns(turn), -ECANCELED);
	} else if (result == 0) {
		admit(turn);
	} else if (result > 0) {
		finish(turn);
	} else {
		durable_fail(turn->kind->durable, 0, "cannot check an id: %s",
			     why);
		give_back(turn, backoff_ns(turn), -ECANCELED);
	}
}

static void begin(struct turn *turn)
{
	if (!turn->has_entry)
		mark_again(turn->kind);
	if (!turn->message.has_id) {
		admit(turn);
		return;
	}
	start_check(turn, (struct store_call){ .verb = STORE_GET,
					       .queue = STORE_ANSWERS,
					       .key = turn->message.token,
					       .each = on_nothing,
					       .done = on_check });
}

/* The program may load for long before its first step, and the ring may take long to open. */
static void note_answer(struct kind *kind)
{
	if (kind->new_ns == 0)
		kind->new_ns = petal_clock_now_ns() + NEW_NS;
}

static void on_message(struct store_call *call, const struct store_item *item)
{
	struct kind *kind = STORE_OF(call, struct kind, take);
	struct turn *turn = kind->durable->is_closing ? NULL
						      : turn_make(kind, item);

	if (turn == NULL)
		return;
	note_answer(kind);
	if (kind->taken_ns == 0)
		kind->taken_ns = petal_clock_now_ns();
	turn->until_ns = kind->taken_ns + kind->settings.lease_ns + MARGIN_NS;
	TAILQ_INSERT_TAIL(&kind->durable->worker.held, turn, held);
	kind->held++;
	if (kind->durable->worker.busy_ns - kind->busy_ns > MARGIN_NS / 2)
		extend(turn, petal_clock_now_ns(), kind->settings.lease_ns);
	switch (turn_open(turn)) {
	case TURN_NEEDS_HANDLER:
		begin(turn);
		break;
	case TURN_NEEDS_COMMIT:
		finish(turn);
		break;
	case TURN_NEEDS_OTHER:
		pass_on(turn);
		break;
	}
}

static void on_take(struct store_call *call, int result, const char *why)
{
	struct kind *kind = STORE_OF(call, struct kind, take);
	struct petal_durable *durable = kind->durable;

	kind->is_taking = false;
	durable->is_due = true;
	if (result == 0)
		mark_again(kind);
	if (result >= 0)
		return;
	durable_fail(durable, 0, "cannot serve the kind '%s': %s", kind->name,
		     why);
	kind->pause_ns = petal_clock_now_ns() + PAUSE_NS;
	if (!is_passing(result))
		durable->failure = result;
}

static void on_mark(struct store_call *call, int result, const char *why)
{
	struct kind *kind = STORE_OF(call, struct kind, mark);

	(void)why;
	note_answer(kind);
	kind->is_marking = false;
	if (result < 0)
		mark_again(kind);
	kind->durable->is_due |= kind->mark_ns != PETAL_CLOCK_NEVER;
}

/* Tells callers that the kind is no typing error. */
static void mark(struct kind *kind)
{
	kind->served = (struct store_output){
		.queue = STORE_ANSWERS,
		.effect = STORE_SET,
		.bytes = "",
		.key = durable_served_key(kind->name),
	};
	kind->mark = (struct store_call){
		.verb = STORE_COMMIT,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.outputs = &kind->served,
		.output_count = 1,
		.done = on_mark,
	};
	kind->mark_ns = PETAL_CLOCK_NEVER;
	kind->is_marking = true;
	durable_start(kind->durable, &kind->mark);
}

static void take(struct kind *kind)
{
	uint64_t most = sooner(TAKE_NS / (kind->cost_ns + 1) + 1,
			       kind->settings.in_flight - kind->held);

	kind->take = (struct store_call){
		.verb = STORE_TAKE,
		.queue = kind->name,
		.most = (uint32_t)sooner(most, STORE_RECEIPTS_MAX),
		.for_ns = with_margins(kind->settings.lease_ns),
		.deadline_ns = PETAL_CLOCK_NEVER,
		.each = on_message,
		.done = on_take,
	};
	kind->is_taking = true;
	kind->taken_ns = 0;
	kind->busy_ns = kind->durable->worker.busy_ns;
	durable_start(kind->durable, &kind->take);
}

/* Returns when the next take or mark may begin. */
static uint64_t take_more(struct petal_durable *durable, uint64_t now_ns)
{
	uint64_t next_ns = PETAL_CLOCK_NEVER;

	for (struct kind *kind = durable->worker.kinds; kind != NULL;
	     kind = kind->next) {
		if (!kind->is_taking && kind->held < kind->settings.in_flight &&
		    (kind->settings.tries > 1 || !is_ending(durable))) {
			if (now_ns >= kind->pause_ns)
				take(kind);
			else
				next_ns = sooner(next_ns, kind->pause_ns);
		}
		if (kind->is_marking)
			continue;
		if (now_ns >= kind->mark_ns)
			mark(kind);
		next_ns = sooner(next_ns, kind->mark_ns);
	}
	return next_ns;
}

static void take_for_orphans(struct worker *worker, uint64_t now_ns)
{
	for (struct kind *kind = worker->kinds; kind != NULL;
	     kind = kind->next) {
		if (!kind->is_taking && kind->held < kind->settings.in_flight &&
		    now_ns >= kind->pause_ns && awaits_orphan(kind))
			take(kind);
	}
}

/* Leaves all messages whose turns have not begun to other workers. */
static void give_way(struct petal_durable *durable)
{
	struct worker *worker = &durable->worker;

	for (struct kind *kind = worker->kinds; kind != NULL;
	     kind = kind->next) {
		if (kind->is_taking &&
		    (worker->is_in_handler || !awaits_orphan(kind)))
			durable_cancel(durable, &kind->take);
	}
	for (struct turn *turn = TAILQ_FIRST(&worker->ready), *next;
	     turn != NULL; turn = next) {
		next = TAILQ_NEXT(turn, link);
		give_back(turn, 1, -ECANCELED);
	}
	TAILQ_INIT(&worker->ready);
}

/* Whether the worker neither gets nor returns messages. */
static bool is_settled(const struct worker *worker)
{
	for (const struct kind *kind = worker->kinds; kind != NULL;
	     kind = kind->next) {
		if (kind->is_taking)
			return false;
	}
	return worker->releases == 0;
}

bool worker_is_idle(const struct worker *worker)
{
	return TAILQ_EMPTY(&worker->held) && is_settled(worker) &&
	       !awaits_orphans(worker) && worker->hung_ns == 0;
}

void worker_leave(struct worker *worker)
{
	uint64_t now_ns = petal_clock_now_ns();

	worker->hung_ns = 0;
	for (struct turn *turn = TAILQ_FIRST(&worker->held), *next;
	     turn != NULL; turn = next) {
		next = TAILQ_NEXT(turn, held);
		if (turn->stage != TURN_RUNNING)
			continue;
		if (now_ns >= turn->until_ns) {
			drop(turn);
		} else if (turn->is_spent) {
			turn_spoil(turn, 0,
				   "its worker was closed during its only try");
			if (seal(turn, -EOWNERDEAD))
				finish(turn);
		} else {
			give_back(turn, 1, -ECANCELED);
		}
	}
}

uint64_t worker_running_ns(const struct worker *worker)
{
	const struct turn *turn;
	uint64_t last_ns = 0;

	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->stage == TURN_RUNNING && turn->until_ns > last_ns)
			last_ns = turn->until_ns;
	}
	return last_ns;
}

/* Handlers. */

/*
 * A handler may be slow only once in each process, so one try has to last until it is warm. That is
 * the first try that runs alone, or an earlier one if no other would follow it.
 */
static bool needs_patience(const struct turn *turn)
{
	uint32_t tries = turn->kind->settings.tries;

	return turn->public.tries - turn->tally.retries ==
	       sooner(shared_losses(turn->kind) + 1, tries - (tries > 1));
}

/*
 * Tells the supervisor and the other workers when this one counts as hung: after the lease of the
 * handler that has the thread. Outside a handler, any unfinished turn may have the thread. Then the
 * other workers wait for the first lease, but the supervisor, which kills, waits for the last.
 * Returns when to show the next.
 */
static uint64_t show_lease(struct worker *worker, uint64_t now_ns)
{
	uint64_t due_ns = PETAL_CLOCK_NEVER, last_ns = worker->hung_ns;
	bool has_finished = false, is_patient = false;
	const struct turn *turn;

	if (worker->watch == NULL && worker->process == &worker->simulated)
		return due_ns;
	if (worker->is_in_handler) {
		due_ns = last_ns = worker->current->until_ns;
		is_patient = needs_patience(worker->current);
	} else {
		TAILQ_FOREACH(turn, &worker->held, held)
		{
			if (turn->stage != TURN_RUNNING) {
				has_finished |= turn->has_begun;
			} else if (turn->until_ns > now_ns) {
				due_ns = sooner(due_ns, turn->until_ns);
				if (turn->until_ns > last_ns)
					last_ns = turn->until_ns;
				is_patient |= needs_patience(turn);
			} else if (worker->hung_ns != 0) {
				is_patient |= needs_patience(turn);
			}
		}
	}
	/* A finished turn keeps the worker busy until its commit, which comes soon. */
	if (due_ns != PETAL_CLOCK_NEVER)
		show_busy(worker, now_ns, due_ns);
	else if (has_finished)
		show_busy(worker, now_ns, now_ns + MARGIN_NS);
	if (worker->watch != NULL) {
		petal_store(&worker->watch->needs_patience, is_patient,
			    PETAL_RELAXED);
		petal_store(&worker->watch->due_ns, last_ns, PETAL_RELAXED);
	}
	return due_ns;
}

void petal_turn_finish(struct petal_turn *turn, int result)
{
	struct worker *worker = &turn_of(turn)->kind->durable->worker;
	uint64_t until_ns = turn_of(turn)->until_ns, now_ns;

	end_turn(turn, result);
	if (worker->watch == NULL || worker->is_in_handler ||
	    until_ns != petal_load(&worker->watch->due_ns, PETAL_RELAXED))
		return;
	/* Another turn may block the thread before the next step, and must not get this lease. */
	now_ns = petal_clock_now_ns();
	if (worker_running_ns(worker) > now_ns)
		show_lease(worker, now_ns);
}

/* Until then, the worker's end would cost a turn that has kept its lease, or an orphan. */
static uint64_t last_lease_ns(const struct worker *worker)
{
	const struct turn *turn;
	uint64_t last_ns = 0;

	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->has_begun && !turn->is_sent &&
		    turn->until_ns > last_ns)
			last_ns = turn->until_ns;
	}
	for (const struct kind *kind = worker->kinds; kind != NULL;
	     kind = kind->next) {
		TAILQ_FOREACH(turn, &kind->orphans, held)
		{
			if (turn->until_ns > last_ns)
				last_ns = turn->until_ns;
		}
	}
	return last_ns;
}

/* Adds one turn to the result of last_lease_ns(), which would be too slow for each handler. */
static void show_begun(const struct worker *worker, const struct turn *turn)
{
	if (worker->watch != NULL &&
	    turn->until_ns > petal_load(&worker->watch->last_ns, PETAL_RELAXED))
		petal_store(&worker->watch->last_ns, turn->until_ns,
			    PETAL_RELAXED);
}

/* The bits also cover the turns that may begin before the next call. */
static uint32_t work_of(const struct petal_durable *durable)
{
	const struct worker *worker = &durable->worker;
	uint32_t work = DURABLE_WORK_BUSY;
	const struct turn *turn;

	if (!is_ending(durable))
		return TAILQ_EMPTY(&worker->held)
			       ? 0
			       : work | DURABLE_WORK_PROTECTED;
	if (worker_is_idle(worker))
		return 0;
	if (worker->hung_ns != 0)
		work |= DURABLE_WORK_HUNG;
	if (runs_protected(worker) || awaits_orphans(worker))
		work |= DURABLE_WORK_PROTECTED;
	TAILQ_FOREACH(turn, &worker->held, held)
	{
		if (turn->is_provisional || turn->stage == TURN_READY)
			work |= DURABLE_WORK_PROVISIONAL;
		else if (turn->has_begun && turn->stage != TURN_RUNNING &&
			 (!turn->is_sent || turn->run != 0))
			work |= DURABLE_WORK_PROTECTED;
	}
	return work;
}

static void show_work(const struct petal_durable *durable)
{
	const struct worker *worker = &durable->worker;

	if (worker->watch == NULL)
		return;
	petal_store(&worker->watch->last_ns, last_lease_ns(worker),
		    PETAL_RELAXED);
	petal_store(&worker->watch->work, work_of(durable),
		    PETAL_SEQ_CST(DRAIN));
}

/* The program's start is over for these kinds. */
static void show_kinds(struct worker *worker)
{
	unsigned i = 0;

	if (worker->watch == NULL || !worker->has_new_kind)
		return;
	worker->has_new_kind = false;
	for (const struct kind *kind = worker->kinds;
	     kind != NULL && i < DURABLE_WATCH_KINDS; kind = kind->next)
		petal_store(&worker->watch->kinds[i++],
			    durable_watch_mark(kind->name), PETAL_RELAXED);
}

/* The turns that are ready may have to wait for that handler, so their leases are renewed, too. */
static void renew(struct turn *first, uint64_t now_ns)
{
	struct petal_durable *durable = first->kind->durable;
	struct turn *turn;

	extend(first, now_ns, first->kind->settings.lease_ns);
	TAILQ_FOREACH(turn, &durable->worker.ready, link)
	{
		if (is_short(turn, now_ns))
			extend(turn, now_ns, turn->kind->settings.lease_ns);
	}
	durable_poll(durable, 0);
}

/* Returns the time after the handler. */
static uint64_t run(struct turn *turn, uint64_t now_ns)
{
	struct kind *kind = turn->kind;
	struct worker *worker = &kind->durable->worker;
	uint64_t end_ns;
	int result;

	turn->stage = TURN_RUNNING;
	turn->has_begun = true;
	turn->is_spent = kind->settings.tries == 1;
	turn->is_provisional = is_ending(kind->durable) &&
			       can_be_provisional(turn);
	worker->has_provisional |= turn->is_provisional;
	worker->begun++;
	if (is_short(turn, now_ns))
		renew(turn, now_ns);
	worker->current = turn;
	worker->is_in_handler = true;
	show_begun(worker, turn);
	show_lease(worker, now_ns);
	result = turn_run(turn);
	if (result != PETAL_TURN_LATER)
		petal_turn_finish(&turn->public, result);
	worker->is_in_handler = false;
	end_ns = petal_clock_now_ns();
	worker->busy_ns += end_ns - now_ns;
	kind->cost_ns = (7 * kind->cost_ns + (end_ns - now_ns)) / 8;
	return end_ns;
}

static bool takes_turns(const struct petal_durable *durable)
{
	return !is_draining(durable) && durable->failure == 0 &&
	       !awaits_orphans(&durable->worker);
}

/* The next handler may be slow, too, so changes of leases have to leave before it begins. */
static void return_stale(struct petal_durable *durable, uint64_t now_ns)
{
	struct worker *worker = &durable->worker;

	for (struct turn *turn = TAILQ_FIRST(&worker->ready), *next;
	     turn != NULL; turn = next) {
		next = TAILQ_NEXT(turn, link);
		if (now_ns <= renewal_ns(turn))
			continue;
		TAILQ_REMOVE(&worker->ready, turn, link);
		give_back(turn, 1, -ECANCELED);
	}
	/* The others wait for the store, and cannot go back. */
	if (now_ns >= worker->keep_ns)
		keep_leases(worker, now_ns);
	while (worker->is_urgent && !TAILQ_EMPTY(&worker->ready)) {
		worker->is_urgent = false;
		durable_poll(durable, 0);
	}
}

/* If the next handler hung, the supervisor would wait for the longer lease of a finished turn. */
static bool would_hide_hang(const struct worker *worker)
{
	const struct turn *last = TAILQ_LAST(&worker->finished, turns);

	return worker->watch != NULL && last != NULL &&
	       last->kind->settings.lease_ns >
		       TAILQ_FIRST(&worker->ready)->kind->settings.lease_ns;
}

static uint64_t run_ready(struct petal_durable *durable, uint64_t now_ns)
{
	struct worker *worker = &durable->worker;
	uint64_t flush_ns = now_ns + FLUSH_NS;
	struct turn *turn;

	return_stale(durable, now_ns);
	while (takes_turns(durable) && worker->suspect == NULL &&
	       worker->counting == NULL && !is_held_up(worker, now_ns) &&
	       (turn = TAILQ_FIRST(&worker->ready)) != NULL) {
		TAILQ_REMOVE(&worker->ready, turn, link);
		if (withhold(turn))
			continue;
		if (shared_losses(turn->kind) == 0 && !turn->is_counted) {
			if (count_run(turn, now_ns))
				worker->counting = turn;
			continue;
		}
		now_ns = run(turn, now_ns);
		if (TAILQ_EMPTY(&worker->ready) ||
		    (now_ns < flush_ns && !would_hide_hang(worker)))
			continue;
		commit_finished(worker);
		durable_poll(durable, 0);
		return_stale(durable, now_ns);
		show_work(durable);
		flush_ns = now_ns + FLUSH_NS;
	}
	return now_ns;
}

static bool is_only_turn(const struct worker *worker, uint64_t now_ns)
{
	return TAILQ_FIRST(&worker->held) == worker->suspect &&
	       TAILQ_NEXT(worker->suspect, held) == NULL &&
	       !is_busy(worker->process, now_ns);
}

/* A worker that is awake at the end of the lease knows that no other turn has stopped it. */
static void blame_overrun(struct turn *turn, uint64_t now_ns)
{
	if (!turn->is_shared || now_ns > turn->until_ns + MARGIN_NS)
		return;
	turn->is_shared = false;
	turn->tally.shared--;
	turn->tally.runs++;
	leave_sign(turn, turn_tally_key(turn), &turn->tally, LEASE_MAX_NS);
}

static uint64_t run_suspect(struct petal_durable *durable, uint64_t now_ns)
{
	struct worker *worker = &durable->worker;
	struct turn *turn = worker->suspect;
	bool is_shared;

	if (turn == NULL)
		return now_ns;
	/* Another worker may have the message by now. */
	if (turn->stage == TURN_RUNNING && now_ns >= turn->until_ns) {
		blame_overrun(turn, now_ns);
		dismiss_suspect(worker);
		return now_ns;
	}
	if (turn->stage == TURN_READY &&
	    (is_ending(durable) || !takes_turns(durable))) {
		give_back(turn, 1, -ECANCELED);
		return now_ns;
	}
	if (!claim_process(worker, now_ns) || turn->stage != TURN_READY ||
	    !is_settled(worker) || worker->counting != NULL ||
	    (now_ns < worker->suspect_ns && !is_only_turn(worker, now_ns)))
		return now_ns;
	/* With one try, each run counts, because none may be repeated. */
	is_shared = turn->kind->settings.tries > 1 &&
		    !is_only_turn(worker, now_ns);
	if (!turn->is_counted) {
		turn->is_shared = is_shared;
		count_run(turn, now_ns);
		return now_ns;
	}
	/* Another worker of the process has begun a turn during the count. */
	if (is_shared && !turn->is_shared) {
		give_back(turn, 1, -ECANCELED);
		return now_ns;
	}
	/* Its extension has to leave before the handler begins. */
	if (durable->is_unsent)
		durable_poll(durable, 0);
	return run(turn, now_ns);
}

/* When the suspect needs attention, if nothing else happens. */
static uint64_t suspect_ns(const struct worker *worker, uint64_t now_ns)
{
	if (worker->suspect->stage == TURN_RUNNING)
		return worker->suspect->until_ns;
	if (worker->process == &this_process)
		return now_ns + LOOK_NS;
	return worker->suspect_ns > now_ns ? worker->suspect_ns
					   : PETAL_CLOCK_NEVER;
}

uint64_t worker_step(struct petal_durable *durable)
{
	struct worker *worker = &durable->worker;
	uint64_t now_ns, next_ns;
	bool must_wait, is_awaiting, was_ending = is_ending(durable);

	if (worker->kinds == NULL)
		return PETAL_CLOCK_NEVER;
	show_kinds(worker);
	settle_provisional(durable);
	show_work(durable);
	now_ns = run_ready(durable, petal_clock_now_ns());
	if (now_ns >= worker->keep_ns)
		keep_leases(worker, now_ns);
	must_wait = is_held_up(worker, now_ns);
	is_awaiting = awaits_orphans(worker);
	if (worker->suspect != NULL || must_wait || !takes_turns(durable))
		give_way(durable);
	now_ns = run_suspect(durable, now_ns);
	if (now_ns >= worker->postponed_ns)
		TAILQ_CONCAT(&worker->finished, &worker->postponed, link);
	commit_finished(worker);
	show_work(durable);
	next_ns = show_lease(worker, now_ns);
	if (!TAILQ_EMPTY(&worker->postponed))
		next_ns = sooner(next_ns, worker->postponed_ns);
	if (is_awaiting)
		take_for_orphans(worker, now_ns);
	if (worker->suspect != NULL)
		next_ns = sooner(next_ns, suspect_ns(worker, now_ns));
	else if (must_wait || is_awaiting ||
		 (worker->counting == NULL && !TAILQ_EMPTY(&worker->ready)))
		next_ns = sooner(next_ns, now_ns + LOOK_NS);
	else if (takes_turns(durable))
		next_ns = sooner(next_ns, take_more(durable, now_ns));
	/* The supervisor may change its order. */
	if (worker->watch != NULL && !durable->is_stopping &&
	    durable->failure == 0 && (was_ending || is_ending(durable)))
		next_ns = sooner(next_ns, now_ns + PAUSE_NS);
	return sooner(next_ns, worker->keep_ns);
}

int petal_turn_retry(struct petal_turn *turn, uint64_t after_ns)
{
	turn_of(turn)->retry_ns =
		sooner(after_ns + (after_ns == 0), LEASE_MAX_NS);
	return -EAGAIN;
}

/* A handler may extend in a tight loop, so a small gain is taken from the margin instead. */
static int extend_running(struct turn *turn, uint64_t now_ns, uint64_t for_ns)
{
	uint64_t until_ns = now_ns + for_ns + MARGIN_NS;
	int err;

	if (turn->is_extended && until_ns >= turn->until_ns &&
	    until_ns < turn->until_ns + MARGIN_NS / 4)
		return 0;
	err = extend(turn, now_ns, for_ns);
	turn->is_extended = err == 0;
	if (err == 0 && turn->run != 0)
		leave_sign(turn, sign_key(turn), NULL, with_margins(for_ns));
	return err;
}

int petal_turn_extend(struct petal_turn *turn, uint64_t for_ns)
{
	struct turn *own = turn_of(turn);
	struct petal_durable *durable = own->kind->durable;
	uint64_t now_ns = petal_clock_now_ns();
	int err = 0;

	settle_provisional(durable);
	own->is_late |= now_ns > own->until_ns + MARGIN_NS;
	if (!own->is_late)
		err = extend_running(own, now_ns,
				     sooner(for_ns + (for_ns == 0),
					    LEASE_MAX_NS));
	if (err < 0)
		return err;
	if (own == durable->worker.suspect)
		claim_process(&durable->worker, now_ns);
	show_work(durable);
	show_lease(&durable->worker, now_ns);
	/* The handler keeps the thread, so the other messages must not wait for it. */
	if (durable->worker.is_in_handler) {
		give_way(durable);
		commit_finished(&durable->worker);
		durable_poll(durable, 0);
		give_way(durable);
		show_work(durable);
	}
	durable_poll(durable, 0);
	if (durable->is_due)
		durable->store->operations->alarm(durable->store, 0);
	/* A counted run outlives its lease as an orphan. */
	return own->is_late || (own->is_revoked && own->run == 0) ? -ESTALE : 0;
}

/* Kinds. */

int petal_durable_add(struct petal_durable *durable,
		      const struct petal_kind *kind)
{
	struct kind **end = &durable->worker.kinds, *own;
	const char *fault;

	if (kind->size < sizeof(*kind) || kind->name == NULL ||
	    kind->handle == NULL)
		return durable_fail(durable, -EINVAL,
				    "a kind needs its size, name and handler");
	fault = durable_kind_fault(kind->name);
	if (kind->state_bytes >= DURABLE_LENGTH_MAX)
		fault = "a state of less than 16 MiB";
	if (kind->lease_ns != 0 &&
	    (kind->lease_ns < LEASE_MIN_NS || kind->lease_ns > LEASE_MAX_NS))
		fault = "a lease of 10 ms to 14 days";
	if (kind->tries >= UINT16_MAX)
		fault = "fewer than 65,535 tries";
	if (fault != NULL)
		return durable_fail(durable, -EINVAL,
				    "cannot serve '%.255s', expected %s",
				    kind->name, fault);
	for (; *end != NULL; end = &(*end)->next) {
		if (strcmp((*end)->name, kind->name) == 0)
			return durable_fail(durable, -EEXIST,
					    "the handle serves '%s' already",
					    kind->name);
	}
	own = malloc(sizeof(*own));
	if (own == NULL)
		return durable_fail(durable, -ENOMEM, DURABLE_NO_MEMORY);
	*own = (struct kind){ .settings = *kind,
			      .durable = durable,
			      .cost_ns = TAKE_NS };
	TAILQ_INIT(&own->orphans);
	own->settings.name = strcpy(own->name, kind->name);
	durable->worker.has_new_kind = true;
	if (kind->lease_ns == 0)
		own->settings.lease_ns = STORE_LEASE_NS;
	if (kind->tries == 0)
		own->settings.tries = TRIES;
	if (kind->in_flight == 0)
		own->settings.in_flight = IN_FLIGHT;
	/* A simulated process has no supervisor. */
	if (durable->worker.kinds == NULL && petal_durable_fd(durable) >= 0)
		durable->worker.watch = durable_watch_open();
	if (petal_durable_fd(durable) >= 0)
		durable->worker.process = &this_process;
	*end = own;
	durable->is_due = true;
	return 0;
}

void worker_init(struct worker *worker)
{
	TAILQ_INIT(&worker->held);
	TAILQ_INIT(&worker->ready);
	TAILQ_INIT(&worker->finished);
	TAILQ_INIT(&worker->postponed);
	worker->keep_ns = PETAL_CLOCK_NEVER;
	worker->process = &worker->simulated;
}

void worker_fini(struct worker *worker)
{
	for (struct turn *turn = TAILQ_FIRST(&worker->held), *next;
	     turn != NULL; turn = next) {
		next = TAILQ_NEXT(turn, held);
		drop(turn);
	}
	for (struct kind *kind; (kind = worker->kinds) != NULL; free(kind)) {
		trim_orphans(kind, 0);
		worker->kinds = kind->next;
	}
	durable_watch_close(worker->watch);
}
