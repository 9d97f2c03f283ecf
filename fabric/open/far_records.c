/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A forward needs its level when it starts, whereas fabric/ring.h names one only in a later wait.
 * So a record is put at the level of the last wait, and at least at mem2, which outlasts a
 * failover. A wait for a higher level then asks the primary about its whole log (see
 * CLIENT_OUTCOME), which has all these records unless the ring reports a loss.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/poll.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fabric/client/api/kept.h"
#include "fabric/client/shards/shards.h"
#include "fabric/log/sessions.h"
#include "fabric/log/txn.h"
#include "fabric/open/far.h"
#include "shm/clock.h"

enum { UNDECIDED = 1 };

/* A forward with its own copy of all lists and bytes; or a question about the level of one. */
struct record {
	struct client_list link;
	struct petal_far *far;
	uint64_t sequence;
	uint32_t epoch; /* to which the question goes */
	struct petal_client_call call;
	struct petal_message inputs[];
};

static struct record *record_of(struct client_list *link)
{
	return CLIENT_OF(link, struct record, link);
}

static bool implies(enum petal_level reached, enum petal_level level)
{
	return reached >= level &&
	       (reached != PETAL_LEVEL_DISK2 || level != PETAL_LEVEL_MEM3);
}

/* Publishing. */

/* Whether the primary refuses a record for the same reason on its own host. */
static bool is_refusal(int result)
{
	return result == -EEXIST || result == -EINVAL || result == -ESTALE ||
	       result == -PETAL_ECORRUPT;
}

/* Whether the put itself would have failed there. A wait for a later record must not hide that. */
static bool is_late_refusal(int result)
{
	return result == -EAGAIN || result == -EDQUOT || result == -EMSGSIZE ||
	       result == -ENOBUFS || result == -ENOKEY;
}

static void on_forwarded(struct petal_client_call *call)
{
	struct record *record = call->context;
	struct petal_far *far = record->far;
	auto outcome = &far->outcomes[record->sequence % PETAL_LOG_WINDOW];
	int result = call->result;

	if (is_late_refusal(result) && far->unreported == 0)
		far->unreported = record->sequence;
	else if (result < 0 && !is_refusal(result))
		result = ring_far_lose(far, record->sequence);
	far->is_merged |= result == 0 && call->output_count > 0 &&
			  call->index != 0;
	if (outcome->sequence < record->sequence) {
		outcome->sequence = record->sequence;
		outcome->lsn = call->lsn;
		outcome->result = result;
	}
	client_port_end(far->client, record->inputs, call->receipt_count,
			result);
	far->puts -= call->receipt_count == 0;
	client_list_remove(&record->link);
	free(record);
}

static void *append(uint8_t **end, const void *bytes, size_t size)
{
	void *copy = *end;

	if (size > 0)
		memcpy(copy, bytes, size);
	*end += (size + 7) & ~(size_t)7;
	return copy;
}

/* @bytes: of the record in the ring, which has room for all traces and messages */
static struct record *copy_call(const struct petal_client_call *call,
				const struct petal_message *inputs,
				uint32_t bytes)
{
	const size_t input_bytes = call->receipt_count * sizeof(*inputs);
	const size_t receipt_bytes =
		call->receipt_count * sizeof(*call->receipts);
	const size_t output_bytes = call->output_count * sizeof(*call->outputs);
	struct record *record = malloc(sizeof(*record) + input_bytes +
				       receipt_bytes + output_bytes + bytes);
	struct petal_output *outputs;
	uint8_t *end;

	if (record == nullptr)
		return nullptr;
	*record = (struct record){ .call = *call };
	record->call.context = record;
	end = (uint8_t *)record->inputs;
	append(&end, inputs, input_bytes);
	record->call.receipts = append(&end, call->receipts, receipt_bytes);
	record->call.outputs = outputs =
		append(&end, call->outputs, output_bytes);
	for (unsigned i = 0; i < call->output_count; i++) {
		if (outputs[i].trace != nullptr)
			outputs[i].trace = append(&end, outputs[i].trace,
						  sizeof(*outputs[i].trace));
		outputs[i].bytes =
			append(&end, outputs[i].bytes, outputs[i].length);
	}
	return record;
}

int ring_far_connect(struct petal_ring *ring, uint64_t deadline_ns)
{
	struct petal_far *far = ring->far;

	ring_far_step(ring, 0);
	/* A client searches only for a call, and a look also tells whether the ring exists. */
	if (client_is_searching(far->client))
		far->epoch = 0;
	while (far->lost == 0 && far->epoch == 0 &&
	       !ring_far_is_current(ring)) {
		if (petal_clock_has_come(deadline_ns))
			return -ETIMEDOUT;
		ring_far_step(ring, deadline_ns);
	}
	return far->lost != 0 ? -PETAL_EUNKNOWN : 0;
}

