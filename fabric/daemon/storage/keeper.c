/* SPDX-License-Identifier: Apache-2.0 */
/*
 * First the keeper, and then petald's side. The keeper is a fork of petald. It
 * makes only system calls, because it may be the copy of a process with
 * threads.
 *
 * Packets have one size, and go over a SOCK_SEQPACKET socket. The keeper
 * answers only the greeting: with one packet for each item and its descriptor,
 * and a last one with a pidfd of the keeper.
 */
#include "fabric/daemon/storage/keeper.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/config/local.h"
#include "fabric/wire/adapters.h"
#include "shm/clock.h"
#include "shm/kernel/packet.h"

#define KEEP_MAGIC UINT32_C(0x7065656b)
#define KEEP_VERSION 1u
#define ANSWER_MS 1000 /* a keeper that takes longer keeps nothing */

#define HELLO_MS 100 /* to read from a caller that is refused */
#define BACKLOG 4

enum keep_op {
	KEEP_HELLO = 1, /* owner, linger_ns */
	KEEP_BEGIN,     /* name */
	KEEP_PUT,       /* item, a descriptor */
	KEEP_MARK,      /* item.id, item.flags */
	KEEP_DROP,      /* item.id */
	KEEP_END,
	/* Answers of the keeper: */
	KEEP_HELD,        /* item, a descriptor */
	KEEP_THAT_IS_ALL, /* name, pid, a descriptor; item.reserved: its places */
	KEEP_BUSY,
};

struct keep_packet {
	uint32_t magic;
	uint32_t version;
	uint32_t op;
	int32_t pid;
	uint64_t linger_ns;
	struct petal_keep_owner owner;
	struct petal_keep_item item;
	char name[PETAL_KEEP_NAME_BYTES];
};

static int send_packet(int socket_fd, struct keep_packet *packet, int fd,
		       int flags)
{
	packet->magic = KEEP_MAGIC;
	packet->version = KEEP_VERSION;
	return petal_packet_send(socket_fd, packet, sizeof(*packet), &fd,
				 fd >= 0, flags);
}

static bool is_whole(const struct keep_packet *packet, ssize_t length)
{
	return length == (ssize_t)sizeof(*packet) &&
	       packet->magic == KEEP_MAGIC && packet->version == KEEP_VERSION &&
	       packet->name[PETAL_KEEP_NAME_BYTES - 1] == '\0';
}

/*
 * Return: 0; -EPIPE: the other side has ended; -EPROTO. If no descriptor came,
 * *ret_fd is -1.
 */
static int receive_packet(int socket_fd, struct keep_packet *packet,
			  int *ret_fd)
{
	ssize_t length = petal_packet_receive(socket_fd, packet,
					      sizeof(*packet), ret_fd, 1, 0);

	if (length < 0)
		return (int)length;
	if (is_whole(packet, length))
		return 0;
	petal_packet_close(ret_fd, 1);
	return length == 0 ? -EPIPE : -EPROTO;
}

/* The keeper. */

struct keeper {
	int listen_fd;
	int client_fd; /* -1: it waits for the next one */
	int self_fd;
	uint64_t linger_ns;
	uint64_t end_ns;
	struct petal_keep_owner owner;
	char name[PETAL_KEEP_NAME_BYTES];
	struct petal_keep_item items[PETAL_KEEP_MAX]; /* id 0: free */
	int fds[PETAL_KEEP_MAX];
};

static struct petal_keep_item *item_of(struct keeper *k, uint64_t id)
{
	for (unsigned i = 0; i < PETAL_KEEP_MAX; i++) {
		if (k->items[i].id == id)
			return &k->items[i];
	}
	return NULL;
}

static void let_go(struct keeper *k, struct petal_keep_item *item)
{
	close(k->fds[item - k->items]);
	item->id = 0;
}

static bool begin(struct keeper *k, const struct keep_packet *packet)
{
	for (unsigned i = 0; i < PETAL_KEEP_MAX; i++) {
		if (k->items[i].id != 0)
			let_go(k, &k->items[i]);
	}
	memcpy(k->name, packet->name, sizeof(k->name));
	return true;
}

