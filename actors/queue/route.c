/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each version of a worker has its own queue, so operators see its backlog, failures and speed.
 * Price: one more record for each message. Rejected: a range of hashes for each version, because a
 * change of one range would also move keys between the others.
 */
#include "actors/route.h"

#include <string.h>

#include "shm/mix.h"

/*
 * The result must not change, because processes of different versions have to
 * agree on it.
 */
uint32_t petal_route_queue(const struct petal_route_way *ways, unsigned count,
			   uint64_t key)
{
	uint64_t highest = 0;
	uint32_t queue = 0;

	for (unsigned i = 0; i < count; i++) {
		uint64_t seed = petal_mix(
			key + petal_mix(ways[i].queue * PETAL_MIX_STEP));

		for (uint32_t ticket = 1; ticket <= ways[i].share; ticket++) {
			uint64_t drawn =
				petal_mix(seed + ticket * PETAL_MIX_STEP);

			if (queue != 0 && drawn <= highest)
				continue;
			highest = drawn;
			queue = ways[i].queue;
		}
	}
	return queue;
}

static bool is_between(char c)
{
	return c == ' ' || c == ',' || c == '\t' || c == '\n' || c == '\r';
}

uint32_t petal_route_word(const void *bytes, uint32_t length, unsigned n,
			  const char **ret_word)
{
	const char *text = bytes;
	uint32_t at = 0, begin = 0;

	for (; n > 0; n--) {
		while (at < length && is_between(text[at]))
			at++;
		begin = at;
		while (at < length && !is_between(text[at]))
			at++;
	}
	*ret_word = text + begin;
	return at - begin;
}

bool petal_route_accepts(const char *schemas, const void *bytes,
			 uint32_t length)
{
	const char *schema, *known;
	uint32_t schema_length = petal_route_word(bytes, length, 1, &schema);
	uint32_t left = (uint32_t)strlen(schemas), known_length;

	while ((known_length = petal_route_word(schemas, left, 1, &known)) >
	       0) {
		if (known_length == schema_length &&
		    memcmp(known, schema, schema_length) == 0)
			return true;
		left -= (uint32_t)(known + known_length - schemas);
		schemas = known + known_length;
	}
	return false;
}
