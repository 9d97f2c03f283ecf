/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/program/verb.h"

#include <string.h>

#include "fabric/config/settings.h"

static int say_unknown(const struct cli_verbs *verbs, const char *name)
{
	char nearest[PETAL_SETTINGS_ERROR_BYTES];

	fprintf(stderr, "%s: there is no command '%s'; ", verbs->command, name);
	if (petal_settings_nearest(name, verbs->expected, nearest))
		fprintf(stderr, "did you mean '%s'?\n", nearest);
	else
		fprintf(stderr, "expected %s\n", verbs->expected);
	return 2;
}

int cli_verb_run(const struct cli_verbs *verbs, int argc, char **argv)
{
	const char *name;
	int at = 1;

	while (at < argc && argv[at][0] == '-')
		at += strcmp(argv[at], "--dir") == 0 ? 2 : 1;
	if (at >= argc) {
		if (argc > 1 && strcmp(argv[1], "--help") == 0) {
			verbs->usage(stdout);
			return 0;
		}
		fprintf(stderr, "%s: expected %s; %s\n", verbs->command,
			verbs->expected, verbs->hint);
		return 2;
	}
	name = argv[at];
	memmove(&argv[at], &argv[at + 1],
		(size_t)(argc - at) * sizeof(argv[0]));
	argv[0] = verbs->command;
	for (const struct cli_verb *verb = verbs->verbs; verb->name != NULL;
	     verb++) {
		if (strcmp(name, verb->name) == 0)
			return verb->run(argc - 1, argv);
	}
	return say_unknown(verbs, name);
}
