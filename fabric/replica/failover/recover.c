/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal recover, for a ring without a primary. It tells an operator for what
 * the ring waits, and can let the ring go on with a loss. Then the best log of
 * the members that are up goes on, whichever of them is asked.
 *
 * A member may have no usable log in memory, and a good one on its disk: it has halted as the
 * primary, or has dropped its log to catch up. If the ring stays closed, that member does for this
 * ring what a restart would do. First it proposes an epoch that does not name its memory, so that
 * nobody takes the shorter log for that memory (I10). In that epoch it reads the journal.
 */
#include "fabric/replica/failover/recover.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/storage/shutdown_marker.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/epoch/propose.h"
#include "fabric/replica/storage/restore.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/epoch/votes.h"
#include "shm/clock.h"
#include "shm/error.h"

/* An ordinary failover gets this long, because it may prove that nothing is lost. */
#define MUTE_NS PETAL_S(5)

#define UNREAD_TEXT                                                        \
	"node %" PRIu32 " has no log in its memory, and looks for one on " \
	"its disk: wait ten seconds"

/* A member that alone misses the primary may only be cut off from it. */
static bool is_stalled(const struct replica *d, const struct daemon_ring *ring)
{
	if (ring->role != DAEMON_BACKUP)
		return ring->role != DAEMON_NOT_MEMBER;
	if (!replica_votes_misses_primary(d, ring))
		return ring->config.recovering && !ring->backup.started;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self && d->peers[ring->config.members[i]].up &&
		    ring->failover.members[i].suspects != ring->config.epoch)
			return false;
	}
	return true;
}

/* If a primary has started this backup, it may be about to name its memory again. */
static bool has_given_up(const struct daemon_ring *ring)
{
	return (ring->role == DAEMON_LOST ||
		(ring->role == DAEMON_BACKUP && ring->start_ns == 0 &&
		 ring->backup.cursor.lsn == 0)) &&
	       strcmp(ring->config.incs[ring->self], DAEMON_LOST_INCARNATION) ==
		       0;
}

static void give_memory_up(struct daemon_ring *ring)
{
	struct petal_ring_config config = ring->config;

	replica_propose_next(&config);
	config.recovering = true;
	strcpy(config.incs[ring->self], DAEMON_LOST_INCARNATION);
	replica_propose(ring, &config);
}

static void reread(struct replica *d, struct daemon_ring *ring)
{
	int err = replica_epochs_reread(ring);

	if (err == -EINPROGRESS || (err == -EBUSY && !d->hang.is_hung))
		ring->mute_ns = 0; /* go on in the next round */
	else
		replica_restore_cancel(ring);
	if (err == 0 && ring->older != NULL)
		replica_say(
			d, DAEMON_WARNING,
			"ring '%s' has no usable log in this node's memory, "
			"so the node offers the log on its disk, up to lsn "
			"%" PRIu64,
			ring->config.name, replica_epochs_end(ring->older).lsn);
}

void replica_recover_step(struct replica *d, struct daemon_ring *ring)
{
	const struct daemon_ring *speaker = replica_epochs_speaker(ring);
	bool is_due =
		ring->mute_ns != 0 &&
		d->now_ns >= ring->mute_ns + MUTE_NS + ring->failover.leeway_ns;

	if (ring->found.record != NULL && replica_recover_serves(d, ring))
		replica_restore_free_record(ring);
	if (replica_epochs_may_speak(speaker) || ring->stands_in ||
	    !(has_given_up(ring) || is_stalled(d, ring)) ||
	    strcmp(ring->config.incs[ring->self], DAEMON_NO_INCARNATION) == 0 ||
	    (speaker == NULL && !replica_epochs_has_disk_log(ring))) {
		ring->mute_ns = 0;
		replica_restore_cancel(ring);
		return;
	}
	if (ring->mute_ns != 0 && !is_due)
		return;
	ring->mute_ns = d->now_ns;
	if (has_given_up(ring))
		reread(d, ring);
	else if (is_due && !ring->swapping)
		give_memory_up(ring);
}

