/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_CONFIG_SPELLING_H
#define PETAL_CONFIG_SPELLING_H

#include <stdbool.h>
#include <string.h>

/**
 * DOC: spelling - the parts of our ini files that inih leaves to its caller
 *
 * Each function changes its text in place, and never makes it longer.
 */

/* Turns the first word into lower case, whatever the locale is. */
static inline void spelling_lower(char *text)
{
	for (; strchr(" \t]", *text) == NULL; text++) {
		if (*text >= 'A' && *text <= 'Z')
			*text = (char)(*text - 'A' + 'a');
	}
}

/* "rack #1" is a name. After a path, but not a URL with a host, "#" needs a blank after it. */
static inline bool spelling_is_comment(const char *value, const char *at)
{
	const char *slash = memchr(value, '/', (size_t)(at - value));

	if (at[0] != '#')
		return at[0] == ';' || at[0] == '\0';
	if (strchr(" \t", at[1]) != NULL)
		return true;
	return (at[1] < '0' || at[1] > '9') &&
	       (slash == NULL || (slash > value && slash[-1] == ':' &&
				  slash[1] == '/' && slash[2] != '/'));
}

/* Drops no-break spaces at the start. The others become spaces, unless the text @is_exact. */
static inline void spelling_spaces(char *text, bool is_exact)
{
	char *to = text;

	for (const char *at = text; *at != '\0'; at++) {
		bool is_space = strncmp(at, "\xc2\xa0", 2) == 0 &&
				(to == text || !is_exact);

		at += is_space;
		if (to > text || (!is_space && *at != ' '))
			*to++ = is_space ? ' ' : *at;
	}
	*to = '\0';
}

/* Removes the quotes, the comment and the no-break spaces of a value. A path keeps the latter. */
static inline void spelling_value(char *value)
{
	char *end;

	spelling_spaces(value, strchr(value, '/') != NULL);
	end = value[0] == '"' || value[0] == '\'' ? strchr(value + 1, value[0])
						  : NULL;
	if (end != NULL && strchr("#;", end[1 + strspn(end + 1, " \t")])) {
		*end = '\0';
		memmove(value, value + 1, (size_t)(end - value));
		return;
	}
	end = value;
	if (value[0] != '#' || (value[1] != ' ' && value[1] != '\t')) {
		do {
			end += strspn(end, " \t");
			end += strcspn(end, " \t");
		} while (!spelling_is_comment(value, end + strspn(end, " \t")));
	}
	*end = '\0';
}

#endif
