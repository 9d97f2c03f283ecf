/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks fabric/client.h with directories. Each line of the output is an order for handle.sh, which
 * answers with an empty line.
 *
 *    handle DIR DIR DIR
 */
#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/queue.h"
#include "fabric/client.h"
#include "fabric/client/core/private.h"
#include "shm/clock.h"

#define NEVER PETAL_CLOCK_NEVER
#define PLAIN 1u
#define WITH_IDS 2u
#define CALLS 200u

#define IS(value, expected) \
	is((long long)(value), (long long)(expected), #value, __LINE__)

struct errand {
	struct petal_client_call call;
	struct petal_output output;
	struct petal_receipt receipt;
	uint64_t number;
	bool has_ended;
};

static const char *const *dirs;
static struct petal_client *client;
static struct errand errands[CALLS];

static void is(long long value, long long expected, const char *what, int line)
{
	if (value == expected)
		return;
	fprintf(stderr, "handle.c:%d: %s is %lld, not %lld (%s)\n", line, what,
		value, expected, petal_client_why(client));
	exit(1);
}

static void order(const char *words)
{
	puts(words);
	fflush(stdout);
	IS(getchar(), '\n');
}

static struct petal_client *open_at(const char *ring, unsigned first,
				    unsigned count, uint32_t flags)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.flags = flags,
		.dirs = dirs + first,
		.dir_count = count,
	};
	struct petal_client *opened;

	IS(petal_client_open(ring, &options, 0, &opened), 0);
	return opened;
}

static void on_done(struct petal_client_call *call)
{
	struct errand *errand = call->context;

	IS(errand->has_ended, false);
	errand->has_ended = true;
	if (call->verb == PETAL_CLIENT_TAKE && call->result > 0) {
		memcpy(&errand->number, call->messages[0]->bytes,
		       sizeof(errand->number));
		errand->receipt = call->messages[0]->receipt;
	}
}

static struct petal_client_call *prepare(unsigned i,
					 enum petal_client_verb verb)
{
	errands[i] = (struct errand){
		.call = { .size = sizeof(errands[i].call),
			  .verb = verb,
			  .deadline_ns = NEVER,
			  .done = on_done,
			  .context = &errands[i] },
	};
	return &errands[i].call;
}

static void start_put(struct petal_client *by, unsigned i, uint32_t queue,
		      enum petal_level level)
{
	struct petal_client_call *call = prepare(i, PETAL_CLIENT_FORWARD);

	errands[i].number = i;
	errands[i].output = (struct petal_output){
		.queue = queue,
		.length = sizeof(errands[i].number),
		.bytes = &errands[i].number,
	};
	call->outputs = &errands[i].output;
	call->output_count = 1;
	call->level = level;
	IS(petal_client_start(by, call), 0);
}

static void start_take(struct petal_client *by, unsigned i)
{
	struct petal_client_call *call = prepare(i, PETAL_CLIENT_TAKE);

	call->queue = PLAIN;
	call->most = 1;
	IS(petal_client_start(by, call), 0);
}

/* Sleeps only on the descriptor, so a missing wake-up hangs. Returns the call's result. */
static int finish(struct petal_client *by, unsigned i, bool is_stepped)
{
	struct pollfd any = { .fd = petal_client_fd(by), .events = POLLIN };

	if (!is_stepped)
		petal_client_step(by, 0);
	while (!errands[i].has_ended) {
		IS(poll(&any, 1, -1), 1);
		petal_client_step(by, 0);
	}
	return errands[i].call.result;
}

static int put(struct petal_client *by, uint32_t queue, uint64_t number)
{
	const struct petal_output output = {
		.queue = queue,
		.length = sizeof(number),
		.bytes = &number,
	};

	return petal_client_put(by, &output, 1, NEVER);
}

static const struct petal_client_message *take(struct petal_client *by,
					       uint32_t queue, uint64_t number)
{
	const struct petal_client_message *message;

	IS(petal_client_take(by, queue, 1, NEVER, &message), 1);
	IS(*(const uint64_t *)message->bytes, number);
	return message;
}

static void work_off(struct petal_client *by, uint32_t queue, unsigned first,
		     unsigned end)
{
	const struct petal_client_message *message;

	for (unsigned i = first; i < end; i++)
		IS(petal_client_ack(by, &take(by, queue, i)->receipt, 1, NEVER),
		   0);
	IS(petal_client_take(by, queue, 1, 0, &message), 0);
}

