/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_LEASE_TRANSFER_H
#define PETAL_FABRIC_LOG_LEASE_TRANSFER_H

#include <errno.h>
#include <string.h>

#include "actors/queue/lasting.h"
#include "fabric/log/log.h"
#include "fabric/log/delivery_state.h"
#include "shm/clock.h"

/**
 * DOC: lease_transfer - leases that go on in the next epoch
 *
 * A plain lease ends with its epoch. A taker chooses a lasting lease by the owner that it passes
 * to petal_queue_take() (actors/queue/lasting.h). The primary writes the holders and deadlines of
 * such leases into its memos (fabric/log/delivery_state.h), and the next primary hides their
 * messages:
 *
 *    epoch 1   take ... [MEMO: holder, deadline]
 *    epoch 2   the holder is ABSENT --- resume ---> extend, release or acknowledge
 *                                   `-- no heartbeat in PETAL_LASTING_GRACE_NS --> ready
 *
 * The holder may have died with the old primary's host. Without the grace time, its message would
 * then wait for a deadline that may be days away. A detached lease has no holder that could die, so
 * it ends only at its deadline. A primary that follows itself sees whether a holder on its host
 * lives, and needs no grace time for it (fabric/replica/core/opens.h).
 *
 * A key must never have two workers, so the lease of a keyed message gets more care:
 * - Before it is delivered or extended, its opening publishes a note, and waits until that is
 *   visible. A note is a record MEMO that names slots. The primary fills in their tries.
 * - A release does the same. Otherwise the next primary would wait for a holder that has let go.
 * - A holder that is too busy to resume it sends heartbeats (fabric/client/core/heartbeat.h).
 * - When its front dies or its connection breaks, the holder becomes ABSENT as in a new epoch.
 * Durable actors take without a note, because only the forward of the present lease has any effect.
 *
 * A new epoch does not restart the grace time of a holder that was silent already. Fronts report
 * silent hosts in notes, and the primary sees absent holders itself. It then writes since when, as
 * a stamp in the bits above the holder.
 *
 * A new primary reserves a slot for each such lease, and puts older messages aside if it has to.
 *
 * Always true: a message has at most one lease in a table, and the ring accepts at most one
 * acknowledgement for it. A missing memo can only let a lease end late, or early if it has no key.
 * Checked by the model lease.pml, and by the test lasting.
 *
 * Price: 48 bytes in the log for each lasting lease that has changed, every 100 ms. A resume
 * searches the queue's slots. A keyed take costs a round trip to a backup.
 */

#define PETAL_LASTING_GRACE_NS PETAL_S(10)
/* The grace time after a silent connection. The holder may still reach another front. */
#define PETAL_LASTING_SILENT_NS PETAL_MS(2500)
/* The same for an owner. Without heartbeats, it renews within a quarter of the grace time. */
#define PETAL_LASTING_SILENT_OWNER_NS PETAL_MS(3500)
/*
 * The mark is_paused has this value once the primary writes its last memos. A taker that was
 * preempted between its look at the mark and the end of its take sees it afterwards, and releases
 * that lease, also in the next epoch.
 */
#define PETAL_LASTING_NOTED 2u
/* The index by which a note names the tenant of a queue. */
#define PETAL_LASTING_TENANT UINT32_MAX

static_assert(PETAL_LOG_OWNERS <= PETAL_QUEUE_ABSENT,
	      "a number for each taker");

/**
 * petal_lasting_holder() - get the owner with which an opening takes a message for a lasting lease
 * @queue: 1 to queue_count
 */
static inline uint32_t petal_lasting_holder(const struct petal_log *log,
					    uint32_t queue, uint32_t owner,
					    bool is_detached)
{
	return petal_queue_holder(&log->queues[queue - 1], owner,
				  log->geometry.epoch, is_detached);
}

/**
 * petal_lasting_changed() - ask for a memo, after leases of a queue were taken, moved or given back
 *
 * Return: whether the caller has to wake the primary.
 */
static inline bool petal_lasting_changed(struct petal_log *log, uint32_t queue)
{
	return petal_queue_want_look(&log->queues[queue - 1]);
}

/**
 * petal_lasting_resume() - make the lease of a message usable for this opening
 * @message: from any epoch of this ring; its queue is 1 to queue_count. See petal_queue_resume()
 *
 * Return: 0; -ESTALE if the lease has ended; -EAGAIN if the primary cannot tell yet.
 */
static inline int petal_lasting_resume(struct petal_log *log, uint32_t owner,
				       uint64_t now_ns,
				       struct petal_message *message)
{
	uint64_t visible_pos = petal_load(
		&log->marks->level_pos[PETAL_LEVEL_MEM2], PETAL_RELAXED);
	bool is_given = visible_pos != 0 &&
			petal_log_is_given(log, message->queue, visible_pos);
	int err;

	if (!petal_log_hands_out(log, now_ns))
		return -EAGAIN;
	err = petal_queue_resume(&log->queues[message->queue - 1], owner,
				 now_ns, message);
	return err == -EAGAIN && is_given ? -ESTALE : err;
}

/** petal_lasting_vouch() - begin a new grace time, if the holder is ABSENT; as for a resume */
static inline int petal_lasting_vouch(struct petal_log *log, uint64_t now_ns,
				      struct petal_message *message)
{
	int err =
		petal_lasting_resume(log, PETAL_QUEUE_ABSENT, now_ns, message);
	const struct petal_queue_lease lease = { message->ordinal,
						 message->lease };

	if (err == 0)
		petal_queue_leave(&log->queues[message->queue - 1], &lease);
	return err;
}

/** petal_lasting_note_bytes() - the payload of a note for 1 to PETAL_MEMO_ENTRIES_MAX leases */
static inline uint32_t petal_lasting_note_bytes(unsigned count)
{
	return (uint32_t)(sizeof(struct petal_memo_head) +
			  count * sizeof(struct petal_memo_tries) +
			  sizeof(struct petal_memo_secret));
}

/**
 * petal_lasting_note() - write and publish a note
 * @silent_ns: for how long the holder's host has not answered; 0: it lives
 *
 * A note has no sequence, because nobody asks for its outcome. Its due_ns are ordinals, and its
 * lsns are @silent_ns.
 *
 * Return: as petal_mpsc_publish().
 */
static inline int petal_lasting_note(struct petal_log *log,
				     const struct petal_mpsc_claim *claim,
				     const struct petal_message *messages,
				     unsigned count, uint64_t silent_ns)
{
	struct petal_record_durable *record = (void *)claim->record;
	struct petal_memo_head *head = (void *)(record + 1);
	struct petal_memo_tries *tries = (void *)(head + 1);

	memset(head, 0, petal_lasting_note_bytes(count));
	head->magic = PETAL_MEMO_MAGIC;
	head->tries_count = (uint16_t)count;
	for (unsigned n = 0; n < count; n++) {
		tries[n].queue = messages[n].queue;
		tries[n].index = messages[n].index;
		tries[n].due_ns = messages[n].ordinal;
		tries[n].lsn = silent_ns;
	}
	record->record.type = PETAL_RECORD_TYPE_MEMO;
	record->session = record->sequence = 0;
	record->queue = record->flags = 0;
	return petal_mpsc_publish(&log->ring, claim);
}

#endif
