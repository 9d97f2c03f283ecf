/* SPDX-License-Identifier: Apache-2.0 */
/* Small networks of overlays, in virtual time and from fixed seeds. */
#include "tests/check.h"

#include "topology/overlay/private.h"
#include "topology/overlay_sim.h"

enum { NODES_MAX = 60, ALL = PETAL_OVERLAY_ALL, STAR = PETAL_OVERLAY_SEEDS };

static const uint32_t modes[] = { ALL, STAR, 5 };

static struct world {
	struct petal_overlay_sim *sim;
	uint32_t nodes;
	uint64_t seeks;
	uint64_t sent[NODES_MAX];
	/* The state of each node about each other node. */
	bool is_up[NODES_MAX][NODES_MAX];
	uint64_t last[NODES_MAX][NODES_MAX];
	/* The last message of each type. */
	uint8_t samples[256][PETAL_OVERLAY_CONTROL_MAX];
	size_t sample_bytes[256];
} w;

static uint64_t seed;

static bool watch(void *context, uint32_t node,
		  const struct petal_overlay_action *action)
{
	uint32_t other =
		action->peer
			? (uint32_t)strtoul(action->peer->name + 1, NULL, 10)
			: 0;
	const uint8_t *bytes = action->bytes;

	(void)context;
	w.seeks += action->type == PETAL_OVERLAY_SEEK;
	if (action->type == PETAL_OVERLAY_UP ||
	    action->type == PETAL_OVERLAY_DOWN) {
		assert_int_equal(w.is_up[node][other],
				 action->type == PETAL_OVERLAY_DOWN);
		w.is_up[node][other] ^= true;
	} else if (action->type == PETAL_OVERLAY_DELIVER) {
		assert_memory_equal(bytes, &action->sequence, 8);
		if (w.last[node][other] > 0)
			assert_int_equal(action->sequence,
					 w.last[node][other] + action->lost +
						 1);
		w.last[node][other] = action->sequence;
	} else if (action->type == PETAL_OVERLAY_SEND) {
		assert_int_not_equal(node, other);
		memcpy(w.samples[bytes[0]], bytes, action->length);
		w.sample_bytes[bytes[0]] = action->length;
	}
	return true;
}

static void run(uint64_t ms)
{
	assert_true(petal_overlay_sim_run(w.sim, PETAL_MS(ms)) >= 0);
}

static void start(uint32_t node)
{
	memset(w.is_up[node], 0, sizeof(w.is_up[node]));
	w.sent[node] = 0;
	for (uint32_t i = 0; i < w.nodes; i++)
		w.last[node][i] = w.last[i][node] = 0;
	assert_ok(petal_overlay_sim_start(w.sim, node));
}

/* All nodes start at the same moment. */
static void begin_with(struct petal_overlay_sim_options options,
		       struct petal_overlay_options each)
{
	petal_overlay_sim_close(w.sim);
	memset(&w, 0, offsetof(struct world, samples));
	each.seed = ++seed;
	options.size = sizeof(options);
	options.node = &each;
	options.watch = watch;
	assert_ok(petal_overlay_sim_open(&options, &w.sim));
	w.nodes = options.nodes;
	for (uint32_t i = 0; i < w.nodes; i++)
		start(i);
	run(5000);
}

static void begin(uint32_t nodes, uint32_t seeds, uint32_t neighbours)
{
	begin_with((struct petal_overlay_sim_options){ .nodes = nodes,
						       .seeds = seeds },
		   (struct petal_overlay_options){ .neighbours = neighbours });
}

static void broadcast(uint32_t node)
{
	uint64_t number = ++w.sent[node];
	const struct petal_overlay_event event = {
		.type = PETAL_OVERLAY_BROADCAST, .bytes = &number, .length = 8
	};

	assert_ok(petal_overlay_sim_step(w.sim, node, &event));
}

static struct petal_overlay_counters sums(void)
{
	return *petal_overlay_sim_counters(w.sim);
}

static struct petal_overlay_sim_graph graph(void)
{
	struct petal_overlay_sim_graph g = { .size = sizeof(g) };

	assert_ok(petal_overlay_sim_measure(w.sim, &g));
	return g;
}

