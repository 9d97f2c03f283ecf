/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The registry of fabric/registry/registry.h, as Raft shows it to a node. There is one log of
 * changes, and each node knows a prefix of it. A leader needs a majority of voters that it reaches,
 * and whose disks work. A node may believe in a former leader, and a swap may end with an unknown
 * outcome.
 *
 * The log is never lost, even with the disks of most voters, except after sim_block_registry().
 * voters.c tests a voter without a log.
 */
#include "tests/sim/private.h"

#include <sys/param.h>

#include "fabric/config/votes.h"
#include "fabric/front/store.h"
#include "fabric/replica/balance/balance.h"
#include "fabric/replica/storage/spill.h"
#include "fabric/replica/core/former.h"

#define TICK_NS PETAL_MS(75)
#define ELECTION_NS PETAL_MS(300)
#define NODES_KEY SIM_RINGS_MAX
#define VALUE_KEY (NODES_KEY + 1) /* the first one */
#define OTHER_KEY SIM_KEYS

struct swap {
	uint64_t life, expected, cookie;
	unsigned key;
	uint32_t length;
	char value[PETAL_REGISTRY_VALUE_MAX];
};

static struct sim_node *node_of(struct petal_registry *registry)
{
	return (struct sim_node *)registry;
}

static unsigned value_key_of(const char *key)
{
	for (unsigned i = 0; i < SIM_VALUES; i++) {
		char *known = sim_current->value_keys[i];

		if (known[0] == '\0')
			strcpy(known, key);
		if (strcmp(known, key) == 0)
			return VALUE_KEY + i;
	}
	sim_fail(sim_current, "the registry has no room for '%s'", key);
}

/* NULL: it is the key of no ring. */
static const char *ring_name_of(const char *key)
{
	const size_t length = strlen(PETAL_RING_CONFIG_PREFIX);

	return strncmp(key, PETAL_RING_CONFIG_PREFIX "r", length + 1) == 0
		       ? key + length
		       : NULL;
}

/* A name gets its place when a node first tries to write it. */
static void add_key(const char *key)
{
	const char *name = ring_name_of(key);

	if (name != NULL && sim_shards_find(sim_current, name) == SIM_NO_RING)
		sim_shards_add(sim_current, name);
}

static unsigned key_of(const char *key)
{
	if (ring_name_of(key) != NULL)
		return MIN(sim_shards_find(sim_current, ring_name_of(key)),
			   OTHER_KEY);
	if (strncmp(key, FRONT_STORE_PREFIX, strlen(FRONT_STORE_PREFIX)) == 0 ||
	    strcmp(key, DAEMON_SPILL_KEY) == 0 ||
	    strcmp(key, DAEMON_AHEAD_FILLER_KEY) == 0 ||
	    strcmp(key, REGISTRY_RECOVERY_KEY) == 0 ||
	    strcmp(key, DAEMON_BALANCE_KEY) == 0)
		return value_key_of(key);
	return strcmp(key, PETAL_NODES_KEY) == 0 ? NODES_KEY : OTHER_KEY;
}

/* A read of such a key takes no place. */
static bool was_never_written(const char *key)
{
	for (unsigned i = 0; i < SIM_VALUES; i++) {
		if (strcmp(sim_current->value_keys[i], key) == 0)
			return false;
	}
	return strcmp(key, DAEMON_BALANCE_KEY) == 0 ||
	       strcmp(key, REGISTRY_RECOVERY_KEY) == 0 ||
	       strncmp(key, FRONT_STORE_PREFIX, strlen(FRONT_STORE_PREFIX)) ==
		       0;
}

static bool takes_part(const struct sim_node *node)
{
	enum sim_disk disk = node->drive.state;

	return node->view.is_open && !node->is_suspended &&
	       !node->drive.directory.is_old &&
	       (disk == SIM_DISK_WELL || disk == SIM_DISK_SLOW) &&
	       petal_nodes_find(&node->sim->list, node->id) != NULL;
}

static bool reaches(const struct sim *sim, uint32_t a, uint32_t b)
{
	return a != 0 && takes_part(&sim->nodes[a]) &&
	       takes_part(&sim->nodes[b]) && !sim->nodes[a].view.barred[b] &&
	       !sim->nodes[b].view.barred[a] &&
	       (a == b ||
		!(sim->nodes[a].is_blocked || sim->nodes[b].is_blocked)) &&
	       !petal_link_is_cut(sim->links[a][b]) &&
	       !petal_link_is_cut(sim->links[b][a]);
}

