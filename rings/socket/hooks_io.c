/* SPDX-License-Identifier: Apache-2.0 */

/* The calls that read and write. */

#include <unistd.h>

#include "rings/socket/private.h"

/* A larger piece of a file is cheaper without a copy, in the kernel. */
#define SENDFILE_BY_RING PETAL_SOCKET_NARROW

typedef ssize_t real_call(const struct transfer *t);

static real_call real_read, real_readv, real_recvfrom, real_recvmsg;
static real_call real_write, real_writev, real_sendto, real_sendmsg;
static real_call real_sendfile;

HOOK(ssize_t, read, int fd, void *bytes, size_t size)
{
	struct iovec part = { bytes, size };

	return transfer_receive(&(struct transfer){ .fd = fd,
						    .vector = &part,
						    .count = 1,
						    .is_file_call = true,
						    .kernel = real_read });
}

HOOK(ssize_t, readv, int fd, const struct iovec *vector, int count)
{
	return transfer_receive(&(struct transfer){ .fd = fd,
						    .vector = vector,
						    .count = (size_t)count,
						    .is_file_call = true,
						    .kernel = real_readv });
}

HOOK(ssize_t, recvfrom, int fd, void *bytes, size_t size, int flags,
     struct sockaddr *address, socklen_t *address_size)
{
	struct iovec part = { bytes, size };

	return transfer_receive(
		&(struct transfer){ .fd = fd,
				    .flags = flags,
				    .vector = &part,
				    .count = 1,
				    .address = address,
				    .address_size = address_size,
				    .kernel = real_recvfrom });
}

HOOK(ssize_t, recv, int fd, void *bytes, size_t size, int flags)
{
	return hook_recvfrom(fd, bytes, size, flags, NULL, NULL);
}

static void each_passed(struct msghdr *message, void (*visit)(int fd))
{
	if (!message->msg_control)
		return;
	for (struct cmsghdr *head = CMSG_FIRSTHDR(message); head;
	     head = CMSG_NXTHDR(message, head)) {
		size_t room =
			message->msg_controllen -
			(size_t)((char *)head - (char *)message->msg_control);
		int fd;

		if (head->cmsg_level != SOL_SOCKET ||
		    head->cmsg_type != SCM_RIGHTS || head->cmsg_len > room)
			continue;
		for (size_t at = 0; CMSG_LEN(at + sizeof(fd)) <= head->cmsg_len;
		     at += sizeof(fd)) {
			memcpy(&fd, CMSG_DATA(head) + at, sizeof(fd));
			visit(fd);
		}
	}
}

static void pass_on(int fd)
{
	slot_hand_over(fd, PETAL_SOCKET_SHARED);
}

HOOK(ssize_t, recvmsg, int fd, struct msghdr *message, int flags)
{
	ssize_t got;

	if (!message)
		return REAL(recvmsg)(fd, message, flags);
	got = transfer_receive(&(struct transfer){ .fd = fd,
						   .flags = flags,
						   .vector = message->msg_iov,
						   .count = message->msg_iovlen,
						   .message = message,
						   .kernel = real_recvmsg });
	if (got >= 0)
		each_passed(message, slot_opened);
	return got;
}

/* The real functions end the program if the buffer is too small. */
HOOK(ssize_t, __read_chk, int fd, void *bytes, size_t size, size_t room)
{
	if (size > room)
		return REAL(__read_chk)(fd, bytes, size, room);
	return hook_read(fd, bytes, size);
}

HOOK(ssize_t, __recv_chk, int fd, void *bytes, size_t size, size_t room,
     int flags)
{
	if (size > room)
		return REAL(__recv_chk)(fd, bytes, size, room, flags);
	return hook_recv(fd, bytes, size, flags);
}

HOOK(ssize_t, __recvfrom_chk, int fd, void *bytes, size_t size, size_t room,
     int flags, struct sockaddr *address, socklen_t *address_size)
{
	if (size > room)
		return REAL(__recvfrom_chk)(fd, bytes, size, room, flags,
					    address, address_size);
	return hook_recvfrom(fd, bytes, size, flags, address, address_size);
}

HOOK(ssize_t, write, int fd, void *bytes, size_t size)
{
	struct iovec part = { bytes, size };

	return transfer_send(&(struct transfer){
		.fd = fd, .vector = &part, .count = 1, .kernel = real_write });
}

HOOK(ssize_t, writev, int fd, const struct iovec *vector, int count)
{
	return transfer_send(&(struct transfer){ .fd = fd,
						 .vector = vector,
						 .count = (size_t)count,
						 .kernel = real_writev });
}

HOOK(ssize_t, sendto, int fd, void *bytes, size_t size, int flags,
     struct sockaddr *address, socklen_t address_size)
{
	struct iovec part = { bytes, size };

	/* A connected socket ignores the address. */
	return transfer_send(&(struct transfer){
		.fd = fd,
		.flags = flags,
		.vector = &part,
		.count = 1,
		.address = address,
		.address_size = &address_size,
		.needs_kernel = address &&
				address_size > sizeof(struct sockaddr_storage),
		.kernel = real_sendto });
}

HOOK(ssize_t, send, int fd, void *bytes, size_t size, int flags)
{
	return hook_sendto(fd, bytes, size, flags, NULL, 0);
}

HOOK(ssize_t, sendmsg, int fd, struct msghdr *message, int flags)
{
	if (!message)
		return REAL(sendmsg)(fd, message, flags);
	each_passed(message, pass_on);
	return transfer_send(
		&(struct transfer){ .fd = fd,
				    .flags = flags,
				    .vector = message->msg_iov,
				    .count = message->msg_iovlen,
				    .message = message,
				    .needs_kernel = message->msg_controllen,
				    .kernel = real_sendmsg });
}

