/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asks petald whether the ring has named forwards (fabric/log/dedup.h). An opening does so
 * before it publishes a repeated call, and before it lets any named call fail, because another copy
 * of the call may have succeeded. The question needs no room in the ring.
 *
 * Other forwards wait behind these calls, so that each client's outputs stay in order.
 */
#include <errno.h>

#include "fabric/client/local/backend.h"
#include "shm/clock.h"

void opening_inquire(struct opening *opening, struct petal_client_call *call,
		     int otherwise)
{
	struct opening_record *record = opening_record(call);

	client_state(call)->session = 0;
	record->needs_inquiry = true;
	record->is_asked = false;
	record->otherwise = otherwise;
	record->ticket.end_pos = petal_mpsc_tail(&opening->ring.log.ring);
	opening_enter(&opening->inquiries, call);
	opening->is_due = true;
}

void opening_pass_inquired(struct opening *opening)
{
	struct petal_client_call *call;

	while ((call = client_list_first(&opening->inquiries)) != NULL &&
	       !opening_record(call)->needs_inquiry)
		opening_enter(call->output_count > 0 ? &opening->puts
						     : &opening->acks,
			      call);
}

json_t *opening_inquiry(struct opening *opening)
{
	struct client_list *list = &opening->inquiries;
	uint64_t now_ns = petal_clock_now_ns(), pos = 0;
	json_t *calls = json_array();

	for (struct client_list *link = list->next;
	     link != list && json_array_size(calls) < PETAL_DEDUP_CALLS_MAX;
	     link = link->next) {
		struct petal_client_call *call = client_call_of(link);
		struct opening_record *record = opening_record(call);
		const struct petal_dedup_calls entry = client_name_entry(call);

		if (!record->needs_inquiry)
			continue;
		record->next = (uint32_t)json_array_size(calls);
		record->is_asked =
			json_array_append_new(
				calls,
				json_pack(
					"[I, I, I]", (json_int_t)entry.producer,
					(json_int_t)entry.number,
					(json_int_t)(record->was_repeated
							     ? client_name_age_ns(
								       call,
								       now_ns)
							     : 0))) == 0;
		pos = record->ticket.end_pos;
	}
	return json_pack("{s:s, s:s, s:I, s:o}", "op", "calls", "name",
			 opening->ring.name, "pos", (json_int_t)pos, "calls",
			 calls);
}

static void decide(struct opening *opening, struct petal_client_call *call,
		   const json_t *found, uint64_t pos)
{
	struct opening_record *record = opening_record(call);
	int err = (int)json_integer_value(json_array_get(found, 0));

	record->needs_inquiry = record->is_asked = false;
	if (err == 0) {
		record->ticket = (struct petal_ring_ticket){ .end_pos = pos };
		record->lsn =
			(uint64_t)json_integer_value(json_array_get(found, 1));
		client_state(call)->first =
			(uint16_t)json_integer_value(json_array_get(found, 2));
		client_state(call)->is_doubtful = true;
		opening_park(opening, call);
	} else if (err != -ENOENT) {
		opening_end(opening, call, err, NULL);
	} else if (record->otherwise == -EAGAIN) {
		client_give_up(opening->backend.client, call);
	} else if (record->otherwise != 0) {
		opening_end(opening, call, record->otherwise, NULL);
	}
}

void opening_inquired(struct opening *opening, const json_t *answer)
{
	const json_t *calls = json_object_get(answer, "calls");
	uint64_t pos =
		(uint64_t)json_integer_value(json_object_get(answer, "pos"));
	struct client_list *list = &opening->inquiries;

	for (struct client_list *link = list->next, *next; link != list;
	     link = next) {
		struct petal_client_call *call = client_call_of(link);
		const json_t *found =
			json_array_get(calls, opening_record(call)->next);

		next = link->next;
		if (opening_record(call)->is_asked && found != NULL)
			decide(opening, call, found, pos);
	}
	opening->is_due |= calls != NULL;
}
