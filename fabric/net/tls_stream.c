/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/net/tls.h"

#include <errno.h>
#include <string.h>

#define RECORD_BYTES 16384u

static ssize_t push(gnutls_transport_ptr_t pointer, const void *bytes,
		    size_t length)
{
	struct tls_stream *stream = pointer;

	if (bytes_append(&stream->out, bytes, length))
		return (ssize_t)length;
	stream->tls->transport_set_errno(stream->session, ENOMEM);
	return -1;
}

static ssize_t pull(gnutls_transport_ptr_t pointer, void *bytes, size_t length)
{
	struct tls_stream *stream = pointer;

	if (length > bytes_used(&stream->in))
		length = bytes_used(&stream->in);
	if (length == 0) {
		stream->tls->transport_set_errno(stream->session, EAGAIN);
		return -1;
	}
	memcpy(bytes, stream->in.at + stream->in.begin, length);
	bytes_drop(&stream->in, length);
	return (ssize_t)length;
}

static int pull_wait(gnutls_transport_ptr_t pointer, unsigned timeout_ms)
{
	const struct tls_stream *stream = pointer;

	(void)timeout_ms;
	return bytes_used(&stream->in) > 0;
}

void tls_stream_begin(struct tls_stream *stream, const struct tls *tls,
		      gnutls_session_t session)
{
	stream->tls = tls;
	stream->session = session;
	tls->handshake_set_timeout(session, 0);
	tls->transport_set_ptr(session, stream);
	tls->transport_set_push_function(session, push);
	tls->transport_set_pull_function(session, pull);
	tls->transport_set_pull_timeout_function(session, pull_wait);
}

int tls_stream_shake(struct tls_stream *stream)
{
	size_t left;
	int code;

	do {
		left = bytes_used(&stream->in);
		code = stream->tls->handshake(stream->session);
	} while (code && !stream->tls->error_is_fatal(code) &&
		 bytes_used(&stream->in) && bytes_used(&stream->in) < left);
	return code;
}

int tls_stream_seal(struct tls_stream *stream, struct net_bytes *plain,
		    size_t most)
{
	for (unsigned tries = 0;
	     bytes_used(plain) && bytes_used(&stream->out) < most;) {
		ssize_t done = stream->tls->record_send(
			stream->session, plain->at + plain->begin,
			bytes_used(plain));

		if (done > 0)
			bytes_drop(plain, (size_t)done);
		/* GnuTLS asks for another call after it has changed its keys. */
		else if (done != GNUTLS_E_AGAIN || ++tries == 16)
			return done < 0 ? (int)done : GNUTLS_E_INTERNAL_ERROR;
	}
	return 0;
}

int tls_stream_unseal(struct tls_stream *stream, struct net_bytes *plain,
		      bool is_single)
{
	while (bytes_used(&stream->in) ||
	       stream->tls->record_check_pending(stream->session)) {
		uint8_t *to = bytes_reserve(plain, RECORD_BYTES);
		size_t left = bytes_used(&stream->in);
		ssize_t got = to ? stream->tls->record_recv(stream->session, to,
							    RECORD_BYTES)
				 : GNUTLS_E_MEMORY_ERROR;

		if (got == GNUTLS_E_AGAIN && bytes_used(&stream->in) < left)
			continue;
		if (got <= 0)
			return got == 0 ? 1 : (int)got;
		plain->end += (size_t)got;
		if (is_single)
			break;
	}
	return 0;
}
