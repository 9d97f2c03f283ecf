/* SPDX-License-Identifier: Apache-2.0 */
/* petal doctor: what will fail on this host, and the command that mends it. */
#include <getopt.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <jansson.h>

#include "fabric/cli/doctor/doctor.h"
#include "fabric/cli/pipeline/address.h"
#include "fabric/config/quote.h"
#include "fabric/program/cli.h"
#include "fabric/program/folder.h"
#include "fabric/program/option.h"

struct call {
	const char *address, *dir;
	const char *config;
	const char *router;
	const char *root;
	bool json;
	bool verbose;
};

static const char *const states[DOCTOR_STATES] = {
	[DOCTOR_FAULT] = "fault",     [DOCTOR_WARNING] = "warning",
	[DOCTOR_ADVICE] = "advice",   [DOCTOR_HEALTHY] = "healthy",
	[DOCTOR_IDLE] = "not needed", [DOCTOR_HIDDEN] = "not seen",
};

static void usage(FILE *to)
{
	fputs("Usage: petal doctor [ADDRESS | --dir DIR | --config FILE] [--router FILE]\n"
	      "                    [--verbose | --json]\n\n"
	      "Finds faults of this host and of a node's configuration, and names a command\n"
	      "that repairs each fault. The check changes nothing. It needs neither root nor a\n"
	      "running petald. ADDRESS and DIR name nodes of this host, as for petal status.\n\n"
	      "  --config FILE  petald.conf of the node (default: DIR.conf, or the file that the\n"
	      "                 systemd service names, or /etc/petald.conf, or\n"
	      "                 /etc/petalith/petald.conf)\n"
	      "  --router FILE  configuration of a router, for its RDMA and CXL addresses\n"
	      "                 (default without --config: the file of its systemd service)\n"
	      "  --verbose      list all checks, also those that found no fault\n"
	      "  --json         print all checks as one JSON object\n"
	      "  --root DIR     for tests: read the files in DIR/proc, DIR/sys and DIR/etc\n",
	      to);
}

/* -1 to go on, or the exit code. */
static int read_options(int argc, char **argv, struct call *call)
{
	const struct cli_option options[] = {
		{ "dir", .text = &call->dir },
		{ "config", .text = &call->config },
		{ "router", .text = &call->router },
		{ "root", .text = &call->root },
		{ "json", .flag = &call->json },
		{ "verbose", .flag = &call->verbose },
		{ 0 },
	};
	int code;

	*call = (struct call){ .root = "" };
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	call->address = argv[optind];
	if (argc - optind + (call->dir != NULL) + (call->config != NULL) <= 1)
		return -1;
	fputs("petal doctor: expected only one of an address, --dir and --config\n",
	      stderr);
	return 2;
}

/* Finds the nodes to check, of which there may be none. Returns 0, or the exit code. */
static int find_nodes(const struct call *call, struct cli_address *nodes)
{
	bool is_named = call->address != NULL || call->dir != NULL;
	int code;

	if (!is_named && (call->config != NULL || call->router != NULL ||
			  call->root[0] != '\0'))
		return 0;
	code = call->address != NULL
		       ? cli_address_read(call->address, nodes)
		       : cli_address_read_dir(call->dir, NULL, nodes);
	if (code != 0 || !cli_plan_is_url(nodes->places[0]))
		return code;
	nodes->count = 0;
	if (!is_named && !cli_address_host_has_node() &&
	    access(CLI_CLUSTER_DIR, F_OK) < 0)
		return 0;
	return cli_address_find_node(&(const char *){ nodes->places[0] }, NULL);
}

static bool is_same_file(const char *a, const char *b)
{
	struct stat x, y;

	return stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev &&
	       x.st_ino == y.st_ino;
}

/*
 * Opens the host with a node's configuration. Returns false after a sentence.
 * @dir: NULL: no node is named
 */
static bool open_node(const struct call *call, const char *dir,
		      struct doctor_host *host)
{
	char file[PATH_MAX + sizeof(".conf")];

	if (dir != NULL && realpath(dir, file) != NULL &&
	    access(strcat(file, ".conf"), F_OK) == 0) {
		doctor_host_open(call->root, file, call->router, host);
		return true;
	}
	doctor_host_open(call->root, call->config, call->router, host);
	if (dir == NULL || strcmp(dir, CLI_DIR_DEFAULT) == 0 ||
	    (host->has_config && is_same_file(host->config.dir, dir)))
		return true;
	doctor_host_close(host);
	fprintf(stderr,
		"petal doctor: cannot find the configuration of the node in %s: give --config\n",
		PETAL_QUOTED(dir));
	return false;
}

