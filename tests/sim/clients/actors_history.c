/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A history of durable actors has three parts:
 *
 *    1. Random faults overlap, while handlers are slow, fail, hang and die, and workers stop.
 *    2. The faults end, a new release is deployed, and each message has to end.
 *    3. Single events hit the healthy cluster, to test the promises that name a time or a count.
 */
#include "tests/sim/clients/actors.h"

#define WORKERS (CONSUMER - WORKER)
#define TRIALS 3u
/* Longer than all tries of the poison messages. */
#define REST_NS PETAL_S(280)
/* From the end of a lease until another worker has answered. */
#define TAKEOVER_NS PETAL_S(1)

static struct program *cast_handle(unsigned place,
				   void (*work)(struct program *p))
{
	struct program *p = cast(place, work, JOBS);

	p->has_actors = true;
	return p;
}

static struct program *
cast_caller(unsigned place, void (*work)(struct program *p), uint64_t pause_ns)
{
	struct program *p = cast_handle(place, work);

	p->wanted = UINT_MAX;
	p->pause_ns = pause_ns;
	return p;
}

static struct server *any_server(void)
{
	return programs[WORKER + os_dice(WORKERS)].server;
}

/* The beginning. */

static void draw_plan(void)
{
	static const struct plan limits[] = {
		{ .timeout_ns = PETAL_S(6) },
		{ .lease_ns = PETAL_MS(500), .timeout_ns = PETAL_S(3) },
		{ .lease_ns = PETAL_MS(500), .timeout_ns = PETAL_S(3) },
		{ .lease_ns = PETAL_S(2) },
	};

	plan = DRAW(limits);
	plan.tries = 4 + (uint32_t)os_dice(2);
	plan.in_flight = os_dice(4) == 0 ? 3 : 0;
	plan.retry = os_dice(2);
	plan.has_versions = os_dice(4) == 0;
	plan.slow = 8u << os_dice(3);
	plan.flaky = 16;
	plan.harmful = 32u << os_dice(3);
	plan.rejected = 16;
	plan.unknown = os_dice(2) == 0 ? 64 : 0;
	plan.poisons = 1;
}

static void begin(uint64_t seed)
{
	uint64_t bits = petal_test_random(&(uint64_t){ seed });
	struct sim_shape shape = { .data_bytes = 256u << 10 };
	struct sim_options options = { .seed = seed,
				       .draws_ways = true,
				       .nodes = bits % 4 == 0 ? 4 : 3,
				       .keeps = bits >> 8 & 1,
				       .heartbeat_ns = PETAL_MS(100),
				       .journal_bytes = 4u << 20,
				       .service = &petald_service };

	if (sharding.is_on)
		sharding_shape(&options, &shape);
	sim_open(&options);
	actors_mute_log();
	os_latency_ns = PETAL_US(200) << 2 * os_dice(3);
	shape.least = os_dice(3) == 0 ? PETAL_LEVEL_MEM2 : PETAL_LEVEL_DISK2;
	sim_create(sim_current, any_node(), &shape);
	if (!sharding.is_on)
		sim_create(sim_current, any_node(),
			   &(struct sim_shape){ .least = shape.least,
						.is_sparse = true });
	assert_ok(
		sim_order(sim_current, sim_primary(sim_current, 0),
			  "{'op':'ring-queue','name':'r0','queue':"
			  "{'name':'dead','slots':8,'lease_ns':2000000000}}"));
	add_key(true);
	draw_plan();
	plan.dead_letters = sim_config(sim_current, 0)->queue_count;
	faults_supervise();
	for (unsigned i = WORKER; i < CONSUMER; i++)
		cast_handle(i, actors_serve);
	sim_run(sim_current, PETAL_S(1));
	for (unsigned i = PRODUCER; i < WORKER; i++)
		cast_caller(i, actors_call, PETAL_MS(200) << os_dice(2));
	workflows_forget();
	cast_caller(HOLDER, workflows_call, PETAL_S(1));
	cast(CONSUMER, actors_take_dead_letters, JOBS);
	sim_run(sim_current, PETAL_MS(200));
}

/* Workers stop one after the other, and at some time their successors have the next release. */
static void deploy(void *arg, const void *bytes, size_t length)
{
	(void)bytes;
	(void)length;
	if (programs[PRODUCER].wanted == 0)
		return;
	plan.release |= os_dice(2) == 0;
	actors_stop(any_server());
	sim_after(sim_current, os_dice(PETAL_S(4)), deploy, arg, 0);
}

/* The end of the work. */

static bool replace(struct server *server)
{
	const struct program *p = server->program;

	actors_stop(server);
	return judge(AWAIT(p->server != server, REST_NS), "stop",
		     "%s does not stop", p->name);
}

