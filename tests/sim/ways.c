/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The way "memory" of fabric/replica/core/ways.h, and the rules of the gate.
 *
 * A primary maps the real log of its backup, which stays reachable while the link is cut or the
 * backup is suspended. When a process ends without withdrawing its logs, they are marked as the
 * kernel would mark them. A power cut of one node counts as such a death.
 *
 * The checker scans that memory by itself, and so knows what each backup holds:
 *
 * - I4: a primary counts only records that were intact in a living backup's log at a moment when
 *   the gate was open, or that the backup has acknowledged.
 * - A node that ends in order has left and withdrawn all logs.
 *
 * The draws have a random stream of their own, so seeds without a way keep their histories.
 */
#include "tests/sim/private.h"

#include <sys/param.h>

#include "fabric/protocol/replication/gate.h"

/* With this offset, the regression seeds in clients/meson.build draw no way. */
#define STREAM 87u

/* A backup's log, as its primary has mapped it. */
struct target {
	struct petal_log log;
	uint64_t seen_pos; /* the checker has seen the records before it behind an open gate */
};

uint64_t sim_ways_dice(struct sim *sim, uint64_t sides)
{
	return petal_test_random(&sim->ways.random) % sides;
}

void sim_ways_begin(struct sim *sim)
{
	struct sim_options *options = &sim->options;
	uint32_t *const sides[8] = { &options->mapped,    &options->mapped,
				     &options->mapped,    NULL,
				     &options->completes, &options->completes };
	uint32_t *nodes;
	uint64_t side;

	sim->ways.random = ~options->seed + STREAM;
	if (!options->draws_ways)
		return;
	side = sim_ways_dice(sim, 8);
	nodes = sides[side];
	if (nodes == NULL)
		return;
	*nodes = SIM_ALL_NODES;
	if (sim_ways_dice(sim, 3) == 0)
		*nodes &= ~(1u << (1 + sim_ways_dice(sim, 3)));
	/* An adapter has no frames. */
	options->gathers &= options->completes == 0;
	sim->ways.are_flaky = sim_ways_dice(sim, 3) == 0;
	options->has_device = side == 2;
}

static bool fails(struct sim *sim)
{
	return sim->ways.are_flaky && sim_ways_dice(sim, 6) == 0;
}

/* The checker. */

/* NULL: no living process offers that memory. */
static struct sim_offered *find_offered(const struct sim *sim, int fd)
{
	for (size_t i = 0; i < sim->ways.offered.count; i++) {
		if (sim->ways.offered.at[i].slot->log.segment.fd == fd)
			return &sim->ways.offered.at[i];
	}
	return NULL;
}

/* Moves the end past the records that have landed. Return: false if the gate is not open. */
static bool scan(struct sim_offered *offered)
{
	const struct petal_backup *b = &offered->slot->backup;
	struct petal_record_cursor *end = &offered->end;

	if (petal_load(&b->log->marks->gate, PETAL_RELAXED) != PETAL_GATE_OPEN)
		return false;
	if (offered->starts != b->counts.starts || end->pos < b->cursor.pos)
		*end = b->cursor;
	offered->starts = b->counts.starts;
	while (petal_record_check(petal_log_at(b->log, end->pos),
				  petal_log_run(b->log, end->pos, UINT64_MAX),
				  end) == 0)
		continue;
	return true;
}

struct petal_record_cursor sim_ways_end(const struct daemon_ring *backup)
{
	struct sim_offered *offered = find_offered(
		sim_node_of(backup->daemon)->sim, backup->log.segment.fd);
	struct petal_record_cursor end;

	if (sim_device_scan(backup, &end))
		return end;
	return offered != NULL && scan(offered) ? offered->end
						: backup->backup.cursor;
}

/* Return: whether the backup lives, and its gate is open. */
static bool observe(const struct sim *sim, struct target *target)
{
	struct sim_offered *offered = find_offered(sim, target->log.segment.fd);

	if (offered == NULL || !scan(offered))
		return false;
	target->seen_pos = MAX(target->seen_pos, offered->end.pos);
	return true;
}

void sim_ways_check(const struct sim_ring *ring, const struct daemon_ring *slot)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&slot->primary.replication.members[i];
		struct target *target = slot->members[i].target;

		if (slot->members[i].way != DAEMON_WAY_MEMORY ||
		    member->held_pos <= member->memory_pos)
			continue;
		observe(ring->sim, target);
		SIM_EXPECT(
			ring->sim, member->held_pos <= target->seen_pos,
			"I4: epoch %u of r%u counts n%u up to position %" PRIu64
			", which it does not hold",
			slot->config.epoch, ring->index,
			slot->config.members[i], member->held_pos);
	}
}

