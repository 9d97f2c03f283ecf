/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/certificate.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <gnutls/crypto.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define FILE_BYTES_MAX (1u << 20)
#define DAY_S 86400

/* A pipe in the file's place must not block the front. Return: NULL, or why the file is useless. */
static const char *read_file(const char *path, gnutls_datum_t *ret_data)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
	const char *why = NULL;
	struct stat file;
	ssize_t length;

	if (fd < 0)
		return strerrordesc_np(errno);
	if (fstat(fd, &file) < 0 || !S_ISREG(file.st_mode) ||
	    file.st_size > FILE_BYTES_MAX)
		why = "expected a regular file of at most 1 MiB";
	else if ((ret_data->data = calloc(1, (size_t)file.st_size + 1)) ==
			 NULL ||
		 (length = read(fd, ret_data->data, (size_t)file.st_size)) < 0)
		why = strerrordesc_np(errno);
	else
		ret_data->size = (unsigned)length;
	close(fd);
	return why;
}

static int set_files(gnutls_certificate_credentials_t credentials,
		     const char *chain, const char *key, char *why)
{
	const char *paths[] = { chain, key }, *fault = NULL;
	gnutls_datum_t data[2] = { 0 };
	int err = 0;

	for (unsigned i = 0; i < 2 && fault == NULL; i++) {
		fault = read_file(paths[i], &data[i]);
		if (fault != NULL)
			snprintf(why, FRONT_CERTIFICATE_WHY,
				 "cannot read the %s '%.300s': %s",
				 i == 0 ? "certificate" : "key", paths[i],
				 fault);
	}
	if (fault == NULL)
		err = gnutls_certificate_set_x509_key_mem(
			credentials, &data[0], &data[1], GNUTLS_X509_FMT_PEM);
	if (err == GNUTLS_E_CERTIFICATE_KEY_MISMATCH)
		snprintf(
			why, FRONT_CERTIFICATE_WHY,
			"the key '%.200s' does not belong to the certificate '%.200s'",
			key, chain);
	else if (err < 0)
		snprintf(
			why, FRONT_CERTIFICATE_WHY,
			"cannot use '%.150s' and '%.150s', expected certificates and a key "
			"without a password, in PEM (%.100s)",
			chain, key, gnutls_strerror(err));
	if (data[1].data != NULL)
		explicit_bzero(data[1].data, data[1].size);
	free(data[0].data);
	free(data[1].data);
	return fault != NULL || err < 0 ? -EINVAL : 0;
}

gnutls_x509_crt_t
front_certificate_first(gnutls_certificate_credentials_t credentials)
{
	gnutls_x509_crt_t *list, first;
	unsigned count;

	if (gnutls_certificate_get_x509_crt(credentials, 0, &list, &count) < 0)
		return NULL;
	first = list[0];
	while (count > 1)
		gnutls_x509_crt_deinit(list[--count]);
	gnutls_free(list);
	return first;
}

static int check_time(gnutls_certificate_credentials_t credentials,
		      const char *chain, char *why)
{
	gnutls_x509_crt_t first = front_certificate_first(credentials);
	time_t from = gnutls_x509_crt_get_activation_time(first);
	time_t until = gnutls_x509_crt_get_expiration_time(first);
	time_t now = time(NULL);
	char day[32] = "?";
	struct tm fields;

	gnutls_x509_crt_deinit(first);
	if (from <= now && now <= until)
		return 0;
	if (gmtime_r(now < from ? &from : &until, &fields) != NULL)
		strftime(day, sizeof(day), "%F %T UTC", &fields);
	snprintf(why, FRONT_CERTIFICATE_WHY, "the certificate '%.300s' %s %s",
		 chain, now < from ? "is not valid before" : "has expired on",
		 day);
	return 1;
}

int front_certificate_load(const char *chain, const char *key,
			   char why[FRONT_CERTIFICATE_WHY],
			   gnutls_certificate_credentials_t *ret_credentials)
{
	gnutls_certificate_credentials_t credentials;

	if (gnutls_certificate_allocate_credentials(&credentials) < 0) {
		strcpy(why, "no memory is left for the certificate");
		return -EINVAL;
	}
	if (set_files(credentials, chain, key, why) < 0) {
		gnutls_certificate_free_credentials(credentials);
		return -EINVAL;
	}
	*ret_credentials = credentials;
	return check_time(credentials, chain, why);
}

static int add_host(gnutls_x509_crt_t crt, const char *host)
{
	uint8_t address[16];
	unsigned length = inet_pton(AF_INET, host, address) == 1    ? 4
			  : inet_pton(AF_INET6, host, address) == 1 ? 16
								    : 0;

	return length > 0 ? gnutls_x509_crt_set_subject_alt_name(
				    crt, GNUTLS_SAN_IPADDRESS, address, length,
				    GNUTLS_FSAN_APPEND)
			  : gnutls_x509_crt_set_subject_alt_name(
				    crt, GNUTLS_SAN_DNSNAME, host,
				    (unsigned)strlen(host), GNUTLS_FSAN_APPEND);
}

