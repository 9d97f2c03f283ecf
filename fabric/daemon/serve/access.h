/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_ACCESS_H
#define PETAL_FABRIC_DAEMON_SERVE_ACCESS_H

#include "fabric/daemon/state.h"

/**
 * DOC: access - which users of this host may connect to petald
 *
 * The user of petald and root may, and so may the members of the group that the configuration
 * names. The kernel checks that by the modes of the socket and of its directory. petald checks it
 * once more, because somebody may have changed these modes.
 *
 *    without a group   DIR 0700, or as it is   DIR/petald.sock 0600
 *    with a group      DIR +x for the group    DIR/petald.sock 0660
 */

#define DAEMON_ACCESS_NONE ((gid_t)-1) /* no group */

/* Reads "group" of the configuration. A failure is one line. */
int daemon_access_find(struct daemon *d, const char *config);

/* Opens the new socket, which nobody listens at yet, to those who may connect. */
int daemon_access_open(const struct daemon *d, const char *path);

/* Whether the process at the other end may connect; otherwise a sentence in @ret_why. */
bool daemon_access_may(const struct daemon *d, int fd, char *ret_why,
		       size_t room);

#endif
