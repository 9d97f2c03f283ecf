/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gives a voter without a log its vote. join.h explains why this is needed.
 *
 * The loop asks all other voters again and again, until their reports are
 * enough for a decision. Then it begins the log, and C-Raft takes over. If the
 * cluster has run before, a floor is written first: a term below which this
 * voter has no vote. The leader is shown that term, steps down, and stands
 * again. The first entry of the next leader gives this voter its vote.
 *
 * These things can go wrong:
 *
 * - A voter does not answer. It is asked again, and petald says for which one
 *   it waits.
 * - This process is killed while it has no vote. The next one reads the floor.
 *   If no entry comes by itself, the leader is shown the next higher term, so
 *   that there is another one.
 * - Two voters have lost their logs. They wait for each other until an operator
 *   decides. Then they are a majority, and could overwrite the log of the third
 *   one, the survivor. So until they have caught up, they elect only a voter
 *   that has as much. No timeout ends that wait.
 * - A voter answers that the cluster has another list of members by now. Its
 *   report does not count, and generation.c gets the new list.
 */
#include "fabric/registry/private.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/registry/generation.h"
#include "shm/error.h"

#define ASK_MS 100
/*
 * How many rounds may pass without an event before this voter goes on without
 * it.
 */
#define IDLE_ROUNDS 20u
/* After an operator's word: for how many rounds a silent survivor may still answer. */
#define ABSTAIN_ROUNDS 50u
/* How often the time doubles that a leader gets to send its entries. */
#define DOUBLINGS_MAX 8u

unsigned registry_ask_count_voters(const struct petal_registry *registry)
{
	const struct petal_registry_transport *t = &registry->transport;
	unsigned voters = 0;

	for (unsigned i = 0; i < t->member_count; i++)
		voters += !t->members[i].stands_by;
	return voters;
}

bool registry_ask_has_vote(const struct petal_registry *registry)
{
	const struct petal_registry_transport *t = &registry->transport;

	for (unsigned i = 0; i < t->member_count; i++)
		if (t->members[i].node == registry->node)
			return !t->members[i].stands_by;
	return false;
}

/* Returns the id of the voter whose report is at @at; 0: there are no more. */
static uint32_t voter_at(const struct petal_registry *registry, unsigned at)
{
	const struct petal_registry_transport *t = &registry->transport;

	for (unsigned i = 0; i < t->member_count; i++)
		if (!t->members[i].stands_by &&
		    t->members[i].node != registry->node && at-- == 0)
			return t->members[i].node;
	return 0;
}

/*
 * Sets the floor. Only the loop's thread does that, so this thread may read it
 * without the lock.
 */
static void set_floor(struct petal_registry *registry, uint64_t floor)
{
	registry_lock(registry);
	registry->floor = floor;
	registry_unlock(registry);
}

/* Returns our own report, for another voter that asks. */
static void tell(void *owner, struct registry_report *ret_report)
{
	struct petal_registry *registry = owner;
	bool is_able;

	*ret_report = (struct registry_report){
		.standing = REGISTRY_SILENT,
		.generation = registry->generation,
	};
	registry_lock(registry);
	is_able = !registry->closing && registry->failed == 0;
	if (is_able && registry->asking)
		ret_report->standing = REGISTRY_EMPTY;
	registry_unlock(registry);
	if (!is_able || !registry->raft_open || registry->raft_closing)
		return;
	ret_report->standing = registry->floor ? REGISTRY_JOINING
					       : REGISTRY_VOTER;
	ret_report->term = registry->raft.current_term;
	ret_report->last_index = raft_last_index(&registry->raft);
}

/* A new directory cannot be an older copy. */
static bool admits(void *owner, uint32_t node)
{
	struct petal_registry *registry = owner;
	bool is_admitted;

	registry_lock(registry);
	is_admitted =
		registry->admits_all || registry->began ||
		(node <= PETAL_MEMBER_NODE_MAX && registry->admitted[node]);
	registry_unlock(registry);
	return is_admitted;
}

static enum registry_verdict decide(struct petal_registry *registry,
				    uint64_t *ret_floor);
