/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_CHANNEL_FOLDERS_H
#define PETAL_FABRIC_CLI_STATUS_CHANNEL_FOLDERS_H

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

#include "fabric/program/option.h"

/**
 * DOC: channel_folders - the folders in which a command looks for channels
 *
 * These are the folders that the user has named, or else the default folder. Without
 * PETAL_CHANNEL_DIR, root gets the default folders of all users. A search adds each folder from
 * which a running program has mapped a channel. A folder of another mount namespace has a path
 * below /proc/PID/root. A folder with several paths counts once.
 */

struct cli_folders {
	struct cli_texts named; /* --folder */
	bool has_all;           /* --all: search the running programs */
};

struct cli_folder {
	const char *path;
	uid_t owner;
	int err; /* 0, or why the folder cannot be reached */
};

/** cli_folders_default() - the folder of a channel whose program names none */
void cli_folders_default(char ret_path[PATH_MAX]);

/** cli_folders_visit() - call @visit for each folder; a missing default folder is left out */
void cli_folders_visit(const struct cli_folders *folders,
		       void (*visit)(void *self,
				     const struct cli_folder *folder),
		       void *self);

#endif
