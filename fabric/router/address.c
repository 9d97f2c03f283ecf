/* SPDX-License-Identifier: Apache-2.0 */
/* Addresses. */
#include "fabric/router/private.h"

#include <stdio.h>
#include <unistd.h>

static bool host_parse(struct router_place *place)
{
	int digits;

	place->port = PETAL_ROUTER_PORT;
	digits = net_address_parse(place->text, strlen(place->text),
				   &place->port, place->host);
	place->has_port = digits > 0;
	return digits >= 0 && digits <= 5;
}

int place_parse(const char *text, size_t length, struct router_place *ret_place)
{
	const char *rest = memmem(text, length, "://", 3);
	struct router_place place = { .carrier = rest ? NULL
						      : router_carriers[0] };
	size_t prefix = rest ? (size_t)(rest - text) : 0,
	       skipped = rest ? prefix + 3 : 0;
	char names[64] = "";

	for (size_t i = 0; rest && router_carriers[i]; i++) {
		const char *name = router_carriers[i]->name;

		if (strlen(name) == prefix && memcmp(name, text, prefix) == 0)
			place.carrier = router_carriers[i];
		snprintf(names + strlen(names), sizeof(names) - strlen(names),
			 "%s%s://", i ? " or " : "", name);
	}
	if (!place.carrier)
		return router_refuse(
			-EINVAL,
			"the address '%.*s' names no carrier: expected %s",
			(int)length, text, names);
	if (length - skipped < sizeof(place.text))
		memcpy(place.text, text + skipped, length - skipped);
	if (!place.text[0] || (place.carrier->has_hosts && !host_parse(&place)))
		return router_refuse(
			-EINVAL,
			"'%.*s' is no address: expected HOST or HOST:PORT, with "
			"an IPv6 address in brackets",
			(int)length, text);
	*ret_place = place;
	return 0;
}

void place_address(const struct petal_router *router,
		   const struct router_place *place,
		   struct router_address *ret_address)
{
	*ret_address = (struct router_address){
		.member = router->relay ? &router->relay->member : NULL,
		.text = place->text,
		.provider = router->provider,
		.node = router->node,
		.key = router->carrier_key,
		.flags = router->flags,
	};
}

int address_take(struct router_address *address, struct net_found found)
{
	memcpy(&address->socket, &found.address, sizeof(found.address));
	address->socket_bytes = found.address_bytes;
	return found.code;
}

int place_resolve(const struct router_place *place, int flags,
		  struct router_address *address)
{
	return address_take(address,
			    net_find(place->host, place->port, flags, 0));
}

void lookup_free(struct petal_router *router, int *lookup)
{
	if (*lookup) {
		router_unwatch(router, *lookup);
		close(*lookup);
	}
	*lookup = 0;
}
