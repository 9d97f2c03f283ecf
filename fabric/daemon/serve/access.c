/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/serve/access.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/daemon/host/logging.h"

int daemon_access_find(struct daemon *d, const char *config)
{
	char error[PETAL_CONFIG_ERROR_BYTES];
	const struct group *group;
	int err = petal_config_group(config, d->node.group_name, error);

	d->group = DAEMON_ACCESS_NONE;
	if (err < 0) {
		daemon_say(DAEMON_ERROR, "%s", error);
		return err;
	}
	if (d->node.group_name[0] == '\0')
		return 0;
	group = getgrnam(d->node.group_name);
	if (group == NULL) {
		daemon_say(DAEMON_ERROR,
			   "%s: there is no group '%s' on this host", config,
			   d->node.group_name);
		return -EINVAL;
	}
	if (geteuid() != 0 && !group_member(group->gr_gid)) {
		daemon_say(DAEMON_ERROR,
			   "%s: petald cannot let group '%s' in, expected a "
			   "group of user %u, who runs it",
			   config, d->node.group_name, geteuid());
		return -EINVAL;
	}
	d->group = group->gr_gid;
	return 0;
}

/* Members of the group may reach the socket, and not list the directory. */
static int open_dir(const struct daemon *d)
{
	struct stat dir;
	mode_t passes;

	if (stat(d->node.config.dir, &dir) < 0)
		return -errno;
	passes = dir.st_gid == d->group ? S_IXGRP : S_IXOTH;
	if ((dir.st_mode & passes) != 0)
		return 0;
	if (chown(d->node.config.dir, (uid_t)-1, d->group) < 0 ||
	    chmod(d->node.config.dir, (dir.st_mode & 07707) | S_IXGRP) < 0)
		return -errno;
	return 0;
}

/*
 * If root runs petald, the directory may belong to another user, who could put
 * a link to any file in the place of the socket. So no link is followed.
 */
static int open_socket(const struct daemon *d, const char *path)
{
	mode_t mode = d->group == DAEMON_ACCESS_NONE ? 0600 : 0660;
	int err = 0, fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	char opened[32];
	struct stat file;

	if (fd < 0)
		return -errno;
	snprintf(opened, sizeof(opened), "/proc/self/fd/%d", fd);
	/* Some containers have no /proc. Then the name has to do. */
	if (access(opened, F_OK) == 0)
		path = opened;
	if (fstat(fd, &file) < 0 || !S_ISSOCK(file.st_mode))
		err = -ENOTSOCK;
	else if (chown(path, (uid_t)-1, d->group) < 0 || chmod(path, mode) < 0)
		err = -errno;
	close(fd);
	return err;
}

int daemon_access_open(const struct daemon *d, const char *path)
{
	int err = open_socket(d, path);

	return err < 0 || d->group == DAEMON_ACCESS_NONE ? err : open_dir(d);
}

/* By its first group, or by the others that it had when it connected. */
static bool is_member(const struct daemon *d, int fd, const struct ucred *who)
{
	static gid_t groups[NGROUPS_MAX];
	socklen_t size = sizeof(groups);

	if (d->group == DAEMON_ACCESS_NONE)
		return false;
	if (who->gid == d->group)
		return true;
	if (getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, groups, &size) < 0)
		return false;
	for (unsigned i = 0; i < size / sizeof(groups[0]); i++) {
		if (groups[i] == d->group)
			return true;
	}
	return false;
}

bool daemon_access_may(const struct daemon *d, int fd, char *ret_why,
		       size_t room)
{
	socklen_t size = sizeof(struct ucred);
	struct ucred who = { .uid = (uid_t)-1, .gid = (gid_t)-1 };

	if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &who, &size) == 0 &&
	    (who.uid == geteuid() || who.uid == 0 || is_member(d, fd, &who)))
		return true;
	if (d->group == DAEMON_ACCESS_NONE)
		snprintf(ret_why, room,
			 "petald serves user %u, who runs it, and root, but "
			 "not user %u",
			 geteuid(), who.uid);
	else
		snprintf(ret_why, room,
			 "petald serves user %u, who runs it, root, and group "
			 "'%s', but not user %u",
			 geteuid(), d->node.group_name, who.uid);
	return false;
}
