/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rings that processes of this host have open. In a ring, each opening has
 * the number of an owner.
 */
#include "fabric/replica/opens.h"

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
	if (daemon_opens_is_live(open))
		bury(&open->ring->primary, open->owner);
	open->ring->daemon->world.programs.close(open->ring->daemon,
						 open->signal_fd);
	open->ring = NULL;
}

struct daemon_open *daemon_opens_free(struct daemon_client *client)
{
	for (unsigned i = 0; i < DAEMON_OPENS_MAX; i++) {
		if (!daemon_opens_is_live(&client->opens[i])) {
			daemon_opens_end(&client->opens[i], petal_primary_bury);
			return &client->opens[i];
		}
	}
	return NULL;
}

int daemon_opens_pid(const struct replica *d, const struct daemon_ring *ring,
		     uint32_t owner)
{
	for (unsigned i = 0; i < DAEMON_CLIENTS_MAX; i++) {
		for (unsigned j = 0; j < DAEMON_OPENS_MAX; j++) {
			const struct daemon_open *open =
				&d->clients[i].opens[j];

			if (d->clients[i].used && open->ring == ring &&
			    daemon_opens_is_live(open) && open->owner == owner)
				return d->clients[i].pid;
		}
	}
	return 0;
}

bool daemon_opens_have(const struct replica *d, const struct daemon_ring *ring)
{
	for (unsigned i = 0; i < DAEMON_CLIENTS_MAX; i++) {
		for (unsigned j = 0; j < DAEMON_OPENS_MAX; j++) {
			const struct daemon_open *open =
				&d->clients[i].opens[j];

			if (d->clients[i].used && open->ring == ring &&
			    daemon_opens_is_live(open))
				return true;
		}
	}
	return false;
}

void daemon_opens_signal(struct replica *d, const struct daemon_ring *ring,
			 uint32_t owner)
{
	for (unsigned i = 0; i < DAEMON_CLIENTS_MAX; i++) {
		for (unsigned j = 0; j < DAEMON_OPENS_MAX; j++) {
			struct daemon_open *open = &d->clients[i].opens[j];

			if (d->clients[i].used && open->ring == ring &&
			    daemon_opens_is_live(open) && open->owner == owner)
				d->world.programs.signal(d, open->signal_fd);
		}
	}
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

struct daemon_programs daemon_opens_programs(const struct replica *d)
{
	struct daemon_programs programs = { 0 };
	int pids[DAEMON_PROGRAMS_MAX];

	for (unsigned i = 0; i < DAEMON_PROGRAMS_MAX; i++) {
		int pid = d->clients[i].pid;
		unsigned count = 0;

		if (!d->clients[i].used)
			continue;
		pids[programs.open++] = pid;
		for (unsigned j = 0; j < programs.open; j++)
			count += pids[j] == pid;
		if (count > programs.most) {
			programs.most = count;
			programs.most_pid = pid;
		}
	}
	return programs;
}
