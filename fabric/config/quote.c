/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/quote.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

static bool is_plain(const char *word)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyz"
				    "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
				    "0123456789_-+./:,@%=";

	/* zsh expands a word that begins with '='. */
	return word[0] != '\0' && word[0] != '=' &&
	       word[strspn(word, plain)] == '\0';
}

static bool is_control(unsigned char c)
{
	return c < ' ' || c == 0x7f;
}

static bool append(char *buffer, size_t size, size_t *used, const char *text)
{
	size_t length = strlen(text);

	if (length >= size - *used)
		return false;
	memcpy(buffer + *used, text, length + 1);
	*used += length;
	return true;
}

const char *petal_quote(const char *word, char *buffer, size_t size)
{
	const char *mark = is_plain(word) ? "" : "'";
	bool escapes = false, fits;
	size_t used = 0;

	for (const char *at = word; *at != '\0'; at++)
		escapes |= is_control((unsigned char)*at);
	fits = append(buffer, size, &used, escapes ? "$'" : mark);
	for (const char *at = word; fits && *at != '\0'; at++) {
		unsigned char c = (unsigned char)*at;
		char piece[8] = { *at };

		if (escapes && (is_control(c) || c == '\'' || c == '\\'))
			snprintf(piece, sizeof(piece), "\\%03o", c);
		else if (c == '\'')
			snprintf(piece, sizeof(piece), "'\\''");
		fits = append(buffer, size, &used, piece);
	}
	return fits && append(buffer, size, &used, mark) ? buffer
							 : "<too long>";
}
