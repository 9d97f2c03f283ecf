/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal node: adds a node to a running cluster, gives a node another address or role, or removes a
 * node. Any node of the cluster takes the order. While the cluster cannot carry it out yet, the
 * command tries again, and says why. An order that was carried out already is no error.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <jansson.h>

#include "fabric/cli/status/overview.h"
#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/cluster/readdress.h"
#include "fabric/cli/ring/reconfigure.h"
#include "fabric/config/votes.h"
#include "fabric/cli/local/cluster.h"
#include "fabric/cli/local/pairs.h"
#include "fabric/cli/local/ports.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/patience.h"
#include "fabric/program/verb.h"
#include "fabric/config/settings.h"
#include "shm/clock.h"
#include "shm/duration.h"
#include "shm/error.h"
#include "shm/numa.h"

#define AGAIN_NS PETAL_MS(500)
#define LIMIT_NS PETAL_S(180)
#define PORTS 3u /* fabric, registry, clients */

struct order {
	const char *dir;
	const char *domain;    /* NULL: the name of the node */
	const char *role;      /* NULL: not named */
	const char *numa_node; /* NULL: not named */
	bool is_client;
	struct cli_place place;
	uint16_t ports[PORTS]; /* 0: no ports were named */
	uint16_t relay_port;   /* 0: that of the node that is asked */
	uint64_t away_ms;      /* 0: an absence ends */
	bool leaves;           /* the node is to be removed */
	bool accepts_loss;     /* of packs that only this node has */
	bool was_there;        /* the cluster had the node before its removal */
	struct petal_node node;
};

static void usage(FILE *to)
{
	fputs("Usage: petal node add NAME=ADDRESS [--domain DOMAIN] [--ports F,R,C]\n"
	      "                      [--role ROLE] [--numa-node N]\n"
	      "       petal node role NAME ROLE\n"
	      "       petal node move NAME=ADDRESS [--ports F,R,C]\n"
	      "       petal node move --stopped [NAME=ADDRESS,...] [--config FILE]\n"
	      "       petal node remove NAME [--accept-loss]\n"
	      "       petal node away NAME TIME|off\n\n"
	      "Changes the nodes of a running cluster. Run the command on any host of the\n"
	      "cluster. ADDRESS is an IP address or a host name.\n\n"
	      "  add      add a node, and print its petald.conf\n"
	      "  role     make a node a 'server', or a 'client' without a vote and copies\n"
	      "  move     give a node another address. First stop its petald\n"
	      "  remove   remove a node, and replace it in its rings. First stop its petald\n"
	      "  away     announce an absence, such as 10m, in which no ring replaces it\n\n"
	      "  --domain DOMAIN  failure domain of the new node (default: the node's name)\n"
	      "  --ports F,R,C    ports of the node for other nodes, the registry and clients\n"
	      "                   (default: 7101,7201,7301; for move: the same ports as before)\n"
	      "  --role ROLE      role of the new node: server (default) or client\n"
	      "  --numa-node N    NUMA node for the memory of the new node's rings\n"
	      "  --accept-loss    remove a node although it may have the last copy of a pack\n"
	      "  --stopped        move nodes without a majority: stop all nodes, and run the\n"
	      "                   command on each host. Without NAME=ADDRESS, the addresses\n"
	      "                   come from the configuration\n"
	      "  --config FILE    with --stopped: the configuration of this host's node\n"
	      "                   (default " CLI_HOST_CONFIG ")\n"
	      "  --dir DIR        directory of a node that runs on this host\n"
	      "                   (default " CLI_DIR_DEFAULT ")\n",
	      to);
}

/* The command line. */

static int complain(const char *option, const char *value, const char *expected)
{
	fprintf(stderr, "petal node: %s is '%s', expected %s\n", option, value,
		expected);
	return 2;
}

static int read_ports(struct order *order, const char *value)
{
	char text[32], *rest = text, *item;
	unsigned count = 0;
	uint64_t port;

	snprintf(text, sizeof(text), "%s", value);
	while ((item = strsep(&rest, ",")) != NULL) {
		if (count == PORTS ||
		    petal_settings_parse(item, UINT16_MAX, &port) < 0 ||
		    port == 0)
			break;
		order->ports[count++] = (uint16_t)port;
	}
	return item == NULL && count == PORTS &&
			       order->ports[0] != order->ports[1] &&
			       order->ports[0] != order->ports[2] &&
			       order->ports[1] != order->ports[2]
		       ? 0
		       : complain(
				 "--ports", value,
				 "three different ports, such as 7101,7201,7301");
}

