/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests of programs to add a node to the cluster, to give a node other
 * addresses or another role, and to remove a node.
 * The answer comes when the registry has
 * decided. It describes the cluster, so that the caller can write a petald.conf
 * for the node.
 *
 * A request that was done already is answered in the same way. So a caller that
 * was killed, or got no answer, can repeat it.
 */
#include "fabric/replica/cluster/enrol.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "fabric/config/host.h"
#include "fabric/config/votes.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/core/domains.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/cluster/nodes.h"
#include "fabric/replica/admin/place.h"
#include "fabric/replica/failover/recover.h"
#include "fabric/replica/admin/replace.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/core/membership.h"
#include "fabric/replica/core/views.h"
#include "shm/clock.h"
#include "shm/error.h"

/* A removal also uses the primaries' answers to its last try. */
#define VIEWS_NS PETAL_S(2)
#define NO_MAJORITY                                                                  \
	"at least half of the other voting nodes are down: start them; if they are " \
	"lost for good, start new ones in their places, and give them their votes "  \
	"with 'petal recover --registry --accept-loss'"

/* The answer. */

static json_t *node_json(const struct petal_config_node *node)
{
	return json_pack("{s:i, s:s, s:s, s:s, s:s, s:s, s:s}", "node",
			 (int)node->member.node, "name", node->member.name,
			 "domain", node->member.domain, "fabric",
			 node->member.address, "registry", node->registry,
			 "clients", node->clients, "role",
			 petal_votes_role_name(node->is_client));
}

/* The other keys of [petal] that a new node takes over. Keys that are not set are missing. */
static json_t *settings_json(const struct replica *d)
{
	const struct petal_config *c = &d->config;
	json_t *keys =
		json_pack("{s:I, s:I, s:s}", "dial_ms",
			  (json_int_t)(c->dial_timeout_ns / PETAL_MS(1)),
			  "stall_ms", (json_int_t)(c->stall_ns / PETAL_MS(1)),
			  "when_out", petal_ring_config_out_name(c->when_out));

	json_object_set_new(
		keys, "failback_ms",
		json_integer((json_int_t)(d->failback.wait_ns / PETAL_MS(1))));
	if (c->keep_memory_ns != 0)
		json_object_set_new(
			keys, "keep_memory_ms",
			json_integer(
				(json_int_t)(c->keep_memory_ns / PETAL_MS(1))));
	if (c->poll_us == PETAL_CONFIG_POLL_ALWAYS)
		json_object_set_new(keys, "poll_us", json_string("always"));
	else if (c->poll_us != PETAL_CONFIG_POLL_AUTO)
		json_object_set_new(keys, "poll_us", json_integer(c->poll_us));
	if (c->journal_engine != PETAL_JOURNAL_AUTO)
		json_object_set_new(
			keys, "journal_engine",
			json_string(c->journal_engine == PETAL_JOURNAL_POSIX
					    ? "posix"
					    : "io_uring"));
	if (d->keeps_domains_apart)
		json_object_set_new(keys, "allow_same_domain",
				    json_string("no"));
	if (c->uses_network)
		json_object_set_new(keys, "map_backups", json_string("no"));
	if (c->allow_memory_journal)
		json_object_set_new(keys, "allow_memory_journal",
				    json_string("yes"));
	if (d->relay_port != 0)
		json_object_set_new(keys, "relay_port",
				    json_integer(d->relay_port));
	if (d->group_name[0] != '\0')
		json_object_set_new(keys, "group", json_string(d->group_name));
	return keys;
}

/* @node: which one was added, or has moved */
static void answer(struct replica *d, struct daemon_client *client,
		   uint32_t node)
{
	const struct petal_config *c = &d->config;
	json_t *nodes = json_array();

	replica_nodes_look(d);
	for (unsigned i = 0; i < c->node_count; i++)
		json_array_append_new(nodes, node_json(&c->nodes[i]));
	replica_clients_answer(
		d, client,
		json_pack("{s:b, s:i, s:s, s:s, s:I, s:b, s:o, "
			  "s:o, s:{s:I, s:I, s:I, s:I}}",
			  "ok", 1, "node", (int)node, "cluster", c->cluster,
			  "provider", c->provider, "journal_bytes",
			  (json_int_t)c->journal_bytes, "allow_same_host",
			  (int)c->allow_same_host, "nodes", nodes, "settings",
			  settings_json(d), "timing", "heartbeat_ms",
			  (json_int_t)(c->heartbeat_ns / PETAL_MS(1)),
			  "suspect_beats", (json_int_t)c->suspect_beats,
			  "election_ms", (json_int_t)c->election_ms,
			  "member_out_ms",
			  (json_int_t)(c->member_out_ns / PETAL_MS(1))),
		NULL, 0);
}

