/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Follows the list of nodes in the registry (fabric/registry/nodes.h). Until the
 * nodes change for the first time, there is no such list, and that of petald.conf
 * counts. The addresses of this node itself are always those of its petald.conf.
 *
 * A new node has no vote in the registry. When it has all keys, it asks for one.
 * So a node that was added, and never starts, cannot be missing in a majority.
 *
 * The registry's leader gives the vote of a node that stays away to a healthy one, in one change of
 * the list. Rejected: a node without a vote takes it, because a cut between only these two nodes
 * would make a working voter look lost.
 */
#include "fabric/replica/cluster/nodes.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "fabric/config/votes.h"
#include "fabric/replica/cluster/peers.h"
#include "fabric/replica/core/roles.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slow.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/cluster/voters.h"
#include "shm/clock.h"

#define VOTE_NS PETAL_S(1)

int replica_nodes_read(struct replica *d, struct petal_nodes *ret_list,
		       uint64_t *ret_version)
{
	char value[PETAL_REGISTRY_VALUE_MAX];
	uint32_t length;

	*ret_version = 0;
	if (d->world.registry.get(d->registry, PETAL_NODES_KEY, value,
				  sizeof(value), &length, ret_version) == 0)
		return petal_nodes_parse(value, length, ret_list);
	petal_nodes_begin(ret_list, &d->config);
	return 0;
}

static const struct petal_config_node *find(const struct petal_config *config,
					    uint32_t node)
{
	for (unsigned i = 0; i < config->node_count; i++) {
		if (config->nodes[i].member.node == node)
			return &config->nodes[i];
	}
	return NULL;
}

static bool is_same(const struct petal_config_node *one,
		    const struct petal_config_node *other)
{
	return strcmp(one->member.name, other->member.name) == 0 &&
	       strcmp(one->member.domain, other->member.domain) == 0 &&
	       petal_nodes_is_same_place(one, other);
}

static bool is_in_file(const struct replica *d, const struct petal_nodes *list)
{
	for (unsigned i = 0; i < list->count; i++) {
		const struct petal_config_node *node =
			find(&d->config, list->at[i].member.node);

		if (node == NULL || !is_same(node, &list->at[i]) ||
		    node->is_client != list->at[i].is_client)
			return false;
	}
	return list->count == d->config.node_count;
}

/* Logs what is new, and lets the membership know it. */
static void meet(struct replica *d, const struct petal_config_node *node)
{
	const struct petal_config_node *known =
		find(&d->config, node->member.node);

	if (known != NULL && is_same(known, node))
		return;
	replica_say(d, DAEMON_NOTICE,
		    known == NULL ? "node %" PRIu32 " '%s' belongs to the "
				    "cluster now, at %s"
				  : "node %" PRIu32 " '%s' has moved to %s",
		    node->member.node, node->member.name, node->member.address);
	replica_peers_put(d, &node->member);
}

/* Logs which nodes have left, and lets the membership know it. */
static void part(struct replica *d, const struct petal_nodes *list)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		const struct petal_member_node *node =
			&d->config.nodes[i].member;

		if (petal_nodes_find(list, node->node) != NULL)
			continue;
		replica_say(d, DAEMON_NOTICE,
			    "node %" PRIu32 " '%s' does not belong to the "
			    "cluster any more",
			    node->node, node->name);
		replica_peers_remove(d, node->node);
	}
}

static void compare_address(struct replica *d, const char *name,
			    const char *key, const char *ours,
			    const char *listed)
{
	if (ours[0] == '\0' || listed[0] == '\0' || strcmp(ours, listed) == 0 ||
	    d->stale_address[0] != '\0')
		return;
	snprintf(
		d->stale_address, sizeof(d->stale_address),
		"petald.conf of node '%s' has '%s = %s', but the cluster looks "
		"for the node at %s: correct the file, or run petal node move",
		name, key, ours, listed);
	replica_say(d, DAEMON_WARNING, "%s", d->stale_address);
}

/*
 * Notes if this node listens elsewhere than the others expect. The node goes on, because its list
 * may be outdated. With another 'fabric', the list is outdated, or the other nodes refuse this one.
 */
