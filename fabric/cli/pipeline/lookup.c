/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/lookup.h"

#include <errno.h>
#include <spawn.h>
#include <stdint.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* The shell takes these letters as they are. */
#define PLAIN                                                  \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" \
	"0123456789_-+./,:@%"

/* Returns the status of a shell that looks for it; -1: nobody knows. */
static int look(char *word, const char *dir)
{
	const char *script = "case $1 in */*) test -x \"$1\" ;; "
			     "*) command -v \"$1\" >/dev/null 2>&1 ;; esac";
	const char *argv[] = { CLI_SHELL, script, "bash", word, NULL };
	posix_spawn_file_actions_t actions;
	int status = -1, err;
	pid_t pid;

	if (posix_spawn_file_actions_init(&actions) != 0)
		return -1;
	err = posix_spawn_file_actions_addchdir_np(&actions, dir);
	if (err == 0)
		err = posix_spawn(&pid, argv[0], &actions, NULL,
				  (char **)(uintptr_t)argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	if (err != 0)
		return -1;
	while (waitpid(pid, &status, 0) < 0) {
		if (errno != EINTR)
			return -1;
	}
	return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

bool cli_lookup_lacks(const char *command, const char *dir,
		      char ret_word[CLI_LOOKUP_BYTES])
{
	size_t length;

	command += strspn(command, " \t");
	length = strspn(command, PLAIN);
	if (length == 0 || length >= CLI_LOOKUP_BYTES ||
	    (command[length] != '\0' &&
	     strchr(" \t;|&<>", command[length]) == NULL))
		return false;
	memcpy(ret_word, command, length);
	ret_word[length] = '\0';
	return look(ret_word, dir) > 0;
}