static int read_place(struct cli_place *place, const char *value)
{
	const char *address = strchr(value, '=');
	int length = address == NULL ? 0 : (int)(address - value);

	if (address == NULL)
		return complain("the node", value,
				"NAME=ADDRESS, such as d=10.0.0.4");
	if (snprintf(place->name, sizeof(place->name), "%.*s", length, value) >=
		    (int)sizeof(place->name) ||
	    !cli_ports_is_name(place->name))
		return complain("the name in", value, CLI_PORTS_NAME_EXPECTED);
	if (cli_ports_host(address + 1, place->host) < 0)
		return complain("the address", address + 1,
				CLI_PORTS_HOST_EXPECTED);
	return 0;
}

static int read_name(struct order *order, const char *value)
{
	if (!cli_ports_is_name(value))
		return complain("the node", value,
				"the name of a node, without an address");
	strcpy(order->place.name, value);
	return 0;
}

static int read_time(struct order *order, const char *value)
{
	uint64_t ns = 0;

	if (strcmp(value, "off") != 0 &&
	    (!petal_duration_parse(value, 0, &ns) || ns < PETAL_S(1) ||
	     ns > PETAL_S(24 * 3600)))
		return complain("the time", value,
				"1s to 24h, such as 10m, or off");
	order->away_ms = ns / PETAL_MS(1);
	return 0;
}

/* The arguments without an option. */
enum operands { PLACE, NAME, NAME_AND_ROLE, NAME_AND_TIME };

/* -1 to go on, or the exit code. */
static int read_order(int argc, char **argv, enum operands operands,
		      struct order *order)
{
	static const char *const expected[] = {
		[PLACE] = "one NAME=ADDRESS, such as d=10.0.0.4",
		[NAME] = "one NAME of a node",
		[NAME_AND_ROLE] = "the NAME of a node, and server or client",
		[NAME_AND_TIME] =
			"the NAME of a node, and a time such as 10m, or off",
	};
	const char *ports = NULL;
	const struct cli_option options[] = {
		{ "domain", .text = &order->domain },
		{ "ports", .text = &ports },
		{ "role", .text = &order->role },
		{ "numa-node", .text = &order->numa_node },
		{ "accept-loss", .flag = &order->accepts_loss },
		{ "dir", .text = &order->dir },
		{ 0 },
	};
	uint64_t numa_node;
	int code;

	*order = (struct order){ .dir = NULL };
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	if (ports != NULL && read_ports(order, ports) != 0)
		return 2;
	if (argc - optind != (operands >= NAME_AND_ROLE ? 2 : 1)) {
		fprintf(stderr, "petal node: expected %s\n",
			expected[operands]);
		return 2;
	}
	if (operands == NAME_AND_ROLE)
		order->role = argv[optind + 1];
	if (operands == NAME_AND_TIME &&
	    read_time(order, argv[optind + 1]) != 0)
		return 2;
	if (order->role != NULL &&
	    petal_votes_role_parse(order->role, &order->is_client) < 0)
		return complain("the role", order->role, "server or client");
	if (order->numa_node != NULL &&
	    petal_settings_parse(order->numa_node, PETAL_NUMA_NODES_MAX - 1,
				 &numa_node) < 0)
		return complain("--numa-node", order->numa_node,
				"a number from 0 to 63");
	code = operands == PLACE ? read_place(&order->place, argv[optind])
				 : read_name(order, argv[optind]);
	if (code == 0)
		code = cli_address_find_node(&order->dir, NULL);
	return code == 0 ? -1 : code;
}

/* The request. */

static void add_addresses(const struct order *order, json_t *request)
{
	static const char *const keys[PORTS] = { "fabric", "registry",
						 "clients" };
	char address[CLI_PORTS_HOST_BYTES + 8];

	for (unsigned i = 0; i < PORTS; i++) {
		snprintf(address, sizeof(address), "%s:%u", order->place.host,
			 order->ports[i]);
		json_object_set_new(request, keys[i], json_string(address));
	}
}

