/* SPDX-License-Identifier: Apache-2.0 */
/* The node's directory, and the disk below it. */
#include "fabric/cli/doctor/check.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <mntent.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/config/quote.h"
#include "fabric/daemon/storage/promise_file.h"
#include "fabric/journal/superblock.h"
#include "fabric/registry/identity.h"
#include "fabric/auth/seal.h"
#include "shm/error.h"

#define REGISTRY_BYTES (UINT64_C(16) << 20) /* docs/operating/recovery.md */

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

static void mend_by_others(const struct doctor_host *host,
			   struct doctor_finding *finding)
{
	doctor_mend(finding, "if the other nodes run: mv %s %s.old",
		    PETAL_QUOTED(host->config.dir),
		    PETAL_QUOTED(host->config.dir));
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
		mend_by_others(host, finding);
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
		doctor_mend(finding, "install -d -m 0700 %s%s",
			    PETAL_QUOTED(wanted),
			    host->uid == 0 ? "" : ", for petald's user");
	} else if (!may_write(host, &dir)) {
		doctor_say(finding, DOCTOR_FAULT,
			   "%s belongs to user %u, and petald runs as user %u",
			   path, dir.st_uid, host->uid);
		if (strcmp(path, wanted) == 0)
			doctor_mend(finding, "chown -R %u %s", host->uid,
				    PETAL_QUOTED(path));
		else
			doctor_mend(finding, "install -d -m 0700 -o %u %s",
				    host->uid, PETAL_QUOTED(wanted));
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
	  "no level survives a reboot, and a new node needs allow_memory_journal" },
	{ " overlay aufs ", "in the layer of a container",
	  "the node loses its data when the container is removed" },
	{ " zfs ", "on a file system that reserves no space",
	  "the journal fails if other files fill the disk" },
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
			    PETAL_QUOTED(path));
	}
}

/* A path in the node's directory, as this process has to open it. */
static const char *path_of(const struct doctor_host *host, const char *name,
			   char path[PATH_MAX])
{
	if (snprintf(path, PATH_MAX, "%s%s/%s", host->root, host->config.dir,
		     name) >= PATH_MAX)
		path[0] = '\0';
	return path;
}

static int open_in_dir(const struct doctor_host *host, const char *name)
{
	char path[PATH_MAX];
	int fd = open(path_of(host, name, path),
		      O_RDONLY | O_CLOEXEC | O_NONBLOCK);

	return fd < 0 ? -errno : fd;
}

static bool is_copied_on_write(const struct doctor_host *host)
{
	int fd = open_in_dir(host, "journal.0");
	bool is_copied = fd >= 0 && petal_journal_is_copied_on_write(fd);

	if (fd >= 0)
		close(fd);
	return is_copied;
}

static void say_no_room(const struct doctor_host *host,
			struct doctor_finding *finding, enum doctor_state state,
			uint64_t bytes)
{
	doctor_say(finding, state,
		   "the disk of %s has %s free, and the node needs %s",
		   host->config.dir, doctor_size(host->disk_free).text,
		   doctor_size(bytes).text);
	doctor_mend(finding,
		    "free space (du -xh --max-depth=2 \"$("
		    "findmnt -n -o TARGET -T %s)\" | sort "
		    "-h), or mount a larger disk",
		    PETAL_QUOTED(host->config.dir));
}

static void say_full(const struct doctor_host *host,
		     struct doctor_finding *finding)
{
	doctor_say(finding, DOCTOR_FAULT,
		   "the journal, which all rings of the node share, is full");
	doctor_effect(finding, "new messages wait");
	doctor_mend(finding,
		    "free space on the disk of %s, or take waiting messages",
		    host->config.dir);
}

static void look_journal(const struct doctor_host *host,
			 struct doctor_finding *finding)
{
	const char *dir = host->config.dir;
	uint64_t wanted = host->config.journal_bytes;
	struct stat journal;
	int err = doctor_stat(host, &journal, "%s/journal.0", dir);
	bool resizes = err == 0 && (uint64_t)journal.st_size != wanted;