static void compare_addresses(struct replica *d, const struct petal_nodes *list)
{
	const struct petal_config_node *self = find(&d->config, d->config.self);
	const struct petal_config_node *listed =
		petal_nodes_find(list, d->config.self);

	d->stale_address[0] = '\0';
	if (strcmp(self->member.address, listed->member.address) != 0) {
		if (d->wire == NULL)
			replica_say(
				d, DAEMON_NOTICE,
				"this node listens at %s, and its list of "
				"nodes has it at %s: the other nodes accept "
				"it only after petal node move, with "
				"--stopped on each host if they have no "
				"majority",
				self->member.address, listed->member.address);
		return;
	}
	compare_address(d, self->member.name, "registry", self->registry,
			listed->registry);
	compare_address(d, self->member.name, "clients", self->clients,
			listed->clients);
}

static void take(struct replica *d, struct petal_nodes *list)
{
	const struct petal_config_node *self = find(&d->config, d->config.self);

	if (d->wire != NULL)
		part(d, list);
	for (unsigned i = 0; i < list->count; i++) {
		struct petal_config_node *node = &list->at[i];
		const struct petal_config_node *known =
			find(&d->config, node->member.node);
		bool votes = node->votes, is_client = node->is_client;

		if (known != NULL && known->is_client != is_client)
			replica_say(d, DAEMON_NOTICE,
				    "node %" PRIu32 " '%s' is a %s now",
				    node->member.node, node->member.name,
				    petal_votes_role_name(is_client));
		if (votes && known != NULL && !known->votes)
			d->peers[node->member.node].voted_ns = d->now_ns;
		if (node->member.node == d->config.self) {
			*node = *self;
			node->votes = votes;
			node->is_client = is_client;
		} else if (d->wire != NULL) {
			meet(d, node);
		}
	}
	memcpy(d->config.nodes, list->at, sizeof(list->at));
	d->config.node_count = list->count;
}

/*
 * This node has taken itself for a cluster of its own, so its check of the registry
 * (check.c) has proved nothing. It may have lost promises in the real cluster.
 */
static void check_again(struct replica *d)
{
	d->checked = false;
	d->checks_late = true;
	petal_promise_doubt(&d->promise);
}

void replica_nodes_look(struct replica *d)
{
	struct petal_nodes list;
	uint64_t version;
	int err = replica_nodes_read(d, &list, &version);

	if (version == d->nodes_version)
		return;
	d->nodes_version = version;
	if (err < 0) {
		replica_say(d, DAEMON_WARNING,
			    "the registry's list of nodes cannot be read, "
			    "expected one that this version of petald writes: "
			    "this node goes on with the nodes that it knows");
		return;
	}
	/* The registry stops, and says so: see fabric/registry/generation.h. */
	if (petal_nodes_find(&list, d->config.self) == NULL)
		return;
	d->nodes_generation = list.generation;
	d->nodes_last = list.last;
	if (d->wire == NULL && !is_in_file(d, &list))
		replica_say(d, DAEMON_NOTICE,
			    "the nodes of the cluster have changed since "
			    "petald.conf was written: this node goes by the "
			    "cluster's own list, which has %u nodes",
			    list.count);
	if (d->checked && d->config.node_count < PETAL_LOG_MEMBERS &&
	    d->world.registry.joins(d->registry))
		check_again(d);
	compare_addresses(d, &list);
	take(d, &list);
}

/* Votes. */

static void find_up(const struct replica *d,
		    bool ret_up[PETAL_MEMBER_NODE_MAX + 1])
{
	for (uint32_t node = 0; node <= PETAL_MEMBER_NODE_MAX; node++)
		ret_up[node] = node == d->config.self || d->peers[node].up;
}

bool replica_nodes_have_majority(const struct replica *d,
				 const struct petal_nodes *list)
{
	bool up[PETAL_MEMBER_NODE_MAX + 1];

	find_up(d, up);
	return petal_nodes_have_majority(list, up);
}

