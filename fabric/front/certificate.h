/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_CERTIFICATE_H
#define PETAL_FABRIC_FRONT_CERTIFICATE_H

#include <gnutls/x509.h>

/**
 * DOC: certificate - read and make certificates of X.509
 *
 * All files are PEM. All keys that these functions make are ECDSA keys on the curve P-256.
 */

#define FRONT_CERTIFICATE_WHY 512u
#define FRONT_CERTIFICATE_DAYS 3650
/* In a certificate with this common name, the first host is a name of all nodes. */
#define FRONT_CERTIFICATE_SHARED "petal-fronts"

/* A certificate with its private key. */
struct front_certificate {
	gnutls_x509_crt_t crt;
	gnutls_x509_privkey_t key;
};

/**
 * front_certificate_load() - read a chain of certificates and its key, for a server
 * @why: one sentence, unless the result is 0
 *
 * Return: 0; 1 if the certificate has expired or is not valid yet, but was loaded; or -EINVAL.
 */
int front_certificate_load(const char *chain, const char *key,
			   char why[FRONT_CERTIFICATE_WHY],
			   gnutls_certificate_credentials_t *ret_credentials);

/* Return: a copy of the first certificate, for gnutls_x509_crt_deinit(); NULL: no memory. */
gnutls_x509_crt_t
front_certificate_first(gnutls_certificate_credentials_t credentials);

/**
 * front_certificate_make() - make a key and a certificate for FRONT_CERTIFICATE_DAYS
 * @issuer: NULL: the certificate signs itself, and is an authority if it has no @hosts
 * @hosts: host names and addresses, without ports and brackets; NULL ends the list
 *
 * Return: 0, or an error of GnuTLS.
 */
int front_certificate_make(const struct front_certificate *issuer,
			   const char *name, const char *const *hosts,
			   struct front_certificate *ret_made);

void front_certificate_free(struct front_certificate *certificate);

/* Makes credentials with a certificate that nobody trusts. Return: 0, or an error of GnuTLS. */
int front_certificate_invent(gnutls_certificate_credentials_t *ret_credentials);

#endif
