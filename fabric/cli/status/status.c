/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <jansson.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/backup/chain.h"
#include "fabric/cli/status/faults.h"
#include "fabric/cli/status/overview.h"
#include "fabric/cli/status/metrics.h"
#include "fabric/cli/common/sharded.h"
#include "fabric/cli/common/survey.h"
#include "fabric/config/quote.h"
#include "fabric/cli/local/petals.h"
#include "fabric/cli/pipeline/call.h"
#include "fabric/cli/pipeline/link.h"
#include "fabric/cli/pipeline/why.h"
#include "fabric/config/retention.h"
#include "fabric/config/ring_config.h"
#include "fabric/program/access.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/patience.h"
#include "fabric/ring/attach.h"
#include "shm/clock.h"
#include "shm/error.h"

#define PATIENCE_NS PETAL_S(1)

struct look {
	const char *dir;
	const char *pipeline; /* in its place; or NULL */
	const char *ring;     /* that the address names; or NULL */
	bool omits_others;    /* than that ring */
	bool json;
	bool cluster; /* the JSON has the answers of other nodes */
	bool metrics;
};

#define LOOK_OPTIONS                                                                  \
	CLI_ADDRESS_HELP                                                              \
	"  ADDRESS     a ring, a program of petal run, a pipeline, a directory, or\n" \
	"              petal://HOST,..., which needs a key with the right --watch\n"  \
	"  --json      print one JSON object\n"                                       \
	"  --cluster   add the replies of the other nodes to it\n"

static void status_usage(FILE *to)
{
	fputs("Usage: petal status [ADDRESS | --dir DIR] [--json [--cluster]]\n\n" LOOK_OPTIONS,
	      to);
}

static void rings_usage(FILE *to)
{
	fputs("Usage: petal rings [ADDRESS | --dir DIR] [--json [--cluster]|--metrics]"
	      "\n\n" LOOK_OPTIONS
	      "  --metrics   print metrics for Prometheus\n",
	      to);
}

/* -1 to go on, or the exit code. */
static int read_look(int argc, char **argv, const char *command,
		     struct look *look)
{
	bool is_rings = strcmp(command, "rings") == 0;
	const struct cli_option options[] = {
		{ "dir", .text = &look->dir },
		{ "json", .flag = &look->json },
		{ "cluster", .flag = &look->cluster },
		{ is_rings ? "metrics" : NULL, .flag = &look->metrics },
		{ 0 },
	};
	static struct cli_address address;
	int code;

	*look = (struct look){ .dir = NULL };
	code = cli_option_read(argc, argv, options,
			       is_rings ? rings_usage : status_usage);
	if (code >= 0)
		return code;
	if (optind + 1 < argc) {
		fprintf(stderr,
			"petal %s: unexpected argument '%s', expected at most one address\n",
			command, argv[optind + 1]);
		return 2;
	}
	if (optind < argc)
		code = cli_address_read(argv[optind], &address);
	else
		code = cli_address_read_dir(look->dir, NULL, &address);
	if (code != 0)
		return optind < argc ? 1 : code;
	look->dir = cli_address_place(&address);
	if (address.is_pipeline && optind < argc)
		look->pipeline = argv[optind];
	else if (address.ring[0] != '\0' && !address.is_pipeline)
		look->ring = address.ring;
	/* By petal rings, scripts decide whether a node may stop. */
	look->omits_others = !is_rings && optind < argc;
	return -1;
}

/* The queues of a pipeline's ring that another host leads, of any release. */
struct far {
	char name[32];
	json_t *queues; /* NULL: the ring has shards, or does not open */
};

static json_t *read_queues(const struct cli_look *look)
{
	json_t *queues = json_array();

	for (unsigned i = 0; i < look->queue_count; i++) {
		const struct petal_queue_counts *c = &look->counts[i];

		json_array_append_new(
			queues,
			json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, "
				  "s:I, s:I, s:I, s:I, s:I}",
				  "name", look->queues[i].name, "enqueued",
				  (json_int_t)c->enqueued, "ready",
				  (json_int_t)c->ready, "leased",
				  (json_int_t)c->leased, "delayed",
				  (json_int_t)c->delayed, "behind",
				  (json_int_t)c->behind, "done",
				  (json_int_t)c->done, "lapsed",
				  (json_int_t)c->lapsed, "redelivered",
				  (json_int_t)c->redelivered, "expired",
				  (json_int_t)c->expired, "reclaimed",
				  (json_int_t)c->reclaimed, "stale",
				  (json_int_t)c->stale, "carried",
				  (json_int_t)c->carried));
	}
	return queues;
}

