/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_LOGGING_H
#define PETAL_FABRIC_REPLICA_CORE_LOGGING_H

#include "fabric/replica/core/state.h"

/* Logs a line. @format has no newline. */
void replica_say(const struct replica *d, enum daemon_level level,
		 const char *format, ...) __attribute__((format(printf, 3, 4)));

/*
 * Logs a refusal, at most once a minute for each kind. @format goes on after
 * "refused: ".
 */
void replica_refusals_say(struct replica *d, enum daemon_refusal kind,
			  const char *format, ...)
	__attribute__((format(printf, 3, 4)));

#endif
