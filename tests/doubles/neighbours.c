/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets nodes in different network namespaces map each other's logs (LD_PRELOAD, as root). So a test
 * can cut the network between nodes that replicate through memory.
 *
 * PETAL_NEIGHBOURS names a network namespace, in which the process then creates its unix sockets
 * for packets. That changes only the scope of abstract names, which fabric/daemon/mapping.h uses.
 */
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static void enter(int net_fd)
{
	if (setns(net_fd, CLONE_NEWNET) < 0)
		abort();
	close(net_fd);
}

__attribute__((visibility("default"))) int socket(int domain, int type,
						  int protocol)
{
	const char *path = getenv("PETAL_NEIGHBOURS");
	int own, fd;

	if (path == NULL || domain != AF_UNIX ||
	    (type & ~(SOCK_CLOEXEC | SOCK_NONBLOCK)) != SOCK_SEQPACKET)
		return syscall(SYS_socket, domain, type, protocol);
	own = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
	enter(open(path, O_RDONLY | O_CLOEXEC));
	fd = syscall(SYS_socket, domain, type, protocol);
	enter(own);
	return fd;
}
