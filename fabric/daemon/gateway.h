/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_GATEWAY_H
#define PETAL_FABRIC_DAEMON_GATEWAY_H

#include "fabric/daemon/state.h"

/*
 * Starts the processes that serve programs of other hosts, if the configuration
 * has an address for them. They are forks, so call it while this process has no
 * secrets. A second call does nothing. Logs a failure.
 */
int daemon_gateway_open(struct daemon *d, const uint8_t cluster[16]);
void daemon_gateway_watch(struct daemon *d);
/* One of the gateway's processes has ended. */
void daemon_gateway_ended(struct daemon *d, unsigned minder);
/* Replaces the minders that have ended. */
void daemon_gateway_step(struct daemon *d);
/* Keeps what is needed to make tokens. */
void daemon_gateway_seal(struct daemon *d, const uint8_t cluster[16],
			 const struct petal_keyring *keyring);
/*
 * Makes the address and the token with which a program of this host reaches the
 * rings of another node. Return: 0, or a failure with a sentence in @message.
 */
int daemon_gateway_way(struct daemon *d, uint32_t node, json_t **ret_way,
		       char *message, size_t room);
/*
 * The ring's moved_fd, for a program that uses the ring at another host; -1: no
 * descriptor is left.
 */
int daemon_gateway_follow(struct daemon_ring *ring);
json_t *daemon_gateway_json(const struct daemon *d);
void daemon_gateway_close(struct daemon *d);

#endif
