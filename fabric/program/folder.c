/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/program/folder.h"

#include <dirent.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/vfs.h>

static bool is_node(const char *dir)
{
	char config[PATH_MAX + 8];
	struct stat file;

	snprintf(config, sizeof(config), "%s.conf", dir);
	return stat(dir, &file) == 0 && S_ISDIR(file.st_mode) &&
	       stat(config, &file) == 0;
}

unsigned cli_folder_nodes(const char *folder, char (*ret_dirs)[PATH_MAX],
			  unsigned most)
{
	struct dirent **files = NULL;
	int count = scandir(folder, &files, NULL, versionsort);
	unsigned found = 0;

	for (int i = 0; i < count; i++) {
		if (found < most &&
		    snprintf(ret_dirs[found], PATH_MAX, "%s/%s", folder,
			     files[i]->d_name) < PATH_MAX)
			found += is_node(ret_dirs[found]);
		free(files[i]);
	}
	free(files);
	return found;
}

bool cli_folder_is_in_memory(const char *path)
{
	struct statfs status;

	return statfs(path, &status) == 0 &&
	       (status.f_type == TMPFS_MAGIC || status.f_type == RAMFS_MAGIC);
}
