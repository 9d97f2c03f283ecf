/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out by what each member of a ring may speak: by its memory, by its
 * disk, or not at all. The registry names the memory and the disk of each
 * member that count, and each node says which ones it has (HELLO, SUSPECT).
 * fabric/protocol/replication/failover.h says what follows from that.
 */
#include "fabric/replica/epoch/votes.h"

#include <errno.h>
#include <string.h>

#include "fabric/replica/core/former.h"

enum petal_failover_voice replica_votes_of(const struct daemon_ring *ring,
					   unsigned member)
{
	const struct petal_ring_config *config = &ring->config;
	const struct replica *d = ring->daemon;
	const struct daemon_peer *peer = &d->peers[config->members[member]];
	bool is_self = config->members[member] == d->config.self;
	const char *inc = is_self ? d->inc : peer->inc;
	const char *disk = is_self ? d->disk : peer->disk;
	bool is_mute = ring->failover.members[member].mute;

	/*
	 * This member has taken another node's place, and does not have all
	 * records yet.
	 */
	if (strcmp(config->incs[member], DAEMON_NO_INCARNATION) == 0)
		return PETAL_FAILOVER_EMPTY;
	if (!is_self &&
	    (!peer->up || peer->lineage.has_diverged || inc[0] == '\0'))
		return PETAL_FAILOVER_NONE;
	if (strcmp(inc, config->incs[member]) == 0)
		return is_mute ? PETAL_FAILOVER_EMPTY : PETAL_FAILOVER_MEMORY;
	return !is_mute && strcmp(disk, config->disks[member]) == 0
		       ? PETAL_FAILOVER_DISK
		       : PETAL_FAILOVER_NONE;
}

unsigned replica_votes_count(const struct daemon_ring *ring,
			     enum petal_failover_voice least)
{
	unsigned count = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		count += replica_votes_of(ring, i) >= least;
	return count;
}

bool replica_votes_from_disks(const struct petal_ring_config *config)
{
	return config->source == PETAL_RING_CONFIG_DISKS ||
	       config->source == PETAL_RING_CONFIG_ONE_DISK;
}

unsigned replica_votes_memories(const struct daemon_ring *ring)
{
	return replica_votes_from_disks(&ring->config) ||
			       petal_ring_config_had(&ring->config) >=
				       PETAL_LEVEL_DISK2
		       ? 0
		       : replica_votes_count(ring, PETAL_FAILOVER_MEMORY);
}

/* The logs that have answered the heir. */
struct tally {
	unsigned logs;
	unsigned doubted; /* of these */
	unsigned copies;  /* of these: from restored directories */
	bool has_all;     /* a log without doubt has all records at disk3 */
};

static struct tally count_logs(const struct daemon_ring *ring)
{
	const struct petal_ring_config_level *level = &ring->config.level;
	struct tally tally = { 0 };

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_failover_member *m =
			&ring->failover.members[i];

		if (!m->answered || m->speaks < PETAL_FAILOVER_DISK)
			continue;
		tally.logs++;
		tally.doubted += petal_failover_is_doubted(&ring->failover, i);
		tally.copies += m->doubt == PETAL_FAILOVER_DOUBT_COPY;
		tally.has_all |= m->doubt == 0 &&
				 level->least == PETAL_LEVEL_DISK3 &&
				 petal_failover_has_all(&m->end, level->epoch);
	}
	return tally;
}

/*
 * Two disks had each record at disk2, and the level survives the damage of one. So three logs leave
 * no doubt, even if a power cut has torn a write on each disk. Two restores are two faults.
 */
bool replica_votes_are_doubted(const struct daemon_ring *ring)
{
	struct tally tally = count_logs(ring);

	return tally.doubted > 0 && !tally.has_all &&
	       (tally.logs < PETAL_LOG_MEMBERS || tally.copies > 1);
}

int replica_votes_third(const struct daemon_ring *ring)
{
	const struct petal_failover *f = &ring->failover;

	if (f->quorum < PETAL_FAILOVER_QUORUM ||
	    !replica_votes_are_doubted(ring))
		return -ENOENT;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (!f->members[i].answered)
			return (int)i;
	}
	return -ENOENT;
}

