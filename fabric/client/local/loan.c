/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/local/loan.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fabric/client/core/rewrite.h"
#include "fabric/client/local/view.h"
#include "fabric/log/states.h"
#include "fabric/ring/encrypted.h"
#include "fabric/ring/private.h"
#include "fabric/log/txn.h"
#include "shm/invariant.h"
#include "shm/kernel/rotate.h"

#define TRAILER_BYTES PETAL_DEDUP_TRAILER_BYTES(1)

enum place { IN_HEAP, IN_CLAIM, IN_RECORD };

struct client_loan {
	struct client_wrap wrap;
	struct petal_client_call *call;   /* NULL: the loan is open */
	const struct petal_output *given; /* the caller's output */
	struct petal_output output;
	enum place place;
	/* Unless the bytes are in the heap: */
	struct opening *opening;
	struct client_list link;
	struct petal_ring_claim claim;
};

struct petal_client_scratch {
	void *heap;
	struct petal_segment mapping;
};

/* Returns where the message begins in a TXN with only this put; its end is in @ret_bytes. */
static uint32_t offset_of(const struct petal_output *output,
			  uint32_t *ret_bytes)
{
	petal_txn_bytes(0, output, 1, ret_bytes);
	return *ret_bytes - ((output->length + 7) & ~7u);
}

/* Whether a record that is claimed now keeps the order of the client's puts. */
static bool is_next(struct opening *opening)
{
	return client_list_is_empty(&opening->puts) &&
	       client_list_is_empty(&opening->held_puts) &&
	       client_list_is_empty(&opening->inquiries);
}

static bool map_lent(struct opening *opening)
{
	const struct petal_log *log = &opening->ring.log;

	if (opening->lent.base == NULL &&
	    petal_segment_attach_first(log->segment.fd, true,
				       PETAL_LOG_MAPPED_BYTES,
				       &opening->lent) == 0 &&
	    petal_segment_rotate(&opening->lent, log->geometry.data_bytes,
				 petal_states_rotation(log)) < 0)
		petal_segment_close(&opening->lent);
	return opening->lent.base != NULL;
}

/* Returns the address in @to of a byte in @from, which maps the same segment. */
static void *translate(const void *address, const struct petal_segment *from,
		       const struct petal_segment *to)
{
	return (uint8_t *)to->base +
	       ((const uint8_t *)address - (const uint8_t *)from->base);
}

static bool claim(struct client_loan *loan, struct opening *opening)
{
	uint32_t queue = loan->output.queue, bytes;
	uint32_t offset = offset_of(&loan->output, &bytes);

	if (opening == NULL || !opening_has_queue(opening, queue) ||
	    petal_states_has(&opening->ring.log, queue) ||
	    ring_is_encrypted(&opening->ring, queue) || !is_next(opening) ||
	    !opening_may_send(opening) || !map_lent(opening) ||
	    petal_ring_claim(&opening->ring, queue, bytes + TRAILER_BYTES, 0,
			     &loan->claim) < 0)
		return false;
	loan->output.bytes = translate((uint8_t *)loan->claim.payload + offset,
				       &opening->ring.log.segment,
				       &opening->lent);
	loan->place = IN_CLAIM;
	loan->opening = opening;
	client_list_move(&opening->loans, &loan->link);
	return true;
}

/* Ends the loan's use of its memory, and gives it @bytes from the heap, or NULL. */
static void replace_bytes(struct client_loan *loan, void *bytes)
{
	struct opening *opening = loan->opening;

	if (loan->place == IN_HEAP)
		free((void *)loan->output.bytes);
	if (loan->place == IN_CLAIM &&
	    !client_is_inherited(opening->backend.client)) {
		petal_ring_abort(&opening->ring, &loan->claim);
		/* Other records of this client may wait for the claim. */
		client_timer(opening->backend.client, &opening->poll, 0);
	}
	client_list_remove(&loan->link);
	loan->place = IN_HEAP;
	loan->output.bytes = bytes;
}

