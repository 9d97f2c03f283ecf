/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sockets. A Unix socket delivers packets and descriptors at once.
 *
 * TCP delivers bytes late, in pieces, and within a window. It has the timers of Linux 6.1 that
 * decide when a program learns of a dead peer: retransmission with backoff, keepalive, and
 * TCP_USER_TIMEOUT. One event stands for a segment and its acknowledgement.
 */
#include "tests/sim/clients/os.h"

#include <arpa/inet.h>
#include <linux/tcp.h>
#include <netdb.h>
#include <sys/queue.h>
#include <sys/un.h>

#include "shm/kernel/packet.h"

#define NETWORK 0x0a000000u
#define BUFFER_BYTES 65536u
#define RTO_NS PETAL_MS(200)
#define RTO_SYN_NS PETAL_S(1)
#define RTO_MAX_NS PETAL_S(120)
#define GIVE_UP_NS PETAL_S(924)

struct packet {
	STAILQ_ENTRY(packet) link;
	unsigned fd_count;
	int segments[PETAL_PACKET_FDS_MAX];
	struct os_file *files[PETAL_PACKET_FDS_MAX]; /* NULL: a segment */
	size_t length;
	uint8_t bytes[];
};

struct buffer {
	uint8_t *at;
	size_t length;
};

struct socket {
	struct os_file file;
	enum { FRESH, LISTENING, CONNECTING, CONNECTED, BROKEN } state;
	bool is_tcp;
	bool has_end; /* nothing more will arrive */
	int error;
	struct socket *peer;
	STAILQ_HEAD(, socket) backlog;
	STAILQ_ENTRY(socket) link;
	STAILQ_HEAD(, packet) packets;
	/* TCP. */
	struct os_host *to;
	struct buffer in, out;
	bool is_closing, ends_by_reset;
	uint64_t transmission; /* the number of the event that counts */
	uint64_t unacked_ns; /* since when a segment is in flight; 0: none is */
	uint64_t rto_ns, heard_ns, sent_ns;
	uint32_t segments;   /* received */
	uint8_t retransmits; /* of data, or probes of a closed window */
	bool keeps_alive;
	uint64_t idle_ns, interval_ns, probes_max, probes, user_timeout_ns;
};

uint64_t os_latency_ns = PETAL_US(200);

static SIM_LIST(struct socket *) connections;

static void append(struct buffer *buffer, const void *bytes, size_t length)
{
	buffer->at = reallocarray(buffer->at, buffer->length + length, 1);
	if (buffer->at == NULL)
		abort();
	memcpy(buffer->at + buffer->length, bytes, length);
	buffer->length += length;
}

static void consume(struct buffer *buffer, size_t length)
{
	buffer->length -= length;
	memmove(buffer->at, buffer->at + length, buffer->length);
}

static uint64_t least(uint64_t one, uint64_t other)
{
	return one < other ? one : other;
}

static uint32_t poll_socket(const struct os_file *file)
{
	const struct socket *s = (const struct socket *)file;
	uint32_t events = s->error != 0 ? EPOLLERR : 0;

	if (s->state == BROKEN)
		return events | EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLHUP;
	if (s->has_end)
		events |= EPOLLIN | EPOLLRDHUP;
	if (s->in.length > 0 || !STAILQ_EMPTY(&s->packets) ||
	    !STAILQ_EMPTY(&s->backlog))
		events |= EPOLLIN;
	if (s->state == CONNECTED && s->out.length < BUFFER_BYTES / 2)
		events |= EPOLLOUT;
	return events;
}

static struct socket *own(int fd)
{
	struct os_file *file = os_file_of(os_self(), fd);

	assert_true(file->poll == poll_socket);
	return (struct socket *)file;
}

static void break_off(struct socket *s, int error)
{
	if (s->state == BROKEN)
		return;
	s->state = BROKEN;
	s->has_end = true;
	s->error = error == ECONNRESET && s->to->is_proxied ? 0 : error;
	os_file_changed(&s->file);
}

