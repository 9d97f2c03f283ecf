/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/host.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "fabric/net/address.h"

/* Where an IPv4 address begins in its IPv6 form. */
#define MAPPED_FIRST 12
#define DIGITS "0123456789"
#define NAME_BYTES \
	DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_."

int petal_host_of(const char *address, struct in6_addr *ret_host)
{
	static const uint8_t mapped[MAPPED_FIRST] = { [10] = 0xff, 0xff };
	const char *colon = strrchr(address, ':');
	char text[INET6_ADDRSTRLEN + 2];
	size_t length;

	if (colon == NULL || (size_t)(colon - address) >= sizeof(text))
		return -EINVAL;
	length = (size_t)(colon - address);
	memcpy(text, address, length);
	text[length] = '\0';
	memcpy(ret_host->s6_addr, mapped, sizeof(mapped));
	if (inet_pton(AF_INET, text, ret_host->s6_addr + MAPPED_FIRST) == 1)
		return 0;
	if (length < 2 || text[0] != '[' || text[length - 1] != ']')
		return -EINVAL;
	text[length - 1] = '\0';
	return inet_pton(AF_INET6, text + 1, ret_host) == 1 ? 0 : -EINVAL;
}

/* Returns -1 if the address has no valid port. */
static int port_of(const char *address)
{
	char host[NET_HOST_BYTES];
	uint16_t port = 0;

	return net_address_parse(address, strlen(address), &port, host) > 0
		       ? port
		       : -1;
}

int petal_host_address(const char *address,
		       struct sockaddr_storage *ret_address)
{
	struct sockaddr_storage storage = { 0 };
	struct sockaddr_in *in4 = (void *)&storage;
	struct sockaddr_in6 *in6 = (void *)&storage;
	struct in6_addr host;
	int port = port_of(address);

	if (petal_host_of(address, &host) < 0 || port <= 0)
		return -EINVAL;
	if (address[0] == '[') {
		in6->sin6_family = AF_INET6;
		in6->sin6_port = htons((uint16_t)port);
		in6->sin6_addr = host;
	} else {
		in4->sin_family = AF_INET;
		in4->sin_port = htons((uint16_t)port);
		memcpy(&in4->sin_addr, host.s6_addr + MAPPED_FIRST,
		       sizeof(in4->sin_addr));
	}
	*ret_address = storage;
	return 0;
}

static bool is_loopback(const struct in6_addr *host)
{
	return IN6_IS_ADDR_LOOPBACK(host) ||
	       (IN6_IS_ADDR_V4MAPPED(host) &&
		host->s6_addr[MAPPED_FIRST] == 127);
}

bool petal_host_same(const struct in6_addr *one, const struct in6_addr *other)
{
	return IN6_ARE_ADDR_EQUAL(one, other) ||
	       (is_loopback(one) && is_loopback(other));
}

/* Names. */

bool petal_host_is_name(const char *address)
{
	size_t length = strspn(address, NAME_BYTES);

	/* A mistyped number, such as 10.0.0.300, is no name. */
	return strspn(address, DIGITS ".") < length && address[0] != '.' &&
	       address[0] != '-' && address[length] == ':' &&
	       strlen(address) < PETAL_HOST_ADDRESS_BYTES &&
	       port_of(address) >= 0;
}

int petal_host_check(const char *address)
{
	char numeric[PETAL_HOST_ADDRESS_BYTES];
	struct sockaddr_storage storage;

	if (petal_host_is_name(address) &&
	    petal_host_join("127.0.0.1:", address, numeric))
		address = numeric;
	return petal_host_address(address, &storage);
}

bool petal_host_is_loopback(const char *address)
{
	struct in6_addr host;

	return petal_host_of(address, &host) == 0
		       ? is_loopback(&host)
		       : strncasecmp(address, "localhost:", 10) == 0;
}

bool petal_host_alike(const char *one, const char *other)
{
	struct in6_addr host, other_host;

	if (petal_host_is_loopback(one) && petal_host_is_loopback(other))
		return true;
	if (petal_host_is_name(one))
		return strncasecmp(one, other, strcspn(one, ":") + 1) == 0;
	return petal_host_of(one, &host) == 0 &&
	       petal_host_of(other, &other_host) == 0 &&
	       petal_host_same(&host, &other_host);
}

