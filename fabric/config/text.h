/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_CONFIG_TEXT_H
#define PETAL_CONFIG_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <string.h>

/**
 * DOC: text - recognizes how an editor has saved a file
 */

#define PETAL_TEXT_MARK_BYTES 3u
#define PETAL_TEXT_UTF16 "the file is in UTF-16, expected UTF-8 or ASCII"

/** petal_text_mark() - the length of UTF-8's byte-order mark at the beginning of a text, or 0 */
static inline size_t petal_text_mark(const char *text, size_t length)
{
	return length >= PETAL_TEXT_MARK_BYTES &&
			       memcmp(text, "\xef\xbb\xbf",
				      PETAL_TEXT_MARK_BYTES) == 0
		       ? PETAL_TEXT_MARK_BYTES
		       : 0;
}

static inline bool petal_text_is_ascii(char c)
{
	return (c >= ' ' && c <= '~') || c == '\t' || c == '\r' || c == '\n';
}

/**
 * petal_text_is_utf16() - whether a text begins like a file in UTF-16
 *
 * Such a file begins with a byte-order mark, or with ASCII characters between zeros.
 */
static inline bool petal_text_is_utf16(const char *text, size_t length)
{
	if (length >= 2 && (memcmp(text, "\xff\xfe", 2) == 0 ||
			    memcmp(text, "\xfe\xff", 2) == 0))
		return true;
	for (unsigned i = 0; length >= 4 && i < 2; i++) {
		if (text[1 - i] == '\0' && text[3 - i] == '\0' &&
		    petal_text_is_ascii(text[i]) &&
		    petal_text_is_ascii(text[2 + i]))
			return true;
	}
	return false;
}

/** petal_text_invisible() - the name of a character of a text that looks like a blank, or NULL */
static inline const char *petal_text_invisible(const char *text)
{
	if (strstr(text, "\xc2\xa0") != NULL ||
	    strstr(text, "\xe2\x80\xaf") != NULL)
		return "a no-break space";
	if (strstr(text, "\xe2\x80\x8b") != NULL)
		return "a zero-width space";
	return strstr(text, "\xef\xbb\xbf") != NULL ? "a byte-order mark"
						    : NULL;
}

#endif