static void add_queues(json_t *answer, struct far *far)
{
	json_t *ring;
	size_t i;

	json_array_foreach (json_object_get(answer, "rings"), i, ring) {
		const char *name =
			json_string_value(json_object_get(ring, "name"));

		if (far->queues != NULL && name != NULL &&
		    strcmp(name, far->name) == 0 &&
		    json_array_size(json_object_get(ring, "queues")) == 0)
			json_object_set(ring, "queues", far->queues);
	}
	json_decref(far->queues);
}

static bool leads(const char *dir, const char *ring)
{
	json_t *request =
		json_pack("{s:s, s:s}", "op", "ring-primary", "name", ring);
	json_t *answer = NULL;
	struct petal_node node;
	bool is_primary = false;

	if (petal_node_attach_within(dir, PETAL_NODE_BRIEF_NS, &node) == 0) {
		is_primary = petal_node_request(&node, request, NULL, 0,
						&answer) == 0 &&
			     json_integer_value(json_object_get(
				     answer, "primary")) == node.id;
		petal_node_detach(&node);
	}
	json_decref(answer);
	json_decref(request);
	return is_primary;
}

/* Connects to the pipeline's node that leads its ring, or else to the first that answers. */
static bool attach_any(const struct cli_plan *plan, struct cli_survey *survey)
{
	const char *dirs[CLI_PLAN_NODES_MAX];
	unsigned first = 0;

	cli_plan_dirs(plan, dirs);
	while (first < plan->dir_count && !leads(dirs[first], plan->ring))
		first++;
	for (unsigned i = 0; i < plan->dir_count; i++) {
		cli_survey_close(survey);
		cli_survey_init(survey, dirs[(first + i) % plan->dir_count],
				2 * PATIENCE_NS);
		if (cli_survey_attach(survey) == 0)
			return true;
	}
	return false;
}

/*
 * Connects to the node through which the pipeline's programs use its ring.
 * Return: 0; 1 if the ring does not open, and a node can say why; or an error.
 */
static int attach_pipeline(const char *path, struct cli_survey *survey,
			   struct far *ret_far)
{
	static struct cli_plan plan;
	char error[PETAL_SETTINGS_ERROR_BYTES], reason[CLI_ACCESS_BYTES];
	char why[CLI_WHY_BYTES];
	struct cli_link link = { .plan = &plan,
				 .flags = PETAL_CLIENT_ONCE,
				 .is_brief = true };
	int err = cli_plan_load(path, &plan, error);

	if (err < 0) {
		fprintf(stderr, "petal: %s\n", error);
		return err;
	}
	if (error[0] != '\0')
		fprintf(stderr, "petal: %s\n", error);
	if (cli_call_is_denied(&plan, reason)) {
		fprintf(stderr, "petal: %s\n", reason);
		return -EACCES;
	}
	err = cli_link_find(&link, petal_clock_now_ns() + PATIENCE_NS);
	cli_link_close(&link);
	if (err == 0 && !attach_any(&plan, survey))
		err = -ETIMEDOUT;
	if (err == 0) {
		if (link.look.map == 0)
			ret_far->queues = read_queues(&link.look);
		strcpy(ret_far->name, plan.ring);
	} else if (err == -ENODATA || err == -ENOTUNIQ) {
		cli_link_say_other(&link);
	} else if (plan.own[0] != '\0' && !cli_petals_await(plan.own, 0)) {
		fprintf(stderr,
			"petal: '%s' is not running: start it with 'petal "
			"run' in another terminal\n",
			path);
	} else {
		cli_why(&plan, link.why, why);
		fprintf(stderr, "petal: cannot open the ring of '%s': %s\n",
			path, why);
		if (attach_any(&plan, survey))
			return 1;
	}
	return err;
}

/* Control characters in names must not reach a terminal. */
static void tame(json_t *value) /* NOLINT(misc-no-recursion) */
{
	const char *key;
	json_t *part;
	char *copy;
	size_t i;

	json_object_foreach(value, key, part) tame(part);
	json_array_foreach (value, i, part)
		tame(part);
	copy = json_is_string(value) ? strdup(json_string_value(value)) : NULL;
	if (copy == NULL)
		return;
	for (char *at = copy; *at != '\0'; at++) {
		if ((unsigned char)*at < ' ' || *at == 0x7f)
			*at = '?';
	}
	json_string_set(value, copy);
	free(copy);
}

