/* SPDX-License-Identifier: Apache-2.0 */
/* The address "memory:": the simulator's ring (topology/sim/ring.h), for one handle alone. */
#include "fabric/client/api/memory.h"

#include <stdlib.h>
#include <string.h>

#include "topology/sim/ring.h"

struct memory {
	struct petal_kernel *kernel;
	uint64_t now_ns;
	int64_t events; /* that the kernel has */
};

static struct petal_kernel *kernel_of(void *world)
{
	return ((struct memory *)world)->kernel;
}

static void count(void *world, int events)
{
	struct memory *memory = world;

	memory->events += events;
	memory->now_ns = petal_kernel_now_ns(memory->kernel);
}

static int sleep_until(struct sim_handle *handle, uint64_t deadline_ns)
{
	struct memory *memory = handle->owner;

	/* All events of one instant happen in one step. */
	do {
		if (handle->is_woken || deadline_ns < memory->now_ns)
			deadline_ns = memory->now_ns;
		if (memory->events == 0 && deadline_ns == PETAL_CLOCK_NEVER)
			return -EDEADLK;
	} while (petal_kernel_step(memory->kernel, deadline_ns));
	count(memory, 0);
	return 0;
}

static void close_memory(struct sim_handle *handle)
{
	struct memory *memory = handle->owner;

	sim_ring_close(handle->ring);
	petal_kernel_close(memory->kernel);
	free(memory);
}

int client_memory_open(const char *address, struct petal_durable **ret_durable)
{
	static const struct sim_world world = {
		.kernel = kernel_of,
		.count = count,
		.sleep = sleep_until,
		.close = close_memory,
	};
	const char *option = address + strlen(CLIENT_MEMORY_ADDRESS);
	struct sim_handle *handle;
	struct memory *memory;
	int err;

	if (option[0] != 0 && strcmp(option, "twice") != 0)
		return petal_durable_make(
			NULL, -EINVAL,
			"the address is wrong, expected 'memory:' or 'memory:twice'",
			ret_durable);
	*ret_durable = NULL;
	memory = calloc(1, sizeof(*memory));
	if (memory == NULL || petal_kernel_open(0, &memory->kernel) < 0) {
		free(memory);
		return -ENOMEM;
	}
	/* To the worker, a time of 0 means none. */
	petal_kernel_step(memory->kernel, PETAL_S(1));
	count(memory, 0);
	handle = sim_ring_connect(
		sim_ring_open(&world, memory, address, option[0] != 0), memory);
	handle->store.now_ns = &memory->now_ns;
	err = petal_durable_make(&handle->store, 0, NULL, ret_durable);
	if (err == 0)
		handle->durable = *ret_durable;
	return err;
}
