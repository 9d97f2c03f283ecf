/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/core/sequence.h"

#include "fabric/client/core/state.h"
#include "shm/clock.h"

#define AGE_MAX_NS (UINT64_C(1) << 62)

static struct client_sequence *sequence_of(struct petal_client *client,
					   const struct petal_client_call *call)
{
	return &client->names.sequences[call->receipt_count > 0];
}

/* Returns the second word of the origin that the call's sequence has now. */
static uint64_t origin_of(struct petal_client *client,
			  const struct petal_client_call *call)
{
	return client->settings.origin[1] +
	       2 * sequence_of(client, call)->generation +
	       (call->receipt_count > 0);
}

static uint64_t *word_of(struct client_sequence *sequence, uint64_t number)
{
	return &sequence->in_flight[number % CLIENT_NAMES_WINDOW / 64];
}

static uint64_t bit_of(uint64_t number)
{
	return UINT64_C(1) << number % 64;
}

/* The time may lie before this host's boot, so it wraps around. */
void client_name_begin(struct petal_client_call *call)
{
	uint64_t age_ns = call->for_ns < AGE_MAX_NS ? call->for_ns : AGE_MAX_NS;

	call->for_ns = 0;
	if (age_ns == 0 || !frame_is_named(frame_name_of(call)))
		return;
	call->for_ns = (petal_clock_now_ns() - age_ns) | 1;
	client_state(call)->is_doubtful = true;
}

uint64_t client_name_age_ns(const struct petal_client_call *call,
			    uint64_t now_ns)
{
	if (call->for_ns == 0)
		return 0;
	return (int64_t)(now_ns - call->for_ns) > 0 ? now_ns - call->for_ns : 1;
}

void client_name_give(struct petal_client *client,
		      struct petal_client_call *call)
{
	struct client_sequence *sequence = sequence_of(client, call);

	if (frame_is_named(frame_name_of(call)))
		return;
	if (sequence->next - sequence->floor == CLIENT_NAMES_WINDOW ||
	    sequence->next == UINT32_MAX) {
		sequence->generation++;
		sequence->floor = sequence->next = 0;
	}
	*word_of(sequence, sequence->next) |= bit_of(sequence->next);
	*frame_name_of(call) = (struct frame_name){
		.origin = { client->settings.origin[0],
			    origin_of(client, call) },
		.number = sequence->next++,
		.floor = sequence->floor,
	};
	client_state(call)->has_own_name = true;
}

bool client_name_peek(struct petal_client *client,
		      struct petal_client_call *call)
{
	const struct client_sequence *puts = &client->names.sequences[0];
	const uint64_t *origin = client->settings.origin;

	*frame_name_of(call) = (struct frame_name){
		.origin = { origin[0], origin[1] + 2 * puts->generation },
		.number = puts->next,
		.floor = puts->next,
	};
	return puts->floor == puts->next && puts->next < UINT32_MAX;
}

void client_name_skip(struct petal_client *client)
{
	struct client_sequence *puts = &client->names.sequences[0];

	puts->floor = ++puts->next;
}

uint64_t client_name_send(struct petal_client *client,
			  struct petal_client_call *call, uint64_t now_ns)
{
	uint64_t age_ns = client_name_age_ns(call, now_ns);

	if (age_ns == 0)
		call->for_ns = now_ns;
	client_name_give(client, call);
	return age_ns;
}

void client_name_end(struct petal_client *client,
		     struct petal_client_call *call)
{
	struct client_sequence *sequence = sequence_of(client, call);
	struct frame_name *name = frame_name_of(call);

	call->for_ns = 0;
	if (!client_state(call)->has_own_name)
		return;
	if (name->origin[1] == origin_of(client, call))
		*word_of(sequence, name->number) &= ~bit_of(name->number);
	while (sequence->floor < sequence->next &&
	       (*word_of(sequence, sequence->floor) &
		bit_of(sequence->floor)) == 0)
		sequence->floor++;
	*name = (struct frame_name){ 0 };
}
