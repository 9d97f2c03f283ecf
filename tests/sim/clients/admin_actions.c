/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The operator's actions. Each sends the requests that its petal command sends, while faults go on.
 * Most give up after a few seconds, and leave what they have begun to overlap with the next one.
 */
#include "tests/sim/clients/admin.h"

#include <stdarg.h>

#include "fabric/config/shape.h"
#include "fabric/replica/core/former.h"

#define PATIENCE_NS PETAL_S(4)
/* A deletion, a creation and a recovery must end, so the faults pause after this time. */
#define STUCK_NS PETAL_S(10)
#define END_NS PETAL_S(60)
#define SHARDS_MAX 4u
#define GROUP "copy"

/* Requests. */

static bool is_in_r0(const struct sim_ring *ring)
{
	return ring->exists && ring->name[1] == '0';
}

/* The name of the first ring or shard for which a condition does not hold; or NULL. */
static const char *find_exception(admin_condition *holds)
{
	for (unsigned i = 0; i < sim_current->ring_count; i++) {
		if (sim_current->rings[i].exists && !holds(sim_current, i))
			return sim_current->rings[i].name;
	}
	return NULL;
}

void admin_await(admin_condition *holds, uint64_t for_ns, const char *otherwise)
{
	SIM_EXPECT(sim_current, AWAIT(find_exception(holds) == NULL, for_ns),
		   "%s %s", find_exception(holds), otherwise);
}

/* A copy may wait for room only if the member that it replaces has lost its disk. */
static bool has_no_move(const struct sim *sim, unsigned index)
{
	const struct sim_ring *ring = &sim->rings[index];

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (ring->formers[i] != 0 &&
		    ring->places[i].disk.state == SIM_SPEAKS)
			return false;
	}
	return true;
}

void admin_await_moves(uint64_t for_ns)
{
	admin_await(has_no_move, for_ns,
		    "has a move that neither ends nor goes back");
}

bool admin_is_open(const struct sim *sim, unsigned ring)
{
	const struct petal_ring_config *config = sim_config(sim, ring);

	return sim_primary(sim, ring) != 0 && !config->is_restoring &&
	       !config->is_splitting &&
	       config->stage == PETAL_RING_CONFIG_WHOLE;
}

/* Return: NULL if a split is moving the lane that was drawn. */
static const struct sim_ring *any_shard(void)
{
	unsigned i = sim_shard(sim_current, 0, (unsigned)os_dice(PETAL_LANES));

	return i == SIM_NO_RING ? NULL : &sim_current->rings[i];
}

static const json_t *answered(const char *key)
{
	return json_object_get(sim_current->errand_answer, key);
}

/*
 * Repeats a request for one shard until it is done. A request that destroys data goes to the
 * primary, because one that is passed on may take effect after its refusal.
 */
static int insist(const char *shard, const char *fields, uint64_t end_ns)
{
	struct sim *sim = sim_current;
	const unsigned index = sim_shards_find(sim, shard);
	const bool is_direct = strstr(fields, "'queue-") != NULL;
	char lsn[32] = "";

	for (;;) {
		int err = sim_ask(sim,
				  is_direct ? sim->rings[index].config.primary
					    : any_node(),
				  "{%s,'name':'%s','shards':true%s}", fields,
				  shard, lsn);

		if (err == 0 && !json_is_false(answered("done")))
			return 0;
		if (err == 0 && answered("lsn") != NULL)
			snprintf(lsn, sizeof(lsn), ",'lsn':%lld",
				 json_integer_value(answered("lsn")));
		if (err != 0 && err != -EAGAIN && err != -EPIPE &&
		    err != -EHOSTDOWN)
			return err;
		if (os_now_ns() >= end_ns)
			return -ETIMEDOUT;
		sim_run(sim, PETAL_MS(err == 0 ? 30 : 200));
	}
}

/* @shard: NULL means all shards, one after the other */
__attribute__((format(printf, 3, 4))) static int
order(const struct sim_ring *shard, uint64_t for_ns, const char *format, ...)
{
	const uint64_t end_ns = os_now_ns() + for_ns;
	char fields[256], name[PETAL_QUEUE_NAME_BYTES];
	const char *next = shard != NULL ? shard->name : "r0";
	va_list arguments;
	int err;

	va_start(arguments, format);
	vsnprintf(fields, sizeof(fields), format, arguments);
	va_end(arguments);
	do {
		snprintf(name, sizeof(name), "%s", next);
		err = insist(name, fields, end_ns);
		next = json_string_value(answered("next_shard"));
	} while (err == 0 && shard == NULL && next != NULL);
	return err;
}

