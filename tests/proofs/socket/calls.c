/* SPDX-License-Identifier: Apache-2.0 */
/* The ways to read, to write and to wait, and the rules of TCP for each call. */
#include "tests/proofs/socket/end.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/sockios.h>
#include <poll.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/select.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

/* The calls from RAW on are unseen. Those from SPLICE on block, and move few bytes. */
enum call {
	PLAIN,
	FLAGS,
	ADDRESS,
	VECTOR,
	MESSAGE,
	DONTWAIT,
	PEEK_OR_MORE,
	ALL_OR_FILE,
	RAW,
	DUP,
	PASSED,
	SPLICE,
	STDIO,
	FORK,
	SPAWN,
	CALLS
};
static const char *const reads[CALLS] = { "read",
					  "recv",
					  "recvfrom",
					  "readv",
					  "recvmsg",
					  "MSG_DONTWAIT",
					  "MSG_PEEK",
					  "MSG_WAITALL",
					  "raw read",
					  "read of a dup",
					  "read of a passed socket",
					  "splice out",
					  "fread",
					  "read of a child",
					  "read after exec" };
static const char *const writes[CALLS] = { "write",
					   "send",
					   "sendto",
					   "writev",
					   "sendmsg",
					   "MSG_DONTWAIT",
					   "MSG_MORE",
					   "sendfile",
					   "raw write",
					   "write to a dup",
					   "write to a passed socket",
					   "splice in",
					   "dprintf",
					   "write of a child",
					   "write after exec" };

/* The waits from RAW_POLL on are unseen. */
enum wait {
	POLL,
	PPOLL,
	SELECT,
	PSELECT,
	LEVEL,
	EDGE,
	COUNTED,
	RAW_POLL,
	NESTED,
	WAITS
};
static const char *const waits[WAITS] = { "poll",           "ppoll",
					  "select",         "pselect",
					  "epoll by level", "epoll by edge",
					  "FIONREAD",       "raw poll",
					  "nested epoll" };

static unsigned char buffer[LARGEST];

/* A library's hook on syscall() must not see this call. */
long raw_call(long number, long a, long b, long c)
{
#ifdef __x86_64__
	long result;

	__asm__ volatile("syscall"
			 : "=a"(result)
			 : "a"(number), "D"(a), "S"(b), "d"(c)
			 : "rcx", "r11", "memory");
	if (result >= 0)
		return result;
	errno = (int)-result;
	return -1;
#else
	return syscall(number, a, b, c, 0L, 0L);
#endif
}

static bool raw_poll(struct pollfd *one)
{
#ifdef __x86_64__
	return raw_call(SYS_poll, (long)one, 1, -1) == 1;
#else
	return raw_call(SYS_ppoll, (long)one, 1, 0) == 1;
#endif
}

void set_nonblocking(struct end *end, bool on)
{
	int value = on, by_ioctl = (int)draw(&end->dice, 2);

	if (on != end->nonblocking &&
	    (by_ioctl ? ioctl(end->fd, FIONBIO, &value)
		      : fcntl(end->fd, F_SETFL, on ? O_NONBLOCK : 0)))
		fail(end, "cannot set O_NONBLOCK");
	end->nonblocking = on;
}

void register_events(struct end *end, uint32_t events)
{
	struct epoll_event event = { .events = events,
				     .data.u64 = ~(uint64_t)events };
	int change = !events           ? EPOLL_CTL_DEL
		     : end->registered ? EPOLL_CTL_MOD
				       : EPOLL_CTL_ADD;

	if (events != end->registered &&
	    epoll_ctl(end->epoll_fd, change, end->fd, &event))
		fail(end, "epoll_ctl fails");
	end->registered = events;
}

