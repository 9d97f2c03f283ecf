/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_SIGNATURE_H
#define PETAL_FABRIC_FRONT_SQS_SIGNATURE_H

#include "fabric/front/sqs/request.h"

/*
 * Amazon's signature of version 4, in the header Authorization or in the query of a presigned URL.
 * The signature must cover the body, the header Host, and X-Amz-Target if the request has it. All
 * functions are pure.
 */

#define SQS_SKEW_S 900u
#define SQS_REGION_BYTES 64u
#define SQS_SIGNATURE_BYTES 65u

struct sqs_signature {
	char key_id[129];
	char region[SQS_REGION_BYTES];
	char time[17]; /* such as 20150830T123600Z */
	char headers[1024]; /* the names of the signed headers, with ; between them */
	char hex[SQS_SIGNATURE_BYTES];
	bool is_for_sts; /* the scope names that service, and not SQS */
	uint64_t time_s; /* since 1970 */
	uint64_t expires_s; /* how long a presigned URL is valid; 0: not presigned */
};

/* The call does not need the body. Return: false with a fault. */
bool sqs_signature_parse(const struct front_http_request *http,
			 struct sqs_signature *ret_signature,
			 struct sqs_fault *fault);

/* Computes the right value of signature->hex. Return: false with a fault. */
bool sqs_signature_make(const struct sqs_signature *signature,
			const struct front_http_request *http,
			const char *secret, char ret_hex[SQS_SIGNATURE_BYTES],
			struct sqs_fault *fault);

/* @now_s: seconds since 1970. Return: false with a fault. */
bool sqs_signature_check(const struct sqs_signature *signature,
			 const struct front_http_request *http,
			 const char *secret, uint64_t now_s,
			 struct sqs_fault *fault);

#endif
