/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>

#include "fabric/client/private.h"

int client_remote_open(struct petal_client *client,
		       const struct client_way *way,
		       struct client_backend **ret_backend)
{
	(void)way;
	(void)ret_backend;
	return client_fail(client, -EPROTONOSUPPORT,
			   "this library cannot reach a front");
}
