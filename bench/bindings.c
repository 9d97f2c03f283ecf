/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bindings - a put and a durable actor's ask from C, C++, Rust and Python, by memory
 *
 * The question: what does each language add to the fastest path? A leg is a program, which is
 * started as PROGRAM put|ask ADDRESS COUNT. It makes so many blocking calls with 256 B at mem2, and
 * then prints the nanoseconds of each. A program that asks is also the worker of its actor. The
 * legs in C are the measure, and run before and after each other leg.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/method/options.h"
#include "bench/method/ratios.h"
#include "bench/method/row.h"
#include "bench/method/steady.h"
#include "bench/porch.h"
#include "fabric/actors.h"
#include "shm/clock.h"

#define BYTES 256u
#define RING "jobs"
#define CALLS 2000u /* of a leg; the first quarter only warms up */

enum work { PUT, ASK, WORKS };

static const char *const works[WORKS] = { "put", "ask" };

static struct language {
	const char *impl;
	const char *file;
	char path[PETAL_NEST_PATH];
	bool runs;
	struct petal_histogram times[WORKS];
	struct petal_ratios ratios[WORKS];
} languages[] = {
	{ .impl = "c", .file = "bindings" },
	{ .impl = "c++", .file = "bindings-cxx" },
	{ .impl = "rust", .file = "bindings-rust" },
	{ .impl = "python", .file = "bindings.py" },
};

#define LANGUAGES (sizeof(languages) / sizeof(*languages))

static struct petal_trio trio = { .by_memory = true };
static struct petal_client *jobs;
static char python[PETAL_NEST_PATH];

static uint64_t soon(void)
{
	return petal_clock_now_ns() + PETAL_S(60);
}

/* The leg in C. */

static int count_up(struct petal_turn *turn)
{
	++*(uint64_t *)turn->state;
	return petal_turn_answer(turn, turn->state, sizeof(uint64_t));
}

static int call_in_c(bool asks, const char *address)
{
	static const struct petal_client_options at_mem2 = {
		.size = sizeof(at_mem2), .level = PETAL_LEVEL_MEM2
	};
	static const struct petal_durable_options options = {
		.size = sizeof(options), .client = &at_mem2
	};
	static const struct petal_kind kind = { .size = sizeof(kind),
						.name = "cell",
						.handle = count_up,
						.state_bytes =
							sizeof(uint64_t) };
	static const uint8_t bytes[BYTES];
	static uint64_t times[CALLS];
	const struct petal_output output = { .queue = 1,
					     .bytes = bytes,
					     .length = BYTES };
	struct petal_durable *actors = NULL;
	int err = asks ? petal_durable_open(address, &options, &actors)
		       : petal_client_open(address, &at_mem2, soon(), &jobs);

	if (err == 0 && asks)
		err = petal_durable_add(actors, &kind);
	for (unsigned i = 0; i < CALLS && err >= 0; i++) {
		uint64_t begin_ns = petal_clock_now_ns(),
			 deadline_ns = begin_ns + PETAL_S(60);
		struct petal_durable_call call = { .size = sizeof(call),
						   .verb = PETAL_DURABLE_ASK,
						   .to = "cell/one",
						   .method = "add",
						   .bytes = bytes,
						   .length = BYTES,
						   .deadline_ns = deadline_ns };

		err = asks ? petal_durable_run(actors, &call)
			   : petal_client_put(jobs, &output, 1, deadline_ns);
		times[i] = petal_clock_now_ns() - begin_ns;
	}
	if (err < 0)
		fprintf(stderr, "bindings: %s\n",
			asks ? petal_durable_why(actors)
			     : petal_client_why(jobs));
	for (unsigned i = 0; i < CALLS && err >= 0; i++)
		printf("%" PRIu64 "\n", times[i]);
	petal_durable_close(actors);
	petal_client_close(jobs);
	return err < 0;
}

/* The rounds. */

/* Each language has its own ring of actors, because their states differ. */
static int run_program(struct language *language, enum work work, FILE *output)
{
	char address[2 * PETAL_NEST_PATH], count[16];
	const char *const words[] = { python,      "-B",    language->path,
				      works[work], address, count,
				      NULL };
	const char *const *argv = strstr(language->file, ".py") ? words
								: words + 2;
	posix_spawn_file_actions_t actions;
	int err, status;
	pid_t pid;

	if (work == PUT)
		snprintf(address, sizeof(address), RING "@%s", trio.dirs[0]);
	else
		snprintf(address, sizeof(address), "cells%td@%s",
			 language - languages, trio.dirs[0]);
	snprintf(count, sizeof(count), "%u", CALLS);
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, fileno(output),
					 STDOUT_FILENO);
	err = posix_spawn(&pid, argv[0], &actions, NULL, (char *const *)argv,
			  environ);
	posix_spawn_file_actions_destroy(&actions);
	if (err != 0)
		return -err;
	while (waitpid(pid, &status, 0) < 0)
		kill(pid, SIGKILL);
	return petal_nest_stopped() ? -EINTR : status == 0 ? 0 : -ECHILD;
}

