/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_RELOAD_H
#define PETAL_FABRIC_CLI_PIPELINE_RELOAD_H

#include <jansson.h>
#include <limits.h>

#include "fabric/cli/pipeline/crew.h"

/**
 * DOC: reload - petal run follows the files of its program (sources.h)
 *
 *    SERVING --change--> ENDING --all have ended--> STARTING --one serves--> SERVING
 *                           ^                          | one exits
 *                           +---------change------- BROKEN
 *
 * The old processes end as in any stop, so they store their turns first. They never run beside new
 * ones, because a copy may need a port or a device. Messages wait meanwhile.
 */

enum cli_reload_stage {
	CLI_RELOAD_OFF, /* the run has no such file, or has reported its change */
	CLI_RELOAD_WATCHING, /* without --reload */
	CLI_RELOAD_STARTING,
	CLI_RELOAD_SERVING,
	CLI_RELOAD_ENDING,
	CLI_RELOAD_BROKEN,
};

struct cli_reload {
	enum cli_reload_stage stage;
	const char *program;
	json_t *paths;
	/* For each path: digests of the workers' file, and of the last one seen; 0: none. */
	struct cli_reload_file {
		uint64_t running, seen;
	} *files;
	uint64_t seen_ns;    /* the last look that found a difference */
	char path[PATH_MAX]; /* of the file that the last sentence is about */
	unsigned exits;      /* of the crew, when the stage began */
};

/** cli_reload_open() - note the files as they are. Returns false if @path is NULL, or no file */
bool cli_reload_open(struct cli_reload *reload, const char *path, bool is_on);
void cli_reload_close(struct cli_reload *reload);

/**
 * cli_reload_step() - look at the files, and end the processes of @crew if they are outdated
 * @started: those of them that have finished their start
 *
 * Return: a sentence about the file @reload->path, which lacks its subject; or NULL.
 */
const char *cli_reload_step(struct cli_reload *reload, struct cli_crew *crew,
			    unsigned started, uint64_t now_ns);

/** cli_reload_holds() - whether no process may be started */
static inline bool cli_reload_holds(const struct cli_reload *reload)
{
	return reload->stage >= CLI_RELOAD_ENDING;
}

#endif