static bool put(struct keeper *k, const struct keep_packet *packet, int fd)
{
	struct petal_keep_item *item = item_of(k, 0);

	if (item == NULL || fd < 0 || packet->item.id == 0 ||
	    item_of(k, packet->item.id) != NULL)
		return false;
	*item = packet->item;
	k->fds[item - k->items] = fd;
	return true;
}

static bool mark(struct keeper *k, const struct keep_packet *packet)
{
	struct petal_keep_item *item =
		packet->item.id == 0 ? NULL : item_of(k, packet->item.id);

	if (item == NULL)
		return false;
	item->flags = packet->item.flags;
	return true;
}

static bool drop(struct keeper *k, const struct keep_packet *packet)
{
	struct petal_keep_item *item =
		packet->item.id == 0 ? NULL : item_of(k, packet->item.id);

	if (item == NULL)
		return false;
	let_go(k, item);
	return true;
}

/* Answers the greeting with everything that the keeper holds. */
static bool hello(struct keeper *k, const struct keep_packet *packet)
{
	struct keep_packet answer = { .op = KEEP_HELD };

	if (packet->linger_ns > PETAL_KEEP_LINGER_NS_MAX ||
	    memcmp(&packet->owner, &k->owner, sizeof(k->owner)) != 0)
		return false;
	k->linger_ns = packet->linger_ns;
	for (unsigned i = 0; i < PETAL_KEEP_MAX; i++) {
		if (k->items[i].id == 0)
			continue;
		answer.item = k->items[i];
		if (send_packet(k->client_fd, &answer, k->fds[i], 0) < 0)
			return false;
	}
	answer.op = KEEP_THAT_IS_ALL;
	answer.item = (struct petal_keep_item){ .reserved = PETAL_KEEP_MAX };
	answer.pid = (int32_t)getpid();
	memcpy(answer.name, k->name, sizeof(answer.name));
	return send_packet(k->client_fd, &answer, k->self_fd, 0) == 0;
}

static bool take(struct keeper *k, const struct keep_packet *packet, int fd)
{
	if (packet->op == KEEP_PUT)
		return put(k, packet, fd);
	if (fd >= 0)
		return false;
	switch ((enum keep_op)packet->op) {
	case KEEP_HELLO:
		return hello(k, packet);
	case KEEP_BEGIN:
		return begin(k, packet);
	case KEEP_MARK:
		return mark(k, packet);
	case KEEP_DROP:
		return drop(k, packet);
	default:
		return false;
	}
}

/* Takes a packet of petald. False: the keeper has to end. */
static bool hear(struct keeper *k)
{
	struct keep_packet packet;
	int fd, err = receive_packet(k->client_fd, &packet, &fd);

	if (err == -EPIPE) {
		close(k->client_fd);
		k->client_fd = -1;
		k->end_ns = petal_clock_now_ns() + k->linger_ns;
		return true;
	}
	return err == 0 && take(k, &packet, fd);
}

static void limit(int fd, int option, unsigned ms)
{
	const struct timeval time = { .tv_sec = ms / 1000,
				      .tv_usec = ms % 1000 * 1000 };

	setsockopt(fd, SOL_SOCKET, option, &time, sizeof(time));
}

/*
 * Refuses a caller. Its packet is read first, because closing a socket with an
 * unread packet would also discard the answer.
 */
static void refuse(int fd)
{
	struct keep_packet packet;
	int with_it = -1;

	limit(fd, SO_RCVTIMEO, HELLO_MS);
	if (receive_packet(fd, &packet, &with_it) == 0 && with_it >= 0)
		close(with_it);
	packet = (struct keep_packet){ .op = KEEP_BUSY };
	send_packet(fd, &packet, -1, MSG_DONTWAIT);
	close(fd);
}

/*
 * Accepts a caller, and refuses it if there is a client. That client is alive,
 * because its end would have been read first. Returns false if no caller can be
 * accepted any more. Otherwise poll() would report the same caller again and
 * again.
 */
