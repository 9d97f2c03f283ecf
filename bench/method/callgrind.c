/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/method/callgrind.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define PROBE "callgrind-probe.so"
#define NAME_BYTES 128u

static int listen_in(struct petal_callgrind *callgrind)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	char path[PETAL_NEST_PATH];

	petal_nest_path(callgrind->nest, PETAL_CALLGRIND_SOCKET, path);
	if (strlen(path) >= sizeof(address.sun_path))
		return -ENAMETOOLONG;
	strcpy(address.sun_path, path);
	callgrind->listen_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (callgrind->listen_fd < 0 ||
	    bind(callgrind->listen_fd, (struct sockaddr *)&address,
		 sizeof(address)) < 0 ||
	    listen(callgrind->listen_fd, PETAL_CALLGRIND_SERVERS) < 0)
		return -errno;
	return 0;
}

int petal_callgrind_open(struct petal_callgrind *callgrind,
			 struct petal_nest *nest)
{
	char probe[PETAL_NEST_PATH];

	*callgrind = (struct petal_callgrind){
		.argv = { "/usr/bin/env", callgrind->preload,
			  callgrind->valgrind, "--tool=callgrind", "--quiet",
			  "--vgdb=no", "--instr-atstart=no",
			  "--compress-strings=no",
			  "--separate-callers2=primary_accept",
			  "--callgrind-out-file=callgrind.%p" },
		.nest = nest,
		.listen_fd = -1,
	};
	if (!petal_nest_find("valgrind", callgrind->valgrind) ||
	    !petal_nest_find_beside(PROBE, probe))
		return -ENOENT;
	snprintf(callgrind->preload, sizeof(callgrind->preload),
		 "LD_PRELOAD=%s", probe);
	nest->wrapper = callgrind->argv;
	return listen_in(callgrind);
}

static int await_input(const struct petal_nest *nest, int fd)
{
	struct pollfd input = { .fd = fd, .events = POLLIN };

	while (poll(&input, 1, 100) != 1) {
		if (petal_nest_stopped())
			return -EINTR;
		if (petal_nest_check(nest, 0, nest->count) < 0)
			return -ECHILD;
	}
	return 0;
}

int petal_callgrind_await(struct petal_callgrind *callgrind, unsigned count)
{
	while (callgrind->count < count) {
		int fd = await_input(callgrind->nest, callgrind->listen_fd);

		if (fd < 0)
			return fd;
		fd = accept4(callgrind->listen_fd, NULL, NULL, SOCK_CLOEXEC);
		if (fd < 0)
			return -errno;
		callgrind->probe_fds[callgrind->count++] = fd;
	}
	return 0;
}

int petal_callgrind_command(struct petal_callgrind *callgrind,
			    enum petal_callgrind_command command)
{
	char byte = (char)command;

	for (unsigned i = 0; i < callgrind->count; i++)
		if (write(callgrind->probe_fds[i], &byte, 1) != 1)
			return -ECHILD;
	for (unsigned i = 0; i < callgrind->count; i++) {
		int err = await_input(callgrind->nest, callgrind->probe_fds[i]);

		if (err < 0)
			return err;
		if (read(callgrind->probe_fds[i], &byte, 1) != 1)
			return -ECHILD;
	}
	callgrind->dumps += command == PETAL_CALLGRIND_DUMP;
	return 0;
}

/* The profile. */

enum owner { OURS, LIBFABRIC, IGNORED, SYSTEM };

enum lane_part {
	LANE_OTHER,
	LANE_LOOK,      /* each look, also a vain one */
	LANE_NEWS,      /* its tests for news */
	LANE_SERVE,     /* once in a look that has found a record */
	LANE_REPLICATE, /* below that */
};

struct function {
	enum owner owner;
	bool is_checksum, is_copy;
	enum lane_part lane;
};

static bool begins(const char *text, const char *start)
{
	return strncmp(text, start, strlen(start)) == 0;
}

/* The registry's thread keeps its own time, and no put passes through it. */
static enum owner owner_of(const char *path)
{
	const char *slash = strrchr(path, '/');
	const char *name = slash ? slash + 1 : path;

