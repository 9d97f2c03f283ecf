/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notices that a ring has lost its primary, and makes another member the
 * primary. F1 to F5 are the steps that fabric/protocol/replication/failover.h draws.
 *
 * A member suspects the primary as soon as their connection ends, or when the
 * primary comes back without its memory. If the primary is only silent, the
 * membership ends the connection first. Messages are repeated until they are
 * answered.
 *
 * Failures:
 * - The registry does not answer. The change is tried again.
 * - Too few members have a log that counts. The heir waits for more, and petal
 *   rings shows its role.
 * - The heir cannot open the ring, while its heartbeats go on. No backup misses it, so it gives the
 *   ring up itself.
 * - Another member was faster. Its epoch is higher, and this node hears of it.
 */
#include "fabric/replica/failover/failover.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "fabric/replica/core/message.h"
#include "fabric/replica/epoch/loss.h"
#include "fabric/replica/storage/suspect_logs.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/storage/shutdown_marker.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/epoch/repair.h"
#include "fabric/replica/core/opens.h"
#include "fabric/replica/failover/absence.h"
#include "fabric/replica/epoch/propose.h"
#include "fabric/replica/failover/recover.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/epoch/votes.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define TELL_NS PETAL_MS(20)
#define CALL_NS PETAL_MS(100)
#define SELDOM_NS PETAL_S(1) /* the same with many rings */
#define REMIND_NS PETAL_MS(300)
#define READ_NS PETAL_US(100) /* between steps through the journal */
#define LOST_SAID_NS PETAL_S(2)
#define RETRY_NS PETAL_S(1) /* for an heir without memory for the ring */
#define RESIGN_FAILURES 2u  /* of such tries */
#define ABSTAIN_NS PETAL_S(2)
#define OWN_NS PETAL_S(1) /* an heir waits so long for its own promise */
/* The members get so long to recover a ring without its former member. */
#define FORMER_NS (PETAL_FAILOVER_COLD_NS + PETAL_S(1))
/*
 * With many rings, a member needs seconds to propose all those for which it goes first. If the
 * others did not wait, their swaps would collide, and the fastest node would lead most rings.
 */
#define LEEWAY_NS(rings) ((rings) / 32 * PETAL_MS(320))
#define STARVED_STALLS 10 /* times stall_ns, for a producer without a CPU */

/*
 * The epoch is recovered from disks, so all memory begins anew. Each member
 * that may speak by its disk gets a vote with its present memory. If an
 * operator accepts a loss, so does each member that is up, even with a new
 * disk.
 */
static void take_disks(const struct daemon_ring *ring,
		       struct petal_ring_config *config)
{
	const struct replica *d = ring->daemon;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct daemon_peer *peer = &d->peers[config->members[i]];
		bool is_self = config->members[i] == d->config.self;

		if (replica_votes_of(ring, i) == PETAL_FAILOVER_DISK ||
		    (config->source == PETAL_RING_CONFIG_ONE_DISK &&
		     (is_self || (peer->up && peer->inc[0] != '\0'))))
			strcpy(config->incs[i], is_self ? d->inc : peer->inc);
	}
}

/*
 * This member goes on alone, so it needs its vote. If its memory is gone, it
 * speaks by its disk.
 */
static void take_survivor(const struct daemon_ring *ring,
			  struct petal_ring_config *config)
{
	strcpy(config->incs[ring->self], ring->daemon->inc);
}

/*
 * The heir may speak by its disk, which may have more records than the memory
 * that is left. So the heir gets a vote.
 */
static void take_heir(const struct daemon_ring *ring,
		      struct petal_ring_config *config)
{
	int i = petal_ring_config_member(config, config->primary);

	if (i >= 0 && i != (int)ring->self &&
	    replica_votes_of(ring, (unsigned)i) == PETAL_FAILOVER_DISK)
		strcpy(config->incs[i],
		       ring->daemon->peers[config->primary].inc);
}

/*
 * Whether the present value warns of a loss, and the @next one would not. This is so in two cases:
 *
 * - The source is no longer disks, and our log may be the one that came from them. At disk3, each
 *   disk has every acknowledged record.
 * - A former member gets a vote, and so loses the mark that it has come back.
 */
static bool hides_loss(struct daemon_ring *ring,
		       const struct petal_ring_config *next)
{
	const struct petal_ring_config *config = &ring->config;
	const struct daemon_ring *speaker = replica_epochs_speaker(ring);
	struct petal_record_cursor end;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (strcmp(config->incs[i], DAEMON_LOST_INCARNATION) == 0 &&
		    strcmp(config->incs[i], next->incs[i]) != 0)
			return true;
	}
	if (speaker == NULL || !replica_votes_from_disks(config) ||
	    replica_votes_from_disks(next) ||
	    (config->source == PETAL_RING_CONFIG_DISKS &&
	     petal_ring_config_had(config) == PETAL_LEVEL_DISK3))
		return false;
	end = replica_epochs_end(speaker);
	return replica_end_lacks(ring->daemon, speaker, &end) != 0;
}

/* F1: proposes the next epoch to the registry. */
static void propose_from(struct daemon_ring *ring, uint32_t primary,
			 enum petal_ring_config_source source)
{
	struct petal_ring_config config = ring->config;

