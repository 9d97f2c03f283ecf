/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/auth/roster.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include <sodium.h>

#include "fabric/config/replace.h"
#include "fabric/config/text.h"
#include "shm/error.h"

#define BLANKS " \t\r\n"
#define FILE_BYTES_MAX (1 << 20)

bool petal_roster_is_same_file(const struct stat *one, const struct stat *other)
{
	return one->st_ino == other->st_ino && one->st_size == other->st_size &&
	       one->st_ctim.tv_sec == other->st_ctim.tv_sec &&
	       one->st_ctim.tv_nsec == other->st_ctim.tv_nsec;
}

const struct petal_roster_entry *
petal_roster_named(const struct petal_roster *roster, const char *name)
{
	for (unsigned i = 0; i < roster->count; i++) {
		if (strcmp(roster->entries[i].name, name) == 0)
			return &roster->entries[i];
	}
	return NULL;
}

const struct petal_roster_entry *
petal_roster_owner(const struct petal_roster *roster,
		   const uint8_t key[PETAL_ROSTER_KEY_BYTES])
{
	for (unsigned i = 0; i < roster->count; i++) {
		if (memcmp(roster->entries[i].key, key,
			   PETAL_ROSTER_KEY_BYTES) == 0)
			return &roster->entries[i];
	}
	return NULL;
}

bool petal_roster_is_name(const char *name)
{
	size_t length = 0;

	while (isascii(name[length]) &&
	       (isalnum(name[length]) ||
		memchr("-_.", name[length], 3) != NULL))
		length++;
	return name[length] == '\0' && length > 0 &&
	       length < PETAL_ROSTER_NAME_BYTES;
}

bool petal_roster_key_parse(const char *text,
			    uint8_t ret_key[PETAL_ROSTER_KEY_BYTES])
{
	const size_t digits = PETAL_ROSTER_HEX_BYTES - 1;

	return strlen(text) == digits &&
	       sodium_hex2bin(ret_key, PETAL_ROSTER_KEY_BYTES, text, digits,
			      NULL, NULL, NULL) == 0;
}

void petal_roster_print(const struct petal_roster_entry *entry, FILE *to)
{
	char hex[PETAL_ROSTER_HEX_BYTES];

	sodium_bin2hex(hex, sizeof(hex), entry->key, sizeof(entry->key));
	fprintf(to, "%s %s%s%s\n", entry->name, hex,
		entry->note[0] == '\0' ? "" : " ", entry->note);
}

/* Reading. */

/*
 * Reads a line that ends with LF, CRLF or CR, and removes this end and a byte-order mark. Returns
 * false at the end of the file. The caller must free *@line at last.
 */
static bool next_line(FILE *file, char **line)
{
	size_t mark;
	int end;

	free(*line);
	*line = NULL;
	/* The flag m is of POSIX. */
	if (__extension__ fscanf(file, "%m[^\r\n]", line) == EOF)
		return false;
	if (*line == NULL && (*line = strdup("")) == NULL)
		return false;
	if (getc(file) == '\r' && (end = getc(file)) != '\n')
		ungetc(end, file);
	mark = petal_text_mark(*line, strlen(*line));
	memmove(*line, *line + mark, strlen(*line + mark) + 1);
	return true;
}

static bool is_utf16(FILE *file)
{
	char head[4];
	ssize_t length = pread(fileno(file), head, sizeof(head), 0);

	return length > 0 && petal_text_is_utf16(head, (size_t)length);
}

/* Whether a file ends with the mark, after one more of its lines. */
static bool is_marked(const char *line, bool was_marked)
{
	size_t length = strlen(PETAL_ROSTER_END);

	if (line[strspn(line, BLANKS)] == '\0')
		return was_marked;
	return strncmp(line, PETAL_ROSTER_END, length) == 0 &&
	       line[length + strspn(line + length, BLANKS)] == '\0';
}

/* Returns NULL, or the fault of the line. The line may be a secret, so it is not shown. */
static const char *add_line(struct petal_roster *roster, char *line)
{
	struct petal_roster_entry entry = { .name = "" };
	char *rest, *name = strtok_r(line, BLANKS, &rest);
	const char *key, *note;

	if (name == NULL || name[0] == '#')
		return NULL;
	key = strtok_r(NULL, BLANKS, &rest);
	if (!petal_roster_is_name(name) || key == NULL ||
	    !petal_roster_key_parse(key, entry.key))
		return "is wrong, expected a name or number and 64 hexadecimal "
		       "digits, as petal key prints them";
	note = strtok_r(NULL, "\r\n", &rest);
	strcpy(entry.name, name);
	snprintf(entry.note, sizeof(entry.note), "%s",
		 note == NULL ? "" : note + strspn(note, BLANKS));
	if (petal_roster_named(roster, name) != NULL)
		return "begins like an earlier line, expected one key for each "
		       "owner";
	if (petal_roster_owner(roster, entry.key) != NULL)
		return "has the key of an earlier line, expected one owner for "
		       "each key";
	if (roster->count == PETAL_ROSTER_MAX)
		return "is too much, expected at most 256 keys";
	roster->entries[roster->count++] = entry;
	return NULL;
}

