/* SPDX-License-Identifier: Apache-2.0 */
/* The faults of a history. They may overlap, but none permits the loss of a message. */
#include "tests/sim/clients/private.h"

#define TICK_NS PETAL_MS(50)

/* The number of faults that keep each one down. */
static int node_holds[SIM_NODES + 1], program_holds[PROGRAMS];

static unsigned node_count(void)
{
	return sim_current->options.nodes;
}

/* Nodes. */

/* A ring below disk2 survives the loss of one memory at a time. */
static bool may_end_node(void)
{
	const struct sim *sim = sim_current;
	bool is_stopping = false;

	for (unsigned id = 1; id <= node_count(); id++)
		is_stopping |= sim_is_up(sim, id) && sim->nodes[id].d->stopping;
	for (unsigned i = 0; i < sim->ring_count; i++) {
		if (sim->rings[i].exists &&
		    !sim->rings[i].config.is_restoring &&
		    sim->rings[i].shape.least < PETAL_LEVEL_DISK2 &&
		    !sharding.may_lose &&
		    (is_stopping || !sim_is_whole(sim, i)))
			return false;
	}
	return true;
}

static bool hold_node(unsigned node, bool is_on)
{
	node_holds[node] += is_on ? 1 : -1;
	return is_on && may_end_node();
}

static void kill_node(unsigned node, bool is_on)
{
	if (hold_node(node, is_on))
		sim_kill(sim_current, node, SIM_PROCESS);
}

static void stop_node(unsigned node, bool is_on)
{
	if (hold_node(node, is_on))
		sim_node_term(&sim_current->nodes[node]);
}

static void cut_power(unsigned node, bool is_on)
{
	if (!hold_node(node, is_on))
		return;
	os_power_off(os_host(node));
	sim_kill(sim_current, node, SIM_POWER);
}

static void suspend_node(unsigned node, bool is_on)
{
	struct sim *sim = sim_current;

	if (is_on && (sim->options.mapped | sim->options.completes) >> node & 1)
		sim_pause(sim, node, (enum sim_point)sim_ways_dice(sim, 2),
			  PETAL_MS(30));
	else
		sim_suspend(sim, node, is_on);
}

static void isolate(unsigned node, bool is_on)
{
	sim_isolate(sim_current, node, is_on);
}

static void freeze(struct os_host *host, bool is_on)
{
	host->is_unplugged = is_on;
	for (size_t i = 0; i < host->processes.count; i++)
		os_stop(host->processes.at[i], is_on);
}

static void freeze_node(unsigned node, bool is_on)
{
	sim_suspend(sim_current, node, is_on);
	isolate(node, is_on);
	freeze(os_host(node), is_on);
}

static void cut_link(unsigned node, bool is_on)
{
	sim_cut(sim_current, node, 1 + node % node_count(), is_on);
}

static void move_ring(unsigned node, bool is_on)
{
	struct sim *sim = sim_current;
	unsigned ring = sharding.is_on ? sharding_any()
				       : sim_member(sim, 1, 0) == node;

	if (is_on && sim->errand.request == NULL)
		sim_errand_begin(sim, node, PETAL_S(5),
				 "{'op':'ring-move','name':'%s','primary':%u}",
				 sim->rings[ring].name,
				 sim_member(sim, ring,
					    1 + (unsigned)os_dice(2)));
}

/* A new epoch at the same primary. */
static void resize_ring(unsigned node, bool is_on)
{
	struct sim *sim = sim_current;
	uint64_t bytes = sim->rings[0].shape.data_bytes;

	if (is_on && sim->errand.request == NULL)
		sim_errand_begin(
			sim, node, PETAL_S(2),
			"{'op':'ring-resize','name':'r0','data_bytes':%" PRIu64
			"}",
			sim_config(sim, 0)->data_bytes == bytes ? 2 * bytes
								: bytes);
}

/* Fronts. */

static void kill_front(unsigned node, bool is_on)
{
	if (!is_on || petald_front(node) == NULL)
		return;
	os_kill(petald_front(node));
	met->dead_fronts++;
}

static void suspend_front(unsigned node, bool is_on)
{
	if (petald_front(node) != NULL)
		os_stop(petald_front(node), is_on);
}

static void block_port(unsigned node, bool is_on)
{
	os_hosts[node].is_firewalled = is_on;
}

static void cut_clients(unsigned node, bool is_on)
{
	for (unsigned id = SIM_NODES + 1; id < OS_HOSTS; id++)
		os_hosts[id].drops[node] += is_on ? 1 : -1;
}

static void drop_answers(unsigned node, bool is_on)
{
	for (unsigned id = 1; id < OS_HOSTS; id++)
		os_hosts[node].drops[id] += is_on ? 1 : -1;
}

/* The answers never arrive, because the front or its host ends first. */
static void lose_answers(unsigned node, bool is_on)
{
	met->lost_answers += is_on;
	if (!is_on && os_dice(2) == 0) {
		cut_power(node, true);
		cut_power(node, false);
	} else if (!is_on) {
		kill_front(node, true);
		os_reset(os_host(node));
	}
	drop_answers(node, is_on);
}

/* Programs. The host of a node has faults of its own. */

static void kill_program(unsigned i, bool is_on)
{
	program_holds[i] += is_on ? 1 : -1;
	if (is_on)
		os_kill(programs[i].process);
}

