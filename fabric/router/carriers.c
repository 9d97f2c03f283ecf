/* SPDX-License-Identifier: Apache-2.0 */
/* The carriers of this build. The first one serves addresses without a prefix. */
#include "fabric/router/carrier.h"

#include <stddef.h>

#include "fabric/router/cxl_carrier.h"
#include "fabric/router/rdma.h"

const struct router_carrier *const router_carriers[] = {
	&router_tcp,
	&router_rdma,
	&router_cxl,
	NULL,
};
