/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_FOLDER_H
#define PETAL_FABRIC_PROGRAM_FOLDER_H

#include <limits.h>
#include <stdbool.h>

/**
 * DOC: folder - recognizes the folder of a cluster on one host
 *
 * Such a folder has a directory NAME beside each file NAME.conf (fabric/cli/local/cluster.h). These
 * functions read no configuration.
 */

#define CLI_CLUSTER_DIR "petalith" /* the folder where none is named */

/**
 * cli_folder_nodes() - list the directories of the nodes in a folder
 * @ret_dirs: room for @most paths, which begin with @folder
 *
 * Return: their number; 0: this is no folder of a cluster.
 */
unsigned cli_folder_nodes(const char *folder, char (*ret_dirs)[PATH_MAX],
			  unsigned most);

/** cli_folder_is_in_memory() - whether a path is on a file system that a reboot empties */
bool cli_folder_is_in_memory(const char *path);

#endif
