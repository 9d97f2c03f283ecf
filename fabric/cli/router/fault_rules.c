/* SPDX-License-Identifier: Apache-2.0 */
/* petal fault: gives rules to the routers of this host. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "fabric/cli/status/channel_folders.h"
#include "fabric/cli/status/router_view.h"
#include "fabric/program/cli.h"
#include "fabric/router/report.h"
#include "fabric/config/settings.h"
#include "shm/error.h"
#include "shm/kernel/packet.h"
#include "topology/faults.h"

#define ANSWER_MS 2000
#define MORE_MS 28000

static void usage(FILE *to)
{
	fputs("Usage: petal fault [add] RULE [OPTION]...\n"
	      "       petal fault list [OPTION]...\n"
	      "       petal fault clear [NUMBER] [OPTION]...\n\n"
	      "Makes the routers of this host fail on demand, if they run with --faults.\n\n"
	      "  delay TIME [to TIME]  later messages wait behind the message\n"
	      "  drop, repeat, damage  it is lost, comes twice, or has one wrong bit\n"
	      "  reorder [by TIME]     later messages overtake it (default 10ms)\n"
	      "  cut NODE [NODE]       the link breaks\n"
	      "  crash NAME@NODE       a process, or the programs of a channel, are killed\n\n"
	      "A rule for messages acts where they arrive. It may add a share such as 5%,\n"
	      "'message N', 'from NAME' and 'to NAME'. Any rule may add 'at TIME' and\n"
	      "'for TIME' (default 1min). Example: petal fault drop 5% to orders@n2 for 30s\n\n"
	      "  --folder DIR  a router's directory (default: PETAL_CHANNEL_DIR, or\n"
	      "                /dev/shm/petalith.UID); may be repeated\n"
	      "  --all         search the running programs for more directories\n"
	      "  --json        print the rules as JSON\n",
	      to);
}

static const char *text_of(const json_t *router, const char *key)
{
	const char *text = json_string_value(json_object_get(router, key));

	return text != NULL ? text : "";
}

/* Return: 0: @request has the answer. */
static int exchange(const json_t *router, struct router_rule_request *request)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	/* The folder, the router's socket, and the pair for the answer. */
	int fds[4] = { -1, -1, -1, -1 }, err;
	struct pollfd answer = { .events = POLLIN };

	fds[0] = open(text_of(router, "folder"), O_PATH | O_CLOEXEC);
	snprintf(address.sun_path, sizeof(address.sun_path),
		 "/proc/self/fd/%d/" ROUTER_RULES_FILE, fds[0]);
	if (fds[0] < 0 ||
	    (fds[1] = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)) < 0 ||
	    connect(fds[1], (struct sockaddr *)&address, sizeof(address)) ||
	    socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds + 2))
		err = -errno;
	else
		err = petal_packet_send(fds[1], request, sizeof(*request),
					fds + 3, 1, MSG_DONTWAIT);
	answer.fd = fds[2];
	if (!err && poll(&answer, 1, ANSWER_MS) == 0) {
		fprintf(stderr, "petal fault: waiting for the router '%s'\n",
			text_of(router, "node"));
		poll(&answer, 1, MORE_MS);
	}
	if (!err && recv(answer.fd, request, sizeof(*request), MSG_DONTWAIT) !=
			    sizeof(*request))
		err = -EAGAIN;
	petal_packet_close(fds, 4);
	return err;
}

/* Return: 0, or an error, whose sentence is in @request. */
static int ask(const json_t *router, struct router_rule_request *request)
{
	int err = exchange(router, request);
	const char *why =
		err == -ENOENT
			? "it allows no faults: expected its option --faults, "
			  "or faults = yes in its section [router]"
		: err == -EACCES
			? "only its own user and root may give it rules"
		: err == -EAGAIN ? "it does not answer: it is suspended or busy"
				 : petal_strerror(err);

	if (err)
		snprintf(request->text, sizeof(request->text), "%s", why);
	request->text[sizeof(request->text) - 1] = '\0';
	for (char *at = request->text; *at; at++)
		*at = (char)(*at < ' ' || *at > '~' ? '?' : *at);
	return err ? err : request->err;
}

/*
 * A router that the request is not meant for is no fault, if another one takes it.
 * Return: the exit code.
 */
static int all_ask(const json_t *routers,
		   const struct router_rule_request *request)
{
	json_t *refusals = json_array(), *each;
	bool is_taken = false, has_failed = false;
	size_t i;

	json_array_foreach (routers, i, each) {
		struct router_rule_request answer = *request;
		json_int_t checked =
			json_integer_value(json_object_get(each, "checked"));
		int err;

		if (request->verb == ROUTER_RULE_CHECK)
			answer.id = (uint32_t)checked;
		err = ask(each, &answer);
		json_object_set_new(each, "checked",
				    json_integer(checked + (err == 0)));
		is_taken |= err == 0;
		has_failed |= err && err != -ENOENT && err != -ENXIO;
		if (err)
			json_array_append_new(
				refusals, json_sprintf("the router '%s': %s",
						       text_of(each, "node"),
						       answer.text));
	}
	has_failed |= !is_taken;
	json_array_foreach (refusals, i, each) {
		if (has_failed)
			fprintf(stderr, "petal fault: %s\n",
				json_string_value(each));
	}
	json_decref(refusals);
	return has_failed;
}

