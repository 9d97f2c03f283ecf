/* SPDX-License-Identifier: Apache-2.0 */
/* petal client: adds, lists and revokes the keys of clients. */
#include <errno.h>
#include <getopt.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/front/rights.h"
#include "fabric/cli/local/grants.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/verb.h"
#include "fabric/config/settings.h"

#define COMMAND "petal client"
#define RIGHTS FRONT_RIGHTS
#define NAME_CHARS                                             \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" \
	"0123456789-_."

struct order {
	const char *dir, *name;
	bool is_json, watches;
	struct cli_texts patterns[RIGHTS], all;
};

static void usage(FILE *to)
{
	fputs("Usage: petal client add NAME [--put|--take|--manage|--all|--backup PATTERN]...\n"
	      "                             [--watch]\n"
	      "       petal client list\n"
	      "       petal client revoke NAME\n\n"
	      "  add     create a key for clients of the fronts, and print its variables\n"
	      "  list    show all keys with their rights, and without their secrets\n"
	      "  revoke  make all nodes refuse a key, and close its connections\n\n"
	      "  --put PATTERN     the key may put messages into these queues\n"
	      "  --take PATTERN    the key may take and acknowledge their messages\n"
	      "  --manage PATTERN  the key may create, change, purge and delete them\n"
	      "  --all PATTERN     these three rights\n"
	      "  --backup PATTERN  the key may read these whole rings with petal backup\n"
	      "  --watch           the key may use petal status, rings and top, for all rings\n"
	      "  --json            print JSON\n"
	      "  --dir DIR         directory of this host's node (default " CLI_DIR_DEFAULT
	      ")\n\n"
	      "A PATTERN is RING/QUEUE, RING for all its queues, or sqs:NAME for a queue of SQS.\n"
	      "In a name, * stands for any characters. A * alone stands for all queues.\n",
	      to);
}

/* -1 to go on, or the exit code. */
static int read_order(int argc, char **argv, int names, bool has_rights,
		      struct order *order)
{
	const struct cli_option options[] = {
		{ "dir", .text = &order->dir },
		{ "json", .flag = &order->is_json },
		{ has_rights ? "all" : NULL, .texts = &order->all },
		{ "put", .texts = &order->patterns[0] },
		{ "take", .texts = &order->patterns[1] },
		{ "manage", .texts = &order->patterns[2] },
		{ "backup", .texts = &order->patterns[3] },
		{ "watch", .flag = &order->watches },
		{ 0 },
	};
	int code;

	*order = (struct order){ .dir = NULL };
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	order->name = argv[optind];
	order->patterns[4] = (struct cli_texts){ { "*" }, order->watches };
	if (argc - optind == names) {
		code = cli_address_find_node(&order->dir, NULL);
		return code == 0 ? -1 : code;
	}
	fprintf(stderr, COMMAND ": expected %s\n",
		names == 0 ? "no argument besides the options"
		: argc == optind
			? "the NAME of a key"
			: "one NAME; put each PATTERN with a * into quotes");
	return 2;
}

static void print_json(json_t *object)
{
	json_dumpf(object, stdout, JSON_COMPACT);
	putchar('\n');
	json_decref(object);
}

static bool add_patterns(json_t *list, const struct cli_texts *patterns)
{
	for (unsigned i = 0; i < patterns->count; i++) {
		if (!front_rights_is_pattern(patterns->at[i])) {
			fprintf(stderr,
				COMMAND
				": a pattern is '%s', expected RING/QUEUE, "
				"RING, sqs:NAME or *\n",
				patterns->at[i]);
			return false;
		}
		json_array_append_new(list, json_string(patterns->at[i]));
	}
	return true;
}

