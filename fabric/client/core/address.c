/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the address and the options of a client. */
#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/client/local/cut.h"
#include "fabric/client/core/private.h"
#include "fabric/log/hash_slots.h"

#define SCHEME "petal://"
#define HOST_DIR "/var/lib/petalith"
#define OWN_BYTES 64u
#define OWN_DIRS_BYTES (CLIENT_OWN_DIRS * (OWN_BYTES + 3))
#define NAME_LETTERS                 \
	"abcdefghijklmnopqrstuvwxyz" \
	"ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

static const char *variable(const char *name)
{
	const char *value = secure_getenv(name);

	return value == NULL || value[0] == '\0' ? NULL : value;
}

static int copy_text(const char *text, const char *name, char **ret_copy)
{
	if (text == NULL)
		text = variable(name);
	*ret_copy = text == NULL ? NULL : strdup(text);
	return text != NULL && *ret_copy == NULL ? -ENOMEM : 0;
}

int client_ring_name_check(struct petal_client *client, const char *name,
			   size_t length)
{
	char shard[PETAL_QUEUE_NAME_BYTES], ring[PETAL_QUEUE_NAME_BYTES];

	snprintf(shard, sizeof(shard), "%.*s", length > 31 ? 31 : (int)length,
		 name);
	petal_lanes_ring(shard, ring);
	if (length >= sizeof(shard) || ring[strspn(ring, NAME_LETTERS)] != '\0')
		return client_fail(client, -EINVAL,
				   "'%.*s' is not the name of a ring: expected "
				   "up to 31 letters, digits, '-' or '_'",
				   length > 200 ? 200 : (int)length, name);
	return 0;
}

static int read_ring(struct petal_client *client, const char *name,
		     size_t length, struct client_settings *settings)
{
	snprintf(settings->ring, sizeof(settings->ring), "%.*s",
		 length > 31 ? 31 : (int)length, name);
	return client_ring_name_check(client, name, length);
}

static int read_hosts(struct petal_client *client, const char *url,
		      struct client_settings *settings)
{
	const char *hosts = url + strlen(SCHEME);
	size_t length = strncmp(url, SCHEME, strlen(SCHEME)) == 0
				? strcspn(hosts, "/")
				: 0;

	if (length == 0)
		return client_fail(client, -EINVAL,
				   "'%.200s' names no host: expected "
				   "petal://HOST[:PORT],.../RING",
				   url);
	settings->hosts = strndup(hosts, length);
	if (settings->hosts == NULL)
		return -ENOMEM;
	/* A ring in the address goes before one in $PETAL_URL. */
	if (hosts[length] == '\0' || settings->ring[0] != '\0')
		return 0;
	return read_ring(client, hosts + length + 1, strlen(hosts + length + 1),
			 settings);
}

static int add_dir(struct petal_client *client, const char *dir, size_t length,
		   struct client_settings *settings)
{
	char **dirs;

	if (length == 0)
		return client_fail(
			client, -EINVAL,
			"a directory of the address is empty: expected RING@DIR,...");
	dirs = reallocarray(settings->dirs, settings->dir_count + 1,
			    sizeof(*dirs));
	if (dirs == NULL)
		return -ENOMEM;
	settings->dirs = dirs;
	dirs[settings->dir_count] = strndup(dir, length);
	if (dirs[settings->dir_count] == NULL)
		return -ENOMEM;
	settings->dir_count++;
	if (dir[0] != '/' && settings->cwd == NULL)
		settings->cwd = getcwd(NULL, 0);
	return 0;
}

/* Adds the directory of a node, or the nodes a, b, ... of a folder that petal init has made. */
static int add_place(struct petal_client *client, const char *place,
		     size_t length, struct client_settings *settings)
{
	char path[PATH_MAX], node = 'a';
	int err = 0;

	for (; err == 0 && length > 0 && node <= 'z'; node++) {
		if (snprintf(path, sizeof(path), "%.*s/%c.conf", (int)length,
			     place, node) >= (int)sizeof(path) ||
		    access(path, F_OK) < 0)
			break;
		*strrchr(path, '.') = '\0';
		if (access(path, F_OK) < 0)
			break;
		err = add_dir(client, path, strlen(path), settings);
	}
	return node > 'a' ? err : add_dir(client, place, length, settings);
}

static int add_dirs(struct petal_client *client, const char *list,
		    struct client_settings *settings)
{
	for (;;) {
		size_t length = strcspn(list, ",");
		int err = add_place(client, list, length, settings);

		if (err < 0 || list[length] == '\0')
			return err;
		list += length + 1;
	}
}

/* Finds the nodes that this user's petal run keeps in the working directory. */
static bool find_own_dirs(const struct client_settings *settings,
			  char ret_dirs[OWN_DIRS_BYTES])
{
	static const char *const endings[] = { ".petals", ".pipeline.petals" };
	char own[OWN_BYTES], room[PATH_MAX];
	struct stat found;

	for (unsigned i = 0; settings->ring[0] != '\0' && i < 2; i++) {
		snprintf(own, sizeof(own), "%s%s", settings->ring, endings[i]);
		if (getauxval(AT_SECURE) != 0 ||
		    lstat(client_settings_path(settings, own, room), &found) <
			    0 ||
		    found.st_uid != geteuid())
			continue;
		snprintf(ret_dirs, OWN_DIRS_BYTES, "%s/a,%s/b,%s/c", own, own,
			 own);
		return true;
	}
	return false;
}