static bool may_lead(const struct sim *sim, uint32_t id)
{
	const struct petal_config_node *self = petal_nodes_find(&sim->list, id);
	unsigned voters = 0, there = 0;

	if (self == NULL || !self->votes ||
	    sim->nodes[id].drive.directory.joins)
		return false;
	for (unsigned i = 0; i < sim->list.count; i++) {
		const struct petal_config_node *other = &sim->list.at[i];
		uint32_t node = other->member.node;

		voters += other->votes;
		there += other->votes && reaches(sim, id, node) &&
			 !sim->nodes[node].drive.directory.joins;
	}
	return 2 * there > voters;
}

static void learn(struct sim_node *node, uint64_t revision)
{
	struct sim_view *view = &node->view;

	while (view->revision < revision) {
		unsigned key = node->sim->entries.at[view->revision++].key;

		if (view->revision > view->versions[key])
			view->versions[key] = view->revision;
		view->has_changed = true;
	}
	if (revision > node->drive.directory.revision)
		node->drive.directory.revision = revision;
	if (view->has_changed)
		sim_node_wake(node);
}

/* A follower hears of the leader, and may get only a part of what it lacks. */
static void follow(void *arg, const void *bytes, size_t length)
{
	struct sim_node *node = arg;
	struct sim *sim = node->sim;
	uint64_t lacks = sim->entries.count - node->view.revision;

	(void)bytes;
	(void)length;
	if (!reaches(sim, sim->leader, node->id) ||
	    (node->drive.state == SIM_DISK_SLOW && sim_dice(sim, 3) != 0))
		return;
	node->view.leader = sim->leader;
	if (lacks == 0 && node->drive.directory.joins &&
	    sim_dice(sim, 4) == 0) {
		node->drive.directory.joins = false;
		node->view.has_changed = true;
	}
	learn(node, sim->entries.count - (lacks > 1 && sim_dice(sim, 3) == 0
						  ? sim_dice(sim, lacks)
						  : 0));
}

static void elect(struct sim *sim)
{
	uint32_t first = (uint32_t)sim_dice(sim, SIM_NODES);

	for (uint32_t i = 0; i < SIM_NODES; i++) {
		struct sim_node *node =
			&sim->nodes[1 + (first + i) % SIM_NODES];

		if (!may_lead(sim, node->id))
			continue;
		sim->leader = node->view.leader = node->id;
		sim->elect_ns = 0;
		sim_tell(sim, "registry: n%u leads", node->id);
		learn(node, sim->entries.count);
		return;
	}
}

static void tick(void *arg, const void *bytes, size_t length)
{
	struct sim *sim = arg;

	if (sim->leader != 0 && !may_lead(sim, sim->leader)) {
		sim->leader = 0;
		sim->elect_ns = sim_now_ns(sim) + sim_dice(sim, ELECTION_NS);
	}
	if (sim->leader == 0 && sim_now_ns(sim) >= sim->elect_ns)
		elect(sim);
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		struct sim_node *node = &sim->nodes[id];

		if (reaches(sim, sim->leader != 0 ? sim->leader : id, id))
			node->reached_ns = sim_now_ns(sim);
		else
			node->missed_ns = sim_now_ns(sim);
		if (reaches(sim, sim->leader, id))
			follow(node, bytes, length);
		/* On a hung disk, a copy stands still. */
		else if (node->view.leader != 0 && !node->is_suspended &&
			 node->drive.state != SIM_DISK_HUNG &&
			 sim_dice(sim, 3) == 0)
			node->view.leader = 0;
	}
	sim_after(sim, TICK_NS, tick, sim, 0);
}

/* A warning only grows, until an operator confirms it. */
static void check_warning(struct sim_ring *ring)
{
	const struct petal_ring_config *c = &ring->config;
	const struct petal_ring_config_loss *before = &ring->warning;

	if (c->recovering)
		return;
	SIM_EXPECT(ring->sim,
		   c->loss.epoch >= before->epoch &&
			   (before->epoch <= ring->confirmed_epoch ||
			    c->loss.lsn <= before->lsn),
		   "r%u erases its warning of epoch %u", ring->index,
		   before->epoch);
	SIM_EXPECT(ring->sim,
		   !c->is_loss_confirmed ||
			   c->loss.epoch <= ring->confirmed_epoch,
		   "r%u has a confirmed loss that no operator has seen",
		   ring->index);
	ring->warning = c->loss;
}

