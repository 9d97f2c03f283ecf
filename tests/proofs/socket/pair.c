/* SPDX-License-Identifier: Apache-2.0 */
/*
 * socket-pair FIRST COUNT: runs one connection for each of COUNT seeds, and prints the logs of its
 * ends. The last line has the bytes read, and how many of them the kernel did not carry.
 */
#include "tests/proofs/socket/end.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/futex.h>
#include <net/if.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { HANG_S = 60 };

const unsigned char *stream;
int stream_fd;

uint32_t draw(uint64_t *state, uint32_t below)
{
	uint64_t x = *state += 0x9e3779b97f4a7c15;

	x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9;
	x = (x ^ x >> 27) * 0x94d049bb133111eb;
	return (uint32_t)(((x ^ x >> 31) >> 32) * below >> 32);
}

void note(struct end *end, const char *format, ...)
{
	struct board *own = end->own;
	char line[200];
	va_list arguments;

	/* The order of two threads' lines would depend on timing. */
	if (gettid() != getpid())
		return;
	va_start(arguments, format);
	vsnprintf(line, sizeof(line), format, arguments);
	va_end(arguments);
	if (own->log_bytes + 2 * sizeof(line) > LOG_BYTES)
		fail(end, "the log is full");
	own->log_bytes += (size_t)snprintf(own->log + own->log_bytes,
					   2 * sizeof(line),
					   "end %d, mark %u: %s\n", end->side,
					   end->mark, line);
}

void note_result(struct end *end, const char *what, long result)
{
	note(end, "%s: %ld %s", what, result,
	     result < 0 ? strerrorname_np(errno) : "");
}

void fail(struct end *end, const char *format, ...)
{
	int error = errno;
	char line[200];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(line, sizeof(line), format, arguments);
	va_end(arguments);
	fprintf(stderr, "end %d, mark %u, in %s: %s (errno: %s)\n", end->side,
		end->mark, end->own->call, line, strerror(error));
	_exit(1);
}

void pass_mark(struct end *end)
{
	end->own->mark = ++end->mark;
	syscall(SYS_futex, &end->own->mark, FUTEX_WAKE, INT_MAX, NULL, NULL, 0);
}

static void await_peer(struct end *end)
{
	end->own->call = "a wait for the other end";
	for (uint32_t seen; (seen = end->peer->mark) < end->mark;)
		syscall(SYS_futex, &end->peer->mark, FUTEX_WAIT, seen, NULL,
			NULL, 0);
}

void await_mark(struct end *end)
{
	end->mark++;
	await_peer(end);
}

void meet(struct end *end)
{
	pass_mark(end);
	await_peer(end);
}

uint64_t now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static void need(bool holds, const char *what)
{
	if (!holds) {
		perror(what);
		exit(1);
	}
}

static void make_stream(void)
{
	size_t size = PERIOD + LARGEST;
	uint64_t state = 0;
	unsigned char *bytes;

	stream_fd = memfd_create("stream", MFD_CLOEXEC);
	need(stream_fd >= 0 && !ftruncate(stream_fd, (off_t)size),
	     "memfd_create");
	bytes = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, stream_fd,
		     0);
	need(bytes != MAP_FAILED, "mmap");
	/* No byte is zero, so that dprintf() can write them. */
	for (size_t i = 0; i < size; i++)
		bytes[i] = i < PERIOD ? (unsigned char)(1 + draw(&state, 255))
				      : bytes[i - PERIOD];
	stream = bytes;
}

static bool has_own_network;

/* The sysctls of a seed must not reach any other process. */
static void leave_network(void)
{
	struct ifreq loopback = { .ifr_name = "lo", .ifr_flags = IFF_UP };
	int fd;

	has_own_network = !unshare(CLONE_NEWNET);
	if (!has_own_network)
		return;
	fd = socket(AF_INET, SOCK_DGRAM, 0);
	need(!ioctl(fd, SIOCSIFFLAGS, &loopback), "the loopback interface");
	close(fd);
}

/* Returns whether the mark is low now. */
static bool set_low_mark(uint64_t *plan)
{
	static const char *const marks[] = { "16384", "131072", "4294967295" };
	uint32_t kind = draw(plan, 8);
	const char *mark = marks[kind < 2 ? kind : 2];
	int fd = has_own_network ? open("/proc/sys/net/ipv4/tcp_notsent_lowat",
					O_WRONLY | O_CLOEXEC)
				 : -1;

	if (fd < 0) {
		puts("no sysctls: they need a network namespace");
		fflush(stdout);
		return true;
	}
	need(write(fd, mark, strlen(mark)) > 0, "tcp_notsent_lowat");
	close(fd);
	return kind < 2;
}

union address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

/* Returns -1 if the machine lacks this family. */
static int listen_at(union address *address)
{
	socklen_t size = sizeof(*address);
	int fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd >= 0 && !bind(fd, &address->any, size) && !listen(fd, 1) &&
	    !getsockname(fd, &address->any, &size))
		return fd;
	close(fd);
	return -1;
}

/* The listener uses IPv4, IPv6, or IPv6 for a client with IPv4. */
static int open_listener(uint64_t *plan, union address *ret_address)
{
	const struct sockaddr_in v4 = {
		.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)
	};
	union address at = { .v6 = { .sin6_family = AF_INET6,
				     .sin6_addr = in6addr_loopback } };
	uint32_t kind = draw(plan, 4);
	int fd;

	if (kind == 1) {
		at.v6.sin6_addr.s6_addr32[2] = htonl(0xffff);
		at.v6.sin6_addr.s6_addr32[3] = v4.sin_addr.s_addr;
	}
	fd = kind < 2 ? listen_at(&at) : -1;
	if (fd < 0) {
		at.v4 = v4;
		fd = listen_at(&at);
		need(fd >= 0, "listen");
	} else if (kind == 1) {
		in_port_t port = at.v6.sin6_port;

		at.v4 = v4;
		at.v4.sin_port = port;
	}
	*ret_address = at;
	return fd;
}

