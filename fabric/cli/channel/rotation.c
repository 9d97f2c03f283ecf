/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/channel/rotation.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#define SUFFIX ".mcap"

bool cli_reel_is_split(const struct cli_reel *reel)
{
	return reel->split_bytes > 0 || reel->split_ns > 0;
}

static void path_make(const struct cli_reel *reel, uint64_t number,
		      char path[PATH_MAX])
{
	size_t length = strlen(reel->name);

	if (!cli_reel_is_split(reel)) {
		snprintf(path, PATH_MAX, "%s", reel->name);
		return;
	}
	if (length >= strlen(SUFFIX) &&
	    strcmp(reel->name + length - strlen(SUFFIX), SUFFIX) == 0)
		length -= strlen(SUFFIX);
	snprintf(path, PATH_MAX, "%.*s.%06" PRIu64 SUFFIX, (int)length,
		 reel->name, number);
}

/* The number of a file in the reel's folder; 0: it is none of the reel's. */
static uint64_t number_of(const struct cli_reel *reel, const char *name,
			  char path[PATH_MAX])
{
	const char *end = strrchr(name, '.');
	const char *dot = end ? memrchr(name, '.', (size_t)(end - name)) : NULL;
	const uint64_t number = dot ? strtoull(dot + 1, NULL, 10) : 0;

	path_make(reel, number, path);
	return number <= INT64_MAX && strcmp(basename(path), name) == 0 ? number
									: 0;
}

/* Deletes the files that are too old beside the file @newest, and finds the highest number. */
static bool folder_sweep(const struct cli_reel *reel, uint64_t newest,
			 uint64_t *highest)
{
	const int length = (int)(basename(reel->name) - reel->name);
	const struct dirent *entry;
	char path[PATH_MAX];
	bool is_ok = true;
	DIR *folder;

	snprintf(path, sizeof(path), "%.*s.", length, reel->name);
	folder = opendir(path);
	if (folder == NULL) {
		cli_script_say(reel->script, "cannot list the folder of %s: %s",
			       reel->name, strerrordesc_np(errno));
		return false;
	}
	while (is_ok && (entry = readdir(folder)) != NULL) {
		const uint64_t number = number_of(reel, entry->d_name, path);

		if (number > *highest)
			*highest = number;
		/* Somebody may be moving the file to an archive. */
		is_ok = number == 0 || number + reel->keep > newest ||
			unlink(path) == 0 || errno == ENOENT;
	}
	if (!is_ok)
		cli_script_say(reel->script, "cannot delete %s: %s", path,
			       strerrordesc_np(errno));
	closedir(folder);
	return is_ok;
}

static bool old_delete(const struct cli_reel *reel, uint64_t newest)
{
	return reel->keep == 0 || folder_sweep(reel, newest, &(uint64_t){ 0 });
}

/* Two recorders would take each other's numbers, and delete each other's files. */
static bool is_abandoned(const struct cli_reel *reel)
{
	char path[PATH_MAX];
	bool is_locked;
	int fd;

	path_make(reel, reel->number, path);
	fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return true;
	is_locked = flock(fd, LOCK_SH | LOCK_NB) < 0 && errno == EWOULDBLOCK;
	close(fd);
	if (is_locked)
		cli_script_say(reel->script,
			       "another recorder is still writing %s", path);
	return !is_locked;
}

static bool file_begin(struct cli_reel *reel, uint64_t from_ns)
{
	char path[PATH_MAX];
	int err;

	path_make(reel, reel->number + 1, path);
	err = mcap_writer_open(path, from_ns, &reel->writer);
	if (err < 0) {
		cli_script_say(reel->script, "cannot create %s: %s", path,
			       err == -EEXIST
				       ? "it exists, and is never overwritten"
				       : strerror(-err));
		return false;
	}
	memcpy(reel->path, path, sizeof(path));
	reel->number++;
	reel->files++;
	reel->begun_ns = petal_clock_now_ns();
	return true;
}

bool cli_reel_open(struct cli_reel *reel)
{
	if (cli_reel_is_split(reel) && !folder_sweep(reel, 0, &reel->number))
		return false;
	if (reel->number == 0)
		return file_begin(reel, 0);
	if (!is_abandoned(reel) || !file_begin(reel, petal_clock_realtime_ns()))
		return false;
	if (old_delete(reel, reel->number))
		return true;
	cli_reel_close(reel);
	return false;
}

bool cli_reel_is_full(const struct cli_reel *reel, uint64_t now_ns)
{
	const uint64_t bytes =
		mcap_writer_bytes(reel->writer) - reel->base_bytes;

	return bytes > 0 &&
	       ((reel->split_bytes > 0 && bytes >= reel->split_bytes) ||
		(reel->split_ns > 0 && now_ns >= reel->begun_ns &&
		 now_ns - reel->begun_ns >= reel->split_ns));
}

static bool file_end(const struct cli_reel *reel, struct mcap_writer *writer,
		     uint64_t number)
{
	const int err = mcap_writer_close(writer);
	char path[PATH_MAX];

	path_make(reel, number, path);
	if (err < 0)
		cli_script_say(reel->script,
			       "cannot write %s: %s; the file opens up to its "
			       "last whole message",
			       path, strerrordesc_np(-err));
	return err == 0;
}

static void *full_end(void *self)
{
	struct cli_reel *reel = self;

	reel->has_failed |= !file_end(reel, reel->full, reel->full_number) ||
			    !old_delete(reel, reel->full_number + 1);
	return NULL;
}

static bool thread_join(struct cli_reel *reel)
{
	if (reel->full != NULL)
		pthread_join(reel->thread, NULL);
	reel->full = NULL;
	return !reel->has_failed;
}

bool cli_reel_turn(struct cli_reel *reel)
{
	struct mcap_writer *full = reel->writer;

	/* The close reports a failed flush. */
	if (mcap_writer_flush(full) < 0 || !thread_join(reel) ||
	    !file_begin(reel, mcap_writer_last_ns(full) + 1))
		return false;
	reel->full = full;
	reel->full_number = reel->number - 1;
	if (pthread_create(&reel->thread, NULL, full_end, reel) == 0)
		return true;
	full_end(reel);
	reel->full = NULL;
	return !reel->has_failed;
}

bool cli_reel_close(struct cli_reel *reel)
{
	const bool is_whole = file_end(reel, reel->writer, reel->number);

	reel->writer = NULL;
	return thread_join(reel) && is_whole;
}
