/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/contents.h"

#include <inttypes.h>
#include <stdio.h>

static const char *plural(uint64_t count)
{
	return count == 1 ? "" : "s";
}

const char *petal_contents_text(const struct petal_contents *c,
				const char *noun, const char *name,
				char ret_text[PETAL_CONTENTS_TEXT_BYTES])
{
	FILE *to = fmemopen(ret_text, PETAL_CONTENTS_TEXT_BYTES, "w");

	if (to == NULL)
		return "data would be lost";
	if (c->messages > 0)
		fprintf(to, "%" PRIu64 " message%s in ", c->messages,
			c->messages == 1 ? " waits" : "s wait");
	fprintf(to, "%s '%s'", noun, name);
	if (petal_contents_is_empty(c))
		fputs(" is empty", to);
	if (c->delayed > 0)
		fprintf(to, " (%" PRIu64 " delayed)", c->delayed);
	if (c->states > 0 || c->history > 0)
		fputs(c->messages > 0 ? ", and it holds " : " holds ", to);
	if (c->states > 0)
		fprintf(to, "%" PRIu64 " state%s%s", c->states,
			plural(c->states), c->history > 0 ? " and " : "");
	if (c->history > 0)
		fprintf(to, "a history of %" PRIu64 " message%s", c->history,
			plural(c->history));
	fclose(to);
	return ret_text;
}
