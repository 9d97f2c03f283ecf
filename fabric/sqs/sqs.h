/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_SQS_SQS_H
#define PETAL_FABRIC_SQS_SQS_H

#include <stdbool.h>

/*
 * The part of the front that speaks Amazon's SQS. It runs in the front's loop, where it watches its
 * own descriptors and sets its own timers. fabric/sqs/README.md has the design.
 */

struct front;
struct sqs;

/* Call this function when the front's keys are open. Return: 0, or a negative error. */
int sqs_open(struct front *front, struct sqs **ret_sqs);

/*
 * Serve a new connection, from which nobody has read yet. The call owns @fd, also if it fails.
 * @is_tls: the first byte begins a handshake of TLS.
 */
void sqs_adopt(struct sqs *sqs, int fd, bool is_tls);

/*
 * Send the answers that are ready. The front calls this function in each round, after it has
 * stepped its clients. Return: true if the call has begun new work, so the front must not sleep.
 */
bool sqs_step(struct sqs *sqs);

/* End all connections. Call this function before the front closes its rings. @sqs may be NULL. */
void sqs_close(struct sqs *sqs);

#endif
