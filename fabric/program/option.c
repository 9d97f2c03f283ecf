/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/program/option.h"

#include <assert.h>
#include <getopt.h>

#include "fabric/program/cli.h"

#define FIRST 256 /* the code of the first option, which no letter has */

int cli_option_read(int argc, char **argv, const struct cli_option *options,
		    void (*usage)(FILE *to))
{
	struct option all[CLI_OPTIONS_MAX + 2] = { 0 };
	const struct cli_option *lettered = NULL;
	unsigned count = 0, words = 0;
	char letters[3] = "";
	int code;

	for (; options[count].name != NULL; count++) {
		assert(count < CLI_OPTIONS_MAX);
		if (options[count].name[1] == '\0') {
			lettered = &options[count];
			snprintf(letters, sizeof(letters),
				 "%c:", lettered->name[0]);
		} else {
			all[words++] =
				(struct option){ options[count].name,
						 options[count].flag == NULL,
						 NULL, FIRST + (int)count };
		}
	}
	all[words] = (struct option){ "help", no_argument, NULL, 'h' };
	optind = 1;
	cli_name_petal(argv);
	while ((code = getopt_long(argc, argv, letters, all, NULL)) >= FIRST ||
	       (lettered != NULL && code == letters[0])) {
		const struct cli_option *option =
			code >= FIRST ? &options[code - FIRST] : lettered;

		if (option->flag != NULL) {
			*option->flag = true;
		} else if (option->text != NULL) {
			*option->text = optarg;
		} else if (option->texts->count < CLI_TEXTS_MAX) {
			option->texts->at[option->texts->count++] = optarg;
		} else {
			fprintf(stderr, "%s: there are more than %u --%s\n",
				argv[0], CLI_TEXTS_MAX, option->name);
			return 2;
		}
	}
	if (code == 'h') {
		usage(stdout);
		return 0;
	}
	return code == -1 ? -1 : 2;
}
