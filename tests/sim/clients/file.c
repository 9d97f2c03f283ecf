/* SPDX-License-Identifier: Apache-2.0 */
/* Descriptors, and the files that are no sockets. Reads and writes never block. */
#include "tests/sim/clients/os.h"

#include <fcntl.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/timerfd.h>

#define ALWAYS (EPOLLERR | EPOLLHUP)

void *os_file_open(struct os_host *host, size_t bytes,
		   uint32_t (*poll)(const struct os_file *file))
{
	struct os_file *file = os_zeros(bytes);

	*file = (struct os_file){
		.host = host, .users = 1, .changes = 1, .poll = poll
	};
	return file;
}

void os_file_drop(struct os_file *file)
{
	if (--file->users == 0 && file->close != NULL)
		file->close(file);
}

void os_file_changed(struct os_file *file)
{
	file->changes++;
	if (file->users > 0)
		os_notice(file->host);
}

int os_install(struct os_file *file)
{
	struct os_process *process = os_self();

	for (int i = 0; i < OS_FDS; i++) {
		if (process->files[i] == NULL) {
			process->files[i] = file;
			return OS_FD_FIRST + i;
		}
	}
	sim_fail(sim_current, "a process of host %u leaks descriptors",
		 process->host->id);
}

struct os_file *os_file_of(const struct os_process *process, int fd)
{
	SIM_EXPECT(sim_current,
		   fd >= OS_FD_FIRST && fd < OS_FD_FIRST + OS_FDS &&
			   process->files[fd - OS_FD_FIRST] != NULL,
		   "a process of host %u uses descriptor %d, which is not open",
		   process->host->id, fd);
	return process->files[fd - OS_FD_FIRST];
}

static struct os_file *own(int fd)
{
	return os_file_of(os_self(), fd);
}

static int open_plain(uint32_t (*poll)(const struct os_file *file))
{
	return os_install(
		os_file_open(os_self()->host, sizeof(struct os_file), poll));
}

OS_WRAP(int, close, int fd)
{
	struct os_file *file;

	if (fd < 0)
		return os_fail(EBADF);
	if (fd < OS_FD_FIRST) {
		sim_segment_drop(fd);
		return 0;
	}
	/* ../node.c closes the journal of a dead petald. */
	if (os_self()->is_dead)
		return 0;
	file = own(fd);
	os_self()->files[fd - OS_FD_FIRST] = NULL;
	os_file_drop(file);
	return 0;
}

OS_WRAP(int, fcntl64, int fd, int command, ...)
{
	own(fd);
	assert_int_equal(command, F_SETFL);
	return 0;
}

/* Counters. */

static uint32_t poll_count(const struct os_file *file)
{
	return file->count > 0 ? EPOLLIN : 0;
}

OS_WRAP(int, eventfd, unsigned count, int flags)
{
	int fd = open_plain(poll_count);

	(void)flags;
	own(fd)->count = count;
	return fd;
}

OS_WRAP(int, eventfd_write, int fd, eventfd_t count)
{
	assert_true(own(fd)->poll == poll_count);
	own(fd)->count += count;
	os_file_changed(own(fd));
	return 0;
}

OS_WRAP(int, eventfd_read, int fd, eventfd_t *ret_count)
{
	assert_true(own(fd)->poll == poll_count);
	if (own(fd)->count == 0)
		return os_fail(EAGAIN);
	*ret_count = own(fd)->count;
	own(fd)->count = 0;
	return 0;
}

OS_WRAP(ssize_t, write, int fd, const void *bytes, size_t length)
{
	assert_int_equal(length, sizeof(eventfd_t));
	return __wrap_eventfd_write(fd, sim_word(bytes)) < 0 ? -1
							     : (ssize_t)length;
}

OS_WRAP(ssize_t, read, int fd, void *bytes, size_t length)
{
	assert_int_equal(length, sizeof(eventfd_t));
	return __wrap_eventfd_read(fd, bytes) < 0 ? -1 : (ssize_t)length;
}

OS_WRAP(int, signalfd, int fd, const sigset_t *set, int flags)
{
	(void)fd;
	(void)set;
	return __wrap_eventfd(0, flags);
}

OS_WRAP(int, timerfd_create, int clock, int flags)
{
	assert_int_equal(clock, CLOCK_MONOTONIC);
	return __wrap_eventfd(0, flags);
}

static uint64_t ns_of(const struct timespec *time)
{
	return time == NULL ? PETAL_CLOCK_NEVER
			    : PETAL_S(time->tv_sec) + (uint64_t)time->tv_nsec;
}

static void expire(void *arg, const void *bytes, size_t length)
{
	struct os_file *file = arg;

	(void)length;
	if (file->setting != sim_word(bytes))
		return;
	file->count = 1;
	os_file_changed(file);
}

OS_WRAP(int, timerfd_settime, int fd, int flags, const struct itimerspec *time,
	struct itimerspec *ret_old)
{
	uint64_t at_ns = ns_of(&time->it_value), now_ns = petal_clock_now_ns();
	struct os_file *file = own(fd);

	assert_true(flags == TFD_TIMER_ABSTIME && ret_old == NULL);
	file->count = 0;
	file->setting++;
	if (at_ns != 0)
		sim_after(sim_current, at_ns > now_ns ? at_ns - now_ns : 0,
			  expire, file, file->setting);
	return 0;
}

