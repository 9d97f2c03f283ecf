/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_PATIENCE_H
#define PETAL_FABRIC_PROGRAM_PATIENCE_H

#include <limits.h>
#include <pthread.h>

/**
 * DOC: patience - a sentence for whoever waits for a call that does not come back
 *
 * A petald that is stopped, or very busy, answers after seconds, or not at all. A
 * thread says so after two of them.
 *
 * Threads: begin and end are one thread's.
 */

struct cli_patience {
	char dir[PATH_MAX]; /* of the petald that is to answer */
	int silence_ms;     /* until the sentence */
	int end_fd;         /* -1: there is no thread, and nothing is said */
	pthread_t thread;
};

/** cli_patience_begin() - from now on somebody waits; the call copies @dir */
void cli_patience_begin(struct cli_patience *ret_patience, const char *dir);

/** cli_patience_begin_late() - the same, for a caller who mostly speaks itself after two seconds */
void cli_patience_begin_late(struct cli_patience *ret_patience,
			     const char *dir);

/** cli_patience_end() - nobody does any more */
void cli_patience_end(struct cli_patience *patience);

#endif
