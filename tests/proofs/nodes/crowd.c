/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Simulates a cluster through which many nodes pass: nodes are added, killed, started and removed.
 *
 *    crowd SEED NODES
 *
 * A cluster has at most PETAL_MEMBER_MAX nodes at a time. So the history fills the cluster, and
 * then removes old nodes for new ones, until NODES nodes have belonged to it. Some histories also
 * shrink the cluster to a few nodes.
 *
 * Real: the list with its votes and its value (fabric/registry/nodes.h), the membership of each
 * node (topology/member.h), and the placement (topology/place.h). Fake: the network, and the
 * registry. Here the registry is one value, which changes only while most voters run, and which
 * each node reads late.
 *
 * Always true: at most seven nodes vote, and the number of a removed node is not given out soon.
 * True after each rest: the votes stop changing, and are spread as in a new cluster. Each node
 * sees exactly the nodes that run. A ring gets three domains.
 *
 * Prints a line of JSON, or names the seed and the broken rule. Run by tests/prove/nodes.
 */
#include "tests/check.h"

#include <inttypes.h>

#include "fabric/config/votes.h"
#include "fabric/registry/nodes.h"
#include "topology/place.h"

#define NUMBERS (PETAL_MEMBER_NODE_MAX + 1)
#define BEAT_NS PETAL_MS(20)
#define EVENTS (4 * PETAL_MEMBER_ACTIONS_MAX)
#define REST_EVERY 40u /* changes */
#define REST_BEATS 4u  /* longer than the longest wait between dials */
/* So many nodes are added, at least, before a number comes again. */
#define NUMBER_AGE 128u

struct host {
	uint32_t generation; /* of the list that its membership has */
	unsigned added;      /* how many nodes had come then; 0: it is unused */
	struct petal_member member;
};

struct delivery {
	uint32_t to;
	struct petal_member_event event;
};

static struct crowd {
	uint64_t seed, random, now_ns;
	unsigned domains;
	struct petal_nodes list;
	struct host hosts[NUMBERS];
	bool up[NUMBERS];
	bool linked[NUMBERS][NUMBERS];
	struct delivery queue[EVENTS];
	unsigned queued;
	unsigned added, changes, most_nodes, most_votes, rests;
} c;

