/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Size: the primary asks the members for the memory, and proposes an epoch with
 * the new size. Before a shrink, it moves the waiting messages together
 * (fabric/protocol/primary/shrink.h), and pauses while the registry decides. epochs.c
 * says how the members take their logs into memory of another size.
 *
 * Primary: the primary first probes the registry and the disks, while the ring
 * goes on. It pauses until the heir has all records. Then it stops for good,
 * sends CLOSED, and proposes the heir's epoch. Without CLOSED the backups would
 * end their connections to this node (I8), and its other rings would lose their
 * primary, too.
 *
 * Level: the primary proposes an epoch with the new level. That epoch opens only
 * when the whole log has reached the level, and until then no recovery relies
 * on it (petal_ring_config_had()).
 *
 * Member: see replace.c.
 *
 * Each pause begins by accepting the records that producers were told are held
 * (intake.h).
 *
 * Failures:
 * - The registry does not answer during a shrink, or the heir does not catch up.
 *   The pause ends, and the ring goes on as before.
 * - The registry does not answer after the primary has stopped. The ring waits,
 *   as in a failover, and the old primary proposes the epoch again.
 * - The heir is lost. The two other members miss it, and elect another one.
 */
#include "fabric/replica/admin/reconfigure.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "fabric/client.h"
#include "fabric/config/shape.h"
#include "fabric/protocol/backlog/history.h"
#include "fabric/log/states.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/admin/guard.h"
#include "fabric/replica/epoch/intake.h"
#include "fabric/replica/epoch/propose.h"
#include "fabric/replica/admin/queues.h"
#include "fabric/replica/admin/replace.h"
#include "fabric/replica/epoch/capacity.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/admin/sizing.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/space.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/core/views.h"
#include "shm/clock.h"
#include "shm/error.h"

#define PAUSE_NS PETAL_MS(500) /* the longest pause of producers */
#define REST_NS PETAL_S(1)     /* between two pauses */
#define ASKED_NS PETAL_S(2)    /* a change is prepared so long for a request */
#define CLOSED_NS PETAL_S(2)   /* the longest wait until backups read CLOSED */
#define PROPOSE_NS PETAL_MS(50)

__attribute__((format(printf, 3, 4))) static int refuse(char *ret_why, int err,
							const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(ret_why, DAEMON_RESHAPE_WHY_BYTES, format, arguments);
	va_end(arguments);
	return err;
}

static const char *name_of(const struct replica *d, uint32_t node)
{
	const struct petal_member_node *member =
		petal_member_find(&d->members, node);

	return member == NULL ? "?" : member->name;
}

static int check_registry(const struct daemon_ring *ring, char *ret_why)
{
	/* With a hung disk, this node finds the leader by asking: see core/cas.c. */
	if (ring->daemon->world.registry.leader(ring->daemon->registry) == 0 &&
	    !ring->daemon->hang.is_hung)
		return refuse(ret_why, -EAGAIN, "the registry has no leader");
	if (ring->daemon->now_ns < ring->reshape.rest_ns)
		return refuse(ret_why, -EAGAIN,
			      "a member or the registry answers too slowly");
	return 0;
}

/* Whether a member counts, with all records in memory and, unless that has failed, on disk. */
static int check_in(const struct daemon_ring *ring, unsigned i, char *ret_why)
{
	const struct replica *d = ring->daemon;
	uint32_t node = ring->config.members[i];
	enum daemon_view view = replica_views_see(d, ring, i);

	if (view == DAEMON_VIEW_IN)
		return 0;
	if (view == DAEMON_VIEW_CATCHING_UP &&
	    replica_views_unwritten(ring, i) > 0)
		return refuse(ret_why, -EAGAIN,
			      "node '%s' has yet to get %" PRIu64
			      " KiB of the ring onto its disk",
			      name_of(d, node),
			      (replica_views_unwritten(ring, i) + 1023) >> 10);
	if (view == DAEMON_VIEW_CATCHING_UP &&
	    d->world.registry.leader(d->registry) == 0)
		return refuse(ret_why, -EAGAIN, "the registry has no leader");
	if (i == ring->self || d->peers[node].up)
		return refuse(ret_why, -EAGAIN,
			      "node '%s' does not have all records yet",
			      name_of(d, node));
	return refuse(ret_why, -EHOSTDOWN,
		      "node '%s' is away: start it first, or let another node "
		      "take its place",
		      name_of(d, node));
}

/* Whether a member is in, with a disk that works. */
static int check_copy(const struct daemon_ring *ring, unsigned i, char *ret_why)
{
	const struct replica *d = ring->daemon;

	if (replica_views_see_disk(d, ring, i) != DAEMON_VIEW_DISK_FAILED)
		return check_in(ring, i, ret_why);
	return refuse(
		ret_why, -PETAL_EDISK,
		"the disk of node '%s' has failed, or hangs: repair it, or move that "
		"node's copy to another node",
		name_of(d, ring->config.members[i]));
}

/* A change is over when all members that are up have joined its epoch. */
static int check_joined(const struct daemon_ring *ring, char *ret_why)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (check_in(ring, i, ret_why) == -EAGAIN)
			return -EAGAIN;
	}
	return 0;
}

static bool leads(const struct daemon_ring *ring)
{
	return ring->role == DAEMON_PRIMARY && !ring->primary.deposed &&
	       !ring->primary.halted;
}

