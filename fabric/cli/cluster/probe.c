/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal probe: a program of its own, which petal becomes.
 *
 * One petal answers, another one asks it and says what each provider keeps.
 * The rows are collected first: the worst is printed first.
 */
#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <jansson.h>
#include <sodium.h>

#include "fabric/auth/keyring.h"
#include "fabric/config/config.h"
#include "fabric/config/host.h"
#include "fabric/wire/probe/probe.h"
#include "fabric/program/begin.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/provider.h"
#include "fabric/program/signals.h"
#include "fabric/auth/seal.h"
#include "shm/clock.h"
#include "shm/duration.h"
#include "shm/error.h"

#define PROVIDERS_MAX 16u
#define SECONDS_DEFAULT 600
#define SECONDS_MAX 86400

/* Those that Petalith knows something about; each is tried where it is. */
static const char *const known[] = {
	"tcp", "verbs", "net", "sockets", "shm", "efa", "cxi", "opx",
};
static const char *const titles[PETAL_PROBE_CHECKS] = {
	"P1 landed", "P2 fenced", "P3 whole", "P4 again", "P5 asleep",
};

struct call {
	const char *config;
	const char *listen;
	const char *peer;
	const char *other; /* the name of the node at the other end */
	const char *providers[PROVIDERS_MAX];
	unsigned provider_count;
	unsigned seconds;
	bool json;
};

static void usage(FILE *to)
{
	fprintf(to,
		"Usage: petal probe --config FILE --listen ADDRESS [--seconds N]\n"
		"       petal probe --config FILE [--provider NAME]... [--json] ADDRESS\n\n"
		"Tests between two hosts which levels are possible with the providers of\n"
		"libfabric. First start the command with --listen on one host, where it answers.\n"
		"Then start it without --listen on the other host, where it prints the result.\n\n"
		"  --config FILE     petald.conf(5) with the cluster's name and key\n"
		"  --peer NODE       name or number of the node on the other host; both commands\n"
		"                    need this option if the nodes use key pairs\n"
		"  --listen ADDRESS  answer at this address and port, such as 10.0.0.2:7401;\n"
		"                    with port 0, the command chooses a free port\n"
		"  --seconds N       answer for N seconds (default %d)\n"
		"  --provider NAME   test only this provider, and fail if it fails; you may\n"
		"                    repeat this option\n"
		"  --json            print one JSON object\n",
		SECONDS_DEFAULT);
}

static int complain(const char *what, const char *expected)
{
	fprintf(stderr, "petal probe: %s, expected %s\n", what, expected);
	return 2;
}

static int read_seconds(const char *text, unsigned *ret_seconds)
{
	uint64_t value;

	if (!petal_duration_count(text, PETAL_S(1), 1, SECONDS_MAX, &value)) {
		fprintf(stderr,
			"petal probe: --seconds is '%s', expected 1 to %d\n",
			text, SECONDS_MAX);
		return 2;
	}
	*ret_seconds = (unsigned)value;
	return -1;
}

static int read_provider(const char *name, struct call *call)
{
	if (name[0] == '\0' || strlen(name) >= PETAL_PROBE_NAME_BYTES ||
	    call->provider_count == PROVIDERS_MAX)
		return complain("--provider is empty, too long or too often",
				"at most 16 names of 1 to 31 characters");
	call->providers[call->provider_count++] = name;
	return -1;
}

/* -1 to go on, or the exit code. */
static int read_call(int argc, char **argv, struct call *call)
{
	struct cli_texts providers = { 0 };
	const char *seconds = NULL;
	const struct cli_option options[] = {
		{ "config", .text = &call->config },
		{ "peer", .text = &call->other },
		{ "listen", .text = &call->listen },
		{ "seconds", .text = &seconds },
		{ "provider", .texts = &providers },
		{ "json", .flag = &call->json },
		{ 0 },
	};
	int code = cli_option_read(argc, argv, options, usage);

	if (code < 0 && seconds != NULL)
		code = read_seconds(seconds, &call->seconds);
	for (unsigned i = 0; code < 0 && i < providers.count; i++)
		code = read_provider(providers.at[i], call);
	if (code >= 0)
		return code;
	if (call->config == NULL)
		return complain("--config is missing", "a petald.conf(5)");
	if ((call->listen != NULL) == (optind < argc) || optind + 1 < argc)
		return complain("the arguments are wrong",
				"either --listen ADDRESS or one ADDRESS to "
				"ask");
	call->peer = argv[optind];
	return -1;
}

