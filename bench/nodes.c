/* SPDX-License-Identifier: Apache-2.0 */
/*
 * nodes - how the rate of one set of durable actors grows with the nodes of its cluster
 *
 *    ask     a program asks, and each turn changes a state of 100 bytes and answers
 *    send    each turn changes its state, and sends a message to another actor, chosen at random
 *
 * One machine cannot give each node a CPU. So each node, with its front, gets the same small quota
 * (method/quota.h), and the clients get none. This shows how the nodes' CPU work divides, and says
 * nothing about networks, disks or latency.
 *
 * The load grows with the cluster: each node adds a worker, 4,096 actors, and 512 asks or 1,024
 * sends in flight. The ring has a shard for each node, and the control is a ring without shards.
 * Each round starts a new cluster of each size.
 */
#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "bench/method/median.h"
#include "bench/method/note.h"
#include "bench/method/options.h"
#include "bench/method/quota.h"
#include "bench/method/scaling.h"
#include "bench/porch.h"
#include "fabric/actors.h"
#include "fabric/node.h"
#include "fabric/program/signals.h"
#include "shm/atomic.h"
#include "shm/error.h"
#include "shm/mix.h"

#define RING "cells"
#define BYTES 100u /* of a state, and of a message */
/* For each node. */
#define ACTORS 4096u
#define ASKS 512u
#define SENDS 1024u
#define WARM_NS PETAL_S(2)
#define PATIENCE_NS PETAL_S(60)
#define STRIDE 2654435761u /* a prime */

enum load { ASK, SEND, LOADS };
enum { OPTION_NODES, OPTION_QUOTA, OPTIONS };

static const char *const load_names[LOADS] = { "ask", "send" };

/* The legs of one row, by their rounds. */
struct legs {
	double rates[PETAL_OPTIONS_ROUNDS_MAX];
	uint64_t turns, cpu_ns; /* of all legs; the time is that of all nodes */
	double least_use, most_use; /* sums of the legs' extremes, in quotas */
};

struct setup {
	const char *impl;
	unsigned nodes, shards;
	struct legs legs[LOADS];
};

#define SHARDS "petal-shards"
#define ONE_RING "petal-one-ring"

static struct setup setups[] = {
	{ SHARDS, .nodes = 3, .shards = 3 },
	{ SHARDS, .nodes = 5, .shards = 5 },
	{ SHARDS, .nodes = 7, .shards = 7 },
	{ SHARDS, .nodes = 9, .shards = 9 },
	{ ONE_RING, .nodes = 3, .shards = 1 },
	{ ONE_RING, .nodes = 7, .shards = 1 },
};

#define SETUPS (sizeof(setups) / sizeof(setups[0]))

static const char *extras[OPTIONS];
static unsigned percent = PETAL_QUOTA_PERCENT_MIN;
static struct petal_u64
	*relayed; /* turns that have sent; shared with the workers */

/* The present cluster. */
static struct petal_nest nest;
static struct porch porch;
static struct petal_quota quotas[PETAL_TRIO_MAX];
static char why[512];

/* The caller. */
static struct petal_durable *durable;
static struct petal_durable_call calls[PETAL_TRIO_MAX * ASKS];
static struct petal_durable_call *idle[PETAL_TRIO_MAX * ASKS];
static unsigned idle_count;
static uint64_t begun, ended;
static int failure;

static int fail(int err, const char *text)
{
	if (err < 0 && failure == 0) {
		failure = err;
		snprintf(why, sizeof(why), "%s", text);
	}
	return failure;
}

/* Actors. */

static const char *name_of(uint64_t number)
{
	static char name[32];

	snprintf(name, sizeof(name), "cell/%u",
		 (unsigned)(number % (porch.trio.count * ACTORS)));
	return name;
}

static int count_up(struct petal_turn *turn)
{
	uint64_t *count = turn->state, number;

	++*count;
	if (turn->is_ask)
		return petal_turn_answer(turn, count, sizeof(*count));
	number = petal_add(relayed, turn->tries == 1, PETAL_RELAXED);
	return petal_turn_send(turn, name_of(petal_mix(number)), turn->method,
			       turn->bytes, turn->length);
}

static int open_handle(struct petal_durable **ret_durable)
{
	const struct petal_client_options client = {
		.size = sizeof(client),
		.key_id = PORCH_KEY_ID,
		.key_secret = porch.secret,
		.ca_file = porch.ca_file,
		.level = PETAL_LEVEL_MEM2,
	};
	const struct petal_durable_options options = { sizeof(options),
						       .client = &client };
	char address[sizeof(porch.address) + sizeof(RING)];

	snprintf(address, sizeof(address), "%.*s" RING,
		 (int)(strlen(porch.address) - strlen(PORCH_RING)),
		 porch.address);
	return petal_durable_open(address, &options, ret_durable);
}