/* Whether the ring is open, and may begin another epoch. */
static int check_open(const struct daemon_ring *ring, char *ret_why)
{
	/* With a high least level, the ring opens only when its members have joined. */
	if (leads(ring) && ring->config.recovering &&
	    check_joined(ring, ret_why) < 0)
		return -EAGAIN;
	if (!leads(ring) || ring->config.recovering)
		return refuse(ret_why, -EAGAIN, "the ring is not open yet");
	if (ring->swapping || ring->replace_to != 0 || ring->primary.is_paused)
		return refuse(ret_why, -EAGAIN, "the ring is being changed");
	return 0;
}

static int check_journal(const struct replica *d, uint32_t node,
			 uint64_t data_bytes, char *ret_why)
{
	uint64_t journal_kib = node == d->config.self
				       ? replica_slots_journal_kib(d)
				       : d->peers[node].journal_kib;

	if (journal_kib == 0 || data_bytes >> 10 <= journal_kib / 2)
		return 0;
	return refuse(ret_why, -EINVAL,
		      "a ring of %" PRIu64
		      " KiB needs a journal of more than twice "
		      "that size, but node '%s' has %" PRIu64
		      " KiB: set journal_bytes to %dM or more",
		      data_bytes >> 10, name_of(d, node), journal_kib,
		      DAEMON_SPACE_JOURNAL_MIB);
}

void replica_reconfigure_pause(struct daemon_ring *ring, uint64_t for_ns)
{
	replica_intake_close(ring);
	ring->reshape.pause_ns = ring->daemon->now_ns + for_ns;
	ring->reshape.rest_ns = ring->daemon->now_ns + PAUSE_NS + REST_NS;
}

/* Size. */

static int check_size(const struct petal_ring_config *config, char *ret_why)
{
	struct petal_log_geometry geometry = petal_ring_config_geometry(config);

	geometry.queue_count = 0;
	if (petal_log_geometry_check(&geometry) < 0)
		return refuse(ret_why, -EINVAL,
			      "expected data_bytes to be a power of two from "
			      "64K to 64G");
	for (unsigned i = 0; i < config->queue_count; i++) {
		const struct petal_queue_geometry *queue = &config->queues[i];
		uint64_t least =
			(uint64_t)queue->known_ids * PETAL_LOG_ID_BYTES;

		if (least > petal_shape_bytes(config))
			return refuse(ret_why, -EINVAL,
				      "queue '%s' remembers %" PRIu32
				      " ids, so "
				      "the ring needs at least %" PRIu64 " KiB",
				      queue->name, queue->known_ids,
				      (least + 1023) >> 10);
	}
	return 0;
}

/*
 * A ring grows without a member that is away, which learns the size as one does that fails during a
 * resize. But the next epoch of a ring that waits for all three members would not open.
 */
static bool may_lack_one(const struct daemon_ring *ring, uint64_t data_bytes)
{
	return data_bytes >= ring->config.data_bytes &&
	       ring->config.level.epoch == 0;
}

/* Such a member has all records, and gets its packs only after consumers have freed its disk. */
static bool has_full_disk(const struct daemon_ring *ring, unsigned i)
{
	const struct petal_primary_member *member =
		&ring->primary.replication.members[i];

	return i != ring->self && member->attached && member->voter &&
	       member->whole && member->packs.stored == -ENOSPC;
}

static int check_members(const struct daemon_ring *ring, uint64_t data_bytes,
			 char *ret_why)
{
	bool may_lack = may_lack_one(ring, data_bytes);
	int err = 0;

	for (unsigned i = 0; err == 0 && i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = ring->config.members[i];

		err = has_full_disk(ring, i) ? 0 : check_copy(ring, i, ret_why);
		if (err == -EHOSTDOWN && may_lack) {
			may_lack = false;
			err = 0;
		}
		if (err == 0 && data_bytes > ring->config.data_bytes)
			err = check_journal(ring->daemon, node, data_bytes,
					    ret_why);
	}
	return err;
}

int replica_reconfigure_check(const struct daemon_ring *ring,
			      char ret_why[DAEMON_RESHAPE_WHY_BYTES])
{
	int err = check_open(ring, ret_why);

	for (unsigned i = 0; err == 0 && i < PETAL_LOG_MEMBERS; i++)
		err = check_copy(ring, i, ret_why);
	return err;
}

static int prepare_shrink(struct daemon_ring *ring, uint64_t data_bytes,
			  char *ret_why)
{
	ring->reshape.asked_ns = ring->daemon->now_ns;
	/* The held records have to fit, too. */
	replica_intake_close(ring);
	switch (petal_shrink_look(&ring->primary, data_bytes)) {
	case PETAL_SHRINK_FITS:
		return 0;
	case PETAL_SHRINK_TOO_MANY:
		return refuse(ret_why, -ENOSPC,
			      "the waiting messages would fill more than a "
			      "quarter of %" PRIu64 " KiB: let workers take "
			      "them first, or choose a larger size",
			      data_bytes >> 10);
	case PETAL_SHRINK_TOO_LONG:
		return refuse(
			ret_why, -EMSGSIZE,
			"a waiting message is too long for a ring of "
			"%" PRIu64 " KiB: let a worker take it first, and "
			"let it expire from any history, or choose a larger size",
			data_bytes >> 10);
	case PETAL_SHRINK_NOT_YET:
		break;
	}
	return refuse(ret_why, -EAGAIN,
		      "records that the ring needs for messages or their ids "
		      "are in the way, until more messages are put and taken");
}

