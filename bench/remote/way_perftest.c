/* SPDX-License-Identifier: Apache-2.0 */
/*
 * perftest's ib_write_lat: the floor of an RDMA network. It spins, has one write under way, and
 * touches only one byte. It prints half round trips, so its samples are doubled.
 */
#include <glob.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/remote/way.h"

/* The server does not say when it listens, so the client tries several times. */
#define TRIES 10u
#define TRY_GAP_MS 300

static bool has_device(void)
{
	glob_t found;

	if (glob("/sys/class/infiniband/*", 0, NULL, &found) != 0)
		return false;
	globfree(&found);
	return true;
}

/* With rdma_cm, the address chooses the device. @host: NULL for the server. */
static pid_t start(struct rpc_end *end, const char *host, int out_fd)
{
	char port[8], bytes[16];
	const char *const argv[] = { "ib_write_lat", "-R",   "-F", "-H",
				     "-n",           "1000", "-p", port,
				     "-s",           bytes,  host, NULL };

	if (!has_device())
		return rpc_fail(end, RPC_LACKS, "there is no RDMA device");
	snprintf(port, sizeof(port), "%u", end->address.port);
	snprintf(bytes, sizeof(bytes), "%u", end->leg->bytes);
	return rpc_spawn(end, argv, out_fd);
}

static int perftest_serve(struct rpc_end *end)
{
	pid_t pid = start(end, NULL, -1);

	if (pid < 0)
		return pid;
	rpc_ready(end);
	return waitpid(pid, NULL, 0) < 0 ? -errno : 0;
}

/* A sample is a line such as "17, 1.25", in microseconds. */
static void take_line(struct rpc_end *end, char *line)
{
	char *at;

	line[strcspn(line, "\n")] = '\0';
	if (strtoul(line, &at, 10) > 0 && *at == ',') {
		uint64_t ns = (uint64_t)(strtod(at + 1, NULL) * 2e3);

		petal_histogram_record(&end->board->samples, ns);
		end->board->wall_ns += ns;
		end->board->answered++;
	} else if (*line && !strstr(line, "---")) {
		rpc_fail(end, 0, "ib_write_lat says: %s",
			 line + strspn(line, " "));
	}
}

static int try_once(struct rpc_end *end)
{
	char line[256];
	int ends[2];
	FILE *from;
	pid_t pid;

	if (pipe(ends) < 0)
		return -errno;
	pid = start(end, end->address.host, ends[1]);
	close(ends[1]);
	from = pid < 0 ? NULL : fdopen(ends[0], "r");
	if (!from)
		return pid < 0 ? pid : -errno;
	while (fgets(line, sizeof(line), from))
		take_line(end, line);
	fclose(from);
	waitpid(pid, NULL, 0);
	return end->board->answered > 0 ? 0 : -ECONNREFUSED;
}

static int perftest_run(struct rpc_end *end)
{
	int err = -ECONNREFUSED;

	if (end->leg->window > 1 || end->leg->due_per_s)
		return rpc_fail(end, RPC_LACKS,
				"ib_write_lat has no window and no fixed rate");
	for (unsigned i = 0; i < TRIES && err == -ECONNREFUSED; i++) {
		poll(NULL, 0, TRY_GAP_MS);
		err = try_once(end);
	}
	/* The address may belong to an interface without RDMA. */
	return err == -ECONNREFUSED ? RPC_LACKS : err;
}

const struct rpc_way rpc_perftest = {
	.name = "ib_write_lat",
	.remark =
		"twice the time that perftest prints; it checks no payload, and its CPU time is "
		"not measured",
	.floor = true,
	.only_spins = true,
	.serve = perftest_serve,
	.run = perftest_run,
};