static void close_socket(struct os_file *file);

static struct socket *open_socket(struct os_host *host, bool is_tcp)
{
	struct socket *s = os_file_open(host, sizeof(*s), poll_socket);

	s->file.close = close_socket;
	s->is_tcp = is_tcp;
	s->idle_ns = PETAL_S(7200);
	s->interval_ns = PETAL_S(75);
	s->probes_max = 9;
	STAILQ_INIT(&s->backlog);
	STAILQ_INIT(&s->packets);
	return s;
}

static void make_peer(struct socket *s, struct os_host *host)
{
	s->peer = open_socket(host, s->is_tcp);
	s->peer->peer = s;
	s->peer->to = s->file.host;
	s->state = s->peer->state = CONNECTED;
}

static void join_backlog(struct socket *s, struct os_file *listener)
{
	make_peer(s, listener->host);
	STAILQ_INSERT_TAIL(&((struct socket *)listener)->backlog, s->peer,
			   link);
	os_file_changed(listener);
}

/* TCP. */

bool os_passes(const struct os_host *from, const struct os_host *to)
{
	if (from->is_off || to->is_off)
		return false;
	return from == to ||
	       !(from->is_unplugged || to->is_unplugged ||
		 from->drops[to->id] > 0 ||
		 (from->id <= SIM_NODES && to->id <= SIM_NODES &&
		  petal_link_is_cut(sim_current->links[from->id][to->id])));
}

/* Whether the packets of a socket reach the other host. Only callers have a process. */
static bool arrives(const struct socket *s)
{
	return os_passes(s->file.host, s->to) &&
	       !(s->file.process != NULL && s->file.host != s->to &&
		 s->to->is_firewalled);
}

static void hear(struct socket *s)
{
	s->heard_ns = os_now_ns();
	s->probes = 0;
	s->segments++;
}

static bool send_segment(struct socket *s);

/* Sends a segment with @length bytes, and returns whether an answer comes. */
static bool exchange(struct socket *s, size_t length)
{
	struct socket *peer = s->peer;
	bool returns = arrives(peer);

	if (!arrives(s))
		return false;
	if (peer->state == BROKEN || (length > 0 && peer->file.users == 0)) {
		/* The reset follows the bytes that are in flight. */
		while (peer->state == CONNECTED && s->file.users != 0 &&
		       peer->out.length > 0 && peer->rto_ns == RTO_NS &&
		       send_segment(peer))
			continue;
		break_off(peer, 0);
		if (returns)
			break_off(s, s->has_end ? EPIPE : ECONNRESET);
		return returns;
	}
	if (length > 0) {
		append(&peer->in, s->out.at, length);
		consume(&s->out, length);
		s->sent_ns = os_now_ns();
	}
	peer->has_end = s->is_closing && s->out.length == 0;
	/* A probe lies outside the window, so it does not count as an acknowledgement. */
	peer->segments++;
	if (length > 0 || peer->has_end) {
		hear(peer);
		os_file_changed(&peer->file);
	}
	if (returns) {
		hear(s);
		s->retransmits = 0;
	}
	return returns;
}

static void keep_alive(void *arg, const void *bytes, size_t length)
{
	struct socket *s = arg;
	uint64_t silent_ns = os_now_ns() - s->heard_ns,
		 next_ns = s->interval_ns;

	(void)bytes;
	(void)length;
	if (s->state != CONNECTED || s->file.users == 0)
		return;
	if (!s->keeps_alive || s->unacked_ns != 0)
		next_ns = PETAL_S(1);
	else if (silent_ns < s->idle_ns)
		next_ns = s->idle_ns - silent_ns;
	else if (s->user_timeout_ns != 0
			 ? s->probes > 0 && silent_ns >= s->user_timeout_ns
			 : s->probes >= s->probes_max)
		break_off(s, ETIMEDOUT);
	else if (!exchange(s, 0))
		s->probes++;
	sim_after(sim_current, next_ns, keep_alive, s, 0);
}

