/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal ring: makes, changes, deletes and lists rings. A new ring has the queues and the defaults
 * that "petal run" gives one, so pipelines can use it.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/ring/keep.h"
#include "fabric/cli/ring/queue.h"
#include "fabric/cli/ring/reconfigure.h"
#include "fabric/cli/ring/split.h"
#include "fabric/cli/common/survey.h"
#include "fabric/client.h"
#include "fabric/config/config.h"
#include "fabric/config/quote.h"
#include "fabric/config/retention.h"
#include "fabric/cli/pipeline/plan.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/folder.h"
#include "fabric/program/patience.h"
#include "fabric/program/verb.h"
#include "fabric/log/hash_slots.h"
#include "fabric/ring.h"
#include "shm/clock.h"
#include "shm/duration.h"
#include "shm/error.h"

#define SIZE_LEAST (UINT64_C(64) << 10)
#define SIZE_MOST (UINT64_C(64) << 30)
#define LEASE_MS_MOST (UINT64_C(14) * 24 * 3600 * 1000)
#define ASK_NS PETAL_S(20)
#define COMMANDS                                                                          \
	"create, resize, level, split, move, keep, follow, unfollow, limit, encryption, " \
	"purge, remove, delete or list"

struct change {
	const char *dir;  /* or petal://HOST,... */
	const char *name; /* of the ring */
	uint64_t bytes;
	uint64_t slots;  /* 0: not given */
	uint64_t shards; /* 0: not given */
	uint64_t lease_ms, known_ids;
	const char *level; /* NULL: not given */
	const char *keep;  /* NULL: not given */
	const char *queues[PETAL_LOG_QUEUES_MAX];
	/* The values of --queue, which may have settings behind the names. */
	const char *specs[PETAL_LOG_QUEUES_MAX];
	char names[PETAL_LOG_QUEUES_MAX][PETAL_QUEUE_NAME_BYTES + 1];
	const char *follows[PETAL_LOG_QUEUES_MAX]; /* NULL: none */
	unsigned queue_count;
	bool yes, releases;
	bool has_size, has_queues;
	const char *primary, *from, *to; /* nodes; NULL: not given */
	struct petal_node node;
	struct petal_client *client; /* in place of @node */
};

static void usage(FILE *to)
{
	fputs("Usage: petal ring create NAME [--size SIZE] [--queue QUEUE]... [--level LEVEL]\n"
	      "                              [--slots N] [--lease-ms MS] [--known-ids N]\n"
	      "                              [--keep KEEP] [--shards N]\n"
	      "       petal ring resize NAME [--size SIZE] [--slots N [--queue QUEUE]...]\n"
	      "       petal ring level NAME LEVEL\n"
	      "       petal ring split NAME [--shards N]\n"
	      "       petal ring move NAME [--from NODE --to NODE] [--primary NODE]\n"
	      "       petal ring move NAME --release\n"
	      "       petal ring keep NAME [--queue QUEUE] KEEP [--yes]\n"
	      "       petal ring follow NAME [--queue QUEUE] GROUP --from NAME|TIME|start\n"
	      "       petal ring unfollow NAME GROUP [--yes]\n"
	      "       petal ring limit NAME [QUEUE] SIZE|off\n"
	      "       petal ring encryption NAME [QUEUE] on|off\n"
	      "       petal ring purge NAME [QUEUE] [--yes]\n"
	      "       petal ring remove NAME QUEUE [--yes]\n"
	      "       petal ring delete NAME [--yes]\n"
	      "       petal ring list [--json|--metrics]\n\n"
	      "  create   create a ring: one or more queues, of which three nodes keep a copy\n"
	      "  resize   give a ring more or less memory or slots, while programs use it\n"
	      "  level    give a ring another level, while programs use it\n"
	      "  split    divide a ring or one of its shards, while programs use it\n"
	      "  move     move a copy of a ring, or its primary, while programs use it\n"
	      "  keep     set for how long a queue keeps its messages, for petal read\n"
	      "  follow   add a consumer group that begins in the history of a queue\n"
	      "  unfollow remove a consumer group and its messages\n"
	      "  limit    set the size of a queue's backlog at which its producers wait\n"
	      "  encryption  refuse clients without the queue's key, or accept them again\n"
	      "  purge    drop all waiting messages of a queue or a group\n"
	      "  remove   remove a queue or a group, with its messages and its history\n"
	      "  delete   delete a ring and its messages\n"
	      "  list     show the rings, as petal rings does\n\n"
	      "  --size SIZE     fixed size of the ring's memory (default: automatic)\n"
	      "  --slots N       most messages of a queue that are leased at once (default 4096)\n"
	      "  --queue QUEUE   name of a queue; give this option once for each queue\n"
	      "                  (default: one queue with the name of the ring)\n"
	      "                  with settings of its own: audit:follows=jobs:lease_ms=500\n"
	      "  --lease-ms MS   how long a worker may keep a message (default 60000)\n"
	      "  --known-ids N   ids that each queue remembers (default up to 16384)\n"
	      "  --keep KEEP     keep messages by age or size: 7d, 100G, 7d,100G or off\n"
	      "  --shards N      divide the keys among N shards, each with its own primary\n"
	      "  --level LEVEL   level that each message reaches before it is confirmed or\n"
	      "                  handed out: mem2, mem3, disk2 (default) or disk3\n"
	      "  --from NODE     member that gives up its copy, by name or number;\n"
	      "                  for follow: the first message, as for petal read\n"
	      "  --to NODE       node that gets this copy\n"
	      "  --primary NODE  member that becomes the primary\n"
	      "  --release       let balancing move a ring again that was moved by hand\n"
	      "  --yes           destroy the data; without it, the command says what would go\n"
	      "  --dir DIR       a node's directory, a folder of nodes, or petal://HOST,...\n"
	      "                  (default: $PETAL_DIRS, $PETAL_URL, this host's node or\n"
	      "                  ./petalith)\n\n"
	      "NAME may also be RING@DIR, petal://HOST,.../RING, or a program of petal run.\n"
	      "Sizes, slots and limits apply to each shard of a ring. The name of a shard, such\n"
	      "as bank.16, selects that one, and move always takes a single shard.\n",
	      to);
}

