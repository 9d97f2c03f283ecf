/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_AHEAD_H
#define PETAL_FABRIC_REPLICA_CORE_AHEAD_H

#include "fabric/config/ring_config.h"

/**
 * DOC: ahead - the values of rings that this node has followed ahead of its registry
 *
 * Members tell each other of new epochs, so a ring goes on while a member's registry is cut off. A
 * forced recovery may then continue from that registry, and forget those changes:
 *
 *    the lost history    [1][2][3: the ring grows][4: it opens]
 *    the new one         [1][2][3: recovery][4: filler][5: the value of 4]
 *
 * So the node stores each such value until its registry has it, and check.c writes a forgotten one
 * back. Fillers first take the revision past the lost version, so that all nodes and all swaps in
 * flight see the restored value as the later one. Its key "lost_version" lets a member that has
 * followed further replace it.
 *
 * Always true: a lost value replaces only a value from before the recovery, or an earlier lost one.
 * A ring that has been changed since stays as it is. A deleted ring stays deleted if this node has
 * seen it in its registry. Checked for deletions by tests/unit/fabric/ahead_test.c.
 *
 * Limit: the file is written in the background, because a failover must not wait for it. A crash
 * loses the values of the last 100 ms.
 */

#define DAEMON_AHEAD_FILE "ahead"
#define DAEMON_AHEAD_FILLER_KEY "recovery/filler"
#define DAEMON_AHEAD_MARK "lost_version"

struct replica;

/* The file is a sequence of these, in the machine's byte order, each padded to eight bytes. */
struct daemon_ahead_value {
	uint32_t crc;    /* of the rest of the entry */
	uint16_t length; /* of the text */
	uint16_t was_listed; /* 1: the registry has had this ring, so its absence is a deletion */
	uint64_t id, version;
	uint64_t recovered; /* revision of the last recovery before this value; 0: none */
	char name[PETAL_QUEUE_NAME_BYTES];
	char text[];
};

struct daemon_ahead {
	uint8_t *bytes; /* the entries, on the heap */
	size_t length;
	uint64_t recovered; /* revision of the last recovery that a peer has shown */
	uint64_t look_ns;   /* 0: there is no work */
	uint64_t filled_to; /* the revision at which fillers end */
	unsigned swaps;     /* in flight */
	bool is_dirty, has_file;
};

/* Reads the file. It ends at the first damaged entry. Return: 0, or -ENOMEM. */
int replica_ahead_open(struct replica *d);
/* Notes a ring's value, unless this node's registry has come so far. */
void replica_ahead_note(struct replica *d,
			const struct petal_ring_config *config);
/* The entry after @value, or the first one if that is NULL; or NULL. Each change moves entries. */
struct daemon_ahead_value *
replica_ahead_next(const struct replica *d,
		   const struct daemon_ahead_value *value);
/* Finds the entry of a ring by its id; or NULL. */
struct daemon_ahead_value *replica_ahead_find(const struct replica *d,
					      uint64_t id);
/* Removes an entry, which may be NULL. Return: the next one, or NULL. */
struct daemon_ahead_value *replica_ahead_drop(struct replica *d,
					      struct daemon_ahead_value *value);
/* The revision of the recovery that has cut @value off from the registry's history; 0: none. */
uint64_t replica_ahead_fork(struct replica *d,
			    const struct daemon_ahead_value *value);
/*
 * Whether @value, which may be NULL, has to be written back.
 * @ret_version: the version that it replaces; may be NULL
 */
bool replica_ahead_outranks(struct replica *d,
			    const struct daemon_ahead_value *value,
			    uint64_t *ret_version);
/* Writes the changes to the file. Call it again while is_dirty is set. */
void replica_ahead_save(struct replica *d);

#endif
