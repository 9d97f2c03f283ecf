/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/registry/space.h"

#include <sys/param.h>

#include "fabric/registry/craft.h"
#include "fabric/registry/private.h"
#include "fabric/registry/segment.h"

#define SEGMENT_BYTES ((uint64_t)REGISTRY_SEGMENT_BYTES)
#define OPEN_SEGMENTS 3u /* one for the writes, and two that wait */
#define ENTRY_OVERHEAD_BYTES 64u

static bool is_truncating(const struct petal_registry *registry)
{
	return registry->truncations != registry->truncations_done;
}

/* The open segments that may still be on the disk when C-Raft allocates their successors. */
static unsigned count_closing(const struct petal_registry *registry)
{
	bool is_busy = registry->snapshots_writing > 0 ||
		       is_truncating(registry);

	return (is_busy ? registry->space.closing : 0) +
	       (registry->space.written_bytes > SEGMENT_BYTES);
}

/* Borrows for the requests in progress, and for another file of @bytes. */
static struct petal_reserve_loan borrow(struct petal_registry *registry,
					uint64_t bytes)
{
	const struct registry_space *space = &registry->space;
	uint64_t wanted =
		(space->segments + count_closing(registry)) * SEGMENT_BYTES;
	char name[REGISTRY_LOG_BYTES];
	uint64_t allocated;

	registry_store_name_log(registry, name);
	allocated = registry_segments_open_bytes(registry->dir_fd, name);
	bytes += wanted - MIN(wanted, allocated) + space->start_bytes;
	if (registry->snapshots_writing > 0)
		bytes += space->snapshot_bytes;
	/* A truncation copies a part of a segment, and then removes the segment. */
	if (is_truncating(registry))
		bytes += SEGMENT_BYTES;
	return petal_reserve_lend(registry->reserve, bytes, false);
}

static void note_close(struct petal_registry *registry)
{
	struct registry_space *space = &registry->space;

	space->closing = count_closing(registry) + (space->written_bytes > 0);
	space->written_bytes = 0;
	space->may_allocate = true;
}

void registry_space_start(struct petal_registry *registry)
{
	registry->space = (struct registry_space){
		.segments = craft_start_segments(),
		.may_allocate = true,
		.start_bytes = PETAL_RESERVE_START_BYTES,
	};
	borrow(registry, 0);
}

void registry_space_append(struct petal_registry *registry,
			   const struct raft_entry entries[], unsigned n)
{
	struct registry_space *space = &registry->space;

	space->segments = OPEN_SEGMENTS;
	for (unsigned i = 0; i < n; i++)
		space->written_bytes +=
			entries[i].buf.len + ENTRY_OVERHEAD_BYTES;
	if (space->may_allocate || space->written_bytes > SEGMENT_BYTES)
		borrow(registry, 0);
	space->may_allocate = false;
	space->start_bytes = 0;
}

void registry_space_truncate(struct petal_registry *registry)
{
	/* Truncations run one after the other. */
	borrow(registry, is_truncating(registry) ? 0 : SEGMENT_BYTES);
	note_close(registry);
}

void registry_space_snapshot(struct petal_registry *registry, uint64_t bytes)
{
	registry->space.snapshot_loan = borrow(registry, bytes);
	registry->space.snapshot_bytes = bytes;
	note_close(registry);
}

void registry_space_snapshot_done(struct petal_registry *registry)
{
	petal_reserve_settle(registry->reserve, registry->space.snapshot_loan);
	/* C-Raft 0.22 closes its segment last, so an earlier write may have allocated none. */
	registry->space.may_allocate = true;
}
