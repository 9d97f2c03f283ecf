/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_SEALING_H
#define PETAL_FABRIC_FRONT_SQS_SEALING_H

#include "fabric/front/sqs/envelope.h"
#include "fabric/front/sqs/job.h"

/*
 * Encryption at rest (SqsManagedSseEnabled). The front seals a whole envelope as fabric/secret.h
 * does, with the key file "sqs_key" of petald.conf. Rings and journals have only the ciphertext.
 *
 * Always true: a front never stores plaintext in a sealed queue, never stores a sealed message as
 * plaintext in another queue, and never gives a client a message that it could not open.
 *
 * All queues seal for the ring name "sqs", because a restore gives a queue's ring a new name.
 *
 * Rejected: the vaults of client keys. Nodes without key pairs keep their seeds in the data
 * directory.
 */

#define SQS_SSE "SqsManagedSseEnabled"
/* In the value of a queue that has been sealed at some time. */
#define SQS_WAS_SEALED "was_sealed"

/* Whether the queue @value seals its new messages. */
bool sqs_sealing_is_on(const json_t *value);

/* Whether this node has the keys of the cluster (keyfile.h), or no queue needs one. */
bool sqs_sealing_is_ready(const struct sqs_jobs *jobs);

/* Seals the new queue @value if its creator has not chosen, and the cluster can do that. */
void sqs_sealing_default(const struct sqs_jobs *jobs, json_t *value);

/* Return: false after it has answered that the request's attributes ask for the impossible. */
bool sqs_sealing_allow(struct sqs_job *job, const json_t *value);

/*
 * A take counts as a receive, so a node must not take what it cannot open.
 * Return: false with a fault, if this node may lack a key for job->queue.
 */
bool sqs_sealing_can_take(struct sqs_job *job);

/* The same, but it answers with the fault. */
bool sqs_sealing_admit(struct sqs_job *job);

/* Return: false if it has answered, or will run the job again when its key may be in use. */
bool sqs_sealing_admit_send(struct sqs_job *job);

/* Adds an envelope to @text as @queue stores it. Without a key, it sets text->has_failed. */
void sqs_sealing_write(struct sqs_jobs *jobs, const struct sqs_queue *queue,
		       const struct sqs_envelope *envelope,
		       struct sqs_text *text);

/* Whether the bytes begin like a message that a front has sealed. */
bool sqs_sealing_is_sealed(const void *bytes, size_t length);

/*
 * If @message is sealed, points its bytes to the plaintext in the empty text @plain.
 * Return: false with a fault, if the message is sealed and cannot be opened here.
 */
bool sqs_sealing_read(struct sqs_jobs *jobs,
		      struct petal_client_message *message,
		      struct sqs_text *plain, struct sqs_fault *fault);

#endif
