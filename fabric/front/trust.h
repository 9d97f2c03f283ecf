/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_TRUST_H
#define PETAL_FABRIC_FRONT_TRUST_H

#include <gnutls/gnutls.h>
#include <stdbool.h>
#include <stdint.h>

#include "fabric/front/seed.h"

/**
 * DOC: trust - the certificate with which a front proves itself, by TLS 1.2 or 1.3
 *
 * The front shows the operator's certificate. Without one, it shows a certificate that it has made
 * itself. Callers with a pass (keys.h), and clients on this host, need not check it, because the
 * native protocol also proves that both sides have the caller's secret.
 *
 * A new certificate is used for new sessions. Older sessions keep theirs.
 *
 * Threads: one.
 */

/* For a client of another host, if the front has no certificate. */
#define FRONT_TRUST_NO_CERTIFICATE                                            \
	"this node has no certificate, so it serves only clients on its own " \
	"host: set tls_certificate in its petald.conf"

struct front_proof;
struct front_trust;

/*
 * A certificate that cannot be used is no error: @counts says why, and the front goes on without.
 *
 * Return: 0, -ENOMEM, or -EOPNOTSUPP if GnuTLS refuses.
 */
int front_trust_open(const struct front_seed *seed, struct front_counts *counts,
		     struct front_trust **ret_trust);
/* Call it after the end of all sessions. */
void front_trust_close(struct front_trust *trust);

/* Reads the files again that have changed, or all if @is_forced. Call it once a second. */
void front_trust_follow(struct front_trust *trust, bool is_forced);

/* Whether the operator's certificate is in use. */
bool front_trust_has_certificate(const struct front_trust *trust);

/**
 * front_trust_begin() - make the session for a caller
 *
 * The session has GNUTLS_NONBLOCK and GNUTLS_NO_SIGNAL, its priorities and its credentials. The
 * caller sets its transport.
 *
 * Return: 0, or -ENOMEM.
 */
int front_trust_begin(struct front_trust *trust, gnutls_session_t *ret_session);
/* Takes the place of gnutls_deinit(). */
void front_trust_end(gnutls_session_t session);

/*
 * Gives the priorities and the present certificate to a session that another library has made.
 * Return the result after the end of that session. NULL: no memory.
 */
struct front_proof *front_trust_lend(struct front_trust *trust,
				     gnutls_session_t session);
/* @proof may be NULL. */
void front_trust_return(struct front_proof *proof);

#endif
