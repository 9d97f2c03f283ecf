/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/remote/dial.h"

#include <arpa/inet.h>
#include <errno.h>
#include <pthread.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "fabric/client/core/loop.h"
#include "fabric/net/lookup.h"
#include "fabric/net/trust.h"
#include "shm/error.h"
#include "shm/kernel/descriptor.h"

#define PRIORITY                                                    \
	"NORMAL:-VERS-ALL:+VERS-TLS1.3:-CIPHER-ALL:+AES-128-GCM:"   \
	"+AES-256-GCM:+CHACHA20-POLY1305:-GROUP-ALL:+GROUP-X25519:" \
	"+GROUP-SECP256R1"

/*
 * The child of a fork closes all connections. Otherwise a front would not see the death of the
 * parent, and would keep its leases.
 */
static struct client_list connections = { &connections, &connections };
static pthread_mutex_t connections_lock = PTHREAD_MUTEX_INITIALIZER;

static void lock_connections(void)
{
	pthread_mutex_lock(&connections_lock);
}

static void unlock_connections(void)
{
	pthread_mutex_unlock(&connections_lock);
}

static void close_inherited(void)
{
	while (!client_list_is_empty(&connections)) {
		struct dial *dial =
			CLIENT_OF(connections.next, struct dial, link);

		client_list_remove(&dial->link);
		close(dial->line.fd);
		dial->line.fd = -1;
	}
	unlock_connections();
}

__attribute__((constructor)) static void watch_forks(void)
{
	pthread_atfork(lock_connections, unlock_connections, close_inherited);
}

static void set_socket(struct dial *dial, int fd)
{
	dial->line.fd = fd;
	lock_connections();
	client_list_move(&connections, &dial->link);
	unlock_connections();
}

bool dial_host_read(const char *text, size_t length, struct dial_host *ret_host)
{
	struct dial_host host = { .port = DIAL_PORT };

	if (net_address_parse(text, length, &host.port, host.name) < 0 ||
	    host.port == 0)
		return false;
	*ret_host = host;
	return true;
}

__attribute__((format(printf, 2, 3))) static int
refuse(const struct dial_book *book, const char *format, ...)
{
	char why[FRAME_NOTE_MAX];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(why, sizeof(why), format, arguments);
	va_end(arguments);
	client_wait_for(book->client, 0, why);
	return -EINVAL;
}

static unsigned count_hosts(const char *list)
{
	unsigned count = 1;

	for (const char *at = list; *at; at++)
		count += *at == ',';
	return count;
}

static int read_hosts(struct dial_book *book, const char *list)
{
	unsigned count = count_hosts(list);

	book->hosts = calloc(count, sizeof(*book->hosts));
	if (!book->hosts)
		return -ENOMEM;
	for (; book->host_count < count; book->host_count++) {
		size_t length = strcspn(list, ",");

		if (!dial_host_read(list, length,
				    &book->hosts[book->host_count]))
			return refuse(book,
				      "'%.*s' is no address of a front: "
				      "expected HOST, HOST:PORT or [IPV6]:PORT",
				      (int)length, list);
		list += length + 1;
	}
	return 0;
}

int dial_book_init(struct dial_book *book, struct petal_client *client,
		   const struct client_way *way)
{
	const struct client_settings *settings = client_settings(client);
	const char *id = way ? way->key_id : settings->key_id;
	const char *secret = way ? way->key_secret : settings->key_secret;
	int err;

	*book = (struct dial_book){ .client = client,
				    .relay_fd = -1,
				    .is_pass = way != NULL };
	err = read_hosts(book, way ? way->address : settings->hosts);
	if (err < 0)
		return err;
	if (!id || !secret || !id[0] || !secret[0]) {
		refuse(book,
		       "a front needs a client key: set PETAL_KEY_ID and PETAL_KEY_SECRET");
		return -EACCES;
	}
	if (strlen(id) >= sizeof(book->hello.key_id))
		return refuse(
			book,
			"the id of the client key has %zu characters: expected 20",
			strlen(id));
	strcpy(book->hello.key_id, id);
	strcpy(book->hello.ring, settings->ring);
	book->secret = strdup(secret);
	if (!book->secret)
		return -ENOMEM;
	if (way)
		book->relay_fd = way->relay_fd;
	if (way || !settings->ca_file)
		return 0;
	if (!tls_load())
		return refuse(book, "TLS needs " TLS_LIBRARY
				    ", which cannot be loaded");
	book->trust = settings->trust;
	if (book->trust)
		return 0;
	book->trust = tls_trust_open(settings->ca_file);
	if (!book->trust)
		return refuse(
			book,
			"cannot read a certificate from '%s': expected a file in the format PEM",
			settings->ca_file);
	client_share_trust(client, book->trust);
	return 0;
}