/* Changes of the ring. */

static bool end_history(void)
{
	return order(NULL, PATIENCE_NS,
		     "'op':'queue-keep','queue':'work','discard':true") == 0;
}

static unsigned count_shards(void)
{
	unsigned count = 0;

	for (unsigned i = 0; i < sim_current->ring_count; i++)
		count += is_in_r0(&sim_current->rings[i]);
	return count;
}

static bool split(void)
{
	const struct sim_ring *shard = any_shard();
	struct petal_lanes lanes;

	if (shard == NULL || count_shards() >= SHARDS_MAX)
		return false;
	lanes = petal_shape_lanes(&shard->config);
	if (count_shards() == 1)
		end_history();
	return order(shard, PATIENCE_NS, "'op':'ring-split','lane':%u",
		     (lanes.first + lanes.end) / 2u) == 0;
}

static bool move(void)
{
	const struct sim_ring *shard = any_shard();
	uint32_t from, to;

	if (shard == NULL)
		return false;
	from = sim_member(sim_current, shard->index, 1 + (unsigned)os_dice(2));
	to = sim_current->options.nodes;
	while (to > 0 && petal_ring_config_member(&shard->config, to) >= 0)
		to--;
	if (to == 0 || os_dice(4) == 0)
		return order(shard, PATIENCE_NS,
			     "'op':'ring-move','primary':%u", from) == 0;
	return order(shard, PATIENCE_NS, "'op':'ring-move','from':%u,'to':%u",
		     from, to) == 0;
}

static bool resize(void)
{
	const uint64_t bytes = sim_current->rings[0].config.data_bytes;

	return order(NULL, PATIENCE_NS, "'op':'ring-resize','data_bytes':%u",
		     (bytes == 128u << 10 ? 256u : 128u) << 10) == 0;
}

static bool level(void)
{
	const unsigned old = sim_current->rings[0].config.level.least;
	const unsigned next = (old - PETAL_LEVEL_MEM2 + 1 + os_dice(3)) % 4;

	return order(NULL, PATIENCE_NS, "'op':'ring-level','level':'%s'",
		     petal_level_name(PETAL_LEVEL_MEM2 + next)) == 0;
}

/* Changes of queues. */

static bool limit(void)
{
	static const char *const queues[] = { "work", "done" };
	const unsigned bytes =
		admin.limit_bytes != 0 ? 0 : 16u << (10 + os_dice(2));

	admin.limit_bytes = 0;
	for (size_t i = 0; i < COUNT(queues); i++) {
		if (order(NULL, PATIENCE_NS,
			  "'op':'queue-limit','queue':'%s','limit_bytes':%u",
			  queues[i], bytes) < 0)
			return false;
	}
	admin.limit_bytes = bytes;
	admin.limited_ns = os_now_ns();
	return true;
}

static bool purge(void)
{
	static const char *const queues[] = { "work", "done", ADMIN_KIND,
					      ADMIN_KIND };
	const char *queue = DRAW(queues);
	uint64_t *void_ns = strcmp(queue, ADMIN_KIND) == 0
				    ? &admin.timers_void_ns
				    : &admin.jobs_void_ns;
	int err;

	*void_ns = UINT64_MAX;
	err = order(NULL, PATIENCE_NS,
		    "'op':'queue-purge','queue':'%s','discard':true", queue);
	*void_ns = os_now_ns();
	return err == 0;
}

static bool has_group(void)
{
	for (unsigned i = 0; i < sim_current->ring_count; i++) {
		const struct sim_ring *ring = &sim_current->rings[i];

		for (unsigned n = 0;
		     is_in_r0(ring) && n < ring->config.queue_count; n++) {
			if (ring->config.queues[n].follows != 0)
				return true;
		}
	}
	return false;
}

bool admin_remove_group(uint64_t for_ns)
{
	if (has_group())
		order(NULL, for_ns,
		      "'op':'queue-purge','queue':'" GROUP
		      "','discard':true,'delete':true");
	return AWAIT(!has_group(), for_ns / 4);
}

