/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_FILES_H
#define PETAL_FABRIC_DAEMON_FILES_H

#include "fabric/daemon/state.h"

/* struct replica_files of fabric/replica/world.h, for the node's directory. */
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