static void decided(struct replica *d, const struct daemon_swap *swap,
		    int status)
{
	struct daemon_client *client = replica_swaps_client(swap);

	if (client == NULL)
		return;
	if (status == 0)
		answer(d, client, swap->member);
	else if (status == -PETAL_ECONFLICT)
		replica_clients_refuse(
			d, client, -EAGAIN,
			"another change of the nodes came first");
	else
		replica_clients_refuse(
			d, client, -EAGAIN,
			"the registry has not answered, so this may be done "
			"or not: run the same command again");
}

/* The request. */

/* Copies a text of the request, or "". False: it is too long. */
static bool read_text(const json_t *request, const char *key, char *to,
		      size_t size)
{
	const char *text = json_string_value(json_object_get(request, key));

	return snprintf(to, size, "%s", text == NULL ? "" : text) < (int)size;
}

static bool read_node(const json_t *request, struct petal_config_node *ret_node)
{
	struct petal_member_node *member = &ret_node->member;

	*ret_node = (struct petal_config_node){ 0 };
	return read_text(request, "name", member->name, sizeof(member->name)) &&
	       read_text(request, "domain", member->domain,
			 sizeof(member->domain)) &&
	       read_text(request, "fabric", member->address,
			 sizeof(member->address)) &&
	       read_text(request, "registry", ret_node->registry,
			 sizeof(ret_node->registry)) &&
	       read_text(request, "clients", ret_node->clients,
			 sizeof(ret_node->clients));
}

static bool read_role(const json_t *request, bool *ret_is_client)
{
	const json_t *role = json_object_get(request, "role");

	return role == NULL || (json_is_string(role) &&
				petal_votes_role_parse(json_string_value(role),
						       ret_is_client) == 0);
}

/* The number in the request, or that of the node with this name; 0: none. */
static uint32_t find_number(const struct petal_nodes *list,
			    const json_t *request, const char *name)
{
	const struct petal_config_node *named = petal_nodes_named(list, name);
	json_int_t number =
		json_integer_value(json_object_get(request, "node"));

	if (number >= 1 && number <= PETAL_MEMBER_NODE_MAX)
		return (uint32_t)number;
	return named == NULL ? 0 : named->member.node;
}

/* Whether each host is in one domain. */
static int check_hosts(const struct replica *d, const struct petal_nodes *list,
		       char why[PETAL_CONFIG_ERROR_BYTES])
{
	struct petal_config config = d->config;

	memcpy(config.nodes, list->at, sizeof(list->at));
	config.node_count = list->count;
	return petal_config_hosts(&config, "the new list", why);
}

static const char *say_failure(int err)
{
	switch (err) {
	case -EMSGSIZE:
		return "the registry has no room for the list of nodes: expected "
		       "shorter names, or domains";
	case -EILSEQ:
		return "a name or a domain is not UTF-8";
	default:
		return "too many changes are under way";
	}
}

/* Reads the list, or refuses the request. */
static bool begin(struct replica *d, struct daemon_client *client,
		  const json_t *request, struct petal_nodes *ret_list,
		  uint64_t *ret_version, struct petal_config_node *ret_node)
{
	if (replica_nodes_read(d, ret_list, ret_version) < 0) {
		replica_clients_refuse(
			d, client, -PETAL_EVERSION,
			"a later release has written the list of "
			"nodes: run this at a node of that "
			"release");
	} else if (!read_node(request, ret_node)) {
		replica_clients_refuse(
			d, client, -EINVAL,
			"expected a name and a domain of at most "
			"31 bytes, and addresses of at most 63");
	} else if (!read_role(request, &ret_node->is_client)) {
		replica_clients_refuse(d, client, -EINVAL,
				       "expected the role server or client");
	} else {
		return true;
	}
	return false;
}

static void propose(struct replica *d, struct daemon_client *client,
		    const struct petal_nodes *list, uint64_t version,
		    uint32_t node)
{
	char why[PETAL_CONFIG_ERROR_BYTES];
	struct daemon_swap *swap;
	int err = check_hosts(d, list, why);

	if (err < 0) {
		replica_clients_refuse(d, client, err, why);
		return;
	}
	err = replica_nodes_propose(d, list, version, decided, &swap);
	if (err < 0) {
		replica_clients_refuse(d, client, err, say_failure(err));
		return;
	}
	replica_swaps_await(swap, client);
	swap->member = node;
}

