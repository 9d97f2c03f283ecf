/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prepares the registry's directory, before C-Raft uses it.
 *
 * The directory is made if that is allowed, opened and locked, so that no
 * second registry writes there. DIR/identity says to which member it belongs,
 * and must have exactly the expected text. If there is no identity, this is the
 * first start. Then C-Raft begins a log in DIR/log, and the identity is written
 * after that.
 *
 * If the list of members has changed, the identity names the generation instead
 * of the members: see generation.h.
 *
 * These things can go wrong:
 *
 * - A crash between the begin of the log and the identity leaves a log that was
 *   never used. It is removed, and begun again.
 * - The log has more than that, or there is an identity without a log. So files
 *   were removed, and the start is refused. A member that has forgotten its
 *   votes could elect two leaders.
 * - A crash leaves `identity.new`. The next start overwrites it.
 */
#include "fabric/registry/private.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fabric/config/replace.h"
#include "fabric/registry/identity.h"
#include "fabric/registry/segment.h"
#include "shm/clock.h"
#include "shm/error.h"

#define BASE_BYTES 16 /* for the name of a base */
#define ASKING "asking"
#define FORGETFUL "forgetful"
#define LOCK_TRIES 1000u /* with a pause of 1 ms after each */

/* The directory. */

static int dir_make(const struct petal_registry_options *options)
{
	char parent[PATH_MAX];
	int fd;

	if (options->must_exist)
		return 0;
	if (mkdir(options->dir, 0700) < 0 && errno != EEXIST)
		return -errno;
	/* The directory's name is durable only when its parent is. */
	snprintf(parent, sizeof(parent), "%s/..", options->dir);
	fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd >= 0) {
		fsync(fd);
		close(fd);
	}
	return 0;
}

/*
 * Locks the directory. A registry that was just killed keeps its lock for some
 * time (linger.c), so this is tried again.
 */
static int dir_lock(int dir_fd)
{
	struct timespec pause = { .tv_nsec = (long)PETAL_MS(1) };

	for (unsigned i = 0; i < LOCK_TRIES; i++) {
		if (flock(dir_fd, LOCK_EX | LOCK_NB) == 0)
			return 0;
		if (errno != EWOULDBLOCK)
			return -errno;
		nanosleep(&pause, NULL);
	}
	return -EBUSY;
}

