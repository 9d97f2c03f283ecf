/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/config/settings.h"

#include <ctype.h>
#include <errno.h>
#include <ini.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "fabric/config/spelling.h"
#include "fabric/config/text.h"

#define LINES_MOST 100000u
#define SAID_MOST 1024u
#define NAME_BYTES 64u
#define SHOWN_BYTES \
	200 /* of a wrong value, so that the sentence has room for its end */

/*
 * Removes control characters. The message repeats values of the file, which
 * could otherwise control the terminal.
 */
void petal_settings_clean(char *error)
{
	for (char *c = error; *c != '\0'; c++) {
		if ((unsigned char)*c < ' ' || *c == 127)
			*c = '?';
	}
}

int petal_settings_complain(struct petal_settings *settings, const char *where,
			    const char *value, const char *expected)
{
	if (settings->error[0] == '\0')
		snprintf(settings->error, PETAL_SETTINGS_ERROR_BYTES,
			 "%s:%u: %s is '%.*s%s', expected %s", settings->path,
			 settings->line, where, SHOWN_BYTES, value,
			 strlen(value) > SHOWN_BYTES ? "..." : "", expected);
	return 0; /* inih takes 0 for an error */
}

static unsigned fewer(unsigned a, unsigned b)
{
	return a < b ? a : b;
}

/* Counts the slips between two names: missing, changed, additional or swapped letters. */
static unsigned distance(const char *a, const char *b)
{
	unsigned slips[NAME_BYTES + 1][NAME_BYTES + 1];
	unsigned rows = (unsigned)strlen(a), columns = (unsigned)strlen(b);

	if (rows > NAME_BYTES || columns > NAME_BYTES)
		return NAME_BYTES;
	for (unsigned i = 0; i <= rows; i++) {
		for (unsigned j = 0; j <= columns; j++) {
			unsigned least = i + j;

			if (i > 0 && j > 0)
				least = fewer(slips[i - 1][j - 1] +
						      (a[i - 1] != b[j - 1]),
					      fewer(slips[i - 1][j],
						    slips[i][j - 1]) +
						      1);
			if (i > 1 && j > 1 && a[i - 1] == b[j - 2] &&
			    a[i - 2] == b[j - 1])
				least = fewer(least, slips[i - 2][j - 2] + 1);
			slips[i][j] = least;
		}
	}
	return slips[rows][columns];
}

bool petal_settings_nearest(const char *name, const char *names,
			    char ret_nearest[PETAL_SETTINGS_ERROR_BYTES])
{
	char list[PETAL_SETTINGS_ERROR_BYTES];
	/* With more wrong letters, it is not a typing mistake. */
	unsigned least = 3;
	char *rest = list, *item;

	snprintf(list, sizeof(list), "%s", names);
	while ((item = strsep(&rest, ", ")) != NULL) {
		unsigned letters = distance(name, item);

		if (letters >= least || item[0] == '\0' ||
		    strcmp(item, "or") == 0)
			continue;
		least = letters;
		snprintf(ret_nearest, PETAL_SETTINGS_ERROR_BYTES, "%s", item);
	}
	return least < 3;
}

int petal_settings_unknown(struct petal_settings *settings, const char *where,
			   const char *name, const char *names)
{
	char nearest[PETAL_SETTINGS_ERROR_BYTES], expected[sizeof(nearest) + 2];

	if (!petal_settings_nearest(name, names, nearest))
		return petal_settings_complain(settings, where, name, names);
	snprintf(expected, sizeof(expected), "'%s'", nearest);
	return petal_settings_complain(settings, where, name, expected);
}

void petal_settings_keep(char error[PETAL_SETTINGS_ERROR_BYTES])
{
	static const char kept[] = ": the line keeps its meaning of release "
				   "0.1.0, because stored data may depend on "
				   "it";
	size_t length = strlen(error), most = PETAL_SETTINGS_ERROR_BYTES;

	if (length > most - sizeof(kept))
		length = most - sizeof(kept);
	memcpy(error + length, kept, sizeof(kept));
}