static bool shake_hands(struct socket *s)
{
	if (!arrives(s) || !os_passes(s->to, s->file.host))
		return false;
	if (s->to->tcp_listener == NULL) {
		break_off(s, ECONNREFUSED);
		return true;
	}
	join_backlog(s, s->to->tcp_listener);
	*SIM_PUSH(connections) = s;
	hear(s);
	hear(s->peer);
	sim_after(sim_current, PETAL_S(1), keep_alive, s, 0);
	sim_after(sim_current, PETAL_S(1), keep_alive, s->peer, 0);
	return true;
}

static size_t window_of(const struct socket *s)
{
	size_t bytes = s->file.host->window_bytes != 0
			       ? s->file.host->window_bytes
			       : BUFFER_BYTES;

	return bytes - least(bytes, s->in.length);
}

/* A closed window is no progress, also for TCP_USER_TIMEOUT. */
static bool send_segment(struct socket *s)
{
	size_t length = least(s->out.length, window_of(s->peer));

	if (s->file.host->is_mute)
		length = 0;
	if (length > 1 && os_dice(16) == 0)
		length = 1 + os_dice(length);
	return exchange(s, length) && (length > 0 || s->out.length == 0);
}

static void transmit(void *arg, const void *bytes, size_t length);

static void transmit_soon(struct socket *s)
{
	s->unacked_ns = os_now_ns();
	s->rto_ns = s->state == CONNECTING ? RTO_SYN_NS : RTO_NS;
	sim_after(sim_current, PETAL_US(50) + os_dice(os_latency_ns), transmit,
		  s, ++s->transmission);
}

static void transmit(void *arg, const void *bytes, size_t length)
{
	struct socket *s = arg;
	uint64_t end_ns =
		s->unacked_ns +
		(s->user_timeout_ns != 0 ? s->user_timeout_ns : GIVE_UP_NS);

	(void)length;
	if (s->state == BROKEN || s->transmission != sim_word(bytes))
		return;
	s->retransmits += s->rto_ns > RTO_NS && s->state == CONNECTED;
	if (os_now_ns() >= end_ns) {
		break_off(s, ETIMEDOUT);
	} else if (s->state == CONNECTING ? shake_hands(s) : send_segment(s)) {
		s->unacked_ns = 0;
		if (s->out.length > 0)
			transmit_soon(s);
		os_notice(s->file.host);
	} else {
		sim_after(sim_current, least(s->rto_ns, end_ns - os_now_ns()),
			  transmit, s, s->transmission);
		s->rto_ns = least(2 * s->rto_ns, RTO_MAX_NS);
	}
}

void os_reset(struct os_host *host)
{
	for (size_t i = 0; i < connections.count; i++) {
		struct socket *s = connections.at[i];

		if (s->file.host == host || s->to == host) {
			break_off(s, ECONNRESET);
			break_off(s->peer, ECONNRESET);
		}
	}
}

/* A socket with unread bytes ends by a reset, which is sent only once. */
static void close_tcp(struct socket *s)
{
	if (s->in.length == 0 && !s->ends_by_reset && !s->file.host->is_off) {
		s->is_closing = true;
		if (s->unacked_ns == 0)
			transmit_soon(s);
		return;
	}
	if (s->out.length > 0)
		send_segment(s);
	break_off(s, 0);
	if (arrives(s))
		break_off(s->peer, ECONNRESET);
}

/* Packets. */

static void drop_packet(struct socket *s, unsigned kept)
{
	struct packet *packet = STAILQ_FIRST(&s->packets);

	STAILQ_REMOVE_HEAD(&s->packets, link);
	for (unsigned i = kept; i < packet->fd_count; i++) {
		if (packet->files[i] != NULL)
			os_file_drop(packet->files[i]);
		else
			sim_segment_drop(packet->segments[i]);
	}
	free(packet);
}

