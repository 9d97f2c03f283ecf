/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_JOURNAL_BASES_H
#define PETAL_FABRIC_JOURNAL_BASES_H

#include "fabric/journal/journal.h"

/**
 * DOC: journal_bases - keeps a journal from staying full
 *
 * A journal frees its space from the oldest batch on. So when it is half full, a pass moves the
 * oldest batches that are still needed into the file bases.0. The moved batches of one ring are
 * its base. A pass reads only the journal's file. It needs no memory of a ring and no other node,
 * so closed, sleeping, resized and former rings are no special cases.
 *
 *    journal.0   [ moved ][ batch ][ batch ][ header ]
 *                                               | root
 *    bases.0     [ ring 1 ][ ring 2 ][ ring 1 ][ table ][ free ]     chunks of 64 KiB
 *
 * The table lists the chunks of each base. A pass writes the batches and a new table, and flushes
 * the file. From then on, the journal's headers name the new table, and call the moved batches not
 * needed. So one header commits both, and a replay uses the table that its newest header names.
 *
 * Always true:
 *
 * - A replay gives each ring an unbroken row of its batches, up to the newest one.
 * - A pass changes no byte that the table of a durable header needs, unless a later header with
 *   another table is durable.
 * - A pass writes only to space that was allocated before it was planned.
 * - Before a header names a table, the superblock has a version that older releases refuse.
 *
 * Space: the caller says how much the file shall reserve. If the disk has no room for that, the
 * file grows with its contents, as far as it can.
 *
 * A copy-on-write file system needs new space for each write. A batch or a pass for which it has
 * none waits, like on a hung disk, and petal_journal_bases_look() tries it again.
 *
 * Failure: if a pass cannot write, the journal is frozen. If it cannot read a batch, that ring's
 * base counts as damaged. If a replay cannot read a moved batch, only that ring is lost. The table
 * has two copies. If a replay can read neither, the rings that had a base are lost, which journal.0
 * lists. If that list is damaged, too, so is the journal.
 *
 * A scrubber reads the file while no other pass runs. It lets the next pass replace a damaged copy
 * of the table, and reports damaged bases to the caller.
 *
 * Rejected: a file for each ring, with a head of its own. A pass would flush many files, and a lost
 * file or head would look like a shorter log.
 */

struct petal_journal_bases_stats {
	uint64_t file_bytes;
	uint64_t used_bytes;
	/* The part of the reserve for which the disk had no room. */
	uint64_t lacking_bytes;
	uint64_t moved_bytes; /* since the journal was opened */
	/* The reserve and the offer: 0: both are allocated; -EINPROGRESS; or why they are not. */
	int offer_status;
	bool is_refused; /* a write waits, because the disk is full */
};

/* Lets the journal reserve space, and move batches. A replay reads bases in any case. */
void petal_journal_bases_enable(struct petal_journal *journal);

/* The reserve of a ring with this much memory. A node keeps two logs while it replaces one. */
uint64_t petal_journal_bases_ring_bytes(uint64_t data_bytes);

/*
 * Sets the size of the reserve, and begins to allocate it.
 *
 * @offer_bytes: further space, which is allocated whole or not at all, and never counts as lacking
 */
void petal_journal_bases_reserve(struct petal_journal *journal, uint64_t bytes,
				 uint64_t offer_bytes);

/*
 * Returns the least ring above @after whose base is damaged, and that is not detached; 0: none.
 * If the replay has found that, the caller must discard the batches that it has visited. It must
 * note the loss durably before it detaches the ring, because a later replay may find a part of it.
 */
uint64_t petal_journal_bases_lost(const struct petal_journal *journal,
				  uint64_t after);

/* Frees trimmed parts of bases, asks a full disk again, and scrubs. Call it each second. */
void petal_journal_bases_look(struct petal_journal *journal);

/* Whether older releases refused the journal when it was opened. */
bool petal_journal_bases_are_marked(const struct petal_journal *journal);

/* Gives the file that version now, and waits for the disk. Return: 0, or an error. */
int petal_journal_bases_mark(struct petal_journal *journal);

void petal_journal_bases_stats(const struct petal_journal *journal,
			       struct petal_journal_bases_stats *ret_stats);

#endif