/* A mistyped name must not pass for a healthy ring. */
static bool lacks_ring(const json_t *answer, const char *name)
{
	json_t *ring;
	size_t i;

	json_array_foreach (json_object_get(answer, "rings"), i, ring) {
		if (strcmp(cli_ask_text(ring, "name"), name) == 0)
			return false;
	}
	fprintf(stderr, "petal: this cluster shows no ring '%s'\n", name);
	return true;
}

/* Returns the exit code so far. Without an answer, the reason was said. */
static int ask(const struct look *look, enum cli_survey_reach reach,
	       json_t **ret_answer)
{
	const char *name = look->pipeline == NULL ? look->dir : look->pipeline;
	struct cli_patience patience;
	struct far far = { .queues = NULL };
	struct cli_survey survey;
	int code = 0, err = 0;

	*ret_answer = NULL;
	cli_survey_init(&survey, look->dir, PETAL_NODE_REQUEST_NS);
	cli_patience_begin(&patience, name);
	if (look->pipeline != NULL)
		code = attach_pipeline(look->pipeline, &survey, &far);
	survey.ring = look->omits_others ? look->ring : NULL;
	if (code >= 0)
		err = cli_survey_ask(&survey, reach, ret_answer);
	/* After a mistyped name, the user sees which rings there are. */
	if (err == 0 && survey.ring != NULL &&
	    json_array_size(json_object_get(*ret_answer, "rings")) == 0) {
		json_decref(*ret_answer);
		*ret_answer = NULL;
		survey.ring = NULL;
		err = cli_survey_ask(&survey, reach, ret_answer);
	}
	if (look->metrics)
		cli_survey_times(&survey, *ret_answer);
	cli_patience_end(&patience);
	cli_ask_say(name, err, survey.node.error);
	cli_survey_close(&survey);
	add_queues(*ret_answer, &far);
	if (*ret_answer != NULL && look->ring != NULL &&
	    lacks_ring(*ret_answer, look->ring))
		code = 1;
	if (!look->json && !look->metrics)
		tame(*ret_answer);
	return code != 0 || err != 0;
}

static const char *text(const json_t *object, const char *key)
{
	const char *value = json_string_value(json_object_get(object, key));

	return value == NULL ? "?" : value;
}

static int64_t number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static bool is_primary(const json_t *ring)
{
	return strcmp(text(ring, "role"), "primary") == 0;
}

/* Whether only the primary knows who is in, and it has not said. */
static bool is_untold(const json_t *ring)
{
	const json_t *first =
		json_array_get(json_object_get(ring, "members"), 0);

	return !is_primary(ring) &&
	       json_object_get(first, "at_primary") == NULL;
}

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

/* Its directory was lost, and it joins again. */
static bool has_no_vote(const json_t *registry)
{
	return json_is_true(json_object_get(registry, "joins"));
}