/* Acknowledgements do not count, because they free the room for which the puts may wait. */
static int await_window(struct petal_ring *ring, bool is_put,
			uint64_t deadline_ns)
{
	const struct petal_far *far = ring->far;
	bool is_late = false;

	if (ring->claimed)
		return -EBUSY;
	/* Records travel only during calls, and this put may be the last call for a long time. */
	if (is_put && (client_list_is_empty(&far->records) ||
		       client_is_searching(far->client)))
		ring_far_connect(ring, deadline_ns);
	while (far->lost == 0 && is_put && far->puts >= PETAL_LOG_WINDOW) {
		if (is_late)
			return -EAGAIN;
		ring_far_step(ring, deadline_ns);
		is_late = petal_clock_has_come(deadline_ns);
	}
	return far->lost != 0 ? -PETAL_EUNKNOWN : 0;
}

int ring_far_claim(struct petal_ring *ring, uint32_t length,
		   uint64_t deadline_ns, void **ret_payload)
{
	int err = await_window(ring, true, deadline_ns);
	void *room = err < 0 ? nullptr : realloc(ring->far->claim, length + 1);

	if (room == nullptr)
		return err < 0 ? err : -ENOMEM;
	*ret_payload = ring->far->claim = room;
	return 0;
}

static int check(const struct petal_ring *ring, unsigned input_count,
		 const struct petal_output *outputs, unsigned output_count,
		 uint32_t *ret_bytes)
{
	int err =
		petal_txn_bytes(input_count, outputs, output_count, ret_bytes);

	if (err < 0)
		return err;
	for (unsigned i = 0; i < output_count; i++) {
		if (outputs[i].queue == 0)
			return -EOPNOTSUPP;
		if (petal_output_queue(&outputs[i]) >
		    ring->log.geometry.queue_count)
			return -EINVAL;
		if (input_count == 0 &&
		    outputs[i].length > petal_ring_length_max(ring))
			return -EMSGSIZE;
	}
	return *ret_bytes > ring->log.ring.length_max -
				       PETAL_RECORD_ENVELOPE_BYTES
		       ? -EMSGSIZE
		       : 0;
}

static void note_level(struct petal_far *far, const struct record *record)
{
	for (unsigned i = PETAL_LEVEL_MEM3; i < PETAL_LEVEL_COUNT; i++) {
		if (!implies(record->call.level, i))
			far->levels[i].below = record->sequence;
	}
}

int ring_far_pass(struct petal_ring *ring, const struct petal_message *inputs,
		  unsigned input_count, const struct petal_output *outputs,
		  unsigned output_count, uint64_t deadline_ns,
		  struct petal_ring_ticket *ret_ticket)
{
	struct petal_receipt receipts[PETAL_CLIENT_RECEIPTS_MAX];
	const struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_FORWARD,
		.flags = PETAL_CLIENT_BLOCKING,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.done = on_forwarded,
		.receipts = receipts,
		.outputs = outputs,
		.receipt_count = input_count,
		.output_count = output_count,
		.until = output_count > 0 ? CLIENT_ALONE : 0,
		.level = MAX(ring->waits_for, PETAL_LEVEL_MEM2),
	};
	struct petal_far *far = ring->far;
	struct record *record;
	uint32_t bytes;
	int err = check(ring, input_count, outputs, output_count, &bytes);

	/* The ring may have grown. */
	if (err == -EMSGSIZE) {
		ring_far(ring)->refresh(ring);
		err = check(ring, input_count, outputs, output_count, &bytes);
	}
	if (err == 0)
		err = await_window(ring, input_count == 0, deadline_ns);
	if (err == 0)
		err = client_port_receipts(far->client, inputs, input_count,
					   receipts);
	if (err < 0)
		return err;
	record = copy_call(&call, inputs, bytes);
	err = record == nullptr
		      ? -ENOMEM
		      : petal_client_start(far->client, &record->call);
	if (err < 0) {
		free(record);
		return err;
	}
	record->far = far;
	record->sequence = ++ring->sequence;
	client_list_move(&far->records, &record->link);
	far->puts += input_count == 0;
	note_level(far, record);
	*ret_ticket = (struct petal_ring_ticket){ .sequence = ring->sequence };
	ring_far_step(ring, 0);
	return 0;
}

