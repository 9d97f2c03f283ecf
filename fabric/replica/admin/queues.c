/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Adds a queue to a ring that exists. The queues of an epoch do not change, so
 * the primary begins another epoch, which it leads itself. It fills the lease
 * tables of all queues from the log, as after a failover. The new queue is
 * empty.
 *
 * The numbers of queues never change. So a removed queue (reconfigure.c) keeps its place under
 * another name, until a new queue gets that place (fabric/log/lifecycle.h). A queue without states
 * never gets the place of one with states, because the log may still have states with that number.
 *
 * A purge needs no epoch: the primary lets the queue's messages expire.
 *
 * Failures:
 * - A member lacks the memory for the queue's lease table. Then nothing has
 *   happened.
 * - No backup has all records, or the registry's value was changed meanwhile.
 *   The caller has to ask again.
 */
#include "fabric/replica/admin/queues.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/log/states.h"
#include "fabric/replica/admin/history.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/core/slots.h"
#include "fabric/log/txn.h"
#include "shm/error.h"

static bool has_company(const struct daemon_ring *ring)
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

bool replica_queues_may_change(const struct daemon_ring *ring)
{
	return !ring->config.recovering && !ring->config.is_splitting &&
	       !ring->swapping && ring->replace_to == 0 && has_company(ring);
}

/* Returns the index of the first deleted queue with states, or the number of queues. */
static unsigned first_unused(const struct petal_ring_config *config)
{
	unsigned i = 0;

	while (i < config->queue_count &&
	       !(config->queues[i].has_state &&
		 petal_states_is_unused(config->queues[i].name)))
		i++;
	return i;
}

/* A repeated request finds the place that it has prepared. Otherwise the places take turns. */
static uint64_t rank_of(const struct petal_primary *primary, unsigned i)
{
	const struct petal_lifecycle *life = &primary->queues.lifecycle;

	if ((life->purging >> i & 1) != 0)
		return UINT64_MAX;
	return life->at[i].since_lsn >= primary->first_lsn
		       ? 0
		       : life->at[i].since_lsn + 1;
}

/*
 * Returns the index for a new queue; PETAL_LOG_QUEUES_MAX: there is none. Tombstones come last,
 * because a program may still hold the number of a removed queue.
 */
static unsigned find_place(const struct daemon_ring *ring, bool has_state)
{
	const struct petal_primary *primary = &ring->primary;
	unsigned best = has_state ? first_unused(&ring->config)
				  : ring->config.queue_count;

	/* The other shards copy only queues that are appended. */
	if (petal_shape_outbox(&ring->config) != 0)
		return ring->config.queue_count;
	if (best < PETAL_LOG_QUEUES_MAX)
		return best;
	for (uint32_t left = primary->queues.lifecycle.removed; left != 0;
	     left &= left - 1) {
		unsigned i = (unsigned)__builtin_ctz(left);

		if (best == PETAL_LOG_QUEUES_MAX ||
		    rank_of(primary, i) < rank_of(primary, best))
			best = i;
	}
	return best;
}

/* Returns whether a new queue may have the place now. */
static bool prepare_place(struct petal_primary *primary, unsigned i)
{
	struct petal_lifecycle *life = &primary->queues.lifecycle;
	struct petal_lifecycle_entry entry = { .since_lsn =
						       life->at[i].since_lsn };

	if ((life->removed >> i & 1) == 0)
		return true;
	if (entry.since_lsn < primary->first_lsn)
		entry.since_lsn = primary->accepted.lsn;
	return (life->purging >> i & 1) == 0 &&
	       petal_lifecycle_set(life, primary->log, i, entry);
}

static int find_name(const struct petal_ring_config *config, const char *name)
{
	for (unsigned i = 0; name != NULL && i < config->queue_count; i++) {
		if (strcmp(config->queues[i].name, name) == 0 &&
		    !petal_lifecycle_is_removed(&config->queues[i]) &&
		    i + 1 != petal_shape_outbox(config))
			return (int)i;
	}
	return -ENOENT;
}

