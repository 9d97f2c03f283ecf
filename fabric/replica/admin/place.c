/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the nodes that keep a ring. topology/place.h chooses among the nodes
 * that are up, by their failure domains and by the rings that they have. A ring
 * counts by its size, so a large one counts like many small ones.
 *
 * If no node of a third domain is up, a second host of a used domain gets the third place
 * (domains.h). A node that is away gets it instead if it has only just left, or if there is no such
 * host. The registry names neither its memory nor its disk, so it counts for no level until it has
 * joined as a learner (I10).
 */
#include "fabric/replica/admin/place.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/config/shape.h"
#include "fabric/replica/core/domains.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/core/roles.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/slow.h"
#include "shm/clock.h"
#include "topology/place.h"

#define MEET_NS PETAL_S(2)     /* nodes that are running have met by then */
#define ASK_NS PETAL_S(2)      /* between two questions for room */
#define KNOWN_NS PETAL_S(3)    /* an answer counts so long */
#define LAST_CHOICE (1u << 30) /* more rings than any node has */

static bool is_there(const struct replica *d, uint32_t node)
{
	return node == d->config.self ||
	       (d->peers[node].up && d->peers[node].inc[0] != '\0');
}

static bool are_siblings(const char *one, const char *other)
{
	char rings[2][PETAL_QUEUE_NAME_BYTES];

	petal_lanes_ring(one, rings[0]);
	petal_lanes_ring(other, rings[1]);
	return strcmp(rings[0], rings[1]) == 0;
}

/* @name: a new ring, or NULL. Its other shards outweigh all others, to spread the primaries. */
static uint32_t list_nodes(struct replica *d, const char *name,
			   struct petal_place_node *nodes)
{
	uint32_t count = 0;

	for (uint32_t i = 0; petal_member_at(&d->members, i) != NULL; i++) {
		const struct petal_member_node *line =
			petal_member_at(&d->members, i);
		struct petal_place_node *node = &nodes[count++];

		*node = (struct petal_place_node){ .node = line->node };
		memcpy(node->domain, line->domain, sizeof(node->domain));
		node->up = !replica_nodes_is_client(d, line->node) &&
			   is_there(d, line->node);
		if (replica_slow_is_shunned(d, line->node) ||
		    d->now_ns < d->peers[line->node].away_ns)
			node->rings = node->primaries = LAST_CHOICE;
		for (unsigned r = 0; r < d->slots_end; r++) {
			const struct daemon_ring *ring = &d->rings[r];

			if (!replica_slots_is_current(ring) ||
			    petal_ring_config_member(&ring->config,
						     line->node) < 0)
				continue;
			node->rings +=
				(uint32_t)(petal_shape_bytes(&ring->config) /
					   PETAL_LOG_DATA_BYTES_MIN);
			if (ring->config.primary == line->node)
				node->primaries +=
					name != NULL && are_siblings(
								name,
								ring->config
									.name)
						? DAEMON_RINGS_MAX
						: 1;
		}
	}
	return count;
}

/*
 * Takes the nodes out of the choice whose journals are too small for a ring.
 * The members in @stay remain; NULL: none.
 * Return: one of these nodes; 0: there is none.
 */
static uint32_t shut_out_small(const struct replica *d,
			       struct petal_place_node *nodes, uint32_t count,
			       uint64_t data_bytes,
			       const struct petal_ring_config *stay)
{
	uint32_t small = 0;

	for (uint32_t i = 0; i < count; i++) {
		uint32_t journal_kib = d->peers[nodes[i].node].journal_kib;

		if (!nodes[i].up || journal_kib == 0 ||
		    data_bytes >> 10 <= journal_kib / 2 ||
		    (stay != NULL &&
		     petal_ring_config_member(stay, nodes[i].node) >= 0))
			continue;
		nodes[i].up = false;
		small = nodes[i].node;
	}
	return small;
}

static uint32_t random_id(struct replica *d)
{
	uint32_t id;

	d->world.random(d, &id, sizeof(id));
	return id;
}

/* A restore needs the primary here. The first member is of this node's domain anyway. */
static void put_self_first(const struct replica *d,
			   struct petal_ring_config *config)
{
	int i = petal_ring_config_member(config, d->config.self);

	if (i > 0)
		config->members[i] = config->members[0];
	config->members[0] = d->config.self;
}