/* The node knows no ring, because it has still to hear from the registry. */
static bool is_unheard(const json_t *answer)
{
	return json_array_size(json_object_get(answer, "rings")) == 0 &&
	       json_is_false(json_object_get(answer, "complete"));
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

/* Scripts search the text for keys such as "pid", so those of other nodes come only on request. */
static void print_json(const struct look *look, json_t *answer)
{
	json_t *ring;
	size_t i;

	json_object_del(answer, "dir_option");
	if (!look->cluster) {
		json_object_del(answer, "others");
		json_array_foreach (json_object_get(answer, "rings"), i, ring)
			json_object_del(ring, "primary_says");
	}
	json_dumpf(answer, stdout, JSON_COMPACT | JSON_PRESERVE_ORDER);
	putchar('\n');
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

static bool is_true(const json_t *object, const char *key)
{
	return json_is_true(json_object_get(object, key));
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

static void print_members(const json_t *ring)
{
	json_t *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		int64_t out_s = number(member, "out_ns") / 1000000000;
		const char *word = cli_faults_member(ring, member);
		bool is_self = strcmp(text(member, "state"), "self") == 0;

		printf("%snode %" PRId64 " %s", i == 0 ? "" : ", ",
		       number(member, "node"), is_self ? "self" : word);
		if (is_self && strcmp(word, "self") != 0 &&
		    strcmp(word, "in") != 0)
			printf(" (%s)", word);
		if (strcmp(word, "catching up") != 0 &&
		    json_object_get(member, "disk") != NULL &&
		    strcmp(text(member, "disk"), "in") != 0)
			printf(" (disk %s)", text(member, "disk"));
		if (number(member, "follows") > 0)
			printf(" in place of node %" PRId64,
			       number(member, "follows"));
		if (out_s > 0)
			printf(" for %" PRId64 " s", out_s);
	}
	putchar('\n');
	if (is_untold(ring) && json_is_true(json_object_get(ring, "served")))
		printf("  node %" PRId64
		       " is the primary, and has not said yet which members are in\n",
		       number(ring, "primary"));
}

static bool is_on_shared_host(const json_t *ring, int64_t node)
{
	const json_t *one;
	size_t i;

	json_array_foreach (json_object_get(ring, "shared_host"), i, one) {
		if (json_integer_value(one) == node)
			return true;
	}
	return false;
}

/* A primary of an earlier release names no ways. */
static void print_ways(const json_t *ring)
{
	bool has_any = false, has_fallen_back = false;
	unsigned on_device = 0;
	const json_t *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		if (json_object_get(member, "way") == NULL)
			continue;
		printf("%s %s to node %" PRId64,
		       has_any ? "," : "  ways:", text(member, "way"),
		       number(member, "node"));
		has_any = true;
		on_device += strcmp(text(member, "way"), "device") == 0;
		has_fallen_back |=
			strcmp(text(member, "way"), "memory") != 0 &&
			is_on_shared_host(ring, number(member, "node")) &&
			is_on_shared_host(ring, number(ring, "primary"));
	}
	if (has_fallen_back)
		printf(" (within one host: see map_backups, and the nodes' logs)");
	if (has_any)
		putchar('\n');
	if (on_device > 1)
		puts("  both backups share a device: losing it and the primary can take "
		     "the newest messages");
}

static void print_shared_host(const json_t *nodes)
{
	if (json_array_size(nodes) == PETAL_LOG_MEMBERS)
		puts("  all three copies share a host: "
		     "the ring does not survive the loss of that host");
	else if (json_array_size(nodes) > 0)
		printf("  nodes %d and %d share a host: "
		       "its loss can take messages below mem3 and disk3\n",
		       (int)json_integer_value(json_array_get(nodes, 0)),
		       (int)json_integer_value(json_array_get(nodes, 1)));
}

static void drop_removed(json_t *queues)
{
	for (size_t i = json_array_size(queues); i-- > 0;) {
		if (is_true(json_array_get(queues, i), "removed"))
			json_array_remove(queues, i);
	}
}

static void print_queues(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue)
		printf("  %-18s %12" PRId64 " %10" PRId64 " %8" PRId64
		       " %8" PRId64 " %8" PRId64 " %12" PRId64 " %12" PRId64
		       "\n",
		       text(queue, "name"), number(queue, "enqueued"),
		       number(queue, "ready"), number(queue, "leased"),
		       number(queue, "delayed"), number(queue, "behind"),
		       number(queue, "done"), number(queue, "redelivered"));
}

/* Of most there is nothing to say. */
static void print_ages(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		double waits_s = (double)number(queue, "oldest_ns") / 1e9;

		if (waits_s >= 1)
			printf("  %s: its oldest message has been ready for "
			       "%.1f s\n",
			       text(queue, "name"), waits_s);
	}
}

static void print_blocked(const json_t *ring)
{
	char sentence[CLI_GLANCE_BLOCKED_BYTES];
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		if (number(queue, "blocked") > 0)
			printf("  %s: %s\n", text(queue, "name"),
			       cli_glance_blocked(text(ring, "name"), queue,
						  sentence));
	}
}

static void print_lapsed(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		if (number(queue, "lapsed") > 0)
			printf("  %s had %" PRId64
			       " messages that expired before anybody took "
			       "them\n",
			       text(queue, "name"), number(queue, "lapsed"));
		if (number(queue, "lost") > 0)
			printf("  %s has lost %" PRId64
			       " messages whose files were given up\n",
			       text(queue, "name"), number(queue, "lost"));
	}
}

static void print_again(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		int64_t died = number(queue, "reclaimed");
		int64_t late = number(queue, "expired");

		if (died + late > 0)
			printf("  %s handed out messages again: %" PRId64
			       " because a worker died, %" PRId64 " because a "
			       "lease ended\n",
			       text(queue, "name"), died, late);
	}
}

