/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A client polls as its primary's poll_us allows, which polls.sh sets to 10 ms for the first node
 * and to 0 for the second. This program replaces sched_yield(), to see each look of the library.
 *
 *    polling DIR DIR
 *    polling DIR           that node has poll_us = always
 *    polling DIR --afar PID  another node has, and its front has this pid
 *    polling DIR --long    one of its backups has
 */
#include <errno.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "actors/durable/store.h"
#include "fabric/actors.h"
#include "fabric/client.h"
#include "shm/clock.h"

#define NEVER PETAL_CLOCK_NEVER
#define BRIEF_NS PETAL_MS(5)
#define TRIES 20u
#define QUEUE 1u
#define DATA_BYTES (1u << 20)

#define CHECK(condition) check(condition, #condition, __LINE__)

static const struct petal_output output = { .queue = QUEUE, .bytes = "" };
static struct petal_client *client;
static unsigned looks;
static uint64_t first_look_ns;
static bool raises_signal;

static void check(bool holds, const char *what, int line)
{
	if (holds)
		return;
	fprintf(stderr, "polling.c:%d: expected %s (%s)\n", line, what,
		petal_client_why(client));
	exit(1);
}

__attribute__((visibility("default"))) int sched_yield(void)
{
	if (looks++ == 0)
		first_look_ns = petal_clock_now_ns();
	if (raises_signal)
		raise(SIGUSR1);
	return (int)syscall(SYS_sched_yield);
}

static long sleeps(void)
{
	struct rusage usage;

	CHECK(getrusage(RUSAGE_THREAD, &usage) == 0);
	return usage.ru_nvcsw;
}

static void open_at(const char *ring, const char *dir)
{
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	char address[4096];

	spec.data_bytes = DATA_BYTES;
	snprintf(address, sizeof(address), "%s@%s", ring, dir);
	CHECK(petal_client_open(address, NULL, 0, &client) == 0);
	CHECK(petal_client_create(client, &spec, NEVER) == 0);
}

static void on_done(struct petal_client_call *call)
{
	call->context = call;
}

static void start(struct petal_client_call *call, enum petal_client_verb verb)
{
	*call = (struct petal_client_call){ .size = sizeof(*call),
					    .verb = verb,
					    .deadline_ns = NEVER,
					    .done = on_done };
	if (verb == PETAL_CLIENT_TAKE) {
		call->queue = QUEUE;
		call->most = 1;
	} else {
		call->outputs = &output;
		call->output_count = 1;
	}
	CHECK(petal_client_start(client, call) == 0);
}

/* Sleeps only on the descriptor, so a missing request for a signal hangs. */
static int finish(struct petal_client_call *call)
{
	struct pollfd any = { .fd = petal_client_fd(client), .events = POLLIN };

	while (call->context == NULL) {
		CHECK(poll(&any, 1, -1) == 1);
		petal_client_step(client, 0);
	}
	return call->result;
}

static void empty_queue(void)
{
	const struct petal_client_message *message;

	while (petal_client_take(client, QUEUE, 1, 0, &message) == 1)
		CHECK(petal_client_ack(client, &message->receipt, 1, NEVER) ==
		      0);
}

/* A page fault may sleep, too, so most tries have to do. */
static void put__does_not_sleep_and_begins_without_system_calls(void)
{
	struct petal_client_call put;
	unsigned slept = 0;

	for (unsigned i = 0; i < TRIES; i++) {
		uint64_t begin_ns = petal_clock_now_ns();
		long before = sleeps();

		looks = 0;
		start(&put, PETAL_CLIENT_FORWARD);
		petal_client_step(client, begin_ns + BRIEF_NS);
		slept += sleeps() != before;
		CHECK(looks == 0 || first_look_ns >= begin_ns + PETAL_US(100));
		CHECK(finish(&put) == 0);
	}
	CHECK(slept < TRIES / 2);
	empty_queue();
}

