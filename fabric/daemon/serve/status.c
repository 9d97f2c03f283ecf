/* SPDX-License-Identifier: Apache-2.0 */
/* The state of this node as JSON. petald(8) describes every key. */
#include "fabric/daemon/serve/status.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "fabric/replica/balance/balance.h"
#include "fabric/replica/core/clocks.h"
#include "fabric/replica/epoch/intake.h"
#include "fabric/replica/epoch/loss.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/cluster/rejoin.h"
#include "fabric/config/votes.h"
#include "fabric/daemon/host/device.h"
#include "fabric/daemon/serve/front.h"
#include "fabric/daemon/serve/mirrors.h"
#include "fabric/daemon/storage/pack_files.h"
#include "fabric/daemon/host/numa.h"
#include "fabric/daemon/host/preallocation.h"
#include "fabric/daemon/serve/tunnel.h"
#include "fabric/protocol/backlog/history.h"
#include "fabric/protocol/backlog/keyed.h"
#include "fabric/log/hash_slots.h"
#include "fabric/log/backpressure.h"
#include "fabric/log/states.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/domains.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/core/opens.h"
#include "fabric/replica/cluster/peers.h"
#include "fabric/replica/storage/quota.h"
#include "fabric/replica/failover/recover.h"
#include "fabric/replica/epoch/rings.h"
#include "fabric/replica/admin/gaps.h"
#include "fabric/replica/core/roles.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/space.h"
#include "fabric/replica/core/slow.h"
#include "fabric/replica/core/views.h"
#include "fabric/replica/core/ways.h"
#include "fabric/replica/epoch/votes.h"

/* So many queues fit into one message to another node, with their ring. */
#define QUEUES_TOLD 8u
/* A page of the list of rings fits into a packet, and takes the loop a few milliseconds. */
#define PAGE_RINGS 128u
#define PAGE_QUEUES 512u

/*
 * The position of the first message that waits for a slot. It was put aside, or
 * its queue has not come so far.
 */
static uint64_t first_late_pos(const struct petal_primary *primary, unsigned i)
{
	uint64_t given_pos =
		petal_load(&primary->log->marks->given_pos[i], PETAL_RELAXED);
	uint64_t ready_pos = petal_aside_ready_pos(&primary->queues.aside[i]);

	return ready_pos < given_pos ? ready_pos : given_pos;
}

static json_t *on_disk_json(const struct petal_shelves_counts *disk)
{
	return json_pack("{s:I, s:I, s:I, s:b}", "messages",
			 (json_int_t)disk->messages, "bytes",
			 (json_int_t)disk->bytes, "packs",
			 (json_int_t)disk->packs, "unreadable",
			 disk->is_missing);
}

static json_t *history_json(const struct daemon_ring *ring, unsigned i)
{
	const struct petal_history_counts counts =
		petal_history_count(&ring->primary, i);

	return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "keep_ms",
			 (json_int_t)counts.retention.ms, "keep_bytes",
			 (json_int_t)counts.retention.bytes, "messages",
			 (json_int_t)counts.messages, "bytes",
			 (json_int_t)counts.bytes, "packs",
			 (json_int_t)counts.packs, "oldest_ms",
			 (json_int_t)(counts.oldest_ns / PETAL_MS(1)),
			 "lost_packs",
			 (json_int_t)replica_gaps_count(ring, (int)i));
}

/*
 * Counts the messages without a slot. The key of a delayed message is looked up only when it is
 * almost due. Until then it may be gated although no message is before it.
 */
static struct petal_queue_counts
count_outside(const struct petal_primary *primary, unsigned i)
{
	struct petal_queue_counts counts = petal_shelves_outside(primary, i);
	const struct petal_aside *aside = &primary->queues.aside[i];
	uint64_t now_ns = petal_clock_now_ns();

	for (uint32_t at = 0; counts.behind > 0 && at < aside->end; at++) {
		if (aside->messages[at].is_gated &&
		    aside->messages[at].terms.due_ns > now_ns) {
			counts.behind--;
			counts.delayed++;
		}
	}
	return counts;
}

