/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal init: writes the keys and the configurations of a new cluster, whose nodes run on this host
 * or on hosts of their own. It overwrites nothing, and leaves nothing behind if it fails.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/auth/keyring.h"
#include "fabric/config/config.h"
#include "fabric/config/quote.h"
#include "fabric/journal/journal.h"
#include "fabric/cli/local/cluster.h"
#include "fabric/cli/local/layout.h"
#include "fabric/cli/local/pairs.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/registry/join.h"
#include "fabric/auth/keyring.h"
#include "fabric/auth/seal.h"
#include "shm/error.h"
#include "shm/numa.h"

#define NODES_LEAST 3u
#define LOCAL_MOST 26u /* a letter for each */
#define JOURNAL_DEFAULT "256M"
#define DEVICE_BYTES 256u

struct init {
	const char *dir;
	const char *journal;
	const char *list;    /* of hosts; NULL: all nodes run here */
	const char *keys;    /* the option; NULL: not given */
	const char *clients; /* names of the nodes with that role; NULL: none */
	const char *numa_node; /* NULL: none */
	const char *shared;    /* a host name of all nodes; NULL: none */
	const char *provider;  /* NULL: the default of petald */
	const char *poll_us;   /* the same */
	const char *device;    /* NULL: none */
	const char *encrypt;
	const char *map_backups; /* NULL: the default of petald */
	bool has_pairs;
	struct cli_layout layout;
};

static void usage(FILE *to)
{
	fputs("Usage: petal init [-n N] [DIR]\n"
	      "       petal init --nodes NAME=ADDRESS,... [DIR]\n\n"
	      "Writes the keys and the configurations of a new cluster into the directory DIR\n"
	      "(default " CLI_CLUSTER_DIR ").\n\n"
	      "  -n N            write configurations for N nodes on this host, which petal up\n"
	      "                  starts (default 3)\n"
	      "  --nodes LIST    write configurations for nodes on several hosts, such as\n"
	      "                  a=10.0.0.1,b=10.0.0.2,c=host3.example.org\n"
	      "  --shared-name NAME\n"
	      "                  with --nodes: a host name that resolves to the addresses of all\n"
	      "                  nodes, so that SQS clients continue when a node is down\n"
	      "  --provider NAME libfabric's provider between the nodes: tcp (default), verbs\n"
	      "                  for RoCE and InfiniBand, efa, opx or psm3. With verbs, give\n"
	      "                  --nodes the addresses of the adapters\n"
	      "  --encrypt yes|no\n"
	      "                  encrypt the traffic between the nodes (default yes); required\n"
	      "                  with a provider other than tcp\n"
	      "  --device PATH   a DAX device that the hosts share, over which the nodes\n"
	      "                  replicate; needs --encrypt no\n"
	      "  --poll-us VALUE how long the nodes poll before they sleep: auto (default), up to\n"
	      "                  10000 microseconds, or always, which needs a core for each node\n"
	      "  --map-backups yes|no\n"
	      "                  whether nodes of one host replicate through shared memory\n"
	      "                  (default yes) or over the network\n"
	      "  --client-nodes LIST\n"
	      "                  names of the nodes that get no vote and no copies, such as d,e\n"
	      "  --numa-node N   NUMA node on which the other nodes keep their rings\n"
	      "  --cluster NAME  name of the cluster (default petalith)\n"
	      "  --keys KIND     'pairs' for a key pair for each node (default with --nodes),\n"
	      "                  or 'cluster' for one key that all nodes share\n"
	      "  --journal SIZE  size of each node's journal (default " JOURNAL_DEFAULT
	      ")\n",
	      to);
}

/* The command line. */

static int complain(const char *option, const char *value, const char *expected)
{
	fprintf(stderr, "petal init: %s is '%s', expected %s\n", option, value,
		expected);
	return 2;
}

static int read_count(struct init *init, const char *value)
{
	uint64_t count;

	if (petal_settings_parse(value, LOCAL_MOST, &count) < 0 ||
	    count < NODES_LEAST)
		return complain("-n", value, "a number from 3 to 26");
	init->layout.count = (unsigned)count;
	return 0;
}