static bool by_epoll(struct end *end, uint32_t wanted, uint32_t events)
{
	struct epoll_event got[4];
	int count;

	register_events(end, events);
	count = epoll_wait(end->epoll_fd, got, COUNT(got), -1);
	if (count < 0)
		return false;
	if (count != 1 || got[0].data.u64 != ~(uint64_t)events ||
	    got[0].events & ~events)
		fail(end, "%d events, the first is %#x", count,
		     count ? got[0].events : 0);
	errno = EAGAIN;
	return got[0].events & wanted;
}

static bool by_count(struct end *end)
{
	struct pollfd one = { .fd = end->fd, .events = POLLIN };
	int count = 0;

	if (poll(&one, 1, -1) < 0)
		return false;
	if (ioctl(end->fd, FIONREAD, &count) || count <= 0 ||
	    (uint64_t)count > end->peer->offered - end->own->read)
		fail(end, "a readable socket has %d bytes", count);
	return true;
}

/* Returns false, with errno, if the socket is not ready. */
static bool wait_once(struct end *end, enum wait wait, short event)
{
	struct pollfd one = { .fd = end->fd, .events = event };
	fd_set set, *in = event == POLLIN ? &set : NULL,
		    *out = in ? NULL : &set;

	FD_ZERO(&set);
	FD_SET(end->fd, &set);
	errno = 0;
	switch (wait) {
	case POLL:
		return poll(&one, 1, -1) == 1 && one.revents == event;
	case PPOLL:
		return ppoll(&one, 1, NULL, NULL) == 1 && one.revents == event;
	case SELECT:
		return select(end->fd + 1, in, out, NULL, NULL) == 1 &&
		       FD_ISSET(end->fd, &set);
	case PSELECT:
		return pselect(end->fd + 1, in, out, NULL, NULL, NULL) == 1 &&
		       FD_ISSET(end->fd, &set);
	case LEVEL:
		return by_epoll(end, (uint32_t)event, (uint32_t)event);
	case EDGE:
		return by_epoll(end, (uint32_t)event,
				EPOLLIN | EPOLLOUT | EPOLLET);
	case COUNTED:
		return by_count(end);
	case RAW_POLL:
		return raw_poll(&one);
	default:
		register_events(end, (uint32_t)event);
		one = (struct pollfd){ .fd = end->epoll_fd, .events = POLLIN };
		return poll(&one, 1, -1) == 1;
	}
}

static void await_ready(struct end *end, enum wait wait, short event)
{
	end->own->call = waits[wait];
	while (!wait_once(end, wait, event))
		if (!(errno == EINTR && end->interrupted) &&
		    !(errno == EAGAIN && wait == EDGE))
			fail(end, "the wait ended without its event");
}

static int pass_to_self(struct end *end)
{
	union {
		struct cmsghdr header;
		char bytes[CMSG_SPACE(sizeof(int))];
	} control = { .header = { .cmsg_len = CMSG_LEN(sizeof(int)),
				  .cmsg_level = SOL_SOCKET,
				  .cmsg_type = SCM_RIGHTS } };
	struct msghdr message = { .msg_control = &control,
				  .msg_controllen = sizeof(control) };
	int pair[2], fd;

	memcpy(CMSG_DATA(&control.header), &end->fd, sizeof(int));
	if (socketpair(AF_UNIX, SOCK_DGRAM, 0, pair) ||
	    sendmsg(pair[0], &message, 0) || recvmsg(pair[1], &message, 0))
		fail(end, "cannot pass the socket");
	memcpy(&fd, CMSG_DATA(&control.header), sizeof(int));
	close(pair[0]);
	close(pair[1]);
	return fd;
}

