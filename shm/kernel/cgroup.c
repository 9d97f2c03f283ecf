/* SPDX-License-Identifier: Apache-2.0 */
/*
 * /proc/self/cgroup shows the path of this process's group in each hierarchy.
 * /proc/self/mountinfo shows where a hierarchy is mounted, and which group is
 * the root of that mount. A container may see its own group as that root, while
 * its path is still the one on the host. Then the path begins with that of the
 * mount's root. Groups above the mount's root cannot be read, so their limits
 * stay unknown.
 */
#include "shm/kernel/cgroup.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "shm/text.h"

/* Version 1 shows a larger number if a group has no limit. Its usage is not read, which is slow. */
#define NO_LIMIT (UINT64_C(1) << 62)

/* Names of files and fields, which differ between the versions. */
struct names {
	const char *usual_mount;
	const char *limit;
	const char *usage;
	/*
	 * Fields of memory.stat: pages of files, with those of the groups
	 * below.
	 */
	const char *file_pages[2];
};

static const struct names names_v1 = {
	"/sys/fs/cgroup/memory",
	"memory.limit_in_bytes",
	"memory.usage_in_bytes",
	{ "total_inactive_file", "total_active_file" },
};

static const struct names names_v2 = {
	"/sys/fs/cgroup",
	"memory.max",
	"memory.current",
	{ "inactive_file", "active_file" },
};

/*
 * A hierarchy that may limit the memory. The strings come from malloc(), or are
 * NULL.
 */
struct tree {
	const struct names *names;
	/* this process's group, as a path from the root of the hierarchy */
	char *group;
	char *mount; /* where the hierarchy is mounted */
	char *from;  /* the group at the root of the mount */
};

static FILE *open_proc(const char *root, const char *name)
{
	char *path;
	FILE *file;

	if (asprintf(&path, "%s/proc/self/%s", root, name) < 0)
		return NULL;
	file = fopen(path, "re");
	free(path);
	return file;
}

static bool lists(const char *list, const char *word)
{
	size_t length = strlen(word);

	while (*list != '\0') {
		size_t next = strcspn(list, ",");

		if (next == length && memcmp(list, word, length) == 0)
			return true;
		list += next + (list[next] == ',');
	}
	return false;
}

/* A line is "4:memory:/path", or "0::/path" in version 2. */
static bool read_group(char *line, struct tree *tree)
{
	char *controllers = strchr(line, ':');
	char *path = controllers ? strchr(controllers + 1, ':') : NULL;

	if (path == NULL)
		return false;
	*controllers++ = '\0';
	*path++ = '\0';
	if (tree->names == &names_v1 ? !lists(controllers, "memory")
				     : strcmp(line, "0") != 0)
		return false;
	path[strcspn(path, "\n")] = '\0';
	tree->group = strdup(path);
	return tree->group != NULL;
}

/*
 * Decodes a path. A blank is written as "\040", and a few other bytes in the
 * same way.
 */
static void unescape(char *text)
{
	char *to = text;

	for (; *text != '\0'; to++) {
		if (text[0] == '\\' && strspn(text + 1, "01234567") >= 3) {
			*to = (char)((text[1] - '0') << 6 |
				     (text[2] - '0') << 3 | (text[3] - '0'));
			text += 4;
		} else {
			*to = *text++;
		}
	}
	*to = '\0';
}

/* Copies a field, counted from 0. Return: a string from malloc(), or NULL. */
static char *copy_field(const char *line, unsigned number)
{
	while (number-- > 0 && line != NULL) {
		line = strchr(line, ' ');
		line = line == NULL ? NULL : line + 1;
	}
	return line == NULL ? NULL : strndup(line, strcspn(line, " \n"));
}

/*
 * "TYPE SOURCE OPTIONS" follows " - ". In version 1, OPTIONS names the
 * controllers.
 */
static bool is_mount_of(const struct names *names, const char *line)
{
	const char *rest = strstr(line, " - ");
	char *type = rest == NULL ? NULL : copy_field(rest + 3, 0);
	char *options = rest == NULL ? NULL : copy_field(rest + 3, 2);
	bool is_ours = false;

	if (type != NULL && options != NULL)
		is_ours = names == &names_v1 ? strcmp(type, "cgroup") == 0 &&
						       lists(options, "memory")
					     : strcmp(type, "cgroup2") == 0;
	free(type);
	free(options);
	return is_ours;
}

