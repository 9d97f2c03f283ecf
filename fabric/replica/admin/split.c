/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/admin/split.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/protocol/backlog/history.h"
#include "fabric/log/backpressure.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/admin/import.h"
#include "fabric/replica/admin/load.h"
#include "fabric/replica/admin/place.h"
#include "fabric/replica/epoch/propose.h"
#include "fabric/replica/admin/queues.h"
#include "fabric/replica/admin/reconfigure.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/admin/sizing.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/space.h"
#include "fabric/replica/storage/spill.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/core/membership.h"
#include "shm/clock.h"
#include "shm/error.h"

/* A child is deleted after so long without a request, or without the votes for its epoch. */
#define STALE_NS PETAL_S(5)
/* The pause between two looks grows with the time since the registry's last news of a split. */
#define LOOK_LEAST_NS PETAL_MS(1)
#define LOOK_MOST_NS PETAL_MS(100)
#define LOOK_PART 32u
#define REFUSED_NS PETAL_S(1) /* after a member has had no room for a child */
/* The longest wait for a shorter log, which a slow member may hold up. */
#define SHORTEN_NS PETAL_S(2)
/* Programs need some of this time to come back to the parent's new epoch. */
#define SERVE_NS PETAL_MS(20)

__attribute__((format(printf, 3, 4))) static int refuse(char *why, int err,
							const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(why, PETAL_SHAPE_WHY, format, arguments);
	va_end(arguments);
	return err;
}

static const char *name_of(const struct replica *d, uint32_t node)
{
	const struct petal_member_node *member =
		petal_member_find(&d->members, node);

	return member == NULL ? "?" : member->name;
}

static bool leads(const struct daemon_ring *ring)
{
	return ring->role == DAEMON_PRIMARY && !ring->config.recovering &&
	       !ring->primary.deposed && !ring->primary.halted;
}

/* Configurations. */

static void name_shard(const struct daemon_ring *any, unsigned first,
		       char ret_name[PETAL_QUEUE_NAME_BYTES])
{
	char ring[PETAL_QUEUE_NAME_BYTES];

	petal_lanes_ring(any->config.name, ring);
	petal_lanes_name(ring, first, ret_name);
}

static struct daemon_ring *find_shard(const struct daemon_ring *any,
				      unsigned first)
{
	char name[PETAL_QUEUE_NAME_BYTES];

	name_shard(any, first, name);
	return replica_slots_find(any->daemon, name);
}

/* Whether the ring of this shard is neither being created, nor restored, nor deleted. */
static bool is_whole(const struct daemon_ring *any)
{
	const struct daemon_ring *first = find_shard(any, 0);

	return first != NULL && !first->config.is_restoring &&
	       first->config.stage == PETAL_RING_CONFIG_WHOLE;
}

/* Whether the ring has an outbox, or a free place for one. */
static bool has_place(const struct petal_ring_config *config)
{
	return petal_shape_outbox(config) != 0 ||
	       config->queue_count < PETAL_LOG_QUEUES_MAX;
}

/* Gives a configuration a range. A ring that is no shard gets its outbox. */
static void set_lanes(struct petal_ring_config *config,
		      struct petal_lanes lanes)
{
	unsigned outbox = petal_shape_outbox(config);

	if (outbox == 0)
		outbox = ++config->queue_count;
	config->queues[outbox - 1] = petal_lanes_outbox(lanes, outbox);
}

/* Gives a child the present size and queues of its parent. */
static void take_shape(struct petal_ring_config *child,
		       const struct petal_ring_config *parent,
		       struct petal_lanes lanes)
{
	child->data_bytes = parent->data_bytes;
	child->full_order = parent->full_order;
	child->queue_count = parent->queue_count;
	memcpy(child->queues, parent->queues, sizeof(child->queues));
	set_lanes(child, lanes);
}

/* The parent's next epoch, without the lanes of @child. */
static struct petal_ring_config narrowed_by(const struct daemon_ring *parent,
					    const struct daemon_ring *child)
{
	struct petal_ring_config config = parent->config;
	struct petal_lanes lanes = petal_shape_lanes(&config);

	lanes.end = petal_shape_lanes(&child->config).first;
	set_lanes(&config, lanes);
	config.is_splitting = config.recovering = true;
	config.epoch++;
	return config;
}

