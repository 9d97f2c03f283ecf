/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/registry/nodes.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <jansson.h>

#include "fabric/config/host.h"
#include "fabric/config/votes.h"
#include "shm/error.h"
#include "shm/invariant.h"
#include "topology/place.h"

#define VALUE_VERSION 1
#define VALUE_VERSION_ROLES 2
#define VOTES_CLIENT (-1)

/* The fields of a node in the value. */
enum field { NUMBER, VOTES, NAME, DOMAIN, FABRIC, REGISTRY, CLIENTS, FIELDS };

static unsigned place_of(const struct petal_nodes *list, uint32_t node)
{
	unsigned i = 0;

	while (i < list->count && list->at[i].member.node != node)
		i++;
	return i;
}

/* Puts a node in its place by its number. The list has room for it. */
static void insert(struct petal_nodes *list,
		   const struct petal_config_node *node)
{
	unsigned i = list->count++;

	for (; i > 0 && list->at[i - 1].member.node > node->member.node; i--)
		list->at[i] = list->at[i - 1];
	list->at[i] = *node;
}

void petal_nodes_begin(struct petal_nodes *ret_list,
		       const struct petal_config *config)
{
	*ret_list = (struct petal_nodes){ .generation = 1 };
	for (unsigned i = 0; i < config->node_count; i++)
		insert(ret_list, &config->nodes[i]);
	if (ret_list->count > 0)
		ret_list->last = ret_list->at[ret_list->count - 1].member.node;
}

const struct petal_config_node *petal_nodes_find(const struct petal_nodes *list,
						 uint32_t node)
{
	unsigned i = place_of(list, node);

	return i < list->count ? &list->at[i] : NULL;
}

const struct petal_config_node *
petal_nodes_named(const struct petal_nodes *list, const char *name)
{
	for (unsigned i = 0; i < list->count; i++) {
		if (strcmp(list->at[i].member.name, name) == 0)
			return &list->at[i];
	}
	return NULL;
}

uint32_t petal_nodes_number(const struct petal_nodes *list)
{
	for (uint32_t i = 0; i < PETAL_MEMBER_NODE_MAX; i++) {
		uint32_t node = (list->last + i) % PETAL_MEMBER_NODE_MAX + 1;

		if (petal_nodes_find(list, node) == NULL)
			return node;
	}
	return 0;
}

/* Checks. */

static int refuse(int err, char why[PETAL_NODES_WHY_BYTES], const char *text)
{
	snprintf(why, PETAL_NODES_WHY_BYTES, "%s", text);
	return err;
}

static const char *find_fault(const struct petal_config_node *node)
{
	if (node->is_client && node->votes)
		return "a client has a vote";
	if (petal_host_check(node->member.address) < 0)
		return "the fabric address is no address such as 10.0.0.1:7101";
	if (petal_host_check(node->registry) < 0)
		return "the registry address is no address such as "
		       "10.0.0.1:7201";
	if (node->clients[0] != '\0' && petal_host_check(node->clients) < 0)
		return "the address for clients is no address such as "
		       "10.0.0.1:7301";
	return NULL;
}

static const char *say_fault(int err)
{
	switch (err) {
	case -E2BIG:
		return "there are more than 64 nodes";
	case -ERANGE:
		return "the number of a node is not from 1 to 255";
	case -ENODATA:
		return "a node lacks its name, domain or address";
	case -EEXIST:
		return "two nodes have the same number or name";
	case -EADDRINUSE:
		return "two nodes have the same address";
	default:
		return "a text is too long";
	}
}

static bool shares_registry(const struct petal_nodes *list, unsigned i)
{
	for (unsigned j = 0; j < i; j++) {
		if (strcmp(list->at[i].registry, list->at[j].registry) == 0)
			return true;
	}
	return false;
}

