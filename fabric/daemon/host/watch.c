/* SPDX-License-Identifier: Apache-2.0 */
/* The descriptors that wake the loop. Each has a tag that says what it is. */
#include "fabric/daemon/host/watch.h"

#include <errno.h>
#include <sys/epoll.h>
#include <unistd.h>

int daemon_watch(struct daemon *d, int fd, enum daemon_tag tag, unsigned index)
{
	/*
	 * A bell's descriptor is not read after each ring. So epoll has to
	 * report each write to it.
	 */
	struct epoll_event event = {
		.events = tag == DAEMON_TAG_BELL ? EPOLLIN | EPOLLET : EPOLLIN,
		.data.u64 = (uint64_t)index << 8 | (uint64_t)tag,
	};

	return epoll_ctl(d->epoll_fd, EPOLL_CTL_ADD, fd, &event) < 0 ? -errno
								     : 0;
}

void daemon_unwatch(struct daemon *d, int fd)
{
	epoll_ctl(d->epoll_fd, EPOLL_CTL_DEL, fd, NULL);
}

void daemon_drain_fd(int fd)
{
	uint64_t count;

	if (read(fd, &count, sizeof(count)) < 0)
		return; /* nothing in it */
}
