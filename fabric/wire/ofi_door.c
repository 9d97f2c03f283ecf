/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Accepts and makes calls, if the provider has no connections. ofi_rdm.h shows
 * what the two nodes say to each other.
 *
 * A caller is a guest until its whole request has come. The number of guests
 * and their time are limited, as fabric/wire/gate.h does for tcp. If the token
 * is not valid, the guest gets no answer. If it is valid, the guest's socket
 * becomes the control socket of a new link.
 */
#include "fabric/wire/ofi_rdm.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "shm/clock.h"
#include "shm/error.h"

/*
 * How long the user of the wire may sleep while two endpoints meet, and while a
 * provider has no descriptors. ofi_rxm connects endpoints only when it is asked
 * again some ms later, and its descriptor does not tell when.
 */
#define DOOR_TRY_NS PETAL_MS(5)
#define DOOR_POLL_NS PETAL_US(200)

static socklen_t address_size(const struct sockaddr *address)
{
	return address->sa_family == AF_INET6 ? sizeof(struct sockaddr_in6)
					      : sizeof(struct sockaddr_in);
}

/* Messages must not wait for more bytes. An error only makes them slower. */
static void send_at_once(int fd)
{
	const int on = 1;

	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
}

/* The door. */

static int door_listen(struct wire_door *door, const struct sockaddr *address)
{
	socklen_t size = sizeof(door->listen);
	const int on = 1;

	door->fd = socket(address->sa_family,
			  SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (door->fd < 0 ||
	    setsockopt(door->fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) <
		    0 ||
	    bind(door->fd, address, address_size(address)) < 0 ||
	    listen(door->fd, SOMAXCONN) < 0 ||
	    getsockname(door->fd, (struct sockaddr *)&door->listen, &size) < 0)
		return -errno;
	return 0;
}

int wire_door_open(struct petal_wire *wire, const struct sockaddr *address)
{
	struct wire_door *door = calloc(1, sizeof(*door));
	int err;

	if (door == NULL)
		return -ENOMEM;
	wire->door = door;
	err = door_listen(door, address);
	if (err < 0)
		return err;
	wire_address_format((struct sockaddr *)&door->listen, wire->address,
			    sizeof(wire->address));
	return wire_watch(wire, door->fd, NULL);
}

void wire_door_close(struct petal_wire *wire)
{
	struct wire_door *door = wire->door;

	if (door == NULL)
		return;
	for (unsigned i = 0; i < door->count; i++)
		close(door->guests[i].fd);
	if (door->fd >= 0)
		close(door->fd);
	free(door);
	wire->door = NULL;
}

uint64_t wire_door_deadline_ns(const struct petal_wire *wire)
{
	uint64_t deadline_ns = UINT64_MAX;

	for (unsigned i = 0; i < wire->door->count; i++) {
		uint64_t end_ns = wire->door->guests[i].since_ns + WIRE_GATE_NS;

		if (end_ns < deadline_ns)
			deadline_ns = end_ns;
	}
	return deadline_ns;
}

static bool is_coming(const struct wire_link *link)
{
	return link->state == WIRE_CALLING || link->state == WIRE_ANSWERING;
}

uint64_t wire_door_nap_ns(const struct petal_wire *wire)
{
	if (wire->door == NULL || wire->link_count == 0)
		return UINT64_MAX;
	if (!wire->wakes)
		return DOOR_POLL_NS;
	for (unsigned i = 0; i < wire->link_count; i++) {
		const struct wire_link *link = wire->links[i];

		if (link != NULL && is_coming(link) &&
		    (link->rdm->stage == WIRE_TRIES ||
		     link->rdm->stage == WIRE_WAITS))
			return DOOR_TRY_NS;
	}
	return UINT64_MAX;
}

/* Guests. */

/*
 * Takes a guest from the list. Its socket stays in the wire's epoll, because a
 * child process may have a copy of it. So it is removed there.
 */
static void guest_leave(struct petal_wire *wire, struct wire_guest *guest)
{
	struct wire_door *door = wire->door;

	if (guest->fd >= 0) {
		epoll_ctl(wire->epoll_fd, EPOLL_CTL_DEL, guest->fd, NULL);
		shutdown(guest->fd, SHUT_RDWR);
		close(guest->fd);
	}
	*guest = door->guests[--door->count];
}

/* Makes the guest's socket the control socket of a link. */
static void guest_enter(struct wire_guest *guest, struct wire_link *link)
{
	struct epoll_event event = { .events = EPOLLIN, .data.ptr = link };

	link->rdm->sock_fd = guest->fd;
	guest->fd = -1;
	send_at_once(link->rdm->sock_fd);
	epoll_ctl(link->wire->epoll_fd, EPOLL_CTL_MOD, link->rdm->sock_fd,
		  &event);
}

static int link_reply(struct wire_link *link,
		      const struct wire_request *request)
{
	struct petal_wire *wire = link->wire;
	struct wire_reply reply = { .name = link->rdm->own };
	int err = wire_rdm_meet(link, &request->name);

	petal_keyring_answer_make(&wire->keyring, wire->cluster, wire->node,
				  request->token, reply.answer);
	link->rdm->stage = WIRE_WAITS;
	return err == 0 ? wire_rdm_say(link, &reply, sizeof(reply)) : err;
}

/*
 * This node calls the same peer, and its own call counts. The peer has to know
 * that, or it would take the end of the socket for a refusal.
 */
static void guest_refuse_crossing(const struct petal_wire *wire,
				  const struct wire_guest *guest)
{
	struct wire_reply reply = { 0 };

	petal_keyring_answer_make(&wire->keyring, wire->cluster, wire->node,
				  guest->request.token, reply.answer);
	send(guest->fd, &reply, sizeof(reply), MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void guest_admit(struct petal_wire *wire, struct wire_guest *guest,
			uint32_t peer)
{
	bool has_tls = guest->request.name.version == WIRE_NAME_VERSION_TLS;
	struct wire_link *link;
	int err;

	if (wire_tls_judge(wire, peer, has_tls) != 0)
		return;
	if (has_tls)
		guest->request.name.version = WIRE_NAME_VERSION;
	err = wire_cm_may_answer(wire, peer);
	if (err != 0) {
		guest_refuse_crossing(wire, guest);
		return;
	}
	err = wire_link_open(wire, peer, WIRE_ANSWERING, has_tls, NULL, &link);
	if (err != 0) {
		wire->counters.refused_resources++;
		return;
	}
	wire_cm_admit(link);
	guest_enter(guest, link);
	err = has_tls ? wire_tls_open(link, guest->request.token) : 0;
	if (err == 0)
		err = link_reply(link, &guest->request);
	if (err != 0)
		wire_link_end(link, wire_cm_status(link, -err));
}

/*
 * Reads a request. Returns whether the guest stays in the list. Nothing of the
 * request is used before its token was checked.
 */
static bool guest_hear(struct petal_wire *wire, struct wire_guest *guest)
{
	size_t rest = sizeof(guest->request) - guest->got;
	ssize_t got = recv(guest->fd, (uint8_t *)&guest->request + guest->got,
			   rest, MSG_DONTWAIT);
	uint32_t peer = 0;
	int err;

	if (got < 0)
		return errno == EAGAIN || errno == EINTR;
	guest->got += (size_t)got;
	if (guest->got < sizeof(guest->request))
		return got > 0;
	err = wire_cm_judge(wire, guest->request.token,
			    sizeof(guest->request.token), &peer);
	if (err == 0)
		guest_admit(wire, guest, peer);
	else if (err == -PETAL_EAUTH)
		wire_address_format((struct sockaddr *)&guest->from,
				    wire->stranger, sizeof(wire->stranger));
	return false;
}

/* Makes room for a guest. The oldest one leaves. */
static void door_make_room(struct petal_wire *wire)
{
	struct wire_door *door = wire->door;
	struct wire_guest *oldest = &door->guests[0];

	if (door->count < WIRE_GATE_MAX)
		return;
	for (unsigned i = 1; i < door->count; i++) {
		if (door->guests[i].since_ns < oldest->since_ns)
			oldest = &door->guests[i];
	}
	guest_leave(wire, oldest);
	wire->counters.halfopen_evicted++;
}

/* Accepts one caller. Returns whether there was one. */
static bool door_accept(struct petal_wire *wire, uint64_t now_ns)
{
	struct wire_door *door = wire->door;
	struct wire_guest *guest;
	struct sockaddr_storage from = { 0 };
	socklen_t size = sizeof(from);
	int fd = accept4(door->fd, (struct sockaddr *)&from, &size,
			 SOCK_NONBLOCK | SOCK_CLOEXEC);

	if (fd < 0)
		return false;
	if (wire_watch(wire, fd, NULL) != 0) {
		close(fd);
		return true;
	}
	door_make_room(wire);
	guest = &door->guests[door->count++];
	memset(guest, 0, sizeof(*guest));
	guest->fd = fd;
	guest->since_ns = now_ns;
	guest->from = from;
	if (!guest_hear(wire, guest))
		guest_leave(wire, guest);
	return true;
}

bool wire_door_step(struct petal_wire *wire, uint64_t now_ns)
{
	struct wire_door *door = wire->door;
	unsigned calls = 0;

	for (unsigned i = 0; i < door->count;) {
		struct wire_guest *guest = &door->guests[i];

		if (!guest_hear(wire, guest)) {
			guest_leave(wire, guest);
		} else if (now_ns - guest->since_ns >= WIRE_GATE_NS) {
			guest_leave(wire, guest);
			wire->counters.halfopen_expired++;
		} else {
			i++;
		}
	}
	while (calls < WIRE_CM_BATCH && door_accept(wire, now_ns))
		calls++;
	return calls == WIRE_CM_BATCH;
}

/* Calls. */

static bool is_bound_to(int fd, const struct sockaddr_storage *address)
{
	struct sockaddr_storage own = { 0 };
	socklen_t size = sizeof(own);
	char ours[64], theirs[64];

	if (getsockname(fd, (struct sockaddr *)&own, &size) < 0)
		return false;
	wire_address_format((struct sockaddr *)&own, ours, sizeof(ours));
	wire_address_format((const struct sockaddr *)address, theirs,
			    sizeof(theirs));
	return strcmp(ours, theirs) == 0;
}

/*
 * Connects from the address at which this node listens, because a host with two
 * adapters in one network might use the other one.
 */
static int link_dial(struct wire_link *link,
		     const struct sockaddr_storage *address, socklen_t size)
{
	struct petal_wire *wire = link->wire;
	struct sockaddr_storage own = wire->door->listen;
	struct epoll_event event = { .events = EPOLLOUT, .data.ptr = link };
	int fd = socket(address->ss_family,
			SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return -errno;
	link->rdm->sock_fd = fd;
	send_at_once(fd);
	if (own.ss_family == AF_INET6)
		((struct sockaddr_in6 *)&own)->sin6_port = 0;
	else
		((struct sockaddr_in *)&own)->sin_port = 0;
	if (own.ss_family == address->ss_family &&
	    bind(fd, (struct sockaddr *)&own,
		 address_size((struct sockaddr *)&own)) < 0)
		return -errno;
	/* The peer's port was free, so nobody listens. TCP would connect this socket to itself. */
	if (is_bound_to(fd, address))
		return -ECONNREFUSED;
	if (connect(fd, (const struct sockaddr *)address, size) < 0 &&
	    errno != EINPROGRESS)
		return -errno;
	if (epoll_ctl(wire->epoll_fd, EPOLL_CTL_ADD, fd, &event) < 0)
		return -errno;
	return 0;
}

int wire_door_call(struct petal_wire *wire, uint32_t peer,
		   const struct sockaddr_storage *address, socklen_t size)
{
	struct wire_link *link;
	int err = wire_link_open(wire, peer, WIRE_CALLING,
				 wire_calls_with_tls(wire), NULL, &link);

	if (err != 0)
		return err;
	wire->coming[peer] = link;
	link->announce = true;
	err = link_dial(link, address, size);
	/*
	 * An error that is known at once is reported by a DOWN, like a later
	 * one.
	 */
	if (err != 0)
		wire_link_end(link, wire_cm_status(link, -err));
	return 0;
}

/*
 * Opens the endpoint, and sends the request, as soon as the control socket is
 * connected.
 */
static void shake_dialled(struct wire_link *link)
{
	struct wire_rdm *rdm = link->rdm;
	struct epoll_event event = { .events = EPOLLIN, .data.ptr = link };
	struct wire_request request = { 0 };
	struct sockaddr_storage peer;
	socklen_t peer_size = sizeof(peer);
	socklen_t size = sizeof(int);
	int err = 0;

	getsockopt(rdm->sock_fd, SOL_SOCKET, SO_ERROR, &err, &size);
	if (err == 0 &&
	    getpeername(rdm->sock_fd, (struct sockaddr *)&peer, &peer_size) < 0)
		return;
	if (err == 0)
		err = -wire_rdm_open_endpoint(link);
	if (err == 0) {
		wire_link_give_time(link);
		err = -wire_cm_token(link);
	}
	if (err == 0) {
		request.name = rdm->own;
		if (link->sealed != NULL)
			request.name.version = WIRE_NAME_VERSION_TLS;
		memcpy(request.token, link->token, sizeof(request.token));
		err = -wire_rdm_say(link, &request, sizeof(request));
	}
	if (err != 0) {
		wire_link_end(link, wire_cm_status(link, err));
		return;
	}
	epoll_ctl(link->wire->epoll_fd, EPOLL_CTL_MOD, rdm->sock_fd, &event);
	rdm->stage = WIRE_ASKS;
}

/* Checks the answer as soon as it has come, and then takes the whole reply. */
static void shake_replied(struct wire_link *link)
{
	const struct petal_wire *wire = link->wire;
	struct wire_rdm *rdm = link->rdm;
	struct wire_reply reply;
	int err;

	if (rdm->in_end < sizeof(reply.answer))
		return;
	err = petal_keyring_answer_check(&wire->keyring, wire->cluster,
					 wire_link_called(link), link->token,
					 rdm->in);
	if (err != 0) {
		wire_link_end(link, err);
		return;
	}
	if (rdm->in_end < sizeof(reply))
		return;
	memcpy(&reply, rdm->in, sizeof(reply));
	rdm->in_at = sizeof(reply);
	if (reply.name.length == 0) {
		rdm->stage = WIRE_YIELDS;
		wire_rdm_hang_up(link);
		return;
	}
	rdm->stage = WIRE_TRIES;
	err = wire_rdm_meet(link, &reply.name);
	if (err != 0)
		wire_link_end(link, err);
}

/*
 * Writes the word, and waits for its completion. The called node does that
 * last, so the link is ready then.
 */
static void shake_try(struct wire_link *link)
{
	struct wire_rdm *rdm = link->rdm;
	int err;

	if (rdm->posted == 0) {
		err = wire_rdm_try(link);
		if (err != 0 && err != -FI_EAGAIN)
			wire_link_end(link, wire_cm_status(link, -err));
		return;
	}
	wire_rdm_settle(link);
	if (rdm->ended == 0)
		return;
	wire_rdm_say_ready(link);
	if (link->ours)
		rdm->stage = WIRE_WAITS;
	else
		wire_link_ready(link);
}

static void shake_waited(struct wire_link *link)
{
	struct wire_frame_head head;

	if (wire_rdm_next(link, &head) == NULL)
		return;
	if (head.kind != WIRE_FRAME_READY)
		wire_link_end(link, -EPROTO);
	else if (link->ours)
		wire_link_ready(link);
	else
		link->rdm->stage = WIRE_TRIES;
}

void wire_door_shake(struct wire_link *link, bool is_ready)
{
	struct wire_rdm *rdm = link->rdm;

	if (rdm->stage == WIRE_DIALS) {
		if (is_ready)
			shake_dialled(link);
		return;
	}
	wire_rdm_collect(link);
	wire_rdm_hear(link);
	if (is_coming(link) && rdm->stage == WIRE_ASKS)
		shake_replied(link);
	if (is_coming(link) && rdm->stage == WIRE_WAITS)
		shake_waited(link);
	if (is_coming(link) && rdm->stage == WIRE_TRIES)
		shake_try(link);
	if (is_coming(link) && rdm->stage != WIRE_YIELDS && rdm->is_over)
		wire_link_end(link, wire_cm_status(link, ECONNRESET));
}