/* The lanes that a parent has given up end where the next finished shard begins. */
static struct petal_lanes given_lanes(const struct daemon_ring *parent)
{
	struct petal_lanes lanes = petal_shape_lanes(&parent->config);
	char name[PETAL_QUEUE_NAME_BYTES];
	struct petal_ring_config next;
	unsigned end;

	for (end = lanes.end + 1u; end < PETAL_LANES; end++) {
		name_shard(parent, end, name);
		if (replica_tie_read(parent->daemon, name, &next) &&
		    !petal_shape_is_unborn(&next))
			break;
	}
	return (struct petal_lanes){ lanes.end, (uint8_t)end };
}

/* Creating and deleting the child. */

/* Keeps the refusal of a member for the next request. */
static void note_refusal(const struct daemon_swap *swap)
{
	if (swap->ring->used && swap->ring->generation == swap->ring_generation)
		swap->ring->split.lacks = swap->lacks;
}

static void child_decided(struct replica *d, const struct daemon_swap *swap,
			  int status)
{
	(void)status;
	note_refusal(swap);
	d->split.is_swapping = false;
	d->split.look_ns =
		d->now_ns + (swap->lacks != 0 ? REFUSED_NS : LOOK_LEAST_NS);
	replica_epochs_reconcile(d);
}

/* @ring: hears of a refusal. @length: 0 deletes the child */
static struct daemon_swap *swap_child(struct daemon_ring *ring,
				      const struct petal_ring_config *child,
				      const char *value, size_t length)
{
	struct replica *d = ring->daemon;
	char key[PETAL_REGISTRY_KEY_MAX + 1];
	struct daemon_swap *swap;

	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s", child->name);
	swap = d->split.is_swapping
		       ? NULL
		       : replica_swaps_add(d,
					   length == 0 ? DAEMON_SWAP_VALUE
						       : DAEMON_SWAP_CREATE,
					   child_decided, key, child->version,
					   value, (uint32_t)length);
	if (swap == NULL)
		return NULL;
	swap->ring = ring;
	swap->ring_generation = ring->generation;
	swap->ring_id = child->id;
	d->split.is_swapping = d->has_news = true;
	return swap;
}

/* A node makes the first memory of a ring within its loop, which would pause all other rings. */
static json_t *empty_json(struct petal_ring_config config)
{
	config.data_bytes = PETAL_LOG_DATA_BYTES_MIN;
	config.full_order = 0;
	for (unsigned i = 0; i < config.queue_count; i++) {
		config.queues[i].slot_count = 2;
		config.queues[i].known_ids = 0;
	}
	return petal_ring_config_json(&config);
}

static void create_child(struct daemon_ring *parent, struct petal_lanes lanes)
{
	struct petal_ring_config config = {
		.is_restoring = true,
		.is_splitting = true,
		.is_sparse = parent->config.is_sparse,
		.when_out = parent->config.when_out,
		.level.least = parent->config.level.least,
		.known_ms = parent->config.known_ms,
	};
	char value[PETAL_REGISTRY_VALUE_MAX];
	struct daemon_swap *swap;
	json_t *object;
	size_t length;

	name_shard(parent, lanes.first, config.name);
	take_shape(&config, &parent->config, lanes);
	replica_place_beside(parent, &config);
	object = empty_json(config);
	length = json_dumpb(object, value, sizeof(value), JSON_COMPACT);
	json_decref(object);
	swap = length == 0 ? NULL : swap_child(parent, &config, value, length);
	if (swap == NULL)
		return;
	/* The question is for a new ring of the full size, not for an epoch of the parent. */
	swap->ring = NULL;
	replica_space_ask(parent->daemon, swap, &config);
	swap->ring = parent;
}

/* Unlike DAEMON_SWAP_DELETE, this swap keeps to its version, and so spares an open child. */
static void delete_child(struct daemon_ring *child)
{
	swap_child(child, &child->config, "", 0);
}

static bool is_beside(const struct daemon_ring *child,
		      const struct daemon_ring *parent,
		      struct petal_lanes lanes)
{
	return child->config.primary == parent->config.primary &&
	       petal_shape_lanes(&child->config).end == lanes.end &&
	       memcmp(child->config.members, parent->config.members,
		      sizeof(child->config.members)) == 0;
}