OS_WRAP(int, petal_packet_send, int fd, const void *bytes, size_t length,
	const int *fds, unsigned fd_count, int flags)
{
	struct socket *s = own(fd);
	struct packet *packet;

	(void)flags;
	if (s->state != CONNECTED || s->peer->has_end)
		return -EPIPE;
	packet = os_zeros(sizeof(*packet) + length);
	packet->length = length;
	packet->fd_count = fd_count;
	memcpy(packet->bytes, bytes, length);
	for (unsigned i = 0; i < fd_count; i++) {
		if (fds[i] < OS_FD_FIRST) {
			packet->segments[i] = fds[i];
			sim_segment_hold(fds[i]);
		} else {
			packet->files[i] = os_file_of(os_self(), fds[i]);
			packet->files[i]->users++;
		}
	}
	STAILQ_INSERT_TAIL(&s->peer->packets, packet, link);
	os_file_changed(&s->peer->file);
	return 0;
}

OS_WRAP(ssize_t, petal_packet_receive, int fd, void *bytes, size_t size,
	int *ret_fds, unsigned fd_max, int flags)
{
	struct socket *s = own(fd);
	const struct packet *packet = STAILQ_FIRST(&s->packets);

	(void)flags;
	for (unsigned i = 0; i < fd_max; i++)
		ret_fds[i] = -1;
	if (packet == NULL)
		return s->has_end ? 0 : -EAGAIN;
	for (unsigned i = 0; i < fd_max && i < packet->fd_count; i++)
		ret_fds[i] = packet->files[i] != NULL
				     ? os_install(packet->files[i])
				     : packet->segments[i];
	assert_true(packet->length <= size);
	size = packet->length;
	memcpy(bytes, packet->bytes, size);
	drop_packet(s, fd_max);
	return (ssize_t)size;
}

OS_WRAP(int, petal_peer_watch_socket, int fd, struct petal_peer *ret_peer)
{
	struct os_process *process = own(fd)->peer->file.process;

	*ret_peer = (struct petal_peer){ .id.pid = (uint32_t)process->pid,
					 .fd = os_pidfd(process) };
	return 0;
}

/* System calls. */

static struct os_file **listener_of(const struct socket *s)
{
	return s->is_tcp ? &s->file.host->tcp_listener
			 : &s->file.host->unix_listener;
}

static void close_socket(struct os_file *file)
{
	struct socket *s = (struct socket *)file;

	if (s->state == LISTENING)
		*listener_of(s) = NULL;
	for (struct socket *one = STAILQ_FIRST(&s->backlog); one != NULL;
	     one = STAILQ_NEXT(one, link))
		os_file_drop(&one->file);
	while (!STAILQ_EMPTY(&s->packets))
		drop_packet(s, 0);
	if (s->state == CONNECTED && s->is_tcp)
		close_tcp(s);
	else
		break_off(s->state == CONNECTED ? s->peer : s, 0);
}

OS_WRAP(int, socket, int family, int type, int protocol)
{
	struct socket *s = open_socket(os_self()->host, family != AF_UNIX);

	(void)type;
	(void)protocol;
	s->file.process = os_self();
	return os_install(&s->file);
}

OS_WRAP(int, socketpair, int family, int type, int protocol, int ret_fds[2])
{
	ret_fds[0] = __wrap_socket(family, type, protocol);
	make_peer(own(ret_fds[0]), os_self()->host);
	ret_fds[1] = os_install(&own(ret_fds[0])->peer->file);
	return 0;
}

/* A host has one listener of each kind. */
OS_WRAP(int, bind, int fd, const struct sockaddr *address, socklen_t length)
{
	(void)address;
	(void)length;
	return *listener_of(own(fd)) != NULL ? os_fail(EADDRINUSE) : 0;
}

