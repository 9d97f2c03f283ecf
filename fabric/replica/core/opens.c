/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rings that processes of this host have open. In a ring, each opening has
 * the number of an owner.
 */
#include "fabric/replica/core/opens.h"

#include <errno.h>
#include <stdlib.h>

#include "fabric/log/lease_transfer.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"

#define VOUCH_NS PETAL_S(1)
#define LEFT_LOOK_NS PETAL_MS(10)

struct daemon_lease {
	struct petal_message message;
	uint64_t due_ns;
};

/* The leases of an opening that has ended. */
struct daemon_left {
	struct daemon_left *next;
	/* The process that may still resume them; NULL: their holder has ended. */
	const struct daemon_client *client;
	bool has_died;
	bool was_alone;                 /* the holder had one lease */
	const struct daemon_ring *ring; /* these four as in struct daemon_open */
	uint32_t generation, owner;
	uint64_t id;
	uint64_t until_ns; /* the grace time has ended them by then */
	struct daemon_lease *leases;
	unsigned count;
};

uint32_t replica_opens_free_owner(const struct daemon_ring *ring)
{
	for (uint32_t i = 1; i < PETAL_LOG_OWNERS; i++) {
		if (!ring->primary.replication.owners[i].attached)
			return i;
	}
	return 0;
}

/* The ring may have been deleted from another node, and its slot reused. */
bool replica_opens_is_live(const struct daemon_open *open)
{
	return open->ring != NULL && open->ring->used &&
	       open->ring->generation == open->generation;
}

void replica_opens_end(struct daemon_open *open,
		       void (*bury)(struct petal_primary *, uint32_t))
{
	if (open->ring == NULL)
		return;
	if (replica_opens_is_live(open)) {
		bury(&replica_awake_ring(open->ring)->primary, open->owner);
		open->ring->fixed_count -=
			open->ring->owners[open->owner].is_fixed;
		open->ring->owners[open->owner] = (struct daemon_owner){ 0 };
		open->ring->open_count--;
	}
	open->ring->daemon->world.programs.close(open->ring->daemon,
						 open->signal_fd);
	open->ring = NULL;
	free(open->leases);
	open->leases = NULL;
	open->lease_count = 0;
}

/* Without memory, the lease has only the usual grace time. */
static void keep_lease(struct daemon_open *open,
		       const struct daemon_lease *lease)
{
	unsigned count = open->lease_count;
	struct daemon_lease *leases =
		(count & (count - 1)) != 0
			? open->leases
			: realloc(open->leases,
				  (2 * count + 1) * sizeof(*leases));

	if (leases == NULL)
		return;
	open->leases = leases;
	leases[open->lease_count++] = *lease;
}

static void keep_queue(struct daemon_ring *ring, unsigned i,
		       struct daemon_open *const opens[PETAL_LOG_OWNERS])
{
	const struct petal_queue *queue = &ring->log.queues[i];
	uint64_t end = petal_queue_end(queue), due_ns;
	struct petal_queue_history history;
	struct petal_queue_found found;

	for (uint64_t at = end - petal_queue_used(queue); at < end; at++) {
		uint32_t taker;

		if (!petal_queue_tries(queue, at, &history, &due_ns) ||
		    (history.holder & PETAL_QUEUE_DETACHED) != 0 ||
		    petal_queue_look(queue, at, &found) == -ENOENT)
			continue;
		taker = history.holder & PETAL_QUEUE_TAKER;
		if (taker >= PETAL_LOG_OWNERS || opens[taker] == NULL)
			continue;
		keep_lease(opens[taker],
			   &(struct daemon_lease){
				   .message = { .queue = i + 1,
						.lsn = found.item.lsn,
						.index = found.item.index,
						.redelivered =
							history.deliveries - 1,
						.lease = found.lease.word },
				   .due_ns = due_ns });
		ring->daemon->vouch_ns = ring->daemon->now_ns + VOUCH_NS;
	}
}

void replica_opens_keep_leases(struct daemon_ring *ring)
{
	struct daemon_open *opens[PETAL_LOG_OWNERS] = { 0 };
	struct replica *d = ring->daemon;
	uint64_t vouch_ns = d->vouch_ns;

	if (ring->open_count == 0)
		return;
	for (unsigned i = 0; i < d->clients_end; i++) {
		for (unsigned n = 0; n < d->clients[i].open_count; n++) {
			struct daemon_open *open = &d->clients[i].opens[n];

			if (open->ring == ring && replica_opens_is_live(open) &&
			    open->lease_count == 0 &&
			    !ring->owners[open->owner].is_front)
				opens[open->owner] = open;
		}
	}
	for (unsigned i = 0; i < ring->config.queue_count; i++)
		keep_queue(ring, i, opens);
	if (vouch_ns != 0)
		d->vouch_ns = vouch_ns;
}

