/* SPDX-License-Identifier: Apache-2.0 */

/*
 * Gives the data areas back to the caller while writes from them hang.
 *
 * Nobody can take a write back from the kernel. It may read the data area at
 * any later time, and then puts bytes on the disk that do not match the batch's
 * checksum. So the pages of each such batch are copied. When the first write
 * has ended, the batch is written again from the copy, to the same place. Only
 * this second write counts.
 *
 * Crash: no header calls the batch durable before the second write has ended.
 * So a replay finds the batch either whole or torn, like any batch in flight.
 *
 * A write that a full disk refuses is repeated once a second, so it looks like one
 * that hangs. That needs petal_journal_bases_look(). Other callers get a failure.
 *
 * Rejected: a copy of each batch, which costs each write; and ending petald,
 * whose memory is still a good copy. Price: a ring that is full waits for 3 s.
 */

#include <errno.h>
#include <string.h>

#include "fabric/journal/private.h"

#include "shm/invariant.h"

/* The first piece is the bounce blocks, which belong to the journal. */
static int pages_copy(struct journal_slot *slot)
{
	struct petal_journal_write *write = &slot->write;
	uint64_t bytes = 0;
	uint8_t *copy;

	for (unsigned int i = 1; i < write->piece_count; i++)
		bytes += write->pieces[i].iov_len;
	copy = petal_journal_pages_alloc(bytes);
	if (!copy)
		return -ENOMEM;
	bytes = 0;
	for (unsigned int i = 1; i < write->piece_count; i++) {
		memcpy(copy + bytes, write->pieces[i].iov_base,
		       write->pieces[i].iov_len);
		bytes += write->pieces[i].iov_len;
	}
	write->pieces[1] = (struct iovec){ copy, bytes };
	write->buffers[1] = COPY_BUFFER;
	write->piece_count = 2;
	slot->source = SOURCE_DOUBTED;
	return 0;
}

int petal_journal_stall(struct petal_journal *journal)
{
	journal_plug_flush(journal);
	for (unsigned int i = 0; i < SLOTS; i++) {
		struct journal_slot *slot = &journal->slots[i];

		if (slot->used && !slot->written &&
		    slot->source == SOURCE_AREA &&
		    slot->write.piece_count > 1 && pages_copy(slot))
			return -ENOMEM;
	}
	journal->stalled = journal->slots_used > 0;
	return 0;
}

bool petal_journal_is_stalled(const struct petal_journal *journal)
{
	return journal->stalled;
}

bool petal_journal_progress(const struct petal_journal *journal,
			    uint64_t *ret_bytes)
{
	*ret_bytes = journal->ended_bytes;
	return journal->slots_used > 0 ||
	       (journal->bases.is_passing && journal->bases.is_awaited);
}

void petal_journal_slot_end(struct petal_journal *journal,
			    struct journal_slot *slot, int status)
{
	const struct petal_journal_write *write = &slot->write;

	if (journal_is_no_room(status) && journal->bases.is_enabled &&
	    !journal->is_impatient) {
		slot->is_refused = journal->bases.stats.is_refused = true;
		return;
	}
	journal->bases.stats.is_refused = false;
	for (unsigned int i = 0; i < write->piece_count; i++)
		journal->ended_bytes += write->pieces[i].iov_len;
	/* The status says nothing, because the area may have been unmapped. */
	if (slot->source == SOURCE_DOUBTED) {
		slot->source = SOURCE_COPY;
		journal->engine->submit(journal->io, write);
		return;
	}
	if (slot->source == SOURCE_COPY)
		petal_journal_pages_free(write->pieces[1].iov_base,
					 write->pieces[1].iov_len);
	slot->written = true;
	slot->status = status;
}

void petal_journal_slots_retry(struct petal_journal *journal)
{
	for (unsigned int i = 0; i < SLOTS; i++) {
		struct journal_slot *slot = &journal->slots[i];

		if (!slot->is_refused)
			continue;
		PETAL_INVARIANT("hang.retry_reads_no_ring",
				!journal->stalled ||
					slot->source != SOURCE_AREA ||
					slot->write.piece_count == 1);
		slot->is_refused = false;
		if (slot->source == SOURCE_DOUBTED)
			slot->source = SOURCE_COPY;
		journal->engine->submit(journal->io, &slot->write);
	}
}
