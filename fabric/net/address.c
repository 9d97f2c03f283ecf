/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/net/address.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

int net_address_parse(const char *text, size_t length, uint16_t *port,
		      char ret_host[NET_HOST_BYTES])
{
	const char *end = text + length, *name = text, *name_end, *rest;
	unsigned number = 0;

	if (length > 0 && text[0] == '[') {
		name_end = memchr(++name, ']', length - 1);
		if (!name_end)
			return -EINVAL;
		rest = name_end + 1;
	} else {
		name_end = memchr(text, ':', length);
		rest = name_end = name_end ? name_end : end;
	}
	if (name == name_end || (size_t)(name_end - name) >= NET_HOST_BYTES ||
	    (rest < end && (*rest++ != ':' || rest == end)))
		return -EINVAL;
	for (const char *at = rest; at < end; at++) {
		number = 10 * number + (unsigned)(*at - '0');
		if (*at < '0' || *at > '9' || number > UINT16_MAX)
			return -EINVAL;
	}
	*port = rest < end ? (uint16_t)number : *port;
	*(char *)mempcpy(ret_host, name, (size_t)(name_end - name)) = '\0';
	return (int)(end - rest);
}

void net_address_print(const struct sockaddr *address, char *to, size_t size)
{
	bool is_six = address->sa_family == AF_INET6;
	char host[128] = "?", port[8] = "?";

	getnameinfo(address,
		    is_six ? sizeof(struct sockaddr_in6)
			   : sizeof(struct sockaddr_in),
		    host, sizeof(host), port, sizeof(port),
		    NI_NUMERICHOST | NI_NUMERICSERV);
	snprintf(to, size, is_six ? "[%s]:%s" : "%s:%s", host, port);
}

int net_resolve(const char *host, uint16_t port, int flags,
		struct addrinfo **ret_list)
{
	const struct addrinfo hints = { .ai_flags = flags | AI_NUMERICSERV,
					.ai_socktype = SOCK_STREAM };
	char service[8];

	snprintf(service, sizeof(service), "%u", port);
	return getaddrinfo(host, service, &hints, ret_list);
}

struct net_found net_find(const char *host, uint16_t port, int flags,
			  uint32_t turn)
{
	struct addrinfo *list, *one;
	struct net_found found;
	uint32_t count = 0;

	/* A lookup sends the padding, too. */
	memset(&found, 0, sizeof(found));
	found.code = net_resolve(host, port, flags, &list);
	if (found.code != 0)
		return found;
	one = list;
	do {
		if (count++ < sizeof(found.first) / sizeof(found.first[0]))
			memcpy(&found.first[found.count++], one->ai_addr,
			       one->ai_addrlen);
	} while ((one = one->ai_next));
	for (one = list, turn %= count; turn > 0 && one->ai_next; turn--)
		one = one->ai_next;
	found.is_last = one->ai_next == NULL;
	found.address_bytes = one->ai_addrlen;
	memcpy(&found.address, one->ai_addr, one->ai_addrlen);
	freeaddrinfo(list);
	return found;
}