static int refuse_budget(const struct replica *d, uint32_t node, char *ret_why)
{
	return refuse(
		ret_why, -EDQUOT,
		"the rings of node '%s' have used up its ring_memory: raise "
		"that in petald.conf, or let workers take the messages",
		name_of(d, node));
}

/* Tells the caller once that a member lacked the room for this size. */
static int check_memory(struct daemon_ring *ring, uint64_t data_bytes,
			char *ret_why)
{
	int why = ring->reshape.lacks_why;
	uint32_t node = ring->reshape.lacks;

	ring->reshape.lacks = 0;
	ring->reshape.lacks_why = 0;
	if (node == 0 || ring->reshape.data_bytes != data_bytes)
		return 0;
	if (why == -EDQUOT)
		return refuse_budget(ring->daemon, node, ret_why);
	if (why == -PETAL_EHUGEPAGES)
		return refuse(
			ret_why, -ENOMEM,
			"node '%s' has too few free huge pages for %" PRIu64
			" KiB "
			"and a failover of its rings: reserve more, because it has "
			"huge_pages = require",
			name_of(ring->daemon, node), data_bytes >> 10);
	if (why == -ENOSPC)
		return refuse(
			ret_why, -ENOSPC,
			"the disk of node '%s' is too full for a ring of %" PRIu64
			" KiB, which reserves twice that there: free disk space",
			name_of(ring->daemon, node), data_bytes >> 10);
	return refuse(ret_why, -ENOMEM,
		      "node '%s' has too little memory for %" PRIu64 " KiB "
		      "beside the ring's present memory, or its limits "
		      "allow no more (control group, RLIMIT_MEMLOCK)",
		      name_of(ring->daemon, node), data_bytes >> 10);
}

static struct daemon_ring *ring_of(const struct daemon_swap *swap)
{
	struct daemon_ring *ring = swap->ring;

	return ring->used && ring->generation == swap->ring_generation ? ring
								       : NULL;
}

static void size_decided(struct replica *d, const struct daemon_swap *swap,
			 int status)
{
	struct daemon_ring *ring = ring_of(swap);

	if (ring != NULL) {
		ring->reshape.lacks = swap->lacks;
		ring->reshape.lacks_why = swap->lacks_why;
	}
	/* After a success, further records might not fit into the new size. */
	if (ring != NULL && status != 0)
		replica_intake_open(ring);
	if (ring != NULL && status == 0 &&
	    ring->reshape.data_bytes == ring->config.data_bytes)
		replica_say(
			d, DAEMON_INFO,
			"ring '%s' gets other numbers of slots, or a stated size",
			ring->config.name);
	else if (ring != NULL && status == 0)
		replica_say(d, DAEMON_INFO,
			    "ring '%s' is resized from %" PRIu64 " to %" PRIu64
			    " KiB",
			    ring->config.name, ring->config.data_bytes >> 10,
			    ring->reshape.data_bytes >> 10);
	replica_propose_swapped(d, swap, status);
}

static int propose_size(struct daemon_ring *ring,
			struct petal_ring_config *config, bool has_budget,
			char *ret_why)
{
	struct daemon_swap *swap;

	config->epoch++;
	config->recovering = true;
	swap = replica_propose_draft(ring, config);
	if (swap == NULL)
		return refuse(ret_why, -EAGAIN,
			      "too many changes are under way");
	swap->done = size_decided;
	swap->has_budget = has_budget;
	ring->reshape.data_bytes = config->data_bytes;
	if (config->data_bytes < ring->config.data_bytes)
		replica_reconfigure_pause(ring, PAUSE_NS);
	/* Each member opens the new epoch's log beside the old one. */
	replica_space_ask(ring->daemon, swap, config);
	return 1;
}

/* A resize is over when all members that are up have written the log again. */
static int check_resized(const struct daemon_ring *ring, char *ret_why)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		int err = check_copy(ring, i, ret_why);

		if (err < 0 && err != -EHOSTDOWN)
			return err;
	}
	return 0;
}

/* Sets the slots of the queue that a request names, or else of all queues. */
static int read_slots(const json_t *request, struct petal_ring_config *config,
		      char *ret_why)
{
	json_int_t slots =
		json_integer_value(json_object_get(request, "slots"));
	int named = replica_queues_find(config, request);

	if (slots < 2 || slots > PETAL_QUEUE_SLOTS_MAX ||
	    (slots & (slots - 1)) != 0)
		return refuse(
			ret_why, -EINVAL,
			"expected slots to be a power of two from 2 to %u",
			PETAL_QUEUE_SLOTS_MAX);
	if (named < 0 && json_object_get(request, "queue") != NULL)
		return refuse(ret_why, -ENOENT, "the ring has no such queue");
	for (int i = 0; i < (int)config->queue_count; i++) {
		if (named < 0
			    ? !petal_lifecycle_is_removed(&config->queues[i]) &&
				      i + 1 != (int)petal_shape_outbox(config)
			    : i == named)
			config->queues[i].slot_count = (uint32_t)slots;
	}
	return 0;
}

/* The default number of ids must not keep a ring from shrinking, so it follows the size. */
static void set_size(struct petal_ring_config *config, uint64_t data_bytes)
{
	uint32_t usual = petal_spec_known_ids(petal_shape_bytes(config));

	for (unsigned i = 0; i < config->queue_count; i++) {
		uint32_t *ids = &config->queues[i].known_ids;

		if (*ids == usual)
			*ids = petal_spec_known_ids(data_bytes);
	}
	config->data_bytes = data_bytes;
	config->full_order = 0;
}

