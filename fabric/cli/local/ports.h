/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_LOCAL_PORTS_H
#define PETAL_FABRIC_CLI_LOCAL_PORTS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>

#include "fabric/config/host.h"

#define CLI_PORTS_MAX 192u

/* The ports of a node that has a host of its own. */
#define CLI_PORT_FABRIC 7101u
#define CLI_PORT_REGISTRY 7201u
#define CLI_PORT_CLIENTS 7301u

/* Room for a host, so that a colon and a port still fit into an address. */
#define CLI_PORTS_HOST_BYTES (PETAL_HOST_ADDRESS_BYTES - 6)

/* The valid texts of the next two functions, for messages. */
#define CLI_PORTS_HOST_EXPECTED \
	"an address such as 10.0.0.1, or a host name of at most 57 bytes, without a port"
#define CLI_PORTS_NAME_EXPECTED "1 to 31 letters, digits, '-', '_' or '.'"

/**
 * cli_ports_host() - read the address or the name of a host, without a port
 * @ret_host: as it stands before a port: 10.0.0.1, [2001:db8::1] or a.example.org
 *
 * Return: 0; -EINVAL.
 */
int cli_ports_host(const char *text, char ret_host[CLI_PORTS_HOST_BYTES]);

/** cli_ports_is_name() - whether a text may be the name of a node, and so of its files */
bool cli_ports_is_name(const char *text);

/** cli_ports_is_loopback() - whether a host of cli_ports_host() is a loopback address */
bool cli_ports_is_loopback(const char *host);

/**
 * cli_ports_choose() - find free TCP ports at an address of this host, all different
 * @host: in network order
 * @count: up to CLI_PORTS_MAX
 *
 * The ports have to be free whenever a petald starts again. So they are below 32768, where the
 * ports begin that the kernel lends to programs that connect (ip_local_port_range in ip(7)).
 *
 * Return: 0, or the kernel's error.
 */
int cli_ports_choose(in_addr_t host, uint16_t *ret_ports, unsigned count);

#endif