/* Whether the child has its first, empty log here. */
static bool is_empty(const struct daemon_ring *child)
{
	return child->config.epoch == 1 && leads(child);
}

/*
 * Lets threads make the memory of both next epochs before the pause. A backup joins the child
 * only afterwards, so the primary knows when all members are ready.
 */
static void prepare_memory(struct daemon_ring *child)
{
	const struct petal_lanes lanes = petal_shape_lanes(&child->config);
	const struct daemon_ring *parent = NULL;
	struct petal_ring_config config = child->config;
	struct replica *d = child->daemon;
	bool is_coming = false;

	for (unsigned first = lanes.first;
	     first-- > 0 && (parent == NULL || parent->config.is_restoring);)
		parent = find_shard(child, first);
	if (parent != NULL && has_place(&parent->config) &&
	    child->role != DAEMON_NOT_MEMBER) {
		take_shape(&config, &parent->config, lanes);
		is_coming = d->world.memory.is_coming(d, &config);
		config = narrowed_by(parent, child);
		is_coming |= !parent->config.is_splitting &&
			     d->world.memory.is_coming(d, &config);
	}
	if (!is_coming)
		replica_awake_ring(child)->split.awaits_memory = false;
}

/* The request: steps 1 and 2. */

static int check_queues(const struct daemon_ring *ring, char *why)
{
	const struct petal_ring_config *config = &ring->config;

	if (config->queue_count == 0)
		return refuse(why, -EINVAL, "the ring has no queues");
	if (strncmp(config->name, "sqs-", 4) == 0 &&
	    strcmp(config->queues[0].name, "messages") == 0)
		return refuse(
			why, -EOPNOTSUPP,
			"the ring is an SQS queue, which cannot have shards");
	if (!has_place(config))
		return refuse(why, -EINVAL,
			      "the ring has %u queues, and a shard needs one "
			      "of these places for its outbox",
			      PETAL_LOG_QUEUES_MAX);
	for (unsigned i = 0; i < config->queue_count; i++) {
		if (petal_history_is_kept(&ring->primary, i))
			return refuse(
				why, -ENOTEMPTY,
				"queue '%s' keeps a history, which has one order "
				"and so cannot span shards: see petal ring keep",
				config->queues[i].name);
		if (ring->primary.queues.tenants.at[i].tenant != 0)
			return refuse(
				why, -EPERM,
				"a program owns queue '%s', and ownership "
				"cannot span shards",
				config->queues[i].name);
	}
	return 0;
}

static int check_programs(const struct daemon_ring *ring, char *why)
{
	for (unsigned i = 1; i < PETAL_LOG_OWNERS; i++) {
		const struct daemon_owner *owner = &ring->owners[i];

		if (owner->is_open && !owner->knows_shards)
			return refuse(
				why, -EBUSY,
				"process %d on node '%s' has the ring open through "
				"fabric/ring.h, which cannot use shards",
				owner->pid,
				name_of(ring->daemon, ring->config.primary));
	}
	return 0;
}

static int check(struct daemon_ring *ring, char *why)
{
	char name[PETAL_QUEUE_NAME_BYTES];
	uint32_t lacks = ring->split.lacks;
	int err;

	ring->split.lacks = 0;
	petal_lanes_ring(ring->config.name, name);
	if (strlen(name) > PETAL_LANES_RING_MAX)
		return refuse(why, -EINVAL,
			      "the ring's name has %zu characters, expected at "
			      "most %u for a ring with shards",
			      strlen(name), PETAL_LANES_RING_MAX);
	if (lacks != 0)
		return refuse(why, -ENOMEM,
			      "node '%s' has too little memory or disk space "
			      "for a second ring of this size",
			      name_of(ring->daemon, lacks));
	err = replica_reconfigure_check(ring, why);
	if (err == 0)
		err = check_queues(ring, why);
	if (err == 0)
		err = check_programs(ring, why);
	return err < 0 ? err
		       : replica_load_check_fronts(ring->daemon, &ring->config,
						   why);
}

static void narrowed(struct replica *d, const struct daemon_swap *swap,
		     int status)
{
	note_refusal(swap);
	replica_propose_swapped(d, swap, status);
}

