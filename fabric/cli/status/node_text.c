/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "fabric/cli/common/json.h"
#include "fabric/cli/status/overview.h"
#include "fabric/cli/status/text.h"
#include "shm/error.h"

#define LABEL_BYTES 96

/* Worst first. */
static void print_nodes(const struct cli_status *status)
{
	printf("%-6s %-12s %-16s %-24s %s\n", "node", "name", "domain",
	       "address", "state");
	for (int up = 0; up <= 1; up++) {
		CLI_STATUS_EACH (node, status->nodes) {
			if ((node->state == CLI_NODE_UP) != up)
				continue;
			printf("%-6lld %-12s %-16s %-24s %s%s\n", node->number,
			       node->name, cli_ask_text(node->json, "domain"),
			       cli_ask_text(node->json, "address"),
			       cli_glance_node(node),
			       node->is_client ? ", client" : "");
		}
	}
}

static const char *release_of(const json_t *node, char ret_label[LABEL_BYTES])
{
	snprintf(ret_label, LABEL_BYTES, "%s", cli_ask_text(node, "release"));
	return ret_label;
}

static const char *traffic_of(const json_t *node, char ret_label[LABEL_BYTES])
{
	if (!cli_json_has(node, "encrypted"))
		return "";
	snprintf(ret_label, LABEL_BYTES, "%s, %s",
		 cli_ask_text(node, "provider"),
		 cli_json_is_true(node, "encrypted") ? "encrypted"
						     : "plaintext");
	return ret_label;
}

/* A line for each label other than "", with the nodes that have it. */
static void print_groups(const struct cli_status *status, const char *head,
			 const char *(*label_of)(const json_t *node,
						 char ret_label[LABEL_BYTES]))
{
	char one[LABEL_BYTES], other[LABEL_BYTES];

	CLI_STATUS_EACH (first, status->nodes) {
		const char *label = label_of(first->json, one);
		bool is_printed = false;

		CLI_STATUS_EACH (node, status->nodes) {
			if (label[0] == '\0' ||
			    strcmp(label_of(node->json, other), label) != 0)
				continue;
			if (node < first)
				break;
			if (node == first)
				printf("%-8s %s:", head, label);
			printf("%s %s", node == first ? "" : ",", node->name);
			is_printed = true;
		}
		if (is_printed)
			putchar('\n');
	}
}

/* Whether records reach a backup of some ring through shared memory, or else over the provider. */
static bool has_way(const struct cli_status *status, bool is_shared)
{
	CLI_STATUS_EACH (ring, status->rings) {
		CLI_STATUS_EACH (member, ring->members) {
			if (member->way[0] != '\0' &&
			    is_shared == (strcmp(member->way, "memory") == 0 ||
					  strcmp(member->way, "device") == 0))
				return true;
		}
	}
	return false;
}

/* A line for each node that has been slow lately. */
static void print_avoided(const struct cli_status *status)
{
	char time[CLI_GLANCE_BYTES];

	CLI_STATUS_EACH (node, status->nodes) {
		double left_ms =
			(double)cli_json_number(node->json, "avoided_ms");

		if (left_ms > 0)
			printf("avoided  node '%s' was slow, so it gets no rings for another %s\n",
			       node->name,
			       cli_glance_time(left_ms / 1000, time));
	}
}

/* They see us as gone, and have the reason in no log but ours. */
static void print_strangers(const json_t *wire)
{
	if (cli_json_number(wire, "refused_token") > 0)
		printf("         %lld connections REFUSED, because the "
		       "caller did not prove that it has this cluster's key; "
		       "the last one came from %s\n",
		       cli_json_number(wire, "refused_token"),
		       cli_ask_text(wire, "stranger"));
	if (cli_json_number(wire, "refused_plaintext") > 0)
		printf("         %lld connections "
		       "REFUSED, because the caller did not encrypt\n",
		       cli_json_number(wire, "refused_plaintext"));
	if (cli_json_number(wire, "refused_records") > 0)
		printf("         %lld connections "
		       "ENDED by a failed handshake, "
		       "or a changed or repeated record\n",
		       cli_json_number(wire, "refused_records"));
}

static const char *provider_words(const struct cli_status *status)
{
	if (!has_way(status, true))
		return "replicates the rings";
	if (has_way(status, false))
		return "replicates the rings, except between nodes that share memory";
	return "connects the nodes, and shared memory replicates the rings";
}

