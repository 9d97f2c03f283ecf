/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_ANSWERS_H
#define PETAL_FABRIC_FRONT_ANSWERS_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fabric/client.h"

/**
 * DOC: answers - what the right "take" allows in the queue of the answers of durable actors
 *
 * All kinds of a ring share that queue. So a key that may not take the whole ring has less there:
 *
 *    list     never
 *    read     an answer with a claim (actors/durable/claim.h), only if the key may put or take
 *             that kind. Other answers have random keys, which only their askers know. A caller
 *             also reads marks, which are empty or name a method, and a worker all other values
 *    write    a caller only deletes answers that its connection has read, and that no id needs
 *
 * A worker's key may take another queue, and put dead letters. Fronts are not told which queues
 * are kinds.
 */

struct client_ring;

#define FRONT_ANSWERS_READ \
	4096u /* more answers than these that await their deletion expire */

/* For one connection. Zeros mean no limits. */
struct front_answers {
	const json_t *rights;
	const char *ring;
	uint32_t queue; /* 0: the limits apply to none */
	bool is_worker;
	/* The keys of the last answers that it may delete, as a ring; 0 is a free place. */
	uint64_t *read;
	uint32_t next_read, next_deleted;
};

enum front_answer {
	FRONT_ANSWER_SHOWN,
	FRONT_ANSWER_HIDDEN,
	FRONT_ANSWER_UNDECIDED, /* it depends on the value of front_answers_claim_key() */
};

/* Call it after each change of the ring's queues. @rights and @name stay the caller's. */
void front_answers_follow(struct front_answers *answers, const json_t *rights,
			  const char *name, const struct client_ring *ring);
void front_answers_fini(struct front_answers *answers);

/* Whether the call may begin, as far as the queue is concerned. */
bool front_answers_allow(struct front_answers *answers,
			 const struct petal_client_call *call);

/* Judges a value that a read has found. */
enum front_answer front_answers_judge(const struct front_answers *answers,
				      const struct petal_client_message *value);
/* @is_apart: take the value for the answer to an id, and not for the id itself. */
uint64_t front_answers_claim_key(const struct petal_client_message *value,
				 bool is_apart);
/* Returns whether an undecided value is shown. @claim: NULL if there is none. */
bool front_answers_decide(struct front_answers *answers,
			  const struct petal_client_message *value,
			  const struct petal_client_message *claim,
			  bool is_apart);

#endif
