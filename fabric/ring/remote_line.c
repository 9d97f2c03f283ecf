/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/ring/remote_line.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fabric/net/keepalive.h"
#include "fabric/net/psk.h"
#include "shm/clock.h"
#include "shm/error.h"

#define ROOM_LEAST (64u << 10)
#define PARTS_MAX 4u

static uint32_t padded(uint32_t length)
{
	return (length + 7) & ~UINT32_C(7);
}

void petal_far_line_init(struct petal_far_line *line, int fd,
			 uint32_t length_max)
{
	*line = (struct petal_far_line){
		.fd = fd,
		.moved_fd = -1,
		.length_max = length_max,
	};
	net_keep_alive(fd, 1, 1, 0, (int)(PETAL_FAR_PATIENCE_NS / PETAL_MS(1)));
}

void petal_far_line_fini(struct petal_far_line *line)
{
	tls_psk_close(line->tls);
	line->tls = NULL;
	bytes_free(&line->plain);
	free(line->bytes);
	line->bytes = NULL;
	if (line->fd >= 0)
		close(line->fd);
	line->fd = -1;
}

/*
 * Waits for the connection or for moved_fd. If both are ready, the connection
 * counts, because news from before the ring moved are still valid.
 */
static int wait_for(const struct petal_far_line *line, short events,
		    uint64_t deadline_ns)
{
	struct pollfd polls[] = {
		{ .fd = line->fd, .events = events },
		{ .fd = line->moved_fd, .events = POLLIN },
	};
	uint64_t now_ns = petal_clock_now_ns();
	struct timespec timeout;
	int n;

	do {
		timeout = petal_clock_timespec(
			deadline_ns > now_ns ? deadline_ns - now_ns : 0);
		n = ppoll(polls, 2, &timeout, NULL);
		now_ns = petal_clock_now_ns();
	} while (n <= 0 && now_ns < deadline_ns);
	if (n <= 0)
		return -ETIMEDOUT;
	return polls[0].revents != 0 ? 0 : -EPIPE;
}

int petal_far_line_wait(const struct petal_far_line *line, uint64_t deadline_ns)
{
	return wait_for(line, POLLIN, deadline_ns);
}

/* Skips the bytes that were sent. */
static void pass_over(struct msghdr *message, size_t bytes)
{
	while (message->msg_iovlen > 0 && bytes >= message->msg_iov->iov_len) {
		bytes -= message->msg_iov->iov_len;
		message->msg_iov++;
		message->msg_iovlen--;
	}
	if (message->msg_iovlen == 0)
		return;
	message->msg_iov->iov_base =
		(uint8_t *)message->msg_iov->iov_base + bytes;
	message->msg_iov->iov_len -= bytes;
}

static int send_all(const struct petal_far_line *line, struct msghdr *message)
{
	ssize_t n;
	int err;

	while (message->msg_iovlen > 0) {
		n = sendmsg(line->fd, message, MSG_NOSIGNAL | MSG_DONTWAIT);
		if (n >= 0) {
			pass_over(message, (size_t)n);
			continue;
		}
		if (errno != EAGAIN && errno != EINTR)
			return -errno;
		err = wait_for(line, POLLOUT,
			       petal_clock_now_ns() + PETAL_FAR_PATIENCE_NS);
		if (err < 0)
			return err;
	}
	return 0;
}

static int send_sealed(struct petal_far_line *line,
		       const struct msghdr *message)
{
	struct net_bytes *out = &line->tls->stream.out;
	struct iovec records;
	int err;

	for (size_t i = 0; i < message->msg_iovlen; i++) {
		if (!bytes_append(&line->plain, message->msg_iov[i].iov_base,
				  message->msg_iov[i].iov_len))
			return -ENOMEM;
	}
	if (tls_stream_seal(&line->tls->stream, &line->plain, SIZE_MAX) != 0)
		return -EPIPE;
	records = (struct iovec){ out->at + out->begin, bytes_used(out) };
	err = send_all(line, &(struct msghdr){ .msg_iov = &records,
					       .msg_iovlen = 1 });
	bytes_drop(out, bytes_used(out));
	return err;
}

int petal_far_line_send(struct petal_far_line *line, enum petal_far_type type,
			const struct iovec *parts, unsigned count)
{
	static const uint8_t zeroes[8];
	struct petal_far_head head = { .type = type };
	struct iovec pieces[PARTS_MAX + 2] = { { &head, sizeof(head) } };
	struct msghdr message = { .msg_iov = pieces, .msg_iovlen = count + 2 };

	assert(count <= PARTS_MAX);
	for (unsigned i = 0; i < count; i++) {
		pieces[i + 1] = parts[i];
		head.length += (uint32_t)parts[i].iov_len;
	}
	pieces[count + 1] = (struct iovec){ (void *)zeroes,
					    padded(head.length) - head.length };
	return line->tls != NULL ? send_sealed(line, &message)
				 : send_all(line, &message);
}

int petal_far_line_next(struct petal_far_line *line,
			struct petal_far_frame *ret_frame)
{
	uint32_t there = line->to - line->from;
	struct petal_far_head head;

	if (there < sizeof(head))
		return 1;
	memcpy(&head, line->bytes + line->from, sizeof(head));
	if (head.length > line->length_max)
		return -PETAL_ECORRUPT;
	if (there - sizeof(head) < padded(head.length))
		return 1;
	*ret_frame = (struct petal_far_frame){
		.type = head.type,
		.length = head.length,
		.body = line->bytes + line->from + sizeof(head),
	};
	line->from += (uint32_t)sizeof(head) + padded(head.length);
	return 0;
}

/*
 * Makes room to read more. The memory is doubled when it is full. So a length
 * that is only announced costs no memory.
 */
static int make_room(struct petal_far_line *line)
{
	uint32_t more = line->room == 0 ? ROOM_LEAST : 2 * line->room;
	uint8_t *bytes;

	if (line->from > 0)
		memmove(line->bytes, line->bytes + line->from,
			line->to - line->from);
	line->to -= line->from;
	line->from = 0;
	if (line->to < line->room)
		return 0;
	bytes = realloc(line->bytes, more);
	if (bytes == NULL)
		return -ENOMEM;
	line->bytes = bytes;
	line->room = more;
	return 0;
}

/* Leaves no complete record in the session, where the descriptor would not show it. */
static int fill_sealed(struct petal_far_line *line)
{
	struct net_bytes *plain = &line->plain;
	int err = tls_psk_receive(line->tls, line->fd);
	int code = tls_stream_unseal(&line->tls->stream, plain, false);

	if (code != 0 && code != GNUTLS_E_AGAIN)
		err = -PETAL_ECORRUPT;
	while (err == 0 && bytes_used(plain) > 0 &&
	       (err = make_room(line)) == 0) {
		uint32_t length = line->room - line->to;

		if (length > bytes_used(plain))
			length = (uint32_t)bytes_used(plain);
		memcpy(line->bytes + line->to, plain->at + plain->begin,
		       length);
		line->to += length;
		bytes_drop(plain, length);
	}
	bytes_drop(plain, bytes_used(plain));
	return err;
}

int petal_far_line_fill(struct petal_far_line *line)
{
	ssize_t n;
	int err;

	if (line->tls != NULL)
		return fill_sealed(line);
	err = make_room(line);
	if (err < 0)
		return err;
	n = recv(line->fd, line->bytes + line->to, line->room - line->to,
		 MSG_DONTWAIT);
	if (n == 0)
		return -EPIPE;
	if (n < 0)
		return errno == EAGAIN || errno == EINTR ? 0 : -errno;
	line->to += (uint32_t)n;
	return 0;
}
