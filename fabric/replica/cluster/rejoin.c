/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/cluster/rejoin.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "fabric/config/notes.h"
#include "fabric/config/quote.h"
#include "fabric/replica/core/roles.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/cas.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define LOOK_NS PETAL_MS(5)
#define WRITE_NS PETAL_MS(200) /* between two writes of the file */
#define CALL_NS PETAL_S(1)
#define UNSURE_NS PETAL_S(2) /* enough to meet the running nodes */
#define STAMP_NS PETAL_S(60)
/* While a node is away, this disk may be one of only two with the latest records. */
#define STAMP_SOON_NS PETAL_S(1)
#define CLOSE_NS PETAL_S(1) /* how long the end waits for a write */

static uint32_t node_at(const struct replica *d, unsigned i)
{
	return d->config.nodes[i].member.node;
}

static bool is_met(const struct replica *d, uint32_t node)
{
	const struct daemon_peer *peer = &d->peers[node];

	return node == d->config.self ||
	       (peer->up && peer->version != 0 && !peer->shunned);
}

static bool is_voter(const struct replica *d, uint32_t node)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		if (node_at(d, i) == node)
			return d->config.nodes[i].votes;
	}
	return false;
}

static bool is_waiting(const struct replica *d)
{
	return d->rejoin.known.is_restored && !d->rejoin.has_target;
}

static void show(struct replica *d)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node = node_at(d, i);

		if (d->peers[node].up && d->peers[node].inc[0] != '\0')
			replica_send_about(d, node);
	}
}

/* The registry's peers. */

static bool must_bar(const struct replica *d, const struct daemon_kin *kin)
{
	const struct daemon_rejoin *r = &d->rejoin;

	return kin->has_diverged || kin->is_stale || is_waiting(d) ||
	       (r->known.is_restored && r->known.history.revision < r->target &&
		kin->revision < r->target);
}

static void set_bar(struct replica *d, uint32_t node, bool is_barred)
{
	struct daemon_kin *kin = &d->peers[node].lineage;

	if (kin->is_barred != is_barred)
		d->world.registry.bar(d->registry, node, is_barred);
	kin->is_barred = is_barred;
}

static void tell_registry(struct replica *d)
{
	bool is_given_up = d->now_ns < d->rejoin.unsure_ns;

	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node = node_at(d, i);
		const struct daemon_kin *kin = &d->peers[node].lineage;

		is_given_up |= kin->gave_us_up;
		if (node != d->config.self)
			set_bar(d, node, must_bar(d, kin));
	}
	set_bar(d, d->config.self,
		is_given_up && d->world.registry.leader(d->registry) == 0);
}

static void note_start(struct replica *d)
{
	for (unsigned i = 0; i < d->config.node_count; i++)
		d->peers[node_at(d, i)].lineage.is_stale =
			!is_met(d, node_at(d, i));
}

/* A restored directory. */

static void begin_restore(struct replica *d, const char *why)
{
	struct daemon_rejoin *r = &d->rejoin;

	r->known.is_restored = r->is_dirty = true;
	tell_registry(d);
	d->world.registry.doubt(d->registry);
	petal_promise_doubt(&d->promise);
	replica_suspect_logs_restored(d);
	replica_say(
		d, DAEMON_WARNING,
		"the directory %s was restored (%s): this node votes when it "
		"has compared its state with the other nodes",
		PETAL_QUOTED(d->config.dir), why);
}

static uint64_t latest_revision(const struct replica *d)
{
	uint64_t latest = 0;

	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node = node_at(d, i);
		uint64_t revision = node == d->config.self
					    ? d->rejoin.known.history.revision
					    : d->peers[node].lineage.revision;

		if (d->config.nodes[i].votes && is_met(d, node) &&
		    revision > latest)
			latest = revision;
	}
	return latest;
}

/* Whether every majority that this node has belonged to has a member here that remembers it. */
static bool is_covered(const struct replica *d)
{
	unsigned voters = 0, intact = 0;

	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node = node_at(d, i);

		voters += d->config.nodes[i].votes;
		intact += d->config.nodes[i].votes && node != d->config.self &&
			  is_met(d, node) &&
			  !d->peers[node].lineage.is_restored;
	}
	return 2 * intact > voters;
}

