/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal place: asks all nodes for their room and their work, and shows the moves that
 * topology/balance.h plans. With --apply, the command makes these moves, one after the other.
 */
#include <getopt.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/ring/reconfigure.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "shm/clock.h"
#include "topology/balance.h"

#define RINGS_MAX 1024u
#define MOVES_MAX 256u
#define MEASURE_NS PETAL_S(1)

struct move {
	struct petal_balance_move move;
	bool leads; /* the node that gives up its role is the primary */
};

/* The use of all nodes, before or after the moves. */
struct spread {
	struct petal_balance_use uses[PETAL_MEMBER_MAX];
	uint32_t risks;
	double memory_share; /* of the fullest node */
	double load_share;   /* of the busiest node */
};

struct place {
	const char *dir;
	bool as_json, applies;
	struct cli_reshape reshape;
	struct petal_balance balance;
	struct petal_balance_node nodes[PETAL_MEMBER_MAX];
	struct petal_balance_ring rings[RINGS_MAX];
	const char *names[RINGS_MAX];
	uint64_t room_bytes[PETAL_MEMBER_MAX], disk_bytes[RINGS_MAX];
	struct move moves[MOVES_MAX];
	unsigned move_count, made;
	struct spread before, after;
};

static void usage(FILE *to)
{
	fputs("Usage: petal place [--apply] [--json] [--dir DIR]\n\n"
	      "Measures the memory and the load of all nodes for one second. Then shows which\n"
	      "moves would spread the rings better, and the gain of these moves. The cluster\n"
	      "makes such moves by itself, unless petal balance says that this is off.\n\n"
	      "  --apply     make the moves; without this option, nothing is changed\n"
	      "  --json      print the plan as one JSON object\n"
	      "  --dir DIR   directory of the node (default " CLI_DIR_DEFAULT
	      ")\n",
	      to);
}

/* -1 to go on, or the exit code. */
static int read_options(int argc, char **argv, struct place *p)
{
	const struct cli_option options[] = {
		{ "apply", .flag = &p->applies },
		{ "json", .flag = &p->as_json },
		{ "dir", .text = &p->dir },
		{ 0 },
	};
	int code;

	p->dir = NULL;
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	if (optind == argc) {
		code = cli_address_find_node(&p->dir, NULL);
		return code == 0 ? -1 : code;
	}
	fprintf(stderr, "petal place: '%s' is not expected\n", argv[optind]);
	return 2;
}

/* Measuring. */