int petal_nodes_check(const struct petal_nodes *list,
		      char ret_why[PETAL_NODES_WHY_BYTES])
{
	struct petal_member_node members[PETAL_MEMBER_MAX];
	const unsigned count = list->count;
	unsigned votes = 0;
	int err;

	if (count == 0 || count > PETAL_MEMBER_MAX)
		return refuse(-EINVAL, ret_why, "there are not 1 to 64 nodes");
	for (unsigned i = 0; i < count; i++) {
		const char *fault = find_fault(&list->at[i]);

		if (fault != NULL)
			return refuse(-EINVAL, ret_why, fault);
		if (shares_registry(list, i))
			return refuse(-EINVAL, ret_why, say_fault(-EADDRINUSE));
		members[i] = list->at[i].member;
		votes += list->at[i].votes;
		if (i > 0 && members[i - 1].node >= members[i].node)
			return refuse(-EINVAL, ret_why, say_fault(-EEXIST));
	}
	err = petal_member_check(members, count, members[0].node);
	if (err < 0)
		return refuse(-EINVAL, ret_why, say_fault(err));
	if (votes == 0 || votes > PETAL_REGISTRY_VOTERS_MAX)
		return refuse(-EINVAL, ret_why, "there are not 1 to 7 votes");
	return 0;
}

/* Changes. */

/* Returns what both nodes have, or NULL. */
static const char *find_common(const struct petal_config_node *one,
			       const struct petal_config_node *other)
{
	if (strcmp(one->member.name, other->member.name) == 0)
		return "the name";
	if (one->member.node == other->member.node)
		return "the number";
	if (strcmp(one->member.address, other->member.address) == 0)
		return "the fabric address";
	return strcmp(one->registry, other->registry) == 0
		       ? "the registry address"
		       : NULL;
}

/* Whether no other node has what this one has. Otherwise says what. */
static int check_alone(const struct petal_nodes *list,
		       const struct petal_config_node *node, unsigned itself,
		       char why[PETAL_NODES_WHY_BYTES])
{
	for (unsigned i = 0; i < list->count; i++) {
		const char *common = find_common(&list->at[i], node);

		if (i == itself || common == NULL)
			continue;
		snprintf(why, PETAL_NODES_WHY_BYTES,
			 "node %" PRIu32 " '%s' has %s already",
			 list->at[i].member.node, list->at[i].member.name,
			 common);
		return -EEXIST;
	}
	return 0;
}

bool petal_nodes_is_same_place(const struct petal_config_node *one,
			       const struct petal_config_node *other)
{
	return strcmp(one->member.address, other->member.address) == 0 &&
	       strcmp(one->registry, other->registry) == 0 &&
	       strcmp(one->clients, other->clients) == 0;
}

int petal_nodes_add(struct petal_nodes *list,
		    const struct petal_config_node *node,
		    char ret_why[PETAL_NODES_WHY_BYTES])
{
	const struct petal_config_node *present =
		petal_nodes_find(list, node->member.node);
	struct petal_nodes next = *list;
	struct petal_config_node fresh = *node;
	int err;

	if (present != NULL && petal_nodes_is_same_place(present, node) &&
	    present->is_client == node->is_client &&
	    strcmp(present->member.name, node->member.name) == 0 &&
	    strcmp(present->member.domain, node->member.domain) == 0)
		return refuse(-EALREADY, ret_why, "the cluster has this node");
	err = check_alone(list, node, PETAL_MEMBER_MAX, ret_why);
	if (err < 0)
		return err;
	if (list->count == PETAL_MEMBER_MAX)
		return refuse(-EINVAL, ret_why, say_fault(-E2BIG));
	fresh.votes = false;
	insert(&next, &fresh);
	if (fresh.member.node > list->last ||
	    fresh.member.node == petal_nodes_number(list))
		next.last = fresh.member.node;
	next.generation++;
	err = petal_nodes_check(&next, ret_why);
	if (err == 0)
		*list = next;
	return err;
}

