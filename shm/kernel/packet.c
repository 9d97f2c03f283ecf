/* SPDX-License-Identifier: Apache-2.0 */
#include "shm/kernel/packet.h"

#include <assert.h>
#include <errno.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "shm/kernel/descriptor.h"

union control {
	struct cmsghdr align;
	char bytes[CMSG_SPACE(PETAL_PACKET_FDS_MAX * sizeof(int))];
};

int petal_packet_send(int socket, const void *bytes, size_t length,
		      const int *fds, unsigned fd_count, int flags)
{
	union control control = { 0 };
	struct iovec piece = { (void *)(uintptr_t)bytes, length };
	struct msghdr message = { .msg_iov = &piece, .msg_iovlen = 1 };
	struct cmsghdr *rights;
	ssize_t sent;

	assert(fd_count <= PETAL_PACKET_FDS_MAX);
	if (fd_count > 0) {
		message.msg_control = control.bytes;
		message.msg_controllen = CMSG_SPACE(fd_count * sizeof(int));
		rights = CMSG_FIRSTHDR(&message);
		rights->cmsg_level = SOL_SOCKET;
		rights->cmsg_type = SCM_RIGHTS;
		rights->cmsg_len = CMSG_LEN(fd_count * sizeof(int));
		memcpy(CMSG_DATA(rights), fds, fd_count * sizeof(int));
	}
	do
		sent = sendmsg(socket, &message, MSG_NOSIGNAL | flags);
	while (sent < 0 && errno == EINTR);
	if (sent < 0)
		return errno == ECONNRESET ? -EPIPE : -errno;
	return 0;
}

/* Keeps the descriptors for which there is room, and closes the others. */
static void take_fds(struct msghdr *message, int *ret_fds, unsigned fd_max)
{
	unsigned kept = 0;

	for (struct cmsghdr *c = CMSG_FIRSTHDR(message); c != NULL;
	     c = CMSG_NXTHDR(message, c)) {
		size_t count;

		if (c->cmsg_level != SOL_SOCKET || c->cmsg_type != SCM_RIGHTS)
			continue;
		count = (c->cmsg_len - CMSG_LEN(0)) / sizeof(int);
		for (size_t i = 0; i < count; i++) {
			int fd;

			memcpy(&fd, CMSG_DATA(c) + i * sizeof(int), sizeof(fd));
			if (kept < fd_max)
				ret_fds[kept++] = petal_descriptor_raise(fd);
			else
				close(fd);
		}
	}
}

ssize_t petal_packet_receive(int socket, void *bytes, size_t size, int *ret_fds,
			     unsigned fd_max, int flags)
{
	union control control;
	struct iovec piece = { bytes, size };
	struct msghdr message = {
		.msg_iov = &piece,
		.msg_iovlen = 1,
		.msg_control = control.bytes,
		.msg_controllen = sizeof(control.bytes),
	};
	ssize_t length;

	for (unsigned i = 0; i < fd_max; i++)
		ret_fds[i] = -1;
	do
		length = recvmsg(socket, &message, MSG_CMSG_CLOEXEC | flags);
	while (length < 0 && errno == EINTR);
	if (length < 0)
		return errno == ECONNRESET ? -EPIPE : -errno;
	take_fds(&message, ret_fds, fd_max);
	if ((message.msg_flags & MSG_TRUNC) == 0)
		return length;
	petal_packet_close(ret_fds, fd_max);
	return -EPROTO;
}

void petal_packet_close(int *fds, unsigned count)
{
	for (unsigned i = 0; i < count; i++) {
		if (fds[i] >= 0)
			close(fds[i]);
		fds[i] = -1;
	}
}