static bool welcome(struct keeper *k)
{
	int fd = accept4(k->listen_fd, NULL, NULL, SOCK_CLOEXEC);

	if (fd < 0)
		return errno == EINTR || errno == EAGAIN ||
		       errno == ECONNABORTED;
	if (k->client_fd >= 0) {
		refuse(fd);
		return true;
	}
	/* A client that does not read must not keep the keeper from others. */
	limit(fd, SO_SNDTIMEO, ANSWER_MS);
	k->client_fd = fd;
	return true;
}

static int left_ms(const struct keeper *k)
{
	uint64_t now_ns = petal_clock_now_ns(), left;

	if (k->client_fd >= 0)
		return -1;
	left = now_ns < k->end_ns ? (k->end_ns - now_ns) / PETAL_MS(1) + 1 : 0;
	return left < INT_MAX ? (int)left : INT_MAX;
}

static void keep(struct keeper *k)
{
	bool goes_on = true;

	while (goes_on) {
		struct pollfd polls[2] = {
			{ .fd = k->client_fd, .events = POLLIN },
			{ .fd = k->listen_fd, .events = POLLIN },
		};
		int count = poll(polls, 2, left_ms(k));

		if (count < 0 && errno != EINTR)
			return;
		if (count == 0 && left_ms(k) == 0)
			return;
		if (count > 0 && polls[0].revents != 0)
			goes_on = hear(k);
		else if (count > 0 && polls[1].revents != 0)
			goes_on = welcome(k);
	}
}

static bool is_needed(const struct keeper *k, int fd)
{
	for (unsigned i = 0; i < PETAL_KEEP_MAX && k->items[i].id != 0; i++) {
		if (k->fds[i] == fd)
			return true;
	}
	return fd == k->listen_fd || fd == k->client_fd;
}

/* Closes all descriptors that a new keeper does not need. */
static void close_others(const struct keeper *k)
{
	int last = k->listen_fd > k->client_fd ? k->listen_fd : k->client_fd;

	for (unsigned i = 0; i < PETAL_KEEP_MAX && k->items[i].id != 0; i++)
		last = k->fds[i] > last ? k->fds[i] : last;
	for (int fd = 0; fd < last; fd++) {
		if (!is_needed(k, fd))
			close(fd);
	}
	syscall(SYS_close_range, last + 1, UINT_MAX, 0);
}

static void keeper_main(struct keeper *k)
{
	sigset_t none;

	close_others(k);
	k->self_fd = (int)syscall(SYS_pidfd_open, getpid(), 0);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	prctl(PR_SET_NAME, "petal-keeper", 0, 0, 0);
	/* The probe has left the adapter open, and petald's connections will use it. */
	if (k->self_fd >= 0 && petal_adapters_unmap() && chdir("/") == 0 &&
	    listen(k->listen_fd, BACKLOG) == 0)
		keep(k);
}

/*
 * The keeper is nobody's child, and has a session of its own, so that a ^C does
 * not reach it.
 */
static int fork_keeper(struct keeper *k)
{
	/*
	 * If SIGCHLD is ignored, there is no status. Then the keeper's answer
	 * shows whether it runs.
	 */
	int status = 0, pid = fork();

	if (pid < 0)
		return -errno;
	if (pid == 0) {
		setsid();
		pid = fork();
		if (pid == 0)
			keeper_main(k);
		_exit(pid < 0 ? 1 : 0);
	}
	while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
		;
	return status == 0 ? 0 : -EAGAIN;
}

static int bind_socket(const struct sockaddr_un *address)
{
	int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
	int err = 0;

	if (fd < 0)
		return -errno;
	unlink(address->sun_path);
	if (bind(fd, (const struct sockaddr *)address, sizeof(*address)) < 0 ||
	    chmod(address->sun_path, 0600) < 0)
		err = -errno;
	if (err == 0)
		return fd;
	close(fd);
	return err;
}

