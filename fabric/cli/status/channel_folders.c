/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/status/channel_folders.h"

#include <errno.h>
#include <glob.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <jansson.h>

#include "rings/channel_look.h"

#define DEFAULT_PREFIX "/dev/shm/petalith."
#define KEY_BYTES 48u

struct walk {
	void (*visit)(void *self, const struct cli_folder *folder);
	void *self;
	json_t *seen; /* a set of folders and files, by key_of() */
};

static const char *chosen_folder(void)
{
	const char *path = getenv("PETAL_CHANNEL_DIR");

	return path != NULL && path[0] != '\0' ? path : NULL;
}

void cli_folders_default(char ret_path[PATH_MAX])
{
	const char *chosen = chosen_folder();

	if (chosen != NULL)
		snprintf(ret_path, PATH_MAX, "%s", chosen);
	else
		snprintf(ret_path, PATH_MAX, DEFAULT_PREFIX "%u", geteuid());
}

static const char *key_of(const struct stat *file, char key[KEY_BYTES])
{
	snprintf(key, KEY_BYTES, "%jx:%jx", (uintmax_t)file->st_dev,
		 (uintmax_t)file->st_ino);
	return key;
}

static bool is_seen(const struct walk *walk, const struct stat *file)
{
	char key[KEY_BYTES];

	return json_object_get(walk->seen, key_of(file, key)) != NULL;
}

static bool see_first(struct walk *walk, const struct stat *file)
{
	char key[KEY_BYTES];

	if (is_seen(walk, file))
		return false;
	json_object_set_new(walk->seen, key_of(file, key), json_true());
	return true;
}

static void offer(struct walk *walk, const char *path, bool may_lack)
{
	struct cli_folder folder = { .path = path };
	struct stat file;

	if (stat(path, &file) < 0)
		folder.err = -errno;
	else if (see_first(walk, &file))
		folder.owner = file.st_uid;
	else
		return;
	if (folder.err != -ENOENT || !may_lack)
		walk->visit(walk->self, &folder);
}

static void offer_all_users(struct walk *walk)
{
	glob_t found = { 0 };
	struct stat file;

	glob(DEFAULT_PREFIX "[0-9]*", 0, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		const char *path = found.gl_pathv[i];
		const char *uid = path + strlen(DEFAULT_PREFIX);

		/* Everybody may create a link here, to any folder. */
		if (uid[strspn(uid, "0123456789")] == '\0' &&
		    lstat(path, &file) == 0 && S_ISDIR(file.st_mode))
			offer(walk, path, true);
	}
	globfree(&found);
}

/* @process: "/proc/PID". @mapped: the path of a file, as that process sees it. */
static void offer_mapped(struct walk *walk, const char *process,
			 const char *mapped)
{
	struct petal_channel_snapshot *snapshot;
	struct stat file, folder, ours;
	char path[PATH_MAX], *name;
	const char *plain = path + strlen(process) + strlen("/root");
	int length = snprintf(path, sizeof(path), "%s/root%s", process, mapped);

	if (length >= PATH_MAX || stat(path, &file) < 0 ||
	    !S_ISREG(file.st_mode) || !see_first(walk, &file))
		return;
	name = strrchr(path, '/');
	*name++ = '\0';
	if (stat(path, &folder) < 0 || is_seen(walk, &folder) ||
	    petal_channel_look(name, path, &snapshot) < 0)
		return;
	petal_channel_snapshot_free(snapshot);
	if (stat(plain, &ours) == 0 && ours.st_dev == folder.st_dev &&
	    ours.st_ino == folder.st_ino)
		offer(walk, plain, true);
	else
		offer(walk, path, true);
}

/* The kernel puts the directory of a chroot before the paths of its maps. */
static const char *below(const char *root, const char *mapped)
{
	size_t length = strlen(root);

	return strncmp(mapped, root, length) == 0 && mapped[length] == '/'
		       ? mapped + length
		       : mapped;
}

static void search_process(struct walk *walk, const char *process)
{
	char path[PATH_MAX], root[PATH_MAX] = "", rights[5], *line = NULL;
	size_t size = 0;
	FILE *maps;

	snprintf(path, sizeof(path), "%s/root", process);
	if (readlink(path, root, sizeof(root) - 1) < 0)
		return;
	snprintf(path, sizeof(path), "%s/maps", process);
	maps = fopen(path, "re");
	if (maps == NULL)
		return;
	while (getline(&line, &size, maps) > 0) {
		const char *mapped = strchr(line, '/');

		line[strcspn(line, "\n")] = '\0';
		if (mapped != NULL && sscanf(line, "%*s %4s", rights) == 1 &&
		    strcmp(rights, "rw-s") == 0)
			offer_mapped(walk, process, below(root, mapped));
	}
	free(line);
	fclose(maps);
}

static void search(struct walk *walk)
{
	glob_t found = { 0 };

	/* The kernel lists low PIDs first, which mostly live longest. */
	glob("/proc/[0-9]*", GLOB_NOSORT, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++)
		search_process(walk, found.gl_pathv[i]);
	globfree(&found);
}

void cli_folders_visit(const struct cli_folders *folders,
		       void (*visit)(void *self,
				     const struct cli_folder *folder),
		       void *self)
{
	struct walk walk = { visit, self, json_object() };
	char path[PATH_MAX];

	for (unsigned i = 0; i < folders->named.count; i++)
		offer(&walk, folders->named.at[i], false);
	if (folders->named.count == 0 || folders->has_all) {
		cli_folders_default(path);
		offer(&walk, path, true);
		if (geteuid() == 0 &&
		    (chosen_folder() == NULL || folders->has_all))
			offer_all_users(&walk);
	}
	if (folders->has_all)
		search(&walk);
	json_decref(walk.seen);
}