/* The command line. */

static int complain(const char *option, const char *value, const char *expected)
{
	fprintf(stderr, "petal ring: %s is '%s', expected %s\n", option, value,
		expected);
	return 2;
}

static int read_size(struct change *c, const char *value)
{
	if (petal_config_bytes(value, &c->bytes) == 0 &&
	    c->bytes >= SIZE_LEAST && c->bytes <= SIZE_MOST &&
	    (c->bytes & (c->bytes - 1)) == 0)
		return 0;
	return complain("--size", value,
			"a power of two from 64K to 64G, such as 64M");
}

static int read_slots(struct change *c, const char *value)
{
	if (petal_config_bytes(value, &c->slots) == 0 && c->slots >= 2 &&
	    c->slots <= PETAL_QUEUE_SLOTS_MAX &&
	    (c->slots & (c->slots - 1)) == 0)
		return 0;
	return complain("--slots", value,
			"a power of two from 2 to 1048576, such as 65536");
}

static int read_number(const char *option, const char *value, uint64_t least,
		       uint64_t most, uint64_t *ret_number)
{
	char expected[64], *end;

	if (value == NULL)
		return 0;
	*ret_number = strtoull(value, &end, 10);
	if (value[0] >= '0' && value[0] <= '9' && *end == '\0' &&
	    *ret_number >= least && *ret_number <= most)
		return 0;
	snprintf(expected, sizeof(expected),
		 "a number from %" PRIu64 " to %" PRIu64, least, most);
	return complain(option, value, expected);
}

static int read_queue(struct change *c, const char *value, bool has_settings)
{
	char *name = c->names[c->queue_count];

	snprintf(name, sizeof(c->names[0]), "%.*s",
		 (int)strcspn(value, has_settings ? ":" : ""), value);
	if (petal_ring_config_name_check(name) < 0)
		return complain("--queue", value,
				"1 to 31 letters, digits, '-' or '_', and "
				"--queue again for each further queue");
	if (strcmp(name, PETAL_PIPELINE_DEAD) == 0)
		return complain("--queue", value,
				"another name, because each ring has a queue "
				"of this name for messages that were given up");
	for (unsigned i = 0; i < c->queue_count; i++) {
		if (strcmp(c->queues[i], name) == 0)
			return complain("--queue", value, "it only once");
	}
	/* One place is for the dead. */
	if (c->queue_count == PETAL_LOG_QUEUES_MAX - 1)
		return complain("--queue", value, "at most 23 queues");
	c->specs[c->queue_count] = value;
	c->queues[c->queue_count++] = name;
	return 0;
}