/* JSON is UTF-8, and the name of a file may be anything. */
static json_t *make_text(char *text)
{
	json_t *made = json_string(text);

	if (made != NULL)
		return made;
	for (char *c = text; *c != '\0'; c++)
		*c = (*c & 0x80) != 0 ? '?' : *c;
	return json_string(text);
}

static void print_json(struct doctor_host *host,
		       struct doctor_finding *findings, unsigned count,
		       bool is_healthy)
{
	json_t *list = json_array();
	json_t *answer = json_pack("{s:b, s:o, s:o}", "healthy", is_healthy,
				   "config", make_text(host->file), "checks",
				   list);

	for (unsigned i = 0; i < count; i++) {
		struct doctor_finding *f = &findings[i];

		json_array_append_new(
			list, json_pack("{s:s, s:s, s:o, s:o, s:o}", "name",
					f->name, "state", states[f->state],
					"what", make_text(f->what), "effect",
					make_text(f->effect), "command",
					make_text(f->command)));
	}
	json_dumpf(answer, stdout, JSON_INDENT(2));
	putchar('\n');
	json_decref(answer);
}

static void print_finding(const struct doctor_finding *finding)
{
	printf("%s %s: %s", states[finding->state], finding->name,
	       finding->what);
	if (finding->effect[0] != '\0')
		printf(", so %s. Do: %s", finding->effect, finding->command);
	putchar('\n');
}

static void print_summary(const unsigned counts[DOCTOR_STATES], bool verbose)
{
	static const char *const words[DOCTOR_STATES] = {
		[DOCTOR_ADVICE] = "; advice on latency: %u",
		[DOCTOR_IDLE] = "; not needed here: %u",
		[DOCTOR_HIDDEN] = "; cannot see enough: %u",
	};

	printf("passed: %u checks", counts[DOCTOR_HEALTHY]);
	for (unsigned i = 0; i < DOCTOR_STATES; i++) {
		if (words[i] != NULL && counts[i] > 0)
			printf(words[i], counts[i]);
	}
	puts(verbose ? "" : " (--verbose lists them)");
}

/* Keeps each finding once: the nodes of a folder share their host. Returns the new count. */
static unsigned add_findings(struct doctor_finding *findings, unsigned count,
			     unsigned more)
{
	const unsigned old = count;

	for (unsigned i = old; i < old + more; i++) {
		bool is_known = false;

		for (unsigned k = 0; k < old; k++)
			is_known |= strcmp(findings[k].name,
					   findings[i].name) == 0 &&
				    findings[k].state == findings[i].state &&
				    (findings[i].state > DOCTOR_WARNING ||
				     strcmp(findings[k].what,
					    findings[i].what) == 0);
		if (!is_known)
			findings[count++] = findings[i];
	}
	return count;
}

int cli_doctor(int argc, char **argv)
{
	static struct doctor_finding
		findings[CLI_PLAN_NODES_MAX * DOCTOR_FINDINGS_MAX];
	static struct cli_address nodes;
	static struct doctor_host host;
	unsigned counts[DOCTOR_STATES] = { 0 }, count = 0;
	struct call call;
	int code = read_options(argc, argv, &call);

	if (code >= 0)
		return code;
	code = find_nodes(&call, &nodes);
	if (code != 0)
		return code;
	for (unsigned i = 0; i == 0 || i < nodes.count; i++) {
		if (i > 0)
			doctor_host_close(&host);
		if (!open_node(&call, i < nodes.count ? nodes.places[i] : NULL,
			       &host))
			return 2;
		count = add_findings(findings, count,
				     doctor_examine(&host, findings + count));
	}
	for (unsigned i = 0; i < count; i++)
		counts[findings[i].state]++;
	if (call.json)
		print_json(&host, findings, count, counts[DOCTOR_FAULT] == 0);
	/* The worst comes first. */
	for (unsigned state = 0; !call.json && state < DOCTOR_STATES; state++) {
		for (unsigned i = 0; i < count; i++) {
			if (findings[i].state == state &&
			    (call.verbose || state <= DOCTOR_WARNING))
				print_finding(&findings[i]);
		}
	}
	if (!call.json)
		print_summary(counts, call.verbose);
	doctor_host_close(&host);
	return counts[DOCTOR_FAULT] == 0 ? 0 : 1;
}
