/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "fabric/cli/status/overview.h"
#include "fabric/cli/status/text.h"
#include "fabric/program/ask.h"
#include "shm/error.h"

/* To processes of other hosts, who are to come. */
static bool is_shut(const json_t *clients)
{
	return json_is_object(clients) && number(clients, "minders") == 0;
}

static bool has_deaf_relay(const json_t *clients)
{
	return json_is_false(
		json_object_get(json_object_get(clients, "relay"), "listens"));
}

static bool is_leaderless(const json_t *registry)
{
	return json_is_object(registry) && number(registry, "leader") == 0;
}

/* Its disk is full or dead: it takes no part in the registry any more. */
static bool has_stopped(const json_t *registry)
{
	return number(registry, "failed") != 0;
}

static bool are_all_up(const json_t *nodes)
{
	const json_t *node;
	size_t i;

	json_array_foreach (nodes, i, node) {
		if (!json_is_true(json_object_get(node, "up")))
			return false;
	}
	return true;
}

static bool has_stale_address(const json_t *answer)
{
	return json_string_length(json_object_get(answer, "stale_address")) > 0;
}

static const char *node_word(const json_t *node)
{
	bool is_up = json_is_true(json_object_get(node, "up"));

	if (strcmp(text(node, "role"), "client") == 0)
		return is_up ? "up, client" : "off, client";
	if (is_up)
		return "up";
	return strcmp(text(node, "state"), "silent") == 0 ? "SILENT" : "GONE";
}

/* Worst first. */
static void print_nodes(const json_t *nodes)
{
	size_t i;
	json_t *node;

	printf("%-6s %-12s %-16s %-24s %s\n", "node", "name", "domain",
	       "address", "state");
	for (int up = 0; up <= 1; up++) {
		json_array_foreach (nodes, i, node) {
			bool is_up = json_is_true(json_object_get(node, "up"));

			if (is_up != (up == 1))
				continue;
			printf("%-6" PRId64 " %-12s %-16s %-24s %s\n",
			       number(node, "node"), text(node, "name"),
			       text(node, "domain"), text(node, "address"),
			       node_word(node));
		}
	}
}

static bool has_release(const json_t *node, const char *release)
{
	return strcmp(text(node, "release"), release) == 0;
}

/* The place of the first node with this release. */
static size_t find_release(const json_t *nodes, const char *release)
{
	size_t i = 0;

	while (!has_release(json_array_get(nodes, i), release))
		i++;
	return i;
}

/* A line for each release, with the nodes that run it. */
static void print_releases(const json_t *nodes)
{
	const json_t *first, *node;
	size_t i, k;

	json_array_foreach (nodes, i, first) {
		const char *release =
			json_string_value(json_object_get(first, "release"));

		if (release == NULL || find_release(nodes, release) != i)
			continue;
		printf("release  %s:", release);
		json_array_foreach (nodes, k, node) {
			if (has_release(node, release))
				printf("%s %s", k == i ? "" : ",",
				       text(node, "name"));
		}
		putchar('\n');
	}
}

/* Whether records reach a backup of some ring through shared memory, or else over the provider. */
static bool has_way(const json_t *answer, bool is_shared)
{
	const json_t *ring, *member;
	size_t i, k;

	json_array_foreach (json_object_get(answer, "rings"), i, ring) {
		json_array_foreach (json_object_get(ring, "members"), k,
				    member) {
			const char *way = cli_ask_text(member, "way");

			if (json_object_get(member, "way") != NULL &&
			    is_shared == (strcmp(way, "memory") == 0 ||
					  strcmp(way, "device") == 0))
				return true;
		}
	}
	return false;
}

static bool has_same_traffic(const json_t *one, const json_t *other)
{
	return strcmp(text(one, "provider"), text(other, "provider")) == 0 &&
	       json_equal(json_object_get(one, "encrypted"),
			  json_object_get(other, "encrypted"));
}