static int read_level(struct change *c, const char *what, const char *value)
{
	enum petal_level level;

	c->level = value;
	return petal_ring_config_level_parse(value, &level) == 0
		       ? 0
		       : complain(what, value, "mem2, mem3, disk2 or disk3");
}

/*
 * @letters: the first letters of the options that the verb has beside --dir; 'n': --shards;
 *	'L': a level may follow the name
 *
 * Return: -1 to go on, or the exit code.
 */
static int read_change(int argc, char **argv, const char *letters,
		       struct change *c)
{
	const char *size = NULL, *slots = NULL, *level = NULL;
	const char *lease = NULL, *ids = NULL, *shards = NULL;
	bool creates = strchr(letters, 'k') != NULL;
	struct cli_texts queues = { 0 };
	const struct cli_option all[] = {
		{ "size", .text = &size },
		{ "queue", .texts = &queues },
		{ "level", .text = &level },
		{ "from", .text = &c->from },
		{ "to", .text = &c->to },
		{ "primary", .text = &c->primary },
		{ "release", .flag = &c->releases },
		{ "yes", .flag = &c->yes },
		{ "slots", .text = &slots },
		{ "lease-ms", .text = &lease },
		{ "known-ids", .text = &ids },
		{ "keep", .text = &c->keep },
	};
	struct cli_option options[CLI_OPTIONS_MAX] = { { "dir",
							 .text = &c->dir } };
	unsigned count = 1;
	int code;

	if (creates || strchr(letters, 'n') != NULL)
		options[count++] =
			(struct cli_option){ "shards", .text = &shards };
	for (unsigned i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
		if (strchr(letters, all[i].name[0]) != NULL)
			options[count++] = all[i];
	}
	*c = (struct change){ .bytes = PETAL_SPEC_DATA_BYTES,
			      .lease_ms = PETAL_SPEC_LEASE_NS / PETAL_MS(1),
			      .known_ids = PETAL_SPEC_IDS_BY_SIZE };
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	c->has_size = size != NULL;
	c->has_queues = queues.count > 0;
	if ((c->has_size && read_size(c, size) != 0) ||
	    (slots != NULL && read_slots(c, slots) != 0) ||
	    (lease != NULL &&
	     !petal_duration_count(lease, PETAL_MS(1), 1, LEASE_MS_MOST,
				   &c->lease_ms) &&
	     complain("--lease-ms", lease,
		      "milliseconds from 1 on, or a duration up to 14d") !=
		     0) ||
	    read_number("--known-ids", ids, 0, c->bytes / PETAL_LOG_ID_BYTES,
			&c->known_ids) != 0 ||
	    read_number("--shards", shards, 1, PETAL_LANES, &c->shards) != 0 ||
	    (level != NULL && read_level(c, "--level", level) != 0))
		return 2;
	for (unsigned i = 0; i < queues.count; i++) {
		if (read_queue(c, queues.at[i], creates) != 0)
			return 2;
	}
	if (optind == argc) {
		fputs("petal ring: expected the name of a ring\n", stderr);
		return 2;
	}
	c->name = argv[optind++];
	if (optind < argc && strchr(letters, 'L') != NULL &&
	    read_level(c, "the level", argv[optind++]) != 0)
		return 2;
	if (optind == argc) {
		code = cli_address_find_ring(&c->name, &c->dir);
		return code == 0 ? -1 : code;
	}
	if (strchr(letters, 's') &&
	    petal_config_bytes(argv[optind], &c->bytes) == 0)
		fprintf(stderr,
			"petal ring: '%s' has no option, expected --size %s\n",
			argv[optind], argv[optind]);
	else
		fprintf(stderr, "petal ring: '%s' is not expected\n",
			argv[optind]);
	return 2;
}

/* Opens c->client or c->node, or says why not. Return: 0, or the exit code. */
static int attach(struct change *c)
{
	struct cli_patience patience;
	int err;

	if (!cli_plan_is_url(c->dir)) {
		cli_patience_begin(&patience, c->dir);
		err = cli_ask_attach(c->dir, &c->node);
		cli_patience_end(&patience);
		return err != 0;
	}
	err = petal_client_open(c->dir, NULL, 0, &c->client);
	if (err == 0)
		return 0;
	fprintf(stderr, "petal ring: %s\n", petal_client_why(c->client));
	petal_client_close(c->client);
	return err == -EINVAL ? 2 : 1;
}