static json_t *queue_json(const struct daemon_ring *ring, unsigned i)
{
	const struct petal_primary *primary = &ring->primary;
	const struct petal_queue *queue = &primary->log->queues[i];
	const struct petal_known *known = primary->retention.known[i];
	uint32_t follows = primary->log->geometry.queues[i].follows;
	const struct petal_aside *aside = &primary->queues.aside[i];
	const struct petal_queue_counts outside = count_outside(primary, i);
	const struct petal_shelves_counts disk =
		petal_shelves_count(primary, i);
	uint64_t limit_bytes = primary->queues.lifecycle.at[i].limit_bytes;
	uint64_t untaken = petal_history_count(primary, i).untaken;
	uint64_t late = outside.ready;
	struct petal_queue_counts counts;
	json_t *object;

	petal_queue_counts(queue, &counts);
	counts.enqueued += outside.ready + outside.delayed + outside.behind +
			   disk.purged + disk.lost - aside->lifted + untaken;
	counts.done += disk.purged + disk.lost - aside->lifted + untaken;
	counts.lapsed += disk.purged;
	counts.ready += late;
	counts.delayed += outside.delayed;
	counts.behind += outside.behind;
	object = json_pack(
		"{s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, "
		"s:I, s:I, s:I}",
		"name", queue->name, "enqueued", (json_int_t)counts.enqueued,
		"ready", (json_int_t)counts.ready, "late", (json_int_t)late,
		"leased", (json_int_t)counts.leased, "delayed",
		(json_int_t)counts.delayed, "behind", (json_int_t)counts.behind,
		"done", (json_int_t)counts.done, "lapsed",
		(json_int_t)counts.lapsed, "redelivered",
		(json_int_t)counts.redelivered, "expired",
		(json_int_t)counts.expired, "reclaimed",
		(json_int_t)counts.reclaimed, "stale", (json_int_t)counts.stale,
		"carried", (json_int_t)primary->retention.carry.counts[i],
		"late_bytes",
		(json_int_t)(primary->dispatched_pos -
			     first_late_pos(primary, i)));
	if (disk.lost > 0)
		json_object_set_new(object, "lost",
				    json_integer((json_int_t)disk.lost));
	if (disk.packs > 0)
		json_object_set_new(object, "on_disk", on_disk_json(&disk));
	if (petal_history_is_kept(primary, i))
		json_object_set_new(object, "history", history_json(ring, i));
	if (petal_lifecycle_is_removed(&primary->log->geometry.queues[i]))
		json_object_set_new(object, "removed", json_true());
	else if (limit_bytes != 0 && !petal_states_has(primary->log, i + 1))
		json_object_set_new(
			object, "limit",
			json_pack("{s:I, s:b}", "bytes",
				  (json_int_t)limit_bytes, "reached",
				  petal_lifecycle_blockers(primary->log,
							   UINT32_MAX) >>
						  i &
					  1));
	if (follows != 0)
		json_object_set_new(
			object, "follows",
			json_string(primary->log->queues[follows - 1].name));
	if (petal_states_has(primary->log, i + 1)) {
		const struct petal_states_head *head =
			petal_states_of(primary->log).head;

		json_object_set_new(
			object, "states",
			json_integer((json_int_t)petal_load(
				&head->queues[i].count, PETAL_RELAXED)));
		json_object_set_new(
			object, "state_bytes",
			json_integer((json_int_t)petal_load(
				&head->queues[i].bytes, PETAL_RELAXED)));
	}
	if (strcmp(queue->name, PETAL_STATES_ANSWERS) == 0) {
		const struct petal_primary_actor_ids ids =
			petal_primary_actor_ids(primary, ring->daemon->now_ns);

		json_object_set_new(object, "actor_ids",
				    json_pack("{s:I, s:I}", "oldest_ns",
					      (json_int_t)ids.oldest_ns,
					      "evicted",
					      (json_int_t)ids.evicted));
	}
	if (known != NULL)
		json_object_set_new(
			object, "ids",
			json_pack("{s:I, s:I, s:I}", "known",
				  (json_int_t)known->seen.known, "dropped",
				  (json_int_t)known->dropped, "early",
				  (json_int_t)known->early));
	return object;
}

static json_t *levels_json(const struct petal_log *log)
{
	json_t *object = json_object();

	for (unsigned i = 0; i < PETAL_LEVEL_COUNT; i++)
		json_object_set_new(
			object, petal_level_name((enum petal_level)i),
			json_integer((json_int_t)petal_load(
				&log->marks->level_pos[i], PETAL_RELAXED)));
	return object;
}

/* Records have no index by position, so the next one says how many there are. */
static uint64_t missing_records(const struct petal_primary *primary,
				uint64_t from_pos)
{
	const struct petal_record_durable *next;

	if (from_pos == primary->accepted.pos)
		return 0;
	if (from_pos == primary->head.pos)
		return primary->accepted.lsn - primary->head.lsn;
	next = (const void *)petal_mpsc_record(&primary->log->ring, from_pos);
	/* The position is a backup's word. */
	return next->lsn > primary->head.lsn &&
			       next->lsn <= primary->accepted.lsn
		       ? primary->accepted.lsn - next->lsn + 1
		       : 0;
}

/* How far a backup is behind. It never gets records that were trimmed. */
static void add_lag(const struct petal_primary *primary, unsigned i,
		    json_t *member)
{
	uint64_t from_pos = primary->replication.members[i].memory_pos;

	if (from_pos < primary->head.pos || from_pos > primary->accepted.pos)
		from_pos = primary->head.pos;
	json_object_set_new(
		member, "lag_records",
		json_integer((json_int_t)missing_records(primary, from_pos)));
	json_object_set_new(
		member, "lag_bytes",
		json_integer((json_int_t)(primary->accepted.pos - from_pos)));
}

static void add_disk(const struct daemon *d, const struct daemon_ring *ring,
		     unsigned i, uint64_t asked_ns, json_t *member)
{
	enum daemon_view_disk disk = DAEMON_VIEW_DISK_UNKNOWN;
	uint32_t former = replica_former_of(&ring->config, i);

	if (ring->role == DAEMON_PRIMARY)
		disk = replica_views_see_disk(&d->node, ring, i);
	else if (asked_ns != 0)
		disk = replica_views_told_disk(&d->node, ring, i, asked_ns);
	if (disk != DAEMON_VIEW_DISK_UNKNOWN)
		json_object_set_new(member, "disk",
				    json_string(replica_views_disk_name(disk)));
	if (former != 0)
		json_object_set_new(member, "follows", json_integer(former));
}

/* With asked_ns 0, primaries on other nodes were not asked. */
static json_t *member_json(const struct daemon *d,
			   const struct daemon_ring *ring, unsigned i,
			   uint64_t asked_ns)
{
	uint32_t node = ring->config.members[i];
	enum daemon_view view = DAEMON_VIEW_UNKNOWN;
	const char *state = "unknown";
	json_t *object;

	if (node == d->node.config.self)
		state = "self";
	else if (ring->role == DAEMON_PRIMARY)
		state = replica_views_name(
			replica_views_see(&d->node, ring, i));
	else
		state = d->node.peers[node].up ? "up" : "away";
	object = json_pack("{s:i, s:s}", "node", (int)node, "state", state);
	if (asked_ns != 0)
		view = replica_views_told(&d->node, ring, i, asked_ns);
	if (view != DAEMON_VIEW_UNKNOWN)
		json_object_set_new(object, "at_primary",
				    json_string(replica_views_name(view)));
	if (ring->role == DAEMON_PRIMARY && ring->out[i].since_ns != 0)
		json_object_set_new(
			object, "out_ns",
			json_integer((json_int_t)(d->node.now_ns -
						  ring->out[i].since_ns)));
	if (ring->role == DAEMON_PRIMARY &&
	    ring->primary.replication.members[i].attached)
		json_object_set_new(
			object, "way",
			json_string(replica_ways_name(ring->members[i].way)));
	if (ring->role == DAEMON_PRIMARY && node != d->node.config.self)
		add_lag(&ring->primary, i, object);
	add_disk(d, ring, i, asked_ns, object);
	return object;
}