/* Both shards read the whole log while the loop serves nobody, so it loses its slack first. */
static bool is_shortened(struct daemon_ring *ring, struct daemon_ring *child)
{
	struct petal_primary *p = &ring->primary;
	const uint64_t now_ns = ring->daemon->now_ns;

	if (child->split.short_ns == 0) {
		child->split.short_ns = now_ns + SHORTEN_NS;
		petal_primary_shorten(p, petal_room_backlog(&ring->log));
	}
	if (p->trim_pos >= p->retention.carry.short_pos)
		return true;
	replica_awake_ring(ring);
	return now_ns >= child->split.short_ns;
}

static int narrow(struct daemon_ring *ring, struct daemon_ring *child,
		  char *why)
{
	const struct petal_ring_config config = narrowed_by(ring, child);
	struct replica *d = ring->daemon;
	struct daemon_swap *swap;

	if (child->split.awaits_memory ||
	    replica_reconfigure_check(child, why) < 0 ||
	    !is_shortened(ring, child) ||
	    (swap = replica_propose_draft(ring, &config)) == NULL)
		return refuse(why, -EAGAIN, "the new shard is being prepared");
	swap->done = narrowed;
	replica_space_ask(d, swap, &config);
	replica_say(
		d, DAEMON_NOTICE,
		"ring '%s' gives the lanes from %u on to the new shard '%s'",
		config.name, petal_shape_lanes(&config).end,
		child->config.name);
	return 1;
}

static int begin(struct daemon_ring *ring, struct petal_lanes lanes, char *why)
{
	struct daemon_ring *child = find_shard(ring, lanes.first);
	int err = check(ring, why);

	if (err < 0)
		return err;
	replica_spill_need_key(ring->daemon);
	if (child == NULL && replica_slots_full(ring->daemon))
		return refuse(why, -EUSERS,
			      "the cluster has as many rings as it can have, "
			      "and each shard counts as one");
	if (child != NULL && !petal_shape_is_unborn(&child->config))
		return refuse(why, -EEXIST, "a ring '%s' exists already",
			      child->config.name);
	if (child == NULL) {
		create_child(ring, lanes);
	} else if (!is_beside(child, ring, lanes) || !is_empty(child)) {
		delete_child(child);
	} else {
		child->split.wanted_ns = ring->daemon->now_ns;
		return narrow(ring, child, why);
	}
	return refuse(why, -EAGAIN, "the new shard is being created");
}

int replica_split_request(struct daemon_ring *ring, const json_t *request,
			  char why[PETAL_SHAPE_WHY])
{
	const struct petal_lanes lanes = petal_shape_lanes(&ring->config);
	const json_t *given = json_object_get(request, "lane");
	const json_int_t lane = json_integer_value(given);

	if (ring->config.is_restoring || !is_whole(ring))
		return refuse(why, -EAGAIN,
			      "the ring is being created, restored or deleted");
	if (ring->config.is_splitting && ring->split.lacks != 0)
		return refuse(why, -EAGAIN,
			      "node '%s' has too little memory or disk space "
			      "for the new shard",
			      name_of(ring->daemon, ring->split.lacks));
	if (ring->config.is_splitting)
		return refuse(why, -EAGAIN,
			      "the new shard is not on two disks yet");
	if (given != NULL && (lane <= lanes.first || lane >= PETAL_LANES))
		return refuse(why, -EINVAL,
			      "expected lane to be a number from %u to %u",
			      lanes.first + 1, PETAL_LANES - 1);
	if (lane == lanes.end &&
	    (replica_sizing_halves(ring) ||
	     replica_sizing_halves(find_shard(ring, lanes.end))))
		return refuse(why, -EAGAIN, "both shards give back memory");
	if (given == NULL || lane == lanes.end)
		return 0;
	if (lane > lanes.end)
		return refuse(why, -ERANGE,
			      "the shard ends at lane %u, so another shard has "
			      "lane %u",
			      lanes.end, (unsigned)lane);
	return begin(ring, (struct petal_lanes){ (uint8_t)lane, lanes.end },
		     why);
}

/* The registry's part: steps 3 to 5. */

static void propose_cut(const struct daemon_ring *parent,
			struct daemon_ring *child, struct petal_lanes lanes)
{
	struct petal_ring_config config = child->config;