static int refuse(int err, const char *text, char *why)
{
	snprintf(why, PETAL_SETTINGS_ERROR_BYTES, "%s",
		 text == NULL ? petal_strerror(err) : text);
	return err;
}

static int read_lines(FILE *file, struct petal_roster *roster, char *why)
{
	const char *fault = NULL;
	unsigned number = 0;
	char *line = NULL;

	if (fstat(fileno(file), &roster->file) < 0)
		return refuse(-errno, NULL, why);
	if (!S_ISREG(roster->file.st_mode) ||
	    roster->file.st_size > FILE_BYTES_MAX)
		return refuse(-PETAL_ECORRUPT,
			      "expected a plain file of at most 1 MiB", why);
	if ((roster->file.st_mode & (S_IWGRP | S_IWOTH)) != 0)
		return refuse(-EPERM,
			      "other users than its owner may write to it "
			      "(chmod 644)",
			      why);
	if (is_utf16(file))
		return refuse(-PETAL_ECORRUPT, PETAL_TEXT_UTF16, why);
	for (; fault == NULL && next_line(file, &line); number++) {
		roster->is_whole = is_marked(line, roster->is_whole);
		fault = add_line(roster, line);
	}
	free(line);
	if (fault == NULL)
		return feof(file) ? 0 : refuse(-EIO, NULL, why);
	snprintf(why, PETAL_SETTINGS_ERROR_BYTES, "line %u %s", number, fault);
	return -PETAL_ECORRUPT;
}

int petal_roster_read(const char *path, struct petal_roster *ret_roster,
		      char ret_why[PETAL_SETTINGS_ERROR_BYTES])
{
	/* O_NONBLOCK, because opening a FIFO would wait for a writer. */
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
	struct petal_roster roster = { .count = 0 };
	FILE *file;
	int err;

	if (fd < 0)
		return refuse(-errno, NULL, ret_why);
	file = fdopen(fd, "r");
	if (file == NULL) {
		close(fd);
		return refuse(-ENOMEM, NULL, ret_why);
	}
	err = read_lines(file, &roster, ret_why);
	fclose(file);
	if (err == 0)
		*ret_roster = roster;
	return err;
}

int petal_roster_follow(const char *path, struct petal_roster *roster,
			char ret_why[PETAL_SETTINGS_ERROR_BYTES])
{
	struct stat now;

	if (stat(path, &now) == 0 &&
	    petal_roster_is_same_file(&now, &roster->file))
		return 0;
	return petal_roster_read(path, roster, ret_why);
}

/* Writing. */

/* Leaves out the mark of the end. @ret_is_whole: the file is new, or ends with this mark. */
static int copy_others(const char *path, const char *name, FILE *to,
		       bool *ret_is_whole)
{
	FILE *from = fopen(path, "re");
	char *line = NULL;
	int err;

	*ret_is_whole = from == NULL;
	if (from == NULL)
		return errno == ENOENT ? 0 : -errno;
	while (next_line(from, &line)) {
		const char *word = line + strspn(line, BLANKS);
		size_t length = strcspn(word, BLANKS);

		*ret_is_whole = is_marked(line, *ret_is_whole);
		if (is_marked(line, false))
			continue;
		if (length != strlen(name) || memcmp(word, name, length) != 0)
			fprintf(to, "%s\n", line);
	}
	err = feof(from) ? 0 : -EIO;
	free(line);
	fclose(from);
	return err;
}

static int replace(const char *path, const char *name,
		   const struct petal_roster_entry *entry)
{
	/* petald may run as another user. */
	const struct petal_file_rights rights = { .mode = 0644 };
	bool is_whole = false;
	char *text = NULL;
	size_t length;
	FILE *to = open_memstream(&text, &length);
	int err;

	if (to == NULL)
		return -errno;
	err = copy_others(path, name, to, &is_whole);
	if (entry != NULL)
		petal_roster_print(entry, to);
	if (is_whole)
		fputs(PETAL_ROSTER_END "\n", to);
	if (err == 0 && ferror(to))
		err = -ENOMEM;
	if (fclose(to) != 0 && err == 0)
		err = -ENOMEM;
	if (err == 0)
		err = petal_file_replace_at(AT_FDCWD, path, &rights, text,
					    length);
	free(text);
	return err;
}

int petal_roster_put(const char *path, const char *name,
		     const struct petal_roster_entry *entry)
{
	char file[PATH_MAX], folder[PATH_MAX];
	int fd, err;

	if (realpath(path, file) == NULL &&
	    snprintf(file, sizeof(file), "%s", path) >= PATH_MAX)
		return -ENAMETOOLONG;
	strcpy(folder, file);
	fd = open(dirname(folder), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	flock(fd, LOCK_EX);
	err = replace(file, name, entry);
	close(fd);
	return err;
}