static bool copy_by_child(enum call call, int from, int to, size_t size)
{
	char block[32];
	const char *words[] = { "dd",          block,
				"count=1",     "iflag=fullblock",
				"status=none", NULL };
	posix_spawn_file_actions_t actions;
	int status = -1;
	pid_t pid = -1;

	if (call == FORK && !(pid = fork())) {
		for (ssize_t got; size; size -= (size_t)got)
			if ((got = read(from, buffer, size)) <= 0 ||
			    write(to, buffer, (size_t)got) != got)
				_exit(1);
		_exit(0);
	}
	if (call == SPAWN) {
		snprintf(block, sizeof(block), "bs=%zu", size);
		posix_spawn_file_actions_init(&actions);
		posix_spawn_file_actions_adddup2(&actions, from, 0);
		posix_spawn_file_actions_adddup2(&actions, to, 1);
		errno = posix_spawnp(&pid, "dd", &actions, NULL, (char **)words,
				     environ);
		posix_spawn_file_actions_destroy(&actions);
	}
	return pid > 0 && waitpid(pid, &status, 0) == pid && !status;
}

/* Moves bytes between the socket and memory through a pipe or a file. */
static ssize_t move_through(struct end *end, enum call call, bool out,
			    void *bytes, size_t size)
{
	ssize_t moved = (ssize_t)size;
	int fds[2] = { -1, -1 }, from, to;

	if (call != SPLICE)
		fds[1] = dup(fds[0] = memfd_create("piece", 0));
	else if (pipe(fds))
		fail(end, "no pipe");
	from = out ? fds[0] : end->fd;
	to = out ? end->fd : fds[1];
	if (out && write(fds[1], bytes, size) != moved)
		fail(end, "cannot store the bytes");
	lseek(fds[0], 0, SEEK_SET);
	if (call == SPLICE)
		moved = splice(from, NULL, to, NULL, size, 0);
	else if (!copy_by_child(call, from, to, size))
		fail(end, "the child failed");
	lseek(fds[0], 0, SEEK_SET);
	if (!out && moved > 0 && read(fds[0], bytes, (size_t)moved) != moved)
		fail(end, "cannot load the bytes");
	close(fds[0]);
	close(fds[1]);
	return moved;
}

static ssize_t move_by_copy(struct end *end, enum call call, bool out,
			    void *bytes, size_t size)
{
	int fd = call == DUP ? dup(end->fd) : pass_to_self(end);
	ssize_t moved = out ? write(fd, bytes, size) : read(fd, bytes, size);
	int error = errno;

	close(fd);
	errno = error;
	return moved;
}

static ssize_t read_by_stdio(struct end *end, size_t size)
{
	FILE *file = fdopen(dup(end->fd), "r");
	size_t got;

	if (!file || setvbuf(file, NULL, _IONBF, 0))
		fail(end, "no stream");
	got = fread(buffer, 1, size, file);
	fclose(file);
	return (ssize_t)got;
}

static void check_bytes(struct end *end, ssize_t got, size_t size)
{
	uint64_t at = end->own->read;

	if (got > (ssize_t)size ||
	    (got > 0 && memcmp(buffer, stream + at % PERIOD, (size_t)got) != 0))
		fail(end, "wrong bytes among the %zd at %" PRIu64, got, at);
}

/*
 * The library gives up on a stalled peer, and a read may then miss bytes that were reported. That
 * takes a second, or a tenth of one if the socket changes hands. No younger connection may.
 */
static bool may_have_stalled(const struct end *end, enum call call)
{
	return now_ms() - end->born_ms >= (call < RAW ? 1000 : 100);
}

static ssize_t peek_and_read(struct end *end, size_t size)
{
	ssize_t peeked = recv(end->fd, buffer, size, MSG_PEEK), got;

	if (peeked <= 0)
		return peeked;
	check_bytes(end, peeked, size);
	memset(buffer, 0, (size_t)peeked);
	got = recv(end->fd, buffer, (size_t)peeked, MSG_DONTWAIT);
	if (got < 0 && errno == EAGAIN && may_have_stalled(end, PEEK_OR_MORE))
		return recv(end->fd, buffer, (size_t)peeked, 0);
	/* Bytes that move from a ring to the kernel may arrive in parts. */
	if (got <= 0)
		fail(end, "read %zd of %zd peeked bytes", got, peeked);
	return got;
}

