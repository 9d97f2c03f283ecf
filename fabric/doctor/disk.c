/* SPDX-License-Identifier: Apache-2.0 */
/* The node's directory, and the disk below it. */
#include "fabric/doctor/check.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <mntent.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define REGISTRY_BYTES (UINT64_C(16) << 20) /* docs/operations.md */

/* The node's directory, or the first folder above it that exists. */
static int find_dir(const struct doctor_host *host, char path[PATH_MAX],
		    struct stat *ret_dir)
{
	char *slash;
	int err;

	strcpy(path, host->config.dir);
	while ((err = doctor_stat(host, ret_dir, "%s", path)) == -ENOENT) {
		slash = strrchr(path, '/');
		if (slash == NULL || path[1] == '\0')
			break;
		slash[slash == path] = '\0';
	}
	return err;
}

/* Lenient: the groups of another user are not known. */
static bool may_write(const struct doctor_host *host, const struct stat *dir)
{
	if (host->uid == 0 || host->uid == DOCTOR_USER_UNKNOWN ||
	    (dir->st_mode & (S_IWGRP | S_IWOTH)) != 0)
		return true;
	return dir->st_uid == host->uid && (dir->st_mode & S_IWUSR) != 0;
}

static bool is_made_by_service(const struct doctor_host *host)
{
	char value[DOCTOR_TEXT_BYTES];

	return doctor_setting(host, "StateDirectory", value) &&
	       value[0] != '\0';
}

/* A first start writes the journal, and then one of these two files. */
static bool lacks_registry(const struct doctor_host *host)
{
	const char *dir = host->config.dir;
	struct stat file;

	return host->petald == DOCTOR_PETALD_NONE &&
	       doctor_stat(host, &file, "%s/journal.0", dir) == 0 &&
	       doctor_stat(host, &file, "%s/registry/identity", dir) ==
		       -ENOENT &&
	       doctor_stat(host, &file, "%s/registry/asking", dir) == -ENOENT;
}

static void look_directory(const struct doctor_host *host,
			   struct doctor_finding *finding)
{
	const char *wanted = host->config.dir;
	char path[PATH_MAX];
	struct stat dir;
	int err = find_dir(host, path, &dir);

	if (err < 0 || S_ISLNK(dir.st_mode)) {
		doctor_say(finding, DOCTOR_HIDDEN, "cannot look at %s", wanted);
		return;
	}
	if (lacks_registry(host)) {
		doctor_say(finding, DOCTOR_WARNING,
			   "%s has a journal, but no registry", wanted);
		doctor_effect(
			finding,
			"petald does not start if the journal has records");
		doctor_mend(finding, "if the other nodes run: mv %s %s.old",
			    wanted, wanted);
		return;
	}
	doctor_say(finding, DOCTOR_HEALTHY, "petald may use %s", wanted);
	if (is_made_by_service(host))
		return;
	if (!S_ISDIR(dir.st_mode)) {
		doctor_say(finding, DOCTOR_FAULT, "%s is no directory", path);
		doctor_mend(finding, "correct 'dir' in %s", host->file);
	} else if (strcmp(path, wanted) != 0 &&
		   strchr(wanted + strlen(path) + (path[1] != '\0'), '/') !=
			   NULL) {
		doctor_say(finding, DOCTOR_FAULT,
			   "%s is to be made, and its parent is missing",
			   wanted);
		doctor_mend(finding, "install -d -m 0700 %s%s", wanted,
			    host->uid == 0 ? "" : ", for petald's user");
	} else if (!may_write(host, &dir)) {
		doctor_say(finding, DOCTOR_FAULT,
			   "%s belongs to user %u, and petald runs as user %u",
			   path, dir.st_uid, host->uid);
		if (strcmp(path, wanted) == 0)
			doctor_mend(finding, "chown -R %u %s", host->uid, path);
		else
			doctor_mend(finding, "install -d -m 0700 -o %u %s",
				    host->uid, wanted);
	}
	doctor_effect(finding, "petald does not start");
}

struct kind {
	const char *types; /* of mount(8), each with a blank before and behind */
	const char *what;
	const char *effect;
};

static const struct kind kinds[] = {
	{ " tmpfs ramfs ", "in memory",
	  "disk2 and disk3 survive no power cut" },
	{ " overlay aufs ", "in the layer of a container",
	  "the node loses its data when the container is removed" },
	{ " nfs nfs4 cifs smb3 ceph lustre glusterfs fuse.glusterfs "
	  "fuse.sshfs beegfs gpfs afs 9p ",
	  "on a network file system",
	  "each write waits for its server, and so do nodes that share it" },
};

/* The mount of a path: the longest one, and of those the last one. */
static bool find_mount(const struct doctor_host *host, const char *path,
		       char type[64], bool *ret_read_only)
{
	FILE *mounts = doctor_open(host, "/proc/self/mounts");
	struct mntent mount;
	char text[2 * PATH_MAX];
	size_t longest = 0;

	while (mounts != NULL &&
	       getmntent_r(mounts, &mount, text, sizeof(text)) != NULL) {
		size_t length = strlen(mount.mnt_dir);

		if (length == 1)
			length = 0; /* each path begins with the root's slash */
		if (strncmp(path, mount.mnt_dir, length) != 0 ||
		    (path[length] != '/' && path[length] != '\0') ||
		    length + 1 < longest)
			continue;
		longest = length + 1;
		snprintf(type, 64, " %.61s ", mount.mnt_type);
		*ret_read_only = hasmntopt(&mount, MNTOPT_RO) != NULL;
	}
	if (mounts != NULL)
		fclose(mounts);
	return longest > 0;
}