/*
 * This character replaces a semicolon, because inih would take that for a
 * comment.
 */
#define SEMICOLON '\x1f'

static void exchange(char *text, char from, char to)
{
	for (char *at = text; (at = strchr(at, from)) != NULL; at++)
		*at = to;
}

/* The keys that were read, to find one that comes twice. */
struct reader {
	struct petal_settings *settings;
	/* The first line that has an invisible character, and the name of this character. */
	unsigned odd_line;
	const char *odd;
	unsigned count;
	uint64_t said[SAID_MOST]; /* a hash of section and key */
	bool allows_long;
	/* The whole line, and inih's buffer if that has only the start of the line; else NULL. */
	char line[PETAL_SETTINGS_LINE_MAX + 2];
	const char *start;
};

static int refuse_line(struct petal_settings *settings, const char *why)
{
	if (settings->error[0] == '\0')
		snprintf(settings->error, PETAL_SETTINGS_ERROR_BYTES,
			 "%s:%u: %s", settings->path, settings->line, why);
	return -EINVAL;
}

/* Whether the first line shows that the file has no LF, but more than one line. */
static bool has_bare_returns(const char *text)
{
	const char *end = strchr(text, '\r');

	return end != NULL && end[1] != '\0' && strchr(text, '\n') == NULL;
}

/* Returns why the reader cannot go on with this line, or NULL. */
static const char *fault_of(const char *text, unsigned line)
{
	if (line > LINES_MOST)
		return "the file has too many lines, expected at most 100000";
	if (line > 1)
		return NULL;
	if (petal_text_is_utf16(text, 4))
		return PETAL_TEXT_UTF16;
	return has_bare_returns(text) ? "the lines end with a carriage return "
					"alone, expected LF or CRLF"
				      : NULL;
}

static void note_invisible(struct reader *reader, const char *text)
{
	if (reader->odd != NULL || strchr("#;", text[0]) != NULL)
		return;
	reader->odd = petal_text_invisible(text);
	reader->odd_line = reader->settings->line;
}

/*
 * Whether release 0.1.0 took this indented line for another value of the
 * previous key.
 */
static bool is_value(const char *text)
{
	return text[strcspn(text, "=:")] == '\0' &&
	       strchr("#;[\r\n", text[0]) == NULL;
}

/*
 * Reads one line for inih. If a line were longer than its buffer, inih would
 * take the rest for another line. If a line began with a blank, inih would
 * append it to the previous one.
 */
static char *read_line(char *start, int start_size, void *stream)
{
	struct reader *reader = stream;
	struct petal_settings *settings = reader->settings;
	char *text = reader->line;
	int size = reader->allows_long || start_size > (int)sizeof(reader->line)
			   ? (int)sizeof(reader->line)
			   : start_size;
	const char *fault;
	char too_long[64];
	size_t blanks, mark;

	if (settings->error[0] != '\0')
		return NULL;
	/* fault_of() reads four bytes, also of a shorter line. */
	memset(text, 1, 4);
	errno = 0;
	if (fgets(text, size, settings->file) == NULL) {
		settings->status = ferror(settings->file) ? -errno : 0;
		return NULL;
	}
	settings->line++;
	fault = fault_of(text, settings->line);
	if (fault != NULL) {
		refuse_line(settings, fault);
		return NULL;
	}
	if (strchr(text, '\n') == NULL && !feof(settings->file)) {
		snprintf(too_long, sizeof(too_long),
			 "line %u is longer than %d characters", settings->line,
			 size - 2);
		refuse_line(settings,
			    strlen(text) + 1 < (size_t)size
				    ? "the line has a NUL byte, expected text"
				    : too_long);
		return NULL;
	}
	mark = settings->line == 1 ? petal_text_mark(text, strlen(text)) : 0;
	memmove(text, text + mark, strlen(text + mark) + 1);
	spelling_spaces(text, "=:");
	blanks = strspn(text, " \t");
	if (text[blanks] == '[')
		spelling_lower(text + blanks + 1);
	note_invisible(stream, text + blanks);
	if (text[blanks] == '[' && settings->spare_nodes)
		settings->strict = strncmp(text + blanks + 1, "node ",
					   strlen("node ")) != 0;
	if (settings->strict || !is_value(text + blanks))
		memmove(text, text + blanks, strlen(text + blanks) + 1);
	if (settings->semicolons && text[0] != ';')
		exchange(text, ';', SEMICOLON);
	reader->start = snprintf(start, (size_t)start_size, "%s", text) >=
					start_size
				? start
				: NULL;
	/* Newer versions of inih read on if a full buffer has no newline. */
	if (reader->start != NULL)
		start[start_size - 2] = '\n';
	return start;
}