/* Three parts, of which the second is empty. */
static struct msghdr split(struct iovec *parts, void *bytes, size_t size)
{
	parts[0] = (struct iovec){ bytes, size / 3 };
	parts[1] = (struct iovec){ NULL, 0 };
	parts[2] = (struct iovec){ (char *)bytes + size / 3, size - size / 3 };
	return (struct msghdr){ .msg_iov = parts, .msg_iovlen = 3 };
}

static ssize_t read_once(struct end *end, enum call call, size_t size)
{
	struct iovec parts[3];
	struct msghdr message = split(parts, buffer, size);
	struct sockaddr_storage from;
	socklen_t from_size = sizeof(from);
	char control[64];
	ssize_t got;

	switch (call) {
	case PLAIN:
		return read(end->fd, buffer, size);
	case FLAGS:
		return recv(end->fd, buffer, size, MSG_NOSIGNAL);
	case ADDRESS:
		got = recvfrom(end->fd, buffer, size, 0,
			       (struct sockaddr *)&from, &from_size);
		if (got > 0 && from_size)
			fail(end, "an address of %u bytes", from_size);
		return got;
	case VECTOR:
		return readv(end->fd, parts, 3);
	case MESSAGE:
		message.msg_name = &from;
		message.msg_namelen = from_size;
		message.msg_control = control;
		message.msg_controllen = sizeof(control);
		message.msg_flags = -1;
		got = recvmsg(end->fd, &message, 0);
		if (got > 0 && (message.msg_namelen || message.msg_controllen ||
				message.msg_flags))
			fail(end, "an address, control data or flags");
		return got;
	case DONTWAIT:
		return recv(end->fd, buffer, size, MSG_DONTWAIT);
	case PEEK_OR_MORE:
		return peek_and_read(end, size);
	case ALL_OR_FILE:
		got = recv(end->fd, buffer, size, MSG_WAITALL);
		if (got != (ssize_t)size && !end->nonblocking &&
		    !end->interrupted)
			fail(end, "%zd of %zu bytes", got, size);
		return got;
	case RAW:
		return raw_call(SYS_read, end->fd, (long)buffer, (long)size);
	case DUP:
	case PASSED:
		return move_by_copy(end, call, false, buffer, size);
	case STDIO:
		return read_by_stdio(end, size);
	default:
		return move_through(end, call, false, buffer, size);
	}
}

static ssize_t write_once(struct end *end, enum call call, size_t size)
{
	off_t at = (off_t)(end->own->written % PERIOD);
	void *bytes = (void *)(stream + at);
	struct iovec parts[3];
	struct msghdr message = split(parts, bytes, size);

	switch (call) {
	case PLAIN:
		return write(end->fd, bytes, size);
	case FLAGS:
		return send(end->fd, bytes, size, MSG_NOSIGNAL);
	case ADDRESS:
		return sendto(end->fd, bytes, size, 0, NULL, 0);
	case VECTOR:
		return writev(end->fd, parts, 3);
	case MESSAGE:
		return sendmsg(end->fd, &message, 0);
	case DONTWAIT:
		return send(end->fd, bytes, size, MSG_DONTWAIT);
	case PEEK_OR_MORE:
		/* The last byte pushes the others out. */
		return send(end->fd, bytes, size - (size > 1),
			    size > 1 ? MSG_MORE : 0);
	case ALL_OR_FILE:
		return sendfile(end->fd, stream_fd, &at, size);
	case RAW:
		return raw_call(SYS_write, end->fd, (long)bytes, (long)size);
	case DUP:
	case PASSED:
		return move_by_copy(end, call, true, bytes, size);
	case STDIO:
		return dprintf(end->fd, "%.*s", (int)size, (const char *)bytes);
	default:
		return move_through(end, call, true, bytes, size);
	}
}