/* Return: 0, or -EINVAL. */
static int insert(struct petal_ring_config *config, unsigned i,
		  const json_t *queue)
{
	const char *name = json_string_value(json_object_get(queue, "name"));
	json_t *object, *queues;
	int err;

	if (petal_ring_config_name_check(name) < 0 ||
	    petal_states_is_unused(name))
		return -EINVAL;
	object = petal_ring_config_json(config);
	queues = json_object_get(object, "queues");
	err = i < config->queue_count
		      ? json_array_set(queues, i, (json_t *)queue)
		      : json_array_append(queues, (json_t *)queue);
	if (err == 0)
		err = petal_ring_config_shape(object, config);
	json_decref(object);
	return err == 0 ? 0 : -EINVAL;
}

int replica_queues_draft(struct daemon_ring *ring, const json_t *queue,
			 struct petal_ring_config *ret_config,
			 const char **ret_why)
{
	struct petal_ring_config config = ring->config;
	unsigned i;

	if (petal_shape_lanes(&config).first != 0) {
		*ret_why = "all shards get a new queue: expected the ring's "
			   "name, without a dot";
		return -EINVAL;
	}
	if (ring->role != DAEMON_PRIMARY || ring->primary.deposed) {
		*ret_why = "only the ring's primary can add a queue: ask that "
			   "node";
		return -PETAL_ENOTPRIMARY;
	}
	if (json_object_get(queue, "keep_ms") != NULL ||
	    json_object_get(queue, "keep_bytes") != NULL) {
		*ret_why =
			"expected a queue without a history, and then the request queue-keep";
		return -EINVAL;
	}
	if (json_is_false(json_object_get(queue, "takers"))) {
		*ret_why = "only a new ring can have a queue without takers";
		return -EINVAL;
	}
	/* The caller may have looked at a shard that has yet to copy the queue. */
	if (petal_shape_outbox(&config) != 0 &&
	    find_name(&config,
		      json_string_value(json_object_get(queue, "name"))) >= 0) {
		*ret_why = "the ring has a queue of this name already";
		return -EEXIST;
	}
	i = find_place(ring, json_is_true(json_object_get(queue, "state")));
	if (i == PETAL_LOG_QUEUES_MAX && petal_shape_outbox(&config) != 0) {
		*ret_why =
			"a ring with shards has room for 23 queues, including "
			"removed ones: add this queue to another ring";
		return -EINVAL;
	}
	if (i == PETAL_LOG_QUEUES_MAX &&
	    first_unused(&config) < config.queue_count) {
		*ret_why =
			"the ring has 24 queues, and only a queue with state=yes can take the "
			"place of a deleted one: add this queue to another ring";
		return -EINVAL;
	}
	/* A queue that follows another one would get old messages again: see history.c. */
	if (json_integer_value(json_object_get(queue, "follows")) != 0 ||
	    insert(&config, i, queue) < 0) {
		*ret_why = "expected a queue with a new name that follows no "
			   "other queue, and at most 24 queues in the ring";
		return -EINVAL;
	}
	if (!replica_queues_may_change(ring)) {
		*ret_why = DAEMON_QUEUES_NOT_NOW;
		return -EAGAIN;
	}
	if (!prepare_place(&ring->primary, i)) {
		*ret_why =
			"the place of a removed queue is not vacant yet: try again";
		return -EAGAIN;
	}
	config.epoch++;
	config.recovering = true;
	*ret_config = config;
	return (int)i;
}

uint32_t replica_queues_news(const struct petal_ring_config *config,
			     const struct petal_ring_config *first)
{
	uint32_t news = 0;

	for (unsigned i = 0; i < first->queue_count; i++) {
		if (i >= config->queue_count ||
		    (petal_lifecycle_is_removed(&first->queues[i]) &&
		     !petal_lifecycle_is_removed(&config->queues[i])))
			news |= UINT32_C(1) << i;
	}
	return news;
}

bool replica_queues_copy(const struct daemon_ring *ring,
			 const struct petal_ring_config *first,
			 struct petal_ring_config *ret_config)
{
	struct petal_ring_config config = ring->config;

