/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/fault.h"

#include <stdarg.h>
#include <stdio.h>

#define NAMES(name, status, type, code) { status, type, code },
const struct sqs_error_names sqs_errors[] = { { 200, "", "" },
					      SQS_ERRORS(NAMES) };

void sqs_fault_set(struct sqs_fault *fault, enum sqs_error error,
		   const char *format, ...)
{
	va_list arguments;

	fault->error = error;
	va_start(arguments, format);
	vsnprintf(fault->message, sizeof(fault->message), format, arguments);
	va_end(arguments);
	for (char *c = fault->message; *c != '\0'; c++)
		if (*c < ' ' || *c > '~')
			*c = '?';
}
