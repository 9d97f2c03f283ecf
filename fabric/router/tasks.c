/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ready list. A step polls only the mirrors and topics that had work a moment ago. Any other
 * task is parked: its channel is armed, and a byte in its named pipe or a frame wakes it again.
 */
#include "fabric/router/private.h"

/* A wake-up costs two system calls. So the ready tasks stay for a while, and share this time. */
#define LINGER_NS PETAL_MS(50)

void task_poll(struct petal_router *router, struct router_task *task)
{
	if (task->is_ready)
		return;
	task->is_ready = true;
	TAILQ_INSERT_HEAD(&router->ready, task, entry);
	router->ready_count++;
}

void task_wake(struct petal_router *router, struct router_task *task)
{
	task->used_ns = router->now_ns;
	task_poll(router, task);
}

void task_remove(struct petal_router *router, struct router_task *task)
{
	if (!task->is_ready)
		return;
	task->is_ready = false;
	TAILQ_REMOVE(&router->ready, task, entry);
	router->ready_count--;
}

int task_watch(struct petal_router *router, struct router_task *task, int fd)
{
	if (fd < 0)
		return fd;
	if ((size_t)fd >= router->pipe_count) {
		size_t count = 2 * (size_t)fd + 1;
		struct router_task **tasks =
			reallocarray(router->pipe_tasks, count, sizeof(void *));

		if (!tasks)
			return -ENOMEM;
		router->pipe_tasks = tasks;
		router->pipe_count = count;
	}
	router->pipe_tasks[fd] = task;
	return router_watch(router, fd, EVENT_PIPE | (uint64_t)fd << 3);
}

void tasks_disarm(struct petal_router *router)
{
	for (struct router_task *task = TAILQ_FIRST(&router->ready); task;
	     task = TAILQ_NEXT(task, entry))
		task->arm(task, false);
}

bool tasks_run(struct petal_router *router, bool will_sleep)
{
	struct router_task *task = TAILQ_FIRST(&router->ready), *next;
	uint64_t linger_ns = LINGER_NS / (router->ready_count + 1);
	bool has_more = false, is_blocked = false;

	router->has_pollers = false;
	for (; task; task = next) {
		bool may_park = router->ready_count > 1 &&
				router->now_ns - task->used_ns > linger_ns;
		enum task_state state;

		/* The run is the last look, after which a new message writes to the pipe. */
		if (may_park || will_sleep)
			task->arm(task, true);
		state = task->run(task);
		next = TAILQ_NEXT(task, entry);
		has_more |= state == TASK_BUSY;
		is_blocked |= state == TASK_BLOCKED;
		router->has_pollers |= task->must_poll;
		if (state != TASK_IDLE)
			task->used_ns = router->now_ns;
		else if (may_park && !task->must_poll)
			task_remove(router, task);
	}
	/* The tasks of a full link take turns at being first. */
	task = TAILQ_FIRST(&router->ready);
	if (is_blocked && task) {
		TAILQ_REMOVE(&router->ready, task, entry);
		TAILQ_INSERT_TAIL(&router->ready, task, entry);
	}
	return has_more;
}
