/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/remote/line.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bench/method/nest.h"

#define DIAL_S 10

void rpc_address_move(struct rpc_address *address, uint16_t port)
{
	bool is_v6 = strchr(address->host, ':') != NULL;

	address->port = port;
	snprintf(address->text, sizeof(address->text), "%s%s%s:%u",
		 is_v6 ? "[" : "", address->host, is_v6 ? "]" : "", port);
}

static int address_from(const struct sockaddr *name, socklen_t size,
			struct rpc_address *address)
{
	static const char mapped[] = "::ffff:";
	char host[sizeof(address->host)], port[8];
	bool is_mapped;

	if (getnameinfo(name, size, host, sizeof(host), port, sizeof(port),
			NI_NUMERICHOST | NI_NUMERICSERV) != 0)
		return -EINVAL;
	is_mapped = strncmp(host, mapped, strlen(mapped)) == 0 &&
		    strchr(host, '.');
	snprintf(address->host, sizeof(address->host), "%s",
		 host + (is_mapped ? strlen(mapped) : 0));
	rpc_address_move(address, (uint16_t)strtoul(port, NULL, 10));
	return 0;
}

int rpc_address_of(int fd, bool of_peer, struct rpc_address *ret_address)
{
	struct sockaddr_storage storage;
	struct sockaddr *name = (struct sockaddr *)&storage;
	socklen_t size = sizeof(storage);

	if ((of_peer ? getpeername(fd, name, &size)
		     : getsockname(fd, name, &size)) < 0)
		return -errno;
	return address_from(name, size, ret_address);
}

int rpc_address_parse(const char *text, struct rpc_address *ret_address,
		      const char **ret_why)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	char copy[300], *host = copy, *rest;
	uint64_t port = RPC_PORT;
	struct addrinfo *found;
	int err;

	*ret_why = "expected HOST, HOST:PORT or [HOST]:PORT";
	if (snprintf(copy, sizeof(copy), "%s", text) >= (int)sizeof(copy))
		return -EINVAL;
	rest = *copy == '[' ? strchr(++host, ']') : copy;
	if (!rest)
		return -EINVAL;
	if (host != copy)
		*rest++ = '\0';
	else
		rest = strchrnul(copy, ':');
	if (*rest == ':') {
		*rest++ = '\0';
		if (!rpc_line_numbers(&rest, UINT16_MAX - 1, &port, 1))
			return -EINVAL;
	}
	if (!*host || (rest && *rest))
		return -EINVAL;
	err = getaddrinfo(host, NULL, &hints, &found);
	if (err != 0) {
		*ret_why = gai_strerror(err);
		return -EHOSTUNREACH;
	}
	err = address_from(found->ai_addr, found->ai_addrlen, ret_address);
	freeaddrinfo(found);
	if (err == 0)
		rpc_address_move(ret_address, (uint16_t)port);
	return err;
}

static int open_socket(const struct rpc_address *address, bool listens)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM,
					.ai_flags = AI_NUMERICHOST };
	struct timeval patience = { .tv_sec = DIAL_S };
	struct addrinfo *found;
	int fd, err = 0, on = 1;
	char port[8];

	snprintf(port, sizeof(port), "%u", address->port);
	if (getaddrinfo(address->host, port, &hints, &found) != 0)
		return -EINVAL;
	fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	/* An accepted socket inherits TCP_NODELAY. */
	if (fd < 0 ||
	    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) < 0 ||
	    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) < 0 ||
	    (listens ? bind(fd, found->ai_addr, found->ai_addrlen) < 0 ||
			       listen(fd, 64) < 0
		     : setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience,
				  sizeof(patience)) < 0 ||
			       connect(fd, found->ai_addr, found->ai_addrlen) <
				       0))
		err = errno == EINPROGRESS ? -ETIMEDOUT : -errno;
	freeaddrinfo(found);
	if (err < 0 && fd >= 0)
		close(fd);
	return err < 0 ? err : fd;
}

int rpc_listen(const struct rpc_address *address)
{
	return open_socket(address, true);
}

int rpc_dial(const struct rpc_address *address)
{
	return open_socket(address, false);
}

int rpc_accept(int listener)
{
	int fd;

	do
		fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
	while (fd < 0 && errno == ECONNABORTED);
	return fd < 0 ? -errno : fd;
}

int rpc_poll(int fd, short events, uint64_t deadline_ns)
{
	struct pollfd one = { .fd = fd, .events = events };
	uint64_t now_ns = petal_clock_now_ns();
	struct timespec left = petal_clock_timespec(
		deadline_ns > now_ns ? deadline_ns - now_ns : 0);
	int ready = ppoll(
		&one, 1, deadline_ns == PETAL_CLOCK_NEVER ? NULL : &left, NULL);

	return ready < 0 ? -errno : ready == 0;
}

static bool is_printable(char c)
{
	return c >= ' ' && c <= '~';
}

int rpc_line_say(int fd, const char *format, ...)
{
	char line[RPC_LINE_BYTES];
	size_t length;
	va_list args;

	va_start(args, format);
	vsnprintf(line, sizeof(line) - 1, format, args);
	va_end(args);
	for (length = 0; line[length]; length++)
		if (!is_printable(line[length]))
			line[length] = '?';
	line[length++] = '\n';
	/* A peer that reads its answers never fills the socket. */
	return send(fd, line, length, MSG_NOSIGNAL | MSG_DONTWAIT) ==
			       (ssize_t)length
		       ? 0
		       : -ECONNRESET;
}

int rpc_line_hear(int fd, uint64_t deadline_ns, char line[RPC_LINE_BYTES])
{
	for (size_t used = 0; used < RPC_LINE_BYTES;) {
		int err = petal_nest_stopped()
				  ? -EINTR
				  : rpc_poll(fd, POLLIN, deadline_ns);
		ssize_t got;
		char *end;

		if (err != 0)
			return err < 0 ? err : -ETIMEDOUT;
		got = recv(fd, line + used, RPC_LINE_BYTES - used, MSG_PEEK);
		end = got > 0 ? memchr(line + used, '\n', (size_t)got) : NULL;
		if (got > 0)
			got = recv(fd, line + used,
				   end ? (size_t)(end + 1 - line) - used
				       : (size_t)got,
				   0);
		if (got <= 0)
			return -ECONNRESET;
		for (; got > 0 && line + used != end; got--)
			if (!is_printable(line[used++]))
				return -EPROTO;
		if (end) {
			*end = '\0';
			return 0;
		}
	}
	return -EPROTO;
}

void rpc_line_proof(const uint8_t *key, const char *line,
		    char proof[RPC_PROOF_BYTES])
{
	uint8_t mac[crypto_auth_BYTES];

	crypto_auth(mac, (const uint8_t *)line, strlen(line), key);
	sodium_bin2hex(proof, RPC_PROOF_BYTES, mac, sizeof(mac));
}

bool rpc_line_numbers(char **at, uint64_t max, uint64_t *numbers,
		      unsigned count)
{
	for (unsigned i = 0; i < count; i++) {
		const char *word = strsep(at, " ");

		if (!word || !*word || word[strspn(word, "0123456789")] ||
		    strlen(word) > 19)
			return false;
		numbers[i] = strtoull(word, NULL, 10);
		if (numbers[i] > max)
			return false;
	}
	return true;
}