/* The new keeper holds what @held lists. Returns our end of its socket. */
static int make_keeper(const struct sockaddr_un *address,
		       const struct petal_keep_owner *owner,
		       const struct petal_keep *held)
{
	static struct keeper keeper; /* the keeper's, from the fork on */
	int pair[2], err;

	keeper = (struct keeper){ .owner = *owner };
	memcpy(keeper.name, held->name, sizeof(keeper.name));
	memcpy(keeper.items, held->items, held->count * sizeof(*held->items));
	memcpy(keeper.fds, held->fds, held->count * sizeof(*held->fds));
	keeper.listen_fd = bind_socket(address);
	if (keeper.listen_fd < 0)
		return keeper.listen_fd;
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0) {
		err = -errno;
		close(keeper.listen_fd);
		return err;
	}
	keeper.client_fd = pair[1];
	err = fork_keeper(&keeper);
	close(keeper.listen_fd);
	close(pair[1]);
	if (err == 0)
		return pair[0];
	close(pair[0]);
	return err;
}

/* petald's side. */

static int reach(const struct sockaddr_un *address)
{
	int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
	int err;

	if (fd < 0)
		return -errno;
	/*
	 * A keeper that is stopped accepts nobody. If other callers wait
	 * already, connect() would wait, too.
	 */
	limit(fd, SO_SNDTIMEO, ANSWER_MS);
	if (connect(fd, (const struct sockaddr *)address, sizeof(*address)) ==
	    0)
		return fd;
	err = -errno;
	close(fd);
	return err;
}

/*
 * Ends the keeper, because the next petald would take what it still holds for
 * everything.
 */
static void give_up(struct petal_keep *keep)
{
	if (keep->pidfd >= 0) {
		syscall(SYS_pidfd_send_signal, keep->pidfd, SIGKILL, NULL, 0);
		close(keep->pidfd);
	}
	keep->pidfd = -1;
	if (keep->fd >= 0)
		close(keep->fd);
	keep->fd = -1;
}

static void close_held(struct petal_keep *keep)
{
	for (unsigned i = 0; i < keep->count; i++) {
		if (keep->fds[i] >= 0)
			close(keep->fds[i]);
	}
	keep->count = 0;
}

static int take_held(struct petal_keep *keep, const struct keep_packet *packet,
		     int fd)
{
	if (fd < 0 || keep->count == PETAL_KEEP_MAX || packet->item.id == 0) {
		if (fd >= 0)
			close(fd);
		return -EPROTO;
	}
	keep->items[keep->count] = packet->item;
	keep->fds[keep->count++] = fd;
	if (packet->item.id >= keep->next_id)
		keep->next_id = packet->item.id + 1;
	return 0;
}

/* Asks for everything that the keeper holds. Returns 1 if it has too few places. */
static int greet(struct petal_keep *keep, const struct petal_keep_owner *owner,
		 uint64_t linger_ns)
{
	struct keep_packet packet = {
		.op = KEEP_HELLO,
		.owner = *owner,
		.linger_ns = linger_ns,
	};
	int fd, err;

	limit(keep->fd, SO_RCVTIMEO, ANSWER_MS);
	err = send_packet(keep->fd, &packet, -1, MSG_DONTWAIT);
	while (err == 0) {
		err = receive_packet(keep->fd, &packet, &fd);
		if (err < 0 || packet.op != KEEP_HELD)
			break;
		err = take_held(keep, &packet, fd);
	}
	if (err == 0 && packet.op == KEEP_BUSY)
		return -EBUSY;
	if (err == 0 && (packet.op != KEEP_THAT_IS_ALL || fd < 0))
		return -EPROTO;
	if (err < 0)
		return err;
	keep->pidfd = fd;
	keep->pid = packet.pid;
	memcpy(keep->name, packet.name, sizeof(keep->name));
	limit(keep->fd, SO_SNDTIMEO, ANSWER_MS);
	return packet.item.reserved < PETAL_KEEP_MAX;
}

static void clear(struct petal_keep *keep)
{
	memset(keep, 0, sizeof(*keep));
	keep->fd = keep->pidfd = -1;
	keep->next_id = 1;
}