static json_int_t count_of(struct petal_client *by, const char *key)
{
	struct petal_client_call *call = prepare(CALLS - 1, PETAL_CLIENT_LOOK);
	json_int_t count = -1;
	json_t *answer;

	IS(petal_client_run(by, call), 0);
	answer = json_loads(call->answer, 0, NULL);
	IS(json_unpack(answer, "{s:[{s:I}]}", "queues", key, &count), 0);
	json_decref(answer);
	return count;
}

static int ask(const char *request)
{
	struct petal_client_call *call = prepare(0, PETAL_CLIENT_ASK);

	call->request = request;
	return petal_client_run(client, call);
}

static void check_addresses(void)
{
	static const char *const bad[] = {
		"two words@/x",  "jobs@",
		"jobs@/x,",      "petal:///jobs",
		"petal://h/a/b", "a-name-that-has-32-letters-in-it@/x",
	};

	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		IS(petal_client_open(bad[i], NULL, 0, &client), -EINVAL);
		IS(strstr(petal_client_why(client), "expected") != NULL, true);
		petal_client_close(client);
	}
	IS(petal_client_open("jobs@/no/such/node", NULL, 1, &client),
	   -ETIMEDOUT);
	IS(strstr(petal_client_why(client), "no petald runs") != NULL, true);
	IS(petal_client_put(client, &(struct petal_output){ .queue = 1 }, 1, 0),
	   -EAGAIN);
	start_take(client, 0);
	petal_client_close(client);
	IS(errands[0].call.result, -ECANCELED);
}

static void create_ring(void)
{
	static const char request[] =
		"{\"op\":\"ring-create\",\"name\":\"jobs\",\"level\":\"mem2\","
		"\"data_bytes\":1048576,\"queues\":["
		"{\"name\":\"plain\",\"slots\":1024,\"lease_ns\":600000000000},"
		"{\"name\":\"ids\",\"slots\":1024,\"lease_ns\":600000000000,\"known_ids\":1024}]}";
	int err;

	client = open_at("jobs", 0, 3, 0);
	IS(put(client, PLAIN, 0), -ENOENT);
	IS(ask("[]"), -EINVAL);
	IS(ask("{\"op\":\"no such thing\"}"), -EINVAL);
	/* A new cluster refuses at first. */
	while ((err = ask(request)) != 0 && err != -EEXIST)
		usleep(20000);
	order("lead 1");
}

static void check_one_message(void)
{
	struct petal_output output = { .queue = 3 };
	const struct petal_client_message *message;
	struct petal_receipt receipt, forged;
	char name[48];

	IS(put(client, PLAIN, 7), 0);
	IS(petal_client_queue(client, "ids"), WITH_IDS);
	IS(petal_client_queue(client, "other"), -ENOENT);
	IS(petal_client_put(client, &output, 1, NEVER), -EINVAL);
	output = (struct petal_output){ .queue = PLAIN, .id = 1 };
	IS(petal_client_put(client, &output, 1, NEVER), -EINVAL);
	output.id = 0;
	output.length = petal_client_length_max(client) + 1;
	IS(petal_client_put(client, &output, 1, NEVER), -EMSGSIZE);

	message = take(client, PLAIN, 7);
	receipt = message->receipt;
	snprintf(name, sizeof(name), "%s", message->name);
	IS(petal_receipt_queue(&receipt), PLAIN);
	for (unsigned i = 0; i < PETAL_RECEIPT_BYTES; i++) {
		forged = receipt;
		forged.opaque[i] ^= 2;
		IS(petal_client_ack(client, &forged, 1, NEVER), -ESTALE);
	}
	IS(count_of(client, "leased"), 1);
	IS(petal_client_release(client, &receipt, 1, 0, NEVER), 0);
	message = take(client, PLAIN, 7);
	IS(message->redelivered, 1);
	IS(strcmp(message->name, name), 0);
	IS(petal_client_extend(client, &receipt, 1, PETAL_S(600), NEVER),
	   -ESTALE);
	IS(petal_client_extend(client, &message->receipt, 1, 1, NEVER), 0);
	message = take(client, PLAIN, 7);
	IS(message->ends.late, 1);
	output = (struct petal_output){ WITH_IDS, message->length,
					message->bytes, .id = 1 };
	IS(petal_client_forward(client, &message->receipt, 1, &output, 1,
				NEVER),
	   0);
	IS(petal_client_put(client, &output, 1, NEVER), 0);
	work_off(client, WITH_IDS, 7, 8);
}

