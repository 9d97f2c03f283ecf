/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/registry/proxy.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

/* A side is not read while so many of its bytes wait. */
#define BACKLOG_BYTES (64u << 10)

enum { OUTER, INNER, SIDES };

enum stage {
	SHAKING,
	OPEN,
	OUTER_ENDED,
	INNER_ENDED,
};

struct registry_proxy {
	LIST_ENTRY(registry_proxy) link;
	enum stage stage;
	struct tls_psk *psk;
	struct net_bytes to_inner, from_inner; /* plaintext */
	int fds[SIDES];
	int events[SIDES];
	uv_poll_t polls[SIDES];
	unsigned handles; /* of @polls that are open */
};

static void proxy_free(struct registry_proxy *proxy)
{
	for (unsigned i = 0; i < SIDES; i++) {
		if (proxy->fds[i] >= 0)
			close(proxy->fds[i]);
	}
	tls_psk_close(proxy->psk);
	bytes_free(&proxy->to_inner);
	bytes_free(&proxy->from_inner);
	free(proxy);
}

static void handle_closed(uv_handle_t *handle)
{
	struct registry_proxy *proxy = handle->data;

	if (--proxy->handles == 0)
		proxy_free(proxy);
}

static void proxy_close(struct registry_proxy *proxy)
{
	LIST_REMOVE(proxy, link);
	for (unsigned i = 0; i < proxy->handles; i++)
		uv_close((uv_handle_t *)&proxy->polls[i], handle_closed);
	if (proxy->handles == 0)
		proxy_free(proxy);
}

/* The next four functions return whether the proxy goes on. */

static bool read_inner(struct registry_proxy *proxy)
{
	uint8_t *to = bytes_reserve(&proxy->from_inner, BACKLOG_BYTES);
	ssize_t n;

	if (to == NULL)
		return false;
	n = recv(proxy->fds[INNER], to, BACKLOG_BYTES, MSG_DONTWAIT);
	if (n > 0)
		proxy->from_inner.end += (size_t)n;
	if (n > 0 || (n < 0 && (errno == EAGAIN || errno == EINTR)))
		return true;
	if (proxy->stage != OPEN)
		return false;
	proxy->stage = INNER_ENDED;
	return true;
}

static bool read_outer(struct registry_proxy *proxy)
{
	if (tls_psk_receive(proxy->psk, proxy->fds[OUTER]) == 0)
		return true;
	if (proxy->stage != OPEN)
		return false;
	proxy->stage = OUTER_ENDED;
	return true;
}

static bool convert(struct registry_proxy *proxy)
{
	struct tls_stream *stream = &proxy->psk->stream;
	int code;

	if (proxy->stage == SHAKING) {
		code = tls_psk_shake(proxy->psk);
		if (code != 0)
			return code > 0;
		proxy->stage = OPEN;
	}
	code = tls_stream_unseal(stream, &proxy->to_inner, false);
	return (code == 0 || code == GNUTLS_E_AGAIN) &&
	       tls_stream_seal(stream, &proxy->from_inner, SIZE_MAX) == 0;
}

static bool write_both(struct registry_proxy *proxy)
{
	struct net_bytes *plain = &proxy->to_inner;

	if (proxy->stage != INNER_ENDED && bytes_used(plain) > 0) {
		ssize_t n = send(proxy->fds[INNER], plain->at + plain->begin,
				 bytes_used(plain),
				 MSG_DONTWAIT | MSG_NOSIGNAL);

		if (n < 0 && errno != EAGAIN && errno != EINTR)
			return false;
		bytes_drop(plain, n > 0 ? (size_t)n : 0);
	}
	if (proxy->stage == OUTER_ENDED)
		return bytes_used(plain) > 0;
	return tls_psk_send(proxy->psk, proxy->fds[OUTER]) == 0 &&
	       (proxy->stage != INNER_ENDED ||
		bytes_used(&proxy->psk->stream.out) > 0);
}

static void ready_cb(uv_poll_t *poll, int status, int events);

static void watch(struct registry_proxy *proxy)
{
	const size_t unsent[SIDES] = { bytes_used(&proxy->psk->stream.out),
				       bytes_used(&proxy->to_inner) };

	for (unsigned i = 0; i < SIDES; i++) {
		int events = unsent[i] > 0 ? UV_WRITABLE : 0;

		if (proxy->stage <= OPEN && unsent[1 - i] < BACKLOG_BYTES)
			events |= UV_READABLE;
		if (proxy->stage == (i == OUTER ? OUTER_ENDED : INNER_ENDED))
			events = 0;
		if (events != proxy->events[i])
			uv_poll_start(&proxy->polls[i], events, ready_cb);
		proxy->events[i] = events;
	}
}

static void ready_cb(uv_poll_t *poll, int status, int events)
{
	struct registry_proxy *proxy = poll->data;
	bool goes_on = status == 0;

	if (goes_on && (events & UV_READABLE) && proxy->stage <= OPEN)
		goes_on = poll == &proxy->polls[OUTER] ? read_outer(proxy)
						       : read_inner(proxy);
	if (goes_on && convert(proxy) && write_both(proxy))
		watch(proxy);
	else
		proxy_close(proxy);
}

int registry_proxy_open(struct registry_proxies *proxies, uv_loop_t *loop,
			int fd, bool is_caller,
			const uint8_t key[TLS_PSK_KEY_BYTES])
{
	struct registry_proxy *proxy = calloc(1, sizeof(*proxy));
	int pair[2];

	if (proxy == NULL ||
	    socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0,
		       pair) < 0) {
		free(proxy);
		return -ENOMEM;
	}
	LIST_INSERT_HEAD(proxies, proxy, link);
	proxy->fds[INNER] = pair[0];
	proxy->fds[OUTER] = fcntl(fd, F_DUPFD_CLOEXEC, 3);
	proxy->psk = tls_psk_open(is_caller, key);
	for (unsigned i = 0;
	     i < SIDES && proxy->fds[i] >= 0 &&
	     !uv_poll_init(loop, &proxy->polls[i], proxy->fds[i]);
	     i++)
		proxy->polls[proxy->handles++].data = proxy;
	if (proxy->handles < SIDES || proxy->psk == NULL || !convert(proxy)) {
		proxy_close(proxy);
		close(pair[1]);
		return -ENOMEM;
	}
	watch(proxy);
	return pair[1];
}

void registry_proxies_close(struct registry_proxies *proxies)
{
	while (!LIST_EMPTY(proxies))
		proxy_close(LIST_FIRST(proxies));
}
