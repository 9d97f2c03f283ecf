/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REGISTRY_STORED_H
#define PETAL_FABRIC_REGISTRY_STORED_H

#include "fabric/registry/nodes.h"

/**
 * DOC: registry_stored - the list of nodes in the directory of a stopped node
 *
 * The list of a generation is in its base, and no entry of its log changes it (generation.h). So
 * an operator may give the nodes other addresses in the base of each member, without a majority.
 * The key keeps its version, and the members and their votes stay. So the logs still agree.
 *
 * A member without a directory fetches such a base like any other. The next change of the list
 * makes the addresses a part of the log.
 */

/**
 * petal_stored_read() - read the list with which a node would start
 * @dir: the directory of the node
 *
 * Return: 0; -ENOENT: there is no list, so that of petald.conf counts; -PETAL_ECORRUPT;
 * -PETAL_EVERSION; or the kernel's error.
 */
int petal_stored_read(const char *dir, struct petal_nodes *ret_list);

/**
 * petal_stored_write() - replace the list of petal_stored_read() by one with other addresses
 *
 * The caller holds the lock of DIR/registry. A crash leaves the old list or the new one.
 *
 * Return: 0, or an error of petal_stored_read() or petal_nodes_encode().
 */
int petal_stored_write(const char *dir, const struct petal_nodes *list);

/**
 * petal_stored_is_damaged() - whether registry_segments_check() refuses the log of a stopped node
 */
bool petal_stored_is_damaged(const char *dir);

#endif
