/* SPDX-License-Identifier: Apache-2.0 */
/* The logs of rings, and the keeper that holds them between processes. */
#include "tests/sim/private.h"

#include "fabric/replica/epoch/epochs.h"

static bool memory_is_coming(struct replica *d,
			     const struct petal_ring_config *config)
{
	struct sim_node *node = sim_node_of(d);
	struct sim *sim = node->sim;

	(void)config;
	if (sim->memory_ns == 0)
		return false;
	if (node->memory_ns == 0)
		node->memory_ns =
			sim_now_ns(sim) + sim_dice(sim, sim->memory_ns);
	return sim_now_ns(sim) < node->memory_ns;
}

static int memory_take(struct daemon_ring *ring, uint64_t start_pos)
{
	struct sim_node *node = sim_node_of(ring->daemon);
	struct petal_log_geometry geometry =
		petal_ring_config_geometry(&ring->config);

	node->memory_ns = 0;
	if (node->is_starved)
		return -ENOMEM;
	geometry.start_pos = start_pos;
	assert_ok(ring->config.is_sparse
			  ? petal_log_open_sparse(&geometry, &ring->log)
			  : petal_log_open(&geometry, &ring->log));
	ring->data_region =
		sim_wire_register(node, ring->log.data, geometry.data_bytes);
	ring->lines_region =
		sim_wire_register(node, ring->log.acks, DAEMON_LINES_BYTES);
	return 0;
}

static void memory_drop(struct daemon_ring *ring)
{
	sim_wire.unregister(ring->data_region);
	sim_wire.unregister(ring->lines_region);
	ring->data_region = ring->lines_region = NULL;
	petal_log_close(&ring->log);
}

static int memory_attach(struct replica *d, int fd, struct petal_log *ret_log)
{
	(void)d;
	return petal_log_attach(fd, 0, ret_log);
}

static void memory_detach(struct replica *d, struct petal_log *log)
{
	(void)d;
	petal_log_close(log);
}

static int memory_room(const struct replica *d, uint64_t bytes)
{
	(void)bytes;
	return sim_node_of(d)->is_starved ? -ENOMEM : 0;
}

static bool memory_say_lack(const struct daemon_ring *ring)
{
	(void)ring;
	return false;
}

/* Nodes and programs run in one thread. */
static int memory_barrier(void)
{
	return 0;
}

const struct replica_memory sim_memory = {
	.is_coming = memory_is_coming,
	.take = memory_take,
	.drop = memory_drop,
	.attach = memory_attach,
	.detach = memory_detach,
	.room = memory_room,
	.may_grow = memory_room,
	.say_lack = memory_say_lack,
	.barrier = memory_barrier,
};

void sim_starve(struct sim *sim, uint32_t node, bool is_starved)
{
	if (sim->nodes[node].is_starved != is_starved)
		sim_tell(sim, "* n%u has %s memory", node,
			 is_starved ? "no free" : "enough");
	sim->nodes[node].is_starved = is_starved;
}

bool sim_damage(struct sim *sim, unsigned index, uint32_t id)
{
	struct sim_ring *ring = &sim->rings[index];
	struct daemon_ring *slot = sim_slot(&sim->nodes[id], ring);
	struct petal_record_durable *last = NULL;
	struct petal_recovery kept;

	if (slot == NULL || replica_epochs_speaker(slot) != slot ||
	    replica_epochs_is_read(slot) ||
	    replica_epochs_leaves(slot, &kept) < 0)
		return false;
	for (uint64_t pos = kept.base.pos; pos < kept.disk_pos;) {
		struct petal_record_durable *record =
			(void *)petal_log_at(&slot->log, pos);

		if (record->session != 0 &&
		    record->record.type != PETAL_RECORD_TYPE_PADDING)
			last = record;
		pos += petal_record_extent(record->record.length);
	}
	if (last == NULL)
		return false;
	sim_tell(sim, "* lsn %" PRIu64 " of r%u is damaged at n%u", last->lsn,
		 index, id);
	*(uint8_t *)(last + 1) ^= 0x80;
	ring->is_damaged = true;
	return true;
}

bool sim_scribble(struct sim *sim, unsigned index)
{
	struct sim_node *node = &sim->nodes[sim_primary(sim, index)];
	struct daemon_ring *slot = sim_slot(node, &sim->rings[index]);

	if (slot == NULL ||
	    petal_mpsc_used(&slot->log.ring) > slot->config.data_bytes / 2)
		return false;
	sim_tell(sim, "* a program overwrites r%u at n%u", index, node->id);
	memset(petal_log_at(&slot->log, slot->primary.accepted.pos), 0xff,
	       PETAL_RECORD_HEADER_BYTES);
	sim_node_wake(node);
	return true;
}

/* The keeper. */

static struct sim_keeper *keeper_of(const struct petal_keep *keep)
{
	return &sim_current->nodes[keep->pid].keeper;
}

static void keep_begin(struct petal_keep *keep, const char *name)
{
	sim_keeper_end(&sim_current->nodes[keep->pid]);
	strcpy(keeper_of(keep)->name, name);
	strcpy(keep->name, name);
	keep->count = 0;
}

static void keep_put(struct petal_keep *keep, struct petal_keep_item *item,
		     int fd)
{
	struct sim_keeper *keeper = keeper_of(keep);

	item->id = ++keeper->next_id;
	keeper->items[keeper->count] = *item;
	keeper->fds[keeper->count++] = fd;
	sim_segment_hold(fd);
}

static void keep_mark(struct petal_keep *keep, uint64_t id, uint32_t flags)
{
	struct sim_keeper *keeper = keeper_of(keep);

	for (unsigned i = 0; i < keeper->count; i++) {
		if (keeper->items[i].id == id)
			keeper->items[i].flags = flags;
	}
}

static void keep_drop(struct petal_keep *keep, uint64_t id)
{
	struct sim_keeper *keeper = keeper_of(keep);

	for (unsigned i = 0; i < keeper->count; i++) {
		if (keeper->items[i].id != id)
			continue;
		sim_segment_drop(keeper->fds[i]);
		keeper->items[i] = keeper->items[--keeper->count];
		keeper->fds[i] = keeper->fds[keeper->count];
	}
}

const struct replica_keep sim_keep = { keep_begin, keep_put, keep_mark,
				       keep_drop };

void sim_keeper_open(struct sim_node *node)
{
	const struct sim_keeper *keeper = &node->keeper;
	struct petal_keep *keep = &node->d->keep;

	if (!node->sim->options.keeps)
		return;
	keep->fd = 0;
	keep->pid = (int)node->id;
	keep->count = keeper->count;
	strcpy(keep->name, keeper->name);
	for (unsigned i = 0; i < keeper->count; i++) {
		keep->items[i] = keeper->items[i];
		keep->fds[i] = keeper->fds[i];
		sim_segment_hold(keep->fds[i]);
	}
}

void sim_keeper_end(struct sim_node *node)
{
	struct sim_keeper *keeper = &node->keeper;

	while (keeper->count > 0)
		sim_segment_drop(keeper->fds[--keeper->count]);
	keeper->name[0] = '\0';
}