	if (ring->role != DAEMON_PRIMARY || ring->primary.deposed ||
	    !replica_queues_may_change(ring))
		return false;
	for (uint32_t left = replica_queues_news(&config, first); left != 0;
	     left &= left - 1) {
		unsigned i = (unsigned)__builtin_ctz(left);

		config.queues[i] = first->queues[i];
		/* This shard may be smaller. */
		config.queues[i].known_ids = (uint32_t)MIN(
			first->queues[i].known_ids,
			petal_shape_bytes(&config) / PETAL_LOG_ID_BYTES);
	}
	config.queue_count = MAX(config.queue_count, first->queue_count);
	config.epoch++;
	config.recovering = true;
	*ret_config = config;
	return true;
}

int replica_queues_find(const struct petal_ring_config *config,
			const json_t *request)
{
	return find_name(config,
			 json_string_value(json_object_get(request, "queue")));
}

int replica_queues_purge(struct daemon_ring *ring, const json_t *request,
			 uint64_t *ret_lsn, const char **ret_why)
{
	const json_t *given = json_object_get(request, "lsn");
	struct petal_primary *primary = &ring->primary;
	int i = replica_queues_find(&ring->config, request);

	if (i < 0) {
		*ret_why = "the ring has no such queue";
		return -ENOENT;
	}
	if (ring->role != DAEMON_PRIMARY || ring->config.recovering ||
	    primary->deposed || primary->halted || primary->is_paused) {
		*ret_why = "the ring is getting another epoch";
		return -EAGAIN;
	}
	*ret_lsn = given == NULL ? primary->accepted.lsn
				 : (uint64_t)json_integer_value(given);
	if (*ret_lsn == 0 || *ret_lsn > primary->accepted.lsn) {
		*ret_why = "expected lsn to be that of an earlier answer";
		return -EINVAL;
	}
	return petal_primary_purge(primary, (unsigned)i, *ret_lsn) ? 0 : 1;
}

static int refuse(char why[PETAL_SHAPE_WHY], int err, const char *text)
{
	snprintf(why, PETAL_SHAPE_WHY, "%s", text);
	return err;
}

int replica_queues_limit(struct daemon_ring *ring, const json_t *request,
			 char why[PETAL_SHAPE_WHY])
{
	const json_t *given = json_object_get(request, "limit_bytes");
	const json_t *encrypted = json_object_get(request, "encrypted");
	struct petal_lifecycle *life = &ring->primary.queues.lifecycle;
	int i = replica_queues_find(&ring->config, request);
	struct petal_lifecycle_entry entry;

	if (i < 0)
		return refuse(why, i, "the ring has no such queue");
	if (given == NULL
		    ? !json_is_boolean(encrypted)
		    : !json_is_integer(given) || json_integer_value(given) < 0)
		return refuse(
			why, -EINVAL,
			"expected limit_bytes to be a size, or 0 for none");
	if (given != NULL && ring->config.queues[i].has_state)
		return refuse(
			why, -EINVAL,
			"the queue keeps states, expected one without them");
	if (encrypted != NULL && ring->config.queues[i].follows != 0)
		return refuse(
			why, -EINVAL,
			"the queue is a group, expected the queue that it follows");
	if (!replica_slots_is_open(ring))
		return refuse(why, -EAGAIN,
			      "the ring is getting another epoch");
	if (petal_lifecycle_news(life, &ring->log) != 0)
		return refuse(why, -EAGAIN,
			      "the ring is recording an encrypted queue");
	entry = life->at[i];
	if (given != NULL)
		entry.limit_bytes = (uint64_t)json_integer_value(given) &
				    INT64_MAX;
	if (json_is_boolean(encrypted))
		entry.is_encrypted = json_is_true(encrypted);
	return petal_lifecycle_set(life, &ring->log, (unsigned)i, entry)
		       ? 0
		       : refuse(why, -EAGAIN,
				"two disks do not have the change yet");
}

