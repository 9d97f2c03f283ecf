/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/local/view.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/client/core/confirm.h"
#include "fabric/client/core/copy.h"
#include "fabric/client/core/rewrite.h"
#include "fabric/log/lease_transfer.h"

#define OVERWRITTEN \
	"the lease of a message had ended, and the ring has reused the bytes of its view"

/* The read-only mapping of one opening. */
struct client_mapping {
	unsigned references;
	struct opening *opening;    /* NULL: it was closed */
	struct petal_segment shown; /* from then on */
	const struct petal_u64 *freeing;
};

struct view {
	struct petal_client_message message;
	/* In the list of its take, and then in that of the client. */
	struct client_list link;
	struct client_copy *copy;       /* all that the ring does not have */
	struct client_mapping *mapping; /* NULL: the copy has the bytes */
	uint64_t pos;                   /* of the first byte */
	struct petal_queue_lease lease;
};

struct view_take {
	struct client_wrap wrap;
	struct client_list views; /* in the order of their leases */
};

/* The copied bytes follow the outputs. */
struct view_forward {
	struct client_wrap wrap;
	const struct petal_output *given;
	struct petal_output outputs[];
};

static struct view *view_at(struct client_list *link)
{
	return CLIENT_OF(link, struct view, link);
}

static void drop_mapping(struct client_mapping *mapping)
{
	if (mapping == NULL || --mapping->references > 0)
		return;
	petal_segment_close(&mapping->shown);
	free(mapping);
}

static struct view *make_view(const struct petal_client_message *message)
{
	struct view *view = calloc(1, sizeof(*view));

	if (view == NULL || (view->copy = client_copy_make(message)) == NULL) {
		free(view);
		return NULL;
	}
	view->message = view->copy->message;
	return view;
}

static void free_view(struct view *view)
{
	client_list_remove(&view->link);
	drop_mapping(view->mapping);
	free(view->copy);
	free(view);
}

int petal_client_view_check(const struct petal_client_message *message)
{
	const struct view *view = (const struct view *)message;

	return view->mapping != NULL && client_is_freed(view->mapping->freeing,
							view->pos)
		       ? -ESTALE
		       : 0;
}

bool petal_client_view_is_in_ring(const struct petal_client_message *message)
{
	return ((const struct view *)message)->mapping != NULL;
}

/* Lets the primary move the message, as it may have to before it has room for a result. */
static void unpin(const struct view *view)
{
	struct opening *opening = view->mapping->opening;

	if (opening != NULL && !client_is_in_child(opening->backend.client))
		petal_queue_leave(
			&opening->ring.log.queues[view->message.queue - 1],
			&view->lease);
}

int petal_client_view_close(const struct petal_client_message *message)
{
	struct view *view = (struct view *)message;
	int err;

	if (view == NULL)
		return 0;
	err = petal_client_view_check(message);
	if (view->mapping != NULL)
		unpin(view);
	free_view(view);
	return err;
}

void client_views_leave(struct client_list *views)
{
	while (!client_list_is_empty(views))
		client_list_remove(views->next);
}

/* Takes. */

static bool is_same(const struct petal_receipt *a,
		    const struct petal_receipt *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}

static bool overlaps_any(struct client_list *views, const struct view *view)
{
	uintptr_t at = (uintptr_t)view->message.bytes;

	for (struct client_list *link = views->next; link != views;
	     link = link->next) {
		const struct petal_client_message *other =
			&view_at(link)->message;

		if (at < (uintptr_t)other->bytes + other->length &&
		    (uintptr_t)other->bytes < at + view->message.length)
			return true;
	}
	return false;
}

/*
 * A forward finds the view of an output by its address. So a message is copied if a view of an
 * earlier lap is still open there. Returns NULL without memory.
 */
static struct view *hand_out(struct client_list *views, struct view *view)
{
	if (overlaps_any(views, view)) {
		struct view *copy = make_view(&view->message);

		if (copy == NULL ||
		    petal_client_view_check(&view->message) == 0) {
			petal_client_view_close(&view->message);
			return copy;
		}
		free_view(copy);
	}
	client_list_move(views, &view->link);
	return view;
}

