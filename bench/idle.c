/* SPDX-License-Identifier: Apache-2.0 */
/*
 * idle - the CPU time of a node whose ring has nothing to do
 *
 * An idle node only sends and receives heartbeats, so its times in petald.conf(5) decide the
 * price. The floor is three processes that send each other heartbeats of the default rate over
 * bare TCP. All clusters run at once, so that each round measures all rows.
 */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bench/method/median.h"
#include "bench/method/options.h"
#include "bench/method/row.h"
#include "bench/method/steady.h"
#include "bench/method/trio.h"
#include "bench/succession.h"
#include "fabric/program/signals.h"
#include "shm/clock.h"

#define BEAT_NS PETAL_MS(20) /* the default of heartbeat_ms */
#define BEAT_BYTES 40        /* a heartbeat of petald on the provider tcp */
#define READY_NS PETAL_S(60)
#define SETTLE_MS 1000
#define ROUND_MS 2000

struct cluster {
	const char *impl;
	const char *note;
	struct petal_trio trio;
	bool wanted;
	double shares[PETAL_OPTIONS_ROUNDS_MAX];
};

static struct cluster clusters[] = {
	{ .impl = "bare-beats",
	  .note = "40 B to each of two others every 20 ms, over TCP" },
	{ .impl = "petal",
	  .note = "the default times",
	  .trio = { .name = "default-", .times = "" } },
	{ .impl = "petal-polls",
	  .note = "the default times, poll_us = 1000",
	  .trio = { .name = "polls-", .times = "", .poll_us = "1000" } },
	{ .impl = "petal-patient",
	  .note = "heartbeat_ms = 100, suspect_beats = 30, election_ms = 3000",
	  .trio = { .name = "patient-",
		    .times = "heartbeat_ms = 100\nsuspect_beats = 30\n"
			     "election_ms = 3000\n" } },
};

#define CLUSTERS (sizeof(clusters) / sizeof(*clusters))
#define FLOOR (&clusters[0])

/* The floor. */

