/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One history has three parts:
 *
 *    1. Random faults overlap, while a pipeline runs.
 *    2. The faults end, and the pipeline has to drain without an operator.
 *    3. Single faults hit the healthy cluster and last, to test the promises that name a time.
 */
#include "fabric/config/shape.h"
#include "fabric/log/hash_slots.h"
#include "fabric/log/lease_transfer.h"
#include "tests/sim/clients/private.h"

#define FAILOVER_NS PETAL_S(1)
#define DEAD_HOST_NS PETAL_S(15)
/* petald replaces a suspended front after six seconds. */
#define DETOUR_NS PETAL_S(8)
/* Longer than the longest job and the leases of a dead host together. */
#define STALL_NS PETAL_S(40)
#define TRIALS 4u
#define SLOTS 64u /* of STOCK and TASKS */

static const char *const names[PROGRAMS] = {
	"producer1",  "producer2",  "worker1",    "worker2",
	"worker3",    "consumer",   "inspector1", "inspector2",
	"list-probe", "name-probe", "host-probe", "directory-probe",
	"feeder",     "holder",     "rival",
};

static struct access_key keys[1 + TRIALS];
static unsigned key_count;
static SIM_LIST(
	unsigned) deck; /* indexes of faults, each as often as its weight */
static unsigned faults_on;

uint32_t any_node(void)
{
	return 1 + (uint32_t)os_dice(sim_current->options.nodes);
}

uint64_t add_key(bool manages)
{
	struct access_key *key = &keys[key_count++];
	struct sim *sim = sim_current;

	snprintf(key->id, sizeof(key->id), "KEY%017u", key_count);
	snprintf(key->secret, sizeof(key->secret), "%040u", key_count);
	assert_ok(sim_order(
		sim, any_node(),
		"{'op':'store-swap','key':'key/%s','version':0,'value':"
		"{'id':'%s','secret':'%s','put':['*'],'take':['*']%s}}",
		key->id, key->id, key->secret,
		manages ? ",'manage':['*']" : ""));
	for (unsigned i = 0; i < SIM_VALUES; i++) {
		if (strstr(sim->value_keys[i], key->id) != NULL)
			return sim->versions[SIM_RINGS_MAX + 1 + i];
	}
	sim_fail(sim, "the registry lacks a new key");
}

struct program *cast(unsigned place, void (*work)(struct program *),
		     enum queue queue)
{
	static const unsigned timeouts_ms[] = { 300, 2000, 10000, 60000 };
	struct program *p = &programs[place];

	assert_false(program_runs(p));
	*p = (struct program){ .name = names[place],
			       .work = work,
			       .queue = queue,
			       .access = &keys[0],
			       .lease_ns = HOUR_NS };
	p->address = os_dice(ADDRESSES);
	p->node = any_node();
	p->timeout_ns = PETAL_MS(DRAW(timeouts_ms));
	os_host(SIM_NODES + 1 + place)->is_proxied = os_dice(3) == 0;
	os_host(SIM_NODES + 1 + place)->window_bytes = 0;
	return p;
}

static void dismiss(struct program *p)
{
	p->is_ending = true;
	if (p->process != NULL)
		os_kill(p->process);
}

/* @shunned: a node that the feeder does not depend on, or 0 */
static void feed(enum queue queue, unsigned count, uint32_t shunned)
{
	struct program *p = cast(FEEDER, program_produce, queue);

	p->wanted = count;
	p->timeout_ns = STALL_NS;
	if (p->node == shunned)
		p->node = 1 + p->node % sim_current->options.nodes;
	program_start(p);
}

/* The beginning. */

static void create_rings(void)
{
	struct sim_shape shape = { 0 };
	uint32_t node = any_node();

	shape.least = os_dice(3) == 0 ? PETAL_LEVEL_DISK2 : PETAL_LEVEL_MEM2;
	shape.data_bytes = PETAL_LOG_DATA_BYTES_MIN << os_dice(3);
	shape.slots = os_dice(4) == 0 ? 8 : 64;
	shape.has_ids = os_dice(4) == 0;
	shape.is_sparse = os_dice(4) == 0;
	sim_create(sim_current, node, &shape);
	sim_create(sim_current, node,
		   &(struct sim_shape){ .least = shape.least,
					.slots = SLOTS,
					.data_bytes =
						2 * PETAL_LOG_DATA_BYTES_MIN });
}

static void cast_pipeline(void)
{
	static const unsigned growths[] = { 0, 10, 100, 1000, 1000 };
	static const unsigned leases_s[] = { 2, 20, 3600, 3600 };
	static const unsigned pauses_ms[] = { 1, 30, 200 };
	unsigned growth = DRAW(growths);
	struct program *p;

	for (unsigned i = PRODUCER; i < WORKER; i++) {
		p = cast(i, program_produce, JOBS);
		p->wanted = UINT_MAX;
		p->pause_ns = PETAL_MS(200) << os_dice(3);
		p->is_careless = os_dice(2) == 0;
	}
	for (unsigned i = WORKER; i <= CONSUMER; i++) {
		p = cast(i, program_consume, i == CONSUMER ? RESULTS : JOBS);
		p->growth = growth;
		p->lease_ns = PETAL_S(DRAW(leases_s));
		p->pause_ns = PETAL_MS(DRAW(pauses_ms));
		/* Detached leases outlive a killed worker, so they must be short. */
		p->takes_batches =
			uses_key_batches()
				? i != WORKER
				: p->lease_ns == PETAL_S(2) &&
					  sim_current->options.seed % 2 == 0;
		p->is_careless = os_dice(2) == 0;
	}
	for (unsigned i = INSPECTOR; i < PROBE; i++) {
		p = cast(i, program_inspect, JOBS);
		p->pause_ns = PETAL_S(1);
		p->timeout_ns = PETAL_MS(100);
	}
}

static void begin(uint64_t seed)
{
	uint64_t bits = petal_test_random(&(uint64_t){ seed });

	sim_open(&(struct sim_options){ .seed = seed,
					.draws_ways = true,
					.nodes = bits % 4 == 0 ? 4 : 3,
					.keeps = bits >> 8 & 1,
					.heartbeat_ns = PETAL_MS(100),
					.journal_bytes = 4u << 20,
					.checks_sleepers = bits >> 31 & 1,
					.service = &petald_service });
	os_latency_ns = PETAL_US(200) << 2 * os_dice(3);
	create_rings();
	add_key(false);
	faults_supervise();
	feed(STOCK, TOKENS, 0);
	SIM_EXPECT(sim_current,
		   AWAIT(!program_runs(&programs[FEEDER]), PETAL_S(5)),
		   "a healthy cluster takes no messages: %s",
		   petal_client_why(programs[FEEDER].client));
	cast_pipeline();
	for (unsigned i = 0; i < ADDRESSES; i++) {
		struct program *p = cast(PROBE + i, program_consume, STOCK);

		p->address = i;
		p->pause_ns = PETAL_S(1);
		p->lease_ns = PETAL_MS(1200);
	}
	sim_run(sim_current, PETAL_MS(200));
}