static void ask_cb(uv_timer_t *timer);

/* Begins the next round now. */
static void hurry(struct petal_registry *registry)
{
	if (uv_is_active((uv_handle_t *)&registry->ask))
		uv_timer_start(&registry->ask, ask_cb, 0, ASK_MS);
}

static void heard(void *owner, uint32_t node,
		  const struct registry_report *report)
{
	struct petal_registry *registry = owner;
	const char *address =
		petal_registry_transport_address(&registry->transport, node);
	uint64_t floor;
	bool is_asking;

	if (report->generation > registry->generation && address != NULL)
		registry_generation_follow(registry, node, address);
	if (report->generation != registry->generation)
		return;
	registry_lock(registry);
	for (unsigned i = 0; voter_at(registry, i) != 0; i++)
		if (voter_at(registry, i) == node)
			registry->reports[i] = *report;
	is_asking = registry->asking;
	registry_unlock(registry);
	if (is_asking && decide(registry, &floor) == REGISTRY_JOIN)
		hurry(registry);
}

static enum registry_verdict decide(struct petal_registry *registry,
				    uint64_t *ret_floor)
{
	unsigned voters = registry_ask_count_voters(registry);
	enum registry_verdict verdict = REGISTRY_BEGIN;

	registry_lock(registry);
	if (!registry->trusted)
		verdict =
			registry_ask_has_vote(registry)
				? registry_join_decide(
					  voters, registry->reports, ret_floor)
				: registry_join_aside(voters, registry->reports,
						      ret_floor);
	registry_unlock(registry);
	return verdict;
}

/*
 * Whether a new cluster should wait a little for voters that it does not need
 * to begin. Otherwise they would have to join later, and until then the cluster
 * could not lose another voter.
 */
static bool waits_for_more(struct petal_registry *registry)
{
	bool is_silent = false;

	registry_lock(registry);
	for (unsigned i = 0; voter_at(registry, i) != 0; i++)
		is_silent |= registry->reports[i].standing == REGISTRY_SILENT;
	is_silent &= !registry->trusted;
	registry_unlock(registry);
	return is_silent && registry->ask_rounds++ < IDLE_ROUNDS;
}

static int begin(struct petal_registry *registry,
		 const struct petal_registry_options *options)
{
	int err = registry_raft_begin(registry, options);

	if (err == 0)
		err = registry_raft_run(registry, options);
	/* C-Raft has one error for many causes. */
	if (err == -PETAL_EDISK &&
	    registry_resume_test_disk(registry) == -ENOSPC)
		err = -ENOSPC;
	return err;
}

static void ask_all(struct petal_registry *registry)
{
	for (unsigned i = 0; voter_at(registry, i) != 0; i++)
		petal_registry_transport_ask(&registry->transport,
					     voter_at(registry, i));
}

#define NO_SURVIVOR ((struct registry_survivor){ 0 })

static int set_survivor(struct petal_registry *registry,
			struct registry_survivor survivor)
{
	int err;

	if (survivor.node == registry->survivor.node &&
	    survivor.last_index == registry->survivor.last_index)
		return 0;
	err = registry_store_survivor_write(registry, survivor);
	registry_lock(registry);
	if (err == 0)
		registry->survivor = survivor;
	registry_unlock(registry);
	return err;
}

static bool is_other_voter(const struct petal_registry *registry, uint32_t node)
{
	for (unsigned i = 0; voter_at(registry, i) != 0; i++)
		if (voter_at(registry, i) == node)
			return true;
	return false;
}

/*
 * Returns the voter with the longest log: @known, or one that has reported more. Only an empty
 * voter takes a new survivor. With entries it might refuse its vote, and neither could lead.
 */
static struct registry_survivor find_survivor(struct petal_registry *registry,
					      struct registry_survivor known)
{
	uint64_t own = registry->raft_open ? raft_last_index(&registry->raft)
					   : 0;