static void assert_all_have(uint32_t origin)
{
	for (uint32_t i = 0; i < w.nodes; i++)
		if (petal_overlay_sim_node(w.sim, i) != NULL &&
		    w.last[i][origin] != w.sent[origin])
			fail_msg("seed %" PRIu64 ": n%u has %" PRIu64
				 " of %" PRIu64 " from n%u",
				 seed, i, w.last[i][origin], w.sent[origin],
				 origin);
}

/* The graph has the shape of @neighbours, and a broadcast reaches all. */
static void assert_whole(uint32_t neighbours, uint32_t seeds)
{
	struct petal_overlay_sim_graph g = graph();
	uint64_t n = g.running;

	/* A swap may be under way. */
	for (int i = 0; i < 5 && (g.one_way > 0 || (neighbours > STAR &&
						    g.links > neighbours * n));
	     i++) {
		run(3);
		g = graph();
	}
	assert_int_equal(g.connected, n);
	assert_int_equal(g.one_way, 0);
	if (neighbours == ALL)
		assert_int_equal(g.links, n * (n - 1));
	else if (neighbours == STAR)
		assert_int_equal(g.links,
				 2 * (n - seeds) * seeds +
					 (uint64_t)seeds * (seeds - 1));
	else
		assert_in_range(g.links,
				n * overlay_min(n - 1, neighbours) * 3 / 4,
				n * neighbours);
	broadcast(g.hub);
	run(500);
	assert_all_have(g.hub);
}

static void each_size_takes_each_shape(void **state)
{
	static const uint32_t sizes[] = { 1, 2, 3, 10, 50 };

	(void)state;
	for (size_t m = 0; m < 3; m++) {
		for (size_t i = 0; i < 5; i++) {
			begin(sizes[i], 1, modes[m]);
			assert_whole(modes[m], 1);
		}
	}
}

static void the_shape_changes_node_by_node_without_a_loss(void **state)
{
	static const uint32_t tour[] = { 5, STAR, ALL, STAR, 5, 3, ALL };

	(void)state;
	begin(24, 2, ALL);
	for (size_t t = 0; t < sizeof(tour) / sizeof(tour[0]); t++) {
		const struct petal_overlay_event change = {
			.type = PETAL_OVERLAY_NEIGHBOURS, .number = tour[t]
		};

		for (uint32_t i = 0; i < w.nodes; i++) {
			assert_ok(petal_overlay_sim_step(
				w.sim, t % 2 ? i : w.nodes - 1 - i, &change));
			broadcast(7);
			run(i == w.nodes / 2 ? 10000 : 300);
			if (i == w.nodes / 2)
				assert_all_have(7);
		}
		run(10000);
		assert_whole(tour[t], 2);
		assert_all_have(7);
	}
	assert_int_equal(sums().lost, 0);
}

static void nodes_and_seeds_start_again(void **state)
{
	(void)state;
	for (size_t m = 0; m < 6; m++) {
		/* With a late notice, the new incarnation speaks before the old one is missed. */
		begin_with(
			(struct petal_overlay_sim_options){
				.nodes = 12,
				.notice_ns = m < 3 ? 0 : PETAL_S(2) },
			(struct petal_overlay_options){ .neighbours =
								modes[m % 3] });
		for (uint32_t node = 0; node < 3; node++) {
			broadcast(node);
			run(500);
			start(node);
			run(20000);
			broadcast(node);
			run(500);
			assert_all_have(node);
			assert_whole(modes[m % 3], 1);
		}
	}
}

static void a_network_outlives_its_seed_and_waits_for_a_late_one(void **state)
{
	(void)state;
	for (size_t m = 0; m < 3; m++) {
		begin(30, 2, modes[m]);
		petal_overlay_sim_kill(w.sim, 0);
		for (uint32_t i = modes[m] == STAR ? 3 : 1; i < 30; i += 2)
			petal_overlay_sim_kill(w.sim, i);
		run(2000);
		assert_whole(modes[m], 1);

		for (uint32_t i = 0; i < 30; i++)
			petal_overlay_sim_kill(w.sim, i);
		for (uint32_t i = 2; i < 30; i++)
			start(i);
		run(100000);
		assert_int_equal(graph().links, 0);
		start(1);
		run(6000);
		assert_whole(modes[m], 1);
	}
}

static void cut(uint32_t side)
{
	for (uint32_t i = 1; i < w.nodes; i += 2)
		petal_overlay_sim_cut(w.sim, i, side);
}

