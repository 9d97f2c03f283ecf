/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_NET_ADDRESS_H
#define PETAL_FABRIC_NET_ADDRESS_H

#include <netdb.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define NET_HOST_BYTES 256u

union net_address {
	struct sockaddr any;
	struct sockaddr_in four;
	struct sockaddr_in6 six;
};

/* The answer of the resolver. */
struct net_found {
	int code;     /* of getaddrinfo() */
	bool is_last; /* of the addresses of its name */
	union net_address address;
	socklen_t address_bytes;
	uint32_t count;
	union net_address first[16]; /* addresses of the name */
};

/*
 * Reads "HOST[:PORT]" or "[HOST][:PORT]". Without a port in the text, @port keeps its value.
 * Return: the number of the port's digits, or -EINVAL.
 */
int net_address_parse(const char *text, size_t length, uint16_t *port,
		      char ret_host[NET_HOST_BYTES]);
/* Writes an address in numbers, as HOST:PORT. */
void net_address_print(const struct sockaddr *address, char *to, size_t size);

/* getaddrinfo(3) for TCP. It may take seconds, unless @flags has AI_NUMERICHOST. */
int net_resolve(const char *host, uint16_t port, int flags,
		struct addrinfo **ret_list);
/* The same, and chooses the address number @turn. So each try can take the next one. */
struct net_found net_find(const char *host, uint16_t port, int flags,
			  uint32_t turn);

#endif
