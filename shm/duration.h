/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_SHM_DURATION_H
#define PETAL_SHM_DURATION_H

#include <ctype.h>
#include <stdckdint.h>
#include <string.h>

#include "shm/clock.h"

/**
 * DOC: duration - the one syntax for durations in options and settings
 *
 * A duration is a decimal number with a unit, such as 10m or 0.5s. An option may give a bare
 * number a unit of its own. The locale has no effect.
 */

/* From the longest unit down. Printers take the first one that fits. */
static const struct {
	const char *name;
	uint64_t ns;
} petal_duration_units[] = {
	{ "d", PETAL_S(86400) },
	{ "h", PETAL_S(3600) },
	{ "min", PETAL_S(60) },
	{ "s", PETAL_S(1) },
	{ "ms", PETAL_MS(1) },
	{ "us", PETAL_US(1) },
	{ "ns", 1 },
	{ "m", PETAL_S(60) },
};

/**
 * petal_duration_take() - read the duration at the start of a text
 * @bare_ns: the unit of a number without one; 0: the text must have a unit
 *
 * Return: the rest of the text; NULL: there is no duration, or it exceeds 292 years.
 */
static inline const char *
petal_duration_take(const char *text, uint64_t bare_ns, uint64_t *ret_ns)
{
	const char *point = text + strspn(text, "0123456789");
	const char *end = *point == '.'
				  ? point + 1 + strspn(point + 1, "0123456789")
				  : point;
	const char *rest = end;
	int64_t unit = (int64_t)bare_ns, ns = 0;

	for (size_t i = 0;
	     i < sizeof(petal_duration_units) / sizeof(petal_duration_units[0]);
	     i++) {
		const size_t length = strlen(petal_duration_units[i].name);

		if (strncmp(end, petal_duration_units[i].name, length) != 0 ||
		    isalpha((unsigned char)end[length]))
			continue;
		unit = (int64_t)petal_duration_units[i].ns;
		rest = end + length;
	}
	if (unit == 0 || end == text + (*point == '.'))
		return NULL;
	for (; text < point; text++) {
		if (ckd_mul(&ns, ns, 10) ||
		    ckd_add(&ns, ns, (*text - '0') * unit))
			return NULL;
	}
	while (++text < end) {
		unit /= 10;
		if (ckd_add(&ns, ns, (*text - '0') * unit))
			return NULL;
	}
	*ret_ns = (uint64_t)ns;
	return rest;
}

/** petal_duration_parse() - whether the whole text is a duration */
static inline bool petal_duration_parse(const char *text, uint64_t bare_ns,
					uint64_t *ret_ns)
{
	uint64_t ns;
	const char *rest = petal_duration_take(text, bare_ns, &ns);

	if (rest == NULL || *rest != '\0')
		return false;
	*ret_ns = ns;
	return true;
}

/** petal_duration_count() - the same, as @least to @most whole units of @bare_ns, rounded up */
static inline bool petal_duration_count(const char *text, uint64_t bare_ns,
					uint64_t least, uint64_t most,
					uint64_t *ret_count)
{
	uint64_t ns, count;

	if (!petal_duration_parse(text, bare_ns, &ns))
		return false;
	count = (ns + bare_ns - 1) / bare_ns;
	if (count < least || count > most)
		return false;
	*ret_count = count;
	return true;
}

#endif