static void a_split_heals_and_losses_are_counted(void **state)
{
	(void)state;
	for (size_t m = 0; m < 6; m++) {
		uint32_t seeds = 1 + m / 3;

		begin(24, seeds, modes[m % 3]);
		/* The payloads outlast a short split. */
		cut(1);
		broadcast(2);
		run(5000);
		assert_int_equal(w.last[3][2], 0);
		cut(0);
		run(15000);
		assert_all_have(2);
		assert_int_equal(sums().lost, 0);

		cut(1);
		broadcast(2);
		broadcast(2);
		run(200000);
		assert_int_equal(sums().kept_bytes, 0);
		cut(0);
		run(20000);
		broadcast(2);
		run(1000);
		assert_all_have(2);
		assert_int_equal(sums().lost, 2 * 12);
		assert_whole(modes[m % 3], seeds);
	}
}

/* n1 is younger than the first broadcast of n0, and has had none of them before the cut. */
static void a_new_node_catches_up_with_an_old_origin(void **state)
{
	(void)state;
	for (size_t m = 0; m < 6; m++) {
		begin(2, 1, modes[m % 3]);
		broadcast(0);
		run(m < 3 ? 40000 : 100);
		petal_overlay_sim_kill(w.sim, 1);
		run(100);
		cut(1);
		start(1);
		run(100);
		broadcast(0);
		broadcast(0);
		run(5000);
		cut(0);
		run(5000);
		assert_all_have(0);
		assert_int_equal(
			petal_overlay_counters(petal_overlay_sim_node(w.sim, 1))
				->delivered,
			2);
		assert_int_equal(sums().lost, 0);
	}
}

static void a_node_that_cannot_listen_keeps_its_seeds(void **state)
{
	(void)state;
	for (size_t m = 0; m < 3; m++) {
		begin_with((struct petal_overlay_sim_options){ .nodes = 30,
							       .seeds = 2,
							       .diallers = 12 },
			   (struct petal_overlay_options){ .neighbours =
								   modes[m] });
		run(30000);
		for (uint32_t i = 18; i < 30; i++) {
			assert_int_equal(
				petal_overlay_count(
					petal_overlay_sim_node(w.sim, i)),
				2);
			assert_true(w.is_up[i][0] && w.is_up[i][1]);
		}
		broadcast(29);
		run(500);
		assert_all_have(29);
	}
}

static void an_idle_node_sends_little(void **state)
{
	(void)state;
	for (size_t m = 0; m < 3; m++) {
		uint64_t before;

		begin(20, 1, modes[m]);
		run(100000);
		assert_int_equal(sums().known,
				 modes[m] == STAR ? 2 * 19 : 20 * 19);
		before = sums().upkeep;
		w.seeks = 0;
		run(200000);
		assert_in_range(sums().upkeep - before, 1,
				20 * 200 * (modes[m] == 5 ? 15 : 4) / 10);
		assert_in_range(w.seeks, 20, 20 * 200 / 30);
		assert_int_equal(sums().controls, 0);
	}
}

static void streams_of_many_origins_survive_deaths(void **state)
{
	uint64_t before = 0;

	(void)state;
	begin_with(
		(struct petal_overlay_sim_options){
			.nodes = 40, .sites = 2, .notice_ns = PETAL_MS(300) },
		(struct petal_overlay_options){ .neighbours = 5 });
	for (uint32_t round = 0; round < 300; round++) {
		if (round % 10 == 5 && round < 100)
			petal_overlay_sim_kill(w.sim, 39 - round / 10);
		if (round == 200)
			before = sums().payloads;
		for (uint32_t origin = 1; origin < 5; origin++)
			broadcast(origin);
		run(10);
	}
	run(1000);
	for (uint32_t origin = 1; origin < 5; origin++)
		assert_all_have(origin);
	assert_int_equal(sums().lost, 0);
	/* A flood would take four times as many. */
	assert_in_range(sums().payloads - before, 400 * 29, 400 * 29 * 3 / 2);
}

static void kept_payloads_have_a_bound(void **state)
{
	(void)state;
	for (uint64_t keep = 1; keep < 2000; keep += 1000) {
		begin_with((struct petal_overlay_sim_options){ .nodes = 2 },
			   (struct petal_overlay_options){ .keep_bytes =
								   keep });
		cut(1);
		for (int i = 0; i < 100; i++)
			broadcast(0);
		run(100);
		assert_in_range(sums().kept_bytes, keep / 2, keep);
		cut(0);
		run(5000);
		broadcast(0);
		run(500);
		assert_all_have(0);
		assert_in_range(sums().lost, 85, keep == 1 ? 100 : 95);
		assert_int_equal(sums().lost + sums().delivered, 2 * 101);
	}
}

