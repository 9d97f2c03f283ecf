/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers fabric/registry/nodes.h: which changes of the list of nodes are good,
 * how the votes follow, and that the value of the registry brings back the same
 * list, or an error.
 */
#include "tests/check.h"

#include "fabric/registry/nodes.h"
#include "fabric/replica/cluster/voters.h"

static struct petal_config_node node_make(uint32_t number, const char *domain)
{
	struct petal_config_node node = { .member = { .node = number } };

	snprintf(node.member.name, sizeof(node.member.name), "n%u", number);
	snprintf(node.member.domain, sizeof(node.member.domain), "%s", domain);
	snprintf(node.member.address, sizeof(node.member.address),
		 "10.0.0.%u:7101", number);
	snprintf(node.registry, sizeof(node.registry), "10.0.0.%u:7201",
		 number);
	return node;
}

/* Nodes 1 and so on, in these domains, all of which vote. */
static struct petal_nodes list_make(const char *domains)
{
	struct petal_config config = { .node_count = 0 };
	struct petal_nodes list;

	/* The order in the file does not matter. */
	for (unsigned i = (unsigned)strlen(domains); i-- > 0;) {
		const char domain[2] = { domains[i], '\0' };

		config.nodes[config.node_count] = node_make(i + 1, domain);
		config.nodes[config.node_count++].votes = true;
	}
	petal_nodes_begin(&list, &config);
	return list;
}

/* The domains of the voters, in their order, and '-' for the other nodes. */
static void assert_votes(const struct petal_nodes *list, const char *expected)
{
	char text[PETAL_MEMBER_MAX + 1] = "";

	for (unsigned i = 0; i < list->count; i++)
		text[i] = list->at[i].votes ? list->at[i].member.domain[0]
					    : '-';
	assert_string_equal(text, expected);
}

/* A node asks for a vote. @down: the numbers of the nodes that are down, as digits */
static bool vote(struct petal_nodes *list, uint32_t node, const char *down)
{
	bool up[PETAL_MEMBER_NODE_MAX + 1];

	memset(up, true, sizeof(up));
	for (; *down != '\0'; down++)
		up[*down - '0'] = false;
	return petal_nodes_vote(list, node, up);
}

static void begin__sorts_the_nodes_of_the_file(void **state)
{
	struct petal_nodes list = list_make("abc");
	char why[PETAL_NODES_WHY_BYTES];

	(void)state;
	assert_int_equal(list.generation, 1);
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(list.at[i].member.node, i + 1);
	assert_ok(petal_nodes_check(&list, why));
	assert_int_equal(petal_nodes_number(&list), 4);
	assert_int_equal(petal_nodes_named(&list, "n2")->member.node, 2);
	assert_null(petal_nodes_named(&list, "n4"));
	assert_null(petal_nodes_find(&list, 4));
}

static void add__takes_a_node_without_a_vote(void **state)
{
	struct petal_nodes list = list_make("abc");
	struct petal_config_node node = node_make(4, "d");
	char why[PETAL_NODES_WHY_BYTES];

	(void)state;
	node.votes = true;
	assert_ok(petal_nodes_add(&list, &node, why));
	assert_int_equal(list.generation, 2);
	assert_votes(&list, "abc-");
	/* The same command again finds that all is done. */
	assert_outcome(petal_nodes_add(&list, &node, why), -EALREADY);
	assert_int_equal(list.generation, 2);
}

static void add__names_what_another_node_has(void **state)
{
	struct petal_nodes list = list_make("abc"), before = list;
	char why[PETAL_NODES_WHY_BYTES];
	struct petal_config_node node;

	(void)state;
	node = node_make(3, "d");
	strcpy(node.member.name, "d");
	assert_outcome(petal_nodes_add(&list, &node, why), -EEXIST);
	assert_string_equal(why, "node 3 'n3' has the number already");
	node = node_make(4, "d");
	strcpy(node.member.name, "n2");
	assert_outcome(petal_nodes_add(&list, &node, why), -EEXIST);
	assert_string_equal(why, "node 2 'n2' has the name already");
	node = node_make(4, "d");
	strcpy(node.member.address, list.at[0].member.address);
	assert_outcome(petal_nodes_add(&list, &node, why), -EEXIST);
	assert_string_equal(why, "node 1 'n1' has the fabric address already");
	node = node_make(4, "d");
	strcpy(node.registry, list.at[0].registry);
	assert_outcome(petal_nodes_add(&list, &node, why), -EEXIST);
	assert_string_equal(why,
			    "node 1 'n1' has the registry address already");
	assert_memory_equal(&list, &before, sizeof(list));
}

