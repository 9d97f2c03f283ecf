/* SPDX-License-Identifier: Apache-2.0 */
/* petal doctor: what will fail on this host, and the command that mends it. */
#include <getopt.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include <jansson.h>

#include "fabric/cli/doctor/doctor.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"

struct call {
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
	fputs("Usage: petal doctor [--config FILE] [--router FILE] [--verbose | --json]\n\n"
	      "Finds faults of this host and of a node's configuration, and names a command\n"
	      "that repairs each fault. The check changes nothing. It needs neither root nor a\n"
	      "running petald.\n\n"
	      "  --config FILE  petald.conf of the node (default: the file that the systemd\n"
	      "                 service names, or /etc/petald.conf, or\n"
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
	if (optind == argc)
		return -1;
	fprintf(stderr,
		"petal doctor: '%s' is no option: --config FILE names "
		"a configuration\n",
		argv[optind]);
	return 2;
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

	printf("healthy: %u checks", counts[DOCTOR_HEALTHY]);
	for (unsigned i = 0; i < DOCTOR_STATES; i++) {
		if (words[i] != NULL && counts[i] > 0)
			printf(words[i], counts[i]);
	}
	puts(verbose ? "" : " (--verbose lists them)");
}

int cli_doctor(int argc, char **argv)
{
	static struct doctor_finding findings[DOCTOR_FINDINGS_MAX];
	static struct doctor_host host;
	unsigned counts[DOCTOR_STATES] = { 0 }, count;
	struct call call;
	int code = read_options(argc, argv, &call);

	if (code >= 0)
		return code;
	doctor_host_open(call.root, call.config, call.router, &host);
	count = doctor_examine(&host, findings);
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