int replica_queues_input(struct daemon_ring *ring, const json_t *request,
			 struct petal_dedup_progress *ret_stored,
			 char why[PETAL_SHAPE_WHY])
{
	const json_t *input = json_object_get(request, "input");
	uint64_t messages = (uint64_t)json_integer_value(
		json_object_get(request, "messages"));
	uint64_t digest = (uint64_t)json_integer_value(
		json_object_get(request, "digest"));
	int i = replica_queues_find(&ring->config, request);

	if (i < 0)
		return refuse(why, i, "the ring has no such queue");
	if (!json_is_integer(input) || messages > UINT32_MAX ||
	    digest >= PETAL_DEDUP_INPUT)
		return refuse(
			why, -ERANGE,
			"expected an input's number, fewer than 2^32 messages, "
			"and a digest below 2^31");
	if (!replica_slots_is_open(ring))
		return refuse(why, -EAGAIN,
			      "the ring is getting another epoch");
	/* A backup must not get a progress that is newer than its cuts of the other shards. */
	if (messages > 0 &&
	    ring->daemon->now_ns <
		    petal_load(&ring->log.marks->courier_paused_ns,
			       PETAL_RELAXED))
		return refuse(why, -EAGAIN,
			      "a backup is cutting the ring's shards");
	return petal_primary_input(
		       &ring->primary, (unsigned)i,
		       (uint64_t)json_integer_value(input),
		       (struct petal_dedup_progress){ (uint32_t)messages,
						      (uint32_t)digest },
		       ret_stored) == 0
		       ? 0
		       : refuse(why, -EAGAIN,
				"the ring has no room for a record");
}

static bool is_for_queue(const struct petal_primary *primary,
			 const struct petal_mpsc_view *view, uint32_t queue)
{
	const struct petal_record_durable *record = (void *)view->record;
	struct petal_txn txn;
	bool is_for = false;

	if (view->type != PETAL_RECORD_TYPE_TXN)
		return view->type < PETAL_RECORD_TYPE_OURS &&
		       record->queue == queue;
	if (petal_txn_check((const uint8_t *)record +
				    PETAL_RECORD_DURABLE_BYTES,
			    view->length - PETAL_RECORD_ENVELOPE_BYTES,
			    primary->log->geometry.queue_count, &txn) != 0)
		return false;
	for (uint32_t n = 0; n < txn.ack_count; n++)
		is_for |= txn.acks[n].queue == queue;
	for (uint32_t n = 0; n < txn.put_count; n++)
		is_for |= txn.puts[n].queue == queue;
	return is_for;
}

/* A ring with other busy queues always has records that the lease tables do not show yet. */
static bool has_unseen(const struct petal_primary *primary, uint32_t queue)
{
	struct petal_mpsc_view view;

	if (primary->dispatched_pos < primary->start_pos)
		return true;
	for (uint64_t pos = primary->dispatched_pos;
	     pos < primary->accepted.pos; pos = view.end) {
		if (petal_mpsc_peek(&primary->log->ring, pos, &view) != 0 ||
		    view.length < PETAL_RECORD_ENVELOPE_BYTES ||
		    is_for_queue(primary, &view, queue))
			return true;
	}
	return false;
}

/* A message that was released with a delay counts as delayed, as a timer does. */
static bool has_keyed(const struct petal_primary *primary, unsigned i)
{
	const struct petal_queue *table = &primary->log->queues[i];
	const struct petal_aside *aside = &primary->queues.aside[i];
	uint64_t end = petal_queue_end(table);
	struct petal_queue_found found;

	for (uint64_t n = petal_queue_used(table); n > 0; n--) {
		if (petal_queue_look(table, end - n, &found) != -ENOENT &&
		    found.key != 0)
			return true;
	}
	for (uint32_t n = 0; n < aside->end; n++) {
		if (aside->messages[n].item.lsn != 0 &&
		    aside->messages[n].terms.key != 0)
			return true;
	}
	return petal_shelves_count(primary, i).has_delayed_keys;
}

enum daemon_queues_rest replica_queues_rest(const struct petal_primary *primary,
					    unsigned i)
{
	struct petal_queue_counts counts;

	petal_queue_counts(&primary->log->queues[i], &counts);
	petal_queue_add_outside(&primary->log->queues[i], &counts);
	if (counts.leased > 0)
		return DAEMON_QUEUES_LEASES;
	if (counts.ready + counts.behind > 0 || has_keyed(primary, i))
		return DAEMON_QUEUES_MESSAGES;
	if (has_unseen(primary, i + 1))
		return DAEMON_QUEUES_UNSEEN;
	return counts.delayed > 0 ? DAEMON_QUEUES_TIMERS : DAEMON_QUEUES_EMPTY;
}
