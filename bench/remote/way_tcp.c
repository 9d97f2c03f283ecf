/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Bare TCP, and TLS 1.3 over it. These floors are as fast as a careful program would be: each side
 * reads all that has come, and writes all that it has, in one system call. A client with one
 * request under way blocks in recv(). The first byte of a connection says whether it is the bulk.
 */
#include <gnutls/gnutls.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "bench/method/note.h"
#include "bench/method/payload.h"
#include "bench/remote/way.h"

#define BATCH_BYTES 65536u
#define PRIORITY \
	"NORMAL:-VERS-ALL:+VERS-TLS1.3:-CIPHER-ALL:+AES-128-GCM:-KX-ALL:+ECDHE-PSK"

enum { CLEAR, TLS, CORK };

struct buffer {
	uint8_t *bytes;
	size_t size, begin, end;
};

struct link {
	struct rpc_end end;
	int fd;
	int flags; /* of the next send() or recv() */
	gnutls_session_t session;
	struct buffer in, out, sealed;
};

/* Without this buffer, GnuTLS makes two system calls for each record. */
static ssize_t pull(gnutls_transport_ptr_t arg, void *bytes, size_t length)
{
	struct link *link = arg;
	struct buffer *sealed = &link->sealed;

	if (sealed->begin == sealed->end) {
		ssize_t got = recv(link->fd, sealed->bytes, sealed->size,
				   link->flags);

		if (got <= 0)
			return got;
		sealed->begin = 0;
		sealed->end = (size_t)got;
	}
	if (length > sealed->end - sealed->begin)
		length = sealed->end - sealed->begin;
	memcpy(bytes, sealed->bytes + sealed->begin, length);
	sealed->begin += length;
	return (ssize_t)length;
}

static ssize_t push(gnutls_transport_ptr_t arg, const void *bytes,
		    size_t length)
{
	const struct link *link = arg;

	return send(link->fd, bytes, length, link->flags | MSG_NOSIGNAL);
}

static int give_key(gnutls_session_t session, const char *user,
		    gnutls_datum_t *key)
{
	const struct link *link = gnutls_transport_get_ptr(session);

	(void)user;
	key->size = RPC_KEY_BYTES;
	key->data = gnutls_malloc(key->size);
	if (!key->data)
		return -1;
	memcpy(key->data, link->end.leg->key, key->size);
	return 0;
}

static int set_key(struct link *link, bool is_server)
{
	gnutls_datum_t key = { (unsigned char *)link->end.leg->key,
			       RPC_KEY_BYTES };
	gnutls_psk_server_credentials_t server;
	gnutls_psk_client_credentials_t client;
	int err = is_server ? gnutls_psk_allocate_server_credentials(&server)
			    : gnutls_psk_allocate_client_credentials(&client);

	if (err < 0)
		return err;
	if (is_server)
		gnutls_psk_set_server_credentials_function(server, give_key);
	else
		err = gnutls_psk_set_client_credentials(client, "bench", &key,
							GNUTLS_PSK_KEY_RAW);
	return err < 0 ? err
		       : gnutls_credentials_set(link->session, GNUTLS_CRD_PSK,
						is_server ? (void *)server
							  : (void *)client);
}

static int shake_hands(struct link *link, bool is_server)
{
	int err = gnutls_init(&link->session,
			      (is_server ? GNUTLS_SERVER : GNUTLS_CLIENT) |
				      GNUTLS_NO_TICKETS);

	if (err == 0)
		err = gnutls_priority_set_direct(link->session, PRIORITY, NULL);
	if (err == 0)
		err = set_key(link, is_server);
	if (err == 0) {
		gnutls_transport_set_ptr(link->session, link);
		gnutls_transport_set_pull_function(link->session, pull);
		gnutls_transport_set_push_function(link->session, push);
		gnutls_handshake_set_timeout(link->session, 0);
		err = gnutls_handshake(link->session);
	}
	return err < 0 ? rpc_fail(&link->end, -EPROTO, "TLS: %s",
				  gnutls_strerror(err))
		       : 0;
}

static bool buffer_init(struct buffer *buffer, size_t message_bytes)
{
	buffer->size = message_bytes < BATCH_BYTES ? BATCH_BYTES
						   : message_bytes;
	buffer->bytes = malloc(buffer->size);
	return buffer->bytes != NULL;
}