static int run_leg(struct language *language, enum work work,
		   double *ret_p50_ns)
{
	static struct petal_histogram times;
	FILE *output = tmpfile();
	int err = output ? run_program(language, work, output) : -errno;
	char line[32];

	petal_histogram_init(&times);
	if (err == 0 && fseek(output, 0, SEEK_SET) < 0)
		err = -errno;
	for (unsigned i = 0; i < CALLS && err == 0; i++) {
		if (!fgets(line, sizeof(line), output))
			err = -EPROTO;
		else if (i >= CALLS / 4)
			petal_histogram_record(&times,
					       strtoull(line, NULL, 10));
	}
	if (output)
		fclose(output);
	for (int left = work == PUT ? CALLS : 0; left > 0 && err >= 0;
	     left -= err)
		err = porch_consume(jobs, soon());
	petal_histogram_merge(&language->times[work], &times);
	*ret_p50_ns =
		(double)petal_histogram_quantile(&times, PETAL_HISTOGRAM_P50);
	return err < 0 ? err : petal_steady_check_way(&trio);
}

static int run_round(enum work work)
{
	double before_ns, ns = 0, after_ns = 0;
	int err = run_leg(languages, work, &before_ns);

	for (unsigned i = 1; i < LANGUAGES && err == 0; i++) {
		if (!languages[i].runs)
			continue;
		err = run_leg(&languages[i], work, &ns);
		if (err == 0)
			err = run_leg(languages, work, &after_ns);
		petal_ratios_add(&languages[i].ratios[work], ns, before_ns,
				 after_ns);
		before_ns = after_ns;
	}
	return err;
}

static int print(struct petal_row_sink *sink, struct language *language,
		 enum work work, unsigned rounds)
{
	char note[128] = "one blocking call at a time";
	struct petal_row row;

	petal_row_init(&row, "bindings");
	row.question = works[work];
	row.impl = language->impl;
	row.level = "mem2";
	row.bytes = BYTES;
	row.rounds = rounds;
	row.note = language->runs ? note
				  : "not run: this build lacks that language";
	petal_row_take(&row, &language->times[work]);
	if (language->ratios[work].count > 0)
		petal_ratios_note(&language->ratios[work], false, note,
				  sizeof(note));
	row.floor_ratio =
		language == languages
			? 1
			: petal_ratios_median(&language->ratios[work]);
	return petal_row_print(sink, &row);
}

static int start(struct petal_nest *nest, unsigned rounds)
{
	char path[2 * PETAL_NEST_PATH];
	int err = petal_trio_start(&trio, nest);

	for (unsigned i = 0; i < LANGUAGES * WORKS && err == 0; i++) {
		struct language *language = &languages[i / WORKS];

		language->runs = petal_nest_find_beside(language->file,
							language->path) &&
				 (!strstr(language->file, ".py") ||
				  petal_nest_find_python(python));
		petal_histogram_init(&language->times[i % WORKS]);
		err = petal_ratios_init(&language->ratios[i % WORKS], rounds);
	}
	/* A build directory has the module of its own build. */
	if (petal_nest_find_beside("../rings/bindings/python", path))
		setenv("PYTHONPATH", path, 1);
	snprintf(path, sizeof(path), RING "@%s", trio.dirs[0]);
	if (err == 0)
		err = petal_client_open(path, NULL, 0, &jobs);
	if (err == 0)
		err = porch_create(&trio, jobs, UINT64_C(16) << 20);
	return err < 0 ? err : petal_steady_await(&trio, RING);
}

static int run(struct petal_row_sink *sink, const struct petal_options *options)
{
	struct petal_nest nest;
	int err = petal_nest_open(&nest, options->dir);

	if (err == 0)
		err = start(&nest, options->rounds);
	for (unsigned i = 0; i < WORKS * options->rounds && err == 0; i++)
		err = run_round(i % WORKS);
	for (unsigned i = 0; i < WORKS * LANGUAGES; i++) {
		struct language *language = &languages[i % LANGUAGES];

		if (err == 0)
			err = print(sink, language, i / LANGUAGES,
				    options->rounds);
		petal_ratios_fini(&language->ratios[i / LANGUAGES]);
	}
	petal_client_close(jobs);
	petal_nest_close(&nest);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = { .rounds = 10,
							.quick_rounds = 3,
							.stores = true };

	if (argc == 4 &&
	    (strcmp(argv[1], "put") == 0 || strcmp(argv[1], "ask") == 0))
		return call_in_c(argv[1][0] == 'a', argv[2]);
	return petal_options_main("bindings", &form, argc, argv, run);
}