static void add__refuses_what_is_no_node(void **state)
{
	struct petal_nodes list = list_make("abc");
	char why[PETAL_NODES_WHY_BYTES];
	struct petal_config_node node;

	(void)state;
	node = node_make(4, "d");
	strcpy(node.member.address, "host d:7101");
	assert_outcome(petal_nodes_add(&list, &node, why), -EINVAL);
	node = node_make(4, "d");
	strcpy(node.registry, "10.0.0.4");
	assert_outcome(petal_nodes_add(&list, &node, why), -EINVAL);
	node = node_make(4, "d");
	strcpy(node.clients, "10.0.0.4:0");
	assert_outcome(petal_nodes_add(&list, &node, why), -EINVAL);
	node = node_make(4, "");
	assert_outcome(petal_nodes_add(&list, &node, why), -EINVAL);
	node = node_make(0, "d");
	assert_outcome(petal_nodes_add(&list, &node, why), -EINVAL);
	for (unsigned i = 4; i <= PETAL_MEMBER_MAX; i++) {
		node = node_make(i, "d");
		assert_ok(petal_nodes_add(&list, &node, why));
	}
	node = node_make(PETAL_MEMBER_MAX + 1, "d");
	assert_outcome(petal_nodes_add(&list, &node, why), -EINVAL);
	assert_string_equal(why, "there are more than 64 nodes");
}

static void number__is_used_again_only_when_none_is_left(void **state)
{
	struct petal_nodes list = list_make("abc");
	struct petal_config_node node = node_make(255, "d");
	char why[PETAL_NODES_WHY_BYTES];

	(void)state;
	assert_ok(petal_nodes_add(&list, &node, why));
	assert_int_equal(petal_nodes_number(&list), 4);
}

static void number__of_a_removed_node_is_not_given_out(void **state)
{
	struct petal_nodes list = list_make("abcde"), back;
	char why[PETAL_NODES_WHY_BYTES], value[PETAL_REGISTRY_VALUE_MAX];

	(void)state;
	assert_ok(petal_nodes_remove(&list, 5, why));
	/* The numbers go on to 255, and then to the lowest one that is free. */
	for (uint32_t i = 0; i < 300; i++) {
		uint32_t number = 5 + (i + 1) % 251;
		struct petal_config_node node = node_make(number, "e");
		int length = petal_nodes_encode(&list, value);

		assert_ok(petal_nodes_parse(value, (uint32_t)length, &back));
		assert_int_equal(petal_nodes_number(&back), number);
		assert_ok(petal_nodes_add(&list, &node, why));
		assert_ok(petal_nodes_remove(&list, number, why));
	}
}

static void move__changes_only_the_addresses(void **state)
{
	struct petal_nodes list = list_make("abc");
	struct petal_config_node node = node_make(9, "z");
	char why[PETAL_NODES_WHY_BYTES];

	(void)state;
	assert_outcome(petal_nodes_move(&list, &node, why), -ENOENT);
	node.member.node = 2;
	assert_ok(petal_nodes_move(&list, &node, why));
	assert_int_equal(list.generation, 2);
	assert_string_equal(list.at[1].member.address, "10.0.0.9:7101");
	assert_string_equal(list.at[1].registry, "10.0.0.9:7201");
	assert_string_equal(list.at[1].member.name, "n2");
	assert_votes(&list, "abc");
	assert_outcome(petal_nodes_move(&list, &node, why), -EALREADY);
	strcpy(node.registry, list.at[0].registry);
	assert_outcome(petal_nodes_move(&list, &node, why), -EEXIST);
	assert_int_equal(list.generation, 2);
}

static void remove__leaves_three_nodes_at_least(void **state)
{
	struct petal_nodes list = list_make("abcda");
	char why[PETAL_NODES_WHY_BYTES];

	(void)state;
	assert_outcome(petal_nodes_remove(&list, 6, why), -ENOENT);
	/* With four votes left, a domain would have half of them. */
	assert_ok(petal_nodes_remove(&list, 2, why));
	assert_int_equal(list.generation, 2);
	assert_votes(&list, "acd-");
	assert_null(petal_nodes_find(&list, 2));
	assert_ok(petal_nodes_remove(&list, 1, why));
	assert_votes(&list, "cd-");
	assert_outcome(petal_nodes_remove(&list, 3, why), -EINVAL);
	assert_int_equal(list.generation, 3);
	/* The last one has a domain of its own now, and asks for a vote. */
	assert_true(vote(&list, 5, ""));
	assert_votes(&list, "cda");
}

