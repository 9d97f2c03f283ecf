/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal node move --stopped: writes new addresses into the petald.conf of a stopped node, and into
 * the list of nodes in its directory (fabric/registry/stored.h). Both lists are checked before
 * either is written. A command that was killed can be repeated.
 */
#include "fabric/cli/cluster/readdress.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "fabric/config/replace.h"
#include "fabric/config/spelling.h"
#include "fabric/registry/stored.h"
#include "fabric/config/settings.h"
#include "shm/clock.h"
#include "shm/error.h"

#define LOCK_TRIES \
	100u /* of 10 ms: a killed petald keeps its lock for a moment */

/* A list of nodes, before and after the change. */
struct change {
	struct petal_nodes old;
	struct petal_nodes next;
};

struct readdress {
	char path[PATH_MAX]; /* of petald.conf, without links */
	char dir[2 * PATH_MAX];
	struct petal_config config;
	struct change file;
	struct change stored; /* without nodes if the directory has no list */
};

static int fail(const char *what, const char *why)
{
	fprintf(stderr, "petal node: '%s': %s\n", what, why);
	return 1;
}

/* Reading. */

/* A relative directory begins beside the file, as for petal up, or else here. */
static void find_dir(struct readdress *r)
{
	char folder[PATH_MAX];

	strcpy(folder, r->path);
	snprintf(r->dir, sizeof(r->dir), "%s/%s", dirname(folder),
		 r->config.dir);
	if (r->config.dir[0] == '/' || access(r->dir, F_OK) < 0)
		strcpy(r->dir, r->config.dir);
}

/* The lock ends with this process. */
static int lock_registry(const struct readdress *r)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(10));
	char path[sizeof(r->dir) + 16];
	int fd;

	snprintf(path, sizeof(path), "%s/registry", r->dir);
	fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT ? 0 : fail(path, petal_strerror(-errno));
	for (unsigned i = 0; i < LOCK_TRIES; i++) {
		if (flock(fd, LOCK_EX | LOCK_NB) == 0)
			return 0;
		nanosleep(&pause, NULL);
	}
	close(fd);
	return fail(r->dir, "a petald runs there: end it first");
}

static int read_lists(struct readdress *r, const char *config)
{
	char error[PETAL_CONFIG_ERROR_BYTES];
	int err;

	if (realpath(config, r->path) == NULL)
		return fail(config, petal_strerror(-errno));
	if (petal_config_load(config, &r->config, error) < 0) {
		fprintf(stderr, "petal node: %s\n", error);
		return 1;
	}
	find_dir(r);
	if (lock_registry(r) != 0)
		return 1;
	err = petal_stored_read(r->dir, &r->stored.old);
	if (err < 0 && err != -ENOENT)
		return fail(r->dir, petal_strerror(err));
	petal_nodes_begin(&r->file.old, &r->config);
	r->file.next = r->file.old;
	r->stored.next = r->stored.old;
	return 0;
}

/* The change. */

static void put_host(char *address, const char *host)
{
	char old[PETAL_HOST_ADDRESS_BYTES], fresh[PETAL_HOST_ADDRESS_BYTES];

	strcpy(old, address);
	snprintf(fresh, sizeof(fresh), "%s:", host);
	petal_host_join(fresh, old, address);
}

/* The node keeps its ports. False: the list has no such node. */
static bool put_place(struct petal_nodes *list, const struct cli_place *place)
{
	for (unsigned i = 0; i < list->count; i++) {
		struct petal_config_node *node = &list->at[i];

		if (strcmp(node->member.name, place->name) != 0)
			continue;
		put_host(node->member.address, place->host);
		put_host(node->registry, place->host);
		put_host(node->clients, place->host);
		return true;
	}
	return false;
}

static void take_file(struct readdress *r)
{
	for (unsigned i = 0; i < r->stored.next.count; i++) {
		struct petal_config_node *node = &r->stored.next.at[i];
		const struct petal_config_node *written =
			petal_nodes_find(&r->file.old, node->member.node);

		if (written == NULL)
			continue;
		strcpy(node->member.address, written->member.address);
		strcpy(node->registry, written->registry);
		strcpy(node->clients, written->clients);
	}
}

static int check_hosts(const struct readdress *r,
		       const struct petal_nodes *list, char *why)
{
	struct petal_config config = r->config;

	memcpy(config.nodes, list->at, sizeof(list->at));
	config.node_count = list->count;
	return petal_config_hosts(&config, "the new list", why);
}