/* A line for each kind of traffic, with the nodes that have it. */
static void print_traffic(const json_t *answer)
{
	const json_t *nodes = json_object_get(answer, "nodes");
	const json_t *first, *node;
	size_t i, k;

	json_array_foreach (nodes, i, first) {
		const json_t *encrypted = json_object_get(first, "encrypted");

		if (encrypted == NULL)
			continue;
		for (k = 0; !has_same_traffic(json_array_get(nodes, k), first);)
			k++;
		if (k < i)
			continue;
		printf("traffic  %s, %s:", text(first, "provider"),
		       json_is_true(encrypted) ? "encrypted" : "plaintext");
		json_array_foreach (nodes, k, node) {
			if (has_same_traffic(node, first))
				printf("%s %s", k == i ? "" : ",",
				       text(node, "name"));
		}
		putchar('\n');
	}
	if (has_way(answer, true))
		puts("         records in shared memory bypass the provider, "
		     "and are not encrypted");
}

/* A line for each node that has been slow lately. */
static void print_avoided(const json_t *nodes)
{
	char time[CLI_GLANCE_BYTES];
	const json_t *node;
	size_t i;

	json_array_foreach (nodes, i, node) {
		if (number(node, "avoided_ms") > 0)
			printf("avoided  node '%s' was slow, so it gets no rings for another %s\n",
			       text(node, "name"),
			       cli_glance_time((double)number(node,
							      "avoided_ms") /
						       1000,
					       time));
	}
}

/* They see us as gone, and have the reason in no log but ours. */
static void print_strangers(const json_t *wire)
{
	if (number(wire, "refused_token") > 0)
		printf("         %" PRId64 " connections REFUSED, because the "
		       "caller did not prove that it has this cluster's key; "
		       "the last one came from %s\n",
		       number(wire, "refused_token"), text(wire, "stranger"));
	if (number(wire, "refused_plaintext") > 0)
		printf("         %" PRId64
		       " connections REFUSED, because the caller did not encrypt\n",
		       number(wire, "refused_plaintext"));
	if (number(wire, "refused_records") > 0)
		printf("         %" PRId64
		       " connections ENDED by a failed handshake, "
		       "or a changed or repeated record\n",
		       number(wire, "refused_records"));
}

static const char *provider_words(const json_t *answer)
{
	if (!has_way(answer, true))
		return "replicates the rings";
	if (has_way(answer, false))
		return "replicates the rings, except between nodes that share memory";
	return "connects the nodes, and shared memory replicates the rings";
}

static void print_fabric(const json_t *answer)
{
	const json_t *wire = json_object_get(answer, "wire");

	printf("fabric   provider %s %s%s\n", text(wire, "provider"),
	       provider_words(answer),
	       json_is_true(json_object_get(wire, "always_polls"))
		       ? "; this node always polls"
		       : "");
}

static void print_calls(const json_t *members)
{
	printf("\nmembers  %" PRId64 " calls to other nodes, %" PRId64
	       " refused, %" PRId64 " unanswered; %" PRId64 " connections cut "
	       "after missed heartbeats\n",
	       number(members, "dials"), number(members, "dials_refused"),
	       number(members, "dials_unanswered"),
	       number(members, "silences"));
}

static void print_remedy(const json_t *journal)
{
	if (number(journal, "bases_lack_bytes") > 0)
		printf("         the disk lacks room for waiting messages: free %" PRId64
		       " MiB on it, or take messages\n",
		       ((number(journal, "bases_lack_bytes") - 1) >> 20) + 1);
	else if (number(journal, "disk_lacks_bytes") > 0)
		printf("         the journal cannot grow to journal_bytes: free %" PRId64
		       " MiB more on its disk, and restart the node\n",
		       ((number(journal, "disk_lacks_bytes") - 1) >> 20) + 1);
}