static int ask_once(struct order *order, json_t *request, json_t **ret_answer)
{
	struct cli_patience patience;
	int err;

	cli_patience_begin(&patience, order->dir);
	err = petal_node_request(&order->node, request, NULL, 0, ret_answer);
	cli_patience_end(&patience);
	if (err < 0 && order->node.error[0] == '\0')
		snprintf(order->node.error, sizeof(order->node.error), "%s",
			 petal_strerror(err));
	return err;
}

/* Whether the node that is asked knows the node of the order. */
static bool is_listed(struct order *order)
{
	json_t *request = json_pack("{s:s}", "op", "status"), *answer = NULL;
	const json_t *node;
	bool is_found = false;
	size_t i;

	ask_once(order, request, &answer);
	json_array_foreach (json_object_get(answer, "nodes"), i, node)
		is_found |= strcmp(cli_ask_text(node, "name"),
				   order->place.name) == 0;
	json_decref(answer);
	json_decref(request);
	return is_found;
}

/*
 * Asks until the order is carried out, or refused for good. Returns the answer, or
 * NULL after a sentence.
 */
static json_t *ask(struct order *order, json_t *request)
{
	const struct timespec pause = petal_clock_timespec(AGAIN_NS);
	uint64_t end_ns = petal_clock_now_ns() + LIMIT_NS;
	char said[sizeof(order->node.error)] = "";
	json_t *answer = NULL;
	int err = cli_ask_attach(order->dir, &order->node);

	if (err < 0) {
		json_decref(request);
		return NULL;
	}
	order->was_there = order->leaves && is_listed(order);
	while ((err = ask_once(order, request, &answer)) == -EAGAIN &&
	       petal_clock_now_ns() < end_ns) {
		if (strcmp(said, order->node.error) != 0)
			fprintf(stderr, "petal node: waits, because %s\n",
				order->node.error);
		strcpy(said, order->node.error);
		nanosleep(&pause, NULL);
	}
	/* The answer to the first removal may have been lost. */
	if (err == -ENOENT && order->was_there && said[0] != '\0')
		answer = json_object();
	else if (err < 0)
		fprintf(stderr, "petal node: '%s': %s\n", order->place.name,
			order->node.error);
	petal_node_detach(&order->node);
	json_decref(request);
	return answer;
}

/* The answer. */

/* 0: the answer was lost. */
static uint32_t number_of(const json_t *answer)
{
	return (uint32_t)json_integer_value(json_object_get(answer, "node"));
}

static void print_node(const json_t *node)
{
	const char *clients = cli_ask_text(node, "clients");

	printf("\n[node %" JSON_INTEGER_FORMAT "]\n"
	       "name = %s\n"
	       "domain = %s\n"
	       "fabric = %s\n"
	       "registry = %s\n",
	       json_integer_value(json_object_get(node, "node")),
	       cli_ask_text(node, "name"), cli_ask_text(node, "domain"),
	       cli_ask_text(node, "fabric"), cli_ask_text(node, "registry"));
	if (clients[0] != '\0')
		printf("clients = %s\n", clients);
	if (strcmp(cli_ask_text(node, "role"), "client") == 0)
		puts("role = client");
}

/* Whether the new node is not the only one of its host. */
static bool has_neighbour(const struct order *order, const json_t *answer)
{
	size_t length = strlen(order->place.host), i;
	const json_t *node;

	json_array_foreach (json_object_get(answer, "nodes"), i, node) {
		const char *fabric = cli_ask_text(node, "fabric");

		if (number_of(node) != number_of(answer) &&
		    strncmp(fabric, order->place.host, length) == 0 &&
		    fabric[length] == ':')
			return true;
	}
	return false;
}

static void print_settings(const struct order *order, const json_t *answer,
			   bool is_here)
{
	const char *key;
	json_t *value;

	json_object_foreach(json_object_get(answer, "settings"), key, value)
	{
		bool is_relay = strcmp(key, "relay_port") == 0;
		json_int_t number = json_integer_value(value);

		if (is_relay && order->relay_port != 0)
			number = order->relay_port;
		else if (is_relay && has_neighbour(order, answer))
			fputs("petal node: this host has another node, so "
			      "change relay_port in the new file\n",
			      stderr);
		/* On another host, a group of this name may have other members. */
		if (strcmp(key, "group") == 0 && !is_here)
			fputs("# ", stdout);
		if (json_is_string(value))
			printf("%s = %s\n", key, json_string_value(value));
		else
			printf("%s = %" JSON_INTEGER_FORMAT "\n", key, number);
	}
}

