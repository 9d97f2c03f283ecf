/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/host/addresses.h"

#include <string.h>
#include <unistd.h>

#include "fabric/config/host.h"
#include "fabric/daemon/host/logging.h"

#define SAY_TRIES 60u /* of a second each, between two log lines */

static void resolve(const struct daemon *d, const char *key, char *address)
{
	char numeric[PETAL_HOST_ADDRESS_BYTES];

	for (unsigned tries = 0; petal_host_is_name(address); tries++) {
		const char *why = petal_host_resolve_own(
			address, d->node.config.allow_same_host, numeric);

		if (why == NULL) {
			strcpy(address, numeric);
			return;
		}
		if (tries % SAY_TRIES == 0)
			daemon_say(DAEMON_WARNING,
				   "this node waits for its own address, "
				   "%s = %s: %s",
				   key, address, why);
		sleep(1);
	}
}

void daemon_own_find(struct daemon *d)
{
	for (unsigned i = 0; i < d->node.config.node_count; i++) {
		if (d->node.config.nodes[i].member.node == d->node.config.self)
			d->own = d->node.config.nodes[i];
	}
	resolve(d, "fabric", d->own.member.address);
	resolve(d, "registry", d->own.registry);
	resolve(d, "clients", d->own.clients);
}
