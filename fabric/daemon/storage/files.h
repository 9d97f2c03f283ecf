/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_STORAGE_FILES_H
#define PETAL_FABRIC_DAEMON_STORAGE_FILES_H

#include "fabric/daemon/state.h"

/**
 * DOC: files - the small files of the node's directory
 *
 * A write to a hung disk or a frozen file system blocks. So once the loop runs, a thread makes each
 * change, and the call returns -EINPROGRESS. The caller repeats it until it gets the result. A call
 * with other bytes begins a new change when the one before has ended.
 *
 * Threads: the loop's thread calls these functions.
 */

/* Changes a file, and waits for the disk. It may run in any thread. */
typedef int daemon_files_work(struct replica *node, const char *name,
			      const void *bytes, size_t length);

/* Calls @work with a copy of the bytes. Return: -EINPROGRESS, or its result. */
int daemon_files_change(struct replica *node, daemon_files_work *work,
			const char *name, const void *bytes, size_t length);

/* Waits for all changes but that of daemon_files_begin(), whose caller has its own limit. */
void daemon_files_close(struct daemon *d);

/* struct replica_files of fabric/replica/core/world.h, for the node's directory. */
int daemon_files_read(struct replica *node, const char *name, void *bytes,
		      size_t room);
int daemon_files_replace(struct replica *node, const char *name,
			 const void *bytes, size_t length);
int daemon_files_begin(struct replica *node, const char *name,
		       const void *bytes, size_t length);
int daemon_files_end(struct replica *node);
int daemon_files_remove(struct replica *node, const char *name);
void daemon_files_jot(struct replica *node, const char *name, const void *bytes,
		      size_t length, bool is_durable);

/* A restore may write over the existing files. Each lineage is a new file, so that shows, too. */
bool daemon_files_are_overwritten(const struct replica *node);

#endif
