/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_CALLGRIND_H
#define PETAL_BENCH_METHOD_CALLGRIND_H

#include "bench/method/nest.h"

/**
 * DOC: callgrind - the instructions of a nest's servers between two points in time
 *
 * After petal_callgrind_open(), the nest starts its servers under callgrind, with
 * callgrind_probe.c preloaded. The probe connects to a socket in the nest, and passes each command
 * of the benchmark on to callgrind.
 */

#define PETAL_CALLGRIND_SOCKET "callgrind.sock"
#define PETAL_CALLGRIND_SERVERS 4u

/* A command is one byte. The probe returns it when it is done. */
enum petal_callgrind_command {
	PETAL_CALLGRIND_OFF =
		'-', /* run fast and count nothing, as at the start */
	PETAL_CALLGRIND_ON = '+',
	PETAL_CALLGRIND_ZERO = '0',
	PETAL_CALLGRIND_DUMP = 'd', /* write a profile of all since the zero */
};

/* Instructions in user space, in all threads. */
struct petal_instructions {
	double own; /* in Petalith, and in what it calls apart from libfabric and C-Raft */
	double libfabric;
	double checksums; /* the part of own in shm/crc32c.h */
	double copies; /* in memcpy() and memmove(), whoever calls them; 0 without their symbols */
	/*
	 * The looks of a polling primary that have found a record (fabric/replica/loop/polling.h):
	 */
	double lane_looks;
	double lane;       /* all that they call */
	double lane_level; /* the part that accepts, copies and raises the level */
};

struct petal_callgrind {
	const char *argv[11];
	struct petal_nest *nest;
	char valgrind[PETAL_NEST_PATH], preload[PETAL_NEST_PATH + 64];
	int listen_fd;
	unsigned count, dumps;
	int probe_fds[PETAL_CALLGRIND_SERVERS];
};

/* Returns 0, or -errno: -ENOENT without valgrind or without the probe. */
int petal_callgrind_open(struct petal_callgrind *callgrind,
			 struct petal_nest *nest);

/* Waits until @count servers in all have started. Returns 0, or -errno. */
int petal_callgrind_await(struct petal_callgrind *callgrind, unsigned count);

/* Returns 0 when all servers have obeyed, or -errno. */
int petal_callgrind_command(struct petal_callgrind *callgrind,
			    enum petal_callgrind_command command);

/**
 * petal_callgrind_read() - read and remove the last profile of a server
 * @copy_path: gets a copy, for callgrind_annotate; may be NULL
 *
 * Return: 0, or -errno.
 */
int petal_callgrind_read(const struct petal_callgrind *callgrind, pid_t pid,
			 const char *copy_path,
			 struct petal_instructions *ret_instructions);

void petal_callgrind_close(struct petal_callgrind *callgrind);

#endif
