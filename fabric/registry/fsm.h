/* SPDX-License-Identifier: Apache-2.0 */
/**
 * DOC: registry_fsm - the state machine of the registry
 *
 * It has keys with values and versions. All voters apply the same commands in
 * the same order, and get the same bytes. The functions do no I/O, read no
 * clock, get no memory, and take no lock.
 *
 * A command, little-endian:
 *
 *    byte 0     4         6       7            8          16       20     24
 *    +----------+---------+-------+------------+----------+--------+------+--
 *    | "PRc\1"  | version | op    | key length | expected | value  | CRC  | k
 *    |          | 1       | 1 cas | 1..63      | version  | length | 32C  | v
 *    +----------+---------+-------+------------+----------+--------+------+--
 *
 * The key, the value, and zeros up to a multiple of eight bytes follow. C-Raft
 * 0.15 cannot read entries of other lengths back from its disk. A snapshot:
 *
 *    byte 0     4         8          16      20     24
 *    +----------+---------+----------+-------+------+--------------
 *    | "PRs\1"  | version | revision | count | CRC  | entries ...
 *    +----------+---------+----------+-------+------+--------------
 *    an entry:  version 8 | value length 4 | key length 4 | key | value
 *
 * The keys are in strictly ascending order, and zeros follow as in a command.
 * The CRC covers all other bytes.
 *
 * Always true: slots[order[0..count)] are sorted by key, and no key is there
 * twice. order[] has each slot once. Each version is from 1 to revision.
 *
 * Bytes that cannot be read are an error, and change nothing. The caller must
 * not skip them, because the other voters may have been able to read them.
 *
 * Threads: finding keys, measuring and taking a snapshot may run at the same
 * time. Applying and restoring must run alone.
 */
#ifndef PETAL_FABRIC_REGISTRY_FSM_H
#define PETAL_FABRIC_REGISTRY_FSM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fabric/registry/registry.h"

#define PETAL_REGISTRY_COMMAND_HEADER_BYTES 24
#define PETAL_REGISTRY_COMMAND_MAX                                          \
	(PETAL_REGISTRY_COMMAND_HEADER_BYTES + PETAL_REGISTRY_KEY_MAX + 1 + \
	 PETAL_REGISTRY_VALUE_MAX)
#define PETAL_REGISTRY_SNAPSHOT_HEADER_BYTES 24
#define PETAL_REGISTRY_SNAPSHOT_ENTRY_BYTES 16

/**
 * struct petal_registry_command - a compare-and-swap, decoded
 * @key: a valid key
 * @expected_version: 0 if the key must not exist
 * @value: memory of the caller, or a part of the decoded bytes
 * @length: 0: delete the key
 */
struct petal_registry_command {
	char key[PETAL_REGISTRY_KEY_MAX + 1];
	uint64_t expected_version;
	const void *value;
	uint32_t length;
};

/**
 * struct petal_registry_outcome - the result of a command
 * @status: 0, -PETAL_ECONFLICT or -ENOSPC
 * @version: the new version; after a conflict, the present one
 * @key: the command's key
 */
struct petal_registry_outcome {
	int status;
	uint64_t version;
	char key[PETAL_REGISTRY_KEY_MAX + 1];
};

struct petal_registry_entry {
	uint64_t version;
	uint32_t length;
	char key[PETAL_REGISTRY_KEY_MAX + 1];
	uint8_t value[PETAL_REGISTRY_VALUE_MAX];
};

/**
 * struct petal_registry_fsm - the whole state, 4.3 MB of the caller's memory
 * @revision: how many changes there were
 * @applied: how many commands were applied after init or restore
 * @conflicts: how many of these had a wrong version
 * @count: how many keys exist
 * @order: numbers of slots: first those in use, sorted by key
 * @slots: the entries, in any order
 */
struct petal_registry_fsm {
	uint64_t revision;
	uint64_t applied;
	uint64_t conflicts;
	uint32_t count;
	uint16_t order[PETAL_REGISTRY_KEYS_MAX];
	struct petal_registry_entry slots[PETAL_REGISTRY_KEYS_MAX];
};