void dial_book_drop_relay(struct dial_book *book)
{
	if (book->relay_fd >= 0)
		close(book->relay_fd);
	book->relay_fd = -1;
}

void dial_book_fini(struct dial_book *book)
{
	if (book->secret)
		sodium_memzero(book->secret, strlen(book->secret));
	dial_book_drop_relay(book);
	free(book->secret);
	free(book->hosts);
	free(book->fronts);
}

bool dial_host_is_numeric(const struct dial_host *host)
{
	struct in_addr numbers;

	return strchr(host->name, ':') ||
	       inet_pton(AF_INET, host->name, &numbers) == 1;
}

static bool names_loopback(const struct dial_host *host)
{
	return strncmp(host->name, "127.", strlen("127.")) == 0 ||
	       strcmp(host->name, "::1") == 0 ||
	       strcmp(host->name, "localhost") == 0;
}

void dial_learn(struct dial_book *book, const struct dial_peer *teller,
		const char *list)
{
	struct dial_host *fronts = calloc(count_hosts(list), sizeof(*fronts));
	char *text = calloc(1, strlen(list) + 2), *end = text;

	if (!fronts || !text) {
		free(fronts);
		free(text);
		return;
	}
	free(book->fronts);
	book->fronts = fronts;
	book->front_count = 0;
	while (*list) {
		struct dial_host *host = &fronts[book->front_count];
		size_t length = strcspn(list, ",");

		if (dial_host_read(list, length, host) &&
		    (teller->is_loopback || !names_loopback(host))) {
			book->front_count++;
			*end++ = ',';
			end = mempcpy(end, list, length);
		}
		list += length + (list[length] == ',');
	}
	client_learn_fronts(book->client, text);
}

int dial_fail(struct dial_peer *peer, int err, const char *format, ...)
{
	const char *name = peer->host.name;
	int length = snprintf(peer->why, sizeof(peer->why),
			      strchr(name, ':') ? "the front at [%s]:%u "
						: "the front at %s:%u ",
			      name, peer->host.port);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(peer->why + length, sizeof(peer->why) - (size_t)length,
		  format, arguments);
	va_end(arguments);
	return err;
}

int dial_lose_peer(struct dial_peer *peer, int err)
{
	if (err == -EPIPE || err == -ECONNRESET)
		return dial_fail(peer, err, "has closed the connection");
	if (err == -EBADMSG || err == -EMSGSIZE)
		return dial_fail(peer, err, "has sent a malformed frame");
	/* A firewall's -EACCES is no refusal by the front. */
	return dial_fail(peer, -ENOLINK, "cannot be reached: %s",
			 petal_strerror(err));
}

int dial_lose(struct dial *dial, int err)
{
	return err == -EPROTO && dial->line.tls_error
		       ? dial_fail(&dial->peer, err, "has failed in TLS: %s",
				   dial->line.tls_error)
		       : dial_lose_peer(&dial->peer, err);
}

int dial_time_out(struct dial_peer *peer, enum dial_stage stage)
{
	const char *what = "does not answer";

	if (stage == DIAL_NAME)
		what = "has no address: the resolver does not answer";
	else if (stage == DIAL_RELAY)
		what = "cannot be reached by the relay: the log of this host's petald says why";
	return dial_fail(peer, -ETIMEDOUT, "%s", what);
}

int dial_refuse_old(struct dial_peer *peer)
{
	return dial_fail(peer, -PETAL_EVERSION,
			 "runs a release before 0.5.0: upgrade its node");
}