static bool unfollow(void)
{
	return has_group() && admin_remove_group(PATIENCE_NS);
}

/* A new group begins in a history, which a ring with shards refuses. */
static bool follow(void)
{
	bool is_done =
		order(NULL, PATIENCE_NS,
		      "'op':'queue-keep','queue':'work','keep_ms':3000") == 0 &&
		admin_remove_group(PATIENCE_NS) &&
		order(NULL, PATIENCE_NS,
		      "'op':'queue-follow','queue':'work','group':'" GROUP
		      "'") == 0;

	if (os_dice(2) == 0)
		end_history();
	return is_done;
}

/* Deletion. */

static bool is_deleted(void)
{
	return count_shards() == 0;
}

static bool is_created(void)
{
	return sim_current->rings[0].exists &&
	       sim_current->rings[0].config.stage == PETAL_RING_CONFIG_WHOLE;
}

static void ask_until(bool (*is_done)(void), const char *request)
{
	const uint64_t end_ns = os_now_ns() + END_NS;

	do
		sim_ask(sim_current, any_node(), "%s", request);
	while (!AWAIT(is_done(), PETAL_MS(300)) && os_now_ns() < end_ns);
	SIM_EXPECT(sim_current, is_done(), "this request does not succeed: %s",
		   request);
}

/* The next ring gets the same name, and the programs go on with it. */
static bool delete_ring(void)
{
	/* This worker would create the missing ring with its own queues. */
	const struct fault *stop = find_fault("SIGKILL");
	char request[512];

	snprintf(request, sizeof(request),
		 "{'op':'ring-create','name':'r0','level':'mem2',%s"
		 "'data_bytes':131072,'queues':["
		 "{'name':'work','slots':64,'lease_ns':200000000},"
		 "{'name':'done','slots':64,'lease_ns':200000000},"
		 "{'name':'" GROUP
		 "','follows':1,'slots':64,'lease_ns':200000000}]}",
		 os_dice(4) == 0 ? "'shards':2," : "");
	fault_set(stop, WORKER + 2, true);
	admin.was_deleted = true;
	admin.limit_bytes = 0;
	admin.jobs_void_ns = admin.timers_void_ns = UINT64_MAX;
	ask_until(
		is_deleted,
		"{'op':'ring-delete','name':'r0','discard':true,'force':true,'shards':true}");
	ask_until(is_created, request);
	admin.jobs_void_ns = admin.timers_void_ns = os_now_ns();
	fault_set(stop, WORKER + 2, false);
	return true;
}

/* Directories. */

bool admin_back_up(void)
{
	bool is_done = false;

	for (uint32_t id = 1; id <= sim_current->options.nodes; id++) {
		const struct daemon_lineages *lineages = sim_disk_lineages(
			&sim_current->nodes[id].drive.directory);

		if (lineages == NULL || !lineages->has_lived)
			continue;
		sim_backup(sim_current, id);
		is_done = true;
	}
	return is_done;
}

static bool has_all_copies(const struct sim *sim, unsigned ring)
{
	return admin_is_open(sim, ring) && sim_is_whole(sim, ring) &&
	       sim->rings[ring].lost_disks == 0;
}

/* Whether no earlier fault has left a copy of a ring or of the registry missing. */
static bool is_intact(void)
{
	for (uint32_t id = 1; id <= sim_current->options.nodes; id++) {
		const struct sim_node *node = &sim_current->nodes[id];

		if (node->d == NULL || node->d->stopping ||
		    node->drive.directory.joins ||
		    node->drive.directory.is_old ||
		    node->d->rejoin.known.is_restored)
			return false;
	}
	return find_exception(has_all_copies) == NULL;
}

static bool restore(void)
{
	const struct fault *outage = find_fault("power cut");
	struct sim *sim = sim_current;
	uint32_t id = any_node();

	/* A new host has no copy yet. */
	for (unsigned i = 0;
	     i < 2 && sim->nodes[id].drive.backup.journal == NULL; i++)
		id = 1 + id % sim->options.nodes;
	if (sim->nodes[id].drive.backup.journal == NULL ||
	    !AWAIT(is_intact() && sim_packs_are_spare(sim, id), PATIENCE_NS))
		return false;
	fault_set(outage, id, true);
	sim_restore_files(sim, id);
	fault_set(outage, id, false);
	return true;
}

