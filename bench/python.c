/* SPDX-License-Identifier: Apache-2.0 */
/*
 * python - a message from put to acknowledged, in a Python program of another host
 *
 * The question: how many messages can one Python program put, take and acknowledge, with 64 under
 * way, if two of three servers have each message? python.py is that program, with each system's
 * library. It gets one line for each await(), and all figures include that round trip. To keep that
 * part small, the program does its work 10 times for a line if many messages are under way.
 */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "bench/method/talk.h"
#include "bench/method/trial.h"
#include "bench/peers/rabbit.h"
#include "bench/peers/redis.h"
#include "bench/porch.h"

#define TIMES 10u

struct python {
	struct trial_system system; /* first, so its address leads to the rest */
	const char *way;            /* of python.py */
	struct porch porch;
	struct petal_talk talk;
	uint64_t bytes;
	unsigned times;
	unsigned posted; /* since the last await() */
};

static struct python *python_of(struct trial_system *system)
{
	return (struct python *)system;
}

/* Starts python.py, and reads the version of its library, or why it cannot run. */
static int start_script(struct trial_system *system, struct petal_nest *nest,
			const char *server, const char *const variables[3])
{
	char here[PATH_MAX] = "", script[PATH_MAX + 16], modules[PATH_MAX + 48];
	char program[PETAL_NEST_PATH], number[8], *line;
	const char *way = python_of(system)->way;
	const char *const argv[] = { program, "-B",   script, way,
				     number,  server, NULL };
	const char *const env[] = { modules, variables[0], variables[1],
				    variables[2], NULL };
	struct petal_talk *talk = &python_of(system)->talk;
	size_t used = strlen(system->version);
	uint16_t port;
	int err = petal_nest_ports(&port, 1);

	if (readlink("/proc/self/exe", here, sizeof(here) - 1) < 0)
		return -errno;
	*strrchr(here, '/') = '\0';
	snprintf(script, sizeof(script), "%s/python.py", here);
	/* A build directory has the module of its own build. */
	snprintf(modules, sizeof(modules),
		 "PYTHONPATH=%s/../rings/bindings/python", here);
	if (err == 0 && !petal_nest_find_python(program)) {
		strcpy(system->reason, "there is no python3");
		return -ENOPKG;
	}
	if (err == 0) {
		snprintf(number, sizeof(number), "%u", port);
		err = petal_nest_start(nest, system->impl, argv, env);
	}
	if (err == 0)
		err = petal_talk_open(talk, port, TRIAL_START_S);
	if (err == 0)
		err = petal_talk_line(talk, &line);
	if (err < 0)
		return err;
	if (line[0] != '+') {
		snprintf(system->reason, sizeof(system->reason), "%s", line);
		return -ENOPKG;
	}
	snprintf(system->version + used, sizeof(system->version) - used, "%s%s",
		 used > 0 ? ", " : "", line + 1);
	return 0;
}

static int start_peer(struct trial_system *system, struct petal_nest *nest,
		      uint16_t port)
{
	char number[8];

	snprintf(number, sizeof(number), "%u", port);
	return start_script(system, nest, number, (const char *[3]){ NULL });
}

static int open_petal(struct trial_system *system, struct petal_nest *nest)
{
	struct porch *porch = &python_of(system)->porch;
	char secret[64], ca_file[PETAL_NEST_PATH + 16];
	const char *const variables[] = { "PETAL_KEY_ID=" PORCH_KEY_ID, secret,
					  ca_file };
	int err = porch_start(porch, nest, system->reason,
			      sizeof(system->reason));

	snprintf(secret, sizeof(secret), "PETAL_KEY_SECRET=%s", porch->secret);
	snprintf(ca_file, sizeof(ca_file), "PETAL_CA_FILE=%s", porch->ca_file);
	return err < 0 ? err
		       : start_script(system, nest, porch->address, variables);
}

static uint64_t fronts_cpu_ns(const struct trial_system *system)
{
	return porch_cpu_ns(&((const struct python *)system)->porch);
}

static int open_redis(struct trial_system *system, struct petal_nest *nest)
{
	uint16_t port;
	int err = petal_redis_start(system, nest, PETAL_REDIS_NODES_MAX, 0,
				    &port);

	return err < 0 ? err : start_peer(system, nest, port);
}