/* A line is "36 25 0:31 FROM MOUNT OPTIONS - TYPE SOURCE OPTIONS". */
static bool read_mount(char *line, struct tree *tree)
{
	if (!is_mount_of(tree->names, line))
		return false;
	tree->from = copy_field(line, 3);
	tree->mount = copy_field(line, 4);
	if (tree->from == NULL || tree->mount == NULL)
		return false;
	unescape(tree->from);
	unescape(tree->mount);
	return true;
}

static bool find(const char *root, const char *name, struct tree *tree,
		 bool (*read_line)(char *line, struct tree *tree))
{
	FILE *file = open_proc(root, name);
	bool found = false;
	char *line = NULL;
	size_t size = 0;

	while (file != NULL && !found && getline(&line, &size, file) > 0)
		found = read_line(line, tree);
	free(line);
	if (file != NULL)
		fclose(file);
	return found;
}

static bool read_number(int group_fd, const char *name, uint64_t *ret_number)
{
	char text[64];

	return petal_text_read(group_fd, name, text, sizeof(text)) == 0 &&
	       sscanf(text, "%" SCNu64, ret_number) == 1; /* false for "max" */
}

static uint64_t file_bytes(const struct names *names, int group_fd)
{
	int fd = openat(group_fd, "memory.stat", O_RDONLY | O_CLOEXEC);
	FILE *file = fd < 0 ? NULL : fdopen(fd, "r");
	uint64_t sum = 0, value;
	char line[128], name[64];

	if (file == NULL) {
		if (fd >= 0)
			close(fd);
		return 0;
	}
	while (fgets(line, sizeof(line), file)) {
		if (sscanf(line, "%63s %" SCNu64, name, &value) == 2 &&
		    (strcmp(name, names->file_pages[0]) == 0 ||
		     strcmp(name, names->file_pages[1]) == 0))
			sum += value;
	}
	fclose(file);
	return sum;
}

static uint64_t left_in(const struct names *names, const char *group)
{
	int fd = open(group, O_PATH | O_DIRECTORY | O_CLOEXEC);
	uint64_t limit, usage, dropped, left = UINT64_MAX;

	if (fd < 0)
		return left;
	if (read_number(fd, names->limit, &limit) && limit < NO_LIMIT &&
	    read_number(fd, names->usage, &usage)) {
		dropped = file_bytes(names, fd);
		usage = usage > dropped ? usage - dropped : 0;
		left = limit > usage ? limit - usage : 0;
	}
	close(fd);
	return left;
}

/* The path of this process's group below the root of the mount. */
static const char *below_mount(const struct tree *tree)
{
	size_t from = strcmp(tree->from, "/") == 0 ? 0 : strlen(tree->from);
	const char *rest = tree->group + from;

	/*
	 * If the group lies outside of the mount's root, only that root is
	 * known to be above it.
	 */
	if (strncmp(tree->group, tree->from, from) != 0 ||
	    (*rest != '/' && *rest != '\0') || strstr(rest, "/..") != NULL)
		return "";
	return strcmp(rest, "/") == 0 ? "" : rest;
}

static uint64_t left_in_tree(const char *root, const struct tree *tree)
{
	size_t top = strlen(root) + strlen(tree->mount);
	uint64_t left, least = UINT64_MAX;
	char *path;

	if (asprintf(&path, "%s%s%s", root, tree->mount, below_mount(tree)) < 0)
		return least;
	for (;;) {
		left = left_in(tree->names, path);
		if (left < least)
			least = left;
		if (strlen(path) <= top)
			break;
		*strrchr(path, '/') = '\0';
	}
	free(path);
	return least;
}

/* This saves reading mountinfo, which takes long on a host with many mounts. */
static bool find_usual_mount(const char *root, struct tree *tree)
{
	char path[PATH_MAX];

	if (snprintf(path, sizeof(path), "%s%s%s/%s", root,
		     tree->names->usual_mount, tree->group,
		     tree->names->limit) >= (int)sizeof(path) ||
	    access(path, F_OK) != 0)
		return false;
	tree->from = strdup("/");
	tree->mount = strdup(tree->names->usual_mount);
	return true;
}

uint64_t cgroup_memory_left(const char *root)
{
	struct tree tree = { .names = &names_v1 };
	uint64_t left = UINT64_MAX;

	/* A controller belongs to one hierarchy, and that of version 2 does not list it. */
	if (!find(root, "cgroup", &tree, read_group))
		tree.names = &names_v2;
	if ((tree.group != NULL || find(root, "cgroup", &tree, read_group)) &&
	    (find_usual_mount(root, &tree) ||
	     find(root, "mountinfo", &tree, read_mount)) &&
	    tree.from != NULL && tree.mount != NULL)
		left = left_in_tree(root, &tree);
	free(tree.group);
	free(tree.mount);
	free(tree.from);
	return left;
}
