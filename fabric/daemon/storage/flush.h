/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_STORAGE_FLUSH_H
#define PETAL_FABRIC_DAEMON_STORAGE_FLUSH_H

/**
 * daemon_flush_dir() - make the files of a node durable, before the node relies on them
 *
 * A directory that was just restored or copied may be only in the page cache. The node would vote
 * and acknowledge with files that a power cut takes away. The function flushes the files in @dir,
 * the whole registry, and the entry of @dir in its parent.
 *
 * Return: 0, or the error of a flush, which is logged.
 */
int daemon_flush_dir(const char *dir);

#endif
