/* SPDX-License-Identifier: Apache-2.0 */
/*
 * balance - how 20 rings spread over five nodes, and what that costs their clients
 *
 *    primaries   the most primaries on a node, after clients have created the rings through one
 *                address, and after each node in turn was down for longer than member_out_ms
 *    pause       the longest call of a client while the balancer spreads rings that all have their
 *                primary on node 1. The floor is the same while an operator undoes these moves,
 *                in the same time. So both have the same handovers, and meet the same noise.
 *
 * Each ring has a client with TLS, which makes a call every 5 ms during "pause". member_out_ms and
 * failback_ms are a fiftieth of their defaults, which shortens the waits between moves.
 */
#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "bench/method/options.h"
#include "bench/method/ratios.h"
#include "bench/method/row.h"
#include "bench/porch.h"
#include "fabric/node.h"
#include "fabric/program/signals.h"
#include "shm/atomic.h"
#include "shm/clock.h"

#define NODES 5u
#define RINGS 20u
#define TIMES "member_out_ms = 600\nfailback_ms = 1200\n"
#define DOWN_MS 1500
#define QUIET_NS PETAL_S(2) /* without a move */
#define PATIENCE_NS PETAL_S(120)
#define CALL_MS 5
#define PUTS_PER_TAKE 16u

struct user {
	char ring[16];
	struct petal_client *client;
	pthread_t thread;
	uint64_t longest_ns;
	int crowded[3]; /* members of its ring before balancing, the primary first */
	int err;
};

static struct petal_nest nest;
static struct porch porch = { .trio = { .name = "balance-", .count = NODES },
			      .more = TIMES };
static struct user users[RINGS];
static struct petal_u32 is_over;
static uint64_t balancing_ns; /* duration of the last leg of the balancer */

static int rest(int ms)
{
	poll(NULL, 0, ms);
	return petal_nest_stopped() ? -EINTR : 0;
}

/* Repeats a request at node 1 until it is done. It takes the reference to @request. */
static int order(json_t *request, json_t **ret_answer)
{
	uint64_t end_ns = petal_clock_now_ns() + PATIENCE_NS;
	json_t *answer = NULL;
	struct petal_node node;
	int err;

	do {
		err = petal_node_attach(porch.trio.dirs[0], &node);
		if (err < 0)
			continue;
		err = petal_node_request(&node, request, NULL, 0, &answer);
		petal_node_detach(&node);
		if (err == 0 &&
		    json_is_false(json_object_get(answer, "done"))) {
			json_decref(answer);
			err = -EAGAIN;
		}
	} while (err < 0 && !petal_clock_has_come(end_ns) && rest(10) == 0);
	json_decref(request);
	if (err == 0 && ret_answer != NULL)
		*ret_answer = answer;
	else if (err == 0)
		json_decref(answer);
	return err;
}

static int set_balancing(bool is_on)
{
	return order(json_pack("{s:s, s:b}", "op", "balance", "on", is_on),
		     NULL);
}

/* Waits until the balancer has neither rested nor moved a ring for some time. */
static int await_calm(uint64_t for_ns, bool may_move)
{
	uint64_t since_ns = petal_clock_now_ns(),
		 end_ns = since_ns + PATIENCE_NS;
	int err = 0;

	while (err == 0 && !petal_clock_has_come(since_ns + for_ns)) {
		const char *state = "";
		json_t *answer = NULL;

		err = order(json_pack("{s:s}", "op", "balance"), &answer);
		json_unpack(answer, "{s:{s:s}}", "balance", "state", &state);
		if (strcmp(state, "on") != 0 &&
		    !(may_move && strcmp(state, "moving") == 0))
			since_ns = petal_clock_now_ns();
		json_decref(answer);
		if (err == 0)
			err = petal_clock_has_come(end_ns) ? -ETIMEDOUT
							   : rest(20);
	}
	return err;
}

/* Gets the members of a ring, the primary first. */
static int find_members(const char *name, int ret_members[3])
{
	json_t *answer = NULL;
	int at[3], primary;
	int err = order(json_pack("{s:s, s:s}", "op", "rings", "only", name),
			&answer);

	if (err == 0 &&
	    json_unpack(answer, "{s:[{s:i, s:[{s:i}, {s:i}, {s:i}]}]}", "rings",
			"primary", &primary, "members", "node", &at[0], "node",
			&at[1], "node", &at[2]) < 0)
		err = -EPROTO;
	json_decref(answer);
	for (unsigned i = 0; err == 0 && i < 3; i++)
		ret_members[i] =
			at[(i + (primary == at[1]) + 2 * (primary == at[2])) %
			   3];
	return err;
}

