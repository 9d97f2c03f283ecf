/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/epoch/tails.h"

#include <errno.h>
#include <sys/param.h>

#include "fabric/log/states.h"
#include "fabric/log/tail.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/epoch/ports.h"
#include "fabric/replica/core/slots.h"

/* Whether the slot's log may get more visible records. */
static bool is_live(const struct daemon_ring *ring)
{
	if (!replica_slots_is_current(ring) || ring->said_closed)
		return false;
	if (ring->role == DAEMON_PRIMARY)
		return !ring->primary.deposed && !ring->primary.halted;
	return ring->role == DAEMON_BACKUP && !ring->backup.fenced;
}

void replica_tails_open(struct replica *d, struct daemon_client *client,
			struct daemon_ring *ring)
{
	int fds[2];

	replica_tails_leave(d, client);
	if (ring == NULL || !is_live(ring)) {
		replica_clients_refuse(
			d, client, -EAGAIN,
			"this node has no current copy of the ring");
		return;
	}
	fds[0] = ring->log.segment.fd;
	fds[1] = ring->tails.count > 0 ? ring->tails.signal_fd
				       : d->world.programs.open_signal(d);
	if (fds[1] < 0) {
		replica_clients_refuse(d, client, fds[1],
				       "petald has no file descriptor left");
		return;
	}
	ring->tails.signal_fd = fds[1];
	ring->tails.count++;
	client->tailed = ring;
	replica_awake_ring(ring);
	replica_clients_answer(d, client, json_pack("{s:b}", "ok", 1), fds, 2);
}

void replica_tails_leave(struct replica *d, struct daemon_client *client)
{
	struct daemon_ring *ring = client->tailed;

	client->tailed = NULL;
	if (ring == NULL || --ring->tails.count > 0)
		return;
	d->world.programs.close(d, ring->tails.signal_fd);
	replica_awake_ring(ring);
}

void replica_tails_close(struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;

	ring->tails.is_shown = false;
	if (ring->tails.count == 0)
		return;
	petal_store(&petal_tail_page(&ring->log)->is_closed, 1, PETAL_RELAXED);
	d->world.programs.signal(d, ring->tails.signal_fd);
	d->world.programs.close(d, ring->tails.signal_fd);
	ring->tails.count = 0;
	for (unsigned i = 0; i < d->clients_end; i++) {
		if (d->clients[i].tailed == ring)
			d->clients[i].tailed = NULL;
	}
}

static void wake_readers(struct daemon_ring *ring)
{
	if (!petal_tail_is_awaited(&ring->log))
		return;
	petal_store(&petal_tail_page(&ring->log)->is_awaited, 0, PETAL_RELAXED);
	ring->daemon->world.programs.signal(ring->daemon,
					    ring->tails.signal_fd);
}

/* The primary. */

static bool has_readers(const struct daemon_ring *ring, unsigned i)
{
	if (i == ring->self)
		return ring->tails.count > 0;
	return ring->primary.replication.members[i].attached &&
	       petal_load(&ring->log.acks[i].has_readers, PETAL_RELAXED) != 0;
}

/* The position before which a member has all records in its log. */
static uint64_t landed_pos(const struct daemon_ring *ring, unsigned i)
{
	const struct petal_primary_member *member =
		&ring->primary.replication.members[i];

	if (i == ring->self)
		return UINT64_MAX;
	return ring->members[i].way == DAEMON_WAY_DEVICE ? member->memory_pos
							 : member->held_pos;
}

/* Returns whether the backup has got the line. Otherwise a later step tries again. */
static bool show_backup(struct daemon_ring *ring, unsigned i,
			const struct petal_log_line *line)
{
	const struct replica_way *way =
		ring->daemon->world.ways[ring->members[i].way];
	const struct petal_tail_page *ours = petal_tail_page(&ring->log);
	const struct petal_log *mapped;
	struct petal_u64 words[4];

	if (way == NULL || way->mapped_log == NULL) {
		petal_log_line_write(words, line);
		return replica_ports_put(ring, i, ours->line, words,
					 sizeof(words)) == 0;
	}
	mapped = way->mapped_log(ring, i);
	petal_log_line_write(petal_tail_page(mapped)->line, line);
	return !petal_tail_is_awaited(mapped) ||
	       replica_ports_put(ring, i, &ours->knock, line->words,
				 sizeof(ours->knock)) == 0;
}

void replica_tails_show(struct daemon_ring *ring)
{
	const struct petal_log_marks *marks = ring->log.marks;
	uint64_t visible_pos =
		petal_load(&marks->level_pos[PETAL_LEVEL_MEM2], PETAL_RELAXED);
	/* A history lacks the timers of a queue with states. */
	uint64_t queues = petal_load(&marks->with_history, PETAL_RELAXED) &
			  ~petal_states_queues(&ring->log.geometry);

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_log_line line = { {
			[PETAL_TAIL_END] =
				MIN(visible_pos, landed_pos(ring, i)),
			[PETAL_TAIL_TRIM] = ring->primary.trim_pos,
			[PETAL_TAIL_QUEUES] = queues,
		} };
		struct petal_log_line *shown = &ring->members[i].shown;

		if (!has_readers(ring, i) ||
		    memcmp(&line, shown, sizeof(line)) == 0)
			continue;
		if (i == ring->self) {
			petal_log_line_write(petal_tail_page(&ring->log)->line,
					     &line);
			wake_readers(ring);
		} else if (!show_backup(ring, i, &line)) {
			continue;
		}
		*shown = line;
	}
}

/* A backup. */

static uint64_t line_check(const struct daemon_ring *ring)
{
	return petal_load(&petal_tail_page(&ring->log)->line[3], PETAL_RELAXED);
}

bool replica_tails_news(const struct daemon_ring *ring)
{
	return ring->tails.count > 0 && line_check(ring) != ring->tails.check &&
	       petal_load(&petal_tail_page(&ring->log)->is_awaited,
			  PETAL_RELAXED) != 0;
}

static void step_backup(struct daemon_ring *ring)
{
	int i = petal_ring_config_member(&ring->config, ring->config.primary);
	const uint64_t wish = ring->tails.count > 0;

	if (ring->backup.started && ring->members[i].knows_of_readers != wish &&
	    replica_ports_put(ring, (unsigned)i,
			      &ring->log.acks[ring->self].has_readers, &wish,
			      sizeof(wish)) == 0)
		ring->members[i].knows_of_readers = wish;
	if (wish && line_check(ring) != ring->tails.check) {
		ring->tails.check = line_check(ring);
		wake_readers(ring);
	}
}

void replica_tails_step(struct daemon_ring *ring)
{
	if (!is_live(ring)) {
		replica_tails_close(ring);
	} else if (ring->role == DAEMON_BACKUP) {
		step_backup(ring);
	} else {
		ring->tails.is_shown = false;
		for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
			ring->tails.is_shown |= has_readers(ring, i);
		if (ring->tails.is_shown)
			replica_tails_show(ring);
	}
}