static void print_fabric(const struct cli_status *status)
{
	const json_t *wire = json_object_get(status->json, "wire");

	printf("fabric   provider %s %s%s\n", cli_ask_text(wire, "provider"),
	       provider_words(status),
	       cli_json_is_true(wire, "always_polls")
		       ? "; this node always polls"
		       : "");
}

static void print_calls(const json_t *members)
{
	printf("\nmembers  %lld calls to other nodes, %lld"
	       " refused, %lld unanswered; %lld connections cut "
	       "after missed heartbeats\n",
	       cli_json_number(members, "dials"),
	       cli_json_number(members, "dials_refused"),
	       cli_json_number(members, "dials_unanswered"),
	       cli_json_number(members, "silences"));
}

static void print_remedy(const json_t *journal)
{
	if (cli_json_number(journal, "bases_lack_bytes") > 0)
		printf("         the disk lacks room for waiting messages: free %lld MiB "
		       "on it, or take messages\n",
		       ((cli_json_number(journal, "bases_lack_bytes") - 1) >>
			20) + 1);
	else if (cli_json_number(journal, "disk_lacks_bytes") > 0)
		printf("         the journal cannot grow to journal_bytes: free %lld MiB "
		       "more on its disk, and restart the node\n",
		       ((cli_json_number(journal, "disk_lacks_bytes") - 1) >>
			20) + 1);
}

static void print_journal(const struct cli_status_report *self)
{
	const json_t *journal = json_object_get(self->json, "journal");

	printf("journal  %s%s, %lld of %lld MiB in use, %lld batches",
	       cli_ask_text(journal, "engine"),
	       cli_json_is_true(journal, "direct")
		       ? ""
		       : " (through the page cache)",
	       self->journal.used_bytes >> 20,
	       self->journal.capacity_bytes >> 20,
	       cli_json_number(journal, "batches"));
	if (cli_json_number(journal, "bases_used_bytes") >= 1 << 20)
		printf(", %lld MiB in bases",
		       cli_json_number(journal, "bases_used_bytes") >> 20);
	if (self->journal.is_full)
		printf(", FULL: levels disk2 and disk3 wait");
	else if (self->journal.refuses)
		printf(", FULL: new messages wait until takers have finished "
		       "others");
	if (self->journal.is_hung)
		printf(", HUNG: no write has ended for %lld s",
		       self->journal.hung_ns / 1000000000);
	if (self->journal.is_frozen)
		printf(", FROZEN after a write error");
	if (self->journal.keeps_damaged)
		printf("; a DAMAGED journal is kept as journal.damaged");
	else if (cli_json_is_true(journal, "was_damaged"))
		printf("; was damaged, and is whole again: check the disk");
	putchar('\n');
	if (self->journal.is_full || self->journal.refuses)
		print_remedy(journal);
	printf("         %s, because %s\n", cli_ask_text(journal, "engine"),
	       cli_ask_text(journal, "engine_reason"));
}

static void print_mirrors(const json_t *mirrors)
{
	char words[CLI_GLANCE_MIRROR_BYTES];
	const json_t *mirror;
	size_t i;

	json_array_foreach (mirrors, i, mirror)
		printf("mirror   %s\n", cli_glance_mirror(mirror, words));
}

static void print_others(const struct cli_status *status)
{
	const char *head = "others";

	CLI_STATUS_EACH (other, status->others) {
		if (!cli_json_has(other->json, "journal"))
			continue;
		printf("%-8s %s has %lld of %lld MiB of its journal in use\n",
		       head, other->node.name, other->journal.used_bytes >> 20,
		       other->journal.capacity_bytes >> 20);
		head = "";
	}
}

static void print_memory(const json_t *memory)
{
	const json_t *device = json_object_get(memory, "device");

	if (device != NULL)
		printf("device   %lld of %lld MiB "
		       "of this node's share are in use\n",
		       cli_json_number(device, "used_bytes") >> 20,
		       cli_json_number(device, "bytes") >> 20);
	if (cli_json_has(memory, "numa_node"))
		printf("memory   this node keeps its rings on NUMA node %lld\n",
		       cli_json_number(memory, "numa_node"));
}

