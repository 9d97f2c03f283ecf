/* SPDX-License-Identifier: Apache-2.0 */
/* petal router: a program of its own, so that only this command loads GnuTLS. */
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <signal.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/cli/status/router_view.h"
#include "fabric/program/begin.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/provider.h"
#include "fabric/program/signals.h"
#include "fabric/router.h"
#include "fabric/router/report.h"
#include "fabric/auth/seal.h"
#include "fabric/config/settings.h"
#include "shm/duration.h"

#define PATIENCE_MAX_S 86400u
/* In the environment of a router that has started again: the reason that it has already said. */
#define WAITS "PETAL_ROUTER_WAITS"
#define WAIT_S 2u

/* A setting has the same name as an option, and in the file. */
enum setting {
	NODE,
	KEY,
	FOLDER,
	HOMES,
	PROVIDER,
	NEIGHBOURS,
	ADVERTISE,
	CONNECTIONS,
	PATIENCE, /* texts */
	LISTEN,
	PEER,
	SEED,
	EXPORT, /* lists */
	IN_CLEAR,
	DIRECT_IN_CLEAR,
	SPIN,
	FAULTS,
	PREFER_RDMA,
	OVERWRITE, /* switches */
	SETTINGS,
};

static const char *const names[SETTINGS] = {
	"node",      "key",         "folder",
	"homes",     "provider",    "neighbours",
	"advertise", "connections", "patience",
	"listen",    "peer",        "seed",
	"export",    "in-clear",    "direct-in-clear",
	"spin",      "faults",      "prefer-rdma",
	"overwrite",
};

struct wishes {
	char *texts[IN_CLEAR];
	bool switches[SETTINGS];
	const char *file;
};

static struct cli_texts arguments[IN_CLEAR];
static char program[PATH_MAX], **command;
static struct petal_router *volatile running;
static volatile sig_atomic_t has_ended, must_reload;

static void usage(FILE *to)
{
	fputs("Usage: petal router [OPTION]...\n"
	      "       petal router key FILE\n"
	      "       petal router neighbours all|seeds|N [--folder DIR]\n"
	      "       petal router status [--folder DIR]... [--all] [--json]\n\n"
	      "Carries channels between hosts, so that programs can open NAME@NODE. No petald\n"
	      "is needed. 'key' creates the file that all routers share. 'status' shows links.\n"
	      "'neighbours' changes that option of a running router.\n\n"
	      "  --key FILE           the key (required)\n"
	      "  --node NAME          this router's name (default: the host's name)\n"
	      "  --listen ADDRESS     accept other routers at HOST:PORT (default port 7601)\n"
	      "  --export NAME        a channel that they may open; '*' is a wildcard\n"
	      "  --seed ADDRESS       a router through which this one finds all nodes (default:\n"
	      "                       PETAL_ROUTER_SEEDS); each address of a host name counts\n"
	      "  --neighbours all|seeds|N  the overlay: a mesh (default), a star, or N of each\n"
	      "  --advertise ADDRESS  where others dial this router, if not as --listen says\n"
	      "  --peer NODE=ADDRESS  a node with a fixed address, which needs no seed\n"
	      "  --folder DIR         the channels' directory (default: PETAL_CHANNEL_DIR, or\n"
	      "                       /dev/shm/petalith.UID)\n"
	      "  --homes DIR          carry actors, too, for schedulers with a home in DIR;\n"
	      "                       --export then also names their processes\n"
	      "  --connections N      connections to each peer for large messages (default 4)\n"
	      "  --patience SECONDS   timeout for a broken link: of publishers with a lossless\n"
	      "                       subscriber (default 60), and of actors (default 5)\n"
	      "  --in-clear           use plaintext, after authentication\n"
	      "  --direct-in-clear    the same, but only over RDMA and CXL\n"
	      "  --spin               busy-poll, which uses a whole CPU\n"
	      "  --faults             allow petal fault to drop messages and kill programs\n"
	      "  --provider NAME      libfabric's provider for rdma:// addresses\n"
	      "  --prefer-rdma        use RDMA to nodes that a seed finds, if they have this\n"
	      "                       option, too\n"
	      "  --overwrite          a cxl:// device may have other contents\n"
	      "  --config FILE        read these options from the section [router] of FILE;\n"
	      "                       SIGHUP reloads export, neighbours and the key file\n\n"
	      "--listen, --export, --seed and --peer may be repeated. SIGUSR1 reloads as SIGHUP\n"
	      "does, also without --config.\n",
	      to);
}

/* ---- settings ---- */