/* The mounts have the path without links. */
static void resolve(const struct doctor_host *host, char path[PATH_MAX])
{
	char *whole = host->root[0] == '\0' ? realpath(path, NULL) : NULL;

	if (whole != NULL)
		snprintf(path, PATH_MAX, "%s", whole);
	free(whole);
}

static void look_file_system(const struct doctor_host *host,
			     struct doctor_finding *finding)
{
	char path[PATH_MAX], type[64];
	bool is_read_only;
	struct stat dir;

	if (find_dir(host, path, &dir) < 0) {
		doctor_say(finding, DOCTOR_HIDDEN, "cannot look at %s",
			   host->config.dir);
		return;
	}
	resolve(host, path);
	if (!find_mount(host, path, type, &is_read_only)) {
		doctor_say(finding, DOCTOR_HIDDEN,
			   "/proc/self/mounts does not show %s", path);
		return;
	}
	doctor_say(finding, DOCTOR_HEALTHY, "%s lies on a disk (%.*s)",
		   host->config.dir, (int)strlen(type) - 2, type + 1);
	doctor_mend(finding, "mount a disk at %s", host->config.dir);
	for (unsigned i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
		if (strstr(kinds[i].types, type) == NULL)
			continue;
		doctor_say(finding, DOCTOR_WARNING, "%s lies %s (%.*s)",
			   host->config.dir, kinds[i].what,
			   (int)strlen(type) - 2, type + 1);
		doctor_effect(finding, "%s", kinds[i].effect);
	}
	if (is_read_only) {
		doctor_say(finding, DOCTOR_FAULT,
			   "%s lies on a file system that is read-only",
			   host->config.dir);
		doctor_effect(finding, "petald does not start");
		doctor_mend(finding,
			    "mount -o remount,rw \"$(findmnt -n -o "
			    "TARGET -T %s)\"",
			    path);
	}
}

static void look_journal(const struct doctor_host *host,
			 struct doctor_finding *finding)
{
	const char *dir = host->config.dir;
	uint64_t wanted = host->config.journal_bytes;
	struct stat journal;
	int err = doctor_stat(host, &journal, "%s/journal.0", dir);

	if (err == 0 && (uint64_t)journal.st_size != wanted) {
		doctor_say(finding, DOCTOR_FAULT,
			   "journal_bytes is %s, and %s/journal.0 has %s",
			   doctor_size(wanted).text, dir,
			   doctor_size((uint64_t)journal.st_size).text);
		doctor_effect(finding, "petald does not start, because a "
				       "journal keeps its size");
		doctor_mend(finding, "journal_bytes = %lld in %s",
			    (long long)journal.st_size, host->file);
	} else if (err == 0) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the journal is there, and has its room");
	} else if (err != -ENOENT) {
		doctor_say(finding, DOCTOR_HIDDEN, "cannot look into %s", dir);
	} else if (host->disk_free < wanted + REGISTRY_BYTES) {
		doctor_say(finding, DOCTOR_FAULT,
			   "the disk of %s has %s free, and the node needs %s",
			   dir, doctor_size(host->disk_free).text,
			   doctor_size(wanted + REGISTRY_BYTES).text);
		doctor_effect(finding, "petald does not start");
		doctor_mend(finding,
			    "free space (du -xh --max-depth=2 \"$("
			    "findmnt -n -o TARGET -T %s)\" | sort "
			    "-h), or mount a larger disk",
			    dir);
	} else {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the disk has room for the journal");
	}
}

/* The file system says so of a file that exists, from Linux 6.1 on. */
static void look_direct(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	doctor_say(finding, DOCTOR_HIDDEN,
		   "the file system does not say whether it has direct I/O");
#ifdef STATX_DIOALIGN
	struct statx file;
	char *path;

	if (asprintf(&path, "%s%s/journal.0", host->root, host->config.dir) < 0)
		return;
	if (statx(AT_FDCWD, path, 0, STATX_DIOALIGN, &file) == 0 &&
	    (file.stx_mask & STATX_DIOALIGN) != 0) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the journal is written past the page cache");
		if (file.stx_dio_offset_align == 0) {
			doctor_say(finding, DOCTOR_ADVICE,
				   "the file system of %s has no direct I/O",
				   host->config.dir);
			doctor_effect(finding, "the journal is written through "
					       "the page cache");
			doctor_mend(finding, "use ext4 or xfs");
		}
	}
	free(path);
#endif
}

const struct doctor_check doctor_disk[] = {
	{ "directory", look_directory, true },
	{ "file-system", look_file_system, true },
	{ "journal", look_journal, true },
	{ "direct-io", look_direct, true },
	{ NULL, NULL, false },
};
