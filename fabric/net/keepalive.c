/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/net/keepalive.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

void net_keep_alive(int fd, int idle_s, int interval_s, int probes,
		    int timeout_ms)
{
	const int options[][3] = {
		{ IPPROTO_TCP, TCP_NODELAY, 1 },
		{ SOL_SOCKET, SO_KEEPALIVE, 1 },
		{ IPPROTO_TCP, TCP_KEEPIDLE, idle_s },
		{ IPPROTO_TCP, TCP_KEEPINTVL, interval_s },
		{ IPPROTO_TCP, TCP_KEEPCNT, probes },
		{ IPPROTO_TCP, TCP_USER_TIMEOUT, timeout_ms },
	};

	/* These fail on other kinds of sockets, which do not need them. */
	for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
		if (options[i][2] != 0)
			setsockopt(fd, options[i][0], options[i][1],
				   &options[i][2], sizeof(int));
	}
}