int petal_nodes_move(struct petal_nodes *list,
		     const struct petal_config_node *node,
		     char ret_why[PETAL_NODES_WHY_BYTES])
{
	unsigned i = place_of(list, node->member.node);
	struct petal_nodes next = *list;
	struct petal_config_node *moved = &next.at[i];
	int err;

	if (i == list->count)
		return refuse(-ENOENT, ret_why, "the cluster has no such node");
	if (petal_nodes_is_same_place(moved, node))
		return refuse(-EALREADY, ret_why,
			      "the node has these addresses");
	memcpy(moved->member.address, node->member.address,
	       sizeof(moved->member.address));
	memcpy(moved->registry, node->registry, sizeof(moved->registry));
	memcpy(moved->clients, node->clients, sizeof(moved->clients));
	next.generation++;
	err = check_alone(&next, moved, i, ret_why);
	if (err == 0)
		err = petal_nodes_check(&next, ret_why);
	if (err == 0)
		*list = next;
	return err;
}

/* Distributes the votes anew among the nodes that have one now. */
static void distribute(struct petal_nodes *list)
{
	struct petal_config_node voters[PETAL_MEMBER_MAX];
	unsigned count = 0;

	for (unsigned i = 0; i < list->count; i++) {
		if (!list->at[i].votes)
			continue;
		voters[count] = list->at[i];
		voters[count++].votes = false;
	}
	petal_votes_give(voters, count);
	for (unsigned i = 0; i < count; i++)
		list->at[place_of(list, voters[i].member.node)].votes =
			voters[i].votes;
}

/* Whether a node is one of the last three servers. */
static bool is_needed(const struct petal_nodes *list, unsigned i)
{
	return !list->at[i].is_client &&
	       petal_votes_servers(list->at, list->count) <=
		       PETAL_PLACE_MEMBERS;
}

int petal_nodes_role(struct petal_nodes *list, uint32_t node, bool is_client,
		     char ret_why[PETAL_NODES_WHY_BYTES])
{
	unsigned i = place_of(list, node);
	struct petal_nodes next = *list;
	int err;

	if (i == list->count)
		return refuse(-ENOENT, ret_why, "the cluster has no such node");
	if (list->at[i].is_client == is_client)
		return refuse(-EALREADY, ret_why, "the node has this role");
	if (is_needed(list, i))
		return refuse(-EINVAL, ret_why,
			      "a ring needs three servers, so they have to "
			      "stay: add another server first");
	next.at[i].is_client = is_client;
	next.at[i].votes = false;
	distribute(&next);
	next.generation++;
	err = petal_nodes_check(&next, ret_why);
	if (err == 0)
		*list = next;
	return err;
}

int petal_nodes_remove(struct petal_nodes *list, uint32_t node,
		       char ret_why[PETAL_NODES_WHY_BYTES])
{
	unsigned i = place_of(list, node);
	struct petal_nodes next = *list;
	int err;

	if (i == list->count)
		return refuse(-ENOENT, ret_why, "the cluster has no such node");
	if (is_needed(list, i))
		return refuse(-EINVAL, ret_why,
			      "a ring needs three nodes, so they have to stay: "
			      "add another node first");
	next.count--;
	for (; i < next.count; i++)
		next.at[i] = next.at[i + 1];
	next.at[i] = (struct petal_config_node){ 0 };
	distribute(&next);
	next.generation++;
	err = petal_nodes_check(&next, ret_why);
	if (err == 0)
		*list = next;
	return err;
}

/* Whether most voters are up, if the node @but does not count as up. */
static bool have_majority(const struct petal_nodes *list, const bool *up,
			  uint32_t but)
{
	unsigned votes = 0, there = 0;

	for (unsigned i = 0; i < list->count; i++) {
		uint32_t node = list->at[i].member.node;

		votes += list->at[i].votes;
		there += list->at[i].votes && up[node] && node != but;
	}
	return 2 * there > votes;
}

bool petal_nodes_have_majority(const struct petal_nodes *list,
			       const bool up[PETAL_MEMBER_NODE_MAX + 1])
{
	return have_majority(list, up, 0);
}