/* Returns NULL without memory. */
static struct view *view_for(struct view_take *take,
			     const struct petal_client_message *message)
{
	for (struct client_list *link = take->views.next; link != &take->views;
	     link = link->next) {
		struct view *view = view_at(link);

		if (is_same(&view->message.receipt, &message->receipt))
			return hand_out(
				&client_features(take->wrap.client)->views,
				view);
	}
	return make_view(message);
}

/* Without memory for a view, its message comes again when the lease ends. */
static void on_taken(struct petal_client_call *call)
{
	const struct petal_client_message *messages[PETAL_CLIENT_TAKE_MAX];
	struct view_take *take = call->context;
	const struct client_wrap wrap = take->wrap;
	struct view *view;
	int count = 0;

	while (count < call->result &&
	       (view = view_for(take, call->messages[count])) != NULL)
		messages[count++] = &view->message;
	if (count > 0) {
		call->result = count;
	} else if (call->result > 0) {
		call->result = client_fail(wrap.client, -ENOMEM,
					   "there is no memory for a message");
		call->why = petal_client_why(wrap.client);
	}
	call->messages = count > 0 ? messages : NULL;
	call->flags |= PETAL_CLIENT_VIEW;
	for (struct client_list *link = take->views.next, *next;
	     link != &take->views; link = next) {
		next = link->next;
		free_view(view_at(link));
	}
	free(take);
	client_unwrap(&wrap, call);
}

/* The take of a sealed queue has another done(), so its messages are copied. */
bool opening_wants_views(const struct petal_client_call *take)
{
	return take->done == on_taken;
}

/* Returns the address in the read-only mapping for one in the writable mapping. */
static const void *shown(const struct petal_ring *ring, const void *address)
{
	return (const uint8_t *)ring->shown.base +
	       ((const uint8_t *)address -
		(const uint8_t *)ring->log.segment.base);
}

static struct client_mapping *mapping_of(struct opening *opening)
{
	const struct petal_ring *ring = &opening->ring;

	if (opening->mapping == NULL &&
	    (opening->mapping = malloc(sizeof(*opening->mapping))) != NULL)
		*opening->mapping = (struct client_mapping){
			.references = 1,
			.opening = opening,
			.freeing = shown(ring, &ring->log.ring.shared->freeing),
		};
	return opening->mapping;
}

int opening_add_view(struct opening *opening,
		     const struct petal_client_call *take,
		     const struct petal_message *leased,
		     const struct petal_client_message *taken)
{
	const struct petal_ring *ring = &opening->ring;
	const uint8_t *first =
		shown(ring, petal_log_at(&ring->log, leased->pos));
	struct petal_client_message head = *taken;
	struct view *view;

	head.length = 0;
	view = mapping_of(opening) == NULL ? NULL : make_view(&head);
	if (view == NULL)
		return -ENOMEM;
	view->message.bytes = leased->bytes;
	view->message.length = leased->length;
	view->mapping = opening->mapping;
	view->mapping->references++;
	view->pos = leased->pos +
		    (uint64_t)((const uint8_t *)leased->bytes - first);
	view->lease =
		(struct petal_queue_lease){ leased->ordinal, leased->lease };
	client_list_move(&((struct view_take *)take->context)->views,
			 &view->link);
	return 0;
}

void opening_close_views(struct opening *opening)
{
	if (opening->mapping == NULL)
		return;
	opening->mapping->opening = NULL;
	opening->mapping->shown = opening->ring.shown;
	opening->ring.shown = (struct petal_segment){ .fd = -1 };
	drop_mapping(opening->mapping);
}

static int start_take(struct petal_client *client,
		      struct petal_client_call *call)
{
	struct view_take *take = malloc(sizeof(*take));

	if (take == NULL)
		return client_fail(client, -ENOMEM,
				   "there is no memory for a call");
	client_list_init(&take->views);
	call->flags &= ~PETAL_CLIENT_VIEW;
	client_wrap(&take->wrap, client, call, on_taken);
	return 0;
}