unsigned replica_rejoin_awaited(const struct replica *d, uint32_t *ret_nodes,
				unsigned room)
{
	unsigned count = 0;

	for (unsigned i = 0;
	     is_waiting(d) && i < d->config.node_count && count < room; i++) {
		uint32_t node = node_at(d, i);
		const struct daemon_kin *kin = &d->peers[node].lineage;

		if (!is_met(d, node) && !replica_nodes_is_client(d, node) &&
		    !kin->has_diverged &&
		    !(kin->is_ahead && kin->revision > latest_revision(d)))
			ret_nodes[count++] = node;
	}
	return count;
}

void replica_rejoin_decide(struct replica *d)
{
	d->rejoin.target = latest_revision(d);
	d->rejoin.is_covered = is_covered(d);
	d->rejoin.has_target = true;
	note_start(d);
}

static void step_restore(struct replica *d)
{
	struct daemon_rejoin *r = &d->rejoin;
	uint32_t node;

	if (is_waiting(d) &&
	    (is_covered(d) || replica_rejoin_awaited(d, &node, 1) == 0))
		replica_rejoin_decide(d);
	if (!r->has_target || !r->is_living || !d->checked ||
	    d->are_doubts_dirty)
		return;
	r->known.is_restored = r->has_target = false;
	r->is_dirty = true;
	replica_say(
		d, DAEMON_NOTICE,
		"this node has caught up with the registry after its restore");
	show(d);
}

int replica_rejoin_check_note(struct replica *d)
{
	char byte;

	if (d->world.files.read(d, PETAL_NOTE_OUTDATED, &byte, 1) == -ENOENT)
		return 0;
	replica_say(
		d, DAEMON_ERROR,
		"the directory %s is an older copy, as an earlier release has "
		"noted in '" PETAL_NOTE_OUTDATED "': put the latest directory "
		"back, or rename this one, so that the other nodes fill a new one",
		PETAL_QUOTED(d->config.dir));
	d->misconfigured = true;
	return -ESTALE;
}

static int read_lineages(struct replica *d, struct daemon_lineages *ret_known)
{
	int length = d->world.files.read(d, DAEMON_LINEAGE_FILE, ret_known,
					 sizeof(*ret_known));

	return length < 0 ? length
			  : replica_lineages_check(ret_known, (size_t)length);
}

struct registry_history replica_rejoin_history(struct replica *d)
{
	struct daemon_lineages known;

	return read_lineages(d, &known) == 0 ? known.history
					     : (struct registry_history){ 0 };
}

/*
 * The recoveries are read after @revision, so none up to it is missing. False: the registry has
 * stopped at another history, which this node must not show as its own.
 */
static bool note_revision(struct replica *d, uint64_t revision)
{
	struct registry_history *known = &d->rejoin.known.history;
	struct registry_history now = { .revision = revision };

	d->world.registry.get(d->registry, REGISTRY_RECOVERY_KEY,
			      &now.recoveries, sizeof(now.recoveries), NULL,
			      NULL);
	if (registry_recoveries_exclude(&now.recoveries, &known->recoveries,
					known->revision))
		return false;
	*known = now;
	return true;
}

/* The recoveries of @logged are committed, but the changes behind them may not be. */
static void note_log(struct daemon_lineages *known,
		     const struct registry_history *logged)
{
	struct registry_history committed = {
		.revision = logged->recoveries.at[0].revision,
		.recoveries = logged->recoveries,
	};

	known->logged_revision = logged->revision;
	if (committed.revision > known->history.revision &&
	    !registry_history_diverges(&committed, &known->history))
		known->history = committed;
}

