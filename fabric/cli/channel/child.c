/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A command works on one message. Its standard input is a file in memory, so the command may write
 * any amount before it reads, or never read.
 */
#include "fabric/cli/channel/script.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/config/quote.h"

#define GRACE_NS PETAL_S(2) /* from SIGTERM to SIGKILL */

static int make_input(struct cli_script *script,
		      const struct petal_channel_message *message)
{
	int fd = memfd_create("message", MFD_CLOEXEC);
	int err = fd < 0 ? -errno : cli_script_output(script, fd, message);

	if (err == 0 && lseek(fd, 0, SEEK_SET) == 0)
		return fd;
	if (fd >= 0)
		close(fd);
	return err < 0 ? err : -EIO;
}

static int start(struct cli_script *script,
		 const struct petal_channel_message *message, int output,
		 pid_t *ret_pid)
{
	posix_spawn_file_actions_t actions;
	int input = make_input(script, message), err;

	if (input < 0)
		return input;
	posix_spawn_file_actions_init(&actions);
	err = posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
	if (err == 0)
		err = posix_spawn_file_actions_adddup2(&actions, output,
						       STDOUT_FILENO);
	if (err == 0)
		err = posix_spawnp(ret_pid, script->words[0], &actions, NULL,
				   script->words, environ);
	posix_spawn_file_actions_destroy(&actions);
	close(input);
	return -err;
}

/* Returns the status of waitpid(). The child is ended if we must end. */
static int await(pid_t pid, bool must_end)
{
	uint64_t kill_ns = 0;
	int status = 0;

	do {
		if (kill_ns != 0 && petal_clock_now_ns() > kill_ns) {
			kill(pid, SIGKILL);
		} else if (kill_ns == 0 &&
			   (must_end || cli_script_signal() != 0)) {
			kill(pid, SIGTERM);
			kill_ns = petal_clock_now_ns() + GRACE_NS;
		}
	} while (waitpid(pid, &status, 0) < 0 && errno == EINTR);
	return status;
}

static int judge(struct cli_script *script, int status)
{
	if (status == 0)
		return 0;
	if (cli_script_signal() != 0)
		return -EINTR;
	cli_script_say(
		script, "%s has ended with %s %d, so %s",
		PETAL_QUOTED(script->words[0]),
		WIFEXITED(status) ? "status" : "signal",
		WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status),
		script->role == PETAL_CHANNEL_SERVE ? "a request gets no answer"
		: script->role == PETAL_CHANNEL_RECEIVE
			? "the message stays in the channel"
			: "no further message is taken");
	return 1;
}

static int run_for_answer(struct cli_script *script,
			  const struct petal_channel_message *message,
			  struct cli_input *answer)
{
	const char *bytes;
	size_t length;
	int ends[2], err, status;
	pid_t pid = 0;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	err = start(script, message, ends[1], &pid);
	close(ends[1]);
	if (err < 0) {
		close(ends[0]);
		return err;
	}
	/* With room for the newline, which is no part of the answer. */
	cli_input_open(ends[0], PETAL_CHANNEL_LENGTH_MAX + 1, answer);
	answer->stop_fd = script->stop_fd;
	err = cli_input_whole(answer, &bytes, &length);
	close(ends[0]);
	status = await(pid, err < 0);
	if (err < 0)
		return err == -ECANCELED ? -EINTR : err;
	return judge(script, status);
}

int cli_script_run(struct cli_script *script,
		   const struct petal_channel_message *message,
		   struct cli_input *ret_answer)
{
	pid_t pid = 0;
	int err;

	if (ret_answer != NULL) {
		*ret_answer = (struct cli_input){ .fd = -1 };
		return run_for_answer(script, message, ret_answer);
	}
	err = start(script, message, STDOUT_FILENO, &pid);
	return err < 0 ? err : judge(script, await(pid, false));
}