/* A forced recovery. */

void admin_block(uint32_t node)
{
	if (admin.blocked != 0)
		sim_block_registry(sim_current, admin.blocked, false);
	admin.blocked = node;
	if (node != 0)
		sim_block_registry(sim_current, node, true);
}

/* Return: a member that is not one of @lost. */
static uint32_t survivor_of(const struct sim_ring *ring, const uint32_t lost[2])
{
	const uint32_t *member = ring->config.members;

	while (*member == lost[0] || *member == lost[1])
		member++;
	return *member;
}

/* Whether the survivors have all packs of @node. */
static bool is_dispensable(const struct sim_node *node, const uint32_t lost[2])
{
	const struct sim *sim = node->sim;

	for (unsigned i = 0; i < sim->ring_count; i++) {
		const struct sim_ring *ring = &sim->rings[i];

		for (size_t n = 0;
		     ring->exists && n < node->drive.directory.packs.count;
		     n++) {
			const struct sim_pack *file =
				&node->drive.directory.packs.at[n];

			if (file->ring == ring->config.id &&
			    !file->is_deleted &&
			    sim_packs_find(&sim->nodes[survivor_of(ring, lost)],
					   ring, file->name) == NULL)
				return false;
		}
	}
	return true;
}

/* The ledger forgets a deleted ring, so it cannot judge one that a recovery brings back. */
static bool lacks_deletion(uint32_t id)
{
	const struct sim *sim = sim_current;

	for (size_t i = sim->nodes[id].drive.directory.revision;
	     i < sim->entries.count; i++) {
		if (sim->entries.at[i].length == 0)
			return true;
	}
	return false;
}

/* After a recovery that forgets a member's arrival, that member's copy does not count. */
static bool lacks_arrival(uint32_t id)
{
	for (unsigned i = 0; i < sim_current->ring_count; i++) {
		const struct daemon_ring *slot = sim_slot(
			&sim_current->nodes[id], &sim_current->rings[i]);

		if (sim_current->nodes[id].drive.directory.revision <
		    sim_current->rings[i].arrived)
			return true;
		for (unsigned m = 0; slot != NULL && m < PETAL_LOG_MEMBERS;
		     m++) {
			if (strcmp(slot->config.incs[m],
				   DAEMON_NO_INCARNATION) == 0 ||
			    replica_former_of(&slot->config, m) != 0)
				return true;
		}
	}
	return false;
}

static bool may_lose(const uint32_t lost[2], uint32_t survivor)
{
	const bool is_behind = lacks_deletion(survivor) ||
			       lacks_arrival(survivor);

	if (admin.blocked == survivor && is_behind)
		admin_block(0);
	return is_intact() && !is_behind &&
	       is_dispensable(&sim_current->nodes[lost[0]], lost) &&
	       is_dispensable(&sim_current->nodes[lost[1]], lost);
}

static void recover_rings(const uint32_t lost[2])
{
	struct sim *sim = sim_current;

	for (unsigned i = 0; i < sim->ring_count; i++) {
		const struct sim_ring *ring = &sim->rings[i];

		if (ring->exists && ring->lost_disks >= 2 &&
		    sim_primary(sim, i) == 0)
			sim_ask(sim, survivor_of(ring, lost),
				"{'op':'ring-recover','name':'%s','accept_loss':true}",
				ring->name);
	}
}

/* "Two of three hosts lost for good" in docs/operating/recovery.md. */
static void rebuild(const uint32_t lost[2])
{
	const struct fault *outage = find_fault("power cut");
	const uint64_t end_ns = os_now_ns() + END_NS;
	struct sim *sim = sim_current;

	fault_set(outage, lost[0], false);
	sim_run(sim, PETAL_S(3));
	while (sim_votes(sim, lost[0]) && sim_votes(sim, lost[1]) &&
	       sim_ask(sim, lost[0],
		       "{'op':'registry-recover','accept_loss':true}") < 0 &&
	       os_now_ns() < end_ns)
		sim_run(sim, PETAL_MS(500));
	sim_run(sim, PETAL_S(3));
	recover_rings(lost);
	fault_set(outage, lost[1], false);
	while (!AWAIT(find_exception(admin_is_open) == NULL, PETAL_S(2)) &&
	       os_now_ns() < end_ns)
		recover_rings(lost);
	SIM_EXPECT(sim, find_exception(admin_is_open) == NULL,
		   "%s stays closed after a forced recovery",
		   find_exception(admin_is_open));
}

