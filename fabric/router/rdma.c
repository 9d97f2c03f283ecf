/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The streams of a router with the same local address share a hub, which has
 * the wire. The first poll() of each step does the work of the whole hub:
 *
 *    take the wire's events; flush each tunnel; arm the wire before a sleep
 *
 * A stream lives until the router has closed it and its connection has ended,
 * in either order. So a closed stream still delivers its last bytes, and the
 * router can still read what came before the end of a connection. Its memory
 * stays until the wire's thread has closed the endpoint.
 */
#include "fabric/router/rdma.h"

#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <sodium.h>

#include "fabric/router.h"
#include "fabric/router/parts.h"
#include "fabric/router/tunnel.h"
#include "fabric/wire/ofi.h"
#include "shm/clock.h"
#include "shm/error.h"

#define EVENTS 64
/* The pause before a write that the wire has refused is repeated. */
#define RETRY_NS PETAL_MS(1)
#define TEXT_BYTES 80

enum kind { KIND_BYTES, KIND_END };

enum owner {
	OWNER_NOT_YET, /* the stream waits for accept() */
	OWNER_ROUTER,
	OWNER_NO_MORE,
};

struct stream {
	struct router_stream base;
	struct hub *hub;
	struct stream *next;
	enum owner owner;
	uint32_t peer; /* 0: no connection, or no more */
	int err;       /* not 0: the connection has ended, or will */
	struct petal_tunnel tunnel;
	struct petal_keyring_pin pin; /* by which a member has admitted it */
	const uint8_t *frame;         /* the next one, if it has arrived */
	struct petal_tunnel_head head;
	uint32_t taken_bytes; /* of that frame */
	bool has_said_end;
	uint64_t linger_ns; /* a closed stream is dropped at this time */
	uint64_t round;     /* that of the hub at the last poll() */
	unsigned wanted;    /* by the last poll() */
};

struct hub {
	struct hub *next;
	const char *node;             /* stands for the router */
	struct sockaddr_storage host; /* the local address, with the port 0 */
	struct petal_wire *wire;
	struct router_member *member; /* or NULL */
	uint64_t keys_ns;             /* the next look at its key files */
	struct stream *listener;      /* or NULL */
	struct stream *streams;       /* with the listener */
	struct stream *peers[PETAL_WIRE_PEER_MAX];
	uint64_t round, now_ns, wake_ns;
	bool is_armed;
	bool spins; /* the router has PETAL_ROUTER_SPIN */
	bool has_listened;
	struct petal_wire_counters
		told; /* the refusals that accept() has reported */
};

/* Protects only the list, because each hub belongs to the thread of its router. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct hub *hubs;

static size_t least(size_t a, size_t b)
{
	return a < b ? a : b;
}

static void wake_by(struct hub *hub, uint64_t when_ns)
{
	if (when_ns < hub->wake_ns)
		hub->wake_ns = when_ns;
}

/* Streams. */

static struct stream *stream_add(struct hub *hub, enum owner owner,
				 uint32_t peer)
{
	struct stream *s = calloc(1, sizeof(*s));

	if (s == NULL)
		return NULL;
	s->base.carrier = &petal_rdma_carrier;
	s->base.fd = -1;
	s->hub = hub;
	s->owner = owner;
	s->peer = peer;
	s->round = hub->round;
	s->next = hub->streams;
	hub->streams = s;
	if (peer != 0)
		hub->peers[peer] = s;
	return s;
}

static const char *why_ended(int err, bool was_up)
{
	switch (err) {
	case -ECONNREFUSED:
		return "no router listens for RDMA there, or it has another "
		       "key";
	case -ETIMEDOUT:
		return was_up ? "the other router has been silent for 5 s"
			      : "the other router does not answer, expected a running router, "
				"and a network and a firewall that let its port through";
	case -EKEYREVOKED:
		return "its key is revoked";
	case -ENOMEM:
		return "this router has too little memory, or may lock too "
		       "little (RLIMIT_MEMLOCK); a connection needs 3 MiB";
	default:
		return "";
	}
}