static bool upgrade(void)
{
	for (struct program *p = &programs[WORKER]; p < &programs[CONSUMER];
	     p++) {
		if (p->server->release < plan.release && !replace(p->server))
			return false;
	}
	return true;
}

static bool has_callers(void)
{
	for (unsigned i = 0; i < PROGRAMS; i++) {
		if (programs[i].has_actors && !programs[i].is_ending &&
		    programs[i].work != actors_serve)
			return true;
	}
	return false;
}

/* The audit's requests pass behind all messages whose callers have given up. */
static bool await_rest(void)
{
	uint64_t end_ns = os_now_ns() + REST_NS;
	const struct message *open;

	plan.slow = plan.flaky = plan.harmful = plan.unknown = 0;
	for (unsigned i = 0; i < PROGRAMS; i++)
		programs[i].wanted = 0;
	if (!judge(AWAIT(!has_callers(), REST_NS), "stall",
		   "a call does not end"))
		return false;
	for (;;) {
		struct program *p = cast_handle(INSPECTOR, actors_audit);

		p->timeout_ns = REST_NS;
		program_start(p);
		AWAIT(!program_runs(p), 2 * REST_NS);
		open = judge_open_message();
		if (open == NULL)
			break;
		if (!judge(os_now_ns() < end_ns,
			   open->failures == POISON ? "poison" : "lost",
			   "message %u does not end, after %u runs",
			   open->number, open->runs))
			return false;
		sim_run(sim_current, PETAL_MS(700));
	}
	return !judge_has_failed();
}

/* Single events. */

/* No worker is left that a fault or a handler has harmed, and no lease of a dead one. */
static bool calm_down(void)
{
	assert_whole(sim_current, 0);
	if (plan.calm_ns == 0)
		sim_run(sim_current, PETAL_S(8));
	for (struct program *p = &programs[WORKER]; p < &programs[CONSUMER];
	     p++) {
		if (p->server->is_harmed && !replace(p->server))
			return false;
	}
	sim_run(sim_current, PETAL_MS(300));
	plan.calm_ns = os_now_ns();
	return true;
}

static void begin_probe(uint64_t most_ns)
{
	cast_caller(PROBE, actors_probe, PETAL_MS(400))->timeout_ns = most_ns;
}

static struct message *send_one(void)
{
	struct message *message =
		ledger_add(BUSY_ACTOR + 1 + (unsigned)os_dice(2), NULL);
	struct program *p = cast_handle(FEEDER, NULL);

	message->role = os_dice(2) == 0 ? SEND : ASK;
	p->timeout_ns = REST_NS;
	actors_send(p, message);
	return message;
}

static bool await_run(const struct message *message)
{
	return judge(AWAIT(message->runs > 0, plan_lease_ns() + TAKEOVER_NS),
		     "progress", "message %u does not run", message->number);
}

/* Behind a proxy, a death looks like silence. A bystander may lose two leases in that way. */
static bool has_proxy(void)
{
	bool has_one = false;

	for (unsigned i = WORKER; i < CONSUMER; i++)
		has_one |= program_host(&programs[i])->is_proxied;
	return has_one;
}

static bool has_ended(const struct message *message)
{
	return message->dead_ns != 0 || message->has_failed;
}

/* A message fails each time, beside healthy ones that share its workers. */
static bool try_poison(void)
{
	struct message *message = send_one();

	message->failures = POISON;
	message->flaw = os_dice(FLAWS);
	message->work_ns = os_dice(2) == 0 ? os_dice(PETAL_MS(50)) : 0;
	cast_caller(PRODUCER, actors_call, PETAL_MS(400));
	/* Slow handlers may keep the threads of all workers. */
	if (os_dice(2) == 0)
		plan.slow = 4;
	else
		begin_probe((has_proxy() ? 2 : 1) * plan_lease_ns() +
			    TAKEOVER_NS);
	/* The later pauses are long, and the load would prove no more in them. */
	AWAIT(has_ended(message) || message->runs > plan.tries, PETAL_S(20));
	programs[PRODUCER].wanted = programs[PROBE].wanted = 0;
	return judge(AWAIT(has_ended(message), REST_NS), "poison",
		     "message %u does not end, after %u runs", message->number,
		     message->runs);
}

/* A turn takes nearly all of its time, or extends it. */
static bool try_long_turn(void)
{
	struct message *message = send_one();

	message->work_ns = plan_limit_ns() * (os_dice(2) == 0 ? 7 : 12) / 8;
	cast_caller(PRODUCER, actors_call, PETAL_MS(100));
	begin_probe(TAKEOVER_NS);
	if (!await_run(message))
		return false;
	sim_run(sim_current, message->work_ns);
	return true;
}

