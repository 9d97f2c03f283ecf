/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/local/ports.h"

#include <arpa/inet.h>
#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fabric/auth/roster.h"
#include "topology/member.h"

#define PORT_FIRST 16384u
#define PORT_COUNT 16384u
#define PORT_TRIES 100u

int cli_ports_host(const char *text, char ret_host[CLI_PORTS_HOST_BYTES])
{
	uint8_t address[sizeof(struct in6_addr)];
	char named[PETAL_HOST_ADDRESS_BYTES];

	snprintf(named, sizeof(named), "%s:0", text);
	if (inet_pton(AF_INET, text, address) == 1 ||
	    (strlen(text) < CLI_PORTS_HOST_BYTES && petal_host_is_name(named)))
		snprintf(ret_host, CLI_PORTS_HOST_BYTES, "%s", text);
	else if (inet_pton(AF_INET6, text, address) == 1)
		snprintf(ret_host, CLI_PORTS_HOST_BYTES, "[%s]", text);
	else
		return -EINVAL;
	return 0;
}

bool cli_ports_is_name(const char *text)
{
	return petal_roster_is_name(text) && text[0] != '.' &&
	       strlen(text) < PETAL_MEMBER_NAME_BYTES;
}

bool cli_ports_is_loopback(const char *host)
{
	char address[PETAL_HOST_ADDRESS_BYTES];

	snprintf(address, sizeof(address), "%s:0", host);
	return petal_host_is_loopback(address);
}

/* The port stays taken until the socket is closed. */
static int take_port(in_addr_t host, int *ret_fd, uint16_t *ret_port)
{
	struct sockaddr_in address = { .sin_family = AF_INET };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	*ret_fd = fd;
	address.sin_addr.s_addr = host;
	for (unsigned i = 0; i < PORT_TRIES && fd >= 0; i++) {
		*ret_port = (uint16_t)(PORT_FIRST +
				       randombytes_uniform(PORT_COUNT));
		address.sin_port = htons(*ret_port);
		if (bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0)
			return 0;
	}
	return -errno;
}

int cli_ports_choose(in_addr_t host, uint16_t *ret_ports, unsigned count)
{
	int held[CLI_PORTS_MAX], err = 0;
	unsigned taken = 0;

	/* All sockets stay open until the end, so that no port comes twice. */
	while (err == 0 && taken < count) {
		err = take_port(host, &held[taken], &ret_ports[taken]);
		taken++;
	}
	while (taken-- > 0) {
		if (held[taken] >= 0)
			close(held[taken]);
	}
	return err;
}