static void detach(struct change *c)
{
	if (c->client != NULL)
		petal_client_close(c->client);
	else
		petal_node_detach(&c->node);
}

/* As petal_node_request(). */
static int ask_fronts(struct change *c, const json_t *object,
		      json_t **ret_answer)
{
	char *text = json_dumps(object, JSON_COMPACT);
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = petal_clock_now_ns() + ASK_NS,
		.request = text,
	};
	int err = text == NULL ? -ENOMEM : petal_client_run(c->client, &call);

	*ret_answer = err < 0 ? NULL : json_loads(call.answer, 0, NULL);
	if (text != NULL && err < 0)
		snprintf(c->node.error, sizeof(c->node.error), "%s",
			 petal_client_why(c->client));
	free(text);
	return err;
}

/* As cli_ask_ring(). */
static json_t *ask_ring(struct change *c)
{
	json_t *object, *answer, *ring;

	if (c->client == NULL)
		return cli_ask_ring(&c->node, c->name);
	object = json_pack("{s:s, s:s}", "op", "rings", "only", c->name);
	ask_fronts(c, object, &answer);
	ring = json_incref(json_array_get(json_object_get(answer, "rings"), 0));
	json_decref(object);
	json_decref(answer);
	return ring;
}

static int ask(struct change *c, json_t *object, json_t **ret_answer)
{
	c->node.error[0] = '\0';
	return c->client != NULL ? ask_fronts(c, object, ret_answer)
				 : petal_node_request(&c->node, object, NULL, 0,
						      ret_answer);
}

static bool is_late(int err)
{
	return err == -ETIMEDOUT || err == -PETAL_EUNKNOWN;
}

/* Many large shards take longer than one request may. The node goes on with them. */
static int await_shards(struct change *c, json_t *object, json_t **ret_answer)
{
	const uint64_t end_ns = petal_clock_now_ns() + c->shards * ASK_NS;
	json_t *match = json_pack("{s:s, s:s, s:O}", "op", "ring-match", "name",
				  c->name, "data_bytes",
				  json_object_get(object, "data_bytes"));
	int err;

	do
		err = ask(c, match, ret_answer);
	while ((is_late(err) || err == -EAGAIN) &&
	       petal_clock_now_ns() < end_ns);
	json_decref(match);
	if (err == -ENOENT)
		snprintf(
			c->node.error, sizeof(c->node.error),
			"not all shards could be created: petald's log says why");
	return err;
}

static int request(struct change *c, json_t *object)
{
	struct cli_patience patience;
	json_t *answer = NULL;
	int err;

	cli_patience_begin(&patience, c->dir);
	err = ask(c, object, &answer);
	if (c->shards > 1 && is_late(err))
		err = await_shards(c, object, &answer);
	cli_patience_end(&patience);
	json_decref(object);
	if (json_object_get(answer, "short_of_memory") != NULL)
		fprintf(stderr,
			"petal ring: warning: with ring '%s', a failover would "
			"not fit into the memory of node %" JSON_INTEGER_FORMAT
			": expected twice the size of its rings, 1 MiB for "
			"each queue, and 128 MiB\n",
			c->name,
			json_integer_value(
				json_object_get(answer, "short_of_memory")));
	json_decref(answer);
	if (err == -ENOTEMPTY)
		fprintf(stderr, "petal: %s\n", c->node.error);
	else if (err < 0)
		fprintf(stderr, "petal: ring '%s': %s\n", c->name,
			c->node.error[0] != '\0' ? c->node.error
						 : petal_strerror(err));
	return err;
}

/* Create. */

/* Applies --keep to the queues that follow none, and have no setting of their own. */
static bool add_keep(const struct change *c, json_t *queues)
{
	struct petal_retention retention;

	if (!petal_retention_parse(c->keep, strlen(c->keep), &retention))
		return !complain("--keep", c->keep, PETAL_RETENTION_EXPECTED);
	for (unsigned i = 0; i < c->queue_count; i++) {
		json_t *queue = json_array_get(queues, i);

		if (c->follows[i] == NULL)
			json_object_update_missing_new(
				queue, json_pack("{s:I, s:I}", "keep_ms",
						 (json_int_t)retention.ms,
						 "keep_bytes",
						 (json_int_t)retention.bytes));
	}
	return true;
}