/* Returns false if that has failed, and the call has ended. */
static bool move_to_heap(struct client_loan *loan)
{
	struct opening *opening = loan->opening;
	struct petal_client_call *call = loan->call;
	void *bytes = malloc((size_t)loan->output.length + 1);

	PETAL_INVARIANT("loan.open_loan_stays_in_place", call != NULL);
	if (bytes != NULL)
		memcpy(bytes, loan->output.bytes, loan->output.length);
	if (bytes != NULL &&
	    (loan->place == IN_CLAIM ||
	     !client_is_freed(&opening->ring.log.ring.shared->freeing,
			      loan->claim.room.pos))) {
		replace_bytes(loan, bytes);
		return true;
	}
	free(bytes);
	if (client_state(call)->session != 0)
		opening_end(opening, call, -ENODATA,
			    "the ring's epoch has ended, and the client has no "
			    "copy of the loan to put it again");
	else
		opening_end(opening, call, -EAGAIN,
			    "the client could not copy the loan");
	return false;
}

int petal_client_loan(struct petal_client *client,
		      const struct petal_output *output, void **ret_bytes)
{
	struct client_features *features = client_features(client);
	uint32_t most = petal_client_length_max(client);
	struct client_loan *loan;
	int err = client_begin_loan(client);

	if (err < 0)
		return err;
	if (features->loan != NULL)
		return client_fail(client, -EBUSY,
				   "the client has an open loan already");
	if (most == 0)
		most = PETAL_LOG_RECORD_BYTES_MAX;
	if (output->length > most)
		return client_fail(client, -EMSGSIZE,
				   "a loan has %u bytes, expected at most %u",
				   output->length, most);
	loan = calloc(1, sizeof(*loan));
	if (loan != NULL) {
		loan->output = *output;
		/* The ring must never have the plaintext of a sealed message. */
		if (features->sealing != NULL ||
		    !claim(loan, client_opening(client)))
			loan->output.bytes =
				calloc(1, (size_t)output->length + 1);
	}
	if (loan == NULL || loan->output.bytes == NULL) {
		free(loan);
		return client_fail(client, -ENOMEM,
				   "there is no memory for a loan");
	}
	features->loan = loan;
	*ret_bytes = (void *)loan->output.bytes;
	return 0;
}

void petal_client_drop_loan(struct petal_client *client)
{
	struct client_loan *loan = client_features(client)->loan;

	if (loan == NULL)
		return;
	replace_bytes(loan, NULL);
	free(loan);
	client_features(client)->loan = NULL;
}

/* Replaces the pages of @lent in one step, and moves it to @ret_mapping. */
static bool make_private(struct petal_segment *lent,
			 struct petal_segment *ret_mapping)
{
	if (mmap(lent->base, lent->total_bytes, PROT_READ | PROT_WRITE,
		 MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED, -1,
		 0) == MAP_FAILED)
		return false;
	close(lent->fd);
	lent->fd = -1;
	*ret_mapping = *lent;
	lent->base = NULL;
	return true;
}

int petal_client_detach_loan(struct petal_client *client,
			     struct petal_client_scratch **ret_scratch)
{
	struct client_loan *loan = client_features(client)->loan;
	struct petal_client_scratch *scratch;

	if (loan == NULL)
		return client_fail(client, -EINVAL,
				   "the client has no open loan");
	scratch = calloc(1, sizeof(*scratch));
	if (scratch == NULL ||
	    (loan->place == IN_CLAIM &&
	     !make_private(&loan->opening->lent, &scratch->mapping))) {
		free(scratch);
		return client_fail(client, -ENOMEM,
				   "there is no memory to detach a loan");
	}
	if (loan->place == IN_HEAP) {
		scratch->heap = (void *)loan->output.bytes;
		loan->output.bytes = NULL;
	}
	petal_client_drop_loan(client);
	*ret_scratch = scratch;
	return 0;
}

void petal_client_scratch_free(struct petal_client_scratch *scratch)
{
	if (scratch == NULL)
		return;
	petal_segment_close(&scratch->mapping);
	free(scratch->heap);
	free(scratch);
}