static int read_shape(const json_t *request, struct petal_ring_config *config,
		      char *ret_why)
{
	const json_t *bytes = json_object_get(request, "data_bytes");
	bool has_slots = json_object_get(request, "slots") != NULL;
	int err = has_slots ? read_slots(request, config, ret_why) : 0;

	if (bytes != NULL || !has_slots)
		set_size(config, (uint64_t)json_integer_value(bytes));
	return err < 0 ? err : check_size(config, ret_why);
}

static int check_second_copy(struct daemon_ring *ring, char *ret_why)
{
	if (replica_space_has_room(ring))
		return 0;
	return refuse(ret_why, -EAGAIN,
		      "the disk of node '%s' has no room for a second "
		      "copy of the waiting messages",
		      name_of(ring->daemon, ring->config.primary));
}

static int change_size(struct daemon_ring *ring,
		       struct petal_ring_config *config, char *ret_why)
{
	uint64_t data_bytes = config->data_bytes;
	int err = check_memory(ring, data_bytes, ret_why);

	if (err == 0)
		err = check_members(ring, data_bytes, ret_why);
	if (err == 0)
		err = check_registry(ring, ret_why);
	if (err < 0)
		return err;
	if (data_bytes < ring->config.data_bytes)
		err = prepare_shrink(ring, data_bytes, ret_why);
	if (err == 0 && data_bytes != ring->config.data_bytes)
		err = check_second_copy(ring, ret_why);
	if (err == 0)
		err = propose_size(ring, config, false, ret_why);
	if (err < 0)
		replica_intake_open(ring);
	return err;
}

int replica_reconfigure_size(struct daemon_ring *ring, const json_t *request,
			     char ret_why[DAEMON_RESHAPE_WHY_BYTES])
{
	struct petal_ring_config config = ring->config;
	int err = read_shape(request, &config, ret_why);

	if (err == 0)
		err = check_open(ring, ret_why);
	if (err == 0 && config.data_bytes == ring->config.data_bytes &&
	    config.full_order == ring->config.full_order &&
	    memcmp(config.queues, ring->config.queues, sizeof(config.queues)) ==
		    0)
		return check_resized(ring, ret_why);
	return err < 0 ? err : change_size(ring, &config, ret_why);
}

int replica_reconfigure_shrink(struct daemon_ring *ring, uint64_t data_bytes,
			       char ret_why[DAEMON_RESHAPE_WHY_BYTES])
{
	struct petal_ring_config config = ring->config;
	int err = check_open(ring, ret_why);

	config.data_bytes = data_bytes;
	return err < 0 ? err : change_size(ring, &config, ret_why);
}

int replica_reconfigure_level(struct daemon_ring *ring, const json_t *request,
			      char ret_why[DAEMON_RESHAPE_WHY_BYTES])
{
	struct petal_ring_config config = ring->config;
	struct daemon_swap *swap;
	int err;

	if (petal_ring_config_level_parse(
		    json_string_value(json_object_get(request, "level")),
		    &config.level.least) < 0)
		return refuse(
			ret_why, -EINVAL,
			"expected level to be mem2, mem3, disk2 or disk3");
	err = check_open(ring, ret_why);
	if (err == 0 && config.level.least == ring->config.level.least)
		return check_joined(ring, ret_why);
	if (err == 0)
		err = replica_reconfigure_check(ring, ret_why);
	if (err == 0)
		err = check_registry(ring, ret_why);
	if (err < 0)
		return err;
	config.level.is_changed = true;
	config.epoch++;
	config.recovering = true;
	petal_ring_config_promise(&config, config.degraded.node);
	swap = replica_propose_draft(ring, &config);
	if (swap == NULL)
		return refuse(ret_why, -EAGAIN,
			      "too many changes are under way");
	replica_say(ring->daemon, DAEMON_INFO,
		    "ring '%s' gets the level %s in epoch %" PRIu32,
		    config.name, petal_level_name(config.level.least),
		    config.epoch);
	replica_space_ask(ring->daemon, swap, &config);
	return 1;
}

static int check_stateless(const struct daemon_ring *ring, unsigned i,
			   char *ret_why)
{
	struct petal_states states;

	/* The next queue in its place would inherit the history. */
	if (petal_history_is_kept(&ring->primary, i))
		return refuse(ret_why, -ENOTEMPTY,
			      "'%s' keeps a history: see petal ring keep",
			      ring->config.queues[i].name);
	states = petal_states_of(ring->primary.log);
	if (petal_states_count(&states, i) == 0)
		return 0;
	return refuse(ret_why, -ENOTEMPTY,
		      "'%s' still has %" PRIu64 " states, expected none",
		      ring->config.queues[i].name,
		      petal_states_count(&states, i));
}

/* Returns 1 if the queue has only timers. Only a client can answer the askers of other messages. */
static int check_drained(const struct daemon_ring *ring, unsigned i,
			 const json_t *request, char *ret_why)
{
	enum daemon_queues_rest rest = replica_queues_rest(&ring->primary, i);

	if (!replica_guard_is_waived(request) &&
	    replica_guard_kind(ring, i, ret_why) < 0)
		return -ENOTEMPTY;
	if (rest <= DAEMON_QUEUES_TIMERS)
		return rest == DAEMON_QUEUES_TIMERS;
	return refuse(ret_why,
		      rest == DAEMON_QUEUES_MESSAGES ? -EMLINK : -EAGAIN,
		      rest == DAEMON_QUEUES_LEASES
			      ? "a worker still has a message of '%s'"
			      : "'%s' still has messages, expected none",
		      ring->config.queues[i].name);
}

