/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_HANDLE_H
#define PETAL_FABRIC_FRONT_SQS_HANDLE_H

#include "fabric/client.h"
#include "fabric/front/sqs/queue.h"

/*
 * A receipt handle is the end of the ring's name and a receipt of the client, in base64. Only the
 * ring can check a receipt.
 */

#define SQS_HANDLE_BYTES ((PETAL_RECEIPT_BYTES + 6) / 3 * 4 + 1)
/* A ring has one queue. */
#define SQS_QUEUE 1u

void sqs_handle_write(const struct sqs_queue *queue,
		      const struct petal_receipt *receipt,
		      char ret_handle[SQS_HANDLE_BYTES]);
/* Reads the ReceiptHandle of a request, or of an entry of a batch. */
bool sqs_handle_read(const struct sqs_queue *queue, const json_t *entry,
		     struct petal_receipt *ret_receipt,
		     struct sqs_fault *fault);

#endif