	if (!registry_ask_has_vote(registry))
		return NO_SURVIVOR;
	if (!is_other_voter(registry, known.node))
		known = NO_SURVIVOR;
	if (own > 1)
		return own < known.last_index ? known : NO_SURVIVOR;
	for (unsigned i = 0; voter_at(registry, i) != 0; i++) {
		uint64_t last_index = registry->reports[i].last_index;

		if (last_index > 1 && last_index > known.last_index) {
			known.node = voter_at(registry, i);
			known.last_index = last_index;
		}
	}
	return known;
}

int registry_ask_leave(struct petal_registry *registry)
{
	struct registry_survivor sender = { .node = registry->base_sender };

	if (!registry->asking && registry->floor == 0 &&
	    !registry_ask_abstains(registry))
		return 0;
	registry->abstain_rounds = sender.node != 0 ? ABSTAIN_ROUNDS : 0;
	return set_survivor(registry, sender);
}

/*
 * Called before this voter joins, or gets its vote. It abstains if an operator gives it the vote,
 * which may also happen while it joins.
 */
static int prepare_vote(struct petal_registry *registry, bool joins)
{
	bool trusted;

	registry_lock(registry);
	trusted = registry->trusted;
	registry_unlock(registry);
	if (trusted && !joins && registry_ask_has_vote(registry)) {
		registry_recovery_begin(registry);
		if (registry->raft_open &&
		    registry_raft_raise_term(registry, registry->first_term) <
			    0)
			return -PETAL_EDISK;
	}
	registry->ask_rounds = 0;
	registry->abstain_rounds = trusted ? ABSTAIN_ROUNDS : 0;
	return set_survivor(
		registry, trusted || joins
				  ? find_survivor(registry, registry->survivor)
				  : NO_SURVIVOR);
}

/*
 * Asks the others while there is no log, and begins one when their reports are
 * enough.
 */
static void ask_or_begin(struct petal_registry *registry)
{
	uint64_t floor = 0;
	enum registry_verdict verdict = decide(registry, &floor);
	bool asking;
	int err;

	if (verdict == REGISTRY_WAIT ||
	    (verdict == REGISTRY_BEGIN && waits_for_more(registry))) {
		/* After a failure, prepare_vote() writes the note. */
		(void)set_survivor(registry,
				   find_survivor(registry, registry->survivor));
		ask_all(registry);
		return;
	}
	err = verdict == REGISTRY_JOIN
		      ? registry_store_floor_write(registry, floor)
		      : registry_store_floor_clear(registry);
	if (err == 0)
		err = prepare_vote(registry, verdict == REGISTRY_JOIN);
	if (err == 0)
		err = registry_store_note_forgetful(
			registry,
			registry_ask_has_vote(registry) &&
				registry_join_is_blind(
					registry_ask_count_voters(registry),
					registry->reports));
	/* No log may begin without these notes, so a later try asks again. */
	asking = err < 0;
	if (err == 0) {
		set_floor(registry, floor);
		err = begin(registry, &registry->begin);
	}
	registry_lock(registry);
	registry->asking = asking;
	if (err < 0)
		registry_note_failed(registry, err);
	registry_unlock(registry);
}

/* Makes the leader step down, if there is one. */
static void show_term(struct petal_registry *registry, uint64_t term)
{
	const struct petal_registry_transport *t = &registry->transport;
	const char *address;
	raft_id leader = 0;

	raft_leader(&registry->raft, &leader, &address);
	for (unsigned i = 0; i < t->member_count; i++)
		if (t->members[i].node == leader)
			registry_raft_show_term(registry, &t->members[i], term);
}

/*
 * A leader that knew our lost log never sends the entries that we had confirmed. So it is made to
 * step down, and the next leader asks what we have. But a leader may just be slow. So each one has
 * its own timeout, which is twice that of the one before.
 */
static void depose_idle_leader(struct petal_registry *registry)
{
	uint64_t term = registry->raft.current_term;
	const char *address;
	raft_id leader = 0;

	raft_leader(&registry->raft, &leader, &address);
	if (leader == 0 || term != registry->waited_term)
		registry->ask_rounds = 0;
	registry->waited_term = term;
	if (++registry->ask_rounds < IDLE_ROUNDS << registry->deposed)
		return;
	registry->ask_rounds = 0;
	registry->deposed += registry->deposed < DOUBLINGS_MAX;
	show_term(registry, term + 1);
}