static void deletion_decided(struct replica *d, const struct daemon_swap *swap,
			     int status)
{
	struct daemon_ring *ring = ring_of(swap);

	if (ring != NULL && status != 0)
		replica_intake_open(ring);
	replica_propose_swapped(d, swap, status);
}

static int propose_deletion(struct daemon_ring *ring, unsigned i, char *ret_why)
{
	struct petal_ring_config config = ring->config;
	struct petal_queue_geometry *queue = &config.queues[i];
	struct daemon_swap *swap;

	snprintf(queue->name, sizeof(queue->name), PETAL_STATES_UNUSED "%u",
		 i + 1);
	if (!queue->has_state) {
		queue->lease_ns = PETAL_LIFECYCLE_TOMB_LEASE_NS;
		queue->follows = queue->known_ids = 0;
		if (queue->slot_count > PETAL_LIFECYCLE_TOMB_SLOTS)
			queue->slot_count = PETAL_LIFECYCLE_TOMB_SLOTS;
	}
	config.epoch++;
	config.recovering = true;
	swap = replica_propose_draft(ring, &config);
	if (swap == NULL)
		return refuse(ret_why, -EAGAIN,
			      "too many changes are under way");
	swap->done = deletion_decided;
	strcpy(ring->deletion.name, ring->config.queues[i].name);
	ring->deletion.lsn = ring->primary.accepted.lsn;
	ring->deletion.index = i;
	ring->deletion.is_decided = false;
	replica_say(ring->daemon, DAEMON_INFO,
		    "ring '%s' deletes queue '%s' in epoch %" PRIu32,
		    config.name, ring->config.queues[i].name, config.epoch);
	replica_space_ask(ring->daemon, swap, &config);
	return 1;
}

/* Whether a repeated request is for a deleted queue. A worker may have added its name again. */
static bool was_deleted(const struct daemon_ring *ring, unsigned i,
			const json_t *request)
{
	const json_t *lsn = json_object_get(request, "lsn");

	return lsn != NULL && ring->deletion.is_decided &&
	       (uint64_t)json_integer_value(lsn) <= ring->deletion.lsn &&
	       strcmp(ring->deletion.name, ring->config.queues[i].name) == 0;
}

static void drain(struct daemon_ring *ring, unsigned i)
{
	petal_store(&petal_states_of(ring->primary.log).head->drain_ns[i],
		    ring->daemon->now_ns + PETAL_STATES_DRAIN_NS,
		    PETAL_RELAXED);
}

/*
 * The next epoch purges a queue without states, so its programs need no pause. It does not wait for
 * a member that lacks packs, because this queue may have filled that member's disk.
 */
static int remove_plain(struct daemon_ring *ring, unsigned i, char *ret_why)
{
	const struct petal_ring_config *config = &ring->config;
	char tombstone[PETAL_QUEUE_NAME_BYTES];
	int err = 0;

	if (config->level.epoch != 0)
		err = check_members(ring, config->data_bytes, ret_why);
	else if (!replica_queues_may_change(ring))
		err = refuse(ret_why, -EAGAIN, DAEMON_QUEUES_NOT_NOW);
	snprintf(tombstone, sizeof(tombstone), PETAL_STATES_UNUSED "%u", i + 1);
	for (unsigned n = 0; n < config->queue_count; n++) {
		if (config->queues[n].follows == i + 1)
			return refuse(
				ret_why, -ENOTEMPTY,
				"the group '%s' follows '%s': remove the group first",
				config->queues[n].name, config->queues[i].name);
		if (n != i && strcmp(config->queues[n].name, tombstone) == 0)
			return refuse(
				ret_why, -EEXIST,
				"another queue has the reserved name '%s': remove it first",
				tombstone);
	}
	if (err == 0)
		err = check_registry(ring, ret_why);
	return err < 0 ? err : propose_deletion(ring, i, ret_why);
}

int replica_reconfigure_delete(struct daemon_ring *ring, const json_t *request,
			       uint64_t *ret_lsn,
			       char ret_why[DAEMON_RESHAPE_WHY_BYTES])
{
	const bool drains = json_is_true(json_object_get(request, "drain"));
	const bool is_shard = petal_shape_outbox(&ring->config) != 0;
	int i = replica_queues_find(&ring->config, request);
	int err = check_open(ring, ret_why);
	const char *why = "";

	/*
	 * A removal is over when its epoch is open. The caller goes on to the next shard only after
	 * a success.
	 */
	if (i < 0 || was_deleted(ring, (unsigned)i, request))
		return err != 0 || (is_shard && !drains)
			       ? err
			       : refuse(ret_why, -ENOENT,
					"the ring has no such queue");
	if (is_shard && drains != (ring->config.queues[i].has_state != 0))
		return refuse(ret_why, -EOPNOTSUPP, PETAL_SHAPE_NO_REMOVAL);
	if (!drains && petal_shape_lanes(&ring->config).first != 0)
		return refuse(
			ret_why, -EAGAIN,
			"the shard has yet to copy the removal from the first shard");
	if (err == 0 && !ring->config.queues[i].has_state) {
		*ret_lsn = ring->primary.accepted.lsn;
		return remove_plain(ring, (unsigned)i, ret_why);
	}
	if (err == 0)
		err = check_stateless(ring, (unsigned)i, ret_why);
	if (err == 0)
		err = check_members(ring, ring->config.data_bytes, ret_why);
	if (err == 0 && drains && replica_guard_is_waived(request))
		drain(ring, (unsigned)i);
	if (err == 0)
		err = check_drained(ring, (unsigned)i, request, ret_why);
	if (err < 0)
		return err;
	err = replica_queues_purge(ring, request, ret_lsn, &why);
	/* A shard only empties the queue. */
	if (err != 0 || is_shard)
		return refuse(ret_why, err, "%s", why);
	/* No state and no message may arrive between the last check and the next epoch. */
	replica_reconfigure_pause(ring, PAUSE_NS);
	err = check_stateless(ring, (unsigned)i, ret_why);
	if (err == 0)
		err = check_drained(ring, (unsigned)i, request, ret_why);
	if (err == 0 &&
	    (err = propose_deletion(ring, (unsigned)i, ret_why)) > 0)
		return err;
	/* The next request also purges the timers that have arrived since the first one. */
	*ret_lsn = ring->primary.accepted.lsn;
	replica_intake_open(ring);
	return err;
}