bool replica_place_is_early(const struct replica *d, bool is_new)
{
	uint64_t changed_ns = 0;
	unsigned count = 0;

	for (uint32_t i = 0; petal_member_at(&d->members, i) != NULL; i++) {
		uint32_t node = petal_member_at(&d->members, i)->node;

		if (replica_nodes_is_client(d, node))
			continue;
		count += is_there(d, node);
		if (d->peers[node].changed_ns > changed_ns)
			changed_ns = d->peers[node].changed_ns;
	}
	if (is_new && count < PETAL_LOG_MEMBERS - 1 &&
	    d->now_ns < changed_ns + MEET_NS)
		return true;
	return count < PETAL_LOG_MEMBERS && d->now_ns < d->started_ns + MEET_NS;
}

/* Takes a node out of the choice. */
static void shut_out(struct petal_place_node *nodes, uint32_t count,
		     uint32_t node)
{
	for (uint32_t i = 0; i < count; i++) {
		if (nodes[i].node == node)
			nodes[i].up = false;
	}
}

/* Return: whether any node has refused the ring. */
static bool shut_out_refusers(struct petal_place_node *nodes, uint32_t count,
			      const struct daemon_placing *placing)
{
	bool any = false;

	for (uint32_t i = 0; i < count; i++) {
		if (isclr(placing->refusers, nodes[i].node))
			continue;
		nodes[i].up = false;
		any = true;
	}
	return any;
}

/* Chooses members in three domains, or else on three hosts in two domains. */
static int choose(const struct replica *d, const struct petal_place_node *nodes,
		  uint32_t count, struct petal_place_policy policy,
		  struct petal_ring_config *config)
{
	struct petal_place_node left[PETAL_MEMBER_MAX];
	uint32_t *members = config->members;
	int err = petal_place_ring(nodes, count, config->id, &policy, members);

	if (err != -ENOTUNIQ)
		return err;
	memcpy(left, nodes, count * sizeof(*nodes));
	policy.allow_same_host = true;
	while (petal_place_ring(left, count, config->id, &policy, members) ==
	       0) {
		if (replica_domains_refusal(d, config, 2, members[2]) == NULL)
			return 0;
		shut_out(left, count, members[2]);
	}
	return err;
}

/*
 * Lets one node that is away take part in the choice, if that gives three members.
 * @most_ns: the longest absence
 */
static bool add_absent(const struct replica *d, struct petal_place_node *nodes,
		       uint32_t count, const struct petal_place_policy *policy,
		       uint64_t most_ns, struct petal_ring_config *config)
{
	for (uint32_t i = 0; i < count; i++) {
		if (nodes[i].up || replica_nodes_is_client(d, nodes[i].node) ||
		    replica_nodes_steady_ns(d, nodes[i].node) > most_ns)
			continue;
		nodes[i].up = true;
		if (petal_place_ring(nodes, count, config->id, policy,
				     config->members) == 0)
			return true;
		nodes[i].up = false;
	}
	return false;
}

/* The primary must be up. Its place goes to the member that leads the fewest rings. */
static void choose_primary(const struct replica *d,
			   const struct petal_place_node *nodes, uint32_t count,
			   uint32_t members[PETAL_LOG_MEMBERS])
{
	uint32_t absent = members[0], least = UINT32_MAX;
	unsigned best = 0;

	for (uint32_t i = 0; !is_there(d, absent) && i < count; i++) {
		for (unsigned n = 1; n < PETAL_LOG_MEMBERS; n++) {
			if (nodes[i].node != members[n] ||
			    nodes[i].primaries >= least)
				continue;
			least = nodes[i].primaries;
			best = n;
		}
	}
	members[0] = members[best];
	members[best] = absent;
}

static void draw_id(struct replica *d, struct petal_ring_config *config)
{
	while (config->id == 0 || replica_slots_by_id(d, config->id) != NULL)
		config->id = random_id(d);
}

/* Gives the members of a new ring their votes, if they are up. */
static void begin_epoch(const struct replica *d,
			struct petal_ring_config *config)
{
	config->epoch = 1;
	petal_ring_config_promise(config, 0);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct daemon_peer *peer = &d->peers[config->members[i]];
		bool is_self = config->members[i] == d->config.self;

		strcpy(config->incs[i], is_self ? d->inc : peer->inc);
		strcpy(config->disks[i], is_self ? d->disk : peer->disk);
		if (is_there(d, config->members[i]))
			continue;
		strcpy(config->incs[i], DAEMON_NO_INCARNATION);
		strcpy(config->disks[i], DAEMON_FORMER_NEVER);
	}
}

