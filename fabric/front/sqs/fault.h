/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_FAULT_H
#define PETAL_FABRIC_FRONT_SQS_FAULT_H

#include <stdbool.h>

/* The errors of SQS. Each X has a name, a status of HTTP, a type for JSON, and a code for Query. */

#define SQS_OLD "AWS.SimpleQueueService."

/* clang-format off */
#define SQS_ERRORS(X) \
	X(MALFORMED_QUERY, 400, "MalformedQueryString", "MalformedQueryString") \
	X(MALFORMED_JSON, 400, "SerializationException", "MalformedInput") \
	X(TOO_LONG, 413, "RequestEntityTooLarge", "RequestEntityTooLarge") \
	X(UNSIGNED, 403, "MissingAuthenticationToken", "MissingAuthenticationToken") \
	X(BAD_SIGNATURE, 400, "IncompleteSignature", "IncompleteSignature") \
	X(WRONG_SIGNATURE, 403, "SignatureDoesNotMatch", "SignatureDoesNotMatch") \
	X(EXPIRED, 400, "RequestExpired", "RequestExpired") \
	X(UNKNOWN_KEY, 403, "InvalidClientTokenId", "InvalidClientTokenId") \
	X(NO_TLS, 403, "InvalidSecurity", "InvalidSecurity") \
	X(DENIED, 403, "AccessDeniedException", "AccessDenied") \
	X(NO_ACTION, 404, "UnknownOperationException", "UnknownOperationException") \
	X(MISSING_ACTION, 400, "MissingAction", "MissingAction") \
	X(BAD_ACTION, 400, "InvalidAction", "InvalidAction") \
	X(MISSING, 400, "MissingRequiredParameterException", "MissingParameter") \
	X(BAD_VALUE, 400, "InvalidParameterValueException", "InvalidParameterValue") \
	X(BAD_ATTRIBUTE_NAME, 400, "InvalidAttributeName", "InvalidAttributeName") \
	X(BAD_ATTRIBUTE, 400, "InvalidAttributeValue", "InvalidAttributeValue") \
	X(BAD_CONTENTS, 400, "InvalidMessageContents", "InvalidMessageContents") \
	X(NO_QUEUE, 400, "QueueDoesNotExist", SQS_OLD "NonExistentQueue") \
	X(EXISTS, 400, "QueueNameExists", "QueueAlreadyExists") \
	X(BAD_RECEIPT, 404, "ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid") \
	X(NOT_IN_FLIGHT, 400, "MessageNotInflight", SQS_OLD "MessageNotInflight") \
	X(NOT_FOUND, 404, "ResourceNotFoundException", "ResourceNotFoundException") \
	X(EMPTY_BATCH, 400, "EmptyBatchRequest", SQS_OLD "EmptyBatchRequest") \
	X(MANY_ENTRIES, 400, "TooManyEntriesInBatchRequest", \
	  SQS_OLD "TooManyEntriesInBatchRequest") \
	X(SAME_IDS, 400, "BatchEntryIdsNotDistinct", SQS_OLD "BatchEntryIdsNotDistinct") \
	X(BAD_ID, 400, "InvalidBatchEntryId", SQS_OLD "InvalidBatchEntryId") \
	X(LONG_BATCH, 400, "BatchRequestTooLong", SQS_OLD "BatchRequestTooLong") \
	X(OVER_LIMIT, 403, "OverLimit", "OverLimit") \
	X(FULL, 503, "RequestThrottled", "RequestThrottled") \
	X(UNAVAILABLE, 503, "ServiceUnavailable", "ServiceUnavailable") \
	X(INTERNAL, 500, "InternalError", "InternalError")
/* clang-format on */

enum sqs_error {
	SQS_FINE,
#define SQS_ERROR_NAME(name, status, type, code) SQS_E_##name,
	SQS_ERRORS(SQS_ERROR_NAME)
#undef SQS_ERROR_NAME
};

struct sqs_error_names {
	unsigned status;
	const char *type, *code;
};

extern const struct sqs_error_names sqs_errors[];

struct sqs_fault {
	enum sqs_error error;
	char message[384]; /* printable ASCII */
};

/* Fills @fault. The message may quote any bytes of a request. */
__attribute__((format(printf, 3, 4))) void
sqs_fault_set(struct sqs_fault *fault, enum sqs_error error, const char *format,
	      ...);

/* Fills a fault and gives false, for the functions that return whether all is well. */
#define SQS_FAULT(fault, error, ...) \
	(sqs_fault_set(fault, SQS_E_##error, __VA_ARGS__), false)
#define SQS_NO_MEMORY(fault) \
	SQS_FAULT(fault, UNAVAILABLE, "The node lacks memory.")

#endif
