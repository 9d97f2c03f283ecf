/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_CHANNEL_ROTATION_H
#define PETAL_FABRIC_CLI_CHANNEL_ROTATION_H

#include <limits.h>
#include <pthread.h>

#include "fabric/cli/channel/script.h"
#include "fabric/cli/mcap/mcap.h"

/**
 * DOC: rotation - the files of one recording
 *
 * With a limit of size or time, FILE.mcap stands for FILE.000001.mcap, FILE.000002.mcap and so on.
 * The numbers continue after those of earlier recorders, and log times rise from file to file.
 * A thread completes and syncs a full file, and then deletes those that are no longer kept.
 *
 * Functions that return false have said what is wrong.
 */

struct cli_reel {
	const struct cli_script *script;
	const char *name;     /* as the user has given it */
	uint64_t split_bytes; /* 0: no limit */
	uint64_t split_ns;    /* 0: no limit */
	uint64_t keep;        /* files; 0: all */

	struct mcap_writer *writer; /* NULL: the reel is closed */
	char path[PATH_MAX];
	uint64_t number; /* of that file, from 1 */
	uint64_t files;  /* of this recorder */
	uint64_t begun_ns;
	uint64_t base_bytes; /* of its repeated last values, which do not count */

	/* The thread alone uses these fields, until it is joined. */
	struct mcap_writer *full; /* NULL: there is no thread */
	uint64_t full_number;
	bool has_failed;
	pthread_t thread;
};

bool cli_reel_is_split(const struct cli_reel *reel);

/** cli_reel_open() - create the first file; the fields up to @keep are set, and the rest is zero */
bool cli_reel_open(struct cli_reel *reel);

/** cli_reel_is_full() - whether the next message belongs into a new file */
bool cli_reel_is_full(const struct cli_reel *reel, uint64_t now_ns);

/** cli_reel_turn() - begin the next file, in which all streams must be declared again */
bool cli_reel_turn(struct cli_reel *reel);

/** cli_reel_close() - complete and sync all files */
bool cli_reel_close(struct cli_reel *reel);

#endif