int petal_keep_open(const char *dir, const struct petal_keep_owner *owner,
		    uint64_t linger_ns, struct petal_keep *keep)
{
	struct petal_local local;
	int err;

	clear(keep);
	if (linger_ns > PETAL_KEEP_LINGER_NS_MAX)
		return -EINVAL;
	err = petal_local_open(dir, PETAL_KEEP_SOCKET, &local);
	if (err < 0)
		return err;
	keep->fd = reach(&local.address);
	err = keep->fd < 0 ? keep->fd : greet(keep, owner, linger_ns);
	/* A keeper outlives an upgrade. That of an older release has room for 64 rings only. */
	if (err == 1) {
		int fd = make_keeper(&local.address, owner, keep);

		close_held(keep);
		give_up(keep);
		clear(keep);
		keep->fd = fd;
		err = fd < 0 ? fd : greet(keep, owner, linger_ns);
	}
	if (err < 0 && err != -EBUSY) {
		/*
		 * The keeper is gone or stopped, or belongs to another node. So
		 * nothing was kept, and a new one is made.
		 */
		close_held(keep);
		give_up(keep);
		clear(keep);
		keep->fd = make_keeper(&local.address, owner, keep);
		err = keep->fd < 0 ? keep->fd : greet(keep, owner, linger_ns);
	}
	petal_local_close(&local);
	if (err < 0) {
		close_held(keep);
		give_up(keep);
	}
	return err;
}

void petal_keep_end(const char *dir)
{
	struct keep_packet packet = { .op = KEEP_END };
	struct petal_local local;
	int fd;

	if (petal_local_open(dir, PETAL_KEEP_SOCKET, &local) < 0)
		return;
	fd = reach(&local.address);
	petal_local_close(&local);
	if (fd < 0)
		return;
	send_packet(fd, &packet, -1, MSG_DONTWAIT);
	close(fd);
}

/*
 * Sends a packet without an answer. A keeper that does not take it within ANSWER_MS
 * is ended.
 */
static void say(struct petal_keep *keep, struct keep_packet *packet, int fd)
{
	if (keep->fd >= 0 && send_packet(keep->fd, packet, fd, 0) < 0)
		give_up(keep);
}

void petal_keep_begin(struct petal_keep *keep, const char *name)
{
	struct keep_packet packet = { .op = KEEP_BEGIN };

	snprintf(keep->name, sizeof(keep->name), "%s", name);
	memcpy(packet.name, keep->name, sizeof(packet.name));
	say(keep, &packet, -1);
}

void petal_keep_put(struct petal_keep *keep, struct petal_keep_item *item,
		    int fd)
{
	struct keep_packet packet = { .op = KEEP_PUT };

	item->id = keep->next_id++;
	packet.item = *item;
	say(keep, &packet, fd);
}

void petal_keep_mark(struct petal_keep *keep, uint64_t id, uint32_t flags)
{
	struct keep_packet packet = { .op = KEEP_MARK };

	packet.item.id = id;
	packet.item.flags = flags;
	say(keep, &packet, -1);
}

void petal_keep_drop(struct petal_keep *keep, uint64_t id)
{
	struct keep_packet packet = { .op = KEEP_DROP };

	packet.item.id = id;
	say(keep, &packet, -1);
}

bool petal_keep_is_there(const struct petal_keep *keep)
{
	struct pollfd end = { .fd = keep->fd, .events = POLLIN };

	/* After the greeting, the keeper's end is all that can be read. */
	return keep->fd >= 0 && poll(&end, 1, 0) == 0;
}

void petal_keep_close(struct petal_keep *keep)
{
	struct keep_packet packet = { .op = KEEP_END };

	/* The keeper holds nothing, so it need not wait. */
	if (keep->name[0] == '\0')
		say(keep, &packet, -1);
	close_held(keep);
	if (keep->pidfd >= 0)
		close(keep->pidfd);
	if (keep->fd >= 0)
		close(keep->fd);
	keep->fd = keep->pidfd = -1;
}