bool replica_recover_serves(const struct replica *d,
			    const struct daemon_ring *ring)
{
	if (ring->config.recovering || ring->role == DAEMON_LOST)
		return false;
	return ring->role == DAEMON_PRIMARY
		       ? !ring->primary.deposed
		       : !replica_votes_misses_primary(d, ring);
}

/* Whether this member will go on alone, after member_out_ms. */
static bool will_run_alone(const struct daemon_ring *ring)
{
	const struct daemon_ring *speaker =
		replica_epochs_speaker((struct daemon_ring *)(uintptr_t)ring);
	struct petal_record_cursor end;

	if (!replica_epochs_may_speak(speaker))
		return false;
	end = replica_epochs_end(speaker);
	return replica_votes_has_all(ring, &end,
				     replica_votes_of(ring, ring->self));
}

uint32_t replica_recover_awaited(const struct daemon_ring *ring)
{
	int i;

	if (ring->role == DAEMON_NOT_MEMBER || ring->role == DAEMON_PRIMARY ||
	    replica_recover_serves(ring->daemon, ring) || will_run_alone(ring))
		return 0;
	i = replica_votes_awaited(ring);
	return i < 0 ? 0 : ring->config.members[i];
}

/* Whether a member has said where its log ends, and where that is. */
static bool has_said(const struct daemon_ring *ring, unsigned i,
		     struct petal_record_cursor *ret_end, uint64_t *ret_lacks)
{
	const struct petal_failover *f = &ring->failover;
	const struct petal_failover_member *m = &f->members[i];

	/*
	 * An heir knows it from FENCED. All others know it from SUSPECT, which
	 * members repeat as long as they miss the primary.
	 */
	if (ring->role == DAEMON_HEIR && m->answered &&
	    f->fencing == ring->config.epoch) {
		*ret_end = m->end;
		*ret_lacks = m->lacks;
		return true;
	}
	*ret_end = m->suspects_end;
	*ret_lacks = m->suspects_lacks;
	return m->suspects == ring->config.epoch;
}

/*
 * Collects the ends of the logs of all other members that are up, as if these
 * members had promised. Returns a node that has not said where its log ends; 0:
 * there is none.
 */
static uint32_t gather(const struct daemon_ring *ring,
		       struct petal_failover *ret_here)
{
	uint32_t epoch = ring->config.epoch, silent = 0;
	struct petal_record_cursor end;
	uint64_t lacks;

	petal_failover_open(ret_here, ring->self);
	petal_failover_fence(ret_here, epoch, 1, PETAL_FAILOVER_DISK);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = ring->config.members[i];

		if (i == ring->self || !ring->daemon->peers[node].up)
			continue;
		if (!has_said(ring, i, &end, &lacks)) {
			silent = node;
			continue;
		}
		if (end.lsn == 0)
			continue;
		petal_failover_fenced(ret_here, i, epoch, PETAL_FAILOVER_DISK,
				      &end);
		petal_failover_lacks(ret_here, i, epoch, lacks);
	}
	return silent;
}

/* Adds the log of this member, if that may speak for it. */
static void gather_ours(const struct daemon_ring *ring,
			struct petal_failover *here)
{
	const struct daemon_ring *speaker =
		replica_epochs_speaker((struct daemon_ring *)(uintptr_t)ring);
	struct petal_record_cursor end;

	if (!replica_epochs_may_speak(speaker) ||
	    replica_votes_of(ring, ring->self) < PETAL_FAILOVER_DISK)
		return;
	end = replica_epochs_end(speaker);
	petal_failover_fenced(here, ring->self, ring->config.epoch,
			      PETAL_FAILOVER_DISK, &end);
	petal_failover_lacks(here, ring->self, ring->config.epoch,
			     replica_end_lacks(ring->daemon, speaker, &end));
}

/*
 * Whether another member is the heir, and waits. It compares all logs, and ours
 * is one of them.
 */