static void work(void *arg)
{
	const struct petal_kind kind = { sizeof(kind), "cell", count_up,
					 .state_bytes = BYTES };
	struct petal_durable *worker;
	int err = open_handle(&worker);

	(void)arg;
	if (err == 0)
		err = petal_durable_add(worker, &kind);
	while (err == 0)
		err = petal_durable_step(worker, PETAL_CLOCK_NEVER);
	if (err != -EINTR)
		fprintf(stderr, "nodes: a worker ends: %s\n",
			petal_durable_why(worker));
}

/* Calls. */

static void on_done(struct petal_durable_call *call)
{
	fail(call->result, call->why);
	if (call->verb == PETAL_DURABLE_ASK && call->answer_length != 8)
		fail(-EPROTO, "an answer is wrong");
	ended++;
	idle[idle_count++] = call;
}

/* Makes calls until @until_ns, or until @count of them and all earlier ones have ended. */
static int drive(enum petal_durable_verb verb, uint64_t count,
		 uint64_t until_ns)
{
	static const char bytes[BYTES];

	while (failure == 0 && !petal_clock_has_come(until_ns) &&
	       (count > 0 || ended < begun)) {
		for (; failure == 0 && idle_count > 0 && count > 0; count--) {
			struct petal_durable_call *call = idle[--idle_count];

			*call = (struct petal_durable_call){
				.size = sizeof(*call),
				.verb = verb,
				.to = name_of(begun++ * STRIDE),
				.method = "add",
				.bytes = bytes,
				.length = BYTES,
				.deadline_ns =
					petal_clock_now_ns() + PATIENCE_NS,
				.done = on_done,
			};
			if (petal_durable_start(durable, call) < 0)
				fail(-EINVAL, petal_durable_why(durable));
		}
		if (petal_durable_step(durable, until_ns) < 0 ||
		    petal_nest_stopped())
			fail(-EINTR, petal_durable_why(durable));
	}
	return failure;
}

/* The cluster. */

static int create_ring(const struct setup *setup)
{
	static const char *const queues[] = { "actor-answers:state=yes:slots=2",
					      "cell:state=yes:lease_ms=2200" };
	json_t *answer, *request = json_pack("{s:s, s:b, s:s, s:b}", "op",
					     "ring-delete", "discard", 1,
					     "name", PORCH_RING, "force", 1);
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	struct petal_client *client = NULL;
	struct petal_node node;
	int err = petal_node_attach(porch.trio.dirs[0], &node);

	if (err == 0) {
		err = petal_node_request(&node, request, NULL, 0, &answer);
		petal_node_detach(&node);
	}
	json_decref(request);
	if (err < 0)
		return fail(err, "cannot delete the first ring");
	json_decref(answer);
	spec.queues = queues;
	spec.queue_count = 2;
	spec.known_ids = 0;
	spec.level = PETAL_LEVEL_MEM2;
	spec.shards = setup->shards;
	spec.data_bytes = (setup->shards > 1 ? UINT64_C(16) : 32) << 20;
	err = porch_client_of(&porch, RING, 0, &client);
	if (err == 0)
		err = petal_client_create(client, &spec,
					  petal_clock_now_ns() + PATIENCE_NS);
	fail(err, petal_client_why(client));
	petal_client_close(client);
	return failure;
}

static int start_cluster(const struct setup *setup, const char *dir)
{
	int err = petal_nest_open(&nest, dir);

	if (err < 0)
		return fail(err, "cannot make a directory");
	porch = (struct porch){ .trio = { .name = "nodes-",
					  .count = setup->nodes,
					  .poll_us = "0" } };
	err = porch_start(&porch, &nest, why, sizeof(why));
	if (err == -ECHILD)
		return failure = err;
	if (fail(err, "cannot start the nodes") == 0)
		create_ring(setup);
	for (unsigned n = 0; failure == 0 && n < setup->nodes; n++)
		fail(petal_nest_fork(&nest, work, NULL), "cannot fork");
	if (failure == 0 && open_handle(&durable) < 0)
		fail(-EINVAL, petal_durable_why(durable));
	for (idle_count = 0; idle_count < setup->nodes * ASKS; idle_count++)
		idle[idle_count] = &calls[idle_count];
	begun = ended = 0;
	/* The actors are created before the quotas apply. */
	drive(PETAL_DURABLE_ASK, (uint64_t)setup->nodes * ACTORS,
	      PETAL_CLOCK_NEVER);
	for (unsigned n = 0; failure == 0 && n < setup->nodes; n++) {
		err = petal_quota_open(&quotas[n], percent);
		if (err == 0)
			err = petal_quota_add(&quotas[n], nest.children[n]);
		if (err == 0)
			err = petal_quota_add(&quotas[n], porch.fronts[n]);
		fail(err, "cannot limit a node's CPU time");
	}
	return failure;
}

