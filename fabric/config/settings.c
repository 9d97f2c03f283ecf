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
#include "shm/duration.h"

#define LINE_BYTES (PETAL_SETTINGS_LINE_MAX + 2)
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

static char *refuse_line(struct petal_settings *settings, const char *why)
{
	snprintf(settings->error, PETAL_SETTINGS_ERROR_BYTES, "%s:%u: %s",
		 settings->path, settings->line, why);
	return NULL;
}

/* The keys that were read, to find one that comes twice. */
struct reader {
	struct petal_settings *settings;
	FILE *file;
	int status;
	const char *odd; /* the name of an invisible character in the last line */
	unsigned count;
	uint64_t said[SAID_MOST]; /* a hash of section and key */
};

/* fgets() with a count of lines. inih would take the rest of a long line for another line. */
static char *read_line(char *text, int size, void *stream)
{
	struct reader *reader = stream;
	struct petal_settings *settings = reader->settings;

	/* petal_text_is_utf16() reads four bytes, also of a shorter line. */
	memset(text, 1, 4);
	reader->odd = NULL;
	if (fgets(text, size, reader->file) == NULL) {
		reader->status = ferror(reader->file) ? -errno : 0;
		return NULL;
	}
	if (++settings->line > LINES_MOST)
		return refuse_line(
			settings,
			"the file has too many lines, expected at most 100000");
	if (settings->line == 1 && petal_text_is_utf16(text, 4))
		return refuse_line(settings, PETAL_TEXT_UTF16);
	if (strchr(text, '\n') == NULL &&
	    strcspn(text, "\r") + 1 < strlen(text))
		return refuse_line(
			settings,
			"the lines end with a carriage return alone, expected LF or CRLF");
	if (strchr(text, '\n') == NULL && !feof(reader->file))
		return refuse_line(
			settings,
			strlen(text) + 1 < (size_t)size
				? "the line has a NUL byte, expected text"
				: "the line is longer than 4000 characters");
	reader->odd = petal_text_invisible(
		text + (settings->line == 1
				? petal_text_mark(text, strlen(text))
				: 0));
	return text;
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
	const char *unit = strrchr(name, '_');
	char expected[64];

	if (unit != NULL && strcmp(unit, "_ms") == 0
		    ? petal_duration_count(value, PETAL_MS(1), least, most,
					   ret_number)
		    : petal_settings_parse(value, most, ret_number) == 0 &&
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

/* Whether a value has a "#" with blanks around it, by which the user means a comment. */
static bool has_comment(const char *value)
{
	const char *at = strchr(value, '#');

	while (at != NULL &&
	       (at == value || !isblank((unsigned char)at[-1]) ||
		(at[1] != '\0' && !isblank((unsigned char)at[1]))))
		at = strchr(at + 1, '#');
	return at != NULL;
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

/* Whether a word processor or a web page has changed a blank or the opening quote. */
static bool is_typeset(const char *value)
{
	return petal_text_invisible(value) != NULL ||
	       strncmp(value, "\xe2\x80\x9c", 3) == 0 ||
	       strncmp(value, "\xe2\x80\x98", 3) == 0;
}

/*
 * Removes the quotes and the comment of a value, unless it has a meaning as it is typed. Returns
 * what was expected instead of the value, or NULL.
 */
static const char *tidy(const struct petal_settings *settings,
			const char *section, const char *name, char *value)
{
	static const char plain[] = "plain blanks and straight quotes";

	if (strcmp(name, "command") == 0) {
		spelling_spaces(value, true);
		return NULL;
	}
	if (!is_free_text(section, name) && !names_a_file(settings, value)) {
		spelling_value(value);
		return is_typeset(value) && !names_a_file(settings, value)
			       ? plain
			       : NULL;
	}
	if (settings->strict && has_comment(value))
		return "the comment on a line of its own";
	return settings->strict && is_free_text(section, name) &&
			       is_typeset(value)
		       ? plain
		       : NULL;
}

static int visit(void *arg, const char *typed_section, const char *key,
		 const char *value)
{
	struct reader *reader = arg;
	struct petal_settings *settings = reader->settings;
	char section[LINE_BYTES], name[LINE_BYTES], text[LINE_BYTES];
	const char *expected;

	spelling_lower(strcpy(section, typed_section));
	spelling_lower(strcpy(name, key));
	if (settings->spare_nodes)
		settings->strict = strncmp(section, "node ", strlen("node ")) !=
				   0;
	expected = tidy(settings, section, name, strcpy(text, value));
	if (expected != NULL)
		return petal_settings_complain(settings, name, text, expected);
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

int petal_settings_read(struct petal_settings *settings)
{
	struct reader reader = { .settings = settings,
				 .file = fopen(settings->path, "re") };
	size_t length;
	int line;

	settings->error[0] = '\0';
	settings->line = 0;
	if (reader.file == NULL)
		return say_unreadable(settings, -errno);
	/* Debian's inih has these options as variables. */
	ini_max_line = LINE_BYTES;
	ini_allow_multiline = false;
	ini_allow_inline_comments = !settings->semicolons;
	ini_stop_on_first_error = true;
	line = ini_parse_stream(read_line, &reader, visit, &reader);
	fclose(reader.file);
	if (reader.status < 0)
		return say_unreadable(settings, reader.status);
	if (line != 0 && settings->error[0] == '\0')
		snprintf(settings->error, PETAL_SETTINGS_ERROR_BYTES,
			 "%s:%d: line %d is neither [section] nor key = value",
			 settings->path, line, line);
	length = strlen(settings->error);
	if (length > 0 && reader.odd != NULL)
		snprintf(settings->error + length,
			 PETAL_SETTINGS_ERROR_BYTES - length,
			 "; line %u has %s", settings->line, reader.odd);
	petal_settings_clean(settings->error);
	return settings->error[0] == '\0' ? 0 : -EINVAL;
}