int replica_rejoin_open(struct replica *d)
{
	struct daemon_lineages *known = &d->rejoin.known;
	uint64_t revision = replica_swaps_revision(d);
	int err = read_lineages(d, known);

	if (err == -PETAL_EVERSION) {
		replica_say(d, DAEMON_ERROR,
			    "'%s/" DAEMON_LINEAGE_FILE
			    "' has version %u, expected 1",
			    d->config.dir, known->version);
		return err;
	}
	if (err < 0)
		*known = (struct daemon_lineages){ .count = 1 };
	known->at[0].node = d->config.self;
	d->rejoin.shown = known->at[0];
	/* The registry's snapshot may be later than the file. */
	if (revision > known->history.revision)
		note_revision(d, revision);
	note_log(known, &d->rejoin.logged);
	if (err < 0 && err != -ENOENT)
		begin_restore(d, "or its file '" DAEMON_LINEAGE_FILE
				 "' is damaged");
	else if (known->is_restored)
		begin_restore(d, "as an earlier start has found");
	else if (d->is_overwritten)
		begin_restore(d, "its files are copies");
	else if (known->birth != 0 && d->birth != 0 && known->birth != d->birth)
		begin_restore(d, "its files are copies");
	known->birth = d->birth;
	d->rejoin.unsure_ns = d->world.now_ns(d) + UNSURE_NS;
	/* The registry may connect before the wire does, and this directory may be a snapshot. */
	note_start(d);
	tell_registry(d);
	return 0;
}

void replica_rejoin_keep_log(struct replica *d)
{
	d->rejoin.keeps_log = true;
	d->rejoin.known.logged_revision = d->rejoin.logged.revision;
	show(d);
}

/* Stamps. */

static uint64_t journaled_bytes(const struct replica *d)
{
	struct petal_journal_stats stats;

	d->world.journal.stats(d->journal, &stats);
	return stats.copied_bytes + stats.direct_bytes;
}

static void stamp(struct replica *d)
{
	struct daemon_rejoin *r = &d->rejoin;

	replica_lineage_stamp(&r->known.at[0], d->world.day_ns(d),
			      !r->is_living);
	r->stamp_ns = d->now_ns;
	r->journaled_bytes = journaled_bytes(d);
	r->is_dirty = true;
}

static void begin_life(struct replica *d)
{
	struct daemon_rejoin *r = &d->rejoin;

	if (r->is_living || is_waiting(d) ||
	    d->world.registry.leader(d->registry) == 0)
		return;
	/* This directory has replaced the earlier one safely, whatever absent nodes know. */
	if (!r->known.has_lived || r->is_covered)
		r->known.at[0].count = 0;
	stamp(d);
	r->known.has_lived = r->is_living = true;
	r->write_ns = 0;
	/* The leader decides which of the log's last entries count. */
	if (!r->keeps_log)
		r->known.logged_revision = 0;
	note_start(d);
}

static bool is_any_away(const struct replica *d)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		if (!is_met(d, node_at(d, i)) &&
		    !replica_nodes_is_client(d, node_at(d, i)))
			return true;
	}
	return false;
}

static void step_life(struct replica *d)
{
	struct daemon_rejoin *r = &d->rejoin;
	uint64_t revision = replica_swaps_revision(d);

	/* A registry that starts goes through its earlier revisions again. */
	if (revision > r->known.history.revision ||
	    (d->checked && revision != r->known.history.revision)) {
		if (note_revision(d, revision))
			stamp(d);
	} else if (d->now_ns >= r->stamp_ns + STAMP_SOON_NS &&
		   r->journaled_bytes != journaled_bytes(d) &&
		   (is_any_away(d) || d->now_ns >= r->stamp_ns + STAMP_NS)) {
		stamp(d);
	}
}

/* The file. */

static void begin_write(struct replica *d)
{
	struct daemon_rejoin *r = &d->rejoin;

	if (!r->is_dirty || r->is_writing)
		return;
	r->image = r->known;
	r->write_ns = d->now_ns + WRITE_NS;
	r->is_writing = d->world.files.begin_replace(
				d, DAEMON_LINEAGE_FILE, &r->image,
				replica_lineages_seal(&r->image)) == 0;
	r->is_dirty = !r->is_writing;
}