/* Adds the members that share their host with another one, if there are any. */
static void add_shared_host(const struct daemon *d,
			    const struct daemon_ring *ring, json_t *object)
{
	const uint32_t *members = ring->config.members;
	json_t *nodes = json_array();

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		bool shares = false;

		for (unsigned k = 0; k < PETAL_LOG_MEMBERS; k++)
			shares |= k != i &&
				  replica_domains_share_host(
					  &d->node, members[i], members[k]);
		if (shares)
			json_array_append_new(nodes, json_integer(members[i]));
	}
	if (json_array_size(nodes) > 0)
		json_object_set(object, "shared_host", nodes);
	json_decref(nodes);
}

static const char *role_name(enum daemon_role role)
{
	switch (role) {
	case DAEMON_PRIMARY:
		return "primary";
	case DAEMON_BACKUP:
		return "backup";
	case DAEMON_HEIR:
		return "heir";
	case DAEMON_LOST:
		return "lost";
	case DAEMON_NOT_MEMBER:
		break;
	}
	return "none";
}

static json_t *primary_json(const struct petal_primary_counts *c)
{
	return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "accepted",
			 (json_int_t)c->accepted, "refused",
			 (json_int_t)c->refused, "stale", (json_int_t)c->stale,
			 "padding", (json_int_t)c->padding, "malformed",
			 (json_int_t)c->malformed, "repaired",
			 (json_int_t)c->repaired, "writes",
			 (json_int_t)c->writes, "write_bytes",
			 (json_int_t)c->write_bytes);
}

static bool is_counted(const struct daemon_ring *ring)
{
	return ring->role == DAEMON_PRIMARY &&
	       (!ring->config.recovering ||
		ring->primary.dispatched_pos >= ring->primary.start_pos);
}

static void add_blocked(struct daemon_ring *ring, unsigned i, json_t *queue)
{
	const uint64_t unserved_ns = replica_rings_unserved_ns(ring, i);
	const struct petal_keyed_counts blocked = ring->primary.keyed->count(
		&ring->primary, i, petal_clock_now_ns(), unserved_ns != 0);

	json_object_set_new(queue, "blocked",
			    json_integer((json_int_t)blocked.count));
	if (blocked.is_partial)
		json_object_set_new(queue, "blocked_partial", json_true());
	if (replica_rings_is_kind(ring, i))
		json_object_update_new(
			queue,
			json_pack("{s:I, s:I, s:I}", "stuck",
				  (json_int_t)blocked.stuck,
				  "oldest_unserved_ns", (json_int_t)unserved_ns,
				  "oldest_lease_ns",
				  (json_int_t)blocked.leased_ns));
}

/* The queues of a ring. Only its primary has them. */
static json_t *queues_json(struct daemon_ring *ring)
{
	json_t *queues = json_array();

	if (ring->role != DAEMON_PRIMARY)
		return queues;
	for (unsigned i = 0; i < ring->config.queue_count; i++) {
		json_t *queue = queue_json(ring, i);

		add_blocked(ring, i, queue);
		json_object_set_new(
			queue, "oldest_ns",
			json_integer(
				(json_int_t)replica_rings_age_ns(ring, i)));
		json_array_append_new(queues, queue);
	}
	return queues;
}

/* Whether a queue gets no new messages, for another reason than a limit or a full journal. */
static bool has_closed_queue(const struct petal_log *log)
{
	for (unsigned i = 0; i < log->geometry.queue_count; i++) {
		if (petal_room_is_closed(log, UINT32_C(1) << i) &&
		    petal_lifecycle_blockers(log, UINT32_C(1) << i) == 0)
			return !petal_room_is_journal_full(log);
	}
	return false;
}

/*
 * New messages may use 3/8 of a ring (fabric/log/backpressure.h). Programs before
 * 0.3.0 do not say that they wait, so a ring with less than a 256th left counts
 * as full, too. A ring that can spill makes room as soon as a producer asks.
 */
static void add_room(const struct petal_primary *primary, bool can_spill,
		     json_t *object)
{
	uint64_t whole = primary->log->geometry.data_bytes;
	uint64_t room = whole / 8 * 3, next = whole / 256;
	uint64_t used = primary->accepted.pos - primary->head.pos;
	uint32_t limit = petal_load(
		&petal_size_marks(primary->log)->cannot_grow, PETAL_RELAXED);
	bool spills = can_spill && !petal_room_is_disk_full(primary->log);
	int open = 0;

	if (limit != PETAL_SIZE_FREE)
		json_object_set_new(object, "cannot_grow",
				    json_string(limit == PETAL_SIZE_BUDGET
							? "ring_memory"
							: "other"));
	for (uint32_t i = 1; i < PETAL_LOG_OWNERS; i++)
		open += primary->replication.owners[i].attached;
	json_object_update_new(
		object, json_pack("{s:I, s:I, s:b, s:{s:i, s:i}}", "used_bytes",
				  (json_int_t)used, "room_bytes",
				  (json_int_t)room, "full",
				  primary->retention.carry.is_wanted ||
					  (used + next > room && !spills) ||
					  has_closed_queue(primary->log),
				  "programs", "open", open, "limit",
				  (int)PETAL_LOG_OWNERS - 1));
}

