/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loans through a gate. A process that has the same file of buffers gets a reference, and any other
 * one gets a copy. gate_layout.h has the records.
 *
 * Before its first reference, a sender asks the receiver to open the file (JOIN). The receiver then
 * also keeps all that the sender has in flight, so the sender may die right after a later send. A
 * sender keeps the letter of each reference until the receiver has released its record.
 *
 * A long copy goes in pieces, which fill a buffer of the receiver. Routers pass them on like any
 * letter, so they need no memory for the whole message. The last record has the type and the first
 * bytes of the message. Only that record gets injected faults, so the receiver keeps a few complete
 * buffers whose last records are late.
 *
 * These things can go wrong:
 * - The receiver has no memory, or no budget. Then the record stays in the ring. A gate that ends
 *   cannot wait, so the copies that are complete in its ring may exceed the budget.
 * - A record is not what it should be. Then it is dropped and counted.
 * - Either side dies. Then sched_transfers_end() drops all that the gate has.
 */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <time.h>

#include "actors/sched/buffer.h"
#include "actors/sched/finder.h"
#include "actors/sched/gate.h"

#define REFERENCE_BYTES \
	(sizeof(struct channel_loan_ref) + ANCESTORS_MAX * sizeof(uint32_t))
/* After a piece, the sender polls a full ring more often for this time. */
#define STREAM_NS PETAL_MS(2)
/* A close that makes no progress for this time expects a long wait. */
#define STILL_NS PETAL_MS(100)
#define NAP_NS PETAL_US(50)
#define STALLED_NAP_NS PETAL_MS(5)

static struct sched_loans *lock_loans(const struct thread *t)
{
	pthread_mutex_lock(&t->sched->loans->lock);
	return t->sched->loans;
}

static void unlock_loans(struct sched_loans *loans)
{
	pthread_mutex_unlock(&loans->lock);
}

/* ---- out, with out_lock ---- */

static void post_own(struct gate *gate, struct petal_letter *letter)
{
	letter->from.word = 0;
	letter->flags = 0;
	sched_gate_queue(gate, gate->porter, letter);
}

/* Call this while the file is open. If there is no memory, the next loan asks. */
static void ask_to_join(struct thread *t, struct gate *gate)
{
	struct sched_loans *loans = lock_loans(t);
	const struct gate_join join = {
		.file = channel_loans_id(loans->store),
		.holder = channel_loans_holder(loans->store),
	};
	struct petal_letter *letter;

	unlock_loans(loans);
	if (gate->sharing != SHARING_UNKNOWN ||
	    sched_write(t, GATE_TYPE_JOIN, &join, sizeof(join), &letter) < 0)
		return;
	gate->sharing = SHARING_ASKED;
	post_own(gate, letter);
}

int sched_transfer_may(struct thread *t, struct gate *gate,
		       const struct sched_share *share)
{
	if (share->buffer->kind != BUFFER_SHARED ||
	    gate->sharing > SHARING_ASKED)
		return 0;
	ask_to_join(t, gate);
	return -EINPROGRESS;
}

/* The bytes behind the struct sched_share of a letter. */
static uint32_t trace_bytes(uint32_t flags)
{
	return flags & PETAL_LETTER_TRACED ? sizeof(struct petal_trace) : 0;
}

/* Claims the record that has a letter's head, with its trace. NULL: there is no room. */
static uint8_t *claim_last(struct gate *gate, const struct gate_head *head,
			   const struct petal_letter *letter, uint32_t length)
{
	uint32_t trace = trace_bytes(letter->flags);
	uint8_t *to = gate_claim(gate, head, length + trace);

	if (to != NULL)
		memcpy(to + length, letter->bytes + sizeof(struct sched_share),
		       trace);
	return to;
}

static void publish_last(struct gate *gate, const struct petal_letter *letter,
			 uint32_t length, uint32_t flags)
{
	gate_publish(gate, length + trace_bytes(letter->flags),
		     gate_flags_of(letter) | flags);
}