bool client_loan_is_in_ring(struct petal_client *client)
{
	const struct client_loan *loan = client_features(client)->loan;

	return loan != NULL && loan->place == IN_CLAIM;
}

int client_loan_check(struct petal_client *client,
		      const struct client_loan *loan,
		      const struct petal_client_call *call)
{
	if (call->verb != PETAL_CLIENT_FORWARD &&
	    call->verb != PETAL_CLIENT_TAKE)
		return 0;
	if (call->verb == PETAL_CLIENT_FORWARD && call->output_count == 1 &&
	    call->outputs->bytes == loan->output.bytes &&
	    call->outputs->length <= loan->output.length)
		return 1;
	return client_fail(client, -EBUSY,
			   "the client has an open loan, expected a call with "
			   "the loan as its only output");
}

static void on_put(struct petal_client_call *call)
{
	struct client_loan *loan = call->context;
	const struct client_wrap wrap = loan->wrap;

	call->outputs = loan->given;
	replace_bytes(loan, NULL);
	free(loan);
	client_unwrap(&wrap, call);
}

void client_loan_start(struct petal_client *client,
		       struct petal_client_call *call)
{
	struct client_features *features = client_features(client);
	struct client_loan *loan = features->loan;

	/* Sealing has made its own copy. */
	if (call->outputs->bytes != loan->output.bytes) {
		petal_client_drop_loan(client);
		return;
	}
	features->loan = NULL;
	loan->call = call;
	loan->given = call->outputs;
	loan->output = *call->outputs;
	if (loan->place == IN_CLAIM)
		loan->output.bytes =
			translate(loan->output.bytes, &loan->opening->lent,
				  &loan->opening->ring.log.segment);
	call->outputs = &loan->output;
	client_wrap(&loan->wrap, client, call, on_put);
}

/* The claim has counted only against the room of its own queue. */
static bool matches_claim(const struct client_loan *loan)
{
	uint32_t bytes, offset = offset_of(&loan->output, &bytes);

	return loan->call->receipt_count == 0 &&
	       loan->output.queue == loan->claim.queue &&
	       loan->output.bytes == (uint8_t *)loan->claim.payload + offset &&
	       bytes + TRAILER_BYTES == loan->claim.length;
}

static int publish(struct client_loan *loan,
		   struct petal_ring_ticket *ret_ticket)
{
	struct petal_ring *ring = &loan->opening->ring;
	const struct client_name_trailer trailer =
		client_name_trailer(loan->call);
	uint8_t *payload = loan->claim.payload;

	petal_txn_write(payload, NULL, 0, &loan->output, 1,
			petal_txn_number(ring->span_seed, ring->sequence + 1));
	memcpy(payload + loan->claim.length - sizeof(trailer), &trailer,
	       sizeof(trailer));
	ring->waits_for = loan->call->level;
	loan->claim.queue = RING_CLAIM_TXN;
	loan->place = IN_RECORD;
	return petal_ring_commit(ring, &loan->claim, ret_ticket);
}

bool opening_put_loan(struct opening *opening, struct petal_client_call *call)
{
	struct petal_ring_ticket ticket;
	struct client_loan *loan = call->done == on_put ? call->context : NULL;

	if (loan == NULL || loan->place != IN_CLAIM)
		return false;
	if (is_next(opening) && matches_claim(loan) &&
	    !opening_is_foreign(opening, call) &&
	    petal_load(&opening->ring.log.marks->state, PETAL_RELAXED) ==
		    PETAL_LOG_OPEN &&
	    publish(loan, &ticket) == 0) {
		opening_adopt(opening, call, &ticket);
		return true;
	}
	return !move_to_heap(loan);
}

void opening_close_loans(struct opening *opening)
{
	while (!client_list_is_empty(&opening->loans)) {
		struct client_loan *loan = CLIENT_OF(opening->loans.next,
						     struct client_loan, link);

		if (client_is_closing(opening->backend.client))
			replace_bytes(loan, NULL);
		else
			move_to_heap(loan);
	}
	petal_segment_close(&opening->lent);
}
