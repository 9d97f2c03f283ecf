/* SPDX-License-Identifier: Apache-2.0 */

/*
 * Joins the batches of several rings into one write, so that they share a system call and a flush.
 *
 * A held batch is complete: it has its place in the file, its header and its slot. Only its write
 * waits. Batches that follow each other in the file become one vectored write with the cookie of
 * the first, and each slot names the next one. The slot also keeps its own write, for stall.c.
 *
 * Crash: a joined write may be torn anywhere. Separate writes in flight can leave the same sectors,
 * so a replay sees nothing new.
 *
 * Failure: if a joined write fails, all of its batches have failed.
 */

#include "fabric/journal/private.h"

/* A short batch must not wait for the transfer of a long one, which takes longer than a flush. */
#define JOINED_BYTES_MAX (UINT64_C(256) << 10)

static uint64_t write_bytes(const struct petal_journal_write *write)
{
	uint64_t bytes = 0;

	for (unsigned int i = 0; i < write->piece_count; i++)
		bytes += write->pieces[i].iov_len;
	return bytes;
}

static bool may_join(const struct journal_plug *plug,
		     const struct petal_journal_write *write)
{
	return write->offset == plug->write.offset + plug->bytes &&
	       plug->bytes + write_bytes(write) <= JOINED_BYTES_MAX &&
	       plug->write.piece_count + write->piece_count <=
		       PETAL_JOURNAL_PIECES_MAX;
}

void journal_plug_flush(struct petal_journal *journal)
{
	struct journal_plug *plug = &journal->plug;

	if (!plug->last)
		return;
	journal->engine->submit(journal->io, &plug->write);
	plug->last = NULL;
}

void journal_plug_submit(struct petal_journal *journal,
			 struct journal_slot *slot)
{
	const struct petal_journal_write *write = &slot->write;
	struct journal_plug *plug = &journal->plug;

	if (plug->last && may_join(plug, write)) {
		for (unsigned int i = 0; i < write->piece_count; i++) {
			unsigned int at = plug->write.piece_count++;

			plug->write.pieces[at] = write->pieces[i];
			plug->write.buffers[at] = write->buffers[i];
		}
		plug->bytes += write_bytes(write);
		plug->last->joined = slot;
	} else {
		journal_plug_flush(journal);
		plug->write = *write;
		plug->bytes = write_bytes(write);
	}
	plug->last = slot;
	if (!plug->is_on)
		journal_plug_flush(journal);
}

void journal_plug_end(struct petal_journal *journal, struct journal_slot *slot,
		      int status)
{
	bool is_doubted = false;

	/* A data area that was unmapped during a stall may have failed the whole write. */
	for (const struct journal_slot *one = slot; one; one = one->joined)
		is_doubted |= one->source == SOURCE_DOUBTED;
	while (slot) {
		struct journal_slot *next = slot->joined;

		slot->joined = NULL;
		if (is_doubted && status && slot->source != SOURCE_DOUBTED)
			journal->engine->submit(journal->io, &slot->write);
		else
			petal_journal_slot_end(journal, slot, status);
		slot = next;
	}
}

void petal_journal_plug(struct petal_journal *journal, bool is_on)
{
	journal->plug.is_on = is_on;
	if (!is_on)
		journal_plug_flush(journal);
}