static void note_given_up(struct sim_ring *ring,
			  const struct petal_ring_config *before, unsigned i)
{
	if (strcmp(ring->config.incs[i], DAEMON_LOST_INCARNATION) != 0 ||
	    ring->config.members[i] != before->members[i])
		ring->given_up[i][0] = '\0';
	else if (strcmp(before->incs[i], DAEMON_LOST_INCARNATION) != 0)
		strcpy(ring->given_up[i], before->incs[i]);
}

static void note_ring(struct sim *sim, const struct swap *swap)
{
	struct sim_ring *ring = &sim->rings[swap->key];
	struct petal_ring_config *c = &ring->config;
	const char *name = ring->name;
	struct petal_ring_config before;

	if (!ring->exists && ring->deleted != 0 && swap->length > 0)
		sim_shards_renew(ring);
	before = *c;
	ring->exists = swap->length > 0;
	if (!ring->exists) {
		ring->deleted = sim->entries.count;
		sim_tell(sim, "registry: %s is deleted", name);
		return;
	}
	SIM_EXPECT(sim,
		   petal_ring_config_parse(name, swap->value, swap->length,
					   sim->entries.count, c) == 0,
		   "a node writes a value of %s that nobody can read", name);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (ring->formers[i] != 0)
			ring->arrived = sim->entries.count;
		ring->formers[i] = replica_former_of(c, i);
		note_given_up(ring, &before, i);
		if (strcmp(c->incs[i], DAEMON_LOST_INCARNATION) == 0 &&
		    ring->given_up[i][0] == '\0')
			sim->nodes[c->members[i]].returned[ring->index] =
				c->epoch;
	}
	sim_tell(
		sim,
		"registry: %s epoch %u %s at n%u; n%u %.4s %.4s, n%u %.4s %.4s, "
		"n%u %.4s %.4s",
		name, c->epoch, petal_ring_config_state(c), c->primary,
		c->members[0], c->incs[0], c->disks[0], c->members[1],
		c->incs[1], c->disks[1], c->members[2], c->incs[2],
		c->disks[2]);
	SIM_EXPECT(sim,
		   c->epoch == before.epoch + 1 ||
			   (c->epoch > before.epoch && c->is_restoring) ||
			   (c->epoch == before.epoch &&
			    c->primary == before.primary),
		   "I2: an epoch of %s gets a second primary", name);
	SIM_EXPECT(sim,
		   c->epoch > before.epoch || before.recovering ||
			   (!c->recovering &&
			    c->sealed.lsn == before.sealed.lsn),
		   "I9: an epoch of %s is sealed twice", name);
	SIM_EXPECT(
		sim,
		c->source != PETAL_RING_CONFIG_DISKS || !c->recovering ||
			c->level.least >= PETAL_LEVEL_DISK2 ||
			ring->lost_memories >= 2 || ring->accepts_loss,
		"%s is recovered from disks, and two members have their memory",
		name);
	SIM_EXPECT(sim,
		   c->recovering || ring->lost_epoch == 0 ||
			   c->loss.epoch > ring->lost_epoch,
		   "%s opens without records of epoch %u, and does not say so",
		   name, ring->lost_epoch);
	check_warning(ring);
	sim_heal_check_members(ring);
	sim_shards_check(ring, &before);
	if (sim->options.service != NULL)
		sim->options.service->notice(ring, &before);
	sim_programs_wake(ring);
}

/* Return: 0, or -PETAL_ECONFLICT. */
static int apply(struct sim *sim, const struct swap *swap,
		 uint64_t *ret_version)
{
	*ret_version = swap->key == OTHER_KEY ? 0 : sim->versions[swap->key];
	if (swap->key == OTHER_KEY || *ret_version != swap->expected)
		return -PETAL_ECONFLICT;
	*SIM_PUSH(sim->entries) = (struct sim_entry){
		swap->key, swap->length,
		memcpy(calloc(1, swap->length + 1), swap->value, swap->length)
	};
	*ret_version = sim->entries.count;
	sim->versions[swap->key] = swap->length > 0 ? *ret_version : 0;
	if (swap->key == NODES_KEY) {
		const struct petal_nodes before = sim->list;

		assert_ok(petal_nodes_parse(swap->value, swap->length,
					    &sim->list));
		sim_tell(sim, "registry: the list has %u nodes",
			 sim->list.count);
		sim_heal_check_votes(sim, &before);
	} else if (swap->key < SIM_RINGS_MAX) {
		note_ring(sim, swap);
	}
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		if (sim->nodes[id].view.is_open && sim_dice(sim, 2) == 0)
			sim_after(sim, sim_dice(sim, PETAL_MS(5)), follow,
				  &sim->nodes[id], 0);
	}
	sim_check(sim, NULL);
	return 0;
}