static void add_unreadable_pack(const struct petal_primary *primary,
				json_t *object)
{
	const struct petal_note *note = petal_shelves_missing(primary);
	char text[PETAL_PACK_TEXT_BYTES];

	if (note == NULL)
		return;
	petal_pack_text((struct petal_pack_name){ note->row, note->first, 0 },
			text);
	json_object_set_new(object, "unreadable_pack", json_string(text));
}

/* A ring without packs has none of these keys. */
static void add_packs(const struct daemon_ring *ring, json_t *object)
{
	const struct petal_primary *primary = &ring->primary;
	struct petal_shelves_counts sum = { 0 };
	uint64_t history_packs = 0;

	for (unsigned i = 0; i < ring->config.queue_count; i++) {
		struct petal_shelves_counts one =
			petal_shelves_count(primary, i);

		sum.messages += one.messages;
		sum.bytes += one.bytes;
		sum.packs += one.packs;
		sum.is_missing |= one.is_missing;
		history_packs += petal_history_count(primary, i).packs;
	}
	if (petal_room_is_disk_full(primary->log))
		json_object_set_new(object, "disk_full", json_true());
	if (sum.packs + history_packs == 0)
		return;
	sum.is_missing |= replica_gaps_count(ring, -1) > 0;
	if (sum.packs > 0 || sum.is_missing)
		json_object_set_new(object, "on_disk", on_disk_json(&sum));
	add_unreadable_pack(primary, object);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_shelves_member *packs =
			&primary->replication.members[i].packs;

		json_object_set_new(
			json_array_get(json_object_get(object, "members"), i),
			"packs",
			json_pack("{s:b, s:I, s:I}", "whole",
				  packs->has_packs && packs->missing == 0,
				  "missing", (json_int_t)packs->missing,
				  "free_bytes", (json_int_t)packs->free_bytes));
	}
}

/* A node that is not the primary knows the queues only by the registry. */
static json_t *queue_names_json(const struct petal_ring_config *config)
{
	json_t *queues = json_array();

	for (unsigned i = 0; i < config->queue_count; i++) {
		const struct petal_queue_geometry *queue = &config->queues[i];

		if (!petal_lifecycle_is_removed(queue))
			json_array_append_new(
				queues,
				json_pack(
					"{s:s, s:s*}", "name", queue->name,
					"follows",
					queue->follows == 0
						? NULL
						: config->queues[queue->follows -
								 1]
							  .name));
	}
	return queues;
}

/* @needs_names: list the queues even before their messages are counted. */
static json_t *ring_json(struct daemon *d, struct daemon_ring *ring,
			 uint64_t asked_ns, bool needs_names)
{
	const char *shared = replica_domains_shared(&d->node, &ring->config);
	json_t *members = json_array();
	struct petal_lanes lanes;
	json_t *object;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		json_array_append_new(members,
				      member_json(d, ring, i, asked_ns));
	object = json_pack("{s:s, s:I, s:I, s:I, s:i, s:s, s:s, s:s, s:o}",
			   "name", ring->config.name, "id",
			   (json_int_t)ring->config.id, "data_bytes",
			   (json_int_t)ring->config.data_bytes, "epoch",
			   (json_int_t)ring->config.epoch, "primary",
			   (int)ring->config.primary, "state",
			   petal_ring_config_state(&ring->config), "role",
			   role_name(ring->role), "when_out",
			   petal_ring_config_out_name(ring->config.when_out),
			   "members", members);
	json_object_set_new(
		object, "level",
		json_pack("{s:s, s:s}", "least",
			  petal_level_name(ring->config.level.least), "now",
			  petal_level_name(
				  petal_ring_config_least(&ring->config))));
	if (shared == NULL || d->node.config.allow_same_host)
		shared = "";
	json_object_set_new(object, "shared_domain", json_string(shared));
	add_shared_host(d, ring, object);
	if (ring->config.degraded.epoch > 0)
		json_object_set_new(
			object, "degraded",
			json_pack("{s:I, s:I}", "epoch",
				  (json_int_t)ring->config.degraded.epoch,
				  "node",
				  (json_int_t)ring->config.degraded.node));
	json_object_set_new(
		object, "served",
		json_boolean(replica_recover_serves(&d->node, ring)));
	replica_quota_add_json(&d->node, ring, object);
	if (petal_lanes_of(ring->config.queues, ring->config.queue_count,
			   &lanes) != 0)
		json_object_set_new(object, "lanes",
				    json_pack("[i, i]", lanes.first,
					      lanes.end));
	json_object_set_new(object, "known_ms",
			    json_integer(ring->config.known_ms));
	if (ring->config.is_restoring)
		json_object_set_new(object, "restoring", json_true());
	if (replica_intake_is_stopped(ring))
		json_object_set_new(object, "stopped", json_true());
	if (ring->config.is_splitting)
		json_object_update_new(
			object,
			json_pack("{s:b, s:I}", "splitting", 1, "splitting_ns",
				  (json_int_t)(d->node.now_ns -
					       ring->split.wanted_ns)));
	if (ring->config.full_order != 0)
		json_object_set_new(object, "grows_to",
				    json_integer((json_int_t)1
						 << ring->config.full_order));
	if (ring->config.is_pinned)
		json_object_set_new(object, "pinned", json_true());
	if (ring->config.is_sparse)
		json_object_set_new(object, "sparse", json_true());
	if (ring->role != DAEMON_NOT_MEMBER && daemon_stock_state(ring) != NULL)
		json_object_set_new(object, "next_memory",
				    json_string(daemon_stock_state(ring)));
	if (ring->mend.active)
		json_object_set_new(
			object, "damaged_lsn",
			json_integer((json_int_t)ring->mend.want.lsn));
	if (replica_recover_awaited(ring) != 0)
		json_object_set_new(
			object, "awaits",
			json_integer(
				(json_int_t)replica_recover_awaited(ring)));
	json_object_set_new(
		object, "loss_unconfirmed",
		json_boolean(replica_loss_is_unconfirmed(&ring->config)));
	if (ring->config.loss.epoch > 0)
		json_object_set_new(
			object, "loss",
			petal_ring_config_loss_json(&ring->config.loss));
	if (ring->role != DAEMON_NOT_MEMBER)
		json_object_set_new(
			object, "memory_counts",
			json_boolean(replica_votes_of(ring, ring->self) ==
				     PETAL_FAILOVER_MEMORY));
	if (ring->role == DAEMON_PRIMARY) {
		if (replica_awake_sleeps(ring))
			replica_rings_tell(ring);
		add_room(&ring->primary, d->node.spill.is_on, object);
		add_packs(ring, object);
		json_object_set_new(object, "levels", levels_json(&ring->log));
		json_object_set_new(object, "counts",
				    primary_json(&ring->primary.counts));
		json_object_set_new(object, "hands_out",
				    json_boolean(petal_log_hands_out(
					    &ring->log, d->node.now_ns)));
	}
	if (ring->role == DAEMON_BACKUP)
		json_object_set_new(
			object, "backup",
			json_pack(
				"{s:b, s:I, s:I, s:I, s:I, s:I}", "started",
				ring->backup.started, "memory_pos",
				(json_int_t)ring->backup.cursor.pos, "disk_pos",
				(json_int_t)ring->backup.disk_pos, "starts",
				(json_int_t)ring->backup.counts.starts,
				"records",
				(json_int_t)ring->backup.counts.records, "acks",
				(json_int_t)ring->backup.counts.acks));
	if (ring->log.marks != NULL)
		json_object_set_new(object, "pages",
				    json_string(petal_segment_pages_name(
					    ring->log.segment.pages)));
	/* Setting NULL adds no key. */
	if (ring->log.marks != NULL)
		json_object_set_new(object, "numa_nodes",
				    daemon_numa_log_json(&ring->log));
	if (needs_names && ring->role != DAEMON_PRIMARY)
		json_object_set_new(object, "queue_names",
				    queue_names_json(&ring->config));
	json_object_set_new(object, "queues",
			    needs_names || is_counted(ring) ? queues_json(ring)
							    : json_array());
	return object;
}

