/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/completion.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"
#include "shm/invariant.h"

#define AREA_BYTES DAEMON_COMPLETION_STAGING_BYTES
#define PAGE_BYTES 4096u
/* The connection's other writes remain for long records. */
#define WRITES (PETAL_WIRE_WRITES_MAX / 2u)
/* The low bits of a cookie. Those of ports.c have a slot there. */
#define COOKIE_MARK 0xffffu
/* A primary that has not left its epoch by then is shut out. */
#define LEAVE_NS PETAL_S(1)

static_assert(DAEMON_SLOTS_MAX <= COOKIE_MARK, "no slot looks like the mark");
static_assert(AREA_BYTES >= 2 * PETAL_LOG_LONG_BYTES,
	      "the longest copy fits while another is in flight");

struct staged {
	struct daemon_ring *ring; /* NULL: complete, or its member has left */
	uint64_t pos;             /* in that ring's log */
	uint64_t offset;          /* in the area, without the wrap */
	bool is_complete;
};

/* The writes from @oldest to before @next occupy the area from the oldest's offset to @end. */
struct daemon_staging {
	struct petal_wire_region *region;
	uint8_t *area;
	uint64_t end;
	unsigned oldest, next;
	struct staged writes[WRITES];
};

/* The backup. */

/* Returns NULL unless the slot is a backup. */
static struct daemon_member *primary_of(struct daemon_ring *ring)
{
	if (ring == NULL || ring->role != DAEMON_BACKUP)
		return NULL;
	return &ring->members[petal_ring_config_member(&ring->config,
						       ring->config.primary)];
}

static int offer_writes(struct daemon_ring *ring, struct daemon_way_offer *)
{
	primary_of(ring)->may_count_writes = true;
	return 0;
}

static bool is_gate_open(struct daemon_ring *ring)
{
	const struct daemon_member *primary = primary_of(ring);

	return primary != NULL && primary->may_count_writes &&
	       !primary->closed && ring->backup.started;
}

void replica_completion_shut(struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;

	if (is_gate_open(ring) &&
	    d->world.wire.drop(d->wire, ring->config.primary) == 0)
		d->counts.shut_out++;
}

bool replica_completion_awaits_primary(struct daemon_ring *ring,
				       const struct petal_ring_config *config)
{
	struct daemon_member *primary = primary_of(ring);
	uint64_t now_ns = ring->daemon->now_ns;

	if (config->primary != ring->config.primary || !is_gate_open(ring))
		return false;
	if (primary->leave_ns == 0)
		primary->leave_ns = now_ns + LEAVE_NS;
	if (now_ns < primary->leave_ns)
		return true;
	replica_completion_shut(ring);
	return false;
}

void replica_completion_called(struct replica *d, uint32_t peer,
			       const struct petal_ring_config *config)
{
	struct daemon_ring *ring = replica_slots_by_id(d, config->id);
	struct daemon_member *primary = primary_of(ring);

	if (primary != NULL && ring->config.primary == peer &&
	    ring->config.epoch < config->epoch)
		primary->may_count_writes = false;
}

/* The primary. */

static struct daemon_staging *open_staging(struct replica *d)
{
	struct daemon_staging *staging = calloc(1, sizeof(*staging));
	uint8_t *area = aligned_alloc(PAGE_BYTES, AREA_BYTES);

	if (staging == NULL || area == NULL ||
	    d->world.wire.open_region(d->wire, area, AREA_BYTES,
				      &staging->region) < 0) {
		free(staging);
		free(area);
		return NULL;
	}
	staging->area = area;
	return staging;
}

void replica_completion_close(struct replica *d, bool has_wire)
{
	for (unsigned i = 0; i < PETAL_WIRE_PEER_MAX; i++) {
		struct daemon_staging *staging = d->stagings[i];

		if (staging == NULL)
			continue;
		if (has_wire)
			d->world.wire.unregister(staging->region);
		free(staging->area);
		free(staging);
		d->stagings[i] = NULL;
	}
}

/* All writes of the last connection were reported before the new one, including the failed ones. */
static void meet(struct replica *d, uint32_t peer)
{
	if (d->stagings[peer] != NULL)
		d->stagings[peer]->oldest = d->stagings[peer]->next;
}

