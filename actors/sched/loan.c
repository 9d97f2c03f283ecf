/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The handles of loans, and the calls that send them. A handle is a letter that goes nowhere. Its
 * "from" is the actor to which it belongs, and that actor's cell has a list of them, so its end
 * releases them. The word "deadline_ns" points to the link that leads to the handle. The words
 * "request", "generation" and "type" tell for which message the actor has got it (keeper.h).
 *
 * A send does not take the handle over. So one buffer can go to many actors, and the caller has the
 * same duty after an error as after a success.
 */
#include "actors/loan.h"

#include <errno.h>
#include <time.h>

#include "actors/sched/buffer.h"

#define PATIENCE_NS PETAL_S(1)
#define NAP_NS PETAL_US(100)

static struct petal_letter *letter_of(const struct petal_loan *loan)
{
	return (void *)(uintptr_t)loan;
}

static void set_link(struct petal_letter *handle, struct petal_letter **link)
{
	if (handle != NULL)
		handle->deadline_ns = (uintptr_t)link;
}

static int write_handle(struct thread *t, const struct sched_share *share,
			struct petal_loan **ret_loan)
{
	struct petal_letter *handle;
	int err = sched_write(t, 0, share, sizeof(*share), &handle);

	if (err < 0)
		return err;
	sched_attach(handle);
	handle->from.word = 0;
	*ret_loan = (void *)handle;
	return 0;
}

/* Gives a new handle to the behaving actor, if there is one. */
static void adopt(struct thread *t, struct petal_loan *loan)
{
	struct petal_letter *handle = letter_of(loan);
	struct cell *cell = own_cell(t);

	if (cell == NULL)
		return;
	handle->from = address_of(t->sched, cell);
	keeper_note_handle(t, handle);
	handle->next = cell->loans;
	set_link(handle->next, &handle->next);
	set_link(handle, &cell->loans);
	cell->loans = handle;
}

/* The budget limits the loans, so their two short letters may overdraw the memory. */
static int open_loan(struct thread *t, uint32_t length,
		     struct petal_loan **ret_loan)
{
	struct sched_share share = { .length = length };
	int err;

	t->overdraws = true;
	err = sched_buffer_open(t, length, BUDGET_LENT, &share.buffer);
	if (err == 0) {
		sched_note_loan(t);
		sched_descend(t, share.buffer);
		err = write_handle(t, &share, ret_loan);
		sched_buffer_drop(t, share.buffer);
	} else if (err == -ENOBUFS) {
		err = sched_refuse_loan(t, sched_has_allowance(t));
	} else if (err == -EAGAIN) {
		sched_refuse(t, (struct petal_address){ 0 });
	}
	t->overdraws = false;
	return err;
}

int petal_sched_loan(struct petal_sched *sched, uint32_t length,
		     struct petal_loan **ret_loan)
{
	struct thread *t = enter(sched);
	int err = open_loan(t, length, ret_loan);

	if (err == 0)
		adopt(t, *ret_loan);
	leave(t);
	return err;
}

/* A kept message of a channel would hold up that channel, so it is copied, too. */
static bool may_keep_in_place(const struct petal_letter *letter)
{
	return letter->flags & PETAL_LETTER_LOAN &&
	       share_in(letter).buffer->kind != BUFFER_INPUT;
}

static int keep_in_place(struct thread *t, struct petal_loan **ret_loan)
{
	const struct sched_share share = share_in(t->letter);

	return write_handle(t, &share, ret_loan);
}

/* The waiting thread may hold the whole budget itself. No answer is the buffer of an input. */
int sched_keep_answer(struct thread *t, const struct petal_mail *mail,
		      struct petal_loan **ret_loan)
{
	struct sched_share share = { .length = mail->length };
	int err;

	if (t->letter->flags & PETAL_LETTER_LOAN)
		return keep_in_place(t, ret_loan);
	share.buffer = sched_buffer_copy(t, mail->bytes, mail->length);
	if (share.buffer == NULL)
		return -EAGAIN;
	err = write_handle(t, &share, ret_loan);
	sched_buffer_drop(t, share.buffer);
	return err;
}

static int keep_copy(struct thread *t, struct petal_loan **ret_loan)
{
	const struct petal_mail mail = sched_message_in(t->letter);
	int err = open_loan(t, mail.length, ret_loan);

	if (err == 0 && mail.length > 0)
		memcpy(petal_loan_bytes(*ret_loan), mail.bytes, mail.length);
	return err;
}

