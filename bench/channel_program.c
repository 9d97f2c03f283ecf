/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Legs in other languages. Such a program gets the leg's milliseconds as its last argument, and
 * prints one line:
 *
 *    SAMPLES P50_NS P99_NS P999_NS MAX_NS VERSION
 *
 * If the machine lacks something, the program prints the reason instead, and ends with status 77.
 */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/channel_leg.h"
#include "bench/method/nest.h"
#include "bench/method/ticks.h"

/* Messages in a sample of C, C++ and Rust. Each takes two calls. */
#define MESSAGES 1000u

static int send_and_take(struct channel_leg *leg, uint64_t number)
{
	struct petal_channel_message message;
	int err;

	memcpy(leg->message, &number, sizeof(number));
	err = petal_channel_send(leg->out, leg->message, CHANNEL_SMALL, 0);
	if (err == 0)
		err = petal_channel_next(leg->in, &message, 0);
	if (err < 0)
		return err;
	return message.length == CHANNEL_SMALL && memcmp(message.bytes, &number,
							 sizeof(number)) == 0
		       ? 0
		       : -EBADMSG;
}

int channel_program_c(struct channel_leg *leg)
{
	const uint64_t length = channel_leg_ticks(leg, leg->leg_ns);
	uint64_t number = 0, last, start;
	int err = channel_leg_open(leg, "calls", PETAL_CHANNEL_SEND, &leg->out);

	if (err == 0)
		err = channel_leg_open(leg, "calls", PETAL_CHANNEL_RECEIVE,
				       &leg->in);
	last = petal_ticks();
	start = last + length / 8;
	while (err == 0 &&
	       (leg->samples->count == 0 || last < start + length)) {
		uint64_t now;

		for (unsigned i = 0; i < MESSAGES && err == 0; i++)
			err = send_and_take(leg, ++number);
		now = petal_ticks();
		if (last >= start)
			petal_histogram_record(leg->samples, now - last);
		last = now;
	}
	channel_leg_score(leg, 2 * MESSAGES);
	return err;
}

static bool find_beside(const char *name, char path[PATH_MAX])
{
	ssize_t length = readlink("/proc/self/exe", path, PATH_MAX - NAME_MAX);
	char *slash = length > 0 ? memrchr(path, '/', (size_t)length) : NULL;

	if (!slash)
		return false;
	snprintf(slash + 1, NAME_MAX, "%s", name);
	return access(path, F_OK) == 0;
}

/* Return: the program's exit status, or a failure. @line: the first line of its output. */
static int run(const char *const *argv, char *line, size_t size)
{
	int out = memfd_create("output", MFD_CLOEXEC), status;
	ssize_t length;
	pid_t pid = out < 0 ? -1 : fork();

	if (pid == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		dup2(out, STDOUT_FILENO);
		execv(argv[0], (char *const *)(uintptr_t)argv);
		_exit(127);
	}
	if (pid < 0 || waitpid(pid, &status, 0) < 0)
		return -errno;
	length = pread(out, line, size - 1, 0);
	close(out);
	line[length > 0 ? length : 0] = '\0';
	line[strcspn(line, "\n")] = '\0';
	return WIFEXITED(status) ? WEXITSTATUS(status) : -EOWNERDEAD;
}

static int parse(char *line, unsigned calls, struct channel_score *score)
{
	double *const times[] = { &score->p50_ns, &score->p99_ns,
				  &score->p999_ns, &score->max_ns };

	score->n = strtoull(line, &line, 10);
	for (unsigned i = 0; i < 4; i++)
		*times[i] = strtod(line, &line) / calls;
	score->ns = score->p50_ns;
	snprintf(score->version, sizeof(score->version), "%.60s",
		 line + strspn(line, " "));
	return score->n > 0 && score->ns > 0 && score->max_ns > 0 ? 0 : -EPROTO;
}

/* A way with an argument is a Python script. */
int channel_program(struct channel_leg *leg)
{
	const struct channel_way *way = leg->way;
	char path[PATH_MAX], module[PATH_MAX], python[PETAL_NEST_PATH], ms[24],
		line[256] = "";
	const char *const native[] = { path, ms, NULL };
	const char *const script[] = { python, path, way->argument, ms, NULL };
	int status;

	if (!find_beside(way->program, path))
		return channel_leg_skip(leg, "this build has no %s",
					way->program);
	if (way->argument && !petal_nest_find_python(python))
		return channel_leg_skip(leg, "there is no python3");
	/* A build directory has the module of its own build. */
	if (find_beside("../rings/bindings/python", module))
		setenv("PYTHONPATH", module, 1);
	snprintf(ms, sizeof(ms), "%" PRIu64, leg->leg_ns / PETAL_MS(1));
	status = run(way->argument ? script : native, line, sizeof(line));
	if (status == CHANNEL_NOT_RUN)
		return channel_leg_skip(leg, "%s", line);
	if (status > 0) {
		channel_leg_skip(leg, "%s has ended with status %d",
				 way->program, status);
		return -ECHILD;
	}
	return status < 0 ? status
			  : parse(line, way->argument ? 1 : 2 * MESSAGES,
				  &leg->court->score);
}