static int most_primaries(void)
{
	int counts[NODES + 1] = { 0 }, members[3], most = 0;

	for (unsigned i = 0; i < RINGS; i++) {
		int err = find_members(users[i].ring, members);

		if (err < 0)
			return err;
		counts[members[0]]++;
		most = MAX(most, counts[members[0]]);
	}
	return most;
}

/* The porch's own ring is larger, so its pauses would hide those of all others. */
static int create_rings(void)
{
	int err = order(json_pack("{s:s, s:s, s:b}", "op", "ring-delete",
				  "name", PORCH_RING, "force", 1),
			NULL);

	for (unsigned i = 0; err == 0 && i < RINGS; i++) {
		snprintf(users[i].ring, sizeof(users[i].ring), "ring%u", i);
		err = porch_client_of(&porch, users[i].ring, 0,
				      &users[i].client);
		if (err == 0)
			err = porch_create(&porch.trio, users[i].client, 0);
	}
	return err;
}

static int reboot_all(void)
{
	int err = 0;

	for (uint32_t node = 1; err == 0 && node <= NODES; node++) {
		petal_trio_kill(&porch.trio, node);
		err = rest(DOWN_MS);
		if (err == 0)
			err = petal_trio_restart(&porch.trio, node);
		if (err == 0)
			err = await_calm(QUIET_NS / 4, true);
	}
	return err < 0 ? err : await_calm(QUIET_NS, false);
}

static int measure_primaries(struct petal_row_sink *sink)
{
	int first = most_primaries(), last = first < 0 ? first : reboot_all();
	struct petal_row row;
	char note[128];

	if (last == 0)
		last = most_primaries();
	if (last < 0)
		return last;
	snprintf(
		note, sizeof(note),
		"a node leads at most %d of %u rings, and %d after a rolling reboot of %u nodes",
		first, RINGS, last, NODES);
	petal_row_init(&row, "balance");
	row.question = "primaries";
	row.impl = "petal";
	row.rounds = row.n = 1;
	row.note = note;
	return petal_row_print(sink, &row);
}

static void *use_ring(void *arg)
{
	const struct petal_output output = { .queue = 1,
					     .bytes = "message",
					     .length = 8 };
	struct user *user = arg;

	for (unsigned n = 1;
	     user->err >= 0 && !petal_load(&is_over, PETAL_RELAXED); n++) {
		uint64_t begin_ns = petal_clock_now_ns(),
			 end_ns = begin_ns + PATIENCE_NS;

		user->err = n % PUTS_PER_TAKE == 0
				    ? porch_consume(user->client, end_ns)
				    : petal_client_put(user->client, &output, 1,
						       end_ns);
		/* A move may end a lease before its acknowledgement. */
		if (user->err == -ESTALE)
			user->err = 0;
		/* The first calls connect, and let the ring grow. */
		if (n > PUTS_PER_TAKE)
			user->longest_ns = MAX(user->longest_ns,
					       petal_clock_now_ns() - begin_ns);
		poll(NULL, 0, CALL_MS);
	}
	return NULL;
}

static int hand_over(const char *name, int to)
{
	return order(json_pack("{s:s, s:s, s:i}", "op", "ring-move", "name",
			       name, "primary", to),
		     NULL);
}

static bool has(const int members[3], int node)
{
	return members[0] == node || members[1] == node || members[2] == node;
}

/* Gives a ring the members @goal, in the steps of petal ring move. */
static int move_ring(const char *name, const int goal[3])
{
	int err = 0, at[3];

	for (unsigned m = 0; err == 0 && m < 3; m++) {
		unsigned leaves = 2;

		err = find_members(name, at);
		if (err < 0 || has(at, goal[m]))
			continue;
		while (has(goal, at[leaves]))
			leaves--;
		if (leaves == 0)
			err = hand_over(name, at[1]);
		if (err == 0)
			err = order(json_pack("{s:s, s:s, s:i, s:i}", "op",
					      "ring-move", "name", name, "from",
					      at[leaves], "to", goal[m]),
				    NULL);
	}
	return err < 0 ? err : hand_over(name, goal[0]);
}

/* Chooses the members with which node 1 leads all rings. */
static int plan_crowd(void)
{
	for (unsigned i = 0; i < RINGS; i++) {
		int *at = users[i].crowded;
		int err = find_members(users[i].ring, at);

		if (err < 0)
			return err;
		at[at[1] == 1 ? 1 : at[2] == 1 ? 2 : 0] = at[0];
		at[0] = 1;
	}
	return 0;
}