bool sim_ways_awaits_gate(const struct daemon_ring *slot)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_primary_member *member =
			&slot->primary.replication.members[i];

		if (slot->members[i].way >= DAEMON_WAY_DEVICE &&
		    member->attached && !member->has_spoken)
			return true;
	}
	return false;
}

/* Mailboxes. */

static void miss(struct replica *d, uint32_t peer)
{
	struct sim_mailbox *mailbox = &sim_node_of(d)->mailboxes[peer];

	while (mailbox->count > 0)
		sim_segment_drop(mailbox->letters[--mailbox->count].fd);
	mailbox->is_open = false;
}

static void meet(struct replica *d, uint32_t peer)
{
	miss(d, peer);
	sim_node_of(d)->mailboxes[peer].is_open = true;
}

/* Return: the descriptor with this ticket, or -1. Older ones are dropped. */
static int collect(struct replica *d, uint32_t peer, uint64_t ticket)
{
	struct sim_mailbox *mailbox = &sim_node_of(d)->mailboxes[peer];

	while (mailbox->count > 0) {
		struct sim_letter first = mailbox->letters[0];

		memmove(mailbox->letters, mailbox->letters + 1,
			--mailbox->count * sizeof(first));
		if (first.ticket == ticket)
			return first.fd;
		sim_segment_drop(first.fd);
	}
	return -1;
}

static void decline(struct replica *d, uint32_t peer,
		    const struct daemon_way_offer *offer)
{
	int fd = collect(d, peer, offer->ticket);

	if (fd >= 0)
		sim_segment_drop(fd);
}

/* The backup. */

void sim_ways_watch(const struct daemon_ring *backup)
{
	struct sim *sim = sim_node_of(backup->daemon)->sim;

	if (find_offered(sim, backup->log.segment.fd) == NULL)
		SIM_PUSH(sim->ways.offered)->slot = backup;
}

static int offer_log(struct daemon_ring *ring, struct daemon_way_offer *offer)
{
	struct sim_node *node = sim_node_of(ring->daemon);
	struct sim *sim = node->sim;
	struct sim_node *primary = &sim->nodes[ring->config.primary];
	struct sim_mailbox *mailbox = &primary->mailboxes[node->id];
	int fd = ring->log.segment.fd;

	if (!mailbox->is_open || mailbox->count == SIM_LETTERS || fails(sim) ||
	    strcmp(primary->d->inc, node->d->peers[primary->id].inc) != 0)
		return -ECONNREFUSED;
	sim_ways_watch(ring);
	sim_segment_hold(fd);
	mailbox->letters[mailbox->count++] =
		(struct sim_letter){ offer->ticket, fd };
	return 0;
}

static void withdraw(struct daemon_ring *ring)
{
	struct sim *sim = sim_node_of(ring->daemon)->sim;
	struct sim_offered *offered = find_offered(sim, ring->log.segment.fd);

	if (offered != NULL)
		*offered = sim->ways.offered.at[--sim->ways.offered.count];
}

/* The primary. */

void sim_ways_mark(struct sim_node *node, unsigned bit, const char *text)
{
	if ((node->way_marks & 1u << bit) == 0)
		sim_tell(node->sim, "n%u %s", node->id, text);
	node->way_marks |= 1u << bit;
}

static int map_log(struct daemon_ring *ring, unsigned member,
		   const struct daemon_way_offer *offer)
{
	struct sim_node *node = sim_node_of(ring->daemon);
	int fd = collect(node->d, ring->config.members[member], offer->ticket);
	struct target *target;

	if (fd < 0)
		return -ENOENT;
	if (fails(node->sim)) {
		sim_segment_drop(fd);
		sim_ways_mark(node, 0, "cannot map a backup's log");
		return -ENOMEM;
	}
	target = calloc(1, sizeof(*target));
	if (target == NULL)
		abort();
	assert_ok(petal_log_attach(fd, 0, &target->log));
	sim_segment_drop(fd);
	SIM_EXPECT(node->sim,
		   target->log.geometry.ring == ring->config.id &&
			   target->log.geometry.epoch == ring->config.epoch,
		   "n%u maps the log of another ring or epoch", node->id);
	ring->members[member].target = target;
	node->target_count++;
	sim_ways_mark(node, 1, "maps a backup's log");
	return 0;
}

static void leave(struct daemon_ring *ring, unsigned member)
{
	struct target *target = ring->members[member].target;

	petal_log_close(&target->log);
	free(target);
	sim_node_of(ring->daemon)->target_count--;
}