static void print_followers(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		if (json_object_get(queue, "follows") != NULL)
			printf("  %s follows %s, and hands out the same "
			       "messages\n",
			       text(queue, "name"), text(queue, "follows"));
		if (json_object_get(queue, "limit") != NULL)
			printf("  %s may have a backlog of %" PRId64 " KiB%s\n",
			       text(queue, "name"),
			       (number(json_object_get(queue, "limit"),
				       "bytes") +
				1023) >>
				       10,
			       json_object_get(ring, "shards") != NULL
				       ? ", which is the sum of its shards' limits"
				       : "");
		if (json_object_get(queue, "states") != NULL)
			printf("  %s keeps %" PRId64 " states, in %" PRId64
			       " KiB\n",
			       text(queue, "name"), number(queue, "states"),
			       (number(queue, "state_bytes") + 1023) >> 10);
	}
}

static void print_history(const char *queue, const json_t *history)
{
	const struct petal_retention retention = {
		(uint64_t)number(history, "keep_ms"),
		(uint64_t)number(history, "keep_bytes"),
	};
	char keep[PETAL_RETENTION_TEXT_BYTES], time[BACKUP_TIME_BYTES];

	printf("  %s keeps %s, and has a history of %" PRId64 " messages",
	       queue, petal_retention_text(retention, keep),
	       number(history, "messages"));
	if (number(history, "messages") > 0)
		printf(" in %" PRId64 " MiB, since %s",
		       (number(history, "bytes") + (1 << 20) - 1) >> 20,
		       backup_time_text((uint64_t)number(history, "oldest_ms"),
					time));
	if (number(history, "lost_packs") > 0)
		printf("; no running node has %" PRId64 " of its packs",
		       number(history, "lost_packs"));
	putchar('\n');
}

static void print_late(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		const json_t *disk = json_object_get(queue, "on_disk");

		if (json_object_get(queue, "history") != NULL)
			print_history(text(queue, "name"),
				      json_object_get(queue, "history"));
		if (disk != NULL)
			printf("  %s has %" PRId64
			       " messages on disk, in %" PRId64 " MiB\n",
			       text(queue, "name"), number(disk, "messages"),
			       (number(disk, "bytes") + (1 << 20) - 1) >> 20);
		else if (number(queue, "late") > 0)
			printf("  %s has given no slot yet to %" PRId64
			       " messages, which wait in the last %" PRId64
			       " KiB of the ring\n",
			       text(queue, "name"), number(queue, "late"),
			       (number(queue, "late_bytes") + 1023) >> 10);
	}
}

static void print_lacking(const json_t *ring)
{
	json_t *member;
	size_t i;

	json_array_foreach (json_object_get(ring, "members"), i, member) {
		const json_t *packs = json_object_get(member, "packs");

		if (is_true(packs, "whole") || number(packs, "missing") > 0)
			printf("  node %" PRId64 " lacks %" PRId64
			       " packs of this backlog, and has room for %" PRId64
			       " MiB\n",
			       number(member, "node"), number(packs, "missing"),
			       number(packs, "free_bytes") >> 20);
	}
}

static void print_actor_ids(const json_t *ids)
{
	int64_t minutes = number(ids, "oldest_ns") / (int64_t)PETAL_S(60);

	if (number(ids, "oldest_ns") > 0)
		printf("  the actors' oldest id is %" PRId64 " h %" PRId64
		       " min old\n",
		       minutes / 60, minutes % 60);
	if (number(ids, "evicted") > 0)
		printf("  the actors have forgotten %" PRId64
		       " ids in less than a day: the ring has no room for more\n",
		       number(ids, "evicted"));
}

/* Of those that are to know some. */
static void print_ids(const json_t *ring)
{
	json_t *queue;
	size_t i;

	json_array_foreach (json_object_get(ring, "queues"), i, queue) {
		const json_t *ids = json_object_get(queue, "ids");

		print_actor_ids(json_object_get(queue, "actor_ids"));
		if (ids == NULL || number(ids, "known") +
						   number(ids, "dropped") +
						   number(ids, "early") ==
					   0)
			continue;
		printf("  %s remembers %" PRId64 " ids, and has dropped "
		       "%" PRId64 " duplicate messages\n",
		       text(queue, "name"), number(ids, "known"),
		       number(ids, "dropped"));
		if (number(ids, "early") > 0)
			printf("  %s has forgotten %" PRId64
			       " ids early: the ring has no room for more\n",
			       text(queue, "name"), number(ids, "early"));
	}
}