/* Processes and memory. */

static uint32_t poll_process(const struct os_file *file)
{
	return file->process->is_dead ? EPOLLIN : 0;
}

int os_pidfd(struct os_process *process)
{
	int fd = open_plain(poll_process);

	own(fd)->process = process;
	return fd;
}

OS_WRAP(int, petal_peer_dead, const struct petal_peer *peer)
{
	return own(peer->fd)->process->is_dead;
}

OS_WRAP(int, memfd_create, const char *name, unsigned flags)
{
	(void)name;
	(void)flags;
	return open_plain(poll_count);
}

OS_WRAP(void *, mmap64, void *at, size_t bytes, int protection, int flags,
	int fd, off_t offset)
{
	return fd < 0 ? __real_mmap64(at, bytes, protection, flags, fd, offset)
		      : own(fd)->memory;
}

OS_WRAP(int, ftruncate64, int fd, off_t bytes)
{
	own(fd)->memory = __real_mmap64(NULL, (size_t)bytes,
					PROT_READ | PROT_WRITE,
					MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	return own(fd)->memory == MAP_FAILED ? -1 : 0;
}

/* There is no file system. The journal opens its directory, and petald a spare descriptor. */

OS_WRAP(int, open64, const char *path, int flags, ...)
{
	(void)path;
	(void)flags;
	return open_plain(poll_count);
}

OS_WRAP(int, unlink, const char *path)
{
	(void)path;
	return os_fail(ENOENT);
}

OS_WRAP(int, fsync, int fd)
{
	own(fd);
	return 0;
}

/* Waiting. */

int os_poll(const struct os_process *process, struct pollfd *fds, size_t count)
{
	int ready = 0;

	for (size_t i = 0; i < count; i++) {
		const struct os_file *file =
			fds[i].fd < 0 ? NULL : os_file_of(process, fds[i].fd);
		uint32_t events = file == NULL ? 0 : file->poll(file);

		fds[i].revents = (short)(events & (fds[i].events | ALWAYS));
		ready += fds[i].revents != 0;
	}
	return ready;
}

OS_WRAP(int, poll, struct pollfd *fds, nfds_t count, int timeout_ms)
{
	return os_wait(fds, count,
		       timeout_ms < 0 ? PETAL_CLOCK_NEVER
				      : PETAL_MS(timeout_ms));
}

OS_WRAP(int, ppoll, struct pollfd *fds, nfds_t count,
	const struct timespec *timeout, const sigset_t *mask)
{
	(void)mask;
	return os_wait(fds, count, ns_of(timeout));
}

OS_WRAP(int, nanosleep, const struct timespec *time, struct timespec *ret_left)
{
	(void)ret_left;
	os_sleep(ns_of(time));
	return 0;
}

static uint32_t events_of(const struct os_interest *interest)
{
	const struct os_file *file = interest->file;

	if (file->users == 0 || ((interest->event.events & EPOLLET) != 0 &&
				 interest->changes == file->changes))
		return 0;
	return file->poll(file) & (interest->event.events | ALWAYS);
}

static uint32_t poll_set(const struct os_file *set)
{
	for (size_t i = 0; i < set->interests.count; i++) {
		if (events_of(&set->interests.at[i]) != 0)
			return EPOLLIN;
	}
	return 0;
}

OS_WRAP(int, epoll_create1, int flags)
{
	(void)flags;
	return open_plain(poll_set);
}

OS_WRAP(int, epoll_ctl, int set_fd, int operation, int fd,
	struct epoll_event *event)
{
	struct os_file *set = own(set_fd), *file = own(fd);
	size_t i = 0;

	while (i < set->interests.count && (set->interests.at[i].file != file ||
					    set->interests.at[i].fd != fd))
		i++;
	if ((i == set->interests.count) != (operation == EPOLL_CTL_ADD))
		return os_fail(operation == EPOLL_CTL_ADD ? EEXIST : ENOENT);
	if (operation == EPOLL_CTL_DEL) {
		set->interests.at[i] =
			set->interests.at[--set->interests.count];
		return 0;
	}
	/* A set counts no changes of its members. */
	assert_false(file->poll == poll_set && (event->events & EPOLLET) != 0);
	if (operation == EPOLL_CTL_ADD)
		SIM_PUSH(set->interests)->fd = fd;
	set->interests.at[i] = (struct os_interest){ file, fd, *event, 0 };
	os_file_changed(set);
	return 0;
}

OS_WRAP(int, epoll_wait, int set_fd, struct epoll_event *events, int most,
	int timeout_ms)
{
	struct pollfd any = { .fd = set_fd, .events = POLLIN };
	struct os_file *set = own(set_fd);
	size_t first;
	int count = 0;

	if (__wrap_poll(&any, 1, timeout_ms) == 0)
		return 0;
	first = os_dice(set->interests.count);
	for (size_t i = 0; i < set->interests.count && count < most; i++) {
		struct os_interest *interest =
			&set->interests.at[(first + i) % set->interests.count];
		uint32_t ready = events_of(interest);

		if (ready == 0)
			continue;
		interest->changes = interest->file->changes;
		events[count++] =
			(struct epoll_event){ ready, interest->event.data };
	}
	return count;
}