/*
 * A jammed ring serves nobody, so it grows with two members, too, and up to two thirds of a
 * journal. A member that is away learns the size as one does that fails during a resize.
 */
static int check_growth(struct daemon_ring *ring, uint64_t data_bytes,
			bool is_hasty, char *ret_why)
{
	int err = check_memory(ring, data_bytes, ret_why);
	unsigned missing = 0;

	for (unsigned i = 0; err == 0 && i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = ring->config.members[i];

		err = has_full_disk(ring, i) ? 0 : check_copy(ring, i, ret_why);
		if (err < 0 &&
		    (err != -EAGAIN || (is_hasty && i != ring->self)) &&
		    missing++ == 0)
			err = 0;
		if (err == 0 && check_journal(ring->daemon, node,
					      data_bytes / 4 * 3, ret_why) < 0)
			err = check_journal(ring->daemon, node, data_bytes,
					    ret_why);
	}
	/* This node need not know the registry's leader, because core/cas.c asks the others. */
	return err < 0 ? err : check_second_copy(ring, ret_why);
}

int replica_reconfigure_grow(struct daemon_ring *ring, uint64_t data_bytes,
			     unsigned flags,
			     char ret_why[DAEMON_RESHAPE_WHY_BYTES])
{
	bool has_budget = (flags & DAEMON_RESHAPE_BUDGET) != 0;
	struct petal_ring_config config = ring->config;
	struct replica *d = ring->daemon;
	int err = check_open(ring, ret_why);

	config.data_bytes = data_bytes;
	/* Only the budget was in the way of the last try. */
	if (!has_budget && ring->reshape.lacks_why == -EDQUOT)
		ring->reshape.lacks = 0;
	if (err == 0 && has_budget &&
	    !replica_room_may_grow(d, config.id, data_bytes))
		err = refuse_budget(d, d->config.self, ret_why);
	if (err == 0 && config.level.epoch != 0)
		err = check_members(ring, data_bytes, ret_why);
	if (err == 0)
		err = check_growth(ring, data_bytes,
				   (flags & DAEMON_RESHAPE_HASTY) != 0,
				   ret_why);
	if (err == 0 && replica_swaps_are_busy(d))
		err = refuse(ret_why, -EAGAIN,
			     "too many changes are under way");
	return err < 0 ? err : propose_size(ring, &config, has_budget, ret_why);
}

/* Doubles a ring of any kind that would otherwise stop its users. @trouble: for the log */
static void grow(struct replica *d, struct daemon_ring *ring,
		 const char *trouble)
{
	struct petal_ring_config config = ring->config;
	char why[DAEMON_RESHAPE_WHY_BYTES];

	if (check_open(ring, why) < 0)
		return;
	ring->grow_ns = d->now_ns + REST_NS;
	config.data_bytes *= 2;
	if (check_size(&config, why) == 0 &&
	    check_growth(ring, config.data_bytes, false, why) == 0 &&
	    propose_size(ring, &config, false, why) > 0) {
		replica_say(d, DAEMON_WARNING,
			    "ring '%s' %s, so petald doubles its size",
			    config.name, trouble);
	} else if (!ring->said_jam) {
		ring->said_jam = true;
		replica_say(d, DAEMON_WARNING,
			    "ring '%s' %s, and cannot grow: %s", config.name,
			    trouble, why);
	}
}

/* Primary. */

static void probe_decided(struct replica *d, const struct daemon_swap *swap,
			  int status)
{
	struct daemon_ring *ring = ring_of(swap);

	(void)d;
	if (ring == NULL || ring->reshape.cookie != swap->cookie)
		return;
	ring->reshape.cookie = 0;
	ring->reshape.has_leader = status == 0;
}

/* Gives the registry and the disks something to write. An idle disk may hang unnoticed. */
static void probe(struct replica *d, struct daemon_ring *ring, bool is_new)
{
	struct daemon_reshape *reshape = &ring->reshape;
	struct daemon_swap *swap;

	if (is_new) {
		reshape->probe_ns = d->now_ns;
		reshape->probe_pos = petal_primary_probe(&ring->primary);
		reshape->has_leader = false;
	}
	if (reshape->has_leader || reshape->cookie != 0)
		return;
	swap = replica_swaps_add(d, DAEMON_SWAP_PROBE, probe_decided, "barrier",
				 UINT64_MAX, "", 0);
	if (swap == NULL)
		return;
	swap->ring = ring;
	swap->ring_generation = ring->generation;
	reshape->cookie = swap->cookie;
}

