/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_SETTINGS_H
#define PETAL_FABRIC_CONFIG_SETTINGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: settings - a strict parser for ini files, which explains each error in a sentence
 *
 * The sentence contains the file, the line, the key, the value, and what was expected. The parser
 * reports only the first error.
 *
 * inih reads the lines. Keys, and the first word of a section, may have any letter case: set() gets
 * them in lower case. It gets a value without its quotes and without a comment after it. These
 * values stay as typed: that of the key "command", the names of a cluster, a node and a domain, and
 * a value that is the name of an existing file. In other values, a no-break space counts as a
 * space. One within a key or a path is refused, and so is a curly quote around a value.
 *
 * Release 0.1.0 accepted some lines, but read them in a way that their writer probably did not
 * expect. For example, a comment after a name became a part of the name. If the field strict is
 * true, such lines are errors. If strict is false, these lines keep their old meaning, because the
 * data of a node may depend on it.
 */

#define PETAL_SETTINGS_ERROR_BYTES 512u
#define PETAL_SETTINGS_LINE_MAX 4000u /* bytes */

struct petal_settings {
	const char *path; /* the file to read */
	char *error;      /* PETAL_SETTINGS_ERROR_BYTES, for the first error */
	void *self;       /* any pointer of the caller, for use in set() */
	/* true: " ;" is a part of a value that stays as typed. false: it begins a comment. */
	bool semicolons;
	/* Lines that only release 0.1.0 accepted are errors: see above. */
	bool strict;
	bool spare_nodes; /* do not apply strict to the sections [node N] */
	/*
	 * The caller's function, which the parser calls for each key. If the value is valid, set()
	 * must return 1. Otherwise set() must report the error, for example by
	 * petal_settings_complain(), and return 0.
	 */
	int (*set)(struct petal_settings *settings, const char *section,
		   const char *name, const char *value);
	/* Private. */
	unsigned line;
};

/**
 * petal_settings_read() - read the file, and call set() for each key
 *
 * Threads: one, because the call sets global options of inih.
 *
 * Return: one of these:
 *
 *    0                           all lines are valid
 *    -EINVAL                     the content of the file is wrong
 *    -ENOENT or another error    the file cannot be read
 */
int petal_settings_read(struct petal_settings *settings);

/**
 * petal_settings_complain() - report "PATH:LINE: WHERE is 'VALUE', expected EXPECTED"
 *
 * Return: 0, so that set() can return the result of this call.
 */
int petal_settings_complain(struct petal_settings *settings, const char *where,
			    const char *value, const char *expected);

/**
 * petal_settings_nearest() - find the valid name that is closest to a mistyped name
 * @names: the valid names, as one text such as "a, b or c"
 *
 * Return: whether a valid name differs from @name by at most two letters.
 */
bool petal_settings_nearest(const char *name, const char *names,
			    char ret_nearest[PETAL_SETTINGS_ERROR_BYTES]);

/**
 * petal_settings_unknown() - report an unknown name
 * @names: the valid names, as one text such as "a, b or c"
 *
 * If a valid name is similar to @name, the message suggests only that name. Otherwise the message
 * lists all valid names.
 *
 * Return: 0, so that set() can return the result of this call.
 */
int petal_settings_unknown(struct petal_settings *settings, const char *where,
			   const char *name, const char *names);

/**
 * petal_settings_keep() - turn an error into a warning
 *
 * If petal_settings_read() has refused a file, the caller may set strict to false and read the file
 * again. If the second call succeeds, the caller can pass the error of the first call to this
 * function. petal_settings_keep() appends a note that the line keeps the meaning that it had in
 * release 0.1.0.
 */
void petal_settings_keep(char error[PETAL_SETTINGS_ERROR_BYTES]);

/**
 * petal_settings_clean() - replace the control characters in an error by '?', because they could
 * change the settings of a terminal
 */
void petal_settings_clean(char *error);

/*
 * For use in set(): each of these functions parses one value. If the value is valid, the function
 * stores it and returns 1. Otherwise the function reports the error and returns 0.
 */
int petal_settings_text(struct petal_settings *settings, const char *name,
			const char *value, char *to, size_t size);
int petal_settings_bool(struct petal_settings *settings, const char *name,
			const char *value, bool *to);
int petal_settings_number(struct petal_settings *settings, const char *name,
			  const char *value, uint64_t least, uint64_t most,
			  uint64_t *ret_number);

/**
 * petal_settings_parse() - parse a number that has only decimal digits
 *
 * Return: 0, or -EINVAL when the text has other characters or the number is above @most.
 */
int petal_settings_parse(const char *text, uint64_t most, uint64_t *ret_number);

#ifdef __cplusplus
}
#endif

#endif
