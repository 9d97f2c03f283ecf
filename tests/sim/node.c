/* SPDX-License-Identifier: Apache-2.0 */
/* Starts, steps and ends nodes, as fabric/replica/loop/replica.h asks of their owner. */
#include "tests/sim/private.h"

#include <sys/param.h>

#include "fabric/replica/admin/load.h"

#define GIVE_UP_NS PETAL_S(10) /* petald waits so long for its disk at a stop */
#define LOOK_NS   \
	PETAL_MS( \
		5) /* the longest time between two looks of a node that polls */
#define NO_DESCRIPTOR \
	INT32_MAX /* bells and signals: programs wake the node directly */

#define SERVICE(node, call)                                 \
	do {                                                \
		if ((node)->sim->options.service != NULL)   \
			(node)->sim->options.service->call; \
	} while (0)

/* The programs of the host. */

static int programs_answer(struct replica *d, struct daemon_client *client,
			   const json_t *object, const int *fds,
			   unsigned fd_count)
{
	struct sim *sim = sim_node_of(d)->sim;

	(void)fds;
	(void)fd_count;
	if (client == &d->clients[0]) {
		sim_errand_answered(sim, object);
		return 0;
	}
	if (sim_reader_answered(d, client, object))
		return 0;
	json_decref(sim->answer);
	sim->answer = json_incref((json_t *)object);
	return 0;
}

static bool programs_serve(struct replica *d, struct daemon_client *client,
			   const json_t *request)
{
	(void)d;
	(void)client;
	(void)request;
	return false;
}

static json_t *programs_report(struct replica *d, const json_t *request)
{
	const char *op = json_string_value(json_object_get(request, "op"));

	if (strcmp(op, "load") == 0)
		return replica_load_json(d, request, SIM_FREE_BYTES);
	return json_pack("{s:b, s:i, s:s}", "ok", 0, "error", -ENOSYS,
			 "message", "only petald makes reports");
}

static int programs_is_busy(const struct replica *d, int pid)
{
	(void)d;
	(void)pid;
	return 0;
}

static int programs_open_signal(struct replica *d)
{
	(void)d;
	return NO_DESCRIPTOR;
}

static void programs_signal(struct replica *d, int fd)
{
	(void)d;
	(void)fd;
}

static int programs_share(struct replica *d, const void *bytes, size_t length)
{
	struct sim *sim = sim_node_of(d)->sim;

	sim->shared = petal_pack_open(0, (uint32_t)length);
	if (sim->shared == NULL)
		abort();
	memcpy(sim->shared->bytes, bytes, length);
	return NO_DESCRIPTOR;
}

static void programs_close(struct replica *d, int fd)
{
	struct sim *sim = sim_node_of(d)->sim;

	petal_pack_close(sim->shared);
	sim->shared = NULL;
	if (fd != NO_DESCRIPTOR)
		sim_segment_drop(fd);
}

static int programs_open_bell(struct daemon_ring *ring)
{
	(void)ring;
	return NO_DESCRIPTOR;
}

static int programs_arm_bell(struct daemon_ring *ring)
{
	/* All run in one thread, so no barrier is needed. */
	petal_store(&ring->log.marks->node_bell.armed, 1, PETAL_RELAXED);
	return -1;
}

static void programs_close_bell(struct daemon_ring *ring)
{
	(void)ring;
}

static const struct replica_programs programs = {
	.answer = programs_answer,
	.serve = programs_serve,
	.report = programs_report,
	.is_busy = programs_is_busy,
	.open_signal = programs_open_signal,
	.signal = programs_signal,
	.share = programs_share,
	.close = programs_close,
	.open_bell = programs_open_bell,
	.arm_bell = programs_arm_bell,
	.close_bell = programs_close_bell,
};

static uint64_t world_now_ns(const struct replica *d)
{
	return sim_now_ns(sim_node_of(d)->sim) + sim_node_of(d)->clock_ns;
}

static uint64_t world_day_ns(const struct replica *d)
{
	return sim_now_ns(sim_node_of(d)->sim) + SIM_DAY_NS +
	       (uint64_t)sim_node_of(d)->wrong_ns;
}

