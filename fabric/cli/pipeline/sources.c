/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/sources.h"

#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* Symbolic links can make a tree endless. */
#define PATHS_MAX 4096u
#define SEPARATORS " \t\r\n,;()\\"

static void add_path(json_t *paths, const char *module, const char *ending)
{
	json_t *path = json_sprintf("%s%s", module, ending), *known;
	size_t i;

	json_array_foreach (paths, i, known) {
		if (json_equal(known, path))
			break;
	}
	if (i == json_array_size(paths) && i < PATHS_MAX)
		json_array_append(paths, path);
	json_decref(path);
}

/* Adds each part of a dotted name. Returns whether it is a package, which @dir then names. */
static bool add_module(json_t *paths, char dir[PATH_MAX], const char *name)
{
	struct stat file;

	while (*name != '\0') {
		size_t length = strcspn(name, "."), used = strlen(dir);

		snprintf(dir + used, PATH_MAX - used, "/%.*s", (int)length,
			 name);
		add_path(paths, dir, ".py");
		add_path(paths, dir, "/__init__.py");
		if (stat(dir, &file) < 0 || !S_ISDIR(file.st_mode))
			return false;
		name += length + (name[length] == '.');
	}
	return true;
}

/* The same for the name after "from", in the file @path. */
static bool add_origin(json_t *paths, char dir[PATH_MAX], const char *name,
		       const char *path)
{
	if (*name == '.')
		snprintf(dir, PATH_MAX, "%s", path);
	for (; *name == '.' && strrchr(dir, '/') != NULL; name++)
		*strrchr(dir, '/') = '\0';
	return add_module(paths, dir, name);
}

static void add_imports(json_t *paths, const char *path, const char *root)
{
	FILE *file = fopen(path, "re");
	char *line = NULL, base[PATH_MAX], dir[PATH_MAX];
	bool is_open = false, is_continued = false, is_package = false;
	size_t bytes = 0;

	while (file != NULL && getline(&line, &bytes, file) > 0) {
		const bool is_new = !is_open && !is_continued;
		char *rest, *word;

		line[strcspn(line, "#")] = '\0';
		is_continued = strchr(line, '\\') != NULL;
		is_open = (is_open || strchr(line, '(') != NULL) &&
			  strchr(line, ')') == NULL;
		word = strtok_r(line, SEPARATORS, &rest);
		if (is_new) {
			snprintf(base, sizeof(base), "%s", root);
			is_package = word != NULL &&
				     strcmp(word, "import") == 0;
			if (word != NULL && strcmp(word, "from") == 0 &&
			    (word = strtok_r(NULL, SEPARATORS, &rest)) != NULL)
				is_package =
					add_origin(paths, base, word, path);
			if (!is_package)
				is_open = is_continued = false;
			word = strtok_r(NULL, SEPARATORS, &rest);
		}
		for (; is_package && word != NULL;
		     word = strtok_r(NULL, SEPARATORS, &rest)) {
			if (strcmp(word, "as") == 0)
				strtok_r(NULL, SEPARATORS, &rest);
			else if (strcmp(word, "import") != 0)
				add_module(paths, strcpy(dir, base), word);
		}
	}
	free(line);
	if (file != NULL)
		fclose(file);
}

static bool is_python(const char *program)
{
	FILE *file = fopen(program, "re");
	const char *ending = strrchr(program, '.');
	char line[128] = "";

	if (file == NULL)
		return false;
	if (fgets(line, sizeof(line), file) == NULL)
		line[0] = '\0';
	fclose(file);
	return (ending != NULL && strcmp(ending, ".py") == 0) ||
	       (strncmp(line, "#!", 2) == 0 && strstr(line, "python") != NULL);
}

json_t *cli_sources(const char *program)
{
	json_t *paths = json_pack("[o]", json_string_nocheck(program)), *path;
	char real[PATH_MAX];
	const char *root;
	size_t i;

	if (!is_python(program) || realpath(program, real) == NULL)
		return paths;
	root = dirname(real);
	json_array_foreach (paths, i, path)
		add_imports(paths, json_string_value(path), root);
	return paths;
}