static void decide(void *arg, const void *bytes, size_t length)
{
	struct sim_node *node = arg;
	struct sim *sim = node->sim;
	const struct swap *swap = bytes;
	struct petal_registry_event event = { .type = PETAL_REGISTRY_APPLIED,
					      .status = -PETAL_EUNKNOWN,
					      .cookie = swap->cookie };
	bool is_there = node->life == swap->life && node->view.is_open;

	(void)length;
	if (is_there && sim->leader == node->id && may_lead(sim, node->id)) {
		event.status = apply(sim, swap, &event.version);
		learn(node, sim->entries.count);
	} else if (sim->leader == node->id && sim_dice(sim, 2) == 0) {
		/* A majority has got the change, and the next leader has it. */
		apply(sim, swap, &event.version);
		sim->leader = 0;
	}
	if (is_there) {
		*SIM_PUSH(node->view.events) = event;
		sim_node_wake(node);
	}
}

static int registry_cas(struct petal_registry *self, const char *key,
			uint64_t expected, const void *value, uint32_t length,
			uint64_t cookie)
{
	struct sim_node *node = node_of(self);
	struct sim *sim = node->sim;
	uint64_t most_ns = takes_part(node) &&
					   node->drive.state == SIM_DISK_WELL
				   ? PETAL_MS(3)
				   : ELECTION_NS;
	struct swap swap = { node->life, expected, cookie, 0, length, "" };

	add_key(key);
	swap.key = key_of(key);
	if (node->view.leader != node->id)
		return -PETAL_ENOTLEADER;
	memcpy(swap.value, value, length);
	return petal_kernel_after(sim->kernel,
				  PETAL_US(200) + sim_dice(sim, most_ns),
				  decide, node, &swap,
				  offsetof(struct swap, value) + length);
}

bool sim_registry_has_events(const struct sim_node *node)
{
	return node->view.is_open &&
	       (node->view.has_changed || node->view.events.count > 0);
}

static int registry_poll(struct petal_registry *self,
			 struct petal_registry_event *events, unsigned max)
{
	struct sim_view *view = &node_of(self)->view;
	size_t count = view->events.count < max ? view->events.count : max;

	if (count > 0) {
		memcpy(events, view->events.at, count * sizeof(*events));
		view->events.count -= count;
		memmove(view->events.at, view->events.at + count,
			view->events.count * sizeof(*events));
	}
	if (count < max && view->has_changed) {
		view->has_changed = false;
		events[count++] = (struct petal_registry_event){
			.type = PETAL_REGISTRY_CHANGED
		};
	}
	return (int)count;
}

static const struct sim_entry *find(const struct sim_node *node, unsigned key)
{
	uint64_t version = key == OTHER_KEY ? 0 : node->view.versions[key];
	const struct sim_entry *entry =
		version == 0 ? NULL : &node->sim->entries.at[version - 1];

	return entry == NULL || entry->length == 0 ? NULL : entry;
}

static int registry_get(struct petal_registry *self, const char *key,
			void *value, uint32_t size, uint32_t *ret_length,
			uint64_t *ret_version)
{
	const struct sim_entry *entry =
		was_never_written(key) ? NULL
				       : find(node_of(self), key_of(key));

	if (entry == NULL)
		return -ENOENT;
	if (value != NULL && entry->length > size)
		return -EMSGSIZE;
	if (value != NULL)
		memcpy(value, entry->value, entry->length);
	if (ret_length != NULL)
		*ret_length = entry->length;
	if (ret_version != NULL)
		*ret_version = node_of(self)->view.versions[entry->key];
	return 0;
}

static int registry_each(struct petal_registry *self, const char *prefix,
			 petal_registry_visit visit, void *arg)
{
	int outcome = 0;

	for (unsigned i = 0; outcome == 0 && i < SIM_RINGS_MAX; i++) {
		const struct sim_entry *entry = find(node_of(self), i);
		char key[PETAL_REGISTRY_KEY_MAX + 1];

		if (entry == NULL)
			continue;
		snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s",
			 sim_current->rings[i].name);
		if (strncmp(key, prefix, strlen(prefix)) == 0)
			outcome = visit(arg, key, entry->value, entry->length,
					node_of(self)->view.versions[i]);
	}
	for (unsigned i = VALUE_KEY; outcome == 0 && i < SIM_KEYS; i++) {
		const struct sim_entry *entry = find(node_of(self), i);
		const char *key = sim_current->value_keys[i - VALUE_KEY];

		if (entry != NULL && strncmp(key, prefix, strlen(prefix)) == 0)
			outcome = visit(arg, key, entry->value, entry->length,
					node_of(self)->view.versions[i]);
	}
	return outcome;
}