/*
 * Whether the caller has chosen any free ports, and the cluster has this node on
 * the same host already. Then it keeps its first ports.
 */
static bool is_there(const struct petal_nodes *list, const json_t *request,
		     const struct petal_config_node *node)
{
	const struct petal_config_node *named =
		petal_nodes_named(list, node->member.name);

	return json_is_true(json_object_get(request, "any_ports")) &&
	       named != NULL && named->is_client == node->is_client &&
	       petal_host_alike(named->member.address, node->member.address);
}

void replica_enrol_add(struct replica *d, struct daemon_client *client,
		       const json_t *request)
{
	char why[PETAL_NODES_WHY_BYTES];
	struct petal_config_node node;
	struct petal_nodes list;
	uint64_t version;
	int err;

	if (!begin(d, client, request, &list, &version, &node))
		return;
	node.member.node = find_number(&list, request, node.member.name);
	if (node.member.node == 0)
		node.member.node = petal_nodes_number(&list);
	err = is_there(&list, request, &node)
		      ? -EALREADY
		      : petal_nodes_add(&list, &node, why);
	if (err == -EALREADY)
		answer(d, client, node.member.node);
	else if (err < 0)
		replica_clients_refuse(d, client, err, why);
	else
		propose(d, client, &list, version, node.member.node);
}

/* Copies an address, with another host. An empty one stays so. */
static void put_host(const char *address, const char *host, char *to,
		     size_t size)
{
	const char *port = strrchr(address, ':');

	if (port != NULL && snprintf(to, size, "%s%s", host, port) >= (int)size)
		to[0] = '\0';
}

/* Without other ports in the request, the node keeps its own. */
static void keep_ports(const struct petal_nodes *list, const json_t *request,
		       struct petal_config_node *node)
{
	const char *host = json_string_value(json_object_get(request, "host"));
	const struct petal_config_node *present =
		petal_nodes_find(list, node->member.node);

	if (host == NULL || present == NULL)
		return;
	put_host(present->member.address, host, node->member.address,
		 sizeof(node->member.address));
	put_host(present->registry, host, node->registry,
		 sizeof(node->registry));
	put_host(present->clients, host, node->clients, sizeof(node->clients));
}

void replica_enrol_move(struct replica *d, struct daemon_client *client,
			const json_t *request)
{
	char why[PETAL_NODES_WHY_BYTES];
	struct petal_config_node node;
	struct petal_nodes list;
	uint64_t version;
	int err;

	if (!begin(d, client, request, &list, &version, &node))
		return;
	node.member.node = find_number(&list, request, node.member.name);
	keep_ports(&list, request, &node);
	err = petal_nodes_move(&list, &node, why);
	if (err == -EALREADY)
		answer(d, client, node.member.node);
	else if (err < 0)
		replica_clients_refuse(d, client, err, why);
	else if (node.member.node == d->config.self)
		replica_clients_refuse(
			d, client, -EBUSY,
			"this is the node itself: end its petald, "
			"and run this at another node");
	else if (d->peers[node.member.node].up)
		replica_clients_refuse(d, client, -EBUSY,
				       "the node is up at its old address: end "
				       "its petald first");
	else
		propose(d, client, &list, version, node.member.node);
}

/* A former member counts, because the ring may still need its copy. */
static bool has_member(const struct daemon_ring *ring, uint32_t node)
{
	return replica_slots_is_current(ring) &&
	       (petal_ring_config_member(&ring->config, node) >= 0 ||
		replica_former_find(&ring->config, node) >= 0);
}

/*
 * A ring that has the node as a member, or NULL. A ring for which no other node
 * is there comes first.
 */
static const struct daemon_ring *find_ring(struct replica *d, uint32_t node)
{
	const struct daemon_ring *found = NULL;

	for (unsigned i = 0; i < d->slots_end; i++) {
		if (!has_member(&d->rings[i], node))
			continue;
		found = &d->rings[i];
		if (replica_place_spare(d, &found->config, node) == 0)
			break;
	}
	return found;
}