/*
 * Waits for entries after an operator's word. An entry of the present term ends the wait, because
 * it comes after all entries with which its leader was elected.
 */
static void catch_up(struct petal_registry *registry)
{
	struct registry_survivor survivor = registry->survivor;
	int err;

	registry_lock(registry);
	if (registry->gives_up) {
		registry->gives_up = false;
		memset(registry->reports, 0, sizeof(registry->reports));
		registry->abstain_rounds = ABSTAIN_ROUNDS;
		survivor = NO_SURVIVOR;
	}
	registry_unlock(registry);
	if (registry->stored_term == registry->raft.current_term) {
		registry->abstain_rounds = 0;
		survivor = NO_SURVIVOR;
	} else {
		registry->abstain_rounds -= registry->abstain_rounds > 0;
		survivor = find_survivor(registry, survivor);
		ask_all(registry);
		depose_idle_leader(registry);
	}
	err = set_survivor(registry, survivor);
	registry_lock(registry);
	if (err < 0)
		registry_note_failed(registry, err);
	registry_unlock(registry);
}

/* Shows the leader the floor while this voter has a log, and no vote. */
static void show_floor(struct petal_registry *registry)
{
	uint64_t term = registry->raft.current_term;

	/* A stored entry is soon committed, unless the disks are very slow. */
	unsigned patience = registry->floor_index != 0 ? 10 * IDLE_ROUNDS
						       : IDLE_ROUNDS;

	if (term >= registry->floor && ++registry->ask_rounds < patience)
		return;
	registry->ask_rounds = 0;
	show_term(registry,
		  term < registry->floor ? registry->floor : term + 1);
}

/*
 * Takes the vote: all entries that were committed before the return are
 * applied, or an operator has decided.
 */
static void take_vote(struct petal_registry *registry)
{
	int err = prepare_vote(registry, false);

	if (err == 0)
		err = registry_store_floor_clear(registry);
	if (err == 0)
		set_floor(registry, 0);
	registry_lock(registry);
	if (err < 0)
		registry_note_failed(registry, -PETAL_EDISK);
	else
		registry_note_all_changed(registry);
	registry_unlock(registry);
}

static void ask_cb(uv_timer_t *timer)
{
	struct petal_registry *registry = timer->data;
	bool asking, trusted;

	registry_lock(registry);
	asking = registry->asking && !registry->closing &&
		 registry->failed == 0;
	trusted = registry->trusted;
	registry_unlock(registry);
	/* The answers belong to a list of members that is over. */
	if (registry->sealed)
		return;
	if (asking)
		ask_or_begin(registry);
	else if (!registry->raft_open || registry->raft_closing ||
		 (registry->floor == 0 && !registry_ask_abstains(registry)))
		uv_timer_stop(timer);
	else if (registry->floor == 0)
		catch_up(registry);
	else if (trusted ||
		 (registry->floor_index != 0 &&
		  raft_last_applied(&registry->raft) >= registry->floor_index))
		take_vote(registry);
	else
		show_floor(registry);
}

/*
 * Notes the first stored entry that can give us our vote. A later leader may
 * replace an entry, so the index may go back.
 */
void registry_ask_stored(struct petal_registry *registry, uint64_t term,
			 uint64_t index)
{
	if (registry->floor == 0 || term < registry->floor)
		return;
	if (registry->floor_index == 0 || index < registry->floor_index)
		registry->floor_index = index;
}

void registry_ask_led(struct petal_registry *registry)
{
	if (registry->raft.current_term < registry->floor ||
	    (registry->floor_index != 0 &&
	     raft_last_applied(&registry->raft) >= registry->floor_index))
		hurry(registry);
}

void registry_ask_init(struct petal_registry *registry)
{
	uv_timer_init(&registry->loop, &registry->ask);
	registry->ask.data = registry;
	registry->transport.owner = registry;
	registry->transport.tell = tell;
	registry->transport.heard = heard;
	registry->transport.admits = admits;
}

