/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/cli/report/bench.h"

/* No row is longer: its longest string is a note of 512 bytes. */
#define LINE_BYTES 8192

static int spawn(const char *path, const struct cli_bench_run *run, int *ret_fd,
		 pid_t *ret_pid)
{
	char *argv[CLI_BENCH_OPTIONS_MAX + 3] = { (char *)path,
						  (char *)"--json" };
	posix_spawn_file_actions_t actions;
	int ends[2], err;

	for (unsigned i = 0; run->options[i]; i++) {
		if (i == CLI_BENCH_OPTIONS_MAX)
			return -E2BIG;
		argv[i + 2] = run->options[i];
	}
	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, ends[1], 1);
	err = posix_spawn(ret_pid, path, &actions, NULL, argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	close(ends[1]);
	*ret_fd = ends[0];
	if (err != 0)
		close(ends[0]);
	return -err;
}

static int take_rows(FILE *from, FILE *copy, json_t *rows)
{
	char line[LINE_BYTES];

	while (fgets(line, sizeof(line), from)) {
		json_t *row = json_loads(line, 0, NULL);

		if (!row)
			return -EBADMSG;
		json_array_append_new(rows, row);
		if (copy && (fputs(line, copy) < 0 || fflush(copy) != 0))
			return -errno;
	}
	return 0;
}

int cli_bench_run(const char *path, const struct cli_bench_run *run,
		  json_t *rows)
{
	int fd = -1, status, err;
	FILE *from;
	pid_t pid;

	err = spawn(path, run, &fd, &pid);
	if (err < 0)
		return err;
	from = fdopen(fd, "r");
	err = from ? take_rows(from, run->copy, rows) : -errno;
	if (from)
		fclose(from);
	else
		close(fd);
	if (waitpid(pid, &status, 0) < 0 || status != 0)
		err = err ? err : -ECHILD;
	return err;
}