void replica_opens_leave(struct replica *d, struct daemon_open *open,
			 const struct daemon_client *client)
{
	struct daemon_open *opens[PETAL_LOG_OWNERS] = { 0 };
	struct daemon_ring *ring = open->ring;
	uint64_t vouch_ns = d->vouch_ns;
	struct daemon_left *left;

	/* The last memos of the epoch may come before the end of these leases. */
	if (replica_opens_is_live(open) && ring->role == DAEMON_PRIMARY &&
	    !ring->superseded && open->lease_count == 0 &&
	    !ring->owners[open->owner].is_front) {
		opens[open->owner] = open;
		for (unsigned i = 0; i < ring->config.queue_count; i++)
			keep_queue(ring, i, opens);
		d->vouch_ns = vouch_ns;
	}
	/* Without memory, the leases wait for the grace time. */
	if (open->lease_count == 0 || (left = malloc(sizeof(*left))) == NULL)
		return;
	*left = (struct daemon_left){
		.next = d->left,
		.client = client,
		.was_alone = open->lease_count == 1,
		.ring = ring,
		.generation = open->generation,
		.owner = open->owner,
		.id = open->id,
		.until_ns = d->now_ns + PETAL_LASTING_GRACE_NS,
		.leases = open->leases,
		.count = open->lease_count,
	};
	d->left = left;
	d->left_ns = 0;
	open->leases = NULL;
	open->lease_count = 0;
}

void replica_opens_hang_up(struct replica *d, struct daemon_client *client)
{
	for (unsigned i = 0; i < client->open_count; i++)
		replica_opens_leave(d, &client->opens[i], client);
}

void replica_opens_died(struct replica *d, struct daemon_client *client)
{
	replica_opens_hang_up(d, client);
	for (struct daemon_left *left = d->left; left; left = left->next) {
		if (left->client == client) {
			left->client = NULL;
			left->has_died = true;
			d->left_ns = 0;
		}
	}
}

bool replica_opens_await(const struct replica *d,
			 const struct daemon_client *client)
{
	for (const struct daemon_left *left = d->left; left;
	     left = left->next) {
		if (left->client == client)
			return true;
	}
	return false;
}

static void drop_left(struct daemon_left **link)
{
	struct daemon_left *left = *link;

	*link = left->next;
	free(left->leases);
	free(left);
}

void replica_opens_forget(struct replica *d, const struct daemon_client *client)
{
	for (struct daemon_left **link = &d->left; *link != NULL;) {
		if (client == NULL || (*link)->client == client)
			drop_left(link);
		else
			link = &(*link)->next;
	}
}

/*
 * Ends the leases that still wait for a holder that has ended, and forgets those that wait no more.
 * A resume finds no lease that has a taker, or that belongs to a later delivery.
 */
static void end_left(struct daemon_ring *ring, struct daemon_left *left)
{
	/* A free number stands in for a dead holder, so that its messages count the death. */
	uint32_t proxy = left->has_died ? replica_opens_free_owner(ring) : 0;
	uint32_t ended = 0;
	unsigned count = 0;

	for (unsigned i = 0; i < left->count; i++) {
		struct petal_message *message = &left->leases[i].message;
		int err = petal_lasting_resume(
			&ring->log, proxy != 0 ? proxy : PETAL_QUEUE_ABSENT,
			ring->daemon->now_ns, message);

		if (err == -EAGAIN || (err == 0 && left->client != NULL))
			left->leases[count++] = left->leases[i];
		if (err != 0 || left->client != NULL)
			continue;
		ended |= UINT32_C(1) << (message->queue - 1);
		if (proxy == 0)
			petal_queue_release(
				&ring->log.queues[message->queue - 1],
				&(struct petal_queue_lease){ message->ordinal,
							     message->lease });
	}
	left->count = count;
	if (ended == 0)
		return;
	for (unsigned i = 0; proxy != 0 && i < ring->config.queue_count; i++) {
		if ((ended >> i & 1) == 0)
			continue;
		if (left->was_alone)
			petal_queue_blame(&ring->log.queues[i], proxy);
		petal_queue_reclaim(&ring->log.queues[i], proxy);
	}
	replica_awake_ring(ring)->primary.queues.memos.wants_look = true;
}

/* Returns whether any of the leases needs another look. */
static bool look_at_left(struct replica *d, struct daemon_left *left)
{
	struct daemon_ring *ring = replica_slots_by_id(d, left->id);

	if (d->now_ns >= left->until_ns ||
	    (ring != NULL && ring->config.primary != d->config.self))
		return false;
	/* The next epoch would not learn of a change after the last memos. */
	if (ring == NULL || ring->role != DAEMON_PRIMARY ||
	    ring->primary.is_paused || ring->primary.deposed)
		return true;
	/* In their own epoch, the primary ends the leases when it frees their owner. */
	if (ring == left->ring && ring->generation == left->generation)
		return ring->primary.replication.owners[left->owner].dead;
	end_left(ring, left);
	return left->count > 0;
}