static bool send_reference(struct thread *t, struct gate *gate,
			   const struct gate_head *head,
			   const struct petal_letter *letter)
{
	const struct sched_share share = share_in(letter);
	struct channel_loan_ref ref;
	uint8_t *to = claim_last(gate, head, letter, REFERENCE_BYTES);
	struct sched_loans *loans;

	if (to == NULL)
		return false;
	loans = lock_loans(t);
	channel_loan_depart(loans->store, share.buffer->shared);
	ref = share.buffer->shared->ref;
	loans->shared++;
	unlock_loans(loans);
	ref.length = (uint32_t)share.length;
	memcpy(to, &ref, sizeof(ref));
	memcpy(to + sizeof(ref), share.buffer->ancestors,
	       sizeof(share.buffer->ancestors));
	publish_last(gate, letter, REFERENCE_BYTES,
		     GATE_REFERENCE |
			     (share.buffer->is_scarce ? GATE_SCARCE : 0));
	return true;
}

/* Return: whether all pieces have left. */
static bool send_pieces(struct thread *t, struct gate *gate,
			const struct gate_head *last,
			const struct sched_share *share)
{
	const struct gate_head head = { .to = last->to,
					.type = GATE_TYPE_PIECE };

	while (GATE_FIRST_BYTES + gate->piece_bytes < share->length) {
		const struct gate_piece piece = {
			.total = (uint32_t)share->length,
			.offset = GATE_FIRST_BYTES + gate->piece_bytes,
		};
		uint32_t left = piece.total - piece.offset;
		uint32_t length = left < GATE_PIECE_BYTES ? left
							  : GATE_PIECE_BYTES;
		uint8_t *to = NULL;

		/* The short letters of other senders need room, too. */
		if (petal_pipe_backlog(&gate->out) + 2 * GATE_PIECE_BYTES <=
		    GATE_RING_BYTES)
			to = gate_claim(gate, &head, sizeof(piece) + length);
		if (to == NULL)
			return false;
		memcpy(to, &piece, sizeof(piece));
		memcpy(to + sizeof(piece), share->buffer->bytes + piece.offset,
		       length);
		gate_publish(gate, sizeof(piece) + length,
			     GATE_SERIAL(gate->serial));
		gate->piece_bytes += length;
		petal_store(&t->sched->gates->streams_ns,
			    petal_clock_now_ns() + STREAM_NS, PETAL_RELAXED);
	}
	return true;
}

static bool send_copy(struct thread *t, struct gate *gate,
		      const struct gate_head *head,
		      const struct petal_letter *letter)
{
	const struct sched_share share = share_in(letter);
	bool is_long = share.length > PETAL_SCHED_LENGTH_MAX;
	uint32_t length = is_long ? GATE_FIRST_BYTES : (uint32_t)share.length;
	struct sched_loans *loans;
	uint8_t *to;

	if (is_long && !send_pieces(t, gate, head, &share))
		return false;
	to = claim_last(gate, head, letter, length);
	if (to == NULL)
		return false;
	memcpy(to, share.buffer->bytes, length);
	publish_last(gate, letter, length,
		     is_long ? GATE_LAST | GATE_SERIAL(gate->serial++)
			     : GATE_WHOLE);
	if (is_long)
		gate->piece_bytes = 0;
	loans = lock_loans(t);
	loans->copied++;
	unlock_loans(loans);
	return true;
}

bool sched_transfer_out(struct thread *t, struct gate *gate,
			struct petal_letter **queue,
			const struct gate_head *head)
{
	struct petal_letter *letter = (*queue)->next;
	bool is_shared = gate->sharing == SHARING_YES &&
			 share_in(letter).buffer->kind == BUFFER_SHARED;

	if (gate->sharing == SHARING_ASKED &&
	    share_in(letter).buffer->kind == BUFFER_SHARED)
		return false;
	if (is_shared ? !send_reference(t, gate, head, letter)
		      : !send_copy(t, gate, head, letter))
		return false;
	petal_letter_unchain(queue, *queue);
	if (is_shared) {
		/* The end of its record. */
		letter->deadline_ns = gate->out.pos;
		petal_letter_chain(&gate->flights, letter);
	} else {
		drop_letter(t, letter);
	}
	return true;
}

static void land_until(struct thread *t, struct gate *gate, uint64_t pos)
{
	while (gate->flights != NULL &&
	       gate->flights->next->deadline_ns <= pos) {
		struct petal_letter *letter =
			petal_letter_unchain(&gate->flights, gate->flights);
		struct sched_loans *loans = lock_loans(t);

		channel_loan_arrive(loans->store,
				    share_in(letter).buffer->shared);
		unlock_loans(loans);
		drop_letter(t, letter);
	}
}