	if (replica_swaps_are_busy(ring->daemon))
		return;
	if (!config.recovering && ring->role != DAEMON_PRIMARY &&
	    replica_votes_misses_primary(ring->daemon, ring))
		replica_propose_home(&config);
	/* A forced recovery of the registry may have lost epochs that this node has promised. */
	do
		replica_propose_next(&config);
	while (config.epoch <
	       petal_promise_epoch(&ring->daemon->promise, config.id));
	config.primary = primary;
	config.recovering = true;
	config.source = source;
	if (source == PETAL_RING_CONFIG_SURVIVOR)
		take_survivor(ring, &config);
	else if (source != PETAL_RING_CONFIG_MEMORY)
		take_disks(ring, &config);
	else
		take_heir(ring, &config);
	/* The heir puts this right if it knows more. */
	if (config.loss.epoch != config.epoch && hides_loss(ring, &config))
		replica_loss_suspect(&config, config.sealed.lsn + 1);
	if (petal_ring_config_is_alone(&config))
		replica_out_leave(ring->daemon, &config);
	replica_propose(ring, &config);
}

/*
 * Proposes an epoch with the same source. If this one is recovered from disks,
 * there is no older memory, so the next one needs the disks, too.
 */
static void propose_epoch(struct daemon_ring *ring, uint32_t primary)
{
	propose_from(ring, primary, ring->config.source);
}

/* Two members miss their primary. If that one went on alone, these two have no such right. */
static void propose_successor(struct daemon_ring *ring)
{
	propose_from(ring, ring->daemon->config.self,
		     ring->config.source == PETAL_RING_CONFIG_SURVIVOR
			     ? PETAL_RING_CONFIG_MEMORY
			     : ring->config.source);
}

/*
 * Gives a former member its place back, if the ring stays without a primary (former.h). The usual
 * failover follows. Returns whether an epoch was proposed.
 */
static bool propose_former(struct replica *d, struct daemon_ring *ring)
{
	int i;

	if (ring->swapping ||
	    d->now_ns < ring->failover.suspected_ns + FORMER_NS)
		return false;
	i = replica_former_ready(d, &ring->config);
	if (i >= 0)
		replica_propose_former(ring, (unsigned)i);
	return i >= 0;
}

/* F5: opens the epoch, and tells the registry where the older epochs end. */
static void propose_open(struct daemon_ring *ring)
{
	struct petal_ring_config config = ring->config;

	replica_propose_settle(ring, &config);
	config.recovering = false;
	/* EPOCH_START has reached the least level, and with it all earlier records. */
	config.level.is_changed = false;
	config.sealed = ring->sealed;
	replica_propose(ring, &config);
}

/* Suspicion. */

/*
 * Tells the other members that this one misses the primary. A member without a
 * log says so, too, because the others would wait for it.
 *
 * If this member's disk is late, its log counts only for members that have
 * their memory. The others hear where the log ends, because an operator may ask
 * them.
 */
static void tell_suspicion(struct replica *d, struct daemon_ring *ring,
			   const struct daemon_ring *speaker, bool is_late)
{
	uint64_t lacks = PETAL_FAILOVER_UNKNOWN;
	struct petal_record_cursor end = { 0 };

	if (d->now_ns < ring->tell_ns)
		return;
	if (speaker != NULL) {
		end = replica_epochs_end(speaker);
		lacks = replica_end_lacks(d, speaker, &end);
	}

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = ring->config.members[i];
		bool counts = speaker != NULL &&
			      (!is_late || replica_votes_of(ring, i) ==
						   PETAL_FAILOVER_MEMORY);

		if (i != ring->self && d->peers[node].up)
			replica_send_suspect(d, node, ring, counts, &end,
					     lacks);
	}
	ring->tell_ns = replica_send_again_ns(
		ring, TELL_NS, petal_failover_fresh_ns(&ring->failover) / 2);
}

/*
 * An operator has told this member to accept a loss, so the best log that is
 * here goes on.
 */
static void propose_chosen(struct daemon_ring *ring)
{
	int chosen = replica_recover_chosen(ring);

	if (chosen >= 0 && !ring->swapping)
		propose_from(ring, ring->config.members[chosen],
			     PETAL_RING_CONFIG_ONE_DISK);
}

static bool may_run_alone(const struct replica *d,
			  const struct daemon_ring *ring,
			  const struct petal_record_cursor *end,
			  enum petal_failover_voice voice)
{
	return replica_votes_has_all(ring, end, voice) &&
	       petal_failover_may_run_alone(&ring->failover,
					    d->config.member_out_ns, d->now_ns);
}

/*
 * A member that has never joined has no log, but it can tell that the primary is gone. It has to,
 * because the primary hands out messages while either backup hears it (replication/leader_lease.h).
 */
static bool may_run_with_newcomer(const struct replica *d,
				  const struct daemon_ring *ring,
				  enum petal_failover_voice voice)
{
	const struct petal_failover *f = &ring->failover;
	int i = replica_votes_vacancy(ring, voice);

	if (i < 0 || !d->peers[ring->config.members[i]].up ||
	    !petal_failover_may_run_alone(f, PETAL_FAILOVER_PATIENCE_NS,
					  d->now_ns))
		return false;
	return ring->role == DAEMON_HEIR ||
	       (f->members[i].suspects == ring->config.epoch &&
		d->now_ns <=
			f->members[i].suspects_ns + petal_failover_fresh_ns(f));
}

/*
 * Our registry may hear of a member's vote after that member has sent SUSPECT.
 * So all votes are looked up again.
 */
