/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rings that processes of this host have open. In a ring, each opening has
 * the number of an owner.
 */
#include "fabric/replica/opens.h"

#include <stdlib.h>

#include "fabric/replica/awake.h"

uint32_t daemon_opens_free_owner(const struct daemon_ring *ring)
{
	for (uint32_t i = 1; i < PETAL_LOG_OWNERS; i++) {
		if (!ring->primary.owners[i].attached)
			return i;
	}
	return 0;
}

/* The ring may have been deleted from another node, and its slot reused. */
bool daemon_opens_is_live(const struct daemon_open *open)
{
	return open->ring != NULL && open->ring->used &&
	       open->ring->generation == open->generation;
}

void daemon_opens_end(struct daemon_open *open,
		      void (*bury)(struct petal_primary *, uint32_t))
{
	if (open->ring == NULL)
		return;
	if (daemon_opens_is_live(open)) {
		bury(&daemon_awake_ring(open->ring)->primary, open->owner);
		open->ring->owners[open->owner] = (struct daemon_owner){ 0 };
		open->ring->open_count--;
	}
	open->ring->daemon->world.programs.close(open->ring->daemon,
						 open->signal_fd);
	open->ring = NULL;
}

struct daemon_open *daemon_opens_free(struct daemon_client *client)
{
	struct daemon_open *opens;

	for (unsigned i = 0; i < client->open_count; i++) {
		if (!daemon_opens_is_live(&client->opens[i])) {
			daemon_opens_end(&client->opens[i], petal_primary_bury);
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

int daemon_opens_pid(const struct daemon_ring *ring, uint32_t owner)
{
	return owner < PETAL_LOG_OWNERS ? ring->owners[owner].pid : 0;
}

bool daemon_opens_have(const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_OWNERS; i++) {
		if (ring->owners[i].is_open && !ring->owners[i].is_front)
			return true;
	}
	return false;
}

void daemon_opens_signal(struct replica *d, const struct daemon_ring *ring,
			 uint32_t owner)
{
	if (ring->owners[owner].is_open)
		d->world.programs.signal(d, ring->owners[owner].signal_fd);
}

void daemon_opens_moved(struct daemon_ring *ring)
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

struct daemon_programs daemon_opens_programs(const struct replica *d,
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