void sim_set_clock(struct sim *sim, uint32_t node, int64_t ahead_ns)
{
	if (sim->nodes[node].wrong_ns != ahead_ns)
		sim_tell(sim, "* the clock of n%u is off by %" PRId64 " s",
			 node, ahead_ns / (int64_t)PETAL_S(1));
	sim->nodes[node].wrong_ns = ahead_ns;
}

static void world_random(struct replica *d, void *bytes, size_t length)
{
	for (size_t i = 0; i < length; i++)
		((uint8_t *)bytes)[i] =
			(uint8_t)sim_dice(sim_node_of(d)->sim, 256);
}

static void world_say(const struct replica *d, enum daemon_level level,
		      const char *text)
{
	struct sim_node *node = sim_node_of(d);

	(void)level;
	sim_tell(node->sim, "n%u: %s", node->id, text);
	SIM_EXPECT(node->sim, strstr(text, "cannot be read") == NULL,
		   "n%u cannot read what a node has written", node->id);
}

/* The end. */

static void note_kept(struct sim_node *node)
{
	for (unsigned i = 0; i < node->sim->ring_count; i++)
		node->keeper.copies[i] =
			sim_check_memory(node, &node->sim->rings[i]);
}

static void release(struct sim_node *node, bool is_told)
{
	sim_registry.close(node->d->registry);
	sim_wire_close(node, is_told);
	sim_ways_close(node);
	sim_pause_close(node);

	node->d = NULL;
	node->stage = SIM_DOWN;
	node->is_suspended = false;
}

static void crash(struct sim_node *node, bool has_power)
{
	struct replica *d = node->d;

	SERVICE(node, end(node));
	note_kept(node);
	sim_ways_die(node);
	if (has_power && node->view.last_word != NULL)
		node->view.last_word(node->view.last_arg);
	sim_disk_close(node, false, has_power);
	for (unsigned i = 0; i < d->kept_count; i++) {
		if (d->kept[i].item.id != 0)
			petal_log_close(&d->kept[i].log);
	}
	replica_forget(d);
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (d->rings[i].used && d->rings[i].log.marks != NULL)
			petal_log_close(&d->rings[i].log);
	}
	release(node, has_power);
}

void sim_kill(struct sim *sim, uint32_t id, enum sim_death death)
{
	static const char *const words[] = { "is killed", "loses its power",
					     "loses its power and its disk" };
	struct sim_node *node = &sim->nodes[id];
	struct sim_directory *directory = &node->drive.directory;

	if (node->d != NULL || death != SIM_PROCESS)
		sim_tell(sim, "* n%u %s", id, words[death]);
	if (node->d != NULL)
		crash(node, death == SIM_PROCESS);
	if (death != SIM_PROCESS) {
		node->has_power = false;
		sim_keeper_end(node);
		for (unsigned i = 0; i < SIM_FILES; i++) {
			if (!directory->files[i].is_durable &&
			    sim_dice(sim, 2) == 0)
				directory->files[i].name = NULL;
		}
	}
	if (death == SIM_DISK) {
		sim_disk_wipe(directory);
		node->drive.state = SIM_DISK_WELL;
		node->drive.is_read = node->drive.is_promise_read = false;
	}
	sim_check(sim, NULL);
}

static void end_in_order(struct sim_node *node)
{
	struct replica *d = node->d;

	node->status = d->refused || d->stop_failed;
	/* A primary may have accepted records in this last step. */
	sim_check_node(node);
	note_kept(node);
	d->keep.fd = -1;
	sim_disk_close(node, true, true);
	d->journal = NULL;
	if (node->status == 0)
		sim_check_stop(node);
	replica_close(d);
	SERVICE(node, end(node));
	release(node, true);
	sim_tell(node->sim, "n%u ends with status %d", node->id, node->status);
}

