/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/trust.h"

#include <errno.h>
#include <gnutls/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/stat.h>
#include <time.h>

#include "fabric/front/certificate.h"

#define PRIORITY                                                       \
	"NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:-RSA:-CIPHER-ALL:" \
	"+AES-128-GCM:+AES-256-GCM:+CHACHA20-POLY1305:%SERVER_PRECEDENCE"

/* A certificate with its key. Each session holds it, and so does the trust while it is in use. */
struct front_proof {
	gnutls_certificate_credentials_t credentials;
	unsigned holds;
};

/* The fields of stat() by which a change of a file shows. */
struct sight {
	uint64_t device, inode, size, changed_s, changed_ns;
};

struct front_trust {
	const char *chain, *key; /* the files */
	const char *address;
	struct front_certificate_counts *counts;
	gnutls_priority_t priority;
	struct front_proof *proof; /* NULL: none was needed yet */
	bool is_operators;
	struct sight seen[2];
	bool has_failed; /* with the files of @seen */
};

void front_trust_return(struct front_proof *proof)
{
	if (proof == NULL || --proof->holds > 0)
		return;
	gnutls_certificate_free_credentials(proof->credentials);
	free(proof);
}

static int use(struct front_trust *trust,
	       gnutls_certificate_credentials_t credentials)
{
	struct front_proof *proof = malloc(sizeof(*proof));

	if (proof == NULL) {
		gnutls_certificate_free_credentials(credentials);
		return -ENOMEM;
	}
	*proof = (struct front_proof){ credentials, 1 };
	front_trust_return(trust->proof);
	trust->proof = proof;
	return 0;
}

static struct sight look_at(const char *path)
{
	struct stat file;

	if (stat(path, &file) < 0)
		return (struct sight){ 0 };
	return (struct sight){ file.st_dev, file.st_ino, (uint64_t)file.st_size,
			       (uint64_t)file.st_ctim.tv_sec,
			       (uint64_t)file.st_ctim.tv_nsec };
}

static void note_shared_name(gnutls_x509_crt_t crt,
			     struct front_certificate_counts *counts)
{
	char common[sizeof(FRONT_CERTIFICATE_SHARED)];
	char name[sizeof(counts->shared_name)] = "";
	size_t common_bytes = sizeof(common), name_bytes = sizeof(name) - 1;

	if (crt == NULL ||
	    gnutls_x509_crt_get_dn_by_oid(crt, GNUTLS_OID_X520_COMMON_NAME, 0,
					  0, common, &common_bytes) < 0 ||
	    strcmp(common, FRONT_CERTIFICATE_SHARED) != 0 ||
	    gnutls_x509_crt_get_subject_alt_name(crt, 0, name, &name_bytes,
						 NULL) != GNUTLS_SAN_DNSNAME)
		name[0] = '\0';
	memcpy(counts->shared_name, name, sizeof(name));
}

static void note_certificate(const struct front_trust *trust)
{
	gnutls_x509_crt_t first =
		front_certificate_first(trust->proof->credentials);
	time_t expires_s = gnutls_x509_crt_get_expiration_time(first);
	struct front_certificate_counts *counts = trust->counts;
	const char *from = trust->address + (trust->address[0] == '[');
	char host[sizeof(((struct front_seed *)0)->address)];

	snprintf(host, sizeof(host), "%.*s",
		 (int)strcspn(from, from == trust->address ? ":" : "]"), from);
	counts->refusal[0] = '\0';
	note_shared_name(first, counts);
	petal_store(&counts->names_node,
		    first != NULL &&
			    gnutls_x509_crt_check_hostname(first, host) != 0,
		    PETAL_RELAXED);
	petal_store(&counts->expires_s, expires_s > 0 ? (uint64_t)expires_s : 1,
		    PETAL_RELAXED);
	petal_add(&counts->loads, 1, PETAL_RELAXED);
	gnutls_x509_crt_deinit(first);
}

