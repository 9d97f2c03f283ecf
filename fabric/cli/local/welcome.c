/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/local/welcome.h"

#include <stdlib.h>
#include <string.h>

#include "fabric/config/quote.h"
#include "fabric/config/replace.h"
#include "fabric/cli/local/grants.h"
#include "fabric/program/ask.h"
#include "shm/error.h"
#include "shm/text.h"

#define KEY_NAME "up"
#define SECRET_LINE "export PETAL_KEY_SECRET="

/* Returns the key whose secret @text has, or NULL if the cluster has revoked that key. */
static json_t *recall(const struct cli_grants *grants, const char *text)
{
	json_t *key = cli_grants_find(grants, KEY_NAME);
	const char *line = strstr(text, SECRET_LINE);

	if (key == NULL || line == NULL ||
	    strstr(text, cli_ask_text(key, "id")) == NULL)
		return NULL;
	line += strlen(SECRET_LINE);
	json_object_set_new(key, "secret",
			    json_stringn(line, strcspn(line, "\n")));
	return json_incref(key);
}

static json_t *find_key(struct cli_grants *grants, const char *path)
{
	static char text[8192];
	int err = petal_text_read(AT_FDCWD, path, text, sizeof(text));
	json_t *key = NULL;

	if (err == -ENOENT) {
		key = json_pack("{s:[s], s:[s], s:[s], s:[s], s:[s]}", "put",
				"*", "take", "*", "manage", "*", "backup", "*",
				"watch", "*");
		if (cli_grants_add(grants, KEY_NAME, key))
			return key;
		json_decref(key);
		return NULL;
	}
	if (err < 0)
		fprintf(stderr, "petal up: cannot read '%s': %s\n", path,
			petal_strerror(err));
	else if ((key = recall(grants, text)) == NULL)
		fprintf(stderr,
			"petal up: the key in '%s' was revoked; for a new one, delete "
			"this file, and run petal up again\n",
			path);
	return key;
}

/* The file is written each time, because the nodes may have changed. */
static void save(const json_t *variables, const char *path)
{
	char *text = NULL;
	size_t length = 0;
	FILE *file = open_memstream(&text, &length);
	int err;

	if (file == NULL)
		return;
	cli_grants_print(variables, file);
	fclose(file);
	err = petal_file_replace(path, text, length);
	puts("\nClients of SQS and of petal:// need variables with a key, which has all rights.");
	if (err == 0)
		printf("\nTo set them in a shell, run:  . %s\n",
		       PETAL_QUOTED(path));
	else
		fprintf(stderr, "petal up: cannot write '%s': %s\n", path,
			petal_strerror(err));
	free(text);
}

static bool has_front(const char *dir)
{
	struct petal_node node;
	json_t *status = NULL;
	bool has;

	if (petal_node_attach(dir, &node) < 0)
		return false;
	petal_node_status(&node, &status);
	petal_node_detach(&node);
	has = json_is_object(json_object_get(status, "front"));
	json_decref(status);
	return has;
}

void cli_welcome(const struct cli_cluster *cluster)
{
	const char *dir = cluster->nodes[0].dir;
	char path[PATH_MAX + sizeof(CLI_CLUSTER_ENV) + 1];
	struct cli_grants grants;
	json_t *key, *variables;

	if (!has_front(dir) || !cli_grants_open("petal up", dir, &grants))
		return;
	snprintf(path, sizeof(path), "%s/" CLI_CLUSTER_ENV, cluster->called);
	key = find_key(&grants, path);
	if (key != NULL) {
		variables = cli_grants_variables(&grants, key);
		save(variables, path);
		json_decref(variables);
		json_decref(key);
	}
	cli_grants_close(&grants);
}