static bool has_heir(const struct daemon_ring *ring)
{
	return ring->config.recovering && ring->role == DAEMON_BACKUP &&
	       !replica_votes_misses_primary(ring->daemon, ring);
}

int replica_recover_chosen(const struct daemon_ring *ring)
{
	struct petal_failover here;
	int best;

	if (has_heir(ring))
		return petal_ring_config_member(&ring->config,
						ring->config.primary);
	gather(ring, &here);
	gather_ours(ring, &here);
	best = petal_failover_best(&here);
	return best < 0 ? -ENODATA : best;
}

/* Describes whose log would go on, where it ends, and what would be lost. */
static void describe_chosen(const struct daemon_ring *ring, int chosen,
			    char *text, size_t room)
{
	uint32_t node = ring->config.members[chosen];
	struct petal_failover here;
	uint64_t lost, lsn;
	char words[64];

	if (has_heir(ring) || gather(ring, &here) != 0) {
		snprintf(text, room,
			 "the best log that node %" PRIu32 " finds among the "
			 "members that are up",
			 node);
		return;
	}
	gather_ours(ring, &here);
	lost = petal_failover_lost(&here, (unsigned)chosen);
	lsn = here.members[chosen].end.lsn;
	if (lost == 0)
		snprintf(words, sizeof(words), "nothing acknowledged is lost");
	else if (lost == PETAL_FAILOVER_UNKNOWN)
		snprintf(words, sizeof(words),
			 "nobody knows how many records are lost");
	else
		snprintf(words, sizeof(words),
			 "at most %" PRIu64 " records are lost", lost);
	snprintf(text, room,
		 "the log of node %" PRIu32 ", up to lsn %" PRIu64 " (%s)",
		 node, lsn, words);
}

/*
 * A member that was far behind drops its log from memory, and gets the primary's. Until that is
 * whole, only its disk has a log. Returns such a node, or 0.
 */
static uint32_t find_unread(const struct daemon_ring *ring)
{
	const struct replica *d = ring->daemon;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = ring->config.members[i];
		bool is_self = i == ring->self;

		if ((is_self || d->peers[node].up) &&
		    ring->failover.members[i].mute &&
		    strcmp(is_self ? d->disk : d->peers[node].disk,
			   ring->config.disks[i]) == 0)
			return node;
	}
	return 0;
}

static void say_no_log(const struct daemon_ring *ring, char *message,
		       size_t room)
{
	uint32_t unread = find_unread(ring);
	size_t length;

	if (unread != 0)
		length = (size_t)snprintf(message, room,
					  UNREAD_TEXT
					  "; if that does not help, "
					  "start another member",
					  unread);
	else
		length = (size_t)snprintf(
			message, room,
			"no member that is up has the ring on its disk: "
			"start one that has");
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS && length < room; i++) {
		uint32_t former = replica_former_of(&ring->config, i);

		if (former != 0)
			length += (size_t)snprintf(
				message + length, room - length,
				", or node %" PRIu32
				", which was replaced and keeps its copy",
				former);
	}
}

/*
 * Brings a former member back first, because its log may be the best one. A former member cannot
 * tell whether the ring is down or only its own network. So it comes back on an operator's word.
 *
 * Return: 0 if there is no such member; or a failure, which @message explains.
 */
