/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal sim: simulations in virtual time.
 */
#include <stdio.h>
#include <string.h>

#include "fabric/program/cli.h"

#pragma weak cli_sim_figures

static void usage(FILE *to)
{
	fputs("Usage: petal sim figures [OPTION]...\n\n"
	      "Simulates overlay networks, and compares them with published figures.\n",
	      to);
}

int cli_sim(int argc, char **argv)
{
	int wants_help = argc == 2 && strcmp(argv[1], "--help") == 0;

	if (argc > 1 && strcmp(argv[1], "figures") == 0 &&
	    cli_sim_figures != NULL)
		return cli_sim_figures(argc - 1, argv + 1);
	usage(wants_help ? stdout : stderr);
	return wants_help ? 0 : 2;
}
