/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where the petalds of a directory listen, and that no two directories come to one place.
 *
 * DIR/place names the directory by its device and inode. A copy of the directory, or one
 * that was restored, has others: it keeps its data, and gets addresses of its own. So does one
 * whose ports are in use. A directory that was renamed is the same.
 *
 * Release 0.1.0 wrote no place, and whole paths into the configurations. In a copy they lead to
 * the original, which is how a copy is known.
 *
 * Crash: each file is whole or as it was. The place is written after the configurations, and
 * where these differ from each other the next start writes them again.
 */
#include "fabric/cli/local/petals.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "fabric/config/config.h"
#include "fabric/config/host.h"
#include "fabric/config/replace.h"
#include "fabric/cli/local/layout.h"
#include "fabric/auth/seal.h"
#include "shm/error.h"

/* This host's loopback has 16 million, and other programs use the first. */
static in_addr_t choose_host(const struct cli_petals *petals)
{
	if (petals->address != NULL)
		return inet_addr(petals->address);
	return htonl(INADDR_LOOPBACK + 1 + randombytes_uniform(0xfffffd));
}

static int write_configs(struct cli_petals *petals)
{
	in_addr_t host = choose_host(petals);
	/* The registry of an existing directory knows these names and domains. */
	struct cli_layout layout = { .cluster = "own",
				     .count = CLI_PETALS,
				     .has_clients = petals->has_fronts,
				     .has_racks = true,
				     .replaces = true,
				     .is_trial = true };
	/* Shared memory would bypass another provider, and encryption its one-sided writes. */
	const char *way = strcmp(petals->provider, "tcp") == 0
				  ? "encrypt = yes\n"
				  : "encrypt = no\nmap_backups = no\n";
	int err = cli_layout_place(&layout, host);

	if (err < 0)
		return cli_petals_fail(petals,
				       "cannot find free ports at %s: %s",
				       inet_ntoa((struct in_addr){ host }),
				       petal_strerror(err));
	/* That of the last one says that all is made. */
	for (unsigned i = 0; i < CLI_PETALS; i++) {
		const struct cli_petal *petal = &petals->at[i];

		err = cli_layout_write(
			&layout, i, petal->config,
			"dir = %s\nkey = cluster.key\nprovider = %s\n%s"
			"journal_bytes = %" PRIu64 "\n" CLI_LAYOUT_PATIENT,
			petal->name, petals->provider, way,
			petals->journal_bytes);
		if (err < 0)
			return cli_petals_fail(petals, "cannot write '%s': %s",
					       petal->config,
					       petal_strerror(err));
	}
	return 0;
}

static int make(struct cli_petals *petals)
{
	char key[PATH_MAX];
	int err;

	snprintf(key, sizeof(key), "%.*s/cluster.key", PATH_MAX - 16,
		 petals->dir);
	/* Of a start that did not get further. */
	unlink(key);
	err = petal_seal_key_create(key);
	return err < 0 ? cli_petals_fail(petals, "cannot write '%s': %s", key,
					 petal_strerror(err))
		       : write_configs(petals);
}

/* The place. */

static void name_place(const struct cli_petals *petals, char path[PATH_MAX],
		       char text[64])
{
	struct stat dir = { 0 };

	fstat(petals->lock_fd, &dir);
	snprintf(text, 64, "%" PRIu64 " %" PRIu64 "\n", (uint64_t)dir.st_dev,
		 (uint64_t)dir.st_ino);
	snprintf(path, PATH_MAX, "%.*s/place", PATH_MAX - 16, petals->dir);
}

enum place {
	PLACE_NONE, /* made by a release that wrote none: it is where it was */
	PLACE_SAME,
	PLACE_OTHER,
};

static enum place read_place(const struct cli_petals *petals)
{
	char path[PATH_MAX], text[64], found[64] = "";
	FILE *file;

	name_place(petals, path, text);
	file = fopen(path, "re");
	if (file == NULL)
		return PLACE_NONE;
	if (fgets(found, sizeof(found), file) == NULL)
		found[0] = '\0';
	fclose(file);
	return strcmp(found, text) == 0 ? PLACE_SAME : PLACE_OTHER;
}