/* Strict clients, such as Python 3.13, need the usages and the ids of the keys. */
static int set_purpose(const struct front_certificate *made,
		       const char *const *hosts)
{
	bool is_authority = hosts[0] == NULL;
	uint8_t id[64];
	size_t length = sizeof(id);
	int err = gnutls_x509_crt_get_key_id(made->crt, 0, id, &length);

	if (err == 0)
		err = gnutls_x509_crt_set_subject_key_id(made->crt, id, length);
	if (err == 0)
		err = gnutls_x509_crt_set_basic_constraints(
			made->crt, is_authority, is_authority ? 0 : -1);
	if (err == 0)
		err = gnutls_x509_crt_set_key_usage(
			made->crt, is_authority ? GNUTLS_KEY_KEY_CERT_SIGN
						: GNUTLS_KEY_DIGITAL_SIGNATURE);
	if (err == 0 && !is_authority)
		err = gnutls_x509_crt_set_key_purpose_oid(
			made->crt, GNUTLS_KP_TLS_WWW_SERVER, 0);
	for (; err == 0 && *hosts != NULL; hosts++)
		err = add_host(made->crt, *hosts);
	return err;
}

/* The certificate begins a day ago, for clients whose clocks are behind. */
static int set_subject(const struct front_certificate *made, const char *name)
{
	time_t now = time(NULL);
	uint8_t serial[16];
	int err = gnutls_rnd(GNUTLS_RND_NONCE, serial, sizeof(serial));

	serial[0] = (serial[0] & 0x3f) | 0x40;
	if (err == 0)
		err = gnutls_x509_crt_set_version(made->crt, 3);
	if (err == 0)
		err = gnutls_x509_crt_set_serial(made->crt, serial,
						 sizeof(serial));
	if (err == 0)
		err = gnutls_x509_crt_set_activation_time(made->crt,
							  now - DAY_S);
	if (err == 0)
		err = gnutls_x509_crt_set_expiration_time(
			made->crt,
			now + (time_t)FRONT_CERTIFICATE_DAYS * DAY_S);
	if (err == 0)
		err = gnutls_x509_crt_set_dn_by_oid(made->crt,
						    GNUTLS_OID_X520_COMMON_NAME,
						    0, name,
						    (unsigned)strlen(name));
	return err < 0 ? err : gnutls_x509_crt_set_key(made->crt, made->key);
}

static int sign(gnutls_x509_crt_t crt, const struct front_certificate *issuer)
{
	uint8_t id[64];
	size_t length = sizeof(id);
	int err = 0;

	if (gnutls_x509_crt_get_subject_key_id(issuer->crt, id, &length,
					       NULL) == 0)
		err = gnutls_x509_crt_set_authority_key_id(crt, id, length);
	return err < 0 ? err
		       : gnutls_x509_crt_sign2(crt, issuer->crt, issuer->key,
					       GNUTLS_DIG_SHA256, 0);
}

int front_certificate_make(const struct front_certificate *issuer,
			   const char *name, const char *const *hosts,
			   struct front_certificate *ret_made)
{
	struct front_certificate made = { 0 };
	int err = gnutls_x509_privkey_init(&made.key);

	if (err == 0)
		err = gnutls_x509_privkey_generate(
			made.key, GNUTLS_PK_ECDSA,
			GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0);
	if (err == 0)
		err = gnutls_x509_crt_init(&made.crt);
	if (err == 0)
		err = set_subject(&made, name);
	if (err == 0)
		err = set_purpose(&made, hosts);
	if (err == 0)
		err = sign(made.crt, issuer != NULL ? issuer : &made);
	if (err < 0)
		front_certificate_free(&made);
	else
		*ret_made = made;
	return err;
}

void front_certificate_free(struct front_certificate *certificate)
{
	if (certificate->crt != NULL)
		gnutls_x509_crt_deinit(certificate->crt);
	if (certificate->key != NULL)
		gnutls_x509_privkey_deinit(certificate->key);
	*certificate = (struct front_certificate){ 0 };
}

int front_certificate_invent(gnutls_certificate_credentials_t *ret_credentials)
{
	static const char *const hosts[] = { "localhost", NULL };
	gnutls_certificate_credentials_t credentials;
	struct front_certificate made;
	int err = front_certificate_make(
		NULL, "petal-front without a certificate", hosts, &made);

	if (err < 0)
		return err;
	err = gnutls_certificate_allocate_credentials(&credentials);
	if (err == 0) {
		err = gnutls_certificate_set_x509_key(credentials, &made.crt, 1,
						      made.key);
		if (err < 0)
			gnutls_certificate_free_credentials(credentials);
		else
			*ret_credentials = credentials;
	}
	front_certificate_free(&made);
	return err < 0 ? err : 0;
}