/* Whether they end in the busy loop or in a step, no two puts have the same sequence number. */
static void put__alone_and_started_ones_arrive_once_in_order(void)
{
	const struct petal_client_message *message;
	struct petal_client_call put;
	uint64_t lsns[2 * TRIES];

	for (unsigned i = 0; i < 2 * TRIES; i++) {
		if (i % 4 == 3) {
			start(&put, PETAL_CLIENT_FORWARD);
			petal_client_step(client, 0);
			CHECK(finish(&put) == 0);
		} else {
			put = (struct petal_client_call){
				.size = sizeof(put),
				.verb = PETAL_CLIENT_FORWARD,
				.deadline_ns = NEVER,
				.outputs = &output,
				.output_count = 1,
			};
			CHECK(petal_client_run(client, &put) == 0);
		}
		lsns[i] = put.lsn;
	}
	for (unsigned i = 0; i < 2 * TRIES; i++) {
		CHECK(petal_client_take(client, QUEUE, 1, 0, &message) == 1);
		CHECK(message->lsn == lsns[i]);
		CHECK(petal_client_ack(client, &message->receipt, 1, NEVER) ==
		      0);
	}
	CHECK(petal_client_take(client, QUEUE, 1, 0, &message) == 0);
}

static void
take__does_not_sleep_and_leaves_a_wake_up(struct petal_client *other)
{
	struct petal_client_call take;
	unsigned slept = 0;

	for (unsigned i = 0; i < TRIES; i++) {
		long before = sleeps();

		start(&take, PETAL_CLIENT_TAKE);
		CHECK(petal_client_step(client,
					petal_clock_now_ns() + BRIEF_NS) == 0);
		slept += sleeps() != before;
		CHECK(petal_client_put(other, &output, 1, NEVER) == 0);
		CHECK(finish(&take) == 1);
	}
	CHECK(slept < TRIES / 2);
}

static void idle_client__stops_polling(void)
{
	struct petal_client_call take;

	start(&take, PETAL_CLIENT_TAKE);
	petal_client_step(client, 0);
	looks = 0;
	while (petal_client_polls(client))
		;
	CHECK(looks > 0);
	looks = 0;
	petal_client_step(client, petal_clock_now_ns() + BRIEF_NS);
	CHECK(!petal_client_polls(client) && looks == 0);
	petal_client_cancel(client, &take);
	CHECK(finish(&take) == 0);
}

static void on_signal(int number)
{
	(void)number;
	raises_signal = false;
}

static void signal__ends_a_take_that_polls(void)
{
	const struct sigaction action = { .sa_handler = on_signal };
	const struct petal_client_message *message;

	CHECK(sigaction(SIGUSR1, &action, NULL) == 0);
	raises_signal = true;
	CHECK(petal_client_take(client, QUEUE, 1, NEVER, &message) == -EINTR);
}

static void poll_us_0__never_polls(void)
{
	looks = 0;
	CHECK(petal_client_put(client, &output, 1, NEVER) == 0);
	empty_queue();
	CHECK(!petal_client_polls(client) && looks == 0);
}

/* The kind has no worker, so the answer never comes. */
static void durable_ask__polls(const char *dir)
{
	struct petal_durable_call ask = { .size = sizeof(ask),
					  .verb = PETAL_DURABLE_ASK,
					  .to = "counter/a",
					  .method = "get",
					  .deadline_ns = NEVER };
	struct petal_durable_call create = ask;
	const struct petal_durable_options options = {
		.size = sizeof(options), .data_bytes = DATA_BYTES
	};
	struct petal_durable *durable;
	char address[4096];

	snprintf(address, sizeof(address), "actors@%s", dir);
	CHECK(petal_durable_open(address, &options, &durable) == 0);
	create.verb = (enum petal_durable_verb)DURABLE_CREATE_KIND;
	CHECK(petal_durable_run(durable, &create) == 0);
	CHECK(petal_durable_send(durable, ask.to, ask.method, "", 0, NEVER) ==
	      0);
	looks = 0;
	CHECK(petal_durable_start(durable, &ask) == 0);
	while (looks == 0)
		CHECK(petal_durable_step(durable, NEVER) == 0);
	while (petal_durable_polls(durable))
		;
	petal_durable_close(durable);
}