/* The configuration may be older than the node, so the public keys are asked, too. */
static uint32_t find_other(const char *other, const struct petal_config *config,
			   const struct petal_roster *roster)
{
	uint64_t node = 0;

	for (unsigned i = 0; i < config->node_count; i++) {
		if (strcmp(config->nodes[i].member.name, other) == 0)
			return config->nodes[i].member.node;
	}
	for (unsigned i = 0; i < roster->count; i++) {
		if (strcmp(roster->entries[i].note, other) == 0)
			other = roster->entries[i].name;
	}
	petal_settings_parse(other, PETAL_MEMBER_NODE_MAX, &node);
	return (uint32_t)node;
}

/* Gets the cluster's key, or the key that only the two nodes have. */
static int read_key(const struct call *call, const struct petal_config *config,
		    const struct petal_keyring_files *files,
		    uint8_t ret_key[PETAL_SEAL_KEY_BYTES])
{
	const char *other = call->other == NULL ? "" : call->other;
	char error[PETAL_CONFIG_ERROR_BYTES];
	struct petal_keyring keyring;
	int err = petal_keyring_load(&keyring, files, config->self, config->dir,
				     error);

	if (err < 0) {
		fprintf(stderr, "petal probe: %s\n", error);
		return err;
	}
	if (keyring.has_pair && call->other != NULL)
		keyring.calls_by_pair = true;
	err = petal_keyring_key(&keyring,
				other[0] == '\0' ? 0
						 : find_other(other, config,
							      &keyring.roster),
				ret_key);
	petal_keyring_fini(&keyring);
	if (err < 0)
		fprintf(stderr,
			"petal probe: --peer is '%s', expected the other node, "
			"with a valid key in '%s'\n",
			other, files->public_keys);
	return err;
}

/* The cluster's name and key, and the node's own provider. */
static int read_config(const struct call *call, struct petal_config *config,
		       struct petal_probe_options *options)
{
	char error[PETAL_CONFIG_ERROR_BYTES];
	struct petal_keyring_files files;
	int err = petal_config_load_keys(call->config, config, &files, error);

	if (err < 0) {
		fprintf(stderr, "petal probe: %s\n", error);
		return err;
	}
	if (error[0] != '\0')
		fprintf(stderr, "petal probe: %s\n", error);
	petal_seal_cluster_id(config->cluster, options->cluster);
	return read_key(call, config, &files, options->key);
}

/* Answering. */

static int say_listen(const char *address, int err)
{
	const char *why = petal_strerror(err);

	if (err == -EINVAL)
		why = "expected an address and a port, as 10.0.0.2:7301";
	fprintf(stderr, "petal probe: cannot answer at '%s': %s\n", address,
		why);
	return err == -EINVAL ? 2 : 1;
}

static int answer(const struct call *call, struct petal_probe_options *options)
{
	struct petal_probe_answerer *answerer;
	int stop_fd = petal_signals_open();
	int err;

	if (stop_fd < 0)
		return say_listen(call->listen, -errno);
	options->listen = call->listen;
	err = petal_probe_open(options, &answerer);
	if (err == 0) {
		printf("answers at %s for %u s\n",
		       petal_probe_address(answerer), call->seconds);
		fflush(stdout);
		err = petal_probe_answer(answerer, stop_fd,
					 petal_clock_now_ns() +
						 PETAL_S(call->seconds));
		petal_probe_close(answerer);
	}
	close(stop_fd);
	return err < 0 && err != -ETIMEDOUT ? say_listen(call->listen, err) : 0;
}

/* Asking. */

static bool is_absent(const struct petal_probe_row *row)
{
	return row->status == -ENODATA || row->status == -EOPNOTSUPP;
}

static const char *absent_words(const struct petal_probe_row *row)
{
	return row->status == -ENODATA
		       ? "not here: libfabric has no provider of this name "
			 "for these addresses"
		       : "not usable: it has no one-sided writes to other "
			 "hosts (FI_RMA with FI_EP_MSG or FI_EP_RDM)";
}