static const char *role_words(const char *role)
{
	if (strcmp(role, "primary") == 0)
		return "this node is the primary";
	if (strcmp(role, "backup") == 0)
		return "this node is a backup";
	if (strcmp(role, "heir") == 0)
		return "the primary was lost, and this node takes over";
	if (strcmp(role, "lost") == 0)
		return "CLOSED, because this node was the primary and lost "
		       "the ring's memory";
	return "this node has no copy";
}

static void print_loss(const json_t *ring)
{
	char words[CLI_ASK_LOSS_BYTES];

	if (json_object_get(ring, "loss") == NULL)
		return;
	cli_ask_loss(ring, words);
	printf("  when epoch %" PRId64 " began, %s%s\n",
	       number(json_object_get(ring, "loss"), "epoch"), words,
	       json_is_false(json_object_get(ring, "loss_unconfirmed"))
		       ? " (confirmed)"
		       : "");
}

static void print_closed(const json_t *ring, const char *dir_option)
{
	bool is_closed = strcmp(text(ring, "state"), "recovering") == 0 ||
			 json_is_false(json_object_get(ring, "served"));

	if (is_closed && cli_survey_led(ring) != NULL)
		puts("  CLOSED until enough members have the records of the primary");
	else if (is_closed && number(ring, "awaits") == 0)
		printf("  CLOSED until another primary takes over: 'petal "
		       "recover%s %s' says what it waits for\n",
		       dir_option, text(ring, "name"));
	if (number(ring, "awaits") > 0)
		printf("  CLOSED until node %" PRId64 " is back, because it "
		       "may have records that no other node has: see 'petal "
		       "recover%s %s'\n",
		       number(ring, "awaits"), dir_option, text(ring, "name"));
}

/* A ring at the default level needs no line. */
static void print_level(const json_t *level)
{
	bool as_said = strcmp(text(level, "now"), text(level, "least")) == 0;

	if (strcmp(text(level, "least"),
		   petal_level_name(PETAL_RING_CONFIG_LEVEL)) != 0)
		printf("  least level for acknowledging and handing out "
		       "messages: %s%s%s\n",
		       text(level, "least"), as_said ? "" : "; at present: ",
		       as_said ? "" : text(level, "now"));
}

static void print_degraded(const json_t *degraded)
{
	if (degraded != NULL)
		printf("  DEGRADED since epoch %" PRId64 ", because node "
		       "%" PRId64 " is out: level mem3 promises no more than "
		       "mem2, and disk3 no more than disk2\n",
		       number(degraded, "epoch"), number(degraded, "node"));
}

static void print_room(const json_t *led)
{
	int64_t room = number(led, "room_bytes");
	const json_t *programs = json_object_get(led, "programs");

	if (room > 0)
		printf("  uses %" PRId64 " of %" PRId64
		       " KiB for messages%s; %" PRId64 " of %" PRId64
		       " programs have it open\n",
		       number(led, "used_bytes") >> 10, room >> 10,
		       json_is_true(json_object_get(led, "full"))
			       ? ", and is FULL"
			       : "",
		       number(programs, "open"), number(programs, "limit"));
}

/* print_numa() has told the usual case. */
static void print_ring_numa(const json_t *nodes)
{
	if (number(nodes, "records") != number(nodes, "marks"))
		printf("  records on NUMA node %" PRId64
		       ", polled lines on node %" PRId64 "\n",
		       number(nodes, "records"), number(nodes, "marks"));
}

/* @led: a ring as its primary has it, or the sum of a ring's shards */
static void print_contents(const json_t *led)
{
	drop_removed(json_object_get(led, "queues"));
	if (json_array_size(json_object_get(led, "queues")) == 0)
		return;
	printf("  %-18s %12s %10s %8s %8s %8s %12s %12s\n", "queue", "enqueued",
	       "ready", "leased", "delayed", "behind", "done", "redelivered");
	print_queues(led);
	print_followers(led);
	print_ages(led);
	print_blocked(led);
	print_lapsed(led);
	print_again(led);
	print_late(led);
	print_lacking(led);
	print_ids(led);
}

