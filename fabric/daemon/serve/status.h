/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_STATUS_H
#define PETAL_FABRIC_DAEMON_SERVE_STATUS_H

#include "fabric/daemon/state.h"

/*
 * petald(8) describes all keys. @asked_ns: when the primaries on other nodes were asked for their
 * views (replica/core/views.h); 0: they were not.
 */
json_t *daemon_status_json(struct daemon *d, const json_t *request,
			   uint64_t asked_ns);
void daemon_status_add_rings(struct daemon *d, const json_t *request,
			     uint64_t asked_ns, json_t *answer);

/* For another node, in one message each: this node without its lists, and a part of a ring. */
json_t *daemon_status_node(const struct daemon *d);
json_t *daemon_status_ring(struct daemon *d, struct daemon_ring *ring,
			   unsigned first_queue);

/* How long the messages of a ring's queues wait, and are worked on. */
json_t *daemon_status_times(const struct daemon *d,
			    const struct daemon_ring *ring);

#endif