static void print_journal(const json_t *answer)
{
	const json_t *journal = json_object_get(answer, "journal");

	printf("journal  %s%s, %" PRId64 " of %" PRId64 " MiB in use, %" PRId64
	       " batches",
	       text(journal, "engine"),
	       is_true(journal, "direct") ? "" : " (through the page cache)",
	       number(journal, "used_bytes") >> 20,
	       number(journal, "capacity_bytes") >> 20,
	       number(journal, "batches"));
	if (number(journal, "bases_used_bytes") >= 1 << 20)
		printf(", %" PRId64 " MiB in bases",
		       number(journal, "bases_used_bytes") >> 20);
	if (is_true(journal, "full"))
		printf(", FULL: levels disk2 and disk3 wait");
	else if (is_true(journal, "refuses"))
		printf(", FULL: new messages wait until takers have finished "
		       "others");
	if (is_true(journal, "hung"))
		printf(", HUNG: no write has ended for %" PRId64 " s",
		       number(journal, "hung_ns") / 1000000000);
	if (is_true(journal, "frozen"))
		printf(", FROZEN after a write error");
	if (is_true(journal, "damaged_kept"))
		printf("; a DAMAGED journal is kept as journal.damaged");
	else if (is_true(journal, "was_damaged"))
		printf("; was damaged, and is whole again: check the disk");
	putchar('\n');
	if (is_true(journal, "full") || is_true(journal, "refuses"))
		print_remedy(journal);
	printf("         %s, because %s\n", text(journal, "engine"),
	       text(journal, "engine_reason"));
}

static void print_mirrors(const json_t *mirrors)
{
	char words[CLI_GLANCE_MIRROR_BYTES];
	const json_t *mirror;
	size_t i;

	json_array_foreach (mirrors, i, mirror)
		printf("mirror   %s\n", cli_glance_mirror(mirror, words));
}

static void print_others(const json_t *others)
{
	const char *head = "others";
	const json_t *other;
	size_t i;

	json_array_foreach (others, i, other) {
		const json_t *journal = json_object_get(other, "journal");

		if (journal == NULL)
			continue;
		printf("%-8s %s has %" PRId64 " of %" PRId64
		       " MiB of its journal in use\n",
		       head, text(other, "name"),
		       number(journal, "used_bytes") >> 20,
		       number(journal, "capacity_bytes") >> 20);
		head = "";
	}
}

static void print_memory(const json_t *memory)
{
	const json_t *device = json_object_get(memory, "device");

	if (device != NULL)
		printf("device   %" PRId64 " of %" PRId64
		       " MiB of this node's share are in use\n",
		       number(device, "used_bytes") >> 20,
		       number(device, "bytes") >> 20);
	if (json_object_get(memory, "numa_node") != NULL)
		printf("memory   this node keeps its rings on NUMA node %" PRId64
		       "\n",
		       number(memory, "numa_node"));
}

/* A registry that works needs no line. */
static void print_registry(const json_t *answer)
{
	const json_t *registry = json_object_get(answer, "registry");
	const json_t *nodes = json_object_get(answer, "nodes");
	const json_t *awaited = json_object_get(registry, "awaited");
	json_t *node;
	size_t i;

	if (has_stopped(registry)) {
		int err = (int)number(registry, "failed");

		printf("registry STOPPED on this node: %s; %s\n",
		       err == -ESTALE
			       ? "its history and the leader's have diverged"
			       : petal_strerror(err),
		       err == -ENOSPC || err == -PETAL_EDISK
			       ? "it goes on when the disk takes its writes"
			       : "repair that, and start petald again");
	} else if (json_array_size(awaited) > 0) {
		printf("registry this node has NO VOTE until it has heard from");
		json_array_foreach (awaited, i, node)
			printf("%s node %" PRId64, i == 0 ? "" : " and",
			       (int64_t)json_integer_value(node));
		printf(": see petal recover --registry%s\n",
		       cli_ask_text(answer, "dir_option"));
	} else if (has_no_vote(registry)) {
		puts("registry this node has NO VOTE yet: do not stop another "
		     "node until it has one");
	} else if (is_leaderless(registry) && are_all_up(nodes)) {
		puts("registry NO LEADER, although all nodes are up: if that lasts, check "
		     "'registry' in petald.conf, and the firewall");
	} else if (is_leaderless(registry)) {
		puts("registry NO LEADER: no ring can be created or recovered "
		     "until most of the voting nodes are up");
	}
}