static void weigh_members(struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		petal_failover_weigh(&ring->failover, i,
				     replica_votes_of(ring, i));
}

/*
 * A member that has found a damaged record proposes another epoch of the same
 * primary. When that begins, a primary fetches the record from the others, and
 * a backup gets the whole log again. Until then the backup speaks by its
 * damaged log, because damage does not lower its vote.
 */
static void mend_by_epoch(struct daemon_ring *ring)
{
	if (ring->damaged && !ring->config.recovering && !ring->swapping)
		propose_epoch(ring, ring->config.primary);
}

/*
 * Usually another member follows at once. So the log line waits for two
 * seconds.
 */
static void say_lost(const struct replica *d, struct daemon_ring *ring)
{
	if (ring->lost_ns == 0)
		ring->lost_ns = d->now_ns;
	if (ring->said_lost || d->now_ns < ring->lost_ns + LOST_SAID_NS)
		return;
	ring->said_lost = true;
	replica_say(d, DAEMON_WARNING,
		    "ring '%s' stays closed until another member takes over, "
		    "because this node was the primary and lost the ring's "
		    "memory when petald ended",
		    ring->config.name);
}

/*
 * An heir hears of its epoch from its registry, or from the node that has proposed it. Both can
 * fail while its heartbeats go on, for example if its disk fails. So its backups tell it, too.
 * Their last call says that the epoch is open. The first primary of a ring is told in the same way,
 * until it answers an offer.
 */
static void remind_heir(struct replica *d, struct daemon_ring *ring)
{
	bool is_first = ring->config.epoch == 1 && !ring->config.recovering;

	if (is_first && (ring->role != DAEMON_BACKUP || ring->start_ns != 0)) {
		ring->remind_ns = 0;
		return;
	}
	if (d->now_ns < ring->remind_ns)
		return;
	if (ring->remind_ns != 0)
		replica_send_call(d, ring->config.primary, ring);
	if (is_first)
		ring->remind_ns = d->now_ns + SELDOM_NS;
	else
		ring->remind_ns = ring->config.recovering
					  ? replica_send_again_ns(
						    ring, REMIND_NS, SELDOM_NS)
					  : 0;
}

/* Steps a backup, or a former primary that has lost its memory. */
static void step_member(struct replica *d, struct daemon_ring *ring)
{
	const struct daemon_ring *speaker = replica_epochs_speaker(ring);
	enum petal_failover_voice voice;
	struct petal_record_cursor end;
	bool has_all, is_late;

	if (ring->role == DAEMON_LOST)
		say_lost(d, ring);
	replica_votes_note(ring);
	if (!replica_votes_misses_primary(d, ring)) {
		petal_failover_trust(&ring->failover);
		remind_heir(d, ring);
		/* Another member is the heir, and waits for logs. */
		if (ring->accept_loss && ring->config.recovering)
			propose_chosen(ring);
		/*
		 * An operator accepted the loss only because there was no
		 * primary.
		 */
		else
			ring->accept_loss = false;
		if (ring->role == DAEMON_BACKUP && ring->backup.whole)
			mend_by_epoch(ring);
		return;
	}
	if (!replica_epochs_may_speak(speaker))
		speaker = NULL;
	petal_failover_mute(&ring->failover, ring->self, speaker == NULL);
	voice = replica_votes_of(ring, ring->self);
	/* Without a vote, this member has no record that the others lack. */
	if (voice < PETAL_FAILOVER_DISK)
		speaker = NULL;
	petal_failover_suspect(&ring->failover, ring->config.epoch, d->now_ns);
	ring->failover.leeway_ns = LEEWAY_NS(d->awake.count);
	weigh_members(ring);
	is_late = replica_votes_is_late(ring) && !ring->accept_loss;
	tell_suspicion(d, ring, speaker, is_late);
	if (propose_former(d, ring))
		return;
	if (speaker == NULL && ring->accept_loss)
		propose_chosen(ring);
	if (speaker == NULL || is_late || ring->swapping)
		return;
	end = replica_epochs_end(speaker);
	has_all = voice == PETAL_FAILOVER_MEMORY &&
		  replica_votes_has_all(ring, &end, voice);
	if (voice == PETAL_FAILOVER_MEMORY &&
	    (petal_failover_may_run(&ring->failover, &end, d->now_ns) ||
	     petal_failover_may_run_last(&ring->failover, d->now_ns)))
		propose_successor(ring);
	else if (ring->accept_loss)
		propose_chosen(ring);
	else if (petal_failover_may_run_cold(
			 &ring->failover, &end,
			 has_all ? 0 : replica_votes_memories(ring), d->now_ns))
		propose_from(ring, d->config.self,
			     has_all ? PETAL_RING_CONFIG_MEMORY
				     : PETAL_RING_CONFIG_DISKS);
	else if (may_run_alone(d, ring, &end, voice) ||
		 may_run_with_newcomer(d, ring, voice))
		propose_from(ring, d->config.self, PETAL_RING_CONFIG_SURVIVOR);
}

