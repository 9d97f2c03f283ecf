/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_HOST_H
#define PETAL_FABRIC_CONFIG_HOST_H

#include <netinet/in.h>
#include <stdbool.h>
#include <sys/socket.h>

/**
 * DOC: host - which host an address belongs to
 *
 * Addresses are written as in a configuration: "10.0.0.1:7101" or "[::1]:7101".
 * Two addresses with the same number belong to one host, whatever the port and
 * the spelling. All loopback addresses (127.0.0.0/8 and ::1) belong to this
 * host. A host may have several addresses, and these functions cannot know
 * that. So nodes also tell each other on which host they run, when they connect
 * (fabric/replica/cluster/peers.c).
 *
 * An address may have a host name instead of numbers: "b.example.org:7101". The first three
 * functions take only numbers. fabric/config/names.h looks up names without waiting.
 */

/* Room for an address with its port, as in topology/member.h. */
#define PETAL_HOST_ADDRESS_BYTES 64u

/**
 * petal_host_of() - read the host's part of an address
 * @ret_host: an IPv4 address in its IPv6 form
 *
 * Return: 0, or -EINVAL. The port is not checked.
 */
int petal_host_of(const char *address, struct in6_addr *ret_host);

/**
 * petal_host_address() - convert an address for the kernel
 *
 * Return: 0; -EINVAL, also if the port is not valid.
 */
int petal_host_address(const char *address,
		       struct sockaddr_storage *ret_address);

bool petal_host_same(const struct in6_addr *one, const struct in6_addr *other);

/**
 * petal_host_is_name() - whether an address is a host name and a port, which may be 0
 */
bool petal_host_is_name(const char *address);

/**
 * petal_host_check() - check an address with numbers or with a name
 *
 * Return: 0; -EINVAL, also for port 0.
 */
int petal_host_check(const char *address);

/**
 * petal_host_alike() - whether two addresses have the same numbers or the same name
 */
bool petal_host_alike(const char *one, const char *other);

/**
 * petal_host_is_loopback() - whether an address has loopback numbers, or the name "localhost"
 */
bool petal_host_is_loopback(const char *address);

/**
 * petal_host_join() - write the host of one address with the port of another one
 * @port: an address, or only its end, such as ":7101"
 *
 * Return: whether both have a colon, and the result has room.
 */
bool petal_host_join(const char *host, const char *port,
		     char ret_address[PETAL_HOST_ADDRESS_BYTES]);

/**
 * petal_host_resolve() - replace the name in an address by numbers, and wait for the resolver
 * @address: is copied if it has no name
 * @is_own: take only an address of this host, to listen there
 *
 * All hosts must choose the same one of several addresses. So a loopback address comes last, IPv4
 * comes before IPv6, and the lowest number comes first.
 *
 * Return: 0; -EINVAL; -ENXIO: the resolver has no address for the name; -EADDRNOTAVAIL: this host
 * has none of the addresses.
 */
int petal_host_resolve(const char *address, bool is_own,
		       char ret_numeric[PETAL_HOST_ADDRESS_BYTES]);

/**
 * petal_host_resolve_own() - like petal_host_resolve(), for the address at which a node listens
 * @is_trial: all nodes may run on this host, so any name may have a loopback address
 *
 * Return: NULL, or why the name cannot be used, as a part of a sentence.
 */
const char *petal_host_resolve_own(const char *address, bool is_trial,
				   char ret_numeric[PETAL_HOST_ADDRESS_BYTES]);

#endif