static bool read_rights(const struct order *order, json_t *key)
{
	size_t count = 0;

	for (unsigned i = 0; i < RIGHTS; i++) {
		bool is_in_all = 1u << i & FRONT_ANY;
		json_t *list;

		if (!is_in_all && order->patterns[i].count == 0)
			continue;
		list = json_array();
		json_object_set_new(key, front_right_names[i], list);
		if ((is_in_all && !add_patterns(list, &order->all)) ||
		    !add_patterns(list, &order->patterns[i]))
			return false;
		count += json_array_size(list);
	}
	if (count == 0)
		fputs(COMMAND ": the key has no right: expected --put, --take, "
			      "--manage or --all, such as --put 'orders/*'\n",
		      stderr);
	return count > 0;
}

static bool check_name(const char *name)
{
	size_t length = strlen(name);

	if (length > 0 && length <= FRONT_KEY_NAME_MAX &&
	    strspn(name, NAME_CHARS) == length)
		return true;
	fprintf(stderr,
		COMMAND ": the name is '%s', expected 1 to %u letters, digits, "
			"'-', '_' or '.'\n",
		name, FRONT_KEY_NAME_MAX);
	return false;
}

/* This host does not know where a client has its copy of ca.pem. */
static void print_hints(const struct cli_grants *grants,
			const json_t *variables)
{
	const json_t *front = json_object_get(grants->status, "front");

	if (strncmp(cli_ask_text(variables, "AWS_ENDPOINT_URL_SQS"),
		    "https:", strlen("https:")) != 0)
		return;
	puts("# With the certificates of petal init, give the path of a copy of ca.pem:\n"
	     "# export PETAL_CA_FILE=PATH AWS_CA_BUNDLE=PATH NODE_EXTRA_CA_CERTS=PATH");
	if (cli_ask_text(front, "certificate_shared_name")[0] == '\0')
		puts("# The endpoint of SQS is one node, and fails with that node. To avoid\n"
		     "# that, give all nodes one name: see --shared-name of petal certificate.");
}

/* A shell creates the file of a redirection by the umask, which usually lets others read it. */
static bool protect_output(void)
{
	struct stat file;

	if (fstat(STDOUT_FILENO, &file) < 0 || !S_ISREG(file.st_mode) ||
	    (file.st_mode & 077) == 0 || fchmod(STDOUT_FILENO, 0600) == 0)
		return true;
	fprintf(stderr,
		COMMAND ": cannot make the output private (%s): redirect it "
			"to a file of your own\n",
		strerrordesc_np(errno));
	return false;
}

static bool add_key(struct cli_grants *grants, const struct order *order,
		    json_t *key)
{
	json_t *variables;

	if (cli_grants_find(grants, order->name) != NULL) {
		fprintf(stderr,
			COMMAND
			": there is a key '%s' already: choose another name, "
			"or revoke that key\n",
			order->name);
		return false;
	}
	if (!protect_output() || !cli_grants_add(grants, order->name, key))
		return false;
	variables = cli_grants_variables(grants, key);
	if (order->is_json) {
		json_object_set_new(key, "name", json_string(order->name));
		json_object_set(key, "variables", variables);
		print_json(json_incref(key));
	} else {
		printf("# The key '%s'. No command shows its secret again.\n",
		       order->name);
		cli_grants_print(variables, stdout);
		print_hints(grants, variables);
	}
	json_decref(variables);
	return true;
}

static int add(int argc, char **argv)
{
	static struct order order;
	struct cli_grants grants;
	int code = read_order(argc, argv, 1, true, &order);
	json_t *key;

	if (code >= 0)
		return code;
	key = json_object();
	code = check_name(order.name) && read_rights(&order, key) ? 1 : 2;
	if (code == 1 && cli_grants_open(COMMAND, order.dir, &grants)) {
		code = add_key(&grants, &order, key) ? 0 : 1;
		cli_grants_close(&grants);
	}
	json_decref(key);
	return code;
}

/* Any program of a node's host can write these values. */
static void print_clean(const char *before, const char *text)
{
	char clean[256];

	snprintf(clean, sizeof(clean), "%s", text == NULL ? "" : text);
	petal_settings_clean(clean);
	printf("%s%s", before, clean);
}