static void accept_peer(struct end *end, int listener)
{
	pid_t first = getpid();

	end->fd = draw(&end->dice, 2)
			  ? accept(listener, NULL, NULL)
			  : accept4(listener, NULL, NULL, SOCK_CLOEXEC);
	if (end->fd < 0)
		fail(end, "no connection");
	if (draw(&end->dice, 12))
		return;
	/* A child serves the connection, as in PostgreSQL. */
	if (fork() > 0) {
		close(end->fd);
		exit(0);
	}
	while (getppid() == first)
		usleep(200);
}

static void connect_peer(struct end *end, const union address *address)
{
	struct pollfd ready = { .events = POLLOUT };

	end->nonblocking = draw(&end->dice, 2);
	end->fd = ready.fd =
		socket(address->any.sa_family,
		       SOCK_STREAM | (end->nonblocking ? SOCK_NONBLOCK : 0), 0);
	if (connect(end->fd, &address->any, sizeof(*address)) &&
	    (errno != EINPROGRESS || poll(&ready, 1, -1) != 1))
		fail(end, "no connection");
}

static void run_end(struct end *end, int listener, const union address *address)
{
	end->own->call = "the opening";
	end->born_ms = now_ms();
	/* A system that forbids this leaves an ordinary connection. */
	if (end->locks_memory && draw(&end->dice, 4))
		mlockall(MCL_FUTURE);
	if (end->side)
		connect_peer(end, address);
	else
		accept_peer(end, listener);
	close(listener);
	end->own->pid = getpid();
	end->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	run_steps(end);
	exit(0);
}

static void do_nothing(int number)
{
	(void)number;
}

/* Waits for all processes of a connection. The first failure ends the others. */
static bool await_ends(struct board *boards, pid_t group)
{
	bool good = true;
	int status;
	pid_t pid;

	alarm(HANG_S);
	while ((pid = wait(&status)) > 0 || errno == EINTR) {
		const struct board *board = &boards[pid == boards[1].pid];

		if (!good || (pid > 0 && (!status || (status == SIGKILL &&
						      board->doomed))))
			continue;
		if (pid < 0)
			fprintf(stderr, "the connection hangs\n");
		else if (WIFSIGNALED(status))
			fprintf(stderr, "an end died of signal %d\n",
				WTERMSIG(status));
		for (int side = 0; side < 2; side++)
			fprintf(stderr,
				"end %d is in %s, has written %" PRIu64
				" and read %" PRIu64 "\n",
				side, boards[side].call, boards[side].written,
				boards[side].read);
		good = false;
		kill(-group, SIGKILL);
	}
	return good;
}

static bool run_connection(struct board *boards, uint64_t seed)
{
	uint64_t plan = seed << 24;
	union address address;
	bool low_mark = set_low_mark(&plan), locks_memory = !draw(&plan, 20);
	int listener = open_listener(&plan, &address);
	pid_t group = 0, parent = getpid();

	for (int side = 0; side < 2; side++) {
		pid_t pid = fork();

		need(pid >= 0, "fork");
		setpgid(pid, group);
		if (!pid) {
			struct end end = { .own = &boards[side],
					   .peer = &boards[!side],
					   .side = side,
					   .low_mark = low_mark,
					   .locks_memory = locks_memory,
					   .plan = plan,
					   .dice = ~plan + (uint64_t)side };

			if (prctl(PR_SET_PDEATHSIG, SIGKILL) ||
			    getppid() != parent)
				_exit(1);
			run_end(&end, listener, &address);
		}
		group = group ? group : pid;
	}
	close(listener);
	return await_ends(boards, group);
}

int main(int argc, char **argv)
{
	const struct sigaction interrupt = { .sa_handler = do_nothing };
	uint64_t bytes = 0, by_ring = 0, first, count;
	struct board *boards;

	if (argc != 3) {
		fprintf(stderr, "usage: socket-pair FIRST COUNT\n");
		return 2;
	}
	first = strtoull(argv[1], NULL, 10);
	count = strtoull(argv[2], NULL, 10);
	leave_network();
	make_stream();
	boards = mmap(NULL, 2 * sizeof(*boards), PROT_READ | PROT_WRITE,
		      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	need(boards != MAP_FAILED && !prctl(PR_SET_CHILD_SUBREAPER, 1), "mmap");
	sigaction(SIGALRM, &interrupt, NULL);
	for (uint64_t seed = first; seed < first + count; seed++) {
		bool good;

		for (int side = 0; side < 2; side++)
			memset(&boards[side], 0, offsetof(struct board, log));
		printf("seed %" PRIu64 "\n", seed);
		fflush(stdout);
		good = run_connection(boards, seed);
		for (int side = 0; side < 2; side++) {
			fwrite(boards[side].log, 1, boards[side].log_bytes,
			       stdout);
			bytes += boards[side].read;
			by_ring += boards[side].by_ring;
		}
		if (!good)
			return 1;
	}
	printf("%" PRIu64 " %" PRIu64 "\n", bytes, by_ring);
	return 0;
}
