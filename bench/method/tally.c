/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/method/tally.h"

#include <dirent.h>
#include <errno.h>
#include <linux/perf_event.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#define TRACEPOINT "/sys/kernel/tracing/events/raw_syscalls/sys_enter/id"

static int read_tracepoint(uint64_t *ret_id)
{
	FILE *file = fopen(TRACEPOINT, "re");
	char text[32];
	int err;

	if (file == NULL)
		return -errno;
	err = fgets(text, sizeof(text), file) != NULL ? 0 : -EIO;
	fclose(file);
	if (err == 0)
		*ret_id = strtoull(text, NULL, 10);
	return err;
}

static int add_thread(struct petal_tally *tally, uint64_t id, long thread)
{
	struct perf_event_attr event = {
		.type = PERF_TYPE_TRACEPOINT,
		.size = sizeof(event),
		.config = id,
		.inherit = 1,
	};
	long fd;

	if (tally->event == PETAL_TALLY_INSTRUCTIONS) {
		event.type = PERF_TYPE_HARDWARE;
		event.config = PERF_COUNT_HW_INSTRUCTIONS;
		event.exclude_kernel = event.exclude_hv = 1;
	}
	if (tally->count == TALLY_THREADS_MAX)
		return -EMFILE;
	fd = syscall(SYS_perf_event_open, &event, thread, -1, -1,
		     PERF_FLAG_FD_CLOEXEC);
	if (fd < 0)
		return errno == ESRCH ? 0 : -errno; /* the thread has ended */
	tally->fds[tally->count++] = (int)fd;
	return 0;
}

int petal_tally_add(struct petal_tally *tally, int pid)
{
	const struct dirent *entry;
	uint64_t id = 0;
	int err = tally->event == PETAL_TALLY_CALLS ? read_tracepoint(&id) : 0;
	char path[64];
	DIR *threads;

	if (err < 0)
		return err;
	snprintf(path, sizeof(path), "/proc/%d/task", pid);
	threads = opendir(path);
	if (threads == NULL)
		return -errno;
	while (err == 0 && (entry = readdir(threads)) != NULL) {
		if (entry->d_name[0] != '.')
			err = add_thread(tally, id,
					 strtol(entry->d_name, NULL, 10));
	}
	closedir(threads);
	return err;
}

uint64_t petal_tally_read(const struct petal_tally *tally)
{
	uint64_t sum = 0, one;

	for (unsigned i = 0; i < tally->count; i++) {
		if (read(tally->fds[i], &one, sizeof(one)) == sizeof(one))
			sum += one;
	}
	return sum;
}

void petal_tally_close(struct petal_tally *tally)
{
	while (tally->count > 0)
		close(tally->fds[--tally->count]);
}
