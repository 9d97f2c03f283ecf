/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takes the place of GnuTLS, whose randomness no seed controls. The handshake has the three flights
 * of TLS 1.3, of one byte each. Records are plaintext, and each certificate is valid.
 */
#include "tests/sim/clients/os.h"

#include "fabric/front/trust.h"
#include "fabric/net/tls.h"
#include "fabric/net/trust.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

#define FLIGHTS 3u
#define RECORD_BYTES 16384u

struct gnutls_session_int {
	bool is_client;
	unsigned flight;
	gnutls_transport_ptr_t transport;
	gnutls_push_func push;
	gnutls_pull_func pull;
};

static int init(gnutls_session_t *ret_session, unsigned flags)
{
	*ret_session = os_zeros(sizeof(**ret_session));
	(*ret_session)->is_client = (flags & GNUTLS_CLIENT) != 0;
	return 0;
}

static void deinit(gnutls_session_t s)
{
	free(s);
}

static int handshake(gnutls_session_t s)
{
	for (char byte = 0; s->flight < FLIGHTS; s->flight++) {
		if ((s->flight % 2 == 0) == s->is_client)
			s->push(s->transport, &byte, 1);
		else if (s->pull(s->transport, &byte, 1) < 0)
			return GNUTLS_E_AGAIN;
	}
	return 0;
}

static ssize_t record_send(gnutls_session_t s, const void *bytes, size_t length)
{
	ssize_t sent = s->push(s->transport, bytes,
			       length < RECORD_BYTES ? length : RECORD_BYTES);

	return sent < 0 ? GNUTLS_E_PUSH_ERROR : sent;
}

static ssize_t record_recv(gnutls_session_t s, void *bytes, size_t size)
{
	ssize_t got = s->pull(s->transport, bytes, size);

	return got < 0 ? GNUTLS_E_AGAIN : got;
}

static void set_transport(gnutls_session_t s, gnutls_transport_ptr_t transport)
{
	s->transport = transport;
}

static void set_push(gnutls_session_t s, gnutls_push_func push)
{
	s->push = push;
}

static void set_pull(gnutls_session_t s, gnutls_pull_func pull)
{
	s->pull = pull;
}

static int export_key(gnutls_session_t s, size_t label_length,
		      const char *label, size_t context_length,
		      const char *context, size_t length, char *ret_bytes)
{
	memset(ret_bytes, 0, length);
	return 0;
}

/* clang-format off */
static void set_errno(gnutls_session_t s, int err) {}
static void set_timeout(gnutls_session_t s, unsigned ms) {}
static void set_wait(gnutls_session_t s, gnutls_pull_timeout_func wait) {}
static size_t pending(gnutls_session_t s) { return 0; }
static gnutls_protocol_t version(gnutls_session_t s) { return GNUTLS_TLS1_3; }
static int set_priority(gnutls_session_t s, const char *text, const char **ret_at) { return 0; }
static int set_name(gnutls_session_t s, gnutls_server_name_type_t type, const void *name,
		    size_t length) { return 0; }
/* clang-format on */

OS_WRAP(const struct tls *, tls_load, void)
{
	static const struct tls table = {
		.deinit = deinit,
		.error_is_fatal = gnutls_error_is_fatal,
		.handshake = handshake,
		.handshake_set_timeout = set_timeout,
		.init = init,
		.prf_rfc5705 = export_key,
		.priority_set_direct = set_priority,
		.protocol_get_version = version,
		.record_check_pending = pending,
		.record_recv = record_recv,
		.record_send = record_send,
		.server_name_set = set_name,
		.strerror = gnutls_strerror,
		.transport_set_errno = set_errno,
		.transport_set_ptr = set_transport,
		.transport_set_pull_function = set_pull,
		.transport_set_pull_timeout_function = set_wait,
		.transport_set_push_function = set_push,
	};

	return &table;
}

OS_WRAP(int, tls_trust_begin, gnutls_session_t session)
{
	return 0;
}

OS_WRAP(unsigned, tls_trust_check, struct tls_trust *trust,
	gnutls_session_t session, char *name)
{
	return 0;
}

OS_WRAP(int, front_trust_open, const struct front_seed *seed,
	struct front_counts *counts, struct front_trust **ret_trust)
{
	*ret_trust = NULL;
	return 0;
}

OS_WRAP(void, front_trust_follow, struct front_trust *trust, bool is_forced)
{
}

OS_WRAP(bool, front_trust_has_certificate, const struct front_trust *trust)
{
	return true;
}

OS_WRAP(int, front_trust_begin, struct front_trust *trust,
	gnutls_session_t *ret_session)
{
	return init(ret_session, GNUTLS_SERVER);
}

OS_WRAP(void, front_trust_end, gnutls_session_t session)
{
	deinit(session);
}