int replica_place_ring(struct replica *d, struct petal_ring_config *config,
		       const struct daemon_placing *placing,
		       uint32_t *ret_small)
{
	struct petal_place_node nodes[PETAL_MEMBER_MAX];
	struct petal_place_policy policy = {
		.allow_same_host = d->config.allow_same_host,
		.primary = ((config->is_sparse || placing->is_remote) &&
			    !config->is_restoring) ||
					   replica_nodes_is_client(
						   d, d->config.self)
				   ? 0
				   : d->config.self,
	};
	uint32_t count = list_nodes(d, config->name, nodes), small;
	int err;

	*ret_small = 0;
	draw_id(d, config);
	err = petal_place_ring(nodes, count, config->id, &policy,
			       config->members);
	if (err < 0 &&
	    !add_absent(d, nodes, count, &policy, d->config.member_out_ns,
			config) &&
	    choose(d, nodes, count, policy, config) < 0 &&
	    !add_absent(d, nodes, count, &policy, UINT64_MAX, config))
		return err;
	small = shut_out_small(d, nodes, count, petal_shape_bytes(config),
			       NULL);
	if (small != 0 && choose(d, nodes, count, policy, config) < 0) {
		*ret_small = small;
		return -EINVAL;
	}
	if (shut_out_refusers(nodes, count, placing) &&
	    choose(d, nodes, count, policy, config) < 0)
		return -ENOMEM;
	choose_primary(d, nodes, count, config->members);
	if (config->is_restoring)
		put_self_first(d, config);
	config->primary = config->members[0];
	begin_epoch(d, config);
	return 0;
}

void replica_place_beside(const struct daemon_ring *ring,
			  struct petal_ring_config *config)
{
	draw_id(ring->daemon, config);
	memcpy(config->members, ring->config.members, sizeof(config->members));
	config->primary = ring->config.primary;
	begin_epoch(ring->daemon, config);
}

static uint64_t kept_bytes(const struct daemon_ring *ring)
{
	return ring->role == DAEMON_PRIMARY
		       ? ring->primary.accepted.pos - ring->primary.trim_pos
		       : 0;
}

/* Whether a node is about to get the ring, so that its load does not show the ring yet. */
static bool is_coming(const struct daemon_ring *ring, uint32_t node)
{
	int i = petal_ring_config_member(&ring->config, node);

	return ring->replace_to == node ||
	       (i >= 0 && !ring->primary.replication.members[i].whole);
}

static struct petal_shelves_counts packs_of(const struct daemon_ring *ring)
{
	return ring != NULL && ring->role == DAEMON_PRIMARY
		       ? petal_shelves_total(&ring->primary)
		       : (struct petal_shelves_counts){ 0 };
}

/* The bytes of the packs that a node has yet to get, if it is or becomes a member. */
static uint64_t lacked_bytes(const struct daemon_ring *ring, uint32_t node,
			     uint64_t lost)
{
	const struct petal_shelves_counts all = packs_of(ring);
	int i = all.packs == 0 ? -1
			       : petal_ring_config_member(&ring->config, node);
	uint64_t missing;

	if (i < 0)
		return all.bytes;
	missing = MIN(ring->primary.replication.members[i].packs.missing,
		      all.packs);
	return (missing - MIN(missing, lost)) * (all.bytes / all.packs);
}

uint64_t replica_place_disk_bytes(const struct daemon_ring *ring)
{
	return packs_of(ring).bytes +
	       petal_journal_bases_ring_bytes(ring->config.data_bytes);
}

uint64_t replica_place_disk_room(struct replica *d)
{
	return d->hang.is_hung ? 0 : d->world.packs.room(d);
}

bool replica_place_knows_room(const struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;

	if (packs_of(ring).bytes == 0)
		return true;
	if (d->asked_room_ns != 0 && d->now_ns < d->asked_room_ns + ASK_NS)
		return d->now_ns >= d->asked_room_ns + DAEMON_PLACE_ANSWER_NS;
	d->asked_room_ns = d->now_ns;
	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node = d->config.nodes[i].member.node;

		if (d->peers[node].up && d->peers[node].version != 0)
			replica_send_room(d, node, 0, 0, NULL);
	}
	return false;
}