/* All nodes need the same settings for encryption and SQS. */
static void print_shared(struct order *order)
{
	static const char *const keys[] = { "sqs_key", "sqs_level", "sqs_url" };
	json_t *status = NULL;
	const char *encrypt;

	if (cli_ask_attach(order->dir, &order->node) < 0)
		return;
	petal_node_status(&order->node, &status);
	petal_node_detach(&order->node);
	encrypt = cli_ask_text(json_object_get(status, "wire"), "encrypt");
	if (*encrypt != '\0')
		printf("encrypt = %s\n", encrypt);
	for (unsigned i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
		const char *value =
			cli_ask_text(json_object_get(status, "front"), keys[i]);

		if (*value != '\0')
			printf("%s = %s\n", keys[i], value);
	}
	if (json_is_true(json_object_get(json_object_get(status, "front"),
					 "sqs_strict")))
		printf("sqs_strict = yes\n");
	json_decref(status);
}

/* The petald.conf of a new node. */
static void print_config(struct order *order, const json_t *answer,
			 const char *key_lines)
{
	bool is_here = json_is_true(json_object_get(answer, "allow_same_host"));
	const json_t *node;
	const char *key;
	json_t *value;
	size_t i;

	if (is_here)
		puts("# A new node of a cluster on one host. Store this file "
		     "beside those of the other\n"
		     "# nodes. Then petal up starts the node.\n");
	else
		puts("# A new node of a Petalith cluster. On its host, store "
		     "this file as\n"
		     "# " CLI_HOST_CONFIG ", and the key files under the\n"
		     "# names below, secret keys with mode 0600. Then start petald.\n");
	printf("[petal]\n"
	       "node = %" JSON_INTEGER_FORMAT "\n"
	       "cluster = %s\n"
	       "dir = %s\n"
	       "%s"
	       "provider = %s\n"
	       "journal_bytes = %" JSON_INTEGER_FORMAT "\n",
	       json_integer_value(json_object_get(answer, "node")),
	       cli_ask_text(answer, "cluster"),
	       is_here ? order->place.name : CLI_HOST_DIR, key_lines,
	       cli_ask_text(answer, "provider"),
	       json_integer_value(json_object_get(answer, "journal_bytes")));
	if (is_here)
		puts("allow_same_host = yes");
	/* Two nodes with different times could both be the primary. */
	json_object_foreach(json_object_get(answer, "timing"), key,
			    value) if (json_integer_value(value) > 0)
		printf("%s = %" JSON_INTEGER_FORMAT "\n", key,
		       json_integer_value(value));
	print_settings(order, answer, is_here);
	print_shared(order);
	if (order->numa_node != NULL)
		printf("numa_node = %s\n", order->numa_node);
	json_array_foreach (json_object_get(answer, "nodes"), i, node)
		print_node(node);
}

/* The new certificate gets the shared name of this node's. */
static bool make_certificate(struct order *order, char *path)
{
	json_t *status = NULL;
	int err = cli_ask_attach(order->dir, &order->node);

	if (err < 0)
		return false;
	err = petal_node_status(&order->node, &status);
	petal_node_detach(&order->node);
	if (err == 0)
		err = cli_pairs_certify(
			order->place.host,
			cli_ask_text(json_object_get(status, "front"),
				     "certificate_shared_name"),
			path);
	json_decref(status);
	return err == 0;
}

/* A new authority would be of no use, because the clients do not trust it. */
static void certify(struct order *order, char lines[CLI_PAIRS_LINES_BYTES])
{
	char path[sizeof(order->place.name) + sizeof(CLI_PAIRS_TLS)];
	size_t at = strlen(lines);
	bool has_file;

	snprintf(path, sizeof(path), "%s." CLI_PAIRS_TLS, order->place.name);
	has_file = access(path, F_OK) == 0 || (access("ca.key", F_OK) == 0 &&
					       make_certificate(order, path));
	snprintf(lines + at, CLI_PAIRS_LINES_BYTES - at,
		 "%stls_certificate = " CLI_PAIRS_HOST_DIR CLI_PAIRS_TLS "\n",
		 has_file ? "" : "# ");
	if (has_file)
		fprintf(stderr,
			"petal node: move the certificate %s to the new "
			"host, as " CLI_PAIRS_HOST_DIR CLI_PAIRS_TLS "\n",
			path);
	else
		fprintf(stderr,
			"petal node: this directory has no usable ca.key: for clients with keys, "
			"make %s by petal certificate, and set tls_certificate\n",
			path);
}

