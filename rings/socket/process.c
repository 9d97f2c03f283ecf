/* SPDX-License-Identifier: Apache-2.0 */

/* The library's start, and its part in fork, exec and exit. */

#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "rings/socket/private.h"

struct process process;

/* Runs in the child of a fork. After a raw clone(), its first hook runs it. */
void process_forked(void)
{
	petal_store(process.pid, (uint32_t)KERNEL(getpid),
		    PETAL_SEQ_CST(START));
	petal_store(&process.lock, 0, PETAL_SEQ_CST(LOCK));
	lock_take(&process.lock);
	watchdog_forked();
	link_forked();
	slot_forked();
	board_forked();
	meet_withdraw_all(true);
	lock_drop(&process.lock);
}

/* Says whether this is a child of vfork(), which has its parent's tables. */
bool process_borrowed(void)
{
	/* A filter may forbid the question, and no rings are left to protect. */
	return PEEK(process.barred) != PETAL_SOCKET_SECCOMP &&
	       KERNEL(getpid) != PEEK(*process.pid);
}

static void each_link(void (*visit)(struct link *link, int), int argument)
{
	for (struct link *at = NULL; (at = link_next(link_used, at));) {
		lock_take(&at->lock);
		if (link_slot(at))
			visit(at, argument);
		link_unlock(at);
	}
}

static void flush(struct link *link, int unused)
{
	(void)unused;
	send_flush(link);
}

/* The child may write at once, and its bytes must follow the parent's. */
static void before_fork(void)
{
	if (process_ready())
		each_link(flush, 0);
}

static void in_child(void)
{
	process_ready();
}

void process_bar(int reason)
{
	if (!process_ready() || process_borrowed())
		return;
	lock_take(&process.lock);
	petal_store(&process.barred, (uint32_t)reason, PETAL_SEQ_CST(MEET));
	meet_withdraw_all(false);
	lock_drop(&process.lock);
	each_link(link_end, reason);
}

static void pass_on(struct link *link, int wait)
{
	if (KERNEL(fcntl, link->fd, F_GETFD) || !link_is_ours(link))
		return;
	if (wait)
		link_hand_over(link, PETAL_SOCKET_SHARED);
	else
		link_end(link, PETAL_SOCKET_SHARED);
}

/* Ends the rings of all sockets that a new program inherits. */
void process_spawn(void)
{
	if (!process_ready())
		return;
	/* All peers learn it first, so the waits overlap. */
	each_link(pass_on, false);
	each_link(pass_on, true);
}

void process_exec(void)
{
	process_spawn();
	if (!process_ready() || process_borrowed())
		return;
	lock_take(&process.lock);
	meet_withdraw_all(false);
	lock_drop(&process.lock);
	each_link(flush, 0);
}

static void finish(struct link *link, int unused)
{
	(void)unused;
	if (link->heir)
		return;
	petal_store(&link_inbound(link)->closed, 1, PETAL_SEQ_CST(NOTES));
	link_end(link, PETAL_SOCKET_YOUNG);
}

__attribute__((destructor)) void process_exit(void)
{
	if (!process_ready() || process_borrowed())
		return;
	lock_take(&process.lock);
	petal_store(&process.barred, PETAL_SOCKET_LIMIT, PETAL_SEQ_CST(MEET));
	meet_withdraw_all(false);
	lock_drop(&process.lock);
	each_link(finish, 0);
}

static void read_settings(void)
{
	/* Some programs write their title over the environment. */
	static char folder[PETAL_SOCKET_FOLDER_MAX + 2];
	const char *text = secure_getenv(PETAL_SOCKET_ENV_FOLDER);

	if (text && *text) {
		memcpy(folder, text, strnlen(text, sizeof(folder) - 1));
		process.folder = folder;
	}
	text = secure_getenv(PETAL_SOCKET_ENV_FORCE);
	process.force = text && !strcmp(text, "1");
	text = secure_getenv(PETAL_SOCKET_ENV_REPORT);
	if (text && *text)
		board_join(text);
}

__attribute__((constructor)) static void process_start(void)
{
	struct petal_u32 *pid = kernel_map(NULL, sizeof(*pid), -1);

	/* dlsym() is not safe later, in a signal handler. */
	for (int i = 0; i < REAL_COUNT; i++)
		real_get((enum real_index)i);
	if (!pid || KERNEL(madvise, pid, sizeof(*pid), MADV_WIPEONFORK) ||
	    pthread_atfork(before_fork, NULL, in_child))
		return;
	read_settings();
	petal_store(pid, (uint32_t)KERNEL(getpid), PETAL_SEQ_CST(START));
	process.pid = pid;
}