static unsigned count_votes(const struct petal_nodes *list)
{
	unsigned votes = 0;

	for (unsigned i = 0; i < list->count; i++)
		votes += list->at[i].votes;
	return votes;
}

/* The sum of the squares of the domains' votes. An even spread has the least. */
static unsigned unevenness(const struct petal_nodes *list)
{
	unsigned sum = 0;

	for (unsigned i = 0; i < list->count; i++)
		sum += list->at[i].votes
			       ? petal_votes_in_domain(list->at, list->count, i)
			       : 0;
	return sum;
}

static unsigned count_up(const struct petal_nodes *list, const bool *up)
{
	unsigned there = 0;

	for (unsigned i = 0; i < list->count; i++)
		there += list->at[i].votes && up[list->at[i].member.node];
	return there;
}

/* Whether other voters are worth an election. */
static bool is_better(const struct petal_nodes *next,
		      const struct petal_nodes *list, const bool *up)
{
	/* Only a new third domain takes votes away. That can wait until all voters are up. */
	if (count_up(next, up) < count_up(list, up))
		return count_up(list, up) == count_votes(list);
	return count_votes(next) != count_votes(list) ||
	       unevenness(next) < unevenness(list);
}

/* Gives votes to the nodes at two places, which may be the same; or changes nothing. */
static bool vote_pair(struct petal_nodes *list, unsigned i, unsigned second,
		      const bool *up)
{
	char why[PETAL_NODES_WHY_BYTES];
	struct petal_nodes next = *list;

	if (list->at[i].is_client || list->at[second].is_client)
		return false;
	next.at[i].votes = next.at[second].votes = true;
	distribute(&next);
	if (!next.at[i].votes || !next.at[second].votes ||
	    !is_better(&next, list, up) ||
	    !have_majority(&next, up,
			   second == i ? 0 : next.at[second].member.node))
		return false;
	PETAL_INVARIANT("nodes.vote_keeps_the_list_valid",
			petal_nodes_check(&next, why) == 0 ||
				petal_nodes_check(list, why) != 0);
	next.generation++;
	*list = next;
	return true;
}

bool petal_nodes_vote(struct petal_nodes *list, uint32_t node,
		      const bool up[PETAL_MEMBER_NODE_MAX + 1])
{
	unsigned i = place_of(list, node);

	if (i == list->count || list->at[i].votes)
		return false;
	if (vote_pair(list, i, i, up))
		return true;
	if (count_votes(list) + 2 > PETAL_REGISTRY_VOTERS_MAX)
		return false;
	for (unsigned j = 0; j < list->count; j++) {
		if (j != i && !list->at[j].votes &&
		    up[list->at[j].member.node] && vote_pair(list, i, j, up))
			return true;
	}
	return false;
}

/* The value. */

/* Leaves out the host of an address if it is that of the fabric address. */
static const char *shorten(const char *address, const char *fabric)
{
	const char *port = strrchr(address, ':');
	size_t length = port == NULL ? 0 : (size_t)(port - address) + 1;

	return length > 1 && strncmp(address, fabric, length) == 0 ? port
								   : address;
}

int petal_nodes_encode(const struct petal_nodes *list,
		       char ret_value[PETAL_REGISTRY_VALUE_MAX])
{
	bool has_clients = petal_votes_servers(list->at, list->count) <
			   list->count;
	json_t *nodes = json_array(), *value;
	size_t length;

	for (unsigned i = 0; i < list->count; i++) {
		const struct petal_config_node *node = &list->at[i];
		const char *fabric = node->member.address;

		if (json_array_append_new(
			    nodes,
			    json_pack("[i, i, s, s, s, s, s]",
				      (int)node->member.node,
				      node->is_client ? VOTES_CLIENT
						      : node->votes,
				      node->member.name, node->member.domain,
				      fabric, shorten(node->registry, fabric),
				      shorten(node->clients, fabric))) < 0) {
			json_decref(nodes);
			return -EILSEQ;
		}
	}
	value = json_pack("{s:i, s:I, s:i, s:o}", "version",
			  has_clients ? VALUE_VERSION_ROLES : VALUE_VERSION,
			  "generation", (json_int_t)list->generation, "last",
			  (int)list->last, "nodes", nodes);
	length = json_dumpb(value, ret_value, PETAL_REGISTRY_VALUE_MAX,
			    JSON_COMPACT | JSON_PRESERVE_ORDER);
	json_decref(value);
	if (length == 0)
		return -ENOMEM;
	return length > PETAL_REGISTRY_VALUE_MAX ? -EMSGSIZE : (int)length;
}