void replica_failover_suspected(struct replica *d, uint32_t peer, uint64_t id,
				uint32_t epoch, bool counts,
				const struct petal_record_cursor *end,
				uint64_t lacks)
{
	struct daemon_ring *ring = replica_awake_find(d, id);
	int i = ring == NULL ? -ENOENT
			     : petal_ring_config_member(&ring->config, peer);

	if (i < 0)
		return;
	/*
	 * The primary says that it misses itself: its petald was restarted, and
	 * has the memory, but does not lead this epoch any more.
	 */
	if (peer == ring->config.primary && epoch == ring->config.epoch)
		ring->lost_epoch = epoch;
	if (epoch == ring->config.epoch)
		petal_failover_mute(&ring->failover, (unsigned)i, !counts);
	petal_failover_heard(&ring->failover, (unsigned)i, epoch,
			     replica_votes_of(ring, (unsigned)i), end,
			     d->now_ns);
	ring->failover.members[i].suspects_lacks =
		replica_votes_knows_place(ring, (unsigned)i, end)
			? lacks
			: PETAL_FAILOVER_UNKNOWN;
}

/* Promises. */

static void note_answer(struct replica *d, uint64_t ring, uint32_t epoch,
			uint32_t peer)
{
	struct daemon_answer *free_one = NULL;

	for (unsigned i = 0; i < DAEMON_ANSWERS_MAX; i++) {
		struct daemon_answer *answer = &d->answers[i];

		if (answer->ring == 0)
			free_one = answer;
		else if (answer->ring == ring && answer->peer == peer &&
			 answer->epoch == epoch)
			return;
	}
	/* If there is no room, the candidate asks again. */
	if (free_one != NULL)
		*free_one = (struct daemon_answer){ ring, epoch, peer };
	d->owes_answers = true;
}

/*
 * F2: stops in the present epoch, promises the next one, and answers when the
 * promise is durable.
 */
void replica_failover_fence(struct replica *d, uint32_t peer, uint64_t id,
			    uint32_t epoch)
{
	struct daemon_ring *ring = replica_awake_find(d, id);

	if (ring == NULL || ring->config.epoch > epoch ||
	    petal_promise_raise(&d->promise, id, epoch) < 0)
		return;
	if (ring->config.epoch < epoch)
		replica_epochs_fence(ring, peer);
	note_answer(d, id, epoch, peer);
}

static void give_answer(struct replica *d, const struct daemon_answer *answer)
{
	struct daemon_ring *ring = replica_awake_find(d, answer->ring);
	uint64_t lacks = PETAL_FAILOVER_UNKNOWN;
	struct petal_record_cursor end = { 0 };
	struct daemon_ring *speaker;
	bool counts;

	if (ring == NULL || ring->config.epoch > answer->epoch ||
	    petal_promise_epoch(&d->promise, answer->ring) != answer->epoch)
		return;
	/* I8: this slot may have been opened after the promise. */
	if (ring->config.epoch < answer->epoch)
		replica_epochs_fence(ring, answer->peer);
	speaker = replica_epochs_speaker(ring);
	/*
	 * This member has no log yet, but may get one. The registry may have
	 * given its disk a vote, or there was no memory for the journal's log.
	 * So the answer waits.
	 */
	if (speaker == NULL &&
	    (ring->config.epoch < answer->epoch || ring->unread))
		return;
	if (speaker != NULL && d->now_ns < speaker->abstain_ns &&
	    answer->peer != d->config.self)
		return;
	/*
	 * This member has joined that epoch, so the heir has all answers that
	 * it needs.
	 */
	if (speaker == ring && ring->config.epoch == answer->epoch &&
	    (ring->role == DAEMON_PRIMARY || ring->backup.whole))
		return;
	/*
	 * It is known how far the log goes. Damage inside it does not lower its
	 * vote.
	 */
	counts = replica_epochs_may_speak(speaker);
	if (speaker != NULL) {
		end = replica_epochs_end(speaker);
		lacks = replica_end_lacks(d, speaker, &end);
	}
	/* The last petald may have noted that it had no more than this log. */
	if (lacks != 0 && replica_suspect_logs_of(speaker) != 0)
		lacks = MESSAGE_DOUBT + replica_suspect_logs_of(speaker);
	if (answer->peer == d->config.self)
		replica_failover_fenced(d, answer->peer, answer->ring,
					answer->epoch, counts, &end, lacks);
	else
		replica_send_fenced(d, answer, counts, &end, lacks);
}

static void give_answers(struct replica *d)
{
	/* I1: the promise is durable before FENCED is sent. */
	if (!d->owes_answers || petal_promise_try(&d->promise) < 0)
		return;
	d->owes_answers = false;
	PETAL_INVARIANT("promise.is_durable_before_the_answer",
			!d->promise.dirty && d->promise.failed == 0);
	for (unsigned i = 0; i < DAEMON_ANSWERS_MAX; i++) {
		struct daemon_answer answer = d->answers[i];

		d->answers[i].ring = 0;
		if (answer.ring != 0)
			give_answer(d, &answer);
	}
}

void replica_failover_fenced(struct replica *d, uint32_t peer, uint64_t id,
			     uint32_t epoch, bool counts,
			     const struct petal_record_cursor *end,
			     uint64_t lacks)
{
	struct daemon_ring *ring = replica_awake_find(d, id);
	int i;

	if (ring == NULL || ring->role != DAEMON_HEIR)
		return;
	i = petal_ring_config_member(&ring->config, peer);
	if (i < 0)
		return;
	if (epoch == ring->config.epoch)
		petal_failover_mute(&ring->failover, (unsigned)i, !counts);
	/*
	 * The member has a log by which it cannot speak now. That is no answer,
	 * because an answer would mean that it has no log.
	 */
	if (!counts && end->lsn > 0)
		return;
	petal_failover_fenced(&ring->failover, (unsigned)i, epoch,
			      replica_votes_of(ring, (unsigned)i), end);
	if (lacks != PETAL_FAILOVER_UNKNOWN && lacks > MESSAGE_DOUBT)
		petal_failover_doubt(&ring->failover, (unsigned)i, epoch,
				     (uint32_t)(lacks - MESSAGE_DOUBT));
	else if (replica_votes_knows_place(ring, (unsigned)i, end))
		petal_failover_lacks(&ring->failover, (unsigned)i, epoch,
				     lacks);
}