/* Return: the time until the next step. */
static uint64_t step_stop(struct sim_node *node)
{
	struct replica *d = node->d;

	if (node->stage == SIM_DRAINS && replica_drains(d))
		return replica_step(d) ? 0 : PETAL_MS(1);
	if (node->stage == SIM_DRAINS) {
		node->stage = SIM_FLUSHES;
		node->stop_ns = sim_now_ns(node->sim);
		SERVICE(node, close(node));
		for (unsigned i = 0; i < d->clients_end; i++) {
			if (d->clients[i].used)
				replica_bury(d, &d->clients[i]);
		}
	}
	if (node->stage == SIM_FLUSHES && !replica_flush(d))
		node->stage = SIM_ENDS;
	if (node->stage == SIM_ENDS && !replica_end(d) &&
	    node->drive.state != SIM_DISK_HUNG) {
		end_in_order(node);
	} else if (node->drive.state != SIM_DISK_HUNG) {
		node->stop_ns = sim_now_ns(node->sim);
	} else if (sim_now_ns(node->sim) > node->stop_ns + GIVE_UP_NS) {
		sim_tell(node->sim, "n%u gives its disk up", node->id);
		node->status = 1;
		crash(node, true);
	}
	return PETAL_MS(10);
}

/* Steps. */

static void ring_timer(void *arg, const void *bytes, size_t length);

static void step_by(struct sim_node *node, uint64_t delay_ns)
{
	uint64_t at_ns = sim_now_ns(node->sim) + delay_ns;

	if (at_ns < node->due_ns)
		node->due_ns = at_ns;
	if (at_ns >= node->timer_ns)
		return;
	node->timer_ns = at_ns;
	sim_after(node->sim, delay_ns, ring_timer, node, at_ns);
}

void sim_node_wake(struct sim_node *node)
{
	node->is_woken = true;
	if (node->d != NULL &&
	    node->due_ns > sim_now_ns(node->sim) + PETAL_US(100))
		step_by(node, sim_dice(node->sim, PETAL_US(100)));
}

/* A step is atomic. But the node may have read its clock at any time since the last one. */
static uint64_t read_clock(struct sim_node *node)
{
	uint64_t now_ns = world_now_ns(node->d);

	if (!node->sim->is_preempted || sim_dice(node->sim, 4) != 0)
		return now_ns;
	return now_ns - sim_dice(node->sim, now_ns - node->d->now_ns + 1);
}

static bool polls(const struct sim_node *node)
{
	return node->stage == SIM_RUNS && node->next >= REPLICA_POLLING_LOOK;
}

/* Return: whether a round has to follow. */
static bool look(struct sim_node *node)
{
	node->next = replica_polling_look(node->d);
	return node->next == REPLICA_POLLING_ROUND || node->is_woken;
}

static uint64_t step(struct sim_node *node)
{
	const uint64_t begun_ns = sim_now_ns(node->sim);
	struct replica *d = node->d;
	bool has_news, more;

	d->now_ns = read_clock(node);
	if (polls(node) && !look(node))
		return 0;
	node->is_woken = false;
	has_news = sim_registry_has_events(node);
	d->wire_ready = true;
	d->journal_ready |= node->drive.ended_count > 0;
	if (node->stage <= SIM_DRAINS && has_news)
		replica_poll_registry(d);
	if (node->stage <= SIM_DRAINS)
		SERVICE(node, step(node, has_news));
	if (node->stage == SIM_RUNS && d->stopping)
		node->stage = SIM_DRAINS;
	if (node->stage != SIM_RUNS)
		return step_stop(node);
	more = replica_step(d) || d->stopping || sim_registry_has_events(node);
	/* News that arrived during a pause inside of this step wake the node for the next one. */
	if (!more && node->sim->options.checks_sleepers &&
	    sim_now_ns(node->sim) == begun_ns && replica_sleep_ns(d) > 0)
		more = sim_check_sleeper(node);
	node->next = replica_polling_next(d, more);
	return node->next == REPLICA_POLLING_SLEEP ? replica_sleep_ns(d) : 0;
}

/*
 * A step takes time, and a node that never sleeps gets less and less of the CPU. If it only polls,
 * it keeps its deadlines, and each record gives it the CPU again.
 */
static uint64_t pause_ns(struct sim_node *node, uint64_t progress)
{
	uint64_t ns;

	if (polls(node) && node->d->progress != progress)
		node->hurry = 0;
	node->hurry++;
	ns = PETAL_US(10) << MIN(node->hurry, 10);
	if (!polls(node))
		return ns;
	ns = MIN(ns, LOOK_NS);
	return replica_sleep_ns(node->d) == 0
		       ? ns
		       : MIN(ns, replica_sleep_ns(node->d));
}

