/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/admin/import.h"

#include <errno.h>
#include <stdio.h>

#include "fabric/replica/core/clocks.h"
#include "fabric/replica/admin/place.h"
#include "fabric/replica/epoch/propose.h"
#include "fabric/replica/core/views.h"
#include "shm/clock.h"

static bool is_settled(const struct daemon_ring *ring)
{
	return ring->role == DAEMON_PRIMARY && !ring->config.recovering &&
	       !ring->swapping && !ring->primary.deposed &&
	       !ring->primary.halted;
}

static bool has_company(const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self &&
		    replica_views_see(ring->daemon, ring, i) == DAEMON_VIEW_IN)
			return true;
	}
	return false;
}

/* Whether two members have all packs of the backup. The primary has got them before the log. */
static bool has_packs(const struct daemon_ring *ring, uint64_t lost)
{
	const struct petal_primary *p = &ring->primary;
	uint64_t missing = p->replication.members[p->self].packs.missing;
	unsigned count = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		count += !petal_shelves_lacks(p, i) ||
			 (missing > 0 && missing <= lost &&
			  p->replication.members[i].packs.missing == missing);
	return count >= 2;
}

bool replica_import_is_durable(const struct daemon_ring *ring, uint64_t lost)
{
	return has_packs(ring, lost) &&
	       petal_load(&ring->log.marks->level_pos[PETAL_LEVEL_DISK2],
			  PETAL_RELAXED) >= ring->primary.start_pos;
}

/*
 * A full disk stops the producers of all rings, so each member with a working disk needs room for
 * its missing packs. Returns 0, 1 until all of these have said what they lack, or -ENOSPC.
 */
static int check_room(const struct daemon_ring *ring, uint64_t lost)
{
	const struct petal_primary *p = &ring->primary;
	int outcome = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i == p->self || !p->replication.members[i].attached ||
		    p->replication.members[i].disk_failed ||
		    !petal_shelves_lacks(p, i))
			continue;
		if (p->replication.members[i].packs.missing == 0)
			outcome = 1;
		else if (!replica_place_has_room(ring->daemon, &ring->config,
						 ring->config.members[i], lost))
			return -ENOSPC;
	}
	return outcome;
}

static int begin(struct daemon_ring *ring, const struct petal_log *log,
		 uint64_t trim_pos, const struct petal_record_cursor *end,
		 struct daemon_import_point point)
{
	uint64_t now_ms = replica_clocks_day_ns(ring->daemon) / PETAL_MS(1);
	uint64_t age_ms = point.time_ms == 0 || point.time_ms > now_ms
				  ? 0
				  : now_ms - point.time_ms;
	struct petal_recovery cut = { .log = log, .end = *end };
	struct petal_ring_config config = ring->config;

	if (log->geometry.data_bytes != config.data_bytes ||
	    trim_pos <= ring->primary.accepted.pos || trim_pos >= end->pos ||
	    end->epoch > INT32_MAX || end->pos > INT64_MAX / 2 ||
	    end->lsn > INT64_MAX / 512 ||
	    petal_recovery_begin(&cut, trim_pos) < 0)
		return -EINVAL;
	config.epoch =
		1 + (end->epoch > config.epoch ? end->epoch : config.epoch);
	config.recovering = true;
	ring->daemon->import = (struct daemon_import){
		config.id,        config.epoch,        log, cut.base, cut.end,
		PETAL_MS(age_ms), point.keeps_expired,
	};
	replica_propose(ring, &config);
	return 1;
}

/* An empty log needs no import, but its ring's epochs still have to go on. */
static int skip_epochs(struct daemon_ring *ring, uint32_t epoch)
{
	struct petal_ring_config config = ring->config;

	if (epoch > INT32_MAX)
		return -EINVAL;
	config.epoch = epoch + 1;
	config.recovering = true;
	replica_propose(ring, &config);
	return 1;
}

int replica_import_step(struct daemon_ring *ring, const struct petal_log *log,
			uint64_t trim_pos,
			const struct petal_record_cursor *end,
			struct daemon_import_point point, const char **ret_why)
{
	const struct daemon_import *import = &ring->daemon->import;
	struct petal_ring_config config = ring->config;
	int room;
	bool has_begun = import->ring == config.id &&
			 config.epoch >= import->epoch;

	if (!config.is_restoring)
		return 0;
	*ret_why = "the ring has had a failover during the restore";
	if (config.primary != ring->daemon->config.self ||
	    (has_begun && config.epoch != import->epoch))
		return -ESTALE;
	if (!is_settled(ring))
		return 1;
	*ret_why =
		"expected a log that fits into the ring, and begins with a valid record";
	if (!has_begun && trim_pos != end->pos)
		return has_company(ring)
			       ? begin(ring, log, trim_pos, end, point)
			       : 1;
	if (config.epoch <= end->epoch)
		return has_company(ring) ? skip_epochs(ring, end->epoch) : 1;
	*ret_why =
		"a member's disk is too full for its backlog: free space there, or stop that node";
	room = check_room(ring, point.lost);
	if (room != 0)
		return room;
	config.is_restoring = false;
	if (replica_import_is_durable(ring, point.lost))
		replica_propose(ring, &config);
	return 1;
}

void replica_import_end(struct replica *d)
{
	d->import = (struct daemon_import){ 0 };
}
