/* SPDX-License-Identifier: Apache-2.0 */
/* The program petal-front, which petald starts by posix_spawn(). */
#include "tests/sim/clients/os.h"

#include <spawn.h>

#include "fabric/program/below.h"

/* The program has one static variable, of which each simulated process needs its own. */
#define the (*current_front)
#define main front_main
int front_main(int argc, char **argv);
#include "fabric/front/main/main.c"

static SIM_LIST(int) inherited;

static void enter_front(struct os_process *process)
{
	current_front = process->context;
}

static void *run_front(void *argv)
{
	sim_fail(sim_current, "a front ends with status %d",
		 front_main(3, argv));
}

OS_WRAP(int, posix_spawn_file_actions_adddup2,
	posix_spawn_file_actions_t *actions, int fd, int new_fd)
{
	(void)actions;
	assert_int_equal(fd, new_fd);
	*SIM_PUSH(inherited) = fd;
	return 0;
}

OS_WRAP(int, posix_spawn, pid_t *ret_pid, const char *path,
	const posix_spawn_file_actions_t *actions,
	const posix_spawnattr_t *attributes, char *const *argv,
	char *const *environment)
{
	struct os_process *child = os_process(os_self()->host);
	char **arguments = os_zeros(4 * sizeof(*arguments));

	(void)path;
	(void)actions;
	(void)attributes;
	(void)environment;
	while (inherited.count > 0) {
		int fd = inherited.at[--inherited.count];

		child->files[fd - OS_FD_FIRST] = os_file_of(os_self(), fd);
		child->files[fd - OS_FD_FIRST]->users++;
	}
	for (unsigned i = 0; i < 3; i++)
		arguments[i] = strdup(argv[i]);
	child->context = os_zeros(sizeof(*current_front));
	child->enter = enter_front;
	os_thread(child, run_front, (void *)arguments);
	*ret_pid = child->pid;
	return 0;
}

void *petal_below_map(const char *argument, size_t bytes)
{
	(void)bytes;
	return os_file_of(os_self(), (int)strtol(argument, NULL, 10))->memory;
}