static void take_turn(struct sim_node *node)
{
	uint64_t progress = node->d->progress, sleep_ns = step(node);

	if (sleep_ns != 0)
		node->hurry = 0;
	if (node->d != NULL)
		step_by(node,
			sleep_ns != 0 ? sleep_ns : pause_ns(node, progress));
	sim_check(node->sim, node);
}

static void ring_timer(void *arg, const void *bytes, size_t length)
{
	struct sim_node *node = arg;
	uint64_t now_ns = sim_now_ns(node->sim);

	(void)length;
	if (node->timer_ns != sim_word(bytes))
		return;
	node->timer_ns = PETAL_CLOCK_NEVER;
	if (node->d == NULL || node->is_suspended)
		return;
	if (now_ns < node->due_ns) {
		step_by(node, node->due_ns - now_ns);
		return;
	}
	if (sim_slow_cpu_ns(node) != 0) {
		step_by(node, sim_slow_cpu_ns(node));
		return;
	}
	node->due_ns = PETAL_CLOCK_NEVER;
	node->sim->local = node;
	sim_pause_step(node, take_turn);
}

bool sim_node_serves(const struct sim_node *node)
{
	return node->d != NULL && node->stage <= SIM_DRAINS &&
	       !node->is_suspended;
}

void sim_suspend(struct sim *sim, uint32_t id, bool is_suspended)
{
	struct sim_node *node = &sim->nodes[id];

	if (!is_suspended && !node->is_suspended)
		sim_pause_end(node);
	if (node->d == NULL || node->is_suspended == is_suspended)
		return;
	sim_tell(sim, "* n%u is %s", id,
		 is_suspended ? "suspended" : "continued");
	node->is_suspended = is_suspended;
	/* watch_backup() counts only the time in which a node runs. */
	memset(node->forgotten_ns, 0, sizeof(node->forgotten_ns));
	step_by(node, 0);
	if (!is_suspended)
		sim_pause_end(node);
}

void sim_node_term(struct sim_node *node)
{
	if (node->d == NULL)
		return;
	sim_tell(node->sim, "* n%u is asked to end", node->id);
	node->d->stopping = true;
	sim_node_wake(node);
}

static bool is_down(const struct sim *sim, unsigned id)
{
	return !sim_is_up(sim, id);
}

int sim_stop(struct sim *sim, uint32_t id)
{
	sim_node_term(&sim->nodes[id]);
	SIM_EXPECT(sim, sim_await(sim, is_down, id), "n%u does not end", id);
	return sim->nodes[id].status;
}

/* The start. */

void sim_node_place(struct petal_config_node *place, uint32_t id,
		    unsigned network)
{
	struct petal_member_node *member = &place->member;
	const char *zones = sim_current->options.zones;

	*place = (struct petal_config_node){ .member.node = id };
	snprintf(member->name, sizeof(member->name), "n%u", id);
	if (zones != NULL && id <= strlen(zones))
		member->domain[0] = zones[id - 1];
	else
		snprintf(member->domain, sizeof(member->domain), "rack%u", id);
	snprintf(member->address, sizeof(member->address), "10.0.%u.%u:7101",
		 network, id);
	snprintf(place->registry, sizeof(place->registry), "10.0.%u.%u:7201",
		 network, id);
	if (sim_current->options.has_fronts)
		snprintf(place->clients, sizeof(place->clients),
			 "10.0.%u.%u:7301", network, id);
}

/* The operator gives each start a petald.conf with the latest list of nodes. */
static void configure(struct sim_node *node, struct petal_config *config)
{
	const struct sim *sim = node->sim;
	const struct petal_config_node *listed =
		petal_nodes_find(&sim->list, node->id);

	strcpy(config->cluster, "sim");
	strcpy(config->dir, node->place.member.name);
	config->self = node->id;
	config->journal_bytes = sim->options.journal_bytes;
	config->heartbeat_ns = sim->options.heartbeat_ns;
	config->suspect_beats = 5;
	config->poll_us = sim->options.always >> node->id & 1
				  ? PETAL_CONFIG_POLL_ALWAYS
				  : sim->options.poll_us;
	config->dial_timeout_ns = PETAL_MS(500);
	config->stall_ns = PETAL_S(1);
	config->member_out_ns = sim->options.member_out_ns;
	config->keep_memory_ns = sim->options.keeps ? PETAL_S(3600) : 0;
	config->node_count = sim->list.count;
	memcpy(config->nodes, sim->list.at,
	       sim->list.count * sizeof(config->nodes[0]));
	if (listed != NULL)
		node->place = *listed;
	else
		config->nodes[config->node_count++] = node->place;
}

