/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_RDMA_H
#define PETAL_ROUTER_RDMA_H

#include "fabric/router/carrier.h"

/**
 * DOC: rdma - the carrier that moves bytes by one-sided writes
 *
 * Each stream is one connection of a nameless wire (fabric/wire/nameless.h), with one tunnel
 * (tunnel.h). A reader that stops fills only its own tunnel. A frame of the kind 0
 * has bytes, and a frame of the kind 1 says that its sender has closed the stream.
 *
 * For a member of a cluster, the wire's tokens prove both nodes by their keyrings. A stream ends
 * within two seconds after the other node's key is revoked.
 *
 * The carrier is a part of libpetalith-fabric, which needs libfabric. A router has only the
 * stand-in router_rdma, which loads that library for the first address of this carrier.
 */

#define ROUTER_RDMA_NAME "rdma"

extern const struct router_carrier router_rdma;
extern const struct router_carrier petal_rdma_carrier;

#endif