static int check_probed(const struct daemon_ring *ring, unsigned i,
			char *ret_why)
{
	const struct replica *d = ring->daemon;
	uint64_t pos = i == ring->self
			       ? ring->primary.replication.disk_pos
			       : ring->primary.replication.members[i].disk_pos;
	enum daemon_view_disk disk = replica_views_see_disk(d, ring, i);

	if (disk != DAEMON_VIEW_DISK_FAILED &&
	    disk != DAEMON_VIEW_DISK_UNKNOWN &&
	    (pos >= ring->reshape.probe_pos ||
	     d->now_ns >= ring->reshape.probe_ns + DAEMON_REPLACE_PROBE_NS))
		return 0;
	return refuse(ret_why, -EAGAIN,
		      "the disk of node '%s' has not answered yet",
		      name_of(d, ring->config.members[i]));
}

/* The member that is neither this node nor the heir. */
static unsigned third_of(const struct daemon_ring *ring, unsigned heir)
{
	unsigned third = 0;

	while (third == heir || third == ring->self)
		third++;
	return third;
}

/*
 * Whether the heir's epoch can begin: it needs the registry, and a promise on the heir's disk and
 * on one more. Otherwise the ring would stay closed, because this primary cannot go on again.
 */
static int check_heir(const struct daemon_ring *ring, unsigned heir,
		      char *ret_why)
{
	int err = check_probed(ring, heir, ret_why);

	if (err == 0 && check_probed(ring, third_of(ring, heir), ret_why) < 0)
		err = check_probed(ring, ring->self, ret_why);
	if (err == 0 && !ring->reshape.has_leader)
		return refuse(ret_why, -EAGAIN, "the registry does not answer");
	return err;
}

/* An operator has chosen the present primary, so the ring does not return to an earlier one. */
static int stay(struct daemon_ring *ring, char *ret_why)
{
	struct petal_ring_config config = ring->config;

	if (config.home == 0)
		return check_joined(ring, ret_why);
	config.home = 0;
	replica_propose(ring, &config);
	return refuse(ret_why, -EAGAIN, "the ring is being changed");
}

int replica_reconfigure_primary(struct daemon_ring *ring, uint32_t node,
				char ret_why[DAEMON_RESHAPE_WHY_BYTES])
{
	int i = petal_ring_config_member(&ring->config, node);
	int err = check_open(ring, ret_why);
	struct replica *d = ring->daemon;
	bool is_new = d->now_ns >= ring->reshape.probe_end_ns;

	/* A probe counts only for requests that have waited for it since its start. */
	ring->reshape.probe_end_ns = 0;
	if (i < 0)
		return refuse(ret_why, -EINVAL,
			      "node '%s' is no member of the ring: move a copy "
			      "there first",
			      name_of(ring->daemon, node));
	if (err == 0 && i == (int)ring->self)
		return stay(ring, ret_why);
	if (err == 0)
		err = check_copy(ring, (unsigned)i, ret_why);
	if (err == 0 && ring->primary.replication.journal_frozen)
		err = check_copy(ring, third_of(ring, (unsigned)i), ret_why);
	if (err == 0)
		err = check_registry(ring, ret_why);
	if (err < 0)
		return err;
	probe(d, ring, is_new);
	err = check_heir(ring, (unsigned)i, ret_why);
	if (err < 0) {
		ring->reshape.probe_end_ns = d->now_ns + ASKED_NS;
		return err;
	}
	replica_reconfigure_pause(ring, PAUSE_NS);
	ring->reshape.heir = node;
	return 1;
}

/*
 * Tells the others of the heir's epoch. Their own registries would hear of it
 * only with the next heartbeat of the registry's leader.
 */
static void call_members(struct replica *d, const struct daemon_ring *ring)
{
	for (unsigned i = 0; ring != NULL && i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = ring->config.members[i];

		if (node != d->config.self && d->peers[node].up)
			replica_send_call(d, node, ring);
	}
}

static void heir_decided(struct replica *d, const struct daemon_swap *swap,
			 int status)
{
	struct daemon_ring *ring = ring_of(swap);
	uint64_t id = ring == NULL || status != 0 ? 0 : ring->config.id;

	if (id != 0)
		ring->reshape.heir = 0;
	replica_propose_swapped(d, swap, status);
	if (id != 0)
		call_members(d, replica_slots_by_id(d, id));
}

/*
 * Whether the backups have read CLOSED. Otherwise they could hear of the next
 * epoch first. Messages arrive in order, so the answer to a later question
 * proves it.
 */
static bool is_closed(struct replica *d, struct daemon_ring *ring)
{
	bool asks = ring->reshape.closed_ns == 0, all = true;

	if (!replica_epochs_stop_writing(ring))
		return false;
	if (asks)
		ring->reshape.closed_ns = d->now_ns;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = ring->config.members[i];
		const struct daemon_peer *peer = &d->peers[node];

		if (i == ring->self || !peer->up)
			continue;
		if (asks)
			replica_send_members(d, node, d->now_ns, NULL, 0);
		all &= peer->told_ns >= ring->reshape.closed_ns;
	}
	return all || d->now_ns >= ring->reshape.closed_ns + CLOSED_NS;
}