static void print_ring(const json_t *ring, const char *dir_option)
{
	const json_t *lanes = json_object_get(ring, "lanes");
	const json_t *led = cli_survey_led(ring);

	if (led == NULL)
		led = ring;
	if (lanes == NULL)
		printf("\nring %s: ", text(ring, "name"));
	else
		printf("shard %s: lanes %d to %d, primary node %" PRId64 ", ",
		       text(ring, "name"),
		       (uint8_t)json_integer_value(json_array_get(lanes, 0)),
		       (uint8_t)json_integer_value(json_array_get(lanes, 1)) -
			       1,
		       number(ring, "primary"));
	printf("epoch %" PRId64 ", %" PRId64 " KiB%s%s, %s, members ",
	       number(ring, "epoch"), number(ring, "data_bytes") >> 10,
	       number(ring, "grows_to") != 0 ? " (automatic)" : "",
	       strncmp(text(ring, "pages"), "huge", 4) == 0 ? " in huge pages"
							    : "",
	       role_words(text(ring, "role")));
	print_members(ring);
	print_ways(ring);
	print_shared_host(json_object_get(ring, "shared_host"));
	print_closed(ring, dir_option);
	print_ring_numa(json_object_get(ring, "numa_nodes"));
	if (json_object_get(ring, "damaged_lsn") != NULL)
		printf("  HALTED: record lsn %" PRId64 " is damaged in this "
		       "node's memory, and the other members are asked for it\n",
		       number(ring, "damaged_lsn"));
	if (json_is_false(json_object_get(led, "hands_out")))
		puts("  WAITS, and hands out no messages: no other member "
		     "answers the primary, so another primary may have taken "
		     "over");
	if (is_true(ring, "pinned"))
		puts("  placed by hand, and not balanced until petal ring move --release");
	print_level(json_object_get(ring, "level"));
	print_degraded(json_object_get(ring, "degraded"));
	print_loss(ring);
	if (strcmp(text(ring, "next_memory"), "lacking") == 0)
		puts("  this node LACKS the memory for a failover of the ring, so "
		     "one would be slow, or fail");
	print_room(led);
	if (lanes == NULL)
		print_contents(led);
	else
		print_lacking(led);
}

static void print_sends(const json_t *sum)
{
	double waits_s = (double)number(sum, "oldest_send_ns") / 1e9;

	if (number(sum, "sent") + number(sum, "sending") == 0)
		return;
	printf("  sends between shards: %" PRId64 " delivered, %" PRId64
	       " waiting",
	       number(sum, "sent"), number(sum, "sending"));
	if (waits_s >= 1)
		printf(", the oldest for %.1f s", waits_s);
	putchar('\n');
}

static void print_sharded(const json_t *answer, const json_t *sum)
{
	const json_t *shards = json_object_get(sum, "shards"), *name, *ring;
	size_t i, j;

	printf("\nring %s: %zu shard%s%s\n", text(sum, "name"),
	       json_array_size(shards), json_array_size(shards) == 1 ? "" : "s",
	       is_true(sum, "splitting") ? ", and a split is in progress" : "");
	print_contents(sum);
	print_sends(sum);
	json_array_foreach (json_object_get(sum, "uncounted"), i, name)
		printf("  the counts LACK shard %s, whose primary has not told them\n",
		       json_string_value(name));
	json_array_foreach (shards, i, name) {
		json_array_foreach (json_object_get(answer, "rings"), j, ring) {
			if (json_equal(json_object_get(ring, "name"), name))
				print_ring(ring,
					   cli_ask_text(answer, "dir_option"));
		}
	}
}

static void print_rings(const json_t *answer)
{
	const json_t *rings = json_object_get(answer, "rings");
	json_t *ring;
	size_t i;

	json_array_foreach (rings, i, ring) {
		if (json_object_get(ring, "lanes") == NULL)
			print_ring(ring, cli_ask_text(answer, "dir_option"));
	}
	json_array_foreach (json_object_get(answer, "sharded"), i, ring)
		print_sharded(answer, ring);
	if (is_unheard(answer))
		puts("\nno rings are KNOWN here yet: this node waits for the "
		     "registry's list of rings");
	else if (json_array_size(rings) == 0)
		puts("\nno rings");
	else if (json_is_false(json_object_get(answer, "complete")))
		puts("\nthere may be more rings: this node waits for the registry's list");
}

static void print_sentences(const char *head, const json_t *sentences)
{
	const json_t *sentence;
	size_t i;

	json_array_foreach (sentences, i, sentence)
		printf("%s%-8s %s\n", i == 0 ? "\n" : "", head,
		       json_string_value(sentence));
}

static void print_verdict(const json_t *answer)
{
	print_sentences("advice", json_object_get(answer, "advice"));
	print_sentences("FAULT", json_object_get(answer, "faults"));
}