/* Copies a text of the value. @host: of the fabric address, or NULL */
static bool read_text(const json_t *node, enum field field, const char *fabric,
		      char *to, size_t size)
{
	const char *text = json_string_value(json_array_get(node, field));
	int host = 0;

	if (text == NULL)
		return false;
	if (text[0] == ':' && fabric != NULL && strrchr(fabric, ':') != NULL)
		host = (int)(strrchr(fabric, ':') - fabric);
	return snprintf(to, size, "%.*s%s", host, host > 0 ? fabric : "",
			text) < (int)size;
}

static bool read_node(const json_t *node, struct petal_config_node *ret_node)
{
	json_int_t number = json_integer_value(json_array_get(node, NUMBER));
	json_int_t votes = json_integer_value(json_array_get(node, VOTES));
	struct petal_member_node *member = &ret_node->member;

	*ret_node = (struct petal_config_node){ 0 };
	if (json_array_size(node) != FIELDS || number < 1 ||
	    number > PETAL_MEMBER_NODE_MAX)
		return false;
	member->node = (uint32_t)number;
	ret_node->votes = votes > 0;
	ret_node->is_client = votes == VOTES_CLIENT;
	return read_text(node, NAME, NULL, member->name,
			 sizeof(member->name)) &&
	       read_text(node, DOMAIN, NULL, member->domain,
			 sizeof(member->domain)) &&
	       read_text(node, FABRIC, NULL, member->address,
			 sizeof(member->address)) &&
	       read_text(node, REGISTRY, member->address, ret_node->registry,
			 sizeof(ret_node->registry)) &&
	       read_text(node, CLIENTS, member->address, ret_node->clients,
			 sizeof(ret_node->clients));
}

static int read_list(const json_t *value, struct petal_nodes *ret_list)
{
	json_int_t generation =
		json_integer_value(json_object_get(value, "generation"));
	json_int_t last = json_integer_value(json_object_get(value, "last"));
	const json_t *nodes = json_object_get(value, "nodes");
	char why[PETAL_NODES_WHY_BYTES];

	if (json_integer_value(json_object_get(value, "version")) >
	    VALUE_VERSION_ROLES)
		return -PETAL_EVERSION;
	if (generation < 2 || generation > UINT32_MAX || last < 0 ||
	    last > PETAL_MEMBER_NODE_MAX ||
	    json_array_size(nodes) > PETAL_MEMBER_MAX)
		return -PETAL_ECORRUPT;
	ret_list->generation = (uint32_t)generation;
	ret_list->count = (unsigned)json_array_size(nodes);
	for (unsigned i = 0; i < ret_list->count; i++) {
		if (!read_node(json_array_get(nodes, i), &ret_list->at[i]))
			return -PETAL_ECORRUPT;
	}
	if (petal_nodes_check(ret_list, why) < 0)
		return -PETAL_ECORRUPT;
	ret_list->last =
		last != 0 ? (uint32_t)last
			  : ret_list->at[ret_list->count - 1].member.node;
	return 0;
}

int petal_nodes_parse(const void *value, uint32_t length,
		      struct petal_nodes *ret_list)
{
	json_t *object =
		json_loadb(value, length, JSON_REJECT_DUPLICATES, NULL);
	int err = object == NULL ? -PETAL_ECORRUPT
				 : read_list(object, ret_list);

	json_decref(object);
	return err;
}