json_t *daemon_status_ring(struct daemon *d, struct daemon_ring *ring,
			   unsigned first_queue)
{
	json_t *object = ring_json(d, ring, 0, false), *part = json_array();
	const json_t *queues = json_object_get(object, "queues");
	size_t end = (size_t)first_queue + QUEUES_TOLD;

	for (size_t i = first_queue; i < end; i++)
		json_array_append(part, json_array_get(queues, i));
	json_object_update_new(
		object,
		json_pack("{s:b, s:I, s:b, s:o}", "ok", 1, "uptime_ns",
			  (json_int_t)(d->node.now_ns - d->node.started_ns),
			  "more", end < json_array_size(queues), "queues",
			  part));
	return object;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp((*(struct daemon_ring *const *)a)->config.name,
		      (*(struct daemon_ring *const *)b)->config.name);
}

/* Whether two names are those of one ring, or of its shards. */
static bool is_same_ring(const char *one, const char *other)
{
	size_t length = strcspn(one, ".");

	return strcspn(other, ".") == length && memcmp(one, other, length) == 0;
}

void daemon_status_add_rings(struct daemon *d, const json_t *request,
			     uint64_t asked_ns, json_t *answer)
{
	const char *after =
		json_string_value(json_object_get(request, "after"));
	const char *only = json_string_value(json_object_get(request, "only"));
	const char *of = json_string_value(json_object_get(request, "of"));
	struct daemon_ring *rings[DAEMON_SLOTS_MAX];
	unsigned count = 0, queues = 0;
	json_t *list = json_array();

	for (unsigned i = 0; i < d->node.slots_end; i++) {
		struct daemon_ring *ring = &d->node.rings[i];

		if (!replica_slots_is_current(ring) ||
		    (only != NULL && strcmp(ring->config.name, only) != 0) ||
		    (of != NULL && !is_same_ring(ring->config.name, of)) ||
		    (after != NULL && strcmp(ring->config.name, after) <= 0))
			continue;
		rings[count++] = ring;
		queues += ring->config.queue_count;
	}
	if (after != NULL &&
	    (after[0] != '\0' || count > PAGE_RINGS || queues > PAGE_QUEUES))
		qsort((void *)rings, count, sizeof(struct daemon_ring *),
		      compare_names);
	queues = 0;
	for (unsigned i = 0; i < count; i++) {
		queues += rings[i]->config.queue_count;
		if (after != NULL && i > 0 &&
		    (i == PAGE_RINGS || queues > PAGE_QUEUES)) {
			json_object_set_new(
				answer, "next",
				json_string(rings[i - 1]->config.name));
			break;
		}
		/* petal run asks for one ring, to learn which queues it has. */
		json_array_append_new(list, ring_json(d, rings[i], asked_ns,
						      only != NULL));
	}
	json_object_set_new(answer, "rings", list);
}

static const char *node_state(const struct petal_member *members, uint32_t node)
{
	if (petal_member_up(members, node))
		return "up";
	return petal_member_silent(members, node) ? "silent" : "gone";
}

/* For how long a node has been up, or away, as far as this one knows. */
static json_int_t state_ns(const struct daemon *d, uint32_t node)
{
	uint64_t since_ns = node == d->node.config.self
				    ? 0
				    : d->node.peers[node].changed_ns;

	return (json_int_t)(d->node.now_ns -
			    (since_ns == 0 ? d->node.started_ns : since_ns));
}