int dial_bye(struct dial_peer *peer, const struct frame *frame)
{
	const char *text = NULL;
	const struct frame_note *note = frame_note_read(frame, &text);

	if (!note)
		return dial_lose_peer(peer, -EBADMSG);
	peer->is_key_refused = note->status == -EACCES;
	return dial_fail(peer, peer->is_key_refused ? -EACCES : -ECONNABORTED,
			 "says: %s", text);
}

static int watch(struct dial *dial, uint32_t events)
{
	int err = client_loop_watch(dial->loop, &dial->watch, dial->line.fd,
				    events);

	return err < 0 ? dial_lose(dial, err) : 0;
}

int dial_write(struct dial *dial)
{
	int left = line_write(&dial->line);

	return left < 0 ? dial_lose(dial, left)
			: watch(dial, left ? EPOLLIN | EPOLLOUT : EPOLLIN);
}

static int begin_lookup(struct dial *dial)
{
	int fd = lookup_start(dial->peer.host.name, dial->peer.host.port,
			      dial->peer.host.tries);

	if (fd < 0)
		return dial_lose(dial, fd);
	dial->line.fd = fd;
	dial->stage = DIAL_NAME;
	return watch(dial, EPOLLIN);
}

/* Whether the kernel has given a socket the address that it connects to. Then nobody listens. */
static bool is_bound_to(int fd, const union net_address *to)
{
	union net_address own = { 0 };
	socklen_t size = sizeof(own);

	if (getsockname(fd, &own.any, &size) < 0)
		return false;
	return to->any.sa_family == AF_INET
		       ? own.four.sin_port == to->four.sin_port &&
				 own.four.sin_addr.s_addr ==
					 to->four.sin_addr.s_addr
		       : own.six.sin6_port == to->six.sin6_port &&
				 IN6_ARE_ADDR_EQUAL(&own.six.sin6_addr,
						    &to->six.sin6_addr);
}

static int begin_connect(struct dial *dial, const union net_address *to)
{
	bool is_four = to->any.sa_family == AF_INET;
	int fd = petal_descriptor_raise(
		socket(to->any.sa_family,
		       SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));

	if (fd < 0)
		return dial_lose(dial, fd);
	set_socket(dial, fd);
	dial->stage = DIAL_CONNECT;
	dial->peer.is_loopback =
		is_four ? ntohl(to->four.sin_addr.s_addr) >> 24 == 127
			: IN6_IS_ADDR_LOOPBACK(&to->six.sin6_addr);
	if (connect(fd, &to->any,
		    is_four ? sizeof(to->four) : sizeof(to->six)) < 0 &&
	    errno != EINPROGRESS)
		return dial_lose(dial, -errno);
	if (is_bound_to(fd, to)) {
		/* A reset leaves no TIME_WAIT, which would keep the node from its port, too. */
		setsockopt(fd, SOL_SOCKET, SO_LINGER,
			   &(struct linger){ .l_onoff = 1 },
			   sizeof(struct linger));
		return dial_lose(dial, -ECONNREFUSED);
	}
	return watch(dial, EPOLLOUT);
}

static int begin_relay(struct dial *dial, struct dial_book *book)
{
	set_socket(dial, book->relay_fd);
	book->relay_fd = -1;
	dial->stage = DIAL_RELAY;
	dial->peer.is_loopback = false;
	return watch(dial, EPOLLIN);
}

int dial_begin(struct dial *dial, struct dial_book *book,
	       struct dial_host *host)
{
	struct net_found found =
		net_find(host->name, host->port, AI_NUMERICHOST, host->tries);

	dial->peer = (struct dial_peer){ .host = *host };
	dial->line = (struct line){ .fd = -1 };
	host->tries++;
	if (book->relay_fd >= 0)
		return begin_relay(dial, book);
	return found.code == 0 ? begin_connect(dial, &found.address)
			       : begin_lookup(dial);
}

void dial_end(struct dial *dial)
{
	if (dial->stage == DIAL_NONE)
		return;
	client_loop_unwatch(dial->loop, &dial->watch);
	if (dial->line.wire.session)
		dial->line.wire.tls->deinit(dial->line.wire.session);
	lock_connections();
	client_list_remove(&dial->link);
	unlock_connections();
	line_fini(&dial->line);
	dial->stage = DIAL_NONE;
}