/* The heir. */

static void tell_fence(struct replica *d, struct daemon_ring *ring)
{
	const struct petal_failover *f = &ring->failover;

	if (d->now_ns < ring->tell_ns)
		return;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = ring->config.members[i];

		/*
		 * A member without a log is asked again, because it may have
		 * one after it has read its journal.
		 */
		if (f->members[i].answered && !f->members[i].mute)
			continue;
		if (i == ring->self)
			replica_failover_fence(d, node, ring->config.id,
					       ring->config.epoch);
		else if (d->peers[node].up)
			replica_send_fence(d, node, ring->config.id,
					   ring->config.epoch);
	}
	ring->tell_ns = replica_send_again_ns(ring, TELL_NS, SELDOM_NS);
}

/*
 * Calls the members that have not joined the epoch. When it opens, all are
 * called once more, because they may end before their registries say so.
 */
static void tell_call(struct replica *d, struct daemon_ring *ring)
{
	bool opens = !ring->config.recovering && !ring->told_open;

	if (d->now_ns < ring->tell_ns && !opens)
		return;
	ring->told_open |= opens;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = ring->config.members[i];

		if (i != ring->self && d->peers[node].up &&
		    (ring->role == DAEMON_HEIR || opens ||
		     !ring->primary.replication.members[i].attached))
			replica_send_call(d, node, ring);
	}
	ring->tell_ns = replica_send_again_ns(ring, CALL_NS, SELDOM_NS);
}

static void say_degraded(struct replica *d, const struct daemon_ring *ring)
{
	const struct petal_ring_config_degraded *degraded =
		&ring->config.degraded;

	if (degraded->epoch != ring->config.epoch)
		return;
	d->counts.degraded++;
	replica_say(d, DAEMON_WARNING,
		    "ring '%s' is degraded in epoch %" PRIu32 ", because node "
		    "%" PRIu32 " is out: levels mem3 and disk3 promise only "
		    "two copies",
		    ring->config.name, degraded->epoch, degraded->node);
}

/*
 * The ring was to get another size, but the heir's log does not fit, or the heir
 * lacks the memory. So the heir proposes an epoch with the size of its log.
 * Returns false if the size is not the reason of @err.
 */
static bool take_size_back(struct daemon_ring *ring, int err)
{
	struct petal_ring_config config = ring->config;
	struct petal_log_geometry geometry;

	config.data_bytes = ring->older->config.data_bytes;
	config.full_order = ring->older->config.full_order;
	geometry = petal_ring_config_geometry(&config);
	if ((err != -EMSGSIZE &&
	     (err != -ENOMEM ||
	      config.data_bytes >= ring->config.data_bytes)) ||
	    petal_log_geometry_check(&geometry) < 0)
		return false;
	if (ring->swapping)
		return true;
	replica_say(ring->daemon, DAEMON_WARNING,
		    "ring '%s' keeps its size of %" PRIu64 " KiB, because %s "
		    "%" PRIu64 " KiB",
		    config.name, config.data_bytes >> 10,
		    err == -ENOMEM ? "this node cannot get"
				   : "its records do not fit into",
		    ring->config.data_bytes >> 10);
	/* The next request for this size is refused: see admin/reconfigure.c. */
	ring->reshape.data_bytes = ring->config.data_bytes;
	ring->reshape.lacks = err == -ENOMEM ? config.primary : 0;
	replica_propose_next(&config);
	replica_propose(ring, &config);
	return true;
}

/*
 * Each epoch needs room for its first record. A log can lack that, because a disk learns of trims
 * late, and because short epochs free nothing. Returns false if that is not the reason of @err.
 */
static bool double_size(struct daemon_ring *ring, int err)
{
	struct petal_ring_config config = ring->config;

	config.data_bytes *= 2;
	if (err != -EOVERFLOW || config.data_bytes > PETAL_LOG_DATA_BYTES_MAX)
		return false;
	if (ring->swapping)
		return true;
	replica_say(
		ring->daemon, DAEMON_WARNING,
		"ring '%s' has no room to begin an epoch, so petald doubles "
		"its size",
		config.name);
	replica_propose_next(&config);
	replica_propose(ring, &config);
	return true;
}

/*
 * This heir cannot open the ring, but both backups have their memory. So the better one goes on, as
 * if this node had died. For a while, this log gives no answer, because the best log would get the
 * ring back (I11). The two others have every acknowledged record, or else they wait for the answer.
 */
static void resign(struct replica *d, struct daemon_ring *ring)
{
	const struct petal_failover_member *members = ring->failover.members;
	int best = -1;

	for (int i = 0; i < (int)PETAL_LOG_MEMBERS; i++) {
		if (i == (int)ring->self)
			continue;
		if ((ring->offers >> i & 1) == 0 || !members[i].answered ||
		    members[i].speaks < ring->failover.least ||
		    !d->peers[ring->config.members[i]].up)
			return;
		if (best < 0 ||
		    petal_failover_better(&members[i].end, &members[best].end))
			best = i;
	}
	replica_say(d, DAEMON_NOTICE,
		    "ring '%s' gets another primary, because this node cannot "
		    "open it",
		    ring->config.name);
	ring->older->abstain_ns = d->now_ns + ABSTAIN_NS;
	propose_epoch(ring, ring->config.members[best]);
}