	take_shape(&config, &parent->config, lanes);
	config.epoch = parent->config.epoch + 1;
	config.recovering = true;
	petal_ring_config_promise(&config, parent->config.degraded.node);
	/* The child's lanes may have lost records, too. */
	config.loss = parent->config.loss;
	config.is_loss_confirmed = parent->config.is_loss_confirmed;
	replica_propose(child, &config);
}

/* A pack that the parent has lost on all members must not keep the child closed. */
static bool is_safe(const struct daemon_ring *parent,
		    const struct daemon_ring *child)
{
	const struct petal_primary_member *own =
		&parent->primary.replication.members[parent->self];

	return petal_load(&parent->log.marks->level_pos[PETAL_LEVEL_DISK2],
			  PETAL_RELAXED) >= child->split.cut_pos &&
	       petal_shard_is_cut(&child->primary) &&
	       replica_import_is_durable(child, own->packs.missing);
}

static void clear_flags(struct daemon_ring *ring)
{
	struct petal_ring_config config = ring->config;

	config.is_restoring = config.is_splitting = false;
	replica_propose(ring, &config);
}

/* Whether a child without a cut can still get one. */
static bool awaits_cut(const struct daemon_ring *child)
{
	if (child->role == DAEMON_HEIR && replica_slots_may_take_cut(child))
		return petal_failover_best(&child->failover) >= 0 ||
		       child->daemon->now_ns <
			       child->split.wanted_ns + STALE_NS;
	return is_empty(child);
}

/* The cut of a long log stops the loop again. Without a gap, the two pauses would add up. */
static bool has_served(const struct daemon_ring *parent)
{
	const struct replica *d = parent->daemon;

	return parent->primary.accepted.pos - parent->primary.trim_pos <
		       PETAL_PRIMARY_SHORT_BYTES ||
	       d->now_ns >= d->split.news_ns + SERVE_NS;
}

static void step_parent(struct daemon_ring *parent)
{
	struct daemon_ring *child =
		find_shard(parent, petal_shape_lanes(&parent->config).end);
	struct petal_lanes lanes;

	if (child != NULL && !child->config.is_restoring) {
		if (!parent->swapping)
			clear_flags(parent);
		return;
	}
	if (child != NULL &&
	    (child->swapping || !petal_shape_is_unborn(&child->config)))
		return;
	/* A position means something only within one epoch. */
	if (child != NULL && child->split.cut_epoch == parent->config.epoch &&
	    !child->primary.deposed && !child->primary.halted) {
		if (leads(child) && is_safe(parent, child))
			clear_flags(child);
		return;
	}
	lanes = given_lanes(parent);
	if (child == NULL)
		create_child(parent, lanes);
	else if (!is_beside(child, parent, lanes) || !awaits_cut(child))
		delete_child(child);
	else if (is_empty(child) && has_served(parent))
		propose_cut(parent, child, lanes);
}

/* Deletes a child whose caller has gone before step 2, or whose parent has gone. */
static void step_child(struct daemon_ring *child)
{
	const struct daemon_ring *parent = replica_slots_parent(child);

	if (parent == NULL &&
	    child->daemon->now_ns >= child->split.wanted_ns + STALE_NS)
		delete_child(child);
}

void replica_split_step(struct replica *d)
{
	struct daemon_split *split = &d->split;
	uint64_t pause_ns = (d->now_ns - split->news_ns) / LOOK_PART;

	if (split->look_ns == 0 || d->now_ns < split->look_ns)
		return;
	pause_ns = MIN(MAX(pause_ns, LOOK_LEAST_NS), LOOK_MOST_NS);
	split->look_ns = 0;
	for (unsigned i = 0; i < d->slots_end; i++) {
		struct daemon_ring *ring = &d->rings[i];

		if (!replica_slots_is_current(ring) ||
		    !ring->config.is_splitting)
			continue;
		if (ring->split.awaits_memory)
			prepare_memory(ring);
		if (!ring->split.awaits_memory &&
		    ring->config.primary != d->config.self)
			continue;
		split->look_ns = d->now_ns + pause_ns;
		/* The registry must have all shards that existed before this split. */
		if (ring->config.primary != d->config.self || !d->checked ||
		    d->is_behind || d->stopping ||
		    replica_swaps_revision(d) < ring->split.since_version)
			continue;
		if (ring->config.is_restoring)
			step_child(ring);
		else if (leads(ring) && is_whole(ring))
			step_parent(ring);
	}
}
