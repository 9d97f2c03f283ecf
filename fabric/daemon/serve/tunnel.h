/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_SERVE_TUNNEL_H
#define PETAL_FABRIC_DAEMON_SERVE_TUNNEL_H

#include "fabric/daemon/state.h"

/* Reads the key relay_port. Logs a failure. */
int daemon_tunnel_find(struct daemon *d, const char *config);
/* Waits until the first relay listens, if this node has one. Logs a failure. */
int daemon_tunnel_await(struct daemon *d);
/*
 * Lets a program reach the gateway of another node through the relays, if both
 * nodes have one. @way is that of daemon_gateway_way(), and gets the key "relay".
 *
 * Return: 0, with the program's socket in @ret_fd, or -1 there if the program has
 * to use TCP; or a failure with a sentence in @message.
 */
int daemon_tunnel_way(struct daemon *d, uint32_t node, json_t *way, int *ret_fd,
		      char *message, size_t room);
/* Logs what the relay has reported. Restarts and failures get a line a minute each. */
void daemon_tunnel_step(struct daemon *d);
/* The state of the relay, or null. */
json_t *daemon_tunnel_json(const struct daemon *d);

#endif