/* A list gets one more entry, and any other text is replaced. */
static void wish_set(struct wishes *wishes, enum setting setting,
		     const char *value)
{
	char *before = wishes->texts[setting];
	bool adds = before != NULL && setting >= LISTEN;

	if (asprintf(&wishes->texts[setting], "%s%s%s", adds ? before : "",
		     adds ? "," : "", value) < 0) {
		fputs("petal router: there is no memory\n", stderr);
		exit(1);
	}
	free(before);
}

/* Whether each word of a list has a '='. The router checks the rest. */
static bool are_peers(const char *list)
{
	while (*(list += strspn(list, ", \t")) != '\0') {
		size_t length = strcspn(list, ", \t");

		if (memchr(list, '=', length) == NULL)
			return false;
		list += length;
	}
	return true;
}

static int file_set(struct petal_settings *settings, const char *section,
		    const char *name, const char *value)
{
	struct wishes *wishes = settings->self;
	enum setting setting = NODE;
	uint64_t number;

	if (strcmp(section, "router") != 0)
		return petal_settings_complain(settings, "the section", section,
					       "[router]");
	while (setting < SETTINGS && strcmp(names[setting], name) != 0)
		setting++;
	if (setting == SETTINGS)
		return petal_settings_unknown(
			settings, "[router]", name,
			"node, key, folder, homes, provider, neighbours, advertise, connections, "
			"patience, listen, peer, seed, export, in-clear, direct-in-clear, spin, "
			"faults, prefer-rdma, overwrite");
	if (setting >= IN_CLEAR)
		return petal_settings_bool(settings, name, value,
					   &wishes->switches[setting]);
	if ((setting == CONNECTIONS || setting == PATIENCE) &&
	    !petal_settings_number(settings, name, value, 1,
				   setting == PATIENCE
					   ? PATIENCE_MAX_S
					   : PETAL_ROUTER_CONNECTIONS_MAX,
				   &number))
		return 0;
	if (setting == PEER && !are_peers(value))
		return petal_settings_complain(settings, name, value,
					       "NODE=ADDRESS, without blanks");
	if (setting == NEIGHBOURS && router_neighbours_parse(value) < 0)
		return petal_settings_complain(settings, name, value,
					       ROUTER_NEIGHBOURS_EXPECTED);
	wish_set(wishes, setting, value);
	return 1;
}

static bool file_read(struct wishes *wishes)
{
	char error[PETAL_SETTINGS_ERROR_BYTES] = "";
	/* A strict reader would refuse a second line for a list. */
	struct petal_settings file = { .path = wishes->file,
				       .error = error,
				       .self = wishes,
				       .set = file_set };

	if (petal_settings_read(&file) >= 0)
		return true;
	fprintf(stderr, "petal router: %s\n", error);
	return false;
}

static void wishes_free(struct wishes *wishes)
{
	for (enum setting i = NODE; i < IN_CLEAR; i++)
		free(wishes->texts[i]);
}

/* Options count more than the file. */
static void arguments_apply(struct wishes *wishes)
{
	for (enum setting i = NODE; i < IN_CLEAR; i++) {
		for (unsigned j = 0; j < arguments[i].count; j++)
			wish_set(wishes, i, arguments[i].at[j]);
	}
}

/* Returns -1 to go on, or the exit code. */
static int wishes_read(int argc, char **argv, struct wishes *wishes)
{
	struct cli_option options[SETTINGS + 2] = {
		[SETTINGS] = { "config", .text = &wishes->file }
	};
	bool switches[SETTINGS] = { false };
	int code;

	for (enum setting i = NODE; i < SETTINGS; i++)
		options[i] =
			i < IN_CLEAR
				? (struct cli_option){ names[i],
						       .texts = &arguments[i] }
				: (struct cli_option){ names[i],
						       .flag = &switches[i] };
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	if (optind < argc) {
		fprintf(stderr,
			"petal router: '%s' is no option: expected key, neighbours or "
			"status as the first word\n",
			argv[optind]);
		return 2;
	}
	if (wishes->file != NULL && !file_read(wishes))
		return 2;
	for (enum setting i = NODE; i < SETTINGS; i++)
		wishes->switches[i] |= switches[i];
	arguments_apply(wishes);
	return -1;
}

static bool number_read(const struct wishes *wishes, enum setting setting,
			unsigned most, uint32_t *ret_number)
{
	const char *text = wishes->texts[setting];
	uint64_t number = 0;

	if (text != NULL &&
	    (setting == PATIENCE
		     ? !petal_duration_count(text, PETAL_S(1), 1, most, &number)
		     : petal_settings_parse(text, most, &number) != 0 ||
			       number == 0)) {
		fprintf(stderr,
			"petal router: %s is '%s', expected a number from 1 to %u\n",
			names[setting], text, most);
		return false;
	}
	*ret_number = (uint32_t)number;
	return true;
}

