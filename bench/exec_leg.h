/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_EXEC_LEG_H
#define PETAL_BENCH_EXEC_LEG_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "bench/method/nest.h"

/**
 * DOC: exec_leg - one run of an unchanged client against new servers, in a new network namespace
 *
 * Commands are lines of sh, which run in an empty directory and may use these variables:
 *
 *    $RUN    "petal exec --" by rings, else empty      $HOST  the address of the server
 *    $UNIX   not empty by AF_UNIX, at ./socket         $N     the size of the work
 *    $KEPT   a directory that all legs share           $SELF  this program
 *
 * Variables with paths are relative and free of blanks, except $KEPT and $SELF.
 */

#define EXEC_PORT \
	7000 /* of the first server; the second one has the next port */
#define EXEC_WORDS_BYTES 200u

enum exec_way { EXEC_TCP, EXEC_RINGS, EXEC_UNIX, EXEC_WAYS };

enum exec_place {
	EXEC_APART, /* the client has one CPU, and the server has another one */
	EXEC_ONE_CPU,
	EXEC_FREE, /* the kernel chooses the CPUs */
	EXEC_BUSY, /* the kernel chooses among two CPUs, each of which has a busy loop */
	EXEC_QUOTA, /* apart, and both together may use half of a CPU */
	EXEC_VETH,  /* apart, in two network namespaces */
};

struct exec_server {
	const char *program;
	const char *prepare; /* a command that runs first; may be NULL */
	const char *command;
	const char *ready; /* words that it says after it listens; may be NULL */
};

/* The patterns are extended regular expressions. The first group is a number. */
struct exec_client {
	const char *program; /* NULL: part of this program */
	const char *count;   /* of the requests; NULL: $N */
	const char *rate;    /* in a second; NULL: see @seconds */
	const char *seconds;
	const char *fault; /* words that spoil the leg; may be NULL */
};

struct exec_work {
	const struct exec_server *servers[2]; /* the second one may be NULL */
	const struct exec_client *client;
	const char *command; /* of the client */
	unsigned size;
	enum exec_place place;
	bool stays; /* the client says "idle" and then waits */
};

/* Shared by all legs. */
struct exec_site {
	struct petal_nest kept;
	char petal[PATH_MAX];
	char self[PATH_MAX];
	int cpus[2];
};

struct exec_leg {
	double count;
	double rate;
	double cpu_ns;  /* of all processes, while the client runs */
	double packets; /* that the client's namespace has sent and received */
	double wakes;   /* in a second, of all threads, after "idle" */
	double memory_bytes;          /* of all processes, after "idle" */
	char words[EXEC_WORDS_BYTES]; /* why the leg has no figures */
};

/**
 * exec_leg_run() - measure one leg
 *
 * Return: 0; -ENOTSUP if this machine lacks something; or another failure. With a failure,
 * @leg->words says why.
 */
int exec_leg_run(const struct exec_site *site, const struct exec_work *work,
		 enum exec_way way, struct exec_leg *leg);

/** exec_lean_main() - be the lean client or server; @argv[0] is "ask", "hold" or "echo" */
int exec_lean_main(int argc, char **argv);

#endif