static int link_begin(struct link *link, bool is_server)
{
	uint32_t answer_bytes = link->end.leg->answer_bytes;

	if (!buffer_init(&link->in,
			 is_server ? link->end.bytes : answer_bytes) ||
	    !buffer_init(&link->out,
			 is_server ? answer_bytes : link->end.bytes) ||
	    !buffer_init(&link->sealed, 0))
		return -ENOMEM;
	return link->end.leg->way->variant == TLS ? shake_hands(link, is_server)
						  : 0;
}

/* Turns the result of a transfer into a number of bytes or -errno. */
static ssize_t outcome_of(const struct link *link, ssize_t done)
{
	if (done > 0)
		return done;
	if (link->session)
		return done == GNUTLS_E_AGAIN ? -EAGAIN : -ECONNRESET;
	return done < 0 ? -errno : -ECONNRESET;
}

/* Returns 0 if all has left, or -errno. */
static int flush(struct link *link, bool blocks)
{
	struct buffer *out = &link->out;

	link->flags = blocks ? 0 : MSG_DONTWAIT;
	while (out->begin < out->end) {
		const uint8_t *at = out->bytes + out->begin;
		size_t left = out->end - out->begin;
		ssize_t sent = outcome_of(
			link, link->session ? gnutls_record_send(link->session,
								 at, left)
					    : push(link, at, left));

		if (sent < 0)
			return (int)sent;
		out->begin += (size_t)sent;
	}
	out->begin = out->end = 0;
	return 0;
}

/* Reads once. The buffer holds less than a message. */
static int fill(struct link *link, bool blocks)
{
	struct buffer *in = &link->in;
	ssize_t got;

	if (in->begin > 0) {
		memmove(in->bytes, in->bytes + in->begin, in->end - in->begin);
		in->end -= in->begin;
		in->begin = 0;
	}
	link->flags = blocks ? 0 : MSG_DONTWAIT;
	got = outcome_of(link, link->session
				       ? gnutls_record_recv(link->session,
							    in->bytes + in->end,
							    in->size - in->end)
				       : recv(link->fd, in->bytes + in->end,
					      in->size - in->end, link->flags));
	if (got < 0)
		return (int)got;
	in->end += (size_t)got;
	return 0;
}

static int answer_all(struct link *link)
{
	uint32_t bytes = link->end.bytes,
		 answer_bytes = link->end.leg->answer_bytes;
	struct buffer *in = &link->in, *out = &link->out;
	int err = 0;

	while (err == 0 && in->end - in->begin >= bytes) {
		err = rpc_work(&link->end, in->bytes + in->begin, bytes,
			       out->bytes + out->end);
		in->begin += bytes;
		out->end += answer_bytes;
		if (err == 0 && out->size - out->end < answer_bytes)
			err = flush(link, true);
	}
	return err < 0 ? err : flush(link, true);
}

static void *serve_link(void *arg)
{
	struct link *link = arg;
	const struct rpc_leg *leg = link->end.leg;
	char is_bulk;
	int err = recv(link->fd, &is_bulk, 1, 0) == 1 ? 0 : -ECONNRESET;

	link->end.bytes = err == 0 && is_bulk && leg->bulk_bytes
				  ? leg->bulk_bytes
				  : leg->bytes;
	if (err == 0)
		err = link_begin(link, true);
	while (err == 0 || err == -EAGAIN) {
		err = fill(link, !leg->spin);
		if (err == 0)
			err = answer_all(link);
	}
	rpc_exit(&link->end, err);
}

static int tcp_serve(struct rpc_end *end)
{
	static struct link links[RPC_PAIRS_MAX + 1];
	int listener = rpc_listen(&end->address),
	    err = listener < 0 ? listener : 0;
	pthread_t thread;

	if (err < 0)
		return err;
	rpc_ready(end);
	for (unsigned i = 0;
	     err == 0 && i < end->leg->pairs + (end->leg->bulk_bytes > 0);
	     i++) {
		links[i] = (struct link){ .end = *end,
					  .fd = rpc_accept(listener) };
		err = links[i].fd < 0 ? links[i].fd
				      : -pthread_create(&thread, NULL,
							serve_link, &links[i]);
	}
	return err < 0 ? err : rpc_poll(-1, 0, PETAL_CLOCK_NEVER);
}

