/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/contents.h"

#include <inttypes.h>
#include <stdio.h>

constexpr size_t PART_BYTES = 48;

static const char *plural(uint64_t count)
{
	return count == 1 ? "" : "s";
}

const char *petal_contents_text(const struct petal_contents *c,
				const char *noun, const char *name,
				char ret_text[PETAL_CONTENTS_TEXT_BYTES])
{
	char waiting[PART_BYTES] = "", delayed[PART_BYTES] = "";
	char states[PART_BYTES] = "", history[PART_BYTES] = "";
	const char *joint = "";

	if (c->messages > 0)
		snprintf(waiting, sizeof(waiting), "%" PRIu64 " message%s in ",
			 c->messages, c->messages == 1 ? " waits" : "s wait");
	if (c->delayed > 0)
		snprintf(delayed, sizeof(delayed), " (%" PRIu64 " delayed)",
			 c->delayed);
	if (c->states > 0)
		snprintf(states, sizeof(states), "%" PRIu64 " state%s%s",
			 c->states, plural(c->states),
			 c->history > 0 ? " and " : "");
	if (c->history > 0)
		snprintf(history, sizeof(history),
			 "a history of %" PRIu64 " message%s", c->history,
			 plural(c->history));
	if (petal_contents_is_empty(c))
		joint = " is empty";
	else if (c->states > 0 || c->history > 0)
		joint = c->messages > 0 ? ", and it holds " : " holds ";
	snprintf(ret_text, PETAL_CONTENTS_TEXT_BYTES, "%s%s '%s'%s%s%s%s",
		 waiting, noun, name, delayed, joint, states, history);
	return ret_text;
}
