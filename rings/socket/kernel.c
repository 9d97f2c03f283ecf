/* SPDX-License-Identifier: Apache-2.0 */

/* System calls of the library's own, and its questions about sockets. */

#include <dlfcn.h>
#include <fcntl.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>

#include "rings/socket/private.h"

real_function real_functions[REAL_COUNT];

static int missing(void)
{
	errno = ENOSYS;
	return -1;
}

real_function real_find(enum real_index index)
{
#define REAL_TEXT(name) #name,
	static const char *const names[] = { REAL_NAMES(REAL_TEXT) };
	int saved = errno;
	void *found = dlsym(RTLD_NEXT, names[index]);
	real_function function = (real_function)missing;

	if (found)
		memcpy(&function, &found, sizeof(function));
	real_functions[index] = function;
	errno = saved;
	return function;
}

long kernel_raw(long number, long a, long b, long c, long d, long e, long f)
{
	long (*call)(long, ...) = (long (*)(long, ...))real_get(REAL_syscall);
	int saved = errno;
	long result = call(number, a, b, c, d, e, f);

	if (result == -1)
		result = -errno;
	errno = saved;
	return result;
}

long kernel_call(long number, long a, long b, long c, long d, long e, long f)
{
	return filter_is_open() ? kernel_raw(number, a, b, c, d, e, f) : -EPERM;
}

uint64_t kernel_now(void)
{
	static struct petal_u64 pretended;
	struct timespec now;

	/* The clock may be a system call. Each wait of ours then ends at once. */
	if (!filter_is_open())
		return petal_add(&pretended, 2 * SECOND, PETAL_RELAXED);
	clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t)now.tv_sec * SECOND + (uint64_t)now.tv_nsec;
}

/* Sleeps for less than a second, or until a descriptor other than -1 is ready. */
void kernel_poll(int fd, short events, uint64_t ns)
{
	struct pollfd one = { .fd = fd, .events = events };
	struct timespec limit = { .tv_nsec = (long)ns };

	KERNEL(ppoll, &one, 1, &limit);
}

/* Maps a file, or private zeros if @fd is -1. Replaces the memory at @at. */
void *kernel_map(void *at, size_t size, int fd)
{
	int flags = fd < 0 ? MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE
			   : MAP_SHARED;
	int saved = errno;
	void *memory = MAP_FAILED;

	/* The loader has mapped memory under an inherited filter. */
	if (PEEK(filter_state) != FILTER_SHUT)
		memory = mmap(at, size, PROT_READ | PROT_WRITE,
			      flags | (at ? MAP_FIXED : 0), fd, 0);
	errno = saved;
	return memory == MAP_FAILED ? NULL : memory;
}

/* Reads the start of a file as a string. */
bool kernel_read(const char *path, char *to, size_t size)
{
	long fd = KERNEL(openat, AT_FDCWD, path, O_RDONLY | O_CLOEXEC);
	long got;

	if (fd < 0)
		return false;
	got = KERNEL(read, fd, to, size - 1);
	KERNEL(close, fd);
	to[got > 0 ? got : 0] = 0;
	return got > 0;
}

/* Makes a file whose size nobody can change. */
int kernel_memfd(const char *name, size_t size)
{
	struct rlimit limit;
	int fd;

	/* A larger file would raise SIGXFSZ. */
	if (getrlimit(RLIMIT_FSIZE, &limit) || limit.rlim_cur < size)
		return -1;
	fd = (int)KERNEL(memfd_create, name, MFD_CLOEXEC | MFD_ALLOW_SEALING);
	if (fd < 0)
		return -1;
	if (KERNEL(fchmod, fd, 0600) || KERNEL(ftruncate, fd, size) ||
	    KERNEL(fcntl, fd, F_ADD_SEALS,
		   F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL)) {
		KERNEL(close, fd);
		return -1;
	}
	return fd;
}

/* Returns the first int of an option, or 0 if the socket lacks it. */
int kernel_option(int fd, int level, int name)
{
	socklen_t size = sizeof(int);
	int value = 0;

	KERNEL(getsockopt, fd, level, name, &value, &size);
	return value;
}

void kernel_set_option(int fd, int level, int name, int value)
{
	KERNEL(setsockopt, fd, level, name, &value, sizeof(value));
}

/* Returns a number that no other socket has, or 0. */
uint64_t kernel_cookie(int fd)
{
	socklen_t size = sizeof(uint64_t);
	uint64_t cookie = 0;

	KERNEL(getsockopt, fd, SOL_SOCKET, SO_COOKIE, &cookie, &size);
	return cookie;
}

int kernel_queued(int fd)
{
	int bytes = 0;

	KERNEL(ioctl, fd, FIONREAD, &bytes);
	return bytes;
}

bool kernel_stream(int fd, struct stream *ret_stream)
{
	struct tcp_info info;
	socklen_t size = sizeof(info);
	bool has_fin;

	if (KERNEL(getsockopt, fd, IPPROTO_TCP, TCP_INFO, &info, &size) ||
	    size < offsetof(struct tcp_info, tcpi_dsack_dups))
		return false;

	/* The kernel counts a FIN as a byte. After a reset, this is one too few. */
	has_fin = info.tcpi_state > STATE_FIN_WAIT2 && info.tcpi_bytes_received;
	*ret_stream = (struct stream){
		.state = info.tcpi_state,
		.acknowledged = !info.tcpi_unacked && !info.tcpi_notsent_bytes,
		.fast_open = info.tcpi_options & TCPI_OPT_SYN_DATA,
		.sent = info.tcpi_bytes_sent - info.tcpi_bytes_retrans +
			info.tcpi_notsent_bytes,
		.received = info.tcpi_bytes_received - has_fin,
		.print = ((uint64_t)info.tcpi_segs_in << 40) ^
			 ((uint64_t)info.tcpi_segs_out << 20) ^ info.tcpi_rtt ^
			 info.tcpi_pacing_rate * UINT64_C(0x9e3779b97f4a7c15),
	};
	return true;
}