/* The votes after the last of these nodes has asked for one. */
static void vote__follows_the_domains(void **state)
{
	static const char *const rows[][2] = {
		/* Each domain more gives a vote more. */
		{ "abcd", "abcd" },
		/* A domain never has half of the votes. */
		{ "abca", "abc-" },
		{ "abcda", "abcda" },
		/* Seven votes at most. */
		{ "abcdefgh", "abcdefg-" },
		{ "aabbccdd", "aabbccd-" },
		/* The fourth domain is worth more than the third node of one. */
		{ "aaabbccd", "aa-bbccd" },
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct petal_nodes list = list_make(rows[i][0]);
		bool gets = rows[i][1][list.count - 1] != '-';

		list.at[list.count - 1].votes = false;
		assert_int_equal(vote(&list, list.count, ""), gets);
		assert_int_equal(list.generation, gets ? 2 : 1);
		assert_votes(&list, rows[i][1]);
		/* It has one now, or never will. */
		assert_false(vote(&list, list.count, ""));
	}
}

/* Nodes 4 and 5 have no vote, and node 4 asks for one. */
static void vote__goes_to_two_nodes_if_one_would_tip_the_balance(void **state)
{
	static const char *const rows[][3] = {
		{ "abcab", "", "abcab" },
		{ "abcab", "1", "abcab" },
		/* The second node is down, or needed for a majority. */
		{ "abcab", "5", "abc--" },
		{ "abcab", "12", "abc--" },
		/* The second node is in the same domain. */
		{ "abcaa", "", "abc--" },
		/* A single vote is enough. */
		{ "abcda", "", "abcd-" },
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct petal_nodes list = list_make(rows[i][0]);

		list.at[3].votes = list.at[4].votes = false;
		assert_int_equal(vote(&list, 4, rows[i][1]),
				 rows[i][2][3] != '-');
		assert_votes(&list, rows[i][2]);
	}
}

/* Nodes in these domains. Those with a capital letter vote. */
static struct petal_nodes list_with_votes(const char *nodes)
{
	struct petal_nodes list = list_make(nodes);

	for (unsigned i = 0; i < list.count; i++) {
		list.at[i].votes = nodes[i] < 'a';
		list.at[i].member.domain[0] |= 'a' - 'A';
	}
	return list;
}

static void vote__moves_only_for_a_better_spread(void **state)
{
	/* The nodes, those that are down, and the voters after node 1 has asked. */
	static const char *const rows[][3] = {
		{ "aBCDEFGH", "", "-bcdefgh" },
		{ "zXXXYYYZ", "", "zxxxyy-z" },
		/* A third domain takes votes from the first one, but not while a voter is down. */
		{ "aBCCC", "", "abc--" },
		{ "aBCCC", "2", "-bccc" },
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct petal_nodes list = list_with_votes(rows[i][0]);

		assert_int_equal(vote(&list, 1, rows[i][1]),
				 rows[i][2][0] != '-');
		assert_votes(&list, rows[i][2]);
	}
}

static void replace_voter__keeps_the_votes_spread(void **state)
{
	/* The nodes, those that are down, those that are unfit, and the voters without node 1. */
	static const char *const rows[][4] = {
		{ "ABCDEFGhi", "1", "", "-bcdefgh-" },
		{ "ABCDEFGhi", "18", "", "-bcdefg-i" },
		{ "ABCDEFGhi", "1", "8", "-bcdefg-i" },
		/* The domain with the fewest votes comes first. */
		{ "ZZXXXYYxyz", "1", "", "-zxxxyy--z" },
		{ "ZZXXXYYxy", "12", "", "-zxxxyy-y" },
		/* No domain gets half of the votes, unless there are only two. */
		{ "ZXXXYYYxy", "1", "", "zxxxyyy--" },
		{ "ABCc", "1", "", "abc-" },
		{ "YXXx", "1", "", "-xxx" },
		/* The voter is up, or the others have no majority. */
		{ "ABCd", "", "", "abc-" },
		{ "ABCd", "12", "", "abc-" },
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		bool up[PETAL_MEMBER_NODE_MAX + 1],
			fit[PETAL_MEMBER_NODE_MAX + 1];
		struct petal_nodes list = list_with_votes(rows[i][0]);
		bool moves = rows[i][3][0] == '-';

		for (unsigned node = 1; node <= list.count; node++) {
			up[node] = strchr(rows[i][1], '0' + (int)node) == NULL;
			fit[node] = strchr(rows[i][2], '0' + (int)node) == NULL;
		}
		assert_int_equal(replica_voters_replace(&list, 1, up, fit) != 0,
				 moves);
		assert_int_equal(list.generation, moves ? 2 : 1);
		assert_votes(&list, rows[i][3]);
	}
}

