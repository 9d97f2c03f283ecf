/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/serving.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "actors/durable/store.h"
#include "actors/durable/watch.h"
#include "fabric/cli/pipeline/warden.h"

uint32_t cli_serving_kinds(const char *actors, const struct cli_look *look)
{
	uint32_t kinds = 0;

	for (unsigned i = 0; i < look->queue_count; i++) {
		const char *name = look->queues[i].name;

		if ((look->has_states >> i & 1) != 0 &&
		    strcmp(name, STORE_ANSWERS) != 0 && name[0] != '\0' &&
		    (strcmp(actors, CLI_PLAN_ALL_KINDS) == 0 ||
		     cli_plan_is_among(name, actors)))
			kinds |= UINT32_C(1) << i;
	}
	return kinds;
}

uint32_t cli_serving_begun(const struct cli_board *board, unsigned place,
			   const struct cli_look *look)
{
	uint32_t begun = 0;

	_Static_assert(DURABLE_WATCH_KINDS >= PETAL_LOG_QUEUES_MAX,
		       "a slot shows all kinds of its handle");
	for (unsigned i = 0; i < look->queue_count; i++) {
		if (cli_board_is_served(
			    board, place,
			    durable_watch_mark(look->queues[i].name)))
			begun |= UINT32_C(1) << i;
	}
	return begun;
}

struct petal_queue_counts cli_serving_counts(struct cli_serving *serving,
					     const char *actors,
					     const struct cli_look *look,
					     unsigned processes, uint32_t begun)
{
	uint32_t kinds = cli_serving_kinds(actors, look);
	bool guesses = processes > 0 && strcmp(actors, CLI_PLAN_ALL_KINDS) == 0;
	struct petal_queue_counts sum = { 0 };

	serving->served |= begun;
	serving->waiting = 0;
	for (; kinds != 0; kinds &= kinds - 1) {
		unsigned i = (unsigned)__builtin_ctz(kinds);
		const struct petal_queue_counts *counts = &look->counts[i];

		if (counts->leased + counts->done + counts->expired > 0)
			serving->served |= UINT32_C(1) << i;
		if (guesses && (serving->served >> i & 1) == 0)
			continue;
		if (counts->ready > 0 && (begun >> i & 1) != 0)
			serving->waiting |= UINT32_C(1) << i;
		sum.ready += counts->ready;
		sum.leased += counts->leased;
		sum.done += counts->done;
	}
	if (sum.leased > processes) {
		sum.ready += sum.leased - processes;
		sum.leased = processes;
	}
	return sum;
}

unsigned cli_serving_blocked(struct cli_serving *serving,
			     const struct cli_crew *crew, unsigned in_turns,
			     const struct petal_queue_counts *counts)
{
	bool is_full = serving->waiting != 0 && in_turns >= crew->count;

	if (in_turns < serving->blocked ||
	    (is_full && serving->was_full && counts->done == serving->done))
		serving->blocked = in_turns;
	serving->was_full = is_full;
	return serving->blocked;
}

bool cli_serving_hangs(struct cli_serving *serving, const struct cli_crew *crew,
		       unsigned started,
		       const struct petal_queue_counts *counts,
		       uint64_t period_ns)
{
	bool works = counts->leased > 0 || counts->done > serving->done;
	/* The counts include the work of any process, so only a warden knows the end of a start. */
	bool had_chance = started > 0 && started == serving->started;

	/* A program that serves none of the waiting kinds is not restarted again and again. */
	serving->has_worked = (serving->has_worked || works) &&
			      crew->ended == serving->ended && crew->count > 0;
	serving->done = counts->done;
	serving->ended = crew->ended;
	serving->started = started;
	serving->still_ns = works || serving->waiting == 0 ||
					    !serving->has_worked || !had_chance
				    ? 0
				    : serving->still_ns + period_ns;
	if (serving->still_ns < crew->worker->silence_ns)
		return false;
	serving->has_worked = false;
	return true;
}

static int tell_place(const struct cli_plan *plan)
{
	static char dirs[CLI_PLAN_NODES_MAX * (PATH_MAX + 1)];
	/* A comma would split the path. The nodes of the pipeline are in the working directory. */
	size_t skip =
		strchr(plan->own, ',') == NULL
			? 0
			: (size_t)(strrchr(plan->own, '/') - plan->own) + 1;
	char *end = dirs;

	if (cli_plan_is_remote(plan))
		return unsetenv("PETAL_DIRS") |
		       setenv("PETAL_URL", plan->url, 1);
	for (unsigned i = 0; i < plan->dir_count; i++)
		end = stpcpy(stpcpy(end, i == 0 ? "" : ","),
			     plan->dirs[i] + skip);
	return setenv("PETAL_DIRS", dirs, 1);
}

/* A shell that stays would hide the signal by which the program ends. */
static bool is_one_command(const char *command)
{
	bool is_quoted = false;

	if (command[strcspn(command, "= \t")] == '=')
		return false;
	for (const char *c = command; *c != '\0'; c++) {
		if (*c == '\'')
			is_quoted = !is_quoted;
		else if (!is_quoted && *c == '\\' && c[1] != '\0')
			c++;
		else if (!is_quoted && strchr(";|(", *c) != NULL)
			return false;
		else if (!is_quoted && *c == '&' &&
			 (c == command || c[-1] != '>'))
			return false;
	}
	return strncmp(command, "exec ", strlen("exec ")) != 0;
}

int cli_serving_run(const struct cli_plan *plan, const struct cli_board *board,
		    const struct petal_pipeline_worker *worker,
		    const char *command)
{
	unsigned place = (unsigned)(worker - plan->pipeline.workers);
	static char line[sizeof("exec ") + CLI_PLAN_LINE_BYTES];

	snprintf(line, sizeof(line), "%s%s",
		 is_one_command(command) ? "exec " : "", command);
	return tell_place(plan) < 0
		       ? -errno
		       : cli_warden_run(worker, board, place, line);
}