static int recall_former(struct replica *d, struct daemon_ring *ring,
			 bool accept_loss, char *message, size_t room)
{
	int i = replica_former_ready(d, &ring->config);
	bool is_waiting = ring->role == DAEMON_HEIR ||
			  (ring->role != DAEMON_PRIMARY &&
			   replica_votes_misses_primary(d, ring));

	if (ring->retains && ring->older != NULL)
		i = replica_former_find(&ring->config, d->config.self);
	else if (ring->role == DAEMON_NOT_MEMBER)
		return 0;
	if (i < 0 || !is_waiting)
		return 0;
	for (unsigned n = 0; ring->retains && n < PETAL_LOG_MEMBERS; n++) {
		/* That member has the better view. */
		if (d->peers[ring->config.members[n]].up &&
		    replica_former_ready(d, &ring->config) < 0)
			return 0;
	}
	if (ring->retains && !accept_loss) {
		snprintf(message, room,
			 "this node was replaced, and keeps its copy: the "
			 "members bring it back within "
			 "seconds, if one of them is up; only if all are "
			 "gone for good, petal recover "
			 "--accept-loss goes on with this copy");
		return -PETAL_EDATALOSS;
	}
	if (!ring->swapping)
		replica_propose_former(ring, (unsigned)i);
	snprintf(
		message, room,
		"a replaced member first comes back, with the copy that it has kept");
	return -EINPROGRESS;
}

static int refuse_recovery(const struct replica *d,
			   const struct daemon_ring *ring, bool accept_loss,
			   char *message, size_t room)
{
	struct petal_failover here;
	uint32_t silent;

	if (ring->role == DAEMON_NOT_MEMBER) {
		snprintf(message, room,
			 "this node is no member of the ring: ask node "
			 "%" PRIu32 ", %" PRIu32 " or %" PRIu32,
			 ring->config.members[0], ring->config.members[1],
			 ring->config.members[2]);
		return -ENODATA;
	}
	if (replica_recover_serves(d, ring)) {
		snprintf(message, room,
			 "the ring has its primary, node %" PRIu32
			 ": there is nothing to recover",
			 ring->config.primary);
		return -EALREADY;
	}
	if (ring->role == DAEMON_PRIMARY) {
		snprintf(message, room,
			 "this node is recovering the ring, which opens when "
			 "%s: start members, even with empty disks",
			 petal_ring_config_least(&ring->config) ==
					 PETAL_LEVEL_MEM2
				 ? "one more member is up"
				 : "enough members are up for its least level");
		return -EALREADY;
	}
	if (ring->mend.active && ring->mend.said_lsn == ring->mend.want.lsn) {
		snprintf(message, room,
			 "record lsn %" PRIu64 " is damaged on this node, and "
			 "no other member that is up has it intact: start "
			 "another member",
			 ring->mend.want.lsn);
		return -PETAL_ECORRUPT;
	}
	if (will_run_alone(ring)) {
		snprintf(message, room,
			 "this member has all acknowledged records, and goes "
			 "on alone when the others have been out for "
			 "member_out_ms: wait");
		return -EAGAIN;
	}
	/*
	 * If an operator has accepted a loss before, members may have a vote,
	 * but no log yet.
	 */
	if (ring->config.source != PETAL_RING_CONFIG_ONE_DISK &&
	    (ring->role != DAEMON_HEIR || replica_votes_third(ring) < 0) &&
	    replica_recover_awaited(ring) == 0 &&
	    replica_votes_count(ring, PETAL_FAILOVER_DISK) >=
		    PETAL_FAILOVER_QUORUM) {
		snprintf(message, room,
			 "two members that have the ring are up, and recover "
			 "it without --accept-loss: wait some seconds");
		return -EAGAIN;
	}
	silent = has_heir(ring) || accept_loss ? 0 : gather(ring, &here);
	if (silent != 0) {
		snprintf(message, room,
			 "node %" PRIu32 " is up, and has not yet said where "
			 "its log ends: ask again in a second",
			 silent);
		return -EAGAIN;
	}
	if (replica_recover_chosen(ring) < 0) {
		say_no_log(ring, message, room);
		return -ENODATA;
	}
	return 0;
}

/*
 * Describes why the ring waits: for a node that may have more records, or for a
 * second member.
 */
