/* SPDX-License-Identifier: Apache-2.0 */
/* The carrier TCP. The kernel's keep-alive finds a dead host, because a busy router is silent. */
#include "fabric/router/carrier.h"

#include <errno.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <unistd.h>

#include "fabric/net/address.h"
#include "fabric/net/keepalive.h"
#include "shm/kernel/descriptor.h"

#define IDLE_S 6
#define PROBE_S 2
#define SILENCE_MS 12000
#define REBOOT_SILENCE_MS 1000
/* Nagle's algorithm delays the end of a burst by up to one round trip. */
#define COALESCE_TRIP_US 250

static void option_set(int fd, int level, int name, int value)
{
	setsockopt(fd, level, name, &value, sizeof(value));
}

/* Takes the descriptor, also after an error. */
static int stream_make(int fd, const struct sockaddr_storage *address,
		       struct router_stream **ret_stream)
{
	struct router_stream *stream = calloc(1, sizeof(*stream));

	if (!stream) {
		close(fd);
		return -ENOMEM;
	}
	net_keep_alive(fd, IDLE_S, PROBE_S, 0, SILENCE_MS);
	net_address_print((const struct sockaddr *)address, stream->address,
			  sizeof(stream->address));
	stream->carrier = &router_tcp;
	stream->fd = fd;
	*ret_stream = stream;
	return 0;
}

static int socket_open(const struct router_address *address)
{
	return petal_descriptor_raise(
		socket(address->socket.ss_family,
		       SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
}

static int socket_fail(int fd)
{
	int err = -errno;

	close(fd);
	return err;
}

static int tcp_listen(const struct router_address *address,
		      struct router_stream **ret_listener,
		      char why[ROUTER_WHY_BYTES])
{
	struct sockaddr_storage own = { 0 };
	socklen_t bytes = sizeof(own);
	int fd = socket_open(address);

	why[0] = '\0';
	if (fd < 0)
		return fd;
	option_set(fd, SOL_SOCKET, SO_REUSEADDR, 1);
	if (bind(fd, (const struct sockaddr *)&address->socket,
		 address->socket_bytes) ||
	    listen(fd, SOMAXCONN) ||
	    getsockname(fd, (struct sockaddr *)&own, &bytes))
		return socket_fail(fd);
	return stream_make(fd, &own, ret_listener);
}

static int tcp_dial(const struct router_address *address,
		    struct router_stream **ret_stream,
		    char why[ROUTER_WHY_BYTES])
{
	int fd = socket_open(address);

	why[0] = '\0';
	if (fd < 0)
		return fd;
	/* The port that the kernel chooses for us must not keep a router from listening at it. */
	option_set(fd, SOL_SOCKET, SO_REUSEADDR, 1);
	if (connect(fd, (const struct sockaddr *)&address->socket,
		    address->socket_bytes) &&
	    errno != EINPROGRESS)
		return socket_fail(fd);
	return stream_make(fd, &address->socket, ret_stream);
}

static int tcp_accept(struct router_stream *listener,
		      struct router_stream **ret_stream)
{
	struct sockaddr_storage other = { 0 };
	socklen_t bytes = sizeof(other);
	int fd = petal_descriptor_raise(
		accept4(listener->fd, (struct sockaddr *)&other, &bytes,
			SOCK_NONBLOCK | SOCK_CLOEXEC));

	return fd < 0 ? fd : stream_make(fd, &other, ret_stream);
}

static ssize_t tcp_send(struct router_stream *stream, const struct iovec *parts,
			int count)
{
	const struct msghdr message = { .msg_iov = (struct iovec *)parts,
					.msg_iovlen = (size_t)count };
	ssize_t length = count == 1
				 ? send(stream->fd, parts->iov_base,
					parts->iov_len, MSG_NOSIGNAL)
				 : sendmsg(stream->fd, &message, MSG_NOSIGNAL);

	/* The peer may have said why it has closed, so receive() reports this end. */
	if (length < 0 && (errno == EPIPE || errno == ECONNRESET))
		return -EAGAIN;
	return length < 0 ? -errno : length;
}

static ssize_t tcp_receive(struct router_stream *stream, void *bytes,
			   size_t length)
{
	ssize_t got = recv(stream->fd, bytes, length, 0);

	return got < 0 ? -errno : got;
}

/* The kernel's timeout begins anew with the first send after the host's death. */
static bool tcp_is_dead(struct router_stream *stream, bool is_likely)
{
	uint32_t silence_ms = is_likely ? REBOOT_SILENCE_MS : SILENCE_MS;
	struct tcp_info info;
	socklen_t bytes = sizeof(info);

	return getsockopt(stream->fd, IPPROTO_TCP, TCP_INFO, &info, &bytes) ==
		       0 &&
	       (info.tcpi_retransmits || info.tcpi_probes) &&
	       info.tcpi_last_ack_recv >= silence_ms &&
	       info.tcpi_last_data_recv >= silence_ms;
}

static bool tcp_coalesce(struct router_stream *stream, bool is_on)
{
	struct tcp_info info = { .tcpi_min_rtt = UINT32_MAX };
	socklen_t bytes = sizeof(info);

	if (is_on &&
	    (getsockopt(stream->fd, IPPROTO_TCP, TCP_INFO, &info, &bytes) ||
	     info.tcpi_min_rtt > COALESCE_TRIP_US))
		return false;
	option_set(stream->fd, IPPROTO_TCP, TCP_NODELAY, !is_on);
	return is_on;
}

static void tcp_close(struct router_stream *stream, int reason)
{
	(void)reason;
	close(stream->fd);
	free(stream);
}

const struct router_carrier router_tcp = {
	.name = "tcp",
	.has_hosts = true,
	.listen = tcp_listen,
	.dial = tcp_dial,
	.accept = tcp_accept,
	.send = tcp_send,
	.receive = tcp_receive,
	.is_dead = tcp_is_dead,
	.coalesce = tcp_coalesce,
	.close = tcp_close,
};
