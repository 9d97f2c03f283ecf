/* SPDX-License-Identifier: Apache-2.0 */
/* The folder of a channel decides who may use the channel. */
#include "rings/channel/private.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "shm/kernel/descriptor.h"

static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789"
			      "ABCDEFGHIJKLMNOPQRSTUVWXYZ._-";

bool petal_far_is_name(const char *name, size_t length, size_t most)
{
	return length > 0 && length <= most && name[0] != '.' &&
	       strspn(name, letters) >= length;
}

static bool suffix_is(const char *suffix, const char *role)
{
	size_t length = strlen(role);

	return strncmp(suffix, role, length) == 0 &&
	       strlen(suffix) == length + 16 &&
	       strspn(suffix + length, "0123456789abcdef") == 16;
}

bool petal_far_name_parse(const char *file, struct petal_far_name *ret_name)
{
	size_t length = strcspn(file, "@"), node_length;
	const char *node = file + length + 1, *suffix;

	if (!file[length] ||
	    !petal_far_is_name(file, length, PETAL_CHANNEL_NAME_MAX))
		return false;
	node_length = strcspn(node, "@");
	suffix = node + node_length;
	if (!petal_far_is_name(node, node_length, PETAL_FAR_NODE_MAX) &&
	    (node_length != 1 || node[0] != '*'))
		return false;
	*ret_name = (struct petal_far_name){ .role = PETAL_CHANNEL_SEND };
	memcpy(ret_name->name, file, length);
	memcpy(ret_name->node, node, node_length);
	if (strcmp(suffix, "@publish") == 0)
		ret_name->role = PETAL_CHANNEL_PUBLISH;
	else if (suffix_is(suffix, "@call."))
		ret_name->role = PETAL_CHANNEL_CALL;
	else if (suffix_is(suffix, "@subscribe."))
		ret_name->role = PETAL_CHANNEL_SUBSCRIBE;
	return !suffix[0] || ret_name->role != PETAL_CHANNEL_SEND;
}

int channel_name_check(const char *name)
{
	size_t length = name ? strlen(name) : 0;
	struct petal_far_name far;

	if (length && petal_far_name_parse(name, &far))
		return 0;
	if (length == 0 || name[0] == '.' || strspn(name, letters) != length)
		return channel_refuse(
			-EINVAL,
			"'%.100s' is no name for a channel: expected letters, "
			"digits, '.', '_' and '-', with no '.' at the beginning",
			name ? name : "");
	if (length > PETAL_CHANNEL_NAME_MAX)
		return channel_refuse(
			-ENAMETOOLONG,
			"the name of the channel '%.20s...' has %zu characters: "
			"expected at most %u",
			name, length, PETAL_CHANNEL_NAME_MAX);
	return 0;
}

bool channel_folder_choose(const char **folder, char fallback[32])
{
	snprintf(fallback, 32, "/dev/shm/petalith.%u", geteuid());
	if (!*folder || !**folder)
		*folder = secure_getenv("PETAL_CHANNEL_DIR");
	if (!*folder || !**folder)
		*folder = fallback;
	return strcmp(*folder, fallback) == 0;
}

int channel_rename(int folder, const char *from, const char *to)
{
	if (renameat2(folder, from, folder, to, RENAME_NOREPLACE) == 0)
		return 0;
	/* Some file systems do not know the flag. */
	if (errno != EINVAL || linkat(folder, from, folder, to, 0))
		return -errno;
	unlinkat(folder, from, 0);
	return 0;
}

/*
 * Makes a folder for its parent's group. The folder gets its name only when it has its rights, so
 * that no member of the group is refused meanwhile.
 */
static int shared_folder_make(const char *folder)
{
	char half[PATH_MAX + 8];
	int err;

	snprintf(half, sizeof(half), "%s~XXXXXX", folder);
	if (!mkdtemp(half))
		return -errno;
	err = fchmodat(AT_FDCWD, half, S_ISGID | 0770, AT_SYMLINK_NOFOLLOW)
		      ? -errno
		      : channel_rename(AT_FDCWD, half, folder);
	if (err)
		rmdir(half);
	return err;
}

static int folder_make(const char *folder, bool is_private)
{
	const mode_t shares = S_ISGID | S_IWGRP;
	char path[PATH_MAX], parent[PATH_MAX];
	size_t length = (size_t)snprintf(path, sizeof(path), "%s", folder);
	struct stat status;
	char *slash;

	if (length >= sizeof(path))
		return -ENAMETOOLONG;
	while (length > 1 && path[length - 1] == '/')
		path[--length] = '\0';
	strcpy(parent, path);
	slash = strrchr(parent, '/');
	if (slash)
		slash[1] = '\0';
	if (!is_private && stat(slash ? parent : ".", &status) == 0 &&
	    (status.st_mode & shares) == shares)
		return shared_folder_make(path);
	if (mkdir(path, 0700))
		return -errno;
	/* The umask may take away even the owner's rights. */
	if (lstat(path, &status) == 0 && (status.st_mode & 0700) != 0700 &&
	    fchmodat(AT_FDCWD, path, 0700, AT_SYMLINK_NOFOLLOW))
		return -errno;
	return 0;
}

