/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/registry/stored.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "fabric/config/replace.h"
#include "fabric/registry/fsm.h"
#include "fabric/registry/identity.h"
#include "fabric/registry/segment.h"
#include "shm/error.h"

struct base {
	char path[PATH_MAX + 32];
	struct petal_registry_fsm keys;
	/* No key is larger in a snapshot than in memory. */
	uint8_t bytes[sizeof(struct petal_registry_fsm) +
		      PETAL_REGISTRY_KEYS_MAX *
			      PETAL_REGISTRY_SNAPSHOT_ENTRY_BYTES];
};

/* Returns a descriptor of the registry's directory, or an error. */
static int open_registry(const char *dir, uint32_t *ret_generation)
{
	char path[PATH_MAX + 16];
	int fd, err;

	snprintf(path, sizeof(path), "%s/registry", dir);
	fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	err = registry_identity_generation(fd, ret_generation);
	if (err < 0)
		close(fd);
	return err < 0 ? err : fd;
}

static int find_base(const char *dir, struct base *base)
{
	uint32_t generation = 1;
	int fd = open_registry(dir, &generation);

	if (fd < 0)
		return fd;
	close(fd);
	snprintf(base->path, sizeof(base->path), "%s/registry/base.%" PRIu32,
		 dir, generation);
	return generation == 1 ? -ENOENT : 0;
}

static int read_base(const char *dir, struct base *base)
{
	int err = base == NULL ? -ENOMEM : find_base(dir, base);
	size_t length;
	FILE *file;

	if (err < 0)
		return err;
	file = fopen(base->path, "re");
	if (file == NULL)
		return errno == ENOENT ? -PETAL_ECORRUPT : -errno;
	length = fread(base->bytes, 1, sizeof(base->bytes), file);
	fclose(file);
	err = petal_registry_fsm_restore(&base->keys, base->bytes, length);
	if (err == 0 &&
	    petal_registry_fsm_find(&base->keys, PETAL_NODES_KEY) == NULL)
		err = -PETAL_ECORRUPT;
	return err;
}

int petal_stored_read(const char *dir, struct petal_nodes *ret_list)
{
	struct base *base = malloc(sizeof(*base));
	int err = read_base(dir, base);

	if (err == 0) {
		const struct petal_registry_entry *entry =
			petal_registry_fsm_find(&base->keys, PETAL_NODES_KEY);

		err = petal_nodes_parse(entry->value, entry->length, ret_list);
	}
	free(base);
	return err;
}

int petal_stored_write(const char *dir, const struct petal_nodes *list)
{
	char value[PETAL_REGISTRY_VALUE_MAX];
	struct base *base = malloc(sizeof(*base));
	int length = petal_nodes_encode(list, value);
	int err = length < 0 ? length : read_base(dir, base);

	if (err == 0) {
		petal_registry_fsm_amend(&base->keys, PETAL_NODES_KEY, value,
					 (uint32_t)length);
		petal_registry_fsm_snapshot(&base->keys, base->bytes);
		err = petal_file_replace(
			base->path, base->bytes,
			petal_registry_fsm_snapshot_bytes(&base->keys));
	}
	free(base);
	return err;
}

bool petal_stored_is_damaged(const char *dir)
{
	uint32_t generation = 1;
	int fd = open_registry(dir, &generation), err;
	char log[16] = "log";

	if (fd < 0)
		return false;
	if (generation > 1)
		snprintf(log, sizeof(log), "log.%" PRIu32, generation);
	err = faccessat(fd, "identity", F_OK, 0) < 0
		      ? 0
		      : registry_segments_check(fd, log);
	close(fd);
	return err == -PETAL_ECORRUPT || err == -PETAL_EDATALOSS;
}