void replica_opens_end_left(struct replica *d)
{
	if (d->left == NULL || d->now_ns < d->left_ns)
		return;
	d->left_ns = d->now_ns + LEFT_LOOK_NS;
	for (struct daemon_left **link = &d->left; *link != NULL;) {
		if (look_at_left(d, *link))
			link = &(*link)->next;
		else
			drop_left(link);
	}
}

static void vouch(struct replica *d, struct daemon_open *open)
{
	struct daemon_ring *ring = replica_slots_by_id(d, open->id);
	bool leads = ring != NULL && ring->role == DAEMON_PRIMARY;
	unsigned count = 0;

	for (unsigned i = 0; i < open->lease_count; i++) {
		struct petal_message *message = &open->leases[i].message;
		struct petal_queue *queue =
			leads ? &ring->log.queues[message->queue - 1] : NULL;

		if (d->now_ns >= open->leases[i].due_ns)
			continue;
		if (leads && petal_queue_resume(queue, PETAL_QUEUE_ABSENT,
						d->now_ns, message) == 0)
			petal_queue_leave(queue, &(struct petal_queue_lease){
							 message->ordinal,
							 message->lease });
		open->leases[count++] = open->leases[i];
	}
	open->lease_count = count;
	if (count > 0)
		d->vouch_ns = d->now_ns + VOUCH_NS;
}

void replica_opens_vouch(struct replica *d)
{
	if (d->vouch_ns == 0 || d->now_ns < d->vouch_ns)
		return;
	d->vouch_ns = 0;
	for (unsigned i = 0; i < d->clients_end; i++) {
		for (unsigned n = 0; n < d->clients[i].open_count; n++) {
			if (d->clients[i].opens[n].lease_count > 0)
				vouch(d, &d->clients[i].opens[n]);
		}
	}
}

struct daemon_open *replica_opens_free(struct daemon_client *client)
{
	struct daemon_open *opens;

	for (unsigned i = 0; i < client->open_count; i++) {
		if (!replica_opens_is_live(&client->opens[i])) {
			replica_opens_end(&client->opens[i],
					  petal_primary_bury);
			return &client->opens[i];
		}
	}
	if (client->open_count == DAEMON_OPENS_MAX)
		return NULL;
	opens = realloc(client->opens,
			(client->open_count + 1) * sizeof(*opens));
	if (opens == NULL)
		return NULL;
	client->opens = opens;
	opens[client->open_count] = (struct daemon_open){ 0 };
	return &opens[client->open_count++];
}

int replica_opens_pid(const struct daemon_ring *ring, uint32_t owner)
{
	return owner < PETAL_LOG_OWNERS ? ring->owners[owner].pid : 0;
}

bool replica_opens_have(const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_OWNERS; i++) {
		if (ring->owners[i].is_open && !ring->owners[i].is_front)
			return true;
	}
	return false;
}

void replica_opens_signal(struct replica *d, const struct daemon_ring *ring,
			  uint32_t owner)
{
	if (ring->owners[owner].is_open)
		d->world.programs.signal(d, ring->owners[owner].signal_fd);
}

void replica_opens_moved(struct daemon_ring *ring)
{
	struct replica *d = ring->daemon;

	if (ring->moved_fd < 0)
		return;
	/* No program reads the signal, so it stays for all of them. */
	d->world.programs.signal(d, ring->moved_fd);
	d->world.programs.close(d, ring->moved_fd);
	ring->moved_fd = -1;
}

static int compare_pids(const void *a, const void *b)
{
	return (*(const int *)a > *(const int *)b) -
	       (*(const int *)a < *(const int *)b);
}

struct daemon_programs replica_opens_programs(const struct replica *d,
					      unsigned places)
{
	struct daemon_programs programs = { 0 };
	int pids[DAEMON_PROGRAMS_MAX];
	unsigned count = 0;

	for (unsigned i = 0; i < places && i < d->clients_end; i++) {
		if (d->clients[i].used)
			pids[programs.open++] = d->clients[i].pid;
	}
	qsort(pids, programs.open, sizeof(*pids), compare_pids);
	for (unsigned i = 0; i < programs.open; i++) {
		count = i > 0 && pids[i] == pids[i - 1] ? count + 1 : 1;
		if (count > programs.most) {
			programs.most = count;
			programs.most_pid = pids[i];
		}
	}
	return programs;
}
