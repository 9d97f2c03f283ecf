/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/remains.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "shm/clock.h"
#include "shm/kernel/calls.h"

#define VARIABLE "PETAL_RUN"
#define RUN_DIGITS 16
#define END_NS PETAL_S(1)
#define EXEC_NS PETAL_US(200) /* between two looks at a process in exec */
#define OLD_MAX 4u /* an environment may also be unreadable for good */
#define ROOM_LEAST ((size_t)8 << 10)

enum {
	STAT_PARENT = 4,
	STAT_VSIZE = 23,
	STAT_START_CODE = 26,
	STAT_ENV_START = 50,
	STAT_ENV_END = 51,
};

/* "PETAL_RUN=0123456789abcdef", and room for ".WORKER.START". */
static char variable[sizeof(VARIABLE) + 1 + RUN_DIGITS + 32];

struct mark {
	int worker; /* 0: the process is no program, but petal's own */
	unsigned start;
};

/* The run that we belong to, as VARIABLE=RUN; "" for none. */
static const char *own_run(void)
{
	static char run[sizeof(VARIABLE) + 1 + RUN_DIGITS];
	const char *value = getenv(VARIABLE);

	if (run[0] == '\0' && value != NULL &&
	    strspn(value, "0123456789abcdef") == RUN_DIGITS)
		snprintf(run, sizeof(run), VARIABLE "=%.*s", RUN_DIGITS, value);
	return run;
}

void cli_remains_name(void)
{
	uint64_t name;

	/* 8 bytes come whole: see getrandom(2). */
	if (getrandom(&name, sizeof(name), 0) < 0)
		name = petal_clock_realtime_ns();
	snprintf(variable, sizeof(variable), VARIABLE "=%016llx",
		 (unsigned long long)name);
	putenv(variable);
}

void cli_remains_mark(unsigned start)
{
	const char *run = own_run();

	if (run[0] == '\0')
		return;
	snprintf(variable, sizeof(variable), "%s.%d.%u", run, getpid(), start);
	putenv(variable);
}

/* ---- looking ---- */

/* All of a file of /proc, and a final 0; it is the next call's, too. */
static size_t read_file(const char *path, char **ret_text)
{
	static char *text;
	static size_t room;
	size_t length = 0;
	ssize_t n = 1;
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	while (fd >= 0 && n > 0) {
		if (length + 1 >= room) {
			size_t more = room == 0 ? ROOM_LEAST : 2 * room;
			char *bytes = realloc(text, more);

			if (bytes == NULL)
				break;
			text = bytes;
			room = more;
		}
		n = read(fd, text + length, room - length - 1);
		length += n > 0 ? (size_t)n : 0;
	}
	if (fd >= 0)
		close(fd);
	if (length > 0)
		text[length] = '\0';
	*ret_text = text;
	return length;
}

/* Looks for our run in an environment. */
static bool find_mark(const char *text, size_t length, struct mark *ret_mark)
{
	const char *run = own_run(), *at;
	size_t run_length = strlen(run);

	for (size_t i = 0; i < length; i += strlen(at) + 1) {
		at = text + i;
		if (strncmp(at, run, run_length) != 0)
			continue;
		*ret_mark = (struct mark){ 0 };
		return at[run_length] == '\0' ||
		       sscanf(at + run_length, ".%d.%u", &ret_mark->worker,
			      &ret_mark->start) == 2;
	}
	return false;
}

/* Returns a field of /proc/PID/stat by its number in proc(5), from 4 on; or 0. */
static uint64_t field_of(const char *stat, unsigned number)
{
	const char *at = strrchr(stat, ')');

	for (unsigned i = 2; at != NULL && i < number; i++)
		at = strchr(at + 1, ' ');
	return at == NULL ? 0 : strtoull(at, NULL, 10);
}

enum reading {
	READING_WHOLE,
	READING_OLD,   /* an exec has ended since */
	READING_EARLY, /* an exec goes on */
};

/*
 * Judges an environment of which @length bytes were read. During exec, a
 * process has new memory, but the kernel sets the start of the code only after
 * the environment. For a process of another user, that start reads as 1.
 */
static enum reading judge(int pid, size_t length)
{
	char path[32], *stat;

	/* A single read(2) gets an environment completely, or not at all. */
	if (length > 0 && length < ROOM_LEAST - 1)
		return READING_WHOLE;
	snprintf(path, sizeof(path), "/proc/%d/stat", pid);
	if (read_file(path, &stat) == 0 || field_of(stat, STAT_VSIZE) == 0)
		return READING_WHOLE;
	if (field_of(stat, STAT_START_CODE) == 0)
		return READING_EARLY;
	return field_of(stat, STAT_ENV_END) - field_of(stat, STAT_ENV_START) ==
			       length
		       ? READING_WHOLE
		       : READING_OLD;
}

/*
 * Whether a process belongs to our run. One that has ended has no environment.
 * The call waits for a process that is in exec, until @end_ns at most.
 */
static bool read_mark(int pid, uint64_t end_ns, struct mark *ret_mark)
{
	const struct timespec pause = petal_clock_timespec(EXEC_NS);
	char path[32], *text;
	unsigned old = 0;

	snprintf(path, sizeof(path), "/proc/%d/environ", pid);
	for (;;) {
		size_t length = read_file(path, &text);
		enum reading reading;

		if (find_mark(text, length, ret_mark))
			return true;
		reading = judge(pid, length);
		if (reading == READING_WHOLE ||
		    (reading == READING_OLD && ++old == OLD_MAX) ||
		    petal_clock_now_ns() >= end_ns)
			return false;
		if (reading == READING_EARLY)
			nanosleep(&pause, NULL);
	}
}

