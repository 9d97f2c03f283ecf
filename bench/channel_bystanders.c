/* SPDX-License-Identifier: Apache-2.0 */
/* What other programs cost a program that spins: system calls and interrupts, which are counted. */
#include <errno.h>
#include <inttypes.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "bench/channel_leg.h"

#define CALLERS 200u
#define SLEEPERS 200u
/* The calls span several searches for dead programs. */
#define CALLS 30u
#define GAP_US 50000u

/* Raises @most to the number of system calls since @before. */
static void calls_note(const struct channel_leg *leg, uint64_t *before,
		       uint64_t *most)
{
	uint64_t now = petal_load(&leg->seat->stops, PETAL_RELAXED) / 2;

	if (most && now - *before > *most)
		*most = now - *before;
	*before = now;
}

int channel_bystander_calls(struct channel_leg *leg)
{
	struct channel_score *score = &leg->court->score;
	struct petal_channel *callers[CALLERS] = { NULL };
	struct petal_channel_message message;
	uint64_t before = 0, asking = 0, delivering = 0;
	int err =
		channel_leg_open(leg, "callers", PETAL_CHANNEL_SERVE, &leg->in);
	uint32_t id;

	for (unsigned i = 0; i < CALLERS && !err; i++)
		err = channel_leg_open(leg, "callers", PETAL_CHANNEL_CALL,
				       &callers[i]);
	/* The first call maps the callers' memory. */
	for (unsigned i = 0; i <= CALLS && !err; i++) {
		usleep(GAP_US);
		calls_note(leg, &before, NULL);
		err = petal_channel_ask(callers[0], "", 0, 0,
					PETAL_CHANNEL_FOREVER, &id);
		calls_note(leg, &before, i ? &asking : NULL);
		if (!err)
			err = petal_channel_next(leg->in, &message, 0);
		if (!err)
			err = petal_channel_answer(leg->in, "", 0);
		if (!err)
			err = petal_channel_next(callers[0], &message, 0);
		calls_note(leg, &before, i ? &delivering : NULL);
	}
	for (unsigned i = 0; i < CALLERS; i++)
		petal_channel_close(callers[i]);
	score->n = CALLS;
	score->ns = (double)PETAL_US(GAP_US);
	snprintf(
		score->note, sizeof(score->note),
		"at most %" PRIu64
		" system calls to deliver a request and its answer, and %" PRIu64
		" in the ask",
		delivering, asking);
	return err;
}

static int sleepers_run(struct channel_leg *leg)
{
	struct petal_channel *subscribers[SLEEPERS] = { NULL };
	struct petal_channel_message message;
	struct petal_channel_set *set = NULL;
	int err = petal_channel_set_open(0, &set);
	struct rlimit files;
	void *ready;

	/* Subscribers use the common pipe only while descriptors are plentiful. */
	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		setrlimit(RLIMIT_NOFILE, &files);
	}
	for (unsigned i = 0; i < SLEEPERS && !err; i++) {
		err = petal_channel_open("feed", PETAL_CHANNEL_SUBSCRIBE, NULL,
					 &subscribers[i]);
		if (!err)
			err = petal_channel_set_add(set, subscribers[i],
						    PETAL_CHANNEL_READABLE,
						    subscribers[i]);
	}
	if (!err)
		channel_leg_meet(leg);
	for (unsigned left = SLEEPERS * (CALLS + 1); left && err >= 0;) {
		err = petal_channel_set_wait(set, PETAL_CHANNEL_FOREVER,
					     &ready);
		left -= err > 0 && petal_channel_next(ready, &message, 0) == 0;
	}
	petal_channel_set_close(set);
	for (unsigned i = 0; i < SLEEPERS; i++)
		petal_channel_close(subscribers[i]);
	return err < 0 ? err : 0;
}

/* Party 0 publishes, while the subscribers of party 1 sleep in a wait set. */
int channel_bystander_sleepers(struct channel_leg *leg)
{
	struct channel_score *score = &leg->court->score;
	uint64_t before = 0, most = 0, all = 0;
	int err;

	if (leg->party)
		return sleepers_run(leg);
	err = channel_leg_open(leg, "feed", PETAL_CHANNEL_PUBLISH, &leg->out);
	if (!err)
		channel_leg_meet(leg);
	/* The first send opens the named pipe. */
	for (unsigned i = 0; i <= CALLS && !err; i++) {
		uint64_t calls = 0;

		usleep(GAP_US);
		calls_note(leg, &before, NULL);
		err = petal_channel_send(leg->out, leg->message, CHANNEL_SMALL,
					 0);
		calls_note(leg, &before, i ? &calls : NULL);
		most = calls > most ? calls : most;
		all += calls;
	}
	score->n = CALLS;
	score->ns = (double)PETAL_US(GAP_US);
	snprintf(score->note, sizeof(score->note),
		 "%.1f system calls for each send, and at most %" PRIu64,
		 (double)all / CALLS, most);
	return err;
}

/* The interrupts by which other CPUs have run a function on this one; -1: not known. */
static int64_t interrupts_count(void)
{
	FILE *file = fopen("/proc/interrupts", "re");
	int64_t count = -1;
	char *line = NULL;
	size_t size = 0;

	while (file && getline(&line, &size, file) > 0) {
		char *at = strchr(line, ':');

		if (!at || !strstr(line, "Function call"))
			continue;
		at++;
		for (int cpu = sched_getcpu(); cpu >= 0; cpu--)
			count = strtoll(at, &at, 10);
	}
	free(line);
	if (file)
		fclose(file);
	return count;
}

/* Party 0 spins for a second, while party 1 sleeps again and again on an unrelated channel. */
int channel_bystander_interrupts(struct channel_leg *leg)
{
	struct channel_score *score = &leg->court->score;
	struct petal_channel_message message;
	int64_t before;
	int err = 0;

	if (leg->party)
		err = petal_channel_open("slow", PETAL_CHANNEL_RECEIVE, NULL,
					 &leg->in);
	else if (leg->way->count)
		err = channel_leg_open(leg, "fast", PETAL_CHANNEL_RECEIVE,
				       &leg->in);
	if (!err && leg->party)
		err = petal_channel_open("slow", PETAL_CHANNEL_SEND, NULL,
					 &leg->out);
	if (err)
		return err;
	channel_leg_meet(leg);
	before = interrupts_count();
	if (before < 0)
		return channel_leg_skip(
			leg, "/proc/interrupts does not count function calls");
	for (uint64_t end_ns = petal_clock_now_ns() + PETAL_S(1);
	     petal_clock_now_ns() < end_ns;) {
		if (leg->party &&
		    petal_channel_next(leg->in, &message, PETAL_MS(6)))
			petal_channel_send(leg->out, "", 0, 0);
	}
	if (leg->party)
		return 0;
	score->n = 1;
	score->ns = (double)PETAL_S(1);
	snprintf(score->note, sizeof(score->note),
		 "%" PRId64 " interrupts in a second",
		 interrupts_count() - before);
	return 0;
}