OS_WRAP(int, listen, int fd, int backlog)
{
	(void)backlog;
	own(fd)->state = LISTENING;
	*listener_of(own(fd)) = &own(fd)->file;
	return 0;
}

OS_WRAP(int, connect, int fd, const struct sockaddr_in *to, socklen_t length)
{
	struct socket *s = own(fd);

	(void)length;
	if (!s->is_tcp) {
		if (*listener_of(s) == NULL)
			return os_fail(ECONNREFUSED);
		join_backlog(s, *listener_of(s));
		return 0;
	}
	assert_in_range(ntohl(to->sin_addr.s_addr) - NETWORK, 1, SIM_NODES);
	assert_int_equal(ntohs(to->sin_port), OS_PORT);
	s->to = os_host(ntohl(to->sin_addr.s_addr) - NETWORK);
	s->state = CONNECTING;
	transmit_soon(s);
	return os_fail(EINPROGRESS);
}

static struct sockaddr_in address_of(uint32_t host, uint16_t port)
{
	return (struct sockaddr_in){ .sin_family = AF_INET,
				     .sin_port = htons(port),
				     .sin_addr.s_addr = htonl(NETWORK + host) };
}

OS_WRAP(int, getpeername, int fd, struct sockaddr_in *ret_address,
	socklen_t *length)
{
	if (own(fd)->state != CONNECTED)
		return os_fail(ENOTCONN);
	*ret_address = address_of(own(fd)->to->id, OS_PORT);
	*length = sizeof(*ret_address);
	return 0;
}

OS_WRAP(int, getsockname, int fd, struct sockaddr_in *ret_address,
	socklen_t *length)
{
	const struct os_host *host = own(fd)->file.host;

	*ret_address = address_of(host->id, OS_PORT + host->is_proxied);
	*length = sizeof(*ret_address);
	return 0;
}

OS_WRAP(int, accept4, int fd, struct sockaddr_in *ret_address,
	socklen_t *length, int flags)
{
	struct socket *s = STAILQ_FIRST(&own(fd)->backlog);

	(void)flags;
	if (s == NULL)
		return os_fail(EAGAIN);
	STAILQ_REMOVE_HEAD(&own(fd)->backlog, link);
	if (ret_address != NULL) {
		*ret_address = address_of(s->to->id, 0);
		*length = sizeof(*ret_address);
	}
	return os_install(&s->file);
}

OS_WRAP(int, shutdown, int fd, int how)
{
	assert_true(how == SHUT_RD && !own(fd)->is_tcp);
	own(fd)->has_end = true;
	return 0;
}

OS_WRAP(int, setsockopt, int fd, int level, int name, const int *value,
	socklen_t length)
{
	struct socket *s = own(fd);

	(void)length;
	if (level == SOL_SOCKET && name == SO_KEEPALIVE)
		s->keeps_alive = *value != 0;
	else if (level == SOL_SOCKET && name == SO_LINGER)
		s->ends_by_reset = value[0] != 0 && value[1] == 0;
	else if (level == IPPROTO_TCP && name == TCP_KEEPIDLE)
		s->idle_ns = PETAL_S(*value);
	else if (level == IPPROTO_TCP && name == TCP_KEEPINTVL)
		s->interval_ns = PETAL_S(*value);
	else if (level == IPPROTO_TCP && name == TCP_KEEPCNT)
		s->probes_max = (uint64_t)*value;
	else if (level == IPPROTO_TCP && name == TCP_USER_TIMEOUT)
		s->user_timeout_ns = PETAL_MS(*value);
	return 0;
}

static int take_error(struct socket *s, int otherwise)
{
	int error = s->error;

	s->error = 0;
	return error != 0 ? error : otherwise;
}