static bool is_meant(const struct mark *mark, enum cli_remains whose,
		     unsigned start, uint64_t end_ns)
{
	struct mark worker;

	if (mark->worker == 0)
		return false;
	if (whose == CLI_REMAINS_WORKER)
		return mark->worker == getpid() &&
		       (start == 0 || mark->start == start);
	return whose == CLI_REMAINS_RUN ||
	       !read_mark(mark->worker, end_ns, &worker) || worker.worker != 0;
}

/* Returns the next process of /proc, or 0. */
static int next_process(DIR *all)
{
	for (struct dirent *entry;
	     all != NULL && (entry = readdir(all)) != NULL;) {
		if (isdigit((unsigned char)entry->d_name[0]))
			return atoi(entry->d_name);
	}
	return 0;
}

unsigned cli_remains_children(pid_t parent, pid_t *ret_pids, unsigned most)
{
	DIR *all = opendir("/proc");
	char path[32], *stat;
	unsigned count = 0;

	for (int pid; count < most && (pid = next_process(all)) != 0;) {
		snprintf(path, sizeof(path), "/proc/%d/stat", pid);
		if (read_file(path, &stat) > 0 &&
		    field_of(stat, STAT_PARENT) == (uint64_t)parent)
			ret_pids[count++] = pid;
	}
	if (all != NULL)
		closedir(all);
	return count;
}

bool cli_remains_is_descendant(pid_t pid)
{
	char path[32], *stat;

	for (pid_t at = pid; at > 1;) {
		snprintf(path, sizeof(path), "/proc/%d/stat", at);
		if (read_file(path, &stat) == 0) {
			if (at == pid || kill(at, 0) == 0 || errno != ESRCH)
				return false;
			at = pid; /* an ancestor has just ended */
			continue;
		}
		if (at == pid && field_of(stat, STAT_VSIZE) == 0)
			return false;
		at = (pid_t)field_of(stat, STAT_PARENT);
		if (at == getpid())
			return true;
	}
	return false;
}

/* ---- ending ---- */

/* By its pidfd: the number may have gone to another process since we looked. */
static void end_one(int pid, const struct mark *expected, uint64_t end_ns)
{
	struct pollfd ended = { .fd = petal_pidfd_open(pid), .events = POLLIN };
	uint64_t now_ns = petal_clock_now_ns();
	struct timespec left =
		petal_clock_timespec(now_ns < end_ns ? end_ns - now_ns : 0);
	struct mark mark;

	if (ended.fd < 0)
		return;
	if (read_mark(pid, end_ns, &mark) && mark.worker == expected->worker &&
	    mark.start == expected->start &&
	    petal_pidfd_signal(ended.fd, SIGKILL) == 0)
		ppoll(&ended, 1, &left, NULL);
	close(ended.fd);
}

/* Returns how many were there. */
static unsigned end_all(enum cli_remains whose, unsigned start, uint64_t end_ns)
{
	DIR *all = opendir("/proc");
	struct mark mark;
	unsigned count = 0;

	for (int pid; (pid = next_process(all)) != 0;) {
		if (pid == getpid() || !read_mark(pid, end_ns, &mark) ||
		    !is_meant(&mark, whose, start, end_ns))
			continue;
		end_one(pid, &mark, end_ns);
		count++;
	}
	if (all != NULL)
		closedir(all);
	return count;
}

/* A process may fork and end during a look, so the last look but one may have missed the child. */
void cli_remains_end(enum cli_remains whose, unsigned start)
{
	uint64_t end_ns = petal_clock_now_ns() + END_NS;
	unsigned looks = 0;

	while (own_run()[0] != '\0' && looks < 2 &&
	       petal_clock_now_ns() < end_ns)
		looks = end_all(whose, start, end_ns) == 0 ? looks + 1 : 0;
}

/* ---- when petal run is killed ---- */

static char rest_path[PATH_MAX];
static pid_t rest_parent;
/* LD_LIBRARY_PATH=..., which petal may need to start; or NULL. */
static char *rest_libraries;

/* The mark of a program would make this process one that others end. */
static void on_continue(int number)
{
	static char name[] = "petal", command[] = "run-rest";
	static char *const argv[] = { name, command, NULL };
	char *const environment[] = { (char *)(uintptr_t)own_run(),
				      rest_libraries, NULL };

	(void)number;
	if (getppid() == rest_parent)
		return;
	execve(rest_path, argv, environment);
	/* Its file was replaced. */
	execve("/proc/self/exe", argv, environment);
	_exit(1);
}

/* SIGCONT also wakes a worker that is stopped. */
void cli_remains_watch(void)
{
	struct sigaction action = { .sa_handler = on_continue,
				    .sa_flags = SA_RESTART };
	const char *libraries = getenv("LD_LIBRARY_PATH");

	if (own_run()[0] == '\0' ||
	    readlink("/proc/self/exe", rest_path, sizeof(rest_path) - 1) < 0)
		return;
	if (libraries != NULL &&
	    asprintf(&rest_libraries, "LD_LIBRARY_PATH=%s", libraries) < 0)
		rest_libraries = NULL;
	rest_parent = getppid();
	sigaction(SIGCONT, &action, NULL);
	prctl(PR_SET_PDEATHSIG, SIGCONT);
}

int cli_run_rest(int argc, char **argv)
{
	(void)argc;
	(void)argv;
	cli_remains_end(CLI_REMAINS_RUN, 0);
	return 0;
}
