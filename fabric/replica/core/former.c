/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/former.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Hexadecimal digits that the note has of each random name. */
#define START_DIGITS 13

static_assert(sizeof("255//") + 2 * START_DIGITS <= PETAL_RING_CONFIG_INC_BYTES,
	      "the note fits into the name of a disk");

struct note {
	uint32_t node; /* 0: the entry has no note */
	char disk[START_DIGITS + 1];
	char inc[START_DIGITS + 1];
};

static struct note read_note(const struct petal_ring_config *config, unsigned i)
{
	struct note note = { 0 };
	char digits[4];
	long node;

	if (sscanf(config->disks[i], "%3[0-9]/%13[^/]/%13s", digits, note.disk,
		   note.inc) != 3)
		return (struct note){ 0 };
	node = strtol(digits, NULL, 10);
	if (node <= PETAL_MEMBER_NODE_MAX)
		note.node = (uint32_t)node;
	if (strcmp(config->incs[i], DAEMON_NO_INCARNATION) != 0)
		strcpy(note.inc, DAEMON_LOST_INCARNATION);
	return note;
}

static void write_note(struct petal_ring_config *config, unsigned i,
		       uint32_t node, const char *disk, const char *inc)
{
	char text[PETAL_RING_CONFIG_INC_BYTES];

	snprintf(text, sizeof(text), "%" PRIu8 "/%.*s/%.*s", (uint8_t)node,
		 START_DIGITS, disk, START_DIGITS, inc);
	strcpy(config->disks[i], text);
	strcpy(config->incs[i], DAEMON_NO_INCARNATION);
}

static bool begins_with(const char *name, const char *start)
{
	return strncmp(name, start, START_DIGITS) == 0;
}

static const char *inc_of(const struct replica *d, uint32_t node)
{
	if (node == d->config.self)
		return d->inc;
	return d->peers[node].up ? d->peers[node].inc : "";
}

static const char *disk_of(const struct replica *d, uint32_t node)
{
	if (node == d->config.self)
		return d->disk;
	return inc_of(d, node)[0] != '\0' ? d->peers[node].disk : "";
}

static bool has_vote(const struct replica *d, const struct note *note)
{
	return note->node != 0 &&
	       (begins_with(inc_of(d, note->node), note->inc) ||
		begins_with(disk_of(d, note->node), note->disk));
}

bool replica_former_is_vacant(const struct petal_ring_config *config,
			      unsigned i)
{
	struct note note = read_note(config, i);

	return strcmp(config->incs[i], DAEMON_NO_INCARNATION) == 0 &&
	       (strcmp(config->disks[i], DAEMON_FORMER_NEVER) == 0 ||
		(strcmp(note.disk, DAEMON_FORMER_NEVER) == 0 &&
		 strcmp(note.inc, DAEMON_NO_INCARNATION) == 0));
}

uint32_t replica_former_of(const struct petal_ring_config *config, unsigned i)
{
	uint32_t node = read_note(config, i).node;

	/* The node may have taken the place of another member since. */
	return petal_ring_config_member(config, node) < 0 ? node : 0;
}

int replica_former_find(const struct petal_ring_config *config, uint32_t node)
{
	for (unsigned i = 0; node != 0 && i < PETAL_LOG_MEMBERS; i++) {
		if (replica_former_of(config, i) == node)
			return (int)i;
	}
	return -ENOENT;
}

bool replica_former_has_to_stay(const struct daemon_ring *ring, unsigned i)
{
	return !ring->forgoes_packs && petal_shelves_lacks(&ring->primary, i) &&
	       replica_former_of(&ring->config, i) != 0;
}

bool replica_former_has_disk(const struct petal_ring_config *config, unsigned i,
			     const char *disk)
{
	struct note note = read_note(config, i);

	return note.node != 0 && begins_with(disk, note.disk);
}

static void give_back(const struct replica *d, struct petal_ring_config *config,
		      unsigned i, const struct note *note)
{
	const char *inc = inc_of(d, note->node), *disk = disk_of(d, note->node);

	strcpy(config->incs[i],
	       begins_with(inc, note->inc) ? inc : DAEMON_LOST_INCARNATION);
	strcpy(config->disks[i],
	       begins_with(disk, note->disk) ? disk : DAEMON_NO_INCARNATION);
}

void replica_former_replace(const struct replica *d,
			    struct petal_ring_config *config, unsigned i,
			    uint32_t node)
{
	struct note note = read_note(config, i);
	uint32_t leaves = config->members[i];

	if (replica_former_of(config, i) == 0)
		write_note(config, i, leaves,
			   note.node == 0 ? config->disks[i]
					  : DAEMON_NO_INCARNATION,
			   config->incs[i]);
	else if (note.node == node && has_vote(d, &note))
		give_back(d, config, i, &note);
	else
		write_note(config, i, note.node, note.disk, note.inc);
	config->members[i] = node;
	if (config->degraded.node == leaves)
		config->degraded.node = node;
	if (config->primary == leaves)
		config->primary = node;
}

/* Whether a member may have acknowledged records with memory that it still has. */
static bool may_count(const struct replica *d,
		      const struct petal_ring_config *config, unsigned i)
{
	const char *inc = inc_of(d, config->members[i]);

	return strcmp(config->incs[i], DAEMON_NO_INCARNATION) != 0 &&
	       (inc[0] == '\0' || strcmp(inc, config->incs[i]) == 0);
}

int replica_former_ready(const struct replica *d,
			 const struct petal_ring_config *config)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		struct note note = read_note(config, i);

		if (replica_former_of(config, i) != 0 && has_vote(d, &note) &&
		    !may_count(d, config, i))
			return (int)i;
	}
	return -ENOENT;
}
