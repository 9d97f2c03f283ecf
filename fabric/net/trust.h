/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_NET_TRUST_H
#define PETAL_FABRIC_NET_TRUST_H

#include <gnutls/gnutls.h>

/*
 * The authorities that a client trusts: those in a file, or the host's. Each check uses the file as
 * it is then, so a running client follows a change of the authority. While the file is missing or
 * has no certificate, its last contents count.
 *
 * Call tls_load() first. Any thread may call these functions.
 */
struct tls_trust;

/* Returns NULL if no certificate can be read from @file. */
struct tls_trust *tls_trust_open(const char *file);
/* @trust may be NULL. */
void tls_trust_close(struct tls_trust *trust);

/* Prepares a client's session for its handshake, which checks nothing. Returns a code of GnuTLS. */
int tls_trust_begin(gnutls_session_t session);

/*
 * Returns the faults (GNUTLS_CERT_...) of the server's certificate for @name, or 0. If @trust is
 * NULL, the host's authorities count. Those take megabytes, so a process keeps one copy to its end.
 */
unsigned tls_trust_check(struct tls_trust *trust, gnutls_session_t session,
			 char *name);

#endif
