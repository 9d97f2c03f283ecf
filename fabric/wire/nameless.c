/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/wire/nameless.h"

#include <errno.h>
#include <stdio.h>

#include "fabric/wire/ofi_rdm.h"

void petal_wire_set_nameless(struct petal_wire *wire)
{
	wire->is_nameless = true;
}

int petal_wire_spare_peer(struct petal_wire *wire, uint32_t *ret_peer)
{
	for (unsigned i = 1; i < PETAL_WIRE_PEER_MAX; i++) {
		wire->spare = wire->spare % (PETAL_WIRE_PEER_MAX - 1) + 1;
		if (wire->spare != wire->node &&
		    wire->current[wire->spare] == NULL &&
		    wire->coming[wire->spare] == NULL) {
			*ret_peer = wire->spare;
			return 0;
		}
	}
	return -EMLINK;
}

void petal_wire_set_peer_node(struct petal_wire *wire, uint32_t peer,
			      uint32_t node)
{
	wire->nodes[peer] = node;
}

uint32_t petal_wire_peer_node(const struct petal_wire *wire, uint32_t peer)
{
	return wire->nodes[peer];
}

static bool find_peer(const struct wire_link *link,
		      struct sockaddr_storage *ret_address)
{
	socklen_t socket_bytes = sizeof(*ret_address);
	size_t bytes = sizeof(*ret_address);

	if (link->rdm != NULL)
		return getpeername(link->rdm->sock_fd,
				   (struct sockaddr *)ret_address,
				   &socket_bytes) == 0;
	return fi_getpeer(link->ep, ret_address, &bytes) == 0;
}

void petal_wire_peer_address(const struct petal_wire *wire, uint32_t peer,
			     char *text, size_t size)
{
	const struct wire_link *link = wire->current[peer];
	struct sockaddr_storage address = { 0 };

	if (link != NULL && find_peer(link, &address))
		wire_address_format((struct sockaddr *)&address, text, size);
	else
		snprintf(text, size, "?");
}
