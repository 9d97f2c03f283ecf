/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/say.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fabric/program/outlet.h"
#include "shm/error.h"

/* Time, level, the program's name, and a newline. */
#define HEAD_BYTES 64u
#define LINE_BYTES (HEAD_BYTES + DAEMON_SAY_BYTES)

static _Thread_local char the_start[LINE_BYTES]; /* not yet written; "": none */
static _Thread_local uint64_t the_dropped;

static const char *name_of(enum daemon_level level)
{
	switch (level) {
	case DAEMON_ERROR:
		return "error";
	case DAEMON_WARNING:
		return "warning";
	case DAEMON_NOTICE:
		return "notice";
	case DAEMON_INFO:
		break;
	}
	return "info";
}

/*
 * Whether standard error is the stream that systemd has made. systemd names its
 * device and inode.
 */
static bool is_journal(void)
{
	const char *stream = getenv("JOURNAL_STREAM");
	uint64_t device, inode;
	struct stat file;

	return stream != NULL &&
	       sscanf(stream, "%" SCNu64 ":%" SCNu64, &device, &inode) == 2 &&
	       fstat(STDERR_FILENO, &file) == 0 && file.st_dev == device &&
	       file.st_ino == inode;
}

static size_t write_head(char *line, enum daemon_level level)
{
	struct timespec now;
	struct tm utc;
	char when[32];

	if (is_journal())
		return (size_t)snprintf(line, HEAD_BYTES, "<%u>",
					(unsigned)level);
	clock_gettime(CLOCK_REALTIME, &now);
	gmtime_r(&now.tv_sec, &utc);
	strftime(when, sizeof(when), "%Y-%m-%dT%H:%M:%S", &utc);
	return (size_t)snprintf(line, HEAD_BYTES, "%s.%03uZ %s petald: ", when,
				(unsigned)(now.tv_nsec / 1000000),
				name_of(level));
}

/*
 * The text may have names that others have chosen. Their control characters
 * must not reach a terminal.
 */
static void compose(char line[LINE_BYTES], enum daemon_level level,
		    const char *format, va_list args)
{
	size_t at = write_head(line, level);

	vsnprintf(line + at, DAEMON_SAY_BYTES, format, args);
	for (; line[at] != '\0'; at++) {
		if ((unsigned char)line[at] < ' ' || line[at] == 127)
			line[at] = '?';
	}
	line[at] = '\n';
	line[at + 1] = '\0';
}

static bool put(const char *line)
{
	return petal_outlet_put(line, strlen(line));
}

static void put_dropped(const char *format, ...)
{
	char line[LINE_BYTES];
	va_list args;

	va_start(args, format);
	compose(line, DAEMON_WARNING, format, args);
	va_end(args);
	if (put(line))
		the_dropped = 0;
}

void daemon_say(enum daemon_level level, const char *format, ...)
{
	char line[LINE_BYTES];
	va_list args;

	va_start(args, format);
	compose(line, level, format, args);
	va_end(args);
	if (the_start[0] != '\0' && level != DAEMON_ERROR)
		the_dropped += !put(the_start);
	the_start[0] = '\0';
	if (the_dropped > 0)
		put_dropped("%" PRIu64 " lines are missing here, because "
			    "nobody read them",
			    the_dropped);
	if (the_dropped > 0 || !put(line))
		the_dropped++;
}

void daemon_say_start(const char *format, ...)
{
	va_list args;

	va_start(args, format);
	compose(the_start, DAEMON_INFO, format, args);
	va_end(args);
}

int daemon_say_failed(const char *what, const char *of, int err)
{
	daemon_say(DAEMON_ERROR, "cannot %s '%s': %s", what, of,
		   petal_strerror(err));
	return err;
}