static int step_name(struct dial *dial)
{
	struct net_found found = lookup_result(dial->line.fd);

	if (found.code == EAI_INPROGRESS)
		return 0;
	dial_end(dial);
	if (found.code != 0)
		return dial_fail(&dial->peer, -ENXIO, "has no address: %s",
				 gai_strerror(found.code));
	dial->peer.has_next_address = !found.is_last;
	return begin_connect(dial, &found.address);
}

static int step_connect(struct dial *dial, const struct dial_book *book)
{
	bool wants_tls = !dial->peer.is_loopback || book->trust;
	union net_address peer;
	socklen_t length = sizeof(peer), size = sizeof(int);
	int err = 0;

	if (getpeername(dial->line.fd, &peer.any, &length) < 0) {
		getsockopt(dial->line.fd, SOL_SOCKET, SO_ERROR, &err, &size);
		return err == 0 ? 0 : dial_lose(dial, -err);
	}
	dial->stage = DIAL_PREAMBLE;
	line_greet(&dial->line, FRAME_CLIENT_BITS | FRAME_SLOTS |
					(wants_tls ? FRAME_TLS : 0));
	return dial_write(dial);
}

/* The relay sends one byte when it has reached the other relay (fabric/router/relay.h). */
static int step_relay(struct dial *dial)
{
	char byte;
	ssize_t got = recv(dial->line.fd, &byte, sizeof(byte), MSG_DONTWAIT);

	if (got < 0 && (errno == EAGAIN || errno == EINTR))
		return 0;
	if (got <= 0)
		return dial_fail(&dial->peer, -ENOLINK,
				 "cannot be reached: this host's relay has "
				 "ended, or has no room for a connection");
	dial->stage = DIAL_PREAMBLE;
	line_greet(&dial->line, FRAME_CLIENT_BITS | FRAME_SLOTS | FRAME_TLS);
	return dial_write(dial);
}

static int say_hello(struct dial *dial, const struct dial_book *book)
{
	struct frame_hello *hello =
		line_frame(&dial->line, FRAME_HELLO, sizeof(*hello));

	if (hello) {
		*hello = book->hello;
		if (dial_has_slots(dial))
			memset(hello->ring, 0, sizeof(hello->ring));
		line_prove(&dial->line, false, false, hello, book->secret,
			   hello->proof);
		line_prove(&dial->line, false, true, hello, book->secret,
			   dial->proof);
	}
	line_note(&dial->line, FRAME_ENDS, 0, line_ends(&dial->line), "");
	dial->stage = DIAL_PROOF;
	return 0;
}

static int begin_tls(struct dial *dial)
{
	const char *name = dial->peer.host.name;
	const struct tls *tls = tls_load();
	gnutls_session_t session;
	int code;

	if (!tls)
		return dial_fail(&dial->peer, -EPROTONOSUPPORT,
				 "needs TLS, but " TLS_LIBRARY
				 " cannot be loaded");
	if (tls->init(&session,
		      GNUTLS_CLIENT | GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS) != 0)
		return dial_lose(dial, -ENOMEM);
	code = tls->priority_set_direct(session, PRIORITY, NULL);
	if (code == 0)
		code = tls_trust_begin(session);
	if (code != 0) {
		tls->deinit(session);
		return dial_fail(&dial->peer, -EPROTONOSUPPORT,
				 "needs TLS 1.3, which this host refuses: %s",
				 tls->strerror(code));
	}
	if (!dial_host_is_numeric(&dial->peer.host))
		tls->server_name_set(session, GNUTLS_NAME_DNS, name,
				     strlen(name));
	line_secure(&dial->line, tls, session);
	dial->stage = DIAL_TLS;
	return dial_write(dial);
}