bool petal_host_join(const char *host, const char *port,
		     char ret_address[PETAL_HOST_ADDRESS_BYTES])
{
	const char *end = strrchr(host, ':'), *colon = strrchr(port, ':');

	return end != NULL && colon != NULL &&
	       snprintf(ret_address, PETAL_HOST_ADDRESS_BYTES, "%.*s%s",
			(int)(end - host), host,
			colon) < (int)PETAL_HOST_ADDRESS_BYTES;
}

/* An answer of the resolver. The choice is the lowest one, byte by byte. */
struct answer {
	bool is_loopback;
	bool is_v6;
	struct in6_addr host;
};

static bool read_answer(const struct addrinfo *info, struct answer *ret_answer)
{
	const struct sockaddr_in *in4 = (const void *)info->ai_addr;
	const struct sockaddr_in6 *in6 = (const void *)info->ai_addr;

	memset(ret_answer, 0, sizeof(*ret_answer));
	ret_answer->is_v6 = info->ai_family == AF_INET6;
	if (ret_answer->is_v6) {
		ret_answer->host = in6->sin6_addr;
	} else {
		memset(ret_answer->host.s6_addr + MAPPED_FIRST - 2, 0xff, 2);
		memcpy(ret_answer->host.s6_addr + MAPPED_FIRST, &in4->sin_addr,
		       sizeof(in4->sin_addr));
	}
	ret_answer->is_loopback = is_loopback(&ret_answer->host);
	/* Such an address means nothing without its interface. */
	return !IN6_IS_ADDR_LINKLOCAL(&ret_answer->host);
}

static bool is_here(const struct addrinfo *info)
{
	int fd = socket(info->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	bool is_bound = fd >= 0 &&
			bind(fd, info->ai_addr, info->ai_addrlen) == 0;

	if (fd >= 0)
		close(fd);
	return is_bound;
}

static int choose(const struct addrinfo *list, bool is_own,
		  struct answer *ret_answer)
{
	struct answer answer;
	int err = -ENXIO;

	for (; list != NULL; list = list->ai_next) {
		if (!read_answer(list, &answer) ||
		    (err == 0 &&
		     memcmp(&answer, ret_answer, sizeof(answer)) >= 0))
			continue;
		if (!is_own || is_here(list)) {
			*ret_answer = answer;
			err = 0;
		} else if (err != 0) {
			err = -EADDRNOTAVAIL;
		}
	}
	return err;
}

int petal_host_resolve(const char *address, bool is_own,
		       char ret_numeric[PETAL_HOST_ADDRESS_BYTES])
{
	char name[PETAL_HOST_ADDRESS_BYTES], numbers[INET6_ADDRSTRLEN];
	struct answer answer = { 0 };
	struct addrinfo *list;
	int err;

	if (!petal_host_is_name(address))
		return petal_host_of(address, &answer.host) == 0 &&
				       petal_host_join(address, address,
						       ret_numeric)
			       ? 0
			       : -EINVAL;
	snprintf(name, sizeof(name), "%.*s", (int)strcspn(address, ":"),
		 address);
	if (net_resolve(name, 0, 0, &list) != 0)
		return -ENXIO;
	err = choose(list, is_own, &answer);
	freeaddrinfo(list);
	if (err < 0)
		return err;
	inet_ntop(answer.is_v6 ? AF_INET6 : AF_INET,
		  answer.host.s6_addr + (answer.is_v6 ? 0 : MAPPED_FIRST),
		  numbers, sizeof(numbers));
	snprintf(name, sizeof(name), answer.is_v6 ? "[%s]:" : "%s:", numbers);
	return petal_host_join(name, address, ret_numeric) ? 0 : -EINVAL;
}

const char *petal_host_resolve_own(const char *address, bool is_trial,
				   char ret_numeric[PETAL_HOST_ADDRESS_BYTES])
{
	int err = petal_host_resolve(address, true, ret_numeric);

	if (err == -EADDRNOTAVAIL)
		return "the name belongs to no address of this host";
	if (err < 0)
		return "the resolver has no address for the name";
	/* Debian gives the host's own name the address 127.0.1.1. */
	if (!is_trial && !petal_host_is_loopback(address) &&
	    petal_host_is_loopback(ret_numeric))
		return "the name has only a loopback address, which other "
		       "hosts cannot reach: correct /etc/hosts";
	return NULL;
}