/* Those nodes, or else the host's node. */
static int add_usual_dirs(struct petal_client *client,
			  struct client_settings *settings)
{
	char dirs[OWN_DIRS_BYTES];

	if (settings->cwd == NULL)
		settings->cwd = getcwd(NULL, 0);
	settings->is_fallback = !find_own_dirs(settings, dirs);
	return settings->is_fallback
		       ? add_dir(client, HOST_DIR, strlen(HOST_DIR), settings)
		       : add_dirs(client, dirs, settings);
}

bool client_settings_revise(struct petal_client *client,
			    struct client_settings *settings)
{
	char dirs[OWN_DIRS_BYTES];

	if (!settings->is_fallback || !find_own_dirs(settings, dirs))
		return false;
	settings->is_fallback = false;
	add_dirs(client, dirs, settings);
	if (settings->dir_count > 1) {
		free(settings->dirs[0]);
		memmove(settings->dirs, settings->dirs + 1,
			--settings->dir_count * sizeof(*settings->dirs));
	}
	return true;
}

static int read_place(struct petal_client *client, const char *address,
		      const struct petal_client_options *options,
		      struct client_settings *settings)
{
	size_t length = strcspn(address, "@");
	const char *url = variable("PETAL_URL"), *dirs = variable("PETAL_DIRS");
	int err;

	if (strncmp(address, SCHEME, strlen(SCHEME)) == 0)
		return read_hosts(client, address, settings);
	err = read_ring(client, address, length, settings);
	if (err == 0 && address[length] != '\0')
		err = add_dirs(client, address + length + 1, settings);
	if (err < 0 || settings->dir_count > 0)
		return err;
	for (unsigned i = 0; err == 0 && i < options->dir_count; i++)
		err = add_place(client, options->dirs[i],
				strlen(options->dirs[i]), settings);
	if (err < 0 || settings->dir_count > 0)
		return err;
	return dirs != NULL  ? add_dirs(client, dirs, settings)
	       : url != NULL ? read_hosts(client, url, settings)
			     : add_usual_dirs(client, settings);
}

int client_settings_read(struct petal_client *client, const char *address,
			 const struct petal_client_options *options,
			 struct client_settings *settings)
{
	static const struct petal_client_options usual = {
		.size = sizeof(usual),
	};
	int err;

	if (options == NULL)
		options = &usual;
	if (options->size < sizeof(*options))
		return client_fail(client, -EINVAL,
				   "the field size of the options is not set");
	if ((unsigned)options->level >= PETAL_LEVEL_COUNT ||
	    (options->flags &
	     ~(PETAL_CLIENT_ONCE | PETAL_CLIENT_BARE | CLIENT_CUT_READER |
	       CLIENT_ONE_SHARD | CLIENT_FOR_OTHERS)) != 0)
		return client_fail(client, -EINVAL,
				   "the options have an unknown level or flag");
	/* No record reaches mem2 before it has reached the ring's least level. */
	settings->level = options->level == PETAL_LEVEL_NONE ? PETAL_LEVEL_MEM2
							     : options->level;
	settings->ring_level = options->level < PETAL_LEVEL_MEM2
				       ? PETAL_LEVEL_NONE
				       : options->level;
	settings->flags = options->flags;
	err = read_place(client, address == NULL ? "" : address, options,
			 settings);
	if (err == 0)
		err = copy_text(options->key_id, "PETAL_KEY_ID",
				&settings->key_id);
	if (err == 0)
		err = copy_text(options->key_secret, "PETAL_KEY_SECRET",
				&settings->key_secret);
	if (err == 0)
		err = copy_text(options->ca_file, "PETAL_CA_FILE",
				&settings->ca_file);
	return err;
}

/* A process may lack the right to search the parents of its working directory. */
const char *client_settings_path(const struct client_settings *settings,
				 const char *dir, char *room)
{
	if (dir[0] == '/' || settings->cwd == NULL ||
	    (getcwd(room, PATH_MAX) != NULL &&
	     strcmp(room, settings->cwd) == 0) ||
	    snprintf(room, PATH_MAX, "%s/%s", settings->cwd, dir) >= PATH_MAX)
		return dir;
	return room;
}

void client_settings_free(struct client_settings *settings)
{
	for (unsigned i = 0; i < settings->dir_count; i++)
		free(settings->dirs[i]);
	if (settings->key_secret != NULL)
		sodium_memzero(settings->key_secret,
			       strlen(settings->key_secret));
	free(settings->cwd);
	free(settings->dirs);
	free(settings->hosts);
	free(settings->key_id);
	free(settings->key_secret);
	free(settings->ca_file);
}