static bool has_vote(const struct daemon *d, uint32_t node)
{
	for (unsigned i = 0; i < d->node.config.node_count; i++) {
		if (d->node.config.nodes[i].member.node == node)
			return d->node.config.nodes[i].votes;
	}
	return false;
}

/* A node that is down may come back with another release. */
static void add_release(const struct daemon *d, uint32_t node, json_t *object)
{
	const struct daemon_peer *peer = &d->node.peers[node];
	char why[DAEMON_PEERS_WHY_BYTES];

	if (replica_peers_why_refused(peer, why) != NULL)
		json_object_set_new(object, "refused", json_string(why));
	if (node == d->node.config.self)
		json_object_set_new(object, "release",
				    json_string(PETAL_VERSION));
	if (!peer->up || peer->version == 0)
		return;
	json_object_set_new(object, "release", json_string(peer->release));
	json_object_set_new(object, "message_version",
			    json_integer(peer->version));
}

static void add_clock(const struct daemon *d, uint32_t node, json_t *object)
{
	int64_t ahead_ns = replica_clocks_ahead_ns(&d->node, node);

	if (node == d->node.config.self || d->node.peers[node].up)
		json_object_set_new(object, "protocol",
				    json_integer(MESSAGE_VERSION_SPOKEN));
	json_object_set_new(object, "clock_ahead_ns", json_integer(ahead_ns));
	json_object_set_new(object, "clock_wrong",
			    json_boolean(replica_clocks_is_wrong(ahead_ns)));
}

static uint32_t encrypt_of(const struct daemon *d, uint32_t node)
{
	return d->node.peers[node].transport.encrypt;
}

/* Whether a node that is up makes calls in plaintext. */
static bool has_plaintext_caller(const struct daemon *d)
{
	const struct petal_member_node *line;

	for (uint32_t i = 0;
	     (line = petal_member_at(&d->node.members, i)) != NULL; i++) {
		if ((line->node == d->node.config.self ||
		     d->node.peers[line->node].up) &&
		    encrypt_of(d, line->node) == PETAL_ENCRYPT_NO)
			return true;
	}
	return false;
}

/* Returns NULL unless encryption keeps the other node out. */
static const char *why_not_encrypted(const struct daemon *d, uint32_t node)
{
	const struct daemon_peer *peer = &d->node.peers[node];
	uint32_t own = encrypt_of(d, d->node.config.self);

	/* A node without encryption still accepts our call, but its registry is refused. */
	if (own == PETAL_ENCRYPT_YES &&
	    (peer->up ? peer->transport.provider[0] != '\0' &&
				peer->transport.encrypt == PETAL_ENCRYPT_NO
		      : petal_wire_has_refused(d->node.wire, node)))
		return "it calls in plaintext: set 'encrypt = yes' in its configuration, or "
		       "'encrypt = no' in ours";
	if (own != PETAL_ENCRYPT_NO && !peer->up &&
	    peer->call_err == -PETAL_EAUTH)
		return "TLS with it has failed: the log of one of the two nodes has the reason";
	return NULL;
}

/* The answer follows from the settings of the nodes, so that each node gives the same one. */
static void add_traffic(const struct daemon *d, uint32_t node, json_t *object)
{
	const char *provider = d->node.peers[node].transport.provider;
	bool is_self = node == d->node.config.self;
	const char *why = is_self ? NULL : why_not_encrypted(d, node);

	if (why != NULL)
		json_object_set_new(object, "refused", json_string(why));
	if (!is_self && !d->node.peers[node].up)
		return;
	json_object_set_new(
		object, "provider",
		json_string(provider[0] != '\0'
				    ? provider
				    : petal_wire_provider(d->node.wire)));
	json_object_set_new(object, "encrypted",
			    json_boolean(encrypt_of(d, node) ==
						 PETAL_ENCRYPT_YES ||
					 !has_plaintext_caller(d)));
}

static void add_slowness(const struct daemon *d, uint32_t node, json_t *object)
{
	enum daemon_slow_cause cause = replica_slow_cause(&d->node, node);
	uint64_t avoided_ns = replica_slow_shunned_ns(&d->node, node);

	json_object_set_new(object, "slow",
			    json_boolean(cause != DAEMON_SLOW_NOT));
	json_object_set_new(object, "slow_cause",
			    json_string(cause == DAEMON_SLOW_NOT
						? ""
						: replica_slow_name(cause)));
	json_object_set_new(
		object, "avoided_ms",
		json_integer((json_int_t)(avoided_ns / PETAL_MS(1))));
}

static json_t *nodes_json(const struct daemon *d)
{
	json_t *list = json_array();

	for (uint32_t i = 0; petal_member_at(&d->node.members, i) != NULL;
	     i++) {
		const struct petal_member_node *line =
			petal_member_at(&d->node.members, i);

		json_array_append_new(
			list,
			json_pack("{s:i, s:s, s:s, s:s, s:b, s:s, s:I, s:b}",
				  "node", (int)line->node, "name", line->name,
				  "domain", line->domain, "address",
				  line->address, "up",
				  petal_member_up(&d->node.members, line->node),
				  "state",
				  node_state(&d->node.members, line->node),
				  "state_ns", state_ns(d, line->node), "votes",
				  (int)has_vote(d, line->node)));
		json_object_set_new(json_array_get(list, i), "role",
				    json_string(petal_votes_role_name(
					    replica_nodes_is_client(
						    &d->node, line->node))));
		json_object_set_new(
			json_array_get(list, i), "clients",
			json_string(daemon_front_address(d, line->node)));
		add_release(d, line->node, json_array_get(list, i));
		add_clock(d, line->node, json_array_get(list, i));
		add_traffic(d, line->node, json_array_get(list, i));
		add_slowness(d, line->node, json_array_get(list, i));
	}
	return list;
}

