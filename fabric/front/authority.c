/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal certificate: a small authority for the fronts of one cluster. It is a program of its own,
 * so that petal needs no GnuTLS.
 */
#include <arpa/inet.h>
#include <fcntl.h>
#include <getopt.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "fabric/config/replace.h"
#include "fabric/front/certificate.h"
#include "fabric/program/begin.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"

#define COMMAND "petal certificate"
#define HOST_MAX 253u
#define HOST_CHARS                                             \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" \
	"0123456789-_.*"

/* The parts of a file. */
enum { CERTIFICATE = 1, KEY = 2 };

static void usage(FILE *to)
{
	fputs("Usage: petal certificate [--authority DIR] [--shared-name NAME] FILE HOST...\n\n"
	      "Writes a new certificate and its key into FILE, for tls_certificate of a node.\n"
	      "Each HOST is a name or an address by which clients reach that node.\n\n"
	      "  --authority DIR     the directory with ca.pem and ca.key, which sign the\n"
	      "                      certificate; they are made if both are missing\n"
	      "                      (default: the directory of FILE)\n"
	      "  --shared-name NAME  a host name of all nodes, which petal client add then\n"
	      "                      prints as the endpoint of SQS\n",
	      to);
}

static bool fail(const char *what, const char *path, const char *why)
{
	fprintf(stderr, COMMAND ": cannot %s '%s': %s\n", what, path, why);
	return false;
}

static bool store(const struct front_certificate *made, unsigned parts,
		  const char *path)
{
	const struct petal_file_rights open_to_all = { .mode = 0644 };
	gnutls_datum_t crt = { 0 }, key = { 0 };
	char *text = NULL;
	int length = -1, err = -ENOMEM;

	if (gnutls_x509_crt_export2(made->crt, GNUTLS_X509_FMT_PEM, &crt) ==
		    0 &&
	    gnutls_x509_privkey_export2_pkcs8(made->key, GNUTLS_X509_FMT_PEM,
					      NULL, GNUTLS_PKCS_PLAIN,
					      &key) == 0)
		length = asprintf(&text, "%.*s%.*s",
				  parts & CERTIFICATE ? (int)crt.size : 0,
				  crt.data, parts & KEY ? (int)key.size : 0,
				  key.data);
	if (length >= 0) {
		err = parts & KEY
			      ? petal_file_replace(path, text, (size_t)length)
			      : petal_file_replace_at(AT_FDCWD, path,
						      &open_to_all, text,
						      (size_t)length);
		free(text);
	}
	gnutls_free(crt.data);
	gnutls_free(key.data);
	return err == 0 || fail("write", path, strerrordesc_np(-err));
}

static bool make(const struct front_certificate *issuer, const char *name,
		 const char *const *hosts, struct front_certificate *ret_made)
{
	int err = front_certificate_make(issuer, name, hosts, ret_made);

	return err == 0 ||
	       fail("make a certificate for", name, gnutls_strerror(err));
}

static bool load(const char *chain, const char *key,
		 struct front_certificate *ret_authority)
{
	gnutls_certificate_credentials_t credentials;
	char why[FRONT_CERTIFICATE_WHY];
	int outcome = front_certificate_load(chain, key, why, &credentials);
	gnutls_x509_crt_t crt =
		outcome < 0 ? NULL : front_certificate_first(credentials);

	ret_authority->crt = crt;
	if (outcome == 0 &&
	    (crt == NULL || gnutls_x509_crt_get_ca_status(crt, NULL) != 1 ||
	     gnutls_certificate_get_x509_key(credentials, 0,
					     &ret_authority->key) < 0)) {
		snprintf(why, sizeof(why), "'%.400s' is no authority", chain);
		outcome = 1;
	}
	if (outcome >= 0)
		gnutls_certificate_free_credentials(credentials);
	if (outcome != 0)
		fprintf(stderr, COMMAND ": %s\n", why);
	return outcome == 0;
}

static bool open_authority(const char *dir, int length,
			   struct front_certificate *ret_authority)
{
	static const char *const no_hosts[] = { NULL };
	char chain[PATH_MAX + 8], key[PATH_MAX + 8];

	length = length < PATH_MAX ? length : PATH_MAX;
	snprintf(chain, sizeof(chain), "%.*s/ca.pem", length, dir);
	snprintf(key, sizeof(key), "%.*s/ca.key", length, dir);
	if (access(chain, F_OK) == 0 || access(key, F_OK) == 0)
		return load(chain, key, ret_authority);
	if (!make(NULL, "Petalith authority", no_hosts, ret_authority) ||
	    !store(ret_authority, KEY, key) ||
	    !store(ret_authority, CERTIFICATE, chain))
		return false;
	printf("'%s' is a new authority: give clients a copy, and keep '%s' secret\n",
	       chain, key);
	return true;
}

static bool check_host(const char *host)
{
	size_t length = strlen(host);
	struct in6_addr address;

	if (inet_pton(AF_INET6, host, &address) == 1 ||
	    (length > 0 && length <= HOST_MAX &&
	     strspn(host, HOST_CHARS) == length))
		return true;
	fprintf(stderr,
		COMMAND ": a HOST is '%s', expected a name or an address, "
			"without a port and brackets\n",
		host);
	return false;
}

static bool check_shared(const char *name)
{
	struct in6_addr address;

	if (strpbrk(name, "*:") == NULL &&
	    inet_pton(AF_INET, name, &address) != 1)
		return check_host(name);
	fprintf(stderr,
		COMMAND ": --shared-name is '%s', expected a host name, "
			"without a port\n",
		name);
	return false;
}

static bool check_file(const char *file)
{
	const char *name = basename(file);

	if (strcmp(name, "ca.pem") != 0 && strcmp(name, "ca.key") != 0)
		return true;
	fprintf(stderr,
		COMMAND ": FILE is '%s', which belongs to the authority\n",
		file);
	return false;
}

static int run(int argc, char **argv)
{
	struct front_certificate authority = { 0 }, made = { 0 };
	const char *dir = NULL, *shared = NULL, *file, *slash, **hosts;
	const struct cli_option options[] = {
		{ "authority", .text = &dir },
		{ "shared-name", .text = &shared },
		{ 0 },
	};
	int length, code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	if (argc - optind < 2) {
		fputs(COMMAND ": expected a FILE and at least one HOST\n",
		      stderr);
		return 2;
	}
	file = argv[optind];
	hosts = (const char **)argv + optind + 1;
	for (unsigned i = 0; hosts[i] != NULL; i++) {
		if (!check_host(hosts[i]))
			return 2;
	}
	if (!check_file(file) || (shared != NULL && !check_shared(shared)))
		return 2;
	/* The name takes the place of FILE, before the other hosts. */
	if (shared != NULL)
		*--hosts = shared;
	slash = dir == NULL ? strrchr(file, '/') : NULL;
	dir = slash != NULL ? file : dir != NULL ? dir : ".";
	length = slash != NULL ? (int)(slash - file) : (int)strlen(dir);
	code = !open_authority(dir, length, &authority) ||
	       !make(&authority,
		     shared != NULL ? FRONT_CERTIFICATE_SHARED : "petal-front",
		     hosts, &made) ||
	       !store(&made, CERTIFICATE | KEY, file);
	front_certificate_free(&authority);
	front_certificate_free(&made);
	return code;
}

int main(int argc, char **argv)
{
	petal_begin();
	return cli_end(run(argc, argv));
}
