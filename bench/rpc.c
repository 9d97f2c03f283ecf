/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rpc - a request and its answer between two processes of this host
 *
 * The question: what does a call cost through a channel, beside a Unix socket, TCP on the loopback,
 * and gRPC? rtt.c compares a bare ring with many more; `petal demo` runs this one for its price
 * list.
 *
 * With an option of rpc.h, the program becomes rpc_hosts, which lies beside it.
 */
#include "bench/rpc.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "bench/method/duplex.h"
#include "bench/method/nest.h"
#include "bench/peers/peers_grpc.h"
#include "bench/rpc_channel.h"
#include "shm/clock.h"

/* With --quick, a leg is half as long. */
#define LEG_NS PETAL_MS(40)

static bool has_option(char **argv, const char *name)
{
	size_t length = strlen(name);

	while (*++argv)
		if (strncmp(*argv, "--", 2) == 0 &&
		    strcspn(*argv + 2, "=") == length &&
		    strncmp(*argv + 2, name, length) == 0)
			return true;
	return false;
}

static int become_hosts(char **argv)
{
	char self[PATH_MAX] = "", path[PATH_MAX + 8] = "rpc_hosts";

	if (readlink("/proc/self/exe", self, sizeof(self) - 1) > 0) {
		snprintf(path, sizeof(path), "%s_hosts", self);
		execv(path, argv);
	}
	fprintf(stderr,
		"rpc: two hosts need '%s', which is built with the fabric: %s\n",
		path, strerrordesc_np(errno));
	return 1;
}

static int measure(struct petal_contest *contest)
{
	struct petal_contender contenders[2 + PETAL_PEERS_GRPC + RPC_CHANNELS] = {
		petal_duplex_contender(&petal_duplex_unix),
		petal_duplex_contender(&petal_duplex_tcp),
	};
	struct petal_nest nest;
	size_t count = 2;
	int err = petal_nest_open(&nest, "/dev/shm");

	/* A sandbox may lack /dev/shm, and channels work in any folder. */
	if (err < 0)
		err = petal_nest_open(&nest, NULL);
	if (err < 0) {
		fprintf(stderr,
			"rpc: cannot make a folder in /dev/shm or TMPDIR: %s\n",
			strerrordesc_np(-err));
		return err;
	}
	count += petal_peers_grpc(contenders + count);
	count += rpc_channels(nest.dir, contenders + count);
	for (size_t i = 0; i < count; i++)
		contenders[i].bytes = contest->bytes;
	/* Four comparisons of eight contenders should end within a minute. */
	contest->leg_ns = contest->leg_ns > LEG_NS ? LEG_NS : LEG_NS / 2;
	err = petal_contest_run(contest, contenders, count);
	petal_nest_close(&nest);
	return err;
}

int main(int argc, char **argv)
{
	struct petal_contest contest;
	int err;

	for (size_t i = 0; i < RPC_OPTIONS; i++)
		if (has_option(argv, rpc_options[i].name))
			return become_hosts(argv);
	err = petal_contest_parse(&contest, "rpc", true, argc, argv);
	if (err == 0)
		return measure(&contest) < 0;
	if (err < 0)
		return 2;
	puts("Between two hosts: Petalith's channels beside TCP, TLS, gRPC and libfabric");
	petal_options_extras_print(rpc_options);
	puts("  --report DIR          also write plots, JSON and .hgrm files");
	return 0;
}