/* ---- running ---- */

static void say(void *context, const char *sentence)
{
	(void)context;
	fprintf(stderr, "petal router: %s\n", sentence);
}

static void on_end(int number)
{
	has_ended = number;
	if (running != NULL)
		petal_router_interrupt(running);
}

static void on_reload(int number)
{
	(void)number;
	must_reload = 1;
	if (running != NULL)
		petal_router_interrupt(running);
}

static void reload_say(const char *what, int err)
{
	if (err < 0)
		fprintf(stderr, "petal router: the %s stay as they were: %s\n",
			what, petal_router_explain());
	else
		fprintf(stderr, "petal router: reloaded the %s\n", what);
}

/* A pipe gives its text once, and would then pass for an empty file. */
static bool can_read_again(const char *file)
{
	struct stat about;

	if (file == NULL || stat(file, &about) != 0 || S_ISREG(about.st_mode))
		return true;
	fprintf(stderr,
		"petal router: cannot read --config '%s' again, expected a regular file\n",
		file);
	return false;
}

/* A wrong file changes nothing. */
static void reload(struct petal_router *router, const char *file)
{
	struct wishes wishes = { .file = file };

	must_reload = 0;
	if (file != NULL && (!can_read_again(file) || !file_read(&wishes))) {
		say(NULL, "the router goes on as before");
		wishes_free(&wishes);
		return;
	}
	if (wishes.texts[NEIGHBOURS] != NULL &&
	    petal_router_set_neighbours(router, wishes.texts[NEIGHBOURS]) == 0)
		fprintf(stderr, "petal router: neighbours is now %s\n",
			wishes.texts[NEIGHBOURS]);
	arguments_apply(&wishes);
	reload_say("exports",
		   petal_router_set_exports(router, wishes.texts[EXPORT]));
	reload_say("keys", petal_router_set_keys(router, wishes.texts[KEY]));
	wishes_free(&wishes);
}

/* Each far writer takes a few descriptors. */
static void process_prepare(bool has_file)
{
	const struct sigaction end = { .sa_handler = on_end };
	const struct sigaction again = { .sa_handler = on_reload };
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
		limit.rlim_cur = limit.rlim_max;
		setrlimit(RLIMIT_NOFILE, &limit);
	}
	signal(SIGPIPE, SIG_IGN);
	sigaction(SIGINT, &end, NULL);
	sigaction(SIGTERM, &end, NULL);
	sigaction(SIGUSR1, &again, NULL);
	if (has_file)
		sigaction(SIGHUP, &again, NULL);
	else if (!petal_signals_ignored(SIGHUP))
		sigaction(SIGHUP, &end, NULL);
}

/*
 * libfabric lists the adapters and their addresses once for each process. So the router runs its
 * program again for each try. Return: the exit code.
 */
static int adapter_await(bool has_file)
{
	const char *why = petal_router_explain(), *said = getenv(WAITS);

	if (said == NULL || strcmp(said, why) != 0)
		fprintf(stderr,
			"petal router: waiting for the adapter, and trying again every %u s: %s\n",
			WAIT_S, why);
	setenv(WAITS, why, 1);
	signal(SIGUSR1, SIG_IGN);
	if (has_file)
		signal(SIGHUP, SIG_IGN);
	if (!has_ended)
		sleep(WAIT_S);
	/* From here on, no handler may swallow a request to end. */
	signal(SIGINT, SIG_DFL);
	signal(SIGTERM, SIG_DFL);
	if (has_ended)
		return 0;
	execv(program, command);
	fprintf(stderr, "petal router: cannot start '%s' again: %s\n", program,
		petal_strerror(-errno));
	return 1;
}

static int serve(const struct petal_router_options *options, const char *file)
{
	struct petal_router *router;
	const char *address;
	int err;

	process_prepare(file != NULL);
	petal_provider_prepare(options->provider ? options->provider : "verbs");
	err = petal_router_open(options, &router);
	if (err == -ENETDOWN && can_read_again(file))
		return adapter_await(file != NULL);
	if (err < 0) {
		say(NULL, petal_router_explain());
		return err == -EINVAL ? 2 : 1;
	}
	running = router;
	for (uint32_t i = 0;
	     (address = petal_router_address(router, i)) != NULL; i++)
		fprintf(stderr, "petal router: listening at %s\n", address);
	if (options->listen != NULL && options->exports == NULL)
		say(NULL,
		    "no channel is exported, so other routers can open none (--export NAME)");
	while ((err == 0 || err == -EINTR) && !has_ended) {
		if (must_reload)
			reload(router, file);
		err = petal_router_step(router, PETAL_CLOCK_NEVER);
	}
	if (!has_ended)
		say(NULL, petal_router_explain());
	if (has_ended == SIGHUP)
		say(NULL,
		    "SIGHUP has ended the router, because it has no --config to read again");
	running = NULL;
	petal_router_close(router);
	return !has_ended;
}

