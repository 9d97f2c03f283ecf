/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROTOCOL_REPLICATION_DEVICE_H
#define PETAL_FABRIC_PROTOCOL_REPLICATION_DEVICE_H

#include "fabric/log/log.h"

/**
 * DOC: device - a primary copies records into memory that it shares with its backups' hosts
 *
 * The hosts' caches need not be coherent, and no instruction needs to be atomic across them.
 *
 *    the device:  | a label for each node id | share of node 1 | share of node 2 | ...
 *    a share:     | gates | table of extents | extents |
 *
 * A label, a gate and an entry of the table are one cache line each.
 *
 * A backup offers its primary a gate in its own share, under a random token. The primary reads the
 * token there, which proves that both see the same memory. It then allocates an extent of the
 * ring's size in its own share, and copies records to their offsets in the log. They are held while
 * the gate is open (fabric/protocol/replication/gate.h). The backup pulls them into its local log,
 * which alone speaks for it. So a late copy cannot change a sealed log.
 *
 * Always true:
 * - A node writes only its own label and share. So no stopped or cut-off writer can damage an
 *   extent that is reused (I16), and no cache can write an old line over a newer one.
 * - An extent stays until its backup has withdrawn the token, even across restarts of both nodes.
 * - Free memory is zero. So an extent only has records of one primary, ring and epoch.
 * Checked by the invariants device.copy_within_extent and device.one_primary_for_a_gate, and by the
 * tests device and passive.
 *
 * Ordering:
 *    [DEVICE]  a node stores the words of a line in order (release) -> others load them in reverse
 *              order (acquire). So the last word vouches for the others, although a cache may
 *              write the line back between two stores
 *
 * Crash: no kernel shuts these gates. A primary counts a dead backup until it notices the death,
 * or until that node starts again. The next process then finds these records by
 * petal_device_recover().
 *
 * Trust: no value on the device can make a function access other memory, or loop for long. Every
 * program that maps the device can read and change the records.
 *
 * Threads: one.
 */

/* The test with simulated caches has smaller tables. */
#ifndef PETAL_DEVICE_GATES
#define PETAL_DEVICE_GATES 4096u
#define PETAL_DEVICE_STEP_BYTES (256u << 10)
#endif
#define PETAL_DEVICE_EXTENTS PETAL_DEVICE_GATES
#define PETAL_DEVICE_LABELS_BYTES (UINT64_C(256) * 64)
#define PETAL_DEVICE_TABLES_BYTES \
	(UINT64_C(64) * (PETAL_DEVICE_GATES + PETAL_DEVICE_EXTENTS))

/* A node's label. No number may be 0. */
struct petal_device_label {
	uint64_t magic; /* set by petal_device_init(), like the next two */
	uint64_t version;
	uint64_t share_bytes;
	uint64_t cluster;
	/* Hashes. Two clusters may have one name, but not both of these for a node. */
	uint64_t disk;
	uint64_t address;
};

/* A backup's side of one log. */
struct petal_device_gate {
	struct petal_device *device;
	uint64_t token; /* 0: not offered */
	uint32_t primary;
	const uint8_t *extent; /* NULL: not found yet */
};

/* A primary's side of one log of one backup. */
struct petal_device_extent {
	enum {
		PETAL_DEVICE_FREE,
		PETAL_DEVICE_WRITTEN,  /* a ring copies there */
		PETAL_DEVICE_LEFT,     /* the backup may still pull */
		PETAL_DEVICE_RELEASED, /* it is being zeroed */
	} state;
	uint32_t backup;
	uint64_t token;
	uint64_t offset; /* in the share */
	uint64_t bytes;
	uint64_t zeroed_bytes;
	struct petal_device_extent *next; /* by offset */
};

struct petal_device {
	uint8_t *memory;
	uint64_t share_bytes;
	uint32_t shares;
	uint32_t self;
	uint64_t used_bytes;               /* of all extents */
	struct petal_device_extent *first; /* of all that are not free */
	struct petal_device_gate gates[PETAL_DEVICE_GATES];
	struct petal_device_extent extents[PETAL_DEVICE_EXTENTS];
	alignas(64) uint8_t copy[2 * PETAL_DEVICE_STEP_BYTES];
};

