/* SPDX-License-Identifier: Apache-2.0 */
/* The router of a node, and its kind of mirror: the byte stream of a socket. */
#include "fabric/router/relay.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "fabric/router/private.h"
#include "fabric/router/rdma.h"
#include "shm/kernel/packet.h"

#define DIAL_NS PETAL_MS(100)
/* With DIAL_NS in between, because an earlier router may still be ending. */
#define LISTEN_TRIES 10
#define PIECE_BYTES (64u << 10)
#define SOCKET_EVENTS (EPOLLIN | EPOLLRDHUP | EPOLLET)

/* Leaves a failure for petald, which logs it. */
static void report(struct petal_router *router, const char *node,
		   const char *text)
{
	struct petal_relay_counts *counts = router->relay->counts;

	snprintf(counts->failure, sizeof(counts->failure), "%s", text);
	petal_store(&counts->failed_node, (uint32_t)strtoul(node, NULL, 10),
		    PETAL_RELAXED);
	petal_add(&counts->failures, 1, PETAL_RELAXED);
}

/* ---- sockets ---- */

static int socket_watch(struct router_mirror *mirror, int how, uint32_t events)
{
	struct epoll_event event = {
		.events = events, .data.u64 = (uintptr_t)mirror | EVENT_SOCKET
	};

	return epoll_ctl(mirror->router->epoll_fd, how, mirror->socket.fd,
			 &event);
}

static void socket_count(const struct router_mirror *mirror, int change)
{
	struct petal_relay_counts *counts = mirror->router->relay->counts;

	petal_add(mirror->is_near ? &counts->called : &counts->answered,
		  (uint32_t)change, PETAL_RELAXED);
}

static void stream_end(struct router_mirror *mirror)
{
	mirror_fail(mirror, -EAGAIN, "its socket has ended");
}

static void socket_adopt(struct router_mirror *mirror, int fd)
{
	mirror->socket = (struct router_socket){ .fd = fd, .is_open = true };
	socket_count(mirror, 1);
	if (socket_watch(mirror, EPOLL_CTL_ADD, SOCKET_EVENTS))
		stream_end(mirror);
}

/* Another process may still have a copy of the socket, so close() is not enough. */
void relay_socket_close(struct router_mirror *mirror)
{
	if (!mirror->socket.is_open)
		return;
	socket_watch(mirror, EPOLL_CTL_DEL, 0);
	shutdown(mirror->socket.fd, SHUT_RDWR);
	close(mirror->socket.fd);
	mirror->socket =
		(struct router_socket){ .fd = -1, .has_hung_up = true };
	socket_count(mirror, -1);
}

/* Gives the door the other end of a far mirror's socket. */
static void knock(struct router_mirror *mirror)
{
	int ends[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0,
		       ends)) {
		stream_end(mirror);
		return;
	}
	socket_adopt(mirror, ends[0]);
	if (petal_packet_send(mirror->router->relay->door_fd, "", 1, &ends[1],
			      1, MSG_DONTWAIT) < 0)
		stream_end(mirror);
	close(ends[1]);
}

void relay_note(struct petal_router *router, struct router_mirror *mirror,
		uint32_t events)
{
	if (!mirror) {
		router->relay->has_call = true;
		return;
	}
	task_wake(router, &mirror->task);
	mirror->socket.has_hung_up |= (events & (EPOLLRDHUP | EPOLLHUP)) != 0;
	mirror->socket.is_readable |= (events & ~(uint32_t)EPOLLOUT) != 0;
	mirror->socket.is_full &= !(events & (EPOLLOUT | EPOLLHUP));
}

/* ---- the kind ---- */

static void stream_open(struct router_mirror *mirror)
{
	mirror->end = &mirror->socket;
	if (mirror->is_near &&
	    send(mirror->socket.fd, "", 1, MSG_DONTWAIT | MSG_NOSIGNAL) != 1)
		stream_end(mirror);
}