/*
 * F4: makes the heir the primary. It calls the other members first, so that all
 * open their new memory at the same time.
 */
static void inherit(struct replica *d, struct daemon_ring *ring)
{
	bool changed = replica_out_changed(ring, ring->older);
	bool sizes_itself = ring->config.full_order != 0 &&
			    ring->older->role == DAEMON_PRIMARY &&
			    ring->older->config.data_bytes !=
				    ring->config.data_bytes;
	int err;

	if (replica_epochs_must_pause(d)) {
		ring->tell_ns = d->now_ns;
		return;
	}
	ring->tell_ns = 0;
	ring->has_all = ring->lost == 0 ||
			!replica_votes_may_lose(&ring->config);
	tell_call(d, ring);
	err = replica_epochs_inherit(ring);
	if (err == 0) {
		d->counts.failovers += !sizes_itself;
		d->counts.replaced += changed;
		say_degraded(d, ring);
		return;
	}
	if (err == -EINPROGRESS) {
		ring->tell_ns = d->now_ns + DAEMON_STOCK_LOOK_NS;
		ring->inherit_ns = ring->tell_ns;
		return;
	}
	if (err == -PETAL_ECORRUPT)
		replica_mend_begin(ring);
	if (ring->mend.active)
		return;
	if (!take_size_back(ring, err) && !double_size(ring, err)) {
		replica_say(d, DAEMON_ERROR,
			    "cannot take over as the primary of ring '%s': %s",
			    ring->config.name, petal_strerror(err));
		/* The third member may have come since this heir had its answers. */
		ring->tell_ns = 0;
		tell_fence(d, ring);
		if (++ring->inherit_failures >= RESIGN_FAILURES &&
		    !ring->swapping)
			resign(d, ring);
	}
	ring->tell_ns = d->now_ns + RETRY_NS;
	ring->inherit_ns = ring->tell_ns;
}

/*
 * I10: a member that has lost its memory has no vote, unless all members have
 * lost theirs.
 */
static void begin_fencing(struct replica *d, struct daemon_ring *ring)
{
	const struct petal_record_cursor nothing = { 0 };

	petal_failover_suspect(&ring->failover, ring->config.epoch, d->now_ns);
	petal_failover_fence(&ring->failover, ring->config.epoch,
			     petal_ring_config_is_alone(&ring->config)
				     ? 1
				     : PETAL_FAILOVER_QUORUM,
			     replica_votes_from_disks(&ring->config)
				     ? PETAL_FAILOVER_DISK
				     : PETAL_FAILOVER_MEMORY);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (replica_votes_of(ring, i) == PETAL_FAILOVER_EMPTY)
			petal_failover_fenced(&ring->failover, i,
					      ring->config.epoch,
					      PETAL_FAILOVER_EMPTY, &nothing);
	}
}

/* Whether another member has promised, and has a log. */
static bool has_company(const struct daemon_ring *ring)
{
	const struct petal_failover *f = &ring->failover;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self && f->members[i].answered &&
		    f->members[i].speaks >= PETAL_FAILOVER_DISK)
			return true;
	}
	return false;
}

/*
 * The members that should answer are gone. If our memory has every acknowledged
 * record, it is enough. If another member is here to join, the heir goes on at
 * once. Otherwise it goes on alone, when the others have been away for
 * member_out_ms.
 */
static void wait_no_more(struct replica *d, struct daemon_ring *ring)
{
	struct petal_record_cursor end = replica_epochs_end(ring->older);
	enum petal_failover_voice voice = replica_votes_of(ring, ring->self);

	if (has_company(ring) && voice == PETAL_FAILOVER_MEMORY &&
	    replica_votes_has_all(ring, &end, voice))
		ring->failover.quorum = 1;
	else if (may_run_alone(d, ring, &end, voice) ||
		 may_run_with_newcomer(d, ring, voice))
		propose_from(ring, d->config.self, PETAL_RING_CONFIG_SURVIVOR);
}

static void wait_as_heir(struct replica *d, struct daemon_ring *ring)
{
	uint64_t end_ns = ring->failover.suspected_ns + PETAL_FAILOVER_COLD_NS;

	tell_fence(d, ring);
	if (ring->swapping || propose_former(d, ring))
		return;
	if (ring->accept_loss)
		propose_chosen(ring);
	/*
	 * If no member has memory with more records, any two disks are enough.
	 */
	else if (ring->config.source == PETAL_RING_CONFIG_MEMORY &&
		 d->now_ns >= end_ns && replica_votes_memories(ring) == 0 &&
		 replica_votes_count(ring, PETAL_FAILOVER_DISK) >=
			 PETAL_FAILOVER_QUORUM)
		propose_from(ring, d->config.self, PETAL_RING_CONFIG_DISKS);
	else if (ring->older != NULL && d->now_ns >= end_ns &&
		 !petal_ring_config_is_alone(&ring->config))
		wait_no_more(d, ring);
}

/*
 * Repairs the heir's log. The heir goes on sending FENCE, because a member that
 * comes back may have the damaged record.
 */
