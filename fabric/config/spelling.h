/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_CONFIG_SPELLING_H
#define PETAL_CONFIG_SPELLING_H

#include <stdbool.h>
#include <stddef.h>
#include <string.h>

/**
 * DOC: spelling - reduces the ways in which people type a line of an ini file to one
 *
 * Each function changes its text in place, and never makes it longer.
 */

/* The bytes of the space, tab or no-break space at the start of a text, or 0. */
static inline size_t spelling_blank(const char *text)
{
	if (text[0] == ' ' || text[0] == '\t')
		return 1;
	if (strncmp(text, "\xc2\xa0", 2) == 0)
		return 2;
	return strncmp(text, "\xe2\x80\xaf", 3) == 0 ? 3 : 0;
}

static inline size_t spelling_blanks(const char *text)
{
	size_t length = 0;

	while (spelling_blank(text + length) > 0)
		length += spelling_blank(text + length);
	return length;
}

static inline void spelling_drop(char *text, size_t bytes)
{
	memmove(text, text + bytes, strlen(text + bytes) + 1);
}

/* Turns no-break spaces into spaces, up to the first character of @ends. */
static inline void spelling_spaces(char *text, const char *ends)
{
	for (; strchr(ends, *text) == NULL; text++) {
		size_t bytes = spelling_blank(text);

		if (bytes > 1) {
			spelling_drop(text, bytes - 1);
			*text = ' ';
		}
	}
}

/* Turns the first word into lower case, whatever the locale is. */
static inline void spelling_lower(char *text)
{
	for (; strchr(" \t]", *text) == NULL; text++) {
		if (*text >= 'A' && *text <= 'Z')
			*text = (char)(*text - 'A' + 'a');
	}
}

/* Removes the quotes of a value, if only blanks or a comment follow them. */
static inline bool spelling_unquote(char *value)
{
	static const char *const quotes[][2] = {
		{ "\"", "\"" },
		{ "'", "'" },
		{ "\xe2\x80\x9c", "\xe2\x80\x9d" },
		{ "\xe2\x80\x98", "\xe2\x80\x99" },
	};

	for (size_t i = 0; i < sizeof(quotes) / sizeof(quotes[0]); i++) {
		size_t bytes = strlen(quotes[i][0]);
		char *end = strncmp(value, quotes[i][0], bytes) == 0
				    ? strstr(value + bytes, quotes[i][1])
				    : NULL;

		if (end == NULL ||
		    strchr("#;", end[bytes + spelling_blanks(end + bytes)]) ==
			    NULL)
			continue;
		*end = '\0';
		spelling_drop(value, bytes);
		return true;
	}
	return false;
}

/* "rack #1" is a name. In a path, "#" needs a blank on both sides. */
static inline bool spelling_is_comment(const char *text, bool is_path)
{
	if (text[0] != '#')
		return text[0] == ';';
	if (text[1] >= '0' && text[1] <= '9')
		return false;
	return !is_path || text[1] == '\0' || spelling_blank(text + 1) > 0;
}

/* Whether the first @length bytes have a slash, and are no URL with a host. */
static inline bool spelling_is_path(const char *text, size_t length)
{
	const char *slash = memchr(text, '/', length);

	return slash != NULL &&
	       (slash == text || strncmp(slash - 1, "://", 3) != 0 ||
		slash[2] == '/');
}

static inline void spelling_drop_comment(char *value)
{
	char *end = value;

	for (;;) {
		char *next = end + spelling_blanks(end);
		bool is_path = spelling_is_path(value, (size_t)(end - value));

		if (*next == '\0' ||
		    (next > end && spelling_is_comment(next, is_path)))
			break;
		end = next + 1;
	}
	*end = '\0';
}

/* Removes the quotes, the comment and the outer blanks of a value. */
static inline void spelling_value(char *value)
{
	spelling_drop(value, spelling_blanks(value));
	if (value[0] == '#' && spelling_blank(value + 1) > 0)
		value[0] = '\0';
	if (!spelling_unquote(value))
		spelling_drop_comment(value);
	if (!spelling_is_path(value, strlen(value)))
		spelling_spaces(value, "");
}

#endif
