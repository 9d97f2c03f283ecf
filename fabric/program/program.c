/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/program/program.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Whether it is there; what does not fit into a path is not. */
static bool is_there(char *path, int length, int mode)
{
	return length > 0 && length < PATH_MAX && access(path, mode) == 0;
}

/* Looks for FOLDER/NAME, from petal's own directory on. @folder is "", or ends with a slash. */
static bool is_near(const char *folder, const char *name, int mode,
		    char path[PATH_MAX])
{
	char self[PATH_MAX] = "";
	const char *slash = NULL;

	if (readlink("/proc/self/exe", self, sizeof(self) - 1) > 0)
		slash = strrchr(self, '/');
	return is_there(path,
			snprintf(path, PATH_MAX, "%.*s%s%s",
				 slash == NULL ? 0 : (int)(slash + 1 - self),
				 self, folder, name),
			mode) &&
	       slash != NULL;
}

bool cli_program_beside(const char *name, char path[PATH_MAX])
{
	return is_near("", name, X_OK, path);
}

static bool find(const char *folder, const char *name, int mode,
		 char path[PATH_MAX])
{
	char built[NAME_MAX + 8];

	snprintf(built, sizeof(built), "../%s/", folder);
	return is_near(built, name, mode, path) ||
	       is_near("../libexec/petalith/", name, mode, path) ||
	       is_there(path,
			snprintf(path, PATH_MAX, "%s/%s", PETAL_LIBEXEC_DIR,
				 name),
			mode);
}

bool cli_program_find(const char *folder, const char *name, char path[PATH_MAX])
{
	return find(folder, name, X_OK, path);
}

bool cli_program_find_library(const char *folder, const char *name,
			      char path[PATH_MAX])
{
	return find(folder, name, R_OK, path);
}

int cli_program_become(const char *folder, const char *name, char **argv)
{
	char path[PATH_MAX];

	if (cli_program_find(folder, name, path))
		execv(path, argv);
	else
		errno = ENOENT;
	fprintf(stderr, "petal: cannot run %s, expected at '%s': %s\n", name,
		path, strerrordesc_np(errno));
	return 1;
}