static enum call choose_call(struct end *end, size_t size, bool unseen)
{
	if (!unseen || draw(&end->dice, 2))
		return draw(&end->dice, RAW);
	if (size > BUFFERED || end->nonblocking || end->interrupted ||
	    !draw(&end->dice, 3))
		return draw(&end->dice, 2)
			       ? RAW
			       : RAW + draw(&end->dice, SPLICE - RAW);
	return RAW + draw(&end->dice, CALLS - RAW);
}

ssize_t read_some(struct end *end, size_t size)
{
	ssize_t got;

	end->own->call = reads[PLAIN];
	got = read_once(end, PLAIN, size);
	check_bytes(end, got, size);
	end->own->read += got > 0 ? (size_t)got : 0;
	return got;
}

ssize_t write_some(struct end *end, size_t size, int flags)
{
	ssize_t sent;

	end->own->call = writes[FLAGS];
	end->own->offered = end->own->written + size;
	sent = send(end->fd, stream + end->own->written % PERIOD, size,
		    flags | MSG_NOSIGNAL);
	end->own->written += sent > 0 ? (size_t)sent : 0;
	return sent;
}

static void read_by(struct end *end, enum call call, size_t size, bool unseen)
{
	enum wait wait = draw(&end->dice, unseen ? WAITS : RAW_POLL);
	bool blocks = !end->nonblocking && call != DONTWAIT;
	/* An edge is due only after the socket was empty. */
	bool wait_first = draw(&end->dice, 2) && wait != EDGE;

	note(end, "%s of %zu, %s", reads[call], size, waits[wait]);
	while (size) {
		ssize_t got;

		if (wait_first)
			await_ready(end, wait, POLLIN);
		end->own->call = reads[call];
		got = read_once(end, call, size);
		check_bytes(end, got, size);
		/* A raw read finds the bytes of a ring only later. */
		if (got < 0 && errno == EAGAIN && wait_first &&
		    wait < RAW_POLL && call != RAW &&
		    !may_have_stalled(end, call))
			fail(end, "no bytes, though %s reported some",
			     waits[wait]);
		if (!got || (got < 0 && (errno != EAGAIN || blocks)))
			fail(end, "the result is %zd", got);
		/* A short read means "empty", unless a signal cut it short. */
		wait_first = got < 0 || (!end->interrupted && call < RAW &&
					 (wait == EDGE || wait_first));
		end->own->read += got > 0 ? (size_t)got : 0;
		size -= got > 0 ? (size_t)got : 0;
	}
}

static void write_by(struct end *end, enum call call, size_t size)
{
	enum wait wait = draw(&end->dice, end->threaded ? LEVEL : COUNTED);
	bool blocks = !end->nonblocking && call != DONTWAIT;

	note(end, "%s of %zu, %s", writes[call], size, waits[wait]);
	end->own->offered = end->own->written + size;
	/* This question empties the ring, so no take-back can run during the write. */
	if ((call == RAW || call == STDIO) &&
	    ioctl(end->fd, SIOCOUTQ, &(int){ 0 }))
		fail(end, "SIOCOUTQ fails");
	while (size) {
		ssize_t sent;

		end->own->call = writes[call];
		sent = write_once(end, call, size);
		if (sent < 0 && errno == EAGAIN && !blocks) {
			await_ready(end, wait, POLLOUT);
			continue;
		}
		if (sent <= 0 || (size_t)sent > size ||
		    (blocks && !end->interrupted &&
		     (size_t)sent + (call == PEEK_OR_MORE) < size))
			fail(end, "%zd of %zu bytes", sent, size);
		end->own->written += (size_t)sent;
		size -= (size_t)sent;
	}
}

void read_piece(struct end *end, size_t size, bool unseen)
{
	read_by(end, choose_call(end, size, unseen), size, unseen);
}

void write_piece(struct end *end, size_t size, bool unseen)
{
	write_by(end, choose_call(end, size, unseen), size);
}

void move_plainly(struct end *end, bool writer, size_t size, bool raw)
{
	if (writer)
		write_by(end, raw ? RAW : PLAIN, size);
	else
		read_by(end, raw ? RAW : PLAIN, size, raw);
}
