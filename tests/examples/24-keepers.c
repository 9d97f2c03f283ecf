/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A supervision tree over several hosts, with ten thousand leaves. Each leaf works in one place at
 * a time. If a keeper is killed, another one takes over its leaves at once, and the rest of the
 * tree is not affected.
 *
 *    cc 24-keepers.c $(pkg-config --cflags --libs petalith-client) -o 24-keepers
 *    24-keepers DIR plant          once: makes the ring and its messages
 *    24-keepers DIR host COUNT     on each host: starts and restarts COUNT keepers
 *    24-keepers DIR                one keeper
 *
 * DIR is [petal] dir of a node of that host.
 *
 *                ring "example-24": charges 0 to 3             the root
 *               /           |            |        \
 *          keeper        keeper       keeper     keeper        processes, on any host;
 *         /   |   \      / | \        / | \      / | \         more of them wait
 *      crew  crew  ...                                         actors/troupe.h
 *     / | \
 *    leaf, leaf, ...
 *
 * A charge is a message that is never acknowledged. The keeper that has its lease runs its leaves,
 * and extends the lease as long as it lives:
 *
 *    a keeper is killed            The next keeper gets the charge at once.
 *    it is stopped or cut off,     The next keeper gets the charge when the lease is over. The
 *    or its host is lost           old leaves have stopped before, by their own clock.
 *    the ring's node is lost       Another node leads the ring. The keepers of the other
 *                                  hosts keep their charges.
 *
 * In `petal rings`, a charge without a keeper is ready, and all others are leased.
 *
 * Two gaps remain, in which only the receiver of the work can refuse it:
 * - A leaf may be stopped just after it has looked at the clock. When it goes on, it still does
 *   that one piece of work, however late.
 * - A connection that is reset ends the lease, and the keeper notices only at its next extension.
 *
 * The work of a leaf is to print a line: its number, its keeper's pid, how often it has worked, and
 * the time.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "actors/supervisor.h"
#include "actors/troupe.h"
#include "fabric/client.h"
#include "shm/clock.h"
#include "shm/error.h"

#define RING "example-24"
#define RING_BYTES (UINT64_C(1) << 20)
#define WAIT_NS PETAL_S(30)
#define WORK_NS PETAL_S(1)

enum { CHARGES = 4 };
enum { CREWS = 25, LEAVES = 100 }; /* crews of a charge, and leaves of a crew */
enum { LEASE_MS = 4000, BEAT_MS = 1000 };
enum { CHARGES_Q = 1 };
enum { WORK = 1 };

/* After more failures the cause must lie elsewhere, and a higher level has to know. */
static const struct petal_restart_options often = {
	.restarts_max = 10,
	.window_ns = PETAL_S(60),
	.backoff_ns = PETAL_MS(10),
	.backoff_max_ns = PETAL_S(1),
};

static struct petal_client *client;

static uint64_t soon(void)
{
	return petal_clock_now_ns() + WAIT_NS;
}

/* ---- the root ---- */

/* The first call connects. */
static int open_client(const char *dir)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.dirs = &dir,
		.dir_count = 1,
	};

	return petal_client_open(RING, &options, 0, &client);
}

/* Nodes that have just started need a moment to find each other. */
static int make_ring(void)
{
	static const char *const queues[] = { "charges" };
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	uint64_t end_ns = soon();
	int err;

	spec.queues = queues;
	spec.queue_count = sizeof(queues) / sizeof(queues[0]);
	spec.data_bytes = RING_BYTES;
	spec.lease_ns = PETAL_MS(LEASE_MS);
	while ((err = petal_client_create(client, &spec, end_ns)) < 0 &&
	       petal_clock_now_ns() < end_ns)
		poll(NULL, 0, 100);
	return err;
}

/* Puts the charges. Another call changes nothing, because the queue knows their ids. */
static int plant(const char *dir)
{
	struct petal_output outputs[CHARGES] = { 0 };
	uint32_t charges[CHARGES];
	int err = open_client(dir);

	if (err == 0)
		err = make_ring();
	if (err < 0)
		return err;
	for (uint32_t i = 0; i < CHARGES; i++) {
		charges[i] = i;
		outputs[i].queue = CHARGES_Q;
		outputs[i].bytes = &charges[i];
		outputs[i].length = sizeof(charges[i]);
		outputs[i].id = i + 1;
		/* The lease of a message with a key lasts through each failover. */
		outputs[i].key = i + 1;
	}
	return petal_client_put(client, outputs, CHARGES, soon());
}

/* ---- the leaves of one charge ---- */

struct leaf {
	uint32_t number;
	uint32_t turns;
};

static struct petal_sched *sched;
static _Atomic uint64_t ours_until_ns; /* until then the charge is ours */

static int work(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	struct leaf *leaf = state;
	uint64_t now_ns;

	(void)actor;
	(void)mail;
	if (petal_sched_after(sched, WORK_NS, WORK, NULL, 0) < 0)
		return PETAL_ACTOR_LATER;
	now_ns = petal_clock_now_ns();
	/* A line has 32 bytes. It crosses no page of a log file, so it is appended in one step. */
	if (now_ns < ours_until_ns)
		printf("%4u %7d %5u %12" PRIu64 "\n", leaf->number, getpid(),
		       ++leaf->turns, now_ns / PETAL_MS(1));
	return 0;
}