static int add(struct order *order)
{
	char key_lines[CLI_PAIRS_LINES_BYTES];
	json_t *request, *answer;
	bool any = order->ports[0] == 0 &&
		   cli_ports_is_loopback(order->place.host) &&
		   order->place.host[0] != '[';
	bool is_here;
	int err = 0;

	if (any) {
		uint16_t ports[PORTS + 1] = { 0 };

		err = cli_ports_choose(htonl(INADDR_LOOPBACK), ports,
				       PORTS + 1);
		memcpy(order->ports, ports, sizeof(order->ports));
		order->relay_port = ports[PORTS];
	} else if (order->ports[0] == 0) {
		order->ports[0] = CLI_PORT_FABRIC;
		order->ports[1] = CLI_PORT_REGISTRY;
		order->ports[2] = CLI_PORT_CLIENTS;
	}
	if (err < 0) {
		fprintf(stderr, "petal node: cannot find free ports: %s\n",
			petal_strerror(err));
		return 1;
	}
	request = json_pack("{s:s, s:s, s:s, s:s, s:b}", "op", "node-add",
			    "role", petal_votes_role_name(order->is_client),
			    "name", order->place.name, "domain",
			    order->domain == NULL ? order->place.name
						  : order->domain,
			    "any_ports", (int)any);
	if (request == NULL)
		return complain("--domain", order->domain, "a text in UTF-8");
	add_addresses(order, request);
	answer = ask(order, request);
	if (answer == NULL)
		return 1;
	is_here = json_is_true(json_object_get(answer, "allow_same_host"));
	err = cli_pairs_add(order->dir, number_of(answer), order->place.name,
			    is_here, key_lines);
	if (err == 0 && !is_here)
		certify(order, key_lines);
	if (err == 0)
		print_config(order, answer, key_lines);
	json_decref(answer);
	return err;
}

static int move(struct order *order)
{
	json_t *request = json_pack("{s:s, s:s}", "op", "node-move", "name",
				    order->place.name);
	json_t *answer;
	const json_t *node;
	size_t i;

	if (order->ports[0] == 0)
		json_object_set_new(request, "host",
				    json_string(order->place.host));
	else
		add_addresses(order, request);
	answer = ask(order, request);
	if (answer == NULL)
		return 1;
	fputs("The cluster looks for the node at its new address. Change its "
	      "section in its own\n"
	      "petald.conf, and start its petald:\n",
	      stderr);
	json_array_foreach (json_object_get(answer, "nodes"), i, node) {
		if (strcmp(cli_ask_text(node, "name"), order->place.name) == 0)
			print_node(node);
	}
	json_decref(answer);
	return 0;
}

static int leave(struct order *order)
{
	json_t *answer;
	bool has_pairs;
	uint32_t node;

	if (cli_pairs_look(order->dir, &has_pairs) != 0)
		return 1;
	order->leaves = true;
	answer = ask(order, json_pack("{s:s, s:s, s:b}", "op", "node-remove",
				      "name", order->place.name, "accept_loss",
				      (int)order->accepts_loss));
	if (answer == NULL)
		return 1;
	node = number_of(answer);
	printf("node %s does not belong to the cluster any more\n",
	       order->place.name);
	if (json_is_true(json_object_get(answer, "allow_same_host")))
		puts("delete its configuration, because petal up would start the node again");
	json_decref(answer);
	return has_pairs ? cli_pairs_remove(order->dir, node, order->place.name)
			 : 0;
}

static int move_copy(const struct order *order, const json_t *answer)
{
	uint32_t to =
		(uint32_t)json_integer_value(json_object_get(answer, "to"));
	const char *ring = cli_ask_text(answer, "ring");
	struct cli_reshape reshape;
	int err = cli_reshape_open(order->dir, &reshape);

	if (err < 0)
		return err;
	err = cli_reshape_copy(&reshape, ring, number_of(answer), to);
	if (err == 0)
		printf("ring %s: its copy has moved from node %s to node %s\n",
		       ring, order->place.name, cli_reshape_name(&reshape, to));
	fflush(stdout);
	cli_reshape_close(&reshape);
	return err;
}

