/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A channel across hosts. The router is embedded in the program, or is a process that runs the loop
 * of `petal router`. A sleeping router shares the CPU of its program, so that it has no more CPUs
 * than the other contenders. A spinning router takes the other CPUs.
 */
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "bench/method/payload.h"
#include "bench/remote/way_channel.h"
#include "fabric/program/provider.h"
#include "fabric/router.h"

#define IDLE_PEERS 50u
#define IDLE_CHANNELS 1000u
#define FILES_EACH 10u /* descriptors for one of them */

enum { CLEAR = 0, TLS = 1, RDMA = 2, CXL = 3, CARRIER = 3, EMBEDDED = 4 };
enum { BATCH = 8, CROWD = 16 };

static struct petal_router *embedded;

/* The last sentence of a router often explains a later timeout. */
static void say(void *context, const char *sentence)
{
	rpc_fail(context, 0, "%s", sentence);
}

static int router_open(struct rpc_end *end, const char *node,
		       const char *folder, struct petal_router **ret_router)
{
	const struct rpc_leg *leg = end->leg;
	unsigned carrier = leg->way->variant & CARRIER;
	bool is_server = strcmp(node, "far") == 0;
	char address[512], peers[520];
	const struct petal_router_options options = {
		.size = sizeof(options),
		.flags = PETAL_ROUTER_DIRECT_IN_CLEAR |
			 (carrier == CLEAR ? PETAL_ROUTER_IN_CLEAR : 0) |
			 (leg->way->variant & BATCH ? PETAL_ROUTER_BATCH : 0) |
			 (leg->spin ? PETAL_ROUTER_SPIN : 0),
		.node = node,
		.listen = is_server ? address : NULL,
		.peers = is_server ? NULL : peers,
		.exports = is_server ? "bench, bulk, idle*" : NULL,
		.key = leg->key,
		.folder = folder,
		.provider = carrier == RDMA ? leg->provider : NULL,
		.connections = leg->pairs > 1 ? leg->pairs : 0,
		.say = say,
		.context = end,
	};
	int err;

	if (carrier == CXL && !end->device)
		return rpc_fail(end, -ENODEV, "the option --cxl is missing");
	if (carrier == RDMA)
		petal_provider_prepare(leg->provider);
	if (carrier == CXL)
		snprintf(address, sizeof(address), "cxl://%s%s",
			 is_server ? "near" : "far", end->device);
	else
		snprintf(address, sizeof(address), "%s%s",
			 carrier == RDMA ? "rdma://" : "", end->address.text);
	snprintf(peers, sizeof(peers), "far=%s", address);
	err = petal_router_open(&options, ret_router);
	return err < 0 ? rpc_fail(end, err, "%s", petal_router_explain()) : 0;
}

/* The parent of a leg's first process is not bound, so its CPUs are all that may be used. */
static void leave_cpu(pid_t unbound, int cpu)
{
	cpu_set_t others;

	if (sched_getaffinity(unbound, sizeof(others), &others) < 0)
		return;
	CPU_CLR(cpu, &others);
	if (CPU_COUNT(&others) > 0)
		sched_setaffinity(0, sizeof(others), &others);
}

static bool has_files(rlim_t count)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_max < count)
		return false;
	limit.rlim_cur = limit.rlim_max;
	return setrlimit(RLIMIT_NOFILE, &limit) == 0;
}

static int router_start(struct rpc_end *end, const char *node)
{
	pid_t unbound = getppid(), pid;
	struct petal_router *router;
	int ends[2], err;

	if (end->leg->way->variant & CROWD &&
	    !has_files((rlim_t)IDLE_CHANNELS * FILES_EACH))
		return rpc_fail(end, RPC_LACKS, "needs %u open files",
				IDLE_CHANNELS * FILES_EACH);
	if (end->leg->way->variant & EMBEDDED)
		return router_open(end, node, end->folder, &embedded);
	pid = pipe(ends) < 0 ? -1 : fork();
	if (pid < 0)
		return -errno;
	if (pid > 0) {
		rpc_count(end, pid);
		close(ends[1]);
		return read(ends[0], &err, sizeof(err)) == sizeof(err)
			       ? err
			       : -ECHILD;
	}
	if (end->leg->spin)
		leave_cpu(unbound, end->cpu);
	err = router_open(end, node, end->folder, &router);
	if (write(ends[1], &err, sizeof(err)) < 0 || err < 0)
		_exit(1);
	while (err == 0)
		err = petal_router_step(router, PETAL_CLOCK_NEVER);
	rpc_exit(end, err);
}

static int open_channel(const char *name, enum petal_channel_role role,
			const struct petal_channel_setup *setup,
			struct petal_channel **ret_channel)
{
	return embedded ? petal_router_open_channel(embedded, name, role, setup,
						    ret_channel)
			: petal_channel_open_with(name, role, setup,
						  ret_channel);
}

static int router_serve(struct rpc_end *end)
{
	int err;

	/* Only one thread may use an embedded router. */
	if ((end->leg->way->variant & EMBEDDED) && end->leg->bulk_bytes)
		return rpc_fail(end, -EINVAL,
				"an embedded router takes no bulk");
	err = router_start(end, "far");
	return err < 0 ? err : rpc_channel_serve(end, open_channel);
}

