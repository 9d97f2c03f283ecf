/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/admin/guard.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fabric/protocol/backlog/history.h"
#include "fabric/log/states.h"
#include "fabric/replica/core/clocks.h"
#include "fabric/replica/admin/queues.h"
#include "shm/clock.h"

bool replica_guard_is_waived(const json_t *request)
{
	return json_is_true(json_object_get(request, "discard"));
}

int replica_guard_refuse(const struct petal_contents *contents,
			 const char *noun, const char *name, const char *effect,
			 char why[PETAL_SHAPE_WHY])
{
	char text[PETAL_CONTENTS_TEXT_BYTES];

	snprintf(why, PETAL_SHAPE_WHY, "%s; " DAEMON_GUARD_WAIVER " %s",
		 petal_contents_text(contents, noun, name, text), effect);
	return -ENOTEMPTY;
}

static void add_queue(const struct daemon_ring *ring, unsigned i,
		      struct petal_contents *sum)
{
	const struct petal_primary *primary = &ring->primary;
	const struct petal_queue_counts outside =
		petal_shelves_outside(primary, i);
	struct petal_queue_counts slots;
	struct petal_states states;

	petal_queue_counts(&primary->log->queues[i], &slots);
	sum->messages += slots.ready + slots.leased + slots.delayed +
			 slots.behind + outside.ready + outside.delayed +
			 outside.behind;
	sum->delayed += slots.delayed + outside.delayed;
	sum->history += petal_history_count(primary, i).messages;
	if (!ring->config.queues[i].has_state ||
	    i + 1 == petal_shape_outbox(&ring->config))
		return;
	states = petal_states_of(primary->log);
	sum->states += petal_states_count(&states, i);
}

struct petal_contents replica_guard_count(const struct daemon_ring *ring,
					  const json_t *request)
{
	const int named = replica_queues_find(&ring->config, request);
	struct petal_contents sum = { 0 };

	for (unsigned i = 0; i < ring->config.queue_count; i++) {
		if (json_is_string(json_object_get(request, "queue"))
			    ? (int)i == named
			    : !petal_lifecycle_is_removed(
				      &ring->config.queues[i]))
			add_queue(ring, i, &sum);
	}
	return sum;
}

int replica_guard_kind(const struct daemon_ring *ring, unsigned i,
		       char why[PETAL_SHAPE_WHY])
{
	struct petal_contents sum = { 0 };

	add_queue(ring, i, &sum);
	return petal_contents_is_empty(&sum)
		       ? 0
		       : replica_guard_refuse(
				 &sum, "kind", ring->config.queues[i].name,
				 "deletes the kind with all of that", why);
}

/* A limit of 0 is none. */
static bool falls_below(uint64_t limit, uint64_t old_limit, uint64_t used)
{
	return limit != 0 && limit < used &&
	       (old_limit == 0 || limit < old_limit);
}

int replica_guard_history(const struct daemon_ring *ring, unsigned i,
			  struct petal_retention keep,
			  char why[PETAL_SHAPE_WHY])
{
	const struct petal_history_counts has =
		petal_history_count(&ring->primary, i);
	const uint64_t now_ns = replica_clocks_day_ns(ring->daemon);
	const uint64_t age_ns = now_ns > has.oldest_ns ? now_ns - has.oldest_ns
						       : 0;
	const bool is_on = petal_retention_is_on(keep);

	if (has.messages == 0 ||
	    (is_on &&
	     !falls_below(keep.ms, has.retention.ms, age_ns / PETAL_MS(1)) &&
	     !falls_below(keep.bytes, has.retention.bytes, has.bytes)))
		return 0;
	return replica_guard_refuse(
		&(struct petal_contents){ .history = has.messages }, "queue",
		ring->config.queues[i].name,
		is_on ? "deletes the part of it beyond the new limit"
		      : "deletes it",
		why);
}
