/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_RETENTION_H
#define PETAL_FABRIC_CONFIG_RETENTION_H

#include <inttypes.h>
#include <stdbool.h>
#include <stdckdint.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "shm/duration.h"

/* How much history a queue keeps, and the text of the setting "keep". 0 in a field: no limit. */

#define PETAL_RETENTION_MS_MAX (UINT64_C(36500) * 86400000)
#define PETAL_RETENTION_BYTES_MIN (UINT64_C(64) << 10)
#define PETAL_RETENTION_BYTES_MAX (UINT64_C(1) << 50)
#define PETAL_RETENTION_TEXT_BYTES 48u
#define PETAL_RETENTION_EXPECTED                                            \
	"an age such as 7d (s, m, h, d), a size from 64K such as 100G (K, " \
	"M, G, T), both with a comma, or off"

struct petal_retention {
	uint64_t ms, bytes;
};

static inline bool petal_retention_is_on(struct petal_retention retention)
{
	return retention.ms != 0 || retention.bytes != 0;
}

static inline bool petal_retention_is_valid(struct petal_retention retention)
{
	return retention.ms <= PETAL_RETENTION_MS_MAX &&
	       retention.bytes <= PETAL_RETENTION_BYTES_MAX &&
	       (retention.bytes == 0 ||
		retention.bytes >= PETAL_RETENTION_BYTES_MIN);
}

/* The milliseconds or the bytes of a unit; 0: the letter is none of this kind. */
static inline uint64_t petal_retention_unit(char letter, bool is_age)
{
	static const uint64_t ms[] = { 1000, 60000, 3600000, 86400000 };
	const char *letters = is_age ? "smhd" : "KMGT";
	const char *at = letter == '\0' ? NULL : strchr(letters, letter);

	if (at == NULL)
		return 0;
	return is_age ? ms[at - letters]
		      : UINT64_C(1) << 10 * (at - letters + 1);
}

/* Reads the first @length bytes of a string, such as "7d", "7d, 100G" or "off". */
static inline bool petal_retention_parse(const char *text, size_t length,
					 struct petal_retention *ret_retention)
{
	struct petal_retention retention = { 0, 0 };
	bool has_more = length != 3 || memcmp(text, "off", 3) != 0;

	for (size_t at = 0; has_more;) {
		uint64_t number = 0, unit = 1, *field = &retention.ms;
		const char *end = petal_duration_take(text + at, 0, &number);

		if (end != NULL) {
			number /= PETAL_MS(1);
		} else {
			for (end = text + at; end < text + at + 12 &&
					      isdigit((unsigned char)*end);
			     end++)
				number = number * 10 + (uint64_t)(*end - '0');
			unit = petal_retention_unit(*end++, false);
			field = &retention.bytes;
		}
		at = (size_t)(end - text);
		if (at > length || number == 0 || unit == 0 || *field != 0 ||
		    ckd_mul(field, number, unit))
			return false;
		has_more = at < length;
		if (has_more && text[at++] != ',')
			return false;
		while (at < length && text[at] == ' ')
			at++;
	}
	if (!petal_retention_is_valid(retention))
		return false;
	*ret_retention = retention;
	return true;
}

/* The text that petal_retention_parse() reads. It rounds up to seconds and KiB. */
static inline const char *
petal_retention_text(struct petal_retention retention,
		     char ret_text[PETAL_RETENTION_TEXT_BYTES])
{
	int length = 0;

	strcpy(ret_text, "off");
	for (int is_age = 1; is_age >= 0; is_age--) {
		uint64_t value = is_age ? retention.ms : retention.bytes, unit;
		const char *letter = is_age ? "dhms" : "TGMK";

		while (value % (unit = petal_retention_unit(*letter, is_age)) !=
			       0 &&
		       letter[1] != '\0')
			letter++;
		if (value != 0)
			length += snprintf(
				ret_text + length,
				PETAL_RETENTION_TEXT_BYTES - (size_t)length,
				"%s%" PRIu64 "%c", length > 0 ? "," : "",
				(value - 1) / unit + 1, *letter);
	}
	return ret_text;
}

#endif