	if (host->is_journal_full) {
		say_full(host, finding);
	} else if (err == -ENOENT &&
		   host->disk_free < wanted + REGISTRY_BYTES) {
		say_no_room(host, finding, DOCTOR_FAULT,
			    wanted + REGISTRY_BYTES);
		doctor_effect(finding, "petald does not start");
	} else if (err == -ENOENT) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the disk has room for the journal");
	} else if (err < 0) {
		doctor_say(finding, DOCTOR_HIDDEN, "cannot look into %s", dir);
	} else if (!may_write(host, &journal)) {
		doctor_say(
			finding, DOCTOR_FAULT,
			"%s/journal.0 belongs to user %u, and petald runs as user %u",
			dir, journal.st_uid, host->uid);
		doctor_effect(finding, "petald does not start");
		doctor_mend(finding, "chown -R %u %s", host->uid,
			    PETAL_QUOTED(dir));
	} else if (resizes && host->disk_free < wanted) {
		say_no_room(host, finding, DOCTOR_WARNING, wanted);
		doctor_effect(
			finding,
			"the journal keeps its %s, although journal_bytes has changed",
			doctor_size((uint64_t)journal.st_size).text);
	} else if (resizes) {
		doctor_say(finding, DOCTOR_ADVICE,
			   "journal_bytes is %s, and %s/journal.0 has %s",
			   doctor_size(wanted).text, dir,
			   doctor_size((uint64_t)journal.st_size).text);
		doctor_effect(
			finding,
			"the journal keeps its size until the next start");
		doctor_mend(finding, "restart petald");
	} else if (is_copied_on_write(host)) {
		doctor_say(
			finding, DOCTOR_WARNING,
			"btrfs needs new blocks for each write to %s/journal.0",
			dir);
		doctor_effect(finding,
			      "the journal fails if other files fill the disk");
		doctor_mend(finding,
			    "journal_bytes = %" PRIu64
			    " in %s, and restart petald: it makes a new file",
			    wanted + PETAL_JOURNAL_BLOCK_BYTES, host->file);
	} else {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the journal is there, and has its room");
	}
}

/* The owner of the files. These checks use the functions of the start of petald. */

static int check_journal(const struct doctor_host *host)
{
	char dir[PATH_MAX];
	struct petal_journal_options options = {
		.dir = path_of(host, ".", dir),
		.bytes = host->config.journal_bytes,
		.node = host->config.self,
	};
	int err;

	petal_seal_cluster_id(host->config.cluster, options.cluster);
	err = petal_journal_superblock_look(&options);
	return err == -PETAL_EGEOMETRY ? 0 : err;
}

static int check_promise(const struct doctor_host *host)
{
	struct petal_promise promise;
	char dir[PATH_MAX];
	struct stat file;
	/* Without the file, the next call would make one. */
	int err = doctor_stat(host, &file, "%s/" PETAL_PROMISE_FILE,
			      host->config.dir);

	if (err == 0)
		err = petal_promise_open(path_of(host, ".", dir), &promise);
	if (err == 0)
		petal_promise_close(&promise);
	return err;
}

static int by_node(const void *a, const void *b)
{
	const struct petal_registry_member *one = a, *other = b;

	return (one->node > other->node) - (one->node < other->node);
}

static int check_identity(const struct doctor_host *host)
{
	const struct petal_config *config = &host->config;
	struct petal_registry_member members[PETAL_MEMBER_MAX];
	struct petal_registry_options options = {
		.node = config->self,
		.members = members,
		.member_count = config->node_count,
	};
	char text[IDENTITY_BYTES];
	uint32_t generation;
	int err, fd = open_in_dir(host, "registry");

	if (fd < 0)
		return fd;
	petal_seal_cluster_id(config->cluster, options.cluster);
	for (unsigned i = 0; i < config->node_count; i++) {
		members[i].node = config->nodes[i].member.node;
		members[i].stands_by = !config->nodes[i].votes;
		/* Addresses may change, so they are not compared. */
		strcpy(members[i].address, "-");
	}
	qsort(members, config->node_count, sizeof(members[0]), by_node);
	err = registry_identity_generation(fd, &generation);
	if (err == 0)
		err = registry_identity_read(
			fd, text,
			registry_identity_text(generation, &options, text));
	if (err >= 0) {
		snprintf(text, sizeof(text),
			 generation == 1 ? "log" : "log.%" PRIu32, generation);
		err = faccessat(fd, text, F_OK, 0) < 0 && errno == ENOENT
			      ? -PETAL_EDATALOSS
			      : 0;
	}
	close(fd);
	return err;
}

