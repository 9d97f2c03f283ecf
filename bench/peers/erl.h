/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_PEERS_ERL_H
#define PETAL_BENCH_PEERS_ERL_H

#include <stdbool.h>
#include <stdio.h>
#include <sys/types.h>

/**
 * DOC: erl - a virtual machine of Erlang, as a child that is talked to by lines
 *
 * It runs a module that is compiled in memory, so that no file is needed or left, and
 * ends with this process. Nothing is buffered on our side, for what one process reads
 * ahead another would miss.
 */

#define PETAL_ERL_PATH "/usr/bin/erl"

struct petal_erl {
	FILE *to; /* NULL: it was not started */
	FILE *from;
	char version[48];
	pid_t pid;
	bool keeps_cpus; /* set by the caller: it stays on the CPUs of this process */
};

/**
 * petal_erl_open() - start one
 * @module: its text; it exports main/0, which first says its release as a line
 *
 * On all CPUs, whoever of us is bound to one, unless @keeps_cpus is set.
 *
 * Return: 0; -errno; -EPIPE when it ends at once.
 */
int petal_erl_open(struct petal_erl *erl, const char *module);

/** petal_erl_hear() - wait for a line. Return: 0, or -EPIPE. */
int petal_erl_hear(struct petal_erl *erl, char *line, int size);

#endif