#define MUST(condition)                                                     \
	do {                                                                \
		if (!(condition)) {                                         \
			fprintf(stderr,                                     \
				"nodes: seed %" PRIu64 ", change %u: %s\n", \
				c.seed, c.changes, #condition);             \
			exit(1);                                            \
		}                                                           \
	} while (0)

static unsigned dice(unsigned sides)
{
	return (unsigned)(petal_test_random(&c.random) % sides);
}

static uint32_t number_at(unsigned i)
{
	return c.list.at[i].member.node;
}

/* The network. */

static void post(uint32_t to, enum petal_member_event_type type, uint32_t node)
{
	MUST(c.queued < EVENTS);
	c.queue[c.queued++] = (struct delivery){
		to,
		{ type, node, type == PETAL_MEMBER_DISCONNECTED ? -EPIPE : 0 }
	};
}

static void cut(uint32_t self, uint32_t other)
{
	if (c.linked[self][other])
		post(other, PETAL_MEMBER_DISCONNECTED, self);
	c.linked[self][other] = c.linked[other][self] = false;
}

static void dial(uint32_t self, uint32_t other)
{
	if (!c.up[other]) {
		post(self, PETAL_MEMBER_DISCONNECTED, other);
		return;
	}
	c.linked[self][other] = c.linked[other][self] = true;
	post(self, PETAL_MEMBER_CONNECTED, other);
	post(other, PETAL_MEMBER_CONNECTED, self);
}

static void carry_out(uint32_t self, const struct petal_member_actions *actions)
{
	for (uint32_t i = 0; i < actions->count; i++) {
		uint32_t other = actions->at[i].node;

		if (actions->at[i].type == PETAL_MEMBER_CONNECT)
			dial(self, other);
		else if (actions->at[i].type == PETAL_MEMBER_DROP)
			cut(self, other);
		else if (actions->at[i].type == PETAL_MEMBER_PING &&
			 c.linked[self][other])
			post(other, PETAL_MEMBER_HEARD, self);
	}
}

/* Delivers all events, and those that follow from them. */
static void deliver(void)
{
	struct petal_member_actions actions;

	for (unsigned i = 0; i < c.queued; i++) {
		uint32_t to = c.queue[i].to;

		petal_member_step(&c.hosts[to].member, c.now_ns,
				  &c.queue[i].event, &actions);
		carry_out(to, &actions);
	}
	c.queued = 0;
}

/* The nodes. */

static void start(uint32_t number)
{
	const struct petal_member_options options = {
		.self = number,
		.heartbeat_ns = BEAT_NS,
		.dial_max_ns = 2 * BEAT_NS,
	};
	struct petal_member_node lines[PETAL_MEMBER_MAX];
	struct host *host = &c.hosts[number];

	if (c.up[number])
		return;
	for (unsigned i = 0; i < c.list.count; i++)
		lines[i] = c.list.at[i].member;
	MUST(petal_member_init(&host->member, &options, lines, c.list.count) ==
	     0);
	host->generation = c.list.generation;
	c.up[number] = true;
	post(number, PETAL_MEMBER_START, 0);
	deliver();
}

static void stop(uint32_t number)
{
	c.up[number] = false;
	for (uint32_t other = 1; other < NUMBERS; other++)
		cut(number, other);
	deliver();
}

/* A node reads the present list, as fabric/replica/cluster/nodes.c does. */
static void learn(uint32_t number)
{
	struct petal_member *member = &c.hosts[number].member;
	struct petal_member_actions actions;

	if (c.hosts[number].generation == c.list.generation)
		return;
	c.hosts[number].generation = c.list.generation;
	for (uint32_t i = PETAL_MEMBER_MAX; i-- > 0;) {
		const struct petal_member_node *line =
			petal_member_at(member, i);

		if (line != NULL &&
		    petal_nodes_find(&c.list, line->node) == NULL)
			petal_member_remove(member, line->node);
	}
	for (unsigned i = 0; i < c.list.count; i++) {
		if (petal_member_find(member, number_at(i)) != NULL)
			continue;
		MUST(petal_member_put(member, c.now_ns, &c.list.at[i].member,
				      &actions) == 0);
		carry_out(number, &actions);
		deliver();
	}
}

/* The registry. */

static unsigned count_votes(const struct petal_nodes *list, const char *domain)
{
	unsigned votes = 0;

	for (unsigned i = 0; i < list->count; i++)
		votes += list->at[i].votes &&
			 (domain == NULL ||
			  strcmp(list->at[i].member.domain, domain) == 0);
	return votes;
}

/* The next list goes through the value of the registry. */
static void commit(const struct petal_nodes *next)
{
	char value[PETAL_REGISTRY_VALUE_MAX];
	int length = petal_nodes_encode(next, value);
	unsigned votes = count_votes(next, NULL);

	c.changes++;
	MUST(next->generation == c.list.generation + 1);
	MUST(votes <= 7);
	MUST(length > 0);
	MUST(petal_nodes_parse(value, (uint32_t)length, &c.list) == 0);
	MUST(petal_nodes_have_majority(&c.list, c.up));
	if (votes > c.most_votes)
		c.most_votes = votes;
	if (c.list.count > c.most_nodes)
		c.most_nodes = c.list.count;
}

static struct petal_config_node make_node(uint32_t number, unsigned domain)
{
	struct petal_config_node node = { .member = { .node = number } };

	c.hosts[number].added = ++c.added;
	snprintf(node.member.name, sizeof(node.member.name), "n%u", c.added);
	snprintf(node.member.domain, sizeof(node.member.domain), "d%u", domain);
	snprintf(node.member.address, sizeof(node.member.address),
		 "10.0.%u.%u:7101", c.added / 256 % 256, c.added % 256);
	snprintf(node.registry, sizeof(node.registry), "10.0.%u.%u:7201",
		 c.added / 256 % 256, c.added % 256);
	return node;
}

static void add(void)
{
	struct petal_nodes next = c.list;
	uint32_t number = petal_nodes_number(&next);
	char why[PETAL_NODES_WHY_BYTES];
	struct petal_config_node node;

	MUST(c.hosts[number].added == 0 ||
	     c.added - c.hosts[number].added >= NUMBER_AGE);
	node = make_node(number, dice(c.domains));
	MUST(petal_nodes_add(&next, &node, why) == 0);
	commit(&next);
	if (dice(4) != 0)
		start(number);
}

/* Ends a node, unless the registry would then lack its majority. */
static bool stop_if_spare(uint32_t number)
{
	bool was_up = c.up[number];

	c.up[number] = false;
	if (petal_nodes_have_majority(&c.list, c.up)) {
		stop(number);
		return true;
	}
	c.up[number] = was_up;
	return false;
}

/* Removes any node, and often a voter. */
static void remove_one(void)
{
	unsigned i = dice(c.list.count);
	struct petal_nodes next = c.list;
	char why[PETAL_NODES_WHY_BYTES];

	for (unsigned tries = dice(2) * 32; tries > 0 && !c.list.at[i].votes;
	     tries--)
		i = dice(c.list.count);
	if (!stop_if_spare(number_at(i)))
		return;
	MUST(petal_nodes_remove(&next, number_at(i), why) == 0);
	if (petal_nodes_have_majority(&next, c.up))
		commit(&next);
}

/* A node asks for a vote. Its swap succeeds only if it has read the present list. */
static void ask(uint32_t number)
{
	struct petal_nodes next = c.list;
	bool up[NUMBERS] = { false };

	if (c.hosts[number].generation != c.list.generation)
		return;
	for (unsigned i = 0; i < next.count; i++)
		up[number_at(i)] =
			petal_member_up(&c.hosts[number].member, number_at(i));
	if (petal_nodes_vote(&next, number, up))
		commit(&next);
}

/* One heartbeat passes. Each node reads the list with a chance of one in @late. */
static void beat(unsigned late)
{
	unsigned first = dice(c.list.count);

	c.now_ns += BEAT_NS;
	for (unsigned i = 0; i < c.list.count; i++) {
		uint32_t number = number_at((first + i) % c.list.count);

		if (!c.up[number])
			continue;
		if (dice(late) == 0) {
			learn(number);
			ask(number);
		}
		post(number, PETAL_MEMBER_TICK, 0);
		deliver();
	}
}

/* The rules of a cluster at rest. */

/* The most votes that one domain has. */
static unsigned count_heaviest(const struct petal_nodes *list)
{
	unsigned most = 0;

	for (unsigned i = 0; i < list->count; i++) {
		unsigned votes = count_votes(list, list->at[i].member.domain);

		most = votes > most ? votes : most;
	}
	return most;
}

static void check_votes(void)
{
	struct petal_nodes fresh = c.list;

	for (unsigned i = 0; i < fresh.count; i++)
		fresh.at[i].votes = false;
	petal_votes_give(fresh.at, fresh.count);
	MUST(count_votes(&c.list, NULL) == count_votes(&fresh, NULL));
	MUST(count_heaviest(&c.list) == count_heaviest(&fresh));
}

static void check_view(uint32_t number)
{
	const struct petal_member *member = &c.hosts[number].member;

	for (uint32_t other = 1; other < NUMBERS; other++)
		MUST(petal_member_up(member, other) == c.up[other]);
}

static const char *domain_of(uint32_t number)
{
	return petal_nodes_find(&c.list, number)->member.domain;
}

static void check_placement(void)
{
	struct petal_place_node nodes[PETAL_MEMBER_MAX] = { 0 };
	const struct petal_place_policy policy = { 0 };
	uint32_t members[PETAL_PLACE_MEMBERS];
	int err;

	for (unsigned i = 0; i < c.list.count; i++) {
		nodes[i].node = number_at(i);
		nodes[i].up = true;
		strcpy(nodes[i].domain, c.list.at[i].member.domain);
	}
	err = petal_place_ring(nodes, c.list.count, c.changes, &policy,
			       members);
	/* A cluster that has shrunk may have too few domains. */
	MUST(err == 0 || (err == -ENOTUNIQ && c.list.count < PETAL_MEMBER_MAX));
	for (unsigned i = 0; err == 0 && i < PETAL_PLACE_MEMBERS; i++)
		MUST(strcmp(domain_of(members[i]),
			    domain_of(members[(i + 1) % PETAL_PLACE_MEMBERS])) !=
		     0);
}

static void rest(void)
{
	unsigned first = c.changes, quiet = 0;

	for (unsigned i = 0; i < c.list.count; i++)
		start(number_at(i));
	while (quiet < REST_BEATS) {
		unsigned before = c.changes;

		beat(1);
		quiet = c.changes == before ? quiet + 1 : 0;
		MUST(c.changes - first <= PETAL_MEMBER_MAX);
	}
	check_votes();
	check_placement();
	for (unsigned i = 0; i < c.list.count; i++)
		check_view(number_at(i));
	c.rests++;
}

/* The history. */

static void begin(void)
{
	static const unsigned domains[] = { 3, 4, 9, 1000 };
	static struct petal_config config;

	c.domains = domains[c.seed % 4];
	for (config.node_count = 0; config.node_count < 3; config.node_count++)
		config.nodes[config.node_count] =
			make_node(config.node_count + 1, config.node_count);
	petal_votes_give(config.nodes, config.node_count);
	petal_nodes_begin(&c.list, &config);
	rest();
}

/* Adds or removes nodes until the cluster has @count. Meanwhile others fail. */
static void resize(unsigned count)
{
	while (c.list.count != count) {
		if (c.list.count < count)
			add();
		else
			remove_one();
		if (dice(4) == 0)
			stop_if_spare(number_at(dice(c.list.count)));
		start(number_at(dice(c.list.count)));
		beat(3);
		/* The votes of small clusters have the most special cases. */
		if (c.list.count < 10 || dice(REST_EVERY) == 0)
			rest();
	}
}

int main(int argc, char **argv)
{
	unsigned nodes;

	if (argc != 3)
		return 2;
	c.random = c.seed = strtoull(argv[1], NULL, 10);
	nodes = (unsigned)strtoul(argv[2], NULL, 10);
	begin();
	for (resize(PETAL_MEMBER_MAX); c.added < nodes;
	     resize(PETAL_MEMBER_MAX))
		resize(dice(8) == 0 ? 3 + dice(6)
				    : PETAL_MEMBER_MAX - 1 - dice(24));
	rest();
	printf("{\"nodes\": %u, \"changes\": %u, \"rests\": %u, "
	       "\"most_nodes\": %u, \"most_votes\": %u}\n",
	       c.added, c.changes, c.rests, c.most_nodes, c.most_votes);
	return 0;
}
