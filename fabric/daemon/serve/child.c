/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/serve/child.h"

#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "shm/clock.h"
#include "shm/text.h"

#define LOOK_NS PETAL_S(1)
#define PAUSE_NS_FIRST PETAL_MS(50)
#define PAUSE_NS_MAX PETAL_S(4)
/* A child that has run so long is replaced without a pause. */
#define STEADY_NS PETAL_S(2)
/* The CPU time after which one turn counts as endless. */
#define BUSY_S 5u

static uint64_t turns_of(const struct daemon_child *child)
{
	return petal_load(child->turns, PETAL_RELAXED);
}

/* petald has keys, threads and rings, so it must not fork. */
static int spawn(const struct daemon_child *child, int *ret_pid)
{
	char fd[16], *argv[5] = { (char *)child->name, (char *)child->option };
	unsigned count = child->option != NULL ? 2 : 1;
	posix_spawn_file_actions_t actions;
	int err = posix_spawn_file_actions_init(&actions);

	if (err != 0)
		return -err;
	snprintf(fd, sizeof(fd), "%d", child->shared_fd);
	argv[count] = fd;
	argv[count + 1] = (char *)child->dir;
	/* A copy onto itself only clears FD_CLOEXEC. */
	for (unsigned i = 0; i <= DAEMON_CHILD_FDS && err == 0; i++) {
		int kept = i < DAEMON_CHILD_FDS ? child->fds[i]
						: child->shared_fd;

		if (kept >= 0)
			err = posix_spawn_file_actions_adddup2(&actions, kept,
							       kept);
	}
	if (err == 0)
		err = posix_spawn(ret_pid, child->path, &actions, NULL, argv,
				  environ);
	posix_spawn_file_actions_destroy(&actions);
	return -err;
}

static int await_end(int pid)
{
	int status = 0;

	while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
		;
	return status;
}

static void plan_start(struct daemon_child *child, uint64_t now_ns)
{
	bool has_turned = turns_of(child) != child->first_turns;

	child->failures = has_turned ? 0 : child->failures + 1;
	if (now_ns >= child->started_ns + STEADY_NS)
		child->pause_ns = 0;
	else if (child->pause_ns == 0)
		child->pause_ns = PAUSE_NS_FIRST;
	else if (child->pause_ns < PAUSE_NS_MAX / 2)
		child->pause_ns *= 2;
	else
		child->pause_ns = PAUSE_NS_MAX;
	child->due_ns = now_ns + child->pause_ns;
}

static int start(struct daemon_child *child, uint64_t now_ns)
{
	int pid = 0, err;

	child->started_ns = now_ns;
	child->first_turns = child->seen_turns = turns_of(child);
	child->stalled_looks = 0;
	child->seen_ticks = 0;
	err = spawn(child, &pid);
	if (err == 0) {
		child->pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
		err = child->pidfd < 0 ? -errno : 0;
		if (err < 0) {
			kill(pid, SIGKILL);
			await_end(pid);
		}
	}
	if (err < 0) {
		plan_start(child, now_ns);
		return err;
	}
	child->pid = pid;
	child->starts++;
	child->due_ns = now_ns + LOOK_NS;
	return 1;
}

static bool is_stopped(int pid)
{
	siginfo_t info = { 0 };

	return waitid(P_PID, (id_t)pid, &info, WSTOPPED | WNOHANG | WNOWAIT) ==
		       0 &&
	       info.si_pid == pid;
}

/* Reads the state and the CPU time of the main thread. Returns 0 if /proc hides them. */
static char read_state(int pid, uint64_t *ret_ticks)
{
	char path[64], text[512], *at, state;

	snprintf(path, sizeof(path), "/proc/%d/task/%d/stat", pid, pid);
	if (petal_text_read(AT_FDCWD, path, text, sizeof(text)) < 0 ||
	    (at = strrchr(text, ')')) == NULL || strlen(at) < 3)
		return 0;
	state = at[2];
	/* The fields 14 and 15 of proc(5). */
	for (unsigned field = 3; field <= 14 && at != NULL; field++)
		at = strchr(at + 1, ' ');
	if (at == NULL)
		return 0;
	*ret_ticks = strtoull(at, &at, 10);
	*ret_ticks += strtoull(at, NULL, 10);
	return state;
}

/* A provider of libfabric may sleep or work for long before the first turn. */
static bool is_stuck(struct daemon_child *child)
{
	uint64_t ticks = 0;
	char state;

	if (is_stopped(child->pid))
		return true;
	if (child->seen_turns == child->first_turns)
		return false;
	state = read_state(child->pid, &ticks);
	if (child->seen_ticks == 0)
		child->seen_ticks = ticks + 1;
	return state == 'S' ||
	       ticks >= child->seen_ticks +
				BUSY_S * (uint64_t)sysconf(_SC_CLK_TCK);
}

static void look(struct daemon_child *child)
{
	uint64_t turns = turns_of(child);

	if (turns != child->seen_turns) {
		child->seen_turns = turns;
		child->seen_ticks = 0;
		child->stalled_looks = 0;
	} else if (!is_stuck(child)) {
		child->stalled_looks = 0;
	} else if (++child->stalled_looks == DAEMON_CHILD_LOOKS) {
		child->stalls++;
		kill(child->pid, SIGKILL);
	}
}

int daemon_child_step(struct daemon_child *child, uint64_t now_ns)
{
	if (now_ns < child->due_ns)
		return 0;
	if (child->pid == 0)
		return start(child, now_ns);
	child->due_ns = now_ns + LOOK_NS;
	look(child);
	return 0;
}

int daemon_child_reap(struct daemon_child *child, uint64_t now_ns)
{
	int status = await_end(child->pid);

	close(child->pidfd);
	child->ended_pid = child->pid;
	child->pid = 0;
	plan_start(child, now_ns);
	return status;
}

bool daemon_child_is_down(const struct daemon_child *child)
{
	return child->failures > 0 && turns_of(child) == child->first_turns;
}

void daemon_child_end(struct daemon_child *child)
{
	if (child->pid == 0)
		return;
	kill(child->pid, SIGKILL);
	daemon_child_reap(child, 0);
}