static json_t *members_json(const struct daemon *d)
{
	const struct petal_member_counters *c =
		petal_member_counters(&d->node.members);

	return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I}", "dials",
			 (json_int_t)c->dials, "dials_refused",
			 (json_int_t)c->dials_refused, "dials_unanswered",
			 (json_int_t)c->dials_unanswered, "ups",
			 (json_int_t)c->ups, "silences",
			 (json_int_t)c->silences, "stalls",
			 (json_int_t)c->stalls);
}

/* The disk space that is missing for a journal of a raised journal_bytes. */
static uint64_t disk_lacks(const struct daemon *d)
{
	uint64_t wanted = d->journal_wanted_bytes, free_bytes;
	struct statvfs disk;

	if (wanted <= d->node.config.journal_bytes ||
	    statvfs(d->node.config.dir, &disk) < 0)
		return 0;
	free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
	return free_bytes < wanted ? wanted - free_bytes : 0;
}

static json_t *spill_json(const struct daemon *d)
{
	return json_pack(
		"{s:b, s:I, s:I}", "on", d->node.spill.is_on, "free_bytes",
		(json_int_t)daemon_pack_files_room(d->node.config.dir, false),
		"damaged_packs", (json_int_t)d->node.counts.damaged_packs);
}

static json_t *journal_json(const struct daemon *d)
{
	struct petal_journal_stats stats;
	struct petal_journal_bases_stats bases;
	uint64_t hung_ns;

	petal_journal_bases_stats(d->node.journal, &bases);
	petal_journal_stats(d->node.journal, &stats);
	hung_ns = d->node.hang.is_hung ? d->node.now_ns - d->node.hang.since_ns
				       : 0;
	return json_pack(
		"{s:s, s:b, s:b, s:I, s:I, s:I, s:I, s:I, s:I, s:I, "
		"s:b, s:b, s:b, s:b, s:b, s:I, s:b, s:b, s:s, s:s, s:I, s:I, s:I, s:I, s:I}",
		"engine", stats.engine, "direct", stats.direct, "memory_only",
		stats.memory_only, "refused_full",
		(json_int_t)stats.refused_full, "capacity_bytes",
		(json_int_t)stats.capacity_bytes, "used_bytes",
		(json_int_t)stats.used_bytes, "batches",
		(json_int_t)stats.batches, "copied_bytes",
		(json_int_t)stats.copied_bytes, "direct_bytes",
		(json_int_t)stats.direct_bytes, "replayed_batches",
		(json_int_t)stats.replayed_batches, "by_trail", stats.by_trail,
		"refuses", replica_quota_refuses(&d->node, d->node.config.self),
		"full", d->node.journal_full, "frozen", stats.frozen, "hung",
		d->node.hang.is_hung, "hung_ns", (json_int_t)hung_ns,
		"damaged_kept", d->damaged.is_kept, "was_damaged",
		d->damaged.was_kept, "engine_reason", d->journal_why,
		"oldest_ring", replica_space_oldest(&d->node),
		"disk_lacks_bytes", (json_int_t)disk_lacks(d), "bases_bytes",
		(json_int_t)bases.file_bytes, "bases_used_bytes",
		(json_int_t)bases.used_bytes, "bases_lack_bytes",
		(json_int_t)bases.lacking_bytes, "moved_bytes",
		(json_int_t)bases.moved_bytes);
}

static json_t *wire_json(const struct daemon *d)
{
	struct petal_wire_counters c;
	uint64_t plaintext, records;

	petal_wire_counters(d->node.wire, &c);
	petal_wire_refusals(d->node.wire, &plaintext, &records);
	return json_pack(
		"{s:s, s:b, s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, "
		"s:I, s:s, s:I, s:I}",
		"provider", petal_wire_provider(d->node.wire), "always_polls",
		d->node.config.poll_us == PETAL_CONFIG_POLL_ALWAYS, "stranger",
		petal_wire_stranger(d->node.wire), "admitted",
		(json_int_t)c.admitted, "refused_token",
		(json_int_t)c.refused_token, "refused_clock",
		(json_int_t)c.refused_clock, "refused_crossing",
		(json_int_t)c.refused_crossing, "refused_resources",
		(json_int_t)c.refused_resources, "halfopen_expired",
		(json_int_t)c.halfopen_expired, "halfopen_evicted",
		(json_int_t)c.halfopen_evicted, "busy_sends",
		(json_int_t)c.busy_sends, "busy_writes",
		(json_int_t)c.busy_writes, "encrypt",
		keyring_encrypt_name(d->keys.files.encrypt),
		"refused_plaintext", (json_int_t)plaintext, "refused_records",
		(json_int_t)records);
}

/* The voters from which this node has to hear before it votes. */
static json_t *awaited_json(const struct daemon *d)
{
	uint32_t nodes[PETAL_REGISTRY_VOTERS_MAX];
	unsigned count = petal_registry_awaited(d->node.registry, nodes);
	json_t *list = json_array();

	for (unsigned i = 0; i < count; i++)
		json_array_append_new(list, json_integer(nodes[i]));
	return list;
}

static json_t *registry_json(const struct daemon *d)
{
	struct petal_registry_status s;

	petal_registry_status(d->node.registry, &s);
	return json_pack("{s:o, s:b, s:i, s:i, s:i, s:I, s:I, s:I, s:I, s:I, "
			 "s:I}",
			 "awaited", awaited_json(d), "joins",
			 (int)petal_registry_joins(d->node.registry), "leader",
			 (int)s.leader, "failed", s.failed, "keys", (int)s.keys,
			 "revision", (json_int_t)s.revision, "conflicts",
			 (json_int_t)s.conflicts, "refused",
			 (json_int_t)s.refused, "swaps_given_up",
			 (json_int_t)d->node.counts.swaps_given_up,
			 "snapshots_taken", (json_int_t)s.snapshots_taken,
			 "snapshots_restored",
			 (json_int_t)s.snapshots_restored);
}