static int open_rabbit(struct trial_system *system, struct petal_nest *nest)
{
#ifdef WITH_RABBIT
	static struct petal_rabbit rabbit;
	uint16_t port;
	int err = petal_rabbit_start(nest, PETAL_RABBIT_NODES_MAX, &port);

	if (err == 0)
		err = petal_rabbit_open(&rabbit, system, port);
	if (err == 0)
		err = petal_rabbit_declare(&rabbit, "q", "quorum");
	petal_rabbit_close(&rabbit);
	if (err == 0)
		err = petal_rabbit_check_quorum(nest);
	return err < 0 ? err : start_peer(system, nest, port);
#else
	(void)nest;
	strcpy(system->reason, "this build has no librabbitmq");
	return -ENOPKG;
#endif
}

static int begin(struct trial_system *system, const struct trial_leg *leg)
{
	python_of(system)->bytes = leg->bytes;
	python_of(system)->times = leg->window > 1 ? TIMES : 1;
	return 0;
}

static void tell(struct trial_system *system, const struct trial_leg *leg,
		 char *note, size_t size)
{
	(void)system;
	if (leg->window > 1)
		snprintf(note, size, "; a record is %u messages in a row",
			 TIMES);
}

static int post(struct trial_system *system, uint64_t sequence)
{
	(void)sequence;
	python_of(system)->posted++;
	return 0;
}

static int await(struct trial_system *system, unsigned least)
{
	struct python *python = python_of(system);
	char *line;
	int err = petal_talk_print(&python->talk, "%" PRIu64 " %u %u %u\n",
				   python->bytes, python->posted, least,
				   python->times);

	python->posted = 0;
	if (err == 0)
		err = petal_talk_flush(&python->talk);
	if (err == 0)
		err = petal_talk_line(&python->talk, &line);
	return err < 0 ? err : (int)least;
}

static void end_script(struct trial_system *system)
{
	petal_talk_close(&python_of(system)->talk);
}

#define CALLS                                                      \
	.levels = 1, .begin = begin, .post = post, .await = await, \
	.tell = tell, .close = end_script

static struct python pythons[] = {
	{ .way = "petalith",
	  .system = { .impl = "petalith",
		      .ours = true,
		      .open = open_petal,
		      .more_cpu_ns = fronts_cpu_ns,
		      CALLS,
		      .remark =
			      "through a front, with TLS; acknowledgements wait for mem2" } },
	{ .way = "petalith-loop",
	  .porch.trio.name = "loop-",
	  .system = { .impl = "petalith-loop",
		      .ours = true,
		      .open = open_petal,
		      .more_cpu_ns = fronts_cpu_ns,
		      CALLS,
		      .remark =
			      "the same by read_ahead(), with a block for each message" } },
	{ .way = "redis-loop",
	  .system = { .impl = "redis-loop",
		      .package = "redis-server",
		      .peer = true,
		      .open = open_redis,
		      CALLS,
		      .remark =
			      "reads ahead; one XACK for each message, without WAIT; no TLS" } },
	{ .way = "redis",
	  .system = { .impl = "redis-stream",
		      .package = "redis-server",
		      .peer = true,
		      .open = open_redis,
		      CALLS,
		      .remark =
			      "pipelines of XADD, XREADGROUP and XACK, with WAIT 1; no TLS" } },
	{ .way = "rabbitmq",
	  .system = { .impl = "rabbitmq",
		      .package = "rabbitmq-server",
		      .peer = true,
		      .open = open_rabbit,
		      CALLS,
		      .remark =
			      "quorum queue, no TLS; acknowledgements are not answered" } },
};

int main(int argc, char **argv)
{
	static struct trial_system *const systems[] = {
		&pythons[0].system, &pythons[1].system, &pythons[2].system,
		&pythons[3].system, &pythons[4].system,
	};
	static const struct trial_leg legs[] = {
		{ .question = "w1", .window = 1 },
		{ .question = "w64", .window = 64 },
		TRIAL_PAUSED(0),
	};
	static const struct trial trial = {
		.bench = "python",
		TRIAL_TABLES,
		.levels = { "mem2" },
		.consumers = 1,
		.leg_times = 2,
	};

	return trial_main(&trial, argc, argv);
}
