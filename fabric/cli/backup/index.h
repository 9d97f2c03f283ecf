/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_BACKUP_INDEX_H
#define PETAL_FABRIC_CLI_BACKUP_INDEX_H

#include "fabric/cli/backup/file.h"

/**
 * DOC: backup_index - where the numbered entries of a chain are
 *
 *    000000000001.petal   000000000002.petal           000000000005.petal
 *    [1]                  [2][3][4][the start of 5     [5][6]
 *
 * An entry is a head and its body (file.h). A file has the number of its first entry, and a mirror
 * appends further ones up to BACKUP_FILE_BYTES. A longer file has one entry.
 *
 * Entries are found by their magic, so a damaged one hides no other. A killed writer may leave the
 * start of an entry, which does not count. No writer appends to a file of an earlier one.
 *
 * The index has the numbers of all files, and the offsets within the one that was read last.
 */

#define BACKUP_FILE_BYTES (1u << 20)
#define BACKUP_ENTRIES_MAX (BACKUP_FILE_BYTES / sizeof(struct backup_head))

struct backup_index {
	uint64_t *files; /* ascending, after backup_index_sort() */
	size_t count, room;
	uint64_t open_bytes; /* of the last file, if this process may append to it; else 0 */

	uint64_t file; /* that the offsets are of; 0: none */
	/* An entry for each number from @file on, including damaged ones. */
	uint32_t entry_count;
	bool is_torn; /* the start of a further entry follows */
	uint32_t offsets[BACKUP_ENTRIES_MAX +
			 1]; /* 0 behind the first: it was not found */
};

/* Returns false without memory. */
bool backup_index_add(struct backup_index *index, uint64_t file);
void backup_index_sort(struct backup_index *index);

/* Returns the last file that begins at @number or before it; or else @number. */
uint64_t backup_index_file(const struct backup_index *index, uint64_t number);

/* Finds the entries of a file. If it cannot be read, it has one. */
void backup_index_read(struct backup_index *index, uint64_t file,
		       const char *path);

#endif
