/* SPDX-License-Identifier: Apache-2.0 */
/* The front's port. A new connection is a stranger until its first four bytes have come. */
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fabric/front/front_private.h"
#include "shm/clock.h"
#include "shm/kernel/packet.h"

/* One more stranger closes the oldest one. */
#define STRANGERS_MAX 4096u
/* The budget does not count the fixed memory of a connection. */
#define ACCEPTS_A_ROUND 32u
#define DOOR_REST_NS PETAL_MS(50)
#define FIRST_BYTES 4

struct front_stranger {
	struct front *front;
	struct front_watch watch;
	struct front_timer timer;
	TAILQ_ENTRY(front_stranger) link;
	bool is_loopback;
};

/* Returns the stranger's descriptor. */
static int forget(struct front *front, struct front_stranger *stranger)
{
	int fd = stranger->watch.net.fd;

	front_unwatch(front, &stranger->watch);
	front_timer(front, &stranger->timer, PETAL_CLOCK_NEVER);
	TAILQ_REMOVE(&front->strangers, stranger, link);
	front->stranger_count--;
	free(stranger);
	return fd;
}

static bool close_oldest(struct front *front)
{
	struct front_stranger *oldest = TAILQ_FIRST(&front->strangers);

	if (!oldest)
		return false;
	petal_add(&front->counts->strangers.silent, 1, PETAL_RELAXED);
	close(forget(front, oldest));
	return true;
}

static enum front_speech speech_of(const uint8_t first[FIRST_BYTES])
{
	if (memcmp(first, "PRq", 3) == 0)
		return FRONT_NATIVE;
	if (first[0] == 0x16)
		return FRONT_HTTPS;
	for (unsigned i = 0; i < 3; i++) {
		if (first[i] < 'A' || first[i] > 'Z')
			return FRONT_SPEECHES;
	}
	return FRONT_HTTP;
}

static void stranger_ready(struct front_watch *watch, uint32_t events)
{
	struct front_stranger *stranger =
		FRONT_OF(watch, struct front_stranger, watch);
	struct front *front = stranger->front;
	bool is_loopback = stranger->is_loopback;
	uint8_t first[FIRST_BYTES];
	ssize_t got = recv(watch->net.fd, first, sizeof(first), MSG_PEEK);
	enum front_speech speech = got == FIRST_BYTES ? speech_of(first)
						      : FRONT_SPEECHES;
	int fd;

	if (got < FIRST_BYTES && (got > 0 || (got < 0 && errno == EAGAIN)) &&
	    !(events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)))
		return;
	fd = forget(front, stranger);
	if (speech < FRONT_SPEECHES && front->servers[speech].adopt) {
		front->servers[speech].adopt(front->servers[speech].context, fd,
					     is_loopback);
		return;
	}
	petal_add(got == FIRST_BYTES ? &front->counts->strangers.refused
				     : &front->counts->strangers.silent,
		  1, PETAL_RELAXED);
	close(fd);
}

static void stranger_late(struct front_timer *timer)
{
	struct front_stranger *stranger =
		FRONT_OF(timer, struct front_stranger, timer);

	/* The front may have been too busy to look. */
	stranger_ready(&stranger->watch, EPOLLHUP);
}

static bool is_crowded(const struct front *front)
{
	const struct petal_u64 *counts = front->counts->counts;

	return petal_load(&counts[FRONT_NATIVE_OPEN], PETAL_RELAXED) +
		       petal_load(&counts[FRONT_HTTP_OPEN], PETAL_RELAXED) +
		       front->stranger_count >=
	       FRONT_CONNECTIONS_MAX;
}

void front_admit(struct front *front, int fd, bool is_loopback)
{
	struct front_stranger *stranger = calloc(1, sizeof(*stranger));
	const int yes = 1;

	if (front->stranger_count == STRANGERS_MAX)
		close_oldest(front);
	fcntl(fd, F_SETFL, O_NONBLOCK);
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
	/* The bytes stay in the socket, so only new ones may wake the loop. */
	if (!stranger || is_crowded(front) ||
	    front_watch(front, &stranger->watch, fd,
			EPOLLIN | EPOLLRDHUP | EPOLLET) < 0) {
		front_count(front->counts, FRONT_FULL, 1);
		free(stranger);
		close(fd);
		return;
	}
	front_count(front->counts, FRONT_ACCEPTED, 1);
	stranger->front = front;
	stranger->is_loopback = is_loopback;
	stranger->watch.ready = stranger_ready;
	stranger->timer.fire = stranger_late;
	front_timer(front, &stranger->timer, front->now_ns + FRONT_FIRST_NS);
	TAILQ_INSERT_TAIL(&front->strangers, stranger, link);
	front->stranger_count++;
}