static void end_cluster(void)
{
	const int result = failure;

	for (unsigned n = 0; n < PETAL_TRIO_MAX; n++)
		petal_quota_close(&quotas[n]);
	petal_durable_close(durable);
	durable = NULL;
	failure = result;
	petal_nest_close(&nest);
}

/* Legs. */

static uint64_t cpu_ns_of(pid_t pid)
{
	struct timespec time = { 0 };
	clockid_t clock;

	if (clock_getcpuclockid(pid, &clock) == 0)
		clock_gettime(clock, &time);
	return PETAL_S(time.tv_sec) + (uint64_t)time.tv_nsec;
}

struct sample {
	uint64_t at_ns, turns, cpu_ns[PETAL_TRIO_MAX];
};

static struct sample sample_after(enum load load, uint64_t for_ns)
{
	const uint64_t end_ns = petal_clock_now_ns() + for_ns;
	struct sample sample;

	if (load == ASK)
		drive(PETAL_DURABLE_ASK, UINT64_MAX, end_ns);
	while (failure == 0 && !petal_clock_has_come(end_ns)) {
		if (poll(NULL, 0, 50) < 0)
			fail(-EINTR, "a signal came");
	}
	sample = (struct sample){
		.at_ns = petal_clock_now_ns(),
		.turns = load == ASK ? ended
				     : petal_load(relayed, PETAL_RELAXED)
	};
	for (unsigned n = 0; n < porch.trio.count; n++)
		sample.cpu_ns[n] = cpu_ns_of(nest.children[n]) +
				   cpu_ns_of(porch.fronts[n]);
	return sample;
}

static void measure(struct legs *legs, enum load load, unsigned round,
		    uint64_t leg_ns)
{
	const unsigned nodes = porch.trio.count;
	uint64_t least_ns = UINT64_MAX, most_ns = 0;
	struct sample first, last;
	double took_ns;

	if (load == SEND)
		drive(PETAL_DURABLE_SEND, (uint64_t)nodes * SENDS,
		      PETAL_CLOCK_NEVER);
	first = sample_after(load, WARM_NS);
	last = sample_after(load, leg_ns);
	fail(petal_nest_check(&nest, 0, nest.count),
	     "a node or a worker has ended");
	if (last.turns == first.turns)
		fail(-ETIMEDOUT, "the actors have had no turn");
	for (unsigned n = 0; n < nodes; n++) {
		uint64_t used_ns = last.cpu_ns[n] - first.cpu_ns[n];

		legs->cpu_ns += used_ns;
		least_ns = MIN(least_ns, used_ns);
		most_ns = MAX(most_ns, used_ns);
	}
	took_ns = (double)(last.at_ns - first.at_ns);
	legs->turns += last.turns - first.turns;
	legs->rates[round] = 1e9 * (double)(last.turns - first.turns) / took_ns;
	legs->least_use += 100 * (double)least_ns / percent / took_ns;
	legs->most_use += 100 * (double)most_ns / percent / took_ns;
}

/* Rows. */

static bool wants(const struct petal_options *options,
		  const struct setup *setup, enum load load)
{
	return petal_options_want(options->only, setup->impl) &&
	       (extras[OPTION_NODES] == NULL ||
		strchr(extras[OPTION_NODES], '0' + (int)setup->nodes) !=
			NULL) &&
	       (options->question == NULL ||
		strcmp(options->question, load_names[load]) == 0) &&
	       (load == ASK || setup->shards > 1);
}

static void fill_row(struct petal_row *row, const struct setup *setup,
		     enum load load, char *note, size_t size)
{
	const struct legs *legs = &setup->legs[load], *three;
	double values[PETAL_OPTIONS_ROUNDS_MAX], ratio;
	const unsigned rounds = row->rounds;

	row->n = legs->turns;
	row->msgs_per_s = petal_median(
		memcpy(values, legs->rates, sizeof(values)), rounds);
	row->cpu_ns_per_msg = (double)legs->cpu_ns / (double)legs->turns;
	petal_note_add(
		note, size,
		"%u nodes, which use %.0f to %.0f %% of their quota of %u %%",
		setup->nodes, 100 * legs->least_use / rounds,
		100 * legs->most_use / rounds, percent);
	while (setup->nodes > 3)
		setup--;
	three = &setup->legs[load];
	if (three == legs || three->turns == 0)
		return;
	for (unsigned i = 0; i < rounds; i++)
		values[i] = legs->rates[i] / three->rates[i];
	ratio = petal_median(values, rounds);
	petal_note_add(note, size,
		       "; %.2f (%.2f to %.2f) times the rate of 3 nodes", ratio,
		       values[0], values[rounds - 1]);
}

