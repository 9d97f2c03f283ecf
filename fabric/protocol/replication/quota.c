/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/replication/quota.h"

#include <limits.h>

#include "fabric/protocol/replication/private.h"

#define CROWDED_BYTES(capacity) ((capacity) / 2)
#define FULL_BYTES(capacity) ((capacity) / 8 * 5)
#define OVERFULL_BYTES(capacity) ((capacity) / 4 * 3)
#define SAFE_BYTES(capacity) ((capacity) / 8 * 7)
/* The windows of all rings together, from FULL on. */
#define OWN_BYTES(capacity) ((capacity) / 64)
#define WINDOW_BYTES_MIN 512u
/* A byte counts for itself, for its copy, and for the gap at the file's end. */
#define LOAD_MAX 3u

static enum petal_quota_stage stage_of(const struct petal_quota_journal *j)
{
	if (j->load_bytes >= OVERFULL_BYTES(j->capacity_bytes))
		return PETAL_QUOTA_OVERFULL;
	if (j->load_bytes >= FULL_BYTES(j->capacity_bytes) || j->is_blocked)
		return PETAL_QUOTA_FULL;
	return j->load_bytes >= CROWDED_BYTES(j->capacity_bytes)
		       ? PETAL_QUOTA_CROWDED
		       : PETAL_QUOTA_ROOMY;
}

bool petal_quota_has_room(const struct petal_quota *quota,
			  uint64_t capacity_bytes, uint64_t kept_bytes)
{
	return capacity_bytes / PETAL_QUOTA_PARTS * quota->load_parts +
		       2 * kept_bytes <=
	       SAFE_BYTES(capacity_bytes);
}

struct petal_quota petal_quota_of(const struct petal_quota_journal *j)
{
	struct petal_quota quota = { .stage = stage_of(j) };
	uint64_t all = j->capacity_bytes, bytes = 0;

	if (j->ring_count == 0)
		return (struct petal_quota){ 0 };
	quota.load_parts = (uint32_t)(j->load_bytes * PETAL_QUOTA_PARTS / all);
	if (quota.stage == PETAL_QUOTA_ROOMY && j->memory_bytes <= all / 2)
		return quota;
	if (quota.stage < PETAL_QUOTA_FULL)
		bytes = (FULL_BYTES(all) - j->load_bytes) / LOAD_MAX / 2;
	if (bytes < OWN_BYTES(all))
		bytes = OWN_BYTES(all);
	bytes /= j->ring_count;
	if (bytes < WINDOW_BYTES_MIN)
		bytes = WINDOW_BYTES_MIN;
	/* A power of two changes seldom, and each change is a message. */
	quota.window_bytes = UINT64_C(1) << (63 - __builtin_clzll(bytes));
	return quota;
}

static bool has_disk(const struct petal_primary *p, unsigned i)
{
	return i == p->self ? !p->replication.journal_frozen
			    : p->replication.members[i].attached &&
				      !p->replication.members[i].disk_failed;
}

/* A member that catches up must not stop the producers until it has all records. */
static uint64_t window_pos(const struct petal_primary *p, unsigned i)
{
	return i == p->self || !p->replication.members[i].whole
		       ? p->accepted.pos
		       : p->replication.members[i].memory_pos;
}

bool petal_primary_wants_turn(const struct petal_primary *p)
{
	return p->retention.quota.stage < PETAL_QUOTA_FULL &&
	       petal_load(&p->log->marks->is_long_wanted, PETAL_RELAXED) != 0;
}

/* Returns whether the limit for long messages has changed. */
static bool limit_long(struct petal_primary *p, bool has_turn)
{
	struct petal_log_marks *marks = p->log->marks;
	uint64_t bytes = p->retention.quota.window_bytes;

	if (petal_primary_wants_turn(p) && (has_turn || bytes == 0))
		petal_store(&marks->is_long_wanted, 0, PETAL_RELAXED);
	if (bytes > PETAL_LOG_RECORD_BYTES_MAX ||
	    (has_turn && p->retention.quota.stage < PETAL_QUOTA_FULL) ||
	    (p->retention.quota.stage == PETAL_QUOTA_ROOMY &&
	     !petal_primary_wants_turn(p)))
		bytes = 0;
	if (petal_load(&marks->long_bytes, PETAL_RELAXED) == bytes)
		return false;
	petal_store(&marks->long_bytes, (uint32_t)bytes, PETAL_RELAXED);
	return true;
}

void petal_primary_limit(struct petal_primary *p,
			 const struct petal_quota quotas[PETAL_LOG_MEMBERS],
			 bool has_turn, uint64_t most_pos)
{
	struct petal_log_marks *marks = p->log->marks;
	uint64_t before_pos = petal_load(&marks->window_pos, PETAL_RELAXED);
	struct petal_quota least = { 0 };
	uint64_t end_pos = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint64_t bytes = quotas[i].window_bytes;

		if (bytes == 0 || !has_disk(p, i))
			continue;
		if (quotas[i].stage > least.stage)
			least.stage = quotas[i].stage;
		if (end_pos == 0 || bytes < least.window_bytes)
			least.window_bytes = bytes;
		if (end_pos == 0 || window_pos(p, i) + bytes < end_pos)
			end_pos = window_pos(p, i) + bytes;
	}
	if (most_pos != 0 && (end_pos == 0 || most_pos < end_pos))
		end_pos = most_pos;
	if (least.stage != p->retention.quota.stage)
		p->retention.carry.look_ns = 0;
	p->retention.quota = least;
	if (!limit_long(p, has_turn) && end_pos == before_pos)
		return;
	petal_store(&marks->window_pos, end_pos, PETAL_RELAXED);
	/* Producers that wait for the window sleep on this bell. */
	petal_doorbell_ring(&marks->bell, INT_MAX);
}
