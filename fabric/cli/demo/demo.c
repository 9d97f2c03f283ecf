/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/demo/demo.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/signals.h"

static struct demo the_demo;

int demo_fail(struct demo *demo, const char *format, ...)
{
	va_list args;

	if (demo->error[0] != '\0')
		return -1;
	va_start(args, format);
	vsnprintf(demo->error, sizeof(demo->error), format, args);
	va_end(args);
	return -1;
}

bool demo_is_interrupted(struct demo *demo)
{
	struct signalfd_siginfo info;

	if (read(demo->signal_fd, &info, sizeof(info)) == sizeof(info))
		demo->interrupted = true;
	return demo->interrupted;
}

int demo_spawn(const char *const *argv, int *ret_fd, pid_t *ret_pid)
{
	posix_spawn_file_actions_t actions;
	int ends[2], err;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, ends[1], 1);
	posix_spawn_file_actions_addopen(&actions, 2, "/dev/null", O_WRONLY, 0);
	err = posix_spawnp(ret_pid, argv[0], &actions, NULL,
			   (char *const *)argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	close(ends[1]);
	*ret_fd = ends[0];
	if (err != 0)
		close(ends[0]);
	return -err;
}

void demo_progress(const struct demo *demo, const char *format, ...)
{
	va_list args;

	if (demo->options.json || !isatty(STDERR_FILENO))
		return;
	fputs("\r\033[K", stderr);
	va_start(args, format);
	vfprintf(stderr, format, args);
	va_end(args);
}

static void end_progress(const struct demo *demo)
{
	if (!demo->options.json && isatty(STDERR_FILENO))
		fputs("\r\033[K", stderr);
}

static void usage(FILE *to)
{
	fputs("Usage: petal demo [OPTION]...\n\n"
	      "Starts three nodes on this machine, and sends the records of a file through\n"
	      "workers. Meanwhile, the demo kills a worker and nodes. At the end, the demo\n"
	      "checks that no record was lost or counted twice.\n\n"
	      "  --input FILE      file of records, separated by empty lines; - is standard\n"
	      "                    input (default: Debian's packages, or generated records)\n"
	      "  --level LEVEL     level that each record must reach: none, local, mem2,\n"
	      "                    mem3, disk2 (default) or disk3\n"
	      "  --workers N       number of worker processes, 1 to 32 (default 4)\n"
	      "  --provider NAME   libfabric provider (default tcp); with any other, records\n"
	      "                    go through the provider instead of shared memory\n"
	      "  --address IP      IPv4 address of this host at which the nodes listen\n"
	      "                    (default: a loopback address)\n"
	      "  --dir DIR         keep journals and logs in DIR, a new or empty directory\n"
	      "  --kill-seed N     number from which the demo derives the moments of the kills\n"
	      "  --no-kill         do not kill any process\n"
	      "  --no-prices       do not measure how long a record takes to reach each level\n"
	      "  --json            print one JSON object\n",
	      to);
}

static int bad(const char *option, const char *value, const char *expected)
{
	fprintf(stderr, "petal demo: --%s is '%s', expected %s\n", option,
		value, expected);
	return 2;
}

static bool read_number(const char *text, uint64_t least, uint64_t most,
			uint64_t *ret_number)
{
	char *end;

	errno = 0;
	*ret_number = strtoull(text, &end, 10);
	return text[0] >= '0' && text[0] <= '9' && *end == '\0' && errno == 0 &&
	       *ret_number >= least && *ret_number <= most;
}

/* -1 to go on, or the exit code. */
static int read_options(int argc, char **argv, struct demo_options *o)
{
	const char *level = "disk2", *workers = "4", *seed = NULL;
	bool has_no_kill = false, has_no_prices = false;
	const struct cli_option options[] = {
		{ "input", .text = &o->input },
		{ "level", .text = &level },
		{ "workers", .text = &workers },
		{ "provider", .text = &o->provider },
		{ "address", .text = &o->address },
		{ "dir", .text = &o->dir },
		{ "kill-seed", .text = &seed },
		{ "no-kill", .flag = &has_no_kill },
		{ "no-prices", .flag = &has_no_prices },
		{ "json", .flag = &o->json },
		{ 0 },
	};
	struct in_addr address;
	uint64_t number;
	int code;

	*o = (struct demo_options){ .provider = "tcp" };
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	o->kill = !has_no_kill;
	o->prices = !has_no_prices;
	if (petal_level_parse(level, &o->level) != 0)
		return bad("level", level,
			   "none, local, mem2, mem3, disk2 or disk3");
	if (!read_number(workers, 1, DEMO_WORKERS_MAX, &number))
		return bad("workers", workers, "a number from 1 to 32");
	o->workers = (unsigned)number;
	if (o->address != NULL && inet_pton(AF_INET, o->address, &address) != 1)
		return bad("address", o->address,
			   "an IPv4 address of this host");
	if (seed != NULL && !read_number(seed, 1, UINT64_MAX, &o->kill_seed))
		return bad("kill-seed", seed, "a number of at least 1");
	return optind == argc
		       ? -1
		       : bad("input", argv[optind], "the form --input FILE");
}

static int open_signals(struct demo *demo)
{
	demo->signal_fd = petal_signals_open();
	return demo->signal_fd < 0
		       ? demo_fail(demo, "cannot listen for signals: %s",
				   strerrordesc_np(-demo->signal_fd))
		       : 0;
}

static int run(struct demo *demo)
{
	if (open_signals(demo) < 0 || demo_dir_open(demo) < 0 ||
	    demo_input_open(demo) < 0 || demo_job_run(demo) < 0)
		return -1;
	return demo->options.prices ? demo_prices_measure(demo) : 0;
}

static int finish(struct demo *demo, int outcome)
{
	int code = 1;

	end_progress(demo);
	if (demo->interrupted)
		fputs("petal demo: interrupted\n", stderr);
	else if (outcome < 0)
		fprintf(stderr, "petal demo: %s\n", demo->error);
	else
		code = demo_report(demo);
	census_close(&demo->census);
	demo_input_close(demo);
	return code;
}

int cli_demo(int argc, char **argv)
{
	struct demo *demo = &the_demo;
	int code, outcome;

	code = read_options(argc, argv, &demo->options);
	if (code >= 0)
		return code;
	demo->dir_lock = -1;
	outcome = run(demo);
	demo_pipeline_close(demo);
	demo->kept = outcome == 0;
	demo_dir_close(demo);
	return finish(demo, outcome);
}