static uint32_t registry_leader(struct petal_registry *self)
{
	return node_of(self)->view.leader;
}

static void registry_status(struct petal_registry *self,
			    struct petal_registry_status *ret_status)
{
	*ret_status = (struct petal_registry_status){
		.leader = node_of(self)->view.leader,
		.revision = node_of(self)->view.revision,
	};
}

/* Hints only make an election earlier, and its time is random here. */
static void registry_hint(struct petal_registry *self, uint32_t node)
{
	(void)self;
	(void)node;
}

/* A member fetches a caller's later list, even if one bars the other: see generation.h. */
static void registry_meet(struct petal_registry *self, uint32_t id)
{
	struct sim *sim = node_of(self)->sim;
	struct sim_node *node = &sim->nodes[id];
	uint64_t version = node_of(self)->view.versions[NODES_KEY];

	if (!node->view.is_open ||
	    !(node->view.barred[node_of(self)->id] ||
	      node_of(self)->view.barred[id]) ||
	    petal_link_is_cut(sim->links[node_of(self)->id][id]) ||
	    node->view.versions[NODES_KEY] >= version)
		return;
	node->view.versions[NODES_KEY] = version;
	node->view.has_changed = true;
	sim_node_wake(node);
}

/* A bar on the member itself does not affect Raft. */
static void registry_bar(struct petal_registry *self, uint32_t node,
			 bool is_barred)
{
	node_of(self)->view.barred[node] = is_barred &&
					   node != node_of(self)->id;
}

/* Each follower gets all that it lacks here. */
static void registry_doubt(struct petal_registry *self)
{
	(void)self;
}

static bool registry_joins(struct petal_registry *self)
{
	return node_of(self)->drive.directory.joins;
}

static unsigned registry_awaited(struct petal_registry *self,
				 uint32_t ret_nodes[PETAL_REGISTRY_VOTERS_MAX])
{
	const struct sim_node *node = node_of(self);
	const struct petal_nodes *list = &node->sim->list;
	unsigned count = 0;

	for (unsigned i = 0; registry_joins(self) && i < list->count; i++) {
		uint32_t id = list->at[i].member.node;

		if (list->at[i].votes && !reaches(node->sim, id, node->id))
			ret_nodes[count++] = id;
	}
	return count;
}

static bool registry_began(const struct petal_registry *self)
{
	return ((const struct sim_node *)self)->view.began;
}

void sim_block_registry(struct sim *sim, uint32_t node, bool is_blocked)
{
	sim_tell(sim, "* the registry's port of n%u is %s", node,
		 is_blocked ? "blocked" : "open");
	sim->nodes[node].is_blocked = is_blocked;
	sim->forgets = true;
}

/* Drops the changes that no running node has, and records the recovery. */
static void fork_history(struct sim *sim)
{
	const unsigned key = key_of(REGISTRY_RECOVERY_KEY);
	struct registry_recoveries *list = calloc(1, sizeof(*list));
	uint64_t kept = 0;

	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		if (sim->nodes[id].view.is_open)
			kept = MAX(kept,
				   sim->nodes[id].drive.directory.revision);
	}
	sim_tell(sim, "registry: %" PRIu64 " changes are lost",
		 sim->entries.count - kept);
	while (sim->entries.count > kept)
		free(sim->entries.at[--sim->entries.count].value);
	memset(sim->versions, 0, sizeof(sim->versions));
	for (uint64_t i = 0; i < kept; i++) {
		const struct sim_entry *entry = &sim->entries.at[i];

		sim->versions[entry->key] = entry->length > 0 ? i + 1 : 0;
		if (entry->key == key)
			memcpy(list->at + 1, entry->value,
			       sizeof(*list) - sizeof(list->at[0]));
	}
	list->at[0] =
		(struct registry_recovery){ .revision = kept + 1, .era = 1 };
	*SIM_PUSH(sim->entries) =
		(struct sim_entry){ key, sizeof(*list), (char *)list };
	sim->versions[key] = kept + 1;
}