/* The second acknowledgement of one lease makes the ring refuse the packed record. */
static void check_packing(void)
{
	static const struct petal_client_message *messages[CALLS];

	for (unsigned i = 0; i < CALLS; i++)
		start_put(client, i, PLAIN, PETAL_LEVEL_NONE);
	IS(finish(client, CALLS - 1, false), 0);
	IS(errands[CALLS - 1].call.lsn, errands[0].call.lsn);
	IS(errands[CALLS - 1].call.index, CALLS - 1);
	for (unsigned got = 0; got < CALLS - 1;) {
		int count = petal_client_take(client, PLAIN, CALLS - 1 - got,
					      NEVER, messages);

		for (int i = 0; i < count; i++, got++) {
			IS(*(const uint64_t *)messages[i]->bytes, got);
			prepare(got, PETAL_CLIENT_FORWARD)->receipt_count = 1;
			errands[got].receipt = messages[i]->receipt;
			errands[got].call.receipts = &errands[got].receipt;
		}
	}
	errands[5].receipt = errands[4].receipt;
	for (unsigned i = 0; i < CALLS - 1; i++)
		IS(petal_client_start(client, &errands[i].call), 0);
	for (unsigned i = 0; i < CALLS - 1; i++)
		IS(finish(client, i, i > 0), i == 5 ? -ESTALE : 0);
	IS(count_of(client, "leased"), 1);
	petal_client_close(client);
	client = open_at("jobs", 0, 3, 0);
	while (count_of(client, "leased") > 0)
		usleep(1000);
	IS(petal_client_ack(client, &take(client, PLAIN, 5)->receipt, 1, NEVER),
	   0);
	work_off(client, PLAIN, CALLS - 1, CALLS);
}

/* A client with one directory has no timer, so only petald can wake it. */
static void check_wakes(void)
{
	struct petal_client *taker = open_at("jobs", 0, 1, 0);
	struct petal_receipt receipt;
	pid_t child;
	int status;

	IS(count_of(taker, "ready"), 0);
	start_take(taker, 0);
	start_take(taker, 1);
	petal_client_step(taker, 0);
	child = fork();
	if (child == 0) {
		petal_client_cancel(taker, &errands[0].call);
		IS(petal_client_step(taker, 0), -EINVAL);
		IS(put(taker, PLAIN, 2), -EINVAL);
		petal_client_close(taker);
		_exit(0);
	}
	IS(waitpid(child, &status, 0), child);
	IS(status, 0);
	IS(put(client, PLAIN, 1), 0);
	IS(finish(taker, 0, true), 1);
	petal_client_cancel(taker, &errands[1].call);
	IS(finish(taker, 1, true), 0);
	IS(petal_client_release(taker, &errands[0].receipt, 1, 0, NEVER), 0);
	receipt = take(client, PLAIN, 1)->receipt;
	start_take(taker, 0);
	petal_client_step(taker, 0);
	IS(petal_client_release(client, &receipt, 1, 0, NEVER), 0);
	IS(finish(taker, 0, true), 1);
	IS(petal_client_ack(taker, &errands[0].receipt, 1, NEVER), 0);
	petal_client_close(taker);
}

static void on_alarm(int number)
{
	(void)number;
}

static void check_signal(void)
{
	const struct sigaction action = { .sa_handler = on_alarm,
					  .sa_flags = SA_RESTART };
	const struct itimerval often = { { 0, 5000 }, { 0, 5000 } },
			       never = { 0 };
	const struct petal_client_message *message;

	sigaction(SIGALRM, &action, NULL);
	setitimer(ITIMER_REAL, &often, NULL);
	IS(petal_client_take(client, PLAIN, 1, NEVER, &message), -EINTR);
	setitimer(ITIMER_REAL, &never, NULL);
}

