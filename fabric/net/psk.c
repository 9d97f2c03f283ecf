/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/net/psk.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "shm/clock.h"
#include "shm/error.h"

#define IDENTITY "petalith-node"
#define RECEIVE_BYTES (64u << 10)

static int key_give(gnutls_session_t session, const char *identity,
		    gnutls_datum_t *ret_key)
{
	const struct tls *tls = tls_load();
	const struct tls_psk *psk = tls->transport_get_ptr(session);

	if (strcmp(identity, IDENTITY) != 0)
		return -1;
	ret_key->data = (*tls->malloc)(sizeof(psk->key));
	if (ret_key->data == NULL)
		return -1;
	ret_key->size = sizeof(psk->key);
	memcpy(ret_key->data, psk->key, sizeof(psk->key));
	return 0;
}

static void *credentials_of(struct tls_psk *psk, bool is_caller)
{
	const gnutls_datum_t key = { psk->key, sizeof(psk->key) };
	const struct tls *tls = psk->stream.tls;

	if (is_caller)
		return tls->psk_allocate_client_credentials(&psk->client) ||
				       tls->psk_set_client_credentials(
					       psk->client, IDENTITY, &key,
					       GNUTLS_PSK_KEY_RAW)
			       ? NULL
			       : psk->client;
	if (tls->psk_allocate_server_credentials(&psk->server))
		return NULL;
	tls->psk_set_server_credentials_function(psk->server, key_give);
	return psk->server;
}

struct tls_psk *tls_psk_open(bool is_caller,
			     const uint8_t key[TLS_PSK_KEY_BYTES])
{
	const struct tls *tls = tls_load();
	struct tls_psk *psk = tls ? calloc(1, sizeof(*psk)) : NULL;
	gnutls_session_t session;
	void *credentials;

	if (psk == NULL)
		return NULL;
	psk->stream.tls = tls;
	memcpy(psk->key, key, sizeof(psk->key));
	credentials = credentials_of(psk, is_caller);
	if (credentials != NULL &&
	    tls->init(&session, (is_caller ? GNUTLS_CLIENT : GNUTLS_SERVER) |
					GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS) ==
		    0) {
		int code = tls->priority_set_direct(session, TLS_PSK_PRIORITY,
						    NULL);

		/* The host's policy may leave no algorithm. */
		if (code != 0)
			psk->failure = tls->strerror(code);
		tls_stream_begin(&psk->stream, tls, session);
		if (!tls->credentials_set(session, GNUTLS_CRD_PSK, credentials))
			return psk;
	}
	tls_psk_close(psk);
	return NULL;
}

void tls_psk_close(struct tls_psk *psk)
{
	if (psk == NULL)
		return;
	if (psk->stream.session)
		psk->stream.tls->deinit(psk->stream.session);
	if (psk->client)
		psk->stream.tls->psk_free_client_credentials(psk->client);
	if (psk->server)
		psk->stream.tls->psk_free_server_credentials(psk->server);
	bytes_free(&psk->stream.in);
	bytes_free(&psk->stream.out);
	explicit_bzero(psk->key, sizeof(psk->key));
	free(psk);
}

int tls_psk_shake(struct tls_psk *psk)
{
	const struct tls *tls = psk->stream.tls;
	int code;

	if (psk->failure)
		return -PETAL_EAUTH;
	code = tls_stream_shake(&psk->stream);
	if (code == 0 || !tls->error_is_fatal(code))
		return code != 0;
	psk->failure = tls->strerror(code);
	return -PETAL_EAUTH;
}

static int error_of(ssize_t n)
{
	return n >= 0 || errno == EAGAIN || errno == EINTR ? 0 : -errno;
}

int tls_psk_receive(struct tls_psk *psk, int fd)
{
	uint8_t *to = bytes_reserve(&psk->stream.in, RECEIVE_BYTES);
	ssize_t n;

	if (to == NULL)
		return -ENOMEM;
	n = recv(fd, to, RECEIVE_BYTES, MSG_DONTWAIT);
	if (n > 0)
		psk->stream.in.end += (size_t)n;
	return n == 0 ? -EPIPE : error_of(n);
}

int tls_psk_send(struct tls_psk *psk, int fd)
{
	struct net_bytes *out = &psk->stream.out;
	ssize_t n;

	if (bytes_used(out) == 0)
		return 0;
	n = send(fd, out->at + out->begin, bytes_used(out),
		 MSG_DONTWAIT | MSG_NOSIGNAL);
	if (n > 0)
		bytes_drop(out, (size_t)n);
	return error_of(n);
}
