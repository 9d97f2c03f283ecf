/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/program/access.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/node.h"

#define USER_BYTES 40

/* The name, or the number where it has none. */
static void name_user(uid_t uid, char to[USER_BYTES])
{
	const struct passwd *user = getpwuid(uid);

	if (user != NULL)
		snprintf(to, USER_BYTES, "%s", user->pw_name);
	else
		snprintf(to, USER_BYTES, "%u", uid);
}

static bool is_closed(const char *path, int mode)
{
	return faccessat(AT_FDCWD, path, mode, AT_EACCESS) < 0 &&
	       errno == EACCES;
}

bool cli_access_refused(const char *dir, char ret_reason[CLI_ACCESS_BYTES])
{
	char socket[PATH_MAX + sizeof(PETAL_NODE_SOCKET)];
	char owner[USER_BYTES], user[USER_BYTES];
	const struct group *group;
	struct stat file;

	snprintf(socket, sizeof(socket), "%s/%s", dir, PETAL_NODE_SOCKET);
	if (!is_closed(dir, X_OK) && !is_closed(socket, R_OK | W_OK))
		return false;
	name_user(geteuid(), user);
	if (stat(dir, &file) < 0) {
		snprintf(ret_reason, CLI_ACCESS_BYTES,
			 "user %s may not read the directory '%.300s': "
			 "expected the user that runs its petald, or root",
			 user, dir);
		return true;
	}
	name_user(file.st_uid, owner);
	group = (file.st_mode & S_IXGRP) != 0 ? getgrgid(file.st_gid) : NULL;
	snprintf(ret_reason, CLI_ACCESS_BYTES,
		 "'%.200s' belongs to user %s, and this is user %s: expected "
		 "the same user, or root%s%s",
		 dir, owner, user,
		 group != NULL ? ", or a member of group "
			       : "; 'group' in petald.conf lets others in",
		 group != NULL ? group->gr_name : "");
	return true;
}
