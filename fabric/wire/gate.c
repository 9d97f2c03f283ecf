/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/wire/gate.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/*
 * A line of the list has about 80 bytes, so the buffer holds about fifty. A
 * longer list is read in parts.
 */
#define GATE_TEXT_BYTES 4096

/*
 * How many members of the list are looked at. There can be more only by our own
 * calls.
 */
#define GATE_LINES_MAX 4096

/* When a wire is opened, its event queue has fewer descriptors than this. */
#define GATE_NESTED_MAX 64

static bool gate_same_address(const struct sockaddr *a,
			      const struct sockaddr *b)
{
	const struct sockaddr_in *a4 = (const void *)a;
	const struct sockaddr_in *b4 = (const void *)b;
	const struct sockaddr_in6 *a6 = (const void *)a;
	const struct sockaddr_in6 *b6 = (const void *)b;

	if (a->sa_family != b->sa_family)
		return false;
	if (a->sa_family == AF_INET)
		return a4->sin_port == b4->sin_port &&
		       a4->sin_addr.s_addr == b4->sin_addr.s_addr;
	if (a->sa_family == AF_INET6)
		return a6->sin6_port == b6->sin6_port &&
		       memcmp(&a6->sin6_addr, &b6->sin6_addr,
			      sizeof(a6->sin6_addr)) == 0;
	return false;
}

static in_port_t gate_port(const struct sockaddr_storage *address)
{
	if (address->ss_family == AF_INET6)
		return ((const struct sockaddr_in6 *)address)->sin6_port;
	return ((const struct sockaddr_in *)address)->sin_port;
}

/*
 * Only port and family are compared, because a wire may listen on all
 * addresses.
 */
static bool gate_is_ours(const struct wire_gate *gate,
			 const struct sockaddr_storage *local)
{
	return local->ss_family == gate->listen.ss_family &&
	       gate_port(local) == gate_port(&gate->listen);
}

/*
 * Whether the socket was accepted on the wire's port. Our own calls have other
 * ports.
 */
static bool gate_is_visitor(const struct wire_gate *gate, int fd,
			    struct sockaddr_storage *ret_from)
{
	struct sockaddr_storage local;
	struct sockaddr_storage from;
	socklen_t local_size = sizeof(local);
	socklen_t from_size = sizeof(from);

	memset(&from, 0, sizeof(from));
	if (getsockname(fd, (struct sockaddr *)&local, &local_size) != 0)
		return false;
	if (!gate_is_ours(gate, &local))
		return false;
	/*
	 * The listener has no peer. A visitor that has already gone has none
	 * either, and it cannot block a read.
	 */
	if (getpeername(fd, (struct sockaddr *)&from, &from_size) != 0)
		return false;
	*ret_from = from;
	return true;
}

/*
 * Ends a half-open connection with an error. After an end of file, the provider
 * would take the last errno as the reason. If that were EAGAIN, from another
 * connection, it would keep this one. After this call the socket has no peer,
 * and reads fail.
 */
static void gate_abort(struct wire_gate_visitor *visitor)
{
	struct sockaddr nowhere = { .sa_family = AF_UNSPEC };

	visitor->cut = true;
	/* NOLINTNEXTLINE(bugprone-unused-return-value): nothing can be done about a failure. */
	(void)connect(visitor->fd, &nowhere, sizeof(nowhere));
}

/*
 * Returns the visitor that loses its place first. It is one that is not in the
 * list any more, or else one that was ended already, or else the oldest.
 */
static struct wire_gate_visitor *gate_least(struct wire_gate *gate)
{
	struct wire_gate_visitor *least = &gate->visitors[0];

	for (unsigned i = 1; i < gate->count; i++) {
		struct wire_gate_visitor *visitor = &gate->visitors[i];

		if (visitor->listed != least->listed) {
			if (least->listed)
				least = visitor;
		} else if (visitor->cut != least->cut) {
			if (visitor->cut)
				least = visitor;
		} else if (visitor->since_ns < least->since_ns) {
			least = visitor;
		}
	}
	return least;
}

static struct wire_gate_visitor *gate_place(struct wire_gate *gate)
{
	struct wire_gate_visitor *place;

	if (gate->count < WIRE_GATE_MAX)
		return &gate->visitors[gate->count++];
	place = gate_least(gate);
	if (place->listed && !place->cut) {
		gate_abort(place);
		gate->evicted++;
	}
	return place;
}

static void gate_admit(struct wire_gate *gate, int fd, uint64_t inode,
		       const struct sockaddr_storage *from, uint64_t now_ns)
{
	struct wire_gate_visitor *visitor = gate_place(gate);
	int flags = fcntl(fd, F_GETFL);

	if (flags >= 0 && (flags & O_NONBLOCK) == 0)
		fcntl(fd, F_SETFL, flags | O_NONBLOCK);
	visitor->fd = fd;
	visitor->listed = true;
	visitor->cut = false;
	visitor->passed = false;
	visitor->inode = inode;
	visitor->since_ns = now_ns;
	visitor->from = *from;
}

