/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_QUOTE_H
#define PETAL_FABRIC_CONFIG_QUOTE_H

#include <limits.h>
#include <stddef.h>

/**
 * DOC: quote - a word of a printed command, which a user may paste
 *
 *	printf("petal up %s\n", PETAL_QUOTED(folder));
 *
 *	/srv/node	stays as it is
 *	/srv/my node	'/srv/my node'
 *	it's		'it'\''s'
 *	a, newline, b	$'a\012b', so that no control character is printed
 *
 * A sentence puts no quotes of its own around such a command.
 */

enum { PETAL_QUOTE_BYTES = PATH_MAX + 64 };

/**
 * petal_quote() - write @word so that a shell reads it as one word, unchanged
 * @size: of @buffer, in bytes
 *
 * Return: @buffer. If the word does not fit, "<too long>", which a shell
 * refuses: a part of a path would name another file.
 */
const char *petal_quote(const char *word, char *buffer, size_t size);

/* The same in a buffer that lasts until the end of the enclosing block. */
#define PETAL_QUOTED(word) \
	petal_quote((word), (char[PETAL_QUOTE_BYTES]){ 0 }, PETAL_QUOTE_BYTES)

#endif