static void check_fates_by_the_port(struct petal_client *by)
{
	const struct petal_port *port = &petal_client_port;
	struct petal_client_call *await, *drain;
	struct petal_message message;

	start_put(by, 0, PLAIN, PETAL_LEVEL_NONE);
	IS(finish(by, 0, false), 0);
	await = prepare(1, PETAL_CLIENT_AWAIT);
	await->lsn = errands[0].call.lsn;
	await->until = PETAL_FATE_DONE;
	drain = prepare(2, PETAL_CLIENT_DRAIN);
	await->queue = drain->queue = PLAIN;
	drain->deadline_ns = 0;
	IS(petal_client_run(by, drain), -ETIMEDOUT);
	drain->deadline_ns = NEVER;
	errands[2].has_ended = false;
	IS(petal_client_start(by, await), 0);
	IS(petal_client_start(by, drain), 0);
	IS(port->take(by, PLAIN, NEVER, &message), 0);
	IS(port->release(by, &message, 1, -EIO), 0);
	IS(port->take(by, PLAIN, NEVER, &message), 0);
	IS(message.ends.last[0].reason, -EIO);
	IS(petal_client_port_message(by, &message)->lsn, errands[0].call.lsn);
	IS(errands[1].has_ended || errands[2].has_ended, false);
	IS(port->forward(by, &message, 1, NULL, 0, PETAL_LEVEL_MEM2, NEVER), 0);
	IS(finish(by, 1, true), PETAL_FATE_DONE);
	IS(finish(by, 2, true), 0);
	IS(port->forward(by, &message, 1, NULL, 0, PETAL_LEVEL_MEM2, NEVER),
	   -ESTALE);
}

/* The puts are four times as much as the ring holds, and the same client has to take them. */
static void check_full_ring(void)
{
	static uint64_t bodies[CALLS][1024];

	for (unsigned i = 0; i < CALLS; i++) {
		start_put(client, i, PLAIN, PETAL_LEVEL_NONE);
		bodies[i][0] = i;
		errands[i].output.bytes = bodies[i];
		errands[i].output.length = sizeof(bodies[i]);
	}
	errands[CALLS - 1].call.deadline_ns = 0;
	IS(finish(client, CALLS - 1, false), -EAGAIN);
	IS(petal_client_waits(client), -EAGAIN);
	work_off(client, PLAIN, 0, CALLS - 1);
	for (unsigned i = 0; i < CALLS - 1; i++)
		IS(finish(client, i, true), 0);
}

/*
 * Node 2 has the first ten messages, but they cannot reach their level. The next ten lie only in
 * the memory of node 1. Another client begins at node 1, and has to follow to another host.
 */
static void check_failover(void)
{
	struct petal_client *other = open_at("jobs", 0, 1, PETAL_CLIENT_ONCE);

	IS(count_of(other, "ready"), 0);
	order("stop 3");
	for (unsigned i = 0; i < 10; i++)
		start_put(client, i, PLAIN, PETAL_LEVEL_MEM3);
	while (count_of(client, "ready") < 10)
		usleep(1000);
	order("stop 1");
	for (unsigned i = 10; i < 20; i++)
		start_put(client, i, PLAIN, PETAL_LEVEL_NONE);
	start_put(other, 40, WITH_IDS, PETAL_LEVEL_NONE);
	petal_client_step(client, 0);
	petal_client_step(other, 0);
	order("kill 1");
	order("continue 3");
	for (unsigned i = 20; i < 30; i++)
		start_put(client, i, PLAIN, PETAL_LEVEL_NONE);
	IS(finish(client, 29, false), 0);
	order("start 1");
	for (unsigned i = 0; i < 20; i++)
		IS(finish(client, i, true), 0);
	IS(finish(other, 40, true), 0);
	order("lead 2");
	work_off(client, PLAIN, 0, 30);
	work_off(other, WITH_IDS, 40, 41);
	check_fates_by_the_port(other);
	petal_client_close(other);
}

/* A planned change of the primary keeps each lease. A detached one also outlives its client. */
static void check_lasting_leases(void)
{
	struct petal_client *other = open_at("jobs", 0, 3, 0);
	struct petal_client_call *call;
	struct petal_receipt receipt;

	IS(put(client, PLAIN, 1), 0);
	call = prepare(0, PETAL_CLIENT_TAKE);
	call->queue = PLAIN;
	call->most = 1;
	call->flags = PETAL_CLIENT_DETACHED;
	IS(petal_client_run(other, call), 1);
	receipt = errands[0].receipt;
	petal_client_close(other);
	order("lead 1");
	IS(petal_client_ack(client, &receipt, 1, NEVER), 0);
	work_off(client, PLAIN, 0, 0);
}

