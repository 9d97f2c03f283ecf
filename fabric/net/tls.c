/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/net/tls.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>
#include <string.h>

static pthread_once_t once = PTHREAD_ONCE_INIT;
static struct tls table;
static bool is_loaded;
static gnutls_certificate_credentials_t host_trust;

static void find(void *library, const char *name, void *ret_function)
{
	void *symbol = dlsym(library, name);

	memcpy(ret_function, &symbol, sizeof(symbol));
	is_loaded = is_loaded && symbol != NULL;
}

static void load(void)
{
	/* The wheel's copy has a private name: fabric/packaging/dist. */
	void *library = dlopen("libgnutls-petalith.so.30", RTLD_NOW);

	if (!library)
		library = dlopen(TLS_LIBRARY, RTLD_NOW);
	if (!library)
		return;
	is_loaded = true;
#define TLS_FIND(name) find(library, "gnutls_" #name, &table.name);
	TLS_FUNCTIONS(TLS_FIND)
}

const struct tls *tls_load(void)
{
	pthread_once(&once, load);
	return is_loaded ? &table : NULL;
}

/* The GnuTLS of the archive (./dev dist) knows only Debian's file. These are RHEL's and SUSE's. */
static bool trust_other_file(gnutls_certificate_credentials_t trust)
{
	static const char *const files[] = { "/etc/pki/tls/certs/ca-bundle.crt",
					     "/etc/ssl/ca-bundle.pem" };

	for (size_t i = 0; i < sizeof(files) / sizeof(*files); i++)
		if (table.certificate_set_x509_trust_file(
			    trust, files[i], GNUTLS_X509_FMT_PEM) > 0)
			return true;
	return false;
}

static void load_host_trust(void)
{
	gnutls_certificate_credentials_t trust;

	if (table.certificate_allocate_credentials(&trust) != 0)
		return;
	if (table.certificate_set_x509_system_trust(trust) > 0 ||
	    trust_other_file(trust))
		host_trust = trust;
	else
		table.certificate_free_credentials(trust);
}

gnutls_certificate_credentials_t tls_host_trust(void)
{
	static pthread_once_t trust_once = PTHREAD_ONCE_INIT;

	pthread_once(&trust_once, load_host_trust);
	return host_trust;
}