static uint64_t number(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

static bool is(const json_t *object, const char *key)
{
	return json_is_true(json_object_get(object, key));
}

static void read_ring(const json_t *line, struct petal_balance_ring *ring)
{
	const json_t *members = json_object_get(line, "members");
	unsigned count = 1;

	/* It stays until its primary answers. */
	*ring = (struct petal_balance_ring){
		.members[0] = (uint32_t)number(line, "primary"),
		.bytes = MAX(number(line, "data_bytes"),
			     number(line, "grows_to")),
		.load = PETAL_BALANCE_IDLE_LOAD,
		.is_pinned = is(line, "pinned"),
		.stays = true,
	};
	for (size_t i = 0; i < json_array_size(members); i++) {
		uint64_t node = number(json_array_get(members, i), "node");

		if (node != ring->members[0] && count < PETAL_PLACE_MEMBERS)
			ring->members[count++] = (uint32_t)node;
	}
}

static void read_cluster(struct place *p)
{
	struct petal_balance *b = &p->balance;
	const json_t *line;
	size_t i;

	b->nodes = p->nodes;
	b->rings = p->rings;
	json_array_foreach (json_object_get(p->reshape.status, "nodes"), i,
			    line) {
		struct petal_balance_node *node = &p->nodes[b->node_count];

		if (b->node_count == PETAL_MEMBER_MAX)
			break;
		if (strcmp(cli_ask_text(line, "role"), "client") == 0)
			continue;
		node->node = (uint32_t)number(line, "node");
		node->up = is(line, "up");
		snprintf(node->domain, sizeof(node->domain), "%s",
			 cli_ask_text(line, "domain"));
		b->node_count++;
	}
	json_array_foreach (json_object_get(p->reshape.status, "rings"), i,
			    line) {
		if (b->ring_count == RINGS_MAX)
			break;
		p->names[b->ring_count] = cli_ask_text(line, "name");
		read_ring(line, &p->rings[b->ring_count++]);
	}
}

static const json_t *find_ring(const json_t *load, const char *name)
{
	const json_t *line;
	size_t i;

	json_array_foreach (json_object_get(load, "rings"), i, line) {
		if (strcmp(cli_ask_text(line, "name"), name) == 0)
			return line;
	}
	return NULL;
}

/* Takes what a node has said at the beginning and at the end of the second. */
static void read_loads(struct place *p, struct petal_balance_node *node,
		       const json_t *first, const json_t *last)
{
	uint64_t ns = number(last, "now_ns") - number(first, "now_ns");

	node->may_lead = is(last, "clients");
	node->ring_bytes_max = number(last, "ring_bytes_max");
	if (node->ring_bytes_max == 0)
		node->ring_bytes_max = number(last, "journal_bytes") / 2;
	node->memory_bytes = number(last, "free_bytes") +
			     petal_balance_use(&p->balance, node->node).bytes;
	p->room_bytes[node - p->nodes] = number(last, "disk_room_bytes");
	p->balance.allow_same_host &= is(last, "allow_same_host");
	for (uint32_t r = 0; r < p->balance.ring_count; r++) {
		const json_t *a = find_ring(first, p->names[r]);
		const json_t *b = find_ring(last, p->names[r]);
		struct petal_balance_ring *ring = &p->rings[r];

		if (a == NULL || b == NULL || ns == 0 ||
		    ring->members[0] != node->node ||
		    number(b, "lsn") < number(a, "lsn"))
			continue;
		ring->stays = false;
		p->disk_bytes[r] = number(b, "disk_kib") << 10;
		ring->group = (uint8_t)number(b, "group");
		ring->keeps_primary = is(a, "used_here") || is(b, "used_here");
		ring->load +=
			(number(b, "lsn") - number(a, "lsn")) * PETAL_S(1) / ns;
	}
}

static void measure(struct place *p)
{
	const struct timespec pause = petal_clock_timespec(MEASURE_NS);
	json_t *firsts[PETAL_MEMBER_MAX] = { NULL };

	for (uint32_t i = 0; i < p->balance.node_count; i++) {
		if (p->nodes[i].up)
			firsts[i] =
				cli_reshape_load(&p->reshape, p->nodes[i].node);
	}
	nanosleep(&pause, NULL);
	p->balance.allow_same_host = true;
	for (uint32_t i = 0; i < p->balance.node_count; i++) {
		struct petal_balance_node *node = &p->nodes[i];
		json_t *last = firsts[i] == NULL ? NULL
						 : cli_reshape_load(&p->reshape,
								    node->node);

		if (last != NULL)
			read_loads(p, node, firsts[i], last);
		else if (node->up)
			fprintf(stderr,
				"petal: node '%s' does not report its load, so "
				"it gets no ring, and the rings that it leads "
				"stay\n",
				cli_reshape_name(&p->reshape, node->node));
		json_decref(last);
		json_decref(firsts[i]);
	}
}

/* Planning. */

static double share(uint64_t part, uint64_t whole)
{
	return whole == 0 ? 0 : (double)part / (double)whole;
}

static void note_spread(const struct place *p, struct spread *s)
{
	uint64_t all = 0, most = 0;

	s->risks = petal_balance_risks(&p->balance);
	for (uint32_t i = 0; i < p->balance.node_count; i++) {
		struct petal_balance_use *use = &s->uses[i];

		*use = petal_balance_use(&p->balance, p->nodes[i].node);
		/* An idle ring is shown with the load 1. */
		use->load -= (uint64_t)(use->copies + use->primaries) *
			     (PETAL_BALANCE_IDLE_LOAD - 1);
		all += use->load;
		if (use->load > most)
			most = use->load;
		if (share(use->bytes, p->nodes[i].memory_bytes) >
		    s->memory_share)
			s->memory_share =
				share(use->bytes, p->nodes[i].memory_bytes);
	}
	s->load_share = share(most, all);
}

static void plan(struct place *p)
{
	const struct petal_balance_disks disks = { p->room_bytes,
						   p->disk_bytes };
	struct petal_balance_move move;

	note_spread(p, &p->before);
	while (p->move_count < MOVES_MAX &&
	       petal_balance_next_fitting(&p->balance, &disks, &move) == 0)
		p->moves[p->move_count++] = (struct move){
			.move = move,
			.leads = p->rings[move.ring].members[0] == move.to,
		};
	note_spread(p, &p->after);
}

/* Showing. */

static const char *kind_of(const struct move *m)
{
	if (!m->move.is_copy)
		return "primary";
	return m->leads ? "copy and primary" : "copy";
}

static void print_change(uint64_t before, uint64_t after, int width)
{
	char text[48];

	if (before == after)
		snprintf(text, sizeof(text), "%" PRIu64, before);
	else
		snprintf(text, sizeof(text), "%" PRIu64 " -> %" PRIu64, before,
			 after);
	printf("  %*s", width, text);
}

static int name_width(const struct place *p)
{
	size_t width = strlen("node");

	for (uint32_t i = 0; i < p->balance.node_count; i++) {
		size_t length =
			strlen(cli_reshape_name(&p->reshape, p->nodes[i].node));

		width = length > width ? length : width;
	}
	return (int)width;
}

static void print_nodes(const struct place *p)
{
	int width = name_width(p);

	printf("%-*s  %8s  %9s  %18s  %18s  domain\n", width, "node", "copies",
	       "primaries", "KiB", "load");
	for (uint32_t i = 0; i < p->balance.node_count; i++) {
		const struct petal_balance_use *a = &p->before.uses[i];
		const struct petal_balance_use *b = &p->after.uses[i];

		printf("%-*s", width,
		       cli_reshape_name(&p->reshape, p->nodes[i].node));
		print_change(a->copies, b->copies, 8);
		print_change(a->primaries, b->primaries, 9);
		print_change(a->bytes >> 10, b->bytes >> 10, 18);
		print_change(a->load, b->load, 18);
		printf("  %s%s\n", p->nodes[i].domain,
		       p->nodes[i].up ? "" : " (away)");
	}
}

static void print_move(const struct place *p, const struct move *m)
{
	printf("ring %s: %s from %s to %s", p->names[m->move.ring], kind_of(m),
	       cli_reshape_name(&p->reshape, m->move.from),
	       cli_reshape_name(&p->reshape, m->move.to));
}

static void print_plan(const struct place *p)
{
	print_nodes(p);
	if (p->move_count == 0) {
		printf("\nNo move is worth its price. Copies at risk: %" PRIu32
		       ".\n",
		       p->before.risks);
		return;
	}
	puts("\nPlan:");
	for (unsigned n = 0; n < p->move_count; n++) {
		printf("  %u. ", n + 1);
		print_move(p, &p->moves[n]);
		putchar('\n');
	}
	printf("\nGain:\n  copies at risk: %" PRIu32 " -> %" PRIu32 "\n"
	       "  memory in use at the fullest node: %.3g %% -> %.3g %%\n"
	       "  share of all load at the busiest node: %.3g %% -> %.3g %%\n\n",
	       p->before.risks, p->after.risks, 100 * p->before.memory_share,
	       100 * p->after.memory_share, 100 * p->before.load_share,
	       100 * p->after.load_share);
	if (!p->applies)
		puts("Nothing was changed. petal place --apply measures again, "
		     "and makes the moves.");
}

static json_t *use_json(const struct petal_balance_use *use)
{
	return json_pack("{s:i, s:i, s:I, s:I}", "copies", (int)use->copies,
			 "primaries", (int)use->primaries, "bytes",
			 (json_int_t)use->bytes, "load", (json_int_t)use->load);
}

static json_t *spread_json(const struct spread *s)
{
	return json_pack("{s:i, s:f, s:f}", "copies_at_risk", (int)s->risks,
			 "memory_share", s->memory_share, "load_share",
			 s->load_share);
}

static json_t *node_json(const struct place *p, uint32_t i)
{
	const struct petal_balance_node *node = &p->nodes[i];

	return json_pack("{s:i, s:s, s:s, s:b, s:I, s:o, s:o}", "node",
			 (int)node->node, "name",
			 cli_reshape_name(&p->reshape, node->node), "domain",
			 node->domain, "up", node->up, "memory_bytes",
			 (json_int_t)node->memory_bytes, "before",
			 use_json(&p->before.uses[i]), "after",
			 use_json(&p->after.uses[i]));
}

static json_t *move_json(const struct place *p, unsigned n)
{
	const struct move *m = &p->moves[n];

	return json_pack("{s:s, s:i, s:i, s:b, s:b, s:b}", "ring",
			 p->names[m->move.ring], "from", (int)m->move.from,
			 "to", (int)m->move.to, "copy", m->move.is_copy,
			 "primary", m->leads, "made", n < p->made);
}

static void print_json(const struct place *p)
{
	json_t *nodes = json_array(), *moves = json_array(), *object;

	for (uint32_t i = 0; i < p->balance.node_count; i++)
		json_array_append_new(nodes, node_json(p, i));
	for (unsigned n = 0; n < p->move_count; n++)
		json_array_append_new(moves, move_json(p, n));
	object = json_pack("{s:o, s:o, s:o, s:o}", "nodes", nodes, "moves",
			   moves, "before", spread_json(&p->before), "after",
			   spread_json(&p->after));
	json_dumpf(object, stdout, JSON_COMPACT | JSON_REAL_PRECISION(6));
	putchar('\n');
	json_decref(object);
}

/* Acting. Later moves build on earlier ones, so the first failure ends it. */

static int apply(struct place *p)
{
	for (; p->made < p->move_count; p->made++) {
		const struct petal_balance_move *m = &p->moves[p->made].move;
		const char *name = p->names[m->ring];
		int err;

		fflush(stdout);
		err = m->is_copy
			      ? cli_reshape_copy(&p->reshape, name, m->from,
						 m->to)
			      : cli_reshape_primary(&p->reshape, name, m->to);
		if (err < 0)
			return err;
		if (p->as_json)
			continue;
		print_move(p, &p->moves[p->made]);
		puts(": done");
	}
	return 0;
}

int cli_place(int argc, char **argv)
{
	static struct place p;
	int err = 0, code = read_options(argc, argv, &p);

	if (code >= 0)
		return code;
	if (cli_reshape_open(p.dir, &p.reshape) < 0)
		return 1;
	read_cluster(&p);
	measure(&p);
	plan(&p);
	if (!p.as_json)
		print_plan(&p);
	if (p.applies)
		err = apply(&p);
	if (p.as_json)
		print_json(&p);
	cli_reshape_close(&p.reshape);
	return err < 0 ? 1 : 0;
}