static void describe_need(const struct daemon_ring *ring, int chosen,
			  char *text, size_t room)
{
	uint32_t awaited = replica_recover_awaited(ring);
	bool is_ours = chosen == (int)ring->self;
	bool has_memory = is_ours && replica_votes_of(ring, ring->self) ==
					     PETAL_FAILOVER_MEMORY;

	if (awaited != 0)
		snprintf(text, room,
			 "the ring waits for node %" PRIu32 ", which may have "
			 "acknowledged records that no other member has: "
			 "start it, or repair its network; only if it is",
			 awaited);
	else if (find_unread(ring) != 0)
		snprintf(text, room,
			 UNREAD_TEXT "; only if that does not help, "
				     "and the other logs are",
			 find_unread(ring));
	else
		snprintf(text, room,
			 "two %s are needed, and only %snode %" PRIu32 " is "
			 "available%s: start another member%s; only if both "
			 "others are",
			 has_memory ? "members" : "disks",
			 has_memory ? "" : "that of ",
			 ring->config.members[chosen],
			 is_ours && !has_memory &&
					 (replica_suspect_logs_of(ring) != 0 ||
					  replica_suspect_logs_of(
						  ring->older) != 0)
				 ? " (its newest batches could not be read)"
				 : "",
			 has_memory ? "" : ", with its own disk");
}

/* The new member for whose packs a closed ring waits at this primary, or -1. */
static int awaited_packs(const struct daemon_ring *ring)
{
	if (ring->role != DAEMON_PRIMARY || ring->primary.deposed ||
	    !ring->config.recovering ||
	    petal_ring_config_least(&ring->config) == PETAL_LEVEL_MEM2)
		return -1;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (replica_former_has_to_stay(ring, i) &&
		    ring->primary.replication.members[i].packs.missing > 0)
			return (int)i;
	}
	return -1;
}

/* A pack may be lost for good. Only an open ring can skip it. */
static int forgo_packs(struct replica *d, struct daemon_ring *ring, unsigned i,
		       bool accept_loss, char *message, size_t room)
{
	uint32_t former = replica_former_of(&ring->config, i);

	if (!accept_loss) {
		snprintf(message, room,
			 "node %" PRIu32 " still lacks files of the backlog: "
			 "start all members and the replaced node %" PRIu32
			 ", and wait for the copy; if a file is lost for good, "
			 "petal recover --accept-loss opens the ring",
			 ring->config.members[i], former);
		return -PETAL_EDATALOSS;
	}
	replica_say(d, DAEMON_WARNING,
		    "ring '%s': an operator gives up the backlog's files on "
		    "node %" PRIu32,
		    ring->config.name, former);
	replica_awake_ring(ring)->forgoes_packs = true;
	snprintf(message, room,
		 "it goes on without the backlog's files on node %" PRIu32,
		 former);
	return 0;
}

int replica_recover(struct replica *d, struct daemon_ring *ring,
		    bool accept_loss, char *message, size_t room)
{
	int err = recall_former(d, ring, accept_loss, message, room);
	struct petal_recovery recovery;
	char need[256], log[160];
	int chosen, lacking = awaited_packs(ring);

	if (err == 0 && lacking >= 0)
		return forgo_packs(d, ring, (unsigned)lacking, accept_loss,
				   message, room);
	if (err == 0)
		err = refuse_recovery(d, ring, accept_loss, message, room);
	if (err < 0)
		return err;
	chosen = replica_recover_chosen(ring);
	if (chosen == (int)ring->self &&
	    replica_epochs_leaves(replica_epochs_speaker(ring), &recovery) <
		    0) {
		snprintf(message, room,
			 "this node's log of the ring is damaged: start "
			 "another member that has the records intact");
		return -PETAL_ECORRUPT;
	}
	describe_chosen(ring, chosen, log, sizeof(log));
	if (!accept_loss) {
		describe_need(ring, chosen, need, sizeof(need));
		snprintf(message, room,
			 "%s gone for good, petal recover --accept-loss goes "
			 "on with %s",
			 need, log);
		return -PETAL_EDATALOSS;
	}
	replica_say(d, DAEMON_WARNING,
		    "ring '%s': an operator accepts the loss of all records "
		    "that are not in %s",
		    ring->config.name, log);
	ring->accept_loss = true;
	snprintf(message, room, "it goes on with %s", log);
	return 0;
}