static void propose_heir(struct replica *d, struct daemon_ring *ring)
{
	struct petal_ring_config config = ring->config;
	struct daemon_swap *swap;

	if (ring->swapping || d->now_ns < ring->reshape.propose_ns ||
	    !is_closed(d, ring))
		return;
	if (ring->primary.replication.journal_frozen)
		replica_propose_home(&config);
	else
		config.home = 0;
	config.epoch++;
	config.primary = ring->reshape.heir;
	config.recovering = true;
	ring->reshape.propose_ns = d->now_ns + PROPOSE_NS;
	swap = replica_propose_draft(ring, &config);
	if (swap == NULL)
		return;
	swap->done = heir_decided;
	replica_swaps_step(d);
}

/* Stops this primary as soon as no log can be better than the heir's. */
static void step_down(struct replica *d, struct daemon_ring *ring)
{
	uint32_t heir = ring->reshape.heir;
	unsigned i = (unsigned)petal_ring_config_member(&ring->config, heir);

	if (ring->swapping || replica_views_see(d, ring, i) != DAEMON_VIEW_IN ||
	    ring->primary.replication.members[i].memory_pos <
		    ring->primary.accepted.pos)
		return;
	replica_say(d, DAEMON_INFO, "ring '%s' is handed over to node '%s'",
		    ring->config.name, name_of(d, heir));
	replica_epochs_fence(ring, heir);
}

/* Member. */

int replica_reconfigure_member(struct daemon_ring *ring, uint32_t from,
			       uint32_t to,
			       char ret_why[DAEMON_RESHAPE_WHY_BYTES])
{
	const struct petal_ring_config *config = &ring->config;
	int leaves = petal_ring_config_member(config, from);
	int joins = petal_ring_config_member(config, to);
	int err = check_open(ring, ret_why);
	const char *why;

	if (leads(ring) && leaves < 0 && joins >= 0)
		return check_copy(ring, (unsigned)joins, ret_why);
	if (err == 0 && leaves >= 0 && joins < 0 && !ring->daemon->peers[to].up)
		return refuse(ret_why, -EHOSTDOWN,
			      "the new node '%s' is away: start it first",
			      name_of(ring->daemon, to));
	if (err == 0 && leaves == (int)ring->self)
		return refuse(ret_why, -EBUSY,
			      "node '%s' is the ring's primary: hand the ring "
			      "to another member first",
			      name_of(ring->daemon, from));
	/* Only the two members that stay get new records meanwhile. */
	for (int i = 0; err == 0 && i < (int)PETAL_LOG_MEMBERS; i++)
		err = i == leaves ? 0 : check_copy(ring, (unsigned)i, ret_why);
	if (err == 0)
		err = check_journal(ring->daemon, to, config->data_bytes,
				    ret_why);
	if (err == 0)
		err = check_registry(ring, ret_why);
	if (err < 0)
		return err;
	err = replica_replace_begin(ring->daemon, ring, from, to, &why);
	return err < 0 ? refuse(ret_why, err, "%s", why) : 1;
}

int replica_reconfigure_pin(struct daemon_ring *ring, bool is_pinned,
			    char ret_why[DAEMON_RESHAPE_WHY_BYTES])
{
	struct petal_ring_config config = ring->config;
	int err;

	if (config.is_pinned == is_pinned)
		return 0;
	err = check_open(ring, ret_why);
	if (err < 0)
		return err;
	config.is_pinned = is_pinned;
	replica_propose(ring, &config);
	return refuse(ret_why, -EAGAIN, "the ring is being changed");
}

bool replica_reconfigure_is_asked(const struct daemon_ring *ring)
{
	return ring->config.full_order == 0 &&
	       petal_load(&petal_size_marks(&ring->log)->wanted_bytes,
			  PETAL_RELAXED) > ring->config.data_bytes;
}

static void step(struct replica *d, struct daemon_ring *ring)
{
	struct daemon_reshape *reshape = &ring->reshape;
	struct petal_primary *primary = &ring->primary;

	if (primary->retention.carry.compaction.is_jammed &&
	    d->now_ns >= ring->grow_ns)
		grow(d, ring, "has no room for its consumers");
	/* An automatic ring grows for any clog: see sizing.c. */
	if (primary->retention.needs_longer_records &&
	    ring->config.full_order == 0 && d->now_ns >= ring->grow_ns)
		grow(d, ring,
		     "is full, and has a message that is too long to spill");
	if (replica_reconfigure_is_asked(ring) && d->now_ns >= ring->grow_ns)
		grow(d, ring, "is too small for a send of another shard");
	if (primary->retention.shrink.bytes != 0 &&
	    d->now_ns >= reshape->asked_ns + ASKED_NS)
		petal_shrink_end(primary);
	if (reshape->heir != 0 && !primary->deposed)
		step_down(d, ring);
	if (reshape->heir != 0 && primary->deposed) {
		propose_heir(d, ring);
	} else if (primary->is_paused && d->now_ns >= reshape->pause_ns) {
		replica_intake_open(ring);
		reshape->heir = 0;
	}
}

void replica_reconfigure_step(struct replica *d)
{
	DAEMON_EACH_AWAKE (d, i) {
		struct daemon_ring *ring = &d->rings[i];

		if (replica_slots_is_current(ring) &&
		    ring->role == DAEMON_PRIMARY)
			step(d, ring);
	}
}