/* Random faults. */

static void end_fault(void *arg, const void *bytes, size_t length)
{
	(void)length;
	faults_on--;
	fault_set(arg, (unsigned)sim_word(bytes), false);
}

void fault_inflict(const struct fault *fault, unsigned target)
{
	static const unsigned most_ms[] = { 50, 500, 500, 2000, 5000, 14000 };

	faults_on++;
	fault_set(fault, target, true);
	sim_after(sim_current, os_dice(PETAL_MS(DRAW(most_ms))), end_fault,
		  (void *)fault, target);
}

static void begin_fault(void)
{
	const struct fault *fault = &faults[deck.at[os_dice(deck.count)]];
	unsigned target = sim_member(sim_current, sharding_any(), 0);

	if (fault->kind == FAULT_PROGRAM)
		target = (unsigned)os_dice(INSPECTOR);
	else if (os_dice(4) == 0)
		target = any_node();
	fault_inflict(fault, target);
}

/* Returns in the instant in which a program gets a message. */
static bool await_delivery(const struct program *p, uint64_t for_ns)
{
	uint64_t end_ns = os_now_ns() + for_ns;
	unsigned before;

	do
		before = p->held_count;
	while (petal_kernel_step(sim_current->kernel, end_ns) &&
	       p->held_count <= before);
	return p->held_count > before;
}

void end_faults(void)
{
	assert_true(AWAIT(faults_on == 0, STALL_NS));
	sim_tell(sim_current, "* the faults are over");
}

void play_faults(unsigned steps)
{
	uint64_t gap_ns = PETAL_MS(500) << os_dice(3);

	while (deck.count < 16) {
		for (unsigned i = 0; faults[i].name != NULL; i++) {
			for (unsigned n = os_dice(2) ? faults[i].weight : 0;
			     n > 0; n--)
				*SIM_PUSH(deck) = i;
		}
	}
	if (sharding.is_on)
		sharding_disturb(steps);
	while (sim_current->steps < steps) {
		sim_run(sim_current, os_dice(gap_ns));
		if (os_dice(2) == 0 &&
		    await_delivery(&programs[WORKER], gap_ns))
			sim_run(sim_current,
				os_dice(2) == 0 ? 0
						: os_dice(8 * os_latency_ns));
		begin_fault();
	}
	for (unsigned i = PRODUCER; i < INSPECTOR; i++) {
		programs[i].wanted = 0;
		programs[i].pause_ns = programs[i].compute_ns = 0;
	}
	if (sharding.is_on)
		sharding_end();
	end_faults();
	if (sharding.is_on)
		sharding_settle();
}

/* The drain. */

static bool has_stalled(uint64_t since_ns)
{
	const struct item *item;

	if (os_now_ns() < since_ns + STALL_NS ||
	    os_now_ns() < judge_progress_ns() + STALL_NS)
		return false;
	item = judge_waiting(judge_waiting(RESULTS) ? RESULTS : JOBS);
	return !judge(false, "stall", "the pipeline stands still at message %u",
		      item == NULL ? 0 : item->number);
}

static bool drain(void)
{
	uint64_t since_ns = os_now_ns();

	while (!AWAIT(!program_runs(&programs[PRODUCER]) &&
			      !program_runs(&programs[PRODUCER + 1]),
		      PETAL_S(1))) {
		if (has_stalled(since_ns))
			return false;
	}
	/* A put with an unknown outcome may still arrive. */
	do {
		for (enum queue queue = JOBS; queue <= RESULTS; queue++) {
			uint64_t asked_ns = os_now_ns();

			while (!AWAIT(judge_drained_ns(queue) > asked_ns,
				      PETAL_S(1))) {
				if (has_stalled(since_ns))
					return false;
			}
		}
	} while ((judge_waiting(JOBS) || judge_waiting(RESULTS)) &&
		 !has_stalled(since_ns));
	judge_end();
	return true;
}

/* Single faults. */

static bool await_health(void)
{
	uint64_t since_ns;

	assert_whole(sim_current, 0);
	assert_whole(sim_current, 1);
	sim_run(sim_current, PETAL_S(1));
	since_ns = os_now_ns();
	for (struct program *p = &programs[PROBE]; p < &programs[FEEDER]; p++) {
		bool is_served = AWAIT(p->served_ns > since_ns, STALL_NS);

		if (!judge(is_served, "stall",
			   "%s does not reach a healthy cluster: %s", p->name,
			   petal_client_why(p->client)))
			return false;
	}
	return true;
}

/* No probe waits for longer than @most_ns from now on, unless its own node is at fault. */
static void watch_probes(const struct fault *fault, uint32_t node,
			 uint64_t most_ns)
{
	uint64_t end_ns = os_now_ns() + most_ns + PETAL_S(2);

	for (sim_run(sim_current, most_ns); os_now_ns() < end_ns;
	     sim_run(sim_current, PETAL_MS(5))) {
		for (unsigned i = PROBE; i < FEEDER; i++) {
			const struct program *p = &programs[i];

			if (program_host(p)->id != node && p->waits_ns != 0)
				judge(os_now_ns() < p->waits_ns + most_ns,
				      fault->kind == FAULT_FRONT ? "detour"
								 : "progress",
				      "%s waits too long after '%s' at n%u: %s",
				      p->name, fault->name, node,
				      petal_client_why(p->client));
		}
	}
}

/* A worker for TASKS, which does not depend on @node. The holder learns of other fronts in time. */
static struct program *hire(unsigned place, uint32_t node)
{
	struct program *p = cast(place, program_consume, TASKS);

	if (p->node == node &&
	    p->address >= (place == HOLDER ? BY_DIRECTORY : BY_HOST))
		p->node = 1 + node % sim_current->options.nodes;
	p->timeout_ns = STALL_NS;
	return p;
}

static bool finish_trial(enum queue queue)
{
	bool is_done = AWAIT(!program_runs(&programs[FEEDER]) &&
				     judge_waiting(queue) == NULL,
			     STALL_NS);

	dismiss(&programs[HOLDER]);
	dismiss(&programs[RIVAL]);
	return judge(is_done, "stall", "a task is never done");
}

static const struct fault *draw_fault(unsigned last_kind)
{
	unsigned count = 0;

	while (faults[count].kind <= last_kind)
		count++;
	return &faults[os_dice(count)];
}

const struct fault *find_fault(const char *name)
{
	const struct fault *fault = faults;

	while (strcmp(fault->name, name) != 0)
		fault++;
	return fault;
}

