/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/common/screen.h"

#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define LINE_BYTES 1024

/* Sequences that all terminals of today know: those of the VT100, and xterm's page. */
#define OTHER_PAGE "\033[?1049h\033[?25l"
#define OWN_PAGE "\033[?25h\033[?1049l"
#define TOP_LEFT "\033[H"
#define REST_OF_LINE "\033[K"
#define REST_OF_PAGE "\033[J"

static const char *const styles[] = {
	[CLI_SCREEN_PLAIN] = "",
	[CLI_SCREEN_BOLD] = "\033[1m",
	[CLI_SCREEN_REVERSE] = "\033[7m",
};

static bool knows_sequences(void)
{
	const char *kind = getenv("TERM");

	return kind != NULL && kind[0] != '\0' && strcmp(kind, "dumb") != 0;
}

static void measure(struct cli_screen *screen)
{
	struct winsize size = { 0 };

	screen->rows = screen->columns = UINT_MAX;
	if (!screen->is_terminal)
		return;
	/* A serial line does not say its size. */
	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) < 0 || size.ws_row == 0 ||
	    size.ws_col == 0)
		size = (struct winsize){ .ws_row = 24, .ws_col = 80 };
	screen->rows = size.ws_row;
	screen->columns = size.ws_col;
}

void cli_screen_open(struct cli_screen *ret_screen)
{
	struct termios keys;

	*ret_screen = (struct cli_screen){
		.is_terminal = isatty(STDOUT_FILENO) && knows_sequences(),
	};
	measure(ret_screen);
	if (!ret_screen->is_terminal)
		return;
	if (tcgetattr(STDIN_FILENO, &ret_screen->before) == 0) {
		/* Each key comes at once, and Ctrl-C is still a signal. */
		keys = ret_screen->before;
		keys.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
		keys.c_cc[VMIN] = 1;
		keys.c_cc[VTIME] = 0;
		ret_screen->has_keys =
			tcsetattr(STDIN_FILENO, TCSANOW, &keys) == 0;
	}
	fputs(OTHER_PAGE, stdout);
	fflush(stdout);
}

void cli_screen_close(struct cli_screen *screen)
{
	if (screen->is_terminal) {
		fputs(OWN_PAGE, stdout);
		fflush(stdout);
	}
	if (screen->has_keys)
		tcsetattr(STDIN_FILENO, TCSANOW, &screen->before);
	screen->is_terminal = screen->has_keys = false;
}

bool cli_screen_begin(struct cli_screen *screen)
{
	measure(screen);
	screen->used = 0;
	screen->text = NULL;
	screen->to = open_memstream(&screen->text, &screen->length);
	return screen->to != NULL;
}

/* All bytes of a character of UTF-8 but the first begin with 10. */
static bool begins_character(char byte)
{
	return ((unsigned char)byte & 0xc0) != 0x80;
}

void cli_screen_line(struct cli_screen *screen, enum cli_screen_style style,
		     const char *format, ...)
{
	char line[LINE_BYTES];
	unsigned columns = 0;
	va_list arguments;

	if (screen->used == screen->rows)
		return;
	va_start(arguments, format);
	vsnprintf(line, sizeof(line), format, arguments);
	va_end(arguments);
	/* Without a newline after the last row, which would move the page. */
	if (screen->used++ > 0)
		putc('\n', screen->to);
	if (screen->is_terminal)
		fputs(styles[style], screen->to);
	for (const char *at = line; *at != '\0'; at++) {
		if (begins_character(*at) && columns++ == screen->columns)
			break;
		putc((unsigned char)*at < ' ' || *at == 0x7f ? '?' : *at,
		     screen->to);
	}
	/* A head is as wide as the page. */
	while (style == CLI_SCREEN_REVERSE && screen->is_terminal &&
	       columns++ < screen->columns)
		putc(' ', screen->to);
	if (screen->is_terminal)
		fputs(style == CLI_SCREEN_PLAIN ? REST_OF_LINE
						: "\033[m" REST_OF_LINE,
		      screen->to);
}

void cli_screen_sentence(struct cli_screen *screen, enum cli_screen_style style,
			 unsigned width, const char *format, ...)
{
	char line[PATH_MAX + LINE_BYTES];
	const char *text = line;
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(line, sizeof(line), format, arguments);
	va_end(arguments);
	if (width > screen->columns)
		width = screen->columns;
	while (strlen(text) > width) {
		unsigned end = width;

		while (end > 0 && text[end] != ' ')
			end--;
		/* A word that is longer than a line is broken. */
		if (end == 0)
			end = width;
		while (end > 1 && !begins_character(text[end]))
			end--;
		cli_screen_line(screen, style, "%.*s", (int)end, text);
		text += end + (text[end] == ' ');
	}
	cli_screen_line(screen, style, "%s", text);
}

int cli_screen_show(struct cli_screen *screen)
{
	int err = fclose(screen->to) == 0 ? 0 : -ENOMEM;

	errno = 0;
	if (err == 0 && screen->is_terminal)
		printf(TOP_LEFT "%s" REST_OF_PAGE, screen->text);
	else if (err == 0)
		printf("%s\n", screen->text);
	free(screen->text);
	if (err == 0 && (fflush(stdout) != 0 || ferror(stdout)))
		err = errno == 0 ? -EIO : -errno;
	return err;
}