/* Asks the primaries of the node's rings to replace it. */
static void vacate(struct replica *d, uint32_t node)
{
	bool is_asked[PETAL_MEMBER_NODE_MAX + 1] = { false };

	replica_replace_leaver(d, node);
	for (unsigned i = 0; i < d->slots_end; i++) {
		uint32_t primary = d->rings[i].config.primary;

		if (!has_member(&d->rings[i], node) || is_asked[primary] ||
		    !d->peers[primary].up)
			continue;
		is_asked[primary] = true;
		replica_send_leaves(d, primary, node);
	}
}

static const char *say_obstacle(struct replica *d,
				const struct daemon_ring *ring, uint32_t node)
{
	if (replica_former_find(&ring->config, node) >= 0)
		return "its copy is needed until the new member has the log and the "
		       "packs on its disk; if that lasts, start the node again";
	if (replica_place_spare(d, &ring->config, node) == 0)
		return replica_domains_say_no_spare(d);
	if (!replica_recover_serves(d, ring))
		return "the ring is not open; if that lasts, petal recover "
		       "says what the ring waits for";
	return "another node takes its place as soon as the two other "
	       "members have all records";
}

/* Moves the node out of its rings. The caller asks again until that is done. */
static void leave_rings(struct replica *d, struct daemon_client *client,
			const struct daemon_ring *ring, uint32_t node)
{
	char why[320];

	snprintf(why, sizeof(why),
		 "ring '%s' still has node %" PRIu32 " as a member: %s",
		 ring->config.name, node, say_obstacle(d, ring, node));
	vacate(d, node);
	replica_clients_refuse(d, client, -EAGAIN, why);
}

/* A ring may have no slot here, as after a start with too little memory. */
static void refuse_closed(struct replica *d, struct daemon_client *client,
			  const char *name, uint32_t node)
{
	char why[320];

	snprintf(
		why, sizeof(why),
		"ring '%s' still has node %" PRIu32 " as a member: the ring "
		"is closed at this node; if that lasts, run this at another node",
		name, node);
	replica_clients_refuse(d, client, -EAGAIN, why);
}

/*
 * Any node may have been a member of a ring, and may keep its packs (packs.h). So a removal waits
 * while the members of a ring lack some. Returns whether it has told the client so.
 */
static bool awaits_packs(struct replica *d, struct daemon_client *client,
			 uint32_t node, uint64_t asked_ns)
{
	const char *name = NULL;
	int told = d->reopen_ns == 0 ? 1 : -EAGAIN;
	char why[400];

	asked_ns -= asked_ns < VIEWS_NS ? asked_ns : VIEWS_NS;
	for (unsigned i = 0; told == 1 && i < d->slots_end; i++) {
		if (!replica_slots_is_current(&d->rings[i]))
			continue;
		name = d->rings[i].config.name;
		told = replica_views_told_packs(d, &d->rings[i], asked_ns);
	}
	if (told == 1)
		return false;
	if (name == NULL)
		strcpy(why,
		       "a ring is closed at this node; if that lasts, run this at another node");
	else
		snprintf(
			why, sizeof(why),
			"node %" PRIu32
			" may have the last good copy of a pack "
			"of ring '%s', whose %s: if that lasts, start the node "
			"until petal rings ends with 0, or add --accept-loss",
			node, name,
			told == 0 ? "members lack some packs"
				  : "primary has not answered");
	replica_clients_refuse(d, client, -EAGAIN, why);
	return true;
}

/* The state of a removal while its registry catches up. */
struct removal {
	uint64_t asked_ns;
	bool needs_packs;
};

/* @removal: NULL until the registry has caught up */
static void try_removal(struct replica *d, struct daemon_client *client,
			const json_t *request, const struct removal *removal);

static void caught_up(struct replica *d, const struct daemon_swap *swap,
		      int status)
{
	struct daemon_client *client = replica_swaps_client(swap);
	struct removal removal;
	json_t *request;

	if (client == NULL)
		return;
	if (status < 0) {
		replica_clients_refuse(
			d, client, -EAGAIN,
			"this node cannot catch up with the registry: "
			"if that lasts, run this at another node");
		return;
	}
	request = json_pack("{s:i}", "node", (int)swap->member);
	memcpy(&removal, swap->value, sizeof(removal));
	try_removal(d, client, request, &removal);
	json_decref(request);
}