static void await_failover(uint32_t node)
{
	SIM_EXPECT(sim_current,
		   AWAIT(sim_primary(sim_current, 1) != 0 &&
				 sim_primary(sim_current, 1) != node,
			 STALL_NS),
		   "r1 gets no new primary");
}

/* The primary fails. Clients follow, and a worker that computes meanwhile keeps its key. */
static bool try_failover(void)
{
	const struct fault *fault = draw_fault(FAULT_FRONT);
	uint32_t node = sim_primary(sim_current, 1);
	struct program *holder = hire(HOLDER, node);

	holder->compute_ns = PETAL_S(os_dice(2) == 0 ? 3 : 20);
	feed(TASKS, 2, 0);
	if (!judge(await_delivery(holder, DEAD_HOST_NS), "stall",
		   "a task is not handed out"))
		return false;
	hire(RIVAL, node);
	if (os_dice(4) == 0)
		fault_set(find_fault("reset connections"), HOLDER, true);
	if (os_dice(2) == 0)
		sim_run(sim_current, os_dice(PETAL_S(3)));
	fault_set(fault, node, true);
	if (fault->kind == FAULT_FAILOVER) {
		await_failover(node);
		met->timed_failovers++;
	}
	watch_probes(fault, node,
		     fault->kind == FAULT_FAILOVER ? FAILOVER_NS : DETOUR_NS);
	met->lasting_leases += holder->held_count > 0;
	AWAIT(holder->held_count == 0, PETAL_S(20));
	fault_set(fault, node, false);
	/* The take of a half-closed connection would get the task of the next trial. */
	os_reset(os_host(node));
	return finish_trial(TASKS);
}

/* Lets a program reach no other node than its first one. */
static void confine(const struct program *p, bool is_on)
{
	for (uint32_t id = 1; id <= SIM_NODES; id++)
		program_host(p)->drops[id] = is_on && id != p->node;
}

/*
 * A message is put at the new primary. A consumer that has only waited gets it at once. Another
 * one is left with the old primary, which must not call its queue empty.
 */
static bool try_deposed(void)
{
	const struct fault *fault =
		os_dice(2) == 0 ? draw_fault(FAULT_FAILOVER)
				: find_fault("cut from the other nodes");
	uint32_t node = sim_primary(sim_current, 1);
	struct program *waiter = hire(HOLDER, node);
	struct program *taker = cast(RIVAL, program_sample, STOCK);

	waiter->compute_ns = PETAL_S(2);
	taker->address = BY_HOST;
	taker->node = node;
	taker->timeout_ns = PETAL_MS(100);
	taker->pause_ns = PETAL_MS(300);
	taker->lease_ns = PETAL_MS(500);
	confine(taker, true);
	sim_run(sim_current, PETAL_MS(500) + os_dice(PETAL_S(1)));
	fault_set(fault, node, true);
	await_failover(node);
	feed(TASKS, 1, node);
	judge(await_delivery(waiter, FAILOVER_NS), "progress",
	      "holder waits too long for a message after '%s' at n%u",
	      fault->name, node);
	met->timed_failovers++;
	sim_run(sim_current, PETAL_S(2));
	fault_set(fault, node, false);
	confine(taker, false);
	return finish_trial(TASKS);
}

/* An idle primary is cut off, and knows nothing of the messages that its successor gets. */
static bool try_idle_primary(void)
{
	uint32_t node = sim_primary(sim_current, 0);
	struct program *inspector = cast(RIVAL, program_inspect, JOBS);

	if (os_dice(4) != 0)
		inspector->address = BY_DIRECTORY;
	inspector->node = node;
	inspector->timeout_ns = inspector->pause_ns = PETAL_MS(100);
	sim_run(sim_current, PETAL_MS(500));
	sim_isolate(sim_current, node, true);
	feed(RESULTS, 3, node);
	sim_run(sim_current, PETAL_S(3));
	sim_isolate(sim_current, node, false);
	cast(HOLDER, program_consume, RESULTS);
	return finish_trial(RESULTS);
}

/* A worker's own node restarts, becomes the primary, and loses its front during a job. */
static bool try_own_node(void)
{
	const struct fault *fault = find_fault("SIGSTOP for the front");
	uint32_t old = sim_primary(sim_current, 1);
	uint32_t node = sim_member(sim_current, 1, 1);
	struct program *holder = hire(HOLDER, 0);

	holder->address = BY_DIRECTORY;
	holder->node = node;
	holder->compute_ns = PETAL_S(1);
	sim_run(sim_current, PETAL_MS(500));
	sim_kill(sim_current, node, SIM_PROCESS);
	if (!await_health())
		return false;
	assert_ok(sim_order(sim_current, old,
			    "{'op':'ring-move','name':'r1','primary':%u}",
			    node));
	feed(TASKS, 2, 0);
	judge(await_delivery(holder, FAILOVER_NS), "progress",
	      "holder waits too long for a message after a move to its node");
	hire(RIVAL, node);
	fault_set(fault, node, true);
	sim_run(sim_current, PETAL_S(3));
	fault_set(fault, node, false);
	return finish_trial(TASKS);
}

/*
 * The primary fails while a worker tries a keyed message again and again. The worker has just
 * released it, or shares the primary's memory and is anywhere in a call.
 */
static bool try_retry(void)
{
	const struct fault *fault = find_fault(
		os_dice(3) == 0 ? "planned move" : "SIGKILL for petald");
	struct program *holder;
	uint64_t end_ns;
	uint32_t node;

	/* The last trial may have left the queue with an owner. */
	if (programs[HOLDER].is_owner || programs[RIVAL].is_owner)
		sim_run(sim_current, DEAD_HOST_NS);
	node = sim_primary(sim_current, 1);
	holder = hire(HOLDER, node);
	holder->work = program_retry;
	holder->compute_ns = PETAL_MS(300);
	if (os_dice(2) == 0) {
		holder->address = BY_DIRECTORY;
		holder->node = node;
		holder->compute_ns = 0;
	}
	feed(TASKS, 1, 0);
	if (!judge(await_delivery(holder, DEAD_HOST_NS), "stall",
		   "a task is not handed out"))
		return false;
	end_ns = os_now_ns() + FAILOVER_NS;
	while (holder->held_count > 0 &&
	       petal_kernel_step(sim_current->kernel, end_ns))
		continue;
	if (holder->compute_ns == 0)
		sim_run(sim_current, os_dice(PETAL_MS(10)));
	fault_set(fault, node, true);
	await_failover(node);
	fault_set(fault, node, false);
	judge(await_delivery(holder, PETAL_LASTING_GRACE_NS / 2), "retry",
	      "a key waits for a lease that nobody has, after '%s' at n%u",
	      fault->name, node);
	holder->is_ending = true;
	hire(RIVAL, 0);
	return finish_trial(TASKS);
}