static void mend(struct replica *d, struct daemon_ring *ring)
{
	tell_fence(d, ring);
	replica_mend_step(d, ring);
}

/*
 * If an operator accepts a loss, one log is enough. But another member may have
 * a better one, so the heir waits for its answer first. It also waits for
 * members that are not connected, because this node has just ended its
 * connection to the old primary.
 *
 * Two disks are enough without an operator. The third member may know that less
 * is lost, or nothing. So the heir waits for it, too, but not for long.
 */
static bool may_hear_more(const struct replica *d,
			  const struct daemon_ring *ring)
{
	const struct petal_failover *f = &ring->failover;
	bool is_asked = ring->config.source == PETAL_RING_CONFIG_ONE_DISK;
	uint64_t up_ns = is_asked ? PETAL_FAILOVER_HEAR_NS
				  : PETAL_FAILOVER_COLD_NS;
	uint64_t down_ns = is_asked ? PETAL_FAILOVER_COLD_NS
				    : PETAL_FAILOVER_PATIENCE_NS;

	if (!is_asked &&
	    (ring->lost == 0 || !replica_votes_may_lose(&ring->config)))
		return false;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		bool up = d->peers[ring->config.members[i]].up;

		if (i != ring->self && !f->members[i].answered &&
		    d->now_ns < f->suspected_ns + (up ? up_ns : down_ns))
			return true;
	}
	return false;
}

/*
 * On a busy host, both other members may promise before this node's disk does.
 * Their answers decide, but another heir would cost an epoch, and may be just as
 * slow. So an heir whose log is as good as theirs waits for its own promise.
 */
static bool awaits_itself(const struct replica *d,
			  const struct daemon_ring *ring, int best)
{
	const struct petal_failover *f = &ring->failover;
	struct petal_record_cursor end;

	if (f->members[ring->self].answered || ring->older == NULL ||
	    !d->promise.dirty || d->promise.failed != 0 || d->hang.is_hung ||
	    d->now_ns >= f->suspected_ns + OWN_NS)
		return false;
	end = replica_epochs_end(ring->older);
	return !petal_failover_better(&f->members[best].end, &end);
}

static void step_heir(struct replica *d, struct daemon_ring *ring)
{
	int best;

	if (ring->failover.fencing == 0)
		begin_fencing(d, ring);
	best = petal_failover_best(&ring->failover);
	if (best < 0 || replica_votes_third(ring) >= 0) {
		wait_as_heir(d, ring);
		return;
	}
	if (awaits_itself(d, ring, best)) {
		tell_fence(d, ring);
		return;
	}
	ring->lost = replica_votes_lost(ring, (unsigned)best);
	/*
	 * If another member has a better log, it hears the others in its own
	 * epoch.
	 */
	if (best == (int)ring->self && may_hear_more(d, ring)) {
		tell_fence(d, ring);
		return;
	}
	/*
	 * Note what is lost in this epoch, or in the next one if another member
	 * goes on.
	 */
	if (petal_failover_may_lack(&ring->failover) && ring->lost != 0)
		replica_loss_suspect(&ring->config,
				     ring->failover.members[best].end.lsn + 1);
	if (best == (int)ring->self) {
		if (ring->mend.active)
			mend(d, ring);
		else if (ring->older != NULL && d->now_ns >= ring->inherit_ns)
			inherit(d, ring);
	} else if (ring->swapping) {
		tell_fence(d, ring);
	} else {
		/*
		 * I11: the member with the best log becomes the primary. Its
		 * log is not fetched.
		 */
		propose_epoch(ring, ring->config.members[best]);
	}
}

/*
 * Whether this primary can begin another epoch: a backup has everything, so
 * that two members can say what the log was.
 */
static bool may_follow_itself(const struct daemon_ring *ring)
{
	const struct petal_primary_member *members =
		ring->primary.replication.members;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self && members[i].attached &&
		    members[i].voter && members[i].whole)
			return true;
	}
	return false;
}

/*
 * The memory of this primary makes no sense, because a process has overwritten
 * it. The backups have only records that were checked before they were sent. So
 * the backup with the most records becomes the primary. If none can take over, recover.c does
 * what a restart would do.
 */
static void hand_over(struct daemon_ring *ring)
{
	const struct petal_primary_member *members =
		ring->primary.replication.members;
	int best = -1;

	for (int i = 0; i < (int)PETAL_LOG_MEMBERS; i++) {
		if (i == (int)ring->self || !members[i].attached ||
		    !members[i].voter || !members[i].whole)
			continue;
		if (best < 0 ||
		    members[i].memory_pos > members[best].memory_pos)
			best = i;
	}
	if (best >= 0 && !ring->config.recovering && !ring->swapping)
		propose_epoch(ring, ring->config.members[best]);
}

/*
 * When the ring goes on without a producer that has claimed a record and does
 * not publish it.
 */
static uint64_t stall_end_ns(const struct replica *d,
			     const struct daemon_ring *ring)
{
	uint64_t since_ns = petal_primary_stalled_ns(&ring->primary);

	if (since_ns == PETAL_CLOCK_NEVER || ring->config.recovering ||
	    ring->swapping || !may_follow_itself(ring))
		return PETAL_CLOCK_NEVER;
	since_ns += d->config.stall_ns;
	return ring->spared_ns > since_ns ? ring->spared_ns : since_ns;
}

