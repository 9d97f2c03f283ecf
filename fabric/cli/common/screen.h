/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_COMMON_SCREEN_H
#define PETAL_FABRIC_CLI_COMMON_SCREEN_H

#include <stdbool.h>
#include <stdio.h>
#include <termios.h>

/**
 * DOC: screen - a terminal that petal top redraws as a whole
 *
 * The terminal shows another page meanwhile, and gets its old one back. Output to a
 * file or a pipe stays plain text, of any width and length.
 */

enum cli_screen_style {
	CLI_SCREEN_PLAIN,
	CLI_SCREEN_BOLD,
	CLI_SCREEN_REVERSE,
};

struct cli_screen {
	bool is_terminal;
	bool has_keys; /* the terminal's input is ours, too */
	struct termios before;
	/* The size of the terminal; very large if there is none. */
	unsigned rows, columns;
	unsigned used; /* rows of the present picture */
	FILE *to;      /* the picture, until it is shown */
	char *text;
	size_t length;
};

/** cli_screen_open() - find out what standard output is, and take the terminal */
void cli_screen_open(struct cli_screen *ret_screen);

/** cli_screen_close() - give the terminal back as it was; may be opened again */
void cli_screen_close(struct cli_screen *screen);

/**
 * cli_screen_begin() - begin a picture, in the present size of the terminal
 *
 * Return: whether there is memory for it.
 */
bool cli_screen_begin(struct cli_screen *screen);

/** cli_screen_line() - add a line, as far as it fits; a control character becomes "?" */
void cli_screen_line(struct cli_screen *screen, enum cli_screen_style style,
		     const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/**
 * cli_screen_sentence() - add a text, which goes on in further lines if it is long
 * @width: the most columns of a line; a narrower terminal counts instead
 */
void cli_screen_sentence(struct cli_screen *screen, enum cli_screen_style style,
			 unsigned width, const char *format, ...)
	__attribute__((format(printf, 4, 5)));

/**
 * cli_screen_show() - show the picture
 *
 * Return: 0, or -errno when nobody reads the output any more.
 */
int cli_screen_show(struct cli_screen *screen);

#endif