/* A worker's own node names another primary, while the answer to its take is in flight. */
static bool try_move_during_take(void)
{
	uint32_t node = sim_primary(sim_current, 1);
	struct program *holder = hire(HOLDER, node), *feeder;

	holder->address = BY_DIRECTORY;
	holder->node = sim_member(sim_current, 1, 1 + (unsigned)os_dice(2));
	holder->compute_ns = PETAL_S(1);
	sim_run(sim_current, PETAL_S(1));
	os_host(node)->drops[holder->node]++;
	feeder = cast(FEEDER, program_produce, TASKS);
	feeder->address = BY_DIRECTORY;
	feeder->node = node;
	feeder->wanted = 1;
	feeder->timeout_ns = STALL_NS;
	program_start(feeder);
	assert_true(AWAIT(!program_runs(feeder), STALL_NS));
	/* The move begins after 100 ms, TCP resends after 200 ms, and the client waits for 100. */
	sim_run(sim_current, PETAL_MS(30));
	os_host(node)->drops[holder->node]--;
	fault_set(find_fault("planned move"), node, true);
	await_failover(node);
	judge(AWAIT(holder->held_count > 0, PETAL_LASTING_GRACE_NS / 2),
	      "retry",
	      "a key waits for a take that was in flight during a move");
	return finish_trial(TASKS);
}

/* A front no longer hears a client, but still ends its waits. judge_call() has the rule. */
static void try_one_way(void)
{
	uint32_t node = sim_primary(sim_current, 1);
	struct program *p = cast(HOLDER, program_look_beside_takes, TASKS);

	p->address = BY_LIST;
	p->node = node;
	p->timeout_ns = p->pause_ns = PETAL_MS(300);
	program_start(p);
	sim_run(sim_current, PETAL_MS(500) + os_dice(PETAL_S(1)));
	program_host(p)->is_mute = true;
	sim_run(sim_current, DETOUR_NS);
	program_host(p)->is_mute = false;
	judge(AWAIT(!program_runs(p), STALL_NS), "stall",
	      "calls do not end after a one-way cut");
}

/* The only node of a worker's address stays away during a long job. */
static bool try_lost_node(void)
{
	static const char *const ends[] = { "SIGKILL for petald",
					    "SIGTERM for petald",
					    "SIGSTOP for petald" };
	const struct fault *fault = find_fault(DRAW(ends));
	uint32_t node = sim_primary(sim_current, 1);
	struct program *holder = hire(HOLDER, 0);

	holder->address = BY_DIRECTORY;
	holder->node = node;
	holder->compute_ns = PETAL_S(5);
	feed(TASKS, 2, 0);
	if (!judge(await_delivery(holder, DEAD_HOST_NS), "stall",
		   "a task is not handed out"))
		return false;
	if (os_dice(2) == 0)
		sim_run(sim_current, os_dice(PETAL_S(4)));
	fault_set(fault, node, true);
	judge(!await_delivery(hire(RIVAL, node), DEAD_HOST_NS), "key",
	      "rival gets the key of holder after '%s' at n%u", fault->name,
	      node);
	fault_set(fault, node, false);
	return finish_trial(TASKS);
}

/*
 * Waits for a dead host's lease or queue. A failover on the way must not prolong that. But it may
 * come after the lease has returned, and cut off the answer with the heir's own lease. The new
 * primary cannot tell that from a worker that has its message, and waits for the grace time. The
 * count of deliveries proves this case.
 */
static bool await_return(const struct program *heir, uint64_t died_ns)
{
	uint64_t end_ns = died_ns + DEAD_HOST_NS;
	uint64_t fails_ns = died_ns + os_dice(PETAL_S(12)), graced_ns = 0;

	if (os_dice(3) != 0 && os_now_ns() < fails_ns &&
	    !AWAIT(heir->held_count > 0 || heir->is_owner,
		   fails_ns - os_now_ns())) {
		uint32_t node = sim_primary(sim_current, 1);
		const struct fault *fault =
			find_fault(os_dice(2) == 0 ? "planned move"
						   : "SIGKILL for petald");

		fault_set(fault, node, true);
		await_failover(node);
		fault_set(fault, node, false);
		graced_ns = os_now_ns() + PETAL_LASTING_GRACE_NS + PETAL_S(1);
	}
	if (AWAIT(heir->held_count > 0 || heir->is_owner, end_ns - os_now_ns()))
		return true;
	return os_now_ns() < graced_ns &&
	       AWAIT(heir->held_count > 0, graced_ns - os_now_ns()) &&
	       heir->held[0].redelivered == 2;
}

/* A worker's host loses power, while the worker has a message or waits for one. */
static bool try_dead_host(void)
{
	struct program *holder = hire(HOLDER, 0);
	bool is_waiting = os_dice(2) == 0;
	uint32_t node = sim_primary(sim_current, 1);
	struct program *rival;
	uint64_t died_ns;

	holder->address = os_dice(BY_DIRECTORY);
	holder->compute_ns = HOUR_NS;
	if (!is_waiting)
		feed(TASKS, 1, 0);
	sim_run(sim_current, PETAL_MS(500) + os_dice(PETAL_S(3)));
	/* The lease may be one of an earlier epoch. */
	if (os_dice(3) == 0) {
		fault_set(find_fault("planned move"), node, true);
		await_failover(node);
		sim_run(sim_current, os_dice(PETAL_S(3)));
	}
	sim_tell(sim_current, "* the host of the holder loses its power");
	os_power_off(program_host(holder));
	dismiss(holder);
	met->dead_hosts++;
	if (is_waiting) {
		sim_run(sim_current, os_dice(PETAL_S(8)));
		feed(TASKS, 1, 0);
	}
	died_ns = os_now_ns();
	rival = hire(RIVAL, 0);
	rival->address = BY_LIST;
	rival->compute_ns = PETAL_S(1);
	return judge(await_return(rival, died_ns), "dead host",
		     "the lease of a dead host does not return") &&
	       finish_trial(TASKS);
}

/* The same, after an unread answer has closed the worker's TCP window. */
static bool try_closed_window(void)
{
	struct program *holder = hire(HOLDER, 0), *rival;

	holder->address = os_dice(BY_DIRECTORY);
	holder->unread_ns = HOUR_NS;
	sim_run(sim_current, PETAL_S(1));
	program_host(holder)->window_bytes = 100;
	feed(TASKS, 1, 0);
	sim_run(sim_current, PETAL_S(1));
	rival = hire(RIVAL, 0);
	judge(!await_delivery(rival, os_dice(PETAL_S(30))), "lease",
	      "a worker that does not read loses its lease");
	sim_tell(sim_current, "* the host of the holder loses its power");
	os_power_off(program_host(holder));
	dismiss(holder);
	met->dead_hosts++;
	return judge(await_delivery(rival, DEAD_HOST_NS), "dead host",
		     "the lease of a dead host with a closed window does not return") &&
	       finish_trial(TASKS);
}

