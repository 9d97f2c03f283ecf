/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_LOCAL_PETAL_H
#define PETAL_FABRIC_CLI_LOCAL_PETAL_H

#include <limits.h>
#include <stdint.h>
#include <sys/types.h>

#define CLI_PETAL_ERROR_BYTES 512u

/* One node of a cluster on this host: FOLDER/NAME/, NAME.conf and NAME.log. */
struct cli_petal {
	char name[NAME_MAX + 1];
	char dir[PATH_MAX];
	char config[PATH_MAX];
	char log[PATH_MAX];
	long heard;        /* bytes of the log before this life of its petald */
	pid_t pid;         /* 0: we have not started it */
	uint32_t number;   /* for cluster.h */
	uint32_t child;    /* for petals.h: in the supervisor */
	uint64_t again_ns; /* the same: next start after it was given up; or 0 */
};

/** cli_petal_init() - name the files of a node; returns 0 or -ENAMETOOLONG */
int cli_petal_init(struct cli_petal *petal, const char *folder,
		   const char *name);

/** cli_petal_skip_log() - ignore the earlier lives in the log; call it before a start */
void cli_petal_skip_log(struct cli_petal *petal);

/**
 * cli_petal_last_error() - find the last error in the log of a petald that has ended
 * @ret_error: the line without its time and level, or a line of another form, such as the
 *	loader's. Without an error: that it ended without a word, or that the disk is full
 */
void cli_petal_last_error(const struct cli_petal *petal,
			  char ret_error[CLI_PETAL_ERROR_BYTES]);

/** cli_petal_lock() - lock the nodes' folder within about @ms; returns 0 or -errno */
int cli_petal_lock(int folder_fd, unsigned ms);

#endif