static bool stream_pump(struct router_mirror *mirror)
{
	struct router_socket *socket = mirror->end;
	struct petal_frame frame = { .type = PETAL_FRAME_PIECE };
	uint64_t used = mirror->step.sent - mirror->step.confirmed +
			PETAL_MIRROR_HEAD_BYTES;
	ssize_t most = PIECE_BYTES, length;
	uint8_t *to;

	if (!socket->is_readable || !mirror_may_send(mirror) ||
	    used >= PETAL_RELAY_WINDOW)
		return false;
	if (used + PIECE_BYTES > PETAL_RELAY_WINDOW)
		most = (ssize_t)(PETAL_RELAY_WINDOW - used);
	to = link_space(mirror->link, (size_t)most);
	if (!to)
		return false;
	length = recv(socket->fd, to, (size_t)most, MSG_DONTWAIT);
	if (length < 0 && errno == EAGAIN)
		return socket->is_readable = false;
	frame.payload = to;
	frame.length = frame.total = length < 0 ? 0 : (uint32_t)length;
	/* Each credit wakes this router, so few small frames ask for it. */
	socket->unasked += PETAL_MIRROR_HEAD_BYTES + frame.length;
	if (socket->unasked >= PIECE_BYTES) {
		frame.flags = PETAL_FRAME_URGENT;
		socket->unasked = 0;
	}
	mirror_send(mirror, &frame);
	/* After a short read, epoll reports new bytes, but no earlier hang-up. */
	socket->is_readable = length == most || socket->has_hung_up;
	if (length <= 0)
		relay_socket_close(mirror);
	return socket->is_readable;
}

static bool stream_take(struct router_mirror *mirror,
			const struct petal_frame *frame)
{
	struct router_socket *socket = mirror->end;
	uint32_t left = frame->length - socket->written;
	bool was_waiting = socket->is_waiting;
	ssize_t length;

	if (frame->type != PETAL_FRAME_PIECE)
		link_refuse(mirror->link, "a frame that no stream has");
	else if (mirror->step.received - mirror->step.told > PETAL_RELAY_WINDOW)
		link_refuse(mirror->link, "more data than its credit allows");
	else if (frame->length == 0)
		stream_end(mirror);
	else if (!socket->is_open && !socket->has_hung_up)
		knock(mirror);
	if (mirror->fault || mirror->link->fault || socket->is_full)
		return false;
	length = send(socket->fd, frame->payload + socket->written, left,
		      MSG_DONTWAIT | MSG_NOSIGNAL);
	/* A socket that has ended drops all bytes. */
	if (length < 0)
		length = errno == EAGAIN ? 0 : left;
	socket->is_full = socket->is_waiting = length < left;
	socket->written = socket->is_full ? socket->written + (uint32_t)length
					  : 0;
	/* Room in a socket wakes the router only while bytes wait for it. */
	if (socket->is_waiting != was_waiting)
		socket_watch(mirror, EPOLL_CTL_MOD,
			     SOCKET_EVENTS | (was_waiting ? 0 : EPOLLOUT));
	return !socket->is_full;
}

static void stream_close(struct router_mirror *mirror, bool is_final)
{
	struct router_link *link = mirror->link;

	(void)is_final;
	if (!link->fault || link->is_reported || !mirror->socket.is_open)
		return;
	link->is_reported = true;
	report(mirror->router, link->node, link->text);
}

const struct router_kind router_socket_stream = {
	.open = stream_open,
	.pump = stream_pump,
	.take = stream_take,
	.close = stream_close,
};

/* ---- the calls of petald ---- */

/* Return: NULL: there is no memory, or the call is not valid. */
static struct router_peer *peer_of(struct petal_router *router,
				   const struct petal_relay_call *call)
{
	char node[16], address[sizeof(call->address) + 16];
	struct router_peer *peer;

	snprintf(node, sizeof(node), "%" PRIu32, call->node);
	snprintf(address, sizeof(address), ROUTER_RDMA_NAME "://%.*s",
		 (int)sizeof(call->address), call->address);
	peer = peer_find(router, node);
	if (peer ? place_parse(address, strlen(address), &peer->place)
		 : petal_router_add_peer(router, node, address))
		return NULL;
	return peer_find(router, node);
}