static void fail_over(uint32_t node)
{
	const struct fault *fault = draw_fault(FAULT_FAILOVER);

	fault_set(fault, node, true);
	await_failover(node);
	fault_set(fault, node, false);
}

/* The answer to a take lies unread during a failover, perhaps until a rival has the key. */
static bool try_prefetch(void)
{
	uint32_t node = sim_primary(sim_current, 1);
	struct program *holder;

	feed(TASKS, 2, 0);
	sim_run(sim_current, PETAL_MS(500));
	holder = hire(HOLDER, node);
	holder->unread_ns = PETAL_S(os_dice(3) == 0 ? 4 : 14);
	sim_run(sim_current, PETAL_S(1));
	fail_over(node);
	hire(RIVAL, 0)->compute_ns = PETAL_S(4);
	return finish_trial(TASKS);
}

/* The next primary finds more ready messages before a leased one than it has slots. */
static bool try_full_table(void)
{
	uint32_t node = sim_primary(sim_current, 1);
	struct program *holder = hire(HOLDER, node);

	holder->compute_ns = PETAL_S(5);
	feed(TASKS, SLOTS + 1, 0);
	programs[FEEDER].delay_ns = PETAL_S(2);
	assert_true(AWAIT(!program_runs(&programs[FEEDER]), STALL_NS));
	feed(TASKS, 2, 0);
	sim_run(sim_current, PETAL_S(3));
	fail_over(node);
	return finish_trial(TASKS);
}

/* The last message of a batch keeps its lease through a failover, while the others return. */
static bool try_batch(void)
{
	uint32_t node = sim_primary(sim_current, 1);
	struct program *holder, *rival;

	feed(TASKS, os_dice(2) == 0 ? HELD_MAX + 2 : SLOTS, 0);
	assert_true(AWAIT(!program_runs(&programs[FEEDER]), STALL_NS));
	holder = hire(HOLDER, node);
	holder->work = program_keep_last;
	holder->takes_batches = true;
	holder->compute_ns = PETAL_S(5);
	/* A release that the next primary misses holds up the key for so long. */
	holder->lease_ns = PETAL_S(20);
	if (!judge(await_delivery(holder, DEAD_HOST_NS) &&
			   holder->held_count == HELD_MAX,
		   "stall", "a batch is not handed out"))
		return false;
	rival = hire(RIVAL, node);
	rival->takes_batches = os_dice(2) == 0;
	rival->lease_ns = PETAL_S(20);
	sim_run(sim_current,
		os_dice(os_dice(2) == 0 ? PETAL_MS(20) : PETAL_S(2)));
	fail_over(node);
	return finish_trial(TASKS);
}

/* An owner keeps its queue through a failover, and a standby gets it soon after its death. */
static bool try_owner(void)
{
	uint32_t node = sim_primary(sim_current, 1);
	struct program *owner = hire(HOLDER, node), *standby;
	uint64_t most_ns = DEAD_HOST_NS;

	owner->work = program_own;
	if (os_dice(2) == 0) {
		owner->lease_ns = PETAL_S(2);
		most_ns = owner->lease_ns + FAILOVER_NS;
	} else {
		owner->compute_ns = os_dice(PETAL_S(30));
	}
	if (!judge(AWAIT(owner->is_owner, DETOUR_NS), "stall",
		   "a free queue gets no owner"))
		return false;
	standby = hire(RIVAL, node);
	standby->work = program_own;
	if (most_ns == DEAD_HOST_NS)
		standby->address = BY_LIST;
	sim_run(sim_current, PETAL_MS(500));
	fail_over(node);
	sim_run(sim_current, os_dice(most_ns));
	if (owner->address != BY_DIRECTORY && os_dice(2) == 0)
		os_power_off(program_host(owner));
	sim_tell(sim_current, "* the owner dies");
	dismiss(owner);
	if (!judge(most_ns == DEAD_HOST_NS ? await_return(standby, os_now_ns())
					   : AWAIT(standby->is_owner, most_ns),
		   "owner",
		   "the standby does not get the queue of a dead owner"))
		return false;
	/* The message ends the standby's take, and the standby then closes its client. */
	standby->is_ending = true;
	feed(TASKS, 1, 0);
	AWAIT(!program_runs(standby), STALL_NS);
	return finish_trial(TASKS);
}

/* An owner's take is lost with its connection, and the next one must not pass it. */
static bool try_lost_take(void)
{
	uint32_t node = sim_primary(sim_current, 1);
	struct program *owner = hire(HOLDER, 0);
	struct os_host *host;
	bool is_done;

	owner->address = BY_LIST;
	owner->work = program_own;
	host = program_host(owner);
	sim_run(sim_current, PETAL_S(2));
	host->drops[node]++;
	os_host(node)->drops[host->id]++;
	sim_run(sim_current, os_dice(PETAL_S(6)));
	feed(TASKS, 3, 0);
	programs[FEEDER].delay_ns = 1;
	is_done = finish_trial(TASKS);
	host->drops[node]--;
	os_host(node)->drops[host->id]--;
	return is_done;
}

/* A front hangs, answers a take, and hangs again. judge_call() limits the sum of these waits. */
static bool try_two_hangs(void)
{
	const struct fault *fault = find_fault("SIGSTOP for the front");
	uint32_t node = sim_primary(sim_current, 1);
	struct program *holder = cast(HOLDER, program_consume, TASKS), *feeder;

	holder->address = BY_HOST;
	holder->node = node;
	holder->timeout_ns = PETAL_MS(300);
	sim_run(sim_current, PETAL_S(1));
	fault_set(fault, node, true);
	feeder = cast(FEEDER, program_produce, TASKS);
	feeder->address = BY_DIRECTORY;
	feeder->node = node;
	feeder->wanted = 1;
	feeder->timeout_ns = STALL_NS;
	program_start(feeder);
	sim_run(sim_current, PETAL_S(2) + os_dice(PETAL_S(1)));
	fault_set(fault, node, false);
	sim_run(sim_current, os_dice(4 * os_latency_ns));
	fault_set(fault, node, true);
	sim_run(sim_current, PETAL_S(6));
	fault_set(fault, node, false);
	/* Only a drain tells the judge what an acknowledgement without an answer has done. */
	cast(RIVAL, program_drain, TASKS);
	return finish_trial(TASKS);
}

/* A proxy closes the connection of a worker that computes. The worker keeps its key. */
static bool try_proxy(void)
{
	struct program *holder = hire(HOLDER, 0);

	holder->address = BY_LIST;
	holder->compute_ns = PETAL_S(3);
	program_host(holder)->is_proxied = true;
	feed(TASKS, 2, 0);
	if (!judge(await_delivery(holder, DEAD_HOST_NS), "stall",
		   "a task is not handed out"))
		return false;
	hire(RIVAL, 0);
	fault_set(find_fault("reset connections"), HOLDER, true);
	return finish_trial(TASKS);
}