/* Files that are not valid now are better than none, because they may become valid. */
static bool load(struct front_trust *trust, char why[FRONT_CERTIFICATE_WHY])
{
	gnutls_certificate_credentials_t credentials;
	int outcome = front_certificate_load(trust->chain, trust->key, why,
					     &credentials);

	if (outcome < 0)
		return false;
	if (outcome > 0 && trust->is_operators) {
		gnutls_certificate_free_credentials(credentials);
		return false;
	}
	if (use(trust, credentials) < 0) {
		strcpy(why, "no memory is left for the certificate");
		return false;
	}
	trust->is_operators = true;
	note_certificate(trust);
	return true;
}

/*
 * An operator replaces two files, one after the other. So a change is reported as wrong only if it
 * is still wrong at the next call. Wrong files are tried at each call, because time may mend them.
 */
void front_trust_follow(struct front_trust *trust, bool is_forced)
{
	struct front_certificate_counts *counts = trust->counts;
	char why[FRONT_CERTIFICATE_WHY];
	struct sight seen[2];
	bool is_new;

	if (trust->chain[0] == '\0')
		return;
	seen[0] = look_at(trust->chain);
	seen[1] = look_at(trust->key);
	is_new = memcmp(seen, trust->seen, sizeof(seen)) != 0;
	if (!is_new && !is_forced && !trust->has_failed)
		return;
	memcpy(trust->seen, seen, sizeof(seen));
	trust->has_failed = !load(trust, why);
	if (!trust->has_failed ||
	    (!is_forced && (is_new || strcmp(why, counts->refusal) == 0)))
		return;
	snprintf(counts->refusal, sizeof(counts->refusal), "%s", why);
	petal_add(&counts->refusals, 1, PETAL_RELEASE(REFUSAL));
}

bool front_trust_has_certificate(const struct front_trust *trust)
{
	return trust->is_operators;
}

struct front_proof *front_trust_lend(struct front_trust *trust,
				     gnutls_session_t session)
{
	gnutls_certificate_credentials_t credentials;

	if (trust->proof == NULL &&
	    (front_certificate_invent(&credentials) < 0 ||
	     use(trust, credentials) < 0))
		return NULL;
	if (gnutls_priority_set(session, trust->priority) < 0 ||
	    gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE,
				   trust->proof->credentials) < 0)
		return NULL;
	trust->proof->holds++;
	return trust->proof;
}

int front_trust_begin(struct front_trust *trust, gnutls_session_t *ret_session)
{
	struct front_proof *proof;
	gnutls_session_t session;

	if (gnutls_init(&session, GNUTLS_SERVER | GNUTLS_NONBLOCK |
					  GNUTLS_NO_SIGNAL |
					  GNUTLS_NO_TICKETS) < 0)
		return -ENOMEM;
	proof = front_trust_lend(trust, session);
	if (proof == NULL) {
		gnutls_deinit(session);
		return -ENOMEM;
	}
	gnutls_db_set_ptr(session, proof);
	*ret_session = session;
	return 0;
}

void front_trust_end(gnutls_session_t session)
{
	/* The front resumes no sessions, so the pointer for their cache is free. */
	struct front_proof *proof = gnutls_db_get_ptr(session);

	gnutls_deinit(session);
	front_trust_return(proof);
}

int front_trust_open(const struct front_seed *seed, struct front_counts *counts,
		     struct front_trust **ret_trust)
{
	struct front_trust *trust = calloc(1, sizeof(*trust));

	if (trust == NULL)
		return -ENOMEM;
	if (gnutls_priority_init(&trust->priority, PRIORITY, NULL) < 0) {
		free(trust);
		return -EOPNOTSUPP;
	}
	trust->chain = seed->keys.tls_certificate;
	trust->key = seed->keys.tls_key[0] != '\0' ? seed->keys.tls_key
						   : trust->chain;
	trust->address = seed->address;
	trust->counts = &counts->certificate;
	petal_store(&trust->counts->expires_s, 0, PETAL_RELAXED);
	front_trust_follow(trust, true);
	*ret_trust = trust;
	return 0;
}

void front_trust_close(struct front_trust *trust)
{
	if (trust == NULL)
		return;
	front_trust_return(trust->proof);
	gnutls_priority_deinit(trust->priority);
	free(trust);
}