static void add_verdict(json_t *answer)
{
	json_object_set_new(answer, "sharded", cli_sharded_rings(answer));
	json_object_set_new(answer, "advice", cli_sharded_advice(answer));
	json_object_set_new(answer, "unseen", json_array());
	json_object_set_new(answer, "faults",
			    cli_faults(answer, CLI_FAULTS_ALL));
}

static bool has_faults(const json_t *answer, unsigned kinds)
{
	json_t *faults = cli_faults(answer, kinds);
	bool has = faults == NULL || json_array_size(faults) > 0;

	json_decref(faults);
	return has;
}

int cli_status(int argc, char **argv)
{
	struct look look;
	json_t *answer;
	int code = read_look(argc, argv, "status", &look);

	if (code >= 0)
		return code;
	code = ask(&look, CLI_SURVEY_CLUSTER, &answer);
	if (answer == NULL)
		return code;
	code |= has_faults(answer, CLI_FAULTS_ALL);
	add_verdict(answer);
	if (look.json) {
		print_json(&look, answer);
	} else {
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
			printf("address  WRONG: %s\n",
			       text(answer, "stale_address"));
		print_registry(answer);
		cli_balance_print(json_object_get(answer, "balance"),
				  "balance  ");
		print_clients(json_object_get(answer, "clients"));
		print_front(json_object_get(answer, "front"));
		print_programs(answer);
		print_mirrors(json_object_get(answer, "mirrors"));
		print_rings(answer);
		print_verdict(answer);
	}
	json_decref(answer);
	return code;
}

/* The keys of the operation "rings" in petald(8), and the verdict. */
static json_t *rings_of(const json_t *answer)
{
	return json_pack("{s:O*, s:b, s:O*, s:O*, s:O*, s:O*}", "complete",
			 json_object_get(answer, "complete"), "joins",
			 has_no_vote(json_object_get(answer, "registry")),
			 "rings", json_object_get(answer, "rings"), "sharded",
			 json_object_get(answer, "sharded"), "unseen",
			 json_object_get(answer, "unseen"), "faults",
			 json_object_get(answer, "faults"));
}

int cli_rings(int argc, char **argv)
{
	struct look look;
	json_t *answer, *rings;
	int code = read_look(argc, argv, "rings", &look);

	if (code >= 0)
		return code;
	code = ask(&look, CLI_SURVEY_CLUSTER, &answer);
	if (answer == NULL)
		return code;
	/* Scripts wait by this until they may stop the next node, so no absence is an excuse. */
	json_object_del(answer, "balance");
	code |= has_faults(answer, CLI_FAULTS_COPIES);
	add_verdict(answer);
	if (has_no_vote(json_object_get(answer, "registry")))
		fputs("petal: this node has no vote in the registry yet: do "
		      "not stop another node until it has one\n",
		      stderr);
	rings = rings_of(answer);
	if (look.metrics) {
		cli_metrics_print(stdout, CLI_METRICS_TEXT, rings);
	} else if (look.json) {
		print_json(&look, rings);
	} else {
		print_rings(answer);
		print_verdict(answer);
	}
	json_decref(rings);
	json_decref(answer);
	return code;
}

static void ready_usage(FILE *to)
{
	fputs("Usage: petal ready [--dir DIR]\n\n"
	      "Exits with 0 if this host's node has its vote and all its records. Faults of\n"
	      "other nodes do not count.\n\n"
	      "  --dir DIR   directory of the node (default " CLI_DIR_DEFAULT
	      ")\n",
	      to);
}

int cli_ready(int argc, char **argv)
{
	struct look look = { 0 };
	const struct cli_option options[] = { { "dir", .text = &look.dir },
					      { 0 } };
	json_t *answer, *faults, *fault;
	int code = cli_option_read(argc, argv, options, ready_usage);
	size_t i;

	if (code >= 0)
		return code;
	if (optind < argc) {
		fprintf(stderr,
			"petal ready: unexpected argument '%s', expected "
			"--dir and the directory of a node\n",
			argv[optind]);
		return 2;
	}
	if (cli_address_find_node(&look.dir, NULL) != 0 ||
	    ask(&look, CLI_SURVEY_MEMBERS, &answer) != 0)
		return 1;
	faults = cli_faults_own(answer);
	code = faults == NULL || json_array_size(faults) > 0;
	json_array_foreach (faults, i, fault)
		printf("not ready: %s\n", json_string_value(fault));
	if (code == 0)
		printf("node %s is ready\n", text(answer, "name"));
	json_decref(faults);
	json_decref(answer);
	return code;
}