/* All nodes restart from their disks, while a put lies in the primary's memory. */
static bool try_restart(void)
{
	struct sim *sim = sim_current;
	struct program *feeder = cast(FEEDER, program_produce_later, TASKS);
	uint64_t end_ns = os_now_ns() + STALL_NS;

	feeder->address = BY_DIRECTORY;
	feeder->node = sim_primary(sim, 1);
	feeder->wanted = 1;
	feeder->compute_ns = PETAL_MS(100);
	feeder->timeout_ns = STALL_NS;
	program_start(feeder);
	while (feeder->wanted > 0 && petal_kernel_step(sim->kernel, end_ns))
		continue;
	if (os_dice(2) == 0)
		sim_run(sim, os_dice(PETAL_US(500)));
	for (uint32_t id = 1; id <= sim->options.nodes; id++) {
		sim_kill(sim, id, SIM_PROCESS);
		sim_keeper_end(&sim->nodes[id]);
	}
	hire(HOLDER, 0);
	return finish_trial(TASKS);
}

/* A key is revoked, and one node does not hear of it. judge_call() has the rule. */
static bool try_revocation(void)
{
	struct sim *sim = sim_current;
	uint64_t version = add_key(false);
	struct access_key *key = &keys[key_count - 1];
	uint32_t leader = sim->leader, node;

	do
		node = any_node();
	while (node == leader);
	for (unsigned i = HOLDER; i <= RIVAL; i++) {
		struct program *p = cast(i, program_consume, STOCK);

		p->address = BY_HOST;
		p->node = node;
		p->access = key;
		p->pause_ns = p->lease_ns = p->timeout_ns = PETAL_S(1);
	}
	judge(AWAIT(programs[HOLDER].served_ns != 0, DETOUR_NS), "stall",
	      "a new key does not work");
	sim_cut(sim, node, leader, true);
	key->revoked_ns = os_now_ns();
	assert_ok(sim_order(
		sim, leader,
		"{'op':'store-swap','key':'key/%s','version':%" PRIu64 "}",
		key->id, version));
	met->revoked_keys++;
	/* One client keeps its connection, and the other one starts again and again. */
	for (unsigned i = 0; i < 7; i++) {
		sim_run(sim, PETAL_S(2));
		os_kill(programs[RIVAL].process);
	}
	sim_cut(sim, node, leader, false);
	return finish_trial(TASKS);
}

/* Histories of states. Callers take the places of the producers. */

static void create_actors(uint64_t seed)
{
	uint64_t bits = petal_test_random(&(uint64_t){ seed });
	struct sim_shape shape = { .has_state = true };
	unsigned times;

	sim_open(&(struct sim_options){
		.seed = seed,
		.draws_ways = true,
		.nodes = bits % 4 == 0 ? 4 : 3,
		.keeps = bits >> 8 & 1,
		.spills = bits >> 9 & 1,
		.checks_sleepers = bits >> 31 & 1,
		.heartbeat_ns = PETAL_MS(100),
		.journal_bytes = (bits >> 10 & 1 ? 4u : 1u) << 20,
		.quiet_ns = PETAL_S(3),
		.service = &petald_service });
	os_latency_ns = PETAL_US(200) << 2 * os_dice(3);
	times = 1u << os_dice(3);
	shape.least = os_dice(3) == 0 ? PETAL_LEVEL_DISK2 : PETAL_LEVEL_MEM2;
	shape.data_bytes = PETAL_LOG_DATA_BYTES_MIN * times;
	shape.slots = os_dice(4) == 0 ? 8 : 64;
	shape.is_sparse = os_dice(4) == 0;
	shape.grows = os_dice(3) == 0;
	sim_create(sim_current, any_node(), &shape);
	sim_create(sim_current, any_node(),
		   &(struct sim_shape){ .least = shape.least });
	/* A key has at most 448 bytes, so the states stay just below their budget. */
	/* Only the larger journal lets each ring grow beyond its full size. */
	states_begin(16 * times,
		     (shape.grows && (bits >> 10 & 1) ? 90 : 30) * times);
	add_key(false);
	faults_supervise();
}

static void cast_actors(void)
{
	static const unsigned pauses_ms[] = { 1, 5, 50 };
	struct program *p = cast(FEEDER, states_load, JOBS);

	program_start(p);
	SIM_EXPECT(sim_current, AWAIT(!program_runs(p), STALL_NS),
		   "a healthy cluster takes no states: %s",
		   petal_client_why(p->client));
	for (unsigned i = PRODUCER; i <= CONSUMER; i++) {
		p = cast(i,
			 i < WORKER     ? states_call
			 : i < CONSUMER ? states_work
					: states_read,
			 JOBS);
		p->wanted = UINT_MAX;
		p->pause_ns = PETAL_MS(
			i < WORKER || i == CONSUMER ? 100 : DRAW(pauses_ms));
		p->lease_ns = PETAL_S(os_dice(2) == 0 ? 2 : 20);
		p->is_careless = os_dice(2) == 0;
	}
	cast(INSPECTOR, states_audit, JOBS)->pause_ns = PETAL_S(2);
	sim_run(sim_current, PETAL_MS(200));
}

static bool await_rest(void)
{
	uint64_t since_ns;

	for (unsigned i = PRODUCER; i < WORKER; i++)
		programs[i].wanted = 0;
	programs[CONSUMER].pause_ns = PETAL_S(1);
	if (!judge(AWAIT(!program_runs(&programs[PRODUCER]) &&
				 !program_runs(&programs[PRODUCER + 1]),
			 2 * STALL_NS),
		   "stall", "a caller does not end"))
		return false;
	since_ns = os_now_ns();
	return judge(AWAIT(states_rest_since(since_ns), 2 * STALL_NS), "stall",
		     "a message gets no turn, or an answer does not expire");
}

/* The primary fails. A reader that is left with it must not get old states. */
static bool try_stale_read(void)
{
	const struct fault *fault =
		os_dice(2) == 0 ? draw_fault(FAULT_FAILOVER)
				: find_fault("cut from the other nodes");
	struct program *reader = cast(RIVAL, states_read, JOBS);
	struct program *caller = cast(PRODUCER, states_call, JOBS);
	uint32_t node;

	assert_whole(sim_current, 0);
	assert_whole(sim_current, 1);
	node = sim_primary(sim_current, 0);
	reader->address = os_dice(2) == 0 ? BY_HOST : BY_DIRECTORY;
	reader->node = node;
	reader->timeout_ns = reader->pause_ns = PETAL_MS(100);
	caller->address = BY_LIST;
	caller->wanted = UINT_MAX;
	caller->pause_ns = PETAL_MS(50);
	if (reader->address == BY_HOST)
		confine(reader, true);
	sim_run(sim_current, PETAL_MS(500));
	/* Turns end just after the fault, and the reader looks at their states at once. */
	for (unsigned i = WORKER; i < CONSUMER; i++)
		programs[i].compute_ns = PETAL_MS(200);
	reader->pause_ns = 0;
	sim_run(sim_current, PETAL_MS(200));
	fault_set(fault, node, true);
	sim_run(sim_current, PETAL_MS(300));
	reader->pause_ns = PETAL_MS(100);
	sim_run(sim_current, PETAL_MS(3700));
	fault_set(fault, node, false);
	if (reader->address == BY_HOST)
		confine(reader, false);
	dismiss(reader);
	return await_rest();
}

