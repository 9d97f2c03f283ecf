/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_DURABLE_WORKER_H
#define PETAL_ACTORS_DURABLE_WORKER_H

#include <endian.h>

#include "actors/durable/private.h"

/**
 * DOC: worker - how a handle serves its kinds
 *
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
 *   are those that may have begun while the program kept the thread. If a handler extends its
 *   lease, or its kind has a long lease and has been slow, the worker gives way: it stores the
 *   finished turns, ends its takes, and gives back the messages that wait.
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

#define LEASE_MAX_NS PETAL_S(14 * 86400)
#define MARGIN_NS STORE_MARGIN_NS
#define TAKE_NS PETAL_MS(10) /* the work of one take */
#define PAUSE_NS PETAL_MS(100)
/* So long the workers are searched: for one that knows a program's ask, or that has an orphan. */
#define OFFER_MS 3000u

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

static inline uint32_t losses_of(const struct turn *turn)
{
	const struct petal_message *taken = &turn->taken;

	if (taken->ends.returned == UINT16_MAX ||
	    taken->ends.returned > taken->redelivered)
		return (uint32_t)taken->ends.died + taken->ends.late;
	return taken->redelivered - taken->ends.returned;
}

/* The lost leases that a message may have before its runs are counted. */
static inline uint32_t shared_losses(const struct kind *kind)
{
	return (uint32_t)sooner(2, kind->settings.tries - 1);
}

/* With one try, a message that may still run has never run. */
static inline bool is_suspect(const struct turn *turn)
{
	return turn->kind->settings.tries > 1 &&
	       losses_of(turn) >= shared_losses(turn->kind) &&
	       losses_of(turn) > turn->tally.cleared;
}

/* The lost leases that the message may have caused. */
static inline uint32_t blame_of(const struct turn *turn)
{
	return (uint32_t)sooner(losses_of(turn),
				(uint64_t)shared_losses(turn->kind) +
					turn->tally.runs);
}

/* To or from the stored form. */
static inline struct turn_tally swapped(struct turn_tally tally)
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
static inline struct turn_tally tally_of(const struct store_item *item)
{
	struct turn_tally tally = { 0 };

	if (item->value_length > 0)
		memcpy(&tally, item->value,
		       sooner(item->value_length, sizeof(tally)));
	return swapped(tally);
}

/* 20 ms, 40 ms, and so on, up to 1.3 s. */
static inline uint64_t backoff_ns(const struct turn *turn)
{
	unsigned returned = turn->taken.ends.returned;

	return PETAL_MS(20) << (returned < 6 ? returned : 6);
}

/* After -EAGAIN. Five tries outlast an outage of four seconds. */
static inline uint64_t retry_pause_ns(const struct turn *turn)
{
	return turn->retry_ns != 0
		       ? turn->retry_ns
		       : PETAL_MS(50) << 2 * sooner(turn->tally.retries - 1, 4);
}

static inline uint64_t with_margins(uint64_t lease_ns)
{
	return sooner(lease_ns + 2 * MARGIN_NS, LEASE_MAX_NS);
}

static inline uint64_t renewal_ns(const struct turn *turn)
{
	return turn->until_ns -
	       sooner(turn->until_ns, turn->kind->settings.lease_ns / 4 * 3);
}

/* Whether the turn's handler would get less than its lease. */
static inline bool is_short(const struct turn *turn, uint64_t now_ns)
{
	return turn->until_ns < now_ns + turn->kind->settings.lease_ns;
}

static inline uint32_t *runs_of(struct turn *turn)
{
	return turn->is_shared ? &turn->tally.shared : &turn->tally.runs;
}

static inline bool is_passing(int err)
{
	return err == -EAGAIN || err == -ETIMEDOUT || err == -ENODATA ||
	       err == -ENOMEM || err == -ENOBUFS;
}

static inline void on_nothing(struct store_call *call,
			      const struct store_item *item)
{
	(void)call;
	(void)item;
}

/* process.c */

/* Whether the suspect of another worker has the process. */
bool process_holds_up(const struct worker *worker, uint64_t now_ns);
/* Gets or keeps the process for the suspect's lease. A worker that hangs thus loses it. */
bool process_claim(struct worker *worker, uint64_t now_ns);
void process_dismiss_suspect(struct worker *worker);
/* Shows the other workers that a turn runs until then. If all places are taken, they know it. */
void process_show_busy(struct worker *worker, uint64_t now_ns,
		       uint64_t until_ns);
void process_show_idle(struct worker *worker);
bool process_is_busy(const struct process *process, uint64_t now_ns);

/* orphans.c */

void orphans_remove(struct turn *turn);
void orphans_trim(struct kind *kind, uint32_t most);
/* The turn must be detached. Its message may never come back, so the oldest one makes room. */
void orphans_add(struct turn *turn);
bool orphans_wait_in(const struct kind *kind);
bool orphans_wait(const struct worker *worker);
/* Its results hold only for the value that it has seen. */
struct turn *orphans_find(const struct turn *turn);