static void value__brings_back_the_same_list(void **state)
{
	struct petal_nodes list = list_make("abc"), back;
	struct petal_config_node node = node_make(4, "d");
	char why[PETAL_NODES_WHY_BYTES], value[PETAL_REGISTRY_VALUE_MAX];
	int length;

	(void)state;
	strcpy(node.member.address, "[2001:db8::4]:7101");
	strcpy(node.registry, "[2001:db8::4]:7201");
	strcpy(node.clients, "[2001:db8::5]:7301");
	strcpy(node.member.name, "n \"4\" ü");
	assert_ok(petal_nodes_add(&list, &node, why));
	length = petal_nodes_encode(&list, value);
	assert_true(length > 0);
	assert_ok(petal_nodes_parse(value, (uint32_t)length, &back));
	assert_int_equal(back.generation, 2);
	assert_int_equal(back.count, 4);
	for (unsigned i = 0; i < 4; i++) {
		assert_int_equal(back.at[i].votes, list.at[i].votes);
		assert_memory_equal(&back.at[i].member, &list.at[i].member,
				    sizeof(list.at[i].member));
		assert_string_equal(back.at[i].registry, list.at[i].registry);
		assert_string_equal(back.at[i].clients, list.at[i].clients);
	}
}

static void value__has_room_for_all_nodes_with_usual_names(void **state)
{
	struct petal_nodes list = list_make("abc"), back;
	char why[PETAL_NODES_WHY_BYTES], value[PETAL_REGISTRY_VALUE_MAX];
	struct petal_config_node node;
	int length;

	(void)state;
	for (unsigned i = 4; i <= PETAL_MEMBER_MAX; i++) {
		node = node_make(i, "rack-1");
		snprintf(node.clients, sizeof(node.clients), "10.0.0.%u:7301",
			 i);
		assert_ok(petal_nodes_add(&list, &node, why));
	}
	length = petal_nodes_encode(&list, value);
	assert_true(length > 0);
	assert_ok(petal_nodes_parse(value, (uint32_t)length, &back));
	assert_int_equal(back.count, PETAL_MEMBER_MAX);
	for (unsigned i = 0; i < PETAL_MEMBER_MAX; i++)
		memset(list.at[i].member.domain, 'x',
		       sizeof(list.at[i].member.domain) - 1);
	assert_outcome(petal_nodes_encode(&list, value), -EMSGSIZE);
	strcpy(list.at[0].member.name, "\xff");
	assert_outcome(petal_nodes_encode(&list, value), -EILSEQ);
}