static struct petal_overlay *lone;
static uint64_t lone_actions, lone_sequence;

/* Each SEND to a name with an odd first letter fails at once, from within the step. */
static void lone_act(void *context, const struct petal_overlay_action *action)
{
	const struct petal_overlay_event failed = {
		.type = PETAL_OVERLAY_FAILED, .peer = action->peer
	};

	(void)context;
	lone_actions++;
	lone_sequence = action->sequence;
	assert_true(action->type == PETAL_OVERLAY_SEEK ||
		    overlay_peer_check(action->peer));
	if (action->type == PETAL_OVERLAY_SEND &&
	    action->peer->name[0] % 2 == 1)
		assert_ok(petal_overlay_step(lone, 0, &failed));
}

static const struct petal_overlay_options lone_options = {
	.size = sizeof(lone_options),
	.self = { 1, "n0", "*" },
	.act = lone_act,
	.neighbours = 5,
	.keep_bytes = 4096
};

static uint64_t lone_ns, lone_seeks, lone_shuffles;

/* @context: the seeds that answer, up to one without a name. */
static void seeker_act(void *context, const struct petal_overlay_action *action)
{
	struct petal_overlay_event answer = { .type = PETAL_OVERLAY_SEED,
					      .peer = context };

	if (action->type == PETAL_OVERLAY_SEND)
		lone_shuffles += action->peer->name[0] == 's' &&
				 *(const uint8_t *)action->bytes ==
					 OVERLAY_SHUFFLE;
	if (action->type != PETAL_OVERLAY_SEEK)
		return;
	lone_seeks++;
	for (; answer.peer->name[0] != 0; answer.peer++)
		assert_ok(petal_overlay_step(lone, lone_ns, &answer));
}

/* Counts the last 640 of 1,000 seconds. */
static void seeker_run(void)
{
	for (int second = 0; second < 1000; second++) {
		if (second == 360)
			lone_seeks = lone_shuffles = 0;
		lone_ns += PETAL_S(1);
		assert_ok(petal_overlay_step(
			lone, lone_ns,
			&(struct petal_overlay_event){
				.type = PETAL_OVERLAY_TICK }));
	}
}

/* A shuffle with a seed is what ends a split that nobody has noticed. */
static void seeds_may_change_their_names_or_leave(void **state)
{
	struct petal_overlay_peer seeds[3] = { { 1, "s1", "*" },
					       { 1, "s2", "*" } };
	struct petal_overlay_options options = lone_options;

	(void)state;
	options.act = seeker_act;
	options.context = seeds;
	assert_ok(petal_overlay_open(&options, &lone));
	assert_ok(petal_overlay_step(
		lone, 0,
		&(struct petal_overlay_event){ .type = PETAL_OVERLAY_START }));
	assert_true(petal_overlay_link(
		lone, &(struct petal_overlay_peer){ 1, "n1", "*" }));
	/* A router has another name after each start. */
	for (; seeds[1].name[1] < '5'; seeds[1].name[1]++) {
		seeker_run();
		assert_in_range(lone_seeks, 9, 21);
		assert_int_equal(lone_shuffles, 2 * lone_seeks);
	}
	seeds[1].name[0] = 0;
	seeker_run();
	assert_in_range(lone_seeks, 79, 161);
	assert_in_range(lone_shuffles, 9, 21);
	petal_overlay_close(lone);
}