/* leases.c */

/* Without memory, the lease ends by itself. */
int lease_change(struct turn *turn, enum store_verb verb, uint64_t for_ns,
		 int reason);
int lease_extend(struct turn *turn, uint64_t now_ns, uint64_t for_ns);
uint64_t lease_sign_key(const struct turn *turn);
/* Stores @tally, or an empty value. Unlike an extension, it also arrives after an outage. */
void lease_leave_sign(const struct turn *turn, uint64_t key,
		      const struct turn_tally *tally, uint64_t for_ns);
void lease_drop(struct turn *turn);
void lease_release(struct turn *turn, uint64_t after_ns, int reason);
void lease_keep(struct turn *turn);
/* Only the time of a handler may use up a lease. */
void lease_keep_all(struct worker *worker, uint64_t now_ns);
/* After the end of the lease, the tally belongs to another worker. */
void lease_store_tally(struct turn *turn, struct note sequel);
/* After a late note, a release might still succeed, and leave the run in the tally. */
bool lease_is_orphaned(struct turn *turn, int result);
void lease_on_noted(const struct note *note, int result, const char *why);
/* The worker has outlived the run. */
void lease_uncount(struct turn *turn);
void lease_give_back(struct turn *turn, uint64_t after_ns, int reason);
void lease_start_check(struct turn *turn, struct store_call call);
/* Returns whether a call for the turn has succeeded. Otherwise the message goes back. */
bool lease_has_checked(struct turn *turn, int result, const char *why);

/* commits.c */

bool commits_are_crowded(struct worker *worker);
void commits_add(struct turn *turn);
bool commits_seal(struct turn *turn, int error);
void commits_flush(struct worker *worker);

/* offers.c */

/*
 * Returns @pause_ns, or more if other messages come back until then. Asks have their own line.
 * No handler begins during the count of a run, so such counts get a quarter of the time.
 */
uint64_t offer_spacing_ns(const struct turn *turn, uint64_t pause_ns);
/* For a message or a state of a later version. */
void offer_to_newer(struct turn *turn);
/*
 * The workers abstain, one after the other, so the message reaches the one that wants it. The pause
 * between such rounds is added to @sum_ms. That for an unknown one grows, unless a program waits.
 */
void offer_to_all(struct turn *turn, uint32_t *sum_ms);
void offer_unknown(struct turn *turn);

/* stops.c */

bool stop_has_begun(const struct petal_durable *durable);
bool stop_runs_protected(const struct worker *worker);
bool stop_is_draining(const struct petal_durable *durable);
/* Whether neither a timeout nor the death of the worker can make this run the message's last. */
bool stop_allows_provisional(const struct turn *turn);
/* Returns whether the message has gone back to wait for a healthy worker. */
bool stop_withhold(struct turn *turn);
/* The end of a hang protects the provisional turns, and an abort ends their leases. */
void stop_settle_provisional(struct petal_durable *durable);
/* @pause_ns: what the handler has chosen; 0: nothing. */
void stop_spare(struct turn *turn, uint64_t pause_ns);
/* A program that stops closes what its handlers need. With one try, no run may be repeated. */
bool stop_has_cut_short(struct turn *turn, int result);

/* takes.c */

/* Returns whether the count has begun. A worker that has slept through its lease must not count. */
bool takes_count_run(struct turn *turn, uint64_t now_ns);
/* Returns when the next take or mark may begin. */
uint64_t takes_start(struct petal_durable *durable, uint64_t now_ns);
/* After each handler. Slow kinds go on resting while the others keep the thread busy. */
void takes_prolong_rest(struct worker *worker, uint64_t begin_ns,
			uint64_t end_ns);
void takes_start_for_orphans(struct worker *worker, uint64_t now_ns);
/* Leaves all messages whose turns have not begun to other workers. */
void takes_give_way(struct petal_durable *durable);
/* Whether the worker neither gets nor returns messages. */
bool takes_are_settled(const struct worker *worker);

/* status.c */

/*
 * Tells the supervisor and the other workers when this one counts as hung: after the lease of the
 * handler that has the thread. Outside a handler, any unfinished turn may have the thread. Then the
 * other workers wait for the first lease, but the supervisor, which kills, waits for the last.
 * Returns when to show the next.
 */
uint64_t status_show_lease(struct worker *worker, uint64_t now_ns);
/* Adds one turn, because status_show_work() would be too slow for each handler. */
void status_show_begun(const struct worker *worker, const struct turn *turn);
void status_show_work(const struct petal_durable *durable);
/* The program's start is over for these kinds. */
void status_show_kinds(struct worker *worker);

#endif