/* Return: 1 if the disk has got a new stamp of this node; 0; or the error of the write. */
static int end_write(struct replica *d)
{
	struct daemon_rejoin *r = &d->rejoin;
	int err = r->is_writing ? d->world.files.end_replace(d) : -EINPROGRESS;

	if (err == -EINPROGRESS)
		return 0;
	r->is_writing = false;
	if (err < 0 || !replica_lineage_is_later(&r->image.at[0], &r->shown))
		return err;
	PETAL_INVARIANT("lineage.shows_only_written",
			replica_lineages_check(&r->image, sizeof(r->image)) ==
				0);
	r->shown = r->image.at[0];
	return 1;
}

/* A restored peer may wait for nodes that have moved or left. Our registry has the later list. */
static void call_restored(struct replica *d)
{
	d->rejoin.call_ns = d->now_ns + CALL_NS;
	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node = node_at(d, i);

		if (d->peers[node].up && d->peers[node].lineage.is_restored)
			d->world.registry.meet(d->registry, node);
	}
}

void replica_rejoin_step(struct replica *d)
{
	struct daemon_rejoin *r = &d->rejoin;
	int outcome;

	if (d->now_ns < r->look_ns && r->is_living)
		return;
	r->look_ns = d->now_ns + LOOK_NS;
	outcome = end_write(d);
	r->is_dirty |= outcome < 0;
	if (outcome > 0)
		show(d);
	begin_life(d);
	if (r->is_living)
		step_life(d);
	step_restore(d);
	if (d->now_ns >= r->call_ns)
		call_restored(d);
	tell_registry(d);
	if (d->now_ns >= r->write_ns)
		begin_write(d);
}

bool replica_rejoin_close(struct replica *d)
{
	struct daemon_rejoin *r = &d->rejoin;
	uint64_t revision = r->is_living && d->registry != NULL
				    ? replica_swaps_revision(d)
				    : 0;
	uint64_t now_ns = d->world.now_ns(d);

	if (r->close_ns == 0)
		r->close_ns = now_ns + CLOSE_NS;
	/* The registry may have changed since the last look. */
	if (revision > r->known.history.revision)
		r->is_dirty |= note_revision(d, revision);
	end_write(d);
	begin_write(d);
	return r->is_writing && now_ns < r->close_ns;
}

/* The lineages of a peer. */

static struct daemon_lineage *find(struct daemon_lineages *known, uint32_t node)
{
	for (uint32_t i = 0; i < known->count; i++) {
		if (known->at[i].node == node)
			return &known->at[i];
	}
	return NULL;
}

/* If the table is full, a node that has left the cluster gives up its entry. */
static struct daemon_lineage *add(struct replica *d, uint32_t node)
{
	struct daemon_lineages *known = &d->rejoin.known;
	uint32_t i = known->count < PETAL_MEMBER_MAX ? known->count : 1;

	while (i < known->count &&
	       petal_member_find(&d->members, known->at[i].node) != NULL)
		i++;
	if (i == PETAL_MEMBER_MAX ||
	    petal_member_find(&d->members, node) == NULL)
		return NULL;
	known->count += i == known->count;
	known->at[i] = (struct daemon_lineage){ .node = node };
	return &known->at[i];
}

/* The node of which the two sides know different pasts; 0: none. */
static uint32_t find_fork(struct replica *d,
			  const struct daemon_lineages *theirs)
{
	for (uint32_t i = 0; i < theirs->count; i++) {
		const struct daemon_lineage *ours =
			find(&d->rejoin.known, theirs->at[i].node);

		if (ours != NULL &&
		    replica_lineage_diverges(ours, &theirs->at[i]))
			return ours->node;
	}
	return 0;
}

static bool is_behind(const struct daemon_lineages *node,
		      const struct daemon_lineages *witness)
{
	for (uint32_t i = 0; i < witness->count; i++) {
		if (witness->at[i].node == node->at[0].node)
			return replica_lineage_is_later(&witness->at[i],
							&node->at[0]);
	}
	return false;
}