static void damaged_messages_are_refused_or_harmless(void **state)
{
	uint64_t random = 1, refused = 0, rounds = petal_test_rounds(30000);

	(void)state;
	for (int type = 0; type < 256; type++)
		assert_int_equal(w.sample_bytes[type] > 0,
				 type <= OVERLAY_DIGEST ||
					 (type >= OVERLAY_PAYLOAD &&
					  type <= OVERLAY_GONE));
	assert_ok(petal_overlay_open(&lone_options, &lone));
	assert_ok(petal_overlay_step(
		lone, 0,
		&(struct petal_overlay_event){ .type = PETAL_OVERLAY_START }));
	for (uint64_t i = 0; i < rounds; i++) {
		uint64_t r = petal_test_random(&random), actions = lone_actions;
		size_t type = r % 3 ? r / 3 % (OVERLAY_DIGEST + 1)
				    : OVERLAY_PAYLOAD + r / 3 % 5;
		size_t whole = w.sample_bytes[type],
		       length = (r >> 16) % 4 ? whole : (r >> 20) % (whole + 9);
		struct petal_overlay_peer peer = {
			(r >> 32) % 50 == 0, { 'n', '0' + (r >> 40) % 10 }, "*"
		};
		uint8_t *bytes = malloc(length + (length == 0));
		struct petal_overlay_event event = {
			PETAL_OVERLAY_HEARD, &peer, bytes, length, 0, NULL
		};
		int outcome;

		assert_non_null(bytes);
		memcpy(bytes, w.samples[type], length);
		for (uint64_t n = (r >> 48) % 16 ? (r >> 52) % 3 : length;
		     n > 0 && length > 0; n--)
			bytes[petal_test_random(&random) % length] =
				(uint8_t)petal_test_random(&random);
		outcome = petal_overlay_step(lone, PETAL_MS(i), &event);
		free(bytes);
		if (outcome != 0) {
			assert_outcome(outcome, -EBADMSG);
			assert_int_equal(lone_actions, actions);
			refused++;
		}
		event = (struct petal_overlay_event){
			.type = i % 500 ? PETAL_OVERLAY_TICK
					: PETAL_OVERLAY_NEIGHBOURS,
			.number = modes[r % 3]
		};
		assert_ok(petal_overlay_step(lone, PETAL_MS(i), &event));
		assert_true(petal_overlay_next_ns(lone) > PETAL_MS(i) ||
			    i % 500 == 0);
	}
	assert_in_range(refused, rounds / 10, rounds * 9 / 10);
	assert_int_equal(petal_overlay_counters(lone)->refused, refused);
	petal_overlay_close(lone);
}

static void a_full_table_of_origins_forgets_the_oldest(void **state)
{
	const struct petal_overlay_event own = {
		.type = PETAL_OVERLAY_BROADCAST
	};
	struct overlay_mark mark = { .sequence = 1, .origin = { 0, "n2", "" } };
	uint8_t bytes[1 + OVERLAY_MARK_BYTES] = { OVERLAY_PAYLOAD };
	struct petal_overlay_event heard = { .type = PETAL_OVERLAY_HEARD,
					     .peer = &mark.origin,
					     .bytes = bytes };

	(void)state;
	assert_ok(petal_overlay_open(&lone_options, &lone));
	assert_ok(petal_overlay_step(lone, 0, &own));
	for (int i = 0; i < 2 * 4100; i++) {
		mark.origin.incarnation = (uint64_t)i / 2;
		heard.length =
			(size_t)(overlay_write_mark(bytes + 1, &mark) - bytes);
		assert_ok(petal_overlay_step(lone, (uint64_t)i, &heard));
	}
	assert_int_equal(petal_overlay_counters(lone)->delivered, 1 + 4100);
	assert_int_equal(lone->tree.origin_count, 4096);
	assert_ok(petal_overlay_step(lone, 0, &own));
	assert_int_equal(lone_sequence, 2);
	petal_overlay_close(lone);
}

static void wrong_arguments_are_refused(void **state)
{
	struct petal_overlay_options wrong[6];
	const struct petal_overlay_peer nameless = { 0 };
	const struct petal_overlay_event events[] = {
		{ .type = PETAL_OVERLAY_HEARD },
		{ .type = PETAL_OVERLAY_SEED, .peer = &nameless },
		{ .type = PETAL_OVERLAY_NEIGHBOURS, .number = 2 },
		{ .type = PETAL_OVERLAY_CYCLE, .number = 1 },
		{ .type = PETAL_OVERLAY_BROADCAST,
		  .length = PETAL_OVERLAY_PAYLOAD_MAX + 1 },
	};

	(void)state;
	for (int i = 0; i < 6; i++)
		wrong[i] = lone_options;
	wrong[0].size = 0;
	wrong[1].act = NULL;
	wrong[2].neighbours = PETAL_OVERLAY_NEIGHBOURS_MAX + 1;
	wrong[3].self.name[1] = ' ';
	memset(wrong[4].self.address, 'a', sizeof(wrong[4].self.address));
	wrong[5].cycle_ns = 1;
	for (int i = 0; i < 6; i++)
		assert_outcome(petal_overlay_open(&wrong[i], &lone), -EINVAL);
	assert_ok(petal_overlay_open(&lone_options, &lone));
	for (int i = 0; i < 5; i++)
		assert_outcome(petal_overlay_step(lone, 0, &events[i]),
			       i < 4 ? -EINVAL : -EMSGSIZE);
	petal_overlay_close(lone);
}