/* A registry that works needs no line. */
static void print_registry(const struct cli_status *status)
{
	const json_t *awaited = cli_json_get(status->json, "registry.awaited"),
		     *node;
	int err = status->self.registry_err;
	bool are_all_up = true;
	size_t i;

	CLI_STATUS_EACH (one, status->nodes)
		are_all_up &= one->state == CLI_NODE_UP;
	if (err != 0) {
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
			printf("%s node %lld", i == 0 ? "" : " and",
			       json_integer_value(node));
		printf(": see petal recover --registry%s\n",
		       status->dir_option);
	} else if (status->self.lacks_vote) {
		puts("registry this node has NO VOTE yet: do not stop another "
		     "node until it has one");
	} else if (status->self.is_leaderless && are_all_up) {
		puts("registry NO LEADER, although all nodes are up: if that lasts, check "
		     "'registry' in petald.conf, and the firewall");
	} else if (status->self.is_leaderless) {
		puts("registry NO LEADER: no ring can be created or recovered "
		     "until most of the voting nodes are up");
	}
}

/* Where there may be any. */
static void print_clients(const struct cli_status_report *self)
{
	const json_t *clients = json_object_get(self->json, "clients");

	if (json_is_object(clients))
		printf("clients  %lld from other hosts at %s, "
		       "%lld connections refused\n",
		       cli_json_number(clients, "open"),
		       cli_ask_text(clients, "address"),
		       cli_json_number(clients, "refused"));
	if (self->is_shut)
		puts("         programs of other hosts CANNOT connect any "
		     "more: restart petald");
}

static void print_front(const struct cli_status_report *self)
{
	const json_t *front = json_object_get(self->json, "front");
	time_t expires_s = cli_json_number(front, "certificate_expires_s");
	char day[32] = "?";
	struct tm fields;

	if (!json_is_object(front))
		return;
	printf("front    %lld native and %lld HTTP "
	       "connections, %lld client key%s, ",
	       cli_json_number(front, "native"), cli_json_number(front, "http"),
	       cli_json_number(front, "keys"),
	       cli_json_number(front, "keys") == 1 ? "" : "s");
	if (gmtime_r(&expires_s, &fields) != NULL)
		strftime(day, sizeof(day), "%F", &fields);
	if (expires_s == 0)
		puts("no certificate");
	else
		printf("certificate %s %s\n",
		       self->has_expired_certificate ? "EXPIRED on" : "until",
		       day);
}

/* Says over which network the programs of this host and of others use far rings. */
static void print_programs(const struct cli_status *status)
{
	const json_t *clients = json_object_get(status->json, "clients");
	const json_t *relay = json_object_get(clients, "relay");
	const json_t *nodes = json_object_get(relay, "nodes");
	size_t count = json_array_size(nodes);

	if (!json_is_object(clients))
		return;
	printf("programs use ");
	for (size_t i = 0; i < count; i++) {
		if (i == 0)
			printf("provider %s to and from node%s",
			       cli_ask_text(relay, "provider"),
			       count > 1 ? "s" : "");
		printf(" %d%s",
		       (int)json_integer_value(json_array_get(nodes, i)),
		       i + 1 < count ? "," : "");
	}
	if (count == 0)
		printf("TCP to and from all other nodes");
	else if (count + 1 < status->nodes.count)
		printf("; TCP for the other nodes");
	putchar('\n');
	if (json_is_object(relay))
		printf("relay    %lld in, %lld out, at %s%s\n",
		       cli_json_number(relay, "in"),
		       cli_json_number(relay, "out"),
		       cli_ask_text(relay, "address"),
		       status->self.has_deaf_relay
			       ? ", where it CANNOT listen: the log says why"
			       : "");
}

void cli_status_print_nodes(const struct cli_status *status)
{
	const struct cli_status_report *self = &status->self;

	print_nodes(status);
	print_calls(json_object_get(self->json, "members"));
	print_strangers(json_object_get(self->json, "wire"));
	print_fabric(status);
	print_groups(status, "release", release_of);
	print_groups(status, "traffic", traffic_of);
	if (has_way(status, true))
		puts("         records in shared memory bypass the provider, "
		     "and are not encrypted");
	print_avoided(status);
	print_journal(self);
	print_others(status);
	print_memory(json_object_get(self->json, "memory"));
	if (self->stale_address[0] != '\0')
		printf("address  WRONG: %s\n", self->stale_address);
	print_registry(status);
	cli_balance_print(json_object_get(self->json, "balance"), "balance  ");
	print_clients(self);
	print_front(self);
	print_programs(status);
	print_mirrors(status->mirrors);
}

bool cli_status_print_unready(FILE *to, const struct cli_status *status)
{
	CLI_STATUS_EACH (fault, status->faults) {
		if (fault->kinds & CLI_FAULT_OWN)
			fprintf(to, "not ready: %s\n", fault->text);
	}
	return cli_status_fault(status, CLI_FAULT_OWN) != NULL;
}
