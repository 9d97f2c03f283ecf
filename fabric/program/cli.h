/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PROGRAM_CLI_H
#define PETAL_FABRIC_PROGRAM_CLI_H

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define CLI_DIR_DEFAULT "/var/lib/petalith" /* of a node, where no --dir is */

/**
 * DOC: cli - petal's commands, one function each
 *
 * argv[0] is the command's own name. Answers go to stdout, errors to stderr, in
 * one sentence. Return: 0 fine; 1 something is wrong with the fabric; 2 usage.
 */
int cli_init(int argc, char **argv);
int cli_up(int argc, char **argv);
int cli_down(int argc, char **argv);
int cli_status(int argc, char **argv);
int cli_rings(int argc, char **argv);
int cli_ready(int argc, char **argv);
int cli_ring(int argc, char **argv);
int cli_place(int argc, char **argv);
int cli_top(int argc, char **argv);
int cli_channels(int argc, char **argv);
int cli_channel(int argc, char **argv);
int cli_fault(int argc, char **argv);
int cli_exec(int argc, char **argv);
int cli_node(int argc, char **argv);
int cli_replace(int argc, char **argv);
int cli_recover(int argc, char **argv);
int cli_balance(int argc, char **argv);
int cli_spill(int argc, char **argv);
int cli_backup(int argc, char **argv);
int cli_restore(int argc, char **argv);
int cli_doctor(int argc, char **argv);
int cli_run(int argc, char **argv);
int cli_key(int argc, char **argv);
int cli_client(int argc, char **argv);
int cli_send(int argc, char **argv);
int cli_ask(int argc, char **argv);
int cli_actors(int argc, char **argv);
int cli_put(int argc, char **argv);
int cli_take(int argc, char **argv);
int cli_read(int argc, char **argv);
int cli_graph(int argc, char **argv);
int cli_sim(int argc, char **argv);
int cli_sim_figures(int argc, char **argv);
int cli_demo(int argc, char **argv);
int cli_bench(int argc, char **argv);

/* Processes of run; petal starts them itself. */
int cli_run_worker(int argc, char **argv);

/** cli_name_petal() - getopt is to say "petal put: ...", and not "put: ..." */
static inline void cli_name_petal(char **argv)
{
	static char name[32];

	if (strstr(argv[0], "petal") != NULL)
		return;
	snprintf(name, sizeof(name), "petal %s", argv[0]);
	argv[0] = name;
}

/**
 * cli_end() - the last thing of each program
 *
 * Return: @code, or not 0 when the answer could not be written, which is said.
 */
static inline int cli_end(int code)
{
	if (fflush(stdout) == 0 && !ferror(stdout))
		return code;
	fprintf(stderr, "petal: cannot write the answer: %s\n",
		errno == 0 ? "it was refused" : strerrordesc_np(errno));
	return code == 0 ? 1 : code;
}

#endif
