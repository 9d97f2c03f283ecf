/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_FRONT_H
#define PETAL_FABRIC_DAEMON_SERVE_FRONT_H

#include "fabric/daemon/state.h"

/**
 * DOC: daemon_front - the two children by which petald serves other hosts
 *
 *    petald --+-- petal-front: all connections to "clients" (fabric/front/front.h)
 *             +-- petal-relay, if the node has a relay_port (fabric/router/relay.h)
 *
 * Both are processes of their own. So no byte of a client, and no missing byte, reaches petald's
 * loop. petald keeps their sockets, so callers wait while a child starts again. Both end with
 * petald.
 */

/* Becomes the relay if petald has started this program for that. Call it first in main(). */
void daemon_front_main(int argc, char **argv);

/* If the node has "clients": listens there, and starts the relay. Logs a failure. */
int daemon_front_open(struct daemon *d, const uint8_t cluster[16]);
/* Starts the children that are missing, and logs their news. Needs petald's socket. */
void daemon_front_step(struct daemon *d);
/* The descriptor with the tag DAEMON_TAG_CHILD and this index is readable. */
void daemon_front_ended(struct daemon *d, unsigned index);
/* Lets the front read its certificate again. */
void daemon_front_reload(struct daemon *d);

/* Whether a process is the front, or was the one before. */
bool daemon_front_is(const struct daemon *d, int pid);

/* The key "clients" of a node, as it is written; "": none. */
const char *daemon_front_address(const struct daemon *d, uint32_t node);

/* The objects "clients" and "front" of the status; JSON's null if the node has no front. */
json_t *daemon_front_clients_json(const struct daemon *d);
json_t *daemon_front_json(const struct daemon *d);

void daemon_front_close(struct daemon *d);

#endif