/* Waiting. */

static void on_level(struct petal_client_call *call)
{
	struct record *record = call->context;
	struct petal_far *far = record->far;
	struct far_level *level = &far->levels[call->level];

	/* After a split, the answer is that of one shard. */
	if (call->result == 1 && client_map(far->client) == 0) {
		level->sure = MAX(level->sure, record->sequence);
	} else {
		far->refused_epoch = record->epoch;
		far->epoch = 0;
	}
	client_list_remove(&record->link);
	free(record);
}

/* Asks the primary of the last look, whose log has the records up to @sequence. */
static int ask_level(struct petal_far *far, uint64_t sequence,
		     enum petal_level level)
{
	struct record *record;

	/* A front of 0.5.0 does not know the question. */
	if (far->lost != 0 || far->epoch == far->refused_epoch)
		return ring_far_lose(far, UINT64_MAX);
	record = malloc(sizeof(*record));
	if (record == nullptr)
		return -ENOMEM;
	*record = (struct record){
		.far = far,
		.sequence = sequence,
		.epoch = far->epoch,
		.call = { .size = sizeof(record->call),
			  .verb = CLIENT_OUTCOME,
			  .deadline_ns = PETAL_CLOCK_NEVER,
			  .done = on_level,
			  .context = record,
			  .level = level,
			  .lsn = PETAL_SESSION_FIRST(far->epoch) - 1 },
	};
	if (petal_client_start(far->client, &record->call) < 0) {
		free(record);
		return ring_far_lose(far, sequence);
	}
	client_list_move(far->records.next, &record->link);
	far->has_question = true;
	return UNDECIDED;
}

/* Returns the forward with this sequence if it is under way, or NULL. */
static struct record *find(const struct petal_far *far, uint64_t sequence)
{
	for (struct client_list *link = far->records.next;
	     link != &far->records; link = link->next) {
		if (record_of(link)->sequence == sequence &&
		    record_of(link)->call.verb == PETAL_CLIENT_FORWARD)
			return record_of(link);
	}
	return nullptr;
}

static int outcome_of(const struct petal_ring *ring, uint64_t sequence,
		      uint64_t *ret_lsn)
{
	auto outcome = &ring->far->outcomes[sequence % PETAL_LOG_WINDOW];

	if (outcome->sequence == sequence) {
		*ret_lsn = outcome->lsn;
		return outcome->result;
	}
	return sequence > ring->sequence || find(ring->far, sequence) != nullptr
		       ? UNDECIDED
		       : -ENODATA;
}

/* A record of a higher level may wait for a member that this level does not need. */
static bool has_earlier(const struct petal_far *far, uint64_t sequence,
			enum petal_level level, bool counts_puts)
{
	for (struct client_list *link = far->records.next;
	     link != &far->records; link = link->next) {
		const struct petal_client_call *call = &record_of(link)->call;
		const bool is_question = call->verb == CLIENT_OUTCOME;

		if (is_question
			    ? call->level == level
			    : counts_puts &&
				      record_of(link)->sequence < sequence &&
				      (call->level == PETAL_LEVEL_MEM2 ||
				       implies(level, call->level)))
			return true;
		if (!is_question && record_of(link)->sequence >= sequence)
			break;
	}
	return false;
}

/*
 * Returns as petal_ring_wait(), or UNDECIDED.
 * @covers: the level also has to hold for all earlier records, which a full ring may have put off
 */
static int decide(struct petal_ring *ring, uint64_t sequence,
		  enum petal_level level, bool covers, uint64_t *ret_lsn)
{
	struct petal_far *far = ring->far;
	int err = outcome_of(ring, sequence, ret_lsn);
	const struct far_level *known;

	if ((unsigned)level >= PETAL_LEVEL_COUNT)
		return -EINVAL;
	known = &far->levels[level];
	if (err != 0)
		return err;
	if (has_earlier(far, sequence, level, covers))
		return UNDECIDED;
	if (covers && far->unreported != 0 && far->unreported < sequence)
		ring_far_lose(far, far->unreported);
	if (far->lost != 0 && far->lost <= sequence)
		return -PETAL_EUNKNOWN;
	if (covers && known->sure < known->below && known->sure < sequence)
		return ring_far_is_current(ring)
			       ? ask_level(far, sequence, level)
			       : UNDECIDED;
	if (ring_far_needs_three(level) && !ring_far_is_current(ring))
		return UNDECIDED;
	return ring_far_is_degraded(ring, level) ? PETAL_RING_DEGRADED : 0;
}

