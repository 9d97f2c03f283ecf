/* SPDX-License-Identifier: Apache-2.0 */
/* The patterns of rights must agree with fnmatch(3). An input is "PATTERN RING QUEUE". */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/front/rights.h"
#include "tests/proofs/fuzz/front/subject.h"

static void begin(void)
{
	static const char *const texts[] = { "a*b/*c* aab bcb",
					     "sqs:a*.fifo r ab.fifo", "* a b",
					     "a* ab c" };

	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		engine_add(texts[i], strlen(texts[i]));
}

static void compare(const json_t *rights, char *pattern, const char *ring,
		    const char *queue)
{
	bool is_all = strcmp(pattern, "*") == 0;
	bool is_sqs = strncmp(pattern, "sqs:", 4) == 0;
	const char *rings = strsep(&pattern, "/");
	bool has_ring = !is_sqs && fnmatch(rings, ring, 0) == 0;

	CLAIM(front_rights_allow_sqs(rights, FRONT_PUT, queue) ==
	      (is_all || (is_sqs && fnmatch(rings + 4, queue, 0) == 0)));
	CLAIM(front_rights_allow_ring(rights, ring) == has_ring);
	CLAIM(front_rights_allow(rights, FRONT_PUT, ring, queue) ==
	      (has_ring &&
	       (pattern == NULL || fnmatch(pattern, queue, 0) == 0)));
	CLAIM(!front_rights_allow(rights, FRONT_TAKE | FRONT_MANAGE, ring,
				  queue));
}

static bool parse(const uint8_t *bytes, size_t length)
{
	char *text = engine_text(bytes, length), *queue = text;
	char *pattern = strsep(&queue, " "), *ring = strsep(&queue, " ");
	json_t *rights =
		json_pack("{s:[o]}", "put", json_string_nocheck(pattern));
	bool is_valid = front_rights_is_pattern(pattern) && queue != NULL;

	/* The registry may have any text as a pattern. */
	front_rights_allow(rights, FRONT_ANY, ring, queue);
	if (is_valid)
		compare(rights, pattern, ring, queue);
	json_decref(rights);
	free(text);
	return is_valid;
}

const struct subject subject_rights = {
	"rights", begin, parse,
	(const char *const[]){ "*", "/", "a", "b", "sqs:", NULL }
};