static int rights_load(struct petal_channel *channel, const char *folder,
		       int fd)
{
	struct channel_rights *rights = &channel->rights;
	struct stat status;

	if (fstat(fd, &status))
		return -errno;
	if (rights->is_private && status.st_uid != geteuid())
		return channel_refuse(
			-EACCES,
			"the folder '%s' belongs to the user %u: expected this user, %u",
			folder, status.st_uid, geteuid());
	if (!rights->is_private && status.st_mode & S_IWOTH)
		return channel_refuse(
			-EACCES,
			"everybody may write to the folder '%s': expected a "
			"folder of one user or group, such as '%s/channels'",
			folder, folder);
	rights->mode = !rights->is_private && status.st_mode & S_IWGRP ? 0660
								       : 0600;
	rights->uid = status.st_uid;
	rights->gid = status.st_gid;
	return 0;
}

/* The path is absolute, because the program may change its directory later. */
static int path_set(struct petal_channel *channel, const char *folder,
		    const char *name)
{
	char here[PATH_MAX] = "";
	size_t length = strlen(folder);
	int total;

	if (folder[0] != '/' && !getcwd(here, sizeof(here)))
		return -errno;
	while (length > 0 && folder[length - 1] == '/')
		length--;
	/* The names of the named pipes are a little longer. */
	if (strlen(here) + length + strlen(name) + 32 > PATH_MAX)
		return -ENAMETOOLONG;
	total = asprintf(&channel->path, "%s%s%.*s/%s", here,
			 here[0] ? "/" : "", (int)length, folder, name);
	if (total < 0) {
		channel->path = NULL;
		return -ENOMEM;
	}
	channel->name = channel->path + total - strlen(name);
	return 0;
}

int channel_folder_open(struct petal_channel *channel, const char *folder,
			const char *name, bool may_create)
{
	char fallback[32];
	bool is_private = channel_folder_choose(&folder, fallback);
	/* Everybody may put a link into /dev/shm. */
	int flags = O_PATH | O_DIRECTORY | O_CLOEXEC |
		    (is_private ? O_NOFOLLOW : 0);
	int fd = petal_descriptor_raise(open(folder, flags)), err;

	if (fd == -ENOENT && may_create) {
		err = folder_make(folder, is_private);
		if (err && err != -EEXIST)
			return channel_refuse(
				err,
				"cannot create the folder '%s' for the channel '%s': %s",
				folder, name, petal_strerror(err));
		fd = petal_descriptor_raise(open(folder, flags));
		if (fd == -ENOENT && is_private)
			return -EAGAIN;
	}
	if (fd < 0)
		return channel_refuse(
			fd,
			"cannot open the folder '%s' of the channel '%s': %s",
			folder, name, petal_strerror(fd));
	channel->rights.is_private = is_private;
	err = rights_load(channel, folder, fd);
	if (!err)
		err = path_set(channel, folder, name);
	if (err)
		close(fd);
	return err ? err : fd;
}

void channel_folder_tidy(const struct petal_channel *channel)
{
	char folder[32];

	if (!channel->path || !channel->rights.is_private)
		return;
	snprintf(folder, sizeof(folder), "%.*s",
		 (int)(channel->name - channel->path), channel->path);
	rmdir(folder);
}

int channel_rights_give(const struct petal_channel *channel, int fd)
{
	const struct channel_rights *rights = &channel->rights;
	struct stat status;

	if (fstat(fd, &status))
		return -errno;
	if (rights->mode & S_IWGRP && status.st_gid != rights->gid &&
	    fchown(fd, (uid_t)-1, rights->gid))
		return channel_refuse(
			-EACCES,
			"this user cannot give the channel '%s' to the group of "
			"its folder: set the folder's set-group-ID bit by chmod "
			"g+s",
			channel->path);
	if (fchmod(fd, rights->mode | (S_ISREG(status.st_mode) ? S_ISVTX : 0)))
		return -errno;
	/* A file of root would shut the folder's owner out. Root in a container may not give it. */
	if (status.st_uid == 0 && rights->uid != 0 &&
	    fchown(fd, rights->uid, (gid_t)-1))
		return errno == EPERM || errno == EINVAL ? 0 : -errno;
	return 0;
}