static void say_stranger(const struct doctor_host *host,
			 struct doctor_finding *finding)
{
	const struct petal_config *config = &host->config;
	char dir[PATH_MAX];
	int64_t node = petal_journal_node(path_of(host, ".", dir));

	if (node >= 0 && node != config->self) {
		doctor_say(finding, DOCTOR_FAULT,
			   "%s belongs to node %" PRIi64
			   ", and the configuration says node = %u",
			   config->dir, node, (unsigned)config->self);
		doctor_mend(finding, "correct 'node' or 'dir' in %s",
			    host->file);
	} else {
		doctor_say(finding, DOCTOR_FAULT,
			   "%s belongs to another cluster than '%s'",
			   config->dir, config->cluster);
		doctor_mend(finding, "correct 'cluster' or 'dir' in %s",
			    host->file);
	}
}

static void say_refused(const struct doctor_host *host,
			struct doctor_finding *finding, const char *name,
			int err)
{
	const char *dir = host->config.dir;

	doctor_effect(finding, "petald does not start");
	if (err == -PETAL_EAUTH) {
		say_stranger(host, finding);
	} else if (err == -EINVAL) {
		doctor_say(finding, DOCTOR_FAULT,
			   "the cluster was first started with another list of "
			   "nodes, which is in %s/%s",
			   dir, name);
		doctor_mend(finding,
			    "put the earlier [node] sections back into %s; "
			    "'petal node' changes the nodes",
			    host->file);
	} else if (err == -PETAL_EVERSION) {
		doctor_say(finding, DOCTOR_FAULT,
			   "%s/%s was written by another version of petald",
			   dir, name);
		doctor_mend(finding, "install the release that ran here last");
	} else if (err == -PETAL_EDATALOSS) {
		doctor_say(finding, DOCTOR_FAULT,
			   "the log in %s/registry is gone", dir);
		mend_by_others(host, finding);
	} else if (err == -PETAL_ECORRUPT || err == -PETAL_EDISK ||
		   err == -ELOOP) {
		doctor_say(finding, DOCTOR_FAULT, "%s/%s is %s", dir, name,
			   err == -ELOOP ? "a symbolic link" : "damaged");
		mend_by_others(host, finding);
	} else {
		doctor_say(finding, DOCTOR_HIDDEN, "cannot read %s/%s: %s", dir,
			   name, petal_strerror(err));
	}
}

static void look_owner(const struct doctor_host *host,
		       struct doctor_finding *finding)
{
	static const struct {
		const char *name;
		int (*check)(const struct doctor_host *host);
	} files[] = {
		{ "journal.0", check_journal },
		{ PETAL_PROMISE_FILE, check_promise },
		{ "registry/identity", check_identity },
	};

	for (unsigned i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
		int err = files[i].check(host);

		if (err < 0 && err != -ENOENT) {
			say_refused(host, finding, files[i].name, err);
			return;
		}
	}
	doctor_say(finding, DOCTOR_HEALTHY,
		   "%s has no files of another node or cluster",
		   host->config.dir);
}

static void look_direct(const struct doctor_host *host,
			struct doctor_finding *finding)
{
	char path[PATH_MAX];
	int fd = open(path_of(host, "journal.0", path), O_PATH | O_CLOEXEC);
	int outcome = fd < 0 ? -ENODATA : petal_journal_may_be_direct(fd);

	if (fd >= 0)
		close(fd);
	if (outcome < 0) {
		doctor_say(
			finding, DOCTOR_HIDDEN,
			"the file system does not say whether it has direct I/O");
	} else if (outcome > 0) {
		doctor_say(finding, DOCTOR_HEALTHY,
			   "the journal is written past the page cache");
	} else {
		doctor_say(
			finding, DOCTOR_ADVICE,
			"the file system of %s has no direct I/O for blocks of 4 KiB",
			host->config.dir);
		doctor_effect(finding,
			      "the journal is written through the page cache");
		doctor_mend(
			finding,
			"use ext4 or xfs, on a disk with sectors of at most 4 KiB");
	}
}

const struct doctor_check doctor_disk[] = {
	{ "directory", look_directory, true },
	{ "file-system", look_file_system, true },
	{ "journal", look_journal, true },
	{ "owner", look_owner, true },
	{ "direct-io", look_direct, true },
	{ NULL, NULL, false },
};