/* In a rule, NAME@* means NAME at any node. A channel of that spelling is another thing. */
static void warn_of_broadcast(const char *name)
{
	const char *at = strchr(name, '@');

	if (at != NULL && name[0] != '*' && strcmp(at, "@*") == 0)
		fprintf(stderr,
			"petal fault: warning: the rule acts on '%.*s' at each node, but not "
			"on the broadcasts of a channel '%s': only cut acts on those\n",
			(int)(at - name), name, name);
}

/* Without routers, the call only checks the text. Return: the exit code. */
static int rules_send(const json_t *routers, const char *text, uint32_t verb)
{
	struct router_rule_request request = { .verb = verb };
	char why[PETAL_FAULT_TEXT_BYTES] =
		"expected a rule such as 'drop 5% to orders@n2', or list, or clear";
	struct petal_fault fault;
	int outcome = petal_fault_parse(&text, &fault, why);

	while (outcome == 0) {
		petal_fault_format(&fault, request.text);
		if (routers == NULL && fault.kind < PETAL_FAULT_CUT) {
			warn_of_broadcast(fault.from);
			warn_of_broadcast(fault.to);
		}
		if (routers != NULL && all_ask(routers, &request))
			return 1;
		outcome = petal_fault_parse(&text, &fault, why);
		if (outcome == 1)
			return 0;
	}
	fprintf(stderr, "petal fault: %s\n", why);
	return 2;
}

static void folder_add(void *routers, const struct cli_folder *folder)
{
	json_array_append_new(routers, cli_router_look(folder->path));
}

static void rules_show(const json_t *routers, bool is_json)
{
	json_t *list = json_array(), *before, *rule;
	char line[CLI_ROUTER_LINE_BYTES];
	size_t i, j;

	json_array_foreach (routers, i, before) {
		json_t *router = cli_router_look(text_of(before, "folder"));
		json_t *rules = json_object_get(router, "rules");

		json_array_append_new(list, json_pack("{ss ss sO}", "node",
						      text_of(before, "node"),
						      "folder",
						      text_of(before, "folder"),
						      "rules", rules));
		if (!is_json)
			printf("router %s of %s%s\n", text_of(before, "node"),
			       text_of(before, "folder"),
			       json_array_size(rules) ? "" : " has no rule");
		json_array_foreach (rules, j, rule) {
			cli_router_rule_line(rule, line);
			if (!is_json)
				puts(line);
		}
		json_decref(router);
	}
	list = json_pack("{so}", "routers", list);
	if (is_json && json_dumpf(list, stdout, JSON_INDENT(2)) == 0)
		putchar('\n');
	json_decref(list);
}

/* Return: the exit code, or -1 to go on. */
static int words_read(char **words, struct router_rule_request *request,
		      FILE *text)
{
	const char *verb = *words != NULL ? *words : "list";
	uint64_t id = 0;

	request->verb = strcmp(verb, "list") == 0    ? ROUTER_RULE_LIST
			: strcmp(verb, "clear") == 0 ? ROUTER_RULE_CLEAR
						     : ROUTER_RULE_ADD;
	words += *words != NULL &&
		 (request->verb != ROUTER_RULE_ADD || strcmp(verb, "add") == 0);
	while (request->verb == ROUTER_RULE_ADD && *words != NULL)
		fprintf(text, "%s ", *words++);
	if (request->verb == ROUTER_RULE_CLEAR && *words != NULL &&
	    petal_settings_parse(*words, UINT32_MAX, &id) == 0 && id != 0)
		words++;
	request->id = (uint32_t)id;
	if (*words == NULL)
		return -1;
	fprintf(stderr, "petal fault: '%s' follows %s: expected %s\n", *words,
		verb,
		request->verb == ROUTER_RULE_LIST ? "only options"
						  : "the number of one rule");
	return 2;
}

int cli_fault(int argc, char **argv)
{
	static struct cli_folders folders;
	bool is_json = false;
	const struct cli_option options[] = {
		{ "folder", .texts = &folders.named },
		{ "all", .flag = &folders.has_all },
		{ "json", .flag = &is_json },
		{ 0 },
	};
	int code = cli_option_read(argc, argv, options, usage);
	struct router_rule_request request = { 0 };
	char *text = NULL;
	json_t *routers;
	FILE *words;
	size_t size;

	if (code >= 0)
		return code;
	words = open_memstream(&text, &size);
	code = words ? words_read(argv + optind, &request, words) : 1;
	if (words == NULL || fclose(words) != 0) {
		fputs("petal fault: there is no memory\n", stderr);
		code = 1;
	}
	if (code < 0 && request.verb == ROUTER_RULE_ADD &&
	    rules_send(NULL, text, ROUTER_RULE_CHECK))
		code = 2;
	routers = json_array();
	if (code < 0)
		cli_folders_visit(&folders, folder_add, routers);
	if (code < 0 && cli_router_lacks("petal fault", &folders,
					 json_array_size(routers) > 0))
		code = 1;
	if (code < 0) {
		/* No rule begins unless the routers will take all. */
		code = request.verb == ROUTER_RULE_ADD
			       ? rules_send(routers, text, ROUTER_RULE_CHECK) ||
					 rules_send(routers, text,
						    ROUTER_RULE_ADD)
			       : all_ask(routers, &request);
		if (code == 0 || is_json)
			rules_show(routers, is_json);
	}
	json_decref(routers);
	free(text);
	return code;
}