static void stream_end(struct stream *s, int err)
{
	if (s->err != 0)
		return;
	s->err = err == -ENOTCONN ? -ECONNRESET : err;
	snprintf(s->base.why, sizeof(s->base.why), "%s",
		 why_ended(err, s->tunnel.wire != NULL));
	if (s->peer != 0)
		petal_wire_drop(s->hub->wire, s->peer);
	s->hub->is_armed = false;
}

static bool has_frame(struct stream *s)
{
	if (s->frame == NULL && s->tunnel.wire != NULL)
		s->frame = petal_tunnel_peek(&s->tunnel, &s->head);
	return s->frame != NULL;
}

static void release_frame(struct stream *s)
{
	petal_tunnel_release(&s->tunnel, s->head.length, s->hub->now_ns);
	s->frame = NULL;
	s->taken_bytes = 0;
}

static void flush(struct stream *s)
{
	struct hub *hub = s->hub;
	int result;

	if (s->err != 0 || s->tunnel.wire == NULL)
		return;
	result = petal_tunnel_flush(&s->tunnel, hub->now_ns);
	hub->is_armed &= result == 0;
	if (result == -EAGAIN) {
		wake_by(hub, hub->now_ns + RETRY_NS);
		return;
	}
	if (result < 0)
		stream_end(s, result);
	wake_by(hub, s->tunnel.note_ns);
	wake_by(hub, s->tunnel.heard_ns + PETAL_TUNNEL_SILENCE_NS);
}

/* The side that finds the other's last frame ends the connection. */
static void linger(struct stream *s)
{
	while (has_frame(s) && s->head.kind == KIND_BYTES)
		release_frame(s);
	if (has_frame(s) || s->hub->now_ns >= s->linger_ns) {
		stream_end(s, -ECANCELED);
	} else if (!s->has_said_end && petal_tunnel_claim(&s->tunnel) != NULL) {
		petal_tunnel_publish(&s->tunnel, (struct petal_tunnel_head){
							 .kind = KIND_END });
		s->has_said_end = true;
	}
}

static bool has_refused(const struct hub *hub)
{
	struct petal_wire_counters now;

	petal_wire_counters(hub->wire, &now);
	return now.refused_token + now.refused_clock !=
		       hub->told.refused_token ||
	       now.refused_resources != hub->told.refused_resources;
}

static struct stream *find_caller(const struct hub *hub)
{
	struct stream *oldest = NULL;

	for (struct stream *s = hub->streams; s != NULL; s = s->next) {
		if (s->owner == OWNER_NOT_YET)
			oldest = s;
	}
	return oldest;
}

static unsigned readiness(struct stream *s)
{
	if (s == s->hub->listener)
		return find_caller(s->hub) != NULL || has_refused(s->hub)
			       ? ROUTER_READABLE
			       : 0;
	if (s->err != 0)
		return ROUTER_READABLE | ROUTER_WRITABLE;
	return (has_frame(s) ? ROUTER_READABLE : 0) |
	       (petal_tunnel_claim(&s->tunnel) != NULL ? ROUTER_WRITABLE : 0);
}

/* The work of a hub. */

/* Ends the streams of nodes whose keys are not valid any more. Heartbeats wake the router. */
static void follow_keys(struct hub *hub)
{
	char error[PETAL_CONFIG_ERROR_BYTES];

	hub->keys_ns = hub->now_ns + PETAL_TUNNEL_BEAT_NS;
	petal_keyring_follow(&hub->member->keyring, error);
	for (struct stream *s = hub->streams; s != NULL; s = s->next) {
		if (petal_keyring_has_lost(&hub->member->keyring, &s->pin))
			stream_end(s, -EKEYREVOKED);
	}
}

static int on_up(struct hub *hub, struct stream *s)
{
	if (hub->member != NULL) {
		follow_keys(hub);
		s->base.node = petal_wire_peer_node(hub->wire, s->peer);
		s->pin = petal_keyring_pin(&hub->member->keyring, s->base.node);
	}
	return petal_tunnel_open(&s->tunnel, hub->wire, s->peer, hub->now_ns);
}

