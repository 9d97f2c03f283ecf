/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/method/trio.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/auth/seal.h"

#define NAME_BYTES 32u

/* The name of a file or process of node @n: "petal.1", "mine-petal.1". */
static void name_of(const struct petal_trio *trio, const char *what, unsigned n,
		    char name[NAME_BYTES])
{
	snprintf(name, NAME_BYTES, "%s%s%u", trio->name ? trio->name : "", what,
		 n + 1);
}

static int write_config(const struct petal_trio *trio, unsigned n)
{
	const char *poll_us = n == 0 && trio->first_poll_us
				      ? trio->first_poll_us
				      : trio->poll_us;
	char name[NAME_BYTES], path[PETAL_NEST_PATH];

	name_of(trio, "petal.conf.", n, name);
	petal_nest_path(trio->nest, name, path);
	return cli_layout_write(
		&trio->layout, n, path,
		"dir = %s\nkey = %s/cluster.key\nprovider = tcp\njournal_bytes = %s\n"
		"poll_us = %s\n%s"
		"allow_same_host = yes\nkeep_memory_ms = %u\nencrypt = %s\n",
		trio->dirs[n], trio->nest->dir,
		trio->journal_bytes ? trio->journal_bytes : "128M",
		poll_us ? poll_us : "auto",
		trio->times ? trio->times : CLI_LAYOUT_PATIENT,
		trio->keep_memory_ms, trio->encrypt);
}

int petal_trio_find_petald(char path[PETAL_NEST_PATH])
{
	const char *given = getenv("PETAL_BENCH_PETALD");

	if (given && *given) {
		snprintf(path, PETAL_NEST_PATH, "%s", given);
		if (*given == '/' && access(path, X_OK) == 0)
			return 0;
		fprintf(stderr,
			"%s: PETAL_BENCH_PETALD is '%s', expected the absolute path of a petald\n",
			program_invocation_short_name, given);
		return -ENOENT;
	}
	if (petal_nest_find_beside("../fabric/petald", path) ||
	    petal_nest_find_beside("../../bin/petald", path) ||
	    petal_nest_find("petald", path))
		return 0;
	return -ENOENT;
}

static int start(const struct petal_trio *trio, unsigned n, bool again)
{
	char file[NAME_BYTES], name[NAME_BYTES], path[PETAL_NEST_PATH];
	const char *argv[] = { trio->petald, "--config", path, NULL };
	const char *env[] = { trio->by_memory ? "PETAL_MAP_BACKUPS=yes"
					      : "PETAL_MAP_BACKUPS=no",
			      NULL };

	name_of(trio, "petal.conf.", n, file);
	name_of(trio, "petald-", n, name);
	petal_nest_path(trio->nest, file, path);
	if (again)
		return petal_nest_restart(trio->nest, trio->first + n, name,
					  argv, env);
	return petal_nest_start(trio->nest, name, argv, env);
}

int petal_trio_start(struct petal_trio *trio, struct petal_nest *nest)
{
	char key[PETAL_NEST_PATH];
	int err = petal_trio_find_petald(trio->petald);

	if (trio->count == 0)
		trio->count = PETAL_TRIO;
	trio->layout = (struct cli_layout){ .cluster = "bench",
					    .is_trial = true,
					    .count = trio->count,
					    .has_clients = trio->fronts,
					    .replaces = true };
	cli_layout_say_memory(nest->dir);
	if (trio->encrypt == NULL)
		trio->encrypt = getenv("PETAL_BENCH_ENCRYPT");
	if (trio->encrypt == NULL)
		trio->encrypt = "no";
	trio->nest = nest;
	trio->first = nest->count;
	petal_nest_path(nest, "cluster.key", key);
	if (err == 0)
		err = cli_layout_place(&trio->layout, htonl(INADDR_LOOPBACK));
	/* Another trio of the nest may have made it. */
	if (err == 0 && access(key, F_OK) != 0)
		err = petal_seal_key_create(key);
	for (unsigned i = 0; i < trio->count; i++) {
		char name[NAME_BYTES];

		name_of(trio, "petal.", i, name);
		petal_nest_path(nest, name, trio->dirs[i]);
	}
	if (err == 0)
		err = petal_trio_keep(trio, 0);
	for (unsigned i = 0; i < trio->count && err == 0; i++)
		err = start(trio, i, false);
	if (err == 0)
		nest->trios[trio->first] = trio;
	return err;
}

int petal_trio_keep(struct petal_trio *trio, unsigned ms)
{
	int err = 0;

	trio->keep_memory_ms = ms;
	for (unsigned i = 0; i < trio->count && err == 0; i++)
		err = write_config(trio, i);
	return err;
}

void petal_trio_kill(const struct petal_trio *trio, uint32_t node)
{
	petal_nest_kill(trio->nest, trio->first + node - 1);
}

int petal_trio_restart(const struct petal_trio *trio, uint32_t node)
{
	return start(trio, node - 1, true);
}

uint64_t petal_trio_memory_mib(const struct petal_trio *trio)
{
	uint64_t most = 0;

	for (unsigned n = 0; n < trio->count; n++) {
		uint64_t kib = 0;
		char line[128];
		FILE *file;

		snprintf(line, sizeof(line), "/proc/%d/status",
			 trio->nest->children[trio->first + n]);
		file = fopen(line, "re");
		while (file != NULL &&
		       fgets(line, sizeof(line), file) != NULL) {
			if (strncmp(line, "VmRSS:", 6) == 0 ||
			    strncmp(line, "VmPTE:", 6) == 0)
				kib += strtoull(line + 6, NULL, 10);
		}
		if (file != NULL)
			fclose(file);
		most = kib > most ? kib : most;
	}
	return most >> 10;
}

int petal_trio_words(const struct petal_trio *trio, char *words, size_t size)
{
	for (unsigned i = 0; i < trio->count; i++) {
		char name[NAME_BYTES];

		if (petal_nest_check(trio->nest, trio->first + i, 1) == 0)
			continue;
		name_of(trio, "petald-", i, name);
		petal_nest_words(trio->nest, name, words, size);
		return -ECHILD;
	}
	return 0;
}