/* A waiting get hears of its value at once. */
static bool try_answer(void)
{
	struct program *caller;

	assert_whole(sim_current, 0);
	sim_run(sim_current, DETOUR_NS);
	caller = cast(PRODUCER, states_call, JOBS);
	caller->wanted = 1;
	program_start(caller);
	return judge(AWAIT(caller->served_ns != 0, PETAL_S(2)), "progress",
		     "a caller waits too long for its answer") &&
	       await_rest();
}

/* All hosts lose their power at once. */
static bool try_blackout(void)
{
	struct program *caller = cast(PRODUCER, states_call, JOBS);

	caller->wanted = UINT_MAX;
	caller->pause_ns = PETAL_MS(10);
	sim_run(sim_current, PETAL_MS(200) + os_dice(PETAL_MS(500)));
	for (uint32_t id = 1; id <= sim_current->options.nodes; id++) {
		os_power_off(os_host(id));
		sim_kill(sim_current, id, SIM_POWER);
	}
	return await_rest();
}

void states_history_run(uint64_t seed, unsigned steps)
{
	const struct sim_ring *ring;

	create_actors(seed);
	cast_actors();
	play_faults((unsigned)sim_current->steps + steps);
	ring = &sim_current->rings[0];
	if (await_rest() && try_stale_read() && try_answer() &&
	    ring->shape.least == PETAL_LEVEL_DISK2)
		try_blackout();
	met->laps += ring->end_pos / ring->config.data_bytes;
	met->steps += sim_current->steps;
	met->hash ^= petal_kernel_hash(sim_current->kernel);
}

/* Histories of plain queues with shards. */

static void begin_shards(uint64_t seed)
{
	struct sim_options options = { .seed = seed,
				       .draws_ways = true,
				       .keeps = seed % 3 == 0,
				       .spills = seed % 5 < 2,
				       .checks_sleepers = seed % 7 < 3,
				       .heartbeat_ns = PETAL_MS(100),
				       .service = &petald_service };
	struct sim_shape shape = { 0 };

	sharding_shape(&options, &shape);
	sim_open(&options);
	os_latency_ns = PETAL_US(200) << 2 * os_dice(3);
	shape.least = os_dice(2) == 0 ? PETAL_LEVEL_DISK2 : PETAL_LEVEL_MEM2;
	shape.data_bytes = PETAL_LOG_DATA_BYTES_MIN << os_dice(3);
	shape.slots = os_dice(4) == 0 ? 8 : 64;
	shape.has_ids = os_dice(2) == 0;
	shape.is_sparse = os_dice(4) == 0;
	sim_create(sim_current, any_node(), &shape);
	add_key(false);
	faults_supervise();
	cast_pipeline();
	programs[INSPECTOR + 1].work = program_await;
	programs[INSPECTOR + 1].timeout_ns = PETAL_S(2);
	/* SQS, which takes such batches, refuses rings with shards. */
	for (unsigned i = WORKER; i <= CONSUMER; i++)
		programs[i].takes_batches &= uses_key_batches();
	sim_run(sim_current, PETAL_MS(200));
}

/* Starts a program that stays away from two nodes. */
static struct program *hire_beside(unsigned place,
				   void (*work)(struct program *),
				   enum queue queue, const uint32_t nodes[2])
{
	struct program *p = cast(place, work, queue);

	while (p->node == nodes[0] || p->node == nodes[1])
		p->node = any_node();
	p->timeout_ns = STALL_NS;
	return p;
}

/* Some shards lose two members. Messages still pass all others, also from shard to shard. */
static bool try_closed_shard(void)
{
	const struct fault *fault = find_fault("frozen host");
	const uint32_t from = judge_item_count() + 1;
	uint32_t nodes[3];
	const uint64_t lanes = sharding_choose_outage(nodes);
	const struct item *late;
	struct program *feeder;

	/* The registry needs three of five voters. */
	if (lanes == 0 || sim_current->options.nodes < 5)
		return true;
	for (unsigned i = WORKER; i <= CONSUMER; i++)
		dismiss(&programs[i]);
	for (unsigned i = WORKER; i <= CONSUMER; i++)
		hire_beside(i, program_consume, i == CONSUMER ? RESULTS : JOBS,
			    nodes);
	/* The workers know the shards already, or have to find them now. */
	if (os_dice(2) == 0)
		sim_run(sim_current, PETAL_S(1));
	for (unsigned i = 0; i < 2; i++)
		fault_set(fault, nodes[i], true);
	sim_run(sim_current, DETOUR_NS);
	feeder = hire_beside(PRODUCER, program_produce, JOBS, nodes);
	feeder->wanted = 40;
	sim_run(sim_current, DETOUR_NS);
	late = judge_waiting_in(lanes, from);
	judge(late == NULL && feeder->wanted == 0, "closed shard",
	      "message %u waits, although its shard is open",
	      late == NULL ? 0 : late->number);
	met->closed_shards++;
	for (unsigned i = 0; i < 2; i++)
		fault_set(fault, nodes[i], false);
	return drain();
}

/* All shards are full of jobs, whose results are longer and belong to other shards. */
static bool try_full_shards(void)
{
	const uint64_t before = met->full_rings;
	struct program *feeder = cast(PRODUCER, program_produce, JOBS);

	for (unsigned i = WORKER; i <= CONSUMER; i++)
		dismiss(&programs[i]);
	feeder->wanted = 400;
	feeder->least_bytes =
		(uint32_t)(sim_config(sim_current, 0)->data_bytes / 64);
	feeder->timeout_ns = PETAL_MS(300);
	AWAIT(feeder->is_ending, STALL_NS);
	met->full_shards += met->full_rings > before;
	for (unsigned i = WORKER; i <= CONSUMER; i++)
		cast(i, program_consume, i == CONSUMER ? RESULTS : JOBS)
			->growth = 2;
	return drain();
}

/* Returns the shard of a key if its range has lanes below the key's; or NULL. */
static const struct sim_ring *divisible_at(uint64_t key)
{
	const struct sim_ring *ring =
		&sim_current->rings[sim_shard(sim_current, 0, petal_lane(key))];

	return key != 0 && petal_lane(key) >
				       petal_shape_lanes(&ring->config).first
		       ? ring
		       : NULL;
}