void sched_transfers_land(struct thread *t, struct gate *gate)
{
	uint64_t backlog = petal_pipe_backlog(&gate->out);

	if (backlog <= gate->out.pos)
		land_until(t, gate, gate->out.pos - backlog);
}

/* ---- closing ---- */

/* No actor will read these records, and the other scheduler may be closing, too. */
static void discard_input(struct gate *gate)
{
	uint64_t left = GATE_RING_BYTES / PETAL_PIPE_ALIGN;
	struct petal_pipe_view view;

	while (left-- > 0 &&
	       petal_pipe_peek(&gate->in, petal_pipe_pos(&gate->in), &view) ==
		       PETAL_RING_FOUND)
		petal_pipe_release(&gate->in, view.end);
}

/* Whether letters wait for a scheduler that is open. */
static bool is_owed(struct gate *gate)
{
	struct pollfd end = { .fd = gate->socket, .events = POLLRDHUP };

	return gate_has_letters(gate) && petal_peer_dead(&gate->peer) != 1 &&
	       poll(&end, 1, 0) != 1;
}

/* Return: whether letters were waiting. */
static bool push(struct thread *t, struct gate *gate, bool *has_moved)
{
	uint64_t pos = gate->out.pos;
	bool waits;

	pthread_mutex_lock(&gate->out_lock);
	waits = is_owed(gate);
	/* Nobody will read the answer to a JOIN, so a loan that waits for it goes as a copy. */
	if (gate->sharing == SHARING_ASKED)
		gate->sharing = SHARING_NO;
	if (waits)
		sched_gate_flush(t, gate);
	*has_moved |= gate->out.pos != pos;
	pthread_mutex_unlock(&gate->out_lock);
	if (waits)
		discard_input(gate);
	return waits;
}

/* These processes need not wait with us, and we may be waiting for them through a third one. */
static void dismiss_others(const struct sched_gates *gates)
{
	for (uint32_t i = 0; i < petal_load(&gates->top, PETAL_RELAXED); i++) {
		const struct gate *gate = &gates->gates[i];

		if (gate->state == GATE_OPEN && !gate_has_letters(gate))
			shutdown(gate->socket, SHUT_RDWR);
	}
}

static void print_owed(struct sched_gates *gates, bool gives_up,
		       uint64_t timeout_ns)
{
	for (uint32_t i = 0; i < petal_load(&gates->top, PETAL_RELAXED); i++) {
		struct gate *gate = &gates->gates[i];

		if (!is_owed(gate))
			continue;
		if (gives_up)
			fprintf(stderr,
				"petal_sched_close: dropped the last messages for the process "
				"'%s', which has taken none for %u s\n",
				gate->name,
				(unsigned)(timeout_ns / PETAL_S(1)));
		else
			fprintf(stderr,
				"petal_sched_close: waiting for the process '%s' to take its "
				"last messages\n",
				gate->name);
	}
}

int sched_finish_transfers(struct petal_sched *sched, uint64_t timeout_ns,
			   bool prints)
{
	struct sched_gates *gates = sched->gates;
	uint64_t moved_ns = petal_clock_now_ns();
	uint64_t say_ns = prints ? moved_ns + SCHED_SAY_NS : PETAL_CLOCK_NEVER;

	if (gates == NULL || is_simulated(sched))
		return 0;
	for (;;) {
		bool waits = false, has_moved = false;
		struct timespec nap;
		uint64_t still_ns;

		for (uint32_t i = 0; i < petal_load(&gates->top, PETAL_RELAXED);
		     i++)
			waits |= push(&sched->outside, &gates->gates[i],
				      &has_moved);
		if (!waits)
			return 0;
		if (petal_clock_now_ns() >= say_ns) {
			say_ns = PETAL_CLOCK_NEVER;
			print_owed(gates, false, timeout_ns);
		}
		if (has_moved) {
			moved_ns = petal_clock_now_ns();
			continue;
		}
		still_ns = petal_clock_now_ns() - moved_ns;
		if (still_ns >= timeout_ns) {
			if (prints)
				print_owed(gates, true, timeout_ns);
			return -ETIMEDOUT;
		}
		if (still_ns >= STILL_NS)
			dismiss_others(gates);
		nap = petal_clock_timespec(
			still_ns < STILL_NS ? NAP_NS : STALLED_NAP_NS);
		nanosleep(&nap, NULL);
	}
}

/* ---- in, with in_lock ---- */