static bool is_good(const struct petal_probe_row *row)
{
	char why[PETAL_PROBE_WORDS_BYTES];

	return petal_probe_replicates(row, why);
}

static void print_row(const struct petal_probe_row *row)
{
	char words[PETAL_PROBE_WORDS_BYTES];
	bool counts;

	if (is_absent(row)) {
		printf("provider %-8s %s\n", row->provider, absent_words(row));
		return;
	}
	if (petal_probe_replicates(row, words))
		printf("provider %-8s none, local, mem2, mem3, disk2, disk3\n",
		       row->provider);
	else
		printf("provider %-8s none, local; mem2, mem3, disk2 and disk3 "
		       "are REFUSED: %s\n",
		       row->provider, words);
	for (unsigned i = 0; i < PETAL_PROBE_CHECKS; i++) {
		enum petal_probe_check check = (enum petal_probe_check)i;

		petal_probe_words(row, check, words);
		printf("  %-10s %-6s  %s\n", titles[i],
		       petal_probe_passed(row, check) ? "passed" : "FAILED",
		       words);
	}
	counts = petal_probe_completes(row, words);
	printf("  %-10s %-6s  %s: %s\n", "completion", counts ? "passed" : "no",
	       counts ? "a primary need not wait for its backups' answers"
		      : "a primary waits for its backups' answers",
	       words);
}

/* Refused ones first, those that are not here last. */
static void print_rows(const struct petal_probe_row *rows, unsigned count)
{
	for (unsigned rank = 0; rank < 3; rank++) {
		for (unsigned i = 0; i < count; i++) {
			unsigned own = is_absent(&rows[i]) ? 2
				       : is_good(&rows[i]) ? 1
							   : 0;

			if (own == rank)
				print_row(&rows[i]);
		}
	}
}

static json_t *check_json(const struct petal_probe_row *row,
			  enum petal_probe_check check)
{
	char words[PETAL_PROBE_WORDS_BYTES];

	petal_probe_words(row, check, words);
	return json_pack("{s:b, s:s}", "passed", petal_probe_passed(row, check),
			 "seen", words);
}

static json_t *row_json(const struct petal_probe_row *row)
{
	char why[PETAL_PROBE_WORDS_BYTES], seen[PETAL_PROBE_WORDS_BYTES];
	bool counts = petal_probe_completes(row, seen);
	bool good = petal_probe_replicates(row, why);
	json_t *object, *checks;

	if (is_absent(row))
		return json_pack("{s:s, s:b, s:[s, s], s:s}", "provider",
				 row->provider, "here", 0, "levels", "none",
				 "local", "refused", absent_words(row));
	object = json_pack("{s:s, s:b, s:[s, s], s:s?, s:b, s:s}", "provider",
			   row->provider, "here", 1, "levels", "none", "local",
			   "refused", good ? NULL : why, "completions", counts,
			   "completions_seen", seen);
	for (unsigned i = 0; good && i < 4; i++) {
		static const char *const more[] = { "mem2", "mem3", "disk2",
						    "disk3" };

		json_array_append_new(json_object_get(object, "levels"),
				      json_string(more[i]));
	}
	checks = json_object();
	for (unsigned i = 0; i < PETAL_PROBE_CHECKS; i++) {
		char name[] = { 'P', (char)('1' + i), '\0' };

		json_object_set_new(checks, name,
				    check_json(row, (enum petal_probe_check)i));
	}
	json_object_set_new(object, "checks", checks);
	return object;
}

static void print_json(const char *peer, const struct petal_probe_row *rows,
		       unsigned count)
{
	json_t *list = json_array();
	json_t *object;

	for (unsigned i = 0; i < count; i++)
		json_array_append_new(list, row_json(&rows[i]));
	object = json_pack("{s:s, s:o}", "peer", peer, "providers", list);
	json_dumpf(object, stdout, JSON_COMPACT | JSON_PRESERVE_ORDER);
	putchar('\n');
	json_decref(object);
}