/* Opens and locks the directory, and checks that we can write there. */
int registry_store_open(struct petal_registry *registry,
			const struct petal_registry_options *options)
{
	int err = dir_make(options);

	if (err < 0)
		return err;
	registry->dir_fd =
		open(options->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (registry->dir_fd < 0)
		return -errno;
	err = dir_lock(registry->dir_fd);
	if (err < 0)
		return err;
	if (faccessat(registry->dir_fd, ".", W_OK | X_OK, AT_EACCESS) < 0)
		return -errno;
	return 0;
}

/* The identity. */

int registry_store_generation(const struct petal_registry *registry,
			      uint32_t *ret_generation)
{
	return registry_identity_generation(registry->dir_fd, ret_generation);
}

/* Writes a file, so that either the whole file is there or nothing. */
static int file_write(const struct petal_registry *registry, const char *name,
		      const void *text, int length)
{
	struct petal_reserve_loan loan;
	int err;

	loan = petal_reserve_lend(registry->reserve, (uint64_t)length, false);
	err = petal_file_replace_at(registry->dir_fd, name, NULL, text,
				    (size_t)length);
	petal_reserve_settle(registry->reserve, loan);
	if (err == -EFBIG || err == -EDQUOT)
		return -ENOSPC;
	return err == -EIO ? -PETAL_EDISK : err;
}

/* The floor and the survivor. */

#define NOTE_BYTES 80
#define FLOOR_FORMAT "petalith joining 1\nfloor %" PRIu64 "\n"
#define SURVIVOR_FORMAT \
	"petalith survivor 1\nnode %" PRIu32 "\nindex %" PRIu64 "\n"

/* Returns the length of the text. */
static int note_read(const struct petal_registry *registry, const char *name,
		     char text[NOTE_BYTES])
{
	ssize_t got;
	int fd = openat(registry->dir_fd, name,
			O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

	memset(text, 0, NOTE_BYTES);
	if (fd < 0)
		return -errno;
	got = read(fd, text, NOTE_BYTES - 1);
	close(fd);
	return got < 0 ? -PETAL_EDISK : (int)got;
}

static int note_remove(const struct petal_registry *registry, const char *name)
{
	if (unlinkat(registry->dir_fd, name, 0) < 0 && errno != ENOENT)
		return -errno;
	return fsync(registry->dir_fd) < 0 ? -PETAL_EDISK : 0;
}

static uint64_t number_after(const char *text, const char *label)
{
	const char *at = strstr(text, label);

	return at == NULL ? 0 : strtoull(at + strlen(label), NULL, 10);
}

int registry_store_floor_read(const struct petal_registry *registry,
			      uint64_t *ret_floor)
{
	char text[NOTE_BYTES], again[NOTE_BYTES];
	int got = note_read(registry, "joining", text);
	uint64_t floor = number_after(text, "floor ");

	*ret_floor = 0;
	if (got < 0)
		return got == -ENOENT ? 0 : got;
	if (floor == 0 ||
	    snprintf(again, sizeof(again), FLOOR_FORMAT, floor) != got ||
	    strcmp(text, again) != 0)
		return -PETAL_ECORRUPT;
	*ret_floor = floor;
	return 0;
}

int registry_store_floor_write(const struct petal_registry *registry,
			       uint64_t floor)
{
	char text[NOTE_BYTES];
	int length = snprintf(text, sizeof(text), FLOOR_FORMAT, floor);

	return file_write(registry, "joining", text, length);
}

int registry_store_floor_clear(const struct petal_registry *registry)
{
	return note_remove(registry, "joining");
}

int registry_store_survivor_read(const struct petal_registry *registry,
				 struct registry_survivor *ret_survivor)
{
	char text[NOTE_BYTES], again[NOTE_BYTES];
	int got = note_read(registry, "survivor", text);

	ret_survivor->node = (uint32_t)number_after(text, "node ");
	ret_survivor->last_index = number_after(text, "index ");
	if (got < 0)
		return got == -ENOENT ? 0 : got;
	if (ret_survivor->node == 0 ||
	    snprintf(again, sizeof(again), SURVIVOR_FORMAT, ret_survivor->node,
		     ret_survivor->last_index) != got ||
	    strcmp(text, again) != 0)
		return -PETAL_ECORRUPT;
	return 0;
}

int registry_store_survivor_write(const struct petal_registry *registry,
				  struct registry_survivor survivor)
{
	char text[NOTE_BYTES];
	int length = snprintf(text, sizeof(text), SURVIVOR_FORMAT,
			      survivor.node, survivor.last_index);

	return survivor.node == 0
		       ? note_remove(registry, "survivor")
		       : file_write(registry, "survivor", text, length);
}

/* The note of a voter that may have forgotten votes. */

bool registry_store_is_forgetful(const struct petal_registry *registry)
{
	return faccessat(registry->dir_fd, FORGETFUL, F_OK, 0) == 0 ||
	       errno != ENOENT;
}

int registry_store_note_forgetful(const struct petal_registry *registry,
				  bool is_forgetful)
{
	static const char text[] = "petalith forgetful 1\n";

	if (is_forgetful)
		return file_write(registry, FORGETFUL, text, sizeof(text) - 1);
	/* The identity is written next, which flushes the directory. */
	if (unlinkat(registry->dir_fd, FORGETFUL, 0) < 0 && errno != ENOENT)
		return -errno;
	return 0;
}

/* The bases and logs of the generations. */

static void name_base(uint32_t generation, char name[BASE_BYTES])
{
	snprintf(name, BASE_BYTES, "base.%" PRIu32, generation);
}

void registry_store_name_log(const struct petal_registry *registry,
			     char ret_name[REGISTRY_LOG_BYTES])
{
	if (registry->generation == 1)
		strcpy(ret_name, "log");
	else
		snprintf(ret_name, REGISTRY_LOG_BYTES, "log.%" PRIu32,
			 registry->generation);
}

int registry_store_base_write(const struct petal_registry *registry,
			      uint32_t generation, const uint8_t *base,
			      size_t length)
{
	char name[BASE_BYTES];

	name_base(generation, name);
	return file_write(registry, name, base, (int)length);
}

int registry_store_base_read(const struct petal_registry *registry,
			     uint8_t **ret_base, size_t *ret_length)
{
	char name[BASE_BYTES];
	struct stat file;
	int fd, err = 0;

	name_base(registry->generation, name);
	fd = openat(registry->dir_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	if (fd < 0)
		return errno == ENOENT ? -PETAL_EDATALOSS : -errno;
	if (fstat(fd, &file) < 0 || file.st_size == 0 ||
	    file.st_size > PETAL_REGISTRY_BASE_MAX) {
		close(fd);
		return -PETAL_ECORRUPT;
	}
	*ret_length = (size_t)file.st_size;
	*ret_base = malloc(*ret_length);
	if (*ret_base == NULL)
		err = -ENOMEM;
	else if (read(fd, *ret_base, *ret_length) != file.st_size)
		err = -PETAL_EDISK;
	close(fd);
	if (err < 0) {
		free(*ret_base);
		*ret_length = 0;
	}
	return err;
}

static void remove_log(int dir_fd, const char *name)
{
	struct dirent *entry;
	DIR *log;
	int fd = openat(dir_fd, name,
			O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);

	if (fd < 0)
		return;
	log = fdopendir(fd);
	if (log == NULL) {
		close(fd);
		return;
	}
	while ((entry = readdir(log)) != NULL) {
		if (entry->d_name[0] != '.')
			unlinkat(fd, entry->d_name, 0);
	}
	closedir(log);
	unlinkat(dir_fd, name, AT_REMOVEDIR);
}

void registry_store_sweep(const struct petal_registry *registry)
{
	char log[REGISTRY_LOG_BYTES], base[BASE_BYTES];
	struct dirent *entry;
	DIR *dir;
	int fd = openat(registry->dir_fd, ".",
			O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return;
	dir = fdopendir(fd);
	if (dir == NULL) {
		close(fd);
		return;
	}
	registry_store_name_log(registry, log);
	name_base(registry->generation, base);
	while ((entry = readdir(dir)) != NULL) {
		const char *name = entry->d_name;

		if (strncmp(name, "base.", 5) == 0 && strcmp(name, base) != 0)
			unlinkat(fd, name, 0);
		if ((strcmp(name, "log") == 0 ||
		     strncmp(name, "log.", 4) == 0) &&
		    strcmp(name, log) != 0)
			remove_log(fd, name);
	}
	closedir(dir);
}

/* The log, before C-Raft has used it. */

/* Whether C-Raft may leave this file if it dies while it begins a log. */
static bool is_unborn(const char *name)
{
	return strcmp(name, "metadata1") == 0 ||
	       strcmp(name, "metadata2") == 0 ||
	       strcmp(name, REGISTRY_VOTE_FILE) == 0 ||
	       strcmp(name, ".probe") == 0 || strncmp(name, "tmp-", 4) == 0 ||
	       strcmp(name, "0000000000000001-0000000000000001") == 0;
}

/*
 * Removes a log that was never used. The identity is written after the log was
 * begun, and before the log is used. So a log without an identity may be begun
 * again. If it has other files, an operator has removed the identity, and that
 * is an error.
 */
static int unborn_log_clear(int dir_fd, const char *name)
{
	struct dirent *entry;
	DIR *log;
	int err = 0;
	int fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	log = fdopendir(fd);
	if (log == NULL) {
		close(fd);
		return -ENOMEM;
	}
	while (err == 0 && (entry = readdir(log)) != NULL) {
		if (!strcmp(entry->d_name, ".") || !strcmp(entry->d_name, ".."))
			continue;
		if (!is_unborn(entry->d_name))
			err = -PETAL_ECORRUPT;
		else if (unlinkat(fd, entry->d_name, 0) < 0)
			err = -errno;
	}
	closedir(log);
	return err;
}

static int log_check(int dir_fd, const char *name)
{
	int err;

	if (faccessat(dir_fd, name, W_OK | X_OK, AT_EACCESS) < 0)
		return errno == ENOENT ? -PETAL_EDATALOSS : -errno;
	err = registry_segments_check(dir_fd, name);
	return err < 0 ? err : registry_segments_mend(dir_fd, name);
}

static int unborn_log_make(int dir_fd, const char *name)
{
	int err;

	if (mkdirat(dir_fd, name, 0700) < 0 && errno != EEXIST)
		return -errno;
	err = unborn_log_clear(dir_fd, name);
	return err < 0 ? err : REGISTRY_STORE_UNBORN;
}

int registry_store_check(const struct petal_registry *registry,
			 const struct petal_registry_options *options)
{
	char text[IDENTITY_BYTES], log[REGISTRY_LOG_BYTES];
	int length =
		registry_identity_text(registry->generation, options, text);
	int err;

	registry_store_name_log(registry, log);
	if (registry->begins_next)
		return unborn_log_make(registry->dir_fd, log);
	err = registry_identity_read(registry->dir_fd, text, length);
	/*
	 * Members that still have the old configuration refuse our connections.
	 */
	if (err == IDENTITY_MOVED)
		err = registry_store_identify(registry, options);
	if (err == 0)
		return log_check(registry->dir_fd, log);
	/*
	 * A member that was still asking the others had no log yet, even if its
	 * node has other files.
	 */
	if (err != -ENOENT ||
	    (options->must_exist &&
	     faccessat(registry->dir_fd, ASKING, F_OK, 0) < 0))
		return err;
	return unborn_log_make(registry->dir_fd, log);
}

int registry_store_identify(const struct petal_registry *registry,
			    const struct petal_registry_options *options)
{
	char text[IDENTITY_BYTES];
	int length =
		registry_identity_text(registry->generation, options, text);
	int err = file_write(registry, "identity", text, length);

	if (err == 0)
		unlinkat(registry->dir_fd, ASKING, 0);
	return err;
}

int registry_store_ask(const struct petal_registry *registry)
{
	static const char text[] = "petalith asking 1\n";

	return file_write(registry, ASKING, text, sizeof(text) - 1);
}