static void link_each_seed(struct petal_overlay *o, void *state,
			   uint64_t now_ns,
			   const struct petal_overlay_event *event)
{
	(void)state;
	(void)now_ns;
	if (event->type == PETAL_OVERLAY_SEED)
		petal_overlay_link(o, event->peer);
}

static void note_graft(void *context, const struct petal_overlay_action *action)
{
	if (action->type == PETAL_OVERLAY_SEND &&
	    *(const uint8_t *)action->bytes == OVERLAY_GRAFT)
		*(char *)context = action->peer->name[0];
}

/* One neighbour passes on a broadcast each 10 ms, while the other announces two. */
static void a_parent_that_falls_behind_is_replaced(void **state)
{
	static const struct petal_overlay_kind kind = {
		.size = sizeof(kind), .step = link_each_seed
	};
	static const struct petal_overlay_peer peers[] = { { .name = "slow" },
							   { .name = "fast" } };
	char grafted = 0;
	const struct petal_overlay_options options = { .size = sizeof(options),
						       .self.name = "self",
						       .act = note_graft,
						       .context = &grafted,
						       .kind = &kind };
	struct petal_overlay_event event = { .type = PETAL_OVERLAY_START };
	struct petal_overlay *o;

	(void)state;
	assert_ok(petal_overlay_open(&options, &o));
	assert_ok(petal_overlay_step(o, 0, &event));
	event.type = PETAL_OVERLAY_SEED;
	for (event.peer = peers; event.peer < peers + 2; event.peer++)
		assert_ok(petal_overlay_step(o, 0, &event));
	for (uint64_t i = 2; i < 400 && !grafted; i++) {
		const struct overlay_mark mark = { .sequence = i % 2 ? i
								     : i / 2,
						   .origin = peers[1] };
		uint8_t bytes[1 + OVERLAY_MARK_BYTES] = {
			i % 2 ? OVERLAY_HAVE : OVERLAY_PAYLOAD
		};

		event = (struct petal_overlay_event){
			.type = PETAL_OVERLAY_HEARD,
			.peer = &peers[i % 2],
			.bytes = bytes,
			.length =
				(size_t)(overlay_write_mark(bytes + 1, &mark) -
					 bytes)
		};
		assert_ok(petal_overlay_step(o, PETAL_MS(5 * i), &event));
		event.type = PETAL_OVERLAY_TICK;
		assert_ok(petal_overlay_step(o, PETAL_MS(5 * i), &event));
	}
	assert_int_equal(grafted, 'f');
	petal_overlay_close(o);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_size_takes_each_shape),
		cmocka_unit_test(the_shape_changes_node_by_node_without_a_loss),
		cmocka_unit_test(nodes_and_seeds_start_again),
		cmocka_unit_test(
			a_network_outlives_its_seed_and_waits_for_a_late_one),
		cmocka_unit_test(a_split_heals_and_losses_are_counted),
		cmocka_unit_test(a_new_node_catches_up_with_an_old_origin),
		cmocka_unit_test(a_node_that_cannot_listen_keeps_its_seeds),
		cmocka_unit_test(an_idle_node_sends_little),
		cmocka_unit_test(streams_of_many_origins_survive_deaths),
		cmocka_unit_test(kept_payloads_have_a_bound),
		cmocka_unit_test(seeds_may_change_their_names_or_leave),
		cmocka_unit_test(damaged_messages_are_refused_or_harmless),
		cmocka_unit_test(a_full_table_of_origins_forgets_the_oldest),
		cmocka_unit_test(a_parent_that_falls_behind_is_replaced),
		cmocka_unit_test(wrong_arguments_are_refused),
	};
	int failures;

	seed = petal_test_setting("PETAL_TEST_SEED", 0) * 1000;
	failures = cmocka_run_group_tests(tests, NULL, NULL);
	petal_overlay_sim_close(w.sim);
	return failures;
}