int petal_settings_parse(const char *text, uint64_t most, uint64_t *ret_value)
{
	char *end;

	if (!isdigit((unsigned char)text[0]))
		return -EINVAL;
	errno = 0;
	*ret_value = strtoull(text, &end, 10);
	if (errno != 0 || *end != '\0' || *ret_value > most)
		return -EINVAL;
	return 0;
}

int petal_settings_text(struct petal_settings *settings, const char *name,
			const char *value, char *to, size_t size)
{
	if (to[0] != '\0')
		return petal_settings_complain(settings, name, value,
					       "it only once");
	if (value[0] == '\0' || strlen(value) >= size)
		return petal_settings_complain(
			settings, name, value,
			"a text that is neither empty nor too long");
	strcpy(to, value);
	return 1;
}

int petal_settings_bool(struct petal_settings *settings, const char *name,
			const char *value, bool *to)
{
	bool is_yes = strcasecmp(value, "yes") == 0 ||
		      strcasecmp(value, "true") == 0;

	if (!is_yes && strcasecmp(value, "no") != 0 &&
	    strcasecmp(value, "false") != 0)
		return petal_settings_complain(settings, name, value,
					       "yes or no");
	*to = is_yes;
	return 1;
}

int petal_settings_number(struct petal_settings *settings, const char *name,
			  const char *value, uint64_t least, uint64_t most,
			  uint64_t *ret_number)
{
	char expected[64];

	if (petal_settings_parse(value, most, ret_number) == 0 &&
	    *ret_number >= least)
		return 1;
	snprintf(expected, sizeof(expected),
		 "a number from %" PRIu64 " to %" PRIu64, least, most);
	return petal_settings_complain(settings, name, value, expected);
}

/* FNV-1a by Fowler, Noll and Vo. */
static uint64_t hash(uint64_t hash, const char *text)
{
	do {
		hash = (hash ^ (uint8_t)*text) * UINT64_C(0x100000001b3);
	} while (*text++ != '\0');
	return hash;
}

static bool is_said_twice(struct reader *reader, const char *section,
			  const char *name)
{
	uint64_t said = hash(hash(UINT64_C(0xcbf29ce484222325), section), name);

	for (unsigned i = 0; i < reader->count; i++) {
		if (reader->said[i] == said)
			return true;
	}
	if (reader->count < SAID_MOST)
		reader->said[reader->count++] = said;
	return false;
}

/*
 * Whether a value has a "#" with blanks around it. The user means a comment
 * there, but it would become a part of the value. In a command it belongs to
 * the shell.
 */
static bool has_comment(const char *name, const char *value)
{
	const char *at = strcmp(name, "command") == 0 ? NULL
						      : strchr(value, '#');

	while (at != NULL &&
	       (at == value || !isblank((unsigned char)at[-1]) ||
		(at[1] != '\0' && !isblank((unsigned char)at[1]))))
		at = strchr(at + 1, '#');
	return at != NULL;
}

/* inih has found the start of the value in its buffer. The rest is in the whole line. */
static const char *whole_value(struct reader *reader, const char *value)
{
	char *whole = reader->line + (value - reader->start);
	size_t length = strlen(whole);

	while (length > 0 && isspace((unsigned char)whole[length - 1]))
		whole[--length] = '\0';
	return whole + strspn(whole, " \t");
}

/*
 * Whether any text is a valid value, so that earlier releases ran with the
 * quotes or the comment as a part of it. Other nodes and stored data know these
 * names as they were typed.
 */