static bool has_link(int fd)
{
	struct slot *slot = slot_find(fd);

	return slot && PEEK(slot->link);
}

/* Ends the rings before a call that the library does not imitate. */
static void unseen(int fd)
{
	struct slot *slot = slot_find(fd);

	if (!slot || !PEEK(slot->barred) || PEEK(slot->link))
		slot_hand_over(fd, PETAL_SOCKET_UNSEEN);
}

/* The same before a write. Seen reads can still drain the ring. */
static void unseen_write(int fd)
{
	struct slot *slot = slot_find(fd);

	if (!slot || !PEEK(slot->barred) || PEEK(slot->link))
		slot_bar(fd, PETAL_SOCKET_UNSEEN);
}

HOOK(ssize_t, sendfile64, int fd, int file, off_t *offset, size_t size)
{
	struct iovec part = { NULL, size };
	struct transfer transfer = { .fd = fd,
				     .vector = &part,
				     .count = 1,
				     .file = file,
				     .original = offset,
				     .needs_kernel = true,
				     .kernel = real_sendfile };
	off_t start = -1, at;
	ssize_t sent, more;
	int saved = errno;

	if (has_link(file))
		unseen(file);
	if (has_link(fd) && size <= SENDFILE_BY_RING)
		start = offset ? *offset : KERNEL(lseek, file, 0, SEEK_CUR);
	if (start < 0)
		return transfer_send(&transfer);

	at = start;
	transfer.offset = &at;
	transfer.needs_kernel = false;
	sent = transfer_send(&transfer);
	if (at == start)
		return sent;
	if (offset)
		*offset = at;
	else
		KERNEL(lseek, file, at, SEEK_SET);
	if ((size_t)sent == size)
		return sent;
	part.iov_len -= (size_t)sent;
	transfer.needs_kernel = true;
	more = transfer_send(&transfer);
	slot_owe(slot_find(fd), more < 0 ? -errno : 0);
	errno = saved;
	return more > 0 ? sent + more : sent;
}

HOOK(ssize_t, sendfile, int fd, int file, off_t *offset, size_t size)
{
	_Static_assert(sizeof(long) == 8, "the 64 variants equal the others");
	return hook_sendfile64(fd, file, offset, size);
}

HOOK(ssize_t, splice, int in, off_t *in_offset, int out, off_t *out_offset,
     size_t size, unsigned flags)
{
	unseen(in);
	unseen_write(out);
	return REAL(splice)(in, in_offset, out, out_offset, size, flags);
}

HOOK(int, recvmmsg, int fd, struct mmsghdr *messages, unsigned count, int flags,
     struct timespec *limit)
{
	unseen(fd);
	return REAL(recvmmsg)(fd, messages, count, flags, limit);
}

HOOK(int, sendmmsg, int fd, struct mmsghdr *messages, unsigned count, int flags)
{
	unseen_write(fd);
	for (unsigned i = 0; messages && i < LEAST(count, UIO_MAXIOV); i++)
		each_passed(&messages[i].msg_hdr, pass_on);
	return REAL(sendmmsg)(fd, messages, count, flags);
}

/* A socket takes these calls only with the offset -1. */
#define HOOK_WITH_OFFSET(name, before)                                     \
	HOOK(ssize_t, name, int fd, const struct iovec *vector, int count, \
	     off_t offset, int flags)                                      \
	{                                                                  \
		if (offset == -1)                                          \
			before(fd);                                        \
		return REAL(name)(fd, vector, count, offset, flags);       \
	}

HOOK_WITH_OFFSET(preadv2, unseen)
HOOK_WITH_OFFSET(preadv64v2, unseen)
HOOK_WITH_OFFSET(pwritev2, unseen_write)
HOOK_WITH_OFFSET(pwritev64v2, unseen_write)

static ssize_t real_read(const struct transfer *t)
{
	return REAL(read)(t->fd, t->vector->iov_base, t->vector->iov_len);
}

static ssize_t real_readv(const struct transfer *t)
{
	return REAL(readv)(t->fd, t->vector, (int)t->count);
}

static ssize_t real_recvfrom(const struct transfer *t)
{
	if (!t->address && !t->address_size)
		return REAL(recv)(t->fd, t->vector->iov_base,
				  t->vector->iov_len, t->flags);
	return REAL(recvfrom)(t->fd, t->vector->iov_base, t->vector->iov_len,
			      t->flags, t->address, t->address_size);
}

static ssize_t real_recvmsg(const struct transfer *t)
{
	return REAL(recvmsg)(t->fd, t->message, t->flags);
}

static ssize_t real_write(const struct transfer *t)
{
	return REAL(write)(t->fd, t->vector->iov_base, t->vector->iov_len);
}

static ssize_t real_writev(const struct transfer *t)
{
	return REAL(writev)(t->fd, t->vector, (int)t->count);
}

static ssize_t real_sendto(const struct transfer *t)
{
	if (!t->address && !*t->address_size)
		return REAL(send)(t->fd, t->vector->iov_base,
				  t->vector->iov_len, t->flags);
	return REAL(sendto)(t->fd, t->vector->iov_base, t->vector->iov_len,
			    t->flags, t->address, *t->address_size);
}

static ssize_t real_sendmsg(const struct transfer *t)
{
	return REAL(sendmsg)(t->fd, t->message, t->flags);
}

static ssize_t real_sendfile(const struct transfer *t)
{
	return REAL(sendfile64)(t->fd, t->file, t->original,
				t->vector->iov_len);
}
