/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_GATEWAY_H
#define PETAL_FABRIC_DAEMON_SERVE_GATEWAY_H

#include "fabric/daemon/state.h"

/* Keeps what is needed to make passes. */
void daemon_gateway_seal(struct daemon *d, const uint8_t cluster[16],
			 const struct petal_keyring *keyring);
/*
 * Makes the address and the pass with which a program of this host reaches the
 * rings of another node. Return: 0, or a failure with a sentence in @message.
 */
int daemon_gateway_way(struct daemon *d, uint32_t node, json_t **ret_way,
		       char *message, size_t room);
/* The same for a later use, so the node may be down now. */
int daemon_gateway_spare(struct daemon *d, uint32_t node, json_t **ret_way,
			 char *message, size_t room);
/*
 * The ring's moved_fd, for a program that uses the ring at another host; -1: no
 * descriptor is left.
 */
int daemon_gateway_follow(struct daemon_ring *ring);
void daemon_gateway_close(struct daemon *d);

#endif