static int tcp_connect(struct rpc_end *end)
{
	struct link *link = calloc(1, sizeof(*link));
	bool is_tls = end->leg->way->variant == TLS;

	end->state = link;
	if (!link)
		return -ENOMEM;
	snprintf(end->board->version, sizeof(end->board->version), "%s%s",
		 is_tls ? "GnuTLS " : "",
		 is_tls ? gnutls_check_version(NULL) : petal_note_kernel());
	link->end = *end;
	link->fd = rpc_dial(&end->address);
	if (link->fd < 0)
		return rpc_fail(
			end, link->fd,
			"cannot reach %s, which a firewall may block: %s",
			end->address.text, strerrordesc_np(-link->fd));
	return push(link, &end->is_bulk, 1) < 0 ? -errno
						: link_begin(link, false);
}

static int tcp_post(struct rpc_end *end, uint64_t sequence)
{
	struct buffer *out = &((struct link *)end->state)->out;

	if (out->size - out->end < end->bytes)
		return -EAGAIN;
	petal_payload_fill(out->bytes + out->end, end->bytes, sequence);
	out->end += end->bytes;
	return 0;
}

static int tcp_await(struct rpc_end *end, uint64_t deadline_ns,
		     uint64_t *ret_sequence)
{
	const struct rpc_leg *leg = end->leg;
	struct link *link = end->state;
	struct buffer *in = &link->in;
	bool was_full = link->out.size - link->out.end < end->bytes;
	int err = 0;

	if (leg->answer_bytes == 0)
		return flush(link, true) < 0 ? -ECONNRESET : 1;
	while (err == 0 && in->end - in->begin < leg->answer_bytes) {
		/* With more requests under way, the server may wait until its answers are read. */
		int unsent = flush(link, leg->window == 1);

		if (unsent < 0 && unsent != -EAGAIN)
			return unsent;
		if (was_full && !unsent)
			return 1;
		err = fill(link, !leg->spin && !unsent &&
					 deadline_ns == PETAL_CLOCK_NEVER);
		if (err == -EAGAIN && leg->spin)
			err = deadline_ns != PETAL_CLOCK_NEVER &&
			      petal_clock_has_come(deadline_ns);
		else if (err == -EAGAIN)
			err = rpc_poll(link->fd,
				       unsent ? POLLIN | POLLOUT : POLLIN,
				       deadline_ns);
	}
	if (err != 0)
		return err;
	in->begin += leg->answer_bytes;
	return rpc_check(end, in->bytes + in->begin - leg->answer_bytes,
			 leg->answer_bytes, ret_sequence);
}

/* ---- streams with one system call for each message ---- */

static int cork_set(const struct link *link, int is_on)
{
	return setsockopt(link->fd, IPPROTO_TCP, TCP_CORK, &is_on,
			  sizeof(is_on)) < 0
		       ? -errno
		       : 0;
}

/* Sends the partial segment that a cork holds, and puts the cork back. */
static int each_await(struct rpc_end *end, uint64_t deadline_ns,
		      uint64_t *ret_sequence)
{
	int err = cork_set(end->state, false);

	if (err == 0)
		err = cork_set(end->state, end->leg->way->variant == CORK);
	return err < 0 ? err : tcp_await(end, deadline_ns, ret_sequence);
}

static int each_connect(struct rpc_end *end)
{
	int err = tcp_connect(end);

	return err < 0 ? err
		       : cork_set(end->state, end->leg->way->variant == CORK);
}

static int each_post(struct rpc_end *end, uint64_t sequence)
{
	int err = tcp_post(end, sequence);

	return err < 0 ? err : flush(end->state, true);
}

#define EACH_CALLS                                                      \
	.serve = tcp_serve, .connect = each_connect, .post = each_post, \
	.await = each_await

const struct rpc_way rpc_tcp_each = {
	.name = "tcp-each",
	.remark =
		"a bare socket with TCP_NODELAY, and one send() for each message",
	.floor = true,
	EACH_CALLS,
};

const struct rpc_way rpc_tcp_cork = {
	.name = "tcp-cork",
	.remark = "the same with TCP_CORK, so that only full segments leave",
	.variant = CORK,
	.floor = true,
	EACH_CALLS,
};

/* ---- all that waits in one system call ---- */

#define CALLS                                                         \
	.serve = tcp_serve, .connect = tcp_connect, .post = tcp_post, \
	.await = tcp_await

const struct rpc_way rpc_tcp = {
	.name = "tcp",
	.remark = "a bare socket with TCP_NODELAY, without frames",
	.floor = true,
	CALLS,
};

const struct rpc_way rpc_tls = {
	.name = "tls",
	.remark = "TLS 1.3 with AES-128-GCM on a bare socket, without frames",
	.variant = TLS,
	.floor = true,
	CALLS,
};