static int check_journal(const char *value)
{
	uint64_t bytes;

	return petal_config_bytes(value, &bytes) == 0 &&
			       bytes >= PETAL_JOURNAL_BYTES_MIN &&
			       bytes <= PETAL_JOURNAL_BYTES_MAX &&
			       bytes % PETAL_JOURNAL_BLOCK_BYTES == 0
		       ? 0
		       : complain("--journal", value,
				  "a size such as 64M, from 1M to 1T, a "
				  "multiple of 4K");
}

static bool is_name(const char *name)
{
	return petal_ring_config_name_check(name) == 0;
}

static int check_cluster(const char *value)
{
	return is_name(value) ? 0
			      : complain("--cluster", value,
					 "1 to 31 letters, digits, '-' or '_'");
}

static int check_keys(const char *value)
{
	return strcmp(value, "pairs") == 0 || strcmp(value, "cluster") == 0
		       ? 0
		       : complain("--keys", value, "pairs or cluster");
}

/* The list is fixed, because the nodes' hosts may have another libfabric than this one. */
static int check_provider(const char *value)
{
	static const char *const known[] = { "tcp",          "verbs",
					     "efa",          "opx",
					     "psm3",         "tcp;ofi_rxm",
					     "verbs;ofi_rxm" };

	for (unsigned i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
		if (strcmp(value, known[i]) == 0)
			return 0;
	}
	return complain(
		"--provider", value,
		"tcp, verbs (for RoCE and InfiniBand), efa, opx or psm3");
}

static int check_yes_or_no(const char *option, const char *value)
{
	return value == NULL || strcmp(value, "yes") == 0 ||
			       strcmp(value, "no") == 0
		       ? 0
		       : complain(option, value, "yes or no");
}

static int check_poll(const char *value)
{
	uint64_t us;

	return strcmp(value, "always") == 0 || strcmp(value, "auto") == 0 ||
			       (strlen(value) < 8 &&
				petal_settings_parse(value,
						     PETAL_CONFIG_POLL_US_MAX,
						     &us) == 0)
		       ? 0
		       : complain("--poll-us", value,
				  "always, auto, or 0 to 10000");
}

static bool has_verbs(const struct init *init)
{
	return init->provider != NULL &&
	       strncmp(init->provider, "verbs", strlen("verbs")) == 0;
}

static bool has_rdma(const struct init *init)
{
	return init->provider != NULL && strncmp(init->provider, "tcp", 3) != 0;
}

static int check_adapters(const struct init *init)
{
	if (has_verbs(init) &&
	    cli_ports_is_loopback(init->layout.nodes[0].host))
		return complain(
			"--provider", init->provider,
			"--nodes with the addresses of RDMA adapters "
			"beside it, because RDMA does not work over the loopback address");
	if (init->encrypt == NULL)
		return complain(
			"--provider", init->provider,
			"--encrypt yes beside it, or --encrypt no to keep "
			"one-sided writes, which are plaintext");
	return 0;
}

static int check_shared(const struct init *init)
{
	char host[CLI_PORTS_HOST_BYTES];
	struct in_addr address;

	if (init->list == NULL)
		return complain("--shared-name", init->shared,
				"--nodes beside it");
	return cli_ports_host(init->shared, host) == 0 && host[0] != '[' &&
			       inet_pton(AF_INET, host, &address) != 1
		       ? 0
		       : complain("--shared-name", init->shared,
				  "a host name of at most 57 bytes, without "
				  "a port");
}

static int check_device(const struct init *init)
{
	if (init->device[0] != '/' || strlen(init->device) >= DEVICE_BYTES ||
	    strpbrk(init->device, " \t\r\n") != NULL)
		return complain(
			"--device", init->device,
			"an absolute path without spaces, such as /dev/dax0.0");
	if (init->encrypt == NULL || strcmp(init->encrypt, "no") != 0)
		return complain(
			"--device", init->device,
			"--encrypt no beside it, because records lie there in plaintext");
	return 0;
}

