/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/address.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "fabric/cli/local/petals.h"
#include "fabric/config/quote.h"
#include "fabric/config/shape.h"
#include "fabric/program/access.h"
#include "fabric/program/cli.h"
#include "fabric/program/folder.h"
#include "fabric/ring/dial.h"
#include "shm/clock.h"

static int complain(const char *source, const char *value, const char *expected)
{
	char shown[256];

	snprintf(shown, sizeof(shown), "%.255s", value);
	petal_settings_clean(shown);
	fprintf(stderr, "petal: %s is '%s', expected %s\n", source, shown,
		expected);
	return 2;
}

static const char *variable(const char *name)
{
	const char *value = getenv(name);

	return value != NULL && value[0] != '\0' ? value : NULL;
}

static bool has_type(const char *path, mode_t type)
{
	struct stat file;

	return stat(path, &file) == 0 && (file.st_mode & S_IFMT) == type;
}

/* The name of a ring, or of one of its shards. */
static bool is_ring(const char *word)
{
	return petal_shape_name_check(word) == 0;
}

/* Other users may not look into a node's directory. */
static bool is_node(const char *dir)
{
	char path[PATH_MAX + 16];

	snprintf(path, sizeof(path), "%s/journal.0", dir);
	return access(path, F_OK) == 0 || errno == EACCES;
}

bool cli_address_host_has_node(void)
{
	return is_node(CLI_DIR_DEFAULT);
}

bool cli_address_has_variable(void)
{
	return variable("PETAL_DIRS") != NULL || variable("PETAL_URL") != NULL;
}

/* The forms. Each function that returns a bool adds nothing unless its form fits. */

static bool add_folder(struct cli_address *address, const char *folder)
{
	unsigned count =
		is_node(folder)
			? 0
			: cli_folder_nodes(folder,
					   address->places + address->count,
					   CLI_PLAN_NODES_MAX - address->count);

	address->count += count;
	return count > 0;
}

static bool add_own_folder(struct cli_address *address, const char *ring)
{
	static const char *const endings[] = { ".petals", ".pipeline.petals" };
	char folder[PETAL_QUEUE_NAME_BYTES + 32], whole[PETAL_QUEUE_NAME_BYTES];

	for (unsigned i = 0; ring != NULL && is_ring(ring) && i < 2; i++) {
		petal_lanes_ring(ring, whole);
		snprintf(folder, sizeof(folder), "%s%s", whole, endings[i]);
		if (add_folder(address, folder))
			return true;
	}
	return false;
}

static int add_dir(struct cli_address *address, const char *dir, size_t length)
{
	char path[PATH_MAX];

	if (length >= PATH_MAX || address->count == CLI_PLAN_NODES_MAX)
		return complain("a directory", dir,
				"at most 8 paths of less than 4096 bytes");
	snprintf(path, sizeof(path), "%.*s", (int)length, dir);
	if (!add_folder(address, path))
		strcpy(address->places[address->count++], path);
	return 0;
}

static int add_dirs(struct cli_address *address, const char *source,
		    const char *list, const char *expected)
{
	for (const char *at = list;; at++) {
		size_t length = strcspn(at, ",");
		int code = length == 0 ? complain(source, list, expected)
				       : add_dir(address, at, length);

		at += length;
		if (code != 0 || *at == '\0')
			return code;
	}
}

static int add_url(struct cli_address *address, const char *source,
		   const char *url)
{
	size_t length = strlen(CLI_PLAN_SCHEME);

	if (!cli_plan_is_url(url) || strcspn(url + length, "/") == 0)
		return complain(source, url, "petal://HOST,HOST");
	length += strcspn(url + length, "/");
	if (length >= PATH_MAX)
		return complain(source, url, "fewer hosts");
	snprintf(address->places[address->count++], PATH_MAX, "%.*s",
		 (int)length, url);
	return 0;
}