/* The first request changes the list. Later answers name a ring to move, until none is left. */
static int change_role(struct order *order)
{
	for (unsigned asked = 0;; asked++) {
		json_t *answer = ask(order, json_pack("{s:s, s:s, s:s}", "op",
						      "node-role", "name",
						      order->place.name, "role",
						      order->role));
		bool has_ring = json_object_get(answer, "ring") != NULL;
		bool fails = answer == NULL ||
			     (has_ring && move_copy(order, answer) < 0);

		json_decref(answer);
		if (fails)
			return 1;
		if (!has_ring && (asked > 0 || !order->is_client))
			break;
	}
	printf(order->is_client
		       ? "node %s is a client: it has no vote and no copies\n"
		       : "node %s is a server, and gets copies by balancing\n",
	       order->place.name);
	return 0;
}

static int announce(struct order *order)
{
	json_t *answer =
		ask(order, json_pack("{s:s, s:s, s:I}", "op", "node-away",
				     "name", order->place.name, "for_ms",
				     (json_int_t)order->away_ms));

	if (answer == NULL)
		return 1;
	cli_balance_print(json_object_get(answer, "balance"), "balancing: ");
	json_decref(answer);
	return 0;
}

/* Which command. */

static int run(int argc, char **argv, enum operands operands,
	       int (*carry_out)(struct order *order))
{
	struct order order;
	int code = read_order(argc, argv, operands, &order);

	if (code >= 0)
		return code;
	if (carry_out == move && order.domain != NULL)
		return complain("--domain", order.domain,
				"it only for a new node");
	if (carry_out != add && order.numa_node != NULL)
		return complain("--numa-node", order.numa_node,
				"it only for a new node: otherwise write "
				"numa_node into the node's petald.conf");
	if (carry_out != add && carry_out != change_role && order.role != NULL)
		return complain("--role", order.role,
				"it only for a new node: see petal node role");
	if (carry_out != leave && order.accepts_loss) {
		fputs("petal node: expected --accept-loss only with remove\n",
		      stderr);
		return 2;
	}
	return carry_out(&order);
}

static int run_add(int argc, char **argv)
{
	return run(argc, argv, PLACE, add);
}

static int read_places(char *list, struct cli_place *places, unsigned *count)
{
	int code = 0;

	for (char *item; code == 0 && (item = strsep(&list, ",")) != NULL;) {
		if (*count == PETAL_MEMBER_MAX)
			return complain("a node", item, "64 nodes at most");
		code = read_place(&places[(*count)++], item);
	}
	return code;
}

static int run_stopped(int argc, char **argv)
{
	struct cli_place places[PETAL_MEMBER_MAX];
	const char *config = CLI_HOST_CONFIG;
	bool is_stopped = false;
	const struct cli_option options[] = {
		{ "config", .text = &config },
		{ "stopped", .flag = &is_stopped },
		{ 0 },
	};
	unsigned count = 0;
	int code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	for (int i = optind; i < argc; i++) {
		code = read_places(argv[i], places, &count);
		if (code != 0)
			return code;
	}
	return cli_readdress(config, places, count);
}

static int run_move(int argc, char **argv)
{
	for (int i = 1; i < argc; i++) {
		if (strcmp(argv[i], "--stopped") == 0)
			return run_stopped(argc, argv);
	}
	return run(argc, argv, PLACE, move);
}

static int run_remove(int argc, char **argv)
{
	return run(argc, argv, NAME, leave);
}

static int run_role(int argc, char **argv)
{
	return run(argc, argv, NAME_AND_ROLE, change_role);
}

static int run_away(int argc, char **argv)
{
	return run(argc, argv, NAME_AND_TIME, announce);
}

int cli_node(int argc, char **argv)
{
	static char command[] = "petal node";
	static const struct cli_verb verbs[] = {
		{ "add", run_add },   { "role", run_role },
		{ "move", run_move }, { "remove", run_remove },
		{ "away", run_away }, { NULL, NULL },
	};
	static const struct cli_verbs node = {
		.command = command,
		.expected = "add, role, move, remove or away",
		.hint = "petal shows the nodes",
		.usage = usage,
		.verbs = verbs,
	};

	return cli_verb_run(&node, argc, argv);
}