/* Most of a node are slots for rings, which it uses from the first one on. */
static struct sim_process *clear_process(uint32_t id)
{
	static struct sim_process processes[SIM_NODES];
	struct sim_process *process = &processes[id - 1];
	struct daemon_ring *slots = process->replica.rings;
	char *rest = (char *)(slots + DAEMON_SLOTS_MAX);
	size_t used = 0;

	while (used < DAEMON_SLOTS_MAX && slots[used].daemon != NULL)
		used++;
	memset(process, 0, (size_t)((char *)(slots + used) - (char *)process));
	memset(rest, 0, (size_t)((char *)(process + 1) - rest));
	return process;
}

void sim_start(struct sim *sim, uint32_t id)
{
	struct replica_world world = {
		.wire = sim_wire,
		.registry = sim_registry,
		.journal = sim_journal,
		.files = sim_files,
		.packs = sim_packs,
		.keep = sim_keep,
		.memory = sim_memory,
		.programs = programs,
		.now_ns = world_now_ns,
		.day_ns = world_day_ns,
		.random = world_random,
		.say = world_say,
		.audit = { &sim->nodes[id], sim_check_skip, sim_check_skipped },
	};
	struct sim_node *node = &sim->nodes[id];
	struct sim_process *process;
	struct replica *d;
	int err;

	if (node->d != NULL)
		return;
	/* petald does not get past a disk that hangs or fails. */
	if (node->drive.state != SIM_DISK_SLOW)
		sim_disk(sim, id, SIM_DISK_WELL);
	if (sim->options.starts_on_time)
		sim_set_clock(sim, id, 0);
	sim_tell(sim, "* n%u starts", id);
	process = clear_process(id);
	process->node = sim->local = node;
	node->d = d = &process->replica;
	if (!node->has_power)
		node->clock_ns = PETAL_S(10) - sim_now_ns(sim) +
				 sim_dice(sim, PETAL_S(1000));
	node->exists = node->has_power = true;
	node->life++;
	node->began_starved = node->is_starved;
	node->stage = SIM_RUNS;
	node->next = REPLICA_POLLING_ROUND;
	node->due_ns = PETAL_CLOCK_NEVER;
	configure(node, &d->config);
	if (sim->options.mapped >> id & 1 && !sim->options.has_device)
		world.ways[DAEMON_WAY_MEMORY] = &sim_memory_way;
	if (sim->options.completes >> id & 1)
		world.ways[DAEMON_WAY_COMPLETION] = sim_completions_way();
	SERVICE(node, prepare(node, &world));
	d->failback.wait_ns = sim->options.failback_ns;
	d->voter_out_ns = sim->options.voter_out_ns;
	d->keeps_domains_apart = sim->options.keeps_domains_apart;
	d->host = sim->options.twins >> id & 1;
	d->budget_bytes = sim->options.budget_bytes;
	assert_ok(replica_init(d, &world));
	if (sim->options.quiet_ns != 0)
		d->quiet_ns = sim->options.quiet_ns;
	sim_keeper_open(node);
	sim_disk_open(node);
	err = sim_disk_restore(node);
	SIM_EXPECT(sim, err == 0, "n%u cannot read its journal: %s", id,
		   petal_strerror(err));
	sim_disk_tidy(node);
	sim_check_restored(node);
	if (sim->options.mapped >> id & 1 && sim->options.has_device)
		sim_device_open(node);
	assert_ok(replica_resume(d));
	sim_registry_open(node);
	if (replica_join(d) < 0) {
		d->refused = true;
		node->stage = SIM_FLUSHES;
	} else {
		d->wire = (struct petal_wire *)node;
		replica_connect(d, 0, 1);
		SERVICE(node, open(node));
		replica_begin(d);
	}
	sim_node_wake(node);
	sim_check(sim, node);
}
