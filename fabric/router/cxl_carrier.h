/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_CXL_CARRIER_H
#define PETAL_ROUTER_CXL_CARRIER_H

#include "fabric/router/carrier.h"

/**
 * DOC: cxl_carrier - the streams of cxl.h in a DAX device or a file
 *
 * An address is the name of the other router and an absolute path, such as "n2/dev/dax0.0". An
 * offset may follow, such as "@20M". It is a multiple of 10 MiB, which is more than a pair uses, so
 * two pairs either have the same memory or do not overlap. cxl.h detects the first case.
 *
 * The router whose name sorts first is side 0. It holds a lock on the first byte of the pair's
 * memory, and side 1 on the second. These locks exclude only processes of the same host.
 *
 * If another host has written this side's board last, listen() waits for PETAL_CXL_WATCH_NS.
 */

extern const struct router_carrier router_cxl;

#endif