/* Returns NULL after a sentence. */
static json_t *make_request(struct change *c)
{
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	json_t *object = NULL;
	char *text;

	spec.flags = PETAL_SPEC_EXCLUSIVE;
	spec.data_bytes = c->has_size ? c->bytes : 0;
	spec.lease_ns = PETAL_MS(c->lease_ms);
	spec.known_ids = c->known_ids;
	spec.shards = c->shards;
	spec.queues = c->specs;
	spec.queue_count = c->queue_count;
	if (c->slots != 0)
		spec.slots = c->slots;
	petal_ring_config_level_parse(c->level, &spec.level);
	if (petal_spec_request(&spec, c->name, &text) == 0)
		object = json_loads(text, 0, NULL);
	else
		fprintf(stderr, "petal ring: %s\n",
			text != NULL ? text : petal_strerror(-ENOMEM));
	free(text);
	for (unsigned i = 0; i < c->queue_count; i++) {
		const json_t *queue =
			json_array_get(json_object_get(object, "queues"), i);
		json_int_t number =
			json_integer_value(json_object_get(queue, "follows"));

		c->follows[i] = number == 0 ? NULL : c->queues[number - 1];
	}
	if (c->keep == NULL || add_keep(c, json_object_get(object, "queues")))
		return object;
	json_decref(object);
	return NULL;
}

static bool fits_line(const char *nodes)
{
	return strlen("nodes = ") + strlen(nodes) <= PETAL_SETTINGS_LINE_MAX;
}

/* Whether the key "nodes" of a pipeline file can name this directory. */
static bool fits_plan(const char *dir)
{
	for (const char *at = dir; *at != '\0'; at++) {
		if ((unsigned char)*at < ' ' || *at == ',' ||
		    (at[0] == ' ' && (at[1] == ';' || at[1] == '\0')))
			return false;
	}
	return fits_line(dir);
}

/* With all nodes of a cluster on this host, programs go on when one of these nodes has ended. */
static void print_nodes(const struct change *c)
{
	static char dirs[CLI_PLAN_NODES_MAX][PATH_MAX];
	char own[PATH_MAX], folder[PATH_MAX];
	const char *dir = realpath(c->dir, own) == NULL ? c->dir : own;
	int columns = printf("nodes = %s", dir);
	unsigned count;
	bool is_among = false;

	snprintf(folder, sizeof(folder), "%s", dir);
	count = cli_folder_nodes(dirname(folder), dirs, CLI_PLAN_NODES_MAX);
	for (unsigned i = 0; i < count; i++)
		is_among |= strcmp(dirs[i], dir) == 0;
	for (unsigned i = 0; is_among && i < count; i++) {
		if (strcmp(dirs[i], dir) != 0 && fits_plan(dirs[i]) &&
		    columns + 2 + strlen(dirs[i]) <= PETAL_SETTINGS_LINE_MAX)
			columns += printf(", %s", dirs[i]);
	}
	putchar('\n');
	if (!fits_plan(dir))
		fprintf(stderr,
			"petal: the ring exists, but a pipeline file cannot name "
			"this directory, whose path is too long, or has a comma, "
			"a comment or a control character: write the path of a "
			"link into 'nodes', after ln -s %s LINK\n",
			PETAL_QUOTED(dir));
}

static void print_plan(const struct change *c)
{
	puts("# This pipeline file puts and takes its messages:\n\n[pipeline]");
	printf("ring = %s\nqueues = ", c->name);
	for (unsigned k = 0; k < c->queue_count; k++)
		printf("%s%s", k == 0 ? "" : ", ", c->queues[k]);
	putchar('\n');
	if (c->level != NULL)
		printf("level = %s\n", c->level);
	if (c->client == NULL)
		print_nodes(c);
	else if (fits_line(c->dir))
		printf("nodes = %s\n", c->dir);
	for (unsigned k = 0; k < c->queue_count; k++) {
		if (c->follows[k] != NULL)
			printf("\n[queue %s]\nfollows = %s\n", c->queues[k],
			       c->follows[k]);
	}
}

/* Only the primary has counts, and other nodes have the names. */
static json_t *queues_of(const json_t *ring)
{
	json_t *names = json_object_get(ring, "queue_names");

	return names != NULL ? names : json_object_get(ring, "queues");
}

static bool is_outbox(const json_t *queue)
{
	struct petal_lanes lanes;

	return petal_lanes_read(cli_ask_text(queue, "name"), &lanes);
}

