/* SPDX-License-Identifier: Apache-2.0 */
/* Local processes, which put and take as fabric/ring/ring.c does. */
#include "tests/sim/trio.h"

#include "tests/check.h"

#include "fabric/log/early.h"
#include "fabric/log/txn.h"

bool trio_actor_open(struct trio *t, uint32_t owner, struct trio_actor *actor)
{
	uint64_t session = t->sessions + 1;

	if (petal_primary_attach(&t->primary, owner, session) < 0)
		return false;
	t->sessions++;
	*actor = (struct trio_actor){
		.trio = t,
		.owner = owner,
		.session = session,
	};
	assert_ok(petal_log_attach(t->log.segment.fd, owner, &actor->log));
	return true;
}

void trio_actor_die(struct trio_actor *actor)
{
	petal_log_close(&actor->log);
	petal_primary_bury(&actor->trio->primary, actor->owner);
}

int trio_claim(struct trio_actor *actor, uint32_t length,
	       struct petal_mpsc_claim *ret_claim)
{
	const struct petal_log_owner *line = &actor->log.owners[actor->owner];

	if (actor->sequence -
		    petal_load(&line->accepted_sequence, PETAL_RELAXED) >=
	    PETAL_LOG_WINDOW)
		return -EAGAIN;
	return petal_mpsc_claim(&actor->log.ring,
				length + PETAL_RECORD_ENVELOPE_BYTES,
				ret_claim);
}

void *trio_payload(const struct petal_mpsc_claim *claim)
{
	return (uint8_t *)claim->record + PETAL_RECORD_DURABLE_BYTES;
}

uint64_t trio_publish(struct trio_actor *actor,
		      const struct petal_mpsc_claim *claim, uint32_t type,
		      uint32_t queue, uint32_t length)
{
	struct petal_record_durable *record = (void *)claim->record;

	record->record.type = type;
	record->queue = queue;
	record->session = actor->session;
	record->sequence = ++actor->sequence;
	record->flags = (actor->hurries ? PETAL_LOG_FLAG_DISK : 0) |
			(actor->is_early ? PETAL_EARLY_FLAG : 0);
	record->payload_crc = petal_record_payload_crc(
		record, length + PETAL_RECORD_ENVELOPE_BYTES);
	assert_ok(petal_mpsc_publish(&actor->log.ring, claim));
	return actor->sequence;
}

uint64_t trio_put(struct trio_actor *actor, uint32_t queue, const void *bytes,
		  uint32_t length)
{
	struct petal_mpsc_claim claim;

	if (trio_claim(actor, length, &claim) < 0)
		return 0;
	memcpy(trio_payload(&claim), bytes, length);
	return trio_publish(actor, &claim, 0, queue, length);
}

uint64_t trio_forward(struct trio_actor *actor,
		      const struct petal_message *inputs, unsigned input_count,
		      const struct petal_output *outputs, unsigned output_count)
{
	struct petal_mpsc_claim claim;
	uint32_t length;

	assert_ok(petal_txn_bytes(input_count, outputs, output_count, &length));
	if (trio_claim(actor, length, &claim) < 0)
		return 0;
	petal_txn_write(trio_payload(&claim), inputs, input_count, outputs,
			output_count,
			petal_txn_number(actor->session, actor->sequence + 1));
	return trio_publish(actor, &claim, PETAL_RECORD_TYPE_TXN, 0, length);
}

/* An actor that asks for early messages may get those that a backup has in memory. */
static uint64_t takeable_pos(const struct trio_actor *actor)
{
	uint64_t pos = petal_load(
		&actor->log.marks->level_pos[PETAL_LEVEL_MEM2], PETAL_RELAXED);
	/* The holder of a lasting lease is no owner of the log. */
	bool is_early = actor->owner < PETAL_LOG_OWNERS &&
			petal_load(&actor->log.owners[actor->owner].wants_early,
				   PETAL_RELAXED) != 0;

	for (unsigned i = 1; is_early && i < PETAL_LOG_MEMBERS; i++) {
		if (actor->trio->members[i].backup.cursor.pos > pos)
			pos = actor->trio->members[i].backup.cursor.pos;
	}
	return pos;
}

int trio_take(struct trio_actor *actor, uint32_t queue,
	      struct petal_message *ret_message)
{
	struct petal_queue_lease lease;
	struct petal_queue_item item;
	uint32_t redelivered;
	int err;

	err = petal_queue_take(&actor->log.queues[queue - 1], actor->owner,
			       actor->trio->now_ns, &item, &lease,
			       &redelivered);
	if (err != 0)
		return err;
	assert_true(item.pos + item.offset + item.length <=
		    takeable_pos(actor));
	*ret_message = (struct petal_message){
		.bytes = petal_log_at(&actor->log, item.pos) + item.offset,
		.length = item.length,
		.queue = queue,
		.lsn = item.lsn,
		.pos = item.pos,
		.index = item.index,
		.redelivered = redelivered,
		.ordinal = lease.ordinal,
		.lease = lease.word,
		.ends = petal_queue_ends(&actor->log.queues[queue - 1],
					 lease.ordinal),
	};
	if (item.is_traced)
		ret_message->trace = petal_txn_trace(ret_message->bytes);
	return 0;
}

int64_t trio_outcome(const struct trio_actor *actor, uint64_t sequence)
{
	const struct petal_log_owner *line =
		&actor->trio->log.owners[actor->owner];

	if (petal_load(&line->accepted_sequence, PETAL_RELAXED) < sequence)
		return 0;
	return petal_load(&line->outcomes[sequence % PETAL_LOG_WINDOW].lsn,
			  PETAL_RELAXED);
}