/* Where there may be any. */
static void print_clients(const json_t *clients)
{
	if (json_is_object(clients))
		printf("clients  %" PRId64 " from other hosts at %s, "
		       "%" PRId64 " connections refused\n",
		       number(clients, "open"), text(clients, "address"),
		       number(clients, "refused"));
	if (is_shut(clients))
		puts("         programs of other hosts CANNOT connect any "
		     "more: restart petald");
}

static void print_front(const json_t *front)
{
	time_t expires_s = number(front, "certificate_expires_s");
	char day[32] = "?";
	struct tm fields;

	if (!json_is_object(front))
		return;
	printf("front    %" PRId64 " native and %" PRId64
	       " HTTP connections, %" PRId64 " client key%s, ",
	       number(front, "native"), number(front, "http"),
	       number(front, "keys"), number(front, "keys") == 1 ? "" : "s");
	if (gmtime_r(&expires_s, &fields) != NULL)
		strftime(day, sizeof(day), "%F", &fields);
	if (expires_s == 0)
		puts("no certificate");
	else
		printf("certificate %s %s\n",
		       expires_s < time(NULL) ? "EXPIRED on" : "until", day);
}

/* Says over which network the programs of this host and of others use far rings. */
static void print_programs(const json_t *answer)
{
	const json_t *clients = json_object_get(answer, "clients");
	const json_t *relay = json_object_get(clients, "relay");
	const json_t *nodes = json_object_get(relay, "nodes");
	size_t count = json_array_size(nodes);

	if (!json_is_object(clients))
		return;
	printf("programs use ");
	for (size_t i = 0; i < count; i++) {
		if (i == 0)
			printf("provider %s to and from node%s",
			       text(relay, "provider"), count > 1 ? "s" : "");
		printf(" %d%s",
		       (int)json_integer_value(json_array_get(nodes, i)),
		       i + 1 < count ? "," : "");
	}
	if (count == 0)
		printf("TCP to and from all other nodes");
	else if (count + 1 < json_array_size(json_object_get(answer, "nodes")))
		printf("; TCP for the other nodes");
	putchar('\n');
	if (json_is_object(relay))
		printf("relay    %" PRId64 " in, %" PRId64 " out, at %s%s\n",
		       number(relay, "in"), number(relay, "out"),
		       text(relay, "address"),
		       has_deaf_relay(clients)
			       ? ", where it CANNOT listen: the log says why"
			       : "");
}

void cli_status_print_nodes(const json_t *answer)
{
	print_nodes(json_object_get(answer, "nodes"));
	print_calls(json_object_get(answer, "members"));
	print_strangers(json_object_get(answer, "wire"));
	print_fabric(answer);
	print_releases(json_object_get(answer, "nodes"));
	print_traffic(answer);
	print_avoided(json_object_get(answer, "nodes"));
	print_journal(answer);
	print_others(json_object_get(answer, "others"));
	print_memory(json_object_get(answer, "memory"));
	if (has_stale_address(answer))
		printf("address  WRONG: %s\n", text(answer, "stale_address"));
	print_registry(answer);
	cli_balance_print(json_object_get(answer, "balance"), "balance  ");
	print_clients(json_object_get(answer, "clients"));
	print_front(json_object_get(answer, "front"));
	print_programs(answer);
	print_mirrors(json_object_get(answer, "mirrors"));
}