static void always__a_put_does_not_yield_for_10_ms(void)
{
	for (unsigned i = 0; i < TRIES; i++) {
		uint64_t begin_ns = petal_clock_now_ns();

		looks = 0;
		CHECK(petal_client_put(client, &output, 1, NEVER) == 0);
		CHECK(looks == 0 || first_look_ns >= begin_ns + PETAL_MS(10));
	}
	empty_queue();
}

/* A backup checks a record of 64 KiB only when it is notified. One of 260 KiB has two parts. */
static void always__long_records_reach_that_backup(const char *dir)
{
	static const uint32_t lengths[] = { 64 << 10, 100, 261 << 10, 100 };
	static const char bytes[261 << 10];
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	char address[4096];

	spec.data_bytes = 4 * DATA_BYTES;
	spec.level = PETAL_LEVEL_MEM3;
	snprintf(address, sizeof(address), "long@%s", dir);
	CHECK(petal_client_open(address, NULL, 0, &client) == 0);
	CHECK(petal_client_create(client, &spec, NEVER) == 0);
	for (unsigned i = 0; i < sizeof(lengths) / sizeof(*lengths); i++) {
		const struct petal_output one = { .queue = QUEUE,
						  .bytes = bytes,
						  .length = lengths[i] };

		CHECK(petal_client_put(client, &one, 1, NEVER) == 0);
	}
	petal_client_close(client);
}

static long sleeps_of(const char *pid)
{
	static const char key[] = "\nvoluntary_ctxt_switches:";
	char path[64], text[8192] = "";
	FILE *file;

	snprintf(path, sizeof(path), "/proc/%s/status", pid);
	CHECK((file = fopen(path, "r")) != NULL);
	CHECK(fread(text, 1, sizeof(text) - 1, file) > 0 && strstr(text, key));
	fclose(file);
	return strtol(strstr(text, key) + strlen(key), NULL, 10);
}

static void afar__the_client_polls_and_the_front_never_sleeps(const char *dir,
							      const char *front)
{
	uint64_t begin_ns;
	long before, slept;

	open_at("always", dir);
	CHECK(petal_client_put(client, &output, 1, NEVER) == 0);
	begin_ns = petal_clock_now_ns();
	before = sleeps_of(front);
	looks = 0;
	for (unsigned i = 0; i < 2 * TRIES; i++)
		CHECK(petal_client_put(client, &output, 1, NEVER) == 0);
	CHECK(looks > 0);
	/* The front may sleep after 10 ms without an event, which a busy machine causes. */
	slept = sleeps_of(front) - before;
	CHECK((uint64_t)slept <
	      TRIES + (petal_clock_now_ns() - begin_ns) / PETAL_MS(10));
	petal_client_close(client);
}

int main(int argc, char **argv)
{
	struct petal_client *other;

	if (argc == 4) {
		afar__the_client_polls_and_the_front_never_sleeps(argv[1],
								  argv[3]);
		return 0;
	}
	if (argc == 2) {
		open_at("always", argv[1]);
		always__a_put_does_not_yield_for_10_ms();
		idle_client__stops_polling();
		signal__ends_a_take_that_polls();
		petal_client_close(client);
		return 0;
	}
	if (argc != 3)
		return 2;
	if (strcmp(argv[2], "--long") == 0) {
		always__long_records_reach_that_backup(argv[1]);
		return 0;
	}
	open_at("polled", argv[1]);
	other = client;
	open_at("polled", argv[1]);
	put__does_not_sleep_and_begins_without_system_calls();
	put__alone_and_started_ones_arrive_once_in_order();
	take__does_not_sleep_and_leaves_a_wake_up(other);
	idle_client__stops_polling();
	signal__ends_a_take_that_polls();
	petal_client_close(other);
	durable_ask__polls(argv[1]);
	/* Its ring's primary is the first node, whose front polls. */
	durable_ask__polls(argv[2]);
	petal_client_close(client);
	open_at("unpolled", argv[2]);
	poll_us_0__never_polls();
	petal_client_close(client);
	return 0;
}