static bool is_free_text(const char *section, const char *name)
{
	if (strcmp(section, "petal") == 0)
		return strcmp(name, "cluster") == 0;
	return strncmp(section, "node ", strlen("node ")) == 0 &&
	       (strcmp(name, "name") == 0 || strcmp(name, "domain") == 0);
}

/* Whether a file has this very name, seen from here or from the folder of the settings. */
static bool names_a_file(const struct petal_settings *settings,
			 const char *value)
{
	const char *slash = strrchr(settings->path, '/');
	char path[PATH_MAX];

	return access(value, F_OK) == 0 ||
	       (slash != NULL &&
		snprintf(path, sizeof(path), "%.*s/%s",
			 (int)(slash - settings->path), settings->path,
			 value) < (int)sizeof(path) &&
		access(path, F_OK) == 0);
}

/*
 * Removes quotes, a comment and no-break spaces from a value, unless the value
 * has a meaning as it is typed. Returns whether it has removed anything.
 */
static bool tidy(const struct petal_settings *settings, const char *section,
		 const char *name, char *value)
{
	char plain[PETAL_SETTINGS_LINE_MAX + 2];

	if (strcmp(name, "command") == 0) {
		spelling_drop(value, spelling_blanks(value));
		return false;
	}
	snprintf(plain, sizeof(plain), "%s", value);
	spelling_value(plain);
	if (strcmp(plain, value) == 0 || is_free_text(section, name) ||
	    names_a_file(settings, value))
		return false;
	strcpy(value, plain);
	return true;
}

static int visit(void *arg, const char *section, const char *key,
		 const char *value)
{
	struct reader *reader = arg;
	struct petal_settings *settings = reader->settings;
	char text[sizeof(reader->line)], name[sizeof(reader->line)];

	snprintf(name, sizeof(name), "%s", key);
	spelling_lower(name);
	snprintf(text, sizeof(text), "%s",
		 reader->start == NULL ? value : whole_value(reader, value));
	exchange(text, SEMICOLON, ';');
	if (!tidy(settings, section, name, text) && settings->strict &&
	    has_comment(name, text))
		return petal_settings_complain(
			settings, name, text,
			"the comment on a line of its own");
	if (settings->set(settings, section, name, text) == 0)
		return 0;
	return !settings->strict || !is_said_twice(reader, section, name) ||
	       petal_settings_complain(settings, name, text, "it only once");
}

static int say_unreadable(struct petal_settings *settings, int err)
{
	snprintf(settings->error, PETAL_SETTINGS_ERROR_BYTES,
		 "cannot read '%s': %s", settings->path, strerrordesc_np(-err));
	return err;
}

static int read_file(struct petal_settings *settings, bool allows_long)
{
	struct reader reader = { .settings = settings,
				 .allows_long = allows_long };
	size_t length;
	int line;

	settings->error[0] = '\0';
	settings->line = 0;
	settings->status = 0;
	settings->file = fopen(settings->path, "re");
	if (settings->file == NULL)
		return say_unreadable(settings, -errno);
	line = ini_parse_stream(read_line, &reader, visit, &reader);
	fclose(settings->file);
	if (settings->status < 0)
		return say_unreadable(settings, settings->status);
	if (line != 0 &&
	    (settings->error[0] == '\0' || settings->line > LINES_MOST))
		snprintf(settings->error, PETAL_SETTINGS_ERROR_BYTES,
			 "%s:%d: line %d is neither [section] nor key = value",
			 settings->path, line, line);
	length = strlen(settings->error);
	if (length > 0 && reader.odd != NULL)
		snprintf(settings->error + length,
			 PETAL_SETTINGS_ERROR_BYTES - length,
			 "; line %u has %s", reader.odd_line, reader.odd);
	petal_settings_clean(settings->error);
	return settings->error[0] == '\0' ? 0 : -EINVAL;
}

int petal_settings_read(struct petal_settings *settings)
{
	return read_file(settings, false);
}

int petal_settings_read_long(struct petal_settings *settings)
{
	return read_file(settings, settings->semicolons);
}