static int say_peer(const struct call *call, int err)
{
	const char *why = petal_strerror(err);

	if (err == -EINVAL)
		why = "expected an address and a port, as 10.0.0.2:7301";
	else if (err == -ECONNREFUSED)
		why = "no petal probe --listen of this cluster and key answers "
		      "there, or the two clocks differ by more than 30 s";
	else if (err == -ESTALE)
		why = "it has turned to another petal probe";
	else if (err == -EPROTO)
		why = "its answer makes no sense";
	else if (err == -ETIMEDOUT)
		why = "it does not answer";
	else if (err == -ECONNRESET)
		why = "it ended the connection";
	fprintf(stderr, "petal probe: cannot ask '%s': %s\n", call->peer, why);
	return err == -EINVAL ? 2 : 1;
}

/*
 * Whether all that was asked for is good: what --provider names, or else the
 * provider of the configuration.
 */
static int judge(const struct call *call, const struct petal_config *config,
		 const struct petal_probe_row *rows, unsigned count)
{
	for (unsigned i = 0; i < count; i++) {
		if ((call->provider_count > 0 ||
		     strcmp(rows[i].provider, config->provider) == 0) &&
		    !is_good(&rows[i]))
			return 1;
	}
	return 0;
}

static unsigned choose(const struct call *call,
		       const struct petal_config *config,
		       const char *names[PROVIDERS_MAX])
{
	unsigned count = 0;

	if (call->provider_count > 0) {
		memcpy(names, call->providers, sizeof(call->providers));
		return call->provider_count;
	}
	names[count++] = config->provider;
	for (unsigned i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
		if (strcmp(known[i], config->provider) != 0)
			names[count++] = known[i];
	}
	return count;
}

static int ask_all(const struct call *call, const struct petal_config *config,
		   struct petal_probe_asker *asker)
{
	struct petal_probe_row rows[PROVIDERS_MAX];
	const char *names[PROVIDERS_MAX];
	unsigned count = choose(call, config, names);
	int err;

	for (unsigned i = 0; i < count; i++) {
		if (isatty(STDERR_FILENO))
			fprintf(stderr, "petal probe: %s ...\n", names[i]);
		err = petal_probe_ask(asker, names[i], &rows[i]);
		if (err < 0)
			return say_peer(call, err);
	}
	if (call->json)
		print_json(call->peer, rows, count);
	else
		print_rows(rows, count);
	return judge(call, config, rows, count);
}

static int ask(const struct call *call, const struct petal_config *config,
	       struct petal_probe_options *options)
{
	struct petal_probe_asker *asker;
	int err, code;

	options->peer = call->peer;
	if (isatty(STDERR_FILENO))
		fprintf(stderr, "petal probe: calls '%s' ...\n", call->peer);
	err = petal_probe_call(options, &asker);
	if (err < 0)
		return say_peer(call, err);
	code = ask_all(call, config, asker);
	petal_probe_hang_up(asker);
	return code;
}

/* Replaces a host name by numbers. The probe itself refuses any other wrong address. */
static bool resolve(struct call *call, char numeric[PETAL_HOST_ADDRESS_BYTES])
{
	const char **address = call->listen != NULL ? &call->listen
						    : &call->peer;
	int err;

	if (!petal_host_is_name(*address))
		return true;
	err = petal_host_resolve(*address, call->listen != NULL, numeric);
	if (err < 0)
		fprintf(stderr,
			"petal probe: the name in '%s' has no address%s\n",
			*address, err == -EADDRNOTAVAIL ? " of this host" : "");
	*address = numeric;
	return err == 0;
}

static int run(int argc, char **argv)
{
	char numeric[PETAL_HOST_ADDRESS_BYTES];
	struct call call = { .seconds = SECONDS_DEFAULT };
	struct petal_probe_options options = { 0 };
	struct petal_config config;
	int code = read_call(argc, argv, &call);

	if (code >= 0)
		return code;
	if (!resolve(&call, numeric) ||
	    read_config(&call, &config, &options) < 0)
		return 1;
	signal(SIGPIPE, SIG_IGN);
	code = call.listen != NULL ? answer(&call, &options)
				   : ask(&call, &config, &options);
	sodium_memzero(&options, sizeof(options));
	return code;
}

int main(int argc, char **argv)
{
	petal_begin();
	petal_signals_reset();
	petal_provider_prepare("");
	if (sodium_init() < 0) {
		fputs("petal probe: cannot start libsodium\n", stderr);
		return 1;
	}
	return cli_end(run(argc, argv));
}