/* Our registry may be behind, and lack a ring that has the node as a member. */
static void catch_up(struct replica *d, struct daemon_client *client,
		     const json_t *request, uint32_t node)
{
	const struct removal removal = {
		.asked_ns = d->now_ns,
		.needs_packs =
			d->spill.version != 0 &&
			!json_is_true(json_object_get(request, "accept_loss")),
	};
	struct daemon_swap *swap = replica_swaps_add(d, DAEMON_SWAP_BARRIER,
						     caught_up, "barrier",
						     UINT64_MAX, "", 0);

	if (swap == NULL) {
		replica_clients_refuse(d, client, -EAGAIN,
				       say_failure(-EAGAIN));
		return;
	}
	/* The length of the value is 0, so these bytes are not sent. */
	memcpy(swap->value, &removal, sizeof(removal));
	swap->member = node;
	replica_swaps_await(swap, client);
	if (removal.needs_packs)
		replica_views_ask(d);
}

static void try_removal(struct replica *d, struct daemon_client *client,
			const json_t *request, const struct removal *removal)
{
	const struct daemon_ring *ring;
	struct petal_ring_config config;
	char why[PETAL_NODES_WHY_BYTES];
	struct petal_config_node node;
	struct petal_nodes list;
	uint64_t version;
	uint32_t number;
	int err;

	if (!begin(d, client, request, &list, &version, &node))
		return;
	number = find_number(&list, request, node.member.name);
	ring = find_ring(d, number);
	err = petal_nodes_remove(&list, number, why);
	if (err < 0)
		replica_clients_refuse(d, client, err, why);
	else if (number == d->config.self)
		replica_clients_refuse(
			d, client, -EBUSY,
			"this is the node itself: end its petald, "
			"and run this at another node");
	else if (d->peers[number].up)
		replica_clients_refuse(d, client, -EBUSY,
				       "the node is up: end its petald first");
	else if (!replica_nodes_have_majority(d, &list))
		replica_clients_refuse(d, client, -PETAL_ENOQUORUM,
				       NO_MAJORITY);
	else if (ring != NULL)
		leave_rings(d, client, ring, number);
	else if (ring == NULL && replica_tie_find(d, number, &config))
		refuse_closed(d, client, config.name, number);
	else if (removal == NULL)
		catch_up(d, client, request, number);
	else if (!removal->needs_packs ||
		 !awaits_packs(d, client, number, removal->asked_ns))
		propose(d, client, &list, version, number);
}

void replica_enrol_remove(struct replica *d, struct daemon_client *client,
			  const json_t *request)
{
	try_removal(d, client, request, NULL);
}

/*
 * Names the next ring that has a copy on a client, and a server for that copy. The caller makes the
 * move, and asks again.
 */
static void name_move(struct replica *d, struct daemon_client *client,
		      uint32_t node)
{
	const struct daemon_ring *ring = find_ring(d, node);
	struct petal_ring_config config;
	uint32_t spare =
		ring == NULL ? 0 : replica_place_spare(d, &ring->config, node);

	if (ring == NULL && replica_tie_find(d, node, &config))
		refuse_closed(d, client, config.name, node);
	else if (ring == NULL)
		answer(d, client, node);
	else if (spare == 0 ||
		 petal_ring_config_member(&ring->config, node) < 0)
		leave_rings(d, client, ring, node);
	else
		replica_clients_answer(d, client,
				       json_pack("{s:b, s:i, s:s, s:i}", "ok",
						 1, "node", (int)node, "ring",
						 ring->config.name, "to",
						 (int)spare),
				       NULL, 0);
}

void replica_enrol_role(struct replica *d, struct daemon_client *client,
			const json_t *request)
{
	char why[PETAL_NODES_WHY_BYTES];
	struct petal_config_node node;
	struct petal_nodes list;
	uint64_t version;
	uint32_t number;
	int err;

	if (!begin(d, client, request, &list, &version, &node))
		return;
	replica_nodes_look(d);
	number = find_number(&list, request, node.member.name);
	err = petal_nodes_role(&list, number, node.is_client, why);
	if (err == -EALREADY && node.is_client)
		name_move(d, client, number);
	else if (err == -EALREADY)
		answer(d, client, number);
	else if (err < 0)
		replica_clients_refuse(d, client, err, why);
	else if (node.is_client && !d->config.allow_same_host &&
		 petal_votes_domains(list.at, list.count) < PETAL_LOG_MEMBERS)
		replica_clients_refuse(
			d, client, -EINVAL,
			"a ring needs servers in three failure domains: add "
			"a server first");
	else if (!replica_nodes_have_majority(d, &list))
		replica_clients_refuse(d, client, -PETAL_ENOQUORUM,
				       NO_MAJORITY);
	else
		propose(d, client, &list, version, number);
}