/* Most survivors have a registry that lacks the last change of the ring. */
static uint32_t choose_survivor(void)
{
	static bool (*const changes[])(void) = { resize, level, move };

	admin.is_recovering = true;
	if (os_dice(4) != 0) {
		if (admin.blocked == 0)
			admin_block(sim_member(sim_current, 0,
					       1 + (unsigned)os_dice(2)));
		DRAW(changes)();
	}
	return admin.blocked != 0 ? admin.blocked : any_node();
}

static bool recover(void)
{
	struct sim *sim = sim_current;
	const unsigned nodes = sim->options.nodes;
	const uint32_t survivor = choose_survivor();
	const uint32_t lost[2] = { 1 + survivor % nodes,
				   1 + (survivor + 1) % nodes };
	const unsigned losses = sim_marks(sim, "check: r");
	const uint64_t lossy_ns = admin.lossy_ns;
	bool is_done;

	is_done = AWAIT(may_lose(lost, survivor), 2 * PATIENCE_NS);
	if (is_done) {
		admin.was_recovered = true;
		admin.lossy_ns = UINT64_MAX;
		met->stale_survivors +=
			nodes == 3 &&
			sim->nodes[survivor].drive.directory.revision <
				sim->entries.count;
		for (unsigned i = 0; i < 2; i++) {
			fault_set(find_fault("power cut"), lost[i], true);
			os_power_off(os_host(lost[i]));
			sim_kill(sim, lost[i], SIM_DISK);
			sim_disk_wipe(&sim->nodes[lost[i]].drive.backup);
		}
		/* A swap in flight must not reach the lost voters. */
		sim->leader = 0;
		admin_block(0);
		rebuild(lost);
		/* check.c has compared the new logs with what was acknowledged. */
		admin.lossy_ns = sim_marks(sim, "check: r") > losses
					 ? os_now_ns()
					 : lossy_ns;
		if (admin.lossy_ns != lossy_ns)
			admin.limit_bytes = 0;
	}
	admin.is_recovering = false;
	return is_done;
}

/* The generator. */

const struct action actions[ACTIONS] = {
	{ "split", split },        { "move", move },
	{ "resize", resize },      { "level", level },
	{ "limit", limit },        { "purge", purge },
	{ "follow", follow },      { "unfollow", unfollow },
	{ "delete", delete_ring }, { "backup", admin_back_up },
	{ "restore", restore },    { "recover", recover },
};

/* Two actions meet if both take effect on one ring. A deletion also counts for the next ring. */
static void count_pairs(unsigned action)
{
	static unsigned done; /* a bit for each action */

	for (unsigned i = 0; i < ACTIONS; i++) {
		met->pairs[action][i] += done >> i & 1;
		met->pairs[i][action] += i != action && (done >> i & 1);
	}
	done = (actions[action].run == delete_ring ? 0 : done) | 1u << action;
}

static bool act(unsigned action)
{
	bool is_done;

	sim_run(sim_current, os_dice(PETAL_MS(100) << os_dice(6)));
	sim_tell(sim_current, "* action: %s", actions[action].name);
	admin.calm_ns = os_now_ns() + STUCK_NS;
	is_done = actions[action].run();
	sim_tell(sim_current, "* action: %s is %s", actions[action].name,
		 is_done ? "done" : "given up");
	if (is_done)
		count_pairs(action);
	/* A later purge or deletion would free a move that is stuck. */
	if (os_dice(3) == 0)
		admin_await_moves(STUCK_NS + END_NS);
	return is_done;
}

void admin_deal(void)
{
	unsigned deck[ACTIONS], tried = 0; /* a bit for each action */

	for (unsigned i = 0; i < ACTIONS; i++)
		deck[i] = i;
	for (unsigned left = ACTIONS; left > 0;) {
		unsigned *card = &deck[os_dice(left)];
		const bool is_repeated = (tried >> *card & 1) != 0;

		/* A split, for one, waits for the registry of each member. */
		if (is_repeated)
			admin_block(0);
		tried |= 1u << *card;
		if (act(*card) || is_repeated)
			*card = deck[--left];
	}
}
