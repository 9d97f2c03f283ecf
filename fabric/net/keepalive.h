/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_NET_KEEPALIVE_H
#define PETAL_FABRIC_NET_KEEPALIVE_H

/*
 * Sets TCP_NODELAY, and the times after which the kernel notices a peer that has vanished. An
 * argument of 0 leaves its option alone. @timeout_ms also limits the wait for an acknowledgement.
 */
void net_keep_alive(int fd, int idle_s, int interval_s, int probes,
		    int timeout_ms);

#endif