/*
 * If the ring acknowledges nothing before two disks have it, any two disks
 * without doubt have every acknowledged record, and nothing is lost. So have all
 * three members, if one of them still has its memory.
 */
uint64_t replica_votes_lost(const struct daemon_ring *ring, unsigned best)
{
	struct tally tally = count_logs(ring);

	if (ring->config.source == PETAL_RING_CONFIG_MEMORY &&
	    petal_ring_config_had(&ring->config) >= PETAL_LEVEL_DISK2 &&
	    tally.logs == PETAL_LOG_MEMBERS && tally.copies == 0)
		return 0;
	return ring->config.source == PETAL_RING_CONFIG_DISKS &&
			       petal_ring_config_had(&ring->config) >=
				       PETAL_LEVEL_DISK2 &&
			       !replica_votes_are_doubted(ring) &&
			       count_logs(ring).logs >= ring->failover.quorum
		       ? 0
		       : petal_failover_lost(&ring->failover, best);
}

/*
 * While a former member was away, another node's memory has counted in its place. So its own
 * memory sets no limit to a loss. If the registry has forgotten who that member is, it has noted a
 * loss (failover.c). Then the member is among those that lack the start of the last open epoch.
 */
bool replica_votes_knows_place(const struct daemon_ring *ring, unsigned member,
			       const struct petal_record_cursor *end)
{
	const struct petal_ring_config *config = &ring->config;

	return strcmp(config->incs[member], DAEMON_LOST_INCARNATION) != 0 &&
	       (config->loss.epoch != config->epoch ||
		config->sealed.lsn == 0 || end->epoch > config->sealed.epoch);
}

static bool is_in_memory(const struct daemon_ring *log)
{
	return log != NULL &&
	       (log->role == DAEMON_PRIMARY ||
		(log->role == DAEMON_BACKUP && log->backup.whole));
}

/* Whether this member's log has all that it has confirmed, if @by_disk may count for that. */
static bool has_confirmed(const struct daemon_ring *ring,
			  enum petal_failover_voice voice, bool by_disk)
{
	/* A recovery from disks names memory that has only the log of its disk so far. */
	if (voice == PETAL_FAILOVER_MEMORY && !is_in_memory(ring) &&
	    !is_in_memory(ring->older))
		voice = PETAL_FAILOVER_DISK;
	return voice == PETAL_FAILOVER_MEMORY ||
	       (voice == PETAL_FAILOVER_DISK && by_disk &&
		replica_suspect_logs_of(ring) == 0 &&
		replica_suspect_logs_of(ring->older) == 0);
}

/*
 * Whether this member's log, which ends at @end, has every acknowledged record.
 * A log from a disk can prove it only if the ring acknowledges nothing before
 * all three disks have it. A disk that has dropped its newest batches as torn
 * cannot prove it. It may have acknowledged them, and no other disk is there to
 * tell.
 */
bool replica_votes_has_all(const struct daemon_ring *ring,
			   const struct petal_record_cursor *end,
			   enum petal_failover_voice voice)
{
	const struct petal_ring_config_level *level = &ring->config.level;

	return has_confirmed(ring, voice, level->least == PETAL_LEVEL_DISK3) &&
	       petal_failover_has_all(end, level->epoch);
}

/* Each level needs two members, and only two have ever counted. */
int replica_votes_vacancy(const struct daemon_ring *ring,
			  enum petal_failover_voice voice)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self &&
		    replica_former_is_vacant(&ring->config, i) &&
		    has_confirmed(ring, voice,
				  petal_ring_config_had(&ring->config) >=
					  PETAL_LEVEL_DISK2))
			return (int)i;
	}
	return -ENOENT;
}

/*
 * Counts the other members that are up. @named: only those with the memory that
 * the registry names.
 */
static unsigned others(const struct daemon_ring *ring, bool named)
{
	const struct replica *d = ring->daemon;
	const struct petal_ring_config *config = &ring->config;
	unsigned count = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct daemon_peer *peer = &d->peers[config->members[i]];

		count += i != ring->self && peer->up && peer->inc[0] != '\0' &&
			 (!named || strcmp(peer->inc, config->incs[i]) == 0);
	}
	return count;
}

