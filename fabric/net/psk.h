/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_NET_PSK_H
#define PETAL_FABRIC_NET_PSK_H

#include "fabric/net/tls.h"

/*
 * The TLS session of two nodes: TLS 1.3 with a pre-shared key and ECDHE, as between routers. Each
 * connection has its own key, from keyring_psk(). So the handshake proves both ends, and a node key
 * that is stolen later opens no recorded traffic.
 */

#define TLS_PSK_KEY_BYTES 32

struct tls_psk {
	struct tls_stream stream; /* first, so its address leads to the key */
	gnutls_psk_client_credentials_t client;
	gnutls_psk_server_credentials_t server;
	uint8_t key[TLS_PSK_KEY_BYTES];
	const char *
		failure; /* GnuTLS's reason why the handshake has failed, or NULL */
};

/* Returns NULL if GnuTLS or memory is missing. */
struct tls_psk *tls_psk_open(bool is_caller,
			     const uint8_t key[TLS_PSK_KEY_BYTES]);
/* @psk may be NULL. */
void tls_psk_close(struct tls_psk *psk);

/* Returns 0 when the handshake is complete; 1 if it needs more bytes; or -PETAL_EAUTH. */
int tls_psk_shake(struct tls_psk *psk);

/* These move bytes of the stream without waiting. They return 0, -EPIPE at the end, or an error. */
int tls_psk_receive(struct tls_psk *psk, int fd);
int tls_psk_send(struct tls_psk *psk, int fd);

#endif