static int accept_writes(struct daemon_ring *ring, unsigned member,
			 const struct daemon_way_offer *)
{
	struct daemon_staging **staging =
		&ring->daemon->stagings[ring->config.members[member]];

	if (*staging == NULL)
		*staging = open_staging(ring->daemon);
	if (*staging == NULL)
		return -ENOMEM;
	ring->members[member].target = *staging;
	ring->primary.replication.members[member].copy_bytes =
		PETAL_LOG_LONG_BYTES;
	return 0;
}

/* The adapter may still read the staged bytes, so their room stays taken. */
static void leave(struct daemon_ring *ring, unsigned member)
{
	struct daemon_staging *staging = ring->members[member].target;

	for (unsigned i = 0; i < WRITES; i++) {
		if (staging->writes[i].ring == ring)
			staging->writes[i].ring = NULL;
	}
}

/* Finds contiguous room for the next write. Returns false until earlier writes complete. */
static bool find_room(const struct daemon_staging *staging, uint64_t length,
		      uint64_t *ret_offset)
{
	uint64_t left = AREA_BYTES - staging->end % AREA_BYTES;

	/* An empty area begins again, so that single puts stay in the cache. */
	if (staging->oldest == staging->next) {
		*ret_offset = 0;
		return true;
	}
	*ret_offset = staging->end + (length > left ? left : 0);
	return staging->next - staging->oldest < WRITES &&
	       *ret_offset + length <=
		       staging->writes[staging->oldest % WRITES].offset +
			       AREA_BYTES;
}

static const uint8_t *copy(struct daemon_ring *ring, unsigned member,
			   uint64_t pos, uint64_t length)
{
	struct daemon_staging *staging = ring->members[member].target;
	uint64_t index = staging->next % WRITES, offset;
	struct replica *d = ring->daemon;
	uint8_t *bytes;

	PETAL_INVARIANT("completion.copy_is_short",
			length <= PETAL_LOG_LONG_BYTES);
	if (!find_room(staging, length, &offset))
		return NULL;
	bytes = memcpy(staging->area + offset % AREA_BYTES,
		       petal_log_at(&ring->log, pos), length);
	if (d->world.wire.write(d->wire, ring->config.members[member],
				staging->region, bytes, length,
				&ring->members[member].data,
				pos & (ring->config.data_bytes - 1), false, 0,
				index << 16 | COOKIE_MARK) < 0)
		return NULL;
	staging->writes[index] = (struct staged){ ring, pos, offset, false };
	staging->end = offset + length;
	staging->next++;
	return bytes;
}

bool replica_completion_wrote(struct replica *d,
			      const struct petal_wire_event *event)
{
	struct daemon_staging *staging = d->stagings[event->peer];
	struct staged *write;

	if ((event->cookie & COOKIE_MARK) != COOKIE_MARK)
		return false;
	/* A failed write ends the connection, and holds back all later ones until then. */
	if (event->status < 0)
		return true;
	write = &staging->writes[event->cookie >> 16];
	if (write->ring != NULL)
		replica_awake_for_records(write->ring)->has_writes_ended = true;
	write->ring = NULL;
	write->is_complete = true;
	while (staging->oldest != staging->next &&
	       staging->writes[staging->oldest % WRITES].is_complete)
		staging->oldest++;
	return true;
}

static uint64_t landed_pos(struct daemon_ring *ring, unsigned member)
{
	const struct daemon_staging *staging = ring->members[member].target;

	if (!ring->primary.replication.members[member].has_spoken)
		return 0;
	for (unsigned i = staging->oldest; i != staging->next; i++) {
		if (staging->writes[i % WRITES].ring == ring)
			return staging->writes[i % WRITES].pos;
	}
	return UINT64_MAX;
}

/* An offer of this way holds no resource. */

static void miss(struct replica *, uint32_t)
{
}

static void withdraw(struct daemon_ring *)
{
}

static void decline(struct replica *, uint32_t, const struct daemon_way_offer *)
{
}

const struct replica_way daemon_completion_way = {
	.meet = meet,
	.miss = miss,
	.offer = offer_writes,
	.withdraw = withdraw,
	.accept = accept_writes,
	.decline = decline,
	.leave = leave,
	.copy = copy,
	.landed_pos = landed_pos,
};
