/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_COURIER_H
#define PETAL_FABRIC_FRONT_COURIER_H

#include <jansson.h>
#include <stdbool.h>

/**
 * DOC: courier - delivers the outbox of each shard that this node leads (fabric/log/outbox.h)
 *
 *                                       +--> bank.16: waiting sends --> parcel --> acknowledge
 *    outbox of bank --> take runs ------+
 *                                       +--> bank.32: waiting sends --> parcel --> acknowledge
 *
 * A run begins with the oldest message of its lane. Each target has one parcel in flight, and the
 * sends that arrive meanwhile share the next one. If a parcel fails, the courier releases all sends
 * for that target, and takes them again later. So no parcel skips a message, a target that is full
 * or closed delays no other, and a new map needs no further rule. It also releases sends that have
 * waited for half of their lease.
 *
 * A courier is an ordinary consumer, and has nothing to save. Two couriers of one shard only repeat
 * each other's parcels.
 */

struct front;

/*
 * Starts and stops couriers.
 * @shards: an object with the name of each shard that this node leads, and the map of its ring
 *
 * Return: false if a courier has found no memory or descriptor, so that the caller tries again.
 */
bool front_couriers_follow(struct front *front, json_t *shards);

#endif