/* -1 to go on, or the exit code. */
static int read_options(int argc, char **argv, struct init *init)
{
	const char *count = NULL;
	const struct cli_option options[] = {
		{ "n", .text = &count },
		{ "nodes", .text = &init->list },
		{ "cluster", .text = &init->layout.cluster },
		{ "journal", .text = &init->journal },
		{ "keys", .text = &init->keys },
		{ "client-nodes", .text = &init->clients },
		{ "numa-node", .text = &init->numa_node },
		{ "shared-name", .text = &init->shared },
		{ "provider", .text = &init->provider },
		{ "encrypt", .text = &init->encrypt },
		{ "device", .text = &init->device },
		{ "poll-us", .text = &init->poll_us },
		{ "map-backups", .text = &init->map_backups },
		{ 0 },
	};
	uint64_t numa_node;
	int code;

	*init = (struct init){ .dir = CLI_CLUSTER_DIR,
			       .layout = { .cluster = "petalith",
					   .has_clients = true },
			       .journal = JOURNAL_DEFAULT };
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	if ((count != NULL && read_count(init, count) != 0) ||
	    check_cluster(init->layout.cluster) != 0 ||
	    check_journal(init->journal) != 0 ||
	    (init->shared != NULL && check_shared(init) != 0) ||
	    (init->provider != NULL && check_provider(init->provider) != 0) ||
	    (init->poll_us != NULL && check_poll(init->poll_us) != 0) ||
	    (init->device != NULL && check_device(init) != 0) ||
	    (init->keys != NULL && check_keys(init->keys) != 0))
		return 2;
	if (init->numa_node != NULL &&
	    petal_settings_parse(init->numa_node, PETAL_NUMA_NODES_MAX - 1,
				 &numa_node) < 0)
		return complain("--numa-node", init->numa_node,
				"a number from 0 to 63");
	if (init->encrypt == NULL && !has_rdma(init))
		init->encrypt = "yes";
	if (check_yes_or_no("--encrypt", init->encrypt) != 0 ||
	    check_yes_or_no("--map-backups", init->map_backups) != 0)
		return 2;
	/* On one host, each node could read the secret keys of the others anyway. */
	init->has_pairs = init->keys == NULL ? init->list != NULL
					     : strcmp(init->keys, "pairs") == 0;
	if (optind < argc)
		init->dir = argv[optind++];
	if (optind < argc) {
		fprintf(stderr, "petal init: '%s' is not expected\n",
			argv[optind]);
		return 2;
	}
	if (init->list == NULL || init->layout.count == 0)
		return -1;
	fputs("petal init: expected one of -n and --nodes\n", stderr);
	return 2;
}

/* The nodes. */

static int refuse_twice(const char *what, const char *value)
{
	fprintf(stderr, "petal init: --nodes has the %s '%s' twice\n", what,
		value);
	return 2;
}

static int add_host(struct init *init, char *item)
{
	struct cli_layout_node *node = &init->layout.nodes[init->layout.count];
	char *address = strchr(item, '=');

	if (address == NULL)
		return complain("a node", item,
				"NAME=ADDRESS, such as a=10.0.0.1");
	*address++ = '\0';
	if (!cli_ports_is_name(item))
		return complain("the name of a node", item,
				CLI_PORTS_NAME_EXPECTED);
	if (cli_ports_host(address, node->host) < 0)
		return complain("the address of a node", address,
				CLI_PORTS_HOST_EXPECTED);
	if (cli_ports_is_loopback(node->host) !=
	    cli_ports_is_loopback(init->layout.nodes[0].host))
		return complain("--nodes", init->list,
				"no loopback address beside others, because "
				"other hosts cannot reach it");
	strcpy(node->name, item);
	node->fabric = CLI_PORT_FABRIC;
	node->registry = CLI_PORT_REGISTRY;
	node->clients = CLI_PORT_CLIENTS;
	for (unsigned i = 0; i < init->layout.count; i++) {
		if (strcmp(init->layout.nodes[i].name, node->name) == 0)
			return refuse_twice("name", node->name);
		if (strcmp(init->layout.nodes[i].host, node->host) == 0)
			return refuse_twice("address", node->host);
	}
	init->layout.count++;
	return 0;
}

