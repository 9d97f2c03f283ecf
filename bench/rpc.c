/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rpc - a round trip through the kernel's own sockets
 *
 * The question: what does it cost to hand some bytes to another process on
 * this machine and get as many back, by AF_UNIX stream or by TCP over the
 * loopback? Both are a connected pair of stream sockets by the time the server
 * is forked, so all that differs is the socket. rtt.c asks the same of many
 * more; `petal demo` runs this one for its price list.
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

int main(int argc, char **argv)
{
	struct petal_contender contenders[] = {
		petal_duplex_contender(&petal_duplex_unix),
		petal_duplex_contender(&petal_duplex_tcp),
	};
	int status;

	for (size_t i = 0; i < RPC_OPTIONS; i++)
		if (has_option(argv, rpc_options[i].name))
			return become_hosts(argv);
	status = petal_contest_main("rpc", contenders, 2, argc, argv);
	if (status == 0 && has_option(argv, "help")) {
		puts("Between two hosts: Petalith's channels beside TCP, TLS, gRPC and libfabric");
		petal_options_extras_print(rpc_options);
		puts("  --report DIR          also write plots, JSON and .hgrm files");
	}
	return status;
}
