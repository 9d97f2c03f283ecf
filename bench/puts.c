/* SPDX-License-Identifier: Apache-2.0 */
/*
 * puts - one blocking put by client.h, by memory and over the network
 *
 * The question: how close does a replicated put come to the bare copies, and how does it compare
 * with a unary gRPC call? The measure is the bare gate (replicate_gate.c). The rows of the network
 * have the bare star as their baseline, in their notes.
 *
 *    w1            back to back, at mem3 and at disk2
 *    pinned        the same with one CPU for each process
 *    pause         after 1 ms of silence
 *    pinned-pause  both
 *    crowded       back to back, beside two busy loops
 *    4KiB, 1MiB    back to back, with longer messages
 */
#include <errno.h>
#include <stdio.h>

#include "bench/peers/peers_grpc.h"
#include "bench/replicate.h"

#define BYTES 256u

static struct petal_contender grpc[PETAL_PEERS_GRPC];
static uint64_t calls;

/* The first contender makes unary calls over TCP. Its server is pinned, and both sides sleep. */
static int call_open(struct trial_system *system, struct petal_nest *nest)
{
	struct petal_contest contest = { .bytes = BYTES };
	int err = petal_pair_cpus(contest.cpus);

	(void)nest;
	petal_peers_grpc(grpc);
	if (err >= 0)
		err = grpc->open(grpc, &contest);
	if (err == -ENOPKG)
		snprintf(system->reason, sizeof(system->reason),
			 "this build has no %s", grpc->remark);
	if (err < 0)
		return err;
	snprintf(system->version, sizeof(system->version), "%s", grpc->version);
	return grpc->join(grpc, &contest);
}

static int call_begin(struct trial_system *system, const struct trial_leg *leg)
{
	(void)system;
	(void)leg;
	return 0;
}

static int call_post(struct trial_system *system, uint64_t sequence)
{
	(void)system;
	(void)sequence;
	return grpc->trip(grpc, ++calls);
}

static int call_await(struct trial_system *system, unsigned least)
{
	(void)system;
	return (int)least;
}

static uint64_t server_cpu_ns(const struct trial_system *system)
{
	struct timespec time;
	clockid_t clock;

	(void)system;
	if (clock_getcpuclockid(grpc->pair.server, &clock) != 0 ||
	    clock_gettime(clock, &time) != 0)
		return 0;
	return PETAL_S(time.tv_sec) + (uint64_t)time.tv_nsec;
}

static void call_close(struct trial_system *system)
{
	(void)system;
	if (grpc->close)
		grpc->close(grpc);
	petal_pair_close(&grpc->pair);
}

static struct trial_system grpc_call = {
	.impl = "grpc-tcp",
	.levels = 1u << REPLICATE_MEM3,
	.bytes = BYTES,
	.peer = true,
	.remark = "a unary call to one server, which stores nothing",
	TRIAL_CALLS(call),
	.more_cpu_ns = server_cpu_ns,
};

/* gRPC forks its server, so it precedes the clients. */
static struct trial_system *const systems[] = {
	&replicate_gate,          &grpc_call,        &replicate_client_memory,
	&replicate_client_always, &replicate_client, &replicate_star_sleeping,
};

#define PUT(name) .question = (name), .level = REPLICATE_MEM3, .window = 1

static const struct trial_leg legs[] = {
	{ PUT("w1") },
	{ PUT(PETAL_ROW_PAUSE), .pause_ns = PETAL_MS(1), .beside = "w1" },
	{ PUT("pinned"), .is_pinned = true },
	{ PUT("pinned-pause"), .is_pinned = true, .pause_ns = PETAL_MS(1),
	  .beside = "pinned" },
	{ PUT("crowded"), .is_crowded = true },
	{ .question = "w1", .level = REPLICATE_DISK2, .window = 1 },
	{ PUT("4KiB"), .bytes = 4 << 10 },
	{ PUT("1MiB"), .bytes = TRIAL_BYTES_MAX },
};

int main(int argc, char **argv)
{
	static const struct trial trial = {
		.bench = "puts",
		TRIAL_TABLES,
		REPLICATE_ANSWERS,
	};

	return trial_main(&trial, argc, argv);
}