/* @gap: why nothing was measured; NULL: it was. */
static int print_rows(struct petal_row_sink *sink,
		      const struct petal_options *options, const char *gap)
{
	static struct petal_scaling scaling;
	int err = 0;

	for (unsigned i = 0; err == 0 && i < LOADS * SETUPS; i++) {
		const struct setup *setup = &setups[i % SETUPS];
		const enum load load = (enum load)(i / SETUPS);
		struct petal_row row;
		char note[256] = "";

		if (!wants(options, setup, load))
			continue;
		petal_row_init(&row, "nodes");
		row.question = load_names[load];
		row.impl = setup->impl;
		row.level = "mem2";
		row.bytes = BYTES;
		row.consumers = setup->nodes;
		row.window = load == ASK ? ASKS : SENDS;
		row.rounds = options->rounds;
		row.note = gap != NULL ? gap : note;
		if (gap == NULL)
			fill_row(&row, setup, load, note, sizeof(note));
		petal_scaling_add(&scaling, &row, false);
		err = petal_row_print(sink, &row);
	}
	return err < 0 ? err : petal_scaling_print(&scaling, sink);
}

static bool check_options(const struct petal_options *options)
{
	const char *nodes = extras[OPTION_NODES], *quota = extras[OPTION_QUOTA];
	bool has_work = false;
	char *end = NULL;

	if (quota != NULL) {
		percent = (unsigned)MIN(strtoul(quota, &end, 10), 101);
		if (*end != '\0' || percent < PETAL_QUOTA_PERCENT_MIN ||
		    percent > 100) {
			fprintf(stderr,
				"nodes: --quota is '%s', expected 4 to 100\n",
				quota);
			return false;
		}
	}
	if (nodes != NULL && nodes[strspn(nodes, "3579,")] != '\0') {
		fprintf(stderr,
			"nodes: --nodes is '%s', expected some of 3,5,7,9\n",
			nodes);
		return false;
	}
	for (unsigned i = 0; i < LOADS * SETUPS; i++)
		has_work |= wants(options, &setups[i % SETUPS],
				  (enum load)(i / SETUPS));
	if (!has_work)
		fprintf(stderr,
			"nodes: the options leave nothing to measure, expected the case 'ask' or "
			"'send', and the names " SHARDS " or " ONE_RING "\n");
	return has_work;
}

static int run(struct petal_row_sink *sink, const struct petal_options *options)
{
	const uint64_t leg_ns = options->quick ? PETAL_S(3) : PETAL_S(6);

	if (!check_options(options))
		return -EINVAL;
	if (petal_quota_open(&quotas[0], percent) < 0)
		return print_rows(
			sink, options,
			"not run: CPU quotas need root, and the cgroup controller cpu");
	petal_quota_close(&quotas[0]);
	relayed = mmap(NULL, sizeof(*relayed), PROT_READ | PROT_WRITE,
		       MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (relayed == MAP_FAILED)
		return -errno;
	for (unsigned i = 0; failure == 0 && i < options->rounds * SETUPS;
	     i++) {
		struct setup *setup = &setups[i % SETUPS];

		if (!wants(options, setup, ASK) && !wants(options, setup, SEND))
			continue;
		start_cluster(setup, options->dir);
		/* The sends never end, so they come last. */
		for (enum load load = ASK; failure == 0 && load < LOADS;
		     load++) {
			if (wants(options, setup, load))
				measure(&setup->legs[load], load, i / SETUPS,
					leg_ns);
		}
		if (failure < 0)
			fprintf(stderr, "nodes: with %u nodes: %s\n",
				setup->nodes, why);
		end_cluster();
	}
	return failure < 0 ? failure : print_rows(sink, options, NULL);
}

int main(int argc, char **argv)
{
	static const struct petal_options_extra extra_forms[] = {
		[OPTION_NODES] = { "nodes", "LIST",
				   "only these sizes of 3,5,7,9" },
		[OPTION_QUOTA] = { "quota", "PERCENT",
				   "of one CPU, for each node; default 4" },
		{ 0 },
	};
	static const struct petal_options_form form = {
		.rounds = 3,
		.quick_rounds = 1,
		.rounds_help = "clusters of each size",
		.stores = true,
		.cases = true,
		.cases_help = "only ask or send",
		.extras = extra_forms,
		.extra_values = extras,
	};

	petal_signals_reset();
	return petal_options_main("nodes", &form, argc, argv, run);
}