/* If that fails, as on a full disk, the next start may choose addresses again. */
static void write_place(const struct cli_petals *petals)
{
	char path[PATH_MAX], text[64];

	name_place(petals, path, text);
	(void)petal_file_replace(path, text, strlen(text));
}

static bool is_taken(const char *address)
{
	struct sockaddr_storage storage;
	const int reuse = 1;
	bool taken;
	int fd;

	if (petal_host_address(address, &storage) < 0)
		return false;
	fd = socket(storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	/* Connections that have ended take no address. */
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof(reuse));
	taken = fd >= 0 &&
		bind(fd, (struct sockaddr *)&storage, sizeof(storage)) < 0 &&
		errno == EADDRINUSE;
	if (fd >= 0)
		close(fd);
	return taken;
}

static bool is_any_taken(const struct petal_config *config)
{
	for (unsigned i = 0; i < config->node_count; i++) {
		if (is_taken(config->nodes[i].member.address) ||
		    is_taken(config->nodes[i].registry) ||
		    is_taken(config->nodes[i].clients))
			return true;
	}
	return false;
}

/* A path from / on may lead to the directory of which this one is a copy, or to nothing. */
static bool is_elsewhere(const char *dir, const char *own)
{
	struct stat its, ours;

	if (dir[0] != '/' || strcmp(dir, own) == 0)
		return false;
	return stat(dir, &its) < 0 || stat(own, &ours) < 0 ||
	       its.st_dev != ours.st_dev || its.st_ino != ours.st_ino;
}

static bool have_same_nodes(const struct petal_config *a,
			    const struct petal_config *b)
{
	return a->node_count == b->node_count &&
	       memcmp(a->nodes, b->nodes, sizeof(a->nodes)) == 0;
}

/* Each petald writes its larger journal beside the old one. */
static int check_room(struct cli_petals *petals)
{
	uint64_t wanted = CLI_PETALS * petals->journal_bytes, room;
	struct statvfs disk;

	if (fstatvfs(petals->lock_fd, &disk) < 0)
		return 0;
	room = (uint64_t)disk.f_frsize * disk.f_bavail;
	if (room >= wanted)
		return 0;
	return cli_petals_fail(petals,
			       "the journals for this 'memory' need %" PRIu64
			       " MiB, but '%.300s' has only %" PRIu64
			       " MiB free: lower 'memory', or free some space",
			       wanted >> 20, petals->dir, room >> 20);
}

/* Return: 1 when the configurations must be written again; 0; or -1 with petals->error. */
static int look_at_configs(struct cli_petals *petals)
{
	char error[PETAL_CONFIG_ERROR_BYTES];
	struct petal_config first, config;
	bool is_stale = false;

	for (unsigned i = 0; i < CLI_PETALS; i++) {
		const struct cli_petal *petal = &petals->at[i];

		if (petal_config_load(petal->config, &config, error) < 0)
			return cli_petals_fail(petals, "%s", error);
		if (i == 0)
			first = config;
		is_stale |= is_elsewhere(config.dir, petal->dir) ||
			    !have_same_nodes(&first, &config);
	}
	is_stale |= petals->has_fronts && first.nodes[0].clients[0] == '\0';
	petals->has_fronts |= first.nodes[0].clients[0] != '\0';
	if (petals->journal_bytes > first.journal_bytes &&
	    !petals->keeps_journals)
		return check_room(petals) < 0 ? -1 : 1;
	petals->journal_bytes = first.journal_bytes;
	return is_stale || is_any_taken(&first);
}

int cli_petals_settle(struct cli_petals *petals)
{
	enum place place = read_place(petals);
	int err;

	if (access(petals->at[CLI_PETALS - 1].config, F_OK) < 0) {
		err = make(petals);
	} else {
		err = look_at_configs(petals);
		if (err == 1 || (err == 0 && place == PLACE_OTHER))
			err = write_configs(petals);
	}
	if (err == 0 && place != PLACE_SAME)
		write_place(petals);
	return err;
}