struct gate_look {
	struct wire_gate *gate;
	uint64_t now_ns;
	bool has_newcomers;
};

static bool gate_knows(struct wire_gate *gate, int fd, uint64_t inode)
{
	for (unsigned i = 0; i < gate->count; i++) {
		struct wire_gate_visitor *visitor = &gate->visitors[i];

		if (visitor->fd == fd && visitor->inode == inode) {
			visitor->listed = true;
			return true;
		}
	}
	return false;
}

static void gate_mark(void *arg, int fd, uint64_t inode)
{
	struct gate_look *look = arg;
	struct sockaddr_storage from;

	if (!gate_knows(look->gate, fd, inode) &&
	    gate_is_visitor(look->gate, fd, &from))
		look->has_newcomers = true;
}

static void gate_welcome(void *arg, int fd, uint64_t inode)
{
	struct gate_look *look = arg;
	struct sockaddr_storage from;

	if (!gate_knows(look->gate, fd, inode) &&
	    gate_is_visitor(look->gate, fd, &from))
		gate_admit(look->gate, fd, inode, &from, look->now_ns);
}

/*
 * Parses a line such as "tfd: 6 events: 19 data: 55f0 pos:0 ino:80a3 sdev:9".
 */
static bool gate_parse(const char *line, int *ret_fd, uint64_t *ret_inode)
{
	const char *text = strstr(line, " ino:");

	return sscanf(line, "tfd: %d", ret_fd) == 1 && text != NULL &&
	       sscanf(text, " ino:%" SCNx64, ret_inode) == 1;
}

/* A function that is called for each member of an epoll descriptor. */
typedef void gate_member_fn(void *arg, int fd, uint64_t inode);

static int gate_list(int list_fd, gate_member_fn *member, void *arg)
{
	char text[GATE_TEXT_BYTES];
	size_t held = 0;

	if (lseek(list_fd, 0, SEEK_SET) != 0)
		return -errno;
	for (unsigned lines = 0; lines < GATE_LINES_MAX;) {
		ssize_t got =
			read(list_fd, text + held, sizeof(text) - 1 - held);
		char *line = text;
		char *end;

		if (got < 0)
			return -errno;
		if (got == 0)
			break;
		held += (size_t)got;
		text[held] = '\0';
		while ((end = strchr(line, '\n')) != NULL) {
			uint64_t inode;
			int fd;

			*end = '\0';
			if (gate_parse(line, &fd, &inode))
				member(arg, fd, inode);
			line = end + 1;
			lines++;
		}
		held = strlen(line);
		memmove(text, line, held);
	}
	return 0;
}

/*
 * Whether the visitor has sent something. The provider reads it in the next
 * fi_eq_read().
 */
static bool gate_has_spoken(const struct wire_gate_visitor *visitor)
{
	struct pollfd waiting = { .fd = visitor->fd, .events = POLLIN };

	return poll(&waiting, 1, 0) == 1;
}

/*
 * Ends or forgets old visitors. One that is not in the list any more has left,
 * or its request is being checked. In the second case it may still have to be
 * cut, so both are kept until they are old.
 */
static void gate_settle(struct wire_gate *gate, uint64_t now_ns)
{
	for (unsigned i = 0; i < gate->count;) {
		struct wire_gate_visitor *visitor = &gate->visitors[i];

		if (now_ns - visitor->since_ns < WIRE_GATE_NS) {
			i++;
		} else if (!visitor->listed) {
			*visitor = gate->visitors[--gate->count];
		} else {
			if (!visitor->cut && !gate_has_spoken(visitor)) {
				gate_abort(visitor);
				gate->expired++;
			}
			i++;
		}
	}
}

static int gate_open_list(int epoll_fd)
{
	char path[64];
	int fd;

	snprintf(path, sizeof(path), "/proc/self/fdinfo/%d", epoll_fd);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	return fd < 0 ? -errno : fd;
}

/*
 * Searches for our listener, in an epoll descriptor or in one of its members.
 */
struct gate_search {
	const struct wire_gate *gate;
	bool found;
	unsigned count;
	int members[GATE_NESTED_MAX];
};

static void gate_search_member(void *arg, int fd, uint64_t inode)
{
	struct gate_search *search = arg;
	struct sockaddr_storage local;
	socklen_t size = sizeof(local);
	socklen_t int_size = sizeof(int);
	int listens = 0;

	(void)inode;
	if (search->count < GATE_NESTED_MAX)
		search->members[search->count++] = fd;
	if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &int_size) ==
		    0 &&
	    listens && getsockname(fd, (struct sockaddr *)&local, &size) == 0 &&
	    gate_is_ours(search->gate, &local))
		search->found = true;
}