static const uint8_t mapped_prefix[12] = { [10] = 0xff, [11] = 0xff };

static bool read_end(long call, int fd, uint8_t *address, uint16_t *port)
{
	union {
		struct sockaddr_in four;
		struct sockaddr_in6 six;
	} name = { 0 };
	socklen_t size = sizeof(name);

	if (kernel_call(call, fd, (long)&name, (long)&size, 0, 0, 0))
		return false;
	*port = ntohs(name.four.sin_port);
	if (name.four.sin_family == AF_INET6) {
		memcpy(address, &name.six.sin6_addr, 16);
		return true;
	}
	memcpy(address, mapped_prefix, 12);
	memcpy(address + 12, &name.four.sin_addr, 4);
	return name.four.sin_family == AF_INET;
}

bool kernel_ends(int fd, struct ends *ret_ends)
{
	return read_end(SYS_getpeername, fd, ret_ends->remote,
			&ret_ends->remote_port) &&
	       read_end(SYS_getsockname, fd, ret_ends->local,
			&ret_ends->local_port);
}

static bool is_four(const uint8_t *address)
{
	return !memcmp(address, mapped_prefix, sizeof(mapped_prefix));
}

bool kernel_is_loopback(const uint8_t *address)
{
	return is_four(address) ? address[12] == 127
				: !memcmp(address, &in6addr_loopback, 16);
}

/* Asks sock_diag for the other end. Returns -ENOENT if it is not in this namespace. */
int kernel_diag(const struct ends *ends, struct owner *ret_owner)
{
	size_t skip = is_four(ends->local) ? 12 : 0;
	struct {
		struct nlmsghdr head;
		struct inet_diag_req_v2 body;
	} question = {
		.head.nlmsg_len = sizeof(question),
		.head.nlmsg_type = SOCK_DIAG_BY_FAMILY,
		.head.nlmsg_flags = NLM_F_REQUEST,
		.body.sdiag_family = skip ? AF_INET : AF_INET6,
		.body.sdiag_protocol = IPPROTO_TCP,
		.body.id.idiag_sport = htons(ends->remote_port),
		.body.id.idiag_dport = htons(ends->local_port),
		.body.id.idiag_cookie = { INET_DIAG_NOCOOKIE,
					  INET_DIAG_NOCOOKIE },
	};
	struct {
		struct nlmsghdr head;
		union {
			struct inet_diag_msg body;
			int error;
		};
	} answer = { 0 };
	struct sockaddr_nl from = { 0 };
	socklen_t from_size = sizeof(from);
	long fd, size;

	memcpy(question.body.id.idiag_src, ends->remote + skip, 16 - skip);
	memcpy(question.body.id.idiag_dst, ends->local + skip, 16 - skip);
	fd = KERNEL(socket, AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC,
		    NETLINK_SOCK_DIAG);
	if (fd < 0)
		return fd == -EMFILE || fd == -ENFILE ? -EMFILE : -ENOSYS;
	KERNEL(sendto, fd, &question, sizeof(question));
	size = KERNEL(recvfrom, fd, &answer, sizeof(answer), MSG_DONTWAIT,
		      &from, &from_size);
	KERNEL(close, fd);

	if (size < (long)(sizeof(answer.head) + sizeof(int)) || from.nl_pid)
		return -ENOSYS;
	if (answer.head.nlmsg_type == NLMSG_ERROR)
		return answer.error == -ENOENT ? -ENOENT : -ENOSYS;
	/* The kernel names the listener if the connection does not exist. */
	if (answer.body.idiag_state == STATE_LISTEN)
		return -ENOENT;
	*ret_owner = (struct owner){ .accepted = answer.body.idiag_inode,
				     .user = answer.body.idiag_uid,
				     .unread = answer.body.idiag_rqueue };
	return 0;
}

/* The same, but may take milliseconds in a process without netlink. */
int kernel_owner(const struct ends *ends, struct owner *ret_owner)
{
	int error = kernel_diag(ends, ret_owner);
	struct lookup one = { .ends = *ends };

	if (error != -ENOSYS || !kernel_is_loopback(ends->remote))
		return error;
	table_scan(&(struct lookup *){ &one }, 1);
	if (!one.error)
		*ret_owner = one.owner;
	return one.error;
}

/*
 * Takes over @fd, and moves it away from the low numbers that the program
 * expects to get next. Closes it if the program may need the number.
 */
bool own_keep(struct own_fd *own, int fd)
{
	struct rlimit limit = { 0 };
	struct stat status = { 0 };
	long high;

	getrlimit(RLIMIT_NOFILE, &limit);
	high = KERNEL(fcntl, fd, F_DUPFD_CLOEXEC,
		      LEAST(limit.rlim_cur / 2, 512));
	KERNEL(close, fd);
	if (high < 0)
		return false;
	if ((rlim_t)high > limit.rlim_cur / 4 * 3 ||
	    KERNEL(fstat, high, &status)) {
		KERNEL(close, high);
		return false;
	}
	*own = (struct own_fd){ (int)high, status.st_dev, status.st_ino };
	return true;
}

bool own_valid(const struct own_fd *own)
{
	struct stat status = { 0 };

	return own->fd && !KERNEL(fstat, own->fd, &status) &&
	       status.st_dev == own->device && status.st_ino == own->inode;
}

void own_close(struct own_fd *own)
{
	if (own_valid(own))
		KERNEL(close, own->fd);
	own->fd = 0;
}
