/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/program/patience.h"

#include <poll.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define SILENCE_MS 2000
#define LATE_MS 3000

static void *run(void *arg)
{
	const struct cli_patience *patience = arg;
	struct pollfd end = { .fd = patience->end_fd, .events = POLLIN };

	if (poll(&end, 1, patience->silence_ms) == 0)
		fprintf(stderr, "petal: waits for petald in '%s' to answer\n",
			patience->dir);
	return NULL;
}

static void begin(struct cli_patience *ret_patience, const char *dir,
		  int silence_ms)
{
	*ret_patience = (struct cli_patience){
		.silence_ms = silence_ms,
		.end_fd = eventfd(0, EFD_CLOEXEC),
	};
	snprintf(ret_patience->dir, sizeof(ret_patience->dir), "%s", dir);
	if (ret_patience->end_fd < 0 ||
	    pthread_create(&ret_patience->thread, NULL, run, ret_patience) == 0)
		return;
	close(ret_patience->end_fd);
	ret_patience->end_fd = -1;
}

void cli_patience_begin(struct cli_patience *ret_patience, const char *dir)
{
	begin(ret_patience, dir, SILENCE_MS);
}

void cli_patience_begin_late(struct cli_patience *ret_patience, const char *dir)
{
	begin(ret_patience, dir, LATE_MS);
}

void cli_patience_end(struct cli_patience *patience)
{
	if (patience->end_fd < 0)
		return;
	eventfd_write(patience->end_fd, 1);
	pthread_join(patience->thread, NULL);
	close(patience->end_fd);
}