static int add_file(struct cli_address *address, const char *path)
{
	static struct cli_plan plan;
	char error[PETAL_SETTINGS_ERROR_BYTES], word[PATH_MAX];
	bool is_program = cli_plan_is_program(path);

	snprintf(word, sizeof(word), "%s", path);
	if ((is_program ? cli_plan_of_program((char *const[]){ word, NULL },
					      &(struct cli_plan_program){ 0 },
					      &plan, error)
			: cli_plan_load(path, &plan, error)) < 0) {
		fprintf(stderr, "petal: %s\n", error);
		return 2;
	}
	strcpy(address->ring, plan.ring);
	if (cli_plan_is_remote(&plan))
		return add_url(address, "nodes", plan.url);
	address->is_pipeline = !is_program;
	strcpy(address->own, plan.own);
	for (; address->count < plan.dir_count; address->count++)
		strcpy(address->places[address->count],
		       plan.dirs[address->count]);
	return 0;
}

/* Returns -1 if neither variable is set. */
static int add_variables(struct cli_address *address)
{
	const char *dirs = variable("PETAL_DIRS"), *url = variable("PETAL_URL");

	return dirs != NULL  ? add_dirs(address, "PETAL_DIRS", dirs, "DIR,...")
	       : url != NULL ? add_url(address, "PETAL_URL", url)
			     : -1;
}

static int add_fallback(struct cli_address *address, const char *ring)
{
	int code = add_variables(address);

	if (code >= 0)
		return code;
	if (!add_own_folder(address, ring) &&
	    (cli_address_host_has_node() ||
	     !add_folder(address, CLI_CLUSTER_DIR)))
		strcpy(address->places[address->count++], CLI_DIR_DEFAULT);
	return 0;
}

static int set_ring(struct cli_address *address, const char *word,
		    const char *ring, size_t length)
{
	snprintf(address->ring, sizeof(address->ring), "%.*s", (int)length,
		 ring);
	return length < sizeof(address->ring) && is_ring(address->ring)
		       ? 0
		       : complain(
				 "the address", word,
				 "a ring's name of 1 to 31 letters, digits, '-' or '_' in it");
}

/* Reads the forms that need no variable. Returns -1 for any other word. */
static int read_explicit(const char *word, struct cli_address *address)
{
	const char *at = word + strcspn(word, "@/");
	int code;

	*address = (struct cli_address){ .count = 0 };
	if (cli_plan_is_url(word)) {
		code = add_url(address, "the address", word);
		at = word + strlen(address->places[0]);
		return code != 0 || at[0] == '\0' || at[1] == '\0'
			       ? code
			       : set_ring(address, word, at + 1,
					  strlen(at + 1));
	}
	if (has_type(word, S_IFREG))
		return add_file(address, word);
	if (is_node(word))
		return add_dir(address, word, strlen(word));
	if (add_folder(address, word))
		return 0;
	if (*at != '@' || has_type(word, S_IFDIR))
		return -1;
	code = set_ring(address, word, word, (size_t)(at - word));
	return code != 0 ? code
			 : add_dirs(address, "the list behind '@'", at + 1,
				    "RING@DIR,...");
}

/* A user may have started both commands at once. */
static bool has_stopped(const char *own)
{
	char reason[CLI_ACCESS_BYTES];

	return own[0] != '\0' && !cli_access_refused(own, reason) &&
	       !cli_petals_await(own, petal_clock_now_ns() + PETAL_S(1));
}

int cli_address_read(const char *word, struct cli_address *ret_address)
{
	int code = read_explicit(word, ret_address);

	if (code == 0 && has_stopped(ret_address->own)) {
		fprintf(stderr,
			"petal: '%s' is not running: start it with 'petal run' in "
			"another terminal\n",
			word);
		return 1;
	}
	if (code >= 0)
		return code;
	if (cli_plan_is_name(word)) {
		strcpy(ret_address->ring, word);
		return add_fallback(ret_address, word);
	}
	return has_type(word, S_IFDIR)
		       ? add_dir(ret_address, word, strlen(word))
		       : add_file(ret_address, word);
}