/* Connects two sockets over the loopback interface. */
static int connect_pair(int *ret_one, int *ret_other)
{
	struct sockaddr_in address = { .sin_family = AF_INET };
	struct sockaddr *any = (struct sockaddr *)&address;
	socklen_t size = sizeof(address);
	int door = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int on = 1, err = 0;

	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	*ret_one = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (door < 0 || *ret_one < 0 || bind(door, any, size) < 0 ||
	    listen(door, 1) < 0 || getsockname(door, any, &size) < 0 ||
	    connect(*ret_one, any, size) < 0 ||
	    (*ret_other = accept4(door, NULL, NULL, SOCK_CLOEXEC)) < 0)
		err = -errno;
	close(door);
	if (err < 0)
		return err;
	setsockopt(*ret_one, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	setsockopt(*ret_other, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	return 0;
}

/* Sends and receives heartbeats on two sockets, until one of them fails. */
static void beat(void *arg)
{
	const int *fds = arg;
	struct pollfd polled[2] = { { fds[0], POLLIN, 0 },
				    { fds[1], POLLIN, 0 } };
	uint64_t due_ns = 0;
	char bytes[16 * BEAT_BYTES] = { 0 };

	for (;;) {
		uint64_t now_ns = petal_clock_now_ns();
		bool is_due = now_ns >= due_ns;
		struct timespec rest = { 0 };

		for (unsigned i = 0; i < 2; i++) {
			if ((polled[i].revents != 0 &&
			     read(fds[i], bytes, sizeof(bytes)) <= 0) ||
			    (is_due && write(fds[i], bytes, BEAT_BYTES) < 0))
				return;
		}
		if (is_due)
			due_ns = now_ns + BEAT_NS;
		rest.tv_nsec = (long)(due_ns - now_ns);
		if (ppoll(polled, 2, &rest, NULL) < 0)
			return;
	}
}

static int start_floor(struct petal_nest *nest)
{
	int fds[PETAL_TRIO][2] = { { -1, -1 }, { -1, -1 }, { -1, -1 } };
	int err = 0;

	FLOOR->trio.first = nest->count;
	for (unsigned i = 0; i < PETAL_TRIO && err == 0; i++)
		err = connect_pair(&fds[i][0], &fds[(i + 1) % PETAL_TRIO][1]);
	for (unsigned i = 0; i < PETAL_TRIO && err == 0; i++)
		err = petal_nest_fork(nest, beat, fds[i]);
	for (unsigned i = 0; i < PETAL_TRIO; i++) {
		close(fds[i][0]);
		close(fds[i][1]);
	}
	return err;
}

/* The clusters. */

static int rest(const struct petal_nest *nest, int ms)
{
	poll(NULL, 0, ms);
	return petal_nest_stopped() ? -EINTR
				    : petal_nest_check(nest, 0, nest->count);
}

/* Three nodes that have just been started need a moment to meet. */
static int make_ring(struct cluster *cluster)
{
	uint64_t end_ns = petal_clock_now_ns() + READY_NS;

	for (;;) {
		int err = petal_succession_make(cluster->trio.dirs[0], "bench");

		if (err == 0 || err == -EEXIST)
			return 0;
		if (petal_clock_now_ns() > end_ns)
			return err;
		err = rest(cluster->trio.nest, 20);
		if (err < 0)
			return err;
	}
}

static int start_all(struct petal_nest *nest, const char *only)
{
	int err = start_floor(nest);

	FLOOR->wanted = true;
	for (struct cluster *c = FLOOR + 1; c < clusters + CLUSTERS; c++) {
		char words[160];

		c->wanted = err == 0 && petal_options_want(only, c->impl);
		if (!c->wanted)
			continue;
		err = petal_trio_start(&c->trio, nest);
		if (err < 0)
			break;
		err = make_ring(c);
		if (err == 0)
			err = petal_steady_check_way(&c->trio);
		if (err == -ECHILD &&
		    petal_trio_words(&c->trio, words, sizeof(words)) < 0)
			fprintf(stderr, "idle: %s\n", words);
	}
	return err < 0 ? err : rest(nest, SETTLE_MS);
}

static uint64_t cpu_ns(const struct petal_nest *nest, const struct cluster *c)
{
	return c->wanted ? petal_nest_cpu_ns(nest, c->trio.first, PETAL_TRIO)
			 : 0;
}

static int measure(const struct petal_nest *nest, unsigned round)
{
	uint64_t before_ns[CLUSTERS], took_ns = petal_clock_now_ns();
	int err;

	for (unsigned i = 0; i < CLUSTERS; i++)
		before_ns[i] = cpu_ns(nest, &clusters[i]);
	err = rest(nest, ROUND_MS);
	took_ns = petal_clock_now_ns() - took_ns;
	for (unsigned i = 0; i < CLUSTERS; i++)
		clusters[i].shares[round] =
			(double)(cpu_ns(nest, &clusters[i]) - before_ns[i]) /
			(double)took_ns / PETAL_TRIO;
	return err;
}

static int print(struct petal_row_sink *sink, struct cluster *c,
		 unsigned rounds)
{
	double share = petal_median(c->shares, rounds);
	struct petal_row row;
	char note[200];

	snprintf(note, sizeof(note),
		 "%.3f %% of a CPU for a node (%.3f to %.3f); %s", share * 100,
		 c->shares[0] * 100, c->shares[rounds - 1] * 100, c->note);
	petal_row_init(&row, "idle");
	row.impl = c->impl;
	row.floor = c == FLOOR;
	row.n = row.rounds = rounds;
	row.producers = row.consumers = row.window = 0;
	row.cpu_ns_per_msg = share * 1e9;
	row.floor_ratio = share / petal_median(FLOOR->shares, rounds);
	row.note = note;
	return petal_row_print(sink, &row);
}

static int run(struct petal_row_sink *sink, const struct petal_options *options)
{
	static struct petal_nest nest;
	int err = petal_nest_open(&nest, options->dir);

	if (err == 0)
		err = start_all(&nest, options->only);
	for (unsigned i = 0; i < options->rounds && err == 0; i++)
		err = measure(&nest, i);
	for (unsigned i = 0; i < CLUSTERS && err == 0; i++) {
		if (clusters[i].wanted)
			err = print(sink, &clusters[i], options->rounds);
	}
	petal_nest_close(&nest);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 10,
		.quick_rounds = 3,
		.rounds_help = "rounds of two seconds",
		.stores = true,
	};

	petal_signals_reset();
	return petal_options_main("idle", &form, argc, argv, run);
}