static void print_sharded(struct change *c)
{
	printf("# ring %s is made, with %" PRIu64 " shards", c->name,
	       c->shards);
	if (c->has_size)
		printf(" of %" PRIu64 " KiB\n", c->bytes >> 10);
	else
		puts(" that size themselves");
	print_plan(c);
}

static void print_made(struct change *c)
{
	json_t *ring = ask_ring(c), *member;
	size_t i;

	if (c->has_size)
		printf("# ring %s is made, with %" PRIu64 " KiB", c->name,
		       c->bytes >> 10);
	else
		printf("# ring %s is made, and sizes itself", c->name);
	json_array_foreach (json_object_get(ring, "members"), i, member)
		printf("%s%" JSON_INTEGER_FORMAT,
		       i == 0   ? ", at nodes "
		       : i == 1 ? ", "
				: " and ",
		       json_integer_value(json_object_get(member, "node")));
	putchar('\n');
	json_decref(ring);
	print_plan(c);
}

static bool has_queue(const json_t *ring, const char *name)
{
	const json_t *queue;
	size_t i;

	json_array_foreach (queues_of(ring), i, queue) {
		if (strcmp(cli_ask_text(queue, "name"), name) == 0)
			return true;
	}
	return false;
}

static void say_differences(const struct change *c, const json_t *ring)
{
	const char *level =
		cli_ask_text(json_object_get(ring, "level"), "least");

	for (unsigned i = 0; c->has_queues && i < c->queue_count; i++) {
		if (!has_queue(ring, c->queues[i]))
			fprintf(stderr, "petal: ring '%s' has no queue '%s'\n",
				c->name, c->queues[i]);
	}
	if (c->level != NULL && strcmp(level, c->level) != 0)
		fprintf(stderr,
			"petal: ring '%s' has the level %s, and not "
			"%s: petal ring level changes it\n",
			c->name, level, c->level);
}

/* Prints the file of the ring that exists, because the shell may have emptied the first one. */
static void print_existing(struct change *c)
{
	json_t *ring = ask_ring(c), *queue;
	size_t i;

	if (ring != NULL)
		say_differences(c, ring);
	if (c->level != NULL)
		c->level =
			cli_ask_text(json_object_get(ring, "level"), "least");
	c->queue_count = 0;
	json_array_foreach (queues_of(ring), i, queue) {
		const char *name = cli_ask_text(queue, "name");

		if (strcmp(name, PETAL_PIPELINE_DEAD) == 0 ||
		    is_outbox(queue) ||
		    json_is_true(json_object_get(queue, "removed")) ||
		    i >= PETAL_LOG_QUEUES_MAX)
			continue;
		c->follows[c->queue_count] =
			json_string_value(json_object_get(queue, "follows"));
		c->queues[c->queue_count++] = name;
	}
	if (c->queue_count > 0) {
		printf("# ring %s existed before, and is not changed\n",
		       c->name);
		print_plan(c);
	}
	json_decref(ring);
}

static int create(int argc, char **argv)
{
	struct change c;
	json_t *object;
	int err, code = read_change(argc, argv, "sqlk", &c);

	if (code >= 0)
		return code;
	if (petal_ring_config_name_check(c.name) < 0)
		return complain("the ring's name", c.name,
				"1 to 31 letters, digits, '-' or '_'");
	if (c.queue_count == 0 && read_queue(&c, c.name, false) != 0)
		return 2;
	object = make_request(&c);
	if (object == NULL)
		return 2;
	code = attach(&c);
	if (code != 0) {
		json_decref(object);
		return code;
	}
	err = request(&c, object);
	if (err == 0 && c.shards > 1)
		print_sharded(&c);
	else if (err == 0)
		print_made(&c);
	else if (err == -EEXIST)
		print_existing(&c);
	detach(&c);
	return err < 0;
}

/* Delete. */

