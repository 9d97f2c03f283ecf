/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REGISTRY_IDENTITY_H
#define PETAL_FABRIC_REGISTRY_IDENTITY_H

#include "fabric/registry/registry.h"

/**
 * DOC: registry_identity - the file that says to which member a directory belongs
 *
 * The registry and petal doctor judge DIR/identity by the same functions. None
 * of them writes, and none needs C-Raft.
 */

#define IDENTITY_BYTES 8192
/* A result of registry_identity_read(): the same nodes have other addresses. */
#define IDENTITY_MOVED 1

/* Reads the generation that the file names; 1 if there is no file. */
int registry_identity_generation(int dir_fd, uint32_t *ret_generation);

/*
 * Writes the expected text of the file, and returns its length. The members of
 * @options must be sorted by their ids.
 */
int registry_identity_text(uint32_t generation,
			   const struct petal_registry_options *options,
			   char text[static IDENTITY_BYTES]);

/*
 * Reads DIR/identity. Returns 0 if it has @text; IDENTITY_MOVED if only
 * addresses differ; -ENOENT if it does not exist; or an error.
 */
int registry_identity_read(int dir_fd, const char *text, int length);

#endif