static void parse__refuses_each_damaged_value(void **state)
{
	static const char *const bad[] = {
		"",
		"[]",
		"{\"version\":1,\"generation\":2}",
		"{\"version\":1,\"generation\":2,\"nodes\":[]}",
		"{\"version\":1,\"generation\":1,\"nodes\":[[1,1,\"a\",\"a\","
		"\"10.0.0.1:7101\",\":7201\",\"\"]]}",
		"{\"version\":1,\"generation\":2,\"nodes\":[[1,0,\"a\",\"a\","
		"\"10.0.0.1:7101\",\":7201\",\"\"]]}",
		"{\"version\":1,\"generation\":2,\"nodes\":[[1,1,\"a\",\"a\","
		"\"10.0.0.1\",\":7201\",\"\"]]}",
		"{\"version\":1,\"generation\":2,\"nodes\":[[1,1,\"a\",\"a\","
		"\"10.0.0.1:7101\",7201,\"\"]]}",
		"{\"version\":1,\"generation\":2,\"nodes\":[[1,1,\"a\",\"a\","
		"\"10.0.0.1:7101\",\":7201\"]]}",
		"{\"version\":1,\"generation\":2,\"nodes\":[[1,1,\"a\",\"a\","
		"\"10.0.0.1:7101\",\":7201\",\"\"],[1,1,\"b\",\"b\","
		"\"10.0.0.2:7101\",\":7201\",\"\"]]}",
	};
	static const char good[] =
		"{\"version\":1,\"generation\":2,\"nodes\":[[1,1,\"a\",\"a\","
		"\"10.0.0.1:7101\",\":7201\",\"\"]]}";
	static const char later[] = "{\"version\":3,\"what\":\"comes next\"}";
	struct petal_nodes list;

	(void)state;
	assert_ok(petal_nodes_parse(good, sizeof(good) - 1, &list));
	assert_string_equal(list.at[0].registry, "10.0.0.1:7201");
	assert_string_equal(list.at[0].clients, "");
	for (unsigned i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_outcome(petal_nodes_parse(
				       bad[i], (uint32_t)strlen(bad[i]), &list),
			       -PETAL_ECORRUPT);
	assert_outcome(petal_nodes_parse(later, sizeof(later) - 1, &list),
		       -PETAL_EVERSION);
	/* No part of a good value is one. */
	for (uint32_t length = 0; length < sizeof(good) - 1; length++)
		assert_outcome(petal_nodes_parse(good, length, &list),
			       -PETAL_ECORRUPT);
}

static void client__never_votes(void **state)
{
	struct petal_nodes list = list_make("abcde"), back;
	char why[PETAL_NODES_WHY_BYTES], value[PETAL_REGISTRY_VALUE_MAX];
	int length;

	(void)state;
	assert_ok(petal_nodes_role(&list, 1, true, why));
	assert_outcome(petal_nodes_role(&list, 1, true, why), -EALREADY);
	assert_outcome(petal_nodes_role(&list, 9, true, why), -ENOENT);
	assert_false(vote(&list, 1, ""));
	assert_ok(petal_nodes_role(&list, 5, true, why));
	assert_votes(&list, "-bcd-");
	/* The clients do not make up for one of the last three servers. */
	assert_outcome(petal_nodes_role(&list, 2, true, why), -EINVAL);
	assert_outcome(petal_nodes_remove(&list, 2, why), -EINVAL);
	assert_ok(petal_nodes_remove(&list, 5, why));

	/* Release 0.2.0 refuses the list only while it has a client. */
	length = petal_nodes_encode(&list, value);
	assert_memory_equal(value, "{\"version\":2,", 13);
	assert_ok(petal_nodes_parse(value, (uint32_t)length, &back));
	assert_true(back.at[0].is_client && !back.at[1].is_client);
	assert_votes(&back, "-bcd");
	assert_ok(petal_nodes_role(&list, 1, false, why));
	assert_true(petal_nodes_encode(&list, value) > 0);
	assert_memory_equal(value, "{\"version\":1,", 13);
	assert_true(vote(&list, 1, ""));
}

/* A second vote would restore the balance, but the only candidate is a client. */
static void client__does_not_balance_a_domain(void **state)
{
	struct petal_nodes list = list_make("abcad");

	(void)state;
	list.at[3].votes = list.at[4].votes = false;
	list.at[4].is_client = true;
	assert_false(vote(&list, 4, ""));
	list.at[4].is_client = false;
	assert_true(vote(&list, 4, ""));
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(begin__sorts_the_nodes_of_the_file),
		cmocka_unit_test(add__takes_a_node_without_a_vote),
		cmocka_unit_test(add__names_what_another_node_has),
		cmocka_unit_test(add__refuses_what_is_no_node),
		cmocka_unit_test(number__is_used_again_only_when_none_is_left),
		cmocka_unit_test(number__of_a_removed_node_is_not_given_out),
		cmocka_unit_test(move__changes_only_the_addresses),
		cmocka_unit_test(remove__leaves_three_nodes_at_least),
		cmocka_unit_test(vote__follows_the_domains),
		cmocka_unit_test(
			vote__goes_to_two_nodes_if_one_would_tip_the_balance),
		cmocka_unit_test(client__never_votes),
		cmocka_unit_test(client__does_not_balance_a_domain),
		cmocka_unit_test(vote__moves_only_for_a_better_spread),
		cmocka_unit_test(replace_voter__keeps_the_votes_spread),
		cmocka_unit_test(value__brings_back_the_same_list),
		cmocka_unit_test(
			value__has_room_for_all_nodes_with_usual_names),
		cmocka_unit_test(parse__refuses_each_damaged_value),
	};

	return cmocka_run_group_tests_name("nodes", tests, NULL, NULL);
}