	if (begins(name, "libpetalith") || begins(name, "petald"))
		return OURS;
	if (begins(name, "libfabric"))
		return LIBFABRIC;
	if (begins(name, "libraft") || begins(name, "libuv") ||
	    begins(name, PROBE))
		return IGNORED;
	return SYSTEM;
}

/* Callgrind appends the callers to the name of primary_accept(). */
static enum lane_part lane_part_of(const char *name)
{
	if (begins(name, "primary_accept'"))
		return strstr(name, "'petal_primary_lane") ? LANE_REPLICATE
							   : LANE_OTHER;
	if (begins(name, "petal_primary_lane"))
		return LANE_SERVE;
	if (begins(name, "replica_rings_lane"))
		return LANE_LOOK;
	return strstr(name, "_news") || strstr(name, "_published") ? LANE_NEWS
								   : LANE_OTHER;
}

/* A cost is that of the function itself, or that of its calls with all below them. */
static void add(struct petal_instructions *sum, const struct function *function,
		const struct function *callee, double cost)
{
	if (callee && callee->is_checksum && !function->is_checksum)
		sum->checksums += cost;
	if (callee && function->lane == LANE_LOOK && callee->lane != LANE_NEWS)
		sum->lane += cost;
	if (callee && callee->lane == LANE_REPLICATE)
		sum->lane_level += cost;
	if (!callee && function->is_copy)
		sum->copies += cost;
	if (function->owner != OURS)
		return;
	if (!callee || callee->owner == SYSTEM)
		sum->own += cost;
	else if (callee->owner == LIBFABRIC)
		sum->libfabric += cost;
}

/* The chapter "Callgrind Format Specification" of valgrind's manual describes the lines. */
static void parse(FILE *profile, FILE *copy, struct petal_instructions *sum)
{
	struct function function = { .owner = SYSTEM }, callee = function;
	bool is_call = false;
	char *line = NULL;
	size_t size = 0;

	while (getline(&line, &size, profile) > 0) {
		if (copy)
			fputs(line, copy);
		if (begins(line, "ob=")) {
			function.owner = callee.owner = owner_of(line + 3);
		} else if (begins(line, "fn=")) {
			function.is_checksum = begins(line + 3, "petal_crc32c");
			function.lane = lane_part_of(line + 3);
			function.is_copy = strstr(line, "memcpy") ||
					   strstr(line, "memmove");
		} else if (begins(line, "cob=")) {
			callee.owner = owner_of(line + 4);
		} else if (begins(line, "cfn=")) {
			callee.lane = lane_part_of(line + 4);
			callee.is_checksum = begins(line + 4, "petal_crc32c");
		} else if (begins(line, "calls=")) {
			is_call = true;
			if (callee.lane == LANE_SERVE)
				sum->lane_looks += strtod(line + 6, NULL);
		} else if (strchr("0123456789+-*", *line)) {
			add(sum, &function, is_call ? &callee : NULL,
			    strtod(line + strcspn(line, " "), NULL));
			/* A call without "cob=" stays in the object. */
			if (is_call)
				callee.owner = function.owner;
			is_call = false;
		}
	}
	free(line);
}

int petal_callgrind_read(const struct petal_callgrind *callgrind, pid_t pid,
			 const char *copy_path,
			 struct petal_instructions *ret_instructions)
{
	char name[NAME_BYTES], path[PETAL_NEST_PATH];
	struct petal_instructions sum = { 0 };
	FILE *profile, *copy;
	int err;

	snprintf(name, sizeof(name), "callgrind.%d.%u", pid, callgrind->dumps);
	petal_nest_path(callgrind->nest, name, path);
	profile = fopen(path, "re");
	if (!profile)
		return -errno;
	copy = copy_path ? fopen(copy_path, "we") : NULL;
	err = copy_path && !copy ? -errno : 0;
	parse(profile, copy, &sum);
	fclose(profile);
	unlink(path);
	if (copy && fclose(copy) != 0)
		err = -errno;
	if (err == 0)
		*ret_instructions = sum;
	return err;
}

void petal_callgrind_close(struct petal_callgrind *callgrind)
{
	while (callgrind->count > 0)
		close(callgrind->probe_fds[--callgrind->count]);
	if (callgrind->listen_fd >= 0)
		close(callgrind->listen_fd);
	callgrind->listen_fd = -1;
}