static int move_by_hand(void)
{
	uint64_t begin_ns = petal_clock_now_ns();
	int err = set_balancing(false);

	for (unsigned i = 0; err == 0 && i < RINGS; i++) {
		err = move_ring(users[i].ring, users[i].crowded);
		while (err == 0 &&
		       !petal_clock_has_come(begin_ns +
					     balancing_ns * (i + 1) / RINGS))
			err = rest(10);
	}
	return err;
}

static int let_balance(void)
{
	uint64_t begin_ns = petal_clock_now_ns();
	int err = set_balancing(true);

	if (err == 0)
		err = await_calm(QUIET_NS, false);
	balancing_ns = petal_clock_now_ns() - begin_ns;
	return err;
}

/* Gets the longest call of any client during @move. */
static int measure_leg(int (*move)(void), uint64_t *ret_ns)
{
	uint64_t longest_ns = 0;
	unsigned count = 0;
	int err = 0;

	petal_store(&is_over, 0, PETAL_RELAXED);
	while (err == 0 && count < RINGS) {
		users[count].longest_ns = 0;
		err = -pthread_create(&users[count].thread, NULL, use_ring,
				      &users[count]);
		count += err == 0;
	}
	if (err == 0)
		err = rest(500);
	if (err == 0)
		err = move();
	petal_store(&is_over, 1, PETAL_RELAXED);
	for (unsigned i = 0; i < count; i++) {
		pthread_join(users[i].thread, NULL);
		longest_ns = MAX(longest_ns, users[i].longest_ns);
		err = err < 0 ? err : MIN(users[i].err, 0);
	}
	*ret_ns = longest_ns;
	return err;
}

static int measure_pauses(struct petal_row_sink *sink, unsigned rounds)
{
	static struct petal_histogram by_hand, balanced;
	char note[160] =
		"a sample is the longest call of 20 clients in a round";
	uint64_t balanced_ns = 0, by_hand_ns = 0;
	struct petal_ratios ratios;
	struct petal_row floor, row;
	int err = petal_ratios_init(&ratios, rounds);
	double ratio;

	petal_histogram_init(&by_hand);
	petal_histogram_init(&balanced);
	if (err == 0)
		err = plan_crowd();
	/* This leg also lets the clients connect. */
	if (err == 0)
		err = measure_leg(move_by_hand, &by_hand_ns);
	for (unsigned round = 0; err == 0 && round < rounds; round++) {
		err = measure_leg(let_balance, &balanced_ns);
		if (err == 0)
			err = measure_leg(move_by_hand, &by_hand_ns);
		petal_histogram_record(&balanced, balanced_ns);
		petal_histogram_record(&by_hand, by_hand_ns);
		petal_ratios_add(&ratios, (double)balanced_ns,
				 (double)by_hand_ns, (double)by_hand_ns);
	}
	petal_ratios_note(&ratios, false, note, sizeof(note));
	ratio = petal_ratios_median(&ratios);
	petal_ratios_fini(&ratios);
	if (err < 0)
		return err;
	petal_row_init(&row, "balance");
	row.question = "pause";
	row.level = "mem2";
	row.rounds = rounds;
	floor = row;
	floor.impl = "by-hand";
	floor.floor = true;
	petal_row_take(&floor, &by_hand);
	row.impl = "petal";
	row.note = note;
	petal_row_take(&row, &balanced);
	row.floor_ratio = ratio;
	err = petal_row_print(sink, &floor);
	return err < 0 ? err : petal_row_print(sink, &row);
}

static bool wants(const struct petal_options *options, const char *question)
{
	return options->question == NULL ||
	       strcmp(options->question, question) == 0;
}

static int run(struct petal_row_sink *sink, const struct petal_options *options)
{
	char words[160] = "";
	int err;

	if (!wants(options, "primaries") && !wants(options, "pause")) {
		fprintf(stderr,
			"balance: --case is '%s', expected 'primaries' or 'pause'\n",
			options->question);
		return -EINVAL;
	}
	err = petal_nest_open(&nest, options->dir);
	if (err < 0)
		return err;
	err = porch_start(&porch, &nest, words, sizeof(words));
	if (err == 0)
		err = create_rings();
	if (err == 0 && wants(options, "primaries"))
		err = measure_primaries(sink);
	if (err == 0 && wants(options, "pause"))
		err = measure_pauses(sink, options->rounds);
	if (err == -ECHILD)
		fprintf(stderr, "balance: %s\n", words);
	for (unsigned i = 0; i < RINGS; i++)
		petal_client_close(users[i].client);
	petal_nest_close(&nest);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 5,
		.quick_rounds = 1,
		.rounds_help = "times that the rings are crowded and spread",
		.stores = true,
		.cases = true,
		.cases_help = "only primaries or pause",
	};

	petal_signals_reset();
	return petal_options_main("balance", &form, argc, argv, run);
}