static int say_none(struct change *c, struct petal_node *node)
{
	char names[PETAL_SETTINGS_ERROR_BYTES] = "";
	char nearest[PETAL_SETTINGS_ERROR_BYTES];
	json_t *answer = NULL, *ring;
	size_t i;

	if (c->client != NULL) {
		fprintf(stderr, "petal: ring '%s': %s\n", c->name,
			c->node.error[0] != '\0'
				? c->node.error
				: "there is no such ring, or the key has no right for it");
		return 1;
	}
	if (petal_ring_list(node, &answer) < 0 ||
	    json_is_false(json_object_get(answer, "complete"))) {
		json_decref(answer);
		fprintf(stderr,
			"petal: ring '%s' is not changed, because petald in "
			"'%s' cannot say yet which rings there are: try "
			"again\n",
			c->name, c->dir);
		return 1;
	}
	json_array_foreach (json_object_get(answer, "rings"), i, ring) {
		size_t used = strlen(names);

		snprintf(names + used, sizeof(names) - used, "%s, ",
			 cli_ask_text(ring, "name"));
	}
	json_decref(answer);
	fprintf(stderr, "petal: there is no ring '%s'", c->name);
	if (petal_settings_nearest(c->name, names, nearest))
		fprintf(stderr, "; did you mean '%s'?", nearest);
	fputc('\n', stderr);
	return 1;
}

static bool is_guarded(const struct change *c)
{
	struct cli_survey survey;

	cli_survey_init(&survey, c->dir, ASK_NS);
	survey.node = c->node;
	survey.client = c->client;
	return cli_survey_is_guarded(&survey, c->name);
}

static int delete (int argc, char **argv)
{
	struct change c;
	json_t *ring, *status;
	int code = read_change(argc, argv, "y", &c);

	if (code >= 0)
		return code;
	code = attach(&c);
	if (code != 0)
		return code;
	ring = ask_ring(&c);
	if (ring == NULL && c.client == NULL &&
	    cli_ask_full_status(&c.node, &status) == 0) {
		json_decref(status);
		ring = ask_ring(&c);
	}
	if (ring == NULL)
		code = say_none(&c, &c.node);
	else
		code = (!c.yes && !is_guarded(&c)) ||
		       request(&c, json_pack("{s:s, s:s, s:b, s:b}", "op",
					     "ring-delete", "name", c.name,
					     "shards", 1, "discard", c.yes)) <
			       0;
	json_decref(ring);
	detach(&c);
	if (code == 0)
		printf("ring %s is deleted\n", c.name);
	return code;
}

/* Resize, level, split and move. */

/* Attaches to the node, and runs @act if the ring exists. Returns the exit code. */
static int reshape(struct change *c,
		   int (*act)(const struct change *, struct cli_reshape *))
{
	struct cli_reshape r;
	json_t *ring;
	int code;

	code = cli_address_find_node(&c->dir, NULL);
	if (code != 0)
		return code;
	if (cli_reshape_open(c->dir, &r) < 0)
		return 1;
	ring = cli_ask_ring(&r.node, c->name);
	code = ring == NULL ? say_none(c, &r.node) : act(c, &r);
	json_decref(ring);
	cli_reshape_close(&r);
	return code;
}

static const char *in_each(const struct cli_reshape *r)
{
	return r->shards > 1 ? " in each shard" : "";
}

static int act_resize(const struct change *c, struct cli_reshape *r)
{
	for (unsigned i = 0; c->slots != 0 && (i == 0 || i < c->queue_count);
	     i++) {
		if (cli_reshape_slots(r, c->name, c->queues[i], c->slots) < 0)
			return 1;
		printf("%s%s of ring %s has %" PRIu64 " slots%s\n",
		       c->queue_count == 0 ? "each queue" : "queue ",
		       c->queue_count == 0 ? "" : c->queues[i], c->name,
		       c->slots, in_each(r));
	}
	if (!c->has_size)
		return 0;
	if (cli_reshape_size(r, c->name, c->bytes) < 0)
		return 1;
	printf("ring %s has %" PRIu64 " KiB%s\n", c->name, c->bytes >> 10,
	       in_each(r));
	return 0;
}

static int act_level(const struct change *c, struct cli_reshape *r)
{
	if (cli_reshape_level(r, c->name, c->level) < 0)
		return 1;
	printf("ring %s has the level %s%s\n", c->name, c->level, in_each(r));
	return 0;
}

static int set_level(int argc, char **argv)
{
	struct change c;
	int code = read_change(argc, argv, "L", &c);

	if (code >= 0)
		return code;
	if (c.level != NULL)
		return reshape(&c, act_level);
	fputs("petal ring: expected the new level: mem2, mem3, disk2 or disk3\n",
	      stderr);
	return 2;
}

static int act_split(const struct change *c, struct cli_reshape *r)
{
	return cli_split(r, c->name, (unsigned)c->shards);
}

static int split(int argc, char **argv)
{
	struct change c;
	int code = read_change(argc, argv, "n", &c);

	return code >= 0 ? code : reshape(&c, act_split);
}