static int router_begin(struct rpc_end *end)
{
	unsigned count = end->leg->way->variant & CROWD ? IDLE_CHANNELS : 0;
	int err = router_start(end, "near");

	for (unsigned i = 0; i < count && err == 0; i++) {
		struct petal_channel *idle;
		char name[32];

		snprintf(name, sizeof(name), "idle%u@far", i);
		err = open_channel(name, PETAL_CHANNEL_SUBSCRIBE, NULL, &idle);
		if (err < 0)
			rpc_fail(end, err, "%s", petal_router_explain());
	}
	return err;
}

static int router_connect(struct rpc_end *end)
{
	return rpc_channel_connect(end, open_channel, "@far");
}

#define WAY(its_name, its_variant, its_remark)            \
	{                                                 \
		.name = (its_name),                       \
		.variant = (its_variant),                 \
		.remark = (its_remark),                   \
		.needs_cpu = !((its_variant) & EMBEDDED), \
		.serve = router_serve,                    \
		.begin = router_begin,                    \
		.connect = router_connect,                \
		.post = rpc_channel_post,                 \
		.await = rpc_channel_await,               \
	}
#define INSIDE "a channel whose programs embed their routers, "
#define BESIDE "a channel through a router process on each host, "

const struct rpc_way rpc_embedded =
	WAY("petal-embedded", EMBEDDED | CLEAR, INSIDE "plaintext TCP");
const struct rpc_way rpc_embedded_batch =
	WAY("petal-batch", EMBEDDED | BATCH, INSIDE "with PETAL_ROUTER_BATCH");
const struct rpc_way rpc_embedded_crowd =
	WAY("petal-1000-idle", EMBEDDED | CROWD,
	    INSIDE "beside 1,000 idle subscriptions");
const struct rpc_way rpc_embedded_tls =
	WAY("petal-embedded-tls", EMBEDDED | TLS, INSIDE "TLS");
const struct rpc_way rpc_embedded_rdma = WAY(
	"petal-embedded-rdma", EMBEDDED | RDMA, INSIDE "plaintext libfabric");
const struct rpc_way rpc_embedded_cxl = WAY(
	"petal-embedded-cxl", EMBEDDED | CXL, INSIDE "plaintext in CXL memory");
const struct rpc_way rpc_router =
	WAY("petal-router", CLEAR, BESIDE "plaintext TCP");
const struct rpc_way rpc_router_tls =
	WAY("petal-router-tls", TLS, BESIDE "TLS");
const struct rpc_way rpc_router_rdma =
	WAY("petal-router-rdma", RDMA, BESIDE "plaintext libfabric");
const struct rpc_way rpc_router_cxl =
	WAY("petal-router-cxl", CXL, BESIDE "plaintext in CXL memory");

/* A new router makes one call, so that its link is up. */
static int idle_join(struct rpc_end *end, unsigned number,
		     struct petal_router **ret_router)
{
	struct petal_channel_message answer;
	struct petal_channel *channel;
	char node[16], folder[512];
	uint8_t request[64];
	int err;

	snprintf(node, sizeof(node), "n%u", number);
	snprintf(folder, sizeof(folder), "%s/%s", end->folder, node);
	petal_payload_fill(request, sizeof(request), number);
	err = router_open(end, node, folder, ret_router);
	if (err == 0)
		err = petal_router_open_channel(*ret_router, "bench@far",
						PETAL_CHANNEL_CALL, NULL,
						&channel);
	return err < 0 ? err
		       : petal_channel_call(channel, request, sizeof(request),
					    RPC_PATIENCE_NS, &answer);
}

/* Only the router's CPU time counts, and not that of the program behind it. */
static int idle_serve(struct rpc_end *end)
{
	int err;

	end->board->process_count = 0;
	err = router_start(end, "far");
	return err < 0 ? err : rpc_channel_serve(end, open_channel);
}

static int idle_run(struct rpc_end *end)
{
	struct petal_router *routers[IDLE_PEERS];
	struct pollfd fds[IDLE_PEERS];
	uint64_t begin_ns;
	int err = 0;

	for (unsigned i = 0; i < IDLE_PEERS; i++) {
		err = idle_join(end, i, &routers[i]);
		if (err < 0)
			return err;
		fds[i] = (struct pollfd){ .fd = petal_router_fd(routers[i]),
					  .events = POLLIN };
	}
	err = rpc_mark(end, false);
	begin_ns = petal_clock_now_ns();
	while (err == 0 && !petal_clock_has_come(begin_ns + end->leg->for_ns)) {
		poll(fds, IDLE_PEERS, 100);
		for (unsigned i = 0; i < IDLE_PEERS && err == 0; i++)
			if (fds[i].revents)
				err = petal_router_step(routers[i], 0);
	}
	end->board->wall_ns = petal_clock_now_ns() - begin_ns;
	end->board->answered = end->leg->for_ns / PETAL_S(1);
	return err < 0 ? err : rpc_mark(end, true);
}

const struct rpc_way rpc_idle = {
	.name = "petal-idle",
	.variant = TLS,
	.remark =
		"a router process with an open channel from each of 50 routers; "
		"a message is a second without traffic",
	.serve = idle_serve,
	.run = idle_run,
};
