/* SPDX-License-Identifier: Apache-2.0 */
/* The static data and the log of a process that serves durable actors. */
#include "tests/sim/clients/actors.h"

/* The library has one static variable, of which each simulated process needs its own. */
#define this_process (*current_process)
#include "actors/durable/process.c"

#define LOG_PREFIX "petal_durable: "

static void enter_worker(struct os_process *process)
{
	current_process = process->context;
}

void actors_own_statics(struct os_process *process)
{
	process->context = os_zeros(sizeof(*current_process));
	process->enter = enter_worker;
	enter_worker(process);
}

/* Simulated threads share their thread-local data, and no handler here calls another handle. */
OS_WRAP(const struct turn *, turn_of_thread, void)
{
	return NULL;
}

static ssize_t write_log(void *file, const char *bytes, size_t length)
{
	if (sim_current == NULL || sim_current->tells_at_once ||
	    length < strlen(LOG_PREFIX) ||
	    memcmp(bytes, LOG_PREFIX, strlen(LOG_PREFIX)) != 0)
		fwrite(bytes, 1, length, file);
	return (ssize_t)length;
}

void actors_mute_log(void)
{
	stderr = fopencookie(stderr, "w",
			     (cookie_io_functions_t){ .write = write_log });
	if (stderr == NULL)
		abort();
	setvbuf(stderr, NULL, _IONBF, 0);
}
