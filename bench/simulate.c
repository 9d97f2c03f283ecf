/* SPDX-License-Identifier: Apache-2.0 */
/*
 * simulate - how fast the simulator of actors runs, and how much memory a host takes
 *
 * The hosts are a circle. Each has one actor, which passes messages of 8 bytes on to the next host.
 * As many messages as hosts are under way, each with the default random latency.
 *
 * A row's samples are the rounds, each the mean CPU time of its events. So msgs_per_s and
 * cpu_ns_per_msg count events of the simulator. The note has the messages between actors, and the
 * growth of the resident memory for each host: when all have booted, and after the last round.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/method/options.h"
#include "bench/method/row.h"
#include "topology/sim.h"

#define HOSTS_MAX 1000u
#define MESSAGES 100000u /* in a round, roughly */

enum { PASS = 1 };

static const struct {
	const char *name;
	unsigned hosts;
} circles[] = { { "4 hosts", 4 },
		{ "64 hosts", 64 },
		{ "1000 hosts", HOSTS_MAX } };

static struct host {
	struct petal_sched *sched;
	struct petal_address next;
	char name[32];
} hosts[HOSTS_MAX];

static uint64_t messages;

static int pass(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	const struct host *host = state;

	(void)actor, (void)mail;
	messages++;
	return petal_sched_send(host->sched, host->next, PASS, &messages,
				sizeof(messages));
}

static int boot(struct petal_sched *sched, void *context)
{
	struct host *host = context;
	const struct petal_sched_spec spec = { .behave = pass, .state = host };
	struct petal_address own;
	int err = petal_sched_spawn(host->sched = sched, &spec, &own);

	if (err == 0)
		err = petal_sched_name(sched, own, "hop");
	if (err == 0)
		err = petal_sched_find(sched, host->name, &host->next);
	return err < 0 ? err : petal_sched_send(sched, own, PASS, NULL, 0);
}

static uint64_t cpu_ns(void)
{
	struct timespec used;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
	return PETAL_S(used.tv_sec) + (uint64_t)used.tv_nsec;
}

static long resident_kib(void)
{
	FILE *file = fopen("/proc/self/status", "re");
	char line[256];
	long kib = 0;

	while (file && fgets(line, sizeof(line), file)) {
		if (strncmp(line, "RssAnon:", 8) == 0 ||
		    strncmp(line, "VmPTE:", 6) == 0)
			kib += strtol(strchr(line, ':') + 1, NULL, 10);
	}
	if (file)
		fclose(file);
	return kib;
}

static int run(struct petal_row_sink *sink, unsigned circle, unsigned rounds)
{
	unsigned count = circles[circle].hosts;
	long first_kib = resident_kib(), booted_kib;
	uint64_t begun_ns, first_events, events;
	struct petal_histogram samples;
	struct petal_row row;
	struct petal_sim *sim;
	char note[160];
	int err = petal_sim_open(1, &sim);

	if (err < 0)
		return err;
	for (unsigned i = 0; i < count; i++) {
		snprintf(note, sizeof(note), "p@n%u", i);
		snprintf(hosts[i].name, sizeof(hosts[i].name), "hop@p@n%u",
			 (i + 1) % count);
		petal_sim_process(sim, note, boot, &hosts[i]);
	}
	err = petal_sim_run(sim, PETAL_MS(10));
	booted_kib = resident_kib();
	petal_histogram_init(&samples);
	messages = 0;
	first_events = events = petal_sim_events(sim);
	begun_ns = cpu_ns();
	for (unsigned i = 0; i < rounds && err == 0; i++) {
		uint64_t before_ns = cpu_ns();

		err = petal_sim_run(sim, PETAL_US(1500) * MESSAGES / count);
		if (err == 0)
			petal_histogram_record(
				&samples,
				(cpu_ns() - before_ns) /
					(petal_sim_events(sim) - events));
		events = petal_sim_events(sim);
	}
	petal_row_init(&row, "simulate");
	row.cpu_ns_per_msg =
		(double)(cpu_ns() - begun_ns) / (double)(events - first_events);
	snprintf(
		note, sizeof(note),
		"%.2f events for each message; a host takes %ld KiB at first, and %ld KiB at last",
		(double)(events - first_events) / (double)messages,
		(booted_kib - first_kib) / count,
		(resident_kib() - first_kib) / count);
	petal_sim_close(sim);
	if (err < 0)
		return err;
	row.question = circles[circle].name;
	row.impl = "simulator";
	row.bytes = sizeof(messages);
	row.rounds = rounds;
	row.note = note;
	petal_row_take(&row, &samples);
	row.msgs_per_s = 1e9 / (double)row.p50_ns;
	return petal_row_print(sink, &row);
}

static int run_all(struct petal_row_sink *sink,
		   const struct petal_options *options)
{
	int err = 0;

	for (unsigned i = 0;
	     err == 0 && i < sizeof(circles) / sizeof(circles[0]); i++) {
		if (petal_options_want(options->only, circles[i].name))
			err = run(sink, i, options->rounds);
	}
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 10,
		.quick_rounds = 3,
		.rounds_help = "how often about 100000 messages are simulated",
	};

	return petal_options_main("simulate", &form, argc, argv, run_all);
}
