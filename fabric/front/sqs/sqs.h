/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_SQS_H
#define PETAL_FABRIC_FRONT_SQS_SQS_H

/*
 * The part of the front that speaks Amazon's SQS. It gets the requests of HTTP that no other
 * service has, in the front's loop. fabric/front/sqs/README.md has the design.
 */

struct front;
struct front_http;
struct front_parts;

/* Serves SQS until the process ends. @parts must stay valid. Return: 0, -ENOMEM or -ENOSPC. */
int sqs_open(struct front *front, const struct front_parts *parts,
	     struct front_http *http);

#endif