static int read_hosts(struct init *init)
{
	char *list = strdup(init->list), *rest = list, *item;
	int code = 0;

	while (code == 0 && (item = strsep(&rest, ",")) != NULL) {
		if (init->layout.count == PETAL_MEMBER_MAX)
			code = complain("--nodes", init->list,
					"64 nodes at most");
		else
			code = add_host(init, item);
	}
	free(list);
	if (code == 0 && init->layout.count < NODES_LEAST)
		code = complain("--nodes", init->list, "three nodes or more");
	return code;
}

/* All nodes share the loopback address, so each needs ports of its own. */
static int choose_ports(struct init *init)
{
	int err;

	if (init->layout.count == 0)
		init->layout.count = NODES_LEAST;
	err = cli_layout_place(&init->layout, htonl(INADDR_LOOPBACK));
	if (err < 0)
		fprintf(stderr, "petal init: cannot find free ports: %s\n",
			petal_strerror(err));
	return err < 0;
}

static int mark_clients(struct init *init)
{
	struct cli_layout *layout = &init->layout;
	char *list = strdup(init->clients), *rest = list, *name;
	unsigned servers = layout->count;
	int code = 0;

	while (code == 0 && (name = strsep(&rest, ",")) != NULL) {
		unsigned i = 0;

		while (i < layout->count &&
		       strcmp(layout->nodes[i].name, name) != 0)
			i++;
		if (i == layout->count) {
			code = complain("a name in --client-nodes", name,
					"that of a node");
		} else if (!layout->nodes[i].is_client) {
			layout->nodes[i].is_client = true;
			servers--;
		}
	}
	free(list);
	if (code == 0 && servers < NODES_LEAST)
		code = complain("--client-nodes", init->clients,
				"that three other nodes remain");
	return code;
}

/* The files. */

/* The configurations, any secret keys, and the two files that all nodes share. */
static unsigned count_plain(const struct init *init)
{
	return init->layout.count * (init->has_pairs ? 2 : 1) + 2;
}

/* Several hosts then get a certificate each, and the two files of their authority. */
static unsigned count_files(const struct init *init)
{
	return count_plain(init) +
	       (init->list != NULL ? 2 + init->layout.count : 0);
}

static void name_file(const struct init *init, unsigned i, char path[PATH_MAX])
{
	const char *const shared[] = { CLI_CLUSTER_SQS_KEY,
				       init->has_pairs ? CLI_PAIRS_PUBLIC
						       : CLI_CLUSTER_KEY,
				       "ca.pem", "ca.key" };
	unsigned count = init->layout.count, first = count_plain(init) - 2;

	if (i < first)
		snprintf(path, PATH_MAX, "%s/%s.%s", init->dir,
			 init->layout.nodes[i < count ? i : i - count].name,
			 i < count ? "conf" : CLI_PAIRS_SECRET);
	else if (i < first + 4)
		snprintf(path, PATH_MAX, "%s/%s", init->dir, shared[i - first]);
	else
		snprintf(path, PATH_MAX, "%s/%s." CLI_PAIRS_TLS, init->dir,
			 init->layout.nodes[i - first - 4].name);
}

