/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_POLICY_H
#define PETAL_FABRIC_FRONT_SQS_POLICY_H

#include <jansson.h>

#include "fabric/front/sqs/fault.h"

/*
 * AddPermission and RemovePermission change the attribute Policy in the @value of a queue. The
 * policy is only stored. Both functions are pure. Return: false with a fault.
 */

bool sqs_policy_add(json_t *value, const char *arn, const json_t *request,
		    struct sqs_fault *fault);
bool sqs_policy_remove(json_t *value, const json_t *request,
		       struct sqs_fault *fault);

#endif
