/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_NET_TLS_H
#define PETAL_FABRIC_NET_TLS_H

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>

#include "fabric/net/bytes.h"

/*
 * GnuTLS, loaded at the first connection that needs it. Its libraries would otherwise delay the
 * start of each program that has a client.
 */

/* clang-format off */
#define TLS_FUNCTIONS(X) \
	X(certificate_allocate_credentials) X(certificate_free_credentials) \
	X(certificate_set_x509_system_trust) X(certificate_set_x509_trust_file) \
	X(certificate_verify_peers) X(credentials_set) X(deinit) X(error_is_fatal) X(handshake) \
	X(handshake_set_timeout) X(init) X(prf_rfc5705) X(priority_set_direct) \
	X(protocol_get_version) X(record_check_pending) X(record_recv) X(record_send) \
	X(server_name_set) X(strerror) X(transport_set_errno) X(transport_set_ptr) \
	X(transport_set_pull_function) X(transport_set_pull_timeout_function) \
	X(transport_set_push_function) \
	X(aead_cipher_decrypt) X(aead_cipher_deinit) X(aead_cipher_encrypt) X(aead_cipher_init) \
	X(cipher_get) X(malloc) X(psk_allocate_client_credentials) \
	X(psk_allocate_server_credentials) X(psk_free_client_credentials) \
	X(psk_free_server_credentials) X(psk_set_client_credentials) \
	X(psk_set_server_credentials_function) X(transport_get_ptr)
/* clang-format on */

#define TLS_LIBRARY "libgnutls.so.30"

/* Between routers, and between nodes. A host's FIPS policy forbids X25519. */
#define TLS_PSK_PRIORITY                                                \
	"NORMAL:-VERS-ALL:+VERS-TLS1.3:-KX-ALL:+ECDHE-PSK:-CIPHER-ALL:" \
	"+AES-128-GCM:+CHACHA20-POLY1305:-GROUP-ALL:+GROUP-X25519:"     \
	"+GROUP-SECP256R1"

/* Each field is the function with the prefix gnutls_. */
struct tls {
#define TLS_FIELD(name) __typeof__(gnutls_##name) *(name);
	TLS_FUNCTIONS(TLS_FIELD)
#undef TLS_FIELD
};

/* Returns NULL if the library cannot be loaded. Any thread may call this. */
const struct tls *tls_load(void);

/* A session that reads and writes only two buffers, which its owner connects to a transport. */
struct tls_stream {
	const struct tls *tls;
	gnutls_session_t session; /* NULL: in clear */
	struct net_bytes in, out; /* records of TLS */
};

/* The stream must not move afterwards. The next three functions return 0 or a code of GnuTLS. */
void tls_stream_begin(struct tls_stream *stream, const struct tls *tls,
		      gnutls_session_t session);
/* After a code that is not fatal, the handshake needs more bytes. */
int tls_stream_shake(struct tls_stream *stream);
/* Encrypts and drops the bytes of @plain, until @most bytes wait in "out". */
int tls_stream_seal(struct tls_stream *stream, struct net_bytes *plain,
		    size_t most);
/* Decrypts all records to @plain, or only one. Returns 1 if the peer has ended the session. */
int tls_stream_unseal(struct tls_stream *stream, struct net_bytes *plain,
		      bool is_single);

#endif