/*
 * On a busy host a producer may wait for a CPU for longer than stall_ms.
 * Another epoch would cost all other programs more than this wait does. So such
 * a producer gets ten times as long.
 */
static bool is_starved(struct replica *d, struct daemon_ring *ring)
{
	uint64_t since_ns = petal_primary_stalled_ns(&ring->primary);
	uint32_t owner;

	if (d->now_ns >= since_ns + STARVED_STALLS * d->config.stall_ns ||
	    petal_primary_staller(&ring->primary, &owner) != 0 ||
	    d->world.programs.is_busy(d, replica_opens_pid(ring, owner)) <= 0)
		return false;
	ring->spared_ns = d->now_ns + d->config.stall_ns;
	return true;
}

/*
 * The uuid of a member's present journal, if that has all records that it must
 * have; or NULL.
 */
static const char *new_disk(const struct replica *d,
			    const struct daemon_ring *ring, unsigned i)
{
	const struct petal_primary_member *member =
		&ring->primary.replication.members[i];
	const struct daemon_peer *peer = &d->peers[ring->config.members[i]];

	if (replica_former_has_to_stay(ring, i))
		return NULL;
	if (i == ring->self)
		return ring->primary.replication.disk_pos >=
					       ring->primary.start_pos &&
				       !ring->primary.replication.journal_frozen
			       ? d->disk
			       : NULL;
	return peer->up && member->attached && member->voter && member->whole &&
			       !member->disk_failed &&
			       member->disk_pos >= member->joined_pos
		       ? peer->disk
		       : NULL;
}

/* Asks the registry to name new journals. Until then they have no vote. */
static void admit_disks(struct replica *d, struct daemon_ring *ring)
{
	struct petal_ring_config config;
	bool news = false;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const char *disk = new_disk(d, ring, i);

		if (disk == NULL || strcmp(disk, ring->config.disks[i]) == 0)
			continue;
		if (!news)
			config = ring->config;
		strcpy(config.disks[i], disk);
		news = true;
	}
	if (news)
		replica_propose(ring, &config);
}

/* The opening of the epoch comes first, unless it waits for disks. */
static bool may_admit_disks(const struct daemon_ring *ring)
{
	return !ring->config.recovering ||
	       (petal_ring_config_least(&ring->config) >= PETAL_LEVEL_DISK2 &&
		!petal_primary_started(&ring->primary));
}

static void step_primary(struct replica *d, struct daemon_ring *ring)
{
	if (ring->primary.deposed)
		return;
	if (ring->primary.halted) {
		hand_over(ring);
		return;
	}
	if (!ring->swapping && may_admit_disks(ring))
		admit_disks(d, ring);
	if (d->now_ns >= stall_end_ns(d, ring) && !is_starved(d, ring))
		propose_epoch(ring, d->config.self);
	if (petal_shelves_need_epoch(&ring->primary) && !ring->swapping &&
	    !ring->config.recovering && may_follow_itself(ring))
		propose_epoch(ring, d->config.self);
	if (may_follow_itself(ring))
		mend_by_epoch(ring);
	replica_out_step(d, ring);
	if (ring->config.epoch == 1)
		return;
	if (ring->config.recovering && !ring->swapping &&
	    petal_primary_started(&ring->primary))
		propose_open(ring);
	tell_call(d, ring);
}

void replica_failover_step(struct replica *d)
{
	DAEMON_EACH_AWAKE (d, i) {
		struct daemon_ring *ring = &d->rings[i];

		if (replica_slots_is_current(ring))
			replica_recover_step(d, ring);
		/* A proposal may have begun the next epoch at once. */
		if (!replica_slots_is_current(ring))
			continue;
		if (ring->role == DAEMON_BACKUP || ring->role == DAEMON_LOST)
			step_member(d, ring);
		else if (ring->role == DAEMON_HEIR)
			step_heir(d, ring);
		else if (ring->role == DAEMON_PRIMARY)
			step_primary(d, ring);
	}
	give_answers(d);
}

static bool has_to_tell(const struct replica *d, const struct daemon_ring *ring)
{
	if (ring->role == DAEMON_BACKUP || ring->role == DAEMON_LOST)
		return ring->failover.suspected != 0;
	if (ring->role == DAEMON_HEIR)
		return true;
	if (ring->role != DAEMON_PRIMARY || ring->config.epoch == 1 ||
	    ring->primary.deposed)
		return false;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self && d->peers[ring->config.members[i]].up &&
		    !ring->primary.replication.members[i].attached)
			return true;
	}
	return false;
}

uint64_t replica_failover_next_ns(const struct replica *d)
{
	uint64_t next_ns = PETAL_CLOCK_NEVER;

	DAEMON_EACH_AWAKE (d, i) {
		const struct daemon_ring *ring = &d->rings[i];

		if (!replica_slots_is_current(ring))
			continue;
		if (ring->reread.key != 0 && d->now_ns + READ_NS < next_ns)
			next_ns = d->now_ns + READ_NS;
		if (has_to_tell(d, ring) && ring->tell_ns < next_ns)
			next_ns = ring->tell_ns;
		if (ring->role != DAEMON_PRIMARY || ring->primary.deposed)
			continue;
		if (stall_end_ns(d, ring) < next_ns)
			next_ns = stall_end_ns(d, ring);
		if (replica_out_next_ns(d, ring) < next_ns)
			next_ns = replica_out_next_ns(d, ring);
	}
	return next_ns;
}