static void call_take(struct petal_router *router)
{
	struct router_mirror *mirror = NULL;
	struct router_peer *peer = NULL;
	struct petal_relay_call call;
	uint32_t count = 0;
	int fd;

	if (petal_packet_receive(router->relay->calls_fd, &call, sizeof(call),
				 &fd, 1, MSG_DONTWAIT) == sizeof(call) &&
	    fd >= 0)
		peer = peer_of(router, &call);
	for (const struct router_mirror *other = router->mirrors; other;
	     other = other->next)
		count += other->peer == peer && other->socket.is_open;
	if (peer && count < PETAL_RELAY_STREAMS)
		mirror = mirror_new_of(router, &router_socket_stream);
	if (!mirror) {
		petal_packet_close(&fd, 1);
		return;
	}
	mirror->is_near = true;
	mirror->peer = peer;
	mirror->key = 1;
	strcpy(mirror->name.name, "door");
	socket_adopt(mirror, fd);
}

void relay_serve(struct petal_router *router)
{
	if (router->relay->has_call)
		call_take(router);
	router->relay->has_call = false;
	petal_store(&router->relay->counts->refused, router->relay->refused,
		    PETAL_RELAXED);
	/* A node may have left the cluster, so only a waiting stream makes the router dial. */
	for (struct router_peer *peer = router->peers; peer; peer = peer->next)
		peer->lanes[0]->is_unavailable = peer->lanes[0]->state ==
						 LINK_DOWN;
	for (struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		struct router_link *link;

		if (mirror->end || mirror->fault || !mirror->is_near)
			continue;
		link = mirror->peer->lanes[0];
		link->is_unavailable = false;
		link->pause_ns = DIAL_NS / 2; /* a failure doubles it */
		if (mirror->socket.has_hung_up) {
			report(router, mirror->peer->node,
			       link->err
				       ? link->text
				       : "it does not answer, expected a network and a "
					 "firewall that let its relay_port through");
			stream_end(mirror);
		} else if (link->state == LINK_DOWN) {
			router_chores_at(router, link->due_ns);
		} else if (link->state == LINK_UP && !mirror->link) {
			mirror_attach(mirror, link);
		}
	}
}

/* ---- the process ---- */

static int relay_listen(struct petal_router *router, const char *address)
{
	const struct timespec pause = petal_clock_timespec(DIAL_NS);
	char text[ROUTER_ADDRESS_BYTES];
	struct router_place place;
	int err;

	snprintf(text, sizeof(text), ROUTER_RDMA_NAME "://%s", address);
	err = place_parse(text, strlen(text), &place);
	if (!err)
		err = peers_listen(router, &place);
	for (unsigned i = 1; err == -EADDRINUSE && i < LISTEN_TRIES; i++) {
		nanosleep(&pause, NULL);
		err = peers_listen(router, &place);
	}
	return err;
}

int petal_relay_run(const struct petal_relay_options *options, int calls_fd,
		    int door_fd, struct petal_relay_counts *counts)
{
	static struct router_relay relay;
	char error[PETAL_CONFIG_ERROR_BYTES];
	struct petal_router *router = NULL;
	int err = petal_keyring_load(&relay.member.keyring, options->keys,
				     options->node, options->dir, error);

	prctl(PR_SET_NAME, "petal-relay", 0, 0, 0);
	petal_keyring_narrow(&relay.member.keyring, PETAL_RELAY_PURPOSE);
	memcpy(relay.member.cluster, options->cluster,
	       sizeof(options->cluster));
	relay.calls_fd = calls_fd;
	relay.door_fd = door_fd;
	relay.counts = counts;
	relay.refused = petal_load(&counts->refused, PETAL_RELAXED);
	petal_store(&counts->called, 0, PETAL_RELAXED);
	petal_store(&counts->answered, 0, PETAL_RELAXED);
	if (!err)
		err = router_open_relay(&relay, options->provider, &router);
	if (!err)
		err = router_watch(router, calls_fd, EVENT_SOCKET);
	if (!err)
		err = relay_listen(router, options->address);
	petal_store(&counts->start_errno, (uint32_t)-err, PETAL_RELAXED);
	if (!err)
		petal_add(&counts->starts, 1, PETAL_RELAXED);
	/* Each step ends after a tick at the latest. petald watches the count. */
	while (!err) {
		petal_add(&counts->turns, 1, PETAL_RELAXED);
		err = petal_router_step(router, PETAL_CLOCK_NEVER);
	}
	petal_router_close(router);
	return err;
}