int replica_nodes_propose(struct replica *d, const struct petal_nodes *list,
			  uint64_t version,
			  void (*done)(struct replica *d,
				       const struct daemon_swap *swap,
				       int status),
			  struct daemon_swap **ret_swap)
{
	char value[PETAL_REGISTRY_VALUE_MAX];
	int length = petal_nodes_encode(list, value);

	if (length < 0)
		return length;
	*ret_swap = replica_swaps_add(d, DAEMON_SWAP_NODES, done,
				      PETAL_NODES_KEY, version, value,
				      (uint32_t)length);
	return *ret_swap == NULL ? -EAGAIN : 0;
}

static void voted(struct replica *d, const struct daemon_swap *swap, int status)
{
	(void)swap;
	d->votes_soon = false;
	if (status == 0)
		replica_say(d, DAEMON_INFO,
			    "this node votes in the registry from now on");
}

/* A vote stays for a while even if its new owner and this node are cut off from each other. */
static bool is_lost(const struct replica *d,
		    const struct petal_config_node *node)
{
	uint32_t id = node->member.node;

	return node->votes && id != d->config.self && !d->peers[id].up &&
	       replica_nodes_steady_ns(d, id) >= d->voter_out_ns &&
	       d->now_ns >= d->peers[id].away_ns &&
	       d->now_ns - d->peers[id].voted_ns >= d->voter_out_ns;
}

/* A node that comes and goes would only cause the next change. */
static bool is_fit(const struct replica *d, uint32_t node)
{
	return d->peers[node].up && d->peers[node].version != 0 &&
	       !replica_slow_is_shunned(d, node) &&
	       replica_nodes_steady_ns(d, node) >= d->config.member_out_ns;
}

static void replaced(struct replica *d, const struct daemon_swap *swap,
		     int status)
{
	d->votes_soon = false;
	if (status == 0)
		replica_say(d, DAEMON_NOTICE,
			    "node %u has stayed away, so another node has its "
			    "vote in the registry now",
			    (unsigned)swap->member);
}

static void replace_voter(struct replica *d, uint32_t lost)
{
	bool up[PETAL_MEMBER_NODE_MAX + 1], fit[PETAL_MEMBER_NODE_MAX + 1];
	struct daemon_swap *swap;
	struct petal_nodes list;
	uint64_t version;

	find_up(d, up);
	for (uint32_t node = 0; node <= PETAL_MEMBER_NODE_MAX; node++)
		fit[node] = is_fit(d, node);
	if (replica_nodes_read(d, &list, &version) < 0 ||
	    replica_voters_replace(&list, lost, up, fit) == 0 ||
	    replica_nodes_propose(d, &list, version, replaced, &swap) < 0)
		return;
	swap->member = lost;
	d->votes_soon = true;
}

static void ask_for_vote(struct replica *d)
{
	bool up[PETAL_MEMBER_NODE_MAX + 1];
	struct daemon_swap *swap;
	struct petal_nodes list;
	uint64_t version;

	find_up(d, up);
	if (replica_nodes_read(d, &list, &version) == 0 &&
	    petal_nodes_vote(&list, d->config.self, up))
		d->votes_soon = replica_nodes_propose(d, &list, version, voted,
						      &swap) == 0;
}

uint64_t replica_nodes_due_ns(const struct replica *d)
{
	return d->votes_soon || (d->nodes_version == 0 && d->voter_out_ns == 0)
		       ? PETAL_CLOCK_NEVER
		       : d->vote_ns;
}

void replica_nodes_step(struct replica *d)
{
	uint32_t leader;

	if (d->now_ns < replica_nodes_due_ns(d))
		return;
	d->vote_ns = d->now_ns + VOTE_NS;
	if (!d->checked || d->world.registry.joins(d->registry))
		return;
	leader = d->world.registry.leader(d->registry);
	/* petald.conf has the best spread already. */
	if (leader != 0 && d->nodes_version != 0)
		ask_for_vote(d);
	if (leader != d->config.self || d->voter_out_ns == 0 || d->stopping)
		return;
	for (unsigned i = 0; !d->votes_soon && i < d->config.node_count; i++) {
		if (is_lost(d, &d->config.nodes[i]))
			replace_voter(d, d->config.nodes[i].member.node);
	}
}