/* Whether another member that is up can go on alone, by its memory. */
static bool any_has_all(const struct daemon_ring *ring)
{
	const struct petal_failover *f = &ring->failover;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self &&
		    replica_votes_of(ring, i) == PETAL_FAILOVER_MEMORY &&
		    petal_failover_has_all(&f->members[i].suspects_end,
					   ring->config.level.epoch))
			return true;
	}
	return false;
}

/*
 * Whether another member is up with the memory or the disk that the registry
 * names.
 */
static bool any_knows(const struct daemon_ring *ring)
{
	const struct petal_ring_config *config = &ring->config;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct daemon_peer *peer =
			&ring->daemon->peers[config->members[i]];

		if (i != ring->self && peer->up &&
		    (strcmp(peer->inc, config->incs[i]) == 0 ||
		     strcmp(peer->disk, config->disks[i]) == 0))
			return true;
	}
	return false;
}

/* A backup does not see the answers. But its heir would go on at once with two good disks. */
static bool waits_in_doubt(const struct daemon_ring *ring)
{
	if (ring->role == DAEMON_HEIR)
		return replica_votes_third(ring) >= 0;
	return ring->role == DAEMON_BACKUP && ring->config.recovering &&
	       ring->config.source == PETAL_RING_CONFIG_DISKS &&
	       ring->start_ns == 0 &&
	       !replica_votes_misses_primary(ring->daemon, ring);
}

int replica_votes_awaited(const struct daemon_ring *ring)
{
	const struct replica *d = ring->daemon;
	bool is_enough =
		!waits_in_doubt(ring) && !replica_votes_is_late(ring) &&
		(replica_votes_memories(ring) != 1 || any_has_all(ring)) &&
		replica_votes_count(ring, PETAL_FAILOVER_DISK) >=
			PETAL_FAILOVER_QUORUM;

	if (is_enough || others(ring, false) != 1 || !any_knows(ring))
		return -ENOENT;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self && !d->peers[ring->config.members[i]].up &&
		    replica_votes_of(ring, i) != PETAL_FAILOVER_EMPTY)
			return (int)i;
	}
	return -ENOENT;
}

/*
 * Whether other members have worked on the ring since this petald started.
 * Either they are up with their memory, or they have changed the ring's
 * configuration.
 */
static bool has_lived_on(const struct daemon_ring *ring)
{
	const struct replica *d = ring->daemon;

	return (d->checked && ring->config.version > d->checked_revision) ||
	       others(ring, true) > 0;
}

void replica_votes_note(struct daemon_ring *ring)
{
	const char *inc = ring->config.incs[ring->self];
	bool ours = strcmp(ring->daemon->inc, inc) == 0;

	if (!replica_votes_from_disks(&ring->config))
		petal_failover_note(&ring->failover, ours,
				    !ours && has_lived_on(ring));
}

bool replica_votes_is_late(const struct daemon_ring *ring)
{
	return !replica_votes_from_disks(&ring->config) &&
	       petal_ring_config_had(&ring->config) < PETAL_LEVEL_DISK2 &&
	       petal_failover_is_late(&ring->failover, others(ring, false));
}

bool replica_votes_may_lose(const struct petal_ring_config *config)
{
	return replica_votes_from_disks(config) ||
	       config->loss.epoch == config->epoch;
}

bool replica_votes_misses_primary(const struct replica *d,
				  const struct daemon_ring *ring)
{
	uint32_t node = ring->config.primary;
	int i = petal_ring_config_member(&ring->config, node);

	if (!d->peers[node].up || d->peers[node].lineage.has_diverged ||
	    d->peers[node].age != DAEMON_AGE_FITS ||
	    ring->lost_epoch == ring->config.epoch)
		return true;
	return d->peers[node].inc[0] != '\0' &&
	       strcmp(d->peers[node].inc, ring->config.incs[i]) != 0;
}

bool replica_votes_needs_more(const struct daemon_ring *ring)
{
	return petal_ring_config_is_alone(&ring->config) ||
	       petal_ring_config_least(&ring->config) != PETAL_LEVEL_MEM2;
}