static void suspend(struct server *server, bool is_on)
{
	server_harm(server);
	server->has_slept = true;
	sim_tell(sim_current, "* %s: %s", server->program->name,
		 is_on ? "SIGSTOP" : "SIGCONT");
	os_stop(server->process, is_on);
}

/* A worker falls silent during a turn, and another one takes over after the lease. */
static bool try_silent_worker(void)
{
	struct message *message = send_one();
	struct server *server;

	message->work_ns = plan_limit_ns() * 7 / 8;
	begin_probe(plan_lease_ns() + TAKEOVER_NS);
	if (!await_run(message))
		return false;
	sim_run(sim_current, os_dice(message->work_ns / 2));
	server = message->last->server;
	suspend(server, true);
	judge(AWAIT(message->runs > 1, plan_lease_ns() + TAKEOVER_NS),
	      "progress", "no worker takes message %u over", message->number);
	met->takeovers++;
	sim_run(sim_current, os_dice(message->work_ns));
	suspend(server, false);
	return true;
}

/* A healthy message loses more leases than it has tries. */
static bool try_bad_luck(void)
{
	struct message *message = send_one();

	message->work_ns = PETAL_MS(200);
	for (unsigned i = 0; i <= plan.tries; i++) {
		struct server *server;

		if (!AWAIT(message->runs > i || has_ended(message), REST_NS) ||
		    has_ended(message))
			break;
		server = message->last->server;
		suspend(server, true);
		AWAIT(message->runs > i + 1, plan_lease_ns() + TAKEOVER_NS);
		suspend(server, false);
	}
	return true;
}

/* Workers stop again and again, while they have slow turns. */
static bool try_stops(void)
{
	plan.slow = 6;
	plan.flaky = 16;
	cast_caller(PRODUCER, actors_call, PETAL_MS(60));
	for (unsigned i = 0; i < 2 * plan.tries; i++) {
		sim_run(sim_current, os_dice(PETAL_MS(300)));
		actors_stop(any_server());
	}
	return true;
}

static bool try_busy_actor(void)
{
	struct program *p = cast_caller(PRODUCER, actors_flood, 0);

	plan.flaky = 64;
	p->wanted = 200;
	begin_probe(TAKEOVER_NS);
	return judge(AWAIT(p->is_ending, REST_NS), "stall",
		     "a busy actor does not finish");
}

/* No worker knows a method, until the next release comes. */
static bool try_unknown_method(void)
{
	struct message *message = send_one();

	message->role = SEND;
	message->release = plan.release + 1;
	begin_probe(TAKEOVER_NS);
	sim_run(sim_current, os_dice(PETAL_S(8)));
	programs[PROBE].wanted = 0;
	AWAIT(programs[PROBE].is_ending, REST_NS);
	plan.release++;
	return upgrade();
}

/* All nodes lose their power at once, while slow disks lag behind their memories. */
static bool try_blackout(void)
{
	struct sim *sim = sim_current;

	plan.calm_ns = 0;
	cast_caller(PRODUCER, actors_call, PETAL_MS(20));
	for (uint32_t id = 1; id <= sim->options.nodes; id++)
		sim_disk(sim, id, SIM_DISK_SLOW);
	sim_run(sim, PETAL_MS(500) + os_dice(PETAL_S(1)));
	for (uint32_t id = 1; id <= sim->options.nodes; id++) {
		os_power_off(os_host(id));
		sim_kill(sim, id, SIM_POWER);
		sim_disk(sim, id, SIM_DISK_WELL);
	}
	plan.blackout_ns = os_now_ns();
	met->blackouts++;
	return true;
}

void actors_history_run(uint64_t seed, unsigned steps)
{
	static bool (*const trials[])(void) = {
		try_poison, try_bad_luck, try_long_turn,  try_silent_worker,
		try_poison, try_stops,    try_busy_actor, try_unknown_method
	};
	bool goes_on;

	begin(seed);
	deploy(NULL, NULL, 0);
	play_faults((unsigned)sim_current->steps + steps);
	plan.release = 1;
	goes_on = upgrade() && await_rest();
	/* The seeds take turns, so that a few of them cover all trials. */
	for (unsigned i = 0; goes_on && i < TRIALS; i++) {
		sim_tell(sim_current, "* trial %u", i);
		goes_on = calm_down() &&
			  trials[(seed * TRIALS + i) % COUNT(trials)]() &&
			  await_rest();
	}
	if (goes_on && sim_current->rings[0].shape.least == PETAL_LEVEL_DISK2 &&
	    try_blackout())
		await_rest();
	met->steps += sim_current->steps;
	met->hash ^= petal_kernel_hash(sim_current->kernel);
}