/* A crew that gives up is not restarted here. The process ends, and another keeper takes over. */
static void say_end(void *context, const struct petal_troupe_end *end)
{
	(void)context;
	if (end->action == PETAL_RESTART_GIVE_UP)
		_exit(EXIT_FAILURE);
}

static int begin(uint32_t charge)
{
	static struct leaf firsts[CREWS][LEAVES];
	static struct petal_troupe_child leaves[CREWS][LEAVES], crews[CREWS];
	static struct petal_troupe_options below[CREWS];
	static const struct petal_troupe_options all = {
		.child_count = CREWS,
		.children = crews,
		.say_end = say_end,
	};
	const struct petal_sched_options options = { .threads = 1 };
	uint32_t number = charge * CREWS * LEAVES;
	struct petal_address supervisor;
	int err = petal_sched_open(&options, &sched);

	for (unsigned i = 0; i < CREWS; i++) {
		for (unsigned j = 0; j < LEAVES; j++) {
			firsts[i][j].number = number++;
			leaves[i][j].actor = (struct petal_sched_spec){
				.behave = work,
				.state = &firsts[i][j],
				.state_bytes = sizeof(firsts[i][j]),
				.first.type = WORK,
			};
			leaves[i][j].restart = often;
		}
		below[i].child_count = LEAVES;
		below[i].children = leaves[i];
		crews[i].troupe = &below[i];
	}
	return err < 0 ? err : petal_troupe_spawn(sched, &all, &supervisor);
}

/* ---- the keeper ---- */

/*
 * Extends the lease. The keeper counts on a thousandth less, because the other host's clock may be
 * faster.
 */
static int extend(const struct petal_client_message *charge)
{
	uint64_t lease_ns = PETAL_MS(LEASE_MS);
	uint64_t until_ns = petal_clock_now_ns() + lease_ns - lease_ns / 1000;
	int err = petal_client_extend(client, &charge->receipt, 1, lease_ns,
				      until_ns);

	if (err == 0)
		ours_until_ns = until_ns;
	return err;
}

/* Returns when the charge is lost. Then the process ends, with all its leaves. */
static int keep(const char *dir)
{
	const struct petal_client_message *charge;
	uint32_t number;
	int err = open_client(dir);

	while (err == 0)
		err = petal_client_take(client, CHARGES_Q, 1, PETAL_CLOCK_NEVER,
					&charge);
	if (err < 0)
		return err;
	if (charge->length != sizeof(number))
		return -EPROTO;
	memcpy(&number, charge->bytes, sizeof(number));
	err = extend(charge);
	if (err == 0)
		err = begin(number);
	while (err == 0) {
		poll(NULL, 0, BEAT_MS);
		err = extend(charge);
	}
	/* Close this first, because a line that is written during exit(3) may be printed twice. */
	if (sched != NULL)
		petal_sched_close(sched);
	return err;
}

/* ---- the supervisor of the keepers on one host ---- */

static int start_keepers(struct petal_supervisor *supervisor, const char *dir,
			 int count)
{
	const char *const argv[] = { "/proc/self/exe", dir, NULL };
	char name[PETAL_SUPERVISOR_NAME_BYTES];
	const struct petal_supervisor_spec spec = {
		.name = name,
		.argv = argv,
		.restart = often,
	};
	uint32_t child;
	int err = 0;

	for (int i = 0; i < count && err == 0; i++) {
		snprintf(name, sizeof(name), "keeper %d", i);
		err = petal_supervisor_start(supervisor, &spec, &child);
	}
	return err;
}

static int host(const char *dir, int count)
{
	const struct petal_supervisor_options options = {
		.children_max = PETAL_SUPERVISOR_CHILDREN_MAX,
	};
	struct petal_supervisor_event events[2];
	struct petal_supervisor *supervisor;
	struct pollfd ready = { .events = POLLIN };
	int err = petal_supervisor_open(&options, &supervisor);

	if (err < 0)
		return err;
	err = start_keepers(supervisor, dir, count);
	ready.fd = petal_supervisor_fd(supervisor);
	while (err >= 0) {
		poll(&ready, 1, -1);
		err = petal_supervisor_poll(supervisor, events, 2);
		for (int i = 0; i < err; i++)
			if (events[i].type == PETAL_SUPERVISOR_GAVE_UP)
				err = -ECHILD;
	}
	petal_supervisor_close(supervisor);
	return err;
}

int main(int argc, char **argv)
{
	int err;

	/* Write each line in one piece. */
	setvbuf(stdout, NULL, _IOLBF, BUFSIZ);
	if (argc == 2) {
		err = keep(argv[1]);
	} else if (argc == 3 && strcmp(argv[2], "plant") == 0) {
		err = plant(argv[1]);
	} else if (argc == 4 && strcmp(argv[2], "host") == 0) {
		err = host(argv[1], atoi(argv[3]));
	} else {
		fputs("Usage: 24-keepers DIR [plant | host COUNT]\n", stderr);
		return 2;
	}
	if (err < 0)
		fprintf(stderr, "24-keepers: %s %s\n", petal_strerror(err),
			client == NULL ? "" : petal_client_why(client));
	petal_client_close(client);
	return err < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}