static void on_event(struct hub *hub, const struct petal_wire_event *event)
{
	struct stream *s = hub->peers[event->peer];
	int err = 0;

	if (s == NULL && event->type == PETAL_WIRE_UP) {
		if (hub->listener != NULL)
			s = stream_add(hub, OWNER_NOT_YET, event->peer);
		if (s == NULL)
			petal_wire_drop(hub->wire, event->peer);
		else
			petal_wire_peer_address(hub->wire, s->peer,
						s->base.address,
						sizeof(s->base.address));
	}
	if (s == NULL)
		return;
	if (event->type == PETAL_WIRE_DOWN) {
		hub->peers[s->peer] = NULL;
		s->peer = 0;
		err = event->status;
	} else if (s->err == 0 && event->type == PETAL_WIRE_UP) {
		err = on_up(hub, s);
	} else if (s->err == 0) {
		err = petal_tunnel_event(&s->tunnel, event, hub->now_ns);
	}
	if (err != 0)
		stream_end(s, err);
}

static void step_streams(struct hub *hub)
{
	struct stream **at = &hub->streams, *s;

	while ((s = *at) != NULL) {
		if (s->owner == OWNER_NO_MORE && s->peer == 0 &&
		    !petal_wire_is_closing(hub->wire, s->tunnel.peer)) {
			*at = s->next;
			petal_tunnel_close(&s->tunnel);
			free(s);
			continue;
		}
		if (s->owner == OWNER_NO_MORE && s->err == 0)
			linger(s);
		flush(s);
		at = &s->next;
	}
}

static void hub_step(struct hub *hub, bool will_sleep)
{
	struct petal_wire_event events[EVENTS];
	int count;

	hub->round++;
	hub->now_ns = petal_clock_now_ns();
	hub->wake_ns = PETAL_CLOCK_NEVER;
	if (hub->member != NULL && hub->now_ns >= hub->keys_ns)
		follow_keys(hub);
	count = hub->spins && !will_sleep
			? petal_wire_spin(hub->wire, events, EVENTS)
			: petal_wire_poll(hub->wire, events, EVENTS);
	for (int i = 0; i < count; i++)
		on_event(hub, &events[i]);
	step_streams(hub);
	hub->is_armed = will_sleep;
	if (!will_sleep)
		return;
	if (count == EVENTS || petal_wire_arm(hub->wire) != 0)
		wake_by(hub, 0);
	/* Bytes may have come for a stream that had its poll() already. */
	for (struct stream *s = hub->streams; s != NULL; s = s->next) {
		if (s->owner == OWNER_ROUTER && (readiness(s) & s->wanted) != 0)
			wake_by(hub, 0);
	}
}

/* Local addresses. */

static struct sockaddr_storage without_port(struct sockaddr_storage address)
{
	if (address.ss_family == AF_INET6)
		((struct sockaddr_in6 *)&address)->sin6_port = 0;
	else
		((struct sockaddr_in *)&address)->sin_port = 0;
	return address;
}

/* Whether two addresses agree in all bits of @mask; NULL: in all bits. */
static bool is_like(const void *a, const void *b, const void *mask)
{
	sa_family_t family = ((const struct sockaddr *)a)->sa_family;
	size_t at = family == AF_INET6
			    ? offsetof(struct sockaddr_in6, sin6_addr)
			    : offsetof(struct sockaddr_in, sin_addr);
	size_t end = at + (family == AF_INET6 ? sizeof(struct in6_addr)
					      : sizeof(struct in_addr));
	const uint8_t *x = a, *y = b, *bits = mask;

	if (family != ((const struct sockaddr *)b)->sa_family)
		return false;
	while (at < end && ((x[at] ^ y[at]) & (bits ? bits[at] : 0xff)) == 0)
		at++;
	return at == end;
}