static int check(const struct readdress *r, const struct change *change)
{
	char why[PETAL_CONFIG_ERROR_BYTES + PETAL_NODES_WHY_BYTES];

	if (change->next.count == 0)
		return 0;
	/* If the old list has two domains on a host, petald gets --allow-same-host. */
	if (petal_nodes_check(&change->next, why) == 0 &&
	    (check_hosts(r, &change->old, why) < 0 ||
	     check_hosts(r, &change->next, why) == 0))
		return 0;
	fprintf(stderr, "petal node: nothing was changed: %s\n", why);
	return 1;
}

/* Writing. */

/* The address of a node that a line of its section sets, or NULL. */
static const char *address_in(const char *line,
			      const struct petal_config_node *node)
{
	char key[16];

	if (node == NULL || sscanf(line, " %15[a-z]", key) != 1)
		return NULL;
	if (strcmp(key, "fabric") == 0)
		return node->member.address;
	if (strcmp(key, "registry") == 0)
		return node->registry;
	return strcmp(key, "clients") == 0 ? node->clients : NULL;
}

/* Copies the file with the new addresses. Comments and all other bytes stay. */
static void copy_lines(const struct change *file, FILE *from, FILE *to)
{
	unsigned node = 0;
	char *line = NULL;
	size_t size = 0;

	while (getline(&line, &size, from) > 0) {
		const char *old, *fresh, *at;
		char plain[PETAL_SETTINGS_LINE_MAX], *start;

		snprintf(plain, sizeof(plain), "%s", line);
		start = plain + strspn(plain, " \t\xef\xbb\xbf");
		spelling_lower(start);
		if (*start == '[' && sscanf(start, "[node %u", &node) != 1)
			node = 0;
		old = address_in(start, petal_nodes_find(&file->old, node));
		fresh = address_in(start, petal_nodes_find(&file->next, node));
		at = old == NULL ? NULL : strstr(line, old);
		if (at == NULL)
			fputs(line, to);
		else
			fprintf(to, "%.*s%s%s", (int)(at - line), line, fresh,
				at + strlen(old));
	}
	free(line);
}

static int write_config(const struct readdress *r)
{
	FILE *from = fopen(r->path, "re"), *to;
	char *text = NULL;
	size_t length;
	int err = -ENOMEM;

	if (from == NULL)
		return -errno;
	to = open_memstream(&text, &length);
	if (to != NULL) {
		copy_lines(&r->file, from, to);
		if (fclose(to) == 0)
			err = ferror(from) ? -EIO
					   : petal_file_replace(r->path, text,
								length);
	}
	fclose(from);
	free(text);
	return err;
}

static bool has_moved(const struct change *change, unsigned i)
{
	return !petal_nodes_is_same_place(&change->old.at[i],
					  &change->next.at[i]);
}

static bool has_any_moved(const struct change *change)
{
	for (unsigned i = 0; i < change->old.count; i++) {
		if (has_moved(change, i))
			return true;
	}
	return false;
}

static int report(const char *where, const struct change *change, int err)
{
	if (err < 0)
		return fail(where, petal_strerror(err));
	for (unsigned i = 0; i < change->old.count; i++) {
		if (has_moved(change, i))
			printf("%s: node %s moves from %s to %s\n", where,
			       change->old.at[i].member.name,
			       change->old.at[i].member.address,
			       change->next.at[i].member.address);
	}
	return 0;
}

int cli_readdress(const char *config, const struct cli_place *places,
		  unsigned count)
{
	static struct readdress r;
	int code = read_lists(&r, config);

	for (unsigned i = 0; code == 0 && i < count; i++) {
		bool is_in_file = put_place(&r.file.next, &places[i]);

		if (!put_place(&r.stored.next, &places[i]) && !is_in_file)
			code = fail(places[i].name,
				    "neither the file nor the directory has "
				    "such a node, so nothing was changed");
	}
	if (count == 0)
		take_file(&r);
	if (code != 0 || check(&r, &r.file) != 0 || check(&r, &r.stored) != 0)
		return 1;
	if (!has_any_moved(&r.stored) && !has_any_moved(&r.file))
		puts("this node has these addresses already");
	if (has_any_moved(&r.stored))
		code = report(r.dir, &r.stored,
			      petal_stored_write(r.dir, &r.stored.next));
	if (code == 0 && has_any_moved(&r.file))
		code = report(config, &r.file, write_config(&r));
	return code;
}