static void cut_program_power(unsigned i, bool is_on)
{
	if (is_on && programs[i].address != BY_DIRECTORY)
		os_power_off(program_host(&programs[i]));
	kill_program(i, is_on);
}

static void suspend_program(unsigned i, bool is_on)
{
	os_stop(programs[i].process, is_on);
}

static void freeze_program(unsigned i, bool is_on)
{
	if (programs[i].address != BY_DIRECTORY)
		freeze(program_host(&programs[i]), is_on);
}

static void unplug_program(unsigned i, bool is_on)
{
	if (programs[i].address != BY_DIRECTORY)
		program_host(&programs[i])->is_unplugged = is_on;
}

static void reset_program(unsigned i, bool is_on)
{
	if (is_on)
		os_reset(program_host(&programs[i]));
}

/* A producer sends a burst, and a consumer is stuck with its next message. */
static void load_program(unsigned i, bool is_on)
{
	if (!is_on)
		return;
	programs[i].burst = (unsigned)os_dice(80);
	programs[i].compute_ns = os_dice(PETAL_S(os_dice(4) == 0 ? 15 : 3));
}

const struct fault faults[] = {
	{ "SIGKILL for petald", kill_node, FAULT_FAILOVER, 3 },
	{ "SIGTERM for petald", stop_node, FAULT_FAILOVER, 3 },
	{ "SIGSTOP for petald", suspend_node, FAULT_FAILOVER, 2 },
	{ "power cut", cut_power, FAULT_FAILOVER, 4 },
	{ "frozen host", freeze_node, FAULT_FAILOVER, 2 },
	{ "cut from the other nodes", isolate, FAULT_FAILOVER, 5 },
	{ "planned move", move_ring, FAULT_FAILOVER, 4 },
	{ "SIGKILL for the front", kill_front, FAULT_FRONT, 4 },
	{ "SIGSTOP for the front", suspend_front, FAULT_FRONT, 2 },
	{ "cut from the clients", cut_clients, FAULT_FRONT, 2 },
	{ "blocked port", block_port, FAULT_FRONT, 2 },
	{ "cut from the next node", cut_link, FAULT_LINK, 2 },
	{ "resize", resize_ring, FAULT_LINK, 1 },
	{ "late answers", drop_answers, FAULT_LINK, 2 },
	{ "lost answers", lose_answers, FAULT_LINK, 6 },
	{ "SIGKILL", kill_program, FAULT_PROGRAM, 2 },
	{ "SIGSTOP", suspend_program, FAULT_PROGRAM, 2 },
	{ "power cut", cut_program_power, FAULT_PROGRAM, 2 },
	{ "frozen host", freeze_program, FAULT_PROGRAM, 1 },
	{ "no network", unplug_program, FAULT_PROGRAM, 2 },
	{ "reset connections", reset_program, FAULT_PROGRAM, 3 },
	{ "burst or long job", load_program, FAULT_PROGRAM, 12 },
	{ 0 },
};

void fault_set(const struct fault *fault, unsigned target, bool is_on)
{
	sim_tell(sim_current, "* %s: %s %s",
		 fault->kind == FAULT_PROGRAM
			 ? programs[target].name
			 : sim_current->nodes[target].place.member.name,
		 fault->name, is_on ? "begins" : "ends");
	fault->set(target, is_on);
}

static bool reaches(unsigned from, unsigned to)
{
	return from == to || (os_passes(os_host(from), os_host(to)) &&
			      os_passes(os_host(to), os_host(from)) &&
			      !os_hosts[to].is_firewalled);
}

static bool is_front_stopped(unsigned node)
{
	return petald_front(node) != NULL && petald_front(node)->is_stopped;
}

/* Whether a fault keeps the ring's primary from hearing the program, also through other fronts. */
static bool is_cut_off_from(const struct program *p, unsigned ring)
{
	const struct sim *sim = sim_current;
	const struct os_host *host = program_host(p);
	uint32_t primary = sim_member(sim, ring, 0);
	bool has_way = false;

	for (unsigned id = 1; id <= node_count(); id++)
		has_way |= (p->address != BY_DIRECTORY || id == host->id) &&
			   sim_node_serves(&sim->nodes[id]) &&
			   (id == primary || !is_front_stopped(id)) &&
			   reaches(host->id, id) && reaches(id, primary);
	return p->process->is_stopped || !has_way;
}

static bool is_cut_off(const struct program *p)
{
	for (unsigned i = 1; sharding.is_on && i < sim_current->ring_count;
	     i++) {
		if (sim_current->rings[i].exists && is_cut_off_from(p, i))
			return true;
	}
	return is_cut_off_from(p, p->queue / 2);
}

static void tick(void *arg, const void *bytes, size_t length)
{
	(void)arg;
	(void)bytes;
	(void)length;
	for (unsigned id = 1; id <= node_count(); id++) {
		if (node_holds[id] == 0)
			sim_start(sim_current, id);
	}
	for (unsigned i = 0; i < PROGRAMS; i++) {
		struct program *p = &programs[i];

		if (program_runs(p))
			p->cut_off_ns += is_cut_off(p) ? TICK_NS : 0;
		else if (p->work != NULL && !p->is_ending &&
			 program_holds[i] == 0 &&
			 !(p->address == BY_DIRECTORY &&
			   program_host(p)->is_off))
			program_start(p);
	}
	faults_supervise();
}

void faults_supervise(void)
{
	sim_after(sim_current, TICK_NS, tick, NULL, 0);
}