/* Forwards. */

static bool has_output(const struct view *view,
		       const struct petal_output *output)
{
	return output->length > 0 &&
	       (uintptr_t)output->bytes - (uintptr_t)view->message.bytes <
		       view->message.length;
}

/* Views share an address only if one was stale when it was handed out. The oldest is assumed. */
static const struct view *source_of(struct client_list *views,
				    const struct petal_output *output)
{
	const struct view *oldest = NULL;

	for (struct client_list *link = views->next; link != views;
	     link = link->next) {
		const struct view *view = view_at(link);

		if (has_output(view, output) &&
		    (oldest == NULL || view->pos < oldest->pos))
			oldest = view;
	}
	return oldest;
}

static void on_forwarded(struct petal_client_call *call)
{
	struct view_forward *forward = call->context;

	call->outputs = forward->given;
	client_unwrap(&forward->wrap, call);
	free(forward);
}

/* A backend may read an output at any time, so the bytes of views are copied now. */
static int copy_outputs(struct petal_client *client, struct client_list *views,
			struct petal_client_call *call)
{
	struct view_forward *forward;
	size_t bytes = 0;
	uint8_t *to;

	for (unsigned i = 0; i < call->output_count; i++) {
		if (source_of(views, &call->outputs[i]) != NULL)
			bytes += call->outputs[i].length;
	}
	if (bytes == 0)
		return 0;
	forward = malloc(sizeof(*forward) +
			 call->output_count * sizeof(*call->outputs) + bytes);
	if (forward == NULL)
		return client_fail(client, -ENOMEM,
				   "there is no memory for a call");
	to = (uint8_t *)(forward->outputs + call->output_count);
	for (unsigned i = 0; i < call->output_count; i++) {
		const struct petal_output *output = &call->outputs[i];
		const struct view *view = source_of(views, output);

		forward->outputs[i] = *output;
		if (view == NULL)
			continue;
		forward->outputs[i].bytes =
			memcpy(to, output->bytes, output->length);
		to += output->length;
		if (petal_client_view_check(&view->message) < 0) {
			free(forward);
			return client_fail(client, -ESTALE, OVERWRITTEN);
		}
	}
	forward->given = call->outputs;
	call->outputs = forward->outputs;
	client_wrap(&forward->wrap, client, call, on_forwarded);
	return 0;
}

static int check_inputs(struct petal_client *client, struct client_list *views,
			const struct petal_client_call *call)
{
	for (struct client_list *link = views->next; link != views;
	     link = link->next) {
		const struct view *view = view_at(link);

		for (unsigned i = 0; i < call->receipt_count; i++) {
			if (!is_same(&call->receipts[i],
				     &view->message.receipt))
				continue;
			if (petal_client_view_check(&view->message) == 0) {
				unpin(view);
				continue;
			}
			/* The lease may have gone on in another epoch. */
			client_release_later(client, call, &call->receipts[i],
					     petal_clock_now_ns() +
						     PETAL_LASTING_GRACE_NS);
			return client_fail(client, -ESTALE, OVERWRITTEN);
		}
	}
	return 0;
}

int client_views_start(struct petal_client *client, struct client_list *views,
		       struct petal_client_call *call)
{
	int err;

	if ((call->flags & PETAL_CLIENT_VIEW) != 0)
		return start_take(client, call);
	if (call->verb != PETAL_CLIENT_FORWARD)
		return 0;
	err = copy_outputs(client, views, call);
	if (err == 0 && (err = check_inputs(client, views, call)) < 0)
		client_views_undo(call);
	return err;
}

void client_views_undo(struct petal_client_call *call)
{
	struct client_wrap *wrap = call->context;

	if (call->done == on_taken)
		call->flags |= PETAL_CLIENT_VIEW;
	else if (call->done == on_forwarded)
		call->outputs = ((struct view_forward *)wrap)->given;
	else
		return;
	call->done = wrap->done;
	call->context = wrap->context;
	free(wrap);
}