static int await_level(struct petal_ring *ring, uint64_t sequence,
		       enum petal_level level, bool covers,
		       uint64_t deadline_ns, uint64_t *ret_lsn)
{
	bool is_late = false;
	uint64_t lsn = 0;
	int err = 0;

	while (level != PETAL_LEVEL_NONE &&
	       (err = decide(ring, sequence, level, covers, &lsn)) ==
		       UNDECIDED) {
		if (ring->far->lost != 0)
			return -PETAL_EUNKNOWN;
		if (is_late)
			return -ETIMEDOUT;
		ring_far_step(ring, deadline_ns);
		is_late = petal_clock_has_come(deadline_ns);
	}
	if (err < 0 && ring->far->unreported == sequence)
		ring->far->unreported = 0;
	if (err >= 0 && ret_lsn != nullptr)
		*ret_lsn = lsn;
	return err;
}

int ring_far_wait(struct petal_ring *ring, uint64_t sequence,
		  enum petal_level level, uint64_t deadline_ns,
		  uint64_t *ret_lsn)
{
	return await_level(ring, sequence, level, true, deadline_ns, ret_lsn);
}

int ring_far_finish(struct petal_ring *ring, bool has_inputs,
		    uint64_t deadline_ns, uint64_t *ret_lsn)
{
	struct petal_far *far = ring->far;
	const uint64_t sequence = ring->sequence;
	const enum petal_level level = ring->waits_for;
	/* An acknowledgement must not wait for the puts that wait for its room. */
	const bool covers = !has_inputs;
	int err = await_level(ring, sequence, level, covers, deadline_ns,
			      ret_lsn);
	struct record *record = find(far, sequence);

	if (err != -ETIMEDOUT || record == nullptr ||
	    petal_client_waits(far->client) != -EAGAIN)
		return err;
	petal_client_cancel(far->client, &record->call);
	while (find(far, sequence) != nullptr)
		ring_far_step(ring, PETAL_CLOCK_NEVER);
	return await_level(ring, sequence, level, covers, 0, ret_lsn);
}

int ring_far_outcome(struct petal_ring *ring, uint64_t sequence,
		     uint64_t *ret_lsn)
{
	ring_far_step(ring, 0);
	return outcome_of(ring, sequence, ret_lsn);
}

/* The completion fd. */

/* Lets the kernel write to the eventfd once, when the client has work. This needs no thread. */
static bool watch_client(const struct petal_ring *ring)
{
	struct petal_far *far = ring->far;
	struct iocb wish = {
		.aio_lio_opcode = IOCB_CMD_POLL,
		.aio_fildes = (uint32_t)petal_client_fd(far->client),
		.aio_buf = POLLIN,
		.aio_flags = IOCB_FLAG_RESFD,
		.aio_resfd = (uint32_t)ring->signal_fd,
	};
	struct iocb *wishes = &wish;
	struct timespec now = {};
	struct io_event event;

	if (far->watch == 0 && syscall(SYS_io_setup, 1, &far->watch) < 0)
		return false;
	if (!far->is_watched ||
	    syscall(SYS_io_getevents, far->watch, 0, 1, &event, &now) == 1)
		far->is_watched =
			syscall(SYS_io_submit, far->watch, 1, &wishes) == 1;
	return far->is_watched;
}

void ring_far_step(struct petal_ring *ring, uint64_t deadline_ns)
{
	struct petal_far *far = ring->far;
	uint64_t lsn;

	do {
		far->has_question = false;
		/* The child of a fork has no ring. */
		if (petal_client_step(far->client, deadline_ns) == -EINVAL)
			ring_far_lose(far, 1);
		if (client_map(far->client) != 0)
			ring_far_lose(far, UINT64_MAX);
		ring_far_is_current(ring);
		if (far->signal_sequence != 0 &&
		    (far->lost != 0 ||
		     decide(ring, far->signal_sequence, far->signal_level, true,
			    &lsn) != UNDECIDED)) {
			far->signal_sequence = 0;
			eventfd_write(ring->signal_fd, 1);
		}
		deadline_ns = 0;
	} while (far->has_question);
	if (far->signal_sequence != 0 && !watch_client(ring))
		eventfd_write(ring->signal_fd, 1);
}

void ring_far_signal(struct petal_ring *ring,
		     const struct petal_ring_ticket *ticket,
		     enum petal_level level)
{
	ring->far->signal_sequence = ticket->sequence;
	ring->far->signal_level = level;
	ring_far_step(ring, 0);
}
