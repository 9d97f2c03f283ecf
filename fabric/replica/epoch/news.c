/* SPDX-License-Identifier: Apache-2.0 */
/* Lines on standard error about a ring's epochs: who leads, and what may be lost. */
#include "fabric/replica/epoch/news.h"

#include <inttypes.h>
#include <stdio.h>

#include "fabric/replica/epoch/votes.h"
#include "fabric/replica/core/logging.h"

#define LOST_BYTES 160u

/* @before: the primary of the last epoch; 0: this node does not know it */
void replica_news_role(const struct daemon_ring *ring, uint32_t before)
{
	const struct petal_ring_config *config = &ring->config;
	bool is_new = before != 0 && before != config->primary;
	char after[32] = "";

	if (is_new)
		snprintf(after, sizeof(after), ", after node %" PRIu32, before);
	/*
	 * If the primary has lost its memory, failover.c logs that, unless
	 * another member follows soon.
	 */
	if (ring->role == DAEMON_LOST ||
	    (ring->role == DAEMON_NOT_MEMBER && before == 0))
		return;
	replica_say(ring->daemon, is_new ? DAEMON_NOTICE : DAEMON_INFO,
		    "ring '%s': the primary in epoch %" PRIu32
		    " is node %" PRIu32 "%s; this node is %s",
		    config->name, config->epoch, config->primary, after,
		    ring->role == DAEMON_PRIMARY  ? "the primary"
		    : ring->role == DAEMON_BACKUP ? "a backup"
		    : ring->role == DAEMON_HEIR
			    ? "the next primary, and asks the other members "
			      "first"
			    : "no member");
}

static const char *say_source(const struct petal_ring_config *config)
{
	if (config->source == PETAL_RING_CONFIG_DISKS)
		return "disks";
	return config->source == PETAL_RING_CONFIG_ONE_DISK
		       ? "one disk"
		       : "disks and the memory of one node";
}

static void say_lost(const struct daemon_ring *ring, char text[LOST_BYTES])
{
	if (ring->lost == 0)
		snprintf(text, LOST_BYTES,
			 "nothing that was acknowledged is lost");
	else if (ring->lost != PETAL_FAILOVER_UNKNOWN)
		snprintf(text, LOST_BYTES,
			 "up to %" PRIu64 " acknowledged records after that "
			 "are lost",
			 ring->lost);
	else if (replica_votes_are_doubted(ring))
		snprintf(
			text, LOST_BYTES,
			"records after that may be lost at any level, because a "
			"disk was restored, or has dropped batches");
	else
		snprintf(text, LOST_BYTES,
			 "records after that are lost if they were "
			 "acknowledged below level %s; their number is unknown",
			 ring->config.source == PETAL_RING_CONFIG_ONE_DISK
				 ? "disk3"
				 : "disk2");
}

/*
 * Whether records were lost in this epoch, or in the last one. An epoch that
 * was never opened leaves its loss to the next one: see propose_from() in
 * failover.c.
 */
static bool follows_loss(const struct petal_ring_config *config)
{
	return config->loss.epoch != 0 &&
	       config->loss.epoch + 1 >= config->epoch;
}

/* Logs from where the ring is recovered, and what is lost. */
void replica_news_cold(const struct daemon_ring *ring,
		       const struct petal_recovery *recovery)
{
	char lost[LOST_BYTES];

	if (ring->config.source == PETAL_RING_CONFIG_SURVIVOR &&
	    ring->config.level.epoch == 0) {
		replica_say(ring->daemon, DAEMON_NOTICE,
			    "ring '%s' goes on with this member's log, up to "
			    "lsn %" PRIu64 ": its third member has never "
			    "joined, so this one has each acknowledged record",
			    ring->config.name, recovery->end.lsn);
		return;
	}
	if (ring->config.source == PETAL_RING_CONFIG_SURVIVOR) {
		replica_say(ring->daemon, DAEMON_WARNING,
			    "ring '%s' goes on with this member alone, up to "
			    "lsn %" PRIu64 ": nothing was acknowledged below "
			    "level %s%s",
			    ring->config.name, recovery->end.lsn,
			    petal_level_name(ring->config.level.least),
			    follows_loss(&ring->config)
				    ? ""
				    : ", so no acknowledged record is lost");
		return;
	}
	say_lost(ring, lost);
	replica_say(ring->daemon,
		    ring->lost == 0 ? DAEMON_NOTICE : DAEMON_WARNING,
		    "ring '%s' is recovered from %s, up to lsn %" PRIu64 ": %s",
		    ring->config.name, say_source(&ring->config),
		    recovery->end.lsn, lost);
}

/*
 * Records beyond the seal were not acknowledged, unless the epoch began with a
 * loss. In that case this node may be the only one that has them, so it reports
 * them.
 */
void replica_news_given_up(const struct daemon_ring *ring,
			   const struct petal_record_cursor *end)
{
	const struct petal_ring_config *config = &ring->config;
	uint64_t count = end->lsn - config->sealed.lsn;

	if (config->recovering || config->loss.epoch != config->epoch ||
	    end->epoch >= config->epoch || end->lsn <= config->sealed.lsn)
		return;
	ring->daemon->counts.given_up += count;
	replica_say(ring->daemon, DAEMON_WARNING,
		    "ring '%s' went on in epoch %" PRIu32 " without %" PRIu64
		    " records that this node has, from lsn "
		    "%" PRIu64 " on: they are lost",
		    config->name, config->epoch, count, config->sealed.lsn + 1);
}