bool replica_place_has_room(struct replica *d,
			    const struct petal_ring_config *config,
			    uint32_t node, uint64_t lost)
{
	const struct daemon_ring *own = replica_slots_by_id(d, config->id);
	const struct daemon_peer *peer = &d->peers[node];
	uint64_t own_bytes = own == NULL ? 0 : kept_bytes(own),
		 coming_bytes = 0;
	uint64_t pack_bytes = lacked_bytes(own, node, lost);
	const bool has_packs = pack_bytes > 0;
	int member = petal_ring_config_member(config, node);

	if (member >= 0)
		return !has_packs ||
		       pack_bytes <= own->primary.replication.members[member]
					     .packs.free_bytes;
	if (d->now_ns < peer->no_room_ns)
		return false;
	/* Once it has been asked, the node has taken the ring's reserve from its room. */
	if (has_packs && own->replace_to != node)
		pack_bytes = replica_place_disk_bytes(own);
	/* The load of a former member has this ring already. */
	if (!peer->known || replica_former_find(config, node) >= 0)
		return true;
	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_ring *ring = &d->rings[i];

		if (!replica_slots_is_current(ring) || ring == own ||
		    ring->role != DAEMON_PRIMARY)
			continue;
		if (is_coming(ring, node))
			coming_bytes += kept_bytes(ring);
		if (ring->replace_to == node ||
		    petal_ring_config_member(&ring->config, node) >= 0)
			pack_bytes += lacked_bytes(ring, node, 0);
	}
	if (has_packs && peer->pack_room_ns != 0 &&
	    d->now_ns < peer->pack_room_ns + KNOWN_NS &&
	    pack_bytes > peer->pack_room_bytes)
		return false;
	/* An empty ring needs no room, and a single ring may use the whole journal. */
	return own_bytes < PETAL_JOURNAL_BLOCK_BYTES ||
	       (peer->quota.load_parts == 0 && coming_bytes == 0) ||
	       petal_quota_has_room(&peer->quota,
				    (uint64_t)peer->journal_kib << 10,
				    own_bytes + coming_bytes);
}

/* The conditions of one search for a spare node. */
struct search {
	bool needs_room;
	bool shares_domain;
};

static uint32_t find_spare(struct replica *d,
			   const struct petal_ring_config *config,
			   uint32_t leaves, struct search search)
{
	struct petal_place_node nodes[PETAL_MEMBER_MAX];
	struct petal_place_policy policy = {
		.allow_same_host = d->config.allow_same_host ||
				   search.shares_domain,
		.primary = d->config.self,
	};
	int place = petal_ring_config_member(config, leaves);
	uint32_t count = list_nodes(d, NULL, nodes);
	uint32_t members[PETAL_PLACE_MEMBERS];

	shut_out_small(d, nodes, count, config->data_bytes, config);
	for (uint32_t i = 0; i < count; i++) {
		uint32_t node = nodes[i].node;

		/* A member that stays occupies its domain, even while it is away. */
		if (petal_ring_config_member(config, node) >= 0)
			nodes[i].up = node != leaves;
		else if ((search.needs_room &&
			  !replica_place_has_room(d, config, node, 0)) ||
			 (search.shares_domain &&
			  (place < 0 ||
			   replica_domains_refusal(d, config, (unsigned)place,
						   node) != NULL)))
			nodes[i].up = false;
	}
	memcpy(policy.keep, config->members, sizeof(policy.keep));
	if (petal_place_ring(nodes, count, config->id, &policy, members) < 0)
		return 0;
	for (unsigned i = 0; i < PETAL_PLACE_MEMBERS; i++) {
		if (petal_ring_config_member(config, members[i]) < 0)
			return members[i];
	}
	return 0;
}

/* Each ring of a lost node asks each second, and the search reads all rings. */
static bool has_three_nodes(const struct replica *d, uint32_t leaves)
{
	unsigned count = 0;

	for (uint32_t i = 0; petal_member_at(&d->members, i) != NULL; i++) {
		uint32_t node = petal_member_at(&d->members, i)->node;

		count += node != leaves && is_there(d, node) &&
			 !replica_nodes_is_client(d, node);
	}
	return count >= PETAL_LOG_MEMBERS;
}

uint32_t replica_place_spare(struct replica *d,
			     const struct petal_ring_config *config,
			     uint32_t leaves)
{
	static const struct search searches[] = {
		{ .needs_room = true },
		{ .needs_room = false },
		{ .needs_room = true, .shares_domain = true },
		{ .needs_room = false, .shares_domain = true },
	};
	uint32_t spare = 0;

	if (!has_three_nodes(d, leaves))
		return 0;
	for (unsigned i = 0;
	     spare == 0 && i < sizeof(searches) / sizeof(searches[0]); i++)
		spare = find_spare(d, config, leaves, searches[i]);
	return spare;
}