int petal_sched_keep(struct petal_sched *sched, struct petal_loan **ret_loan)
{
	struct thread *t = behaving(sched);
	int err;

	if (t == NULL || t->letter == NULL)
		return -EINVAL;
	err = may_keep_in_place(t->letter) ? keep_in_place(t, ret_loan)
					   : keep_copy(t, ret_loan);
	if (err == 0)
		adopt(t, *ret_loan);
	return err;
}

void *petal_loan_bytes(const struct petal_loan *loan)
{
	return share_in(letter_of(loan)).buffer->bytes;
}

uint32_t petal_loan_length(const struct petal_loan *loan)
{
	return (uint32_t)share_in(letter_of(loan)).length;
}

static void release(struct thread *t, struct petal_letter *handle)
{
	struct petal_letter **link = (void *)(uintptr_t)handle->deadline_ns;

	if (link != NULL) {
		*link = handle->next;
		set_link(handle->next, link);
	}
	drop_letter(t, handle);
}

int petal_sched_release(struct petal_sched *sched, struct petal_loan *loan)
{
	struct petal_letter *handle = letter_of(loan);
	struct thread *t;

	if (handle == NULL)
		return 0;
	if (handle->from.word != 0 &&
	    !petal_address_equal(handle->from, petal_sched_self(sched)))
		return -EPERM;
	t = enter(sched);
	keeper_note_release(t, handle);
	release(t, handle);
	leave(t);
	return 0;
}

void sched_release_all(struct thread *t, struct cell *cell)
{
	while (cell->loans != NULL)
		release(t, cell->loans);
}

/* ---- sending ---- */

int sched_may_share(struct thread *t, struct petal_address to,
		    const struct petal_letter *letter)
{
	const struct sched_share share = share_in(letter);
	int err = sched_gate_may_share(t, to, &share);

	return err == -EINPROGRESS
		       ? sched_refuse(t, (struct petal_address){ 0 })
		       : err;
}

int sched_share_for(struct petal_sched *sched, struct petal_address to,
		    const struct petal_loan *loan, uint32_t length,
		    uint64_t deadline_ns, struct sched_share *ret_share)
{
	const struct timespec nap = petal_clock_timespec(NAP_NS);
	uint64_t until_ns = 0;

	if (length > petal_loan_length(loan))
		return -EMSGSIZE;
	*ret_share = (struct sched_share){ share_in(letter_of(loan)).buffer,
					   length };
	while (is_outside(to)) {
		struct thread *t = enter(sched);
		int err = sched_gate_may_share(t, to, ret_share);

		if (err == -EINPROGRESS && until_ns == 0)
			until_ns = petal_clock_now_ns() + PATIENCE_NS;
		if (until_ns > deadline_ns)
			until_ns = deadline_ns;
		if (err == -EINPROGRESS &&
		    (sched_thread != NULL || petal_clock_now_ns() > until_ns))
			err = sched_refuse(t, (struct petal_address){ 0 });
		leave(t);
		if (err != -EINPROGRESS)
			return err;
		nanosleep(&nap, NULL);
	}
	return 0;
}

int petal_sched_send_loan(struct petal_sched *sched, struct petal_address to,
			  uint32_t type, const struct petal_loan *loan,
			  uint32_t length)
{
	struct sched_share share;
	int err = sched_share_for(sched, to, loan, length, PETAL_CLOCK_NEVER,
				  &share);

	return err < 0 ? err
		       : sched_send(sched, to, type, &share, sizeof(share),
				    true);
}

int petal_sched_ask_loan(struct petal_sched *sched, struct petal_address to,
			 uint32_t type, const struct petal_loan *loan,
			 uint32_t length, uint64_t timeout_ns,
			 uint32_t *ret_request)
{
	struct thread *t = behaving(sched);
	struct sched_share share;
	int err = t == NULL ? -EINVAL
			    : sched_share_for(sched, to, loan, length,
					      PETAL_CLOCK_NEVER, &share);

	return err < 0 ? err
		       : sched_ask_share(t, to, type, &share, sizeof(share),
					 timeout_ns, ret_request);
}

int petal_sched_answer_loan(struct petal_sched *sched, struct petal_address to,
			    uint32_t request, uint32_t type,
			    const struct petal_loan *loan, uint32_t length)
{
	struct sched_share share;
	int err = sched_share_for(sched, to, loan, length, PETAL_CLOCK_NEVER,
				  &share);

	if (behaving(sched) != NULL)
		own_cell(sched_thread)->is_server = true;
	return err < 0 ? err
		       : sched_answer(sched, to, request, type, &share,
				      sizeof(share), true);
}