static void merge(struct replica *d, const struct daemon_lineages *theirs)
{
	for (uint32_t i = 0; i < theirs->count; i++) {
		const struct daemon_lineage *one = &theirs->at[i];
		struct daemon_lineage *ours = find(&d->rejoin.known, one->node);

		if (ours == NULL)
			ours = add(d, one->node);
		if (ours == NULL || !replica_lineage_is_later(one, ours))
			continue;
		if (one->lives[0].begin_ns != ours->lives[0].begin_ns)
			note_start(d);
		*ours = *one;
		d->rejoin.is_dirty = true;
	}
}

/* @fork is the node with two pasts, or 0 after a forced vote. */
static void say_diverged(struct replica *d, uint32_t peer, uint32_t fork)
{
	char cause[96] = "one side went on without the other after "
			 "'petal recover --registry --accept-loss'";

	if (fork != 0)
		snprintf(cause, sizeof(cause),
			 "node %" PRIu32
			 " has voted with an older copy of its directory",
			 fork);
	replica_say(d, DAEMON_ERROR,
		    "node %" PRIu32
		    " is refused, because its history has diverged from "
		    "this node's: %s. Both sides keep their data. To give one "
		    "side up, rename the directories of its nodes, and start "
		    "them again",
		    peer, cause);
}

/* The latest history on which a node may have acted. */
static struct registry_history history_of(const struct daemon_lineages *node)
{
	struct registry_history history = node->history;

	if (node->logged_revision > history.revision)
		history.revision = node->logged_revision;
	return history;
}

static void compare(struct replica *d, uint32_t peer,
		    const struct daemon_lineages *theirs)
{
	struct daemon_kin *kin = &d->peers[peer].lineage;
	struct daemon_lineages *known = &d->rejoin.known;
	const struct registry_history ours = history_of(known);
	const struct registry_history other = history_of(theirs);
	uint32_t fork = find_fork(d, theirs);
	bool is_given_up = registry_history_diverges(&ours, &other);

	if ((fork != 0 || is_given_up) && !kin->has_diverged)
		say_diverged(d, peer, is_given_up ? 0 : fork);
	kin->gave_us_up = registry_recoveries_exclude(
		&other.recoveries, &ours.recoveries, ours.revision);
	kin->has_diverged = fork != 0 || is_given_up;
	if (kin->has_diverged)
		return;
	kin->revision = theirs->history.revision;
	if (other.recoveries.at[0].revision > d->ahead.recovered)
		d->ahead.recovered = other.recoveries.at[0].revision;
	kin->is_restored = theirs->is_restored ||
			   (theirs->has_lived && is_behind(theirs, known));
	/* A directory from before 0.4.0 has voted without a lineage. */
	if (!known->is_restored &&
	    (known->has_lived || !d->world.registry.began(d->registry)) &&
	    is_behind(known, theirs)) {
		begin_restore(d, "another node has seen a later state of it");
		show(d);
	}
	/* The voters may go on from before its state. Its later stamps will then show the fork. */
	kin->is_ahead = known->is_restored && !d->rejoin.is_living &&
			!is_voter(d, peer) &&
			kin->revision > latest_revision(d);
	if (!kin->is_ahead)
		merge(d, theirs);
}

bool replica_rejoin_compare(struct replica *d, uint32_t peer,
			    const struct daemon_lineages *theirs)
{
	struct daemon_kin *kin = &d->peers[peer].lineage;

	begin_life(d);
	compare(d, peer, theirs);
	kin->is_stale = kin->has_diverged || kin->is_ahead;
	tell_registry(d);
	return !kin->is_stale;
}

void replica_rejoin_bar(struct replica *d, uint32_t peer)
{
	d->peers[peer].lineage.is_stale = true;
	tell_registry(d);
}

json_t *replica_rejoin_json(const struct replica *d)
{
	json_t *refused = json_array();

	for (unsigned i = 0; i < d->config.node_count; i++) {
		if (d->peers[node_at(d, i)].lineage.has_diverged)
			json_array_append_new(refused,
					      json_integer(node_at(d, i)));
	}
	return json_pack("{s:b, s:b, s:o}", "restored",
			 d->rejoin.known.is_restored, "diverged",
			 json_array_size(refused) > 0, "refuses", refused);
}