static int resize(int argc, char **argv)
{
	struct change c;
	int code = read_change(argc, argv, "sq", &c);

	if (code >= 0)
		return code;
	if (c.slots != 0 || (c.has_size && c.queue_count == 0))
		return reshape(&c, act_resize);
	fputs(c.queue_count > 0
		      ? "petal ring: expected --slots for this queue, such as --slots 65536\n"
		      : "petal ring: expected the new size, such as --size 64M\n",
	      stderr);
	return 2;
}

/* Finds the node of an option, if that was given. */
static bool read_node(const struct cli_reshape *r, const char *text,
		      uint32_t *ret_node)
{
	*ret_node = text == NULL ? 0 : cli_reshape_node(r, text);
	return text == NULL || *ret_node != 0;
}

/* Programs of other hosts reach a primary only if its node has the key "clients". */
static void warn_closed(struct cli_reshape *r, const char *name)
{
	json_t *ring = cli_ask_ring(&r->node, name);
	uint32_t node =
		(uint32_t)json_integer_value(json_object_get(ring, "primary"));
	json_t *load = cli_reshape_load(r, node);

	if (json_is_false(json_object_get(load, "clients")))
		fprintf(stderr,
			"petal: only programs on the host of node '%s' can use "
			"ring '%s', because this node has no key 'clients'\n",
			cli_reshape_name(r, node), name);
	json_decref(load);
	json_decref(ring);
}

static int act_move(const struct change *c, struct cli_reshape *r)
{
	uint32_t from, to, primary;

	if (!read_node(r, c->from, &from) || !read_node(r, c->to, &to) ||
	    !read_node(r, c->primary, &primary))
		return 1;
	r->pins = !c->releases;
	if (from != 0 && cli_reshape_copy(r, c->name, from, to) < 0)
		return 1;
	if (from != 0)
		printf("ring %s has moved from node %s to node %s\n", c->name,
		       cli_reshape_name(r, from), cli_reshape_name(r, to));
	if (primary != 0 && cli_reshape_primary(r, c->name, primary) < 0)
		return 1;
	if (primary != 0)
		printf("ring %s has its primary at node %s\n", c->name,
		       cli_reshape_name(r, primary));
	if (c->releases && cli_reshape_pin(r, c->name, false) < 0)
		return 1;
	if (c->releases)
		printf("ring %s is released, so balancing may move it\n",
		       c->name);
	warn_closed(r, c->name);
	return 0;
}

static int move(int argc, char **argv)
{
	struct change c;
	int code = read_change(argc, argv, "ftpr", &c);

	if (code >= 0)
		return code;
	if ((c.from == NULL) == (c.to == NULL) &&
	    (c.from != NULL || c.primary != NULL || c.releases))
		return reshape(&c, act_move);
	fputs("petal ring: expected --from NODE and --to NODE, or --primary "
	      "NODE, or --release\n",
	      stderr);
	return 2;
}

static int keep(int argc, char **argv)
{
	return cli_keep(argc, argv, usage);
}

static int follow(int argc, char **argv)
{
	return cli_keep_follow(argc, argv, usage);
}

static int unfollow(int argc, char **argv)
{
	return cli_queue_unfollow(argc, argv, usage);
}

static int limit(int argc, char **argv)
{
	return cli_queue_limit(argc, argv, usage);
}

static int encryption(int argc, char **argv)
{
	return cli_queue_encryption(argc, argv, usage);
}

static int purge(int argc, char **argv)
{
	return cli_queue_purge(argc, argv, usage);
}

static int remove_queue(int argc, char **argv)
{
	return cli_queue_remove(argc, argv, usage);
}

/* Which command. */

int cli_ring(int argc, char **argv)
{
	static char command[] = "petal ring";
	static const struct cli_verb verbs[] = {
		{ "create", create },     { "resize", resize },
		{ "split", split },       { "move", move },
		{ "keep", keep },         { "follow", follow },
		{ "unfollow", unfollow }, { "limit", limit },
		{ "purge", purge },       { "remove", remove_queue },
		{ "delete", delete },     { "list", cli_rings },
		{ "level", set_level },   { "encryption", encryption },
		{ NULL, NULL },
	};
	static const struct cli_verbs ring = {
		.command = command,
		.expected = COMMANDS,
		.hint = "petal rings shows the rings",
		.usage = usage,
		.verbs = verbs,
	};

	return cli_verb_run(&ring, argc, argv);
}