/* Returns whether the first of two messages was taken before it expired. */
static bool expires_in_flight(uint64_t expires_ns)
{
	struct petal_output output = { .queue = PLAIN,
				       .length = sizeof(errands[0].number),
				       .bytes = &errands[1].number,
				       .key = 7,
				       .expires_ns = expires_ns };
	struct petal_client_call *call;
	unsigned takes = 0;

	for (unsigned n = 0; n < 2; n++, output.expires_ns = 0) {
		errands[1].number = n;
		IS(petal_client_put(client, &output, 1, NEVER), 0);
	}
	do {
		call = prepare(0, PETAL_CLIENT_TAKE);
		call->queue = PLAIN;
		call->most = 1;
		call->flags = PETAL_CLIENT_DETACHED | CLIENT_FIFO;
		call->for_ns = PETAL_S(3600);
		IS(petal_client_run(client, call), 1);
		takes++;
	} while (errands[0].number == 0);
	IS(petal_client_ack(client, &errands[0].receipt, 1, NEVER), 0);
	return takes > 1;
}

/* A receive of SQS blocks its FIFO group only until the message expires. */
static void check_expiry_in_flight(void)
{
	for (uint64_t ns = PETAL_MS(500); !expires_in_flight(ns); ns *= 2)
		IS(ns < PETAL_S(60), true);
}

/* Node 2 is a backup, so its client goes through the front of node 1. So does the 91st client. */
static void check_fronts(void)
{
	struct petal_client *crowd[100], *far = open_at("jobs", 1, 1, 0);

	for (unsigned i = 0; i < 100; i++) {
		crowd[i] = open_at("jobs", 0, 1, 0);
		IS(put(crowd[i], PLAIN, i), 0);
	}
	work_off(far, PLAIN, 0, 100);
	for (unsigned i = 0; i < 100; i++)
		petal_client_close(crowd[i]);
	check_fates_by_the_port(far);
	/* The client changes to the memory of its own node, and back to a front. */
	for (unsigned i = 0; i < 2; i++) {
		order(i == 0 ? "lead 2" : "lead 1");
		IS(put(far, WITH_IDS, i), 0);
		work_off(far, WITH_IDS, i, i + 1);
	}
	petal_client_close(far);
}

/* Calls wait while no petald runs. */
static void check_restart(void)
{
	/* All earlier acknowledgements get to the disks. */
	start_put(client, 1, WITH_IDS, PETAL_LEVEL_DISK2);
	IS(finish(client, 1, false), 0);
	errands[1].receipt = take(client, WITH_IDS, 1)->receipt;
	IS(petal_client_run(client,
			    &(struct petal_client_call){
				    .size = sizeof(struct petal_client_call),
				    .verb = PETAL_CLIENT_FORWARD,
				    .deadline_ns = NEVER,
				    .receipts = &errands[1].receipt,
				    .receipt_count = 1,
				    .level = PETAL_LEVEL_DISK2,
			    }),
	   0);
	order("kill 1 2 3");
	start_take(client, 0);
	start_put(client, 1, PLAIN, PETAL_LEVEL_DISK2);
	while (strstr(petal_client_why(client), "no petald runs") == NULL)
		petal_client_step(client, petal_clock_now_ns() + PETAL_MS(1));
	IS(petal_client_waits(client), -ETIMEDOUT);
	order("start 1 2 3");
	IS(finish(client, 1, true), 0);
	IS(finish(client, 0, true), 1);
	IS(errands[0].number, 1);
}

int main(int argc, char **argv)
{
	if (argc != 4)
		return 2;
	dirs = (const char *const *)argv + 1;
	check_addresses();
	create_ring();
	check_one_message();
	check_packing();
	check_wakes();
	check_signal();
	check_fates_by_the_port(client);
	check_full_ring();
	check_failover();
	check_lasting_leases();
	check_expiry_in_flight();
	check_fronts();
	check_restart();
	petal_client_close(client);
	return 0;
}