static int write_config(const struct init *init, unsigned self,
			const char *path)
{
	const char *name = init->layout.nodes[self].name;
	bool is_here = init->list == NULL;
	char keys[CLI_PAIRS_LINES_BYTES], numa[32] = "", provider[32] = "";
	char poll_us[32] = "", map_backups[32] = "";
	char device[DEVICE_BYTES + 64] = "";

	if (init->provider != NULL)
		snprintf(provider, sizeof(provider), "provider = %s\n",
			 init->provider);
	if (init->poll_us != NULL)
		snprintf(poll_us, sizeof(poll_us), "poll_us = %s\n",
			 init->poll_us);
	if (init->map_backups != NULL)
		snprintf(map_backups, sizeof(map_backups), "map_backups = %s\n",
			 init->map_backups);
	if (init->numa_node != NULL && !init->layout.nodes[self].is_client)
		snprintf(numa, sizeof(numa), "numa_node = %lu\n",
			 strtoul(init->numa_node, NULL, 10));
	if (init->device != NULL && !init->layout.nodes[self].is_client)
		snprintf(device, sizeof(device),
			 "device = %s\ndevice_shares = %u\n", init->device,
			 MAX(2 * init->layout.count, PETAL_DEVICE_SHARES));
	if (!init->has_pairs)
		snprintf(keys, sizeof(keys), "key = %s\n",
			 is_here ? CLI_CLUSTER_KEY : CLI_HOST_KEY);
	else if (is_here)
		snprintf(keys, sizeof(keys),
			 "node_key = %s." CLI_PAIRS_SECRET "\n"
			 "public_keys = " CLI_PAIRS_PUBLIC "\n",
			 name);
	else
		strcpy(keys,
		       "node_key = " CLI_PAIRS_HOST_DIR CLI_PAIRS_SECRET "\n"
		       "public_keys = " CLI_PAIRS_HOST_DIR CLI_PAIRS_PUBLIC
		       "\n");
	return cli_layout_write(
		&init->layout, self, path,
		"dir = %s\n%sencrypt = %s\n%s%s%s%s%s%s"
		"sqs_key = %s" CLI_CLUSTER_SQS_KEY "\n"
		"sqs_level = disk2\n"
		"sqs_strict = yes\n"
		"journal_bytes = %s\n",
		is_here ? name : CLI_HOST_DIR, keys, init->encrypt, provider,
		poll_us, map_backups, numa, device,
		is_here ? "allow_same_host = yes\n"
			  "# A node that gets no CPU for some seconds "
			  "keeps its connections.\n" CLI_LAYOUT_PATIENT
			: "tls_certificate = " CLI_PAIRS_HOST_DIR CLI_PAIRS_TLS
			  "\n",
		is_here ? "" : CLI_PAIRS_HOST_DIR, init->journal);
}

static int write_public_keys(const struct init *init, const char *path)
{
	struct petal_roster_entry entry;
	char secret[PATH_MAX];
	int err = 0;

	for (unsigned i = 0; err == 0 && i < init->layout.count; i++) {
		name_file(init, init->layout.count + i, secret);
		err = petal_keyring_entry(secret, i + 1,
					  init->layout.nodes[i].name, &entry);
		if (err == 0)
			err = petal_roster_put(path, entry.name, &entry);
	}
	if (err < 0)
		unlink(path);
	return err;
}

static int write_file(const struct init *init, unsigned i, char *path)
{
	unsigned plain = count_plain(init);

	if (i < init->layout.count)
		return write_config(init, i, path);
	if (i >= plain)
		return i < plain + 2
			       ? 0
			       : cli_pairs_certify(
					 init->layout.nodes[i - plain - 2].host,
					 init->shared != NULL ? init->shared
							      : "",
					 path);
	return init->has_pairs && i + 1 == plain ? write_public_keys(init, path)
						 : petal_seal_key_create(path);
}

static bool is_free(const struct init *init)
{
	char path[PATH_MAX];

	for (unsigned i = 0; i < count_files(init); i++) {
		name_file(init, i, path);
		if (access(path, F_OK) < 0)
			continue;
		fprintf(stderr,
			"petal init: '%s' is there already, and nothing was "
			"written: expected a new or empty directory\n",
			path);
		return false;
	}
	return true;
}

/* Returns the exit code. */
static int write_all(const struct init *init)
{
	bool is_new = mkdir(init->dir, 0777) == 0;
	char path[PATH_MAX];
	int err = 0;

	if (!is_new && errno != EEXIST) {
		fprintf(stderr, "petal init: cannot make directory '%s': %s\n",
			init->dir, strerrordesc_np(errno));
		return 1;
	}
	if (!is_free(init))
		return 1;
	for (unsigned i = 0; i < count_files(init); i++) {
		name_file(init, i, path);
		err = write_file(init, i, path);
		if (err == 0)
			continue;
		fprintf(stderr, "petal init: cannot write '%s': %s\n", path,
			petal_strerror(err));
		while (i-- > 0) {
			name_file(init, i, path);
			unlink(path);
		}
		if (is_new)
			rmdir(init->dir);
		return 1;
	}
	return 0;
}