static bool is_wildcard(const struct sockaddr_storage *host)
{
	return is_like(host,
		       &(struct sockaddr_storage){ .ss_family =
							   host->ss_family },
		       NULL);
}

/* Whether @peer is in the subnet of the local address @host. */
static bool is_near(const struct ifaddrs *list,
		    const struct sockaddr_storage *host,
		    const struct sockaddr_storage *peer)
{
	for (; list != NULL; list = list->ifa_next) {
		if (list->ifa_addr != NULL && list->ifa_netmask != NULL &&
		    is_like(host, list->ifa_addr, list->ifa_netmask) &&
		    is_like(host, peer, list->ifa_netmask))
			return true;
	}
	return false;
}

/*
 * Asks the kernel for a route from @host, and sends no packet. If @host is all 0, it becomes the
 * address that the kernel prefers.
 */
static int route(const struct router_address *to, struct sockaddr_storage *host)
{
	int fd = socket(to->socket.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct sockaddr *own = (struct sockaddr *)host;
	socklen_t own_bytes = sizeof(*host);
	int err = 0;

	if (fd < 0)
		return -errno;
	if ((host->ss_family != 0 && bind(fd, own, to->socket_bytes) < 0) ||
	    connect(fd, (const struct sockaddr *)&to->socket,
		    to->socket_bytes) < 0 ||
	    getsockname(fd, own, &own_bytes) < 0)
		err = -errno;
	close(fd);
	*host = without_port(*host);
	return err;
}

/*
 * A router dials from an address at which it listens, as petald does, because the route of a rail
 * may hold only for that source. Among the listeners and the kernel's choice, an address in the
 * peer's subnet comes first. A member has only its listener.
 */
static int find_host(const struct router_address *to,
		     struct sockaddr_storage *ret_host)
{
	struct sockaddr_storage usual = { 0 };
	struct ifaddrs *list = NULL;
	int err = route(to, &usual), best = -1;

	if (getifaddrs(&list) < 0)
		list = NULL;
	if (err == 0 && to->member == NULL)
		best = 4 * is_near(list, &usual, &to->socket);
	*ret_host = usual;
	pthread_mutex_lock(&lock);
	for (const struct hub *hub = hubs; hub != NULL; hub = hub->next) {
		struct sockaddr_storage host = hub->host;
		int rank;

		if (hub->node != to->node || hub->listener == NULL ||
		    (to->member == NULL &&
		     (is_wildcard(&host) || route(to, &host) != 0)))
			continue;
		rank = 4 * is_near(list, &host, &to->socket) + 2 +
		       is_like(&host, &usual, NULL);
		/* The list ends with the first listener. */
		if (rank >= best) {
			best = rank;
			*ret_host = host;
		}
	}
	pthread_mutex_unlock(&lock);
	if (list != NULL)
		freeifaddrs(list);
	return best >= 0 ? 0 : err;
}

/* Hubs. */

static const char *provider_of(const struct router_address *address)
{
	return address->provider != NULL ? address->provider : "verbs";
}

/* libfabric lists these providers only while the host has such an adapter. */
static bool needs_adapter(const char *provider)
{
	return strncmp(provider, "verbs", 5) == 0 ||
	       strcmp(provider, "efa") == 0 || strcmp(provider, "opx") == 0;
}

/* @host: NULL if no address is chosen yet. Return: the error for the router. */
static int explain(int err, const char *provider,
		   const struct sockaddr_storage *host,
		   char why[ROUTER_WHY_BYTES])
{
	char text[TEXT_BYTES] = ":";
	bool is_loopback;

	if (host != NULL)
		wire_address_format((const struct sockaddr *)host, text,
				    sizeof(text));
	*strrchr(text, ':') = '\0';
	is_loopback = strncmp(text, "127.", 4) == 0 ||
		      strcmp(text, "[::1]") == 0;
	if (host != NULL && strncmp(provider, "verbs", 5) == 0 &&
	    (is_loopback || is_wildcard(host))) {
		snprintf(why, ROUTER_WHY_BYTES,
			 "the provider '%.60s' cannot use %s, expected the IP "
			 "address of one RDMA adapter (`rdma link` names their "
			 "interfaces)",
			 provider, text);
		return -EINVAL;
	}
	if (err == -ENODATA || err == -EOPNOTSUPP)
		snprintf(why, ROUTER_WHY_BYTES,
			 "libfabric has no provider '%.60s' with one-sided "
			 "writes on this host, expected an RDMA adapter and "
			 "its driver (see `fi_info -l`)",
			 provider);
	else if (err == -EADDRNOTAVAIL)
		snprintf(why, ROUTER_WHY_BYTES,
			 "the provider '%.60s' cannot use the address %s, "
			 "expected the address of one of its adapters",
			 provider, text);
	else
		snprintf(why, ROUTER_WHY_BYTES, "the provider '%.60s': %s",
			 provider, petal_wire_strerror(err));
	if (err == -ENODATA && needs_adapter(provider))
		return -ENETDOWN;
	return err == -EADDRNOTAVAIL && host != NULL && !is_wildcard(host)
		       ? -ENETDOWN
		       : err;
}

static int hub_open(const struct router_address *address,
		    const struct sockaddr_storage *at, struct hub **ret_hub,
		    char why[ROUTER_WHY_BYTES])
{
	char text[TEXT_BYTES];
	struct petal_wire_options options = {
		.provider = provider_of(address),
		.listen = text,
	};
	struct hub *hub = calloc(1, sizeof(*hub));
	int err, explained;

	if (hub == NULL)
		return -ENOMEM;
	wire_address_format((const struct sockaddr *)at, text, sizeof(text));
	petal_seal_key_derive(address->key, "router rdma", options.key);
	hub->member = address->member;
	if (hub->member != NULL) {
		options.node = hub->member->keyring.self;
		memcpy(options.cluster, hub->member->cluster,
		       sizeof(options.cluster));
	}
	err = petal_wire_start(&options,
			       hub->member ? &hub->member->keyring : NULL,
			       &hub->wire);
	sodium_memzero(options.key, sizeof(options.key));
	if (err != 0) {
		free(hub);
		explained = explain(err, options.provider, at, why);
		/* petald describes the wire's own error. */
		return address->member != NULL ? err : explained;
	}
	petal_wire_set_nameless(hub->wire);
	hub->node = address->node;
	hub->host = without_port(*at);
	hub->spins = address->flags & PETAL_ROUTER_SPIN;
	pthread_mutex_lock(&lock);
	hub->next = hubs;
	hubs = hub;
	pthread_mutex_unlock(&lock);
	*ret_hub = hub;
	return 0;
}

/* @host: NULL: any hub of the router. */
static struct hub *hub_find(const char *node,
			    const struct sockaddr_storage *host)
{
	struct hub *hub;

	pthread_mutex_lock(&lock);
	hub = hubs;
	while (hub != NULL &&
	       (hub->node != node ||
		(host != NULL && !is_like(&hub->host, host, NULL))))
		hub = hub->next;
	pthread_mutex_unlock(&lock);
	return hub;
}

static void hub_free(struct hub *hub)
{
	struct hub **at = &hubs;
	struct stream *s;

	pthread_mutex_lock(&lock);
	while (*at != hub)
		at = &(*at)->next;
	*at = hub->next;
	pthread_mutex_unlock(&lock);
	/* The provider may use the tunnels' memory until the wire is closed. */
	petal_wire_close(hub->wire);
	while ((s = hub->streams) != NULL) {
		hub->streams = s->next;
		s->tunnel.in_region = s->tunnel.out_region = NULL;
		petal_tunnel_close(&s->tunnel);
		free(s);
	}
	free(hub);
}

/*
 * Ends a hub of which the router has no stream, because no poll() would come. If its close would
 * wait for an endpoint, it stays for the next dial or for leave(). A listener must free its port.
 */
static void hub_leave(struct hub *hub)
{
	struct stream *s;

	for (s = hub->streams; s != NULL; s = s->next) {
		if (s->owner == OWNER_ROUTER)
			return;
	}
	for (s = hub->streams; s != NULL; s = s->next)
		stream_end(s, -ECANCELED);
	if (hub->has_listened ||
	    !petal_wire_is_closing(hub->wire, PETAL_WIRE_ANY))
		hub_free(hub);
}

/* The carrier. */

static void rdma_close(struct router_stream *stream, int reason)
{
	struct stream *s = (struct stream *)stream;
	struct hub *hub = s->hub;

	(void)reason;
	if (stream->fd >= 0)
		close(stream->fd);
	s->owner = OWNER_NO_MORE;
	s->linger_ns = petal_clock_now_ns() + PETAL_TUNNEL_SILENCE_NS;
	hub->is_armed = false;
	if (s == hub->listener)
		hub->listener = NULL;
	if (s->tunnel.wire == NULL)
		stream_end(s, -ECANCELED);
	if (s->err == 0)
		linger(s);
	flush(s);
	hub_leave(hub);
}

/* Makes a stream that wakes the router for the whole hub. */
static int stream_open(struct hub *hub, uint32_t peer, const char *address,
		       struct stream **ret_stream)
{
	int fd = fcntl(petal_wire_fd(hub->wire), F_DUPFD_CLOEXEC, 3);
	struct stream *s;

	if (fd < 0)
		return -errno;
	s = stream_add(hub, OWNER_ROUTER, peer);
	if (s == NULL) {
		close(fd);
		return -ENOMEM;
	}
	s->base.fd = fd;
	snprintf(s->base.address, sizeof(s->base.address), "%s", address);
	hub->is_armed = false;
	*ret_stream = s;
	return 0;
}

static int rdma_check(const struct router_address *address,
		      char why[ROUTER_WHY_BYTES])
{
	const char *provider = provider_of(address);
	int err = petal_wire_look(provider);

	return err == 0 ? 0 : explain(err, provider, NULL, why);
}

static int rdma_listen(const struct router_address *address,
		       struct router_stream **ret_listener,
		       char why[ROUTER_WHY_BYTES])
{
	struct hub *hub;
	int err = hub_open(address, &address->socket, &hub, why);

	if (err != 0)
		return err;
	hub->has_listened = true;
	err = stream_open(hub, 0, petal_wire_address(hub->wire),
			  &hub->listener);
	if (err == 0)
		*ret_listener = &hub->listener->base;
	else
		hub_leave(hub);
	return err;
}

static int rdma_dial(const struct router_address *address,
		     struct router_stream **ret_stream,
		     char why[ROUTER_WHY_BYTES])
{
	struct sockaddr_storage host;
	char text[TEXT_BYTES];
	struct stream *s = NULL;
	struct hub *hub;
	uint32_t peer;
	int err = find_host(address, &host);

	if (err != 0)
		return err;
	hub = hub_find(address->node, &host);
	if (hub == NULL && (err = hub_open(address, &host, &hub, why)) != 0)
		return err;
	wire_address_format((const struct sockaddr *)&address->socket, text,
			    sizeof(text));
	err = petal_wire_spare_peer(hub->wire, &peer);
	if (err == 0 && hub->member != NULL)
		petal_wire_set_peer_node(hub->wire, peer,
					 (uint32_t)strtoul(address->peer, NULL,
							   10));
	if (err != 0)
		snprintf(why, ROUTER_WHY_BYTES,
			 "this router has 255 connections over RDMA already");
	else
		err = petal_wire_connect(hub->wire, peer, text);
	if (err == 0 && (err = stream_open(hub, peer, text, &s)) != 0)
		petal_wire_drop(hub->wire, peer);
	if (s != NULL)
		*ret_stream = &s->base;
	else
		hub_leave(hub);
	return err;
}

static int tell_refusal(struct hub *hub, char why[ROUTER_WHY_BYTES])
{
	struct petal_wire_counters now;

	petal_wire_counters(hub->wire, &now);
	if (hub->told.refused_token != now.refused_token + now.refused_clock) {
		hub->told.refused_token++;
		snprintf(
			why, ROUTER_WHY_BYTES,
			"it calls from %s, and does not have this router's key",
			petal_wire_stranger(hub->wire));
		return -PETAL_EAUTH;
	}
	hub->told.refused_resources = now.refused_resources;
	snprintf(why, ROUTER_WHY_BYTES,
		 "this router has too many "
		 "connections, or may lock too little memory (RLIMIT_MEMLOCK)");
	return -ECONNREFUSED;
}

static int rdma_accept(struct router_stream *listener,
		       struct router_stream **ret_stream)
{
	struct hub *hub = ((struct stream *)listener)->hub;
	struct stream *s = find_caller(hub);

	if (s == NULL)
		return has_refused(hub) ? tell_refusal(hub, listener->why)
					: -EAGAIN;
	s->owner = OWNER_ROUTER;
	*ret_stream = &s->base;
	return 0;
}

static ssize_t rdma_send(struct router_stream *stream,
			 const struct iovec *parts, int count)
{
	struct router_parts from = { parts, parts + count, 0 };
	struct stream *s = (struct stream *)stream;
	struct petal_tunnel_head head = { .kind = KIND_BYTES };
	ssize_t done = 0;
	uint8_t *room;

	if (s->err != 0)
		return s->err;
	while ((room = petal_tunnel_claim(&s->tunnel)) != NULL &&
	       (head.length = router_parts_take(&from, room,
						PETAL_TUNNEL_LENGTH_MAX)) > 0) {
		petal_tunnel_publish(&s->tunnel, head);
		done += head.length;
	}
	flush(s);
	return done > 0 ? done : -EAGAIN;
}

static ssize_t rdma_receive(struct router_stream *stream, void *bytes,
			    size_t length)
{
	struct stream *s = (struct stream *)stream;
	size_t done = 0;

	while (done < length && has_frame(s) && s->head.kind == KIND_BYTES) {
		size_t part =
			least(s->head.length - s->taken_bytes, length - done);

		memcpy((uint8_t *)bytes + done, s->frame + s->taken_bytes,
		       part);
		done += part;
		s->taken_bytes += (uint32_t)part;
		if (s->taken_bytes == s->head.length)
			release_frame(s);
	}
	if (done > 0) {
		/* The sender may wait for the room. */
		flush(s);
		return (ssize_t)done;
	}
	if (s->frame != NULL)
		return s->head.kind == KIND_END ? 0 : -PETAL_ECORRUPT;
	return s->err != 0 ? s->err : -EAGAIN;
}

static unsigned rdma_poll(struct router_stream *stream, unsigned wanted,
			  bool will_sleep)
{
	struct stream *s = (struct stream *)stream;
	struct hub *hub = s->hub;

	s->wanted = wanted;
	/* A stream that has seen this round already begins the next one. */
	if (s->round == hub->round || (will_sleep && !hub->is_armed))
		hub_step(hub, will_sleep);
	s->round = hub->round;
	if (hub->wake_ns == PETAL_CLOCK_NEVER)
		stream->nap_ns = 0;
	else
		stream->nap_ns = hub->wake_ns > hub->now_ns
					 ? hub->wake_ns - hub->now_ns
					 : 1;
	return readiness(s) & wanted;
}

static void rdma_leave(const char *node)
{
	struct hub *hub;

	while ((hub = hub_find(node, NULL)) != NULL)
		hub_free(hub);
}

const struct router_carrier petal_rdma_carrier = {
	.name = ROUTER_RDMA_NAME,
	.has_hosts = true,
	.check = rdma_check,
	.listen = rdma_listen,
	.dial = rdma_dial,
	.accept = rdma_accept,
	.send = rdma_send,
	.receive = rdma_receive,
	.poll = rdma_poll,
	.close = rdma_close,
	.leave = rdma_leave,
};