/** petal_device_share_bytes() - the size of each share; 0: too small for the smallest ring */
uint64_t petal_device_share_bytes(uint64_t device_bytes, uint32_t shares);

/**
 * petal_device_init() - take this node's share, with the extents of earlier processes
 * @device: all zero, except for the fields from memory to self; 1 <= self <= shares <= 255
 *
 * The first call for a share reads all of it.
 *
 * Return: 0, or one of these:
 *
 *    -EOPNOTSUPP        this CPU cannot write cache lines back
 *    -ENOTEMPTY         the device holds other data
 *    -PETAL_EVERSION    a label has another version of this layout
 *    -PETAL_EGEOMETRY   a label has another size of the shares
 *    -PETAL_ETAKEN      a label belongs to another cluster
 *    -PETAL_ECORRUPT    this node's table of extents is damaged
 */
int petal_device_init(struct petal_device *device,
		      struct petal_device_label label);

/**
 * petal_device_recover() - pull what an earlier process held on a device into the log that it left
 * @device: NULL if this node has none
 *
 * Return: 0; -ENODEV: the log may lack held records, because its gate is not on this device.
 */
int petal_device_recover(struct petal_device *device,
			 const struct petal_log *log);

/** petal_device_begin() - withdraw the gates of earlier processes, when their logs are sealed */
void petal_device_begin(struct petal_device *device);

/* The backup. */

/**
 * petal_device_offer() - show a shut gate to a primary, unless gate @index is shown already
 *
 * Return: the gate; NULL: that node has no label on this device.
 */
struct petal_device_gate *petal_device_offer(struct petal_device *device,
					     unsigned index, uint32_t primary,
					     uint64_t random);

/** petal_device_open_gate() - let copies count, and note that in the log for the next process */
void petal_device_open_gate(const struct petal_device_gate *gate,
			    const struct petal_log *log);

/** petal_device_shut_gate() - let no later copy count. It takes no lock. */
void petal_device_shut_gate(const struct petal_device_gate *gate);

/**
 * petal_device_pull() - copy the valid records behind @end into the log. It takes no lock.
 * @to_pos: no record begins there or later
 * @most: records
 */
void petal_device_pull(struct petal_device_gate *gate,
		       const struct petal_log *log,
		       struct petal_record_cursor end, uint64_t to_pos,
		       uint64_t most);

/** petal_device_withdraw() - let the primary reuse the extent of a gate, if that was offered */
void petal_device_withdraw(struct petal_device_gate *gate);

/* The primary. */

/**
 * petal_device_accept() - find or allocate the extent for a token, which is untrusted
 *
 * Return: 0; -ENOENT: the backup shows no such gate on this device; -ENOSPC.
 */
int petal_device_accept(struct petal_device *device, uint32_t backup,
			uint64_t token, uint64_t bytes,
			struct petal_device_extent **ret_extent);

/**
 * petal_device_copy() - write bytes of a log, which do not wrap around, to the device
 *
 * Return: the bytes as they were written, for the caller's check. They stay until the next call.
 */
const uint8_t *petal_device_copy(struct petal_device *device,
				 const struct petal_device_extent *extent,
				 uint64_t pos, const uint8_t *bytes,
				 uint64_t length);

/** petal_device_is_open() - whether the backup will find all that was copied so far */
bool petal_device_is_open(const struct petal_device *device,
			  const struct petal_device_extent *extent);

/** petal_device_is_offered() - whether the backup may still pull from an extent */
bool petal_device_is_offered(const struct petal_device *device,
			     const struct petal_device_extent *extent);

/**
 * petal_device_wipe() - zero PETAL_DEVICE_STEP_BYTES of a released extent, and free it at the end
 *
 * Return: false if no extent is released.
 */
bool petal_device_wipe(struct petal_device *device);

#endif
