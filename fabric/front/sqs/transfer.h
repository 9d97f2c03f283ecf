/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_TRANSFER_H
#define PETAL_FABRIC_FRONT_SQS_TRANSFER_H

#include "fabric/front/sqs/envelope.h"
#include "fabric/front/sqs/job.h"

/*
 * Moves a leased message of job->queue into another queue, for dead letters and for move tasks:
 *
 *    extend the lease --> put the copy --> acknowledge the message
 *
 * While the outcome of the copy is unknown, the transfer waits and renews the lease, so that nobody
 * makes another copy. A dead letter that would block its FIFO group meanwhile leaves the group
 * first, and waits in its next try, whose copy has the same id.
 *
 * Always true: the message is in at least one of the queues. If the front dies between the last two
 * calls it is in both, unless the other queue is a FIFO queue, which drops the second copy.
 */

/* If the front dies, the message returns after this time. */
#define SQS_TRANSFER_LEASE_NS SQS_SECONDS(10)

/* System attributes that clients do not get. */
#define SQS_HIDDEN "Petal"
#define SQS_RECEIVES SQS_HIDDEN "Receives" /* in earlier queues */
#define SQS_PARKED \
	SQS_HIDDEN \
	"Parked" /* the first name of a dead letter that has left its group */
#define SQS_UNSURE SQS_HIDDEN "Unsure" /* its first copy may have arrived */
#define SQS_SOURCE "DeadLetterQueueSourceArn"

/* A message as SQS sees it. */
struct sqs_letter {
	struct petal_client_message message;
	struct sqs_envelope envelope;
	struct sqs_text plain, base64;
};

/* Return: false with a fault. sqs_letter_close() is needed in both cases. */
bool sqs_letter_open(struct sqs_job *job,
		     const struct petal_client_message *stored,
		     struct sqs_letter *ret_letter);
void sqs_letter_close(struct sqs_letter *letter);
/* Return: a system attribute, or NULL. */
const char *sqs_letter_get(const struct sqs_letter *letter, const char *name);
/* A @value of NULL removes the attribute. */
void sqs_letter_set(struct sqs_letter *letter, const char *name,
		    const char *value);

/* Gives a message of job->queue back. @done may be NULL. */
void sqs_transfer_release(struct sqs_job *job,
			  const struct petal_receipt *receipt,
			  uint64_t after_ns, sqs_step *done);

/*
 * Moves a dead letter in the background. If that fails, the letter waits for a later try, and
 * holds up neither a slot nor its group. Calls @done once, maybe before it returns.
 */
void sqs_transfer_dead(struct sqs_job *job, struct sqs_letter *letter,
		       const struct sqs_queue *dead, sqs_step *done);

/*
 * Moves a message, or gives it back. Calls @done as above, with job->status set, and @waits each
 * second while the copy is under way.
 */
void sqs_transfer(struct sqs_job *job, const struct sqs_letter *letter,
		  const struct sqs_queue *to, sqs_step *waits, sqs_step *done);

#endif
