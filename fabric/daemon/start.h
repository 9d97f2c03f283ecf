/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_START_H
#define PETAL_FABRIC_DAEMON_START_H

#include "fabric/daemon/state.h"

struct daemon_call {
	const char *config;
	int ready_fd;
	bool allow_same_host;
};

/* Opens everything that the loop needs. Logs a failure. */
int daemon_start_open(struct daemon *d, const struct daemon_call *call);

/* Closes everything, also after a failed start. */
void daemon_start_close(struct daemon *d);

#endif