/*
 * Finds the epoll descriptor that has the listener, because the provider adds
 * accepted sockets there, too. If there is no TCP listener, there is nothing to
 * watch, and the queue's own list is used.
 */
static int gate_find_list(struct wire_gate *gate, int eq_fd)
{
	struct gate_search outer = { .gate = gate };
	int list_fd = gate_open_list(eq_fd);
	int err;

	if (list_fd < 0)
		return list_fd;
	err = gate_list(list_fd, gate_search_member, &outer);
	for (unsigned i = 0; err == 0 && !outer.found && i < outer.count; i++) {
		struct gate_search inner = { .gate = gate };
		int inner_fd = gate_open_list(outer.members[i]);

		if (inner_fd < 0)
			continue;
		if (gate_list(inner_fd, gate_search_member, &inner) == 0 &&
		    inner.found) {
			close(list_fd);
			gate->is_nested = true;
			return inner_fd;
		}
		close(inner_fd);
	}
	if (err == 0)
		return list_fd;
	close(list_fd);
	return err;
}

int wire_gate_open(int eq_fd, const struct sockaddr *listen,
		   struct wire_gate *ret_gate)
{
	int fd;

	memset(ret_gate, 0, sizeof(*ret_gate));
	memcpy(&ret_gate->listen, listen,
	       listen->sa_family == AF_INET6 ? sizeof(struct sockaddr_in6)
					     : sizeof(struct sockaddr_in));
	fd = gate_find_list(ret_gate, eq_fd);
	if (fd < 0)
		return fd;
	ret_gate->list_fd = fd;
	return 0;
}

void wire_gate_close(struct wire_gate *gate)
{
	close(gate->list_fd);
}

int wire_gate_sweep(struct wire_gate *gate, uint64_t now_ns)
{
	struct gate_look look = { .gate = gate, .now_ns = now_ns };
	int err;

	for (unsigned i = 0; i < gate->count; i++)
		gate->visitors[i].listed = false;
	/*
	 * First mark all visitors that are still there. Only then may a new one
	 * take the place of another.
	 */
	err = gate_list(gate->list_fd, gate_mark, &look);
	if (err == 0 && look.has_newcomers)
		err = gate_list(gate->list_fd, gate_welcome, &look);
	if (err == 0)
		gate_settle(gate, now_ns);
	return err;
}

/*
 * Whether the visitor's socket is still open. Descriptors are used again, so
 * the inode decides.
 */
static bool gate_is_open(const struct wire_gate_visitor *visitor)
{
	struct stat stat;

	return fstat(visitor->fd, &stat) == 0 && stat.st_ino == visitor->inode;
}

static struct wire_gate_visitor *gate_find(struct wire_gate *gate,
					   const struct sockaddr *from)
{
	for (unsigned i = 0; i < gate->count; i++) {
		struct wire_gate_visitor *visitor = &gate->visitors[i];

		if (gate_same_address((struct sockaddr *)&visitor->from,
				      from) &&
		    gate_is_open(visitor))
			return visitor;
	}
	return NULL;
}

void wire_gate_cut(struct wire_gate *gate, const struct sockaddr *from)
{
	struct wire_gate_visitor *visitor = gate_find(gate, from);

	if (visitor != NULL) {
		visitor->cut = true;
		shutdown(visitor->fd, SHUT_RDWR);
	}
}

void wire_gate_pass(struct wire_gate *gate, const struct sockaddr *from)
{
	struct wire_gate_visitor *visitor = gate_find(gate, from);

	if (visitor != NULL)
		visitor->passed = true;
}

void wire_gate_drained(struct wire_gate *gate)
{
	if (!gate->is_nested)
		return;
	for (unsigned i = 0; i < gate->count;) {
		struct wire_gate_visitor *visitor = &gate->visitors[i];

		if (visitor->listed) {
			i++;
			continue;
		}
		if (!visitor->passed && gate_is_open(visitor)) {
			close(visitor->fd);
			gate->expired++;
		}
		*visitor = gate->visitors[--gate->count];
	}
}

void wire_gate_cut_all(struct wire_gate *gate)
{
	for (unsigned i = 0; i < gate->count; i++) {
		struct wire_gate_visitor *visitor = &gate->visitors[i];

		if (visitor->listed && !visitor->cut)
			gate_abort(visitor);
	}
}

uint64_t wire_gate_deadline_ns(const struct wire_gate *gate)
{
	uint64_t deadline_ns = UINT64_MAX;

	for (unsigned i = 0; i < gate->count; i++) {
		const struct wire_gate_visitor *visitor = &gate->visitors[i];

		if (visitor->listed && !visitor->cut &&
		    visitor->since_ns + WIRE_GATE_NS < deadline_ns)
			deadline_ns = visitor->since_ns + WIRE_GATE_NS;
	}
	return deadline_ns;
}
