/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/channel_reel.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#define SUFFIX ".mcap"

static void path_make(const struct cli_reel *reel, uint64_t number,
		      char path[PATH_MAX])
{
	size_t length = strlen(reel->name);

	if (reel->split_bytes == 0 && reel->split_ns == 0) {
		snprintf(path, PATH_MAX, "%s", reel->name);
		return;
	}
	if (length >= strlen(SUFFIX) &&
	    strcmp(reel->name + length - strlen(SUFFIX), SUFFIX) == 0)
		length -= strlen(SUFFIX);
	snprintf(path, PATH_MAX, "%.*s.%06" PRIu64 SUFFIX, (int)length,
		 reel->name, number);
}

bool cli_reel_open(struct cli_reel *reel)
{
	char path[PATH_MAX];
	int err;

	path_make(reel, reel->number + 1, path);
	err = mcap_writer_open(path, &reel->writer);
	if (err < 0) {
		cli_script_say(reel->script, "cannot create %s: %s", path,
			       err == -EEXIST
				       ? "it exists, and is never overwritten"
				       : strerror(-err));
		return false;
	}
	memcpy(reel->path, path, sizeof(path));
	reel->number++;
	reel->begun_ns = petal_clock_now_ns();
	return true;
}

bool cli_reel_is_full(const struct cli_reel *reel, uint64_t now_ns)
{
	const uint64_t bytes = mcap_writer_bytes(reel->writer);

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
	const uint64_t files = reel->full_number + 1;
	char path[PATH_MAX];

	reel->has_failed |= !file_end(reel, reel->full, reel->full_number);
	if (reel->has_failed || reel->keep == 0 || files <= reel->keep)
		return NULL;
	path_make(reel, files - reel->keep, path);
	/* Somebody may have moved the file to an archive. */
	reel->has_failed = unlink(path) < 0 && errno != ENOENT;
	if (reel->has_failed)
		cli_script_say(reel->script, "cannot delete %s: %s", path,
			       strerrordesc_np(errno));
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
	    !cli_reel_open(reel))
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