static int registry_begin(struct petal_registry *self)
{
	if (!registry_joins(self))
		return -EALREADY;
	if (node_of(self)->sim->forgets)
		fork_history(node_of(self)->sim);
	node_of(self)->drive.directory.joins = false;
	node_of(self)->view.has_changed = true;
	return 0;
}

static void registry_last_word(struct petal_registry *self,
			       void (*say)(void *arg), void *arg)
{
	node_of(self)->view.last_word = say;
	node_of(self)->view.last_arg = arg;
}

static void registry_close(struct petal_registry *self)
{
	if (self == NULL)
		return;
	free(node_of(self)->view.events.at);
	node_of(self)->view = (struct sim_view){ 0 };
}

const struct replica_registry sim_registry = {
	.poll = registry_poll,
	.cas = registry_cas,
	.get = registry_get,
	.each = registry_each,
	.leader = registry_leader,
	.status = registry_status,
	.meet = registry_meet,
	.miss = registry_hint,
	.admit = registry_hint,
	.bar = registry_bar,
	.doubt = registry_doubt,
	.joins = registry_joins,
	.awaited = registry_awaited,
	.began = registry_began,
	.begin = registry_begin,
	.last_word = registry_last_word,
	.close = registry_close,
};

/*
 * A node begins with a snapshot, which may be much older than what it knew before. Only its list of
 * nodes is the latest one that it had.
 */
void sim_registry_open(struct sim_node *node)
{
	struct sim_directory *directory = &node->drive.directory;
	struct sim *sim = node->sim;
	const struct petal_config_node *listed =
		petal_nodes_find(&sim->list, node->id);

	/* A process that starts again does not lead. */
	if (sim->leader == node->id)
		sim->leader = 0;
	node->view = (struct sim_view){ .is_open = true,
					.began = !directory->has_registry,
					.has_changed = true };
	if (!directory->has_registry)
		directory->joins = sim_now_ns(sim) > 0 && listed != NULL &&
				   listed->votes;
	directory->has_registry = true;
	/* A member that waits for the others still fetches their list: see generation.h. */
	for (uint64_t i = 0;
	     i < (directory->is_old ? sim->entries.count : directory->revision);
	     i++) {
		if (sim->entries.at[i].key == NODES_KEY)
			node->view.versions[NODES_KEY] = i + 1;
	}
	if (sim_dice(sim, 2) == 0)
		learn(node, sim_dice(sim, 2) == 0
				    ? directory->revision
				    : sim_dice(sim, directory->revision + 1));
	node->d->registry = (struct petal_registry *)node;
}

void sim_registry_begin(struct sim *sim)
{
	struct petal_nodes *list = &sim->list;

	list->generation = 1;
	list->last = list->count = sim->options.nodes;
	for (unsigned i = 0; i < list->count; i++) {
		list->at[i] = sim->nodes[i + 1].place;
		/* The number of voters is odd. */
		list->at[i].votes = sim->options.zones == NULL &&
				    i < ((list->count - 1) | 1);
	}
	if (sim->options.zones != NULL)
		petal_votes_give(list->at, list->count);
	sim_after(sim, 0, tick, sim, 0);
}

/*
 * Nodes parse the same values again and again, which would take a sixth of a history's time. So the
 * program is linked with --wrap for the parser, and keeps its latest results.
 */
/* NOLINTBEGIN(*-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
__typeof__(petal_ring_config_parse) __real_petal_ring_config_parse,
	__wrap_petal_ring_config_parse;

int __wrap_petal_ring_config_parse(const char *name, const void *value,
				   uint32_t length, uint64_t version,
				   struct petal_ring_config *ret_config)
{
	static struct parsed {
		struct petal_ring_config config;
		uint32_t length;
		char value[PETAL_REGISTRY_VALUE_MAX];
	} latest[64];
	struct parsed *p = &latest[version % 64];
	int err;

	if (length > 0 && p->length == length && p->config.version == version &&
	    strcmp(p->config.name, name) == 0 &&
	    memcmp(p->value, value, length) == 0) {
		*ret_config = p->config;
		return 0;
	}
	err = __real_petal_ring_config_parse(name, value, length, version,
					     ret_config);
	if (err == 0 && length <= sizeof(p->value)) {
		p->config = *ret_config;
		p->length = length;
		memcpy(p->value, value, length);
	}
	return err;
}
/* NOLINTEND(*-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