uint8_t *sim_ways_spoilt_byte(struct daemon_ring *ring, unsigned member,
			      uint64_t pos)
{
	struct sim_node *node = sim_node_of(ring->daemon);
	struct petal_record_durable *record =
		(void *)petal_log_at(&ring->log, pos);

	if (node->spoil == SIM_SPOIL_NONE || record->session == 0 ||
	    record->record.type == PETAL_RECORD_TYPE_PADDING ||
	    pos < ring->primary.replication.members[member].joined_pos)
		return NULL;
	sim_tell(node->sim,
		 "* a producer overwrites lsn %" PRIu64
		 " of ring '%s' before its copy for n%u",
		 record->lsn, ring->config.name, ring->config.members[member]);
	return (uint8_t *)(record + 1);
}

static const uint8_t *copy(struct daemon_ring *ring, unsigned member,
			   uint64_t pos, uint64_t length)
{
	struct sim_node *node = sim_node_of(ring->daemon);
	struct target *target = ring->members[member].target;
	uint8_t *to = petal_log_at(&target->log, pos), *spoilt;

	sim_pause_at(node, SIM_BEFORE_COPY);
	spoilt = sim_ways_spoilt_byte(ring, member, pos);
	if (spoilt != NULL)
		*spoilt ^= 0x80;
	memcpy(to, petal_log_at(&ring->log, pos), length);
	if (spoilt != NULL && node->spoil == SIM_SPOIL_BRIEFLY)
		*spoilt ^= 0x80;
	if (spoilt != NULL)
		node->spoil = SIM_SPOIL_NONE;
	observe(node->sim, target);
	return to;
}

static const struct petal_log *mapped_log(struct daemon_ring *ring,
					  unsigned member)
{
	return &((struct target *)ring->members[member].target)->log;
}

static uint64_t landed_pos(struct daemon_ring *ring, unsigned member)
{
	struct sim_node *node = sim_node_of(ring->daemon);
	struct target *target = ring->members[member].target;

	sim_pause_at(node, SIM_BEFORE_GATE);
	if (observe(node->sim, target)) {
		if (node->sim->nodes[ring->config.members[member]].is_suspended)
			sim_ways_mark(node, 2, "counts a suspended backup");
	} else if (petal_log_is_orphaned(&target->log)) {
		sim_ways_mark(node, 3, "finds a backup dead at its gate");
	} else if (petal_load(&target->log.marks->gate, PETAL_RELAXED) !=
		   PETAL_GATE_UNUSED) {
		sim_ways_mark(node, 4, "finds a gate shut");
	}
	return petal_gate_is_open(&target->log) ? UINT64_MAX : 0;
}

const struct replica_way sim_memory_way = {
	.meet = meet,
	.miss = miss,
	.offer = offer_log,
	.withdraw = withdraw,
	.accept = map_log,
	.decline = decline,
	.leave = leave,
	.copy = copy,
	.landed_pos = landed_pos,
	.mapped_log = mapped_log,
};

void sim_spoil(struct sim *sim, uint32_t node, enum sim_spoil how)
{
	sim->nodes[node].spoil = how;
}

/* The end of a process. */

void sim_ways_die(struct sim_node *node)
{
	for (unsigned i = 0; i < node->d->slots_end; i++) {
		struct daemon_ring *ring = &node->d->rings[i];

		if (!ring->used || ring->log.marks == NULL)
			continue;
		if (find_offered(node->sim, ring->log.segment.fd) != NULL)
			petal_store(&ring->log.marks->primary_tid,
				    PETAL_LOG_PRIMARY_DIED, PETAL_RELAXED);
		withdraw(ring);
		for (unsigned m = 0; m < PETAL_LOG_MEMBERS; m++) {
			if (ring->role == DAEMON_PRIMARY &&
			    ring->members[m].way == DAEMON_WAY_MEMORY)
				leave(ring, m);
		}
	}
}

void sim_ways_close(struct sim_node *node)
{
	const struct sim *sim = node->sim;

	for (uint32_t peer = 1; peer <= SIM_NODES; peer++)
		miss(node->d, peer);
	SIM_EXPECT(node->sim, node->target_count == 0,
		   "n%u ends, and has not unmapped a backup's log", node->id);
	for (size_t i = 0; i < sim->ways.offered.count; i++)
		SIM_EXPECT(node->sim,
			   sim->ways.offered.at[i].slot->daemon != node->d,
			   "n%u ends, and has not withdrawn a log", node->id);
	node->way_marks = 0;
	node->spoil = SIM_SPOIL_NONE;
}
