/* SPDX-License-Identifier: Apache-2.0 */
/* The carriers of this build. The first one serves addresses without a prefix. */
#include "fabric/router/carrier.h"

#include <stddef.h>

const struct router_carrier *const router_carriers[] = {
	&router_tcp,
	NULL,
};