static json_t *counts_json(const struct daemon *d)
{
	const struct daemon_counts *c = &d->node.counts;
	const struct {
		const char *name;
		uint64_t count;
	} counts[] = {
		{ "loops", c->loops },
		{ "looks", c->looks },
		{ "finds", c->finds },
		{ "failovers", c->failovers },
		{ "stalls", c->stalls },
		{ "renewals", 0 },
		{ "degraded", c->degraded },
		{ "replaced", c->replaced },
		{ "mended", c->mended },
		{ "given_up", c->given_up },
		{ "no_spare", c->no_spare },
		{ "shut_out", c->shut_out },
		{ "bad_messages", c->bad_messages },
		{ "bad_requests", c->bad_requests },
	};
	json_t *object = json_object();

	for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++)
		json_object_set_new(object, counts[i].name,
				    json_integer((json_int_t)counts[i].count));
	return object;
}

static json_t *memory_json(const struct daemon *d)
{
	bool kept = petal_keep_is_there(&d->node.keep);

	return json_pack("{s:b, s:i, s:i, s:o*, s:o*}", "kept", kept, "keeper",
			 kept ? d->node.keep.pid : 0, "resumed_rings",
			 (int)d->node.kept_rings, "numa_node",
			 daemon_numa_json(), "device", daemon_device_json(d));
}

static json_t *clients_json(const struct daemon *d)
{
	json_t *clients = daemon_front_clients_json(d);

	if (!json_is_object(clients))
		return clients;
	json_object_set_new(clients, "relay", daemon_tunnel_json(d));
	return clients;
}

static json_t *programs_json(const struct daemon *d)
{
	struct daemon_programs programs =
		replica_opens_programs(&d->node, d->programs_max);

	return json_pack("{s:i, s:i, s:i, s:i}", "open", (int)programs.open,
			 "limit", (int)d->programs_max, "most",
			 (int)programs.most, "most_pid", programs.most_pid);
}

json_t *daemon_status_node(const struct daemon *d)
{
	return json_pack(
		"{s:b, s:i, s:s, s:I, s:s, s:I, s:o, s:o, s:o, s:o, s:o, s:o, "
		"s:o, s:o, s:o, s:o, s:s, s:b, s:o, s:o, s:o}",
		"ok", 1, "node", (int)d->node.config.self, "name",
		petal_member_find(&d->node.members, d->node.config.self)->name,
		"pid", (json_int_t)getpid(), "incarnation", d->node.inc,
		"uptime_ns", (json_int_t)(d->node.now_ns - d->node.started_ns),
		"programs", programs_json(d), "members", members_json(d),
		"wire", wire_json(d), "registry", registry_json(d), "journal",
		journal_json(d), "memory", memory_json(d), "counts",
		counts_json(d), "clients", clients_json(d), "front",
		daemon_front_json(d), "lineage", replica_rejoin_json(&d->node),
		"stale_address", d->node.stale_address, "complete",
		d->node.checked && !d->node.is_sweep_due, "spill",
		spill_json(d), "balance", replica_balance_json(&d->node),
		"busy", daemon_busy_json(&d->busy));
}

static int add_reserved(void *list, const char *key, const void *bytes,
			uint32_t length, uint64_t version)
{
	(void)bytes;
	(void)length;
	(void)version;
	json_array_append_new(
		list, json_string(key + strlen(DAEMON_INTAKE_RESERVED)));
	return 0;
}

static json_t *reserved_json(const struct daemon *d)
{
	json_t *list = json_array();

	petal_registry_each(d->node.registry, DAEMON_INTAKE_RESERVED,
			    add_reserved, list);
	return list;
}

json_t *daemon_status_json(struct daemon *d, const json_t *request,
			   uint64_t asked_ns)
{
	json_t *object = daemon_status_node(d);

	json_object_set_new(object, "nodes", nodes_json(d));
	json_object_set_new(object, "replacing", reserved_json(d));
	daemon_mirrors_add_json(d, object);
	daemon_status_add_rings(d, request, asked_ns, object);
	return object;
}

static json_t *time_json(const struct daemon *d, const struct daemon_ring *ring,
			 unsigned i, enum petal_times_kind kind)
{
	static const char *const names[PETAL_TIMES_QUANTILES] = {
		"p50_ns", "p90_ns", "p99_ns", "p999_ns"
	};
	struct petal_times_summary summary;
	json_t *object;

	petal_times_read(ring->primary.queues.times, i, kind, d->node.now_ns,
			 &summary);
	object = json_pack("{s:I, s:I, s:I}", "count",
			   (json_int_t)summary.count, "sum_ns",
			   (json_int_t)summary.sum_ns, "recent",
			   (json_int_t)summary.recent);
	for (unsigned q = 0; summary.recent > 0 && q < PETAL_TIMES_QUANTILES;
	     q++)
		json_object_set_new(
			object, names[q],
			json_integer((json_int_t)summary.quantile_ns[q]));
	return object;
}

json_t *daemon_status_times(const struct daemon *d,
			    const struct daemon_ring *ring)
{
	json_t *queues = json_array();

	for (unsigned i = 0; i < ring->config.queue_count; i++)
		json_array_append_new(
			queues,
			json_pack("{s:s, s:o, s:o}", "name",
				  ring->primary.log->queues[i].name, "waiting",
				  time_json(d, ring, i, PETAL_TIMES_WAITING),
				  "working",
				  time_json(d, ring, i, PETAL_TIMES_WORKING)));
	return json_pack("{s:b, s:o}", "ok", 1, "queues", queues);
}
