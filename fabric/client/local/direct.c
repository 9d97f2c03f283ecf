/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/local/direct.h"

#include "fabric/client/local/backend.h"
#include "fabric/log/states.h"
#include "fabric/ring/private.h"
#include "shm/clock.h"

struct awaited {
	const struct petal_ring *ring;
	const struct petal_u64 *level_pos;
	uint64_t pos;
};

static enum client_sight look(void *context)
{
	const struct awaited *awaited = context;

	/* [MARK] The outcomes before this position can be read. */
	if (petal_load(awaited->level_pos, PETAL_ACQUIRE(MARK)) >= awaited->pos)
		return CLIENT_SEES_NEWS;
	return ring_has_lane(awaited->ring) ? CLIENT_SEES_LANE
					    : CLIENT_SEES_NOTHING;
}

static bool is_single_put(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_FORWARD && call->flags == 0 &&
	       call->receipt_count == 0 && call->output_count == 1 &&
	       call->outputs != NULL &&
	       (unsigned)call->level < PETAL_LEVEL_COUNT;
}

/* Whether a step would publish this output at once. */
static bool is_usual(const struct opening *opening,
		     const struct petal_output *output, uint64_t now_ns)
{
	const struct petal_log *log = &opening->ring.log;

	return opening->shard.outbox == 0 &&
	       opening_has_queue(opening, output->queue) &&
	       !petal_states_has(log, output->queue) &&
	       output->length <= petal_ring_length_max(&opening->ring) &&
	       (output->id == 0 ||
		log->geometry.queues[output->queue - 1].known_ids != 0) &&
	       petal_log_hands_out(log, now_ns);
}

static int publish(struct opening *opening, struct petal_client_call *call,
		   struct petal_ring_ticket *ret_ticket)
{
	const struct client_name_trailer trailer = client_name_trailer(call);

	opening->ring.waits_for = call->level;
	return petal_ring_pass_with(&opening->ring, NULL, 0, call->outputs, 1,
				    &trailer, sizeof(trailer), 0, 0,
				    ret_ticket);
}

enum client_direct client_direct_put(struct petal_client *client,
				     struct petal_client_call *call)
{
	struct petal_ring_ticket ticket;
	struct opening *opening;
	struct awaited awaited;
	uint64_t now_ns;

	if (!is_single_put(call))
		return CLIENT_DIRECT_NONE;
	now_ns = petal_clock_now_ns();
	opening = client_begin_direct(client, call, now_ns);
	if (opening == NULL || !is_usual(opening, call->outputs, now_ns) ||
	    !client_name_peek(client, call) ||
	    publish(opening, call, &ticket) < 0)
		return CLIENT_DIRECT_NONE;
	awaited = (struct awaited){
		&opening->ring,
		&opening->ring.log.marks
			 ->level_pos[ring_awaited(&opening->ring, call->level)],
		ticket.end_pos,
	};
	if (client_spin(client, &opening->ring,
			&(struct client_wait){ .look = look,
					       .context = &awaited,
					       .due_ns = call->deadline_ns,
					       .has_records = true }) &&
	    petal_ring_outcome(&opening->ring, ticket.sequence, &call->lsn) ==
		    0) {
		client_name_skip(client);
		call->result = 0;
		return CLIENT_DIRECT_DONE;
	}
	client_adopt(client, call);
	client_name_give(client, call);
	opening_adopt(opening, call, &ticket);
	return CLIENT_DIRECT_PUBLISHED;
}