/* Copies the options, because the caller's strings and members may go. */
static int keep_options(struct petal_registry *registry,
			const struct petal_registry_options *options)
{
	registry->begin = *options;
	memset(registry->begin.key, 0, sizeof(registry->begin.key));
	registry->begin_dir = strdup(options->dir);
	registry->begin.dir = registry->begin_dir;
	registry->begin.members = registry->transport.members;
	return registry->begin_dir == NULL ? -ENOMEM : 0;
}

int registry_ask_open(struct petal_registry *registry,
		      const struct petal_registry_options *options)
{
	int found = registry_store_check(registry, options);
	int err;

	if (found < 0)
		return found;
	err = keep_options(registry, options);
	if (err == 0)
		err = registry_store_survivor_read(registry,
						   &registry->survivor);
	if (err < 0)
		return err;
	registry->began = found == REGISTRY_STORE_UNBORN;
	if (found == REGISTRY_STORE_UNBORN && registry_ask_has_vote(registry) &&
	    registry_ask_count_voters(registry) > 1) {
		registry->asking = true;
		err = registry_store_ask(registry);
		if (err == 0)
			err = petal_registry_transport_listen(
				&registry->transport);
	} else {
		err = registry_store_floor_read(registry, &registry->floor);
		registry->began |= registry->floor != 0;
		if (err == 0)
			err = begin(registry, options);
		if (err == -ENOSPC && found != REGISTRY_STORE_UNBORN) {
			registry_note_failed(registry, err);
			return 0;
		}
	}
	if (err == 0 && (registry->asking || registry->floor != 0 ||
			 registry_ask_abstains(registry)))
		uv_timer_start(&registry->ask, ask_cb, 0, ASK_MS);
	return err;
}

int registry_ask_next(struct petal_registry *registry, bool may_vote)
{
	int err;

	registry_lock(registry);
	registry->asking |= !may_vote;
	registry_unlock(registry);
	err = may_vote ? begin(registry, &registry->begin)
		       : petal_registry_transport_listen(&registry->transport);
	if (err == 0 && (!may_vote || registry->floor != 0 ||
			 registry_ask_abstains(registry)))
		uv_timer_start(&registry->ask, ask_cb, 0, ASK_MS);
	return err;
}

/*
 * Whether we wait for this voter: first for those that do not answer, then for
 * those that have no log either.
 */
static bool is_awaited(const struct registry_report *report, bool any_silent)
{
	return any_silent ? report->standing == REGISTRY_SILENT
			  : report->standing != REGISTRY_VOTER;
}

unsigned petal_registry_awaited(struct petal_registry *registry,
				uint32_t ret_nodes[PETAL_REGISTRY_VOTERS_MAX])
{
	bool any_silent = false;
	unsigned count = 0;

	registry_lock(registry);
	for (unsigned i = 0; voter_at(registry, i) != 0; i++)
		any_silent |= is_awaited(&registry->reports[i], true);
	for (unsigned i = 0; registry->asking && voter_at(registry, i) != 0;
	     i++)
		if (is_awaited(&registry->reports[i], any_silent))
			ret_nodes[count++] = voter_at(registry, i);
	if (!registry->asking && registry->floor == 0 &&
	    registry->survivor.node != 0)
		ret_nodes[count++] = registry->survivor.node;
	registry_unlock(registry);
	return count;
}

bool petal_registry_joins(struct petal_registry *registry)
{
	bool joins;

	registry_lock(registry);
	joins = registry->asking || registry->floor != 0;
	registry_unlock(registry);
	return joins;
}

bool petal_registry_began(const struct petal_registry *registry)
{
	return registry->began;
}

int petal_registry_begin(struct petal_registry *registry)
{
	int err = 0;

	registry_lock(registry);
	if (registry->asking || registry->floor != 0)
		registry->trusted = true;
	else if (registry->survivor.node != 0)
		registry->gives_up = true;
	else
		err = -EALREADY;
	registry_unlock(registry);
	return err;
}
