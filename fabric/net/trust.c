/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/net/trust.h"

#include <gnutls/x509.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/net/tls.h"

struct tls_trust {
	char *file; /* absolute; NULL: the host's store, or a pipe that was read once */
	struct stat seen;
	gnutls_certificate_credentials_t credentials;
};

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct tls_trust host;
/* A session holds only these, so the others can be replaced during its handshake. */
static gnutls_certificate_credentials_t blank;

static void lock(void)
{
	pthread_mutex_lock(&mutex);
}

static void unlock(void)
{
	pthread_mutex_unlock(&mutex);
}

/* The GnuTLS of the archive (./dev dist) knows only Debian's file, and not RHEL's or SUSE's. */
static void init(void)
{
	static const char *const bundles[] = {
		"/etc/ssl/certs/ca-certificates.crt",
		"/etc/pki/tls/certs/ca-bundle.crt",
		"/etc/ssl/ca-bundle.pem",
	};

	pthread_atfork(lock, unlock, unlock);
	tls_load()->certificate_allocate_credentials(&blank);
	for (size_t i = 0; !host.file && i < sizeof(bundles) / sizeof(*bundles);
	     i++) {
		if (access(bundles[i], R_OK) == 0)
			host.file = strdup(bundles[i]);
	}
}

static bool load(struct tls_trust *trust, const char *file)
{
	const struct tls *tls = tls_load();
	gnutls_certificate_credentials_t fresh;

	if (tls->certificate_allocate_credentials(&fresh) != 0)
		return false;
	if ((trust != &host ||
	     tls->certificate_set_x509_system_trust(fresh) <= 0) &&
	    (!file || tls->certificate_set_x509_trust_file(
			      fresh, file, GNUTLS_X509_FMT_PEM) <= 0)) {
		tls->certificate_free_credentials(fresh);
		return false;
	}
	if (trust->credentials)
		tls->certificate_free_credentials(trust->credentials);
	trust->credentials = fresh;
	return true;
}

static void refresh(struct tls_trust *trust)
{
	const struct stat *seen = &trust->seen;
	struct stat now = {};
	bool has_changed =
		trust->file && stat(trust->file, &now) == 0 &&
		(now.st_ino != seen->st_ino || now.st_size != seen->st_size ||
		 memcmp(&now.st_ctim, &seen->st_ctim, sizeof(now.st_ctim)));

	if ((has_changed || !trust->credentials) && load(trust, trust->file))
		trust->seen = now;
}

/* The program may change its working directory later. */
static char *absolute(const char *file)
{
	char *dir = file[0] == '/' ? strdup("") : get_current_dir_name(), *path;

	if (!dir || asprintf(&path, "%s/%s", dir, file) < 0)
		path = NULL;
	free(dir);
	return path;
}

struct tls_trust *tls_trust_open(const char *file)
{
	struct tls_trust *trust = calloc(1, sizeof(*trust));

	if (!trust || stat(file, &trust->seen) < 0 || !load(trust, file)) {
		free(trust);
		return NULL;
	}
	if (S_ISREG(trust->seen.st_mode))
		trust->file = absolute(file);
	return trust;
}

void tls_trust_close(struct tls_trust *trust)
{
	if (!trust)
		return;
	tls_load()->certificate_free_credentials(trust->credentials);
	free(trust->file);
	free(trust);
}

int tls_trust_begin(gnutls_session_t session)
{
	pthread_once(&once, init);
	return blank ? tls_load()->credentials_set(
			       session, GNUTLS_CRD_CERTIFICATE, blank)
		     : GNUTLS_E_MEMORY_ERROR;
}

unsigned tls_trust_check(struct tls_trust *trust, gnutls_session_t session,
			 char *name)
{
	const struct tls *tls = tls_load();
	char purpose[] = GNUTLS_KP_TLS_WWW_SERVER;
	gnutls_typed_vdata_st wanted[] = {
		{ GNUTLS_DT_DNS_HOSTNAME, (unsigned char *)name, 0 },
		{ GNUTLS_DT_KEY_PURPOSE_OID, (unsigned char *)purpose, 0 },
	};
	unsigned faults;

	if (!trust)
		trust = &host;
	lock();
	refresh(trust);
	if (!trust->credentials ||
	    tls->credentials_set(session, GNUTLS_CRD_CERTIFICATE,
				 trust->credentials) != 0 ||
	    tls->certificate_verify_peers(session, wanted, 2, &faults) != 0)
		faults = GNUTLS_CERT_INVALID;
	tls->credentials_set(session, GNUTLS_CRD_CERTIFICATE, blank);
	unlock();
	return faults;
}