int cli_address_read_dir(const char *dir, const char *ring,
			 struct cli_address *ret_address)
{
	int code;

	if (dir != NULL) {
		code = read_explicit(dir, ret_address);
		if (code >= 0 || add_own_folder(ret_address, dir))
			return code < 0 ? 0 : code;
		return add_dir(ret_address, dir, strlen(dir));
	}
	*ret_address = (struct cli_address){ .count = 0 };
	return add_fallback(ret_address, ring);
}

const char *cli_address_place(const struct cli_address *address)
{
	for (unsigned i = 0; address->count > 1 && i < address->count; i++) {
		int fd = node_dial(address->places[i], 0);

		if (fd >= 0) {
			close(fd);
			return address->places[i];
		}
	}
	return address->places[0];
}

int cli_address_find(const char **dir, const char *ring)
{
	static struct cli_address found[2];
	/* @dir may be the result of the last call. */
	int code = cli_address_read_dir(*dir, ring, &found[1]);

	if (code != 0)
		return code;
	found[0] = found[1];
	*dir = cli_address_place(&found[0]);
	return 0;
}

int cli_address_find_node(const char **dir, const char *ring)
{
	int code = cli_address_find(dir, ring);

	if (code != 0 || !cli_plan_is_url(*dir))
		return code;
	fprintf(stderr,
		"petal: this command needs a node on this host, but the address "
		"is %s: run it on a node's host, or give --dir\n",
		PETAL_QUOTED(*dir));
	return 1;
}

static bool is_name_alone(const char *word)
{
	return is_ring(word) && !has_type(word, S_IFREG);
}

static int read_ring(const char *word, struct cli_address *address)
{
	int code = read_explicit(word, address);

	if (code > 0 || (code == 0 && address->ring[0] != '\0'))
		return code;
	return complain("the ring's name", word,
			"1 to 31 letters, digits, '-' or '_'; or RING@DIR, "
			"petal://HOST/RING or a program");
}

int cli_address_find_ring(const char **ring, const char **dir)
{
	static struct cli_address address;
	int code;

	if (is_ring(*ring))
		return cli_address_find(dir, *ring);
	code = *dir != NULL
		       ? complain(
				 "the ring's name", *ring,
				 "1 to 31 letters, digits, '-' or '_' beside --dir")
		       : read_ring(*ring, &address);
	*ring = address.ring;
	*dir = cli_address_place(&address);
	return code;
}

bool cli_address_is_empty(const struct cli_address *address)
{
	return strcmp(address->places[0], CLI_DIR_DEFAULT) == 0 &&
	       !cli_address_host_has_node();
}

int cli_address_for_client(const char **word, const char *dir)
{
	static char text[sizeof(struct cli_address)];
	static struct cli_address address;
	bool is_name = is_name_alone(*word) || (dir != NULL && is_ring(*word));
	const char *ring = is_name ? *word : address.ring;
	char *end = text;
	int code;

	if (cli_plan_is_url(*word))
		return 0;
	code = is_name ? cli_address_read_dir(dir, ring, &address)
		       : read_ring(*word, &address);
	if (code != 0 ||
	    (is_name && dir == NULL && cli_address_is_empty(&address)))
		return code;
	if (cli_plan_is_url(address.places[0])) {
		stpcpy(stpcpy(stpcpy(end, address.places[0]), "/"), ring);
	} else {
		if (is_name && strchr(address.places[0], ',') != NULL)
			return complain(
				"--dir", address.places[0],
				"one directory without a comma: write RING@DIR,DIR for several");
		end = stpcpy(end, ring);
		for (unsigned i = 0; i < address.count; i++)
			end = stpcpy(stpcpy(end, i == 0 ? "@" : ","),
				     address.places[i]);
	}
	*word = text;
	return 0;
}