/**
 * petal_registry_key_check() - whether a string can be a key
 * @key: a string
 *
 * Return: its length, 1 to PETAL_REGISTRY_KEY_MAX; -EINVAL.
 */
int petal_registry_key_check(const char *key);

/**
 * petal_registry_command_bytes() - compute the length of a command
 * @command: is checked here
 *
 * Return: the length, a multiple of eight; -EINVAL if key or length are not
 * valid, or if the command deletes a key that must not exist.
 */
int petal_registry_command_bytes(const struct petal_registry_command *command);

/**
 * petal_registry_command_encode() - encode a command
 * @command: petal_registry_command_bytes() has accepted it
 * @ret_bytes: has room for the length that it returned
 */
void petal_registry_command_encode(const struct petal_registry_command *command,
				   uint8_t *ret_bytes);

/**
 * petal_registry_command_decode() - decode a command from untrusted bytes
 * @bytes: the bytes
 * @length: their number
 * @ret_command: the command; its value points into @bytes
 *
 * Return: 0; -PETAL_EVERSION: the command has a later layout; -PETAL_ECORRUPT.
 */
int petal_registry_command_decode(const void *bytes, size_t length,
				  struct petal_registry_command *ret_command);

/**
 * petal_registry_fsm_init() - begin with no keys
 * @fsm: any memory
 */
void petal_registry_fsm_init(struct petal_registry_fsm *fsm);

/**
 * petal_registry_fsm_apply() - apply the next command
 * @fsm: the state
 * @bytes: an encoded command, untrusted
 * @length: its length
 * @ret_outcome: the result
 *
 * Return: 0; or the error of petal_registry_command_decode(), and nothing has
 * changed.
 */
int petal_registry_fsm_apply(struct petal_registry_fsm *fsm, const void *bytes,
			     size_t length,
			     struct petal_registry_outcome *ret_outcome);

/**
 * petal_registry_fsm_find() - find a key
 * @fsm: the state
 * @key: the key
 *
 * Return: its entry, valid until the next command; NULL: there is none.
 */
const struct petal_registry_entry *
petal_registry_fsm_find(const struct petal_registry_fsm *fsm, const char *key);

/**
 * petal_registry_fsm_amend() - give a key that exists another value, with the same version
 * @length: 1 to PETAL_REGISTRY_VALUE_MAX
 *
 * No command depends on a value, so the versions of all members still agree. See stored.h.
 */
void petal_registry_fsm_amend(struct petal_registry_fsm *fsm, const char *key,
			      const void *value, uint32_t length);

/**
 * petal_registry_fsm_after() - find the next key in order
 * @fsm: the state
 * @key: where to begin; "" comes before all keys
 * @inclusive: @key itself may be returned
 *
 * Return: its entry, valid until the next command; NULL: there are no more.
 */
const struct petal_registry_entry *
petal_registry_fsm_after(const struct petal_registry_fsm *fsm, const char *key,
			 bool inclusive);

/**
 * petal_registry_fsm_snapshot_bytes() - compute the length of a snapshot
 * @fsm: the state
 *
 * Return: the length, a multiple of eight.
 */
size_t petal_registry_fsm_snapshot_bytes(const struct petal_registry_fsm *fsm);

/**
 * petal_registry_fsm_snapshot() - write a snapshot of the state
 * @fsm: the state
 * @ret_bytes: room for petal_registry_fsm_snapshot_bytes()
 */
void petal_registry_fsm_snapshot(const struct petal_registry_fsm *fsm,
				 uint8_t *ret_bytes);

/**
 * petal_registry_fsm_restore() - replace the state by that of a snapshot
 * @fsm: the state
 * @bytes: a snapshot, untrusted
 * @length: its length
 *
 * All bytes are checked before anything changes.
 *
 * Return: 0; -PETAL_EVERSION: the snapshot has a later layout; -PETAL_ECORRUPT.
 */
int petal_registry_fsm_restore(struct petal_registry_fsm *fsm,
			       const void *bytes, size_t length);

#endif