static void print_key(const json_t *key, int width)
{
	time_t created = json_integer_value(json_object_get(key, "created"));
	const json_t *pattern;
	char day[32] = "?";
	struct tm fields;
	size_t i;

	if (gmtime_r(&created, &fields) != NULL)
		strftime(day, sizeof(day), "%F", &fields);
	printf("%-*s", width, cli_ask_text(key, "name"));
	print_clean("  ", cli_ask_text(key, "id"));
	printf("  %s", day);
	for (unsigned right = 0; right < RIGHTS; right++) {
		json_array_foreach (json_object_get(key,
						    front_right_names[right]),
				    i, pattern) {
			if (i == 0)
				printf("  %s", front_right_names[right]);
			print_clean(i == 0 ? " " : ",",
				    json_string_value(pattern));
		}
	}
	puts(json_is_true(json_object_get(key, "plaintext"))
		     ? "  (stored in plaintext)"
		     : "");
}

static int list(int argc, char **argv)
{
	static struct order order;
	struct cli_grants grants;
	int code = read_order(argc, argv, 0, false, &order);
	size_t i, width = strlen("name");
	json_t *key;

	if (code >= 0)
		return code;
	if (!cli_grants_open(COMMAND, order.dir, &grants))
		return 1;
	json_array_foreach (grants.keys, i, key) {
		size_t length = strlen(cli_ask_text(key, "name"));

		width = length > width ? length : width;
		json_object_del(key, "version");
	}
	if (order.is_json)
		print_json(json_pack("{s:O}", "keys", grants.keys));
	else if (json_array_size(grants.keys) == 0)
		puts("no client keys: petal client add makes one");
	else
		printf("%-*s  %-20s  %-10s  rights\n", (int)width, "name", "id",
		       "created");
	json_array_foreach (order.is_json ? NULL : grants.keys, i, key)
		print_key(key, (int)width);
	cli_grants_close(&grants);
	return 0;
}

/* A secret that has leaked is often known only by its id. */
static json_t *find_by_name_or_id(const struct cli_grants *grants,
				  const char *text)
{
	json_t *key = cli_grants_find(grants, text);

	for (size_t i = 0; key == NULL && i < json_array_size(grants->keys);
	     i++) {
		json_t *one = json_array_get(grants->keys, i);

		if (strcmp(cli_ask_text(one, "id"), text) == 0)
			key = one;
	}
	return key;
}

static int revoke_key(int argc, char **argv)
{
	static struct order order;
	struct cli_grants grants;
	int code = read_order(argc, argv, 1, false, &order);
	json_t *key;

	if (code >= 0)
		return code;
	if (!cli_grants_open(COMMAND, order.dir, &grants))
		return 1;
	key = find_by_name_or_id(&grants, order.name);
	if (key == NULL)
		fprintf(stderr,
			COMMAND
			": no key has the name or the id '%s': see petal "
			"client list\n",
			order.name);
	code = key != NULL && cli_grants_revoke(&grants, key) ? 0 : 1;
	if (code == 0 && order.is_json)
		print_json(json_pack("{s:s, s:s}", "name",
				     cli_ask_text(key, "name"), "id",
				     cli_ask_text(key, "id")));
	else if (code == 0)
		printf("the key '%s' is revoked\n", cli_ask_text(key, "name"));
	cli_grants_close(&grants);
	return code;
}

int cli_client(int argc, char **argv)
{
	static const struct cli_verb verbs[] = {
		{ "add", add },
		{ "list", list },
		{ "revoke", revoke_key },
		{ 0 },
	};
	static char command[] = COMMAND;

	return cli_verb_run(
		&(struct cli_verbs){
			.command = command,
			.expected = "add, list or revoke",
			.hint = "for example, petal client add web --put 'orders/*'",
			.usage = usage,
			.verbs = verbs,
		},
		argc, argv);
}