OS_WRAP(int, getsockopt, int fd, int level, int name, void *ret_value,
	socklen_t *length)
{
	struct socket *s = own(fd);

	if (level == IPPROTO_TCP && name == TCP_INFO) {
		*(struct tcp_info *)ret_value = (struct tcp_info){
			.tcpi_retransmits = s->retransmits,
			.tcpi_segs_in = s->segments,
			.tcpi_notsent_bytes = window_of(s->peer) == 0
						      ? (uint32_t)s->out.length
						      : 0,
			.tcpi_last_data_sent =
				(os_now_ns() - s->sent_ns) / PETAL_MS(1),
			.tcpi_probes = (uint8_t)s->probes,
			.tcpi_last_ack_recv =
				(os_now_ns() - s->heard_ns) / PETAL_MS(1),
		};
		return 0;
	}
	assert_true(level == SOL_SOCKET && name == SO_ERROR);
	*(int *)ret_value = take_error(s, 0);
	*length = sizeof(int);
	return 0;
}

OS_WRAP(ssize_t, send, int fd, const void *bytes, size_t length, int flags)
{
	struct socket *s = own(fd);

	if (!s->is_tcp)
		return __wrap_petal_packet_send(fd, bytes, length, NULL, 0,
						flags) < 0
			       ? os_fail(EPIPE)
			       : (ssize_t)length;
	if (s->state == BROKEN)
		return os_fail(take_error(s, EPIPE));
	length = least(length, BUFFER_BYTES - s->out.length);
	if (s->state != CONNECTED || length == 0)
		return os_fail(EAGAIN);
	append(&s->out, bytes, length);
	if (s->unacked_ns == 0)
		transmit_soon(s);
	return (ssize_t)length;
}

OS_WRAP(ssize_t, recv, int fd, void *bytes, size_t size, int flags)
{
	struct socket *s = own(fd);
	ssize_t got;

	if (!s->is_tcp) {
		got = __wrap_petal_packet_receive(fd, bytes, size, NULL, 0, 0);
		return got < 0 ? os_fail((int)-got) : got;
	}
	if (s->in.length == 0)
		return s->has_end && s->error == 0
			       ? 0
			       : os_fail(take_error(s, EAGAIN));
	size = least(size, s->in.length);
	memcpy(bytes, s->in.at, size);
	if ((flags & MSG_PEEK) != 0)
		return (ssize_t)size;
	if (window_of(s) == 0 && arrives(s))
		transmit_soon(s->peer);
	consume(&s->in, size);
	return (ssize_t)size;
}

/* DNS. Each host sees the addresses of OS_NAME in an order of its own. */

OS_WRAP(int, getaddrinfo, const char *name, const char *port,
	const struct addrinfo *hints, struct addrinfo **ret_list)
{
	struct in_addr number;
	bool is_name = inet_pton(AF_INET, name, &number) != 1;
	unsigned count = is_name ? sim_current->options.nodes : 1;
	struct {
		struct addrinfo info;
		struct sockaddr_in address;
	} *list;

	if (is_name && ((hints->ai_flags & AI_NUMERICHOST) != 0 ||
			strcmp(name, OS_NAME) != 0))
		return EAI_NONAME;
	if (is_name)
		os_sleep(2 * os_dice(os_latency_ns));
	list = os_zeros(count * sizeof(*list));
	for (unsigned i = 0; i < count; i++) {
		list[i].address = address_of(
			is_name ? 1 + (os_self()->host->id + i) % count
				: ntohl(number.s_addr) - NETWORK,
			port == NULL ? 0 : (uint16_t)strtoul(port, NULL, 10));
		list[i].info = (struct addrinfo){
			.ai_family = AF_INET,
			.ai_socktype = SOCK_STREAM,
			.ai_addrlen = sizeof(list[i].address),
			.ai_addr = (struct sockaddr *)&list[i].address,
			.ai_next = i + 1 < count ? &list[i + 1].info : NULL,
		};
	}
	*ret_list = &list->info;
	return 0;
}

OS_WRAP(void, freeaddrinfo, struct addrinfo *list)
{
	free(list);
}