static int wishes_serve(const struct wishes *wishes)
{
	struct petal_router_options options = {
		.size = sizeof(options),
		.flags = (wishes->switches[IN_CLEAR] ? PETAL_ROUTER_IN_CLEAR
						     : 0) |
			 (wishes->switches[DIRECT_IN_CLEAR]
				  ? PETAL_ROUTER_DIRECT_IN_CLEAR
				  : 0) |
			 (wishes->switches[FAULTS] ? PETAL_ROUTER_FAULTS : 0) |
			 (wishes->switches[PREFER_RDMA]
				  ? PETAL_ROUTER_PREFER_RDMA
				  : 0) |
			 (wishes->switches[SPIN] ? PETAL_ROUTER_SPIN : 0) |
			 (wishes->switches[OVERWRITE] ? PETAL_ROUTER_OVERWRITE
						      : 0),
		.node = wishes->texts[NODE],
		.listen = wishes->texts[LISTEN],
		.peers = wishes->texts[PEER],
		.exports = wishes->texts[EXPORT],
		.key_file = wishes->texts[KEY],
		.folder = wishes->texts[FOLDER],
		.homes = wishes->texts[HOMES],
		.provider = wishes->texts[PROVIDER],
		.seeds = wishes->texts[SEED],
		.neighbours = wishes->texts[NEIGHBOURS],
		.advertise = wishes->texts[ADVERTISE],
		.say = say,
	};
	const char *seeds = getenv(PETAL_ROUTER_SEEDS);

	if (!number_read(wishes, CONNECTIONS, PETAL_ROUTER_CONNECTIONS_MAX,
			 &options.connections) ||
	    !number_read(wishes, PATIENCE, PATIENCE_MAX_S,
			 &options.patience_ms))
		return 2;
	options.patience_ms *= 1000;
	if (options.seeds != NULL &&
	    !options.seeds[strspn(options.seeds, ", \t")]) {
		say(NULL, "the seed is empty: expected HOST or HOST:PORT");
		return 2;
	}
	if (options.key_file != NULL &&
	    (options.listen != NULL || options.peers != NULL ||
	     options.seeds != NULL || (seeds != NULL && seeds[0])))
		return serve(&options, wishes->file);
	say(NULL,
	    options.key_file == NULL
		    ? "expected --key FILE; petal router key FILE makes one"
		    : "expected --listen ADDRESS, --seed ADDRESS, or --peer NODE=ADDRESS");
	return 2;
}

static int run_router(int argc, char **argv)
{
	struct wishes wishes = { 0 };
	int code = wishes_read(argc, argv, &wishes);

	command = argv;
	/* The path also finds an upgraded program, and keeps the name of the process. */
	if (readlink("/proc/self/exe", program, sizeof(program) - 1) < 0)
		strcpy(program, "/proc/self/exe");
	if (code < 0)
		code = wishes_serve(&wishes);
	wishes_free(&wishes);
	return code;
}

static int run_key(int argc, char **argv)
{
	const struct cli_option options[] = { { 0 } };
	int code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	if (argc - optind != 1) {
		say(NULL, "expected one FILE for the key");
		return 2;
	}
	code = petal_seal_key_create(argv[optind]);
	if (code < 0)
		fprintf(stderr, "petal router: cannot make the key '%s': %s\n",
			argv[optind], petal_strerror(code));
	return code < 0;
}

int main(int argc, char **argv)
{
	const char *verb = argc > 1 ? argv[1] : "";

	petal_begin();
	if (sodium_init() < 0) {
		say(NULL, "cannot start libsodium");
		return 1;
	}
	if (strcmp(verb, "key") != 0 && strcmp(verb, "status") != 0 &&
	    strcmp(verb, "neighbours") != 0)
		return cli_end(run_router(argc, argv));
	argv[1] = argv[0];
	if (verb[0] == 'n')
		return cli_end(
			cli_router_neighbours(argc - 1, argv + 1, usage));
	return cli_end(verb[0] == 'k'
			       ? run_key(argc - 1, argv + 1)
			       : cli_router_status(argc - 1, argv + 1, usage));
}