static void split_at(const struct sim_ring *shard, unsigned lane)
{
	assert_ok(sim_order(sim_current, any_node(),
			    "{'op':'ring-split','name':'%s','lane':%u}",
			    shard->name, lane));
}

/* Puts and parcels are in flight when a split takes some of their keys away. */
static bool try_busy_split(void)
{
	const uint64_t key = sharding_crowded_key();
	struct program *late = cast(PRODUCER + 1, program_produce_later, JOBS);
	struct program *feeder;

	/* This one sleeps through the split, and then starts all its puts by the old map. */
	late->compute_ns = PETAL_S(2);
	late->wanted = late->burst = 90;
	late->timeout_ns = STALL_NS;
	late->is_careless = true;
	sim_run(sim_current, PETAL_MS(500));
	feeder = cast(PRODUCER, program_produce, JOBS);
	feeder->wanted = 300;
	feeder->pause_ns = PETAL_MS(2);
	feeder->timeout_ns = STALL_NS;
	AWAIT(feeder->wanted < 270, STALL_NS);
	split_at(divisible_at(key), petal_lane(key));
	feeder->wanted = 0;
	return drain();
}

/* A split moves the key of a busy worker. The worker keeps it, and gives it up by its death. */
static bool try_moved_lease(void)
{
	struct program *holder = cast(HOLDER, program_consume, JOBS);
	const bool dies = os_dice(2) == 0;
	const struct sim_ring *parent;
	struct item *item;
	unsigned lane;

	for (unsigned i = WORKER; i < CONSUMER; i++)
		dismiss(&programs[i]);
	/* The takes of these workers may still wait at a front. */
	sim_run(sim_current, PETAL_S(1));
	holder->timeout_ns = STALL_NS;
	holder->compute_ns = PETAL_S(35);
	holder->extends_midway = os_dice(2) == 0;
	feed(JOBS, 1, 0);
	if (!AWAIT(holder->held_count > 0, DEAD_HOST_NS) ||
	    (parent = divisible_at(holder->held[0].item->key)) == NULL) {
		dismiss(holder);
		return true;
	}
	item = holder->held[0].item;
	lane = petal_lane(item->key);
	for (unsigned i = WORKER; i < CONSUMER; i++)
		cast(i, program_consume, JOBS);
	sim_run(sim_current, os_dice(PETAL_S(3)));
	split_at(parent, lane);
	met->moved_leases++;
	sim_run(sim_current, PETAL_S(12) + os_dice(PETAL_S(6)));
	if (os_dice(2) == 0) {
		const struct fault *fault = find_fault("SIGKILL for petald");
		uint32_t node = sim_primary(sim_current,
					    sim_shard(sim_current, 0, lane));

		fault_set(fault, node, true);
		sim_run(sim_current, PETAL_S(1));
		fault_set(fault, node, false);
	}
	if (dies)
		dismiss(holder);
	judge(AWAIT(item->done_ns != 0, dies ? DEAD_HOST_NS : STALL_NS),
	      dies ? "dead host" : "stall",
	      "message %u is not done after a split has moved its lease",
	      item->number);
	dismiss(holder);
	return drain();
}

/* A put loses its answer, and a split moves its key. An await must still find the message. */
static bool try_repeated_put(void)
{
	const struct fault *fault = find_fault("late answers");
	const struct sim_ring *parent;
	const struct item *item;
	struct program *p;
	uint32_t before;

	for (unsigned i = PRODUCER; i < CONSUMER; i++)
		dismiss(&programs[i]);
	sim_run(sim_current, PETAL_S(1));
	p = cast(PRODUCER, program_await_later, JOBS);
	p->address = BY_LIST;
	p->timeout_ns = STALL_NS;
	p->compute_ns = PETAL_S(2);
	before = judge_item_count();
	sim_run(sim_current, PETAL_S(2));
	for (unsigned node = 1; node <= sim_current->options.nodes; node++)
		fault_set(fault, node, true);
	sim_run(sim_current, PETAL_S(1));
	item = judge_item_count() > before ? judge_last_item() : NULL;
	parent = item != NULL && !item->is_put ? divisible_at(item->key) : NULL;
	if (parent != NULL) {
		split_at(parent, petal_lane(item->key));
		met->repeated_puts++;
	}
	sim_run(sim_current, PETAL_MS(500));
	os_reset(program_host(p));
	for (unsigned node = 1; node <= sim_current->options.nodes; node++)
		fault_set(fault, node, false);
	p->is_ending = true;
	sim_run(sim_current, PETAL_S(5));
	for (unsigned i = WORKER; i < CONSUMER; i++)
		cast(i, program_consume, JOBS);
	return drain();
}

void shards_history_run(uint64_t seed, unsigned steps)
{
	begin_shards(seed);
	play_faults((unsigned)sim_current->steps + steps);
	programs[INSPECTOR + 1].is_ending = true;
	if (drain() && try_busy_split() && try_closed_shard() &&
	    (seed % 2 == 0 ? try_full_shards : try_moved_lease)())
		try_repeated_put();
	met->steps += sim_current->steps;
	met->hash ^= petal_kernel_hash(sim_current->kernel);
}

void clients_history_run(uint64_t seed, unsigned steps)
{
	static bool (*const trials[])(
		void) = { try_idle_primary, try_idle_primary, try_deposed,
			  try_deposed,      try_failover,     try_failover,
			  try_failover,     try_own_node,     try_dead_host,
			  try_dead_host,    try_revocation,   try_closed_window,
			  try_prefetch,     try_full_table,   try_owner,
			  try_lost_node };

	begin(seed);
	play_faults(steps);
	drain();
	for (unsigned i = PRODUCER; i < PROBE; i++)
		dismiss(&programs[i]);
	for (unsigned i = 0; i < TRIALS && await_health() && DRAW(trials)();
	     i++)
		continue;
	if (!judge_has_failed() &&
	    sim_current->rings[1].shape.least == PETAL_LEVEL_DISK2 &&
	    await_health())
		try_restart();
	if (!judge_has_failed() && os_dice(4) == 0 && await_health())
		try_lost_take();
	else if (!judge_has_failed() && os_dice(3) == 0 && await_health())
		try_proxy();
	else if (!judge_has_failed() && await_health())
		try_batch();
	if (!judge_has_failed() && await_health())
		try_retry();
	if (!judge_has_failed() && os_dice(2) == 0 && await_health())
		try_move_during_take();
	else if (!judge_has_failed() && os_dice(2) == 0 && await_health())
		try_one_way();
	if (!judge_has_failed() && os_dice(2) == 0 && await_health())
		try_two_hangs();
	met->steps += sim_current->steps;
	met->hash ^= petal_kernel_hash(sim_current->kernel);
}