static int step_preamble(struct dial *dial, const struct dial_book *book)
{
	const struct frame_preamble *theirs = &dial->line.theirs;
	int result = line_read_preamble(&dial->line);

	if (dial->line.received >= sizeof(theirs->magic) &&
	    memcmp(theirs->magic, FRAME_MAGIC, sizeof(theirs->magic)) != 0)
		return dial_fail(
			&dial->peer, -EPROTONOSUPPORT,
			"speaks another protocol: expected the address 'clients' of a node");
	if (result != 0)
		return result < 0 ? dial_lose(dial, result) : 0;
	if (theirs->version != FRAME_VERSION)
		return dial_fail(
			&dial->peer, -EPROTONOSUPPORT,
			"speaks version %u of the protocol: expected %u",
			theirs->version, FRAME_VERSION);
	if ((theirs->flags & FRAME_FRONT_BITS) != FRAME_FRONT_BITS)
		return dial_refuse_old(&dial->peer);
	/* The front's flags cannot take TLS away. */
	if (!((dial->line.mine.flags | theirs->flags) & FRAME_TLS))
		return say_hello(dial, book);
	if (!book->is_pass && !dial->peer.is_loopback &&
	    !(theirs->flags & FRAME_CERTIFIED))
		return dial_fail(
			&dial->peer, -EACCES,
			"has no certificate, so it serves only clients on its own "
			"host: set tls_certificate and tls_key in its petald.conf");
	return begin_tls(dial);
}

static unsigned faults_for(struct dial *dial, const struct dial_book *book,
			   char *name)
{
	return tls_trust_check(book->trust, dial->line.wire.session, name);
}

/* A client gets the primary's address in numbers. So each host of its list is a valid name. */
static int check_certificate(struct dial *dial, const struct dial_book *book)
{
	unsigned faults = faults_for(dial, book, dial->peer.host.name);

	for (unsigned i = 0; faults != 0 && i < book->host_count; i++) {
		if (faults_for(dial, book, book->hosts[i].name) == 0)
			faults = 0;
	}
	if (faults == 0)
		return 0;
	if (faults & (GNUTLS_CERT_EXPIRED | GNUTLS_CERT_NOT_ACTIVATED))
		return dial_fail(
			&dial->peer, -EACCES,
			"has a certificate that has expired, or is not valid yet");
	if (faults == (GNUTLS_CERT_INVALID | GNUTLS_CERT_UNEXPECTED_OWNER))
		return dial_fail(&dial->peer, -EACCES,
				 "has a certificate for another name");
	return dial_fail(&dial->peer, -EACCES,
			 "has a certificate that this client does not trust: "
			 "set PETAL_CA_FILE to the certificate of its issuer");
}

static int step_tls(struct dial *dial, const struct dial_book *book)
{
	int err = line_read(&dial->line);

	if (err < 0)
		return dial_lose(dial, err);
	if (dial->line.is_shaking)
		return dial_write(dial);
	if (!book->is_pass && (dial->line.mine.flags & FRAME_TLS))
		err = check_certificate(dial, book);
	return err < 0 ? err : say_hello(dial, book);
}

static int step_proof(struct dial *dial, const struct dial_book *book)
{
	struct frame frame;
	int err = line_read(&dial->line);
	int result = line_next(&dial->line, FRAME_HELLO_MAX, &frame);

	if (result == 1)
		return err < 0 ? dial_lose(dial, err) : dial_write(dial);
	if (result == 0 && frame.type == FRAME_BYE)
		return dial_bye(&dial->peer, &frame);
	if (result < 0 || frame.type != FRAME_WELCOME ||
	    frame.length != sizeof(dial->proof))
		return dial_lose(dial, -EBADMSG);
	if (sodium_memcmp(dial->proof, frame.body, sizeof(dial->proof)) != 0)
		return dial_fail(&dial->peer, -EACCES,
				 "has not proved that it knows the client key");
	/* The workers behind a front outlive it. */
	if (client_settings(book->client)->front != NULL)
		line_end_by_reset(&dial->line);
	dial->stage = DIAL_UP;
	dial->peer.has_next_address = false;
	return 0;
}

int dial_step(struct dial *dial, const struct dial_book *book)
{
	switch (dial->stage) {
	case DIAL_NAME:
		return step_name(dial);
	case DIAL_CONNECT:
		return step_connect(dial, book);
	case DIAL_RELAY:
		return step_relay(dial);
	case DIAL_PREAMBLE:
		return step_preamble(dial, book);
	case DIAL_TLS:
		return step_tls(dial, book);
	case DIAL_PROOF:
		return step_proof(dial, book);
	default:
		return 0;
	}
}
