/* SPDX-License-Identifier: Apache-2.0 */

/* The library's start, and its part in fork, exec and exit. */

#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "rings/socket/private.h"

struct process process;

/* ThreadSanitizer's runtime, if the program has it. */
extern void sanitizer_start(void) __asm__("__tsan_init")
	__attribute__((weak, visibility("default")));

/* The library's first system calls. The caller knows that they are allowed. */
bool process_awake(void)
{
	if (RAW(madvise, process.pid, sizeof(*process.pid), MADV_WIPEONFORK))
		return false;
	petal_store(process.pid, (uint32_t)RAW(getpid), PETAL_SEQ_CST(START));
	return true;
}

/* Runs in the child of a fork. After a raw clone(), its first hook runs it. */
void process_forked(void)
{
	petal_store(process.pid, (uint32_t)KERNEL(getpid),
		    PETAL_SEQ_CST(START));
	petal_store(&process.lock, 0, PETAL_SEQ_CST(LOCK));
	lock_take(&process.lock);
	POKE(signal_held, 0);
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
	return filter_is_open() && KERNEL(getpid) != PEEK(*process.pid);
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
	/* Without process_awake(), the fork has not wiped the page. */
	if (process.pid && !filter_is_open())
		POKE(*process.pid, 0);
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

static void recall(struct link *link, int reason)
{
	link_end(link, reason);
	link_recall(link, 100 * MS);
}

/* Ends all rings and the watchdog. The caller must resume the latter. */
static void leave_rings(int reason)
{
	process_bar(reason);
	each_link(recall, reason);
	watchdog_pause();
}

static void lose_patience(struct link *link, int unused)
{
	(void)unused;
	petal_store(&link->patience, 0, PETAL_SEQ_CST(PROMISE));
}

/* Runs before the program sets a filter. The library makes no call after it. */
void process_confine(void)
{
	if (process_ready() && filter_is_open()) {
		leave_rings(PETAL_SOCKET_SECCOMP);
		each_link(lose_patience, 0);
	}
	petal_store(&filter_state, FILTER_SHUT, PETAL_SEQ_CST(START));
}

/* Locked rings would use up the program's limit, and others could be swapped out. */
void process_lock_memory(void)
{
	POKE(process.locks_memory, true);
	if (process_ready() && filter_is_open() && !process_borrowed()) {
		leave_rings(PETAL_SOCKET_LIMIT);
		watchdog_resume();
	}
}

/* Runs before a call that a second thread would spoil. watchdog_resume() follows it. */
void process_pause(void)
{
	watchdog_pause();
	each_link(flush, 0);
}

enum { ANNOUNCE, BEQUEATH, HAND_OVER };

static void pass_on(struct link *link, int step)
{
	if (KERNEL(fcntl, link->fd, F_GETFD) || !link_is_ours(link))
		return;
	if (!(ring_word(link_inbound(link)) & RING_ENDED))
		petal_store(&link_inbound(link)->closed, RING_LENT,
			    PETAL_SEQ_CST(NOTES));
	if (step == ANNOUNCE)
		link_end(link, PETAL_SOCKET_SHARED);
	else if (step == HAND_OVER && !link->heir)
		link_hand_over(link, PETAL_SOCKET_SHARED);
	else
		link_bequeath(link);
}

static void finish_writes(struct link *link, int unused)
{
	(void)unused;
	send_finish(link);
}

/* Ends the rings of all sockets that a new program inherits. */
void process_spawn(void)
{
	if (!process_ready())
		return;
	/* All peers learn it first, so the waits overlap. */
	each_link(pass_on, ANNOUNCE);
	each_link(pass_on, BEQUEATH);
}

void process_exec(void)
{
	process_spawn();
	if (!process_ready() || process_borrowed())
		return;
	lock_take(&process.lock);
	meet_withdraw_all(false);
	lock_drop(&process.lock);
	each_link(finish_writes, 0);
	each_link(pass_on, HAND_OVER);
}

static void finish(struct link *link, int unused)
{
	(void)unused;
	if (link->heir)
		return;
	petal_store(&link_inbound(link)->closed, 1, PETAL_SEQ_CST(NOTES));
	send_finish(link);
	if (link_slot(link))
		link_end(link, PETAL_SOCKET_YOUNG);
}

__attribute__((destructor)) void process_exit(void)
{
	lock_abandon();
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
	struct petal_u32 *pid;
	int saved = errno;

	/* dlsym() is not safe later, in a signal handler. */
	for (int i = 0; i < REAL_COUNT; i++)
		real_get((enum real_index)i);
	/* A library that started before ours may have set a filter. */
	if (!filter_is_open())
		return;
	filter_start(secure_getenv(PETAL_SOCKET_ENV_MAY_FORK));
	pid = kernel_map(NULL, sizeof(*pid), -1);
	if (pid && !pthread_atfork(before_fork, NULL, in_child)) {
		read_settings();
		POKE(*pid, 1);
		process.pid = pid;
	}
	if (!process.pid || (filter_is_open() && !process_awake()))
		POKE(filter_state, FILTER_SHUT);
#ifndef PETAL_SOCKET_SANITIZED
	/* It would see our copies, but not the locks and reads that order them. */
	if (sanitizer_start)
		POKE(process.barred, PETAL_SOCKET_UNSEEN);
#endif
	errno = saved;
}