static void relay_ready(struct front_watch *watch, uint32_t)
{
	char byte;
	int fd;

	petal_packet_receive(watch->net.fd, &byte, sizeof(byte), &fd, 1,
			     MSG_DONTWAIT);
	if (fd >= 0)
		front_admit(FRONT_OF(watch, struct front, relay), fd, false);
}

int front_listen_relay(struct front *front, int fd)
{
	front->relay.ready = relay_ready;
	return front_watch(front, &front->relay, fd, EPOLLIN);
}

union peer {
	struct sockaddr any;
	struct sockaddr_in four;
	struct sockaddr_in6 six;
};

static bool peer_is_loopback(const union peer *peer)
{
	const struct in6_addr *six = &peer->six.sin6_addr;

	if (peer->any.sa_family == AF_INET)
		return ntohl(peer->four.sin_addr.s_addr) >> 24 == 127;
	return peer->any.sa_family == AF_INET6 &&
	       (IN6_IS_ADDR_LOOPBACK(six) ||
		(IN6_IS_ADDR_V4MAPPED(six) && six->s6_addr[12] == 127));
}

static void door_ready(struct front_watch *watch, uint32_t events)
{
	struct front *front = FRONT_OF(watch, struct front, door);

	(void)events;
	for (unsigned i = 0; i < ACCEPTS_A_ROUND; i++) {
		union peer peer = { 0 };
		socklen_t length = sizeof(peer);
		int fd = accept4(watch->net.fd, &peer.any, &length,
				 SOCK_CLOEXEC);

		if (fd >= 0) {
			front_admit(front, fd, peer_is_loopback(&peer));
			continue;
		}
		/* Without descriptors or memory, the socket stays readable. */
		if (errno != EAGAIN && errno != ECONNABORTED && i == 0 &&
		    !close_oldest(front)) {
			front_watch(front, watch, watch->net.fd, 0);
			front_timer(front, &front->door_rest,
				    front->now_ns + DOOR_REST_NS);
		}
		return;
	}
}

static void door_rested(struct front_timer *timer)
{
	struct front *front = FRONT_OF(timer, struct front, door_rest);

	front_watch(front, &front->door, front->door.net.fd, EPOLLIN);
}

int front_listen(struct front *front, int fd)
{
	int err = fcntl(fd, F_SETFL, O_NONBLOCK) < 0
			  ? -errno
			  : front_watch(front, &front->door, fd, EPOLLIN);

	front->door.ready = door_ready;
	front->door_rest.fire = door_rested;
	if (err < 0)
		close(fd);
	return err;
}

void front_serve(struct front *front, enum front_speech speech,
		 front_adopt *adopt, void *context)
{
	front->servers[speech].adopt = adopt;
	front->servers[speech].context = context;
}

int front_open(const char *dir, struct front_counts *counts,
	       struct front **ret_front)
{
	struct front *front = calloc(1, sizeof(*front));
	int err;

	if (!front)
		return -ENOMEM;
	TAILQ_INIT(&front->strangers);
	front->counts = counts;
	front->dir = strdup(dir);
	err = front->dir ? front_loop_init(front) : -ENOMEM;
	if (err == 0 && (err = front_rings_open(front)) < 0)
		close(front->epoll_fd);
	if (err < 0) {
		free(front->dir);
		free(front);
		return err;
	}
	*ret_front = front;
	return 0;
}

void front_close(struct front *front)
{
	if (!front)
		return;
	while (close_oldest(front))
		;
	front_rings_close(front);
	if (front->door.net.is_set)
		close(front->door.net.fd);
	close(front->epoll_fd);
	free(front->dir);
	free(front);
}
