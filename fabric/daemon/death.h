/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_DEATH_H
#define PETAL_FABRIC_DAEMON_DEATH_H

#include "fabric/log/log.h"

/**
 * DOC: death - the kernel marks the logs of a node that dies
 *
 * The other members begin a failover as soon as the connections of a killed primary end. They do
 * not wait for its tenure (fabric/protocol/replication/leader_lease.h). So the takers of the dead
 * primary must stop before that, and they should not need a system call to know.
 *
 * Likewise, a primary that has mapped a backup's log must not count it after the backup's death.
 *
 * Each such log is therefore an entry in the robust list of petald's main thread
 * (set_robust_list(2)). When the thread dies, the kernel sets a bit in each entry. It does so
 * before it closes the first descriptor. See petal_log_is_orphaned().
 *
 * The links of the list lie in the rings, where programs can write. Only the kernel follows them,
 * so a damaged link cannot harm petald. The takers of the rings behind it then stop when the
 * tenure ends. All takers do so if the kernel has no robust lists.
 *
 * The list replaces that of the C library, so the main thread must lock no robust mutex.
 * Threads: only the main thread.
 */

/** daemon_death_watch() - let the kernel mark this log when petald dies. Return: whether it can. */
bool daemon_death_watch(struct petal_log_marks *marks);

/** daemon_death_unwatch() - undo daemon_death_watch(), before the log is closed */
void daemon_death_unwatch(const struct petal_log_marks *marks);

#endif
