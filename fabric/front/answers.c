/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/answers.h"

#include <stdlib.h>

#include "actors/durable/format.h"
#include "actors/durable/store.h"
#include "fabric/client/core/private.h"
#include "fabric/front/rights.h"

void front_answers_follow(struct front_answers *answers, const json_t *rights,
			  const char *name, const struct client_ring *ring)
{
	answers->rights = rights;
	answers->ring = name;
	answers->queue = 0;
	answers->is_worker = false;
	if (front_rights_allow(rights, FRONT_TAKE, name, NULL))
		return;
	for (uint32_t i = 0; i < ring->queue_count; i++) {
		if (strcmp(ring->names[i], STORE_ANSWERS) == 0)
			answers->queue = i + 1;
		else if (strcmp(ring->names[i], STORE_DEAD) != 0)
			answers->is_worker |= front_rights_allow(
				rights, FRONT_TAKE, name, ring->names[i]);
	}
	answers->is_worker &=
		front_rights_allow(rights, FRONT_PUT, name, STORE_DEAD);
}

void front_answers_fini(struct front_answers *answers)
{
	free(answers->read);
}

/* A caller deletes in the order of its reads, so the search nearly always ends at once. */
static bool has_read(struct front_answers *answers, uint64_t key)
{
	for (uint32_t n = 0;
	     answers->read != NULL && key != 0 && n < FRONT_ANSWERS_READ; n++) {
		uint32_t at = (answers->next_deleted + n) % FRONT_ANSWERS_READ;

		if (answers->read[at] == key) {
			answers->next_deleted = at + 1;
			return true;
		}
	}
	return false;
}

bool front_answers_allow(struct front_answers *answers,
			 const struct petal_client_call *call)
{
	if (answers->queue == 0)
		return true;
	if (call->verb == PETAL_CLIENT_SCAN)
		return call->queue != answers->queue;
	for (uint32_t i = 0; !answers->is_worker && i < call->output_count;
	     i++) {
		const struct petal_output *output = &call->outputs[i];

		if (petal_output_queue(output) == answers->queue &&
		    output->queue != answers->queue &&
		    (output->queue != (answers->queue | PETAL_STATE_DELETE) ||
		     !has_read(answers, output->key)))
			return false;
	}
	return true;
}

static bool is_claim(const struct petal_client_message *value,
		     struct durable_claim *ret_claim)
{
	return value != NULL &&
	       durable_claim_read(value->key, value->state, value->state_length,
				  ret_claim);
}

static bool may_see(const struct front_answers *answers,
		    const struct durable_claim *claim)
{
	return front_rights_allow(answers->rights, FRONT_PUT | FRONT_TAKE,
				  answers->ring, claim->kind);
}

enum front_answer front_answers_judge(const struct front_answers *answers,
				      const struct petal_client_message *value)
{
	const uint8_t *bytes = value->state;
	struct durable_claim claim;
	uint32_t text = 0;

	if (is_claim(value, &claim))
		return may_see(answers, &claim) ? FRONT_ANSWER_SHOWN
						: FRONT_ANSWER_HIDDEN;
	if (value->state_length >= DURABLE_ANSWER_HEAD_BYTES &&
	    bytes[0] == DURABLE_ANSWER_MAGIC)
		return FRONT_ANSWER_UNDECIDED;
	while (text < value->state_length && bytes[text] >= ' ')
		text++;
	return answers->is_worker || text == value->state_length
		       ? FRONT_ANSWER_SHOWN
		       : FRONT_ANSWER_HIDDEN;
}

uint64_t front_answers_claim_key(const struct petal_client_message *value,
				 bool is_apart)
{
	return is_apart ? durable_claim_key_of_apart(value->key)
			: durable_claim_key(value->key);
}

bool front_answers_decide(struct front_answers *answers,
			  const struct petal_client_message *value,
			  const struct petal_client_message *claim,
			  bool is_apart)
{
	struct durable_claim stored;
	bool is_claimed = is_claim(claim, &stored);

	if (is_claimed && !may_see(answers, &stored))
		return false;
	if (answers->is_worker || (is_claimed && !is_apart))
		return true;
	if (answers->read == NULL)
		answers->read = calloc(FRONT_ANSWERS_READ, sizeof(uint64_t));
	if (answers->read != NULL)
		answers->read[answers->next_read++ % FRONT_ANSWERS_READ] =
			value->key;
	return true;
}