/* The next steps. */

/* Each server has a domain of its own, so the first ones get the votes. */
static void print_beginning(const struct cli_layout *layout)
{
	unsigned voters = 0, needed;

	for (unsigned i = 0; i < layout->count; i++)
		voters += !layout->nodes[i].is_client;
	voters = MIN(voters, PETAL_REGISTRY_VOTERS_MAX);
	needed = 1 + registry_join_needed(voters);
	printf("The cluster begins when %u of its %s%u %s are up. petal shows that.\n",
	       needed, voters < layout->count ? "first " : "", voters,
	       voters < layout->count ? "servers" : "nodes");
}

static void print_hosts(const struct init *init)
{
	printf("'%s' has the keys and a configuration for each host. On each of "
	       "them:\n\n",
	       init->dir);
	if (init->has_pairs)
		printf("1. Copy %s/" CLI_PAIRS_PUBLIC " to " CLI_PAIRS_HOST_DIR
		       ". Move the host's own %s/NAME." CLI_PAIRS_SECRET "\n"
		       "   to " CLI_PAIRS_HOST_DIR CLI_PAIRS_SECRET,
		       init->dir, init->dir);
	else
		printf("1. Copy %s/" CLI_CLUSTER_KEY " to " CLI_HOST_KEY,
		       init->dir);
	printf(", over a connection that you trust.\n"
	       "   Move its %s/NAME." CLI_PAIRS_TLS
	       " to " CLI_PAIRS_HOST_DIR CLI_PAIRS_TLS ", too.\n"
	       "   Copy %s/" CLI_CLUSTER_SQS_KEY " to " CLI_PAIRS_HOST_DIR ".\n"
	       "   These keys must belong to the user of petald, with mode 0600.\n"
	       "2. Copy the configuration to " CLI_HOST_CONFIG ":\n\n",
	       init->dir, init->dir);
	for (unsigned i = 0; i < init->layout.count; i++)
		printf("     %-16s %s/%s.conf\n", init->layout.nodes[i].host,
		       init->dir, init->layout.nodes[i].name);
	puts("\n3. Start petald: systemctl enable --now petald\n");
	print_beginning(&init->layout);
	printf("Clients on other hosts need a key of petal client add, and a copy of %s/ca.pem.\n"
	       "Keep %s/ca.key secret: petal certificate needs it for further certificates.\n",
	       init->dir, init->dir);
	if (has_rdma(init))
		puts("Before step 3, run petal doctor: it checks the adapter and locked memory.");
	if (init->shared != NULL)
		printf("Give the name %s the addresses of all hosts, in your DNS.\n",
		       init->shared);
}

int cli_init(int argc, char **argv)
{
	static struct init init;
	int code = read_options(argc, argv, &init);

	if (code >= 0)
		return code;
	code = init.list != NULL ? read_hosts(&init) : choose_ports(&init);
	if (code == 0)
		code = check_adapters(&init);
	if (code == 0 && init.clients != NULL)
		code = mark_clients(&init);
	init.layout.is_trial = init.list == NULL &&
			       strcmp(init.dir, CLI_CLUSTER_DIR) == 0;
	if (code == 0)
		code = write_all(&init);
	if (code != 0)
		return code;
	if (init.layout.is_trial)
		cli_layout_say_memory(init.dir);
	if (init.list != NULL)
		print_hosts(&init);
	else
		printf("'%s' has the keys and the configurations of %u nodes. "
		       "Start them:\n\n  petal up%s%s\n",
		       init.dir, init.layout.count,
		       strcmp(init.dir, CLI_CLUSTER_DIR) == 0 ? "" : " ",
		       strcmp(init.dir, CLI_CLUSTER_DIR) == 0
			       ? ""
			       : PETAL_QUOTED(init.dir));
	return 0;
}
