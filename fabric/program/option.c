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
	unsigned count = 0;
	int code;

	for (; options[count].name != NULL; count++) {
		assert(count < CLI_OPTIONS_MAX);
		all[count].name = options[count].name;
		all[count].has_arg = options[count].flag == NULL;
		all[count].val = FIRST + (int)count;
	}
	all[count] = (struct option){ "help", no_argument, NULL, 'h' };
	optind = 1;
	cli_name_petal(argv);
	while ((code = getopt_long(argc, argv, "", all, NULL)) >= FIRST) {
		const struct cli_option *option = &options[code - FIRST];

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