static bool meet(struct thread *t, struct gate *gate,
		 const struct gate_join *join)
{
	struct sched_loans *loans = lock_loans(t);

	if (gate->holder == 0 && sched_open_store(t->sched) == 0 &&
	    channel_loans_id(loans->store) == join->file &&
	    channel_loans_meet(loans->store, join->holder) == 0)
		gate->holder = join->holder + 1;
	unlock_loans(loans);
	return gate->holder != 0;
}

static int hear_join(struct thread *t, struct gate *gate, const uint8_t *bytes)
{
	static const struct gate_join none;
	struct petal_letter *answer;
	struct gate_join join;

	memcpy(&join, bytes, sizeof(join));
	if (sched_write(t, GATE_TYPE_JOINED, &none, sizeof(none), &answer) < 0)
		return -EAGAIN;
	if (meet(t, gate, &join))
		memcpy(answer->bytes, &join, sizeof(join));
	pthread_mutex_lock(&gate->out_lock);
	post_own(gate, answer);
	/* An answer is often a loan, too, and should not have to wait. */
	if (gate->holder != 0)
		ask_to_join(t, gate);
	sched_gate_flush(t, gate);
	pthread_mutex_unlock(&gate->out_lock);
	return 0;
}

static int hear_joined(struct gate *gate, const uint8_t *bytes)
{
	struct gate_join join;
	bool was_asked;

	memcpy(&join, bytes, sizeof(join));
	pthread_mutex_lock(&gate->out_lock);
	was_asked = gate->sharing == SHARING_ASKED;
	if (was_asked)
		gate->sharing = join.file != 0 ? SHARING_YES : SHARING_NO;
	pthread_mutex_unlock(&gate->out_lock);
	return was_asked ? 0 : -PETAL_ECORRUPT;
}

static struct gate_copy *copy_of(struct gate *gate, uint32_t flags)
{
	return &gate->copies[GATE_SERIAL_OF(flags) % GATE_COPIES];
}

static void drop_copies(struct thread *t, struct gate_copy *copies,
			unsigned count)
{
	for (unsigned i = 0; i < count; i++) {
		if (copies[i].buffer != NULL)
			sched_buffer_drop(t, copies[i].buffer);
		copies[i].buffer = NULL;
	}
}

/* Processes that each send more than a budget in one message would wait for each other. */
static bool may_overdraw(struct thread *t, struct gate *gate, uint32_t total)
{
	if (t->overdraws)
		return total <= GATE_RING_BYTES;
	if (gate->starved_ns == 0 ||
	    petal_load(&t->sched->gates->refused_ns, PETAL_RELAXED) + STILL_NS <
		    now_of(t))
		gate->starved_ns = now_of(t);
	return now_of(t) - gate->starved_ns >= sched_copy_wait_ns(t->sched);
}

static int begin_copy(struct thread *t, struct gate *gate, uint32_t flags,
		      uint32_t total)
{
	struct gate_copy *copy = copy_of(gate, flags);

	if (total <= PETAL_SCHED_LENGTH_MAX || total > PETAL_LOAN_LENGTH_MAX)
		return -PETAL_ECORRUPT;
	drop_copies(t, copy, 1);
	if (sched_buffer_open(t, total, BUDGET_RECEIVED, &copy->buffer) == 0) {
		gate->starved_ns = 0;
	} else if (!may_overdraw(t, gate, total) ||
		   sched_buffer_overdraw(t, total, &copy->buffer) < 0) {
		/* Their last records may never come. */
		drop_copies(t, gate->copies, GATE_COPIES);
		return -EAGAIN;
	}
	copy->serial = GATE_SERIAL_OF(flags);
	copy->total = total;
	copy->end = GATE_FIRST_BYTES;
	return 0;
}

static int hear_piece(struct thread *t, struct gate *gate, uint32_t flags,
		      const uint8_t *bytes, uint32_t length)
{
	struct gate_copy *copy = copy_of(gate, flags);
	struct gate_piece piece;
	int err;

	if (length < sizeof(piece))
		return -PETAL_ECORRUPT;
	piece = *(const volatile struct gate_piece *)(const void *)bytes;
	length -= (uint32_t)sizeof(piece);
	err = piece.offset == GATE_FIRST_BYTES
		      ? begin_copy(t, gate, flags, piece.total)
		      : 0;
	if (err < 0)
		return err;
	if (copy->buffer == NULL || copy->serial != GATE_SERIAL_OF(flags) ||
	    piece.total != copy->total || piece.offset != copy->end ||
	    length > copy->total - copy->end)
		return -PETAL_ECORRUPT;
	memcpy(copy->buffer->bytes + copy->end, bytes + sizeof(piece), length);
	copy->end += length;
	return 0;
}

int sched_transfer_hear(struct thread *t, struct gate *gate, uint32_t type,
			uint32_t flags, const uint8_t *bytes, uint32_t length)
{
	if (type == GATE_TYPE_PIECE)
		return hear_piece(t, gate, flags, bytes, length);
	if (length != sizeof(struct gate_join) ||
	    petal_load(&gate->is_afar, PETAL_RELAXED) != 0 ||
	    is_simulated(t->sched))
		return -PETAL_ECORRUPT;
	return type == GATE_TYPE_JOIN ? hear_join(t, gate, bytes)
				      : hear_joined(gate, bytes);
}

static int take_reference(struct thread *t, struct gate *gate,
			  const uint8_t *bytes, uint32_t length,
			  struct sched_share *ret_share)
{
	struct sched_buffer *buffer;
	struct channel_loan_ref ref;
	struct sched_loans *loans;
	void *at = NULL;
	int err;

	if (length != REFERENCE_BYTES || gate->holder == 0)
		return -PETAL_ECORRUPT;
	ref = *(const volatile struct channel_loan_ref *)(const void *)bytes;
	buffer = sched_buffer_new(t, BUFFER_SHARED);
	if (buffer == NULL)
		return -EAGAIN;
	loans = lock_loans(t);
	err = channel_loans_accept(loans->store, gate->holder - 1, &ref,
				   &buffer->shared, &at);
	unlock_loans(loans);
	if (err < 0) {
		sched_buffer_free(t, buffer);
		return err == -ENOMEM || err == -EMFILE ? -EAGAIN : err;
	}
	buffer->bytes = at;
	memcpy(buffer->ancestors, bytes + sizeof(ref),
	       sizeof(buffer->ancestors));
	*ret_share = (struct sched_share){ buffer, ref.length };
	return 0;
}

static int take_copy(struct gate *gate, uint32_t flags, const uint8_t *bytes,
		     uint32_t length, struct sched_share *ret_share)
{
	struct gate_copy *copy = copy_of(gate, flags);

	if (length != GATE_FIRST_BYTES || copy->buffer == NULL ||
	    copy->serial != GATE_SERIAL_OF(flags) || copy->end != copy->total)
		return -PETAL_ECORRUPT;
	memcpy(copy->buffer->bytes, bytes, length);
	*ret_share = (struct sched_share){ copy->buffer, copy->total };
	copy->buffer = NULL;
	return 0;
}

/* As a plain message, a short copy would lack the alignment of a loan. */
static int take_whole(struct thread *t, const uint8_t *bytes, uint32_t length,
		      struct sched_share *ret_share)
{
	*ret_share = (struct sched_share){ sched_buffer_copy(t, bytes, length),
					   length };
	return ret_share->buffer == NULL ? -EAGAIN : 0;
}

int sched_transfer_in(struct thread *t, struct gate *gate, uint32_t flags,
		      const uint8_t *bytes, uint32_t length,
		      struct petal_letter *letter)
{
	uint32_t trace = trace_bytes(flags);
	struct sched_share share;
	int err;

	if (flags & GATE_REFERENCE)
		err = take_reference(t, gate, bytes, length - trace, &share);
	else if (flags & GATE_LAST)
		err = take_copy(gate, flags, bytes, length - trace, &share);
	else
		err = take_whole(t, bytes, length - trace, &share);
	if (err < 0)
		return err;
	if (flags & GATE_REFERENCE)
		share.buffer->is_scarce = flags & GATE_SCARCE;
	memcpy(letter->bytes, &share, sizeof(share));
	memcpy(letter->bytes + sizeof(share), bytes + length - trace, trace);
	letter->flags = PETAL_LETTER_LOAN;
	return 0;
}

void sched_transfers_end(struct thread *t, struct gate *gate)
{
	struct sched_loans *loans;

	land_until(t, gate, UINT64_MAX);
	drop_copies(t, gate->copies, GATE_COPIES);
	gate->piece_bytes = 0;
	gate->starved_ns = 0;
	if (gate->holder == 0)
		return;
	loans = lock_loans(t);
	channel_loans_part(loans->store, gate->holder - 1);
	unlock_loans(loans);
	gate->holder = 0;
}
